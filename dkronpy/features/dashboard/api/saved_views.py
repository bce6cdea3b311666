"""/v1/views: addresses of the dashboard that are in everybody's menu."""

from __future__ import annotations

from typing import Annotated

import msgspec
from aiohttp import web
from pydantic import AfterValidator

from dkronpy.api.base.access import by, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import json_object
from dkronpy.api.base.responses import Problem, answer
from dkronpy.api.base.shapes import Timestamp
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import validated
from dkronpy.core.values.times import rfc3339
from dkronpy.features.dashboard.kinds import VIEWS
from dkronpy.features.dashboard.model import ViewRecord, check_view_address, check_view_name
from dkronpy.features.dashboard.store import SavedViews


class _WrittenView(Document, frozen=True, gc=False):
    name: Annotated[str, AfterValidator(check_view_name)]
    address: Annotated[str, AfterValidator(check_view_address)]


class SavedViewShape(msgspec.Struct, frozen=True):
    """A view of the dashboard that is saved for everybody."""

    name: str
    address: str
    """What follows `/ui/`, such as `#/jobs?status=outage`."""
    updated_at: Timestamp
    updated_by: str


class SavedViewRoutes:
    def __init__(self, context: Context, views: SavedViews) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._views = views

    def routes(self) -> list[web.RouteDef]:
        one = "/v1/views/{view:[^/]+}"  # names may have braces
        return [web.get("/v1/views", self.all), web.put(one, self.put), web.delete(one, self.delete)]

    @needs(Need.VIEW)
    async def all(self, request: web.Request) -> web.Response:
        """Return the views by name, except those of jobs that the caller may not see."""
        sees = self._context.visibility(request).sees
        views = ((name, self._mirror.table(VIEWS)[name].value) for name in sorted(self._mirror.table(VIEWS)))
        return answer(request, [_shape(name, view) for name, view in views if all(map(sees, view.jobs))])

    @needs(Need.EDIT_ALL)
    async def put(self, request: web.Request) -> web.Response:
        """Save a view: `{"address": "#/jobs?status=outage"}`."""
        written = validated(_WrittenView, {**await json_object(request), "name": request.match_info["view"]})
        old, new = await self._views.put(written.name, written.address, by=by(request))
        return answer(request, _shape(written.name, new), status=201 if old is None else 200)

    @needs(Need.EDIT_ALL)
    async def delete(self, request: web.Request) -> web.Response:
        name = request.match_info["view"]
        old = await self._views.delete(name, by=by(request)) if name in self._mirror.table(VIEWS) else None
        if old is None:
            raise Problem(404, f"there is no saved view {name[:200]!r}: GET /v1/views lists them")
        return answer(request, _shape(name, old))


def _shape(name: str, view: ViewRecord) -> SavedViewShape:
    return SavedViewShape(name, view.address, rfc3339(view.since), view.by)
