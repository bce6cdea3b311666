"""Notes in a job's state when it stops working and when it works again.

These are changes of a state that is written anyway, so a failure and the message about it are one commit."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.model.execution import Execution, Reason, State
from dkronpy.model.figures import RunMark
from dkronpy.model.job import Job, JobState
from dkronpy.model.notification import Event, Outage, Problem
from dkronpy.model.told import Told
from dkronpy.model.units import SECOND, whole_seconds
from dkronpy.planning.board import Board
from dkronpy.planning.counters import KNOWN, usual_duration
from dkronpy.planning.missing_nodes import last_node
from dkronpy.planning.oncall.patterns import is_stale, with_success
from dkronpy.planning.run import Run

MAX_OVERLAPS: Final = 3
"""How many fires in a row may be skipped because an earlier run is in flight."""
_FRACTION: Final = 10
"""A run is unusually short if it takes less than a tenth of the usual time."""
_SHORT: Final = 10 * SECOND
"""Runs that usually take less than this (ns) are never unusually short."""
_NAMED: Final = 10
"""How many nodes an outage names."""
_WEIGHT: Final = {Problem.UNUSUAL: 0, Problem.LATE: 1, Problem.LONG: 1, Problem.MISSED: 1, Problem.FAILED: 2}
"""While an outage lasts, only a graver problem is reported again."""


def failing(
    board: Board,
    state: JobState,
    job: str,
    problem: Problem,
    group: int,
    *,
    since: int,
    node: str = "",
    detail: str = "",
    count: int = 1,
    where: Sequence[str] = (),
    cause: str = "",
) -> JobState:
    """Return the job's state with a problem of one run, or of `count` fires. It begins an outage or continues one."""
    if is_silent(board, job):
        return state
    agenda, old, now = board.agenda, state.outage, board.now
    where = (*where[:_NAMED], "") if len(where) > _NAMED else tuple(where or filter(None, [node]))
    if old is None or (old.ended and not _is_resumed(board, job, state, old)):
        outage = Outage(problem, since, agenda.due(now), group, group, count, node, detail, where=where, cause=cause)
        state, news = replace(state, told=state.told or Told()), True
    else:
        count = 0 if group == old.last else count
        outage = replace(old, last=group, count=old.count + count, ended=0, recovery_due=0, where=where)
        news = old.ended > 0 or job in agenda.watched
        if _is_worse(old, problem, node) or (problem is Problem.FAILED and not node and old.cause not in ("", cause)):
            cause = "" if old.cause else cause  # so that causes that take turns are news only once
            outage = replace(outage, problem=problem, node=node, detail=detail, cause=cause, due=agenda.due(now))
            news = True
    if news:
        agenda.add((job,), now)
    if (flapping := state.flapping) is not None and flapping.problem is problem and not node:
        state = replace(
            state, flapping=replace(flapping, failures=flapping.failures + count, runs=flapping.runs + count)
        )
    return replace(state, outage=replace(outage, noticed=now))


def _is_resumed(board: Board, name: str, state: JobState, ended: Outage) -> bool:
    """Whether a failure continues an outage whose end nobody knows yet: not if failures in a row are what counts.
    A message says what holds when it is sent, so one that was sent since has told the end."""
    job = board.known_job(name)
    in_a_row = state.in_trouble or (job is not None and job.notify.after != "")
    return board.agenda.is_pending(ended) and not in_a_row and not board.outbox.has_told(name, ended.ended)


def is_silent(board: Board, name: str) -> bool:
    """Whether nobody hears of a job's problems, because it is a shadow. While it has edits, the problem may be that of
    a later definition; adopting a shadow ends the outage anyway."""
    job = board.jobs.get(name)
    return job is not None and job.shadow and not board.is_edited(name)


def covers(outage: Outage | None, problem: Problem, node: str = "") -> bool:
    """Whether the outage lasts, so that the problem is no news. `node` is the node that is away, if that is the
    problem's reason."""
    return outage is not None and not outage.ended and not _is_worse(outage, problem, node)


def _is_worse(outage: Outage, problem: Problem, node: str) -> bool:
    """Whether a problem during an outage is graver, or shows that the job doesn't work although its node is back. After
    a message that a run takes too long, losing it with its node is no news: both can alternate for days."""
    if node and outage.problem is Problem.LONG:
        return False
    on_its_own = problem in (Problem.FAILED, Problem.LONG) and not node
    return _WEIGHT[problem] > _WEIGHT[outage.problem] or (on_its_own and outage.node != "")


