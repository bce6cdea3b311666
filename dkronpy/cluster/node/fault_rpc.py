"""Defines the RPC with which a server requests a node's faults, in order to raise alarms.

The RPC is separate from the leader's session, so that a node can answer without a session, a runner or free disk space,
and so that an unreachable node is noticed too."""

import asyncio
from collections.abc import Callable
from typing import Final

from aiohttp import ClientError

from dkronpy.cluster.rpc.app import Handler
from dkronpy.cluster.rpc.channel import ChannelError, KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member
from dkronpy.util.plain_text import to_single_line

PATH: Final = "/lanes/faults"
_ENDPOINT: Final = RpcEndpoint(PATH, request_type=None, response_type=dict[str, list[str]])
TIMEOUT_SECONDS: Final = 5.0
MAX_MESSAGES_PER_KIND: Final = 5
MAX_MESSAGE_CHARS: Final = 500


def truncate_faults(faults: Faults) -> dict[str, list[str]]:
    """Return the kinds that have faults, with as much of their messages as fits into an alarm."""
    truncated: dict[str, list[str]] = {}
    for kind, texts in faults.items():
        if texts:
            truncated[kind] = [to_single_line(text, MAX_MESSAGE_CHARS) for text in texts[:MAX_MESSAGES_PER_KIND]]
        if len(texts) > MAX_MESSAGES_PER_KIND:
            truncated[kind].append(f"there are {len(texts) - MAX_MESSAGES_PER_KIND} more in its log")
    return truncated


def handler(name: str, keys: KeyProvider, faults: Callable[[], Faults]) -> Handler:
    """Return the handler of `PATH` for the node with this name."""
    return _ENDPOINT.request_handler(name, keys, lambda _: truncate_faults(faults()), timeout_seconds=TIMEOUT_SECONDS)


async def fetch_faults(dialer: Dialer, name: str, keys: KeyProvider, node: Member) -> Faults:
    """Return a node's faults. `name` is this server. Raises ConnectionError."""
    if node.faults is not None:
        return node.faults
    address = node.tags["rpc_addr"]
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            return await _ENDPOINT.call(dialer, name, keys, node.name, address)
    except (ChannelError, ClientError, OSError) as error:
        raise ConnectionError(str(error) or f"{address} does not answer within {TIMEOUT_SECONDS:.0f} s") from error
