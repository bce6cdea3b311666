"""Writes a server's changes of the history to the log: in order, and together with those that are waiting."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.replication.history.entries import PART_BYTES, BatchPart, encode, packed, parts_of
from dkronpy.cluster.replication.history.file import Result
from dkronpy.cluster.replication.history.follower import LogFollower
from dkronpy.storage.history.changes import HistoryChange, WriteRuns
from dkronpy.storage.history.contract import HistoryError, HistoryFull
from dkronpy.storage.store.contract import StoreError, StoreFull

PATIENCE = 10.0
"""Seconds that an entry may take to get into the store and into the file."""
GATHER = 0.025
"""Seconds between short batches with several runs. More are likely to follow, and each batch costs every server two
flushes to its disk."""
_SHORT: Final = 32_768


@dataclass(frozen=True, slots=True)
class _Waiting:
    """A packed change, the number of its executions, and the future that its caller awaits."""

    data: bytes
    runs: int
    future: asyncio.Future[int | None]


class LogWriter:
    def __init__(self, follower: LogFollower, name: str) -> None:
        self._follower = follower
        self._log = follower.log
        self._name = name
        self._waiting: deque[_Waiting] = deque()
        """Changes stay here until they have a result."""
        self._wake = asyncio.Event()
        self._stopped = False

    async def write(self, change: HistoryChange) -> int | None:
        """Return the change's result once it is in the store and in this server's file. It is made even if the caller
        is cancelled. After a HistoryError it may still be made, but never after a later one."""
        if self._stopped:
            raise HistoryError("the history no longer takes writes")
        future: asyncio.Future[int | None] = asyncio.get_running_loop().create_future()
        runs = len(change.executions) if isinstance(change, WriteRuns) else 0
        self._waiting.append(_Waiting(packed(change), runs, future))
        self._wake.set()
        return await future

    def stop(self) -> None:
        """Fail the writes that are waiting, and all later ones. `run` must be cancelled, too."""
        self._stopped = True
        self._fail(HistoryError("the history no longer takes writes"))

    async def run(self) -> None:
        """Write what is waiting, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while batch := self._next_batch():
                try:
                    results = await self._write_batch([waiting.data for waiting in batch])
                except HistoryError as error:
                    self._fail(error)
                    continue
                if self._stopped:  # which has failed the batch
                    break
                for result in results:
                    _resolve(self._waiting.popleft().future, result)
                if sum(waiting.runs for waiting in batch) > 1 and sum(len(waiting.data) for waiting in batch) < _SHORT:
                    await asyncio.sleep(GATHER)

    def _next_batch(self) -> list[_Waiting]:
        """Return the first changes without a result: one, and as many more as fit into an entry."""
        batch: list[_Waiting] = []
        size = 0
        for waiting in self._waiting:
            size += len(waiting.data)
            if batch and size > PART_BYTES:
                break
            batch.append(waiting)
        return batch

    def _fail(self, error: HistoryError) -> None:
        while self._waiting:
            _resolve(self._waiting.popleft().future, error)

    async def _write_batch(self, changes: Sequence[bytes]) -> Sequence[Result]:
        results: Sequence[Result] = ()
        for part in parts_of(self._name, changes):
            try:
                async with asyncio.timeout(PATIENCE):
                    results = await self._write_part(part)
            except TimeoutError:
                raise HistoryError(self._delay()) from None
            except StoreError as error:
                kind = HistoryFull if isinstance(error, StoreFull) else HistoryError
                raise kind(f"can't write to the history's log: {error}") from error
        if len(results) != len(changes):
            raise HistoryError(f"two servers named {self._name} write to the history: stop one of them")
        return results

    async def _write_part(self, part: BatchPart) -> Sequence[Result]:
        entry = encode(part)
        while True:
            await self._log.until(lambda: self._follower.settled and not self._log.full)
            self._follower.check()  # repeated writes would only fill the log
            await self._follower.reach(await self._log.append(entry))
            own = self._follower.own
            if own is not None and (own.part.batch, own.part.index) == (part.batch, part.index):
                return own.results

    def _delay(self) -> str:
        """Return why an entry takes too long."""
        if not self._log.full:
            return f"the store has not taken a write to the history within {PATIENCE:g} s"
        return "the history's log is full, because other servers don't keep up: see their /health"


def _resolve(future: asyncio.Future[int | None], result: int | HistoryError | None) -> None:
    if future.done():  # the caller was cancelled
        return
    if isinstance(result, HistoryError):
        future.set_exception(result)
    else:
        future.set_result(result)
