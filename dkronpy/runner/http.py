"""The `http` executor: sends a request and checks the response."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import ssl
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import FrameType, SimpleNamespace
from typing import Final, NamedTuple

import aiohttp
from yarl import URL

from dkronpy.model.execution import State
from dkronpy.model.go_pattern import Pattern
from dkronpy.model.http import HttpConfig
from dkronpy.model.units import format_duration
from dkronpy.tls.outgoing import default_context, https_context

log = logging.getLogger(__name__)

_SEARCHED: Final = 4 << 20  # bytes of the body that `expectBody` is matched against
_MATCH_TIMEOUT: Final = 0.5  # seconds


class Outcome(NamedTuple):
    """How the request ended. `note` is added to the output if there was no complete response."""

    state: State
    error: str = ""
    note: str = ""
    unreached: str = ""
    """Why there was no connection, in the words of `unconnected`; empty if there was one."""


class HttpClient:
    """Sends requests over one pool of connections, which the first request creates."""

    def __init__(self) -> None:
        self._session: aiohttp.ClientSession | None = None

    async def run(self, config: HttpConfig, write: Callable[[bytes], None]) -> Outcome:
        """Send the request, and pass the body of the response to `write`.

        `expectBody` is matched against the first 4 MiB of the body.
        """
        body, sent = bytearray(), asyncio.Event()
        try:
            async with self._open().request(
                config.method,
                config.url,
                headers=config.headers,
                data=config.body.encode() or None,
                timeout=aiohttp.ClientTimeout(total=config.timeout / 1e9 or None),
                ssl=_tls(config),
                trace_request_ctx={"sent": sent},
            ) as response:
                if config.debug:
                    headers = dict(response.headers)
                    log.info("%s %s answered %d: %s", config.method, config.url, response.status, headers)
                async for chunk in response.content.iter_any():
                    write(chunk)
                    if config.pattern is not None and len(body) < _SEARCHED:
                        body += chunk
        except TimeoutError:
            error = f"no complete response within {format_duration(config.timeout)}"
            return Outcome(State.TIMED_OUT, error, error, "" if sent.is_set() else _unanswered(config.url))
        except (aiohttp.ClientError, OSError, ValueError) as error:
            request, detail = f"{config.method} {config.url}: ", str(error) or type(error).__name__
            unreached = unconnected(error)
            return Outcome(State.FAILED, request + detail, request + (unreached or detail), unreached)
        problem = _problem(config, response.status, body)
        return Outcome(State.FAILED if problem else State.SUCCESS, problem)

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    def _open(self) -> aiohttp.ClientSession:
        if self._session is None:
            trace = aiohttp.TraceConfig()
            trace.on_request_headers_sent.append(_note_sent)
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=0), cookie_jar=aiohttp.DummyCookieJar(), trace_configs=[trace]
            )
        return self._session


async def _note_sent(_session: aiohttp.ClientSession, context: SimpleNamespace, _headers: object) -> None:
    context.trace_request_ctx["sent"].set()


def _unanswered(url: str) -> str:
    """Describe a connection that did not come about in time."""
    address = URL(url)
    return f"no connection to {address.host_subcomponent}:{address.port}: Connection timed out"


def unconnected(error: Exception) -> str:
    """Describe a failure to connect in the usual words. Returns an empty string for other errors."""
    if not isinstance(error, aiohttp.ClientConnectorError) or isinstance(error, aiohttp.ClientSSLError):
        return ""
    number = error.os_error.errno or 0
    reason = os.strerror(number) if number > 0 else error.os_error.strerror  # negative: the name can't be resolved
    return f"no connection to {error.host}:{error.port}: {reason}"


def _problem(config: HttpConfig, status: int, body: bytearray) -> str:
    """Explain why the response isn't the expected one. Returns an empty string if it is."""
    if not (status in config.codes if config.codes else 200 <= status <= 299):
        wanted = ", ".join(map(str, config.codes)) or "2xx"
        return f"the server answered {status}, expected {wanted}"
    if config.pattern is not None:
        matches = _search(config.pattern, body.decode(errors="replace"))
        if matches is None:
            return f"expectBody took longer than {_MATCH_TIMEOUT} s to match: use a simpler pattern"
        if not matches:
            return f"the body does not match {config.pattern.pattern!r}"
    return ""


def _search(pattern: Pattern, text: str) -> bool | None:
    """Search for the pattern. Returns None after a timeout: some patterns never finish, and block the event loop."""

    def give_up(_signum: int, _frame: FrameType | None) -> None:
        raise TimeoutError

    before = signal.signal(signal.SIGALRM, give_up)  # `re` checks for signals while it searches
    try:
        signal.setitimer(signal.ITIMER_REAL, _MATCH_TIMEOUT)
        matches = pattern.search(text) is not None
        signal.setitimer(signal.ITIMER_REAL, 0)
        return matches
    except TimeoutError:
        return None
    finally:
        signal.signal(signal.SIGALRM, before)


def _tls(config: HttpConfig) -> ssl.SSLContext:
    """Return how to verify the server's certificate and which client certificate to use.

    Raises: OSError, ssl.SSLError.
    """
    paths = (config.certificate, config.key, config.authorities)
    if config.verify and not any(paths):
        return https_context()
    changed = tuple(Path(path).stat().st_mtime_ns if path else 0 for path in paths)
    return _tls_context(config.verify, *paths, changed)


@lru_cache(maxsize=64)
def _tls_context(
    verify: bool, certificate: str, key: str, authorities: str, _changed: tuple[int, ...]
) -> ssl.SSLContext:
    """Return the same context for the same files, because aiohttp pools connections by context."""
    context = default_context(authorities or None)
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate, key or None)
    return context
