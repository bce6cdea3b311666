"""Combines SWIM's failure detection and the parts of serf into one node's gossip state machine.

The module does no I/O. Messages and the time go in, and effects, such as packets to send, come out for `driver.py`."""

import random
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec

from dkronpy.cluster.gossip.codec import serf_messages
from dkronpy.cluster.gossip.codec.framing import GossipKeyring, PushPull
from dkronpy.cluster.gossip.codec.messages import GossipAddress, Message, MessageType, UserMessage
from dkronpy.cluster.gossip.codec.serf_messages import JoinIntent, LeaveIntent, PastEvent, SerfState, encode_serf
from dkronpy.cluster.gossip.context import EventReceived, GossipContext, LeaveDone, StartPushPull
from dkronpy.cluster.gossip.profile import GossipProfile
from dkronpy.cluster.gossip.serf.internal_queries import InternalQueries, NameConflictResolver
from dkronpy.cluster.gossip.serf.lamport import LamportClock, RecentItems
from dkronpy.cluster.gossip.serf.members import MemberTable, decode_local_key, encode_tags
from dkronpy.cluster.gossip.serf.queries import QueryManager
from dkronpy.cluster.gossip.swim.nodes import MEMBERLIST_PROTOCOL_VERSIONS, SwimNode
from dkronpy.cluster.gossip.swim.sender import BroadcastQueue, retransmit_count
from dkronpy.cluster.gossip.swim.swim import Swim
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.values.units import DurationNs

SERF_PROTOCOL_VERSIONS: Final = (2, 5, 4)
"""Minimum, maximum and current version of serf's protocol. The current one is 4, as in Dkron."""
MAX_EVENT_BYTES: Final = 512
_MAX_QUEUED_BROADCASTS: Final = 4096
"""The most waiting broadcasts of each kind."""
_USER_PREFIX: Final = bytes((MessageType.USER,))


class LamportTimes(msgspec.Struct, frozen=True):
    """The Lamport clocks. They must not go back when a node restarts."""

    member: int = 1
    event: int = 1
    query: int = 1


