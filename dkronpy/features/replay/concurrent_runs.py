"""Works out which recorded runs were queued or in flight at a past moment, for `dkron replay`."""

import heapq
from collections import defaultdict
from collections.abc import Iterable, Mapping
from enum import Enum, auto

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger, TriggerOrigin
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.values.units import TimeNs
from dkronpy.features.replay.recording import RecordedJob, RecordedRun
from dkronpy.features.replay.scenarios import SCENARIO_NODE


class OverlapEstimate(Enum):
    """How to count runs that began or ended close to that moment. Their order is uncertain: end times come from the
    nodes' clocks, and decisions that the leader made together have the same time."""

    LIKELY = auto()
    LEAST = auto()
    MOST = auto()


class ConcurrentRuns:
    """Follows the recorded runs as time passes."""

    def __init__(self, jobs: Mapping[str, RecordedJob]) -> None:
        self._jobs = jobs
        runs = (run for record in jobs.values() for run in record.runs if run.first.attempt or run.waited)
        self._upcoming = sorted(runs, key=lambda run: -run.decided)
        self._by_end_time: list[tuple[int, int, RecordedRun, list[tuple[str, str]]]] = []
        self._active: defaultdict[tuple[str, str], dict[RecordedRun, None]] = defaultdict(dict)

    def active_runs(self, job: Job, now: TimeNs) -> list[RecordedRun]:
        """Return the runs of the job and of its concurrency groups at `now`, which must not decrease between calls."""
        while self._upcoming and self._upcoming[-1].decided <= now:
            run = self._upcoming.pop()
            groups = self._jobs[run.first.job].definition_at(run.decided).concurrency_groups
            keys = _keys(run.first.job, {*groups, run.first.concurrency_group} - {""})
            # The second item is unique, so that the heap never has to compare runs.
            heapq.heappush(self._by_end_time, (run.ended, len(self._upcoming), run, keys))
            for key in keys:
                self._active[key][run] = None
        while self._by_end_time and self._by_end_time[0][0] < now:
            _, _, run, keys = heapq.heappop(self._by_end_time)
            for key in keys:
                del self._active[key][run]
        return list({run: None for key in _keys(job.name, job.concurrency_groups) for run in self._active[key]})

    def placeholders_beside(self, run: RecordedRun, job: Job, at: TimeNs, estimate: OverlapEstimate) -> list[Execution]:
        """Return placeholders for the other runs that the leader knew when it decided about `run`."""
        placeholders: list[Execution] = []
        for other in self.active_runs(job, at):
            if other is run or not _was_decided_before(other, run, at, estimate):
                continue
            placeholder = _to_placeholder(other, at, estimate)
            if placeholder is None:
                continue
            # Which groups the queued runs of another job wait for is uncertain just after an edit of that job.
            must_be_sure = estimate is OverlapEstimate.LEAST and placeholder.is_waiting and placeholder.job != job.name
            if not must_be_sure or len(self._jobs[placeholder.job].possible_definitions(at + 1)) == 1:
                placeholders.append(placeholder)
        return placeholders


def _keys(job: str, groups: Iterable[str]) -> list[tuple[str, str]]:
    return [("job", job), *(("group", group) for group in groups)]


def _was_decided_before(other: RecordedRun, run: RecordedRun, now: TimeNs, estimate: OverlapEstimate) -> bool:
    """Whether another run was decided before the leader turned to this one."""
    if other.decided < now:
        return True
    if estimate is not OverlapEstimate.LIKELY:
        return estimate is OverlapEstimate.MOST
    first = other.first
    own = run.first
    both_scheduled = first.trigger is own.trigger is Trigger.SCHEDULE
    return (first.fire, first.job) < (own.fire, own.job) if both_scheduled else own.trigger is Trigger.SCHEDULE


def _to_placeholder(run: RecordedRun, now: TimeNs, estimate: OverlapEstimate) -> Execution | None:
    match estimate:
        case OverlapEstimate.LIKELY:
            waits = run.surely_started > now
            runs = run.ended > now
        case OverlapEstimate.LEAST:
            waits = run.left_queue > now + MAX_CLOCK_SKEW_NS
            runs = run.surely_started < now < run.ended - MAX_CLOCK_SKEW_NS
        case OverlapEstimate.MOST:
            waits = run.waited and run.left_queue >= now
            runs = True
    if waits:
        return queued_placeholder(run.first)
    return running_placeholder(run.first) if runs and run.first.attempt else None


def queued_placeholder(run: Execution) -> Execution:
    """Return a placeholder for a queued run. A replay always has a node, so the run can only wait for other runs."""
    return Execution(
        run.job,
        run.run_id,
        0,
        "",
        ExecutionState.QUEUED,
        Reason.OVERLAP,
        run.trigger,
        run.fire,
        run.decided,
        origin=_past_origin(run),
    )


def running_placeholder(run: Execution) -> Execution:
    """Return an execution that keeps a run in flight."""
    node = SCENARIO_NODE
    return Execution(
        run.job,
        run.run_id,
        1,
        node,
        ExecutionState.RUNNING,
        spool=node,
        concurrency_group=run.concurrency_group,
        origin=_past_origin(run),
    )


def _past_origin(run: Execution) -> TriggerOrigin | None:
    """Return what marks a run of a backfill, a rerun or a late chain, which a job's concurrency treats differently."""
    return TriggerOrigin(chain=run.chain) if run.is_for_past or (run.origin and run.lateness) else None
