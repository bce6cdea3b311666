"""Reassigns an execution to another node after its own node has declined it or become unavailable.

Work only moves if the job has asked for some of its nodes, and never to a node that has had the run. Otherwise one node
would do the work twice, and hide that another has not done it."""

from collections.abc import Sequence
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
    if job is None or execution.key in scheduler.kills or not _may_change_node(job, execution, execution.attempt):
        return False
    connected = scheduler.nodes.candidates.for_job(job, execution.only).in_session
    return _move(scheduler, batch, execution, reason, _find_unused(scheduler, job, execution, connected))


def find_stand_ins(scheduler: SchedulerState, job: Job, failed: Execution) -> list[str]:
    """Return the other nodes that may retry a failed execution. Those that are connected are preferred."""
    if not _may_change_node(job, failed, failed.attempt + 1):
        return []
    matches = scheduler.nodes.candidates.for_job(job, failed.only)
    return _find_unused(scheduler, job, failed, matches.in_session) or _find_unused(
        scheduler, job, failed, matches.alive
    )


def reassign_retry(scheduler: SchedulerState, batch: Batch, job: Job, retry: Execution) -> bool:
    """Move a retry that is about to be sent, if it may run elsewhere and its node has become unavailable during the
    delay. Without another node, it stays with the one that has failed. Return whether it was moved."""
    if not _may_change_node(job, retry, retry.attempt):
        return False
    connected = scheduler.nodes.candidates.for_job(job, retry.only).in_session
    if retry.node in connected:
        return False
    nodes = _find_unused(scheduler, job, retry, connected)
    used_keys = scheduler.runs[retry.job, retry.run_id].used_keys
    if not nodes and retry.retry_of in connected and retry.key._replace(node=retry.retry_of) not in used_keys:
        nodes = [retry.retry_of]
    reason = "it was drained, was away or no longer matched the job when the retry was due"
    return _move(scheduler, batch, retry, reason, nodes)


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


def _may_change_node(job: Job, execution: Execution, attempt: int) -> bool:
    """Return whether the job runs on only some of the matching nodes, and this attempt is not tied to one."""
    if job.shadow or job.same_node or (attempt > 1 and job.retry.on is not RetryTarget.ANY):
        return False
    try:
        return node_count(job, execution.only) is not None or bool(execution.retry_of)  # The job may have been edited.
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return False


def _find_unused(scheduler: SchedulerState, job: Job, execution: Execution, among: Sequence[str]) -> list[str]:
    """Return the preferred nodes that have not had the run: here, in the run that it repeats, or from another
    scheduler."""
    run = scheduler.runs[execution.job, execution.run_id]
    kept = () if run.origin is None else (result.node for result in run.origin.kept if result.success)
    used = run.nodes.union(kept, () if job.handover is None else job.handover.elsewhere)
    nodes = [node for node in among if node not in used]
    deprioritized = scheduler.nodes.deprioritized(job.name, scheduler.now)
    return [node for node in nodes if node not in deprioritized] or nodes
