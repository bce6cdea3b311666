"""/v1/comparisons/refresh: has the leader ask the old schedulers now."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import msgspec
from aiohttp import web

from dkronpy.api.base.access import needs
from dkronpy.api.base.responses import answer
from dkronpy.core.model.auth.roles import Need


class RefreshShape(msgspec.Struct, frozen=True):
    """How a look at the old schedulers went."""

    lacking: str
    """Why the comparisons may not be current; empty if they are."""


class RefreshRoutes:
    def __init__(self, refresh: Callable[[], Awaitable[str]]) -> None:
        """`refresh` has the leader ask the old schedulers, and returns why the comparisons may be stale, or ""."""
        self._refresh = refresh

    def routes(self) -> list[web.RouteDef]:
        return [web.post("/v1/comparisons/refresh", self.refresh)]

    @needs(Need.VIEW)
    async def refresh(self, request: web.Request) -> web.Response:
        """Viewers may do this: it only brings forward what the leader does anyway, one look at a time."""
        return answer(request, RefreshShape(await self._refresh()))
