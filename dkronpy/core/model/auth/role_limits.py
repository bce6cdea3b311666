"""Checks jobs against the limits of a role: a job runs commands, which must not do more than its author may."""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from dkronpy.core.model.auth.roles import Access, Permission, Role, matches_any, names_for_patterns
from dkronpy.core.model.job import Job, ScheduleEntry
from dkronpy.core.model.nodes.member import strip_tag_count
from dkronpy.core.options import executors
from dkronpy.core.options.executors import HostedConfig
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.shell import ShellConfig

Refusal = tuple[str, str]
"""A field of the job, and what the role allows there."""


def find_refusals(access: Access, old: Job | None, new: Job) -> Sequence[Refusal]:
    """Return why a caller may not write a job. The list is empty if one of their roles covers both versions of the job
    and allows what it does. `old` is None for a new job."""
    if access.allows_all(Permission.EDIT_ALL):  # by a role without any limits
        return []
    by_role = [_role_refusals(role, old, new) for role in access.roles if role.grants(Permission.EDIT)]
    return min(by_role, key=len, default=[("", "your roles don't allow you to write jobs")])


def find_env_refusals(access: Access, job: Job, env: Mapping[str, str]) -> Sequence[Refusal]:
    """Return the variables that somebody may not give to a run of the job. A variable such as LD_PRELOAD runs any code,
    so only those who may write the job can set more than its parameters."""
    more = {name: value for name, value in env.items() if name not in {parameter.name for parameter in job.parameters}}
    # A schedule entry can carry variables, so this asks whether the caller could write them into the job.
    if not more or not find_refusals(access, job, replace(job, schedules=(ScheduleEntry("@manually", env=more),))):
        return []
    message = "is not a parameter of the job: only those who may write this job can set other variables"
    return [(f"env.{name}", message) for name in more]


def _role_refusals(role: Role, old: Job | None, new: Job) -> list[Refusal]:
    outside = [*_coverage_refusals(role, new)]
    if not outside and old is not None and not role.covers(old.name, old):
        outside = [("name", f"is taken by a job that role {role.name!r} does not cover: choose another one")]
    kept = _find_kept_options(old, new)
    return outside or [refusal for refusal in _limit_refusals(role, new) if refusal[0] not in kept]


def _find_kept_options(old: Job | None, new: Job) -> list[str]:
    """Return the limits that stay as an administrator or an import has given them to the job's user."""
    if old is None or (old.executor, old.executor_config.get("su")) != (new.executor, new.executor_config.get("su")):
        return []
    same = (name for name in ("nice", "ulimits") if old.executor_config.get(name) == new.executor_config.get(name))
    return [f"executor_config.{name}" for name in same]


def _coverage_refusals(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield the fields by which a role does not cover a job."""
    if role.jobs and not any(matches_any(name, role.jobs) for name in names_for_patterns(job.name, job)):
        yield "name", describe_allowed(role, role.jobs)
    if role.owners and not matches_any(job.owner, role.owners):
        yield "owner", describe_allowed(role, role.owners)
    for key, pattern in role.metadata.items():
        if not matches_any(job.metadata.get(key, ""), (pattern,)):
            yield f"metadata.{key}", describe_allowed(role, (pattern,))


def _limit_refusals(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield what a job does that a role does not allow."""
    limits_users = role.lacks_users or (role.users and "*" not in role.users)
    if job.steps:  # A chain runs nothing itself, but its steps get its variables.
        yield from _directory_refusals(job, {}, f"role {role.name!r} does not allow that") if limits_users else ()
        return
    if role.executors and not matches_any(job.executor, role.executors):
        yield "executor", describe_allowed(role, role.executors)
    for key, pattern in role.tags.items():
        tag = job.tags.get(key, "")
        if not (matches_any(tag, (pattern,)) or matches_any(strip_tag_count(tag), (pattern,))):
            yield f"tags.{key}", describe_allowed(role, (pattern,))
    if limits_users:
        yield from _user_refusals(role, job)
    if role.executors or role.tags or role.users or role.lacks_users:
        yield from _processor_refusals(role, job)


def _user_refusals(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield what a job does as a user that the role does not allow, such as the agent's own, which is often root."""
    if job.is_external:
        return
    if problems := executors.check_executor_config(job.executor, job.executor_config):
        yield from problems
        return
    config = executors.parse_executor_config(job.executor, job.executor_config)
    why = f"role {role.name!r} does not allow that"
    if isinstance(config, HttpConfig):
        yield from _http_refusals(config, why)
        return
    if isinstance(config, HostedConfig):
        if not matches_any(job.executor, [pattern for pattern in role.executors if pattern != "*"]):
            yield "executor", f"runs as the agent's user: {why}, unless it names {job.executor} in its executors"
        return
    if not role.users:
        yield "executor_config.su", f"role {role.name!r} names no users to run jobs as: have an administrator add them"
    elif not _is_allowed_user(config, role.users):
        missing = "" if config.user else ": without su, the job runs as the agent's user"
        yield "executor_config.su", describe_allowed(role, role.users) + missing
    if config.cwd:
        enter = "write cd into the command instead, and set shell to true"
        yield "executor_config.cwd", f"the agent enters the directory as its own user: {why}; {enter}"
    if (config.limits.nice or 0) < 0:
        yield "executor_config.nice", f"the agent raises the priority as its own user: {why}; write 0 or more"
    if config.limits.ulimits:
        instead = "write ulimit or prlimit into the command instead"
        yield "executor_config.ulimits", f"the agent sets the limits as its own user: {why}; {instead}"
    if config.run_dir:  # then PWD does the same as cwd
        yield from _directory_refusals(job, config.env, why)


def _directory_refusals(job: Job, own_env: Mapping[str, str], why: str) -> Iterator[Refusal]:
    envs = {
        "executor_config.env": own_env,
        **{f"schedules.{index}.env.PWD": entry.env for index, entry in enumerate(job.schedules)},
        **{f"parameters.{index}.name": (each.name,) for index, each in enumerate(job.parameters)},
    }
    for name, env in envs.items():
        if "PWD" in env:
            yield name, f"the agent enters the directory PWD as its own user: {why}"


def _http_refusals(config: HttpConfig, why: str) -> Iterator[Refusal]:
    """Yield the options of an HTTP job that make the agent read a file, or that turn off certificate verification."""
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


def _is_allowed_user(config: ShellConfig, allowed: Sequence[str]) -> bool:
    """Whether a job runs as an allowed user, and with that user's own group or an allowed one (`team-a:backup`)."""
    for pattern in allowed:
        user, _, group = pattern.partition(":")
        is_allowed_group = not config.group or matches_any(config.group, (group,))
        if config.user and matches_any(config.user, (user,)) and is_allowed_group:
            return True
    return False


def _processor_refusals(role: Role, job: Job) -> Iterator[Refusal]:
    """Yield the processors that write anywhere on a server, as the server's user."""
    if "files" in job.processors:
        yield "processors.files", f"writes files on the servers: role {role.name!r} does not allow that"
    if job.processors.get("syslog", {}).get("address", "").startswith("/"):
        message = f"is a socket on the servers: role {role.name!r} only allows udp://HOST:PORT, tcp://HOST:PORT or none"
        yield "processors.syslog.address", message


def describe_allowed(role: Role, patterns: Sequence[str]) -> str:
    return f"must be {' or '.join(patterns)}, because role {role.name!r} allows nothing else"
