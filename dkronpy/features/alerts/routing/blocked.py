"""Records an outage for a dependent job that can't run because one of its ancestors is broken.

The message about the ancestor already names the blocked jobs. So a job only gets its own outage if it is urgent, or has
receivers that the ancestor lacks."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import Receiver, Told
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.outage import SLOW, Event, Outage, Problem, Urgency
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.chains import broken_above, stoppage
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.routing.outages import covers, following, is_untold
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.recipients import receiver_of, recipients
from dkronpy.features.alerts.state.timing import is_ripe

_PROBLEM_PHRASES: Final = {
    Problem.FAILED: "has failed",
    Problem.MISSED: "did not run",
    Problem.LATE: "is late",
    Problem.LONG: "has been running too long",
}


def below_broken(board: Board, names: Iterable[str]) -> list[str]:
    """Return the descendants of the broken jobs among `names`."""
    found: dict[str, None] = {}
    parents = [name for name in names if name in board.dependents and stoppage(board.state(name), slow=True)]
    # The list grows during the loop, which makes this a breadth-first search.
    for parent in parents:
        children = sorted(child for child in board.dependents.get(parent, ()) if child not in found)
        found.update(dict.fromkeys(children))
        parents += children
    return [*found]


def with_blockage(alerts: Alerts, job: Job, due: TimeNs) -> JobState:
    """Return the job's state, with an outage if the job is blocked. `due` is the id of the notification batch."""
    board = alerts.board
    state = board.state(job.name)
    old = state.outage if covers(state.outage, Problem.MISSED) else None
    # An outage of the job's own scheduled runs takes precedence once it is worth a notification.
    if not job.parents or (old is not None and not old.blocked_by and not old.by_hand and is_ripe(job, old, board.now)):
        return state
    blockages = [
        _blocked_outage(name, cause, state, due)
        for name in sorted(_find_blockers(alerts, job))
        if (cause := board.state(name).outage) is not None and cause.noticed >= state.status_group
    ]
    if not blockages:
        return state
    new = max(blockages, key=lambda one: (is_ripe(job, one, board.now), not one.by_hand, one.count))
    if old is None and is_untold(alerts, job, state.outage) and not is_ripe(job, new, board.now):
        # Replacing the previous outage now would lose its notification, so leave the new one to the next batch.
        alerts.agenda.add((job.name,), board.now)
        return state
    if old is None:
        new = following(alerts, job.name, state.outage, new)
    else:
        new = replace(new, since=min(old.since, new.since), count=max(old.count, new.count))
        if old.blocked_by and (new.by_hand or not old.by_hand):  # otherwise the new `due` causes a notification
            new = replace(new, due=old.due, by_hand=old.by_hand, relapse=old.relapse, continues=old.continues)
    return replace(state, outage=new, told=state.told or Told())


def _blocked_outage(name: str, cause: Outage, state: JobState, due: TimeNs) -> Outage:
    """Return the outage of a job that waits for the broken job `name`, whose own outage is `cause`."""
    problem = cause.newest if cause.newest and cause.newest in SLOW else cause.problem
    return Outage(
        Problem.LATE if problem in SLOW else Problem.MISSED,
        max(cause.since, state.status_group),
        due,
        count=cause.count,
        detail=f"it waits for {name}, which {_PROBLEM_PHRASES[problem]}",
        noticed=cause.noticed,
        where=cause.where,
        by_hand=cause.by_hand,
        blocked_by=name,
        overdue=cause.overdue,
    )


def _find_blockers(alerts: Alerts, job: Job) -> Iterable[str]:
    """Return the broken ancestors for which the job waits. Unless the job is urgent, leave out an ancestor whose
    messages already reach all of the job's receivers."""
    urgent = job.notify.level is Urgency.URGENT
    names = broken_above(job, alerts.board.known_job, lambda name: stoppage(alerts.board.state(name), slow=urgent))
    return [
        name for name in names if urgent or not _failure_receivers(alerts, job.name) <= _failure_receivers(alerts, name)
    ]


def _failure_receivers(alerts: Alerts, name: str) -> set[Receiver]:
    job = alerts.board.known_job(name)
    if job is None or Event.FAILURE not in job.notify.on:
        return set()
    return {receiver_of(job, channel) for channel in recipients(job, alerts.outbox.channels)}
