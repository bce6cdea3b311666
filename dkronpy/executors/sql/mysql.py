"""Statements on MySQL and MariaDB."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, TypeVar

import asyncmy
from asyncmy import errors
from asyncmy.cursors import Cursor, SSCursor

from dkronpy.executors.sql.executor import SqlOptions
from dkronpy.executors.sql.transaction import AT_ONCE, UNCONFIRMED, Changed, Row, Rows, Transaction, failed
from dkronpy.storage.history.mysql.history import connect_options

_NOT_UNDONE: Final = 1196
_DEADLOCK: Final = 1213
_NO_SAVEPOINT: Final = 1305
"""MySQL's codes of a warning and two errors."""

T = TypeVar("T")


@asynccontextmanager
async def transaction(options: SqlOptions) -> AsyncGenerator[Transaction]:
    """Connect to the server."""
    try:
        # A row that is not read here would have to be read before the transaction can be committed.
        session = {"autocommit": False, "init_command": f"SET SESSION sql_select_limit = {options.read_most}"}
        server = connect_options(options.url, options.password) | session
        connection = await asyncmy.connect(**server)
        try:
            await connection.query("SAVEPOINT dkron")
            yield _MysqlTransaction(connection, server)
        finally:
            connection.close()  # undoes what is not committed
    except errors.MySQLError as error:
        raise failed("MySQL", _said(error)) from error
    except (OSError, ValueError) as error:
        raise failed("MySQL", error) from error


def _said(error: Exception) -> object:
    """Return an error's text without its code."""
    return error.args[-1] if error.args else error


async def _skip_rest(cursor: Cursor) -> None:
    """Read the rest of an answer, and those of all later statements."""
    while (cursor.description and await cursor.fetchmany(AT_ONCE)) or await cursor.nextset():
        pass


def _forget_rows(connection: Any) -> None:
    """After an error among the rows, older versions of asyncmy expect more of them, and warn."""
    if connection._result is not None:
        connection._result.unbuffered_active = False


class _MysqlTransaction(Transaction):
    """It begins with the savepoint `dkron`, which is gone once MySQL has committed by itself."""

    def __init__(self, connection: asyncmy.Connection, server: dict[str, Any]) -> None:
        self._connection = connection
        self._server = server
        self._cursor = connection.cursor(SSCursor)
        self._reading: asyncio.Future[Any] | None = None
        self._ended = False
        """Whether the server has sent all of its answer, or an error."""
        self._deadlock = False

    async def _read(self, answer: Awaitable[T]) -> T:
        """Wait for an answer. If the caller is cancelled, it is still read, so that the connection stays usable."""
        self._reading = reading = asyncio.ensure_future(answer)
        try:
            return await asyncio.shield(reading)
        except errors.MySQLError as error:
            self._ended, self._deadlock = True, error.args[:1] == (_DEADLOCK,)
            raise

    async def _finish(self) -> None:
        """Wait for the statements after the first one."""
        await self._read(_skip_rest(self._cursor))
        self._ended = True

    async def execute(self, statement: str) -> Rows | Changed:
        count = await self._read(self._cursor.execute(statement))
        columns: Sequence[Sequence[str]] | None = self._cursor.description
        if columns is not None:
            return Rows([column[0] for column in columns], self._parts())
        await self._finish()
        return Changed(count)

    async def _parts(self) -> AsyncIterator[Sequence[Row]]:
        while part := await self._read(self._cursor.fetchmany(AT_ONCE)):
            yield part
        await self._finish()

    async def commit(self) -> None:
        await self._finish()
        self._lasting = UNCONFIRMED
        await self._connection.commit()

    async def abandon(self) -> str:
        if self._lasting or self._deadlock:  # a deadlock has undone the transaction, with its savepoint
            return self._lasting
        try:
            if not self._ended:
                await self._interrupt()
            _forget_rows(self._connection)
            await self._connection.query("ROLLBACK TO SAVEPOINT dkron")
            warnings: Sequence[Row] = await self._connection.show_warnings() or ()
        except (errors.MySQLError, OSError) as error:
            if error.args[:1] == (_NO_SAVEPOINT,):
                return "MySQL has ended the transaction early, as it does for COMMIT, CREATE TABLE and the like"
            return f"the rollback was not confirmed ({_said(error)})"
        if any(warning[1] == _NOT_UNDONE for warning in warnings):
            return "tables without transactions, such as those of MyISAM, can't be rolled back"
        return ""

    async def _interrupt(self) -> None:
        """End the statement, which would go on without its client, and read the rest of its answer."""
        other = await asyncmy.connect(**self._server)
        try:
            await other.query(f"KILL QUERY {self._connection.thread_id()}")
        finally:
            other.close()
        with suppress(errors.MySQLError):  # which says that it was interrupted
            if self._reading is not None:
                await self._reading
            await _skip_rest(self._cursor)
