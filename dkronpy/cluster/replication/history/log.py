"""Keeps the log through which servers replicate the history. It lives in the store; ERA is the etcd cluster's id.

| key under `/history/ERA/` | value |
|---|---|
| `log/NUMBER` | an entry; the first has the number 1 |
| `at/head` | the position after the newest entry. Each new entry depends on its revision, which gives them one order |
| `at/tail` | the position up to which entries are deleted |
| `at/origin` | the position at which an operator has made one server's file the cluster's history, if any |
| `at/server/NAME` | the server's checkpoint: the position up to which its file has the entries |"""

import asyncio
import logging
import time
from collections.abc import Callable, Collection, Mapping
from typing import Final
from urllib.parse import quote

import msgspec

from dkronpy.cluster.replication.history.blobs import blob_size
from dkronpy.cluster.replication.history.entries import referenced_blob
from dkronpy.storage.store import contract
from dkronpy.storage.store.contract import Delete, Guard, Put, Store, StoreEntry, StoreEvent, split_into_commits

log = logging.getLogger(__name__)

KEY_PREFIX: Final = "/history/"
ENTRIES_PER_PAGE: Final = 32
"""Pages are small, because each entry may be as large as a commit."""
MAX_LOG_BYTES = 256 << 20
"""Writers wait while the log has this size."""
MAX_BYTES_FOR_ABSENT_SERVER = 64 << 20
ABSENT_AFTER_SECONDS = 15.0
"""A server counts as absent if it has written no checkpoint for this long."""
RETRY_DELAY_SECONDS = 0.2
_ENTRY_OVERHEAD_BYTES: Final = 1000
"""Bytes that each entry counts in addition to its own, which limits the number of keys."""

# ---- Positions in the log, and how much of it may be deleted.


class LogPosition(msgspec.Struct, frozen=True, order=True, array_like=True):
    """The position after the entry `number`. `size` counts the bytes of all entries up to there, with their blobs."""

    number: int
    size: int

    def after(self, entry: bytes) -> LogPosition:
        """Return the position after the next entry."""
        size = blob_size(blob) if (blob := referenced_blob(entry)) else len(entry)
        return LogPosition(self.number + 1, self.size + size + _ENTRY_OVERHEAD_BYTES)


START_POSITION: Final = LogPosition(0, 0)


def find_trim_position(
    head: LogPosition,
    tail: LogPosition,
    checkpoints: Mapping[str, LogPosition],
    members: Collection[str],
    present: Collection[str],
) -> LogPosition:
    """Return the position up to which entries may be deleted.

    Two members must have applied an entry, unless there is only one member. An entry is also kept for every `present`
    server, and for an absent member until that member is `MAX_BYTES_FOR_ABSENT_SERVER` behind."""
    safe = min(sorted((checkpoints.get(name, START_POSITION) for name in members), reverse=True)[:2])
    awaited = [
        checkpoint
        for name, checkpoint in checkpoints.items()
        if name in present
        or (name in members and tail <= checkpoint and head.size - checkpoint.size <= MAX_BYTES_FOR_ABSENT_SERVER)
    ]
    return max(tail, min([safe, *awaited]))


# ---- The log in the store.

_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(LogPosition).decode


