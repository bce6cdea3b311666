"""Runs in the API: how answers and requests name them, and what became of one."""

import asyncio
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.records import RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, Reason, TriggerOrigin
from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.alerts.kinds import NOTIFICATIONS
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, SECOND, create, define_groups, events, problem
from tests.integration.api.runs.test_execution_import import ran as imported
from tests.integration.api.runs.test_executions import listed, ran
from tests.support.agents.api_node import ApiNode


async def shown(api: TestClient, run: object) -> dict[str, Any]:
    async with api.get(f"/v1/jobs/job1/runs/{run}") as response:
        assert response.status == 200, await response.text()
        return await response.json()


def named_in(value: Any) -> list[tuple[int, str]]:
    """Return the runs that an answer names, at any depth, each by its group and its id."""
    if isinstance(value, list):
        return [run for part in value for run in named_in(part)]
    if not isinstance(value, dict):
        return []
    own = [(value["group"], value["run_id"])] if "group" in value or "run_id" in value else []
    return own + named_in([*value.values()])


async def test_answers_name_runs_by_number_and_as_text(node: ApiNode, api: TestClient) -> None:
    await define_groups(api, "db")
    await create(api, concurrency_groups=["db"])
    async with api.get("/v1/events?only=trigger,execution") as stream:
        received = events(stream)
        await anext(received)
        triggered = await (await api.post("/v1/jobs/job1/run", json={"at": format_rfc3339(NOW + SECOND)})).json()
        created = await (await api.post("/v1/jobs?runoncreate", json=triggered)).json()
        sent = [(await anext(received))[1] for _ in range(2)]
    parents = (ParentRun("other", NOW - 7, NOW),)
    running = msgspec.structs.replace(
        ran(NOW - 5, ExecutionState.RUNNING), origin=TriggerOrigin(parents=parents), concurrency_group="db"
    )
    await node.fly(running)
    answers = [triggered, created, sent]
    for path in (
        "triggers",
        "jobs/job1/triggers",
        "executions",
        "busy",
        "groups/db",
        f"jobs/job1/explain?at={format_rfc3339(NOW - 5)}",
    ):
        answers.append(await listed(api, f"/v1/{path}"))
        assert named_in(answers[-1]), path
    assert all(str(group) == run for group, run in named_in(answers))
    assert (NOW - 7, str(NOW - 7)) in named_in(answers)


async def test_notifications_name_the_runs_that_failed(node: ApiNode, api: TestClient) -> None:
    failed = NotificationSubject("job1", Outage(OutageKind.FAILED, NOW, NOW, run_id=NOW - 5, last=NOW - 3))
    fault = NotificationSubject("disk", Outage(OutageKind.FAULT, NOW, NOW))
    await node.write(Put(node.keys.of(NOTIFICATIONS)("7"), encode(Notification("ops", NOW, (failed, fault)))))
    (found,) = await listed(api, "/v1/notifications")
    named = [(subject["run_id"], subject["last_run_id"]) for subject in found["subjects"]]
    assert named == [(str(NOW - 5), str(NOW - 3)), ("", "")]


async def test_notifications_of_a_period(node: ApiNode, api: TestClient) -> None:
    for n in range(4):
        notification = Notification(
            "ops", NOW + n * SECOND, (NotificationSubject("job1", Outage(OutageKind.FAILED, NOW, NOW)),)
        )
        await node.write(Put(node.keys.of(NOTIFICATIONS)(str(n)), encode(notification)))
    period = f"since={format_rfc3339(NOW + SECOND)}&until={format_rfc3339(NOW + 2 * SECOND)}"
    assert [one["id"] for one in await listed(api, f"/v1/notifications?{period}")] == ["2", "1"]
    assert await problem(await api.get("/v1/notifications?since=soon"), 400, "since")


async def test_requests_name_runs_by_either(node: ApiNode, api: TestClient) -> None:
    await create(api)
    async with api.post("/v1/jobs/job1/executions", json=[imported(round(NOW, -4), run_id=str(NOW - 3))]) as response:
        assert response.status == 200, await response.text()
    await node.finish(ran(NOW - 2))
    for path in ("/v1/executions", "/v1/jobs/job1/executions"):
        for name in ("run_id", "group"):
            (found,) = await listed(api, f"{path}?{name}={NOW - 3}")
            assert found["run_id"] == str(NOW - 3)
    assert "whole number" in await problem(await api.get("/v1/executions?run_id=x"), 400, "run_id")


