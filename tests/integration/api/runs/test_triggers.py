"""Triggers in the API."""

import asyncio
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.api.runs import routes
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, Trigger
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.storage.store.contract import Delete
from tests.integration.api.conftest import NOW, create, problem
from tests.support.agents.api_node import ApiNode
from tests.support.mentions import Mentions


async def test_trigger_a_run_for_later(node: ApiNode, api: TestClient) -> None:
    await create(api)
    at = NOW + 3600 * SECOND
    body = {"at": format_rfc3339(at), "type": "deploy", "description": "of 1.2", "env": {"V": "1.2"}}
    async with api.post("/v1/jobs/job1", json=body) as response:
        assert response.status == 200
        group = (await response.json())["run"]["group"]
    assert at < group <= at + 1_000_000
    record = TriggerRecord(at, by="api", env={"V": "1.2"}, asked=NOW, type="deploy", description="of 1.2")
    assert node.mirror.triggers["job1", group].value == record


async def test_a_time_without_an_offset_is_in_the_zone_of_the_job(node: ApiNode, api: TestClient) -> None:
    await create(api, timezone="Europe/Berlin")
    await api.post("/v1/jobs/job1/run", json={"at": "2027-07-01 09:00"})
    (held,) = node.mirror.triggers.values()
    assert format_rfc3339(held.value.at) == "2027-07-01T07:00:00Z"


async def test_refuses_misspelt_fields(api: TestClient) -> None:
    await create(api)
    response = await api.post("/v1/jobs/job1/run", json={"environment": {"V": "1"}})
    assert await problem(response, 400, "environment") == "unknown field; did you mean env?"


async def test_lists_waiting_triggers(api: TestClient, node: ApiNode) -> None:
    await create(api)
    await create(api, "job2")
    await api.post(
        "/v1/jobs/job1/run", json={"at": format_rfc3339(NOW + 60 * SECOND), "env": {"V": "1"}, "type": "deploy"}
    )
    await api.post("/v1/jobs/job2/run", json={"at": format_rfc3339(NOW + 30 * SECOND)})
    async with api.get("/v1/triggers") as response:
        found = await response.json()
        assert response.headers["X-Total-Count"] == "2"
    assert [trigger["job_name"] for trigger in found] == ["job2", "job1"]
    async with api.get("/v1/jobs/job1/triggers") as response:
        assert await response.json() == found[1:]
    assert found[1] == {
        "job_name": "job1",
        "group": found[1]["group"],
        "run_id": str(found[1]["group"]),
        "at": format_rfc3339(NOW + 60 * SECOND),
        "trigger": "manual",
        "trigger_type": "deploy",
        "trigger_description": "",
        "trigger_data": None,
        "triggered_by": "api",
        "only": None,
        "triggered_at": format_rfc3339(NOW),
        "env": {"V": "1"},
    }
    await problem(await api.get("/v1/jobs/nobody/triggers"), 404)


async def decide(node: ApiNode, group: int, outcome: Execution) -> None:
    """Act as a leader that sees the cancellation."""
    key, asked = ExecutionKey("job1", group, 0, ""), asyncio.Event()
    unsubscribe = node.mirror.subscribe(lambda _: asked.set() if key in node.mirror.kills else None)
    await asked.wait()
    unsubscribe()
    await node.fly(outcome)
    await node.store.commit([], [Delete(node.keys.trigger("job1", group)), Delete(node.keys.kill(key))])


@pytest.mark.parametrize("cancelled", [True, False])
async def test_cancel_a_trigger(api: TestClient, node: ApiNode, cancelled: bool) -> None:
    await create(api)
    async with api.post("/v1/jobs/job1/run", json={"at": format_rfc3339(NOW + 60 * SECOND)}) as response:
        group = (await response.json())["run"]["group"]
    outcome = Execution("job1", group, 0, "", ExecutionState.SKIPPED, Reason.CANCELLED)
    if not cancelled:
        outcome = Execution("job1", group, 1, "n1", ExecutionState.DISPATCHED)
    leader = asyncio.create_task(decide(node, group, outcome))
    async with api.delete(f"/v1/jobs/job1/triggers/{group}") as response:
        if cancelled:
            assert (response.status, (await response.json())["group"]) == (200, group)
        else:
            assert "started before" in await problem(response, 409)
    await leader
    await problem(await api.delete(f"/v1/jobs/job1/triggers/{group}"), 404)


