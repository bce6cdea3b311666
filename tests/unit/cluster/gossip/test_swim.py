"""The parts of SWIM, then a whole node without a network."""

import itertools
import random
from typing import Any

import msgspec
import pytest

from dkronpy.cluster.gossip.codec.framing import PushPull
from dkronpy.cluster.gossip.codec.messages import (
    Alive,
    Dead,
    GossipAck,
    GossipAddress,
    GossipPing,
    IndirectPing,
    Message,
    Nack,
    NodeState,
    PushPullNode,
    Suspect,
    decode_message,
    ip_bytes,
)
from dkronpy.cluster.gossip.codec.msgpack import CodecError
from dkronpy.cluster.gossip.context import Effect, GossipContext, SendPacket, StartPushPull, StreamPing
from dkronpy.cluster.gossip.profile import LAN
from dkronpy.cluster.gossip.swim.nodes import NodeTable, SwimNode
from dkronpy.cluster.gossip.swim.probing import Awareness
from dkronpy.cluster.gossip.swim.sender import (
    BroadcastQueue,
    push_pull_interval,
    remaining_suspicion_time,
    retransmit_count,
    suspicion_timeout,
)
from dkronpy.cluster.gossip.swim.swim import Swim
from dkronpy.core.values.units import SECOND

VSN = bytes((1, 5, 2, 2, 5, 4))
ME = GossipAddress("10.0.0.1", 8946)


# ---- parts


def test_timeouts_and_counts_match_memberlist() -> None:
    assert [retransmit_count(4, nodes) for nodes in (0, 1, 9, 10, 99, 100)] == [0, 4, 4, 8, 8, 12]
    assert [suspicion_timeout(4, nodes, 1000) for nodes in (1, 10, 50, 100, 1000)] == [4000, 4000, 6792, 8000, 12000]
    assert [push_pull_interval(30, nodes) for nodes in (1, 32, 33, 64, 65, 128, 129)] == [30, 30, 60, 60, 90, 90, 120]


def test_each_confirmation_shortens_the_suspicion_timeout() -> None:
    left = [remaining_suspicion_time(confirmations, 3, 2000, 2000, 30000) for confirmations in range(4)]
    assert left == [28000, 14000, 5810, 0]
    assert remaining_suspicion_time(3, 3, 5000, 2000, 30000) == -3000


def test_the_health_score_is_limited() -> None:
    awareness = Awareness(8)
    assert awareness.scaled(100) == 100
    awareness.change(3)
    assert awareness.scaled(100) == 400
    awareness.change(50)
    assert awareness.score == 7
    awareness.change(-50)
    assert awareness.score == 0


def test_timers_run_in_order_unless_cancelled() -> None:
    context, done = GossipContext(random.Random(1)), list[str]()
    context.advance(100)
    context.call_later(50, lambda: done.append("second"))
    context.call_later(50, lambda: done.append("third"))
    context.call_later(20, lambda: done.append("first"))
    cancelled = context.call_later(10, lambda: done.append("never"))
    assert context.next_deadline() == 110
    cancelled.cancel()
    assert context.next_deadline() == 120
    context.advance(149)
    assert done == ["first"]

    def again() -> None:
        context.call_later(0, lambda: done.append("at once"))

    context.call_later(0, again)
    context.advance(140)
    assert (context.now, done) == (149, ["first", "at once"])
    context.advance(150)
    assert done == ["first", "at once", "second", "third"]
    assert context.next_deadline() is None


def test_broadcasts_are_sent_several_times_the_least_sent_first() -> None:
    queue, done = BroadcastQueue(), list[str]()
    queue.add(b"a" * 100, "a", lambda: done.append("a"))
    queue.add(b"b" * 100, "b", lambda: done.append("b"))
    assert queue.take(110, 2, 2) == [b"b" * 100], "the newer broadcast should come first"
    assert queue.take(110, 2, 2) == [b"a" * 100], "the broadcast that was not sent yet should follow"
    assert queue.take(300, 2, 2) == [b"a" * 100, b"b" * 100]
    assert sorted(done) == ["a", "b"]
    assert not queue
    assert queue.take(300, 2, 2) == []


