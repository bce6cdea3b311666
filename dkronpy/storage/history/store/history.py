"""The history in the key-value store, and its retention."""

from __future__ import annotations

import itertools
from collections.abc import Awaitable, Callable, Generator
from contextlib import contextmanager
from dataclasses import replace
from datetime import date, timedelta
from typing import TYPE_CHECKING, TypeVar

import msgspec

from dkronpy.storage.history.contract import (
    NONE_OWN,
    DayCount,
    History,
    HistoryError,
    HistoryFull,
    HistoryRejected,
    Query,
    Retention,
    Slice,
    StoredOutput,
    decode_cursor,
)
from dkronpy.storage.history.database import AT_ONCE, Turns
from dkronpy.storage.history.output import last_of, read, with_chunk
from dkronpy.storage.history.rules import deleted, due, excess
from dkronpy.storage.history.store.draft import decode_figures, delete_figures, not_emptied, read_figures, write_figures
from dkronpy.storage.history.store.keys import HistoryKeys, decode_output, encode_output, place
from dkronpy.storage.history.store.queries import Reader
from dkronpy.storage.history.store.writer import StoreWriter
from dkronpy.storage.store.contract import Conflict, Guard, Put, StoreError, StoreFull, TooLarge

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from dkronpy.core.model.runs.execution import Execution, OutputChunk
    from dkronpy.core.model.runs.figures import JobFigures
    from dkronpy.storage.history.options import HistoryOptions
    from dkronpy.storage.history.store.keys import JobRecords, Key, Summary
    from dkronpy.storage.store.contract import Store

# ---- Deletes executions that the retention no longer keeps from a key-value store, in small batches.


async def prune(
    writer: StoreWriter,
    retention: Retention,
    own: Mapping[str, Retention],
    kept: int,
    output_limit: int,
    now: int,
    batch: int,
) -> bool:
    """Do `History.prune`, keeping at most `kept` groups of each kind. The first calls only read: deleting starts once
    all records have been read."""
    await writer.sweep()
    if not writer.swept:
        return True
    left = batch
    default = _within(retention, kept, output_limit)
    for job, summary in list(writer.summaries.items()):
        policy = _within(own[job], kept, output_limit) if job in own else default
        if summary is not None and not summary.exceeds(policy, now):
            continue
        if left <= 0:
            break
        left -= max(await _prune_job(writer, job, policy, now, left), 1)
    return left <= 0


def _within(policy: Retention, kept: int, output_limit: int) -> Retention:
    failed = None if policy.failed_count is None else min(policy.failed_count, kept)
    return replace(policy, count=min(policy.count, kept), failed_count=failed, output=min(policy.output, output_limit))


async def delete(writer: StoreWriter, job: str, until: int) -> int:
    """Do `History.delete`."""
    records = await writer.load(job)
    gone = [record for record in records.oldest_first() if deleted(record, until)]
    await writer.change(records.remove(gone))
    await _finish(writer, job, records)
    return len(gone)


async def rewrite(writer: StoreWriter, job: str, records: Mapping[Key, Execution | None]) -> None:
    """Do `History.rewrite`."""
    stored = await writer.load(job)
    await writer.change([[(old, records[old.key])] for old in stored.oldest_first() if old.key in records])
    await writer.flush()
    writer.summaries[job] = (await writer.load(job)).summary()


async def _prune_job(writer: StoreWriter, job: str, policy: Retention, now: int, left: int) -> int:
    """Delete at most `left` of the job's executions; return their number."""
    summary = writer.summaries[job]
    if summary is not None and writer.merge_limit(job) < 0 and not summary.needs_records(policy, now):
        return await _drop_oldest(writer, job, summary, policy.count, left)
    records = await writer.load(job)
    gone = excess(records.oldest_first(), policy, now=now)[:left]
    await writer.change(records.remove(gone))
    taken = len(gone)

    idle = records.summary().idle
    merging = idle[: max(len(idle) - policy.count, 0)][: left - taken]
    if merging:
        records.merge_limit = merging[-1]
        await writer.set_merge_limit(job, merging[-1])
    await writer.change(records.merge())
    await _finish(writer, job, records)
    taken += len(merging)
    left_over = writer.summaries.get(job)
    if taken < left and left_over is not None:
        left_over.settle(policy, due(records.oldest_first(), policy))
    return taken


