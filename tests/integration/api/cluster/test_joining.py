"""The routes for a cluster that grows."""

from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.home import Home
from dkronpy.core.model.nodes.member import EXECUTORS_TAG, Member
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.untagged import ANY_SERVER_TAGS
from dkronpy.features.alerts.store.alarms import open_alarms
from tests.integration.api.cluster.test_keyring import KEY, TOKENS
from tests.integration.api.conftest import NOW, create, problem
from tests.support.agents.api_node import NODE, ApiNode, FakeKeyring
from tests.support.mentions import Mentions

AGENT = Member("a1", "127.0.0.1", 8947, {"dkron_server": "false", EXECUTORS_TAG: "docker"})


async def test_the_command_has_the_key_in_use(node: ApiNode, api: TestClient) -> None:
    node.cluster.keys = FakeKeyring(KeyReport(2, 2, keys={KEY: 2, "b2xk": 2}, primary={KEY: 2}))
    async with api.get("/v1/join-command") as response:
        assert (await response.json())["command"]["environment"] == {"DKRON_ENCRYPT": KEY}
        assert response.headers["Cache-Control"] == "no-store"
    node.cluster.keys.report.primary = {KEY: 1, "b2xk": 1}
    assert "dkron keyring use" in await problem(await api.get("/v1/join-command"), 409)
    node.cluster.keys.report.primary = {}
    await problem(await api.get("/v1/join-command"), 503)


async def test_a_reader_gets_no_command_and_makes_no_choice(node: ApiNode, api: TestClient) -> None:
    node.settings = node.settings.with_values(tokens=TOKENS)
    read = {"Authorization": "Bearer read-secret"}
    await problem(await api.get("/v1/join-command", headers=read), 403)
    await problem(await api.post("/v1/untagged", json={"run_on": "all"}, headers=read), 403)


async def choose(api: TestClient, run_on: str, *jobs: str) -> dict[str, Any]:
    async with api.post("/v1/untagged", json={"run_on": run_on, "jobs": jobs}) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def listed(api: TestClient) -> list[str]:
    return [job["name"] for job in (await (await api.get("/v1/untagged")).json())["jobs"]]


async def grow(node: ApiNode) -> None:
    """Add a node, and do what the watchdog then does."""
    await node.alarms.record_single_node_jobs(NOW)
    await node.alarms.raise_alarm("untagged", Alarm("They run more than once.", NOW, NODE))
    node.cluster.others = [AGENT]
    node.now = NOW + 1


async def test_one_changes_only_jobs_from_the_time_alone(node: ApiNode, api: TestClient) -> None:
    await create(api, "a")
    await create(api, "b", disabled=True)
    await create(api, "c", parent_job="a")
    await create(api, "web", tags={"role": "web"})
    await create(api, "far", executor="external", executor_config={})
    assert await listed(api) == ["a", "b", "c"]
    await grow(node)
    await create(api, "later")
    assert (await choose(api, "one", "a", "web"))["jobs"] == ["a"]
    assert "untagged" in open_alarms(node.mirror)
    assert await choose(api, "one") == {"jobs": ["b", "c"], "unchanged": [], "more": False}
    assert not open_alarms(node.mirror)
    tags = {name: job.value.tags for name, job in node.mirror.jobs.items()}
    assert tags == {**dict.fromkeys("abc", ANY_SERVER_TAGS), "web": {"role": "web"}, "far": {}, "later": {}}


async def test_jobs_that_one_cannot_change_stay_until_all_is_chosen(node: ApiNode, api: TestClient) -> None:
    for job in (Job("file", executor="shell", source="/etc/dsari"), Job("image", executor="docker")):
        await node.catalog.jobs.put(job, by="test")
    await grow(node)
    file, image = (await choose(api, "one"))["unchanged"]
    assert "/etc/dsari" in file["obstacle"]
    assert image["obstacle"] == Mentions("no server … docker")
    assert "untagged" in open_alarms(node.mirror)
    assert (await choose(api, "all"))["jobs"] == ["file", "image"]
    assert (open_alarms(node.mirror), await listed(api)) == ({}, [])
    assert [job.value.tags for job in node.mirror.jobs.values()] == [{}, {}]


async def test_many_jobs_take_several_requests(api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.features.alerts.api.untagged.MAX_CHANGED_JOBS", 25)
    for number in range(26):
        await create(api, f"job{number}")
    answers = [await choose(api, "one"), await choose(api, "one")]
    assert [(len(answer["jobs"]), answer["more"]) for answer in answers] == [(25, True), (1, False)]


async def test_invalid_choices_change_nothing(api: TestClient) -> None:
    await create(api, "a")
    for body, field in (
        ({}, "run_on"),
        ({"run_on": "some"}, "run_on"),
        ({"run_on": "one", "job": "a"}, "job"),
        ({"run_on": "all", "jobs": ["a"]}, "jobs"),
    ):
        await problem(await api.post("/v1/untagged", json=body), 400, field)
    await problem(await api.post("/v1/untagged", json={"run_on": "one", "jobs": ["a", "b"]}), 404)
    assert await listed(api) == ["a"]


async def test_a_job_that_runs_on_one_node_can_stay_there(node: ApiNode, api: TestClient) -> None:
    await node.alarms.replace_home(None, Home(NODE))
    await node.catalog.jobs.put(Job("backup", executor="shell", every_node=False), by="test")
    assert (await (await api.get("/v1/untagged")).json())["jobs"] == [
        {"name": "backup", "obstacle": "", "stays_on": NODE}
    ]
    assert (await choose(api, "stay"))["jobs"] == ["backup"]
    assert node.mirror.jobs["backup"].value.tags == {"node": NODE}
