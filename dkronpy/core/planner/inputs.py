"""Takes the events since the last plan into the scheduler state, so that all phases see the same edits and nodes."""

from dkronpy.core.model.nodes.messages import ExecutionStarted, Inventory
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.kills import forward_kills
from dkronpy.core.values.units import TimeNs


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
        name, run_id, record = inbox.triggers.popleft()
        if (name, run_id) in scheduler.triggers.own:
            scheduler.triggers.own.discard((name, run_id))
        else:
            scheduler.add_trigger(name, run_id, record)
    while inbox.reports:
        scheduler.reports.add(*inbox.reports.popleft())
    while inbox.kills:
        key, by = inbox.kills.popleft()
        scheduler.kills.setdefault(key, by)
        scheduler.kills.unhandled.append(key)  # A repeated request is sent again.
    forward_kills(scheduler)
    while inbox.backfills:
        scheduler.set_backfill(*inbox.backfills.popleft())
    while inbox.inventories:
        _reconcile_inventory(scheduler, *inbox.inventories.popleft())
    scheduler.begin_edits(now)
    scheduler.update_candidates()
    scheduler.check_gate_timers()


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
        if execution.was_sent and execution.spool != inventory.spool:
            error = "the node came back with another spool: whether the execution ended is unknown"
            scheduler.inbox.lost.append((key, error))
        elif execution.state is ExecutionState.RUNNING:
            scheduler.inbox.lost.append((key, "the node no longer knows the execution"))
        else:
            scheduler.inbox.resend[key] = None
    scheduler.kills.unhandled.extend(
        key for key in scheduler.kills if key.node == node and key not in scheduler.kills.unhandled
    )
