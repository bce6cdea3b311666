"""The runs that were queued or in flight at a moment of the record."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Iterable, Mapping
from enum import Enum, auto

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.planner.timing.clock_correction import TOLERANCE
from dkronpy.features.replay.recording import JobRecord, RecordedRun
from dkronpy.features.replay.scenes import NODE


class Crowd(Enum):
    """How to count runs that began or ended at about that moment. Nodes' clocks say when runs end, and the record
    doesn't say in which order the decisions of one step were made."""

    LIKELY = auto()
    LEAST = auto()
    MOST = auto()


class Traffic:
    """Follows the recorded runs as time passes."""

    def __init__(self, jobs: Mapping[str, JobRecord]) -> None:
        self._jobs = jobs
        runs = (run for record in jobs.values() for run in record.runs if run.first.attempt or run.waited)
        self._coming = sorted(runs, key=lambda run: -run.decided)
        self._going: list[tuple[int, int, RecordedRun, list[tuple[str, str]]]] = []
        self._present: defaultdict[tuple[str, str], dict[RecordedRun, None]] = defaultdict(dict)

    def around(self, job: Job, now: int) -> list[RecordedRun]:
        """Return the runs of the job and of its concurrency groups at `now` (ns), which must not go back."""
        while self._coming and self._coming[-1].decided <= now:
            run = self._coming.pop()
            groups = self._jobs[run.first.job].in_force(run.decided).concurrency_groups
            keys = _keys(run.first.job, {*groups, run.first.concurrency_group} - {""})
            heapq.heappush(self._going, (run.ended, len(self._coming), run, keys))
            for key in keys:
                self._present[key][run] = None
        while self._going and self._going[0][0] < now:
            _, _, run, keys = heapq.heappop(self._going)
            for key in keys:
                del self._present[key][run]
        return list({run: None for key in _keys(job.name, job.concurrency_groups) for run in self._present[key]})

    def beside(self, run: RecordedRun, job: Job, now: int, crowd: Crowd) -> list[Execution]:
        """Return what stands for the other runs on the board when the leader decides about a run of the job."""
        others = (other for other in self.around(job, now) if other is not run and _came(other, run, now, crowd))
        seen = [each for other in others if (each := _as_seen(other, now, crowd)) is not None]
        if crowd is not Crowd.LEAST:
            return seen
        # Which groups the queued runs of a job wait for is uncertain just after an edit.
        return [
            each
            for each in seen
            if not each.waits or each.job == job.name or len(self._jobs[each.job].known_at(now + 1)) == 1
        ]


def _keys(job: str, groups: Iterable[str]) -> list[tuple[str, str]]:
    return [("job", job), *(("group", group) for group in groups)]


def _came(other: RecordedRun, run: RecordedRun, now: int, crowd: Crowd) -> bool:
    """Whether another run was decided before the leader turned to this one."""
    if other.decided < now:
        return True
    if crowd is not Crowd.LIKELY:
        return crowd is Crowd.MOST
    first, own = other.first, run.first
    fires = first.trigger is own.trigger is Trigger.SCHEDULE
    return (first.fire, first.job) < (own.fire, own.job) if fires else own.trigger is Trigger.SCHEDULE


def _as_seen(run: RecordedRun, now: int, crowd: Crowd) -> Execution | None:
    match crowd:
        case Crowd.LIKELY:
            waits, runs = run.surely_started > now, run.ended > now
        case Crowd.LEAST:
            waits, runs = run.left_queue > now + TOLERANCE, run.surely_started < now < run.ended - TOLERANCE
        case Crowd.MOST:
            waits, runs = run.waited and run.left_queue >= now, True
    return queued(run.first) if waits else in_flight(run.first) if runs and run.first.attempt else None


def queued(run: Execution) -> Execution:
    """Return a run's placeholder in the queue. There is always a node, so it waits for other runs."""
    return Execution(run.job, run.group, 0, "", State.QUEUED, Reason.OVERLAP, run.trigger, run.fire, run.decided)


def in_flight(run: Execution) -> Execution:
    """Return an execution that keeps a run in flight."""
    return Execution(run.job, run.group, 1, NODE, State.RUNNING, spool=NODE, concurrency_group=run.concurrency_group)
