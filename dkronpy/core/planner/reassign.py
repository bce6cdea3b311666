"""Gives an order that certainly never started to another node."""

from __future__ import annotations

from typing import Final

import msgspec

from dkronpy.core.model.job import Job, RetryTarget
from dkronpy.core.model.nodes.member import split_count
from dkronpy.core.model.runs.execution import Declined, Execution
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Step

MAX_REASON: Final = 300
"""Characters kept of a node's reason."""
MAX_DECLINED: Final = 10_000
"""How many bytes of a run's record may be about nodes that have declined it. That is enough for about 80 nodes."""


def pass_on(board: Board, step: Step, execution: Execution, reason: str) -> bool:
    """Replace an ordered execution by the same attempt on another node, and return whether there is one. The old order
    must never have started, and must not be able to start any more."""
    job, run = board.job_of(execution), board.runs[execution.job, execution.group]
    if job is None or execution.key in board.kills or not _may_change_node(job, execution):
        return False
    declined = Declined(execution.node, reason[:MAX_REASON])
    noted = [declined, *(each for other in run.executions.values() for each in other.declined)]
    if len(msgspec.json.encode(noted)) > MAX_DECLINED or not (nodes := _other_nodes(board, job, run)):
        return False
    successor = msgspec.structs.replace(
        execution,
        node=board.rng.choice(nodes),
        epoch=board.epoch,
        spool="",
        retry_of=(execution.retry_of or execution.node) if execution.attempt > 1 else "",
        declined=(*execution.declined, declined),
    )
    run.remove(execution.key)
    run.put(successor)
    step.put_run(run)
    board.inbox.resend[successor.key] = None
    return True


def _may_change_node(job: Job, execution: Execution) -> bool:
    """Whether the job runs on some of its nodes, and doesn't want this attempt on the node of the previous one."""
    if job.shadow or (execution.attempt > 1 and job.retry.on is not RetryTarget.ANY):
        return False
    try:
        return any(count is not None for _, count in [*map(split_count, job.tags.values())])
    except ValueError:  # the tags are invalid: see `find_nodes`
        return False


def _other_nodes(board: Board, job: Job, run: Run) -> list[str]:
    """Return the best nodes in session that fit the job, and have never had this run, here or at another scheduler."""
    had = run.nodes.union(() if job.handover is None else job.handover.elsewhere)
    nodes = [node for node in board.candidates.of(job).in_session if node not in had]
    passed_over = board.passed_over(job.name)
    return [node for node in nodes if node not in passed_over] or nodes
