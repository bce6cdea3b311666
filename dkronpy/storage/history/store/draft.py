"""Builds the commits of a history that lives in the key-value store, within the store's size limits. It also reads and
writes the statistics of jobs. `store/keys.py` describes the keys, and `store/writer.py` sends the commits."""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.output import OutputSegments
from dkronpy.storage.history.rules import day_contribution
from dkronpy.storage.history.store.keys import DayRecord, ExecutionChange, HistoryKeys, encode_output, encode_record
from dkronpy.storage.store import contract
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, Store

_MAX_TOTALS_BYTES = 400
_MAX_DAY_BYTES = 80
"""An upper bound for the size of a date plus the value of its counters."""


class CommitDraft:
    """The changes that will become one commit. The writer adds the counters, and a guard on its fencing key."""

    def __init__(self, keys: HistoryKeys) -> None:
        self._keys = keys
        self.guards: set[str] = set()
        """Keys that must not exist."""
        self.operations: dict[str, Operation] = {}
        self.size = 0
        """The size of the keys and values in bytes, without what the writer adds."""
        self.totals: dict[ExecutionState, int] = {}
        """The change in the number of records, by state."""
        self.days: dict[str, DayRecord] = {}
        """The change of the daily counters, by date."""
        self.changes: list[ExecutionChange] = []
        self.outputs: dict[ExecutionKey, OutputSegments] = {}
        self.merge_limits: dict[str, int] = {}

    def change(self, old: Execution | None, new: Execution | None) -> None:
        """Replace the record `old` with `new`, and update the indexes and counters. None means no record."""
        if new:
            indexed = self._keys.index_keys(new)
            before = self._keys.index_keys(old) if old else set[str]()
            for key in before - indexed:
                self._add_operation(Delete(key))
            self._put_record(new, self._keys.record(new.key), encode_record(new), indexed - before)
            if old:
                self.totals[old.state] = self.totals.get(old.state, 0) - 1
                self._count_day(old, -1)
            self.changes.append((old, new))
        elif old:
            self.delete_index_and_output(old)
            self.delete_record(old)

    def delete_index_and_output(self, old: Execution) -> None:
        """Do the first half of a deletion, which changes no counters."""
        for key in self._keys.index_keys(old):
            self._add_operation(Delete(key))
        if old.state.may_have_run:
            self.delete_output(old.key)

    def delete_record(self, old: Execution) -> None:
        """Do the second half of a deletion."""
        self._add_operation(Delete(self._keys.record(old.key)))
        self.totals[old.state] = self.totals.get(old.state, 0) - 1
        self.changes.append((old, None))

    def insert(self, new: Execution, max_parts: int) -> bool:
        """Add a record that is probably new. If its key exists, the commit will fail. Return False, and add nothing, if
        the record may not fit into a commit with `max_parts` guards and operations."""
        key = self._keys.record(new.key)
        record = encode_record(new)
        index_keys = self._keys.index_keys(new)
        # The record itself needs two parts: a guard and a put.
        parts = len(self.guards) + len(self.operations) + 2 + len(index_keys)
        size = self.size + 2 * contract.key_bytes(key) + len(record) + sum(map(contract.key_bytes, index_keys))
        if self.operations and not self._fits(parts, size, len(self.days) + 1, max_parts):
            return False
        self._require_absent(key)
        self._put_record(new, key, record, index_keys)
        self.changes.append((None, new))
        return True

    def put_output(self, key: ExecutionKey, segments: OutputSegments, *, must_be_new: bool) -> None:
        """Write an execution's output. With `must_be_new`, the commit fails if the output already exists."""
        name = self._keys.output(key)
        if must_be_new:
            self._require_absent(name)
        self._add_operation(Put(name, encode_output(segments)))
        self.outputs[key] = segments

    def delete_output(self, key: ExecutionKey) -> None:
        self._add_operation(Delete(self._keys.output(key)))

    def set_merge_limit(self, job: str, run_id: int) -> None:
        """Set the run id up to which the job's skipped and missed runs are merged. The value -1 deletes that limit."""
        key = self._keys.merge_limits_prefix + job
        if run_id < 0:
            self._add_operation(Delete(key))
        else:
            self._add_operation(Put(key, b"%d" % run_id))
        self.merge_limits[job] = run_id

    def has_room_for(self, other: CommitDraft, max_parts: int) -> bool:
        """Return whether this draft and `other` together fit into one commit."""
        parts = len(self.guards) + len(other.guards - self.guards)
        parts += len(self.operations) + len(other.operations) - len(self.operations.keys() & other.operations.keys())
        return self._fits(parts, self.size + other.size, len(self.days.keys() | other.days.keys()), max_parts)

    def add(self, other: CommitDraft) -> None:
        """Add the changes of a later draft."""
        for key in other.guards:
            self._require_absent(key)
        for operation in other.operations.values():
            self._add_operation(operation)
        for state, number in other.totals.items():
            self.totals[state] = self.totals.get(state, 0) + number
        for date, counts in other.days.items():
            self.days[date] = counts.plus(self.days.get(date))
        self.changes += other.changes
        self.outputs |= other.outputs
        self.merge_limits |= other.merge_limits

    def _put_record(self, new: Execution, key: str, record: bytes, index_keys: Iterable[str]) -> None:
        """Write and count an encoded record, and add its new index keys."""
        self._add_operation(Put(key, record))
        for index_key in index_keys:
            self._add_operation(Put(index_key, b""))
        self._count_day(new, 1)
        self.totals[new.state] = self.totals.get(new.state, 0) + 1

    def _require_absent(self, key: str) -> None:
        if key not in self.guards:
            self.guards.add(key)
            self.size += contract.key_bytes(key)

    def _add_operation(self, operation: Operation) -> None:
        if operation.key in self.operations:
            self.size -= contract.operation_bytes(self.operations[operation.key])
        self.operations[operation.key] = operation
        self.size += contract.operation_bytes(operation)

    def _count_day(self, execution: Execution, sign: int) -> None:
        if added := day_contribution(execution):
            date, success, failed = added
            self.days[date] = DayRecord(sign * success, sign * failed).plus(self.days.get(date))

    def _fits(self, parts: int, size: int, days: int, max_parts: int) -> bool:
        """Return whether a commit still fits with the fencing guard, the totals and the counters of `days` days."""
        size += (days + 2) * self._keys.max_counter_key_bytes + days * _MAX_DAY_BYTES + _MAX_TOTALS_BYTES
        return parts + days + 2 <= max_parts and size <= contract.MAX_COMMIT_BYTES


