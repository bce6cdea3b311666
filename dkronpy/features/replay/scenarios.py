"""Calls the planner for `dkron replay`, each time on a fresh scheduler state that recreates one past moment.

A batch is the set of decisions that one call of the planner makes."""

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import EXECUTORS_TAG, PROTOCOL_LEVEL, PROTOCOL_TAG, Member
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.records import Cursor, Pause, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.values.units import TimeNs

SCENARIO_NODE: Final = "node"
"""The one node of every scenario. It has every executor, and the jobs have no tags and need no approval."""
_MAX_BATCH_RECORDS: Final = 200
_SINGLE_DECISION_RECORDS: Final = 12
"""This limit leaves room for a decision or two, so that an overdue fire doesn't bring all later fires with it."""
_SEEDED_RANDOM: Final = random.Random(0)


@dataclass(frozen=True, slots=True)
class ReplayScenario:
    """What a leader knew at `now`. `runs` has one execution for each run that was queued or in flight, and
    `others` the definitions of the other jobs in the queue."""

    job: Job
    now: TimeNs
    runs: Sequence[Execution] = ()
    others: Sequence[Job] = ()
    limits: Mapping[str, int] = field(default_factory=dict[str, int])
    pause: Pause | None = None
    exclusions: Exclusions = field(default_factory=Exclusions)
    per_node_groups: Sequence[str] = ()

    def decide(self, recorded: Execution) -> Execution | None:
        """Decide a recorded fire or trigger again. Return the first execution; None if the job has no such fire."""
        scheduled = recorded.trigger is Trigger.SCHEDULE
        scheduler = self._build_state(recorded.fire if scheduled else None)
        scheduler.queue.changed = False  # keeps the planner from starting the queued runs
        if not scheduled:
            asked = 0 if recorded.origin is None else recorded.origin.asked
            trigger = TriggerRecord(recorded.fire, recorded.trigger, asked=asked)
            scheduler.add_trigger(self.job.name, recorded.run_id, trigger)
        batch = plan(scheduler, max(self.now, recorded.fire) if scheduled else self.now, _SINGLE_DECISION_RECORDS)
        if batch is None:
            return None
        known = {(run.job, run.run_id) for run in self.runs}
        added = (run.executions[0] for key, run in batch.runs.items() if run is not None and key not in known)
        return next((run for run in added if run.fire == recorded.fire), None)

    def serve_queue(self, run_id: int) -> Execution:
        """Start and drop queued runs. Return the first execution of the job's run with this group."""
        scheduler = self._build_state(None)
        for other in self.others:  # the round-robin order is not recorded, so let this job go first
            scheduler.queue.note_turn(other.name)
        plan(scheduler, self.now, _MAX_BATCH_RECORDS)
        return next(iter(scheduler.runs[self.job.name, run_id].executions.values()))

    def retry(self, failed: Execution) -> Execution | None:
        """End an execution as recorded. Return the attempt that follows it."""
        scheduler = self._build_state(None)
        _finish_run(scheduler, [failed], self.now)
        executions = scheduler.runs[failed.job, failed.run_id].executions.values()
        return next((execution for execution in executions if execution.attempt > failed.attempt), None)

    def finish_parent_runs(self, runs: Iterable[Sequence[Execution]]) -> Iterator[Execution]:
        """End these runs of the job's parents one after the other. Yield the job's runs that they start."""
        scheduler = self._build_state(None)
        for executions in runs:
            # The planner only has to see which parents are related, so all ancestors can pass for direct parents.
            ancestors = tuple(map(Parent, executions[0].chain.ancestors))
            scheduler.jobs[executions[0].job] = Job(
                executions[0].job, depends_on=Dependency(ancestors) if ancestors else None
            )
            for batch in _finish_run(scheduler, executions, max(execution.finished or 0 for execution in executions)):
                yield from (run for run in batch.decided if run.job == self.job.name)
            for job, run_id in list(scheduler.runs):
                scheduler.runs.end_run(scheduler.runs[job, run_id])
                if run_id in scheduler.queue.by_job.get(job, ()):
                    scheduler.queue.remove(job, run_id)
                scheduler.runs.remove_run(job, run_id)

    def _build_state(self, fire: TimeNs | None) -> SchedulerState:
        """Return a scheduler state in which the job's fires from `fire` on are due, or no fires if that is None."""
        jobs = {
            job.name: replace(job, since=0, created=0, tags={}, same_node=False, approval=None)
            for job in (self.job, *self.others)
        }
        start = self.now if fire is None else fire
        snapshot = SchedulerSnapshot(
            jobs, {}, self.runs, {}, {}, {}, Cursor(start), self.pause, self.limits, self.per_node_groups
        )
        scheduler = SchedulerState(snapshot, epoch=1, rng=_SEEDED_RANDOM, now=start)
        for name in jobs:
            if fire is None or name != self.job.name:
                scheduler.timeline.remove(name)
        scheduler.exclusions = self.exclusions
        executors = ",".join(job.executor for job in jobs.values())
        tags = {EXECUTORS_TAG: executors, PROTOCOL_TAG: str(PROTOCOL_LEVEL)}
        scheduler.nodes.members = [Member(SCENARIO_NODE, "", 0, tags)]
        scheduler.nodes.spools = {SCENARIO_NODE: SCENARIO_NODE}
        scheduler.update_candidates()
        return scheduler


def _finish_run(scheduler: SchedulerState, executions: Sequence[Execution], now: TimeNs) -> list[Batch]:
    """Add a run to the scheduler state, and let its last execution end as recorded. Return the batches that follow."""
    *earlier, last = sorted(executions, key=lambda execution: (execution.attempt, execution.finished or 0))
    if last.steps is not None:  # Its steps are not replayed, so the run of a chain has to end like any other.
        last = replace(last, steps=None, node=SCENARIO_NODE)
    scheduler.add_run(Run([*earlier, replace(last, state=ExecutionState.RUNNING, spool=SCENARIO_NODE)]))
    result = ExecutionEnded(last.key, last.state, last.started, last.finished or now, last.exit_code)
    scheduler.inbox.ended.append(result)
    batch = plan(scheduler, now, _MAX_BATCH_RECORDS)
    return [] if batch is None else [batch]


def replay_fires(definitions: Sequence[Job], start: TimeNs, end: TimeNs) -> Iterator[TimeNs]:
    """Yield the fires in [start, end] of a job with these definitions, oldest first."""
    adopted = [job for job in definitions if job.since < start][-1:]
    jobs = {job.name: job for job in adopted}
    states = {job.name: JobState(adopted=job.since) for job in adopted}
    paused = Pause(1, restored=True)  # a paused cluster decides every fire at once, without nodes
    snapshot = SchedulerSnapshot(jobs, states, (), {}, {}, {}, Cursor(start), paused)
    scheduler = SchedulerState(snapshot, epoch=1, rng=_SEEDED_RANDOM, now=start)

    def plan_until(now: TimeNs) -> Iterator[TimeNs]:
        while (batch := plan(scheduler, now, _MAX_BATCH_RECORDS)) is not None:
            scheduler.inbox.archived.extend(execution for execution, _ in batch.results)
            yield from (execution.fire for execution in batch.decided if start <= execution.fire <= end)

    for job in definitions:
        if start <= job.since <= end:
            yield from plan_until(job.since)
            scheduler.inbox.edits.append((job.name, Edit(job.since, job=job)))
            yield from plan_until(job.since)
    yield from plan_until(end)
