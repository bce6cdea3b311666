"""What the entries of the log contain: batches of changes, in parts that fit into a commit."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import OutputChunk
from dkronpy.storage.history.changes import HistoryChange, WriteRuns
from dkronpy.storage.history.contract import HistoryError, HistoryRejected
from dkronpy.storage.history.tables import Key
from dkronpy.storage.store.contract import MAX_BYTES

PART_BYTES: Final = MAX_BYTES - 10_000
"""The rest of a commit is for keys and names."""


class BatchPart(msgspec.Struct, frozen=True, array_like=True):
    """An entry: part `index` of the `count` parts of a batch. `batch` is random. A server writes one batch at a time,
    but other servers' entries may come between its parts."""

    server: str
    batch: bytes
    index: int
    count: int
    data: bytes


encode: Final = msgspec.msgpack.Encoder().encode
_part: Final = msgspec.msgpack.Decoder(BatchPart).decode
_change: Final = msgspec.msgpack.Decoder(HistoryChange).decode
_changes: Final = msgspec.msgpack.Decoder(list[HistoryChange]).decode


def packed(change: HistoryChange) -> bytes:
    """Return a change for `parts_of`. Raises HistoryRejected if no server could read it, which would stop them all."""
    try:
        data = encode(change)
        _change(data)
    except (msgspec.MsgspecError, OverflowError, UnicodeError) as error:
        raise HistoryRejected(f"the history can't hold this: {error}") from error
    return data


def parts_of(server: str, changes: Sequence[bytes]) -> Iterator[BatchPart]:
    """Yield the parts of a new batch of packed changes."""
    data, batch = encode([msgspec.Raw(change) for change in changes]), os.urandom(8)
    starts = range(0, len(data), PART_BYTES)
    for index, start in enumerate(starts):
        yield BatchPart(server, batch, index, len(starts), data[start : start + PART_BYTES])


def digest(entry: bytes) -> bytes:
    """Return what tells an entry from another one with the same number."""
    return hashlib.sha256(entry).digest()[:16]


def read_part(entry: bytes) -> BatchPart:
    """Raises HistoryError."""
    try:
        return _part(entry)
    except msgspec.MsgspecError as error:
        raise _unreadable(error) from error


def read_batch(data: bytes) -> list[HistoryChange]:
    """Return the changes in the joined parts of a batch. Raises HistoryError."""
    try:
        return _changes(data)
    except msgspec.MsgspecError as error:
        raise _unreadable(error) from error


def _unreadable(error: Exception) -> HistoryError:
    return HistoryError(f"can't read what another server wrote to the history ({error}): upgrade this server")


def key_of(chunk: OutputChunk) -> Key:
    return chunk.job, chunk.group, chunk.attempt, chunk.node


def without_dropped(runs: WriteRuns) -> WriteRuns:
    """Return the change without the chunks that its own later ones push out of what is kept of an output."""
    ends: dict[Key, int] = {}
    for chunk in runs.chunks:
        if chunk.data:
            ends[key_of(chunk)] = max(ends.get(key_of(chunk), 0), chunk.offset + len(chunk.data))
    kept = [c for c in runs.chunks if c.data and c.offset + len(c.data) > ends[key_of(c)] - runs.limits[c.job]]
    return WriteRuns(runs.executions, kept, runs.limits)
