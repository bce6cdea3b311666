"""The view `runs`, which people query in SQL."""

import logging
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

import asyncmy
import msgspec
import pytest

from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger, TriggerOrigin
from dkronpy.storage.history.mysql.history import MysqlHistory
from dkronpy.storage.history.postgresql.history import PostgresHistory
from dkronpy.storage.history.sqlite.history import SqliteHistory
from tests.integration.storage.history.conftest import SECOND, T0, InMariaDb, InPostgres, idle, piece, ran
from tests.support.forked import ROOT
from tests.support.servers import shared
from tests.support.storage.databases import MariaDb, fresh

if TYPE_CHECKING:
    from collections.abc import Sequence

    from dkronpy.storage.history.contract import History
    from tests.integration.storage.history.conftest import Make

AT = datetime.fromtimestamp(T0 / SECOND, UTC)
TIMES = ("due", "started", "finished")
COLUMNS = (
    "job", "id", "run_id", "attempt", "node", "state", "trigger_type", *TIMES, "exit_code", "delay", "duration",
    "external_id", "output",
)  # fmt: skip


async def rows(history: History, query: str, *before: str) -> Sequence[Sequence[Any]]:
    """Return the rows of a query. `before` is executed first, in the same session."""
    if isinstance(history, SqliteHistory):
        return await history._database.read(lambda connection: connection.execute(query).fetchall())
    if isinstance(history, PostgresHistory):
        async with history._connections.use() as connection:
            return [tuple(row) for row in await connection.fetch(query)]
    assert isinstance(history, MysqlHistory)
    async with history._connections.use() as connection, connection.cursor() as cursor:
        for statement in before:
            await cursor.execute(statement)
        await cursor.execute(query)
        return await cursor.fetchall()


def time_of(value: Any) -> datetime | None:
    """Return a time of the view. PostgreSQL's have a zone; the others are in UTC."""
    if value is None:
        return None
    time = datetime.fromisoformat(value) if isinstance(value, str) else value
    return time.replace(tzinfo=time.tzinfo or UTC)


RUNS = [
    ran("a", T0 + 2 * SECOND, started=T0 + 2 * SECOND + 250_000_000, exit_code=0, output_size=4),
    ran(
        "a", T0 + SECOND, ExecutionState.FAILED, node="", attempt=2, trigger=Trigger.MANUAL, exit_code=3,
        started=T0 + SECOND,
        finished=T0 + 91 * SECOND, error="a NUL: \0", origin=TriggerOrigin(by="ann", type="deploy"), reported="u-1",
    ),
    idle("a", T0),
]  # fmt: skip


@pytest.mark.parametrize("make_database", ["sqlite", "postgresql", "mariadb", "mysql"], indirect=True)
async def test_shows_every_run(make_database: Make) -> None:
    async with make_database() as history:
        await history.write([*RUNS, ran("b", T0, ExecutionState.RUNNING)], [piece(RUNS[0], 0, "é\n".encode())])
        found = await rows(history, f"SELECT {', '.join(COLUMNS)} FROM runs WHERE job = 'a' ORDER BY run_id DESC")
        shown = [dict(zip(COLUMNS, row, strict=True)) for row in found]
        times = [[time_of(row.pop(name)) for name in TIMES] for row in shown]
        second = timedelta(seconds=1)
        assert times == [
            [AT + 2 * second, AT + 2.25 * second, AT + 3 * second],
            [AT + second, AT + second, AT + 91 * second],
            [AT, None, None],
        ]
        for row in shown:
            row.update({name: None if row[name] is None else float(row[name]) for name in ("delay", "duration")})
        assert shown == [
            expected(RUNS[0], trigger_type="schedule", delay=0.25, duration=0.75, output="é\n"),
            expected(RUNS[1], trigger_type="deploy", delay=None, duration=90.0, output=None),
            expected(RUNS[2], trigger_type="schedule", delay=None, duration=None, output=None),
        ]


def expected(run: Execution, **computed: Any) -> dict[str, Any]:
    return {
        "job": run.job, "id": run.id, "run_id": run.run_id, "attempt": run.attempt, "node": run.node,
        "state": run.state.value, "exit_code": run.exit_code, "external_id": run.reported, **computed,
    }  # fmt: skip


