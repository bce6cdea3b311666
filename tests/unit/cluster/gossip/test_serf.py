"""The parts of serf, then whole nodes without a network."""

import base64
import contextlib
import random
from collections.abc import Mapping
from typing import Any

import msgspec
import pytest

from dkronpy.cluster.gossip.codec.framing import GossipKeyring, make_packet, read_packet
from dkronpy.cluster.gossip.codec.messages import (
    Alive,
    Dead,
    GossipAddress,
    GossipPing,
    UserMessage,
    decode_message,
    ip_bytes,
)
from dkronpy.cluster.gossip.codec.msgpack import CodecError, pack
from dkronpy.cluster.gossip.codec.serf_messages import (
    JoinIntent,
    KeyRequest,
    KeyResponse,
    LeaveIntent,
    QueryFlags,
    Relay,
    SerfQuery,
    SerfResponse,
    SerfState,
    UserEvent,
    decode_as,
    decode_serf,
    encode_relay,
    encode_serf,
)
from dkronpy.cluster.gossip.context import (
    EventReceived,
    KeyringChanged,
    LeaveDone,
    MembersChanged,
    NameLost,
    SendPacket,
    StartPushPull,
)
from dkronpy.cluster.gossip.profile import LAN
from dkronpy.cluster.gossip.serf.lamport import MAX_ITEMS_PER_TIME, MAX_REMEMBERED_TIMES, LamportClock, RecentItems
from dkronpy.cluster.gossip.serf.members import TagsError, decode_tags, encode_tags
from dkronpy.cluster.gossip.serf.serf import LamportTimes, Serf
from dkronpy.core.model.nodes.member import MemberStatus
from dkronpy.core.values.units import SECOND
from tests.conftest import FULL, seeds
from tests.support.faults.datagrams import mutated
from tests.support.mentions import Mentions

ME = GossipAddress("10.0.0.1", 8946)
THEY = GossipAddress("10.0.1.1", 8946)
VSN = bytes((1, 5, 2, 2, 5, 4))
ALIVE, LEAVING, LEFT, FAILED = MemberStatus.ALIVE, MemberStatus.LEAVING, MemberStatus.LEFT, MemberStatus.FAILED


# ---- parts


def test_lamport_clocks_advance_past_the_times_they_see() -> None:
    clock = LamportClock()
    assert (clock.increment(), clock.time) == (1, 2)
    clock.witness(1)
    assert clock.time == 2
    clock.witness(9)
    assert clock.time == 10
    clock.witness(1 << 62)
    assert clock.time == 10, "a clock must not jump to an impossible time"


def test_recent_items_are_accepted_once() -> None:
    recent = RecentItems[str](5)
    assert not recent.add(4, "before this node was there", 5)
    assert recent.add(5, "a", 6)
    assert not recent.add(5, "a", 6)
    assert recent.add(5, "b", 6)
    assert recent.add(5 + MAX_REMEMBERED_TIMES, "a", 6 + MAX_REMEMBERED_TIMES)
    assert not recent.add(5, "c", 6 + MAX_REMEMBERED_TIMES), "an event that old must be rejected"
    assert sorted(recent) == [(5 + MAX_REMEMBERED_TIMES, ("a",))]
    assert not recent.add(5, "c", 5), "a newer event has taken its place"
    assert sum(recent.add(9, str(number), 10) for number in range(MAX_ITEMS_PER_TIME + 5)) == MAX_ITEMS_PER_TIME


def test_tags_fit_512_bytes() -> None:
    tags = {"role": "web", "größe": "日本"}
    assert decode_tags(encode_tags(tags)) == tags
    assert encode_tags({}) == b"\xff\x80"
    assert len(encode_tags({"a": "x" * 505})) == 512
    with pytest.raises(TagsError, match="513 bytes, 1 more"):
        encode_tags({"a": "x" * 506})


