"""Sets up the HTTP application of the RPC port, over which nodes talk to each other."""

from collections.abc import Awaitable, Callable
from typing import Any

from aiohttp import web

from dkronpy import __version__

PROTOCOL_OLDEST = 1
PROTOCOL_NEWEST = 1
"""Versions of the RPC protocol that this release speaks."""

HELLO_PATH = "/hello"
"""Says which node this is and which protocol versions it speaks."""
AGENTS_PATH = "/lanes/agents"
"""Where agents dial in, on the RPC port or the API's port of a server."""
NO_CERTIFICATE_STATUS = 403

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


def build_rpc_app(node: str) -> web.Application:
    """Return the application of the RPC port of the node with this name."""

    async def hello(_: web.Request) -> web.Response:
        protocol = {"oldest": PROTOCOL_OLDEST, "newest": PROTOCOL_NEWEST}
        return web.json_response({"node": node, "version": __version__, "protocol": protocol})

    app = web.Application()
    app.router.add_get(HELLO_PATH, hello)
    return app


def websocket_handler(serve: Callable[[web.WebSocketResponse], Awaitable[None]], **options: Any) -> Handler:
    """Return a handler that opens a WebSocket with aiohttp's `options`, passes it to `serve`, and then closes it."""

    async def handle(request: web.Request) -> web.StreamResponse:
        if "Origin" in request.headers:  # browsers let any page open a WebSocket, also to a node without a key
            return web.Response(status=403, text="web pages may not use this port")
        socket = web.WebSocketResponse(**options)
        try:
            await socket.prepare(request)
        except ConnectionError:
            return web.Response()  # the peer has hung up, and gets nothing
        try:
            await serve(socket)
        finally:
            await socket.close()
        return socket

    return handle
