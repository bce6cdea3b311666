"""Tracks external jobs, which another scheduler starts and whose hosts report the runs.

Each fire (scheduled time) of such a job waits in the run queue as a placeholder, and is missed if no report arrives. A
reported run replaces the placeholder of its fire. If it matches no fire, it counts as a manual run."""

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
from dkronpy.core.planner.timing.fires import TOO_LATE_REASONS, next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import DAY, HOUR, SECOND, DurationNs, TimeNs, format_duration, whole_seconds

MAX_EARLY: Final = 30 * SECOND
"""How long before its fire a run may start because of a wrong clock, but at most half the time between two fires."""
STILL_REPORTED: Final = HOUR
"""If the leader gets to a fire later than this, for example after downtime, it no longer waits for a report."""
LONGEST: Final = DAY
"""After this time, or twice the job's `expected` if that is longer, a run that has not ended is lost."""


def decide_fire(run: Execution, job: Job, reason: Reason | None, obstacle: Obstacle | None, now: TimeNs) -> Execution:
    """Return a placeholder if the fire is to wait for a report, or else its final record. `reason` is why a normal job
    would not run now. Pauses and exclusions skip the fire, but lateness alone does not."""
    if run.trigger is not Trigger.SCHEDULE:
        blocker = Blocker(Reason.CANCELLED, "the job runs elsewhere, so it can't be started here")
    elif reason is None or (reason in TOO_LATE_REASONS and run.count == 1 and now - run.fire <= STILL_REPORTED):
        return msgspec.structs.replace(run, state=State.QUEUED, reason=Reason.NO_REPORT, not_before=now + job.grace)
    elif reason in TOO_LATE_REASONS:
        return no_report(run, now)
    else:
        blocker = Blocker(reason, obstacle)
    return blocker.record(run, State.SKIPPED, finished=now)


def no_report(run: Execution, now: TimeNs) -> Execution:
    """Return the record of a fire that no host has reported."""
    waited = whole_seconds(now - run.decided)
    error = f"no report came within {waited}" if run.waits else "no report came"
    return msgspec.structs.replace(
        run, state=State.MISSED, reason=Reason.NO_REPORT, error=error, not_before=0, finished=now, env={}
    )


def is_reported(board: Board, name: str, fire: TimeNs) -> bool:
    """Return whether a host has already reported the run of this fire."""
    executions = (run.first for run in board.runs.of_job(name))
    return any(run.reported and run.fire == fire and run.trigger is Trigger.SCHEDULE for run in executions)


# ---- Reports from hosts.


def apply_reports(board: Board, step: Step, now: TimeNs) -> None:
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
            _apply_report(board, step, name, id, report, now)
    board.new_reports.extendleft(reversed(postponed))


def _apply_report(board: Board, step: Step, name: str, id: str, report: HostReport, now: TimeNs) -> None:
    run, job = board.runs.get((name, report.group)), board.jobs.get(name)
    if run is None:
        if job is None or report.at < job.created or not job.external:
            _delete_report(board, step, name, id)
            return
        if not report.host:  # Only output has arrived so far.
            board.checks.append((now + KEPT, name, report.group, id))
            return
        run = _add_reported_run(board, step, job, id, report, now)
    execution = run.first
    if execution.reported != id:  # Two runs got the same id, which is next to impossible.
        _delete_report(board, step, name, id)
    elif execution.state.final and not (execution.state is State.LOST and report.finished is not None):
        return
    elif report.finished is not None:
        board.inbox.ended.append(ended(execution.key, report))
    elif report.lost:
        board.inbox.lost.append((execution.key, report.lost))


def ended(key: Key, report: HostReport) -> Ended:
    """Convert the report of a finished run to the message that a node would have sent."""
    assert report.finished is not None, "the run has ended"
    state = State.SUCCESS if report.success else State.FAILED
    result = Ended(key, state, report.started, report.finished, report.exit_code, report.error)
    return msgspec.structs.replace(result, size=report.output_size, usage=report.usage, cause=report.cause)


