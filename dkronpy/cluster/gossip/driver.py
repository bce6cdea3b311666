"""Connects gossip's state machine to the clock and the network. It uses a UDP and a TCP socket on the same port."""

import asyncio
import logging
import secrets
import socket
import time
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from typing import Any, Final, NamedTuple

from dkronpy.cluster.gossip import context
from dkronpy.cluster.gossip.codec import framing, messages
from dkronpy.cluster.gossip.codec.framing import GossipKeyring, PushPull, StreamMessage, make_packet, make_stream
from dkronpy.cluster.gossip.codec.messages import GossipAck, GossipAddress, GossipPing, StreamRefusal, UserMessage
from dkronpy.cluster.gossip.codec.msgpack import CodecError
from dkronpy.cluster.gossip.context import Effect, RejectedError, UnreachableError
from dkronpy.cluster.gossip.local_keys import LocalKeys
from dkronpy.cluster.gossip.serf.serf import Serf
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.util.net.peers import find_caller, is_own_user, reaches_other_user
from dkronpy.util.net.sockets import ALL_INTERFACES, ALL_IPV4, address_family, bind_socket
from dkronpy.util.tasks import wait_for_event

log = logging.getLogger(__name__)

_MAX_QUEUED_DATAGRAMS: Final = 1024
"""The most datagrams that may wait. More are dropped, as a network would."""
_SUSPENSION_THRESHOLD_NS: Final = SECOND // 20
"""A timer that is later than this means that the process was suspended."""
_DATAGRAMS_PER_YIELD: Final = 64
_MAX_STREAMS: Final = 1024
"""The most incoming streams at once, for example of nodes that all join after a power failure. More are closed."""
_MAX_CONCURRENT_READS: Final = 128
"""The most incoming streams that are read at once, because each takes memory. Others wait."""
_READ_CHUNK_BYTES: Final = 1 << 16
_LARGE_STREAM_BYTES: Final = 1 << 14
"""Streams with more bytes are decoded in a thread: 100 kB take about 10 ms, or 100 ms if compressed."""
_LARGE_STATE_NODES: Final = 50
"""States with more nodes are encoded in a thread."""
_RECEIVE_BUFFER_BYTES: Final = 2 << 20
_REQUEST_PREFIX: Final = b"\xd0"
"""Begins the message of `ask`. Serf has no such kind of message, so other programs ignore it."""
_PING_ATTEMPTS: Final = 4
_OTHER_USER_ADVICE: Final = "run all nodes as the same user, or give them the same --encrypt KEY from dkron keygen"