@pytest.mark.parametrize(
    ("meta", "tags"),
    [
        (b"", {"role": ""}),
        (b"web", {"role": "web"}),
        (b"\xfe", {"role": "\ufffd"}),
        (b"\xff", {}),
        (b"\xff\xc1", {}),
        (b"\xff\x07", {}),
        (b"\xff" + pack({"a": b"\xff", "b": 7, "c": "d"}), {"a": "\ufffd", "c": "d"}),
    ],
)
def test_any_metadata_of_others_gives_tags(meta: bytes, tags: Mapping[str, str]) -> None:
    assert decode_tags(meta) == tags


# ---- a node


class Node:
    """A node. The test plays its peers."""

    def __init__(self, *, keyring: GossipKeyring | None = None, peers: int = 0, **options: Any) -> None:
        self.serf = Serf(LAN, random.Random(1), name="me", address=ME, tags={"role": "web"}, keyring=keyring, **options)
        self.now = 0
        self.serf.advance(0)
        self.serf.start()
        for number in range(1, peers + 1):
            self.hear(f"n{number}")
        self.serf.take_effects()

    def hear(self, name: str, incarnation: int = 1) -> None:
        """Return a node's member."""
        address = ip_bytes(f"10.0.1.{name[1:]}")
        meta = encode_tags({"name": name})
        self.serf.handle(Alive(incarnation, name, address, 8946, meta, VSN), ME)

    def says(self, *messages: Any) -> None:
        """Receive a serf message."""
        for message in messages:
            self.serf.handle(UserMessage(encode_serf(message)), ME)

    def wait(self, seconds: float) -> list[Any]:
        """Return the effects of this period."""
        end = self.now + int(seconds * SECOND)
        effects: list[Any] = self.serf.take_effects()
        while (deadline := self.serf.next_deadline()) is not None and deadline <= end:
            self.serf.advance(deadline)
            effects += self.serf.take_effects()
        self.now = end
        self.serf.advance(end)
        return effects + self.serf.take_effects()

    def statuses(self) -> dict[str, MemberStatus]:
        return {member.name: member.status for member in self.serf.members()}

    def replies(self) -> list[tuple[GossipAddress, Any]]:
        """Return the serf messages that the node sends at once."""
        return sent(self.serf.take_effects())


def sent(effects: list[Any]) -> list[tuple[GossipAddress, Any]]:
    messages = [
        (effect.to, decode_message(wire))
        for effect in effects
        if isinstance(effect, SendPacket)
        for wire in effect.messages
    ]
    return [(to, decode_serf(message.body)) for to, message in messages if isinstance(message, UserMessage)]


def query(name: str = "_serf_ping", payload: bytes = b"", **fields: Any) -> SerfQuery:
    asked = SerfQuery(5, 7, ip_bytes(THEY.host), THEY.port, "n1", name=name, payload=payload)
    return msgspec.structs.replace(asked, **fields)


def test_members_have_tags_and_versions() -> None:
    node = Node(peers=1)
    me, other = node.serf.members()
    assert (me.name, me.addr, me.port, me.tags, me.status) == ("me", "10.0.0.1", 8946, {"role": "web"}, ALIVE)
    assert (other.name, other.tags) == ("n1", {"name": "n1"})
    assert [
        *(me.protocol_min, me.protocol_max, me.protocol_cur),
        *(me.delegate_min, me.delegate_max, me.delegate_cur),
    ] == [1, 5, 2, 2, 5, 4]
    node.serf.set_tags({"role": "other"})
    assert node.serf.members()[0].tags == {"role": "other"}
    assert MembersChanged() in node.serf.take_effects()
    node.serf.set_tags({"role": "other"})
    assert node.serf.take_effects() == []
    with pytest.raises(TagsError):
        node.serf.set_tags({"role": "x" * 600})


