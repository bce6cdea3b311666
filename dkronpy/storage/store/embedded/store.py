"""The embedded store: one SQLite file, used by one process.

A single writer thread commits everything that waits as one transaction, so concurrent commits share one sync of the
disk. Each of its statements covers the whole batch, because every call into SQLite releases the interpreter lock and
may have to wait for it again.
"""

import asyncio
import logging
import queue
import sqlite3
import sys
import threading
import time
from collections.abc import AsyncIterator, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from copy import copy
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from dkronpy.storage.store import contract
from dkronpy.storage.store.contract import Guard, Operation, Page, Put, Store, StoreEntry, StoreEvent, StoreOptions
from dkronpy.storage.store.embedded.file import is_full, open_file, result_code, to_store_error
from dkronpy.storage.store.watches import ChangeFeed
from dkronpy.util.disk_space import is_low_on_space

log = logging.getLogger(__name__)


MAX_BATCH_COMMITS = 256
"""Once a transaction has this many commits, further commits wait for the next transaction."""
_GATHER_LOOP_ITERATIONS = 8
_MAX_GATHER_SECONDS = 0.004
"""A commit waits for other commits to share its transaction until it reaches either of these two limits."""

_ROWS_PER_STATEMENT = 128  #  SQLite binds at most 32,766 values, and long prepared statements use memory
_ROW_COUNT_STEP = 16
_ROWS_PER_FETCH = 100  # reading this many rows takes well below 1 ms
_LIST_SQL = """\
SELECT NULL, NULL, revision FROM meta
UNION ALL SELECT * FROM (SELECT key, value, revision FROM kv WHERE key >= ? AND key < ? ORDER BY key LIMIT ?)
"""
_REVISIONS_SQL = """\
WITH wanted (number, key) AS (VALUES {})
SELECT group_concat(number || ' ' || revision, ' ') FROM wanted CROSS JOIN kv USING (key)
"""
_LIST_TOGETHER_SQL = """\
WITH wanted (prefix, last) AS (VALUES {})
SELECT prefix, key, value, revision FROM wanted CROSS JOIN kv
WHERE key IN (SELECT key FROM kv WHERE key >= prefix AND key < last ORDER BY key LIMIT ?) ORDER BY key
"""
_REPLACE_SQL = "INSERT OR REPLACE INTO kv VALUES {}"
"""Moves changed rows to the end of the table. Records that change together, such as the states of jobs with the same
schedule, then share pages, so that a commit writes fewer of those."""
_UPDATE_SQL = (
    "INSERT INTO kv VALUES {} ON CONFLICT (key) DO UPDATE SET value = excluded.value, revision = excluded.revision"
)
"""Leaves changed rows in place, which needs no new pages on a full disk."""


