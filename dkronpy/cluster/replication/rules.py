"""What a server does about the others, given what each says about itself. No I/O, no clock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from dkronpy.cluster.replication.files import Membership, Stage

# ---- What a server says about itself.


class EtcdState(msgspec.Struct, frozen=True):
    """What a server's etcd reports. Sizes are in bytes."""

    version: str
    revision: int = 0
    size: int = 0
    in_use: int = 0
    quorum: bool = False
    """Whether it votes, and follows a leader."""
    leads: bool = False
    full: bool = False
    """Whether a member has reached its quota, so that all reject writes."""


class Progress(msgspec.Struct, frozen=True):
    """How new a server's data is: its revision in etcd, and the time (ns) up to which it has the leader's decisions."""

    revision: int
    decided: int


class Standing(msgspec.Struct, frozen=True):
    """`cluster`, `generation`, `era`, `voters`, `newest` and `version` are those of its `Membership`. Servers of 0.3.0
    lack the fields after `problem`."""

    name: str
    stage: Stage
    cluster: str = ""
    generation: int = 0
    era: str = ""
    used: bool = True
    """False if its store has nothing that anybody would miss."""
    joins: bool = False
    """Whether its settings name nodes to join."""
    started: int = 0
    """When (ns) its process started."""
    url: str = ""
    """Where the other members reach its etcd."""
    etcd: EtcdState | None = None
    """None if its etcd does not answer."""
    serving: bool = False
    """Whether it uses its store."""
    wants_turn: bool = False
    has_turn: bool = False
    snapshot: int = 0
    """When (ns) it took its newest snapshot."""
    problem: str = ""
    """Why it can't use its store or its history."""
    issues: tuple[str, ...] = ()
    """What else makes this server unhealthy, and not the whole cluster."""
    voters: tuple[str, ...] = ()
    seats: dict[str, int] = msgspec.field(default_factory=dict[str, int])
    """The id in etcd of each member, by its name. A server gets another one whenever it joins anew."""
    newest: int = 0
    version: str = ""
    leads: bool = False
    """Whether it schedules jobs."""
    gossip: tuple[str, int] | None = None
    """The address of its gossip."""
    sees: dict[str, str] = msgspec.field(default_factory=dict[str, str])
    """The RPC addresses of the other servers that its gossip believes to be alive."""
    etcd_down: bool = False
    """Whether its etcd keeps ending, or can't be started. One that only waits for a majority does not answer either."""
    deadlocked: bool = False
    """Whether it reaches enough other members for a majority, but they have elected no leader for a long time."""
    progress: Progress | None = None
    lag: float = 0.0
    """Seconds since its etcd was last known to have everything that the majority has."""
    differs: tuple[str, ...] = ()
    """The members that have other records than this one at the same revision."""
    trusts_removed_key: bool = False
    """Whether its etcd still lets in members that only have a removed key."""
    replaceable: bool = False
    """Whether its store only has what a job directory defines, and would define again."""

    @property
    def quorum(self) -> bool:
        return self.etcd is not None and self.etcd.quorum

    @property
    def works(self) -> bool:
        """Whether its store takes writes."""
        return self.quorum or self.stage in (Stage.ALONE, Stage.OUTSIDE)

    @property
    def obsolete(self) -> bool:
        """Whether it has heard that the cluster was recovered without it."""
        return self.newest > self.generation

    @property
    def stranded(self) -> bool:
        """Whether it belongs to a cluster, but needs other servers or a recovery to go on."""
        return bool(self.cluster) and (self.obsolete or not self.works)

    def supersedes(self, other: Standing) -> bool:
        """Whether the cluster was recovered without the other server."""
        return bool(self.cluster) and self.cluster == other.cluster and self.generation > other.generation


