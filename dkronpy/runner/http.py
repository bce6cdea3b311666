"""Runs jobs of the `http` executor inside the runner's process: sends the request and checks the response."""

from __future__ import annotations

import asyncio
import logging
import math
import re
import ssl
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import lru_cache
from types import SimpleNamespace
from typing import Final, NamedTuple

import aiohttp
import msgspec
from aiohttp.http import HttpProcessingError

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.values.units import format_duration
from dkronpy.runner.http_progress import RequestProgress, create_tracked_socket, describe_connect_error
from dkronpy.runner.system.pattern_search import MAX_SEARCH_SECONDS, PatternSearcher
from dkronpy.util.files.text import file_version
from dkronpy.util.net.proxies import proxy_middleware
from dkronpy.util.net.requests import MAX_HEADER_BYTES, verbatim_url, verbatim_url_middleware
from dkronpy.util.threads import DaemonThreadPool
from dkronpy.util.tls.outgoing import TlsFiles, client_context, https_context

log = logging.getLogger(__name__)

_MAX_SEARCHED_BYTES: Final = 4 << 20  # The job's option `expectBody` only sees this much of the body.
_MAX_URL_CHARS: Final = 120
_TLS_FILE_THREADS: Final = DaemonThreadPool("the files for TLS", 100)


class HttpOutcome(NamedTuple):
    """How the request ended. `note` is added to the output if there was no complete response."""

    state: ExecutionState
    error: str = ""
    note: str = ""
    connect_error: str = ""
    """Why no connection could be made (see `describe_connect_error`), or "" if one was made."""


class HttpJobClient:
    """Sends requests over one pool of connections, which the first request creates."""

    def __init__(self) -> None:
        self._session: aiohttp.ClientSession | None = None
        self._searcher = PatternSearcher()

    async def run(self, config: HttpConfig, write: Callable[[bytes], None], piece_bytes: int = 1 << 16) -> HttpOutcome:
        """Send the request, and pass the body of the response to `write`, in pieces of at most `piece_bytes`."""
        progress = RequestProgress()
        timeout = asyncio.timeout(config.timeout / 1e9 or None)
        stall: list[str] = []
        # The timeout closes the connection. This timer fires just before that, and records how far the request got.
        loop = asyncio.get_running_loop()
        timer = loop.call_at(timeout.when() or math.inf, lambda: stall.extend(progress.describe_stall()))
        try:
            async with timeout:
                status, body = await self._exchange(config, progress, write, piece_bytes)
        except (aiohttp.ClientError, HttpProcessingError, OSError, ValueError) as error:
            if timeout.expired():
                phase, connect_error = stall
                text = f"no complete response within {format_duration(config.timeout)}: {phase}"
                return HttpOutcome(ExecutionState.TIMED_OUT, text, text, connect_error)
            url = _shorten_url(config.display_url or config.url)
            text = f"{config.method} {url}: {progress.describe_failure(error)}"
            return HttpOutcome(ExecutionState.FAILED, text, text, describe_connect_error(error))
        finally:
            timer.cancel()
        problem = await self._check_response(config, progress.name_responder("the server"), status, body)
        return HttpOutcome(ExecutionState.FAILED if problem else ExecutionState.SUCCESS, problem)

    async def _exchange(
        self, config: HttpConfig, progress: RequestProgress, write: Callable[[bytes], None], piece_bytes: int
    ) -> tuple[int, bytearray]:
        """Return the status, and as much of the body as `expectBody` needs."""
        body = bytearray()
        proxy = () if config.bypass_proxy else (proxy_middleware,)
        async with self._get_session().request(
            config.method,
            verbatim_url(config.url),
            headers=_build_headers(config),
            data=config.body.encode() or None,
            ssl=await _get_tls_context(config),
            middlewares=(verbatim_url_middleware, *proxy, progress.track),
            trace_request_ctx={"progress": progress},
        ) as response:
            if config.debug:
                url = config.display_url or config.url
                log.info("%s %s answered %d: %s", config.method, url, response.status, dict(response.headers))
            with _fail_on_invalid_chunk(response):
                async for chunk in response.content.iter_chunked(piece_bytes):
                    write(chunk)
                    if config.body_pattern is not None and len(body) < _MAX_SEARCHED_BYTES:
                        body += chunk
                    if len(chunk) == piece_bytes:
                        await asyncio.sleep(0)  # Reading buffered bytes gives no other task a turn.
        return response.status, body

    async def _check_response(self, config: HttpConfig, sender: str, status: int, body: bytearray) -> str:
        """Explain why the response isn't the expected one. Returns an empty string if it is."""
        if not (status in config.success_codes if config.success_codes else 200 <= status <= 299):
            expected = ", ".join(map(str, config.success_codes)) or "2xx"
            return f"{sender} answered {status}, expected {expected}"
        if config.body_pattern is None:
            return ""
        try:
            matches = await self._searcher.search(config.body_pattern, bytes(body))
        except OSError as error:
            return f"the search for expectBody has failed: {error}"
        if matches is None:
            return f"expectBody took longer than {MAX_SEARCH_SECONDS} s to match: use a simpler pattern"
        return "" if matches else f"the body does not match {config.body_pattern.pattern!r}"

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    def _get_session(self) -> aiohttp.ClientSession:
        if self._session is None:
            trace = aiohttp.TraceConfig()
            trace.on_request_headers_sent.append(_on_headers_sent)
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=0, socket_factory=create_tracked_socket),
                cookie_jar=aiohttp.DummyCookieJar(),
                timeout=aiohttp.ClientTimeout(),
                max_line_size=MAX_HEADER_BYTES,
                max_field_size=MAX_HEADER_BYTES,
                requote_redirect_url=False,
                trace_configs=[trace],
            )
        return self._session


