"""Reassigns an execution to another node after its own node has declined it or become unavailable."""

from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Job, RetryTarget
from dkronpy.core.model.runs.execution import Declined, Execution
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.placement.targeting import node_count
from dkronpy.core.planner.scheduler_state import SchedulerState

MAX_REASON_CHARS: Final = 300
MAX_DECLINED_BYTES: Final = 10_000
"""How many bytes of a run's record may be about nodes that have declined it. That is enough for about 80 nodes."""


def reassign(scheduler: SchedulerState, batch: Batch, execution: Execution, reason: str) -> bool:
    """Move a dispatched execution to another node, as the same attempt, and return whether that was possible. The
    caller must be sure that the execution has not started on the old node, and never will."""
    job = scheduler.job_of(execution)
    run = scheduler.runs[execution.job, execution.run_id]
    if job is None or execution.key in scheduler.kills or not _may_change_node(job, execution):
        return False
    return _move(scheduler, batch, execution, reason, _other_nodes(scheduler, job, execution, run.nodes))


def reassign_retry(scheduler: SchedulerState, batch: Batch, job: Job, retry: Execution) -> bool:
    """Move a retry that is about to be sent, if it may run anywhere and its node has become unavailable during the
    delay. Return whether it was moved."""
    if job.retry.on is not RetryTarget.ANY:
        return False
    taken = {
        node for *_, attempt, node in scheduler.runs[retry.job, retry.run_id].used_keys if attempt == retry.attempt
    }
    try:
        if retry.node in scheduler.nodes.candidates.for_job(job, retry.only).in_session:
            return False
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return False
    reason = "it was drained, was away or no longer matched the job when the retry was due"
    return _move(scheduler, batch, retry, reason, _other_nodes(scheduler, job, retry, taken))


def _move(scheduler: SchedulerState, batch: Batch, execution: Execution, reason: str, nodes: list[str]) -> bool:
    run = scheduler.runs[execution.job, execution.run_id]
    declined = Declined(execution.node, reason[:MAX_REASON_CHARS])
    all_declined = [declined, *(each for other in run.executions.values() for each in other.declined)]
    if len(msgspec.json.encode(all_declined)) > MAX_DECLINED_BYTES or not nodes:
        return False
    successor = replace(
        execution,
        node=scheduler.rng.choice(nodes),
        epoch=scheduler.epoch,
        spool="",
        retry_of=(execution.retry_of or execution.node) if execution.attempt > 1 else "",
        declined=(*execution.declined, declined),
    )
    run.remove(execution.key)
    run.put(successor)
    batch.put_run(run)
    scheduler.inbox.resend[successor.key] = None
    return True


def _may_change_node(job: Job, execution: Execution) -> bool:
    """Return whether the job runs on only some of the matching nodes, and this attempt is not tied to one."""
    if job.shadow or job.same_node or (execution.attempt > 1 and job.retry.on is not RetryTarget.ANY):
        return False
    try:
        return node_count(job, execution.only) is not None
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return False


def _other_nodes(scheduler: SchedulerState, job: Job, run: Execution, used_nodes: set[str]) -> list[str]:
    """Return the preferred connected nodes that match the job and are not used, by this run or another scheduler."""
    used_nodes = used_nodes.union(() if job.handover is None else job.handover.elsewhere)
    nodes = [node for node in scheduler.nodes.candidates.for_job(job, run.only).in_session if node not in used_nodes]
    deprioritized = scheduler.nodes.deprioritized(job.name, scheduler.now)
    return [node for node in nodes if node not in deprioritized] or nodes