@pytest.mark.parametrize("make_database", ["sqlite", "postgresql", "mariadb", "mysql"], indirect=True)
async def test_any_output_is_text(make_database: Make) -> None:
    """Outputs that are no UTF-8, that have lost their beginning, that consist of pieces or have been replaced."""
    async with make_database(lambda job: 7 if job == "cut" else 256_000) as history:
        runs = [ran(job, T0) for job in ("binary", "cut", "pieces", "replaced")]
        parts = [b"a" * 16_000, b"b" * 16_000]
        await history.write(
            runs,
            [
                piece(runs[0], 0, b"\xff\0\xfe ok"),
                piece(runs[1], 0, "ééé end".encode()),
                piece(runs[2], 0, parts[0]),
                piece(runs[3], 0, b"text"),
            ],
        )
        await history.write([], [piece(runs[2], 16_000, parts[1])])
        await history.replace_output(*runs[3].key, b"in syslog", size=4)
        text = "CAST(output AS BLOB)" if isinstance(history, SqliteHistory) else "output"
        found = dict(await rows(history, f"SELECT job, {text} FROM runs"))
        shown = {
            job: output.decode(errors="replace") if isinstance(output, bytes) else output
            for job, output in found.items()
        }
        assert shown["binary"].endswith(" ok")
        assert shown["cut"].endswith("é end")
        assert shown["pieces"] == (parts[0] + parts[1]).decode()
        assert shown["replaced"] == "in syslog"


async def test_modes_and_zones_of_mysql() -> None:
    history = InMariaDb(lambda _: 256_000)
    await history.open()
    await history.write(RUNS, [piece(RUNS[0], 0, b"text")])
    plain = await rows(history, "SELECT * FROM runs")
    for mode in ("", "ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES", "ORACLE", "ONLY_FULL_GROUP_BY,STRICT_ALL_TABLES"):
        session = (f"SET SESSION sql_mode = '{mode}'", "SET SESSION time_zone = '+05:00'")
        assert await rows(history, "SELECT * FROM runs", *session) == plain, mode
    history._connections.drop_idle()
    await history.close()
    history.give_back()


async def test_documented_queries_of_a_user_who_may_only_read_the_view() -> None:
    (block,) = re.findall(r"```sql\n(.*?)```", (ROOT / "docs/reference/history.md").read_text(), re.DOTALL)
    queries = block.replace("$__timeFilter(due)", "due > '2020-01-01'").strip().split(";")[:-1]
    history = InPostgres(lambda _: 256_000)
    await history.open()
    await history.write([msgspec.structs.replace(run, job="backup") for run in RUNS], [piece(RUNS[0], 0, b"text")])
    async with history._connections.use() as connection:
        reader = fresh()
        await connection.execute(f"CREATE ROLE {reader}; GRANT USAGE ON SCHEMA {history.place} TO {reader}")
        await connection.execute(f"GRANT SELECT ON runs TO {reader}; SET ROLE {reader}")
        found = [len(await connection.fetch(query)) for query in queries]
        await connection.execute("RESET ROLE")
    assert found == [3, 0, 3]
    await history.close()
    history.give_back()


async def test_a_database_that_rejects_views(caplog: pytest.LogCaptureFixture) -> None:
    place, server = fresh(), shared(MariaDb)
    admin = await asyncmy.connect(host="127.0.0.1", port=int(server.port), user="root")
    async with admin.cursor() as cursor:
        await cursor.execute(f"CREATE DATABASE {place}")
        await cursor.execute(f"CREATE USER {place} IDENTIFIED BY 'x'")
        await cursor.execute(f"GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON {place}.* TO {place}")
    admin.close()
    history = MysqlHistory(server.dsn(place).replace("root@", f"{place}:x@"))
    with caplog.at_level(logging.WARNING):
        await history.open()
    await history.write(RUNS, [piece(RUNS[0], 0, b"text")])
    assert await history.find_by_external_id("u-1") == [RUNS[1]]
    await history.close()
    (line,) = caplog.messages
    assert "no view `runs`" in line
    assert "CREATE VIEW" in line


async def test_a_history_of_an_older_release_gets_the_view(tmp_path: Path) -> None:
    history = SqliteHistory(tmp_path / "history.db")
    await history.open()
    await history.write(RUNS, [])
    await history._database.write(lambda connection: connection.execute("DROP VIEW runs"))
    await history._database.write(lambda connection: connection.execute("DROP TABLE external_run"))
    await history.close()
    await history.open()
    assert await rows(history, "SELECT count(*) FROM runs") == [(3,)]
    assert await history.find_by_external_id("u-1") == []
    await history.close()
