"""Looks up the Unix user that a job runs as. It uses threads, because a directory service such as LDAP may hang."""

import asyncio
import ctypes
import errno
import grp
import os
import pwd
from collections.abc import Mapping
from typing import Final, NamedTuple

from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.units import SECOND, format_duration
from dkronpy.runner.command import NotStartedError
from dkronpy.runner.system.capabilities import may_change_users
from dkronpy.runner.system.process import UnixAccount
from dkronpy.util.threads import DaemonThreadPool

_LOOKUP_THREADS: Final = DaemonThreadPool("the user database", 100)
_libc: Final = ctypes.CDLL(None)


class JobUser(NamedTuple):
    """The account to which a process changes, if any, and the variables that describe its user."""

    account: UnixAccount | None = None
    variables: Mapping[str, str] = {}
    file_variables: Mapping[str, str] = {}
    """The variables of the job's `env_file`, as this user has read them."""


def needs_user_lookup(config: ShellConfig) -> bool:
    return bool(config.user or config.clean_env)


async def look_up_user(config: ShellConfig) -> JobUser:
    """Look up the user of a command, for at most the job's timeout. Raises NotStartedError."""
    try:
        async with asyncio.timeout(config.timeout / SECOND or None):
            if config.user:
                return await _LOOKUP_THREADS.run_shared(_look_up_su, config.user, config.group)
            return await _LOOKUP_THREADS.run_shared(_look_up_self)
    except TimeoutError:
        limit = format_duration(config.timeout)
        raise NotStartedError(f"the user database of this node did not answer within {limit}") from None
    except OSError as error:
        raise NotStartedError(f"can't look up the user: {error.strerror}") from error


def find_own_name() -> str:
    """Return the name of the runner's user. Containers and cron don't set USER."""
    return os.environ.get("USER") or _look_up_self().variables["LOGNAME"]


def _look_up_self() -> JobUser:
    """Return HOME and LOGNAME of the current user, for a job that starts with an empty environment (`clean_env`)."""
    try:
        entry = pwd.getpwuid(os.geteuid())
    except KeyError:  # a container's user may have no entry
        return JobUser(None, {"HOME": "/", "LOGNAME": str(os.geteuid())})
    return JobUser(None, {"HOME": entry.pw_dir, "LOGNAME": entry.pw_name})


def _look_up_su(user: str, group: str) -> JobUser:
    """Look up the user and group in a job's option `su`. Raises NotStartedError."""
    try:
        entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except KeyError, OverflowError:
        raise NotStartedError(f"su: there is no user {user!r} on this node") from None
    gid = entry.pw_gid
    try:
        if group:
            gid = int(group) if group.isdecimal() else grp.getgrnam(group).gr_gid
    except KeyError:
        raise NotStartedError(f"su: there is no group {group!r} on this node") from None
    variables = {"HOME": entry.pw_dir, "USER": entry.pw_name, "LOGNAME": entry.pw_name}
    if may_change_users():
        return JobUser(UnixAccount(entry.pw_uid, gid, list_groups(entry.pw_name, gid)), variables)
    if (entry.pw_uid, gid) == (os.geteuid(), os.getegid()):
        return JobUser(None, variables)
    fix = "add job-users.conf to its unit (dkron service install --drop-in job-users), or run the agent as root"
    raise NotStartedError(f"su: this node can't run jobs as {user!r}: {fix}")


def list_groups(user: str, gid: int) -> list[int]:
    """Return a user's groups. `os.getgrouplist` would block all threads, because it holds the interpreter's lock."""
    count = ctypes.c_int(64)
    while True:
        groups = (ctypes.c_uint32 * count.value)()
        if _libc.getgrouplist(os.fsencode(user), ctypes.c_uint32(gid), groups, ctypes.byref(count)) >= 0:
            return groups[: count.value]
        if count.value <= len(groups):  # a larger count is the size that the array needs
            raise OSError(errno.EIO, f"the groups of {user} can't be read")
