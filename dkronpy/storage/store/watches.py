"""Watches, and the changes that they read."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from contextlib import aclosing, suppress
from copy import copy
from typing import TYPE_CHECKING, Protocol, TypeAlias

from dkronpy.storage.store.connections import Retry
from dkronpy.storage.store.contract import Compacted, Event, StoreError, Unavailable

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Iterable, Sequence

log = logging.getLogger(__name__)

# ---- A store's recent changes in memory, and the watches that read them.

RECENT_BYTES = 8 << 20
"""The estimated bytes of changes kept for watches that start or resume."""
MAX_BEHIND = 100_000
"""The most events kept for a slow watch. A watch that falls further behind ends."""

_EVENT_BYTES = 250
"""The estimated bytes of an event without its key and value."""


class _Reader:
    """A watch that has read everything up to `position`."""

    __slots__ = ("position", "wake")

    def __init__(self, position: int) -> None:
        self.position = position
        self.wake = asyncio.Event()


class ChangeFeed:
    """The last commits in order, shared by all watches. A watch only remembers the revision that it has read, and
    publishing never waits for one. For use from one event loop."""

    def __init__(self, revision: int) -> None:
        """`revision` is the store's newest. Earlier changes can't be watched."""
        self._newest = revision
        self._forgotten = revision
        self._commits: deque[tuple[Event, ...]] = deque()
        self._sizes: deque[int] = deque()
        """The estimated bytes of each of these commits."""
        self._events = 0
        self._bytes = 0
        self._readers: dict[_Reader, None] = {}  # not a set: watches wake in the order in which they started
        self._end: StoreError | None = None

    @property
    def newest(self) -> int:
        """The revision up to which everything was published."""
        return self._newest

    def reaches(self, revision: int) -> bool:
        """Return whether everything after `revision` is still kept."""
        return revision >= self._forgotten

    def publish(self, commits: Iterable[tuple[Event, ...]]) -> None:
        """Add commits, each with at least one event, in the order of their revisions."""
        for events in commits:
            self._commits.append(events)
            self._events += len(events)
            self._sizes.append(size := _size(events))
            self._bytes += size
            self._newest = events[0].revision
        self._forget()
        self._wake()

    def close(self, error: StoreError | None = None) -> None:
        """End every watch once it has read what was published. The watches then raise `error`, by default Unavailable
        because the store is closed."""
        self._end = self._end or error or Unavailable("the store is closed")
        self._wake()

    async def reach(self, revision: int) -> None:
        """Wait until everything up to `revision` is published, or the feed ends."""
        reader = _Reader(revision)
        self._readers[reader] = None
        try:
            while self._newest < revision and self._end is None:
                reader.wake.clear()
                await reader.wake.wait()
        finally:
            del self._readers[reader]

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event], None]:
        """Implement `Store.watch`."""
        reader = _Reader(revision)
        self._readers[reader] = None
        try:
            while True:
                if not self.reaches(reader.position):
                    raise Compacted(f"changes after revision {reader.position} are no longer kept")
                if events := self._read(reader, prefix):
                    yield events
                elif self._end is not None:
                    raise copy(self._end)  # each waiting task needs its own copy
                else:
                    reader.wake.clear()
                    await reader.wake.wait()
        finally:
            del self._readers[reader]

    def _read(self, reader: _Reader, prefix: str) -> list[Event]:
        newer: list[tuple[Event, ...]] = []
        for events in reversed(self._commits):  # newest first: only new changes cost time
            if events[0].revision <= reader.position:
                break
            newer.append(events)
        reader.position = max(reader.position, self._newest)
        return [event for events in reversed(newer) for event in events if event.key.startswith(prefix)]

    def _forget(self) -> None:
        slowest = min((reader.position for reader in self._readers), default=self._newest)
        while self._events > MAX_BEHIND or (
            self._bytes > RECENT_BYTES and self._commits and self._commits[0][0].revision <= slowest
        ):
            events = self._commits.popleft()
            self._events -= len(events)
            self._bytes -= self._sizes.popleft()
            self._forgotten = events[0].revision

    def _wake(self) -> None:
        for reader in self._readers:
            reader.wake.set()


def _size(events: Iterable[Event]) -> int:
    return sum([_EVENT_BYTES + len(event.key) + len(event.value or b"") for event in events])


# ---- Watches of a store that several processes write. All watches of one connection share one reader of the changes.

Commit: TypeAlias = tuple[Event, ...]
"""The changes of one commit, at least one."""


class ChangeLog(Protocol):
    """The changes that a store keeps."""

    async def after(self, revision: int) -> Sequence[Commit]:
        """Return the first commits after `revision`, in order; none if it is the newest. Raises Compacted,
        Unavailable."""
        ...

    def follow(self, revision: int) -> AsyncGenerator[Sequence[Commit]]:
        """Yield the commits after `revision` as they arrive, until the connection breaks. An empty list now and then
        shows that the store still answers. Raises Compacted, Unavailable."""
        ...


class Watches:
    """Serves watches from `changes`. Their shared reader starts with the first watch. If it can't resume for `patience`
    seconds, the watches end with Unavailable."""

    def __init__(self, changes: ChangeLog, patience: float) -> None:
        self._log = changes
        self._patience = patience
        self._feed: ChangeFeed | None = None
        self._following: asyncio.Task[None] | None = None
        self._starting = 0
        """The number of watches that have not joined the feed yet."""
        self._joined = asyncio.Event()
        self._joined.set()
        self._closing = asyncio.Event()

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event], None]:
        """Implement `Store.watch`: read older changes from the log, then join the feed."""
        self._starting += 1
        self._joined.clear()
        try:
            position = revision
            retry = Retry(self._patience, self._closing)
            while True:
                try:
                    commits = await self._log.after(position)
                except Unavailable as error:
                    await retry.failed(error)
                    continue
                retry.succeeded()
                if commits:
                    position = commits[-1][0].revision
                    if events := [event for events in commits for event in events if event.key.startswith(prefix)]:
                        yield events
                elif (feed := self._follow(position)).reaches(position):
                    break
        finally:
            self._starting -= 1
            if not self._starting:
                self._joined.set()
        async with aclosing(feed.watch(prefix, position)) as watch:
            async for events in watch:
                yield events

    async def close(self, revision: int, seconds: float) -> None:
        """End every watch, after delivering everything up to `revision` if that takes at most `seconds`."""
        with suppress(TimeoutError):  # a caller does not read its watch, or the store is unavailable
            async with asyncio.timeout(seconds):
                await self._joined.wait()
                if self._feed is not None:
                    await self._feed.reach(revision)
        self._closing.set()
        if self._following is not None and self._feed is not None:
            self._feed.close()
            self._following.cancel()
            await asyncio.gather(self._following, return_exceptions=True)

    def _follow(self, position: int) -> ChangeFeed:
        """Return the feed. If there is none, start one after `position`."""
        if self._closing.is_set():
            raise Unavailable("the store is closed")
        if self._feed is None:
            self._feed = feed = ChangeFeed(position)
            self._following = asyncio.create_task(self._run(feed))
        return self._feed

    async def _run(self, feed: ChangeFeed) -> None:
        retry = Retry(self._patience, self._closing)
        try:
            while True:
                try:
                    async with aclosing(self._log.follow(feed.newest)) as stream:
                        async for commits in stream:
                            retry.succeeded()
                            if commits:
                                feed.publish(commits)
                except Unavailable as error:
                    await retry.failed(error)
        except StoreError as error:
            feed.close(error)
        except Exception as error:
            log.exception("the store's changes can't be read")
            feed.close(Unavailable(f"the store's changes can't be read: {error}"))
        finally:
            feed.close(Unavailable("the store's changes are no longer read"))  # a library cancelled this task
            self._feed = None  # the next watch starts a new feed
