"""Defines roles and permissions. `Access.allows` is the only place that decides who may do what."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from fnmatch import translate
from functools import lru_cache
from typing import Annotated, Final

from pydantic import Field

from dkronpy.core.model.job import Job
from dkronpy.core.values.document import READ_ONLY, Document
from dkronpy.core.values.fields import CHOICE, MAX_MAP_ENTRIES, List, MapKey, Name, Text, TextMap
from dkronpy.core.values.units import TimeNs


class Permission(StrEnum):
    """The permission that a request needs. `view`, `output`, `run` and `edit` apply to the job that the request names,
    or else to at least one job."""

    NOTHING = "nothing"
    """No sign-in."""
    SIGN_IN = "sign-in"
    """Any role."""
    VIEW = "view"
    """See jobs and their runs."""
    OUTPUT = "output"
    """See the output of runs."""
    RUN = "run"
    """Start and kill runs, set their parameters, silence jobs and acknowledge failures."""
    EDIT = "edit"
    """Create, change and delete jobs and secrets, and set any variable for a run."""
    VIEW_ALL = "view-all"
    """See all jobs, the metrics and the cluster-wide settings."""
    EDIT_ALL = "edit-all"
    """Change calendars, channels and concurrency groups."""
    ADMIN = "admin"
    """Manage the cluster, its roles and its tokens."""


JOB_PERMISSIONS: Final = (Permission.VIEW, Permission.OUTPUT, Permission.RUN, Permission.EDIT)
GLOBAL_PERMISSIONS: Final = (Permission.VIEW_ALL, Permission.EDIT_ALL, Permission.ADMIN)
"""The permissions that only a role for all jobs can grant."""
_UNRESTRICTED: Final = frozenset({Permission.NOTHING, Permission.SIGN_IN})


class RoleLevel(StrEnum):
    """What a role allows. Each level includes those before it."""

    VIEWER = "viewer"
    """See jobs and their runs, but no output unless `output` allows it."""
    RUNNER = "runner"
    """Run jobs and end runs."""
    EDITOR = "editor"
    """Write jobs."""
    ADMIN = "admin"
    """Manage the cluster, its roles and tokens."""


_LEVELS: Final = tuple(RoleLevel)
_MIN_LEVELS: Final = {
    Permission.VIEW: RoleLevel.VIEWER,
    Permission.OUTPUT: RoleLevel.VIEWER,
    Permission.RUN: RoleLevel.RUNNER,
    Permission.EDIT: RoleLevel.EDITOR,
    Permission.VIEW_ALL: RoleLevel.VIEWER,
    Permission.EDIT_ALL: RoleLevel.EDITOR,
    Permission.ADMIN: RoleLevel.ADMIN,
}

Patterns = Annotated[List[MapKey], Field(max_length=MAX_MAP_ENTRIES)]
"""Texts in which `*` stands for any characters, and `?` for one."""


class Role(Document, frozen=True, gc=False, omit_defaults=True):
    """What its holders may do, and with which jobs. A job must meet every condition that is given."""

    name: Name
    level: Annotated[RoleLevel, CHOICE]
    description: Text = ""
    jobs: Patterns = ()
    """Patterns for job names, such as `team-a-*`. Secrets, channels and concurrency groups with matching names also
    belong to the role's team."""
    owners: Patterns = ()
    """Patterns for the jobs' `owner`."""
    metadata: TextMap = {}
    """Patterns for values in the jobs' metadata."""
    output: bool | None = None
    """Whether the role shows the output of runs. By default, all levels but `viewer` do."""
    executors: Patterns = ()
    """The executors that an editor's jobs may use. By default, all are allowed."""
    users: Patterns = ()
    """The Unix users that an editor's jobs may run as, with `su`. `USER:GROUP` also allows that group. An editor of
    only some jobs needs this field. `*` allows every user, including root and the agent's."""
    tags: TextMap = {}
    """Tags that an editor's jobs must have, so that they only run on certain nodes. Unless the role covers all jobs,
    it shows only those nodes and the servers."""
    channels: Patterns = ()
    """The channels that the jobs may notify. The default is the team's own channels and the shared ones."""
    concurrency_groups: Patterns = ()
    """The concurrency groups that the jobs may use. The default is the team's own groups and the shared ones."""
    groups: Patterns = ()
    """The single sign-on groups whose members get this role. `user:NAME` matches one user, and `*` all users."""
    since: Annotated[TimeNs, READ_ONLY] = 0
    by: Annotated[str, READ_ONLY] = ""

    @property
    def covers_all_jobs(self) -> bool:
        return not (self.jobs or self.owners or self.metadata)

    @property
    def lacks_users(self) -> bool:
        """Whether the role writes only some jobs, but doesn't say as whom they run. Such a role is refused, because a
        job of the agent's user can read the administrator's token. One that is already stored allows no user."""
        return not (self.users or self.covers_all_jobs) and self.grants(Permission.EDIT)

    @property
    def team_patterns(self) -> list[str]:
        """The patterns of the names that belong to the role's team. A pattern that matches every name is left out."""
        return [pattern for pattern in self.jobs if pattern.strip("*")]

    def covers(self, name: str, job: Job | None) -> bool:
        """Whether the role covers the job of that name. Of a deleted job, only the name is known."""
        if self.jobs and not any(matches_any(each, self.jobs) for each in names_for_patterns(name, job)):
            return False
        if not (self.owners or self.metadata):
            return True
        return (
            job is not None
            and (not self.owners or matches_any(job.owner, self.owners))
            and all(matches_any(job.metadata.get(key, ""), (value,)) for key, value in self.metadata.items())
        )

    def grants(self, permission: Permission) -> bool:
        """Whether the role grants the permission for the jobs that it covers."""
        if permission in GLOBAL_PERMISSIONS and not self.covers_all_jobs:
            return False
        shows_output = self.level is not RoleLevel.VIEWER if self.output is None else self.output
        if permission is Permission.OUTPUT and not shows_output:
            return False
        has_limits = self.executors or self.users or self.tags or self.channels or self.concurrency_groups
        if permission in (Permission.EDIT_ALL, Permission.ADMIN) and has_limits:
            return False
        if permission is Permission.ADMIN and self.output is False:
            return False
        least = _MIN_LEVELS.get(permission)
        return least is None or _LEVELS.index(self.level) >= _LEVELS.index(least)


