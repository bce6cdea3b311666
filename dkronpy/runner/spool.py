"""The spool is the directory where a node keeps the output of executions until the leader has stored it. The runner
(the process that runs the jobs) writes the output, and the node's agent reads it."""

import errno
import hashlib
import logging
import os
import select
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.model.runs.output_marks import OutputMarks
from dkronpy.runner.added_masks import AddedMasks, has_mark
from dkronpy.runner.secret_values import SecretMask
from dkronpy.runner.slots import list_slots
from dkronpy.runner.system.output_file import OutputFile
from dkronpy.util.files.durable import replace_file

log = logging.getLogger(__name__)

#     id           a random id. A new disk gets a new id, so that dispatches meant for the old spool are recognised
#     starting     locked while a runner starts
#     runner.log   the runners' log
#     runner.died  why the last runner died, until the next one has started
#     out/<execution>/<offset>   an execution's output, starting at this byte
#     files/       the scripts and results of running executions, see `run_files.py`
#     archives/    the files that executions have left, and inbox/ those of their parents, see `archives.py`
#
# Each runner also has a slot, see `dkronpy.runner.slots`.
#
# An execution's output is split into files, its *segments*. The oldest segments are deleted, except for the beginning
# of the first. The short output of a short execution has no files: the runner *holds* it in memory, and writes it to
# its journal with the result.

SEGMENT_BYTES: Final = 1 << 20

MAX_SEGMENTS: Final = 2
"""The most segments of one output. With two, the spool always has the newest `SEGMENT_BYTES`."""

MAX_SEGMENTS_WITH_PROCESSORS: Final = 65
"""The limit for a job with processors, which forward all output. The leader may lag this far before they miss any."""

LARGE_SPOOL_BYTES: Final = (MAX_SEGMENTS_WITH_PROCESSORS - 1) * SEGMENT_BYTES
"""If the history keeps more of an output than this, the spool must keep all of it, see `SpoolOutput.keep_all`."""

_MAX_SEGMENTS_OF_WHOLE_OUTPUT: Final = 4 * MAX_SEGMENTS_WITH_PROCESSORS
"""Protects the disk from what is not slowed down: HTTP responses, and processes that a job has left behind."""

_UNRELEASED_SEGMENTS: Final = MAX_SEGMENTS_WITH_PROCESSORS // 2
"""The newest segments stay although they are stored. A runner that takes over computes the output's hash from them."""

MAX_INLINE_BYTES: Final = 8 << 10
"""The most bytes of output that a result carries with it."""

_MAX_DRAIN_BYTES: Final = 256 << 10  # After this much, the other executions get a turn.
_MIN_PIECE_BYTES: Final = 1 << 10
_SPLICE_UNSUPPORTED_ERRNOS: Final = frozenset({errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP, errno.EPERM})
"""How a file system, a kernel or a seccomp filter refuses `splice`."""


def spool_name(key: ExecutionKey) -> str:
    """Return an execution's name in the spool and the journal: a hash of its key, 32 hex digits."""
    return hashlib.blake2b(msgspec.msgpack.encode(key), digest_size=16).hexdigest()


def output_directory(spool: Path, name: str) -> str:
    """Return the directory of an execution's output. It exists once there is output."""
    return f"{spool}/out/{name}"


class Spool:
    def __init__(self, path: Path) -> None:
        """Open the spool, or create it. Raises: OSError."""
        self.path = path
        for directory in (path, path / "out"):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            directory.chmod(0o700)
        self.id = self._load_or_create_id()

    def list_outputs(self) -> list[str]:
        """Return the names of the executions that have output."""
        return os.listdir(self.path / "out")

    def create_output(self, name: str, *, processed: bool = False) -> SpoolOutput:
        max_segments = MAX_SEGMENTS_WITH_PROCESSORS if processed else MAX_SEGMENTS
        return SpoolOutput(output_directory(self.path, name), max_segments=max_segments)

    def resume_output(self, name: str) -> SpoolOutput:
        """Return the output of an execution that another runner started."""
        return SpoolOutput.resume(output_directory(self.path, name))

    def _load_or_create_id(self) -> str:
        path = self.path / "id"
        # Without a journal, the spool no longer knows what has started, so it must not keep its id.
        if path.exists() and any(slot.journal.exists() for slot in list_slots(self.path)):
            stored = path.read_bytes().strip()
            if stored.isalnum():
                return stored.decode()
            log.warning("%s is damaged, so the spool gets a new id", path)
        spool_id = os.urandom(8).hex()
        replace_file(path, spool_id + "\n")
        return spool_id


