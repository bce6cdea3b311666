"""The states of jobs in a pair of clusters.

Only the cluster that schedules decides what holds for a job, and who is told. Its standby has copies. But a cluster
that begins to stand by still finishes its runs. It keeps what they would add to a state apart, as leftovers, and the
cluster that schedules absorbs those."""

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
from dkronpy.features.alerts.routing.observer import AlertObserver
from dkronpy.features.alerts.routing.outages import failing, recovered, timed
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.standby.model import with_shared


@dataclass(slots=True)
class FromOther:
    """What the other cluster of a pair has sent, by job. Unlike an inbox, it is passed on to the next board, because a
    state is only sent when it changes."""

    states: dict[str, JobState] = field(default_factory=dict[str, JobState])
    """The states of the cluster that schedules."""
    leftovers: dict[str, Leftovers] = field(default_factory=dict[str, Leftovers])
    """The leftovers of the standby."""


class StandbyHold(Hold):
    """The hold of a loaded board. It is `active` in the cluster that stands by."""

    def __init__(self, board: Board, from_other: FromOther, *, active: bool) -> None:
        self.active = active
        self._board = board
        self._from_other = from_other
        self._own_leftovers = [name for name, state in board.states.items() if state.leftovers is not None]
        """Jobs that have leftovers from when this cluster stood by."""

    def plan(self, step: Step, now: int) -> None:
        """Absorb leftovers: first those from when this cluster stood by, then the other one's."""
        if self.active:
            return
        board = self._board
        while self._own_leftovers and step.room(1 + MAX_MET):
            state = board.state(name := self._own_leftovers.pop())
            if state.leftovers is not None:
                step.set_state(board.states, name, replace(state, leftovers=None))
                _absorb(board, step, name, state.leftovers, now)
        while self._from_other.leftovers and step.room(1 + MAX_MET):
            _absorb(board, step, *self._from_other.leftovers.popitem(), now)

    def finish(self, step: Step) -> None:
        if self.active:
            _keep_to_copies(self._board, step, self._from_other.states)


# ---- The standby.


def _keep_to_copies(board: Board, step: Step, copies: dict[str, JobState]) -> None:
    """End a step of a standby: turn its changes of states into leftovers, and write the copies that have arrived."""
    step.spent.clear()  # the other cluster deletes these jobs when it learns that they have succeeded
    for name, before in step.former_states.items():
        after = board.states.get(name)
        if after is not None and after.purge <= before.purge:
            leftovers = _leftovers(before, after, board.now)
            step.set_state(board.states, name, replace(with_shared(after, before), leftovers=leftovers))
    while copies and not board.backlogs and step.room(1):  # the adoption of a deletion would undo a copy
        name, copy = copies.popitem()
        state = with_shared(old := board.state(name), copy)
        if state.leftovers == state.absorbed:
            state = replace(state, leftovers=None)
        if state != old and (name in board.states or name in board.upcoming_edits):
            step.set_state(board.states, name, state)


def _leftovers(before: JobState, after: JobState, now: int) -> Leftovers | None:
    """Return a job's leftovers with what runs have changed between two of its states."""
    kept = before.leftovers
    own = JobState() if kept is None else kept.state
    new = added(own, after, before) if after.ended_count > before.ended_count else own
    if after.status_group > before.status_group and after.status_group >= own.status_group:
        new = _with_status(new, after)
    if after.outage is not None and (before.outage is None or after.outage.noticed != before.outage.noticed):
        new = replace(new, outage=after.outage)
    met = (*own.met, *(run for run in after.met if run not in before.met))
    new = replace(new, met=met[-MAX_MET:], spent=own.spent or after.spent > before.spent)
    if new == own:
        return kept
    if kept is not None:
        return Leftovers(kept.since, kept.changes + 1, new)
    return Leftovers(now if before.absorbed is None else max(now, before.absorbed.since + 1), 1, new)


def _with_status(state: JobState, source: JobState) -> JobState:
    return replace(state, status=source.status, status_group=source.status_group, check=source.check)


# ---- The cluster that schedules.


def _absorb(board: Board, step: Step, name: str, leftovers: Leftovers, now: int) -> None:
    """Add to a job's state what it lacks of its leftovers."""
    job, state = board.jobs.get(name), board.state(name)
    known = state.absorbed
    if job is None or leftovers.since < job.created or (known is not None and leftovers.version <= known.version):
        return
    new, old = leftovers.state, known.state if known is not None and known.since == leftovers.since else JobState()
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
    """Return the job's state with the problem by which its leftovers have changed from `old` to `new`. With `works`,
    they have brought its newest run, a success. As for runs of this cluster, the failure of an older run is told, but
    leaves a job that works as it is."""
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
