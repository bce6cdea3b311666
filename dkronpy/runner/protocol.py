"""Defines the messages between a node's agent and its runner (the process that runs the jobs), and the client side of
their connection. A *dispatch* is the leader's instruction to start one execution."""

import asyncio
import itertools
import logging
import socket
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, cast

import msgspec

from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.messages import Dispatch, ExecutionStatus
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.runner.slots import RunnerSlot

log = logging.getLogger(__name__)

# ---- The protocol. It uses a Unix socket in the runner's directory, its *slot*.
#
# A message is its length as a big-endian u32, followed by a msgpack array. The agent starts with `RunnerHello`, which
# lists its protocol versions. The runner answers `RunnerWelcome` with the highest version that both support,
# or `Incompatible`. These three messages never change their format.
#
# After an upgrade or a downgrade, an agent meets the other release's runner, which lives until its executions have
# ended. So a release also supports the last one's version.

SUPPORTED_VERSIONS: Final = (2,)

MAX_MESSAGE_BYTES: Final = 256 << 20

ALREADY_STARTED_REASON: Final = "known already: it was started, and nothing starts twice"
"""The reason for rejecting a dispatch that has started before. Agents compare this text, so it can't change."""

SHUTTING_DOWN_REASON: Final = "the runner was told to end: send it to its successor"
"""The reason for rejecting a dispatch while the runner only finishes the executions that it has. Agents compare
this text, so it can't change."""

UNWRITABLE_REASON: Final = "can't be written"
"""Part of the reason for rejecting a dispatch that couldn't be written to the journal. Only this reason proves that the
execution has never started."""

_LENGTH_PREFIX_BYTES: Final = 4

type ExecutionEvent = messages.ExecutionStarted | messages.OutputGrew | messages.ExecutionEnded
type EventHandler = Callable[[ExecutionEvent], None]


class RunnerHello(msgspec.Struct, frozen=True, tag="hello", array_like=True):
    """The agent's first message."""

    versions: tuple[int, ...]


class RunnerWelcome(msgspec.Struct, frozen=True, tag="welcome", array_like=True):
    """Accepts a `RunnerHello`. `spool` is the id of the runner's data directory, and `executions` lists the executions
    that the agent has not acknowledged."""

    version: int
    spool: str
    pid: int
    executions: list[ExecutionStatus]


class Incompatible(msgspec.Struct, frozen=True, tag="refused", array_like=True):
    """Rejects a `RunnerHello`. The runner then disconnects."""

    reason: str


class RunnerStart(msgspec.Struct, frozen=True, tag="start", array_like=True):
    """Starts executions. The reply comes once the dispatches (`orders`) are on the disk, and lists any rejections."""

    call: int
    orders: list[Dispatch]


class RunnerKill(msgspec.Struct, frozen=True, tag="kill", array_like=True):
    """Stops an execution. `force` skips the grace period. The reply's `done` says whether it was running."""

    call: int
    key: ExecutionKey
    force: bool = False


class RunnerAck(msgspec.Struct, frozen=True, tag="ack", array_like=True):
    """Acknowledge these executions: their results and output are in the history, so the runner may delete them."""

    call: int
    keys: list[ExecutionKey]


class RunnerShutdown(msgspec.Struct, frozen=True, tag="shutdown", array_like=True):
    """Tells the runner to reject all further dispatches, and to exit once its executions are acknowledged."""

    call: int


class RunnerReply(msgspec.Struct, frozen=True, tag="reply", array_like=True):
    """The response to the request with the same number in `call`."""

    call: int
    rejected: list[tuple[ExecutionKey, str]] = []
    done: bool = True


class RunnerEvents(msgspec.Struct, frozen=True, tag="events", array_like=True):
    """Events of executions, oldest first."""

    events: list[ExecutionEvent]


type FromAgent = RunnerHello | RunnerStart | RunnerKill | RunnerAck | RunnerShutdown
type FromRunner = RunnerWelcome | Incompatible | RunnerReply | RunnerEvents

