"""The leader's record of which users, executors and commands each node allows."""

from collections.abc import Mapping
from typing import Final

from dkronpy.core.model.nodes.limits import NO_LIMITS, NodeLimits
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.placement.targeting import CandidateNodes
from dkronpy.core.values.units import HOUR, TimeNs

DISCOVERY_PERIOD_NS: Final = HOUR
"""How long a new leader keeps the limits of nodes that gossip doesn't know: it may not have met them yet."""


class NodeLimitsRegistry:
    """The limits of all nodes that have any. Each node announces them when it connects. The leader stores them for the
    other servers, and for the next leader, which may plan runs before that node has connected to it."""

    def __init__(self, stored: Mapping[str, NodeLimits], now: TimeNs) -> None:
        self.by_node = dict(stored)
        self.unwritten: set[str] = set()
        self._since = now

    def update(self, node: str, limits: NodeLimits) -> None:
        if limits == self.by_node.get(node, NO_LIMITS):
            return
        if limits == NO_LIMITS:
            del self.by_node[node]
        else:
            self.by_node[node] = limits
        self.unwritten.add(node)

    def forget_unknown_nodes(self, candidates: CandidateNodes, now: TimeNs) -> None:
        """Forget the nodes that gossip has forgotten."""
        if now - self._since > DISCOVERY_PERIOD_NS:
            for node in [node for node in self.by_node if not candidates.knows(node)]:
                self.update(node, NO_LIMITS)

    def write(self, batch: Batch) -> None:
        """Add the changed limits to the leader's next commit, while it has room."""
        while self.unwritten and batch.has_room(Cost.RECORD):
            node = self.unwritten.pop()
            batch.put("limits", node, self.by_node.get(node))
