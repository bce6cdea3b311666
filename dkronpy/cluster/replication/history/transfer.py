"""Copies a server's file of the history to another server, over the RPC port."""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, BinaryIO, Final, TypeVar

import msgspec
from aiohttp import ClientError, web

from dkronpy.cluster.replication.history.file import ReplicaFile
from dkronpy.cluster.rpc.channel import MAX_FRAME, Channel, ChannelError, Keys, answer, greet, one_by_one
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.storage.history.contract import HistoryError

log = logging.getLogger(__name__)

PATH: Final = "/lanes/history"
KIND: Final = "history"
PIECE = 1 << 20
"""Bytes of the file in one message."""
SILENCE = 30.0
"""Seconds without a message after which either end gives up."""
_CONNECTING: Final = 5.0
"""Seconds to reach a server."""
_AHEAD: Final = 4
"""Pieces that may be on their way."""
_FLUSHED: Final = 32
"""Pieces after which the copy is flushed to the disk. One long flush would hold up the store, which shares it."""
_SPARE: Final = 16 << 20
"""Bytes that a copy must leave free."""

# ---- The messages. The receiver sends `FileWanted`, and `PieceStored` for each piece that follows `FileOffer`.


class FileWanted(msgspec.Struct, frozen=True, tag="wanted"):
    """Asks for a file of this era that has at least the entries up to `number`."""

    era: str
    number: int


class FileOffer(msgspec.Struct, frozen=True, tag="offer"):
    size: int


class FilePiece(msgspec.Struct, frozen=True, tag="piece"):
    data: bytes


class PieceStored(msgspec.Struct, frozen=True, tag="stored"):
    pass


class FileRefused(msgspec.Struct, frozen=True, tag="refused"):
    reason: str


M = TypeVar("M")


class _Talk:
    """A channel whose messages are read one by one."""

    def __init__(self, channel: Channel[Any], messages: AsyncGenerator[Any]) -> None:
        self.peer = channel.peer
        self.send = channel.send
        self._messages = messages

    async def expect(self, kind: type[M]) -> M:
        """Return the next message. Raises ChannelError, TimeoutError."""
        async with asyncio.timeout(SILENCE):
            message = await anext(self._messages)
        if isinstance(message, kind):
            return message
        raise ChannelError(message.reason if isinstance(message, FileRefused) else f"{self.peer} spoke out of turn")


@asynccontextmanager
async def _talking(channel: Channel[Any]) -> AsyncGenerator[_Talk]:
    async with one_by_one(channel) as messages:
        yield _Talk(channel, messages)


# ---- The sender.


def handler(file: ReplicaFile, name: str, keys: Keys) -> Handler:
    """Return the handler of `PATH`. It sends the file to servers that ask for it."""

    async def serve(socket: web.WebSocketResponse) -> None:
        try:
            async with _talking(await answer(socket, KIND, name, keys, FileWanted | PieceStored)) as talk:
                try:
                    with file.noting_damage():
                        await _send(talk, file)
                except HistoryError as error:
                    talk.send(FileRefused(str(error)))
                    while True:  # until the receiver has read it and hangs up
                        await talk.expect(PieceStored)
        except (ChannelError, TimeoutError) as error:  # the receiver reports it
            log.debug("a peer did not copy the history: %r", error)

    return websocket_handler(serve, max_msg_size=MAX_FRAME)


async def _send(talk: _Talk, file: ReplicaFile) -> None:
    wanted = await talk.expect(FileWanted)
    if file.damage or file.diverged:
        raise HistoryError("its file is damaged" if file.damage else "its file does not fit the log")
    async with file.frozen() as frozen:
        if frozen.state is None or frozen.state.era != wanted.era or frozen.state.place.number < wanted.number:
            raise HistoryError("it lacks the cluster's history, too")
        talk.send(FileOffer(frozen.size))
        starts = range(0, frozen.size, PIECE)
        for number, start in enumerate(starts):
            if number >= _AHEAD:
                await talk.expect(PieceStored)
            talk.send(FilePiece(await frozen.read(start, min(PIECE, frozen.size - start))))
    for _ in starts[:_AHEAD]:
        await talk.expect(PieceStored)
    log.info("%s has copied the history from this server", talk.peer)


# ---- The receiver.

Progress = Callable[[int, int], None]
"""Takes the bytes that have arrived, and those of the whole file."""
Fetch = Callable[[str, FileWanted, Path, Progress], Awaitable[None]]
"""`fetch` with its first arguments."""


async def fetch(
    dialer: Dialer, name: str, keys: Keys, address: str, wanted: FileWanted, path: Path, progress: Progress
) -> None:
    """Copy the file of the server at `address` to `path`, durably. Raises HistoryError, and then leaves a part."""
    try:
        async with (
            asyncio.timeout(_CONNECTING) as connecting,
            dialer.connect(address, PATH, longest=MAX_FRAME) as socket,
        ):
            connecting.reschedule(None)
            async with _talking(await greet(socket, KIND, name, keys, FileOffer | FilePiece | FileRefused)) as talk:
                talk.send(wanted)
                await _receive(talk, path, progress)
    except TimeoutError as error:
        raise HistoryError("it does not answer") from error
    except (ChannelError, ClientError, OSError) as error:
        raise HistoryError(str(error)) from error


async def _receive(talk: _Talk, path: Path, progress: Progress) -> None:
    size = (await talk.expect(FileOffer)).size
    if (lacking := size + _SPARE - shutil.disk_usage(path.parent).free) > 0:
        raise HistoryError(f"its {megabytes(size)} MB don't fit: free {megabytes(lacking)} MB in {path.parent}")
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600), "wb") as copy:
        arrived = pieces = 0
        while arrived < size:
            progress(arrived, size)
            data = (await talk.expect(FilePiece)).data
            if not data:
                raise HistoryError("its file is shorter than it should be")
            talk.send(PieceStored())
            arrived, pieces = arrived + len(data), pieces + 1
            await asyncio.to_thread(_write, copy, data, flush=arrived >= size or not pieces % _FLUSHED)


def _write(copy: BinaryIO, data: bytes, *, flush: bool) -> None:
    copy.write(data)
    if flush:
        copy.flush()
        os.fsync(copy.fileno())


def megabytes(size: int) -> int:
    """Return a number of bytes in MB, rounded up."""
    return -(-size // 1_000_000)
