"""Searches by conditions for which no history has an index.

A search stops after a time limit, and its cursor continues where it stopped. It works alike on every history."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Execution
from dkronpy.storage.history.contract import LOOKED_AT, History, Query, Slice, StoredOutput, encode_cursor
from dkronpy.storage.history.rules import deleted
from dkronpy.storage.history.text import Needle

PATIENCE: Final = 0.6
"""Seconds after which a search returns what it has found."""
_BYTES: Final = 4_000_000
"""The bytes of output to examine at a time."""
_PIECE: Final = 256_000
"""Bytes of each output to read first, from its end."""
_OPEN_SIZE: Final = 20_000
"""The assumed size (bytes) of the output of an unfinished execution."""
_NOTHING: Final[Mapping[str, int]] = MappingProxyType({})


class Criteria(msgspec.Struct, frozen=True):
    """Conditions in addition to a `Query`. Empty ones and None always hold."""

    exit_codes: frozenset[int] = frozenset()
    triggers: frozenset[str] = frozenset()
    """Types of triggers (`Execution.trigger_type`) or their kinds (`Trigger`)."""
    text: str = ""
    """Text that the stored output contains."""
    ignore_case: bool = False
    late: int | None = None
    """For first attempts of scheduled runs: they started at least this long (ns) after they were due."""
    deleted: Mapping[str, int] = _NOTHING
    """Jobs whose executions up to a time (ns) are about to be deleted (`History.delete`). They are not found."""

    def match(self, execution: Execution) -> bool:
        """Whether all conditions except the text hold."""
        return (
            (not self.exit_codes or execution.exit_code in self.exit_codes)
            and (not self.triggers or not self.triggers.isdisjoint((execution.trigger_type, execution.trigger.value)))
            and (self.late is None or ((delay := execution.start_delay) is not None and delay >= self.late))
            and ((until := self.deleted.get(execution.job)) is None or not deleted(execution, until))
        )

    @property
    def needle(self) -> Needle:
        return Needle.of(self.text, any_case=self.ignore_case)

    def __bool__(self) -> bool:
        return self != EVERYTHING


EVERYTHING: Final = Criteria()


async def search(
    history: History,
    query: Query,
    criteria: Criteria,
    *,
    limit: int,
    cursor: str | None = None,
    patience: float = PATIENCE,
) -> Slice:
    """Return up to `limit` executions that match, in the query's order.

    The search stops after `patience` seconds, but always examines some executions. The cursor continues after the last
    one examined, which need not match. Raises HistoryError, and ValueError for an invalid cursor."""
    end = time.monotonic() + patience
    matches: list[Execution] = []
    while True:
        if criteria.text:
            page = await history.suspects(query, criteria.needle, cursor=cursor)
        else:
            page = await history.query(query, limit=LOOKED_AT, cursor=cursor)
        examined = 0
        async for batch, matching in _batches(history, page.executions, criteria):
            examined += len(batch)
            room = limit - len(matches)
            matches += matching[:room]
            if len(matching) >= room:
                last = matches[-1]
                more = page.cursor is not None or last != page.executions[-1]
                return Slice(tuple(matches), encode_cursor(last) if more else None)
            if time.monotonic() >= end and examined < len(page.executions):
                return Slice(tuple(matches), encode_cursor(batch[-1]))
        if page.cursor is None or time.monotonic() >= end:
            return Slice(tuple(matches), page.cursor)
        cursor = page.cursor


async def filtered(history: History, executions: Sequence[Execution], criteria: Criteria) -> list[Execution]:
    """Return the executions that match, in the same order."""
    return [execution async for _, matching in _batches(history, executions, criteria) for execution in matching]


async def _batches(
    history: History, executions: Sequence[Execution], criteria: Criteria
) -> AsyncIterator[tuple[Sequence[Execution], list[Execution]]]:
    """Yield `executions` in batches, each with those in it that match."""
    start = 0
    while start < len(executions):
        stop, size = start, 0
        while stop < len(executions) and (stop == start or size < _BYTES):
            execution = executions[stop]
            if criteria.text and criteria.match(execution):
                size += min(execution.output_size, _PIECE) if execution.state.final else _OPEN_SIZE
            stop += 1
        batch = executions[start:stop]
        matching = [execution for execution in batch if criteria.match(execution)]
        if criteria.text:
            matching = await _containing(history, matching, criteria.needle)
        yield batch, matching
        start = stop


async def _containing(history: History, executions: Sequence[Execution], text: Needle) -> list[Execution]:
    """Return the executions whose stored output contains `text`."""
    keys = [e.key for e in executions if e.state.ran and (e.output_size or not e.state.final)]
    ends = await history.outputs(keys, tail=_PIECE) if keys else {}
    return [
        e
        for e in executions
        if (end := ends.get(e.key)) and (text.is_in(end.data) or await _before(history, e, end, text))
    ]


async def _before(history: History, execution: Execution, end: StoredOutput, text: Needle) -> bool:
    """Whether `text` begins in the stored output before its `end`. Reads a part at a time."""
    place, seen = 0, b""
    while place < end.start + text.longest - 1:
        part = await history.output(*execution.key, offset=place, limit=_BYTES)
        if not part.data or part.start >= end.start:
            return False
        seen = (seen if part.start == place else b"") + part.data
        if text.is_in(seen):
            return True
        place = part.start + len(part.data)
        seen = seen[-text.longest :]
    return False