async def _drop_oldest(writer: StoreWriter, job: str, summary: Summary, count: int, left: int) -> int:
    """Delete a job's oldest runs without reading those that stay; return their number."""
    groups = summary.ran[: len(summary.ran) - count][:left]
    newest_first = await writer.records_after(job, place(groups[-1]))
    among = set(groups)
    gone = [record for record in reversed(newest_first) if record.state.ran and record.group in among]
    rest = {record.group for record in gone[left:]}
    await writer.change([[(record, None)] for record in gone[:left]])
    await writer.flush()
    del summary.ran[: len(among - rest)]
    writer.summaries[job] = summary
    return len(gone[:left])


async def _finish(writer: StoreWriter, job: str, records: JobRecords) -> None:
    """Commit the changes, and update the job's summary."""
    if not records and writer.merge_limit(job) >= 0:
        await writer.set_merge_limit(job, -1)
    await writer.flush()
    if records:
        writer.summaries[job] = records.summary()
    else:
        writer.summaries.pop(job, None)


# ---- The history inside the key-value store that the servers share. It needs nothing else, but keeps less.

T = TypeVar("T")

KEPT = 100
"""The number of runs kept of each job, and of skipped or missed fires. It is small because a key-value store has little
room."""
OUTPUT_LIMIT = 16_384
"""The bytes kept of each output."""

_TRIES = 5
"""The most attempts at a write while other servers write too."""


