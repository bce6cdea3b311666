"""Notes in a job's state when it stops working and when it works again.

These are changes of a state that is written anyway, so a failure and the message about it are one commit."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import Told
from dkronpy.core.model.job import Job, JobState, JobStatus
from dkronpy.core.model.outage import SLOW, Event, Outage, Problem
from dkronpy.core.model.runs.execution import BY_HAND, Execution, Reason, State, Trigger
from dkronpy.core.model.runs.figures import RunMark
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import KNOWN, usual_duration
from dkronpy.core.planner.missing_nodes import last_node
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.values.units import SECOND, whole_seconds
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.patterns import CLOSE, IN_A_ROW, kind_of, with_success
from dkronpy.features.alerts.state.timing import SPACING, is_ripe

MAX_DISPLACED: Final = 3
"""How many runs in a row must be skipped or replaced before that is an outage, unless the job is urgent."""
_FRACTION: Final = 10
"""A run is unusually short if it takes less than a tenth of the usual time."""
_SHORT: Final = 10 * SECOND
"""Runs that usually take less than this (ns) are never unusually short."""
_NAMED: Final = 10
"""How many nodes an outage names."""
_WEIGHT: Final = {Problem.UNUSUAL: 0, Problem.LATE: 1, Problem.LONG: 1, Problem.MISSED: 1, Problem.FAILED: 2}
"""While an outage lasts, only a graver problem is reported again."""


def failing(
    alerts: Alerts,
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
    by_hand: bool = False,
) -> JobState:
    """Return the job's state with a problem of one run, or of `count` fires. It begins an outage or continues one."""
    board = alerts.board
    if is_silent(board, job):
        return state
    agenda, old, now = alerts.agenda, state.outage, board.now
    if not covers(old, Problem.MISSED):
        count += state.overlaps  # the runs that were displaced just before the outage belong to it
    where = (*where[:_NAMED], "") if len(where) > _NAMED else tuple(where or filter(None, [node]))
    new = Outage(problem, since, agenda.due(now), group, group, count, node, detail)
    new = replace(new, noticed=now, where=where, cause=cause, by_hand=by_hand, overdue=problem in SLOW)
    if old is None or (old.ended and not _is_resumed(alerts, job, state, old)):
        outage, state = following(alerts, job, old, new), replace(state, told=state.told or Told())
    else:
        count = 0 if group == old.last else count
        outage = _continued(old, replace(new, count=count))
        if _is_ripe(board, job, outage) and not _is_ripe(board, job, old):
            outage = replace(outage, due=new.due)  # so that it is told even if it is over by then
    if outage.due == new.due or (old is not None and old.ended) or job in agenda.watched:
        agenda.add((job,), now)
    if outage.count >= IN_A_ROW and not state.flaps:
        state = replace(state, flapping=None)
    elif (flapping := state.flapping) is not None and flapping.problem is kind_of(new) and not by_hand:
        state = replace(
            state, flapping=replace(flapping, failures=flapping.failures + count, runs=flapping.runs + count)
        )
    return replace(state, outage=outage)


def _continued(old: Outage, new: Outage) -> Outage:
    """Return an outage with one more problem. It is due again if that is news."""
    count, by_hand = old.count + new.count, old.by_hand and new.by_hand
    overdue = old.overdue or new.overdue
    if _is_worse(old, new.problem, new.node) or old.blocked_by or by_hand != old.by_hand:
        return replace(
            new, since=old.since, group=old.group or new.group, count=count, by_hand=by_hand, overdue=overdue
        )
    return replace(
        old,
        last=new.last,
        count=count,
        ended=0,
        recovery_due=0,
        noticed=new.noticed,
        where=new.where,
        cause=new.cause,
        overdue=overdue,
        newest=None if new.problem is old.problem else new.problem,
    )


def following(alerts: Alerts, job: str, old: Outage | None, new: Outage) -> Outage:
    """Return a new outage, marked as a relapse if the one before it has only just ended."""
    board = alerts.board
    if old is None or old.ended + SPACING <= board.now or old.by_hand or new.by_hand or not _is_ripe(board, job, old):
        return new
    known = (
        old.relapse and not _is_worse(old, new.problem, new.node) and not alerts.outbox.may_have_told(job, old.ended)
    )
    return replace(new, relapse=True, continues=(old.continues or old.due) if known else 0)


