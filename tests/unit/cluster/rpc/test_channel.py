"""How messages are joined into frames."""

import asyncio

import msgspec

from dkronpy.cluster.rpc.channel import HandshakeSecret, RpcChannel


class Socket:
    """Keeps the messages of each frame that is sent."""

    def __init__(self) -> None:
        self.frames: list[list[str]] = []

    async def send_bytes(self, data: bytes) -> None:
        self.frames.append(msgspec.msgpack.decode(data, type=list[str]))

    async def close(self) -> None:
        pass


async def sent(*bursts: str, gather: float) -> list[list[str]]:
    """Send each letter of each burst as a message, and return the frames."""
    socket = Socket()
    channel: RpcChannel[str] = RpcChannel(socket, "peer", HandshakeSecret(None, b""), "server", str)
    writing = asyncio.create_task(channel.write(gather))
    for burst in bursts:
        for letter in burst:
            channel.send(letter)
        for _ in range(10):
            await asyncio.sleep(0)
    writing.cancel()
    await asyncio.gather(writing, return_exceptions=True)
    return socket.frames


async def test_messages_of_one_moment_share_a_frame() -> None:
    assert await sent("ab", "c", "d", gather=0) == [["a", "b"], ["c"], ["d"]]


async def test_the_messages_of_single_runs_never_wait_for_others() -> None:
    assert await sent("a", "bc", "de", gather=3600) == [["a"], ["b", "c"], ["d", "e"]]


async def test_a_busy_channel_lets_messages_gather() -> None:
    assert await sent("abc", "d", "e", gather=3600) == [["a", "b", "c"]]
    assert await sent("a" * 20_000, "b", gather=3600) == [["a"] * 20_000, ["b"]]
