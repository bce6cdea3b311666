"""Connects to the RPC ports of other nodes, over TLS if this node has a certificate."""

import asyncio
import logging
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import aiohttp
from aiohttp import ClientError, ClientSession, ClientWebSocketResponse, WSServerHandshakeError

from dkronpy.cluster.rpc.app import NO_CERTIFICATE_STATUS
from dkronpy.cluster.rpc.channel import ChannelError
from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.net.peers import reaches_other_user
from dkronpy.util.tls.outgoing import explain_connection_error

if TYPE_CHECKING:
    from dkronpy.cluster.rpc.certificates import RpcTls

log = logging.getLogger(__name__)

CLOSE_TIMEOUT = aiohttp.ClientWSTimeout(ws_close=1.0)

Dial = Callable[[str, ssl.SSLContext | bool], Awaitable[ClientWebSocketResponse]]
"""A function that opens a WebSocket, given the URL scheme and the TLS context."""


class WrongPeerError(ChannelError):
    """The address belongs to a different node of the cluster than expected."""


def open_session() -> ClientSession:
    """Return a session for a Dialer, without aiohttp's limit of 100 connections: a leader needs one to every node."""
    return ClientSession(connector=aiohttp.TCPConnector(limit=0))


@asynccontextmanager
async def rpc_timeout(seconds: float) -> AsyncGenerator[None]:
    """Limit the time of an RPC, and turn its failures into a ConnectionError with a message for users."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except (ChannelError, ClientError, OSError) as error:
        raise ConnectionError(str(error) or f"no answer within {seconds:.0f} s") from error


class Dialer:
    """Opens WebSockets to other nodes. Nothing else may use `session`. With `own_user_only`, it refuses ports that
    another user of this machine has taken."""

    def __init__(self, session: ClientSession, tls: RpcTls | None = None, *, own_user_only: bool = False) -> None:
        self._session = session
        self._tls = tls
        self._own_user_only = own_user_only
        self._plaintext_addresses: set[str] = set()
        """Addresses that were last reached without TLS although this node has a certificate."""

    @asynccontextmanager
    async def connect(
        self, address: str, path: str, *, max_frame_bytes: int, heartbeat_seconds: float | None = None
    ) -> AsyncGenerator[ClientWebSocketResponse]:
        """Open a WebSocket to `path` at `host:port`. With `heartbeat_seconds`, send pings at this interval, and close
        if one is not answered within half of it. Raises ChannelError, ClientError or OSError."""
        try:
            authority = join_host_port(*split_host_port(address))
        except ValueError as error:
            raise ChannelError(str(error)) from error

        async def dial(scheme: str, context: ssl.SSLContext | bool) -> ClientWebSocketResponse:
            url = f"{scheme}://{authority}{path}"
            return await self._session.ws_connect(
                url, ssl=context, max_msg_size=max_frame_bytes, heartbeat=heartbeat_seconds, timeout=CLOSE_TIMEOUT
            )

        async with await self._dial_preferring_tls(address, dial) as socket:
            if self._own_user_only and reaches_other_user(socket):
                raise ChannelError(f"{address} belongs to another user")
            yield socket

    async def _dial_preferring_tls(self, address: str, dial: Dial) -> ClientWebSocketResponse:
        if self._tls is None:
            return await self._dial_without_tls(address, dial)
        try:
            socket = await dial("https", self._tls.connecting)
        except WSServerHandshakeError, TimeoutError:
            raise
        except (ClientError, OSError) as error:
            tls_failure = _describe_tls_error(error)
            if not self._tls.optional:
                raise ChannelError(f"can't connect to {address} with TLS: {tls_failure}") from error
        else:
            if address in self._plaintext_addresses:
                self._plaintext_addresses.remove(address)
                log.info("the connection to %s now uses TLS", address)
            return socket
        socket = await self._dial_without_tls(address, dial)
        if address not in self._plaintext_addresses:
            self._plaintext_addresses.add(address)
            log.warning("the connection to %s does not use TLS: %s", address, tls_failure)
        return socket

    async def _dial_without_tls(self, address: str, dial: Dial) -> ClientWebSocketResponse:
        try:
            return await dial("http", True)
        except WSServerHandshakeError as error:
            if error.status == NO_CERTIFICATE_STATUS:
                raise ChannelError(f"{address} requires TLS: give this node a certificate that it accepts") from error
            raise


def _describe_tls_error(error: Exception) -> str:
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return "it closed the connection: it may have rejected this node's certificate"
    if not isinstance(error, aiohttp.ClientConnectorError):
        return str(error)
    return explain_connection_error(error.os_error)
