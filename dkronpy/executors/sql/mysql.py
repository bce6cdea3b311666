"""Statements on MySQL and MariaDB."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import asyncmy
from asyncmy import errors
from asyncmy.cursors import Cursor, SSCursor

from dkronpy.executors.sql.executor import AT_ONCE, Changed, Execute, Row, Rows, SqlOptions, failed
from dkronpy.history.mysql.history import connect_options


@asynccontextmanager
async def transaction(options: SqlOptions) -> AsyncGenerator[Execute]:
    """Connect to the server."""
    try:
        # A row that is not read here would have to be read before the transaction can be committed.
        session = {"autocommit": False, "init_command": f"SET SESSION sql_select_limit = {options.read_most}"}
        server = connect_options(options.url, options.password) | session
        connection = await asyncmy.connect(**server)
        try:
            yield partial(_execute, connection)
            await connection.commit()
        except asyncio.CancelledError:
            await _stop(server, connection.thread_id())
            raise
        finally:
            connection.close()  # undoes what is not committed
    except errors.MySQLError as error:
        raise failed("MySQL", error.args[-1] if error.args else error) from error
    except (OSError, ValueError) as error:
        raise failed("MySQL", error) from error


async def _stop(server: dict[str, Any], thread: int) -> None:
    """End the statement of a connection. It would go on without its client."""
    connection = await asyncmy.connect(**server)
    async with connection.cursor() as cursor:
        await cursor.execute(f"KILL {thread}")
    connection.close()


async def _execute(connection: asyncmy.Connection, statement: str) -> Rows | Changed:
    cursor = connection.cursor(SSCursor)
    count = await cursor.execute(statement)
    columns: Sequence[Sequence[str]] | None = cursor.description
    return Changed(count) if columns is None else Rows([column[0] for column in columns], _parts(cursor))


async def _parts(cursor: Cursor) -> AsyncIterator[Sequence[Row]]:
    while part := await cursor.fetchmany(AT_ONCE):
        yield part
