"""An HTTP server on this machine that keeps the requests it receives. It can fail, hang and recover."""

import asyncio
import json
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from tests.support.loop_thread import loop_thread

HOST = "127.0.0.1"


@dataclass
class Received:
    """`path` includes the query."""

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes
    peer: object = None
    """The client's address and port, which identify the connection."""

    @property
    def text(self) -> str:
        return self.body.decode()

    @property
    def json(self) -> Any:
        return json.loads(self.body)


@dataclass
class Receiver:
    """`requests` grows while tests run; it includes those that failed. The other fields can be changed at any time:
    `status`, `headers` and `answer` make up the response, unless `reply` makes it, and `hanging` delays it."""

    url: str = ""
    requests: list[Received] = field(default_factory=list)
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    answer: str = ""
    hanging: bool = False
    reply: Callable[[Received], web.Response] | None = None

    async def handle(self, request: web.Request) -> web.Response:
        peer = request.get_extra_info("peername")
        body = await request.read()
        received = Received(request.method, request.path_qs, request.headers.copy(), body, peer)
        self.requests.append(received)
        while self.hanging:  # noqa: ASYNC110 - a test ends it from another thread
            await asyncio.sleep(0.01)
        if self.reply is not None:
            return self.reply(received)
        return web.Response(status=self.status, headers=self.headers, text=self.answer)


@contextmanager
def receiver(port: int = 0) -> Generator[Receiver]:
    """Run a receiver on a free port of 127.0.0.1, or on `port`. It accepts every method and path."""
    found = Receiver()

    async def listen() -> web.AppRunner:
        app = web.Application(client_max_size=1 << 26)
        app.router.add_route("*", r"/{path:[\s\S]*}", found.handle)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await runner.setup()
        await web.TCPSite(runner, HOST, port).start()
        return runner

    with loop_thread() as thread:
        runner = thread.run(listen())
        found.url = f"http://{HOST}:{runner.addresses[0][1]}"
        try:
            yield found
        finally:
            found.hanging = False
            thread.close_servers()
            thread.run(runner.cleanup())
