"""Finds the jobs that don't run because a job that they depend on is failing. A dependent job runs after its parents
instead of on a schedule. All data comes from the mirror, the server's in-memory copy of the store."""

from __future__ import annotations

from functools import partial

from dkronpy.core.model.dependency import ancestors
from dkronpy.core.model.job import Job
from dkronpy.core.planner.chains import broken_above, followed, stoppage
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Change, Mirror


def blockers(mirror: Mirror, job: Job) -> frozenset[str]:
    """Return the failing ancestors that keep a job from running."""
    if not mirror.outages or not job.parents:
        return frozenset()
    return broken_above(job, partial(definition, mirror), lambda name: stoppage(state_of(mirror, name)))


def definition(mirror: Mirror, name: str) -> Job | None:
    stored = mirror.jobs.get(name)
    return None if stored is None else stored.value


def descendants(mirror: Mirror, name: str) -> list[str]:
    """Return the job's dependents, their dependents and so on, the nearest first."""
    # `ancestors` follows whatever edges it is given, so it can also search downwards.
    return ancestors(name, lambda job: sorted(mirror.dependents.get(job, ())))


def jobs_below(mirror: Mirror, change: Change) -> list[str]:
    """Return the descendants of a changed job that the change may have blocked or unblocked."""
    if change.name not in mirror.dependents:
        return []
    match change.kind:
        case "states" if stoppage(change.old) is not stoppage(change.new):
            return descendants(mirror, change.name)
        case "jobs" if change.old and change.new and followed(change.old) != followed(change.new):
            return descendants(mirror, change.name)
        case _:
            return []
