"""Defines the RPC with which a server requests a node's faults, in order to raise alarms.

The RPC is separate from the leader's session, so that a node can answer without a session, a runner or free disk space,
and so that an unreachable node is noticed too."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from aiohttp import ClientError, WSServerHandshakeError

from dkronpy.cluster.rpc.channel import ChannelError, Keys
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member
from dkronpy.util.plain_text import one_line

PATH: Final = "/lanes/faults"
_ENDPOINT: Final = RpcEndpoint(PATH, request_type=None, response_type=dict[str, list[str]])
WITHIN: Final = 5.0
MOST: Final = 5
LONGEST: Final = 500


def in_short(faults: Faults) -> Faults:
    """Return the kinds that have faults, with as much of their messages as fits into an alarm."""
    return {
        kind: [one_line(text, LONGEST) for text in texts[:MOST]]
        + ([f"there are {len(texts) - MOST} more in its log"] if len(texts) > MOST else [])
        for kind, texts in faults.items()
        if texts
    }


def handler(name: str, keys: Keys, faults: Callable[[], Faults]) -> Handler:
    """Return the handler of `PATH` for the node with this name."""
    return _ENDPOINT.request_handler(name, keys, lambda _: in_short(faults()), timeout_seconds=WITHIN)


async def ask(dialer: Dialer, name: str, keys: Keys, node: Member) -> Faults | None:
    """Return a node's faults, or None if its release lacks this RPC. `name` is this server. Raises ConnectionError."""
    address = node.tags["rpc_addr"]
    try:
        async with asyncio.timeout(WITHIN):
            return await _ENDPOINT.call(dialer, name, keys, node.name, address)
    except (ChannelError, ClientError, OSError) as error:
        if isinstance(error, WSServerHandshakeError) and error.status == 404:
            return None
        raise ConnectionError(str(error) or f"{address} does not answer within {WITHIN:.0f} s") from error
