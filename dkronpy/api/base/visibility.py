"""Decides which jobs a caller may see. All others are left out of lists, searches, counts, streams and exports."""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from itertools import chain
from typing import Final, Protocol
from weakref import WeakKeyDictionary

from aiohttp import web
from msgspec.structs import replace

from dkronpy.api.base.access import CALLER, covers_pattern, subject_of_roles
from dkronpy.core.model.auth.indexes import RoleIndex, select_covered
from dkronpy.core.model.auth.roles import FULL_ACCESS, Access, Permission
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.outage import Outage
from dkronpy.core.model.runs.execution import Execution
from dkronpy.storage.catalog.chains import find_blocking_ancestors
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned

_NO_JOBS: Final = frozenset[str]()


class Visibility:
    """The jobs that a caller may see."""

    def __init__(self, mirror: Mirror, access: Access) -> None:
        self.mirror = mirror
        # The original is this object's weak key in `VisibilityCache`, so a reference to it would keep both alive.
        self.access = Access(access.roles)
        self.unlimited = access.allows(Permission.VIEW_ALL)
        """Whether the caller sees everything, so that nothing has to be left out."""
        self.all_output = access.allows_all(Permission.OUTPUT)
        """Whether the caller may see the output of every run."""
        self._jobs: dict[str, Versioned[Job]] | None = None
        self._numbering = mirror.numbering
        self._patterns: dict[str, bool] = {}
        """Caches for each pattern whether a visible job matches it."""

    @property
    def jobs(self) -> Mapping[str, Versioned[Job]]:
        """The existing jobs that the caller may see. They are listed on first use, which `get_job` avoids."""
        jobs = self.mirror.jobs
        if self.unlimited:
            return jobs
        # When the store moves, its revisions change although no job does.
        if self._jobs is None or self._numbering != self.mirror.numbering:
            self._numbering = self.mirror.numbering
            covered = map(self.mirror.job_index.find, self.access.roles)
            self._jobs = {job.name: jobs[job.name] for job in chain.from_iterable(covered)}
        return self._jobs

    def get_job(self, name: str) -> Versioned[Job] | None:
        """Return the job of that name, if it exists and the caller may see it."""
        stored = self.mirror.jobs.get(name)
        return stored if stored is not None and self.sees_version(stored.value) else None

    def in_flight(self) -> list[Execution]:
        """Return the visible executions that have not ended, including those of trials and deleted jobs."""
        visible = self.jobs
        existing = self.mirror.jobs
        return [
            stored.value
            for name, executions in self.mirror.executions.items()
            if name in visible or (name not in existing and self.sees(name))
            for stored in executions.values()
            if not stored.value.state.is_final
        ]

    @property
    def names(self) -> frozenset[str] | None:
        """The names of the visible jobs, as a filter for the history; None if all jobs are visible."""
        return None if self.unlimited else frozenset(self.jobs)

    @property
    def names_or_deleted(self) -> frozenset[str] | None:
        """Like `names`, with all deleted jobs that still have a history. Check their runs with `allows_run`."""
        if (names := self.names) is None:
            return None
        mirror = self.mirror
        return names.union(name for name in (*mirror.notable_states, *mirror.unadopted) if name not in mirror.jobs)

    @property
    def outages(self) -> Set[str]:
        """The names of the visible jobs that have failed and not worked since."""
        return self.mirror.outages if self.unlimited else self.mirror.outages & self.jobs.keys()

    @property
    def names_with_output(self) -> frozenset[str] | None:
        """The names of the jobs whose output the caller may see; None if that applies to all jobs."""
        if self.all_output:
            return None
        jobs = [stored.value for stored in self.jobs.values()]
        roles = (role for role in self.access.roles if role.grants(Permission.OUTPUT))
        return frozenset(job.name for role in roles for job in select_covered(role, jobs))

    def sees(self, name: str) -> bool:
        """Whether the caller may know about this job, which may have been deleted."""
        return self.unlimited or self.allows(Permission.VIEW, name)

    def sees_any(self, pattern: str) -> bool:
        """Whether the caller may know about a job that fits a name in which `*` stands for any text."""
        if self.unlimited or "*" not in pattern:
            return self.sees(pattern)
        if pattern not in self._patterns:
            covered = covers_pattern(self.access, Permission.VIEW, pattern)
            self._patterns[pattern] = covered or any(matches_any_pattern(name, (pattern,)) for name in self.jobs)
        return self._patterns[pattern]

    def with_hidden_output(self, jobs: Iterable[str]) -> frozenset[str]:
        """Return the subset of `jobs` whose output the caller may not see."""
        if self.all_output:
            return _NO_JOBS
        return frozenset(name for name in frozenset(jobs) if not self.allows(Permission.OUTPUT, name))

    def mark_private_parents(self, job: Job) -> Job:
        """Return the job as the caller may write it. Otherwise it could print return data that their roles hide."""
        if not (job.parents or job.chain) or not self.access.allows(Permission.EDIT):
            return job
        if self.all_output:
            return replace(job, private_parents=())
        # A parent that doesn't exist yet is created by the same request.
        jobs = self.mirror.definitions
        steps = [*self.mirror.chains.steps_of(job).values(), *filter(None, [jobs.get(job.chain)])]
        sources = {*job.parents, *(name for step in steps for name in (step.name, *step.parents))} - {job.name}
        # A chain hands on the data of its steps.
        hidden = [name for name in sources if name in jobs and self.with_hidden_output((name, *jobs[name].steps))]
        return replace(job, private_parents=tuple(sorted(hidden)))

    def sees_parent(self, job: str, parent: str) -> bool:
        """Whether the caller may know that a job has this parent. Their own job may have one that they don't see."""
        stored = self.mirror.jobs.get(job)
        return self.sees(parent) or (stored is not None and parent in stored.value.parents and self.sees(job))

    def redact_outage(self, job: str, outage: Outage) -> Outage:
        """Return a job's outage without the name of a hidden job that blocks it."""
        if not outage.blocked_by or self.sees_parent(job, outage.blocked_by):
            return outage
        return replace(outage, blocked_by="another job", detail="it waits for a job that your roles don't show")

    def hidden_relatives(self, name: str) -> frozenset[str]:
        """Return the job's dependents, and the broken ancestors that block it, which the caller may not see."""
        if self.unlimited:
            return _NO_JOBS
        stored = self.mirror.jobs.get(name)
        blocking = _NO_JOBS if stored is None else find_blocking_ancestors(self.mirror, stored.value)
        return frozenset(job for job in (*self.mirror.dependents.get(name, ()), *blocking) if not self.sees(job))

    def redact_edits(self, edits: Sequence[Edit]) -> list[Edit]:
        """Return a job's edits without the definitions that the caller may not see. Such edits look like deletions."""
        return [edit if self.sees_version(edit.job) else Edit(edit.since, edit.by) for edit in edits]

    def sees_version(self, job: Job | None) -> bool:
        """Whether the caller may see this definition of a job, which may be an old one. None is always visible."""
        return self.unlimited or job is None or self.access.allows(Permission.VIEW, job.name, job)

    def allows(self, permission: Permission, name: str) -> bool:
        return self.access.allows(permission, *subject_of_roles(self.mirror, name))

    def update(self, name: str) -> None:
        """Update the cache after the job of this name has changed."""
        self._patterns.clear()
        if self._jobs is None:
            return
        if (stored := self.get_job(name)) is not None:
            self._jobs[name] = stored
        else:
            self._jobs.pop(name, None)


