"""Keeps the machine's other users out of a cluster that has no key, where the kernel can't do it.

Such nodes only accept TCP connections of their own user (see `util/net/peers.py`). But any user can forge the sender of
a datagram, and etcd only checks certificates. So each node has a random *local key*, which it announces after its tags.
Only members learn it, because they join by TCP.

Nodes with `allow-unencrypted` announce no key. Anybody could get in through them, so nothing is lost by working
without keys for as long as one of them is a member."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from dkronpy.cluster.gossip.codec.framing import GossipKeyring, read_packet
from dkronpy.cluster.gossip.codec.messages import GossipAddress, Message, PushPullNode
from dkronpy.cluster.gossip.codec.msgpack import CodecError
from dkronpy.cluster.gossip.serf.members import decode_local_key
from dkronpy.cluster.gossip.serf.serf import Serf
from dkronpy.core.model.nodes.member import Member, MemberStatus


class LocalKeys:
    """The local keys of this node and of the other members. An empty key stands for a member that has none."""

    def __init__(self, own: bytes, serf: Serf) -> None:
        self.own = own
        self._serf = serf
        self._readable = GossipKeyring([own])
        self._members: Sequence[Member] = ()
        self._by_address: dict[GossipAddress, GossipKeyring | None] = {}

    def of_servers(self) -> list[bytes]:
        """Return the keys of the servers that have not left."""
        return [key for member, key in self._serf.local_keys() if member.is_server and _may_return(member)]

    def learn(self, nodes: Iterable[PushPullNode]) -> None:
        """Accept the keys in another node's state. Members use their own key for a node that they don't list, such as
        one whose name is taken."""
        for key in filter(None, (decode_local_key(node.meta) for node in nodes)):
            self._readable.add(key)

    def keyring_for(self, to: GossipAddress) -> GossipKeyring | None:
        """Return what to encrypt a datagram to this address with; None if the member there has no key."""
        return self._keyrings().get(to, self._readable)

    def read_packet(self, data: bytes) -> list[Message]:
        """Return the messages of a datagram. Raises CodecError."""
        if None not in self._keyrings().values():
            return read_packet(data, self._readable)
        with suppress(CodecError):
            return read_packet(data, self._readable)
        return read_packet(data)

    def _keyrings(self) -> dict[GossipAddress, GossipKeyring | None]:
        if (members := self._serf.members()) is not self._members:
            self._members = members
            # A member that is alive comes last, and so replaces a failed one that had its address.
            self._by_address = {
                GossipAddress(member.addr, member.port): GossipKeyring([key]) if key else None
                for member, key in sorted(self._serf.local_keys(), key=lambda pair: pair[0].is_alive)
                if _may_return(member)
            }
        return self._by_address


def _may_return(member: Member) -> bool:
    return member.status is not MemberStatus.LEFT
