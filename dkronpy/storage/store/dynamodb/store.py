"""The store in DynamoDB."""

from __future__ import annotations

import asyncio
from contextlib import aclosing, suppress
from dataclasses import dataclass
from itertools import chain
from typing import TYPE_CHECKING, Final

from dkronpy.storage.store.contract import Compacted, Entry, Page, Store, Unavailable
from dkronpy.storage.store.dynamodb.batch import WaitingCommit, number, sort_key
from dkronpy.storage.store.dynamodb.client import parse_place
from dkronpy.storage.store.dynamodb.table import Table
from dkronpy.storage.store.dynamodb.writer import TransactionQueue
from dkronpy.storage.store.watches import Watches

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Sequence

    from dkronpy.storage.store.contract import Event, Guard, Operation, StoreAccess, StoreOptions
    from dkronpy.storage.store.dynamodb.batch import Attempt
    from dkronpy.storage.store.watches import Commit

# ---- The changes of a table, found by polling its head.

BUSY: Final = 0.05
"""Seconds between two polls after one that found changes."""
IDLE: Final = 0.25
"""The longest time between two polls, in seconds."""
_GROWTH: Final = 1.3
"""The factor by which the time between polls grows while they find nothing."""


class TableLog:
    """The `ChangeLog` of a table. It passes on this process's own commits without polling."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._following = False
        self._own: dict[int, Sequence[Commit]] = {}
        """This process's transactions that are not passed on yet, by number."""
        self._wake = asyncio.Event()

    def committed(self, attempt: Attempt) -> None:
        """Take over a transaction that this process has written."""
        if self._following:
            self._own[attempt.number] = attempt.events
            self._wake.set()

    async def after(self, revision: int) -> Sequence[Commit]:
        """Implement `ChangeLog.after`. The transaction of `revision` may hold later commits."""
        newest = await self._table.newest()
        _check_whether_set_back(number(revision), number(newest))
        async for commits, _ in self._table.changes(max(number(revision), 1), number(newest)):
            if newer := [events for events in commits if events[0].revision > revision]:
                return newer
        return ()

    async def follow(self, revision: int) -> AsyncGenerator[Sequence[Commit], None]:
        """Implement `ChangeLog.follow`."""
        clock = asyncio.get_running_loop().time
        following = max(number(revision), 1)  # the next transaction to read
        delay, due = BUSY, clock()
        self._following = True
        try:
            while True:
                own: list[Commit] = []
                while commits := self._own.pop(following, None):
                    own += commits
                    following += 1
                if own:
                    yield own
                elif self._own or clock() >= due:  # other servers' transactions came in between
                    newest = number(await self._table.newest())
                    _check_whether_set_back(following - 1, newest)
                    delay = BUSY if following <= newest else min(delay * _GROWTH, IDLE)
                    async for commits, last in self._table.changes(following, newest):
                        following = last + 1
                        yield [events for events in commits if events[0].revision > revision]
                    for transaction in [transaction for transaction in self._own if transaction < following]:
                        del self._own[transaction]
                    yield ()
                    due = clock() + delay
                else:
                    self._wake.clear()
                    with suppress(TimeoutError):
                        async with asyncio.timeout_at(due):
                            await self._wake.wait()
        finally:
            self._following = False
            self._own.clear()


def _check_whether_set_back(read: int, newest: int) -> None:
    """Raise Compacted if the table has fewer transactions than were already read: it was restored from a backup."""
    if newest < read:
        raise Compacted(f"the table was restored from a backup: transaction {read} is gone")


# ---- The store in a DynamoDB table, shared by several servers.
#
# A commit is a transaction whose conditions are the guards. It also replaces the head, an item with the newest
# revision, and adds the changes to a log that watches read. Because of the head, transactions take effect one after
# another. Waiting commits of one process share the next transaction.

_READS: Final = 8
"""How many keys one call reads at the same time."""


