"""Restores a backup into a store and a history that no server uses. Until that is done, a marker in the store keeps
servers from starting."""

import asyncio
from collections.abc import Awaitable, Callable, Container, Mapping
from itertools import starmap
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.records import LEASE_TIMEOUT_SECONDS, Pause, RunRecord
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.core.model.runs.files import is_archive_key
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.backup.credentials import credential_kinds, is_same_cluster, merge_credentials, read_values
from dkronpy.storage.backup.encryption import decrypt_values
from dkronpy.storage.backup.file import (
    BackupError,
    BackupExecution,
    BackupOutput,
    BackupStatistics,
    BackupValue,
    read_backup,
)
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.writers.secrets import NoKeyError, SecretCipher
from dkronpy.storage.history.contract import AuditQuery, ExecutionQuery, History
from dkronpy.storage.history.rules import MAX_INT64
from dkronpy.storage.store.contract import MAX_COMMIT_PARTS, Delete, Put, Store, list_pages, split_into_commits

EPOCH_INCREMENT: Final = 1000
"""The epoch, which counts the changes of leader, is raised by this much. Nodes may have seen newer leaders since the
backup, and they only obey a higher epoch."""
_MAX_COMMIT_BYTES: Final = 200_000
"""This is well below every store's limit, whatever its overhead for keys."""
_AFTER_ALL_AUDIT_IDS: Final = "~"
_RECORDS_PER_WRITE: Final = 500
_OUTPUT_BYTES_PER_WRITE: Final = 1_000_000
_NO_KEYS: Final = SecretCipher(tuple)
_ROLLBACK: Final = b'"rollback"'
"""The marker's value while a cluster is overwritten with its own backup."""
_PLAIN_RESTORE: Final = b'"restore"'


async def restore(
    path: Path,
    store: Store,
    history: History,
    keys: Keys,
    *,
    overwrite: bool,
    progress: Callable[[int], None],
    paused_at: TimeNs | None = None,
    unknown_until: TimeNs = 0,
    cipher: SecretCipher = _NO_KEYS,
    without_key: bool = False,
    replaced: Store | None = None,
    finish: Callable[[], Awaitable[None]] | None = None,
) -> int:
    """Restore everything, and return the number of lines written. `progress` gets the number so far. With `paused_at`,
    scheduling is paused from that time on, instead of by the backup's own pause, so that nothing starts. What was due
    up to `unknown_until` may have run since the backup, and doesn't start. `replaced` is
    the cluster's previous store, if the caller has set that aside. `finish` is called before servers may start.

    Raises BackupError, NoKeyError, StoreError or HistoryError. After the latter two, the target may contain a part of
    the backup, and the next restore needs `overwrite`."""
    await _check_no_leader(store, keys)
    is_empty = await _check_empty(store, history, keys, overwrite=overwrite)
    marker = await store.get(keys.restore_marker)
    if is_empty:  # It can take minutes to verify a backup.
        await store.commit([], [Put(keys.restore_marker, _PLAIN_RESTORE)])
    try:
        values = _read_values(path, history, keys, cipher, without_key=without_key)
    except BackupError, NoKeyError:
        if is_empty:
            await store.commit([], [Delete(keys.restore_marker)])
        raise
    previous = replaced or store
    is_rollback = await is_same_cluster(previous, keys, values) if marker is None else marker.value == _ROLLBACK
    credentials: dict[str, bytes] = {}
    if is_rollback:
        kinds = credential_kinds(keys)
        credentials = merge_credentials(keys, values, await read_values(previous, keys, kinds))
        names = {kind.name for kind in kinds}
        values = {key: value for key, value in values.items() if keys.split(key)[0] not in names}
    # The credentials never leave the store, so that a repeated restore still knows which ones have ended.
    await store.commit([], [Put(keys.restore_marker, _ROLLBACK if is_rollback else _PLAIN_RESTORE)])
    await _put_all(store, credentials)
    await _make_empty(store, history, keys, {keys.restore_marker, *credentials})
    line_count = len(credentials) + await _write_history(path, history, keys, progress)
    if unknown_until and (value := values.get(keys.cursor())) is not None:
        values[keys.cursor()] = encode(replace(keys.cursor.decode(value), restored=unknown_until))
    if paused_at is not None:
        values.pop(keys.pause(), None)
        pause = Pause(paused_at, reason="restored from a backup", by="dkron restore", restored=True)
        await store.commit([], [Put(keys.pause(), encode(pause))])
    await _put_all(store, values, lambda count: progress(line_count + count))
    if finish is not None:
        await finish()
    await store.commit([], [Delete(keys.restore_marker)])
    return line_count + len(values)


