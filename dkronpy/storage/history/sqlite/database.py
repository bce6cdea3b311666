"""An SQLite database with one thread that writes and a few that read."""

from __future__ import annotations

import asyncio
import logging
import operator
import os
import queue
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic, TypeVar

import msgspec

from dkronpy.storage.history.contract import HistoryDamaged, HistoryError, HistoryFull
from dkronpy.storage.history.sqlite.schema import ADDED, APPLICATION_ID, EMPTY_INDEX, MIGRATIONS, UNKNOWN_WRITER
from dkronpy.storage.history.text import contains_any_case

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
    from pathlib import Path

log = logging.getLogger(__name__)

T = TypeVar("T")

_READERS = 3
_BATCH = 256
"""The maximum number of requests in one transaction."""
_WAL_KEPT = 64 << 20
"""Bytes to which the write-ahead log shrinks after a long read has made it grow."""
_SETTLING = 0.2
"""Seconds for which writes wait while the file is to be frozen, but readers still need its older pages."""
_FULL = frozenset({sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_SHMSIZE})
_DAMAGED = frozenset({sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_CORRUPT})


@dataclass(frozen=True, slots=True)
class _Request:
    """Work for the writing thread, and the future that the caller awaits."""

    work: Callable[[sqlite3.Connection], Any]
    future: asyncio.Future[Any]


_Outcome = tuple[_Request, Any, Exception | None]
"""A request with its result or its error."""


@dataclass(frozen=True, slots=True)
class FrozenFile(Generic[T]):
    """The bytes of a database at one moment, and what was read from it at that moment. `read` returns a number of bytes
    from an offset on, and raises HistoryError."""

    state: T
    size: int
    read: Callable[[int, int], Awaitable[bytes]]


