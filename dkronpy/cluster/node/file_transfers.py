"""Moves files between a node and the leader, within their session.

A result is only reported once the history has its files, and an execution is only started once the node has checked all
of its parents' files. So no step starts with a file missing."""

import asyncio
import logging
import os
import shutil
import tempfile
import uuid
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.node.archive_requests import ArchiveRequests
from dkronpy.cluster.node.parent_files import fetch_parent_files
from dkronpy.core.model.nodes.messages import ArchiveRequest, Dispatch, ExecutionEnded
from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import FilesError
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name
from dkronpy.util.tasks import cancel_and_wait, shielded

log = logging.getLogger(__name__)

_ABANDONED_SECONDS: Final = 600.0
"""The runner takes the parents' files at once. Older ones belong to an execution that was never started."""
_PARTIAL_PREFIX: Final = "tmp"


class FileTransfers:
    """`report` gets each result once its files are stored or lost."""

    def __init__(self, spool_dir: Path, requests: ArchiveRequests, report: Callable[[ExecutionEnded], None]) -> None:
        self._spool_dir = spool_dir
        self._requests = requests
        self._report = report
        self._uploads: dict[ExecutionKey, tuple[ExecutionEnded, asyncio.Task[None]]] = {}
        self._downloads: dict[ExecutionKey, asyncio.Task[None]] = {}

    def open(self) -> None:
        """Delete the downloads that an earlier agent has left. Its runner may still be taking the complete ones."""
        for path in inbox_path(self._spool_dir, "").glob("*"):
            delay = 0 if path.name.startswith(_PARTIAL_PREFIX) else _ABANDONED_SECONDS
            asyncio.get_running_loop().call_later(delay, _discard, path)

    async def close(self) -> None:
        await cancel_and_wait(*(task for _, task in self._uploads.values()), *self._downloads.values())

    # ---- the files that an execution has left

    def upload(self, result: ExecutionEnded) -> None:
        if result.key not in self._uploads:
            self._uploads[result.key] = result, asyncio.create_task(self._upload(result), name="sending files")

    def kill_upload(self, key: ExecutionKey) -> None:
        """End an execution that only waits for its files to be stored, if this is one."""
        if key in self._uploads:
            result, task = self._uploads.pop(key)
            task.cancel()
            state = ExecutionState.KILLED if result.state is ExecutionState.SUCCESS else result.state
            self._report(_without_files(replace(result, state=state), "killed on request"))

    async def _upload(self, result: ExecutionEnded) -> None:
        try:
            with archive_path(self._spool_dir, spool_name(result.key)).open("rb") as archive:
                build = partial(_build_store_request, result, archive.fileno())
                async for _ in self._requests.stream(build, result.files_size):
                    pass
        except (FilesError, OSError) as error:
            result = _without_files(result, error)
        del self._uploads[result.key]
        self._report(result)

    # ---- the files of an execution's parents

    async def download(self, dispatch: Dispatch) -> None:
        """Put the files of all parents where the runner expects them. A cancellation doesn't end the download, because
        the leader repeats the dispatch in the next session. Raises FilesError."""
        key = dispatch.key
        task = self._downloads.get(key)
        if task is None or (task.done() and not self._inbox(key).exists()):
            task = self._downloads[key] = asyncio.create_task(self._download(dispatch), name="fetching files")
            task.add_done_callback(partial(self._on_download_end, key))
        await shielded(task)

    def kill_download(self, key: ExecutionKey) -> None:
        """Delete what has been fetched for an execution that will not start."""
        if key in self._downloads:
            self._downloads.pop(key).cancel()
            _discard(self._inbox(key))

    def _on_download_end(self, key: ExecutionKey, task: asyncio.Task[None]) -> None:
        def forget() -> None:
            if self._downloads.get(key) is task:
                self.kill_download(key)

        if not task.cancelled():
            asyncio.get_running_loop().call_later(0 if task.exception() else _ABANDONED_SECONDS, forget)

    def _inbox(self, key: ExecutionKey) -> Path:
        return inbox_path(self._spool_dir, spool_name(key))

    async def _download(self, dispatch: Dispatch) -> None:
        inbox = self._inbox(dispatch.key)
        try:
            inbox.parent.mkdir(exist_ok=True)
            directory = Path(tempfile.mkdtemp(prefix=_PARTIAL_PREFIX, dir=inbox.parent))
            try:
                await fetch_parent_files(self._requests, dispatch, directory)
                _discard(inbox)
                directory.rename(inbox)  # noqa: ASYNC240
            finally:
                await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
        except OSError as error:
            raise FilesError(f"{files.PARENT_FILES_VARIABLE} can't be written: {error.strerror}") from error


def _discard(path: Path) -> None:
    """Delete a directory in the background. It first loses its name, so that the runner never takes a part of it."""
    try:
        doomed = path.rename(path.with_name(f"{_PARTIAL_PREFIX}{uuid.uuid4().hex}"))
    except FileNotFoundError:  # The runner has taken it.
        return
    except OSError as error:
        log.warning("can't delete %s: %s", path, error.strerror)
        return
    asyncio.get_running_loop().run_in_executor(None, partial(shutil.rmtree, doomed, ignore_errors=True))


def _build_store_request(result: ExecutionEnded, archive: int, offset: int, size: int) -> ArchiveRequest:
    if not (data := os.pread(archive, size, offset)):
        raise FilesError("the node has lost a part of the files")
    return ArchiveRequest(result.key, offset, data, total=result.files_size)


def _without_files(result: ExecutionEnded, reason: object) -> ExecutionEnded:
    """The state stays: the leader fails the execution, but doesn't repeat a command that has succeeded."""
    return replace(result, error="; ".join(filter(None, (files.describe_loss(reason), result.error))), files_size=0)
