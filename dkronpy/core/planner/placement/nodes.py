"""Everything that the planner knows about the nodes."""

from collections.abc import Collection, Mapping, Sequence

from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.placement.node_limits import NodeLimitsRegistry
from dkronpy.core.planner.placement.roster import NodeRoster
from dkronpy.core.planner.placement.start_failures import StartFailures
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES, CandidateNodes
from dkronpy.core.values.units import TimeNs


class PlannerNodes:
    """The leader sets `members`, `suspected`, `drained` and `spools` before each plan."""

    def __init__(self, limits: NodeLimitsRegistry, roster: NodeRoster) -> None:
        self.members: Sequence[Member] = ()
        self.suspected: Collection[str] = ()
        """Nodes that have missed a gossip probe. If such a node is dead, its session still lasts a few seconds."""
        self.drained: Collection[str] = ()
        """Nodes that tags no longer pick."""
        self.spools: Mapping[str, str] = {}
        """The spool id of each node that is connected to the leader. This shows a dead node sooner than gossip does."""
        self.limits = limits
        self.roster = roster
        self.candidates = CandidateNodes()
        """The nodes that tags pick from in the current plan."""
        self.start_failures = StartFailures()
        self.has_outdated_server = False
        """Whether a server of an earlier release may read the store, or become the leader."""

    def deprioritized(self, job: str, now: TimeNs) -> set[str]:
        """Return the nodes that get the job's runs only if no others fit."""
        return self.start_failures.deprioritized_nodes(job, now).union(self.suspected)

    def update(self, now: TimeNs) -> set[str] | None:
        """Update the `candidates`. Return None if they are current, or else the result of `changed_since`."""
        self.roster.update(self.members, now)
        members = with_limits(self.roster.members, self.limits.by_node)
        if self.candidates.is_current(members, self.drained, self.spools):
            return None
        servers = (member for member in members if member.is_server and member.status in EXPECTED_STATUSES)
        self.has_outdated_server = any(server.is_outdated for server in servers)
        before = self.candidates
        self.candidates = CandidateNodes(members, self.drained, self.spools)
        self.limits.forget_unknown_nodes(self.candidates, now)
        return self.candidates.changed_since(before)

    @property
    def has_unwritten(self) -> bool:
        return bool(self.limits.unwritten or self.roster.unwritten)

    def write(self, batch: Batch) -> None:
        self.limits.write(batch)
        self.roster.write(batch)
