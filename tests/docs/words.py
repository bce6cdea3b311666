"""Counts the words of pages that are written by hand: `python -m tests.docs.words PAGE ...`."""

from __future__ import annotations

import re
import sys
from pathlib import Path

_NOT_COUNTED = re.compile(r"^<!-- generated: .*?^<!-- end -->|<!--.*?-->|^ *```[^\n]*", re.DOTALL | re.MULTILINE)


def count_words(page: Path) -> int:
    """Commands and their output count. Generated parts, hidden comments and bare punctuation don't."""
    return sum(any(map(str.isalnum, word)) for word in _NOT_COUNTED.sub("", page.read_text()).split())


if __name__ == "__main__":
    counts = {name: count_words(Path(name)) for name in sys.argv[1:]}
    for name, count in [*counts.items(), ("total", sum(counts.values()))]:
        sys.stdout.write(f"{count:6} {name}\n")
