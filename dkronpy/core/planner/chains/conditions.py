"""Decides whether a dependent job runs after its parents' runs, and on which of their nodes."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.dependency import ParentOutcome, RequiredParents, StepCondition
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import NodeResult, ParentRun, ParentStatus, Reason, SharedContext
from dkronpy.core.planner.run import Run

_FAILURES: Final = frozenset({ParentStatus.FAILED, ParentStatus.PARTIALLY_FAILED})
_IDLE: Final = frozenset({ParentStatus.NOTHING_TO_DO, ParentStatus.NOT_NEEDED})
_STATUSES_BY_OUTCOME: Final[dict[ParentOutcome, frozenset[str]]] = {
    ParentOutcome.SUCCESS: frozenset({ParentStatus.SUCCESS}),
    ParentOutcome.FAILURE: _FAILURES,
    ParentOutcome.COMPLETION: _FAILURES | {ParentStatus.SUCCESS, ParentStatus.NOTHING_TO_DO},
}


def parent_status(run: Run) -> ParentStatus:
    """Return how a complete run has ended."""
    if not run.may_have_run:
        is_unmet = run.first.reason in (Reason.BLOCKED, Reason.NOT_NEEDED)
        return ParentStatus(run.first.reason) if is_unmet else ParentStatus.SKIPPED
    status = ParentStatus(run.status().value)
    is_idle = status is ParentStatus.SUCCESS and all(result.nothing_to_do for result in run.node_results())
    return ParentStatus.NOTHING_TO_DO if is_idle and run.node_results() else status


def meets(outcome: ParentOutcome, status: str) -> bool:
    return status in _STATUSES_BY_OUTCOME[outcome]


def is_step_after(job: Job, parent: Job | None) -> bool:
    """Return whether a job and its parent are steps of one chain. Every end of the parent then triggers the job."""
    return job.is_later_step and parent is not None and parent.chain == job.chain


def is_triggered_by(job: Job, run: Run, parent: Job) -> bool:
    """Return whether the end of a `parent`'s run concerns its dependent `job`."""
    if is_step_after(job, parent):
        return True
    return run.may_have_run and _is_met(job, with_nodes(job, run, ParentRun(run.job, 0, status=parent_status(run))))


def _required_outcome(job: Job, parent: str) -> ParentOutcome:
    """A former parent, whose trigger has outlived an edit, must have succeeded."""
    return (job.dependency and job.dependency.required_outcome(parent)) or ParentOutcome.SUCCESS


def _is_met(job: Job, parent: ParentRun) -> bool:
    return bool(job.same_node and parent.nodes) or meets(_required_outcome(job, parent.job), parent.status)


def with_nodes(job: Job, run: Run, parent: ParentRun) -> ParentRun:
    """For a `job` with `same_node`, add to a parent's run on which of its nodes it has met the job's condition."""
    if not job.same_node or job.is_handler:
        return parent
    outcome = _required_outcome(job, run.job)
    unstarted = {each.node for each in run.last_attempts() if not each.state.may_have_run}
    unstarted.update(node for each in (run.origin.parents if run.origin else ()) for node in each.left_out)
    results = run.node_results()
    nodes = [each.node for each in results if each.node not in unstarted and meets(outcome, _node_status(each))]
    undone = () if outcome is ParentOutcome.FAILURE else [each.node for each in results if not each.success]
    return replace(parent, nodes=tuple(nodes), left_out=tuple(sorted({*undone}.difference(nodes))))


def _node_status(result: NodeResult) -> ParentStatus:
    if not result.success:
        return ParentStatus.FAILED
    return ParentStatus.NOTHING_TO_DO if result.nothing_to_do else ParentStatus.SUCCESS


def find_unmet_condition(job: Job, parents: Sequence[ParentRun], shared: SharedContext) -> tuple[Reason, str] | None:
    """Return why a step of a chain doesn't run after these runs, and that in words, or None if it runs."""
    if job.is_handler:
        return None if job.on is StepCondition.ALWAYS or shared.failed else (Reason.NOT_NEEDED, "no step has failed")
    unmet = [parent for parent in parents if not _is_met(job, parent)]
    needs_all = job.depends_on is None or job.depends_on.require is RequiredParents.ALL
    if not unmet or (not needs_all and len(unmet) < len(parents)):
        return None
    needless = [
        parent
        for parent in unmet
        if parent.status in _IDLE or _required_outcome(job, parent.job) is ParentOutcome.FAILURE
    ]
    if needless and (needs_all or len(needless) == len(unmet)):
        first = needless[0]
        how = {ParentStatus.NOTHING_TO_DO.value: "had nothing to do", ParentStatus.NOT_NEEDED.value: "was not needed"}
        return Reason.NOT_NEEDED, f"{first.job} {how.get(first.status, 'did not fail')}"
    cause = next(parent for parent in unmet if parent not in needless)
    is_passed_on = cause.status == ParentStatus.BLOCKED and shared.failed
    return Reason.BLOCKED, f"{shared.failed if is_passed_on else cause.job} did not succeed"
