"""Runs a job's output processors after an execution. Each processor forwards the output to a file or a service.

Unless its `forward` option is set, a note such as "Output in syslog" then replaces the output in the run history."""

import asyncio
import logging
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from dkronpy.cluster.config import Settings
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.core.options import processors
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.messages.mail import Mailer
from dkronpy.features.reports.processors.elasticsearch import store_document
from dkronpy.features.reports.processors.email import send_mail
from dkronpy.features.reports.processors.files import write_to_file
from dkronpy.features.reports.processors.fluent import send_to_fluent
from dkronpy.features.reports.processors.log import write_to_log
from dkronpy.features.reports.processors.result import LongOutputBuffer, ProcessorInput
from dkronpy.features.reports.processors.slack import send_to_slack
from dkronpy.features.reports.processors.syslog import send_to_syslog
from dkronpy.features.reports.sender import ReportSender
from dkronpy.plugins import Failed
from dkronpy.plugins.contract import Task
from dkronpy.plugins.process import work
from dkronpy.storage.history.contract import History, HistoryError
from dkronpy.util.plain_text import to_single_line

log = logging.getLogger(__name__)

_MAX_ERROR_CHARS = 500


async def run_plugin_processor(config: processors.PluginProcessorConfig, result: ProcessorInput) -> str:
    """Run a processor from another Python package, and return its note or "". Raises DeliveryError and HistoryError."""
    execution = result.execution
    subject = {
        "job": execution.job,
        "run_id": execution.id,
        "node": execution.node,
        "attempt": execution.attempt,
        "success": execution.success,
        "state": execution.state,
        "exit_code": execution.exit_code,
        "error": execution.error,
        "started_at": _to_datetime(execution.started),
        "finished_at": _to_datetime(execution.finished),
    }
    try:
        with await asyncio.to_thread(tempfile.TemporaryFile, dir=result.settings.data_dir) as file:
            async for piece in result.output():
                await asyncio.to_thread(file.write, piece)
            file.seek(0)
            task = Task("processor", config.name, config.options, subject, config.timeout_seconds, file.fileno())
            return await work(task, file)
    except Failed as error:
        raise DeliveryError(to_single_line(str(error), _MAX_ERROR_CHARS)) from None
    except OSError as error:
        raise DeliveryError(f"the output can't be handed over: {error}") from None


def _to_datetime(ns: TimeNs | None) -> datetime | None:
    return None if ns is None else datetime.fromtimestamp(ns / SECOND, UTC)


@dataclass(eq=False, repr=False)
class ProcessorRunner:
    _history: History
    _settings: Callable[[], Settings]
    _sender: Callable[[str], ReportSender]
    """Returns the object that limits and retries the deliveries of a processor."""
    _is_needed: Callable[[ExecutionKey], bool]
    """Returns whether an execution's processors have yet to run."""

    def __post_init__(self) -> None:
        self.long_outputs = LongOutputBuffer(self._history, self._settings().data_dir, self._is_needed)
        """The leader must pass all output to this before the history writes it, and close it at the end."""
        self._mailer = Mailer()
        self._warned: dict[tuple[str, str], TimeNs] = {}
        """The job version (`since`) for which invalid options were last logged, by job and processor."""

    async def run(self, job: Job, execution: Execution, short_output: bytes | None) -> bytes:
        """Run all processors of an execution, and return the note that has replaced its output in the history, if any.
        If a processor fails permanently, the history keeps the output."""
        result = ProcessorInput(job, execution, self._history, self._settings(), self.long_outputs, short_output)
        notes = await asyncio.gather(*(self._run(name, result) for name in job.processors))
        self.long_outputs.forget(execution.key)
        if not any(notes) or None in notes or not execution.output_size:
            return b""
        text = "\n".join(filter(None, notes)).encode()
        try:
            await self._history.replace_output(*execution.key, text, size=execution.output_size)
        except HistoryError as error:
            log.warning("the history keeps the output: %s", error, extra=result.log_fields)
            return b""
        return text

    async def _run(self, name: str, result: ProcessorInput) -> str | None:
        """Run one processor. Return the text that replaces the output, "" if it may stay, or None after a failure."""
        processor, problems = processors.parse_processor(name, result.job.processors[name])
        job = result.job
        if problems and self._warned.get((job.name, name)) != job.since:
            self._warned[job.name, name] = job.since
            for field, problem in problems:
                log.warning("%s: %s", field, problem, extra=result.log_fields)
        if processor is None:
            return None
        sends_message = isinstance(processor, processors.EmailProcessorConfig | processors.SlackProcessorConfig)
        if sends_message and result.execution.success and not processor.on_success:
            return ""
        # There is no overall timeout, because a long output takes time. Each processor limits its own steps.
        return await self._sender(name).deliver(result.execution, partial(self._process, processor, result))

    async def _process(self, processor: processors.ProcessorConfig, result: ProcessorInput) -> str:
        """Raises DeliveryError."""
        try:
            match processor:
                case processors.EmailProcessorConfig():
                    await send_mail(processor, result, self._mailer)
                    return ""
                case processors.SlackProcessorConfig():
                    await send_to_slack(processor, result)
                    return ""
                case processors.LogProcessorConfig():
                    note = await write_to_log(result)
                case processors.FilesProcessorConfig():
                    note = await write_to_file(processor, result)
                case processors.SyslogProcessorConfig():
                    note = await send_to_syslog(processor, result)
                case processors.FluentProcessorConfig():
                    note = await send_to_fluent(result)
                case processors.ElasticsearchProcessorConfig():
                    note = await store_document(processor, result)
                case processors.PluginProcessorConfig():
                    note = await run_plugin_processor(processor, result)
        except HistoryError as error:
            raise DeliveryError(f"the output can't be read: {error}") from None
        return "" if processor.forward else note
