"""The members and their tags."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.gossip.codec.messages import Address, NodeState
from dkronpy.cluster.gossip.codec.msgpack import CodecError, pack, unpack
from dkronpy.cluster.gossip.codec.serf_messages import JoinIntent, LeaveIntent
from dkronpy.cluster.gossip.context import Context, MembersChanged
from dkronpy.cluster.gossip.profile import Profile
from dkronpy.cluster.gossip.serf.lamport import LamportClock
from dkronpy.cluster.gossip.swim.nodes import MAX_META, Node
from dkronpy.core.model.nodes.member import Member, MemberStatus

log = logging.getLogger(__name__)

# ---- Tags on the wire: 0xFF, followed by a map. Without the 0xFF it is only the role, as in serf's protocol 2.

_MAGIC: Final = b"\xff"


class TagsError(ValueError):
    """The tags are too large."""


def encode_tags(tags: Mapping[str, str]) -> bytes:
    """Raises TagsError if they need more than MAX_META bytes."""
    meta = _MAGIC + pack(dict(tags))
    if len(meta) > MAX_META:
        raise TagsError(
            f"the node's tags need {len(meta)} bytes, {len(meta) - MAX_META} more than gossip can carry: "
            "use fewer or shorter ones"
        )
    return meta


def decode_tags(meta: bytes) -> dict[str, str]:
    """Return the tags, or none if they can't be read."""
    if not meta.startswith(_MAGIC):
        return {"role": meta.decode(errors="replace")}
    try:
        tags, _ = unpack(meta, 1)
    except CodecError as error:
        log.warning("can't read a node's tags: %s", error)
        return {}
    if not isinstance(tags, dict):
        return {}
    return {
        key.decode(errors="replace"): value.decode(errors="replace")
        for key, value in tags.items()
        if isinstance(value, bytes)
    }


# ---- The cluster's members. Unlike SWIM, serf distinguishes leaving from failing, and remembers members for longer.

_MAX_INTENTS: Final = 1024
"""The most unknown members whose join or leave messages are remembered."""


@dataclass(eq=False, slots=True)
class Known:
    """A member, and the Lamport time at which it last joined or left."""

    member: Member
    ltime: int = 0
    gone_at: int = 0

    @property
    def status(self) -> MemberStatus:
        return self.member.status

    @property
    def address(self) -> Address:
        return Address(self.member.addr, self.member.port)


@dataclass(frozen=True, slots=True)
class _Intent:
    leaving: bool
    ltime: int
    at: int


