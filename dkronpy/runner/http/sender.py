"""Sends the request of an `http` job, follows redirects, and checks the response."""

import asyncio
import logging
import math
import os
import re
import ssl
import zlib
from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from typing import Final

import aiohttp

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.model.runs.variables import TRACE_VARIABLE
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.webhooks import JOB_CREATED_VARIABLE, build_webhook_id
from dkronpy.core.values.go_pattern import Pattern
from dkronpy.core.values.units import format_duration
from dkronpy.runner.http.body import read_body
from dkronpy.runner.http.connector import WatchingConnector
from dkronpy.runner.http.deadlines import Deadlines
from dkronpy.runner.http.outcome import HttpOutcome
from dkronpy.runner.http.progress import RequestProgress, describe_connect_error
from dkronpy.runner.http.redirects import REDIRECT_CODES, follow_redirect, keep_cookies, refuse_login_page
from dkronpy.runner.http.request import build_request
from dkronpy.runner.secret_values import SecretMask
from dkronpy.runner.spool import format_note
from dkronpy.runner.system.pattern_search import MAX_SEARCH_SECONDS, PatternSearcher
from dkronpy.util.files.text import file_version
from dkronpy.util.net.proxies import route_through_proxy
from dkronpy.util.net.requests import MAX_HEADER_BYTES
from dkronpy.util.threads import DaemonThreadPool
from dkronpy.util.tls.outgoing import TlsFiles, client_context, https_context

log = logging.getLogger(__name__)

_MAX_SEARCHED_BYTES: Final = 4 << 20  # The job's option `expectBody` only sees this much of the body.
_MAX_URL_CHARS: Final = 120
_MAX_REQUESTS: Final = 10
_MAX_HEADER_LINES: Final = 1000
_MAX_TLS_CONTEXTS: Final = 64  # With the system's authorities, each takes 1 MB.
_CALL_ERRORS: Final = (aiohttp.ClientError, aiohttp.http.HttpProcessingError, zlib.error, OSError, ValueError)
_TLS_FILE_THREADS: Final = DaemonThreadPool("the files for TLS", 100)


class _RequestFailedError(Exception):
    """Carries its cause past aiohttp, which would send a GET again although the server may have done its work."""


class HttpSender:
    """Sends requests through one session. Its idle connections take at most `max_descriptors`."""

    def __init__(self, max_descriptors: int) -> None:
        self._max_descriptors = max_descriptors
        self._session: aiohttp.ClientSession | None = None
        self._environment: Mapping[str, str] = {}
        self._deadlines = Deadlines()
        self._searcher = PatternSearcher()

    async def call(
        self, dispatch: Dispatch, config: HttpConfig, write: Callable[[bytes], None], piece_bytes: int
    ) -> HttpOutcome:
        """Make the call, and pass the body of the response to `write`, in pieces of at most `piece_bytes`."""
        progress = RequestProgress()
        task = asyncio.current_task()
        assert task is not None, "a coroutine runs in a task"
        stall: list[str] = []

        def time_out() -> None:
            stall.extend(progress.describe_stall())  # This comes first, because the timeout closes the connection.
            task.cancel()

        timeout = config.timeout / 1e9 or math.inf
        self._deadlines.add(timeout, time_out)
        try:
            status, body = await self._exchange(dispatch, config, progress, write, piece_bytes)
        except (asyncio.CancelledError, _RequestFailedError, *_CALL_ERRORS) as error:
            if stall and not task.uncancel():  # A further cancellation is a kill, which takes precedence.
                phase, connect_error = stall
                text = f"no complete response within {format_duration(config.timeout)}: {phase}"
                return HttpOutcome(ExecutionState.TIMED_OUT, text, text, connect_error)
            if isinstance(error, asyncio.CancelledError):
                raise
            cause = error.__cause__ if isinstance(error, _RequestFailedError) and error.__cause__ else error
            url = _shorten_url(config.display_url or config.url)
            text = f"{config.method} {url}: {progress.describe_failure(cause)}"
            return HttpOutcome(ExecutionState.FAILED, text, text, describe_connect_error(cause))
        finally:
            self._deadlines.discard(timeout, time_out)
        problem = _check_status(config, progress, status)
        if not problem and config.body_pattern is not None:
            problem = await self._check_body(config.body_pattern, body)
        return HttpOutcome(ExecutionState.FAILED if problem else ExecutionState.SUCCESS, problem)

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    def _open_session(self) -> aiohttp.ClientSession:
        self._environment = dict(os.environ)  # Each call looks for a proxy, and `os.environ` is slow to find none.
        self._session = aiohttp.ClientSession(
            connector=WatchingConnector(self._max_descriptors),
            cookie_jar=aiohttp.DummyCookieJar(),  # The jobs of all teams share the session.
            timeout=aiohttp.ClientTimeout(),
            auto_decompress=False,
            max_line_size=MAX_HEADER_BYTES,
            max_field_size=MAX_HEADER_BYTES,
            max_headers=_MAX_HEADER_LINES,
        )
        return self._session

    async def _exchange(
        self,
        dispatch: Dispatch,
        config: HttpConfig,
        progress: RequestProgress,
        write: Callable[[bytes], None],
        piece_bytes: int,
    ) -> tuple[int, bytearray]:
        """Return the status, and as much of the body as `expectBody` needs."""
        session = self._session or self._open_session()
        tls = await _get_tls_context(config) or https_context()  # A proxy may need it, even if the server doesn't.
        webhook_id = build_webhook_id(dispatch.job, dispatch.env.get(JOB_CREATED_VARIABLE, ""), dispatch.run_id)
        request = build_request(config)
        body = bytearray()

        def keep_and_write(piece: bytes) -> None:
            write(piece)
            if config.body_pattern is not None and len(body) < _MAX_SEARCHED_BYTES:
                body.extend(piece)

        for _ in range(_MAX_REQUESTS):
            async with session.request(
                request.method,
                request.url,
                headers=request.build_headers(webhook_id, dispatch.chain_env.get(TRACE_VARIABLE, "")),
                data=request.body or None,
                skip_auto_headers=None if request.body or request.method == "GET" else ("Content-Type",),
                ssl=tls,
                allow_redirects=False,
                middlewares=(partial(_send_once, {} if config.bypass_proxy else self._environment, progress),),
            ) as response:
                progress.response = response
                status = response.status
                is_followed = status in REDIRECT_CODES and status not in config.success_codes
                if not (location := is_followed and (response.headers.get("Location") or response.headers.get("URI"))):
                    if config.debug:
                        _log_response(dispatch, config, response)
                    assert progress.connection is not None, "the connector has noted it"
                    await read_body(response, progress.connection, keep_and_write, piece_bytes)
                    refuse_login_page(config, request, response)
                    return status, body
            request, note = follow_redirect(config, keep_cookies(request, response), status, location)
            write(format_note(note))
        raise ValueError(progress.describe_redirect_loop(_MAX_REQUESTS))

    async def _check_body(self, pattern: Pattern, body: bytearray) -> str:
        """Explain why the body isn't the expected one. Returns an empty string if it is."""
        try:
            matches = await self._searcher.search(pattern, bytes(body))
        except OSError as error:
            return f"the search for expectBody has failed: {error}"
        if matches is None:
            return f"expectBody took longer than {MAX_SEARCH_SECONDS} s to match: use a simpler pattern"
        return "" if matches else f"the body does not match {pattern.pattern!r}"


