"""Writes to a history in a key-value store, in as few commits as possible.

There is one writer at a time. It first puts its own mark in the store, and every commit is guarded by that mark. So
what the writer has read or written stays true until another one takes over, and a commit with an unknown outcome can't
succeed after the next mark. Most records are new and need no read: a guard fails if one already exists."""

from __future__ import annotations

import uuid
from collections import Counter
from typing import TYPE_CHECKING, Final

from dkronpy.storage.history.output import REPLACED, size_of, with_chunk
from dkronpy.storage.history.rules import keeps
from dkronpy.storage.history.store.draft import CommitDraft, not_emptied
from dkronpy.storage.history.store.keys import (
    DayRecord,
    JobRecords,
    Summary,
    decode_day,
    decode_output,
    decode_record,
    decode_totals,
    encode_counter,
)
from dkronpy.storage.store.contract import Conflict, Guard, OutcomeUnknown, Put

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from dkronpy.core.model.runs.execution import Execution, OutputChunk, State
    from dkronpy.storage.history.output import Stretches
    from dkronpy.storage.history.store.keys import Change, HistoryKeys, Key, Step
    from dkronpy.storage.store.contract import Entry, Store

_OUTPUTS_KNOWN: Final = 256
"""Outputs kept in memory, for executions that still write."""
_PAGE: Final = 500


