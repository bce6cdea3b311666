"""Reads the runs in the database of the scheduler dsari, to import them or to compare them with this cluster's."""

import asyncio
import json
import sqlite3
from collections.abc import AsyncGenerator, Generator, Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from itertools import product
from pathlib import Path
from typing import Any, Final, NamedTuple, Self
from zoneinfo import ZoneInfo

from dkronpy.core.schedule import local_zone
from dkronpy.core.schedule.zones import get_zone
from dkronpy.core.values.units import SECOND, TimeNs

# ---- Reads the tables of dsari from any of its four databases, row by row, without changing or blocking them.
#
# SQLite holds seconds since 1970 and MongoDB UTC. The other two hold the local time without its zone: MySQL that of the
# host on which dsari runs, PostgreSQL that of the database server, which converts what dsari sends.

Row = tuple[Any, ...]
"""The values of the requested columns. Times are seconds since 1970 or datetimes with a zone."""

_ROWS_PER_FETCH: Final = 1000


def read_rows(
    dsn: str, table: str, columns: Sequence[str], timezone: str = "", ended_after: TimeNs = 0
) -> Generator[Row]:
    """Yield the rows of a table in any order. `dsn` is the path of an SQLite file or the URL of a database. `timezone`
    overrides the zone of local times (see above). Runs that ended before `ended_after` may be left out.

    Raises ValueError if the database can't be read or is not dsari's."""
    if timezone:
        zone_info(timezone)  # a wrong name is an error, also where it has no effect
    scheme = dsn.partition(":")[0]
    query = f"SELECT {', '.join(columns)} FROM {table}"
    try:
        match scheme:
            case "postgresql" | "postgres":
                yield from _iterate_sync(_read_postgresql(dsn, query, timezone, ended_after))
            case "mysql" | "mariadb":
                yield from _iterate_sync(_read_mysql(dsn, query, timezone or local_zone(), ended_after))
            case "mongodb" | "mongodb+srv":
                yield from _read_mongodb(dsn, table, columns, ended_after)
            case _:
                query += _sqlite_recent_filter(table, ended_after)
                yield from _read_sqlite(Path(dsn.removeprefix("sqlite:")), query)
    except ImportError as error:
        raise ValueError(f"reading {scheme} needs a missing package: {error}") from error


def _iterate_sync(batches: AsyncGenerator[Sequence[Row]]) -> Generator[Row]:
    """Yield the rows of an asynchronous generator, which only runs when the next batch is needed."""
    with asyncio.Runner() as runner:
        try:
            while batch := runner.run(anext(batches, ())):
                yield from batch
        finally:
            runner.run(batches.aclose())


def _with_zone(row: Sequence[Any], tzinfo: ZoneInfo) -> Row:
    return tuple(
        cell.replace(tzinfo=tzinfo) if isinstance(cell, datetime) and cell.tzinfo is None else cell for cell in row
    )


def _sqlite_recent_filter(table: str, ended_after: TimeNs) -> str:
    """Return SQLite's condition for runs that have ended lately. dsari has no index, but adds each run when it ends, so
    only the end of the table is read."""
    if not ended_after:
        return ""
    older = f"SELECT rowid FROM {table} WHERE stop_time < {ended_after // SECOND} ORDER BY rowid DESC LIMIT 1"
    return f" WHERE rowid > coalesce(({older}), 0)"


