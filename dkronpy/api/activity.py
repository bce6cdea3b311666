"""The routes that say who did what: in the cluster, and to a job."""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import StrEnum
from typing import Any, Final

import msgspec
from aiohttp import web

from dkronpy.api.access import Visibility, needs
from dkronpy.api.answers import answer, invalid, no_job
from dkronpy.api.context import Context
from dkronpy.api.requests import integer, switch, time
from dkronpy.catalog.job_names import job_name
from dkronpy.history.contract import AuditQuery, Found
from dkronpy.model.access import Need
from dkronpy.model.activity import OF_JOBS, Action, AuditEntry, ObjectKind
from dkronpy.model.job import Edit
from dkronpy.model.times import rfc3339

# ---- GET /v1/activity: who did or tried what, newest first. Reads the store and the history.

DEFAULT_LIMIT: Final = 100
MAX_LIMIT: Final = 1000
_PARTS: Final = 10
"""How many times `MAX_LIMIT` acts one request examines for a caller who sees only some."""
_CURSOR: Final = re.compile(r"\d{20}-[0-9a-f]{6}", re.ASCII)


class AuditEntryShape(msgspec.Struct, frozen=True, gc=False):
    """One act. `run_id` names the run that was started or ended, and `execution` the execution that was ended."""

    id: str
    at: str
    by: str
    action: str
    kind: str
    name: str
    run_id: str
    execution: str
    detail: str
    origin: str = msgspec.field(name="from")
    allowed: bool
    count: int


class ActivityRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._history = context.services.history

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/activity", self.all)]

    @needs(Need.VIEW)
    async def all(self, request: web.Request) -> web.Response:
        limit = integer(request, "limit", DEFAULT_LIMIT, least=1, most=MAX_LIMIT)
        acts, cursor = await self._page(self._query(request), self._context.visibility(request), limit)
        shapes = [act_shape(id, act) for id, act in acts]
        return answer(request, shapes, headers={"X-Next-Cursor": cursor} if cursor else None)

    def _query(self, request: web.Request) -> AuditQuery:
        """Raises Problem 400."""
        since, until = time(request, "since", None), time(request, "until", None)
        cursor = request.query.get("cursor", "")
        if cursor and not _CURSOR.fullmatch(cursor):
            raise invalid(("cursor", "must be the X-Next-Cursor of an answer, unchanged"))
        ends = [end for end in (cursor, "" if until is None else _first_id(until + 1)) if end]
        name = request.query.get("name", "")
        return AuditQuery(
            by=request.query.get("by", ""),
            action=_choice(request, "action", Action),
            kind=_choice(request, "kind", ObjectKind),
            names=frozenset({name, job_name(self._mirror, name)} if name else ()),
            origin=request.query.get("from", ""),
            allowed=switch(request, "allowed"),
            since="" if since is None else _first_id(since),
            before=min(ends, default=""),
        )

    async def _page(self, query: AuditQuery, visibility: Visibility, limit: int) -> tuple[list[Found], str]:
        """Return the newest acts that the caller may see, at most `limit`, and a cursor if there may be more."""
        size = limit + 1 if visibility.unlimited else max(limit + 1, MAX_LIMIT)
        found: list[Found] = []
        for _ in range(_PARTS):
            part = await self._newest(query, size)
            found += [(id, act) for id, act in part if sees_act(visibility, act)]
            if len(found) > limit:
                return found[:limit], found[limit - 1][0]
            if len(part) < size:
                return found, ""
            query = msgspec.structs.replace(query, before=part[-1][0])
        return found, query.before

    async def _newest(self, query: AuditQuery, limit: int) -> list[Found]:
        # The store is read first, so that an act which moves to the history meanwhile is found in one of them.
        found = {id: held.value for id, held in self._mirror.activity.items() if query.matches(id, held.value)}
        if (archive := self._history.acts) is not None:
            found = {**dict(await archive.newest(query, limit)), **found}
        return [(id, found[id]) for id in sorted(found, reverse=True)[:limit]]


def sees_act(visibility: Visibility, act: AuditEntry) -> bool:
    """Whether a caller may know about an act: those on shared things are for callers who see all jobs."""
    return visibility.unlimited or (act.kind in OF_JOBS and act.name != "" and visibility.sees(act.name))


def _first_id(at: int) -> str:
    """Return what sorts before the ids of all acts at this time (ns) and later."""
    return f"{min(max(at, 0), 10**20 - 1):020d}"


def act_shape(id: str, act: AuditEntry) -> AuditEntryShape:
    return AuditEntryShape(
        id=id,
        at=rfc3339(act.at),
        by=act.by,
        action=act.action,
        kind=act.kind,
        name=act.name,
        run_id=act.run.partition("-")[0],
        execution=act.run if "-" in act.run else "",
        detail=act.detail,
        origin=act.origin,
        allowed=act.allowed,
        count=act.count,
    )


def _choice(request: web.Request, name: str, choices: type[StrEnum]) -> str:
    value = request.query.get(name, "")
    if value and value not in tuple(choices):  # before Python 3.12, classes can't tell
        raise invalid((name, f"must be one of {', '.join(choices)}, not {value[:40]!r}"))
    return value


# ---- GET /v1/jobs/{job}/changes: who changed a job's definition, when and how.


class Difference(msgspec.Struct, frozen=True):
    """The values of a field before and after a change."""

    old: Any
    new: Any


class ChangeShape(msgspec.Struct, frozen=True):
    """One change: `action` is created, changed or deleted; `job` is the definition after it, null when deleted."""

    at: str
    by: str
    action: str
    changes: dict[str, Difference]
    job: dict[str, Any] | None


class ChangeRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/jobs/{job}/changes", self.get)]

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        """Return the changes, newest first. Those of a deleted job remain available until the leader deletes them."""
        name = request.match_info["job"]
        edits = self._context.visibility(request).edits(await self._context.services.jobs.edits(name))
        if not edits:
            raise no_job(name)
        return answer(request, changes(edits))


def changes(edits: Sequence[Edit]) -> list[ChangeShape]:
    """Return what each edit changed, newest first; `edits` are oldest first."""
    shapes: list[ChangeShape] = []
    before: dict[str, Any] | None = None
    for edit in edits:
        after = None if edit.job is None else edit.job.document()
        if before is None and after is None:
            continue
        differences: dict[str, Difference] = {}
        if after is None:
            action = "deleted"
        elif before is None:
            action = "created"
        else:
            action = "changed"
            differences = {
                field: Difference(before[field], after[field]) for field in after if before[field] != after[field]
            }
        shapes.append(ChangeShape(rfc3339(edit.since), edit.by, action, differences, after))
        before = after
    return shapes[::-1]
