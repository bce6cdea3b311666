"""The leader's record of which nodes belong to the cluster, and since when each has been away.

Gossip can't tell that after a restart. Without this record, the first server to return from a power cut would run a job
for all nodes on itself alone, and call that a success."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.nodes.member import CONNECTION_TAG, LEAVES_ON_STOP_TAG, Member, MemberStatus
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES
from dkronpy.core.values.units import DAY, HOUR, MINUTE, TimeNs

MAX_EXPECTED_ABSENCE_NS: Final = HOUR
"""Runs that begin when a node has been away for longer don't include it. It may belong to a fleet that has shrunk."""
MAX_RESTART_NS: Final = 10 * MINUTE
"""An agent that leaves whenever it is stopped can't know whether it will return. It is expected for this long."""
_FORGET_AFTER_NS: Final = DAY
"""Gossip forgets a failed node after this time, too."""


class KnownNode(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    tags: dict[str, str]
    away_since: TimeNs = 0
    is_stopped: bool = False
    """Whether it has left because it was stopped, which may be a restart."""


class NodeRoster:
    """The nodes that are present or may come back, by name."""

    def __init__(self, stored: Mapping[str, KnownNode]) -> None:
        self._nodes = dict(stored)
        self._unmet = set(stored)
        """The stored nodes that this leader's gossip has never reported."""
        self._reported: Sequence[Member] | None = None
        self.members: Sequence[Member] = ()
        """The members that gossip reports, and the unmet nodes. Those that may come back count as failed."""
        self._left: set[str] = set()
        self._next_departure: TimeNs | None = None
        """When the first of the stopped nodes is no longer expected."""
        self.unwritten: set[str] = set()

    def update(self, members: Sequence[Member], now: TimeNs) -> None:
        if members == self._reported and (self._next_departure is None or now < self._next_departure):
            return
        self._reported = [*members]
        old = self._nodes
        self._unmet.difference_update(member.name for member in members)
        self._unmet = {name for name in self._unmet if now - (old[name].away_since or now) < _FORGET_AFTER_NS}
        everyone = [*members, *map(self._recall, self._unmet)]
        expected = {member.name: node for member in everyone if (node := self._note(member, now)) is not None}
        stopped = {name: node.away_since + MAX_RESTART_NS for name, node in expected.items() if node.is_stopped}
        self.members = [each.with_status(MemberStatus.FAILED) if each.name in stopped else each for each in everyone]
        self._next_departure = min(stopped.values(), default=None)
        self._left = {member.name for member in everyone}.difference(expected)
        self._unmet -= self._left
        # A lone server needs no record of itself.
        self._nodes = expected if self._unmet or len(expected) > 1 else {}
        self.unwritten |= {name for name in old | self._nodes if old.get(name) != self._nodes.get(name)}

    def _recall(self, name: str) -> Member:
        node = self._nodes[name]
        return Member(name, "", 0, node.tags, MemberStatus.LEFT if node.is_stopped else MemberStatus.FAILED)

    def _note(self, member: Member, now: TimeNs) -> KnownNode | None:
        """Return the node's record, or None if it is not expected back."""
        if member.is_alive:
            return KnownNode(member.tags)
        known = self._nodes.get(member.name)
        away_since = (known and known.away_since) or now
        if member.status in EXPECTED_STATUSES:
            return KnownNode(member.tags, away_since)
        may_restart = known is not None and LEAVES_ON_STOP_TAG in member.tags and now - away_since < MAX_RESTART_NS
        return KnownNode(member.tags, away_since, is_stopped=True) if may_restart else None

    def is_stopped(self, name: str) -> bool:
        """Return whether the node has left when it was stopped, and is still expected."""
        return name in self._nodes and self._nodes[name].is_stopped

    def has_left(self, name: str) -> bool:
        """Return whether the node has left, and is not expected back."""
        return name in self._left

    def is_expected(self, name: str, at: TimeNs) -> bool:
        node = self._nodes.get(name)
        if node is None:
            return False
        # An agent that dials out may be off every night. It is expected for as long as it counts as failed.
        return CONNECTION_TAG in node.tags or at - (node.away_since or at) <= MAX_EXPECTED_ABSENCE_NS

    def write(self, batch: Batch) -> None:
        """Add the changed nodes to the leader's next commit, while it has room."""
        while self.unwritten and batch.has_room(Cost.RECORD):
            name = self.unwritten.pop()
            batch.put("roster", name, self._nodes.get(name))
