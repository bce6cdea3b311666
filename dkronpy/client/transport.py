"""Sends the HTTP requests of `Client`, turns error responses into exceptions, and times the polling of a server."""

import json
import os
import re
import selectors
import socket
import time
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection, HTTPException, HTTPMessage, HTTPResponse, HTTPSConnection, IncompleteRead
from time import monotonic
from typing import Any, Final
from urllib.parse import SplitResult, quote, urlencode, urlsplit

from dkronpy import __version__
from dkronpy.client.local_port import UnnamedUrl, as_connection, check_port_owner
from dkronpy.client.values import REFUSALS, Certificates, FieldError, Refused, Unavailable, Unreachable, Untrusted
from dkronpy.util.net.hosts import join_host_port

# ---- Decides how long to wait before asking a server again, and when to give up.

PATIENCE: Final = 60.0
"""Polling gives up when no server has answered for this many seconds."""
_RETRY_SECONDS: Final = 1.0
_FIRST_POLL_SECONDS: Final = 0.1
_MAX_POLL_SECONDS: Final = 2.0


class Waiting:
    """Times a polling loop that may last `timeout` seconds (None: for ever). Both methods return the seconds to sleep
    before the next request, and raise TimeoutError with the message `late` if the time is up."""

    def __init__(self, timeout: float | None = None, late: str = "") -> None:
        self._last_response = monotonic()
        self._deadline = None if timeout is None else self._last_response + timeout
        self._timeout_message = late
        self._pause = _FIRST_POLL_SECONDS

    def answered(self) -> float:
        """Record that the server has answered, but the awaited event has not happened yet."""
        self._last_response = monotonic()
        pause = self._pause
        self._pause = min(self._pause * 1.5, _MAX_POLL_SECONDS)
        return self._limit_to_deadline(pause)

    def failed(self, error: Unreachable | Unavailable) -> float:
        """Record a failed request. Raises `error` if no server has answered for `PATIENCE` seconds."""
        if monotonic() - self._last_response > PATIENCE:
            raise error
        return self._limit_to_deadline(_RETRY_SECONDS)

    def _limit_to_deadline(self, pause: float) -> float:
        if self._deadline is None:
            return pause
        remaining = self._deadline - monotonic()
        if remaining <= 0:
            raise TimeoutError(self._timeout_message)
        return min(pause, remaining)


# ---- Sends requests over a persistent connection, and reads streams. Knows HTTP and JSON, but not the routes.

_CHUNK_BYTES: Final = 256 * 1024
_MAX_ERROR_TEXT_BYTES: Final = 300
"""A longer plain-text error is not shown, because it is usually a proxy's error page."""
_SYSTEM_CERTIFICATES: Final = Certificates()
"""Trusts the system's authorities, and presents no certificate."""
_TOKEN_PATTERN: Final = re.compile(r"[\x21-\x7e]+")
_CONNECTION_ERRORS: Final = (OSError, HTTPException, UnicodeError)
"""A connection raises these if no complete response arrives. UnicodeError means an invalid host name."""


def checked_url(url: str, token: str) -> tuple[SplitResult, str]:
    """Return the parts of a server's URL, and its host. Raises ValueError if the URL or the token is invalid."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.query or parts.fragment:
        raise ValueError(f"{url!r} is not the URL of a server: write one such as https://cron.example.com:8080")
    if parts.username is not None:
        raise ValueError("the URL must not contain a user or password: use a token")
    if token and not _TOKEN_PATTERN.fullmatch(token):
        raise ValueError("the token contains characters that are not allowed, such as a line break or a space")
    return parts, parts.hostname


def headers_for(token: str) -> dict[str, str]:
    """Return the headers that every request has. `Prefer` has Dkron's routes refuse unknown names, too."""
    headers = {"Accept": "application/json", "User-Agent": f"dkron/{__version__}", "Prefer": "handling=strict"}
    if _TOKEN_PATTERN.fullmatch(trace := os.environ.get("TRACEPARENT", "")):
        headers["traceparent"] = trace  # A run that this process starts continues its trace.
    return {**headers, "Authorization": f"Bearer {token}"} if token else headers


