"""Runs the statement of an `sql` job on MySQL or MariaDB."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Sequence
from contextlib import asynccontextmanager, closing, suppress
from typing import Any, Final, Literal

import asyncmy
from asyncmy import errors
from asyncmy.cursors import SSCursor

from dkronpy.executors.sql import transaction as base
from dkronpy.executors.sql.executor import SqlOptions
from dkronpy.executors.sql.mysql_words import find_changed_tables, split_statements
from dkronpy.executors.sql.statement import Statement
from dkronpy.executors.sql.transaction import FETCH_BATCH_ROWS, ChangeCount, Row, RowResult, SqlTransaction
from dkronpy.storage.history.mysql.history import connect_options
from dkronpy.util.tasks import shielded

_INCOMPLETE_ROLLBACK_CODE: Final = 1196
_DEADLOCK_CODE: Final = 1213
_NO_SAVEPOINT_CODE: Final = 1305
_READ_ONLY_CODE: Final = 1792
_CASTS: Final = {"date": "DATE", "time": "TIME(6)"}
_TABLES_WITHOUT_TRANSACTIONS_SQL: Final = """
    SELECT table_name FROM information_schema.tables JOIN information_schema.engines USING (engine)
    WHERE transactions = 'NO' AND lower(table_name) IN %(names)s
    AND (table_schema = database() OR lower(table_schema) IN %(names)s)
"""


@asynccontextmanager
async def transaction(options: SqlOptions) -> AsyncGenerator[SqlTransaction]:
    try:
        parameters = connect_options(options.url, options.password) | {"autocommit": False}
        connection = await asyncmy.connect(**parameters)
        with closing(connection):  # closing undoes what is not committed
            await connection.query("SAVEPOINT dkron")
            yield _MysqlTransaction(connection, parameters)
    except errors.MySQLError as error:
        raise base.make_failure("MySQL", _error_text(error)) from error
    except (OSError, ValueError) as error:
        raise base.make_failure("MySQL", error) from error


def _mark(cast: str) -> str:
    return f"CAST(? AS {_CASTS.get(cast, 'DATETIME(6)')})" if cast else "?"


def _error_text(error: Exception) -> object:
    """Return an error's text without its code."""
    return error.args[-1] if error.args else error


