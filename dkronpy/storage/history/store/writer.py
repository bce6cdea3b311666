"""Writes to a history that lives in the key-value store, in as few commits as possible.

There is one writer at a time. It first changes the fencing key, and guards every commit with that key's revision. So
the writer's caches stay valid until another writer takes over, and a commit with an unknown outcome can't succeed after
a takeover. Most records are new and need no read, because a guard fails if the record already exists.

A commit that adds or deletes records also writes the new values of the counters, so these commits must follow one
another. That limits the writer's rate, which is why outputs and index keys go into parallel commits where possible."""

import uuid
from collections import Counter, OrderedDict
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.storage.history.output import REPLACEMENT_SHIFT_BYTES, OutputSegments, end_offset, with_chunk
from dkronpy.storage.history.rules import should_keep_stored
from dkronpy.storage.history.store.draft import CommitDraft, guard_against_empty_store
from dkronpy.storage.history.store.keys import (
    AtomicChanges,
    DayRecord,
    ExecutionChange,
    HistoryKeys,
    JobRecords,
    RetentionSummary,
    decode_day,
    decode_output,
    decode_record,
    decode_totals,
    encode_counter,
)
from dkronpy.storage.store.contract import Guard, OutcomeUnknownError, Put, Store, StoreConflictError, list_all
from dkronpy.util.tasks import run_for_each

_MAX_CACHED_OUTPUTS: Final = 256
"""The outputs of running executions are cached, so that appending a chunk needs no read."""
_PAGE_ENTRIES: Final = 500
_MAX_PARALLEL_COMMITS: Final = 4
"""This is low because these commits compete with the ones that start runs."""
_RECORDS_PER_DELETION: Final = 250
"""Records are deleted in batches of this size, so that building the commits doesn't block the event loop for long."""


