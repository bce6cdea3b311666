"""Keeps the history of executions in an SQLite file. It adapts the shared SQL code to SQLite's dialect and threads."""

import logging
import shutil
import sqlite3
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from dkronpy.core.model.runs.execution import Execution
from dkronpy.storage.history.contract import (
    ExecutionQuery,
    History,
    HistoryError,
    HistorySpace,
    OutputLimit,
    keep_whole_output,
)
from dkronpy.storage.history.database import DatabaseHistory
from dkronpy.storage.history.options import HistoryOptions
from dkronpy.storage.history.rules import MAX_INT64
from dkronpy.storage.history.sql.statements import Columns, Parameters, RowByRowConnection, Rows
from dkronpy.storage.history.sqlite import schema
from dkronpy.storage.history.sqlite.connection import history_error, measure_growth
from dkronpy.storage.history.sqlite.database import SqliteDatabase
from dkronpy.storage.history.sqlite.moved_archives import TablesWithMovedArchives
from dkronpy.storage.history.tables import DayChange, Work
from dkronpy.storage.history.text import Needle
from dkronpy.util.disk_space import reserved_bytes

log = logging.getLogger(__name__)

# ---- The history's SQL in SQLite's dialect.


class SqliteConnection(RowByRowConnection):
    """SQLite's dialect. The methods block instead of suspending, so they must run in one of the database's threads."""

    # SQLite never reorders the tables of a CROSS JOIN.
    join = "CROSS JOIN"
    merges_ranges = True
    contains = "instr(data, :text) > 0"
    contains_any_case = "contains_any_case(data, :text)"
    appended = "CAST(data || :data AS BLOB)"

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection

    def hint(self, index: str | None) -> str:
        return " NOT INDEXED" if index is None else f" INDEXED BY {index}"

    def searchable_part(self, text: Needle) -> bytes:
        return text.data

    def unusual_condition(self, query: ExecutionQuery) -> str:
        conditions: list[str] = []
        if query.exit_codes and 0 not in query.exit_codes:
            conditions.append(f"{schema.EXIT_CODE_SQL} IN ({', '.join(f'{code:d}' for code in query.exit_codes)})")
        if (delay := query.min_start_delay or 0) >= schema.MIN_INDEXED_DELAY_NS:
            conditions.append(f"{schema.DELAY_SQL} >= {min(delay, MAX_INT64):d}")
        if query.only_triggered:
            conditions.append(f"{schema.TRIGGER_SQL} IS NOT NULL")
        if conditions and self._connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'unusual'").fetchone():
            return " AND ".join([schema.IS_UNUSUAL_SQL, *conditions])
        return ""

    async def fetch(self, statement: str, /, **parameters: Any) -> Rows:
        return self._connection.execute(statement, parameters).fetchall()

    async def execute_many(self, statement: str, rows: Rows) -> None:
        self._connection.executemany(statement, rows)

    async def delete(self, table: str, columns: Columns, rows: Rows) -> None:
        conditions = " AND ".join(f"{column} = ?" for column in columns)
        await self.execute_many(f"DELETE FROM {table} WHERE {conditions}", rows)

    def inline_table(self, columns: Columns, rows: Rows) -> tuple[str, Parameters]:
        # One parameter keeps the statement the same for any number of rows.
        values = ", ".join(f"json_extract(value, '$[{n}]') AS {column}" for n, column in enumerate(columns))
        return f"(SELECT {values} FROM json_each(:rows)) AS wanted", {"rows": msgspec.json.encode(rows).decode()}

    def one_of(self, column: str, values: Collection[str]) -> tuple[str, Parameters]:
        texts = msgspec.json.encode(list(values)).decode()
        return f"{column} IN (SELECT value FROM json_each(:{column}s))", {f"{column}s": texts}


class SqliteTables(TablesWithMovedArchives):
    """Invalidates blocks of the text search index itself, because a trigger for each execution would be slow."""

    words_contain = "contains(data, :text)"

    async def put(self, executions: Sequence[Execution], days: Sequence[DayChange] = ()) -> None:
        await super().put(executions, days)
        await self.invalidate_blocks({execution.run_id for execution in executions})


# ---- The history of a single server: an SQLite database beside the embedded store.

