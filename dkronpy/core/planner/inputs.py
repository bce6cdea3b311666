"""The first phase of a plan, which moves new events from the leader's inbox into the scheduler state."""

from __future__ import annotations

from dkronpy.core.model.nodes.order import Inventory, Key, Started
from dkronpy.core.model.runs.execution import State
from dkronpy.core.planner.board import Board


def take_inputs(board: Board) -> None:
    """Take everything from the inbox except results, which wait there until a commit has room for them."""
    inbox = board.inbox
    while inbox.states:
        name, state = inbox.states.popleft()
        if not state.adopted:  # Otherwise this is the store's echo of the leader's own write.
            board.states.setdefault(name, state)
    while inbox.edits:
        board.add_edit(*inbox.edits.popleft())
    while inbox.triggers:
        name, group, record = inbox.triggers.popleft()
        if (name, group) in board.own_triggers:
            board.own_triggers.discard((name, group))
        else:
            board.add_trigger(name, group, record)
    while inbox.reports:
        name, id, report = inbox.reports.popleft()
        board.reports[name, id] = report
        board.new_reports.append((name, id))
    while inbox.kills:
        board.kill(*inbox.kills.popleft())
    while inbox.backfills:
        board.set_backfill(*inbox.backfills.popleft())
    while inbox.inventories:
        _reconcile_inventory(board, *inbox.inventories.popleft())


def _reconcile_inventory(board: Board, node: str, inventory: Inventory) -> None:
    """Compare the executions that a node lists when it connects with the executions that it should have.

    A dispatch from an earlier session can no longer start, so it is safe to send it again if the node's spool (its
    directory of executions) lacks it. If the spool is a new one, as on an empty disk, the execution is lost."""
    board.start_failures.met(node, inventory.fault)
    board.node_limits.note(node, inventory.limits)
    known = set[Key]()
    for status in inventory.executions:
        known.add(status.key)
        if status.ended is not None:
            board.inbox.ended.append(status.ended)
        elif status.started is not None:
            board.inbox.started[status.key] = Started(status.key, status.started)
    for execution in board.runs.dispatched():
        key = execution.key
        if execution.node != node or key in known:
            continue
        if execution.spool and execution.spool != inventory.spool:
            board.inbox.lost.append(
                (key, "the node came back with another spool: whether the execution ended is unknown")
            )
        elif execution.state is State.RUNNING:
            board.inbox.lost.append((key, "the node no longer knows the execution"))
        else:
            board.inbox.resend[key] = None
    board.new_kills.extend(key for key in board.kills if key[3] == node and key not in board.new_kills)
