"""Applies results: ends executions, counts them, plans retries, ends runs, and removes runs that the history holds."""

from __future__ import annotations

import heapq
from collections.abc import Collection, Container, Iterable, Sequence

import msgspec

from dkronpy.core.model.job import Job, JobState, JobStatus, RetryTarget
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.order import Ended, Inventory, Key
from dkronpy.core.model.runs.execution import Execution, Reason, State
from dkronpy.core.model.runs.explanation import REPLACED
from dkronpy.core.options.checks import CheckStatus, check_status, is_check
from dkronpy.core.planner.board import STARTED_DELAY, Board
from dkronpy.core.planner.counters import counted
from dkronpy.core.planner.dependents import leave_store, remember_dependents
from dkronpy.core.planner.missing_nodes import Blocker, lacking
from dkronpy.core.planner.placement.targeting import able, matching
from dkronpy.core.planner.reassign import pass_on
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.seams import Ending
from dkronpy.core.planner.step import Step
from dkronpy.core.planner.timing.clock_correction import TOLERANCE

MAX_ERROR = 500
"""Characters kept of an error text."""
MAX_RETURNED = 32_000
"""Characters kept of the data that the executions of a run return."""
OUT_OF_CONTACT = "its node was out of contact for too long: whether the execution ended is unknown"
"""Why the leader gives up an execution. Later leaders recognize such records by this text."""
AHEAD = 500
"""How many results are searched for those of a large run that the step already has."""
_RETRIED = frozenset({State.FAILED, State.TIMED_OUT, State.LOST, State.MISSED})


def apply_results(board: Board, step: Step, now: int) -> None:
    """Apply the results and starts in the inbox, while the step has room."""
    inbox = board.inbox
    later: list[Ended] = []
    while inbox.ended and step.changes + 4 <= step.max_changes and len(later) < AHEAD:
        report = inbox.ended.popleft()
        if step.room(4, board.run(report.key)):
            _apply_result(board, step, report, now)
        else:
            later.append(report)
    inbox.ended.extendleft(reversed(later))
    while inbox.lost and step.room(4, board.run(inbox.lost[0][0])):
        key, error = inbox.lost.popleft()
        execution = board.execution(key)
        if execution is not None and not execution.state.final:
            end_execution(board, step, lost(execution, now, error, check=_is_check(board, execution)), now)
    due = [key for key, report in inbox.started.items() if report.at + STARTED_DELAY <= now]
    for key in due:
        if not step.room(1, board.run(key)):
            continue
        report = inbox.started.pop(key)
        execution = board.execution(key)
        if execution is not None and execution.state is State.DISPATCHED:
            board.start_failures.forgive(execution.node)
            replace(board, step, msgspec.structs.replace(execution, state=State.RUNNING, started=report.at))


def _apply_result(board: Board, step: Step, report: Ended, now: int) -> None:
    if report.finished > now + TOLERANCE:  # the clock was ahead; later executions would not count as newer
        report = msgspec.structs.replace(report, finished=now)
    board.inbox.started.pop(report.key, None)
    execution = board.execution(report.key)
    if execution is not None and execution.state is State.DISPATCHED:
        if report.started is not None:
            board.start_failures.forgive(execution.node)
        elif report.declined:
            board.start_failures.failed(report, now)
            if pass_on(board, step, execution, report.error):
                execution = None
    if execution is None:
        step.late_reports.append(report)
    elif execution.state.final and execution != execution.outline and execution.state is not State.LOST:
        step.results.append((execution, report))  # a repeated report
    else:
        returned = board.runs[execution.job, execution.group].returned if report.data else 0
        result = finished(execution, report, returned=returned, check=_is_check(board, execution))
        if execution.state.final:  # it was lost, or the store had no room for its details
            step.results.append((result, report))
            replace(board, step, result)
        else:
            end_execution(board, step, result, now, report)


def _is_check(board: Board, execution: Execution) -> bool:
    job = board.job_of(execution)
    return job is not None and is_check(job.executor_config)


def end_execution(board: Board, step: Step, result: Execution, now: int, report: Ended | None = None) -> None:
    """Record a result and what follows from it: counters, and a retry or the end of the run."""
    killed_by = board.kills.pop(result.key, None)
    if killed_by is not None:
        result = _killed(result, killed_by)
        board.forced.discard(result.key)
        step.done.add(("kills", result.key))
    run = board.runs[result.job, result.group]
    job = board.job_of(result)
    again, why_none = _next_attempt(board, run, job, result, now, refused=report is not None and report.refused)
    if why_none:
        result = msgspec.structs.replace(result, error="; ".join(filter(None, (result.error, why_none))))
    step.results.append((result, report))
    run.put(result)
    before = board.state(result.job)
    if job is not None and result.state is not State.SKIPPED:
        state = counted(before, result, board.folded_of(job.name))
        if result.success:
            state = board.observer.succeeded(state, job, result)
        step.set_state(board.states, job.name, state)
        if again is not None:
            run.put(again)
            heapq.heappush(board.retries, (again.not_before, again.key))
    if run.complete:
        _end_run(board, step, run, job, Ending(result, before, killed_by, "" if report is None else report.cause))
    step.put_run(run)