def fellows(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the servers that belong to the same etcd cluster."""
    return [other for other in others if me.era and other.era == me.era]


def names(servers: Sequence[Standing]) -> str:
    return ", ".join(sorted(server.name for server in servers))


# ---- Servers with different stores meet. Only an unused or obsolete store is given up; none is merged.


def _rank(server: Standing, everybody: Sequence[Standing]) -> tuple[bool, bool, bool, bool, int, str]:
    """The higher one stays: a store in use, then one of several servers, then one that no job directory can replace,
    then one that the other has joined, then the one that has been running longer. All members of a store have the
    same rank."""
    members = fellows(server, everybody) or [server]
    was_joined = bool(server.era) or not server.joins
    started = min(member.started for member in members)
    used = any(member.used for member in members)
    irreplaceable = bool(server.era) or not server.replaceable  # members can disagree on it while they load the store
    return used, bool(server.era), irreplaceable, was_joined, -started, server.era or server.name


def rivals(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the servers that have another store, which is not obsolete. The highest in rank comes first."""
    everybody, same = [me, *others], fellows(me, others)
    keepers = [other for other in others if other.stage is not Stage.NEW and other not in same and not other.obsolete]
    current = [keeper for keeper in keepers if not any(server.supersedes(keeper) for server in everybody)]
    return sorted(current, key=lambda server: _rank(server, everybody), reverse=True)


def stronger_rivals(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the rivals that this server has to give way to."""
    everybody = [me, *others]
    return [rival for rival in rivals(me, others) if _rank(rival, everybody) > _rank(me, everybody)]


def successors(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the servers that have the store as it was recovered without this one."""
    return [other for other in others if other.supersedes(me) and other.stage is not Stage.NEW]


def expecting(me: Standing, others: Sequence[Standing]) -> list[Standing]:
    """Return the members of another store that works, and in which this single server has a seat."""
    if me.stage is not Stage.ALONE:
        return []
    return [rival for rival in rivals(me, others) if rival.quorum and me.name in rival.voters]


def why_give_up(me: Standing, others: Sequence[Standing]) -> str | None:
    """Return why this server has to give up its store and join the others, or None."""
    if recovered := successors(me, others):
        return f"the cluster was recovered without this server, and continues on {names(recovered)}"
    if members := expecting(me, others):
        if members[0].cluster == me.cluster:
            return f"its store is from before the cluster grew, and the cluster continues on {names(members)}"
        if me.replaceable:
            return f"the cluster of {names(members)} has a place in its name"
    rival = next(iter(stronger_rivals(me, others)), None)
    if rival is not None and rival.stage is not Stage.OUTSIDE and not me.used:
        return f"{rival.name} has a store too, and this server's is unused"
    return None


def why_end(me: Standing, others: Sequence[Standing]) -> str | None:
    """Return why this single server has to end: it was meant to join a cluster, but has a store in use. A cluster
    with an unused store gives way to it instead."""
    stronger = stronger_rivals(me, others)
    meant_for = [member for member in expecting(me, others) if member in stronger] or (stronger if me.joins else [])
    return two_stores(meant_for[0], me) if meant_for else None


def why_not_lead(me: Standing, others: Sequence[Standing], refusals: str = "") -> str | None:
    """Return why this server may not lead although its store works: another leader may run the same jobs. `refusals`
    says why servers that run can't be asked. One of them may have the recovered store, so that comes first."""
    if me.obsolete:
        fix = refusals or (
            "start a server that has the recovered store, or let this one reach it; if those are lost for good, run "
            f"dkron cluster recover on {me.name}"
        )
        return f"the cluster was recovered without this server, so it does not lead: {fix}"
    for rival in stronger_rivals(me, others):
        if rival.works and rival.stage is not Stage.OUTSIDE:
            return f"this server does not lead: {two_stores(rival, me)}"
    return None


def about_rivals(me: Standing, others: Sequence[Standing]) -> str:
    """Return a warning if another server keeps a store of its own that is in use, or nothing."""
    rival = next((rival for rival in rivals(me, others) if rival.used), None)
    if rival is None or me.stage is Stage.NEW:
        return ""
    return two_stores(rival, me, gives_way=rival in stronger_rivals(me, others))


def two_stores(rival: Standing, me: Standing, *, gives_way: bool = True) -> str:
    """Return what is wrong if there is this rival, and the fix. Both sides name the same server to be emptied, but
    only a single one that has never been recovered, and only beside a store that works. Any other may have the only
    good data: machines that have replaced lost ones can make a stronger store before they meet it. For the same
    reason, a store with records of users is never named beside one that only has those of a job directory."""
    if rival.stage is Stage.OUTSIDE:
        return (
            f"{rival.name} is also a server, but uses another --backend, or a release that can't share an embedded "
            "store: give all servers the same backend and release, or start one of them without --server"
        )
    stronger, weaker = (rival, me) if gives_way else (me, rival)
    may_be_better = weaker.era or weaker.generation or (stronger.replaceable and not weaker.replaceable)
    hint = f" (probably {weaker.name})" if stronger.works and not may_be_better else ""
    return (
        f"{rival.name} is also a server, but has jobs or settings of its own, and two stores can't be merged: choose "
        f"one, and start the servers of the other with a new, empty --data-dir{hint}, or without --server"
    )


# ---- A server without a store joins one that has a store, or makes the first one.


def host_of(me: Standing, others: Sequence[Standing]) -> Standing | None:
    """Return the server to ask for a seat. All new servers choose the same one."""
    keepers = rivals(me, others)
    if not keepers:
        return None
    able = [fellow for fellow in fellows(keepers[0], keepers) if fellow.quorum]
    return min(able, key=lambda server: server.name, default=keepers[0])


def why_wait(me: Standing, others: Sequence[Standing], silent: Sequence[str], expect: int) -> str | None:
    """Return why this server may not make a new store although no server has a current one, or None. `silent` are
    servers that are alive but have not answered."""
    everybody = [me, *others]
    if outdated := [other for other in others if other.stage is not Stage.NEW]:
        return f"the store on {names(outdated)} is from before a recovery: see what /health advises there"
    if silent:
        return f"waits for an answer from {', '.join(silent)}: check that their RPC port can be reached"
    if earlier := [server for server in everybody if server.cluster]:
        return (
            f"{names(earlier)} belonged to a cluster, but no server with its store answers: start one of them; if all "
            "are lost, run dkron cluster recover --snapshot FILE, or begin anew with another --data-dir"
        )
    if len(everybody) < expect:
        return f"waits for {expect} servers (bootstrap-expect), sees {len(everybody)}: {names(everybody)}"
    first = min(server.name for server in everybody)
    return None if first == me.name else f"waits for {first} to make the store"


# ---- Members of one etcd have different records, because disks have gone back in time.


def in_conflict(member: Standing, members: Sequence[Standing]) -> list[Standing]:
    """Return the members whose records differ from this one's. Either of two may be the only one that notices."""
    return [other for other in members if other.name in member.differs or member.name in other.differs]


def why_diverged(me: Standing, others: Sequence[Standing]) -> str | None:
    """Return why this member has to copy the records of the others, or None. Those of the most members count; of two
    that are even, those of etcd's leader."""
    if not me.quorum:
        return None
    members = [me, *(fellow for fellow in fellows(me, others) if fellow.quorum)]

    def authority(member: Standing) -> tuple[int, bool, str]:
        follows = member.etcd is None or not member.etcd.leads
        return len(in_conflict(member, members)), follows, member.name

    conflicts = in_conflict(me, members)
    if min(members, key=authority) not in conflicts:
        return None
    return f"its records differ from those of {names(conflicts)}, because a disk has gone back in time"


COMPARISON_SECONDS: Final = 3.0
"""The time between two comparisons of a member's records with those of the others."""
_IN_STEP_SECONDS: Final = 2 * COMPARISON_SECONDS
"""The lag of a member that has missed one comparison with the others."""


def is_left_behind(me: Standing, others: Sequence[Standing], membership: Membership) -> bool:
    """Whether this member does not follow the others, although they are a majority without it. Members that are about
    to restart their etcd may not trust its key yet."""
    members = fellows(me, others)
    in_step = [member for member in (me, *members) if member.quorum and member.lag < _IN_STEP_SECONDS]
    restarting = any(member.wants_turn for member in members)
    return me not in in_step and not restarting and can_spare(me.name, membership, in_step)


# ---- Members leave, and take turns.


def absent(server: Membership | Standing, members: Sequence[Standing]) -> list[str]:
    """Return the voters of a server's store that are not among these members with a working etcd."""
    working = {member.name for member in members if member.quorum}
    return [name for name in server.voters if name not in working]


def tolerated(voters: int, missing: int) -> int:
    """Return how many more servers may fail; less than 0 without a majority."""
    return voters - missing - (voters // 2 + 1)


def can_spare(name: str, membership: Membership, members: Sequence[Standing]) -> bool:
    """Whether a majority of the voters works after this one is removed."""
    return tolerated(len({*membership.voters} - {name}), len({*absent(membership, members)} - {name})) >= 0


def is_next(me: Standing, others: Sequence[Standing]) -> bool:
    """Whether no other member has the turn, or comes first. etcd's leader comes last."""

    def place(server: Standing) -> tuple[bool, str]:
        return server.etcd is not None and server.etcd.leads, server.name

    return not any(other.has_turn or (other.wants_turn and place(other) < place(me)) for other in others)


def needs_detour(me: Standing, others: Sequence[Standing], membership: Membership) -> bool:
    """Whether this member and another one both have new addresses. One would do: raft's messages then use the
    connections that it opens."""
    known = {seat.name: seat.url for seat in membership.seats}
    moved = [server.name for server in (me, *fellows(me, others)) if known.get(server.name, server.url) != server.url]
    return me.name in moved and len(moved) > 1


# ---- etcd's space.

_MOST_FREE: Final = 256 << 20


def crowded(etcd: EtcdState, quota: int) -> bool:
    """Whether old revisions have to go early."""
    return etcd.full or etcd.in_use > quota // 8


def fragmented(etcd: EtcdState, quota: int) -> bool:
    """Whether to give free space back. etcd uses it again by itself, but it counts towards the quota. A full etcd
    may not know how much is free: it counts that when it writes."""
    free = etcd.size - etcd.in_use
    if etcd.full:
        return near_quota(etcd, quota)
    return free > min(quota // 8, _MOST_FREE) and (free > etcd.in_use or near_quota(etcd, quota))


def others_defragment_first(etcd: EtcdState, others: Sequence[Standing], quota: int) -> bool:
    """Whether etcd's leader has to wait for a member that is fragmented, or has yet to notice that etcd is full."""
    states = [other.etcd for other in others if other.etcd is not None and other.quorum]
    return any(fragmented(state, quota) or (etcd.full and not state.full) for state in states)


def near_quota(etcd: EtcdState, quota: int) -> bool:
    return etcd.size > quota * 3 // 4
