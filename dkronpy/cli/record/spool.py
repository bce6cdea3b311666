"""Writes the runs of `dkron record` to a spool, a directory in which they wait for a server. A recorder is the process
that runs one command. The deliverer is the background process that sends a spool's runs."""

import fcntl
import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress

from dkronpy.cli.record.command_line import RecordArguments
from dkronpy.console.tls_options import TLS_FILE_VARIABLES
from dkronpy.core.values.units import DurationNs
from dkronpy.runner.system.libc import spawn_in_session

# ---- Writes the end of a run's output to the spool.

OUTPUT_TAIL_BYTES = 1 << 20
"""The spool keeps at least this many bytes of a longer output."""
FLUSH_INTERVAL_SECONDS = 0.25
"""Output is buffered for this long, so that the disk never slows a command down. Bytes that drop out of the tail in the
meantime are never written."""


class OutputTailWriter:
    """Keeps the end of one run's output in at most two files, each named after the offset of its first byte, as in
    `dkronpy.runner.spool`. Bytes that can't be written are lost."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._lock = threading.Lock()
        self._buffer: list[bytes] = []
        self._buffer_size = 0
        self._last_write_seconds = 0.0
        self._file = -1
        self._next_offset = 0
        self._file_offsets: list[int] = []
        self.size = 0
        """The size of the whole output."""

    def add(self, data: bytes) -> None:
        """Add the next bytes. Call `flush` if no more have come for a while."""
        with self._lock:
            self.size += len(data)
            self._buffer.append(data)
            self._buffer_size += len(data)
            while self._buffer_size - len(self._buffer[0]) >= OUTPUT_TAIL_BYTES:
                self._buffer_size -= len(self._buffer.pop(0))
            if time.monotonic() - self._last_write_seconds >= FLUSH_INTERVAL_SECONDS:
                self._write()

    def flush(self) -> None:
        with self._lock:
            if self._buffer:
                self._write()

    def _write(self) -> None:
        data = b"".join(self._buffer)
        start = self.size - self._buffer_size
        self._buffer.clear()
        self._buffer_size = 0
        self._last_write_seconds = time.monotonic()
        written = 0
        try:
            # A file holds consecutive bytes, so a gap in the output needs a new file.
            if self._file < 0 or start != self._next_offset or start - self._file_offsets[-1] >= OUTPUT_TAIL_BYTES:
                self._open(start)
            written = os.write(self._file, data)
        except OSError:
            pass  # the disk is full
        self._next_offset = start + written

    def _open(self, start: int) -> None:
        if self._file >= 0:
            os.close(self._file)
            self._file = -1
        if not self._file_offsets:
            os.makedirs(self._directory, 0o700, exist_ok=True)
        if len(self._file_offsets) > 1:
            os.unlink(f"{self._directory}/{self._file_offsets.pop(0)}")
        self._file = os.open(f"{self._directory}/{start}", os.O_WRONLY | os.O_CREAT, 0o600)
        self._file_offsets.append(start)


# ---- The spool: what a user's recorders have written and the deliverer has not sent yet.
#
#     runs/<id>              one run: NUL-separated fields, each NAME=VALUE. Locked until the recorder has ended
#     output/<id>/<offset>   its output, starting at this byte, in the format of `dkronpy.runner.spool`
#     lock                   locked by the deliverer
#     log                    what the deliverer could not send, and why
#
# A user has up to three spools. Each is used if the ones before it are not writable.

_IMPORT_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(__file__))))
LOCK_DESCRIPTOR = 3
"""The descriptor on which a deliverer gets the lock of its spool."""


def list_spool_directories() -> Iterator[str]:
    """Yield this user's possible spools in order of preference. /var/tmp and /dev/shm are fallbacks for a home
    directory that belongs to another user, or whose disk is full."""
    user = os.geteuid()
    state = os.environ.get("XDG_STATE_HOME") or f"{os.environ.get('HOME', '')}/.local/state"
    existing = state
    while existing and not os.path.exists(existing):
        existing = os.path.dirname(existing)
    if existing.startswith("/") and os.stat(existing).st_uid == user:
        yield f"{state}/dkron/record"
    yield f"/var/tmp/dkron-record-{user}"
    yield f"/dev/shm/dkron-record-{user}"


class SpoolWriter:
    """Writes one run to a spool, and ignores write errors. `output` is None if no spool is writable."""

    def __init__(self, arguments: RecordArguments) -> None:
        self._started = time.time_ns()
        self._started_monotonic = time.monotonic_ns()
        self._id = f"{self._started}-{os.urandom(4).hex()}"
        api, token = (os.environ.get(f"DKRON_API_{name}", "") for name in ("URL", "TOKEN"))
        host = os.uname().nodename
        fields = {"job": arguments.job, "started": self._started, "host": host, "api": api, "token": token}
        fields |= arguments.options | _resolve_tls_files(arguments.options)
        text = "\0".join(f"{name}={value}" for name, value in fields.items())
        text += "".join(f"\0word={word}" for word in arguments.command)
        self._run_file, self._spool = _create_run_file(self._id, os.fsencode(text))
        self.output = OutputTailWriter(f"{self._spool}/output/{self._id}") if self._spool else None

    def write_result(self, exit_code: int, error: str = "", usage: tuple[DurationNs, int | None] | None = None) -> None:
        """Write the result. `usage` is the command's processor time and peak memory (bytes), if known."""
        if self.output is None:
            return
        self.output.flush()
        finished = self._started + time.monotonic_ns() - self._started_monotonic
        cpu, memory = usage or ("", None)
        # `ended` comes last, so that the deliverer can tell a complete result from a partly written one.
        text = (
            f"\0size={self.output.size}\0exit_code={exit_code}\0error={error}\0cpu={cpu}\0max_memory={memory or ''}"
            f"\0finished={finished}\0ended="
        )
        with suppress(OSError):  # the deliverer reports the run as lost
            os.write(self._run_file, os.fsencode(text))
        os.close(self._run_file)

    def start_deliverers(self) -> None:
        """Start a deliverer for each of the user's spools that has runs and no deliverer."""
        for spool in list_spool_directories():
            try:
                if spool == self._spool or (_is_private(spool) and os.listdir(f"{spool}/runs")):
                    _start_deliverer(spool)
            except OSError:
                pass  # the spool is missing or locked, or no process can be started: the next recorder tries again


