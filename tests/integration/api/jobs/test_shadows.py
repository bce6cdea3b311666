"""Shadows in the API: how they are written, shown and left out."""

from typing import Any

import pytest
from aiohttp.test_utils import TestClient
from msgspec.structs import replace

from dkronpy.api.jobs.audit_log import describe_edits
from dkronpy.core.model.job import CutoverMarker, Edit, Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails
from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.dashboard.api import period
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, create, job, problem
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.mentions import Mentions

MINUTE = 60 * SECOND
WRITES = [
    ("POST", "/v1/jobs", lambda fields: fields),
    ("PUT", "/v1/jobs/job1", lambda fields: fields),
    ("PATCH", "/v1/jobs/job1", lambda fields: fields),
    ("POST", "/v1/apply", lambda fields: {"jobs": [fields]}),
    ("POST", "/v1/restore", lambda fields: [fields]),
]


@pytest.fixture(autouse=True)
def _fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    """The server starts at `NOW`, and answers are not shared between the requests of a test."""
    monkeypatch.setattr("time.time_ns", lambda: NOW)
    monkeypatch.setattr(period, "CACHE_SECONDS", -1.0)


async def ask(api: TestClient, path: str, method: str = "GET", body: object = None) -> Any:
    async with api.request(method, path, json=body) as response:
        assert response.ok, await response.text()
        return await response.json() if response.status != 204 else None


def skipped(name: str, fire: int, reason: Reason = Reason.SHADOW) -> Execution:
    record = Execution(name, fire, state=ExecutionState.SKIPPED, reason=reason, fire=fire, decided=fire, finished=fire)
    if reason is not Reason.SHADOW:
        return record
    return replace(record, obstacle=ReasonDetails(nodes=(NODE,)), error=f"it would have run on {NODE}")


# ---- writing


@pytest.mark.parametrize(("method", "path", "body"), WRITES)
async def test_only_a_write_that_names_it_changes_it(
    node: ApiNode, api: TestClient, method: str, path: str, body: Any
) -> None:
    await create(api, shadow=True)
    for owner, fields, shadow in (
        ("a", {}, True),
        ("b", {"shadow": None}, True),
        ("c", {"shadow": False}, False),
        ("d", {}, False),
        ("e", {"shadow": True}, True),
    ):
        await ask(api, path, method, body(job(owner=owner, **fields)))
        shown = await ask(api, "/v1/jobs/job1")
        assert (shown["owner"], shown["shadow"], shown["disabled"]) == (owner, shadow, False)


@pytest.mark.parametrize(("method", "path", "body"), [each for each in WRITES if each[1] != "/v1/apply"])
async def test_a_write_keeps_what_another_server_has_just_switched(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch, method: str, path: str, body: Any
) -> None:
    await create(api)
    put = node.catalog.jobs.put

    async def put_after_another(*arguments: Any, **options: Any) -> Any:
        await put(replace(node.mirror.jobs["job1"].value, shadow=True), by="test")
        return await put(*arguments, **options)

    monkeypatch.setattr(node.catalog.jobs, "put", put_after_another)
    await ask(api, path, method, body(job(owner="a")))
    shown = await ask(api, "/v1/jobs/job1")
    assert (shown["owner"], shown["shadow"]) == ("a", True)


async def test_a_value_that_is_no_switch_is_refused(api: TestClient) -> None:
    async with api.post("/v1/jobs", json=job(shadow="maybe")) as response:
        assert "true or false" in await problem(response, 400, "shadow")


# ---- starting


async def test_nothing_starts_a_shadow(node: ApiNode, api: TestClient) -> None:
    await create(api, shadow=True)
    link = await ask(api, "/v1/jobs/job1/links", "POST", {"once": True})
    for path, body in (
        ("/v1/jobs/job1/run", None),
        ("/v1/jobs/job1/run", {"at": format_rfc3339(NOW + MINUTE)}),
        ("/v1/jobs/job1/backfill", {"from": format_rfc3339(NOW - MINUTE)}),
        ("/v1/jobs?runoncreate", job()),
        (link["path"], None),
    ):
        async with api.post(path, json=body) as response:
            assert "is a shadow" in await problem(response, 409, "shadow")
    assert not node.mirror.triggers
    await ask(api, "/v1/jobs/job1", "PATCH", {"shadow": False})
    await ask(api, link["path"], "POST")
    assert len(node.mirror.triggers) == 1, "the link was not used up"


