"""Starts a job's process for the runner: builds its environment, and chooses a way to spawn it that can't hang. A
*dispatch* is the leader's instruction to start one execution."""

import logging
import marshal
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Set
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.model.runs.files import PARENT_FILES_VARIABLE, RETURN_FILES_VARIABLE, find_file_options
from dkronpy.core.options.executors import HostedConfig
from dkronpy.core.options.process_limits import NO_PROCESS_LIMITS, ProcessLimits
from dkronpy.core.options.shell import HOME_PATTERN, SHELL_DESCRIPTION, ShellConfig, expand_home
from dkronpy.core.values.passwords import list_passwords
from dkronpy.core.values.placeholders import find_variable_names
from dkronpy.core.values.times import format_epoch_seconds
from dkronpy.runner import command
from dkronpy.runner.child import PACKAGE_ROOT, module_command
from dkronpy.runner.command import NotStartedError
from dkronpy.runner.crash_report import describe_exception
from dkronpy.runner.directories import RunDirectories
from dkronpy.runner.invocation import build_argv, job_name, merge_job_variables, select_public_variables
from dkronpy.runner.protocol import RunnerError
from dkronpy.runner.run_files import RunFiles
from dkronpy.runner.secret_values import KEY_VARIABLE, fill_overrides
from dkronpy.runner.spool import SpoolOutput
from dkronpy.runner.strict_shell import StrictShell
from dkronpy.runner.system import process
from dkronpy.runner.system.cgroups import RunCgroup
from dkronpy.runner.system.delegation import require_controllers
from dkronpy.runner.system.env_file import fill_env, read_env_file
from dkronpy.runner.system.libc import create_memory_file
from dkronpy.runner.system.mounts import Mounts, touches_drive
from dkronpy.runner.system.priority import OomScore, apply_limits
from dkronpy.runner.system.process import SpawnedChild, UnixAccount
from dkronpy.runner.system.users import JobUser, find_own_name, look_up_user, needs_user_lookup

log = logging.getLogger(__name__)


def _directory_variables(config: ShellConfig, dispatch: Dispatch, directory: Path, data_dir: Path) -> dict[str, str]:
    """Return the variables of an execution with its own directory."""
    variables = {"CI": "true", "RUN_DIR": str(directory), "JOB_DIR": str(directory.parent), "DATA_DIR": str(data_dir)}
    if config.jenkins_env:
        execution = execution_id(dispatch.run_id, dispatch.attempt, dispatch.node)
        variables |= {
            "BUILD_NUMBER": execution,
            "BUILD_ID": execution,
            "BUILD_URL": f"{directory.as_uri()}/",
            "BUILD_TAG": f"dsari-{job_name(dispatch)}-{execution}",
            "NODE_NAME": dispatch.node,
            "JENKINS_URL": f"{data_dir.as_uri()}/",
            "EXECUTOR_NUMBER": "0",
            "WORKSPACE": str(directory),
        }
    return variables


# ---- The `shell` executor: runs a command as a process.

_SCRIPT_COMMAND: Final = (sys.executable, "-I", "-S", "-X", "utf8", command.__file__)
_SHEBANG_PATTERN: Final = re.compile(rb"#![ \t]*(\S+)")


class PreparedStart(NamedTuple):
    """A start with all that only the node knows. `passwords` come from its files, and must be masked."""

    login: JobUser
    dispatch: Dispatch
    config: ShellConfig
    passwords: list[str]


def needs_preparing(config: ShellConfig) -> bool:
    return bool(needs_user_lookup(config) or config.env_file or config.depends_on_node)


def _with_home(config: ShellConfig, home: str, *, is_data_dir: bool) -> ShellConfig:
    """Replace `~` in the paths. The data directory is no place to start in, even if it is the home."""
    cwd = "" if is_data_dir and HOME_PATTERN.fullmatch(config.cwd.rstrip("/")) else expand_home(config.cwd, home)
    return msgspec.structs.replace(config, cwd=cwd, env_file=expand_home(config.env_file, home))


async def _with_env_file(
    login: JobUser, config: ShellConfig, dispatch: Dispatch, inherited: Mapping[str, str]
) -> JobUser:
    known = {**inherited, **dispatch.chain_env, **merge_job_variables(config, dispatch)}
    return login._replace(file_variables=await read_env_file(config, login.account, known))


