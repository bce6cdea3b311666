"""Starts a job's process: a command, or an executor."""

from __future__ import annotations

import marshal
import os
import re
import subprocess
import sys
import time
from collections.abc import Mapping, Set
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.model.nodes.order import Order
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.options.executors import HostedConfig
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.times import epoch_text
from dkronpy.runner import command
from dkronpy.runner.child import ROOT, module_command
from dkronpy.runner.command import NotStartedError
from dkronpy.runner.deaths import describe_exception
from dkronpy.runner.directories import Directories
from dkronpy.runner.protocol import RunnerError
from dkronpy.runner.secret_values import KEY
from dkronpy.runner.spool import SpoolOutput
from dkronpy.runner.system import process
from dkronpy.runner.system.libc import memory_file
from dkronpy.runner.system.mounts import Mounts, leads_to
from dkronpy.runner.system.users import Login

# ---- The environment variables of a job's process.
#
# They come from these sources, and later ones win: the runner's environment, the node's facts about the execution, the
# leader's and the cluster's variables (the order's `env`), the job, the trigger.


def environment(
    config: ShellConfig, order: Order, inherited: Mapping[str, str], identity: Mapping[str, str], now: int
) -> dict[str, str]:
    """Return the environment of an execution that starts `now` (ns). `identity` has the variables of its user."""
    base = {"PATH": inherited.get("PATH") or "/usr/bin:/bin"} if config.clean_env else inherited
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
_SCRIPT: Final = (sys.executable, "-I", "-S", "-X", "utf8", command.__file__)
_INTERPRETER: Final = re.compile(rb"#![ \t]*(\S+)")


