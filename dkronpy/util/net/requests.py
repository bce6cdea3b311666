"""Keeps aiohttp from changing the URLs that users write, and from refusing long headers."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote, urlsplit

import aiohttp
from yarl import URL

LONGEST_HEADER: Final = 1 << 16
"""Bytes, in requests and answers. Proxies that sign people in send large cookies and long lists of groups."""

_LONE_PERCENT: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")


def as_written(url: str) -> URL:
    """Only escape what a URL can't contain. aiohttp would also undo escapes such as `%2F`, which breaks signatures.

    Raises ValueError."""
    parts = urlsplit(url)
    server = URL(f"{parts.scheme}://{parts.netloc}")
    target = _LONE_PERCENT.sub("%25", f"{parts.path}?{parts.query}" if parts.query else parts.path)
    return URL(str(server) + quote(target, safe="%/?:@!$&'()*+,;=", errors="surrogateescape"), encoded=True)


async def escaping(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """A middleware for sessions without `requote_redirect_url`: treats the URLs of redirects in the same way."""
    request.url = as_written(str(request.url))
    return await send(request)
