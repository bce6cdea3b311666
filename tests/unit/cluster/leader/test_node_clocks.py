"""The leader logs a node's wrong clock once, and corrects the times that the node reports."""

import asyncio
from typing import Any
from unittest.mock import Mock, patch

import pytest

from dkronpy.cluster.leader.sessions import SKEWED_CLOCK_INTERVAL_SECONDS, NodeClocks
from dkronpy.cluster.rpc.channel import ClockOffset
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStarted, ExecutionStatus, Inventory, LeaseRequest
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.values.units import SECOND
from tests.support.virtual_time import on_virtual_clocks

KEY = ExecutionKey("job", 1, 1, "n1")
MINUTE = 60 * SECOND


def test_logs_when_a_clock_becomes_wrong_and_right_again(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    clocks = NodeClocks()
    for ahead in (0, 5 * MINUTE, 5 * MINUTE + 7, -MINUTE, SECOND, 0):
        clocks.record_offset("n1", ClockOffset(ahead, 1000))
    assert [(record.levelname, record.peer) for record in caplog.records] == [("WARNING", "n1"), ("INFO", "n1")]  # type: ignore[attr-defined]
    assert "300 s ahead of" in caplog.messages[0]
    assert clocks.offsets == {"n1": 0.0}


@on_virtual_clocks
async def test_a_wrong_clock_is_compared_again_soon() -> None:
    ahead = {"n1": MINUTE, "n2": 0}
    asked: list[str] = []

    async def measure(*arguments: Any) -> ClockOffset:
        asked.append(arguments[-1].name)
        return ClockOffset(ahead[asked[-1]], 0)

    clocks, nodes = NodeClocks(), [Member(name, name, 1, {}) for name in ahead]
    with patch("dkronpy.cluster.leader.sessions.measure_clock_offset", measure):
        comparing = asyncio.create_task(clocks.run(Mock(), "s1", tuple, lambda: nodes))
        await asyncio.sleep(20)
        assert clocks.offsets == {"n1": 60, "n2": 0}
        ahead["n1"] = 0
        await asyncio.sleep(SKEWED_CLOCK_INTERVAL_SECONDS + 1)
        comparing.cancel()
    assert clocks.offsets == {"n1": 0, "n2": 0}
    assert clocks.correct_times("n1", ExecutionStarted(KEY, 5)) == ExecutionStarted(KEY, 5)
    assert asked.count("n2") == 1


def test_ignores_slow_answers() -> None:
    clocks = NodeClocks()
    clocks.record_offset("n1", ClockOffset(4 * SECOND, 3 * SECOND))
    assert clocks.correct_times("n1", ExecutionStarted(KEY, 5)) == ExecutionStarted(KEY, 5)


def test_times_are_corrected() -> None:
    clocks = NodeClocks()
    clocks.record_offset("n1", ClockOffset(-MINUTE, 0))
    ended = ExecutionEnded(KEY, ExecutionState.SUCCESS, 5, 7, 0)
    right = ExecutionEnded(KEY, ExecutionState.SUCCESS, 5 + MINUTE, 7 + MINUTE, 0)
    assert clocks.correct_times("n1", ended) == right
    assert clocks.correct_times("n2", ended) == ended
    assert clocks.correct_times("n1", ExecutionStarted(KEY, 5)) == ExecutionStarted(KEY, 5 + MINUTE)
    assert clocks.correct_times("n1", LeaseRequest(5)) == LeaseRequest(5)
    inventory = Inventory("spool", (ExecutionStatus(KEY, 5, 0), ExecutionStatus(KEY, None, 0, ended)))
    assert clocks.correct_times("n1", inventory) == Inventory(
        "spool", (ExecutionStatus(KEY, 5 + MINUTE, 0), ExecutionStatus(KEY, None, 0, right))
    )