def inherited(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the runner's environment without the product's own settings, which may contain secrets."""
    return {name: value for name, value in environment.items() if not name.startswith(_OURS)}


class Launcher:
    """Starts commands. `base` is the environment that all jobs on this node inherit."""

    def __init__(self, base: Mapping[str, str], directories: Directories) -> None:
        """Raises: OSError."""
        self._base = base
        self._directories = directories
        self._mounts = Mounts()

    def launch(self, config: ShellConfig, order: Order, login: Login, mark: str, output: SpoolOutput) -> process.Child:
        """Start the command, whose `output` the caller reads. Raises: NotStartedError."""
        env, cwd, preferred = environment(config, order, self._base, login.variables, time.time_ns()), config.cwd, ""
        if config.run_dir:
            directory = self._make_directory(order, login.account, output if config.output_file else None)
            variables = given(config, order)
            env |= of_directory(config, order, directory, self._directories.data_dir) | variables
            if not cwd:
                cwd, preferred = str(directory), variables.get("PWD", "")
            env["PWD"] = cwd
        env[process.MARK] = mark
        start = _Start(arguments(config, order), env, cwd, preferred, config.payload, login.account)
        may_hang = _may_hang(start, self._mounts.network_drives())
        if login.account is None or not os.geteuid():
            return _by_script(start, self._base) if may_hang else _directly(start)
        # Only root can reach all that the job's user can, so the process looks for its directory and program itself.
        try:
            if not config.cwd:  # except for the run's directory, which the user can't reach by its path
                command.enter(cwd, "", env)
                start = start._replace(cwd="")
            return _by_script(start._replace(account=None), self._base, login.account) if may_hang else _as_user(start)
        finally:
            os.chdir("/")

    def _make_directory(self, order: Order, account: process.Account | None, output: SpoolOutput | None) -> Path:
        """Create the run's directory, with a copy of the `output` if that is given. Raises NotStartedError."""
        try:
            directory = self._directories.make(order.key)
            if output is not None:
                output.copy_to(directory)
                if output.copy is not None:
                    output.copy.lease()
            if account is not None:
                self._directories.give(order.key, account.uid, account.gid)
        except OSError as error:
            raise NotStartedError(f"run_dir: can't create {error.filename}: {error.strerror}") from error
        return directory


class _Start(NamedTuple):
    """What starts a command, in the order in which the script in `command.py` reads it."""

    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    preferred: str
    payload: bytes | None
    account: process.Account | None


def _open_input(payload: bytes | None) -> int:
    """Open a file with the payload. Unlike a pipe it has no size limit, never blocks, and outlives the runner."""
    try:
        if payload is None:
            return os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        fd = memory_file("payload")
        with open(fd, "wb", closefd=False) as file:
            file.write(payload)
        os.lseek(fd, 0, os.SEEK_SET)
    except OSError as error:
        raise NotStartedError(f"payload: can't be prepared as standard input: {error.strerror}") from error
    return fd


def _directly(start: _Start) -> process.Child:
    stdin = _open_input(start.payload)
    try:
        command.enter(start.cwd, start.preferred, start.env)  # the new process inherits the runner's directory
        return process.spawn(command.locate(start.argv[0], start.env), start.argv, start.env, stdin, start.account)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise command.explain(error, start.argv[0]) from error
    finally:
        os.close(stdin)
        os.chdir("/")


def _as_user(start: _Start) -> process.Child:
    """The new process takes the steps as the job's user. If one fails, it leaves the reason in a file."""

    def become_command() -> None:
        try:
            command.enter(start.cwd, start.preferred, start.env)
            os.execve(command.locate(start.argv[0], start.env), start.argv, start.env)
        except (NotStartedError, OSError, ValueError) as error:
            failure = error if isinstance(error, NotStartedError) else command.explain(error, start.argv[0])
            os.pwrite(reason.fileno(), marshal.dumps((str(failure), failure.exit_code)), 0)
            raise

    stdin = _open_input(start.payload)
    try:
        with open(memory_file("reason"), "rb") as reason:
            try:
                return process.spawn(start.argv[0], start.argv, start.env, stdin, start.account, become_command)
            except subprocess.SubprocessError as error:
                if written := reason.read():
                    raise NotStartedError(*marshal.loads(written)) from error
                raise
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise command.explain(error, start.argv[0]) from error
    finally:
        os.close(stdin)


def _by_script(start: _Start, base: Mapping[str, str], account: process.Account | None = None) -> process.Child:
    """The script runs as `account`. The job's variables could disturb Python. So it only gets those by which the next
    runner knows the run."""
    env = {**base, **{name: start.env[name] for name in (process.MARK, KEY) if name in start.env}}
    stdin = _open_input(marshal.dumps((*start[:-1], tuple(start.account or ()))))
    try:
        return process.spawn(sys.executable, _SCRIPT, env, stdin, account)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise NotStartedError(f"can't start the command: {error}") from error
    finally:
        os.close(stdin)


def _may_hang(start: _Start, drives: Set[str]) -> bool:
    """Whether the start needs a network drive: for its directory, the search for its program, or its interpreter."""
    if not drives:
        return False
    if leads_to(drives, start.preferred) or leads_to(drives, start.cwd):
        return True
    cwd = start.preferred if os.path.isdir(start.preferred) else start.cwd
    for place in command.places(start.argv[0], start.env):
        if leads_to(drives, path := os.path.join("/", cwd, place)):
            return True
        with suppress(OSError, ValueError):  # the start itself says what is wrong
            if command.is_program(path):
                with open(path, "rb", buffering=0) as file:
                    line = _INTERPRETER.match(file.read(256))
                return line is not None and leads_to(drives, os.path.join(cwd, os.fsdecode(line[1])))
    return False


# ---- The proof that this node can start jobs.

_ECHO: Final = (sys.executable, "-S", "-c", "import posix; posix.write(1, posix.read(0, 100))")
"""Copies its input to its output. Python is the only program that every node has."""
_PROOF: Final = b"started"


def prove_start(base: Mapping[str, str]) -> None:
    """Start a process in the way of a job with a payload, and wait for its output. Raises RunnerError."""
    try:
        child = _directly(_Start(_ECHO, dict(base), "", "", _PROOF, None))
        with open(child.pipe, "rb") as pipe:
            os.set_blocking(child.pipe, True)
            output = pipe.read()
        with suppress(ChildProcessError):  # SIGCHLD is inherited as ignored
            os.waitpid(child.main.pid, 0)
    except Exception as error:
        reason = str(error) if isinstance(error, NotStartedError) else describe_exception(error)
        raise _cannot_start(reason) from error
    if _PROOF not in output:  # the loader may add warnings
        raise _cannot_start(f"its output was {output[-200:]!r}")


def _cannot_start(reason: str) -> RunnerError:
    return RunnerError(
        f"a test process did not run ({reason}), so no job would: check the agent's limits and its seccomp profile, "
        "and that the C library is glibc 2.27, musl 1.2 or newer"
    )


# ---- Executors that have a process of their own: how the runner starts it.


def as_command(order: Order, config: HostedConfig) -> tuple[Order, ShellConfig]:
    """Return the command that runs the executor, and its order. The executor reads the whole order from standard input:
    the job's variables are meant for what it starts, not for its own process."""
    shell = ShellConfig(
        argv=module_command("dkronpy.executors", order.executor),
        cwd=str(ROOT),
        payload=msgspec.msgpack.encode(order),
        timeout=config.timeout,
        grace=config.grace,
        kill_on_shutdown=config.kill_on_shutdown,
    )
    return msgspec.structs.replace(order, env={}, overrides={}), shell
