"""The journal is the write-ahead log of a runner, the process that runs a node's jobs. It records what the runner has
accepted and done, so that the next runner can take over after a crash.

The file is a header, then records, then zeros. A record is its length and its CRC-32 (big-endian u32 each), followed by
a msgpack array. Space is allocated in advance: an execution is only accepted if there is also room for the records of
its end, so these can be written even if the disk fills up.

A record that a crash cut short ends the journal. No started execution is forgotten that way, because its `Accepted`
record is on the disk before it starts."""

import asyncio
import errno
import logging
import math
import os
import struct
import zlib
from array import array
from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Usage
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.runner.system.process import MainProcess
from dkronpy.util.files.durable import sync_directory
from dkronpy.util.tasks import shielded

log = logging.getLogger(__name__)

_FILE_HEADER: Final = b"dkron-runner 1\n\0"
_ALLOCATION_STEP_BYTES: Final = 1 << 20
_MIN_COMPACTION_BYTES: Final = 4 << 20  # smaller journals aren't worth compacting
_FRAME_HEADER: Final = struct.Struct(">II")
_FINGERPRINTS_PER_BATCH: Final = 1 << 15
_STATE_MASKS: Final = {
    ExecutionState.SUCCESS: 1,
    ExecutionState.FAILED: 2,
    ExecutionState.TIMED_OUT: 3,
    ExecutionState.KILLED: 4,
}
"""The XOR masks with which `AcknowledgedExecutions` encodes a final state. Journals contain the results."""

RESERVED_BYTES_PER_EXECUTION: Final = 4096
"""The space for the records that follow an `Accepted`: enough for a key and two errors of `MAX_ERROR_CHARS`."""

MAX_ERROR_CHARS: Final = 300

ANY_RUN_ID: Final = (1 << 63) - 1
"""The highest `run_id` that an execution can have."""


class Opened(msgspec.Struct, frozen=True, tag="opened", array_like=True):
    """A runner opened the journal. Pids in later records are only valid while the kernel has the boot id `boot`."""

    boot: str
    at: TimeNs


class Accepted(msgspec.Struct, frozen=True, tag="accepted", array_like=True):
    """The runner will start the execution `id`, once. A `timeout` of 0 means none."""

    id: str
    key: ExecutionKey
    at: TimeNs
    process: bool
    """Whether the execution is a process, and not an HTTP request."""
    timeout: DurationNs
    grace: DurationNs
    """The time between SIGTERM and SIGKILL."""
    memory: int
    """The memory limit in bytes, or 0."""
    directory: bool = False
    """Whether the execution has its own directory."""
    ends_with_agent: bool = False
    output_file: bool = False
    """Whether that directory also has the output, as `output.txt`."""
    secrets: bytes = b""
    """The execution's secrets, encrypted with a key that only its processes have."""
    hosted: bool = False
    """Whether the process is an executor, such as `docker`, which needs time to stop its remote work."""
    cpus: float = 0
    """This and the next two are the options `cpu_limit`, `max_processes` and `nice`, for the execution's cgroup."""
    processes: int = 0
    nice: int = 0
    keeps_output: bool = False
    """See `Dispatch.keeps_output`."""
    files_limit: int = 0


class Spawned(msgspec.Struct, frozen=True, tag="spawned", array_like=True):
    """The execution started. `main` is its process, if it has one, and `pipe` the inode of its output. It times out at
    `deadline` on the machine's monotonic clock; 0 means never."""

    id: str
    at: TimeNs
    main: MainProcess | None = None
    pipe: int = 0
    deadline: TimeNs = 0


class Stopping(msgspec.Struct, frozen=True, tag="stopping", array_like=True):
    """The execution is being stopped. It is killed at `kill_at` on the machine's monotonic clock."""

    id: str
    state: ExecutionState
    error: str
    kill_at: TimeNs


class Exited(msgspec.Struct, frozen=True, tag="exited", array_like=True):
    """The main process ended, and its output is saved. Other processes may still have the output pipe open. `code` is
    the exit code, a negative signal number, or None if unknown."""

    id: str
    at: TimeNs
    code: int | None
    usage: Usage | None = None


class Finished(msgspec.Struct, frozen=True, tag="finished", array_like=True):
    """The execution ended. `ended` lacks the output and the data that the job returned, which have files of their own.
    If the execution had secrets, `ended` does hold the returned data, masked, because the file isn't masked.
    It also holds the data of `$RETURN_DATA_FILE`, which is deleted at once, and a short output that has no file."""

    id: str
    ended: ExecutionEnded


class Acked(msgspec.Struct, frozen=True, tag="acked", array_like=True):
    """The agent has acknowledged these executions: the leader has stored their results."""

    at: TimeNs
    ids: list[str]


class AckedFingerprints(msgspec.Struct, frozen=True, tag="remembered", array_like=True):
    """Replaces `Acked` records in a compacted journal. `prints` holds the sorted fingerprints of
    `AcknowledgedExecutions`, 8 bytes each in native byte order. `newest` is the time of the last acknowledgement."""

    newest: TimeNs
    prints: bytes
    last_run_id: int = ANY_RUN_ID
    """None of these executions has a higher `run_id`."""


