"""Keeps the log through which servers replicate the history. It lives in the store; ERA is the etcd cluster's id.

| key under `/history/ERA/` | value |
|---|---|
| `log/NUMBER` | an entry; the first has the number 1 |
| `at/head` | the position after the newest entry. Each new entry depends on its revision, which gives them one order |
| `at/tail` | the position up to which entries are deleted |
| `at/origin` | the position at which an operator has made one server's file the cluster's history, if any |
| `at/server/NAME` | the server's checkpoint: the position up to which its file has the entries |"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Collection, Mapping
from typing import Final
from urllib.parse import quote

import msgspec

from dkronpy.storage.store.contract import (
    Conflict,
    Delete,
    Entry,
    Event,
    Guard,
    OutcomeUnknown,
    Put,
    Store,
    StoreError,
    Unavailable,
    batches,
)

log = logging.getLogger(__name__)

PREFIX: Final = "/history/"
PAGE: Final = 32
"""Pages are small, because each entry may be as large as a commit."""
LONGEST = 256 << 20
"""Writers wait while the log has this size."""
KEPT = 64 << 20
AWAY = 15.0
"""A server counts as absent if it has written no checkpoint for this long."""
RETRY = 0.2
_ENTRY_OVERHEAD_BYTES: Final = 1000
"""Bytes that each entry counts in addition to its own, which limits the number of keys."""

# ---- Positions in the log, and how much of it may be deleted.


class LogPlace(msgspec.Struct, frozen=True, order=True, array_like=True):
    """The position after the entry `number`. `size` counts the bytes of all entries up to there."""

    number: int
    size: int

    def after(self, entry: bytes) -> LogPlace:
        """Return the position after the next entry."""
        return LogPlace(self.number + 1, self.size + len(entry) + _ENTRY_OVERHEAD_BYTES)


START: Final = LogPlace(0, 0)


def needless(
    head: LogPlace,
    tail: LogPlace,
    checkpoints: Mapping[str, LogPlace],
    members: Collection[str],
    present: Collection[str],
) -> LogPlace:
    """Return the position up to which entries may be deleted.

    Two members must have applied an entry, unless there is only one member. An entry is also kept for every `present`
    server, and for an absent member until that member is `MAX_BYTES_FOR_ABSENT_SERVER` behind."""
    safe = min(sorted((checkpoints.get(name, START) for name in members), reverse=True)[:2])
    awaited = [
        checkpoint
        for name, checkpoint in checkpoints.items()
        if name in present or (name in members and tail <= checkpoint and head.size - checkpoint.size <= KEPT)
    ]
    return max(tail, min([safe, *awaited]))


# ---- The log in the store.

_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(LogPlace).decode


class HistoryLog:
    """The log of one era. `watch` keeps `head`, `tail` and `checkpoints` up to date. Methods raise StoreError."""

    def __init__(self, store: Store, era: str) -> None:
        self._store = store
        root = f"{PREFIX}{quote(era, safe='')}/"
        self._entry_prefix, self._position_prefix = f"{root}log/", f"{root}at/"
        self._head_key, self._tail_key, self._checkpoint_prefix = (
            self._position_prefix + name for name in ("head", "tail", "server/")
        )
        self._origin_key = f"{self._position_prefix}origin"
        self.era = era
        self.loaded = False
        self.head = self.tail = self.origin = START
        self.marks: dict[str, LogPlace] = {}
        self._revisions: dict[str, int] = {}
        self._checkpoint_times: dict[str, float] = {}
        self._appended: tuple[int, bytes] | None = None
        """This server's newest entry, which it need not read back."""
        self._changed = asyncio.Event()

    @property
    def full(self) -> bool:
        return self.head.size - self.tail.size >= LONGEST

    def may_pass(self, position: LogPlace) -> bool:
        """Return whether a position can belong to this log, judging by the log's head."""
        return position.number < self.head.number or position == self.head

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait for a condition, which is checked whenever a position changes, and after `notify_waiters`."""
        while not condition():
            await self._changed.wait()

    def announce(self) -> None:
        self._changed.set()
        self._changed.clear()

    async def watch(self) -> None:
        """Follow the positions, until cancelled."""
        while True:
            try:
                async for events in self._store.watch(self._position_prefix, await self.load()):
                    for event in events:
                        self._apply_change(event)
                    self.announce()
            except StoreError as error:  # the mirror reports the store's faults
                log.debug("can't watch the history's log, trying again: %s", error)
                await asyncio.sleep(RETRY)

    async def load(self) -> int:
        """Read the positions, and return the store's revision."""
        page = await self._store.list(self._position_prefix)
        for entry in page.entries:
            self._apply_change(entry)
        for key in self._revisions.keys() - {entry.key for entry in page.entries}:
            self._apply_change(Event(key, None, page.revision))
        self.loaded = True
        self.announce()
        return page.revision

    def _apply_change(self, change: Entry | Event) -> None:
        # A change can arrive from an own commit, from `load` and from the watch, in any order.
        if change.revision <= self._revisions.get(change.key, 0):
            return
        self._revisions[change.key] = change.revision
        name = change.key.removeprefix(self._checkpoint_prefix)
        if change.value is None:
            self.marks.pop(name, None)
        elif change.key == self._head_key:
            self.head = _decode(change.value)
        elif change.key == self._tail_key:
            self.tail = _decode(change.value)
        elif change.key == self._origin_key:
            self.origin = _decode(change.value)
        elif change.key.startswith(self._checkpoint_prefix):
            self.marks[name], self._checkpoint_times[name] = _decode(change.value), time.monotonic()

    async def read(self, after: int) -> list[tuple[int, bytes]]:
        """Return the first entries that are left after this number, with their numbers."""
        if self._appended is not None and self._appended[0] == after + 1 == self.head.number:
            return [self._appended]
        page = await self._store.list(self._entry_prefix, after=self._key(after), limit=PAGE)
        return [(int(entry.key.removeprefix(self._entry_prefix)), entry.value) for entry in page.entries]

    async def entry(self, number: int) -> bytes | None:
        """Return an entry, unless it has been deleted."""
        found = await self._store.get(self._key(number))
        return None if found is None else found.value

    async def restart(self, after: int) -> LogPlace:
        """Drop all entries, and return a new head that is beyond them and beyond the number `after`. No file has that
        position yet, so all servers will copy the first file that is set to it."""
        dropped = range(self.tail.number + 1, self.head.number + 1)
        position = LogPlace(max(after, self.head.number) + 1, self.head.size)
        positions = [Put(key, _encode(position)) for key in (self._head_key, self._tail_key, self._origin_key)]
        await self._store.commit([self._guard(self._head_key)], positions)
        for batch in batches(Delete(self._key(number)) for number in dropped):
            await self._store.commit([], batch)
        await self.load()
        return position

    async def append(self, entry: bytes) -> int:
        """Append an entry and return its number, retrying until the store responds.

        If a response was lost, another server's entry may have the returned number. The given entry is then not in the
        log and never will be, so the caller has to check."""
        while True:
            position, outcome_unknown = self.head.after(entry), False
            guard = self._guard(self._head_key)
            head = Put(self._head_key, _encode(position))
            while True:
                try:
                    revision = await self._store.commit([guard], [head, Put(self._key(position.number), entry)])
                except (OutcomeUnknown, Unavailable) as error:
                    log.debug("can't add to the history's log, trying again: %s", error)
                    outcome_unknown |= isinstance(error, OutcomeUnknown)
                    await asyncio.sleep(RETRY)
                except Conflict:
                    break
                else:
                    self._appended = position.number, entry
                    self._apply_change(Event(head.key, head.value, revision))
                    self.announce()
                    return position.number
            await self.until(lambda old=guard: self._guard(self._head_key) != old)
            if outcome_unknown:
                return position.number

    async def mark(self, name: str, position: LogPlace | None) -> None:
        """Publish the position of a server's file. None means that the server needs no entries."""
        key = self._checkpoint_prefix + name
        await self._store.commit([], [Delete(key) if position is None else Put(key, _encode(position))])

    async def trim(self, members: Collection[str]) -> None:
        """Delete the entries that no server needs."""
        now = time.monotonic()
        present = [name for name, written_at in self._checkpoint_times.items() if now - written_at < AWAY]
        goal = needless(self.head, self.tail, self.marks, members, present)
        while self.tail.number < goal.number:
            # The guard and the new tail take two of the commit's parts.
            last = min(goal.number, self.tail.number + self._store.max_parts - 2)
            tail = Put(self._tail_key, _encode(goal if last == goal.number else LogPlace(last, self.tail.size)))
            deletes = [Delete(self._key(number)) for number in range(self.tail.number + 1, last + 1)]
            try:
                revision = await self._store.commit([self._guard(self._tail_key)], [tail, *deletes])
            except Conflict:
                return  # another server is trimming
            self._apply_change(Event(tail.key, tail.value, revision))
            self.announce()

    def _guard(self, key: str) -> Guard:
        return Guard(key, self._revisions.get(key, 0))

    def _key(self, number: int) -> str:
        return f"{self._entry_prefix}{number:016d}"


async def delete_logs(store: Store) -> None:
    """Delete the logs of all eras. Raises StoreError."""
    while entries := (await store.list(PREFIX, limit=PAGE)).entries:
        for batch in batches(Delete(entry.key) for entry in entries):
            await store.commit([], batch)
