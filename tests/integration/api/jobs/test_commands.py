"""What each way of writing a job does with a command that needs a shell, and has none."""

import json

import pytest
from aiohttp.test_utils import TestClient

from tests.integration.api.conftest import job, problem
from tests.support.agents.api_node import ApiNode
from tests.support.mentions import Mentions

FIELD = "executor_config.command"


def with_command(command, **fields):
    return job(executor_config={"command": command}, **fields)


def stored_command(node):
    return node.mirror.jobs["job1"].value.executor_config["command"]


async def test_every_route_refuses_operators(api: TestClient) -> None:
    commands = ("rm a && cp b c", "a > b; c", "a | b > c", "load < dump", "rm a\ncp b c", "rm a # b", ["a", "&&", "b"])
    for data in map(with_command, commands):
        for method, path in (("POST", "/v1/jobs"), ("PUT", "/v1/jobs/job1"), ("PATCH", "/v1/jobs")):
            message = await problem(await api.request(method, path, json=data), 400, FIELD)
            assert message == Mentions("shell to true … single quotes")
        await problem(await api.post("/v1/apply", json={"jobs": [data]}), 400, f"jobs.0.{FIELD}")


@pytest.mark.parametrize(("command", "stored"), [("a '>' >/dev/null 2>&1", "a '>'"), ("ls $HOME *", "ls $HOME *")])
async def test_only_dkrons_route_reads_it_as_dkron(api: TestClient, node: ApiNode, command: str, stored: str) -> None:
    data = with_command(command)
    await problem(await api.put("/v1/jobs/job1", json=data), 400, FIELD)
    await problem(await api.post("/v1/jobs", json=data, headers={"If-None-Match": "*"}), 400, FIELD)
    (warning,) = (await (await api.post("/v1/jobs", json=data)).json())["warnings"]
    assert (warning["field"], stored_command(node)) == (FIELD, stored)


async def test_a_secret_in_a_command_is_refused(api: TestClient) -> None:
    response = await api.post("/v1/jobs", json=job(executor_config={"command": "a {{secret: x}}", "shell": "true"}))
    assert "into env" in await problem(response, 400, FIELD)


async def test_a_backup_of_dkron_is_cut_but_none_of_dkronpy(api: TestClient, node: ApiNode) -> None:
    response = await api.post("/v1/restore?warnings=true", json=[with_command("rm a && cp b c")])
    assert json.loads(await response.json()) == [Mentions("stopped reading at '&'")]
    assert stored_command(node) == "rm a"
    await api.post("/v1/restore", json=[with_command("rm a && cp b c", catchup={})])
    assert stored_command(node) == "rm a && cp b c"
    response = await api.patch("/v1/jobs/job1", json={"retries": 1})
    assert (await response.json())["warnings"] == [{"field": FIELD, "message": Mentions("every run fails")}]
