"""Keeps the history of executions in PostgreSQL: the SQL dialect, connections, pooler support and error handling."""

import asyncio
import re
from collections.abc import AsyncGenerator, Collection, Sequence
from contextlib import asynccontextmanager
from functools import lru_cache
from ssl import PROTOCOL_TLS_CLIENT, SSLContext
from typing import Any, Final
from urllib.parse import parse_qsl, urlencode

import asyncpg
from asyncpg import Connection

from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.storage.history.contract import History, HistoryError, HistoryFullError, OutputLimit, keep_whole_output
from dkronpy.storage.history.options import HistoryOptions, PasswordSource, use_url_password
from dkronpy.storage.history.postgresql.schema import find_missing_changes
from dkronpy.storage.history.server import HistoryUnavailableError, ServerHistory, add_tls_hint, load_tls_files
from dkronpy.storage.history.sql import tables
from dkronpy.storage.history.sql.indexed_tables import IndexedTables
from dkronpy.storage.history.sql.statements import PARAMETER_PATTERN, Columns, Parameters, Rows, SqlConnection
from dkronpy.storage.history.sql.tables import same_key
from dkronpy.storage.history.tables import ExecutionsByKey

# ---- The history's SQL in PostgreSQL's dialect.

_ARRAY_TYPES: Final = {int: "bigint[]", str: "text[]", bytes: "bytea[]"}


class PostgresConnection(SqlConnection):
    """PostgreSQL's dialect. Any number of rows is sent as one array per column."""

    contains = "position(CAST(:text AS bytea) IN data) > 0"
    contains_any_case = (
        "strpos(lower(encode(data, 'escape') COLLATE \"C\"), encode(CAST(:text AS bytea), 'escape')) > 0"
    )

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    async def fetch(self, statement: str, /, **parameters: Any) -> Rows:
        text, names = number_parameters(statement)
        return await self._connection.fetch(text, *(parameters[name] for name in names))

    def inline_table(self, columns: Columns, rows: Rows) -> tuple[str, Parameters]:
        arrays = ", ".join(f"CAST(:w{n} AS {_ARRAY_TYPES[kind]})" for n, kind in enumerate(columns.values()))
        parameters = {f"w{n}": list(values) for n, values in enumerate(zip(*rows, strict=True))}
        return f"unnest({arrays}) AS wanted ({', '.join(columns)})", parameters

    def one_of(self, column: str, values: Collection[str]) -> tuple[str, Parameters]:
        return f"{column} = ANY(CAST(:{column}s AS text[]))", {f"{column}s": list(values)}

    async def insert(self, table: str, columns: Columns, rows: Rows, conflict_clause: str) -> None:
        await self.insert_returning(table, columns, rows, conflict_clause)

    async def insert_returning(self, table: str, columns: Columns, rows: Rows, clauses: str) -> Rows:
        """Insert rows with `clauses` at the end of the statement. Return the rows of its RETURNING clause."""
        source, parameters = self.inline_table(columns, rows)
        statement = f"INSERT INTO {table} ({', '.join(columns)}) SELECT * FROM {source} {clauses}"
        return await self.fetch(statement, **parameters)

    async def delete(self, table: str, columns: Columns, rows: Rows) -> None:
        source, parameters = self.inline_table(columns, rows)
        same = same_key(table, columns=columns)
        await self.fetch(f"DELETE FROM {table} USING {source} WHERE {same}", **parameters)


@lru_cache(maxsize=2048)
def number_parameters(statement: str) -> tuple[str, tuple[str, ...]]:
    """Return a statement with `$1`, `$2`, ... for each `:name`, and the names in that order."""
    numbers: dict[str, int] = {}

    def number(match: re.Match[str]) -> str:
        return f"${numbers.setdefault(match[1], len(numbers) + 1)}"

    return PARAMETER_PATTERN.sub(number, statement), tuple(numbers)


# ---- A history's tables in PostgreSQL, which inserts new rows without reading first.


