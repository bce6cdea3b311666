"""Writes to ZooKeeper."""

from __future__ import annotations

import asyncio
import logging
import os
from contextlib import suppress
from copy import copy
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kazoo.protocol import serialization as zk

from dkronpy.store.contract import Conflict, OutcomeUnknown, StoreError, Unavailable
from dkronpy.store.zookeeper.session import Lost
from dkronpy.store.zookeeper.tree import TURN, TransactionDraft, Verdict

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kazoo.security import ACL

    from dkronpy.store.contract import Guard, Operation
    from dkronpy.store.zookeeper.replica import Replica
    from dkronpy.store.zookeeper.session import Session
    from dkronpy.store.zookeeper.tree import Batch, Image

log = logging.getLogger(__name__)

# ---- Fair access for servers that write to ZooKeeper at the same time.
#
# The server that wrote last learns first where the log ends, so it would win every race as long as it has something to
# write. Therefore a server that loses twice changes a node that all servers watch. The others then wait until they see
# that it has written.

_LOST: Final = 2
"""The number of races lost in a row before a server asks for its turn."""
_LONGEST: Final = 0.2
"""The longest time in seconds that others wait, in case the server that asked has disappeared."""
_BETWEEN: Final = 0.002
"""Seconds between their checks."""


class Fairness:
    """One server's part: it asks for a turn when it keeps losing, and waits while another server has its turn."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._watching = False
        self._beginning: asyncio.Task[None] | None = None
        self._watcher = session.watcher(self._asked_for)
        self._lost = 0
        self._asking = False
        self._asked = False

    async def wait(self, replica: Replica) -> None:
        """Call before a transaction: if another server has asked for a turn, wait until it has written. Raises
        Unavailable."""
        if not self._asked:
            return
        self._asked = False
        position = (await replica.image()).position
        with suppress(TimeoutError):
            async with asyncio.timeout(_LONGEST):
                while (await replica.image()).position == position:
                    await asyncio.sleep(_BETWEEN)
                    await replica.update()

    def won(self) -> None:
        """Call after a successful transaction."""
        self._lost = 0
        if not self._watching:
            self._watching = True
            self._beginning = asyncio.create_task(self._watch())

    async def lost(self) -> None:
        """Call after another server's transaction came first. Raises Unavailable."""
        self._lost += 1
        if self._lost % _LOST == 0:
            self._asking = self._watching
            await self._session.ask(zk.SetData(TURN, b"", -1))

    async def _watch(self) -> None:
        try:
            await self._session.ask(zk.Exists(TURN, self._watcher))
        except Unavailable:
            self._watching = False  # the next transaction tries again

    def _asked_for(self) -> None:
        """The node was changed by another server or by this one, or the connection was lost."""
        self._watching = False
        self._asked = not self._asking and self._lost < _LOST
        self._asking = False


# ---- Writes commits to ZooKeeper, one transaction after another. All waiting commits share the next transaction.

_RETRY: Final = 0.05
"""Seconds between tries while ZooKeeper is unavailable."""


@dataclass(eq=False, slots=True)
class _Waiting:
    """A commit without an outcome yet."""

    guards: Sequence[Guard]
    operations: Sequence[Operation]
    answer: asyncio.Future[int]
    fresh: bool = False
    """Whether the image has everything that any server answered before this commit was accepted."""
    tries: int = 0
    """The number of transactions with this commit whose outcome is unknown. At most one of them can have happened."""


@dataclass(frozen=True, slots=True)
class _Try:
    """A transaction that was sent: its first revision and its commits."""

    first: int
    commits: Sequence[_Waiting]


