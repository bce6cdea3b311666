"""Sends requests to the outside through the proxy that the environment names. Nodes reach each other directly.

aiohttp's own `trust_env` would also send loopback to the proxy, and the logins of `~/.netrc` to any server."""

import os
from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from typing import Final

import aiohttp
from yarl import URL

from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.tls.outgoing import explain_connection_error


class InvalidProxyError(aiohttp.ClientError):
    """The environment names an unusable proxy. The message omits its URL, which may contain a password."""


PROXY_ERRORS: Final = (InvalidProxyError, aiohttp.ClientProxyConnectionError, aiohttp.ClientHttpProxyError)


async def proxy_middleware(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Route a request through its proxy. aiohttp also calls this for each redirect. Raises InvalidProxyError."""
    route_through_proxy(request, os.environ)
    return await send(request)


def route_through_proxy(request: aiohttp.ClientRequest, environment: Mapping[str, str]) -> None:
    """Give the request its proxy, if it needs one. Raises InvalidProxyError."""
    if (proxy := proxy_for(request.url, environment)) is not None:
        tunnel_headers: dict[str, str] = {}
        if proxy.user:
            login = aiohttp.encode_basic_auth(proxy.user, proxy.password or "", encoding="utf-8")
            # With TLS, the login belongs in the CONNECT request. In the request itself, the target server would get it.
            (tunnel_headers if request.is_ssl() else request.headers).setdefault("Proxy-Authorization", login)
        request.update_proxy(proxy.origin(), None, tunnel_headers)


def explain_proxy_error(error: BaseException) -> str:
    """Say how the proxy has failed. Return an empty text for other errors."""
    match error:
        case InvalidProxyError():
            return str(error)
        case aiohttp.ClientProxyConnectionError():
            address = join_host_port(error.host, error.port)
            return f"no connection to the proxy {address}: {explain_connection_error(error.os_error)}"
        case aiohttp.ClientHttpProxyError(status=407):
            return "the proxy answered 407: check the login in https_proxy"
        case aiohttp.ClientHttpProxyError():
            return f"the proxy answered {error.status}: if the host needs no proxy, add it to no_proxy"
        case _:
            return ""


# ---- Which proxy a URL takes.


def proxy_for(url: URL, environment: Mapping[str, str]) -> URL | None:
    """Return the proxy, or None to connect directly. Raises InvalidProxyError."""

    def setting(name: str) -> str:
        return environment.get(name, environment.get(name.upper(), "")).strip()

    name = f"{url.scheme}_proxy"
    if not (proxy_url := setting(name)):
        return None
    host = (url.raw_host or "").rstrip(".")
    exceptions = setting("no_proxy").lower().replace(",", " ").split()
    if _is_local(host) or any(_matches_no_proxy(entry, host, url.port or 0) for entry in exceptions):
        return None
    advice = f"{name} is not the URL of an HTTP proxy: write http://HOST:PORT"
    try:
        proxy = URL(proxy_url if "://" in proxy_url else f"http://{proxy_url}")
    except ValueError:
        raise InvalidProxyError(advice) from None
    if proxy.scheme not in ("http", "https") or not proxy.raw_host:
        raise InvalidProxyError(advice)
    return proxy


def _is_local(host: str) -> bool:
    """Return whether the host is local to this machine or its link, so that a proxy would reach the wrong machine."""
    try:
        address = ip_address(host)
    except ValueError:
        return f".{host}".endswith(".localhost")
    return address.is_loopback or address.is_link_local or address.is_unspecified


def _matches_no_proxy(entry: str, host: str, port: int) -> bool:
    """Return whether an entry of `no_proxy` matches: `*`, a network, or a domain or address with an optional port."""
    if entry == "*" or _is_in_network(host, entry):
        return True
    try:
        name, entry_port = split_host_port(entry, port)
    except ValueError:
        return False
    return entry_port == port and (_is_in_network(host, name) or f".{host}".endswith(f".{name.strip('*.')}"))


def _is_in_network(host: str, network: str) -> bool:
    try:
        return ip_address(host) in ip_network(network, strict=False)
    except ValueError:
        return False
