"""A run that was requested for some of a job's nodes says nothing about the others, so their outage goes on."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import shorten_nodes
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState


def leaves_out_nodes(scheduler: SchedulerState, job: Job, run: Run) -> bool:
    """Return whether the run's request has left out any of the job's nodes, or of a chain's steps."""
    if run.first.steps is not None:
        return bool(run.first.steps.left_out or run.first.only)
    if run.first.only is None:
        return False
    try:
        return not scheduler.nodes.candidates.for_job(job).expected <= _nodes_of(run)
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return True


def find_still_broken(state: JobState, run: Run) -> tuple[str, ...]:
    """Return the nodes of the job's outage that the run has left out. An empty name stands for unknown ones."""
    outage = state.outage
    if outage is None or not outage.is_broken():
        return ()
    tried = _nodes_of(run) | ({""} if run.first.rerun_of == outage.run_id != 0 else set[str]())
    return tuple(node for node in ((*outage.where, *outage.undone) or ("",)) if node not in tried)


def with_broken_nodes(state: JobState, run: Run, still_broken: tuple[str, ...]) -> JobState:
    """Return the state after a run, with an outage that also has the `still_broken` nodes, and those that the run's
    rollout has skipped."""
    if (outage := state.outage) is None or not outage.is_broken():
        return state
    if run.succeeded and still_broken:
        outage = replace(outage, where=tuple(node for node in outage.where if node in still_broken))
    skipped = (each.node for each in run.last_attempts() if each.reason == Reason.ROLLOUT_STOPPED)
    undone = [node for node in (*still_broken, *skipped) if node not in outage.where]
    return replace(state, outage=replace(outage, undone=shorten_nodes(undone)))


def _nodes_of(run: Run) -> set[str]:
    return {each.node for each in (*run.node_results(), *run.excused)}
