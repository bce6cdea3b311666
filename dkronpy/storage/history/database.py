"""Implements `History` for all databases on top of the `Tables` interface, and provides the queue for writes."""

import asyncio
from abc import abstractmethod
from collections import Counter, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from operator import methodcaller
from typing import Any

import msgspec

from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, OutputChunk
from dkronpy.core.model.runs.files import is_archive_key
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history import bulk, changes
from dkronpy.storage.history.contract import (
    NO_OVERRIDES,
    AuditEventWithId,
    AuditLog,
    AuditQuery,
    DayCount,
    ExecutionQuery,
    ExecutionSlice,
    History,
    HistoryError,
    HistoryRejectedError,
    OutputLimit,
    PagePosition,
    RetentionByJob,
    RetentionPolicy,
    StoredOutput,
    decode_cursor,
    encode_position,
)
from dkronpy.storage.history.output import (
    MAX_OUTPUT_LIMIT_BYTES,
    REPLACEMENT_SHIFT_BYTES,
    read_archive_range,
    read_output,
    read_tails,
    replacement_shift,
)
from dkronpy.storage.history.pruning import Pruner, TransactionRunner
from dkronpy.storage.history.rules import MAX_INT64, count_by_day, newest_first, recent_dates, time_range_of_days
from dkronpy.storage.history.tables import Extent, IndexProgress, Tables, Work
from dkronpy.storage.history.text import Needle
from dkronpy.util.tasks import translate_spurious_cancel

# ---- Runs the writes to a history one after another, and combines waiting writes.

MAX_BATCH_RECORDS = 200
"""A combined write accepts no further requests once it has this many executions and chunks."""


@dataclass(frozen=True, slots=True)
class _QueuedWrite:
    """A write or other work, and the future that its caller awaits."""

    future: asyncio.Future[Any]
    executions: Sequence[Execution] = ()
    chunks: Sequence[OutputChunk] = ()
    work: Callable[[], Awaitable[Any]] | None = None


