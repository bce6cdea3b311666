"""Measures how many executions with their output each history records per second, compared with the same rows inserted
by the database's bare driver on the same server, and how much of the disk they take. With --executions, also measures a
large history: how fast it opens and records, and pages, text searches and people's own queries in it. With
--steady, measures instead the processor time of a run in an SQLite history that deletes as many runs as it records.

Executions are recorded 200 at a time. Unlike the bare driver, the history also looks up existing rows, so that
nothing is stored twice. For text searches, each output has its own time and id, which is the worst case for the
index.
"""

import argparse
import hashlib
import os
import resource
import sqlite3
import tempfile
import time
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, Final

import msgspec
import psutil
import uvloop

from bench.store_bench import flushes
from bench.usage import bare_call_seconds, processes, processor_seconds
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.storage.history.contract import ExecutionQuery, History, RetentionPolicy
from dkronpy.storage.history.mongodb.history import MongoHistory
from dkronpy.storage.history.mongodb.tables import execution_document
from dkronpy.storage.history.mysql.history import MysqlConnection, MysqlHistory
from dkronpy.storage.history.postgresql.history import PostgresHistory
from dkronpy.storage.history.rules import end_time
from dkronpy.storage.history.search import SearchCriteria, search
from dkronpy.storage.history.sql.tables import execution_rows
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.history.store.history import StoreHistory
from tests.support.storage.databases import MariaDb, MongoDb, Postgres, fresh
from tests.support.storage.etcd import Etcd

SECOND: Final = 1_000_000_000
START: Final = 1_795_219_200 * SECOND
STATES: Final = (ExecutionState.SUCCESS,) * 17 + (ExecutionState.FAILED, ExecutionState.TIMED_OUT, ExecutionState.LOST)
BATCH: Final = 200
"""The number of executions in one call. They are durable before the next call."""
TEXT: Final = b"Sat Nov 21 00:00:00 UTC 2026\n"
COLUMNS: Final = ("job", "grp", "attempt", "node", "state", "ended", "size", "record")
INSERT: Final = f"INSERT INTO execution ({', '.join(COLUMNS)}) VALUES "

type Insert = Callable[[Sequence[Execution]], Awaitable[object]]
type Bare = Callable[[Any], Awaitable[Insert]]
"""Takes an open, empty history and returns what inserts into its tables through the bare driver."""
type Place = tuple[Callable[[], Awaitable[History]], Bare | None]
"""Makes a new, empty history on a server, and its bare driver if there is one."""


def execution(job: str, number: int) -> Execution:
    """Return a typical execution."""
    group = START + number * SECOND
    return Execution(
        job=job,
        run_id=group,
        attempt=1,
        node=f"n{number % 8}",
        state=STATES[number % len(STATES)],
        fire=group,
        decided=group + 1_000_000,
        started=group + 5_000_000,
        finished=group + 900_000_000,
        exit_code=0,
        epoch=3,
        spool="5f0e8a4c9d1b",
        output_size=29,
        output_sha256="b94d27b9934d3e08a52e52d7da7dabfac484efe37a5380ee9088f7ace2efcde9",
    )


def rows(count: int) -> Iterator[tuple[str, int, int, str, str, int | None, int, bytes]]:
    """Yield rows of `count` executions: half of them of the job "busy", half of 1,000 others."""
    for record in many(count):
        yield (*record.key, record.state, end_time(record), record.output_size, msgspec.json.encode(record))


def text(number: int) -> bytes:
    """Return an output that is hard to index: a time and an id that no other output has."""
    id = hashlib.md5(b"%d" % number, usedforsecurity=False).hexdigest()
    return f"{START // SECOND + number}.{number * 7919 % 1_000_000:06} run {id} done\n".encode()


def many(count: int) -> Iterator[Execution]:
    return (execution("busy" if number % 2 else f"job{number % 2000}", number) for number in range(count))


