"""The kinds of history that the tests run with."""

import math
import uuid
from abc import abstractmethod
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import TYPE_CHECKING, Any, ClassVar

import asyncmy
import asyncpg
import pytest

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.storage.history.contract import Pins
from dkronpy.storage.history.mongodb.history import MongoHistory
from dkronpy.storage.history.mysql.history import MysqlHistory, connect_options
from dkronpy.storage.history.postgresql.history import PostgresHistory
from dkronpy.storage.history.server import ServerHistory
from dkronpy.storage.history.sqlite import writing_process
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.history.store.history import StoreHistory
from tests.conftest import sample
from tests.support.machine import MEMORY
from tests.support.servers import shared
from tests.support.storage.databases import MariaDb, MongoDb, MySql, Postgres, fresh
from tests.support.storage.etcd import Etcd
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore
from tests.support.storage.replicas import OnlyMember

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Generator, Iterator
    from contextlib import AbstractAsyncContextManager

    from dkronpy.storage.history.contract import History, OutputLimit
    from dkronpy.storage.store.contract import Store

    Make = Callable[..., AbstractAsyncContextManager[History]]


class WithStore(StoreHistory):
    """A store history that opens and closes its store as well."""

    def __init__(self, store: Store, output_limit: int) -> None:
        super().__init__(store, f"test-{uuid.uuid4().hex}", max_runs=1000, output_limit=output_limit)

    async def open(self) -> None:
        await self._store.open()
        await super().open()

    async def close(self) -> None:
        await super().close()
        await self._store.close()


class Borrowed(ServerHistory[Any]):
    """A history in a database or schema that tests reuse. It is emptied when first opened."""

    spare: ClassVar[list[str]]
    place: str
    _used = False

    def take_place(self) -> str:
        """Return a database name that was given back, or a new one."""
        self._made = bool(self.spare)
        self.place = self.spare.pop() if self.spare else fresh()
        return self.place

    @abstractmethod
    async def make_place(self) -> None:
        """Create the database or schema."""

    @abstractmethod
    async def empty(self) -> None:
        """Delete everything."""

    async def open(self) -> None:
        if not self._made:
            await self.make_place()
            self._made = True
        await super().open()
        if not self._used:
            self._used = True
            await self.empty()

    def give_back(self) -> None:
        self.spare.append(self.place)


TABLES = ("execution", "external_run", "output", "job", "day", "figures", "act")


class InPostgres(Borrowed, PostgresHistory):
    spare: ClassVar[list[str]] = []
    server: ClassVar[type[Postgres]] = Postgres

    def __init__(self, limit: OutputLimit) -> None:
        super().__init__(shared(self.server).dsn(self.take_place()), output_limit=limit)

    async def make_place(self) -> None:
        connection = await asyncpg.connect(shared(self.server).dsn("public"))
        await connection.execute(f"CREATE SCHEMA {self.place}")
        await connection.close()

    async def empty(self) -> None:
        async with self._connections.use() as connection:
            await connection.execute("; ".join(f"DELETE FROM {table}" for table in (*TABLES, "output_words")))


class InMariaDb(Borrowed, MysqlHistory):
    spare: ClassVar[list[str]] = []
    server: ClassVar[type[MariaDb | MySql]] = MariaDb

    def __init__(self, limit: OutputLimit) -> None:
        super().__init__(shared(self.server).dsn(self.take_place()), output_limit=limit)

    async def make_place(self) -> None:
        connection = await asyncmy.connect(**{**connect_options(self._dsn), "db": None})
        async with connection.cursor() as cursor:
            await cursor.execute(f"CREATE DATABASE {self.place}")
        connection.close()

    async def empty(self) -> None:
        async with self._connections.use() as connection, connection.cursor() as cursor:
            for table in TABLES:
                await cursor.execute(f"DELETE FROM {table}")


class InMySql(InMariaDb):
    spare: ClassVar[list[str]] = []
    server = MySql


class InMongoDb(Borrowed, MongoHistory):
    spare: ClassVar[list[str]] = []

    def __init__(self, limit: OutputLimit) -> None:
        super().__init__(shared(MongoDb).dsn(self.take_place()), output_limit=limit)

    async def make_place(self) -> None:
        """Do nothing: MongoDB creates databases when they are written to."""

    async def empty(self) -> None:
        async with self._connections.use() as database:
            for table in TABLES:
                await database[table].delete_many({})


HISTORIES: dict[str, Callable[[Path, OutputLimit], History]] = {
    "sqlite": lambda folder, limit: SqliteHistory(folder / "history.db", output_limit=limit),
    "memory": lambda _, limit: MemoryHistory(output_limit=limit),
    "store": lambda _, limit: WithStore(MemoryStore(), limit("")),
    "etcd": lambda _, limit: WithStore(shared(Etcd).store(timeout=30.0, patience=60.0), limit("")),
    "replicated": lambda folder, limit: OnlyMember(folder / "history.db", limit),
    "postgresql": lambda _, limit: InPostgres(limit),
    "mariadb": lambda _, limit: InMariaDb(limit),
    "mysql": lambda _, limit: InMySql(limit),
    "mongodb": lambda _, limit: InMongoDb(limit),
}
"""Functions that return an empty history, given a new folder and how much output to keep."""

