"""The leader's record of which nodes belong to the cluster, and since when each has been away.

Gossip can't tell that after a restart. Without this record, the first server to return from a power cut would run a job
for all nodes on itself alone, and call that a success."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.nodes.member import CONNECTION_TAG, Member, MemberStatus
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES
from dkronpy.core.values.units import DAY, HOUR, TimeNs

MAX_EXPECTED_ABSENCE_NS: Final = HOUR
"""Runs that begin when a node has been away for longer don't include it. It may belong to a fleet that has shrunk."""
_FORGET_AFTER_NS: Final = DAY
"""Gossip forgets a failed node after this time, too."""


class KnownNode(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    tags: dict[str, str]
    away_since: TimeNs = 0


class NodeRoster:
    """The nodes that are present or may come back, by name."""

    def __init__(self, stored: Mapping[str, KnownNode]) -> None:
        self._nodes = dict(stored)
        self._unmet = set(stored)
        """The stored nodes that this leader's gossip has never reported."""
        self._reported: Sequence[Member] | None = None
        self.members: Sequence[Member] = ()
        """The members that gossip reports, and the unmet nodes as failed members."""
        self.unwritten: set[str] = set()

    def update(self, members: Sequence[Member], now: TimeNs) -> None:
        if members == self._reported:
            return
        self._reported = [*members]
        self._unmet.difference_update(member.name for member in members)
        self._unmet = {name for name in self._unmet if now - (self._nodes[name].away_since or now) < _FORGET_AFTER_NS}
        unmet = (Member(name, "", 0, self._nodes[name].tags, MemberStatus.FAILED) for name in self._unmet)
        self.members = [*members, *unmet]
        old = self._nodes
        expected = [member for member in self.members if member.status in EXPECTED_STATUSES]
        # A lone server needs no record of itself.
        self._nodes = {member.name: self._note(member, now) for member in expected if self._unmet or len(expected) > 1}
        self.unwritten |= {name for name in old | self._nodes if old.get(name) != self._nodes.get(name)}

    def _note(self, member: Member, now: TimeNs) -> KnownNode:
        present = KnownNode(member.tags)
        if member.is_alive:
            return present
        return replace(present, away_since=self._nodes.get(member.name, present).away_since or now)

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
