"""Caches the JSON of jobs and their search texts, until a job's records or its next fire (due time) change."""

from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Final, NamedTuple

from dkronpy.api.base.responses import encode, join_array
from dkronpy.api.base.schemas import describe_job
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.chain_version import find_unfinished_steps
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.hidden_options import mask_hidden_options
from dkronpy.core.planner.timing.early_fires import early_fires
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.chains import find_affected_descendants, find_blocking_ancestors
from dkronpy.storage.catalog.job_names import is_spent, state_of, unfinished_executions
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.util.buffers import trimmed
from dkronpy.util.time_slices import cooperatively

MAX_CACHED_JOBS: Final = 20_000
_MAX_CACHED_TEXTS: Final = 200_000
_MAX_CACHED_LISTS: Final = 16
"""For how many sets of roles the array of all jobs is cached."""
_SEARCHED_OPTIONS: Final = ("command", "script", "env_file", "url")
NEVER: Final = 1 << 63


class ExtraFields(NamedTuple):
    """The fields that a feature sets in the JSON of jobs. They are cached `until` that time, or until a record of this
    `kind` changes in the store."""

    compute: Callable[[str, JobState], Mapping[str, object]]
    until: TimeNs
    kind: str


@dataclass(slots=True)
class _CachedJob:
    revision: int
    schedule: Schedule | None
    """None if the job has no schedule of its own, or if this version can't read it."""
    until: TimeNs = 0
    """The time from which `next` is out of date."""
    next: TimeNs | None = None
    body: bytes | None = None


