"""The routes that start, list and cancel backfills. A backfill runs a job for past times of its schedule (fires)."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from enum import StrEnum
from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request, Response
from msgspec import UNSET, UnsetType
from pydantic import Field

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import HttpHeader, JsonObject
from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.parameters import ExistingJob, InBody, JobName
from dkronpy.api.base.responses import HttpError, JsonResponse, invalid, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import MAX_BACKFILL_FIRES, Backfill, BackfillPolicy, IdempotentRequest
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution
from dkronpy.core.planner.chains.graph import find_side_parents, find_steps
from dkronpy.core.planner.starting.backfills import backfill_progress, is_backfill_in_flight
from dkronpy.core.planner.timing.backfill_selection import (
    BackfillOmission,
    BackfillSelection,
    JobPast,
    TooManyFiresError,
    select_fires,
)
from dkronpy.core.planner.timing.backlog import is_decided
from dkronpy.core.planner.timing.fires import readable_schedule, with_own_zone
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import DAY_SECONDS, EPOCH_ORDINAL, add_time_offsets, default_zone, zone_or_utc
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, SpecError, Time, parse_document
from dkronpy.core.values.times import format_rfc3339, parse_date
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import check_startable
from dkronpy.storage.history.contract import ExecutionQuery

MAX_PARALLEL_RUNS: Final = 100
_TimeRanges = tuple[tuple[TimeNs, TimeNs], ...]


class BackfillRequest(Document, frozen=True, gc=False, omit_defaults=True):
    start: Time = msgspec.field(default=None, name="from")
    end: Time = msgspec.field(default=None, name="to")
    policy: Annotated[BackfillPolicy, CHOICE] = BackfillPolicy.MISSING
    parallel: Annotated[int, Field(ge=1, le=MAX_PARALLEL_RUNS)] = 1
    dry_run: bool = False


def _parse(data: dict[str, Any], job: Job, now: TimeNs) -> tuple[BackfillRequest, TimeNs, TimeNs]:
    """Return the request and its range (start, end]. The default of `to` is now. Dates and times without an offset are
    in the zone of the job's schedule. Raises SpecError."""
    if (first := with_own_zone(job, 0)).timezone == default_zone().name:
        job = first
    schedule = readable_schedule(job)
    zone = zone_or_utc(job.timezone) if schedule is None else schedule.zone
    if isinstance(last := data.get("to"), str):
        with suppress(ValueError):  # It has a time of day, or an error that is reported below.
            midnight = (parse_date(last).toordinal() - EPOCH_ORDINAL) * DAY_SECONDS
            begin, after = (zone.to_utc(local) * SECOND for local in (midnight, midnight + DAY_SECONDS))
            data = {**data, "to": format_rfc3339(max(begin, min(after - 1, now)))}
    timezone = "" if zone is default_zone() else zone.name
    spec = parse_document(BackfillRequest, add_time_offsets({**data, "timezone": timezone}))
    if spec.start is None:
        raise SpecError([("from", "is missing: write the time of the first run, such as 2026-11-01T00:00:00Z")])
    end = now if spec.end is None else spec.end
    if end > now:
        raise SpecError([("to", "is in the future: a backfill is for times in the past")])
    if spec.start > end:
        raise SpecError([("from", "is later than to")])
    return spec, spec.start - 1, end


def _select_fires(job: Job, start: TimeNs, end: TimeNs, policy: BackfillPolicy, past: JobPast) -> BackfillSelection:
    try:
        return select_fires(job, start, end, policy, past)
    except TooManyFiresError:
        message = f"there are more than {MAX_BACKFILL_FIRES} runs in this range: choose a shorter one"
        raise invalid("from", message) from None
    except ScheduleError as error:
        raise invalid(error.field, str(error)) from None


def _is_former(step: Execution) -> bool:
    return step.shared is None or not step.shared.run_id