class GossipDriver:
    """Feeds the state machine and carries out its effects, such as sending packets. Other effects go to `on_effect`.

    Call `open`, then `run`, then the other methods, all in one event loop. With `local_keys`, it only talks to
    processes of its own user."""

    def __init__(
        self,
        serf: Serf,
        *,
        keyring: GossipKeyring | None,
        local_keys: LocalKeys | None,
        on_effect: Callable[[Effect], None],
    ) -> None:
        self._serf = serf
        self._keyring = keyring
        self._local_keys = local_keys
        self._on_effect = on_effect
        self._waiting: deque[tuple[bytes, GossipAddress, TimeNs]] = deque()
        self._wake = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at: TimeNs | None = None
        self._tasks: asyncio.TaskGroup | None = None
        self._streams = 0
        self._reading = asyncio.Semaphore(_MAX_CONCURRENT_READS)
        self._datagrams = _Datagrams(self._on_datagram)
        self._socket: socket.socket | None = None
        self._other_family_socket: socket.socket | None = None
        self._transport: asyncio.DatagramTransport | None = None
        self._server: asyncio.Server | None = None
        self._dropped = 0
        self._refused = 0
        self._awaited_acks: dict[int, asyncio.Event] = {}
        self.pinged_at: dict[str, float] = {}
        """The monotonic time at which each node's last ping has arrived by UDP."""
        self.has_missed_ack = False
        """Is set when a probe gets no answer by UDP in time. Its reader resets it."""
        self.on_request: Callable[[bytes, str], Awaitable[bytes]] | None = None
        """Answers another node's `ask`, given the request and the host that it came from."""

    # ---- starting and stopping

    async def open(self, sockets: Sockets) -> None:
        """Start to listen and join the gossip. `run` answers what arrives."""
        loop = asyncio.get_running_loop()
        self._socket = sockets.datagram
        self._transport, _ = await loop.create_datagram_endpoint(lambda: self._datagrams, sock=self._socket)
        self._server = await asyncio.start_server(self._on_connection, sock=sockets.stream, backlog=_MAX_STREAMS)
        self.apply(self._serf.start)

    async def run(self) -> None:
        """Handle datagrams and timers until cancelled. It only ends with an exception if there is a bug."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            try:
                while True:
                    await self._wake.wait()
                    self._wake.clear()
                    await self._process_pending()
            finally:
                self._tasks = None
                self.close()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is not None:
            self._transport.close()
        if self._other_family_socket is not None:
            self._other_family_socket.close()
        if self._server is not None:
            self._server.close()

    def apply(self, action: Callable[[], object]) -> None:
        """Call a method of the state machine at the current time, and carry out the effects. Timers that are due run
        later, once the waiting datagrams are read."""
        self._serf.set_time(time.monotonic_ns())
        action()
        self._run_effects()

    # ---- datagrams and time

    def _on_datagram(self, data: bytes, sender: GossipAddress) -> None:
        if len(self._waiting) >= _MAX_QUEUED_DATAGRAMS:
            self._dropped += 1
            if _should_log(self._dropped):
                log.warning("dropped %d datagrams: they arrive faster than this node can read them", self._dropped)
            return
        self._waiting.append((data, sender, time.monotonic_ns()))
        self._wake.set()

    async def _process_pending(self) -> None:
        await self._read_waiting()
        deadline = self._serf.next_deadline()
        if deadline is not None and time.monotonic_ns() - deadline > _SUSPENSION_THRESHOLD_NS:
            self._drain_socket()
            await self._read_waiting()
        self._serf.advance(time.monotonic_ns())
        self._run_effects()

    async def _read_waiting(self) -> None:
        """Handle and answer the datagrams that have arrived by now."""
        for number in range(1, len(self._waiting) + 1):
            data, sender, at = self._waiting.popleft()
            self._serf.set_time(at)
            self._receive(data, sender)
            if number % _DATAGRAMS_PER_YIELD == 0:
                self._run_effects()
                await asyncio.sleep(0)
        self._run_effects()

    def _drain_socket(self) -> None:
        """Take the datagrams that arrived while this process was suspended from the socket, before the event loop does.
        Otherwise this node would suspect others that have answered."""
        assert self._socket is not None
        with suppress(OSError):  # BlockingIOError: there are no more
            while len(self._waiting) < _MAX_QUEUED_DATAGRAMS:
                self._datagrams.datagram_received(*self._socket.recvfrom(framing.MAX_PACKET_BYTES + 1))

    def _receive(self, data: bytes, sender: GossipAddress) -> None:
        local = self._local_keys
        try:
            for message in framing.read_packet(data, self._keyring) if local is None else local.read_packet(data):
                if isinstance(message, GossipAck) and message.seq_no in self._awaited_acks:
                    self._awaited_acks[message.seq_no].set()
                elif isinstance(message, GossipPing):
                    self.pinged_at[message.source_node] = time.monotonic()
                self._serf.handle(message, sender)
        except CodecError as error:
            log.debug("rejected a datagram from %s: %s", sender, error)

    def _run_effects(self) -> None:
        """Carry out the effects, and set the timer for the state machine's next deadline."""
        for effect in self._serf.take_effects():
            match effect:
                case context.SendPacket():
                    self._send(effect)
                case context.StreamPing():
                    self.has_missed_ack = True
                    self._start(self._stream_ping(effect))
                case context.StartPushPull():
                    self._start(self._try_push_pull(effect.to))
                case _:
                    self._on_effect(effect)
        deadline = self._serf.next_deadline()
        if deadline != self._timer_at:
            if self._timer is not None:
                self._timer.cancel()
            self._timer_at = deadline
            self._timer = None
            if deadline is not None:
                delay = max(0, deadline - time.monotonic_ns()) / SECOND
                self._timer = asyncio.get_running_loop().call_later(delay, self._on_timer)

    def _on_timer(self) -> None:
        self._timer_at = self._timer = None
        self._wake.set()

    def _send(self, effect: context.SendPacket) -> None:
        assert self._transport is not None
        assert self._socket is not None
        keyring = self._keyring if self._local_keys is None else self._local_keys.keyring_for(effect.to)
        data = make_packet(effect.messages, crc=effect.crc, compress=self._serf.profile.compress, keyring=keyring)
        try:
            if address_family(effect.to.host) == self._socket.family:
                self._transport.sendto(data, effect.to)
            else:
                self._other_family_socket = self._other_family_socket or _for_other_family(self._socket)
                self._other_family_socket.sendto(data, socket.MSG_DONTWAIT, effect.to)
        except (OSError, ValueError) as error:  # the address is invalid, or this machine has no route to it
            log.debug("can't send to %s: %s", effect.to, error)

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        if self._tasks is None:  # the driver is closing
            work.close()
        else:
            self._tasks.create_task(work)

    # ---- tests of the network, which don't affect the membership

    async def ping_by_udp(self, member: Member, timeout_seconds: float) -> bool:
        host, port = self._serf.address
        ping = GossipPing(secrets.randbits(32), member.name, messages.ip_bytes(host), port, self._serf.name)
        packet = context.SendPacket(_address_of(member), (messages.encode_message(ping),), crc=False)
        answered = self._awaited_acks[ping.seq_no] = asyncio.Event()
        try:
            for _ in range(_PING_ATTEMPTS):
                self._send(packet)
                if await wait_for_event(answered, timeout_seconds / _PING_ATTEMPTS):
                    return True
            return False
        finally:
            del self._awaited_acks[ping.seq_no]

    async def ping_by_tcp(self, member: Member, timeout_seconds: float) -> StreamMessage | None:
        """Return the member's answer, if any. It is a refusal if the member lacks this node's primary key."""
        try:
            return await self._request(_address_of(member), GossipPing(0, member.name), int(timeout_seconds * SECOND))
        except UnreachableError:
            return None

    async def ask(self, member: Member, request: bytes, timeout_seconds: float) -> bytes:
        """Return the answer of the member's `on_request`. Raises UnreachableError."""
        message = UserMessage(_REQUEST_PREFIX + request)
        response = await self._request(_address_of(member), message, int(timeout_seconds * SECOND))
        if not isinstance(response, UserMessage):
            raise RejectedError(f"{member.name} can't read this node's request")
        return response.body

    # ---- outgoing TCP streams

    async def push_pull(self, to: GossipAddress, *, join: bool = False) -> None:
        """Push/pull: exchange the full state with the node at that address. Raises UnreachableError."""
        response = await self._request(to, self._serf.state(join=join), self._serf.profile.stream_timeout)
        if isinstance(response, StreamRefusal):
            raise RejectedError(f"{to} rejected this node: {response.error}")
        if not isinstance(response, PushPull):
            raise UnreachableError(f"{to} didn't answer with its state")
        try:
            self.apply(lambda: self._serf.merge(response))
        except CodecError as error:
            raise UnreachableError(f"{to} sent an invalid state: {error}") from error

    async def _try_push_pull(self, to: GossipAddress) -> None:
        try:
            await self.push_pull(to)
        except UnreachableError as error:
            log.debug("push/pull failed: %s", error)

    async def _stream_ping(self, effect: context.StreamPing) -> None:
        try:
            response = await self._request(effect.to, effect.ping, effect.deadline - time.monotonic_ns())
        except UnreachableError as error:
            log.debug("%s", error)
            return
        if isinstance(response, GossipAck):
            self.apply(lambda: self._serf.on_stream_ack(response.seq_no))

    async def _request(self, to: GossipAddress, message: StreamMessage, timeout: DurationNs) -> StreamMessage:
        try:
            async with asyncio.timeout(max(0, timeout) / SECOND):
                reader, writer = await asyncio.open_connection(to.host, to.port)
                try:
                    if self._local_keys is not None and reaches_other_user(writer):
                        raise RejectedError(f"{to} belongs to another user: {_OTHER_USER_ADVICE}")
                    await self._write(writer, message)
                    return await self._read(reader)
                finally:
                    writer.close()
        except TimeoutError:
            raise UnreachableError(f"{to} doesn't answer in time") from None
        except OSError as error:
            raise UnreachableError(f"can't reach {to}: {error.strerror or error}") from error
        except CodecError as error:
            raise RejectedError(f"{to} sent an invalid answer: {error}") from error

    # ---- incoming TCP streams

    def _on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._tasks is None:  # still starting: closing at once is better than making the peer wait
            writer.close()
            return
        if self._streams >= _MAX_STREAMS:
            self._refused += 1
            if _should_log(self._refused):
                log.warning("closed %d connections: there are too many at once", self._refused)
            writer.close()
            return
        self._streams += 1

        def served(_: asyncio.Task[None]) -> None:  # also runs if the task is cancelled before it starts
            self._streams -= 1
            writer.close()

        self._tasks.create_task(self._serve(reader, writer)).add_done_callback(served)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = writer.get_extra_info("peername")
        try:
            if self._local_keys is not None and not is_own_user(find_caller(writer)):
                await self._write(writer, StreamRefusal(f"it belongs to another user: {_OTHER_USER_ADVICE}"))
                return
            async with self._reading, asyncio.timeout(self._serf.profile.stream_timeout / SECOND):
                try:
                    message = await self._read(reader)
                    await self._respond(message, writer)
                except CodecError as error:
                    log.warning("rejected a stream from %s: %s", peer, error)
                    await self._write(writer, StreamRefusal(str(error)))
                    return
            # This answer may take seconds, so it must not keep other streams from being read.
            if isinstance(message, UserMessage) and message.body.startswith(_REQUEST_PREFIX) and self.on_request:
                host = peer[0].removeprefix("::ffff:") if peer else ""
                response = await self.on_request(message.body.removeprefix(_REQUEST_PREFIX), host)
                await self._write(writer, UserMessage(response))
        except OSError as error:
            log.debug("a stream from %s ended early: %r", peer, error)

    async def _respond(self, message: StreamMessage, writer: asyncio.StreamWriter) -> None:
        match message:
            case PushPull():
                await self._write(writer, self._serf.state())
                self.apply(lambda: self._serf.merge(message))
            case GossipPing():
                if message.node in ("", self._serf.name):
                    await self._write(writer, GossipAck(message.seq_no))
            case UserMessage():
                self.apply(lambda: self._serf.receive(message.body))
            case _:
                raise CodecError(f"unexpected {type(message).__name__}")

    async def _read(self, reader: asyncio.StreamReader) -> StreamMessage:
        """Read one message from the stream. Raises CodecError and OSError."""
        stream = framing.StreamDecoder(self._keyring)
        size = 0
        while data := await reader.read(_READ_CHUNK_BYTES):
            size += len(data)
            message = stream.feed(data) if size < _LARGE_STREAM_BYTES else await asyncio.to_thread(stream.feed, data)
            if isinstance(message, PushPull) and self._local_keys is not None:
                self._local_keys.learn(message.nodes)
            if message is not None:
                return message
        raise ConnectionError("it disconnected within a message" if size else "it disconnected without an answer")

    async def _write(self, writer: asyncio.StreamWriter, message: StreamMessage) -> None:
        make = partial(make_stream, message, compress=self._serf.profile.compress, keyring=self._keyring)
        large = isinstance(message, PushPull) and len(message.nodes) > _LARGE_STATE_NODES
        writer.write(await asyncio.to_thread(make) if large else make())
        await writer.drain()


