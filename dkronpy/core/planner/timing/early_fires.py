"""Early fires are decided although they lie ahead of the cursor: the leader's clock was ahead, or they have overtaken
other fires while the cluster was behind.

They are stored packed: a day of a job that runs every second takes about a kilobyte."""

import functools
import struct
import zlib
from array import array
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise
from typing import Final

from dkronpy.core.model.job_state import JobState
from dkronpy.core.values.units import TimeNs

_MAX_SHORT_PACK_BYTES: Final = 100


def pack_fires(fires: Iterable[TimeNs]) -> bytes:
    """Pack the distinct times. The gaps between them repeat, so they compress well."""
    ordered = sorted(set(fires))
    gaps = [time - before for before, time in pairwise([0, *ordered])]
    return zlib.compress(struct.pack(f"<{len(gaps)}q", *gaps), 9) if gaps else b""


def unpack_fires(packed: bytes) -> Sequence[TimeNs]:
    """Return the times, oldest first."""
    return _unpack_short(packed) if len(packed) <= _MAX_SHORT_PACK_BYTES else _unpack_long(packed)


def _unpack(packed: bytes) -> Sequence[TimeNs]:
    data = zlib.decompress(packed) if packed else b""
    return array("q", accumulate(struct.unpack(f"<{len(data) // 8}q", data)))


_unpack_short: Final = functools.lru_cache(maxsize=1024)(_unpack)
# While the cursor waits for hours, each fire leaves a longer list behind, and a day's list may take 700 kB.
_unpack_long: Final = functools.lru_cache(maxsize=64)(_unpack)


def early_fires(state: JobState) -> Sequence[TimeNs]:
    """Return the job's early fires, oldest first."""
    return () if state.early is None else unpack_fires(state.early.fires)


def contains_fire(fires: Sequence[TimeNs], fire: TimeNs) -> bool:
    """Return whether the sorted `fires` include this fire."""
    index = bisect_left(fires, fire)
    return index < len(fires) and fires[index] == fire
