"""Reads the runs in dsari's database."""

from __future__ import annotations

import asyncio
import json
import sqlite3
from collections.abc import AsyncGenerator, Generator, Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from itertools import product
from pathlib import Path
from types import TracebackType
from typing import Any, Final, NamedTuple, Self
from zoneinfo import ZoneInfo

from dkronpy.core.schedule import local_zone
from dkronpy.core.schedule.zones import zone
from dkronpy.core.values.units import SECOND

# ---- Reads the tables of dsari from any of its four databases, row by row, without changing or blocking them.
#
# SQLite holds seconds since 1970 and MongoDB UTC. The other two hold the local time without its zone: MySQL that of the
# host on which dsari runs, PostgreSQL that of the database server, which converts what dsari sends.

Row = tuple[Any, ...]
"""The values of the requested columns. Times are seconds since 1970 or datetimes with a zone."""

_AT_ONCE: Final = 1000
"""Rows per answer of a database server."""


def read_rows(dsn: str, table: str, columns: Sequence[str], timezone: str = "", ended_after: int = 0) -> Generator[Row]:
    """Yield the rows of a table in any order. `dsn` is the path of an SQLite file or the URL of a database. `timezone`
    is the zone of times without one, if it is not the one that the module describes. Runs that have not
    `ended_after` a time (ns) may be left out.

    Raises ValueError if the database can't be read or is not dsari's."""
    if timezone:
        zone_info(timezone)  # a wrong name is an error, also where it has no effect
    scheme = dsn.partition(":")[0]
    query = f"SELECT {', '.join(columns)} FROM {table}"
    try:
        match scheme:
            case "postgresql" | "postgres":
                yield from _in_turn(_postgresql(dsn, query, timezone, ended_after))
            case "mysql" | "mariadb":
                yield from _in_turn(_mysql(dsn, query, timezone or local_zone(), ended_after))
            case "mongodb" | "mongodb+srv":
                yield from _mongodb(dsn, table, columns, ended_after)
            case _:
                yield from _sqlite(Path(dsn.removeprefix("sqlite:")), query + _newest_rows(table, ended_after))
    except ImportError as error:
        raise ValueError(f"reading {scheme} needs a missing package: {error}") from error


def _in_turn(parts: AsyncGenerator[Sequence[Row]]) -> Generator[Row]:
    """Yield the rows of an asynchronous generator, which only runs while the next ones are needed."""

    async def following() -> Sequence[Row]:
        async for part in parts:
            return part
        return ()

    with asyncio.Runner() as runner:
        try:
            while part := runner.run(following()):
                yield from part
        finally:
            runner.run(parts.aclose())


def _zoned(row: Sequence[Any], where: ZoneInfo) -> Row:
    return tuple(
        value.replace(tzinfo=where) if isinstance(value, datetime) and value.tzinfo is None else value for value in row
    )


def _newest_rows(table: str, ended_after: int) -> str:
    """Return SQLite's condition for runs that have ended lately. dsari has no index, but adds each run when it ends, so
    only the end of the table is read."""
    if not ended_after:
        return ""
    older = f"SELECT rowid FROM {table} WHERE stop_time < {ended_after // SECOND} ORDER BY rowid DESC LIMIT 1"
    return f" WHERE rowid > coalesce(({older}), 0)"


