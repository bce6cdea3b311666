"""Searches the history by conditions that few backends have an index for, such as exit codes or text in the output. A
search scans executions until a time limit, and returns a cursor that continues where it stopped."""

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.storage.history.contract import (
    SCAN_PAGE_EXECUTIONS,
    ExecutionQuery,
    ExecutionSlice,
    History,
    StoredOutput,
    encode_cursor,
)
from dkronpy.storage.history.rules import is_deleted_until
from dkronpy.storage.history.text import Needle, shown_text

SEARCH_TIMEOUT_SECONDS: Final = 0.6
_BATCH_OUTPUT_BYTES: Final = 4_000_000
_TAIL_BYTES: Final = 256_000
"""The last bytes of many outputs are read together. Only longer outputs need further reads."""
_MAX_LINE_BYTES: Final = 1_000_000
"""A longer line is searched in parts."""
_ASSUMED_OUTPUT_BYTES: Final = 20_000
_NO_DELETIONS: Final[Mapping[str, int]] = MappingProxyType({})


class SearchCriteria(msgspec.Struct, frozen=True):
    """Search conditions in addition to an `ExecutionQuery`. An empty condition, or None, matches all executions."""

    exit_codes: frozenset[int] = frozenset()
    triggers: frozenset[str] = frozenset()
    """Types of triggers (`Execution.trigger_type`) or their kinds (`Trigger`)."""
    text: str = ""
    """Text that the stored output shows, see `shown_text`."""
    ignore_case: bool = False
    min_start_delay: DurationNs | None = None
    """The minimum start delay. Only first attempts of scheduled runs have a start delay."""
    missed: bool | None = None
    """Whether it is a fire that should have run, but did not."""
    deleted_until: Mapping[str, TimeNs] = _NO_DELETIONS
    """Hides executions that are about to be deleted. It maps job names to the `until` of `History.delete`."""

    def matches(self, execution: Execution) -> bool:
        """Return whether all conditions except the text hold."""
        if self.exit_codes and execution.exit_code not in self.exit_codes:
            return False
        if self.triggers and self.triggers.isdisjoint((execution.trigger_type, execution.trigger.value)):
            return False
        if self.min_start_delay is not None:
            delay = execution.start_delay
            if delay is None or delay < self.min_start_delay:
                return False
        if self.missed is not None and self.missed != execution.should_have_run:
            return False
        until = self.deleted_until.get(execution.job)
        return until is None or not is_deleted_until(execution, until)

    @property
    def needle(self) -> Needle:
        return Needle.of(self.text, any_case=self.ignore_case)

    def __bool__(self) -> bool:
        return self != NO_CRITERIA


NO_CRITERIA: Final = SearchCriteria()


async def search(
    history: History,
    query: ExecutionQuery,
    criteria: SearchCriteria,
    *,
    limit: int,
    cursor: str | None = None,
    timeout_seconds: float = SEARCH_TIMEOUT_SECONDS,
) -> ExecutionSlice:
    """Return up to `limit` executions that match, in the query's order.

    The search stops after `timeout_seconds`, but always examines some executions. The cursor continues after the last
    examined execution, which need not match. Raises HistoryError, and ValueError for an invalid cursor."""
    deadline = time.monotonic() + timeout_seconds
    query = msgspec.structs.replace(
        query,
        exit_codes=criteria.exit_codes,
        min_start_delay=criteria.min_start_delay,
        only_triggered=bool(criteria.triggers) and "schedule" not in criteria.triggers,
    )
    matches: list[Execution] = []
    while True:
        if criteria.text:
            page = await history.find_text_candidates(query, criteria.needle, cursor=cursor)
        else:
            page = await history.query(query, limit=SCAN_PAGE_EXECUTIONS, cursor=cursor)
        examined = 0
        async for batch, matching in _match_in_batches(history, page.executions, criteria):
            examined += len(batch)
            remaining = limit - len(matches)
            matches += matching[:remaining]
            if len(matching) >= remaining:
                last = matches[-1]
                more = page.cursor is not None or last != page.executions[-1]
                return ExecutionSlice(tuple(matches), encode_cursor(last) if more else None)
            if time.monotonic() >= deadline and examined < len(page.executions):
                return ExecutionSlice(tuple(matches), encode_cursor(batch[-1]))
        if page.cursor is None or time.monotonic() >= deadline:
            return ExecutionSlice(tuple(matches), page.cursor)
        cursor = page.cursor


