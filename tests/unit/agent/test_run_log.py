"""What QUIT logs."""

import logging
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from dkronpy.agent import run_log
from dkronpy.agent.run_log import log_node
from dkronpy.agent.server.run_log import log_cluster
from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.messages import ExecutionStatus
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, ReasonDetails, Trigger
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.support.agents.api_node import ApiNode, api_node

NOW = 1_795_000_000_000_000_000
"""2026-11-18T11:06:40Z, in ns."""


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[ApiNode]:
    async with api_node(tmp_path) as node:
        node.now = NOW
        yield node


@pytest.fixture
def logged(caplog: pytest.LogCaptureFixture) -> pytest.LogCaptureFixture:
    caplog.set_level(logging.INFO, "dkronpy.agent")
    return caplog


def lines(logged: pytest.LogCaptureFixture) -> list[str]:
    """Return the messages with the jobs that they are about."""
    return [" ".join(filter(None, (vars(found).get("job"), found.getMessage()))) for found in logged.records]


async def log(node: ApiNode) -> None:
    await log_cluster(node.mirror, JobJsonCache(node.mirror, lambda: NOW), NOW)


async def test_the_log_has_runs_in_flight_waiting_ones_and_those_to_come(
    node: ApiNode, logged: pytest.LogCaptureFixture
) -> None:
    for name, schedule in (("hourly", "@every 1h"), ("often", "@every 10s"), ("by-hand", "@manually")):
        await node.catalog.jobs.put(Job(name, 0, schedule=schedule, concurrency_groups=("db",)), by="test")
    await node.catalog.groups.define("db", 2, "", by="test")
    before = NOW - 90 * SECOND
    for number in (1, 2):
        places = {"decided": before, "started": before, "concurrency_group": "db"}
        await node.fly(Execution("often", NOW - number, 1, f"n{number}", ExecutionState.RUNNING, **places))
    await node.fly(Execution("by-hand", NOW - 3, 1, "n1", decided=NOW))
    full = {"reason": Reason.GROUP_FULL, "obstacle": ReasonDetails(full_groups=("db",))}
    await node.fly(Execution("hourly", NOW - 4, state=ExecutionState.QUEUED, decided=before, **full))
    await node.fly(Execution("hourly", NOW - 5, 2, "n3", ExecutionState.QUEUED, decided=NOW, not_before=NOW + SECOND))
    later = TriggerRecord(NOW + 5 * SECOND, Trigger.FILE, asked=NOW)
    await node.write(Put(node.keys.trigger("by-hand", later.at), encode(later)))
    await log(node)
    since = "since 2026-11-18T11:05:10Z (1m 30s)"
    assert lines(logged) == [
        "3 in flight, 2 waiting, 3 to come",
        f"often running on n2 {since}; 2 of 2 places in db are taken",
        f"often running on n1 {since}; 2 of 2 places in db are taken",
        "by-hand starting on n1",
        f"hourly waiting {since}: all places in db are taken",
        "hourly attempt 2 on n3 at 2026-11-18T11:06:41Z (in 1s)",
        "by-hand next run (file) at 2026-11-18T11:06:45Z (in 5s)",
        "often next run (schedule) at 2026-11-18T11:06:50Z (in 10s)",
        "hourly next run (schedule) at 2026-11-18T12:00:00Z (in 53m)",
    ]
    assert vars(logged.records[1])["execution"] == f"{NOW - 2}-1-n2"


async def test_a_long_list_is_cut(
    node: ApiNode, logged: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(run_log, "MAX_LINES_PER_LIST", 2)
    for number in range(5):
        await node.catalog.jobs.put(Job(f"job{number}", 0, schedule="@every 1h"), by="test")
    await node.catalog.controls.pause(reason="", by="test")
    await log(node)
    first, *fires, last = lines(logged)
    assert first == "0 in flight, 0 waiting, 5 to come; all scheduling is paused"
    assert [fire.partition(" ")[0] for fire in fires] == ["job0", "job1"]
    assert last == "and 3 more"


def test_a_node_only_knows_its_own_runs(logged: pytest.LogCaptureFixture) -> None:
    running = [
        ExecutionStatus(ExecutionKey("b", 8, 1, "n1"), None, 0),
        ExecutionStatus(ExecutionKey("a", 7, 1, "n1"), NOW - SECOND, 0),
    ]
    log_node(running, NOW)
    assert lines(logged) == [
        "2 runs are in flight on this node",
        "a running since 2026-11-18T11:06:39Z (1s)",
        "b starting",
    ]
