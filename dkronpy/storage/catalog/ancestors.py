"""Checks the parents of a job that is about to be written."""

from collections.abc import Callable, Container, Iterator, Mapping
from functools import partial
from typing import Final

from dkronpy.core.model.dependency import DependencyLoopError, find_ancestors
from dkronpy.core.model.job import Job
from dkronpy.storage.catalog.job_names import renamed_job_hint
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import JobError, ParentNotFoundError

MAX_ANCESTORS: Final = 50
"""A job's ancestors (parents, their parents and so on) are limited because its commit guards each of them."""
MAX_DEPENDENTS: Final = 500
"""A job's dependent jobs are limited because the end of its run starts them all, and the run's record lists them."""


def find_missing_parents(
    mirror: Mirror,
    job: Job,
    can_see: Callable[[str, str], bool] = lambda _job, _parent: True,
    coming: Container[str] = (),
) -> Iterator[JobError]:
    """Yield an error for each parent that is neither stored nor `coming`. One for which `can_see(job, parent)` is false
    is hidden from the user, and counts as missing."""
    for index, parent in enumerate(job.parents):
        if parent != job.name and parent not in coming and not (parent in mirror.jobs and can_see(job.name, parent)):
            renamed = renamed_job_hint(mirror, parent, partial(can_see, job.name))
            problem = renamed or f"the parent {parent!r} does not exist: create it first"
            yield ParentNotFoundError(_parent_field(job, index), problem)


def find_relative_errors(
    job: Job, jobs: Mapping[str, Job], count_dependents: Callable[[str], int]
) -> Iterator[JobError]:
    """Yield an error if the job would be its own ancestor among the `jobs`, or have too many ancestors or siblings."""
    for index, parent in enumerate(job.parents):
        if count_dependents(parent) > MAX_DEPENDENTS:
            problem = f"{parent!r} already has {MAX_DEPENDENTS} dependent jobs, and can't have more"
            yield JobError(_parent_field(job, index), problem)
    field = "parent_job" if job.parent_job else "depends_on"
    try:
        if len(list_guarded_ancestors(job, jobs)) > MAX_ANCESTORS:
            yield JobError(
                field, f"a job can have at most {MAX_ANCESTORS} ancestors (parents, their parents and so on)"
            )
    except DependencyLoopError as error:
        yield JobError(field, f"{error}: a job can't be its own parent, directly or through others")


def list_guarded_ancestors(job: Job, jobs: Mapping[str, Job]) -> list[str]:
    """Return the ancestors, but not many more than are allowed. The steps of a chain only count if the job names them
    from outside. Raises DependencyLoopError."""
    guarded: list[str] = []

    def list_earlier(name: str) -> tuple[str, ...]:
        each = job if name == job.name else jobs.get(name)
        if each is None or len(guarded) > MAX_ANCESTORS:
            return ()
        if each is not job and (not each.chain or (each.chain != job.chain and name in job.parents)):
            guarded.append(name)
        head = (job if each.chain == job.name else jobs.get(each.chain)) if each.first_step else None
        return (*each.parents, *each.steps, *(head.parents if head else ()))

    find_ancestors(job.name, list_earlier)
    return guarded


def _parent_field(job: Job, index: int) -> str:
    return "parent_job" if job.parent_job else f"depends_on.parents.{index}.job"
