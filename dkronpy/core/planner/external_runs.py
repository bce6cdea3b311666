"""Jobs that run elsewhere: hosts start their runs and report them.

A fire of such a job waits in the queue for a report, with a placeholder like that of a run that waits for a node. The
report of a run takes the fire that it belongs to. A run without a fire stands for itself."""

from __future__ import annotations

from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.order import Ended, Key
from dkronpy.core.model.runs.execution import Execution, Obstacle, Origin, Reason, State, Trigger
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.board import KEPT, Board
from dkronpy.core.planner.dependents import leave_store
from dkronpy.core.planner.missing_nodes import Blocker
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Step
from dkronpy.core.planner.timing.clock_correction import TOLERANCE
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import SECOND, format_duration, whole_seconds

MAX_EARLY: Final = 30 * SECOND
"""How long (ns) before its fire a run may start, because a clock is wrong. It may never be more than half the time
between two fires."""
STILL_REPORTED: Final = 3600 * SECOND
"""If a fire is decided later than this (ns), for example after an outage, it no longer waits for a report."""
LONGEST: Final = 24 * 3600 * SECOND
"""After this time (ns), or twice the job's `expected` if that is longer, a run that has not ended is lost."""
_LATE: Final = frozenset({Reason.OUTSIDE_WINDOW, Reason.NOT_WANTED, Reason.SUPERSEDED})


def decide_fire(run: Execution, job: Job, reason: Reason | None, obstacle: Obstacle | None, now: int) -> Execution:
    """Return the placeholder of a fire that waits for a report, or the record of one that doesn't. `reason` says why a
    node could not run the fire now. Only pauses and exclusions matter here."""
    if run.trigger is not Trigger.SCHEDULE:
        why = Blocker(Reason.CANCELLED, "the job runs elsewhere, so it can't be started here")
    elif reason is None or (reason in _LATE and run.count == 1 and now - run.fire <= STILL_REPORTED):
        return msgspec.structs.replace(run, state=State.QUEUED, reason=Reason.NO_REPORT, not_before=now + job.grace)
    elif reason in _LATE:
        return no_report(run, now)
    else:
        why = Blocker(reason, obstacle)
    return why.record(run, State.SKIPPED, finished=now)


def no_report(run: Execution, now: int) -> Execution:
    """Return the record of a fire that no host has reported."""
    waited = whole_seconds(now - run.decided)
    error = f"no report came within {waited}" if run.waits else "no report came"
    return msgspec.structs.replace(
        run, state=State.MISSED, reason=Reason.NO_REPORT, error=error, not_before=0, finished=now, env={}
    )


def is_reported(board: Board, name: str, fire: int) -> bool:
    """Whether a host has reported the run of this fire before it was decided."""
    firsts = (_first(board.runs[name, group]) for group in board.by_job.get(name, ()))
    return any(run.reported and run.fire == fire and run.trigger is Trigger.SCHEDULE for run in firsts)


# ---- reports


def apply_reports(board: Board, step: Step, now: int) -> None:
    """Apply what hosts have reported, while the step has room. A report waits until the fires before it are decided."""
    postponed: list[tuple[str, str]] = []
    while board.new_reports and step.room(4):
        name, id = board.new_reports.popleft()
        report = board.reports.get((name, id))
        if report is None:
            continue
        if board.awaits_edit(name, report.at):
            postponed.append((name, id))
        else:
            _apply(board, step, name, id, report, now)
    board.new_reports.extendleft(reversed(postponed))


def _apply(board: Board, step: Step, name: str, id: str, report: HostReport, now: int) -> None:
    run, job = board.runs.get((name, report.group)), board.jobs.get(name)
    if run is None:
        if job is None or report.at < job.created or not job.external:
            _forget(board, step, name, id)
            return
        if not report.host:  # only output has arrived
            board.checks.append((now + KEPT, name, report.group, id))
            return
        run = _begin(board, step, job, id, report, now)
    execution = _first(run)
    if execution.reported != id:  # two runs with the same group, which is next to impossible
        _forget(board, step, name, id)
    elif execution.state.final and not (execution.state is State.LOST and report.finished is not None):
        return
    elif report.finished is not None:
        board.inbox.ended.append(ended(execution.key, report))
    elif report.lost:
        board.inbox.lost.append((execution.key, report.lost))


def ended(key: Key, report: HostReport) -> Ended:
    """Return the result of a run that has ended, as a node would report it."""
    assert report.finished is not None, "the run has ended"
    state = State.SUCCESS if report.success else State.FAILED
    started, finished, code = report.started, report.finished, report.exit_code
    size, usage = report.output_size, report.usage
    return Ended(key, state, started, finished, code, report.error, size=size, usage=usage, cause=report.cause)


