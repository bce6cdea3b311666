"""Gives asyncio code access to the history's SQLite file, through one writing thread and a few reading threads."""

import asyncio
import logging
import os
import queue
import sqlite3
import threading
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec

from dkronpy.storage.history.contract import HistoryDamagedError, HistoryError
from dkronpy.storage.history.sqlite.connection import (
    ConnectionWork,
    WorkOutcome,
    commit_batch,
    connect,
    create_file,
    history_error,
    migrate,
)
from dkronpy.storage.history.sqlite.rebuild import FileRebuild, discard_rebuilt_file
from dkronpy.storage.history.sqlite.writing_process import WritingProcess
from dkronpy.util.files.durable import sync_directory

log = logging.getLogger(__name__)


_READER_THREADS = 3
_MAX_REQUESTS_PER_TRANSACTION = 256
_FREEZE_TIMEOUT_SECONDS = 0.2
"""Freezing the file waits this long for readers that still need its older pages. Writes are blocked meanwhile."""


@dataclass(frozen=True, slots=True)
class _WriterRequest:
    """Work for the writing thread, and the future that the caller awaits."""

    work: ConnectionWork
    is_portable: bool
    future: asyncio.Future[Any]


@dataclass(frozen=True, slots=True)
class FrozenFile[T]:
    """A database file that doesn't change while it is copied. `state` is the result of the caller's query at that
    moment. `read(offset, length)` returns bytes of the file, and raises HistoryError."""

    state: T
    size: int
    read: Callable[[int, int], Awaitable[bytes]]