async def _on_headers_sent(_session: aiohttp.ClientSession, context: SimpleNamespace, _headers: object) -> None:
    context.trace_request_ctx["progress"].headers_sent = True


@contextmanager
def _fail_on_invalid_chunk(response: aiohttp.ClientResponse) -> Generator[None]:
    """Fail the reader of the body when aiohttp closes the connection after an invalid chunk. Otherwise it hangs."""
    protocol = response.connection and response.connection.protocol
    if protocol is None or (closed := protocol.closed) is None:
        yield
        return

    def fail_reader(_: object) -> None:
        if isinstance(error := protocol.exception(), HttpProcessingError) and not response.content.is_eof():
            response.content.set_exception(error)

    # Retrieving the exception keeps asyncio from logging it. A pooled connection needs that callback only once.
    closed.remove_done_callback(asyncio.Future.exception)
    closed.add_done_callback(asyncio.Future.exception)
    closed.add_done_callback(fail_reader)
    try:
        yield
    finally:
        closed.remove_done_callback(fail_reader)


def _build_headers(config: HttpConfig) -> tuple[tuple[str, str], ...]:
    """Return the job's headers. Add a missing Content-Type for a JSON object or list, because many servers need it."""
    if any(name.lower() == "content-type" for name, _ in config.headers):
        return config.headers
    try:
        msgspec.json.decode(config.body, type=dict[str, msgspec.Raw] | list[msgspec.Raw])
    except (msgspec.DecodeError, RecursionError):
        return config.headers
    return (*config.headers, ("Content-Type", "application/json"))


def _shorten_url(url: str) -> str:
    """Return the URL without its login, and short enough to leave room for the reason in an error."""
    shown = re.sub(r"//[^/?#]*@", "//", url, count=1)
    return shown if len(shown) <= _MAX_URL_CHARS else f"{shown[:_MAX_URL_CHARS]}…"


async def _get_tls_context(config: HttpConfig) -> ssl.SSLContext:
    """Return the TLS context with the job's authorities and client certificate. Raises if a file is unusable."""
    paths = (config.certificate, config.key, config.authorities)
    if config.verify and not (any(paths) or config.authorities_pem):
        return https_context()
    # The files may be on a network drive that hangs, so they are read in a thread.
    return await _TLS_FILE_THREADS.run_shared(_current_tls_context, config.verify, config.authorities_pem, paths)


def _current_tls_context(verify: bool, pem: str, paths: tuple[str, str, str]) -> ssl.SSLContext:
    # The versions are part of the cache key, so that a renewed certificate is loaded.
    versions = tuple(file_version(path) if path else None for path in paths)
    return _cached_tls_context(verify, pem, paths, versions)


@lru_cache(maxsize=64)
def _cached_tls_context(verify: bool, pem: str, paths: tuple[str, str, str], _versions: object) -> ssl.SSLContext:
    """Return the same context for the same files, because aiohttp pools connections by context."""
    certificate, key, authorities = paths
    context = client_context("the server", TlsFiles(authorities or None, certificate or None, key or None), pem)
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context
