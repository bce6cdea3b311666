"""/v1/executors, and the options of packages' executors in openapi.yaml."""

import pytest
import yaml
from aiohttp.test_utils import TestClient
from openapi_spec_validator import validate

from dkronpy.core.model.nodes.member import EXECUTORS_TAG, Member, MemberStatus
from dkronpy.core.options import executors
from dkronpy.core.options.options import OptionType, PluginDescription, PluginOption
from tests.integration.api.conftest import create, job, problem
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.mentions import Mentions

PING = PluginDescription(
    "ping-host",
    "Asks a host: “there?”\n\nIt needs no rights.",
    (
        PluginOption("host", description="Whom to ask.", required=True),
        PluginOption("wait", OptionType.DURATION, default="10s"),
    ),
    "dkronpy-ping 1.0",
)


@pytest.fixture(autouse=True)
def ping() -> None:
    executors.register_installed(PING)


async def test_executors_with_their_options_and_nodes(node: ApiNode, api: TestClient) -> None:
    for name, status in (("b", MemberStatus.ALIVE), ("a", MemberStatus.ALIVE), ("c", MemberStatus.FAILED)):
        node.cluster.others.append(Member(name, "10.0.0.2", 8946, {EXECUTORS_TAG: "ping-host,sql"}, status))
    async with api.get("/v1/executors") as response:
        found = {each["name"]: each for each in await response.json()}
    assert [*found] == sorted(found)
    assert found["shell"]["nodes"] == ["a", "b", NODE]
    assert found["ping-host"] == {
        "name": "ping-host",
        "description": PING.description,
        "package": "dkronpy-ping 1.0",
        "options": [
            {
                "name": "host",
                "type": "text",
                "description": "Whom to ask.",
                "required": True,
                "default": "",
                "choices": [],
            },
            {"name": "wait", "type": "duration", "description": "", "required": False, "default": "10s", "choices": []},
        ],
        "nodes": ["a", "b"],
    }
    async with api.get("/v1/executors/ping-host") as response:
        assert await response.json() == found["ping-host"]


async def test_a_misspelt_executor(api: TestClient) -> None:
    said = await problem(await api.get("/v1/executors/pinghost"), 404)
    assert said == Mentions("'pinghost' … ping-host? … GET /v1/executors")
    said = await problem(await api.post("/v1/jobs", json=job(executor="pinghost")), 400, "executor")
    assert said == Mentions("'pinghost' … ping-host?")


async def test_the_served_document_has_the_options_of_packages(api: TestClient) -> None:
    async with api.get("/v1/openapi.yaml") as response:
        document = yaml.safe_load(await response.read())
    validate(document)
    schemas = document["components"]["schemas"]
    assert {"ShellOptions", "HttpOptions"} <= schemas.keys()
    assert schemas["Ping-hostOptions"] == {
        "type": "object",
        "description": PING.description,
        "required": ["host"],
        "properties": {
            "host": {"type": "string", "x-type": "text", "description": "Whom to ask."},
            "wait": {"type": "string", "x-type": "duration", "x-default": "10s"},
        },
    }


async def test_a_job_stays_when_its_executor_is_no_longer_known(api: TestClient) -> None:
    await create(api, executor="ping-host", executor_config={"host": "db1"})
    executors._installed.clear()
    for path in (
        "/v1/jobs",
        "/v1/jobs/job1",
        "/v1/jobs/job1/explain",
        "/v1/jobs/job1/changes",
        "/v1/nodes",
        "/metrics",
    ):
        async with api.get(path) as response:
            assert response.status == 200, path
    async with api.post("/v1/jobs/job1/toggle") as response:
        assert (await response.json())["executor_config"] == {"host": "db1"}
    await problem(await api.put("/v1/jobs/job1", json=job("job1", executor="ping-host")), 400)
    async with api.delete("/v1/jobs/job1") as response:
        assert response.status == 200
