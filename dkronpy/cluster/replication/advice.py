"""What a server tells operators about the others, and when it lets them recover the cluster. No I/O, no clock.

A recovery makes all other servers give up their data. So it is only advised when nothing shows that they still run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from dkronpy.cluster.replication import rules
from dkronpy.cluster.replication.files import Stage
from dkronpy.cluster.replication.rules import Standing, names

OTHER_KEY = "it has another key"
"""The reason in `ClusterView.refusing` if two servers share no key."""


@dataclass(frozen=True)
class ClusterView:
    """What one server knows of all servers."""

    me: Standing
    others: Sequence[Standing] = ()
    """The servers that have answered."""
    silent: Sequence[str] = ()
    """The servers that gossip believes to be alive, but that have not answered."""
    refusing: Mapping[str, str] = field(default_factory=dict[str, str])
    """Why servers can't be asked although they seem to run, by name. A node whose name is unknown is described."""

    @property
    def members(self) -> list[Standing]:
        """This server, and those of the same etcd cluster that have answered."""
        return [self.me, *rules.fellows(self.me, self.others)]

    @property
    def absent(self) -> list[str]:
        """The voters whose etcd does not work."""
        return rules.absent(self.me, self.members)

    @property
    def pending(self) -> list[Standing]:
        """The other members that have yet to say how new their data is. Servers of 0.3.0, which name no `voters`, never
        say that."""
        return [fellow for fellow in rules.fellows(self.me, self.others) if fellow.voters and fellow.progress is None]

    @property
    def unhealthy(self) -> list[Standing]:
        """The voters whose etcd works, but that have a fault of their own."""
        voters = [member for member in self.members if member.quorum and member.name in self.me.voters]
        return [voter for voter in voters if voter.problem or voter.issues]

    @property
    def tolerates(self) -> int | None:
        """How many more servers may fail; less than 0 without a majority, and None without members. An unhealthy server
        still votes, but nobody should count on it."""
        if not self.me.voters:
            return None
        votes = rules.tolerated(len(self.me.voters), len(self.absent))
        return max(votes - len(self.unhealthy), min(votes, 0))

    def trouble_of(self, name: str) -> str:
        """Return what is wrong with a server, or nothing."""
        server = next((server for server in (self.me, *self.others) if server.name == name), None)
        if server is None:
            return f"runs, but {self.refusing[name]}" if name in self.refusing else "does not answer"
        if server in self.members:
            if not (self.me.quorum or server.quorum) and _has_former_seat(server, self):
                return "its disk has gone back in time"
            return "; ".join(filter(None, (server.problem, *server.issues)))
        if server.stage is Stage.NEW:
            return "has no data, and asks for its place"
        return "runs with another store"


def newest(servers: Sequence[Standing]) -> Standing:
    """Return the server with the newest data. Of two that are even, all servers choose the same one."""
    return min(servers, key=lambda server: (-_revision(server), server.name))


def _revision(server: Standing) -> int:
    return 0 if server.progress is None else server.progress.revision


def about_refusals(refusing: Mapping[str, str]) -> str:
    """Return why servers that run can't be asked, and the fix."""
    if other_key := sorted(name for name, reason in refusing.items() if reason == OTHER_KEY):
        return (
            f"this server shares no key with {', '.join(other_key)}: restart whichever was down while the key was "
            "changed, with the current key in --encrypt"
        )
    return "; ".join(f"{name} runs, but {reason}" for name, reason in sorted(refusing.items()))


def _about_silent(silent: Sequence[str]) -> str:
    return f"{', '.join(silent)} counts as alive, but does not answer: if this lasts, check its rpc-port"


# ---- While the store has a majority.


def failing_members(view: ClusterView) -> dict[str, str]:
    """Return a warning for each other voter that does not keep the store and the history up to date, by its name."""
    more = view.tolerates or 0
    margin = f"the loss of {more if more > 0 else 'no'} more of its servers"
    running = {*(other.name for other in view.others), *view.silent, *view.refusing}
    gone = [name for name in view.absent if name not in running]
    warnings = dict.fromkeys(
        gone,
        f"the store lacks {', '.join(gone)}, and survives {margin}: start it, start a new machine with its name, or "
        f"run dkron cluster remove {''.join(gone[:1])}",
    )
    for name in view.absent:
        if name in view.refusing:
            trouble = about_refusals({name: view.refusing[name]})
        elif name in view.silent:
            trouble = _about_silent([name])
        else:
            trouble = f"{name} says: {view.trouble_of(name) or 'its etcd is starting'}"
        warnings.setdefault(name, f"the store lacks {name}, and survives {margin}; {trouble}")
    for member in view.unhealthy:
        if member.problem and member is not view.me:
            warnings[member.name] = f"{member.name} is unhealthy: {member.problem}"
    return warnings


