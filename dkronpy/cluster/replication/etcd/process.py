"""Finds the etcd program and manages its process, which survives a crash of the agent and is then adopted."""

import asyncio
import ctypes
import functools
import json
import os
import re
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Final

from dkronpy.cluster.replication.data_directory import ReplicationError
from dkronpy.cluster.replication.etcd.versions import INSTALL_ADVICE, MIN_ETCD_VERSION, minor_version
from dkronpy.runner.system.watch import ProcessWatch
from dkronpy.util.files.durable import sync_directory
from dkronpy.util.tasks import wait_for_event

STOP_TIMEOUT_SECONDS: Final = 3.0
MAX_LOG_BYTES: Final = 5 << 20
_MIN_FREE_BYTES: Final = 128 << 20
"""etcd reserves two files of 64 MB for its log."""
LOAD_BYTES_PER_SECOND: Final = 1 << 20
"""The rate at which even a slow etcd loads or receives its data."""
MEMBER_MISMATCH_MESSAGE: Final = "error validating peerURLs"
"""A new etcd logs this if a peer lists other members, or other addresses, than the new etcd was started with."""
MEMBER_REMOVED_MESSAGE: Final = "permanently removed"
VERSION_UNDECIDED_MESSAGE: Final = "incompatible with current running cluster"
"""A new etcd also logs this if no peer reports the cluster's version, as in the first moments of a cluster."""
PEERS_UNREACHABLE_MESSAGE: Final = "cannot fetch cluster info"
_MARKER_VARIABLE: Final = "DKRON_OWN_ETCD"
"""An environment variable that distinguishes an etcd that an agent has started from any other process."""
_VERSION_VARIABLE: Final = "DKRON_ETCD_VERSION"
"""The variable that tells the next agent which version it adopts."""
TIMER_SLACK_NS: Final = 1_000_000
"""How late the kernel may end etcd's sleeps. After each message or tick, Go's runtime sleeps for 20 µs again and again
until the work is done, which would otherwise cause half of an idle etcd's wake-ups."""
_PR_SET_TIMERSLACK: Final = 29

# ---- The program.


@dataclass(frozen=True, slots=True)
class EtcdProgram:
    path: str
    version: str


def find_program(name: str) -> EtcdProgram:
    """Return the program with this name or path, and its version. Raises ReplicationError."""
    path = shutil.which(name)
    if path is None:
        raise ReplicationError(f"several servers need the program {name}, which is missing: {INSTALL_ADVICE}")
    try:
        status = os.stat(path)
        version = _read_version(path, status.st_ino, status.st_mtime_ns)
    except (OSError, ValueError) as error:
        raise ReplicationError(f"{path} does not work ({error}): {INSTALL_ADVICE}") from error
    if minor_version(version) < minor_version(MIN_ETCD_VERSION):
        raise ReplicationError(f"{path} is version {version}: {INSTALL_ADVICE}")
    return EtcdProgram(os.path.abspath(path), version)


def copy_program(path: str, copy: Path) -> None:
    """Copy a program, unless the copy has its version already. Raises ReplicationError and OSError."""
    version = find_program(path).version
    with suppress(ReplicationError):  # there is no copy that works
        if find_program(str(copy)).version == version:
            return
    copy.parent.mkdir(mode=0o700, exist_ok=True)
    temporary_file = copy.with_suffix(".new")
    try:
        with open(path, "rb") as source, temporary_file.open("wb") as target:
            shutil.copyfileobj(source, target)
            target.flush()
            os.fsync(target.fileno())
        temporary_file.chmod(0o700)
        if not os.access(temporary_file, os.X_OK):
            raise ReplicationError(f"the file system of {copy.parent} is mounted with noexec")
        temporary_file.rename(copy)
    finally:
        temporary_file.unlink(missing_ok=True)
    sync_directory(copy.parent)


@functools.lru_cache(maxsize=4)
def _read_version(path: str, *_cache_key: int) -> str:
    environment = _inherited_environment()
    with subprocess.Popen([path, "--version"], env=environment, stdin=DEVNULL, stdout=PIPE, stderr=DEVNULL) as process:
        timer = threading.Timer(30, process.kill)  # Popen's own limit polls with sleeps, which fail under libfaketime
        timer.start()
        output, _ = process.communicate()
        timer.cancel()
    match = re.search(rb"etcd Version: (\d+\.\d+\S*)", output)
    if match is None:
        raise ValueError("it does not say which version of etcd it is")
    return match[1].decode()


def _inherited_environment() -> dict[str, str]:
    """Return the few variables that etcd inherits. Others might be meant for another etcd on this machine."""
    return {name: os.environ[name] for name in ("PATH", "GOMAXPROCS", "ETCD_UNSUPPORTED_ARCH") if name in os.environ}


@contextmanager
def _timer_slack_for_children() -> Generator[None]:
    """Let the processes that start in the block inherit `TIMER_SLACK_NS`, if the system allows that."""
    prctl = ctypes.CDLL(None).prctl
    prctl(_PR_SET_TIMERSLACK, ctypes.c_ulong(TIMER_SLACK_NS))
    try:
        yield
    finally:
        prctl(_PR_SET_TIMERSLACK, ctypes.c_ulong(0))  # 0 restores the thread's default


