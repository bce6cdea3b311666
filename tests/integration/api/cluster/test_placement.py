"""Where jobs would run, and the warnings about it."""

from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.features.alerts.model.untagged import SingleNodeJobs
from tests.integration.api.conftest import job, problem
from tests.integration.api.jobs.test_apply import applied, stored
from tests.support.agents.api_node import ApiNode
from tests.support.agents.signed_in import SignedIn
from tests.support.mentions import Mentions


@pytest.fixture(autouse=True)
def nodes(node: ApiNode) -> None:
    node.cluster.others += [
        Member("w1", "127.0.0.2", 8946, {"role": "web"}),
        Member("w2", "127.0.0.3", 8946, {"role": "web"}),
        Member("db", "127.0.0.4", 8946, {"role": "db", "disk": "ssd"}, status=MemberStatus.FAILED),
        Member("gone", "127.0.0.5", 8946, {"role": "mail"}, status=MemberStatus.LEFT),
    ]


@pytest.mark.parametrize(
    ("fields", "count", "reason", "warns"),
    [
        ({}, 1, "any 1 of … w1, w2", False),
        ({"every_node": True}, 3, "no tags … db is away", False),
        ({"intended": ["every_node"]}, 3, "no tags", False),
        ({"tags": {"role": "web:1"}}, 1, "1 of w1, w2", False),
        ({"tags": {"role": "web:3"}}, 2, "ask for 3", False),
        ({"tags": {"role": "db"}}, 0, "db is away", False),
        ({"tags": {"role": "wbe:1"}}, 0, "role=wbe … role=web", True),
        ({"tags": {"role": "mail"}, "intended": ["no_node"]}, 0, "role=mail", False),
        ({"tags": {"role": "web", "disk": "ssd"}}, 0, "role=web and disk=ssd", True),
        ({"executor": "external", "executor_config": {}}, 0, "hosts", False),
    ],
)
async def test_placement(api: TestClient, fields: dict[str, Any], count: int, reason: str, warns: bool) -> None:
    (row,) = await applied(api, job("a", **fields))
    assert [row["placement"][key] for key in ("nodes", "total", "reason")] == [count, 4, Mentions(reason)]
    assert len(row.get("warnings", ())) == warns
    async with api.get("/v1/jobs/a/placement") as response:
        assert await response.json() == row["placement"]


async def test_strict_stops_at_the_warning_of_an_unchanged_job(api: TestClient) -> None:
    lost = job("a", tags={"role": "mail"})
    await applied(api, lost)
    async with api.post("/v1/apply", json={"jobs": [job("b", disabled=True), lost], "strict": True}) as response:
        assert await problem(response, 400, "jobs.1.tags") == Mentions("intended: [no_node]")
    assert (await stored(api)).keys() == {"a"}


@pytest.mark.parametrize(
    ("method", "path", "count"), [("POST", "/v1/jobs", 3), ("PUT", "/v1/jobs/a", 1), ("PATCH", "/v1/jobs", 1)]
)
async def test_only_dkrons_route_runs_a_job_without_tags_on_every_node(api, method, path, count):
    await api.request(method, path, json=job("a"))
    assert (await (await api.get("/v1/jobs/a/placement")).json())["nodes"] == count
    assert (await stored(api))["a"]["every_node"] is (count > 1)


async def test_apply_narrows_a_stored_job_only_on_request(api):
    await api.post("/v1/jobs", json=job("a"))
    for fields, action, count in [
        ({}, "unchanged", 3),
        ({"retries": 1}, "changed", 3),
        ({"every_node": False}, "changed", 1),
        ({}, "unchanged", 1),
        ({"every_node": True}, "changed", 3),
    ]:
        (row,) = await applied(api, job("a", **fields))
        assert (row["action"], row["placement"]["nodes"]) == (action, count)


@pytest.mark.parametrize(
    ("parents", "tags"),
    [
        ([{"role": "web"}], {"role": "web:1"}),
        ([{"node": "db"}], {"node": "db"}),
        ([{"role": "web:2"}, {}, {"role": "web", "disk": "ssd"}], {"role": "web:1", "disk": "ssd:1"}),
        ([{}], None),
    ],
)
async def test_a_step_runs_on_one_node_that_its_parents_may_use(api, parents, tags):
    jobs = [job(f"p{index}", tags=each) for index, each in enumerate(parents)]
    step = job("step", schedule="", depends_on=[each["name"] for each in jobs])
    await applied(api, job("last", schedule="", parent_job="step"), step, *jobs)
    await api.put("/v1/jobs/added", json=job("added", schedule="", parent_job="last"))
    found = await stored(api)
    assert [(found[name]["tags"], found[name]["every_node"]) for name in ("step", "last", "added")] == [
        (tags, False)
    ] * 3


async def test_a_step_after_parents_on_different_nodes_needs_tags(api):
    jobs = [job("step", schedule="", depends_on=["web", "db"]), *(job(n, tags={"role": n}) for n in ("web", "db"))]
    await problem(await api.post("/v1/apply", json={"jobs": jobs}), 400, "jobs.0.tags")


def test_a_job_that_is_meant_for_every_node_raises_no_alarm() -> None:
    jobs = [Job("a", created=1), Job("b", created=1, intended=("every_node",))]
    assert [*filter(SingleNodeJobs(alone=1).is_undecided, jobs)] == jobs[:1]


async def test_a_team_learns_nothing_about_other_nodes(signed_in: SignedIn) -> None:
    await signed_in.role("team", level="viewer", jobs=["team-*"], tags={"role": "web"})
    member = await signed_in.token("member", "team")
    body = {"jobs": [job("team-a", tags={"disk": "sdd"})], "dry_run": True}
    async with member.post("/v1/apply", json=body) as response:
        assert "ssd" not in await response.text()
        assert (await response.json())[0]["placement"]["total"] == 3
