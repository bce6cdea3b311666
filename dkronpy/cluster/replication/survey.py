"""Defines the RPC with which servers exchange the status of their stores and request membership in etcd."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from aiohttp import ClientConnectorError, ClientError, ClientSSLError, WSServerHandshakeError

from dkronpy.cluster.replication.advice import OTHER_KEY
from dkronpy.cluster.replication.files import Membership, Stage
from dkronpy.cluster.replication.rules import Standing
from dkronpy.cluster.rpc.channel import ChannelError, Keys, Unauthenticated
from dkronpy.cluster.rpc.dialer import Dialer, WrongPeer
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.nodes.member import Member

PATH: Final = "/lanes/store"
LOOKING: Final = 2.0
CHANGING: Final = 20.0

# ---- The messages.


class Look(msgspec.Struct, frozen=True, tag=True):
    """Requests the server's `PeerStatus`."""


class AskSeat(msgspec.Struct, frozen=True, tag=True):
    """Asks to be added to etcd as a learner, a member without a vote. All servers must agree on the `settings`."""

    name: str
    url: str
    rpc_addr: str
    version: str
    settings: dict[str, str]


class CheckSeat(msgspec.Struct, frozen=True, tag=True):
    """Asks whether the etcd member with the id `seat` still exists. A `ready` learner also asks to be promoted."""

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
    """The membership for the joining server to save, and the content of the file `store.key` if that exists."""

    membership: Membership
    store_key: str = ""


class NotYet(msgspec.Struct, frozen=True, tag=True):
    reason: str


class Denied(msgspec.Struct, frozen=True, tag=True):
    reason: str


class Unseated(msgspec.Struct, frozen=True, tag=True):
    """The checked member does not exist. `urls` has the URLs of the existing members, by name."""

    urls: dict[str, str] = msgspec.field(default_factory=dict[str, str])


Request = Look | AskSeat | CheckSeat | Compare
Reply = Stands | Seated | NotYet | Denied | Unseated | Fingerprint
_ENDPOINT: Final = RpcEndpoint(PATH, Request, Reply, max_frame_bytes=1 << 20)

# ---- The client and the handler.


class Survey:
    """Sends requests to the other servers, and keeps their last status. `members` returns the nodes that gossip
    knows."""

    dialer: Dialer
    """The dialer has to be set before the first request."""

    def __init__(self, name: str, members: Callable[[], Sequence[Member]], keys: Keys) -> None:
        self._name = name
        self._members = members
        self._keys = keys
        self.others: list[Standing] = []
        """The servers that answered the last `refresh`."""
        self.silent: list[str] = []
        """The servers that gossip considers alive, but that did not answer the last `refresh`."""
        self.refusing: dict[str, str] = {}
        """For each server whose address accepted a connection but not the request, the reason."""
        self.addresses: dict[str, str] = {}
        """The RPC addresses of all servers that were ever probed, by name."""

    def alive(self) -> dict[str, str]:
        """Return the RPC addresses of the other servers that gossip believes to be alive."""
        servers = [member for member in self._members() if member.alive and member.is_server]
        return {server.name: server.tags["rpc_addr"] for server in servers if server.name != self._name}

    async def look(self, extra_addresses: Mapping[str, str] | None = None) -> list[Standing]:
        """Request and return the status of all servers that are alive or listed in `extra_addresses`."""
        alive = self.alive()
        targets = {**(extra_addresses or {}), **alive}
        self.addresses |= targets
        self.others = await self.call(targets.items(), LOOKING)
        self.silent = sorted(alive.keys() - {other.name for other in self.others})
        return self.others

    async def call(self, servers: Iterable[tuple[str, str]], timeout_seconds: float) -> list[Standing]:
        """Return the status of each server, given as (name, RPC address), that answers in time."""
        replies = await asyncio.gather(
            *(self._request(name, address, Look(), timeout_seconds) for name, address in servers)
        )
        return [reply.standing for reply in replies if isinstance(reply, Stands)]

    async def ask(self, name: str, request: Request, timeout_seconds: float = CHANGING) -> Reply:
        """Return the named server's response, or `RetryLater` if it doesn't answer."""
        return await self._request(name, self.addresses[name], request, timeout_seconds)

    async def _request(self, name: str, address: str, request: Request, timeout_seconds: float) -> Reply:
        refusal = None
        try:
            async with asyncio.timeout(timeout_seconds):
                reply = await _ENDPOINT.call(self.dialer, self._name, self._keys, name, address, request)
        except (ChannelError, ClientError, OSError) as error:
            unknown_path = isinstance(error, WSServerHandshakeError) and error.status == 404
            if unknown_path and self.alive().get(name) == address:
                # Gossip confirms that this is a server, so it lacks the path because its release can't share a store.
                reply = Stands(Standing(name, Stage.OUTSIDE))
            else:
                reply = NotYet(f"{name} does not answer at {address}: {str(error) or 'it takes too long'}")
                refusal = _refusal_reason(error)
        if isinstance(request, Look):  # servers of 0.3.0 hang up on requests that they don't know
            if refusal is None:
                self.refusing.pop(name, None)
            else:
                self.refusing[name] = refusal
        return reply


def _refusal_reason(error: Exception) -> str | None:
    """Return why a request failed although the server seems to run, or None if it does not seem to run."""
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
    return _ENDPOINT.request_handler(name, keys, reply, on_unknown_key=on_other_key)
