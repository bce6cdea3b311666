"""Defines the messages of HashiCorp's memberlist protocol, with which nodes detect failures.

Field names follow the Go structs. An incarnation is a counter that a node increments to override older reports about
itself. Serf is the protocol layer above memberlist."""

import ipaddress
from enum import IntEnum
from functools import lru_cache
from typing import ClassVar, Final, NamedTuple

from dkronpy.cluster.gossip.codec.msgpack import CodecError
from dkronpy.cluster.gossip.codec.records import I64, U8, U16, U32, WireRecord, decode, encode
from dkronpy.util.net.hosts import join_host_port


class MessageType(IntEnum):
    """The first byte of a message."""

    PING = 0
    INDIRECT_PING = 1
    ACK = 2
    SUSPECT = 3
    ALIVE = 4
    DEAD = 5
    PUSH_PULL = 6
    """The full membership state, which is only sent over TCP."""
    COMPOUND = 7
    """Wraps several messages."""
    USER = 8
    """A message of serf."""
    COMPRESS = 9
    """Wraps one message."""
    ENCRYPT = 10
    """Wraps a stream. Encrypted packets don't have this byte."""
    NACK = 11
    CRC = 12
    """Wraps a packet."""
    ERROR = 13
    """The reason for a rejected stream. Only in streams."""


class NodeState(IntEnum):
    ALIVE = 0
    SUSPECT = 1
    """The node has missed a probe, but may still refute the suspicion."""
    DEAD = 2
    LEFT = 3
    """The node has announced that it is leaving."""


class GossipAddress(NamedTuple):
    """A node's IP address as text, and its port."""

    host: str
    port: int

    def __str__(self) -> str:
        return join_host_port(self.host, self.port)


@lru_cache(4096)
def ip_bytes(host: str) -> bytes:
    """Return an IP address as 4 or 16 bytes. Raises ValueError if it is invalid."""
    return ipaddress.ip_address(host).packed


@lru_cache(4096)
def ip_text(ip: bytes) -> str:
    """Return an IP address as text. Accepts IPv4 addresses in 16 bytes, which Go may send. Raises CodecError."""
    try:
        address = ipaddress.ip_address(ip)
    except ValueError:
        raise CodecError(f"an IP address has {len(ip)} bytes") from None
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return str(mapped or address)


class GossipPing(WireRecord, frozen=True):
    """Asks `node` to send an acknowledgement to the source address."""

    kind: ClassVar = MessageType.PING
    seq_no: U32 = 0
    node: str = ""
    source_addr: bytes = b""
    source_port: U16 = 0
    source_node: str = ""


class IndirectPing(WireRecord, frozen=True):
    """Asks a node to ping the target and forward its acknowledgement, or to send a Nack if none arrives."""

    kind: ClassVar = MessageType.INDIRECT_PING
    seq_no: U32 = 0
    target: bytes = b""
    port: U16 = 0
    node: str = ""
    nack: bool = False
    source_addr: bytes = b""
    source_port: U16 = 0
    source_node: str = ""


class GossipAck(WireRecord, frozen=True):
    """The answer to a ping. Serf's own nodes put their network coordinates into the payload, which is ignored."""

    kind: ClassVar = MessageType.ACK
    seq_no: U32 = 0
    payload: bytes = b""


class Nack(WireRecord, frozen=True):
    """The answer to an IndirectPing whose target didn't answer. It shows the sender that its own network works."""

    kind: ClassVar = MessageType.NACK
    seq_no: U32 = 0


class Suspect(WireRecord, frozen=True):
    """The node `from_` suspects that `node` has failed."""

    kind: ClassVar = MessageType.SUSPECT
    incarnation: U32 = 0
    node: str = ""
    from_: str = ""


class Dead(WireRecord, frozen=True):
    """The node is dead. If it sent this itself, it has left."""

    kind: ClassVar = MessageType.DEAD
    incarnation: U32 = 0
    node: str = ""
    from_: str = ""


class Alive(WireRecord, frozen=True):
    """The node is alive. `vsn` has the minimum, maximum and current protocol version of memberlist, then of serf."""

    kind: ClassVar = MessageType.ALIVE
    incarnation: U32 = 0
    node: str = ""
    addr: bytes = b""
    port: U16 = 0
    meta: bytes = b""
    vsn: bytes = b""


class UserMessage(NamedTuple):
    """A message of serf."""

    body: bytes


class PushPullHeader(WireRecord, frozen=True):
    """The start of a full state. `nodes` PushPullNode records follow, and then `user_state_len` bytes from serf."""

    nodes: I64 = 0
    user_state_len: I64 = 0
    join: bool = False


class PushPullNode(WireRecord, frozen=True):
    """A node as the sender knows it."""

    name: str = ""
    addr: bytes = b""
    port: U16 = 0
    meta: bytes = b""
    incarnation: U32 = 0
    state: U8 = 0
    vsn: bytes = b""


class UserHeader(WireRecord, frozen=True):
    """Precedes a message of serf in a stream."""

    user_msg_len: I64 = 0


class StreamRefusal(WireRecord, frozen=True):
    """The reason for a rejected stream."""

    kind: ClassVar = MessageType.ERROR
    error: str = ""


class Compressed(WireRecord, frozen=True):
    """A compressed message. The only `algo` is 0, for LZW."""

    kind: ClassVar = MessageType.COMPRESS
    algo: U8 = 0
    buf: bytes = b""


type Message = GossipPing | IndirectPing | GossipAck | Nack | Suspect | Alive | Dead | UserMessage
"""The messages that a packet can carry."""

DECODE_CACHE_ENTRIES: Final = 2048
"""How many decoded messages are kept. Each broadcast arrives about ten times, from different nodes."""
_CLASSES: Final = {int(cls.kind): cls for cls in (GossipPing, IndirectPing, GossipAck, Nack, Suspect, Alive, Dead)}


def encode_message(message: Message | StreamRefusal | Compressed) -> bytes:
    """Encode a message, with its kind as the first byte."""
    if isinstance(message, UserMessage):
        return bytes((MessageType.USER,)) + message.body
    return bytes((message.kind,)) + encode(message)


@lru_cache(DECODE_CACHE_ENTRIES)
def decode_message(data: bytes) -> Message | None:
    """Decode a message. Returns None for an unknown kind, which a newer peer may send. Raises CodecError."""
    if not data:
        raise CodecError("the message is empty")
    if data[0] == MessageType.USER:
        return UserMessage(data[1:])
    kind = _CLASSES.get(data[0])
    return None if kind is None else decode(kind, data, 1)[0]
