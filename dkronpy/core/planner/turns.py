"""Fills the rest of a batch with the work that is due, one turn of the fair queue after another."""

from typing import Final

from dkronpy.core.planner.admission.control import AdmissionResult
from dkronpy.core.planner.admission.fair_queue import URGENT, Flow, Rank, Ticket, Work
from dkronpy.core.planner.admission.load import NODE_QUEUE_NS, Bottleneck
from dkronpy.core.planner.batch import MAX_TICKETS_PER_BATCH, Batch, Cost
from dkronpy.core.planner.definitions.adoption import catch_up
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.attempts import start_retry
from dkronpy.core.planner.starting.backfills import start_backfill_run
from dkronpy.core.planner.starting.due_fires import DueFires
from dkronpy.core.planner.starting.queued import start_queued_run
from dkronpy.core.planner.starting.triggers import start_trigger

_START: Final = {
    Work.TRIGGER: start_trigger,
    Work.RETRY: start_retry,
    Work.QUEUED_RUN: start_queued_run,
    Work.BACKLOG: catch_up,
    Work.BACKFILL: start_backfill_run,
}
"""Each does a ticket's work, and enqueues the job's next. Unless it `may_run`, it only does what needs no new run, such
as recording a miss. It returns False if the ticket has to go on waiting."""


def take_turns(scheduler: SchedulerState, batch: Batch) -> None:
    """Serve the queue while the batch has room, and note what the remaining work waits for."""
    queue = scheduler.fair_queue
    for _ in range(MAX_TICKETS_PER_BATCH):
        if (ticket := queue.pop_deferred(scheduler.now)) is None:
            break
        queue.push(scheduler.flow_of(ticket), ticket, scheduler.now)
    queue.open_flows()
    fires = DueFires(scheduler, batch)
    has_all_fires = fires.enqueue()
    limited_by = _serve(scheduler, batch, fires)
    # Backlogs and backfills are late by nature, so they don't make the cluster count as behind.
    is_late = any(queue.sizes[work] for work in (Work.TRIGGER, Work.RETRY, Work.QUEUED_RUN))
    has_leftovers = is_late or scheduler.timeline.is_due(scheduler.now)
    scheduler.load.finish_batch(has_leftovers=has_leftovers, limited_by=limited_by if has_all_fires else None)


def _serve(scheduler: SchedulerState, batch: Batch, fires: DueFires) -> Bottleneck | None:
    """Return what the remaining tickets wait for, or None if the next batch can go on at once."""
    queue = scheduler.fair_queue
    limited_by = None
    turns = 0
    while (turn := queue.peek()) is not None:
        if turns == MAX_TICKETS_PER_BATCH or not batch.has_room(Cost.RESULT) or fires.ends_batch:
            return None
        flow, ticket, rank = turn
        admission = _admit_ticket(scheduler, ticket, rank)
        if admission is Bottleneck.NODES and _is_passed_over(scheduler, flow, ticket):
            admission = _admit_ticket(scheduler, ticket, URGENT)
        if isinstance(admission, Bottleneck):
            if (current := scheduler.flow_of(ticket)) == flow:
                queue.close(flow)
                limited_by = limited_by or admission
            else:  # The others in this flow don't wait for the same: it is shared, or the job has been edited.
                turns += 1
                queue.push(current, ticket, queue.pop(flow, scheduler.now))
            continue
        turns += 1
        since = queue.pop(flow, scheduler.now)
        may_run = admission is AdmissionResult.ADMITTED
        if ticket.work is Work.FIRE:
            is_done = fires.decide(ticket, may_run=may_run)
        else:
            is_done = _START[ticket.work](scheduler, batch, ticket, may_run=may_run)
        if not is_done:
            queue.defer(ticket, since, scheduler.now)
        fires.enqueue_next()
    return limited_by or (Bottleneck.NODES if queue.deferred else None)


def _is_passed_over(scheduler: SchedulerState, flow: Flow, ticket: Ticket) -> bool:
    """Return whether a run on several nodes has waited long enough to use the headroom of urgent runs. Busy nodes may
    never all have room in the same batch, because runs on a single node take it at once."""
    if ticket.work is Work.RETRY or scheduler.now - scheduler.fair_queue.last_turn_at(flow) < NODE_QUEUE_NS:
        return False
    job = scheduler.known_job(ticket.job)
    return job is not None and scheduler.nodes.candidates.for_job(job).limit > 1


def _admit_ticket(scheduler: SchedulerState, ticket: Ticket, rank: Rank) -> AdmissionResult | Bottleneck:
    job = scheduler.known_job(ticket.job)
    if job is None:
        return AdmissionResult.ADMITTED  # It was deleted, so nothing will run.
    if ticket.work is not Work.RETRY:
        return scheduler.admit(job, rank)
    # A retry's run is in flight already. If its node is absent, it must count as dispatched, so that it can be lost.
    _job, _group, _attempt, node = ticket.execution
    return (
        node in scheduler.nodes.spools and scheduler.load.find_bottleneck([node], 1, rank.importance)
    ) or AdmissionResult.ADMITTED