class Members:
    """All members, by name. Calls `refute` when others wrongly report that this node is leaving, and `forgotten` with
    the name of a member that was removed."""

    def __init__(
        self,
        context: Context,
        profile: Profile,
        me: str,
        clock: LamportClock,
        refute: Callable[[], None],
        forgotten: Callable[[str], None],
    ) -> None:
        self._context = context
        self._profile = profile
        self._me = me
        self._clock = clock
        self._refute = refute
        self._forgotten = forgotten
        self._known: dict[str, Known] = {}
        self._sorted: Sequence[Member] | None = None
        self._intents: dict[str, _Intent] = {}
        self.leaving = False
        """Whether this node is leaving."""

    def __len__(self) -> int:
        return len(self._known)

    def __iter__(self) -> Iterator[Known]:
        return iter(self._known.values())

    def get(self, name: str) -> Known | None:
        return self._known.get(name)

    def by_name(self) -> Sequence[Member]:
        """Return the members, sorted by name. The result is the same object until a member changes."""
        if self._sorted is None:
            self._sorted = tuple(sorted((known.member for known in self), key=lambda member: member.name))
        return self._sorted

    def count(self, status: MemberStatus) -> int:
        """Return the number of members with this status."""
        return sum(known.status is status for known in self)

    def of(self, status: MemberStatus) -> list[Known]:
        """Return the members with this status."""
        return [known for known in self if known.status is status]

    # ---- reports from SWIM

    def joined(self, node: Node) -> None:
        """A node has joined or rejoined."""
        known = self._known.get(node.name)
        status, ltime = MemberStatus.ALIVE, 0
        if known is None:
            intent = self._intents.pop(node.name, None)
            if intent is not None:
                ltime = intent.ltime
                status = MemberStatus.LEAVING if intent.leaving else MemberStatus.ALIVE
            self._known[node.name] = Known(_member(node, status), ltime)
        else:
            known.member, known.gone_at = _member(node, status), 0
        log.info("member %s joined at %s", node.name, node.address)
        self._changed()

    def left(self, node: Node) -> None:
        """A node has died or left. It has failed, unless it announced before that it is leaving."""
        known = self._known.get(node.name)
        if known is None or known.status not in (MemberStatus.ALIVE, MemberStatus.LEAVING):
            return
        meant = known.status is MemberStatus.LEAVING or node.state is NodeState.LEFT
        self._set(known, MemberStatus.LEFT if meant else MemberStatus.FAILED)
        known.gone_at = self._context.now
        log.info("member %s %s", node.name, "left" if meant else "failed")

    def updated(self, node: Node) -> None:
        """A node has changed its tags or address."""
        known = self._known.get(node.name)
        if known is not None:
            known.member = _member(node, known.status)
            self._changed()

    # ---- messages from members. Both methods return whether the message is new

    def leave_intent(self, leave: LeaveIntent) -> bool:
        """A member is leaving, or a failed member is declared to have left."""
        self._clock.witness(leave.ltime)
        known = self._known.get(leave.node)
        if known is None:
            return self._remember(leave.node, leaving=True, ltime=leave.ltime)
        if leave.ltime <= known.ltime:
            return False
        if leave.node == self._me and not self.leaving:
            self._refute()
            return False
        known.ltime = leave.ltime
        if known.status is MemberStatus.ALIVE:
            self._set(known, MemberStatus.LEAVING)
        elif known.status is MemberStatus.FAILED:
            self._set(known, MemberStatus.LEFT)
        if leave.prune:
            self._prune(known)
        return True

    def join_intent(self, join: JoinIntent) -> bool:
        """A member has joined. This overrides an older leave message."""
        self._clock.witness(join.ltime)
        known = self._known.get(join.node)
        if known is None:
            return self._remember(join.node, leaving=False, ltime=join.ltime)
        if join.ltime <= known.ltime:
            return False
        known.ltime = join.ltime
        if known.status is MemberStatus.LEAVING:
            self._set(known, MemberStatus.ALIVE)
        return True

    def _remember(self, name: str, *, leaving: bool, ltime: int) -> bool:
        """Remember a message about an unknown node, which may become a member later."""
        intent = self._intents.get(name)
        if intent is None and len(self._intents) >= _MAX_INTENTS:
            return False
        if intent is not None and ltime <= intent.ltime:
            return False
        self._intents[name] = _Intent(leaving, ltime, self._context.now)
        return True

    def _prune(self, known: Known) -> None:
        """Forget a member. If it is still leaving, wait until it must have left."""
        if known.status is MemberStatus.LEAVING:
            delay = self._profile.broadcast_timeout + self._profile.leave_delay
            self._context.after(delay, lambda: self._forget(known))
        else:
            self._forget(known)

    # ---- time

    def reap(self) -> None:
        """Forget members that failed or left long ago."""
        now = self._context.now
        timeouts = {
            MemberStatus.FAILED: self._profile.reconnect_timeout,
            MemberStatus.LEFT: self._profile.tombstone_timeout,
        }
        for known in list(self):
            timeout = timeouts.get(known.status)
            if timeout is not None and now - known.gone_at > timeout:
                self._forget(known)
        old = now - self._profile.intent_timeout
        self._intents = {name: intent for name, intent in self._intents.items() if intent.at >= old}

    def _forget(self, known: Known) -> None:
        name = known.member.name
        if self._known.get(name) is known and name != self._me:
            del self._known[name]
            log.info("forgot member %s", name)
            self._forgotten(name)
            self._changed()

    def _set(self, known: Known, status: MemberStatus) -> None:
        known.member = known.member.with_status(status)
        self._changed()

    def _changed(self) -> None:
        self._sorted = None
        self._context.emit(MembersChanged())


def _member(node: Node, status: MemberStatus) -> Member:
    tags = decode_tags(node.meta)
    return Member(node.name, node.address.host, node.address.port, tags, status, *node.versions, limits=None)
