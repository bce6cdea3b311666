"""Which job a name means, and which runs belong to it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from dkronpy.core.model.dependency import ancestors
from dkronpy.core.model.job import Hash, Job, JobState
from dkronpy.core.model.names import is_made_from, name_for
from dkronpy.core.model.runs.execution import Execution
from dkronpy.storage.catalog.mirror import Change, Mirror, Versioned
from dkronpy.storage.history.rules import deleted

# ---- The names that jobs had in dsari or another system.
#
# A name that is not allowed here, such as `Nightly Report`, is converted when the job is imported, and the original
# stays in the job's `hash_id`. The job's runs still see it as JOB_NAME, and scripts pass it on.


def find_job(mirror: Mirror, name: str) -> Versioned[Job] | None:
    """Return the job with this name, or else the one that had it in another system.

    Other jobs can have the same `hash_id`, such as copies, and jobs that share the times of another one. So only a job
    counts whose name was made from it, with a number if several became the same. If the name is valid here, the job
    must also be one of dsari, whose runs see it."""
    exact = mirror.jobs.get(name)
    if exact is not None or (same := mirror.hash_ids.get(name)) is None:
        return exact
    first = name_for(name)
    candidates = {
        job for job in same if is_made_from(job, first) and (first != name or mirror.jobs[job].value.hash is Hash.DSARI)
    }
    candidates = {first} & candidates or candidates
    return mirror.jobs[next(iter(candidates))] if len(candidates) == 1 else None


def job_name(mirror: Mirror, name: str) -> str:
    """Return the name that the job has here; the given one if there is no such job."""
    job = find_job(mirror, name)
    return name if job is None else job.value.name


def other_name(mirror: Mirror, name: str, sees: Callable[[str], bool]) -> str:
    """Say what the job is called here; "" if there is no such job that the reader sees."""
    here = job_name(mirror, name)
    return f"the job {name!r} is called {here!r} here: use that name" if here != name and sees(here) else ""


# ---- Distinguishes the runs of a deleted job from those of a new job with the same name.
#
# Old runs stay in the store until they have ended, and in the history until the leader has deleted them, which may take
# longer if the history is unavailable. The API never shows them as runs of the new job.

_STATELESS: Final = JobState()


def deleted_until(mirror: Mirror, name: str) -> int | None:
    """Return the time (ns) up to which runs with this name belong to a deleted job, as in `History.delete`; None if
    there are none."""
    job, state = mirror.jobs.get(name), mirror.states.get(name)
    if job is None or state is None:
        return None
    return job.value.created - 1 if _of_the_deleted(job.value, state.value) else state.value.purge or None


def state_of(mirror: Mirror, name: str) -> JobState:
    """Return the job's state, or an empty one if it has none of its own yet."""
    job, state = mirror.jobs.get(name), mirror.states.get(name)
    if state is None or (job is not None and _of_the_deleted(job.value, state.value)):
        return _STATELESS
    return state.value


def is_of_deleted_job(mirror: Mirror, execution: Execution) -> bool:
    """Whether the execution belongs to a deleted job whose name is in use again."""
    until = deleted_until(mirror, execution.job)
    return until is not None and deleted(execution, until)


def open_runs(mirror: Mirror, name: str) -> Iterator[Execution]:
    """Yield the job's executions that have not ended, without those of a deleted job."""
    for execution in mirror.executions.get(name, {}).values():
        if not execution.value.state.final and not is_of_deleted_job(mirror, execution.value):
            yield execution.value


def _of_the_deleted(job: Job, state: JobState) -> bool:
    """Whether the state still belongs to a deleted job, because the leader has not seen the deletion yet."""
    return 0 < max(state.adopted, state.figures.origin) < job.created


class DeletedJobs:
    """Keeps `until` up to date: the result of `deleted_until` for each job that has one."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self.until: dict[str, int] = {}
        for name in mirror.jobs:
            self._update(name)
        mirror.subscribe(self._changed, mirror.keys.job, mirror.keys.state)

    def _changed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            self._update(change.name)

    def _update(self, name: str) -> None:
        if (until := deleted_until(self._mirror, name)) is not None:
            self.until[name] = until
        else:
            self.until.pop(name, None)


def ancestors_of(mirror: Mirror, job: Job) -> list[Job]:
    """Return the job's ancestors that exist. Raises LoopError."""
    if not job.parents:
        return []
    jobs = mirror.jobs

    def parents(name: str) -> tuple[str, ...]:
        return job.parents if name == job.name else jobs[name].value.parents if name in jobs else ()

    return [jobs[name].value for name in ancestors(job.name, parents) if name in jobs]