def test_a_member_that_announces_it_leaves_and_others_fail() -> None:
    node = Node(peers=3)
    node.says(LeaveIntent(5, "n1"), LeaveIntent(5, "n2"))
    assert node.statuses() == {"me": ALIVE, "n1": LEAVING, "n2": LEAVING, "n3": ALIVE}
    node.says(JoinIntent(4, "n1"), JoinIntent(6, "n2"))
    assert node.statuses() == {"me": ALIVE, "n1": LEAVING, "n2": ALIVE, "n3": ALIVE}, "the newest message must win"
    for name, by in (("n1", "n2"), ("n2", "n1"), ("n3", "n3")):
        node.serf.handle(Dead(1, name, by), ME)
    assert node.statuses() == {"me": ALIVE, "n1": LEFT, "n2": FAILED, "n3": LEFT}
    node.says(LeaveIntent(9, "n2"))
    assert node.statuses()["n2"] is LEFT, "a removed member counts as left"
    node.hear("n2", 2)
    assert node.statuses()["n2"] is ALIVE
    node.says(LeaveIntent(20, "n2", True))
    assert node.statuses()["n2"] is LEAVING
    node.wait(7)
    assert "n2" not in node.statuses(), "a pruned member must be forgotten"


def test_intents_of_unknown_members_are_kept_for_a_while() -> None:
    node = Node()
    node.says(LeaveIntent(5, "n1"), JoinIntent(4, "n1"), JoinIntent(7, "n2"), LeaveIntent(6, "n2"))
    node.hear("n1")
    node.hear("n2")
    assert node.statuses() == {"me": ALIVE, "n1": LEAVING, "n2": ALIVE}
    node.says(LeaveIntent(7, "n2"))
    assert node.statuses()["n2"] is ALIVE, "the message is not newer than the join"
    node.says(LeaveIntent(50, "n3"))
    node.wait(6 * 60)
    node.hear("n3")
    assert node.statuses()["n3"] is ALIVE, "the message is too old"


def test_the_number_of_intents_of_unknown_members_is_limited() -> None:
    node = Node()
    for number in range(2000):
        node.says(LeaveIntent(5, f"x{number}"))
    node.hear("n1")
    told = [message for _, message in sent(node.wait(10)) if isinstance(message, LeaveIntent)]
    assert len(set(told)) <= 1024


def test_a_node_refutes_that_it_is_leaving() -> None:
    node = Node(peers=1)
    node.says(LeaveIntent(5, "me"))
    assert node.statuses()["me"] is ALIVE
    assert (THEY, JoinIntent(6, "me")) in sent(node.wait(1))


def test_failed_and_left_members_are_forgotten_after_a_day() -> None:
    node = Node(peers=2)
    node.serf.handle(Dead(1, "n1", "n2"), ME)
    node.serf.handle(Dead(1, "n2", "n2"), ME)
    exchanges = [effect for effect in node.wait(24 * 3600 - 60) if isinstance(effect, StartPushPull)]
    assert node.statuses() == {"me": ALIVE, "n1": FAILED, "n2": LEFT}
    assert set(exchanges) == {StartPushPull(GossipAddress("10.0.1.1", 8946))}, "the failed node should be contacted"
    assert len(exchanges) > 2000
    node.wait(120)
    assert node.statuses() == {"me": ALIVE}


def test_a_node_announces_that_it_leaves_and_then_leaves() -> None:
    node = Node(peers=2)
    node.serf.leave()
    assert node.statuses()["me"] is LEAVING
    effects = node.wait(8)
    assert LeaveIntent(1, "me") in [message for _, message in sent(effects)]
    assert effects.count(LeaveDone()) == 1
    assert node.statuses()["me"] is LEFT
    alone = Node()
    alone.serf.leave()
    assert LeaveDone() in alone.serf.take_effects()


def test_leaving_does_not_wait_for_ever_for_broadcasts() -> None:
    """All other nodes are suspected or dead, so the broadcasts are never sent in time."""
    node = Node(peers=1)
    node.serf.handle(Dead(1, "n1", "me"), ME)
    node.hear("n2")
    node.serf.leave()
    assert LeaveDone() in node.wait(13)


# ---- events


