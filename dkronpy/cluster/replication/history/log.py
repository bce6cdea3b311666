"""The log of the history's changes in the store.

| key under `/history/ERA/` | value |
|---|---|
| `log/NUMBER` | an entry; the first has the number 1 |
| `at/head` | the place after the newest entry. Each new entry depends on its revision, which gives them one order |
| `at/tail` | the place up to which entries are deleted |
| `at/origin` | the place at which an operator has made one server's file the cluster's history, if any |
| `at/server/NAME` | the server's mark: the place up to which its file has the entries |"""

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
"""Entries that are read at once. Each may be as large as a commit."""
LONGEST = 256 << 20
"""Bytes of the log at which writers wait."""
KEPT = 64 << 20
"""Bytes of the log that wait for a server that is away."""
AWAY = 15.0
"""Seconds after its last mark from which a server counts as away."""
RETRY = 0.2
"""Seconds between attempts while the store fails."""
_OVERHEAD: Final = 1000
"""Bytes that each entry counts in addition to its own, which limits the number of keys."""

# ---- Places in the log, and how much of it may be deleted.


class LogPlace(msgspec.Struct, frozen=True, order=True, array_like=True):
    """The place after the entry `number`. `size` counts the bytes of all entries up to there."""

    number: int
    size: int

    def after(self, entry: bytes) -> LogPlace:
        """Return the place after the next entry."""
        return LogPlace(self.number + 1, self.size + len(entry) + _OVERHEAD)


START: Final = LogPlace(0, 0)


def needless(
    head: LogPlace, tail: LogPlace, marks: Mapping[str, LogPlace], members: Collection[str], present: Collection[str]
) -> LogPlace:
    """Return the place up to which entries may be deleted.

    Two members must have them, or the only one. They also wait for every server that is `present`, and for a member
    that is away until it has missed `KEPT` bytes."""
    safe = min(sorted((marks.get(name, START) for name in members), reverse=True)[:2])
    awaited = [
        mark
        for name, mark in marks.items()
        if name in present or (name in members and tail <= mark and head.size - mark.size <= KEPT)
    ]
    return max(tail, min([safe, *awaited]))


# ---- The log in the store.

_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(LogPlace).decode