def fill(path: Path, count: int) -> None:
    """Fill the empty, closed history `path` quickly: it creates the indexes last and flushes nothing."""
    connection = sqlite3.connect(path, isolation_level=None)
    connection.execute("PRAGMA synchronous = OFF")
    indexes = connection.execute("SELECT name, sql FROM sqlite_master WHERE type = 'index' AND sql <> ''").fetchall()
    connection.execute("BEGIN")
    for name, _ in indexes:
        connection.execute(f"DROP INDEX {name}")
    connection.executemany(f"{INSERT} ({', '.join('?' * len(COLUMNS))})", rows(count))
    connection.executemany(
        "INSERT INTO output VALUES (?, ?, ?, ?, 0, ?)", ((*e.key, text(n)) for n, e in enumerate(many(count)))
    )
    for _, statement in indexes:
        connection.execute(statement)
    connection.execute("COMMIT")
    connection.close()


async def rate(work: Insert, seconds: float) -> float:
    """Return the executions per second. All batches are made before the clock starts."""
    batches = [[execution(f"job{n % 50}", number * BATCH + n) for n in range(BATCH)] for number in range(300)]
    done, began = 0, time.perf_counter()
    while (spent := time.perf_counter() - began) < seconds and done < len(batches):
        await work(batches[done])
        done += 1
    return done * BATCH / spent


@asynccontextmanager
async def opened(history: History) -> AsyncGenerator[History]:
    await history.open()
    try:
        yield history
    finally:
        await history.close()


SIZES: Final = {
    "sqlite": "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size",
    "postgresql": "SELECT sum(pg_total_relation_size(oid)) FROM pg_class "
    "WHERE relnamespace = CAST(current_schema() AS regnamespace) AND relkind = 'r'",
    "mariadb": "SELECT sum(data_length + index_length) FROM information_schema.tables WHERE table_schema = database()",
}
"""Queries for the bytes that a history takes."""


async def fetched(history: Any, statement: str) -> Any:
    """Return the rows of a statement on a history's tables."""
    return await history._read(lambda tables: tables._sql.fetch(statement))


async def show_size(name: str, history: History) -> None:
    if name in SIZES:
        ((size,),) = await fetched(history, SIZES[name])
        print(f"{name:11} {int(size) / await history.count(ExecutionQuery()):,.0f} bytes on disk for each execution")


def record(history: History) -> Insert:
    return lambda part: history.write(part, [OutputChunk(*e.key, 0, TEXT) for e in part])


async def compare(name: str, make: Callable[[], Awaitable[History]], bare: Bare | None, seconds: float) -> None:
    """Measure the history and the bare driver, each in an empty place."""
    async with opened(await make()) as history:
        ours = await rate(record(history), seconds)
        await show_size(name, history)
    if name in LARGE:
        async with opened(await make()) as history:
            await index_cost(name, history)
    if bare is None:
        print(f"{name:11} {ours:8,.0f} executions/s")
        return
    async with opened(await make()) as history:
        theirs = await rate(await bare(history), seconds)
    print(f"{name:11} {ours:8,.0f} executions/s; bare {theirs:8,.0f}; ratio {ours / theirs:.2f}")


# ---- histories


@asynccontextmanager
async def sqlite(folder: Path) -> AsyncGenerator[Place]:
    async def make() -> History:
        return SqliteHistory(folder / f"{fresh()}.db")

    async def bare(history: Any) -> Insert:
        connection = sqlite3.connect(history._database._path, isolation_level=None)
        connection.execute("PRAGMA synchronous = FULL")

        async def insert(part: Sequence[Execution]) -> None:
            connection.execute("BEGIN IMMEDIATE")
            connection.executemany("INSERT INTO output VALUES (?, ?, ?, ?, ?, ?)", [(*e.key, 0, TEXT) for e in part])
            connection.executemany(f"{INSERT} ({', '.join('?' * len(COLUMNS))})", execution_rows(part))
            connection.execute("COMMIT")

        return insert

    yield make, bare


