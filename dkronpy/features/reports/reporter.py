"""Runs the output processors and sends a report (mail, webhook) for every execution, while this server is the leader.

An execution is reported after the run history has stored it. Its run stays in the store until all reports were
delivered or given up, so the next leader repeats any report that may be missing."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import aclosing, closing
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.resources import TermContext, TermTask
from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import DRILL_JOB_NAME
from dkronpy.core.model.nodes.messages import ExecutionStarted
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.features.alerts.messages.output_mail import OutputMailer
from dkronpy.features.reports.monitor import ReceiverMonitor
from dkronpy.features.reports.output import OutputWaiter, ReportedOutput
from dkronpy.features.reports.processors.running import ProcessorRunner
from dkronpy.features.reports.receivers import ReportClient, end_report_receivers, start_report_receivers
from dkronpy.features.reports.report import DkronReport
from dkronpy.features.reports.sender import ReportSender
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import History
from dkronpy.util.tls.outgoing import preload_https_context

log = logging.getLogger(__name__)

START_REPORT_WAIT_SECONDS: Final = 5.0
"""An end report waits this long for the execution's start report, because receivers expect that order."""
CANCELLATIONS_PER_YIELD: Final = 200


@dataclass(frozen=True, slots=True)
class _StartReport:
    execution: Execution
    job: Job