def format_note(text: str) -> bytes:
    """Return a line that dkron itself adds to the output of a job."""
    return f"dkron: {text}\n".encode(errors="replace")


class SpoolOutput:
    """The output of one execution, while it is written. Creates its files with the first byte that it doesn't hold."""

    def __init__(
        self, directory: Path | str, segment_bytes: int = SEGMENT_BYTES, max_segments: int = MAX_SEGMENTS
    ) -> None:
        self._directory = str(directory)
        self._max_segments = max_segments
        self._keeps_all = False
        self._segment_bytes = segment_bytes
        self._fd = -1
        self._segment_start = 0
        self._released_at = -1
        """The output's size at the last `release_file`."""
        self._hash = hashlib.sha256()
        self._hash_is_complete = True
        self._can_splice = True
        self._at_line_start = True
        self._marks: OutputMarks | None = OutputMarks()
        self.size = 0
        self.is_held = False
        """Whether the output is only in `tail`, and not in files."""
        self.tail = b""
        """The last `MAX_INLINE_BYTES` bytes, also if the disk had no room for them."""
        self.write_error = ""
        """The message that says why some output could not be written, or ""."""
        self._segments: list[int] = []
        self.copy: OutputFile | None = None
        """The file in the run's directory that has the output, too."""
        self.mask: SecretMask | None = None
        """Hides the execution's secrets. None if it has none."""
        self.on_mask_added: Callable[[], None] | None = None
        """Is called when the job first adds a value to the mask. With None, it can't add any."""
        self._added_masks: AddedMasks | None = None

    @classmethod
    def resume(cls, directory: Path | str, segment_bytes: int = SEGMENT_BYTES) -> SpoolOutput:
        """Continue an output that another runner began. It may keep as many segments as it has now."""
        output = cls(directory, segment_bytes)
        output._segments = list_segments(directory)
        output._marks = None
        if output._segments:
            output._load_segments(output._segments[-1])
        output._max_segments = max(len(output._segments), MAX_SEGMENTS)
        return output

    @property
    def inline_data(self) -> bytes:
        """The whole output if it is at most `MAX_INLINE_BYTES` bytes long, otherwise empty."""
        return self.tail if len(self.tail) == self.size else b""

    @property
    def piece_bytes(self) -> int:
        """How much to read before other executions get a turn. Each line of a secret makes masking slower."""
        searches = 0 if self.mask is None else self.mask.searches
        return max(_MAX_DRAIN_BYTES // max(searches, 1), _MIN_PIECE_BYTES)

    def keep_all(self) -> None:
        """Keep each segment until `release_output` deletes it. If one has to go earlier, `write_error` says so."""
        self._keeps_all = True
        self._max_segments = _MAX_SEGMENTS_OF_WHOLE_OUTPUT

    def must_wait_for_history(self) -> bool:
        """Return whether all output must be kept, and so much of it is not stored yet that the job has to wait."""
        if not self._keeps_all or len(self._segments) < MAX_SEGMENTS_WITH_PROCESSORS:
            return False
        self._segments = list_segments(self._directory)
        return len(self._segments) >= MAX_SEGMENTS_WITH_PROCESSORS

    def hold(self) -> None:
        """If there is no output yet, keep it in memory until it exceeds `MAX_INLINE_BYTES`, or until `spill`."""
        if not self.size:
            self.is_held = True

    def spill(self) -> None:
        """Write the held output to a file, and hold no more."""
        if self.is_held:
            self.is_held = False
            self.size = 0
            self._store(self.tail)

    def copy_to(self, directory: Path) -> None:
        """Also write the output to a file in the run's directory, beginning with the bytes that this file lacks."""
        try:
            self.copy = copy = OutputFile(directory)
        except FileNotFoundError:
            return  # the job has deleted its directory
        except OSError as error:
            log.warning("can't open %s: %s", error.filename, error.strerror)
            return
        offset = copy.size
        while offset < self.size:
            offset, data = read_output(self._directory, offset, _MAX_DRAIN_BYTES)
            if not data:
                return  # the spool has dropped it
            copy.append(data)
            offset += len(data)

    def drain(self, pipe: int, limit: int = _MAX_DRAIN_BYTES, *, may_hold: bool = False) -> bool:
        """Move at most `limit` bytes from `pipe` into the spool. Returns False once the pipe is empty and no process
        can write to it.

        The kernel moves the bytes, so none are lost if the runner dies between reading and writing, unless they have to
        be masked, or the system has no `splice`. A pipe that no process has open would die with the runner in any case,
        so with `may_hold` its bytes are held.
        """
        poller = select.poll()
        poller.register(pipe, select.POLLIN)
        while limit > 0:
            events = poller.poll(0)
            if not events or not events[0][1] & select.POLLIN:
                return not events
            if may_hold and events[0][1] & select.POLLHUP:
                self.hold()
            limit -= self._move(pipe, limit)
        return True

    def append(self, data: bytes) -> None:
        """Write output of the job."""
        if self.mask is None and not self._adds_mask(data):
            self._write(data)
            return
        mask = self.mask = self.mask or SecretMask(())
        if self._added_masks is None and self.on_mask_added is not None:
            self._added_masks = AddedMasks(self.tail, self.on_mask_added)
        self._write(mask.feed(data) if self._added_masks is None else self._added_masks.feed(data, mask))

    def _adds_mask(self, data: bytes) -> bool:
        return self.on_mask_added is not None and has_mark(self.tail, data)

    def _write(self, data: bytes) -> None:
        if not data:
            return
        if self.is_held and self.size + len(data) <= MAX_INLINE_BYTES:
            self.size += len(data)
        else:
            self.spill()
            self._store(data)
        self._track_output(data)

    def _store(self, data: bytes) -> None:
        """Append bytes to the segments. They count towards the size even if the disk has no room for them."""
        view = memoryview(data)
        while view:
            try:
                written = os.pwrite(self._open_segment(), view[: self._free_bytes], self.size - self._segment_start)
            except OSError as error:
                if self._make_room(error):
                    continue
                written = len(view)
            self.size += written
            view = view[written:]

    def cut_off(self) -> None:
        """End the job's output at a point that the job has not chosen, which may be in the middle of a secret."""
        if self.mask is not None:
            self._write(self.mask.cut_off())

    def add_note(self, text: str) -> None:
        """Add a line from dkron itself."""
        self.cut_off()
        self._write((b"" if self._at_line_start else b"\n") + format_note(text))

    def sha256(self) -> str:
        """Return the SHA-256 of all output in hex, or "" if a part was dropped before this runner took over."""
        return self._hash.hexdigest() if self._hash_is_complete else ""

    def encode_line_times(self) -> bytes:
        """Return the encoded times at which lines were written, or b"" if another runner began the output."""
        return b"" if self._marks is None else self._marks.encode()

    def close(self) -> None:
        self.on_mask_added = None
        if self.mask is not None:
            if self._added_masks is not None:
                self._write(self._added_masks.close(self.mask))
            self._write(self.mask.feed(b"", last=True))
        self._close_segment()
        if self.copy is not None:
            self.copy.close()

    def remove(self) -> None:
        """Delete the output from the disk."""
        self.close()
        if not self._segments:
            return
        for start in {0, *self._segments}:
            _delete_segment(self._directory, start)
        self._segments.clear()
        try:
            os.rmdir(self._directory)
        except OSError as error:  # a job may have put files there
            log.warning("can't delete the output of an execution: %s", error)

    def release_file(self) -> None:
        """Close the open file. Later output opens it again."""
        if self._fd >= 0:
            self._released_at = self.size
            self._close_segment()

    def _close_segment(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    @property
    def _free_bytes(self) -> int:
        return self._segment_start + self._segment_bytes - self.size

    def _move(self, pipe: int, limit: int) -> int:
        """Move bytes from `pipe` into the spool, and return how many."""
        try:
            if self.is_held or self.mask is not None or not self._can_splice:
                data = os.read(pipe, limit)
                self.append(data)
                return len(data)
            segment = self._open_segment()
            moved = os.splice(pipe, segment, min(self._free_bytes, limit), offset_dst=self.size - self._segment_start)
        except BlockingIOError:
            return 0  # another process has read the bytes
        except OSError as error:
            if error.errno in _SPLICE_UNSUPPORTED_ERRNOS:
                self._can_splice = False
                return 0
            if self._make_room(error):
                return 0
            # The bytes can't be stored, but must leave the pipe, or the job would block.
            data = os.read(pipe, limit)
        else:
            data = os.pread(self._fd, moved, self.size - self._segment_start)
            if self._adds_mask(data):
                os.ftruncate(self._fd, self.size - self._segment_start)
                self.append(data)
                return moved
        self.size += len(data)
        self._track_output(data)
        return len(data)

    def _open_segment(self) -> int:
        """Return the descriptor of the segment for the next byte. Begin a new segment if the current one is full."""
        if self._fd >= 0 and self._free_bytes > 0:
            return self._fd
        self._close_segment()
        if not self._segments:
            with suppress(FileExistsError):
                os.mkdir(self._directory, 0o700)
        start = self._segment_start if self.size == self._released_at and self._free_bytes > 0 else self.size
        self._fd = os.open(self._segment_path(start), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._segment_start = start
        if start not in self._segments:
            self._segments.append(start)
        if len(self._segments) > self._max_segments:
            self._drop_oldest("it came faster than the history could store it")
        return self._fd

    def _make_room(self, error: OSError) -> bool:
        """Handle a failed write. On a full disk, drop the copy or older output, and return True to try again.
        Otherwise the bytes are lost."""
        self._close_segment()
        if error.errno in {errno.ENOSPC, errno.EDQUOT}:
            if self.copy is not None:
                self.copy.truncate_and_close(error)
                self.copy = None
                return True
            if len(self._segments) > 1:
                self._drop_oldest(error.strerror)
                return True
        self._note_loss(self.size, error.strerror)
        return False

    def _drop_oldest(self, reason: str | None) -> None:
        start = self._segments.pop(0)
        path = self._segment_path(start)
        try:
            if not start and os.stat(path).st_size >= MAX_HEAD_BYTES:
                os.truncate(path, MAX_HEAD_BYTES)
            else:
                os.unlink(path)
        except FileNotFoundError:
            return  # the agent has released it
        if self._keeps_all:
            self._note_loss(start, reason)

    def _note_loss(self, offset: int, reason: str | None) -> None:
        if not self.write_error:
            log.error("can't keep the output of execution %s: %s", os.path.basename(self._directory), reason)
            self.write_error = f"some output after byte {offset} is missing: {reason}"

    def _segment_path(self, start: int) -> str:
        return f"{self._directory}/{start}"

    def _track_output(self, data: bytes) -> None:
        """Update the hash, the line times, the tail and the copy with new output."""
        if not data:
            return
        if self._marks is not None:
            self._marks.add(self._at_line_start + data.count(b"\n", 0, -1), int(time.time()))
        self._hash.update(data)
        self._at_line_start = data.endswith(b"\n")
        if self.copy is not None:
            self.copy.append(data)
        self.tail = (self.tail + data[-MAX_INLINE_BYTES:])[-MAX_INLINE_BYTES:]

    def _load_segments(self, last: int) -> None:
        """Rebuild the state from the segments on the disk, and reopen the `last` segment if it has room."""
        for start in self._segments:
            try:
                data = Path(self._segment_path(start)).read_bytes()
            except FileNotFoundError:
                continue  # the agent has just released it
            if start != self.size:
                self._hash_is_complete = False
                self.tail = b""
            self.size = start + len(data)
            self._track_output(data)
        if last and not self._segments[0] and not self._hash_is_complete:
            del self._segments[0]  # only its beginning is left, which stays
        if self._segment_bytes > self.size - last:
            self._fd = os.open(self._segment_path(last), os.O_RDWR | os.O_CLOEXEC)
            self._segment_start = last


def list_segments(directory: Path | str) -> list[int]:
    """Return the offsets at which the files of an output start, in ascending order."""
    try:
        return sorted(int(name) for name in os.listdir(directory) if name.isdecimal())
    except FileNotFoundError:
        return []


def release_output(directory: Path | str, stored: int) -> None:
    """Delete old segments that end within the first `stored` bytes, which the history has. The agent calls this, and so
    lets a job go on that waits for the history."""
    for start, end in pairwise(list_segments(directory)[: 1 - _UNRELEASED_SEGMENTS]):
        if end <= stored:
            _delete_segment(directory, start)


def _delete_segment(directory: Path | str, start: int) -> None:
    with suppress(FileNotFoundError):
        os.unlink(f"{directory}/{start}")


def read_output(directory: Path | str, offset: int, limit: int) -> tuple[int, bytes]:
    """Read at most `limit` bytes of an output from `offset`. Returns (the offset of the first byte, the bytes).

    If the byte at `offset` has been dropped, reading starts at the next one that is left. Returns (`offset`, b"") if
    there is none. The runner may be writing at the same time.
    """
    while True:
        for start in list_segments(directory):
            try:
                with open(f"{directory}/{start}", "rb", buffering=0) as file:
                    if start + os.fstat(file.fileno()).st_size <= offset:
                        continue
                    begin = max(start, offset)
                    return begin, os.pread(file.fileno(), limit, begin - start)
            except FileNotFoundError:
                break  # the runner has just dropped it
        else:
            return offset, b""