class PostgresTables(IndexedTables):
    words_contain = PostgresConnection.contains

    def __init__(self, connection: PostgresConnection, *, indexed: bool = True) -> None:
        super().__init__(connection, indexed=indexed)
        self._postgres = connection

    async def insert_new(self, executions: Sequence[Execution]) -> tuple[set[ExecutionKey], ExecutionsByKey]:
        unless_stored = "ON CONFLICT (job, grp, attempt, node) DO NOTHING"
        added = await self._insert(
            "execution", tables.EXECUTION_COLUMNS, tables.execution_rows(executions), unless_stored
        )
        await self._put_external(execution for execution in executions if execution.key in added)
        others = [e.key for e in executions if e.key not in added] if len(added) < len(executions) else ()
        return added, await self.get_executions(others)

    async def begin_outputs(self, pieces: Sequence[tuple[ExecutionKey, int, bytes]]) -> set[ExecutionKey]:
        unless_stored = f"WHERE (SELECT max(o.start) FROM output AS o WHERE {tables.same_key('o')}) IS NULL"
        return await self._insert("output", tables.OUTPUT_COLUMNS, tables.piece_rows(pieces), unless_stored)

    async def _insert(self, table: str, columns: Columns, rows: Rows, condition: str) -> set[ExecutionKey]:
        """Insert the rows that `condition` allows, and return their keys."""
        clauses = f"{condition} RETURNING {', '.join(tables.KEY_COLUMNS)}"
        return {ExecutionKey(*row) for row in await self._postgres.insert_returning(table, columns, rows, clauses)}


# ---- Connections to a PostgreSQL server, or to a pooler such as PgBouncer in front of it.

_CONNECTION_PARAMETERS: Final = {
    *("host", "port", "user", "password", "passfile", "dbname", "database", "service", "servicefile"),
    *("sslmode", "sslrootcert", "sslcert", "sslkey", "sslpassword", "sslcrl", "sslnegotiation"),
    *("ssl_min_protocol_version", "ssl_max_protocol_version", "target_session_attrs", "krbsrvname", "gsslib"),
    *("application_name", "options"),
}
"""The URL parameters that configure the connection. All other parameters are settings of the session."""
_OPTION_PATTERN: Final = re.compile(r"\s*(?:-c\s*|--)([\w.-]+)=((?:\\.|[^\\\s])*)\s*")
"""Matches one setting in the URL parameter `options`."""
_PLANNER_SETTINGS: Final = {"seq_page_cost": "0.01", "random_page_cost": "0.01"}
"""These costs make the query planner choose the index that reads the fewest rows. With the usual costs, it prefers to
read many times as many rows if they probably lie together on the disk."""


def split_session_settings(dsn: str) -> tuple[str, dict[str, str]]:
    """Split a URL into the URL without the session's settings, and these settings."""
    address, _, query = dsn.partition("?")
    parameters = parse_qsl(query, keep_blank_values=True)
    settings = {name: value for name, value in parameters if name not in _CONNECTION_PARAMETERS}
    kept: list[tuple[str, str]] = []
    for name, value in parameters:
        if name == "options":
            for setting, text in _OPTION_PATTERN.findall(value):
                settings[setting.replace("-", "_")] = re.sub(r"\\(.)", r"\1", text)
            value = _OPTION_PATTERN.sub(" ", value).strip()  # some providers expect other things there
        if value and name in _CONNECTION_PARAMETERS:
            kept.append((name, value))
    return f"{address}?{urlencode(kept)}" if kept else address, settings


def _quote_literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


# ---- The history in PostgreSQL.

_WRITE_LOCK_SQL: Final = "SELECT pg_advisory_xact_lock(hashtext('dkron history'), hashtext(current_schema()))"
_UNAVAILABLE_ERRORS: Final = (
    OSError,
    TimeoutError,
    asyncpg.PostgresConnectionError,
    asyncpg.OperatorInterventionError,
    asyncpg.TooManyConnectionsError,
    asyncpg.ReadOnlySQLTransactionError,  # another server may be the primary by now
)
_CLOSED_ERRORS: Final = (asyncpg.InterfaceError, asyncpg.InternalClientError)


