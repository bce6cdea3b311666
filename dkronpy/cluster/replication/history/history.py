"""Provides the history of executions for servers with an embedded store, whether one server runs or several."""

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from dkronpy.cluster.replication.history import blobs, transfer
from dkronpy.cluster.replication.history.entries import drop_truncated_chunks
from dkronpy.cluster.replication.history.follower import LogFollower
from dkronpy.cluster.replication.history.log import HistoryLog, delete_logs
from dkronpy.cluster.replication.history.log_blobs import LogBlobs
from dkronpy.cluster.replication.history.replica_file import AppliedPart, ReplicaFile, ReplicaState
from dkronpy.cluster.replication.history.writer import WRITE_TIMEOUT_SECONDS, HistoryLogWriter
from dkronpy.cluster.rpc.app import Handler
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, OutputChunk
from dkronpy.storage.history.changes import HistoryChange
from dkronpy.storage.history.contract import HistoryDamagedError, HistoryError, OutputLimit
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.history.tables import IndexProgress, Work
from dkronpy.storage.store.contract import Store, StoreError
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _LogWorkers:
    """The parts that work on the log of one era."""

    log: HistoryLog
    follower: LogFollower
    writer: HistoryLogWriter


class ReplicatedHistory(SqliteHistory):
    """A history in the SQLite file `path`. It accepts writes after `begin_era`, `follow_era` or `continue_alone`.

    A single server writes directly to its file. Several servers append their changes to a log in the store, and each
    applies the log to its own file. An era is the lifetime of one etcd cluster, and has its own log. `peer_addresses`
    returns the other members' RPC addresses by name, with "" for an unknown address. Large output travels beside the
    log, as blobs."""

    has_local_index = True

    def __init__(
        self,
        path: Path,
        store: Store,
        *,
        name: str,
        output_limit: OutputLimit,
        peer_addresses: Callable[[], Mapping[str, str]],
        keys: KeyProvider,
    ) -> None:
        super().__init__(path, output_limit=output_limit)
        self._log_store = store
        self._name = name
        self._peer_addresses = peer_addresses
        self._keys = keys
        self._blobs = blobs.Blobs(Path(f"{path}.blobs"), name, keys)
        self._file = ReplicaFile(path, self._database, self._on_applied, self._on_replaced)
        self._listeners: list[Callable[[ExecutionKey], None]] = []
        self._alone = False
        self._workers: _LogWorkers | None = None
        """The workers that accept writes, unless the server is alone."""
        self._started_workers: _LogWorkers | None = None
        """The workers that `run` may run. Writes are already queued earlier, while the file is being prepared."""
        self._switched = asyncio.Event()
        self._file_lock = asyncio.Lock()
        """Held by whoever applies the log to the file or moves the file to another era."""
        self.up_to_date = asyncio.Event()
        """Set while the file is complete and close to the log's head."""

    @property
    def fault(self) -> str | None:
        """Why the file is not up to date."""
        if self._workers is None:
            return None
        if fault := self._workers.follower.fault:
            return fault
        return None if self.up_to_date.is_set() else "catches up with the history of the other servers"

    async def open(self) -> None:
        """Open the file. Damage is tolerated if there are peers from which the history can be copied."""
        try:
            await super().open()
        except HistoryDamagedError as error:
            if not self._peer_addresses():
                raise
            log.warning("%s; this server copies it again from another server", error.fault)
        await self._file.discard_copy()
        await self._blobs.load()

    async def close(self) -> None:
        self._switch(None)
        async with self._file_lock:
            await self._blobs.channels.close()
            await super().close()

    # ---- eras

    async def begin_era(self, era: str) -> None:
        """Make this file the origin of a new era, durably and without calling the store. Raises HistoryError."""
        self._switch(era)
        try:
            await self._file.attach_to_log(era)
        except HistoryError:
            self._switch(None, alone=True)
            raise
        self._start()

    def follow_era(self, era: str) -> None:
        """Make this server a member of an era. `run` copies the file from another server if that is needed."""
        if self._workers is None or self._workers.log.era != era:
            self._switch(era)
            self.up_to_date.clear()
        self._start()

    def detach(self) -> None:
        """Forget the log when the store is discarded. The next store may have a different log of the same era."""
        self._switch(None)
        self._file.has_diverged = False
        self.up_to_date.clear()

    async def continue_alone(self) -> None:
        """Continue alone: apply what is left in the log, and delete it. No other server may use the store. Raises
        HistoryError; then call it again."""
        if self._alone:
            return
        self._switch(None)
        async with self._file_lock:
            state = await self._file.read_state()
            try:
                if state is not None:
                    await self._apply_remaining_entries(state)
                await delete_logs(self._log_store)
            except StoreError as error:
                raise HistoryError(f"can't take the history's log out of the store: {error}") from error
            if state is not None:
                await self._file.detach_from_log()
            await self._blobs.delete(list(self._blobs.stored_at))
            self._alone = True
            self.up_to_date.set()

    async def _apply_remaining_entries(self, state: ReplicaState) -> None:
        history_log = HistoryLog(self._log_store, state.era)
        number = state.position.number
        await history_log.load()
        if number < history_log.tail.number:
            log.warning("the history lacks the runs that the other servers recorded while this server was down")
        own_blobs = LogBlobs(history_log, self._blobs, dict)
        while entries := await history_log.read(number):
            try:
                position, _ = await self._file.apply(await own_blobs.resolve(entries))
                number = position.number
            except blobs.BlobError:
                log.warning("the history lacks some output, and results, that only the other servers had")
                number = entries[0][0]

    def _switch(self, era: str | None, *, alone: bool = False) -> None:
        """Send later writes to the log of an era, to the file, or nowhere."""
        if self._workers is not None:
            self._workers.writer.stop()
            self._switched.set()
        self._alone = alone
        self._workers = None
        self._started_workers = None
        if era is not None:
            history_log = HistoryLog(self._log_store, era)
            log_blobs = LogBlobs(history_log, self._blobs, self._peer_addresses)
            follower = LogFollower(
                history_log, log_blobs, self._file, self._name, self._peer_addresses, self.up_to_date
            )
            self._workers = _LogWorkers(history_log, follower, HistoryLogWriter(follower, self._name))

    def _start(self) -> None:
        if self._started_workers is not self._workers:
            self._started_workers = self._workers
            self._switched.set()

    async def run(self, dialer: Dialer) -> None:
        """Work on the log of each era that this server is in, until cancelled. Then writes to a log fail."""
        fetch = partial(transfer.fetch, dialer, self._name, self._keys)
        self._blobs.dialer = dialer
        try:
            while True:
                await self._switched.wait()
                async with self._file_lock, asyncio.TaskGroup() as group:
                    self._switched.clear()
                    if (workers := self._started_workers) is None:
                        continue
                    tasks = [
                        start_critical_task(group, workers.log.watch(), "watching the history's log"),
                        start_critical_task(group, workers.follower.follow(fetch), "following the history's log"),
                        start_critical_task(group, workers.follower.run_maintenance(), "trimming the history's log"),
                        start_critical_task(group, workers.writer.run(), "writing the history's log"),
                    ]
                    await self._switched.wait()
                    for task in tasks:
                        task.cancel()
        finally:
            if self._workers is not None:
                self._switch(None)

    def handlers(self) -> dict[str, Handler]:
        """Return the handlers of the RPC port by path, with which other servers copy the file and exchange blobs."""
        return {transfer.PATH: transfer.handler(self._file, self._name, self._keys), blobs.PATH: self._blobs.handler()}

    # ---- reads and writes

    async def _read[T](self, work: Work[T]) -> T:
        with nullcontext() if self._alone else self._file.recording_damage():
            return await super()._read(work)

    async def _write[T](self, work: Work[T]) -> T:
        with nullcontext() if self._alone else self._file.recording_damage():
            return await super()._write(work)

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        if self._alone:
            await super().write(executions, chunks)
        else:  # `_on_applied` tells the pruner
            await self._apply_changes([drop_truncated_chunks(self._build_write(executions, chunks))])

    async def _apply_changes(self, batch: Sequence[HistoryChange]) -> Sequence[int | None]:
        if self._alone:
            return await super()._apply_changes(batch)
        return await self._require_workers().writer.write(batch)

    async def catch_up(self) -> None:
        if self._alone:
            return
        workers = self._require_workers()
        try:
            async with asyncio.timeout(WRITE_TIMEOUT_SECONDS):
                await workers.log.load()
                await workers.follower.wait_for_entry(workers.log.head.number)
        except StoreError as error:
            raise HistoryError(f"can't read the history's log: {error}") from error
        except TimeoutError:
            raise HistoryError("this server's history is still behind those of the others") from None

    def _require_workers(self) -> _LogWorkers:
        if self._workers is None:
            raise HistoryError("the history is not ready: this server is starting or stopping")
        return self._workers

    def listen(self, on_change: Callable[[ExecutionKey], None]) -> None:
        self._listeners.append(on_change)

    def _on_applied(self, part: AppliedPart) -> None:
        """Notify the readers of live output. Also notify the pruner, because this server may lead, now or later."""
        self._pruner.mark_changed(part.jobs)
        for listener in self._listeners:
            for key in part.keys:
                listener(key)

    def _on_replaced(self) -> None:
        self.copies += 1
        self._pruner.check_all()
        self._index_progress = IndexProgress()
