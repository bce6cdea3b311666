"""Requests, and their retries."""

from __future__ import annotations

import json
import re
import time
from contextlib import closing, contextmanager
from time import monotonic
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import SplitResult, quote, urlencode, urlsplit

from dkronpy import __version__
from dkronpy.client.connection import BrokenResponse, Connection, Response
from dkronpy.client.values import REFUSALS, Certificates, FieldError, Refused, Unreachable

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator, Mapping, Sequence

    from dkronpy.client.values import Unavailable

# ---- Decides how long to wait before asking a server again, and when to give up.

PATIENCE: Final = 60.0
"""Seconds to keep asking while no server answers."""
_RETRY: Final = 1.0
"""Seconds to wait after such an attempt."""
_FIRST: Final = 0.1
_LONGEST: Final = 2.0
"""Seconds to wait after an answer: at first, and at most."""


class Waiting:
    """A wait for something that may take at most `timeout` seconds (None: any time). Both methods return how many
    seconds to wait before the next request, and raise TimeoutError with the text `late` if the time is up."""

    def __init__(self, timeout: float | None = None, late: str = "") -> None:
        self._last_answer = monotonic()
        self._end = None if timeout is None else self._last_answer + timeout
        self._late = late
        self._pause = _FIRST

    def answered(self) -> float:
        """Take note that the server has answered: not yet."""
        self._last_answer = monotonic()
        pause, self._pause = self._pause, min(self._pause * 1.5, _LONGEST)
        return self._within(pause)

    def failed(self, error: Unreachable | Unavailable) -> float:
        """Take note that no server has answered. Raises the error if none has for `PATIENCE` seconds."""
        if monotonic() - self._last_answer > PATIENCE:
            raise error
        return self._within(_RETRY)

    def _within(self, pause: float) -> float:
        if self._end is None:
            return pause
        left = self._end - monotonic()
        if left <= 0:
            raise TimeoutError(self._late)
        return min(pause, left)


# ---- Sends requests over a persistent connection and reads streamed responses. Knows HTTP and JSON, but not the
# routes.

_CHUNK: Final = 64 * 1024
_LONGEST_TEXT: Final = 300
"""The most characters in a plain-text error that is shown. Longer texts are usually a proxy's error page."""
_SYSTEM: Final = Certificates()
"""Trusts the system's authorities, and presents no certificate."""
_TOKEN: Final = re.compile(r"[\x21-\x7e]+")
_BROKEN: Final = (OSError, BrokenResponse, UnicodeError)
"""What a connection raises if no complete response arrives. UnicodeError means an invalid host name."""


