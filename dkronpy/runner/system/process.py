"""Starts, finds, signals and reaps the Linux processes of jobs, and watches their output pipes, for the runner."""

import asyncio
import ctypes
import logging
import os
import resource
import select
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import Final, NamedTuple, TypeVarTuple

from dkronpy.core.model.runs.execution import Usage
from dkronpy.runner.command import change_user, print_note
from dkronpy.runner.system import libc
from dkronpy.runner.system.capabilities import as_owner
from dkronpy.runner.system.cgroups import RunCgroup
from dkronpy.runner.system.usage import measure_usage

log = logging.getLogger(__name__)

MARK_VARIABLE: Final = "DKRON_RUN"
"""The environment variable that marks the processes of an execution. Its value identifies the execution."""

_RESET_SIGNALS: Final = (signal.SIGPIPE, signal.SIGXFSZ, signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGTERM)
"""A job must not inherit these as ignored. Python ignores the first two, and the agent's parent may ignore others."""
_INACCESSIBLE_ERRORS: Final = (FileNotFoundError, ProcessLookupError, PermissionError)
"""The errors from reading /proc if the process has ended, or belongs to a user whom the runner can't become."""
_TICKS_PER_SECOND: Final = os.sysconf("SC_CLK_TCK")
_PR_SET_CHILD_SUBREAPER: Final = 36


class UnixAccount(NamedTuple):
    """The user and groups that a process runs as."""

    uid: int
    gid: int
    groups: list[int]


class ProcessInfo(NamedTuple):
    """A process in /proc. Its start time, `ticks`, tells it from others with the same pid."""

    pid: int
    parent: int
    group: int
    session: int
    ticks: int
    alive: bool
    """False if it is a zombie: it has ended, but has not been reaped."""
    stopped: bool = False


class MainProcess(NamedTuple):
    """The first process of an execution. It started between the clock ticks `earliest` and `latest` after boot."""

    pid: int
    earliest: int
    latest: int

    def matches(self, process: ProcessInfo) -> bool:
        """Whether this is the same process, and not a later one with the same pid."""
        return process.pid == self.pid and self.earliest <= process.ticks <= self.latest


class SpawnedChild(NamedTuple):
    """A process started by `spawn`. `pipe` reads its output, and `inode` identifies the pipe."""

    main: MainProcess
    pipe: int
    inode: int


def spawn(
    path: str,
    argv: tuple[str, ...],
    env: Mapping[str, str],
    stdin: int,
    account: UnixAccount | None,
    as_runner: Callable[[], None] | None = None,
    as_user: Callable[[], None] | None = None,
) -> SpawnedChild:
    """Start a process in its own session, with standard output and error going to one pipe. The process calls
    `as_runner`, changes to the `account`, and calls `as_user`. They run after a fork, so they must take no lock.

    The process's end of the pipe is open for reading too. So the pipe stays intact while no runner reads it, and
    writing to it never fails. Raises OSError, ValueError and SubprocessError."""
    earliest = _ticks_since_boot()
    pipe, spare = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    os.close(spare)
    try:
        end = os.open(f"/proc/self/fd/{pipe}", os.O_RDWR | os.O_CLOEXEC)
        try:
            # `_spawn` lowers the limit of open files for a moment, so it only works with low descriptors.
            if account is None and as_runner is None and max(stdin, end) < _inherited_file_limit() // 2:
                pid = _spawn(path, argv, env, stdin, end)
            else:
                pid = _fork(partial(_prepare_child, account, as_runner, as_user), path, argv, env, stdin, end)
        finally:
            os.close(end)
        return SpawnedChild(MainProcess(pid, earliest, _ticks_since_boot()), pipe, os.fstat(pipe).st_ino)
    except BaseException:
        os.close(pipe)
        raise


def _spawn(path: str, argv: tuple[str, ...], env: Mapping[str, str], stdin: int, output: int) -> int:
    """Start a process with posix_spawn. A child inherits the limit of open files, so the runner lowers its own limit
    for a moment. The descriptors must be well below that limit, which also leaves some free for other threads."""
    redirections = [(os.POSIX_SPAWN_DUP2, source, target) for source, target in ((stdin, 0), (output, 1), (output, 2))]
    raised = _lower_file_limit()
    try:
        return libc.spawn_in_session(path, argv, env, redirections, default=_RESET_SIGNALS)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, raised)


def _fork(
    prepare: Callable[[], None], path: str, argv: tuple[str, ...], env: Mapping[str, str], stdin: int, output: int
) -> int:
    """Start a process with fork. `_spawn` is three times as fast, but can't `prepare` it or pass high descriptors."""
    popen = subprocess.Popen(
        argv,
        executable=path,
        stdin=stdin,
        stdout=output,
        stderr=output,
        close_fds=False,  # no descriptor is inheritable
        env=env,
        start_new_session=True,
        preexec_fn=prepare,  # takes no lock, so other threads do no harm
    )
    popen.returncode = 0  # `reap` waits for the process, not Popen
    return popen.pid


