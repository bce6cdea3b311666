"""Keeps serf's table of the cluster's members, with their tags and status.

The SWIM layer reports which nodes respond. Intents, the messages in which nodes announce that they join or leave, let
serf tell a graceful leave from a failure."""

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.gossip.codec.messages import GossipAddress, NodeState
from dkronpy.cluster.gossip.codec.msgpack import CodecError, pack, unpack
from dkronpy.cluster.gossip.codec.serf_messages import JoinIntent, LeaveIntent
from dkronpy.cluster.gossip.context import GossipContext, MembersChanged
from dkronpy.cluster.gossip.profile import GossipProfile
from dkronpy.cluster.gossip.serf.lamport import LamportClock
from dkronpy.cluster.gossip.swim.nodes import LOCAL_KEY_BYTES, MAX_META_BYTES, SwimNode
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.values.units import MINUTE, TimeNs

log = logging.getLogger(__name__)

# ---- Tags on the wire: 0xFF, followed by a map. Without the 0xFF it is only the role, as in serf's protocol 2.

_TAGS_PREFIX: Final = b"\xff"


class TagsError(ValueError):
    """The tags are too large."""


def encode_tags(tags: Mapping[str, str]) -> bytes:
    """Encode tags for gossip. Raises TagsError if they are too large."""
    meta = _TAGS_PREFIX + pack(dict(tags))
    if len(meta) > MAX_META_BYTES:
        excess = f"{len(meta) - MAX_META_BYTES} more than gossip can carry"
        raise TagsError(f"the node's tags need {len(meta)} bytes, {excess}: use fewer or shorter ones")
    return meta


def decode_tags(meta: bytes) -> dict[str, str]:
    """Return the tags, or none if they can't be read."""
    if not meta.startswith(_TAGS_PREFIX):
        return {"role": meta.decode(errors="replace")}
    try:
        tags, _ = unpack(meta, 1)
    except CodecError as error:
        log.warning("can't read a node's tags: %s", error)
        return {}
    if not isinstance(tags, dict):
        return {}
    texts = {key: value for key, value in tags.items() if isinstance(value, bytes)}
    return {key.decode(errors="replace"): value.decode(errors="replace") for key, value in texts.items()}


def decode_local_key(meta: bytes) -> bytes:
    """Return the key that follows the tags, where other programs ignore it; empty if there is none."""
    try:
        key = meta[unpack(meta, 1)[1] :] if meta.startswith(_TAGS_PREFIX) else b""
    except CodecError:
        return b""
    return key if len(key) == LOCAL_KEY_BYTES else b""


# ---- The cluster's members. Unlike SWIM, serf distinguishes leaving from failing, and remembers members for longer.

_MAX_INTENTS: Final = 1024
"""The most unknown members whose join or leave messages are remembered."""
_MAX_LOGGED_CHANGES: Final = 5
_STABLE_AFTER_NS: Final = 3 * MINUTE


@dataclass(eq=False, slots=True)
class MemberEntry:
    """A member, and the Lamport time at which it last joined or left."""

    member: Member
    ltime: int = 0
    gone_at: TimeNs = 0
    changes: int = 0
    """How often it has joined or gone since it was last stable."""
    changed_at: TimeNs = 0
    meta: bytes = b""
    """The member's tags and local key, as it has announced them."""

    @property
    def status(self) -> MemberStatus:
        return self.member.status

    @property
    def address(self) -> GossipAddress:
        return GossipAddress(self.member.addr, self.member.port)


@dataclass(frozen=True, slots=True)
class _Intent:
    leaving: bool
    ltime: int
    at: TimeNs


