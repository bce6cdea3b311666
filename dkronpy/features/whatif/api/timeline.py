"""/v1/timeline: shows past runs and upcoming fires (due times) as bars, their overlaps, and what moving a fire would
do. Each row, or track, is a job, a node or a concurrency group. These routes write nothing."""

import dataclasses
from collections.abc import Collection, Iterable, Sequence
from operator import attrgetter
from typing import Annotated, Final, NamedTuple

import msgspec
from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.parameters import Deferred, InBody
from dkronpy.api.base.query import Alias, QueryText, QueryTexts, QueryTime, choice, integer, with_default
from dkronpy.api.base.responses import JsonResponse, invalid, no_job, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import seconds_or_null, time_or_null
from dkronpy.api.jobs.folders import JobFilters
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.jobs.schedules import describe_schedule
from dkronpy.api.jobs.validation import find_budget_errors, validate_timing
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Name, SpecError, Time
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, MINUTE, DurationNs, TimeNs
from dkronpy.features.whatif.api import timeline_schemas as schemas
from dkronpy.features.whatif.timeline.bars import lay_out_bars, merge_periods
from dkronpy.features.whatif.timeline.overlaps import find_future_overlaps, find_overlap_periods
from dkronpy.features.whatif.timeline.rescheduling import reschedule
from dkronpy.features.whatif.timeline.tracks import FireForecast, RunInterval, TimelineBuilder, Track, TrackKind
from dkronpy.storage.catalog.job_names import is_spent, state_of
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.util.time_slices import TimeSlicer, cooperatively
from dkronpy.util.work import IncrementalWork

MAX_DAYS: Final = 32
MAX_ROWS: Final = 100
MAX_CELLS: Final = 1000
MAX_RUNS_PER_RESPONSE: Final = 50_000
MAX_RUNS_PER_ROW: Final = 10_000
MIN_OVERLAP_SEARCH_NS: Final = 7 * DAY


class TimeAxis(NamedTuple):
    """The period [start, end), and the shortest time that the viewer can tell apart."""

    start: TimeNs
    end: TimeNs
    cell: DurationNs


class _Rescheduling(Document, frozen=True, gc=False):
    """A job, and either one of its fires with a new time, or a new `schedule`."""

    job: Name
    fire: Time = None
    """One of the job's fires."""
    to: Time = None
    """Its new time. The other fires of its schedule move as far."""
    schedule: str = ""
    """Replaces the job's `schedule`."""


class _AxisQuery(msgspec.Struct):
    start: Annotated[QueryTime, Alias("from")]
    """Default: six hours ago."""
    end: Annotated[QueryTime, Alias("to")]
    """From a minute to 32 days after `from`. Default: one day."""
    cells: Deferred[Annotated[int, with_default(integer(10, MAX_CELLS), 500)]]
    """Into how many cells the period is divided. Short bars merge unless a whole cell lies between their starts."""


class _RowFilters(JobFilters):
    job: QueryTexts
    """Only these jobs."""
    node: QueryText
    """Only this node, or the jobs that may run on it."""


class _RowPage(msgspec.Struct, kw_only=True):
    offset: Annotated[int, integer()] = 0
    """How many rows to skip."""
    limit: Annotated[int, integer(1, MAX_ROWS)] = 50
    filters: _RowFilters


_RowKind = Annotated[TrackKind, with_default(choice(TrackKind, None, "job, node or group"), TrackKind.JOB), Alias("by")]
_ReschedulingBody = Annotated[_Rescheduling, InBody(required=True)]
_COMMON_PARAMETERS: Final = ("from", "to", "search", "job", "node", "group")


