"""Receives the planner's events about runs, records them as outages in the jobs' states, and plans notifications.

The base class in `core/planner/seams.py` says when each method is called."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.outage import Problem
from dkronpy.core.model.runs.execution import Execution, Reason
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.seams import Ending, Observer
from dkronpy.core.planner.starting import find_blocker
from dkronpy.core.planner.step import Step
from dkronpy.core.values.units import TimeNs, whole_seconds
from dkronpy.features.alerts.routing import outages
from dkronpy.features.alerts.routing.batch import notify
from dkronpy.features.alerts.routing.overdue import find_overdue
from dkronpy.features.alerts.state.alerts import Alerts

_OVERLAP_REASONS: Final = frozenset({Reason.OVERLAP, Reason.QUEUE_FULL})


class AlertObserver(Observer):
    def __init__(self, alerts: Alerts) -> None:
        self.alerts = alerts

    def adopted(self, state: JobState, name: str, job: Job | None) -> JobState:
        board, pending = self.alerts.board, self.alerts.agenda
        # A job that no longer runs has no outage. But on a standby cluster (`hold.active`), all jobs look disabled.
        if not board.hold.active and (job is None or job.disabled or job.shadow):
            state = replace(state, outage=None, flapping=None, overlaps=0)
        if state.in_trouble or (state.told is not None and state.told.after.heard) or name in pending.awaited:
            pending.add((name,), board.now)
        if job is not None and job.parents:  # a broken ancestor may block the job, or inherit its urgency
            pending.add(sorted(one for one in pending.watched if one in board.dependents), board.now)
        return state

    def started_late(self, state: JobState, job: Job, fire: TimeNs, group: int) -> JobState:
        detail = f"it started {whole_seconds(self.alerts.board.now - fire)} late"
        return outages.failing(self.alerts, state, job.name, Problem.LATE, group, since=fire, detail=detail)

    def skipped(self, state: JobState, job: Job, result: Execution) -> JobState:
        alerts = self.alerts
        if result.reason == Reason.PAUSED:
            return outages.paused(alerts, state, job, result)
        if result.reason in _OVERLAP_REASONS and (
            alerts.is_urgent(job) or not _is_waiting_for_slot(alerts.board, job, result)
        ):
            return outages.overlapped(alerts, state, job, result)
        return state

    def superseded(self, state: JobState, job: Job, result: Execution) -> JobState:
        why = "the next run was due before it could start"
        return outages.displaced(self.alerts, state, job, result, "replaced", why)

    def missed(self, state: JobState, job: Job, result: Execution, *, newest: bool) -> JobState:
        after = outages.did_not_run(self.alerts, state, job, result)
        return after if newest else outages.outdated(self.alerts, job.name, state, after)

    def succeeded(self, state: JobState, job: Job, result: Execution) -> JobState:
        return outages.timed(self.alerts, state, job.name, result)

    def run_ended(
        self, state: JobState, job: Job, run: Run, last: Ending | None, *, success: bool, newest: bool
    ) -> JobState:
        alerts = self.alerts
        if not success:
            killed_by, cause = (None, "") if last is None else (last.killed_by, last.cause)
            after = outages.run_failed(alerts, state, job, run, killed_by=killed_by, cause=cause if newest else "")
            return after if newest else outages.outdated(alerts, job.name, state, after)
        if state.overlaps:
            state = replace(state, overlaps=0)
        if not newest:
            return state
        anomaly = outages.oddity(job, last.before, last.result) if last is not None and last.result.success else ""
        if anomaly and not outages.covers(state.outage, Problem.LATE):
            return outages.failing(alerts, state, job.name, Problem.UNUSUAL, run.group, since=run.ended, detail=anomaly)
        return outages.recovered(alerts, state, job.name, by_hand=run.by_hand)

    def plan(self, step: Step, now: TimeNs) -> None:
        find_overdue(self.alerts, step, now)
        notify(self.alerts, step, now)

    def wake_at(self, now: TimeNs) -> TimeNs | None:
        pending, outbox = self.alerts.agenda, self.alerts.outbox
        return now if outbox.deliveries or outbox.unwritten or pending.is_busy else pending.next_round


def _is_waiting_for_slot(board: Board, job: Job, skipped: Execution) -> bool:
    """Return whether a scheduled run was skipped because the job's only queued run still waits for a slot in a
    concurrency group. The job then runs as often as its group allows, which is not an outage."""
    if job.name not in board.queue.by_job or (skipped.reason == Reason.QUEUE_FULL and job.queue_limit > 1):
        return False
    blocker = find_blocker(board, job, new=False)
    return blocker is not None and blocker.reason is Reason.GROUP_FULL
