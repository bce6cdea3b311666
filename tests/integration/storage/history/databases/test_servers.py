"""Behaviour specific to histories in database servers: they survive a restart of the server and leave other programs'
tables alone."""

import asyncio
import socket
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import pytest

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.storage.history.changes import WriteRuns
from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from dkronpy.storage.history.mongodb.history import MongoHistory
from dkronpy.storage.history.mongodb.tables import MongoTables
from dkronpy.storage.history.mysql.history import MysqlConnection, MysqlHistory
from dkronpy.storage.history.postgresql.history import PostgresConnection, PostgresHistory, PostgresTables
from dkronpy.storage.history.server import HistoryUnavailableError, ServerHistory
from dkronpy.storage.history.sql.tables import SqlTables
from tests.integration.storage.history.conftest import (
    DAY,
    HISTORIES,
    T0,
    TABLES,
    Borrowed,
    InMySql,
    InPostgres,
    idle,
    piece,
    ran,
)
from tests.support.processes import free_port
from tests.support.servers import shared
from tests.support.storage.databases import MariaDb, MongoDb, Postgres, fresh

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Sequence

URLS = {
    PostgresHistory: "postgresql://u:geheim@{}/d",
    MysqlHistory: "mysql://u:geheim@{}/d",
    MongoHistory: "mongodb://u:geheim@{}/d",
}


@pytest.fixture(params=["postgresql", "mariadb", "mysql", "mongodb"])
async def history(request: pytest.FixtureRequest) -> AsyncGenerator[Borrowed]:
    made = HISTORIES[request.param](Path(), lambda _: 1000)
    assert isinstance(made, Borrowed)
    await made.open()
    yield made
    await made.close()


