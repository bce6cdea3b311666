"""Finds runs that have not started in time or that take too long, and records them as outages of their jobs. No event
announces these problems, so the leader checks all unfinished runs every few seconds."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import last_finished_execution
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.runs.execution import (
    AUTOMATIC_TRIGGERS,
    Execution,
    ExecutionKey,
    ExecutionState,
    Reason,
    Trigger,
)
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.results.counters import DURATION_SAMPLE_SIZE
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import DAY, SECOND, DurationNs, TimeNs, format_duration, format_whole_seconds
from dkronpy.features.alerts.routing import outages
from dkronpy.features.alerts.routing.chains import is_by_hand
from dkronpy.features.alerts.routing.outages import RunProblem, is_covered, is_shadow_job
from dkronpy.features.alerts.routing.waiting_retries import record_waiting_retry
from dkronpy.features.alerts.routing.work import identify_work
from dkronpy.features.alerts.state.alerts import AlertState

CHECK_INTERVAL_NS: Final = 5 * SECOND
QUEUED_EXTRA_GRACE_NS: Final = 3600 * SECOND
"""This time is added to a job's `grace` while its run is queued behind other runs, unless the job is urgent."""
_MIN_DURATION_LIMIT_NS: Final = 600 * SECOND
"""A shorter run never takes too long, unless its job sets `expected`."""
_DEFAULT_DURATION_LIMIT_NS: Final = DAY
"""This limit applies while a job has too few runs to show its usual duration."""
_QUEUED_REASONS: Final = frozenset({Reason.OVERLAP, Reason.GROUP_FULL, Reason.CATCHING_UP})


def record_overdue_runs(alerts: AlertState, batch: Batch, now: TimeNs) -> None:
    """Record outages for overdue runs until the batch (the next commit) is full. The next batch continues."""
    if not alerts.unchecked_jobs:
        if now < alerts.next_overdue_check:
            return
        alerts.unchecked_jobs.extend(alerts.scheduler.runs.in_flight | alerts.scheduler.queue.by_job)
    alerts.next_overdue_check = now + CHECK_INTERVAL_NS  # The pause after a long check leaves room for notifications.
    # A new leader can have more results than one batch takes. Their executions only seem to be running.
    ended = (
        {report.key for report in alerts.scheduler.inbox.ended} if batch.has_room(Cost.RECORD) else set[ExecutionKey]()
    )
    while alerts.unchecked_jobs and batch.has_room(Cost.RECORD):
        _check_job(alerts, batch, alerts.unchecked_jobs.popleft(), ended, now)


def _check_job(alerts: AlertState, batch: Batch, name: str, ended: set[ExecutionKey], now: TimeNs) -> None:
    """Record the job's overdue runs, or that its failure no longer counts. This only changes the job's state."""
    scheduler = alerts.scheduler
    paused = scheduler.is_paused
    if name in scheduler.jobs:
        before = scheduler.state(name)
        after, _ = outages.drop_lapsed_work(alerts, outages.resolve_needless_handler(alerts, before, name), name)
        if after is not before:
            batch.set_state(scheduler.states, name, after)
    for run in _unfinished_runs(scheduler, name):
        for execution in run.executions.values():
            if execution.state.is_final or execution.reason == Reason.ROLLOUT:  # It is not late before its turn.
                continue
            job = None if execution.key in ended else scheduler.job_of(execution)
            if job is None or is_shadow_job(scheduler, job.name):
                continue
            state = scheduler.state(job.name)
            is_running = execution.state is ExecutionState.RUNNING
            if execution.attempt > 1 and not (is_running or scheduler.is_trial_restore):
                is_late = _is_late(scheduler, job, execution, now - execution.not_before)
                if (after := record_waiting_retry(alerts, state, job, run, execution, is_late=is_late)) is not state:
                    batch.set_state(scheduler.states, job.name, after)
                continue
            if paused and not is_running:
                continue
            overdue = _find_problem(alerts, job, execution, now)
            if overdue is None:
                continue
            kind, detail = overdue
            node = "" if execution.reported or execution.node in scheduler.nodes.spools else execution.node
            if _is_recorded(scheduler, job.name, kind, node, by_hand=is_by_hand(run.first)):
                _block_dependents_again(alerts, batch, job, execution)
                continue
            if execution.reason == Reason.NO_TARGET:
                node = outages.find_absent_node(scheduler, state, job)
            where = [execution.node] if execution.node else []
            since = run.run_id if execution.trigger is Trigger.BACKFILL else execution.fire
            problem = RunProblem(kind, run.run_id, since, detail, node, where, by_hand=is_by_hand(run.first))
            problem = problem._replace(work=identify_work(scheduler, job, execution).failure)
            batch.set_state(scheduler.states, job.name, outages.record_problem(alerts, state, job.name, problem))