class PostgresHistory(ServerHistory[Connection]):
    """A history in a database of its own, or in a schema of its own (`?search_path=NAME`).

    `dsn` is `postgresql://USER:PASSWORD@HOST:PORT/DATABASE` with libpq's options, such as `sslmode`.

    A pooler may serve each transaction over another session, which other clients share. So the settings and prepared
    statements of a session are only used on a direct connection. Settings are never sent while connecting, because
    PgBouncer rejects or drops them."""

    def __init__(
        self, dsn: str, *, password: PasswordSource = use_url_password, output_limit: OutputLimit = keep_whole_output
    ) -> None:
        super().__init__(output_limit)
        self._dsn, settings = split_session_settings(dsn)
        self._files = dict(parse_qsl(self._dsn.partition("?")[2]))
        settings = _PLANNER_SETTINGS | settings
        values = ", ".join(f"({_quote_literal(name)}, {_quote_literal(value)})" for name, value in settings.items())
        self._settings = f"FROM (VALUES {values}) AS setting (name, value)"
        self._password = password
        self._is_pooled = False
        """Whether a pooler has been noticed."""

    @property
    def _begin_sql(self) -> str:
        """The SQL that begins a transaction with the settings."""
        return f"BEGIN; SELECT set_config(name, value, true) {self._settings}" if self._is_pooled else "BEGIN"

    async def _connect(self) -> Connection:
        if not self._is_pooled:
            connection = await self._open_connection()
            # This condition only holds on a direct connection, because a pooler hides the id of the server's process.
            direct = f"WHERE pg_backend_pid() = {connection.get_server_pid()}"
            try:
                status = await connection.execute(f"SELECT set_config(name, value, false) {self._settings} {direct}")
            except BaseException:
                connection.terminate()
                raise
            if status != "SELECT 0":
                return connection
            connection.terminate()
            self._is_pooled = True
        return await self._open_connection(statement_cache_size=0)

    async def _open_connection(self, **options: int) -> Connection:
        # Check the files first: asyncpg's errors don't name the file, and a hanging file would block the event loop.
        await asyncio.to_thread(load_tls_files, SSLContext(PROTOCOL_TLS_CLIENT), self._files)
        password = await asyncio.to_thread(self._password)
        settings = {"application_name": "dkronpy"}
        return await asyncpg.connect(self._dsn, password=password, server_settings=settings, **options)

    def _drop(self, connection: Connection) -> None:
        connection.terminate()

    async def _migrate(self, connection: Connection) -> None:
        await connection.execute(self._begin_sql)
        if await find_missing_changes(connection):
            # Another server may be making the same changes, so take the lock and check again. That needs a new
            # transaction, because this one has cached which tables are missing and may not see new tables.
            await connection.execute("ROLLBACK")
            await self._begin(connection)
            for change in await find_missing_changes(connection):
                await change.apply(connection)
        ((self._indexed,),) = await connection.fetch("SELECT to_regclass('output_words') IS NOT NULL")
        await connection.execute("COMMIT")

    @asynccontextmanager
    async def _read_context(self, connection: Connection) -> AsyncGenerator[None]:
        if not self._is_pooled:
            yield
            return
        await connection.execute(self._begin_sql)
        yield
        await connection.execute("COMMIT")

    def _tables(self, connection: Connection) -> PostgresTables:
        return PostgresTables(PostgresConnection(connection), indexed=self._indexed)

    async def _begin(self, connection: Connection) -> None:
        await connection.execute(f"{self._begin_sql}; {_WRITE_LOCK_SQL}")

    async def _commit(self, connection: Connection) -> None:
        await connection.execute("COMMIT")

    def _translate_error(self, error: Exception) -> Exception:
        message = add_tls_hint(f"the history in PostgreSQL failed: {str(error) or type(error).__name__}")
        match error:
            case asyncpg.DiskFullError():
                return HistoryFullError(f"{message}; free some space on its disk")
            case asyncpg.InvalidAuthorizationSpecificationError() | asyncpg.InvalidCatalogNameError():
                return HistoryError(f"can't open the history in PostgreSQL: {error}")
            case ValueError() if isinstance(error, asyncpg.InterfaceError):  # a parameter that PostgreSQL can't hold
                return error
            case _ if isinstance(error, _UNAVAILABLE_ERRORS + _CLOSED_ERRORS):
                return HistoryUnavailableError(message)
            case asyncpg.PostgresError():
                return HistoryError(message)
            case _:
                return error


def create(options: HistoryOptions) -> History:
    return PostgresHistory(options.url, password=options.current_password, output_limit=options.output_limit)
