"""Sends the HTTP requests of `AsyncClient` with aiohttp. It mirrors `transport.py`, which serves `Client`."""

import asyncio
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any, Final

from aiohttp import (
    ClientConnectorError,
    ClientError,
    ClientHandlerType,
    ClientRequest,
    ClientResponse,
    ClientSession,
    ClientTimeout,
    ConnectionTimeoutError,
    TCPConnector,
)
from aiohttp.connector import Connection
from aiohttp.tracing import Trace
from yarl import URL

from dkronpy.client.local_port import UnnamedUrl, check_port_owner
from dkronpy.client.tls import context
from dkronpy.client.transport import (
    EventParser,
    Failures,
    Rotation,
    check,
    checked_url,
    decode_response,
    headers_for,
    is_repeatable,
    split_urls,
    unreachable,
)
from dkronpy.client.values import Certificates, Unavailable, Unreachable
from dkronpy.util.tls.outgoing import reloading_context

_CONNECTION_ERRORS: Final = (ClientError, OSError, asyncio.TimeoutError, UnicodeError, ValueError)
"""aiohttp raises these if no complete response arrives. ValueError means a bad host name or an overlong line."""


class _OwnerCheckingConnector(TCPConnector):
    async def connect(self, req: ClientRequest, traces: list[Trace], timeout: ClientTimeout) -> Connection:
        connection = await super().connect(req, traces, timeout)
        try:
            if connection.transport is not None:
                check_port_owner(connection.transport)
        except OSError as error:
            connection.close()
            raise ClientConnectorError(req.connection_key, OSError(error.errno, str(error))) from error
        return connection


class AsyncTransport:
    """The connections to a server. Requests raise `Unreachable`, `Refused` or a subclass of it."""

    def __init__(
        self, url: str, token: str, timeout: float, files: Certificates, connect_timeout: float | None = None
    ) -> None:
        """Does not connect yet. `files` are for https. Raises ValueError if the URL or the token is invalid."""
        parts, _ = checked_url(url, token)
        self.url: Final = f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}"
        self._tls = files if parts.scheme == "https" else None
        self._connector_type = _OwnerCheckingConnector if isinstance(url, UnnamedUrl) else TCPConnector
        self._timeout = timeout
        self._connect_timeout = connect_timeout or timeout
        self._headers = headers_for(token)
        self._session: ClientSession | None = None
        self.replayed = False
        self.stale_since: str | None = None
        """See `AsyncClient.stale_since`."""

    async def close(self) -> None:
        """Close the connections. The next request opens a new one."""
        session = self._session
        self._session = None
        if session is not None:
            await session.close()

    async def sleep(self, seconds: float) -> None:
        """Wait between two requests."""
        await asyncio.sleep(seconds)

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | Sequence[Any] | bytes | None = None,
        headers: Mapping[str, str] | None = None,
        fine: int = 200,
    ) -> tuple[Any, Mapping[str, str], int]:
        """See `Transport.request`."""
        raw = isinstance(body, bytes)
        data = body if raw else None
        attempts = 0

        # aiohttp repeats a DELETE if its connection breaks. If it then can't connect, the request was still sent.
        async def count(request: ClientRequest, send: ClientHandlerType) -> ClientResponse:
            nonlocal attempts
            attempts += 1
            return await send(request)

        try:
            async with self._get_session().request(
                method,
                self._build_url(path),
                params=query,
                data=data,
                json=None if raw else body,
                headers=headers,
                middlewares=(count,),
            ) as response:
                content = await response.read()
        except _CONNECTION_ERRORS as error:
            raise self._unreachable(error, attempts) from error
        if response.method != method:  # A redirect has turned the write into a GET, so nothing was written.
            check(response.history[0].status, response.history[0].reason, b"")
        self.replayed = response.headers.get("Idempotent-Replayed") == "true"
        self.stale_since = response.headers.get("X-Stale-Since")
        result = decode_response(self.url, response.status, response.reason, content, fine)
        return result, response.headers, response.status

    @asynccontextmanager
    async def stream(self, path: str, query: Mapping[str, str], accept: str) -> AsyncGenerator[AsyncStream]:
        """Open a streamed response."""
        try:
            response = await self._get_session().get(self._build_url(path), params=query, headers={"Accept": accept})
            refusal = await response.read() if response.status != 200 else b""
        except _CONNECTION_ERRORS as error:
            raise self._unreachable(error) from error
        async with response:
            check(response.status, response.reason, refusal)
            yield AsyncStream(self, response)

    async def line(self, response: ClientResponse) -> bytes:
        """Return the next line of a response; empty at its end."""
        try:
            return await response.content.readline()
        except _CONNECTION_ERRORS as error:
            raise unreachable(self.url, self._timeout, error) from error

    async def piece(self, response: ClientResponse) -> bytes:
        """Return the next bytes of a response; empty at its end."""
        try:
            return await response.content.readany()
        except _CONNECTION_ERRORS as error:
            raise unreachable(self.url, self._timeout, error) from error

    def _unreachable(self, error: Exception, attempts: int = 1) -> Unreachable:
        is_connecting = isinstance(error, ClientConnectorError | ConnectionTimeoutError)
        failure = unreachable(self.url, self._connect_timeout if is_connecting else self._timeout, error, self._tls)
        failure.was_sent = attempts > 1 or not is_connecting
        return failure

    def _build_url(self, path: str) -> URL:
        """Keep the path as it is. aiohttp would resolve an argument such as `..`, and so call another route."""
        base = URL(self.url)
        return base.with_path(base.raw_path.rstrip("/") + path, encoded=True)

    def _get_session(self) -> ClientSession:
        if self._session is None:
            timeouts = ClientTimeout(total=None, sock_connect=self._connect_timeout, sock_read=self._timeout)
            tls = True if self._tls is None else context(self.url, self._tls, reloading_context)
            connector = self._connector_type(ssl=tls)
            self._session = ClientSession(headers=self._headers, timeout=timeouts, connector=connector)
        return self._session


