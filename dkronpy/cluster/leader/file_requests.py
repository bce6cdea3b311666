"""Answers the nodes' requests to store an execution's files in the history, and to read those of its parents.

A node only gets at the files of the executions that it was given, and of their parents."""

import asyncio
from collections import deque
from typing import Final

from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.sessions import NodeSession
from dkronpy.core.model.job import Job, tried_definition
from dkronpy.core.model.nodes.messages import ArchiveRequest, ArchiveResponse
from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.core.model.runs.files import MAX_OPEN_REQUESTS, FilesError
from dkronpy.core.options.shell import read_files_limit
from dkronpy.core.planner.chains.sharing import without_private_data
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import format_size
from dkronpy.storage.history.archives import read_archive
from dkronpy.storage.history.contract import HistoryError, HistoryFullError, HistoryRejectedError
from dkronpy.storage.history.total_limit import TotalLimit
from dkronpy.util.tasks import start_critical_task

_WORKERS: Final = 3
"""Results wait behind the parts that are being written, so these must be few."""


class FileRequests:
    def __init__(self, resources: LeaderResources, scheduler: SchedulerState) -> None:
        self._resources = resources
        self._history = resources.history
        self._limit = resources.history_limit or TotalLimit(resources.history, None)
        self._scheduler = scheduler
        self._requests: dict[str, deque[tuple[NodeSession, ArchiveRequest]]] = {}
        """The newest requests of each node that wait. A node only sends more after it has given up the older ones."""
        self._nodes = asyncio.Queue[str]()
        """The nodes that have a request, in the order of their turns."""

    def add(self, session: NodeSession, request: ArchiveRequest) -> None:
        if session.node not in self._requests:
            self._requests[session.node] = deque(maxlen=MAX_OPEN_REQUESTS)
            self._nodes.put_nowait(session.node)
        self._requests[session.node].append((session, request))

    async def run(self) -> None:
        """Answer requests until cancelled."""
        async with asyncio.TaskGroup() as group:
            for _ in range(_WORKERS):
                start_critical_task(group, self._answer_requests(), "answering requests for files")

    async def _answer_requests(self) -> None:
        while True:
            node = await self._nodes.get()
            session, request = self._requests[node].popleft()
            if self._requests[node]:
                self._nodes.put_nowait(node)
            else:
                del self._requests[node]
            try:
                response = ArchiveResponse(
                    request.number, await (self._read if request.parent else self._store)(request)
                )
            except (FilesError, HistoryFullError, HistoryRejectedError) as error:
                response = ArchiveResponse(request.number, error=str(error), is_final=True)
            except HistoryError as error:
                response = ArchiveResponse(request.number, error=str(error))
            session.send(response)

    def _find_job(self, execution: Execution) -> Job | None:
        return self._scheduler.job_of(execution) or tried_definition(self._scheduler.state(execution.job))

    async def _read(self, request: ArchiveRequest) -> bytes:
        execution = self._scheduler.runs.execution(request.key)
        if execution is None or execution.state is not ExecutionState.DISPATCHED:
            raise FilesError("the run is not about to start")
        job = self._find_job(execution)
        assert request.parent is not None, "it is a read"
        parent, archive = request.parent
        named = () if job is None else files.list_parent_archives(without_private_data(execution, job))
        bundled_runs = [(name, one.run_id) for name, one in named if files.is_bundle(one)]
        if request.parent not in named and (parent, archive.run_id) not in bundled_runs:
            raise FilesError("the job was deleted, or may not read them")
        if any(rename.new == parent for rename in self._resources.mirror.open_renames.values()):
            raise HistoryError(f"{parent} is being renamed")
        is_in_store = any(run.run_id == archive.run_id for run in self._scheduler.runs.of_job(parent))
        try:
            return await read_archive(self._history, parent, archive, request.offset, request.offset + request.size)
        except FilesError as error:
            if is_in_store and files.is_bundle(archive):
                raise HistoryError(f"the history doesn't have all results of {parent} yet") from error
            raise

    async def _store(self, request: ArchiveRequest) -> bytes:
        if not self._history.keeps_files:
            raise FilesError(files.NO_FILES_IN_STORE)
        if (execution := self._scheduler.runs.execution(request.key)) is None:  # It may have been declared lost.
            await self._history.catch_up()
            execution = await self._history.get(*request.key)
        if execution is not None and execution.files_size:
            return b""  # The node has restarted before it heard that the result is stored.
        if execution is None or (execution.state.is_final and execution.state is not ExecutionState.LOST):
            raise FilesError("the run has been ended or deleted")
        job = self._find_job(execution)
        limit = read_files_limit({} if job is None else job.executor_config)
        if limit and request.offset + len(request.data) > limit + files.MAX_INDEX_BYTES:
            raise FilesError(f"its files exceed the files_limit of {format_size(limit)}")
        part = OutputChunk(*files.archive_key(request.key), request.offset, request.data)
        await self._limit.store_files(part, request.total)
        return b""
