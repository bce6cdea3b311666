"""Sends sync requests to the HTTP API of the other cluster in a pair of an active and a standby cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

import msgspec

from dkronpy.client.aio_transport import AsyncTransport
from dkronpy.client.values import NotFound, Refused, Unavailable, Unreachable, Untrusted, certificates
from dkronpy.features.standby.model import Bulletin, Inquiry
from dkronpy.features.standby.rules import UNSET, Setback

TIMEOUT: Final = 3.0


class Partner:
    """A client for the servers at `urls`. It reads TLS certificates from the environment, as `dkron` commands do."""

    def __init__(self, urls: Sequence[str], token: str) -> None:
        """Raises ValueError if the token or the certificates are invalid."""
        self._servers = [AsyncTransport(url, token, TIMEOUT, certificates()) for url in urls]

    async def close(self) -> None:
        for server in self._servers:
            await server.close()

    async def exchange(self, request: Inquiry) -> Bulletin | Setback:
        """Send the request to the server that responded last, and if that fails, to all other servers."""
        if not self._servers:
            return UNSET
        first, *others = self._servers
        if isinstance(response := await _request_sync(first, request), Bulletin):
            return response
        failures = [response]
        responses = await asyncio.gather(*(_request_sync(server, request) for server in others))
        for server, response in zip(others, responses, strict=True):
            if isinstance(response, Bulletin):
                self._servers.sort(key=lambda one: one is not server)
                return response
            failures.append(response)
        # The cluster only counts as down if all its servers seem to be, so any other failure takes precedence.
        return min(failures, key=lambda failure: failure.silent)


async def _request_sync(server: AsyncTransport, request: Inquiry) -> Bulletin | Setback:
    try:
        body, _, _ = await server.request("POST", "/v1/standby/exchange", body=msgspec.to_builtins(request))
        return msgspec.convert(body, Bulletin)
    except Untrusted as error:
        return Setback(str(error))
    except Unreachable as error:
        return Setback(str(error), silent=True)
    except Unavailable as error:
        return Setback(f"{server.url} does not schedule: {error}", silent=True)
    except (NotFound, msgspec.ValidationError):
        return Setback(f"{server.url} can't have a standby: check standby-of, and upgrade its servers")
    except Refused as error:
        fix = ": standby-token must be one of its tokens with the role admin" if error.status in (401, 403) else ""
        return Setback(f"{server.url} refuses this cluster ({error}){fix}")