@asynccontextmanager
async def postgresql(folder: Path) -> AsyncGenerator[Place]:
    with Postgres(folder, "--fsync=on", "--shared_buffers=256MB", disk=True) as server:

        async def make() -> History:
            schema = fresh()
            admin: Any = await PostgresHistory(server.dsn("public"))._connect()
            await admin.execute(f"CREATE SCHEMA {schema}")
            await admin.close()
            return PostgresHistory(server.dsn(schema))

        async def bare(history: Any) -> Insert:
            connection: Any = await history._connect()

            async def insert(part: Sequence[Execution]) -> None:
                async with connection.transaction():
                    await connection.executemany(
                        "INSERT INTO output VALUES ($1, $2, $3, $4, $5, $6)", [(*e.key, 0, TEXT) for e in part]
                    )
                    await connection.executemany(f"{INSERT} ($1, $2, $3, $4, $5, $6, $7, $8)", execution_rows(part))

            return insert

        yield make, bare


@asynccontextmanager
async def mariadb(folder: Path) -> AsyncGenerator[Place]:
    options = ("--innodb-flush-log-at-trx-commit=1", "--innodb-buffer-pool-size=256M")
    with MariaDb(folder, *options, disk=True) as server:

        async def make() -> History:
            database = fresh()
            admin = await MysqlHistory(server.dsn("mysql"))._connect()
            await MysqlConnection(admin).fetch(f"CREATE DATABASE {database}")
            admin.close()
            return MysqlHistory(server.dsn(database))

        async def bare(history: Any) -> Insert:
            connection = MysqlConnection(await history._connect())

            async def insert(part: Sequence[Execution]) -> None:
                await connection.fetch("BEGIN")
                text = "INSERT INTO output (job, grp, attempt, node, start, data) VALUES (%s, %s, %s, %s, %s, %s)"
                await connection.execute_many(text, [(*e.key, 0, TEXT) for e in part])
                await connection.execute_many(f"{INSERT} ({', '.join(['%s'] * len(COLUMNS))})", execution_rows(part))
                await connection.fetch("COMMIT")

            return insert

        yield make, bare


@asynccontextmanager
async def mongodb(folder: Path) -> AsyncGenerator[Place]:
    with MongoDb(folder, disk=True) as server:

        async def make() -> History:
            return MongoHistory(server.dsn(fresh()))

        async def bare(history: Any) -> Insert:
            database: Any = await history._connect()

            async def insert(part: Sequence[Execution]) -> None:
                documents = [execution_document(e) for e in part]
                pieces = [
                    {"_id": f"{d['_id']}0", "run": d["_id"], "start": 0, "stop": 29, "data": TEXT} for d in documents
                ]
                await database["output"].insert_many(pieces, ordered=False)
                await database["execution"].insert_many(documents, ordered=False)

            return insert

        yield make, bare


@asynccontextmanager
async def store(folder: Path) -> AsyncGenerator[Place]:
    """The history in the key-value store, here etcd."""
    with Etcd(folder) as server:
        connection = server.store()
        await connection.open()

        async def make() -> History:
            return StoreHistory(connection, fresh())

        yield make, None
        await connection.close()


HISTORIES: Final[dict[str, Callable[[Path], AbstractAsyncContextManager[Place]]]] = {
    "sqlite": sqlite,
    "postgresql": postgresql,
    "mariadb": mariadb,
    "mongodb": mongodb,
    "store": store,
}


# ---- a large history


async def large_sqlite(make: Callable[[], Awaitable[History]], count: int) -> History:
    history: Any = await make()
    async with opened(history):
        pass
    fill(history._database._path, count)
    return history


async def large_postgresql(make: Callable[[], Awaitable[History]], count: int) -> History:
    history: Any = await make()
    async with opened(history):
        connection: Any = await history._connect()
        await connection.copy_records_to_table("execution", records=rows(count))
        await connection.copy_records_to_table(
            "output", records=((*e.key, 0, text(n)) for n, e in enumerate(many(count)))
        )
        await connection.execute("ANALYZE")
        await connection.close()
    return history


