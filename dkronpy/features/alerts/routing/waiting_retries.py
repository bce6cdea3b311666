"""Records a failure before its run has ended, if the retry is held back or a long way off. The reason doesn't matter,
so a new way of holding a retry can't hide a failure."""

from functools import partial
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.outage import FailedWork, Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import HOUR, MINUTE, DurationNs
from dkronpy.features.alerts.routing import outages
from dkronpy.features.alerts.routing.failed_work import MAX_REQUESTED_WORK
from dkronpy.features.alerts.routing.work import identify_work
from dkronpy.features.alerts.state.alerts import AlertState

MAX_RETRY_DELAYS_NS: Final = HOUR
MAX_URGENT_RETRY_DELAYS_NS: Final = 5 * MINUTE
"""If the delays between a run's attempts add up to more than this and the job's `grace`, its failure doesn't wait."""


def record_waiting_retry(
    alerts: AlertState, state: JobState, job: Job, run: Run, retry: Execution, *, is_late: bool
) -> JobState:
    """Return the job's state with the failure before a retry that has not started, if that must be reported now."""
    scheduler = alerts.scheduler
    limit = MAX_URGENT_RETRY_DELAYS_NS if scheduler.is_urgent(job) else MAX_RETRY_DELAYS_NS
    if not (is_late or _sum_delays(job, retry) > limit + job.grace):
        return state
    work = identify_work(scheduler, job, run.first)
    if state.status is JobStatus.SUCCESS and state.status_run_id > run.run_id and state.status_work == work.key:
        return state  # A newer run has done the work. The failure is reported if it turns out to be final.
    if state.outage is not None and _covers(state.outage, retry, work.failure, is_late=is_late):
        return state
    failed = [each for each in map(partial(_last_result, run), run.last_attempts()) if outages.is_failure(each)]
    problem = outages.describe_failure(scheduler, run, failed, retry.decided)
    return outages.record_problem(alerts, state, job.name, problem._replace(work=work.failure, is_overdue=is_late))


def _covers(outage: Outage, retry: Execution, work: FailedWork, *, is_late: bool) -> bool:
    """Return whether the failure before the retry needs no further record. Each check sees the retry again."""
    if outage.ended:
        return outage.ended > retry.decided and outage.run_id <= retry.run_id <= outage.last
    if outage.blocked_by:
        return True
    has_failed = OutageKind.FAILED in (outage.problem, outage.newest) and outage.last >= retry.run_id
    lacks_work = 0 < len(outage.work) < MAX_REQUESTED_WORK and all(one.key != work.key for one in outage.work)
    return has_failed and not lacks_work and (outage.overdue or not is_late)


def _last_result(run: Run, last: Execution) -> Execution:
    """Return the attempt before an unfinished retry, and any other execution as it is."""
    before = last.key._replace(attempt=last.attempt - 1, node=last.retry_of or last.node)
    return last if last.state.is_final else run.executions.get(before, last)


def _sum_delays(job: Job, retry: Execution) -> DurationNs:
    """The retry has its own delay, which an edit of the job doesn't change."""
    return sum(map(job.retry.delay_after, range(1, retry.attempt - 1))) + retry.not_before - retry.decided
