"""A run that was requested for some of a job's nodes says nothing about the others, so their outage goes on."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import shorten_nodes
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState


def leaves_out_nodes(scheduler: SchedulerState, job: Job, run: Run) -> bool:
    """Return whether the run's request has left out any of the job's nodes."""
    if run.first.only is None:
        return False
    try:
        return not scheduler.nodes.candidates.for_job(job).expected <= _nodes_of(run)
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return True


def find_still_broken(state: JobState, run: Run) -> tuple[str, ...]:
    """Return the nodes of the job's outage that the run has left out. An empty name stands for unknown ones."""
    if state.outage is None or not state.outage.is_broken():
        return ()
    tried = _nodes_of(run)
    return tuple(node for node in state.outage.where or ("",) if node not in tried)


def with_broken_nodes(state: JobState, run: Run, still_broken: tuple[str, ...]) -> JobState:
    """Return the state with an outage of the `still_broken` nodes, and of those on which the run has failed."""
    nodes = (*(result.node for result in run.node_results() if not result.success), *still_broken)
    if state.outage is None or not (any(nodes) or state.outage.where):
        return state
    return replace(state, outage=replace(state.outage, where=shorten_nodes(nodes)))


def _nodes_of(run: Run) -> set[str]:
    return {result.node for result in run.node_results()}
