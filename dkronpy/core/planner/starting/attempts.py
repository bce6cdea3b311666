"""Dispatches the attempts of runs that are already decided: retries, and dispatches that their nodes never got.

After an outage, thousands of retries can be due at once. They wait in the leader while their node is busy, because
urgent runs could not overtake them on the node."""

import heapq
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job, tried_definition
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.planner.admission.fair_queue import Ticket
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.missing_nodes import unsent_deadline
from dkronpy.core.planner.reassign import reassign, reassign_retry
from dkronpy.core.planner.results import endings
from dkronpy.core.planner.results.absences import is_required, record_absence
from dkronpy.core.planner.results.dependents import remove_from_store
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.concurrency import next_queued_run
from dkronpy.core.planner.starting.decisions import dispatch_execution
from dkronpy.core.planner.starting.gate import GateAnswer, ask_gate, find_reopening
from dkronpy.core.planner.starting.slots import waits_for_slot
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires, pack_fires
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import MINUTE, TimeNs

ABSENCE_CHECK_INTERVAL_NS: Final = MINUTE
"""How often an execution that waits for its node or at the gate checks whether it is in the way of other runs."""


def enqueue_due_retries(scheduler: SchedulerState, now: TimeNs) -> None:
    retries = scheduler.runs.retries
    while retries and retries[0][0] <= now:
        key = heapq.heappop(retries)[1]
        scheduler.enqueue(Ticket.for_retry(key))


def start_retry(scheduler: SchedulerState, batch: Batch, ticket: Ticket, *, may_run: bool) -> bool:
    key = ticket.execution
    execution = scheduler.runs.execution(key)
    if execution is None or not (execution.state is ExecutionState.QUEUED or execution.is_unsent):
        return True  # It has ended while it waited.
    if not (may_run and batch.has_room(Cost.RESULT, scheduler.runs.of_execution(key))):
        return False
    scheduler.inbox.resend.pop(key, None)  # If its node has just reconnected, it must not get the retry twice.
    send = take_slot if execution.awaits_slot else _resend if execution.is_unsent else _send_retry
    send(scheduler, batch, execution, scheduler.now)
    return True


def take_slot(scheduler: SchedulerState, batch: Batch, waiting: Execution, now: TimeNs) -> None:
    """End an execution's wait for a slot. From here on it is like any other that is unsent: it has to pass the gate,
    and waits if its node is absent."""
    unsent = replace(waiting, state=ExecutionState.DISPATCHED, reason="", waited_for=waiting.reason, not_before=now)
    endings.replace_execution(scheduler, batch, unsent)
    if unsent.node not in scheduler.nodes.spools and (job := scheduler.job_of(unsent)) is not None:
        dispatch_execution(scheduler, batch, job, unsent)  # This tells the leader to look out for the node.
    _resend(scheduler, batch, unsent, now)


def _send_retry(scheduler: SchedulerState, batch: Batch, retry: Execution, now: TimeNs) -> None:
    job = scheduler.job_of(retry)
    if job is None:
        result = replace(retry, state=ExecutionState.KILLED, finished=now, error="the job was deleted")
        endings.end_execution(scheduler, batch, result, now)
    elif _pass_gate(scheduler, batch, job, retry, now) and not waits_for_slot(scheduler, batch, retry):
        spool = scheduler.nodes.spools.get(retry.node, "")
        sent = replace(_as_sent(retry, spool), epoch=scheduler.epoch)
        endings.replace_execution(scheduler, batch, sent)
        if not reassign_retry(scheduler, batch, job, sent):
            dispatch_execution(scheduler, batch, job, sent)


