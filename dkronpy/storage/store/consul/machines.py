"""Calls to a Consul cluster. They go to one machine, and to the next one when it fails."""

from __future__ import annotations

import asyncio
import logging
import ssl
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import aiohttp
import msgspec
from aiohttp.payload import BytesPayload

from dkronpy.storage.store.connections import Failure, connect_timeout
from dkronpy.storage.store.contract import Unavailable

if TYPE_CHECKING:
    from collections.abc import Sequence, Set
    from types import SimpleNamespace

log = logging.getLogger(__name__)

PORT: Final = 8500
ROOT: Final = "dkronpy/"
"""Every key starts with this. It keeps dkronpy's keys apart from those of other users of this Consul."""
NEEDED: Final = f"the token needs write for key_prefix {ROOT!r}"
MAX_CONNECTIONS: Final = 20
"""The number of calls under way at once. Consul closes connections beyond 100 from one address
(`http_max_conns_per_client`), and several servers may share an address."""
_PROBES: Final = 5
_READING: Final = 5
"""Once the answer to a read has begun, it may take this many times longer, because it can hold very many keys."""

_REJECTED: Final = frozenset({400, 403, 404, 405, 413})
_NOTHING_DONE: Final = ("No cluster leader", "node is not the leader", "No known Consul servers")
"""Internal errors with these texts mean that Consul did nothing. After any other, the outcome is unknown."""
_FULL: Final = "no space left on device"
_THROTTLED: Final = "rate limit exceeded"
_PAUSE: Final = 0.05
"""Seconds until the first repetition of a call that exceeded a rate limit. Each further pause is twice as long."""
OLDEST: Final = (1, 0)
"""The oldest version that works."""


class CallFailed(Exception):
    """Consul did not answer a call as expected."""

    def __init__(self, failure: Failure, why: str) -> None:
        super().__init__(why)
        self.failure = failure
        self.why = why


class _Throttled(CallFailed):
    """Consul did nothing, because there are too many requests or connections."""

    def __init__(self, why: str) -> None:
        super().__init__(Failure.RETRY, why)


@dataclass(frozen=True, slots=True)
class Answer:
    """An answer whose status, usually 200, the caller accepts."""

    status: int
    body: bytes
    filtered: bool
    """Whether it lacks keys that the token may not read. Consul 1.11 and later say so of lists."""


class _Once(BytesPayload):
    """A body that aiohttp must not send twice. It would do so over a new connection if a kept one breaks, even if
    Consul has already carried out the request."""

    @property
    def consumed(self) -> bool:
        return True


class _Config(msgspec.Struct, rename="pascal"):
    version: str = ""


class _Self(msgspec.Struct, rename="pascal"):
    """The part of an agent's answer about itself that matters here."""

    config: _Config


class _NewConnection(Exception):
    """The call would need a new connection."""


