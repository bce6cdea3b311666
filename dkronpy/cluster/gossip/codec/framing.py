"""How messages travel: encrypted, in datagrams and in streams."""

from __future__ import annotations

import hashlib
import os
import zlib
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from typing import Final, NamedTuple, TypeAlias

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from dkronpy.cluster.gossip.codec import lzw
from dkronpy.cluster.gossip.codec.messages import (
    Ack,
    Compressed,
    Message,
    MessageType,
    Ping,
    PushPullHeader,
    PushPullNode,
    Refusal,
    User,
    UserHeader,
    decode_message,
    encode_message,
)
from dkronpy.cluster.gossip.codec.msgpack import CodecError, Incomplete
from dkronpy.cluster.gossip.codec.records import decode, encode

# ---- Encryption with AES-GCM, as in memberlist. The first key encrypts. All keys decrypt, so that keys can be changed.

NONCE: Final = 12
TAG: Final = 16
BLOCK: Final = 16
OVERHEAD: Final = 1 + NONCE + TAG
"""The bytes that encryption adds."""
KEY_SIZES: Final = (16, 24, 32)
_REMOVALS_KEPT: Final = 32
"""The most digests of removed keys that are kept. They have to fit into the answer to a query."""


class SealVersion(IntEnum):
    """The first byte of encrypted data."""

    PADDED = 0
    """Padded to whole blocks, as in memberlist's protocol 1. Only supported for decryption."""
    PLAIN = 1


class KeyringError(ValueError):
    """The operation isn't possible with this key."""


class MissingKeyError(CodecError):
    """The data is encrypted with a key that this node does not have."""


def key_digest(key: bytes) -> str:
    """Return a short text that identifies a key, and does not reveal it."""
    return hashlib.sha256(b"dkronpy removed key" + key).hexdigest()[:16]


class Keyring:
    """At least one key, the primary key first. Raises KeyringError for an invalid key size."""

    def __init__(self, keys: Iterable[bytes], removed: Iterable[str] = ()) -> None:
        self.removed = list(removed)
        """The digests of the keys that were removed last, for nodes that have missed it."""
        self._ciphers: dict[bytes, AESGCM] = {}
        for key in keys:
            self.add(key)
        if not self._ciphers:
            raise KeyringError("a keyring needs a key")

    @property
    def keys(self) -> tuple[bytes, ...]:
        """All keys, the primary key first."""
        return tuple(self._ciphers)

    @property
    def primary(self) -> bytes:
        return next(iter(self._ciphers))

    def add(self, key: bytes) -> None:
        """Add a key for decryption. An existing key keeps its position."""
        if len(key) not in KEY_SIZES:
            raise KeyringError(f"the key has {len(key)} bytes, but it must have 16, 24 or 32")
        self._ciphers.setdefault(key, AESGCM(key))
        self.removed = [digest for digest in self.removed if digest != key_digest(key)]

    def use(self, key: bytes) -> None:
        """Make an installed key the primary key."""
        if key not in self._ciphers:
            raise KeyringError("the key is not in the keyring: install it first")
        self._ciphers = {key: self._ciphers[key], **self._ciphers}

    def remove(self, key: bytes) -> None:
        """Remove a key, if it is there. It must not be the primary key."""
        if key == self.primary:
            raise KeyringError("this is the primary key, which encrypts: use another key first")
        self._ciphers.pop(key, None)
        self.removed = [*dict.fromkeys([*self.removed, key_digest(key)])][-_REMOVALS_KEPT:]

    def seal(self, plain: bytes, associated: bytes | None = None) -> bytes:
        """Encrypt and authenticate `plain`, and authenticate `associated`."""
        nonce = os.urandom(NONCE)
        sealed = self._ciphers[self.primary].encrypt(nonce, plain, associated)
        return bytes((SealVersion.PLAIN,)) + nonce + sealed

    def open(self, data: bytes, associated: bytes | None = None) -> bytes:
        """Decrypt data. Raises CodecError if no key fits or the data was changed."""
        if len(data) < OVERHEAD or data[0] > SealVersion.PLAIN:
            raise CodecError("the data is not encrypted, or in an unknown format")
        nonce, sealed = data[1 : 1 + NONCE], data[1 + NONCE :]
        for cipher in self._ciphers.values():
            try:
                plain = cipher.decrypt(nonce, sealed, associated)
            except InvalidTag:
                continue
            return _unpadded(plain) if data[0] == SealVersion.PADDED else plain
        raise MissingKeyError("no key can decrypt the data")


