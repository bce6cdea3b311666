"""Writes commits to DynamoDB, one transaction after another. Waiting commits share a transaction.

Transactions are numbered, and all servers compete for the next number (see `dynamodb/batch.py`). A transaction is
superseded when another server's transaction has taken its number."""

from __future__ import annotations

import asyncio
import logging
import random
from collections import deque
from copy import copy
from typing import TYPE_CHECKING, Final

from dkronpy.storage.store.connections import ROUNDS, SLOW, Failure, WriteTurns
from dkronpy.storage.store.contract import OutcomeUnknown, StoreError, Unavailable, renews
from dkronpy.storage.store.dynamodb.batch import Batch
from dkronpy.storage.store.dynamodb.client import Failed
from dkronpy.util.backoff import Backoff
from dkronpy.util.tasks import uncancelled

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from dkronpy.storage.store.dynamodb.batch import Attempt, Item, WaitingCommit
    from dkronpy.storage.store.dynamodb.table import Table

log = logging.getLogger(__name__)

_FIRST_RETRY_SECONDS, _MAX_RETRY_SECONDS = 0.02, 0.4
_SUPERSEDED_POLL_SECONDS: Final = 0.05
"""The time between two checks whether a slow transaction was superseded."""
_MAX_BATCH_CANDIDATES: Final = 256
"""The number of waiting commits that are considered for one transaction."""


