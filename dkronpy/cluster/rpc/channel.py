"""Implements the authenticated, encrypted message channels between nodes, on which all RPC services run."""

import asyncio
import hashlib
import hmac
import os
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing, asynccontextmanager
from typing import Any, Protocol

import msgspec
from aiohttp import ClientWebSocketResponse, WSMessage, WSMsgType, web

from dkronpy.cluster.rpc.app import PROTOCOL_NEWEST, PROTOCOL_OLDEST
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.util.tasks import cancel_and_wait

# ---- Mutual authentication with the cluster's key, and encryption of what follows.
#
# Each side sends a nonce, and proves that it knows the key with an HMAC over the whole handshake (service, names,
# versions, both nonces). The two proofs have different labels, so neither can be reflected. The handshake also yields
# two AES-GCM keys, one per direction. The GCM nonce counts the frames, so none can be left out, repeated or changed.
# Without a cluster key (loopback only, or `--allow-unencrypted`), the same messages are exchanged with an empty key,
# and frames are not encrypted.
#
# During a key rotation, a node may have several keys. The client uses its primary key and adds a hint that identifies
# it. The server answers with the same key if it has it. The hint is an HMAC over the client's nonce, and reveals
# nothing without the key. A channel ends when its key is removed.
#
# The keys are derived as in HKDF (RFC 5869). AES-GCM is NIST SP 800-38D.

NONCE_BYTES = 32

KeyProvider = Callable[[], Sequence[bytes]]
"""Returns the cluster's current keys, the primary one first. Empty if the cluster has no key."""


class AuthenticationError(Exception):
    """The peer does not know the cluster key, or a frame was tampered with."""


def key_hint(key: bytes | None, nonce: bytes) -> bytes:
    """Return a hint by which a node that has the key recognizes it. Empty for no key."""
    return b"" if key is None else hmac.digest(key, b"dkronpy rpc hint\0" + nonce, hashlib.sha256)[:16]


def find_hinted_key(keys: Sequence[bytes], hint: bytes, nonce: bytes) -> bytes | None:
    """Return the key that matches the hint. If none does, return the primary key, which the peer will reject."""
    for key in keys:
        if hmac.compare_digest(key_hint(key, nonce), hint):
            return key
    return primary_key(keys)


def primary_key(keys: Sequence[bytes]) -> bytes | None:
    return keys[0] if keys else None


class HandshakeSecret:
    """What both ends of a connection derive from the cluster's key and the transcript of their handshake."""

    def __init__(self, key: bytes | None, transcript: bytes) -> None:
        self._root = hmac.digest(b"dkronpy rpc 1", key or b"", hashlib.sha256)
        self._transcript = transcript
        self.is_encrypted = key is not None

    def proof(self, side: str) -> bytes:
        """Return the proof that the `client` or the `server` knows the key."""
        return self._derive(f"proof {side}")

    def verify_proof(self, side: str, proof: bytes) -> None:
        """Raise AuthenticationError unless the proof is valid for the given side."""
        if not hmac.compare_digest(self.proof(side), proof):
            raise AuthenticationError("the peer does not know this cluster's key: give every node the same --encrypt")

    def cipher_for(self, side: str) -> FrameCipher | None:
        """Return the encryption of the frames that this side sends, or None if they are not encrypted."""
        return FrameCipher(self._derive(f"frames {side}")) if self.is_encrypted else None

    def _derive(self, label: str) -> bytes:
        return hmac.digest(self._root, label.encode() + b"\0" + self._transcript, hashlib.sha256)


class FrameCipher:
    """Encrypts or decrypts the frames of one direction, in order."""

    def __init__(self, key: bytes) -> None:
        from cryptography.exceptions import InvalidTag  # An agent that dials out does without these 8 MB.
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        self._cipher = AESGCM(key)
        self._invalid_tag = InvalidTag
        self._count = 0

    def encrypt(self, frame: bytes) -> bytes:
        return self._cipher.encrypt(self._next_nonce(), frame, None)

    def decrypt(self, ciphertext: bytes) -> bytes:
        """Decrypt the next frame. Raises AuthenticationError if it is not the one that was sent next."""
        try:
            return self._cipher.decrypt(self._next_nonce(), ciphertext, None)
        except self._invalid_tag:
            raise AuthenticationError("a frame was changed, repeated or left out on its way") from None

    def _next_nonce(self) -> bytes:
        self._count += 1
        return self._count.to_bytes(12, "big")


