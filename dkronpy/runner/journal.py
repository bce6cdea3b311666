"""The runner's journal. It records what the runner has accepted and done, so that the next runner can take over.

The file is a header, then records, then zeros. A record is its length and its CRC-32 (big-endian u32 each), followed by
a msgpack array.

Space is allocated in advance: an order is only accepted if there is also room for the records of the execution's end.
So a disk that fills up later can't prevent that.

A record that was cut short by a crash ends the journal. It never belongs to an execution that had already started,
because the order is durable before the start.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import zlib
from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import BinaryIO, Final, TypeAlias

import msgspec

from dkronpy.core.model.nodes.order import Ended, Key
from dkronpy.core.model.runs.execution import State, Usage
from dkronpy.runner.spool import sync_directory
from dkronpy.runner.system.process import MainProcess

log = logging.getLogger(__name__)

_HEADER: Final = b"dkron-runner 1\n\0"
_STEP: Final = 1 << 20  # bytes that are allocated at a time
_COMPACT: Final = 4 << 20  # bytes; smaller journals aren't worth compacting
_FRAME: Final = 8
_STATE_BITS: Final = {State.SUCCESS: 1, State.FAILED: 2, State.TIMED_OUT: 3, State.KILLED: 4}
"""The bits in which the fingerprint of an execution's state differs from that of its id. Journals contain them."""

ROOM_FOR_END: Final = 4096
"""Bytes reserved for the records that follow an `Accepted`: enough for a key and two errors of `LONGEST_ERROR`."""

LONGEST_ERROR: Final = 300
"""The most characters in an error."""


class Opened(msgspec.Struct, frozen=True, tag="opened", array_like=True):
    """A runner took over. Pids in later records belong to this boot of the machine."""

    boot: str
    at: int


class Accepted(msgspec.Struct, frozen=True, tag="accepted", array_like=True):
    """The execution `id` will be started, once. Durations are in ns, and a `timeout` of 0 means none."""

    id: str
    key: Key
    at: int
    process: bool
    timeout: int
    grace: int
    memory: int
    directory: bool = False
    """Whether the execution has its own directory."""
    ends_with_agent: bool = False
    output_file: bool = False
    """Whether that directory also has the output, as `output.txt`."""
    secrets: bytes = b""
    """The execution's secrets, encrypted with a key that only its processes have."""
    hosted: bool = False
    """Whether its process is an executor, which has to end what it has started elsewhere."""


class Spawned(msgspec.Struct, frozen=True, tag="spawned", array_like=True):
    """The execution started. `main` is its process, if it has one, and `pipe` the inode of its output. It times out at
    `deadline` on the machine's monotonic clock (ns); 0 means never."""

    id: str
    at: int
    main: MainProcess | None = None
    pipe: int = 0
    deadline: int = 0


class Stopping(msgspec.Struct, frozen=True, tag="stopping", array_like=True):
    """The execution is being stopped. It is killed at `kill_at` on the machine's monotonic clock (ns)."""

    id: str
    state: State
    error: str
    kill_at: int


class Exited(msgspec.Struct, frozen=True, tag="exited", array_like=True):
    """The main process ended at `at` (ns), and the spool has what it wrote. Others may still have its output open.
    `code` is as in `process.reap`, or None if unknown."""

    id: str
    at: int
    code: int | None
    usage: Usage | None = None


class Finished(msgspec.Struct, frozen=True, tag="finished", array_like=True):
    """The execution ended. `ended` lacks the output and the return data, which are in the spool and in the execution's
    directory. But if the execution had secrets, it has the return data, in which they are masked."""

    id: str
    ended: Ended


class Acked(msgspec.Struct, frozen=True, tag="acked", array_like=True):
    """The agent has acknowledged these executions."""

    at: int
    ids: list[str]


class Remembered(msgspec.Struct, frozen=True, tag="remembered", array_like=True):
    """Sorted fingerprints of acknowledged executions and their states, 8 bytes each in the machine's byte order. The
    newest was acknowledged at `newest` (ns)."""

    newest: int
    prints: bytes


Record: TypeAlias = Opened | Accepted | Spawned | Stopping | Exited | Finished | Acked | Remembered

