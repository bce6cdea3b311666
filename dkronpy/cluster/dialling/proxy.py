"""Asks an HTTP proxy for a tunnel also if the URL has no TLS, as RFC 6455, 4.1 demands of WebSocket clients. aiohttp
would send the request itself to the proxy, which drops its `Upgrade`."""

import asyncio
import re
from typing import Final

import aiohttp
from aiohttp.client_proto import ResponseHandler
from aiohttp.tracing import Trace

from dkronpy.cluster.rpc.channel import ChannelError
from dkronpy.util.net.hosts import join_host_port

_STATUS_PATTERN: Final = re.compile(rb"HTTP/\d\.\d (\d{3})")


class TunnellingConnector(aiohttp.TCPConnector):
    async def _create_connection(
        self, req: aiohttp.ClientRequest, traces: list[Trace], timeout: aiohttp.ClientTimeout
    ) -> ResponseHandler:
        """This is the method that aiohttp's manual tells connectors to override."""
        handler = await super()._create_connection(req, traces, timeout)
        if req.proxy is not None and not req.is_ssl():
            assert handler.transport is not None, "it has just connected"
            try:
                await _open_tunnel(handler.transport, req)
            except BaseException:
                handler.close()
                raise
            req.update_proxy(None, None, None)
        return handler


async def _open_tunnel(transport: asyncio.Transport, request: aiohttp.ClientRequest) -> None:
    """Raises ChannelError and ConnectionError."""
    target = join_host_port(request.host, request.port or 80)
    lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}"]
    if login := request.headers.pop("Proxy-Authorization", ""):
        lines.append(f"Proxy-Authorization: {login}")
    reader = asyncio.StreamReader()
    handler = transport.get_protocol()
    transport.set_protocol(asyncio.StreamReaderProtocol(reader))
    try:
        transport.write("\r\n".join([*lines, "", ""]).encode())
        found = _STATUS_PATTERN.match(await reader.readuntil(b"\r\n\r\n"))
    except asyncio.IncompleteReadError, asyncio.LimitOverrunError:
        found = None
    finally:
        transport.set_protocol(handler)
    if found is None:
        raise ChannelError("the proxy has not answered CONNECT: check http_proxy")
    if not 200 <= (status := int(found[1])) < 300:
        raise aiohttp.ClientHttpProxyError(request.request_info, (), status=status)
