"""Handles the end of a run: triggers the jobs that depend on it, and removes it from the store.

The changes go into a step, which is one commit of limited size."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ParentRun, Trigger
from dkronpy.core.planner.ancestry.parent_runs import as_parent_run
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.step import Step
from dkronpy.core.values.units import TimeNs


def remove_from_store(scheduler: SchedulerState, step: Step, run: Run) -> None:
    """Remove a run that is no longer needed. An ephemeral job that has succeeded is only deleted now, because the
    reports about its run need its definition."""
    scheduler.runs.remove_run(run.job, run.group)
    step.drop_run(run.job, run.group)
    job = scheduler.jobs.get(run.job)
    if job is not None and job.ephemeral and run.succeeded:
        step.finished_ephemeral_jobs.append(job.name)


# ---- Starts dependent jobs after their parents' runs.
#
# The commit that ends a run also lists the dependent jobs to trigger, so a change of leader can't lose any. They start
# in that step if it has room, or else in the next ones. A job that needs several parents collects their runs in
# `JobState.met`.

_Runs = tuple[ParentRun, ...]
MAX_WAITING_RUNS_PER_PARENT: Final = 20
"""Only a parent's newest runs wait for the runs of the other parents."""


def remember_dependents(scheduler: SchedulerState, run: Run, *, success: bool) -> None:
    """Note in the run which dependent jobs have a condition that its result meets."""
    if all(execution.is_recalled for execution in run.last_attempts()):
        return  # The dependents were triggered before the store went back to older data, and would run twice.
    names = sorted(scheduler.dependents.get(run.job, ()))
    run.dependents = tuple(name for name in names if _is_condition_met(scheduler.current(name), run.job, success))
    if run.dependents:
        scheduler.ended_runs.append((run.job, run.group))


def _is_condition_met(job: Job | None, parent: str, success: bool) -> bool:
    dependency = None if job is None else job.dependency
    condition = None if dependency is None else dependency.required_outcome(parent)
    return condition is not None and condition.is_met(success=success)


def start_dependents(scheduler: SchedulerState, step: Step, now: TimeNs) -> None:
    """Start the dependent jobs of runs that have ended, while the step has room. A run waits until the edits of its
    dependent jobs are adopted, because a job whose parents change forgets which conditions were met."""
    postponed: list[tuple[str, int]] = []
    while scheduler.ended_runs and step.has_room(3):
        run = scheduler.runs[scheduler.ended_runs[0]]
        if any(map(scheduler.has_unadopted_edit, run.dependents)):
            postponed.append(scheduler.ended_runs.popleft())
            continue
        parent = as_parent_run(run, scheduler.known_job(run.job))
        while run.dependents and step.has_room(3):
            name = run.dependents[0]
            run.dependents = run.dependents[1:]
            trigger_dependent(scheduler, step, name, parent, now)
        step.put_run(run)
        if not run.dependents:
            scheduler.ended_runs.popleft()
            if run.may_leave_store:
                remove_from_store(scheduler, step, run)
    scheduler.ended_runs.extendleft(reversed(postponed))


def trigger_dependent(scheduler: SchedulerState, step: Step, name: str, parent: ParentRun, now: TimeNs) -> None:
    """Trigger a dependent job because a parent's run has met its condition. If other parents have yet to meet theirs,
    store the run in the job's state until then."""
    job = scheduler.jobs.get(name)
    dependency = None if job is None else job.dependency
    if dependency is None or parent.job not in dependency.names:
        return  # The job was edited or deleted in the meantime.
    matched: Sequence[ParentRun] = (parent,)
    if not dependency.needs_only_one_parent:
        state = scheduler.state(name)
        if scheduler.hold.active:
            # Another cluster is scheduling, and only that one knows the other parents' runs.
            met = (*state.met, parent)
            matched = ()
        else:
            met, matched = match_parent_runs(dependency, state.met, parent)
        step.set_state(scheduler.states, name, replace(state, met=met))
    if matched:
        group = scheduler.unused_run_id(name, now)
        by = ", ".join(f"{run.job}/{run.group}" for run in matched)
        record = TriggerRecord(now, Trigger.PARENT, by, parents=tuple(matched))
        step.put_trigger(name, group, record)
        scheduler.add_trigger(name, group, record)
        scheduler.own_triggers.add((name, group))


def match_parent_runs(dependency: Dependency, met: Sequence[ParentRun], new: ParentRun) -> tuple[_Runs, _Runs]:
    """Add a parent's `new` run to the runs that have `met` their conditions. Return the runs that still wait, and a
    complete set of one run per parent if there is one.

    The oldest run of each parent is used first. A run is dropped when all runs of another parent are more than the
    window later, because it can never be matched."""
    queues: dict[str, list[ParentRun]] = {name: [] for name in dependency.names}
    for run in sorted(met if new in met else (*met, new), key=lambda run: (run.at, run.group)):
        if run.job in queues:
            queues[run.job].append(run)
    matched: _Runs = ()
    while not matched and all(queues.values()):
        heads = tuple(queue[0] for queue in queues.values())
        window_start = max(head.at for head in heads) - dependency.window
        expired = [head for head in heads if head.at < window_start]
        for head in expired or heads:
            queues[head.job].pop(0)
        matched = () if expired else heads
    waiting = [run for queue in queues.values() for run in queue[-MAX_WAITING_RUNS_PER_PARENT:]]
    return tuple(sorted(waiting, key=lambda run: (run.at, run.group))), matched