LARGE: Final = {"sqlite": large_sqlite, "postgresql": large_postgresql}
OWN_QUERIES: Final = {
    "newest 100 of a job": "SELECT * FROM runs WHERE job = 'busy' ORDER BY run_id DESC LIMIT 100",
    "failures of a day": "SELECT * FROM runs WHERE state IN ('failed', 'timed_out', 'killed', 'lost') "
    f"AND run_id BETWEEN {START + 9000 * SECOND} AND {START + 95_400 * SECOND}",
    "runs and their average duration, by day": "SELECT substr(CAST(due AS text), 1, 10), count(*), avg(duration) "
    "FROM runs GROUP BY 1",
}


async def own_queries(name: str, history: History) -> None:
    """Measure queries of the view `runs`."""
    for what, statement in OWN_QUERIES.items():
        times: list[float] = []
        for _ in range(3):
            began = time.perf_counter()
            found = await fetched(history, statement)
            times.append((time.perf_counter() - began) * 1e3)
        print(f"{name:11} SQL: {what}: {len(found):,} rows in {sorted(times)[1]:,.1f} ms")


def processor_time() -> float:
    """Return the seconds that this process and its servers have used."""
    own = resource.getrusage(resource.RUSAGE_SELF)
    used = own.ru_utime + own.ru_stime
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):  # it has ended
            times = process.cpu_times()
            used += times.user + times.system + times.children_user + times.children_system
    return used


async def index_cost(name: str, history: History) -> None:
    """Measure the processor time that it takes to record executions, and then to index their output."""
    recording = indexing = 0.0
    runs = [execution(f"job{number % 50}", number) for number in range(24_000)]
    for start in range(0, len(runs), 8000):
        began = processor_time()
        for first in range(start, start + 8000, BATCH):
            part = runs[first : first + BATCH]
            await history.write(part, [OutputChunk(*e.key, 0, text(first + n)) for n, e in enumerate(part)])
        recorded = processor_time()
        while await history.update_text_index():
            pass
        recording += recorded - began
        indexing += processor_time() - recorded
    per_run = 1e6 / len(runs)
    print(f"{name:11} processor: {recording * per_run:.0f} µs to record a run, {indexing * per_run:.1f} µs to index it")


async def index_all(name: str, history: History) -> None:
    """Index the outputs of a large history, and let the driver read the whole index: searches can't be much faster."""
    began = time.perf_counter()
    while await history.update_text_index():
        pass
    print(f"{name:11} outputs indexed in {time.perf_counter() - began:.0f} s")
    began = time.perf_counter()
    size = sum(len(data) for (data,) in await fetched(history, "SELECT data FROM output_words"))
    print(f"{name:11} index of {size / 1e6:,.0f} MB read in {time.perf_counter() - began:.2f} s")