async def test_a_run_from_its_trigger_to_its_end(node: ApiNode, api: TestClient) -> None:
    await create(api)
    run = (await (await api.post("/v1/jobs/job1/run")).json())["run"]["run_id"]
    expected = {"job_name": "job1", "group": int(run), "run_id": run, "success": False, "only": None}
    assert await shown(api, run) == {**expected, "state": "waiting", "executions": []}
    waiting = Execution("job1", int(run), state=ExecutionState.QUEUED, reason=Reason.OVERLAP)
    await node.write(
        Delete(node.keys.trigger("job1", int(run))),
        Put(node.keys.run("job1", int(run)), encode(RunRecord((waiting,)))),
    )
    assert (await shown(api, run))["state"] == "waiting"
    failed, again = ran(int(run), ExecutionState.FAILED), ran(int(run), ExecutionState.QUEUED, attempt=2)
    await node.write(Put(node.keys.run("job1", int(run)), encode(RunRecord((failed, again)))))
    found = await shown(api, run)
    assert (found["state"], found["success"], len(found["executions"])) == ("running", False, 2)
    await node.history.write([failed], [])
    await node.finish(ran(int(run), attempt=2), b"fine\n")
    found = await shown(api, run)
    assert (found["state"], found["success"]) == ("ended", True)
    assert [execution["output"] for execution in found["executions"]] == ["fine\n", ""]
    assert (await shown(api, f"{run}?output_size_limit=2"))["executions"][0]["output"] == "e\n"


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([(1, "n1", "success"), (1, "n2", "success")], True),
        ([(1, "n1", "success"), (1, "n2", "failed")], False),
        ([(1, "n1", "success"), (1, "n2", "missed")], False),
        ([(1, "n1", "failed"), (2, "n1", "success")], True),
        ([(1, "n1", "failed"), (2, "n2", "success", "n1")], True),
        ([(1, "n1", "failed"), (2, "n2", "failed", "n1")], False),
        ([(1, "n1", "failed"), (1, "n2", "success"), (2, "n2", "success", "n1")], True),
        ([(1, "n1", "failed"), (1, "n2", "failed"), (2, "n1", "success")], False),
        ([(0, "", "skipped")], False),
    ],
)
async def test_a_run_succeeds_if_every_node_does(
    node: ApiNode, api: TestClient, runs: list[tuple[Any, ...]], expected: bool
) -> None:
    await create(api)
    for attempt, name, state, *retry_of in runs:
        ended = ran(NOW, ExecutionState(state), attempt=attempt, node=name)
        await node.history.write([msgspec.structs.replace(ended, retry_of="".join(retry_of))], [])
    found = await shown(api, NOW)
    assert (found["state"], found["success"], len(found["executions"])) == ("ended", expected, len(runs))


async def test_a_run_outlives_its_job(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(ran(NOW), b"fine\n")
    await api.delete("/v1/jobs/job1")
    assert (await shown(api, NOW))["executions"][0]["output"] == "fine\n"


async def test_a_run_that_another_server_has_just_stored(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The mirror has not seen the trigger yet: the server waits for it instead of denying the run."""
    await create(api)
    reached, asked, apply = node.mirror.wait_for_revision, asyncio.Event(), node.mirror._apply
    kept: list[Any] = []

    async def noted(revision: int) -> None:
        asked.set()
        await reached(revision)

    monkeypatch.setattr(node.mirror, "wait_for_revision", noted)
    monkeypatch.setattr(node.mirror, "_apply", kept.append)
    await node.store.commit([], [Put(node.keys.trigger("job1", NOW), encode(TriggerRecord(NOW)))])
    request = asyncio.create_task(shown(api, NOW))
    await asked.wait()
    assert not request.done()
    monkeypatch.setattr(node.mirror, "_apply", apply)
    for batch in kept:
        apply(batch)
    assert (await request)["state"] == "waiting"


@pytest.mark.parametrize("path", ["job1/runs/5", "job1/runs/x", f"job1/runs/{2**63}", "job1/runs/0"])
async def test_there_is_no_such_run(api: TestClient, path: str) -> None:
    await create(api)
    assert "has no run" in await problem(await api.get(f"/v1/jobs/{path}"), 404)


@pytest.mark.parametrize("path", ["job1/runs/5", "job1/runs/5/chain", "%FF%00/runs/5"])
async def test_the_run_of_a_deleted_job_is_missing_because_the_job_is(api: TestClient, path: str) -> None:
    await create(api)
    await api.delete("/v1/jobs/job1")
    assert "there is no job" in await problem(await api.get(f"/v1/jobs/{path}"), 404)