class Launcher:
    """Starts commands. `base` is the environment that the jobs of the agent's own user inherit."""

    def __init__(self, base: Mapping[str, str], directories: RunDirectories, files: RunFiles) -> None:
        """Raises: OSError."""
        self._base_env = base
        self._public_env = select_public_variables(base)
        self._home = os.path.expanduser("~")
        self._user = find_own_name()
        self._directories = directories
        self._files = files
        self._strict_shell = StrictShell(files)
        self._mounts = Mounts()
        self._oom_score = OomScore()

    async def prepare(self, config: ShellConfig, dispatch: Dispatch) -> PreparedStart:
        """Look up the job's user and read its files, which may both hang. Raises NotStartedError."""
        login = await look_up_user(config) if needs_user_lookup(config) else JobUser()
        inherited = {"USER": self._user, **self._inherited_env(config, login), **login.variables}
        passwords: list[str] = []
        if config.depends_on_node:
            home = login.variables.get("HOME", self._home)
            config = _with_home(config, home, is_data_dir=home == str(self._directories.data_dir))
            fill = partial(fill_env, config, dispatch, login.account, inherited | {"HOME": home})
            # The file and `env` may refer to each other. What extends a variable is applied after the file, and once.
            extending = {name for name, text in config.env.items() if name in find_variable_names(text)}
            (env, passwords), dispatch = await fill({}), fill_overrides(dispatch)
            if config.env_file:
                seen = msgspec.structs.replace(config, env={name: env[name] for name in env.keys() - extending})
                login = await _with_env_file(login, seen, dispatch, inherited)
                env, passwords = await fill(login.file_variables)
            config = msgspec.structs.replace(config, env=env)
        elif config.env_file:
            login = await _with_env_file(login, config, dispatch, inherited)
        return PreparedStart(login, dispatch, config, passwords + list_passwords(login.file_variables))

    async def receive_parent_files(self, config: ShellConfig, dispatch: Dispatch, login: JobUser) -> None:
        """Raises NotStartedError."""
        try:
            await self._files.receive_parent_files(
                dispatch, self._strict_shell.convert(config).script, login.account, self._mounts.network_drives()
            )
        except OSError as error:
            raise NotStartedError(f"{PARENT_FILES_VARIABLE} can't be written: {error.strerror or error}") from error

    def _inherited_env(self, config: ShellConfig, login: JobUser) -> Mapping[str, str]:
        if config.clean_env:
            return {"PATH": self._base_env.get("PATH") or "/usr/bin:/bin"}
        return self._public_env if config.user or login.account else self._base_env

    def launch(
        self,
        config: ShellConfig,
        dispatch: Dispatch,
        login: JobUser,
        mark: str,
        output: SpoolOutput,
        cgroup: RunCgroup | None,
    ) -> SpawnedChild:
        """Start the command, with `mark` in its environment to identify its processes. Raises NotStartedError."""
        if has_limits := config.limits != NO_PROCESS_LIMITS:
            require_controllers(config.limits, cgroup.read("cgroup.controllers").split() if cgroup else ())
        drives = self._mounts.network_drives()
        is_shell = dispatch.executor == SHELL_DESCRIPTION.name
        # Other executors need the node's cloud credentials, even as `job-user`.
        env = {**(self._inherited_env(config, login) if is_shell else self._base_env), **login.variables}
        if is_shell:
            config = self._strict_shell.convert(config)
            paths, script_path = self._create_files(config, dispatch, login.account, drives)
            env |= paths | dispatch.chain_env
            if config.strict:
                env |= self._strict_shell.build_variables(dispatch, paths.get("RETURN_DATA_FILE", ""), login.account)
            # A signal would end Python with its last prints in a buffer. But printing is much slower without one, so
            # commands with `clean_env`, such as those imported from cron, keep it.
            if config.script or not config.clean_env:
                env.setdefault("PYTHONUNBUFFERED", "1")
            if script_path:
                config = msgspec.structs.replace(config, argv=(*config.argv, script_path))
        if login.file_variables:
            config = msgspec.structs.replace(config, env={**login.file_variables, **config.env})
        variables = merge_job_variables(config, dispatch)
        start_time = format_epoch_seconds(time.time_ns())
        env |= {"PWD": config.cwd or "/", "START_TIME": start_time, **variables}
        cwd = config.cwd
        home = login.variables.get("HOME", self._home)
        # The service's own home is the data directory, where a job's `rm *` would delete the store.
        preferred = "" if cwd or home == str(self._directories.data_dir) else home
        if config.run_dir:
            directory = self._make_directory(dispatch, login.account, output if config.output_file else None)
            env |= _directory_variables(config, dispatch, directory, self._directories.data_dir) | variables
            if not cwd:
                cwd = str(directory)
                preferred = variables.get("PWD", "")
            env["PWD"] = cwd
        env[process.MARK_VARIABLE] = mark
        is_limited = has_limits or (cgroup is not None and cgroup.has_limits)
        limit = partial(_limit_process, config.limits, cgroup) if is_limited else None
        start = _SpawnRequest(build_argv(config, dispatch), env, cwd, preferred, config.payload, login.account, limit)
        try:
            may_hang = _may_hang(start, drives)
            with nullcontext() if cgroup is None or is_limited else cgroup.entered(), self._oom_score.raised():
                return self._spawn(start, config, may_hang=may_hang)
        except NotStartedError as error:
            if config.script is None or error.exit_code != 127:
                raise
            problem = f"its interpreter {config.argv[0][:100]!r} was not found on this node"
            raise NotStartedError(f"script: {problem}: install it, or write its path in the #! line", 127) from error

    def _create_files(
        self, config: ShellConfig, dispatch: Dispatch, account: UnixAccount | None, drives: Set[str]
    ) -> tuple[dict[str, str], str]:
        """Like `RunFiles.create`, but a command runs without files too: few use them. Raises NotStartedError."""
        try:
            return self._files.create(dispatch, config.script, account, drives)
        except OSError as error:
            if config.script is not None:
                raise NotStartedError(f"script: can't be written to a file: {error.strerror}") from error
            if dispatch.parents:
                raise NotStartedError(f"PARENTS_FILE can't be written: {error.strerror}") from error
            if find_file_options(dispatch.config):
                raise NotStartedError(f"{RETURN_FILES_VARIABLE} can't be created: {error.strerror}") from error
            log.warning("a run of %s gets no RETURN_DATA_FILE or PARENTS_FILE: %s", dispatch.job, error)
            return {}, ""

    def _spawn(self, start: _SpawnRequest, config: ShellConfig, *, may_hang: bool) -> SpawnedChild:
        if start.account is None or not os.geteuid():
            return _spawn_via_script(start, self._public_env, None) if may_hang else _spawn_directly(start)
        # A runner that isn't root may lack access to the user's files, so the child finds its directory and program.
        try:
            if not config.cwd:  # except for the run's directory, which the user can't reach by its path
                command.change_directory(start.cwd, "", start.env)
                start = start._replace(cwd="")
            if may_hang:
                return _spawn_via_script(start._replace(account=None), self._public_env, start.account)
            return _spawn_as_user(start)
        finally:
            os.chdir("/")

    def _make_directory(self, dispatch: Dispatch, account: UnixAccount | None, output: SpoolOutput | None) -> Path:
        """Create the run's directory, with a copy of the `output` if that is given. Raises NotStartedError."""
        try:
            directory = self._directories.create(dispatch.key)
            if output is not None:
                output.copy_to(directory)
                if output.copy is not None:
                    output.copy.acquire_lease()
            if account is not None:
                self._directories.change_owner(dispatch.key, account.uid, account.gid)
        except OSError as error:
            raise NotStartedError(f"run_dir: can't create {error.filename}: {error.strerror}") from error
        return directory