def _address_of(member: Member) -> GossipAddress:
    return GossipAddress(member.addr, member.port)


def _should_log(count: int) -> bool:
    """Return whether the count is a power of two. Logging only then keeps outsiders from filling the log."""
    return count.bit_count() == 1


class _Datagrams(asyncio.DatagramProtocol):
    def __init__(self, on_datagram: Callable[[bytes, GossipAddress], None]) -> None:
        self._on_datagram = on_datagram

    def datagram_received(self, data: bytes, addr: tuple[str | Any, int]) -> None:
        if len(data) <= framing.MAX_PACKET_BYTES:
            self._on_datagram(data, GossipAddress(addr[0], addr[1]))

    def error_received(self, exc: Exception) -> None:
        log.debug("a datagram wasn't delivered: %s", exc)


class Sockets(NamedTuple):
    """A TCP and a UDP socket on the same port."""

    stream: socket.socket
    datagram: socket.socket

    @property
    def port(self) -> int:
        return self.stream.getsockname()[1]

    def close(self) -> None:
        self.stream.close()
        self.datagram.close()


def bind(address: GossipAddress) -> Sockets:
    """Open the sockets. Port 0 picks a free port. Raises OSError."""
    stream = bind_socket(*address)
    try:
        sockets = Sockets(stream, bind_socket(address.host, stream.getsockname()[1], socket.SOCK_DGRAM))
    except OSError:
        stream.close()
        raise
    sockets.datagram.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
    for each in sockets:
        each.setblocking(False)
    return sockets


def _for_other_family(own: socket.socket) -> socket.socket:
    """Return a socket that sends to members of the other IP version, and only on loopback if `own` does. Nobody reads
    it: answers go to the address that a message names. Raises OSError."""
    loopback, anywhere = ("::1", ALL_INTERFACES) if own.family == socket.AF_INET else ("127.0.0.1", ALL_IPV4)
    return bind_socket(loopback if ip_address(own.getsockname()[0]).is_loopback else anywhere, 0, socket.SOCK_DGRAM)


async def resolve(host: str, port: int) -> list[GossipAddress]:
    """Look up the addresses of a name. Raises UnreachableError."""
    try:
        addresses = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_DGRAM)
    except OSError as error:
        raise UnreachableError(f"can't resolve {host}: {error.strerror or error}") from error
    return list(dict.fromkeys(GossipAddress(str(address[0]), port) for *_, address in addresses))
