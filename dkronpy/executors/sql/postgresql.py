"""Runs the statement of an `sql` job on PostgreSQL."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import asyncpg
from asyncpg.transaction import Transaction as Changes

from dkronpy.executors.sql import transaction as base
from dkronpy.executors.sql.executor import SqlOptions
from dkronpy.executors.sql.transaction import FETCH_BATCH_ROWS, ChangeCount, Row, RowResult, SqlTransaction
from dkronpy.util.tls.outgoing import explain_connection_error

_TIMEOUT_SECONDS: Final = 30  # for opening and for closing a connection
_SERVER_PATTERN: Final = re.compile(r"\w+://(?:[^/?#]*@)?([^/?#@]+)(?:[/?][^@]*)?")
"""Finds the host and port in a URL. It doesn't match if a later @ shows that they could be part of a password."""
_NEEDS_AUTOCOMMIT_ERRORS: Final = (asyncpg.ActiveSQLTransactionError, asyncpg.InvalidTransactionTerminationError)
"""Inside a transaction, VACUUM and procedures that commit by themselves fail with these errors."""


@asynccontextmanager
async def transaction(options: SqlOptions) -> AsyncGenerator[SqlTransaction]:
    try:
        connection = await _connect(options)
        try:
            driver_transaction = connection.transaction()
            await driver_transaction.start()
            yield _PostgresTransaction(connection, driver_transaction)
        finally:
            await connection.close(timeout=_TIMEOUT_SECONDS)  # undoes what is not committed
    # The OverflowError comes from a port number that is too large.
    except (asyncpg.PostgresError, asyncpg.InterfaceError, OSError, ValueError, OverflowError) as error:
        raise base.make_failure("PostgreSQL", error) from error


async def _connect(options: SqlOptions) -> asyncpg.Connection:
    """Connect to the server. The driver's errors lack the server's name, so raise Failed with that name."""
    settings = {"application_name": "dkronpy"}
    password = options.password or None
    try:
        return await asyncpg.connect(options.url, password=password, timeout=_TIMEOUT_SECONDS, server_settings=settings)
    except OSError as error:
        server = _SERVER_PATTERN.fullmatch(options.url)
        if server is None or isinstance(error, FileNotFoundError | PermissionError):  # a certificate file
            raise
        why = f"no answer within {_TIMEOUT_SECONDS} s"
        if not isinstance(error, TimeoutError):
            why = explain_connection_error(error)
        raise base.make_failure("PostgreSQL", f"no connection to {server[1]} ({why})") from error


class _PostgresTransaction(SqlTransaction):
    def __init__(self, connection: asyncpg.Connection, driver_transaction: Changes) -> None:
        self._connection = connection
        self._transaction = driver_transaction

    async def execute(self, statement: str) -> RowResult | ChangeCount:
        prepared = await self._connection.prepare(statement, name="")
        if columns := prepared.get_attributes():
            return RowResult([column.name for column in columns], _fetch_batches(prepared))
        try:
            await prepared.fetch()
            status = prepared.get_statusmsg()
        except _NEEDS_AUTOCOMMIT_ERRORS:
            await self._transaction.rollback()
            self._no_rollback_reason = base.NO_TRANSACTION_REASON
            status = await self._connection.execute(statement)
        count = status.rpartition(" ")[2]
        return ChangeCount(int(count) if count.isdecimal() else None)

    async def commit(self) -> None:
        if not self._connection.is_in_transaction():
            return
        self._no_rollback_reason = base.UNCONFIRMED_COMMIT_REASON
        try:
            await self._transaction.commit()
        except asyncpg.PostgresError as error:
            if error.severity_en == "ERROR":  # the server refused the commit, so nothing has changed
                self._no_rollback_reason = ""
            raise


async def _fetch_batches(prepared: asyncpg.PreparedStatement) -> AsyncIterator[Sequence[Row]]:
    cursor = await prepared.cursor()
    while batch := await cursor.fetch(FETCH_BATCH_ROWS):
        yield [tuple(row) for row in batch]
