"""Output fills a line, but never so far that the start lease expires."""

import heapq
from itertools import count
from unittest.mock import Mock

import pytest

from dkronpy.cluster.node import reporter
from dkronpy.core.model.nodes.messages import START_LEASE_NS, OutputGrew
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.values.units import SECOND

SECONDS = 40


@pytest.mark.parametrize(
    ("rate", "latency", "history"),
    [(32_000, 0.05, 0.01), (125_000, 0.02, 0.01), (1e6, 0.6, 0.01), (5e6, 0.001, 0.01), (1e6, 0.001, 0.6)],
)
@pytest.mark.parametrize("jobs", ["a", "abcd"])
def test_talkative_jobs_leave_room_for_leases(monkeypatch, jobs, rate, latency, history) -> None:
    """The line carries `rate` bytes a second, in order. `latency` and `history` are the seconds that answers take."""
    now = free_at = 0.0
    events, order, lease_delays, stored = [], count(), [], []

    def send(size: int, extra: float, on_answer) -> None:
        nonlocal free_at
        free_at = max(free_at, now) + size / rate
        heapq.heappush(events, (free_at + latency + extra, next(order), on_answer))

    def send_part(part) -> None:
        def answer() -> None:
            stored.append(len(part.data))
            node.on_output_stored(part.key, part.offset + len(part.data))

        send(len(part.data), history, answer)

    def ask_for_lease() -> None:
        def answer(asked_at: float = now) -> None:
            lease_delays.append(now - asked_at)
            node.window.on_lease(now - asked_at)

        send(20, 0, answer)

    monkeypatch.setattr(reporter, "time", Mock(monotonic=lambda: now))
    runner = Mock(read=lambda _key, offset, limit: (offset, range(limit)))
    node = reporter.ExecutionReporter(send_part, lambda: True, lambda: runner)
    node.window.expect_slow_line()
    for second in range(SECONDS):
        heapq.heappush(events, (second, next(order), ask_for_lease))
    for job in jobs:
        node.on_event(OutputGrew(ExecutionKey(job, 1, 1, "shop"), 1 << 40))
    while now < SECONDS:
        now, _, event = heapq.heappop(events)
        event()
    assert max(lease_delays) + 1 < START_LEASE_NS / SECOND
    without_window = len(jobs) * reporter.OUTPUT_PART_BYTES / (latency + history)
    assert sum(stored) / SECONDS > 0.5 * min(rate, without_window)
