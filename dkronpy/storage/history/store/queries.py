"""Reads from a history in a key-value store. They see every commit, from any server."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import AsyncIterator, Iterable
from typing import TYPE_CHECKING

import msgspec

from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.storage.history.contract import DayCount, Query, Slice, encode_cursor
from dkronpy.storage.history.rules import ENDED, bounds, counted, ended, newest_first, parts_of, span_of
from dkronpy.storage.history.store.keys import (
    decode_day,
    decode_output,
    decode_record,
    decode_totals,
    parse_place,
    place,
    within_all,
    within_job,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from dkronpy.storage.history.contract import Position
    from dkronpy.storage.history.output import Stretches
    from dkronpy.storage.history.store.keys import HistoryKeys, Key
    from dkronpy.storage.store.contract import Store

_LEAST, _MOST = 50, 1000
"""The fewest and the most entries to read at a time."""
_EVERYTHING = Query()
_FETCHED = 100
"""The number of records to fetch at a time."""


class Reader:
    """The methods raise StoreError."""

    def __init__(self, store: Store, keys: HistoryKeys) -> None:
        self._store = store
        self._keys = keys

    async def get(self, key: Key) -> Execution | None:
        entry = await self._store.get(self._keys.record(key))
        return decode_record(entry.value) if entry else None

    async def _at(self, places: Iterable[str]) -> list[Execution]:
        """Return the executions at these places from an index that still exist."""
        stored = await self._store.get_all([self._keys.record(parse_place(place)) for place in places])
        return [decode_record(entry.value) for entry in stored if entry]

    async def find(self, external_id: str) -> list[Execution]:
        """Return the executions with this id in the system that ran them, newest first."""
        prefix = self._keys.external(external_id)
        entries = (await self._store.list(prefix, limit=_MOST)).entries
        executions = await self._at(entry.key[len(prefix) :] for entry in entries)
        return [execution for execution in executions if execution.reported == external_id]

    async def query(self, query: Query, limit: int, after: Position | None) -> Slice:
        """Return the first `limit` executions that match and come after a position."""
        executions: list[Execution] = []
        async for execution in self._matching(query, limit, after):
            executions.append(execution)
            if len(executions) > limit:
                break
        return Slice(
            tuple(executions[:limit]), encode_cursor(executions[limit - 1]) if len(executions) > limit else None
        )

    async def count(self, query: Query) -> int:
        """Return the number of executions that match."""
        parts = parts_of(query)
        if parts[0].job is not None:
            return sum(await asyncio.gather(*(self._count_of_job(part) for part in parts)))
        states = State if query.states is None else query.states
        if msgspec.structs.replace(query, states=None) == _EVERYTHING:
            entry = await self._store.get(self._keys.totals)
            totals = decode_totals(entry.value) if entry else {}
            return sum(totals.get(state, 0) for state in states)
        since, until = bounds(query)
        streams = [
            _Places(self._store, self._keys.in_state(state, query.node), since, until, _MOST, jobs=query.jobs)
            for state in states
        ]
        return sum(await asyncio.gather(*(stream.count() for stream in streams)))

    async def _count_of_job(self, query: Query) -> int:
        return len([execution async for execution in self._matching(query, _MOST, None)])

    async def outputs(self, keys: Collection[Key]) -> dict[Key, Stretches]:
        """Return the stored output of each execution."""
        stored = await self._store.get_all([self._keys.output(key) for key in keys])
        return {key: decode_output(entry.value) if entry else () for key, entry in zip(keys, stored, strict=True)}

    async def days(self, dates: Sequence[str]) -> list[DayCount]:
        """The counters of consecutive days."""
        before = self._keys.days + dates[0][:-1] + chr(ord(dates[0][-1]) - 1)  # sorts right before the first date
        page = await self._store.list(self._keys.days, after=before, limit=len(dates))
        stored = {entry.key[len(self._keys.days) :]: decode_day(entry.value) for entry in page.entries}
        return [
            DayCount(date, stored[date].success, stored[date].failed) if date in stored else DayCount(date, 0, 0)
            for date in dates
        ]

    async def days_of(self, jobs: frozenset[str], dates: Sequence[str]) -> list[DayCount]:
        """Count the runs of these jobs that ended on consecutive days."""
        since, until = span_of(dates)
        ends: list[tuple[int, State, int]] = []
        for job in jobs:
            async for execution in self._matching(Query(job=job, states=frozenset(ENDED)), _MOST, None):
                end = ended(execution)
                if end is not None and since <= end <= until:
                    ends.append((end, execution.state, 1))
        return counted(dates, ends)

    def _matching(self, query: Query, limit: int, after: Position | None) -> AsyncIterator[Execution]:
        if query.job is not None:
            return self._of_job(query, query.job, limit, after)
        parts = parts_of(query)
        return self._of_all(query, limit, after) if parts == [query] else self._of_few(parts, limit, after)

    async def _of_few(self, parts: Sequence[Query], limit: int, after: Position | None) -> AsyncIterator[Execution]:
        """Yield the first matching executions of a few jobs in order, at least one more than `limit`."""

        async def first(query: Query) -> list[Execution]:
            executions: list[Execution] = []
            # The job may have a run on the same node and in the same group as the last one listed.
            begin = None if after is None else msgspec.structs.replace(after, attempt=after.attempt + 1)
            async for execution in self._matching(query, limit, begin):
                if after is None or newest_first(execution) > (-after.group, -after.attempt, after.node, after.job):
                    executions.append(execution)
                    if len(executions) > limit:
                        break
            return executions

        for execution in sorted(itertools.chain(*await asyncio.gather(*map(first, parts))), key=newest_first):
            yield execution

    async def _of_job(self, query: Query, job: str, limit: int, after: Position | None) -> AsyncIterator[Execution]:
        """Yield a job's matching executions in order. The history keeps few enough of one job to examine each."""
        since, until = bounds(query)
        if since > until:
            return
        prefix = self._keys.of_job(job)
        last = prefix + place(until)
        if after is not None:
            last = max(last, prefix + within_job(after.group, after.attempt, after.node))
        more = True
        while more:
            page = await self._store.list(prefix, after=last, limit=min(max(limit + 1, _LEAST), _MOST))
            for entry in page.entries:
                execution = decode_record(entry.value)
                if execution.group < since:
                    return
                if _matches(execution, query):
                    yield execution
            more = page.more
            last = page.entries[-1].key if page.entries else last

    async def _of_all(self, query: Query, limit: int, after: Position | None) -> AsyncIterator[Execution]:
        """Yield all jobs' matching executions in order. Merges the index of each state, then fetches the records."""
        since, until = bounds(query)
        if since > until:
            return
        states = State if query.states is None else query.states
        beyond = None if after is None else within_all(after.group, after.attempt, after.node, after.job)
        streams = [
            _Places(
                self._store,
                self._keys.in_state(state, query.node),
                since,
                until,
                limit + 1 if query.jobs is None else _MOST,
                beyond=beyond,
                jobs=query.jobs,
            )
            for state in states
        ]
        await asyncio.gather(*(stream.fill() for stream in streams))
        while True:
            places: list[str] = []
            while len(places) < min(limit + 1, _FETCHED) and (
                live := [stream for stream in streams if stream.head is not None]
            ):
                first = min(live, key=lambda stream: stream.head or "")
                if not places or places[-1] != first.head:  # it may be changing its state right now
                    places.append(first.head or "")
                await first.advance()
            if not places:
                return
            for execution in await self._at(places):
                if _matches(execution, query):
                    yield execution


