"""Any store, and whether it works: however long it fails and however often its callers try, the log has one line when
that begins and one when it ends."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from dkronpy.storage.store.contract import OutcomeUnknown, Store, StoreFull, Unavailable

if TYPE_CHECKING:
    from collections.abc import Generator

    from dkronpy.storage.store.contract import Entry, Event, Guard, Operation, Page

log = logging.getLogger(__name__)

CALM: Final = 10.0
"""Seconds without a failure after which a store that answers works again. One that is throttled or denies a right still
answers some calls."""
ROLL_CALL: Final = 15.0
"""Seconds between two looks at the store's members."""
_FAILURES: Final = (Unavailable, OutcomeUnknown, StoreFull)


class MonitoredStore(Store):
    """Passes every call on to `store`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.failure: str | None = None
        """The newest error while the store does not work, else None."""
        self.members_failing: Mapping[str, str] = {}
        """What `failing_members` has last returned."""
        self._since = 0.0
        self._failures = 0
        self._calm: asyncio.TimerHandle | None = None
        self._open = False
        self._clock = time.monotonic

    @property
    def failing_seconds(self) -> float:
        """For how long the store has not worked; 0 if it does."""
        return 0.0 if self.failure is None else self._clock() - self._since

    async def open(self) -> None:
        await self._store.open()
        self.max_parts = self._store.max_parts
        self._clock = asyncio.get_running_loop().time
        self._open = True

    async def close(self) -> None:
        self._open = False
        self._end_calm()
        await self._store.close()

    async def get(self, key: str) -> Entry | None:
        with self._noted():
            return await self._store.get(key)

    async def get_all(self, keys: Sequence[str]) -> Sequence[Entry | None]:
        with self._noted():
            return await self._store.get_all(keys)

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        with self._noted():
            return await self._store.list(prefix, after=after, limit=limit)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        try:  # as `_noted` does, which is too slow for so many calls
            revision = await self._store.commit(guards, operations)
        except _FAILURES as error:
            self._failed(str(error))
            raise
        finally:
            self.max_parts = self._store.max_parts
        self._answered()
        return revision

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event]]:
        with self._noted():
            async for events in self._store.watch(prefix, revision):
                self._answered()
                yield events

    async def watch_members(self) -> None:
        """Keep `members_failing` up to date until cancelled. The store must be open."""
        while True:
            try:
                before, self.members_failing = self.members_failing, await self._store.failing_members()
            except (Unavailable, OSError) as error:
                log.debug("can't ask the store about its members: %s", error)
            else:
                for member in sorted(self.members_failing.keys() - before.keys()):
                    log.warning("%s", self.members_failing[member])
                if before and not self.members_failing:
                    log.info("all members of the store work again")
            await asyncio.sleep(ROLL_CALL)

    @contextmanager
    def _noted(self) -> Generator[None]:
        """Note whether the call in this block succeeds."""
        try:
            yield
        except _FAILURES as error:
            self._failed(str(error))
            raise
        self._answered()

    def _failed(self, why: str) -> None:
        if not self._open:
            return
        self._end_calm()
        if self.failure is None:
            log.warning("the store fails, trying again: %s", why)
            self._since, self._failures = self._clock(), 0
        self.failure = why
        self._failures += 1

    def _answered(self) -> None:
        if self.failure is not None and self._calm is None and self._open:
            self._calm = asyncio.get_running_loop().call_later(CALM, self._works_again)

    def _end_calm(self) -> None:
        """Forget that the store has answered since the newest failure."""
        if self._calm is not None:
            self._calm.cancel()
            self._calm = None

    def _works_again(self) -> None:
        failed = "a call" if self._failures == 1 else f"{self._failures} calls"
        log.warning("the store works again; %s failed within %.0f s", failed, self.failing_seconds - CALM)
        self.failure = self._calm = None