type JournalRecord = Opened | Accepted | Spawned | Stopping | Exited | Finished | Acked | AckedFingerprints

_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final = msgspec.msgpack.Decoder(JournalRecord)


class Journal:
    """The journal file. An appended record survives a crash, and after `wait_until_durable` also a power failure."""

    def __init__(self, path: Path) -> None:
        """Open or create the journal. Raises OSError, or ValueError if the file isn't a journal."""
        self._path = path
        self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._syncing: asyncio.Future[None] | None = None
        self._sync_thread = ThreadPoolExecutor(1, "journal")
        """The thread for fdatasync. Every start of a job waits for it, so it does no other work."""
        self._sync_error = ""
        header = os.pread(self._fd, len(_FILE_HEADER), 0)
        if not header.strip(b"\0"):
            _allocate(self._fd, 0, _ALLOCATION_STEP_BYTES)
            os.pwrite(self._fd, _FILE_HEADER, 0)
            os.fsync(self._fd)
            sync_directory(path.parent)
        elif header != _FILE_HEADER:
            raise ValueError(f"{path} is not a journal that this release can read")
        # `replay` moves the end behind the last record, so it must be called before the first `append`.
        self._end = len(_FILE_HEADER)
        self._append_count = self._synced_count = 0
        self._allocated = os.fstat(self._fd).st_size
        self._compact_at = _MIN_COMPACTION_BYTES

    def replay(self) -> Iterator[JournalRecord]:
        """Yield every record, oldest first. Afterwards the journal ends after the last complete one."""
        with open(self._fd, "rb", closefd=False) as file:
            file.seek(self._end)
            for record, length in _scan(file, self._path):
                self._end += length
                yield record
        for position in range(self._end, self._allocated, _ALLOCATION_STEP_BYTES):
            rest = os.pread(self._fd, _ALLOCATION_STEP_BYTES, position)
            if rest != (zeros := bytes(len(rest))):  # clear it, or it could be read as records after a later append
                log.warning("the journal was cut short at byte %d of %d", self._end, self._allocated)
                _write_all(self._fd, zeros, position)

    def append(self, records: Iterable[JournalRecord], *, room: int = 0) -> None:
        """Append `records` and reserve `room` bytes for later ones. Raises: OSError, and then appends nothing."""
        if self._sync_error:
            raise OSError(self._sync_error)
        data = b"".join(map(_encode_frame, records))
        self.reserve(len(data) + room)
        _write_all(self._fd, data, self._end)
        self._end += len(data)
        self._append_count += 1

    def reserve(self, room: int) -> None:
        """Make sure that the file has `room` bytes for further records. Raises: OSError."""
        if self._end + room > self._allocated:
            allocated = _round_up(self._end + room)
            _allocate(self._fd, self._allocated, allocated - self._allocated)
            self._allocated = allocated

    def sync(self) -> None:
        """Make all appended records durable, and block until then. Raises: OSError."""
        os.fdatasync(self._fd)
        self._synced_count = self._append_count

    async def wait_until_durable(self) -> None:
        """Wait until all records appended so far are on the disk. Concurrent callers share one fdatasync. Raises
        OSError. After that the content of the disk is unknown, so the journal accepts no more records."""
        target = self._append_count
        while self._synced_count < target:
            if self._syncing is None:
                self._syncing = asyncio.ensure_future(self._sync())
                # If no caller waits any more, the next `append` raises the error.
                self._syncing.add_done_callback(lambda done: done.cancelled() or done.exception())
            await shielded(self._syncing)

    async def _sync(self) -> None:
        appended = self._append_count
        try:
            await asyncio.get_running_loop().run_in_executor(self._sync_thread, os.fdatasync, self._fd)
        except OSError as error:
            self._sync_error = f"can't write the journal to the disk: {error}"
            raise
        finally:
            self._syncing = None
        self._synced_count = appended

    @property
    def needs_compaction(self) -> bool:
        """Whether the journal has grown enough to be compacted. A running sync still needs the old file."""
        return self._end > self._compact_at and self._syncing is None

    def compact(self, records: Iterable[JournalRecord], room: int) -> None:
        """Replace the journal with `records`. If that fails, keep it, and try again at twice the size."""
        path = self._path.with_suffix(".new")
        fd = None
        try:
            fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
            with open(fd, "wb", _ALLOCATION_STEP_BYTES, closefd=False) as file:
                file.write(_FILE_HEADER)
                file.writelines(map(_encode_frame, records))
                end = file.tell()
            allocated = _round_up(end + room + 1)
            _allocate(fd, end, allocated - end)
            os.fsync(fd)
            path.rename(self._path)
        except OSError as error:
            log.warning("can't compact the journal: %s", error)
            if fd is not None:
                os.close(fd)
                path.unlink(missing_ok=True)
            self._compact_at = 2 * self._end
            return
        os.close(self._fd)
        self._fd = fd
        self._end = end
        self._synced_count = self._append_count
        self._allocated = allocated
        self._compact_at = max(_MIN_COMPACTION_BYTES, 2 * end)
        sync_directory(self._path.parent)

    def close(self) -> None:
        self._sync_thread.shutdown()
        os.close(self._fd)


