"""An agent runs a job of Dkron Pro in ECS, for which moto stands in."""

import json

import pytest

from tests.integration.cli.conftest import Dkron
from tests.support.executors.ecs import REGION, as_aws, new_cluster, write
from tests.support.features.removable import uses_deleted_feature
from tests.support.waiting import until

pytestmark = pytest.mark.needs("moto_server")


@pytest.fixture(autouse=True)
def ecs(monkeypatch, tmp_path):
    """Set up before the agent, which inherits its environment."""
    with as_aws(monkeypatch, tmp_path) as front:
        yield front


@pytest.mark.skipif(uses_deleted_feature("dkron import"), reason="it needs migration")
def test_a_job_of_dkron_is_imported_runs_and_is_killed(ecs, agent, tmp_path):
    name = new_cluster(ecs)
    config = {
        "taskdefName": name,
        "cluster": name,
        "region": REGION,
        "fargate": "yes",
        "env": "ENVIRONMENT=variable",
        "service": "main",
        "overrides": 'echo,"Hello from dkron"',
        "propagateTags": "TASK_DEFINITION",
        "maxAttempts": "5000",
    }
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps([{"name": "a", "schedule": "@manually", "executor": "ecs", "executor_config": config}]))
    dkron = Dkron(agent)
    for action in ("created", "unchanged"):
        assert [row["action"] for row in dkron.json("import", "dkron", str(file))] == [action]
    group = agent.run("a")
    until(lambda: ecs.tasks, 60, "the task has started")
    write(ecs, name, "Hello from dkron")
    ecs.end()
    execution = agent.ended("a", group)
    assert (execution["state"], agent.output(execution)) == ("success", b"Hello from dkron\n")
    (override,) = ecs.sent("RunTask")[0]["overrides"]["containerOverrides"]
    assert {"name": "ENVIRONMENT", "value": "variable"} in override["environment"]
    assert {"name": "DKRON_JOB_NAME", "value": "a"} in override["environment"]
    assert not [variable for variable in override["environment"] if variable["name"].startswith("AWS_")]

    ecs.state = {"lastStatus": "RUNNING"}
    group = agent.run("a")
    until(lambda: len(ecs.tasks) == 2, 60, "the second task has started")
    dkron("execution", "kill", "a", f"{group}-1-{execution['node_name']}")
    assert agent.ended("a", group)["state"] == "killed"
    assert [request["task"] for request in ecs.sent("StopTask")] == ecs.tasks[1:]
