"""`dkron compare --log` against a real server, with a copy of Dkron's executions."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from dkronpy.client import Client
from dkronpy.core.values.times import format_rfc3339
from tests.integration.cli.conftest import Dkron
from tests.support.outside.fake_api import serving
from tests.support.processes import HOST, Agent
from tests.support.waiting import until


@pytest.fixture
def agent(tmp_path: Path) -> Iterator[Agent]:
    agent = Agent(tmp_path)
    try:
        yield agent.start()
    finally:
        agent.clean_up()


def test_a_copy_of_the_records_makes_a_shadow_green(agent: Agent, tmp_path: Path) -> None:
    dkron, schedule = Dkron(agent), "* * * * * *"
    with serving() as empty, Client(f"http://{HOST}:{agent.port}") as client:
        command = {"executor": "shell", "executor_config": {"command": "true"}}
        client.put_job({"name": "tick", "schedule": schedule, "shadow": True, **command})
        client.set_counterpart("tick", {"scheduler": "dkron", "name": "tick", "place": empty.url, "schedule": schedule})

        def fires() -> list[int]:
            groups = sorted(execution["group"] for execution in client.executions("tick"))
            return groups if len(groups) > 4 else []

        starts = [(fire + 20_000_000, format_rfc3339(fire + 20_000_000)) for fire in until(fires, 60, "five fires")]
        result = {"job_name": "tick", "node_name": "old", "success": True, "attempt": 1}
        runs = [{**result, "group": group, "started_at": at, "finished_at": at} for group, at in starts]
        (tmp_path / "runs.json").write_text(json.dumps({"tick": runs}))
        assert dkron("compare", "--log", str(tmp_path / "runs.json"), "--green", "--agreed-for", "2s") == "tick\n"
        assert "waiting. Has agreed for" in dkron("compare", "tick", "--format", "pretty", code=1)
        dkron("compare", "--forget", "tick")
        assert "no_counterpart" in dkron("compare", code=1)
