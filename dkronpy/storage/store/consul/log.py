"""The log of changes in Consul, for watches.

Consul can report that keys under a prefix have changed, but then returns all of them. So each commit adds an entry to
the current *segment*, a prefix with a few dozen entries, and watches wait for changes there. One transaction seals a
full segment, begins the next one and deletes the oldest. Commits check that their segment is still the current one, so
every entry of a segment is newer than those of the segment before.

All keys start with `dkronpy/`:

    head                     written by each commit: its revision is the store's newest
    segment                  the number of the current segment, written when it begins
    log/NUMBER/start         the first key of a segment; all its entries are newer
    log/NUMBER/ENTRY         what one commit changed, in msgpack; empty if that is in `large/`
    log/NUMBER/sealed        the last key of a segment: there is a next one
    large/NUMBER/ENTRY       changes that are too large for their commit
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.storage.store.consul.machines import ROOT, CallFailed, kv_path
from dkronpy.storage.store.consul.transactions import Op, Pair, TransactionRejected, denied, encode, read, write
from dkronpy.storage.store.contract import Compacted, Event, StoreError, Unavailable

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Sequence

    from dkronpy.storage.store.consul.machines import Machines
    from dkronpy.storage.store.watches import Commit

HEAD: Final = f"{ROOT}head"
_SEGMENT: Final = f"{ROOT}segment"
_START, _SEALED = "start", "sealed"

FULL_ENTRIES: Final = 128
FULL_BYTES: Final = 128 * 1024
"""A segment with this many entries or bytes is full. Watches read the whole segment after each change."""
KEPT: Final = 64
"""The number of segments kept. A watch may lag by about 8,000 commits."""
_TRIES: Final = 5
WAIT: Final = 1.0
"""Consul answers a query for changes after this many seconds, even if there are none."""


class KeyChange(msgspec.Struct, array_like=True, omit_defaults=True):
    """A changed key in an entry: its new value, or None if it was deleted. If the commit deleted the key without
    checking its revision, `seen` is the revision read just before."""

    key: str
    value: bytes | None
    seen: int = 0


class Segment(msgspec.Struct, frozen=True):
    """A segment. It is the current one while the key `segment` has the revision `start`."""

    number: int
    start: int

    def check(self) -> Op:
        """Return the operation that fails the commit unless this is still the current segment."""
        return Op("check-index", _SEGMENT, index=self.start)

    def entry(self, name: str, value: bytes) -> Op:
        """Return the operation that adds an entry."""
        return Op("set", f"{_log(self.number)}{name}", value)


class _Reading:
    """The entries read from one segment, in the order of their revisions."""

    def __init__(self) -> None:
        self.commits: dict[int, Commit] = {}
        self.sealed = False
        self.start: int | None = None
        self._deleted: dict[str, int] = {}

    @property
    def newest(self) -> int:
        return max(self.commits, default=self.start or 0)

    async def add(self, machines: Machines, number: int, pairs: Sequence[Pair]) -> None:
        """Add the new ones among the segment's keys. Raises Compacted and Unavailable."""
        for pair in sorted(pairs, key=lambda pair: pair.modify_index):
            name, revision = pair.key.removeprefix(_log(number)), pair.modify_index
            if name == _START:
                self.start = revision
            elif name == _SEALED:
                self.sealed = True
            elif revision not in self.commits:
                data = pair.value or await _large(machines, number, name)
                self.commits[revision] = self._commit(revision, _decode_changes(data))

    def _commit(self, revision: int, changes: Sequence[KeyChange]) -> Commit:
        """Return the commit's events. If two commits read the same key and then both deleted it, only the first one
        really did. Both are in this segment: it was the current one when the second commit read the key and when it was
        written."""
        events: list[Event] = []
        for change in changes:
            if change.value is None:
                if change.seen and self._deleted.get(change.key, 0) > change.seen:
                    continue
                self._deleted[change.key] = revision
            events.append(Event(change.key, change.value, revision))
        return tuple(events)


