"""Sends the HTTP requests of alerts, reports and output processors, and defines the errors of all deliveries."""

import asyncio
import os
import re
from collections.abc import AsyncIterable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Any, Final
from urllib.parse import urlsplit

import aiohttp
import msgspec

from dkronpy import __version__
from dkronpy.util.net.proxies import PROXY_ERRORS, explain_proxy_error, proxy_middleware
from dkronpy.util.net.requests import MAX_HEADER_BYTES, verbatim_url
from dkronpy.util.plain_text import to_single_line
from dkronpy.util.tls.outgoing import https_context, preload_https_context

# ---- Errors.

_SECRET_MATCH_CHARS: Final = 6
"""A response that shares this many consecutive characters with a secret may be quoting the secret."""


class DeliveryError(Exception):
    """A message could not be sent. The error says why and what to do, and never contains a secret."""

    retry_after: float | None = None
    """The seconds that must pass before the next attempt, if the receiver has asked for that."""


class PermanentDeliveryError(DeliveryError):
    """The receiver has permanently rejected the message, so it must not be sent again."""


def quote_response(content: str, secrets: Iterable[str], limit: int = 200) -> str:
    """Return `: RESPONSE` for appending to an error, or "" if the response may contain a part of a secret."""
    text = to_single_line(content, limit)
    folded = content.lower()
    for secret in secrets:
        starts = range(max(len(secret) - _SECRET_MATCH_CHARS, 0) + 1)
        pieces = {secret[start : start + _SECRET_MATCH_CHARS].lower() for start in starts} - {""}
        if any(piece in folded for piece in pieces):
            return ""
    return f": {text}" if text else ""


# ---- Plain requests.

CONNECT_TIMEOUT_SECONDS: Final = 10.0
READ_TIMEOUT_SECONDS: Final = 30.0
_KEEPALIVE_SECONDS: Final = 1.0
"""This is shorter than the idle timeouts of web servers, so that none closes a connection while a request is sent."""
_JSON_HEADERS: Final = {"Content-Type": "application/json"}
_RESPONSE_PREVIEW_BYTES: Final = 2000
_MAX_RESPONSE_BYTES: Final = 1 << 20
MAX_RETRY_AFTER_SECONDS: Final = 3600.0
INVALID_REQUEST_STATUSES: Final = (400, 413, 422)


class ReceiverUnreachableError(DeliveryError):
    """The connection failed or timed out, so another server of the receiver may be worth trying."""


class ReceiverStatusError(DeliveryError):
    """The response's status is not 2xx."""

    def __init__(self, text: str, retry_after: float | None) -> None:
        super().__init__(text)
        self.retry_after = retry_after


class InvalidRequestError(ReceiverStatusError, PermanentDeliveryError):
    """The receiver calls the request invalid, so it would refuse the same request again."""


def create_session() -> aiohttp.ClientSession:
    """Return a session for `send_request`, which reuses connections. The caller must close it."""
    return aiohttp.ClientSession(
        headers={"User-Agent": f"dkron/{__version__}"},
        skip_auto_headers=["Content-Type"],
        timeout=aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_TIMEOUT_SECONDS, sock_read=READ_TIMEOUT_SECONDS),
        cookie_jar=aiohttp.DummyCookieJar(),
        middlewares=(proxy_middleware,),
        max_field_size=MAX_HEADER_BYTES,
        connector=aiohttp.TCPConnector(ssl=https_context(), limit=0, keepalive_timeout=_KEEPALIVE_SECONDS),
    )


