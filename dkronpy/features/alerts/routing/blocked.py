"""Records an outage for a dependent job that can't run because one of its ancestors is broken.

The message about the ancestor already names the blocked jobs. So a job only gets its own outage if it is urgent, or has
receivers that the ancestor lacks."""

from collections.abc import Iterable
from functools import partial
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import RecipientKey, StagedNotificationLog
from dkronpy.core.model.chain_version import as_first_step
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import SLOW_OUTAGE_KINDS, Outage, OutageKind, Urgency
from dkronpy.core.planner.chains.graph import blocking_problem, find_broken_ancestors
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.routing.outages import is_awaiting_notification, is_covered, mark_relapse
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.chains import list_reporting_steps
from dkronpy.features.alerts.state.timing import meets_threshold

_PROBLEM_PHRASES: Final = {
    OutageKind.FAILED: "has failed",
    OutageKind.MISSED: "did not run",
    OutageKind.LATE: "is late",
    OutageKind.LONG: "has been running too long",
}


def descendants_of_broken(scheduler: SchedulerState, names: Iterable[str]) -> list[str]:
    """Return the descendants of the broken jobs among `names`."""
    found: dict[str, None] = {}
    with_dependents = (name for name in names if _list_children(scheduler, name))
    parents = [name for name in with_dependents if blocking_problem(scheduler.state(name), include_slow=True)]
    # The list grows during the loop, which makes this a breadth-first search.
    for parent in parents:
        children = sorted(child for child in _list_children(scheduler, parent) if child not in found)
        found.update(dict.fromkeys(children))
        parents += children
    return [*found]


def _list_children(scheduler: SchedulerState, name: str) -> tuple[str, ...]:
    job = scheduler.jobs.get(name)
    return (*scheduler.dependents.get(name, ()), *(() if job is None else job.steps[:1]))


def _with_chain_parents(scheduler: SchedulerState, name: str) -> Job | None:
    """Return a job. A first step waits for its chain if that has missed its run, and else for the chain's parents."""
    job = scheduler.known_job(name)
    head = scheduler.head_of(job) if job is not None and job.first_step else None
    if job is None or head is None or head.disabled:
        return job
    has_missed = blocking_problem(scheduler.state(head.name)) is OutageKind.MISSED
    return replace(job, parent_job=head.name) if has_missed else as_first_step(job, head)


def with_blocked_outage(alerts: AlertState, job: Job, due: TimeNs) -> JobState:
    """Return the job's state, with an outage if the job is blocked. `due` is the id of the notification batch."""
    now = alerts.scheduler.now
    state = alerts.scheduler.state(job.name)
    if not (job.parents or job.first_step) or now < (job.starts_at or 0):
        return state
    old = state.outage if is_covered(state.outage, OutageKind.MISSED) else None
    # An outage of the job's own scheduled runs takes precedence once it is worth a notification.
    if old is not None and not (old.blocked_by or old.by_hand) and meets_threshold(job, old, now):
        return state
    blockages = [
        _blocked_outage(name, cause, state, due)
        for name in sorted(_find_blockers(alerts, job))
        if (cause := alerts.scheduler.state(name).outage) and state.status_run_id <= cause.noticed
    ]
    if not blockages:
        return state
    new = max(blockages, key=lambda one: (meets_threshold(job, one, now), not one.by_hand, one.count))
    if old is None and not meets_threshold(job, new, now) and is_awaiting_notification(alerts, job, state.outage):
        # Replacing the previous outage now would lose its notification, so leave the new one to the next batch.
        alerts.pending.add((job.name,), now)
        return state
    if old is None:
        new = mark_relapse(alerts, job.name, state.outage, new)
    else:
        new = replace(new, since=min(old.since, new.since), count=max(old.count, new.count))
        if old.blocked_by and (new.by_hand or not old.by_hand):  # otherwise the new `due` causes a notification
            new = replace(new, due=old.due, by_hand=old.by_hand, relapse=old.relapse, continues=old.continues)
    return replace(state, outage=new, told=state.told or StagedNotificationLog())


def _blocked_outage(name: str, cause: Outage, state: JobState, due: TimeNs) -> Outage:
    """Return the outage of a job that waits for the broken job `name`, whose own outage is `cause`."""
    problem = cause.newest if cause.newest and cause.newest in SLOW_OUTAGE_KINDS else cause.problem
    return Outage(
        OutageKind.LATE if problem in SLOW_OUTAGE_KINDS else OutageKind.MISSED,
        max(cause.since, state.status_run_id),
        due,
        count=cause.count,
        detail=f"it waits for {name}, which {_PROBLEM_PHRASES[problem]}",
        noticed=cause.noticed,
        where=cause.where,
        by_hand=cause.by_hand,
        blocked_by=name,
        overdue=cause.overdue,
    )


def _find_blockers(alerts: AlertState, job: Job) -> Iterable[str]:
    """Return the broken ancestors for which the job waits. Unless the job is urgent, leave out an ancestor whose
    messages already reach all of the job's receivers. Within a chain, that holds for urgent steps too."""
    urgent = job.notify.level is Urgency.URGENT
    scheduler = alerts.scheduler
    names = find_broken_ancestors(
        _with_chain_parents(scheduler, job.name) or job,
        partial(_with_chain_parents, scheduler),
        scheduler.state,
        lambda step: scheduler.is_finished_ephemeral(step.name),
        include_slow=urgent,
    )
    receivers = alerts.failure_receivers(job.name) if names else set[RecipientKey]()
    return [one for one in names if (urgent and not job.chain) or receivers - find_informed(alerts, job, one)]


def find_informed(alerts: AlertState, job: Job, blocker: str) -> set[RecipientKey]:
    """Return those who hear elsewhere of the failure that blocks a job: from the `blocker`, from its steps, or from
    the job's chain."""
    scheduler = alerts.scheduler
    names = [blocker]
    if (head := scheduler.known_job(blocker)) is not None:
        names += list_reporting_steps(head, scheduler.state(blocker).outage)
    if job.chain and blocking_problem(scheduler.state(blocker)):
        names.append(job.chain)
    return set[RecipientKey]().union(*map(alerts.failure_receivers, names))