class SqliteStore(Store):
    """Keeps the store in the file `path`, and creates it if it is missing. The folder must exist, and no other process
    may have the file open."""

    max_parts = 1024

    def __init__(self, path: Path) -> None:
        self._path = path
        self._opened: _OpenFile | None = None

    async def open(self) -> None:
        """Open the file. Raises StoreFullError, or StoreUnavailableError if it is read-only, damaged or foreign."""
        self._opened = await asyncio.to_thread(_OpenFile, self._path, asyncio.get_running_loop())

    async def close(self) -> None:
        parts = self._opened
        self._opened = None
        if parts is None:
            return
        try:
            async with parts.list_lock:
                parts.list_db.close()
            parts.get_db.close()
            parts.writer.finish()
            await asyncio.to_thread(parts.writer.join)
        finally:
            parts.feed.close()

    async def get(self, key: str) -> StoreEntry | None:
        # This reads in the event loop's thread. It takes microseconds, and no commit or checkpoint blocks a reader.
        get_db = self._require_open().get_db
        with self._translate_errors():
            row = get_db.execute("SELECT value, revision FROM kv WHERE key = ?", (key,)).fetchone()
        return None if row is None else StoreEntry(key, *row)

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        # This reads in the event loop's thread, in slices between which other tasks run. Another thread would compete
        # with a busy loop for the interpreter lock on every row.
        parts = self._require_open()
        async with parts.list_lock:
            with self._translate_errors():
                return await _read_page(parts.list_db, prefix, after, limit)

    async def _list_together(self, prefixes: Sequence[str]) -> Mapping[str, Sequence[StoreEntry]]:
        listings = {prefix: list[StoreEntry]() for prefix in prefixes}
        bounds = [bound for prefix in listings for bound in (prefix, _prefix_end(prefix))]
        sql = _LIST_TOGETHER_SQL.format(",".join(["(?,?)"] * len(listings)))
        get_db = self._require_open().get_db
        with self._translate_errors():
            for prefix, *row in get_db.execute(sql, (*bounds, contract.SHORT_LISTING_KEYS + 1)).fetchall():
                listings[prefix].append(StoreEntry(*row))
        await asyncio.sleep(0)  # The query has blocked the event loop, and more may follow.
        return {prefix: found for prefix, found in listings.items() if len(found) <= contract.SHORT_LISTING_KEYS}

    def watch(self, prefix: str, revision: int) -> AsyncIterator[Sequence[StoreEvent]]:
        return self._require_open().feed.watch(prefix, revision)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        contract.check_size(guards, operations, self.max_parts)
        return await self._require_open().writer.submit(guards, operations)

    def _require_open(self) -> _OpenFile:
        if self._opened is None:
            raise contract.StoreUnavailableError(f"the store {self._path} is not open")
        return self._opened

    @contextmanager
    def _translate_errors(self) -> Generator[None]:
        try:
            yield
        except sqlite3.Error as error:
            raise to_store_error(error, self._path) from error


def create(options: StoreOptions) -> Store:
    return SqliteStore(options.file)


class _OpenFile:
    """The parts of an open store. The writer's connection closes last, because the last close runs a checkpoint."""

    def __init__(self, path: Path, loop: asyncio.AbstractEventLoop) -> None:
        (write_db, self.get_db, self.list_db), revision = open_file(path, 3)
        self.list_lock = asyncio.Lock()
        """The lock is held while `list_db` is in a transaction."""
        self.feed = ChangeFeed(revision)
        self.writer = _WriterThread(path, write_db, loop, self.feed)
        self.writer.start()


@dataclass(slots=True)
class _QueuedCommit:
    guards: Sequence[Guard]
    operations: Sequence[Operation]
    future: asyncio.Future[int]
    outcome: int | contract.StoreError = 0