class HistoryWriteQueue:
    """Runs writes one after another. Waiting writes of executions are combined into one call of `record`. Accepted work
    is done even if its caller is cancelled."""

    def __init__(self, record: Callable[[Sequence[Execution], Sequence[OutputChunk]], Awaitable[None]]) -> None:
        self._record = record
        self._waiting: deque[_QueuedWrite] = deque()
        self._wake = asyncio.Event()
        self._worker: asyncio.Task[None] | None = None

    def check_open(self) -> None:
        if self._worker is None:
            raise HistoryError("the history is not open")

    def start(self) -> None:
        self._worker = asyncio.create_task(self._drain_queue())

    async def stop(self) -> None:
        """Finish the accepted work."""
        worker = self._worker
        self._worker = None
        self._wake.set()
        if worker is not None:
            await worker

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        """Record executions and chunks, perhaps together with other writes. Raises what `record` raises."""
        await self._submit(executions=executions, chunks=chunks)

    async def run[T](self, work: Callable[[], Awaitable[T]]) -> T:
        """Do `work` after everything accepted earlier, and return its result."""
        return await self._submit(work=work)

    async def _submit(self, **fields: Any) -> Any:
        self.check_open()
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting.append(_QueuedWrite(future, **fields))
        self._wake.set()
        return await future

    async def _drain_queue(self) -> None:
        """Do waiting work in order, until `stop`."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._waiting:
                await self._run_batch(self._take_batch())
            if self._worker is None:
                return

    def _take_batch(self) -> list[_QueuedWrite]:
        if self._waiting[0].work is not None:
            return [self._waiting.popleft()]
        batch: list[_QueuedWrite] = []
        size = 0
        while self._waiting and self._waiting[0].work is None and size < MAX_BATCH_RECORDS:
            batch.append(self._waiting.popleft())
            size += len(batch[-1].executions) + len(batch[-1].chunks)
        return batch

    async def _run_batch(self, batch: Sequence[_QueuedWrite]) -> None:
        """Do a batch of requests together, and pass on the result or the error."""
        result: Any = None
        try:
            with translate_spurious_cancel(HistoryError("the call to the history was cancelled")):
                if batch[0].work is not None:
                    result = await batch[0].work()
                else:
                    executions = [execution for request in batch for execution in request.executions]
                    await self._record(executions, [chunk for request in batch for chunk in request.chunks])
        except Exception as error:  # noqa: BLE001 -- raised in the callers
            callers_retry = isinstance(error, HistoryError) and not isinstance(error, HistoryRejectedError)
            if len(batch) > 1 and not callers_retry:
                for request in batch:  # one invalid request must not fail the other requests
                    await self._run_batch([request])
                return
            for request in batch:
                if not request.future.done():
                    request.future.set_exception(error)
        else:
            for request in batch:
                if not request.future.done():
                    request.future.set_result(result)


class DatabaseAuditLog(AuditLog):
    """The audit log in a database. `read` and `change` run its work in the transactions of the history."""

    def __init__(self, read: TransactionRunner, change: changes.ApplyChanges) -> None:
        self._read = read
        self._change = change

    async def write(self, events: Mapping[str, AuditEvent]) -> None:
        await self._change([changes.WriteAuditEvents(dict(events))])

    async def list_newest(self, query: AuditQuery, limit: int) -> Sequence[AuditEventWithId]:
        return await self._read(lambda tables: tables.audit_log.list_newest(query, limit))

    async def prune(self, before: str) -> None:
        await self._change([changes.PruneAuditEvents(before)])


# ---- A history in a database. A database provides `Tables` and a way to run work in transactions.

_EXECUTIONS_PER_TRANSACTION = 200
"""The number of executions that one transaction deletes or rewrites. It is small so that other writes get a turn."""
_EXECUTIONS_PER_MOVE = 25
_MAX_JOINT_DELETIONS = 2500
"""If the jobs have this many executions in total, they are deleted separately instead of reading all their keys."""
_SCANNED_PER_PAGE = 2000
_MAX_JOBS_PER_PAGE = 200
_DROPPED_BYTES_PER_TRANSACTION = 2_000_000
_DROPPED_NOTE = b"dkron: this output was dropped, because the history reached retention-total or its disk was full\n"


async def _drop_outputs(lasts: Mapping[ExecutionKey, Extent], tables: Tables) -> None:
    """Replace outputs as `replace_output` does, but delete first: there may be no room for the note before that."""
    for key, last in lasts.items():
        await tables.trim(key, 0, MAX_INT64)
        start = REPLACEMENT_SHIFT_BYTES + last.end - replacement_shift(last.end)
        await tables.insert_pieces([(key, start, _DROPPED_NOTE)])


async def _of_finished(outputs: Sequence[tuple[ExecutionKey, int]], tables: Tables) -> list[tuple[ExecutionKey, int]]:
    """Leave out the outputs of executions that have not ended. Their archives are pinned."""
    executions = await tables.get_executions([key for key, _ in outputs if not is_archive_key(key)])
    ended = {key for key, execution in executions.items() if execution.state.is_final}
    return [(key, size) for key, size in outputs if key in ended or is_archive_key(key)]


async def _find_records(jobs: Sequence[str], tables: Tables) -> tuple[list[ExecutionKey], list[str]]:
    """Return the keys of these jobs' executions, and the names of the jobs that have statistics."""
    keys = await tables.keys_of_jobs(jobs, _MAX_JOINT_DELETIONS)
    return keys, [record.job for record in await tables.get_statistics(jobs)]


async def _read_by_job(
    query: ExecutionQuery, after: PagePosition, tables: Tables
) -> tuple[list[Execution], PagePosition | None]:
    """Read on in the job of `after`, and then in the next jobs. Return a page, and the position of its end."""
    page: list[Execution] = []
    job: str | None = after.job
    for _ in range(_MAX_JOBS_PER_PAGE):
        if job is None:
            return page, None
        position = after if job == after.job else None
        page += await tables.read_page(msgspec.structs.replace(query, job=job), position, _SCANNED_PER_PAGE - len(page))
        if len(page) == _SCANNED_PER_PAGE:
            return page, PagePosition(page[-1].run_id, page[-1].attempt, page[-1].node, job)
        job = await tables.next_job(job)
    return page, None if job is None else PagePosition(MAX_INT64, MAX_INT64, "", job)


