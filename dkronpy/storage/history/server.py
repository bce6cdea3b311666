"""The parts that the histories in PostgreSQL, MySQL and MongoDB share: a connection pool, TLS files and retries."""

import asyncio
import logging
from abc import abstractmethod
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from functools import partial
from ssl import SSLContext
from typing import Any, Final, NamedTuple

import msgspec

from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.storage.history.changes import apply_all
from dkronpy.storage.history.contract import HistoryError, OutputLimit
from dkronpy.storage.history.database import DatabaseHistory, HistoryWriteQueue
from dkronpy.storage.history.tables import Tables, Work

log = logging.getLogger(__name__)

# ---- A pool of connections to a server.


class DatabasePool[C]:
    """Lends at most `limit` connections at a time. `connect` opens one if none is idle, and `drop` closes one."""

    def __init__(self, connect: Callable[[], Awaitable[C]], drop: Callable[[C], None], limit: int) -> None:
        self._connect = connect
        self._drop = drop
        self._slots = asyncio.Semaphore(limit)
        self._idle: list[C] = []

    @asynccontextmanager
    async def use(self) -> AsyncGenerator[C]:
        """Lend a connection to the caller alone. If the block raises, close this connection and all idle connections,
        because the same cause has probably broken them too."""
        async with self._slots:
            connection = self._idle.pop() if self._idle else await self._connect()
            try:
                yield connection
            except BaseException:
                self._drop(connection)
                self.drop_idle()
                raise
            self._idle.append(connection)

    def drop_idle(self) -> None:
        while self._idle:
            self._drop(self._idle.pop())


# ---- The files for TLS that the URL of a database names.


class TlsOptionNames(NamedTuple):
    """The names of the TLS options in a database's URL. In MongoDB, the certificate's file also holds its key."""

    authority: str
    certificate: str
    key: str
    password: str


LIBPQ_TLS_OPTIONS: Final = TlsOptionNames("sslrootcert", "sslcert", "sslkey", "sslpassword")


def load_tls_files(context: SSLContext, options: Mapping[str, str], names: TlsOptionNames = LIBPQ_TLS_OPTIONS) -> None:
    """Load the CA and the client certificate that the URL's `options` name. Raises ValueError with the files' names."""
    used = [names.authority]
    try:
        if names.authority in options:
            context.load_verify_locations(options[names.authority])
        used = [names.certificate, names.key]
        if names.certificate in options:
            password = options.get(names.password, "")
            context.load_cert_chain(options[names.certificate], options.get(names.key), password)
    except OSError as error:  # includes ssl.SSLError
        files = " and ".join(f"{name} {options[name]}" for name in used if name in options)
        raise ValueError(f"can't use {files}: {error}; the agent's user must be able to read them, as PEM") from error


def add_tls_hint(message: str) -> str:
    """Return an error message, with advice added if the server's certificate was rejected."""
    if "certificate verify failed" not in message.lower():
        return message
    return f"{message}; the history's URL must name the CA that signed the server's certificate, and its host name"


# ---- A history in a database server: reads share a few connections, writes follow each other.


MAX_CONNECTIONS: Final = 4
CONNECT_TIMEOUT_SECONDS: Final = 5.0
TRANSACTION_TIMEOUT_SECONDS: Final = 30.0
"""The time limit for all statements of one transaction together."""

NO_VIEW_WARNING: Final = "the history has no view `runs` for queries in SQL, because the database rejects it: %s"
NO_PRIMARY_KEY_WARNING: Final = (
    "a table of the history has no primary key, which replication may need, because the database rejects it: %s"
)


def pending_migrations[M](migrations: Sequence[M], version: int) -> Sequence[M]:
    """Return the migrations that a schema of `version` lacks. Raises HistoryError if the schema is newer."""
    if version > len(migrations):
        raise HistoryError(
            f"the history has schema {version}, but this version of dkronpy only knows schemas up to "
            f"{len(migrations)}: start the newer version that wrote it, or name an empty database"
        )
    return migrations[version:]


