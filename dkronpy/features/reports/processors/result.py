"""What processors share: long outputs, the result, its message, and their entries."""

from __future__ import annotations

import asyncio
import codecs
import logging
import os
import re
import tempfile
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Final, TypeVar, cast
from urllib.parse import quote

import msgspec

from dkronpy.cluster.config import Settings
from dkronpy.cluster.config.loading import config_directories
from dkronpy.cluster.config.sources import SUFFIXES, read_config, scalar_text
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.core.model.runs.explanation import failure
from dkronpy.core.schedule.wording import clock, span
from dkronpy.features.alerts.messages.http import NotSent
from dkronpy.features.alerts.messages.message import Link, Message, Section, Tone, last_lines
from dkronpy.runner.spool import note_line
from dkronpy.storage.history.contract import History, StoredOutput
from dkronpy.util.threads import Threads

log = logging.getLogger(__name__)

# ---- Keeps outputs for the processors that are longer than the history keeps them.

_PIECE = 1 << 18
"""Bytes to copy at a time."""


class _LongOutput:
    """One output, in a file without a name: it disappears with this process."""

    def __init__(self, directory: Path) -> None:
        self.file: BinaryIO = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115 -- closed by `forget`
        self.parts: list[tuple[int, int]] = []
        """Where bytes are (begin, end), in order. Usually there is one part."""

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


def _key(chunk: OutputChunk) -> Key:
    return chunk.job, chunk.group, chunk.attempt, chunk.node


class LongOutputs:
    """Uses files in `directory`. `wanted` returns whether an execution's processors have yet to run."""

    def __init__(self, history: History, directory: Path, wanted: Callable[[Key], bool]) -> None:
        self._history = history
        self._directory = directory
        self._wanted = wanted
        self._held: dict[Key, _LongOutput] = {}
        self._lost: set[Key] = set()
        """Outputs for which there was no room."""

    async def keep(self, chunks: Sequence[OutputChunk]) -> None:
        """Keep those outputs that would lose their beginning when the history writes these chunks. Raises
        HistoryError."""
        limit = self._history.output_limit
        keys = {_key(chunk) for chunk in chunks if chunk.offset + len(chunk.data) > limit(chunk.job)}
        long = {
            key: [chunk for chunk in chunks if _key(chunk) == key] for key in keys - self._lost if self._wanted(key)
        }
        for key, added in long.items():
            try:
                held = self._held.get(key) or await self._begin(key, added[0].offset)
                for chunk in added:
                    await asyncio.to_thread(held.write, chunk.offset, chunk.data)
            except OSError as error:
                log.warning("the processors only get the end of a long output: %s", error, extra={"job": key[0]})
                self.forget(key)
                self._lost.add(key)

    async def _begin(self, key: Key, end: int) -> _LongOutput:
        """Copy what the history has of an output up to `end`. Raises OSError and HistoryError."""
        for other in [other for other in self._held if not self._wanted(other)]:
            self.forget(other)  # its job was deleted
        held = _LongOutput(self._directory)
        place = 0
        try:
            while place < end and (piece := await self._history.output(*key, offset=place, limit=_PIECE)).data:
                await asyncio.to_thread(held.write, piece.start, piece.data)
                place = piece.start + len(piece.data)
        except BaseException:
            held.file.close()
            raise
        self._held[key] = held
        return held

    async def read(self, key: Key, offset: int, limit: int) -> StoredOutput:
        """Return a part of an output, as `History.output` does. Raises HistoryError."""
        if key in self._held:
            return await asyncio.to_thread(self._held[key].read, offset, limit)
        return await self._history.output(*key, offset=offset, limit=limit)

    def forget(self, key: Key) -> None:
        """Delete an output that the processors no longer need."""
        self._lost.discard(key)
        if (held := self._held.pop(key, None)) is not None:
            held.file.close()

    def close(self) -> None:
        """Delete all outputs."""
        for key in list(self._held):
            self.forget(key)


# ---- What a processor gets: the execution, its job and its output, which is read in pieces.

PIECE: Final = 1 << 18
"""Bytes of output in memory at a time."""
TURN: Final = 2000
"""Characters that a processor may handle line by line before the leader's other work gets a turn."""


