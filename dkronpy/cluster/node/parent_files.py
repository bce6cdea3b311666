"""Fetches the archives of an execution's parents, and unpacks them into one directory. Any of them may come from a node
in a stranger's hands."""

import hashlib
import os
import stat
from collections.abc import AsyncIterator, Generator, Sequence
from contextlib import aclosing, contextmanager
from functools import partial
from pathlib import Path

from dkronpy.cluster.node.archive_requests import ArchiveRequests, RequestBuilder
from dkronpy.core.model.nodes.messages import ArchiveRequest, Dispatch
from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.files import FileEntry, FilesConflictError, FilesError
from dkronpy.core.model.runs.node_results import Archive

STALLED_SECONDS = 600.0
"""A download fails if nothing arrives for this long. One that is merely slow goes on."""


async def fetch_parent_files(requests: ArchiveRequests, dispatch: Dispatch, directory: Path) -> None:
    """Raises FilesError and OSError."""

    def ask_for(job: str, archive: Archive) -> RequestBuilder:
        return lambda offset, size: ArchiveRequest(dispatch.key, offset, parent=(job, archive), size=size)

    move = partial(requests.move, stalled_seconds=STALLED_SECONDS)
    unpacked: list[tuple[str, Archive, list[FileEntry]]] = []
    seen: dict[str, tuple[str, str]] = {}
    for job, named in dispatch.parent_files:
        with _blaming(job, named):
            archives = await files.unbundle(partial(move, ask_for(job, named)), named)
        for archive in archives:
            with _blaming(job, archive):
                entries = await files.read_index(partial(move, ask_for(job, archive)), archive.size)
                size = sum(entry.size for entry in entries)
                async with aclosing(requests.stream(ask_for(job, archive), size, STALLED_SECONDS)) as parts:
                    await _write_files(parts, [entry for entry in entries if not entry.link], directory, seen)
            unpacked.append((job, archive, entries))
    for job, archive, entries in unpacked:  # Links come last, so that nothing is written through one.
        with _blaming(job, archive):
            _create_links([entry for entry in entries if entry.link and _is_new(entry, seen)], directory)
    _set_modes([entry for _, _, entries in unpacked for entry in entries], directory)


@contextmanager
def _blaming(job: str, archive: Archive) -> Generator[None]:
    try:
        yield
    except FilesError as error:
        where = f" on {archive.node}" if archive.node else ""
        raise type(error)(f"can't get the files that {job} has left{where}: {error}") from error


@contextmanager
def _creating(entry: FileEntry, directory: Path) -> Generator[Path]:
    """Yield the path at which to create an entry. Raises FilesError if something else is in the way."""
    path = directory / entry.name
    try:
        if any((directory / parent).is_symlink() for parent in Path(entry.name).parents):
            raise NotADirectoryError
        path.parent.mkdir(parents=True, exist_ok=True)
        yield path
    except FileExistsError, NotADirectoryError:
        problem = f"another parent or node has left a different {entry.name!r}"
        raise FilesConflictError(f"{problem}: give the files different names") from None


def _is_new(entry: FileEntry, seen: dict[str, tuple[str, str]]) -> bool:
    """Equal files from two branches are one file."""
    is_new = seen.get(entry.name) != (entry.sha256, entry.link)
    seen[entry.name] = entry.sha256, entry.link
    return is_new


async def _write_files(
    parts: AsyncIterator[bytes], entries: Sequence[FileEntry], directory: Path, seen: dict[str, tuple[str, str]]
) -> None:
    part = memoryview(b"")  # One part may hold many small files.
    for entry in entries:
        digest = hashlib.sha256()
        with _creating(entry, directory) as path, path.open("xb" if _is_new(entry, seen) else "wb") as file:
            while left := entry.size - file.tell():
                part = part or memoryview(await anext(parts))
                digest.update(part[:left])
                part = part[file.write(part[:left]) :]
        if digest.hexdigest() != entry.sha256:
            raise FilesError(f"{entry.name!r} is damaged")


def _create_links(entries: Sequence[FileEntry], directory: Path) -> None:
    for entry in entries:
        with _creating(entry, directory) as path:
            path.symlink_to(os.path.relpath(directory / entry.link, path.parent))


def _set_modes(entries: Sequence[FileEntry], directory: Path) -> None:
    """A path that several parents have left only gets the permissions that all of them have given it."""
    modes: dict[Path, int] = {}
    for entry in entries:
        path = directory
        for part, mode in zip(entry.name.split("/"), entry.modes, strict=False):
            path /= part
            modes[path] = modes.get(path, mode) & mode
    for path, mode in modes.items():
        if not path.is_symlink():  # The runner has to move and delete it all.
            path.chmod(mode | (stat.S_IRWXU if path.is_dir() else stat.S_IRUSR))
