"""Wakes the tasks in this process that stream an execution's output when more of that output has been stored."""

import asyncio
import logging
from collections.abc import Callable, Generator
from contextlib import contextmanager

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.storage.history.contract import History, HistoryError

log = logging.getLogger(__name__)

POLL_INTERVAL_SECONDS = 0.25


class OutputFeed:
    """The task that stores output calls `notify`, and tasks that read output use `follow` or `follow_all`."""

    def __init__(self) -> None:
        self._followers: dict[ExecutionKey, set[asyncio.Event]] = {}
        self._listeners: list[Callable[[ExecutionKey], None]] = []
        self._is_followed = asyncio.Event()

    async def poll(self, history: History) -> None:
        """Notice the output that other servers write to a shared history, until cancelled. One read serves all
        followers, and there is none without them."""
        sizes: dict[ExecutionKey, int] = {}
        while True:
            await self._is_followed.wait()
            try:
                tails = await history.read_tails([*self._followers], tail=1)
            except HistoryError as error:  # The followers' own reads report it.
                log.debug("can't look for new output: %s", error)
            else:
                for key, tail in tails.items():
                    if tail.size != sizes.get(key, 0):
                        self._wake_followers(key)
                sizes = {key: tail.size for key, tail in tails.items()}
            await asyncio.sleep(POLL_INTERVAL_SECONDS)

    def _wake_followers(self, key: ExecutionKey) -> None:
        for event in self._followers.get(key, ()):
            event.set()

    def notify(self, key: ExecutionKey) -> None:
        """Report that more output of the execution is stored, or that it has ended."""
        self._wake_followers(key)
        for listener in self._listeners:
            listener(key)

    @contextmanager
    def follow_all(self, listener: Callable[[ExecutionKey], None]) -> Generator[None]:
        """Call `listener` whenever any execution's output grows."""
        self._listeners.append(listener)
        try:
            yield
        finally:
            self._listeners.remove(listener)

    @contextmanager
    def follow(self, key: ExecutionKey) -> Generator[asyncio.Event]:
        """Yield an event that is set whenever the execution's output grows. Clear it before each read."""
        event = asyncio.Event()
        followers = self._followers.setdefault(key, set())
        followers.add(event)
        self._is_followed.set()
        try:
            yield event
        finally:
            followers.discard(event)
            if not followers:
                self._followers.pop(key, None)
            if not self._followers:
                self._is_followed.clear()
