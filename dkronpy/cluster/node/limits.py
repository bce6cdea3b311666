"""Enforces a node's limits (`allow-su`, `allow-executors`, `allow-commands`), whatever the leader dispatches.

`core/model/nodes/limits.py` has the rules. This module adds what only the node knows, such as its users and groups."""

import grp
import os
import pwd
from collections.abc import Iterator
from functools import lru_cache

from msgspec.structs import replace

from dkronpy.core.model.nodes.limits import AllowedCommand, NodeLimits
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.files import NO_FILES_PATH, PARENT_FILES_VARIABLE
from dkronpy.core.model.runs.parent_variables import find_parent_variables
from dkronpy.core.model.runs.variables import (
    AUTOMATIC_VARIABLES,
    HARMLESS_VARIABLES,
    TRACE_VARIABLE,
)
from dkronpy.core.options.executors import parse_executor_config
from dkronpy.core.options.options import ExecutorConfigError
from dkronpy.core.options.process_limits import ProcessLimits
from dkronpy.core.options.shell import SHELL_DESCRIPTION, ShellConfig, parse_shell
from dkronpy.runner.invocation import build_argv, merge_job_variables
from dkronpy.runner.system.priority import read_ulimit
from dkronpy.runner.system.users import list_groups
from dkronpy.util.threads import DaemonThreadPool


def why_forbidden(dispatch: Dispatch, limits: NodeLimits) -> str:
    """Return why the limits forbid the dispatch, or an empty string. This looks up users, which may block."""
    if reason := limits.executor_refusal(dispatch.executor):
        return reason
    try:
        config = parse_executor_config(dispatch.executor, dispatch.config)
    except ExecutorConfigError:
        return ""  # the runner says what is wrong, and starts nothing
    if not isinstance(config, ShellConfig):
        return ""
    if limits.users is not None and (reason := _why_user_forbidden(config, dispatch.job_user, limits)):
        return reason
    if (limits.users is not None or limits.commands is not None) and (privilege := _find_privilege(config.limits)):
        return f"{'allow-commands' if limits.users is None else 'allow-su'} does not let jobs have {privilege}"
    return "" if limits.commands is None else _why_command_forbidden(dispatch, config, limits)


def needs_inspection(dispatch: Dispatch, limits: NodeLimits) -> bool:
    """Whether the limits concern more of the dispatch than the name of its executor."""
    return dispatch.executor == SHELL_DESCRIPTION.name and (limits.users is not None or limits.commands is not None)


async def check_limits(dispatch: Dispatch, limits: NodeLimits) -> str:
    """Run `why_forbidden` in a thread. Threads are per user, so a hanging look-up only delays that user's runs."""
    try:
        return await _thread_for(dispatch.executor, dispatch.config.get("su", "")).run(why_forbidden, dispatch, limits)
    except OSError as error:
        return f"limits can't be checked: {error.strerror}"


@lru_cache(maxsize=1000)
def _thread_for(_executor: str, _user: str) -> DaemonThreadPool:
    return DaemonThreadPool("the user database")


def why_migration_forbidden(limits: NodeLimits) -> str:
    """Return why the limits forbid migration requests, or an empty string. This looks up users, which may block.

    Such a request reads files and runs programs that the leader names. So it is only allowed if the leader could run
    any command as the agent's user anyway."""
    if limits.commands is not None:
        return "allow-commands limits what may run"
    return why_forbidden(Dispatch("", 0, 1, "", "shell", {"command": "true"}), limits)


def _why_user_forbidden(config: ShellConfig, job_user: str, limits: NodeLimits) -> str:
    own_uid = os.geteuid()
    user = config.user or job_user or str(own_uid)
    try:
        entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except KeyError, OverflowError:  # a container's own user may have no entry
        entry = None
        uid = own_uid if user == str(own_uid) else None
        name = user
    else:
        uid = entry.pw_uid
        name = entry.pw_name
    if reason := limits.user_refusal(name, is_agent_user=uid == own_uid):
        return reason
    if config.group and _group_id(config.group) not in (list_groups(name, entry.pw_gid) if entry else [os.getegid()]):
        return f"allow-su does not let {name} have the group {config.group}, of which it is no member"
    return ""


def _find_privilege(limits: ProcessLimits) -> str:
    """Describe what a job asks for that only root could give to itself, or return an empty string."""
    if limits.nice is not None and limits.nice < min(os.nice(0), 0):
        return "a negative nice"
    raised = [limit.name for limit in limits.ulimits if (limit.hard or 0) > read_ulimit(limit)[1]]
    return f"higher ulimits than the agent for {', '.join(raised)}" if raised else ""


def _group_id(name: str) -> int | None:
    try:
        return int(name) if name.isdecimal() else grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def _why_command_forbidden(dispatch: Dispatch, config: ShellConfig, limits: NodeLimits) -> str:
    argv = build_argv(config, dispatch)
    if reason := limits.option_refusal(dispatch.config) or limits.command_refusal(argv):
        return reason
    forbidden = [_find_forbidden(entry, dispatch, config) for entry in limits.entries_for(argv)]
    # Several entries may allow the command. One that also allows all of the variables is enough.
    fewest = min(forbidden, key=len)
    return f"allow-commands does not let this command have {', '.join(fewest)}" if fewest else ""


def limit_parent_variables(dispatch: Dispatch, limits: NodeLimits) -> Dispatch:
    """Remove the parents' variables that `allow-commands` doesn't let an allowed dispatch have. They are no reason to
    refuse it, because neither the job nor the entry names them."""
    if limits.commands is None or dispatch.executor != SHELL_DESCRIPTION.name:
        return dispatch
    try:
        config = parse_shell(dispatch.config)
    except ExecutorConfigError:
        return dispatch  # the runner says what is wrong, and starts nothing
    variables = dispatch.chain_env.items()
    harmless = HARMLESS_VARIABLES | {TRACE_VARIABLE}
    if dispatch.chain_env.get(PARENT_FILES_VARIABLE) == NO_FILES_PATH:
        harmless |= {PARENT_FILES_VARIABLE}
    choices = [
        {name: value for name, value in variables if name in harmless or entry.allows_variable(name, value)}
        for entry in limits.entries_for(build_argv(config, dispatch))
        if not _find_forbidden(entry, dispatch, config)
    ]
    return replace(dispatch, chain_env=max(choices, key=len))


def _find_forbidden(entry: AllowedCommand, dispatch: Dispatch, config: ShellConfig) -> list[str]:
    """Return the variables that the entry forbids, and that the command can't do without."""
    needed = find_parent_variables(dispatch.config).needed.union(entry.variables)
    from_parents = {name: value for name, value in dispatch.chain_env.items() if name in needed}
    variables = (*from_parents.items(), *_variables(dispatch, config))
    return [name for name, value in variables if not entry.allows_variable(name, value)]


def _variables(dispatch: Dispatch, config: ShellConfig) -> Iterator[tuple[str, str]]:
    """Yield the variables that users have set. PWD is the working directory, in which many programs read files."""
    for name, value in merge_job_variables(config, dispatch).items():
        if name not in AUTOMATIC_VARIABLES:
            yield name, os.path.normpath(value) if name == "PWD" else value
    if config.cwd:
        yield "PWD", os.path.normpath(config.cwd)