class Database:
    """The database in the file `path`, in WAL mode. The file is created if needed, for its owner alone.

    All waiting writes go into one transaction and share one flush to the disk. They return once it is durable. Reads
    block neither the event loop nor the writing thread.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._accepting = False
        self._freezer: sqlite3.Connection | None = None
        """The connection whose transaction keeps the file frozen."""
        self._descriptor: int | None = None
        """For reading the frozen file. It stays open: closing it would release SQLite's locks on the file."""

    @property
    def is_open(self) -> bool:
        return self._accepting

    async def open(self) -> None:
        """Connect, and update the schema to the newest version. Raises HistoryError."""
        self._loop = asyncio.get_running_loop()
        try:
            await asyncio.to_thread(self._start)
        except (OSError, sqlite3.Error) as error:
            raise _history_error(self._path, error) from error
        self._accepting = True

    async def close(self) -> None:
        """Finish the accepted writes, then close the file."""
        if self._accepting:
            self._accepting = False
            await asyncio.to_thread(self._stop)

    async def write(self, work: Callable[[sqlite3.Connection], T]) -> T:
        """Do `work` in a transaction, and return its result once it is durable. If another request in the transaction
        fails, `work` is called again. It is done even if the caller is cancelled. Raises HistoryError, and whatever
        `work` raises."""
        self._check_open()
        future: asyncio.Future[T] = self._loop.create_future()
        self._requests.put(_Request(work, future))
        return await future

    async def read(self, work: Callable[[sqlite3.Connection], T]) -> T:
        """Return the result of `work` on a snapshot of the database. Raises HistoryError, and whatever `work`
        raises."""
        self._check_open()
        return await self._loop.run_in_executor(self._pool, self._snapshot, work)

    async def check_in_place(self) -> None:
        """Raise HistoryDamaged if the open file has been deleted or replaced, which SQLite does not notice. Raises
        HistoryError."""
        self._check_open()
        try:
            moved = (await self._loop.run_in_executor(self._pool, self._path.stat)).st_ino != self._inode
        except FileNotFoundError:
            moved = True
        except OSError as error:
            raise _history_error(self._path, error) from error
        if moved:
            raise HistoryDamaged(f"the history {self._path} was deleted or replaced while in use", "restart the agent")

    @asynccontextmanager
    async def frozen(self, look: Callable[[sqlite3.Connection], T]) -> AsyncGenerator[FrozenFile[T]]:
        """Keep the file itself complete and unchanged, so that it can be copied. Writes go on, into the write-ahead
        log. `look` reads from the frozen database. Raises HistoryError, also if it is frozen already."""
        self._check_open()
        if self._freezer is not None:
            raise HistoryError("another server is copying the history")
        try:
            if self._descriptor is None:
                self._descriptor = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC)
            freezer = self._freezer = _connect(self._path)
        except (OSError, sqlite3.Error) as error:
            raise _history_error(self._path, error) from error
        descriptor, in_use = self._descriptor, threading.Lock()

        def freeze(_: sqlite3.Connection) -> tuple[T, int]:
            with in_use:
                size = _freeze(freezer)
                return look(freezer), size

        async def read(offset: int, length: int) -> bytes:
            self._check_open()
            if self._freezer is not freezer:
                raise HistoryError(f"the history {self._path} has been closed")
            try:
                return await self._loop.run_in_executor(self._pool, os.pread, descriptor, length, offset)
            except OSError as error:
                raise HistoryError(f"can't read the history {self._path}: {error.strerror}") from error

        try:
            yield FrozenFile(*await self.write(freeze), read)
        finally:
            with in_use:  # `freeze` only still runs if this task was cancelled
                freezer.close()
            if self._freezer is freezer:
                self._freezer = None

    def _check_open(self) -> None:
        if not self._accepting:
            raise HistoryError(f"the history {self._path} is not open")

    def _resolve(self, outcomes: Sequence[_Outcome]) -> None:
        for request, result, error in outcomes:
            if request.future.done():  # the caller was cancelled
                if error:
                    log.error("a write to the history failed after its caller was cancelled", exc_info=error)
            elif error:
                request.future.set_exception(error)
            else:
                request.future.set_result(result)

    # Everything below runs in threads.

    def _start(self) -> None:
        # The -wal and -shm files get the same mode.
        os.close(os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600))
        self._path.chmod(0o600)
        self._inode = self._path.stat().st_ino
        connections: list[sqlite3.Connection] = []
        try:
            for _ in range(1 + _READERS):
                connections.append(_connect(self._path))
                if len(connections) == 1:
                    _migrate(connections[0], self._path)
                else:
                    connections[-1].execute("PRAGMA query_only = ON")
        except (sqlite3.Error, HistoryError):
            for connection in connections:
                connection.close()
            raise
        self._connection, *readers = connections
        self._readers: queue.SimpleQueue[sqlite3.Connection] = queue.SimpleQueue()
        for reader in readers:
            self._readers.put(reader)
        self._pool = ThreadPoolExecutor(_READERS, thread_name_prefix="history-reader")
        self._requests: queue.SimpleQueue[_Request | None] = queue.SimpleQueue()
        self._writer = threading.Thread(target=self._run, name="history-writer", daemon=True)
        self._writer.start()

    def _stop(self) -> None:
        self._pool.shutdown()
        for _ in range(_READERS):
            self._readers.get_nowait().close()
        self._requests.put(None)
        self._writer.join()
        freezer, self._freezer = self._freezer, None
        if freezer is not None:
            freezer.close()
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _snapshot(self, work: Callable[[sqlite3.Connection], T]) -> T:
        connection = self._readers.get_nowait()  # there is one for each thread
        try:
            connection.execute("BEGIN")
            return work(connection)
        except (sqlite3.Error, msgspec.MsgspecError) as error:
            raise _history_error(self._path, error) from error
        finally:
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            self._readers.put(connection)

    def _run(self) -> None:
        """Commit waiting requests until `close`."""
        stopping = False
        while not stopping:
            batch: list[_Request] = []
            while not batch or (len(batch) < _BATCH and not self._requests.empty()):
                request = self._requests.get()
                if request is None:
                    stopping = True
                    break
                batch.append(request)
            if batch:
                self._loop.call_soon_threadsafe(self._resolve, self._commit(batch))
        self._connection.close()

    def _commit(self, batch: Sequence[_Request]) -> Sequence[_Outcome]:
        """Do `batch` in one transaction. If that fails, give each request its own, so that only the faulty one
        fails."""
        try:
            self._connection.execute("BEGIN IMMEDIATE")
        except sqlite3.Error as error:
            return [(request, None, _history_error(self._path, error)) for request in batch]
        try:
            results = [request.work(self._connection) for request in batch]
            self._connection.execute("COMMIT")
        except Exception as error:  # noqa: BLE001 -- raised in the task that made the request
            if self._connection.in_transaction:
                self._connection.execute("ROLLBACK")
            if len(batch) == 1:
                return [(batch[0], None, _history_error(self._path, error))]
            return [outcome for request in batch for outcome in self._commit([request])]
        return [(request, result, None) for request, result in zip(batch, results, strict=True)]


