"""The agent's event loop."""

from __future__ import annotations

import socket
import ssl
from typing import Any

import uvloop

from dkronpy.util.loops import Separated, is_address


class AgentLoop(Separated, uvloop.Loop):
    """By itself, uvloop looks up only two names at a time, and the process can't end before they are answered."""

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        """Try the host's addresses in order. uvloop would find them without `getaddrinfo`."""
        if not host or is_address(host):
            return await super().create_connection(protocol_factory, host, port, **options)
        if options.get("ssl") and options.get("server_hostname") is None:
            options["server_hostname"] = host
        wanted = {name: options.pop(name, 0) for name in ("family", "proto", "flags")}
        addresses = await self.getaddrinfo(host, port, type=socket.SOCK_STREAM, **wanted)
        *others, last = [place[:2] for *_, place in addresses]
        for place in others:
            try:
                return await super().create_connection(protocol_factory, *place, **options)
            except ssl.SSLError:
                raise
            except OSError:
                continue
        return await super().create_connection(protocol_factory, *last, **options)
