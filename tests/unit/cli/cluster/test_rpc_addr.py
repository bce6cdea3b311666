"""`dkron leave` and `dkron raft` as Dkron's scripts call them."""

import socket

import pytest

from dkronpy.cli.cluster import members
from dkronpy.cluster.config import addresses
from dkronpy.console import context
from tests.support.outside.fake_api import Answer, FakeServer
from tests.unit.cli.conftest import Dkron, mentions
from tests.unit.cli.test_commands import member


@pytest.fixture(autouse=True)
def _cluster(server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """The server s1 and three agents. `here` is on this machine, and `gone` had the address of `a1`."""
    monkeypatch.setattr(addresses, "interface_addresses", lambda: {"lo": "127.0.0.1", "eth0": "192.0.2.9"})
    agents = [
        member(name, dkron_server="false", rpc_addr=f"{host}:6868") | {"Addr": host.strip("[]"), "statusText": status}
        for name, host, status in (
            ("gone", "192.0.2.2", "failed"),
            ("a1", "192.0.2.2", "alive"),
            ("a2", "[2001:db8::2]", "alive"),
            ("here", "192.0.2.9", "alive"),
        )
    ]
    s1 = member("s1", rpc_addr="127.0.0.1:7000", http_addr=server.url.removeprefix("http://"))
    server.on("GET", "/v1/members", [s1, *agents])
    server.on("GET", "/v1", {"agent": {"name": "s1"}})
    server.on("GET", "/v1/raft/peers", [{"node": "s1", "address": "127.0.0.1:7000", "state": "leader"}])
    server.on("DELETE", "/v1/nodes/s3", Answer(None, 204))
    for path in ("/v1/leave", *(f"/v1/nodes/{agent['Name']}/leave" for agent in agents)):
        server.on("POST", path, {})


@pytest.mark.parametrize(
    ("address", "path"),
    [
        ("127.0.0.1:7000", "/v1/leave"),
        ("localhost:7000", "/v1/leave"),
        (":7000", "/v1/leave"),
        ("192.0.2.2:6868", "/v1/nodes/a1/leave"),
        ("192.0.2.2", "/v1/nodes/a1/leave"),
        ("[2001:db8:0::2]:6868", "/v1/nodes/a2/leave"),
        ("127.0.0.1:6868", "/v1/nodes/here/leave"),
        ('{{ GetInterfaceIP "eth0" }}:6868', "/v1/nodes/here/leave"),
    ],
)
def test_leave_stops_the_node_at_the_address(dkron: Dkron, server: FakeServer, address: str, path: str) -> None:
    assert dkron("leave", "--rpc-addr", address).code == 0
    assert [request.path for request in server.seen("POST")] == [path]


@pytest.mark.parametrize(
    ("argv", "code", "message"),
    [
        ("leave --rpc-addr 192.0.2.2:6869", 3, "knows: s1 (127.0.0.1:7000), gone (192.0.2.2:6868)"),
        ("leave --rpc-addr 127.0.0.2:7000", 3, "no member…127.0.0.2:7000"),
        ("leave --rpc-addr 192.0.2.2:x", 2, '--rpc-addr: "192.0.2.2:x"…port'),
        ("leave --rpc-addr=", 2, "is not an address"),
        ("leave --rpc-addr 192.0.2.2 --node s1", 2, "not allowed with"),
        ("raft list-peers --rpc-addr 192.0.2.2", 1, "a1…not a server"),
        ("raft remove-peer", 2, "--peer-id"),
        ("raft remove-peer --peer-id s3 --rpc-addr 192.0.2.77", 3, "no member…192.0.2.77"),
    ],
)
def test_mistakes_change_nothing(dkron: Dkron, server: FakeServer, argv: str, code: int, message: str) -> None:
    result = dkron(*argv.split())
    assert result.code == code
    assert mentions(result.err, message)
    assert server.seen("POST") == server.seen("DELETE") == []


def test_an_ambiguous_address_stops_nobody(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/members", [member(name, rpc_addr="192.0.2.2:6868") for name in ("n1", "n2")])
    result = dkron("leave", "--rpc-addr", "192.0.2.2")
    assert (result.code, server.seen("POST")) == (1, [])
    assert "fits several members: n1 (192.0.2.2:6868), n2" in result.err


@pytest.mark.parametrize("argv", ["list-peers --rpc-addr 127.0.0.1:7000", "--rpc-addr 127.0.0.1:7000 list-peers"])
def test_list_peers_has_dkrons_columns(dkron: Dkron, argv: str) -> None:
    assert [line.split() for line in dkron("raft", *argv.split()).out.splitlines()] == [
        ["node", "id", "address", "state", "voter"],
        ["s1", "s1", "127.0.0.1:7000", "leader", "true"],
    ]


@pytest.mark.parametrize(("token", "code"), [("", 0), ("secret", 4)])
def test_without_a_server_here_the_host_is_asked_but_gets_no_token(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, token: str, code: int
) -> None:
    port = int(server.url.rpartition(":")[2])
    with socket.socket() as closed:
        closed.bind(("127.0.0.2", port))
        monkeypatch.setattr(members, "DEFAULT_URL", f"http://127.0.0.2:{port}")
        monkeypatch.setenv("DKRON_API_URL", members.DEFAULT_URL)
        monkeypatch.setenv("DKRON_API_TOKEN", token)
        assert dkron("raft", "remove-peer", "--peer-id", "s3", "--rpc-addr", "127.0.0.1:7000").code == code
    assert [request.method for request in server.requests] == ([] if token else ["GET", "GET", "DELETE"])


def test_a_server_whose_api_is_on_its_loopback_is_asked_through_the_cluster(dkron: Dkron, server: FakeServer) -> None:
    other = member("s2", http_addr=server.url.removeprefix("http://")) | {"Addr": "192.0.2.3"}
    server.on("GET", "/v1/members", [other])
    server.on("POST", "/v1/nodes/s2/leave", {})
    assert dkron("leave", "--node", "s2").code == 0
    assert [request.path for request in server.seen("POST")] == ["/v1/nodes/s2/leave"]


@pytest.mark.parametrize("argv", ["leave --node s2", "raft list-peers --rpc-addr 127.0.0.1:7002"])
def test_with_the_local_token_other_servers_are_asked_through_the_cluster(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, argv: str
) -> None:
    monkeypatch.setattr(context, "read_client_file", lambda *_: context.LocalServer(server.url, "local"))
    other = member("s2", rpc_addr="127.0.0.1:7002", http_addr=server.url.removeprefix("http://"))
    server.on("GET", "/v1/members", [other])
    server.on("POST", "/v1/nodes/s2/leave", {})
    assert dkron(*argv.split()).code == 0
