"""Changes a single execution: gives it its result, marks it as lost, or plans its next attempt."""

from collections.abc import Container, Iterable, Sequence

from msgspec.structs import replace

from dkronpy.core.model.job import Job, RetryTarget
from dkronpy.core.model.nodes.messages import ExecutionEnded, Inventory
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, tells_of_lost_data
from dkronpy.core.options.checks import CheckStatus, check_status
from dkronpy.core.values.units import TimeNs

MAX_ERROR_CHARS = 500
MAX_RETURN_DATA_CHARS = 32_000
"""The limit for the data that all executions of one run return together."""
OUT_OF_CONTACT_ERROR = "its node was out of contact for too long: whether the execution ended is unknown"
"""Why the leader gives up an execution. Later leaders recognize such records by this text."""
_RETRIED_STATES = frozenset(
    {ExecutionState.FAILED, ExecutionState.TIMED_OUT, ExecutionState.LOST, ExecutionState.MISSED}
)


def adds_to_result(execution: Execution, report: ExecutionEnded) -> bool:
    """Return whether a node's report adds anything to an ended execution: the details that it was stored without, or
    the result of one that was lost. A node reports losses too, and may repeat them like any other result."""
    if execution == execution.without_details:
        return True
    is_same_result = report.state is execution.state and report.finished == execution.finished
    return execution.state is ExecutionState.LOST and not is_same_result


def with_result(
    execution: Execution, report: ExecutionEnded, *, returned_chars: int = 0, job_is_check: bool = False
) -> Execution:
    """Return the execution with the node's result. `returned_chars` is the amount of data that the run's other
    executions have returned. If the execution was `lost`, `Execution.replaced` notes that."""
    error = report.error
    data = report.data
    check = CheckStatus.NONE
    if job_is_check or execution.check:
        check = check_status(
            report.exit_code, exited_by_itself=report.state in (ExecutionState.SUCCESS, ExecutionState.FAILED)
        )
    if len(data) > MAX_RETURN_DATA_CHARS - returned_chars:
        data = ""
        limit = f"all nodes together may return {MAX_RETURN_DATA_CHARS} characters, so return less"
        error = "; ".join(filter(None, (f"the return data is not kept: {limit}", error)))
    has_lost_data = error and report.state is ExecutionState.SUCCESS and tells_of_lost_data(error)
    return replace(
        execution,
        state=ExecutionState.FAILED if has_lost_data else report.state,
        started=report.started,
        finished=report.finished,
        exit_code=report.exit_code,
        error=error[:MAX_ERROR_CHARS],
        ended_by=execution.ended_by if report.state is ExecutionState.KILLED else "",
        return_data=data,
        files_size=report.files_size,
        usage=report.usage,
        check=check,
        output_size=report.size,
        output_sha256=report.sha256,
        output_marks=report.marks,
        replaced=_replaced_states(execution),
    )


def mark_lost(execution: Execution, now: TimeNs, error: str, *, job_is_check: bool = False) -> Execution:
    """Return the execution as lost, or as missed if its dispatch was never sent."""
    status = CheckStatus.UNKNOWN if job_is_check else CheckStatus.NONE
    result = replace(execution, state=ExecutionState.LOST, finished=now, error=error[:MAX_ERROR_CHARS], check=status)
    return _mark_missed(result) if execution.is_unsent else result


def find_never_started(executions: Iterable[Execution], inventory: Inventory, at: TimeNs) -> list[Execution]:
    """Return the lost executions that never started according to the node's inventory at the time `at`, as missed.

    The inventory proves that, because a node keeps each execution until the history has its result, and never starts a
    dispatch from an earlier session."""
    known = {status.key for status in inventory.executions}
    return [
        _mark_missed(replace(execution, replaced=_replaced_states(execution)))
        for execution in executions
        if execution.error.startswith(OUT_OF_CONTACT_ERROR)
        and execution.started is None
        and (execution.finished or at) < at
        and execution.spool == inventory.spool
        and execution.key not in known
    ]


def _mark_missed(execution: Execution) -> Execution:
    error = f"{execution.node} was away"
    return replace(execution, state=ExecutionState.MISSED, reason=Reason.NO_TARGET, error=error)


def _replaced_states(execution: Execution) -> tuple[str, ...]:
    """Return `Execution.replaced` for the time after the current state is replaced. Only `lost` is noted there."""
    if execution.state is not ExecutionState.LOST:
        return execution.replaced
    return (*execution.replaced, f"lost at {execution.finished}: {execution.error}")


def plan_retry(
    job: Job,
    failed: Execution,
    stand_ins: Sequence[str],
    now: TimeNs,
    epoch: int,
    *,
    refused: bool = False,
    used_keys: Container[ExecutionKey] = (),
) -> Execution | None:
    """Return the next attempt after a failed one, or None if the job allows none. It goes to one of the `stand_ins`, or
    else stays on its node, unless its key is among the `used_keys`.

    Killed executions are not retried, because they were ended on request. Lost executions are retried only if the job
    has `on: any`. After a node has `refused` a run, only another node may try it."""
    if failed.attempt > job.retries or failed.state not in _RETRIED_STATES or failed.reported:
        return None
    is_absent = failed.state in (ExecutionState.LOST, ExecutionState.MISSED)
    if not stand_ins and (refused or (is_absent and job.retry.on is not RetryTarget.ANY)):
        return None
    node = stand_ins[failed.run_id % len(stand_ins)] if stand_ins else failed.node
    if ExecutionKey(failed.job, failed.run_id, failed.attempt + 1, node) in used_keys:
        return None  # A leader of an earlier release has moved another node's retry here.
    return Execution(
        job=failed.job,
        run_id=failed.run_id,
        attempt=failed.attempt + 1,
        node=node,
        state=ExecutionState.QUEUED,
        trigger=failed.trigger,
        fire=failed.fire,
        decided=now,
        not_before=now + job.retry.delay_after(failed.attempt),
        epoch=epoch,
        env=failed.env,
        origin=failed.origin,
        concurrency_group=failed.concurrency_group,
        approval=failed.approval,
        limits=failed.limits,
        retry_of="" if node == failed.node else failed.node,
    )
