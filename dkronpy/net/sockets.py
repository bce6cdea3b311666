"""Sockets to listen on."""

from __future__ import annotations

import socket
from typing import Final

ALL_IPV4: Final = "0.0.0.0"
EVERYWHERE: Final = "::"
"""All interfaces, by IPv6 and by IPv4."""


def family(host: str) -> socket.AddressFamily:
    """Return the address family of an IP address."""
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def bound(host: str, port: int, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    """Return a socket that is bound there. Of a name's addresses, it prefers that of IPv4. Raises OSError."""
    version, *_, address = min(socket.getaddrinfo(host, port, type=kind), key=lambda entry: entry[0])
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
