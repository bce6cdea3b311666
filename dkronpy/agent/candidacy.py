"""A server's part in leading: its election and its leadership, which begin anew whenever it has another store."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence

from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import Claims
from dkronpy.cluster.election.election import Election, ElectionConnections, Message, peers
from dkronpy.cluster.election.leadership import Leadership, Term
from dkronpy.cluster.election.raft import TICK
from dkronpy.cluster.replication.server import Replication
from dkronpy.cluster.rpc.channel import Keys
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member, MemberStatus, Peer
from dkronpy.core.model.records import Epoch
from dkronpy.storage.catalog.mirror import Change, Mirror, Versioned
from dkronpy.storage.store.contract import Store
from dkronpy.util.tasks import needed


class Candidacy:
    """`members` returns the nodes that are known. `replication` is None with an outside store. For `unable`, `begin`
    and `claims`, see `Leadership`."""

    def __init__(
        self,
        settings: Settings,
        store: Store,
        mirror: Mirror,
        members: Callable[[], Sequence[Member]],
        replication: Replication | None,
        *,
        unable: Callable[[], str | None],
        begin: Callable[[Versioned[Epoch]], Term],
        claims: Claims,
    ) -> None:
        def new_leadership(election: Election | None) -> Leadership:
            name, keys = settings.node_name, mirror.keys
            return Leadership(name, store, keys, mirror, election=election, unable=unable, begin=begin, claims=claims)

        self._name = settings.node_name
        self._expect = settings.bootstrap_expect
        self._mirror = mirror
        self._members = members
        self._replication = replication
        self._claims = claims
        self._new_leadership = new_leadership
        self._election: Election | None = None
        self._running: asyncio.Task[None] | None = None
        self._stopping = False
        self.leadership = new_leadership(None)
        mirror.subscribe(self._watch_lease, mirror.keys.lease)

    def _watch_lease(self, _: Sequence[Change]) -> None:
        """Notice the leader's renewals while no leadership does, for example while this server waits for its history.
        It would otherwise report that nobody leads."""
        if self._running is None or self._running.done():
            self._claims.saw(time.monotonic())

    async def run(self, dialer: Dialer, keys: Keys) -> None:
        """Take part until `stop`, except while this server is barred from leading."""
        while not self._stopping:
            self._election = None
            if self._replication is not None and self._replication.barred:
                await asyncio.sleep(TICK)
                continue
            if self._shared:
                self._election = self._new_election(dialer, keys)
            self.leadership = self._new_leadership(self._election)
            async with asyncio.TaskGroup() as group:
                self._running = needed(group, self.leadership.run(), "leadership", asked=lambda: self._stopping)

    def begin_elections(self, dialer: Dialer, keys: Keys) -> None:
        """Take part in elections from now on, because the store is no longer this server's alone. A leader stays."""
        if self._running is not None and not self._running.done():
            self._election = self._new_election(dialer, keys)
            self.leadership.share_store(self._election)

    def _new_election(self, dialer: Dialer, keys: Keys) -> Election:
        connections = ElectionConnections(
            dialer, self._name, keys, lambda peer, up: self.leadership.connection_changed(peer, up)
        )
        voters = self._voters()
        return Election(self._name, connections, self.servers, self._expect if voters is None else len(voters))

    def restart(self) -> None:
        """Drop the lead, as a crash would, and take part again."""
        if self._running is not None:
            self._running.cancel()

    def stop(self) -> None:
        """Stop deciding and hand over. `run` then returns."""
        self._stopping = True
        self.leadership.stop()

    def received(self, peer: str, message: Message) -> None:
        """Handle another server's message about the election."""
        if self._election is not None:
            self._election.received(peer, message)

    @property
    def fault(self) -> str | None:
        """Why there is no election."""
        return None if self._election is None else self._election.fault

    def other_leader(self) -> str | None:
        """Return the leader if it is another server, as far as this one knows."""
        epoch = self._mirror.epoch
        follows = self._shared and self._claims.follows(time.monotonic())
        return epoch.value.node if epoch is not None and follows and epoch.value.node != self._name else None

    @property
    def watch_is_behind(self) -> bool:
        """Whether this server has read a renewal of the lease that its watch has not shown."""
        return self._claims.watch_is_behind

    def servers(self) -> list[Member]:
        """Return the servers that take part in elections, including failed ones, which may come back."""
        here, voters = (MemberStatus.ALIVE, MemberStatus.FAILED), self._voters()
        servers = [m for m in self._members() if m.is_server and m.status in here]
        return servers if voters is None else [server for server in servers if server.name in voters]

    def peers(self) -> list[Peer]:
        """Return those servers as this one sees them."""
        return peers(self.servers(), {self._name}, self._name) if self._election is None else self._election.peers()

    @property
    def _shared(self) -> bool:
        """Whether other servers may use this one's store."""
        return self._replication is None or not self._replication.alone

    def _voters(self) -> set[str] | None:
        """Return the servers that share this one's embedded store, with itself; None with an outside store."""
        return None if self._replication is None else {self._name, *self._replication.here.membership.voters}
