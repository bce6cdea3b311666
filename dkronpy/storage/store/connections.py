"""What the shared stores have in common: addresses, retries, failover, turns, and commits that finish."""

from __future__ import annotations

import asyncio
import logging
import time
from abc import ABC, abstractmethod
from collections.abc import Coroutine
from contextlib import suppress
from enum import Enum
from typing import TYPE_CHECKING, Any, Final, Generic, Protocol, TypeVar

from dkronpy.storage.store.contract import StoreError, Unavailable
from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.tls.outgoing import TlsFiles, UnusableFile, client_context

if TYPE_CHECKING:
    import ssl
    from collections.abc import Awaitable, Callable, Sequence

    from dkronpy.storage.store.contract import StoreAccess

log = logging.getLogger(__name__)

# ---- Addresses and TLS files of a store's machines, as the settings give them.


def split_machines(access: StoreAccess, store: str, port: int) -> tuple[list[str], bool]:
    """Return each machine as `host:port`, and whether to use TLS: if any of them was given as https, or there are files
    for it. `store` is the store's name in messages, `port` its usual port. Raises ValueError, also if there is no
    machine."""
    if not access.machines:
        raise ValueError(f"{store} needs at least one address: write it as host:port")
    split = [split_machine(machine, store, port) for machine in access.machines]
    return [address for address, _ in split], any(tls for _, tls in split) or any(access.tls_files)


def split_machine(machine: str, store: str, port: int) -> tuple[str, bool]:
    """Return one machine as `host:port`, and whether it was given as https. Raises ValueError."""
    scheme, separator, rest = machine.partition("://")
    address = (rest if separator else scheme).rstrip("/")
    if (separator and scheme not in ("http", "https")) or not address or "/" in address:
        raise ValueError(f"{machine!r} is not an address of {store}: write host:port, or https://host:port for TLS")
    try:
        return join_host_port(*split_host_port(address, port)), scheme == "https"
    except ValueError:
        raise ValueError(
            f"{machine!r} is not an address of {store}: write host:port, with IPv6 addresses in brackets"
        ) from None


def tls_context(
    store: str, access: StoreAccess, make: Callable[[str, TlsFiles], ssl.SSLContext] = client_context
) -> ssl.SSLContext:
    """Return the context for TLS with `store`. Raises Unavailable for a file that can't be used."""
    try:
        return make(store, TlsFiles(*access.tls_files))
    except UnusableFile as error:
        raise Unavailable(str(error)) from error


def connect_timeout(seconds: float, machines: int) -> float:
    """Return how long to wait for a connection to one machine, where a whole call may take `seconds`: half of that,
    which leaves time for the next machine. A single machine gets all of it, because there is no other to try."""
    return seconds if machines == 1 else seconds / 2


# ---- Retries with growing delays, for as long as the caller has patience.

_FIRST_DELAY: Final = 0.05
_LONGEST_DELAY: Final = 1.0


class Retry:
    """Spaces out a watch's retries, and gives up `patience` seconds after the first failure in a row."""

    def __init__(self, patience: float, closing: asyncio.Event) -> None:
        self._patience = patience
        self._closing = closing
        self.succeeded()

    def succeeded(self) -> None:
        self._failing_since: float | None = None
        self._delay = _FIRST_DELAY

    async def failed(self, error: Unavailable) -> None:
        """Wait until the next try is due. Raises Unavailable if there is none."""
        if self._failing_since is None:
            self._failing_since = time.monotonic()
            log.debug("a watch was interrupted, retrying: %s", error)
        if self._closing.is_set():
            raise Unavailable("the store is closed") from error
        if time.monotonic() - self._failing_since >= self._patience:
            raise Unavailable(f"a watch could not resume for {self._patience:g} s: {error}") from error
        with suppress(TimeoutError):
            async with asyncio.timeout(self._delay):
                await self._closing.wait()
        self._delay = min(self._delay * 2, _LONGEST_DELAY)


# ---- One connection to one of a store's machines. When it fails, the next machine takes its place.

STEADY: Final = 60.0
"""Seconds that a connection must have lasted for the log to name the next one. A store that refuses every call would
fill it otherwise."""


class Failure(Enum):
    """What a failed call means for the caller."""

    RETRY = "retry"
    """The store did nothing. Another connection may work."""
    REJECTED = "rejected"
    """The store did nothing. Trying again would not help."""
    FULL = "full"
    """The store has no room."""
    UNKNOWN = "unknown"
    """The store may or may not have done it."""


class Connection(Protocol):
    @property
    def machine(self) -> object:
        """The machine's address, for the log."""
        ...

    @property
    def usable(self) -> bool: ...

    def retire(self, why: str, /) -> None:
        """Accept no more calls. Calls under way may still be answered."""
        ...


C = TypeVar("C", bound=Connection)
M = TypeVar("M")