class JobJsonCache:
    """Encodes and caches the jobs of the mirror, which is this server's copy of the store."""

    def __init__(self, mirror: Mirror, now: Callable[[], TimeNs]) -> None:
        self._mirror = mirror
        self._now = now
        self._cached_jobs: dict[str, _CachedJob] = {}
        self._search_texts: dict[str, str] = {}
        self._lists: dict[Visibility | None, tuple[int, bytes]] = {}
        """The expiry time and the JSON array of all visible jobs. Callers who see every job have the key None."""
        self.version = 0
        """Increases whenever the JSON of a job changes."""
        self._exclusions = mirror.compiler.exclusions
        self._sources: Sequence[Callable[[], ExtraFields | None]] = ()
        self._extras: list[ExtraFields] = []
        self._extra_kinds: set[str] = set()
        self._extras_until = 0
        mirror.subscribe(self._on_change)
        mirror.compiler.listeners.append(self._on_compiled)

    def extend(self, sources: Sequence[Callable[[], ExtraFields | None]]) -> None:
        """Register the functions with which features add fields to every job."""
        self._sources = sources
        self._extras_until = 0

    def _renew_extras(self) -> None:
        """Ask for the extra fields again, and drop the JSON of all jobs."""
        self._extras = [extra for source in self._sources if (extra := source()) is not None]
        self._extra_kinds = {extra.kind for extra in self._extras}
        self._extras_until = min((extra.until for extra in self._extras), default=NEVER)
        self._lists.clear()
        self.version += 1
        for cached in self._cached_jobs.values():
            cached.body = None

    def body(self, stored: Versioned[Job], hidden: Set[str] = frozenset()) -> bytes:
        """Return the JSON of this revision of a job with its current state, without the names of the `hidden` jobs."""
        now = self._now()
        if now >= self._extras_until:
            self._renew_extras()
        name = stored.value.name
        cached = self._cached_jobs.get(name)
        if cached is None or cached.revision != stored.revision:
            cached = self._cache_job(stored)
        if cached.body is None or now >= cached.until:
            state = state_of(self._mirror, name)
            self._update_next_fire(cached, stored.value, state, now)
            cached.body = trimmed(self._encode(cached, stored.value, state))
        return self._encode(cached, stored.value, state_of(self._mirror, name), hidden) if hidden else cached.body

    def _encode(self, cached: _CachedJob, job: Job, state: JobState, hidden: Set[str] = frozenset()) -> bytes:
        runs = list(unfinished_executions(self._mirror, job.name))
        document = describe_job(
            job,
            state,
            children=self._mirror.dependents.get(job.name, set()) - hidden,
            next=None if is_spent(self._mirror, job) else cached.next,
            running=len(runs),
            waiting=sum(run.state is ExecutionState.QUEUED or run.is_unsent for run in runs),
            blocked_by=find_blocking_ancestors(self._mirror, job) - hidden,
        )
        if job.steps:
            document["unfinished_steps"] = find_unfinished_steps(job, self._mirror.chains.steps_of(job).values())
        for extra in self._extras:
            document.update(extra.compute(job.name, state))
        return encode(document)

    def next_fire(self, stored: Versioned[Job]) -> TimeNs | None:
        cached = self._cached_jobs.get(stored.value.name)
        if cached is None or cached.revision != stored.revision:
            cached = self._cache_job(stored)
        now = self._now()
        if now >= cached.until:
            cached.body = None
            self._update_next_fire(cached, stored.value, state_of(self._mirror, stored.value.name), now)
        return cached.next

    async def upcoming(self, visibility: Visibility | None = None) -> list[tuple[int, str]]:
        """Return (next fire, job name) for each visible job that has one. Shadows start nothing, so they have none."""
        jobs = [*(self._mirror.jobs if visibility is None else visibility.jobs).values()]
        await self._mirror.compiler.compile_pending(stored.value for stored in jobs)
        real = (stored async for stored in cooperatively(jobs) if not stored.value.shadow)
        return [
            (next, stored.value.name)
            async for stored in real
            if (next := self.next_fire(stored)) and not is_spent(self._mirror, stored.value)
        ]

    def jobs(self, visibility: Visibility | None = None) -> list[Versioned[Job]]:
        """Return all jobs, or those that are visible, sorted by name."""
        jobs = self._mirror.jobs if visibility is None else visibility.jobs
        if len(jobs) < len(self._mirror.jobs) / 10:  # Sorting a team's few names is faster than scanning all names.
            return [jobs[name] for name in sorted(jobs)]
        return [*filter(None, map(jobs.get, self._mirror.job_index.sorted_names))]

    def search_text(self, job: Job) -> str:
        """Return the text in which a search finds the job, in lower case."""
        text = self._search_texts.get(job.name)
        if text is None:
            text = _build_search_text(job)
            if self._mirror.definitions.get(job.name) is job and len(self._search_texts) < _MAX_CACHED_TEXTS:
                self._search_texts[job.name] = text
        return text

    async def array(self, jobs: Sequence[Versioned[Job]], visibility: Visibility | None = None) -> bytes:
        """Return a JSON array of the jobs. With a `visibility`, it only names other jobs that are visible."""
        await self._mirror.compiler.compile_pending(stored.value for stored in jobs)
        if visibility is None:
            return await join_array(map(self.body, jobs))
        return await join_array(self.body(stored, visibility.hidden_relatives(stored.value.name)) for stored in jobs)

    async def all(self, visibility: Visibility) -> bytes:
        """Return a JSON array of all jobs that are visible, sorted by name."""
        now = self._now()
        if now >= self._extras_until:
            self._renew_extras()
        limited = None if visibility.unlimited else visibility
        until, body = self._lists.get(limited, (0, b""))
        if now < until:
            return body
        version = self.version
        jobs = self.jobs(visibility)
        body = await self.array(jobs, limited)
        entries = [self._cached_jobs.get(stored.value.name) for stored in jobs]
        # Other tasks have run meanwhile, so the array is only cached if no job has changed.
        if version == self.version and all(entries):
            if len(self._lists) >= _MAX_CACHED_LISTS:
                self._lists.clear()
            self._lists[limited] = min((cached.until for cached in entries if cached), default=NEVER), body
        return body

    def _cache_job(self, stored: Versioned[Job]) -> _CachedJob:
        job = stored.value
        cached = _CachedJob(stored.revision, readable_schedule(job))
        current = self._mirror.jobs.get(job.name)
        if current is not None and current.revision == stored.revision:
            if len(self._cached_jobs) >= MAX_CACHED_JOBS:
                self._cached_jobs.clear()
            self._cached_jobs[job.name] = cached
        return cached

    def _update_next_fire(self, cached: _CachedJob, job: Job, state: JobState, now: TimeNs) -> None:
        """Compute the next fire if the known one has passed."""
        if now >= cached.until:
            if cached.schedule is not None:
                cached.next = self._exclusions.next_fire(job, cached.schedule, now, early_fires(state))
            cached.until = NEVER if cached.next is None else cached.next

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            match change.kind:
                case "edits" | "activity":  # These come with every write of a job, so they are skipped first.
                    continue
                case "states" | "runs":
                    self._drop_json(change.name)
                case "jobs":
                    self._cached_jobs.pop(change.name, None)
                    self._search_texts.pop(change.name, None)
                    for job in (change.old, change.new):
                        for parent in () if job is None else (*job.parents, job.chain):
                            self._drop_json(parent)
                case "executors":  # their descriptions say which options are hidden
                    self._cached_jobs.clear()
                    self._search_texts.clear()
                case "timezone":
                    self._cached_jobs.clear()
                    self._extras_until = 0
                case "cursor" if change.old and change.new and change.new.time < change.old.time:
                    self._cached_jobs.clear()  # the clock was ahead and has been corrected
                    self._extras_until = 0
                case kind if kind in self._extra_kinds:
                    self._extras_until = 0
                case _:
                    continue
            if change.name in self._mirror.dependents:
                for name in find_affected_descendants(self._mirror, change):
                    self._drop_json(name)
            self._lists.clear()
            self.version += 1

    def _on_compiled(self) -> None:
        if self._exclusions is not self._mirror.compiler.exclusions:
            self._exclusions = self._mirror.compiler.exclusions
            self._cached_jobs.clear()
            self._lists.clear()
            self.version += 1

    def _drop_json(self, name: str) -> None:
        cached = self._cached_jobs.get(name)
        if cached is not None:
            cached.body = None


def _build_search_text(job: Job) -> str:
    config = mask_hidden_options(job, job).get("executor_config", job.executor_config)
    parts = [job.name, job.displayname, job.owner, *(config.get(option, "") for option in _SEARCHED_OPTIONS)]
    for table in (job.tags, job.metadata):
        parts += [f"{key}={value}" for key, value in table.items()]
    return "\n".join(parts).lower()
