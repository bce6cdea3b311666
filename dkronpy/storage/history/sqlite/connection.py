"""Connects to the history's SQLite file, updates its schema, and commits batches of work. These functions block."""

import logging
import operator
import os
import shutil
import sqlite3
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from dkronpy.storage.history.contract import HistoryDamagedError, HistoryError, HistoryFullError
from dkronpy.storage.history.sqlite import schema
from dkronpy.storage.history.text import contains_any_case
from dkronpy.util.disk_space import MAX_RESERVED_BYTES, reserved_bytes

log = logging.getLogger(__name__)

_WAL_SIZE_LIMIT_BYTES = 64 << 20
"""The write-ahead log shrinks to this size after a long read has made it grow."""
SMALL_WAL_BYTES = 4 << 20
"""The same once the disk has been nearly full."""
_LAST_BYTES = 16 << 20
"""The file never grows into this much of a disk, so that the store can still take the edit that shortens it."""
_MAX_PAGES = (1 << 30) - 1
_READERS_TIMEOUT_MS = 100
_DISK_FULL_CODES = frozenset({sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_SHMSIZE})
_CORRUPTION_CODES = frozenset({sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_CORRUPT})

ConnectionWork = Callable[[sqlite3.Connection], Any]
WorkOutcome = tuple[Any, Exception | None]
"""The result of some work, or its error."""


def create_file(path: Path) -> None:
    """Create the file if needed, for its owner alone. The -wal and -shm files get the same mode."""
    os.close(os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600))
    path.chmod(0o600)


def connect(path: Path) -> sqlite3.Connection:
    connection = sqlite3.connect(path, isolation_level=None, check_same_thread=False, cached_statements=256)
    try:
        connection.execute("PRAGMA synchronous = FULL")
    except sqlite3.Error:  # the first statement finds a damaged header
        connection.close()
        raise
    connection.execute(f"PRAGMA journal_size_limit = {_WAL_SIZE_LIMIT_BYTES}")
    # Some builds overwrite all that they delete, for which the write-ahead log would need as much room again.
    connection.execute("PRAGMA secure_delete = FAST")
    # Python searches long texts several times as fast as SQLite's `instr`.
    connection.create_function("contains", 2, operator.contains, deterministic=True)
    connection.create_function("contains_any_case", 2, contains_any_case, deterministic=True)
    return connection


def migrate(connection: sqlite3.Connection, path: Path) -> None:
    """Update the schema to the newest version. Raises HistoryError if it is newer or belongs to another program."""
    (application,) = connection.execute("PRAGMA application_id").fetchone()
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    (objects,) = connection.execute("SELECT count(*) FROM sqlite_master").fetchone()
    if application != schema.APPLICATION_ID and (application or version or objects):
        raise HistoryError(f"{path} is another program's database: move it away, or name another file for the history")
    newest = len(schema.MIGRATIONS)
    if version > newest:
        raise HistoryError(
            f"the history {path} has schema {version}, but this version of dkronpy only knows schemas up to "
            f"{newest}: start the newer version that wrote it, or move the file away to start a new history"
        )
    if not objects:
        connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
    connection.execute("PRAGMA journal_mode = WAL")
    for number, script in enumerate(schema.MIGRATIONS[version:], version + 1):
        set_version = f"PRAGMA application_id = {schema.APPLICATION_ID}; PRAGMA user_version = {number};"
        connection.executescript(f"BEGIN IMMEDIATE; {script} {set_version} COMMIT;")
    stored = {name for (name,) in connection.execute("SELECT name FROM sqlite_master")}
    if missing := [script for name, script in schema.UNVERSIONED_OBJECTS.items() if name not in stored]:
        connection.executescript(f"BEGIN IMMEDIATE; {' '.join(missing)} COMMIT;")