def _next_attempt(
    board: Board, run: Run, job: Job | None, failed: Execution, now: int, *, refused: bool
) -> tuple[Execution | None, str]:
    """Return the next attempt after a failed one, or why none follows although the job allows it."""
    if job is None or failed.success or failed.reason == Reason.OUTSIDE_WINDOW:
        return None, ""
    ready = board.spools.keys() - board.passed_over(job.name)

    def attempt(taken: Container[Key]) -> Execution | None:
        return retry(job, failed, board.targets, ready, now, board.epoch, refused=refused, taken=taken)

    if (again := attempt(run.used_keys)) is None:
        return None, "no attempt follows, because each node that is left already retries for another one" if attempt(
            ()
        ) else ""
    if run.full:
        run.forget_replaced()
    if run.full:
        return None, f"no attempt follows, because this run can have at most {len(run.executions)} executions"
    return again, ""


def _end_run(board: Board, step: Step, run: Run, job: Job | None, last: Ending | None) -> None:
    """End a run whose last execution has ended or was taken back: free its place, and set the job's status."""
    board.end_run(run)
    if job is None:
        return
    if not run.ran:
        first = next(iter(run.executions.values()))
        if first.left_out:
            step.set_state(board.states, job.name, _after_missed(board, job, first))
        return
    state, status = board.state(job.name), run.status()
    success, newest = status is JobStatus.SUCCESS, run.group >= state.status_group
    if newest:
        group = min(run.group, board.now)  # a run that started early must not hide later ones
        state = msgspec.structs.replace(state, status=status, status_group=group, check=run.check())
    state = board.observer.run_ended(state, job, run, last, success=success, newest=newest)
    if success and job.ephemeral:
        state = msgspec.structs.replace(state, spent=True)
        board.timeline.remove(job.name)
    step.set_state(board.states, job.name, state)
    remember_dependents(board, run, success=success)


def withdraw_if_refused(board: Board, step: Step, job: Job, execution: Execution, now: int) -> bool:
    """Take back an execution that has not started, if it was decided before its node told limits that forbid it. Return
    whether that is so. A retry stays: its run has failed, and the node's refusal says why no attempt follows."""
    limits = board.node_limits.by_node.get(execution.node)
    reason = "" if limits is None else limits.refusal(job.executor, job.executor_config)
    if not reason or execution.attempt > 1 or execution.key in board.kills:
        return False
    if pass_on(board, step, execution, reason):
        return True
    run = board.runs[execution.job, execution.group]
    if len(run.executions) == 1:
        missing = Blocker(Reason.NO_TARGET, lacking(job, [(execution.node, reason)]))
        result = missing.record(execution, State.SKIPPED, finished=now)
        end_execution(board, step, result, now)
        count_missed(board, step, result)
        return True
    run.remove(execution.key)
    if run.complete:
        _end_run(board, step, run, job, None)
    step.put_run(run)
    if run.may_leave_store:
        leave_store(board, step, run)
    return True


def count_missed(board: Board, step: Step, result: Execution) -> None:
    """Count a run that should have taken place and did not. The job counts as failed until a newer run succeeds. Its
    check status doesn't change."""
    job = board.job_of(result)
    if job is not None:
        state = _after_missed(board, job, result)
        step.set_state(board.states, job.name, counted(state, result, board.folded_of(job.name)))


def _after_missed(board: Board, job: Job, result: Execution) -> JobState:
    """Return the job's state after a missed run, which is not counted yet."""
    state, group = board.state(job.name), max(result.group, result.last)
    newest = group >= state.status_group
    if newest:
        state = msgspec.structs.replace(state, status=JobStatus.FAILED, status_group=group)
    return board.observer.missed(state, job, result, newest=newest)


def replace(board: Board, step: Step, execution: Execution) -> None:
    """Replace one execution of a run."""
    run = board.runs[execution.job, execution.group]
    run.put(execution)
    step.put_run(run)


def remove_stored(board: Board, step: Step) -> None:
    """Remove the runs that the history now holds and that were reported."""
    stored = board.inbox.stored
    while stored and step.room(1):
        execution = stored.popleft()
        key = execution.key
        reported = key in board.inbox.reports_sent
        board.inbox.reports_sent.discard(key)
        run, held = board.run(key), board.execution(key)
        if run is None or held is None:
            continue
        if reported and held.outline == execution.outline:
            run.reports_sent |= {key}
        if held != execution:  # a late result may have replaced `lost`, and the history doesn't have it yet
            continue
        run.archived.add(key)
        if reported and run.external:  # it stays in the store for some time
            step.put_run(run)
        if run.may_leave_store:
            leave_store(board, step, run)