async def test_a_backfill_leaves_out_what_the_old_scheduler_may_have_run(node: ApiNode, api: TestClient) -> None:
    node.now = NOW - 3 * MINUTE
    await create(api, schedule="0 * * * * *", shadow=True)
    await node.finish(skipped("job1", NOW - NOW % MINUTE))
    node.now = NOW
    await ask(api, "/v1/jobs/job1", "PATCH", {"shadow": False})
    await node.state("job1", adopted=NOW)
    await node.write(Put(node.keys.cursor(), encode(Cursor(NOW, "job1"))))
    body = {"from": format_rfc3339(NOW - 3 * MINUTE), "dry_run": True}
    choice = await ask(api, "/v1/jobs/job1/backfill", "POST", body)
    assert (choice["fires"], choice["left_out"]) == ([], {"shadow": 3})
    assert len((await ask(api, "/v1/jobs/job1/backfill", "POST", {**body, "policy": "all"}))["fires"]) == 3


# ---- showing


async def test_filters_and_the_graph(api: TestClient) -> None:
    await create(api, "a", shadow=True)
    await create(api, "b", parent_job="a")
    for query, name in (("shadow=true", "a"), ("shadow=false", "b")):
        assert [shown["name"] for shown in await ask(api, f"/v1/jobs?{query}")] == [name]
    assert [shown["shadow"] for shown in (await ask(api, "/v1/graph"))["jobs"]] == [True, False]


async def test_fires_say_where_they_would_run(node: ApiNode, api: TestClient) -> None:
    node.now = NOW - 2 * MINUTE
    await create(api, schedule="0 * * * * *", shadow=True)
    node.now, fire = NOW, NOW - NOW % MINUTE
    await node.finish(skipped("job1", fire))
    (record,) = await ask(api, "/v1/jobs/job1/executions?skipped=true")
    assert (record["reason"], record["would_run_on"]) == ("shadow", [NODE])
    past, coming = [await ask(api, f"/v1/jobs/job1/explain?at={format_rfc3339(at)}") for at in (fire, fire + MINUTE)]
    assert past["explanation"] == Mentions("did not run … shadow … on node1")
    assert coming["verdict"] == "will_not_run"
    assert coming["explanation"] == Mentions("shadow … would run on node1")


def test_a_switch_is_one_change() -> None:
    shadow = Job("a", shadow=True)
    inside = [replace(shadow, handover=CutoverMarker(open=True)), Job("a", handover=CutoverMarker(elsewhere=("n1",)))]
    edits = [Edit(since, job=definition) for since, definition in enumerate((shadow, *inside, Job("a")), 1)]
    assert [(change.action, [*change.changes]) for change in describe_edits(edits)] == [
        ("changed", ["shadow"]),
        ("created", []),
    ]


# ---- counting


async def test_a_shadow_counts_in_no_figure(node: ApiNode, api: TestClient) -> None:
    node.now = NOW - 10 * MINUTE
    await create(api, "live")
    await create(api, "shadow", shadow=True)
    await create(api, "taken")
    node.now = NOW
    await node.state("shadow", status=JobStatus.FAILED)
    await node.state("taken", shadow_until=NOW - 5 * MINUTE)
    failed = Execution("shadow", NOW - 9 * MINUTE, 1, NODE, ExecutionState.FAILED, finished=NOW - 9 * MINUTE)
    for record in (
        failed,
        skipped("shadow", NOW - MINUTE),
        skipped("taken", NOW - 5 * MINUTE),
        skipped("taken", NOW - 5 * MINUTE + SECOND, Reason.OVERLAP),
        skipped("live", NOW - MINUTE, Reason.OVERLAP),
    ):
        await node.finish(record)
    await ask(api, "/v1/overview")
    await node.fly(skipped("shadow", NOW))
    await node.fly(replace(failed, run_id=NOW - SECOND, finished=NOW))

    overview = await ask(api, "/v1/overview")
    assert overview["jobs"] == {"total": 3, "disabled": 0, "failing": 0, "in_outage": 0, "shadow": 1, "moving": 0}
    assert (overview["day"]["skipped"], overview["problems"]) == (2, [])
    assert [fire["job"] for fire in overview["upcoming"]] == ["live", "taken"]
    counts = await ask(api, "/v1/period")
    assert (counts["total"]["skipped"], counts["recovered"]) == (2, [])
    assert [load["name"] for load in (await ask(api, "/v1/schedule/heatmap?jobs=true"))["jobs"]] == ["live", "taken"]
    assert [*(await ask(api, "/debug/vars"))["cron_entries"]] == ["live", "taken"]
    assert (await ask(api, "/v1/jobs/taken/history"))["state"] == ["skipped"]
