"""Finds the jobs that don't run because a job that they depend on is failing. A dependent job runs after its parents
instead of on a schedule. All data comes from the mirror, the server's in-memory copy of the store."""

from __future__ import annotations

from dkronpy.core.model.dependency import find_ancestors
from dkronpy.core.model.job import Job
from dkronpy.core.planner.chains import active_dependency, blocking_problem, find_broken_ancestors, is_urgent
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import is_spent, state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange


def unfinished_job(mirror: Mirror, name: str, time: TimeNs, *, by_hand: bool = False) -> Job | None:
    """Return the job unless it has expired, or is a finished ephemeral job, which only runs again `by_hand`."""
    job = mirror.definitions.get(name)
    return None if job is None or job.has_expired(time) or (is_spent(mirror, job) and not by_hand) else job


def is_urgent_at(mirror: Mirror, job: Job, time: TimeNs) -> bool:
    """Return whether the job is urgent, or is needed by an urgent job that its parents can still start."""
    return is_urgent(job, lambda name: unfinished_job(mirror, name, time), mirror.dependents)


def find_blocking_ancestors(mirror: Mirror, job: Job) -> frozenset[str]:
    """Return the failing ancestors that keep a job from running."""
    if not mirror.outages or not job.parents:
        return frozenset()
    return find_broken_ancestors(job, mirror.definitions.get, lambda name: blocking_problem(state_of(mirror, name)))


def descendants(mirror: Mirror, name: str) -> list[str]:
    """Return the job's dependents, their dependents and so on, the nearest first."""
    # `find_ancestors` follows whatever edges it is given, so it can also search downwards. The job itself is left
    # out, because a standby that is halfway through copying a reversed chain has a loop.
    return find_ancestors(name, lambda job: sorted({*mirror.dependents.get(job, ())} - {name}))


def find_affected_descendants(mirror: Mirror, change: RecordChange) -> list[str]:
    """Return the descendants of a changed job that the change may have blocked or unblocked."""
    if change.name not in mirror.dependents:
        return []
    match change.kind:
        case "states" if blocking_problem(change.old) is not blocking_problem(change.new):
            return descendants(mirror, change.name)
        case "jobs" if change.old and change.new and active_dependency(change.old) != active_dependency(change.new):
            return descendants(mirror, change.name)
        case _:
            return []
