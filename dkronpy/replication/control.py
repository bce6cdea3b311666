"""The socket through which `dkron cluster recover` reaches the server on its machine. A server without a majority may
have no API, and can't check tokens. Whoever can enter the data directory may ask."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.replication.files import DataDirectory, ReplicationError

log = logging.getLogger(__name__)

_SOCKET: Final = "control"


class _Recover(msgspec.Struct, frozen=True):
    snapshot: str | None


class _Recovered(msgspec.Struct, frozen=True):
    error: str = ""


async def serve(directory: DataDirectory, recover: Callable[[Path | None], Awaitable[None]]) -> None:
    """Answer one request after the other, until cancelled. `recover` raises ReplicationError."""
    loop = asyncio.get_running_loop()
    directory.etcd.mkdir(mode=0o700, exist_ok=True)
    (directory.etcd / _SOCKET).unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK) as listener:
        listener.bind(directory.short_path(_SOCKET))
        (directory.etcd / _SOCKET).chmod(0o600)
        listener.listen()
        while True:
            connection, _ = await loop.sock_accept(listener)
            with connection:
                try:
                    snapshot = msgspec.json.decode(await loop.sock_recv(connection, 1 << 16), type=_Recover).snapshot
                    try:
                        await recover(None if snapshot is None else Path(snapshot))
                        reply = _Recovered()
                    except ReplicationError as error:
                        reply = _Recovered(str(error))
                    await loop.sock_sendall(connection, msgspec.json.encode(reply))
                except (ConnectionError, msgspec.DecodeError) as error:
                    log.info("a request to recover was interrupted: %s", error)


def ask_to_recover(directory: DataDirectory, snapshot: Path | None) -> None:
    """Wait until the server of this directory has recovered the cluster. Raises ReplicationError."""
    request = _Recover(None if snapshot is None else str(snapshot.absolute()))
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as connection:
            connection.connect(directory.short_path(_SOCKET))
            connection.send(msgspec.json.encode(request))
            reply = connection.recv(1 << 16)
    except PermissionError as error:
        raise ReplicationError(f"can't enter {directory.path}: run this as the server's user") from error
    except OSError as error:
        raise ReplicationError(
            f"no server of a cluster runs in {directory.path}: set --data-dir, or start the server first; it waits for "
            "the others until you recover"
        ) from error
    if not reply:
        raise ReplicationError("the server has stopped meanwhile: see its log, and try again")
    if error := msgspec.json.decode(reply, type=_Recovered).error:
        raise ReplicationError(error)
