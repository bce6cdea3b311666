"""Roles: who may do what, and within which limits."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from fnmatch import translate
from functools import lru_cache
from typing import Annotated, Final

from msgspec.structs import replace
from pydantic import Field

from dkronpy.core.model.job import Job, ScheduleEntry
from dkronpy.core.model.nodes.member import value_of
from dkronpy.core.options import executors
from dkronpy.core.options.executors import HostedConfig
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.document import READ_ONLY, Document
from dkronpy.core.values.fields import CHOICE, MAX_ENTRIES, Key, List, Name, Text, Texts

# ---- Who may do what. `Access.allows` is the only place that decides it.


class Need(StrEnum):
    """What a request needs. Those up to `edit` are about one job if the request names one, or else about at least
    one."""

    NOTHING = "nothing"
    """No sign-in."""
    SIGN_IN = "sign-in"
    """Any role."""
    VIEW = "view"
    OUTPUT = "output"
    """See the output of runs."""
    RUN = "run"
    """Run and end."""
    EDIT = "edit"
    VIEW_ALL = "view-all"
    """See all jobs."""
    EDIT_ALL = "edit-all"
    """Write what all jobs share, such as calendars."""
    ADMIN = "admin"


OF_JOB: Final = (Need.VIEW, Need.OUTPUT, Need.RUN, Need.EDIT)
"""What somebody may do with one job."""
OF_ALL: Final = (Need.VIEW_ALL, Need.EDIT_ALL, Need.ADMIN)
"""What only a role for all jobs can allow."""
_OF_ANYBODY: Final = frozenset({Need.NOTHING, Need.SIGN_IN})


class Level(StrEnum):
    """What a role allows. Each level includes those before it."""

    VIEWER = "viewer"
    """See jobs and their runs, but no output unless `output` allows it."""
    RUNNER = "runner"
    """Run jobs and end runs."""
    EDITOR = "editor"
    """Write jobs."""
    ADMIN = "admin"
    """Manage the cluster, its roles and tokens."""


_LEVELS: Final = tuple(Level)
_LEAST: Final = {
    Need.VIEW: Level.VIEWER,
    Need.OUTPUT: Level.VIEWER,
    Need.RUN: Level.RUNNER,
    Need.EDIT: Level.EDITOR,
    Need.VIEW_ALL: Level.VIEWER,
    Need.EDIT_ALL: Level.EDITOR,
    Need.ADMIN: Level.ADMIN,
}

Patterns = Annotated[List[Key], Field(max_length=MAX_ENTRIES)]
"""Texts in which `*` stands for any characters, and `?` for one."""


class Role(Document, frozen=True, gc=False, omit_defaults=True):
    """What its holders may do, and with which jobs. A job must meet every condition that is given."""

    name: Name
    level: Annotated[Level, CHOICE]
    description: Text = ""
    jobs: Patterns = ()
    """Names of jobs, such as `team-a-*`. Secrets, channels and concurrency groups with these names belong to the
    role's team, too."""
    owners: Patterns = ()
    metadata: Texts = {}
    """Patterns for values in the jobs' metadata."""
    output: bool | None = None
    """Whether the role shows the output of runs. By default, all levels but `viewer` do."""
    executors: Patterns = ()
    """The executors that the jobs of an editor may use; none means any."""
    users: Patterns = ()
    """The users as which the jobs of an editor may run; none means any. `USER:GROUP` also allows another group than the
    user's own."""
    tags: Texts = {}
    """Tags that the jobs of an editor must have, so that they only run on certain nodes. A role for some jobs
    only shows these nodes, and the servers."""
    channels: Patterns = ()
    """The channels that its jobs may notify; none means those of its team, and those that belong to no team."""
    concurrency_groups: Patterns = ()
    """The concurrency groups that its jobs may name; none means the same as for `channels`."""
    groups: Patterns = ()
    """Groups of the identity provider whose members have this role. `user:NAME` stands for one person, `*` for
    everybody."""
    since: Annotated[int, READ_ONLY] = 0
    by: Annotated[str, READ_ONLY] = ""

    @property
    def for_all(self) -> bool:
        """Whether the role covers every job."""
        return not (self.jobs or self.owners or self.metadata)

    @property
    def claims(self) -> list[str]:
        """The patterns of the names that belong to the role's team. One that fits every name claims none."""
        return [pattern for pattern in self.jobs if pattern.strip("*")]

    def covers(self, name: str, job: Job | None) -> bool:
        """Whether the role covers the job of that name. Of a deleted job, only the name is known."""
        if self.jobs and not fits(name, self.jobs):
            return False
        if not (self.owners or self.metadata):
            return True
        return (
            job is not None
            and (not self.owners or fits(job.owner, self.owners))
            and all(fits(job.metadata.get(key, ""), (value,)) for key, value in self.metadata.items())
        )

    def grants(self, need: Need) -> bool:
        """Whether the role allows this for the jobs that it covers."""
        if need in OF_ALL and not self.for_all:
            return False
        if need is Need.OUTPUT and not self._shows_output:
            return False
        if need in (Need.EDIT_ALL, Need.ADMIN) and self._limits_jobs:
            return False
        if need is Need.ADMIN and self.output is False:
            return False
        least = _LEAST.get(need)
        return least is None or _LEVELS.index(self.level) >= _LEVELS.index(least)

    @property
    def _limits_jobs(self) -> bool:
        return bool(self.executors or self.users or self.tags or self.channels or self.concurrency_groups)

    @property
    def _shows_output(self) -> bool:
        return self.level is not Level.VIEWER if self.output is None else self.output


