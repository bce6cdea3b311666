"""Probes the other nodes in turn to detect failures, and answers their probes, as the SWIM protocol prescribes."""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.gossip.codec import messages
from dkronpy.cluster.gossip.codec.messages import GossipAck, GossipAddress, GossipPing, IndirectPing, ip_bytes
from dkronpy.cluster.gossip.context import GossipContext, StreamPing, Timer
from dkronpy.cluster.gossip.profile import GossipProfile
from dkronpy.cluster.gossip.swim.nodes import NodeTable, SwimNode
from dkronpy.cluster.gossip.swim.sender import PacketSender
from dkronpy.core.values.units import DurationNs, TimeNs

log = logging.getLogger(__name__)

# ---- Lifeguard's local health awareness: a node that misses answers or is suspected doubts itself first.


class Awareness:
    """A health score. 0 is healthy. An unhealthy node waits up to `limit` times longer."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self.score = 0

    def change(self, delta: int) -> None:
        """Change the score. A positive `delta` means less healthy."""
        self.score = min(max(self.score + delta, 0), self._limit - 1)

    def scaled(self, time: DurationNs) -> DurationNs:
        """Extend a time according to the score."""
        return time * (self.score + 1)


# ---- Probes one node after the other, with a ping, then through other nodes and over TCP. Also answers such pings.

_MIN_PROTOCOL_FOR_TCP_PING: Final = 3
_MIN_PROTOCOL_FOR_NACK: Final = 4
_MAX_RELAYED_PINGS: Final = 1024
"""The most unanswered pings on behalf of other nodes."""
_SEQUENCE_MODULUS: Final = 1 << 32


@dataclass(eq=False, slots=True)
class _Probe:
    node: SwimNode
    ping: GossipPing
    sent: TimeNs
    interval: DurationNs
    """The time for any answer to arrive."""
    timer: Timer
    nacks_expected: int = 0
    nacks: int = 0
    answered_by_stream: bool = False


@dataclass(eq=False, slots=True)
class _Relayed:
    """A ping on behalf of another node, which gets the result."""

    request: IndirectPing
    to: GossipAddress
    timer: Timer


@dataclass(eq=False, repr=False)
class Prober:
    """Calls `suspect` with each node that fails a probe."""

    _context: GossipContext
    _profile: GossipProfile
    _nodes: NodeTable
    _sender: PacketSender
    _awareness: Awareness
    _me: SwimNode
    suspect: Callable[[SwimNode], None]

    def __post_init__(self) -> None:
        self._probe: _Probe | None = None
        self._next_probe_at = 0
        self._relayed: dict[int, _Relayed] = {}
        self._checks: dict[int, Callable[[], None]] = {}
        """Callbacks for answers, by sequence number."""
        self._sequence = self._context.rng.randrange(_SEQUENCE_MODULUS)  # makes answers hard to forge

    def start(self) -> None:
        """Start to probe, after a random delay."""
        self._context.call_later(self._context.rng.randrange(self._profile.probe_interval), self._probe_next)

    # ---- this node's probes

    def _probe_next(self) -> None:
        cutoff = self._context.now - self._profile.gossip_to_the_dead
        node = self._nodes.next_to_probe(
            accept=lambda node: node is not self._me and not node.is_gone,
            keep=lambda node: not node.is_gone or node.state_changed_at >= cutoff,
        )
        if node is None:
            self._context.call_later(self._context.align(self._profile.probe_interval), self._probe_next)
            return
        self._next_probe_at = self._context.now + self._context.align(self._profile.probe_interval)
        ping = self._make_ping(node.name)
        timer = self._context.call_later(self._profile.probe_timeout, self._probe_indirectly)
        interval = self._awareness.scaled(self._profile.probe_interval)
        self._probe = _Probe(node, ping, self._context.now, interval, timer)
        if node.state is messages.NodeState.ALIVE:
            self._sender.send(node.address, ping, node)
        else:  # tell it about the suspicion, so that it can refute at once
            suspicion = messages.Suspect(node.incarnation, node.name, self._me.name)
            self._sender.send_without_broadcasts(node.address, [ping, suspicion], node)

    def check_reachable(self, node: SwimNode, on_result: Callable[..., None]) -> None:
        """Ping a node over UDP and TCP outside the regular rounds. Calls `on_result` once, with the result."""
        ping = self._make_ping(node.name)
        interval = self._profile.probe_interval

        def done(*, is_reachable: bool) -> None:
            del self._checks[ping.seq_no]
            timer.cancel()
            on_result(is_reachable=is_reachable)

        timer = self._context.call_later(interval, lambda: done(is_reachable=False))
        self._checks[ping.seq_no] = lambda: done(is_reachable=True)
        self._sender.send(node.address, ping, node)
        self._context.emit(StreamPing(node.address, ping, self._context.now + interval))

    def _make_ping(self, target: str) -> GossipPing:
        self._sequence = (self._sequence + 1) % _SEQUENCE_MODULUS
        return GossipPing(self._sequence, target, ip_bytes(self._me.address.host), self._me.address.port, self._me.name)

    def _probe_indirectly(self) -> None:
        probe = self._probe
        assert probe is not None
        node = probe.node
        peers = self._nodes.sample(
            self._profile.indirect_checks,
            lambda peer: peer is not self._me and peer is not node and peer.state is messages.NodeState.ALIVE,
        )
        for peer in peers:
            nack = peer.protocol_max >= _MIN_PROTOCOL_FOR_NACK
            probe.nacks_expected += nack
            target = ip_bytes(node.address.host), node.address.port, node.name
            source = probe.ping.source_addr, probe.ping.source_port, probe.ping.source_node
            self._sender.send(peer.address, IndirectPing(probe.ping.seq_no, *target, nack, *source), peer)
        # A late timer means that this node is overloaded or was suspended. Others may be, too, so they get more time.
        late = self._context.now - probe.sent - self._profile.probe_timeout
        deadline = probe.sent + probe.interval + late + min(late, probe.interval)
        if node.protocol_max >= _MIN_PROTOCOL_FOR_TCP_PING:
            self._context.emit(StreamPing(node.address, probe.ping, deadline))
        probe.timer = self._context.call_later(deadline - self._context.now, self._on_probe_timeout)

    def _on_probe_timeout(self) -> None:
        probe = self._probe
        assert probe is not None
        self._finish(probe)
        if probe.answered_by_stream:
            log.debug("%s answers over TCP but not over UDP", probe.node.name)
            self._awareness.change(-1)
            return
        # Helpers that send not even a Nack suggest that this node's own network is at fault.
        missing = probe.nacks_expected - probe.nacks
        self._awareness.change(max(missing, 0) if probe.nacks_expected else 1)
        if self._nodes.get(probe.node.name) is probe.node:
            self.suspect(probe.node)

    def _finish(self, probe: _Probe) -> None:
        probe.timer.cancel()
        self._probe = None
        self._context.call_later(max(0, self._next_probe_at - self._context.now), self._probe_next)

    # ---- answers to this node's pings

    def on_ack(self, ack: GossipAck) -> None:
        """Handle an answer to a ping, which may have been on behalf of another node."""
        probe = self._probe
        if probe is not None and ack.seq_no == probe.ping.seq_no:
            self._finish(probe)
            self._awareness.change(-1)
            return
        if (callback := self._checks.get(ack.seq_no)) is not None:
            callback()
            return
        relayed = self._relayed.pop(ack.seq_no, None)
        if relayed is not None:
            relayed.timer.cancel()
            self._sender.send(relayed.to, GossipAck(relayed.request.seq_no))

    def on_nack(self, nack: messages.Nack) -> None:
        """Note that a helping node is reachable, but got no answer from the probed node either."""
        if self._probe is not None and nack.seq_no == self._probe.ping.seq_no:
            self._probe.nacks += 1

    def on_stream_ack(self, seq_no: int) -> None:
        """Note an answer over TCP. An answer over UDP may still arrive."""
        if self._probe is not None and seq_no == self._probe.ping.seq_no:
            self._probe.answered_by_stream = True
        elif (callback := self._checks.get(seq_no)) is not None:
            callback()

    # ---- pings of other nodes

    def on_ping(self, ping: GossipPing, sender: GossipAddress) -> None:
        """Answer if the ping is for this node."""
        if ping.node not in ("", self._me.name):
            log.debug("a ping from %s is for %s", sender, ping.node)
            return
        to = _reply_address(ping, sender)
        self._sender.send(to, GossipAck(ping.seq_no), self._nodes.get(ping.source_node))

    def on_indirect_ping(self, request: IndirectPing, sender: GossipAddress) -> None:
        """Ping another node on behalf of the sender."""
        if len(self._relayed) >= _MAX_RELAYED_PINGS:
            log.warning("ignored an indirect ping from %s: there are too many", sender)
            return
        target = GossipAddress(messages.ip_text(request.target), request.port or self._me.address.port)
        asker = _reply_address(request, sender)
        ping = self._make_ping(request.node)
        timer = self._context.call_later(self._profile.probe_timeout, lambda: self._on_relay_timeout(ping.seq_no))
        self._relayed[ping.seq_no] = _Relayed(request, asker, timer)
        self._sender.send(target, ping, self._nodes.get(request.node))

    def _on_relay_timeout(self, seq_no: int) -> None:
        relayed = self._relayed.pop(seq_no)
        if relayed.request.nack:
            self._sender.send(relayed.to, messages.Nack(relayed.request.seq_no))


def _reply_address(ping: GossipPing | IndirectPing, sender: GossipAddress) -> GossipAddress:
    """Return the address for the answer: the one in the message, or else the sender's."""
    if ping.source_addr and ping.source_port:
        return GossipAddress(messages.ip_text(ping.source_addr), ping.source_port)
    return sender
