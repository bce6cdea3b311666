"""Follows dependencies between jobs to find out which jobs a broken job keeps from running."""

from collections.abc import Callable, Collection, Iterable, Mapping

from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency, Parent, ParentOutcome, RequiredParents
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import SLOW_OUTAGE_KINDS, Outage, OutageKind, Urgency

JobLookup = Callable[[str], Job | None]


def find_reachable(name: str, neighbours: Callable[[str], Collection[str]]) -> set[str]:
    """Return the job and all jobs that can be reached from it."""
    reached = {name}
    queue = [name]
    for job in queue:
        new = [other for other in neighbours(job) if other not in reached]
        reached.update(new)
        queue += new
    return reached


def find_steps(name: str, dependents: Mapping[str, Collection[str]]) -> set[str]:
    """Return the job and all jobs that run after it."""
    return find_reachable(name, lambda job: dependents.get(job, ()))


def find_side_parents(name: str, job_of: JobLookup, dependents: Mapping[str, Collection[str]]) -> set[str]:
    """Return the jobs whose runs the steps after this one need, but which its rerun or backfill doesn't start."""
    steps = find_steps(name, dependents)
    dependencies = [job.dependency for job in map(job_of, steps - {name}) if job and job.dependency]
    return {parent for each in dependencies if not each.needs_only_one_parent for parent in each.names} - steps


def active_dependency(job: Job) -> Dependency | None:
    """Return the job's dependency on its parents, or None if it has none, would not run anyway, or runs whatever
    becomes of them."""
    return None if job.disabled or job.shadow or job.is_handler else job.dependency


def blocking_problem(state: JobState | None, *, include_slow: bool = False) -> OutageKind | None:
    """Return the job's problem if it fails or doesn't run. Late and long runs still start the dependent jobs, so they
    only count with `include_slow`."""
    if state is None or (outage := state.outage) is None or outage.ended or outage.blocked_by or outage.spares_schedule:
        return None
    blocking = (OutageKind.FAILED, OutageKind.MISSED, *(SLOW_OUTAGE_KINDS if include_slow else ()))
    return next((problem for problem in (outage.newest, outage.problem) if problem in blocking), None)


def find_broken_ancestors(
    job: Job,
    job_of: JobLookup,
    state_of: Callable[[str], JobState],
    is_spent: Callable[[Job], bool],
    *,
    include_slow: bool = False,
) -> frozenset[str]:
    """Return the broken ancestors that keep a job from running. A parent doesn't count if the job runs on its failure,
    or if another, working parent is enough. Nor does an ancestor whose success would not have led to the job."""
    cache: dict[str, frozenset[str]] = {}

    def blockers_of(job: Job) -> frozenset[str]:
        if job.name not in cache:
            # The provisional entry ends the recursion if the parents form a loop.
            cache[job.name] = frozenset()
            if (dependency := active_dependency(job)) is not None:
                causes = [blockers_via(parent) for parent in dependency.parents]
                if dependency.require is RequiredParents.ALL or all(causes):
                    cache[job.name] = frozenset[str]().union(*causes)
        return cache[job.name]

    def blockers_via(parent: Parent) -> frozenset[str]:
        definition = job_of(parent.job)
        if definition is None or parent.on is ParentOutcome.FAILURE:
            return frozenset()
        problem = blocking_problem(state_of(parent.job), include_slow=include_slow)
        blocks = problem is not None and (problem is not OutageKind.FAILED or parent.on is ParentOutcome.SUCCESS)
        return blockers_of(definition) | ({parent.job} if blocks else set())

    if not (blockers := blockers_of(job)):
        return blockers
    steps = [*filter(None, map(job_of, cache))]
    if not any(step.ephemeral or step.expires_at for step in steps):
        return blockers  # No step has an end, so every blocker still leads to the job.
    outages = {name: outage for name in blockers if (outage := state_of(name).outage)}
    return frozenset(name for name in outages if name in _find_reachable_ancestors(job, steps, outages[name], is_spent))


def _find_reachable_ancestors(
    job: Job, steps: Iterable[Job], cause: Outage, is_spent: Callable[[Job], bool]
) -> set[str]:
    """Return the jobs whose runs could still have led to this one when an ancestor had the outage `cause`. Expired jobs
    don't run, and finished ephemeral ones only run again by hand."""
    unexpired = (step for step in steps if not step.has_expired(cause.noticed))
    parents = {step.name: step.parents for step in unexpired if cause.by_hand or not is_spent(step)}
    return find_reachable(job.name, lambda name: parents.get(name, ()))


def is_urgent(job: Job, job_of: JobLookup, dependents: Mapping[str, Collection[str]]) -> bool:
    """Return whether the job is urgent, or an urgent job can't run unless this job succeeds. A chain needs its steps,
    and they need it to begin."""
    queue = [job]
    seen = {job.name}
    for current in queue:
        if current.notify.level is Urgency.URGENT:
            return True
        for name in dependents.get(current.name, ()):
            if name not in seen and (child := job_of(name)) is not None and _requires_success(child, current.name):
                seen.add(name)
                queue.append(child)
        # The chain comes from its step here, and must not lead on to the steps that don't need that one.
        if current.chain and current.chain not in seen and (head := job_of(current.chain)) is not None:
            seen.add(head.name)
            queue.append(replace(head, steps=()))
        elif current.steps and current.steps[0] not in seen and (first := job_of(current.steps[0])) is not None:
            seen.add(first.name)
            queue.append(first)
    return False


def _requires_success(job: Job, parent: str) -> bool:
    dependency = active_dependency(job)
    if dependency is None or dependency.required_outcome(parent) is not ParentOutcome.SUCCESS:
        return False
    return dependency.require is RequiredParents.ALL or len(dependency.parents) == 1
