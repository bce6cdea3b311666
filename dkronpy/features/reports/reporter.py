"""Runs the output processors and sends a report (mail, webhook) for every execution, while this server is the leader.

An execution is reported after the run history has stored it. Its run stays in the store until all reports were
delivered or given up, so the next leader repeats any report that may be missing."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.resources import TermContext, TermTask
from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import DRILL_JOB_NAME
from dkronpy.core.model.nodes.messages import ExecutionKey, ExecutionStarted
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.features.alerts.messages.mail import Mailer
from dkronpy.features.alerts.messages.output_mail import OutputMailer
from dkronpy.features.reports.processors.running import ProcessorRunner
from dkronpy.features.reports.receivers import ReportSender, end_report_receivers, send_report, start_report_receivers
from dkronpy.features.reports.report import DkronReport
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import History, HistoryError, StoredOutput

log = logging.getLogger(__name__)

REPORTED_OUTPUT_BYTES: Final = 256_000
"""A report contains this much of the end of the output, as in Dkron."""
OUTPUT_WAIT_SECONDS: Final = 60.0
"""Seconds to wait for more of an output that its node is still sending."""
START_REPORT_WAIT_SECONDS: Final = 5.0
"""An end report waits this long for the execution's start report, because receivers expect that order."""
HISTORY_RETRY_SECONDS: Final = 1.0

_Work = Callable[[], Coroutine[None, None, None]]


