"""The planner's entry point, which computes the leader's next batch from the scheduler state and the time."""

from msgspec.structs import replace

from dkronpy.core.planner.admission.load import HEARTBEAT_INTERVAL_NS, STALL_NS
from dkronpy.core.planner.batch import MAX_BATCH_BYTES, Batch, Cost, max_batch_bytes
from dkronpy.core.planner.definitions.adoption import adopt_edits
from dkronpy.core.planner.definitions.former_steps import tidy_chains
from dkronpy.core.planner.definitions.purging import purge_deleted_jobs, reset_cleared_counters
from dkronpy.core.planner.inputs import take_inputs
from dkronpy.core.planner.results import endings
from dkronpy.core.planner.results.dependents import start_dependents
from dkronpy.core.planner.results.external_runs import apply_reports, check_external_runs
from dkronpy.core.planner.results.imported_runs import count_imported
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.approvals import apply_answers, end_outdated_requests
from dkronpy.core.planner.starting.attempts import enqueue_due_retries, resend_dispatches
from dkronpy.core.planner.starting.backfills import check_backfills
from dkronpy.core.planner.starting.kills import apply_kills
from dkronpy.core.planner.starting.queued import start_queued
from dkronpy.core.planner.starting.rollouts import fill_slots
from dkronpy.core.planner.starting.steps import advance_chains
from dkronpy.core.planner.starting.trials import plan_trials
from dkronpy.core.planner.starting.triggers import enqueue_due_triggers
from dkronpy.core.planner.turns import take_turns
from dkronpy.core.values.units import TimeNs

MAX_SMALL_RUN_BYTES = MAX_BATCH_BYTES // 4
"""After a full batch, the next only handles runs up to this size, so that a run on many nodes can't starve others."""
RESERVED_CHANGES = 4
"""Changes that only the fair queue may use. Other phases sometimes change more records than they ask room for."""


def plan(scheduler: SchedulerState, now: TimeNs, max_changes: int) -> Batch | None:
    """Plan the next batch and apply it to the scheduler state. Return None if there is nothing to do.

    The phases share the batch's room of `max_changes` records, and what doesn't fit waits for the next batch. So their
    order is both a priority and a data dependency."""
    if now - scheduler.now > STALL_NS:
        scheduler.planning_since = now
    scheduler.now = now = max(scheduler.now, now)
    scheduler.load.update(now)
    batch = _begin_batch(scheduler, now, max_changes)
    if scheduler.last_batch_was_full:
        batch.max_run_bytes = MAX_SMALL_RUN_BYTES
    take_inputs(scheduler, now)
    _finish_runs(scheduler, batch, now)
    _update_definitions(scheduler, batch, now)
    _check_waiting_runs(scheduler, batch, now)
    scheduler.observer.plan(batch, now)  # The alerts come late, so that they see the results.
    scheduler.nodes.write(batch)
    small_runs_only = scheduler.last_batch_was_full
    scheduler.last_batch_was_full = not small_runs_only and not batch.has_room(Cost.RESULT)
    _start_due_work(scheduler, batch, now, max_changes)
    scheduler.other_cluster.finish(batch)  # This comes after all decisions: it must see every changed job state.
    scheduler.run_parts.write(batch, scheduler.cursor.commit + 1, may_split=not scheduler.nodes.has_outdated_server)
    is_heartbeat_due = scheduler.load.limited_by and now - scheduler.last_batch_at >= HEARTBEAT_INTERVAL_NS
    if batch.is_empty and not is_heartbeat_due:
        # Large runs may have been left out, so an empty batch doesn't yet mean that there is nothing to do.
        return plan(scheduler, now, max_changes) if small_runs_only else None
    scheduler.last_batch_at = now
    batch.finalize()
    batch.cursor = scheduler.cursor = replace(
        batch.cursor or scheduler.cursor,
        commit=scheduler.cursor.commit + 1,
        burst_periods=scheduler.triggers.burst_periods,
    )
    return batch


def _finish_runs(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Runs end before others start: that frees their slots, and a run that is over must not count as an overlap."""
    apply_reports(scheduler, batch, now)
    endings.apply_results(scheduler, batch, now)
    start_dependents(scheduler, batch, now)
    endings.remove_archived_runs(scheduler, batch)
    check_external_runs(scheduler, batch, now)


def _update_definitions(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Imported runs and most other work wait for edits to be adopted, so this order saves them a batch."""
    plan_trials(scheduler, batch, now)
    purge_deleted_jobs(scheduler, batch, now)
    adopt_edits(scheduler, batch, now)
    count_imported(scheduler, batch)
    reset_cleared_counters(scheduler, batch)


def _check_waiting_runs(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Kills come first, so that a waiting run is cancelled instead of started and then killed. Queued runs get free
    slots before backfills and new fires do. An answer that has come in time counts before its run can expire."""
    apply_kills(scheduler, batch, now)
    end_outdated_requests(scheduler, batch, now)
    apply_answers(scheduler, batch, now)
    advance_chains(scheduler, batch, now)
    tidy_chains(scheduler, batch)
    fill_slots(scheduler, batch, now)
    resend_dispatches(scheduler, batch, now)
    start_queued(scheduler, batch, now)
    scheduler.other_cluster.plan(batch, now)
    check_backfills(scheduler, batch, now)


def _start_due_work(scheduler: SchedulerState, batch: Batch, now: TimeNs, max_changes: int) -> None:
    """This comes last, so it can fill the batch without starving the rest."""
    batch.max_changes = max_changes
    batch.max_bytes = max_batch_bytes(max_changes)
    enqueue_due_triggers(scheduler, now)
    enqueue_due_retries(scheduler, now)
    take_turns(scheduler, batch)
    advance_chains(scheduler, batch, now)  # The chains that have just begun need not wait for another commit.
    scheduler.triggers.note_progress(now)


def _begin_batch(scheduler: SchedulerState, now: TimeNs, max_changes: int) -> Batch:
    """Return a batch whose limits keep a share free for the fair queue, so that a flood of results can't delay
    urgent runs. A cluster that is behind keeps less free: a run takes more room to finish than to start."""
    max_bytes = max_batch_bytes(max_changes)
    if not (scheduler.fair_queue.has_flows or scheduler.timeline.is_due(now)):
        return Batch(max_changes - RESERVED_CHANGES, max_bytes)
    parts = 8 if scheduler.load.is_behind else 2
    changes = min(max_changes * (parts - 1) // parts, max_changes - RESERVED_CHANGES)
    return Batch(changes, max_bytes * (parts - 1) // parts)