class Machines:
    """Calls Consul at whichever of `addresses` (`host:port`) answers. Each try takes at most `seconds`."""

    def __init__(self, addresses: Sequence[str], *, tls: ssl.SSLContext | None, token: str, seconds: float) -> None:
        self._urls = [f"{'https' if tls else 'http'}://{address}/v1/" for address in addresses]
        self._addresses = addresses
        self._turn = 0
        self._answers = True
        """Whether the current machine has answered. True until a machine was tried."""
        self._seconds = seconds
        self._connect_timeout = connect_timeout(seconds, len(addresses))
        self._free = asyncio.Semaphore(MAX_CONNECTIONS)
        tracing = aiohttp.TraceConfig()
        tracing.on_connection_create_start.append(_on_connect)
        self._session = aiohttp.ClientSession(
            trace_configs=[tracing],
            connector=aiohttp.TCPConnector(limit=0, ssl=tls or True),
            headers={"Accept-Encoding": "identity", **({"X-Consul-Token": token} if token else {})},
            cookie_jar=aiohttp.DummyCookieJar(),
        )

    async def close(self) -> None:
        """Close every connection at once."""
        await self._session.close()

    async def write(
        self, path: str, body: bytes, *, accepted: Set[int] = frozenset({200}), first: bool = False
    ) -> Answer:
        """Send a PUT, once; with `first`, however many calls are under way. Raises CallFailed, or Unavailable if no
        machine could be reached."""
        call = self._call_any if first else self._call
        return await call("PUT", path, body, accepted, repeat=False)

    async def read(self, path: str, body: bytes, *, accepted: Set[int] = frozenset({200})) -> Answer:
        """Send a PUT that changes nothing. Raises CallFailed, or Unavailable if no machine answers."""
        return await self._call("PUT", path, body, accepted, repeat=True)

    async def get(self, path: str, *, accepted: Set[int] = frozenset({200})) -> Answer:
        """Send a GET. Raises CallFailed, or Unavailable if no machine answers."""
        return await self._call("GET", path, None, accepted, repeat=True)

    async def check_version(self) -> None:
        """Raise Unavailable if Consul is too old or no machine answers. Accept a Consul that hides its version, which
        it does from tokens without `agent:read`."""
        try:
            answer = await self.get("agent/self")
            version = msgspec.json.decode(answer.body, type=_Self).config.version
        except (CallFailed, msgspec.DecodeError) as error:
            log.debug("Consul at %s does not report its version: %s", self._address, error)
            return
        numbers = version.partition("-")[0].partition("+")[0].split(".")
        if all(map(str.isdecimal, numbers)) and tuple(map(int, numbers)) < OLDEST:
            needed = ".".join(map(str, OLDEST))
            raise Unavailable(f"Consul at {self._address} is version {version}: {needed} or later is needed")

    async def wait(self, path: str, seconds: float) -> Answer:
        """Send a GET that Consul may answer only after `seconds`. 404 is an answer. Raises CallFailed."""
        return await self._try("GET", path, None, {200, 404}, seconds + self._seconds)

    async def trouble(self, address: str) -> str:
        """Return why the machine at one of the addresses can't serve calls, or nothing."""
        url = f"{self._urls[self._addresses.index(address)]}status/leader"
        try:
            async with asyncio.timeout(self._seconds), self._session.get(url, allow_redirects=False) as response:
                body = await response.read()
        except (aiohttp.ClientError, OSError) as error:
            return str(error) or f"no answer within {self._seconds:g} s"
        return "it knows no leader" if response.status >= 500 or body.strip() == b'""' else ""

    @property
    def _address(self) -> str:
        return self._addresses[self._turn % len(self._addresses)]

    async def _call(self, method: str, path: str, body: bytes | None, accepted: Set[int], *, repeat: bool) -> Answer:
        try:
            async with asyncio.timeout(self._seconds):
                await self._free.acquire()
        except TimeoutError:
            raise Unavailable(
                f"Consul at {self._address} is overloaded: calls wait for more than {self._seconds:g} s"
            ) from None
        try:
            return await self._call_any(method, path, body, accepted, repeat=repeat)
        finally:
            self._free.release()

    async def _call_any(
        self, method: str, path: str, body: bytes | None, accepted: Set[int], *, repeat: bool
    ) -> Answer:
        """Call one machine after the other until one answers."""
        reasons: list[str] = []
        pause, end = _PAUSE, time.monotonic() + self._seconds
        while len(reasons) < len(self._addresses):
            address = self._address
            try:
                if repeat or body is None:
                    return await self._try(method, path, body, accepted, self._seconds)
                return await self._try_once(path, body, accepted)
            except _Throttled as error:
                if time.monotonic() + pause > end:
                    raise Unavailable(f"Consul at {address} limits requests: {error.why}") from error
                await asyncio.sleep(pause)
                pause *= 2
            except CallFailed as error:
                if error.failure is not Failure.RETRY and not (repeat and error.failure is Failure.UNKNOWN):
                    raise
                reasons.append(f"{address}: {error.why}")
        raise Unavailable(f"Consul can't be reached: {'; '.join(reasons)}")

    async def _try_once(self, path: str, body: bytes, accepted: Set[int]) -> Answer:
        """Send a PUT over a connection that has answered before: a machine, or a proxy in front of it, may accept a
        connection and then reject requests. Raises CallFailed."""
        for _ in range(_PROBES):
            try:
                return await self._try("PUT", path, _Once(body), accepted, self._seconds)
            except _NewConnection:
                await self._probe()
        return await self._try(
            "PUT", path, _Once(body), accepted, self._seconds, over_any=True
        )  # the machine keeps no connections open

    async def _probe(self) -> None:
        """Check that the current machine can serve calls. Raises CallFailed, always with RETRY."""
        turn = self._turn
        try:
            answer = await self._try("GET", "status/leader", None, {200}, self._connect_timeout)
        except _Throttled:
            raise
        except CallFailed as error:
            raise CallFailed(Failure.RETRY, error.why) from error
        if answer.body.strip() == b'""':
            failed = CallFailed(Failure.RETRY, "No cluster leader")
            self._leave(turn, failed)
            raise failed

    async def _try(
        self,
        method: str,
        path: str,
        body: bytes | _Once | None,
        accepted: Set[int],
        seconds: float,
        *,
        over_any: bool = False,
    ) -> Answer:
        """Call the current machine. If it fails, the next machine becomes the current one."""
        if self._session.closed:
            raise CallFailed(Failure.REJECTED, "the store is closed")
        turn = self._turn
        url = self._urls[turn % len(self._urls)] + path
        limit = aiohttp.ClientTimeout(
            total=seconds if body is None or isinstance(body, _Once) else seconds * _READING,
            sock_connect=self._connect_timeout,
            sock_read=seconds,
        )
        kept_only = isinstance(body, _Once) and not over_any
        try:
            async with self._session.request(
                method, url, data=body, timeout=limit, allow_redirects=False, trace_request_ctx=kept_only
            ) as response:
                filtered = response.headers.get("X-Consul-Results-Filtered-By-ACLs") == "true"
                answer = Answer(response.status, await response.read(), filtered)
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            failed = CallFailed(Failure.RETRY, str(error) or "it does not accept connections")
        except TimeoutError:
            failed = CallFailed(Failure.UNKNOWN, f"no answer within {seconds:g} s")
        except (aiohttp.ClientError, OSError) as error:
            failed = CallFailed(Failure.UNKNOWN, str(error) or "it dropped the connection")
        else:
            if answer.status in accepted:
                if turn == self._turn and not self._answers:
                    log.info("Consul at %s answers", self._address)
                    self._answers = True
                return answer
            failed = _failed(answer)
        if failed.failure is not Failure.REJECTED and not isinstance(failed, _Throttled):
            self._leave(turn, failed)
        raise failed

    def _leave(self, turn: int, failed: CallFailed) -> None:
        """Use the next machine from now on, unless another call has already switched."""
        if turn == self._turn:
            level = (
                logging.WARNING if self._answers else logging.DEBUG
            )  # don't warn again and again while no machine answers
            log.log(level, "giving up the connection to Consul at %s: %s", self._address, failed.why)
            self._turn += 1
            self._answers = False


