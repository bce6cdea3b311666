"""Decides from the status of all servers whether this server joins, waits, leads or discards its store.

`me` is always this server's status. Peers are members of the same etcd cluster, and foreign servers have a different
store. A recovery (`dkron cluster recover`) makes all other servers' data obsolete. The module uses no I/O and no
clock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from dkronpy.cluster.replication.files import Membership, Stage
from dkronpy.core.values.units import TimeNs

# ---- The status that servers exchange.


class EtcdState(msgspec.Struct, frozen=True):
    """The status of one server's etcd. Sizes are in bytes."""

    version: str
    revision: int = 0
    size: int = 0
    in_use: int = 0
    quorum: bool = False
    """Whether this etcd is a voter and knows a leader."""
    leads: bool = False
    full: bool = False
    """Whether any member has reached its quota, which makes all members reject writes."""


class Progress(msgspec.Struct, frozen=True):
    """How recent a server's data is: its etcd revision, and the time up to which the leader had `decided` what runs."""

    revision: int
    decided: TimeNs


class Standing(msgspec.Struct, frozen=True):
    """The status that a server reports to other servers. `Membership` explains the fields `cluster`, `generation`,
    `era`, `voters`, `newest` and `version`. Servers of release 0.3.0 don't send the fields after `problem`."""

    name: str
    stage: Stage
    cluster: str = ""
    generation: int = 0
    era: str = ""
    used: bool = True
    """Whether the store has jobs or other records from users."""
    joins: bool = False
    """Whether the server has `join` or `retry-join` set."""
    started: TimeNs = 0
    url: str = ""
    """The URL at which peers reach the server's etcd."""
    etcd: EtcdState | None = None
    """The state of the server's etcd, or None if etcd does not answer."""
    serving: bool = False
    """Whether the server has put its store into use."""
    wants_turn: bool = False
    has_turn: bool = False
    """The turn is the maintenance lock, which lets one member at a time restart, defragment or leave."""
    snapshot: TimeNs = 0
    """The time of the server's newest snapshot."""
    problem: str = ""
    """Why the server can't use its store or its history."""
    issues: tuple[str, ...] = ()
    """Other faults that affect only this server."""
    voters: tuple[str, ...] = ()
    seats: dict[str, int] = msgspec.field(default_factory=dict[str, int])
    """The etcd member id of each server, by name. A server gets a new id whenever it rejoins."""
    newest: int = 0
    version: str = ""
    leads: bool = False
    """Whether the server is the leader that schedules jobs."""
    gossip: tuple[str, int] | None = None
    """The server's gossip host and port."""
    sees: dict[str, str] = msgspec.field(default_factory=dict[str, str])
    """The RPC addresses of the other servers that are alive according to this server's gossip, by name."""
    etcd_down: bool = False
    """Whether etcd keeps crashing or can't start. `etcd` can't show this: it is also None while etcd awaits a
    quorum."""
    deadlocked: bool = False
    """Whether the server reaches enough peers for a quorum, but they have elected no leader for a long time."""
    progress: Progress | None = None
    lag: float = 0.0
    """The seconds since the server's etcd was last known to be up to date."""
    differs: tuple[str, ...] = ()
    """The peers whose records differ from this server's at the same revision."""
    trusts_removed_key: bool = False
    """Whether the server's etcd still accepts members that only have a removed encryption key."""
    replaceable: bool = False
    """Whether everything in the store came from a job directory, which would define it again."""

    @property
    def quorum(self) -> bool:
        return self.etcd is not None and self.etcd.quorum

    @property
    def works(self) -> bool:
        return self.quorum or self.stage in (Stage.ALONE, Stage.OUTSIDE)

    @property
    def obsolete(self) -> bool:
        """Whether the server has learned that the cluster was recovered without it."""
        return self.newest > self.generation

    @property
    def stranded(self) -> bool:
        """Whether the server belongs to a cluster, but needs other servers or a recovery to continue."""
        return bool(self.cluster) and (self.obsolete or not self.works)

    def supersedes(self, other: Standing) -> bool:
        """Whether the cluster was recovered without the other server."""
        return bool(self.cluster) and self.cluster == other.cluster and self.generation > other.generation


