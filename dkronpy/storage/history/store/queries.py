"""Answers queries for a history that lives in the key-value store. The reads see the commits of every server.

Records are stored by job. Queries across jobs use indexes by state and node, whose keys end with an execution's sort
key (see `store/keys.py`)."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Collection, Iterable, Sequence

import msgspec

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.storage.history.contract import DayCount, ExecutionQuery, ExecutionSlice, PagePosition
from dkronpy.storage.history.output import OutputSegments
from dkronpy.storage.history.rules import (
    ENDED_STATES,
    count_by_day,
    end_time,
    newest_first,
    run_id_bounds,
    split_by_job,
    time_range_of_days,
)
from dkronpy.storage.history.store.keys import (
    DayRecord,
    HistoryKeys,
    decode_day,
    decode_output,
    decode_record,
    decode_totals,
    encode_run_id,
    global_sort_key,
    job_sort_key,
    parse_sort_key,
)
from dkronpy.storage.store.contract import Store, list_pages

_MIN_PAGE_ENTRIES = 50
_MAX_PAGE_ENTRIES = 1000
_UNFILTERED_QUERY = ExecutionQuery()
_RECORDS_PER_FETCH = 100

_Scan = AsyncIterator[Execution]


class StoreHistoryReader:
    """Implements the reads of `StoreHistory`. The methods raise StoreError."""

    def __init__(self, store: Store, keys: HistoryKeys) -> None:
        self._store = store
        self._keys = keys

    async def _fetch_records(self, sort_keys: Iterable[str]) -> list[Execution]:
        """Return the executions for these sort keys from an index, leaving out executions that were deleted since."""
        stored = await self._store.get_all([self._keys.record(parse_sort_key(sort_key)) for sort_key in sort_keys])
        return [decode_record(entry.value) for entry in stored if entry]

    async def find(self, external_id: str) -> list[Execution]:
        """Return the executions with this id in the system that ran them, newest first."""
        prefix = self._keys.external_index_prefix(external_id)
        entries = (await self._store.list(prefix, limit=_MAX_PAGE_ENTRIES)).entries
        executions = await self._fetch_records(entry.key[len(prefix) :] for entry in entries)
        return [execution for execution in executions if execution.reported == external_id]

    async def query(self, query: ExecutionQuery, limit: int, after: PagePosition | None) -> ExecutionSlice:
        """Return the first `limit` executions that match and come after a position."""
        executions: list[Execution] = []
        async for execution in self._scan(query, limit, after):
            executions.append(execution)
            if len(executions) > limit:
                break
        return ExecutionSlice.of_first(executions, limit)

    async def count(self, query: ExecutionQuery) -> int:
        parts = split_by_job(query)
        if parts[0].job is not None:
            return sum(await asyncio.gather(*(self._count_of_job(part) for part in parts)))
        if msgspec.structs.replace(query, states=None) == _UNFILTERED_QUERY:
            states = ExecutionState if query.states is None else query.states
            entry = await self._store.get(self._keys.totals)
            totals = decode_totals(entry.value) if entry else {}
            return sum(totals.get(state, 0) for state in states)
        streams = self._open_indexes(query, _MAX_PAGE_ENTRIES, None)
        return sum(await asyncio.gather(*(stream.count() for stream in streams)))

    def _open_indexes(self, query: ExecutionQuery, page_size: int, after: PagePosition | None) -> list[_IndexReader]:
        """Return a reader for the index of each state that the query allows."""
        states = ExecutionState if query.states is None else query.states
        prefixes = [self._keys.state_index_prefix(state, query.node) for state in states]
        return [_IndexReader(self._store, prefix, query, page_size, after) for prefix in prefixes]

    async def _count_of_job(self, query: ExecutionQuery) -> int:
        return len([execution async for execution in self._scan(query, _MAX_PAGE_ENTRIES, None)])

    async def outputs(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, OutputSegments]:
        stored = await self._store.get_all([self._keys.output(key) for key in keys])
        return {key: decode_output(entry.value) if entry else () for key, entry in zip(keys, stored, strict=True)}

    async def daily_counts(self, dates: Sequence[str]) -> list[DayCount]:
        """Return the counters of consecutive days."""
        prefix = self._keys.days_prefix
        before = prefix + dates[0][:-1] + chr(ord(dates[0][-1]) - 1)  # sorts right before the first date
        page = await self._store.list(prefix, after=before, limit=len(dates))
        stored = {entry.key.removeprefix(prefix): decode_day(entry.value) for entry in page.entries}
        return [DayCount(date, *msgspec.structs.astuple(stored.get(date, DayRecord()))) for date in dates]

    async def daily_counts_of_jobs(self, jobs: frozenset[str], dates: Sequence[str]) -> list[DayCount]:
        """Count the runs of these jobs that ended on consecutive days."""
        since, until = time_range_of_days(dates)
        ends: list[tuple[int, ExecutionState, int]] = []
        for job in jobs:
            query = ExecutionQuery(job=job, states=frozenset(ENDED_STATES))
            async for execution in self._scan(query, _MAX_PAGE_ENTRIES, None):
                end = end_time(execution)
                if end is not None and since <= end <= until:
                    ends.append((end, execution.state, 1))
        return count_by_day(dates, ends)

    def _scan(self, query: ExecutionQuery, limit: int, after: PagePosition | None) -> _Scan:
        if query.job is not None:
            return self._scan_job(query, query.job, limit, after)
        parts = split_by_job(query)
        if parts == [query]:
            return self._scan_all_jobs(query, limit, after)
        return self._scan_few_jobs(parts, limit, after)

    async def _scan_few_jobs(self, parts: Sequence[ExecutionQuery], limit: int, after: PagePosition | None) -> _Scan:
        """Yield the first matching executions of a few jobs in order, at least one more than `limit`."""

        async def first(query: ExecutionQuery) -> list[Execution]:
            executions: list[Execution] = []
            # Start early and filter below. This job may have an execution that only differs from `after` by job.
            begin = None if after is None else msgspec.structs.replace(after, attempt=after.attempt + 1)
            async for execution in self._scan(query, limit, begin):
                if after is None or newest_first(execution) > (-after.run_id, -after.attempt, after.node, after.job):
                    executions.append(execution)
                    if len(executions) > limit:
                        break
            return executions

        for execution in sorted(itertools.chain(*await asyncio.gather(*map(first, parts))), key=newest_first):
            yield execution

    async def _scan_job(self, query: ExecutionQuery, job: str, limit: int, after: PagePosition | None) -> _Scan:
        """Yield a job's matching executions in order. A job has few enough records to scan them all."""
        since, until = run_id_bounds(query)
        if since > until:
            return
        prefix = self._keys.job_prefix(job)
        last = prefix + encode_run_id(until)
        if after is not None:
            last = max(last, prefix + job_sort_key(after.run_id, after.attempt, after.node))
        page_size = min(max(limit + 1, _MIN_PAGE_ENTRIES), _MAX_PAGE_ENTRIES)
        async for page in list_pages(self._store, prefix, after=last, page_size=page_size):
            for entry in page.entries:
                execution = decode_record(entry.value)
                if execution.run_id < since:
                    return
                if query.matches(execution):
                    yield execution

    async def _scan_all_jobs(self, query: ExecutionQuery, limit: int, after: PagePosition | None) -> _Scan:
        """Yield all jobs' matching executions in order. Merges the index of each state, then fetches the records."""
        since, until = run_id_bounds(query)
        if since > until:
            return
        streams = self._open_indexes(query, limit + 1 if query.jobs is None else _MAX_PAGE_ENTRIES, after)
        await asyncio.gather(*(stream.fill() for stream in streams))
        while True:
            sort_keys: list[str] = []
            while len(sort_keys) < min(limit + 1, _RECORDS_PER_FETCH) and any(stream.head for stream in streams):
                first = min((stream for stream in streams if stream.head), key=lambda stream: stream.head)
                # An execution that is changing its state may appear in two indexes.
                if not sort_keys or sort_keys[-1] != first.head:
                    sort_keys.append(first.head)
                await first.advance()
            if not sort_keys:
                return
            for execution in await self._fetch_records(sort_keys):
                if query.matches(execution):
                    yield execution