def test_small_broadcasts_fill_up_the_space_beside_large_ones() -> None:
    queue = BroadcastQueue()
    for size in (600, 50, 900):
        queue.add(bytes(size), str(size))
    assert [len(message) for message in queue.take(1000, 2, 5)] == [900, 50]
    assert [len(message) for message in queue.take(1000, 2, 5)] == [600, 50]


def test_a_newer_broadcast_about_a_node_replaces_the_older() -> None:
    queue, done = BroadcastQueue(), list[str]()
    queue.add(b"old" * 20, "n1", lambda: done.append("old"))
    queue.take(100, 2, 4)
    queue.add(b"new" * 20, "n1")
    queue.add(b"unnamed" * 10)
    queue.add(b"unnamed" * 10)
    assert done == ["old"]
    assert len(queue) == 3
    assert sorted(queue.take(1000, 2, 4)) == [b"new" * 20, b"unnamed" * 10, b"unnamed" * 10]


def test_a_long_queue_drops_the_broadcasts_sent_most_often() -> None:
    queue, done = BroadcastQueue(), list[int]()
    for number in range(10):
        queue.add(bytes((number,)) * 50, str(number), lambda number=number: done.append(number))
    queue.take(160, 2, 5)  # the newest three
    queue.prune(5)
    assert sorted(done) == [0, 1, 7, 8, 9]
    assert len(queue) == 5


def test_every_node_is_probed_once_a_round() -> None:
    nodes = NodeTable(random.Random(1))
    for number in range(20):
        nodes.add(SwimNode(f"n{number}", ME, b"", VSN, 1, NodeState.ALIVE))
    first = [nodes.next_to_probe(lambda _: True, lambda _: True) for _ in range(20)]
    second = [nodes.next_to_probe(lambda _: True, lambda _: True) for _ in range(20)]
    assert {node.name for node in first if node} == {f"n{number}" for number in range(20)}
    assert set(first) == set(second)
    assert first != second
    third = [nodes.next_to_probe(lambda node: node.name != "n3", lambda node: node.name != "n5") for _ in range(18)]
    assert {node.name for node in third if node} == {f"n{number}" for number in range(20)} - {"n3", "n5"}
    assert nodes.get("n5") is None
    assert nodes.next_to_probe(lambda _: False, lambda _: True) is None
    assert nodes.get("n3") is not None
    assert len(nodes) == 19


def test_some_nodes_are_chosen_at_random() -> None:
    nodes = NodeTable(random.Random(2))
    for number in range(10):
        nodes.add(SwimNode(f"n{number}", ME, b""))
    chosen = [nodes.sample(3, lambda node: node.name != "n0") for _ in range(100)]
    assert all(len(set(some)) == 3 for some in chosen)
    assert {node.name for some in chosen for node in some} == {f"n{number}" for number in range(1, 10)}
    assert nodes.sample(3, lambda _: False) == []


# ---- one node


class Delegate:
    """Records all calls."""

    def __init__(self) -> None:
        self.told: list[tuple[Any, ...]] = []

    def on_join(self, node: SwimNode) -> None:
        self.told.append(("joined", node.name))

    def on_leave(self, node: SwimNode) -> None:
        self.told.append(("left", node.name, node.state))

    def on_update(self, node: SwimNode) -> None:
        self.told.append(("updated", node.name, node.meta))

    def on_conflict(self, node: SwimNode, address: GossipAddress) -> None:
        self.told.append(("conflict", node.name, address.host))

    def receive(self, body: bytes) -> None:
        self.told.append(("message", body))

    def local_state(self) -> bytes:
        return b"state"

    def merge_state(self, state: bytes) -> None:
        self.told.append(("state", state))

    def take_broadcasts(self, limit: int, overhead: int) -> list[bytes]:
        return []

    def has_broadcasts(self) -> bool:
        return False

    def take(self) -> list[tuple[Any, ...]]:
        told, self.told = self.told, []
        return told