@dataclass(eq=False, repr=False)
class MemberTable:
    """All members, by name. Calls `_refute` when others wrongly report that this node is leaving."""

    _context: GossipContext
    _profile: GossipProfile
    _me: str
    _clock: LamportClock
    _refute: Callable[[], None]

    def __post_init__(self) -> None:
        self._entries: dict[str, MemberEntry] = {}
        self._sorted: Sequence[Member] | None = None
        self._intents: dict[str, _Intent] = {}
        self.leaving = False
        """Whether this node is leaving."""

    def __len__(self) -> int:
        return len(self._entries)

    def __iter__(self) -> Iterator[MemberEntry]:
        return iter(self._entries.values())

    def get(self, name: str) -> MemberEntry | None:
        return self._entries.get(name)

    def sorted_by_name(self) -> Sequence[Member]:
        """Return the members, sorted by name. The result is the same object until a member changes."""
        if self._sorted is None:
            self._sorted = tuple(sorted((entry.member for entry in self), key=lambda member: member.name))
        return self._sorted

    def count(self, status: MemberStatus) -> int:
        return sum(entry.status is status for entry in self)

    def with_status(self, status: MemberStatus) -> list[MemberEntry]:
        return [entry for entry in self if entry.status is status]

    # ---- reports from SWIM

    def on_join(self, node: SwimNode) -> None:
        entry = self._entries.get(node.name)
        status = MemberStatus.ALIVE
        ltime = 0
        if entry is None:
            intent = self._intents.pop(node.name, None)
            if intent is not None:
                ltime = intent.ltime
                status = MemberStatus.LEAVING if intent.leaving else MemberStatus.ALIVE
            entry = self._entries[node.name] = MemberEntry(_member(node, status), ltime)
        else:
            entry.member = _member(node, status)
            entry.gone_at = 0
        entry.meta = node.meta
        self._log_change(entry, f"joined at {node.address}")
        self._changed()

    def on_leave(self, node: SwimNode) -> None:
        """Mark a node that is gone as failed, or as left if it had announced that it was leaving."""
        entry = self._entries.get(node.name)
        if entry is None or entry.status not in (MemberStatus.ALIVE, MemberStatus.LEAVING):
            return
        is_graceful = entry.status is MemberStatus.LEAVING or node.state is NodeState.LEFT
        self._set_status(entry, MemberStatus.LEFT if is_graceful else MemberStatus.FAILED)
        entry.gone_at = self._context.now
        self._log_change(entry, "left" if is_graceful else "failed")

    def _log_change(self, entry: MemberEntry, change: str) -> None:
        """A member that can send but not receive fails and joins every few seconds, which must not fill the log."""
        entry.changes += 1
        entry.changed_at = self._context.now
        if entry.changes <= _MAX_LOGGED_CHANGES:
            log.info("member %s %s", entry.member.name, change)
        elif entry.changes == _MAX_LOGGED_CHANGES + 1:
            log.info("member %s keeps failing and joining; the log omits that until it is stable", entry.member.name)

    def on_update(self, node: SwimNode) -> None:
        """Take over a node's new tags or address."""
        entry = self._entries.get(node.name)
        if entry is not None:
            entry.member = _member(node, entry.status)
            entry.meta = node.meta
            self._changed()

    # ---- messages from members. Both methods return whether the message is new

    def handle_leave_intent(self, leave: LeaveIntent) -> bool:
        """Handle the announcement that a member is leaving, or that a failed member should count as left."""
        self._clock.witness(leave.ltime)
        entry = self._entries.get(leave.node)
        if entry is None:
            return self._remember_intent(leave.node, leaving=True, ltime=leave.ltime)
        if leave.ltime <= entry.ltime:
            return False
        if leave.node == self._me and not self.leaving:
            self._refute()
            return False
        entry.ltime = leave.ltime
        if entry.status is MemberStatus.ALIVE:
            self._set_status(entry, MemberStatus.LEAVING)
        elif entry.status is MemberStatus.FAILED:
            self._set_status(entry, MemberStatus.LEFT)
        if leave.prune:
            self._prune(entry)
        return True

    def handle_join_intent(self, join: JoinIntent) -> bool:
        """Handle the announcement that a member has joined, which overrides an older leave intent."""
        self._clock.witness(join.ltime)
        entry = self._entries.get(join.node)
        if entry is None:
            return self._remember_intent(join.node, leaving=False, ltime=join.ltime)
        if join.ltime <= entry.ltime:
            return False
        entry.ltime = join.ltime
        if entry.status is MemberStatus.LEAVING:
            self._set_status(entry, MemberStatus.ALIVE)
        return True

    def _remember_intent(self, name: str, *, leaving: bool, ltime: int) -> bool:
        """Remember a message about an unknown node, which may become a member later."""
        intent = self._intents.get(name)
        if intent is None and len(self._intents) >= _MAX_INTENTS:
            return False
        if intent is not None and ltime <= intent.ltime:
            return False
        self._intents[name] = _Intent(leaving, ltime, self._context.now)
        return True

    def _prune(self, entry: MemberEntry) -> None:
        """Forget a member. If it is still leaving, wait until it must have left."""
        if entry.status is MemberStatus.LEAVING:
            delay = self._profile.broadcast_timeout + self._profile.leave_delay
            self._context.call_later(delay, lambda: self._forget(entry))
        else:
            self._forget(entry)

    # ---- time

    def reap(self) -> None:
        """Forget members that failed or left long ago, and notice those that have become stable."""
        now = self._context.now
        profile = self._profile
        timeouts = {MemberStatus.FAILED: profile.reconnect_timeout, MemberStatus.LEFT: profile.tombstone_timeout}
        for entry in list(self):
            if now - entry.changed_at > _STABLE_AFTER_NS:
                if entry.changes > _MAX_LOGGED_CHANGES:
                    log.info("member %s is stable, with the status %s", entry.member.name, entry.status.name.lower())
                entry.changes = 0
            timeout = timeouts.get(entry.status)
            if timeout is not None and now - entry.gone_at > timeout:
                self._forget(entry)
        old = now - profile.intent_timeout
        self._intents = {name: intent for name, intent in self._intents.items() if intent.at >= old}

    def _forget(self, entry: MemberEntry) -> None:
        name = entry.member.name
        if self._entries.get(name) is entry and name != self._me:
            del self._entries[name]
            log.info("forgot member %s", name)
            self._changed()

    def _set_status(self, entry: MemberEntry, status: MemberStatus) -> None:
        entry.member = entry.member.with_status(status)
        self._changed()

    def _changed(self) -> None:
        self._sorted = None
        self._context.emit(MembersChanged())


def _member(node: SwimNode, status: MemberStatus) -> Member:
    tags = decode_tags(node.meta)
    return Member(node.name, node.address.host, node.address.port, tags, status, *node.versions, limits=None)