class DatabaseHistory(History):
    keeps_files = True

    def __init__(self, output_limit: OutputLimit) -> None:
        self._output_limit = output_limit
        self._pruner = Pruner(self._read_for_pruning, self._apply_changes, lambda job: self.pins.run_ids(job))
        self._index_progress = IndexProgress()
        self.audit_log = DatabaseAuditLog(self._read, self._apply_changes)

    def output_limit(self, job: str) -> int:
        return min(self._output_limit(job), MAX_OUTPUT_LIMIT_BYTES)

    @abstractmethod
    async def _read[T](self, work: Work[T]) -> T:
        """Do work that only reads, and return its result."""

    @abstractmethod
    async def _write[T](self, work: Work[T]) -> T:
        """Do work in a transaction that no other write overlaps. Return its result once it is durable. `work` and its
        result can be pickled, so that another process can do it."""

    async def _read_for_pruning[T](self, work: Work[T]) -> T:
        """Do work that only reads, and that can be pickled."""
        return await self._read(work)

    async def _submit_write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        """Record executions and chunks. A subclass may combine this with other waiting writes."""
        await self._apply_changes([self._build_write(executions, chunks)])

    def _build_write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> changes.WriteRuns:
        return changes.WriteRuns(executions, chunks, {chunk.job: self.output_limit(chunk.job) for chunk in chunks})

    async def _apply_changes(self, batch: Sequence[changes.HistoryChange]) -> Sequence[int | None]:
        """Implement `ApplyChanges`."""
        while (results := await self._write(partial(changes.apply_all, batch))) is None:
            pass
        return results

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        await self._submit_write(executions, chunks)
        self._pruner.mark_changed([execution.job for execution in executions])

    async def get(self, job: str, run_id: int, attempt: int, node: str) -> Execution | None:
        key = ExecutionKey(job, run_id, attempt, node)
        return (await self._read(lambda tables: tables.get_executions([key]))).get(key)

    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        executions = await self._read(lambda tables: tables.find_by_external_id(external_id))
        return sorted(executions, key=newest_first)

    async def query(self, query: ExecutionQuery, *, limit: int = 100, cursor: str | None = None) -> ExecutionSlice:
        if limit < 1:
            raise ValueError(f"limit is {limit}; it must be at least 1")
        after = None if cursor is None else decode_cursor(cursor)
        # One extra execution shows whether there is a next page.
        executions = await self._read(lambda tables: tables.read_page(query, after, limit + 1))
        return ExecutionSlice.of_first(executions, limit)

    async def scan(self, query: ExecutionQuery) -> AsyncIterator[Sequence[Execution]]:
        """A job's records lie together, so reading all of them job by job is several times as fast as by time."""
        if query != ExecutionQuery(states=query.states):
            async for page in super().scan(query):
                yield page
            return
        after: PagePosition | None = PagePosition(MAX_INT64, MAX_INT64, "", "")
        while after is not None:
            page, after = await self._read(partial(_read_by_job, query, after))
            yield page

    async def find_text_candidates(
        self, query: ExecutionQuery, text: Needle, *, cursor: str | None = None
    ) -> ExecutionSlice:
        after = None if cursor is None else decode_cursor(cursor)
        candidates, last = await self._read(lambda tables: tables.find_text_candidates(query, text, after))
        return ExecutionSlice(tuple(candidates), None if last is None else encode_position(last))

    async def update_text_index(self) -> bool:
        self._index_progress, more = await self._write(methodcaller("update_text_index", self._index_progress))
        return more

    async def count(self, query: ExecutionQuery) -> int:
        return await self._read(lambda tables: tables.count(query))

    async def read_output(
        self, job: str, run_id: int, attempt: int, node: str, *, offset: int = 0, limit: int = 1 << 20
    ) -> StoredOutput:
        key = ExecutionKey(job, run_id, attempt, node)
        if is_archive_key(key):
            return await self._read(lambda tables: read_archive_range(tables, key, offset, limit))
        return await self._read(lambda tables: read_output(tables, key, offset, limit, self.output_limit(job)))

    async def read_tails(self, keys: Collection[ExecutionKey], *, tail: int) -> dict[ExecutionKey, StoredOutput]:
        lengths = {key: min(tail, self.output_limit(key.job)) for key in keys}
        return await self._read(lambda tables: read_tails(tables, lengths))

    async def replace_output(self, job: str, run_id: int, attempt: int, node: str, text: bytes, *, size: int) -> None:
        await self._apply_changes([changes.ReplaceOutput(ExecutionKey(job, run_id, attempt, node), text, size)])

    async def daily_counts(self, days: int, *, today: str, jobs: frozenset[str] | None = None) -> Sequence[DayCount]:
        dates = recent_dates(days, today)
        if not dates:
            return []
        if jobs is not None:
            ends = await self._read(lambda tables: tables.count_ended(jobs, *time_range_of_days(dates))) if jobs else ()
            return count_by_day(dates, ends)
        stored = await self._read(lambda tables: tables.daily_counts(dates[0], dates[-1]))
        counts = {count.date: count for count in stored}
        return [counts.get(day) or DayCount(day, 0, 0) for day in dates]

    async def clear_daily_counts(self) -> None:
        await self._write(methodcaller("clear_daily_counts"))

    async def delete(self, job: str, *, until: TimeNs) -> int:
        # The second deletion shows whether anything is left, so most jobs need only one transaction.
        runs = changes.DeleteRuns(job, until, _EXECUTIONS_PER_TRANSACTION)
        _, first, last = await self._apply_changes([changes.DeleteStatistics(job, until), runs, runs])
        deleted = first or 0
        while last:
            deleted += last
            (last,) = await self._apply_changes([runs])
        self._pruner.mark_due(job)
        return deleted

    async def delete_many(self, jobs: Mapping[str, TimeNs]) -> None:
        if not jobs:
            return
        await self.catch_up()
        keys, with_statistics = await self._read_for_pruning(partial(_find_records, list(jobs)))
        if len(keys) == _MAX_JOINT_DELETIONS:
            await super().delete_many(jobs)
            return
        with_later_runs = {job: jobs[job] for job, run_id, _, _ in keys if run_id > jobs[job]}
        await super().delete_many(with_later_runs)
        if with_statistics:
            await self._apply_changes([changes.DeleteStatistics(job, jobs[job]) for job in with_statistics])
        keys = sorted(key for key in keys if key.job not in with_later_runs)
        for start in range(0, len(keys), _EXECUTIONS_PER_TRANSACTION):
            await self._apply_changes([changes.RemoveRuns(keys[start : start + _EXECUTIONS_PER_TRANSACTION])])
        deleted = Counter(key.job for key in keys)
        for job in jobs:
            self._pruner.mark_emptied(job, deleted[job])

    async def move(self, keys: Sequence[ExecutionKey], job: str) -> None:
        for start in range(0, len(keys), _EXECUTIONS_PER_MOVE):
            await self._apply_changes([changes.MoveRuns(keys[start : start + _EXECUTIONS_PER_MOVE], job)])
        self._pruner.mark_changed([job] * len(keys))

    async def rewrite(self, job: str, records: Mapping[ExecutionKey, Execution | None]) -> None:
        pairs = list(records.items())
        for start in range(0, len(pairs), _EXECUTIONS_PER_TRANSACTION):
            await self._apply_changes([changes.RewriteFires(job, pairs[start : start + _EXECUTIONS_PER_TRANSACTION])])
        self._pruner.mark_changed([job])

    async def prune(
        self, retention: RetentionPolicy, *, overrides: RetentionByJob = NO_OVERRIDES, now: TimeNs, batch: int = 1000
    ) -> bool:
        return await self._pruner.prune(retention, overrides, now, batch)

    async def measure_outputs(self) -> dict[str, int]:
        sizes: dict[str, int] = {}
        while more := await self._read(methodcaller("measure_outputs", next(reversed(sizes), ""))):
            sizes |= more
        return sizes

    async def drop_oldest_output(self, job: str, size: int, *, finished_only: bool = False) -> int:
        dropped = since = 0
        while dropped < size and (outputs := await self._read(methodcaller("oldest_outputs", job, since))):
            keys: list[ExecutionKey] = []
            stop = min(size, dropped + _DROPPED_BYTES_PER_TRANSACTION)
            owners = await self._read(methodcaller("find_owners", [key for key, _ in outputs]))
            for key, stored in await self._read(partial(_of_finished, outputs)) if finished_only else outputs:
                if dropped < stop and not (is_archive_key(key) and self.pins.holds(key.with_job(owners.get(key, job)))):
                    keys.append(key)
                    dropped += stored
            if keys:
                lasts = await self._read(methodcaller("last_extents", keys))
                while await self._write(partial(bulk.delete_some, keys)):
                    pass
                await self._write(partial(_drop_outputs, lasts))
            since = keys[-1][1] if keys else outputs[-1][0][1] + 1
        return dropped

    async def write_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        if statistics:
            await self._apply_changes([changes.WriteStatistics(statistics)])

    async def get_statistics(self, jobs: Collection[str]) -> dict[str, JobStatistics]:
        records = await self._read(lambda tables: tables.get_statistics(jobs)) if jobs else []
        return {record.job: record for record in records}

    async def list_statistics(self, *, after: str = "", limit: int = 1000) -> Sequence[JobStatistics]:
        return await self._read(lambda tables: tables.list_statistics(after, limit))