class _IndexReader:
    """Reads the sort keys in one index in order, page by page, limited to the query's time range and jobs."""

    def __init__(self, store: Store, prefix: str, query: ExecutionQuery, size: int, after: PagePosition | None) -> None:
        since, until = run_id_bounds(query)
        self._store = store
        self._prefix = prefix
        self._page_size = min(size, _MAX_PAGE_ENTRIES)
        self._last = encode_run_id(until)
        if after is not None:
            self._last = max(self._last, global_sort_key(after.run_id, after.attempt, after.node, after.job))
        self._end = encode_run_id(since) + "0"  # "0" follows "/"
        self._jobs = query.jobs
        self._page: list[str] = []
        self._more = since <= until and query.jobs != frozenset()

    @property
    def head(self) -> str:
        """The next sort key, or an empty string at the end."""
        return self._page[-1] if self._page else ""

    async def advance(self) -> None:
        self._page.pop()
        await self.fill()

    async def fill(self) -> None:
        """Read pages until there is a next sort key or the index ends."""
        while self._more and not self._page:
            await self._read_page()

    async def _read_page(self) -> None:
        page = await self._store.list(self._prefix, after=self._prefix + self._last, limit=self._page_size)
        sort_keys = [entry.key[len(self._prefix) :] for entry in page.entries]
        within = [text for text in sort_keys if text < self._end]
        self._more = page.more and len(within) == len(sort_keys)
        self._last = sort_keys[-1] if sort_keys else self._last
        self._page = [text for text in reversed(within) if self._jobs is None or parse_sort_key(text)[0] in self._jobs]

    async def count(self) -> int:
        """Return the number of sort keys that have not been read yet."""
        total = 0
        while self._more:
            await self._read_page()
            total += len(self._page)
        return total
