"""Checks the permissions of a request's caller.

Every route declares the permission that it needs. If the path names no job, the handler itself has to leave out what
the caller may not see, with `ApiContext.visibility(request)`."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple

from aiohttp import web
from msgspec.structs import replace

from dkronpy.api.base.requests import is_dashboard, route_pattern
from dkronpy.api.base.responses import HttpError, no_job
from dkronpy.core.model.auth.credentials import AuthMethod
from dkronpy.core.model.auth.role_limits import Refusal, find_env_refusals, find_refusals
from dkronpy.core.model.auth.roles import FULL_ACCESS, Access, Permission
from dkronpy.core.model.job import Job, tried_definition
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog.job_names import find_new_name, state_of
from dkronpy.storage.catalog.mirror import Mirror

RUN_PATH: Final = "/v1/jobs/{job}/runs/{run}"
CHAIN_PATH: Final = f"{RUN_PATH}/chain"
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


def requires[Handler: Callable[..., Awaitable[web.StreamResponse]]](
    permission: Permission,
) -> Callable[[Handler], Handler]:
    """Return a decorator that stores the required permission on an aiohttp handler."""

    def declare(handler: Handler) -> Handler:
        vars(handler)["permission"] = permission  # Bound methods and `functools.wraps` pass the attribute on.
        return handler

    return declare


def required_permission(request: web.Request) -> Permission:
    """Return the permission that a request needs. A handler that declares none is only for administrators."""
    if is_dashboard(request) or request.method == "OPTIONS":
        return Permission.NOTHING
    return getattr(request.match_info.handler, "permission", Permission.ADMIN)


def check_access(request: web.Request, permission: Permission, mirror: Mirror, *, may_repeat: bool = False) -> None:
    """Raise HttpError 403 if the caller lacks the permission, or 404 if they may not see the job in the path. With
    `may_repeat`, a route that answers repeated requests also accepts the former name of the caller's job."""
    access = caller(request).access
    requested = request.match_info.get("job", "")
    name, job = subject_of_roles(mirror, requested)
    if access.allows(permission, name, job):
        return
    if not access.allows(permission):  # for any job, so that the response doesn't tell whether this one exists
        raise forbidden(permission)
    if job is None and permission is Permission.EDIT:  # the handler checks the job that it creates
        return
    if job is None and ("execution" in request.match_info or route_pattern(request) in (RUN_PATH, CHAIN_PATH)):
        return  # the handler checks the last definition of the deleted job, with `allows_run`
    if job is None and may_repeat and getattr(request.match_info.handler, "is_idempotent", False):
        new_name = find_new_name(mirror, name)
        if new_name and access.allows(permission, *subject_of_roles(mirror, new_name)):
            return  # `make_idempotent` checks again before it carries out a new request
    if not access.allows(Permission.VIEW, name, job):
        if request.method == "PUT" and permission is Permission.EDIT:
            return  # the handler answers as for a new job that the caller may not create
        raise no_job(requested)
    raise forbidden(permission, name)


def subject_of_roles(mirror: Mirror, name: str) -> tuple[str, Job | None]:
    """Return the name and the definition that a role must cover. For a trial, these are the unsaved job's."""
    if is_trial(name) and (tried := tried_definition(state_of(mirror, name))) is not None:
        return tried.name, tried
    return name, mirror.definitions.get(name)


def require_writable(request: web.Request, old: Job | None, new: Job) -> Job:
    """Return the `new` version of a job if the caller's roles allow it. Raises HttpError 403."""
    raise_refusals(find_refusals(caller(request).access, old, new))
    return new


def check_environment(request: web.Request, mirror: Mirror, job: Job, env: Mapping[str, str]) -> None:
    """Raise HttpError 403 if the caller may not give these variables to a run of the job, or of its first step."""
    first = mirror.definitions.get(job.steps[0], job) if job.steps else job
    raise_refusals(find_env_refusals(caller(request).access, replace(first, parameters=job.parameters), env))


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
