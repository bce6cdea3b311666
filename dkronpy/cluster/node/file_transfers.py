"""Moves files between a node and the leader, within their session.

A result is only reported once the history has its files, and an execution is only started once the node has checked all
of its parents' files. So no step starts with a file missing."""

import asyncio
import hashlib
import logging
import shutil
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.nodes.messages import ArchiveRequest, ArchiveResponse, Dispatch, ExecutionEnded, ExecutionKey
from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import Archive, ExecutionState
from dkronpy.core.model.runs.files import MAX_PART_BYTES, FileEntry, FilesError
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name
from dkronpy.util.backoff import Backoff
from dkronpy.util.tasks import cancel_and_wait

log = logging.getLogger(__name__)

_MIN_PART_BYTES: Final = 64 << 10
_SLOW_PART_SECONDS: Final = 1.0
"""Parts shrink on a slow line, because the session's pings and start leases wait behind them."""
_FIRST_RETRY_SECONDS: Final = 0.1
_MAX_RETRY_SECONDS: Final = 5.0
_ABANDONED_SECONDS: Final = 3600.0
"""The runner takes the parents' files at once. Older ones belong to an execution that was never started."""


class FileTransfers:
    """All transfers take turns, one part at a time. `report` gets each result once its files are stored or lost."""

    def __init__(
        self, spool_dir: Path, send: Callable[[ArchiveRequest], None], report: Callable[[ExecutionEnded], None]
    ) -> None:
        self._spool_dir = spool_dir
        self._send = send
        self._report = report
        self._uploads: dict[ExecutionKey, tuple[ExecutionEnded, asyncio.Task[None]]] = {}
        self._downloads: set[Path] = set()
        self._turn = asyncio.Lock()
        self._has_session = asyncio.Event()
        self._is_leader_old = False
        self._number = 0
        self._responses = asyncio.Queue[ArchiveResponse]()
        self._part_bytes = _MIN_PART_BYTES

    def on_session_start(self, protocol_level: int) -> None:
        self._is_leader_old = protocol_level < 2
        self._has_session.set()

    def on_session_end(self) -> None:
        self._has_session.clear()
        self._part_bytes = _MIN_PART_BYTES
        self.receive(ArchiveResponse(self._number, error="the session has ended"))

    def receive(self, response: ArchiveResponse) -> None:
        if self._turn.locked():
            self._responses.put_nowait(response)

    async def close(self) -> None:
        await cancel_and_wait(*(task for _, task in self._uploads.values()))

    async def _ask(self, request: ArchiveRequest) -> bytes:
        """Repeat a request until a leader has carried it out, and return the answer's data. Raises FilesError."""
        backoff = Backoff(_FIRST_RETRY_SECONDS, _MAX_RETRY_SECONDS)
        while True:
            async with self._turn:
                while not self._has_session.is_set():
                    await self._has_session.wait()
                if self._is_leader_old:
                    raise FilesError("the leader runs 0.4.0: upgrade all servers")
                self._number += 1
                sent_at = time.monotonic()
                self._send(replace(request, number=self._number))
                while (response := await self._responses.get()).number != self._number:
                    log.debug("ignored the answer to a request for files that was given up")
            if not response.error:
                self._adapt_part_size(len(request.data) + request.size, time.monotonic() - sent_at)
                return response.data
            if response.is_final:
                raise FilesError(response.error)
            log.info("files have to wait: %s", response.error, extra={"job": request.key[0]})
            await asyncio.sleep(backoff.next_delay())

    def _adapt_part_size(self, size: int, seconds: float) -> None:
        if seconds > _SLOW_PART_SECONDS:
            self._part_bytes = max(self._part_bytes // 2, _MIN_PART_BYTES)
        elif seconds < _SLOW_PART_SECONDS / 2 and size == self._part_bytes:
            self._part_bytes = min(self._part_bytes * 2, MAX_PART_BYTES)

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
                while (offset := archive.tell()) < result.files_size:
                    if not (data := archive.read(self._part_bytes)):
                        raise FilesError("the node has lost a part of the files")
                    await self._ask(ArchiveRequest(result.key, offset, data))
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
            try:
                entries = await files.read_index(partial(self._read, dispatch.key, parent), archive.size)
                await self._unpack(dispatch.key, parent, entries, directory)
            except FilesError as error:
                raise FilesError(f"can't get the files that {job} has left on {archive.node}: {error}") from error

    async def _read(self, key: ExecutionKey, parent: tuple[str, Archive], start: int, end: int) -> bytes:
        parts: list[bytes] = []
        while start < end:
            size = min(end - start, self._part_bytes)
            parts.append(await self._ask(ArchiveRequest(key, start, parent=parent, size=size)))
            start += size
        return b"".join(parts)

    async def _unpack(
        self, key: ExecutionKey, parent: tuple[str, Archive], entries: Sequence[FileEntry], directory: Path
    ) -> None:
        total = sum(entry.size for entry in entries)
        part = memoryview(b"")  # One part may hold many small files.
        for entry, position in files.with_offsets(entries):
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
                    if not part:
                        start = position + file.tell()
                        part = memoryview(await self._read(key, parent, start, min(start + self._part_bytes, total)))
                    digest.update(part[:left])
                    part = part[file.write(part[:left]) :]
            if digest.hexdigest() != entry.sha256:
                raise FilesError(f"{entry.name!r} is damaged")


def _without_files(result: ExecutionEnded, state: ExecutionState, reason: object) -> ExecutionEnded:
    error = "; ".join(filter(None, (files.describe_loss(reason), result.error)))
    state = state if result.state is ExecutionState.SUCCESS else result.state
    return replace(result, state=state, error=error, files_size=0)
