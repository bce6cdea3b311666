"""Builds the *tracks* (rows) of the timeline, with the intervals of past runs and of future fires.

An `IncrementalWork` function yields often, so that its caller can let other tasks run."""

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import islice
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import ConcurrencyGroup
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.planner.placement.targeting import CandidateNodes
from dkronpy.core.planner.results.counters import usual_duration
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.planner.timing.minutes import count_fires_by_interval
from dkronpy.core.values.units import MINUTE, DurationNs, TimeNs
from dkronpy.util.work import IncrementalWork

FUTURE_STATE: Final = "coming"
"""The state of a fire that is not due yet."""
POSSIBLE_STATE: Final = "possible"
"""The state of a future fire on a node or group that is only one of several candidates."""
MAX_FORECAST_STEPS: Final = 60_000
"""A step places one fire, or one burst of close fires, on one track."""
MAX_FORECAST_STEPS_PER_JOB: Final = 10_000
MAX_IDLE_SEARCHES: Final = 10_000
"""A suspended search for a job's fires takes about 1 kB. Further jobs start theirs again if their turn ever comes."""
_STATES_WORST_FIRST: Final = (
    ExecutionState.RUNNING,
    ExecutionState.DISPATCHED,
    ExecutionState.FAILED,
    ExecutionState.TIMED_OUT,
    ExecutionState.LOST,
    ExecutionState.KILLED,
    ExecutionState.MISSED,
    ExecutionState.QUEUED,
    ExecutionState.SUCCESS,
    ExecutionState.SKIPPED,
)


class TrackKind(StrEnum):
    """What the rows of a timeline stand for."""

    GROUP = "group"
    JOB = "job"
    NODE = "node"


@dataclass(slots=True)
class Track:
    """A job, node or concurrency group. Runs overlap if there are more of them at a time than `slots`."""

    kind: TrackKind
    name: str
    slots: int = 1
    jobs: dict[str, bool] = field(default_factory=dict[str, bool])
    """The jobs that may run here, and whether they are sure to."""


class RunInterval(msgspec.Struct, frozen=True, gc=False):
    """The time that one run takes, or `count` fires together. `run` is None for future fires."""

    start: TimeNs
    end: TimeNs
    job: str
    state: str
    count: int = 1
    run: Execution | None = None

    @property
    def takes_slot(self) -> bool:
        return self.state not in (POSSIBLE_STATE, ExecutionState.QUEUED, ExecutionState.SKIPPED, ExecutionState.MISSED)


class FireForecast(NamedTuple):
    """The future fires by job. `truncated_at` has the time from which a job's fires are missing, due to work limits."""

    fires: dict[str, list[RunInterval]]
    truncated_at: dict[str, TimeNs]

    def intervals_on(self, track: Track) -> IncrementalWork[list[RunInterval]]:
        intervals: list[RunInterval] = []
        for name, is_certain in track.jobs.items():
            fires = self.fires.get(name, ())
            intervals += fires if is_certain else [replace(each, state=POSSIBLE_STATE) for each in fires]
            yield
        return intervals

    def known_until(self, track: Track) -> TimeNs | None:
        """Return the time from which fires are missing on the track, if any are."""
        return min(filter(None, map(self.truncated_at.get, track.jobs)), default=None)


