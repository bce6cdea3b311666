"""Splits the URLs that users write, without changing them. Unlike `requests.py`, this module needs no library."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote

_SERVER_PATTERN: Final = re.compile(r"[^/?#]*(?://[^/?#]*)?")
_ILLEGAL_CHARS_PATTERN: Final = re.compile(r"[^A-Za-z0-9_.~%/?:@!$&'()*+,;=-]+|%(?![0-9A-Fa-f]{2})")


def server_of(url: str) -> str:
    """Return the part of a URL before its path, such as `https://login@host:port`."""
    match = _SERVER_PATTERN.match(url)
    assert match is not None  # The match may be empty.
    return match[0]


def split_url(url: str) -> tuple[str, str]:
    """Return the server and the target (`/path?query`), in which only illegal characters are escaped. The target is
    empty if the URL has neither a path nor a query."""
    server = server_of(url)
    path, _, query = url[len(server) :].partition("#")[0].partition("?")
    return server, _ILLEGAL_CHARS_PATTERN.sub(_escape, f"{path or '/'}?{query}" if query else path)


def _escape(illegal: re.Match[str]) -> str:
    return quote(illegal[0], errors="surrogateescape")
