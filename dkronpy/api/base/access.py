"""Checks the permissions of a request's caller, and hides the jobs that the caller's roles don't cover."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence, Set
from typing import Final, Generic, NamedTuple, Protocol, TypeVar
from weakref import WeakKeyDictionary

from aiohttp import web
from msgspec.structs import replace

from dkronpy.api.base.requests import is_dashboard
from dkronpy.api.base.responses import HttpError, no_job
from dkronpy.core.model.auth.credentials import AuthMethod
from dkronpy.core.model.auth.roles import FULL_ACCESS, Access, Permission, Refusal, find_env_refusals, find_refusals
from dkronpy.core.model.job import Edit, Job, tried_definition
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.outage import Outage
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog.chains import find_blocking_ancestors, get_job_definition
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned

# ---- What a request may do: the caller's roles, and what each route needs.
#
# Every route declares the permission that it needs. If the path names no job, the handler itself has to leave out what
# the caller may not see, with `ApiContext.visibility(request)`.

_Handler = TypeVar("_Handler", bound=Callable[..., Awaitable[web.StreamResponse]])
FORBIDDEN_HEADERS: Final = {"WWW-Authenticate": 'Bearer realm="dkron", error="insufficient_scope"'}


class ApiCaller(NamedTuple):
    """The token or user who sent a request. Changes are recorded under `name`. A user also has the groups from the
    identity provider, and a `session` unless a proxy has signed them in."""

    name: str
    access: Access
    groups: tuple[str, ...] = ()
    session: str = ""
    via: AuthMethod = AuthMethod.NOTHING
    digest: str = ""
    """The digest of the caller's token, if they use one."""


CALLER: Final = web.RequestKey("caller", ApiCaller)
ANONYMOUS: Final = "api"
ANONYMOUS_CALLER: Final = ApiCaller(ANONYMOUS, FULL_ACCESS)
"""The caller on a server that lets everybody in, and of requests that need no sign-in."""


def caller(request: web.Request) -> ApiCaller:
    return request[CALLER]


def author_of(request: web.Request) -> str:
    """Return the name under which the request's changes are recorded."""
    return request[CALLER].name


def requires(permission: Permission) -> Callable[[_Handler], _Handler]:
    """Return a decorator that stores the required permission on an aiohttp handler."""

    def declare(handler: _Handler) -> _Handler:
        vars(handler)["permission"] = permission  # Bound methods and `functools.wraps` pass the attribute on.
        return handler

    return declare


def required_permission(request: web.Request) -> Permission:
    """Return the permission that a request needs. A handler that declares none is only for administrators."""
    if is_dashboard(request) or request.method == "OPTIONS":
        return Permission.NOTHING
    return getattr(request.match_info.handler, "permission", Permission.ADMIN)


def check_access(request: web.Request, permission: Permission, mirror: Mirror) -> None:
    """Raise HttpError 403 if the caller lacks the permission, or 404 if they may not see the job in the path."""
    access = caller(request).access
    requested = request.match_info.get("job", "")
    name, job = _subject_of_roles(mirror, requested)
    if access.allows(permission, name, job):
        return
    if not access.allows(permission):  # for any job, so that the response doesn't tell whether this one exists
        raise forbidden(permission)
    if job is None and permission is Permission.EDIT:  # the handler checks the job that it creates
        return
    if job is None and permission is Permission.RUN and "execution" in request.match_info:
        return  # a kill, whose handler checks the last definition of the deleted job
    if not access.allows(Permission.VIEW, name, job):
        if request.method == "PUT" and permission is Permission.EDIT:
            return  # the handler answers as for a new job that the caller may not create
        raise no_job(requested)
    raise forbidden(permission, name)


def _subject_of_roles(mirror: Mirror, name: str) -> tuple[str, Job | None]:
    """Return the name and the definition that a role must cover. For a trial, these are the unsaved job's."""
    if is_trial(name) and (tried := tried_definition(state_of(mirror, name))) is not None:
        return tried.name, tried
    return name, get_job_definition(mirror, name)


def require_writable(request: web.Request, old: Job | None, new: Job) -> Job:
    """Return the `new` version of a job if the caller's roles allow it. Raises HttpError 403."""
    raise_refusals(find_refusals(caller(request).access, old, new))
    return new


def check_environment(request: web.Request, job: Job, env: Mapping[str, str]) -> None:
    """Raise HttpError 403 if the caller may not give these variables to a run of the job."""
    raise_refusals(find_env_refusals(caller(request).access, job, env))


def covers_pattern(access: Access, permission: Permission, pattern: str) -> bool:
    """Return whether a role grants the permission for every job whose name matches the pattern."""
    roles = (role for role in access.roles if role.grants(permission) and not (role.owners or role.metadata))
    return any(not role.jobs or matches_any_pattern(pattern, role.jobs) for role in roles)


def raise_refusals(errors: Sequence[Refusal]) -> None:
    """Raise HttpError 403 if a role's limits refuse any field."""
    if errors:
        raise HttpError(403, str(SpecError([*errors])), errors, headers=FORBIDDEN_HEADERS)


def forbidden(permission: Permission, job: str = "") -> HttpError:
    """Return the response to a request whose caller lacks a role."""
    what = f"job {job!r}" if job else "this"
    fix = "GET /v1/whoami lists them; an administrator can add one"
    return HttpError(403, f"your roles don't allow {permission.value!r} for {what}: {fix}", headers=FORBIDDEN_HEADERS)


