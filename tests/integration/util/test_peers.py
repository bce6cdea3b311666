"""The kernel says which user has the other end of a connection."""

import socket
import struct
from types import SimpleNamespace
from typing import Any

import pytest

from dkronpy.util.net.peers import check_support, find_caller, is_own_user, reaches_other_user
from tests.support.other_user import NOBODY, needs_root, socket_of_nobody

pytestmark = needs_root


def connection(end: socket.socket) -> Any:
    return SimpleNamespace(get_extra_info={"sockname": end.getsockname(), "peername": end.getpeername()}.get)


@pytest.mark.parametrize(
    ("host", "family", "called"),
    [
        ("127.0.0.1", socket.AF_INET, "127.0.0.1"),
        ("::1", socket.AF_INET6, "::1"),
        ("127.0.0.1", socket.AF_INET6, "::ffff:127.0.0.1"),  # as Java calls
    ],
)
def test_names_the_caller(host: str, family: int, called: str) -> None:
    check_support()
    listener = socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    with listener, socket.socket(family) as own, socket_of_nobody([family]) as other:
        for caller, user in ((own, 0), (other, NOBODY)):
            caller.connect((called, listener.getsockname()[1]))
            with listener.accept()[0] as accepted:
                assert find_caller(connection(accepted)) == user


@pytest.mark.parametrize("resets", [False, True])
def test_a_caller_that_has_hung_up_is_not_root(resets: bool) -> None:
    """The kernel reports user 0 for a closed socket, and falls back to a listener on the port of one that is gone."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket_of_nobody() as caller, socket.socket() as later:
        caller.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
        caller.bind(("127.0.0.1", 0))  # `connect` could choose a port that other connections have, too.
        caller.connect(listener.getsockname())
        with listener.accept()[0] as accepted:
            seen = connection(accepted)
            caller.close()
            if resets:
                later.bind(seen.get_extra_info("peername"))
                later.listen()
            assert find_caller(seen) is None
    assert not is_own_user(None)


@pytest.mark.parametrize("is_other", [False, True])
def test_recognizes_a_port_of_another_user(is_other: bool) -> None:
    with socket_of_nobody() if is_other else socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        with socket.create_connection(listener.getsockname()) as opened:
            assert reaches_other_user(connection(opened)) is is_other  # before it is accepted