def _begin(board: Board, step: Step, job: Job, id: str, report: HostReport, now: int) -> Run:
    """Add the run that a host has started."""
    started = report.started or report.finished or report.at
    fire, missed = _take_fire(board, step, job, report, now)
    run = Run(
        [
            Execution(
                job.name,
                report.group,
                attempt=1,
                node=report.host,
                state=State.RUNNING,
                trigger=Trigger.SCHEDULE if fire else Trigger.MANUAL,
                fire=fire or started,
                decided=now,
                started=report.started,
                epoch=board.epoch,
                origin=Origin(report.by, report.at, "" if fire else "report", report.command),
                replaced=("missed: no report came in time",) if missed else (),
                reported=id,
                makes_up_for=missed,
            )
        ]
    )
    state = board.state(job.name)
    if missed and run.group < missed == state.status_group:  # the job's status now depends on this run instead
        step.set_state(board.states, job.name, msgspec.structs.replace(state, status_group=run.group))
    board.add_run(run)
    step.put_run(run)
    step.decided.append(_first(run))
    return run


def _take_fire(board: Board, step: Step, job: Job, report: HostReport, now: int) -> tuple[int, int]:
    """Find the fire that a run belongs to, and remove its placeholder or record.

    Return the fire, or 0 if the run has none, and the group of the missed record that the run replaces, or 0."""
    started, missed = report.local or report.started or report.finished or report.at, report.missed
    upcoming = _undecided(board, job, started)
    waiting = {board.placeholder(job.name, group).fire: group for group in board.queue.by_job.get(job.name, ())}
    open_fires = sorted({*waiting, *upcoming})
    early = most_early(board.schedule(job), job, started)
    latest = started + min(TOLERANCE, early)
    until = latest if report.started is None else started + early  # if only the end is known, it didn't start early
    due = [fire for fire in open_fires if fire <= latest and (fire <= now + TOLERANCE or started <= fire + job.grace)]
    fire = due[-1] if due else next((fire for fire in open_fires if latest < fire <= until), 0)
    if fire:
        if fire in waiting:
            placeholder = board.placeholder(job.name, waiting[fire])
            board.dequeue(placeholder)
            step.drop_run(job.name, placeholder.group)
        return fire, 0
    decided = [_first(board.runs[job.name, group]) for group in board.by_job.get(job.name, ())]
    before = [run for run in decided if run.trigger is Trigger.SCHEDULE and run.fire <= latest]
    newest = max(before, key=lambda run: run.fire, default=None)
    if newest is None or newest.fire < missed:
        return missed, missed
    if newest.state is State.MISSED and newest.reason == Reason.NO_REPORT and newest.count == 1:
        board.remove_run(job.name, newest.group)
        step.drop_run(job.name, newest.group)
        return newest.fire, newest.group
    return 0, 0


def _undecided(board: Board, job: Job, started: int) -> list[int]:
    """Return the job's next fire that the leader has not decided, if a run that started then (ns) may belong to it."""
    schedule = board.schedule(job)
    fire = board.cursor.after(job.name)
    while schedule is not None and (due := next_fire(job, schedule, max(fire, job.since))) is not None:
        fire = due
        if fire > started + MAX_EARLY:
            break
        if not is_reported(board, job.name, fire):
            reason, _ = board.exclusions.verdict(job, schedule, fire, fire, board.pause)
            return [fire] if reason is None else []
    return []


def most_early(schedule: Schedule | None, job: Job, started: int) -> int:
    """Return how long (ns) before its fire a run may have started that started then."""
    fire = None if schedule is None else next_fire(job, schedule, started)
    following = None if schedule is None or fire is None else next_fire(job, schedule, fire)
    return MAX_EARLY if fire is None or following is None else min(MAX_EARLY, (following - fire) // 2)


# ---- runs that have ended, or never will


def check_runs(board: Board, step: Step, now: int) -> None:
    """End runs that should have ended long ago. Remove those from the store that no report can concern any more."""
    while board.checks and board.checks[0][0] <= now and step.room(4):
        _, name, group, id = board.checks.popleft()
        run = board.runs.get((name, group))
        if run is None:
            report = board.reports.get((name, id))
            if report is None:
                continue
            if name not in board.jobs or report.at + LONGEST < now:
                _forget(board, step, name, id)
                continue
        elif run.complete:
            if _may_leave_store(board, run, now):
                leave_store(board, step, run)
                _forget(board, step, name, id)
                continue
        elif (execution := _first(run)).reported and (error := _never_ends(board, execution, now)):
            board.inbox.lost.append((execution.key, error))
        board.checks.append((now + KEPT, name, group, id))


def _may_leave_store(board: Board, run: Run, now: int) -> bool:
    """Whether the history has the run, and neither a repeated report nor a fire can concern it any more."""
    execution, head = _first(run), board.timeline.head()
    decided = run.job not in board.backlogs and (head is None or head[0] > execution.fire)
    return run.archived_completely and run.ended + KEPT <= now and (decided or board.job_of(execution) is None)


def _never_ends(board: Board, execution: Execution, now: int) -> str:
    """Return why a run that has not ended is lost, or "" if it may still end."""
    job = board.job_of(execution)
    if job is None:
        return "the job was deleted before the run ended"
    longest = max(LONGEST, 2 * job.expected)
    if now - (execution.started or execution.decided) <= longest:
        return ""
    return f"{execution.node} has not reported its end within {format_duration(longest)}"


def _forget(board: Board, step: Step, name: str, id: str) -> None:
    """Delete what a host has reported about a run."""
    if board.reports.pop((name, id), None) is not None:
        step.done.add(("hostreports", (name, id)))


def _first(run: Run) -> Execution:
    return next(iter(run.executions.values()))
