"""Wakes the tasks in this process that stream an execution's output when more of that output has been stored."""

import asyncio
from collections.abc import Callable, Generator
from contextlib import contextmanager

from dkronpy.core.model.runs.execution import ExecutionKey


class OutputFeed:
    """The task that stores output calls `notify`, and tasks that read output use `follow` or `follow_all`."""

    def __init__(self) -> None:
        self._followers: dict[ExecutionKey, set[asyncio.Event]] = {}
        self._listeners: list[Callable[[ExecutionKey], None]] = []

    def notify(self, key: ExecutionKey) -> None:
        """Report that more output of the execution is stored, or that it has ended."""
        for event in self._followers.get(key, ()):
            event.set()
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
        try:
            yield event
        finally:
            followers.discard(event)
            if not followers:
                self._followers.pop(key, None)
