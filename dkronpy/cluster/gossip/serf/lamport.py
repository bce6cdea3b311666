"""Lamport time."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import Final, Generic, TypeVar

# ---- Lamport clocks, which order events without real time.

_FARTHEST: Final = 1 << 62


class LamportClock:
    """`time` is the time of this node's next event."""

    def __init__(self, time: int = 1) -> None:
        self.time = time

    def increment(self) -> int:
        """Return the time for a new event of this node, and advance the clock."""
        time = self.time
        self.time += 1
        return time

    def witness(self, time: int) -> None:
        """Advance the clock past the time of an event from another node. Ignores times that no clock can reach.
        Otherwise one bad message could set all clocks to their maximum."""
        if time < _FARTHEST:
            self.time = max(self.time, time + 1)


# ---- Remembers recent events and queries by Lamport time, so that each is handled only once.

KEPT: Final = 512
"""How many Lamport times are remembered. Older items are ignored."""
MAX_ITEMS: Final = 64
"""The most items of one Lamport time. There are several if nodes act at the same time."""

T = TypeVar("T", bound=Hashable)


class Recent(Generic[T]):
    """The items of the last KEPT Lamport times. Items older than `least` are ignored too."""

    def __init__(self, least: int) -> None:
        self.least = least
        self._times: dict[int, tuple[int, dict[T, None]]] = {}

    def add(self, ltime: int, item: T, clock: int) -> bool:
        """Add an item. Returns whether it is new. `clock` is the current Lamport time."""
        if ltime < self.least or ltime + KEPT < clock:
            return False
        place = ltime % KEPT
        seen, items = self._times.get(place, (-1, {}))
        if seen != ltime:
            if seen > ltime:
                return False
            items = dict[T, None]()
            self._times[place] = ltime, items
        if item in items or len(items) >= MAX_ITEMS:
            return False
        items[item] = None
        return True

    def __iter__(self) -> Iterator[tuple[int, tuple[T, ...]]]:
        return ((ltime, tuple(items)) for ltime, items in self._times.values())
