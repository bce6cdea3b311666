"""Manages a server's SQLite copy of the replicated history: applies log entries, or swaps in a peer's copy.

An era is the id of one etcd cluster, and each era has its own log."""

import asyncio
import logging
import os
from collections.abc import Callable, Collection, Generator, Sequence
from contextlib import AbstractAsyncContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from sqlite3 import Connection, DataError, IntegrityError
from typing import Final

import msgspec

from dkronpy.cluster.replication.history.entries import BatchPart, ResolvedEntry, decode_batch, decode_part, digest
from dkronpy.cluster.replication.history.log import START_POSITION, LogPosition
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.storage.history.changes import HistoryChange, RewriteFires, WriteRuns, prepare
from dkronpy.storage.history.contract import HistoryDamagedError, HistoryError, HistoryRejectedError
from dkronpy.storage.history.sqlite.database import FrozenFile, SqliteDatabase, inspect
from dkronpy.storage.history.sqlite.history import on_connection
from dkronpy.util.files.durable import sync_directory
from dkronpy.util.tasks import shielded

log = logging.getLogger(__name__)

_REPLICATION_TABLES: Final = {
    "log_place": "era TEXT NOT NULL, number INTEGER NOT NULL, size INTEGER NOT NULL",
    "log_part": "server TEXT NOT NULL, batch BLOB NOT NULL, part INTEGER NOT NULL, data BLOB NOT NULL, "
    "UNIQUE (server, part)",
    "log_last": "number INTEGER NOT NULL, size INTEGER NOT NULL, digest BLOB NOT NULL",
}
"""The extra tables of a replicated file. `log_place` has the file's position in the log. `log_part` holds the parts of
incomplete batches. `log_last` identifies the newest entry; the files of 0.3.0 lack it."""
_INVALID_CHANGE_ERRORS: Final = (ArithmeticError, LookupError, TypeError, ValueError, DataError, IntegrityError)
"""Errors that come from a change itself, and so are the same on every server."""

ChangeResult = int | HistoryRejectedError | None


@dataclass(frozen=True, slots=True)
class ReplicaState:
    """The log that a file follows, the file's position in it, and the digest of the last applied entry if known."""

    era: str
    position: LogPosition
    last_digest: bytes | None


@dataclass(frozen=True, slots=True)
class AppliedPart:
    """A log entry that was applied. Only the last part of a batch has `results`, `jobs` and `keys`. The changes
    themselves are left out, because they would have to be copied from the writing process."""

    server: str
    batch: bytes
    index: int
    results: Sequence[ChangeResult]
    jobs: Sequence[str]
    """The job of each execution that was written."""
    keys: Collection[ExecutionKey]
    """The executions whose record or output was written."""