def _resolve_tls_files(options: dict[str, str]) -> dict[str, str]:
    """Return the files for TLS that the options name, or else the environment. Paths become absolute, because the
    deliverer has another working directory."""

    def look_up(name: str) -> str:
        return options.get(name) or os.environ.get(TLS_FILE_VARIABLES[f"--{name}"], "")

    certificate = look_up("cert-file")
    # A certificate from an option must not be paired with a key from the environment.
    key = options.get("key-file", "") if "cert-file" in options else look_up("key-file")
    files = {"ca-file": look_up("ca-file"), "cert-file": certificate, "key-file": key if certificate else ""}
    return {name: os.path.abspath(path) if path else "" for name, path in files.items()}


def _is_private(spool: str) -> bool:
    """Whether the directory is this user's and closed to others. In /var/tmp, anybody can create one with its name.
    Raises OSError."""
    stat = os.lstat(spool)
    return stat.st_uid == os.geteuid() and stat.st_mode & 0o170077 == 0o040000


def _create_run_file(id: str, text: bytes) -> tuple[int, str]:
    """Create the file of a run in the first spool that can hold it. Returns (its descriptor, the spool); (-1, "") if
    there is none."""
    for spool in list_spool_directories():
        path = f"{spool}/runs/{id}"
        try:
            os.makedirs(spool, 0o700, exist_ok=True)
            if not _is_private(spool):
                continue
            os.makedirs(f"{spool}/runs", 0o700, exist_ok=True)
            file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            fcntl.flock(file, fcntl.LOCK_EX)
            if os.write(file, text) == len(text):
                return file, spool
            os.close(file)
            os.unlink(path)
        except OSError:
            continue
    return -1, ""


def _start_deliverer(spool: str) -> None:
    """Start a deliverer unless one is running. Raises OSError."""
    lock = os.open(f"{spool}/lock", os.O_RDWR | os.O_CREAT, 0o600)
    null = os.open(os.devnull, os.O_RDWR)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        descriptors = [
            (os.POSIX_SPAWN_DUP2, null, 0),
            (os.POSIX_SPAWN_DUP2, null, 1),
            (os.POSIX_SPAWN_OPEN, 2, f"{spool}/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600),
            (os.POSIX_SPAWN_DUP2, lock, LOCK_DESCRIPTOR),
        ]
        # Close inherited descriptors. The deliverer would otherwise keep, for example, the lock of `flock` held.
        inherited = range(LOCK_DESCRIPTOR + 1, min(os.sysconf("SC_OPEN_MAX"), 256))
        closed = [(os.POSIX_SPAWN_CLOSE, other) for other in inherited]
        os.chdir(_IMPORT_ROOT)  # makes Python find the same release
        command = [sys.executable, "-m", "dkronpy.cli.record", spool]
        # systemd may send SIGTERM before the deliverer is ready to handle it.
        spawn_in_session(sys.executable, command, os.environ, [*descriptors, *closed], blocked=[signal.SIGTERM])
    finally:
        os.close(lock)
        os.close(null)
