"""The rows of a timeline, and the times that runs and fires take on them. All times are in ns."""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.runs.execution import Execution, Reason, State
from dkronpy.core.planner.counters import usual_duration
from dkronpy.core.planner.placement.targeting import Candidates
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.planner.timing.minutes import bursts
from dkronpy.core.values.units import MINUTE
from dkronpy.util.work import Work

COMING: Final = "coming"
"""The state of a fire that is not due yet."""
POSSIBLE: Final = "possible"
"""The same, on one of several nodes or groups that it may get."""
MAX_STEPS: Final = 60_000
"""How many fires or bursts of them are placed, on all tracks together."""
MAX_STEPS_OF_JOB: Final = 10_000
_WORST_FIRST: Final = (
    State.RUNNING, State.DISPATCHED, State.FAILED, State.TIMED_OUT, State.LOST, State.KILLED, State.MISSED,
    State.QUEUED, State.SUCCESS, State.SKIPPED,
)  # fmt: skip


class TrackKind(StrEnum):
    """What the rows of a timeline stand for."""

    GROUP = "group"
    JOB = "job"
    NODE = "node"


@dataclass(slots=True)
class Track:
    """A job, node or concurrency group, and how many runs at a time are no overlap."""

    kind: TrackKind
    name: str
    places: int = 1
    jobs: dict[str, bool] = field(default_factory=dict[str, bool])
    """The jobs that may run here, and whether they are sure to."""


class Stretch(msgspec.Struct, frozen=True, gc=False):
    """The time that a run takes, or `count` fires together. `run` is None for those to come."""

    start: int
    end: int
    job: str
    state: str
    count: int = 1
    run: Execution | None = None


class Forecast(NamedTuple):
    """The fires to come by job, and for some jobs the time from which theirs are missing."""

    fires: dict[str, list[Stretch]]
    cut: dict[str, int]

    def on(self, track: Track) -> Work[list[Stretch]]:
        stretches: list[Stretch] = []
        for name, sure in track.jobs.items():
            fires = self.fires.get(name, ())
            stretches += fires if sure else [msgspec.structs.replace(each, state=POSSIBLE) for each in fires]
            yield
        return stretches

    def known_until(self, track: Track) -> int | None:
        """Return the time from which fires are missing on the track, if any are."""
        return min((self.cut[name] for name in self.cut.keys() & track.jobs.keys()), default=None)


@dataclass(frozen=True)
class Outlook:
    """The jobs by name, and all that decides when, where and for how long they run."""

    jobs: Mapping[str, Job]
    state: Callable[[str], JobState]
    exclusions: Exclusions
    candidates: Candidates
    places: Mapping[str, int]
    """Of the concurrency groups that are defined."""
    now: int

    def usual(self, name: str) -> int:
        """Return how long a run usually takes. While few are known, the longest stands in. 0: none has succeeded."""
        state = self.state(name)
        return usual_duration(state) or state.longest

    def homes(self, kind: TrackKind, job: Job) -> tuple[Sequence[str], bool]:
        """Return the tracks on which a job may run, and whether it is sure to run on all of them."""
        if kind is TrackKind.JOB:
            return (job.name,), True
        if kind is TrackKind.GROUP:
            return job.concurrency_groups, len(job.concurrency_groups) == 1
        try:
            nodes = self.candidates.of(job)
        except ValueError:
            return (), False  # this version can't read the job's tags
        return () if job.external else nodes.alive, nodes.limit >= len(nodes.alive)

    def tracks(self, kind: TrackKind, jobs: Iterable[Job]) -> Work[dict[str, Track]]:
        """Return the tracks on which these jobs may run, by name."""
        tracks: dict[str, Track] = {}
        for job in jobs:
            names, sure = self.homes(kind, job)
            for name in names:
                if name not in tracks:
                    tracks[name] = Track(kind, name, self.places.get(name, 1) if kind is TrackKind.GROUP else 1)
                tracks[name].jobs[job.name] = sure
            yield
        return tracks

    def forecast(self, tracks: Iterable[Track], start: int, end: int, unit: int) -> Work[Forecast]:
        """Find the fires of the tracks' jobs that take time in [start, end). Those in one `unit` come as one stretch.
        They are found in the order of time, so the limits of the work only cut off the latest."""
        weights = Counter[str]()
        for track in tracks:
            weights.update(track.jobs.keys())
            yield
        heap: list[tuple[int, str, int, Stretch, Iterator[tuple[Stretch, int]]]] = []

        def advance(steps: Iterator[tuple[Stretch, int]]) -> None:
            for stretch, cost in islice(steps, 1):
                heapq.heappush(heap, (stretch.start, stretch.job, cost, stretch, steps))

        for name in weights:
            advance(self._steps(self.jobs[name], start, end, unit))
            yield
        forecast, spent, total = Forecast({}, {}), Counter[str](), 0
        while heap:
            time, name, cost, stretch, steps = heapq.heappop(heap)
            if total >= MAX_STEPS or spent[name] >= MAX_STEPS_OF_JOB:
                forecast.cut[name] = time
            else:
                spent[name] += cost
                total += cost + weights[name] - 1
                if stretch.count:
                    forecast.fires.setdefault(name, []).append(stretch)
                advance(steps)
            yield
        return forecast

    def _steps(self, job: Job, start: int, end: int, unit: int) -> Iterator[tuple[Stretch, int]]:
        """Yield the job's stretches, each with the work that it took. Excluded fires have a count of 0."""
        if job.shadow or (schedule := readable_schedule(job)) is None:
            return
        if job.ephemeral and (only := self.exclusions.next_fire(job, schedule, self.now)) is not None:
            end = min(end, only + 1)
        if not (arithmetic := schedule.arithmetic):
            unit = min(unit, MINUTE)
        usual = self.usual(job.name)
        for fire, count in bursts(job, schedule, self.exclusions, max(start - usual, self.now + 1), end, unit):
            stop = max(fire + usual, fire - fire % unit + unit if count > 1 else fire)
            yield Stretch(fire, stop, job.name, COMING, count), 1 if arithmetic else max(count, 1)

    def past(self, track: Track, executions: Iterable[Execution]) -> Work[list[Stretch]]:
        """Return the time that the executions have taken on a track. Those of one attempt on several nodes count as
        one, with the worst state. One that runs is expected to take its usual time."""
        attempts: dict[tuple[str, int, int], Stretch] = {}
        for run in executions:
            elsewhere = track.kind is TrackKind.GROUP and run.concurrency_group not in ("", track.name)
            if run.job in self.jobs and run.reason != Reason.SHADOW and not elsewhere:
                stretch = self._taken(run)
                if (other := attempts.get(key := (run.job, run.group, run.attempt))) is not None:
                    worst = min(stretch, other, key=lambda each: _WORST_FIRST.index(each.state))
                    start, end = min(stretch.start, other.start), max(stretch.end, other.end)
                    stretch = msgspec.structs.replace(worst, start=start, end=end)
                attempts[key] = stretch
            yield
        return [*attempts.values()]

    def _taken(self, run: Execution) -> Stretch:
        due = run.fire or run.group
        if not run.state.ran:
            return Stretch(
                due, max(run.last, due), run.job, State.MISSED if run.left_out else run.state, run.count, run
            )
        start = run.started or min(run.decided or due, self.now)
        if run.state.final:
            end = run.finished or start
        else:
            end = max(self.now, start + self.usual(run.job) if run.state is State.RUNNING else 0)
        return Stretch(start, max(start, end), run.job, run.state, 1, run)
