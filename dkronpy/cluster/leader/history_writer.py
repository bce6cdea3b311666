"""Writes results and output to the history in batches, and repeats each write until it succeeds."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

import msgspec

from dkronpy.core.model.nodes.order import Ended, Inventory, Key
from dkronpy.core.model.runs.execution import Execution, OutputChunk, State
from dkronpy.core.planner.results import MAX_ERROR, finished, never_started
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import History, HistoryError, HistoryFull, HistoryRejected, Query

log = logging.getLogger(__name__)

BATCH = 200
"""The most results and pieces of output in one write."""
BATCH_BYTES = 2_000_000
"""Bytes of output in one write."""
RETRY_FIRST, RETRY_MAX = 0.05, 5.0
"""Seconds between attempts while the history can't be written."""
PATIENCE = 120.0
"""Seconds for which the history may be unavailable before that counts as a fault. Only results wait for it."""


@dataclass(frozen=True, slots=True)
class Stored:
    """What a write has added to the history."""

    executions: Sequence[Execution]
    reported: Sequence[Key]
    """The executions whose result came from their node. A node isn't told about an execution that was given up, because
    its own report is still to come."""
    output: Sequence[tuple[Key, int]]
    """The output of executions, up to an offset in bytes."""


class HistoryWriter:
    """A queue in front of the history. `output_coming` is called before output is written, which may drop the output's
    beginning, and `stored` after each write, when it is durable."""

    def __init__(
        self,
        history: History,
        feed: OutputFeed,
        stored: Callable[[Stored], None],
        output_coming: Callable[[Sequence[OutputChunk]], Awaitable[None]],
    ) -> None:
        self._history = history
        self._feed = feed
        self._stored = stored
        self._output_coming = output_coming
        self._queue: deque[tuple[Execution | None, OutputChunk | None, bool]] = deque()
        """Results and output, and whether the node reported the result."""
        self._most = BATCH
        """How much of the queue to write at once: less after a failure, in case the write was too much for the
        history."""
        self._late_reports: deque[Ended] = deque()
        self._inventories: deque[tuple[str, Inventory, int]] = deque()
        self._wake = asyncio.Event()
        self._failure: HistoryError | None = None
        """Why the history can't be written at the moment."""
        self._failing_since = 0.0

    @property
    def away(self) -> float:
        """How long (seconds) the history could not be written; 0 while it can."""
        return 0.0 if self._failure is None else asyncio.get_running_loop().time() - self._failing_since

    @property
    def fault(self) -> str | None:
        """Why the history can't be written, if that needs attention: it is full, or has been unavailable for
        `PATIENCE`."""
        lasts = isinstance(self._failure, HistoryFull) or self.away >= PATIENCE
        return str(self._failure) if lasts else None

    def add_result(self, execution: Execution, report: Ended | None) -> None:
        """Write a result, and the end of the output if the report has it."""
        self._queue.append((execution, _tail(report), report is not None))
        self._wake.set()

    def add_output(self, key: Key, offset: int, data: bytes) -> None:
        """Write part of an execution's output."""
        self._queue.append((None, OutputChunk(*key, offset, data), False))
        self._wake.set()

    def add_late_report(self, report: Ended) -> None:
        """Write a result that came after the execution had left the store. Its node waits for the acknowledgement."""
        self._late_reports.append(report)
        self._wake.set()

    def add_inventory(self, node: str, inventory: Inventory, now: int) -> None:
        """Record the executions as missed that were given up with this node until `now` (ns), but never started."""
        self._inventories.append((node, inventory, now))
        self._wake.set()

    async def run(self) -> None:
        """Write what is added, until cancelled."""
        delay = RETRY_FIRST
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._queue or self._late_reports or self._inventories:
                try:
                    if self._queue:
                        await self._write_batch()
                    if self._late_reports:
                        await self._history.catch_up()
                    while self._late_reports:
                        await self._write_late_report(self._late_reports[0])
                        self._late_reports.popleft()
                    if self._inventories and not self._queue:  # it may hold losses
                        await self._correct_losses(*self._inventories[0])
                        self._inventories.popleft()
                except HistoryError as error:
                    if self._failure is None:
                        log.warning("can't write to the history, trying again: %s", error)
                        self._failing_since = asyncio.get_running_loop().time()
                    self._failure = error
                    self._most = max(self._most // 2, 1)
                    await asyncio.sleep(delay)
                    delay = min(delay * 2, RETRY_MAX)
                    continue
                if self._failure is not None:
                    log.warning("the history can be written again")
                self._failure, delay = None, RETRY_FIRST

    async def _write_batch(self) -> None:
        executions: list[Execution] = []
        reported: list[Key] = []
        chunks: list[OutputChunk] = []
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
            if taken == self._most or size > BATCH_BYTES:
                break
        await self._output_coming(chunks)
        await self._write(executions, chunks)
        self._most = min(self._most + 1, BATCH)
        for execution in executions:
            if execution.makes_up_for and execution.state.final:
                missed = execution.job, execution.makes_up_for, 0, ""
                await self._history.rewrite(execution.job, {missed: None})
        for _ in range(taken):
            self._queue.popleft()
        output = [((c.job, c.group, c.attempt, c.node), c.offset + len(c.data)) for c in chunks]
        self._stored(Stored(executions, reported, output))
        for key, _ in output:
            self._feed.grew(key)
        for execution in executions:
            self._feed.grew(execution.key)

    async def _write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        """Write these, but leave out what the history can never hold: later results must not wait for it."""
        try:
            await self._history.write(executions, chunks)
        except HistoryRejected as error:
            if len(executions) + len(chunks) > 1:
                for chunk in chunks:
                    await self._write((), [chunk])
                for execution in executions:
                    await self._write([execution], ())
                return
            job = (*executions, *chunks)[0].job
            log.error("the history can't hold all details of a run: %s", error, extra={"job": job})
            if executions:
                await self._history.write([_shortened(executions[0])], ())

    async def _write_late_report(self, report: Ended) -> None:
        execution = await self._history.get(*report.key)
        if execution is not None and (execution.state is State.LOST or execution == execution.outline):
            execution = finished(execution, report)
            await self._write([execution], [])
        tail = _tail(report)
        if execution is not None and tail is not None:
            await self._write([], [tail])
        # Without a record, the job has been deleted, and its output isn't needed.
        output = report.size if execution is None or tail is not None else 0
        self._stored(Stored((), [report.key], [(report.key, output)]))
        self._feed.grew(report.key)

    async def _correct_losses(self, node: str, inventory: Inventory, at: int) -> None:
        await self._history.catch_up()
        query, cursor = Query(node=node, states=frozenset({State.LOST})), None
        while True:
            page = await self._history.query(query, limit=BATCH, cursor=cursor)
            if missed := never_started(page.executions, inventory, at):
                await self._write(missed, ())
            if (cursor := page.cursor) is None:
                return


def _tail(report: Ended | None) -> OutputChunk | None:
    if report is None or not report.tail:
        return None
    return OutputChunk(*report.key, report.tail_start, report.tail)


def _shortened(execution: Execution) -> Execution:
    """Return the execution without the texts that can be long."""
    error = "; ".join(filter(None, (execution.error[:MAX_ERROR], "the history has no room for its variables and data")))
    return msgspec.structs.replace(execution, error=error, env={}, origin=None, return_data="", replaced=())
