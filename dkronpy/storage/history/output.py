"""Stores and reads the output of executions for all history backends. Output arrives in chunks that may repeat, overlap
or leave gaps. Of a long output, only the *head* (see `head_bytes`) and the last `limit` bytes are kept."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES, head_bytes
from dkronpy.core.model.runs.execution import ExecutionKey, OutputChunk
from dkronpy.core.model.runs.files import is_archive_key
from dkronpy.storage.history.contract import OutputLimit, StoredOutput
from dkronpy.storage.history.tables import Piece, Tables

# ---- An output as a single value, as the key-value store keeps it.

OutputSegments = Sequence[tuple[int, bytes]]
"""The contiguous parts of an output as (offset, bytes), in order. They neither overlap nor touch."""

REPLACEMENT_SHIFT_BYTES: Final = 1 << 50
"""The text that replaces an output is stored this many bytes after the output's end. All other bytes are then so far
from the end that every write drops them."""
MAX_OUTPUT_LIMIT_BYTES: Final = REPLACEMENT_SHIFT_BYTES // 2
"""The highest output limit. No real output reaches it, but replaced bytes are further from the end than this."""


def replacement_shift(size: int) -> int:
    """Return how far an output's stored offsets are shifted by a replacement. `size` is the end of the stored bytes."""
    return REPLACEMENT_SHIFT_BYTES if size > REPLACEMENT_SHIFT_BYTES else 0


def remove_shift(output: StoredOutput) -> StoredOutput:
    """Return an output with the offsets that readers expect, without the shift of a replacement."""
    shift = replacement_shift(output.size)
    return StoredOutput(max(output.start - shift, 0), output.data, output.size - shift) if shift else output


def end_offset(segments: OutputSegments) -> int:
    return segments[-1][0] + len(segments[-1][1]) if segments else 0


def _find_cut(size: int, limit: int) -> tuple[int, int]:
    """Return the range [begin, end) that is not kept of an output of `size` bytes. It may be empty."""
    begin = 0 if replacement_shift(size) else head_bytes(limit)
    return begin, max(size - limit, begin)


def _keep(pieces: Sequence[Piece], size: int, limit: int) -> list[Piece]:
    """Return what is kept of these pieces of an output of `size` bytes, joined where there is no gap."""
    begin, end = _find_cut(size, limit)
    if begin == end:
        return join_pieces(pieces, 0, size)
    return join_pieces(pieces, 0, begin) + join_pieces(pieces, end, size)


def with_chunk(segments: OutputSegments, offset: int, data: bytes, limit: int) -> OutputSegments:
    """Return `segments` with `data` added, cut to what is kept. Stored bytes don't change."""
    if not data:
        return segments
    if not segments and len(data) <= limit:
        return [(offset, data)]
    gaps = _find_gaps([(start, len(piece)) for start, piece in segments], offset, offset + len(data))
    pieces = sorted([*segments, *((begin, data[begin - offset : end - offset]) for begin, end in gaps)])
    return _keep(pieces, end_offset(pieces), limit)


def read_segments(segments: OutputSegments, offset: int, length: int, limit: int) -> StoredOutput:
    """Return up to `length` contiguous kept bytes from `offset` on. A negative offset counts from the end."""
    size = end_offset(segments)
    begin = _resolve_offset(offset, size, limit)
    if length > 0:
        for start, piece in _keep(segments, size, limit):
            if start + len(piece) > begin:
                position = max(start, begin)
                return remove_shift(StoredOutput(position, piece[position - start :][:length], size))
    return remove_shift(StoredOutput(begin, b"", size))


def read_segments_tail(segments: OutputSegments, length: int, limit: int) -> StoredOutput:
    """Return the last `length` bytes, at most `limit`, or fewer if there is a gap among them."""
    size = end_offset(segments)
    if not segments:
        return StoredOutput(0, b"", 0)
    start = max(segments[-1][0], size - min(length, limit))
    return remove_shift(StoredOutput(start, segments[-1][1][start - segments[-1][0] :], size))


# ---- An output in a database, where it is stored as rows, called pieces, that do not overlap.

_MAX_PIECE_BYTES = MAX_HEAD_BYTES
"""A piece that begins in the head is never deleted, and SQLite reads whole pieces when it looks up their neighbours."""
_MAX_APPENDED_PIECE_BYTES = 16_384
"""Chunks are appended to the last piece up to this size. That keeps the rows few, and the rewrite of a row cheap."""


def limit_of(key: ExecutionKey, limit: OutputLimit) -> int:
    """Return how many last bytes are kept under a key. An archive of files is never cut."""
    return MAX_OUTPUT_LIMIT_BYTES if is_archive_key(key) else limit(key.job)


async def store_chunks(tables: Tables, chunks: Sequence[OutputChunk], limit: OutputLimit) -> None:
    """Add chunks without changing stored bytes, and delete the pieces that `limit(job)` doesn't keep."""
    outputs: dict[ExecutionKey, OutputSegments] = {}
    for chunk in chunks:
        key = chunk.key
        if chunk.data:
            outputs[key] = with_chunk(outputs.get(key, ()), chunk.offset, chunk.data, limit_of(key, limit))
    # An output that starts here at offset 0 is probably new.
    first = [
        (key, *piece)
        for key, segments in outputs.items()
        if not segments[0][0]
        for piece in _split_into_pieces(segments)
    ]
    for key in await tables.begin_outputs(first) if first else ():
        del outputs[key]
    if not outputs:
        return
    last = await tables.last_extents(outputs)
    new: list[tuple[ExecutionKey, int, bytes]] = []
    cuts: dict[ExecutionKey, tuple[int, int]] = {}
    for key, segments in outputs.items():
        tail = last.get(key)
        size = tail.end if tail else 0
        new_size = max(size, end_offset(segments))
        for start, kept_data in _split_into_pieces(_keep(segments, new_size, limit_of(key, limit))):
            if tail and start == size and tail.length + len(kept_data) <= _MAX_APPENDED_PIECE_BYTES:
                await tables.append(key, tail.start, kept_data)
            elif start >= size:
                new.append((key, start, kept_data))
            else:
                end = start + len(kept_data)
                gaps = _find_gaps(await tables.extents(key, start, end), start, end)
                new += [(key, begin, kept_data[begin - start : stop - start]) for begin, stop in gaps]
        cuts[key] = _find_cut(new_size, limit_of(key, limit))
    if new:
        await tables.insert_pieces(new)
    for key, (begin, end) in cuts.items():
        if begin < end:
            await tables.trim(key, begin, end)


