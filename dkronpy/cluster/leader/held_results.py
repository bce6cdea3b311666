"""Holds back the result of an execution until the history has its output, so that a finished run has all of it.

A node sends a result at once, and a long output in parts after it. The leader does the waiting, because it then knows
the result even if the node dies in between."""

import asyncio
from collections.abc import Callable

from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey

MAX_OUTPUT_STALL_SECONDS = 3.0
"""How long a result waits for each part. The history may hang, or an earlier leader may have stored the last part."""


class HeldResults:
    """The results of one session with a node. `deliver` gets each of them when its wait is over."""

    def __init__(self, deliver: Callable[[ExecutionEnded], None]) -> None:
        self._deliver = deliver
        self._stored: dict[ExecutionKey, int] = {}
        """How many bytes the history has of each output that arrives in parts."""
        self._held: dict[ExecutionKey, tuple[ExecutionEnded, asyncio.TimerHandle]] = {}
        self._overtaken: dict[ExecutionKey, int] = {}
        """The size of each output whose result has stopped waiting. Its remaining parts must not be tracked anew."""

    def add(self, result: ExecutionEnded, *, may_wait: bool = True) -> None:
        key = result.key
        if key in self._held:
            self._held.pop(key)[1].cancel()
        lacks_output = not result.tail and self._stored.get(key, 0) < result.size
        if may_wait and lacks_output:
            timer = asyncio.get_running_loop().call_later(MAX_OUTPUT_STALL_SECONDS, self._release, key)
            self._held[key] = result, timer
        else:
            self._stored.pop(key, None)
            if lacks_output:
                self._overtaken[key] = result.size
            self._deliver(result)

    def on_output_received(self, key: ExecutionKey) -> None:
        if key not in self._overtaken:
            self._stored.setdefault(key, 0)

    def on_output_stored(self, key: ExecutionKey, offset: int) -> None:
        if key in self._stored:
            self._stored[key] = offset
            if key in self._held:
                self.add(self._held[key][0])
        elif key in self._overtaken and offset >= self._overtaken[key]:
            del self._overtaken[key]

    def release_all(self) -> None:
        """Stop waiting, because the session has ended."""
        for key in list(self._held):
            self._release(key)

    def _release(self, key: ExecutionKey) -> None:
        self.add(self._held[key][0], may_wait=False)