def _prepare_child(
    account: UnixAccount | None, as_runner: Callable[[], None] | None, as_user: Callable[[], None] | None
) -> None:
    _lower_file_limit()
    for signum in _RESET_SIGNALS:
        signal.signal(signum, signal.SIG_DFL)
    try:
        if as_runner is not None:
            as_runner()
        if account is not None:
            change_user(*account)
    except OSError as error:  # Popen would hide the reason
        print_note(f"can't start the command: {error.strerror}")
        os._exit(126)
    if as_user is not None:
        as_user()


def raise_file_limit() -> None:
    """Raise this process's limit of open files to the maximum. Its children keep the old limit, because programs that
    use `select` fail with higher descriptors."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if _inherited_file_limit() != hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


@cache
def _inherited_file_limit() -> int:
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0]


def _lower_file_limit() -> tuple[int, int]:
    """Return to the inherited limit of open files, and return the previous soft and hard limits."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(_inherited_file_limit(), hard), hard))
    return soft, hard


def become_subreaper() -> None:
    """Become the parent of orphaned descendants, so that they can be found and reaped."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def reap() -> Iterator[tuple[int, int, Usage]]:
    """Yield (pid, exit code or negative signal number, resource usage) for every child that has ended, including
    adopted orphans. The usage includes the descendants that the child has waited for."""
    while True:
        try:
            pid, status, used = os.wait4(-1, os.WNOHANG)
        except ChildProcessError:
            return
        if not pid:
            return
        yield pid, os.waitstatus_to_exitcode(status), Usage(*measure_usage(used))


def find_process(pid: int) -> ProcessInfo | None:
    """Return the process with this pid, or None. /proc may be mounted so that it hides other users' processes."""
    try:
        file = os.open(f"/proc/{pid}/stat", os.O_RDONLY | os.O_CLOEXEC)
    except _INACCESSIBLE_ERRORS:
        return None
    try:
        text = os.read(file, 4096)
    except ProcessLookupError:
        return None
    finally:
        os.close(file)
    # The command's name, in parentheses, may itself contain spaces and parentheses. See proc(5) for the fields.
    fields = text[text.rindex(b")") + 2 :].split()
    return ProcessInfo(
        pid=pid,
        parent=int(fields[1]),
        group=int(fields[2]),
        session=int(fields[3]),
        ticks=int(fields[19]),
        alive=fields[0] not in {b"Z", b"X"},
        stopped=fields[0] == b"T",
    )


def list_processes(known: Sequence[ProcessInfo] = ()) -> list[ProcessInfo]:
    """Return the machine's processes. Those that are `known` are not read again."""
    by_pid = {process.pid: process for process in known}
    candidates = (by_pid.get(pid) or find_process(pid) for pid in map(int, filter(str.isdigit, os.listdir("/proc"))))
    return [process for process in candidates if process is not None]


def find_process_tree(
    all_processes: Sequence[ProcessInfo], main: MainProcess, mark: str = "", cgroup: RunCgroup | None = None
) -> list[ProcessInfo]:
    """Return the processes of the execution that started with `main`: those in its process group, session or cgroup or
    marked with `mark`, and all their descendants. The main process comes first.
    """
    # The kernel doesn't reuse the number of a group or session that has members. So if another process has this pid,
    # the group and the session are gone.
    reused = any(process.pid == main.pid and not main.matches(process) for process in all_processes)
    variable = f"{MARK_VARIABLE}={mark}".encode() if mark else b""
    contained = set(cgroup.list_pids() if cgroup else ())
    members: dict[int, ProcessInfo] = {}
    frontier = [
        process
        for process in all_processes
        if (not reused and main.pid in (process.pid, process.group, process.session))
        or process.pid in contained
        or (variable and _has_variable(process.pid, variable))
    ]
    while frontier:
        members |= {process.pid: process for process in frontier}
        frontier = [process for process in all_processes if process.parent in members and process.pid not in members]
    return sorted(members.values(), key=lambda process: process.pid != main.pid)


def find_main_process(mark: str) -> MainProcess | None:
    """Return the oldest live session leader that is marked with `mark`."""
    variable = f"{MARK_VARIABLE}={mark}".encode()
    leaders = [process for process in list_processes() if process.alive and process.pid == process.session]
    marked = [process for process in leaders if _has_variable(process.pid, variable)]
    oldest = min(marked, key=lambda process: process.ticks, default=None)
    return None if oldest is None else MainProcess(oldest.pid, oldest.ticks, oldest.ticks)


def has_process_group(main: MainProcess) -> bool:
    """Return whether any process is still in the group that the main process has founded."""
    try:
        os.killpg(main.pid, 0)
    except OSError as error:
        return not isinstance(error, ProcessLookupError)
    return True


