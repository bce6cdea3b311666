"""A node does not send output that the history would drop at once."""

from unittest.mock import Mock

import pytest

from dkronpy.cluster.node import reporter
from dkronpy.core.model.nodes.messages import ExecutionEnded, OutputGrew, OutputPart
from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from tests.support.waiting import eventually

KEY = ExecutionKey("talk", 1, 1, "n1")
LIMIT = 250_000
HEAD = 0, MAX_HEAD_BYTES


class TalkativeNode:
    def __init__(self, limit=LIMIT):
        self.limit = limit
        self.size = 0
        self.ranges = []
        runner = Mock(read=lambda key, offset, length: (offset, bytes(min(self.size - offset, length))))
        self.reporter = reporter.ExecutionReporter(self.receive, lambda: True, lambda: runner)

    def receive(self, message):
        if isinstance(message, OutputPart):
            self.ranges.append((message.offset, message.offset + len(message.data)))

    def grow(self, size, *, ends=False):
        """Print up to this size, and store all that the node then sends."""
        self.size = size
        count = len(self.ranges)
        ended = ExecutionEnded(KEY, ExecutionState.SUCCESS, 1, 2, size=size, tail_start=size)
        self.reporter.on_event(ended if ends else OutputGrew(KEY, size))
        while count < len(self.ranges):
            count += 1
            self.reporter.on_output_stored(KEY, self.ranges[count - 1][1], self.limit)


def test_of_an_ended_output_only_the_head_and_the_end_are_sent():
    node = TalkativeNode()
    node.grow(9_000_000, ends=True)
    assert node.ranges == [HEAD, (9_000_000 - LIMIT, 9_000_000)]
    node.reporter.on_results_stored([KEY])
    assert not node.reporter.executions


@pytest.mark.parametrize("limit", [0, 9_000_000])
def test_what_the_leader_needs_is_sent_whole(limit):
    node = TalkativeNode(limit)
    node.grow(9_000_000, ends=True)
    assert sum(end - start for start, end in node.ranges) == 9_000_000


async def test_a_running_job_skips_ahead_once_in_a_while_and_at_its_end(monkeypatch):
    monkeypatch.setattr(reporter, "SKIP_INTERVAL_SECONDS", 0.001)
    node = TalkativeNode()
    for size in (1_000_000, 2_000_000, 3_000_000):
        node.grow(size)
    assert node.ranges == [HEAD, (750_000, 1_000_000)]
    await eventually(lambda: node.ranges[2:] == [(2_750_000, 3_000_000)])
    node.reporter.on_output_stored(KEY, 3_000_000, LIMIT)
    node.grow(3_100_000)
    node.grow(4_000_000, ends=True)
    assert node.ranges[3:] == [(3_000_000, 3_100_000), (3_750_000, 4_000_000)]
