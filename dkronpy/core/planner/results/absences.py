"""Makes the record of a node that a run has chosen, but never got to. Every chosen node keeps a record.

A node that was drained or away comes back without the work, so its execution is missed, and the run is no success.
One that is gone can never make up for that, so it is excused: the run's outcome is that of its other nodes."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.planner.results.executions import mark_lost
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs


def record_absence(scheduler: SchedulerState, job: Job, unsent: Execution, now: TimeNs) -> Execution:
    """Return the final record of a first attempt whose node is no longer awaited."""
    node, nodes = unsent.node, scheduler.nodes
    missed = mark_lost(unsent, now, "")
    try:
        matches = nodes.candidates.for_job(job, unsent.only)
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return missed
    if node in matches.drained:
        return replace(missed, error=f"{node} was drained before its turn")
    if nodes.roster.is_stopped(node):
        why = "was stopped, and has left the cluster"
    elif node in matches.expected or not nodes.candidates.knows(node):
        return missed
    else:
        why = "has left the cluster" if nodes.roster.has_left(node) else "is no longer one of the job's nodes"
    is_excused = not is_required(job, unsent) and has_other_nodes(scheduler, unsent)
    return excuse(unsent, f"{node} {why}", now) if is_excused else replace(missed, error=f"{node} {why}")


def is_required(job: Job, execution: Execution) -> bool:
    """Return whether no other node will do: the parent has left work on this one, or a user has named it."""
    return job.same_node or execution.node in execution.named_nodes


def has_other_nodes(scheduler: SchedulerState, execution: Execution) -> bool:
    """The last node of a run is never excused, because a run that took place nowhere has failed."""
    return len(scheduler.runs[execution.job, execution.run_id].last_attempts()) > 1


def excuse(execution: Execution, why: str, now: TimeNs) -> Execution:
    skipped = WhyNot(Reason.NODE_GONE, why)
    return skipped.apply_to(execution, ExecutionState.SKIPPED, not_before=execution.not_before, finished=now)
