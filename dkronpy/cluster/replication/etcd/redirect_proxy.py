"""Reconnects etcd's members after all of them have moved to new addresses, as Kubernetes pods do.

etcd can only record a new address while it has a quorum, but looks for its peers at their old addresses. Until the new
addresses are recorded, etcd therefore connects through this proxy, which redirects the connections. TLS passes through
unchanged. etcd uses no proxy for loopback addresses."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from urllib.parse import urlsplit

from dkronpy.util.tasks import cancel_and_wait

log = logging.getLogger(__name__)


class RedirectProxy:
    """An HTTP proxy on loopback. `routes` returns the URL to connect to for each URL that etcd may ask for."""

    def __init__(self, routes: Callable[[], Mapping[str, str]]) -> None:
        self._routes = routes
        self._server: asyncio.Server | None = None
        self._tunnels: set[asyncio.Task[None]] = set()
        self.url = ""
        """The URL to start etcd with, or an empty string if etcd should use no proxy."""

    async def open(self) -> None:
        if self._server is None:
            self._server = await asyncio.start_server(self._on_connection, "127.0.0.1", 0)
        self.url = f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    def retire(self) -> None:
        """Keep serving the running etcd, but let etcd's next start go without the proxy."""
        self.url = ""

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
            self._server = None
            self.url = ""
        await cancel_and_wait(*self._tunnels)

    def _on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tunnel = asyncio.create_task(self._tunnel(reader, writer))
        self._tunnels.add(tunnel)
        tunnel.add_done_callback(self._tunnels.discard)
        tunnel.add_done_callback(lambda _: writer.close())

    async def _tunnel(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(5):
                # CONNECT HOST:PORT HTTP/1.1
                requested_address = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
                target = urlsplit(self._routes()[f"https://{requested_address}"])
                target_reader, target_writer = await asyncio.open_connection(target.hostname, target.port)
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            await asyncio.gather(_pipe(reader, target_writer), _pipe(target_reader, writer))
        except (OSError, EOFError, LookupError, ValueError, asyncio.LimitOverrunError) as error:
            log.debug("a detour to another member has ended: %r", error)


async def _pipe(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while (data := await reader.read(1 << 16)) and not writer.is_closing():
            writer.write(data)
            await writer.drain()
    finally:
        writer.close()
