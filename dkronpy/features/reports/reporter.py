"""Reports on every execution while this server leads.

The history has the execution before it is reported. Its run stays in the store until all its reports were delivered or
given up. So the next leader repeats those that may be missing."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final

import msgspec

from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.resources import Term, TermTask
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import PROBE
from dkronpy.core.model.nodes.order import Key, Started
from dkronpy.core.model.runs.execution import Execution, OutputChunk, State
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.run import Run
from dkronpy.features.reports.processors.running import Processors
from dkronpy.features.reports.receivers import MAIL, TIMEOUT, Receivers, ReportSender, told_at_end, told_at_start
from dkronpy.features.reports.report import Report
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import History, HistoryError, StoredOutput

log = logging.getLogger(__name__)

OUTPUT: Final = 256_000
"""The last bytes of an output that are reported, as in Dkron."""
OUTPUT_WAIT: Final = 60.0
"""Seconds to wait for more of an output that its node is still sending."""
START_WAIT: Final = 5.0
"""Seconds for which the report of an end waits for that of the start. Receivers expect them in this order."""
HISTORY_RETRY: Final = 1.0

_Work = Callable[[], Coroutine[None, None, None]]


class Reporter(TermTask):
    """Reports on the executions of one term of the leader.

    Executions whose reports were all delivered or given up go into the board's inbox, and `wake` is called. `count` is
    called with each report's receiver and `delivered` or `given_up`."""

    def __init__(
        self,
        board: Board,
        history: History,
        feed: OutputFeed,
        settings: Callable[[], Settings],
        wake: Callable[[], None],
        count: Callable[[str, str], None],
    ) -> None:
        self._board = board
        self._history = history
        self._feed = feed
        self._settings = settings
        self._processors = Processors(history, settings, self._sender, self._needs_output)
        self._wake = wake
        self._count = count
        self._receivers = Receivers()
        self._senders: dict[str, ReportSender] = {}
        self._queue: asyncio.Queue[tuple[Key | None, _Work]] = asyncio.Queue()
        """What to do, with the key of the execution if that is to report its start."""
        self._starts: dict[Key, asyncio.Task[None]] = {}
        """Reports of starts that are being sent."""
        self._open: dict[Key, Execution] = {}
        """Ended executions whose reports are being sent."""

    @classmethod
    def of(cls, term: Term) -> Reporter:
        parts = term.resources
        return cls(term.board, parts.history, parts.catalog.feed, parts.settings, term.wake, parts.metrics.reported)

    # ---- from the leader

    async def output_coming(self, chunks: Sequence[OutputChunk]) -> None:
        await self._processors.output_coming(chunks)

    def started(self, message: Started) -> None:
        """Report that a node has started an execution."""
        settings = self._settings()
        if not any(told_at_start(settings)) or message.key[0] == PROBE:
            return
        execution = self._board.execution(message.key)
        job = None if execution is None else self._board.job_of(execution)
        if execution is not None and job is not None:
            begun = msgspec.structs.replace(execution, state=State.RUNNING, started=message.at)
            self._queue.put_nowait((message.key, partial(self._report_start, begun, job, settings)))

    def stored(self, executions: Sequence[Execution]) -> Sequence[Execution]:
        """Report on ended executions that the history holds. Return those that need no report."""
        settings = self._settings()
        return [execution for execution in executions if not self._begin(execution, settings)]

    def _begin(self, execution: Execution, settings: Settings) -> bool:
        """Begin to report on an execution. Return false if there is nothing to report, or if that has been done."""
        run = self._board.runs.get((execution.job, execution.group))
        job = self._board.job_of(execution)
        if run is None or job is None or not execution.state.ran or execution.key in run.reports_sent:
            return False
        if self._board.from_backup(execution.fire) or execution.recalled:
            return False
        told = tuple(told_at_end(settings, job))
        if told and run.retried(execution):
            told = ()
        if not job.processors and not told:
            return False
        old = self._open.get(execution.key)
        self._open[execution.key] = execution
        if old is None or old.outline != execution.outline:
            self._queue.put_nowait((None, partial(self._report_end, execution, job, run, told)))
        return True

    def _needs_output(self, key: Key) -> bool:
        """Whether an execution's processors have yet to run."""
        execution = self._board.execution(key)
        job = None if execution is None else self._board.job_of(execution)
        return job is not None and bool(job.processors) and key not in self._board.runs[key[:2]].reports_sent

    # ---- sending

    async def run(self) -> None:
        """Send reports until cancelled."""
        with closing(self._processors):
            async with asyncio.TaskGroup() as group:
                while True:
                    start, work = await self._queue.get()
                    task = group.create_task(work())
                    if start is not None:
                        self._starts[start] = task
                        task.add_done_callback(lambda _, key=start: self._starts.pop(key, None))

    async def _report_start(self, execution: Execution, job: Job, settings: Settings) -> None:
        async def load() -> Report:
            return Report(execution, node=settings.node_name)

        await self._send(told_at_start(settings), execution, job, load)

    async def _report_end(self, execution: Execution, job: Job, run: Run, told: Sequence[str]) -> None:
        try:
            await self._process(execution, job, run, told)
        except Exception:  # the leader must go on
            log.exception("a report failed", extra={"job": job.name, "execution": execution.id})
        newest = self._open.get(execution.key, execution)
        if newest.outline == execution.outline:  # the same result, perhaps with details that came later
            self._open.pop(execution.key, None)
            execution = newest
        self._board.inbox.reports_sent.add(execution.key)
        self._board.inbox.stored.append(execution)
        self._wake()

    async def _process(self, execution: Execution, job: Job, run: Run, told: Sequence[str]) -> None:
        """Run the processors, then tell all receivers."""
        await self._await_output(execution)
        if job.processors and not await self._output_replaced(execution):
            await self._processors.run(job, execution)

        async def load_report() -> Report:
            output = (await self._read(execution, OUTPUT)).data
            group = [other for other in run.executions.values() if other.state.final]
            return Report(execution, output.decode("utf-8", "replace"), group, self._settings().node_name)

        if (start := self._starts.get(execution.key)) is not None:
            await asyncio.wait([start], timeout=START_WAIT)
            start.cancel()
        await self._send(told, execution, job, load_report)

    async def _send(
        self, told: Iterable[str], execution: Execution, job: Job, load: Callable[[], Awaitable[Report]]
    ) -> None:
        async def send(receiver: str, report: Report) -> None:
            await self._receivers.send(receiver, report, job, self._settings())

        async def deliver(receiver: str) -> None:
            timeout = None if receiver == MAIL else TIMEOUT
            await self._sender(receiver).deliver(execution, load, partial(send, receiver), timeout)

        await asyncio.gather(*map(deliver, told))

    def _sender(self, receiver: str) -> ReportSender:
        if receiver not in self._senders:
            self._senders[receiver] = ReportSender(receiver, partial(self._count, receiver))
        return self._senders[receiver]

    # ---- output

    async def _await_output(self, execution: Execution) -> None:
        """Wait until the history has the whole output, or until no more of it arrives: the node may be gone."""
        if not execution.output_size:
            return
        with suppress(TimeoutError), self._feed.follow(execution.key) as grown:
            while execution.output_size > (await self._read(execution, 1)).size:
                async with asyncio.timeout(OUTPUT_WAIT):
                    await grown.wait()
                grown.clear()

    async def _output_replaced(self, execution: Execution) -> bool:
        """Whether an earlier leader has run the processors, and they keep the output."""
        return (await self._read(execution, 1)).start >= execution.output_size > 0

    async def _read(self, execution: Execution, size: int) -> StoredOutput:
        """Return the end of the output, once the history can be read."""
        while True:
            try:
                return await self._history.output(*execution.key, offset=-size, limit=size)
            except HistoryError:
                await asyncio.sleep(HISTORY_RETRY)
