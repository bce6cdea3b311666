"""The planner's entry point, which computes the leader's next step from the scheduler state and the time."""

from msgspec.structs import replace

from dkronpy.core.planner.admission.load import HEARTBEAT_INTERVAL_NS, STALL_NS
from dkronpy.core.planner.definitions.adoption import adopt_edits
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
from dkronpy.core.planner.starting.trials import plan_trials
from dkronpy.core.planner.starting.triggers import enqueue_due_triggers
from dkronpy.core.planner.step import MAX_STEP_BYTES, Step, max_step_bytes
from dkronpy.core.planner.turns import take_turns
from dkronpy.core.values.units import TimeNs

MAX_SMALL_RUN_BYTES = MAX_STEP_BYTES // 4
"""After a full step, the next only handles runs up to this size, so that a run on many nodes can't starve others."""
RESERVED_CHANGES = 4
"""Changes that only the fair queue may use. Other phases sometimes change more records than they ask room for."""


def plan(scheduler: SchedulerState, now: TimeNs, max_changes: int) -> Step | None:
    """Plan the next step and apply it to the scheduler state. Return None if there is nothing to do.

    The phases share the step's room of `max_changes` records, and what doesn't fit waits for the next step. So their
    order is both a priority and a data dependency."""
    if now - scheduler.now > STALL_NS:
        scheduler.planning_since = now
    scheduler.now = now = max(scheduler.now, now)
    scheduler.load.update(now)
    step = _begin_step(scheduler, now, max_changes)
    if scheduler.last_step_was_full:
        step.max_run_bytes = MAX_SMALL_RUN_BYTES
    take_inputs(scheduler, now)
    _finish_runs(scheduler, step, now)
    _update_definitions(scheduler, step, now)
    _check_waiting_runs(scheduler, step, now)
    scheduler.observer.plan(step, now)  # The alerts come late, so that they see the results.
    scheduler.nodes.write(step)
    small_runs_only = scheduler.last_step_was_full
    scheduler.last_step_was_full = not small_runs_only and not step.has_room(4)
    _start_due_work(scheduler, step, now, max_changes)
    scheduler.hold.finish(step)  # This is last, because it must see every changed job state.
    is_heartbeat_due = scheduler.load.held_by and now - scheduler.last_step_at >= HEARTBEAT_INTERVAL_NS
    if step.is_empty and not is_heartbeat_due:
        # Large runs may have been left out, so an empty step doesn't yet mean that there is nothing to do.
        return plan(scheduler, now, max_changes) if small_runs_only else None
    scheduler.last_step_at = now
    step.finalize()
    step.cursor = scheduler.cursor = replace(
        step.cursor or scheduler.cursor,
        commit=scheduler.cursor.commit + 1,
        burst_periods=scheduler.triggers.burst_periods,
    )
    return step


def _finish_runs(scheduler: SchedulerState, step: Step, now: TimeNs) -> None:
    """Runs end before others start: that frees their slots, and a run that is over must not count as an overlap."""
    apply_reports(scheduler, step, now)
    endings.apply_results(scheduler, step, now)
    start_dependents(scheduler, step, now)
    endings.remove_archived_runs(scheduler, step)
    check_external_runs(scheduler, step, now)


def _update_definitions(scheduler: SchedulerState, step: Step, now: TimeNs) -> None:
    """Imported runs and most other work wait for edits to be adopted, so this order saves them a step."""
    plan_trials(scheduler, step, now)
    purge_deleted_jobs(scheduler, step, now)
    adopt_edits(scheduler, step, now)
    count_imported(scheduler, step)
    reset_cleared_counters(scheduler, step)


def _check_waiting_runs(scheduler: SchedulerState, step: Step, now: TimeNs) -> None:
    """Kills come first, so that a waiting run is cancelled instead of started and then killed. Queued runs get free
    slots before backfills and new fires do. An answer that has come in time counts before its run can expire."""
    apply_kills(scheduler, step, now)
    end_outdated_requests(scheduler, step, now)
    apply_answers(scheduler, step, now)
    resend_dispatches(scheduler, step, now)
    start_queued(scheduler, step, now)
    scheduler.hold.plan(step, now)
    check_backfills(scheduler, step, now)


def _start_due_work(scheduler: SchedulerState, step: Step, now: TimeNs, max_changes: int) -> None:
    """This comes last, so it can fill the step without starving the rest."""
    step.max_changes = max_changes
    step.max_bytes = max_step_bytes(max_changes)
    enqueue_due_triggers(scheduler, now)
    enqueue_due_retries(scheduler, now)
    take_turns(scheduler, step)
    scheduler.triggers.note_progress(now)


def _begin_step(scheduler: SchedulerState, now: TimeNs, max_changes: int) -> Step:
    """Return a step whose limits keep a share free for the fair queue, so that a flood of results can't delay
    urgent runs. A cluster that is behind keeps less free: a run takes more room to finish than to start."""
    max_bytes = max_step_bytes(max_changes)
    if not (scheduler.fair_queue.has_flows or scheduler.timeline.is_due(now)):
        return Step(max_changes - RESERVED_CHANGES, max_bytes)
    parts = 8 if scheduler.load.is_behind else 2
    changes = min(max_changes * (parts - 1) // parts, max_changes - RESERVED_CHANGES)
    return Step(changes, max_bytes * (parts - 1) // parts)
