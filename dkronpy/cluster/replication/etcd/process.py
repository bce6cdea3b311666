"""etcd's program, and its process. Like the runner, that outlives an agent that crashes, and the next one adopts it."""

from __future__ import annotations

import asyncio
import functools
import json
import os
import re
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from dkronpy.cluster.replication.etcd.versions import INSTALL, OLDEST, minor
from dkronpy.cluster.replication.files import ReplicationError
from dkronpy.runner.spool import sync_directory
from dkronpy.runner.system.watch import ProcessWatch

STOPPING: Final = 3.0
"""Seconds that etcd has to hand over its lead and end."""
LOG_BYTES: Final = 5 << 20
"""The size at which the log starts anew."""
_LITTLE_ROOM: Final = 128 << 20
"""etcd reserves two files of 64 MB for its log."""
LOADED_PER_SECOND: Final = 1 << 20
"""Bytes of its store that even a slow etcd loads or receives in a second."""
OTHER_MEMBERS: Final = "member count is unequal"
"""What a new etcd says if the member that it asks lists more or fewer members than it was started with."""
REMOVED: Final = "permanently removed"
"""What etcd says when it ends because its seat is gone."""
_MARK: Final = "DKRON_OWN_ETCD"
"""A variable that only these processes have."""
_VERSION: Final = "DKRON_ETCD_VERSION"
"""The variable that tells the next agent which version it adopts."""

# ---- The program.


@dataclass(frozen=True, slots=True)
class EtcdProgram:
    path: str
    version: str


def find_program(name: str) -> EtcdProgram:
    """Return the program with this name or path. Runs it if it has changed. Raises ReplicationError."""
    path = shutil.which(name)
    if path is None:
        raise ReplicationError(f"several servers need the program {name}, which is missing: {INSTALL}")
    try:
        status = os.stat(path)
        version = _version(path, status.st_ino, status.st_mtime_ns)
    except (OSError, ValueError) as error:
        raise ReplicationError(f"{path} does not work ({error}): {INSTALL}") from error
    if minor(version) < minor(OLDEST):
        raise ReplicationError(f"{path} is version {version}: {INSTALL}")
    return EtcdProgram(os.path.abspath(path), version)


def keep_program(path: str, copy: Path) -> None:
    """Copy a program, unless the copy has its version already. Raises ReplicationError and OSError."""
    version = find_program(path).version
    with suppress(ReplicationError):  # there is no copy that works
        if find_program(str(copy)).version == version:
            return
    copy.parent.mkdir(mode=0o700, exist_ok=True)
    draft = copy.with_suffix(".new")
    try:
        with open(path, "rb") as source, draft.open("wb") as target:
            shutil.copyfileobj(source, target)
            target.flush()
            os.fsync(target.fileno())
        draft.chmod(0o700)
        if not os.access(draft, os.X_OK):
            raise ReplicationError(f"the file system of {copy.parent} is mounted with noexec")
        draft.rename(copy)
    finally:
        draft.unlink(missing_ok=True)
    sync_directory(copy.parent)


@functools.lru_cache(maxsize=4)
def _version(path: str, *_changes: int) -> str:
    command, nothing = [path, "--version"], subprocess.DEVNULL
    with subprocess.Popen(command, env=_inherited(), stdin=nothing, stdout=subprocess.PIPE, stderr=nothing) as process:
        limit = threading.Timer(30, process.kill)  # Popen's own limit polls with sleeps, which fail under libfaketime
        limit.start()
        said, _ = process.communicate()
        limit.cancel()
    match = re.search(rb"etcd Version: (\d+\.\d+\S*)", said)
    if match is None:
        raise ValueError("it does not say which version of etcd it is")
    return match[1].decode()


def _inherited() -> dict[str, str]:
    """Return the few variables that etcd gets. Those for another etcd on this machine must not reach it."""
    return {name: os.environ[name] for name in ("PATH", "GOMAXPROCS", "ETCD_UNSUPPORTED_ARCH") if name in os.environ}


# ---- The process.