def _is_resumed(alerts: Alerts, name: str, state: JobState, ended: Outage) -> bool:
    """Whether a failure continues an outage whose end nobody knows yet. It doesn't if failures in a row are what
    counts, unless there were enough and that has yet to be told."""
    job = alerts.board.known_job(name)
    if job is not None and job.notify.after:
        return is_untold(alerts, job, ended) and not state.flaps
    return alerts.agenda.is_pending(ended) and not state.flaps and not alerts.outbox.may_have_told(name, ended.ended)


def is_untold(alerts: Alerts, job: Job, outage: Outage | None) -> bool:
    """Whether the outage is worth a message, and the round that sends it is still to come."""
    return outage is not None and outage.due > alerts.agenda.notified and is_ripe(job, outage, alerts.board.now)


def _is_ripe(board: Board, name: str, outage: Outage) -> bool:
    job = board.known_job(name)
    return job is None or is_ripe(job, outage, board.now)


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


def recovered(alerts: Alerts, state: JobState, job: str, *, by_hand: bool = False) -> JobState:
    """Return the job's state after a run that succeeded."""
    old, agenda, now = state.outage, alerts.agenda, alerts.board.now
    if (flapping := state.flapping) is not None:
        forgotten = not flapping.lasts and now > flapping.failed + CLOSE and job not in agenda.open
        state = replace(state, flapping=None if forgotten else replace(flapping, runs=flapping.runs + 1))
    if job in agenda.awaited:
        agenda.add((job,), now)
    if old is None or old.ended or (old.blocked_by and state.status_group < old.noticed):
        return state  # a run from before the job was blocked doesn't end that
    agenda.add((job,), now)
    # If nobody knows of the outage yet, the message about it also says that it has ended.
    news = old.due <= agenda.notified and old.problem is not Problem.UNUSUAL
    outage = replace(old, ended=now, recovery_due=agenda.due(now) if news else 0, by_hand=old.by_hand or by_hand)
    if news and _has_ripened_unheard(alerts, job, state, outage):
        outage = replace(outage, due=agenda.due(now), recovery_due=0, continues=old.continues or old.due)
    return replace(state, outage=outage)


def _has_ripened_unheard(alerts: Alerts, name: str, state: JobState, outage: Outage) -> bool:
    """Whether the outage has lasted as long as the job's `after` asks for, but nobody has heard of it. The round for
    that moment comes late if the leader changes."""
    job = alerts.board.known_job(name)
    if job is None or not job.notify.patience or state.told is None or not is_ripe(job, outage, alerts.board.now):
        return False
    return all(heard.about != outage.due for heard in state.told.at(alerts.agenda.notified).heard)


def timed(alerts: Alerts, state: JobState, job: str, result: Execution | RunMark) -> JobState:
    """Return the job's state with the duration of an execution that succeeded."""
    board = alerts.board
    if result.started is None or result.finished is None:
        return state
    pace = with_success(state.pace, result.finished - result.started, board.now)
    if pace is state.pace:
        return state
    if pace is not None and pace.noticed == board.now:
        alerts.agenda.add((job,), board.now)
    return replace(state, pace=pace)


def run_failed(alerts: Alerts, state: JobState, job: Job, run: Run, *, killed_by: str | None, cause: str) -> JobState:
    """Return the job's state after a run that did not succeed everywhere. `killed_by` and `cause` are those of the
    execution that ended last: a person, or "" for a newer run. What a person has ended isn't news."""
    bad = [execution for execution in run.last_attempts() if not execution.success]
    if killed_by is not None and all(execution.state is State.KILLED for execution in bad):
        if killed_by:
            return state
        if all(execution.attempt == 1 for execution in bad):  # otherwise it has failed, and lost its retry
            return displaced(alerts, state, job, bad[0], "replaced", "the next run was due before it had finished")
    away = [one.node for one in bad if one.state in (State.LOST, State.MISSED) and one.node not in alerts.board.spools]
    return failing(
        alerts,
        state,
        run.job,
        Problem.FAILED,
        run.group,
        since=run.ended,
        node=away[0] if away and len(away) == len(bad) else "",
        where=[execution.node for execution in bad],
        cause=cause,
        by_hand=run.by_hand,
    )


