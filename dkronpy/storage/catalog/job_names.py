"""Resolves job names in the mirror, the server's in-memory copy of the store. It handles jobs that were renamed by an
import or a user, and names that were reused after a job was deleted."""

from collections import deque
from collections.abc import Callable, Iterator, Sequence

from dkronpy.core.model.dependency import find_ancestors
from dkronpy.core.model.job import HashMethod, Job
from dkronpy.core.model.job_state import EMPTY_STATE, JobState
from dkronpy.core.model.names import is_numbered_variant, to_job_name
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.state.rename import follow_renames
from dkronpy.core.planner.timing.fires import has_one_fire_left
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.storage.history.rules import is_deleted_until

# ---- The names that imported jobs had in another scheduler, such as dsari.
#
# A name that is not allowed here, such as `Nightly Report`, is converted when the job is imported, and the original
# stays in the job's `hash_id`. The job's runs still see it as JOB_NAME, and scripts may send it to the API.


def find_job(mirror: Mirror, name: str) -> Versioned[Job] | None:
    """Return the job with this name, or else the job that had this name before it was imported.

    Other jobs can have the same `hash_id`, such as copies, and jobs that share another job's start times. So a job only
    counts if its name was derived from `name`, perhaps with a number added. If `name` needed no conversion, the job
    must also come from dsari, because only then do its runs see the original name."""
    exact = mirror.jobs.get(name)
    if exact is not None or (same_hash_id := mirror.hash_ids.get(name)) is None:
        return exact
    converted_name = to_job_name(name)
    candidates = {job for job in same_hash_id if is_numbered_variant(job, converted_name)}
    if converted_name == name:
        candidates = {job for job in candidates if mirror.jobs[job].value.hash is HashMethod.DSARI}
    if converted_name in candidates:
        return mirror.jobs[converted_name]
    return mirror.jobs[next(iter(candidates))] if len(candidates) == 1 else None


def resolve_job_name(mirror: Mirror, name: str) -> str:
    """Return the name that an imported job has in this cluster, or `name` itself if there is no such job."""
    job = find_job(mirror, name)
    return name if job is None else job.value.name


def renamed_job_hint(mirror: Mirror, name: str, can_see: Callable[[str], bool]) -> str:
    """Return a hint with an imported job's new name, or an empty string if the user can't see such a job."""
    new_name = resolve_job_name(mirror, name)
    if new_name == name or not can_see(new_name):
        return ""
    return f"the job {name!r} is called {new_name!r} here: use that name"


# ---- Names that a rename has freed.


def find_new_name(mirror: Mirror, name: str) -> str:
    """Return the present name of the job that has given up `name`, or "" if there is none or the name is in use."""
    if name in mirror.jobs or name in mirror.states:
        return ""
    renames = mirror.past_renames
    for rename in reversed(renames):
        if rename.old == name:
            job = mirror.jobs.get(follow_renames(renames, name, rename.at))
            if job is not None and job.value.created == rename.created:
                return job.value.name
    return ""


# ---- Distinguishes the runs of a deleted job from those of a new job with the same name.
#
# Old runs stay in the store until they have ended, and in the history until the leader has deleted them, which may take
# longer if the history is unavailable. The API never shows them as runs of the new job.


def deleted_until(mirror: Mirror, name: str) -> TimeNs | None:
    """Return the time up to which runs with this job name belong to a deleted job, or None if no runs do."""
    job = mirror.jobs.get(name)
    state = mirror.states.get(name)
    if job is None or state is None:
        return None
    if _is_state_of_deleted_job(job.value, state.value):
        return job.value.created - 1
    return state.value.purge or None  # `purge` is set until the leader has deleted the old runs


def state_of(mirror: Mirror, name: str) -> JobState:
    """Return the job's state, or an empty state if the job has none yet."""
    job = mirror.jobs.get(name)
    state = mirror.states.get(name)
    if state is None or (job is not None and _is_state_of_deleted_job(job.value, state.value)):
        return EMPTY_STATE
    return state.value


def is_spent(mirror: Mirror, job: Job) -> bool:
    """Whether an ephemeral job has succeeded, and so fires no more. It stays if it has dependents or a `source`."""
    if not job.ephemeral or not (state := state_of(mirror, job.name)).spent:
        return False
    return state.adopted == job.since or not has_one_fire_left(job)  # The leader has yet to see a follow-up.


def is_of_deleted_job(mirror: Mirror, execution: Execution) -> bool:
    """Return whether the execution belongs to a deleted job whose name is in use again."""
    until = deleted_until(mirror, execution.job)
    return until is not None and is_deleted_until(execution, until)


def unfinished_executions(mirror: Mirror, name: str) -> Iterator[Execution]:
    """Yield the job's unfinished executions, leaving out executions of a deleted job with the same name."""
    for execution in mirror.executions.get(name, {}).values():
        if not execution.value.state.is_final and not is_of_deleted_job(mirror, execution.value):
            yield execution.value


def _is_state_of_deleted_job(job: Job, state: JobState) -> bool:
    """Return whether the state still belongs to a deleted job, because the leader has not seen the deletion yet."""
    return 0 < max(state.adopted, state.figures.origin) < job.created


class DeletedJobs:
    """Maintains `until`, which maps job names to the result of `deleted_until` wherever that is not None."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self.until: dict[str, TimeNs] = {}
        for name in (*mirror.unadopted, *mirror.notable_states):
            self._update(name)
        mirror.subscribe(self._on_changes, mirror.keys.job, mirror.keys.state)

    def _on_changes(self, changes: Sequence[RecordChange]) -> None:
        mirror = self._mirror
        for change in changes:
            if (name := change.name) in mirror.unadopted or name in mirror.notable_states or name in self.until:
                self._update(name)

    def _update(self, name: str) -> None:
        if (until := deleted_until(self._mirror, name)) is not None:
            self.until[name] = until
        else:
            self.until.pop(name, None)


class FinishedDependents:
    """Remembers the ephemeral dependent jobs that this server has seen deleted, because their runs still belong to
    their chains. The store only has these definitions among the edits, where they can't be found by parent."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._jobs = deque[Job]()
        mirror.subscribe(self._on_changes, mirror.keys.job)

    def by_name(self) -> dict[str, Job]:
        """Return the last definitions of those whose history is still kept."""
        return {job.name: job for job in self._jobs if self._is_kept(job)}

    def _is_kept(self, job: Job) -> bool:
        return job.name in self._mirror.states and job.name not in self._mirror.jobs

    def _on_changes(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if change.new is None and change.old.ephemeral and change.old.parents:
                self._jobs.append(change.old)
        while self._jobs and not self._is_kept(self._jobs[0]):
            self._jobs.popleft()


def ancestors_of(mirror: Mirror, job: Job) -> list[Job]:
    """Return the job's ancestors that exist. Raises DependencyLoopError."""
    if not job.parents:
        return []
    jobs = mirror.jobs

    def parents(name: str) -> tuple[str, ...]:
        if name == job.name:
            return job.parents  # this definition may not be stored yet
        return jobs[name].value.parents if name in jobs else ()

    return [jobs[name].value for name in find_ancestors(job.name, parents) if name in jobs]
