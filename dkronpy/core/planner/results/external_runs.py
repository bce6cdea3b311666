"""Tracks external jobs, which another scheduler starts and whose hosts report the runs.

Each fire of such a job waits in the run queue as a placeholder, and is missed if no report arrives. A reported run
replaces the placeholder of its fire. If it matches no fire, it counts as a manual run."""

from functools import partial
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, Trigger, TriggerOrigin
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.batch import Batch, Cost, Decision
from dkronpy.core.planner.results.dependents import remove_from_store
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.host_reports import EXTERNAL_RUN_RETENTION_NS
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires
from dkronpy.core.planner.timing.fires import TOO_LATE_REASONS, next_fire
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import DAY, HOUR, SECOND, DurationNs, TimeNs, format_duration, format_whole_seconds

MAX_EARLY_START_NS: Final = 30 * SECOND
"""How long before its fire a run may start because of a wrong clock, but at most half the time between two fires."""
MAX_AWAITED_FIRE_AGE_NS: Final = HOUR
"""If the leader gets to a fire later than this, for example after downtime, it no longer waits for a report."""
EXTERNAL_RUN_TIMEOUT_NS: Final = DAY
"""After this time, or twice the job's `expected` if that is longer, a run that has not ended is lost."""


def decide_external_fire(run: Execution, decision: Decision, now: TimeNs) -> Execution:
    """Return a placeholder if the fire is to wait for a report, or else its final record. The `decision` is that for a
    normal job. Pauses and exclusions skip the fire, but lateness alone does not."""
    if run.trigger is not Trigger.SCHEDULE:
        why_not = WhyNot(Reason.CANCELLED, "the job runs elsewhere, so it can't be started here")
    elif decision.reason is not None and decision.reason not in TOO_LATE_REASONS:
        why_not = WhyNot(decision.reason, decision.obstacle)
    elif decision.reason is None or (run.count == 1 and now - run.fire <= MAX_AWAITED_FIRE_AGE_NS):
        return replace(run, state=ExecutionState.QUEUED, reason=Reason.NO_REPORT, not_before=now + decision.job.grace)
    else:
        return mark_unreported(run, now)
    return why_not.apply_to(run, ExecutionState.SKIPPED, finished=now)


def mark_unreported(run: Execution, now: TimeNs) -> Execution:
    """Return the record of a fire that no host has reported."""
    waited = format_whole_seconds(now - run.decided)
    error = f"no report came within {waited}" if run.is_waiting else "no report came"
    return replace(
        run, state=ExecutionState.MISSED, reason=Reason.NO_REPORT, error=error, not_before=0, finished=now, env={}
    )


def is_reported(scheduler: SchedulerState, name: str, fire: TimeNs) -> bool:
    """Return whether a host has already reported the run of this fire."""
    executions = (run.first for run in scheduler.runs.of_job(name))
    return any(run.reported and run.fire == fire and run.trigger is Trigger.SCHEDULE for run in executions)


# ---- Reports from hosts.


