"""Sends requests to the outside through the proxy that the environment names. Nodes reach each other directly.

aiohttp's own `trust_env` would also send loopback to the proxy, and the logins of `~/.netrc` to any server."""

from __future__ import annotations

import os
from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from typing import Final

import aiohttp
from yarl import URL

from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.tls.outgoing import reason


class BadProxy(aiohttp.ClientError):
    """The environment names a proxy that can't be used. The text lacks the setting, which may have a password."""


PROXY_ERRORS: Final = (BadProxy, aiohttp.ClientProxyConnectionError, aiohttp.ClientHttpProxyError)


async def by_proxy(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """A middleware for aiohttp, which calls it for each redirect too. Raises BadProxy."""
    if (proxy := proxy_for(request.url, os.environ)) is not None:
        for_tunnel: dict[str, str] = {}
        if proxy.user:
            login = aiohttp.encode_basic_auth(proxy.user, proxy.password or "", encoding="utf-8")
            (for_tunnel if request.is_ssl() else request.headers).setdefault("Proxy-Authorization", login)
        request.update_proxy(proxy.origin(), None, for_tunnel)
    return await send(request)


def proxy_problem(error: BaseException) -> str:
    """Say how the proxy has failed. Return an empty text for other errors."""
    match error:
        case BadProxy():
            return str(error)
        case aiohttp.ClientProxyConnectionError():
            return f"no connection to the proxy {join_host_port(error.host, error.port)}: {reason(error.os_error)}"
        case aiohttp.ClientHttpProxyError(status=407):
            return "the proxy answered 407: check the login in https_proxy"
        case aiohttp.ClientHttpProxyError():
            return f"the proxy answered {error.status}: if the host needs no proxy, add it to no_proxy"
        case _:
            return ""


# ---- Which proxy a URL takes.


def proxy_for(url: URL, environment: Mapping[str, str]) -> URL | None:
    """Return the proxy, or None to connect directly. Raises BadProxy."""

    def setting(name: str) -> str:
        return environment.get(name, environment.get(name.upper(), "")).strip()

    name, host = f"{url.scheme}_proxy", (url.raw_host or "").rstrip(".")
    written, exceptions = setting(name), setting("no_proxy").lower().replace(",", " ").split()
    if not written or _is_local(host) or any(_covers(entry, host, url.port or 0) for entry in exceptions):
        return None
    advice = f"{name} is not the URL of an HTTP proxy: write http://HOST:PORT"
    try:
        proxy = URL(written if "://" in written else f"http://{written}")
    except ValueError:
        raise BadProxy(advice) from None
    if proxy.scheme not in ("http", "https") or not proxy.raw_host:
        raise BadProxy(advice)
    return proxy


def _is_local(host: str) -> bool:
    """Whether a proxy would take the host for another machine."""
    try:
        address = ip_address(host)
    except ValueError:
        return f".{host}".endswith(".localhost")
    return address.is_loopback or address.is_link_local or address.is_unspecified


def _covers(entry: str, host: str, port: int) -> bool:
    """Whether an entry of `no_proxy` means this host. It is `*`, a network, or a domain or an address with an optional
    port."""
    if entry == "*" or _in_network(host, entry):
        return True
    try:
        name, its_port = split_host_port(entry, port)
    except ValueError:
        return False
    return its_port == port and (_in_network(host, name) or f".{host}".endswith(f".{name.strip('*.')}"))


def _in_network(host: str, network: str) -> bool:
    try:
        return ip_address(host) in ip_network(network, strict=False)
    except ValueError:
        return False
