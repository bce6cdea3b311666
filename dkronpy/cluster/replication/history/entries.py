"""Encodes the entries of the history's replication log: batches of changes, split into parts.

An entry is either such a part, or a reference to a blob that holds the part (see `blobs.py`)."""

import hashlib
import os
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.runs.cut_output import head_bytes
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.model.runs.files import is_archive_key
from dkronpy.storage.history.changes import HistoryChange, WriteRuns
from dkronpy.storage.history.contract import HistoryError, HistoryRejectedError
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES

MAX_PART_BYTES: Final = MAX_COMMIT_BYTES - 10_000
"""The rest of a commit is for keys and names."""
MAX_BLOB_PART_BYTES: Final = 3_000_000
"""A blob has to fit into a frame of a channel."""
_REFERENCE_PREFIX: Final = b"blob:"
"""No encoded part begins like this."""


class BatchPart(msgspec.Struct, frozen=True, array_like=True):
    """One log entry: part `index` of the `count` parts of the batch with the random id `batch`. A server writes one
    batch at a time, but other servers' entries may come between its parts."""

    server: str
    batch: bytes
    index: int
    count: int
    data: bytes


ResolvedEntry = tuple[int, bytes, bytes]
"""An entry's number, the entry, and its content: the encoded part that it holds or refers to."""

encode: Final = msgspec.msgpack.Encoder().encode
_decode_part: Final = msgspec.msgpack.Decoder(BatchPart).decode
_decode_change: Final = msgspec.msgpack.Decoder(HistoryChange).decode
_decode_changes: Final = msgspec.msgpack.Decoder(list[HistoryChange]).decode


def encode_change(change: HistoryChange) -> bytes:
    """Encode a change for `split_batch`, or reject it with a HistoryError."""
    try:
        data = encode(change)
        # An entry that can't be decoded would block the log on all servers.
        _decode_change(data)
    except (msgspec.MsgspecError, OverflowError, UnicodeError) as error:
        raise HistoryRejectedError(f"the history can't hold this: {error}") from error
    return data


def split_batch(server: str, changes: Sequence[bytes], part_bytes: int) -> Iterator[BatchPart]:
    """Yield the parts of a new batch of encoded changes."""
    data = encode([msgspec.Raw(change) for change in changes])
    batch = os.urandom(8)
    starts = range(0, len(data), part_bytes)
    for index, start in enumerate(starts):
        yield BatchPart(server, batch, index, len(starts), data[start : start + part_bytes])


def encode_reference(blob: str) -> bytes:
    return _REFERENCE_PREFIX + blob.encode()


def referenced_blob(entry: bytes) -> str:
    """Return the name of the blob that holds an entry's content, or "" if the entry holds it itself."""
    return entry.removeprefix(_REFERENCE_PREFIX).decode() if entry.startswith(_REFERENCE_PREFIX) else ""


def digest(entry: bytes) -> bytes:
    """Return a hash that distinguishes different entries with the same number."""
    return hashlib.sha256(entry).digest()[:16]


def decode_part(entry: bytes) -> BatchPart:
    """Decode a log entry. Raises HistoryError."""
    try:
        return _decode_part(entry)
    except msgspec.MsgspecError as error:
        raise _decoding_error(error) from error


def decode_batch(data: bytes) -> list[HistoryChange]:
    """Return the changes in the joined parts of a batch. Raises HistoryError."""
    try:
        return _decode_changes(data)
    except msgspec.MsgspecError as error:
        raise _decoding_error(error) from error


def _decoding_error(error: Exception) -> HistoryError:
    return HistoryError(f"can't read what another server wrote to the history ({error}): upgrade this server")


def drop_truncated_chunks(runs: WriteRuns) -> WriteRuns:
    """Return the change without the chunks that would be dropped at once, from the middle of a long output."""
    ends: dict[ExecutionKey, int] = {}
    chunks = [(chunk, chunk.key, chunk.offset + len(chunk.data)) for chunk in runs.chunks if chunk.data]
    for _, key, end in chunks:
        ends[key] = max(ends.get(key, 0), end)
    kept = [
        chunk
        for chunk, key, end in chunks
        if chunk.offset < head_bytes(runs.limits[chunk.job])
        or end > ends[key] - runs.limits[chunk.job]
        or is_archive_key(key)
    ]
    return WriteRuns(runs.executions, kept, runs.limits)
