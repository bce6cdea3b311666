"""Limits how much output is on its way to the leader. Whatever the line can't carry yet waits in buffers on the way,
and the requests for a start lease wait behind it."""

import math
from typing import Final

MAX_BYTES: Final = 4_000_000
"""This fills two writes to the history. More would only delay the results that queue behind it on the leader."""
_SLOW_LINE_BYTES: Final = 16_000
_MIN_PART_BYTES: Final = 2000
_QUICK_PART_SECONDS: Final = 0.3
_QUICK_LEASE_SECONDS: Final = 0.2
_SLOW_LEASE_SECONDS: Final = 0.8
"""These times come on top of the line's own latency."""


class OutputWindow:
    """`size` is the number of bytes that may be in flight. It grows while it is the limit and answers are quick, and
    shrinks otherwise. A slow history also delays the answers to parts, so only leases shrink it."""

    def __init__(self) -> None:
        self.size = self._least = MAX_BYTES
        self._latency = math.inf
        """The seconds that the quickest answer of the session has taken."""
        self._was_full = False
        self.is_congested = False
        """Whether the last lease took so long that results should not carry output."""

    def expect_slow_line(self) -> None:
        """Without this call, the size is fixed, because a burst of output first has to make it grow."""
        self.size = self._least = _SLOW_LINE_BYTES

    def reset(self) -> None:
        self._latency = math.inf
        self._resize(0)

    def has_room(self, in_flight: int) -> bool:
        self._was_full |= in_flight >= self.size
        return in_flight < self.size

    def fit_part(self, wanted: int, in_flight: int) -> int:
        """Return how many of the `wanted` bytes the next part may have."""
        room = min(self.size // 2, max(self.size - in_flight, _MIN_PART_BYTES))
        self._was_full |= wanted > room
        return min(wanted, room)

    def on_part_stored(self, size: int, seconds: float) -> None:
        self._latency = min(self._latency, seconds)
        if self._was_full and seconds - self._latency < _QUICK_PART_SECONDS:
            self._resize(self.size + size)

    def on_lease(self, seconds: float) -> None:
        """Note how long the leader's answer to a request for a lease has taken. That comes every second."""
        self._latency = min(self._latency, seconds)
        self.is_congested = seconds - self._latency > _SLOW_LEASE_SECONDS and self._least < MAX_BYTES
        if self.is_congested or not self._was_full:
            self._resize(self.size // 2)
        elif seconds - self._latency < _QUICK_LEASE_SECONDS:
            self._resize(self.size * 2)
        self._was_full = False

    def _resize(self, size: int) -> None:
        self.size = min(max(size, self._least), MAX_BYTES)