class VisibilityCache:
    """Keeps one `Visibility` for each set of roles, and updates it when jobs change."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._by_access: WeakKeyDictionary[Access, Visibility] = WeakKeyDictionary()
        self._unrestricted = Visibility(mirror, FULL_ACCESS)
        self._index: RoleIndex[Visibility] | None = None
        mirror.subscribe(self._on_change, mirror.keys.job, mirror.keys.role)

    def get(self, request: web.Request) -> Visibility:
        access = request[CALLER].access
        visibility = self._unrestricted if access is FULL_ACCESS else self._by_access.get(access)
        if visibility is None:
            visibility = self._by_access[access] = Visibility(self._mirror, access)
            if self._index is not None:
                for role in access.roles:
                    self._index.add(role, visibility)
        return visibility

    def find_viewers(self, change: RecordChange) -> set[Visibility]:
        """Return the visibilities that show the job whose record has changed, or that showed it before the change."""
        if self._index is None:
            visibilities = (self._unrestricted, *self._by_access.values())
            self._index = RoleIndex((role, one) for one in visibilities for role in one.access.roles)
        if change.kind == "jobs":
            return self._index.find(change.name, change.old) | self._index.find(change.name, change.new)
        return self._index.find(*subject_of_roles(self._mirror, change.name))

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if change.kind == "roles":
                self._index = None  # It would keep the visibilities of outdated roles alive.
            elif self._by_access:
                for visibility in self.find_viewers(change):
                    visibility.update(change.name)


# ---- Keeps what is expensive to compute for each group of callers who see the same jobs.

MAX_IDLE_SECONDS: Final = 300.0


class Closable(Protocol):
    def close(self) -> None: ...


class PerVisibility[Cached: Closable]:
    """Creates an object for each visibility, and closes it once it is idle. Callers who see all jobs share one object,
    which is created at once and never closed."""

    def __init__(self, make: Callable[[Visibility | None], Cached]) -> None:
        """`make` gets None instead of a visibility for the callers who see all jobs."""
        self._make = make
        self._shared = make(None)
        self._cached: dict[Visibility, tuple[float, Cached]] = {}
        """Each object with the time of its last use, the least recently used first."""

    def get(self, visibility: Visibility) -> Cached:
        if visibility.unlimited:
            return self._shared
        now = time.monotonic()
        _, cached = self._cached.pop(visibility, None) or (now, self._make(visibility))
        self._cached[visibility] = now, cached
        while self._cached[oldest := next(iter(self._cached))][0] < now - MAX_IDLE_SECONDS:
            self._cached.pop(oldest)[1].close()
        return cached
