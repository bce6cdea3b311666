"""Keeps requests from holding up the scheduler on the event loop, by pausing them after a slow step."""

import asyncio
import time
import types
from collections.abc import Awaitable, Generator
from typing import Any, Final

_SLOW_STEP_SECONDS: Final = 0.01
_MAX_PAUSE_SECONDS: Final = 0.1


class LoopBackpressure:
    """Pauses all requests that share it after one of them has kept the loop busy for long, between two `await`s.

    The scheduler needs several turns of the loop to start a run. Without pauses, each of these turns would also run a
    slow step of every waiting request, so their delays would add up."""

    def __init__(self) -> None:
        self._open = asyncio.Event()
        self._open.set()

    @types.coroutine
    def run[Result](self, work: Awaitable[Result]) -> Generator[Any, None, Result]:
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