def outdated(alerts: Alerts, job: str, before: JobState, after: JobState) -> JobState:
    """Return the job's state `after` the problem of a run that ended later than a newer one. If the newer one
    succeeded, the job works, but people still hear of the problem."""
    works = before.status is JobStatus.SUCCESS and (before.outage is None or before.outage.ended > 0)
    return recovered(alerts, after, job) if works else after


def did_not_run(alerts: Alerts, state: JobState, job: Job, result: Execution, detail: str = "") -> JobState:
    """Return the job's state after fires that should have run but did not."""
    lacks_node = result.state is State.MISSED and result.reason == Reason.SUPERSEDED
    lacks_node = lacks_node or result.reason in (Reason.NO_TARGET, Reason.NOT_WANTED)
    return failing(
        alerts,
        state,
        job.name,
        Problem.MISSED,
        result.group,
        since=result.group if result.trigger is Trigger.BACKFILL else result.fire,
        node=away_node(alerts.board, state, job) if lacks_node else "",
        detail=detail,
        count=result.count,
        by_hand=result.trigger in BY_HAND,
    )


def away_node(board: Board, state: JobState, job: Job) -> str:
    """Return the first node that could run the job and may come back; "" if there is none."""
    try:
        absent = board.candidates.of(job).absent
    except ValueError:  # the tags are invalid: see `find_nodes`
        return ""
    return absent[0][0] if absent else next(iter(last_node(state, board.candidates)), "")


def displaced(alerts: Alerts, state: JobState, job: Job, result: Execution, verb: str, why: str) -> JobState:
    """Return the job's state after a run that was skipped or replaced, as its settings allow. That is an outage once it
    keeps happening; for an urgent job, as soon as a failure would be."""
    count = state.overlaps + result.count
    urgent = result.trigger not in BY_HAND and alerts.is_urgent(job)
    outage = state.outage if covers(state.outage, Problem.MISSED) else None
    keeps_happening = count >= (job.notify.failures if urgent else MAX_DISPLACED)
    if outage is not None and not keeps_happening and outage.count + result.count < job.notify.failures:
        # It counts as one more failure. A missed run would be told without waiting for the others.
        state = replace(state, outage=replace(outage, count=outage.count + result.count, noticed=alerts.board.now))
        alerts.agenda.add((job.name,), alerts.board.now)
    elif outage is not None or keeps_happening:
        noun = "run" if result.attempt else "fire"
        which = f"{count} {noun}s in a row were" if count > 1 else f"a {noun} was"
        state = did_not_run(alerts, state, job, result, f"{which} {verb}: {why}")
    return replace(state, overlaps=count)


def overlapped(alerts: Alerts, state: JobState, job: Job, result: Execution) -> JobState:
    """Return the job's state after a fire that was skipped because an earlier run is in flight."""
    return _skipped(alerts, state, job, result, _running(alerts.board, job.name) or result.error)


def paused(alerts: Alerts, state: JobState, job: Job, result: Execution) -> JobState:
    """Return the job's state after fires that a pause has skipped. Whoever pauses expects that, but may not think of
    urgent jobs, or of those that never fire again."""
    board = alerts.board
    if board.pause is None or board.pause.restored or job.external:
        return state  # they ran elsewhere
    if job.disabled or board.exclusions.at(job, result.fire) is not None:
        return state  # they would not have run anyway
    matters = alerts.is_urgent(job) or _is_last_fire(board, job, result)
    return _skipped(alerts, state, job, result, "all scheduling was paused") if matters else state


def _skipped(alerts: Alerts, state: JobState, job: Job, result: Execution, why: str) -> JobState:
    if _is_last_fire(alerts.board, job, result):
        return did_not_run(alerts, state, job, result, f"its last fire was skipped: {why}")
    return displaced(alerts, state, job, result, "skipped", why)


def _is_last_fire(board: Board, job: Job, result: Execution) -> bool:
    schedule = board.schedule(job) if result.trigger is Trigger.SCHEDULE and job.scheduled else None
    return schedule is not None and next_fire(job, schedule, max(result.fire, result.last)) is None


def _running(board: Board, job: str) -> str:
    """Say where the job's oldest run is, and for how long; "" if none is running."""
    group = min(board.in_flight.get(job, ()), default=0)
    executions = board.runs[job, group].executions.values() if group else ()
    for execution in executions:
        if execution.state is State.RUNNING and execution.started:
            return f"a run has been going on for {whole_seconds(board.now - execution.started)} on {execution.node}"
    return ""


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
