"""Stored output."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from dkronpy.core.model.runs.execution import OutputChunk
from dkronpy.storage.history.contract import OutputLimit, StoredOutput
from dkronpy.storage.history.tables import Extent, Key, Piece, Tables

# ---- Stored output as one value: its stretches without gaps, of which the last bytes are kept.

Stretches = Sequence[tuple[int, bytes]]
"""(start, bytes), in order. They neither overlap nor touch."""

REPLACED: Final = 1 << 50
"""The text that replaces an output is stored this many bytes after the output's end. All other bytes are then so far
from the end that every write drops them."""
MOST: Final = REPLACED // 2
"""The highest limit for an output. No output reaches it, and bytes that were replaced exceed it."""


def shift_of(size: int) -> int:
    """Return how far the stored places of an output are from its real ones, given the end of what is stored."""
    return REPLACED if size > REPLACED else 0


def at_real_place(output: StoredOutput) -> StoredOutput:
    """Return what was read with its real places."""
    shift = shift_of(output.size)
    return StoredOutput(max(output.start - shift, 0), output.data, output.size - shift) if shift else output


def size_of(stretches: Stretches) -> int:
    """Return the end of the last stretch."""
    return stretches[-1][0] + len(stretches[-1][1]) if stretches else 0


def with_chunk(stretches: Stretches, offset: int, data: bytes, limit: int) -> Stretches:
    """Return `stretches` with `data` added, cut to the last `limit` bytes. Bytes already stored stay as they are."""
    if not data:
        return stretches
    if not stretches and len(data) <= limit:
        return [(offset, data)]
    joined: list[tuple[int, bytes]] = []
    for start, piece in sorted([*stretches, *_missing(stretches, offset, data)]):
        if joined and joined[-1][0] + len(joined[-1][1]) == start:
            joined[-1] = (joined[-1][0], joined[-1][1] + piece)
        else:
            joined.append((start, piece))
    kept_from = size_of(joined) - limit
    kept = [(max(start, kept_from), piece[max(kept_from - start, 0) :]) for start, piece in joined]
    return [(start, piece) for start, piece in kept if piece]


def read(stretches: Stretches, offset: int, length: int, limit: int) -> StoredOutput:
    """Return at most `length` bytes without a gap, from `offset` on (counted from the end when negative), among the
    last `limit`."""
    size = size_of(stretches)
    begin = min(max(offset + (size if offset < 0 else shift_of(size)), size - limit, 0), size)
    if length > 0:
        for start, piece in stretches:
            if start + len(piece) > begin:
                place = max(start, begin)
                return at_real_place(StoredOutput(place, piece[place - start :][:length], size))
    return at_real_place(StoredOutput(begin, b"", size))


def last_of(stretches: Stretches, length: int, limit: int) -> StoredOutput:
    """Return the last `length` bytes, at most `limit`, or fewer if there is a gap among them."""
    size = size_of(stretches)
    if not stretches:
        return StoredOutput(0, b"", 0)
    start = max(stretches[-1][0], size - min(length, limit))
    return at_real_place(StoredOutput(start, stretches[-1][1][start - stretches[-1][0] :], size))


def _missing(stretches: Stretches, offset: int, data: bytes) -> list[tuple[int, bytes]]:
    """Return the parts of `data` that no stretch contains."""
    end = offset + len(data)
    parts: list[tuple[int, bytes]] = []
    begin = offset
    for start, piece in stretches:
        if start > begin and begin < end:
            stop = min(start, end)
            parts.append((begin, data[begin - offset : stop - offset]))
        begin = max(begin, start + len(piece))
    if begin < end:
        parts.append((begin, data[begin - offset :]))
    return parts


# ---- Output of executions in a database: pieces that do not overlap, of which the last `limit` bytes are kept.

_PIECE = 16_384
"""The last piece grows up to this many bytes. There are few rows, and each chunk rewrites little."""


async def store_chunks(tables: Tables, chunks: Sequence[OutputChunk], limit: OutputLimit) -> None:
    """Add chunks. Bytes that are already stored stay as they are, and pieces before the last `limit(job)` bytes are
    deleted."""
    outputs: dict[Key, Stretches] = {}
    for chunk in chunks:
        key = (chunk.job, chunk.group, chunk.attempt, chunk.node)
        if chunk.data:
            outputs[key] = with_chunk(outputs.get(key, ()), chunk.offset, chunk.data, limit(chunk.job))
    # An output that starts here at offset 0 is probably new.
    first = [(key, *part) for key, stretches in outputs.items() if not stretches[0][0] for part in stretches]
    for key in await tables.begin_outputs(first) if first else ():
        del outputs[key]
    if not outputs:
        return
    last = await tables.last_pieces(outputs)
    new: list[tuple[Key, int, bytes]] = []
    trimmed: dict[Key, int] = {}
    for key, stretches in outputs.items():
        tail = last.get(key)
        size = sum(tail) if tail else 0
        kept_from = max(size, stretches[-1][0] + len(stretches[-1][1])) - limit(key[0])
        for offset, data in stretches:
            start, fresh = (kept_from, data[kept_from - offset :]) if offset < kept_from else (offset, data)
            if not fresh:
                continue
            if tail and start == size and tail.length + len(fresh) <= _PIECE:
                await tables.append(key, tail.start, fresh)
            elif start >= size:
                new.append((key, start, fresh))
            else:
                end = start + len(fresh)
                stored = await tables.extents(key, start, end)
                new += [(key, begin, fresh[begin - start : stop - start]) for begin, stop in _gaps(stored, start, end)]
        if kept_from > 0:
            trimmed[key] = kept_from
    if new:
        await tables.insert_pieces(new)
    for key, kept_from in trimmed.items():
        await tables.trim(key, kept_from)


async def replace_output(tables: Tables, key: Key, text: bytes, size: int) -> None:
    """Replace an output as `History.replace_output` describes."""
    last = (await tables.last_pieces([key])).get(key)
    if last is None or sum(last) not in (size, REPLACED + size + len(text)):
        return
    if sum(last) == size:
        await tables.insert_pieces([(key, REPLACED + size, text)])
    await tables.trim(key, REPLACED)


async def read_output(tables: Tables, key: Key, offset: int, length: int, limit: int) -> StoredOutput:
    """Return at most `length` stored bytes without a gap, from `offset` on (counted from the end when negative)."""
    last = (await tables.last_pieces([key])).get(key)
    size = sum(last) if last else 0
    begin = _kept(offset + (size if offset < 0 else shift_of(size)), size, limit)
    if length <= 0 or begin >= size:
        return at_real_place(StoredOutput(begin, b"", size))
    stretches = joined(await tables.pieces(key, begin, min(begin + length, size)), begin, begin + length)
    if not stretches:  # a gap longer than `length`: continue behind it
        begin = await tables.next_start(key, begin)
        stretches = joined(await tables.pieces(key, begin, min(begin + length, size)), begin, begin + length)
    start, data = stretches[0] if stretches else (begin, b"")
    return at_real_place(StoredOutput(start, data, size))


async def read_tails(tables: Tables, lengths: Mapping[Key, int]) -> dict[Key, StoredOutput]:
    """Return the last stored bytes of each output, as many as `lengths` says, or fewer if there is a gap among them."""
    if not lengths:
        return {}
    stored = await tables.tails(lengths)
    tails: dict[Key, StoredOutput] = {}
    for key, length in lengths.items():
        size, pieces = stored.get(key, (0, []))
        stretches = joined(pieces, max(size - length, 0), size)
        start, data = stretches[-1] if stretches else (size, b"")
        tails[key] = at_real_place(StoredOutput(start, data, size))
    return tails


def _gaps(stored: Sequence[Extent], begin: int, end: int) -> list[tuple[int, int]]:
    """Return the parts of [begin, end) that are not stored."""
    gaps: list[tuple[int, int]] = []
    for start, length in stored:
        if start > begin:
            gaps.append((begin, min(start, end)))
        begin = max(begin, start + length)
    if begin < end:
        gaps.append((begin, end))
    return gaps


def _kept(place: int, size: int, limit: int) -> int:
    """Return the place nearest to `place` within the last `limit` of `size` bytes."""
    return min(max(place, size - limit, 0), size)


def joined(pieces: Sequence[Piece], begin: int, end: int) -> list[Piece]:
    """Return the bytes that `pieces` hold of [begin, end), joined where there is no gap."""
    stretches: list[tuple[int, list[bytes]]] = []
    reached: int | None = None
    for first, piece in pieces:
        start, data = max(first, begin), piece[max(begin - first, 0) : max(end - first, 0)]
        if not data:
            continue
        if start == reached:
            stretches[-1][1].append(data)
        else:
            stretches.append((start, [data]))
        reached = start + len(data)
    return [(start, b"".join(parts)) for start, parts in stretches]