class _SpawnRequest(NamedTuple):
    """The parameters of a start. The script in `command.py` reads them in this order."""

    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    preferred: str
    """A working directory that replaces `cwd` if it can be entered."""
    payload: bytes | None
    account: UnixAccount | None
    limit: Callable[[], None] | None = None
    """What the process calls before it changes its user. The script doesn't get it."""


def _limit_process(limits: ProcessLimits, cgroup: RunCgroup | None) -> None:
    if cgroup is not None:
        cgroup.join()
    for problem in apply_limits(limits):
        command.print_note(problem)


def _open_input(payload: bytes | None) -> int:
    """Open a file with the payload. Unlike a pipe it has no size limit, never blocks, and outlives the runner."""
    try:
        if payload is None:
            return os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        with open(create_memory_file("payload"), "wb") as file:
            file.write(payload)
            file.seek(0)
            return os.dup(file.fileno())
    except OSError as error:
        raise NotStartedError(f"payload: can't be prepared as standard input: {error.strerror}") from error


def _spawn_directly(start: _SpawnRequest) -> SpawnedChild:
    stdin = _open_input(start.payload)
    try:
        command.change_directory(start.cwd, start.preferred, start.env)  # the new process inherits this directory
        path = command.find_program(start.argv[0], start.env)
        return process.spawn(path, start.argv, start.env, stdin, start.account, start.limit)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise command.explain_start_error(error, start.argv[0]) from error
    finally:
        os.close(stdin)
        os.chdir("/")