def _unpadded(plain: bytes) -> bytes:
    """Remove the PKCS#7 padding."""
    padding = plain[-1] if plain else 0
    if not 0 < padding <= min(BLOCK, len(plain)):
        raise CodecError("the padding is wrong")
    return plain[:-padding]


# ---- Datagrams. They hold one or more messages, and can be compressed, have a checksum and be encrypted.

MAX_PACKET: Final = 1 << 14
"""The most bytes in a datagram, also after decompression. Memberlist sends 1,400, or a single message that is slightly
larger."""
MAX_PARTS: Final = 127
"""The most messages that we put into a compound. Memberlist before 0.3 misreads more."""
COMPOUND_HEAD: Final = 2
COMPOUND_PART: Final = 2
"""The bytes that a compound adds in total and for each message."""
CRC_HEAD: Final = 5
_COMPRESS: Final = bytes((MessageType.COMPRESS,))
_COMPOUND: Final = bytes((MessageType.COMPOUND,))
_LZW: Final = 0


def make_packet(
    messages: Sequence[bytes], *, crc: bool = False, compress: bool = False, keyring: Keyring | None = None
) -> bytes:
    """Encode between one and MAX_PARTS messages as a datagram."""
    data = messages[0] if len(messages) == 1 else make_compound(messages)
    if compress:
        data = min(data, compressed(data), key=len)
    if crc:
        data = bytes((MessageType.CRC,)) + zlib.crc32(data).to_bytes(4, "big") + data
    return data if keyring is None else keyring.seal(data)


def make_compound(messages: Sequence[bytes]) -> bytes:
    """Join several messages into one."""
    if len(messages) > MAX_PARTS:
        raise ValueError(f"{len(messages)} messages in one datagram")
    lengths = b"".join(len(message).to_bytes(2, "big") for message in messages)
    return bytes((MessageType.COMPOUND, len(messages))) + lengths + b"".join(messages)


def compressed(data: bytes) -> bytes:
    """Wrap data in a compressed message."""
    return encode_message(Compressed(_LZW, lzw.compress(data)))


def read_packet(data: bytes, keyring: Keyring | None = None) -> list[Message]:
    """Return the messages of a datagram, without those of unknown kinds. After a CodecError none of it can be trusted.

    Accepts each layer once at most, and only in the order that memberlist uses. So a small datagram can't expand into a
    huge one."""
    if len(data) > MAX_PACKET:
        raise CodecError(f"the datagram has more than {MAX_PACKET} bytes")
    if keyring is not None:
        data = keyring.open(data)
    if len(data) >= CRC_HEAD and data[0] == MessageType.CRC:
        if zlib.crc32(data[CRC_HEAD:]) != int.from_bytes(data[1:CRC_HEAD], "big"):
            raise CodecError("the checksum is wrong")
        data = data[CRC_HEAD:]
    if data[:1] == _COMPRESS:
        data, _ = decompressed(data, 1, MAX_PACKET)
    parts = _split(data) if data[:1] == _COMPOUND else (data,)
    return [message for message in map(decode_message, parts) if message is not None]


def decompressed(data: bytes, at: int, limit: int) -> tuple[bytes, int]:
    """Decompress the message at `at`, to at most `limit` bytes. Returns the data and the offset of the message's end.

    Raises CodecError."""
    compressed, at = decode(Compressed, data, at)
    if compressed.algo != _LZW:
        raise CodecError(f"compression {compressed.algo} is unknown")
    return lzw.decompress(compressed.buf, limit), at


def _split(data: bytes) -> Iterator[bytes]:
    if len(data) < COMPOUND_HEAD:
        raise CodecError("a compound is cut off")
    at = COMPOUND_HEAD + COMPOUND_PART * data[1]
    for head in range(COMPOUND_HEAD, at, COMPOUND_PART):
        end = at + int.from_bytes(data[head : head + COMPOUND_PART], "big")
        if end > len(data):
            raise CodecError("a compound is cut off")
        yield data[at:end]
        at = end


# ---- TCP streams, which carry one message each way. Unencrypted ones don't announce their length, so they are decoded
# as they arrive.

MAX_STREAM: Final = 8 << 20
"""The most bytes in a stream, also after decompression: enough for 20,000 nodes with the largest tags."""
MAX_NODES: Final = 20_000
_SEALED_HEAD: Final = 5
_PUSH_PULL: Final = bytes((MessageType.PUSH_PULL,))


class PushPull(NamedTuple):
    """The full state of a node: the nodes it knows, and serf's state."""

    nodes: Sequence[PushPullNode]
    user_state: bytes
    join: bool


