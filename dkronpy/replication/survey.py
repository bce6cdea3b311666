"""What servers ask each other about their stores: one request and its answer for each connection."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec
from aiohttp import ClientError, WSServerHandshakeError, web

from dkronpy.model.member import Member
from dkronpy.replication.files import Membership, Stage
from dkronpy.replication.rules import Standing
from dkronpy.rpc.channel import Channel, ChannelError, Keys, answer, one_by_one
from dkronpy.rpc.dialer import Dialer
from dkronpy.rpc.tls import Handler, websocket_handler

log = logging.getLogger(__name__)

PATH: Final = "/lanes/store"
KIND: Final = "store"
MAX_FRAME: Final = 1 << 20
LOOKING: Final = 2.0
"""Seconds that a server has to report its standing."""
CHANGING: Final = 20.0
"""Seconds that it has to change etcd's members."""

# ---- The messages.


class Look(msgspec.Struct, frozen=True, tag=True):
    """Asks for the server's standing."""


class AskSeat(msgspec.Struct, frozen=True, tag=True):
    """Asks for a seat as a learner. `settings` are those that all servers must agree on."""

    name: str
    url: str
    rpc_addr: str
    version: str
    settings: dict[str, str]


class CheckSeat(msgspec.Struct, frozen=True, tag=True):
    """Asks whether a seat still exists. A learner that is `ready` also asks for its vote."""

    seat: int
    ready: bool


class Stands(msgspec.Struct, frozen=True, tag=True):
    standing: Standing


class Seated(msgspec.Struct, frozen=True, tag=True):
    """The membership of the server that asked. `store_key` is the content of that file, if there is one."""

    membership: Membership
    store_key: str = ""


class NotYet(msgspec.Struct, frozen=True, tag=True):
    reason: str


class Denied(msgspec.Struct, frozen=True, tag=True):
    reason: str


class Unseated(msgspec.Struct, frozen=True, tag=True):
    """The seat does not exist."""


Request = Look | AskSeat | CheckSeat
Reply = Stands | Seated | NotYet | Denied | Unseated

# ---- Asking and answering.


class Survey:
    """Asks the other servers. `members` returns the nodes that gossip knows."""

    dialer: Dialer
    """To be set before the first request."""

    def __init__(self, name: str, members: Callable[[], Sequence[Member]], keys: Keys) -> None:
        self._name = name
        self._members = members
        self._keys = keys
        self.others: list[Standing] = []
        """The servers that answered the last `look`."""
        self.silent: list[str] = []
        """Those that it asked in vain."""
        self.addresses: dict[str, str] = {}
        """The RPC addresses of all that were ever asked."""

    def alive(self) -> dict[str, str]:
        """Return the RPC addresses of the other servers that gossip believes to be alive."""
        servers = [member for member in self._members() if member.alive and member.is_server]
        return {server.name: server.tags["rpc_addr"] for server in servers if server.name != self._name}

    async def look(self, remembered: Mapping[str, str] | None = None) -> list[Standing]:
        """Ask all servers that are alive for their standing, and those at `remembered` addresses. Return `others`."""
        alive = self.alive()
        asked = {**(remembered or {}), **alive}
        self.addresses |= asked
        replies = await asyncio.gather(*(self.ask(name, Look(), LOOKING) for name in asked))
        self.others = [reply.standing for reply in replies if isinstance(reply, Stands)]
        self.silent = sorted(alive.keys() - {other.name for other in self.others})
        return self.others

    async def ask(self, name: str, request: Request, seconds: float = CHANGING) -> Reply:
        """Return a server's reply; `NotYet` if there is none."""
        address = self.addresses[name]
        try:
            async with asyncio.timeout(seconds):
                return await self.dialer.ask(
                    name,
                    address,
                    PATH,
                    request,
                    kind=KIND,
                    node=self._name,
                    keys=self._keys,
                    reply=Reply,
                    longest=MAX_FRAME,
                )
        except (ChannelError, ClientError, OSError) as error:
            unknown_path = isinstance(error, WSServerHandshakeError) and error.status == 404
            if unknown_path and self.alive().get(name) == address:  # an older release, not an agent at its old address
                return Stands(Standing(name, Stage.OUTSIDE))
            return NotYet(f"{name} does not answer at {address}: {str(error) or 'it takes too long'}")


def handler(name: str, keys: Keys, reply: Callable[[Request], Awaitable[Reply]]) -> Handler:
    """Return the handler of `PATH`."""

    async def serve(socket: web.WebSocketResponse) -> None:
        try:
            channel: Channel[Request] = await answer(socket, KIND, name, keys, Request)
            async with one_by_one(channel) as requests:
                async for request in requests:
                    channel.send(await reply(request))
        except (ChannelError, OSError) as error:
            log.debug("a connection about the store has ended: %s", error)

    return websocket_handler(serve, max_msg_size=MAX_FRAME)
