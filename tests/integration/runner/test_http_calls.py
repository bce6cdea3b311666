"""What the receiver of an `http` job sees: its headers, signatures, connections, and how many calls come at once."""

import asyncio
import base64
import gc
import json
import resource
import ssl
import threading
import weakref
from collections.abc import AsyncIterator
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest
from msgspec.structs import replace
from standardwebhooks import Webhook, WebhookVerificationError

from dkronpy.core.model.nodes.messages import OutputGrew
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.http import parse_http
from dkronpy.runner.http import HttpJobClient, connector, host_queue, sender
from dkronpy.util.tls.outgoing import client_context
from tests.integration.runner.conftest import Agent
from tests.integration.runner.test_http_failures import DISPATCH, get
from tests.support.certificates import Authority, equip, make_certificates
from tests.support.outside.raw_server import OK, raw_server
from tests.support.outside.threaded_server import Call, threaded_server
from tests.support.waiting import eventually

OLD, NEW, OTHER = ("whsec_" + base64.b64encode(letter * 32).decode() for letter in (b"o", b"n", b"x"))


@pytest.fixture
async def client(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[HttpJobClient]:
    monkeypatch.setattr(connector, "_MAX_IDLE_SECONDS", 1000)  # A busy machine must not change what is reused.
    client = HttpJobClient()
    yield client
    await client.close()


async def call(client: HttpJobClient, url: str, method: str = "POST", **config: str) -> str:
    """Return the error."""
    return (await client.run(DISPATCH, parse_http({"method": method, "url": url, **config}), lambda _: None)).error


def verify(secret: str, seen: Call) -> None:
    Webhook(secret).verify(seen.body, seen.headers, json_parse=False)


# ---- Headers


@pytest.mark.parametrize(
    ("method", "body", "content_type", "length"),
    [
        ("GET", "", None, None),
        ("POST", "", None, "0"),
        ("POST", "ä", "application/octet-stream", "2"),
        ("POST", "[1]", "application/json", "3"),
    ],
)
async def test_the_default_headers(client: HttpJobClient, method: str, body: str, content_type, length):
    with threaded_server() as server:
        assert await call(client, f"{server.url}?a=%2F", method, body=body) == ""
    (seen,) = server.calls
    assert (seen.target, seen.body) == ("/?a=%2F", body.encode())
    assert (seen.headers.pop("content-type", None), seen.headers.pop("content-length", None)) == (content_type, length)
    assert seen.headers.keys() == {"host", "accept", "accept-encoding", "user-agent", "webhook-id"}


@pytest.mark.parametrize(
    "header", ["Content-Length: 18", "content-length: 99", "Content-Length: many", "Transfer-Encoding: chunked"]
)
async def test_a_copied_header_does_not_change_where_the_body_ends(client: HttpJobClient, header: str):
    body = '{"city": "Zürich"}'
    with threaded_server() as server:
        config = {"body": body, "headers": json.dumps([header]), "signingSecret": NEW, "timeout": "10s"}
        assert await call(client, server.url, **config) == ""
    (seen,) = server.calls
    assert seen.body == body.encode()
    assert "transfer-encoding" not in seen.headers
    verify(NEW, seen)


@pytest.mark.parametrize(
    ("written", "login"), [("ann:pä", b"ann:p\xe4"), ("ann:5%E2%82%AC", "ann:5€".encode()), ("ann", b"ann:")]
)
async def test_a_login_is_sent_as_utf_8_unless_it_fits_latin_1(client: HttpJobClient, written: str, login: bytes):
    with threaded_server() as server:
        assert await call(client, server.url.replace("//", f"//{written}@")) == ""
    (seen,) = server.calls
    assert seen.headers["authorization"] == f"Basic {base64.b64encode(login).decode()}"


async def test_responses_that_have_no_body_or_precede_the_real_one(client: HttpJobClient):
    with threaded_server(lambda _: (200, {"Content-Length": "5"})) as server:
        assert await call(client, server.url, "HEAD") == ""
    async with raw_server(b"HTTP/1.1 100 Continue\r\n\r\n" + OK) as raw:
        assert (await get(f"http://{raw.address}/")).error == ""


@pytest.mark.parametrize("own_header", [[], ["Webhook-Id: mine"]])
async def test_the_library_of_the_specification_accepts_each_secret(client: HttpJobClient, own_header: list[str]):
    with threaded_server() as server:
        config = {"body": '{"city": "Zürich"}', "headers": json.dumps(own_header), "signingSecret": f"{NEW} {OLD}"}
        assert await call(client, server.url, **config) == ""
    (seen,) = server.calls
    verify(OLD, seen)
    verify(NEW, seen)
    with pytest.raises(WebhookVerificationError):
        verify(OTHER, seen)
    assert (seen.headers["webhook-id"] == "mine") == bool(own_header)


async def test_stored_secrets_sign_the_body_as_it_is_sent(agent: Agent):
    with threaded_server() as server:
        config = {"method": "POST", "url": server.url, "body": "{{secret: b}}", "signingSecret": "{{secret: a}}"}
        good = replace(agent.order(executor="http", **config), secrets={"a": f"{NEW}\n{OLD}\n", "b": "token"})
        bad = replace(agent.order(executor="http", **config), secrets={"a": "hunter2", "b": "token"})
        await agent.runner.start([good, bad])
        assert (await agent.end(good.key)).error == ""
        error = (await agent.end(bad.key)).error
    (seen,) = server.calls
    assert seen.body == b"token"
    verify(OLD, seen)
    assert "signingSecret" in error
    assert "dkron secret set a" in error
    assert "hunter2" not in error


async def test_debug_logs_no_secret_that_the_receiver_sends_back(agent: Agent):
    with threaded_server(lambda seen: (200, {"Content-Location": seen.target})) as server:
        order = agent.order(executor="http", method="GET", url=server.url + "/a?key={{secret: a}}", debug="true")
        await agent.runner.start([replace(order, secrets={"a": "hunter/2"})])
        assert (await agent.end(order.key)).error == ""
    logged = (agent.spool / "runner.log").read_text()
    assert "'Content-Location': '/a?key=***'" in logged
    assert "hunter" not in logged


async def test_debug_does_not_let_the_log_grow_without_bound(agent: Agent):
    with threaded_server(lambda seen: (200, {"X-Long": "x" * 8000})) as server:
        for number in range(200):
            await agent.run(executor="http", method="GET", url=f"{server.url}/{number}", debug="true")
    logged = (agent.spool / "runner.log").read_text()
    assert len(logged) < 1 << 20
    assert "/199 answered 200" in logged


@pytest.mark.parametrize(
    ("headers", "template", "sent"),
    [
        ([], '{"a": "<{{secret: a}}>", "n": {{secret: n}}}', rb'{"a": "<p\"w\\ &\nx>", "n": ["1234"]}'),
        (["Content-Type: application/x-www-form-urlencoded"], "a={{secret: a}}&b=1", b"a=p%22w%5C+%26%0Ax&b=1"),
        ([], 'say "{{secret: a}}"', b'say "p"w\\ &\nx"'),
    ],
    ids=["JSON", "form", "text"],
)
async def test_a_secret_is_escaped_as_the_body_needs_and_masked(agent: Agent, headers, template: str, sent: bytes):
    async with raw_server(b"HTTP/1.1 200 OK\r\n\r\n" + sent) as server:
        config = {"url": f"http://{server.address}/", "body": template, "headers": json.dumps(headers)}
        order = agent.order(executor="http", method="POST", **config)
        await agent.runner.start([replace(order, secrets={"a": 'p"w\\ &\nx', "n": '["1234"]'})])
        ended = await agent.end(order.key)
    assert server.heard[0].partition("\r\n\r\n")[2] == sent.decode()
    assert b"***" in ended.tail
    assert b"w" not in ended.tail


async def test_a_cookie_reaches_no_later_call(client: HttpJobClient):
    with threaded_server(lambda _: (200, {"Set-Cookie": "session=1"})) as server:
        for _ in range(2):
            assert await call(client, server.url.replace("127.0.0.1", "localhost")) == ""
    assert "cookie" not in server.calls[1].headers


# ---- Connections


async def test_a_burst_shares_few_connections(client: HttpJobClient, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(host_queue, "_INTERVAL_SECONDS", 1000)  # A busy machine must not look like a slow host.
    with threaded_server() as server:
        assert set(await asyncio.gather(*(call(client, server.url) for _ in range(500)))) == {""}
    assert len(server.calls) == 500
    assert len(server.connections) <= host_queue.UNTHROTTLED_CALLS


@pytest.mark.parametrize(("headers", "max_age", "count"), [({}, 300, 1), ({}, 0, 2), ({"Connection": "close"}, 300, 2)])
async def test_a_connection_is_kept_for_a_time(client: HttpJobClient, monkeypatch, headers, max_age: int, count: int):
    monkeypatch.setattr(connector, "_MAX_AGE_SECONDS", max_age)
    with threaded_server(lambda _: (200, headers)) as server:
        assert [await call(client, server.url), await call(client, server.url)] == ["", ""]
    assert len(server.connections) == count


@pytest.mark.parametrize("header", ["Connection: close", "connection: TE, Close"])
async def test_a_connection_is_not_kept_if_the_job_has_asked_to_close_it(client: HttpJobClient, header: str):
    async def close_late(reader: asyncio.StreamReader, _: asyncio.StreamWriter) -> None:
        await reader.read(1)

    async with raw_server(b"HTTP/1.1 204 No Content\r\n\r\n", close_late) as server:
        for _ in range(2):
            assert await call(client, f"http://{server.address}/", headers=json.dumps([header])) == ""
    assert len(server.heard) == 2


async def test_idle_connections_are_limited(client: HttpJobClient):
    client._sender = sender.HttpSender(max_descriptors=1)
    with threaded_server() as kept, threaded_server() as surplus:
        assert [await call(client, server.url) for server in (kept, surplus, surplus)] == [""] * 3
        await eventually(lambda: [each.fileno() for each in surplus.connections] == [-1, -1])
        assert kept.connections[0].fileno() >= 0


async def test_idle_connections_expire(monkeypatch: pytest.MonkeyPatch, client: HttpJobClient):
    monkeypatch.setattr(connector, "_MAX_IDLE_SECONDS", 0.05)
    with threaded_server() as server:
        assert await call(client, server.url) == ""
        await eventually(lambda: server.connections[0].fileno() < 0, what="the connection is closed")


async def test_a_stale_connection_costs_no_call(client: HttpJobClient):
    with threaded_server() as server:
        assert await call(client, server.url, body="1") == ""
        server.hang_up()  # The event loop gets no turn to notice this.
        assert await call(client, server.url, body="2") == ""
    assert [seen.body for seen in server.calls] == [b"1", b"2"]


async def test_tls_contexts_do_not_pile_up(client: HttpJobClient, monkeypatch: pytest.MonkeyPatch):
    contexts = weakref.WeakSet[ssl.SSLContext]()

    def track(*arguments) -> ssl.SSLContext:
        contexts.add(context := client_context(*arguments))
        return context

    monkeypatch.setattr(sender, "client_context", track)
    monkeypatch.setattr(connector, "_MAX_IDLE_SECONDS", 0.001)
    with threaded_server(lambda seen: (200, {"Connection": seen.target[1:]})) as server:
        for _ in range(200):
            authority = Authority().pem.decode()
            assert await call(client, f"{server.url}/keep-alive", tlsRootCAs=authority) == ""
            server.hang_up()
            assert await call(client, f"{server.url}/close", tlsRootCAs=authority) == ""
    gc.collect()
    assert len(contexts) < 100


async def test_a_tunnel_through_a_proxy_is_kept(client: HttpJobClient, monkeypatch, tmp_path: Path):
    tls = equip(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), make_certificates(tmp_path), "server")

    async def answer_in_tunnel(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await writer.start_tls(tls)
        while await reader.read(1 << 16):
            writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    async with raw_server(b"HTTP/1.1 200 OK\r\n\r\n", answer_in_tunnel) as proxy:
        monkeypatch.setenv("https_proxy", proxy.address)
        monkeypatch.setenv("no_proxy", "")
        for _ in range(2):
            assert await call(client, "https://shop.test/", tlsNoVerifyPeer="true") == ""
        assert len(proxy.heard) == 1
        tls.verify_mode = ssl.CERT_REQUIRED
        assert "client certificate" in await call(client, "https://other.test/", tlsNoVerifyPeer="true")


@pytest.mark.parametrize("method", ["POST", "GET"])
async def test_a_request_that_has_arrived_is_never_repeated(client: HttpJobClient, method: str):
    with threaded_server(lambda seen: None if seen.target == "/drop" else (200, {})) as server:
        assert await call(client, server.url, method) == ""
        assert "without an answer" in await call(client, f"{server.url}/drop", method)
    assert [seen.target for seen in server.calls] == ["/", "/drop"]


# ---- The limit for each host


async def test_calls_wait_in_order_say_so_and_can_be_killed(agent: Agent):
    gate = threading.Event()

    def answer(seen: Call) -> tuple[int, dict[str, str]]:
        return 200 if seen.target == "/unlimited" or gate.wait(30) else 500, {}

    with threaded_server(answer) as slow, threaded_server() as fast:
        limited = {"executor": "http", "method": "POST", "maxCallsPerHost": "1"}
        keys = [await agent.start(url=f"{slow.url}/{number}", **limited) for number in range(4)]
        await agent.until(lambda: agent.heard(OutputGrew, keys[3]))
        assert agent.output(keys[1]).startswith(b"dkron: waiting behind 1 call to")
        assert agent.output(keys[3]).startswith(b"dkron: waiting behind 3 calls")
        assert (await agent.run(url=fast.url, **limited)).error == ""
        assert (await agent.run(executor="http", method="POST", url=f"{slow.url}/unlimited")).error == ""
        assert await agent.runner.kill(keys[1])
        assert (await agent.end(keys[1])).state is ExecutionState.KILLED
        assert {seen.target for seen in slow.calls} <= {"/0", "/unlimited"}
        gate.set()
        assert [(await agent.end(keys[number])).error for number in (0, 2, 3)] == [""] * 3
    assert [seen.target for seen in slow.calls if seen.target != "/unlimited"] == ["/0", "/2", "/3"]


async def test_waiting_calls_keep_no_file_open(agent: Agent):
    gate = threading.Event()
    with threaded_server(lambda _: (200 if gate.wait(30) else 500, {})) as server:
        keys = [await agent.start(executor="http", url=server.url, method="GET", maxCallsPerHost="1") for _ in range(9)]
        await agent.until(lambda: agent.heard(OutputGrew, keys[-1]))
        open_files = psutil.Process(agent.runner.pid).open_files()
        gate.set()
        assert {(await agent.end(key)).error for key in keys} == {""}
    assert [file.path for file in open_files if "/out/" in file.path] == []


async def test_a_slow_response_keeps_no_file_open(agent: Agent):
    pieces = asyncio.Queue[bytes]()

    async def trickle(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while piece := await pieces.get():
            writer.write(piece)

    async with raw_server(b"HTTP/1.1 200 OK\r\n\r\n", trickle) as server:
        key = await agent.start(executor="http", url=f"http://{server.address}/", method="GET")
        for piece in (b"a", b"b", b"c", b"d"):
            pieces.put_nowait(piece)
            await eventually(lambda piece=piece: agent.output(key).endswith(piece))
        await agent.until(lambda: OutputGrew(key, 4) in agent.events)
        open_files = psutil.Process(agent.runner.pid).open_files()
        pieces.put_nowait(b"")
        assert (await agent.end(key)).error == ""
    assert [file.path for file in open_files if "/out/" in file.path] == []
    assert agent.runner.read(key, 0, 100) == (0, b"abcd")


async def test_calls_to_many_slow_hosts_wait_instead_of_taking_all_descriptors(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(resource, "getrlimit", lambda _: (12, 12))
        client = HttpJobClient()
    gate = threading.Event()
    notes = []
    with ExitStack() as stack:
        servers = [stack.enter_context(threaded_server(lambda _: (200 if gate.wait(30) else 500, {}))) for _ in "abcde"]
        configs = [parse_http({"method": "GET", "url": server.url}) for server in servers * 2]
        calls = asyncio.gather(*(client.run(DISPATCH, config, notes.append) for config in configs))
        await eventually(lambda: len(notes) == 2 and sum(len(server.calls) for server in servers) == 8)
        assert all(b"8 calls in flight" in note for note in notes)
        gate.set()
        assert {outcome.error for outcome in await calls} == {""}
    await client.close()
