"""A server's own file of the history: its place in the log, and how entries and copies get into it."""

from __future__ import annotations

import asyncio
import logging
import os
import sqlite3
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.history.changes import HistoryChange
from dkronpy.history.contract import HistoryError, HistoryRejected
from dkronpy.history.sqlite.database import Database, FrozenFile
from dkronpy.history.sqlite.history import on_connection
from dkronpy.replication.history.entries import BatchPart, read_batch, read_part
from dkronpy.replication.history.log import START, LogPlace

log = logging.getLogger(__name__)

_TABLES: Final = {
    "log_place": "era TEXT NOT NULL, number INTEGER NOT NULL, size INTEGER NOT NULL",
    "log_part": "server TEXT NOT NULL, batch BLOB NOT NULL, part INTEGER NOT NULL, data BLOB NOT NULL, "
    "UNIQUE (server, part)",
}
"""Only a file that follows a log has these. `log_part` holds the parts of batches whose last part is still to come."""
_INVALID: Final = (ArithmeticError, LookupError, TypeError, ValueError, sqlite3.DataError, sqlite3.IntegrityError)
"""Errors that come from a change itself, and so are the same on every server."""

Result = int | HistoryRejected | None
"""The outcome of a change."""


@dataclass(frozen=True, slots=True)
class Standing:
    """The era whose log a file follows, and how far it has come."""

    era: str
    place: LogPlace


@dataclass(frozen=True, slots=True)
class AppliedPart:
    """An entry that is in the file. The last part of a batch has its changes and their results."""

    part: BatchPart
    changes: Sequence[HistoryChange]
    results: Sequence[Result]


class ReplicaFile:
    """The file `path` of `database`. `applied` is called with the changes that entries have made, and `replaced` after
    a copy has taken the file's place. Methods raise HistoryError."""

    def __init__(
        self,
        path: Path,
        database: Database,
        applied: Callable[[Sequence[HistoryChange]], None],
        replaced: Callable[[], None],
    ) -> None:
        self._path = path
        self._database = database
        self._applied = applied
        self._replaced = replaced
        self.incoming = Path(f"{path}.copy")
        """Where a copy of another server's file arrives."""

    async def standing(self) -> Standing | None:
        """Return None if the file follows no log."""
        if not self._database.is_open:  # after `replace` has failed
            await self._database.open()
        return await self._database.read(_standing)

    async def begin(self, era: str) -> None:
        """Put the file at the start of a log, after all writes that were accepted before."""

        def work(connection: sqlite3.Connection) -> None:
            _drop_tables(connection)
            for table, columns in _TABLES.items():
                connection.execute(f"CREATE TABLE {table} ({columns})")
            connection.execute("INSERT INTO log_place VALUES (?, ?, ?)", (era, START.number, START.size))

        await self._database.write(work)

    async def end(self) -> None:
        """Make it a file that follows no log."""
        await self._database.write(_drop_tables)

    async def apply(self, entries: Sequence[tuple[int, bytes]]) -> tuple[LogPlace, list[AppliedPart]]:
        """Apply those of the numbered entries that follow the file's place, in one transaction. Return the new
        place."""
        place, parts = await self._database.write(lambda connection: _apply(connection, entries))
        self._applied([change for part in parts for change in part.changes])
        return place, parts

    def frozen(self) -> AbstractAsyncContextManager[FrozenFile[Standing | None]]:
        """Give the file's bytes as they are now."""
        return self._database.frozen(_standing)

    async def discard_copy(self) -> None:
        """Delete what has arrived of a copy."""
        try:
            await asyncio.to_thread(self.incoming.unlink, missing_ok=True)
        except OSError as error:
            raise HistoryError(f"can't delete {self.incoming}: {error.strerror}") from error

    async def replace(self, era: str) -> None:
        """Put the complete copy of a file of `era` in this one's place. If this one has runs of another era, keep it
        as PATH.old. Cancelling waits for the end."""
        replacing = asyncio.create_task(self._replace(era))
        try:
            await asyncio.shield(replacing)
        except asyncio.CancelledError:
            await asyncio.gather(replacing, return_exceptions=True)
            raise

    async def _replace(self, era: str) -> None:
        standing = await self.standing()
        keep = (standing is None or standing.era != era) and await self._database.read(_has_runs)
        await self._database.close()
        try:
            await asyncio.to_thread(self._move, keep)
        except OSError as error:
            raise HistoryError(f"can't replace the history {self._path}: {error}") from error
        finally:
            await self._database.open()
        self._replaced()
        if keep:
            log.warning("the cluster's history has replaced this server's own, which is now in %s.old", self._path)

    def _move(self, keep: bool) -> None:
        """The old file leaves before its write-ahead log, and both before the new file comes. A crash in between leaves
        no file, so the server copies again."""
        suffixes = ("", "-wal", "-shm")
        if keep:
            for suffix in suffixes:
                Path(f"{self._path}.old{suffix}").unlink(missing_ok=True)
        for suffix in suffixes:
            old = Path(f"{self._path}{suffix}")
            if keep and old.exists():
                old.rename(f"{self._path}.old{suffix}")
            old.unlink(missing_ok=True)
        self._flush_folder()
        self.incoming.rename(self._path)
        self._flush_folder()

    def _flush_folder(self) -> None:
        folder = os.open(self._path.parent, os.O_RDONLY | os.O_CLOEXEC)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


