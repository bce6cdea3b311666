"""Changes to a history in a key-value store."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.storage.history.rules import outcome
from dkronpy.storage.history.store.keys import DayRecord, encode_output, encode_record
from dkronpy.storage.store.contract import MAX_BYTES, MAX_PARTS, Conflict, Delete, Guard, Put, Unavailable

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from dkronpy.core.model.runs.execution import Execution, State
    from dkronpy.storage.history.output import Stretches
    from dkronpy.storage.history.store.keys import Change, HistoryKeys, Key
    from dkronpy.storage.store.contract import Entry, Operation, Store

# ---- The changes that will become one commit to a history in a key-value store.

_TOTALS_BYTES = 400
"""The most bytes in the value of the totals."""
_DAY_BYTES = 80
"""The most bytes in a date and the value of its counters."""


class CommitDraft:
    def __init__(self, keys: HistoryKeys) -> None:
        self._keys = keys
        self.guards: set[str] = set()
        """Keys that must not exist."""
        self.operations: dict[str, Operation] = {}
        self.size = 0
        """Bytes of keys and values as `check_size` counts them, without the counters and the writer's mark."""
        self.totals: dict[State, int] = {}
        """By how much the number of records in each state changes."""
        self.days: dict[str, DayRecord] = {}
        """By how much the counters of each day change."""
        self.changes: list[Change] = []
        self.outputs: dict[Key, Stretches] = {}
        self.merge_limits: dict[str, int] = {}

    def change(self, old: Execution | None, new: Execution | None) -> None:
        """Replace `old` with `new`."""
        indexed = self._keys.indexed(new) if new else set[str]()
        before = self._keys.indexed(old) if old else set[str]()
        for key in before - indexed:
            self._delete(key)
        if new:
            self._put_record(new, self._keys.record(new.key), encode_record(new), indexed - before)
        elif old:
            self._delete(self._keys.record(old.key))
            if old.state.ran:
                self._delete(self._keys.output(old.key))
        if old:
            self.totals[old.state] = self.totals.get(old.state, 0) - 1
            if new:
                self._count(old, -1)
        self.changes.append((old, new))

    def insert(self, new: Execution, max_parts: int) -> bool:
        """Add a record that is probably new. If its key exists, the commit fails. Return false if a commit of
        `max_parts` may have no room for it."""
        key, record, places = self._keys.record(new.key), encode_record(new), self._keys.indexed(new)
        parts = len(self.guards) + len(self.operations) + 2 + len(places)
        size = self.size + 2 * _length(key) + len(record) + sum([_length(place) for place in places])
        if self.operations and not self._fits(parts, size, len(self.days) + 1, max_parts):
            return False
        self._guard(key)
        self._put_record(new, key, record, places)
        self.changes.append((None, new))
        return True

    def output(self, key: Key, stretches: Stretches, *, absent: bool) -> None:
        """Write an execution's output. If `absent`, the commit fails if there already is one."""
        name = self._keys.output(key)
        if absent:
            self._guard(name)
        self._put(name, encode_output(stretches))
        self.outputs[key] = stretches

    def set_merge_limit(self, job: str, group: int) -> None:
        """Set the job's merge limit; -1 deletes it."""
        key = self._keys.merge_limits + job
        if group < 0:
            self._delete(key)
        else:
            self._put(key, b"%d" % group)
        self.merge_limits[job] = group

    def takes(self, other: CommitDraft, max_parts: int) -> bool:
        """Whether both fit in one commit of `max_parts`."""
        parts = len(self.guards) + len(other.guards - self.guards)
        parts += len(self.operations) + len(other.operations) - len(self._replaced_by(other))
        return self._fits(parts, self.size + other.size, len(self.days.keys() | other.days.keys()), max_parts)

    def add(self, other: CommitDraft) -> None:
        """Add the changes of a later draft."""
        self.size += other.size - sum([_size(self.operations[key]) for key in self._replaced_by(other)])
        self.size -= sum([_length(key) for key in self.guards & other.guards])
        self.guards |= other.guards
        self.operations |= other.operations
        for state, number in other.totals.items():
            self.totals[state] = self.totals.get(state, 0) + number
        for date, counts in other.days.items():
            self.days[date] = counts.plus(self.days.get(date))
        self.changes += other.changes
        self.outputs |= other.outputs
        self.merge_limits |= other.merge_limits

    def _replaced_by(self, other: CommitDraft) -> set[str]:
        """Return the keys of the operations that a later draft would replace."""
        return self.operations.keys() & other.operations.keys()

    def _put_record(self, new: Execution, key: str, record: bytes, places: Iterable[str]) -> None:
        """Write and count an encoded record, with its new places in the indexes."""
        self._put(key, record)
        for place in places:
            self._put(place, b"")
        self._count(new, 1)
        self.totals[new.state] = self.totals.get(new.state, 0) + 1

    def _guard(self, key: str) -> None:
        """Let the commit fail if this key exists."""
        if key not in self.guards:
            self.guards.add(key)
            self.size += _length(key)

    def _put(self, key: str, value: bytes) -> None:
        self._set(key, Put(key, value))

    def _delete(self, key: str) -> None:
        self._set(key, Delete(key))

    def _set(self, key: str, operation: Operation) -> None:
        if key in self.operations:
            self.size -= _size(self.operations[key])
        self.operations[key] = operation
        self.size += _size(operation)

    def _count(self, execution: Execution, sign: int) -> None:
        if added := outcome(execution):
            date, success, failed = added
            self.days[date] = DayRecord(sign * success, sign * failed).plus(self.days.get(date))

    def _fits(self, parts: int, size: int, days: int, max_parts: int) -> bool:
        """Whether this fits in a commit, with the guard on the writer's mark, the totals and the counters of `days`."""
        size += (days + 2) * self._keys.longest_counter + days * _DAY_BYTES + _TOTALS_BYTES
        return parts + days + 2 <= max_parts and size <= MAX_BYTES