class DynamoDbStore(Store):
    """Connects to the table that `machines` names: exactly one `REGION/TABLE` or `https://HOST:PORT/TABLE`. Creates the
    table if it is missing. Without `user` (an access key) and `password` (its secret), it finds credentials as AWS's
    own tools do.

    A read takes at most about `timeout` seconds, a commit longer if it waits for others. A watch that
    can't resume for `patience` seconds ends with Unavailable.
    """

    def __init__(self, access: StoreAccess) -> None:
        """Raises ValueError for an invalid address."""
        if len(access.machines) != 1:
            raise ValueError("DynamoDB has one address: give one REGION/TABLE, or https://HOST:PORT/TABLE")
        if bool(access.user) != bool(access.password):
            raise ValueError("DynamoDB needs an access key and its secret: give both backend-username and -password")
        self._place = parse_place(access.machines[0])
        self._access = access
        self._opened: _OpenTable | None = None

    async def open(self) -> None:
        table = Table(self._place, self._access)
        await table.open()
        log = TableLog(table)
        queue = TransactionQueue(table, seconds=self._access.timeout, wrote=log.committed)
        self._opened = _OpenTable(table, queue, Watches(log, self._access.patience))

    async def close(self) -> None:
        parts, self._opened = self._opened, None
        if parts is None:
            return
        await parts.watches.close(await parts.queue.finish(), self._access.timeout)
        await parts.table.close()

    async def get(self, key: str) -> Entry | None:
        return await self._require_open().table.get(key)

    async def get_all(self, keys: Sequence[str]) -> Sequence[Entry | None]:
        """Read a few keys at a time. A hundred reads at once would spend their time limit waiting for each other, and
        the watch and the renewal of the lease would wait behind them."""
        entries: list[Entry | None] = []
        for start in range(0, len(keys), _READS):
            entries += await super().get_all(keys[start : start + _READS])
        return entries

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        """DynamoDB reads a page item by item while others write. Later commits are read from the log and applied, so
        the page shows the state at one revision."""
        table = self._require_open().table
        first, last = sort_key(prefix), sort_key(prefix) + b"\xff"  # UTF-8 never uses this byte
        if after:
            first = max(first, sort_key(after) + b"\0")
        if first > last:
            return Page((), await table.newest(), more=False)
        while True:
            before = await table.newest()
            found = {entry.key: entry for entry in await table.entries(first, last, limit + 1)}
            more = len(found) > limit
            end = sort_key(max(found)) if more else last
            seen = max((entry.revision for entry in found.values()), default=0)
            newest = await table.newest(at_least=seen)
            try:
                async for commits, _ in table.changes(number(before) + 1, number(newest)):
                    for event in chain.from_iterable(commits):
                        if event.value is None:
                            found.pop(event.key, None)
                        elif first <= sort_key(event.key) <= end:
                            found[event.key] = Entry(event.key, event.value, event.revision)
            except Compacted:  # too many commits since `before`
                continue
            if found or not more:
                entries = [found[key] for key in sorted(found)]
                return Page(tuple(entries[:limit]), newest, more or len(entries) > limit)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Finishes even if the calling task is cancelled. Raises ValueError for a key that has no UTF-8 form (a lone
        surrogate), and TooLarge for a key longer than DynamoDB allows."""
        commit = WaitingCommit(guards, operations, asyncio.get_running_loop().create_future())
        return await self._require_open().queue.submit(commit)

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event], None]:
        async with aclosing(self._require_open().watches.watch(prefix, revision)) as batches:
            async for events in batches:
                yield events

    def _require_open(self) -> _OpenTable:
        if self._opened is None:
            raise Unavailable("the store is not open")
        return self._opened


def create(options: StoreOptions) -> Store:
    return DynamoDbStore(options.access)


@dataclass(frozen=True, slots=True)
class _OpenTable:
    """The parts of an open store."""

    table: Table
    queue: TransactionQueue
    watches: Watches
