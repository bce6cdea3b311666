"""Writes to ZooKeeper."""

from __future__ import annotations

import asyncio
import logging
import os
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from kazoo.protocol import serialization as zk

from dkronpy.storage.store.connections import LEADS, ROUNDS, SLOW, WriteTurns
from dkronpy.storage.store.contract import Conflict, OutcomeUnknown, StoreError, Unavailable, renews
from dkronpy.storage.store.zookeeper.session import Lost
from dkronpy.storage.store.zookeeper.tree import TURN, TransactionDraft, Verdict

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kazoo.exceptions import ZookeeperError
    from kazoo.security import ACL

    from dkronpy.storage.store.contract import Guard, Operation
    from dkronpy.storage.store.zookeeper.replica import Replica
    from dkronpy.storage.store.zookeeper.session import Session
    from dkronpy.storage.store.zookeeper.tree import Batch, Image

log = logging.getLogger(__name__)

# ---- Fair access for servers that write to ZooKeeper at the same time.
#
# The server that wrote last learns first where the log ends, so it would win every race as long as it has something to
# write. Therefore a server that loses twice changes a node that all servers watch. The others then wait until they see
# that it has written. A slow ZooKeeper would take too long for that, so there the servers take `WriteTurns`.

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
_LEADER: Final = b"leader"
"""The end of the nonces of the leader's batches."""
_GIVING_WAY: Final = 4
"""For how many times the duration of a slow transaction other servers wait for the leader's next."""


@dataclass(eq=False, slots=True)
class _Waiting:
    """A commit without an outcome yet."""

    guards: Sequence[Guard]
    operations: Sequence[Operation]
    answer: asyncio.Future[int]
    timer: asyncio.TimerHandle = field(init=False)
    """Fails the commit when it has waited too long."""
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
    """Accepts commits, and settles each within `seconds`, or later while ZooKeeper keeps answering in that time."""

    def __init__(self, session: Session, acl: Sequence[ACL], seconds: float) -> None:
        self._session = session
        self._acl = acl
        self._seconds = seconds
        self._waiting: dict[_Waiting, None] = {}  # in the order of their arrival
        self._tries: dict[bytes, _Try] = {}
        """By nonce. All of them are for the same place in the log."""
        self._fairness = Fairness(session)
        self._turns = WriteTurns()
        self._loop = asyncio.get_running_loop()
        self._paused_until = 0.0
        """When (on the loop's clock) this server's newest pause has ended, or will at the latest."""
        self._led = float("-inf")
        """When the leader's newest batch was applied."""
        self._leader_wrote = asyncio.Event()
        """Also set when this server begins to lead."""
        self._writing: asyncio.Task[None] | None = None
        self.newest = 0
        """The newest revision of this store's own commits."""

    async def commit(self, replica: Replica, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Implement `Store.commit`."""
        waiting = _Waiting(guards, operations, self._loop.create_future())
        latest = self._loop.time() + ROUNDS * self._seconds
        waiting.timer = self._loop.call_later(self._seconds, self._overdue, waiting, latest)
        if renews(operations):
            self._turns.renewing(waiting.answer)
            self._leader_wrote.set()
            self._waiting = {waiting: None} | self._waiting
        else:
            self._waiting[waiting] = None

        def answered(answer: asyncio.Future[int]) -> None:
            answer.exception()  # in case the caller was cancelled
            waiting.timer.cancel()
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
        if batch.nonce.endswith(_LEADER):
            self._led = self._loop.time()
            self._leader_wrote.set()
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
        draft = TransactionDraft(image, os.urandom(8) + (_LEADER if self._turns.leads else b""))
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
        if taken:
            await self._send(replica, draft, taken)
        elif doubtful:
            accepted = tuple(self._waiting)
            await replica.catch_up()
            for waiting in accepted:
                waiting.fresh = True

    async def _send(self, replica: Replica, draft: TransactionDraft, taken: Sequence[_Waiting]) -> None:
        batch = draft.batch()
        self._tries[draft.nonce] = _Try(draft.first, taken)
        for waiting in taken:
            waiting.tries += 1
        accepted, sent = tuple(self._waiting), self._loop.time()
        try:
            failed = await self._transact(replica, draft.requests(batch, self._acl))
        except Lost:
            raise
        except StoreError as error:
            self._rejected(draft.nonce, error)
            return
        seconds = self._loop.time() - sent
        if failed is None:
            replica.advance(draft.first, batch)
            self._fairness.won()
            for waiting in accepted:  # the image was the newest
                waiting.fresh = True
        elif failed[0] >= TransactionDraft.LINKS:
            self._rejected(
                draft.nonce, replica.spoiled(f"operation {failed[0]} of a commit: {type(failed[1]).__name__}")
            )
        else:
            if seconds < SLOW:
                await self._fairness.lost()
            await replica.reach(draft.first)
        if seconds >= SLOW and not self._turns.leads and sent - self._led < LEADS:
            await self._give_way(seconds)
        elif failed is None:
            await self._turns.after_own(seconds)
        self._paused_until = self._loop.time()

    async def _transact(self, replica: Replica, requests: Sequence[Any]) -> tuple[int, ZookeeperError] | None:
        """Do what `Session.commit` does. If that is slow, ask for the batch that takes this place in the log meanwhile:
        later, the request would wait behind those of other tasks, which are as slow."""
        timer = self._loop.call_later(SLOW / 2, replica.read_ahead)
        try:
            return await self._session.commit(requests)
        finally:
            timer.cancel()

    async def _give_way(self, seconds: float) -> None:
        """Wait until the leader has written, after a slow transaction of `seconds`. Two other servers would otherwise
        keep it out: it learns only from its answer that it has lost, and by then the next transaction is on its way."""
        self._leader_wrote.clear()
        self._paused_until = self._loop.time() + _GIVING_WAY * seconds
        with suppress(TimeoutError):
            async with asyncio.timeout_at(self._paused_until):
                await self._leader_wrote.wait()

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

    def _overdue(self, waiting: _Waiting, latest: float) -> None:
        """Give up a commit, unless it only waits for other requests and it is not yet `latest`."""
        due = min(max(self._session.answered, self._paused_until) + self._seconds, latest)
        if due > self._loop.time():
            waiting.timer = self._loop.call_at(due, self._overdue, waiting, latest)
        else:
            self._give_up(waiting)

    def _give_up(self, waiting: _Waiting) -> None:
        if waiting.answer.done():
            return
        kind = OutcomeUnknown if waiting.tries else Unavailable
        waiting.answer.set_exception(kind(f"ZooKeeper did not answer a commit: {self._session.trouble()}"))
