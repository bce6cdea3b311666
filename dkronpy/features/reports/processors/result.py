"""Provides what the output processors share: access to an execution's whole output, a message about the execution, and
their configuration files. Processors forward a job's output to files and other services."""

import asyncio
import codecs
import logging
import os
import re
import tempfile
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Final, cast
from urllib.parse import quote

import msgspec

from dkronpy.cluster.config import Settings
from dkronpy.cluster.config.loading import config_directories
from dkronpy.cluster.config.sources import CONFIG_SUFFIXES, read_config, scalar_text
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, OutputChunk
from dkronpy.core.model.runs.explanation import explain_failure
from dkronpy.core.schedule.wording import format_span, job_time_formatter
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.messages.message import AlertMessage, MessageLink, MessageSection, Tone, last_lines
from dkronpy.runner.spool import format_note
from dkronpy.storage.history.contract import History, StoredOutput
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

READ_CHUNK_BYTES: Final = 1 << 18

# ---- The run history only keeps the end of a long output, but the processors need all of it.


class _LongOutput:
    """One output in an unnamed temporary file, which disappears with this process."""

    def __init__(self, directory: Path) -> None:
        self.file: BinaryIO = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115 -- closed by `forget`
        self.parts: list[tuple[int, int]] = []
        """The byte ranges (begin, end) that were written, in order. There are several only if the output has gaps."""

    def write(self, offset: int, data: bytes) -> None:
        os.pwrite(self.file.fileno(), data, offset)
        end = offset + len(data)
        if self.parts and offset <= self.parts[-1][1]:
            begin, reached = self.parts[-1]
            self.parts[-1] = begin, max(reached, end)
        else:
            self.parts.append((offset, end))

    def read(self, offset: int, limit: int) -> StoredOutput:
        size = self.parts[-1][1]
        for begin, end in self.parts:
            if end > offset:
                start = max(begin, offset)
                return StoredOutput(start, os.pread(self.file.fileno(), min(limit, end - start), start), size)
        return StoredOutput(size, b"", size)


class LongOutputBuffer:
    """Buffers long outputs in `directory`. `is_needed` returns whether an execution's processors have yet to run."""

    def __init__(self, history: History, directory: Path, is_needed: Callable[[ExecutionKey], bool]) -> None:
        self._history = history
        self._directory = directory
        self._is_needed = is_needed
        self._buffers: dict[ExecutionKey, _LongOutput] = {}
        self._lost: set[ExecutionKey] = set()
        """The outputs that could not be buffered, for example because the disk was full."""

    async def keep(self, chunks: Sequence[OutputChunk]) -> None:
        """Buffer each output whose beginning the history will drop when it writes `chunks`. Raises HistoryError."""
        limit = self._history.output_limit
        keys = {chunk.key for chunk in chunks if chunk.offset + len(chunk.data) > limit(chunk.job)}
        for key in [key for key in keys - self._lost if self._is_needed(key)]:
            added = [chunk for chunk in chunks if chunk.key == key]
            try:
                buffer = self._buffers.get(key) or await self._start_buffer(key, added[0].offset)
                for chunk in added:
                    await asyncio.to_thread(buffer.write, chunk.offset, chunk.data)
            except OSError as error:
                log.warning("the processors only get the end of a long output: %s", error, extra={"job": key.job})
                self.forget(key)
                self._lost.add(key)

    async def _start_buffer(self, key: ExecutionKey, end: int) -> _LongOutput:
        """Copy what the history has of an output up to `end`. Raises OSError and HistoryError."""
        for other in [other for other in self._buffers if not self._is_needed(other)]:
            self.forget(other)  # its job was deleted
        buffer = _LongOutput(self._directory)
        position = 0
        try:
            while position < end:
                piece = await self._history.read_output(*key, offset=position, limit=READ_CHUNK_BYTES)
                if not piece.data:
                    break
                await asyncio.to_thread(buffer.write, piece.start, piece.data)
                position = piece.start + len(piece.data)
        except BaseException:
            buffer.file.close()
            raise
        self._buffers[key] = buffer
        return buffer

    async def read(self, key: ExecutionKey, offset: int, limit: int) -> StoredOutput:
        """Return a part of an output, as `History.read_output` does. Raises HistoryError."""
        if key in self._buffers:
            return await asyncio.to_thread(self._buffers[key].read, offset, limit)
        return await self._history.read_output(*key, offset=offset, limit=limit)

    def forget(self, key: ExecutionKey) -> None:
        """Delete an output that the processors no longer need."""
        self._lost.discard(key)
        if (buffer := self._buffers.pop(key, None)) is not None:
            buffer.file.close()

    def close(self) -> None:
        for key in list(self._buffers):
            self.forget(key)


# ---- What a processor gets: the execution, its job and its output, which is read in pieces.

CHARS_PER_YIELD: Final = 2000
"""A processor that works line by line yields to the event loop after this many characters."""


