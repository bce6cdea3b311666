"""Keeps the history of executions in the cluster's key-value store, and applies the retention policy there.

A `run_id` is the id of a run. Old records of skipped or missed fires are merged with their neighbours, up to a group
that is called the job's merge limit."""

import itertools
from collections.abc import Awaitable, Callable, Collection, Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import msgspec

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, OutputChunk
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.contract import (
    NO_OVERRIDES,
    DayCount,
    ExecutionQuery,
    ExecutionSlice,
    History,
    HistoryError,
    HistoryFullError,
    HistoryRejectedError,
    RetentionByJob,
    RetentionPolicy,
    StoredOutput,
    decode_cursor,
)
from dkronpy.storage.history.database import HistoryWriteQueue
from dkronpy.storage.history.options import HistoryOptions
from dkronpy.storage.history.output import read_segments, read_segments_tail, with_chunk
from dkronpy.storage.history.rules import is_deleted_until, next_expiry, recent_dates, select_for_deletion
from dkronpy.storage.history.store.draft import (
    decode_statistics,
    delete_statistics,
    guard_against_empty_store,
    write_statistics,
)
from dkronpy.storage.history.store.keys import (
    HistoryKeys,
    JobRecords,
    RetentionSummary,
    decode_output,
    decode_record,
    encode_output,
    encode_run_id,
)
from dkronpy.storage.history.store.queries import StoreHistoryReader
from dkronpy.storage.history.store.writer import StoreHistoryWriter
from dkronpy.storage.store.contract import (
    CommitTooLargeError,
    Delete,
    Guard,
    Put,
    Store,
    StoreConflictError,
    StoreError,
    StoreFullError,
    list_all,
    split_into_commits,
)
from dkronpy.util.tasks import run_for_each

# ---- Deletes executions that the retention no longer keeps from a key-value store, in small batches.

_MAX_PARALLEL_READS = 8


async def delete(writer: StoreHistoryWriter, jobs: Mapping[str, TimeNs]) -> int:
    """Delete the executions of each job as `History.delete` does, and return their number."""
    by_job = await writer.load_each(list(jobs))
    deleted: list[Execution] = []
    for job, records in by_job.items():
        to_delete = [record for record in records.oldest_first() if is_deleted_until(record, jobs[job])]
        records.remove(to_delete)
        deleted += to_delete
    await writer.delete(deleted)
    await _flush_and_summarize(writer, by_job)
    return len(deleted)


async def rewrite(writer: StoreHistoryWriter, job: str, records: Mapping[ExecutionKey, Execution | None]) -> None:
    """Implement `History.rewrite`."""
    stored = await writer.load(job)
    await writer.change([[(old, records[old.key])] for old in stored.oldest_first() if old.key in records])
    await writer.flush()
    writer.summaries[job] = (await writer.load(job)).summary()


async def _prune_job(writer: StoreHistoryWriter, job: str, policy: RetentionPolicy, now: TimeNs, budget: int) -> int:
    """Delete or merge at most `budget` of the job's executions, and return their number."""
    records = await writer.load(job)
    to_delete = select_for_deletion(records.oldest_first(), policy, now=now)[:budget]
    await writer.change(records.remove(to_delete))
    pruned = len(to_delete)

    unmerged = records.summary().unmerged_run_ids
    merging = unmerged[: max(len(unmerged) - policy.count, 0)][: budget - pruned]
    if merging:
        records.merge_limit = merging[-1]
        await writer.set_merge_limit(job, merging[-1])
    await writer.change(records.merge())
    await _flush_and_summarize(writer, {job: records})
    pruned += len(merging)
    new_summary = writer.summaries.get(job)
    if pruned < budget and new_summary is not None:
        new_summary.mark_pruned(policy, next_expiry(records.oldest_first(), policy))
    return pruned


class _OldestRuns(NamedTuple):
    """The `run_ids` at the start of a job's summary, which can be deleted without reading the runs that stay."""

    job: str
    summary: RetentionSummary
    run_ids: frozenset[int]


