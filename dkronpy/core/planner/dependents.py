"""What follows the end of a run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from dkronpy.core.model.dependency import Dependency
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ParentRun, Trigger
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Step

# ---- Removes ended runs from the store, and ephemeral jobs after their first success.


def leave_store(board: Board, step: Step, run: Run) -> None:
    """Remove a run that nothing needs any more. An ephemeral job stays until then, because the reports on its run need
    its definition."""
    board.remove_run(run.job, run.group)
    step.drop_run(run.job, run.group)
    job = board.jobs.get(run.job)
    if job is not None and job.ephemeral and run.succeeded:
        step.spent.append(job.name)


# ---- Starts dependent jobs after their parents' runs.
#
# The commit that ends a run also records which dependent jobs its end concerns. They start in that step if it has room,
# or else in the next ones. A job that needs several parents keeps the runs that have met its conditions in its state.

MAX_MET: Final = 20
"""How many of each parent's newest runs wait for the other parents."""


def remember_dependents(board: Board, run: Run, *, success: bool) -> None:
    """Record which dependent jobs have to learn how this run ended."""
    if all(execution.recalled for execution in run.last_attempts()):
        return  # they learned it before the store went back to older data, and would run a second time
    names = sorted(board.dependents.get(run.job, ()))
    run.dependents = tuple(name for name in names if _must_learn(board.current(name), run.job, success))
    if run.dependents:
        board.ended_runs.append((run.job, run.group))


def _must_learn(job: Job | None, parent: str, success: bool) -> bool:
    dependency = None if job is None else job.dependency
    condition = None if dependency is None else dependency.condition(parent)
    return condition is not None and condition.met(success=success)


def start_dependents(board: Board, step: Step, now: int) -> None:
    """Start the dependent jobs of runs that have ended, while the step has room. A run waits until the edits of its
    dependent jobs are adopted, because a job whose parents change forgets which conditions were met."""
    postponed: list[tuple[str, int]] = []
    while board.ended_runs and step.room(3):
        run = board.runs[board.ended_runs[0]]
        if any(map(board.is_edited, run.dependents)):
            postponed.append(board.ended_runs.popleft())
            continue
        parent = ParentRun(run.job, run.group, run.ended)
        while run.dependents and step.room(3):
            name, run.dependents = run.dependents[0], run.dependents[1:]
            trigger_dependent(board, step, name, parent, now)
        step.put_run(run)
        if not run.dependents:
            board.ended_runs.popleft()
            if run.may_leave_store:
                leave_store(board, step, run)
    board.ended_runs.extendleft(reversed(postponed))


def trigger_dependent(board: Board, step: Step, name: str, parent: ParentRun, now: int) -> None:
    """Start a dependent job because a parent's run has met its condition. If other parents have yet to meet theirs,
    keep the run until then. During a hold, it is only kept: the scheduler in charge knows the other parents' runs."""
    job = board.jobs.get(name)
    dependency = None if job is None else job.dependency
    if dependency is None or parent.job not in dependency.names:
        return  # the job was edited or deleted in the meantime
    started: Sequence[ParentRun] = (parent,)
    if not dependency.alone:
        state = board.state(name)
        met, started = ((*state.met, parent), ()) if board.hold.active else join(dependency, state.met, parent)
        step.set_state(board.states, name, msgspec.structs.replace(state, met=met))
    if started:
        group = board.free_group(name, now)
        by = ", ".join(f"{run.job}/{run.group}" for run in started)
        record = TriggerRecord(now, Trigger.PARENT, by, parents=tuple(started))
        step.put_trigger(name, group, record)
        board.add_trigger(name, group, record)
        board.own_triggers.add((name, group))


def join(
    dependency: Dependency, met: Sequence[ParentRun], new: ParentRun
) -> tuple[tuple[ParentRun, ...], tuple[ParentRun, ...]]:
    """Add a parent's run to those that have met their condition. Return the runs that still wait, and those that start
    the dependent job together.

    The oldest run of each parent counts. A run is dropped when another parent only has runs beyond the window, because
    nothing can match it any more."""
    queues: dict[str, list[ParentRun]] = {name: [] for name in dependency.names}
    for run in sorted({*met, new}, key=lambda run: (run.at, run.group)):
        if run.job in queues:
            queues[run.job].append(run)
    started: tuple[ParentRun, ...] = ()
    while not started and all(queues.values()):
        heads = tuple(queue[0] for queue in queues.values())
        oldest = max(head.at for head in heads) - dependency.window
        early = [head for head in heads if head.at < oldest]
        for head in early or heads:
            queues[head.job].pop(0)
        started = () if early else heads
    waiting = [run for queue in queues.values() for run in queue[-MAX_MET:]]
    return tuple(sorted(waiting, key=lambda run: (run.at, run.group))), started
