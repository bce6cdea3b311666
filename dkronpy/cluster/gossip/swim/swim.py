"""Runs the SWIM membership protocol: exchanges and applies reports that a node is alive, suspect or dead.

Each report carries the node's incarnation, a counter that the node increments to refute older reports about itself. A
push/pull is an exchange of the full state between two nodes."""

import logging
from collections.abc import Callable
from typing import Final, Protocol

import msgspec

from dkronpy.cluster.gossip.codec import messages
from dkronpy.cluster.gossip.codec.framing import MAX_NODES, PushPull
from dkronpy.cluster.gossip.codec.messages import Alive, Dead, GossipAddress, NodeState, PushPullNode, Suspect
from dkronpy.cluster.gossip.codec.msgpack import CodecError
from dkronpy.cluster.gossip.context import GossipContext, StartPushPull
from dkronpy.cluster.gossip.profile import GossipProfile
from dkronpy.cluster.gossip.swim import nodes
from dkronpy.cluster.gossip.swim.nodes import (
    LOCAL_KEY_BYTES,
    MAX_META_BYTES,
    AddressChange,
    NodeTable,
    Suspicion,
    SwimNode,
)
from dkronpy.cluster.gossip.swim.probing import Awareness, Prober
from dkronpy.cluster.gossip.swim.sender import (
    BroadcastSource,
    PacketSender,
    push_pull_interval,
    remaining_suspicion_time,
    suspicion_timeout,
)

log = logging.getLogger(__name__)

_MAX_INCARNATION: Final = (1 << 32) - 1
_STATES: Final = frozenset(NodeState)


class Delegate(BroadcastSource, Protocol):
    """The layer on top of SWIM. It learns about nodes, and adds its own data to messages."""

    def on_join(self, node: SwimNode) -> None:
        """Handle a node that has joined or rejoined."""

    def on_leave(self, node: SwimNode) -> None:
        """Handle a node that has died or left."""

    def on_update(self, node: SwimNode) -> None:
        """Handle a change of a node's metadata or address."""

    def on_conflict(self, node: SwimNode, address: GossipAddress) -> None:
        """Handle a second node, at `address`, that uses the same name."""

    def receive(self, body: bytes) -> None:
        """Handle a message of this layer. Raises CodecError."""

    def local_state(self) -> bytes:
        """Return the state to add to a push/pull."""
        ...

    def merge_state(self, state: bytes) -> None:
        """Merge the other side's state. Raises CodecError."""


