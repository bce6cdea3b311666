"""The spool, and the ends of outputs in it."""

from __future__ import annotations

import _signal as signal  # `signal` wraps all numbers in enums, which takes 10 ms
import _thread
import fcntl
import os
import sys
import time

from dkronpy.cli.record.command_line import FILES
from dkronpy.runner.system.libc import spawn_in_session

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from dkronpy.cli.record.command_line import Wanted

# ---- Writes the end of a run's output to the spool.

CAP = 1 << 20
"""The spool keeps at least this many bytes of a longer output."""
PAUSE = 0.25
"""Seconds between two writes. A command that writes faster than the disk is not slowed down: what would be deleted soon
is never written."""


class Tail:
    """The output of one run, in at most two files. Their format is that of `dkronpy.runner.spool`. Bytes that can't be
    written are missing."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._lock = _thread.allocate_lock()
        self._held: list[bytes] = []
        self._held_size = 0
        self._written = 0.0
        self._file = -1
        self._end = 0
        """Where the next byte in the open file belongs."""
        self._starts: list[int] = []
        self.size = 0
        """The size of the whole output."""

    def add(self, data: bytes) -> None:
        """Add the next bytes. Call `flush` if no more have come for a while."""
        with self._lock:
            self.size += len(data)
            self._held.append(data)
            self._held_size += len(data)
            while self._held_size - len(self._held[0]) >= CAP:
                self._held_size -= len(self._held.pop(0))
            if time.monotonic() - self._written >= PAUSE:
                self._write()

    def flush(self) -> None:
        """Write what is still held back."""
        with self._lock:
            if self._held:
                self._write()

    def _write(self) -> None:
        data, start = b"".join(self._held), self.size - self._held_size
        self._held.clear()
        self._held_size = 0
        self._written = time.monotonic()
        written = 0
        try:
            if self._file < 0 or start != self._end or start - self._starts[-1] >= CAP:
                self._open(start)
            written = os.write(self._file, data)
        except OSError:
            pass  # the disk is full
        self._end = start + written

    def _open(self, start: int) -> None:
        if self._file >= 0:
            os.close(self._file)
            self._file = -1
        if not self._starts:
            os.makedirs(self._directory, 0o700, exist_ok=True)
        if len(self._starts) > 1:
            os.unlink(f"{self._directory}/{self._starts.pop(0)}")
        self._file = os.open(f"{self._directory}/{start}", os.O_WRONLY | os.O_CREAT, 0o600)
        self._starts.append(start)


# ---- The spool: what a user's recorders have written and the deliverer has not sent yet.
#
#     runs/<id>              one run: NUL-separated fields, each NAME=VALUE. Locked until the recorder has ended
#     output/<id>/<offset>   its output, starting at this byte, in the format of `dkronpy.runner.spool`
#     lock                   locked by the deliverer
#     log                    what the deliverer could not send, and why
#
# A user has up to three spools. Each is used if the ones before it are not writable.

_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(__file__))))
LOCK = 3
"""The descriptor on which a deliverer gets the lock of its spool."""


def spools() -> Iterator[str]:
    """Yield the directories that can be this user's spools, in the order of preference: at home, and for a home that
    isn't the user's or a full disk, in /var/tmp and in memory."""
    user = os.geteuid()
    state = os.environ.get("XDG_STATE_HOME") or f"{os.environ.get('HOME', '')}/.local/state"
    existing = state
    while existing and not os.path.exists(existing):
        existing = os.path.dirname(existing)
    if existing.startswith("/") and os.stat(existing).st_uid == user:
        yield f"{state}/dkron/record"
    yield f"/var/tmp/dkron-record-{user}"
    yield f"/dev/shm/dkron-record-{user}"


class Recording:
    """Writes one run to a spool. Problems never reach the caller: what can't be written is missing.

    `output` is None if no spool is writable."""

    def __init__(self, wanted: Wanted) -> None:
        self._started, self._begun = time.time_ns(), time.monotonic_ns()
        self._id = f"{self._started}-{os.urandom(4).hex()}"
        api, token = (os.environ.get(f"DKRON_API_{name}", "") for name in ("URL", "TOKEN"))
        fields = {"job": wanted.job, "started": self._started, "host": os.uname().nodename, "api": api, "token": token}
        fields |= wanted.options | _files(wanted.options)
        text = "\0".join(f"{name}={value}" for name, value in fields.items())
        self._run, self._spool = _create(self._id, os.fsencode("\0word=".join([text, *wanted.command])))
        self.output = Tail(f"{self._spool}/output/{self._id}") if self._spool else None

    def end(self, exit_code: int, error: str = "", usage: tuple[int, int | None] | None = None) -> None:
        """Write the result. `usage` is the command's processor time (ns) and peak memory (bytes), if known."""
        if self.output is None:
            return
        self.output.flush()
        finished = self._started + time.monotonic_ns() - self._begun
        cpu, memory = usage or ("", None)
        text = (
            f"\0size={self.output.size}\0exit_code={exit_code}\0error={error}\0cpu={cpu}\0max_memory={memory or ''}"
            f"\0finished={finished}\0ended="
        )
        try:
            os.write(self._run, os.fsencode(text))
        except OSError:
            pass  # the deliverer reports the run as lost
        os.close(self._run)

    def deliver(self) -> None:
        """Start a deliverer for each of the user's spools that has runs and no deliverer."""
        for spool in spools():
            try:
                if spool == self._spool or (_is_private(spool) and os.listdir(f"{spool}/runs")):
                    _start_deliverer(spool)
            except OSError:
                pass  # it doesn't exist, isn't ours, or no process can be started now: the next recorder tries again


def _files(options: dict[str, str]) -> dict[str, str]:
    """Return the files for TLS that the options name, or else the environment. Paths become absolute, because the
    deliverer has another working directory."""

    def named(name: str) -> str:
        return options.get(name) or os.environ.get(FILES[f"--{name}"], "")

    certificate = named("cert-file")
    key = options.get("key-file", "") if "cert-file" in options else named("key-file")
    files = {"ca-file": named("ca-file"), "cert-file": certificate, "key-file": key if certificate else ""}
    return {name: os.path.abspath(path) if path else "" for name, path in files.items()}


def _is_private(spool: str) -> bool:
    """Whether the directory is this user's and closed to others. In /var/tmp, anybody can create one with its name.
    Raises OSError."""
    about = os.lstat(spool)
    return about.st_uid == os.geteuid() and about.st_mode & 0o170077 == 0o040000


def _create(id: str, text: bytes) -> tuple[int, str]:
    """Create the file of a run in the first spool that can hold it. Returns (its descriptor, the spool); (-1, "") if
    there is none."""
    for spool in spools():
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
            (os.POSIX_SPAWN_DUP2, lock, LOCK),
        ]
        # Close what the recorder has inherited, such as the lock of `flock`, or nobody else can get it.
        closed = [(os.POSIX_SPAWN_CLOSE, other) for other in range(LOCK + 1, min(os.sysconf("SC_OPEN_MAX"), 256))]
        os.chdir(_ROOT)  # makes Python find the same release
        spawn_in_session(
            sys.executable,
            [sys.executable, "-m", "dkronpy.cli.record", spool],
            os.environ,
            [*descriptors, *closed],
            blocked=[signal.SIGTERM],  # which the deliverer handles; systemd may send it at once
        )
    finally:
        os.close(lock)
        os.close(null)
