"""POST /v1/apply: validates many jobs, and writes the jobs that are new or differ from their stored versions."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Container, Mapping, Sequence, Set
from dataclasses import dataclass
from functools import partial
from operator import attrgetter
from typing import Annotated, Any, Final, Literal, NamedTuple

import msgspec
from aiohttp.web import Request, StreamResponse
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from dkronpy.api.base.access import Visibility, author_of, caller, forbidden
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import JsonObject, MediaTypes, array_of, schema_ref
from dkronpy.api.base.job_json import cooperatively
from dkronpy.api.base.parameters import ExistingJob, InBody
from dkronpy.api.base.query import QueryFlag
from dkronpy.api.base.requests import decode, read_body
from dkronpy.api.base.responses import FieldErrorSchema, encode, to_problem
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import JOB_FIELDS
from dkronpy.api.jobs import validation
from dkronpy.api.jobs.placement import Placements, PlacementSchema, refusal_warnings
from dkronpy.api.jobs.schedules import FireSchema, next_fires
from dkronpy.api.jobs.secrets import check_secret_access
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.job import TIMING_FIELDS, Job
from dkronpy.core.model.requests import ApplyRequest
from dkronpy.core.model.unknown_fields import find_unknown_fields
from dkronpy.core.planner.timing.calendars import prepare_calendar
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import add_time_offsets
from dkronpy.core.values.document import diff_documents
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.storage.catalog.chains import get_job_definition
from dkronpy.storage.catalog.mirror import Versioned
from dkronpy.storage.catalog.writing import EditConflictError, JobError, OwnedByDirectoryError
from dkronpy.storage.store.contract import StoreError

_JOBS_PER_TURN: Final = 25
"""How many jobs are checked before other tasks get a turn. That takes some milliseconds."""
_SHOWN_FIRES: Final = 3
"""How many fires of the old and the new schedule a dry run returns."""
_JOB_DEFAULTS: Final = Job(name="").to_document()
_KNOWN_FIELDS: Final = frozenset((*JOB_FIELDS, "renamed_from"))
_timing_fields: Final = attrgetter(*TIMING_FIELDS)
_Action = Literal["created", "changed", "unchanged", "conflict", "refused", "failed"]


class FieldChangeSchema(msgspec.Struct, frozen=True):
    """A field that differs."""

    field: str
    """With dots inside nested fields."""
    old: Any
    """Any JSON value, or null."""
    new: Any
    """Any JSON value, or null."""


class AppliedSchema(msgspec.Struct, frozen=True):
    """What `apply` did with a job, or would do."""

    kind: Literal["job"]
    name: str
    action: _Action
    """`conflict`: someone else has changed the job in the meantime. `refused`: it can't be written, for example because
    it comes from a directory. `failed`: the store is unavailable, so try again."""
    changes: list[FieldChangeSchema]
    """The fields that differ, or those of a new job that are not the default."""
    fires: dict[str, list[FireSchema]] | UnsetType
    """The next fires of the `old` and the `new` schedule, if a dry run finds that it would change."""
    problem: str | UnsetType
    """Why the job was not written."""
    warnings: list[FieldErrorSchema] | UnsetType
    """Likely mistakes in the job, each with the fix."""
    placement: PlacementSchema | UnsetType
    """Where the job runs, unless it is disabled or was not written."""


@dataclass(slots=True)
class _JobPlan:
    """What happens to one job of the request."""

    job: Job
    stored: Versioned[Job] | None
    warnings: list[FieldErrorSchema]
    action: _Action
    problem: str = ""
    forbidden: bool = False
    """Whether the job is refused because of the caller's roles."""


async def read_bulk_json(request: Request) -> Any:
    """Return the decoded body of a request that may have many jobs."""
    return decode(await read_body(request, validation.MAX_BULK_BYTES))