SECOND = 1_000_000_000
DAY = 86_400 * SECOND
T0 = 1_700_000_000 * SECOND
"""2023-11-14T22:13:20Z."""


FAR = ("etcd", "replicated", "postgresql", "mariadb", "mysql", "mongodb")
"""Histories whose writes go to servers."""
DATABASES = ("sqlite", "postgresql", "mariadb", "mysql", "mongodb")


@pytest.fixture(autouse=True)
def _no_writing_process(monkeypatch: pytest.MonkeyPatch) -> None:
    """A slow machine would start that process at any point of a test, and it knows nothing of the test's patches."""
    monkeypatch.setattr(writing_process, "BUSY_CPU_SECONDS", math.inf)


@pytest.fixture(scope="module", params=HISTORIES)
def make(request: pytest.FixtureRequest) -> Iterator[Make]:
    """Opens a new, empty history: `async with make(limit) as history`.

    Files are in memory if possible: the tests open thousands of histories, and do not test the disk."""

    with making(HISTORIES[request.param]) as opened:
        yield opened


@pytest.fixture(scope="module", params=[name for name in HISTORIES if name not in FAR])
def make_near(request: pytest.FixtureRequest) -> Iterator[Make]:
    """Like `make`, without servers."""
    with making(HISTORIES[request.param]) as opened:
        yield opened


@pytest.fixture(scope="module", params=sample(FAR, "replicated", "postgresql"))
def make_far(request: pytest.FixtureRequest) -> Iterator[Make]:
    """Like `make`, for servers."""
    with making(HISTORIES[request.param]) as opened:
        yield opened


@pytest.fixture(scope="module", params=DATABASES)
def make_database(request: pytest.FixtureRequest) -> Iterator[Make]:
    """Like `make`, for databases."""
    with making(HISTORIES[request.param]) as opened:
        yield opened


@pytest.fixture(scope="module", params=[*DATABASES, "replicated"])
def make_with_files(request: pytest.FixtureRequest) -> Iterator[Make]:
    """Like `make`, for the histories that keep files."""
    with making(HISTORIES[request.param]) as opened:
        yield opened


@contextmanager
def making(make: Callable[[Path, OutputLimit], History]) -> Generator[Make]:
    """Return a factory that opens and closes the histories that `make` returns."""

    @asynccontextmanager
    async def opened(limit: int | OutputLimit = 256_000) -> AsyncGenerator[History]:
        limits = limit if callable(limit) else lambda _: limit
        history = make(Path(mkdtemp(dir=folder)), limits)
        await history.open()
        try:
            yield history
        finally:
            await history.close()
            if isinstance(history, Borrowed):
                history.give_back()

    with TemporaryDirectory(dir=MEMORY) as folder:
        yield opened


@pytest.fixture
async def history(make: Make) -> AsyncGenerator[History]:
    async with make() as made:
        yield made


@asynccontextmanager
async def sqlite(path: Path, **options: OutputLimit) -> AsyncGenerator[SqliteHistory]:
    """Open a history in the file `path`."""
    history = SqliteHistory(path, **options)
    await history.open()
    try:
        yield history
    finally:
        await history.close()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """Return the path for an embedded history on disk."""
    return tmp_path / "history.db"


class FixedPins(Pins):
    """Pins the run ids that are given for each job."""

    def __init__(self, **run_ids: list[int]) -> None:
        self.pinned = run_ids

    def run_ids(self, job: str) -> list[int]:
        return self.pinned.get(job, [])

    def holds(self, archive: ExecutionKey) -> bool:
        return archive.run_id in self.run_ids(archive.job)


def ran(job: str, group: int, state: ExecutionState = ExecutionState.SUCCESS, **fields: Any) -> Execution:
    """Return an execution of `job`. If final, it finished a second after its group."""
    fields = {"attempt": 1, "node": "n1", "fire": group, **fields}
    if state.is_final:
        fields.setdefault("finished", group + SECOND)
    return Execution(job=job, run_id=group, state=state, **fields)


def idle(
    job: str, group: int, reason: str = "overlap", state: ExecutionState = ExecutionState.SKIPPED, **fields: Any
) -> Execution:
    """Return a fire of `job` that did not run."""
    return Execution(job=job, run_id=group, state=state, reason=reason, fire=group, decided=group, **fields)


def piece(execution: Execution, offset: int, data: bytes) -> OutputChunk:
    """Return a chunk of the execution's output."""
    return OutputChunk(*execution.key, offset, data)