class Serf:
    """One node's gossip state. Call `advance` or `set_time` with the monotonic time before any other method, and
    afterwards carry out the result of `take_effects`."""

    def __init__(
        self,
        profile: GossipProfile,
        rng: random.Random,
        *,
        name: str,
        address: GossipAddress,
        tags: Mapping[str, str],
        keyring: GossipKeyring | None = None,
        local_key: bytes = b"",
        clocks: LamportTimes = LamportTimes(),  # noqa: B008
        align: Callable[[DurationNs], DurationNs] = lambda delay: delay,
    ) -> None:
        """Raises TagsError if the tags are too large."""
        context = GossipContext(rng, align)
        self.profile = profile
        self._context = context
        self._local_key = local_key
        self.set_time = context.set_time
        self.advance = context.advance
        self.next_deadline = context.next_deadline
        self.take_effects = context.take_effects
        self._clock = LamportClock(clocks.member)
        self._event_clock = LamportClock(clocks.event)
        self._query_clock = LamportClock(clocks.query)
        self._intents = BroadcastQueue()
        self._events = BroadcastQueue()
        self._recent = RecentItems[PastEvent](clocks.event)
        self._swim = Swim(
            context,
            profile,
            self,
            name=name,
            address=address,
            versions=bytes(MEMBERLIST_PROTOCOL_VERSIONS + SERF_PROTOCOL_VERSIONS),
            meta=encode_tags(tags) + local_key,
            encrypted=lambda: keyring is not None,
        )
        self._members = MemberTable(context, profile, name, self._clock, self.announce_join)
        internal = InternalQueries(context, name, self._members, keyring)
        self.queries = QueryManager(context, profile, self._swim, self._members, self._query_clock, internal.answer)
        self._conflicts = NameConflictResolver(context, profile, self._swim, self.queries)

    def start(self) -> None:
        """Announce this node, and start the periodic work."""
        self._swim.start()
        self._every(self.profile.reap_interval, self._reap)
        self._every(self.profile.reconnect_interval, self._reconnect)

    def _every(self, interval: DurationNs, action: Callable[[], None]) -> None:
        def act() -> None:
            action()
            self._context.call_later(interval, act)

        self._context.call_later(interval, act)

    # ---- actions of this node

    def members(self) -> Sequence[Member]:
        """Return all known members by name, including this node, as the same object until a member changes."""
        return self._members.sorted_by_name()

    def local_keys(self) -> list[tuple[Member, bytes]]:
        """Return all known members, each with its local key."""
        return [(entry.member, decode_local_key(entry.meta)) for entry in self._members]

    def suspected(self) -> set[str]:
        """Return the names of the members that still count as alive, but have missed a probe and not refuted that."""
        return {node.name for node in self._swim.nodes if node.suspicion is not None}

    def set_tags(self, tags: Mapping[str, str]) -> None:
        """Change this node's tags. Raises TagsError if they are too large."""
        meta = encode_tags(tags) + self._local_key
        if meta != self._swim.me.meta:
            self._swim.set_meta(meta)

    def announce_join(self) -> None:
        """Announce that this node has joined and isn't leaving. Overrides older messages about it."""
        join = JoinIntent(self._clock.time, self._swim.me.name)
        self._members.handle_join_intent(join)
        self._broadcast(self._intents, encode_serf(join))

    def send_event(self, name: str, payload: bytes) -> None:
        """Send a user event to all members. Raises ValueError if it is too large."""
        if len(name.encode()) + len(payload) > MAX_EVENT_BYTES:
            raise ValueError(f"an event's name and payload may have at most {MAX_EVENT_BYTES} bytes")
        event = serf_messages.UserEvent(self._event_clock.increment(), name, payload)
        self._on_event(event)
        self._broadcast(self._events, encode_serf(event))

    def leave(self) -> None:
        """Announce that this node is leaving, and emit LeaveDone when that is finished."""
        self._members.leaving = True
        leave = LeaveIntent(self._clock.increment(), self._swim.me.name)
        self._members.handle_leave_intent(leave)
        if not self._swim.has_live_peers():
            self._swim.leave(lambda: self._context.emit(LeaveDone()))
            return
        # Serf's leave intent is broadcast first, and SWIM's own leave message after it.
        on_intent_sent = self._with_broadcast_timeout(
            lambda: self._swim.leave(self._with_broadcast_timeout(self._finish_leaving))
        )
        self._intents.add(encode_serf(leave), done=on_intent_sent)
        self._swim.sender.wake()

    def stop(self) -> None:
        """Tell all members that this node is stopping, and may come back. They see it as failed."""
        self._swim.stop()

    def force_leave(self, name: str) -> None:
        """Tell all members that another one has left. If it is alive, it refutes that."""
        leave = LeaveIntent(self._clock.increment(), name)
        if self._members.handle_leave_intent(leave):
            self._broadcast(self._intents, encode_serf(leave))

    def _with_broadcast_timeout(self, action: Callable[[], None]) -> Callable[[], None]:
        """Schedule `action` for the broadcast timeout, and return a callback that runs it earlier. Even then it runs
        from a timer, because it may change the queue that is being sent."""
        timer = self._context.call_later(self.profile.broadcast_timeout, action)

        def early() -> None:
            if timer.action is not None:
                timer.cancel()
                self._context.call_later(0, action)

        return early

    def _finish_leaving(self) -> None:
        self._context.call_later(self.profile.leave_delay, lambda: self._context.emit(LeaveDone()))

    # ---- input from other nodes. All of these raise CodecError if it is invalid

    def handle(self, message: Message, sender: GossipAddress) -> None:
        """Handle a message from a datagram."""
        self._swim.receive(message, sender)

    def on_stream_ack(self, seq_no: int) -> None:
        """Handle the answer to a StreamPing."""
        self._swim.on_stream_ack(seq_no)

    def state(self, *, join: bool = False) -> PushPull:
        """Return this node's state for a push/pull."""
        return self._swim.state(join=join)

    def merge(self, remote: PushPull) -> None:
        """Merge the other side's state."""
        self._swim.merge(remote)

    @property
    def name(self) -> str:
        return self._swim.me.name

    @property
    def address(self) -> GossipAddress:
        return self._swim.me.address

    # ---- time

    def _reap(self) -> None:
        self._members.reap()
        for queue in (self._intents, self._events, self.queries.broadcasts):
            queue.prune(_MAX_QUEUED_BROADCASTS)

    def _reconnect(self) -> None:
        """Try to reach a failed member. All nodes together try each one about once per interval."""
        failed = self._members.with_status(MemberStatus.FAILED)
        alive = self._members.count(MemberStatus.ALIVE) or 1
        if failed and self._context.rng.random() <= len(failed) / alive:
            self._context.emit(StartPushPull(self._context.rng.choice(failed).address))

    # ---- serf's messages

    def receive(self, body: bytes) -> None:
        message = serf_messages.decode_serf(body)
        if isinstance(message, serf_messages.Relay):
            node = self._swim.nodes.get(message.name)
            self._swim.sender.send_without_broadcasts(message.to, [UserMessage(message.body)], node)
        elif message is not None:
            queue = self._dispatch(message)
            if queue is not None:
                self._broadcast(queue, body)

    def _dispatch(self, message: serf_messages.SerfMessage) -> BroadcastQueue | None:
        """Handle a message. Returns the queue to broadcast it in, or None if it isn't new."""
        match message:
            case LeaveIntent():
                return self._intents if self._members.handle_leave_intent(message) else None
            case JoinIntent():
                return self._intents if self._members.handle_join_intent(message) else None
            case serf_messages.UserEvent():
                return self._events if self._on_event(message) else None
            case serf_messages.SerfQuery():
                return self.queries.broadcasts if self.queries.on_query(message) else None
            case serf_messages.SerfResponse():
                self.queries.on_response(message)
                return None

    def _on_event(self, event: serf_messages.UserEvent) -> bool:
        self._event_clock.witness(event.ltime)
        if not self._recent.add(event.ltime, PastEvent(event.name, event.payload), self._event_clock.time):
            return False
        self._context.emit(EventReceived(event.name, event.payload))
        return True

    def _broadcast(self, queue: BroadcastQueue, message: bytes) -> None:
        queue.add(message)
        self._swim.sender.wake()

    # ---- swim.Delegate, which documents these methods

    def take_broadcasts(self, limit: int, overhead: int) -> list[bytes]:
        broadcasts: list[bytes] = []
        transmits = retransmit_count(self.profile.retransmit_mult, len(self._members))
        for queue in (self._intents, self.queries.broadcasts, self._events):
            taken = queue.take(limit, overhead + len(_USER_PREFIX), transmits)
            limit -= sum(len(body) + overhead + len(_USER_PREFIX) for body in taken)
            broadcasts += (_USER_PREFIX + body for body in taken)
        return broadcasts

    def has_broadcasts(self) -> bool:
        return bool(self._intents or self._events or self.queries.broadcasts)

    def on_join(self, node: SwimNode) -> None:
        self._members.on_join(node)

    def on_leave(self, node: SwimNode) -> None:
        self._members.on_leave(node)

    def on_update(self, node: SwimNode) -> None:
        self._members.on_update(node)

    def on_conflict(self, node: SwimNode, address: GossipAddress) -> None:
        self._conflicts.on_conflict(node, address)

    def local_state(self) -> bytes:
        times = {entry.member.name: entry.ltime for entry in self._members}
        left = tuple(entry.member.name for entry in self._members.with_status(MemberStatus.LEFT))
        events = tuple(serf_messages.PastEvents(ltime, of_time) for ltime, of_time in self._recent)
        state = SerfState(self._clock.time, times, left, self._event_clock.time, events, self._query_clock.time)
        return encode_serf(state)

    def merge_state(self, state: bytes) -> None:
        remote = serf_messages.decode_as(SerfState, state)
        # A clock's value is the time of its next event, which has not happened yet.
        self._clock.witness(remote.ltime - 1)
        self._event_clock.witness(remote.event_ltime - 1)
        self._query_clock.witness(remote.query_ltime - 1)
        # Leave messages come first. Otherwise the join times would make them look outdated.
        for name in remote.left_members:  # the time isn't sent, but it was after the member joined
            self._members.handle_leave_intent(LeaveIntent(remote.status_ltimes.get(name, 0) + 1, name))
        for name, ltime in remote.status_ltimes.items():
            self._members.handle_join_intent(JoinIntent(ltime, name))
        for events in remote.events:
            for event in events.events:
                self._on_event(serf_messages.UserEvent(events.ltime, event.name, event.payload))

    # ---- state of this node

    def clocks(self) -> LamportTimes:
        """Return the clocks. Pass them to the constructor after a restart."""
        return LamportTimes(self._clock.time, self._event_clock.time, self._query_clock.time)
