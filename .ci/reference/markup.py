"""Formats Markdown that looks the same on the site and in a repository's file view."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence


def escape(text: str) -> str:
    """Keep `<NAME>` and `*` outside of backticks from being read as markup."""
    entities = {"<": "&lt;", "*": r"\*"}
    return re.sub(r"`[^`]*`|[<*]", lambda match: entities.get(match[0], match[0]), text)


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table. A cell may have several lines, code in backticks, and links."""
    lines = [_row(headings), "|---" * len(headings) + "|", *map(_row, rows)]
    return "\n".join(lines) + "\n"


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(escape(" ".join(cell.split())).replace("|", r"\|") for cell in cells) + " |"