BULK_SCHEMAS: Final[dict[str, JsonObject]] = {
    "jobs": {"items": schema_ref("JobDefinition")},
    "calendars": {"additionalProperties": {"type": "object"}},
}
"""Describes the fields that a request leaves untyped, because each job and calendar is validated by itself."""
_ApplyBody = Annotated[ApplyRequest, InBody(read=read_bulk_json, required=True, strict=True, adjust=BULK_SCHEMAS)]
_ApplyStream = Annotated[StreamResponse, MediaTypes({"application/json": array_of(schema_ref("Applied"))})]


class ApplyRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/jobs/{job}/placement", Permission.VIEW)
    async def get_placement(self, request: Request, stored: ExistingJob) -> PlacementSchema:
        """Where the job would run now."""
        return Placements(self._services, self._context.scope(request).members).describe(stored.value)

    @route("POST /v1/apply", Permission.VIEW)
    async def apply(self, request: Request, body: _ApplyBody, preview: QueryFlag) -> _ApplyStream:
        """Create or change many jobs, parents before their dependents. If one job is invalid, nothing is written.

        Jobs that don't differ are not written. Unlike other routes, this one rejects unknown fields at every level. The
        fields that `GET /v1/jobs` adds to a job are ignored. A dry run also works with a token that only allows
        reading.

        preview: In a dry run, don't record the jobs that roles refuse. For forms that check a job while it is typed.
        dry_run: Only return what would change.
        calendars: With `dry_run`, calendars that you will create before the jobs, by name. As in `PUT
            /v1/calendars/{calendar}`.
        channels: With `dry_run`, names of channels that you will create before the jobs.
        secrets: With `dry_run`, names of secrets that you will create before the jobs. Your roles must cover them.
        200: What happened to each job. The server sends it while it writes the jobs."""
        if not (body.dry_run or caller(request).access.allows(Permission.EDIT)):
            raise forbidden(Permission.EDIT)
        permission = Permission.VIEW if body.dry_run else Permission.EDIT
        for name in body.secrets:
            check_secret_access(request, name, permission)
        secrets = self._context.usable_secrets(request, permission).union(body.secrets)
        visibility = self._visibility_of(request)
        calendars = self._context.calendars.keys() | body.calendars.keys()
        channels = self._context.scope_of(visibility).possible_channels({*self._context.channels, *body.channels})
        checked, parts = await validate_jobs(self._context, visibility, body.jobs, calendars, channels, secrets)
        jobs = cooperatively(checked.items(), _JOBS_PER_TURN)
        plans = {name: self._plan(requested, visibility) async for name, requested in jobs}
        placements = Placements(self._services, self._context.scope_of(visibility).members)
        if not preview:
            async for plan in cooperatively(plans.values()):
                plan.warnings += [FieldErrorSchema(*each) for each in placements.warnings(plan.job)]
        # Refusals in dry runs are audited, too, because commands begin with a dry run and stop if it fails.
        if not (body.dry_run and preview):
            for name in (name for name, plan in plans.items() if plan.forbidden):
                self._auditor.record(author_of(request), AuditAction.REFUSED, ObjectKind.JOB, name, "POST /v1/apply")
        exclusions = await preview_exclusions(self._context, body.calendars) if body.dry_run else None
        # The response is sent in parts while the jobs are written, so that clients and proxies don't time out.
        response = StreamResponse(headers={"Content-Type": "application/json; charset=utf-8"})
        await self._context.streams.begin(request, response)
        separator = b"["
        failure = ""
        for names in parts:
            part = [plans[name] for name in names]
            if exclusions is None:
                failure = await self._write(part, author_of(request), failure)
            rows = [encode(self._describe(plan, exclusions, placements)) for plan in part]
            await response.write(separator + b",".join(rows))
            separator = b","
            await asyncio.sleep(0)
        await response.write(b"]" if parts else b"[]")
        return response

    def _plan(self, requested: RequestedJob, visibility: Visibility) -> _JobPlan:
        """Return what to do with a job. The limits of roles are not checked for a caller who may only read."""
        job, current, warnings = requested
        action, reason = _choose_action(job, current)
        if action != "unchanged" and visibility.access.allows(Permission.EDIT):
            errors = self._context.scope_of(visibility).refusals(get_job_definition(self._mirror, job.name), job)
            if errors:
                return _JobPlan(job, current, warnings, "refused", str(SpecError([*errors])), forbidden=True)
        return _JobPlan(job, current, warnings, action, reason)

    async def _write(self, plans: Sequence[_JobPlan], author: str, failure: str) -> str:
        """Write the jobs that differ, unless `failure` says that the store was unavailable for an earlier write. Return
        that or a new failure, or an empty text."""
        different = [plan for plan in plans if plan.action in ("created", "changed")]
        if failure:
            for plan in different:
                plan.action = "failed"
                plan.problem = failure
        else:
            await asyncio.gather(*(self._put(plan, author) for plan in different))
        return next((plan.problem for plan in different if plan.action == "failed"), failure)

    async def _put(self, plan: _JobPlan, author: str) -> None:
        try:
            await self._catalog.jobs.put(plan.job, by=author, expect=0 if plan.stored is None else plan.stored.revision)
        except EditConflictError:
            plan.action = "conflict"
            plan.problem = "someone else changed it in the meantime; apply again"
        except (JobError, StoreError) as error:
            refusal = to_problem(error)
            plan.action = "failed" if refusal.status == 503 else "refused"
            plan.problem = "; ".join(f"{each.field}: {each.message}" for each in refusal.errors) or refusal.detail

    def _describe(self, plan: _JobPlan, exclusions: Exclusions | None, placements: Placements) -> AppliedSchema:
        """Return the result for a job. With `exclusions`, include the next fires if its schedule changes."""
        name = plan.job.name
        old = None if plan.stored is None else plan.stored.value
        changes: list[FieldChangeSchema] = []
        if plan.action != "unchanged":
            before = None if old is None else old.to_document()
            different = diff_documents(before, plan.job.to_document(old), {**_JOB_DEFAULTS, "name": name})
            changes = [FieldChangeSchema(**change) for change in different]
        fires: dict[str, list[FireSchema]] | UnsetType = UNSET
        if exclusions is not None and changes and (old and _timing(old)) != _timing(plan.job):
            versions = (("old", old, self._context.exclusions), ("new", plan.job, exclusions))
            fires = {
                key: next_fires(known, job, schedule, self._now(), _SHOWN_FIRES)
                for key, job, known in versions
                if job is not None and _timing(job) and (schedule := readable_schedule(job)) is not None
            }
        placement = UNSET if plan.problem or plan.job.disabled else placements.describe(plan.job)
        return AppliedSchema(
            "job", name, plan.action, changes, fires, plan.problem or UNSET, plan.warnings or UNSET, placement
        )