def fits(text: str, patterns: Iterable[str]) -> bool:
    """Whether one of the patterns describes the whole text. Only `*` and `?` have a meaning in them."""
    return _matcher(tuple(patterns))(text) is not None


@lru_cache(maxsize=4096)
def _matcher(patterns: tuple[str, ...]) -> Callable[[str], re.Match[str] | None]:
    return re.compile("|".join(translate(pattern.replace("[", "[[]")) for pattern in patterns) or "(?!)").match


@dataclass(frozen=True, slots=True, eq=False, weakref_slot=True)
class Access:
    """The roles of somebody who is signed in. Compared by identity, so that results can be cached."""

    roles: tuple[Role, ...]
    _granting: Mapping[Need, tuple[Role, ...]] = field(init=False, repr=False)
    """The roles that allow something for the jobs that they cover."""
    _everywhere: frozenset[Need] = field(init=False, repr=False)
    """What roles for all jobs allow. Most callers have one, and each request asks several times."""

    def __post_init__(self) -> None:
        granting = {need: tuple(role for role in self.roles if role.grants(need)) for need in Need}
        everywhere = frozenset(need for need, roles in granting.items() if any(role.for_all for role in roles))
        object.__setattr__(self, "_granting", granting)
        object.__setattr__(self, "_everywhere", everywhere)

    def allows(self, need: Need, name: str = "", job: Job | None = None) -> bool:
        """Whether a role allows this with the job of that name (`job` is its definition, if it exists), or without a
        name, with any job."""
        if need in self._everywhere or need in _OF_ANYBODY:
            return True
        for role in self._granting[need]:  # noqa: SIM110 - faster than a generator
            if not name or role.covers(name, job):
                return True
        return False

    def allows_all(self, need: Need) -> bool:
        """Whether a role allows this with every job."""
        return need in self._everywhere


BUILT_IN: Final = {level.value: Role(level.value, level) for level in Level}
"""The roles that always exist. They cover all jobs."""
EVERYTHING: Final = Access((BUILT_IN[Level.ADMIN],))
READING: Final = Access((Role("viewer", Level.VIEWER, output=True),))
"""What a token of scope `read` allows."""


# ---- Limits on the jobs that an editor may write: a job runs commands, which must not do more than its author may.

Refusal = tuple[str, str]
"""A field of the job, and what the role allows there."""


def refusals(access: Access, old: Job | None, new: Job) -> Sequence[Refusal]:
    """Return why somebody may not write a job; nothing if one of their roles covers the job as it is and as it will be,
    and allows what it does. `old` is None for a new job."""
    if access.allows_all(Need.EDIT_ALL):  # by a role without any limits
        return []
    by_role = [_refusals(role, old, new) for role in access.roles if role.grants(Need.EDIT)]
    return min(by_role, key=len, default=[("", "your roles don't allow you to write jobs")])


def env_refusals(access: Access, job: Job, env: Mapping[str, str]) -> Sequence[Refusal]:
    """Return the variables that somebody may not give to a run of the job. A variable such as LD_PRELOAD runs any code,
    so only those who may write the job can set more than its parameters."""
    more = {name: value for name, value in env.items() if name not in {parameter.name for parameter in job.parameters}}
    if not more or not refusals(access, job, replace(job, schedules=(ScheduleEntry("@manually", env=more),))):
        return []
    message = "is not a parameter of the job: only those who may write this job can set other variables"
    return [(f"env.{name}", message) for name in more]


