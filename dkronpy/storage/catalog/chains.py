"""Finds the jobs that don't run because a job that they depend on is failing. A dependent job runs after its parents
instead of on a schedule. All data comes from the mirror, the server's in-memory copy of the store."""

from collections.abc import Set
from functools import partial

from dkronpy.core.model.dependency import find_ancestors
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.planner.chains.graph import active_dependency, blocking_problem, find_broken_ancestors, is_urgent
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import is_spent, state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange


def unfinished_job(mirror: Mirror, name: str, time: TimeNs) -> Job | None:
    """Return the job unless it has expired, or is a finished ephemeral job."""
    job = mirror.definitions.get(name)
    return None if job is None or job.has_expired(time) or is_spent(mirror, job) else job


def is_urgent_at(mirror: Mirror, job: Job, time: TimeNs) -> bool:
    """Return whether the job is urgent, or is needed by an urgent job that its parents can still start."""
    return is_urgent(job, lambda name: unfinished_job(mirror, name, time), mirror.dependents)


def find_blocking_ancestors(mirror: Mirror, job: Job) -> frozenset[str]:
    """Return the failing ancestors that keep a job from running."""
    if not mirror.outages or not job.parents:
        return frozenset()
    return find_broken_ancestors(job, mirror.definitions.get, partial(state_of, mirror), partial(is_spent, mirror))


def list_heads(mirror: Mirror) -> frozenset[str]:
    """Return the names of the chains, whose runs must not be counted beside those of their steps."""
    return frozenset(name for name in mirror.chains if (job := mirror.definitions.get(name)) and job.steps)


def without_repeats(mirror: Mirror, broken: Set[str]) -> list[str]:
    """Return these broken jobs, except for the chains whose failure is that of a step among them."""

    def repeats_step(name: str) -> bool:
        outage = state_of(mirror, name).outage if name in mirror.chains else None
        return outage is not None and len(outage.steps) > 0 and not broken.isdisjoint(mirror.chains[name])

    return [name for name in broken if not repeats_step(name)]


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
        case "states" if _relevant_state(change.old) != _relevant_state(change.new):
            return descendants(mirror, change.name)
        case "jobs" if change.old and change.new and _relevant_fields(change.old) != _relevant_fields(change.new):
            return descendants(mirror, change.name)
        case _:
            return []


def _relevant_state(state: JobState | None) -> tuple[object, ...]:
    """Return the parts of a job's state that decide whether its descendants are blocked."""
    problem = blocking_problem(state)
    outage = state.outage if state and problem else None
    return problem, outage and (outage.noticed, outage.by_hand), state is not None and state.spent


def _relevant_fields(job: Job) -> tuple[object, ...]:
    """Return the parts of a job's definition that decide whether its descendants are blocked."""
    return active_dependency(job), job.expires_at, job.ephemeral