_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final = msgspec.msgpack.Decoder(Record)


class Journal:
    """An appended record is visible to the next runner at once, and survives a power failure once `durable` returns."""

    def __init__(self, path: Path) -> None:
        """Raises: OSError; ValueError if the file isn't a journal."""
        self._path = path
        self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._syncing: asyncio.Future[None] | None = None
        self._syncer = ThreadPoolExecutor(1, "journal")
        """Every start waits for this thread, so it does nothing else."""
        self._failed = ""
        header = os.pread(self._fd, len(_HEADER), 0)
        if not header.strip(b"\0"):
            _allocate(self._fd, 0, _STEP)
            os.pwrite(self._fd, _HEADER, 0)
            os.fsync(self._fd)
            sync_directory(path.parent)
        elif header != _HEADER:
            raise ValueError(f"{path} is not a journal that this release can read")
        self._end = len(_HEADER)
        self._appended = self._synced = 0
        self._allocated = os.fstat(self._fd).st_size
        self._compact_at = _COMPACT

    def replay(self) -> Iterator[Record]:
        """Yield every record, oldest first. Afterwards the journal ends after the last complete one."""
        with open(self._fd, "rb", closefd=False) as file:
            file.seek(self._end)
            for record, length in _scan(file, self._path):
                self._end += length
                yield record
        rest = os.pread(self._fd, self._allocated - self._end, self._end)
        if rest.strip(b"\0"):  # clear it, or it could be read as records after a later append
            log.warning("the journal was cut short at byte %d of %d", self._end, self._allocated)
            _write(self._fd, bytes(len(rest)), self._end)

    def append(self, records: Iterable[Record], *, room: int = 0) -> None:
        """Append `records` and reserve `room` bytes for later ones. Raises: OSError, and then appends nothing."""
        if self._failed:
            raise OSError(self._failed)
        data = b"".join(map(_frame, records))
        wanted = self._end + len(data) + room
        if wanted > self._allocated:
            allocated = -(-wanted // _STEP) * _STEP
            _allocate(self._fd, self._allocated, allocated - self._allocated)
            self._allocated = allocated
        _write(self._fd, data, self._end)
        self._end += len(data)
        self._appended += 1

    def sync(self) -> None:
        """Make all appended records durable, and block until then. Raises: OSError."""
        os.fdatasync(self._fd)
        self._synced = self._appended

    async def durable(self) -> None:
        """Wait until all records appended so far are on the disk. Concurrent callers share one fdatasync.

        Raises: OSError. After that the content of the disk is unknown, so the journal accepts no more records.
        """
        wanted = self._appended
        while self._synced < wanted:
            if self._syncing is None:
                self._syncing = asyncio.ensure_future(self._sync())
                # If no caller waits any more, the next `append` raises the error.
                self._syncing.add_done_callback(lambda done: done.cancelled() or done.exception())
            await asyncio.shield(self._syncing)

    async def _sync(self) -> None:
        appended = self._appended
        try:
            await asyncio.get_running_loop().run_in_executor(self._syncer, os.fdatasync, self._fd)
        except OSError as error:
            self._failed = f"can't write the journal to the disk: {error}"
            raise
        finally:
            self._syncing = None
        self._synced = appended

    @property
    def bulky(self) -> bool:
        """Whether the journal should be compacted."""
        return self._end > self._compact_at and self._syncing is None

    def compact(self, records: Iterable[Record], room: int) -> None:
        """Replace the journal with `records`. If that fails, keep it, and try again at twice the size."""
        data = _HEADER + b"".join(map(_frame, records))
        path = self._path.with_suffix(".new")
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            allocated = -(-(len(data) + room) // _STEP) * _STEP
            _allocate(fd, 0, allocated)
            _write(fd, data, 0)
            os.fsync(fd)
            path.rename(self._path)
        except OSError as error:
            log.warning("can't compact the journal: %s", error)
            os.close(fd)
            path.unlink(missing_ok=True)
            self._compact_at = 2 * self._end
            return
        os.close(self._fd)
        self._fd = fd
        self._end = len(data)
        self._synced = self._appended
        self._allocated = allocated
        self._compact_at = max(_COMPACT, 2 * len(data))
        sync_directory(self._path.parent)

    def close(self) -> None:
        self._syncer.shutdown()
        os.close(self._fd)


def read(path: Path) -> Iterator[Record]:
    """Yield every record of a journal that another runner may be writing to. Raises: OSError, ValueError."""
    with open(path, "rb") as file:
        file.seek(len(_HEADER))
        for record, _ in _scan(file, path):
            yield record


class Memory:
    """Remembers the executions that were acknowledged in the last `keep` ns or longer, in 16 bytes each.

    It keeps the first 64 bits of their ids, which are hashes. With a million remembered, one in 10^13 new executions is
    mistaken for a known one. The state is kept as a second fingerprint, so that older releases still find the first.
    """

    def __init__(self, keep: int) -> None:
        self._keep = keep
        self._recent: set[int] = set()
        self._newest = 0
        self._old: list[tuple[int, array[int]]] = []

    def add(self, states: Mapping[str, State], at: int) -> None:
        """Remember how the executions with these ids have ended, acknowledged at `at` (ns), and forget old ones."""
        for name, state in states.items():
            fingerprint = _fingerprint(name)
            self._recent.update((fingerprint, fingerprint ^ _STATE_BITS.get(state, 0)))
        self._newest = max(self._newest, at)
        if len(self._recent) >= 1 << 16:
            self._old.append((self._newest, array("Q", sorted(self._recent))))
            self._recent = set()
        self._old = [(newest, prints) for newest, prints in self._old if newest > at - self._keep]

    def restore(self, record: Remembered) -> None:
        """Load what `records` returned."""
        self._old.append((record.newest, array("Q", record.prints)))

    def records(self) -> Iterator[Remembered]:
        """Yield everything in memory, for `Journal.compact`."""
        for newest, prints in self._old:
            yield Remembered(newest, prints.tobytes())
        if self._recent:
            yield Remembered(self._newest, array("Q", sorted(self._recent)).tobytes())

    def state(self, name: str) -> State | None:
        """Return how an execution has ended: `lost` if only its id is known, and None if not even that."""
        fingerprint = _fingerprint(name)
        if not self._has(fingerprint):
            return None
        return next((state for state, bits in _STATE_BITS.items() if self._has(fingerprint ^ bits)), State.LOST)

    def _has(self, wanted: int) -> bool:
        if wanted in self._recent:
            return True
        for _, prints in self._old:
            position = bisect_left(prints, wanted)
            if position < len(prints) and prints[position] == wanted:
                return True
        return False


def _fingerprint(name: str) -> int:
    return int(name[:16], 16)


def _scan(file: BinaryIO, path: Path) -> Iterator[tuple[Record, int]]:
    """Yield the records from here on with their lengths, up to the first incomplete one."""
    size = os.fstat(file.fileno()).st_size
    while True:
        frame = file.read(_FRAME)
        length = int.from_bytes(frame[:4], "big")
        payload = file.read(length) if length <= size else b""
        if not length or len(payload) < length or zlib.crc32(payload) != int.from_bytes(frame[4:], "big"):
            return
        try:
            record = _decoder.decode(payload)
        except msgspec.DecodeError as error:
            raise ValueError(f"{path} was written by a newer release: {error}") from error
        yield record, _FRAME + length


def _frame(record: Record) -> bytes:
    payload = _encoder.encode(record)
    return len(payload).to_bytes(4, "big") + zlib.crc32(payload).to_bytes(4, "big") + payload


def _allocate(fd: int, position: int, length: int) -> None:
    """Reserve space for bytes that hold no records."""
    try:
        os.posix_fallocate(fd, position, length)
    except OSError as error:
        if error.errno not in {errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSYS, errno.EPERM}:
            raise
        # The file system can't do it. glibc then writes the blocks by itself, but musl doesn't.
        _write(fd, bytes(length), position)


def _write(fd: int, data: bytes, position: int) -> None:
    view = memoryview(data)
    while view:
        written = os.pwrite(fd, view, position)
        view = view[written:]
        position += written
