"""Lets commands on a node's machine ask whether the node works, although an agent has no API.

The Unix socket is abstract, so a caller needs neither the node's settings nor its data directory. Any local user can
connect, so it takes no requests, and only tells the node's own user and root what is wrong."""

import asyncio
import re
import secrets
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.util.net.peers import is_own_user

HIDDEN_ISSUE: Final = "you may not see the details: read the node's log, or run dkron status --local as root there"
_SOCKET_PREFIX: Final = "dkron-status-"
_TIMEOUT_SECONDS: Final = 2.0
_MAX_STATUS_BYTES: Final = 1 << 20
_CREDENTIALS: Final = struct.Struct("iII")
"""The process, the user and the group."""


class LocalStatus(msgspec.Struct, frozen=True):
    """`closed` describes the ports that are closed between the node and its servers, and `issues` everything else that
    keeps it from working. A starting node has issues too."""

    node: str
    server: bool
    closed: list[str]
    issues: list[str]
    warnings: list[str]
    enforcement: str = ""
    """How the node enforces the limits of its runs."""

    @property
    def is_healthy(self) -> bool:
        return not (self.closed or self.issues)


async def serve_status(status: Callable[[], LocalStatus]) -> asyncio.Server:
    def respond(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        credentials = writer.get_extra_info("socket").getsockopt(
            socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size
        )
        shown = status()
        if not is_own_user(_CREDENTIALS.unpack(credentials)[1]):
            shown = LocalStatus(shown.node, shown.server, [], [] if shown.is_healthy else [HIDDEN_ISSUE], [])
        writer.write(msgspec.json.encode(shown))
        writer.close()

    return await asyncio.start_unix_server(respond, f"\0{_SOCKET_PREFIX}{secrets.token_hex(8)}")


def read_local_nodes() -> list[LocalStatus]:
    """Return the status of each node that answers in this network namespace."""
    try:
        sockets = Path("/proc/net/unix").read_text(errors="replace")
    except OSError:
        return []
    nodes: list[LocalStatus] = []
    for name in set(re.findall(rf"@({_SOCKET_PREFIX}\w+)", sockets)):
        # The node may have stopped meanwhile.
        with suppress(OSError, msgspec.DecodeError), socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(_TIMEOUT_SECONDS)
            connection.connect(f"\0{name}")
            with connection.makefile("rb") as response:
                nodes.append(msgspec.json.decode(response.read(_MAX_STATUS_BYTES), type=LocalStatus))
    return sorted(nodes, key=lambda status: status.node)
