"""Finds runs that have not started in time or that take too long, and records them as outages of their jobs. No event
announces these problems, so the leader checks all unfinished runs every few seconds."""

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
from dkronpy.core.values.units import DAY, SECOND, TimeNs, format_duration, whole_seconds
from dkronpy.features.alerts.routing.outages import away_node, covers, failing, is_silent
from dkronpy.features.alerts.state.alerts import Alerts

INTERVAL: Final = 5 * SECOND
QUEUED: Final = 3600 * SECOND
"""This time is added to a job's `grace` while its run is queued behind other runs, unless the job is urgent."""
_MIN_DURATION_LIMIT_NS: Final = 600 * SECOND
"""A shorter run never takes too long, unless its job sets `expected`."""
_DEFAULT_DURATION_LIMIT_NS: Final = DAY
"""This limit applies while a job has too few runs to show its usual duration."""
_AUTOMATIC_TRIGGERS: Final = frozenset({Trigger.SCHEDULE, Trigger.PARENT})
_QUEUED_REASONS: Final = frozenset({Reason.OVERLAP, Reason.GROUP_FULL})


def find_overdue(alerts: Alerts, step: Step, now: TimeNs) -> None:
    """Record outages for overdue runs until the step (the next commit) is full. The next check finds the rest."""
    board = alerts.board
    if now < alerts.overdue_at:
        return
    alerts.overdue_at = now + INTERVAL
    paused = board.paused
    for run in _unfinished_runs(board):
        for execution in run.executions.values():
            job = None if execution.state.final else board.job_of(execution)
            if job is None or is_silent(board, job.name) or (paused and execution.state is not State.RUNNING):
                continue
            state = board.state(job.name)
            overdue = _find_problem(alerts, job, state, execution, now)
            if overdue is None:
                continue
            node = "" if execution.reported or execution.node in board.spools else execution.node
            if _is_recorded(board, job.name, overdue[0], node, by_hand=run.by_hand):
                _block_dependents_again(alerts, step, job, execution)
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


def _is_recorded(board: Board, name: str, problem: Problem, node: str = "", *, by_hand: bool = False) -> bool:
    """Return whether the job's outage already covers the problem. If the job or a dependent may count failures in a
    row, the outage must also be marked as overdue, because a run that hangs or waits never adds to that count."""
    job, outage = board.known_job(name), board.state(name).outage
    if job is None or outage is None or (outage.by_hand and not by_hand) or not covers(outage, problem, node):
        return False
    return outage.overdue or (job.notify.failures == 1 and name not in board.dependents)


def _block_dependents_again(alerts: Alerts, step: Step, job: Job, execution: Execution) -> None:
    """Update the outage's `noticed` time if the execution has become overdue since then. Dependent jobs that have run
    in between then count as blocked again."""
    board = alerts.board
    state = board.state(job.name)
    if job.name not in board.dependents or state.outage is None or not step.room(1):
        return
    if _find_problem(alerts, job, state, execution, state.outage.noticed) is None:
        step.set_state(board.states, job.name, replace(state, outage=replace(state.outage, noticed=board.now)))
        alerts.agenda.add((job.name,), board.now)


def _unfinished_runs(board: Board) -> Iterator[Run]:
    """Yield the unfinished runs. Thousands may be queued, so skip a job's queued runs once its outage covers their
    delay, unless the job has dependents."""
    for name, groups in board.runs.in_flight.items():
        yield from (board.runs[name, group] for group in groups)
    for name, groups in board.queue.by_job.items():
        for group in groups:
            if name not in board.dependents and _is_recorded(board, name, Problem.LATE):
                break
            yield board.runs[name, group]


def _find_problem(
    alerts: Alerts, job: Job, state: JobState, execution: Execution, now: TimeNs
) -> tuple[Problem, str] | None:
    """Return the problem of an unfinished execution with a description, or None if it is not overdue."""
    if execution.state is State.RUNNING and execution.started is not None:
        if not _is_too_long(alerts.board, job, state, execution.group, execution.started, now):
            return None
        took = now - execution.started
        usual = f"expected are at most {format_duration(job.expected)}"
        if not job.expected:
            earlier = f"earlier runs took at most {whole_seconds(state.longest)}"
            usual = earlier if state.longest else "no earlier run has succeeded"
        return Problem.LONG, f"it has been running for {whole_seconds(took)}; {usual}"
    if execution.trigger not in _AUTOMATIC_TRIGGERS or execution.attempt > 1 or execution.reason == Reason.NO_REPORT:
        return None  # an external run that has not reported (NO_REPORT) has its own deadline
    late = now - execution.fire
    may_queue = execution.reason in _QUEUED_REASONS and late <= job.grace + QUEUED
    if late <= job.grace or (may_queue and not alerts.is_urgent(job)):
        return None
    why = f": {execution.error}" if execution.error else ""
    return Problem.LATE, f"it should have started {whole_seconds(late)} ago{why}"


def _is_too_long(board: Board, job: Job, state: JobState, group: int, started: TimeNs, now: TimeNs) -> bool:
    took = now - started
    if job.expected:
        return took > job.expected
    if job.external and took > DAY:
        return False  # by then, an external run counts as lost
    if state.longest and state.figures.observed >= KNOWN:
        return took > max(2 * state.longest, _MIN_DURATION_LIMIT_NS)
    return took > _DEFAULT_DURATION_LIMIT_NS and _was_due_again(board, job, state, group, started, now)


def _was_due_again(board: Board, job: Job, state: JobState, group: int, started: TimeNs, now: TimeNs) -> bool:
    """Return whether the job was due again since a run began. This exempts services that are started only once."""
    if state.status_group > group:
        return True
    if job.dependency is not None:
        ends = [last_of(board.state(name)) for name in job.dependency.names]
        return any(end is not None and end.finished > max(group, started) for end in ends)
    schedule = board.schedule(job)
    fire = None if schedule is None else board.exclusions.next_fire(job, schedule, max(group, started))
    return fire is not None and fire <= now
