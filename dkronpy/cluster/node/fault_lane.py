"""The RPC lane on which a server asks a node for its faults.

Because it is a lane of its own, a node can answer without a session, a runner or room on its disk, and a node that
can't be asked at all is noticed, too."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from aiohttp import ClientError, WSServerHandshakeError, web

from dkronpy.cluster.rpc.channel import MAX_FRAME, ChannelError, Keys, answer, one_by_one
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member
from dkronpy.util.plain_text import one_line

log = logging.getLogger(__name__)


PATH: Final = "/lanes/faults"
KIND: Final = "faults"
WITHIN: Final = 5.0
"""Seconds that a node has to answer."""
MOST: Final = 5
"""How many messages a node tells about one kind of fault."""
LONGEST: Final = 500
"""Characters of a message."""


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

    async def serve(socket: web.WebSocketResponse) -> None:
        try:
            channel = await answer(socket, KIND, name, keys, None)
            async with asyncio.timeout(WITHIN), one_by_one(channel) as requests:
                async for _ in requests:
                    channel.send(in_short(faults()))
        except (ChannelError, OSError) as error:
            log.debug("a connection about faults has ended: %s", error)

    return websocket_handler(serve, max_msg_size=MAX_FRAME)


async def ask(dialer: Dialer, name: str, keys: Keys, node: Member) -> Faults | None:
    """Return a node's faults, or None if its release can't tell. `name` is this server. Raises ConnectionError."""
    address, reply = node.tags["rpc_addr"], dict[str, list[str]]
    try:
        async with asyncio.timeout(WITHIN):
            return await dialer.ask(
                node.name, address, PATH, None, kind=KIND, node=name, keys=keys, reply=reply, longest=MAX_FRAME
            )
    except (ChannelError, ClientError, OSError) as error:
        if isinstance(error, WSServerHandshakeError) and error.status == 404:
            return None
        raise ConnectionError(str(error) or f"{address} does not answer within {WITHIN:.0f} s") from error