class LogWriter:
    """Accepts commits, and settles each within `seconds`."""

    def __init__(self, session: Session, acl: Sequence[ACL], seconds: float) -> None:
        self._session = session
        self._acl = acl
        self._seconds = seconds
        self._waiting: dict[_Waiting, None] = {}  # in the order of their arrival
        self._tries: dict[bytes, _Try] = {}
        """By nonce. All of them are for the same place in the log."""
        self._fairness = Fairness(session)
        self._writing: asyncio.Task[None] | None = None
        self.newest = 0
        """The newest revision of this store's own commits."""

    async def commit(self, replica: Replica, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Implement `Store.commit`."""
        loop = asyncio.get_running_loop()
        waiting = _Waiting(guards, operations, loop.create_future())
        timer = loop.call_later(self._seconds, self._give_up, waiting)
        self._waiting[waiting] = None

        def answered(answer: asyncio.Future[int]) -> None:
            answer.exception()  # in case the caller was cancelled
            timer.cancel()
            del self._waiting[waiting]

        waiting.answer.add_done_callback(answered)
        if self._writing is None:
            self._writing = asyncio.create_task(self._write(replica))
        return await asyncio.shield(waiting.answer)

    async def close(self) -> None:
        """Finish the accepted commits."""
        await asyncio.gather(*(waiting.answer for waiting in self._waiting), return_exceptions=True)
        if self._writing is not None:
            self._writing.cancel()
            await asyncio.gather(self._writing, return_exceptions=True)

    def applied(self, first: int, batch: Batch) -> None:
        """Settle the tries for this place in the log: the one whose batch is there has succeeded, the others have
        failed."""
        for nonce, each in list(self._tries.items()):
            if each.first == first:
                del self._tries[nonce]
                for revision, waiting in enumerate(each.commits, first):
                    waiting.tries -= 1
                    if nonce == batch.nonce and not waiting.answer.done():
                        self.newest = revision
                        waiting.answer.set_result(revision)

    async def _write(self, replica: Replica) -> None:
        try:
            while self._waiting:
                try:
                    await self._write_batch(replica)
                except Unavailable as error:
                    log.debug("retrying commits: %s", error)
                    await asyncio.sleep(_RETRY)
                for _ in range(2):  # callers that just got an answer may commit again: include it
                    await asyncio.sleep(0)
        except Exception:
            log.exception("commits to ZooKeeper failed")
            for waiting in tuple(self._waiting):
                self._give_up(waiting)
        finally:
            self._writing = None

    async def _write_batch(self, replica: Replica) -> None:
        """Raises Unavailable if the transaction should be tried again."""
        if self._tries:
            await replica.catch_up()
            self._forget(await replica.image())
        await self._fairness.wait(replica)
        await self._session.connected()
        image = await replica.image()
        if unread := [key for waiting in self._waiting for key in image.unread(waiting.guards)]:
            await replica.learn(unread)
            return
        draft = TransactionDraft(image, os.urandom(8))
        taken: list[_Waiting] = []
        doubtful = False
        for waiting in tuple(self._waiting):
            if waiting.answer.done():
                continue
            match draft.add(waiting.guards, waiting.operations):
                case Verdict.TAKEN:
                    taken.append(waiting)
                case Verdict.LATER:
                    pass
                case Verdict.BROKEN if waiting.fresh:
                    waiting.answer.set_exception(Conflict(image.broken(waiting.guards) or ""))
                case Verdict.UNCHANGED if waiting.fresh:
                    waiting.answer.set_result(image.position)
                case Verdict.BROKEN | Verdict.UNCHANGED:
                    doubtful = True
        if doubtful:
            accepted = tuple(self._waiting)
            await replica.catch_up()
            for waiting in accepted:
                waiting.fresh = True
        elif taken:
            await self._send(replica, draft, taken)

    async def _send(self, replica: Replica, draft: TransactionDraft, taken: Sequence[_Waiting]) -> None:
        batch = draft.batch()
        self._tries[draft.nonce] = _Try(draft.first, taken)
        for waiting in taken:
            waiting.tries += 1
        try:
            failed = await self._session.commit(draft.requests(batch, self._acl))
        except Lost:
            raise
        except StoreError as error:
            self._rejected(draft.nonce, error)
            return
        if failed is None:
            replica.advance(draft.first, batch)
            self._fairness.won()
        elif failed[0] < TransactionDraft.LINKS:
            await self._fairness.lost()
            await replica.step()
        else:
            self._rejected(
                draft.nonce, replica.spoiled(f"operation {failed[0]} of a commit: {type(failed[1]).__name__}")
            )

    def _rejected(self, nonce: bytes, error: StoreError) -> None:
        """Fail the commits of a transaction that did not happen and would fail again."""
        for waiting in self._tries.pop(nonce).commits:
            waiting.tries -= 1
            if not waiting.answer.done():
                unknown = OutcomeUnknown(f"ZooKeeper rejected a commit that it may have written before: {error}")
                waiting.answer.set_exception(unknown if waiting.tries else copy(error))

    def _forget(self, image: Image) -> None:
        """Fail the tries whose place the log no longer has: their outcome stays unknown."""
        for nonce, each in list(self._tries.items()):
            if each.first <= image.position:
                del self._tries[nonce]
                for waiting in each.commits:
                    waiting.tries -= 1
                    if not waiting.answer.done():
                        waiting.answer.set_exception(
                            OutcomeUnknown("ZooKeeper's log no longer shows whether a commit was written")
                        )

    def _give_up(self, waiting: _Waiting) -> None:
        if waiting.answer.done():
            return
        kind = OutcomeUnknown if waiting.tries else Unavailable
        waiting.answer.set_exception(kind(f"ZooKeeper did not answer a commit: {self._session.trouble()}"))
