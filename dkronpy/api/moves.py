"""/v1/jobs/{job}/counterpart: where a job's old scheduler has it."""

from __future__ import annotations

from aiohttp import web

from dkronpy.api.access import by, needs
from dkronpy.api.context import Context
from dkronpy.api.requests import json_object
from dkronpy.model.access import Need
from dkronpy.model.fields import validated
from dkronpy.model.moving import Counterpart


class MoveRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._moves = context.services.catalog.moves

    def routes(self) -> list[web.RouteDef]:
        return [
            web.put("/v1/jobs/{job}/counterpart", self.link),
            web.delete("/v1/jobs/{job}/counterpart", self.forget),
        ]

    @needs(Need.ADMIN)
    async def link(self, request: web.Request) -> web.Response:
        """Only an admin may do this, because nodes read and change the files that a counterpart names."""
        name = self._context.job(request.match_info["job"]).value.name
        await self._moves.link(name, validated(Counterpart, await json_object(request)), by=by(request))
        return web.Response(status=204)

    @needs(Need.ADMIN)
    async def forget(self, request: web.Request) -> web.Response:
        await self._moves.link(self._context.job(request.match_info["job"]).value.name, None, by=by(request))
        return web.Response(status=204)