@dataclasses.dataclass(eq=False, repr=False)
class TimelineRoutes(ContextResource, tag="schedules"):
    _row_slicer: TimeSlicer = dataclasses.field(default_factory=TimeSlicer)
    _overlap_slicer: TimeSlicer = dataclasses.field(default_factory=TimeSlicer)

    @route("GET /v1/timeline", Permission.VIEW, documented=(*_COMMON_PARAMETERS, "by", "cells", "offset", "limit"))
    async def timeline(
        self, request: Request, kind: _RowKind, period: _AxisQuery, read_page: Deferred[_RowPage]
    ) -> JsonResponse[schemas.TimelinePageSchema]:
        """Past and upcoming runs as bars, in rows by job, node or concurrency group.

        Disabled jobs, shadows and jobs that run after others have no upcoming runs, and excluded fires are left out.
        Nodes are expected to stay as they are now. A response covers up to 50,000 executions, and 10,000 per row.
        Past runs appear at their scheduled time, so a backfill of older fires is not shown."""
        snapshot = await self._take_snapshot(request)
        run_sliced = self._row_slicer.run
        axis = _resolve_axis(period, snapshot.now)
        query = read_page()
        filters = query.filters
        jobs = await self._select_jobs(request, snapshot, kind, filters)
        tracks = await run_sliced(snapshot.build_tracks(kind, jobs.values()))
        if kind is TrackKind.NODE and not (filters.search or any(filters.job[:1])):
            tracks = {each.name: Track(kind, each.name) for each in self._context.scope(request).members} | tracks
        only = {TrackKind.NODE: filters.node, TrackKind.GROUP: filters.group}.get(kind, "")
        names = sorted(name for name in tracks if only in ("", name))
        page = [tracks[name] for name in names[query.offset : query.offset + query.limit]]
        forecast = await run_sliced(snapshot.forecast(page, axis.start, axis.end, axis.cell))
        rows: list[schemas.TimelineRowSchema] = []
        budget = MAX_RUNS_PER_RESPONSE
        for index, track in enumerate(page):
            # Each row gets an equal share of the remaining budget, so one frequent job can't use it all.
            most = min(budget // (len(page) - index), MAX_RUNS_PER_ROW)
            among = jobs if kind is TrackKind.NODE else track.jobs
            runs, known_from = await self._read_runs(snapshot, track, among, axis, most)
            budget -= min(len(runs), most)
            rows.append(await run_sliced(_build_row(snapshot, track, axis, runs, known_from, forecast)))
        start, end, now = map(format_rfc3339, (axis.start, axis.end, snapshot.now))
        response = respond(request, schemas.TimelinePageSchema(kind, start, end, now, len(names), rows))
        response.enable_compression()
        return response

    @route("GET /v1/timeline/overlaps", Permission.VIEW, documented=_COMMON_PARAMETERS)
    async def coming_overlaps(
        self, request: Request, period: _AxisQuery, kind: Deferred[_RowKind], filters: Deferred[_RowFilters]
    ) -> schemas.ComingOverlapsSchema:
        """Where jobs will overlap if they take their usual time.

        The filters select jobs of which one must take part. Only jobs that the caller may see are considered."""
        snapshot = await self._take_snapshot(request)
        axis = _resolve_axis(period, snapshot.now)
        jobs = await self._select_jobs(request, snapshot, kind(), filters())
        return await self._find_overlaps(snapshot, jobs, axis)

    @route("POST /v1/timeline/preview", Permission.VIEW, errors=[404])
    async def preview_timeline(
        self, request: Request, body: _ReschedulingBody, period: _AxisQuery
    ) -> schemas.TimelinePreviewSchema:
        """Rewrite a job's schedule so that a fire moves, and show its fires and overlaps then. Writes nothing.

        body: Either `fire` and `to`, or `schedule`.
        200: The job with the new schedule."""
        before = await self._take_snapshot(request)
        axis = _resolve_axis(period, before.now)
        if (old := before.jobs.get(body.job)) is None:
            raise no_job(body.job)
        job = _apply_rescheduling(old, body)
        after = dataclasses.replace(before, jobs={**before.jobs, job.name: job})
        track = Track(TrackKind.JOB, job.name, jobs={job.name: True})
        forecast = await self._row_slicer.run(after.forecast([track], axis.start, axis.end, axis.cell))
        current = old.to_document()
        proposed = job.to_document()
        return schemas.TimelinePreviewSchema(
            changes={key: proposed[key] for key in ("schedule", "schedules") if proposed[key] != current[key]},
            description=describe_schedule(job),
            bars=await self._row_slicer.run(_build_bars(after, forecast.fires.get(job.name, ()), axis)),
            before=await self._find_overlaps(before, track.jobs, axis),
            after=await self._find_overlaps(after, track.jobs, axis),
        )

    async def _take_snapshot(self, request: Request) -> TimelineBuilder:
        return TimelineBuilder(
            jobs=await self._context.compiled_definitions(request),
            state=lambda name: state_of(self._mirror, name),
            is_spent=lambda job: is_spent(self._mirror, job),
            exclusions=self._context.exclusions,
            candidates=candidates_of(self._services),
            groups={name: stored.value for name, stored in self._mirror.concurrency_groups.items()},
            now=self._now(),
        )

    async def _select_jobs(
        self, request: Request, snapshot: TimelineBuilder, kind: TrackKind, filters: _RowFilters
    ) -> dict[str, Job]:
        """Return the jobs that the query asks for, by name. On a node's own row, past runs of any job count."""
        names = set(filters.job) - {""}
        node = "" if kind is TrackKind.NODE else filters.node
        jobs: dict[str, Job] = {}
        async for stored in cooperatively(await filters.select(request, self._context)):
            job = snapshot.jobs.get(stored.value.name)
            is_named = not names or stored.value.name in names
            if job and is_named and (not node or node in snapshot.track_names(TrackKind.NODE, job)[0]):
                jobs[job.name] = job
        return jobs

    async def _read_runs(
        self, snapshot: TimelineBuilder, track: Track, jobs: Collection[str], axis: TimeAxis, most: int
    ) -> tuple[list[Execution], TimeNs | None]:
        """Return the newest executions of these jobs that may show on the track. If there are more than `most`, also
        return the time before which they are missing."""
        node = track.name if track.kind is TrackKind.NODE else None
        in_flight = self._mirror.executions
        runs = [stored.value for name in in_flight.keys() & jobs for stored in in_flight[name].values()]
        runs = [run for run in runs if not run.state.is_final and node in (None, run.node)]
        if axis.start > snapshot.now:
            return runs, None
        # Executions are found by when they were due, so long ones must be looked for before the period.
        longest = max([snapshot.state(name).longest async for name in cooperatively(track.jobs)], default=0)
        query = ExecutionQuery(node=node, since=max(axis.start - 2 * longest - DAY // 4, 0), until=axis.end)
        if track.kind is TrackKind.JOB:
            query = replace(query, job=track.name)
        elif len(jobs) < len(self._mirror.jobs) or node is None:
            query = replace(query, jobs=frozenset(jobs))
        newest, complete = await self._executions.newest(query, most)
        cut = None if complete or newest[-1].run_id < axis.start else newest[-1].run_id
        return [*{run.key: run for run in (*runs, *newest)}.values()], cut

    async def _find_overlaps(
        self, snapshot: TimelineBuilder, names: Collection[str], axis: TimeAxis
    ) -> schemas.ComingOverlapsSchema:
        start = max(axis.start, snapshot.now)
        end = min(max(axis.end, start + MIN_OVERLAP_SEARCH_NS), END_OF_SCHEDULES_NS)
        search = find_future_overlaps(snapshot, [*self._mirror.in_flight()], names, start, end)
        return schemas.describe_overlaps(snapshot, start, end, *await self._overlap_slicer.run(search))


# ---- Requests.


def _resolve_axis(period: _AxisQuery, now: TimeNs) -> TimeAxis:
    """Read the period, and into how many cells it is divided. Raises HttpError 400."""
    start = period.start or now - DAY // 4
    end = period.end or min(start + DAY, END_OF_SCHEDULES_NS)
    if not MINUTE <= end - start <= MAX_DAYS * DAY:
        raise invalid("to", f"must be from a minute to {MAX_DAYS} days after {format_rfc3339(start)}")
    return TimeAxis(start, end, (end - start) // period.cells())


def _apply_rescheduling(job: Job, change: _Rescheduling) -> Job:
    """Return the job with the requested schedule. Raises HttpError 400 and SpecError."""
    if job.dependency is not None:
        raise invalid("job", "runs after other jobs: move one of these")
    if change.schedule:
        if change.fire is not None or change.to is not None:
            raise invalid("schedule", "can't be combined with fire and to: send one or the other")
        job = replace(job, schedule=change.schedule)
        if errors := find_budget_errors(job) or validate_timing(job)[1]:
            raise SpecError(errors)
        return job
    if change.fire is None or change.to is None:
        raise invalid("fire" if change.fire is None else "to", "is missing: send fire and to, or a schedule")
    try:
        return job if change.fire == change.to else reschedule(job, change.fire, change.to)
    except ScheduleError as error:
        raise invalid("fire" if error.field == "fire" else "to", str(error)) from None


# ---- Rows.


def _build_row(
    snapshot: TimelineBuilder,
    track: Track,
    axis: TimeAxis,
    runs: Sequence[Execution],
    known_from: TimeNs | None,
    forecast: FireForecast,
) -> IncrementalWork[schemas.TimelineRowSchema]:
    intervals = (yield from snapshot.past_intervals(track, runs)) + (yield from forecast.intervals_on(track))
    intervals = [each for each in intervals if each.end >= axis.start and each.start < axis.end]
    intervals.sort(key=attrgetter("start"))
    overlaps = yield from find_overlap_periods(track, intervals, snapshot.jobs)
    job = snapshot.jobs[track.name] if track.kind is TrackKind.JOB else None
    return schemas.TimelineRowSchema(
        name=track.name,
        note="" if job is None else _describe_schedule(job),
        usual_seconds=None if job is None else seconds_or_null(snapshot.expected_duration(job.name) or None),
        places=track.slots,
        bars=(yield from _build_bars(snapshot, intervals, axis)),
        overlaps=schemas.describe_periods(merge_periods(((one.cause.start, one.end) for one in overlaps), axis.cell)),
        known_from=time_or_null(known_from),
        known_until=time_or_null(forecast.known_until(track)),
    )


def _build_bars(
    snapshot: TimelineBuilder, intervals: Iterable[RunInterval], axis: TimeAxis
) -> IncrementalWork[list[schemas.TimelineBarSchema]]:
    bars: list[schemas.TimelineBarSchema] = []
    for bar in (yield from lay_out_bars(intervals, axis.cell)):
        bars.append(schemas.describe_bar(bar, snapshot))
        yield
    return bars


def _describe_schedule(job: Job) -> str:
    if job.disabled or job.shadow:
        return "Disabled" if job.disabled else "Shadow"
    if job.dependency is not None:
        return describe_schedule(job)
    if not (job.schedule or job.schedules) or readable_schedule(job) is None:
        return ""
    return describe_schedule(job) + (f" ({job.timezone})" if job.timezone and not job.schedules else "")
