"""Runs TLS inside a WebSocket. A reverse proxy ends the outer TLS, so that can't tell the two ends who the other is."""

import asyncio
import base64
import hashlib
import ssl
import textwrap
from contextlib import suppress
from typing import Any, Final

import msgspec
from aiohttp import WSMessage, WSMsgType

from dkronpy.cluster.rpc.channel import ChannelError, HandshakeSecret, RpcChannel, Socket
from dkronpy.core.model.nodes.member import NODE_NAME_PATTERN

CHUNK_BYTES: Final = 16_384
"""WebSocket messages are this small, so that a slow link keeps showing signs of life."""
MAX_CHUNK_BYTES: Final = 2 * CHUNK_BYTES
SILENCE_SECONDS: Final = 12.0
"""Both ends send something every few seconds. A link that is silent for this long has died."""
FOREIGN_SERVER_MESSAGE: Final = (
    "it is not a server of the cluster that has issued the join token, or it was restored from an older backup"
)
_MAX_OPENING_BYTES: Final = 1 << 16
_MAX_MESSAGE_BYTES: Final = 32 << 20
_CLOSE_TIMEOUT_SECONDS: Final = 1.0
_LENGTH_BYTES: Final = 4
_MAX_LABEL_CHARS: Final = 63
_FINGERPRINT_BYTES: Final = 32
_MAX_HINTED_NAME_CHARS: Final = 100


def new_context(*, server: bool) -> ssl.SSLContext:
    """Return a context that trusts no authority. An agent compares the servers' certificate with its `fingerprint`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_OPTIONAL if server else ssl.CERT_NONE  # A machine that enrols has no certificate.
    if server:
        context.num_tickets = 0
    return context


def fingerprint(certificate: bytes) -> bytes:
    """Return the fingerprint of a certificate in DER."""
    return hashlib.sha256(certificate).digest()


def format_server_name(servers: bytes, node: str) -> str:
    """Return the host name (SNI) by which an agent says which certificate it expects, and who it claims to be."""
    text = base64.b32encode(servers + node[:_MAX_HINTED_NAME_CHARS].encode()).decode().rstrip("=")
    return ".".join(textwrap.wrap(text, _MAX_LABEL_CHARS))


def parse_server_name(name: str) -> tuple[str, str]:
    """Return the fingerprint in hex, and the node. Each is empty if it is missing or invalid."""
    text = name.replace(".", "")
    try:
        data = base64.b32decode(text + "=" * (-len(text) % 8), casefold=True)
    except ValueError:
        return "", ""
    node = data[_FINGERPRINT_BYTES:].decode(errors="replace")
    return data[:_FINGERPRINT_BYTES].hex(), node if NODE_NAME_PATTERN.fullmatch(node) else ""


async def close_socket(socket: Socket) -> None:
    """Close a WebSocket, without waiting long for a link that may be dead."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_CLOSE_TIMEOUT_SECONDS):
            await socket.close()


async def receive_chunk(socket: Socket) -> bytes:
    """Return the next bytes of a WebSocket. Raises ChannelError."""
    try:
        chunk = await socket.receive(SILENCE_SECONDS)
    except TimeoutError:
        raise ChannelError(f"nothing has arrived for {SILENCE_SECONDS:.0f} s") from None
    if chunk.type is not WSMsgType.BINARY:
        raise ChannelError("the connection was closed")
    return chunk.data


class Tunnel:
    """Carries messages, each preceded by its length. Its methods raise ChannelError and ConnectionError."""

    def __init__(self, socket: Socket, context: ssl.SSLContext, server_name: str | None = None) -> None:
        self._socket = socket
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._is_server = context.protocol is ssl.PROTOCOL_TLS_SERVER
        self._tls = context.wrap_bio(self._incoming, self._outgoing, self._is_server, server_name)
        self._max_message_bytes = _MAX_OPENING_BYTES

    @property
    def context(self) -> ssl.SSLContext:
        return self._tls.context

    async def shake_hands(self) -> bytes | None:
        """Return the peer's certificate in DER, if it has one. The peer has proved that it has the key."""
        while True:
            try:
                self._tls.do_handshake()
            except ssl.SSLWantReadError:
                await self._flush()
                self._incoming.write(await receive_chunk(self._socket))
            except ssl.SSLError as error:
                await self._flush()  # tells the peer
                if error.reason == "TLSV1_UNRECOGNIZED_NAME":
                    raise ChannelError(FOREIGN_SERVER_MESSAGE) from error
                raise ChannelError(f"TLS has failed: {error.reason}") from error
            else:
                await self._flush()
                return self._tls.getpeercert(binary_form=True)

    async def send(self, message: msgspec.Struct) -> None:
        await self.send_bytes(msgspec.msgpack.encode(message))

    async def expect(self, message_type: Any) -> Any:
        """Return the next message, which must have this type."""
        try:
            return msgspec.msgpack.decode((await self.receive()).data, type=message_type)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise ChannelError(f"a message can't be read: {error}") from error

    def open_channel(self, peer: str, message_type: Any) -> RpcChannel[Any]:
        """Continue as a channel, once the peer is known. It needs no encryption of its own."""
        self._max_message_bytes = _MAX_MESSAGE_BYTES
        side = "server" if self._is_server else "client"
        return RpcChannel(self, peer, HandshakeSecret(None, b""), side, message_type)

    # ---- What a channel needs of its socket.

    async def send_bytes(self, data: bytes) -> None:
        try:
            self._tls.write(len(data).to_bytes(_LENGTH_BYTES) + data)
        except ssl.SSLError as error:
            raise ChannelError(f"TLS has failed: {error.reason}") from error
        await self._flush()

    async def receive(self) -> WSMessage:
        length = int.from_bytes(await self._read(_LENGTH_BYTES))
        if length > self._max_message_bytes:
            raise ChannelError(f"a message of {length} bytes is too long")
        return WSMessage(WSMsgType.BINARY, await self._read(length), None)

    async def close(self) -> None:
        await close_socket(self._socket)

    def get_extra_info(self, name: str) -> Any:
        return self._tls if name == "ssl_object" else None

    async def _flush(self) -> None:
        while chunk := self._outgoing.read(CHUNK_BYTES):
            await self._socket.send_bytes(chunk)

    async def _read(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            if not (self._tls.pending() or self._incoming.pending):
                self._incoming.write(await receive_chunk(self._socket))
            try:
                part = self._tls.read(min(size - len(data), CHUNK_BYTES))
            except ssl.SSLWantReadError:  # The rest of the record is still on its way.
                continue
            except ssl.SSLError as error:
                raise ChannelError(f"TLS has failed: {error.reason}") from error
            if not part:
                raise ChannelError("the connection was closed")
            data += part
        return bytes(data)