def resend_dispatches(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Send the dispatches that their nodes don't have, unless it is too late."""
    resend = scheduler.inbox.resend
    # A node's refusal may still wait in the inbox. It will reassign the execution, so sending the dispatch again would
    # start it on two nodes.
    reported = {report.key for report in scheduler.inbox.ended} if resend else ()
    while resend and batch.has_room(Cost.RESULT, scheduler.runs.of_execution(next(iter(resend)))):
        key = next(iter(resend))
        del resend[key]
        execution = scheduler.runs.execution(key)
        if execution is None or execution.state is not ExecutionState.DISPATCHED or key in reported:
            continue
        if execution.attempt > 1 and execution.is_unsent:  # It came due while its node was absent.
            scheduler.enqueue(Ticket.for_retry(key))
        else:
            _resend(scheduler, batch, execution, now)


def _resend(scheduler: SchedulerState, batch: Batch, execution: Execution, now: TimeNs) -> None:
    job = scheduler.job_of(execution) or tried_definition(scheduler.state(execution.job))
    if execution.is_unsent and execution.attempt == 1 and _handle_absence(scheduler, batch, job, execution, now):
        return
    spool = scheduler.nodes.spools.get(execution.node)
    if spool is None or execution.spool not in ("", spool):
        return  # The node has disconnected. It will list its executions when it reconnects.
    if job is None:
        _withdraw_for_deleted_job(scheduler, batch, execution, now)
        return
    if not _pass_gate(scheduler, batch, job, execution, now):
        return
    if endings.skip_if_refused(scheduler, batch, job, execution, now):
        return
    fault = scheduler.nodes.start_failures.without_runner.get(execution.node)
    if fault and reassign(scheduler, batch, execution, fault):
        return
    if not execution.was_sent:
        if waits_for_slot(scheduler, batch, execution):
            return
        execution = _as_sent(execution, spool)
        endings.replace_execution(scheduler, batch, execution)
    dispatch_execution(scheduler, batch, job, execution)


def _handle_absence(scheduler: SchedulerState, batch: Batch, job: Job | None, unsent: Execution, now: TimeNs) -> bool:
    """If an unsent execution's node is out of service, move, hold or end the execution, and return True."""
    if job is None:
        _withdraw_for_deleted_job(scheduler, batch, unsent, now)
        return True
    try:
        matches = scheduler.nodes.candidates.for_job(job, unsent.only)
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return False
    node = unsent.node
    is_unknown = not (is_required(job, unsent) or scheduler.nodes.candidates.knows(node))
    if node in matches.alive or node in dict(matches.refusing) or is_unknown:
        return False
    if reassign(scheduler, batch, unsent, "it was drained" if node in matches.drained else "it was away"):
        return True
    is_alone = len(scheduler.runs[unsent.job, unsent.run_id].executions) == 1
    if node in matches.awaited:
        until = unsent_deadline(scheduler, job, unsent)
        answer = ask_gate(scheduler, job, unsent)
        if answer is not None and answer.state.is_final and now < until:
            endings.end_execution(scheduler, batch, answer.apply_to(unsent, now), now)
            return True
        if now < until and not _is_in_the_way(scheduler, job, unsent, now):
            heapq.heappush(scheduler.runs.retries, (min(until, now + ABSENCE_CHECK_INTERVAL_NS), unsent.key))
            return True
    elif node in scheduler.nodes.spools and is_alone and not is_required(job, unsent):
        return False  # The run is in flight on its only node, which finishes what it has.
    endings.end_execution(scheduler, batch, record_absence(scheduler, job, unsent, now), now)
    return True


def _is_in_the_way(scheduler: SchedulerState, job: Job, unsent: Execution, now: TimeNs) -> bool:
    """Return whether an execution has waited long enough for its node to restart, and now holds up other runs, or
    the alert about its own run's failure on another node."""
    if now - unsent.released_at < ABSENCE_CHECK_INTERVAL_NS:
        return False
    groups = scheduler.queue.run_groups(job)
    return (
        (not job.may_overlap and next_queued_run(scheduler, job) is not None)
        or (bool(groups) and scheduler.queue.has_waiters(groups, scheduler.jobs))
        or not scheduler.admission.has_share(job, importance=0)
        or any(map(_has_failed, scheduler.runs[unsent.job, unsent.run_id].last_attempts()))
    )


def _has_failed(execution: Execution) -> bool:
    state = execution.state
    return state.is_final and state.may_have_run and state is not ExecutionState.SUCCESS


def _withdraw_for_deleted_job(scheduler: SchedulerState, batch: Batch, execution: Execution, now: TimeNs) -> None:
    """Skip an execution that its node never got, and whose job is gone.

    A fire that a wrong clock has dispatched early is forgotten instead. Its record would outlive the job's
    history, and a new job of this name must be able to run the fire when it is due."""
    run = scheduler.runs[execution.job, execution.run_id]
    state = scheduler.state(execution.job)
    early = early_fires(state)
    is_sole_execution = execution.trigger is Trigger.SCHEDULE and execution.attempt == len(run.executions) == 1
    if state.early is not None and is_sole_execution and execution.fire > now and contains_fire(early, execution.fire):
        others = replace(state.early, fires=pack_fires(fire for fire in early if fire != execution.fire))
        batch.set_state(scheduler.states, execution.job, replace(state, early=others))
        scheduler.runs.end_run(run)
        remove_from_store(scheduler, batch, run)
    else:
        endings.end_execution(
            scheduler, batch, WhyNot(Reason.DELETED).apply_to(execution, ExecutionState.SKIPPED, finished=now), now
        )


def _pass_gate(scheduler: SchedulerState, batch: Batch, job: Job, execution: Execution, now: TimeNs) -> bool:
    """Return whether the execution may be dispatched now. Otherwise, end it or hold it back."""
    if execution.key in scheduler.kills:
        result = killed_before_start(execution, now)
    elif (answer := ask_gate(scheduler, job, execution)) is None:
        return True
    elif answer.state.is_final:
        result = answer.apply_to(execution, now)
    elif answer.why_not.reason is Reason.EXCLUDED and _is_in_the_way(scheduler, job, execution, now):
        result = answer.why_not.apply_to(execution, ExecutionState.MISSED, finished=now)
    else:
        _hold(scheduler, batch, job, execution, answer)
        return False
    endings.end_execution(scheduler, batch, result, now)
    return False


def _hold(scheduler: SchedulerState, batch: Batch, job: Job, execution: Execution, answer: GateAnswer) -> None:
    """Keep the execution unsent, with the reason, until the gate may have another answer."""
    held = answer.why_not.apply_to(replace(execution, spool=""), execution.state, not_before=execution.not_before)
    if held != execution:
        endings.replace_execution(scheduler, batch, held)
    times = answer.deadline, find_reopening(scheduler, job), scheduler.now + ABSENCE_CHECK_INTERVAL_NS
    scheduler.gate_timers.set(execution.key, min(filter(None, times)))


def _as_sent(execution: Execution, spool: str) -> Execution:
    if execution.reason:  # It was held back.
        execution = replace(execution, reason="", error="", obstacle=None)
    return replace(execution, state=ExecutionState.DISPATCHED, spool=spool)


def killed_before_start(execution: Execution, now: TimeNs) -> Execution:
    if execution.awaits_slot and execution.attempt == 1:
        return WhyNot(Reason.CANCELLED).apply_to(execution, ExecutionState.SKIPPED, finished=now)
    error = f"ended while it waited for its {'next attempt' if execution.attempt > 1 else 'node'}"
    return replace(execution, state=ExecutionState.KILLED, finished=now, error=error)