class HistoryUnavailableError(HistoryError):
    """The server can't be reached, or the connection broke."""


class ServerHistory[C](DatabaseHistory):
    """A history in a database server. It opens even while the server is down, and every call connects if necessary.

    If a connection breaks, the work is done once more. That is harmless because all writes are idempotent, and it hides
    a restart of the server."""

    def __init__(self, output_limit: OutputLimit) -> None:
        super().__init__(output_limit)
        self._write_queue = HistoryWriteQueue(self._record_all)
        self._connections = DatabasePool(self._connect_and_migrate, self._drop, MAX_CONNECTIONS)
        self._migration_lock = asyncio.Lock()
        self._migrated = False

    @abstractmethod
    async def _connect(self) -> C: ...

    @abstractmethod
    def _drop(self, connection: C) -> None:
        """End a connection at once."""

    @abstractmethod
    async def _migrate(self, connection: C) -> None:
        """Update the schema to the newest version. Raises HistoryError if it is newer or belongs to another program."""

    @abstractmethod
    def _tables(self, connection: C) -> Tables: ...

    def _read_context(self, connection: C) -> AbstractAsyncContextManager[None]:
        """Return the context for work that only reads."""
        return nullcontext()

    @abstractmethod
    async def _begin(self, connection: C) -> None:
        """Begin a transaction that excludes all other writers."""

    @abstractmethod
    async def _commit(self, connection: C) -> None: ...

    @abstractmethod
    def _translate_error(self, error: Exception) -> Exception:
        """Return the HistoryError for an error of the database, and any other error unchanged."""

    async def open(self) -> None:
        self._write_queue.start()
        try:
            async with self._connections.use():
                pass
        except HistoryUnavailableError as error:
            log.warning("can't reach the history yet, trying again when it is needed: %s", error)
        except BaseException:
            await self.close()
            raise

    async def close(self) -> None:
        """Finish the accepted writes, then disconnect."""
        await self._write_queue.stop()
        self._connections.drop_idle()

    async def _connect_and_migrate(self) -> C:
        connection: Any = None
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
                connection = await self._connect()
            async with self._migration_lock:
                if not self._migrated:
                    await self._migrate(connection)
                    self._migrated = True
        except Exception as error:
            if connection is not None:
                self._drop(connection)
            translated = self._translate_error(error)
            if translated is error and isinstance(error, ValueError):
                translated = HistoryError(f"can't open the history: {error}")
            if translated is error:
                raise
            raise translated from error
        return connection

    async def _run_with_retry[T](self, work: Work[T], *, writing: bool) -> T:
        try:
            return await self._run_once(work, writing=writing)
        except HistoryUnavailableError:
            return await self._run_once(work, writing=writing)

    async def _run_once[T](self, work: Work[T], *, writing: bool) -> T:
        try:
            async with self._connections.use() as connection, asyncio.timeout(TRANSACTION_TIMEOUT_SECONDS):
                if not writing:
                    async with self._read_context(connection):
                        return await work(self._tables(connection))
                await self._begin(connection)
                result = await work(self._tables(connection))
                await self._commit(connection)
                return result
        except msgspec.MsgspecError as error:
            raise HistoryError(f"a record of the history is damaged: {error}; restore a copy") from error
        except Exception as error:
            translated = self._translate_error(error)
            if translated is error:
                raise
            raise translated from error

    async def _read[T](self, work: Work[T]) -> T:
        self._write_queue.check_open()
        return await self._run_with_retry(work, writing=False)

    async def _write[T](self, work: Work[T]) -> T:
        return await self._write_queue.run(lambda: self._run_with_retry(work, writing=True))

    async def _submit_write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        await self._write_queue.write(executions, chunks)

    async def _record_all(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        work = partial(apply_all, [self._build_write(executions, chunks)])
        while await self._run_with_retry(work, writing=True) is None:
            pass