def apply_reports(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Apply what hosts have reported, while the batch has room. A report waits until the fires before it are
    decided."""
    postponed: list[tuple[str, str]] = []
    while scheduler.reports.unhandled and batch.has_room(Cost.RESULT):
        name, id = scheduler.reports.unhandled.popleft()
        report = scheduler.reports.get((name, id))
        if report is None:
            continue
        if scheduler.awaits_edit(name, report.at):
            postponed.append((name, id))
        else:
            _apply_report(scheduler, batch, name, id, report, now)
    scheduler.reports.unhandled.extendleft(reversed(postponed))


def _apply_report(scheduler: SchedulerState, batch: Batch, name: str, id: str, report: HostReport, now: TimeNs) -> None:
    run = scheduler.runs.get((name, report.run_id))
    job = scheduler.jobs.get(name)
    if run is None:
        if job is None or report.at < job.created or not job.is_external:
            _delete_report(scheduler, batch, name, id)
            return
        if not report.host:  # Only output has arrived so far.
            scheduler.reports.check_later(name, report.run_id, id, now)
            return
        run = _add_reported_run(scheduler, batch, job, id, report, now)
    execution = run.first
    if execution.reported != id:  # Two runs got the same id, which is next to impossible.
        _delete_report(scheduler, batch, name, id)
    elif execution.state.is_final and not (execution.state is ExecutionState.LOST and report.finished is not None):
        return
    elif report.finished is not None:
        scheduler.inbox.ended.append(result_from_report(execution.key, report))
    elif report.lost:
        scheduler.inbox.lost.append((execution.key, report.lost))


def result_from_report(key: ExecutionKey, report: HostReport) -> ExecutionEnded:
    """Convert the report of a finished run to the message that a node would have sent."""
    assert report.finished is not None, "the run has ended"
    state = ExecutionState.SUCCESS if report.success else ExecutionState.FAILED
    result = ExecutionEnded(key, state, report.started, report.finished, report.exit_code, report.error)
    return replace(result, size=report.output_size, usage=report.usage, cause=report.cause)


def _add_reported_run(
    scheduler: SchedulerState, batch: Batch, job: Job, id: str, report: HostReport, now: TimeNs
) -> Run:
    started = report.started or report.finished or report.at
    fire, missed = _match_fire(scheduler, batch, job, report, now)
    execution = Execution(
        job.name,
        report.run_id,
        attempt=1,
        node=report.host,
        state=ExecutionState.RUNNING,
        trigger=Trigger.SCHEDULE if fire else Trigger.MANUAL,
        fire=fire or started,
        decided=now,
        started=report.started,
        epoch=scheduler.epoch,
        origin=TriggerOrigin(report.by, report.at, "" if fire else "report", report.command),
        replaced=("missed: no report came in time",) if missed else (),
        reported=id,
        makes_up_for=missed,
    )
    run = Run([execution])
    state = scheduler.state(job.name)
    if missed and run.run_id < missed == state.status_run_id:  # The job's status now depends on this run instead.
        batch.set_state(scheduler.states, job.name, replace(state, status_run_id=run.run_id))
    scheduler.add_run(run)
    batch.put_run(run)
    batch.decided.append(run.first)
    return run


def _match_fire(scheduler: SchedulerState, batch: Batch, job: Job, report: HostReport, now: TimeNs) -> tuple[int, int]:
    """Find the fire that a run belongs to, and remove its placeholder or record.

    Return the fire, or 0 if the run has none, and the group of the missed record that the run replaces, or 0."""
    started = report.local or report.started or report.finished or report.at
    missed = report.missed
    upcoming = _next_undecided_fire(scheduler, job, started)
    waiting = {run.fire: run for run in scheduler.runs.queued(job.name)}
    open_fires = sorted({*waiting, *upcoming})
    # Prefer the newest open fire that was due when the run started. Otherwise the run may have started early for the
    # next one, unless only its end is known.
    early = early_start_allowance(scheduler.schedule(job), job, started)
    latest = started + min(MAX_CLOCK_SKEW_NS, early)
    until = latest if report.started is None else started + early
    begun = (fire for fire in open_fires if fire <= latest)
    due = [fire for fire in begun if fire <= now + MAX_CLOCK_SKEW_NS or started <= fire + job.grace]
    fire = due[-1] if due else next((fire for fire in open_fires if latest < fire <= until), 0)
    if fire:
        if fire in waiting:
            scheduler.runs.dequeue(waiting[fire])
            batch.drop_run(job.name, waiting[fire].run_id)
        return fire, 0
    # No fire is open. The report may be late for a fire that was recorded as missed, in the history or in the store.
    decided = [run.first for run in scheduler.runs.of_job(job.name)]
    before = [run for run in decided if run.trigger is Trigger.SCHEDULE and run.fire <= latest]
    newest = max(before, key=lambda run: run.fire, default=None)
    if newest is None or newest.fire < missed:
        return missed, missed
    if newest.state is ExecutionState.MISSED and newest.reason == Reason.NO_REPORT and newest.count == 1:
        scheduler.runs.remove_run(job.name, newest.run_id)
        batch.drop_run(job.name, newest.run_id)
        return newest.fire, newest.run_id
    return 0, 0


def _next_undecided_fire(scheduler: SchedulerState, job: Job, started: TimeNs) -> list[TimeNs]:
    """Return the next fire that the leader has not handled, as a list, if a run that `started` then may match it."""
    schedule = scheduler.schedule(job)
    if schedule is None:
        return []
    after = max(scheduler.cursor.decided_until(job.name), job.since)
    early = early_fires(scheduler.state(job.name))
    for fire in iterate_fires(partial(next_fire, job, schedule), after, started + MAX_EARLY_START_NS):
        if not (is_reported(scheduler, job.name, fire) or contains_fire(early, fire)):
            decision = scheduler.exclusions.decide(job, schedule, fire, fire, scheduler.pause)
            return [fire] if decision.reason is None else []
    return []


def early_start_allowance(schedule: Schedule | None, job: Job, started: TimeNs) -> DurationNs:
    """Return how long before its fire a run with this start time may have started."""
    fire = None if schedule is None else next_fire(job, schedule, started)
    following = None if schedule is None or fire is None else next_fire(job, schedule, fire)
    return MAX_EARLY_START_NS if fire is None or following is None else min(MAX_EARLY_START_NS, (following - fire) // 2)


# ---- Runs that have ended, or never will.


def check_external_runs(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Mark overdue external runs as lost, and remove finished ones once no further report is expected."""
    while scheduler.reports.checks and scheduler.reports.checks[0][0] <= now and batch.has_room(Cost.RESULT):
        _, name, run_id, id = scheduler.reports.checks.popleft()
        run = scheduler.runs.get((name, run_id))
        if run is None:
            report = scheduler.reports.get((name, id))
            if report is None:
                continue
            if name not in scheduler.jobs or report.at + EXTERNAL_RUN_TIMEOUT_NS < now:
                _delete_report(scheduler, batch, name, id)
                continue
        elif run.is_complete:
            if _may_leave_store(scheduler, run, now):
                remove_from_store(scheduler, batch, run)
                _delete_report(scheduler, batch, name, id)
                continue
        elif (execution := run.first).reported and (error := _lost_reason(scheduler, execution, now)):
            scheduler.inbox.lost.append((execution.key, error))
        scheduler.reports.check_later(name, run_id, id, now)


def _may_leave_store(scheduler: SchedulerState, run: Run, now: TimeNs) -> bool:
    """Return whether the history has the run, and neither a repeated report nor its fire can still arrive."""
    head = scheduler.timeline.peek()
    is_decided = run.job not in scheduler.backlogs and (head is None or head[0] > run.first.fire)
    is_old = run.ended_at + EXTERNAL_RUN_RETENTION_NS <= now
    return run.is_fully_archived and is_old and (is_decided or scheduler.job_of(run.first) is None)


def _lost_reason(scheduler: SchedulerState, execution: Execution, now: TimeNs) -> str:
    """Return why a run that has not ended is lost, or "" if it may still end."""
    job = scheduler.job_of(execution)
    if job is None:
        return "the job was deleted before the run ended"
    timeout = max(EXTERNAL_RUN_TIMEOUT_NS, 2 * job.expected)
    if now - (execution.started or execution.decided) <= timeout:
        return ""
    return f"{execution.node} has not reported its end within {format_duration(timeout)}"


def _delete_report(scheduler: SchedulerState, batch: Batch, name: str, id: str) -> None:
    if scheduler.reports.pop((name, id), None) is not None:
        batch.handled_requests.add(("hostreports", (name, id)))