def measure_growth(disk_free: int, disk_size: int) -> int:
    """Return by how much the file may grow in one transaction. A new page is first in the write-ahead log, too."""
    return max(disk_free - min(reserved_bytes(disk_size) // 2, _LAST_BYTES), 0) // 2


def commit_batch(connection: sqlite3.Connection, path: Path, batch: Sequence[ConnectionWork]) -> list[WorkOutcome]:
    """Do `batch` in one transaction. After an error, retry each item alone, so that only a faulty one fails."""
    try:
        disk = shutil.disk_usage(path)
        size = path.stat().st_size
    except OSError:  # `check_in_place` reports a file that was removed.
        return _commit(connection, path, batch)
    is_low = disk.free < MAX_RESERVED_BYTES
    growth = measure_growth(disk.free, disk.total)
    if not growth and measure_log(path) > _LAST_BYTES:  # A long read keeps the log from being reused.
        message = f"the history {path} failed: its write-ahead log has no room; free some space on its disk"
        outcomes: list[WorkOutcome] = [(None, HistoryFullError(message)) for _ in batch]
    else:
        limited = [partial(_within_size, size + growth, work) for work in batch] if is_low else batch
        outcomes = _commit(connection, path, limited)
    if is_low or any(error for _, error in outcomes):
        _shrink_log(connection, path)
    return outcomes


def _shrink_log(connection: sqlite3.Connection, path: Path) -> None:
    """Keep the write-ahead log small, as far as readers allow. SQLite only reuses it once it is large, and keeps its
    size after a failed write. It would take the store's last room. A little stays, for deletions on a full disk."""
    try:
        connection.execute(f"PRAGMA journal_size_limit = {SMALL_WAL_BYTES}").fetchall()
        _, frames, moved = connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        if frames == moved and measure_log(path) > SMALL_WAL_BYTES:
            (timeout,) = connection.execute("PRAGMA busy_timeout").fetchone()
            connection.execute(f"PRAGMA busy_timeout = {_READERS_TIMEOUT_MS}").fetchall()
            try:
                connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
            finally:
                connection.execute(f"PRAGMA busy_timeout = {timeout}").fetchall()
    except sqlite3.Error as error:  # What was committed stands.
        log.debug("the history %s can't be checkpointed: %s", path, error)


def measure_log(path: Path) -> int:
    try:
        return os.stat(f"{path.resolve()}-wal").st_size
    except FileNotFoundError:
        return 0


def _within_size(size: int, work: ConnectionWork, connection: sqlite3.Connection) -> Any:
    (page_size,) = connection.execute("PRAGMA page_size").fetchone()
    # SQLite raises the limit to the current size, which includes the pages that are only in the log so far.
    connection.execute(f"PRAGMA max_page_count = {max(size // page_size, 1)}").fetchall()
    try:
        return work(connection)
    finally:
        connection.execute(f"PRAGMA max_page_count = {_MAX_PAGES}").fetchall()


def _commit(connection: sqlite3.Connection, path: Path, batch: Sequence[ConnectionWork]) -> list[WorkOutcome]:
    try:
        connection.execute("BEGIN IMMEDIATE")
    except sqlite3.Error as error:
        return [(None, history_error(path, error)) for _ in batch]
    try:
        results = [work(connection) for work in batch]
        connection.execute("COMMIT")
    except Exception as error:  # noqa: BLE001 -- raised in the task that asked for the work
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        if len(batch) == 1:
            return [(None, history_error(path, error))]
        return [outcome for work in batch for outcome in _commit(connection, path, [work])]
    return [(result, None) for result in results]


def history_error(path: Path, error: Exception) -> Exception:
    """Return the HistoryError for an error of the database, and any other error unchanged."""
    message = f"the history {path} failed: {error}"
    match error:
        case OSError():
            fix = "the agent's user must be able to write this file"
            translated = HistoryError(f"can't open the history {path}: {error.strerror}; {fix}")
        case sqlite3.Error() if getattr(error, "sqlite_errorcode", None) in _DISK_FULL_CODES:
            translated = HistoryFullError(f"{message}; free some space on its disk")
        case sqlite3.Error() if getattr(error, "sqlite_errorcode", 0) & 0xFF in _CORRUPTION_CODES:
            translated = HistoryDamagedError(message, "restore a copy, or move the file away to start a new history")
        case sqlite3.Error():
            translated = HistoryError(message)
        case msgspec.MsgspecError():
            translated = HistoryDamagedError(f"{message}; a record is damaged", "restore a copy")
        case _:
            return error
    translated.__cause__ = error
    return translated
