"""The socket through which `dkron cluster recover` reaches the server on its machine. A server without a majority may
have no API, and can't check tokens. Whoever can enter the data directory may ask."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from dkronpy.cluster.replication.files import DataDirectory, ReplicationError
from dkronpy.cluster.replication.rules import Progress

log = logging.getLogger(__name__)

_SOCKET: Final = "control"
_MESSAGE_BYTES: Final = 1 << 16


class Recover(msgspec.Struct, frozen=True):
    """Asks the server to continue alone. It must have no field `snapshot`: a server of 0.3.0 that is still running
    would take a dry run for the real thing."""

    dry_run: bool
    file: str | None = None
    """The snapshot to go back to."""
    paused: bool = False
    force: bool = False


class Survivor(msgspec.Struct, frozen=True):
    """A server of the cluster. `progress` is None if it does not answer or has no data."""

    name: str
    progress: Progress | None


class RecoveryPlan(msgspec.Struct, frozen=True):
    """What a recovery on the server `name` does. `decided` is the time (ns) up to which its source has the leader's
    decisions. `fires` counts the later fires that start at once, `jobs` their jobs, and `named` has some of these."""

    name: str
    servers: tuple[Survivor, ...]
    decided: int
    fires: int
    jobs: int
    named: tuple[str, ...]


class _Reply(msgspec.Struct, frozen=True):
    plan: RecoveryPlan | None = None
    error: str = ""


async def serve(directory: DataDirectory, recover: Callable[[Recover], Awaitable[RecoveryPlan]]) -> None:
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
                    request = msgspec.json.decode(await loop.sock_recv(connection, _MESSAGE_BYTES), type=Recover)
                    try:
                        reply = _Reply(await recover(request))
                    except ReplicationError as error:
                        reply = _Reply(error=str(error))
                    await loop.sock_sendall(connection, msgspec.json.encode(reply))
                except (ConnectionError, msgspec.DecodeError) as error:
                    log.info("a request to recover was interrupted: %s", error)


def ask_to_recover(directory: DataDirectory, request: Recover) -> RecoveryPlan:
    """Wait until the server of this directory has carried out the request. Raises ReplicationError."""
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as connection:
            connection.connect(directory.short_path(_SOCKET))
            connection.send(msgspec.json.encode(request))
            answer = connection.recv(_MESSAGE_BYTES)
    except PermissionError as error:
        raise ReplicationError(f"can't enter {directory.path}: run this as the server's user") from error
    except OSError as error:
        raise ReplicationError(
            f"no server of a cluster runs in {directory.path}: set --data-dir, or start the server first; it waits for "
            "the others until you recover"
        ) from error
    if not answer:
        raise ReplicationError(
            "the server has stopped meanwhile, or still runs an older release: see its log, restart it, and try again"
        )
    reply = msgspec.json.decode(answer, type=_Reply)
    if reply.plan is None:
        raise ReplicationError(reply.error)
    return reply.plan
