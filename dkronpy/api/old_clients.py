"""Recognizes the Python clients of early releases, so that routes can give them the answers that they were written for.

Release 0.3.0 made some routes answer as Dkron does, and its client asks for the former answers where it needs them."""

from __future__ import annotations

from typing import Final

from aiohttp.web import Request

_USER_AGENTS: Final = frozenset({"dkron/0.1.0", "dkron/0.2.0"})


def is_client_before_0_3(request: Request) -> bool:
    return request.headers.get("User-Agent") in _USER_AGENTS