class Lonely:
    """A node. The test plays its peers."""

    def __init__(self, peers: int = 0) -> None:
        self.delegate = Delegate()
        self.context = GossipContext(random.Random(7))
        self.swim = Swim(
            self.context,
            LAN,
            self.delegate,
            name="me",
            address=ME,
            versions=VSN,
            meta=b"mine",
            encrypted=lambda: False,
        )
        self.swim.start()
        for number in range(peers):
            self.hear(alive(f"n{number}"))
        self.delegate.take()
        self.context.take_effects()
        self.effects: list[Effect] = []
        """All effects while the test waited."""

    def hear(self, *messages: Message, sender: GossipAddress = ME) -> None:
        for message in messages:
            self.swim.receive(message, sender)

    def wait(self, time: int, until: type | None = None) -> list[tuple[GossipAddress, Message]]:
        """Return what the node sends in this period, or until it sends such a message."""
        end = self.context.now + time
        sent: list[tuple[GossipAddress, Message]] = []
        while True:
            deadline = self.context.next_deadline()
            assert deadline is not None
            if deadline > end or (until is not None and any(isinstance(message, until) for _, message in sent)):
                self.context.advance(end if until is None else self.context.now)
                return sent
            self.context.advance(deadline)
            effects = self.context.take_effects()
            self.effects += effects
            for effect in effects:
                if isinstance(effect, SendPacket):
                    sent += [(effect.to, message) for wire in effect.messages if (message := decode_message(wire))]

    def told(self, time: int = SECOND) -> list[Message]:
        """Return the node's broadcasts in this period, without its pings."""
        probing = (GossipPing, IndirectPing, GossipAck, Nack)
        return list(dict.fromkeys(message for _, message in self.wait(time) if not isinstance(message, probing)))

    def dies(self, name: str) -> int:
        """Return when a suspected node is declared dead."""
        suspicion = self.swim.nodes[name].suspicion
        assert suspicion is not None
        return suspicion.timer.when

    def state(self, name: str) -> NodeState:
        return self.swim.nodes[name].state


def address_of(name: str) -> GossipAddress:
    return GossipAddress(f"10.0.1.{name[1:]}", 8946)


def alive(name: str, incarnation: int = 1, **fields: Any) -> Alive:
    address = ME if name == "me" else address_of(name)
    defaults: dict[str, Any] = {"addr": ip_bytes(address.host), "port": 8946, "meta": b"m", "vsn": VSN}
    return Alive(incarnation, name, **(defaults | fields))


def test_a_new_node_is_added_and_broadcast() -> None:
    node = Lonely()
    node.hear(alive("n1"))
    assert node.delegate.take() == [("joined", "n1")]
    assert alive("n1") in node.told()
    node.hear(alive("n1"), alive("n1", 2), alive("n1", 3, meta=b"new"), alive("n1", 2, meta=b"old"))
    assert node.delegate.take() == [("updated", "n1", b"new")]


def test_a_suspicion_spreads_and_ends_with_death_or_a_newer_incarnation() -> None:
    node = Lonely(peers=6)
    node.hear(Suspect(1, "n1", "n2"))
    assert node.state("n1") is NodeState.SUSPECT
    assert Suspect(1, "n1", "n2") in node.told()
    node.hear(alive("n1"))
    assert node.state("n1") is NodeState.SUSPECT, "an old message must not end the suspicion"
    node.hear(alive("n1", 2))
    assert node.state("n1") is NodeState.ALIVE
    node.hear(Suspect(1, "n1", "n2"))
    assert node.state("n1") is NodeState.ALIVE, "an old message must not change the state"
    node.hear(Suspect(2, "n1", "n2"), Suspect(2, "n1", "n3"), Suspect(2, "n1", "n4"))
    node.wait(4 * SECOND - 1)
    assert node.state("n1") is NodeState.SUSPECT
    assert Dead(2, "n1", "me") in node.told()
    assert node.state("n1") is NodeState.DEAD
    assert node.delegate.take()[-1] == ("left", "n1", NodeState.DEAD)


def test_a_node_that_only_one_suspects_has_more_time() -> None:
    node = Lonely(peers=6)
    node.hear(Suspect(1, "n1", "n2"), Suspect(1, "n1", "n2"))
    since = node.context.now
    node.wait(3 * SECOND)
    assert node.dies("n1") == since + 24 * SECOND
    node.hear(Suspect(1, "n1", "n3"))
    assert node.dies("n1") == since + 11_381_404_928
    node.hear(Suspect(1, "n1", "n4"), Suspect(1, "n1", "n5"))
    assert node.dies("n1") == since + 4 * SECOND