def _local_recent_filter(ended_after: TimeNs, tzinfo: ZoneInfo) -> str:
    """Return the condition for recent runs in a database with local times. The margin allows for a clock change."""
    if not ended_after:
        return ""
    earliest = datetime.fromtimestamp(ended_after // SECOND, tzinfo) - timedelta(hours=2)
    return f" WHERE stop_time > '{earliest:%Y-%m-%d %H:%M:%S}'"


def _read_sqlite(path: Path, query: str) -> Generator[Row]:
    if not path.is_file():
        fix = "name dsari.sqlite3 in dsari's data directory, or the URL of a database"
        raise ValueError(f"{path} is not a file: {fix}")
    connection = sqlite3.connect(f"{path.resolve().as_uri()}?mode=ro", uri=True)
    try:
        # dsari can't write while a query is open, and ends if that takes 5 s. A copy into a temporary file is quick.
        connection.execute(f"CREATE TEMP TABLE copied AS {query}")
        yield from connection.execute("SELECT * FROM copied")
    except sqlite3.Error as error:
        raise ValueError(f"{path} is not dsari's database: {error}") from error
    finally:
        connection.close()


async def _read_postgresql(dsn: str, query: str, timezone: str, ended_after: TimeNs) -> AsyncGenerator[Sequence[Row]]:
    import asyncpg

    try:
        connection = await asyncpg.connect(dsn)
        try:
            ((server_zone,),) = await connection.fetch("SHOW TimeZone")
            tzinfo = zone_info(timezone or server_zone)
            await connection.execute("BEGIN READ ONLY")
            await connection.execute(f"DECLARE found CURSOR FOR {query}{_local_recent_filter(ended_after, tzinfo)}")
            while rows := await connection.fetch(f"FETCH {_ROWS_PER_FETCH} FROM found"):
                yield [_with_zone(tuple(row), tzinfo) for row in rows]
        finally:
            await connection.close()
    except (asyncpg.PostgresError, asyncpg.InterfaceError, OSError) as error:
        raise ValueError(f"can't read dsari's database in PostgreSQL: {error}") from error


async def _read_mysql(dsn: str, query: str, timezone: str, ended_after: TimeNs) -> AsyncGenerator[Sequence[Row]]:
    import asyncmy
    from asyncmy import errors
    from asyncmy.cursors import SSCursor

    from dkronpy.storage.history.mysql.history import connect_options

    tzinfo = zone_info(timezone)
    try:
        connection = await asyncmy.connect(**connect_options(dsn))
        try:
            async with connection.cursor(SSCursor) as cursor:
                await cursor.execute(query + _local_recent_filter(ended_after, tzinfo))
                while rows := await cursor.fetchmany(_ROWS_PER_FETCH):
                    yield [_with_zone(row, tzinfo) for row in rows]
        finally:
            await connection.ensure_closed()
    except (errors.MySQLError, OSError) as error:
        raise ValueError(f"can't read dsari's database in MySQL: {error}") from error


def _read_mongodb(dsn: str, table: str, columns: Sequence[str], ended_after: TimeNs) -> Generator[Row]:
    from pymongo import MongoClient
    from pymongo.errors import PyMongoError

    newest = {"stop_time": {"$gte": datetime.fromtimestamp(ended_after // SECOND, UTC)}} if ended_after else {}
    try:
        with MongoClient[dict[str, Any]](dsn, serverSelectionTimeoutMS=5000, tz_aware=True) as client:
            for run in client.get_default_database("dsari")[table].find(newest):
                yield tuple(run[column] for column in columns)
    except (PyMongoError, KeyError) as error:
        raise ValueError(f"can't read dsari's database in MongoDB: {error}") from error


def zone_info(name: str) -> ZoneInfo:
    """Return a time zone. Raises ValueError if there is none of this name."""
    get_zone(name)  # its errors suggest similar names
    return ZoneInfo(name)


# ---- The runs that dsari has recorded, in the order in which they are imported.
#
# They are sorted in a temporary file, so that memory does not limit their number, and the database is read only once.

RUN_COLUMNS: Final = (
    *("job_name", "run_id", "schedule_time", "start_time", "stop_time"),
    *("exit_code", "trigger_type", "trigger_data", "run_data"),
)
_UNIX_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_CREATE_SQL: Final = """
    CREATE TABLE runs (
        job TEXT, id TEXT, fire INTEGER, started INTEGER, finished INTEGER,
        exit_code INTEGER, trigger_type TEXT, trigger_data TEXT, run_data TEXT
    )"""
# Several runs may be due at the same time. Later imports must give each of them the same number, so those that ended
# earlier come first.
_SELECT_SQL: Final = """
    SELECT job, id, max(fire, 1) + row_number() OVER (PARTITION BY fire ORDER BY finished, id) - 1, fire, started,
        finished, exit_code, trigger_type, trigger_data, run_data
    FROM runs WHERE job = ? ORDER BY finished, id"""
_COUNT_SQL: Final = "SELECT job, sum(exit_code = 0), sum(exit_code != 0) FROM runs GROUP BY job ORDER BY job"

RunTimes = tuple[TimeNs, TimeNs, TimeNs]
"""When a run was due, started and ended."""


class DsariRun(NamedTuple):
    """A run of dsari, due at `fire`. `run_id` is its number in dkronpy: `fire`, increased if runs share that time."""

    job: str
    id: str
    run_id: int
    fire: TimeNs
    started: TimeNs
    finished: TimeNs
    exit_code: int
    trigger_type: str
    trigger_data: str
    """An object as JSON, like `run_data`."""
    run_data: str


class RunCount(NamedTuple):
    succeeded: int
    failed: int

    @property
    def total(self) -> int:
        return self.succeeded + self.failed


class DsariRunIndex:
    """All runs of a database by their jobs' names in dsari. Use it in a `with` block."""

    def __init__(self, rows: Iterable[Row]) -> None:
        """Read the rows with the `RUN_COLUMNS`. Raises ValueError for a time that does not exist in their time zone."""
        self._database = sqlite3.connect("", isolation_level=None)  # a file that is deleted on closing
        placeholders = ", ".join("?" * (len(RUN_COLUMNS)))
        try:
            self._database.execute(_CREATE_SQL)
            self._database.execute("BEGIN")
            self._database.executemany(f"INSERT INTO runs VALUES ({placeholders})", _convert_rows(rows))
            self._database.execute("CREATE INDEX ended ON runs (job, finished, id)")
            self._database.execute("COMMIT")
        except BaseException:
            self._database.close()
            raise
        self.jobs: dict[str, RunCount] = {job: RunCount(*counts) for job, *counts in self._database.execute(_COUNT_SQL)}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._database.close()

    @property
    def last_finished(self) -> TimeNs:
        """When the last run has ended; 0 if there is none."""
        return self._database.execute("SELECT coalesce(max(finished), 0) FROM runs").fetchone()[0]

    def for_job(self, job: str) -> Iterator[DsariRun]:
        """Yield the runs of a job in the order in which they ended."""
        yield from map(DsariRun._make, self._database.execute(_SELECT_SQL, (job,)))

    def count_ended_before(self, job: str, time: TimeNs, *, failed: bool) -> int:
        query = "SELECT count(*) FROM runs WHERE job = ? AND finished < ? AND (exit_code != 0) = ?"
        return self._database.execute(query, (job, time, failed)).fetchone()[0]


def _convert_rows(rows: Iterable[Row]) -> Iterator[Row]:
    """Yield the rows with their times converted. Rows from an hour that a clock change repeated come last."""
    repeated: list[Row] = []
    # Columns 2 to 4 are the three times, and column 6 is the trigger type.
    for row in rows:
        if any(_is_repeated(value) for value in row[2:5]):
            repeated.append(row)
        else:
            yield _build_row(row, _resolve_times(row[2:5]))
    # Of two runs that a schedule started at the same local time, the second one was an hour later.
    before = None
    for row in sorted(repeated, key=_local_sort_key):
        fire = _local_sort_key(row)[:2]
        yield _build_row(row, _resolve_times(row[2:5], again=fire == before and row[6] == "schedule"))
        before = fire


def _local_sort_key(row: Row) -> tuple[str, ...]:
    """Return the job and the local times at which the run was due, started and ended."""
    return (row[0], *(f"{value:%Y-%m-%dT%H:%M:%S.%f}" for value in row[2:5]))


def _build_row(row: Row, times: RunTimes) -> Row:
    job, run, *_, code, trigger_type, trigger_data, run_data = row
    # MongoDB holds objects instead of JSON, and they may contain times.
    texts = [data if isinstance(data, str) else json.dumps(data, default=str) for data in (trigger_data, run_data)]
    return (job, str(run), *times, code, trigger_type, *texts)


def _resolve_times(values: Row, *, again: bool = False) -> RunTimes:
    """Return the times of a run. In a repeated hour, choose the reading with the least time from due to end. If that
    leaves a choice, take the first of the two hours, or the second with `again`."""
    readings = [_possible_times(value) for value in values]
    possible = [(due, start, end) for due, start, end in product(*readings) if due <= start <= end]
    first = (readings[0][0], readings[1][0], readings[2][0])  # in case the clock was set back during the run
    return min(possible, key=lambda times: (times[2] - times[0], -times[2] if again else times[2]), default=first)


def _is_repeated(value: Any) -> bool:
    return isinstance(value, datetime) and value.replace(fold=1).timestamp() > value.timestamp()


def _possible_times(value: Any) -> list[TimeNs]:
    """Return the times that a value can mean. Raises ValueError if there are none."""
    if not isinstance(value, datetime):
        return [round(float(value) * 1_000_000) * 1000]
    utc = value.astimezone(UTC)
    if utc.astimezone(value.tzinfo).replace(tzinfo=None) != value.replace(tzinfo=None):
        text = f"dsari's database has the time {value:%Y-%m-%d %H:%M:%S}, which does not exist in {value.tzinfo}"
        raise ValueError(f"{text}: use --timezone to name the zone of its times")
    readings = [utc, value.replace(fold=1).astimezone(UTC)] if _is_repeated(value) else [utc]
    return [(reading - _UNIX_EPOCH) // timedelta(microseconds=1) * 1000 for reading in readings]
