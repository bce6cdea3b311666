"""/v1/timeline: past runs and fires to come as bars, their overlaps, and what moving a fire would do. Writes
nothing."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from aiohttp import web
from msgspec.structs import replace

from dkronpy.api.base.access import needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import integer, json_object, time
from dkronpy.api.base.responses import answer, invalid, no_job
from dkronpy.api.base.shapes import seconds_or_null, time_or_null
from dkronpy.api.base.turns import Turns
from dkronpy.api.jobs.folders import selected
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.jobs.schedules import description
from dkronpy.api.jobs.validation import timing
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.model.unknown_fields import unknown_fields
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.base import END
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Name, SpecError, Time, validated
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import DAY, MINUTE
from dkronpy.features.whatif.api.timeline_shapes import (
    ComingOverlapsShape,
    TimelineBarShape,
    TimelinePageShape,
    TimelinePreviewShape,
    TimelineRowShape,
    bar_shape,
    overlaps_shape,
    period_shapes,
)
from dkronpy.features.whatif.timeline.bars import bars, joined
from dkronpy.features.whatif.timeline.overlaps import coming_overlaps, crowds
from dkronpy.features.whatif.timeline.rescheduling import rescheduled
from dkronpy.features.whatif.timeline.tracks import Forecast, Outlook, Stretch, Track, TrackKind
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.history.contract import Query
from dkronpy.util.work import Work

MAX_DAYS: Final = 32
MAX_ROWS: Final = 100
MAX_CELLS: Final = 1000
MAX_RUNS: Final = 50_000
"""How many executions are read for one answer …"""
MAX_RUNS_OF_ROW: Final = 10_000
"""… and for one row."""
AHEAD: Final = 7 * DAY
"""The shortest time (ns) that is searched for overlaps."""


class Axis(NamedTuple):
    """The period [start, end), and the shortest time that the viewer can tell apart, all in ns."""

    start: int
    end: int
    cell: int


class _Rescheduling(Document, frozen=True, gc=False):
    """A job, and either one of its fires with a new time, or a new `schedule`."""

    job: Name
    fire: Time = None
    to: Time = None
    schedule: str = ""


class TimelineRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._services = context.services
        self._mirror = context.services.mirror
        self._row_turns, self._overlap_turns = Turns(), Turns()

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/timeline", self.rows),
            web.get("/v1/timeline/overlaps", self.overlaps),
            web.post("/v1/timeline/preview", self.preview),
        ]

    @needs(Need.VIEW)
    async def rows(self, request: web.Request) -> web.Response:
        outlook, kind, done = self._outlook(request), _kind(request), self._row_turns.done
        axis = _axis(request, outlook.now)
        offset, limit = integer(request, "offset", 0), integer(request, "limit", 50, least=1, most=MAX_ROWS)
        jobs = await done(self._chosen(request, outlook))
        tracks = await done(outlook.tracks(kind, jobs.values()))
        if kind is TrackKind.NODE and not (request.query.get("search") or request.query.get("job")):
            tracks = {
                each.name: Track(kind, each.name) for each in self._context.surroundings(request).members
            } | tracks
        only = "" if kind is TrackKind.JOB else request.query.get(kind, "")
        names = sorted(name for name in tracks if only in ("", name))
        page = [tracks[name] for name in names[offset : offset + limit]]
        forecast = await done(outlook.forecast(page, axis.start, axis.end, axis.cell))
        rows: list[TimelineRowShape] = []
        left = MAX_RUNS
        for index, track in enumerate(page):
            most = min(left // (len(page) - index), MAX_RUNS_OF_ROW)
            among = jobs if kind is TrackKind.NODE else track.jobs
            runs, known_from = await self._runs(outlook, track, among, axis, most)
            left -= min(len(runs), most)
            rows.append(await done(_row(outlook, track, axis, runs, known_from, forecast)))
        shape = TimelinePageShape(kind, rfc3339(axis.start), rfc3339(axis.end), rfc3339(outlook.now), len(names), rows)
        response = answer(request, shape)
        response.enable_compression()
        return response

    @needs(Need.VIEW)
    async def overlaps(self, request: web.Request) -> web.Response:
        outlook = self._outlook(request)
        axis = _axis(request, outlook.now)
        jobs = await self._overlap_turns.done(self._chosen(request, outlook))
        return answer(request, await self._overlaps(outlook, jobs, axis))

    @needs(Need.VIEW)
    async def preview(self, request: web.Request) -> web.Response:
        body = await json_object(request)
        if unknown := unknown_fields(_Rescheduling, body):
            raise SpecError(unknown)
        wish, before = validated(_Rescheduling, body), self._outlook(request)
        axis = _axis(request, before.now)
        if (old := before.jobs.get(wish.job)) is None:
            raise no_job(wish.job)
        job = _wished(old, wish)
        after = dataclasses.replace(before, jobs={**before.jobs, job.name: job})
        track = Track(TrackKind.JOB, job.name, jobs={job.name: True})
        forecast = await self._row_turns.done(after.forecast([track], axis.start, axis.end, axis.cell))
        was, now = old.document(), job.document()
        shape = TimelinePreviewShape(
            changes={field: now[field] for field in ("schedule", "schedules") if now[field] != was[field]},
            description=description(job),
            bars=await self._row_turns.done(_bars(after, forecast.fires.get(job.name, ()), axis)),
            before=await self._overlaps(before, track.jobs, axis),
            after=await self._overlaps(after, track.jobs, axis),
        )
        return answer(request, shape)

    def _outlook(self, request: web.Request) -> Outlook:
        mirror = self._mirror
        return Outlook(
            jobs={name: stored.value for name, stored in self._context.visibility(request).jobs.items()},
            state=lambda name: state_of(mirror, name),
            exclusions=self._context.exclusions,
            candidates=candidates_of(self._services),
            places={name: stored.value.max for name, stored in mirror.concurrency_groups.items()},
            now=self._services.now(),
        )

    def _chosen(self, request: web.Request, outlook: Outlook) -> Work[dict[str, Job]]:
        """Return the jobs that the query asks for, by name. On a node's own row, past runs of any job count."""
        names = set(request.query.getall("job", ())) - {""}
        node = "" if _kind(request) is TrackKind.NODE else request.query.get("node", "")
        jobs: dict[str, Job] = {}
        for stored in selected(request, self._context):
            job = outlook.jobs.get(stored.value.name)
            if job and (not names or job.name in names) and (not node or node in outlook.homes(TrackKind.NODE, job)[0]):
                jobs[job.name] = job
            yield
        return jobs

    async def _runs(
        self, outlook: Outlook, track: Track, jobs: Collection[str], axis: Axis, most: int
    ) -> tuple[list[Execution], int | None]:
        """Return the newest executions of these jobs that may take time on the track, and the time (ns) before which
        some are missing."""
        node = track.name if track.kind is TrackKind.NODE else None
        in_flight = self._mirror.executions
        runs = [stored.value for name in in_flight.keys() & jobs for stored in in_flight[name].values()]
        runs = [run for run in runs if not run.state.final and node in (None, run.node)]
        if axis.start > outlook.now:
            return runs, None
        # Executions are found by when they were due, so long ones must be looked for before the period.
        longest = max((outlook.state(name).longest for name in track.jobs), default=0)
        query = Query(node=node, since=max(axis.start - 2 * longest - DAY // 4, 0), until=axis.end)
        if track.kind is TrackKind.JOB:
            query = replace(query, job=track.name)
        elif len(jobs) < len(self._mirror.jobs) or node is None:
            query = replace(query, jobs=frozenset(jobs))
        newest, complete = await self._context.executions.newest(query, most)
        cut = None if complete or newest[-1].group < axis.start else newest[-1].group
        return [*{run.key: run for run in (*runs, *newest)}.values()], cut

    async def _overlaps(self, outlook: Outlook, names: Collection[str], axis: Axis) -> ComingOverlapsShape:
        start = max(axis.start, outlook.now)
        end = min(max(axis.end, start + AHEAD), END)
        search = coming_overlaps(outlook, [*self._mirror.in_flight()], names, start, end)
        return overlaps_shape(outlook, start, end, *await self._overlap_turns.done(search))


# ---- Requests.


def _kind(request: web.Request) -> TrackKind:
    text = request.query.get("by", "")
    try:
        return TrackKind(text or TrackKind.JOB)
    except ValueError:
        raise invalid(("by", f"must be job, node or group, not {text[:40]!r}")) from None


def _axis(request: web.Request, now: int) -> Axis:
    """Read the period, and into how many cells it is divided. Raises Problem 400."""
    start = time(request, "from", None) or now - DAY // 4
    end = time(request, "to", None) or min(start + DAY, END)
    if not MINUTE <= end - start <= MAX_DAYS * DAY:
        raise invalid(("to", f"must be from a minute to {MAX_DAYS} days after {rfc3339(start)}"))
    return Axis(start, end, (end - start) // integer(request, "cells", 500, least=10, most=MAX_CELLS))


def _wished(job: Job, wish: _Rescheduling) -> Job:
    """Return the job as it would be. Raises Problem 400."""
    if job.dependency is not None:
        raise invalid(("job", "runs after other jobs: move one of these"))
    if wish.schedule:
        if wish.fire is not None or wish.to is not None:
            raise invalid(("schedule", "can't be combined with fire and to: send one or the other"))
        job = replace(job, schedule=wish.schedule)
        if errors := timing(job)[1]:
            raise invalid(*errors)
        return job
    if wish.fire is None or wish.to is None:
        raise invalid(("fire" if wish.fire is None else "to", "is missing: send fire and to, or a schedule"))
    try:
        return job if wish.fire == wish.to else rescheduled(job, wish.fire, wish.to)
    except ScheduleError as error:
        raise invalid(("fire" if error.field == "fire" else "to", str(error))) from None


# ---- Rows.


def _row(
    outlook: Outlook, track: Track, axis: Axis, runs: Sequence[Execution], known_from: int | None, forecast: Forecast
) -> Work[TimelineRowShape]:
    stretches = (yield from outlook.past(track, runs)) + (yield from forecast.on(track))
    stretches = [each for each in stretches if each.end >= axis.start and each.start < axis.end]
    stretches.sort(key=attrgetter("start"))
    overlaps = yield from crowds(track, stretches, outlook.jobs)
    job = outlook.jobs[track.name] if track.kind is TrackKind.JOB else None
    return TimelineRowShape(
        name=track.name,
        note="" if job is None else _note(job),
        usual_seconds=None if job is None else seconds_or_null(outlook.usual(job.name) or None),
        places=track.places,
        bars=(yield from _bars(outlook, stretches, axis)),
        overlaps=period_shapes(joined(((crowd.cause.start, crowd.end) for crowd in overlaps), axis.cell)),
        known_from=time_or_null(known_from),
        known_until=time_or_null(forecast.known_until(track)),
    )


def _bars(outlook: Outlook, stretches: Iterable[Stretch], axis: Axis) -> Work[list[TimelineBarShape]]:
    shapes: list[TimelineBarShape] = []
    for bar in (yield from bars(stretches, axis.cell)):
        shapes.append(bar_shape(bar, outlook))
        yield
    return shapes


def _note(job: Job) -> str:
    if job.disabled or job.shadow:
        return "Disabled" if job.disabled else "Shadow"
    if job.dependency is not None:
        return description(job)
    if not (job.schedule or job.schedules) or readable_schedule(job) is None:
        return ""
    return description(job) + (f" ({job.timezone})" if job.timezone and not job.schedules else "")