_encoder: Final = msgspec.msgpack.Encoder()


def negotiate_version(peer_versions: tuple[int, ...]) -> int | None:
    """Return the highest protocol version that both sides support, or None."""
    return max(set(SUPPORTED_VERSIONS) & set(peer_versions), default=None)


@dataclass(eq=False, repr=False)
class MessageSocket(asyncio.Protocol):
    """One end of a connection. `_incoming` is the union of the accepted message types. Any other message, or one
    longer than `MAX_MESSAGE_BYTES`, ends the connection."""

    _incoming: object
    _on_message: Callable[[MessageSocket, object], None]
    _on_closed: Callable[[MessageSocket], None]

    def __post_init__(self) -> None:
        self._decoder = msgspec.msgpack.Decoder(self._incoming)
        self._buffer = bytearray()
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        position = 0
        while len(buffer) >= position + _LENGTH_PREFIX_BYTES and self.is_open:
            length = int.from_bytes(buffer[position : position + _LENGTH_PREFIX_BYTES], "big")
            if length > MAX_MESSAGE_BYTES:
                self._fail(f"announced a message of {length} bytes")
                return
            end = position + _LENGTH_PREFIX_BYTES + length
            if len(buffer) < end:
                break
            try:
                message = self._decoder.decode(memoryview(buffer)[position + _LENGTH_PREFIX_BYTES : end])
            except msgspec.DecodeError as error:
                self._fail(f"sent an invalid message: {error}")
                return
            position = end
            self._on_message(self, message)
        del buffer[:position]

    def connection_lost(self, exc: Exception | None) -> None:
        if exc is not None:
            log.warning("the connection between agent and runner broke: %s", exc)
        self._transport = None
        self._on_closed(self)

    @property
    def is_open(self) -> bool:
        return self._transport is not None and not self._transport.is_closing()

    @property
    def unsent_bytes(self) -> int:
        return 0 if self._transport is None else self._transport.get_write_buffer_size()

    def send(self, message: FromAgent | FromRunner) -> None:
        """Send a message if the connection is still open. Raises ValueError if the message is too long."""
        if self._transport is None or self._transport.is_closing():
            return
        data = _encoder.encode(message)
        if len(data) > MAX_MESSAGE_BYTES:
            raise ValueError(f"the message has {len(data)} bytes, and at most {MAX_MESSAGE_BYTES} are allowed")
        self._transport.write(len(data).to_bytes(_LENGTH_PREFIX_BYTES, "big") + data)

    def close(self) -> None:
        """Disconnect once everything is sent."""
        if self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Disconnect at once."""
        if self._transport is not None:
            self._transport.abort()

    def _fail(self, reason: str) -> None:
        log.warning("disconnected: the other side %s", reason)
        self._buffer.clear()
        self.abort()


# ---- The client side of the runner socket: a connection to one runner.

_HANDSHAKE_TIMEOUT_SECONDS: Final = 30.0


class RunnerError(RuntimeError):
    """A runner can't be started or doesn't answer."""


class RunnerConnection:
    """A connection to a runner, made by `open`. Calls raise ConnectionError once the runner is gone."""

    def __init__(self, slot: RunnerSlot) -> None:
        self.slot = slot
        self.spool_id = ""
        self.pid = 0
        """The runner's pid, or 0 if the runner is in another container, where signals can't reach it."""
        self.initial_executions: tuple[ExecutionStatus, ...] = ()
        """The runner's unacknowledged executions when the connection was made."""
        self._loop = asyncio.get_running_loop()
        self._channel = MessageSocket(FromRunner, self._on_message, self._on_closed)
        self._greeting: asyncio.Future[RunnerWelcome | Incompatible] = self._loop.create_future()
        # Events can arrive before `listen` is called, so they are buffered.
        self._early_events: list[ExecutionEvent] = []
        self._on_event: EventHandler = self._early_events.append
        self._on_lost: Callable[[], None] = lambda: None
        self._calls: dict[int, asyncio.Future[RunnerReply]] = {}
        self._call_ids = itertools.count(1)

    @classmethod
    async def open(cls, slot: RunnerSlot) -> RunnerConnection:
        """Connect to the slot's runner. Raises OSError if it doesn't answer, and RunnerError if it rejects us."""
        connection = cls(slot)
        with slot.socket_address() as address:
            transport, _ = await connection._loop.create_unix_connection(lambda: connection._channel, address)
        connection.pid = _get_peer_pid(transport)
        await connection._handshake()
        return connection

    def listen(self, on_event: EventHandler, on_lost: Callable[[], None]) -> None:
        """Pass on all events since the handshake, in order. Call `on_lost` if the connection ends without `close`."""
        self._on_event = on_event
        self._on_lost = on_lost
        for event in self._early_events:
            on_event(event)
        if not self._channel.is_open:
            on_lost()

    async def start(self, dispatches: Sequence[Dispatch]) -> dict[ExecutionKey, str]:
        """Start executions. Wait until the dispatches are on the disk, and return the reasons for the rejected keys."""
        reply = await self._call(RunnerStart(next(self._call_ids), list(dispatches)))
        return dict(reply.rejected)

    async def kill(self, key: ExecutionKey, *, force: bool) -> bool:
        """End an execution. Returns whether it was running."""
        return (await self._call(RunnerKill(next(self._call_ids), key, force))).done

    async def ack(self, keys: Sequence[ExecutionKey]) -> None:
        """Acknowledge executions. The runner then deletes their output."""
        await self._call(RunnerAck(next(self._call_ids), list(keys)))

    async def shut_down(self) -> None:
        """Once this returns, the runner accepts no more dispatches."""
        await self._call(RunnerShutdown(next(self._call_ids)))

    def close(self) -> None:
        """Disconnect. The runner and its executions continue."""
        self._on_lost = lambda: None
        self._channel.close()

    async def _handshake(self) -> None:
        self._channel.send(RunnerHello(SUPPORTED_VERSIONS))
        try:
            greeting = await asyncio.wait_for(self._greeting, _HANDSHAKE_TIMEOUT_SECONDS)
        except TimeoutError:
            self._channel.abort()
            raise RunnerError(f"the runner of {self.slot.path} doesn't answer") from None
        if isinstance(greeting, Incompatible):
            fix = "let its jobs end, and stop that process"
            raise RunnerError(f"the runner of {self.slot.path} (pid {self.pid}) refuses: {greeting.reason}; {fix}")
        self.spool_id = greeting.spool
        self.initial_executions = tuple(greeting.executions)

    def _on_message(self, _channel: MessageSocket, message: object) -> None:
        match message:
            case RunnerEvents(events):
                for event in events:
                    self._on_event(event)
            case RunnerReply(call):
                reply = self._calls.pop(call)
                if not reply.cancelled():  # the caller no longer waits
                    reply.set_result(message)
            case RunnerWelcome() | Incompatible():
                self._greeting.set_result(message)
            case _:
                raise AssertionError(message)

    def _on_closed(self, _channel: MessageSocket) -> None:
        gone = ConnectionResetError("the runner is gone")
        if not self._greeting.done():
            self._greeting.set_exception(gone)
        for call in self._calls.values():
            if not call.done():
                call.set_exception(gone)
        self._calls.clear()
        self._on_lost()

    async def _call(self, message: RunnerStart | RunnerKill | RunnerAck | RunnerShutdown) -> RunnerReply:
        if not self._channel.is_open:
            raise ConnectionResetError("the runner is gone")
        reply: asyncio.Future[RunnerReply] = self._loop.create_future()
        self._channel.send(message)
        self._calls[message.call] = reply
        return await reply


def _get_peer_pid(transport: asyncio.BaseTransport) -> int:
    """Return the pid of the process at the other end, in our pid namespace."""
    sock: socket.socket = transport.get_extra_info("socket")
    credentials = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
    return struct.unpack("3i", credentials)[0]
