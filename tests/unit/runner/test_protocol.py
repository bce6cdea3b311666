"""Messages on the socket, split at any byte."""

import asyncio

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.model.nodes.messages import Dispatch, ExecutionEnded, ExecutionStarted, ExecutionStatus, OutputGrew
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Usage
from dkronpy.runner.protocol import (
    MAX_MESSAGE_BYTES,
    FromAgent,
    FromRunner,
    Incompatible,
    MessageSocket,
    RunnerAck,
    RunnerEvents,
    RunnerHello,
    RunnerKill,
    RunnerReply,
    RunnerShutdown,
    RunnerStart,
    RunnerWelcome,
    negotiate_version,
)

KEY = ExecutionKey("job", 1, 2, "node")
ENDED = ExecutionEnded(
    KEY, ExecutionState.TIMED_OUT, 1, 2, 137, "too long", 9, "00ff", 0, b"\0out\xff", usage=Usage(3, 4)
)
FROM_AGENT = [
    RunnerHello((1, 2)),
    RunnerStart(1, [Dispatch(*KEY, "shell", {"a": "b"}, {"C": "d"})]),
    RunnerKill(2, KEY),
    RunnerAck(3, [KEY]),
    RunnerShutdown(4),
]
FROM_RUNNER = [
    RunnerWelcome(1, "spool", 7, [ExecutionStatus(KEY, None, 3), ExecutionStatus(KEY, 1, 9, ENDED)]),
    Incompatible("no"),
    RunnerReply(1, [(KEY, "known")]),
    RunnerEvents([ExecutionStarted(KEY, 5, 6), OutputGrew(KEY, 7), ENDED]),
]


class Wire(asyncio.Transport):
    """A transport that records what is sent."""

    def __init__(self) -> None:
        super().__init__()
        self.sent = b""
        self.aborted = False

    def write(self, data) -> None:
        self.sent += data

    def is_closing(self) -> bool:
        return self.aborted

    def abort(self) -> None:
        self.aborted = True


def channel(incoming: object) -> tuple[MessageSocket, Wire, list[object]]:
    heard: list[object] = []
    wire = Wire()
    made = MessageSocket(incoming, lambda _, message: heard.append(message), lambda _: heard.append("closed"))
    made.connection_made(wire)
    return made, wire, heard


@pytest.mark.parametrize(("incoming", "messages"), [(FromAgent, FROM_AGENT), (FromRunner, FROM_RUNNER)])
@given(data=st.data())
def test_messages_arrive_whole(incoming, messages: list, data: st.DataObject):
    sender, wire, _ = channel(incoming)
    for message in messages:
        sender.send(message)
    receiver, _, heard = channel(incoming)
    position = 0
    for end in [*sorted(data.draw(st.sets(st.integers(1, len(wire.sent)), max_size=20))), len(wire.sent)]:
        receiver.data_received(wire.sent[position:end])
        position = end
    assert heard == messages


@given(st.binary())
def test_garbage_never_raises(garbage: bytes):
    receiver, _, _ = channel(FromAgent)
    receiver.data_received(garbage)


def test_garbage_ends_the_connection():
    receiver, wire, heard = channel(FromAgent)
    receiver.data_received(b"\0\0\0\1\xc0")
    assert wire.aborted
    receiver.data_received(b"\0\0\0\1\xc0")
    assert heard == []
    receiver, wire, _ = channel(FromAgent)
    receiver.data_received((MAX_MESSAGE_BYTES + 1).to_bytes(4, "big"))
    assert wire.aborted


def test_fields_that_a_later_release_adds_are_ignored():
    encoded = msgspec.msgpack.encode(["hello", [1, 9], "more", 3])
    receiver, _, heard = channel(FromAgent)
    receiver.data_received(len(encoded).to_bytes(4, "big") + encoded)
    assert heard == [RunnerHello((1, 9))]


def test_both_sides_use_the_highest_common_version(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("dkronpy.runner.protocol.SUPPORTED_VERSIONS", (1, 2, 3))
    assert negotiate_version((1, 2)) == 2
    assert negotiate_version((3, 4, 1)) == 3
    assert negotiate_version((4,)) is None
    assert negotiate_version(()) is None
