"""Keeps requests to the default address from another user's program, which may hold the port while the server is
down, or where there is none."""

import os
import socket
import sys
from contextlib import suppress
from types import SimpleNamespace
from typing import Final

from dkronpy.util.net.peers import Connection, find_port_owner, is_own_user

_SERVICE_USER: Final = "dkron"
_SERVICE_DATA_DIRECTORY: Final = "/var/lib/dkron"
"""systemd gives it to the unit's user, also if the admin has chosen another."""


class UnnamedUrl(str):
    """The address of this machine's server, as used if the user names none. A client checks who listens there."""


DEFAULT_URL: Final = UnnamedUrl("http://127.0.0.1:8080")


def as_connection(opened: socket.socket) -> Connection:
    return SimpleNamespace(get_extra_info={"sockname": opened.getsockname(), "peername": opened.getpeername()}.get)


def check_port_owner(opened: Connection) -> None:
    """Raise OSError unless the connection leads to a program of this user, root or the service's user."""
    fix = "If that is your server, name its address"
    if sys.platform != "linux":
        raise PermissionError(f"only Linux can tell whose port that is. {fix}")
    try:
        owner = find_port_owner(opened)
    except OSError as error:
        raise PermissionError(f"the kernel doesn't say whose port that is ({error.strerror}). {fix}") from error
    if owner is not None and not is_own_user(owner) and owner not in _list_other_trusted_users():
        raise PermissionError(f"the port belongs to another user (uid {owner}), so nothing was sent. {fix}")


def _list_other_trusted_users() -> list[int]:
    import pwd

    users: list[int] = []
    if os.geteuid() == 0 and (caller := os.environ.get("SUDO_UID", "")).isdecimal():
        users.append(int(caller))
    with suppress(KeyError):
        users.append(pwd.getpwnam(_SERVICE_USER).pw_uid)
    with suppress(FileNotFoundError):
        users.append(os.stat(_SERVICE_DATA_DIRECTORY).st_uid)
    return users
