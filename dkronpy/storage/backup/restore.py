"""Restores a backup into a store and a history that no server uses. Jobs are written last, so a server that starts too
early does not fire them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.core.model.auth.activity import AuditEntry
from dkronpy.core.model.records import LEASE, Epoch, Pause
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.storage.backup.file import BackupError, Counted, Piece, Run, Value, read
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.kinds import Backup
from dkronpy.storage.history.contract import AuditQuery, History, Query
from dkronpy.storage.store.contract import MAX_PARTS, Delete, Operation, Put, Store

AHEAD: Final = 1000
"""The amount by which to raise the epoch. Nodes may have seen newer leaders since the backup, and only obey a higher
epoch."""
_BYTES_AT_ONCE: Final = 200_000
"""The most bytes in one commit: well below every store's limit, whatever its overhead for keys."""
_FOREVER: Final = (1 << 63) - 1
_AFTER_ALL: Final = "~"
"""Follows the ids of all acts."""
_RECORDS_AT_ONCE: Final = 100
_OUTPUT_AT_ONCE: Final = 1_000_000
"""Bytes of output in one write."""


async def restore(
    path: Path,
    store: Store,
    history: History,
    keys: Keys,
    *,
    overwrite: bool,
    progress: Callable[[int], None],
    paused_at: int | None = None,
) -> int:
    """Restore everything. Calls `progress(lines written)` on the way, and returns the total. With `paused_at` (ns), a
    pause under which nothing of the backup starts replaces the backup's own.

    Raises BackupError, StoreError and HistoryError. After the latter two, the target may contain a part of the backup,
    and the next restore needs `overwrite`."""
    for _ in read(path):  # verify the checksum, which is at the end
        pass
    await _check_no_leader(store, keys)
    await _make_empty(store, history, keys, overwrite=overwrite)
    done = await _write_history(path, history, progress) + await _write_acts(path, history, keys)
    if paused_at is not None:
        pause = Pause(paused_at, reason="restored from a backup", by="dkron restore", restored=True)
        await store.commit([], [Put(keys.pause(), encode(pause))])
    last_kinds = {name for name, kind in keys.kinds.items() if kind.life_cycle.backup is Backup.RESTORED_LAST}
    first: list[Operation] = []
    last: list[Operation] = []
    for line in read(path):
        if isinstance(line, Value) and not _moves(line, history, keys):
            put = Put(keys.root + line.key, line.value)
            if put.key == keys.pause() and paused_at is not None:
                continue
            if put.key == keys.epoch():
                put = Put(put.key, encode(_raised(keys.epoch.decode(put.value))))
            if put.key == keys.zone():  # the host that it followed may be another one now
                put = Put(put.key, encode(keys.zone.decode(put.value).pinned))
            (last if keys.split(put.key)[0] in last_kinds else first).append(put)
    for part in (*_parts(first), *_parts(last)):
        await store.commit([], part)
        done += len(part)
        progress(done)
    return done


def _moves(value: Value, history: History, keys: Keys) -> bool:
    """Whether a value of the store belongs into the history: the store only has room for the latest acts."""
    return history.acts is not None and keys.split(keys.root + value.key)[0] == keys.audit_entry.name


async def _write_acts(path: Path, history: History, keys: Keys) -> int:
    """Write the acts to the history, and return their number."""
    done, acts = 0, dict[str, AuditEntry]()
    for line in read(path):
        if isinstance(line, Value) and _moves(line, history, keys):
            acts[keys.split(keys.root + line.key)[1]] = keys.audit_entry.decode(line.value)
            done += 1
            if len(acts) >= _RECORDS_AT_ONCE:
                await _flush(acts, history)
    await _flush(acts, history)
    return done


async def _flush(acts: dict[str, AuditEntry], history: History) -> None:
    if acts and history.acts is not None:
        await history.acts.write(acts)
    acts.clear()


def _raised(epoch: Epoch) -> Epoch:
    return msgspec.structs.replace(epoch, epoch=epoch.epoch + AHEAD)


async def _check_no_leader(store: Store, keys: Keys) -> None:
    """Raises BackupError if a leader renews its lease."""
    before = await store.get(keys.lease())
    if before is None:
        return
    lease = keys.lease.decode(before.value)
    end = asyncio.get_running_loop().time() + LEASE
    while not lease.released and asyncio.get_running_loop().time() < end:
        await asyncio.sleep(0.1)
        if await store.get(keys.lease()) != before:
            raise BackupError("servers are using this store: stop them all, then restore")


async def _make_empty(store: Store, history: History, keys: Keys, *, overwrite: bool) -> None:
    """Make sure that store and history are empty. Raises BackupError if they are not, unless `overwrite` is set."""
    full = False
    while entries := (await store.list(keys.root, limit=MAX_PARTS)).entries:
        full = full or any(entry.key != keys.lease() for entry in entries)
        if full and not overwrite:
            raise BackupError(f"the keyspace {keys.root[:-1]} is not empty: name another one, or use --overwrite")
        await store.commit([], [Delete(entry.key) for entry in entries])
    while executions := (await history.query(Query(), limit=1)).executions:
        if not overwrite:
            raise BackupError("the history is not empty: name another one, or use --overwrite")
        await history.delete(executions[0].job, until=_FOREVER)
    while history.acts is not None and await history.acts.newest(AuditQuery(), 1):
        if not overwrite:
            raise BackupError("the history is not empty: name another one, or use --overwrite")
        await history.acts.prune(_AFTER_ALL)
    while figures := await history.figures(limit=1):
        if not overwrite:
            raise BackupError("the history is not empty: name another one, or use --overwrite")
        await history.delete(figures[0].job, until=_FOREVER)


async def _write_history(path: Path, history: History, progress: Callable[[int], None]) -> int:
    executions: list[Execution] = []
    chunks: list[OutputChunk] = []
    figures: list[JobFigures] = []
    done = size = 0

    async def write() -> None:
        nonlocal done, size
        await history.write(executions, chunks)
        await history.write_figures(figures)
        done += len(executions) + len(chunks) + len(figures)
        size = 0
        for written in (executions, chunks, figures):
            written.clear()

    for line in read(path):
        match line:
            case Run(execution):
                executions.append(execution)
            case Piece(chunk):
                chunks.append(chunk)
                size += len(chunk.data)
            case Counted(of):
                figures.append(of)
            case _:
                continue
        if len(executions) + len(chunks) + len(figures) >= _RECORDS_AT_ONCE or size >= _OUTPUT_AT_ONCE:
            await write()
            progress(done)
    await write()
    return done


def _parts(operations: Iterable[Operation]) -> Iterator[list[Operation]]:
    """Yield operations in parts that fit in one commit each."""
    part: list[Operation] = []
    size = 0
    for operation in operations:
        length = len(operation.key.encode()) + (len(operation.value) if isinstance(operation, Put) else 0)
        if part and (len(part) == MAX_PARTS or size + length > _BYTES_AT_ONCE):
            yield part
            part = []
            size = 0
        part.append(operation)
        size += length
    if part:
        yield part