async def _drop_oldest(writer: StoreHistoryWriter, surplus: Sequence[_OldestRuns], budget: int) -> bool:
    """Delete at most `budget` executions of these runs in shared commits. Return whether that has used the budget."""

    async def read(runs: _OldestRuns) -> list[Execution]:
        newest_first = await writer.records_after(runs.job, encode_run_id(max(runs.run_ids)))
        return [one for one in reversed(newest_first) if one.state.may_have_run and one.run_id in runs.run_ids]

    records = [record for found in await run_for_each(surplus, read, _MAX_PARALLEL_READS) for record in found]
    await writer.change([(record, None)] for record in records[:budget])
    await writer.flush()
    unfinished = {(record.job, record.run_id) for record in records[budget:]}
    for job, summary, run_ids in surplus:
        del summary.started_run_ids[: sum((job, run_id) not in unfinished for run_id in run_ids)]
        writer.summaries[job] = summary
    reached = {record.job for record in records[:budget]}
    for record in reversed(records[budget:]):
        if record.job not in reached:  # The job has not had its turn.
            writer.summaries.move_to_end(record.job, last=False)
    return len(records) >= budget


async def _flush_and_summarize(writer: StoreHistoryWriter, by_job: Mapping[str, JobRecords]) -> None:
    """Commit the changes, and update the jobs' summaries."""
    for job, records in by_job.items():
        if not records and writer.merge_limit(job) >= 0:
            await writer.set_merge_limit(job, -1)
    await writer.flush()
    for job, records in by_job.items():
        if records:
            writer.summaries[job] = records.summary()
        else:
            writer.summaries.pop(job, None)


# ---- The history itself. It needs no separate database, but keeps less.


MAX_RUNS_PER_JOB = 100
"""This limit for each job also applies to its skipped or missed fires. It is low because the store has little room."""
MAX_OUTPUT_BYTES = 16_384

_MAX_WRITE_ATTEMPTS = 5
_JOBS_PER_DELETION = 125
"""After this many jobs, other writes get a turn."""
_JOBS_PER_PRUNING = 20
"""The same for pruning. It counts jobs, not records, so that a turn deletes more when pruning falls behind."""


