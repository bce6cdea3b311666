"""What servers ask each other about their stores: one request and its answer for each connection."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from aiohttp import ClientConnectorError, ClientError, ClientSSLError, WSServerHandshakeError, web

from dkronpy.cluster.replication.advice import OTHER_KEY
from dkronpy.cluster.replication.files import Membership, Stage
from dkronpy.cluster.replication.rules import Standing
from dkronpy.cluster.rpc.channel import Channel, ChannelError, Keys, Unauthenticated, UnknownKey, answer, one_by_one
from dkronpy.cluster.rpc.dialer import Dialer, WrongPeer
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.model.nodes.member import Member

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


class Compare(msgspec.Struct, frozen=True, tag=True):
    """Asks a member for the fingerprint of its records at this revision of etcd."""

    revision: int


class Fingerprint(msgspec.Struct, frozen=True, tag=True):
    digest: str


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
    """The seat does not exist. `urls` are those of the seats that do, by name."""

    urls: dict[str, str] = msgspec.field(default_factory=dict[str, str])


Request = Look | AskSeat | CheckSeat | Compare
Reply = Stands | Seated | NotYet | Denied | Unseated | Fingerprint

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
        self.refusing: dict[str, str] = {}
        """Why servers could not be asked although something answered at their address, by name."""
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
        self.others = await self.call(asked.items(), LOOKING)
        self.silent = sorted(alive.keys() - {other.name for other in self.others})
        return self.others

    async def call(self, servers: Iterable[tuple[str, str]], seconds: float) -> list[Standing]:
        """Ask servers, given as (name, RPC address), for their standing. Return those that answer in time."""
        replies = await asyncio.gather(*(self._ask(name, address, Look(), seconds) for name, address in servers))
        return [reply.standing for reply in replies if isinstance(reply, Stands)]

    async def ask(self, name: str, request: Request, seconds: float = CHANGING) -> Reply:
        """Return a server's reply; `NotYet` if there is none."""
        return await self._ask(name, self.addresses[name], request, seconds)

    async def _ask(self, name: str, address: str, request: Request, seconds: float) -> Reply:
        refusal = None
        try:
            async with asyncio.timeout(seconds):
                reply = await self.dialer.ask(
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
                reply = Stands(Standing(name, Stage.OUTSIDE))
            else:
                reply = NotYet(f"{name} does not answer at {address}: {str(error) or 'it takes too long'}")
                refusal = _refusal(error)
        if isinstance(request, Look):  # servers of 0.3.0 hang up on requests that they don't know
            if refusal is None:
                self.refusing.pop(name, None)
            else:
                self.refusing[name] = refusal
        return reply


def _refusal(error: Exception) -> str | None:
    """Return why a server can't be asked although it may well run at its address. None if it does not seem to."""
    cause = error.__cause__
    if isinstance(cause, Unauthenticated):
        return OTHER_KEY
    nobody_listens = isinstance(cause, ClientConnectorError) and not isinstance(cause, ClientSSLError)
    if isinstance(error, WrongPeer) or nobody_listens or not isinstance(error, ChannelError):
        return None
    return f"can't be asked: {error}"


def handler(
    name: str, keys: Keys, reply: Callable[[Request], Awaitable[Reply]], on_other_key: Callable[[str, str], None]
) -> Handler:
    """Return the handler of `PATH`. `on_other_key` gets the claimed name and the host of a caller with another key."""

    async def serve(socket: web.WebSocketResponse) -> None:
        host, *_ = socket.get_extra_info("peername") or ["an unknown address"]
        try:
            channel: Channel[Request] = await answer(socket, KIND, name, keys, Request)
            async with one_by_one(channel) as requests:
                async for request in requests:
                    channel.send(await reply(request))
        except UnknownKey as error:
            on_other_key(error.claimed_name, host)
        except (ChannelError, OSError) as error:
            log.debug("a connection about the store has ended: %s", error)

    return websocket_handler(serve, max_msg_size=MAX_FRAME)
