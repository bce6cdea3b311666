"""A request to run a job can only narrow its tags."""

import pytest

from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.records import RunRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, NodeFilter, Reason
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import create, problem
from tests.integration.api.jobs.test_stored_chains import apply, chain

RUN = "/v1/jobs/job1/run"


@pytest.fixture(autouse=True)
def fleet(node):
    node.cluster.others = [
        Member("web1", "127.0.0.1", 1, {"role": "web", "env": "test"}),
        Member("web2", "127.0.0.1", 1, {"role": "web", "env": "live"}),
        Member("away", "127.0.0.1", 1, {"role": "web", "env": "live"}, MemberStatus.FAILED),
        Member("db1", "127.0.0.1", 1, {"role": "db", "env": "live"}),
    ]


def stored_trigger(node):
    [stored] = node.mirror.triggers.values()
    return stored.value


async def test_the_choice_is_stored_shown_and_audited(node, api):
    await create(api, tags={"role": "web"})
    response = await api.post(RUN, json={"nodes": ["web2", "away", "web2"], "tags": {"env": "live"}})
    run = (await response.json())["run"]["run_id"]
    assert stored_trigger(node).only == NodeFilter(("away", "web2"), {"env": "live"})
    only = {"nodes": ["away", "web2"], "tags": {"env": "live"}}
    assert (await (await api.get(f"/v1/jobs/job1/runs/{run}")).json())["only"] == only
    assert [each["only"] for each in await (await api.get("/v1/triggers")).json()] == [only]
    assert "only on away, web2 with env=live" in await (await api.get("/v1/activity")).text()


@pytest.mark.parametrize(
    ("tag", "body", "words"),
    [
        ("web", {"nodes": ["web1", "db1"]}, "db1 lacks the tags"),
        ("web", {"nodes": ["web9"]}, "web9 is no known node: choose among away, web1, web2"),
        ("web", {"nodes": ["web1"], "tags": {"env": "live"}}, "web1 lacks the tags"),
        ("web", {"nodes": ["web1,web2"]}, "separately"),
        ("web", {"nodes": []}, "at least 1"),
        ("web", {"nodes": [""]}, "is empty"),
        ("web", {"node": "web1"}, "nodes"),
        ("web", {"tags": {"role": "db"}}, "no nodes with role=db"),
        ("web", {"tags": {"env": "live:0"}}, "no nodes with env=live:0"),
        ("web", {"tags": {"env": "live:x"}}, "whole number"),
        ("web:1", {"nodes": ["web1", "web2"]}, "runs on 1 of its nodes"),
    ],
)
async def test_a_choice_outside_the_jobs_tags_is_refused(node, api, tag, body, words):
    await create(api, tags={"role": tag})
    assert words in await problem(await api.post(RUN, json=body), 400)
    assert not node.mirror.triggers


async def test_the_jobs_own_tags_narrow_nothing(node, api):
    await create(api, tags={"role": "gone:1"})
    assert (await api.post(RUN, json={"name": "job1", "tags": {"role": "gone:1"}})).status == 200
    assert stored_trigger(node).only is None


async def test_a_drained_node_is_refused(api):
    await create(api, tags={"role": "web"})
    assert (await api.post("/v1/nodes/web1/drain")).status == 200
    assert "web1 is drained" in await problem(await api.post(RUN, json={"nodes": ["web1"]}), 400)


async def test_a_trial_runs_on_a_drained_node_that_it_names(node, api):
    assert (await api.post("/v1/nodes/db1/drain")).status == 200
    job = {"name": "look", "command": "true", "tags": {"role": "db"}}
    assert "db1 (drained)" in await problem(await api.post("/v1/trials", json={**job, "nodes": "all"}), 409)
    assert (await api.post("/v1/trials", json={**job, "nodes": ["db1"]})).status == 201
    assert stored_trigger(node).only == NodeFilter(("db1",), ignores_drains=True)


@pytest.mark.parametrize(
    ("turn", "state"),
    [
        ({"node": "web2", "state": ExecutionState.RUNNING, "spool": "s"}, "running"),
        ({"node": "away", "state": ExecutionState.RUNNING, "spool": "s"}, "waiting"),
        ({"node": "away"}, "waiting"),
    ],
)
async def test_a_run_that_waits_for_an_absent_node_is_not_shown_as_running(node, api, turn, state):
    await create(api, tags={"role": "web"})
    run = node.mirror.definitions["job1"].created + 1
    later = Execution("job1", run, 1, "web1", ExecutionState.QUEUED, Reason.ROLLOUT, drained_nodes=("web3",))
    await node.write(Put(node.keys.run("job1", run), encode(RunRecord((Execution("job1", run, 1, **turn), later)))))
    shown = await (await api.get(f"/v1/jobs/job1/runs/{run}")).json()
    by_node = {each["node_name"]: each for each in shown["executions"]}
    assert (shown["state"], by_node[turn["node"]].get("node_is_away", False)) == (state, state == "waiting")
    assert (by_node["web1"]["drained_nodes"], "node_is_away" in by_node["web1"]) == (["web3"], False)


async def test_a_later_step_for_other_machines_runs_as_usual_unless_its_tags_conflict(node, api):
    await apply(api, chain("a", {"name": "b", "tags": {"role": "db"}}, "c", tags={"role": "web"}))
    assert "later step etl-b" in await problem(
        await api.post("/v1/jobs/etl-a/run", json={"tags": {"env": "test"}}), 400
    )
    assert "a count" in await problem(await api.post("/v1/jobs/etl-a/run", json={"tags": {"env": "live:1"}}), 400)
    await api.post("/v1/jobs/etl-a/run", json={"nodes": ["web1"]})
    assert stored_trigger(node).only.exempt == ("etl-b",)


@pytest.mark.parametrize(
    ("nodes", "only"), [("all", NodeFilter()), (["web1"], NodeFilter(("web1",), ignores_drains=True)), (None, None)]
)
async def test_a_trial_can_run_on_several_nodes(node, api, nodes, only):
    job = {"name": "uptime", "command": "uptime", "tags": {"role": "web"}}
    await problem(await api.post("/v1/trials", json={**job, "nodes": ["db1"]}), 400, "nodes")
    assert (await api.post("/v1/trials", json={**job, "nodes": nodes})).status == 201
    assert (stored_trigger(node).only, node.mirror.jobs) == (only, {})
