"""Keeps the states of jobs (counters, status, outages) consistent between an active cluster and its standby.

Only the active cluster changes a job's state and notifies users. The standby holds copies. But a cluster that has just
become the standby still finishes its runs. It stores their effects on the state separately, as *leftovers*, which the
active cluster merges and then marks as `absorbed`. All this happens in the leader's *steps* (commits)."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec.structs import replace

from dkronpy.core.model.job import JobState, JobStatus, Leftovers
from dkronpy.core.model.outage import Problem
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import added
from dkronpy.core.planner.dependents import MAX_MET, trigger_dependent
from dkronpy.core.planner.seams import Hold
from dkronpy.core.planner.step import Step
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.routing.observer import AlertObserver
from dkronpy.features.alerts.routing.outages import failing, recovered, timed
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.standby.model import with_shared


@dataclass(slots=True)
class FromOther:
    """The data from the other cluster that the leader has yet to write, by job. It outlives a reload of the scheduler
    state, because a job's state is only sent when it changes."""

    states: dict[str, JobState] = field(default_factory=dict[str, JobState])
    """The job states that the active cluster has sent."""
    leftovers: dict[str, Leftovers] = field(default_factory=dict[str, Leftovers])
    """The leftovers that the standby has sent."""


class StandbyHold(Hold):
    """The planner's hook for a pair of clusters. `active` means that scheduling is held: this is the standby."""

    def __init__(self, board: Board, updates: FromOther, *, active: bool) -> None:
        self.active = active
        self._board = board
        self._peer_updates = updates
        self._own_leftovers = [name for name, state in board.states.items() if state.leftovers is not None]
        """Jobs that have leftovers from when this cluster stood by."""

    def plan(self, step: Step, now: TimeNs) -> None:
        """Merge leftovers: first this cluster's own, from when it was the standby, and then the other cluster's."""
        if self.active:
            return
        board = self._board
        while self._own_leftovers and step.room(1 + MAX_MET):
            state = board.state(name := self._own_leftovers.pop())
            if state.leftovers is not None:
                step.set_state(board.states, name, replace(state, leftovers=None))
                _merge_leftovers(board, step, name, state.leftovers, now)
        while self._peer_updates.leftovers and step.room(1 + MAX_MET):
            _merge_leftovers(board, step, *self._peer_updates.leftovers.popitem(), now)

    def finish(self, step: Step) -> None:
        if self.active:
            _finish_standby_step(self._board, step, self._peer_updates.states)


# ---- The standby.


def _finish_standby_step(board: Board, step: Step, copies: dict[str, JobState]) -> None:
    """End a step of a standby: turn its changes of states into leftovers, and write the copies that have arrived."""
    step.spent.clear()  # run-once jobs are deleted by the active cluster, when it learns of their success
    for name, before in step.former_states.items():
        after = board.states.get(name)
        if after is not None and after.purge <= before.purge:
            leftovers = _extend_leftovers(before, after, board.now)
            step.set_state(board.states, name, replace(with_shared(after, before), leftovers=leftovers))
    # Wait until the leader has applied all job edits (`backlogs`), because applying a deletion would undo a copy.
    while copies and not board.backlogs and step.room(1):
        name, copy = copies.popitem()
        state = with_shared(old := board.state(name), copy)
        if state.leftovers == state.absorbed:
            state = replace(state, leftovers=None)
        if state != old and (name in board.states or name in board.upcoming_edits):
            step.set_state(board.states, name, state)


def _extend_leftovers(before: JobState, after: JobState, now: TimeNs) -> Leftovers | None:
    """Return the job's leftovers, extended by what its runs have changed from `before` to `after`."""
    previous = before.leftovers
    own = JobState() if previous is None else previous.state
    new = added(own, after, before) if after.ended_count > before.ended_count else own
    if after.status_group > before.status_group and after.status_group >= own.status_group:
        new = _with_status(new, after)
    if after.outage is not None and (before.outage is None or after.outage.noticed != before.outage.noticed):
        new = replace(new, outage=after.outage)
    # `met` lists the runs of parent jobs that count towards this job's next run.
    met = (*own.met, *(run for run in after.met if run not in before.met))
    new = replace(new, met=met[-MAX_MET:], spent=own.spent or after.spent > before.spent)
    if new == own:
        return previous
    if previous is not None:
        return Leftovers(previous.since, previous.changes + 1, new)
    return Leftovers(now if before.absorbed is None else max(now, before.absorbed.since + 1), 1, new)


def _with_status(state: JobState, source: JobState) -> JobState:
    return replace(state, status=source.status, status_group=source.status_group, check=source.check)


# ---- The active cluster.


def _merge_leftovers(board: Board, step: Step, name: str, leftovers: Leftovers, now: TimeNs) -> None:
    """Add the part of the leftovers to the job's state that was not merged before. They may arrive repeatedly."""
    job, state = board.jobs.get(name), board.state(name)
    merged = state.absorbed
    if job is None or leftovers.since < job.created or (merged is not None and leftovers.version <= merged.version):
        return
    new, old = leftovers.state, merged.state if merged is not None and merged.since == leftovers.since else JobState()
    state, works = added(state, new, old), False
    if new.status_group > old.status_group and new.status_group >= state.status_group:
        state, works = _with_status(state, new), new.status is JobStatus.SUCCESS
    if isinstance(board.observer, AlertObserver):
        state = _with_outage(board.observer.alerts, name, state, new, old, works=works)
        if new.last_good is not None and new.success_count > old.success_count:
            state = timed(board.observer.alerts, state, name, new.last_good)
    if new.spent and job.ephemeral and not state.spent:
        state = replace(state, spent=True)
        board.timeline.remove(name)
        step.spent.append(name)
    step.set_state(board.states, name, replace(state, absorbed=leftovers))
    for parent in new.met:
        if parent not in old.met:
            trigger_dependent(board, step, name, parent, now)


def _with_outage(alerts: Alerts, name: str, state: JobState, new: JobState, old: JobState, *, works: bool) -> JobState:
    """Record the failure or recovery by which the leftovers have changed from `old` to `new`. `works` says that they
    contain the job's newest run, and that it succeeded. The failure of an older run is reported, but doesn't leave a
    working job broken."""
    if (outage := new.outage) is not None and outage != old.outage:
        if outage.problem is Problem.UNUSUAL or outage.last > state.status_group:
            works = False
        elif outage.problem is Problem.FAILED and outage.last < state.status_group:
            works = works or state.outage is None or state.outage.ended > 0
        state = failing(
            alerts,
            state,
            name,
            outage.problem,
            outage.last,
            since=outage.since if outage.group == outage.last else outage.noticed,
            node=outage.node,
            detail=outage.detail,
            where=outage.where,
            cause=outage.cause,
            by_hand=outage.by_hand,
        )
    return recovered(alerts, state, name) if works else state
