"""Decides whether an execution has a slot: in its run's rollout, and in the groups that count for each node.

One that has none is `queued` with its node and a reason, until `rollouts.py` gives it its turn. An execution whose node
is absent is unsent instead, and holds no slot. It needs one when the node returns."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.results.endings import replace_execution
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.slots import lines_of
from dkronpy.util.plain_text import join_names

_MAX_NAMED_NODES = 3


def find_missing_slot(scheduler: SchedulerState, execution: Execution) -> Reason | None:
    """Return which kind of slot an execution lacks that is about to be sent, if any."""
    if execution.limits is None or execution.occupies_node_slots:
        return None
    if execution.attempt == 1 and not has_rollout_slot(scheduler, execution):
        return Reason.ROLLOUT
    return None if all(map(scheduler.runs.slots.has_room, lines_of(execution))) else Reason.GROUP_FULL


def has_rollout_slot(scheduler: SchedulerState, execution: Execution) -> bool:
    if execution.limits is None or not execution.limits.at_once:
        return True
    active = scheduler.runs.slots.count_active(execution.job)
    return active < execution.limits.at_once and not explain_stop(scheduler, execution)


def explain_stop(scheduler: SchedulerState, execution: Execution) -> str:
    """Return why the rollout of an execution's run starts no further nodes, or "" if it goes on."""
    if execution.limits is None or not execution.limits.at_once:
        return ""
    progress = scheduler.runs.slots.runs[execution.job, execution.run_id]
    if 0 < execution.limits.stop_after <= len(progress.failed):
        nodes = sorted(key.node for key in progress.failed)
        return f"the rollout stopped, because {join_names(nodes, _MAX_NAMED_NODES)} failed"
    is_killed = any(key in scheduler.kills for key in progress.active)
    return "the rollout was stopped" if is_killed or progress.has_stopped else ""


def waits_for_slot(scheduler: SchedulerState, batch: Batch, execution: Execution) -> bool:
    """Return whether an execution that is about to be sent lacks a slot, and if so, let it wait for one."""
    if (reason := find_missing_slot(scheduler, execution)) is None:
        return False
    waiting = replace(execution, state=ExecutionState.QUEUED, reason=reason, error="", obstacle=None)
    replace_execution(scheduler, batch, waiting)
    return True


def count_waiting_runs(scheduler: SchedulerState, job: Job) -> int:
    """Return how many of the job's runs have an execution that waits for a slot."""
    runs = scheduler.runs.slots.runs
    found = (runs.get((job.name, run_id)) for run_id in scheduler.runs.in_flight.get(job.name, ()))
    return sum(progress is not None and bool(progress.waiting) for progress in found)
