"""Statements on PostgreSQL."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import asyncpg
from asyncpg.transaction import Transaction as Changes

from dkronpy.executors.sql.executor import SqlOptions
from dkronpy.executors.sql.transaction import ALONE, AT_ONCE, UNCONFIRMED, Changed, Row, Rows, Transaction, failed
from dkronpy.util.tls.outgoing import reason

_PATIENCE: Final = 30
"""Seconds to connect, and to disconnect."""
_SERVER: Final = re.compile(r"\w+://(?:[^/?#]*@)?([^/?#@]+)(?:[/?][^@]*)?")
"""The server in a URL, unless it could be part of a password."""
_ALONE: Final = (asyncpg.ActiveSQLTransactionError, asyncpg.InvalidTransactionTerminationError)
"""What VACUUM and procedures with transactions of their own raise in a transaction."""


@asynccontextmanager
async def transaction(options: SqlOptions) -> AsyncGenerator[Transaction]:
    """Connect to the server."""
    try:
        connection = await _connect(options)
        try:
            changes = connection.transaction()
            await changes.start()
            yield _PostgresTransaction(connection, changes)
        finally:
            await connection.close(timeout=_PATIENCE)  # undoes what is not committed
    except (asyncpg.PostgresError, asyncpg.InterfaceError, OSError, ValueError, OverflowError) as error:  # of the port
        raise failed("PostgreSQL", error) from error


async def _connect(options: SqlOptions) -> asyncpg.Connection:
    """Raises Failed with the server's name, which the driver leaves out, if there is no connection."""
    try:
        return await asyncpg.connect(
            options.url,
            password=options.password or None,
            timeout=_PATIENCE,
            server_settings={"application_name": "dkronpy"},
        )
    except OSError as error:
        server = _SERVER.fullmatch(options.url)
        if server is None or isinstance(error, FileNotFoundError | PermissionError):  # of a certificate
            raise
        why = f"no answer within {_PATIENCE} s" if isinstance(error, TimeoutError) else reason(error)
        raise failed("PostgreSQL", f"no connection to {server[1]} ({why})") from error


class _PostgresTransaction(Transaction):
    def __init__(self, connection: asyncpg.Connection, changes: Changes) -> None:
        self._connection = connection
        self._changes = changes

    async def execute(self, statement: str) -> Rows | Changed:
        prepared = await self._connection.prepare(statement, name="")
        if columns := prepared.get_attributes():
            return Rows([column.name for column in columns], _parts(prepared))
        try:
            await prepared.fetch()
            status = prepared.get_statusmsg()
        except _ALONE:
            await self._changes.rollback()
            self._lasting = ALONE
            status = await self._connection.execute(statement)
        count = status.rpartition(" ")[2]
        return Changed(int(count) if count.isdecimal() else None)

    async def commit(self) -> None:
        if not self._connection.is_in_transaction():
            return
        self._lasting = UNCONFIRMED
        try:
            await self._changes.commit()
        except asyncpg.PostgresError as error:
            if error.severity_en == "ERROR":  # a refusal, and not the end of the connection
                self._lasting = ""
            raise


async def _parts(prepared: asyncpg.PreparedStatement) -> AsyncIterator[Sequence[Row]]:
    cursor = await prepared.cursor()
    while part := await cursor.fetch(AT_ONCE):
        yield [tuple(row) for row in part]
