"""Nothing is sent to another user's port, unless the user has named its address."""

import asyncio
import ctypes
import json
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer

import pytest

from dkronpy.cli.main import main
from dkronpy.client import DEFAULT_URL, AsyncClient, Client, Unreachable, local_port
from dkronpy.client.local_port import UnnamedUrl
from tests.support.other_user import NOBODY, needs_root

pytestmark = needs_root


@pytest.fixture
def listen(monkeypatch):
    """Start a server as a user. Returns its URL, and the tokens that it gets."""
    monkeypatch.delenv("SUDO_UID", raising=False)
    tokens = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            tokens.append(self.headers["Authorization"])
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n[]")

    def start(user):
        thread.submit(ctypes.CDLL(None).setfsuid, user).result()  # The sockets of this thread belong to that user.
        server = stack.enter_context(thread.submit(TCPServer, ("127.0.0.1", 0), Handler).result())
        thread.submit(server.serve_forever, 0.01)
        stack.callback(server.shutdown)
        return f"http://127.0.0.1:{server.server_address[1]}", tokens

    with ThreadPoolExecutor(1) as thread, ExitStack() as stack:
        yield start


async def call_blocking(url):
    with Client(url, token="t") as client:
        return await asyncio.to_thread(client.jobs)


async def call_async(url):
    async with AsyncClient(url, token="t") as client:
        return await client.jobs()


@pytest.mark.parametrize("call", [call_blocking, call_async])
async def test_another_users_port_must_be_named(listen, call):
    url, tokens = listen(NOBODY)
    with pytest.raises(Unreachable, match=f"belongs to another user .uid {NOBODY}.*name its address") as raised:
        await call(type(DEFAULT_URL)(url))
    assert (tokens, raised.value.was_sent) == ([], False)
    await call(url)
    assert tokens == ["Bearer t"]


@pytest.mark.parametrize("call", [call_blocking, call_async])
@pytest.mark.parametrize("owner", ["oneself", "caller of sudo", "service", "service with another user"])
async def test_trusted_owners(listen, call, owner, monkeypatch, tmp_path):
    url, tokens = listen(0 if owner == "oneself" else NOBODY)
    if owner == "caller of sudo":
        monkeypatch.setenv("SUDO_UID", str(NOBODY))
    elif owner == "service":
        monkeypatch.setattr(local_port, "_SERVICE_USER", "nobody")
    elif owner == "service with another user":
        os.chown(tmp_path, NOBODY, NOBODY)
        monkeypatch.setattr(local_port, "_SERVICE_DATA_DIRECTORY", tmp_path)
    await call(UnnamedUrl(url))
    assert tokens == ["Bearer t"]


async def test_the_services_token_goes_only_to_a_trusted_port(listen, monkeypatch, tmp_path, capsys):
    url, tokens = listen(NOBODY)
    (tmp_path / ".dkron").mkdir()
    (tmp_path / ".dkron/client.json").write_text(json.dumps({"url": url, "token": "local", "ca_file": ""}))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("DKRON_API_URL", raising=False)
    monkeypatch.delenv("DKRON_API_TOKEN", raising=False)
    assert await asyncio.to_thread(main, ["secret", "list"]) == 4
    assert "belongs to another user" in capsys.readouterr().err
    assert tokens == []
    assert await asyncio.to_thread(main, ["secret", "list", "--api", url]) == 0
    assert tokens == ["Bearer local"]