# ---- What a caller may see. Everything else is left out of lists, searches, counts, streams and exports.

_NO_JOBS: Final = frozenset[str]()


class Visibility:
    """The jobs that a caller may see."""

    def __init__(self, mirror: Mirror, access: Access) -> None:
        self._mirror = mirror
        # The original is this object's weak key in `VisibilityCache`, so a reference to it would keep both alive.
        self.access = Access(access.roles)
        self.unlimited = access.allows(Permission.VIEW_ALL)
        """Whether the caller sees everything, so that nothing has to be left out."""
        self.all_output = access.allows_all(Permission.OUTPUT)
        """Whether the caller may see the output of every run."""
        self._jobs: dict[str, Versioned[Job]] | None = None
        self._patterns: dict[str, bool] = {}
        """Caches for each pattern whether a visible job matches it."""

    @property
    def jobs(self) -> Mapping[str, Versioned[Job]]:
        """The existing jobs that the caller may see."""
        if self.unlimited:
            return self._mirror.jobs
        if self._jobs is None:
            self._jobs = {name: stored for name, stored in self._mirror.jobs.items() if self.sees(name)}
        return self._jobs

    @property
    def names(self) -> frozenset[str] | None:
        """The names of the visible jobs, as a filter for the history; None if all jobs are visible."""
        return None if self.unlimited else frozenset(self.jobs)

    @property
    def outages(self) -> Set[str]:
        """The names of the visible jobs that have failed and not worked since."""
        return self._mirror.outages if self.unlimited else self._mirror.outages & self.jobs.keys()

    @property
    def names_with_output(self) -> frozenset[str] | None:
        """The names of the jobs whose output the caller may see; None if that applies to all jobs."""
        return None if self.all_output else frozenset(self.jobs) - self.with_hidden_output(self.jobs)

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
        if not job.parents or not self.access.allows(Permission.EDIT):
            return job
        # A parent that doesn't exist yet is created by the same request.
        hidden = self.with_hidden_output(name for name in job.parents if name in self._mirror.jobs)
        return replace(job, private_parents=tuple(sorted(hidden)))

    def sees_parent(self, job: str, parent: str) -> bool:
        """Whether the caller may know that a job has this parent. Their own job may have one that they don't see."""
        stored = self._mirror.jobs.get(job)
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
        stored = self._mirror.jobs.get(name)
        blocking = _NO_JOBS if stored is None else find_blocking_ancestors(self._mirror, stored.value)
        return frozenset(job for job in (*self._mirror.dependents.get(name, ()), *blocking) if not self.sees(job))

    def redact_edits(self, edits: Sequence[Edit]) -> list[Edit]:
        """Return a job's edits without the definitions that the caller may not see. Such edits look like deletions."""
        return [edit if self.sees_version(edit.job) else Edit(edit.since, edit.by) for edit in edits]

    def sees_version(self, job: Job | None) -> bool:
        """Whether the caller may see this definition of a job, which may be an old one. None is always visible."""
        return self.unlimited or job is None or self.access.allows(Permission.VIEW, job.name, job)

    def allows(self, permission: Permission, name: str) -> bool:
        return self.access.allows(permission, *_subject_of_roles(self._mirror, name))

    def update(self, names: Iterable[str]) -> None:
        """Update the cache after the jobs of these names have changed."""
        self._patterns.clear()
        if self._jobs is None:
            return
        for name in names:
            stored = self._mirror.jobs.get(name)
            if stored is not None and self.sees(name):
                self._jobs[name] = stored
            else:
                self._jobs.pop(name, None)


class VisibilityCache:
    """Keeps one `Visibility` for each set of roles, and updates it when jobs change."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._by_access: WeakKeyDictionary[Access, Visibility] = WeakKeyDictionary()
        self._unrestricted = Visibility(mirror, FULL_ACCESS)
        mirror.subscribe(self._on_change, mirror.keys.job)

    def get(self, request: web.Request) -> Visibility:
        access = request[CALLER].access
        visibility = self._unrestricted if access is FULL_ACCESS else self._by_access.get(access)
        if visibility is None:
            visibility = self._by_access[access] = Visibility(self._mirror, access)
        return visibility

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        names = {change.name for change in changes}
        for visibility in self._by_access.values():
            visibility.update(names)


# ---- Keeps what is expensive to compute for each group of callers who see the same jobs.

MAX_IDLE_SECONDS: Final = 300.0


class Closable(Protocol):
    def close(self) -> None: ...


_Cached = TypeVar("_Cached", bound=Closable)


class PerVisibility(Generic[_Cached]):
    """Creates an object for each visibility, and closes it once it is idle. Callers who see all jobs share one object,
    which is created at once and never closed."""

    def __init__(self, make: Callable[[Visibility | None], _Cached]) -> None:
        """`make` gets None instead of a visibility for the callers who see all jobs."""
        self._make = make
        self._shared = make(None)
        self._cached: dict[Visibility, tuple[float, _Cached]] = {}
        """Each object with the time of its last use, the least recently used first."""

    def get(self, visibility: Visibility) -> _Cached:
        if visibility.unlimited:
            return self._shared
        now = time.monotonic()
        _, cached = self._cached.pop(visibility, None) or (now, self._make(visibility))
        self._cached[visibility] = now, cached
        while self._cached[oldest := next(iter(self._cached))][0] < now - MAX_IDLE_SECONDS:
            self._cached.pop(oldest)[1].close()
        return cached