# ---- Channels between nodes: authenticated, versioned batches of messages over one WebSocket.
#
# A frame is a msgpack array of messages. Sending never blocks: messages are queued, and a writer sends all that are
# waiting as one frame. A queue that grows beyond its limit ends the channel; the client then connects again.

MAX_FRAME_BYTES = 4 << 20
MAX_QUEUE_BYTES = 128 << 20
"""The queue is this large because the dispatches of a single commit can add up to 80 MB."""
SMALL_FRAME_BYTES = 16_384
HANDSHAKE_TIMEOUT_SECONDS = 5.0
KEY_CHECK_INTERVAL_SECONDS = 5.0
"""How often an idle channel checks whether its key was removed, so that the client can reconnect."""

Socket = ClientWebSocketResponse | web.WebSocketResponse


class FrameSocket(Protocol):
    """What an established channel needs of a WebSocket."""

    async def send_bytes(self, data: bytes, /) -> None: ...

    async def receive(self) -> WSMessage: ...

    async def close(self) -> object: ...

    def get_extra_info(self, name: str, /) -> Any: ...


class ChannelError(Exception):
    """The channel has ended: the peer is gone, has rejected this node, or has sent something invalid."""


class UnknownKeyError(ChannelError):
    """A client has used a key that this node does not have. Nothing proves that `claimed_name` is the client's name."""

    def __init__(self, claimed_name: str) -> None:
        super().__init__(f"{claimed_name[:100]!r} does not know this cluster's key")
        self.claimed_name = claimed_name


class ClientHello(msgspec.Struct, frozen=True, array_like=True):
    """The first message of a handshake. `kind` names the service, `oldest` and `newest` are the supported protocol
    versions, and `hint` identifies the client's key (see `key_hint`)."""

    kind: str
    oldest: int
    newest: int
    node: str
    nonce: bytes
    hint: bytes = b""


class ServerHello(msgspec.Struct, frozen=True, array_like=True):
    """The server's part of the handshake. A `refusal` ends the channel. `proof` is computed over both messages with
    this field left empty. `time` is the server's clock."""

    version: int
    node: str
    nonce: bytes
    proof: bytes
    refusal: str = ""
    time: TimeNs = 0


class ClockOffset(msgspec.Struct, frozen=True):
    """How far the server's clock is `ahead` of the client's. The `error` is half of the round-trip time."""

    ahead: DurationNs
    error: DurationNs


NO_OFFSET = ClockOffset(0, 0)
_encode = msgspec.msgpack.Encoder().encode
_DECODE_ERRORS = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