@dataclass(frozen=True, slots=True)
class _EndReport:
    execution: Execution
    job: Job
    run: Run
    receivers: Sequence[str]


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
    _monitor: ReceiverMonitor
    _is_output_delayed: Callable[[str], bool]
    _output_mailer: OutputMailer | None = None

    def __post_init__(self) -> None:
        self._monitor.begin_term()
        self._processors = ProcessorRunner(self._history, self._settings, self._sender, self._needs_output)
        self._client = ReportClient()
        self._senders: dict[str, ReportSender] = {}
        self._outputs = OutputWaiter(self._history, self._feed, self._is_output_delayed)
        self._queue: asyncio.Queue[_StartReport | tuple[_EndReport, ReportedOutput]] = asyncio.Queue()
        self._group = asyncio.TaskGroup()
        self._tasks: dict[asyncio.Task[None], None] = {}
        """The group's tasks, oldest first. Cancelling in another order makes a semaphore search all of its waiters."""
        self._starts: dict[tuple[ExecutionKey, str], asyncio.Task[None]] = {}
        """The start reports that are being sent, by execution and receiver."""
        self._in_progress: dict[ExecutionKey, Execution] = {}
        """Ended executions whose reports are being sent."""

    @classmethod
    def for_term(
        cls, term: TermContext, monitor: ReceiverMonitor, output_mailer: OutputMailer | None = None
    ) -> ReportTask:
        parts = term.resources
        return cls(
            term.scheduler,
            parts.history,
            parts.catalog.feed,
            parts.settings,
            term.wake,
            parts.metrics.count_report,
            monitor,
            term.is_output_delayed,
            output_mailer,
        )

    # ---- from the leader

    async def before_output(self, chunks: Sequence[OutputChunk]) -> None:
        await self._processors.long_outputs.keep(chunks)

    def on_execution_start(self, message: ExecutionStarted) -> None:
        if not any(start_report_receivers(self._settings())) or message.key.job == DRILL_JOB_NAME:
            return
        execution = self._scheduler.runs.execution(message.key)
        job = None if execution is None else self._scheduler.job_of(execution)
        if execution is not None and job is not None:
            running = msgspec.structs.replace(execution, state=ExecutionState.RUNNING, started=message.at)
            self._queue.put_nowait(_StartReport(running, job))

    def on_results_stored(self, executions: Sequence[Execution]) -> Sequence[Execution]:
        """Report on ended executions that the history has stored. Return the executions that need no report."""
        settings = self._settings()
        return [execution for execution in executions if not self._add_end_report(execution, settings)]

    def _add_end_report(self, execution: Execution, settings: Settings) -> bool:
        """Queue a report once its output is stored. Return false if none is needed, or if it has been sent."""
        run = self._scheduler.runs.get((execution.job, execution.run_id))
        job = self._scheduler.job_of(execution)
        if run is None or job is None or execution.steps is not None:
            return False
        receivers = tuple(end_report_receivers(settings, job))
        # Only the last attempt is reported, but the processors run for every attempt.
        if receivers and run.was_retried(execution):
            receivers = ()
        if not (job.processors or receivers or job.notify.output):
            return False
        if not execution.state.may_have_run or execution.key in run.reports_sent:
            return False
        if self._scheduler.is_from_trial_restore(execution.fire) or execution.is_recalled:
            return False
        old = self._in_progress.get(execution.key)
        self._in_progress[execution.key] = execution
        # The history may store an execution again. That only needs a new report if the result has changed.
        if old is None or old.without_details != execution.without_details:
            report = _EndReport(execution, job, run, receivers)
            self._outputs.add(execution, lambda output: self._queue.put_nowait((report, output)))
        return True

    def _needs_output(self, key: ExecutionKey) -> bool:
        """Return whether an execution's processors have yet to run."""
        execution = self._scheduler.runs.execution(key)
        job = None if execution is None else self._scheduler.job_of(execution)
        return job is not None and bool(job.processors) and key not in self._scheduler.runs[key.run_key].reports_sent

    # ---- sending

    async def run(self) -> None:
        """Send reports until cancelled."""
        with closing(self._processors.long_outputs):
            async with aclosing(self._client), self._group:
                self._spawn(self._outputs.run())
                try:
                    while True:
                        report = await self._queue.get()
                        await preload_https_context()  # Attempts that waited for it would all continue at once.
                        if isinstance(report, _StartReport):
                            self._report_start(report)
                        else:
                            self._spawn(self._report_end(*report))
                finally:
                    await self._cancel_reports()

    def _spawn(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = self._group.create_task(work)
        self._tasks[task] = None
        task.add_done_callback(self._tasks.pop)
        return task

    async def _cancel_reports(self) -> None:
        """Cancel the reports gradually. Thousands at once would stall the server until it loses the lead."""
        for sender in self._senders.values():
            sender.stop()
        for number, task in enumerate(list(self._tasks), 1):
            task.cancel()
            if number % CANCELLATIONS_PER_YIELD == 0:
                await asyncio.sleep(0)

    def _report_start(self, start: _StartReport) -> None:
        async def load() -> DkronReport:
            return DkronReport(start.execution, node=self._settings().node_name)

        for receiver in start_report_receivers(self._settings()):
            key = start.execution.key, receiver
            task = self._starts[key] = self._spawn(self._send(receiver, start.execution, start.job, load))
            task.add_done_callback(lambda _, key=key: self._starts.pop(key, None))

    async def _report_end(self, report: _EndReport, output: ReportedOutput) -> None:
        execution = report.execution
        try:
            await self._process(report, output)
        except Exception:  # the leader must go on
            log.exception("a report failed", extra={"job": execution.job, "execution": execution.id})
        newest = self._in_progress.get(execution.key, execution)
        if newest.without_details == execution.without_details:  # the same result, perhaps with details that came later
            self._in_progress.pop(execution.key, None)
            execution = newest
        report.run.mark_reported(execution)  # The node may repeat its result before the leader's next step.
        self._scheduler.inbox.archived.append(execution)
        self._wake()

    async def _process(self, report: _EndReport, output: ReportedOutput) -> None:
        """Mail the output before the processors may replace it, run them, and then report to all receivers."""
        execution = report.execution
        job = report.job
        if (job.processors or job.notify.output) and not output.is_replaced:
            if self._output_mailer is not None and not report.run.was_retried(execution):
                await self._mail_output(self._output_mailer, job, output)
            note = await self._processors.run(job, execution, output.cached)
            if note and output.cached:
                output.cached = note

        async def load() -> DkronReport:
            text = (await output.read()).data.decode("utf-8", "replace")
            group = [other for other in report.run.executions.values() if other.state.is_final]
            return DkronReport(execution, text, group, self._settings().node_name)

        async def send_after_start(receiver: str) -> None:
            if (start := self._starts.get((execution.key, receiver))) is not None:
                await asyncio.wait([start], timeout=START_REPORT_WAIT_SECONDS)
                if start.cancel():
                    self._sender(receiver).give_up(execution, "the run ended before its start could be reported")
            await self._send(receiver, execution, job, load)

        await asyncio.gather(*map(send_after_start, report.receivers))

    async def _mail_output(self, mailer: OutputMailer, job: Job, output: ReportedOutput) -> None:
        execution = output.execution

        async def send(receiver: RecipientKey) -> None:
            await mailer.send(receiver, execution, await output.read())

        deliver = self._sender("output").deliver
        await asyncio.gather(*(deliver(execution, partial(send, one)) for one in mailer.receivers(job, execution)))

    async def _send(
        self, receiver: str, execution: Execution, job: Job, load: Callable[[], Awaitable[DkronReport]]
    ) -> None:
        async def send() -> None:
            # Loading only now keeps the long outputs of waiting reports out of memory.
            await self._client.send(receiver, await load(), job, self._settings())

        await self._sender(receiver).deliver(execution, send)

    def _sender(self, receiver: str) -> ReportSender:
        if receiver not in self._senders:
            count = partial(self._record_outcome, receiver)
            self._senders[receiver] = ReportSender(receiver, count, partial(self._monitor.record_drop, receiver))
        return self._senders[receiver]

    def _record_outcome(self, receiver: str, outcome: str) -> None:
        self._count(receiver, outcome)
        self._monitor.record_outcome(receiver, outcome)