class _Places:
    """The places under one prefix within limits, in order, read in pages. With `jobs`, only those of their runs."""

    def __init__(
        self,
        store: Store,
        prefix: str,
        since: int,
        until: int,
        size: int,
        *,
        beyond: str | None = None,
        jobs: frozenset[str] | None = None,
    ) -> None:
        self._store = store
        self._prefix = prefix
        self._size = min(size, _MOST)
        self._last = max(place(until), beyond or "")
        self._end = place(since) + "0"  # "0" follows "/"
        self._jobs = jobs
        self._page: list[str] = []
        self._more = since <= until and jobs != frozenset()

    @property
    def head(self) -> str | None:
        """The next place; None at the end."""
        return self._page[-1] if self._page else None

    async def advance(self) -> None:
        """Move to the next place."""
        self._page.pop()
        await self.fill()

    async def fill(self) -> None:
        """Read on until there is a next place, or the end."""
        while self._more and not self._page:
            await self._read()

    async def _read(self) -> None:
        page = await self._store.list(self._prefix, after=self._prefix + self._last, limit=self._size)
        places = [entry.key[len(self._prefix) :] for entry in page.entries]
        within = [text for text in places if text < self._end]
        self._more = page.more and len(within) == len(places)
        self._last = places[-1] if places else self._last
        self._page = [text for text in reversed(within) if self._jobs is None or parse_place(text)[0] in self._jobs]

    async def count(self) -> int:
        """Return the number of places left."""
        total = 0
        while self._more:
            await self._read()
            total += len(self._page)
        return total


def _matches(execution: Execution, query: Query) -> bool:
    since, until = bounds(query)
    return (
        since <= execution.group <= until
        and (query.jobs is None or execution.job in query.jobs)
        and (query.states is None or execution.state in query.states)
        and (query.node is None or execution.node == query.node)
    )
