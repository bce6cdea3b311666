"""The routes that list and download the files of an execution."""

import hashlib
import logging
from collections.abc import Generator
from contextlib import contextmanager
from functools import partial
from typing import Annotated
from urllib.parse import quote

import msgspec
from aiohttp.web import Request, StreamResponse
from msgspec.structs import replace

from dkronpy.api.base.describe import STRING, MediaTypes
from dkronpy.api.base.parameters import JobName
from dkronpy.api.base.query import Alias, QueryText, SwitchFlag
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Int64
from dkronpy.api.runs.executions import ExecutionId, require_execution
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.model.runs.files import MAX_PART_BYTES, FileEntry, FilesError
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.storage.history.archives import read_archive
from dkronpy.storage.history.contract import HistoryError

log = logging.getLogger(__name__)

_FileName = Annotated[QueryText, Alias("name")]
_FileResponse = Annotated[StreamResponse, MediaTypes({"application/octet-stream": STRING})]


class RunFileSchema(msgspec.Struct, frozen=True):
    """A file that an execution has left in `$RETURN_FILES_DIR`."""

    job_name: str
    execution_id: str
    name: str
    """Its path within that directory."""
    size: Int64
    sha256: str
    mode: int
    """Its permissions, as `chmod` takes them. 420 is `rw-r--r--`."""


class FileRoutes(ContextResource, tag="executions"):
    @route("GET /v1/jobs/{job}/executions/{execution}/files", Permission.OUTPUT, errors=[410, 503])
    async def list_files(
        self, request: Request, name: JobName, id: ExecutionId, parents: SwitchFlag
    ) -> list[RunFileSchema]:
        """The files that an execution has left. A link is listed like the file to which it leads.

        parents: List the files of the runs that have started it instead, as far as you may read their output."""
        execution = await require_execution(self._context, request, name, id)
        if parents:
            archives = files.list_parent_archives(execution)
            hidden = self._visibility_of(request).with_hidden_output(job for job, _ in archives)
            archives = [(job, archive) for job, archive in archives if job not in hidden]
        else:
            archives = [(execution.job, execution.archive)] if execution.archive else ()
        return [
            RunFileSchema(job, execution_id(one.run_id, one.attempt, one.node), name, file.size, file.sha256, file.mode)
            for job, named in archives
            for one in await self._unbundle(job, named)
            for name, (file, _) in files.locate_files(await self._read_index(job, one)).items()
        ]

    @route("GET /v1/jobs/{job}/executions/{execution}/file", Permission.OUTPUT, errors=[410, 503])
    async def download_file(self, request: Request, name: JobName, id: ExecutionId, path: _FileName) -> _FileResponse:
        """Download a file that an execution has left.

        name: The file's name, as the list has it."""
        execution = await require_execution(self._context, request, name, id)
        if (archive := execution.archive) is not None:
            located = files.locate_files(await self._read_index(execution.job, archive))
            if path in located:
                entry, start = located[path]
                return await self._send(request, execution.job, archive, replace(entry, name=path), start)
        raise HttpError(404, f"this execution has left no file {path[:80]!r}")

    async def _read_index(self, job: str, archive: Archive) -> list[FileEntry]:
        with self._reading(job, archive) as read:
            return await files.read_index(read, archive.size)

    async def _unbundle(self, job: str, archive: Archive) -> list[Archive]:
        with self._reading(job, archive) as read:
            return await files.unbundle(read, archive)

    @contextmanager
    def _reading(self, job: str, archive: Archive) -> Generator[files.RangeReader]:
        try:
            yield partial(read_archive, self._history, job, archive)
        except FilesError as error:
            self._context.check_not_moving(archive.run_id, job)
            raise HttpError(410, f"can't read the files of {job}: {error}") from None

    async def _send(self, request: Request, job: str, archive: Archive, entry: FileEntry, start: int) -> StreamResponse:
        # Whatever the file holds, a browser must only save it: as a page it could act with the user's rights.
        headers = {
            "Content-Type": "application/octet-stream",
            "Content-Disposition": f"attachment; filename*=UTF-8''{quote(entry.name.rpartition('/')[2], safe='')}",
            "Content-Length": str(entry.size),
            "Content-Security-Policy": "sandbox; default-src 'none'",
            "X-Content-Type-Options": "nosniff",
        }
        response = StreamResponse(headers=headers)
        await self._context.streams.begin(request, response)
        digest = hashlib.sha256()
        end = start if request.method == "HEAD" else start + entry.size
        try:
            for offset in range(start, end, MAX_PART_BYTES):
                data = await read_archive(self._history, job, archive, offset, min(offset + MAX_PART_BYTES, end))
                digest.update(data)
                if offset + len(data) == end and digest.hexdigest() != entry.sha256:
                    raise FilesError("it is damaged")
                await response.write(data)
        except (FilesError, HistoryError) as error:  # It is too late for a status. The client misses the end.
            log.warning("can't send the rest of a file: %s", error, extra={"job": job})
            if request.transport is not None:
                request.transport.abort()
        return response