class _WriterThread(threading.Thread):
    """Writes all commits. It is a daemon thread, so a process that ends without closing the store does not hang."""

    def __init__(self, path: Path, db: sqlite3.Connection, loop: asyncio.AbstractEventLoop, feed: ChangeFeed) -> None:
        super().__init__(name="store-writer", daemon=True)
        self._path = path
        self._db = db
        self._revision = feed.newest
        self._loop = loop
        self._feed = feed
        self._accepted: list[_QueuedCommit] = []
        self._waiting: queue.SimpleQueue[list[_QueuedCommit] | None] = queue.SimpleQueue()
        self._committing = False

    def submit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> asyncio.Future[int]:
        """Accept a commit. The future returns its revision or raises its StoreError."""
        future: asyncio.Future[int] = self._loop.create_future()
        if not self._accepted:
            self._loop.call_soon(self._gather, _GATHER_LOOP_ITERATIONS, time.monotonic() + _MAX_GATHER_SECONDS)
        self._accepted.append(_QueuedCommit(guards, operations, future))
        return future

    def _gather(self, iterations: int, deadline: float) -> None:
        """Let the event loop run a few times, which takes an idle loop microseconds. API requests that have already
        arrived can then add their commits to this batch. Otherwise the thread would write the first commit alone."""
        if iterations and time.monotonic() < deadline:
            self._loop.call_soon(self._gather, iterations - 1, deadline)
        else:
            self._send_to_thread()

    def _send_to_thread(self) -> None:
        if self._accepted:
            self._waiting.put([*self._accepted])
            self._accepted.clear()

    def finish(self) -> None:
        """Let the thread end after the accepted commits."""
        self._send_to_thread()
        self._waiting.put(None)

    def run(self) -> None:
        accepted = self._waiting.get()
        while accepted is not None:
            batch = accepted
            while len(batch) < MAX_BATCH_COMMITS and not self._waiting.empty():
                accepted = self._waiting.get()
                if accepted is None:
                    break
                batch += accepted
            published = self._write(batch)
            self._loop.call_soon_threadsafe(self._deliver, batch, published)
            if accepted is not None:
                accepted = self._waiting.get()
        self._db.close()

    def _deliver(self, batch: Sequence[_QueuedCommit], published: Sequence[tuple[StoreEvent, ...]]) -> None:
        """Deliver a batch's outcomes in the event loop. The events are published first, because a caller that has
        waited for its commit must find its events in the feed."""
        self._feed.publish(published)
        for commit in batch:
            if commit.future.done():  # the caller was cancelled
                continue
            if isinstance(commit.outcome, contract.StoreError):
                commit.future.set_exception(commit.outcome)
            else:
                commit.future.set_result(commit.outcome)

    def _write(self, batch: Sequence[_QueuedCommit], *, may_retry: bool = True) -> Sequence[tuple[StoreEvent, ...]]:
        """Write the batch, set each commit's outcome, and return the events of each commit that changed something."""
        self._committing = False
        try:
            low_on_space = is_low_on_space(self._path)
            published = self._apply(batch, in_place=low_on_space or not may_retry)
        except Exception as error:  # any error must reach the waiting callers
            if not isinstance(error, sqlite3.Error | OSError):
                log.exception("the store %s can't be written", self._path)
            # A full disk fails a write before the transaction's last page, so that transaction is never committed.
            unknown = self._committing and result_code(error) != sqlite3.SQLITE_FULL
            rolled_back = self._roll_back(error)
            if rolled_back and may_retry and is_full(error, self._path):
                # The checkpoint has freed the write-ahead log's space, which may be enough.
                return self._write(batch, may_retry=False)
            if unknown and not rolled_back:
                outcome = contract.OutcomeUnknownError(f"whether {self._path} was written is unknown: {error}")
            else:
                outcome = to_store_error(error, self._path)
            for commit in batch:
                commit.outcome = copy(outcome)  # each waiting task needs its own copy
                commit.outcome.__cause__ = error
            return ()
        if low_on_space:
            self._checkpoint("PASSIVE")  # while the database still has room for what is in the log
        return published

    def _roll_back(self, error: Exception) -> bool:
        """Roll back and move the whole write-ahead log into the database. Return whether that worked.

        If the last step of a transaction failed, the log may still contain all of it, and a crash would bring it back.
        Emptying the log rules that out. On a full disk, the log can't hold a complete transaction. It is then only
        restarted, which keeps its blocks for later commits.
        """
        try:
            if self._db.in_transaction:
                self._db.execute("ROLLBACK")
        except sqlite3.Error as rejected:
            log.warning("the store %s can't be rolled back: %s", self._path, rejected)
            return False
        return self._checkpoint("RESTART" if result_code(error) == sqlite3.SQLITE_FULL else "TRUNCATE")

    def _checkpoint(self, mode: str) -> bool:
        try:
            busy = self._db.execute(f"PRAGMA wal_checkpoint({mode})").fetchone()[0]
        except sqlite3.Error as rejected:
            log.debug("the store %s can't be checkpointed: %s", self._path, rejected)
            return False
        return busy == 0

    def _apply(self, batch: Sequence[_QueuedCommit], *, in_place: bool) -> Sequence[tuple[StoreEvent, ...]]:
        """Write one transaction: read the revisions that matter, decide each commit in the state that the earlier ones
        left, and write each key's final value."""
        self._db.execute("BEGIN IMMEDIATE")
        guarded = {guard.key for commit in batch for guard in commit.guards}
        deleted = {op.key for commit in batch for op in commit.operations if not isinstance(op, Put)}
        revisions = self._read_revisions(guarded | deleted)
        newest = self._revision
        final: dict[str, StoreEvent] = {}
        published: list[tuple[StoreEvent, ...]] = []
        for commit in batch:
            failed_keys = [guard.key for guard in commit.guards if revisions.get(guard.key, 0) != guard.revision]
            if failed_keys:
                commit.outcome = contract.StoreConflictError(failed_keys[0])
                continue
            events: list[StoreEvent] = []
            for operation in commit.operations:
                key = operation.key
                value = operation.value if isinstance(operation, Put) else None
                if value is not None or revisions.get(key):
                    final[key] = event = StoreEvent(key, value, newest + 1)
                    revisions[key] = 0 if value is None else newest + 1
                    events.append(event)
            if events:
                newest += 1
                published.append(tuple(events))
            commit.outcome = newest
        if final:
            self._write_events(final.values(), newest, in_place=in_place)
        self._committing = True
        self._db.execute("COMMIT")
        self._revision = newest
        return published

    def _read_revisions(self, keys: Iterable[str]) -> dict[str, int]:
        revisions: dict[str, int] = {}
        for chunk in _chunks([*keys]):
            # The result is a single row, because each row would release the interpreter lock.
            (found,) = self._db.execute(_build_revisions_sql(len(chunk)), chunk).fetchone()
            numbers = [*map(int, (found or "").split())]
            revisions.update(zip(map(chunk.__getitem__, numbers[::2]), numbers[1::2], strict=True))
        return revisions

    def _write_events(self, events: Collection[StoreEvent], newest: int, *, in_place: bool) -> None:
        for chunk in _chunks([event for event in events if event.value is not None]):
            rows = ",".join(["(?,?,?)"] * len(chunk))
            # sqlite3 binds a bytearray directly, whereas it first looks for an adapter for bytes.
            fields = [field for e in chunk for field in (e.key, bytearray(e.value or b""), e.revision)]
            self._db.execute((_UPDATE_SQL if in_place else _REPLACE_SQL).format(rows), fields)
        for chunk in _chunks([event.key for event in events if event.value is None]):
            self._db.execute(f"DELETE FROM kv WHERE key IN ({','.join('?' * len(chunk))})", chunk)
        self._db.execute("UPDATE meta SET revision = ?", (newest,))


