"""Servers that replicate their history through one store in memory, with real files and RPC ports."""

import asyncio
import sqlite3
from contextlib import AsyncExitStack, closing
from typing import TYPE_CHECKING, Any, Final

from aiohttp import web

from dkronpy.cluster.replication.history.history import ReplicatedHistory
from dkronpy.cluster.rpc.dialer import Dialer, open_session
from dkronpy.storage.history.contract import keep_whole_output
from tests.support.faults.store_faults import WITHIN
from tests.support.storage.memory_store import MemoryData, MemoryStore

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from dkronpy.storage.history.contract import OutputLimit

ERA: Final = "first/era"
KEY: Final = b"k" * 32
_TABLES: Final = ("execution", "external_run", "output", "job", "day", "figures", "act")


async def comes_true(holds: Callable[[], object]) -> None:
    async with asyncio.timeout(WITHIN):
        while not holds():  # noqa: ASYNC110 -- any part of a server may make it true
            await asyncio.sleep(0.005)


async def _work(stack: AsyncExitStack, history: ReplicatedHistory) -> None:
    """Run the history until the stack closes. Then raise its error, if it has ended by itself."""
    session = await stack.enter_async_context(open_session())
    running = asyncio.create_task(history.run(Dialer(session)))

    async def stop() -> None:
        running.cancel()
        await asyncio.wait([running])
        if not running.cancelled():
            running.result()

    stack.push_async_callback(stop)


class OnlyMember(ReplicatedHistory):
    """A history whose writes go through the log of a store of its own."""

    def __init__(self, path: Path, limit: OutputLimit) -> None:
        self._own_store, self._stack = MemoryStore(), AsyncExitStack()
        super().__init__(path, self._own_store, name="s1", output_limit=limit, peer_addresses=dict, keys=tuple)

    async def open(self) -> None:
        await self._own_store.open()
        await super().open()
        await self.begin_era(ERA)
        await _work(self._stack, self)

    async def close(self) -> None:
        await self._stack.aclose()
        await super().close()
        await self._own_store.close()


class Replica:
    """One server. It can be started again, on the same file."""

    def __init__(self, servers: Replicas, name: str) -> None:
        self.name = name
        self.path = servers.folder / name / "history.db"
        self.path.parent.mkdir()
        self.address = ""
        self.key = KEY
        self.limit: OutputLimit = keep_whole_output
        self._servers = servers
        self._stack = AsyncExitStack()

    async def start(self) -> None:
        """Open the history, which is then neither alone nor in an era."""
        self.store = MemoryStore(self._servers.data)
        await self.store.open()
        self._stack.push_async_callback(self.store.close)
        self.history = ReplicatedHistory(
            self.path,
            self.store,
            name=self.name,
            output_limit=lambda job: self.limit(job),
            peer_addresses=lambda: {
                name: one.address for name, one in self._servers.members.items() if one is not self
            },
            keys=lambda: [self.key],
        )
        await self.history.open()
        self._stack.push_async_callback(self.history.close)
        app = web.Application()
        app.add_routes(web.get(path, handler) for path, handler in self.history.handlers().items())
        runner = web.AppRunner(app, shutdown_timeout=0.01)
        await runner.setup()
        self._stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        self.address = f"127.0.0.1:{runner.addresses[0][1]}"
        await _work(self._stack, self.history)

    async def join(self, era: str = ERA) -> None:
        """Start as a member, and wait until the history is whole."""
        await self.start()
        self.history.follow_era(era)
        await comes_true(self.history.up_to_date.is_set)

    async def stop(self) -> None:
        self.address = ""
        await self._stack.aclose()

    def blobs(self) -> list[Path]:
        return list(self.path.parent.glob("history.db.blobs/*"))

    def contents(self) -> dict[str, list[Any]]:
        """Return the rows of the file's tables."""
        with closing(sqlite3.connect(self.path)) as connection:
            connection.execute("BEGIN")
            assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            return {table: sorted(connection.execute(f"SELECT * FROM {table}")) for table in _TABLES}


class Replicas:
    """The members of a store."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.data = MemoryData()
        self.members: dict[str, Replica] = {}

    def add(self) -> Replica:
        """Return a new member, which has not been started."""
        name = f"s{len(self.members) + 1}"
        self.members[name] = Replica(self, name)
        return self.members[name]

    async def alone(self) -> Replica:
        """Start a single server."""
        server = self.add()
        await server.start()
        await server.history.continue_alone()
        return server

    async def grown(self, count: int = 3) -> list[Replica]:
        """Start a single server, and let others join it."""
        await (await self.alone()).history.begin_era(ERA)
        for _ in range(count - 1):
            await self.add().join()
        return list(self.members.values())

    def log(self) -> list[bytes]:
        """Return the entries of the log that are in the store."""
        return [entry.value for key, entry in self.data.entries.items() if "/log/" in key]

    async def same(self) -> dict[str, list[Any]]:
        """Check that the files of the running servers have the same contents, and return them."""
        running = [server for server in self.members.values() if server.address]
        for server in running:
            await server.history.catch_up()
        first, *others = (server.contents() for server in running)
        for other in others:
            assert other == first
        return first

    async def stop(self) -> None:
        async with AsyncExitStack() as stack:
            for server in self.members.values():
                stack.push_async_callback(server.stop)