def _size(operation: Operation) -> int:
    """Return the bytes of its key and value."""
    return _length(operation.key) + (len(operation.value) if isinstance(operation, Put) else 0)


def _length(key: str) -> int:
    """Return the bytes of a key."""
    return len(key) if key.isascii() else len(key.encode())


async def not_emptied(store: Store, landmark: str) -> list[Guard]:
    """Return guards that keep a commit of new keys out of a store that has lost its content, and with it the key
    `landmark`. Without a landmark there are none. Raises Unavailable if it is gone already."""
    if not landmark:
        return []
    if (found := await store.get(landmark)) is None:
        raise Unavailable("the store is empty; restore it")
    return [Guard(landmark, found.revision)]


# ---- The jobs' figures in a key-value store: one key for each job, replaced only by newer figures.

decode_figures: Final = msgspec.msgpack.Decoder(JobFigures).decode
_encode: Final = msgspec.msgpack.Encoder().encode


async def write_figures(store: Store, prefix: str, figures: Sequence[JobFigures], landmark: str) -> None:
    """Do `History.write_figures`, in as many commits as needed. For `landmark` see `HistoryOptions`."""
    left = deque(figures)
    while left:
        batch: list[JobFigures] = []
        size = len(landmark.encode())
        while left and len(batch) < (MAX_PARTS - 1) // 2:
            size += len(_encode(left[0])) + 2 * len((prefix + left[0].job).encode())  # the key is in a guard and a put
            if batch and size > MAX_BYTES:
                break
            batch.append(left.popleft())
        await _write(store, prefix, batch, landmark)


async def _write(store: Store, prefix: str, batch: Sequence[JobFigures], landmark: str) -> None:
    while True:
        stored = await _entries(store, prefix, [of.job for of in batch])
        guards: list[Guard] = []
        puts: list[Put] = []
        for of, entry in zip(batch, stored, strict=True):
            if entry is None or decode_figures(entry.value).figures.age < of.figures.age:
                guards.append(Guard(prefix + of.job, entry.revision if entry else 0))
                puts.append(Put(prefix + of.job, _encode(of)))
        if not any(stored):
            guards += await not_emptied(store, landmark)
        try:
            if puts:
                await store.commit(guards, puts)
        except Conflict:
            continue
        return


async def read_figures(store: Store, prefix: str, jobs: Collection[str]) -> dict[str, JobFigures]:
    """Return the figures of these jobs."""
    stored = await _entries(store, prefix, jobs)
    return {of.job: of for of in (decode_figures(entry.value) for entry in stored if entry)}


async def delete_figures(store: Store, prefix: str, job: str, before: int) -> None:
    """Delete the job's figures if their origin is before that (ns)."""
    while (entry := await store.get(prefix + job)) is not None:
        if decode_figures(entry.value).figures.origin >= before:
            return
        try:
            await store.commit([Guard(prefix + job, entry.revision)], [Delete(prefix + job)])
        except Conflict:
            continue


async def _entries(store: Store, prefix: str, jobs: Collection[str]) -> Sequence[Entry | None]:
    return await store.get_all([prefix + job for job in jobs])