def test_events_are_received_once_and_broadcast() -> None:
    node = Node(peers=1)
    event = UserEvent(5, "deploy", b"v1")
    node.says(event, event)
    effects = node.wait(1)
    assert [effect for effect in effects if isinstance(effect, EventReceived)] == [EventReceived("deploy", b"v1")]
    assert event in [message for _, message in sent(effects)]
    node.serf.send_event("mine", b"x")
    effects = node.wait(1)
    assert EventReceived("mine", b"x") in effects
    assert UserEvent(6, "mine", b"x") in [message for _, message in sent(effects)]
    with pytest.raises(ValueError, match="at most 512 bytes"):
        node.serf.send_event("mine", bytes(510))


def test_a_push_pull_brings_recent_events_but_no_older_ones() -> None:
    node = Node(clocks=LamportTimes(3, 10, 3))
    other = Node()
    for number in range(1, 16):
        other.says(UserEvent(number, f"e{number}", b""))
    other.serf.take_effects()
    node.serf.merge(other.serf.state())
    heard = [effect.name for effect in node.serf.take_effects() if isinstance(effect, EventReceived)]
    assert heard == [f"e{number}" for number in range(10, 16)]
    assert node.serf.clocks() == LamportTimes(3, 16, 3)


def test_a_push_pull_tells_which_members_left() -> None:
    node, other = Node(peers=2), Node(peers=2)
    other.says(JoinIntent(8, "n1"), JoinIntent(8, "n2"))
    other.serf.handle(Dead(1, "n1", "n1"), ME)
    node.serf.handle(Dead(1, "n1", "n2"), ME)
    assert node.statuses()["n1"] is FAILED
    state = decode_as(SerfState, other.serf.state().user_state)
    assert state.left_members == ("n1",)
    assert state.status_ltimes == {"me": 0, "n1": 8, "n2": 8}
    node.serf.merge(other.serf.state())
    assert node.statuses()["n1"] is LEFT
    with pytest.raises(CodecError, match="expected a SerfState"):
        node.serf.merge(node.serf.state()._replace(user_state=b"\x03"))


@pytest.mark.parametrize("keyring", [None, GossipKeyring([bytes(16)])])
def test_datagrams_are_filled_up_to_the_packet_size(keyring: GossipKeyring | None) -> None:
    """The size includes all layers."""
    node = Node(peers=200, keyring=keyring)
    for number in range(200):
        node.says(UserEvent(number + 1, f"event{number}", bytes(number)), LeaveIntent(9, f"unknown{number}"))
    sizes = [
        len(make_packet(effect.messages, crc=True, keyring=keyring))
        for effect in node.wait(5)
        if isinstance(effect, SendPacket)
    ]
    assert 1380 <= max(sizes) <= LAN.packet_size


# ---- queries


def test_queries_are_acknowledged_and_broadcast_once() -> None:
    node = Node(peers=1)
    asked = query(flags=QueryFlags.ACK)
    node.says(asked, asked)
    assert node.replies() == [(THEY, SerfResponse(5, 7, "me", QueryFlags.ACK))]
    assert asked in [message for _, message in sent(node.wait(1))]
    node.says(query(id=8, flags=QueryFlags.NO_BROADCAST))
    assert node.replies() == []
    assert [message for _, message in sent(node.wait(1)) if isinstance(message, SerfQuery) and message.id == 8] == []


@pytest.mark.parametrize(
    ("filters", "meant"),
    [
        ([b"\x00" + pack(["n1", "me"])], True),
        ([b"\x00" + pack(["n1"])], False),
        ([b"\x01" + pack({"Tag": "role", "Expr": "^w"})], True),
        ([b"\x01" + pack({"Tag": "role", "Expr": "^x"})], False),
        ([b"\x01" + pack({"Tag": "none", "Expr": "^$"})], True),
        ([b"\x01" + pack({"Tag": "role", "Expr": "^w"}), b"\x00" + pack(["n1"])], False),
        ([b"\x01" + pack({"Tag": "role", "Expr": "(("})], False),
        ([b"\x02"], False),
        ([b""], False),
        ([b"\x00" + pack("me")], False),
        ([b"\x00\xc1"], False),
        ([b"\x00" + pack(["me"])] * 9, False),
    ],
)
def test_filters_select_members(filters: list[bytes], meant: bool) -> None:
    node = Node()
    node.says(query(flags=QueryFlags.ACK, filters=tuple(filters)))
    assert bool(node.replies()) is meant


