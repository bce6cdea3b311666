"""Appends a server's changes of the history to the replication log, in order and in batches."""

import asyncio
import logging
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice

from dkronpy.cluster.replication.history import entries
from dkronpy.cluster.replication.history.blobs import BlobError
from dkronpy.cluster.replication.history.entries import MAX_PART_BYTES, BatchPart, encode, encode_change, split_batch
from dkronpy.cluster.replication.history.follower import LogFollower
from dkronpy.cluster.replication.history.replica_file import ChangeResult
from dkronpy.core.model.runs.files import is_archive_key
from dkronpy.storage.history.changes import HistoryChange, WriteRuns
from dkronpy.storage.history.contract import HistoryError, HistoryFullError
from dkronpy.storage.store.contract import StoreError, StoreFullError
from dkronpy.util.logs import FirstFailureLogger

log = logging.getLogger(__name__)

WRITE_TIMEOUT_SECONDS = 10.0
"""How long an entry may take to reach both the store and this server's file."""
MAX_OUTPUT_BYTES_IN_STORE = 8 << 10
"""A batch with more output goes into blobs, because etcd keeps its last several thousand commits in memory."""


@dataclass(frozen=True, slots=True)
class _PendingWrite:
    """Encoded changes, and the future that their caller awaits."""

    changes: Sequence[bytes]
    output_bytes: int
    has_files: bool
    future: asyncio.Future[Sequence[int | None]]


class HistoryLogWriter:
    def __init__(self, follower: LogFollower, name: str) -> None:
        self._follower = follower
        self._log = follower.log
        self._name = name
        self._pending: deque[_PendingWrite] = deque()
        """Writes stay here until they have a result."""
        self._wake = asyncio.Event()
        self._stopped = False
        self._blob_failures = FirstFailureLogger(log)

    async def write(self, changes: Sequence[HistoryChange]) -> Sequence[int | None]:
        """Return the results of changes once they are in the store and in this server's file. Cancelling does not
        withdraw them. After a HistoryError they may still be applied, but never after a later change."""
        if self._stopped:
            raise HistoryError("the history no longer takes writes")
        future: asyncio.Future[Sequence[int | None]] = asyncio.get_running_loop().create_future()
        chunks = [chunk for runs in changes if isinstance(runs, WriteRuns) for chunk in runs.chunks]
        output_bytes = sum(len(chunk.data) for chunk in chunks)
        has_files = any(is_archive_key(chunk.key) for chunk in chunks)
        self._pending.append(_PendingWrite([*map(encode_change, changes)], output_bytes, has_files, future))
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
                    results = iter(await self._write_batch(batch))
                except HistoryError as error:
                    self._fail(error)
                    continue
                if self._stopped:  # `stop` has already failed the batch's futures.
                    break
                for pending in batch:
                    _resolve(self._pending.popleft().future, list(islice(results, len(pending.changes))))

    def _next_batch(self) -> list[_PendingWrite]:
        """Return the first writes without a result: one, and as many more as fit into an entry."""
        batch: list[_PendingWrite] = []
        size = 0
        for pending in self._pending:
            size += sum(map(len, pending.changes))
            if batch and (size > MAX_PART_BYTES or pending.has_files != batch[0].has_files):
                break
            batch.append(pending)
        return batch

    def _fail(self, error: HistoryError) -> None:
        while self._pending:
            _resolve(self._pending.popleft().future, [error])

    async def _write_batch(self, batch: Sequence[_PendingWrite]) -> Sequence[ChangeResult | HistoryError]:
        changes = [change for pending in batch for change in pending.changes]
        if batch[0].has_files:  # They never go through the store. They wait, and the writes behind them don't.
            try:
                return await self._write_parts(changes, as_blobs=True)
            except BlobError as error:
                return [HistoryError(f"can't replicate files: {error}")] * len(changes)
        if sum(pending.output_bytes for pending in batch) > MAX_OUTPUT_BYTES_IN_STORE:
            try:
                return await self._write_parts(changes, as_blobs=True)
            except BlobError as error:  # Results wait behind this output, and the store may still work.
                self._blob_failures.failed("output goes through the store, which needs more memory: %s", error)
        return await self._write_parts(changes, as_blobs=False)

    async def _write_parts(self, changes: Sequence[bytes], *, as_blobs: bool) -> Sequence[ChangeResult]:
        """Raises BlobError only before the last part is in the log, so the batch can then be written again."""
        results: Sequence[ChangeResult] = ()
        for part in split_batch(self._name, changes, entries.MAX_BLOB_PART_BYTES if as_blobs else MAX_PART_BYTES):
            entry = encode(part)
            try:
                if as_blobs:
                    async with asyncio.timeout(WRITE_TIMEOUT_SECONDS):
                        await self._wait_for_room()
                    entry = await self._follower.blobs.put(entry)
                    self._blob_failures.succeeded()
                async with asyncio.timeout(WRITE_TIMEOUT_SECONDS):
                    results = await self._write_part(part, entry)
            except TimeoutError:
                raise HistoryError(self._explain_timeout()) from None
            except StoreError as error:
                kind = HistoryFullError if isinstance(error, StoreFullError) else HistoryError
                raise kind(f"can't write to the history's log: {error}") from error
        if len(results) != len(changes):
            raise HistoryError(f"two servers named {self._name} write to the history: stop one of them")
        return results

    async def _wait_for_room(self) -> None:
        await self._log.wait_until(lambda: self._follower.is_state_known and not self._log.is_full)
        self._follower.raise_if_failing()  # repeated writes would only fill the log

    async def _write_part(self, part: BatchPart, entry: bytes) -> Sequence[ChangeResult]:
        while True:
            await self._wait_for_room()
            await self._follower.wait_for_entry(await self._log.append(entry))
            # If the store's response was lost, another server's entry may have taken the number. Then try again.
            own = self._follower.last_own_part
            if own is not None and (own.batch, own.index) == (part.batch, part.index):
                return own.results

    def _explain_timeout(self) -> str:
        if not self._log.is_full:
            return f"the store has not taken a write to the history within {WRITE_TIMEOUT_SECONDS:g} s"
        return "the history's log is full, because other servers don't keep up: see their /health"


def _resolve(future: asyncio.Future[Sequence[int | None]], results: Sequence[int | HistoryError | None]) -> None:
    if future.done():  # the caller was cancelled
        return
    if errors := [result for result in results if isinstance(result, HistoryError)]:
        future.set_exception(errors[0])
    else:
        future.set_result([result for result in results if not isinstance(result, HistoryError)])