@pytest.mark.parametrize("kind", URLS)
async def test_an_unreachable_server(
    kind: type[Any], caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dkronpy.storage.history.mongodb.history.CONNECT_TIMEOUT_SECONDS", 0.3)
    history: ServerHistory[Any] = kind(URLS[kind].format(f"127.0.0.1:{free_port()}"))
    await history.open()
    for work in (history.write([ran("a", T0)], []), history.query(ExecutionQuery())):
        with pytest.raises(HistoryUnavailableError) as error:
            await work
        assert "geheim" not in str(error.value)
    await history.close()
    assert "can't reach the history yet" in caplog.text
    assert "geheim" not in caplog.text


async def test_closing_while_connecting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Closing also closes the sockets that are still connecting."""
    made: list[socket.socket] = []
    connects = asyncio.Event()
    loop = asyncio.get_running_loop()
    connect = loop.sock_connect

    async def connected(made_now: socket.socket, address: Any) -> None:
        made.append(made_now)
        connects.set()
        await connect(made_now, address)

    monkeypatch.setattr(loop, "sock_connect", connected)
    history = MongoHistory(f"mongodb://127.0.0.1:{free_port()}/dkron")
    opening = asyncio.create_task(history._connect())
    await connects.wait()
    await history.close()
    await asyncio.gather(opening, return_exceptions=True)
    assert [each.fileno() for each in made] == [-1] * len(made)


async def test_servers_that_open_an_empty_database_together_make_its_tables_once() -> None:
    for _ in range(10):
        place = fresh()
        histories = [PostgresHistory(shared(Postgres).dsn(place)) for _ in range(5)]
        connections = [await history._connect() for history in histories]
        await connections[0].execute(f"CREATE SCHEMA {place}")
        await asyncio.gather(*map(PostgresHistory._migrate, histories, connections))
        for connection in connections:
            connection.terminate()


@pytest.mark.parametrize("kind", [Postgres, MariaDb])
async def test_reconnects_after_a_server_restart(kind: type[Postgres] | type[MariaDb], tmp_path: Path) -> None:
    with kind(tmp_path) as server:
        make = PostgresHistory if kind is Postgres else MysqlHistory
        history: ServerHistory[Any] = make(server.dsn("public" if kind is Postgres else "mysql"))
        if kind is MariaDb:
            admin: Any = history
            async with asyncio.timeout(60):
                connection = await admin._connect()
                await MysqlConnection(connection).fetch("CREATE DATABASE dkron")
                connection.close()
            history = make(server.dsn("dkron"))
        await history.open()
        await history.write([ran("a", T0)], [piece(ran("a", T0), 0, b"text")])
        server.kill()
        for work in (history.write([ran("a", T0 + 1)], []), history.count(ExecutionQuery())):
            with pytest.raises(HistoryUnavailableError):
                await work
        server.start()
        await history.write([ran("a", T0), ran("a", T0 + 1)], [piece(ran("a", T0), 0, b"text")])
        assert await history.count(ExecutionQuery()) == 2
        assert (await history.daily_counts(1, today="2023-11-14"))[0].success == 2
        await history.close()


async def test_rejects_a_newer_schema(history: Borrowed) -> None:
    async with history._connections.use() as connection:
        if isinstance(history, PostgresHistory):
            await connection.execute("UPDATE dkron_history SET version = 99")
        elif isinstance(history, MysqlHistory):
            await MysqlConnection(connection).fetch("UPDATE dkron_history SET version = 99")
        else:
            await connection["dkron_history"].update_one({"_id": "schema"}, {"$set": {"version": 99}})
    history._connections.drop_idle()
    history._migrated = False
    with pytest.raises(HistoryError, match="schema 99"):
        await history.count(ExecutionQuery())


@pytest.mark.parametrize("name", ["mariadb", "mysql"])
async def test_no_statement_gets_a_warning(name: str, caplog: pytest.LogCaptureFixture) -> None:
    """The driver logs each warning of the server, so it would fill the agent's log."""
    history = HISTORIES[name](Path(), lambda _: 1000)
    assert isinstance(history, Borrowed)
    await history.open()
    run = ran("a", T0, reported="id", output_size=8)
    await history.write([ran("a", T0, ExecutionState.RUNNING), idle("a", T0 - 1)], [piece(run, 0, b"\xfftex")])
    await history.write([run, ran("a", T0 + 1)], [piece(run, 4, b"more")])
    assert await history.get(*run.key) == run
    assert (await history.daily_counts(1, today="2023-11-14"))[0].success == 2
    await history.close()
    history.give_back()
    assert caplog.messages == []


async def test_rejects_the_tables_of_another_program() -> None:
    place = fresh()
    postgres = PostgresHistory(shared(Postgres).dsn(place))
    connection = await postgres._connect()
    await connection.execute(f"CREATE SCHEMA {place}")
    await connection.execute("CREATE TABLE execution (id integer)")
    connection.terminate()
    with pytest.raises(HistoryError, match="belongs to another program"):
        await postgres.open()
    mongo = MongoHistory(shared(MongoDb).dsn(place))
    database = await mongo._connect()
    await database["execution"].insert_one({"theirs": 1})
    with pytest.raises(HistoryError, match="belongs to another program"):
        await mongo.open()
    await mongo.close()


@pytest.mark.parametrize("name", ["mysql"])
async def test_a_password_without_tls(name: str) -> None:
    """At a user's first login, MySQL wants the password itself, encrypted with the server's key."""
    history = HISTORIES[name](Path(), lambda _: 1000)
    assert isinstance(history, InMySql)
    await history.open()
    user = fresh()
    async with history._connections.use() as connection:
        await MysqlConnection(connection).fetch(f"CREATE USER {user} IDENTIFIED BY 'geheim'")
        await MysqlConnection(connection).fetch(f"GRANT ALL ON {history.place}.* TO {user}")
    await history.write([ran("a", T0)], [])
    await history.close()
    theirs = MysqlHistory(history._dsn.replace("root@", f"{user}:geheim@"))
    await theirs.open()
    assert await theirs.count(ExecutionQuery()) == 1
    await theirs.close()
    history.give_back()


async def test_connection_errors_do_not_contain_the_password() -> None:
    for wrong, history in (
        ("database", PostgresHistory(shared(Postgres).dsn("x").replace("/postgres?", "/missing:geheim?"))),
        ("Unknown database", MysqlHistory(shared(MariaDb).dsn("missing"))),
        ("Access denied", MysqlHistory(shared(MariaDb).dsn("x").replace("root@", "root:geheim@"))),
    ):
        with pytest.raises(HistoryError, match=wrong) as error:
            await history.open()
        assert not isinstance(error.value, HistoryUnavailableError)
    for dsn in ("mysql://u:geheim@h/d?sslmod=require", "mysql://u:geheim@h/d?sslmode=sure"):
        with pytest.raises(ValueError, match="sslmod") as refusal:
            MysqlHistory(dsn)
        assert "geheim" not in str(refusal.value)


class _Recorded:
    """Records every statement sent over a connection, with its parameters."""

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self.statements: dict[str, dict[str, Any]] = {}

    async def fetch(self, statement: str, /, **parameters: Any) -> Sequence[Any]:
        self.statements[statement] = parameters
        return await super().fetch(statement, **parameters)  # type: ignore[misc]


class RecordedPostgres(_Recorded, PostgresConnection):
    """A connection to PostgreSQL that records its statements."""


class RecordedMysql(_Recorded, MysqlConnection):
    """A connection to MySQL that records its statements."""


async def scans(history: Borrowed, connection: Any, statement: str, parameters: dict[str, Any]) -> list[str]:
    """Return the steps of a statement's plan that read a whole table."""
    if isinstance(history, PostgresHistory):
        rows = await PostgresConnection(connection).fetch(f"EXPLAIN {statement}", **parameters)
        return [row[0] for row in rows if "Seq Scan" in row[0]]
    rows = await MysqlConnection(connection).fetch(f"EXPLAIN {statement}", **parameters)
    return [str(row) for row in rows if "ALL" in row[3:5] and row[2] in TABLES]  # MySQL has one more column


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "mysql"])
async def test_every_statement_uses_an_index(name: str) -> None:
    """With a few thousand rows, no statement that reads or prunes scans a whole table."""
    history = HISTORIES[name](Path(), lambda _: 1000)
    assert isinstance(history, Borrowed)
    await history.open()
    runs = [ran(f"job{n % 20}", T0 + n, node=f"n{n % 7}", output_size=4) for n in range(3000)]
    await history.write(runs, [piece(run, 0, b"text") for run in runs])
    await history.write([ran("job2", T0 - n, reported=f"id{n}") for n in range(1, 500)], [])
    await history.write([idle("job1", T0 - n) for n in range(1, 40)], [])
    key = runs[0].key
    failed = frozenset({ExecutionState.FAILED, ExecutionState.LOST})
    over = (ExecutionState.SUCCESS, ExecutionState.FAILED)
    queries = (
        ExecutionQuery(job="job1"),
        ExecutionQuery(job="job1", states=failed),
        ExecutionQuery(job="job1", node="n1"),
        ExecutionQuery(node="n1"),
        ExecutionQuery(states=failed, since=T0 + 5),
    )
    async with history._connections.use() as connection:
        recorded = RecordedPostgres(connection) if name == "postgresql" else RecordedMysql(connection)
        tables = PostgresTables(recorded) if isinstance(recorded, RecordedPostgres) else SqlTables(recorded)
        for query in (*queries, ExecutionQuery()):
            await tables.read_page(query, None, 20)
        for query in queries:
            await tables.count(query)
        await tables.get_executions([key])
        await tables.find_by_external_id("id7")
        await tables.last_extents([key])
        await tables.extents(key, 0, 5)
        await tables.next_start(key, -1)
        await tables.previous("job1", ExecutionState.SKIPPED, T0)
        await tables.next_job("job1")
        await tables.nth_run_id("job1", over, 20)
        await tables.oldest_keys("job1", over, T0 + 5, 20)
        await tables.oldest_keys("job1", None, T0 + 5, 20)
        await tables.keys_ended_before("job1", over, T0 + DAY, 20)
        await tables.first_end("job1", over)
        await tables.unmerged_run_ids("job1", -1)
        if name == "postgresql":
            await tables.insert_new(runs[:3])
            await tables.begin_outputs([(key, 0, b"text")])
            await connection.execute("ANALYZE")
        assert len(recorded.statements) > 16
        for statement, parameters in recorded.statements.items():
            assert await scans(history, connection, statement, parameters) == [], statement
        everything = "SELECT record FROM execution WHERE size = 5"
        assert await scans(history, connection, everything, {}), "the test must recognize a full scan"
    await history.close()
    history.give_back()