def risks(view: ClusterView) -> list[str]:
    """Return the warnings if the cluster survives less than its number of servers suggests."""
    if failing := failing_members(view):
        return [*dict.fromkeys(failing.values())]
    return ["with two servers, no job runs if either crashes: add a third one"] if len(view.me.voters) == 2 else []


# ---- Without a majority.


def _able(view: ClusterView) -> list[Standing]:
    """Return the voters that would vote if they had a majority."""
    voters = [member for member in view.members if member.name in view.me.voters]
    return [voter for voter in voters if not (voter.etcd_down or _has_former_seat(voter, view))]


def _has_former_seat(member: Standing, view: ClusterView) -> bool:
    """Whether a member's disk is from before it last joined. Its vote then counts for nothing."""
    own, current = member.seats.get(member.name), newest(view.members).seats.get(member.name)
    return None not in (own, current) and own != current


def electors(view: ClusterView) -> list[Standing]:
    """Return the voters that run, if they are enough to elect a leader. Otherwise return none."""
    able, voters = _able(view), len(view.me.voters)
    return able if rules.tolerated(voters, voters - len(able)) >= 0 else []


def _could_elect(view: ClusterView) -> bool:
    return any(not voter.deadlocked for voter in electors(view))


def _seen_by_newest(view: ClusterView) -> ClusterView:
    """Return the view of the member that would recover. It may know voters that joined after this server's disk was
    copied, and refuses a recovery until those have given up, too."""
    best = newest(view.members)
    return ClusterView(best, [member for member in view.members if member is not best])


def why_others_may_run(view: ClusterView) -> str | None:
    """Return what shows that a server still runs although it can't be asked, or None."""
    if view.refusing:
        return about_refusals(view.refusing)
    if view.silent:
        return _about_silent(view.silent)
    return None


def no_majority(view: ClusterView) -> str:
    """Return why this member's etcd has no majority, and the fix."""
    if working := [member for member in view.members if member.quorum]:
        return (
            f"the store works on {names(working)}, but not here yet: if this lasts, check that each etcd-port is open"
        )
    if _could_elect(view) or (electors(view) and _could_elect(_seen_by_newest(view))):
        return "the members of the store have no leader: if this lasts, check that each etcd-port is open"
    if reason := why_others_may_run(view):
        return f"this server has no majority in the store: {reason}"
    if view.pending:
        return f"the store has no majority, and this server waits to hear how new the data of {names(view.pending)} is"
    able, answering = {member.name for member in _able(view)}, {server.name for server in view.others}
    lacking = [name for name in view.me.voters if name not in able]
    down = [name for name in lacking if name not in answering and name != view.me.name]
    running = "".join(f" ({name}: {view.trouble_of(name)[:80]})" for name in lacking if name in answering)
    best = newest(view.members).name
    recover = f"run dkron cluster recover on {best}" + (", which has the newest data" if view.members[1:] else "")
    fix = f"start {', '.join(down)} again; if that is impossible, {recover}" if down else recover
    if deadlocked := electors(view):
        return (
            f"{names(deadlocked)} reach each other, but can't elect a leader for the store, probably because their "
            f"addresses have changed or disks have gone back in time: {fix}"
        )
    return f"the store has no majority without {', '.join(lacking)}{running}: {fix}"


def why_needless(view: ClusterView, *, snapshot: bool) -> str | None:
    """Return why there is nothing to recover, or None. Going back to a `snapshot` needs no reason."""
    me = view.me
    if me.stage is Stage.ALONE and not me.obsolete:
        return f"{me.name} is the only server and has its store: there is nothing to recover"
    own = [server for server in (me, *view.others) if me.cluster in ("", server.cluster)]
    working = [server for server in own if server.quorum and not server.obsolete]
    working += [server for server in rules.successors(me, view.others) if server not in working]
    if working and not snapshot:
        return (
            f"the store works on {names(working)}, so there is nothing to recover; to get rid of a lost server, use "
            "dkron cluster remove"
        )
    return None


def why_harmful(view: ClusterView, *, snapshot: bool) -> str | None:
    """Return why a recovery on this server would lose more than it has to, or None. Operators can overrule this."""
    if reason := why_others_may_run(view):
        return f"other servers may have newer data: {reason}"
    if snapshot or view.me.quorum or view.me.stage is not Stage.MEMBER:
        return None
    if _could_elect(view):
        return f"{names(_able(view))} run, and are a majority: wait, or check that each etcd-port is open"
    if view.pending:
        return f"{names(view.pending)} may have newer data than {view.me.name}: try again in a moment"
    if _revision(best := newest(view.members)) > _revision(view.me):
        return f"{best.name} has newer data than {view.me.name}: run dkron cluster recover on {best.name}"
    return None
