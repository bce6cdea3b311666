"""Runs the statement of an `sql` job on PostgreSQL."""

import operator
import re
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import asyncpg
from asyncpg.transaction import Transaction as Changes

from dkronpy.executors.sql import transaction as base
from dkronpy.executors.sql.executor import SqlOptions
from dkronpy.executors.sql.postgresql_types import INFERRED, list_typings, takes_number_for_interval
from dkronpy.executors.sql.statement import Statement
from dkronpy.executors.sql.transaction import FETCH_BATCH_ROWS, ChangeCount, Row, RowResult, SqlTransaction
from dkronpy.util.tls.outgoing import explain_connection_error

_TIMEOUT_SECONDS: Final = 30  # for opening and for closing a connection
_SERVER_PATTERN: Final = re.compile(r"\w+://(?:[^/?#]*@)?([^/?#@]+)(?:[/?][^@]*)?")
"""Finds the host and port in a URL. It doesn't match if a later @ shows that they could be part of a password."""
_NEEDS_AUTOCOMMIT_ERRORS: Final = (asyncpg.ActiveSQLTransactionError, asyncpg.InvalidTransactionTerminationError)
"""Inside a transaction, VACUUM and procedures that commit by themselves fail with these errors."""
_TYPE_ERRORS: Final = (
    asyncpg.AmbiguousFunctionError,
    asyncpg.CannotCoerceError,
    asyncpg.DataError,
    asyncpg.DatatypeMismatchError,
    asyncpg.UndefinedFunctionError,
)
_PARAMETER_PATTERN: Final = re.compile(r"\$([0-9]+)")

_CHANGE_COUNTERS_SQL: Final = """
    SELECT coalesce(sum(n_tup_ins), 0), coalesce(sum(n_tup_upd), 0), coalesce(sum(n_tup_del), 0)
    FROM pg_stat_xact_user_tables WHERE schemaname !~ '^pg_temp_'
"""
_HAS_UNCOUNTED_CHANGES_SQL: Final = """
    SELECT count(*) > 0 FROM pg_locks LEFT JOIN pg_class ON pg_class.oid = relation
    WHERE pid = pg_backend_pid() AND locktype = 'relation' AND relpersistence IS DISTINCT FROM 't' AND (
        mode = 'AccessExclusiveLock'
        OR mode = 'RowExclusiveLock' AND (relkind = 'f' OR current_setting('track_counts') = 'off')
    )
"""
"""Finds the locks of changes that the counters miss: TRUNCATE, DROP and ALTER, and writes to foreign tables."""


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
        self._counters_before: Sequence[int] | None = None

    async def prepare_for_limit(self, statement: str) -> None:
        """Read the server's counters of changed rows, unless the statement will report its own number. A DELETE within
        a WITH, a function or a procedure reports none. Behind a pooler, the counters may not begin at 0."""
        await super().prepare_for_limit(statement)
        if base.find_first_word(statement) not in ("insert", "update", "delete", "merge"):
            self._counters_before = await self._read_counters()

    async def _read_counters(self) -> Sequence[int]:
        (counters,) = await self._fetch(_CHANGE_COUNTERS_SQL)
        return [int(value) for value in counters]

    async def _fetch(self, query: str, *values: str | None) -> Sequence[Row]:
        # A pooler may give the session to other clients later, so the prepared statement must have no name.
        return [tuple(row) for row in await (await self._connection.prepare(query, name="")).fetch(*values)]

    async def count_rows(self, reported: int | None) -> int | None:
        if self._counters_before is None:
            return reported
        if await self._fetch(_HAS_UNCOUNTED_CHANGES_SQL) == [(True,)]:
            return None
        # The counters are not added up, so that a row that is moved to another table counts once.
        return max(reported or 0, *map(operator.sub, await self._read_counters(), self._counters_before))

    async def execute(self, statement: Statement) -> RowResult | ChangeCount:
        sql = await self._render(statement)
        values = [parameter.value for parameter in statement.parameters]
        prepared = await self._connection.prepare(sql, name="")
        if columns := prepared.get_attributes():
            return RowResult([column.name for column in columns], _fetch_batches(prepared, values))
        try:
            await prepared.fetch(*values)
            status = prepared.get_statusmsg()
        except _NEEDS_AUTOCOMMIT_ERRORS:
            self._allow_no_transaction()
            await self._transaction.rollback()
            status = await self._connection.execute(sql, *values)
        count = status.rpartition(" ")[2]
        return ChangeCount(int(count) if count.isdecimal() else None)

    async def _render(self, statement: Statement) -> str:
        """Return SQL whose parameters are texts, which the server converts to the first types that fit. Nothing of the
        statement runs for that."""
        if not statement.parameters:
            return statement.render()
        errors: list[Exception] = []
        for typing in list_typings(statement.parameters):
            try:
                types = await self._complete_types(statement, typing)
            except _TYPE_ERRORS as error:
                errors.append(error)
                continue
            if not takes_number_for_interval(statement, types):
                return statement.render(lambda index, types=types: _cast(index, types[index]))
        raise errors[0]

    async def _complete_types(self, statement: Statement, types: list[str]) -> Sequence[str]:
        """Let the server infer the missing types, and check that the values have them. Where any type would do, as in
        `concat`, the value is text."""
        while True:
            try:
                async with self._connection.transaction():  # a savepoint, or an error would end the transaction
                    names = await self._ask_for_types(statement, types)
                    checks = ", ".join(f"{_cast(index, name)} IS NULL" for index, name in enumerate(names))
                    await self._fetch(f"SELECT {checks}", *(each.value for each in statement.parameters))
                    return names
            except asyncpg.IndeterminateDatatypeError as error:
                number = _PARAMETER_PATTERN.search(str(error))
                if number is None or types[index := int(number[1]) - 1] != INFERRED:
                    raise
                types[index] = "text"

    async def _ask_for_types(self, statement: Statement, types: Sequence[str]) -> Sequence[str]:
        sql = statement.render(lambda index: f"${index + 1}{types[index] and '::'}{types[index]}")
        ids = ",".join(str(type.oid) for type in (await self._connection.prepare(sql, name="")).get_parameters())
        ((names,),) = await self._fetch(f"SELECT ARRAY(SELECT format_type(unnest('{{{ids}}}'::oid[]), -1))")
        return names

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


def _cast(index: int, type: str) -> str:
    return f"CAST(${index + 1}::text AS {type})"


async def _fetch_batches(
    prepared: asyncpg.PreparedStatement, values: Sequence[str | None]
) -> AsyncIterator[Sequence[Row]]:
    cursor = await prepared.cursor(*values)
    while batch := await cursor.fetch(FETCH_BATCH_ROWS):
        yield [tuple(row) for row in batch]