def unreachable(url: str, timeout: float, error: Exception, tls: Certificates | None = None) -> Unreachable:
    """Translate a connection error into the `Unreachable` to raise. `timeout` is in seconds. Pass `tls` if the error
    may come from a TLS handshake."""
    if isinstance(error, TimeoutError):
        return Unreachable(f"{url} did not answer within {timeout:g} s")
    if tls is not None:
        from dkronpy.client.tls import failure

        if (untrusted := failure(url, tls, error)) is not None:
            return untrusted
    if isinstance(error, IncompleteRead):
        return Unreachable(f"cannot reach {url}: the server closed the connection before the end")
    reason = getattr(error, "strerror", None) or str(error) or type(error).__name__
    return Unreachable(f"cannot reach {url}: {reason}")


class Transport:
    """The connection to a server. Requests raise `Unreachable`, `Refused` or a subclass of it."""

    def __init__(
        self,
        url: str,
        token: str,
        timeout: float,
        files: Certificates = _SYSTEM_CERTIFICATES,
        connect_timeout: float | None = None,
    ) -> None:
        """Does not connect yet. `files` are for https. Raises ValueError if the URL or the token is invalid."""
        parts, host = checked_url(url, token)
        path = parts.path.rstrip("/")
        self._base_path = quote(path, safe="/%:@!$&'()*+,;=")
        self.url: Final = f"{parts.scheme}://{parts.netloc}{path}"
        self._address = (host, parts.port)
        self._is_unnamed = isinstance(url, UnnamedUrl)
        self._tls = files if parts.scheme == "https" else None
        self._timeout = timeout
        self._connect_timeout = connect_timeout or timeout
        self._headers = headers_for(token)
        self._connection: HTTPConnection | None = None
        self.replayed = False
        self.stale_since: str | None = None
        """See `Client.stale_since`."""

    def close(self) -> None:
        """Close the connection. The next request opens it again."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def sleep(self, seconds: float) -> None:
        """Wait between two requests."""
        time.sleep(seconds)

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | Sequence[Any] | bytes | None = None,
        headers: Mapping[str, str] | None = None,
        fine: int = 200,
    ) -> tuple[Any, HTTPMessage, int]:
        """Send a request, with `body` as JSON unless it is bytes. Return the response's JSON (None if it is 204),
        headers and status. Raises `Refused` or a subclass for an error status other than `fine`."""
        raw = isinstance(body, bytes)
        data = body if raw or body is None else json.dumps(body).encode()
        content_type = {"Content-Type": "application/octet-stream" if raw else "application/json"} if data else {}
        all_headers = {**self._headers, **content_type, **(headers or {})}
        target = self._build_target(path, query)
        if self._connection is not None and not _is_open(self._connection.sock):
            self.close()
        is_reused = self._connection is not None
        try:
            response, content = self._exchange(method, target, data, all_headers)
        except Unreachable:
            # The server may just have closed the idle connection. Only a GET is safe to repeat on a new one.
            if not is_reused or method != "GET":
                raise
            response, content = self._exchange(method, target, data, all_headers)
        self.replayed = response.headers.get("Idempotent-Replayed") == "true"
        self.stale_since = response.headers.get("X-Stale-Since")
        result = decode_response(self.url, response.status, response.reason, content, fine)
        return result, response.headers, response.status

    @contextmanager
    def stream(self, path: str, query: Mapping[str, str], accept: str) -> Generator[Stream]:
        """Open a streamed response on a separate connection."""
        with ExitStack() as stack:
            try:
                connection = stack.enter_context(closing(self._connect()))
                connection.request("GET", self._build_target(path, query), headers={**self._headers, "Accept": accept})
                response = stack.enter_context(connection.getresponse())
                refusal = response.read() if response.status != 200 else b""
            except _CONNECTION_ERRORS as error:
                raise unreachable(self.url, self._timeout, error, self._tls) from error
            check(response.status, response.reason, refusal)
            yield Stream(self, response)

    def read(self, response: HTTPResponse) -> bytes:
        """Return the next bytes of a response; empty at its end."""
        try:
            data = response.read1(_CHUNK_BYTES)
            if not data and response.length:  # `http.client` only notices this itself if it reads the whole body.
                raise IncompleteRead(data, response.length)
        except _CONNECTION_ERRORS as error:
            raise unreachable(self.url, self._timeout, error) from error
        return data

    def _connect(self) -> HTTPConnection:
        """Return a new, open connection. Raises `Unreachable`."""
        try:
            with ExitStack() as stack:
                connection = stack.enter_context(closing(self._create_connection()))
                connection.connect()
                if self._is_unnamed:
                    check_port_owner(as_connection(connection.sock))
                connection.sock.settimeout(self._timeout)
                stack.pop_all()
        except _CONNECTION_ERRORS as error:
            failure = unreachable(self.url, self._connect_timeout, error, self._tls)
            failure.was_sent = False
            raise failure from error
        return connection

    def _create_connection(self) -> HTTPConnection:
        host, port = self._address
        if self._tls is None:
            return HTTPConnection(host, port or 80, self._connect_timeout)
        from dkronpy.client.tls import context
        from dkronpy.util.tls.outgoing import client_context

        tls = context(join_host_port(host, port), self._tls, client_context)
        return HTTPSConnection(host, port or 443, timeout=self._connect_timeout, context=tls)

    def _build_target(self, path: str, query: Mapping[str, str] | None) -> str:
        return f"{self._base_path}{path}?{urlencode(query)}" if query else self._base_path + path

    def _exchange(
        self, method: str, target: str, body: bytes | None, headers: Mapping[str, str]
    ) -> tuple[HTTPResponse, bytes]:
        try:
            self._connection = self._connection or self._connect()
            self._connection.request(method, target, body, headers)
            with self._connection.getresponse() as response:
                return response, response.read()
        except _CONNECTION_ERRORS as error:
            self.close()
            raise unreachable(self.url, self._timeout, error, self._tls) from error
        except BaseException:  # After an interruption, such as Ctrl-C, the next request would get this one's response.
            self.close()
            raise


def _is_open(idle: socket.socket | None) -> bool:
    """Return whether an idle connection can be used again. One that a restart or a proxy has ended is readable."""
    if idle is None:
        return False
    with selectors.DefaultSelector() as selector:
        selector.register(idle, selectors.EVENT_READ)
        return not selector.select(0)


class Stream:
    """A response that is read as it arrives."""

    def __init__(self, transport: Transport, response: HTTPResponse) -> None:
        self._transport = transport
        self._response = response
        self.headers: Final = response.headers

    def chunks(self) -> Iterator[bytes]:
        """Yield the body's bytes."""
        while data := self._transport.read(self._response):
            yield data

    def events(self) -> Iterator[tuple[str, str, str]]:
        """Yield server-sent events as (event, data, id), without comments and retry times."""
        parser = EventParser()
        rest = b""
        for chunk in self.chunks():
            *lines, rest = (rest + chunk).split(b"\n")
            yield from filter(None, map(parser.feed, lines))