class AsyncServers(Rotation[AsyncTransport]):
    """Sends requests as an `AsyncTransport` does, but to any of several servers."""

    def __init__(self, urls: str | Sequence[str], token: str, timeout: float, files: Certificates) -> None:
        found, connect_timeout = split_urls(urls, timeout)
        super().__init__(AsyncTransport(url, token, timeout, files, connect_timeout) for url in found)

    async def close(self) -> None:
        for server in [*self.servers]:  # Requests that fail meanwhile change the order.
            await server.close()

    async def sleep(self, seconds: float) -> None:
        await self.latest.sleep(seconds)

    async def request(
        self, method: str, path: str, *, only_adds: bool = False, **options: Any
    ) -> tuple[Any, Mapping[str, str], int]:
        failures: Failures[AsyncTransport] = {}
        while True:
            server = self.choose(failures)
            try:
                return await server.request(method, path, **options)
            except (Unreachable, Unavailable) as error:
                self.fail(
                    server, error, failures, repeatable=only_adds or is_repeatable(method, options.get("headers"))
                )

    @asynccontextmanager
    async def stream(self, path: str, query: Mapping[str, str], accept: str) -> AsyncGenerator[AsyncStream]:
        failures: Failures[AsyncTransport] = {}
        async with AsyncExitStack() as stack:
            while True:
                server = self.choose(failures)
                try:
                    stream = await stack.enter_async_context(server.stream(path, query, accept))
                    break
                except (Unreachable, Unavailable) as error:
                    self.fail(server, error, failures, repeatable=True)
            yield stream


class AsyncStream:
    """A response that is read as it arrives."""

    def __init__(self, transport: AsyncTransport, response: ClientResponse) -> None:
        self._transport = transport
        self._response = response
        self.headers: Final = response.headers

    async def chunks(self) -> AsyncGenerator[bytes]:
        """Yield the body's bytes."""
        while data := await self._transport.piece(self._response):
            yield data

    async def events(self) -> AsyncGenerator[tuple[str, str, str]]:
        """Yield server-sent events as (event, data, id), without comments and retry times."""
        parser = EventParser()
        while line := await self._transport.line(self._response):
            if event := parser.feed(line):
                yield event
