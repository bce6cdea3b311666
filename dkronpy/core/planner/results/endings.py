"""Applies the results that nodes report: ends and counts executions, plans retries, and ends runs.

A finished run stays in the store until the history (the database of past runs) holds it. A "check" is a job whose exit
code is a Nagios status."""

import heapq
from itertools import islice

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.model.runs.explanation import REPLACED_ERROR
from dkronpy.core.model.runs.stops import is_stop_explanation
from dkronpy.core.options.checks import is_check
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.hooks import RunEnding
from dkronpy.core.planner.missing_nodes import executor_obstacle
from dkronpy.core.planner.reassign import find_stand_ins, reassign
from dkronpy.core.planner.results.absences import excuse, has_other_nodes, record_absence
from dkronpy.core.planner.results.counters import count_execution
from dkronpy.core.planner.results.dependents import remember_dependents, remove_from_store
from dkronpy.core.planner.results.executions import adds_to_result, mark_lost, plan_retry, with_result
from dkronpy.core.planner.results.partial_runs import find_still_broken, leaves_out_nodes, with_broken_nodes
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.planner.timing.fires import has_one_fire_left, next_fire
from dkronpy.core.planner.timing.follow_ups import keep_earlier_work
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs

MAX_POSTPONED_RESULTS = 500
"""A batch that one large run has filled still takes more results of that run. This limits the search for them."""


