"""An agent that dials out asks an HTTP proxy for a tunnel, also to an http URL."""

import asyncio
from contextlib import asynccontextmanager

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from dkronpy.cluster.dialling.identity import describe_failure, open_outbound_session
from dkronpy.cluster.rpc.channel import ChannelError

URL = "http://cron.invalid:6868"


async def greet(request: web.BaseRequest) -> web.WebSocketResponse:
    await (socket := web.WebSocketResponse()).prepare(request)
    await socket.send_json([request.raw_path, request.headers.get("Proxy-Authorization")])
    return socket


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(65536):
        writer.write(data)
    writer.close()


@asynccontextmanager
async def proxy(monkeypatch: pytest.MonkeyPatch, answer: bytes):
    """Yield the requests that the proxy gets. All its tunnels lead to one server."""
    requests = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        requests.append((await reader.readuntil(b"\r\n\r\n")).decode())
        writer.write(answer)
        if b" 200 " in answer:
            far_reader, far_writer = await asyncio.open_connection(target.host, target.port)
            await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
        writer.close()

    async with RawTestServer(greet) as target, await asyncio.start_server(serve, "127.0.0.1") as server:
        monkeypatch.setenv("http_proxy", f"http://ann:word@127.0.0.1:{server.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "")
        yield requests


async def test_only_the_proxy_gets_the_login_and_the_server_a_plain_request(monkeypatch) -> None:
    async with (
        proxy(monkeypatch, b"HTTP/1.1 200 Connection established\r\n\r\n") as requests,
        open_outbound_session() as session,
        session.ws_connect(f"{URL}/lanes/agents") as socket,
    ):
        assert await socket.receive_json() == ["/lanes/agents", None]
    assert requests[0].startswith("CONNECT cron.invalid:6868 HTTP/1.1\r\n")
    assert "Proxy-Authorization: Basic YW5uOndvcmQ=\r\n" in requests[0]


@pytest.mark.parametrize(
    ("answer", "advice"),
    [
        (b"HTTP/1.1 403 Forbidden\r\n\r\n<html>", "port 443"),
        (b"HTTP/1.0 407 Who\r\n\r\n", "login"),
        (b"", "http_proxy"),
    ],
)
async def test_a_refusal_is_blamed_on_the_proxy(monkeypatch, answer: bytes, advice: str) -> None:
    async with proxy(monkeypatch, answer), open_outbound_session() as session:
        with pytest.raises((aiohttp.ClientError, ChannelError)) as failure:
            await session.ws_connect(URL)
    assert "the proxy" in (text := describe_failure(URL, failure.value))
    assert advice in text