class RpcChannel[In]:
    """An established channel. `peer` is the authenticated name of the other node, and `offset` is the server's clock as
    a client has measured it. `revoked` returns whether the channel's key has been removed from the cluster."""

    def __init__(
        self,
        socket: FrameSocket,
        peer: str,
        secret: HandshakeSecret,
        side: str,
        message_type: Any,
        offset: ClockOffset = NO_OFFSET,
        revoked: Callable[[], bool] = lambda: False,
    ) -> None:
        other = "server" if side == "client" else "client"
        self.peer = peer
        self.offset = offset
        self._socket = socket
        self._revoked = revoked
        self._send_cipher = secret.cipher_for(side)
        self._receive_cipher = secret.cipher_for(other)
        self._decoder: msgspec.msgpack.Decoder[list[In]] = msgspec.msgpack.Decoder(list[message_type])
        self._queue: list[bytes] = []
        self._queued_bytes = 0
        self._wake = asyncio.Event()
        self._closed = False

    @property
    def encrypted(self) -> bool:
        """Whether nobody else can read the messages."""
        return self._send_cipher is not None or self._socket.get_extra_info("ssl_object") is not None

    def send(self, message: object) -> None:
        """Queue a message. It is lost if the channel ends first."""
        if self._closed:
            return
        data = _encode(message)
        self._queue.append(data)
        self._queued_bytes += len(data)
        if self._queued_bytes > MAX_QUEUE_BYTES:
            self._closed = True
        self._wake.set()

    def close(self) -> None:
        """End the channel, and drop queued messages."""
        self._closed = True
        self._wake.set()

    def check_key(self) -> None:
        """Raise ChannelError if the channel's key was removed, because the peer may no longer have any valid key."""
        if self._revoked():
            raise ChannelError(f"the key of the channel to {self.peer} was removed")

    async def write(self, batch_delay_seconds: float = 0.0) -> None:
        """Send queued messages until the channel ends, and then raise ChannelError."""
        try:
            while not self._closed:
                await self._wake.wait()
                self._wake.clear()
                while self._queue and not self._closed:
                    self.check_key()
                    several = len(self._queue) > 2  # One short run sends two: its start and its end.
                    frame = self._take_frame()
                    await self._socket.send_bytes(frame)
                    # After a small frame with several messages, more are likely to follow. Batching them saves both
                    # ends work.
                    if batch_delay_seconds and several and len(frame) < SMALL_FRAME_BYTES:
                        await asyncio.sleep(batch_delay_seconds)
        except (ConnectionError, RuntimeError) as error:
            raise ChannelError(f"{self.peer} is gone: {error}") from error
        finally:
            self._closed = True
            await self._socket.close()
        raise ChannelError(f"the channel to {self.peer} was closed")

    def _take_frame(self) -> bytes:
        size = count = 0
        for data in self._queue:
            if count and (size + len(data) > MAX_FRAME_BYTES // 2 or count == 0xFFFF):
                break
            size += len(data)
            count += 1
        body = b"".join(self._queue[:count])
        del self._queue[:count]
        self._queued_bytes -= size
        frame = b"\xdc" + count.to_bytes(2, "big") + body  # msgpack's array of up to 65,535 members
        return frame if self._send_cipher is None else self._send_cipher.encrypt(frame)

    async def receive(self) -> AsyncGenerator[list[In]]:
        """Yield the messages of each frame that the peer sends. Raises ChannelError when the channel ends."""
        while True:
            try:
                frame = await self._socket.receive()
            except (ConnectionError, RuntimeError) as error:
                raise ChannelError(f"{self.peer} is gone: {error}") from error
            if frame.type is not WSMsgType.BINARY:
                raise ChannelError(f"{self.peer} hung up")
            self.check_key()
            try:
                data = frame.data if self._receive_cipher is None else self._receive_cipher.decrypt(frame.data)
                yield self._decoder.decode(data)
            except (AuthenticationError, *_DECODE_ERRORS) as error:
                raise ChannelError(f"{self.peer} sent an invalid message: {error}") from error


async def run_channel[In](
    channel: RpcChannel[In], handle: Callable[[In], None], *, batch_delay_seconds: float = 0.0
) -> None:
    """Send queued messages and pass received ones to `handle`, until either fails. Raises ChannelError."""

    async def read() -> None:
        async for messages in channel.receive():
            for message in messages:
                handle(message)

    tasks = [asyncio.create_task(channel.write(batch_delay_seconds)), asyncio.create_task(read())]
    try:
        while True:
            done, _ = await asyncio.wait(tasks, timeout=KEY_CHECK_INTERVAL_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            if done:
                break
            channel.check_key()
        for task in done:
            task.result()
    finally:
        await cancel_and_wait(*tasks)


@asynccontextmanager
async def message_stream[In](channel: RpcChannel[In]) -> AsyncGenerator[AsyncGenerator[In]]:
    """Yield the peer's messages, to be read one at a time, and send queued ones during the block. Reading raises
    ChannelError, also if sending has failed."""

    async def read() -> AsyncGenerator[In]:
        async for messages in channel.receive():
            for message in messages:
                yield message

    writing = asyncio.create_task(channel.write())
    try:
        async with aclosing(read()) as messages:
            yield messages
    finally:
        await cancel_and_wait(writing)


async def client_handshake(
    socket: ClientWebSocketResponse, kind: str, node: str, keys: KeyProvider, message_type: Any
) -> RpcChannel[Any]:
    """Perform the client's handshake. `message_type` is the union of what the server may send. Raises ChannelError."""
    key = primary_key(keys())
    nonce = os.urandom(NONCE_BYTES)
    hello = _encode(ClientHello(kind, PROTOCOL_OLDEST, PROTOCOL_NEWEST, node, nonce, key_hint(key, nonce)))
    sent_at = time.time_ns()
    await socket.send_bytes(hello)
    welcome = _decode(await _receive_handshake_frame(socket), ServerHello)
    error = abs(time.time_ns() - sent_at) // 2
    if welcome.refusal:
        raise ChannelError(f"rejected: {welcome.refusal}")
    secret = HandshakeSecret(key, hello + _encode(msgspec.structs.replace(welcome, proof=b"")))
    try:
        secret.verify_proof("server", welcome.proof)
    except AuthenticationError as error:
        raise ChannelError(str(error)) from error
    await socket.send_bytes(secret.proof("client"))
    offset = ClockOffset(welcome.time - sent_at - error, error)
    revoked = _revocation_check(key, keys)
    return RpcChannel(socket, welcome.node, secret, "client", message_type, offset, revoked)


async def server_handshake(
    socket: web.WebSocketResponse,
    kind: str,
    node: str,
    keys: KeyProvider,
    message_type: Any,
    clock: Callable[[], TimeNs] = time.time_ns,
) -> RpcChannel[Any]:
    """Perform the server's handshake. Raises ChannelError."""
    raw = await _receive_handshake_frame(socket)
    hello = _decode(raw, ClientHello)
    version = min(hello.newest, PROTOCOL_NEWEST)
    refusal = ""
    if hello.kind != kind:
        refusal = f"this connection is for {kind}, not {hello.kind[:40]}"
    elif version < max(hello.oldest, PROTOCOL_OLDEST):
        ours = f"{PROTOCOL_OLDEST}-{PROTOCOL_NEWEST}"
        refusal = f"protocol versions {hello.oldest}-{hello.newest} are not supported here, only {ours}"
    welcome = ServerHello(version, node, os.urandom(NONCE_BYTES), b"", refusal, clock())
    key = find_hinted_key(keys(), hello.hint, hello.nonce)
    secret = HandshakeSecret(key, raw + _encode(welcome))
    await socket.send_bytes(_encode(msgspec.structs.replace(welcome, proof=secret.proof("server"))))
    if refusal:
        raise ChannelError(f"rejected {hello.node[:100]!r}: {refusal}")
    try:
        proof = await _receive_handshake_frame(socket)
    except ChannelError as error:
        if hello.hint != key_hint(key, hello.nonce):  # such a client hangs up when it has checked this side's proof
            raise UnknownKeyError(hello.node) from error
        raise
    try:
        secret.verify_proof("client", proof)
    except AuthenticationError as error:
        raise ChannelError(f"{hello.node[:100]!r}: {error}") from error
    return RpcChannel(socket, hello.node, secret, "server", message_type, revoked=_revocation_check(key, keys))


def _revocation_check(key: bytes | None, keys: KeyProvider) -> Callable[[], bool]:
    return lambda: key is not None and key not in keys()


async def _receive_handshake_frame(socket: Socket) -> bytes:
    try:
        async with asyncio.timeout(HANDSHAKE_TIMEOUT_SECONDS):
            frame = await socket.receive()
    except TimeoutError:
        raise ChannelError("the peer did not start the handshake in time") from None
    if frame.type is not WSMsgType.BINARY or len(frame.data) > 4096:
        raise ChannelError("the peer closed the connection or sent no handshake")
    return frame.data


def _decode[T](data: bytes, kind: type[T]) -> T:
    try:
        return msgspec.msgpack.decode(data, type=kind)
    except _DECODE_ERRORS as error:
        raise ChannelError(f"the peer's handshake can't be read: {error}") from error