class TransactionQueue:
    """The only writer to the table in this process. A transaction may take `seconds` longer than the previous
    transaction took, and that time starts again if it is superseded. `on_written` is called after each successful
    transaction."""

    def __init__(self, table: Table, *, seconds: float, wrote: Callable[[Attempt], None]) -> None:
        self.table = table
        self._timeout = seconds
        self._on_written = wrote
        self._waiting: deque[WaitingCommit] = deque()
        self._turns = WriteTurns()
        self._working: asyncio.Task[None] | None = None
        self._newest: int | None = None
        """The table's newest revision, as far as this process knows; None after a failure."""
        self.written_revision = 0
        """The newest revision of this process's own commits."""
        self._last_failure = ""

    def submit(self, commit: WaitingCommit) -> asyncio.Future[int]:
        """Accept a commit. The future returns its revision or raises its StoreError."""
        if renews(commit.operations):
            self._turns.renewing(commit.future)
            self._waiting.appendleft(commit)
        else:
            self._waiting.append(commit)
        if self._working is None or self._working.done():  # a task that is cancelled before it begins runs no code
            self._working = asyncio.create_task(self._drain_queue())
        return commit.future

    async def finish(self) -> None:
        """Wait until all accepted commits have ended."""
        if self._working is not None:
            await asyncio.wait([self._working])

    async def _drain_queue(self) -> None:
        batch = Batch()
        try:
            while self._waiting:
                batch = self._take_batch()
                with uncancelled(OutcomeUnknown("the call was cancelled")):
                    await self._write_batch(batch)
        except asyncio.CancelledError:
            self._fail_all(batch, "the event loop ends")
            raise
        except Exception as error:
            log.exception("a transaction on %s failed", self.table.place)
            self._fail_all(batch, f"a transaction failed: {error!r}")
        finally:
            self._working = None

    def _fail_all(self, batch: Batch, reason: str) -> None:
        _fail([*batch.commits, *self._waiting], OutcomeUnknown(reason))
        self._waiting.clear()

    def _take_batch(self) -> Batch:
        """Remove the first waiting commit, and other commits that fit into its transaction, from the queue."""
        batch = Batch()
        skipped: list[WaitingCommit] = []
        for _ in range(min(len(self._waiting), _MAX_BATCH_CANDIDATES)):
            commit = self._waiting.popleft()
            if not batch.add(commit):
                skipped.append(commit)
        self._waiting.extendleft(reversed(skipped))
        return batch

    async def _write_batch(self, batch: Batch) -> None:
        """Give every commit of the batch its outcome. If DynamoDB does not respond, fail the queued commits too,
        because they have waited just as long."""
        attempt: Attempt | None = None
        seconds = self._timeout + min(round(self._turns.took, 1), self._timeout)
        self._last_failure = f"no answer within {seconds:g} s"
        clock = asyncio.get_running_loop().time
        deadline = clock() + ROUNDS * self._timeout
        try:
            async with asyncio.timeout(seconds) as limit:
                while batch.commits:
                    if self._newest is None:
                        self._newest = await self.table.newest()
                    attempt, sent = batch.attempt(self._newest), clock()
                    reasons = await self._send(attempt)
                    if reasons is None:
                        # The transaction has succeeded, so the pause below must not run into the timeout.
                        limit.reschedule(None)
                        self._succeed(batch, attempt)
                        await self._turns.after_own(clock() - sent)
                        return
                    if await self._drop_failed(batch, attempt, reasons):
                        limit.reschedule(min(clock() + seconds, deadline))
                    # A lease renewal that has arrived meanwhile joins the retry instead of waiting behind it.
                    if self._waiting and renews(self._waiting[0].operations) and batch.add(self._waiting[0]):
                        self._waiting.popleft()
        except (TimeoutError, Unavailable) as error:
            self._newest = None
            reason = str(error) or self._last_failure
            if attempt is not None and attempt.doubtful:
                _fail(batch.commits, OutcomeUnknown(f"DynamoDB did not answer a commit: {reason}"))
            else:
                _fail(batch.commits, Unavailable(f"DynamoDB rejected a commit at {self.table.place}: {reason}"))
            _fail(self._waiting, Unavailable(f"DynamoDB accepts no commits at {self.table.place}: {reason}"))
            self._waiting.clear()

    async def _send(self, attempt: Attempt) -> Sequence[Item] | None:
        """Send a transaction until its outcome is known. Return None if DynamoDB carried it out, an empty list if it
        was superseded, and otherwise DynamoDB's cancellation reasons. Raises StoreUnavailableError."""
        backoff = Backoff(_FIRST_RETRY_SECONDS, _MAX_RETRY_SECONDS)
        while True:
            was_unwritten = not attempt.doubtful
            try:
                # This is set before sending, because the caller's timeout can interrupt the request at any point.
                attempt.doubtful = bool(attempt.events)
                done = await self._transact(attempt)
            except Failed as failed:
                self._last_failure = str(failed)
                if was_unwritten and failed.failure is not Failure.UNKNOWN:
                    attempt.doubtful = False
                if failed.cancelled:
                    if not attempt.doubtful:
                        return failed.reasons
                elif failed.failure is Failure.REJECTED:
                    raise Unavailable(self._last_failure) from failed
            else:
                attempt.doubtful = False
                return None if done else ()
            await asyncio.sleep(backoff.next_delay() * random.uniform(0.5, 1))
            if attempt.doubtful and (done := await self._look_up_outcome(attempt)) is not None:
                attempt.doubtful = False
                return None if done else ()

    async def _transact(self, attempt: Attempt) -> bool:
        """Send a transaction once. Return False as soon as polling shows that it was superseded. A slow DynamoDB would
        report that only when the next number is taken too. Raises DynamoDbError or StoreUnavailableError."""
        if not attempt.events:  # a transaction that changes nothing needs no number
            await self.table.transact(attempt)
            return True
        sending = asyncio.create_task(self.table.transact(attempt))
        superseded = asyncio.create_task(self._wait_until_superseded(attempt))
        try:
            await asyncio.wait([sending, superseded], return_when=asyncio.FIRST_COMPLETED)
            answered = sending.done()
            (sending if answered else superseded).result()
            return answered
        finally:
            sending.cancel()
            superseded.cancel()

    async def _wait_until_superseded(self, attempt: Attempt) -> None:
        """Return when a slow transaction has been superseded and this server may try again."""
        await asyncio.sleep(SLOW / 2)
        while await self._look_up_outcome(attempt) is not False:  # noqa: ASYNC110
            await asyncio.sleep(_SUPERSEDED_POLL_SECONDS)
        if not self._turns.leads:
            await asyncio.sleep(_SUPERSEDED_POLL_SECONDS)  # the leader goes first

    async def _look_up_outcome(self, attempt: Attempt) -> bool | None:
        """Return whether DynamoDB carried out a transaction, or None if it still may do so or does not respond."""
        try:
            newest = await self.table.newest()
            return None if newest == attempt.before else await self.table.wrote(attempt)
        except Unavailable as error:
            self._last_failure = str(error)
            return None

    async def _drop_failed(self, batch: Batch, attempt: Attempt, reasons: Sequence[Item]) -> bool:
        """Fail the commits whose guards don't hold, and prepare the next attempt for the other commits. Return whether
        there was progress, which is not the case after throttling or contention. Raises StoreUnavailableError."""
        if not reasons:
            self._newest = None
            return True
        head, revisions, contended = attempt.found(reasons)
        for commit, conflict in batch.drop(revisions):
            _fail([commit], conflict)
        if head is not None:
            self._newest = head
        elif contended:
            self._newest = None
            self._last_failure = "other transactions got in its way, or the table is throttled"
            await asyncio.sleep(_FIRST_RETRY_SECONDS * random.uniform(0.2, 1))
            return False
        elif not revisions:
            raise Unavailable(f"a transaction was cancelled: {[reason.get('Message') for reason in reasons]}")
        return True

    def _succeed(self, batch: Batch, attempt: Attempt) -> None:
        """Publish the events, then answer the callers: after its commit, a caller must find the events in the log."""
        self._newest = attempt.revision
        if attempt.events:
            self.written_revision = attempt.revision
            self._on_written(attempt)
        for commit, revision in zip(batch.commits, attempt.revisions, strict=True):
            if not commit.future.done():  # the caller was cancelled
                commit.future.set_result(revision)


def _fail(commits: Iterable[WaitingCommit], error: StoreError) -> None:
    for commit in commits:
        if not commit.future.done():
            commit.future.set_exception(copy(error))  # each waiting task needs its own copy
