"""Gives a blocked job an outage of its own, if the message about the job above it is not enough."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import Receiver, Told
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.outage import SLOW, Event, Outage, Problem, Urgency
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.chains import broken_above, stoppage
from dkronpy.features.alerts.routing.outages import covers, following, is_untold
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.recipients import receiver_of, recipients
from dkronpy.features.alerts.state.timing import is_ripe

_WORDS: Final = {
    Problem.FAILED: "has failed",
    Problem.MISSED: "did not run",
    Problem.LATE: "is late",
    Problem.LONG: "has been running too long",
}


def below_broken(board: Board, names: Iterable[str]) -> list[str]:
    """Return the descendants of the broken jobs among `names`."""
    found: dict[str, None] = {}
    parents = [name for name in names if name in board.dependents and stoppage(board.state(name), slow=True)]
    for parent in parents:
        children = sorted(child for child in board.dependents.get(parent, ()) if child not in found)
        found.update(dict.fromkeys(children))
        parents += children
    return [*found]


def with_blockage(alerts: Alerts, job: Job, due: int) -> JobState:
    """Return the job's state with an outage if it is blocked. `due` is the id of the round that tells of it."""
    board = alerts.board
    state = board.state(job.name)
    old = state.outage if covers(state.outage, Problem.MISSED) else None
    if not job.parents or (old is not None and not old.blocked_by and not old.by_hand and is_ripe(job, old, board.now)):
        return state
    blockages = [
        _blockage(name, cause, state, due)
        for name in sorted(_blockers(alerts, job))
        if (cause := board.state(name).outage) is not None and cause.noticed >= state.status_group
    ]
    if not blockages:
        return state
    new = max(blockages, key=lambda one: (is_ripe(job, one, board.now), not one.by_hand, one.count))
    if old is None and is_untold(alerts, job, state.outage) and not is_ripe(job, new, board.now):
        alerts.agenda.add((job.name,), board.now)  # this round tells of the outage before, which would be lost
        return state
    if old is None:
        new = following(alerts, job.name, state.outage, new)
    else:
        new = replace(new, since=min(old.since, new.since), count=max(old.count, new.count))
        if old.blocked_by and (new.by_hand or not old.by_hand):  # otherwise it is news
            new = replace(new, due=old.due, by_hand=old.by_hand, relapse=old.relapse, continues=old.continues)
    return replace(state, outage=new, told=state.told or Told())


def _blockage(name: str, cause: Outage, state: JobState, due: int) -> Outage:
    """Return the outage of a job that waits for the broken one of this name."""
    problem = cause.newest if cause.newest and cause.newest in SLOW else cause.problem
    return Outage(
        Problem.LATE if problem in SLOW else Problem.MISSED,
        max(cause.since, state.status_group),
        due,
        count=cause.count,
        detail=f"it waits for {name}, which {_WORDS[problem]}",
        noticed=cause.noticed,
        where=cause.where,
        by_hand=cause.by_hand,
        blocked_by=name,
        overdue=cause.overdue,
    )


def _blockers(alerts: Alerts, job: Job) -> Iterable[str]:
    """Return the broken jobs for which the job waits. Unless the job is urgent, a broken one is left out if its
    messages, which name the job, reach all of the job's receivers."""
    urgent = job.notify.level is Urgency.URGENT
    names = broken_above(job, alerts.board.known_job, lambda name: stoppage(alerts.board.state(name), slow=urgent))
    return [name for name in names if urgent or not _receivers(alerts, job.name) <= _receivers(alerts, name)]


def _receivers(alerts: Alerts, name: str) -> set[Receiver]:
    job = alerts.board.known_job(name)
    if job is None or Event.FAILURE not in job.notify.on:
        return set()
    return {receiver_of(job, channel) for channel in recipients(job, alerts.outbox.channels)}
