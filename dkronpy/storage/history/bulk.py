"""Deletes and moves outputs and archives in steps, each of which is small enough for one transaction. A database needs
room on its disk for a whole transaction, and other writes wait for it.

The keys are those under which pieces are stored, see `Tables.locate`."""

from collections.abc import Collection

from dkronpy.core.model.runs.execution import ExecutionKey, OutputChunk
from dkronpy.storage.history.output import MAX_OUTPUT_LIMIT_BYTES, replacement_shift, store_chunks
from dkronpy.storage.history.tables import Tables

MOVED_BYTES_PER_STEP = 2 << 20
DELETED_BYTES_PER_STEP = 16 << 20
"""A deletion only writes a small part of this."""

type _Range = tuple[ExecutionKey, int, int]


async def delete_some(keys: Collection[ExecutionKey], tables: Tables) -> bool:
    """Delete a part of these outputs if they are too large for one step, and return whether they were."""
    ranges = await _plan_step(tables, keys, DELETED_BYTES_PER_STEP)
    for key, begin, end in ranges:
        await tables.trim(key, begin, end)
    return bool(ranges)


async def move_some(keys: Collection[ExecutionKey], job: str, tables: Tables) -> bool:
    """Give a part of these outputs to a job if they are too large for one step, and return whether they were."""
    ranges = await _plan_step(tables, keys, MOVED_BYTES_PER_STEP)
    for key, begin, end in ranges:
        await _move_range(tables, key, job, begin, end)
    return bool(ranges)


async def move_all(keys: Collection[ExecutionKey], job: str, tables: Tables) -> None:
    for key, last in (await tables.last_extents(keys)).items():
        await _move_range(tables, key, job, 0, last.end)


async def _plan_step(tables: Tables, keys: Collection[ExecutionKey], room: int) -> list[_Range]:
    """Return ranges at the ends of the outputs that hold about `room` bytes, or none if all outputs fit into that."""
    stored = await tables.last_extents(keys) if keys else {}
    lasts = {key: last for key, last in stored.items() if not replacement_shift(last.end)}  # Replacements are short.
    if sum(last.end for last in lasts.values()) <= room:
        return []
    ranges: list[_Range] = []
    for key, last in lasts.items():
        if room > 0:
            ranges.append((key, max(min(last.start, last.end - room), 0), last.end))
            room -= last.end
    return ranges


async def _move_range(tables: Tables, key: ExecutionKey, job: str, begin: int, end: int) -> None:
    """Move the pieces that overlap [begin, end). Bytes that the job already has there stay."""
    begin = (await tables.extents(key, begin, end))[0].start
    target = key.with_job(job)
    is_free = all(extent.end <= begin for extent in await tables.extents(target, begin, end))
    if not (is_free and await tables.rekey(key, job, begin, end)):
        chunks = [OutputChunk(*target, *piece) for piece in await tables.pieces(key, begin, end)]
        await store_chunks(tables, chunks, lambda _: MAX_OUTPUT_LIMIT_BYTES)
        await tables.trim(key, begin, end)
