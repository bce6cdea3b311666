"""Copies the records of etcd to an embedded store, which one server can use by itself: for snapshots and recoveries."""

from __future__ import annotations

import asyncio
import fcntl
import logging
import mmap
import shutil
from collections.abc import AsyncGenerator, AsyncIterable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final

from dkronpy.cluster.replication.files import DataDirectory, ReplicationError
from dkronpy.cluster.replication.rules import Progress
from dkronpy.cluster.replication.store import write_all
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import Store, StoreError
from dkronpy.storage.store.embedded.store import SqliteStore
from dkronpy.util.files import bolt

log = logging.getLogger(__name__)

Pairs = Sequence[tuple[str, bytes]]

_DRAFT: Final = "draft.db"
_PAGE: Final = 1000
_REVISION: Final = 17
"""Bytes of a key in etcd's file, which is a revision. A deletion has one more."""


async def write_store(directory: Path, pages: AsyncIterable[Pairs]) -> Path:
    """Write an embedded store to a temporary file in the directory, and return that. Raises StoreError and OSError."""
    draft = directory / _DRAFT
    _delete(draft)
    async with AsyncExitStack() as undo:
        undo.callback(_delete, draft)
        store = SqliteStore(draft)
        await store.open()
        try:
            async for page in pages:
                await write_all(store, page)
        finally:
            await store.close()
        undo.pop_all()
    return draft


def _delete(store: Path) -> None:
    for file in store.parent.glob(f"{store.name}*"):
        file.unlink()


async def copy_store(directory: Path, file: Path) -> Path:
    """Copy a closed embedded store to a temporary file in the directory, and return that. Raises OSError."""
    draft = directory / _DRAFT
    _delete(draft)
    await asyncio.to_thread(shutil.copyfile, file, draft)
    return draft


async def pages_of(store: Store, prefix: str = "") -> AsyncGenerator[Pairs]:
    """Yield the records of an open store. Raises StoreError."""
    after, more = "", True
    while more:
        page = await store.list(prefix, after=after, limit=_PAGE)
        yield [(entry.key, entry.value) for entry in page.entries]
        after, more = (page.entries[-1].key, True) if page.more else ("", False)


# ---- etcd's own file. Without a majority, etcd does not answer, and the format is the same in all versions 3.


async def pages_on_disk(directory: DataDirectory, *, running: bool = False) -> AsyncGenerator[Pairs]:
    """Yield what an etcd has stored that is stopped, or is `running` without a majority. Raises ReplicationError."""
    _, pairs = await _read_etcd(directory, running=running)
    for start in range(0, len(pairs), _PAGE):
        yield pairs[start : start + _PAGE]


async def progress_on_disk(directory: DataDirectory, keys: Keys) -> Progress:
    """Return how new the data of an etcd without a majority is. Data that can't be read counts as none."""
    try:
        revision, pairs = await _read_etcd(directory, running=True)
    except ReplicationError as error:
        log.warning("%s", error)
        return Progress(0, 0)
    cursor = dict(pairs).get(keys.cursor())
    return Progress(revision, 0 if cursor is None else keys.cursor.decode(cursor).time)


async def _read_etcd(directory: DataDirectory, *, running: bool) -> tuple[int, Pairs]:
    file = directory.etcd_file
    try:
        return await asyncio.to_thread(_read, file, running=running)
    except BlockingIOError:
        raise ReplicationError("its etcd runs, but has no majority: start the other servers, or stop it") from None
    except (OSError, ValueError) as error:
        raise ReplicationError(f"can't read {file}: {getattr(error, 'strerror', error)}") from error


def _read(file: Path, *, running: bool) -> tuple[int, Pairs]:
    """Return the newest revision, and the keys and values. A running etcd keeps the file locked, but writes nothing
    without a majority."""
    from aetcd import rpc
    from google.protobuf.message import DecodeError

    newest: dict[bytes, tuple[bytes, bytes]] = {}
    with file.open("rb") as opened:
        if not running:
            fcntl.flock(opened, fcntl.LOCK_SH | fcntl.LOCK_NB)
        try:
            for (bucket, revision), value in bolt.entries(mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ)):
                if bucket == b"key":
                    pair = rpc.KeyValue.FromString(value)
                    newest[pair.key] = max(newest.get(pair.key, (b"", b"")), (revision, pair.value))
        except DecodeError as error:
            raise ValueError("a record is damaged") from error
        finally:
            fcntl.flock(opened, fcntl.LOCK_UN)  # the mapping would keep the lock
    last = max((revision for revision, _ in newest.values()), default=b"")
    pairs = [(key.decode(), value) for key, (revision, value) in newest.items() if len(revision) == _REVISION]
    return int.from_bytes(last[:8]), pairs


async def keep_records(directory: DataDirectory) -> bool:
    """Save what a server's stopped etcd has in a file that `recover --snapshot` can read: some of it may be on no
    other server. Return whether that has worked."""
    if not directory.has_etcd_data():
        return False
    try:
        directory.keep_as_old_store(await write_store(directory.path, pages_on_disk(directory)))
    except (ReplicationError, StoreError, OSError) as error:
        log.warning("can't save the records that this server had: %s", error)
        return False
    return True
