"""The node's end of the network session: the handler on its RPC port to which leaders connect."""

from __future__ import annotations

import logging
from collections.abc import Callable

from aiohttp import web

from dkronpy.cluster.node.node import Node, StaleEpoch
from dkronpy.cluster.rpc import tls
from dkronpy.cluster.rpc.channel import MAX_FRAME, Channel, ChannelError, Keys, answer, converse
from dkronpy.core.model.nodes.order import Attach, Stale, ToNode
from dkronpy.core.model.nodes.store_id import StoreId

log = logging.getLogger(__name__)

PATH = "/lanes/work"
KIND = "work"
GATHER = 0.025
"""Seconds that a busy node's reports may wait for others."""
HEARTBEAT = 4.0
"""Seconds between pings. The session ends when a ping isn't answered within half of that."""


def handler(node: Node, keys: Keys, admit: Callable[[StoreId], str | None] = lambda _: None) -> tls.Handler:
    """Return the handler for `PATH`. `admit` returns why the node does not obey the leader of a store, or None."""

    async def serve(socket: web.WebSocketResponse) -> None:
        try:
            channel: Channel[ToNode] = await answer(socket, KIND, node.name, keys, ToNode)
            await _serve(node, channel, admit)
        except (ChannelError, OSError) as error:
            log.info("the session with a leader ended: %s", error)

    return tls.websocket_handler(serve, max_msg_size=MAX_FRAME, heartbeat=HEARTBEAT)


async def _serve(node: Node, channel: Channel[ToNode], admit: Callable[[StoreId], str | None]) -> None:
    session = ""

    def handle(message: ToNode) -> None:
        nonlocal session
        if isinstance(message, Attach):
            session = message.session
            if message.store is not None and (refusal := admit(message.store)):
                channel.send(Stale(0, refusal))  # the leader logs it
                return
            try:
                node.attach(message, channel.send, channel.close)
            except StaleEpoch as error:
                log.warning("rejected a leader: %s", error)
                channel.send(Stale(error.seen))  # the leader closes the channel
        elif not session:
            raise ChannelError("the first message of a session must be Attach")
        elif node.session == session:
            node.receive(message)

    try:
        await converse(channel, handle, gather=GATHER)
    finally:
        node.detach(session)
