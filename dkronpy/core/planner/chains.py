"""What a broken job means for the jobs that run after it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from dkronpy.core.model.dependency import Dependency, Outcome, Parent, Require
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.outage import SLOW, Problem, Urgency

JobOf = Callable[[str], Job | None]


def followed(job: Job) -> Dependency | None:
    """Return what starts the job, unless it would not run anyway."""
    return None if job.disabled or job.shadow else job.dependency


def stoppage(state: JobState | None, *, slow: bool = False) -> Problem | None:
    """Return the job's problem if it fails or doesn't run. Late and long runs still start its dependents, so they only
    count with `slow`."""
    if state is None or (outage := state.outage) is None or outage.ended or outage.blocked_by:
        return None
    stopping = (Problem.FAILED, Problem.MISSED, *(SLOW if slow else ()))
    return next((problem for problem in (outage.newest, outage.problem) if problem in stopping), None)


def broken_above(job: Job, job_of: JobOf, problem_of: Callable[[str], Problem | None]) -> frozenset[str]:
    """Return the broken ancestors for which a job waits. It doesn't wait for a parent that it follows on failure, nor
    if any other parent is enough, nor if it would not run anyway."""
    known: dict[str, frozenset[str]] = {}

    def above(job: Job) -> frozenset[str]:
        if job.name not in known:
            known[job.name] = frozenset()
            if (dependency := followed(job)) is not None:
                causes = [through(parent) for parent in dependency.parents]
                if dependency.require is Require.ALL or all(causes):
                    known[job.name] = frozenset[str]().union(*causes)
        return known[job.name]

    def through(parent: Parent) -> frozenset[str]:
        definition = job_of(parent.job)
        if definition is None or parent.on is Outcome.FAILURE:
            return frozenset()
        problem = problem_of(parent.job)
        stops = problem is not None and (problem is not Problem.FAILED or parent.on is Outcome.SUCCESS)
        return above(definition) | ({parent.job} if stops else set())

    return above(job)


def is_urgent(job: Job, job_of: JobOf, dependents: Mapping[str, Collection[str]]) -> bool:
    """Whether the job is urgent, or an urgent job can't run unless it succeeds."""
    waiting, seen = [job], {job.name}
    for one in waiting:
        if one.notify.level is Urgency.URGENT:
            return True
        for name in dependents.get(one.name, ()):
            if name not in seen and (child := job_of(name)) is not None and _needs(child, one.name):
                seen.add(name)
                waiting.append(child)
    return False


def _needs(job: Job, parent: str) -> bool:
    dependency = followed(job)
    if dependency is None or dependency.condition(parent) is not Outcome.SUCCESS:
        return False
    return dependency.require is Require.ALL or len(dependency.parents) == 1