class StoreHistory(History):
    """A history in `store`, which must be open while the history is. It keeps at most the newest `kept` runs of each
    job, as many skipped or missed fires, and the last `output_limit` bytes of each output.

    Several servers may read and write (see `StoreWriter`). A write that does not fit in one commit becomes visible in
    parts.
    """

    figures_delay = 3600.0
    """Only a new leader reads them here, and writing them often would fill the store."""

    def __init__(
        self, store: Store, keyspace: str, *, landmark: str = "", kept: int = KEPT, output_limit: int = OUTPUT_LIMIT
    ) -> None:
        """For `landmark` see `HistoryOptions`."""
        self._store = store
        self._keys = HistoryKeys(keyspace)
        self._landmark = landmark
        self._kept = self.max_runs = kept
        self._output_limit = self.max_output = output_limit
        self._reader = Reader(store, self._keys)
        self._writer: StoreWriter | None = None
        self._turns = Turns(self._record)

    def output_limit(self, job: str) -> int:
        del job
        return self._output_limit

    async def open(self) -> None:
        self._writer = None
        self._turns.start()

    async def close(self) -> None:
        """Finish the accepted writes."""
        await self._turns.stop()

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        await self._turns.write(executions, chunks)

    async def write_output(self, chunk: OutputChunk) -> None:
        key = self._keys.output((chunk.job, chunk.group, chunk.attempt, chunk.node))
        with self._reading():
            while True:
                stored = await self._store.get(key)
                old = decode_output(stored.value) if stored else ()
                new = encode_output(with_chunk(old, chunk.offset, chunk.data, self._output_limit))
                if not chunk.data or (stored is not None and new == stored.value):
                    return
                guards = [Guard(key, stored.revision if stored else 0)]
                if stored is None:
                    guards += await not_emptied(self._store, self._landmark)
                try:
                    await self._store.commit(guards, [Put(key, new)])
                except Conflict:  # another chunk of the same output has arrived
                    continue
                return

    async def get(self, job: str, group: int, attempt: int, node: str) -> Execution | None:
        with self._reading():
            return await self._reader.get((job, group, attempt, node))

    async def find(self, external_id: str) -> list[Execution]:
        with self._reading():
            return await self._reader.find(external_id)

    async def query(self, query: Query, *, limit: int = 100, cursor: str | None = None) -> Slice:
        if limit < 1:
            raise ValueError(f"limit is {limit}; it must be at least 1")
        after = None if cursor is None else decode_cursor(cursor)
        with self._reading():
            return await self._reader.query(query, limit, after)

    async def count(self, query: Query) -> int:
        with self._reading():
            return await self._reader.count(query)

    async def output(
        self, job: str, group: int, attempt: int, node: str, *, offset: int = 0, limit: int = 1 << 20
    ) -> StoredOutput:
        key = (job, group, attempt, node)
        with self._reading():
            stored = await self._reader.outputs([key])
        return read(stored[key], offset, limit, self._output_limit)

    async def outputs(self, keys: Collection[Key], *, tail: int) -> dict[Key, StoredOutput]:
        with self._reading():
            stored = await self._reader.outputs(keys)
        return {key: last_of(stretches, tail, self._output_limit) for key, stretches in stored.items()}

    async def replace_output(self, job: str, group: int, attempt: int, node: str, text: bytes, *, size: int) -> None:
        key = (job, group, attempt, node)
        await self._change(lambda writer: writer.replace_output(key, text, size))

    async def stats(self, days: int, *, today: str, jobs: frozenset[str] | None = None) -> Sequence[DayCount]:
        newest = date.fromisoformat(today)
        dates = [(newest - timedelta(back)).isoformat() for back in reversed(range(days))]
        with self._reading():
            if not dates:
                return []
            return await (self._reader.days(dates) if jobs is None else self._reader.days_of(jobs, dates))

    async def delete(self, job: str, *, until: int) -> int:
        with self._reading():
            await delete_figures(self._store, self._keys.figures, job, until)
        return await self._change(lambda writer: delete(writer, job, until))

    async def rewrite(self, job: str, records: Mapping[Key, Execution | None]) -> None:
        await self._change(lambda writer: rewrite(writer, job, records))

    async def prune(
        self, retention: Retention, *, own: Mapping[str, Retention] = NONE_OWN, now: int, batch: int = 1000
    ) -> bool:
        more = True
        while more and batch > 0:
            part = min(batch, AT_ONCE)
            more = await self._change(
                lambda writer, part=part: prune(writer, retention, own, self._kept, self._output_limit, now, part)
            )
            batch -= part
        return more

    async def write_figures(self, figures: Sequence[JobFigures]) -> None:
        with self._reading():
            await write_figures(self._store, self._keys.figures, figures, self._landmark)

    async def figures_of(self, jobs: Collection[str]) -> dict[str, JobFigures]:
        with self._reading():
            return await read_figures(self._store, self._keys.figures, jobs)

    async def figures(self, *, after: str = "", limit: int = 1000) -> Sequence[JobFigures]:
        prefix = self._keys.figures
        with self._reading():
            page = await self._store.list(prefix, after=prefix + after, limit=limit)
        return [decode_figures(entry.value) for entry in page.entries]

    async def _record(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        tries = itertools.count()
        await self._attempt(lambda writer: writer.write(executions, chunks, sure=next(tries) > 0))

    async def _change(self, work: Callable[[StoreWriter], Awaitable[T]]) -> T:
        """Do work after all work that was accepted earlier."""
        return await self._turns.do(lambda: self._attempt(work))

    async def _attempt(self, work: Callable[[StoreWriter], Awaitable[T]]) -> T:
        """Do work, and repeat it if another server writes at the same time."""
        with _as_history():
            for _ in range(_TRIES):
                try:
                    if self._writer is None or self._writer.superseded:
                        self._writer = await StoreWriter.take_over(
                            self._store, self._keys, self._output_limit, self._landmark
                        )
                    self._writer.drop()
                    return await work(self._writer)
                except Conflict:
                    continue
        raise HistoryError("other servers keep writing to the history: is another leader active?")

    @contextmanager
    def _reading(self) -> Generator[None]:
        """Do work that needs no `StoreWriter`: reads, and writes of figures, which are safe from several servers."""
        self._turns.check_open()
        with _as_history():
            yield


def create(options: HistoryOptions) -> History:
    return StoreHistory(options.store, options.keyspace, landmark=options.landmark)


@contextmanager
def _as_history() -> Generator[None]:
    """Raise errors of the store as HistoryError."""
    try:
        yield
    except StoreFull as error:
        raise HistoryFull(str(error)) from error
    except TooLarge as error:
        raise HistoryRejected(str(error)) from error
    except StoreError as error:
        raise HistoryError(str(error)) from error
    except msgspec.DecodeError as error:
        raise HistoryError(f"a record is damaged: {error}; restore a backup") from error
