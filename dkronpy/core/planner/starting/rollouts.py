"""Gives free slots to the executions that wait for one, and skips the rest of a rollout that has stopped."""

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.results.endings import end_execution
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.attempts import take_slot
from dkronpy.core.planner.starting.slots import explain_stop, find_missing_slot, has_rollout_slot
from dkronpy.core.planner.state.run_queue import aged_priority
from dkronpy.core.planner.state.slots import Line
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs


def fill_slots(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """The groups come first, because their slots go to the runs of several jobs in order of priority. Of
    a job's rollouts, the oldest goes first."""
    slots = scheduler.runs.slots
    for line in [*slots.lines_to_check]:
        if _serve_line(scheduler, batch, line, now):
            del slots.lines_to_check[line]
    for key in sorted(slots.runs_to_check):
        if not _advance_rollout(scheduler, batch, scheduler.runs[key], now):
            return
        slots.runs_to_check.discard(key)


def _serve_line(scheduler: SchedulerState, batch: Batch, line: Line, now: TimeNs) -> bool:
    """Fill a group's slots on a node. Return False if the batch had no room for that."""
    slots = scheduler.runs.slots

    def rank(key: ExecutionKey) -> tuple[int, int]:
        job = scheduler.known_job(key.job)
        return 0 if job is None else -aged_priority(job, key.run_id, now), key.run_id

    for key in sorted(slots.waiting.get(line, ()), key=rank) if slots.has_room(line) else ():
        if not slots.has_room(line):
            break
        run = scheduler.runs[key.run_key]
        if find_missing_slot(scheduler, run.executions[key]) is None:
            if not batch.has_room(Cost.RESULT, run):
                return False
            take_slot(scheduler, batch, run.executions[key], now)
    return True


def _advance_rollout(scheduler: SchedulerState, batch: Batch, run: Run, now: TimeNs) -> bool:
    """Start or skip the next nodes of a run. Return False if the batch had no room for that."""
    while (execution := _next_in_rollout(scheduler, run)) is not None:
        if not batch.has_room(Cost.RESULT, run):
            return False
        if why := explain_stop(scheduler, execution):
            skipped = WhyNot(Reason.ROLLOUT_STOPPED, why).apply_to(execution, ExecutionState.SKIPPED, finished=now)
            end_execution(scheduler, batch, skipped, now)
        else:
            take_slot(scheduler, batch, execution, now)
    return True


def _next_in_rollout(scheduler: SchedulerState, run: Run) -> Execution | None:
    """Return the first node's execution that can start, or any that waits if the rollout has stopped."""
    progress = scheduler.runs.slots.runs.get((run.job, run.run_id))
    if progress is None:  # The run has just ended.
        return None
    waiting = (run.executions[key] for key in progress.waiting if key.attempt == 1)
    if explain_stop(scheduler, run.first):
        return next(waiting, None)
    if not has_rollout_slot(scheduler, run.first):
        return None
    return next((execution for execution in waiting if find_missing_slot(scheduler, execution) is None), None)