@dataclass(eq=False, repr=False)
class ReportTask(TermTask):
    """Sends the reports during one term of the leader. When an execution's reports are done, it puts the execution into
    the scheduler state's inbox and wakes the leader, which can then remove the run from the store."""

    _scheduler: SchedulerState
    _history: History
    _feed: OutputFeed
    _settings: Callable[[], Settings]
    _wake: Callable[[], None]
    _count: Callable[[str, str], None]
    """Counts a report in the metrics, given its receiver and `delivered` or `given_up`."""
    _output_mailer: OutputMailer | None = None

    def __post_init__(self) -> None:
        self._processors = ProcessorRunner(self._history, self._settings, self._sender, self._needs_output)
        self._mailer = Mailer()
        self._senders: dict[str, ReportSender] = {}
        self._queue: asyncio.Queue[tuple[ExecutionKey | None, _Work]] = asyncio.Queue()
        """The reports to send. A start report comes with the key of its execution."""
        self._starts: dict[ExecutionKey, asyncio.Task[None]] = {}
        """Reports of starts that are being sent."""
        self._in_progress: dict[ExecutionKey, Execution] = {}
        """Ended executions whose reports are being sent."""

    @classmethod
    def for_term(cls, term: TermContext, output_mailer: OutputMailer | None = None) -> ReportTask:
        parts = term.resources
        count = parts.metrics.count_report
        return cls(term.scheduler, parts.history, parts.catalog.feed, parts.settings, term.wake, count, output_mailer)

    # ---- from the leader

    async def before_output(self, chunks: Sequence[OutputChunk]) -> None:
        await self._processors.long_outputs.keep(chunks)

    def on_execution_start(self, message: ExecutionStarted) -> None:
        settings = self._settings()
        if not any(start_report_receivers(settings)) or message.key[0] == DRILL_JOB_NAME:
            return
        execution = self._scheduler.runs.execution(message.key)
        job = None if execution is None else self._scheduler.job_of(execution)
        if execution is not None and job is not None:
            running = msgspec.structs.replace(execution, state=ExecutionState.RUNNING, started=message.at)
            self._queue.put_nowait((message.key, partial(self._report_start, running, job, settings)))

    def on_results_stored(self, executions: Sequence[Execution]) -> Sequence[Execution]:
        """Report on ended executions that the history has stored. Return the executions that need no report."""
        settings = self._settings()
        return [execution for execution in executions if not self._queue_end_report(execution, settings)]

    def _queue_end_report(self, execution: Execution, settings: Settings) -> bool:
        """Begin to report on an execution. Return false if there is nothing to report, or if that has been done."""
        run = self._scheduler.runs.get((execution.job, execution.group))
        job = self._scheduler.job_of(execution)
        if run is None or job is None or not execution.state.may_have_run or execution.key in run.reports_sent:
            return False
        if self._scheduler.is_from_trial_restore(execution.fire) or execution.is_recalled:
            return False
        receivers = tuple(end_report_receivers(settings, job))
        # Only the last attempt is reported, but the processors run for every attempt.
        if receivers and run.was_retried(execution):
            receivers = ()
        if not (job.processors or receivers or job.notify.output):
            return False
        old = self._in_progress.get(execution.key)
        self._in_progress[execution.key] = execution
        # The history may store an execution again. That only needs a new report if the result has changed.
        if old is None or old.without_details != execution.without_details:
            self._queue.put_nowait((None, partial(self._report_end, execution, job, run, receivers)))
        return True

    def _needs_output(self, key: ExecutionKey) -> bool:
        """Return whether an execution's processors have yet to run."""
        execution = self._scheduler.runs.execution(key)
        job = None if execution is None else self._scheduler.job_of(execution)
        return job is not None and bool(job.processors) and key not in self._scheduler.runs[key[:2]].reports_sent

    # ---- sending

    async def run(self) -> None:
        """Send reports until cancelled."""
        with closing(self._processors.long_outputs):
            async with asyncio.TaskGroup() as group:
                while True:
                    start, work = await self._queue.get()
                    task = group.create_task(work())
                    if start is not None:
                        self._starts[start] = task
                        task.add_done_callback(lambda _, key=start: self._starts.pop(key, None))

    async def _report_start(self, execution: Execution, job: Job, settings: Settings) -> None:
        async def load() -> DkronReport:
            return DkronReport(execution, node=settings.node_name)

        await self._send(start_report_receivers(settings), execution, job, load)

    async def _report_end(self, execution: Execution, job: Job, run: Run, receivers: Sequence[str]) -> None:
        try:
            await self._process(execution, job, run, receivers)
        except Exception:  # the leader must go on
            log.exception("a report failed", extra={"job": job.name, "execution": execution.id})
        newest = self._in_progress.get(execution.key, execution)
        if newest.without_details == execution.without_details:  # the same result, perhaps with details that came later
            self._in_progress.pop(execution.key, None)
            execution = newest
        self._scheduler.inbox.reports_sent.add(execution.key)
        self._scheduler.inbox.archived.append(execution)
        self._wake()

    async def _process(self, execution: Execution, job: Job, run: Run, receivers: Sequence[str]) -> None:
        """Mail the output before the processors may replace it, run them, and then report to all receivers."""
        await self._await_output(execution)
        if (job.processors or job.notify.output) and not await self._is_output_replaced(execution):
            if self._output_mailer is not None and not run.was_retried(execution):
                await self._mail_output(self._output_mailer, execution, job)
            await self._processors.run(job, execution)

        async def load_report() -> DkronReport:
            output = (await self._read_tail(execution, REPORTED_OUTPUT_BYTES)).data
            group = [other for other in run.executions.values() if other.state.is_final]
            return DkronReport(execution, output.decode("utf-8", "replace"), group, self._settings().node_name)

        if (start := self._starts.get(execution.key)) is not None:
            await asyncio.wait([start], timeout=START_REPORT_WAIT_SECONDS)
            start.cancel()
        await self._send(receivers, execution, job, load_report)

    async def _mail_output(self, mailer: OutputMailer, execution: Execution, job: Job) -> None:
        async def send(receiver: RecipientKey) -> None:
            await mailer.send(receiver, execution, await self._read_tail(execution, REPORTED_OUTPUT_BYTES))

        deliver = self._sender("output").deliver
        await asyncio.gather(*(deliver(execution, partial(send, one)) for one in mailer.receivers(job, execution)))

    async def _send(
        self, receivers: Iterable[str], execution: Execution, job: Job, load: Callable[[], Awaitable[DkronReport]]
    ) -> None:
        async def send(receiver: str) -> None:
            # Loading only now keeps the output of waiting reports out of memory.
            await send_report(receiver, await load(), job, self._settings(), self._mailer)

        await asyncio.gather(*(self._sender(name).deliver(execution, partial(send, name)) for name in receivers))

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
            while execution.output_size > (await self._read_tail(execution, 1)).size:
                async with asyncio.timeout(OUTPUT_WAIT_SECONDS):
                    await grown.wait()
                grown.clear()

    async def _is_output_replaced(self, execution: Execution) -> bool:
        """Return whether an earlier leader has already run the processors, and replaced the output with their note."""
        return (await self._read_tail(execution, 1)).start >= execution.output_size > 0

    async def _read_tail(self, execution: Execution, size: int) -> StoredOutput:
        """Return the end of the output, once the history can be read."""
        while True:
            try:
                return await self._history.read_output(*execution.key, offset=-size, limit=size)
            except HistoryError:
                await asyncio.sleep(HISTORY_RETRY_SECONDS)