# ---- The process.


class EtcdProcess:
    """The etcd process in `directory`. Options are passed as environment variables, which all versions accept."""

    def __init__(self, directory: Path, on_end: Callable[[], None]) -> None:
        self._directory = directory
        self._on_end = on_end
        self.log_file = directory / "etcd.log"
        self._watch: ProcessWatch | None = None
        self._ended = asyncio.Event()
        self._ended.set()
        self._should_run = False
        self.options: Mapping[str, str] = {}
        """The environment of the process."""
        self.crashed_version = ""
        """The version of the last process that has ended by itself."""

    @property
    def is_running(self) -> bool:
        return self._watch is not None

    @property
    def version(self) -> str:
        """The version of the process, or of the last one."""
        return self.options.get(_VERSION_VARIABLE, "")

    @property
    def executable(self) -> str | None:
        """A path of the program that runs. It stays valid when the installed file is replaced."""
        return None if self._watch is None else f"/proc/{self._watch.pid}/exe"

    def has_crashed(self) -> bool:
        """Return whether the process has ended unexpectedly. Each crash is reported only once."""
        crashed = self._should_run and not self.is_running
        self._should_run &= not crashed
        return crashed

    def adopt(self) -> None:
        """Take over the process that an earlier agent has left, if there is one."""
        directory = os.path.realpath(self._directory)
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with suppress(FileNotFoundError, ProcessLookupError, PermissionError):  # not ours, or gone
                if os.readlink(f"/proc/{pid}/cwd") == directory:
                    variables = os.fsdecode(Path(f"/proc/{pid}/environ").read_bytes()).split("\0")
                    options = {name: value for name, _, value in (variable.partition("=") for variable in variables)}
                    if _MARKER_VARIABLE in options:
                        self._watch_process(int(pid), options)
                        return

    def start(self, program: EtcdProgram, options: Mapping[str, str]) -> None:
        environment = {**_inherited_environment(), **options, _MARKER_VARIABLE: "1", _VERSION_VARIABLE: program.version}
        log_descriptor = os.open(self.log_file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        with open(log_descriptor, "ab") as output, _timer_slack_for_children():
            process = subprocess.Popen(
                [program.path],
                cwd=self._directory,
                env=environment,
                stdin=DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                umask=0o077,
            )
        process.returncode = 0  # `_reap` waits for the process, not Popen
        self._watch_process(process.pid, environment)

    def _watch_process(self, pid: int, options: Mapping[str, str]) -> None:
        self._watch = watch = ProcessWatch(pid)
        self.options = options
        self._should_run = True
        self._ended.clear()
        watch.on_end(functools.partial(self._reap, watch))

    def _reap(self, watch: ProcessWatch) -> None:
        with suppress(ChildProcessError):  # an adopted process is not a child
            os.waitpid(watch.pid, os.WNOHANG)
        watch.close()
        self._watch = None
        if self._should_run:
            self.crashed_version = self.version
        self._ended.set()
        self._on_end()

    async def stop(self, seconds: float = STOP_TIMEOUT_SECONDS) -> None:
        """Ask the process to end, and kill it after `seconds`."""
        self._should_run = False
        self._send_signal(signal.SIGTERM)
        if not await wait_for_event(self._ended, seconds):
            self._send_signal(signal.SIGKILL)
            await self._ended.wait()

    def _send_signal(self, number: signal.Signals) -> None:
        if self._watch is not None:
            self._watch.send_signal(number)

    # ---- its log

    def rotate_log(self) -> None:
        """Move the content of a log that has grown too long to `etcd.log.1`. Raises OSError."""
        if self.log_file.exists() and self.log_file.stat().st_size > MAX_LOG_BYTES:
            # etcd keeps the file open, so renaming it would not start a new log.
            shutil.copy(self.log_file, self.log_file.with_suffix(".log.1"))
            os.truncate(self.log_file, 0)

    def is_disk_full(self) -> bool:
        """Whether the disk is too full for etcd to start. Raises OSError."""
        return shutil.disk_usage(self._directory).free < _MIN_FREE_BYTES

    def why_ended(self) -> str:
        """Return the likely reason why etcd has ended: a full disk, or the log's last fatal message. Raises OSError."""
        if self.is_disk_full():
            return f"the disk of {self._directory} is full: free some space"
        with self.log_file.open("rb") as file:
            file.seek(max(file.seek(0, os.SEEK_END) - 20_000, 0))
            lines = file.read().decode(errors="replace").splitlines()
        messages = [text for line in lines if (text := _parse_fatal_message(line))]
        return f"{messages[-1]} (see {self.log_file})" if messages else f"see {self.log_file}"


def _parse_fatal_message(line: str) -> str:
    """Return the message of a line of the log, if it could be the reason for the end."""
    try:
        entry = json.loads(line)
        serious = entry["level"] in ("fatal", "panic") or MEMBER_REMOVED_MESSAGE in line
        return ": ".join(filter(None, (entry["msg"], entry.get("error")))) if serious else ""
    except ValueError, KeyError, TypeError:
        return line[:300] if line.startswith(("panic:", "fatal error:")) else ""
