"""Writes results and output to the history in batches, and repeats each write until it succeeds."""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice

import msgspec

from dkronpy.core.model.nodes.messages import ExecutionEnded, Inventory, KillExecution
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.core.planner.results.executions import MAX_ERROR_CHARS, adds_to_result, find_never_started, with_result
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history import contract
from dkronpy.storage.history.contract import ExecutionQuery, History, HistoryError, HistoryFullError
from dkronpy.util.backoff import Backoff

log = logging.getLogger(__name__)

MAX_BATCH_ITEMS = 500
MAX_BATCH_BYTES = 2_000_000
MAX_LATE_REPORTS_PER_BATCH = 100
"""These batches are smaller, because each late report needs a read."""
PAUSE_PER_RESULT_SECONDS = 0.005
MAX_PAUSE_SECONDS = 0.2
"""After a batch with several results, more are likely to follow. The writer lets them gather, because each batch costs
every server flushes to its disk. So batches grow from 200 runs a second on, and single runs don't wait."""
_MAX_BYTES_BEFORE_PAUSE = 256_000
"""A batch with more output is not followed by a pause, because nodes wait for its acknowledgement to send more."""
FIRST_RETRY_SECONDS = 0.05
MAX_RETRY_SECONDS = 5.0
FAULT_AFTER_SECONDS = 120.0
"""A shorter outage of the history is not a fault, because it only delays results, not scheduling."""


@dataclass(frozen=True, slots=True)
class StoredBatch:
    """What a write has added to the history."""

    executions: Sequence[Execution]
    reported: Sequence[ExecutionKey]
    """The executions whose result came from their node, and can be acknowledged. An execution that the leader has
    declared lost is not listed, because its node may still report the real result."""
    output: Sequence[tuple[ExecutionKey, int]]
    """The output of executions, up to an offset in bytes."""


@dataclass(frozen=True, slots=True)
class _PendingInventory:
    node: str
    inventory: Inventory
    at: TimeNs
    queue_position: int
    """The queue has to be written up to here first, because it may hold executions that were lost on this node."""


