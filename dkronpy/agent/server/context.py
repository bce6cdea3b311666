"""Defines what the agent, the main process of a node, provides to the components of its server."""

import asyncio
from collections.abc import Callable, Sequence
from typing import NamedTuple

from dkronpy.agent.diagnostics import NodeDiagnostics
from dkronpy.cluster.config import Settings
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.node.reachability import Reachability
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member


class ServerContext(NamedTuple):
    name: str
    settings: Callable[[], Settings]
    node: Node
    nodes: Callable[[], Sequence[Member]]
    """Returns the nodes that gossip."""
    all_members: Callable[[], Sequence[Member]]
    """Returns the dkronpy nodes, and also other programs that take part in gossip."""
    members_changed: asyncio.Event
    """Is set whenever the members may have changed."""
    metrics: Metrics
    gossip: Gossip
    publish_tags: Callable[[], None]
    dialer: Dialer
    diagnostics: NodeDiagnostics
    reachability: Reachability