def _add_reported_run(board: Board, step: Step, job: Job, id: str, report: HostReport, now: TimeNs) -> Run:
    started = report.started or report.finished or report.at
    fire, missed = _match_fire(board, step, job, report, now)
    execution = Execution(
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
    run = Run([execution])
    state = board.state(job.name)
    if missed and run.group < missed == state.status_group:  # The job's status now depends on this run instead.
        step.set_state(board.states, job.name, msgspec.structs.replace(state, status_group=run.group))
    board.add_run(run)
    step.put_run(run)
    step.decided.append(run.first)
    return run


def _match_fire(board: Board, step: Step, job: Job, report: HostReport, now: TimeNs) -> tuple[int, int]:
    """Find the fire that a run belongs to, and remove its placeholder or record.

    Return the fire, or 0 if the run has none, and the group of the missed record that the run replaces, or 0."""
    started, missed = report.local or report.started or report.finished or report.at, report.missed
    upcoming = _next_undecided_fire(board, job, started)
    waiting = {board.runs.placeholder(job.name, group).fire: group for group in board.queue.by_job.get(job.name, ())}
    open_fires = sorted({*waiting, *upcoming})
    # Prefer the newest open fire that was due when the run started. Otherwise the run may have started early for the
    # next one, unless only its end is known.
    early = most_early(board.schedule(job), job, started)
    latest = started + min(TOLERANCE, early)
    until = latest if report.started is None else started + early
    due = [fire for fire in open_fires if fire <= latest and (fire <= now + TOLERANCE or started <= fire + job.grace)]
    fire = due[-1] if due else next((fire for fire in open_fires if latest < fire <= until), 0)
    if fire:
        if fire in waiting:
            placeholder = board.runs.placeholder(job.name, waiting[fire])
            board.runs.dequeue(placeholder)
            step.drop_run(job.name, placeholder.group)
        return fire, 0
    # No fire is open. The report may be late for a fire that was recorded as missed, in the history or in the store.
    decided = [run.first for run in board.runs.of_job(job.name)]
    before = [run for run in decided if run.trigger is Trigger.SCHEDULE and run.fire <= latest]
    newest = max(before, key=lambda run: run.fire, default=None)
    if newest is None or newest.fire < missed:
        return missed, missed
    if newest.state is State.MISSED and newest.reason == Reason.NO_REPORT and newest.count == 1:
        board.runs.remove_run(job.name, newest.group)
        step.drop_run(job.name, newest.group)
        return newest.fire, newest.group
    return 0, 0


def _next_undecided_fire(board: Board, job: Job, started: TimeNs) -> list[TimeNs]:
    """Return the next fire that the leader has not handled, as a list, if a run that `started` then may match it."""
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


def most_early(schedule: Schedule | None, job: Job, started: TimeNs) -> DurationNs:
    """Return how long before its fire a run with this start time may have started."""
    fire = None if schedule is None else next_fire(job, schedule, started)
    following = None if schedule is None or fire is None else next_fire(job, schedule, fire)
    return MAX_EARLY if fire is None or following is None else min(MAX_EARLY, (following - fire) // 2)


# ---- Runs that have ended, or never will.


def check_runs(board: Board, step: Step, now: TimeNs) -> None:
    """Mark overdue external runs as lost, and remove finished ones once no further report is expected."""
    while board.checks and board.checks[0][0] <= now and step.room(4):
        _, name, group, id = board.checks.popleft()
        run = board.runs.get((name, group))
        if run is None:
            report = board.reports.get((name, id))
            if report is None:
                continue
            if name not in board.jobs or report.at + LONGEST < now:
                _delete_report(board, step, name, id)
                continue
        elif run.complete:
            if _may_leave_store(board, run, now):
                leave_store(board, step, run)
                _delete_report(board, step, name, id)
                continue
        elif (execution := run.first).reported and (error := _lost_reason(board, execution, now)):
            board.inbox.lost.append((execution.key, error))
        board.checks.append((now + KEPT, name, group, id))


def _may_leave_store(board: Board, run: Run, now: TimeNs) -> bool:
    """Return whether the history has the run, and neither a repeated report nor its fire can still arrive."""
    execution, head = run.first, board.timeline.head()
    decided = run.job not in board.backlogs and (head is None or head[0] > execution.fire)
    return run.archived_completely and run.ended + KEPT <= now and (decided or board.job_of(execution) is None)


def _lost_reason(board: Board, execution: Execution, now: TimeNs) -> str:
    """Return why a run that has not ended is lost, or "" if it may still end."""
    job = board.job_of(execution)
    if job is None:
        return "the job was deleted before the run ended"
    timeout = max(LONGEST, 2 * job.expected)
    if now - (execution.started or execution.decided) <= timeout:
        return ""
    return f"{execution.node} has not reported its end within {format_duration(timeout)}"


def _delete_report(board: Board, step: Step, name: str, id: str) -> None:
    if board.reports.pop((name, id), None) is not None:
        step.done.add(("hostreports", (name, id)))
