"""Sends messages to a syslog daemon."""

import asyncio
import os
import socket
import time
from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlsplit

LOCAL_SOCKET_PATHS: Final = ("/dev/log", "/var/run/syslog", "/var/run/log")


async def connect_to_syslog(address: str) -> socket.socket:
    """Return a connection to a daemon, by default the machine's own. Raises OSError."""
    if address and not address.startswith("/"):
        parts = urlsplit(address)
        kind = socket.SOCK_STREAM if parts.scheme == "tcp" else socket.SOCK_DGRAM
        addresses = await asyncio.get_running_loop().getaddrinfo(parts.hostname, parts.port, type=kind)
        candidates = [(family, kind, endpoint) for family, *_, endpoint in addresses]
    else:
        paths = [address] if address else LOCAL_SOCKET_PATHS
        kinds = socket.SOCK_DGRAM, socket.SOCK_STREAM
        candidates = [(socket.AF_UNIX, kind, path) for path in paths for kind in kinds]
    failure: OSError | None = None
    for candidate in candidates:
        try:
            return await _connect(*candidate)
        except OSError as error:
            failure = failure or error
    assert failure is not None, "there is at least one candidate"
    raise failure


async def _connect(family: int, kind: int, endpoint: str | tuple[Any, ...]) -> socket.socket:
    connection = socket.socket(family, kind)
    connection.setblocking(False)
    try:
        await asyncio.get_running_loop().sock_connect(connection, endpoint)
    except BaseException:
        connection.close()
        raise
    return connection


async def send_lines(connection: socket.socket, header: str, messages: Sequence[str]) -> None:
    """Send each message with this header. Raises OSError."""
    loop = asyncio.get_running_loop()
    data = [f"{header}{message}\n".encode() for message in messages]
    for part in [b"".join(data)] if connection.type == socket.SOCK_STREAM else data:
        await loop.sock_sendall(connection, part)


def local_header(priority: int, tag: str) -> str:
    """Return the header that daemons expect on their own socket."""
    now = time.localtime()
    timestamp = f"{time.strftime('%b', now)} {now.tm_mday:2d} {time.strftime('%H:%M:%S', now)}"
    return f"<{priority}>{timestamp} {tag}[{os.getpid()}]: "