async def filter_executions(
    history: History, executions: Sequence[Execution], criteria: SearchCriteria
) -> list[Execution]:
    """Return the executions that match, in the same order."""
    batches = _match_in_batches(history, executions, criteria)
    return [execution async for _, matching in batches for execution in matching]


async def _match_in_batches(
    history: History, executions: Sequence[Execution], criteria: SearchCriteria
) -> AsyncIterator[tuple[Sequence[Execution], list[Execution]]]:
    """Split `executions` into batches with a limited amount of output, and yield each batch with its matches."""
    start = 0
    while start < len(executions):
        stop = start
        size = 0
        while stop < len(executions) and (stop == start or size < _BATCH_OUTPUT_BYTES):
            execution = executions[stop]
            if criteria.text and criteria.matches(execution):
                size += min(execution.output_size, _TAIL_BYTES) if execution.has_output_size else _ASSUMED_OUTPUT_BYTES
            stop += 1
        batch = executions[start:stop]
        matching = [execution for execution in batch if criteria.matches(execution)]
        if criteria.text:
            matching = await _filter_by_output(history, matching, criteria.needle)
        yield batch, matching
        start = stop


async def _filter_by_output(history: History, executions: Sequence[Execution], text: Needle) -> list[Execution]:
    """Return the executions whose stored output contains `text`."""
    started = [execution for execution in executions if execution.state.may_have_run]
    keys = [execution.key for execution in started if execution.output_size or not execution.has_output_size]
    tails = await history.read_tails(keys, tail=_TAIL_BYTES) if keys else {}
    return [
        execution
        for execution in executions
        if (tail := tails.get(execution.key))
        and (text.is_in(shown_text(tail.data)) or await _occurs_before_tail(history, execution, tail, text))
    ]


async def _occurs_before_tail(history: History, execution: Execution, tail: StoredOutput, text: Needle) -> bool:
    """Return whether `text` begins in the part of the output before `tail`."""
    offset = 0
    rest = b""
    while offset < tail.start:
        limit = min(_BATCH_OUTPUT_BYTES, tail.start - offset)
        part = await history.read_output(*execution.key, offset=offset, limit=limit)
        if not part.data or part.start >= tail.start:
            break
        if part.start != offset:  # no match spans a gap
            if text.is_in(shown_text(rest)):
                return True
            rest = b""
        window = rest + part.data[: tail.start - part.start]
        offset = min(part.start + len(part.data), tail.start)
        # The last line waits for its end, which may overwrite it.
        end = window.rfind(b"\n") + 1
        if len(window) - end > _MAX_LINE_BYTES:
            end = len(window)
        shown = shown_text(window[:end])
        if text.is_in(shown):
            return True
        rest = shown[-text.max_match_bytes :] + window[end:]  # a match may span two parts
    return bool(rest) and text.is_in(shown_text(rest + tail.data if offset == tail.start else rest))


async def find_line(history: History, execution: Execution, text: Needle) -> str:
    """Return the first line of the stored output that contains `text`, or ""."""
    offset = 0
    rest = b""
    while (part := await history.read_output(*execution.key, offset=offset, limit=_MAX_LINE_BYTES)).data:
        window = (rest if part.start == offset else b"") + part.data
        if text.is_in(shown := shown_text(window)):
            return next(filter(text.is_in, shown.split(b"\n")), b"").decode(errors="replace")
        offset = part.start + len(part.data)
        rest = window.rpartition(b"\n")[2][-_MAX_LINE_BYTES:]
    return ""