def _refusals(role: Role, old: Job | None, new: Job) -> list[Refusal]:
    outside = [*_outside(role, new)]
    if not outside and old is not None and not role.covers(old.name, old):
        outside = [("name", f"is taken by a job that role {role.name!r} does not cover: choose another one")]
    return outside or [*_beyond(role, new)]


def _outside(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield the fields by which a role does not cover a job."""
    if role.covers(job.name, job):
        return
    if role.jobs and not fits(job.name, role.jobs):
        yield "name", _allowed(role, role.jobs)
    if role.owners and not fits(job.owner, role.owners):
        yield "owner", _allowed(role, role.owners)
    for key, pattern in role.metadata.items():
        if not fits(job.metadata.get(key, ""), (pattern,)):
            yield f"metadata.{key}", _allowed(role, (pattern,))


def _beyond(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield what a job does that a role does not allow."""
    if role.executors and not fits(job.executor, role.executors):
        yield "executor", _allowed(role, role.executors)
    for key, pattern in role.tags.items():
        tag = job.tags.get(key, "")
        if not (fits(tag, (pattern,)) or fits(value_of(tag), (pattern,))):
            yield f"tags.{key}", _allowed(role, (pattern,))
    if role.users and "*" not in role.users:
        yield from _as_other_user(role, job)
    if role.executors or role.tags or role.users:
        yield from _on_servers(role, job)


def _as_other_user(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield what a job does as a user that the role does not allow, such as the agent's own, which is often root."""
    if job.external:
        return
    if problems := executors.check(job.executor, job.executor_config):
        yield from problems
        return
    config, why = executors.parse(job.executor, job.executor_config), f"role {role.name!r} does not allow that"
    if isinstance(config, HttpConfig):
        yield from _of_request(config, why)
        return
    if isinstance(config, HostedConfig):
        if not fits(job.executor, [pattern for pattern in role.executors if pattern != "*"]):
            yield "executor", f"runs as the agent's user: {why}, unless it names {job.executor} in its executors"
        return
    if not _is_user(config, role.users):
        missing = "" if config.user else ": without su, the job runs as the agent's user"
        yield "executor_config.su", _allowed(role, role.users) + missing
    if config.cwd:
        enter = "write cd into the command instead, and set shell to true"
        yield "executor_config.cwd", f"the agent enters the directory as its own user: {why}; {enter}"
    if config.run_dir:  # then PWD does the same as cwd
        envs = {
            "executor_config.env": config.env,
            **{f"schedules.{index}.env.PWD": entry.env for index, entry in enumerate(job.schedules)},
            **{f"parameters.{index}.name": (each.name,) for index, each in enumerate(job.parameters)},
        }
        for field, env in envs.items():
            if "PWD" in env:
                yield field, f"the agent enters the directory PWD as its own user: {why}"


def _of_request(config: HttpConfig, why: str) -> Iterator[Refusal]:
    """Yield the options for which the agent reads a file, and the one that would do without the file of authorities."""
    reads = f"the agent reads the file as its own user: {why}"
    instead = "put the certificate of the server's authority into tlsRootCAs instead"
    if config.certificate:
        yield "executor_config.tlsCertificateFile", reads
    if config.key:
        yield "executor_config.tlsCertificateKeyFile", reads
    if config.authorities:
        yield "executor_config.tlsRootCAsFile", f"{reads}; {instead}"
    if not config.verify:
        yield "executor_config.tlsNoVerifyPeer", f"lets anybody pose as the server: {why}; {instead}"


def _is_user(config: ShellConfig, allowed: Sequence[str]) -> bool:
    """Whether a job runs as an allowed user. It may only have another group than the user's own if that is allowed,
    too, as in `team-a:backup`."""
    for pattern in allowed:
        user, _, group = pattern.partition(":")
        if config.user and fits(config.user, (user,)) and (not config.group or fits(config.group, (group,))):
            return True
    return False


def _on_servers(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield the processors that write anywhere on a server, as the server's user."""
    if "files" in job.processors:
        yield "processors.files", f"writes files on the servers: role {role.name!r} does not allow that"
    if job.processors.get("syslog", {}).get("address", "").startswith("/"):
        message = f"is a socket on the servers: role {role.name!r} only allows udp://HOST:PORT, tcp://HOST:PORT or none"
        yield "processors.syslog.address", message


def _allowed(role: Role, patterns: Sequence[str]) -> str:
    return f"must be {' or '.join(patterns)}, because role {role.name!r} allows nothing else"
