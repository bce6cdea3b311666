"""The store in ZooKeeper 3.6 or later, shared by several servers.

A commit is one transaction that appends the changes to a log and writes the keys. It succeeds only if no other server
has appended since. So guards are compared with this server's image of the keys at the end of the log that it knows
(`tree.py` explains why that is enough). Waiting commits share a transaction. A majority confirms each read, so it
includes everything that any server was answered before.
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import aclosing
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kazoo.security import CREATOR_ALL_ACL, OPEN_ACL_UNSAFE

from dkronpy.storage.store.connections import failing, split_machines, tls_context
from dkronpy.storage.store.contract import Store, TooLarge, Unavailable, check_size
from dkronpy.storage.store.watches import Watches
from dkronpy.storage.store.zookeeper.replica import Replica
from dkronpy.storage.store.zookeeper.session import PORT, Lost, Session
from dkronpy.storage.store.zookeeper.tree import MAX_REQUEST, weight
from dkronpy.storage.store.zookeeper.writer import LogWriter
from dkronpy.util.tls.outgoing import renewed_context

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Sequence

    from dkronpy.storage.store.contract import Entry, Event, Guard, Operation, Page, StoreAccess, StoreOptions

log = logging.getLogger(__name__)

_AGAIN: Final = 0.2
"""Seconds between tries to read the store when it is opened."""


@dataclass(frozen=True, slots=True)
class _OpenSession:
    """The parts of an open store."""

    session: Session
    replica: Replica
    writer: LogWriter
    watches: Watches


class ZooKeeperStore(Store):
    """Connects to the ensemble whose members are `machines`: `host:port`, or `https://host:port` for TLS.

    If a member fails, the store uses the next one. A commit takes at most about `timeout` seconds unless it waits for
    others, a read a few times that. A watch that can't resume for `patience` seconds ends with Unavailable. With a
    user, only that user can access the nodes that the store creates (scheme `digest`).
    """

    def __init__(self, access: StoreAccess) -> None:
        """Raises ValueError for an invalid address."""
        self._addresses, self._tls = split_machines(access, "ZooKeeper", PORT)
        if access.password and not access.user:
            raise ValueError("ZooKeeper needs a user for the password: add backend-username")
        self._login = f"{access.user}:{access.password}" if access.user else None
        self._access = access
        self._opened: _OpenSession | None = None

    async def open(self) -> None:
        tls = tls_context("ZooKeeper", self._access, renewed_context) if self._tls else None
        acl = OPEN_ACL_UNSAFE if self._login is None else CREATOR_ALL_ACL
        session = Session(self._addresses, tls=tls, login=self._login, seconds=self._access.timeout)
        await session.open()
        writer = LogWriter(session, acl, self._access.timeout)
        replica = Replica(session, acl, writer.applied)
        try:
            await self._read(replica)
        except BaseException:
            await replica.close()
            await session.close()
            raise
        self._opened = _OpenSession(session, replica, writer, Watches(replica, self._access.patience))

    async def _read(self, replica: Replica) -> None:
        """Read the store, and retry if a slow machine loses a request."""
        end = time.monotonic() + self._access.patience
        while True:
            try:
                await replica.open()
            except Lost as error:
                if time.monotonic() > end:
                    raise
                log.info("can't read the store in ZooKeeper yet, retrying: %s", error)
                await asyncio.sleep(_AGAIN)
            else:
                return

    async def close(self) -> None:
        parts, self._opened = self._opened, None
        if parts is None:
            return
        await parts.writer.close()
        await parts.watches.close(parts.writer.newest, self._access.timeout)
        await parts.replica.close()
        await parts.session.close()

    async def get(self, key: str) -> Entry | None:
        return await self._require_open().replica.get(key)

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        return await self._require_open().replica.page(prefix, after, limit)

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event], None]:
        async with aclosing(self._require_open().watches.watch(prefix, revision)) as watch:
            async for events in watch:
                yield events

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Finishes even if the calling task is cancelled. Raises ValueError for a key that has no UTF-8 form (a lone
        surrogate)."""
        check_size(guards, operations)
        if (size := weight(operations)) > MAX_REQUEST:
            raise TooLarge(
                f"ZooKeeper accepts at most {MAX_REQUEST} bytes at once; this commit has {size} with its paths"
            )
        parts = self._require_open()
        return await parts.writer.commit(parts.replica, guards, operations)

    async def failing_members(self) -> dict[str, str]:
        """Only knows the members in the settings, because ZooKeeper's own list often lacks their ports for clients."""
        session = self._require_open().session
        return await failing(self._addresses, session.trouble_at) if len(self._addresses) > 1 else {}

    def _require_open(self) -> _OpenSession:
        if self._opened is None:
            raise Unavailable("the store is not open")
        return self._opened


def create(options: StoreOptions) -> Store:
    return ZooKeeperStore(options.access)
