"""The error of deliveries, and delivery by HTTP."""

from __future__ import annotations

import os
from collections.abc import AsyncIterable, Iterable, Mapping, Sequence
from typing import Final

import aiohttp

from dkronpy import __version__
from dkronpy.notify.message import one_line

# ---- The error of everything that sends messages.

_PIECE: Final = 6
"""An answer with this many characters in common with a secret may be quoting it."""


class NotSent(Exception):
    """Why a message could not be sent, and what to do about it. Never contains a secret."""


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
"""Bytes of an answer to read."""


class Unreachable(NotSent):
    """There is no connection, so another server may work."""


async def send(
    method: str,
    url: str,
    body: bytes | AsyncIterable[bytes],
    where: str,
    *,
    headers: Mapping[str, str] = _JSON,
    login: tuple[str, str] | None = None,
    secrets: Sequence[str] = (),
) -> None:
    """Send JSON, or what `headers` say, and expect a status of 2xx. `where` names the receiver in errors, which never
    contain `secrets`. Raises NotSent."""
    if login:
        headers = {**headers, "Authorization": aiohttp.encode_basic_auth(*login, encoding="utf-8")}
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT, sock_read=READ)
    session = aiohttp.ClientSession(
        headers=_AGENT, timeout=timeout, cookie_jar=aiohttp.DummyCookieJar(), trust_env=True
    )
    try:
        async with (
            session,
            session.request(
                method,
                url,
                data=body,
                headers=headers,
                allow_redirects=False,
                skip_auto_headers=["Content-Type"],
            ) as response,
        ):
            answer = (await response.content.read(_ANSWER)).decode(errors="replace")
    except TimeoutError:
        raise Unreachable(f"{where} does not answer") from None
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
        raise NotSent(f"{where} answered {response.status}{_advice(response.status)}{quoted(answer, secrets)}")


def _advice(status: int) -> str:
    if 300 <= status < 400:
        return ", but redirects are not followed: use the URL to which it redirects"
    return ": check its URL and headers" if status in (401, 403, 404, 405, 410) else ""