def _newest_local(ended_after: int, where: ZoneInfo) -> str:
    """Return the same for local times, which the clock may have set back since."""
    if not ended_after:
        return ""
    earliest = datetime.fromtimestamp(ended_after // SECOND, where) - timedelta(hours=2)
    return f" WHERE stop_time > '{earliest:%Y-%m-%d %H:%M:%S}'"


def _sqlite(path: Path, query: str) -> Generator[Row]:
    if not path.is_file():
        raise ValueError(
            f"{path} is not a file: name dsari.sqlite3 in dsari's data directory, or the URL of a database"
        )
    connection = sqlite3.connect(f"{path.resolve().as_uri()}?mode=ro", uri=True)
    try:
        # dsari can't write while a query is open, and ends if that takes 5 s. A copy into a temporary file is quick.
        connection.execute(f"CREATE TEMP TABLE copied AS {query}")
        yield from connection.execute("SELECT * FROM copied")
    except sqlite3.Error as error:
        raise ValueError(f"{path} is not dsari's database: {error}") from error
    finally:
        connection.close()


async def _postgresql(dsn: str, query: str, timezone: str, ended_after: int) -> AsyncGenerator[Sequence[Row]]:
    import asyncpg

    try:
        connection = await asyncpg.connect(dsn)
        try:
            ((own,),) = await connection.fetch("SHOW TimeZone")
            where = zone_info(timezone or own)
            await connection.execute("BEGIN READ ONLY")
            await connection.execute(f"DECLARE found CURSOR FOR {query}{_newest_local(ended_after, where)}")
            while rows := await connection.fetch(f"FETCH {_AT_ONCE} FROM found"):
                yield [_zoned(tuple(row), where) for row in rows]
        finally:
            await connection.close()
    except (asyncpg.PostgresError, asyncpg.InterfaceError, OSError) as error:
        raise ValueError(f"can't read dsari's database in PostgreSQL: {error}") from error


async def _mysql(dsn: str, query: str, timezone: str, ended_after: int) -> AsyncGenerator[Sequence[Row]]:
    import asyncmy
    from asyncmy import errors
    from asyncmy.cursors import SSCursor

    from dkronpy.storage.history.mysql.history import connect_options

    where = zone_info(timezone)
    try:
        connection = await asyncmy.connect(**connect_options(dsn))
        try:
            async with connection.cursor(SSCursor) as cursor:
                await cursor.execute(query + _newest_local(ended_after, where))
                while rows := await cursor.fetchmany(_AT_ONCE):
                    yield [_zoned(row, where) for row in rows]
        finally:
            await connection.ensure_closed()
    except (errors.MySQLError, OSError) as error:
        raise ValueError(f"can't read dsari's database in MySQL: {error}") from error


def _mongodb(dsn: str, table: str, columns: Sequence[str], ended_after: int) -> Generator[Row]:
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
    zone(name)  # its errors suggest similar names
    return ZoneInfo(name)


# ---- The runs that dsari has recorded, in the order in which they are imported.
#
# They are sorted in a temporary file, so that memory does not limit their number, and the database is read only once.

COLUMNS: Final = (
    *("job_name", "run_id", "schedule_time", "start_time", "stop_time"),
    *("exit_code", "trigger_type", "trigger_data", "run_data"),
)
"""What `Runs` needs of dsari's table `runs`."""
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_CREATE: Final = """
    CREATE TABLE runs (
        job TEXT, id TEXT, fire INTEGER, started INTEGER, finished INTEGER,
        exit_code INTEGER, trigger_type TEXT, trigger_data TEXT, run_data TEXT
    )"""
# Several runs may be due at the same time. Later imports must give each of them the same number, so those that ended
# earlier come first.
_SELECT: Final = """
    SELECT job, id, max(fire, 1) + row_number() OVER (PARTITION BY fire ORDER BY finished, id) - 1, fire, started,
        finished, exit_code, trigger_type, trigger_data, run_data
    FROM runs WHERE job = ? ORDER BY finished, id"""

_COUNT: Final = """
    SELECT job, sum(exit_code = 0), sum(exit_code != 0) FROM runs GROUP BY job ORDER BY job"""

Times = tuple[int, int, int]
"""When a run was due, started and ended (ns)."""


class DsariRun(NamedTuple):
    """One run. Times are in ns; `group` is `fire`, or some ns more if other runs of the job were due at that time."""

    job: str
    id: str
    group: int
    fire: int
    started: int
    finished: int
    exit_code: int
    trigger_type: str
    trigger_data: str
    """An object as JSON, like `run_data`."""
    run_data: str


class RunCount(NamedTuple):
    """How often a job has succeeded and failed."""

    succeeded: int
    failed: int

    @property
    def total(self) -> int:
        return self.succeeded + self.failed


class Runs:
    """All runs of a database by their jobs' names in dsari. Use it in a `with` block."""

    def __init__(self, rows: Iterable[Row]) -> None:
        """Read the rows with the `COLUMNS`. Raises ValueError for a time that does not exist in their time zone."""
        self._database = sqlite3.connect("", isolation_level=None)  # a file that is deleted on closing
        self._database.execute(_CREATE)
        self._database.execute("BEGIN")
        marks = ", ".join("?" * (len(COLUMNS)))
        self._database.executemany(f"INSERT INTO runs VALUES ({marks})", _records(rows))
        self._database.execute("CREATE INDEX ended ON runs (job, finished, id)")
        self._database.execute("COMMIT")
        found = self._database.execute(_COUNT)
        self.jobs: dict[str, RunCount] = {job: RunCount(*counts) for job, *counts in found}
        """The jobs that have run, by name."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._database.close()

    @property
    def newest(self) -> int:
        """When (ns) the last run has ended; 0 if there is none."""
        return self._database.execute("SELECT coalesce(max(finished), 0) FROM runs").fetchone()[0]

    def of(self, job: str) -> Iterator[DsariRun]:
        """Yield the runs of a job in the order in which they ended."""
        yield from map(DsariRun._make, self._database.execute(_SELECT, (job,)))

    def ended_before(self, job: str, time: int, *, failed: bool) -> int:
        """Return how many runs with this result ended before a time (ns)."""
        query = "SELECT count(*) FROM runs WHERE job = ? AND finished < ? AND (exit_code != 0) = ?"
        return self._database.execute(query, (job, time, failed)).fetchone()[0]


def _records(rows: Iterable[Row]) -> Iterator[Row]:
    """Yield the rows as they are stored. Those from hours that the clock has repeated come last."""
    repeated: list[Row] = []
    for row in rows:
        if any(_is_repeated(value) for value in row[2:5]):
            repeated.append(row)
        else:
            yield _record(row, _times(row[2:5]))
    # Of two runs that a schedule started at the same local time, the second one was an hour later.
    before = None
    for row in sorted(repeated, key=_local):
        fire = _local(row)[:2]
        yield _record(row, _times(row[2:5], again=fire == before and row[6] == "schedule"))
        before = fire


def _local(row: Row) -> tuple[str, ...]:
    """Return the job and the local times at which the run was due, started and ended."""
    return (row[0], *(f"{value:%Y-%m-%dT%H:%M:%S.%f}" for value in row[2:5]))


def _record(row: Row, times: Times) -> Row:
    job, run, *_, code, trigger_type, trigger_data, run_data = row
    return (job, str(run), *times, code, trigger_type, _json(trigger_data), _json(run_data))


def _json(value: Any) -> str:
    """Return data as JSON. MongoDB holds the objects themselves, which may contain times."""
    return value if isinstance(value, str) else json.dumps(value, default=str)


def _times(values: Row, *, again: bool = False) -> Times:
    """Return the times of a run. Where the clock has repeated an hour, the run is as short and as punctual as possible;
    if that leaves a choice, it was in the first of both hours, or in the second with `again`."""
    readings = [_readings(value) for value in values]
    possible = [(due, start, end) for due, start, end in product(*readings) if due <= start <= end]
    first = (readings[0][0], readings[1][0], readings[2][0])  # the clock was set while it ran
    return min(possible, key=lambda times: (times[2] - times[0], -times[2] if again else times[2]), default=first)


def _is_repeated(value: Any) -> bool:
    return isinstance(value, datetime) and value.replace(fold=1).timestamp() > value.timestamp()


def _readings(value: Any) -> list[int]:
    """Return the times (ns) that a value can mean. Raises ValueError if there are none."""
    if not isinstance(value, datetime):
        return [round(float(value) * 1_000_000) * 1000]
    utc = value.astimezone(UTC)
    if utc.astimezone(value.tzinfo).replace(tzinfo=None) != value.replace(tzinfo=None):
        text = f"dsari's database has the time {value:%Y-%m-%d %H:%M:%S}, which does not exist in {value.tzinfo}"
        raise ValueError(f"{text}: use --timezone to name the zone of its times")
    first = _ns(utc)
    return [first, _ns(value.replace(fold=1).astimezone(UTC))] if _is_repeated(value) else [first]


def _ns(value: datetime) -> int:
    since = value - _EPOCH
    return (since.days * 86_400 + since.seconds) * SECOND + since.microseconds * 1000