def read_records(path: Path) -> Iterator[JournalRecord]:
    """Yield every record of a journal that another runner may be writing to. Raises: OSError, ValueError."""
    with open(path, "rb") as file:
        file.seek(len(_FILE_HEADER))
        for record, _ in _scan(file, path):
            yield record


class AcknowledgedExecutions:
    """Remembers acknowledged executions and their final states for at least `keep`, in 16 bytes each.

    An execution's fingerprint is the first 64 bits of its id, which is a hash. With a million remembered, one in 10^13
    new executions is mistaken for a known one. The state is a second entry, the fingerprint XOR a mask for that state,
    so that older releases still find the plain fingerprint.

    The `run_id` of a new execution is its time, and so higher than that of nearly all known ones. Only the batches that
    reach up to it are searched, however many there are."""

    def __init__(self, keep: DurationNs) -> None:
        self._retention = keep
        self._recent: set[int] = set()
        self._newest = 0
        self._last_run_id = 0
        self._batches: list[AckedFingerprints] = []
        """They are sorted by `last_run_id`."""

    def add(self, states: Mapping[str, ExecutionState], at: TimeNs, last_run_id: int = ANY_RUN_ID) -> None:
        """Remember the final states of the executions with these ids, and forget expired executions."""
        for name, state in states.items():
            fingerprint = _fingerprint(name)
            self._recent.update((fingerprint, fingerprint ^ _STATE_MASKS.get(state, 0)))
        self._newest = max(self._newest, at)
        self._last_run_id = max(self._last_run_id, last_run_id)
        # A sorted array needs far less memory than a set, and expires as a whole.
        if len(self._recent) >= _FINGERPRINTS_PER_BATCH:
            self.restore(self._pack_recent())
            self._recent = set()
            self._last_run_id = 0
        self._batches = [batch for batch in self._batches if batch.newest > at - self._retention]

    def restore(self, record: AckedFingerprints) -> None:
        """Load what `records` returned."""
        if record not in self._batches:  # Merged journals may have the same batches.
            insort(self._batches, record, key=lambda batch: batch.last_run_id)

    def records(self) -> Iterator[AckedFingerprints]:
        """Yield everything in memory, for `Journal.compact`."""
        yield from self._batches
        if self._recent:
            yield self._pack_recent()

    def _pack_recent(self) -> AckedFingerprints:
        return AckedFingerprints(self._newest, array("Q", sorted(self._recent)).tobytes(), self._last_run_id)

    def find_state(self, name: str, run_id: int = 0) -> ExecutionState | None:
        """Return an execution's final state: `lost` if only its id is remembered, and None if it is unknown."""
        fingerprint = _fingerprint(name)
        if not self._has(fingerprint, run_id):
            return None
        return next(
            (state for state, bits in _STATE_MASKS.items() if self._has(fingerprint ^ bits, run_id)),
            ExecutionState.LOST,
        )

    def _has(self, fingerprint: int, run_id: int) -> bool:
        if fingerprint in self._recent:
            return True
        for batch in reversed(self._batches):
            if batch.last_run_id < run_id:
                break
            fingerprints = memoryview(batch.prints).cast("Q")
            position = bisect_left(fingerprints, fingerprint)
            if position < len(fingerprints) and fingerprints[position] == fingerprint:
                return True
        return False


def _fingerprint(name: str) -> int:
    return int(name[:16], 16)


def _scan(file: BinaryIO, path: Path) -> Iterator[tuple[JournalRecord, int]]:
    """Yield the records from the file's position on, with their lengths, up to the first incomplete record."""
    size = os.fstat(file.fileno()).st_size
    while True:
        length, checksum = _FRAME_HEADER.unpack(file.read(_FRAME_HEADER.size).ljust(_FRAME_HEADER.size, b"\0"))
        payload = file.read(length) if length <= size else b""
        if not length or len(payload) < length or zlib.crc32(payload) != checksum:
            return
        try:
            record = _decoder.decode(payload)
        except msgspec.DecodeError as error:
            raise ValueError(f"{path} was written by a newer release: {error}") from error
        yield record, _FRAME_HEADER.size + length


def _encode_frame(record: JournalRecord) -> bytes:
    payload = _encoder.encode(record)
    return _FRAME_HEADER.pack(len(payload), zlib.crc32(payload)) + payload


def _round_up(size: int) -> int:
    return math.ceil(size / _ALLOCATION_STEP_BYTES) * _ALLOCATION_STEP_BYTES


def _allocate(fd: int, position: int, length: int) -> None:
    """Reserve a range of the file. The range must hold no records, because the fallback overwrites it."""
    try:
        os.posix_fallocate(fd, position, length)
    except OSError as error:
        if error.errno not in {errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSYS, errno.EPERM}:
            raise
        # The file system can't do it. glibc then writes the blocks by itself, but musl doesn't.
        _write_all(fd, bytes(length), position)


def _write_all(fd: int, data: bytes, position: int) -> None:
    view = memoryview(data)
    while view:
        written = os.pwrite(fd, view, position)
        view = view[written:]
        position += written
