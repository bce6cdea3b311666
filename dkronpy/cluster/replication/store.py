"""A store that moves between SQLite and etcd while it is in use."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.replication.files import Membership, Stage
from dkronpy.storage.store.contract import (
    Compacted,
    Conflict,
    Delete,
    Entry,
    Event,
    Guard,
    Operation,
    Page,
    Put,
    Store,
    Unavailable,
    batches,
)

_SPAN: Final = 1 << 40
"""More revisions than one store ever has."""
_MOVED: Final = "the store has moved"


def first_revision(membership: Membership) -> int:
    """Return what to add to the revisions of a cluster's store. So they grow with each move, as the contract demands,
    and are the same on all servers."""
    return (2 * membership.generation + (membership.stage is Stage.MEMBER)) * _SPAN


@dataclass(frozen=True)
class Copy:
    """A complete copy of a store."""

    until: int
    """The revision of the last commit to the original."""
    revisions: Mapping[str, int]
    """The revision of each key in the copy."""


class MovableStore(Store):
    """Passes calls on to the store that it was last given. They wait for the first one. A watch ends with Compacted
    when the store moves, and a guard from before does not hold unless it is carried over."""

    def __init__(self) -> None:
        self._store: Store | None = None
        self._base = 0
        self._carried: dict[Guard, Guard] = {}
        self._placed = asyncio.Event()
        self._writable = asyncio.Event()

    @property
    def placed(self) -> bool:
        return self._store is not None

    def place(self, store: Store | None, base: int = 0) -> Store | None:
        """Use an open store from now on, and add `base` to its revisions. Return the one before, to be closed."""
        before, self._store, self._base = self._store, store, base
        self._carried = {}
        if store is not None:
            self.max_parts = store.max_parts
            self._placed.set()
            self._writable.set()
        return before

    def carry_over(self, guards: Iterable[Guard], copy: Copy) -> None:
        """Let guards that held in the original hold in its copy, which was just placed, until their keys change."""
        self._carried = {guard: Guard(guard.key, copy.revisions[guard.key]) for guard in guards if guard.revision}

    async def open(self) -> None:
        """Do nothing: see `place`."""

    async def close(self) -> None:
        if (store := self.place(None)) is not None:
            await store.close()

    async def get(self, key: str) -> Entry | None:
        store, base = await self._current()
        return _raised(await store.get(key), base)

    async def get_all(self, keys: Sequence[str]) -> Sequence[Entry | None]:
        store, base = await self._current()
        return [_raised(entry, base) for entry in await store.get_all(keys)]

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        store, base = await self._current()
        page = await store.list(prefix, after=after, limit=limit)
        if not base:
            return page
        entries = tuple([Entry(entry.key, entry.value, entry.revision + base) for entry in page.entries])
        return Page(entries, page.revision + base, page.more)

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event]]:
        store, base = await self._current()
        if not 0 <= revision - base < _SPAN:
            raise Compacted(_MOVED)
        try:
            async for events in store.watch(prefix, revision - base):
                if store is not self._store:
                    break
                yield [Event(event.key, event.value, event.revision + base) for event in events] if base else events
        except Unavailable:
            if store is self._store or self._store is None:
                raise
        raise Compacted(_MOVED)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        while not self._writable.is_set():
            await self._writable.wait()
        store, base = await self._current()
        if base:
            guards = [self._carried.get(guard) or _lowered(guard, base) for guard in guards]
        return await store.commit(guards, operations) + base

    async def _current(self) -> tuple[Store, int]:
        await self._placed.wait()
        if self._store is None:
            raise Unavailable("this server has no store until it has joined the other servers")
        return self._store, self._base

    @asynccontextmanager
    async def copied_to(self, target: Store, mark: str, progress: Callable[[int], None]) -> AsyncGenerator[Copy]:
        """Copy all keys from SQLite to an empty store. Commits go on meanwhile, and only wait during the last step and
        the block, in which both stores have the same content. The last commits put and delete the unused key `mark`, so
        a watch that has shown them is complete. `progress` gets the number of keys so far, page by page. Raises
        StoreError."""
        source, base = await self._current()
        changed: dict[str, bytes | None] = {}
        revisions: dict[str, int] = {}

        async def follow(revision: int) -> None:
            async for events in source.watch("", revision):
                changed.update({event.key: event.value for event in events})
                if any(event.key == mark and event.value is None for event in events):
                    return

        async def copy_changes() -> None:
            pairs = [*changed.items()]
            changed.clear()
            revisions.update(await write_all(target, pairs))

        page = await source.list("")
        following = asyncio.create_task(follow(page.revision))
        try:
            while True:
                revisions.update(await write_all(target, [(entry.key, entry.value) for entry in page.entries]))
                progress(len(revisions))
                if not page.more:
                    break
                page = await source.list("", after=page.entries[-1].key)
            await copy_changes()
            self._writable.clear()
            await source.commit([], [Put(mark, b"")])  # SQLite commits in order, so all others are before this one
            until = await source.commit([], [Delete(mark)])
            await following
            await copy_changes()
            yield Copy(until + base, revisions)
        finally:
            self._writable.set()
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)


async def write_all(store: Store, pairs: Iterable[tuple[str, bytes | None]]) -> dict[str, int]:
    """Put these values, and delete the keys with None. Return the revision of each key. Raises StoreError."""
    commits = batches([Delete(key) if value is None else Put(key, value) for key, value in pairs])
    outcomes = await asyncio.gather(*(store.commit([], batch) for batch in commits), return_exceptions=True)
    revisions: dict[str, int] = {}
    for batch, outcome in zip(commits, outcomes, strict=True):
        if isinstance(outcome, BaseException):
            raise outcome
        revisions |= {operation.key: outcome for operation in batch}
    return revisions


def _raised(entry: Entry | None, base: int) -> Entry | None:
    return None if entry is None else Entry(entry.key, entry.value, entry.revision + base)


def _lowered(guard: Guard, base: int) -> Guard:
    if guard.revision == 0:
        return guard
    if not 0 < guard.revision - base < _SPAN:
        raise Conflict(guard.key)
    return Guard(guard.key, guard.revision - base)
