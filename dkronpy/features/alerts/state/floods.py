"""Combines news that arrives one by one, after the first few have gone out at once.

In a large outage, separate messages would bury a channel, or use up its hourly limit in the first second."""

from collections import deque
from collections.abc import Iterable
from typing import Final

from dkronpy.core.values.units import MINUTE, DurationNs, TimeNs
from dkronpy.features.alerts.model.notification import Notification

FLOOD_THRESHOLD: Final = 3
FORWARDING_WINDOW_NS: Final = 5 * MINUTE
FORWARDING_INTERVAL_NS: Final = MINUTE


class BatchThrottle:
    """Spaces the batches that alarms and timers start. For example, each job reaches `notify.after` at its own time."""

    def __init__(self, interval: DurationNs) -> None:
        self._interval = interval
        self._starts = deque[TimeNs](maxlen=FLOOD_THRESHOLD)
        self.not_before: TimeNs = 0

    def record_batch(self, due: TimeNs, now: TimeNs) -> None:
        """Record that a batch begins. A flood lasts until a whole interval passes in which nothing becomes due."""
        self._starts.append(now)
        flood_begins = len(self._starts) == FLOOD_THRESHOLD and now - self._starts[0] < self._interval
        flood_continues = due <= self.not_before and now < self.not_before + self._interval
        self.not_before = now + self._interval if flood_begins or flood_continues else 0


def forwarding_deadline(earlier: Iterable[Notification], now: TimeNs) -> TimeNs:
    """Return when a default channel may get its next forwarded message, or 0 for at once. `earlier` has the messages
    that were already forwarded to it."""
    times = (max(one.made, 0 if one.error else one.not_before) for one in earlier)  # Retries don't count.
    recent = [time for time in times if now - FORWARDING_WINDOW_NS < time <= now]
    deadline = max(recent) + FORWARDING_INTERVAL_NS if len(recent) >= FLOOD_THRESHOLD else 0
    return deadline if deadline > now else 0
