"""The history of a server that is alone, or one of several with their own store."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from dkronpy.cluster.replication.history import transfer
from dkronpy.cluster.replication.history.entries import key_of, without_dropped
from dkronpy.cluster.replication.history.file import ReplicaFile, Standing
from dkronpy.cluster.replication.history.follower import LogFollower
from dkronpy.cluster.replication.history.log import HistoryLog, delete_logs
from dkronpy.cluster.replication.history.transfer import PATH
from dkronpy.cluster.replication.history.writer import PATIENCE, LogWriter
from dkronpy.cluster.rpc.channel import Keys
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.storage.history.changes import HistoryChange, RewriteFires, WriteRuns
from dkronpy.storage.history.contract import HistoryDamaged, HistoryError, OutputLimit
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.history.tables import Indexed, Key, T, Work
from dkronpy.storage.store.contract import Store, StoreError
from dkronpy.util.tasks import needed

__all__ = ["PATH", "ReplicatedHistory"]

log = logging.getLogger(__name__)

_ABREAST = 32
"""Jobs whose retention is checked at the same time while changes go through the log."""


@dataclass(frozen=True, slots=True)
class _Sharing:
    """The parts that work on the log of one era."""

    log: HistoryLog
    follower: LogFollower
    writer: LogWriter


class ReplicatedHistory(SqliteHistory):
    """A history in the file `path`. It takes writes after `begin`, `follow` or `end`.

    Alone, a server writes to its file. Several servers write their changes to a log in the store, and each applies that
    to its own file. An era is the time from one growth of a single server until a server is alone again. `others`
    returns the RPC addresses of the store's other members by name, "" where one is unknown."""

    own_index = True

    def __init__(
        self,
        path: Path,
        store: Store,
        *,
        name: str,
        output_limit: OutputLimit,
        others: Callable[[], Mapping[str, str]],
        keys: Keys,
    ) -> None:
        super().__init__(path, output_limit=output_limit)
        self._store_of_log = store
        self._name = name
        self._others = others
        self._keys = keys
        self._file = ReplicaFile(path, self._database, self._applied, self._replaced)
        self._listeners: list[Callable[[Key], None]] = []
        self._alone = False
        self._sharing: _Sharing | None = None
        """Where writes go unless the server is alone."""
        self._started: _Sharing | None = None
        """What `run` works on."""
        self._switched = asyncio.Event()
        self._working = asyncio.Lock()
        """Held by whoever applies the log to the file or moves the file to another era."""
        self.whole = asyncio.Event()
        """Set while the file is complete and close to the log's head."""

    @property
    def fault(self) -> str | None:
        """Why the file is not up to date."""
        if self._sharing is None:
            return None
        if fault := self._sharing.follower.fault:
            return fault
        return None if self.whole.is_set() else "catches up with the history of the other servers"

    async def open(self) -> None:
        """A damaged file is no reason to fail if other servers have the history."""
        try:
            await super().open()
        except HistoryDamaged as error:
            if not self._others():
                raise
            log.warning("%s; this server copies it anew from another one", error.fault)
        await self._file.discard_copy()

    async def close(self) -> None:
        self._switch(None)
        async with self._working:
            await super().close()

    # ---- eras

    async def begin(self, era: str) -> None:
        """Make this file the origin of a new era, durably and without calling the store. Raises HistoryError."""
        self._switch(era)
        try:
            await self._file.begin(era)
        except HistoryError:
            self._switch(None, alone=True)
            raise
        self._start()

    def follow(self, era: str) -> None:
        """Make this server a member of an era. `run` copies the file from another server if that is needed."""
        if self._sharing is None or self._sharing.log.era != era:
            self._switch(era)
            self.whole.clear()
        self._start()

    def detach(self) -> None:
        """Forget the log, because this server gives up its store. The next one may have another log of the same era."""
        self._switch(None)
        self._file.diverged = False
        self.whole.clear()

    async def end(self) -> None:
        """Continue alone: apply what is left in the log, and delete it. No other server may use the store. Raises
        HistoryError; then call it again."""
        if self._alone:
            return
        self._switch(None)
        async with self._working:
            standing = await self._file.standing()
            try:
                if standing is not None:
                    await self._apply_rest(standing)
                await delete_logs(self._store_of_log)
            except StoreError as error:
                raise HistoryError(f"can't take the history's log out of the store: {error}") from error
            if standing is not None:
                await self._file.end()
            self._alone = True
            self.whole.set()

    async def _apply_rest(self, standing: Standing) -> None:
        rest, number = HistoryLog(self._store_of_log, standing.era), standing.place.number
        await rest.load()
        if number < rest.tail.number:
            log.warning("the history lacks what only the other servers have stored while this one was away")
        while entries := await rest.read(number):
            await self._file.apply(entries)
            number = entries[-1][0]

    def _switch(self, era: str | None, *, alone: bool = False) -> None:
        """Send later writes to the log of an era, to the file, or nowhere."""
        if self._sharing is not None:
            self._sharing.writer.stop()
            self._switched.set()
        self._alone, self._sharing, self._started = alone, None, None
        self._pruner.abreast = 1 if era is None else _ABREAST
        if era is not None:
            history_log = HistoryLog(self._store_of_log, era)
            follower = LogFollower(history_log, self._file, self._name, self._others, self.whole)
            self._sharing = _Sharing(history_log, follower, LogWriter(follower, self._name))

    def _start(self) -> None:
        if self._started is not self._sharing:
            self._started = self._sharing
            self._switched.set()

    async def run(self, dialer: Dialer) -> None:
        """Work on the log of each era that this server is in, until cancelled. Then writes to a log fail."""
        fetch = partial(transfer.fetch, dialer, self._name, self._keys)
        try:
            while True:
                await self._switched.wait()
                async with self._working, asyncio.TaskGroup() as group:
                    self._switched.clear()
                    if (sharing := self._started) is None:
                        continue
                    tasks = [
                        needed(group, sharing.log.watch(), "watching the history's log"),
                        needed(group, sharing.follower.follow(fetch), "following the history's log"),
                        needed(group, sharing.follower.tend(), "trimming the history's log"),
                        needed(group, sharing.writer.run(), "writing the history's log"),
                    ]
                    await self._switched.wait()
                    for task in tasks:
                        task.cancel()
        finally:
            if self._sharing is not None:
                self._switch(None)

    def handler(self) -> Handler:
        """Return the handler of `PATH` on the RPC port, from which other servers copy the file."""
        return transfer.handler(self._file, self._name, self._keys)

    # ---- reads and writes

    async def _read(self, work: Work[T]) -> T:
        with nullcontext() if self._alone else self._file.noting_damage():
            return await super()._read(work)

    async def _write(self, work: Work[T]) -> T:
        with nullcontext() if self._alone else self._file.noting_damage():
            return await super()._write(work)

    async def _store(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        if self._alone:
            await super()._store(executions, chunks)
        else:
            await self._change(without_dropped(self._runs(executions, chunks)))

    async def _change(self, change: HistoryChange) -> int | None:
        if self._alone:
            return await super()._change(change)
        return await self._shared().writer.write(change)

    async def catch_up(self) -> None:
        if self._alone:
            return
        sharing = self._shared()
        try:
            async with asyncio.timeout(PATIENCE):
                await sharing.log.load()
                await sharing.follower.reach(sharing.log.head.number)
        except StoreError as error:
            raise HistoryError(f"can't read the history's log: {error}") from error
        except TimeoutError:
            raise HistoryError("this server's history is still behind those of the others") from None

    def _shared(self) -> _Sharing:
        if self._sharing is None:
            raise HistoryError("the history is not ready: this server is starting or stopping")
        return self._sharing

    def listen(self, grew: Callable[[Key], None]) -> None:
        self._listeners.append(grew)

    def _applied(self, changes: Sequence[HistoryChange]) -> None:
        """Tell readers of output, and the pruner: this server may lead, now or later."""
        for change in changes:
            if isinstance(change, RewriteFires):
                self._pruner.note([change.job])
            elif isinstance(change, WriteRuns):
                self._pruner.note(execution.job for execution in change.executions)
                for key in {*map(key_of, change.chunks), *(execution.key for execution in change.executions)}:
                    for grew in self._listeners:
                        grew(key)

    def _replaced(self) -> None:
        self._pruner.check_all()
        self._indexing = Indexed()