async def test_cancel_a_trigger_without_a_leader(
    api: TestClient, node: ApiNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(routes, "CANCEL_TIMEOUT_SECONDS", 0.05)
    await create(api)
    async with api.post("/v1/jobs/job1/run", json={"at": format_rfc3339(NOW + 60 * SECOND)}) as response:
        group = (await response.json())["run"]["group"]
    async with api.delete(f"/v1/jobs/job1/triggers/{group}") as response:
        assert response.status == 202
    assert ExecutionKey("job1", group, 0, "") in node.mirror.kills
    for wrong in ("x", "0", "1" * 30):
        await problem(await api.delete(f"/v1/jobs/job1/triggers/{wrong}"), 404)


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"at": 5}, "at"),
        ({"at": "tomorrow"}, "at"),
        ({"at": format_rfc3339(NOW - 61 * SECOND)}, "at"),
        ({"type": "x" * 101}, "type"),
        ({"type": "a\0"}, "type"),
        ({"description": "x" * 1001}, "description"),
    ],
)
async def test_rejects_invalid_triggers(node: ApiNode, api: TestClient, body: Any, field: str) -> None:
    await create(api)
    await problem(await api.post("/v1/jobs/job1/run", json=body), 400, field)
    assert not node.mirror.triggers


async def test_a_time_that_has_just_passed_means_now(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await api.post("/v1/jobs/job1/run", json={"at": format_rfc3339(NOW - 10 * SECOND)})
    assert node.mirror.triggers["job1", NOW].value.at == NOW


async def test_an_execution_shows_its_trigger(node: ApiNode, api: TestClient) -> None:
    await create(api)
    record = TriggerRecord(NOW + 60 * SECOND, Trigger.FILE, "ann", asked=NOW, description="d", data='{"x":[1]}')
    await node.fly(Execution("job1", NOW, 1, "n1", ExecutionState.RUNNING, trigger=Trigger.FILE, origin=record.origin))
    async with api.get("/v1/jobs/job1/executions") as response:
        (found,) = await response.json()
    told = {name: found[name] for name in found if name.startswith("trigger")}
    assert told == {
        "trigger": "file",
        "trigger_type": "file",
        "trigger_description": "d",
        "trigger_data": {"x": [1]},
        "triggered_by": "ann",
        "triggered_at": format_rfc3339(NOW),
    }


async def test_trigger_checks_the_parameters(api: TestClient, node: ApiNode) -> None:
    parameters = [{"name": "V"}, {"name": "N", "type": "integer", "default": 2}]
    made = await create(api, schedule="@manually", parameters=parameters)
    unlimited = {"pattern": "", "min": None, "max": None}
    assert made["parameters"] == [
        {"name": "V", "type": "string", "default": None, "choices": [], "description": ""} | unlimited,
        {"name": "N", "type": "integer", "default": "2", "choices": [], "description": ""} | unlimited,
    ]
    await problem(await api.post("/v1/jobs/job1"), 400, "parameters.V")
    await problem(await api.post("/v1/jobs/job1/run", json={"parameters": {"V": "1", "N": "x"}}), 400, "parameters.N")
    await problem(await api.post("/v1/jobs?runoncreate", json=made), 400, "parameters.V")
    assert not node.mirror.triggers
    await api.post("/v1/jobs/job1/run", json={"parameters": {"V": "1", "N": 3}, "env": {"X": "y"}})
    assert node.mirror.triggers["job1", NOW].value.env == {"V": "1", "N": "3", "X": "y"}


async def test_explain_mentions_waiting_triggers(api: TestClient) -> None:
    await create(api, schedule="@manually")
    at = format_rfc3339(NOW + 60 * SECOND)
    await api.post("/v1/jobs/job1/run", json={"at": at})
    async with api.get(f"/v1/jobs/job1/explain?at={at}") as response:
        found = await response.json()
    assert found["verdict"] == "will_run"
    due = "Wed 18 Nov, 11:07:40 UTC"
    assert found["explanation"] == Mentions(f"{due} … will run … someone … {due}")


async def test_many_triggers_for_one_time_come_in_slices_and_are_explained_briefly(api: TestClient) -> None:
    await create(api, schedule="@manually")
    at = format_rfc3339(NOW + 60 * SECOND)
    for number in range(6):
        await api.post("/v1/jobs/job1/run", json={"at": at, "description": str(number)})
    for path in ("/v1/triggers", "/v1/jobs/job1/triggers"):
        for query, expected in (("_end=2", "01"), ("_start=2&_end=5", "234"), ("_start=9", ""), ("", "012345")):
            async with api.get(f"{path}?{query}") as response:
                assert "".join(trigger["trigger_description"] for trigger in await response.json()) == expected
                assert response.headers["X-Total-Count"] == "6"
    async with api.get(f"/v1/jobs/job1/explain?at={at}") as response:
        explanation = (await response.json())["explanation"]
    assert explanation.count("has asked for a run") == 3
    assert "6 requests in all" in explanation


async def test_the_indexes_follow_the_triggers(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await api.post("/v1/jobs/job1/run")
    await api.post("/v1/jobs/job1/run", json={"at": format_rfc3339(NOW + 60 * SECOND)})
    mirror = node.mirror
    assert mirror.triggers_by_job == {"job1": {group: one.value for (_, group), one in mirror.triggers.items()}}
    assert [*mirror.immediate_triggers] == [("job1", NOW)]
    await mirror.wait_for_revision(
        await node.store.commit([], [Delete(mirror.keys.trigger(*id)) for id in mirror.triggers])
    )
    assert not mirror.triggers_by_job
    assert not mirror.immediate_triggers
