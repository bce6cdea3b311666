"""Scripts on their way from a file to a run on a real server, and trials of unsaved jobs."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.integration.cli.conftest import Dkron
from tests.integration.cli.test_against_a_server import running
from tests.support.processes import Agent
from tests.support.waiting import until

SCRIPT = "#!/bin/bash\nset -o pipefail \n" + "".join(f"\t: step {n}\n" for n in range(9)) + "echo first 🎉\n"


@pytest.fixture(scope="module")
def agent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Agent]:
    with running(tmp_path_factory.mktemp("agent")) as agent:
        yield agent


def test_a_script_is_created_replaced_and_exported(agent: Agent, tmp_path: Path) -> None:
    dkron, script, exported = Dkron(agent), tmp_path / "a.sh", tmp_path / "a.yml"
    script.write_text(SCRIPT, "utf-8-sig", newline="\r\n")
    dkron("job", "create", "a", "--script", str(script))
    assert "first 🎉" in dkron("job", "run", "a", "--follow")

    script.write_text(SCRIPT.replace("first", "second"))
    diff = dkron("job", "edit", "a", "--script", str(script), "--format", "pretty")
    assert [line.strip() for line in diff.splitlines()[-3:]] == [": step 8", "- echo first 🎉", "+ echo second 🎉"]
    assert "step 1" not in diff

    exported.write_text(dkron("job", "show", "a", "--format", "yaml"))
    assert "script: |\n" in exported.read_text()
    assert dkron.json("apply", str(exported))[0]["action"] == "unchanged"
    exported.write_text("{name: a, schedule: '@manually', script_file: a.sh}")
    assert dkron.json("apply", str(tmp_path))[0]["action"] == "unchanged"


def ended(agent: Agent, trial: Any) -> Any:
    path = f"/v1/jobs/{trial['job_name']}/runs/{trial['run_id']}"
    until(lambda: agent.get(path)["state"] == "ended", 60, "the trial has ended")
    (execution,) = agent.get(path)["executions"]
    return execution


def test_a_failed_trial_leaves_no_trace_in_jobs_lists_and_counts(agent: Agent) -> None:
    agent.post("/v1/jobs", {"name": "saved", "schedule": "@manually", "script": "true"}, status=201)
    before = agent.get("/v1/jobs/saved")
    job = {"name": "saved", "script": "echo $JOB_NAME $WHO; exit 3", "retries": 2, "parameters": [{"name": "WHO"}]}

    execution = ended(agent, agent.post("/v1/trials", {**job, "values": {"WHO": "ann"}}, status=201))

    assert (execution["exit_code"], agent.output(execution)) == (3, b"saved ann\n")
    assert agent.get("/v1/jobs/saved") == before
    assert agent.get("/v1/executions?status=failed") == []
    assert not any(day["failed_count"] for day in agent.get("/v1/stats")["stats"])
    assert not any(agent.get(f"/v1/period?since={before['created_at']}")["buckets"]["failed"])
    for path in ("/metrics", "/v1/jobs", "/v1/overview"):
        assert b"~try" not in agent.call("GET", path).body


def test_a_trial_outlives_its_server_and_can_be_killed(agent: Agent) -> None:
    trial = agent.post("/v1/trials", {"name": "endless", "script": "exec sleep 600"}, status=201)
    until(lambda: [each["state"] for each in agent.get("/v1/busy")] == ["running"], 60, "it runs")
    agent.kill()
    agent.start()
    (execution,) = agent.get("/v1/busy")
    agent.post(f"/v1/jobs/{trial['job_name']}/executions/{execution['id']}/kill")
    assert ended(agent, trial)["state"] == "killed"


def test_job_update_changes_only_what_its_options_name(agent: Agent) -> None:
    dkron = Dkron(agent)
    agent.post("/v1/jobs", {"name": "first", "schedule": "@manually", "script": "true"}, status=201)
    job = {"name": "u", "parent_job": "first", "script": "true", "tags": {"a": "b"}, "executor_config": {"env": "A=1"}}
    agent.post("/v1/jobs", {**job, "owner": "ann"}, status=201)
    update = ("job", "update", "u", "--schedule", "@yearly", "--command", "a && b", "--tag=c=d", "--set=retry.on=any")

    assert [dkron.json(*update)[0]["action"] for _ in range(2)] == ["changed", "unchanged"]
    assert "schedule" in dkron("job", "update", "u", "--schedule", "", code=2)
    assert "schedules" in dkron("job", "update", "u", "--set", "schedules.0=@daily", code=2)

    stored = agent.get("/v1/jobs/u")
    assert [stored[key] for key in ("schedule", "parent_job", "tags", "owner")] == ["@yearly", "", {"c": "d"}, "ann"]
    assert stored["executor_config"] == {"command": "a && b", "shell": "true", "strict": "true", "env": "A=1"}
    assert stored["retry"]["on"] == "any"

    dkron("job", "update", "u", "--set", "executor_config.env.B=2")
    assert agent.get("/v1/jobs/u")["executor_config"]["env"] == '{"A":"1","B":"2"}'