class RequestedJob(NamedTuple):
    """A job of a request, the stored job of that name if the caller may see it, and warnings."""

    job: Job
    stored: Versioned[Job] | None
    warnings: list[FieldErrorSchema]


async def validate_jobs(
    context: ApiContext,
    visibility: Visibility,
    documents: Sequence[object],
    calendars: Set[str],
    channels: Container[str] | None = None,
    secrets: Set[str] | None = None,
) -> tuple[dict[str, RequestedJob], list[list[str]]]:
    """Return the validated jobs of a request by name, and their names as `order_in_batches` returns them. The jobs may
    only name these `calendars`, `channels` and `secrets`; None stands for any. Raises SpecError."""
    now = context.services.now()
    members = context.services.cluster.members
    validate = partial(
        validation.validate_job, now=now, calendars=calendars, channels=channels, secrets=secrets, members=members
    )

    def check(data: object, old: Job | None) -> Job:
        return visibility.mark_private_parents(validate(data, old=old))

    node_warnings = refusal_warnings(context.services)
    checked: dict[str, RequestedJob] = {}
    indexes: dict[str, int] = {}
    errors: list[tuple[str, str]] = []
    async for index, data in cooperatively(enumerate(documents), _JOBS_PER_TURN):
        name = validation.name_in(data) or ""
        if name and name in indexes:
            errors.append((f"jobs.{index}.name", f"{name!r} is also the name of jobs.{indexes[name]}: keep one"))
            continue
        indexes[name] = index
        stored = visibility.jobs.get(name)
        try:
            job, warnings = check_job(data, None if stored is None else stored.value, check)
            warnings += [FieldErrorSchema(*each) for each in node_warnings(job)]
            checked[name] = RequestedJob(job, stored, warnings)
        except SpecError as error:
            errors += [(f"jobs.{index}.{field}".rstrip("."), message) for field, message in error.errors]
        if len(errors) >= validation.MAX_ERRORS:
            del errors[validation.MAX_ERRORS :]
            raise SpecError([*errors, ("", f"these are the first {len(errors)} problems")])
    jobs = {name: each.job for name, each in checked.items()}
    try:
        parts = validation.order_in_batches(
            jobs, context.services.mirror, lambda name: f"jobs.{indexes[name]}", indexes, visibility.sees_parent
        )
    except SpecError as error:
        raise SpecError(errors + error.errors) from None
    if errors:
        raise SpecError(errors)
    return checked, parts