class Swim:
    """One node's view of the cluster. It acts only through its context."""

    def __init__(
        self,
        context: GossipContext,
        profile: GossipProfile,
        delegate: Delegate,
        *,
        name: str,
        address: GossipAddress,
        versions: bytes,
        meta: bytes,
        encrypted: Callable[[], bool],
    ) -> None:
        self._context = context
        self._profile = profile
        self._delegate = delegate
        self.nodes = NodeTable(context.rng)
        self.me = SwimNode(name, address, meta, versions)
        self.awareness = Awareness(profile.awareness_max)
        self.sender = PacketSender(context, profile, self.nodes, name, delegate, encrypted)
        self._prober = Prober(
            context,
            profile,
            self.nodes,
            self.sender,
            self.awareness,
            self.me,
            suspect=lambda node: self._handle_suspect(Suspect(node.incarnation, node.name, name)),
        )
        self._leaving = False
        self._other_own_address: GossipAddress | None = None
        """Another address under which this node was reported."""

    def start(self) -> None:
        """Announce this node, and start to probe the others."""
        self.nodes.add(self.me)
        self.announce()
        self._delegate.on_join(self.me)
        self._prober.start()
        self._context.call_later(self._context.rng.randrange(self._profile.push_pull_interval), self._push_pull)

    def set_meta(self, meta: bytes) -> None:
        """Change this node's metadata, and tell the others."""
        self.me.meta = meta
        self.announce()
        self._delegate.on_update(self.me)

    def leave(self, done: Callable[[], None]) -> None:
        """Tell the others that this node is leaving. Calls `done` once that is sent, or if there are no others."""
        self._leaving = True
        gone = Dead(self.me.incarnation, self.me.name, self.me.name)
        self.me.state = NodeState.LEFT
        self.me.state_changed_at = self._context.now
        self._delegate.on_leave(self.me)
        if self.has_live_peers():
            self.sender.broadcast(gone, self.me.name, done)
        else:
            done()

    def stop(self) -> None:
        """Announce that this node is dead. The message names no sender, so the others record a failure, not a leave. It
        is sent to each node directly, because the process may end before the next round of gossip."""
        self._leaving = True
        dead = Dead(self.me.incarnation, self.me.name, "")
        self.sender.broadcast(dead, self.me.name)
        for node in self.nodes:
            if not node.is_gone and node is not self.me:
                self.sender.send_without_broadcasts(node.address, [dead], node)

    def has_live_peers(self) -> bool:
        return any(not node.is_gone and node is not self.me for node in self.nodes)

    # ---- messages

    def receive(self, message: messages.Message, sender: GossipAddress) -> None:
        """Handle a message from a datagram. Raises CodecError if it is invalid."""
        match message:  # the most frequent first
            case Alive():
                self._handle_alive(message, self._validate_alive(message))
            case messages.UserMessage():
                self._delegate.receive(message.body)
            case messages.GossipPing():
                self._prober.on_ping(message, sender)
            case messages.IndirectPing():
                self._prober.on_indirect_ping(message, sender)
            case messages.GossipAck():
                self._prober.on_ack(message)
            case messages.Nack():
                self._prober.on_nack(message)
            case Suspect():
                self._handle_suspect(message)
            case Dead():
                self._handle_dead(message)

    def on_stream_ack(self, seq_no: int) -> None:
        """Handle an answer to a ping over TCP."""
        self._prober.on_stream_ack(seq_no)

    # ---- push/pull

    def state(self, *, join: bool) -> PushPull:
        """Return this node's state for a push/pull."""
        entries: list[PushPullNode] = []
        for node in self.nodes:
            address = messages.ip_bytes(node.address.host), node.address.port
            entries.append(PushPullNode(node.name, *address, node.meta, node.incarnation, node.state, node.versions))
        return PushPull(entries, self._delegate.local_state(), join)

    def merge(self, remote: PushPull) -> None:
        """Merge the other side's state. Raises CodecError, and merges nothing, if it is invalid or if some node doesn't
        support the protocol version of another."""
        received: list[tuple[PushPullNode, Alive, GossipAddress]] = []
        for node in remote.nodes:
            if node.state not in _STATES:
                raise CodecError(f"{node.name} is in the unknown state {node.state}")
            alive = Alive(node.incarnation, node.name, node.addr, node.port, node.meta, node.vsn)
            received.append((node, alive, self._validate_alive(alive)))
        nodes.check_versions(remote.nodes, self.nodes)
        for node, alive, address in received:
            match node.state:
                case NodeState.ALIVE:
                    self._handle_alive(alive, address)
                case NodeState.LEFT:
                    self._handle_dead(Dead(node.incarnation, node.name, node.name))
                case _:  # a dead node, too, gets a chance to refute
                    self._handle_suspect(Suspect(node.incarnation, node.name, self.me.name))
        if remote.user_state:
            self._delegate.merge_state(remote.user_state)

    def _push_pull(self) -> None:
        for node in self.nodes.sample(1, lambda node: node is not self.me and node.state is NodeState.ALIVE):
            self._context.emit(StartPushPull(node.address))
        interval = push_pull_interval(self._profile.push_pull_interval, len(self.nodes))
        self._context.call_later(interval, self._push_pull)

    # ---- nodes

    def _validate_alive(self, alive: Alive) -> GossipAddress:
        """Check a message, and return the node's address. Raises CodecError."""
        if not alive.node:
            raise CodecError("a node has no name")
        if len(alive.meta) > MAX_META_BYTES + LOCAL_KEY_BYTES:
            raise CodecError(f"{alive.node} has {len(alive.meta)} bytes of tags, more than {MAX_META_BYTES}")
        if alive.vsn:
            if len(alive.vsn) < nodes.VERSION_FIELD_BYTES:
                raise CodecError(f"{alive.node} sent incomplete protocol versions")
            least, greatest = alive.vsn[:2]
            if not 0 < least <= greatest:
                raise CodecError(f"{alive.node} supports the impossible versions {least} to {greatest}")
        return GossipAddress(messages.ip_text(alive.addr), alive.port or self.me.address.port)

    def _handle_alive(self, alive: Alive, address: GossipAddress) -> None:
        if alive.node == self.me.name:
            self._handle_own_alive(alive, address)
            return
        node = self.nodes.get(alive.node)
        if node is None:
            if len(self.nodes) >= MAX_NODES:
                log.warning("ignored %s: there are too many nodes", alive.node)
                return
            node = SwimNode(alive.node, address, alive.meta)
            self.nodes.add(node)
            self._accept_alive(node, alive, address, fresh=True)
        elif node.address != address and not self._may_move(node):
            self._check_old_address(node, AddressChange(alive, address))
        elif node.address != address or alive.incarnation > node.incarnation:
            self._accept_alive(node, alive, address)

    def _accept_alive(self, node: SwimNode, alive: Alive, address: GossipAddress, *, fresh: bool = False) -> None:
        if address != node.address:
            log.info("%s moved from %s to %s", node.name, node.address, address)
        self._clear_suspicion(node)
        self.sender.broadcast(alive, node.name)
        previous_state = node.state
        before = (node.meta, node.address)
        if alive.vsn:
            node.versions = alive.vsn[: nodes.VERSION_FIELD_BYTES]
        node.incarnation = alive.incarnation
        node.meta = alive.meta
        node.address = address
        if previous_state is not NodeState.ALIVE:
            node.state = NodeState.ALIVE
            node.state_changed_at = self._context.now
        if fresh or previous_state in (NodeState.DEAD, NodeState.LEFT):
            self._delegate.on_join(node)
        elif before != (node.meta, node.address):
            self._delegate.on_update(node)

    def _may_move(self, node: SwimNode) -> bool:
        """Whether another address may take the node's name."""
        if node.state is NodeState.LEFT:
            return True
        return node.state is NodeState.DEAD and self._context.now - node.state_changed_at > self._profile.reclaim_after

    def _check_old_address(self, node: SwimNode, move: AddressChange) -> None:
        """Find out whether a node has moved. After a restart at a new address, others still consider it alive at the
        old one for a while. If it doesn't answer there, it has moved. If it does, two nodes have the same name."""
        if node.address_change is not None:
            if move.alive.incarnation > node.address_change.alive.incarnation:
                node.address_change = move
            return
        node.address_change = move

        def on_result(*, is_reachable: bool) -> None:
            move = node.address_change
            node.address_change = None
            if move is None or self.nodes.get(node.name) is not node or node.address == move.to:
                return
            if not is_reachable:  # must be newer than all messages about the old address
                newer = max(move.alive.incarnation, min(node.incarnation + 1, _MAX_INCARNATION))
                self._accept_alive(node, msgspec.structs.replace(move.alive, incarnation=newer), move.to)
            elif move.alive.incarnation > node.incarnation:
                self._delegate.on_conflict(node, move.to)

        self._prober.check_reachable(node, on_result)

    def _handle_own_alive(self, alive: Alive, address: GossipAddress) -> None:
        me = self.me
        if self._leaving or alive.incarnation < me.incarnation:
            return
        if address != me.address:
            # probably this node itself before its restart: announce a newer incarnation
            if address != self._other_own_address:
                self._other_own_address = address
                me.incarnation = alive.incarnation
                self.announce()
            self._delegate.on_conflict(me, address)
            return
        same = alive.meta == me.meta and alive.vsn == me.versions
        if alive.incarnation > me.incarnation or not same:  # a message from before the restart
            self._refute(alive.incarnation)

    def _handle_suspect(self, suspect: Suspect) -> None:
        node = self.nodes.get(suspect.node)
        if node is None or suspect.incarnation < node.incarnation:
            return
        if node.suspicion is not None:
            self._confirm(node, node.suspicion, suspect)
        elif node.state is not NodeState.ALIVE:
            return
        elif node is self.me:
            self._refute(suspect.incarnation)
        else:
            self.sender.broadcast(suspect, node.name)
            node.incarnation = suspect.incarnation
            node.state = NodeState.SUSPECT
            node.state_changed_at = self._context.now
            self._start_suspicion(node, suspect.from_)

    def _start_suspicion(self, node: SwimNode, accuser: str) -> None:
        """Start the time in which the node may refute. It is the minimum if there are too few nodes to confirm."""
        count = len(self.nodes)
        expected = self._profile.suspicion_mult - 2
        if count - 2 < expected:  # not counting this node and the suspected one
            expected = 0
        min_timeout = suspicion_timeout(self._profile.suspicion_mult, count, self._profile.probe_interval)
        max_timeout = self._profile.suspicion_max_mult * min_timeout
        timer = self._context.call_later(max_timeout if expected else min_timeout, lambda: self._declare_dead(node))
        node.suspicion = Suspicion(self._context.now, expected, min_timeout, max_timeout, {accuser}, timer)
        log.debug("%s suspects %s", accuser, node.name)

    def _confirm(self, node: SwimNode, suspicion: Suspicion, suspect: Suspect) -> None:
        if suspicion.confirmations >= suspicion.expected_confirmations or suspect.from_ in suspicion.accusers:
            return
        suspicion.accusers.add(suspect.from_)
        self.sender.broadcast(suspect, node.name)
        remaining = remaining_suspicion_time(
            suspicion.confirmations,
            suspicion.expected_confirmations,
            self._context.now - suspicion.since,
            suspicion.min_timeout,
            suspicion.max_timeout,
        )
        suspicion.timer.cancel()
        suspicion.timer = self._context.call_later(max(remaining, 0), lambda: self._declare_dead(node))

    def _declare_dead(self, node: SwimNode) -> None:
        self._handle_dead(Dead(node.incarnation, node.name, self.me.name))

    def _clear_suspicion(self, node: SwimNode) -> None:
        if node.suspicion is not None:
            node.suspicion.timer.cancel()
            node.suspicion = None

    def _handle_dead(self, dead: Dead) -> None:
        node = self.nodes.get(dead.node)
        if node is None or dead.incarnation < node.incarnation:
            return
        if node is self.me:
            if not self._leaving:
                self._refute(dead.incarnation)
            return
        self._clear_suspicion(node)
        if node.is_gone:
            return
        self.sender.broadcast(dead, node.name)
        node.incarnation = dead.incarnation
        node.state = NodeState.LEFT if dead.from_ == dead.node else NodeState.DEAD
        node.state_changed_at = self._context.now
        self._delegate.on_leave(node)

    def _refute(self, accused: int) -> None:
        """Announce that this node is alive, with a newer incarnation. Its health score gets worse, because others
        missed its answers."""
        self.me.incarnation = max(self.me.incarnation, accused)
        self.awareness.change(1)
        self.announce()

    def announce(self) -> None:
        """Announce that this node is alive, with a new incarnation, unless it is leaving."""
        if self._leaving:
            return
        me = self.me
        me.state = NodeState.ALIVE
        me.incarnation = min(me.incarnation + 1, _MAX_INCARNATION)
        alive = Alive(
            me.incarnation, me.name, messages.ip_bytes(me.address.host), me.address.port, me.meta, me.versions
        )
        self.sender.broadcast(alive, me.name)