def _spawn_as_user(start: _SpawnRequest) -> SpawnedChild:
    """Fork, and let the child find its directory and program as the job's user. Popen hides the exceptions of the
    child, so the child writes the reason for a failure to an in-memory file."""

    def become_command() -> None:
        try:
            command.change_directory(start.cwd, start.preferred, start.env)
            os.execve(command.find_program(start.argv[0], start.env), start.argv, start.env)
        except (NotStartedError, OSError, ValueError) as error:
            failure = error if isinstance(error, NotStartedError) else command.explain_start_error(error, start.argv[0])
            os.pwrite(reason.fileno(), marshal.dumps((str(failure), failure.exit_code)), 0)
            raise

    stdin = _open_input(start.payload)
    try:
        with open(create_memory_file("reason"), "rb") as reason:
            try:
                return process.spawn(
                    start.argv[0], start.argv, start.env, stdin, start.account, start.limit, become_command
                )
            except subprocess.SubprocessError as error:
                if written := reason.read():
                    raise NotStartedError(*marshal.loads(written)) from error
                raise
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise command.explain_start_error(error, start.argv[0]) from error
    finally:
        os.close(stdin)


def _spawn_via_script(start: _SpawnRequest, base: Mapping[str, str], account: UnixAccount | None) -> SpawnedChild:
    """Start the command through the script in `command.py`, as `account`. The job's variables could disturb Python, so
    the script's own environment only gets the two that a later runner needs to adopt the process."""
    env = {**base, **{name: start.env[name] for name in (process.MARK_VARIABLE, KEY_VARIABLE) if name in start.env}}
    stdin = _open_input(marshal.dumps((*start[:-2], tuple(start.account or ()))))
    try:
        return process.spawn(sys.executable, _SCRIPT_COMMAND, env, stdin, account, start.limit)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise NotStartedError(f"can't start the command: {error}") from error
    finally:
        os.close(stdin)


def _may_hang(start: _SpawnRequest, drives: Set[str]) -> bool:
    """Whether the start needs a network drive: for its directory, the search for its program, or its interpreter."""
    if not drives:
        return False
    if touches_drive(drives, start.preferred) or touches_drive(drives, start.cwd):
        return True
    cwd = start.preferred if os.path.isdir(start.preferred) else start.cwd
    for candidate in command.list_candidate_paths(start.argv[0], start.env):
        if touches_drive(drives, path := os.path.join("/", cwd, candidate)):
            return True
        with suppress(OSError, ValueError):  # the start itself says what is wrong
            if command.is_program(path):
                with open(path, "rb", buffering=0) as file:
                    line = _SHEBANG_PATTERN.match(file.read(256))
                return line is not None and touches_drive(drives, os.path.join(cwd, os.fsdecode(line[1])))
    return False


# ---- A self-test that shows whether this node can start jobs.

_ECHO_COMMAND: Final = (sys.executable, "-S", "-c", "import posix; posix.write(1, posix.read(0, 100))")
"""A command that copies its input to its output. Python is the only program that every node has."""
_TEST_PAYLOAD: Final = b"started"
_SELF_TEST_ERROR: Final = (
    "a test process did not run ({reason}), so no job would: check the agent's limits and its seccomp profile, "
    "and that the C library is glibc 2.27, musl 1.2 or newer"
)


def run_self_test(base: Mapping[str, str]) -> None:
    """Start a test process in the same way as a job with input, and check its output. Raises RunnerError."""
    try:
        child = _spawn_directly(_SpawnRequest(_ECHO_COMMAND, dict(base), "", "", _TEST_PAYLOAD, None))
        with open(child.pipe, "rb") as pipe:
            os.set_blocking(child.pipe, True)
            output = pipe.read()
        with suppress(ChildProcessError):  # SIGCHLD is inherited as ignored
            os.waitpid(child.main.pid, 0)
    except Exception as error:
        reason = str(error) if isinstance(error, NotStartedError) else describe_exception(error)
        raise RunnerError(_SELF_TEST_ERROR.format(reason=reason)) from error
    if _TEST_PAYLOAD not in output:  # the loader may add warnings
        raise RunnerError(_SELF_TEST_ERROR.format(reason=f"its output was {output[-200:]!r}"))


# ---- Executors that have a process of their own: how the runner starts it.


def build_executor_command(dispatch: Dispatch, config: HostedConfig) -> tuple[Dispatch, ShellConfig]:
    """Return the dispatch and the command that run an executor's process. The executor reads the original dispatch from
    standard input, because the job's variables are meant for the container or remote command that it starts."""
    shell = ShellConfig(
        argv=module_command("dkronpy.executors", dispatch.executor),
        cwd=str(PACKAGE_ROOT),
        payload=msgspec.msgpack.encode(dispatch),
        timeout=config.timeout,
        grace=config.grace,
        kill_on_shutdown=config.kill_on_shutdown,
    )
    return msgspec.structs.replace(dispatch, env={}, overrides={}), shell
