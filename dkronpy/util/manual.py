"""Reads the manual. The package ships it, so that a page that a message names can be opened on any installation."""

import re
from functools import cache
from pathlib import Path
from typing import Final

_PACKAGE: Final = Path(__file__).parents[1]
_COMMENT_PATTERN: Final = re.compile(r"^ *<!--.*?--> *\n+", re.MULTILINE | re.DOTALL)
"""Comments are for the tests and the generators."""
_MONITORING_FILES: Final = ("deploy/grafana/dkron.json", "deploy/prometheus/alerts.yml")


@cache
def list_pages() -> list[str]:
    return sorted(page.relative_to(_PACKAGE).as_posix() for page in (_PACKAGE / "docs").rglob("*.md"))


def read_shipped_file(name: str) -> str | None:
    """Return a page, or a file that a page tells the reader to load into another program."""
    return (_PACKAGE / name).read_text("utf-8") if name in _MONITORING_FILES else read_page(name)


def read_page(name: str) -> str | None:
    """Return the Markdown of a page such as `docs/guides/tls.md`, or None if there is no such page."""
    path = find_file(name, ".md")
    return None if path is None else _COMMENT_PATTERN.sub("", path.read_text("utf-8"))


def find_file(name: str, suffix: str) -> Path | None:
    """Return the manual's file of this name if it has the suffix. No name leads out of the manual."""
    files = (_PACKAGE / "docs").rglob(f"*{suffix}")
    return next((file for file in files if file.relative_to(_PACKAGE).as_posix() == name), None)