class _MysqlTransaction(SqlTransaction):
    """A transaction that begins with the savepoint `dkron`. If that is gone, MySQL has committed implicitly."""

    def __init__(self, connection: asyncmy.Connection, parameters: dict[str, Any]) -> None:
        self._connection = connection
        self._parameters = parameters
        self._cursor: Any = connection.cursor(SSCursor)
        self._reading: asyncio.Future[Any] | None = None
        self._ended = False
        """Whether the server has sent its whole response, or an error."""
        self._nothing_to_undo = True
        """Whether the statement has not begun, or the server has refused or undone all of it."""
        self._read_only = False
        self._statement = ""
        self._returned_rows = 0
        self._changed_rows = 0

    async def prepare_for_limit(self, statement: str) -> None:
        """Refuse tables without transactions. Let SQL whose changes could not be counted or undone only read."""
        await super().prepare_for_limit(statement)
        async with self._connection.cursor() as cursor:
            if not (names := find_changed_tables(statement)):
                self._read_only = True
                await cursor.execute("ROLLBACK; SET SESSION TRANSACTION READ ONLY; SAVEPOINT dkron")
            elif await cursor.execute(_TABLES_WITHOUT_TRANSACTIONS_SQL, {"names": tuple(names)}):
                (table,) = await cursor.fetchone()
                raise base.make_guard_failure(f"the table {table} has no transactions, so changes could not be undone")

    async def _read[T](self, response: Awaitable[T]) -> T:
        """Await a response. If the caller is cancelled, it is still read, so that the connection stays usable."""
        self._reading = reading = asyncio.ensure_future(response)
        try:
            return await shielded(reading)
        except errors.MySQLError as error:
            self._ended = True
            refused = self._read_only and error.args[:1] == (_READ_ONLY_CODE,)
            # A deadlock has undone the transaction, with its savepoint.
            self._nothing_to_undo = refused or error.args[:1] == (_DEADLOCK_CODE,)
            if refused:
                reason = "MySQL can only count and undo the changes of INSERT, UPDATE, DELETE and REPLACE"
                raise base.make_guard_failure(reason) from error
            raise

    async def _fetch_batch(self) -> Sequence[Row]:
        batch = await self._cursor.fetchmany(FETCH_BATCH_ROWS)
        self._returned_rows += len(batch)
        return batch

    async def _skip_rest(self) -> None:
        """Count and drop the remaining rows, and the results of all later statements."""
        cursor = self._cursor
        while True:
            if cursor.description and await self._fetch_batch():
                continue
            if not await cursor.nextset():
                return
            if not cursor.description:
                self._changed_rows += cursor.rowcount

    async def _finish(self) -> None:
        """Wait for the statements after the first one."""
        await self._read(self._skip_rest())
        self._ended = True

    async def execute(self, statement: Statement) -> RowResult | ChangeCount:
        self._statement = sql = statement.render()
        if statement.parameters:
            sql = await self._prepare(statement)
        self._nothing_to_undo = False
        count = await self._read(self._cursor.execute(sql))
        columns: Sequence[Sequence[str]] | None = self._cursor.description
        if columns is not None:
            return RowResult([column[0] for column in columns], self._fetch_batches())
        self._changed_rows = count
        await self._finish()
        return ChangeCount(self._changed_rows)

    async def _prepare(self, statement: Statement) -> str:
        """Prepare a statement on the server, and return what executes it. The driver would only escape the values."""
        names = [f"@dkron_{index}" for index in range(len(statement.parameters))]
        async with self._connection.cursor() as cursor:
            for name, parameter in zip(names, statement.parameters, strict=True):
                await cursor.execute(f"SET {name} = %s", (parameter.typed_value,))
            sql = statement.render(lambda index: _mark(statement.parameters[index].cast))
            # From a literal, MySQL would lose the characters that take four bytes.
            await cursor.execute("SET @dkron = %s", (sql,))
            await cursor.execute("PREPARE dkron FROM @dkron")
        return f"EXECUTE dkron USING {', '.join(names)}"

    async def count_rows(self, reported: int | None) -> int | None:
        if not self._limited:
            return reported
        # MySQL also reports SELECT … INTO as a change.
        return self._returned_rows if self._read_only else max(self._returned_rows, self._changed_rows)

    async def _fetch_batches(self) -> AsyncIterator[Sequence[Row]]:
        while batch := await self._read(self._fetch_batch()):
            yield batch
        await self._finish()

    async def commit(self) -> None:
        await self._finish()
        self._no_rollback_reason = base.UNCONFIRMED_COMMIT_REASON
        await self._connection.commit()

    async def abandon(self) -> str:
        if self._no_rollback_reason or self._nothing_to_undo:
            return self._no_rollback_reason
        try:
            is_mariadb = "MariaDB" in self._connection.get_server_info()
            # MySQL takes an interrupted SLEEP() for a success, and would go on with the next statement.
            if not self._ended and not is_mariadb and len(split_statements(self._statement)) > 1:
                await self._kill("CONNECTION")
                return "MySQL was stopped amid several statements, and does not say whether it had committed any"
            if not self._ended:
                await self._kill("QUERY")
            await self._connection.query("ROLLBACK TO SAVEPOINT dkron")
            warnings: Sequence[Row] = await self._connection.show_warnings() or ()
        except (errors.MySQLError, OSError) as error:
            if error.args[:1] == (_NO_SAVEPOINT_CODE,):
                return "MySQL has ended the transaction early, as it does for COMMIT, CREATE TABLE and the like"
            return f"the rollback was not confirmed ({_error_text(error)})"
        if any(warning[1] == _INCOMPLETE_ROLLBACK_CODE for warning in warnings):
            return "tables without transactions, such as those of MyISAM, can't be rolled back"
        return ""

    async def _kill(self, what: Literal["QUERY", "CONNECTION"]) -> None:
        """Kill the statement, which would keep running after a disconnect, and read the rest of its response."""
        with closing(await asyncmy.connect(**self._parameters)) as other:
            await other.query(f"KILL {what} {self._connection.thread_id()}")
        with suppress(errors.MySQLError):  # the statement now fails as interrupted
            if self._reading is not None:
                await self._reading
            await self._skip_rest()
