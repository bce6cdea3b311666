"""A server's image of the store in ZooKeeper, kept up to date from the log."""

from __future__ import annotations

import asyncio
import itertools
import logging
from bisect import bisect_right
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from kazoo import exceptions
from kazoo.protocol import serialization as zk

from dkronpy.storage.store.contract import Compacted, Entry, Page, Unavailable
from dkronpy.storage.store.zookeeper.tree import (
    CONFIRMATION,
    LOG,
    LOG_NODES,
    ROOT,
    SHARDS,
    Batch,
    Image,
    decode_batch,
    founding,
    key_named,
    key_path,
    log_path,
    read_node,
)

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Generator, Sequence

    from kazoo.security import ACL

    from dkronpy.storage.store.watches import Commit
    from dkronpy.storage.store.zookeeper.session import Session

log = logging.getLogger(__name__)

_STEPS: Final = 4
"""The most batches read one by one. A server that is further behind reads many at once."""
_AT_ONCE: Final = 100
"""The number of batches that a watch gets at once."""


class Replica:
    """Reads through `session` and creates nodes with the access control lists `acl`. It calls `applied` for each new
    batch, with its first revision. It is the change log for the watches."""

    def __init__(self, session: Session, acl: Sequence[ACL], applied: Callable[[int, Batch], None]) -> None:
        self._session = session
        self._acl = acl
        self._applied = applied
        self._image: Image | None = None
        self._updating: asyncio.Task[None] | None = None
        self._next_update: asyncio.Task[None] | None = None
        self._ahead: asyncio.Task[None] | None = None
        self._news = asyncio.Event()
        """Set when a batch was applied, or when there may be a new one."""
        self._watcher = session.watcher(self._news.set)
        self._listeners: dict[int, list[Commit]] = {}
        self._last_applied = 0
        """The newest batch that was applied, perhaps by an earlier image."""

    async def open(self) -> None:
        """Read the store, or create it if there is none. Raises Unavailable."""
        for _ in range(3):
            top, chain = await self._session.read([ROOT, LOG])
            if chain is not None:
                await self.catch_up()
                return
            failed = await self._session.commit(founding(self._acl, root=top is None))
            if failed is not None and not isinstance(failed[1], exceptions.NodeExistsError):
                raise Unavailable(f"can't create {ROOT} in ZooKeeper: {type(failed[1]).__name__}")
        raise Unavailable(f"{ROOT} in ZooKeeper is incomplete: delete it, then restore a backup")

    async def close(self) -> None:
        """Stop the updates under way."""
        updates = [update for update in (self._updating, self._next_update, self._ahead) if update is not None]
        for update in updates:
            update.cancel()
        await asyncio.gather(*updates, return_exceptions=True)

    async def image(self) -> Image:
        """Return the image. It may be out of date: `catch_up` updates it."""
        if self._image is None:
            await self.catch_up()
        assert self._image is not None, "it was just read"
        return self._image

    async def catch_up(self) -> None:
        """Wait until the image has every commit that any server answered before this call. Raises Unavailable."""
        if self._next_update is None:  # calls during an update share the next one
            self._next_update = asyncio.create_task(self._update_after(self._updating))
            self._next_update.add_done_callback(
                lambda done: done.cancelled() or done.exception()
            )  # in case no caller waits
        await asyncio.shield(self._next_update)

    async def learn(self, keys: Sequence[str]) -> None:
        """Read the revisions of keys that the image does not know."""
        image = await self.image()
        for key, data in zip(keys, await self._session.read(list(map(key_path, keys))), strict=True):
            if data is not None:
                image.learn(key, read_node(data)[0])
        await self.update()  # some may be newer than the image

    def advance(self, first: int, data: bytes) -> None:
        """Apply a batch if it is the next one."""
        if self._image is not None and self._image.next == first:
            self._publish(first, self._image.apply(first, data))

    def spoiled(self, why: str) -> Unavailable:
        """Drop the image because it differs from ZooKeeper, and return the error to raise."""
        log.error("%s in ZooKeeper differs from its log, reading all of it again: %s", ROOT, why)
        self._image = None
        return Unavailable(f"something else has changed {ROOT} in ZooKeeper: {why}")

    async def get(self, key: str) -> Entry | None:
        """Return the newest value."""
        await self.catch_up()
        [data] = await self._session.read([key_path(key)])
        if data is None:
            return None
        entry = _entry(key, data)
        if self._image is not None:
            self._image.learn(key, entry.revision)
        return entry

    async def page(self, prefix: str, after: str, limit: int) -> Page:
        """Implement `Store.list`. Nodes are read one by one, some perhaps before a commit and some after it. Changes
        that arrive through the log in the meantime replace what was read."""
        await self.catch_up()
        image = await self.image()
        entries: dict[str, Entry] = {}
        with self._listening() as arrived:
            while True:
                keys, more = image.page(prefix, after, limit)
                missing = [key for key in keys if key not in entries]
                if not missing:
                    return Page(tuple(entries[key] for key in keys), image.position, more)
                for key, data in zip(missing, await self._session.read(list(map(key_path, missing))), strict=True):
                    if data is not None:
                        entries[key] = _entry(key, data)
                        image.learn(key, entries[key].revision)
                await self.update()  # now the image is as new as what was read
                if self._image is not image:
                    raise Unavailable("too much has changed in ZooKeeper while keys were listed")
                changed = {event.key: event for commit in arrived for event in commit}
                for key in missing:
                    if key not in entries and key not in changed:
                        raise self.spoiled(f"{key} is missing")
                for key, event in changed.items():
                    entries.pop(key, None)
                    if event.value is not None:
                        entries[key] = Entry(key, event.value, event.revision)

    async def after(self, revision: int) -> Sequence[Commit]:
        """Implement `ChangeLog.after`."""
        await self.update()
        if (await self.image()).position <= revision:
            return ()
        batches = await self._batches(revision, _AT_ONCE)
        if not batches or batches[0][0] > revision + 1:
            raise Compacted(f"changes after revision {revision} are no longer kept")
        events = [commit for first, data in batches for commit in decode_batch(data).events(first)]
        return [commit for commit in events if commit and commit[0].revision > revision]

    async def follow(self, revision: int) -> AsyncGenerator[Sequence[Commit]]:
        """Implement `ChangeLog.follow`."""
        with self._listening() as arrived:
            while True:
                self._news.clear()
                commits = [commit for commit in arrived if commit[0].revision > revision]
                arrived.clear()
                if not commits or commits[0][0].revision > revision + 1:
                    commits = await self.after(revision)
                if commits:
                    yield commits
                    revision = commits[-1][0].revision
                else:
                    await self._news.wait()

    @contextmanager
    def _listening(self) -> Generator[list[Commit]]:
        """Return a list that collects new commits inside the `with` block."""
        commits: list[Commit] = []
        self._listeners[id(commits)] = commits
        try:
            yield commits
        finally:
            del self._listeners[id(commits)]

    async def _update_after(self, previous: asyncio.Task[None] | None) -> None:
        if previous is not None:
            await asyncio.wait([previous])
        self._updating, self._next_update = self._next_update, None
        await self.update(newest=True)

    async def update(self, *, newest: bool = False) -> None:
        """Apply the log's new batches, and set a watch for the next one. With `newest`, that includes everything that
        any server answered before."""
        for count in itertools.count():
            while self._image is None:
                await self._load()
            image = self._image
            # The order matters: if the newest batch exists after its successor did not, it was the newest.
            requests = zk.Exists(log_path(image.next), self._watcher), zk.Exists(log_path(image.tail), None)
            *_, successor, tail = await self._session.ask(*([CONFIRMATION] if newest and not count else []), *requests)
            if successor is not None and count < _STEPS:
                await self.step()
            elif successor is not None:  # stop at the current end: other servers may never stop writing
                batches = await self._batches(image.position)
                for first, data in batches:
                    self.advance(first, data)
                if batches and batches[-1][0] <= image.tail:
                    self._news.set()  # no watch was set
                    return
            elif tail is not None:
                return
            elif self._image is image:
                log.warning("this server is too far behind ZooKeeper's log, reading the whole store again")
                self._image = None

    async def step(self) -> None:
        """Apply the next batch, if there is one."""
        first = (await self.image()).next
        [data] = await self._session.read([log_path(first)])
        if data is not None:
            self.advance(first, data)

    def read_ahead(self) -> None:
        """Begin a `step`, for a later `reach`."""
        if self._ahead is None or self._ahead.done():
            self._ahead = asyncio.create_task(self.step())
            self._ahead.add_done_callback(lambda done: done.cancelled() or done.exception())  # `reach` tries again

    async def reach(self, first: int) -> None:
        """Apply the batch that begins with this revision. It exists, and the image has all before it."""
        if self._ahead is not None and not self._ahead.done():
            await asyncio.wait([self._ahead])
        if (await self.image()).next <= first:
            await self.step()

    async def _load(self) -> None:
        """Read all keys without their values. The log has the changes made in the meantime."""
        batches = await self._batches(0)
        folders = await self._session.children(*SHARDS)
        if self._image is not None or not batches:  # another task has loaded it, or all batches were trimmed meanwhile
            return
        self._image = image = Image()
        for first, data in batches:
            batch = image.apply(first, data)
            if first > self._last_applied > 0:
                self._publish(first, batch)
        self._last_applied = image.tail
        image.fill(key_named(name) for names in folders for name in names)

    async def _batches(self, revision: int, most: int = LOG_NODES) -> list[tuple[int, bytes]]:
        """Return the oldest batches (first revision, data) that reach beyond `revision`, without a gap."""
        [names] = await self._session.children(LOG)
        firsts = sorted(map(int, names))
        start = max(bisect_right(firsts, revision + 1) - 1, 0)
        firsts = firsts[start : start + most]
        batches: list[tuple[int, bytes]] = []
        for first, data in zip(firsts, await self._session.read(list(map(log_path, firsts))), strict=True):
            if data is None:  # it was trimmed, and all batches before it
                batches.clear()
            else:
                batches.append((first, data))
        return batches

    def _publish(self, first: int, batch: Batch) -> None:
        self._last_applied = first
        self._applied(first, batch)
        for commits in self._listeners.values():
            commits += (commit for commit in batch.events(first) if commit)
        self._news.set()


def _entry(key: str, data: bytes) -> Entry:
    revision, value = read_node(data)
    return Entry(key, value, revision)
