"""The files that an execution leaves. They travel and are stored as one *archive*: their contents, then an index, then
the index's length.

The history keeps an archive like a second output of the execution, under `archive_key`, but never cuts it. So it is
replicated, backed up and dropped like any output.

A record has no room to name the archives of hundreds of nodes. It then names their *bundle*, which reads like an
archive, but only contains the list of them."""

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import accumulate
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ParentRun
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.core.model.runs.parent_variables import find_parent_variables

RETURN_FILES_VARIABLE: Final = "RETURN_FILES_DIR"
PARENT_FILES_VARIABLE: Final = "PARENT_FILES_DIR"
NO_FILES_PATH: Final = "/dev/null/no-files"
"""What `$PARENT_FILES_DIR` names if a run can't have its files. An empty directory would look like a result, and an
empty variable like the root. This path can never exist."""
MAX_FILES: Final = 1000
MAX_NAME_CHARS: Final = 500
MAX_INDEX_BYTES: Final = 1 << 20
MAX_PART_BYTES: Final = 1 << 20
"""An archive is sent, written and read in parts of at most this size."""
MAX_OPEN_REQUESTS: Final = 4
"""A node waits for the leader's answer to at most this many parts."""
NO_FILES_IN_STORE: Final = "the history `store` can't keep files: set the servers' history to a database"
_LENGTH_BYTES: Final = 4
_INVALID_CHARACTER_PATTERN: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
"""Finds control characters, and the surrogates with which Python reads a name that is not UTF-8."""

type RangeReader = Callable[[int, int], Awaitable[bytes]]
"""Returns the bytes [start, end) of an archive."""


class FilesError(Exception):
    """Files can't be kept or provided. Trying again does not help."""


class FilesConflictError(FilesError):
    """Two parents or nodes have left different files of one name."""


class FileEntry(msgspec.Struct, frozen=True, array_like=True):
    """A file or a symbolic link in an archive. `name` is its path within the directory."""

    name: str
    size: Annotated[int, msgspec.Meta(ge=0)]
    sha256: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    """For a link, that of `link`."""
    modes: tuple[Annotated[int, msgspec.Meta(ge=0, le=0o777)], ...] = ()
    """The permissions of each part of `name`. Archives of 0.5.0 have none."""
    link: str = ""
    """The path within the directory to which a link leads. The directory itself is `.`."""

    @property
    def mode(self) -> int:
        """The permissions for a copy without its directories. A file in a private directory is private."""
        *directories, mode = self.modes or (0o644,)
        for enter_bit, bits in ((0o010, 0o070), (0o001, 0o007)):
            if not all(directory & enter_bit for directory in directories):
                mode &= ~bits
        return mode


def archive_key(key: ExecutionKey) -> ExecutionKey:
    """Return the key of an execution's archive in the history. No execution has a negative attempt."""
    job, run_id, attempt, node = key
    return ExecutionKey(job, run_id, -1 - attempt, node)


def is_archive_key(key: ExecutionKey) -> bool:
    return key.attempt < 0


def list_parent_archives(execution: Execution) -> tuple[tuple[str, Archive], ...]:
    """Return the archives that the runs which have started this one have left or passed on, each with its job."""
    if execution.origin is None:
        return ()
    left = list_archives(execution.origin.parents)
    return tuple(dict.fromkeys((*left, *(execution.shared.files if execution.shared else ()))))


def needs_parent_files(config: Mapping[str, str]) -> bool:
    return PARENT_FILES_VARIABLE in find_parent_variables(config).needed


def list_archives(runs: Sequence[ParentRun]) -> tuple[tuple[str, Archive], ...]:
    """Return the archives that these runs have left, each with its job."""
    return tuple((archive.job or run.job, archive) for run in runs for archive in run.files)


def find_file_options(config: Mapping[str, str]) -> list[str]:
    """Return the options of a job's executor that name one of the two directories."""
    return [name for name, text in config.items() if RETURN_FILES_VARIABLE in text or PARENT_FILES_VARIABLE in text]


def describe_loss(reason: object) -> str:
    """Return the error of an execution whose files are not kept. `tells_of_lost_data` recognizes it."""
    return f"{RETURN_FILES_VARIABLE} is not kept: {reason}"


def has_lost_files(execution: Execution) -> bool:
    return not execution.files_size and describe_loss("") in execution.error


def check_name(name: str) -> None:
    """Raise FilesError unless the name is a plain path that stays within a directory."""
    is_plain = {"", ".", ".."}.isdisjoint(name.split("/"))
    if len(name) > MAX_NAME_CHARS or _INVALID_CHARACTER_PATTERN.search(name) or not is_plain:
        fix = f"use UTF-8 without control characters, and at most {MAX_NAME_CHARS} characters for a path"
        raise FilesError(f"{name[:80]!r} is no valid name: {fix}")


def encode_index(entries: Sequence[FileEntry]) -> bytes:
    """Return what follows the contents of these files in their archive. Raises FilesError."""
    index = msgspec.msgpack.encode(entries)
    if len(index) + _LENGTH_BYTES > MAX_INDEX_BYTES:
        raise FilesError("the paths of its files are too long together: pack them with tar")
    return index + len(index).to_bytes(_LENGTH_BYTES)


async def read_index(read: RangeReader, size: int) -> list[FileEntry]:
    """Return the files in an archive of `size` bytes. The node that has made it may be in a stranger's hands.
    Raises FilesError."""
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
        if entry.link not in ("", "."):
            check_name(entry.link)
    if len(entries) > MAX_FILES or sum(entry.size for entry in entries) != start:
        raise FilesError("they are damaged")
    return entries


def locate_files(entries: Sequence[FileEntry]) -> dict[str, tuple[FileEntry, int]]:
    """Return each file of an index by name, and where its content begins. A link stands for its file, if it has one."""
    offsets = accumulate((entry.size for entry in entries), initial=0)
    plain = {entry.name: (entry, offset) for entry, offset in zip(entries, offsets, strict=False) if not entry.link}
    return {entry.name: found for entry in entries if (found := plain.get(entry.link or entry.name))}


# ---- Bundles.


def bundle_archives(archives: Sequence[Archive]) -> Archive:
    """Return the bundle of all archives of a run's last attempts. No execution with files has the attempt 0."""
    return replace(archives[0], attempt=0, node="", size=len(encode_bundle(archives)))


def is_bundle(archive: Archive) -> bool:
    return not archive.attempt


def encode_bundle(archives: Sequence[Archive]) -> bytes:
    return msgspec.msgpack.encode(sorted((archive.node, archive.attempt, archive.size) for archive in archives))


async def unbundle(read: RangeReader, archive: Archive) -> list[Archive]:
    """Return the archives in a bundle, or else the archive itself."""
    if not is_bundle(archive):
        return [archive]
    members = msgspec.msgpack.decode(await read(0, archive.size), type=list[tuple[str, int, int]])
    return [replace(archive, node=node, attempt=attempt, size=size) for node, attempt, size in members]
