"""Packs the files that a job has left into an archive in the spool, from which the agent sends them to the leader."""

import hashlib
import os
import stat
from collections import Counter
from collections.abc import Generator
from contextlib import closing, suppress
from itertools import islice
from pathlib import Path
from typing import BinaryIO, Final

from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.files import MAX_FILES, FileEntry, FilesError
from dkronpy.core.values.units import format_size
from dkronpy.runner.system.capabilities import as_owner

_OPEN_FLAGS: Final = os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC
_LINK_FLAGS: Final = os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC


def archive_path(spool: Path, name: str) -> Path:
    """Return where an execution's archive waits until its result is acknowledged."""
    return spool / "archives" / name


def inbox_path(spool: Path, name: str) -> Path:
    """Return the directory into which the agent puts the files of an execution's parents, before it is started."""
    return spool / "inbox" / name


def pack(directory: str, path: Path, limit: int) -> tuple[int, str]:
    """Write an archive of at most `limit` bytes of files; 0 means no limit. Return its size, which is 0 if there are no
    files, and why they are not kept. This is too slow for the event loop."""
    if not os.path.lexists(directory):
        return 0, ""
    problem = ""
    try:
        path.parent.mkdir(exist_ok=True)
        with path.open("wb") as archive, as_owner(directory):
            if entries := _copy_files(directory, archive, limit):
                archive.write(files.encode_index(entries))
                return archive.tell(), ""
    except FilesError as error:
        problem = files.describe_loss(error)
    except OSError as error:
        problem = files.describe_loss(f"{error.filename or path}: {error.strerror}")
    with suppress(OSError):
        path.unlink()
    return 0, problem


def _copy_files(directory: str, archive: BinaryIO, limit: int) -> list[FileEntry]:
    entries: list[FileEntry] = []
    owner = os.lstat(directory).st_uid
    modes: dict[str, tuple[int, ...]] = {}
    inodes: dict[str, os.stat_result] = {}
    with closing(_walk(directory, None, "")) as tree:
        for count, (name, descriptor) in enumerate(tree):
            if count > MAX_FILES:
                raise FilesError(f"it has more than {MAX_FILES} files and directories: pack them with tar")
            status = os.fstat(descriptor)
            modes[name] = (*modes[os.path.dirname(name)], status.st_mode & 0o777) if name else ()
            if stat.S_ISDIR(status.st_mode):
                continue
            if stat.S_ISLNK(status.st_mode):
                target = _resolve_link(directory, name)
                entries.append(FileEntry(name, 0, hashlib.sha256(target.encode()).hexdigest(), modes[name], target))
                continue
            if not stat.S_ISREG(status.st_mode):
                raise FilesError(f"{name!r} was replaced: wait for all processes before the job ends")
            # A user can move files that they can't read, and a runner that is root would read them.
            if owner not in (os.getuid(), status.st_uid) and not status.st_mode & stat.S_IROTH:
                raise FilesError(f"{name!r} belongs to another user: leave a copy")
            if limit and archive.tell() + status.st_size > limit:
                raise FilesError(f"its files exceed the files_limit of {format_size(limit)}: raise it, or leave less")
            inodes[name] = status
            entries.append(FileEntry(name, status.st_size, _copy_file(name, descriptor, status, archive), modes[name]))
    names_per_inode = Counter(status.st_ino for status in inodes.values())
    for name, status in inodes.items():
        if status.st_nlink > names_per_inode[status.st_ino]:
            raise FilesError(f"{name!r} is a hard link to a file outside the directory: leave a copy")
    return entries


def _resolve_link(directory: str, name: str) -> str:
    """Return the path within the directory to which a link leads, which need not exist. Raises FilesError."""
    root = Path(directory).resolve()
    if not (path := (root / name).resolve()).is_relative_to(root):
        raise FilesError(f"{name!r} is a link that leads out of the directory: leave a copy")
    if (target := str(path.relative_to(root))) != ".":
        files.check_name(target)
    return target


def _walk(path: str, parent: int | None, name: str) -> Generator[tuple[str, int]]:
    """Yield the name and a descriptor of a directory, file or link, and of all that is in it. Never follows a link."""
    kind = stat.S_IFMT(os.lstat(path, dir_fd=parent).st_mode)
    if not name and kind != stat.S_IFDIR:
        raise FilesError("it is a link or a file: leave the directory in place")
    if kind not in (stat.S_IFDIR, stat.S_IFREG, stat.S_IFLNK):
        raise FilesError(f"{name!r} is a device, a pipe or a socket: leave only files, directories and links")
    descriptor = os.open(path, _LINK_FLAGS if kind == stat.S_IFLNK else _OPEN_FLAGS, dir_fd=parent)
    try:
        yield name, descriptor
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            with os.scandir(descriptor) as listing:
                children = sorted(entry.name for entry in islice(listing, MAX_FILES + 1))
            for child in children:
                files.check_name(child_name := os.path.join(name, child))
                yield from _walk(child, descriptor, child_name)
    finally:
        os.close(descriptor)


def _copy_file(name: str, descriptor: int, before: os.stat_result, archive: BinaryIO) -> str:
    """Append a file to the archive, and return its digest."""
    digest = hashlib.sha256()
    left = before.st_size
    while data := os.read(descriptor, min(left, files.MAX_PART_BYTES)):
        digest.update(data)
        left -= archive.write(data)
    after = os.fstat(descriptor)
    if left or (after.st_size, after.st_mtime_ns) != (before.st_size, before.st_mtime_ns):
        raise FilesError(f"{name!r} was still being written: wait for all processes before the job ends")
    return digest.hexdigest()