def fellows(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the servers that belong to the same etcd cluster."""
    return [other for other in others if me.era and other.era == me.era]


def names(servers: Sequence[Standing]) -> str:
    return ", ".join(sorted(server.name for server in servers))


# ---- Conflicts between different stores. Only an unused or obsolete store is discarded, and none is merged.


def _rank(server: Standing, all_servers: Sequence[Standing]) -> tuple[bool, bool, bool, bool, int, str]:
    """Return the rank of a server's store. In a conflict, the higher rank wins. In order of importance, a store ranks
    higher if it is in use, is replicated, can't be rebuilt from a job directory, was the target of the join, and has
    been running longer. All members of a store have the same rank."""
    members = fellows(server, all_servers) or [server]
    was_joined = bool(server.era) or not server.joins
    started = min(member.started for member in members)
    used = any(member.used for member in members)
    irreplaceable = bool(server.era) or not server.replaceable  # members can disagree on it while they load the store
    return used, bool(server.era), irreplaceable, was_joined, -started, server.era or server.name


def rivals(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the servers that have another store, which is not obsolete. The highest in rank comes first."""
    all_servers, peers = [me, *others], fellows(me, others)
    store_owners = [
        other for other in others if other.stage is not Stage.NEW and other not in peers and not other.obsolete
    ]
    current = [owner for owner in store_owners if not any(server.supersedes(owner) for server in all_servers)]
    return sorted(current, key=lambda server: _rank(server, all_servers), reverse=True)


def stronger_rivals(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the foreign servers whose store ranks higher than this server's."""
    all_servers = [me, *others]
    return [foreign for foreign in rivals(me, others) if _rank(foreign, all_servers) > _rank(me, all_servers)]


def successors(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the servers that continue the cluster after a recovery that left this server out."""
    return [other for other in others if other.supersedes(me) and other.stage is not Stage.NEW]


def expecting(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """If this server is alone, return the members of a working foreign etcd that lists its name as a voter."""
    if me.stage is not Stage.ALONE:
        return []
    return [foreign for foreign in rivals(me, others) if foreign.quorum and me.name in foreign.voters]


def why_give_up(me: Standing, others: Sequence[Standing]) -> str | None:
    """Return why this server has to give up its store and join the others, or None."""
    if recovered := successors(me, others):
        return f"the cluster was recovered without this server, and continues on {names(recovered)}"
    if members := expecting(me, others):
        if members[0].cluster == me.cluster:
            return f"its store is from before the cluster grew, and the cluster continues on {names(members)}"
        if me.replaceable:
            return f"the cluster of {names(members)} has a place in its name"
    foreign = next(iter(stronger_rivals(me, others)), None)
    if foreign is not None and foreign.stage is not Stage.OUTSIDE and not me.used:
        return f"{foreign.name} has a store too, and this server's is unused"
    return None


def why_end(me: Standing, others: Sequence[Standing]) -> str | None:
    """Return why this single server has to shut down, or None: it was meant to join a cluster, but its own store is in
    use. If the cluster's store is unused, the cluster discards that store instead."""
    stronger = stronger_rivals(me, others)
    join_targets = [member for member in expecting(me, others) if member in stronger] or (stronger if me.joins else [])
    return two_stores(join_targets[0], me) if join_targets else None


def why_not_lead(me: Standing, others: Sequence[Standing], refusals: str = "") -> str | None:
    """Return why this server may not lead although its store works, or None. Another leader might run the same jobs.
    `refusals` describes running servers that reject connections. It replaces the usual advice, because one of them may
    have the recovered store."""
    if me.obsolete:
        fix = refusals or (
            "start a server that has the recovered store, or let this one reach it; if those are lost for good, run "
            f"dkron cluster recover on {me.name}"
        )
        return f"the cluster was recovered without this server, so it does not lead: {fix}"
    for foreign in stronger_rivals(me, others):
        if foreign.works and foreign.stage is not Stage.OUTSIDE:
            return f"this server does not lead: {two_stores(foreign, me)}"
    return None


def about_rivals(me: Standing, others: Sequence[Standing]) -> str:
    """Return a warning if a foreign server's store is in use, or else an empty string."""
    foreign = next((foreign for foreign in rivals(me, others) if foreign.used), None)
    if foreign is None or me.stage is Stage.NEW:
        return ""
    return two_stores(foreign, me, gives_way=foreign in stronger_rivals(me, others))


def two_stores(foreign: Standing, me: Standing, *, gives_way: bool = True) -> str:
    """Describe the conflict between this server's store and a foreign server's, and how to resolve it."""
    if foreign.stage is Stage.OUTSIDE:
        return (
            f"{foreign.name} is also a server, but uses another --backend, or a release that can't share an embedded "
            "store: give all servers the same backend and release, or start one of them without --server"
        )
    stronger, weaker = (foreign, me) if gives_way else (me, foreign)
    # Both sides suggest emptying the lower-ranked server, unless it may have the only good data: machines that replace
    # lost ones can build a higher-ranked store before they meet the survivor. So a store is not suggested if it is
    # replicated, was recovered, or is the only one with records from users.
    may_be_better = weaker.era or weaker.generation or (stronger.replaceable and not weaker.replaceable)
    hint = f" (probably {weaker.name})" if stronger.works and not may_be_better else ""
    return (
        f"{foreign.name} is also a server, but has jobs or settings of its own, and two stores can't be merged: choose "
        f"one, and start the servers of the other with a new, empty --data-dir{hint}, or without --server"
    )


# ---- A server without a store joins one that has a store, or makes the first one.


def host_of(me: Standing, others: Sequence[Standing]) -> Standing | None:
    """Return the server to ask for membership. All new servers make the same choice."""
    store_owners = rivals(me, others)
    if not store_owners:
        return None
    with_quorum = [peer for peer in fellows(store_owners[0], store_owners) if peer.quorum]
    return min(with_quorum, key=lambda server: server.name, default=store_owners[0])


def why_wait(me: Standing, others: Sequence[Standing], unresponsive: Sequence[str], expect: int) -> str | None:
    """Return why this server may not create a store although no server has a current one, or None. `expect` is the
    setting `bootstrap-expect`."""
    all_servers = [me, *others]
    if outdated := [other for other in others if other.stage is not Stage.NEW]:
        return f"the store on {names(outdated)} is from before a recovery: see what /health advises there"
    if unresponsive:
        return f"waits for an answer from {', '.join(unresponsive)}: check that their RPC port can be reached"
    if earlier := [server for server in all_servers if server.cluster]:
        return (
            f"{names(earlier)} belonged to a cluster, but no server with its store answers: start one of them; if all "
            "are lost, run dkron cluster recover --snapshot FILE, or begin anew with another --data-dir"
        )
    if len(all_servers) < expect:
        return f"waits for {expect} servers (bootstrap-expect), sees {len(all_servers)}: {names(all_servers)}"
    first = min(server.name for server in all_servers)
    return None if first == me.name else f"waits for {first} to make the store"


# ---- Members of one etcd have different records, because disks were restored from older copies.


def in_conflict(member: Standing, members: Sequence[Standing]) -> list[Standing]:
    """Return the members whose records differ from `member`'s. It is enough if one side has noticed the difference."""
    return [other for other in members if other.name in member.differs or member.name in other.differs]


def why_diverged(me: Standing, others: Sequence[Standing]) -> str | None:
    """Return why this member has to copy its peers' records, or None. The records that most members share are
    authoritative, and etcd's leader breaks a tie."""
    if not me.quorum:
        return None
    members = [me, *(peer for peer in fellows(me, others) if peer.quorum)]

    def authority(member: Standing) -> tuple[int, bool, str]:
        follows = member.etcd is None or not member.etcd.leads
        return len(in_conflict(member, members)), follows, member.name

    conflicts = in_conflict(me, members)
    if min(members, key=authority) not in conflicts:
        return None
    return f"its records differ from those of {names(conflicts)}, because a disk has gone back in time"


COMPARISON_SECONDS: Final = 3.0
"""The time between two comparisons of a member's records with those of the others."""
_MAX_IN_SYNC_LAG_SECONDS: Final = 2 * COMPARISON_SECONDS
"""The lag of a member that has missed one comparison with the others."""


def is_left_behind(me: Standing, others: Sequence[Standing], membership: Membership) -> bool:
    """Return whether this member fails to follow peers that have a quorum without it. This is never the case while
    peers wait to restart their etcd, because they may not trust this member's key yet."""
    members = fellows(me, others)
    in_sync = [member for member in (me, *members) if member.quorum and member.lag < _MAX_IN_SYNC_LAG_SECONDS]
    restarting = any(member.wants_turn for member in members)
    return me not in in_sync and not restarting and can_spare(me.name, membership, in_sync)


# ---- Quorum arithmetic, and the order of maintenance.


def absent(server: Membership | Standing, members: Sequence[Standing]) -> list[str]:
    """Return the names of `server`'s voters that are missing from `members` or have no quorum."""
    working = {member.name for member in members if member.quorum}
    return [name for name in server.voters if name not in working]


def tolerated(voters: int, missing: int) -> int:
    """Return how many more servers may fail. The result is negative without a quorum."""
    return voters - missing - (voters // 2 + 1)


def can_spare(name: str, membership: Membership, members: Sequence[Standing]) -> bool:
    """Return whether etcd would have a quorum after the named voter was removed."""
    return tolerated(len({*membership.voters} - {name}), len({*absent(membership, members)} - {name})) >= 0


def is_next(me: Standing, others: Sequence[Standing]) -> bool:
    """Return whether no peer holds the maintenance lock or is ahead in the queue for it. etcd's leader comes last."""

    def queue_position(server: Standing) -> tuple[bool, str]:
        return server.etcd is not None and server.etcd.leads, server.name

    return not any(
        other.has_turn or (other.wants_turn and queue_position(other) < queue_position(me)) for other in others
    )


def needs_detour(me: Standing, others: Sequence[Standing], membership: Membership) -> bool:
    """Return whether both this member and a peer have new addresses. If only one member has moved, no proxy is needed:
    Raft's messages use the connections that the moved member opens."""
    known = {member.name: member.url for member in membership.seats}
    moved = [server.name for server in (me, *fellows(me, others)) if known.get(server.name, server.url) != server.url]
    return me.name in moved and len(moved) > 1


# ---- etcd's space.

_MAX_FREE_BYTES: Final = 256 << 20


def crowded(etcd: EtcdState, quota: int) -> bool:
    """Return whether old revisions have to be compacted earlier than usual."""
    return etcd.full or etcd.in_use > quota // 8


def fragmented(etcd: EtcdState, quota: int) -> bool:
    """Return whether etcd should be defragmented. etcd reuses free space, but the space counts towards the quota."""
    free = etcd.size - etcd.in_use
    if etcd.full:
        # etcd only updates `in_use` when it writes, which a full etcd no longer does.
        return near_quota(etcd, quota)
    return free > min(quota // 8, _MAX_FREE_BYTES) and (free > etcd.in_use or near_quota(etcd, quota))


def others_defragment_first(etcd: EtcdState, others: Sequence[Standing], quota: int) -> bool:
    """Whether etcd's leader has to wait for a member that is fragmented, or has yet to notice that etcd is full."""
    states = [other.etcd for other in others if other.etcd is not None and other.quorum]
    return any(fragmented(state, quota) or (etcd.full and not state.full) for state in states)


def near_quota(etcd: EtcdState, quota: int) -> bool:
    return etcd.size > quota * 3 // 4