class ConsulLog:
    """The log as one connection uses it."""

    def __init__(self, machines: Machines) -> None:
        self._machines = machines
        self._segment = Segment(0, 0)
        self._entries = 0
        self._bytes = 0
        self._changing = asyncio.Lock()
        """Held while the current segment changes. Commits wait for it, because they would fail."""

    async def open(self) -> None:
        """Find the current segment, or begin the first one. Raises StoreError."""
        async with self._changing:
            await self._find()

    async def current(self) -> Segment:
        """Return the current segment, as far as this process knows."""
        async with self._changing:
            return self._segment

    async def refresh(self, segment: Segment) -> None:
        """Look up the current segment, because `segment` may be full. Raises StoreError."""
        async with self._changing:
            if segment == self._segment:
                await self._find()

    async def added(self, segment: Segment, size: int) -> None:
        """Count an entry of `size` bytes, and seal the segment if it is full."""
        if segment != self._segment:
            return
        self._entries += 1
        self._bytes += size
        if self._entries < FULL_ENTRIES and self._bytes < FULL_BYTES:
            return
        async with self._changing:
            if segment == self._segment:
                with suppress(StoreError):  # the next commit tries again
                    await self._seal(segment)

    async def write_large(self, segment: Segment, name: str, changes: bytes) -> None:
        """Write the changes of an entry that are too large for the entry itself. Raises Unavailable."""
        try:
            await self._machines.write(kv_path(f"{_large_log(segment.number)}{name}"), changes)
        except CallFailed as error:
            raise Unavailable(f"Consul rejected a large commit: {error.why}") from error

    async def _find(self) -> None:
        for _ in range(_TRIES):
            try:
                current, _ = await read(self._machines, Op("get", _SEGMENT), Op("get", HEAD), _probe(ROOT))
            except TransactionRejected:
                await self._begin()
                continue
            break
        else:
            raise Unavailable(f"keys are missing under {ROOT} in Consul: restore a backup, or delete them all")
        number = _number(current)
        self._segment = Segment(number, current.modify_index)
        entries = await read(self._machines, Op("get-tree", _log(number)))
        self._entries = len(entries)
        self._bytes = sum(len(pair.value or b"") for pair in entries)

    async def _begin(self) -> None:
        first = [Op("set", _SEGMENT, b"1"), Op("set", HEAD, b""), Op("set", f"{_log(1)}{_START}", b"")]
        with suppress(TransactionRejected):  # another server was first
            await write(self._machines, encode([Op("check-not-exists", _SEGMENT), *first]))

    async def _seal(self, segment: Segment) -> None:
        """Begin the next segment. If another server was first, find it."""
        number = segment.number + 1
        ops = [
            segment.check(),
            Op("set", f"{_log(segment.number)}{_SEALED}", b""),
            Op("set", f"{_log(number)}{_START}", b""),
            Op("set", _SEGMENT, b"%d" % number),
        ]
        if number > KEPT:
            ops += [Op("delete-tree", _log(number - KEPT)), Op("delete-tree", _large_log(number - KEPT))]
        try:
            pairs = await write(self._machines, encode(ops))
        except TransactionRejected:
            await self._find()
        else:
            self._segment = Segment(number, pairs[-1].modify_index)
            self._entries = self._bytes = 0

    # ---- reading

    async def after(self, revision: int) -> Sequence[Commit]:
        """Implement `ChangeLog.after`; return all later commits."""
        commits, _, _ = await self._since(revision)
        return commits

    async def follow(self, revision: int) -> AsyncGenerator[Sequence[Commit]]:
        """Implement `ChangeLog.follow`."""
        commits, number, reading = await self._since(revision)
        yield commits
        position = max(revision, reading.newest)
        while True:
            if reading.sealed:
                number, reading, index = number + 1, _Reading(), 0
            else:
                index = reading.newest
            pairs = await self._wait(number, index)
            await reading.add(self._machines, number, pairs)
            if all(pair.key != f"{_log(number)}{_START}" for pair in pairs):
                raise await self._missing(number, position)
            yield _newer(reading, position)
            position = max(position, reading.newest)

    async def _since(self, revision: int) -> tuple[list[Commit], int, _Reading]:
        """Return the commits after `revision`, the number of the current segment, and what was read from it."""
        try:
            [segment] = await read(self._machines, Op("get", _SEGMENT))
        except TransactionRejected as error:
            raise Compacted("the log of changes is gone") from error
        number = newest = _number(segment)
        last: _Reading | None = None
        commits: list[Commit] = []
        while True:
            reading = _Reading()
            await reading.add(self._machines, number, await read(self._machines, Op("get-tree", _log(number))))
            if reading.start is None:
                raise await self._missing(number, revision)
            last = last or reading
            if last.newest < revision:
                raise Compacted(f"Consul was restored from a backup: revision {revision} is gone")
            commits[:0] = _newer(reading, revision)
            if number == 1 or (reading.start or 0) <= revision:
                return commits, newest, last
            number -= 1

    async def _missing(self, number: int, revision: int) -> StoreError:
        """Return the error for a segment without its first key: was it deleted, or may the token not read it?"""
        try:
            await read(self._machines, _probe(_log(number)))
        except Unavailable as error:
            return error
        return Compacted(f"changes after revision {revision} are no longer kept")

    async def _wait(self, number: int, index: int) -> list[Pair]:
        """Return a segment's keys once one of them is newer than `index`, or after `WAIT` seconds. Raises
        Unavailable."""
        path = f"{kv_path(_log(number))}?recurse&consistent&index={index}&wait={WAIT * 1000:.0f}ms"
        try:
            answer = await self._machines.wait(path, WAIT * 1.1)
        except CallFailed as error:
            raise Unavailable(f"Consul did not return its changes: {error.why}") from error
        if answer.filtered:
            raise denied(_log(number))
        if answer.status == 404:
            return []
        try:
            return _decode_pairs(answer.body)
        except msgspec.DecodeError as error:
            raise Unavailable(f"the answer is not from Consul: {error}") from error


encode_changes: Final = msgspec.msgpack.Encoder().encode
_decode_changes: Final = msgspec.msgpack.Decoder(list[KeyChange]).decode
_decode_pairs: Final = msgspec.json.Decoder(list[Pair]).decode


async def _large(machines: Machines, number: int, name: str) -> bytes:
    try:
        [pair] = await read(machines, Op("get", f"{_large_log(number)}{name}"))
    except TransactionRejected as error:
        raise Compacted(f"changes of segment {number} are no longer kept") from error
    return pair.value or b""


def _probe(folder: str) -> Op:
    """Return an operation that fails unless the token may write, and therefore read, the keys in this folder. Consul
    silently leaves out keys that it may not read."""
    return Op("check-not-exists", f"{folder}nothing")


def _newer(reading: _Reading, revision: int) -> list[Commit]:
    return [events for number, events in reading.commits.items() if number > revision and events]


def _number(segment: Pair) -> int:
    return int(segment.value or b"0")


def _log(number: int) -> str:
    return f"{ROOT}log/{number:010}/"


def _large_log(number: int) -> str:
    return f"{ROOT}large/{number:010}/"
