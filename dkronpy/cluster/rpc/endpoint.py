"""Declares a service of the RPC port once, for the nodes that offer the service and for the nodes that call it.

Each connection to a service is a channel: an authenticated WebSocket that carries typed messages (see `channel.py`).
In all methods, `name` is the name of this node, and `keys` returns the cluster's encryption keys."""

from __future__ import annotations

import asyncio
import inspect
import logging
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

from aiohttp import web

from dkronpy.cluster.rpc import channel as channels
from dkronpy.cluster.rpc.channel import MAX_FRAME_BYTES, ChannelError, KeyProvider, RpcChannel, message_stream
from dkronpy.cluster.rpc.dialer import Dialer, WrongPeerError
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.values.units import TimeNs

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class RpcEndpoint:
    """A path of the RPC port, and the types of the messages that the caller and the called node send there."""

    path: str
    request_type: Any
    response_type: Any
    max_frame_bytes: int = MAX_FRAME_BYTES
    heartbeat_seconds: float | None = None
    """The interval of WebSocket pings, with which a long-lived connection detects a dead peer."""

    @property
    def _kind(self) -> str:
        """The service's name in the handshake, which keeps a handshake from being relayed to another service."""
        return self.path.rpartition("/")[2]

    def channel_handler(
        self,
        name: str,
        keys: KeyProvider,
        serve: Callable[[RpcChannel[Any]], Awaitable[None]],
        *,
        on_unknown_key: Callable[[str, str], object] | None = None,
        on_end: Callable[[Exception], None] | None = None,
        clock: Callable[[], TimeNs] = time.time_ns,
    ) -> Handler:
        """Return an aiohttp handler that authenticates each caller and passes the channel to `serve`.

        `on_unknown_key` gets the claimed name and the host of a caller whose key this node lacks. `on_end` gets the
        error that ended a connection, which is otherwise logged for debugging."""

        async def accept(socket: web.WebSocketResponse) -> None:
            host, *_ = socket.get_extra_info("peername") or ["an unknown address"]
            try:
                await serve(await channels.server_handshake(socket, self._kind, name, keys, self.request_type, clock))
            except (ChannelError, OSError) as error:  # A caller that simply hangs up causes a ChannelError too.
                if isinstance(error, channels.UnknownKeyError) and on_unknown_key is not None:
                    on_unknown_key(error.claimed_name, host)
                elif on_end is not None:
                    on_end(error)
                else:
                    log.debug("a connection to %s has ended: %r", self.path, error)

        return websocket_handler(accept, max_msg_size=self.max_frame_bytes, heartbeat=self.heartbeat_seconds)

    def request_handler(
        self,
        name: str,
        keys: KeyProvider,
        respond: Callable[[Any], object],
        *,
        timeout_seconds: float | None = None,
        on_unknown_key: Callable[[str, str], object] | None = None,
    ) -> Handler:
        """Return an aiohttp handler that answers each request with the result of `respond`, which may be a coroutine
        function. The connection is closed `timeout_seconds` after the handshake."""

        async def serve(channel: RpcChannel[Any]) -> None:
            async with asyncio.timeout(timeout_seconds), message_stream(channel) as requests:
                async for request in requests:
                    response = respond(request)
                    channel.send(await response if inspect.isawaitable(response) else response)

        return self.channel_handler(name, keys, serve, on_unknown_key=on_unknown_key)

    @asynccontextmanager
    async def connect(
        self,
        dialer: Dialer,
        name: str,
        keys: KeyProvider,
        address: str,
        peer: str | None = None,
        timeout_seconds: float | None = None,
    ) -> AsyncGenerator[RpcChannel[Any]]:
        """Open a channel to `address`, and check that the node there is named `peer`. The timeout only applies until
        the handshake is done. Raises ChannelError, ClientError or OSError."""
        opening = dialer.connect(
            address, self.path, max_frame_bytes=self.max_frame_bytes, heartbeat_seconds=self.heartbeat_seconds
        )
        async with asyncio.timeout(timeout_seconds) as timeout, opening as socket:
            channel = await channels.client_handshake(socket, self._kind, name, keys, self.response_type)
            if peer is not None and channel.peer != peer:
                raise WrongPeerError(f"{address} is {channel.peer}, not {peer}")
            timeout.reschedule(None)
            yield channel

    async def call(
        self, dialer: Dialer, name: str, keys: KeyProvider, peer: str | None, address: str, request: object = None
    ) -> Any:
        """Send one request to the node named `peer`, and return the response. Raises the same errors as `connect`."""
        async with self.connect(dialer, name, keys, address, peer) as channel:
            channel.send(request)
            async with message_stream(channel) as responses:
                return await anext(responses)
