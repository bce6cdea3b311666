"""Runs the statement of an `sql` job on an SQLite file."""

import asyncio
import re
import sqlite3
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, closing
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Final

from dkronpy.executors.contract import Failed
from dkronpy.executors.sql import transaction as base
from dkronpy.executors.sql.executor import SqlOptions
from dkronpy.executors.sql.statement import SqlParameter, Statement
from dkronpy.executors.sql.transaction import FETCH_BATCH_ROWS, ChangeCount, Row, RowResult, SqlTransaction
from dkronpy.util.tasks import shielded

_BUSY_TIMEOUT_SECONDS: Final = 10
_NUMBER_PATTERN: Final = re.compile(r"0|-?[1-9][0-9]*|-?(?:[1-9][0-9]*|0(?!\.0000))\.[0-9]*[1-9]")
_DIGITS_PATTERN: Final = re.compile(r"[-+]?(?:[0-9]++\.?[0-9]*+|\.[0-9]++)")
_ORDER_BEFORE_PATTERN: Final = re.compile(r"(?i)(?:(?<![-<>])[<>]=?|\bbetween(?:\s++\S++\s++and)?)\s*+\Z")
_ORDER_AFTER_PATTERN: Final = re.compile(r"(?i)\s*+(?:[<>](?![<>])|(?:not\s++)?between\b)")
_MAX_NUMBER_CHARS: Final = 15
"""SQLite writes a number with at most this many digits."""


@asynccontextmanager
async def transaction(options: SqlOptions) -> AsyncGenerator[SqlTransaction]:
    """Open the file, which must exist."""
    path = options.url.partition(":")[2]
    try:
        # Closing the connection undoes what is not committed.
        with closing(_open(path)) as connection, closing(connection.cursor()) as cursor:
            connection.execute("BEGIN")
            yield _SqliteTransaction(connection, cursor)
    except (sqlite3.Error, sqlite3.Warning) as error:
        raise base.make_failure(path, error) from error


def _open(name: str) -> sqlite3.Connection:
    path = Path(name).expanduser().absolute()
    if not path.is_file():
        raise Failed(f"{path} is not a file on this node")
    uri = f"{path.as_uri()}?mode=rw"
    connection = sqlite3.connect(
        uri, uri=True, timeout=_BUSY_TIMEOUT_SECONDS, isolation_level=None, check_same_thread=False
    )
    connection.text_factory = partial(bytes.decode, errors="replace")  # SQLite doesn't check that text is UTF-8
    return connection


def _mark(parameter: SqlParameter) -> str:
    """SQLite has functions in place of `date '…'` and the like."""
    function = parameter.cast if parameter.cast in ("date", "time") else "datetime"
    if parameter.cast == "numeric":
        return "CAST(? AS NUMERIC)"
    return f"{function}(?)" if parameter.cast else f"?{parameter.suffix}"


def _with_ordered_numbers(statement: Statement) -> Statement:
    """Make a number of each text that reads as one, if the statement asks whether it is more or less than something."""
    parameters = [*statement.parameters]
    for index, each in enumerate(parameters):
        if each.is_quoted or each.type not in ("", "string") or not _DIGITS_PATTERN.fullmatch(each.value or ""):
            continue
        before = "?".join(statement.parts[max(index - 1, 0) : index + 1])[-100:]
        if _ORDER_BEFORE_PATTERN.search(before) or _ORDER_AFTER_PATTERN.match(statement.parts[index + 1]):
            untyped = each._replace(type="")
            parameters[index] = untyped._replace(cast="numeric") if isinstance(_to_value(untyped), str) else untyped
    return statement._replace(parameters=parameters)


def _to_value(parameter: SqlParameter) -> str | float | None:
    """Return a number for a value without a type that reads back the same. To SQLite, any text is more than a
    number."""
    text = parameter.value or ""
    if parameter.type or parameter.is_quoted or len(text) > _MAX_NUMBER_CHARS or not _NUMBER_PATTERN.fullmatch(text):
        if not isinstance(value := parameter.typed_value, Decimal):
            return value
        return float(value) if parameter.type == "number" else text  # An integer may be too large for SQLite.
    return float(text) if "." in text else int(text)


class _SqliteTransaction(SqlTransaction):
    def __init__(self, connection: sqlite3.Connection, cursor: sqlite3.Cursor) -> None:
        self._connection = connection
        self._cursor = cursor

    async def _run_in_thread[**P, T](self, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Do work in a thread. If the caller is cancelled, interrupt it and wait for its end."""
        task = asyncio.create_task(asyncio.to_thread(work, *args, **kwargs))
        try:
            return await shielded(task)
        except asyncio.CancelledError:
            self._connection.interrupt()
            await asyncio.gather(task, return_exceptions=True)
            raise

    async def execute(self, statement: Statement) -> RowResult | ChangeCount:
        cursor, statement = self._cursor, _with_ordered_numbers(statement)
        sql = statement.render(lambda index: _mark(statement.parameters[index]))
        values = [*map(_to_value, statement.parameters)]
        try:
            await self._run_in_thread(cursor.execute, sql, values)
        except sqlite3.OperationalError as error:
            if "within a transaction" not in str(error):  # VACUUM, among others
                raise
            self._allow_no_transaction()
            cursor.execute("ROLLBACK")
            await self._run_in_thread(cursor.execute, sql, values)
        if cursor.description:
            return RowResult([column[0] for column in cursor.description], self._fetch_batches())
        # Python's `rowcount` misses the changes of a statement that begins with WITH.
        if base.find_first_word(sql) not in ("insert", "update", "delete", "replace", "with"):
            return ChangeCount(None)
        # A statement on a view changes nothing itself: its triggers do, and only the total includes them.
        direct, total = cursor.execute("SELECT changes(), total_changes()").fetchone()
        return ChangeCount(direct or total)

    async def _fetch_batches(self) -> AsyncIterator[Sequence[Row]]:
        while batch := await self._run_in_thread(self._cursor.fetchmany, FETCH_BATCH_ROWS):
            yield batch

    async def commit(self) -> None:
        self._cursor.close()  # unread rows would prevent the commit
        try:
            await self._run_in_thread(self._connection.commit)
        except asyncio.CancelledError:
            if not self._connection.in_transaction:
                self._no_rollback_reason = base.UNCONFIRMED_COMMIT_REASON
            raise
