"""Finds out what the end of a chain's run means for its outage. `state/chains.py` explains who hears of that."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.outage import Outage
from dkronpy.core.model.runs.execution import USER_TRIGGERS, Execution, ExecutionState, Reason
from dkronpy.core.model.runs.explanation import REPLACED_ERROR
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.features.alerts.state.chains import BAD_STATUSES


def is_by_hand(run: Execution) -> bool:
    """Return whether a user has started the run, or the run of the chain of which it is a step."""
    if (shared := run.shared) is not None and shared.is_requested:
        return run.chain.by_hand or run.chain.rerun_at > 0
    return run.trigger in USER_TRIGGERS


def _list_bad_steps(scheduler: SchedulerState, head: Execution) -> dict[str, Run]:
    """Return the runs of the steps because of which a chain has just failed, by label."""
    if head.steps is None or head.state is not ExecutionState.FAILED:
        return {}
    keys = {step.label: (step.job, step.run_id) for step in head.steps.steps if step.status in BAD_STATUSES}
    return {label: scheduler.runs[key] for label, key in keys.items() if key in scheduler.runs}


def find_step_outages(scheduler: SchedulerState, head: Execution) -> dict[str, Outage]:
    """Return the outages in which steps have recorded why the chain has just failed, by label."""
    found: dict[str, Outage] = {}
    for label, run in _list_bad_steps(scheduler, head).items():
        outage = scheduler.state(run.job).outage
        if outage is not None and (outage.last == run.run_id or (run.has_failed and outage.is_broken())):
            found[label] = outage
    return found


def was_ended_on_purpose(scheduler: SchedulerState, run: Execution) -> bool:
    """Return whether a chain has only ended without success because users have killed its steps or deleted it, or
    whether a step was ended with its chain. The chain reports it if newer runs keep replacing it."""
    if (chain := scheduler.chain_runs.of_step(run)) is not None:
        is_replaced = run.state is ExecutionState.KILLED and run.error == REPLACED_ERROR and run.attempt == 1
        return is_replaced and chain.record.stop == Reason.CANCELLED
    if run.steps is not None and run.reason == Reason.DELETED:
        return True
    bad = [each for step in _list_bad_steps(scheduler, run).values() for each in step.last_attempts()]
    failures = [each for each in bad if not each.success and each.reason != Reason.ROLLOUT_STOPPED]
    return len(failures) > 0 and all(each.ended_by for each in failures)


def leaves_out_failure(scheduler: SchedulerState, head: Execution, outage: Outage | None) -> bool:
    """Return whether the run of a chain began at a later step, and so has not made up for what went wrong."""
    if head.steps is None or not head.steps.left_out or outage is None or not outage.is_broken():
        return False
    steps = (head.steps.steps[position] for position in head.steps.left_out)
    left_out = (scheduler.state(step.job).outage for step in steps if step.is_main)
    return not (outage.steps or outage.by_hand) or any(each is not None and each.is_broken() for each in left_out)


def is_needless_handler(scheduler: SchedulerState, job: Job, outage: Outage | None) -> bool:
    """Return whether a broken step only runs after failures, and its chain has worked since. It may never run again."""
    head = scheduler.head_of(job)
    if head is None or outage is None or not outage.is_broken() or outage.blocked_by:
        return False
    chain = scheduler.state(head.name)
    has_worked = chain.status is JobStatus.SUCCESS and (chain.last_success or 0) > outage.noticed
    return has_worked and any(step.job == job.name and not step.is_main for step in head.version)


def without_outage_of_disabled_chain(scheduler: SchedulerState, job: Job, state: JobState) -> JobState:
    """Return a step's state. Disabling its chain ends its outage, as disabling the step itself would."""
    head = scheduler.head_of(job)
    if head is None or not head.disabled or state.outage is None or state.outage.noticed > head.since:
        return state
    return replace(state, outage=None, flapping=None, overlaps=0)