class EtcdProcess:
    """The etcd whose working directory is `directory`. Its options are variables: all versions accept those."""

    def __init__(self, directory: Path, on_end: Callable[[], None]) -> None:
        self._directory = directory
        self._on_end = on_end
        self.log = directory / "etcd.log"
        self._watch: ProcessWatch | None = None
        self._ended = asyncio.Event()
        self._ended.set()
        self._wanted = False
        """Whether the process should be running."""
        self.options: Mapping[str, str] = {}
        """The environment of the process."""
        self.crashed_version = ""
        """The version of the last process that has ended by itself."""

    @property
    def running(self) -> bool:
        return self._watch is not None

    @property
    def version(self) -> str:
        """The version of the process, or of the last one."""
        return self.options.get(_VERSION, "")

    @property
    def executable(self) -> str | None:
        """A path of the program that runs. It stays valid when the installed file is replaced."""
        return None if self._watch is None else f"/proc/{self._watch.pid}/exe"

    def has_crashed(self) -> bool:
        """Whether the process has ended by itself. Says so only once."""
        crashed = self._wanted and not self.running
        self._wanted &= not crashed
        return crashed

    def adopt(self) -> None:
        """Take over the process that an earlier agent has left, if there is one."""
        here = os.path.realpath(self._directory)
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with suppress(FileNotFoundError, ProcessLookupError, PermissionError):  # not ours, or gone
                if os.readlink(f"/proc/{pid}/cwd") == here:
                    variables = os.fsdecode(Path(f"/proc/{pid}/environ").read_bytes()).split("\0")
                    options = {name: value for name, _, value in (variable.partition("=") for variable in variables)}
                    if _MARK in options:
                        self._follow(int(pid), options)
                        return

    def start(self, program: EtcdProgram, options: Mapping[str, str]) -> None:
        """Raises OSError."""
        environment = {**_inherited(), **options, _MARK: "1", _VERSION: program.version}
        with open(os.open(self.log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "ab") as output:
            process = subprocess.Popen(
                [program.path],
                cwd=self._directory,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                umask=0o077,
            )
        process.returncode = 0  # `_reap` waits for the process, not Popen
        self._follow(process.pid, environment)

    def _follow(self, pid: int, options: Mapping[str, str]) -> None:
        self._watch = watch = ProcessWatch(pid)
        self.options, self._wanted = options, True
        self._ended.clear()
        watch.on_end(functools.partial(self._reap, watch))

    def _reap(self, watch: ProcessWatch) -> None:
        with suppress(ChildProcessError):  # an adopted process is not a child
            os.waitpid(watch.pid, os.WNOHANG)
        watch.close()
        self._watch = None
        if self._wanted:
            self.crashed_version = self.version
        self._ended.set()
        self._on_end()

    async def stop(self, seconds: float = STOPPING) -> None:
        """Ask the process to end, and kill it after `seconds`."""
        self._wanted = False
        self._send(signal.SIGTERM)
        try:
            async with asyncio.timeout(seconds):
                await self._ended.wait()
        except TimeoutError:
            self._send(signal.SIGKILL)
            await self._ended.wait()

    def _send(self, number: signal.Signals) -> None:
        if self._watch is not None:
            self._watch.send(number)

    # ---- its log

    def trim_log(self) -> None:
        """Start a long log anew, and keep the old one. Raises OSError."""
        if self.log.exists() and self.log.stat().st_size > LOG_BYTES:
            shutil.copy(self.log, self.log.with_suffix(".log.1"))
            os.truncate(self.log, 0)

    def lacks_room(self) -> bool:
        """Whether the disk is too full for etcd to start. Raises OSError."""
        return shutil.disk_usage(self._directory).free < _LITTLE_ROOM

    def why_ended(self) -> str:
        """Return what the disk or the end of the log says. Raises OSError."""
        if self.lacks_room():
            return f"the disk of {self._directory} is full: free some space"
        with self.log.open("rb") as file:
            file.seek(max(file.seek(0, os.SEEK_END) - 20_000, 0))
            lines = file.read().decode(errors="replace").splitlines()
        said = [text for line in lines if (text := _complaint(line))]
        return f"{said[-1]} (see {self.log})" if said else f"see {self.log}"


def _complaint(line: str) -> str:
    """Return the message of a line of the log, if it could be the reason for the end."""
    try:
        entry = json.loads(line)
        serious = entry["level"] in ("fatal", "panic") or REMOVED in line
        return ": ".join(filter(None, (entry["msg"], entry.get("error")))) if serious else ""
    except (ValueError, KeyError, TypeError):
        return line[:300] if line.startswith(("panic:", "fatal error:")) else ""