def test_answers_are_relayed() -> None:
    node = Node(peers=4)
    node.says(query(flags=QueryFlags.ACK, relay_factor=200))
    replies = node.replies()
    ack = SerfResponse(5, 7, "me", QueryFlags.ACK)
    assert replies == [(THEY, ack)], "there are too few members for five relays"
    node.says(query(id=9, flags=QueryFlags.ACK, relay_factor=2))
    direct, *relayed = node.replies()
    assert direct[0] == THEY
    assert len({to for to, _ in relayed}) == 2
    wire = encode_serf(SerfResponse(5, 9, "me", QueryFlags.ACK))
    assert all(message == Relay(THEY, "n1", wire) for _, message in relayed)
    node.serf.handle(UserMessage(encode_relay(GossipAddress("10.0.1.3", 8946), "n3", wire)), ME)
    assert node.replies() == [(GossipAddress("10.0.1.3", 8946), SerfResponse(5, 9, "me", QueryFlags.ACK))]


def test_each_answer_counts_once_until_the_query_is_closed() -> None:
    node = Node(peers=2)
    closed = []
    result = node.serf.queries.send("load", b"x", ack=True, on_close=closed.append)
    number = result.id
    assert result.acks == {"me"}
    answer, ack = SerfResponse(1, number, "n1", 0, b"a"), SerfResponse(1, number, "n1", QueryFlags.ACK)
    wrong = (SerfResponse(1, number ^ 1, "n2"), SerfResponse(2, number, "n2"))
    node.says(answer, SerfResponse(1, number, "n1", 0, b"again"), ack, ack, *wrong)
    assert closed == []
    early = node.serf.queries.send("load", ack=True, is_complete=lambda _: True, on_close=closed.append)
    node.wait(3.3)
    assert closed == [early, result]
    node.says(SerfResponse(1, number, "n2"))
    assert (result.acks, result.answers) == ({"me", "n1"}, {"n1": b"a"})
    with pytest.raises(ValueError, match="at most 1024 are allowed"):
        node.serf.queries.send("load", bytes(1024))


def test_other_members_answer_conflict_queries() -> None:
    node = Node(peers=1)
    for name, answers in (("n1", 1), ("me", 0), ("nobody", 0)):
        node.says(query("_serf_conflict", name.encode(), id=answers * 100 + len(name)))
        assert len(node.replies()) == answers


def test_keys_are_managed_by_queries() -> None:
    keys = [bytes(16), bytes(range(16)), bytes(range(32))]
    encoded = [base64.b64encode(key).decode() for key in keys]
    node = Node(keyring=GossipKeyring(keys[:1]))
    asked = 0

    def ask(name: str, request: bytes = b"") -> tuple[KeyResponse, list[Any]]:
        nonlocal asked
        asked += 1
        node.says(query(name, request, ltime=asked))
        effects = node.serf.take_effects()
        ((_, response),) = sent(effects)
        return decode_as(KeyResponse, response.payload), [effect for effect in effects if effect == KeyringChanged()]

    def change(what: str, key: bytes) -> tuple[bool, str, bool]:
        response, changed = ask(f"_serf_{what}-key", encode_serf(KeyRequest(key)))
        return response.result, response.message, bool(changed)

    assert change("install", keys[1]) == (True, "", True)
    assert change("use", keys[1]) == (True, "", True)
    assert change("use", keys[2]) == (False, Mentions("install"), False)
    assert change("remove", keys[1])[0] is False
    assert change("remove", keys[0]) == (True, "", True)
    assert change("install", b"short") == (False, Mentions("5 bytes … 16, 24 or 32"), False)
    assert ask("_serf_use-key", b"\xc1")[0].message == "expected a KeyRequest"
    assert ask("_serf_list-keys")[0] == KeyResponse(True, "", (encoded[1],), encoded[1])
    for number in range(60):
        change("install", bytes((number,)) * 32)
    listed = ask("_serf_list-keys")[0]
    assert listed.message == f"truncated: the first {len(listed.keys)} of 61 keys"
    assert 15 < len(listed.keys) < 40


