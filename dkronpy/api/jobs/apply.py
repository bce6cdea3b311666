"""POST /v1/apply: validates many jobs, and writes the jobs that are new or differ from their stored versions."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from operator import attrgetter
from typing import Annotated, Any, Final, Literal

import msgspec
from aiohttp.web import Request, StreamResponse
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from dkronpy.api.base.access import author_of, caller, forbidden
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import JsonObject, MediaTypes, array_of, schema_ref
from dkronpy.api.base.known_names import with_names
from dkronpy.api.base.parameters import ExistingJob, InBody
from dkronpy.api.base.query import QueryFlag
from dkronpy.api.base.requests import decode_bulk, read_body
from dkronpy.api.base.responses import FieldErrorSchema, encode
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.jobs import apply_plan, validation
from dkronpy.api.jobs.admission import FILE_FIELDS, AdmittedJobs, order_in_batches
from dkronpy.api.jobs.apply_chains import note_new_version, refuse_together
from dkronpy.api.jobs.apply_plan import ApplyAction, JobPlan
from dkronpy.api.jobs.apply_writer import ApplyWriter, noting_errors
from dkronpy.api.jobs.calendars import parse_calendar
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.doors import admit_all, door_of
from dkronpy.api.jobs.placement import Placements, PlacementSchema, node_warnings
from dkronpy.api.jobs.rename import check_rename
from dkronpy.api.jobs.schedules import FireSchema, next_fires
from dkronpy.api.jobs.secrets import check_secret_access
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.chain_rights import find_deletion_refusals
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.calendar import CalendarRecord, CalendarRevision
from dkronpy.core.model.job import TIMING_FIELDS, Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.document import diff_documents
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import NameBusyError
from dkronpy.util.plain_text import join_names
from dkronpy.util.time_slices import cooperatively

_SHOWN_FIRES: Final = 3
"""How many fires of the old and the new schedule a dry run returns."""
_JOB_DEFAULTS: Final = Job(name="", every_node=False).to_document()
_timing_fields: Final = attrgetter(*TIMING_FIELDS)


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
    action: ApplyAction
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
    notes: list[str] | UnsetType
    """What else changes, such as runs that end."""
    ended_runs: Sequence[str] | UnsetType = UNSET
    """The ids of the waiting runs that the change ends, because they need approval."""


async def read_bulk_json(request: Request) -> Any:
    """Return the decoded body of a request that may have many jobs."""
    return await decode_bulk(await read_body(request, validation.MAX_BULK_BYTES))


BULK_SCHEMAS: Final[dict[str, JsonObject]] = {
    "jobs": {"items": schema_ref("JobDefinition")},
    "calendars": {"additionalProperties": {"type": "object"}},
}
"""Describes the fields that a request leaves untyped, because each job and calendar is validated by itself."""
_ApplyBody = Annotated[ApplyRequest, InBody(read=read_bulk_json, required=True, adjust=BULK_SCHEMAS)]
_ApplyStream = Annotated[StreamResponse, MediaTypes({"application/json": array_of(schema_ref("Applied"))})]


class ApplyRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/jobs/{job}/placement", Permission.VIEW)
    async def get_placement(self, request: Request, stored: ExistingJob) -> PlacementSchema:
        """Where the job would run now."""
        return Placements(self._services, self._context.scope(request).members).describe(stored.value)

    @route("POST /v1/apply", Permission.VIEW)
    async def apply(self, request: Request, body: _ApplyBody, preview: QueryFlag) -> _ApplyStream:
        """Create or change many jobs, parents before their dependents. If one job is invalid, nothing is written.

        Jobs that don't differ are not written. Unknown fields are errors at every level. The
        fields that `GET /v1/jobs` adds to a job are ignored. A dry run also works with a token that only allows
        reading.

        preview: In a dry run, don't record the jobs that roles refuse, and don't compare jobs with the nodes' tags or
            with other jobs. For forms that check a job while it is typed.
        jobs: A job with `renamed_from: OLD` takes the place of the job OLD, with its history.
        strict: Treat warnings, and jobs that would be refused, as errors.
        chains: Chains of which `jobs` has all steps, but not the chain itself. That then follows from the first step.
            A chain's other stored steps are deleted.
        end_runs: Kill the open runs of the chains that get a new version. Otherwise they end with the old one.
        applied_set: The name of the set to which the jobs belong from now on.
        prune: Disable the set's other jobs, once all jobs are written.
        delete: With `prune`, delete them instead, also those that were pruned earlier.
        force: With `prune`, go on even if it removes most of the set, or disables the parent of a job that stays.
        dry_run: Only return what would change.
        calendars: With `dry_run`, calendars that you will create before the jobs, by name. As in `PUT
            /v1/calendars/{calendar}`.
        channels: With `dry_run`, names of channels that you will create before the jobs.
        roles: With `dry_run`, names of roles that you will create before the jobs.
        secrets: With `dry_run`, names of secrets that you will create before the jobs. Your roles must cover them.
        variables: With `dry_run`, names of variables that you will add to the cluster's `env` before the jobs.
        200: What happened to each job. The server sends it while it writes the jobs."""
        if not (body.dry_run or caller(request).access.allows(Permission.EDIT)):
            raise forbidden(Permission.EDIT)
        placements = Placements(self._services, self._context.scope(request).members)
        exclusions = await preview_exclusions(self._context, body.calendars) if body.dry_run else None
        batches = await self._plan(request, body, placements, exclusions, preview=body.dry_run and preview)
        # The response is sent in parts while the jobs are written, so that clients and proxies don't time out.
        response = StreamResponse(headers={"Content-Type": "application/json; charset=utf-8"})
        await self._context.streams.begin(request, response)
        separator = b"["
        writer = ApplyWriter(self._context, request, body, batches)
        try:
            while writer.remaining:
                batch = await writer.write_next()
                if exclusions is not None:
                    await self._mirror.compiler.compile([plan.job for plan in batch], exclusions)
                rows = [
                    encode(self._describe(plan, body, exclusions, placements)) async for plan in cooperatively(batch)
                ]
                await response.write(separator + b",".join(rows))
                separator = b","
        except asyncio.CancelledError, ConnectionError:
            await writer.finish_chains()
            raise
        await response.write(b"]" if batches else b"[]")
        return response

    async def _admit(self, request: Request, body: ApplyRequest) -> AdmittedJobs:
        permission = Permission.VIEW if body.dry_run else Permission.EDIT
        for name in body.secrets:
            check_secret_access(request, name, permission)
        door = door_of(self._context, request, Dialect.OWN, permission)
        door.request, door.other_fields, known = body, FILE_FIELDS, door.known
        if not caller(request).access.allows(Permission.EDIT):  # A reader's dry run shows what an editor's would.
            door.refusals = lambda _old, _new: ()
        door.known = known._replace(
            calendars=with_names(known.calendars, body.calendars),
            channels=with_names(known.channels, body.channels),
            groups=with_names(known.groups, body.groups),
            roles=with_names(known.roles, body.roles),
            secrets=with_names(known.secrets, body.secrets),
            variables={*(known.variables or ()), *body.variables},
        )
        return await admit_all(body.jobs, door)

    async def _plan(
        self,
        request: Request,
        body: ApplyRequest,
        placements: Placements,
        exclusions: Exclusions | None,
        *,
        preview: bool,
    ) -> list[list[JobPlan]]:
        """Return what to do, in batches to be written one after the other. Raises SpecError."""
        visibility = self._visibility_of(request)
        # `others` are the stored jobs that the request doesn't name. They are copied before the validation, so that a
        # job that somebody applies in the meantime is not pruned.
        others: dict[str, Versioned[Job]] = {} if preview and not body.prune else {**visibility.jobs}
        admission = await self._admit(request, body)
        plans, replaced = admission.plans, admission.removals
        for name, plan in chain(plans.items(), replaced.items()):
            others.pop(plan.former_name or name, None)
        written = {*plans, *replaced, *(plan.former_name for plan in plans.values())}
        warnings_about_nodes = node_warnings(self._services)
        async for plan in cooperatively(plans.values()):
            plan.written_with = written
            self._check_allowed(request, plan, audited=not preview)
            apply_plan.warn_about_sets(plan, others)
            for warning in (*warnings_about_nodes(plan.job), *(() if preview else placements.warnings(plan.job))):
                plan.warn(*warning)
        await apply_plan.warn_about_lookalikes(plans, others)
        await self._warn_about_last_fires(plans.values(), exclusions or self._context.exclusions)
        removals = apply_plan.plan_removals(body, others) if body.prune else {}
        if removals and (errors := [*apply_plan.find_removal_errors(body, plans, removals, visibility)]):
            raise SpecError([("prune", error) for error in errors[: validation.MAX_ERRORS]])
        scope = self._context.scope_of(visibility)
        async for plan in cooperatively(removals.values() if visibility.access.allows(Permission.EDIT) else ()):
            lost = find_deletion_refusals(visibility.access, self._mirror.chains, plan.job) if body.delete else ()
            plan.refusals = [*scope.refusals(plan.old, plan.job)] or [*lost]
        removals |= replaced
        for plan in removals.values():
            self._check_allowed(request, plan, audited=not preview)
        for plan in plans.values():
            note_new_version(plan, plans, self._mirror)
        refuse_together([*plans.values(), *removals.values()])
        # Dependents go first, because a parent can't be deleted before them.
        batches = [*admission.batches, *reversed(order_in_batches(removals))]
        if body.strict:
            apply_plan.require_no_warnings(plans, removals)
        for plan in chain(plans.values(), removals.values()):
            plan.ended_runs = apply_plan.find_ended_runs(plan, self._mirror)
        return [
            part for names in batches for part in _split_batch([plans.get(name) or removals[name] for name in names])
        ]

    async def _warn_about_last_fires(self, plans: Iterable[JobPlan], exclusions: Exclusions) -> None:
        """Warn about `@at` jobs that will never fire. Other schedules may be too slow to compile before the response
        begins. Unchanged jobs get no warning, because a job's file may stay after its run."""
        changed = [plan for plan in plans if plan.action != "unchanged" and plan.job.schedule.startswith("@at")]
        await self._mirror.compiler.compile([plan.job for plan in changed], exclusions)
        async for plan in cooperatively(changed):
            for warning in validation.find_last_fire_warnings(replace(plan.job, since=self._now()), exclusions):
                plan.warn(*warning)

    def _check_allowed(self, request: Request, plan: JobPlan, *, audited: bool) -> None:
        name = plan.job.name
        if plan.refusals:
            plan.give_up("refused", str(SpecError([*plan.refusals])))
            # Refusals in dry runs are audited, too, because commands begin with a dry run and stop if it fails.
            if audited:
                self._auditor.record(author_of(request), AuditAction.REFUSED, ObjectKind.JOB, name, "POST /v1/apply")
        elif plan.action == "renamed":
            # A busy name is no reason to give up yet, because `rename_job` waits for it and checks again.
            with noting_errors(plan), suppress(NameBusyError):
                plan.notices = check_rename(self._context, request, plan.former_name, name, plan.written_with)

    def _describe(
        self, plan: JobPlan, body: ApplyRequest, exclusions: Exclusions | None, placements: Placements
    ) -> AppliedSchema:
        """Return the result for a job. With `exclusions`, include the next fires if its schedule changes."""
        name = plan.job.name
        old = plan.old
        changes: list[FieldChangeSchema] = []
        if plan.action not in ("unchanged", "deleted"):
            before = None if old is None else old.to_document()
            different = diff_documents(before, plan.job.to_document(old), {**_JOB_DEFAULTS, "name": name})
            changes = [FieldChangeSchema(**change) for change in different]
            if old is not None and plan.job.applied_set not in ("", old.applied_set):
                changes.append(FieldChangeSchema("applied_set", old.applied_set, plan.job.applied_set))
            if plan.former_name:
                changes.insert(0, FieldChangeSchema("name", plan.former_name, name))
        fires: dict[str, list[FireSchema]] | UnsetType = UNSET
        if exclusions is not None and changes and (old and _timing(old)) != _timing(plan.job):
            versions = (("old", old, self._context.exclusions), ("new", plan.job, exclusions))
            fires = {
                key: next_fires(known, job, schedule, self._now(), _SHOWN_FIRES)
                for key, job, known in versions
                if job is not None and _timing(job) and (schedule := readable_schedule(job)) is not None
            }
        placement = UNSET if plan.problem or plan.job.disabled or plan.job.steps else placements.describe(plan.job)
        problem = plan.problem or UNSET
        notes = [*plan.notices, *(() if plan.problem else plan.notes)]
        if plan.ended_runs and not plan.problem:
            notes.append(f"the change ends its waiting runs, because they need approval: {join_names(plan.ended_runs)}")
            if plan.job.chain and any(step.is_handler for step in self._mirror.chains.steps_of(plan.job).values()):
                notes.append("a step that ends this way counts as missed, so the steps with on run after it")
        if plan.older_runs and not plan.problem:
            runs = join_names([*map(str, plan.older_runs)])
            go_on = f"its open runs go on with the version that they began with: {runs}. --end-runs kills them instead"
            notes.append(f"its open runs are killed, and still run their handlers: {runs}" if body.end_runs else go_on)
        warnings = [FieldErrorSchema(*each) for each in plan.warnings]
        details = warnings or UNSET, placement, notes or UNSET, plan.ended_runs or UNSET
        return AppliedSchema("job", name, plan.action, changes, fires, problem, *details)


def _split_batch(batch: Sequence[JobPlan]) -> list[list[JobPlan]]:
    """Give each rename a batch of its own, because the leader carries them out one at a time."""
    renames = [[plan] for plan in batch if plan.former_name]
    rest = [plan for plan in batch if not plan.former_name]
    return [*renames, rest] if rest else renames


async def preview_exclusions(context: ApiContext, calendars: Mapping[str, Any]) -> Exclusions:
    """Return the excluded times as they would be after a request's `calendars` are written. Raises SpecError."""
    records = dict(context.exclusions.records)
    for name, data in calendars.items():
        try:
            # Large calendars take a while to read.
            calendar = await asyncio.to_thread(parse_calendar, data, context.services.now())
        except SpecError as error:
            raise SpecError([(f"calendars.{name}.{field}", message) for field, message in error.errors]) from None
        if name not in records or records[name].calendar != calendar:
            records[name] = CalendarRecord((CalendarRevision(0, calendar=calendar),))
    return Exclusions(records)


def _timing(job: Job) -> tuple[object, ...]:
    """Return what decides when a job fires. Empty if it only runs after its parents, or not at all."""
    return () if job.parents or job.disabled else _timing_fields(job)
