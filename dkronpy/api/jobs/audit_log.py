"""The routes of the audit log, and of the changes to one job's definition."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, Final, Literal

import msgspec
from aiohttp import web

from dkronpy.api.base.access import Visibility
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import NEXT_CURSOR, schema_ref
from dkronpy.api.base.parameters import JobName
from dkronpy.api.base.query import Alias, QueryBoolean, QueryText, QueryTime, choice, integer, matching_text
from dkronpy.api.base.responses import JsonResponse, no_job, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, one_of
from dkronpy.api.jobs.job_values import is_job_write, with_job_values
from dkronpy.core.model.auth.audit import JOB_OBJECT_KINDS, AuditAction, AuditEvent, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import resolve_job_name
from dkronpy.storage.history.contract import AuditEventWithId, AuditQuery

# ---- GET /v1/activity: who did or tried what, newest first. Reads the store and the history.

MAX_PAGE_EVENTS: Final = 1000
_MAX_READS_PER_PAGE: Final = 10
"""Limits the work for a caller who may see only a few of the audit events."""
_CURSOR: Final = matching_text("[0-9]{20}-[0-9a-f]{6}", "must be the X-Next-Cursor of an answer, unchanged")
_VALUE_PERMISSIONS: Final[dict[str, Permission]] = {
    ObjectKind.TOKEN: Permission.ADMIN,
    ObjectKind.SESSION: Permission.ADMIN,
    ObjectKind.SECRET: Permission.EDIT,
}
"""The further permission that a caller needs to see the old and new values in events about these objects."""


class DifferenceSchema(msgspec.Struct, frozen=True):
    """The values of a field before and after a change."""

    old: Any
    new: Any


class AuditEventSchema(msgspec.Struct, frozen=True, gc=False):
    """An event in the audit log: what somebody did, or tried if it was not `allowed`. `kind` and `name` identify the
    object."""

    id: str
    at: Timestamp
    by: str
    """A token's name, `api` without tokens, a node or one of its directories, or the link that was used. Empty if it is
    not known."""
    action: Annotated[str, one_of(*AuditAction, title="Action")]
    kind: Annotated[str, one_of(*ObjectKind, title="ObjectKind")]
    name: str
    """Runs, links, pings, backfills and the silences of one job have the name of their job. Other silences, the
    scheduling, the settings and the keyring have none."""
    run_id: str
    """The run that was started or ended; otherwise empty."""
    execution: str
    """The execution that was ended; otherwise empty."""
    detail: str
    """A few words: the fields that changed, the reason of a pause, the description of a trigger, the request that was
    refused."""
    origin: str = msgspec.field(name="from")
    """The address that the request came from. Empty if a node acted by itself."""
    allowed: bool
    """False if the request was refused."""
    count: int
    """How often this was done in a row. Refusals and actions that change nothing in the store are counted for up to ten
    minutes."""
    changes: dict[str, DifferenceSchema]
    """The old and new values, by the paths of their fields, such as `tags.team`. Null stands for no value, and `***`
    for a secret. Empty if the caller may not read the object. Jobs only have them with `job_values`."""
    cut: bool
    """Whether values were too large, so that they are shortened or left out."""


class _AuditParameters(msgspec.Struct, kw_only=True):
    limit: Annotated[int, integer(1, MAX_PAGE_EVENTS)] = 100
    job_values: QueryBoolean
    """Audit events about jobs get their `changes`, too, as long as the job exists. This takes longer."""
    since: QueryTime
    until: QueryTime
    cursor: Annotated[str, _CURSOR]
    """The `X-Next-Cursor` of the page before."""
    by: QueryText
    """Only by this person or node."""
    action: Annotated[str, choice([*map(str, AuditAction)], schema_ref("Action"))]
    kind: Annotated[str, choice([*map(str, ObjectKind)], schema_ref("ObjectKind"))]
    name: QueryText
    """Only about objects with this name. Runs, links, pings and backfills have that of their job."""
    origin: Annotated[QueryText, Alias("from")]
    """Only from this address."""
    allowed: QueryBoolean
    """Only refusals (`false`), or everything else."""


class AuditLogRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/activity", Permission.VIEW)
    async def activity(
        self, request: web.Request, query: _AuditParameters
    ) -> Annotated[JsonResponse[list[AuditEventSchema]], NEXT_CURSOR]:
        """Who did or tried what, when and from where, newest first.

        `retention-activity` says how long acts are kept. Runs that the schedule or a parent starts are not included.
        Callers whose roles cover only some jobs get the acts on these."""
        visibility = self._context.visibility(request)
        events, cursor = await self._read_page(self._build_query(query), visibility, query.limit)
        if query.job_values:
            events = await self._with_job_values(events, visibility)
        shapes = [describe_audit_event(id, event, values=sees_values(visibility, event)) for id, event in events]
        return respond(request, shapes, headers={"X-Next-Cursor": cursor} if cursor else None)

    async def _with_job_values(
        self, events: Sequence[AuditEventWithId], visibility: Visibility
    ) -> list[AuditEventWithId]:
        names = {event.name for _, event in events if is_job_write(event)}
        edits = {name: visibility.redact_edits(await self._catalog.jobs.list_edits(name)) for name in names}
        return [
            (id, with_job_values(event, edits[event.name]) if is_job_write(event) else event) for id, event in events
        ]

    def _build_query(self, query: _AuditParameters) -> AuditQuery:
        ends = [end for end in (query.cursor, "" if query.until is None else first_id_at(query.until + 1)) if end]
        return AuditQuery(
            by=query.by,
            action=query.action,
            kind=query.kind,
            names=frozenset({query.name, resolve_job_name(self._mirror, query.name)} if query.name else ()),
            origin=query.origin,
            allowed=query.allowed,
            since="" if query.since is None else first_id_at(query.since),
            before=min(ends, default=""),
        )

    async def _read_page(
        self, query: AuditQuery, visibility: Visibility, limit: int
    ) -> tuple[list[AuditEventWithId], str]:
        """Return the newest events that the caller may see, at most `limit`, and a cursor if there may be more."""
        size = limit + 1 if visibility.unlimited else max(limit + 1, MAX_PAGE_EVENTS)
        page: list[AuditEventWithId] = []
        for _ in range(_MAX_READS_PER_PAGE):
            part = await read_audit_events(self._context, query, size)
            page += [(id, event) for id, event in part if sees_event(visibility, event)]
            if len(page) > limit:
                return page[:limit], page[limit - 1][0]
            if len(part) < size:
                return page, ""
            query = msgspec.structs.replace(query, before=part[-1][0])
        return page, query.before


async def read_audit_events(context: ApiContext, query: AuditQuery, limit: int) -> list[AuditEventWithId]:
    services = context.services
    # The store is read first, so that an event which moves to the history meanwhile is found in one of them.
    entries = {
        id: stored.value for id, stored in services.mirror.audit_events.items() if query.matches(id, stored.value)
    }
    if (archive := services.history.audit_log) is not None:
        entries = {**dict(await archive.list_newest(query, limit)), **entries}
    return [(id, entries[id]) for id in sorted(entries, reverse=True)[:limit]]


def sees_event(visibility: Visibility, event: AuditEvent) -> bool:
    """Whether a caller may see an audit event. Events about shared objects are only for callers who see all jobs."""
    return visibility.unlimited or (event.kind in JOB_OBJECT_KINDS and event.name != "" and visibility.sees(event.name))


def sees_values(visibility: Visibility, event: AuditEvent) -> bool:
    """Whether a caller who sees an audit event may also see its old and new values."""
    return event.kind not in _VALUE_PERMISSIONS or visibility.access.allows(_VALUE_PERMISSIONS[event.kind], event.name)


def first_id_at(at: TimeNs) -> str:
    """Return a text that sorts just before the ids of the audit events from this time on."""
    return f"{min(max(at, 0), 10**20 - 1):020d}"


def describe_audit_event(id: str, event: AuditEvent, *, values: bool = True) -> AuditEventSchema:
    return AuditEventSchema(
        id=id,
        at=format_rfc3339(event.at),
        by=event.by,
        action=event.action,
        kind=event.kind,
        name=event.name,
        run_id=event.run.partition("-")[0],
        execution=event.run if "-" in event.run else "",
        detail=event.detail,
        origin=event.origin,
        allowed=event.was_allowed,
        count=event.count,
        changes={one.field: DifferenceSchema(one.old, one.new) for one in event.changes if values},
        cut=event.cut and values,
    )


# ---- GET /v1/jobs/{job}/changes: who changed a job's definition, when and how.


class ChangeSchema(msgspec.Struct, frozen=True):
    """One change of a job's definition."""

    at: Timestamp
    by: str
    action: Literal["created", "changed", "deleted"]
    changes: dict[str, DifferenceSchema]
    """The fields that differ from the previous definition."""
    job: dict[str, Any] | None
    """The definition after the change; null if the job was deleted."""


class ChangeRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/jobs/{job}/changes", Permission.VIEW, errors=[503])
    async def changes(self, request: web.Request, name: JobName) -> list[ChangeSchema]:
        """Who changed the job's definition, when and how, newest first. The changes of a deleted job remain available
        until its history is deleted."""
        edits = self._context.visibility(request).redact_edits(await self._catalog.jobs.list_edits(name))
        if not edits:
            raise no_job(name)
        return describe_edits(edits)


def describe_edits(edits: Sequence[Edit]) -> list[ChangeSchema]:
    """Return what each edit changed, newest first; `edits` are oldest first. The intermediate revisions of a cutover
    from or to another scheduler are left out, so that the cutover shows as one change."""
    shapes: list[ChangeSchema] = []
    before: dict[str, Any] | None = None
    old: Job | None = None
    for edit in edits:
        if edit.job is not None and edit.job.handover is not None:
            continue
        after = None if edit.job is None else edit.job.to_document()
        if before is None and after is None:
            continue
        differences: dict[str, DifferenceSchema] = {}
        if edit.job is None:
            action = "deleted"
        elif before is None:
            action = "created"
        else:
            action = "changed"
            compared = edit.job.to_document(old)
            differences = {
                field: DifferenceSchema(before[field], new) for field, new in compared.items() if before[field] != new
            }
        shapes.append(ChangeSchema(format_rfc3339(edit.since), edit.by, action, differences, after))
        before = after
        old = edit.job
    return shapes[::-1]
