"""Accepts the connections of agents that dial out. A server that doesn't lead passes their bytes on to the leader."""

import asyncio
import hmac
import logging
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final
from urllib.parse import urlencode

from aiohttp import ClientError, web

from dkronpy.cluster.dialling.hub import AgentHub
from dkronpy.cluster.dialling.tunnel import MAX_CHUNK_BYTES, close_socket, receive_chunk
from dkronpy.cluster.rpc.app import AGENTS_PATH, websocket_handler
from dkronpy.cluster.rpc.channel import ChannelError, KeyProvider, Socket
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member
from dkronpy.storage.catalog.writing import REQUEST_ORIGIN
from dkronpy.util.tasks import cancel_and_wait

log = logging.getLogger(__name__)

LEADER_WAIT_SECONDS: Final = 3.0
"""A connection waits this long for an election, because the agent's next attempt would come later."""
_LEADER_POLL_SECONDS: Final = 0.1


@dataclass(eq=False, repr=False)
class AgentGateway:
    """`_find_address` returns where a request comes from, also behind proxies."""

    _name: str
    _dialer: Dialer
    _keys: KeyProvider
    _peers: Callable[[], Sequence[Member]]
    _leader: Callable[[], str | None]
    _find_address: Callable[[web.Request], str]

    def __post_init__(self) -> None:
        self._hub: AgentHub | None = None

    async def lead(self, hub: AgentHub) -> None:
        """Hand new connections to the hub, until cancelled."""
        self._hub = hub
        try:
            await hub.run()
        finally:
            if self._hub is hub:
                self._hub = None

    async def handle(self, request: web.Request) -> web.StreamResponse:
        """Handle `AGENTS_PATH`."""
        vouched = self._read_vouched_address(request)
        address = self._find_address(request) if vouched is None else vouched
        REQUEST_ORIGIN.set(address)
        accept = partial(websocket_handler, max_msg_size=MAX_CHUNK_BYTES, compress=False, timeout=1.0)
        deadline = asyncio.get_running_loop().time() + LEADER_WAIT_SECONDS
        while self._keys() and asyncio.get_running_loop().time() < deadline:
            if (hub := self._hub) is not None:
                return await accept(partial(hub.serve, address=address))(request)
            if vouched is None and (leader := self._find_other_leader()) is not None:  # never in a circle
                try:
                    async with self._connect(leader, address, deadline) as upstream:
                        return await accept(partial(self._relay, leader.name, upstream))(request)
                except (ChannelError, ClientError, OSError) as error:
                    log.debug("can't pass an agent on to the leader: %r", error)
            await asyncio.sleep(_LEADER_POLL_SECONDS)
        return web.Response(status=503, text="this server has no leader that takes agents")

    def _find_other_leader(self) -> Member | None:
        name = self._leader()
        return None if name in (None, self._name) else next((one for one in self._peers() if one.name == name), None)

    def _read_vouched_address(self, request: web.Request) -> str | None:
        """Return the agent's address, if another server has passed the connection on."""
        address = request.query.get("for", "")
        proof = request.query.get("proof", "").encode(errors="replace")
        return address if any(hmac.compare_digest(_vouch(key, address), proof) for key in self._keys()) else None

    @asynccontextmanager
    async def _connect(self, leader: Member, address: str, deadline: float) -> AsyncGenerator[Socket]:
        path = f"{AGENTS_PATH}?{urlencode({'for': address, 'proof': _vouch(self._keys()[0], address)})}"
        opening = self._dialer.connect(leader.tags["rpc_addr"], path, max_frame_bytes=MAX_CHUNK_BYTES)
        async with asyncio.timeout_at(deadline) as timeout, opening as socket:
            timeout.reschedule(None)
            yield socket

    async def _relay(self, leader: str, upstream: Socket, socket: Socket) -> None:
        async def copy(source: Socket, target: Socket) -> None:
            with suppress(ChannelError, ConnectionError):
                while True:
                    await target.send_bytes(await receive_chunk(source))
                    # The agent sends something each second, so it soon leaves a leader that is frozen or cut off.
                    if self._leader() not in (leader, None):
                        return

        tasks = [asyncio.create_task(copy(socket, upstream)), asyncio.create_task(copy(upstream, socket))]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_and_wait(*tasks)
            await close_socket(socket)


def _vouch(key: bytes, address: str) -> bytes:
    return hmac.digest(key, b"dkronpy agent address\0" + address.encode(errors="replace"), "sha256").hex().encode()
