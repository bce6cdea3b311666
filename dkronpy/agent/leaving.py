"""How a server asks another node to leave the cluster. Nodes that only run jobs have no API that could take this."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from aiohttp import web

from dkronpy.cluster.rpc.channel import MAX_FRAME, ChannelError, Keys, answer, one_by_one
from dkronpy.cluster.rpc.dialer import Dialer, answered_within
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.model.nodes.member import Member

log = logging.getLogger(__name__)

PATH: Final = "/lanes/leave"
KIND: Final = "leave"
WITHIN: Final = 5.0
"""Seconds that a node has to answer."""


async def ask(dialer: Dialer, name: str, keys: Keys, node: Member) -> None:
    """Ask a node to leave, as the server `name`. Raises ConnectionError unless it has agreed."""
    address = node.tags["rpc_addr"]
    async with answered_within(WITHIN, too_old="its release is too old for that"):
        await dialer.ask(node.name, address, PATH, None, kind=KIND, node=name, keys=keys, reply=None, longest=MAX_FRAME)


def handler(name: str, keys: Keys, leave: Callable[[], Awaitable[None]]) -> Handler:
    """Return the handler of `PATH`. It calls `leave` once the server has hung up: stopping earlier could cut off the
    answer."""

    async def serve(socket: web.WebSocketResponse) -> None:
        asker = None
        try:
            channel = await answer(socket, KIND, name, keys, None)
            async with asyncio.timeout(WITHIN), one_by_one(channel) as requests:
                async for _ in requests:
                    asker = channel.peer
                    channel.send(None)
        except (ChannelError, OSError) as error:
            log.debug("a connection about leaving has ended: %s", error)
        finally:  # hanging up may cancel this handler
            if asker is not None:
                log.info("leaving the cluster, as %s has asked; runs in flight continue", asker)
                await leave()

    return websocket_handler(serve, max_msg_size=MAX_FRAME)