async def pages(name: str, history: History, count: int) -> None:
    """Measure how long it takes to find something in a large history."""
    busy = ExecutionQuery(job="busy")
    for what, query in (
        ("one job", busy),
        ("one job, failed", ExecutionQuery(job="busy", states=frozenset({ExecutionState.FAILED}))),
        ("all jobs, one node", ExecutionQuery(node="n5")),
        ("all", ExecutionQuery()),
    ):
        times: list[float] = []
        for _ in range(21):
            began = time.perf_counter()
            await history.query(query, limit=100)
            times.append((time.perf_counter() - began) * 1e3)
        median, worst = sorted(times[1:])[10], max(times[1:])
        print(f"{name:11} newest 100 of {what}: 1st {times[0]:.1f}, median {median:.1f}, worst {worst:.1f} ms")
    for what, query, wanted in (
        ("found often", ExecutionQuery(), "run"),
        ("found once", ExecutionQuery(), text(count // 3).decode().split()[2]),
        ("found nowhere", ExecutionQuery(), "nowhere"),
        ("found nowhere, an id", ExecutionQuery(), text(count).decode().split()[2]),
        ("found nowhere in one job", busy, "nowhere"),
    ):
        began, requests, slowest, cursor = time.perf_counter(), 0, 0.0, None
        while True:
            start = time.perf_counter()
            page = await search(history, query, SearchCriteria(text=wanted), limit=100, cursor=cursor)
            slowest = max(slowest, time.perf_counter() - start)
            requests, cursor = requests + 1, page.cursor
            if cursor is None or page.executions:
                break
        spent = time.perf_counter() - began
        print(f"{name:11} text {what}: slowest request {slowest:.2f} s; {requests} requests in {spent:.1f} s")


async def steady(path: Path, jobs: int) -> None:
    """Print what a run costs if each of the jobs runs every 5 seconds, and has as many runs as the retention keeps."""
    retention = RetentionPolicy(count=40)
    used = Counter()

    def runs(number: int) -> list[Execution]:
        return [execution(f"job{job}", 5 * number + job * 5 // jobs) for job in range(jobs)]

    async def write(executions: Sequence[Execution]) -> None:
        for start in range(0, len(executions), BATCH):
            await record(history)(executions[start : start + BATCH])

    async def repeat(step: Callable[[], Awaitable[bool]]) -> None:
        while await step():
            pass

    async def timed(name: str, work: Awaitable[None]) -> None:
        before = processor_seconds(processes(os.getpid(), path))
        await work
        for process, seconds in (processor_seconds(processes(os.getpid(), path)) - before).items():
            used[name, process == "server"] += seconds

    async with opened(SqliteHistory(path)) as history:
        prune = partial(history.prune, retention, now=START)
        await history.write([run for number in range(retention.count) for run in runs(number)], [])
        await repeat(prune)
        await repeat(history.update_text_index)
        for number in range(retention.count, 2 * retention.count, 2):
            await timed("recording", write(runs(number) + runs(number + 1)))
            await timed("pruning", repeat(prune))
            await timed("indexing", repeat(history.update_text_index))
        surplus = await history.count(ExecutionQuery()) / jobs - retention.count
    micros = 1e6 / jobs / retention.count
    for name in ("recording", "pruning", "indexing"):
        own, other = used[name, True] * micros, used[name, False] * micros
        print(f"{name:11} {own:4.0f} µs for each run in the server's process, {other:4.0f} µs in another")
    print(f"a bare call takes {median(bare_call_seconds()) * 1e6:.0f} µs; {surplus:.0f} runs of a job wait for pruning")


async def run(options: argparse.Namespace) -> None:
    if options.steady:
        with tempfile.TemporaryDirectory(dir=options.dir, prefix="steady-bench-") as directory:
            await steady(Path(directory, "history.db"), options.steady)
        return
    for name in options.history:
        with tempfile.TemporaryDirectory(dir=options.dir, prefix=f"{name}-bench-") as directory:
            folder = Path(directory)
            print(f"fdatasync of 4 kB: {flushes(folder, 1):,.0f}/s")
            async with HISTORIES[name](folder) as (make, bare):
                await compare(name, make, bare, options.seconds)
                if options.executions and name in LARGE:
                    large = await LARGE[name](make, options.executions)
                    began = time.perf_counter()
                    async with opened(large) as history:
                        print(f"{name:11} opened in {(time.perf_counter() - began) * 1e3:.0f} ms")
                        await show_size(name, history)
                        await index_all(name, history)
                        await pages(name, history, options.executions)
                        await own_queries(name, history)
                        print(
                            f"{name:11} {await rate(record(history), options.seconds):8,.0f} executions/s added to it"
                        )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.history_bench", description=__doc__)
    parser.add_argument(
        "--history", nargs="+", choices=HISTORIES, default=[*HISTORIES], metavar="NAME", help="default: all"
    )
    parser.add_argument("--dir", type=Path, default=Path.cwd(), help="a folder on the disk to measure (default: .)")
    parser.add_argument("--seconds", type=float, default=3, help="length of each measurement")
    parser.add_argument("--executions", type=int, default=0, help="also search SQLite and PostgreSQL with this many")
    parser.add_argument("--steady", type=int, default=0, metavar="JOBS", help="the number of jobs that keep running")
    uvloop.run(run(parser.parse_args()))


if __name__ == "__main__":
    main()