class StoreWriter:
    """Writes until another server takes over. For one task at a time.

    Its methods raise StoreError. After Conflict, start the work again, with a new Writer if this one is `superseded`.
    """

    def __init__(
        self,
        store: Store,
        keys: HistoryKeys,
        output_limit: int,
        *,
        mark: int,
        totals: Counter[State],
        merge_limits: dict[str, int],
    ) -> None:
        """`mark` is the revision of the writer's mark. `totals` and `merge_limits` were read after it was set."""
        self._store = store
        self._keys = keys
        self._output_limit = output_limit
        self._mark = mark
        self._totals = totals
        self._merge_limits = merge_limits
        self._days: dict[str, DayRecord] = {}
        self._outputs: dict[Key, Stretches] = {}
        self._draft = CommitDraft(keys)
        self._swept: str | None = ""
        self.summaries: dict[str, Summary | None] = {}
        """By job. None: the job has changed, and its records must be read again."""
        self.superseded = False
        """Another server may have written since, so what this writer knows may be wrong."""

    @classmethod
    async def take_over(cls, store: Store, keys: HistoryKeys, output_limit: int, landmark: str) -> StoreWriter:
        """Put a new mark in the store and return its writer. The first mark needs the key `landmark`, if given."""
        stored = await store.get(keys.writer)
        guards = [Guard(keys.writer, stored.revision if stored else 0)]
        if stored is None:
            guards += await not_emptied(store, landmark)
        mark = await store.commit(guards, [Put(keys.writer, uuid.uuid4().hex.encode())])
        totals = await store.get(keys.totals)
        counted = Counter(decode_totals(totals.value) if totals else {})
        entries = await list_all(store, keys.merge_limits)
        merge_limits = {entry.key[len(keys.merge_limits) :]: int(entry.value) for entry in entries}
        return cls(store, keys, output_limit, mark=mark, totals=counted, merge_limits=merge_limits)

    @property
    def swept(self) -> bool:
        """Whether `summaries` has every job."""
        return self._swept is None

    def merge_limit(self, job: str) -> int:
        """Return the job's merge limit; -1 if it has none."""
        return self._merge_limits.get(job, -1)

    def drop(self) -> None:
        """Forget uncommitted changes."""
        self._draft = CommitDraft(self._keys)

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk], *, sure: bool) -> None:
        """Write as `History.write` does. Unless `sure`, assume that unknown keys are new. Raises Conflict if one is
        not."""
        await self._write_output([chunk for chunk in chunks if chunk.data], sure=sure)
        known = await self._records({execution.key for execution in executions}) if sure else {}
        jobs: dict[str, JobRecords] = {}
        for new in executions:
            if new.job not in jobs and not new.state.ran and new.group <= self.merge_limit(new.job):
                await self.flush()
                jobs[new.job] = await self.load(new.job)
            if new.job in jobs:
                await self.change(jobs[new.job].record(new))
                continue
            old = known.get(new.key)
            if old is not None and keeps(old, new):
                continue
            known[new.key] = new
            if old is not None or sure:
                await self.change([[(old, new)]])
            elif not self._draft.insert(new, self._store.max_parts):
                await self.flush()
                self._draft.insert(new, self._store.max_parts)
        await self.flush()

    async def replace_output(self, key: Key, text: bytes, size: int) -> None:
        """Replace an output as `History.replace_output` does."""
        stored = await self._store.get(self._keys.output(key))
        if stored is None or size_of(decode_output(stored.value)) != size:
            return
        step = CommitDraft(self._keys)
        step.output(key, [(REPLACED + size, text)], absent=False)
        await self._add(step)
        await self.flush()

    async def change(self, steps: Iterable[Step]) -> None:
        """Do `steps` in order, each within one commit. The last ones may wait for `flush`."""
        for step in steps:
            draft = CommitDraft(self._keys)
            for old, new in step:
                draft.change(old, new)
            await self._add(draft)

    async def set_merge_limit(self, job: str, group: int) -> None:
        """See `Draft.set_merge_limit`."""
        draft = CommitDraft(self._keys)
        draft.set_merge_limit(job, group)
        await self._add(draft)

    async def load(self, job: str) -> JobRecords:
        """Return all committed records of a job."""
        return JobRecords(await self.records_after(job, ""), self.merge_limit(job))

    async def records_after(self, job: str, after: str) -> list[Execution]:
        """Return the job's records whose places come after `after`, newest first."""
        prefix = self._keys.of_job(job)
        return [decode_record(entry.value) for entry in await list_all(self._store, prefix, after=prefix + after)]

    async def sweep(self) -> None:
        """Read the next records into `summaries`."""
        if self._swept is None:
            return
        page = await self._store.list(self._keys.records, after=self._swept, limit=_PAGE)
        self._note((None, decode_record(entry.value)) for entry in page.entries)
        self._swept = page.entries[-1].key if page.more else None

    async def flush(self) -> None:
        """Commit the waiting changes."""
        draft, self._draft = self._draft, CommitDraft(self._keys)
        if not draft.operations:
            return
        totals = self._totals.copy()
        totals.update(draft.totals)
        days = {date: counts.plus(await self._day(date)) for date, counts in draft.days.items()}
        counters = [Put(self._keys.days + date, encode_counter(day)) for date, day in days.items()]
        if draft.totals:
            counters.append(Put(self._keys.totals, encode_counter(totals)))
        guards = [Guard(self._keys.writer, self._mark), *(Guard(key, 0) for key in draft.guards)]
        try:
            await self._store.commit(guards, [*draft.operations.values(), *counters])
        except OutcomeUnknown:
            self.superseded = True
            raise
        except Conflict as conflict:
            self.superseded = conflict.key == self._keys.writer
            raise
        self._totals = totals
        self._days |= days
        self._merge_limits |= draft.merge_limits
        self._note(draft.changes)
        for key, stretches in draft.outputs.items():
            self._outputs.pop(key, None)
            self._outputs[key] = stretches
        while len(self._outputs) > _OUTPUTS_KNOWN:
            del self._outputs[next(iter(self._outputs))]

    async def _add(self, step: CommitDraft) -> None:
        if not self._draft.takes(step, self._store.max_parts):
            await self.flush()
        self._draft.add(step)

    async def _write_output(self, chunks: Sequence[OutputChunk], *, sure: bool) -> None:
        """Write output. This comes before the records, so a record's output always exists. Unless `sure`, assume that
        an output whose first bytes arrive is new."""
        first: dict[Key, int] = {}
        for chunk in chunks:
            first.setdefault((chunk.job, chunk.group, chunk.attempt, chunk.node), chunk.offset)
        outputs: dict[Key, Stretches] = {key: self._outputs[key] for key in first if key in self._outputs}
        unread = [key for key, offset in first.items() if key not in outputs and (sure or offset > 0)]
        stored = await self._store.get_all([self._keys.output(key) for key in unread])
        outputs |= {key: decode_output(entry.value) if entry else () for key, entry in zip(unread, stored, strict=True)}
        for chunk in chunks:
            key = (chunk.job, chunk.group, chunk.attempt, chunk.node)
            step = CommitDraft(self._keys)
            stretches = with_chunk(outputs.get(key, ()), chunk.offset, chunk.data, self._output_limit)
            step.output(key, stretches, absent=key not in outputs)
            outputs[key] = stretches
            await self._add(step)

    def _note(self, changes: Iterable[Change]) -> None:
        """Update the summaries with committed changes."""
        for old, new in changes:
            if new is not None and (old is None or old.state.ran is new.state.ran):
                summary = self.summaries.setdefault(new.job, Summary())
                if summary is not None:
                    summary.add(new, self.merge_limit(new.job))
            elif old is not None:
                self.summaries[old.job] = None
                if new is None:
                    self._outputs.pop(old.key, None)

    async def _day(self, date: str) -> DayRecord:
        if date not in self._days:
            stored = await self._store.get(self._keys.days + date)
            self._days[date] = decode_day(stored.value) if stored else DayRecord()
        return self._days[date]

    async def _records(self, keys: Iterable[Key]) -> dict[Key, Execution]:
        stored = await self._store.get_all([self._keys.record(key) for key in keys])
        records = [decode_record(entry.value) for entry in stored if entry]
        return {execution.key: execution for execution in records}


async def list_all(store: Store, prefix: str, *, after: str = "") -> list[Entry]:
    """Return all entries under `prefix` whose keys come after `after`."""
    entries: list[Entry] = []
    more = True
    while more:
        page = await store.list(prefix, after=entries[-1].key if entries else after, limit=_PAGE)
        entries += page.entries
        more = page.more
    return entries