def _is_recorded(
    scheduler: SchedulerState, name: str, problem: OutageKind, node: str = "", *, by_hand: bool = False
) -> bool:
    """Return whether the job's outage already covers the problem. If the job or a dependent may count failures in a
    row, the outage must also be marked as overdue, because a run that hangs or waits never adds to that count."""
    job = scheduler.known_job(name)
    outage = scheduler.state(name).outage
    if job is None or outage is None or (outage.by_hand and not by_hand) or not is_covered(outage, problem, node):
        return False
    if outage.steps:  # What a step has reported says nothing about the chain's own delay.
        return False
    return outage.overdue or (job.notify.min_failures == 1 and name not in scheduler.dependents)


def _block_dependents_again(alerts: AlertState, batch: Batch, job: Job, execution: Execution) -> None:
    """Update the outage's `noticed` time if the execution has become overdue since then. Dependent jobs that have run
    in between then count as blocked again."""
    scheduler = alerts.scheduler
    state = scheduler.state(job.name)
    if job.name not in scheduler.dependents or state.outage is None:
        return
    if _find_problem(alerts, job, execution, state.outage.noticed) is None:
        batch.set_state(scheduler.states, job.name, replace(state, outage=replace(state.outage, noticed=scheduler.now)))
        alerts.pending.add((job.name,), scheduler.now)


def _unfinished_runs(scheduler: SchedulerState, name: str) -> Iterator[Run]:
    """Yield a job's unfinished runs. Thousands may be queued, so skip the queued runs once the job's outage covers
    their delay, unless the job has dependents."""
    for run_id in scheduler.runs.in_flight.get(name, ()):
        yield scheduler.runs[name, run_id]
    for run_id in scheduler.queue.by_job.get(name, ()):
        if name not in scheduler.dependents and _is_recorded(scheduler, name, OutageKind.LATE):
            break
        yield scheduler.runs[name, run_id]


def _find_problem(alerts: AlertState, job: Job, execution: Execution, now: TimeNs) -> tuple[OutageKind, str] | None:
    """Return the problem of an unfinished execution with a description, or None if it is not overdue."""
    if execution.state is ExecutionState.RUNNING and execution.started is not None:
        if not _is_too_long(alerts.scheduler, job, execution.run_id, execution.started, now):
            return None
        usual = f"expected are at most {format_duration(job.expected)}"
        if not job.expected:
            longest = alerts.scheduler.state(job.name).longest
            earlier = f"earlier runs took at most {format_whole_seconds(longest)}"
            usual = earlier if longest else "no earlier run has succeeded"
        return OutageKind.LONG, f"it has been running for {format_whole_seconds(now - execution.started)}; {usual}"
    if execution.trigger not in AUTOMATIC_TRIGGERS or execution.reason == Reason.NO_REPORT:
        return None  # an external run that has not reported (NO_REPORT) has its own deadline
    if execution.is_for_past:
        return None  # like the backfill or the rerun that it follows, it waits for its turn
    has_had_turn = execution.limits is not None and execution.waited_for and not execution.awaits_slot
    late = now - (execution.not_before if has_had_turn else execution.due)
    if not _is_late(alerts.scheduler, job, execution, late):
        return None
    cause = explain_reason(execution) if execution.awaits_slot else execution.error
    why = f": {cause}" if cause else ""
    return OutageKind.LATE, f"it should have started {format_whole_seconds(late)} ago{why}"


def _is_late(scheduler: SchedulerState, job: Job, unstarted: Execution, delay: DurationNs) -> bool:
    may_queue = unstarted.reason in _QUEUED_REASONS and delay <= job.grace + QUEUED_EXTRA_GRACE_NS
    return delay > job.grace and (not may_queue or scheduler.is_urgent(job))


def _is_too_long(scheduler: SchedulerState, job: Job, run_id: int, started: TimeNs, now: TimeNs) -> bool:
    took = now - started
    if job.expected:
        return took > job.expected
    if job.steps:
        return False  # A chain may wait for approval, and its steps have limits of their own.
    if job.is_external and took > DAY:
        return False  # by then, an external run counts as lost
    state = scheduler.state(job.name)
    if state.longest and state.figures.observed >= DURATION_SAMPLE_SIZE:
        return took > max(2 * state.longest, _MIN_DURATION_LIMIT_NS)
    return took > _DEFAULT_DURATION_LIMIT_NS and _was_due_again(scheduler, job, run_id, started, now)


def _was_due_again(scheduler: SchedulerState, job: Job, run_id: int, started: TimeNs, now: TimeNs) -> bool:
    """Return whether the job was due again since a run began. This exempts services that are started only once."""
    if scheduler.state(job.name).status_run_id > run_id:
        return True
    job = (job.first_step and scheduler.head_of(job)) or job
    if job.dependency is not None:
        ends = [last_finished_execution(scheduler.state(name)) for name in job.dependency.names]
        return any(end is not None and end.finished > max(run_id, started) for end in ends)
    schedule = scheduler.schedule(job)
    after = max(run_id, started)
    return schedule is not None and scheduler.exclusions.next_fire(job, schedule, after, until=now) is not None
