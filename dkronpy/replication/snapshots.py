"""Snapshots and recovery. Both write the records of etcd to an embedded store, which one server can use by itself."""

from __future__ import annotations

import asyncio
import fcntl
import mmap
import shutil
from collections.abc import AsyncGenerator, AsyncIterable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.backup.restore import AHEAD
from dkronpy.catalog.keys import Keys, encode
from dkronpy.files import bolt
from dkronpy.replication.files import DataDirectory, ReplicationError
from dkronpy.replication.store import write_all
from dkronpy.store.contract import Delete, Put, StoreError
from dkronpy.store.embedded.store import SqliteStore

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


async def recovered_store(directory: DataDirectory, keys: Keys, snapshot: Path | None) -> Path:
    """Return a temporary file with the records of a snapshot, or else of the stopped etcd, and a much higher epoch.
    Raises ReplicationError."""
    try:
        if snapshot is None:
            draft = await write_store(directory.path, pages_on_disk(directory))
        else:
            _delete(draft := directory.path / _DRAFT)
            await asyncio.to_thread(shutil.copyfile, snapshot, draft)
        await _raise_epoch(draft, keys)
    except (ReplicationError, StoreError, OSError, ValueError) as error:
        why = f"{error}".replace(str(directory.path / _DRAFT), "it")
        if snapshot is not None:
            raise ReplicationError(f"can't use the snapshot {snapshot}: {why}") from error
        newest = next(reversed(directory.all_snapshots()), "FILE")
        raise ReplicationError(f"{why}; recover on another server, or add --snapshot {newest}") from error
    return draft


async def _raise_epoch(file: Path, keys: Keys) -> None:
    """Nodes may have seen newer leaders than this server has."""
    store = SqliteStore(file)
    await store.open()
    try:
        entry = await store.get(keys.epoch())
        if entry is None:
            raise ValueError(f"it has no cluster in the keyspace {keys.root[:-1]}")
        epoch = keys.epoch.decode(entry.value)
        raised = replace(epoch, epoch=epoch.epoch + AHEAD)
        await store.commit([], [Put(keys.epoch(), encode(raised)), Delete(keys.lease())])
    finally:
        await store.close()


async def pages_on_disk(directory: DataDirectory) -> AsyncGenerator[Pairs]:
    """Yield what a stopped etcd has stored. Raises ReplicationError."""
    file = directory.etcd_data / "member/snap/db"
    try:
        pairs = await asyncio.to_thread(_read, file)
    except BlockingIOError:
        raise ReplicationError("its etcd runs, but has no majority: start the other servers, or stop it") from None
    except (OSError, ValueError) as error:
        raise ReplicationError(f"can't read {file}: {getattr(error, 'strerror', error)}") from error
    for start in range(0, len(pairs), _PAGE):
        yield pairs[start : start + _PAGE]


def _read(file: Path) -> Pairs:
    """Return the keys and values in etcd's own file. Without a majority, etcd does not answer, and the format is the
    same in all versions 3."""
    from aetcd import rpc

    newest: dict[bytes, tuple[bytes, bytes]] = {}
    with file.open("rb") as opened:
        fcntl.flock(opened, fcntl.LOCK_SH | fcntl.LOCK_NB)
        try:
            for (bucket, revision), value in bolt.entries(mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ)):
                if bucket == b"key":
                    pair = rpc.KeyValue.FromString(value)
                    newest[pair.key] = max(newest.get(pair.key, (b"", b"")), (revision, pair.value))
        finally:
            fcntl.flock(opened, fcntl.LOCK_UN)  # the mapping would keep the lock
    return [(key.decode(), value) for key, (revision, value) in newest.items() if len(revision) == _REVISION]
