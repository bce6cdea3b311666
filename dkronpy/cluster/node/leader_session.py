"""Accepts the leader's connection on a node's RPC port, and passes the session's messages to the `Node`."""

import logging
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from typing import Any

from dkronpy.cluster.node.node import Node, StaleEpochError
from dkronpy.cluster.rpc.app import Handler
from dkronpy.cluster.rpc.channel import ChannelError, KeyProvider, RpcChannel, run_channel
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.core.model.nodes.messages import Attach, AttachRejected, ToLeader, ToNode
from dkronpy.core.model.nodes.store_id import StoreId

log = logging.getLogger(__name__)

PATH = "/lanes/work"
BATCH_DELAY_SECONDS = 0.025
"""How long a busy node's messages may wait, so that they can be sent together."""
HEARTBEAT_SECONDS = 4.0
"""Seconds between pings. The session ends when a ping isn't answered within half of that."""


def handler(node: Node, keys: KeyProvider, admit: Callable[[StoreId], str | None] = lambda _: None) -> Handler:
    """Return the handler for `PATH`. `admit` returns why the node does not obey the leader of a store, or None."""
    endpoint = RpcEndpoint(PATH, ToNode, ToLeader | AttachRejected, heartbeat_seconds=HEARTBEAT_SECONDS)
    log_end = partial(log.info, "the session with a leader ended: %s")
    return endpoint.channel_handler(node.name, keys, lambda channel: _serve(node, channel, admit), on_end=log_end)


async def _serve(node: Node, channel: RpcChannel[ToNode], admit: Callable[[StoreId], str | None]) -> None:
    with follow_leader(node, channel, admit) as handle:
        await run_channel(channel, handle, batch_delay_seconds=BATCH_DELAY_SECONDS)


@contextmanager
def follow_leader(
    node: Node, channel: RpcChannel[Any], admit: Callable[[StoreId], str | None]
) -> Generator[Callable[[ToNode], None]]:
    """Yield the handler of a leader's messages. The session ends with the block."""
    session = ""

    def handle(message: ToNode) -> None:
        nonlocal session
        if isinstance(message, Attach):
            session = message.session
            if message.store is not None and (refusal := admit(message.store)):
                channel.send(AttachRejected(0, refusal))  # the leader logs it
                return
            try:
                node.attach(message, channel.send, channel.close)
            except StaleEpochError as error:
                log.warning("rejected a leader: %s", error)
                channel.send(AttachRejected(error.seen))  # the leader closes the channel
        elif not session:
            raise ChannelError("the first message of a session must be Attach")
        elif node.session == session:
            node.receive(message)

    try:
        yield handle
    finally:
        node.detach(session)