class EventParser:
    """Parses server-sent events line by line."""

    def __init__(self) -> None:
        self._event = "message"
        self._data: list[str] = []
        self._id = ""

    def feed(self, line: bytes) -> tuple[str, str, str] | None:
        """Return the event (its name, data, id) that this line completes, if any."""
        name, _, value = line.decode().rstrip("\r\n").partition(":")
        value = value.removeprefix(" ")
        match name:
            case "event":
                self._event = value
            case "id":
                self._id = value
            case "data":
                self._data.append(value)
            case "" if not value and self._data:
                event = self._event, "\n".join(self._data), self._id
                self._event = "message"
                self._data = []
                return event
            case _:
                pass
        return None


def decode_response(url: str, status: int, reason: str | None, body: bytes, allowed_status: int) -> Any:
    """Return the JSON of a response, or None for 204. Raises `Refused` for an error other than `allowed_status`."""
    if status != allowed_status:
        check(status, reason, body)
    try:
        return json.loads(body) if status != 204 else None
    except ValueError as error:
        raise Unreachable(f"{url} did not answer with JSON: is it the address of a dkron server?") from error


def check(status: int, reason: str | None, body: bytes) -> None:
    """Raise the error for a response, unless its status is 2xx."""
    if 200 <= status < 300:
        return
    try:
        problem: Any = json.loads(body)
    except ValueError:
        problem = body.decode(errors="replace").strip() if len(body) <= _MAX_ERROR_TEXT_BYTES else ""
    if not isinstance(problem, dict):  # an error from a proxy
        problem = {"detail": str(problem)}
    details: dict[str, Any] = problem
    errors = tuple(FieldError(str(e.get("field", "")), str(e.get("message", ""))) for e in details.get("errors") or ())
    title = str(details.get("title") or f"{status} {reason}")
    raise REFUSALS.get(status, Refused)(status, title, str(details.get("detail") or ""), errors)