async def test_a_query_for_a_node_without_such_executions_uses_the_node_index() -> None:
    """PostgreSQL must use the index by node, not the one by state."""
    history = HISTORIES["postgresql"](Path(), lambda _: 1000)
    assert isinstance(history, InPostgres)
    await history.open()
    states = [ExecutionState.LOST if n % 20 == 19 else ExecutionState.SUCCESS for n in range(2000)]
    await history.write([ran(f"job{n % 20}", T0 + n, s, node=f"n{n % 4}") for n, s in enumerate(states)], [])
    query = ExecutionQuery(node="n0", states=frozenset({ExecutionState.LOST}))
    async with history._connections.use() as connection:
        await connection.execute("ANALYZE")
        recorded = RecordedPostgres(connection)
        await PostgresTables(recorded).read_page(query, None, 20)
        ((statement, parameters),) = recorded.statements.items()
        rows = await PostgresConnection(connection).fetch(f"EXPLAIN {statement}", **parameters)
    assert [row[0] for row in rows if "using by_node" in row[0]], rows
    await history.close()
    history.give_back()


class Breaking:
    """A MongoDB database whose connection breaks after some calls."""

    def __init__(self, database: Any, calls: int) -> None:
        self.database = database
        self.left = calls

    def __getitem__(self, name: str) -> BreakingCollection:
        return BreakingCollection(self, self.database[name])


class BreakingCollection:
    def __init__(self, owner: Breaking, collection: Any) -> None:
        self.owner = owner
        self.collection = collection

    def __getattr__(self, method: str) -> Any:
        if not self.owner.left:
            raise ConnectionError("broken")
        self.owner.left -= 1
        return getattr(self.collection, method)


async def test_an_interrupted_write_is_counted_once() -> None:
    """A write to MongoDB is not a transaction, so this interrupts it after every possible step."""
    runs = [ran("a", T0), ran("a", T0 + 1, ExecutionState.FAILED)]
    for steps in range(12):
        history = MongoHistory(shared(MongoDb).dsn(fresh()))
        await history.open()
        async with history._connections.use() as database:
            try:
                await WriteRuns(runs, [], {}).apply(MongoTables(cast("Any", Breaking(database, steps))))
                broke_off = False
            except ConnectionError:
                broke_off = True
        await history.close()
        await history.open()
        await history.write(runs, [])
        counted = (await history.daily_counts(1, today="2023-11-14"))[0]
        assert (counted.success, counted.failed) == (1, 1), steps
        assert await history.count(ExecutionQuery()) == 2
        await history.close()
        if not broke_off:
            assert steps >= 4
            return
    pytest.fail("the write never completes")