def _split_into_pieces(segments: OutputSegments) -> Iterator[Piece]:
    for start, data in segments:
        for position in range(0, len(data), _MAX_PIECE_BYTES):
            yield start + position, data[position : position + _MAX_PIECE_BYTES]


async def replace_output(tables: Tables, key: ExecutionKey, text: bytes, size: int) -> None:
    """Replace an output as `History.replace_output` describes."""
    last = (await tables.last_extents([key])).get(key)
    # The second size means that an earlier call has inserted the text. It may have been interrupted before the trim.
    if last is None or last.end not in (size, REPLACEMENT_SHIFT_BYTES + size + len(text)):
        return
    if last.end == size:
        await tables.insert_pieces([(key, REPLACEMENT_SHIFT_BYTES + size, text)])
    await tables.trim(key, 0, REPLACEMENT_SHIFT_BYTES)


async def read_output(tables: Tables, key: ExecutionKey, offset: int, length: int, limit: int) -> StoredOutput:
    """Return at most `length` stored bytes without a gap, from `offset` on (counted from the end when negative)."""
    last = (await tables.last_extents([key])).get(key)
    size = last.end if last else 0
    begin = _resolve_offset(offset, size, limit)
    if length <= 0 or begin >= size:
        return remove_shift(StoredOutput(begin, b"", size))
    cut_begin, cut_end = _find_cut(size, limit)
    if begin < cut_begin < cut_end:
        if head := join_pieces(await tables.pieces(key, begin, cut_begin), begin, cut_begin):
            return StoredOutput(head[0][0], head[0][1][:length], size)
        begin = cut_end
    segments = join_pieces(await tables.pieces(key, begin, min(begin + length, size)), begin, begin + length)
    if not segments:  # a gap longer than `length`: continue behind it
        begin = await tables.next_start(key, begin)
        segments = join_pieces(await tables.pieces(key, begin, min(begin + length, size)), begin, begin + length)
    start, data = segments[0] if segments else (begin, b"")
    return remove_shift(StoredOutput(start, data, size))


async def read_archive_range(tables: Tables, key: ExecutionKey, offset: int, length: int) -> StoredOutput:
    """Like `read_output`, for an archive. Its pieces may be under several keys, where they may overlap."""
    lasts = await tables.last_extents(await tables.locate([key]))
    size = max((last.end for last in lasts.values()), default=0)
    if replacement_shift(size):  # It has been dropped.
        return StoredOutput(0, b"", 0)
    pieces = sorted([piece for stored in lasts for piece in await tables.pieces(stored, offset, offset + length)])
    return StoredOutput(*next(iter(join_pieces(pieces, offset, offset + length)), (offset, b"")), size)


async def read_tails(tables: Tables, lengths: Mapping[ExecutionKey, int]) -> dict[ExecutionKey, StoredOutput]:
    """Return the last stored bytes of each output, as many as `lengths` says, or fewer if there is a gap among them."""
    if not lengths:
        return {}
    stored = await tables.read_tails(lengths)
    tails: dict[ExecutionKey, StoredOutput] = {}
    for key, length in lengths.items():
        size, pieces = stored.get(key, (0, []))
        segments = join_pieces(pieces, max(size - length, 0), size)
        start, data = segments[-1] if segments else (size, b"")
        tails[key] = remove_shift(StoredOutput(start, data, size))
    return tails


def _find_gaps(stored: Sequence[tuple[int, int]], begin: int, end: int) -> list[tuple[int, int]]:
    """Return the ranges of [begin, end) that are not covered by `stored`, a sorted list of (offset, length)."""
    gaps: list[tuple[int, int]] = []
    for start, length in stored:
        if begin < min(start, end):
            gaps.append((begin, min(start, end)))
        begin = max(begin, start + length)
    if begin < end:
        gaps.append((begin, end))
    return gaps


def _resolve_offset(offset: int, size: int, limit: int) -> int:
    """Convert a reader's offset into the next offset that is kept. A negative one stays in the last `limit` bytes."""
    if offset < 0:
        return max(size + offset, size - limit, 0)
    offset = min(offset + replacement_shift(size), size)
    cut_begin, cut_end = _find_cut(size, limit)
    return cut_end if cut_begin <= offset < cut_end else offset


def join_pieces(pieces: Sequence[Piece], begin: int, end: int) -> list[Piece]:
    """Return the bytes that `pieces` hold of [begin, end), joined where there is no gap."""
    segments: list[tuple[int, list[bytes]]] = []
    previous_end: int | None = None
    for first, piece in pieces:
        start = max(first, begin, previous_end or 0)
        data = piece[start - first : max(end - first, 0)]
        if not data:
            continue
        if start == previous_end:
            segments[-1][1].append(data)
        else:
            segments.append((start, [data]))
        previous_end = start + len(data)
    return [(start, b"".join(parts)) for start, parts in segments]