class BackfillState(StrEnum):
    RUNNING = "running"
    """Some fires have not started yet, or their runs are in flight."""
    CANCELLING = "cancelling"
    """No more fires start, but some runs are still in flight."""
    CANCELLED = "cancelled"
    FINISHED = "finished"


class BackfillSchema(msgspec.Struct, frozen=True):
    """A job's newest backfill and its progress."""

    job_name: str
    start: Timestamp = msgspec.field(name="from")
    end: Timestamp = msgspec.field(name="to")
    policy: BackfillPolicy
    parallel: int
    """How many of its runs may be in flight at once."""
    state: BackfillState
    total: int
    """Fires to run."""
    started: int
    """How many of them have been started."""
    in_flight: int
    """How many of their runs are in flight."""
    asked_at: Timestamp | None
    asked_by: str
    ended_at: Timestamp | None
    cancelled_at: Timestamp | None
    cancelled_by: str
    waiting_for: list[str] | UnsetType = UNSET
    """The dependent jobs whose runs for it are queued or in flight, if there are any. They hold up further fires."""


class BackfillChoiceSchema(msgspec.Struct, frozen=True):
    """The fires that a backfill runs, and those that it leaves out."""

    fires: list[Timestamp]
    """Oldest first."""
    left_out: dict[BackfillOmission, int]
    """The number of fires in the range that are left out, by reason."""
    backfill: BackfillSchema | None
    """Null if there was nothing to run, or after a dry run."""
    warning: str | UnsetType = UNSET
    """Says which other jobs need a backfill too, if some dependent jobs can't start without them."""


_FROM_IS_REQUIRED: Final[dict[str, JsonObject]] = {"": {"required": ["from"]}, "from": {"nullable": None}}
_BackfillBody = Annotated[JsonObject, InBody(BackfillRequest, required=True, adjust=_FROM_IS_REQUIRED)]
_CREATED: Final = {201: Annotated[JsonResponse[BackfillChoiceSchema], HttpHeader("Location")]}