def _read_values(
    path: Path, history: History, keys: Keys, cipher: SecretCipher, *, without_key: bool
) -> dict[str, bytes]:
    """Verify the whole backup, and return what belongs in the store, by key."""
    lines = decrypt_values(read_backup(path), cipher, without_key=without_key)
    values = {keys.root + line.key: line.value for line in lines if not _belongs_in_history(line, history, keys)}
    if keys.link_secret() not in values:  # Without its key, no link works.
        values = {key: value for key, value in values.items() if keys.split(key)[0] != keys.link.name}
    if (value := values.get(keys.epoch())) is not None:
        epoch = keys.epoch.decode(value)
        values[keys.epoch()] = encode(replace(epoch, epoch=epoch.epoch + EPOCH_INCREMENT))
    if (value := values.get(keys.zone())) is not None:
        values[keys.zone()] = encode(keys.zone.decode(value).pinned)  # The hosts may be different now.
    for key, value in values.items():
        if b'"approval"' in value and keys.split(key)[0] == keys.run.name:
            values[key] = encode(_void_approvals(keys.run.decode(value)))
    return values


def _void_approvals(run: RunRecord) -> RunRecord:
    """Keep an approved run from starting anything, because it may have used its approval since the backup."""
    executions = (
        replace(each, approval=replace(each.approval, revision=0)) if each.approval and each.approval.at else each
        for each in run.executions
    )
    return replace(run, executions=tuple(executions))


async def _put_all(store: Store, values: Mapping[str, bytes], progress: Callable[[int], None] = lambda _: None) -> None:
    count = 0
    for part in split_into_commits(starmap(Put, values.items()), MAX_COMMIT_PARTS, _MAX_COMMIT_BYTES):
        await store.commit([], part)
        count += len(part)
        progress(count)


def _belongs_in_history(value: BackupValue, history: History, keys: Keys) -> bool:
    """Return whether a value is an audit event that goes to the history. The store only has room for recent events."""
    return history.audit_log is not None and keys.split(keys.root + value.key)[0] == keys.audit_event.name


async def _check_no_leader(store: Store, keys: Keys) -> None:
    """Raise BackupError if a leader is renewing its lease in this store."""
    before = await store.get(keys.lease())
    if before is None:
        return
    lease = keys.lease.decode(before.value)
    deadline = asyncio.get_running_loop().time() + LEASE_TIMEOUT_SECONDS
    while not lease.released and asyncio.get_running_loop().time() < deadline:
        await asyncio.sleep(0.1)
        if await store.get(keys.lease()) != before:
            raise BackupError("servers are using this store: stop them all, then restore")


async def _check_empty(store: Store, history: History, keys: Keys, *, overwrite: bool) -> bool:
    """Return whether the store is empty. Without `overwrite`, raise BackupError unless it and the history are."""
    is_empty = all(entry.key == keys.lease() for entry in (await store.list(keys.root, limit=2)).entries)
    if overwrite:
        return is_empty
    if not is_empty:
        raise BackupError(f"the keyspace {keys.root[:-1]} is not empty: name another one, or use --overwrite")
    if (
        (await history.query(ExecutionQuery(), limit=1)).executions
        or (history.audit_log is not None and await history.audit_log.list_newest(AuditQuery(), 1))
        or await history.list_statistics(limit=1)
    ):
        raise BackupError("the history is not empty: name another one, or use --overwrite")
    return True


async def _make_empty(store: Store, history: History, keys: Keys, kept: Container[str]) -> None:
    """Delete everything in the history, and everything in the keyspace except the `kept` keys."""
    async for page in list_pages(store, keys.root, page_size=MAX_COMMIT_PARTS):
        if deletions := [Delete(entry.key) for entry in page.entries if entry.key not in kept]:
            await store.commit([], deletions)
    while executions := (await history.query(ExecutionQuery(), limit=1)).executions:
        await history.delete(executions[0].job, until=MAX_INT64)
    while history.audit_log is not None and await history.audit_log.list_newest(AuditQuery(), 1):
        await history.audit_log.prune(_AFTER_ALL_AUDIT_IDS)
    while statistics := await history.list_statistics(limit=1):
        await history.delete(statistics[0].job, until=MAX_INT64)
    await history.clear_daily_counts()  # Deleted executions still count, so the restored ones would count twice.


async def _write_history(path: Path, history: History, keys: Keys, progress: Callable[[int], None]) -> int:
    executions: list[Execution] = []
    chunks: list[OutputChunk] = []
    statistics: list[JobStatistics] = []
    events: dict[str, AuditEvent] = {}
    line_count = size = 0

    async def write() -> None:
        nonlocal size
        await history.write(executions, chunks)
        await history.write_statistics(statistics)
        if events and history.audit_log is not None:
            await history.audit_log.write(events)
        size = 0
        for written in (executions, chunks, statistics, events):
            written.clear()

    for line in read_backup(path):
        match line:
            case BackupExecution(execution):
                executions.append(execution)
            case BackupOutput(chunk) if history.keeps_files or not is_archive_key(chunk.key):
                chunks.append(chunk)
                size += len(chunk.data)
            case BackupStatistics(job_statistics):
                statistics.append(job_statistics)
            case BackupValue(key, value) if _belongs_in_history(line, history, keys):
                events[keys.split(keys.root + key)[1]] = keys.audit_event.decode(value)
            case _:
                continue
        line_count += 1
        if line_count % _RECORDS_PER_WRITE == 0 or size >= _OUTPUT_BYTES_PER_WRITE:
            await write()
            progress(line_count)
    await write()
    return line_count