@dataclass(frozen=True)
class TimelineBuilder:
    """The jobs by name, and all that decides when, where and for how long they run."""

    jobs: Mapping[str, Job]
    state: Callable[[str], JobState]
    is_spent: Callable[[Job], bool]
    exclusions: Exclusions
    candidates: CandidateNodes
    groups: Mapping[str, ConcurrencyGroup]
    """The concurrency groups that are defined."""
    now: TimeNs

    def expected_duration(self, name: str) -> DurationNs:
        """Return a run's usual duration, or the longest duration while few are known, or 0 if no run has succeeded."""
        state = self.state(name)
        return usual_duration(state) or state.longest

    def track_names(self, kind: TrackKind, job: Job) -> tuple[Sequence[str], bool]:
        """Return the tracks on which a job may run, and whether it is sure to run on all of them."""
        if kind is TrackKind.JOB:
            return (job.name,), True
        if kind is TrackKind.GROUP:
            # Runs of a group that counts for each node only compete on a node's track.
            names = [name for name in job.concurrency_groups if not self._group(name).per_node]
            return names, len(names) == 1
        try:
            nodes = self.candidates.for_job(job)
        except ValueError:
            return (), False  # this version can't read the job's tags
        return () if job.is_external or job.steps else nodes.alive, nodes.limit >= len(nodes.alive)

    def _group(self, name: str) -> ConcurrencyGroup:
        return self.groups.get(name, ConcurrencyGroup())

    def build_tracks(self, kind: TrackKind, jobs: Iterable[Job]) -> IncrementalWork[dict[str, Track]]:
        """Return the tracks on which these jobs may run, by name."""
        tracks: dict[str, Track] = {}
        for job in jobs:
            names, is_certain = self.track_names(kind, job)
            for name in names:
                if name not in tracks:
                    tracks[name] = Track(kind, name, self._group(name).max if kind is TrackKind.GROUP else 1)
                tracks[name].jobs[job.name] = is_certain
            yield
        return tracks

    def forecast(
        self, tracks: Iterable[Track], start: TimeNs, end: TimeNs, unit: DurationNs
    ) -> IncrementalWork[FireForecast]:
        """Find the fires of the tracks' jobs whose runs fall into [start, end). Fires within one `unit` of time form
        one interval. They are found in the order of time, so the work limits only cut off the latest fires."""
        weights = Counter[str]()
        for track in tracks:
            weights.update(track.jobs.keys())
            yield
        heap: list[tuple[TimeNs, str]] = []
        searches: dict[str, tuple[RunInterval, int, Iterator[tuple[RunInterval, int]]]] = {}

        def advance(steps: Iterator[tuple[RunInterval, int]]) -> None:
            for interval, cost in islice(steps, 1):
                heapq.heappush(heap, (interval.start, interval.job))
                searches[interval.job] = interval, cost, steps

        for name in weights:
            advance(self._future_intervals(self.jobs[name], start, end, unit))
            if len(searches) > MAX_IDLE_SEARCHES:
                del searches[name]
            yield
        forecast = FireForecast({}, {})
        spent = Counter[str]()
        total = 0
        while heap:
            time, name = heapq.heappop(heap)
            search = searches.pop(name, None)
            if total >= MAX_FORECAST_STEPS or spent[name] >= MAX_FORECAST_STEPS_PER_JOB:
                forecast.truncated_at[name] = time
            elif search is None:
                advance(self._future_intervals(self.jobs[name], start, end, unit))
            else:
                interval, cost, steps = search
                spent[name] += cost
                total += cost + weights[name] - 1
                if interval.count:
                    forecast.fires.setdefault(name, []).append(interval)
                advance(steps)
            yield
        return forecast

    def _future_intervals(
        self, job: Job, start: TimeNs, end: TimeNs, unit: DurationNs
    ) -> Iterator[tuple[RunInterval, int]]:
        """Yield the job's intervals, each with its cost in steps. Fires that a calendar excludes have a count of 0."""
        name = job.name
        job = self.jobs.get(job.chain, job) if job.first_step else job  # It takes a node when its chain fires.
        if job.shadow or self.is_spent(job) or (schedule := readable_schedule(job)) is None:
            return
        if job.ephemeral and (only := self.exclusions.next_fire(job, schedule, self.now)) is not None:
            end = min(end, only + 1)
        if not (arithmetic := schedule.has_fast_count):
            unit = min(unit, MINUTE)
        usual = self.expected_duration(name)
        since = max(start - usual, self.now + 1)
        for fire, count in count_fires_by_interval(job, schedule, self.exclusions, since, end, unit):
            stop = max(fire + usual, fire - fire % unit + unit if count > 1 else fire)
            yield RunInterval(fire, stop, name, FUTURE_STATE, count), 1 if arithmetic else max(count, 1)

    def past_intervals(self, track: Track, executions: Iterable[Execution]) -> IncrementalWork[list[RunInterval]]:
        """Return the intervals of executions on a track. One attempt on several nodes gives one interval, with the
        worst state. A running execution is expected to take its usual time."""
        attempts: dict[tuple[str, int, int], RunInterval] = {}
        for run in executions:
            in_other_group = track.kind is TrackKind.GROUP and run.concurrency_group not in ("", track.name)
            if run.job in self.jobs and run.reason != Reason.SHADOW and not in_other_group:
                interval = self._to_interval(run)
                if (other := attempts.get(key := (run.job, run.run_id, run.attempt))) is not None:
                    worst = min(interval, other, key=lambda each: _STATES_WORST_FIRST.index(each.state))
                    start = min(interval.start, other.start)
                    end = max(interval.end, other.end)
                    interval = replace(worst, start=start, end=end)
                attempts[key] = interval
            yield
        return [*attempts.values()]

    def _to_interval(self, run: Execution) -> RunInterval:
        due = run.fire or run.run_id
        if not run.state.may_have_run:
            state = ExecutionState.MISSED if run.counts_as_missed else run.state
            return RunInterval(due, max(run.last, due), run.job, state, run.count, run)
        start = run.started or min(run.decided or due, self.now)
        if run.state.is_final:
            end = run.finished or start
        else:
            end = max(self.now, start + self.expected_duration(run.job) if run.state is ExecutionState.RUNNING else 0)
        return RunInterval(start, max(start, end), run.job, run.state, 1, run)
