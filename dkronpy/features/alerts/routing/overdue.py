"""Finds runs that have not started in time, and runs that take too long."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job, JobState, last_of
from dkronpy.core.model.outage import Problem
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import KNOWN
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Step
from dkronpy.core.values.units import DAY, SECOND, format_duration, whole_seconds
from dkronpy.features.alerts.routing.outages import away_node, covers, failing, is_silent
from dkronpy.features.alerts.state.alerts import Alerts

INTERVAL: Final = 5 * SECOND
"""The time (ns) between two searches."""
QUEUED: Final = 3600 * SECOND
"""How much later (ns) than its `grace` a run may start if it has to wait for its turn, and is not urgent."""
_SHORTEST: Final = 600 * SECOND
"""No run takes too long before this time (ns), unless its job says what to expect."""
_UNKNOWN: Final = DAY
"""How long (ns) a run may take while the job has run too rarely to show what is usual."""
_DUE: Final = frozenset({Trigger.SCHEDULE, Trigger.PARENT})
_TURN: Final = frozenset({Reason.OVERLAP, Reason.GROUP_FULL})


def find_overdue(alerts: Alerts, step: Step, now: int) -> None:
    """Note outages of jobs whose runs are overdue, while the step has room. What doesn't fit is found the next time."""
    board = alerts.board
    if now < alerts.overdue_at:
        return
    alerts.overdue_at = now + INTERVAL
    paused = board.paused
    for run in _open_runs(board):
        for execution in run.executions.values():
            job = None if execution.state.final else board.job_of(execution)
            if job is None or is_silent(board, job.name) or (paused and execution.state is not State.RUNNING):
                continue
            state = board.state(job.name)
            overdue = _overdue(alerts, job, state, execution, now)
            if overdue is None:
                continue
            node = "" if execution.reported or execution.node in board.spools else execution.node
            if _is_known(board, job.name, overdue[0], node, by_hand=run.by_hand):
                _block_again(alerts, step, job, execution)
                continue
            if not step.room(1):
                return
            problem, detail = overdue
            if execution.reason == Reason.NO_TARGET:
                node = away_node(board, state, job)
            where = [execution.node] if execution.node else []
            since = run.group if execution.trigger is Trigger.BACKFILL else execution.fire
            state = failing(
                alerts,
                state,
                job.name,
                problem,
                run.group,
                since=since,
                node=node,
                detail=detail,
                where=where,
                by_hand=run.by_hand,
            )
            step.set_state(board.states, job.name, state)


def _is_known(board: Board, name: str, problem: Problem, node: str = "", *, by_hand: bool = False) -> bool:
    """Whether the job's outage covers the problem. If the job or a dependent may count failures in a row, the outage
    must also be marked as overdue, because a run that hangs or waits never adds to that count."""
    job, outage = board.known_job(name), board.state(name).outage
    if job is None or outage is None or (outage.by_hand and not by_hand) or not covers(outage, problem, node):
        return False
    return outage.overdue or (job.notify.failures == 1 and name not in board.dependents)


def _block_again(alerts: Alerts, step: Step, job: Job, execution: Execution) -> None:
    """Note that another run has become overdue during the job's outage. That is news for dependents that have run since
    the last one did."""
    board = alerts.board
    state = board.state(job.name)
    if job.name not in board.dependents or state.outage is None or not step.room(1):
        return
    if _overdue(alerts, job, state, execution, state.outage.noticed) is None:
        step.set_state(board.states, job.name, replace(state, outage=replace(state.outage, noticed=board.now)))
        alerts.agenda.add((job.name,), board.now)


def _open_runs(board: Board) -> Iterator[Run]:
    """Yield the runs that have not ended. Thousands may wait, so those are left out as soon as the job's outage covers
    that, unless they can block other jobs."""
    for name, groups in board.in_flight.items():
        yield from (board.runs[name, group] for group in groups)
    for name, groups in board.queue.by_job.items():
        for group in groups:
            if name not in board.dependents and _is_known(board, name, Problem.LATE):
                break
            yield board.runs[name, group]


def _overdue(alerts: Alerts, job: Job, state: JobState, execution: Execution, now: int) -> tuple[Problem, str] | None:
    """Return what is wrong with an execution that has not ended, if anything is."""
    if execution.state is State.RUNNING and execution.started is not None:
        if not _is_too_long(alerts.board, job, state, execution.group, execution.started, now):
            return None
        took = now - execution.started
        usual = f"expected are at most {format_duration(job.expected)}"
        if not job.expected:
            earlier = f"earlier runs took at most {whole_seconds(state.longest)}"
            usual = earlier if state.longest else "no earlier run has succeeded"
        return Problem.LONG, f"it has been running for {whole_seconds(took)}; {usual}"
    if execution.trigger not in _DUE or execution.attempt > 1 or execution.reason == Reason.NO_REPORT:
        return None  # a fire that waits for a report is missed after its own deadline
    late = now - execution.fire
    if late <= job.grace or (execution.reason in _TURN and late <= job.grace + QUEUED and not alerts.is_urgent(job)):
        return None
    why = f": {execution.error}" if execution.error else ""
    return Problem.LATE, f"it should have started {whole_seconds(late)} ago{why}"


def _is_too_long(board: Board, job: Job, state: JobState, group: int, started: int, now: int) -> bool:
    """Whether a run takes longer than it may."""
    took = now - started
    if job.expected:
        return took > job.expected
    if job.external and took > DAY:
        return False  # it is lost then
    if state.longest and state.figures.observed >= KNOWN:
        return took > max(2 * state.longest, _SHORTEST)
    return took > _UNKNOWN and _was_due_again(board, job, state, group, started, now)


def _was_due_again(board: Board, job: Job, state: JobState, group: int, started: int, now: int) -> bool:
    """Whether the job was due again since a run began. A service that is started only once never is."""
    if state.status_group > group:
        return True
    if job.dependency is not None:
        ends = [last_of(board.state(name)) for name in job.dependency.names]
        return any(end is not None and end.finished > max(group, started) for end in ends)
    schedule = board.schedule(job)
    fire = None if schedule is None else board.exclusions.next_fire(job, schedule, max(group, started))
    return fire is not None and fire <= now
