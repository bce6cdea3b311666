"""Decides whether a dependent job runs after its parents' runs, and on which of their nodes."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.dependency import ParentOutcome, RequiredParents, StepCondition
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ExecutionState, ParentRun, ParentStatus, Reason, SharedContext
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.planner.run import Run

SWITCHED_OFF_REASONS: Final = frozenset({Reason.DISABLED, Reason.SHADOW, Reason.EXCLUDED})
"""A step that is skipped for one of these was meant not to run."""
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
    if run.first.steps is not None and run.first.success:
        return ParentStatus(run.first.reason or ParentStatus.SUCCESS)
    status = ParentStatus(run.status().value)
    is_idle = status is ParentStatus.SUCCESS and all(result.nothing_to_do for result in run.node_results())
    return ParentStatus.NOTHING_TO_DO if is_idle and run.node_results() else status


def step_status(run: Run) -> ParentStatus:
    """Return what a step's complete run means for its chain."""
    if any(each.replaced for each in run.last_attempts()):  # The chain has gone on as if it were lost.
        return ParentStatus.FAILED
    if run.may_have_run:
        return parent_status(run)
    if run.first.state is ExecutionState.SKIPPED and run.first.reason in SWITCHED_OFF_REASONS:
        return ParentStatus.NOT_NEEDED
    return ParentStatus.FAILED if run.has_failed else parent_status(run)


def meets(outcome: ParentOutcome, status: str) -> bool:
    return status in _STATUSES_BY_OUTCOME[outcome]


def is_triggered_by(job: Job, run: Run) -> bool:
    """Return whether the end of a parent's run concerns its dependent `job`."""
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
    return replace(parent, nodes=tuple(dict.fromkeys(nodes)), left_out=tuple(sorted({*undone}.difference(nodes))))


def _node_status(result: NodeResult) -> ParentStatus:
    if not result.success:
        return ParentStatus.FAILED
    return ParentStatus.NOTHING_TO_DO if result.nothing_to_do else ParentStatus.SUCCESS


def find_unmet_condition(
    job: Job, parents: Sequence[ParentRun], shared: SharedContext, absent: Sequence[str]
) -> tuple[Reason, str] | None:
    """Return why a step doesn't run after these runs of earlier steps, and that in words, or None if it runs. Its
    `absent` parents are no part of the chain's run."""
    if job.is_handler:
        return None if job.on is StepCondition.ALWAYS or shared.failed else (Reason.NOT_NEEDED, "no step has failed")
    unmet = [parent for parent in parents if not _is_met(job, parent)]
    needs_all = job.depends_on is None or job.depends_on.require is RequiredParents.ALL
    if absent and needs_all and not unmet:
        return Reason.NOT_NEEDED, f"it also needs {absent[0]}, which is no part of this run"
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
