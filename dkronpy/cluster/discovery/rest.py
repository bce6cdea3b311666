"""Asks the API of a cloud."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

import aiohttp
import msgspec

from dkronpy import __version__
from dkronpy.cluster.discovery.providers import DiscoveryError
from dkronpy.util.net.proxies import by_proxy
from dkronpy.util.tls.outgoing import https_context

Shape = TypeVar("Shape")


async def fetch(
    url: str,
    shape: type[Shape],
    *,
    fix: str,
    token: str = "",
    query: Mapping[str, str] | None = None,
    headers: Mapping[str, str] | None = None,
    form: Mapping[str, str] | None = None,
    direct: bool = False,
) -> Shape:
    """Return the JSON of the answer to a GET, or to the POST of a `form`. Empty values of `query` are left out. A
    `direct` request uses no proxy. Raises DiscoveryError, which ends with `fix` if the request is refused."""
    bearer = {"Authorization": f"Bearer {token}"} if token else {}
    sent = {"User-Agent": f"dkronpy/{__version__}", **bearer, **(headers or {})}
    params = {name: value for name, value in (query or {}).items() if value}
    place = url.partition("?")[0]
    try:
        async with (
            aiohttp.ClientSession(
                middlewares=() if direct else (by_proxy,), connector=aiohttp.TCPConnector(ssl=https_context())
            ) as session,
            session.request("GET" if form is None else "POST", url, params=params, headers=sent, data=form) as response,
        ):
            if not response.ok:  # its body has the id of the request, and would be logged at each attempt
                advice = fix if response.status < 500 and response.status != 429 else "wait for it to recover"
                raise DiscoveryError(f"{place} answers {response.status} {response.reason}: {advice}")
            return msgspec.json.decode(await response.read(), type=shape)
    except (aiohttp.ClientError, OSError) as error:
        advice = fix if direct else "check the network and any proxy"
        raise DiscoveryError(f"{place} does not answer: {error or type(error).__name__}: {advice}") from error
    except msgspec.DecodeError as error:
        raise DiscoveryError(f"{place} gives an unexpected answer: {error}: check any proxy") from error
