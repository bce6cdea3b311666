"""Carries out triggers when they are due, or cancels them.

A trigger for now is due as soon as the leader sees it. One for a later time waits, and then has to meet the same
conditions as a scheduled run: pause, calendars, whether the job is enabled, and how late it may be.

Waiting for its turn doesn't make a run too late: somebody has asked for it, and no later run makes up for it."""

from itertools import islice

from msgspec.structs import replace

from dkronpy.core.model.job import CatchupPolicy, Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ExecutionKey, Reason, Trigger
from dkronpy.core.planner.admission.fair_queue import Ticket
from dkronpy.core.planner.batch import MAX_TICKETS_PER_BATCH, Batch, Decision
from dkronpy.core.planner.missing_nodes import MAX_FIRES_AWAITING_NODE, find_nodes
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.chain_triggers import as_chain_trigger, end_earlier_try
from dkronpy.core.planner.starting.concurrency import next_queued_run
from dkronpy.core.planner.starting.decisions import apply_decision
from dkronpy.core.planner.state.trigger_table import TriggerLine
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS
from dkronpy.core.values.units import TimeNs


def enqueue_due_triggers(scheduler: SchedulerState, now: TimeNs) -> None:
    """Give the delayed triggers a ticket whose time has come."""
    triggers = scheduler.triggers
    for name, run_id in islice(triggers.take_due(now), MAX_TICKETS_PER_BATCH):
        scheduler.enqueue(triggers.line_up(name, run_id))
    triggers.note_progress(now)


def start_trigger(scheduler: SchedulerState, batch: Batch, ticket: Ticket, *, may_run: bool) -> bool:
    """Carry out the oldest trigger of the ticket's line."""
    now = scheduler.now
    name = ticket.job
    line = scheduler.triggers.lines[name][ticket.source]
    run_id = line.run_ids[0]
    job = scheduler.jobs.get(name)
    if (record := scheduler.triggers.get(name, run_id)) is None:
        pass  # It was cancelled.
    elif scheduler.awaits_edit(name, record.at):
        scheduler.await_backlog(name)
        return True  # The adoption enqueues the ticket again.
    elif job is not None and record.is_planned and record.at > now:
        scheduler.triggers.postpone(name, run_id, record.at)
    elif job is not None and _must_wait(scheduler, job, line, record, may_run=may_run):
        return False
    else:
        _consume_trigger(scheduler, batch, name, run_id, now, scheduler.kills.get(ExecutionKey(name, run_id, 0, "")))
    scheduler.enqueue(scheduler.triggers.advance(line))
    return True


def _must_wait(scheduler: SchedulerState, job: Job, line: TriggerLine, record: TriggerRecord, *, may_run: bool) -> bool:
    """Return whether the trigger would start a run for which there is no room."""
    if record.parents and record.parents[0].job not in job.parents:
        return False  # An edit may have reversed the chain, and then each job would wait for the other.
    has_room = may_run and (bool(record.parents) or not _would_overflow(scheduler, job, line))
    return not has_room and _skip_reason(scheduler, job, record, scheduler.now) is None


def _would_overflow(scheduler: SchedulerState, job: Job, line: TriggerLine) -> bool:
    """Return whether as many of the job's runs wait for a node as may, and it is still worth waiting for the node."""
    queued = len(scheduler.queue.by_job.get(job.name, ()))
    has_node = not (queued or line.node_deadline) or find_nodes(scheduler, job)[1] is None
    if has_node:
        line.node_deadline = 0
    first = next_queued_run(scheduler, job) if queued >= MAX_FIRES_AWAITING_NODE else None
    if first is None or first.reason != Reason.NO_TARGET:
        return False
    if not has_node:
        # The line waits only as long as its first run. Otherwise, each run would wait anew for a node that is gone.
        line.node_deadline = line.node_deadline or first.deadline
    return not line.node_deadline or scheduler.now < line.node_deadline


def cancel_trigger(scheduler: SchedulerState, batch: Batch, key: ExecutionKey, now: TimeNs) -> bool:
    """Cancel the trigger with this key, unless it has been carried out. Return False if the leader has yet to adopt
    its job, or an edit that may be a deletion. The caller must then try again later."""
    name, run_id, attempt, node = key
    record = scheduler.triggers.get(name, run_id)
    if record is None or attempt or node:
        return True
    if scheduler.has_unadopted_edit(name) or (name not in scheduler.jobs and scheduler.awaits_edit(name, record.at)):
        return False
    _consume_trigger(scheduler, batch, name, run_id, now, scheduler.kills[key])
    return True


def _consume_trigger(
    scheduler: SchedulerState, batch: Batch, name: str, run_id: int, now: TimeNs, cancelled_by: str | None = None
) -> None:
    record = scheduler.triggers.pop(name, run_id)
    if (name, run_id) in batch.triggers:  # This batch added the trigger, so the store will never echo it.
        scheduler.triggers.own.discard((name, run_id))
    batch.triggers[name, run_id] = None
    job = scheduler.jobs.get(name)
    if job is None or record.since < job.created:
        return  # The job was deleted with its history.
    if cancelled_by is None and (head := scheduler.head_of(job)) is not None:
        job, record, run_id = head, as_chain_trigger(job, record), scheduler.unused_run_id(head.name, run_id)
    decision = Decision(job, record.at, record.kind, run_id=run_id, env=record.env, origin=record.origin)
    reason = _skip_reason(scheduler, job, record, now) if cancelled_by is None else Reason.CANCELLED
    if reason is None and not end_earlier_try(scheduler, batch, job.name, record):
        reason = Reason.OVERLAP
    apply_decision(scheduler, batch, replace(decision, reason=reason, cancelled_by=cancelled_by or ""), now)


def _skip_reason(scheduler: SchedulerState, job: Job, record: TriggerRecord, now: TimeNs) -> Reason | None:
    """Return why a trigger's time gives no run, or None if it does. That of a request to run now always does. Triggers
    by parents or for a later time follow the rules of schedules."""
    if record.kind is not Trigger.PARENT and not record.is_planned:
        return None
    # A step after a backfill or a rerun is judged by the time that it works for, and waits for the end of a pause.
    past_time = 0 if record.chain is None else record.chain.past_time
    at = past_time or record.at
    if not past_time and scheduler.pause is not None and scheduler.pause.covers(at):
        return Reason.PAUSED
    find_exclusion = scheduler.exclusions.find_for_past if past_time else scheduler.exclusions.find
    if find_exclusion(job, at) is not None:
        return Reason.EXCLUDED
    if job.disabled or not job.is_in_period(at):
        return Reason.DISABLED
    if not record.is_planned:
        return None
    late = now - record.at - scheduler.triggers.waiting_time(record.at)
    if late < ON_TIME_TOLERANCE_NS:
        return None
    if late > job.catchup.longest_window:
        return Reason.OUTSIDE_WINDOW
    return Reason.NOT_WANTED if job.catchup.policy is CatchupPolicy.NONE else None