def checked_url(url: str, token: str) -> tuple[SplitResult, str]:
    """Return the parts of a server's URL, and its host. Raises ValueError if the URL or the token is invalid."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.query or parts.fragment:
        raise ValueError(f"{url!r} is not the URL of a server: write one such as https://cron.example.com:8080")
    if parts.username is not None:
        raise ValueError("the URL must not contain a user or password: use a token")
    if token and not _TOKEN.fullmatch(token):
        raise ValueError("the token contains characters that are not allowed, such as a line break or a space")
    return parts, parts.hostname


def headers_for(token: str) -> dict[str, str]:
    """Return the headers that every request has."""
    headers = {"Accept": "application/json", "User-Agent": f"dkron/{__version__}"}
    return {**headers, "Authorization": f"Bearer {token}"} if token else headers


def unreachable(url: str, timeout: float, error: Exception, tls: Certificates | None = None) -> Unreachable:
    """Return the `Unreachable` to raise for an `error` during a request to `url` with this `timeout` (s). `tls` has the
    files for https if the connection may be new."""
    if isinstance(error, TimeoutError):
        return Unreachable(f"{url} did not answer within {timeout:g} s")
    if tls is not None:
        from dkronpy.client.tls import failure

        if (untrusted := failure(url, tls, error)) is not None:
            return untrusted
    reason = getattr(error, "strerror", None) or str(error) or type(error).__name__
    return Unreachable(f"cannot reach {url}: {reason}")


class Transport:
    """The connection to a server. Requests raise `Unreachable`, `Refused` or a subclass of it."""

    def __init__(self, url: str, token: str, timeout: float, files: Certificates = _SYSTEM) -> None:
        """Does not connect yet. `files` are for https. Raises ValueError if the URL or the token is invalid."""
        parts, host = checked_url(url, token)
        path = parts.path.rstrip("/")
        self._base = quote(path, safe="/%:@!$&'()*+,;=")
        self.url: Final = f"{parts.scheme}://{parts.netloc}{path}"
        self._address = (host, parts.port)
        self._tls = files if parts.scheme == "https" else None
        self._timeout = timeout
        self._headers = headers_for(token)
        self._connection = self._connect()
        self.stale_since: str | None = None
        """See `Client.stale_since`."""

    def close(self) -> None:
        """Close the connection. The next request opens it again."""
        self._connection.close()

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
    ) -> tuple[Any, Mapping[str, str], int]:
        """Send a request, with `body` as JSON unless it is bytes. Return the response's JSON (None if it is 204),
        headers and status. Raises `Refused` or a subclass for an error status other than `fine`."""
        raw = isinstance(body, bytes)
        sent = body if raw or body is None else json.dumps(body).encode()
        kind = {"Content-Type": "application/octet-stream" if raw else "application/json"} if sent else {}
        asked = {**self._headers, **kind, **(headers or {})}
        target = self._target(path, query)
        kept = self._connection.kept
        try:
            response, answer = self._exchange(method, target, sent, asked)
        except Unreachable:
            if not kept or method != "GET":
                raise
            response, answer = self._exchange(method, target, sent, asked)  # the server had closed the idle connection
        self.stale_since = response.headers.get("X-Stale-Since")
        if response.status != fine:
            check(response.status, response.reason, answer)
        try:
            return json.loads(answer) if response.status != 204 else None, response.headers, response.status
        except ValueError as error:
            raise Unreachable(f"{self.url} did not answer with JSON: is it the address of a dkron server?") from error

    @contextmanager
    def stream(self, path: str, query: Mapping[str, str], accept: str) -> Generator[Stream]:
        """Open a streamed response on a separate connection."""
        with closing(self._connect()) as connection:
            try:
                response = connection.request("GET", self._target(path, query), {**self._headers, "Accept": accept})
                refusal = response.body.read() if response.status != 200 else b""
            except _BROKEN as error:
                raise unreachable(self.url, self._timeout, error, self._tls) from error
            check(response.status, response.reason, refusal)
            yield Stream(self, response)

    def read(self, response: Response, *, line: bool) -> bytes:
        """Return the next bytes or the next line of a response; empty at its end."""
        try:
            return response.body.readline() if line else response.body.read1(_CHUNK)
        except _BROKEN as error:
            raise unreachable(self.url, self._timeout, error) from error

    def _connect(self) -> Connection:
        return Connection(*self._address, self._timeout, tls=self._tls)

    def _target(self, path: str, query: Mapping[str, str] | None) -> str:
        return f"{self._base}{path}?{urlencode(query)}" if query else self._base + path

    def _exchange(
        self, method: str, target: str, body: bytes | None, headers: Mapping[str, str]
    ) -> tuple[Response, bytes]:
        try:
            response = self._connection.request(method, target, headers, body)
            return response, response.body.read()
        except _BROKEN as error:
            self._connection.close()
            raise unreachable(self.url, self._timeout, error, self._tls) from error


class Stream:
    """A response that is read as it arrives."""

    def __init__(self, transport: Transport, response: Response) -> None:
        self._transport = transport
        self._response = response
        self.headers: Final = response.headers

    def chunks(self) -> Iterator[bytes]:
        """Yield the body's bytes."""
        while data := self._transport.read(self._response, line=False):
            yield data

    def events(self) -> Iterator[tuple[str, str, str]]:
        """Yield server-sent events as (event, data, id), without comments and retry times."""
        parser = EventParser()
        while line := self._transport.read(self._response, line=True):
            if event := parser.feed(line):
                yield event


class EventParser:
    """Parses server-sent events line by line."""

    def __init__(self) -> None:
        self._event, self._data, self._id = "message", list[str](), ""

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
                self._event, self._data = "message", list[str]()
                return event
            case _:
                pass
        return None


def check(status: int, reason: str | None, body: bytes) -> None:
    """Raise the error for a response, unless its status is 2xx."""
    if 200 <= status < 300:
        return
    try:
        problem: Any = json.loads(body)
    except ValueError:
        problem = body.decode(errors="replace").strip() if len(body) <= _LONGEST_TEXT else ""
    if not isinstance(problem, dict):  # an error from a proxy
        problem = {"detail": str(problem)}
    said: dict[str, Any] = problem
    errors = tuple(FieldError(str(e.get("field", "")), str(e.get("message", ""))) for e in said.get("errors") or ())
    title = str(said.get("title") or f"{status} {reason}")
    raise REFUSALS.get(status, Refused)(status, title, str(said.get("detail") or ""), errors)
