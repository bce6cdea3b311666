"""The files that an execution leaves. They travel and are stored as one *archive*: their contents, then an index, then
the index's length.

The history keeps an archive like a second output of the execution, under `archive_key`, but never cuts it. So it is
replicated, backed up and dropped like any output."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Annotated, Final

import msgspec

from dkronpy.core.model.runs.execution import Archive, Execution, ExecutionKey

RETURN_FILES_VARIABLE: Final = "RETURN_FILES_DIR"
PARENT_FILES_VARIABLE: Final = "PARENT_FILES_DIR"
MAX_FILES: Final = 1000
MAX_NAME_CHARS: Final = 200
MAX_INDEX_BYTES: Final = 1 << 20
MAX_PART_BYTES: Final = 1 << 20
"""An archive is sent, written and read in parts of at most this size."""
MAX_OPEN_REQUESTS: Final = 4
"""A node waits for the leader's answer to at most this many parts."""
NO_FILES_IN_STORE: Final = "the history `store` can't keep files: set the servers' history to a database"
_LENGTH_BYTES: Final = 4


class FilesError(Exception):
    """Files can't be kept or provided. Trying again does not help."""


class FileEntry(msgspec.Struct, frozen=True, array_like=True):
    """A file in an archive. `name` is its path within the directory."""

    name: str
    size: Annotated[int, msgspec.Meta(ge=0)]
    sha256: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]


def archive_key(key: ExecutionKey) -> ExecutionKey:
    """Return the key of an execution's archive in the history. No execution has a negative attempt."""
    job, run_id, attempt, node = key
    return ExecutionKey(job, run_id, -1 - attempt, node)


def is_archive_key(key: ExecutionKey) -> bool:
    return key.attempt < 0


def list_parent_archives(execution: Execution) -> tuple[tuple[str, Archive], ...]:
    """Return the archives of the runs that have started this one, each with its job."""
    if execution.origin is None:
        return ()
    return tuple((run.job, archive) for run in execution.origin.parents for archive in run.files)


def find_file_options(config: Mapping[str, str]) -> list[str]:
    """Return the options of a job's executor that name one of the two directories."""
    return [name for name, text in config.items() if RETURN_FILES_VARIABLE in text or PARENT_FILES_VARIABLE in text]


def describe_loss(reason: object) -> str:
    """Return the error of an execution whose files are not kept. `tells_of_lost_data` recognizes it."""
    return f"{RETURN_FILES_VARIABLE} is not kept: {reason}"


def check_name(name: str) -> None:
    """Raise FilesError unless the name is a plain path that stays within a directory."""
    if len(name) > MAX_NAME_CHARS or not name.isprintable() or not {"", ".", ".."}.isdisjoint(name.split("/")):
        fix = f"use UTF-8, and at most {MAX_NAME_CHARS} printable characters"
        raise FilesError(f"{name[:80]!r} is no valid name: {fix}")


def encode_index(entries: Sequence[FileEntry]) -> bytes:
    """Return what follows the contents of these files in their archive."""
    index = msgspec.msgpack.encode(entries)
    return index + len(index).to_bytes(_LENGTH_BYTES)


async def read_index(read: Callable[[int, int], Awaitable[bytes]], size: int) -> list[FileEntry]:
    """Return the files in an archive of `size` bytes. `read(start, end)` returns a range of it. The node that has made
    the archive may be in a stranger's hands. Raises FilesError."""
    end = max(size - _LENGTH_BYTES, 0)
    start = end - int.from_bytes(await read(end, size))
    if start < max(end - MAX_INDEX_BYTES, 0):
        raise FilesError("they are damaged")
    try:
        entries = msgspec.msgpack.decode(await read(start, end), type=list[FileEntry])
    except ValueError as error:
        raise FilesError("they are damaged") from error
    for entry in entries:
        check_name(entry.name)
    if len(entries) > MAX_FILES or sum(entry.size for entry in entries) != start:
        raise FilesError("they are damaged")
    return entries


def with_offsets(entries: Sequence[FileEntry]) -> Iterator[tuple[FileEntry, int]]:
    """Yield each file of an index, and where its content begins."""
    offset = 0
    for entry in entries:
        yield entry, offset
        offset += entry.size
