"""Does long computations in short turns, so that other tasks go on."""

from __future__ import annotations

import asyncio
import time
from typing import Final, TypeVar

from dkronpy.util.work import Work

_TURN: Final = 0.003
"""How many seconds to work before other tasks get a turn."""
_Result = TypeVar("_Result")


class Turns:
    """Requests that share this take turns, so many of them delay other tasks no more than one does."""

    def __init__(self) -> None:
        self._turn = asyncio.Lock()

    async def done(self, work: Work[_Result]) -> _Result:
        while True:
            async with self._turn:
                until = time.monotonic() + _TURN
                try:
                    while time.monotonic() < until:
                        next(work)
                except StopIteration as done:
                    return done.value
                await asyncio.sleep(0)