# ---- one execution


def finished(execution: Execution, report: Ended, *, returned: int = 0, check: bool = False) -> Execution:
    """Return the execution with its result. `returned` is the number of characters of data that its run has returned
    so far, and `check` whether its job is a check. If the execution was `lost`, its record keeps that."""
    error, data = report.error, report.data
    by_itself = report.state in (State.SUCCESS, State.FAILED)
    if len(data) > MAX_RETURNED - returned:
        data = ""
        error = "; ".join(filter(None, (error, "the data that it returned is not kept: its run has too much")))
    return msgspec.structs.replace(
        execution,
        state=report.state,
        started=report.started,
        finished=report.finished,
        exit_code=report.exit_code,
        error=error[:MAX_ERROR],
        return_data=data,
        usage=report.usage,
        check=check_status(report.exit_code, by_itself=by_itself) if check or execution.check else CheckStatus.NONE,
        output_size=report.size,
        output_sha256=report.sha256,
        output_marks=report.marks,
        replaced=_replaced(execution),
    )


def _killed(result: Execution, by: str) -> Execution:
    """Return the result of an execution that was to be ended, with who asked for that, or why the leader did it."""
    if result.state is not State.KILLED:
        return result
    return msgspec.structs.replace(result, ended_by=by, error=result.error if by else REPLACED)


def lost(execution: Execution, now: int, error: str, *, check: bool = False) -> Execution:
    """Return the execution as lost, or as missed if its order was never sent. `check` says whether its job is a
    check."""
    status = CheckStatus.UNKNOWN if check else CheckStatus.NONE
    result = msgspec.structs.replace(execution, state=State.LOST, finished=now, error=error[:MAX_ERROR], check=status)
    return _missed(result) if execution.unsent else result


def never_started(executions: Iterable[Execution], inventory: Inventory, at: int) -> list[Execution]:
    """Of a node's `lost` executions, return those that its inventory of this time (ns) shows to have never started, as
    missed. A spool keeps each execution until the history has its result, and no order of an earlier session starts."""
    known = {status.key for status in inventory.executions}
    return [
        _missed(msgspec.structs.replace(execution, replaced=_replaced(execution)))
        for execution in executions
        if execution.error.startswith(OUT_OF_CONTACT)
        and execution.started is None
        and (execution.finished or at) < at
        and execution.spool == inventory.spool
        and execution.key not in known
    ]


def _missed(execution: Execution) -> Execution:
    error = f"{execution.node} was away"
    return msgspec.structs.replace(execution, state=State.MISSED, reason=Reason.NO_TARGET, error=error)


def _replaced(execution: Execution) -> tuple[str, ...]:
    """Return the states that an execution has had once its current one is replaced. Only `lost` is worth a note."""
    if execution.state is not State.LOST:
        return execution.replaced
    return (*execution.replaced, f"lost at {execution.finished}: {execution.error}")


def retry(
    job: Job,
    failed: Execution,
    members: Sequence[Member],
    reachable: Collection[str],
    now: int,
    epoch: int,
    *,
    refused: bool = False,
    taken: Container[Key] = (),
) -> Execution | None:
    """Return the next attempt after a failed one, or None if the job allows none. If the job may retry on another
    node, a reachable one is preferred, but none that tries for another node already: the run has `taken` these keys.

    Killed executions are not retried, because they were ended on request. Lost ones are retried only if the job has
    `on: any`. After a node has `refused` a run, only another one may try it."""
    if failed.attempt > job.retries or failed.state not in _RETRIED or failed.reported:
        return None
    node = failed.node
    if job.retry.on is RetryTarget.ANY:
        nodes = matching(job.tags, able(job, members)) or [failed.node]
        nodes = [name for name in nodes if (failed.job, failed.group, failed.attempt + 1, name) not in taken]
        others = [name for name in nodes if name != failed.node] or ([] if refused else nodes)
        if not others:
            return None
        choice = [name for name in others if name in reachable] or others
        node = choice[failed.group % len(choice)]
    elif refused or failed.state in (State.LOST, State.MISSED):
        return None
    delay = min(job.retry.initial * min(job.retry.factor, 100.0) ** min(failed.attempt - 1, 60), job.retry.maximum)
    return Execution(
        job=failed.job,
        group=failed.group,
        attempt=failed.attempt + 1,
        node=node,
        state=State.QUEUED,
        trigger=failed.trigger,
        fire=failed.fire,
        decided=now,
        not_before=now + int(delay),
        epoch=epoch,
        env=failed.env,
        origin=failed.origin,
        concurrency_group=failed.concurrency_group,
        retry_of="" if node == failed.node else failed.node,
    )