def names_for_patterns(name: str, job: Job | None) -> tuple[str, ...]:
    """A pattern for the first step of a chain also matches the chain, so that `etl-*` includes `etl`."""
    return (name, job.steps[0]) if job is not None and job.steps else (name,)


def matches_any(text: str, patterns: Iterable[str]) -> bool:
    """Whether one of the patterns describes the whole text. Only `*` and `?` have a meaning in them."""
    return compile_patterns(tuple(patterns))(text) is not None


@lru_cache(maxsize=4096)
def compile_patterns(patterns: tuple[str, ...]) -> Callable[[str], re.Match[str] | None]:
    return re.compile("|".join(translate(pattern.replace("[", "[[]")) for pattern in patterns) or "(?!)").match


@dataclass(frozen=True, slots=True, eq=False, weakref_slot=True)
class Access:
    """The roles of somebody who is signed in. Compared by identity, so that results can be cached."""

    roles: tuple[Role, ...]
    _granting_roles: Mapping[Permission, tuple[Role, ...]] = field(init=False, repr=False)
    """For each permission, the roles that grant it for the jobs that they cover."""
    _granted_for_all: frozenset[Permission] = field(init=False, repr=False)
    """The permissions that hold for every job. This is a fast path, because each request asks several times."""

    def __post_init__(self) -> None:
        granting = {each: tuple(role for role in self.roles if role.grants(each)) for each in Permission}
        everywhere = frozenset(each for each in Permission if any(role.covers_all_jobs for role in granting[each]))
        object.__setattr__(self, "_granting_roles", granting)
        object.__setattr__(self, "_granted_for_all", everywhere)

    def allows(self, permission: Permission, name: str = "", job: Job | None = None) -> bool:
        """Whether a role grants the permission for the job of that name, or without a name for any job. `job` is the
        job's definition, if it exists."""
        if permission in self._granted_for_all or permission in _UNRESTRICTED:
            return True
        for role in self._granting_roles[permission]:  # noqa: SIM110 - faster than a generator
            if not name or role.covers(name, job):
                return True
        return False

    def allows_all(self, permission: Permission) -> bool:
        """Whether a role grants the permission for every job."""
        return permission in self._granted_for_all


BUILT_IN_ROLES: Final = {level.value: Role(level.value, level) for level in RoleLevel}
"""The roles that always exist. They cover all jobs."""
FULL_ACCESS: Final = Access((BUILT_IN_ROLES[RoleLevel.ADMIN],))
READ_ACCESS: Final = Access((Role("viewer", RoleLevel.VIEWER, output=True),))
ACCESS_BY_SCOPE: Final = {"read": READ_ACCESS, "write": FULL_ACCESS}
"""The access of the tokens in the token file, which have a scope instead of roles."""