async def guard_against_empty_store(store: Store, required_key: str) -> list[Guard]:
    """Return the guards that keep new keys out of a store that has lost its contents, including `required_key`. There
    are no guards if that key is empty. Raises StoreUnavailableError if the key is already gone."""
    if not required_key:
        return []
    if (found := await store.get(required_key)) is None:
        raise contract.StoreUnavailableError("the store is empty; restore it")
    return [Guard(required_key, found.revision)]


# ---- The statistics of jobs. Each job has one key, whose value is only replaced by newer statistics.

decode_statistics: Final = msgspec.msgpack.Decoder(JobStatistics).decode
_encode: Final = msgspec.msgpack.Encoder().encode


async def write_statistics(store: Store, prefix: str, statistics: Sequence[JobStatistics], required_key: str) -> None:
    """Implement `History.write_statistics`, in as many commits as are needed."""
    remaining = deque(statistics)
    while remaining:
        batch: list[JobStatistics] = []
        size = len(required_key.encode())
        # Each job needs a guard and a put, and one part is reserved for the guard on `required_key`.
        while remaining and len(batch) < (contract.MAX_COMMIT_PARTS - 1) // 2:
            size += len(_encode(remaining[0])) + 2 * contract.key_bytes(prefix + remaining[0].job)
            if batch and size > contract.MAX_COMMIT_BYTES:
                break
            batch.append(remaining.popleft())
        await _write_statistics_batch(store, prefix, batch, required_key)


async def _write_statistics_batch(store: Store, prefix: str, batch: Sequence[JobStatistics], required_key: str) -> None:
    while True:
        stored = await store.get_all([prefix + record.job for record in batch])
        guards: list[Guard] = []
        puts: list[Put] = []
        for record, entry in zip(batch, stored, strict=True):
            if entry is None or decode_statistics(entry.value).figures.version < record.figures.version:
                guards.append(Guard(prefix + record.job, entry.revision if entry else 0))
                puts.append(Put(prefix + record.job, _encode(record)))
        if not any(stored):
            guards += await guard_against_empty_store(store, required_key)
        with suppress(contract.StoreConflictError):  # another server has written meanwhile, so compare again
            if puts:
                await store.commit(guards, puts)
            return


async def delete_statistics(store: Store, prefix: str, jobs: Mapping[str, TimeNs]) -> None:
    """Delete each job's statistics if their counting started before its time in `jobs`."""
    size = contract.MAX_COMMIT_PARTS // 2  # Each job needs a guard and a deletion.
    while True:
        stored = await store.get_all([prefix + job for job in jobs])
        guards = [
            Guard(entry.key, entry.revision)
            for entry, before in zip(stored, jobs.values(), strict=True)
            if entry is not None and decode_statistics(entry.value).figures.origin < before
        ]
        with suppress(contract.StoreConflictError):  # another server has written meanwhile, so compare again
            for start in range(0, len(guards), size):
                batch = guards[start : start + size]
                await store.commit(batch, [Delete(guard.key) for guard in batch])
            return
