"""`dkron replay` on what a real server has recorded, through its API and from its backup."""

import json
from pathlib import Path
from typing import Any

import pytest

from dkronpy.client import Client
from dkronpy.core.planner.results import endings
from dkronpy.features.replay.findings import DecisionTopic
from dkronpy.features.replay.period import replay
from dkronpy.features.replay.recording import END_OF_TIME_NS
from dkronpy.features.replay.servers import read_recording_from_api
from tests.cluster.operations.test_backup import dkron
from tests.support.processes import Agent
from tests.support.waiting import until


def test_a_history_with_a_crash_a_pause_and_edits_has_no_differences(
    agent: Agent, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def has(job: str, field: str, value: Any) -> None:
        until(lambda: any(each[field] == value for each in agent.executions(job)), 60, f"{job} has {field} {value}")

    agent.job("slow", "sleep 2.5", schedule="@every 1s", concurrency="forbid")
    agent.call("PUT", "/v1/groups/one", {"max": 1})
    agent.job("queued", "sleep 1.5", schedule="@every 1s", concurrency="queue_one", concurrency_groups=["one"])
    agent.job("fails", "false", schedule="@every 2s", retries=1)
    agent.job("child", "true", schedule="", parent_job="slow")
    has("fails", "attempt", 2)
    agent.post("/v1/pause")
    has("slow", "reason", "paused")
    agent.run("fails")
    agent.post("/v1/unpause")
    agent.change("queued", schedule="@every 2s")
    agent.kill()
    agent.start()
    has("child", "state", "success")
    has("slow", "epoch", 2)

    url = f"http://127.0.0.1:{agent.port}"
    dkron("backup", str(tmp_path / "backup"), f"--data-dir={agent.data}")
    for source in (f"--api={url}", f"--backup={tmp_path / 'backup'}"):
        result = json.loads(dkron("replay", "--from=1h", "--format=json", source))
        assert (result["jobs"], result["differences"]) == (4, [])
        assert result["checked"] > 10

    with Client(url) as client:
        assert set(read_recording_from_api(client, ["child"], 1, lambda *_: None).jobs) == {"child", "slow"}
        agent.post("/v1/jobs/fails/toggle")
        until(lambda: not agent.get("/v1/jobs/fails")["running"], 60, "its runs have ended")
        recording = read_recording_from_api(client, ["fails"], 1, lambda *_: None)
    monkeypatch.setattr(endings, "plan_retry", lambda *_, **__: None)
    first, *_ = replay(recording, ["fails"], 1, END_OF_TIME_NS // 2, "UTC").deviations
    assert first[1:] == ("fails", DecisionTopic.RETRY, "attempt 2 after 1s", "no attempt 2")