def test_the_shortest_timeout_holds_if_no_others_can_confirm() -> None:
    node = Lonely(peers=2)
    node.hear(Suspect(1, "n1", "me"))
    assert node.dies("n1") == node.context.now + 4 * SECOND


@pytest.mark.parametrize("accusation", [Suspect(5, "me", "n1"), Dead(5, "me", "n1"), Dead(5, "me", "me")])
def test_a_node_refutes_accusations(accusation: Message) -> None:
    node = Lonely(peers=2)
    node.hear(accusation)
    assert node.swim.me.incarnation == 6
    assert node.swim.me.state is NodeState.ALIVE
    assert node.swim.awareness.score == 1
    assert Alive(6, "me", ip_bytes(ME.host), ME.port, b"mine", VSN) in node.told()
    node.hear(Suspect(5, "me", "n1"), Dead(2, "me", "n1"))
    assert node.swim.me.incarnation == 6


def test_a_restarted_node_refutes_its_old_state() -> None:
    node = Lonely(peers=1)
    node.hear(alive("me", 1, meta=b"mine"))
    assert node.swim.me.incarnation == 1, "the message is correct, so there is nothing to refute"
    node.hear(alive("me", 1, meta=b"other tags"))
    assert node.swim.me.incarnation == 2
    node.hear(alive("me", 9, meta=b"mine"))
    assert node.swim.me.incarnation == 10
    assert node.delegate.take() == []


def test_the_incarnation_does_not_overflow() -> None:
    node = Lonely(peers=1)
    node.hear(Suspect((1 << 32) - 1, "me", "n1"))
    assert node.swim.me.incarnation == (1 << 32) - 1
    node.told()


def test_a_node_that_reports_its_own_death_has_left() -> None:
    node = Lonely(peers=2)
    node.hear(Dead(1, "n0", "n0"), Dead(1, "n1", "n0"))
    assert node.delegate.take() == [("left", "n0", NodeState.LEFT), ("left", "n1", NodeState.DEAD)]
    node.hear(Dead(9, "n0", "n1"), Dead(9, "unknown", "n1"), Suspect(9, "unknown", "n1"), Suspect(9, "n0", "n1"))
    assert node.delegate.take() == []
    node.hear(alive("n0", 2))
    assert node.delegate.take() == [("joined", "n0")]


def test_a_dead_or_left_node_may_return_at_another_address() -> None:
    node = Lonely(peers=2)
    node.hear(Dead(4, "n1", "n0"))
    node.wait(LAN.reclaim_after + SECOND)
    node.delegate.take()
    node.hear(alive("n1", 1, addr=ip_bytes("10.9.9.9")))
    assert node.delegate.take() == [("joined", "n1")]
    assert node.swim.nodes["n1"].address.host == "10.9.9.9"
    node.hear(Dead(1, "n1", "n1"), alive("n1"))
    assert node.delegate.take()[-1] == ("joined", "n1")


@pytest.mark.parametrize("there", [True, False])
def test_a_node_reported_elsewhere_is_pinged_at_its_old_address(there: bool) -> None:
    node = Lonely(peers=2)
    old = node.swim.nodes["n1"].address
    moved = alive("n1", 5, addr=ip_bytes("10.9.9.9"))
    node.hear(moved)
    sent = [effect for effect in node.context.take_effects() if isinstance(effect, SendPacket) and effect.to == old]
    told = [message for effect in sent for message in map(decode_message, effect.messages)]
    (ping,) = [message for message in told if isinstance(message, GossipPing)]
    if there:
        node.hear(GossipAck(ping.seq_no))
        assert node.delegate.take() == [("conflict", "n1", "10.9.9.9")]
    else:
        node.wait(LAN.probe_interval + 1)
        assert node.delegate.take() == [("updated", "n1", b"m")]
    assert (node.swim.nodes["n1"].address == old) == there


