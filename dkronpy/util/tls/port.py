"""A port with TLS, and the renewal of its certificate."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from typing import Generic, NamedTuple, Protocol, TypeVar

from aiohttp import web

from dkronpy.util.threads import Threads
from dkronpy.util.tls.pem import BadCertificate, day

log = logging.getLogger(__name__)

# ---- A port with TLS. It accepts plain HTTP, too: the first byte of a connection tells which. Its guard decides what
# callers without TLS or without a certificate get.

HANDSHAKE = b"\x16"
"""The first byte of TLS: the type of a handshake record (RFC 8446, 5.1)."""
PATIENCE = 10.0
"""Seconds that a client has to send the first byte and complete the handshake."""
PAUSE = 1.0
"""Seconds until connections are accepted again after an error, mostly too many open files."""


class Guard(Protocol):
    """The certificates of a port, and whom it admits."""

    @property
    def accepting(self) -> ssl.SSLContext:
        """The context for the next connection."""
        ...

    def refusal(self, request: web.Request) -> web.Response | None:
        """Return the response to a caller that is not admitted; None for others."""
        ...


def protect(app: web.Application, guard: Guard) -> None:
    """Make an application answer only whom the guard admits. Call this before it is served."""

    @web.middleware
    async def admit(
        request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        refusal = guard.refusal(request)
        return await handler(request) if refusal is None else refusal

    app.middlewares.insert(0, admit)


class Port:
    """Accepts connections on a listening socket. `serve` makes the protocol of each."""

    def __init__(self, listener: socket.socket, serve: Callable[[], asyncio.Protocol], guard: Guard) -> None:
        self._listener = listener
        self._serve = serve
        self._guard = guard
        self._loop = asyncio.get_running_loop()
        self._starting: set[asyncio.Task[None]] = set()
        self._again: asyncio.TimerHandle | None = None
        listener.setblocking(False)
        self._listen()

    async def close(self) -> None:
        """Accept no more connections. Open ones continue."""
        if self._again is not None:
            self._again.cancel()
        self._loop.remove_reader(self._listener)
        self._listener.close()
        for task in self._starting:
            task.cancel()
        await asyncio.gather(*self._starting, return_exceptions=True)

    def _listen(self) -> None:
        self._loop.add_reader(self._listener, self._accept)

    def _accept(self) -> None:
        try:
            connection, _ = self._listener.accept()
        except (BlockingIOError, InterruptedError, ConnectionAbortedError):
            return
        except OSError as error:
            log.error("can't accept connections on port %d: %s", self._listener.getsockname()[1], error.strerror)
            self._loop.remove_reader(self._listener)
            self._again = self._loop.call_later(PAUSE, self._listen)
            return
        task = self._loop.create_task(self._begin(connection))
        self._starting.add(task)
        task.add_done_callback(self._starting.discard)

    async def _begin(self, connection: socket.socket) -> None:
        connection.setblocking(False)
        with ExitStack() as unserved:
            unserved.callback(connection.close)
            try:
                async with asyncio.timeout(PATIENCE):
                    secure = await self._first_byte(connection) == HANDSHAKE
                    context = self._guard.accepting if secure else None
                    await self._loop.connect_accepted_socket(self._serve, connection, ssl=context)
            except OSError as error:
                log.debug("did not serve a client: %s", error)
            else:
                unserved.pop_all()

    async def _first_byte(self, connection: socket.socket) -> bytes:
        readable = asyncio.Event()
        self._loop.add_reader(connection, readable.set)
        try:
            await readable.wait()
        finally:
            self._loop.remove_reader(connection)
        return connection.recv(1, socket.MSG_PEEK)


# ---- Certificates whose files are renewed while the node runs.

INTERVAL = 5.0
"""Seconds between two checks of the files."""
EARLY = timedelta(days=14)
"""How long before a certificate expires the warnings begin."""
REMIND = 86400.0
"""Seconds until the same warning is logged again."""


class Expiry(NamedTuple):
    """When a certificate expires. `role` names it in metrics, `what` in messages."""

    role: str
    what: str
    at: datetime


class Credentials(Protocol):
    """What was made from valid files."""

    @property
    def expiries(self) -> Sequence[Expiry]: ...


_Held = TypeVar("_Held", bound=Credentials)


class Renewed(Generic[_Held]):
    """Holds what `check` makes from the newest valid files, and knows when that expires. `kind` names the certificate
    in messages. `read` returns the files' content, and both raise BadCertificate."""

    def __init__(
        self,
        kind: str,
        read: Callable[[], object],
        check: Callable[[], _Held],
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        """Raises BadCertificate."""
        self._kind = kind
        self._read = read
        self._check = check
        self._now = now
        self._seen = read()
        self._held = check()
        self._invalid: str | None = None
        """Why the current files are not in use."""
        self._logged: list[str] = []
        self._logged_at = 0.0

    def seconds_left(self) -> dict[str, float]:
        """Return how many seconds each certificate is still valid, by its role. Negative: it has expired."""
        return {expiry.role: (expiry.at - self._now()).total_seconds() for expiry in self._held.expiries}

    def faults(self) -> list[str]:
        """Return what is wrong now."""
        return self._expired()

    def warnings(self) -> list[str]:
        """Return the problems that will become faults soon or at the next start, and what is left to do."""
        return self.expiring()

    def expiring(self) -> list[str]:
        """Return the problems that will become faults soon, or at the next start."""
        now = self._now()
        expiring = [
            f"{what} expires on {day(end)}: renew it" for _, what, end in self._held.expiries if now < end < now + EARLY
        ]
        if self._invalid is not None:
            expiring.append(f"the new {self._kind} certificate is invalid, the old one stays in use: {self._invalid}")
        return expiring

    def _expired(self) -> list[str]:
        return [f"{what} expired on {day(end)}: renew it" for _, what, end in self._held.expiries if end <= self._now()]

    async def watch(self) -> None:
        """Use new files, and warn before certificates expire, until cancelled."""
        files = Threads(f"the files of the {self._kind} certificate")
        while True:
            await files.run(self.reload)
            self.remind()
            await asyncio.sleep(INTERVAL)

    def reload(self) -> None:
        """Use the files for new connections if they have changed and are valid. Until then, the old ones stay in
        use."""
        try:
            seen = self._read()
        except BadCertificate as error:
            seen = str(error)
        if seen == self._seen:
            return
        self._seen = seen
        try:
            self._held = self._check()
        except BadCertificate as error:
            self._invalid = str(error)
        else:
            self._invalid = None
            log.info("the new %s certificate is in use; it expires on %s", self._kind, day(self._held.expiries[0].at))

    def remind(self) -> None:
        """Log faults and warnings when they change, and once a day."""
        expired, warnings = self._expired(), self.warnings()
        if [*expired, *warnings] == self._logged and time.monotonic() - self._logged_at < REMIND:
            return
        self._logged, self._logged_at = [*expired, *warnings], time.monotonic()
        for text in expired:
            log.error("%s", text)
        for text in warnings:
            log.warning("%s", text)