def recovered(board: Board, state: JobState, job: str) -> JobState:
    """Return the job's state after a run that succeeded."""
    old, agenda, now = state.outage, board.agenda, board.now
    if state.overlaps:
        state = replace(state, overlaps=0)
    if (flapping := state.flapping) is not None:
        forgotten = is_stale(flapping, now) and (old is None or old.ended > 0)
        state = replace(state, flapping=None if forgotten else replace(flapping, runs=flapping.runs + 1))
    if job in agenda.awaited:
        agenda.add((job,), now)
    if old is None or old.ended:
        return state
    agenda.add((job,), now)
    if old.cause:
        agenda.causes.worked(old.cause, board.team_of(job), now)
        agenda.cause_ended(now)
    # If nobody knows of the outage yet, the message about it also says that it has ended.
    news = old.due <= agenda.notified and old.problem is not Problem.UNUSUAL
    return replace(state, outage=replace(old, ended=now, recovery_due=agenda.due(now) if news else 0))


def timed(board: Board, state: JobState, job: str, result: Execution | RunMark) -> JobState:
    """Return the job's state with the duration of an execution that succeeded."""
    if result.started is None or result.finished is None:
        return state
    pace = with_success(state.pace, result.finished - result.started, board.now)
    if pace is state.pace:
        return state
    if pace is not None and pace.noticed == board.now:
        board.agenda.add((job,), board.now)
    return replace(state, pace=pace)


def run_failed(board: Board, state: JobState, run: Run, *, killed: bool, cause: str) -> JobState:
    """Return the job's state after a run that did not succeed everywhere. If it was `killed` on request, that isn't
    news. `cause` is that of the execution that ended last."""
    bad = [execution for execution in run.last_attempts() if not execution.success]
    if killed and all(execution.state is State.KILLED for execution in bad):
        return state
    away = [one.node for one in bad if one.state in (State.LOST, State.MISSED) and one.node not in board.spools]
    node, where = away[0] if away and len(away) == len(bad) else "", [execution.node for execution in bad]
    return failing(
        board, state, run.job, Problem.FAILED, run.group, since=run.ended, node=node, where=where, cause=cause
    )


def older_run_failed(board: Board, state: JobState, run: Run, *, killed: bool) -> JobState:
    """Return the job's state after a run that failed when a newer one had already ended. If the newer one succeeded,
    the job works, but people still hear of the failure."""
    works = state.outage is None or state.outage.ended > 0
    failed = run_failed(board, state, run, killed=killed, cause="")
    return recovered(board, failed, run.job) if works else failed


def did_not_run(board: Board, state: JobState, job: Job, result: Execution) -> JobState:
    """Return the job's state after fires that should have run but did not."""
    node = ""
    if result.reason in (Reason.NO_TARGET, Reason.NOT_WANTED):
        node = away_node(board, state, job)
    return failing(
        board, state, job.name, Problem.MISSED, result.group, since=result.fire, node=node, count=result.count
    )


def away_node(board: Board, state: JobState, job: Job) -> str:
    """Return the first node that could run the job and may come back; "" if there is none."""
    try:
        absent = board.candidates.of(job).absent
    except ValueError:  # the tags are invalid: see `find_nodes`
        return ""
    return absent[0][0] if absent else next(iter(last_node(state, board.candidates)), "")


def overlapped(board: Board, state: JobState, result: Execution) -> JobState:
    """Return the job's state after a fire that was skipped because an earlier run is in flight."""
    overlaps = state.overlaps + 1
    state = replace(state, overlaps=overlaps)
    if overlaps < MAX_OVERLAPS:
        return state
    detail = f"{overlaps} fires in a row were skipped: {_running(board, result.job) or result.error}"
    return failing(
        board, state, result.job, Problem.MISSED, result.group, since=result.fire, detail=detail, count=overlaps
    )


def _running(board: Board, job: str) -> str:
    """Say where the job's oldest run is, and for how long; "" if none is running."""
    group = min(board.in_flight.get(job, ()), default=0)
    executions = board.runs[job, group].executions.values() if group else ()
    for execution in executions:
        if execution.state is State.RUNNING and execution.started:
            return f"a run has been going on for {whole_seconds(board.now - execution.started)} on {execution.node}"
    return ""


def started_late(board: Board, state: JobState, job: Job, fire: int, group: int) -> JobState:
    """Return the job's state after a fire that starts later than the job allows."""
    late = whole_seconds(board.now - fire)
    return failing(board, state, job.name, Problem.LATE, group, since=fire, detail=f"it started {late} late")


def oddity(job: Job, before: JobState, result: Execution) -> str:
    """Return what is unusual about a successful execution; "" if nothing is, or if nobody wants to know. `before` is
    the job's state without it."""
    if Event.UNUSUAL not in job.notify.on or result.started is None or result.finished is None:
        return ""
    if not result.output_size and before.outputs >= KNOWN:
        return f"it wrote no output, unlike the {before.outputs} runs before it"
    usual, took = usual_duration(before), result.finished - result.started
    if usual is not None and usual >= _SHORT and 0 <= took * _FRACTION < usual:
        return f"it took {whole_seconds(took)}; usually it takes {whole_seconds(usual)}"
    return ""