def test_another_node_with_the_same_name_is_a_conflict() -> None:
    node = Lonely()
    elsewhere = alive("me", 7, addr=ip_bytes("10.9.9.9"))
    node.hear(elsewhere)
    assert node.delegate.take() == [("conflict", "me", "10.9.9.9")]
    assert node.swim.me.incarnation == 8, "the incarnation must exceed the one known to the others"
    node.hear(elsewhere)
    assert node.delegate.take() == [], "an old message must be ignored"
    node.hear(alive("me", 9, addr=ip_bytes("10.9.9.9")))
    assert node.delegate.take() == [("conflict", "me", "10.9.9.9")]
    assert node.swim.me.incarnation == 8, "two nodes with the same name must not outbid each other forever"


@pytest.mark.parametrize(
    ("fields", "wrong"),
    [
        ({"node": ""}, "no name"),
        ({"meta": bytes(529)}, "529 bytes of tags"),
        ({"addr": b"\x7f"}, "1 bytes"),
        ({"vsn": b"\1\5\2"}, "sent incomplete protocol versions"),
        ({"vsn": b"\0\5\2\2\5\4"}, "versions 0 to 5"),
        ({"vsn": b"\4\3\3\2\5\4"}, "versions 4 to 3"),
    ],
)
def test_invalid_nodes_are_rejected(fields: dict[str, Any], wrong: str) -> None:
    node = Lonely()
    defaults: dict[str, Any] = {"node": "n1", "addr": ip_bytes("10.0.1.1"), "port": 8946, "vsn": VSN}
    with pytest.raises(CodecError, match=wrong):
        node.hear(Alive(1, **(defaults | fields)))
    assert node.delegate.take() == []


def test_old_nodes_send_no_port_and_versions() -> None:
    node = Lonely()
    node.hear(alive("n1", port=0, vsn=b""))
    assert node.swim.nodes["n1"].address.port == ME.port
    assert node.swim.nodes["n1"].protocol_max == 0


# ---- probes


def test_an_answered_probe_counts_once() -> None:
    node = Lonely(peers=1)
    node.swim.awareness.change(2)
    to, ping = next(
        (to, message) for to, message in node.wait(2 * SECOND, GossipPing) if isinstance(message, GossipPing)
    )
    assert to == address_of("n0")
    assert (ping.node, ping.source_node, ping.source_addr, ping.source_port) == ("n0", "me", ip_bytes(ME.host), ME.port)
    node.hear(GossipAck(ping.seq_no + 1, b"x"), GossipAck(ping.seq_no, b"x"), GossipAck(ping.seq_no, b"x"))
    assert node.swim.awareness.score == 1