@dataclass(eq=False, repr=False)
class ReplicaFile:
    """The history file at `_path`, which `_database` has open. `_on_applied` gets each entry that came from the log,
    and `_on_replaced` is called after a copy has replaced the file. Methods raise HistoryError."""

    _path: Path
    _database: SqliteDatabase
    _on_applied: Callable[[AppliedPart], None]
    _on_replaced: Callable[[], None]

    def __post_init__(self) -> None:
        self.download_path = Path(f"{self._path}.copy")
        """Where a copy of another server's file arrives."""
        self.choice_marker = Path(f"{self._path}.chosen")
        """An operator creates this file to let the cluster continue with this server's history."""
        self.damage = ""
        """How the file is damaged; empty until damage is found."""
        self.has_diverged = False
        """Whether the file has entries that the log does not have."""

    @contextmanager
    def recording_damage(self) -> Generator[None]:
        """Remember the damage that the block runs into, and tell callers that the server repairs it."""
        try:
            yield
        except HistoryDamagedError as error:
            self.damage = self.damage or error.fault
            raise HistoryDamagedError(error.fault, "this server copies it again from another server") from error

    async def read_state(self) -> ReplicaState | None:
        """Return the file's replication state, or None if the file follows no log."""
        if not self._database.is_open:  # it is damaged, or `replace` has failed
            await self._database.open()
        return await self._database.read(_read_state)

    async def check_for_damage(self) -> None:
        """Look for damage that can be found without reading the whole file."""
        with self.recording_damage():
            await self._database.check_in_place()
            await self._database.read(_read_state)

    async def attach_to_log(self, era: str, position: LogPosition = START_POSITION) -> None:
        """Set the file's era and log position, after all writes that were accepted before."""

        def work(connection: Connection) -> None:
            _drop_tables(connection)
            for table, columns in _REPLICATION_TABLES.items():
                connection.execute(f"CREATE TABLE {table} ({columns})")
            connection.execute("INSERT INTO log_place VALUES (?, ?, ?)", (era, position.number, position.size))

        await self._database.write(work)
        self.has_diverged = False

    async def detach_from_log(self) -> None:
        await self._database.write(_drop_tables)

    async def apply(self, entries: Sequence[ResolvedEntry]) -> tuple[LogPosition, list[AppliedPart]]:
        """Apply the entries that the file lacks, usually in one transaction. Return its position and the new parts."""
        applied: list[AppliedPart] = []
        while True:
            position, parts = await self._database.write(partial(_apply, entries), is_portable=True)
            for part in parts:
                self._on_applied(part)
            applied += parts
            if position.number >= entries[-1][0]:
                return position, applied

    def freeze(self) -> AbstractAsyncContextManager[FrozenFile[ReplicaState | None]]:
        """Return a context manager in which the file's bytes can be read without changing."""
        return self._database.freeze(_read_state)

    async def discard_copy(self) -> None:
        await _delete(self.download_path)

    async def is_chosen(self) -> bool:
        return await asyncio.to_thread(os.path.exists, self.choice_marker)

    async def discard_choice(self) -> None:
        await _delete(self.choice_marker)

    async def read_state_of_copy(self) -> ReplicaState | None:
        """Return the state of the downloaded copy. If the own file is damaged, first check every page of the copy."""
        try:
            return await asyncio.to_thread(inspect, self.download_path, _read_state, every_page=bool(self.damage))
        except HistoryDamagedError as error:
            raise HistoryError("its file is damaged, too") from error

    async def start_empty(self, era: str) -> None:
        """Put the damaged file aside, and a new one in its place."""
        try:
            await asyncio.to_thread(self.download_path.write_bytes, b"")
        except OSError as error:
            raise HistoryError(f"can't create {self.download_path}: {error.strerror}") from error
        await self.replace(era)

    async def replace(self, era: str) -> None:
        """Replace the file with the downloaded copy of `era`. The old file is kept as PATH.damaged if it is damaged, or
        as PATH.old if it may have runs that the copy lacks. A cancellation waits until the swap is done."""
        replacing = asyncio.create_task(self._replace(era))
        try:
            await shielded(replacing)
        except asyncio.CancelledError:
            await asyncio.gather(replacing, return_exceptions=True)
            raise

    async def _replace(self, era: str) -> None:
        backup_path = await self._backup_path(era)
        await self._database.close()
        try:
            await asyncio.to_thread(self._swap_files, backup_path)
            self.damage = ""
            self.has_diverged = False
        except OSError as error:
            raise HistoryError(f"can't replace the history {self._path}: {error}") from error
        finally:
            await self._database.open()
        self._on_replaced()
        if backup_path:
            log.warning("the cluster's history has replaced this server's own, which is now in %s", backup_path)

    async def _backup_path(self, era: str) -> str:
        """Return the path under which to keep the file; "" if it has nothing that a file of `era` lacks."""
        if self.damage:
            return f"{self._path}.damaged"
        state = await self.read_state()
        foreign = state is None or state.era != era or self.has_diverged
        return f"{self._path}.old" if foreign and await self._database.read(_has_runs) else ""

    def _swap_files(self, backup_path: str) -> None:
        """Remove the old file first, then its write-ahead log, and only then move the copy in. A crash in between
        leaves no file, so the server downloads a copy again."""
        suffixes = ("", "-wal", "-shm")
        if backup_path:
            for suffix in suffixes:
                Path(backup_path + suffix).unlink(missing_ok=True)
        for suffix in suffixes:
            old = Path(f"{self._path}{suffix}")
            if backup_path and old.exists():
                old.rename(backup_path + suffix)
            old.unlink(missing_ok=True)
        sync_directory(self._path.parent)
        self.download_path.rename(self._path)
        sync_directory(self._path.parent)


async def _delete(path: Path) -> None:
    try:
        await asyncio.to_thread(path.unlink, missing_ok=True)
    except OSError as error:
        raise HistoryError(f"can't delete {path}: {error.strerror}") from error


