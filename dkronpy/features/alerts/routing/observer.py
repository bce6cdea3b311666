"""Receives the planner's events about runs, records them as outages in the jobs' states, and plans notifications.

The base class in `core/planner/hooks.py` says when each method is called."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.runs.execution import Execution, Reason
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.chains.graph import blocking_problem
from dkronpy.core.planner.hooks import PlanObserver, RunEnding
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.concurrency import find_wait
from dkronpy.core.values.units import TimeNs, format_whole_seconds
from dkronpy.features.alerts.routing import failed_work, outages
from dkronpy.features.alerts.routing.approvals import announce_request
from dkronpy.features.alerts.routing.batch import plan_notifications
from dkronpy.features.alerts.routing.chains import is_by_hand, leaves_out_failure
from dkronpy.features.alerts.routing.overdue import record_overdue_runs
from dkronpy.features.alerts.routing.work import identify_work
from dkronpy.features.alerts.state.alerts import AlertState


class AlertObserver(PlanObserver):
    def __init__(self, alerts: AlertState) -> None:
        self.alerts = alerts
        for name, run_ids in alerts.scheduler.queue.unapproved.items():
            for run_id in sorted(run_ids):
                announce_request(alerts, alerts.scheduler.runs.placeholder(name, run_id))

    def on_awaiting_approval(self, run: Execution) -> None:
        announce_request(self.alerts, run)

    def on_adopted(self, state: JobState, name: str, job: Job | None) -> JobState:
        scheduler = self.alerts.scheduler
        pending = self.alerts.pending
        # A job that no longer runs has no outage. But on a standby cluster (`hold.active`), all jobs look disabled.
        if not scheduler.other_cluster.is_in_charge and (job is None or job.disabled or job.shadow):
            state = replace(state, outage=None, flapping=None, overlaps=0)
        was_notified = state.told is not None and state.told.after.heard
        if (
            job is None
            and state.kept
            and not scheduler.other_cluster.is_in_charge
            and (finished := scheduler.jobs.get(name))
        ):
            outage = scheduler.state(name).outage  # `state` has already lost it
            if outage is not None and outage.ended and (was_notified or pending.is_pending(outage)):
                self.alerts.finished_jobs[name] = finished, outage
                pending.add((name,), scheduler.now)
        if state.is_broken_or_flapping or was_notified or name in pending.open_jobs or name in pending.awaiting_success:
            pending.add((name,), scheduler.now)
        if job is not None and job.steps:  # they share its urgency, and rest while it is disabled
            pending.add(filter(pending.open_jobs.__contains__, job.steps), scheduler.now)
        if job is not None and job.parents:  # a broken ancestor may block the job, or inherit its urgency
            pending.add(sorted(scheduler.dependents.keys() & pending.open_jobs), scheduler.now)
        return state

    def on_started_late(self, state: JobState, job: Job, fire: TimeNs, run_id: int) -> JobState:
        detail = f"it started {format_whole_seconds(self.alerts.scheduler.now - fire)} late"
        scheduler = self.alerts.scheduler
        work = identify_work(scheduler, job, scheduler.runs[job.name, run_id].first).failure
        problem = outages.RunProblem(OutageKind.LATE, run_id, fire, detail, work=work)
        return outages.record_problem(self.alerts, state, job.name, problem)

    def on_skipped(self, state: JobState, job: Job, result: Execution) -> JobState:
        alerts = self.alerts
        if result.reason == Reason.PAUSED:
            return outages.record_pause_skip(alerts, state, job, result)
        is_overlap = result.reason in (Reason.OVERLAP, Reason.QUEUE_FULL)
        if is_overlap and (alerts.scheduler.is_urgent(job) or not _is_waiting_for_slot(alerts.scheduler, job, result)):
            return outages.record_overlap_skip(alerts, state, job, result)
        return state

    def on_superseded(self, state: JobState, job: Job, result: Execution) -> JobState:
        why = "the next run was due before it could start"
        return outages.record_displaced_run(self.alerts, state, job, result, "replaced", why)

    def on_missed(self, state: JobState, job: Job, result: Execution, *, newest: bool) -> JobState:
        after = outages.record_missed_run(self.alerts, state, job, result)
        return after if newest else outages.reconcile_older_run(self.alerts, job, result, state, after)

    def on_succeeded(self, state: JobState, job: Job, result: Execution) -> JobState:
        return outages.record_duration(self.alerts, state, job.name, result)

    def on_run_ended(
        self, state: JobState, job: Job, run: Run, last: RunEnding | None, *, success: bool, newest: bool
    ) -> JobState:
        alerts = self.alerts
        is_for_past = run.first.is_for_past
        is_rerun = is_for_past and run.first.chain.rerun_at > 0
        if not success:
            if is_rerun and not newest and outages.is_covered(state.outage, OutageKind.FAILED):
                return state  # messages and the dashboard must keep pointing to the newer failure
            killed_by = None if last is None else last.killed_by
            cause = last.cause if last is not None and newest else ""
            after = outages.record_failed_run(alerts, state, job, run, killed_by=killed_by, cause=cause)
            return after if newest else outages.reconcile_older_run(alerts, job, run.first, state, after)
        if leaves_out_failure(alerts.scheduler, run.first, state.outage):
            return replace(state, status=alerts.scheduler.state(job.name).status)
        alerts.unchecked_jobs.extend(step for step in job.steps if alerts.scheduler.state(step).is_broken_or_flapping)
        if state.overlaps:
            state = replace(state, overlaps=0)
        # A run that takes too long keeps the outage open, even after a newer run has succeeded.
        was_awaited = state.status is JobStatus.SUCCESS and state.outage is not None and state.outage.last == run.run_id
        ends_outage = _ends_outage(alerts.scheduler, state, run, newest=newest) if is_for_past else newest
        ends_outage = ends_outage or (was_awaited and not is_rerun)
        if run.env or state.status_work or (state.outage is not None and state.outage.work):
            state, ends_outage = _resolve_work(alerts, state, job, run, newest=newest, ends_outage=ends_outage)
        if not ends_outage:
            return state
        if last is not None and last.result.success and last.result.reason != Reason.NOTHING_TO_DO:
            anomaly = outages.describe_anomaly(job, last.previous_state, last.result)
            if anomaly and not outages.is_covered(state.outage, OutageKind.LATE):
                problem = outages.RunProblem(OutageKind.UNUSUAL, run.run_id, run.ended_at, anomaly)
                return outages.record_problem(alerts, state, job.name, problem)
        past_time = run.first.scheduled_time if is_for_past else 0
        return outages.record_success(alerts, state, job.name, by_hand=is_by_hand(run.first), past_time=past_time)

    def plan(self, batch: Batch, now: TimeNs) -> None:
        record_overdue_runs(self.alerts, batch, now)
        plan_notifications(self.alerts, batch, now)

    def wake_at(self, now: TimeNs) -> TimeNs | None:
        pending = self.alerts.pending
        outbox = self.alerts.outbox
        has_work = outbox.deliveries or outbox.unwritten or pending.is_busy or self.alerts.unchecked_jobs
        return now if has_work else pending.next_batch_time


def _resolve_work(
    alerts: AlertState, state: JobState, job: Job, run: Run, *, newest: bool, ends_outage: bool
) -> tuple[JobState, bool]:
    """Return the state after a success, and whether that ends the outage. `ends_outage` is the answer if the values
    of the runs are left aside."""
    scheduler = alerts.scheduler
    work = identify_work(scheduler, job, run.first)
    if newest:
        state = replace(state, status_work=work.key)
    outage = state.outage
    if outage is None or not (known := failed_work.list_failed_work(scheduler, job.name, outage)):
        return state, ends_outage
    left = failed_work.find_unresolved(known, work, is_newest=newest, newest_counts=ends_outage)
    if not left:
        resolved = tuple(replace(one, is_overtaken=False) for one in outage.work if work.repeats(one))
        return replace(failed_work.as_working(state), outage=replace(outage, work=resolved)), True
    if left != known:
        state = failed_work.with_work(state, outage, left)
        alerts.unchecked_jobs.append(job.name)  # What is left may have been acknowledged, and lapses now.
        alerts.pending.add((job.name,), scheduler.now)
    before = scheduler.state(job.name)  # The scheduler still has the state from before this run's end.
    if before.status in (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED):
        state = replace(state, status=before.status, check=before.check)
    return state, False


def _ends_outage(scheduler: SchedulerState, state: JobState, rerun: Run, *, newest: bool) -> bool:
    """Return whether the success of a rerun or a backfill's run, or of a step after one, shows that the job works.
    `newest` only compares it with runs that have ended, but a newer one may be blocked, skipped or overdue."""
    outage = state.outage
    if outage is None or outage.ended:
        return newest
    if outage.run_id == outage.last == rerun.run_id:  # nothing was wrong, except that this run took too long
        return True
    if outage.blocked_by:
        return newest and blocking_problem(scheduler.state(outage.blocked_by), include_slow=True) is None
    # The scheduler still has the state from before this run's end.
    is_about_later_run = scheduler.state(rerun.job).status_run_id < outage.last != rerun.run_id
    has_failed = (outage.newest or outage.problem) is OutageKind.FAILED
    return newest and (has_failed or not is_about_later_run or rerun.first.rerun_of in (0, outage.last))


def _is_waiting_for_slot(scheduler: SchedulerState, job: Job, skipped: Execution) -> bool:
    """Return whether a scheduled run was skipped because the job's only queued run still waits for a slot in a
    concurrency group. The job then runs as often as its group allows, which is not an outage."""
    if job.name not in scheduler.queue.by_job or (skipped.reason == Reason.QUEUE_FULL and job.queue_limit > 1):
        return False
    blocker = find_wait(scheduler, job, new=False)
    return blocker is not None and blocker.reason is Reason.GROUP_FULL