class BackfillRoutes(ContextResource, tag="jobs"):
    def _replay_creation(self, request: Request, replayed: IdempotentRequest) -> Response:
        left_out = {BackfillOmission(reason): count for reason, count in replayed.left_out.items()}
        if not replayed.id:
            return respond(request, BackfillChoiceSchema([], left_out, None))
        stored = self._mirror.backfills.get(replayed.job)
        if stored is None or str(stored.value.since) != replayed.id:
            raise result_gone("its backfill")
        return self._respond_created(request, replayed.job, stored.value, left_out)

    @route("GET /v1/backfills", Permission.VIEW)
    async def backfills(self, request: Request) -> list[BackfillSchema]:
        """The newest backfill of each job that has had one, the latest first."""
        jobs = filter(None, map(self._visibility_of(request).get_job, self._mirror.backfills))
        stored = ((job.value.name, self._find_newest(job.value)) for job in jobs)
        backfills = [(name, backfill.value) for name, backfill in stored if backfill is not None]
        backfills.sort(key=lambda item: -item[1].since)
        return [self._describe(request, *item) for item in backfills]

    @route("GET /v1/jobs/{job}/backfill", Permission.VIEW)
    async def get_backfill(self, request: Request, name: JobName) -> BackfillSchema:
        """The job's newest backfill and its progress."""
        return self._describe(request, name, self._require_newest(name).value)

    @route("POST /v1/jobs/{job}/backfill", Permission.RUN, errors=[409], responses=_CREATED, replay=_replay_creation)
    async def ask_backfill(
        self, request: Request, job: ExistingJob, data: _BackfillBody
    ) -> JsonResponse[BackfillChoiceSchema]:
        """Start a backfill, which runs past fires of the job's schedule, even if it is disabled. Returns at once.

        from: The first fire may be at this time. Without an offset, it is in the job's time zone.
        to: The last fire may be at this time, or at any time on this date; now, if it is not given.
        policy: `missing`: fires that did not run. `failed`: also fires whose run or chain failed. `all`: all fires.
        dry_run: Only return the fires that would run.
        200: This was a dry run, or there is nothing to run.
        201: The backfill has been created."""
        name = job.value.name
        record = self._mirror.backfills.get(name)
        old = self._find_newest(job.value)
        now = self._now()
        spec, start, end = _parse(data, job.value, now)
        check_startable(job.value)
        if job.value.chain:
            raise HttpError(409, f"job {name!r} is a step and has no schedule of its own: backfill {job.value.chain}")
        if job.value.dependency is not None:
            detail = f"job {name!r} runs after other jobs and has no schedule of its own: backfill its parents"
            raise HttpError(409, detail)
        before: _TimeRanges = ()
        if old is not None:
            progress = backfill_progress(old.value, state_of(self._mirror, name))
            if not progress.ended and not spec.dry_run:
                detail = f"a backfill of job {name!r} is still running: wait until it has ended, or cancel it"
                raise HttpError(409, detail)
            before = old.value.covered_ranges(progress.started)
        # The history files the runs of an earlier backfill under that backfill's time, so they may lie beyond `end`.
        past = await self._read_past(job.value, start, end + SECOND if old is None else None, before)
        choice = await asyncio.to_thread(_select_fires, job.value, start, end, spec.policy, past)
        # This time identifies the backfill, so it must exceed the previous one even if clocks differ.
        since = max(now, job.value.created, 0 if old is None else old.value.since + 1)
        fires = tuple(choice.fires)
        backfill = Backfill(since, author_of(request), start, end, spec.policy, spec.parallel, fires, before)
        left_out = {reason.value: count for reason, count in choice.left_out.items()}
        if not (spec.dry_run or fires):
            await self._catalog.backfills.use_up_key(IdempotentRequest(name, left_out=left_out))
        if spec.dry_run or not fires:
            warning = self._warn_of_side_parents(request, name) if fires else UNSET
            return respond(request, BackfillChoiceSchema([*map(format_rfc3339, fires)], choice.left_out, None, warning))
        if not await self._catalog.backfills.put(backfill, job, record, left_out):
            raise HttpError(409, f"job {name!r}, or its backfill, has changed in the meantime: try again")
        return self._respond_created(request, name, backfill, choice.left_out)

    def _respond_created(
        self, request: Request, name: str, backfill: Backfill, left_out: dict[BackfillOmission, int]
    ) -> JsonResponse[BackfillChoiceSchema]:
        fires = [*map(format_rfc3339, backfill.fires)]
        warning = self._warn_of_side_parents(request, name)
        chosen = BackfillChoiceSchema(fires, left_out, self._describe(request, name, backfill), warning)
        return respond(request, chosen, status=201, headers={"Location": request.path})

    @route("DELETE /v1/jobs/{job}/backfill", Permission.RUN, errors=[409, 503, 507])
    async def cancel_backfill(self, request: Request, name: JobName) -> BackfillSchema:
        """Start no more fires of the job's backfill. Runs in flight continue."""
        stored = self._require_newest(name)
        if backfill_progress(stored.value, state_of(self._mirror, name)).ended:
            raise HttpError(409, f"the backfill of job {name!r} has already ended")
        cancelled = await self._catalog.backfills.cancel(name, by=author_of(request))
        return self._describe(request, name, cancelled or stored.value)

    def _warn_of_side_parents(self, request: Request, name: str) -> str | UnsetType:
        visibility = self._visibility_of(request)
        jobs = visibility.jobs
        parents = find_side_parents(name, lambda job: jobs[job].value if job in jobs else None, self._mirror.dependents)
        if not parents:
            return UNSET
        names = ", ".join(sorted({job if visibility.sees(job) else "a job that you can't see" for job in parents}))
        return (
            f"later steps also need {names}, and only start for times for which such a run is waiting: "
            "backfill that side too, while this backfill runs"
        )

    def _find_busy_steps(self, request: Request, name: str) -> Iterator[str]:
        for job in filter(self._visibility_of(request).sees, find_steps(name, self._mirror.dependents) - {name}):
            executions = (stored.value for stored in self._mirror.executions.get(job, {}).values())
            if any(each.chain.backfill == name and not each.state.is_final for each in executions):
                yield job

    def _find_newest(self, job: Job) -> Versioned[Backfill] | None:
        """Return the job's newest backfill, unless it belongs to a deleted job of the same name."""
        backfill = self._mirror.backfills.get(job.name)
        return None if backfill is None or backfill.value.since < job.created else backfill

    def _require_newest(self, name: str) -> Versioned[Backfill]:
        backfill = self._find_newest(self._context.require_job(name).value)
        if backfill is None:
            raise HttpError(404, f"job {name!r} has had no backfill")
        return backfill

    async def _read_past(self, job: Job, since: TimeNs, until: TimeNs | None, backfilled: _TimeRanges) -> JobPast:
        cursor = self._mirror.cursor
        state = state_of(self._mirror, job.name)
        executions = await self._read_executions(job.name, since, until)
        edits = await self._catalog.jobs.list_edits(job.name)
        later_steps: list[Execution] = []
        # A step may have had the schedule before the chain: in 0.6.0, or as a job of its own.
        for name in job.steps:
            own = await self._catalog.jobs.list_edits(name)
            if any(edit.job is not None and not (edit.job.parents or edit.job.runs_only_on_request) for edit in own):
                executions += filter(_is_former, await self._read_executions(name, since, until))
                edits = [*(edit for edit in own if edit.since < job.created), *edits]
            elif self._mirror.definitions.get(job.steps[0], job).created == job.created:
                found, _ = await self._executions.newest(ExecutionQuery(job=name, since=since))
                later_steps += filter(_is_former, found)
        return JobPast(
            edits=sorted(edits, key=lambda edit: edit.since),
            executions=executions,
            backfilled=backfilled,
            exclusions=self._context.exclusions,
            is_decided=lambda fire: cursor is not None and is_decided(cursor.value, state, job, fire),
            later_steps=later_steps,
        )

    async def _read_executions(self, name: str, since: TimeNs, until: TimeNs | None) -> list[Execution]:
        """Return the executions of fires in this time range. One record can stand for many skipped fires, so the
        preceding record is included if it reaches into the range."""
        in_range, _ = await self._executions.newest(ExecutionQuery(job=name, since=since, until=until))
        executions = [execution for execution in in_range if execution.trigger in FIRE_TRIGGERS or execution.rerun_of]
        if until is not None:  # A rerun may have made up for a fire long after it.
            later, _ = await self._executions.newest(ExecutionQuery(job=name, since=until + 1))
            executions += [execution for execution in later if execution.rerun_of]
        older, _ = await self._executions.page(ExecutionQuery(job=name, until=since), limit=1)
        return executions + [execution for execution in older if execution.last > since]

    def _describe(self, request: Request, name: str, backfill: Backfill) -> BackfillSchema:
        progress = backfill_progress(backfill, state_of(self._mirror, name))
        executions = (stored.value for stored in self._mirror.executions.get(name, {}).values())
        in_flight = {execution.run_id for execution in executions if is_backfill_in_flight(execution)}
        if progress.ended:
            unfinished = progress.started < len(backfill.fires)
            state = BackfillState.CANCELLED if unfinished else BackfillState.FINISHED
        else:
            state = BackfillState.CANCELLING if backfill.cancelled else BackfillState.RUNNING
        return BackfillSchema(
            job_name=name,
            start=format_rfc3339(backfill.start + 1),
            end=format_rfc3339(backfill.end),
            policy=backfill.policy,
            parallel=backfill.parallel,
            state=state,
            total=len(backfill.fires),
            started=progress.started,
            in_flight=len(in_flight),
            asked_at=time_or_null(backfill.since),
            asked_by=backfill.by,
            ended_at=time_or_null(progress.ended),
            cancelled_at=time_or_null(backfill.cancelled),
            cancelled_by=backfill.cancelled_by,
            waiting_for=sorted(self._find_busy_steps(request, name)) or UNSET,
        )