@cache
def _build_revisions_sql(keys: int) -> str:
    return _REVISIONS_SQL.format(",".join([f"({index},?)" for index in range(keys)]))


def _chunks[T](items: Sequence[T]) -> Iterator[Sequence[T]]:
    """Split the rows among statements. All but the last have a multiple of `_ROW_COUNT_STEP` rows, so there are few
    different statements, and the connection keeps all of them prepared."""
    whole = len(items) - len(items) % _ROW_COUNT_STEP
    for start in range(0, whole, _ROWS_PER_STATEMENT):
        yield items[start : min(start + _ROWS_PER_STATEMENT, whole)]
    if whole < len(items):
        yield items[whole:]


async def _read_page(db: sqlite3.Connection, prefix: str, after: str, limit: int) -> Page:
    first = max(prefix, after + "\0")  # the string right after `after`
    # One statement sees one state of the file. It is also fast for empty pages, which every new job asks for.
    with closing(db.execute(_LIST_SQL, (first, _prefix_end(prefix), limit + 1))) as cursor:
        revision: int = cursor.fetchone()[2]
        rows: list[tuple[str, bytes, int]] = []
        while found := cursor.fetchmany(_ROWS_PER_FETCH):
            rows += found
            if len(found) == _ROWS_PER_FETCH:
                await asyncio.sleep(0)
    return Page(tuple(StoreEntry(*row) for row in rows[:limit]), revision, len(rows) > limit)


def _prefix_end(prefix: str) -> str | bytes:
    """Return the exclusive upper bound of the keys with this prefix, by incrementing the last character that can be
    incremented. Python orders strings by code point and SQLite by their UTF-8 bytes, which is the same order."""
    kept = prefix.rstrip(chr(sys.maxunicode))
    if not kept:
        return b""  # SQLite orders every blob after every text
    next_code_point = ord(kept[-1]) + 1
    return kept[:-1] + chr(0xE000 if next_code_point == 0xD800 else next_code_point)  # surrogates are not characters