_MIN_UNUSED_BYTES: Final = 4 << 20
_MAX_UNUSED_SHARE: Final = 0.25
"""A file keeps some unused pages, because it would soon need them again."""
_FREED_PAGES_PER_TRANSACTION: Final = 250


class SqliteHistory(DatabaseHistory):
    """A history in the file `path`, which is created if needed."""

    notices_all_writes = True

    def __init__(self, path: Path, *, output_limit: OutputLimit = keep_whole_output) -> None:
        super().__init__(output_limit)
        self._path = path
        self._database = SqliteDatabase(path)

    async def open(self) -> None:
        await self._database.open()

    async def close(self) -> None:
        """Finish the accepted writes, then close the file."""
        await self._database.close()

    async def _read[T](self, work: Work[T]) -> T:
        return await self._database.read(on_connection(work))

    async def _write[T](self, work: Work[T]) -> T:
        return await self._database.write(on_connection(work), is_portable=True)

    async def _read_for_pruning[T](self, work: Work[T]) -> T:
        return await self._write(work)  # A reading thread would always use the server's own process.

    async def measure_space(self) -> HistorySpace:
        space, unused, _ = await self._database.read(self._measure)
        return replace(space, disk_free=space.disk_free + unused)  # An old file can't shrink, but reuses its pages.

    def _measure(self, connection: sqlite3.Connection) -> tuple[HistorySpace, int, bool]:
        """Return the file's space, its unused bytes, and whether it has the current layout, in which it can shrink."""
        names = ("page_size", "page_count", "freelist_count", "auto_vacuum")
        size, pages, unused, can_shrink = (connection.execute(f"PRAGMA {name}").fetchone()[0] for name in names)
        try:
            disk = shutil.disk_usage(self._path)
        except OSError as error:
            raise history_error(self._path, error) from error
        writable = unused * size + measure_growth(disk.free, disk.total)
        return HistorySpace((pages - unused) * size, disk.free, disk.total, writable), unused * size, bool(can_shrink)

    async def give_space_back(self) -> None:
        space, unused, can_shrink = await self._database.read(self._measure)
        is_low = space.disk_free < reserved_bytes(space.disk_size)
        if can_shrink and unused > (space.spare if is_low else _MIN_UNUSED_BYTES + space.used * _MAX_UNUSED_SHARE):
            while await self._database.write(partial(_free_pages, space.spare), is_portable=True):
                pass
            await self._database.checkpoint()

    async def rebuild_if_old(self) -> None:
        space, _, is_current = await self._database.read(self._measure)
        if is_current:
            return
        if (missing := space.used + reserved_bytes(space.disk_size) - space.disk_free) > 0:
            raise HistoryError(f"the disk of {self._path} lacks {(missing >> 20) + 1} MB for a copy of it")
        log.info("converting the history %s to a smaller layout", self._path)
        await self._database.rebuild()
        log.info("the history %s is converted", self._path)


def _free_pages(kept_bytes: int, connection: sqlite3.Connection) -> bool:
    """Cut some of the unused pages beyond `kept_bytes` off the file, and return whether more remain."""
    query = "SELECT freelist_count - ? / page_size FROM pragma_freelist_count, pragma_page_size"
    (surplus,) = connection.execute(query, (kept_bytes,)).fetchone()
    if surplus > 0:
        connection.execute(f"PRAGMA incremental_vacuum({min(surplus, _FREED_PAGES_PER_TRANSACTION)})").fetchall()
    return surplus > _FREED_PAGES_PER_TRANSACTION


def create(options: HistoryOptions) -> History:
    return SqliteHistory(Path(options.url.removeprefix("sqlite:")), output_limit=options.output_limit)


def on_connection[T](work: Work[T]) -> Callable[[sqlite3.Connection], T]:
    """Return `work` as a plain function for `SqliteDatabase`."""
    return partial(_run_without_loop, work)


def _run_without_loop[T](work: Work[T], connection: sqlite3.Connection) -> T:
    """Do work that never suspends, and return its result. It needs no event loop.

    All histories share the same code, written with `await`: database servers answer later, SQLite immediately."""
    coroutine = work(SqliteTables(SqliteConnection(connection)))
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    coroutine.close()
    raise RuntimeError("work on an SQLite history must not wait for anything else")