async def _send_once(
    env: Mapping[str, str], progress: RequestProgress, request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    """Send a request through its proxy. Only repeat it if it has certainly not arrived, whatever its method."""
    route_through_proxy(request, env)
    while True:
        progress.begin(request)
        try:
            return await send(request)
        except aiohttp.ClientConnectionError as error:
            if progress.connection is None or not progress.connection.has_missed_request:
                raise _RequestFailedError from error


def _check_status(config: HttpConfig, progress: RequestProgress, status: int) -> str:
    """Explain why the status isn't an expected one. Returns an empty string if it is."""
    if status in config.success_codes if config.success_codes else 200 <= status <= 299:
        return ""
    expected = ", ".join(map(str, config.success_codes)) or "2xx"
    return f"{progress.name_responder('the server')} answered {status}, expected {expected}"


def _log_response(dispatch: Dispatch, config: HttpConfig, response: aiohttp.ClientResponse) -> None:
    mask = SecretMask(dispatch.secrets.values())  # A header may repeat parts of the request.
    headers = {name: mask.mask_text(value) for name, value in response.headers.items()}
    log.info("%s %s answered %d: %s", config.method, config.display_url or config.url, response.status, headers)


def _shorten_url(url: str) -> str:
    """Return the URL without its login, and short enough to leave room for the reason in an error."""
    shown = re.sub(r"//[^/?#]*@", "//", url, count=1)
    return shown if len(shown) <= _MAX_URL_CHARS else f"{shown[:_MAX_URL_CHARS]}…"


async def _get_tls_context(config: HttpConfig) -> ssl.SSLContext | None:
    """Return the TLS context with the job's authorities and client certificate, or None if the job needs no context of
    its own. Raises if a file is unusable."""
    paths = (config.certificate, config.key, config.authorities)
    if not any(paths):
        is_default = config.verify and not config.authorities_pem
        return None if is_default else _current_tls_context(config.verify, config.authorities_pem, paths)
    # The files may be on a network drive that hangs, so they are read in a thread.
    return await _TLS_FILE_THREADS.run_shared(_current_tls_context, config.verify, config.authorities_pem, paths)


def _current_tls_context(verify: bool, pem: str, paths: tuple[str, str, str]) -> ssl.SSLContext:
    # The versions are part of the cache key, so that a renewed certificate is loaded.
    versions = tuple(file_version(path) if path else None for path in paths)
    return _cached_tls_context(verify, pem, paths, versions)


@lru_cache(_MAX_TLS_CONTEXTS)
def _cached_tls_context(verify: bool, pem: str, paths: tuple[str, str, str], _versions: object) -> ssl.SSLContext:
    """Return the same context for the same files, because connections are pooled by context."""
    certificate, key, authorities = paths
    context = client_context("the server", TlsFiles(authorities or None, certificate or None, key or None), pem)
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context