class StoreHistory(History):
    """A history in `store`, which must be open while the history is open. It keeps at most the newest `max_runs` runs
    of each job, as many skipped or missed fires, and the last `output_limit` bytes of each output. `HistoryOptions`
    explains `required_key`.

    Several servers may read and write (see `StoreHistoryWriter`). A write that does not fit in one commit becomes
    visible in parts."""

    statistics_delay_seconds = 3600.0
    """Only a new leader reads the statistics from this backend, and writing them often would fill the store."""

    def __init__(
        self,
        store: Store,
        keyspace: str,
        *,
        required_key: str = "",
        max_runs: int = MAX_RUNS_PER_JOB,
        output_limit: int = MAX_OUTPUT_BYTES,
    ) -> None:
        self._store = store
        self._keys = HistoryKeys(keyspace)
        self._required_key = required_key
        self._max_runs = self.max_runs = max_runs
        self._output_limit = self.max_output = output_limit
        self._reader = StoreHistoryReader(store, self._keys)
        self._writer: StoreHistoryWriter | None = None
        self._write_queue = HistoryWriteQueue(self._record)

    def output_limit(self, job: str) -> int:
        return self._output_limit

    async def open(self) -> None:
        self._writer = None
        self._write_queue.start()

    async def close(self) -> None:
        """Finish the accepted writes."""
        await self._write_queue.stop()

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        await self._write_queue.write(executions, chunks)

    async def write_output(self, chunk: OutputChunk) -> None:
        # This bypasses `StoreHistoryWriter`, because taking over as the writer would interrupt the leader's writes.
        key = self._keys.output(chunk.key)
        with self._direct_access():
            while True:
                stored = await self._store.get(key)
                old = decode_output(stored.value) if stored else ()
                new = encode_output(with_chunk(old, chunk.offset, chunk.data, self._output_limit))
                if not chunk.data or (stored is not None and new == stored.value):
                    return
                guards = [Guard(key, stored.revision if stored else 0)]
                if stored is None:
                    guards += await guard_against_empty_store(self._store, self._required_key)
                with suppress(StoreConflictError):  # another chunk of the same output has arrived
                    await self._store.commit(guards, [Put(key, new)])
                    return

    async def get(self, job: str, run_id: int, attempt: int, node: str) -> Execution | None:
        with self._direct_access():
            entry = await self._store.get(self._keys.record(ExecutionKey(job, run_id, attempt, node)))
            return decode_record(entry.value) if entry else None

    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        with self._direct_access():
            return await self._reader.find(external_id)

    async def query(self, query: ExecutionQuery, *, limit: int = 100, cursor: str | None = None) -> ExecutionSlice:
        if limit < 1:
            raise ValueError(f"limit is {limit}; it must be at least 1")
        after = None if cursor is None else decode_cursor(cursor)
        with self._direct_access():
            return await self._reader.query(query, limit, after)

    async def count(self, query: ExecutionQuery) -> int:
        with self._direct_access():
            return await self._reader.count(query)

    async def read_output(
        self, job: str, run_id: int, attempt: int, node: str, *, offset: int = 0, limit: int = 1 << 20
    ) -> StoredOutput:
        key = ExecutionKey(job, run_id, attempt, node)
        with self._direct_access():
            stored = await self._reader.outputs([key])
        return read_segments(stored[key], offset, limit, self._output_limit)

    async def read_tails(self, keys: Collection[ExecutionKey], *, tail: int) -> dict[ExecutionKey, StoredOutput]:
        with self._direct_access():
            stored = await self._reader.outputs(keys)
        return {key: read_segments_tail(segments, tail, self._output_limit) for key, segments in stored.items()}

    async def replace_output(self, job: str, run_id: int, attempt: int, node: str, text: bytes, *, size: int) -> None:
        key = ExecutionKey(job, run_id, attempt, node)
        await self._enqueue(lambda writer: writer.replace_output(key, text, size))

    async def daily_counts(self, days: int, *, today: str, jobs: frozenset[str] | None = None) -> Sequence[DayCount]:
        dates = recent_dates(days, today)
        with self._direct_access():
            if not dates:
                return []
            if jobs is None:
                return await self._reader.daily_counts(dates)
            return await self._reader.daily_counts_of_jobs(jobs, dates)

    async def clear_daily_counts(self) -> None:
        self._writer = None  # It has cached the counts.
        with self._direct_access():
            days = await list_all(self._store, self._keys.days_prefix)
            for operations in split_into_commits(Delete(day.key) for day in days):
                await self._store.commit([], operations)

    async def delete(self, job: str, *, until: TimeNs) -> int:
        return await self._delete({job: until})

    async def delete_many(self, jobs: Mapping[str, TimeNs]) -> None:
        items = list(jobs.items())
        for start in range(0, len(items), _JOBS_PER_DELETION):
            await self._delete(dict(items[start : start + _JOBS_PER_DELETION]))

    async def _delete(self, jobs: Mapping[str, TimeNs]) -> int:
        with self._direct_access():
            await delete_statistics(self._store, self._keys.statistics_prefix, jobs)
        return await self._enqueue(lambda writer: delete(writer, jobs))

    async def move(self, keys: Sequence[ExecutionKey], job: str) -> None:
        await self._enqueue(lambda writer: writer.move(keys, job))

    async def rewrite(self, job: str, records: Mapping[ExecutionKey, Execution | None]) -> None:
        await self._enqueue(lambda writer: rewrite(writer, job, records))

    async def prune(
        self, retention: RetentionPolicy, *, overrides: RetentionByJob = NO_OVERRIDES, now: TimeNs, batch: int = 1000
    ) -> bool:
        return await self._enqueue(partial(self._prune_batch, retention, overrides, now, batch))

    async def _prune_batch(
        self, policy: RetentionPolicy, overrides: RetentionByJob, now: TimeNs, budget: int, writer: StoreHistoryWriter
    ) -> bool:
        """Do one batch of `prune`. The first calls only read, because deleting needs the summaries of all jobs."""
        if await writer.load_more_summaries():
            return True
        default = self._cap_retention(policy)
        pruned_jobs = 0
        oldest: list[_OldestRuns] = []
        reserved = 0  # The part of the budget that `oldest` needs at least.
        for _ in range(len(writer.summaries)):
            job, summary = next(iter(writer.summaries.items()))
            # The jobs take turns, or the first ones would use up every batch as long as they keep running.
            writer.summaries.move_to_end(job)
            job_policy = self._cap_retention(overrides[job]) if job in overrides else default
            if summary is not None and not summary.may_exceed(job_policy, now):
                continue
            if summary is None or writer.merge_limit(job) >= 0 or summary.needs_records(job_policy, now):
                budget -= max(await _prune_job(writer, job, job_policy, now, budget - reserved), 1)
            else:
                run_ids = summary.started_run_ids[: len(summary.started_run_ids) - job_policy.count][
                    : budget - reserved
                ]
                oldest.append(_OldestRuns(job, summary, frozenset(run_ids)))
                reserved += len(run_ids)
            pruned_jobs += 1
            if budget <= reserved or pruned_jobs == _JOBS_PER_PRUNING:
                await _drop_oldest(writer, oldest, budget)
                return True
        return await _drop_oldest(writer, oldest, budget)

    def _cap_retention(self, policy: RetentionPolicy) -> RetentionPolicy:
        failed = None if policy.failed_count is None else min(policy.failed_count, self._max_runs)
        output = min(policy.output, self._output_limit)
        return replace(policy, count=min(policy.count, self._max_runs), failed_count=failed, output=output)

    async def write_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        with self._direct_access():
            await write_statistics(self._store, self._keys.statistics_prefix, statistics, self._required_key)

    async def get_statistics(self, jobs: Collection[str]) -> dict[str, JobStatistics]:
        with self._direct_access():
            stored = await self._store.get_all([self._keys.statistics_prefix + job for job in jobs])
            return {record.job: record for record in (decode_statistics(entry.value) for entry in stored if entry)}

    async def list_statistics(self, *, after: str = "", limit: int = 1000) -> Sequence[JobStatistics]:
        prefix = self._keys.statistics_prefix
        with self._direct_access():
            page = await self._store.list(prefix, after=prefix + after, limit=limit)
            return [decode_statistics(entry.value) for entry in page.entries]

    async def _record(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        # The first attempt assumes that the records are new. After a conflict, they are read first.
        tries = itertools.count()
        await self._run_with_writer(lambda writer: writer.write(executions, chunks, read_first=next(tries) > 0))

    async def _enqueue[T](self, work: Callable[[StoreHistoryWriter], Awaitable[T]]) -> T:
        """Do work after all work that was accepted earlier."""
        return await self._write_queue.run(lambda: self._run_with_writer(work))

    async def _run_with_writer[T](self, work: Callable[[StoreHistoryWriter], Awaitable[T]]) -> T:
        """Do work, and repeat it if another server writes at the same time."""
        with _translate_store_errors():
            for _ in range(_MAX_WRITE_ATTEMPTS):
                with suppress(StoreConflictError):
                    if self._writer is None or self._writer.superseded:
                        self._writer = StoreHistoryWriter(self._store, self._keys, self._output_limit)
                        await self._writer.take_over(self._required_key)
                    self._writer.discard_draft()
                    return await work(self._writer)
        raise HistoryError("other servers keep writing to the history: is another leader active?")

    @contextmanager
    def _direct_access(self) -> Generator[None]:
        """Wrap work that needs no `StoreHistoryWriter`: reads, and writes that are safe from several servers."""
        self._write_queue.check_open()
        with _translate_store_errors():
            yield


def create(options: HistoryOptions) -> History:
    return StoreHistory(options.store, options.keyspace, required_key=options.required_key)


@contextmanager
def _translate_store_errors() -> Generator[None]:
    """Raise errors of the store as HistoryError."""
    try:
        yield
    except StoreFullError as error:
        raise HistoryFullError(str(error)) from error
    except CommitTooLargeError as error:
        raise HistoryRejectedError(str(error)) from error
    except StoreError as error:
        raise HistoryError(str(error)) from error
    except msgspec.DecodeError as error:
        raise HistoryError(f"a record is damaged: {error}; restore a backup") from error
