"""Which run the API repeats, where and with which variables, and when it refuses."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.runs.execution import (
    ChainContext,
    Execution,
    ExecutionState,
    ParentRun,
    Reason,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.store.contract import Delete
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.support.agents.api_node import ApiNode, api_node
from tests.support.agents.signed_in import SignedIn
from tests.support.storage.memory_store import MemoryData, MemoryStore

NIGHT = NOW + 10 * SECOND
NEXT_NIGHT = NOW + 20 * SECOND
RERUN = f"/v1/jobs/job1/runs/{NIGHT}/rerun"
NEWEST = "/v1/jobs/job1/rerun"


def ran(node: str = "a", state: str = "failed", group: int = NIGHT, **fields: Any) -> Execution:
    fields = {"attempt": 1 if node else 0, "fire": group, "decided": group, "finished": group, "epoch": 1, **fields}
    return Execution("job1", group, node=node, state=ExecutionState(state), **fields)


async def prepare(node: ApiNode, api: Any, *executions: Execution, **job: Any) -> None:
    """Create the job with its history. It runs on the nodes a and b, and on `away` once that is back."""
    await create(api, **{"tags": {"role": "web"}, **job})
    node.cluster.others = [Member(name, "127.0.0.1", 1, {"role": "web"}) for name in "ab"]
    node.cluster.others.append(Member("away", "127.0.0.1", 1, {"role": "web"}, MemberStatus.FAILED))
    await node.history.write(executions, [])
    node.now = NOW + 100 * SECOND


async def rerun(api: Any, path: str = RERUN, **body: Any) -> Any:
    async with api.post(path, json=body) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def carry_out(node: ApiNode, states: dict[str, str]) -> int:
    """End the waiting rerun with these states on its nodes, and return its group."""
    [((_, group), stored)] = node.mirror.triggers.items()
    fields = {"trigger": Trigger.MANUAL, "origin": stored.value.origin, "env": stored.value.env}
    await node.history.write([ran(name, state, group, **fields) for name, state in states.items()], [])
    await node.write(Delete(node.keys.trigger("job1", group)))
    node.now += SECOND
    return group


@pytest.mark.parametrize(
    ("tag", "executions", "asked", "nodes", "others", "warning"),
    [
        ("web", [ran("a"), ran("b", "success")], None, ["a"], ["b"], ""),
        ("web", [ran("a"), ran("b", "success")], "all", [], [], ""),
        ("web", [ran("a", "success")], None, [], [], ""),
        ("web", [ran("a"), ran("b")], ["a", "a"], ["a"], ["b"], "succeeded on b"),
        ("web", [ran("a"), ran("away")], None, ["a"], ["away"], "away can't"),
        ("web", [ran("a"), ran("retired")], None, ["a"], [], "retired can't"),
        ("web", [ran("a", "lost")], None, ["a"], [], "may have done its work"),
        ("web", [ran("", "skipped", reason=Reason.PAUSED)], None, [], [], ""),
        ("web", [ran("", "missed")], ["a"], ["a"], ["b"], "succeeded on b"),
        ("web", [ran("", "skipped", reason=Reason.SHADOW)], None, [], [], "old scheduler"),
        ("web:1", [ran("a"), ran("b", attempt=2, retry_of="a")], None, ["b"], [], ""),
        ("web:1", [ran("a")], ["b"], ["b"], [], ""),
        ("web:2", [ran("a", "success"), ran("away")], None, ["b"], ["a"], "away can't"),
    ],
)
async def test_the_nodes_of_a_rerun(
    node: ApiNode, api: TestClient, tag: str, executions: Any, asked: Any, nodes: Any, others: Any, warning: str
) -> None:
    await prepare(node, api, *executions, tags={"role": tag}, disabled=True)
    plan = await rerun(api, nodes=asked, dry_run=True)
    assert (plan["run"], plan["scheduled_time"]) == (None, format_rfc3339(NIGHT))
    assert (plan["nodes"], plan["other_nodes"]) == (nodes, others)
    assert warning in plan["warnings"][0] if warning else plan["warnings"] == []
    assert not node.mirror.triggers


async def test_no_node_stands_in_for_one_that_same_node_asks_for(node: ApiNode, api: TestClient) -> None:
    await create(api, "parent")
    step = {"parent_job": "parent", "schedule": "", "same_node": True}
    await prepare(node, api, ran("a"), ran("away"), tags={"role": "web:1"}, **step)
    plan = await rerun(api, dry_run=True)
    assert (plan["nodes"], plan["other_nodes"]) == (["a"], ["away"])
    assert "wait for it" in await problem(await api.post(RERUN, json={"nodes": ["away"]}), 409)
    assert "leave out b" in await problem(await api.post(RERUN, json={"nodes": ["b"]}), 409)


@pytest.mark.parametrize(
    ("execution", "job", "body", "status", "words"),
    [
        (ran("away"), {}, {}, 409, "some of a, b"),
        (ran(), {}, {"nodes": ["a", "node1"]}, 409, "node1 can't"),
        (ran(), {}, {"nodes": "a"}, 400, "a list"),
        (ran(), {}, {"nodes": []}, 400, "a list"),
        (ran(), {}, {"node": ["a"]}, 400, "nodes"),
        (ran(), {"shadow": True}, {}, 409, "shadow"),
        (ran(), {"executor": "external", "executor_config": {}}, {}, 409, "elsewhere"),
        (ran(state="running"), {}, {}, 409, "until it has ended"),
        (ran(state="success"), {}, {"nodes": "failed"}, 409, "succeeded on"),
        (ran(group=NEXT_NIGHT), {}, {}, 404, "backfill"),
        (ran("", "missed", count=2, last=NEXT_NIGHT), {}, {}, 409, f"--to {format_rfc3339(NEXT_NIGHT)}"),
        (ran("", "skipped", fire=2 * NOW), {}, {}, 409, "in the future"),
        (ran(env={"KEY": "{{ secret:gone }}"}), {}, {}, 400, "no secret"),
    ],
)
async def test_refusals_say_what_to_do(
    node: ApiNode, api: TestClient, execution: Execution, job: Any, body: Any, status: int, words: str
) -> None:
    await prepare(node, api, execution, **job)
    assert words in await problem(await api.post(RERUN, json=body), status)
    assert not node.mirror.triggers


async def test_reruns_work_off_the_failures_newest_first(node: ApiNode, api: TestClient) -> None:
    await prepare(node, api, ran("a"), ran("b"), ran("", "missed", NEXT_NIGHT, reason=Reason.NO_TARGET))
    assert (await rerun(api, NEWEST))["rerun_of"] == str(NEXT_NIGHT)
    assert "already" in await problem(await api.post(NEWEST), 409)
    await carry_out(node, {"a": "success", "b": "success"})
    assert (await rerun(api, NEWEST))["nodes"] == ["a", "b"]
    await carry_out(node, {"a": "success", "b": "failed"})
    assert (await rerun(api))["nodes"] == ["b"]
    skipped = await carry_out(node, {"": "skipped"})
    again = await rerun(api, f"/v1/jobs/job1/runs/{skipped}/rerun")
    assert (again["rerun_of"], again["scheduled_time"], again["nodes"]) == (str(NIGHT), format_rfc3339(NIGHT), ["b"])
    await carry_out(node, {"b": "success"})
    assert "made up for" in await problem(await api.post(RERUN), 409)
    assert "no recent unresolved failure" in await problem(await api.post(NEWEST), 409)
    await rerun(api, nodes="all")


async def test_a_backfill_makes_up_for_a_failure_but_the_next_night_does_not(node: ApiNode, api: TestClient) -> None:
    await prepare(node, api, ran(), ran("a", "success", NEXT_NIGHT))
    assert (await rerun(api, NEWEST, dry_run=True))["rerun_of"] == str(NIGHT)
    await node.finish(ran("a", "success", NEXT_NIGHT + 1, fire=NIGHT, trigger=Trigger.BACKFILL, origin=TriggerOrigin()))
    await problem(await api.post(NEWEST), 409)


async def test_only_a_run_after_the_same_parent_makes_up_for_a_step(node: ApiNode, api: TestClient) -> None:
    def after(parent: str, past_time: int = 0) -> TriggerOrigin:
        return TriggerOrigin(parents=(ParentRun(parent, NOW),), chain=ChainContext(NOW, past_time=past_time))

    await prepare(node, api, ran(origin=after("left")), ran("a", "success", NEXT_NIGHT, origin=after("right", NOW)))
    assert (await rerun(api, NEWEST, dry_run=True))["rerun_of"] == str(NIGHT)
    await node.finish(ran("a", "success", NEXT_NIGHT + 1, origin=after("left", NOW)))
    await problem(await api.post(NEWEST), 409)


async def test_parameters_must_fit_the_job_as_it_is_now(node: ApiNode, api: TestClient) -> None:
    parameters = [{"name": "STAGE", "choices": ["live"]}, {"name": "NEW"}, {"name": "SIZE", "default": "2"}]
    await prepare(node, api, ran(env={"STAGE": "test", "SIZE": "1"}), parameters=parameters, schedule="@manually")
    assert "live" in await problem(await api.post(RERUN), 400, "env.STAGE")
    assert "missing" in await problem(await api.post(RERUN), 400, "parameters.NEW")
    await rerun(api, parameters={"STAGE": "live", "NEW": "x"})
    assert [one.value.env for one in node.mirror.triggers.values()] == [{"STAGE": "live", "NEW": "x", "SIZE": "1"}]


async def test_a_runner_repeats_variables_that_they_could_not_set(node: ApiNode, signed_in: SignedIn) -> None:
    assert (await signed_in.admin.put("/v1/secrets/key", json={"value": "a long secret"})).ok
    env = {"KEY": "{{ secret:key }}"}
    imported = ran(group=NEXT_NIGHT, env=env, epoch=0)
    await prepare(node, signed_in.admin, ran(env=env), imported, parameters=[{"name": "TO", "default": "x"}])
    await problem(await (await signed_in.token("vera", "viewer")).post(RERUN), 403)
    runner = await signed_in.token("ron", "runner")
    await problem(await runner.post(RERUN, json={"parameters": {"TO": "y"}}), 403, "env.KEY")
    await problem(await runner.post(f"/v1/jobs/job1/runs/{NEXT_NIGHT}/rerun"), 403, "env.KEY")
    await rerun(runner)
    assert [one.value.env for one in node.mirror.triggers.values()] == [env]
    events = [(one.value.by, one.value.detail) for one in node.mirror.audit_events.values()]
    assert ("ron", f"rerun of {NIGHT} on a") in events


async def test_a_repeated_request_gets_the_same_answer(node: ApiNode, api: TestClient) -> None:
    async def send() -> Any:
        return await (await api.post(NEWEST, headers={"Idempotency-Key": "key"})).json()

    await prepare(node, api, ran(), ran(group=NEXT_NIGHT))
    first = await send()
    assert await send() == first
    await carry_out(node, {"a": "success"})
    assert await send() == first
    assert not node.mirror.triggers


async def test_simultaneous_requests_to_two_servers_start_one_rerun(tmp_path: Path) -> None:
    data = MemoryData()
    async with (
        api_node(tmp_path, store=MemoryStore(data, latency=lambda: 0.005)) as one,
        api_node(tmp_path, store=MemoryStore(data, latency=lambda: 0.005)) as other,
        TestClient(TestServer(one.app)) as first,
        TestClient(TestServer(other.app)) as second,
    ):
        one.now = NOW
        await prepare(one, first, ran())
        await other.finish(ran())
        responses = await asyncio.gather(*(api.post(RERUN, json={"nodes": "all"}) for api in (first, second) * 2))
        assert sorted(response.status for response in responses) == [200, 409, 409, 409]


async def test_the_failed_night_is_repeated_and_not_the_tries_by_hand_after_it(node: ApiNode, api: TestClient) -> None:
    await prepare(node, api, ran(), ran(group=NIGHT + SECOND, trigger=Trigger.MANUAL, origin=TriggerOrigin()))
    assert (await rerun(api, NEWEST))["rerun_of"] == str(NIGHT)
    await carry_out(node, {"a": "success"})
    await problem(await api.post(NEWEST), 409)
    await node.finish(ran(group=node.now, trigger=Trigger.MANUAL, origin=TriggerOrigin()))
    assert (await rerun(api, NEWEST))["rerun_of"] == str(node.now)


@pytest.mark.parametrize("state", ["success", "failed"])
async def test_a_rerun_with_other_values_leaves_the_failure_open(node: ApiNode, api: TestClient, state: str) -> None:
    await prepare(node, api, ran(env={"DRY_RUN": "no"}), parameters=[{"name": "DRY_RUN", "default": "no"}])
    await rerun(api, NEWEST, parameters={"DRY_RUN": "yes"})
    await carry_out(node, {"a": state})
    assert (await rerun(api, NEWEST))["rerun_of"] == str(NIGHT)
    assert [one.value.env for one in node.mirror.triggers.values()] == [{"DRY_RUN": "no"}]


async def test_a_failure_by_hand_with_other_values_is_found_after_the_night(node: ApiNode, api: TestClient) -> None:
    north = ran(group=NEXT_NIGHT, trigger=Trigger.MANUAL, origin=TriggerOrigin(), env={"REGION": "north"})
    await prepare(node, api, ran(env={"REGION": "south"}), north, parameters=[{"name": "REGION", "default": "south"}])
    assert (await rerun(api, NEWEST))["rerun_of"] == str(NIGHT)
    await carry_out(node, {"a": "success"})
    assert (await rerun(api, NEWEST))["rerun_of"] == str(NEXT_NIGHT)


async def test_the_night_that_a_pause_has_just_skipped_is_repeated(node: ApiNode, api: TestClient) -> None:
    await prepare(node, api, ran(), ran("", "skipped", NEXT_NIGHT, reason=Reason.PAUSED))
    assert (await rerun(api, NEWEST))["rerun_of"] == str(NEXT_NIGHT)


@pytest.mark.parametrize("first_night", ["failed", "success"])
async def test_the_other_steps_point_to_the_one_that_failed(
    node: ApiNode, signed_in: SignedIn, first_night: str
) -> None:
    api = signed_in.admin
    await prepare(node, api, ran("a", first_night), ran("a", "success", NEXT_NIGHT))
    await create(api, "middle", schedule="", parent_job="job1")
    await create(api, "last", schedule="", parent_job="middle")
    await node.state("middle", status=JobStatus.FAILED, status_run_id=NEXT_NIGHT + 1)
    for name in ("job1", "last"):
        assert "dkron job rerun middle" in await problem(await api.post(f"/v1/jobs/{name}/rerun"), 409)
    await signed_in.role("mine", level="runner", jobs=["job1"])
    ann = await signed_in.token("ann", "mine")
    assert "middle" not in await (await ann.post(NEWEST)).text()


async def test_a_failure_from_before_a_standby_took_over_needs_a_backfill(node: ApiNode, api: TestClient) -> None:
    await prepare(node, api)
    await node.state("job1", status=JobStatus.FAILED, status_run_id=NIGHT)
    assert "backfill" in await problem(await api.post(NEWEST), 409)