class HistoryLog:
    """The log of one era. `watch` keeps `head`, `tail` and `checkpoints` up to date. Methods raise StoreError."""

    def __init__(self, store: Store, era: str) -> None:
        self._store = store
        root = f"{KEY_PREFIX}{quote(era, safe='')}/"
        self._entry_prefix = f"{root}log/"
        self._position_prefix = f"{root}at/"
        self._head_key = f"{self._position_prefix}head"
        self._tail_key = f"{self._position_prefix}tail"
        self._checkpoint_prefix = f"{self._position_prefix}server/"
        self._origin_key = f"{self._position_prefix}origin"
        self.era = era
        self.is_loaded = False
        self.head = self.tail = self.origin = START_POSITION
        self.checkpoints: dict[str, LogPosition] = {}
        self._revisions: dict[str, int] = {}
        self._checkpoint_times: dict[str, float] = {}
        self._appended: tuple[int, bytes] | None = None
        """This server's newest entry, which it need not read back."""
        self._changed = asyncio.Event()

    @property
    def is_full(self) -> bool:
        return self.head.size - self.tail.size >= MAX_LOG_BYTES

    def may_contain(self, position: LogPosition) -> bool:
        """Return whether a position can belong to this log, judging by the log's head."""
        return position.number < self.head.number or position == self.head

    async def wait_until(self, condition: Callable[[], bool]) -> None:
        """Wait for a condition, which is checked whenever a position changes, and after `notify_waiters`."""
        while not condition():
            await self._changed.wait()

    def notify_waiters(self) -> None:
        self._changed.set()
        self._changed.clear()

    async def watch(self) -> None:
        """Follow the positions, until cancelled."""
        while True:
            try:
                async for events in self._store.watch(self._position_prefix, await self.load()):
                    for event in events:
                        self._apply_change(event)
                    self.notify_waiters()
            except contract.StoreError as error:  # the mirror reports the store's faults
                log.debug("can't watch the history's log, trying again: %s", error)
                await asyncio.sleep(RETRY_DELAY_SECONDS)

    async def load(self) -> int:
        """Read the positions, and return the store's revision."""
        page = await self._store.list(self._position_prefix)
        for entry in page.entries:
            self._apply_change(entry)
        for key in self._revisions.keys() - {entry.key for entry in page.entries}:
            self._apply_change(StoreEvent(key, None, page.revision))
        self.is_loaded = True
        self.notify_waiters()
        return page.revision

    def _apply_change(self, change: StoreEntry | StoreEvent) -> None:
        # A change can arrive from an own commit, from `load` and from the watch, in any order.
        if change.revision <= self._revisions.get(change.key, 0):
            return
        self._revisions[change.key] = change.revision
        name = change.key.removeprefix(self._checkpoint_prefix)
        if change.value is None:
            self.checkpoints.pop(name, None)
        elif change.key == self._head_key:
            self.head = _decode(change.value)
        elif change.key == self._tail_key:
            self.tail = _decode(change.value)
        elif change.key == self._origin_key:
            self.origin = _decode(change.value)
        elif change.key.startswith(self._checkpoint_prefix):
            self.checkpoints[name] = _decode(change.value)
            self._checkpoint_times[name] = time.monotonic()

    async def read(self, after: int) -> list[tuple[int, bytes]]:
        """Return the first entries that are left after this number, with their numbers."""
        if self._appended is not None and self._appended[0] == after + 1 == self.head.number:
            return [self._appended]
        page = await self._store.list(self._entry_prefix, after=self._key(after), limit=ENTRIES_PER_PAGE)
        return [(int(entry.key.removeprefix(self._entry_prefix)), entry.value) for entry in page.entries]

    async def read_entry(self, number: int) -> bytes | None:
        """Return an entry, unless it has been deleted."""
        found = await self._store.get(self._key(number))
        return None if found is None else found.value

    async def restart(self, after: int) -> LogPosition:
        """Drop all entries, and return a new head that is beyond them and beyond the number `after`. No file has that
        position yet, so all servers will copy the first file that is set to it."""
        dropped = range(self.tail.number + 1, self.head.number + 1)
        position = LogPosition(max(after, self.head.number) + 1, self.head.size)
        positions = [Put(key, _encode(position)) for key in (self._head_key, self._tail_key, self._origin_key)]
        await self._store.commit([self._guard(self._head_key)], positions)
        for batch in split_into_commits(Delete(self._key(number)) for number in dropped):
            await self._store.commit([], batch)
        await self.load()
        return position

    async def append(self, entry: bytes) -> int:
        """Append an entry and return its number, retrying until the store responds.

        If a response was lost, another server's entry may have the returned number. The given entry is then not in the
        log and never will be, so the caller has to check."""
        while True:
            position = self.head.after(entry)
            outcome_unknown = False
            guard = self._guard(self._head_key)
            head = Put(self._head_key, _encode(position))
            while True:
                try:
                    revision = await self._store.commit([guard], [head, Put(self._key(position.number), entry)])
                except (contract.OutcomeUnknownError, contract.StoreUnavailableError) as error:
                    log.debug("can't add to the history's log, trying again: %s", error)
                    outcome_unknown |= isinstance(error, contract.OutcomeUnknownError)
                    await asyncio.sleep(RETRY_DELAY_SECONDS)
                except contract.StoreConflictError:
                    break
                else:
                    self._appended = position.number, entry
                    self._apply_change(StoreEvent(head.key, head.value, revision))
                    self.notify_waiters()
                    return position.number
            await self.wait_until(lambda old=guard: self._guard(self._head_key) != old)
            if outcome_unknown:
                return position.number

    async def write_checkpoint(self, name: str, position: LogPosition | None) -> None:
        """Publish the position of a server's file. None means that the server needs no entries."""
        key = self._checkpoint_prefix + name
        await self._store.commit([], [Delete(key) if position is None else Put(key, _encode(position))])

    async def trim(self, members: Collection[str]) -> None:
        """Delete the entries that no server needs."""
        cutoff = time.monotonic() - ABSENT_AFTER_SECONDS
        present = [name for name, written_at in self._checkpoint_times.items() if written_at > cutoff]
        goal = find_trim_position(self.head, self.tail, self.checkpoints, members, present)
        while self.tail.number < goal.number:
            # The guard and the new tail take two of the commit's parts.
            last = min(goal.number, self.tail.number + self._store.max_parts - 2)
            tail = Put(self._tail_key, _encode(goal if last == goal.number else LogPosition(last, self.tail.size)))
            deletes = [Delete(self._key(number)) for number in range(self.tail.number + 1, last + 1)]
            try:
                revision = await self._store.commit([self._guard(self._tail_key)], [tail, *deletes])
            except contract.StoreConflictError:
                return  # another server is trimming
            self._apply_change(StoreEvent(tail.key, tail.value, revision))
            self.notify_waiters()

    def _guard(self, key: str) -> Guard:
        return Guard(key, self._revisions.get(key, 0))

    def _key(self, number: int) -> str:
        return f"{self._entry_prefix}{number:016d}"


async def delete_logs(store: Store) -> None:
    """Delete the logs of all eras. Raises StoreError."""
    while entries := (await store.list(KEY_PREFIX, limit=ENTRIES_PER_PAGE)).entries:
        for batch in split_into_commits(Delete(entry.key) for entry in entries):
            await store.commit([], batch)
