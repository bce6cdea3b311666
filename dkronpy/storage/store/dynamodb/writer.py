"""Writes commits to DynamoDB, one transaction after another. Waiting commits share a transaction."""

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
from dkronpy.util.tasks import uncancelled

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from dkronpy.storage.store.dynamodb.batch import Attempt, Item, WaitingCommit
    from dkronpy.storage.store.dynamodb.table import Table

log = logging.getLogger(__name__)

_RETRY_FIRST, _RETRY_MAX = 0.02, 0.4
"""Seconds between tries of a transaction, roughly."""
_POLL: Final = 0.05
"""Seconds between two checks whether another server's transaction has taken the place of a slow one."""
_LOOKED_AT: Final = 256
"""The most waiting commits considered for one transaction."""


class TransactionQueue:
    """The only writer to the table in this process. It tries a transaction for at most `seconds` longer than the last
    one took, and anew if another server's came first. It calls `wrote` after each success."""

    def __init__(self, table: Table, *, seconds: float, wrote: Callable[[Attempt], None]) -> None:
        self._table = table
        self._seconds = seconds
        self._wrote = wrote
        self._waiting: deque[WaitingCommit] = deque()
        self._turns = WriteTurns()
        self._working: asyncio.Task[None] | None = None
        self._newest: int | None = None
        """The table's newest revision, as far as this process knows; None after a failure."""
        self._written = 0
        self._why = ""
        """Why the last try failed."""

    def submit(self, commit: WaitingCommit) -> asyncio.Future[int]:
        """Accept a commit. The future returns its revision or raises its StoreError."""
        if renews(commit.operations):
            self._turns.renewing(commit.future)
            self._waiting.appendleft(commit)
        else:
            self._waiting.append(commit)
        if self._working is None or self._working.done():  # a task that is cancelled before it begins runs no code
            self._working = asyncio.create_task(self._work())
        return commit.future

    async def finish(self) -> int:
        """Wait until all accepted commits have ended, and return the newest revision written here."""
        if self._working is not None:
            await asyncio.wait([self._working])
        return self._written

    async def _work(self) -> None:
        batch = Batch()
        try:
            while self._waiting:
                batch = self._take()
                with uncancelled(OutcomeUnknown("the call was cancelled")):
                    await self._carry_out(batch)
        except asyncio.CancelledError:
            self._give_up(batch, "the event loop ends")
            raise
        except Exception as error:
            log.exception("a transaction on %s failed", self._table.place)
            self._give_up(batch, f"a transaction failed: {error!r}")
        finally:
            self._working = None

    def _give_up(self, batch: Batch, why: str) -> None:
        _fail([*batch.commits, *self._waiting], OutcomeUnknown(why))
        self._waiting.clear()

    def _take(self) -> Batch:
        """Return the first waiting commit, with others that fit into its transaction."""
        batch = Batch()
        passed: list[WaitingCommit] = []
        for _ in range(min(len(self._waiting), _LOOKED_AT)):
            commit = self._waiting.popleft()
            if not batch.add(commit):
                passed.append(commit)
        self._waiting.extendleft(reversed(passed))
        return batch

    async def _carry_out(self, batch: Batch) -> None:
        """Settle every commit of the batch. If DynamoDB does not answer, fail the waiting commits too: they have waited
        as long."""
        attempt: Attempt | None = None
        seconds = self._seconds + min(round(self._turns.took, 1), self._seconds)
        self._why = f"no answer within {seconds:g} s"
        clock = asyncio.get_running_loop().time
        latest = clock() + ROUNDS * self._seconds
        try:
            async with asyncio.timeout(seconds) as limit:
                while batch.commits:
                    if self._newest is None:
                        self._newest = await self._table.newest()
                    attempt, sent = batch.attempt(self._newest), clock()
                    reasons = await self._send(attempt)
                    if reasons is None:
                        limit.reschedule(None)
                        self._succeed(batch, attempt)
                        await self._turns.after_own(clock() - sent)
                        return
                    if await self._drop_failed(batch, attempt, reasons):
                        limit.reschedule(min(clock() + seconds, latest))
                    if self._waiting and renews(self._waiting[0].operations) and batch.add(self._waiting[0]):
                        self._waiting.popleft()
        except (TimeoutError, Unavailable) as error:
            self._newest = None
            why = str(error) or self._why
            if attempt is not None and attempt.doubtful:
                _fail(batch.commits, OutcomeUnknown(f"DynamoDB did not answer a commit: {why}"))
            else:
                _fail(batch.commits, Unavailable(f"DynamoDB rejected a commit at {self._table.place}: {why}"))
            _fail(self._waiting, Unavailable(f"DynamoDB accepts no commits at {self._table.place}: {why}"))
            self._waiting.clear()

    async def _send(self, attempt: Attempt) -> Sequence[Item] | None:
        """Send a transaction until its outcome is known. Return None if DynamoDB carried it out, else why it cancelled
        the transaction. There are no reasons if another server's transaction took its place. Raises Unavailable."""
        delay = _RETRY_FIRST
        while True:
            certain = not attempt.doubtful
            try:
                attempt.doubtful = bool(attempt.events)
                done = await self._transact(attempt)
            except Failed as failed:
                self._why = str(failed)
                if certain and failed.failure is not Failure.UNKNOWN:
                    attempt.doubtful = False
                if failed.cancelled:
                    if not attempt.doubtful:
                        return failed.reasons
                elif failed.failure is Failure.REJECTED:
                    raise Unavailable(self._why) from failed
            else:
                attempt.doubtful = False
                return None if done else ()
            await asyncio.sleep(delay * random.uniform(0.5, 1))
            delay = min(delay * 2, _RETRY_MAX)
            if attempt.doubtful and (done := await self._look_up(attempt)) is not None:
                attempt.doubtful = False
                return None if done else ()

    async def _transact(self, attempt: Attempt) -> bool:
        """Send a transaction once. Return False as soon as another server's has taken its place: a slow DynamoDB would
        say so only when the next place is taken too. Raises Failed, Unavailable."""
        if not attempt.events:  # it needs no place
            await self._table.transact(attempt)
            return True
        sending = asyncio.create_task(self._table.transact(attempt))
        losing = asyncio.create_task(self._lose(attempt))
        try:
            await asyncio.wait([sending, losing], return_when=asyncio.FIRST_COMPLETED)
            answered = sending.done()
            (sending if answered else losing).result()
            return answered
        finally:
            sending.cancel()
            losing.cancel()

    async def _lose(self, attempt: Attempt) -> None:
        """Return when a slow transaction's place is taken, and it is time to send the next."""
        delay, written = SLOW / 2, None
        while written is not False:
            await asyncio.sleep(delay)
            delay, written = _POLL, await self._look_up(attempt)
        if not self._turns.leads:
            await asyncio.sleep(_POLL)  # the leader goes first

    async def _look_up(self, attempt: Attempt) -> bool | None:
        """Return whether DynamoDB carried out a transaction; None if it still may do so, or does not answer."""
        try:
            newest = await self._table.newest()
            return None if newest == attempt.before else await self._table.wrote(attempt)
        except Unavailable as error:
            self._why = str(error)
            return None

    async def _drop_failed(self, batch: Batch, attempt: Attempt, reasons: Sequence[Item]) -> bool:
        """Fail the commits that can't be written, and prepare the next try for the others. Return whether the try has
        shown something new, unlike one that was throttled. Raises Unavailable."""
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
            self._why = "other transactions got in its way, or the table is throttled"
            await asyncio.sleep(_RETRY_FIRST * random.uniform(0.2, 1))
            return False
        elif not revisions:
            raise Unavailable(f"a transaction was cancelled: {[reason.get('Message') for reason in reasons]}")
        return True

    def _succeed(self, batch: Batch, attempt: Attempt) -> None:
        """Publish the events, then answer the callers: after its commit, a caller must find the events in the log."""
        self._newest = attempt.revision
        if attempt.events:
            self._written = attempt.revision
            self._wrote(attempt)
        for commit, revision in zip(batch.commits, attempt.revisions, strict=True):
            if not commit.future.done():  # the caller was cancelled
                commit.future.set_result(revision)


def _fail(commits: Iterable[WaitingCommit], error: StoreError) -> None:
    for commit in commits:
        if not commit.future.done():
            commit.future.set_exception(copy(error))  # each waiting task needs its own copy
