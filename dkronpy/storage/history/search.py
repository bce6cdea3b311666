"""Searches the history by conditions that no backend has an index for, such as exit codes or text in the output. A
search scans executions until a time limit, and returns a cursor that continues where it stopped."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.storage.history.contract import LOOKED_AT, History, Query, Slice, StoredOutput, encode_cursor
from dkronpy.storage.history.rules import deleted
from dkronpy.storage.history.text import Needle

PATIENCE: Final = 0.6
_BATCH_OUTPUT_BYTES: Final = 4_000_000
_TAIL_BYTES: Final = 256_000
"""The last bytes of many outputs are read together. Only longer outputs need further reads."""
_ASSUMED_UNFINISHED_OUTPUT_BYTES: Final = 20_000
_NO_DELETIONS: Final[Mapping[str, int]] = MappingProxyType({})


class Criteria(msgspec.Struct, frozen=True):
    """Search conditions in addition to a `ExecutionQuery`. A condition that is empty or None matches all executions."""

    exit_codes: frozenset[int] = frozenset()
    triggers: frozenset[str] = frozenset()
    """Types of triggers (`Execution.trigger_type`) or their kinds (`Trigger`)."""
    text: str = ""
    """Text that the stored output contains."""
    ignore_case: bool = False
    late: DurationNs | None = None
    """The minimum start delay. Only first attempts of scheduled runs have a start delay."""
    deleted: Mapping[str, TimeNs] = _NO_DELETIONS
    """Hides executions that are about to be deleted. It maps job names to the `until` of `History.delete`."""

    def match(self, execution: Execution) -> bool:
        """Return whether all conditions except the text hold."""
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

    The search stops after `timeout_seconds`, but always examines some executions. The cursor continues after the last
    examined execution, which need not match. Raises HistoryError, and ValueError for an invalid cursor."""
    deadline = time.monotonic() + patience
    matches: list[Execution] = []
    while True:
        if criteria.text:
            page = await history.suspects(query, criteria.needle, cursor=cursor)
        else:
            page = await history.query(query, limit=LOOKED_AT, cursor=cursor)
        examined = 0
        async for batch, matching in _match_in_batches(history, page.executions, criteria):
            examined += len(batch)
            remaining = limit - len(matches)
            matches += matching[:remaining]
            if len(matching) >= remaining:
                last = matches[-1]
                more = page.cursor is not None or last != page.executions[-1]
                return Slice(tuple(matches), encode_cursor(last) if more else None)
            if time.monotonic() >= deadline and examined < len(page.executions):
                return Slice(tuple(matches), encode_cursor(batch[-1]))
        if page.cursor is None or time.monotonic() >= deadline:
            return Slice(tuple(matches), page.cursor)
        cursor = page.cursor


async def filtered(history: History, executions: Sequence[Execution], criteria: Criteria) -> list[Execution]:
    """Return the executions that match, in the same order."""
    return [
        execution async for _, matching in _match_in_batches(history, executions, criteria) for execution in matching
    ]


async def _match_in_batches(
    history: History, executions: Sequence[Execution], criteria: Criteria
) -> AsyncIterator[tuple[Sequence[Execution], list[Execution]]]:
    """Split `executions` into batches with a limited amount of output, and yield each batch with its matches."""
    start = 0
    while start < len(executions):
        stop, size = start, 0
        while stop < len(executions) and (stop == start or size < _BATCH_OUTPUT_BYTES):
            execution = executions[stop]
            if criteria.text and criteria.match(execution):
                size += (
                    min(execution.output_size, _TAIL_BYTES)
                    if execution.state.final
                    else _ASSUMED_UNFINISHED_OUTPUT_BYTES
                )
            stop += 1
        batch = executions[start:stop]
        matching = [execution for execution in batch if criteria.match(execution)]
        if criteria.text:
            matching = await _filter_by_output(history, matching, criteria.needle)
        yield batch, matching
        start = stop


async def _filter_by_output(history: History, executions: Sequence[Execution], text: Needle) -> list[Execution]:
    """Return the executions whose stored output contains `text`."""
    keys = [
        execution.key
        for execution in executions
        if execution.state.ran and (execution.output_size or not execution.state.final)
    ]
    tails = await history.outputs(keys, tail=_TAIL_BYTES) if keys else {}
    return [
        execution
        for execution in executions
        if (tail := tails.get(execution.key))
        and (text.is_in(tail.data) or await _occurs_before_tail(history, execution, tail, text))
    ]


async def _occurs_before_tail(history: History, execution: Execution, tail: StoredOutput, text: Needle) -> bool:
    """Return whether `text` begins in the part of the output before `tail`."""
    offset, window = 0, b""
    while offset < tail.start + text.longest - 1:
        part = await history.output(*execution.key, offset=offset, limit=_BATCH_OUTPUT_BYTES)
        if not part.data or part.start >= tail.start:
            return False
        window = (window if part.start == offset else b"") + part.data
        if text.is_in(window):
            return True
        offset = part.start + len(part.data)
        # Keep an overlap, because a match may span two parts.
        window = window[-text.longest :]
    return False