def test_probes_start_one_interval_apart() -> None:
    node = Lonely(peers=3)
    times = list[int]()
    for number in range(12):
        ping = next(message for _, message in node.wait(5 * SECOND, GossipPing) if isinstance(message, GossipPing))
        times.append(node.context.now)
        if number % 3:
            node.wait(SECOND // 10)
            node.hear(GossipAck(ping.seq_no))
            node.swim.awareness.change(-8)
    assert [after - before for before, after in itertools.pairwise(times)] == [SECOND] * 11


def test_an_unanswered_probe_continues_through_others_and_tcp() -> None:
    node = Lonely(peers=5)
    node.context.take_effects()
    ping = next(message for _, message in node.wait(2 * SECOND, GossipPing) if isinstance(message, GossipPing))
    begun = node.context.now
    asked = [(to, message) for to, message in node.wait(SECOND, IndirectPing) if isinstance(message, IndirectPing)]
    assert node.context.now - begun == LAN.probe_timeout
    assert len({to for to, _ in asked}) == 3
    assert all((message.seq_no, message.node, message.nack) == (ping.seq_no, ping.node, True) for _, message in asked)
    assert [effect for effect in node.effects if isinstance(effect, StreamPing)] == [
        StreamPing(address_of(ping.node), ping, begun + SECOND)
    ]
    node.wait(SECOND // 2 - 1)
    assert node.state(ping.node) is NodeState.ALIVE
    node.wait(1)
    assert node.state(ping.node) is NodeState.SUSPECT


@pytest.mark.parametrize(
    ("answers", "score", "state"),
    [
        ([], 5, NodeState.SUSPECT),
        (["nack"], 4, NodeState.SUSPECT),
        (["nack", "nack", "nack"], 2, NodeState.SUSPECT),
        (["nack", "ack"], 1, NodeState.ALIVE),
        (["stream"], 1, NodeState.ALIVE),
        (["stream", "nack", "nack", "nack"], 1, NodeState.ALIVE),
    ],
)
def test_missing_answers_worsen_the_health_score(answers: list[str], score: int, state: NodeState) -> None:
    """The score starts at 2, so the node waits three times as long."""
    node = Lonely(peers=5)
    node.swim.awareness.change(2)
    ping = next(message for _, message in node.wait(2 * SECOND, GossipPing) if isinstance(message, GossipPing))
    node.wait(2 * SECOND)
    for answer in answers:
        match answer:
            case "nack":
                node.hear(Nack(ping.seq_no))
            case "ack":
                node.hear(GossipAck(ping.seq_no))
            case _:
                node.swim.on_stream_ack(ping.seq_no)
    assert node.state(ping.node) is NodeState.ALIVE
    node.wait(SECOND)
    assert node.swim.awareness.score == score
    assert node.state(ping.node) is state


def test_an_overloaded_node_waits_longer_for_answers() -> None:
    """Its timers run late, and so may those of the other nodes."""
    node = Lonely(peers=3)
    ping = next(message for _, message in node.wait(2 * SECOND, GossipPing) if isinstance(message, GossipPing))
    node.context.advance(node.context.now + 2 * SECOND)
    node.wait(SECOND)
    assert node.state(ping.node) is NodeState.ALIVE
    node.wait(SECOND)
    assert node.state(ping.node) is NodeState.SUSPECT


def test_a_suspected_node_learns_of_it_with_the_ping() -> None:
    node = Lonely(peers=1)
    node.hear(Suspect(1, "n0", "n9"))
    sent = node.wait(2 * SECOND, GossipPing)
    at = next(number for number, (_, message) in enumerate(sent) if isinstance(message, GossipPing))
    assert sent[at + 1] == (address_of("n0"), Suspect(1, "n0", "me"))


def test_answers_to_pings_go_to_the_source_address() -> None:
    node = Lonely()
    sender = GossipAddress("10.0.7.7", 999)
    for ping, to in (
        (GossipPing(5, "me"), sender),
        (GossipPing(5), sender),
        (GossipPing(5, "me", ip_bytes("10.0.8.8"), 77, "n1"), GossipAddress("10.0.8.8", 77)),
    ):
        node.hear(ping, sender=sender)
        (effect,) = node.context.take_effects()
        assert isinstance(effect, SendPacket)
        assert (effect.to, decode_message(effect.messages[0])) == (to, GossipAck(5))
    node.hear(GossipPing(5, "another"), sender=sender)
    assert node.context.take_effects() == []


def test_indirect_pings_are_forwarded() -> None:
    node = Lonely(peers=2)
    sender = address_of("n0")
    asked = IndirectPing(9, ip_bytes(address_of("n1").host), 8946, "n1", True, ip_bytes(sender.host), 8946, "n0")
    for answered in (True, False):
        node.hear(asked, sender=sender)
        (effect,) = node.context.take_effects()
        assert isinstance(effect, SendPacket)
        ping = decode_message(effect.messages[0])
        assert isinstance(ping, GossipPing)
        assert (effect.to, ping.node) == (address_of("n1"), "n1")
        if answered:
            node.hear(GossipAck(ping.seq_no, b"far away"))
            (effect,) = node.context.take_effects()
            assert isinstance(effect, SendPacket)
            assert (effect.to, decode_message(effect.messages[0])) == (sender, GossipAck(9))
        sent = [(to, message) for to, message in node.wait(SECOND) if isinstance(message, GossipAck | Nack)]
        assert sent == ([] if answered else [(sender, Nack(9))])


@pytest.mark.parametrize("wrong", [{"target": b"x"}, {"source_addr": b"x"}])
def test_indirect_pings_with_invalid_addresses_are_rejected(wrong: dict[str, bytes]) -> None:
    node = Lonely()
    asked = IndirectPing(9, ip_bytes("10.0.1.1"), 8946, "n1", True, ip_bytes("10.0.1.2"), 8946, "n2")
    with pytest.raises(CodecError, match="1 bytes"):
        node.hear(msgspec.structs.replace(asked, **wrong))
    assert [message for _, message in node.wait(SECOND) if isinstance(message, GossipPing | Nack)] == []


# ---- states


def test_a_push_pull_merges_the_states() -> None:
    node = Lonely(peers=1)
    node.hear(Dead(1, "n0", "n0"))
    node.delegate.take()
    state = node.swim.state(join=True)
    assert {(of.name, of.state) for of in state.nodes} == {("me", NodeState.ALIVE), ("n0", NodeState.LEFT)}
    assert (state.user_state, state.join) == (b"state", True)

    def remote(name: str, state: int) -> PushPullNode:
        return PushPullNode(name, ip_bytes(address_of(name).host), 8946, b"m", 3, state, VSN)

    states = [remote("n1", 0), remote("n2", 0), remote("n3", 0), remote("n4", 2)]
    node.swim.merge(PushPull(states, b"theirs", False))
    assert node.delegate.take() == [("joined", "n1"), ("joined", "n2"), ("joined", "n3"), ("state", b"theirs")]
    node.swim.merge(PushPull([remote("n1", 1), remote("n2", 2), remote("n3", 3)], b"", False))
    assert [node.state(f"n{number}") for number in (1, 2, 3)] == [NodeState.SUSPECT, NodeState.SUSPECT, NodeState.LEFT]
    with pytest.raises(CodecError, match="unknown state 4"):
        node.swim.merge(PushPull([remote("n6", 0), remote("n5", 4)], b"", False))
    assert node.swim.nodes.get("n6") is None, "a rejected state must not be merged in part"


def test_push_pulls_happen_regularly() -> None:
    node = Lonely(peers=1)
    for _ in range(360):
        pings = [message for _, message in node.wait(SECOND // 4) if isinstance(message, GossipPing)]
        node.hear(*(GossipAck(ping.seq_no) for ping in pings))
    exchanges = [effect for effect in node.effects if isinstance(effect, StartPushPull)]
    assert set(exchanges) == {StartPushPull(address_of("n0"))}
    assert 2 <= len(exchanges) <= 4


@pytest.mark.parametrize(
    ("versions", "wrong"),
    [
        ((1, 5, 2, 2, 5, 4), None),
        ((1, 5, 5, 2, 5, 2), None),
        (
            (3, 5, 3, 2, 5, 4),
            r"me .*version 2 .*memberlist.*3 to 5",
        ),
        (
            (1, 5, 2, 5, 9, 5),
            r"me .*version 4 .*serf.*5 to 5",
        ),
        ((1, 9, 6, 2, 5, 4), "n1 uses version 6"),
    ],
)
def test_only_nodes_with_compatible_versions_can_join(versions: tuple[int, ...], wrong: str | None) -> None:
    node = Lonely()
    other = PushPullNode("n1", ip_bytes("10.0.1.1"), 8946, b"", 1, NodeState.ALIVE, bytes(versions))
    if wrong is None:
        node.swim.merge(PushPull([other], b"", True))
        assert node.delegate.take() == [("joined", "n1")]
    else:
        with pytest.raises(CodecError, match=wrong):
            node.swim.merge(PushPull([other], b"", True))
        assert node.delegate.take() == []


def test_a_leaving_node_says_so_and_stays_gone() -> None:
    node = Lonely(peers=2)
    done = list[int]()
    node.swim.leave(lambda: done.append(node.context.now))
    assert node.delegate.take() == [("left", "me", NodeState.LEFT)]
    assert Dead(1, "me", "me") in node.told()
    assert len(done) == 1
    node.hear(Suspect(5, "me", "n1"), Dead(5, "me", "n1"), alive("me", 9))
    assert node.swim.me.state is NodeState.LEFT
    alone = Lonely()
    alone.swim.leave(lambda: done.append(0))
    assert len(done) == 2


def test_probes_begin_when_the_process_wakes_up_anyway() -> None:
    node = Lonely(peers=3)
    context = node.context
    context.align = lambda delay: round((context.now + delay) / SECOND) * SECOND - context.now
    times = []
    for _ in range(5):
        ping = next(message for _, message in node.wait(2 * SECOND, GossipPing) if isinstance(message, GossipPing))
        times.append(context.now)
        node.hear(GossipAck(ping.seq_no))
    assert times[1] % SECOND == 0
    assert [later - earlier for earlier, later in itertools.pairwise(times[1:])] == [SECOND] * 3