async def _on_connect(
    _: aiohttp.ClientSession, context: SimpleNamespace, __: aiohttp.TraceConnectionCreateStartParams
) -> None:
    """aiohttp calls this before it makes a connection."""
    if context.trace_request_ctx:
        raise _NewConnection


def _failed(answer: Answer) -> CallFailed:
    """Classify an unexpected answer. Consul's texts are more specific than its status codes."""
    text = answer.body.decode(errors="replace").strip()[:300] or f"status {answer.status}"
    if answer.status == 429 or _THROTTLED in text:
        return _Throttled(f"{text} (raise 'limits' in Consul's configuration)")
    if answer.status in _REJECTED:
        if answer.status in (404, 405):
            text = f"status {answer.status}: is it Consul 1.0 or later?"
        elif answer.status == 403:
            text += "; Consul has no such token" if "ACL not found" in text else f"; {NEEDED}"
        return CallFailed(Failure.REJECTED, text)
    if _FULL in text:
        return CallFailed(Failure.FULL, text)
    done_nothing = any(words in text for words in _NOTHING_DONE)
    return CallFailed(Failure.RETRY if done_nothing else Failure.UNKNOWN, text)


def kv_path(key: str) -> str:
    """Return the path of a key that needs no escaping."""
    return f"kv/{key}"