@dataclass(frozen=True, slots=True)
class ProcessorInput:
    """A finished execution, with access to its output and to the server's settings."""

    job: Job
    execution: Execution
    history: History
    settings: Settings
    long_outputs: LongOutputBuffer
    short_output: bytes | None
    """The whole output, if it has already been read."""

    @property
    def log_fields(self) -> Mapping[str, str]:
        return {"job": self.execution.job, "execution": self.execution.id}

    async def output(self) -> AsyncGenerator[bytes]:
        """Yield the output from its beginning. Where bytes are missing, a line says how many. Raises HistoryError."""
        if self.short_output is not None:
            if self.short_output:
                yield self.short_output
            return
        position = 0
        size = 1
        while position < size:
            chunk = await self.long_outputs.read(self.execution.key, position, READ_CHUNK_BYTES)
            if chunk.start > position:
                yield _gap_note(chunk.start - position)
            if chunk.data:
                yield chunk.data
            position = chunk.start + len(chunk.data)
            size = chunk.size
        if position < self.execution.output_size:
            yield _gap_note(self.execution.output_size - position)

    async def text(self, max_chars: int = READ_CHUNK_BYTES) -> AsyncGenerator[str]:
        """Yield the output as text of at most `max_chars` characters at a time, cut after a line if possible."""
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        pending = ""
        async for piece in self.output():
            pending += decoder.decode(piece)
            while len(pending) > max_chars:
                cut = pending.rfind("\n", 0, max_chars) + 1 or max_chars
                yield pending[:cut]
                pending = pending[cut:]
        if pending := pending + decoder.decode(b"", final=True):
            yield pending


def _gap_note(size: int) -> bytes:
    return format_note(f"{size} bytes of output are missing here")


def split_lines(text: str, max_chars: int) -> list[str]:
    """Return the lines of a text. Lines with more than `max_chars` characters are split."""
    lines = [line.removesuffix("\r") for line in text.removesuffix("\n").split("\n")]
    return [line[start : start + max_chars] for line in lines for start in range(0, max(len(line), 1), max_chars)]


# ---- The message that the mail and Slack processors send.

_MESSAGE_TAIL_BYTES = 8192


async def write_execution_message(result: ProcessorInput) -> AlertMessage:
    """Return a message with the last lines of the output. Raises HistoryError."""
    job = result.job
    execution = result.execution
    outputs = await result.history.read_tails([execution.key], tail=_MESSAGE_TAIL_BYTES)
    format_time = job_time_formatter(job, execution.finished or execution.run_id)
    reason = "" if execution.success else explain_failure(execution)
    facts = {
        "Job": job.displayname,
        "Node": execution.node,
        "Started": format_time(execution.started) if execution.started else "",
        "Took": format_span(execution.finished - execution.started) if execution.started and execution.finished else "",
        "Attempt": str(execution.attempt) if execution.attempt > 1 else "",
        "Reason": reason,
    }
    base = result.settings.public_url
    page = f"{base}/ui/#/jobs/{quote(job.name)}/executions/{quote(execution.id)}"
    section = MessageSection(
        facts=tuple((label, value) for label, value in facts.items() if value),
        output=last_lines(outputs[execution.key].data),
        links=(MessageLink("Details", page),) if base else (),
    )
    if execution.success:
        return AlertMessage(f"{job.name} succeeded on {execution.node}", Tone.GOOD, (section,))
    why = f": {reason}" if reason else ""
    return AlertMessage(f"{job.name} failed on {execution.node}{why}", Tone.BAD, (section,))


# ---- The files `dkron-processor-NAME.yml`, as in Dkron's paid edition: named entries with addresses and secrets.

_FILE_THREADS: Final = DaemonThreadPool("the files of processors")


async def read_config_entry[T](processor: str, name: str, kind: type[T]) -> T:
    """Read an entry of a processor's file. Raises DeliveryError, which quotes no value, as it may be a secret."""
    return await _FILE_THREADS.run(_read_entry, processor, name, kind)


def _read_entry[T](processor: str, name: str, kind: type[T]) -> T:
    file = f"dkron-processor-{processor}"
    directories = config_directories(os.environ)
    paths = (directory / f"{file}{suffix}" for directory in directories for suffix in CONFIG_SUFFIXES)
    path = next((path for path in paths if path.is_file()), None)
    if path is None:
        raise DeliveryError(f"there is no {file}.yml: create it in {directories[0]} on every server")
    try:
        content = read_config(path)
    except OSError as error:
        raise DeliveryError(f"{path} can't be read: {error.strerror}") from None
    except ValueError as error:
        position = re.match(r"line [0-9]+", str(error))
        where = f"{path}, {position[0]}," if position else str(path)
        raise DeliveryError(f"{where} is not valid {path.suffix[1:]}: correct it on every server") from None
    entry: object = cast("dict[str, object]", content).get(name) if isinstance(content, dict) else None
    if entry is None:
        raise DeliveryError(f"{path} has no entry {name!r}: add it on every server, or name another one in the job")
    try:
        if isinstance(entry, dict):  # as text, a value fits any field, such as a password that consists of digits
            values = cast("dict[str, object]", entry).items()
            entry = {key: scalar_text(value) for key, value in values if value is not None}
        return msgspec.convert(entry, kind, strict=False)
    except ValueError as error:  # includes msgspec.ValidationError
        raise DeliveryError(f"{path}: {name}: {error}") from None