def test_without_encryption_there_are_no_keys() -> None:
    node = Node()
    for number, name in enumerate(("install-key", "list-keys")):
        node.says(query(f"_serf_{name}", encode_serf(KeyRequest(bytes(16))), id=number))
        ((_, response),) = node.replies()
        assert decode_as(KeyResponse, response.payload).message.startswith("this node has no keyring")


# ---- conflicts


@pytest.mark.parametrize(("mine", "theirs", "stays"), [(2, 1, True), (1, 2, False), (1, 1, False), (0, 0, True)])
def test_the_majority_decides_a_name_conflict(mine: int, theirs: int, stays: bool) -> None:
    node = Node(peers=3)
    other = GossipAddress("10.9.9.9", 8946)
    node.serf.handle(Alive(7, "me", ip_bytes(other.host), other.port, b"", VSN), ME)
    voters = [Node() for _ in range(mine + theirs)]
    for number, voter in enumerate(voters):
        address = ME if number < mine else other
        voter.serf.handle(Alive(1, "other", ip_bytes(address.host), address.port, b"", VSN), ME)
    asked = [message for _, message in sent(node.wait(15.5)) if isinstance(message, SerfQuery)]
    assert {(message.name, message.payload) for message in asked} == {("_serf_conflict", b"me")}
    for number, voter in enumerate(voters):
        voter.says(query("_serf_conflict", b"other"))
        ((_, response),) = voter.replies()
        node.says(SerfResponse(asked[0].ltime, asked[0].id, f"n{number}", 0, response.payload))
    lost = [effect for effect in node.wait(10) if isinstance(effect, NameLost)]
    assert lost == ([] if stays else [NameLost(other)])


def test_an_unreadable_vote_does_not_count_for_this_node() -> None:
    node = Node(peers=3)
    node.serf.handle(Alive(7, "me", ip_bytes("10.9.9.9"), 1, b"", VSN), ME)
    asked = [message for _, message in sent(node.wait(15.5)) if isinstance(message, SerfQuery)]
    node.says(SerfResponse(asked[0].ltime, asked[0].id, "n1", 0, b"\x06\xc1"))
    assert NameLost(GossipAddress("10.9.9.9", 1)) in node.wait(10)


# ---- damaged input


def test_each_lamport_clock_follows_its_own_messages() -> None:
    node = Node(peers=3)
    node.serf.send_event("e", b"")
    node.says(query(ltime=40), LeaveIntent(50, "n3"))
    assert node.serf.clocks() == LamportTimes(member=51, event=2, query=41)


@pytest.mark.parametrize("seed", seeds(2, full=50))
def test_damaged_datagrams_do_no_harm(seed: int) -> None:
    """Damaged datagrams of all kinds only raise CodecError, and the node continues."""
    rng = random.Random(seed)
    node = Node(peers=3)
    for _ in range(20_000 if FULL else 4_000):
        node.serf.advance(node.now)
        with contextlib.suppress(CodecError):
            for message in read_packet(mutated(rng)):
                with contextlib.suppress(CodecError):
                    node.serf.handle(message, THEY)
        node.now += rng.randrange(SECOND // 100)
        for effect in node.serf.take_effects():
            if isinstance(effect, SendPacket):
                for wire in effect.messages:
                    decode_message(wire)
    assert node.statuses()["me"] is ALIVE
    node.serf.handle(GossipPing(1, "me"), THEY)
    assert any(isinstance(effect, SendPacket) for effect in node.serf.take_effects())
