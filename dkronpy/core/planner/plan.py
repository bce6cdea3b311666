"""The planner's entry point, which computes the leader's next step from the scheduler state and the time."""

from msgspec.structs import replace

from dkronpy.core.model.nodes.messages import ExecutionKey, ExecutionStarted, Inventory, KillExecution
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner import results
from dkronpy.core.planner.admission.load import HEARTBEAT_INTERVAL_NS, STALL_NS
from dkronpy.core.planner.adoption import adopt_edits, purge_deleted_jobs
from dkronpy.core.planner.backfills import check_backfills
from dkronpy.core.planner.counters import reset_counters
from dkronpy.core.planner.dependents import start_dependents
from dkronpy.core.planner.due.attempts import enqueue_due_retries, killed_before_start, resend_dispatches
from dkronpy.core.planner.external_runs import apply_reports, check_external_runs
from dkronpy.core.planner.missing_nodes import Blocker
from dkronpy.core.planner.queued import skip_queued_run, start_queued
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.step import MAX_STEP_BYTES, Step, max_step_bytes
from dkronpy.core.planner.trials import plan_trials
from dkronpy.core.planner.triggers import cancel_trigger, count_imported, enqueue_due_triggers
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
    results.apply_results(scheduler, step, now)
    start_dependents(scheduler, step, now)
    results.remove_archived_runs(scheduler, step)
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
    slots before backfills and new fires do."""
    apply_kills(scheduler, step, now)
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


def take_inputs(scheduler: SchedulerState, now: TimeNs) -> None:
    """Take everything from the inbox except results, which wait there until a commit has room for them."""
    inbox = scheduler.inbox
    while inbox.states:
        name, state = inbox.states.popleft()
        if not state.adopted:  # Otherwise this is the store's echo of the leader's own write.
            scheduler.states.setdefault(name, state)
        if state.trial:
            scheduler.purges.due[name] = state.purge
    while inbox.edits:
        scheduler.add_edit(*inbox.edits.popleft())
    while inbox.triggers:
        name, group, record = inbox.triggers.popleft()
        if (name, group) in scheduler.triggers.own:
            scheduler.triggers.own.discard((name, group))
        else:
            scheduler.add_trigger(name, group, record)
    while inbox.reports:
        scheduler.reports.add(*inbox.reports.popleft())
    while inbox.kills:
        key, by = inbox.kills.popleft()
        scheduler.kills.setdefault(key, by)
        scheduler.kills.unhandled.append(key)  # A repeated request is sent again.
    _forward_kills(scheduler)
    while inbox.backfills:
        scheduler.set_backfill(*inbox.backfills.popleft())
    while inbox.inventories:
        _reconcile_inventory(scheduler, *inbox.inventories.popleft())
    scheduler.begin_edits(now)
    scheduler.update_candidates()


def _reconcile_inventory(scheduler: SchedulerState, node: str, inventory: Inventory) -> None:
    """Compare the executions that a node lists when it connects with the executions that it should have.

    A dispatch from an earlier session can no longer start, so it is safe to send it again if the node's spool (its
    directory of executions) lacks it. If the spool is a new one, as on an empty disk, the execution is lost."""
    scheduler.nodes.start_failures.note_session(node, inventory.fault)
    scheduler.nodes.limits.update(node, inventory.limits)
    known = {status.key for status in inventory.executions}
    for status in inventory.executions:
        if status.ended is not None:
            scheduler.inbox.ended.append(status.ended)
        elif status.started is not None:
            scheduler.inbox.started[status.key] = ExecutionStarted(status.key, status.started)
    for execution in scheduler.runs.dispatched():
        key = execution.key
        if execution.node != node or key in known:
            continue
        if execution.spool and execution.spool != inventory.spool:
            error = "the node came back with another spool: whether the execution ended is unknown"
            scheduler.inbox.lost.append((key, error))
        elif execution.state is ExecutionState.RUNNING:
            scheduler.inbox.lost.append((key, "the node no longer knows the execution"))
        else:
            scheduler.inbox.resend[key] = None
    scheduler.kills.unhandled.extend(
        key for key in scheduler.kills if key[3] == node and key not in scheduler.kills.unhandled
    )


def _forward_kills(scheduler: SchedulerState) -> None:
    """Extend each kill to the executions that took its target's place before the leader saw the request. The request
    stays in the store until they have ended, so that the next leader does the same."""
    unhandled = set(scheduler.kills.unhandled)
    for key, by in list(scheduler.kills.items()):
        execution = scheduler.runs.execution(key)
        if execution is not None and not execution.state.is_final:
            continue
        successors = scheduler.runs.unfinished_successors(key)
        for successor in successors:
            scheduler.kills.request(successor, by)
        if not successors and key not in unhandled:
            scheduler.kills.unhandled.append(key)


def apply_kills(scheduler: SchedulerState, step: Step, now: TimeNs) -> None:
    """End executions, drop queued runs and cancel triggers, as requested."""
    postponed: list[ExecutionKey] = []
    while scheduler.kills.unhandled and step.has_room(4):
        key = scheduler.kills.unhandled.popleft()
        execution = scheduler.runs.execution(key)
        if execution is None and not cancel_trigger(scheduler, step, key, now):
            postponed.append(key)
        elif execution is None or execution.state.is_final:
            if execution is not None and execution.state is ExecutionState.LOST:  # Its node may just have returned.
                step.kills.append(KillExecution(key))
            if not scheduler.runs.unfinished_successors(key):
                scheduler.kills.pop(key, None)
                step.handled_requests.add(("kills", key))
        elif execution.is_waiting:
            cancelled = replace(execution, ended_by=scheduler.kills.pop(key))
            skip_queued_run(scheduler, step, cancelled, Blocker(Reason.CANCELLED), now)
            step.handled_requests.add(("kills", key))
        elif execution.state is ExecutionState.QUEUED or execution.is_unsent:
            results.end_execution(scheduler, step, killed_before_start(execution, now), now)
        else:
            step.kills.append(KillExecution(key, key in scheduler.kills.forced))
    scheduler.kills.unhandled.extend(postponed)


def reset_cleared_counters(scheduler: SchedulerState, step: Step) -> None:
    """Reset the counters of jobs whose history was deleted on request."""
    while scheduler.inbox.cleared and step.has_room(2):
        name, until = scheduler.inbox.cleared.popleft()
        step.handled_requests.add(("clears", name))
        job = scheduler.known_job(name)
        is_for_predecessor = job is not None and until < job.created
        if name in scheduler.states and not is_for_predecessor:
            step.set_state(scheduler.states, name, reset_counters(scheduler.states[name], until))
