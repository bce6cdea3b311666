"""How a node sends output when the history is slower than its jobs."""

from unittest.mock import Mock

import pytest

from dkronpy.cluster.node.output_window import MAX_BYTES
from dkronpy.cluster.node.reporter import MAX_PARTS_IN_FLIGHT, ExecutionReporter
from dkronpy.core.model.nodes.messages import ExecutionEnded, OutputGrew, OutputPart
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState


class BusyNode:
    """A node on which `count` executions have succeeded, each with an output of `size` bytes."""

    def __init__(self, count, size=10):
        self.size = size
        self.parts = []
        runner = Mock(read=lambda key, offset, limit: (offset, bytes(min(size - offset, limit))))
        self.reporter = ExecutionReporter(self.receive, lambda: True, lambda: runner)
        for number in range(count):
            self.end(f"job{number}")

    def receive(self, message):
        if isinstance(message, OutputPart):
            self.parts.append(message)

    def end(self, job, state=ExecutionState.SUCCESS):
        self.reporter.on_event(
            ExecutionEnded(ExecutionKey(job, 1, 1, "n1"), state, 1, 2, size=self.size, tail_start=self.size)
        )

    def store(self, count):
        for _ in range(count):
            part = self.parts.pop(0)
            self.reporter.on_output_stored(part.key, part.offset + len(part.data))


@pytest.mark.parametrize(("size", "window"), [(10, MAX_PARTS_IN_FLIGHT), (200_000, MAX_BYTES // 200_000)])
def test_a_backlog_is_sent_as_fast_as_it_is_stored(size, window):
    node = BusyNode(200, size)
    for waiting in reversed(range(200 - window)):
        node.store(1)
        assert (len(node.parts), node.parts[-1].waiting) == (window, waiting)
    node.store(window)
    node.reporter.on_results_stored(list(node.reporter.executions))
    assert not node.parts
    assert not node.reporter.executions


def test_a_new_leader_is_not_flooded():
    node = BusyNode(200)
    node.parts.clear()
    node.reporter.resend_results()
    node.reporter.resend_output()
    assert len(node.parts) == MAX_PARTS_IN_FLIGHT
    assert node.parts[0].waiting == 199


def test_live_output_and_failures_take_turns_with_the_backlog():
    node = BusyNode(200)
    for job in ("live", "live2", "failed", "failed2"):
        node.reporter.on_event(OutputGrew(ExecutionKey(job, 1, 1, "n1"), node.size))
    node.end("failed", ExecutionState.FAILED)
    node.end("failed2", ExecutionState.FAILED)
    node.store(7)
    assert [part.key[0] for part in node.parts[-7:]] == [
        "live",
        "failed",
        "job64",
        "live2",
        "failed2",
        "job65",
        "job66",
    ]
