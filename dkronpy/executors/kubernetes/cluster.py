"""The API server."""

from __future__ import annotations

import asyncio
import math
import socket
import ssl
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator, Mapping, Sequence
from contextlib import aclosing, contextmanager
from typing import Any, Final, Protocol, Self

import aiohttp
import msgspec

from dkronpy.executors.kubernetes.options import Account
from dkronpy.util.tls.outgoing import TlsFiles, renewed_context

_SILENCE: Final = 330
"""How long, in seconds, a connection may be silent: longer than `_WATCH`."""
_WATCH: Final = 300
"""How long, in seconds, one request watches."""
FORBIDDEN: Final = 403
MISSING: Final = 404
_GONE: Final = 410
"""The status if a watch has to begin anew."""
_PAUSE: Final = 1.0
"""Seconds between two attempts."""
_FORBIDDEN_FOR: Final = 10
"""How long, in seconds, a request must stay forbidden until the account is taken to lack the right."""
_STARTING: Final = 60
"""The same if the API server has just been away."""


class ApiError(Exception):
    """The API server refuses a request. `status` is 0 if it doesn't answer."""

    def __init__(self, message: str, status: int = 0, reason: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason

    @property
    def passing(self) -> bool:
        """Whether the same request may work later."""
        return self.status in (0, 429) or self.status >= 500


class Attempts:
    """The attempts at one request. An API server that starts forbids everything until it has read the rights."""

    def __init__(self) -> None:
        self._patience = _FORBIDDEN_FOR
        self._limit = math.inf

    def may_work(self, error: ApiError) -> bool:
        """Note why an attempt has failed, and return whether the next one may work."""
        if error.status == FORBIDDEN:
            self._limit = min(self._limit, time.monotonic() + self._patience)
            return time.monotonic() < self._limit
        if error.passing:
            self._patience, self._limit = _STARTING, math.inf
        return error.passing


class ApiAccess(Protocol):
    """Where the API server is, and who asks it."""

    @property
    def url(self) -> str: ...

    @property
    def token(self) -> str:
        """Empty if a certificate says who asks."""
        ...


def tls_of(account: Account) -> ssl.SSLContext:
    """Raises UnusableFile if the cluster's authority can't be read."""
    return renewed_context("the API server", TlsFiles(ca=account.authority))


class Cluster:
    """A connection to the API server: `async with Cluster(account, tls) as cluster`."""

    def __init__(self, account: ApiAccess, tls: ssl.SSLContext) -> None:
        self._account = account
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=10, sock_read=_SILENCE)
        connector = aiohttp.TCPConnector(ssl=tls, limit=0, socket_factory=_probed_socket)
        self._session = aiohttp.ClientSession(connector=connector, timeout=timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def open(
        self, method: str, path: str, body: object = None, *, kind: str = "application/json", **query: str
    ) -> aiohttp.ClientResponse:
        """Return the response as soon as it begins. Raises ApiError."""
        data = None if body is None else msgspec.json.encode(body)
        with _broken_off():
            headers = {"Content-Type": kind}
            if token := self._account.token:
                headers["Authorization"] = f"Bearer {token}"
            response = await self._session.request(
                method, self._account.url + path, params=query, data=data, headers=headers
            )
            if response.status < 400:
                return response
            async with response:
                raise _refusal(response.status, await response.read())

    async def call(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        patience: float,
        kind: str = "application/json",
        **query: str,
    ) -> Any:
        """Return the response's JSON. If the API server is away, starting or overloaded, try again for `patience`
        seconds. Raises ApiError."""
        limit, attempts = time.monotonic() + patience, Attempts()
        while True:
            try:
                async with await self.open(method, path, body, kind=kind, **query) as response:
                    with _broken_off():
                        return msgspec.json.decode(await response.read())
            except ApiError as error:
                if not attempts.may_work(error) or time.monotonic() > limit:
                    raise
            await asyncio.sleep(_PAUSE)

    async def delete_job(self, path: str, patience: float) -> None:
        """Delete a Job with its pods; nothing happens if it is gone. Raises ApiError."""
        try:
            await self.call("DELETE", path, {"propagationPolicy": "Background"}, patience=patience)
        except ApiError as error:
            if error.status != MISSING:
                raise

    async def watch(
        self, path: str, selector: str, *, patience: float, often: Callable[[], float | None]
    ) -> AsyncGenerator[Sequence[Any]]:
        """Yield the objects with these labels now, and after each change. While `often` returns a number, yield them at
        least every so many seconds. Raises ApiError if the API server is away for longer than `patience` seconds."""
        attempts = Attempts()
        while True:
            listed = await self.call("GET", path, patience=patience, labelSelector=selector)
            objects = {item["metadata"]["uid"]: item for item in listed["items"]}
            yield [*objects.values()]
            pace = often()
            query = {
                "watch": "true",
                "labelSelector": selector,
                "resourceVersion": listed["metadata"]["resourceVersion"],
                "timeoutSeconds": str(round(pace or _WATCH)),
            }
            try:
                async with aclosing(self._events(path, query)) as events:
                    async for event in events:
                        item = event["object"]
                        objects[item["metadata"]["uid"]] = item
                        if event["type"] == "DELETED":
                            del objects[item["metadata"]["uid"]]
                        yield [*objects.values()]
                        if often() != pace:
                            break
                attempts = Attempts()
            except ApiError as error:
                if not attempts.may_work(error) and error.status != _GONE:
                    raise
                await asyncio.sleep(_PAUSE)  # the next list tells whether it works again

    async def _events(self, path: str, query: Mapping[str, str]) -> AsyncGenerator[Mapping[str, Any]]:
        async with await self.open("GET", path, **query) as response:
            async for lines in read_lines(response):
                for line in lines:
                    event = msgspec.json.decode(line, type=dict[str, Any])
                    if event["type"] == "ERROR":
                        raise ApiError(str(event["object"].get("message")), event["object"].get("code", 0))
                    yield event


def _probed_socket(address: aiohttp.AddrInfoType) -> socket.socket:
    """Make a socket that notices within a minute if the other side is gone, although nobody says anything."""
    family, kind, protocol, *_ = address
    made = socket.socket(family, kind, protocol)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((socket.TCP_KEEPIDLE, 15), (socket.TCP_KEEPINTVL, 15), (socket.TCP_KEEPCNT, 3)):
        made.setsockopt(socket.IPPROTO_TCP, option, value)
    return made


async def read_lines(response: aiohttp.ClientResponse) -> AsyncIterator[list[bytes]]:
    """Yield the lines that have arrived, with their ends. The last line may lack it. Raises ApiError if the connection
    breaks."""
    begun: list[bytes] = []
    with _broken_off():
        async for data in response.content.iter_any():
            if b"\n" not in data:
                begun.append(data)
                continue
            *lines, rest = b"".join((*begun, data)).split(b"\n")
            begun = [rest] if rest else []
            yield [line + b"\n" for line in lines]
    if begun:
        yield [b"".join(begun)]


@contextmanager
def _broken_off() -> Generator[None]:
    """Raise ApiError if the connection breaks."""
    try:
        yield
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        problem = f"the API server of Kubernetes does not answer: {error or type(error).__name__}"
        raise ApiError(problem) from error


def _refusal(status: int, body: bytes) -> ApiError:
    try:
        found = msgspec.json.decode(body, type=dict[str, Any])
        return ApiError(str(found.get("message") or status), status, str(found.get("reason") or ""))
    except msgspec.DecodeError:
        return ApiError(body.decode(errors="replace").strip()[:1000] or f"HTTP {status}", status)
