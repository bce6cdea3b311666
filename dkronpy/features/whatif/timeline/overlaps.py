"""Finds the times in which a job, node or concurrency group has more runs than it should."""

from __future__ import annotations

import heapq
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from operator import attrgetter
from typing import Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import Every, Shifted
from dkronpy.core.schedule.cron import Cron
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.features.whatif.timeline.tracks import COMING, POSSIBLE, Outlook, Stretch, Track, TrackKind
from dkronpy.util.work import Work

SHORTEST: Final = {TrackKind.JOB: SECOND, TrackKind.GROUP: SECOND, TrackKind.NODE: MINUTE}
"""How long (ns) an overlap must last to count. On a node nothing waits, so only long ones matter."""
_IDLE: Final = frozenset({POSSIBLE, State.QUEUED, State.SKIPPED, State.MISSED})

# ---- On one track.


@dataclass(slots=True)
class Crowd:
    """A time (ns) with too many runs. It begins with the start of `cause`, which would find a place at `free`."""

    cause: Stretch
    free: int
    jobs: set[str]
    end: int = 0


def crowds(track: Track, stretches: Iterable[Stretch], jobs: Mapping[str, Job]) -> Work[list[Crowd]]:
    """Return the overlaps of stretches that are sorted by their start."""
    shortest = SHORTEST[track.kind]
    times: list[Crowd] = []
    running: list[tuple[int, str]] = []
    busy: dict[str, int] = {}

    def end_until(time: float) -> None:
        while running and running[0][0] <= time:
            end, _ = heapq.heappop(running)
            if len(running) == track.places:
                times[-1].end = end

    for stretch in stretches:
        yield
        if stretch.state in _IDLE or stretch.count > 1 or stretch.end - stretch.start < shortest:
            continue
        if stretch.start < busy.get(stretch.job, 0) and _counts_once(track, stretch, jobs[stretch.job]):
            continue
        busy[stretch.job] = stretch.end
        end_until(stretch.start)
        if len(running) == track.places:
            times.append(Crowd(stretch, running[0][0], {job for _, job in running}))
        if len(running) >= track.places:
            times[-1].jobs.add(stretch.job)
        heapq.heappush(running, (stretch.end, stretch.job))
    end_until(float("inf"))
    return [crowd for crowd in times if crowd.end - crowd.cause.start >= shortest]


def _counts_once(track: Track, stretch: Stretch, job: Job) -> bool:
    """Whether a run is left out while another one of its job is on the track. The job's own track shows that."""
    if track.kind is TrackKind.GROUP:
        return stretch.state == COMING and not job.may_overlap
    return track.kind is TrackKind.NODE


# ---- In the time to come, on all tracks.


class Overlap(NamedTuple):
    """The times at which the same jobs overlap, on one track or on several nodes alike."""

    tracks: list[Track]
    jobs: frozenset[str]
    times: list[Crowd]


def coming_overlaps(
    outlook: Outlook, in_flight: Collection[Execution], names: Collection[str], start: int, end: int
) -> Work[tuple[list[Overlap], int | None]]:
    """Return the overlaps in [start, end) in which one of the named jobs takes part, and the time from which some may
    be missing. Those that make runs wait come first, then the earliest."""
    tracks = yield from _tracks(outlook, names)
    forecast = yield from outlook.forecast(tracks, start, end, 1)
    runs: dict[str, list[Execution]] = {}
    for run in in_flight:
        runs.setdefault(run.job, []).append(run)
    overlaps: dict[tuple[TrackKind, str, frozenset[str]], Overlap] = {}
    for track in tracks:
        here = (run for name in track.jobs.keys() & runs.keys() for run in runs[name])
        stretches = (yield from outlook.past(track, here)) + (yield from forecast.on(track))
        stretches.sort(key=attrgetter("start", "job"))
        for crowd in (yield from crowds(track, stretches, outlook.jobs)):
            if crowd.cause.state == COMING and crowd.end > start and any(name in names for name in crowd.jobs):
                jobs = frozenset(crowd.jobs)
                key = track.kind, "" if track.kind is TrackKind.NODE else track.name, jobs
                overlap = overlaps.setdefault(key, Overlap([track], jobs, []))
                if overlap.tracks[-1] is not track:
                    overlap.tracks.append(track)
                if len(overlap.tracks) == 1:
                    overlap.times.append(crowd)
            yield
    ordered = sorted(
        overlaps.values(), key=lambda each: (each.tracks[0].kind is TrackKind.NODE, each.times[0].cause.start)
    )
    return ordered, min(forecast.cut.values(), default=None)


def _tracks(outlook: Outlook, names: Collection[str]) -> Work[list[Track]]:
    """Return the tracks on which one of the named jobs could overlap, with the jobs that could take part."""
    jobs: dict[TrackKind, list[Job]] = {kind: [] for kind in TrackKind}
    for job in outlook.jobs.values():
        for kind in _risks(outlook, job):
            jobs[kind].append(job)
        yield
    tracks: list[Track] = []
    for kind in TrackKind:
        by_name = yield from outlook.tracks(kind, jobs[kind])
        tracks += [track for _, track in sorted(by_name.items()) if any(name in names for name in track.jobs)]
    return tracks


def _risks(outlook: Outlook, job: Job) -> Iterator[TrackKind]:
    """Yield the kinds of tracks on which the job runs for sure, and for long enough to overlap."""
    usual = outlook.usual(job.name)
    if usual < SECOND:
        return
    if (schedule := readable_schedule(job)) is not None and usual > _least_gap(schedule):
        yield TrackKind.JOB
    for kind in (TrackKind.GROUP, TrackKind.NODE):
        if usual >= SHORTEST[kind] and outlook.homes(kind, job)[1]:
            yield kind


def _least_gap(schedule: Schedule) -> int:
    """Return a time (ns) that lies at least between any two fires. It spares the search of most jobs' fires."""
    match schedule:
        case Shifted(inner):
            return _least_gap(inner)
        case Every(interval):
            return interval
        case Cron() if schedule.times.seconds.bit_count() == 1:
            return MINUTE
        case _:
            return 0
