"""The error of deliveries, and delivery by HTTP."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import AsyncIterable, Iterable, Mapping, Sequence
from typing import Any, Final, TypeVar
from urllib.parse import urlsplit

import aiohttp
import msgspec

from dkronpy import __version__
from dkronpy.util.net.proxies import PROXY_ERRORS, by_proxy, proxy_problem
from dkronpy.util.net.requests import LONGEST_HEADER, as_written
from dkronpy.util.plain_text import one_line
from dkronpy.util.tls.outgoing import https_context

# ---- The error of everything that sends messages.

_PIECE: Final = 6
"""An answer with this many characters in common with a secret may be quoting it."""


class NotSent(Exception):
    """Why a message could not be sent, and what to do about it. Never contains a secret."""


class Undeliverable(NotSent):
    """The receiver rejects the message for good, so it must not be sent again."""


def quoted(answer: str, secrets: Iterable[str], limit: int = 200) -> str:
    """Return `: ANSWER` to add what a service answered to an error, or an empty text if the answer may repeat a part of
    a secret."""
    text = one_line(answer, limit)
    folded = answer.lower()
    for secret in secrets:
        pieces = {secret[start : start + _PIECE].lower() for start in range(max(len(secret) - _PIECE, 0) + 1)} - {""}
        if any(piece in folded for piece in pieces):
            return ""
    return f": {text}" if text else ""


# ---- Sends HTTP requests: web hooks, reports and processors.

CONNECT, READ = 10.0, 30.0
"""Seconds to wait for a connection, and for the next part of an answer."""
_JSON: Final = {"Content-Type": "application/json"}
_AGENT: Final = {"User-Agent": f"dkron/{__version__}"}
_ANSWER: Final = 2000
"""Bytes of an answer to read, unless it is what the request asks for."""
_CONTENT: Final = 1 << 20
"""The most bytes of such an answer."""


class Unreachable(NotSent):
    """There is no connection, so another server may work."""


class Refused(NotSent):
    """The answer has another status than 2xx. `retry_after` is the seconds to wait, if the receiver says so."""

    def __init__(self, text: str, retry_after: float | None) -> None:
        super().__init__(text)
        self.retry_after = retry_after


async def send(
    method: str,
    url: str,
    body: bytes | AsyncIterable[bytes],
    where: str,
    *,
    headers: Mapping[str, str] = _JSON,
    login: tuple[str, str] | None = None,
    secrets: Sequence[str] = (),
    read: bool = False,
) -> bytes:
    """Send JSON, or what `headers` say, and expect a status of 2xx. `where` names the receiver in errors, which never
    contain `secrets`. Return the answer: with `read` all of it, or else its first part. Raises NotSent."""
    if login:
        headers = {**headers, "Authorization": aiohttp.encode_basic_auth(*login, encoding="utf-8")}
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT, sock_read=READ)
    session = aiohttp.ClientSession(
        headers=_AGENT,
        timeout=timeout,
        cookie_jar=aiohttp.DummyCookieJar(),
        middlewares=(by_proxy,),
        max_field_size=LONGEST_HEADER,
        connector=aiohttp.TCPConnector(ssl=https_context()),
    )
    try:
        async with (
            session,
            session.request(
                method,
                as_written(url),
                data=body,
                headers=headers,
                allow_redirects=False,
                skip_auto_headers=["Content-Type"],
            ) as response,
        ):
            answer = await response.content.read(_ANSWER)
            while read and (more := await response.content.read(_CONTENT - len(answer))):
                answer += more
    except TimeoutError:
        raise Unreachable(f"{where} does not answer") from None
    except PROXY_ERRORS as error:
        raise Unreachable(f"{where} can't be reached: {proxy_problem(error)}") from None
    except aiohttp.ClientConnectorCertificateError:
        raise NotSent(f"{where} has a certificate that is not valid here") from None
    except aiohttp.ClientConnectorSSLError:
        raise NotSent(f"{where} does not speak TLS: check whether its URL begins with http:// or https://") from None
    except aiohttp.ClientConnectorError as error:
        number = error.os_error.errno or 0
        reason = os.strerror(number) if number > 0 else "its name is unknown"
        raise Unreachable(f"{where} can't be reached ({reason}): check its URL") from None
    except (aiohttp.ClientError, OSError, ValueError) as error:  # their texts may have the URL
        raise NotSent(f"{where} can't be called ({type(error).__name__}): check its URL and headers") from None
    if not 200 <= response.status < 300:
        why = quoted(answer[:_ANSWER].decode(errors="replace"), secrets)
        wait = response.headers.get("Retry-After", "")
        seconds = float(wait) if response.status == 429 and re.fullmatch(r"[0-9]+(\.[0-9]+)?", wait) else None
        raise Refused(f"{where} answered {response.status}{_advice(response.status)}{why}", seconds)
    return answer


def _advice(status: int) -> str:
    if 300 <= status < 400:
        return ", but redirects are not followed: use the URL to which it redirects"
    return ": check its URL and headers" if status in (401, 403, 404, 405, 410) else ""


# ---- Speaks JSON with a service that has a name, and waits if the service asks for it.

Json = dict[str, Any]
_Answer = TypeVar("_Answer")

_WAITS, _LONGEST_WAIT = 2, 10.0
"""How often a request waits after a 429, and for how many seconds at most. Otherwise the attempt fails."""
_WEB_PAGE: Final = re.compile(rb"\s*<(?:!doctype html|html)", re.IGNORECASE)
"""No service confirms a message like this, but its web site or a proxy's sign-in may, with the status 200."""


def size(body: Json) -> int:
    """Return how many bytes `post` sends."""
    return len(msgspec.json.encode(body))


async def post(url: str, body: object, service: str, *, authorization: str = "", secrets: Sequence[str] = ()) -> bytes:
    """Send JSON, and return the answer. Raises NotSent."""
    return await _call("POST", url, msgspec.json.encode(body), service, authorization, secrets)


async def get(url: str, service: str, *, authorization: str = "", secrets: Sequence[str] = ()) -> bytes:
    """Raises NotSent."""
    return await _call("GET", url, b"", service, authorization, secrets)


def decoded(answer: bytes, type: type[_Answer], service: str) -> _Answer:
    """Raises NotSent."""
    try:
        return msgspec.json.decode(answer, type=type)
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise NotSent(f"the server does not answer as {service} does: check its URL") from None


async def _call(method: str, url: str, body: bytes, service: str, authorization: str, secrets: Sequence[str]) -> bytes:
    """Without `secrets`, they are in the URL: services put their token at the end of the path, or into the query."""
    parts = urlsplit(url)
    where = f"{service} at {parts.netloc.rpartition('@')[2]}"
    secrets = [*(secrets or (parts.path.rstrip("/").rpartition("/")[2], parts.query)), parts.password or ""]
    headers = {**_JSON, "Authorization": authorization} if authorization else _JSON
    waits = 0
    while True:
        try:
            answer = await send(method, url, body, where, headers=headers, secrets=secrets, read=True)
        except Refused as error:
            if error.retry_after is None or error.retry_after > _LONGEST_WAIT or waits == _WAITS:
                raise
            waits += 1
            await asyncio.sleep(error.retry_after)
            continue
        if _WEB_PAGE.match(answer):
            raise NotSent(f"{where} answered with a web page: check its URL, and that no sign-in is in front of it")
        return answer