def signal_process_tree(main: MainProcess, mark: str, cgroup: RunCgroup | None, signum: signal.Signals) -> list[int]:
    """Send a signal to every live process of an execution, and return their pids. The main process's group comes first,
    then the others one by one. Stopped processes are resumed, so that they can handle the signal."""
    members = find_process_tree(list_processes(), main, mark, cgroup)
    main_exists = bool(members) and main.matches(members[0])
    if main_exists:
        _send_signal(os.killpg, main.pid, signum)
    alive = [process for process in members if process.alive and process.pid != os.getpid()]
    for process in alive:
        if not (main_exists and process.group == main.pid):
            _send_signal(os.kill, process.pid, signum)
        if process.stopped:
            _send_signal(os.kill, process.pid, signal.SIGCONT)
    return [process.pid for process in alive]


def kill_process_tree(main: MainProcess, mark: str, cgroup: RunCgroup | None) -> list[int]:
    """Kill every process of an execution, including those that start meanwhile. Returns their pids."""
    killed: list[int] = []
    for _ in range(3):
        signalled = signal_process_tree(main, mark, cgroup, signal.SIGKILL)
        if not signalled:
            break
        killed += signalled
    if cgroup is not None:
        cgroup.kill()
    return killed


def reopen_pipe(members: Sequence[ProcessInfo], inode: int) -> int:
    """Open the pipe with this inode for reading, through a process that has it open. Returns -1 if there is none."""
    link_target = f"pipe:[{inode}]"
    for process in members:
        directory = Path(f"/proc/{process.pid}/fd")
        with suppress(*_INACCESSIBLE_ERRORS), as_owner(str(directory.parent)):
            for name in sorted(os.listdir(directory), key=int):
                with suppress(FileNotFoundError):  # it has just closed this descriptor
                    if os.readlink(directory / name) == link_target:
                        return os.open(directory / name, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    return -1


def find_output_inode(pid: int) -> int | None:
    """Return the inode of a process's standard output, or None if that is closed or inaccessible."""
    with suppress(*_INACCESSIBLE_ERRORS), as_owner(f"/proc/{pid}"):
        return os.stat(f"/proc/{pid}/fd/1").st_ino
    return None


def read_boot_id() -> str:
    """Identify this boot of the machine. Pids and the monotonic clock are only valid within one boot."""
    return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()


def _ticks_since_boot() -> int:
    """Return the time since boot in ticks, the unit of start times in /proc."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) * _TICKS_PER_SECOND // 10**9


def find_variable(members: Sequence[ProcessInfo], name: str) -> str | None:
    """Return the value of an environment variable in the first of these processes that started with it."""
    prefix = f"{name}=".encode()
    for member in members:
        for variable in _read_environment(member.pid):
            if variable.startswith(prefix):
                return variable.removeprefix(prefix).decode(errors="replace")
    return None


def _has_variable(pid: int, variable: bytes) -> bool:
    return variable in _read_environment(pid)


def _read_environment(pid: int) -> list[bytes]:
    """Return the variables with which a process started; none if the process is inaccessible."""
    try:
        with as_owner(f"/proc/{pid}"), open(f"/proc/{pid}/environ", "rb", buffering=0) as file:
            return file.read().split(b"\0")
    except _INACCESSIBLE_ERRORS:
        return []


def _send_signal(send: Callable[[int, int], None], number: int, signum: signal.Signals) -> None:
    try:
        send(number, signum)
    except ProcessLookupError:
        pass  # it ended by itself
    except PermissionError:
        log.error("can't send %s to process %d: it has changed its user", signum.name, number)


# ---- Watches many descriptors with one reader of the event loop, because its readers are slow to add and remove.

Arguments = TypeVarTuple("Arguments")


class PipeWatcher:
    """Calls a callback when its descriptor becomes readable, or the other end is closed."""

    def __init__(self) -> None:
        self._callbacks: dict[int, Callable[[], None]] = {}
        self._epoll = select.epoll()
        asyncio.get_running_loop().add_reader(self._epoll, self._run_callbacks)

    def add(self, descriptor: int, callback: Callable[[*Arguments], None], *arguments: *Arguments) -> None:
        """Watch a descriptor, until `remove`. If it is watched already, only the callback changes."""
        if descriptor not in self._callbacks:
            self._epoll.register(descriptor, select.EPOLLIN)
        self._callbacks[descriptor] = partial(callback, *arguments)

    def remove(self, descriptor: int) -> None:
        """Stop watching a descriptor, which must still be open."""
        if self._callbacks.pop(descriptor, None) is not None:
            self._epoll.unregister(descriptor)

    def _run_callbacks(self) -> None:
        for descriptor, _ in self._epoll.poll(0):
            if (callback := self._callbacks.get(descriptor)) is not None:  # another callback may have removed it
                callback()
