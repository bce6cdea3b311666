"""Asks the kernel which user has the other end of a TCP connection on this machine (see sock_diag(7))."""

import errno
import os
import socket
import struct
from collections.abc import Callable
from ipaddress import ip_address
from typing import Any, Final, NamedTuple, Protocol

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_LOOPBACK_INTERFACE: Final = 1
_ALL_STATES: Final = 0xFFFFFFFF
_NO_COOKIE: Final = b"\xff" * 8
_QUERY: Final = struct.Struct("=IHH8x BB2xI 2s2s16s16sI8s")
"""`nlmsghdr`, `inet_diag_req_v2` and its `inet_diag_sockid`."""
_ANSWER: Final = struct.Struct("=16x xB2x 48x 12xII")
"""The state, the user and the inode in an `inet_diag_msg` after its `nlmsghdr`."""
_ERROR: Final = struct.Struct("=4xH10x i")
"""The type of a message, and the negated errno if it is an error."""
_TCP_LISTEN: Final = 10

_Address = tuple[Any, ...]


class Connection(Protocol):
    """A transport, a stream, a request or a WebSocket."""

    @property
    def get_extra_info(self) -> Callable[[str], Any]: ...


class _KernelSocket(NamedTuple):
    state: int
    user: int
    inode: int
    """0 if no process has the socket. The kernel may then report root as its user."""


def is_own_user(user: int | None) -> bool:
    """Whether this is the user of this process, or root, who could become that user anyway."""
    return user in (0, os.geteuid())


def find_caller(accepted: Connection) -> int | None:
    """Return the user who has opened a connection; None if the caller is gone or on another machine. Raises OSError."""
    own, peer = accepted.get_extra_info("sockname"), accepted.get_extra_info("peername")
    found = _look_up(peer, own) if own and peer else None
    return found.user if found is not None and found.inode and found.state != _TCP_LISTEN else None


def reaches_other_user(opened: Connection) -> bool:
    """Whether a connection that this process has opened leads to a port that another user of this machine has taken.
    Raises OSError."""
    owner = find_port_owner(opened)
    return owner is not None and not is_own_user(owner)


def find_port_owner(opened: Connection) -> int | None:
    """Return the user to whom a connection that this process has opened leads; None if it leads to another machine.
    Raises OSError."""
    peer = opened.get_extra_info("peername")
    if not peer:
        raise ConnectionResetError(errno.ECONNRESET, "it has closed the connection")
    if not ip_address(peer[0]).is_loopback and peer[0] != opened.get_extra_info("sockname")[0]:
        return None
    if (user := find_caller(opened)) is None:  # The connection is not accepted yet, so the listener's user counts.
        listener = _look_up(peer, (peer[0], 0))
        if listener is None:
            raise ConnectionResetError(errno.ECONNRESET, "it has closed the connection")
        user = listener.user
    return user


def check_support() -> None:
    """Raise OSError unless the kernel names the users of sockets, which some sandboxes prevent."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        if _look_up(listener.getsockname(), ("127.0.0.1", 0)) is None:
            raise OSError(errno.ENOENT, "the kernel lacks the module tcp_diag")


def _look_up(local: _Address, remote: _Address) -> _KernelSocket | None:
    """Return the socket that is connected from `local` to `remote`, or else the one that listens on `local`."""
    family = socket.AF_INET6 if ":" in local[0] else socket.AF_INET
    ports = (port.to_bytes(2) for _, port, *_ in (local, remote))
    hosts = (socket.inet_pton(family, host.partition("%")[0]) for host, *_ in (local, remote))
    header = _QUERY.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST
    query = _QUERY.pack(
        *header, family, socket.IPPROTO_TCP, _ALL_STATES, *ports, *hosts, _LOOPBACK_INTERFACE, _NO_COOKIE
    )
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(query)
        answer = kernel.recv(4096, socket.MSG_DONTWAIT)  # The kernel has answered during `send`.
    kind, code = _ERROR.unpack_from(answer)
    if kind == _SOCK_DIAG_BY_FAMILY:
        return _KernelSocket(*_ANSWER.unpack_from(answer))
    if -code != errno.ENOENT:
        raise OSError(-code, os.strerror(-code))
    return None