@dataclass(eq=False, repr=False)
class HistoryWriter:
    """The leader's write queue for the history. `_before_output` is awaited before output is written, which may
    truncate earlier output. `_on_stored` is called once a batch is durable."""

    _history: History
    _feed: OutputFeed
    _on_stored: Callable[[StoredBatch], None]
    _before_output: Callable[[Sequence[OutputChunk]], Awaitable[None]]
    _send_kills: Callable[[Sequence[KillExecution]], None]
    _prepare: Callable[[], Awaitable[None]] | None = None
    """Work on the history that has to succeed before anything is written."""
    _is_being_renamed: Callable[[str], bool] = lambda _: False
    """Returns whether a job's runs may still be stored under its former name."""
    _may_be_deleted: Callable[[ExecutionKey], bool] = lambda _: False
    """Returns whether it is worth a read to find out if an execution still exists."""

    def __post_init__(self) -> None:
        self._queue: deque[tuple[Execution | None, OutputChunk | None, bool]] = deque()
        """Results and output, and whether the node reported the result."""
        self._written_items = 0
        self._batch_written = asyncio.Event()
        self._batch_limit = MAX_BATCH_ITEMS
        """The current batch size. It is halved after a failure, in case the batch was too large for the history."""
        self._late_reports: deque[ExecutionEnded] = deque()
        self._inventories: deque[_PendingInventory] = deque()
        self._wake = asyncio.Event()
        self._failure: HistoryError | None = None
        """Why the history can't be written at the moment."""
        self._failing_since = 0.0

    @property
    def unavailable_seconds(self) -> float:
        """How long writes to the history have been failing, or 0 if they succeed."""
        return 0.0 if self._failure is None else asyncio.get_running_loop().time() - self._failing_since

    @property
    def backlog(self) -> int:
        """How many results and pieces of output wait. It is 0 during an outage, which must not delay runs."""
        return len(self._queue) if self._failure is None else 0

    @property
    def fault(self) -> str | None:
        """Why the history can't be written, if it is full or has been unavailable for `FAULT_AFTER_SECONDS`."""
        needs_attention = isinstance(self._failure, HistoryFullError) or self.unavailable_seconds >= FAULT_AFTER_SECONDS
        return str(self._failure) if needs_attention else None

    async def flush_jobs(self, until: Mapping[str, TimeNs]) -> None:
        """Wait until the queued results and output of these jobs' runs are written, up to each job's time."""
        items = (execution or chunk for execution, chunk, _ in self._queue)
        if any(item is not None and item.run_id <= until.get(item.job, -1) for item in items):
            position = self._written_items + len(self._queue)
            while self._written_items < position:
                await self._wait_for_batch()
        while any(report.key.run_id <= until.get(report.key.job, -1) for report in self._late_reports):
            await self._wait_for_batch()

    async def _wait_for_batch(self) -> None:
        self._batch_written.clear()
        await self._batch_written.wait()

    def add_result(self, execution: Execution, report: ExecutionEnded | None) -> None:
        """Write a result, and the end of the output if the report has it."""
        self._queue.append((execution, _tail(report), report is not None))
        self._wake.set()

    def add_output(self, key: ExecutionKey, offset: int, data: bytes) -> None:
        self._queue.append((None, OutputChunk(*key, offset, data), False))
        self._wake.set()

    def add_late_report(self, report: ExecutionEnded) -> None:
        """Write a result that came after the execution had left the store. Its node waits for the acknowledgement."""
        self._late_reports.append(report)
        self._wake.set()

    def add_inventory(self, node: str, inventory: Inventory, now: TimeNs) -> None:
        """Compare a reconnected node's list of executions with those that were declared lost until `now`, and record
        the ones that never started as missed. Kill those that a user tried to kill while the node was away."""
        self._inventories.append(_PendingInventory(node, inventory, now, self._written_items + len(self._queue)))
        self._wake.set()

    async def run(self) -> None:
        """Write what is added, until cancelled."""
        backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._queue or self._late_reports or self._inventories:
                try:
                    if self._prepare is not None:
                        await self._prepare()
                        self._prepare = None
                    if self._queue:
                        await self._write_batch()
                    if self._late_reports:
                        await self._write_late_reports()
                    if self._inventories and (first := self._inventories[0]).queue_position <= self._written_items:
                        await self._correct_losses(first.node, first.inventory, first.at)
                        self._inventories.popleft()
                except HistoryError as error:
                    if self._failure is None:
                        log.warning("can't write to the history, trying again: %s", error)
                        self._failing_since = asyncio.get_running_loop().time()
                    self._failure = error
                    self._batch_limit = max(self._batch_limit // 2, 1)
                    await asyncio.sleep(backoff.next_delay())
                    continue
                if self._failure is not None:
                    log.warning("the history can be written again")
                self._failure = None
                backoff.reset()

    async def _write_batch(self) -> None:
        executions: list[Execution] = []
        reported: list[ExecutionKey] = []
        chunks: list[OutputChunk] = []
        streamed: set[ExecutionKey] = set()
        size = taken = 0
        for execution, chunk, from_node in self._queue:
            taken += 1
            if execution is not None:
                executions.append(execution)
                if from_node:
                    reported.append(execution.key)
            if chunk is not None:
                chunks.append(chunk)
                size += len(chunk.data)
                if execution is None:
                    streamed.add(chunk.key)
            if taken == self._batch_limit or size > MAX_BATCH_BYTES:
                break
        await self._before_output(chunks)
        deleted = await self._find_deleted_runs(streamed.difference(reported))
        await self._write(executions, [chunk for chunk in chunks if chunk.key not in deleted] if deleted else chunks)
        self._batch_limit = min(self._batch_limit + 1, MAX_BATCH_ITEMS)
        for execution in executions:
            if execution.makes_up_for and execution.state.is_final:
                # This run has made up for a missed one, whose record (attempt 0, no node) is now deleted.
                missed = ExecutionKey(execution.job, execution.makes_up_for, 0, "")
                await self._history.rewrite(execution.job, {missed: None})
        # Items only leave the queue now, so that a failed write is repeated.
        for _ in range(taken):
            self._queue.popleft()
        self._written_items += taken
        self._batch_written.set()
        output = [(c.key, c.offset + len(c.data)) for c in chunks]
        self._on_stored(StoredBatch(executions, reported, output))
        for key, _ in output:
            self._feed.notify(key)
        for execution in executions:
            self._feed.notify(execution.key)
        has_room = max(taken, len(self._queue)) < self._batch_limit / 2 and size < _MAX_BYTES_BEFORE_PAUSE
        if has_room and len(executions) > 1:
            await asyncio.sleep(min(len(executions) * PAUSE_PER_RESULT_SECONDS, MAX_PAUSE_SECONDS))

    async def _find_deleted_runs(self, keys: Iterable[ExecutionKey]) -> set[ExecutionKey]:
        """Return the executions that were deleted while their output waited. Retention would never find that output."""
        late = {key for key in keys if self._may_be_deleted(key)}
        return late.difference(await self._read_existing_runs(late)) if late else set()

    async def _read_existing_runs(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, Execution | None]:
        """Return the records of the executions that were not deleted. None means that a rename has yet to move it."""
        await self._history.catch_up()
        renamed = {key for key in keys if self._is_being_renamed(key.job)}  # A rename may end during the reads.
        records = await asyncio.gather(*(self._history.get(*key) for key in keys))
        return {key: record for key, record in zip(keys, records, strict=True) if record is not None or key in renamed}

    async def _write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        """Write executions and output. What the history rejects is left out, so that it can't block the queue."""
        try:
            await self._history.write(executions, chunks)
        except contract.HistoryRejectedError as error:
            if len(executions) + len(chunks) > 1:
                for chunk in chunks:
                    await self._write((), [chunk])
                for execution in executions:
                    await self._write([execution], ())
                return
            job = (*executions, *chunks)[0].job
            log.error("the history can't hold all details of a run: %s", error, extra={"job": job})
            if executions:
                await self._history.write([_without_long_fields(executions[0])], ())

    async def _write_late_reports(self) -> None:
        """Write one batch of late reports. A node that returns may bring thousands, and new results wait meanwhile."""
        reports: dict[ExecutionKey, ExecutionEnded] = {}
        size = taken = 0
        for report in islice(self._late_reports, min(self._batch_limit, MAX_LATE_REPORTS_PER_BATCH)):
            reports[report.key] = report
            taken += 1
            size += len(report.tail)
            if size > MAX_BATCH_BYTES:
                break
        records = await self._read_existing_runs(reports.keys())
        executions: list[Execution] = []
        chunks: list[OutputChunk] = []
        output: list[tuple[ExecutionKey, int]] = []
        for report in reports.values():
            if report.key not in records:  # The job has been deleted, so its output isn't needed.
                output.append((report.key, report.size))
                continue
            record = records[report.key]
            if record is not None and adds_to_result(record, report):
                executions.append(with_result(record, report))
            if (tail := _tail(report)) is not None:
                chunks.append(tail)
                output.append((report.key, report.size))
        if executions or chunks:
            await self._write(executions, chunks)
        for _ in range(taken):
            self._late_reports.popleft()
        self._batch_written.set()
        self._on_stored(StoredBatch((), list(reports), output))
        for key in reports:
            self._feed.notify(key)

    async def _correct_losses(self, node: str, inventory: Inventory, at: TimeNs) -> None:
        await self._history.catch_up()
        query = ExecutionQuery(node=node, states=frozenset({ExecutionState.LOST}))
        known = {status.key for status in inventory.executions}
        cursor = None
        while True:
            page = await self._history.query(query, limit=MAX_BATCH_ITEMS, cursor=cursor)
            self._send_kills([KillExecution(e.key) for e in page.executions if e.ended_by and e.key in known])
            if missed := find_never_started(page.executions, inventory, at):
                await self._write(missed, ())
            if (cursor := page.cursor) is None:
                return


def _tail(report: ExecutionEnded | None) -> OutputChunk | None:
    if report is None or not report.tail:
        return None
    return OutputChunk(*report.key, report.tail_start, report.tail)


def _without_long_fields(execution: Execution) -> Execution:
    note = "the history has no room for its variables and data"
    error = "; ".join(filter(None, (execution.error[:MAX_ERROR_CHARS], note)))
    return msgspec.structs.replace(execution, error=error, env={}, origin=None, return_data="", replaced=())
