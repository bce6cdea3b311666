"""Sockets for both IP versions."""

from __future__ import annotations

import asyncio
import socket
from typing import Any, Final
from urllib.parse import urlsplit

ALL_IPV4: Final = "0.0.0.0"
EVERYWHERE: Final = "::"
"""All interfaces, by IPv6 and by IPv4."""
_CONNECT_SECONDS: Final = 5.0


def family(host: str) -> socket.AddressFamily:
    """Return the address family of an IP address."""
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def first_address(host: str, port: int, kind: socket.SocketKind) -> tuple[socket.AddressFamily, Any]:
    """Return a host's address for a socket, and its family. Of a name's addresses, prefer IPv4. Raises OSError."""
    version, *_, address = min(socket.getaddrinfo(host, port, type=kind), key=lambda entry: entry[0])
    return version, address


def bound(host: str, port: int, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    """Return a socket that is bound there. Raises OSError."""
    version, address = first_address(host, port, kind)
    made = socket.socket(version, kind)
    try:
        if kind == socket.SOCK_STREAM:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if host == EVERYWHERE:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        made.bind(address)
    except OSError:
        made.close()
        raise
    return made


async def why_unreachable(url: str, seconds: float = _CONNECT_SECONDS) -> str | None:
    """Return why nothing takes connections at this URL within `seconds`, or None."""
    address = urlsplit(url)
    try:
        async with asyncio.timeout(seconds):
            _, writer = await asyncio.open_connection(address.hostname, address.port)
    except OSError as error:
        return error.strerror or "no answer"
    writer.close()
    return None
