"""Starts a job's process: a command, or an executor."""

from __future__ import annotations

import errno
import grp
import os
import pwd
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.model.execution import execution_id
from dkronpy.model.executors import HostedConfig
from dkronpy.model.order import Order
from dkronpy.model.shell import ShellConfig
from dkronpy.model.times import epoch_text
from dkronpy.runner import process
from dkronpy.runner.child import ROOT, module_command
from dkronpy.runner.directories import Directories
from dkronpy.runner.spool import SpoolOutput

# ---- The environment variables of a job's process.
#
# They come from these sources, and later ones win: the runner's environment, the node's facts about the execution, the
# leader's and the cluster's variables (the order's `env`), the job, the trigger.


def environment(
    config: ShellConfig, order: Order, inherited: Mapping[str, str], identity: Mapping[str, str], now: int
) -> dict[str, str]:
    """Return the environment of an execution that starts `now` (ns). `identity` has the variables of its user."""
    base = clean(inherited) if config.clean_env else inherited
    return {
        **base,
        **identity,
        "PWD": config.cwd or "/",
        "START_TIME": epoch_text(now),
        **given(config, order),
    }


def given(config: ShellConfig, order: Order) -> dict[str, str]:
    """Return the variables that the servers, the job and the trigger set."""
    return {**order.env, **config.env, **order.overrides}


