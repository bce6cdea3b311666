"""/v1/groups: concurrency groups, which limit how many runs of several jobs are in flight at once."""

from __future__ import annotations

from typing import Any, Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import Visibility, by, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import json_object, present
from dkronpy.api.base.responses import Problem, answer, invalid
from dkronpy.api.base.shapes import Int64, RunId, Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.records import ConcurrencyGroup
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.model.unknown_fields import check_names
from dkronpy.core.values.fields import MAX_TEXT, check_group_name
from dkronpy.core.values.scalars import as_whole

MAX_PLACES: Final = 100_000
_UNDEFINED: Final = ConcurrencyGroup()


class GroupUseShape(msgspec.Struct, frozen=True):
    """A run that holds a place or waits for one."""

    job: str
    group: Int64
    run_id: RunId
    since: Timestamp | None
    """When it was decided."""


class ConcurrencyGroupShape(msgspec.Struct, frozen=True):
    """A concurrency group. Its lists only have the runs of jobs that your roles show."""

    name: str
    max: int
    """How many runs may be in flight at once."""
    description: str
    defined: bool
    """False if jobs name the group but it has no definition. It then allows one run."""
    updated_at: Timestamp | None
    updated_by: str
    source: str
    """The directory on the servers that defines it. Only its files can change it. Empty: none."""
    removed_from: str
    """The directory on the servers from which it was removed, at `updated_at`. Empty: none."""
    running: list[GroupUseShape]
    waiting: list[GroupUseShape]
    running_count: int
    """How many runs hold a place, including those of jobs that your roles don't show."""
    waiting_count: int
    """How many runs wait for a place, including those of jobs that your roles don't show."""


class GroupRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._groups = context.services.catalog.groups

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/groups", self.all),
            web.get("/v1/groups/{group}", self.get),
            web.put("/v1/groups/{group}", self.put),
            web.delete("/v1/groups/{group}", self.delete),
        ]

    @needs(Need.SIGN_IN)
    async def all(self, request: web.Request) -> web.Response:
        visibility, users = self._context.visibility(request), self._users()
        return answer(request, [self._shape(name, visibility, *users) for name in sorted(self._names(visibility))])

    @needs(Need.SIGN_IN)
    async def get(self, request: web.Request) -> web.Response:
        name, visibility = request.match_info["group"], self._context.visibility(request)
        if name not in self._names(visibility):
            raise _unknown(name)
        return answer(request, self._shape(name, visibility, *self._users()))

    @needs(Need.EDIT_ALL)
    async def put(self, request: web.Request) -> web.Response:
        """Create or change a group: `{"max": 2, "description": "…"}`."""
        name = request.match_info["group"]
        body = await json_object(request)
        check_names(body, ("max",))
        try:
            check_group_name(name)
        except ValueError as error:
            raise invalid(("name", str(error))) from None
        if body.get("name") not in (None, name):
            raise invalid(("name", f"must be {name!r}, as in the path"))
        places, description = _places(body), _description(body)
        created = await self._groups.define(name, places, description, by=by(request), take=present(request, "take"))
        shape = self._shape(name, self._context.visibility(request), *self._users())
        return answer(request, shape, status=201 if created else 200)

    @needs(Need.EDIT_ALL)
    async def delete(self, request: web.Request) -> web.Response:
        """Delete a group's definition. If jobs still name the group, it allows one run."""
        name = request.match_info["group"]
        shape = self._shape(name, self._context.visibility(request), *self._users())
        if not await self._groups.undefine(name, by=by(request), take=present(request, "take")):
            raise _unknown(name)
        return answer(request, shape)

    def _names(self, visibility: Visibility) -> set[str]:
        """Return the names of the groups that are defined for the caller's use, or that a visible job names."""
        surroundings = self._context.surroundings_of(visibility)
        return {*filter(surroundings.sees_group, self._mirror.concurrency_groups), *surroundings.named_groups}

    def _users(self) -> tuple[dict[str, dict[tuple[str, int], Execution]], dict[str, dict[tuple[str, int], Execution]]]:
        """Return the runs that hold places and those that wait for one, by concurrency group."""
        held: dict[str, dict[tuple[str, int], Execution]] = {}
        waiting: dict[str, dict[tuple[str, int], Execution]] = {}
        for execution in self._mirror.in_flight():
            place = (execution.job, execution.group)
            if execution.concurrency_group:
                held.setdefault(execution.concurrency_group, {})[place] = execution
            elif execution.waits and (job := self._mirror.jobs.get(execution.job)) is not None:
                for name in job.value.concurrency_groups:
                    waiting.setdefault(name, {})[place] = execution
        return held, waiting

    def _shape(
        self,
        name: str,
        visibility: Visibility,
        held: dict[str, dict[tuple[str, int], Execution]],
        waiting: dict[str, dict[tuple[str, int], Execution]],
    ) -> ConcurrencyGroupShape:
        found = self._mirror.concurrency_groups.get(name)
        group = _UNDEFINED if found is None else found.value
        running, queued = held.get(name, {}), waiting.get(name, {})
        return ConcurrencyGroupShape(
            name=name,
            max=group.max,
            description=group.description,
            defined=found is not None,
            updated_at=time_or_null(group.since),
            updated_by=group.by,
            source=group.source,
            removed_from=group.removed_from,
            running=_holders(running, visibility),
            waiting=_holders(queued, visibility),
            running_count=len(running),
            waiting_count=len(queued),
        )


def _holders(found: dict[tuple[str, int], Execution], visibility: Visibility) -> list[GroupUseShape]:
    oldest_first = sorted(found.items(), key=lambda item: item[1].decided)
    return [
        GroupUseShape(job, run, str(run), time_or_null(execution.decided))
        for (job, run), execution in oldest_first
        if visibility.unlimited or job in visibility.jobs
    ]


def _places(body: dict[str, Any]) -> int:
    places = as_whole(body.get("max", 1))
    if type(places) is not int or not 1 <= places <= MAX_PLACES:
        raise invalid(("max", f"must be a whole number from 1 to {MAX_PLACES}"))
    return places


def _description(body: dict[str, Any]) -> str:
    description = body.get("description") or ""
    if not isinstance(description, str) or len(description) > MAX_TEXT:
        raise invalid(("description", f"must be a string of at most {MAX_TEXT} characters"))
    return description


def _unknown(name: str) -> Problem:
    return Problem(404, f"there is no concurrency group {name[:200]!r}: GET /v1/groups lists them")