class Failover(ABC, Generic[M, C]):
    """Keeps a connection to the first of `machines` that works. `store` is the store's name in messages."""

    def __init__(self, store: str, machines: Sequence[M]) -> None:
        self._store = store
        self._machines = machines
        self._turn = 0
        """Counts up; modulo the number of machines, the index of the machine to use."""
        self._current: C | None = None
        self._connecting: asyncio.Task[C | Unavailable] | None = None
        self._closed = False
        self._connected = float("-inf")
        """When (monotonic) the newest connection was made."""

    @abstractmethod
    async def _connect(self, machine: M) -> C:
        """Connect and check that the machine can serve calls. Raises Unavailable."""

    async def connection(self) -> C:
        """Return the connection that all calls share. Raises Unavailable after trying every machine."""
        current = self._current
        if current is not None:
            if current.usable:
                return current
            self.leave(current, "it was closed")
        if self._connecting is None:
            self._connecting = asyncio.create_task(self._connect_to_any())
        connection = await asyncio.shield(self._connecting)
        if isinstance(connection, Unavailable):
            raise Unavailable(str(connection))  # each waiting task needs its own copy
        return connection

    def leave(self, connection: C, why: str) -> None:
        """Use the next machine from now on. Does nothing if `connection` was already replaced."""
        if connection is not self._current:
            return
        log.debug("giving up the connection to %s at %s: %s", self._store, connection.machine, why)
        self._current = None
        self._turn += 1
        connection.retire(why)

    async def close(self) -> None:
        """Make no more connections. Subclasses close those that are open."""
        self._closed = True
        if self._connecting is not None:
            await self._connecting
        self._current = None

    async def _connect_to_any(self) -> C | Unavailable:
        reasons: list[str] = []
        try:
            for turn in range(self._turn, self._turn + len(self._machines)):
                if self._closed:
                    return Unavailable("the store is closed")
                machine = self._machines[turn % len(self._machines)]
                try:
                    connection = await self._connect(machine)
                except Unavailable as error:
                    reasons.append(f"{machine}: {error}")
                else:
                    steady = time.monotonic() - self._connected >= STEADY
                    log.log(logging.INFO if steady else logging.DEBUG, "connected to %s at %s", self._store, machine)
                    self._turn, self._current, self._connected = turn, connection, time.monotonic()
                    return connection
            return Unavailable(f"{self._store} can't be reached: {'; '.join(reasons)}")
        finally:
            self._connecting = None


async def failing(machines: Sequence[M], trouble: Callable[[M], Awaitable[str]]) -> dict[str, str]:
    """Ask all machines at once, and return what `Store.failing_members` does. `trouble` returns why one does not work,
    or nothing."""
    reasons = await asyncio.gather(*map(trouble, machines))
    return {
        str(machine): f"the store's member at {machine} does not work: {why}"
        for machine, why in zip(machines, reasons, strict=True)
        if why
    }


# ---- Taking turns at a slow store whose transactions fail if another server's comes first.
#
# The server that wrote last learns first what the next transaction must follow. On a slow store the leader always has
# something to write, so no other server would ever succeed. Therefore slow transactions are followed by a pause in
# which the others send theirs.

SLOW: Final = 0.4
"""Seconds from which a transaction is slow."""
ROUNDS: Final = 10
"""While the store answers, a commit may wait for others until it has taken this many time limits."""
_PAUSE: Final = 0.3
"""Seconds of the leader's pause."""
LEADS: Final = 15.0
"""Seconds after a renewal for which a server counts as the leader."""


class WriteTurns:
    """One server's pauses. Those of the leader are shorter, so it gets every other turn at least."""

    def __init__(self) -> None:
        self._clock = asyncio.get_running_loop().time
        self._renewed = float("-inf")
        self._renewal: asyncio.Future[int] | None = None
        self._renews = asyncio.Event()
        self.took = 0.0
        """The seconds of the newest transaction that has succeeded."""

    @property
    def leads(self) -> bool:
        return self._clock() - self._renewed < LEADS

    def renewing(self, outcome: asyncio.Future[int]) -> None:
        """Note that this server renews the lease."""
        self._renewed, self._renewal = self._clock(), outcome
        self._renews.set()

    async def after_own(self, seconds: float) -> None:
        """Call after a transaction that has succeeded in `seconds`. The leader doesn't pause after a single slow one,
        or if a renewal waits. Another server's pause ends when it begins to lead."""
        previous, self.took = self.took, seconds
        if seconds < SLOW or (self._renewal is not None and not self._renewal.done()):
            return
        if not self.leads:
            self._renews.clear()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._renews.wait(), 2 * _PAUSE)
        elif previous >= SLOW:
            await asyncio.sleep(_PAUSE)


# ---- Commits that finish even if the tasks waiting for them are cancelled.


class CommitTasks:
    """The commits of one store that are under way."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[int]] = set()

    async def run(self, commit: Coroutine[Any, Any, int]) -> int:
        """Return the commit's revision, or raise its error."""
        task = asyncio.create_task(commit)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError:
            task.add_done_callback(_log_bug)
            raise
        return task.result()

    async def finish(self) -> None:
        """Wait until all commits have ended."""
        if self._tasks:
            await asyncio.wait(self._tasks)


def _log_bug(task: asyncio.Task[int]) -> None:
    """Log an unexpected error, because no caller will see it. Errors of the store no longer matter."""
    error = None if task.cancelled() else task.exception()
    if error is not None and not isinstance(error, StoreError):
        log.error("a commit failed after its caller was cancelled", exc_info=error)