# ---- Functions that run in the database's threads, or in its writing process.


def _read_state(connection: Connection) -> ReplicaState | None:
    tables = {name for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE name LIKE 'log%'")}
    if "log_place" not in tables:
        return None
    era, number, size = connection.execute("SELECT era, number, size FROM log_place").fetchone()
    newest = "SELECT digest FROM log_last JOIN log_place USING (number, size)"
    last = connection.execute(newest).fetchone() if "log_last" in tables else None
    return ReplicaState(era, LogPosition(number, size), None if last is None else last[0])


def _has_runs(connection: Connection) -> bool:
    return connection.execute("SELECT 1 FROM execution LIMIT 1").fetchone() is not None


def _drop_tables(connection: Connection) -> None:
    for table in _REPLICATION_TABLES:
        connection.execute(f"DROP TABLE IF EXISTS {table}")


def _apply(entries: Sequence[ResolvedEntry], connection: Connection) -> tuple[LogPosition, list[AppliedPart]]:
    position = LogPosition(*connection.execute("SELECT number, size FROM log_place").fetchone())
    applied: list[AppliedPart] = []
    last_entry = b""
    for number, entry, content in entries:
        if number > position.number:
            if (part := _apply_part(connection, decode_part(content))) is None:
                break
            applied.append(part)
            position, last_entry = LogPosition(number, position.after(entry).size), entry
    connection.execute("UPDATE log_place SET number = ?, size = ?", (position.number, position.size))
    if applied:
        connection.execute(f"CREATE TABLE IF NOT EXISTS log_last ({_REPLICATION_TABLES['log_last']})")
        last = position.number, position.size, digest(last_entry)
        connection.execute("REPLACE INTO log_last (rowid, number, size, digest) VALUES (1, ?, ?, ?)", last)
    return position, applied


def _apply_part(connection: Connection, part: BatchPart) -> AppliedPart | None:
    """Return None if the part needs another transaction."""
    data = _assemble_batch(connection, part)
    changes = [] if data is None else decode_batch(data)
    if _prepare(connection, changes):
        return None
    if 0 < part.index == part.count - 1:
        connection.execute("DELETE FROM log_part WHERE server = ?", (part.server,))
    results: list[ChangeResult] = []
    jobs: list[str] = []
    keys: set[ExecutionKey] = set()
    for change in changes:
        results.append(_apply_change(connection, change))
        if isinstance(change, RewriteFires):
            jobs.append(change.job)
        elif isinstance(change, WriteRuns):
            jobs += [execution.job for execution in change.executions]
            keys.update(record.key for record in (*change.chunks, *change.executions))
    return AppliedPart(part.server, part.batch, part.index, results, jobs, keys)


def _assemble_batch(connection: Connection, part: BatchPart) -> bytes | None:
    """Return the whole batch if this part completes it. Otherwise keep the part."""
    if part.count == 1:
        return part.data
    connection.execute("DELETE FROM log_part WHERE server = ? AND batch <> ?", (part.server, part.batch))
    if part.index < part.count - 1:
        row = part.server, part.batch, part.index, part.data
        connection.execute("REPLACE INTO log_part VALUES (?, ?, ?, ?)", row)
        return None
    rows = connection.execute("SELECT data FROM log_part WHERE server = ? ORDER BY part", (part.server,)).fetchall()
    return b"".join([*(data for (data,) in rows), part.data]) if len(rows) == part.index else None


def _prepare(connection: Connection, changes: Sequence[HistoryChange]) -> bool:
    try:
        return on_connection(partial(prepare, changes))(connection)
    except _INVALID_CHANGE_ERRORS:  # `_apply_change` rejects it.
        return False


def _apply_change(connection: Connection, change: HistoryChange) -> ChangeResult:
    """Apply one change. Every server skips an invalid change, which would otherwise block the log forever."""
    connection.execute("SAVEPOINT change")
    try:
        result: ChangeResult = on_connection(change.apply)(connection)
    except msgspec.MsgspecError:  # a record in this file is damaged
        raise
    except _INVALID_CHANGE_ERRORS as error:
        connection.execute("ROLLBACK TO change")
        result = HistoryRejectedError(f"the history can't hold this: {error}")
    connection.execute("RELEASE change")
    return result