async def send_request(
    method: str,
    url: str,
    body: bytes | AsyncIterable[bytes],
    receiver: str,
    *,
    headers: Mapping[str, str] = _JSON_HEADERS,
    login: tuple[str, str] | None = None,
    secrets: Sequence[str] = (),
    read: bool = False,
    session: aiohttp.ClientSession | None = None,
) -> bytes:
    """Send a request and return the response body: up to 1 MiB with `read`, otherwise only its beginning.

    Raises DeliveryError unless the status is 2xx. Errors name the `receiver`, and never contain `secrets`."""
    if login:
        headers = {**headers, "Authorization": aiohttp.encode_basic_auth(*login, encoding="utf-8")}
    await preload_https_context()
    try:
        async with (
            create_session() if session is None else nullcontext(session) as client,
            client.request(method, verbatim_url(url), data=body, headers=headers, allow_redirects=False) as response,
        ):
            content = await response.content.read(_RESPONSE_PREVIEW_BYTES)
            while read and (more := await response.content.read(_MAX_RESPONSE_BYTES - len(content))):
                content += more
    except TimeoutError:
        raise ReceiverUnreachableError(f"{receiver} does not answer") from None
    except PROXY_ERRORS as error:
        raise ReceiverUnreachableError(f"{receiver} can't be reached: {explain_proxy_error(error)}") from None
    except aiohttp.ClientConnectorCertificateError:
        raise DeliveryError(f"{receiver} has a certificate that is not valid here") from None
    except aiohttp.ClientConnectorSSLError:
        fix = "check whether its URL begins with http:// or https://"
        raise DeliveryError(f"{receiver} does not speak TLS: {fix}") from None
    except aiohttp.ClientConnectorError as error:
        number = error.os_error.errno or 0
        reason = os.strerror(number) if number > 0 else "its name is unknown"
        raise ReceiverUnreachableError(f"{receiver} can't be reached ({reason}): check its URL") from None
    except (aiohttp.ClientError, OSError, ValueError) as error:  # their messages may contain the secret URL
        raise DeliveryError(f"{receiver} can't be called ({type(error).__name__}): check its URL and headers") from None
    if not 200 <= response.status < 300:
        why = quote_response(content[:_RESPONSE_PREVIEW_BYTES].decode(errors="replace"), secrets)
        seconds = parse_retry_after(response.headers.get("Retry-After", ""), datetime.now(UTC))
        is_invalid = response.status in INVALID_REQUEST_STATUSES and seconds is None
        text = f"{receiver} answered {response.status}{_status_advice(response.status)}{why}"
        raise (InvalidRequestError if is_invalid else ReceiverStatusError)(text, seconds)
    return content


def parse_retry_after(header: str, now: datetime) -> float | None:
    """Return the seconds to wait, at most an hour, or None. RFC 9110 (10.2.3) allows seconds or a date."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", header):
        return min(float(header), MAX_RETRY_AFTER_SECONDS)
    try:
        date = parsedate_to_datetime(header)
    except ValueError, OverflowError:
        return None
    seconds = (date.replace(tzinfo=date.tzinfo or UTC) - now).total_seconds()
    return min(max(seconds, 0.0), MAX_RETRY_AFTER_SECONDS)


def _status_advice(status: int) -> str:
    if 300 <= status < 400:
        return ", but redirects are not followed: use the URL to which it redirects"
    return ": check its URL and headers" if status in (401, 403, 404, 405, 410) else ""


# ---- JSON APIs of chat and paging services, with retries when they ask for a short wait.

Json = dict[str, Any]

_MAX_RETRIES: Final = 2
_MAX_SHORT_WAIT_SECONDS: Final = 10.0
_WEB_PAGE_PATTERN: Final = re.compile(rb"\s*<(?:!doctype html|html)", re.IGNORECASE)
"""A service's web site or a proxy's sign-in page may respond with status 200, although nothing was delivered."""


async def post(url: str, body: object, service: str, *, authorization: str = "", secrets: Sequence[str] = ()) -> bytes:
    """Send JSON, and return the response body. Raises DeliveryError."""
    return await _call("POST", url, msgspec.json.encode(body), service, authorization, secrets)


async def get(url: str, service: str, *, authorization: str = "", secrets: Sequence[str] = ()) -> bytes:
    return await _call("GET", url, b"", service, authorization, secrets)


def decode_response[Response](content: bytes, type: type[Response], service: str) -> Response:
    try:
        return msgspec.json.decode(content, type=type)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise DeliveryError(f"the server does not answer as {service} does: check its URL") from None


async def _call(method: str, url: str, body: bytes, service: str, authorization: str, secrets: Sequence[str]) -> bytes:
    parts = urlsplit(url)
    receiver = f"{service} at {parts.netloc.rpartition('@')[2]}"
    # By default, the URL is the secret: services put their token at the end of the path, or into the query.
    secrets = [*(secrets or (parts.path.rstrip("/").rpartition("/")[2], parts.query)), parts.password or ""]
    headers = {**_JSON_HEADERS, "Authorization": authorization} if authorization else _JSON_HEADERS
    retries = 0
    while True:
        try:
            content = await send_request(method, url, body, receiver, headers=headers, secrets=secrets, read=True)
        except ReceiverStatusError as error:
            if error.retry_after is None or error.retry_after > _MAX_SHORT_WAIT_SECONDS or retries == _MAX_RETRIES:
                raise
            retries += 1
            await asyncio.sleep(error.retry_after)
            continue
        if _WEB_PAGE_PATTERN.match(content):
            fix = "check its URL, and that no sign-in is in front of it"
            raise DeliveryError(f"{receiver} answered with a web page: {fix}")
        return content