class HistoryLog:
    """The log of one era. `watch` keeps `head`, `tail` and `marks` up to date. Methods raise StoreError."""

    def __init__(self, store: Store, era: str) -> None:
        self._store = store
        root = f"{PREFIX}{quote(era, safe='')}/"
        self._entries, self._places = f"{root}log/", f"{root}at/"
        self._head, self._tail, self._mark = (self._places + name for name in ("head", "tail", "server/"))
        self._origin = f"{self._places}origin"
        self.era = era
        self.loaded = False
        self.head = self.tail = self.origin = START
        self.marks: dict[str, LogPlace] = {}
        self._revisions: dict[str, int] = {}
        self._marked: dict[str, float] = {}
        """When each server's mark was last seen to be written."""
        self._appended: tuple[int, bytes] | None = None
        """This server's newest entry, which it need not read back."""
        self._news = asyncio.Event()

    @property
    def full(self) -> bool:
        return self.head.size - self.tail.size >= LONGEST

    def may_pass(self, place: LogPlace) -> bool:
        """Whether a place can be one of this log, judging by its head."""
        return place.number < self.head.number or place == self.head

    async def until(self, holds: Callable[[], bool]) -> None:
        """Wait for a condition. It is checked whenever the log's places change, and after `announce`."""
        while not holds():
            await self._news.wait()

    def announce(self) -> None:
        self._news.set()
        self._news.clear()

    async def watch(self) -> None:
        """Follow the places, until cancelled."""
        while True:
            try:
                async for events in self._store.watch(self._places, await self.load()):
                    for event in events:
                        self._learn(event)
                    self.announce()
            except StoreError as error:  # the mirror reports the store's faults
                log.debug("can't watch the history's log, trying again: %s", error)
                await asyncio.sleep(RETRY)

    async def load(self) -> int:
        """Read the places, and return the store's revision."""
        page = await self._store.list(self._places)
        for entry in page.entries:
            self._learn(entry)
        for key in self._revisions.keys() - {entry.key for entry in page.entries}:
            self._learn(Event(key, None, page.revision))
        self.loaded = True
        self.announce()
        return page.revision

    def _learn(self, change: Entry | Event) -> None:
        if change.revision <= self._revisions.get(change.key, 0):
            return
        self._revisions[change.key] = change.revision
        name = change.key.removeprefix(self._mark)
        if change.value is None:
            self.marks.pop(name, None)
        elif change.key == self._head:
            self.head = _decode(change.value)
        elif change.key == self._tail:
            self.tail = _decode(change.value)
        elif change.key == self._origin:
            self.origin = _decode(change.value)
        elif change.key.startswith(self._mark):
            self.marks[name], self._marked[name] = _decode(change.value), time.monotonic()

    async def read(self, after: int) -> list[tuple[int, bytes]]:
        """Return the first entries that are left after this number, with their numbers."""
        if self._appended is not None and self._appended[0] == after + 1 == self.head.number:
            return [self._appended]
        page = await self._store.list(self._entries, after=self._key(after), limit=PAGE)
        return [(int(entry.key.removeprefix(self._entries)), entry.value) for entry in page.entries]

    async def entry(self, number: int) -> bytes | None:
        """Return an entry, unless it has been deleted."""
        found = await self._store.get(self._key(number))
        return None if found is None else found.value

    async def restart(self, after: int) -> LogPlace:
        """Drop all entries, and continue at a place beyond them and beyond the number `after`. No file is there yet, so
        all servers will copy the first one that is. Return the place."""
        dropped = range(self.tail.number + 1, self.head.number + 1)
        place = LogPlace(max(after, self.head.number) + 1, self.head.size)
        places = [Put(key, _encode(place)) for key in (self._head, self._tail, self._origin)]
        await self._store.commit([self._guard(self._head)], places)
        for batch in batches(Delete(self._key(number)) for number in dropped):
            await self._store.commit([], batch)
        await self.load()
        return place

    async def append(self, entry: bytes) -> int:
        """Add an entry, and return its number. Tries until the store answers.

        If an answer was lost, another server's entry may have this number instead. Then this one is not in the log, and
        never will be."""
        while True:
            place, unsure = self.head.after(entry), False
            guard = self._guard(self._head)
            head = Put(self._head, _encode(place))
            while True:
                try:
                    revision = await self._store.commit([guard], [head, Put(self._key(place.number), entry)])
                except (OutcomeUnknown, Unavailable) as error:
                    log.debug("can't add to the history's log, trying again: %s", error)
                    unsure |= isinstance(error, OutcomeUnknown)
                    await asyncio.sleep(RETRY)
                except Conflict:
                    break
                else:
                    self._appended = place.number, entry
                    self._learn(Event(head.key, head.value, revision))
                    self.announce()
                    return place.number
            await self.until(lambda old=guard: self._guard(self._head) != old)
            if unsure:
                return place.number

    async def mark(self, name: str, place: LogPlace | None) -> None:
        """Tell the others how far a server's file is; None: it needs no entries."""
        key = self._mark + name
        await self._store.commit([], [Delete(key) if place is None else Put(key, _encode(place))])

    async def trim(self, members: Collection[str]) -> None:
        """Delete the entries that no server needs."""
        now = time.monotonic()
        present = [name for name, marked in self._marked.items() if now - marked < AWAY]
        goal = needless(self.head, self.tail, self.marks, members, present)
        while self.tail.number < goal.number:
            last = min(goal.number, self.tail.number + self._store.max_parts - 2)
            tail = Put(self._tail, _encode(goal if last == goal.number else LogPlace(last, self.tail.size)))
            deletes = [Delete(self._key(number)) for number in range(self.tail.number + 1, last + 1)]
            try:
                revision = await self._store.commit([self._guard(self._tail)], [tail, *deletes])
            except Conflict:
                return  # another server is at it
            self._learn(Event(tail.key, tail.value, revision))
            self.announce()

    def _guard(self, key: str) -> Guard:
        return Guard(key, self._revisions.get(key, 0))

    def _key(self, number: int) -> str:
        return f"{self._entries}{number:016d}"


async def delete_logs(store: Store) -> None:
    """Delete the logs of all eras. Raises StoreError."""
    while entries := (await store.list(PREFIX, limit=PAGE)).entries:
        for batch in batches(Delete(entry.key) for entry in entries):
            await store.commit([], batch)
