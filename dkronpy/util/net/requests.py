"""Keeps aiohttp from changing the URLs that users write, and from refusing long headers."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote, urlsplit

from aiohttp import ClientHandlerType, ClientRequest, ClientResponse
from yarl import URL

MAX_HEADER_BYTES: Final = 1 << 16
"""The limit for requests and responses. Authenticating proxies send large cookies and long lists of groups."""

_LONE_PERCENT_PATTERN: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")


def verbatim_url(url: str) -> URL:
    """Return the URL with only its illegal characters escaped. aiohttp would also undo escapes such as `%2F`, which
    breaks signed URLs. Raises ValueError."""
    parts = urlsplit(url)
    server = URL(f"{parts.scheme}://{parts.netloc}")
    target = _LONE_PERCENT_PATTERN.sub("%25", f"{parts.path}?{parts.query}" if parts.query else parts.path)
    return URL(str(server) + quote(target, safe="%/?:@!$&'()*+,;=", errors="surrogateescape"), encoded=True)


async def verbatim_url_middleware(request: ClientRequest, send: ClientHandlerType) -> ClientResponse:
    """Apply `verbatim_url` to each request, including redirects. The session must turn off `requote_redirect_url`."""
    request.url = verbatim_url(str(request.url))
    return await send(request)