def clean(inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the minimal environment that dsari gives to jobs."""
    try:
        home, name = (entry := pwd.getpwuid(os.geteuid())).pw_dir, entry.pw_name
    except KeyError:  # a container's user may have no entry
        home, name = "/", str(os.geteuid())
    return {"HOME": home, "LOGNAME": name, "PATH": inherited.get("PATH") or "/usr/bin:/bin"}


def arguments(config: ShellConfig, order: Order) -> tuple[str, ...]:
    """Return the command and its arguments."""
    if not config.append_run:
        return config.argv
    return (*config.argv, job_name(order), execution_id(order.group, order.attempt, order.node))


def job_name(order: Order) -> str:
    """Return the job's name as its runs know it: of a dsari job, the name there."""
    return order.env.get("JOB_NAME", order.job)


def of_directory(config: ShellConfig, order: Order, directory: Path, data_dir: Path) -> dict[str, str]:
    """Return the variables of an execution with its own directory."""
    variables = {
        "CI": "true",
        "RUN_DIR": str(directory),
        "JOB_DIR": str(directory.parent),
        "DATA_DIR": str(data_dir),
    }
    if config.jenkins_env:
        execution = execution_id(order.group, order.attempt, order.node)
        variables |= {
            "BUILD_NUMBER": execution,
            "BUILD_ID": execution,
            "BUILD_URL": f"{directory.as_uri()}/",
            "BUILD_TAG": f"dsari-{job_name(order)}-{execution}",
            "NODE_NAME": order.node,
            "JENKINS_URL": f"{data_dir.as_uri()}/",
            "EXECUTOR_NUMBER": "0",
            "WORKSPACE": str(directory),
        }
    return variables


# ---- The `shell` executor: runs a command as a process.

_OURS: Final = ("DKRON_", "DKRONPY_")


class NotStartedError(RuntimeError):
    """The command can't be started. `exit_code` is what a shell would return: 127 if the command wasn't found, 126 if
    it can't be executed. None if the failure came before that."""

    def __init__(self, message: str, exit_code: int | None = None) -> None:
        super().__init__(message)
        self.exit_code = exit_code


def inherited(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the runner's environment without the product's own settings, which may contain secrets."""
    return {name: value for name, value in environment.items() if not name.startswith(_OURS)}


def launch(
    config: ShellConfig, order: Order, base: Mapping[str, str], mark: str, directories: Directories, output: SpoolOutput
) -> process.Child:
    """Start the command, whose `output` the caller reads. `base` is the environment that all jobs on this node inherit.

    Raises: NotStartedError.
    """
    account, identity = _account(config.user, config.group) if config.user else (None, {})
    env, cwd = environment(config, order, base, identity, time.time_ns()), config.cwd
    if config.run_dir:
        directory = _make_directory(directories, order, account)
        if config.output_file:
            output.copy_to(directory)
            if output.copy is not None:
                output.copy.lease()
        variables = given(config, order)
        env |= of_directory(config, order, directory, directories.data_dir) | variables
        cwd = config.cwd or (variables["PWD"] if os.path.isdir(variables.get("PWD", "")) else str(directory))
        env["PWD"] = cwd
    env[process.MARK] = mark
    argv = arguments(config, order)
    stdin = _stdin(config.payload)
    try:
        if cwd:
            _change_directory(cwd)
        return process.spawn(_locate(argv[0], env), argv, env, stdin, account)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise _explain(error, config.argv[0]) from error
    finally:
        os.close(stdin)
        os.chdir("/")


def _make_directory(directories: Directories, order: Order, account: process.Account | None) -> Path:
    try:
        return directories.make(order.key, None if account is None else (account.uid, account.gid))
    except OSError as error:
        raise NotStartedError(f"run_dir: can't create {error.filename}: {error.strerror}") from error


def _change_directory(path: str) -> None:
    """Change the runner's own working directory, which the new process inherits."""
    try:
        os.chdir(path)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        raise NotStartedError(f"cwd: can't change to {path!r}: {reason}") from error


def _locate(command: str, environment: Mapping[str, str]) -> str:
    """Return the path of a command, found as a shell with this environment would."""
    if "/" in command:
        return command
    for directory in environment.get("PATH", os.defpath).split(os.pathsep):
        path = f"{directory or '.'}/{command}"
        if os.access(path, os.X_OK) and os.path.isfile(path):
            return path
    hint = "to run a shell command line, set shell to true"
    raise NotStartedError(f"command not found: {_shown(command)} is in no directory of PATH; {hint}", 127)


def _stdin(payload: bytes | None) -> int:
    """Open a file with the payload. Unlike a pipe it has no size limit, never blocks, and outlives the runner."""
    try:
        if payload is None:
            return os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        fd = os.memfd_create("payload")
        with open(fd, "wb", closefd=False) as file:
            file.write(payload)
        os.lseek(fd, 0, os.SEEK_SET)
    except OSError as error:
        raise NotStartedError(f"payload: can't be prepared as standard input: {error.strerror}") from error
    return fd


def _account(user: str, group: str) -> tuple[process.Account | None, dict[str, str]]:
    """Return the account for `su`, or None if the runner already runs as that user, and the user's variables."""
    try:
        entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except (KeyError, OverflowError):
        raise NotStartedError(f"su: there is no user {user!r} on this node") from None
    try:
        gid = entry.pw_gid if not group else int(group) if group.isdecimal() else grp.getgrnam(group).gr_gid
    except KeyError:
        raise NotStartedError(f"su: there is no group {group!r} on this node") from None
    identity = {"HOME": entry.pw_dir, "USER": entry.pw_name, "LOGNAME": entry.pw_name}
    if os.geteuid() != 0:
        if (entry.pw_uid, gid) == (os.geteuid(), os.getegid()):
            return None, identity
        raise NotStartedError(f"su: only root can run as {user!r}: run the agent as root, or as that user without su")
    return process.Account(entry.pw_uid, gid, os.getgrouplist(entry.pw_name, gid)), identity


def _explain(error: Exception, command: str) -> NotStartedError:
    """Explain the error to the person who wrote the job."""
    if not isinstance(error, OSError):
        return NotStartedError(f"can't start the command: {error}")
    reason = error.strerror or str(error)
    match error.errno:
        case errno.ENOENT if Path(command).exists():
            return NotStartedError(f"can't execute {_shown(command)}: the interpreter in its #! line is missing", 126)
        case errno.ENOENT | errno.ENOTDIR:
            return NotStartedError(f"command not found: {_shown(command)}", 127)
        case errno.ENOEXEC:
            return NotStartedError(f"can't execute {_shown(command)}: add a #! line to it, or set shell to true", 126)
        case errno.EACCES | errno.EISDIR | errno.E2BIG | errno.ETXTBSY:
            return NotStartedError(f"can't execute {_shown(command)}: {reason}", 126)
        case _:
            return NotStartedError(f"can't start the command: {reason}")


def _shown(command: str) -> str:
    return repr(command if len(command) <= 100 else command[:100] + "…")


# ---- Executors that have a process of their own: how the runner starts it.


def as_command(order: Order, config: HostedConfig) -> tuple[Order, ShellConfig]:
    """Return the command that runs the executor, and its order. The executor reads the whole order from standard input:
    the job's variables are meant for what it starts, not for its own process."""
    command = ShellConfig(
        argv=module_command("dkronpy.executors", order.executor),
        cwd=str(ROOT),
        payload=msgspec.msgpack.encode(order),
        timeout=config.timeout,
        grace=config.grace,
        kill_on_shutdown=config.kill_on_shutdown,
    )
    return msgspec.structs.replace(order, env={}, overrides={}), command
