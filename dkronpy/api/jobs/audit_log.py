"""The routes of the audit log, which says who did or tried what, and of the changes to one job's definition."""

from collections.abc import Sequence
from typing import Annotated, Any, Final, Literal

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import NEXT_CURSOR, schema_ref
from dkronpy.api.base.parameters import JobName
from dkronpy.api.base.query import Alias, QueryBoolean, QueryText, QueryTime, choice, integer, matching_text
from dkronpy.api.base.responses import JsonResponse, no_job, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, one_of
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.auth import audit
from dkronpy.core.model.auth.job_values import flatten_without_defaults, is_job_write, with_job_values
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.planner.state.rename import follow_renames
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import resolve_job_name
from dkronpy.storage.catalog.writers.renames import former_names
from dkronpy.storage.history.contract import AuditEventWithId, AuditQuery

MAX_PAGE_EVENTS: Final = 1000
_MAX_READS_PER_PAGE: Final = 10
"""Limits the work for a caller who may see only a few of the audit events."""
_CURSOR: Final = matching_text("[0-9]{20}-[0-9a-f]{6}", "must be the X-Next-Cursor of an answer, unchanged")
_VALUE_PERMISSIONS: Final[dict[str, Permission]] = {
    audit.ObjectKind.TOKEN: Permission.ADMIN,
    audit.ObjectKind.SESSION: Permission.ADMIN,
    audit.ObjectKind.SECRET: Permission.EDIT,
}
"""The further permission that a caller needs to see the old and new values in events about these objects."""


class DifferenceSchema(msgspec.Struct, frozen=True):
    """The values of a field before and after a change."""

    old: Any
    new: Any


class AuditEventSchema(msgspec.Struct, frozen=True, gc=False):
    """An event in the audit log: what somebody did or tried. `kind` and `name` identify the object."""

    id: str
    at: Timestamp
    by: str
    """A token's name, `api` without tokens, a node or one of its directories, or a link. Empty if unknown."""
    action: Annotated[str, one_of(*audit.AuditAction, title="Action")]
    kind: Annotated[str, one_of(*audit.ObjectKind, title="ObjectKind")]
    name: str
    """Runs, links, pings, backfills and the silences of one job have the name of their job. Other silences, the
    scheduling, the settings and the keyring have none."""
    run_id: str
    """The run that was started or ended; otherwise empty."""
    execution: str
    """The execution that was ended; otherwise empty."""
    detail: str
    """A few words: the changed fields, a pause's reason, a trigger's description, or the refused request."""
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


class ChangeSchema(msgspec.Struct, frozen=True):
    """One change of a job's definition."""

    at: Timestamp
    by: str
    action: Literal["created", "changed", "deleted"]
    changes: dict[str, DifferenceSchema]
    """The fields that differ from the previous definition."""
    job: dict[str, Any] | None
    """The definition after the change; null if the job was deleted."""


class _AuditParameters(msgspec.Struct, kw_only=True):
    limit: Annotated[int, integer(1, MAX_PAGE_EVENTS)] = 100
    job_values: QueryBoolean
    """Audit events about jobs get their `changes`, too. This takes longer."""
    since: QueryTime
    until: QueryTime
    cursor: Annotated[str, _CURSOR]
    """The `X-Next-Cursor` of the page before."""
    by: QueryText
    """Only by this user or node."""
    action: Annotated[str, choice([*map(str, audit.AuditAction)], schema_ref("Action"))]
    kind: Annotated[str, choice([*map(str, audit.ObjectKind)], schema_ref("ObjectKind"))]
    name: QueryText
    """Only about objects with this name. Runs, links, pings and backfills have their job's name."""
    origin: Annotated[QueryText, Alias("from")]
    """Only from this address."""
    allowed: QueryBoolean
    """Only refusals (`false`), or everything else."""


class AuditLogRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/jobs/{job}/changes", Permission.VIEW, errors=[503], tag="jobs")
    async def changes(self, request: Request, name: JobName) -> list[ChangeSchema]:
        """List the changes to a job's definition, newest first. The changes of a deleted job remain available
        until its runs have ended."""
        edits = self._visibility_of(request).redact_edits(await self._catalog.jobs.list_edits(name))
        if not edits:
            raise no_job(name)
        return describe_edits(edits)

    @route("GET /v1/activity", Permission.VIEW)
    async def activity(
        self, request: Request, query: _AuditParameters
    ) -> Annotated[JsonResponse[list[AuditEventSchema]], NEXT_CURSOR]:
        """List the events of the audit log, newest first.

        `retention-activity` says how long events are kept. Runs that the schedule or a parent starts are left out.
        Callers whose roles cover only some jobs get the events about these jobs."""
        visibility = self._visibility_of(request)
        events, cursor = await self._read_page(self._build_query(query), visibility, query.limit)
        # The events of a deleted job have its values. A role that covers a new job of its name may not have covered it.
        access = visibility.access
        events = [
            (id, msgspec.structs.replace(one, changes=(), cut=False))
            if is_job_write(one) and not (query.job_values and access.allows(Permission.VIEW, one.name))
            else (id, one)
            for id, one in events
        ]
        if query.job_values:
            renames = self._mirror.past_renames
            jobs = {id: follow_renames(renames, one.name, one.at) for id, one in events if is_job_write(one)}
            names = list(set(jobs.values()))
            listings = await self._catalog.jobs.list_edits_of_each(names)
            edits = dict(zip(names, map(visibility.redact_edits, listings), strict=True))
            events = [(id, with_job_values(one, edits[jobs[id]]) if id in jobs else one) for id, one in events]
        items = [describe_audit_event(id, event, values=sees_values(visibility, event)) for id, event in events]
        return respond(request, items, headers={"X-Next-Cursor": cursor} if cursor else None)

    def _build_query(self, query: _AuditParameters) -> AuditQuery:
        ends = [end for end in (query.cursor, "" if query.until is None else first_id_at(query.until + 1)) if end]
        names = {query.name, resolve_job_name(self._mirror, query.name), *former_names(self._mirror, query.name)}
        return AuditQuery(
            by=query.by,
            action=query.action,
            kind=query.kind,
            names=frozenset(names if query.name else ()),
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
    # The store is read first, so that an event which moves to the history meanwhile is found in one of them.
    in_store = context.services.mirror.audit_events
    entries = {id: stored.value for id, stored in in_store.items() if query.matches(id, stored.value)}
    if (archive := context.services.history.audit_log) is not None:
        entries = {**dict(await archive.list_newest(query, limit)), **entries}
    return [(id, entries[id]) for id in sorted(entries, reverse=True)[:limit]]


def sees_event(visibility: Visibility, event: audit.AuditEvent) -> bool:
    """Whether a caller may see an audit event. Events about shared objects are only for callers who see all jobs."""
    return visibility.unlimited or (
        event.kind in audit.JOB_OBJECT_KINDS and event.name != "" and visibility.sees(event.name)
    )


def sees_values(visibility: Visibility, event: audit.AuditEvent) -> bool:
    """Whether a caller who sees an audit event may also see its old and new values."""
    return event.kind not in _VALUE_PERMISSIONS or visibility.access.allows(_VALUE_PERMISSIONS[event.kind], event.name)


def first_id_at(at: TimeNs) -> str:
    """Return a text that sorts just before the ids of the audit events from this time on."""
    return f"{min(max(at, 0), 10**20 - 1):020d}"


def describe_audit_event(id: str, event: audit.AuditEvent, *, values: bool = True) -> AuditEventSchema:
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


def describe_edits(edits: Sequence[Edit]) -> list[ChangeSchema]:
    """Return what each edit changed, newest first; `edits` are oldest first. The intermediate revisions of a cutover
    from or to another scheduler are left out, so that the cutover shows as one change."""
    changes: list[ChangeSchema] = []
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
            fields = edit.job.to_document(old)
            differences = {key: DifferenceSchema(before[key], new) for key, new in fields.items() if before[key] != new}
        changes.append(ChangeSchema(format_rfc3339(edit.since), edit.by, action, differences, after))
        before = after
        old = edit.job
    return changes[::-1]


def audited_values(job: Job) -> FieldValues:
    """Return what an audit event keeps of a definition that no edit records."""
    return flatten_without_defaults(job)