class StoreHistoryWriter:
    """Writes from `take_over` on, until another server takes over. Only one task at a time may use it. The methods
    raise StoreError. After a StoreConflictError, repeat the work, with a new writer if `superseded` is set."""

    def __init__(self, store: Store, keys: HistoryKeys, output_limit: int) -> None:
        self._store = store
        self._keys = keys
        self._output_limit = output_limit
        self._fencing_revision = 0
        self._totals: Counter[ExecutionState] = Counter()
        self._merge_limits: dict[str, int] = {}
        self._days: dict[str, DayRecord] = {}
        self._outputs: dict[ExecutionKey, OutputSegments] = {}
        self._draft = CommitDraft(keys)
        self._scan_position: str | None = ""
        self.summaries: OrderedDict[str, RetentionSummary | None] = OrderedDict()
        """Each job's summary for pruning. None means that the job's records must be read again."""
        self.superseded = True
        """Whether the caches may be wrong: before `take_over`, after another server's, or after an unknown outcome."""

    async def take_over(self, required_key: str) -> None:
        """Change the fencing key and fill the caches. The very first writer needs `required_key` to exist."""
        stored = await self._store.get(self._keys.writer)
        guards = [Guard(self._keys.writer, stored.revision if stored else 0)]
        if stored is None:
            guards += await guard_against_empty_store(self._store, required_key)
        self._fencing_revision = await self._store.commit(guards, [Put(self._keys.writer, uuid.uuid4().hex.encode())])
        # These reads must follow the commit above, after which the previous writer can change nothing.
        if totals := await self._store.get(self._keys.totals):
            self._totals.update(decode_totals(totals.value))
        for entry in await list_all(self._store, self._keys.merge_limits_prefix, page_size=_PAGE_ENTRIES):
            self._merge_limits[entry.key.removeprefix(self._keys.merge_limits_prefix)] = int(entry.value)
        self.superseded = False

    def merge_limit(self, job: str) -> int:
        """Return the run id up to which the job's skipped and missed runs are merged, or -1."""
        return self._merge_limits.get(job, -1)

    def discard_draft(self) -> None:
        self._draft = CommitDraft(self._keys)

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk], *, read_first: bool) -> None:
        """Implement `History.write`. Without `read_first`, assume that the records are new, and raise
        StoreConflictError if not."""
        await self._write_output([chunk for chunk in chunks if chunk.data], read_first=read_first)
        known = await self._read_records({execution.key for execution in executions}) if read_first else {}
        jobs: dict[str, JobRecords] = {}
        for new in executions:
            if new.job not in jobs and not new.state.may_have_run and new.run_id <= self.merge_limit(new.job):
                # This record may have to be merged with its neighbours, which needs all of the job's committed records.
                await self.flush()
                jobs[new.job] = await self.load(new.job)
            if new.job in jobs:
                await self.change(jobs[new.job].record(new))
                continue
            old = known.get(new.key)
            if old is not None and should_keep_stored(old, new):
                continue
            known[new.key] = new
            if old is not None or read_first:
                await self.change([[(old, new)]])
            elif not self._draft.insert(new, self._store.max_parts):
                await self.flush()
                self._draft.insert(new, self._store.max_parts)
        await self.flush()

    async def replace_output(self, key: ExecutionKey, text: bytes, size: int) -> None:
        """Replace an output as `History.replace_output` does."""
        stored = await self._store.get(self._keys.output(key))
        if stored is None or end_offset(decode_output(stored.value)) != size:
            return
        step = CommitDraft(self._keys)
        step.put_output(key, [(REPLACEMENT_SHIFT_BYTES + size, text)], must_be_new=False)
        await self._add(step)
        await self.flush()

    async def move(self, keys: Sequence[ExecutionKey], job: str) -> None:
        """Implement `History.move`."""
        outputs = await self._store.get_all([self._keys.output(key) for key in keys])
        records = await self._read_records([*keys, *(key.with_job(job) for key in keys)])
        for key, output in zip(keys, outputs, strict=True):
            step = CommitDraft(self._keys)
            if output is not None:
                chunks = [OutputChunk(*key.with_job(job), *segment) for segment in decode_output(output.value)]
                await self._write_output(chunks, read_first=True)
                step.delete_output(key)
                self._outputs.pop(key, None)
            if key in records:
                step.change(records[key], None)
                if key.with_job(job) not in records:
                    step.change(None, replace(records[key], job=job))
                step.days.clear()
            await self._add(step)
        await self.flush()

    async def change(self, steps: Iterable[AtomicChanges]) -> None:
        """Apply `steps` in order, without splitting a step across commits. The last steps may wait for `flush`."""
        for step in steps:
            draft = CommitDraft(self._keys)
            for old, new in step:
                draft.change(old, new)
            await self._add(draft)

    async def delete(self, records: Sequence[Execution]) -> None:
        """Delete executions faster than `change` does, but not atomically. After an error, the caller must try again,
        because a record may have lost its output and index keys. The last deletions may wait for `flush`."""
        for start in range(0, len(records), _RECORDS_PER_DELETION):
            batch = records[start : start + _RECORDS_PER_DELETION]
            first_halves = [CommitDraft(self._keys) for _ in batch]
            for step, record in zip(first_halves, batch, strict=True):
                step.delete_index_and_output(record)
            await self._add_independent(first_halves)
            for record in batch:
                step = CommitDraft(self._keys)
                step.delete_record(record)
                await self._add(step)

    async def set_merge_limit(self, job: str, run_id: int) -> None:
        draft = CommitDraft(self._keys)
        draft.set_merge_limit(job, run_id)
        await self._add(draft)

    async def load(self, job: str) -> JobRecords:
        """Return all committed records of a job."""
        return JobRecords(await self.records_after(job, ""), self.merge_limit(job))

    async def load_each(self, jobs: Sequence[str]) -> dict[str, JobRecords]:
        """Like `load`, but read many jobs in a batch."""
        listings = await self._store.list_each([self._keys.job_prefix(job) for job in jobs])
        return {
            job: JobRecords([decode_record(entry.value) for entry in entries], self.merge_limit(job))
            for job, entries in zip(jobs, listings, strict=True)
        }

    async def records_after(self, job: str, after: str) -> list[Execution]:
        """Return the job's records whose sort keys follow `after`, newest first."""
        prefix = self._keys.job_prefix(job)
        entries = await list_all(self._store, prefix, after=prefix + after, page_size=_PAGE_ENTRIES)
        return [decode_record(entry.value) for entry in entries]

    async def load_more_summaries(self) -> bool:
        """Read the next records into `summaries`, and return whether more remain."""
        if self._scan_position is None:
            return False
        page = await self._store.list(self._keys.records_prefix, after=self._scan_position, limit=_PAGE_ENTRIES)
        self._update_summaries((None, decode_record(entry.value)) for entry in page.entries)
        self._scan_position = page.entries[-1].key if page.more else None
        return page.more

    async def flush(self) -> None:
        """Commit the waiting changes."""
        draft = self._draft
        self._draft = CommitDraft(self._keys)
        if draft.operations:
            await self._commit(draft)

    async def _commit(self, draft: CommitDraft) -> None:
        totals = self._totals.copy()
        totals.update(draft.totals)
        days = {date: counts.plus(await self._get_day(date)) for date, counts in draft.days.items()}
        counters = [Put(self._keys.days_prefix + date, encode_counter(day)) for date, day in days.items()]
        if draft.totals:
            counters.append(Put(self._keys.totals, encode_counter(totals)))
        guards = [Guard(self._keys.writer, self._fencing_revision), *(Guard(key, 0) for key in draft.guards)]
        try:
            await self._store.commit(guards, [*draft.operations.values(), *counters])
        except OutcomeUnknownError:
            self.superseded = True
            raise
        except StoreConflictError as conflict:
            self.superseded |= conflict.key == self._keys.writer
            raise
        self._totals = totals
        self._days |= days
        self._merge_limits |= draft.merge_limits
        self._update_summaries(draft.changes)
        for key, segments in draft.outputs.items():
            # Reinserting moves the key to the end, so the least recently written output is evicted first.
            self._outputs.pop(key, None)
            self._outputs[key] = segments
        while len(self._outputs) > _MAX_CACHED_OUTPUTS:
            del self._outputs[next(iter(self._outputs))]

    async def _add(self, step: CommitDraft) -> None:
        if not self._draft.has_room_for(step, self._store.max_parts):
            await self.flush()
        self._draft.add(step)

    async def _add_independent(self, steps: Iterable[CommitDraft]) -> None:
        """Add steps that share no keys and change no counters. If they need several commits, send those in parallel."""
        drafts = [CommitDraft(self._keys)]
        for step in steps:
            if not drafts[-1].has_room_for(step, self._store.max_parts):
                drafts.append(CommitDraft(self._keys))
            drafts[-1].add(step)
        if len(drafts) == 1:
            await self._add(drafts[0])
        else:
            await self.flush()
            await run_for_each(drafts, self._commit, _MAX_PARALLEL_COMMITS)

    async def _write_output(self, chunks: Sequence[OutputChunk], *, read_first: bool) -> None:
        """Write output, which comes before the records so that a record's output always exists. Without `read_first`,
        assume that an output is new if its first bytes arrive."""
        first_offsets: dict[ExecutionKey, int] = {}
        for chunk in chunks:
            first_offsets.setdefault(chunk.key, chunk.offset)
        outputs = {key: self._outputs[key] for key in first_offsets if key in self._outputs}
        unread = [key for key, offset in first_offsets.items() if key not in outputs and (read_first or offset > 0)]
        stored = await self._store.get_all([self._keys.output(key) for key in unread])
        outputs |= {key: decode_output(entry.value) if entry else () for key, entry in zip(unread, stored, strict=True)}
        new_keys = first_offsets.keys() - outputs.keys()
        for chunk in chunks:
            outputs[chunk.key] = with_chunk(outputs.get(chunk.key, ()), chunk.offset, chunk.data, self._output_limit)
        steps = {key: CommitDraft(self._keys) for key in outputs}
        for key, step in steps.items():
            step.put_output(key, outputs[key], must_be_new=key in new_keys)
        await self._add_independent(steps.values())

    def _update_summaries(self, changes: Iterable[ExecutionChange]) -> None:
        for old, new in changes:
            if new is not None and (old is None or old.state.may_have_run is new.state.may_have_run):
                summary = self.summaries.setdefault(new.job, RetentionSummary())
                if summary is not None:
                    summary.add(new, self.merge_limit(new.job))
            elif old is not None:
                self.summaries[old.job] = None
                if new is None:
                    self._outputs.pop(old.key, None)

    async def _get_day(self, date: str) -> DayRecord:
        if date not in self._days:
            stored = await self._store.get(self._keys.days_prefix + date)
            self._days[date] = decode_day(stored.value) if stored else DayRecord()
        return self._days[date]

    async def _read_records(self, keys: Iterable[ExecutionKey]) -> dict[ExecutionKey, Execution]:
        stored = await self._store.get_all([self._keys.record(key) for key in keys])
        records = [decode_record(entry.value) for entry in stored if entry]
        return {execution.key: execution for execution in records}
