"""Moves files between a node and the leader, within their session.

A result is only reported once the history has its files, and an execution is only started once the node has checked all
of its parents' files. So no step starts with a file missing."""

import asyncio
import hashlib
import os
import shutil
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import aclosing, suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.node.archive_requests import ArchiveRequests
from dkronpy.core.model.nodes.messages import ArchiveRequest, Dispatch, ExecutionEnded
from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import Archive, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import FileEntry, FilesError
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name
from dkronpy.util.tasks import cancel_and_wait

_ABANDONED_SECONDS: Final = 3600.0
"""The runner takes the parents' files at once. Older ones belong to an execution that was never started."""


class FileTransfers:
    """`report` gets each result once its files are stored or lost."""

    def __init__(self, spool_dir: Path, requests: ArchiveRequests, report: Callable[[ExecutionEnded], None]) -> None:
        self._spool_dir = spool_dir
        self._requests = requests
        self._report = report
        self._uploads: dict[ExecutionKey, tuple[ExecutionEnded, asyncio.Task[None]]] = {}
        self._downloads: set[Path] = set()

    async def close(self) -> None:
        await cancel_and_wait(*(task for _, task in self._uploads.values()))

    # ---- the files that an execution has left

    def upload(self, result: ExecutionEnded) -> None:
        if result.key not in self._uploads:
            self._uploads[result.key] = result, asyncio.create_task(self._upload(result), name="sending files")

    def kill_upload(self, key: ExecutionKey) -> None:
        """End an execution that only waits for its files to be stored, if this is one."""
        if key in self._uploads:
            result, task = self._uploads.pop(key)
            task.cancel()
            self._report(_without_files(result, ExecutionState.KILLED, "killed on request"))

    async def _upload(self, result: ExecutionEnded) -> None:
        try:
            with archive_path(self._spool_dir, spool_name(result.key)).open("rb") as archive:
                build = partial(_build_store_request, result.key, archive.fileno())
                async for _ in self._requests.stream(build, result.files_size):
                    pass
        except (FilesError, OSError) as error:
            result = _without_files(result, ExecutionState.FAILED, error)
        del self._uploads[result.key]
        self._report(result)

    # ---- the files of an execution's parents

    async def download(self, dispatch: Dispatch) -> None:
        """Put the files of all parents where the runner expects them. Raises FilesError."""
        inbox = inbox_path(self._spool_dir, spool_name(dispatch.key))
        try:
            inbox.parent.mkdir(exist_ok=True)
            await asyncio.to_thread(self._delete_abandoned, inbox)
            directory = Path(tempfile.mkdtemp(dir=inbox.parent))
            self._downloads.add(directory)
            try:
                await self._download_all(dispatch, directory)
                directory.touch()  # noqa: ASYNC240
                directory.rename(inbox)  # noqa: ASYNC240
            finally:
                self._downloads.remove(directory)
                await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
        except OSError as error:
            raise FilesError(f"{files.PARENT_FILES_VARIABLE} can't be written: {error.strerror}") from error

    def _delete_abandoned(self, inbox: Path) -> None:
        for path in set(inbox.parent.iterdir()) - self._downloads:
            with suppress(FileNotFoundError):  # The runner has just taken it.
                if path == inbox or path.stat().st_mtime < time.time() - _ABANDONED_SECONDS:
                    shutil.rmtree(path)

    async def _download_all(self, dispatch: Dispatch, directory: Path) -> None:
        for parent in dispatch.parent_files:
            job, archive = parent
            build = partial(_build_read_request, dispatch.key, parent)
            try:
                entries = await files.read_index(partial(self._requests.move, build), archive.size)
                async with aclosing(self._requests.stream(build, sum(entry.size for entry in entries))) as parts:
                    await _unpack(parts, entries, directory)
            except FilesError as error:
                raise FilesError(f"can't get the files that {job} has left on {archive.node}: {error}") from error


def _build_store_request(key: ExecutionKey, archive: int, offset: int, size: int) -> ArchiveRequest:
    if not (data := os.pread(archive, size, offset)):
        raise FilesError("the node has lost a part of the files")
    return ArchiveRequest(key, offset, data)


def _build_read_request(key: ExecutionKey, parent: tuple[str, Archive], offset: int, size: int) -> ArchiveRequest:
    return ArchiveRequest(key, offset, parent=parent, size=size)


async def _unpack(parts: AsyncIterator[bytes], entries: Sequence[FileEntry], directory: Path) -> None:
    part = memoryview(b"")  # One part may hold many small files.
    for entry in entries:
        path = directory / entry.name
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            file = path.open("xb")
        except FileExistsError, NotADirectoryError:
            problem = f"another parent or node has left {entry.name!r}, too"
            raise FilesError(f"{problem}: give the files different names") from None
        digest = hashlib.sha256()
        with file:
            while left := entry.size - file.tell():
                part = part or memoryview(await anext(parts))
                digest.update(part[:left])
                part = part[file.write(part[:left]) :]
        if digest.hexdigest() != entry.sha256:
            raise FilesError(f"{entry.name!r} is damaged")


def _without_files(result: ExecutionEnded, state: ExecutionState, reason: object) -> ExecutionEnded:
    error = "; ".join(filter(None, (files.describe_loss(reason), result.error)))
    state = state if result.state is ExecutionState.SUCCESS else result.state
    return replace(result, state=state, error=error, files_size=0)