class SqliteDatabase:
    """The database in the file `path`, in WAL mode. The file is created if needed, for its owner alone.

    All waiting writes go into one transaction and share one flush to the disk. They return once it is durable. Reads
    block neither the event loop nor the writing thread.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self.is_open = False
        self._freezer: sqlite3.Connection | None = None
        """The connection whose transaction keeps the file frozen."""
        self._descriptor: int | None = None
        """The descriptor for reading the frozen file. It stays open: closing it would release SQLite's locks."""
        self._write_lock = threading.Lock()
        self._rebuild_lock = threading.Lock()
        self._rebuild: FileRebuild | None = None

    async def open(self) -> None:
        """Connect, and update the schema to the newest version. Raises HistoryError."""
        self._loop = asyncio.get_running_loop()
        try:
            await asyncio.to_thread(self._start)
        except (OSError, sqlite3.Error) as error:
            raise history_error(self._path, error) from error
        self.is_open = True

    async def close(self) -> None:
        """Finish the accepted writes, then close the file."""
        if self.is_open:
            self.is_open = False
            await asyncio.to_thread(self._stop)

    async def write[T](self, work: Callable[[sqlite3.Connection], T], *, is_portable: bool = False) -> T:
        """Do `work` in a transaction, and return its result once it is durable. If another request in the transaction
        fails, `work` is called again. It is done even if the caller is cancelled. Raises HistoryError, and whatever
        `work` raises.

        Portable work may be done in the `WritingProcess`. It can be pickled, as can its result, and it may be repeated
        after it was committed."""
        self._check_open()
        future: asyncio.Future[T] = self._loop.create_future()
        self._requests.put(_WriterRequest(work, is_portable, future))
        return await future

    async def read[T](self, work: Callable[[sqlite3.Connection], T]) -> T:
        """Return the result of `work` on a snapshot of the database. Raises HistoryError and what `work` raises."""
        self._check_open()
        return await self._loop.run_in_executor(self._pool, self._read_snapshot, work)

    async def check_in_place(self) -> None:
        """Raise HistoryDamagedError if the open file has been deleted or replaced, which SQLite does not notice. Raises
        HistoryError."""
        self._check_open()
        try:
            moved = await self.read(lambda _: self._path.stat().st_ino != self._inode)  # Reads exclude a rebuild's end.
        except FileNotFoundError:
            moved = True
        except OSError as error:
            raise history_error(self._path, error) from error
        if moved:
            fault = f"the history {self._path} was deleted or replaced while in use"
            raise HistoryDamagedError(fault, "restart the agent")

    @asynccontextmanager
    async def freeze[T](self, query: Callable[[sqlite3.Connection], T]) -> AsyncGenerator[FrozenFile[T]]:
        """Keep the main file complete and unchanged, so that it can be copied. Writes continue into the write-ahead
        log. `query` reads from the frozen database. Raises HistoryError, also if the file is already frozen."""
        self._check_open()
        if self._freezer is not None:
            raise HistoryError("another server is copying the history")
        try:
            if self._descriptor is None:
                self._descriptor = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC)
            freezer = self._freezer = connect(self._path)
        except (OSError, sqlite3.Error) as error:
            raise history_error(self._path, error) from error
        descriptor = self._descriptor
        in_use = threading.Lock()

        def freeze(_: sqlite3.Connection) -> tuple[T, int]:
            with in_use:
                size = _freeze(freezer)
                return query(freezer), size

        async def read(offset: int, length: int) -> bytes:
            self._check_open()
            if self._freezer is not freezer:
                raise HistoryError(f"the history {self._path} has been closed")
            try:
                return await self._loop.run_in_executor(self._pool, os.pread, descriptor, length, offset)
            except OSError as error:
                raise HistoryError(f"can't read the history {self._path}: {error.strerror}") from error

        try:
            # Running as a write keeps other commits out between the checkpoint and the start of the read transaction.
            yield FrozenFile(*await self.write(freeze), read)
        finally:
            with in_use:  # `freeze` only still runs if this task was cancelled
                freezer.close()
            if self._freezer is freezer:
                self._freezer = None

    async def checkpoint(self) -> None:
        """Move the write-ahead log into the file, as far as readers allow. Only that makes the file shrink."""

        def work() -> None:
            with self._write_lock:
                self._connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()

        self._check_open()
        try:
            await self._loop.run_in_executor(self._pool, work)
        except sqlite3.Error as error:
            raise history_error(self._path, error) from error

    async def rebuild(self) -> None:
        """Replace the file by a copy with the current layout, while reads and writes go on. Raises HistoryError."""
        try:
            await asyncio.to_thread(self._run_rebuild)
        except (OSError, sqlite3.Error) as error:
            raise history_error(self._path, error) from error

    def _check_open(self) -> None:
        if not self.is_open:
            raise HistoryError(f"the history {self._path} is not open")

    def _resolve(self, batch: Sequence[_WriterRequest], outcomes: Sequence[WorkOutcome]) -> None:
        for request, (result, error) in zip(batch, outcomes, strict=True):
            if request.future.done():  # the caller was cancelled
                if error:
                    log.error("a write to the history failed after its caller was cancelled", exc_info=error)
            elif error:
                request.future.set_exception(error)
            else:
                request.future.set_result(result)

    # Everything below runs in threads.

    def _start(self) -> None:
        create_file(self._path)
        discard_rebuilt_file(self._path)
        self._readers: queue.SimpleQueue[sqlite3.Connection] = queue.SimpleQueue()
        for reader in self._connect():
            self._readers.put(reader)
        self._pool = ThreadPoolExecutor(_READER_THREADS, thread_name_prefix="history-reader")
        self._requests: queue.SimpleQueue[_WriterRequest | None] = queue.SimpleQueue()
        self._writer = threading.Thread(target=self._run_writer, name="history-writer", daemon=True)
        self._writer.start()

    def _connect(self) -> list[sqlite3.Connection]:
        """Open the connection for writing, and return those for reading."""
        self._inode = self._path.stat().st_ino
        with ExitStack() as close_on_error:
            self._connection = close_on_error.enter_context(closing(connect(self._path)))
            migrate(self._connection, self._path)
            readers = [close_on_error.enter_context(closing(connect(self._path))) for _ in range(_READER_THREADS)]
            for reader in readers:
                reader.execute("PRAGMA query_only = ON")
            self._process = WritingProcess(self._path)
            close_on_error.pop_all()
        return readers

    def _stop(self) -> None:
        with self._rebuild_lock:  # A rebuild stops as soon as it sees that the file is no longer open.
            self._pool.shutdown()
        for _ in range(_READER_THREADS):
            self._readers.get_nowait().close()
        self._requests.put(None)
        self._writer.join()
        self._disconnect()

    def _disconnect(self) -> None:
        """Close all but the connections for reading."""
        self._process.close()
        self._connection.close()
        freezer = self._freezer
        self._freezer = None
        if freezer is not None:
            freezer.close()
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _run_rebuild(self) -> None:
        with self._rebuild_lock, ExitStack() as cleanup:
            self._check_open()
            with self._write_lock:
                rebuild = self._rebuild = FileRebuild(self._path, cleanup)
            try:
                rebuild.copy(lambda: self.is_open)
            except BaseException:
                with self._write_lock:
                    self._rebuild = None
                raise
            with self._write_lock:
                self._rebuild = None
                rebuild.finish()
                self._swap_in(rebuild.path)

    def _swap_in(self, new: Path) -> None:
        if self._freezer is not None:
            raise HistoryError("another server is copying the history")
        path = self._path.resolve()
        readers = [self._readers.get() for _ in range(_READER_THREADS)]
        try:
            for reader in readers:
                reader.close()
            self._disconnect()
            if os.path.exists(f"{path}-wal"):  # The last connection deletes it.
                raise HistoryError(f"another program has the history {path} open")
            if path.stat().st_ino != self._inode:
                raise HistoryError(f"the history {path} was replaced while in use")
            new.replace(path)
            sync_directory(path.parent)
        finally:
            try:
                readers = self._connect()
            finally:  # Closed connections make reads fail instead of wait.
                for reader in readers:
                    self._readers.put(reader)

    def _read_snapshot[T](self, work: Callable[[sqlite3.Connection], T]) -> T:
        connection = self._readers.get()  # There is one for each thread, except at the end of a rebuild.
        try:
            connection.execute("BEGIN")
            return work(connection)
        except (sqlite3.Error, msgspec.MsgspecError) as error:
            raise history_error(self._path, error) from error
        finally:
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            self._readers.put(connection)

    def _run_writer(self) -> None:
        """Commit waiting requests until `close`."""
        while batch := self._next_batch():
            with self._write_lock:
                outcomes = self._commit(batch)
            self._loop.call_soon_threadsafe(self._resolve, batch, outcomes)

    def _commit(self, batch: Sequence[_WriterRequest]) -> list[WorkOutcome]:
        works = [request.work for request in batch]
        is_portable = all(request.is_portable for request in batch)
        outcomes = self._process.commit(works) if is_portable else None
        if outcomes is None:
            started = time.thread_time()
            outcomes = commit_batch(self._connection, self._path, works)
            self._process.add_load(time.thread_time() - started)
        if self._rebuild is not None and is_portable:
            self._rebuild.remember([work for work, (_, error) in zip(works, outcomes, strict=True) if error is None])
        elif self._rebuild is not None:
            self._rebuild.give_up("the servers are copying or reorganizing the history")
        return outcomes

    def _next_batch(self) -> list[_WriterRequest]:
        """Wait for requests and return them. Return nothing after `close`."""
        batch: list[_WriterRequest] = []
        while not batch or (len(batch) < _MAX_REQUESTS_PER_TRANSACTION and not self._requests.empty()):
            try:
                request = self._requests.get(timeout=self._process.stop_if_idle())
            except queue.Empty:
                continue
            if request is None:
                self._requests.put(None)  # for the next call
                break
            batch.append(request)
        return batch


def inspect[T](path: Path, query: Callable[[sqlite3.Connection], T], *, every_page: bool) -> T:
    """Return what `query` reads from a file that nobody has open. With `every_page`, check the whole file for damage
    first. This function blocks. Raises HistoryError."""
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?immutable=1", uri=True)) as connection:
            if every_page and connection.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
                raise HistoryDamagedError(f"the history {path} has damaged pages", "restore a copy")
            return query(connection)
    except sqlite3.Error as error:
        raise history_error(path, error) from error


def _freeze(connection: sqlite3.Connection) -> int:
    """Move the whole write-ahead log into the file, and begin to read. SQLite does not change the file until this
    transaction ends. Return the file's size. Nobody may commit meanwhile. Raises HistoryError."""
    if connection.in_transaction:
        connection.execute("ROLLBACK")
    deadline = time.monotonic() + _FREEZE_TIMEOUT_SECONDS
    while True:
        busy, frames, moved = connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        if not busy and frames == moved:
            break
        if time.monotonic() > deadline:
            raise HistoryError("a long query of the history is under way")
        time.sleep(_FREEZE_TIMEOUT_SECONDS / 20)
    connection.execute("BEGIN")
    return connection.execute("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size").fetchone()[0]