# ---- Chooses the server for each request, and goes on with the next if one fails.

_CONNECT_SECONDS: Final = 5.0
"""How long connecting may take if there are other servers. A machine that is off refuses nothing."""
type Failures[T] = dict[T, Unreachable | Unavailable]


def split_urls(urls: str | Sequence[str], timeout: float) -> tuple[list[str], float]:
    """Return the URLs in a list or between commas, and the timeout for connecting to each."""
    if isinstance(urls, UnnamedUrl):  # Splitting would make it an ordinary text.
        return [urls], timeout
    given = urls.split(",") if isinstance(urls, str) else urls
    found = [*dict.fromkeys(url.strip() for url in given if url.strip())] or [""]
    return found, timeout if len(found) == 1 else min(timeout, _CONNECT_SECONDS)


def is_repeatable(method: str, headers: Mapping[str, str] | None) -> bool:
    """Return whether a request may be sent again although it may have arrived. Even a PUT may not, without a key: a
    server that hangs could carry out the first one much later, and undo newer writes."""
    return method == "GET" or "Idempotency-Key" in (headers or {})


class Rotation[T]:
    """The connections to a client's servers. The first is used until it fails, and then becomes the last."""

    def __init__(self, servers: Iterable[T]) -> None:
        self.servers: Final = [*servers]
        self.latest = self.servers[0]
        """The server that was asked last."""

    def choose(self, failures: Failures[T]) -> T:
        """Return the next server for a request that has failed on these."""
        self.latest = next(server for server in self.servers if server not in failures)
        return self.latest

    def fail(self, server: T, error: Unreachable | Unavailable, failures: Failures[T], *, repeatable: bool) -> None:
        """Add an error to a request's `failures`. Raises the request's error, unless another server may be asked."""
        self.servers.sort(key=lambda each: each is server)
        failures[server] = error
        if not (repeatable or (isinstance(error, Unreachable) and not error.was_sent)):
            raise error
        if len(failures) == len(self.servers):
            raise error if len(failures) == 1 else _summarize([*failures.values()])


def _summarize(errors: Sequence[Unreachable | Unavailable]) -> Unreachable | Unavailable:
    """Return the error for a request that has failed everywhere. A server that answers knows the most."""
    if answer := next((error for error in errors if isinstance(error, Unavailable)), None):
        return answer
    kind = Untrusted if all(isinstance(error, Untrusted) for error in errors) else Unreachable
    summary = kind("; ".join(map(str, errors)))
    summary.was_sent = any(isinstance(error, Unreachable) and error.was_sent for error in errors)
    return summary


class Servers(Rotation[Transport]):
    """Sends requests as a `Transport` does, but to any of several servers."""

    def __init__(self, urls: str | Sequence[str], token: str, timeout: float, files: Certificates) -> None:
        found, connect_timeout = split_urls(urls, timeout)
        super().__init__(Transport(url, token, timeout, files, connect_timeout) for url in found)

    def close(self) -> None:
        for server in self.servers:
            server.close()

    def sleep(self, seconds: float) -> None:
        self.latest.sleep(seconds)

    def request(
        self, method: str, path: str, *, only_adds: bool = False, **options: Any
    ) -> tuple[Any, HTTPMessage, int]:
        """A write that `only_adds` can undo nothing, so it may be repeated."""
        failures: Failures[Transport] = {}
        while True:
            server = self.choose(failures)
            try:
                return server.request(method, path, **options)
            except (Unreachable, Unavailable) as error:
                self.fail(
                    server, error, failures, repeatable=only_adds or is_repeatable(method, options.get("headers"))
                )

    @contextmanager
    def stream(self, path: str, query: Mapping[str, str], accept: str) -> Generator[Stream]:
        failures: Failures[Transport] = {}
        with ExitStack() as stack:
            while True:
                server = self.choose(failures)
                try:
                    stream = stack.enter_context(server.stream(path, query, accept))
                    break
                except (Unreachable, Unavailable) as error:
                    self.fail(server, error, failures, repeatable=True)
            yield stream