def inspect(path: Path, look: Callable[[sqlite3.Connection], T], *, every_page: bool) -> T:
    """Return what `look` reads from a file that nobody has open. With `every_page`, check the whole file for damage
    first. Blocks, and raises HistoryError."""
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?immutable=1", uri=True)) as connection:
            if every_page and connection.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
                raise HistoryDamaged(f"the history {path} has damaged pages", "restore a copy")
            return look(connection)
    except sqlite3.Error as error:
        raise _history_error(path, error) from error


def _connect(path: Path) -> sqlite3.Connection:
    connection = sqlite3.connect(path, isolation_level=None, check_same_thread=False, cached_statements=256)
    try:
        connection.execute("PRAGMA synchronous = FULL")
    except sqlite3.Error:  # the first statement finds a damaged header
        connection.close()
        raise
    connection.execute(f"PRAGMA journal_size_limit = {_WAL_KEPT}")
    # Python searches long texts several times as fast as SQLite's `instr`.
    connection.create_function("contains", 2, operator.contains, deterministic=True)
    connection.create_function("contains_any_case", 2, contains_any_case, deterministic=True)
    return connection


def _freeze(connection: sqlite3.Connection) -> int:
    """Move the whole write-ahead log into the file, and begin to read. SQLite does not change the file until this
    transaction ends. Return the file's size. Nobody may commit meanwhile. Raises HistoryError."""
    if connection.in_transaction:
        connection.execute("ROLLBACK")
    deadline = time.monotonic() + _SETTLING
    while True:
        busy, frames, moved = connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        if not busy and frames == moved:
            break
        if time.monotonic() > deadline:
            raise HistoryError("a long query of the history is under way")
        time.sleep(_SETTLING / 20)
    connection.execute("BEGIN")
    return connection.execute("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size").fetchone()[0]


def _migrate(connection: sqlite3.Connection, path: Path) -> None:
    """Update the schema to the newest version. Raises HistoryError if it is newer or belongs to another program."""
    (application,) = connection.execute("PRAGMA application_id").fetchone()
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    (objects,) = connection.execute("SELECT count(*) FROM sqlite_master").fetchone()
    if application != APPLICATION_ID and (application or version or objects):
        raise HistoryError(f"{path} is another program's database: move it away, or name another file for the history")
    if version > len(MIGRATIONS):
        raise HistoryError(
            f"the history {path} has schema {version}, but this version of dkronpy only knows schemas up to "
            f"{len(MIGRATIONS)}: start the newer version that wrote it, or move the file away to start a new history"
        )
    connection.execute("PRAGMA journal_mode = WAL")
    for number, script in enumerate(MIGRATIONS[version:], version + 1):
        mark = f"PRAGMA application_id = {APPLICATION_ID}; PRAGMA user_version = {number};"
        connection.executescript(f"BEGIN IMMEDIATE; {script} {mark} COMMIT;")
    stored = {name for (name,) in connection.execute("SELECT name FROM sqlite_master")}
    if missing := [script for name, script in ADDED.items() if name not in stored]:
        connection.executescript(f"BEGIN IMMEDIATE; {' '.join(missing)} COMMIT;")
    if connection.execute(UNKNOWN_WRITER).fetchone():
        connection.executescript(f"BEGIN IMMEDIATE; {EMPTY_INDEX} COMMIT;")


def _history_error(path: Path, error: Exception) -> Exception:
    """Return the HistoryError for an error of the database, and any other error unchanged."""
    message = f"the history {path} failed: {error}"
    match error:
        case OSError():
            translated = HistoryError(
                f"can't open the history {path}: {error.strerror}; the agent's user must be able to write this file"
            )
        case sqlite3.Error() if getattr(error, "sqlite_errorcode", None) in _FULL:
            translated = HistoryFull(f"{message}; free some space on its disk")
        case sqlite3.Error() if getattr(error, "sqlite_errorcode", 0) & 0xFF in _DAMAGED:
            translated = HistoryDamaged(message, "restore a copy, or move the file away to start a new history")
        case sqlite3.Error():
            translated = HistoryError(message)
        case msgspec.MsgspecError():
            translated = HistoryDamaged(f"{message}; a record is damaged", "restore a copy")
        case _:
            return error
    translated.__cause__ = error
    return translated
