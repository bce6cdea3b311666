"""Runs long computations on the event loop in short slices, so that other tasks are not blocked."""

from __future__ import annotations

import asyncio
import time
from typing import Final, TypeVar

from dkronpy.util.work import IncrementalWork

_SLICE_SECONDS: Final = 0.003
_Result = TypeVar("_Result")


class TimeSlicer:
    """Requests that share a slicer take turns, so many requests delay other tasks no more than one does."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()

    async def run(self, work: IncrementalWork[_Result]) -> _Result:
        """Run a generator, which yields wherever it may be interrupted, and return its result."""
        while True:
            async with self._lock:
                until = time.monotonic() + _SLICE_SECONDS
                try:
                    while time.monotonic() < until:
                        next(work)
                except StopIteration as done:
                    return done.value
                await asyncio.sleep(0)