# ---- What runs in the database's threads.


def _standing(connection: sqlite3.Connection) -> Standing | None:
    if connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'log_place'").fetchone() is None:
        return None
    era, number, size = connection.execute("SELECT era, number, size FROM log_place").fetchone()
    return Standing(era, LogPlace(number, size))


def _has_runs(connection: sqlite3.Connection) -> bool:
    return connection.execute("SELECT 1 FROM execution LIMIT 1").fetchone() is not None


def _drop_tables(connection: sqlite3.Connection) -> None:
    for table in _TABLES:
        connection.execute(f"DROP TABLE IF EXISTS {table}")


def _apply(connection: sqlite3.Connection, entries: Sequence[tuple[int, bytes]]) -> tuple[LogPlace, list[AppliedPart]]:
    place = LogPlace(*connection.execute("SELECT number, size FROM log_place").fetchone())
    applied: list[AppliedPart] = []
    for number, entry in entries:
        if number > place.number:
            part = read_part(entry)
            data = _joined(connection, part)
            changes = [] if data is None else read_batch(data)
            applied.append(AppliedPart(part, changes, [_make(connection, change) for change in changes]))
            place = LogPlace(number, place.after(entry).size)
    connection.execute("UPDATE log_place SET number = ?, size = ?", (place.number, place.size))
    return place, applied


def _joined(connection: sqlite3.Connection, part: BatchPart) -> bytes | None:
    """Return the whole batch if this part completes it. Otherwise keep the part."""
    if part.count == 1:
        return part.data
    connection.execute("DELETE FROM log_part WHERE server = ? AND batch <> ?", (part.server, part.batch))
    if part.index < part.count - 1:
        connection.execute(
            "REPLACE INTO log_part VALUES (?, ?, ?, ?)", (part.server, part.batch, part.index, part.data)
        )
        return None
    rows = connection.execute("SELECT data FROM log_part WHERE server = ? ORDER BY part", (part.server,)).fetchall()
    connection.execute("DELETE FROM log_part WHERE server = ?", (part.server,))
    return b"".join([*(data for (data,) in rows), part.data]) if len(rows) == part.index else None


def _make(connection: sqlite3.Connection, change: HistoryChange) -> Result:
    """Make a change. Every server leaves out an invalid one, or it would stop the log for good."""
    connection.execute("SAVEPOINT change")
    try:
        result: Result = on_connection(change.apply)(connection)
    except msgspec.MsgspecError:  # a record in this file is damaged
        raise
    except _INVALID as error:
        connection.execute("ROLLBACK TO change")
        result = HistoryRejected(f"the history can't hold this: {error}")
    connection.execute("RELEASE change")
    return result