async def preview_exclusions(context: ApiContext, calendars: Mapping[str, Any]) -> Exclusions:
    """Return the excluded times as they would be after a request's `calendars` are written. Raises SpecError."""
    records = dict(context.exclusions.records)
    for name, data in calendars.items():
        try:
            calendar = parse_document(Calendar, add_time_offsets(data))
            # Large calendars take a while to read.
            calendar = await asyncio.to_thread(prepare_calendar, calendar, context.services.now())
        except ScheduleError as error:
            raise SpecError([(f"calendars.{name}.{error.field}", str(error))]) from None
        except SpecError as error:
            raise SpecError([(f"calendars.{name}.{field}", message) for field, message in error.errors]) from None
        if name not in records or records[name].calendar != calendar:
            records[name] = CalendarRecord((CalendarRevision(0, calendar=calendar),))
    return Exclusions(records)


def check_job(data: object, old: Job | None, check: Callable[..., Job]) -> tuple[Job, list[FieldErrorSchema]]:
    """Return the job that a decoded object describes, and warnings. Raises SpecError, also for unknown fields. An
    unknown option that the `old` job has, too, is only a warning, because earlier releases ignored it."""
    unknown = find_unknown_fields(Job, data, _KNOWN_FIELDS)
    tolerated = [(field, message) for field, message in unknown if old is not None and _has_option(old, field)]
    errors = [found for found in unknown if found not in tolerated]
    fields = {field for field, _ in errors}
    try:
        job = check(data, old=old)
    except SpecError as error:
        raise SpecError(errors + [(field, what) for field, what in error.errors if field not in fields]) from None
    if errors:
        raise SpecError(errors)
    return job, [FieldErrorSchema(field, message) for field, message in (*tolerated, *validation.find_warnings(job))]


def _has_option(job: Job, path: str) -> bool:
    """Whether the job has this option of its executor or of a processor."""
    table, _, option = path.partition(".")
    if table == "processors":
        processor, _, option = option.partition(".")
        return option in job.processors.get(processor, {})
    return table == "executor_config" and option in job.executor_config


def _choose_action(job: Job, stored: Versioned[Job] | None) -> tuple[_Action, str]:
    """Return what to do with a job, and why it can't be done."""
    if stored is None:
        return "created", ""
    old = stored.value
    comparable = replace(job, since=old.since, created=old.created, source=old.source, removed_from=old.removed_from)
    if comparable == old or job.to_document(old) == old.to_document():
        return "unchanged", ""
    return ("refused", str(OwnedByDirectoryError.job(old))) if old.source else ("changed", "")


def _timing(job: Job) -> tuple[object, ...]:
    """Return what decides when a job fires. Empty if it only runs after its parents, or not at all."""
    return () if job.parents or job.disabled else _timing_fields(job)
