"""The first phase of a plan, which moves new events from the leader's inbox into the scheduler state."""

from __future__ import annotations

from dkronpy.core.model.nodes.messages import ExecutionKey, ExecutionStarted, Inventory
from dkronpy.core.model.runs.execution import State
from dkronpy.core.planner.scheduler_state import SchedulerState


def take_inputs(scheduler: SchedulerState) -> None:
    """Take everything from the inbox except results, which wait there until a commit has room for them."""
    inbox = scheduler.inbox
    while inbox.states:
        name, state = inbox.states.popleft()
        if not state.adopted:  # Otherwise this is the store's echo of the leader's own write.
            scheduler.states.setdefault(name, state)
    while inbox.edits:
        scheduler.add_edit(*inbox.edits.popleft())
    while inbox.triggers:
        name, group, record = inbox.triggers.popleft()
        if (name, group) in scheduler.own_triggers:
            scheduler.own_triggers.discard((name, group))
        else:
            scheduler.add_trigger(name, group, record)
    while inbox.reports:
        name, id, report = inbox.reports.popleft()
        scheduler.reports[name, id] = report
        scheduler.new_reports.append((name, id))
    while inbox.kills:
        scheduler.request_kill(*inbox.kills.popleft())
    while inbox.backfills:
        scheduler.set_backfill(*inbox.backfills.popleft())
    while inbox.inventories:
        _reconcile_inventory(scheduler, *inbox.inventories.popleft())


def _reconcile_inventory(scheduler: SchedulerState, node: str, inventory: Inventory) -> None:
    """Compare the executions that a node lists when it connects with the executions that it should have.

    A dispatch from an earlier session can no longer start, so it is safe to send it again if the node's spool (its
    directory of executions) lacks it. If the spool is a new one, as on an empty disk, the execution is lost."""
    scheduler.start_failures.note_session(node, inventory.fault)
    scheduler.node_limits.update(node, inventory.limits)
    known = set[ExecutionKey]()
    for status in inventory.executions:
        known.add(status.key)
        if status.ended is not None:
            scheduler.inbox.ended.append(status.ended)
        elif status.started is not None:
            scheduler.inbox.started[status.key] = ExecutionStarted(status.key, status.started)
    for execution in scheduler.runs.dispatched():
        key = execution.key
        if execution.node != node or key in known:
            continue
        if execution.spool and execution.spool != inventory.spool:
            scheduler.inbox.lost.append(
                (key, "the node came back with another spool: whether the execution ended is unknown")
            )
        elif execution.state is State.RUNNING:
            scheduler.inbox.lost.append((key, "the node no longer knows the execution"))
        else:
            scheduler.inbox.resend[key] = None
    scheduler.new_kills.extend(key for key in scheduler.kills if key[3] == node and key not in scheduler.new_kills)
