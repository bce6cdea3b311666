"""Keeps requests from holding up the scheduler on the event loop: long work runs in slices, and slow requests pause."""

from __future__ import annotations

import asyncio
import time
import types
from collections.abc import Awaitable, Generator
from typing import Any, Final, TypeVar

from dkronpy.util.work import IncrementalWork

SLICE_SECONDS: Final = 0.003
_SLOW_STEP_SECONDS: Final = 0.01
_MAX_PAUSE_SECONDS: Final = 0.1
_Result = TypeVar("_Result")


class TimeSlicer:
    """Requests that share a slicer take turns, so many requests delay other tasks no more than one does."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()

    async def run(self, work: IncrementalWork[_Result]) -> _Result:
        """Run a generator, which yields wherever it may be interrupted, and return its result."""
        while True:
            async with self._lock:
                until = time.monotonic() + SLICE_SECONDS
                try:
                    while time.monotonic() < until:
                        next(work)
                except StopIteration as done:
                    return done.value
                await asyncio.sleep(0)


class Pacer:
    """Pauses all requests that share it after one of them has kept the loop busy for long, between two `await`s.

    The scheduler needs several turns of the loop to start a run. Without pauses, each of these turns would also run a
    slow step of every waiting request, so their delays would add up."""

    def __init__(self) -> None:
        self._open = asyncio.Event()
        self._open.set()

    @types.coroutine
    def run(self, work: Awaitable[_Result]) -> Generator[Any, None, _Result]:
        """Await the work, but begin no step of it during a pause. An error, such as a cancellation, doesn't wait."""
        steps = work.__await__()
        error: BaseException | None = None
        while True:
            try:
                while error is None and not self._open.is_set():
                    yield from self._open.wait().__await__()
            except asyncio.CancelledError as cancellation:
                error = cancellation
            begun = time.monotonic()
            try:
                awaited = next(steps) if error is None else steps.throw(error)
            except StopIteration as done:
                return done.value
            finally:
                error = None
                self._pause_after(time.monotonic() - begun)
            try:
                yield awaited
            except BaseException as raised:  # noqa: BLE001 -- raised again in the work
                error = raised

    def _pause_after(self, seconds: float) -> None:
        if seconds > _SLOW_STEP_SECONDS:
            self._open.clear()
            asyncio.get_running_loop().call_later(min(seconds / 2, _MAX_PAUSE_SECONDS), self._open.set)