def apply_results(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Apply the results and starts in the inbox, while the batch has room."""
    inbox = scheduler.inbox
    postponed: list[ExecutionEnded] = []
    while inbox.ended and len(postponed) < MAX_POSTPONED_RESULTS:
        report = inbox.ended.popleft()
        if batch.has_room(Cost.RESULT, scheduler.runs.of_execution(report.key)):
            _apply_result(scheduler, batch, report, now)
        else:
            postponed.append(report)
            if batch.is_closed:
                break
    inbox.ended.extendleft(reversed(postponed))
    while inbox.lost and batch.has_room(Cost.RESULT, scheduler.runs.of_execution(inbox.lost[0][0])):
        key, error = inbox.lost.popleft()
        execution = scheduler.runs.execution(key)
        if execution is not None and not execution.state.is_final:
            if execution.is_unsent and execution.attempt == 1 and (job := scheduler.job_of(execution)) is not None:
                lost = record_absence(scheduler, job, execution, now)
            else:
                lost = mark_lost(execution, now, error, job_is_check=_is_check(scheduler, execution))
            end_execution(scheduler, batch, lost, now)
    _apply_starts(scheduler, batch, now)


def _apply_starts(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Mark the executions as running that have not ended soon after their start."""
    inbox = scheduler.inbox
    due = (key for key, report in inbox.started.items() if report.at + inbox.start_report_delay <= now)
    # Only look at about as many as can fit, because a search through thousands would slow every batch down.
    for key in list(islice(due, batch.max_changes + MAX_POSTPONED_RESULTS)):
        if not batch.has_room(Cost.RECORD, scheduler.runs.of_execution(key)):
            if batch.is_closed:
                break
            continue
        report = inbox.started.pop(key)
        execution = scheduler.runs.execution(key)
        if execution is not None and execution.state is ExecutionState.DISPATCHED:
            scheduler.nodes.start_failures.clear_node(execution.node)
            replace_execution(scheduler, batch, replace(execution, state=ExecutionState.RUNNING, started=report.at))
            if key in scheduler.kills:  # A kill that reached the node before the dispatch has had no effect.
                scheduler.kills.unhandled.append(key)


def _apply_result(scheduler: SchedulerState, batch: Batch, report: ExecutionEnded, now: TimeNs) -> None:
    # With an end in the future, later executions would not count as newer.
    if report.finished > now + MAX_CLOCK_SKEW_NS:
        report = replace(report, finished=now)
    scheduler.inbox.started.pop(report.key, None)
    execution = scheduler.runs.execution(report.key)
    if execution is not None and execution.state is ExecutionState.DISPATCHED:
        if report.started is not None:
            scheduler.nodes.start_failures.clear_node(execution.node)
        elif report.was_declined:
            scheduler.nodes.start_failures.note_declined(report, now)
            if reassign(scheduler, batch, execution, report.error):
                execution = None
    if execution is None:
        batch.late_reports.append(report)
    elif execution.state.is_final and not adds_to_result(execution, report):
        batch.repeated_results.append((execution, report))
    else:
        job = scheduler.job_of(execution)
        if (
            is_idle := job is not None
            and report.state is ExecutionState.FAILED
            and report.exit_code in job.nothing_to_do
            and not report.stopped_early
        ):
            error = "" if is_stop_explanation(report.error) else report.error
            report = replace(report, state=ExecutionState.SUCCESS, error=error)
        returned = scheduler.runs[execution.job, execution.run_id].returned_chars if report.data else 0
        result = with_result(execution, report, returned_chars=returned, job_is_check=_is_check(scheduler, execution))
        if is_idle and result.success:
            result = replace(result, reason=Reason.NOTHING_TO_DO)
        if execution.state.is_final:
            results = batch.results if execution.state is ExecutionState.LOST else batch.repeated_results
            results.append((result, report))
            replace_execution(scheduler, batch, result)
        else:
            end_execution(scheduler, batch, result, now, report)


def _is_check(scheduler: SchedulerState, execution: Execution) -> bool:
    job = scheduler.job_of(execution)
    return job is not None and is_check(job.executor_config)


def end_execution(
    scheduler: SchedulerState, batch: Batch, result: Execution, now: TimeNs, report: ExecutionEnded | None = None
) -> None:
    """Record a result and what follows from it: counters, and a retry or the end of the run."""
    killed_by = scheduler.kills.pop(result.key, None)
    if killed_by is not None:
        if result.state is ExecutionState.KILLED:  # An empty name means that a newer run has replaced this one.
            result = replace(result, ended_by=killed_by, error=result.error if killed_by else REPLACED_ERROR)
        elif result.state in (ExecutionState.LOST, ExecutionState.SKIPPED):
            # If the node of a lost one returns, this is the sign to kill it after all.
            result = replace(result, ended_by=killed_by)
        scheduler.kills.forced.discard(result.key)
        batch.handled_requests.add(("kills", result.key))
    run = scheduler.runs[result.job, result.run_id]
    job = scheduler.job_of(result)
    refused = report is not None and report.refused
    if report is not None and report.state is ExecutionState.SUCCESS:  # The work is done, even if its data was lost.
        next_attempt, no_retry_reason = None, ""
    else:
        next_attempt, no_retry_reason = _next_attempt(scheduler, run, job, result, now, refused=refused)
    if next_attempt is not None and killed_by is not None:  # It has failed just before its kill arrived.
        next_attempt = None
        no_retry_reason = "no attempt follows, because it was being killed"
    if no_retry_reason:
        result = replace(result, error="; ".join(filter(None, (result.error, no_retry_reason))))
    batch.results.append((result, report))
    run.put(result)
    before = scheduler.state(result.job)
    if job is not None and result.state is not ExecutionState.SKIPPED:
        state = count_execution(before, result, scheduler.digest_position(job.name))
        if result.success and result.reason != Reason.NOTHING_TO_DO:
            state = scheduler.observer.on_succeeded(state, job, result)
        batch.set_state(scheduler.states, job.name, state)
        if next_attempt is not None:
            run.put(next_attempt)
            heapq.heappush(scheduler.runs.retries, (next_attempt.not_before, next_attempt.key))
    if run.is_complete:
        _end_run(scheduler, batch, run, job, RunEnding(result, before, killed_by, report.cause if report else ""))
    batch.put_run(run)


def _next_attempt(
    scheduler: SchedulerState, run: Run, job: Job | None, failed: Execution, now: TimeNs, *, refused: bool
) -> tuple[Execution | None, str]:
    """Return the next attempt after a failed one, or why none follows although the job allows it."""
    if job is None or failed.success or failed.steps is not None or failed.reason not in ("", Reason.NO_TARGET):
        return None, ""
    if failed.state is ExecutionState.MISSED and sum(each.attempt == 1 for each in run.executions.values()) > 1:
        return None, ""  # A second execution on one of the other nodes would only hide that this one was left out.
    stand_ins = find_stand_ins(scheduler, job, failed)
    next_attempt = plan_retry(job, failed, stand_ins, now, scheduler.epoch, refused=refused, used_keys=run.executions)
    if next_attempt is None:
        return None, ""
    if run.is_full:
        run.drop_retried_executions()
    if run.is_full:
        return None, f"no attempt follows, because this run can have at most {len(run.executions)} executions"
    return next_attempt, ""


def _end_run(scheduler: SchedulerState, batch: Batch, run: Run, job: Job | None, last: RunEnding) -> None:
    """End a run whose last execution has ended: free its slot, and set the job's status."""
    scheduler.runs.end_run(run)
    scheduler.chain_runs.note_end(run)
    if job is None:
        return
    if not run.may_have_run:
        if run.first.counts_as_missed:
            batch.set_state(scheduler.states, job.name, _state_after_miss(scheduler, job, run.first))
        return
    state = scheduler.state(job.name)
    status = run.status()
    success = status is JobStatus.SUCCESS
    newest = _is_newest(state, run.first)
    is_partial = leaves_out_nodes(scheduler, job, run)
    still_broken = find_still_broken(state, run) if is_partial else ()
    if newest and not (success and still_broken):
        run_id = min(run.run_id, scheduler.now)  # A run that started early must not hide later ones.
        state = _with_status(state, job, run.first, status, run_id)
        if state.check or any(execution.check for execution in run.executions.values()):
            state = replace(state, check=run.worst_check_status())
    # A rerun that mends only some of the failed nodes is neither a recovery nor another failure.
    if (success and not still_broken) or not all(execution.success for execution in run.last_attempts()):
        state = scheduler.observer.on_run_ended(state, job, run, last, success=success, newest=newest)
    if still_broken or (newest and not success):
        state = with_broken_nodes(state, run, still_broken)
    is_done = success and not is_partial and not (state.outage and state.outage.awaits_other_work)
    if is_done and job.ephemeral and not _is_fire_of_predecessor(scheduler, job, run.first):
        state = replace(state, spent=True)
        scheduler.timeline.remove(job.name)
    if state.earlier_work:
        state = keep_earlier_work(state, scheduler.runs.of_job(job.name))
    batch.set_state(scheduler.states, job.name, state)
    remember_dependents(scheduler, run, job)


def _is_fire_of_predecessor(scheduler: SchedulerState, job: Job, run: Execution) -> bool:
    """Return whether the run is for an earlier definition: the job has since got a time for a follow-up, or the leader
    followed that definition until it saw the edit. That may be a deleted job with the same name."""
    state = scheduler.state(job.name)
    if state.has_earlier_work(run.fire):
        return True
    has_follow_up = run.fire <= job.since and has_one_fire_left(job)
    is_doubtful = has_follow_up or run.fire < job.created or run.fire in state.settled
    if run.trigger is not Trigger.SCHEDULE or not is_doubtful:
        return False
    schedule = scheduler.schedule(job)
    return schedule is None or next_fire(job, schedule, run.fire - 1) != run.fire


def _is_newest(state: JobState, run: Execution) -> bool:
    """Return whether the run's result becomes the job's status. A rerun ranks by the time that it works for. A
    backfill does not hide the failure of a later time."""
    if run.is_for_past:
        is_older = run.chain_time < (state.status_time or state.status_run_id)
        if run.chain.rerun_at:
            return run.rerun_of == state.status_run_id or not is_older
        if is_older and state.status in (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED):
            return False
    if max(run.run_id, run.last) >= state.status_run_id:
        return True
    return state.status_for_past and 0 < state.status_time < run.chain_time


def _with_status(state: JobState, job: Job, run: Execution, status: JobStatus, run_id: int) -> JobState:
    if run.origin is None:
        time = 0
    elif run.chain.by_hand:
        time = state.status_time or state.status_run_id or job.created
    else:
        time = min(run.chain_time, run.decided)
    return replace(state, status=status, status_run_id=run_id, status_time=time, status_for_past=run.is_for_past)


def skip_if_refused(scheduler: SchedulerState, batch: Batch, job: Job, execution: Execution, now: TimeNs) -> bool:
    """Move or skip an unstarted execution that its node's newly announced limits forbid, and return whether that was
    so. A retry is still sent, so that the node's refusal explains why the failed run has no further attempt."""
    limits = scheduler.nodes.limits.by_node.get(execution.node)
    reason = "" if limits is None else limits.refusal(job.executor, job.executor_config)
    if not reason or execution.attempt > 1 or execution.key in scheduler.kills:
        return False
    if reassign(scheduler, batch, execution, reason):
        return True
    if has_other_nodes(scheduler, execution):
        end_execution(scheduler, batch, excuse(execution, f"{execution.node} refuses the job: its {reason}", now), now)
    else:
        missing = WhyNot(Reason.NO_TARGET, executor_obstacle(job, [(execution.node, reason)]))
        result = missing.apply_to(execution, ExecutionState.SKIPPED, finished=now)
        end_execution(scheduler, batch, result, now)
        count_missed(scheduler, batch, result)
    return True


def count_missed(scheduler: SchedulerState, batch: Batch, result: Execution) -> None:
    """Count a run that should have taken place and did not. The job counts as failed until a newer run succeeds. Its
    check status doesn't change."""
    job = scheduler.job_of(result)
    if job is not None:
        state = _state_after_miss(scheduler, job, result)
        batch.set_state(scheduler.states, job.name, count_execution(state, result, scheduler.digest_position(job.name)))


def _state_after_miss(scheduler: SchedulerState, job: Job, result: Execution) -> JobState:
    """Return the job's state after a missed run, which is not counted yet."""
    state = scheduler.state(job.name)
    run_id = max(result.run_id, result.last)
    newest = _is_newest(state, result)
    if newest:
        state = _with_status(state, job, result, JobStatus.FAILED, run_id)
    after = scheduler.observer.on_missed(state, job, result, newest=newest)
    if result.only is None:
        return after
    run = Run([result])
    return with_broken_nodes(after, run, find_still_broken(state, run))


def replace_execution(scheduler: SchedulerState, batch: Batch, execution: Execution) -> None:
    run = scheduler.runs[execution.job, execution.run_id]
    run.put(execution)
    batch.put_run(run)


def remove_archived_runs(scheduler: SchedulerState, batch: Batch) -> None:
    """Remove the runs that the history now holds, and whose reports (mails, webhooks) have been sent."""
    while scheduler.inbox.archived and batch.has_room(Cost.RECORD):
        execution = scheduler.inbox.archived.popleft()
        key = execution.key
        run = scheduler.runs.of_execution(key)
        # A late result may have replaced `lost`, and the history doesn't have it yet.
        if run is None or run.executions.get(key) != execution:
            continue
        run.archived.add(key)
        if (run.external or run.is_in_open_chain) and key in run.reports_sent:  # The next leader must know.
            batch.put_run(run)
        if run.may_leave_store:
            remove_from_store(scheduler, batch, run)