StreamMessage: TypeAlias = PushPull | Ping | Ack | User | Refusal
"""The messages that a stream can carry."""


def make_stream(message: StreamMessage, *, compress: bool = False, keyring: Keyring | None = None) -> bytes:
    """Encode a message for a stream."""
    data = _plain(message)
    if compress:
        data = compressed(data)
    if keyring is None:
        return data
    head = bytes((MessageType.ENCRYPT,)) + (len(data) + OVERHEAD).to_bytes(4, "big")
    return head + keyring.seal(data, head)


def _plain(message: StreamMessage) -> bytes:
    if isinstance(message, PushPull):
        header = PushPullHeader(len(message.nodes), len(message.user_state), message.join)
        return b"".join((_PUSH_PULL, encode(header), *map(encode, message.nodes), message.user_state))
    if isinstance(message, User):
        return bytes((MessageType.USER,)) + encode(UserHeader(len(message.body))) + message.body
    return encode_message(message)


class StreamReader:
    """Decodes a message from the data that arrives. After a CodecError from `feed` the stream must be closed."""

    def __init__(self, keyring: Keyring | None = None) -> None:
        self._keyring = keyring
        self._data = b""
        self._at = 0
        """The offset up to which the data is decoded. 0 until the layers around the message are removed."""
        self._whole = False
        """Whether all data has arrived, which only encryption and compression tell."""
        self._header: PushPullHeader | None = None
        self._nodes: list[PushPullNode] = []

    def feed(self, data: bytes) -> StreamMessage | None:
        """Add data. Returns the message once it is complete, and ignores what follows it."""
        self._data += data
        if len(self._data) > MAX_STREAM:
            raise CodecError(f"the stream has more than {MAX_STREAM} bytes")
        try:
            if not self._at:
                self._unwrap()
            return self._message()
        except Incomplete:
            if self._whole:
                raise CodecError("the stream ends within its message") from None
            return None

    def _unwrap(self) -> None:
        """Remove the layers around the message. Raises Incomplete if more data is needed."""
        if _kind(self._data) == MessageType.ENCRYPT:
            self._data = self._opened()
            self._whole = True
        elif self._keyring is not None:
            raise CodecError("the stream is not encrypted, but this cluster uses encryption")
        if _kind(self._data) == MessageType.COMPRESS:
            self._data, _ = decompressed(self._data, 1, MAX_STREAM)
            self._whole = True
        _kind(self._data)
        self._at = 1

    def _opened(self) -> bytes:
        if self._keyring is None:
            raise MissingKeyError("the stream is encrypted, but this node has no key")
        head = self._data[:_SEALED_HEAD]
        end = _SEALED_HEAD + int.from_bytes(head[1:], "big")
        if len(head) < _SEALED_HEAD:
            raise Incomplete("the length is cut off")
        if end > MAX_STREAM:
            raise CodecError(f"the stream has {end} bytes, more than {MAX_STREAM}")
        if len(self._data) < end:
            raise Incomplete("the stream is cut off")
        return self._keyring.open(self._data[_SEALED_HEAD:end], head)

    def _message(self) -> StreamMessage:
        match self._data[0]:
            case MessageType.PUSH_PULL:
                return self._push_pull()
            case MessageType.PING:
                return decode(Ping, self._data, self._at)[0]
            case MessageType.ACK:
                return decode(Ack, self._data, self._at)[0]
            case MessageType.USER:
                header, at = decode(UserHeader, self._data, self._at)
                return User(self._rest(at, header.user_msg_len))
            case MessageType.ERROR:
                return decode(Refusal, self._data, self._at)[0]
            case kind:
                raise CodecError(f"a stream can't carry a message of kind {kind}")

    def _push_pull(self) -> PushPull:
        if self._header is None:
            self._header, self._at = decode(PushPullHeader, self._data, self._at)
            if not 0 <= self._header.nodes <= MAX_NODES:
                raise CodecError(f"the state has {self._header.nodes} nodes, more than {MAX_NODES}")
        while len(self._nodes) < self._header.nodes:
            node, self._at = decode(PushPullNode, self._data, self._at)
            self._nodes.append(node)
        return PushPull(self._nodes, self._rest(self._at, self._header.user_state_len), self._header.join)

    def _rest(self, at: int, length: int) -> bytes:
        if not 0 <= length <= MAX_STREAM:
            raise CodecError(f"the state has {length} bytes, more than {MAX_STREAM}")
        if len(self._data) < at + length:
            raise Incomplete("the state is cut off")
        return self._data[at : at + length]


def _kind(data: bytes) -> int:
    if not data:
        raise Incomplete("no message yet")
    return data[0]
