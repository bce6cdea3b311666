"""The API of the other cluster."""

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
"""Seconds that a server has to answer."""


class Partner:
    """The servers at `urls`. For https, the environment names the certificates, as for commands."""

    def __init__(self, urls: Sequence[str], token: str) -> None:
        """Raises ValueError if the token or the certificates are invalid."""
        self._servers = [AsyncTransport(url, token, TIMEOUT, certificates()) for url in urls]

    async def close(self) -> None:
        for server in self._servers:
            await server.close()

    async def exchange(self, inquiry: Inquiry) -> Bulletin | Setback:
        """Ask the server that answered last, and if that fails, all others. The cluster is silent if all are."""
        if not self._servers:
            return UNSET
        first, *others = self._servers
        if isinstance(answer := await _ask(first, inquiry), Bulletin):
            return answer
        setbacks = [answer]
        answers = await asyncio.gather(*(_ask(server, inquiry) for server in others))
        for server, answer in zip(others, answers, strict=True):
            if isinstance(answer, Bulletin):
                self._servers.sort(key=lambda one: one is not server)
                return answer
            setbacks.append(answer)
        return min(setbacks, key=lambda setback: setback.silent)


async def _ask(server: AsyncTransport, inquiry: Inquiry) -> Bulletin | Setback:
    try:
        body, _, _ = await server.request("POST", "/v1/standby/exchange", body=msgspec.to_builtins(inquiry))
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