@dataclass(frozen=True, slots=True)
class Result:
    """The result of an execution. `settings` are the server's."""

    job: Job
    execution: Execution
    history: History
    settings: Settings
    long_outputs: LongOutputs

    @property
    def fields(self) -> Mapping[str, str]:
        """The fields of log lines about it."""
        return {"job": self.execution.job, "execution": self.execution.id}

    async def output(self) -> AsyncGenerator[bytes]:
        """Yield the output from its beginning. Where bytes are missing, a line says how many. Raises HistoryError."""
        place, size = 0, 1
        while place < size:
            held = await self.long_outputs.read(self.execution.key, place, PIECE)
            if held.start > place:
                yield _gap(held.start - place)
            if held.data:
                yield held.data
            place, size = held.start + len(held.data), held.size
        if place < self.execution.output_size:
            yield _gap(self.execution.output_size - place)

    async def text(self, longest: int = PIECE) -> AsyncGenerator[str]:
        """Yield the output as text of at most `longest` characters at a time, cut after a line if possible."""
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        held = ""
        async for piece in self.output():
            held += decoder.decode(piece)
            while len(held) > longest:
                cut = held.rfind("\n", 0, longest) + 1 or longest
                yield held[:cut]
                held = held[cut:]
        if held := held + decoder.decode(b"", final=True):
            yield held


def _gap(size: int) -> bytes:
    return note_line(f"{size} bytes of output are missing here")


def lines(text: str, longest: int) -> list[str]:
    """Return the lines of a text. Lines with more than `longest` characters are split."""
    lines = [line.removesuffix("\r") for line in text.removesuffix("\n").split("\n")]
    return [line[start : start + longest] for line in lines for start in range(0, max(len(line), 1), longest)]


# ---- Writes about one execution, for people.

_TAIL = 8192
"""Bytes of output to read."""


async def message_about(result: Result) -> Message:
    """Return a message with the last lines of the output. Raises HistoryError."""
    job, execution = result.job, result.execution
    outputs = await result.history.outputs([execution.key], tail=_TAIL)
    show = clock(job, execution.finished or execution.group)
    reason = "" if execution.success else failure(execution)
    facts = {
        "Job": job.displayname,
        "Node": execution.node,
        "Started": show(execution.started) if execution.started else "",
        "Took": span(execution.finished - execution.started) if execution.started and execution.finished else "",
        "Attempt": str(execution.attempt) if execution.attempt > 1 else "",
        "Reason": reason,
    }
    base = result.settings.public_url
    page = f"{base}/ui/#/jobs/{quote(job.name)}/executions/{quote(execution.id)}"
    section = Section(
        facts=tuple((label, value) for label, value in facts.items() if value),
        output=last_lines(outputs[execution.key].data),
        links=(Link("Details", page),) if base else (),
    )
    if execution.success:
        return Message(f"{job.name} succeeded on {execution.node}", Tone.GOOD, (section,))
    why = f": {reason}" if reason else ""
    return Message(f"{job.name} failed on {execution.node}{why}", Tone.BAD, (section,))


# ---- The servers' files `dkron-processor-NAME.yml`, as in Dkron's paid edition: named entries with addresses and
# secrets.

T = TypeVar("T")
_FILES: Final = Threads("the files of processors")


async def entry(processor: str, name: str, kind: type[T]) -> T:
    """Return an entry of a processor's file. Raises NotSent, which never shows a value, because it may be a secret."""
    return await _FILES.run(_entry, processor, name, kind)


def _entry(processor: str, name: str, kind: type[T]) -> T:
    file, directories = f"dkron-processor-{processor}", config_directories(os.environ)
    paths = (directory / f"{file}{suffix}" for directory in directories for suffix in SUFFIXES)
    path = next((path for path in paths if path.is_file()), None)
    if path is None:
        raise NotSent(f"there is no {file}.yml: create it in {directories[0]} on every server")
    try:
        content = read_config(path)
    except OSError as error:
        raise NotSent(f"{path} can't be read: {error.strerror}") from None
    except ValueError as error:
        place = re.match(r"line [0-9]+", str(error))
        where = f"{path}, {place[0]}," if place else str(path)
        raise NotSent(f"{where} is not valid {path.suffix[1:]}: correct it on every server") from None
    entry: object = cast("dict[str, object]", content).get(name) if isinstance(content, dict) else None
    if entry is None:
        raise NotSent(f"{path} has no entry {name!r}: add it on every server, or name another one in the job")
    try:
        return msgspec.convert(_texts(entry), kind, strict=False)
    except ValueError as error:  # includes msgspec.ValidationError
        raise NotSent(f"{path}: {name}: {error}") from None


def _texts(found: object) -> object:
    """Return an entry with all values as text. Raises ValueError."""
    if not isinstance(found, dict):
        return found
    values = cast("dict[str, object]", found).items()
    return {key: scalar_text(value) for key, value in values if value is not None}
