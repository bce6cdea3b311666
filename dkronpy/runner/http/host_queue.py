"""Decides when a call to a host may begin. Each call in flight takes a connection."""

import asyncio
from collections import OrderedDict
from typing import Final

UNTHROTTLED_CALLS: Final = 64
"""This many calls may be in flight before further ones wait for their connections."""
_INTERVAL_SECONDS: Final = 0.05
_MIN_STARTS_PER_INTERVAL: Final = 100


class HostQueue:
    """The calls to one host. They begin in the order in which they came, each once fewer calls than its `limit` are in
    flight.

    Below that limit, a burst is throttled, so that a fast host needs few connections: a waiting call begins when
    another one ends. If that moves the queue too slowly, more calls begin, so a slow host delays none of them much."""

    def __init__(self) -> None:
        self._in_flight = 0
        self._waiting = OrderedDict[asyncio.Future[None], int]()
        """The limit of each waiting call."""
        self._starts_in_interval = 0
        self._throttle_timer: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        """Return how many calls are in flight or waiting."""
        return self._in_flight + len(self._waiting)

    async def enter(self, limit: int) -> None:
        """Wait until the call may begin. Unless this is cancelled, call `leave` at its end."""
        if not self._waiting and self._in_flight < min(limit, UNTHROTTLED_CALLS):
            self._in_flight += 1
            return
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = limit
        self._admit(0)
        try:
            await turn
        except asyncio.CancelledError:
            if turn.cancelled():
                self._waiting.pop(turn, None)
                self._admit(0)  # The next call may have a higher limit.
            else:
                self.leave()
            raise

    def leave(self) -> None:
        self._in_flight -= 1
        # Replacing every call would keep thousands in flight after a host has recovered, and stall the event loop.
        self._admit(1 if self._starts_in_interval < _MIN_STARTS_PER_INTERVAL else 0)

    def _admit(self, extra_calls: int) -> None:
        """Let waiting calls begin. Beyond `UNTHROTTLED_CALLS` in flight, only `extra_calls` may."""
        while self._waiting:
            turn, limit = next(iter(self._waiting.items()))
            if self._in_flight >= limit:
                return
            if self._in_flight >= UNTHROTTLED_CALLS and extra_calls <= 0:
                if self._throttle_timer is None:
                    self._starts_in_interval = 0
                    self._throttle_timer = turn.get_loop().call_later(_INTERVAL_SECONDS, self._begin_interval)
                return
            del self._waiting[turn]
            if not turn.cancelled():
                turn.set_result(None)
                self._in_flight += 1
                self._starts_in_interval += 1
                extra_calls -= 1

    def _begin_interval(self) -> None:
        self._throttle_timer = None
        self._admit(_MIN_STARTS_PER_INTERVAL - self._starts_in_interval)
