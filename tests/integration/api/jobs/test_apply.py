"""POST /v1/apply: many jobs at once."""

import hashlib
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.cluster.config import FileToken, TokenScope
from dkronpy.core.model.job import Job, parse_job
from dkronpy.storage.store.contract import StoreUnavailableError
from tests.integration.api.conftest import create, job, problem
from tests.support.agents.api_node import ApiNode
from tests.support.mentions import Mentions


async def applied(api: TestClient, *jobs: Any, **more: Any) -> list[dict[str, Any]]:
    async with api.post("/v1/apply", json={"jobs": jobs, **more}) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def stored(api: TestClient) -> dict[str, Any]:
    async with api.get("/v1/jobs") as response:
        return {found["name"]: found for found in await response.json()}


async def test_only_writes_what_differs(node: ApiNode, api: TestClient) -> None:
    same = await create(api, "same", tags={"role": "db"})
    await create(api, "other", metadata={"team": "x"})
    before = await stored(api)

    rows = await applied(api, job("new"), same, job("other", retries=2))
    assert [(row["kind"], row["name"], row["action"]) for row in rows] == [
        ("job", "new", "created"),
        ("job", "same", "unchanged"),
        ("job", "other", "changed"),
    ]
    assert rows[0]["changes"] == [
        {"field": "schedule", "old": None, "new": "@every 10s"},
        {"field": "executor", "old": None, "new": "shell"},
        {"field": "executor_config.command", "old": None, "new": "date"},
    ]
    assert (rows[1]["changes"], rows[2]["changes"]) == (
        [],
        [{"field": "retries", "old": 0, "new": 2}, {"field": "metadata.team", "old": "x", "new": None}],
    )
    after = await stored(api)
    assert after.keys() == {"new", "same", "other"}
    assert after["same"]["updated_at"] == before["same"]["updated_at"]


async def test_a_new_parent_announces_the_dependents_that_follow(node: ApiNode, api: TestClient) -> None:
    await applied(api, job("child", parent_job="parent"), job("parent"))
    assert [edit.dependents for edit in await node.catalog.jobs.list_edits("parent")] == [1]


async def test_parents_come_first(api: TestClient) -> None:
    rows = await applied(
        api, job("c", schedule="", parent_job="b"), job("b", schedule="", depends_on={"parents": ["a"]}), job("a")
    )
    assert [row["name"] for row in rows] == ["a", "b", "c"]
    assert (await stored(api)).keys() == {"a", "b", "c"}


@pytest.mark.parametrize(
    ("found", "field", "message"),
    [
        (job("a", retry={"intial": "5m"}), "jobs.1.retry.intial", "unknown field; did you mean initial?"),
        (job("a", retries=-1), "jobs.1.retries", "must be at least 0"),
        (job("a", processors={"log": {"forwad": "1"}}), "jobs.1.processors.log.forwad", "did you mean forward?"),
        (job("a", calendars=["gone"]), "jobs.1.calendars.0", "there is no calendar 'gone'"),
        (job("a", notify=["gone"]), "jobs.1.notify.to.0", "there is no channel 'gone'"),
        (job("a", schedule="", parent_job="gone"), "jobs.1.parent_job", "'gone' does not exist"),
        (job("a", schedule="", parent_job="a"), "jobs.1.parent_job", "a → a"),
        (job("good"), "jobs.1.name", "name of jobs.0"),
        ({"schedule": "@daily"}, "jobs.1.name", "is missing"),
        (5, "jobs.1", "must be an object"),
    ],
)
async def test_an_invalid_job_rejects_all(api: TestClient, found: Any, field: str, message: str) -> None:
    for dry_run in (False, True):
        async with api.post("/v1/apply", json={"jobs": [job("good"), found], "dry_run": dry_run}) as response:
            assert message in await problem(response, 400, field)
    assert await stored(api) == {}


async def test_every_problem_is_reported_at_once(api: TestClient) -> None:
    jobs = [
        job("a", retries=-1, Tags={}),
        job("b", schedule="x"),
        job("c", schedule="", depends_on={"parents": ["a", "gone"]}),
    ]
    async with api.post("/v1/apply", json={"jobs": jobs}) as response:
        assert response.status == 400
        assert [error["field"] for error in (await response.json(content_type=None))["errors"]] == [
            *("jobs.0.Tags", "jobs.0.retries", "jobs.1.schedule", "jobs.2.depends_on.parents.1.job")
        ]


async def test_says_if_only_the_first_problems_are_listed(api: TestClient) -> None:
    async with api.post("/v1/apply", json={"jobs": [{"name": f"a{index}"} for index in range(2000)]}) as response:
        assert await problem(response, 400, "") == "these are the first 1000 problems"


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({}, "jobs"),
        ({"jobs": {}}, "jobs"),
        ({"jobs": [], "dryrun": True}, "dryrun"),
        ({"jobs": [], "calendars": {"c": {}}}, ""),
        ({"jobs": [], "dry_run": True, "calendars": {"c": {"days": ["x"]}}}, "calendars.c.days"),
    ],
)
async def test_rejects_other_requests(api: TestClient, body: Any, field: str) -> None:
    async with api.post("/v1/apply", json=body) as response:
        await problem(response, 400, field)


async def test_a_dry_run_shows_fires_and_writes_nothing(api: TestClient) -> None:
    await create(api, "a")
    await create(api, "b")
    noon = {"schedule": "0 0 12 * * *", "timezone": "UTC"}
    rows = await applied(
        api,
        job("a", **noon, calendars=["new"], notify=["ops"]),
        job("b", retries=1),
        job("c", **noon, disabled=True),
        dry_run=True,
        calendars={
            "new": {
                "days": ["2026-11-19"],
                "timezone": "Europe/Berlin",
                "blackouts": [{"start": "2026-11-20 12:30", "end": "2026-11-20 13:30"}],
            }
        },
        channels=["ops"],
    )
    assert [row["action"] for row in rows] == ["changed", "changed", "created"]
    assert rows[0]["fires"]["old"][0]["time"] == "2026-11-18T11:06:50Z"
    assert [fire["time"] for fire in rows[0]["fires"]["new"]] == [
        *("2026-11-18T12:00:00Z", "2026-11-21T12:00:00Z", "2026-11-22T12:00:00Z")
    ]
    assert ("fires" in rows[1], rows[2]["fires"]) == (False, {})
    assert (await stored(api)).keys() == {"a", "b"}


async def test_warnings(api: TestClient) -> None:
    await api.post("/v1/restore", json=[job("a", executor_config={"command": "date", "Timeout": "5s"})])
    config = {"command": "date", "mem_limit": "512B", "Timeout": "5s"}
    (row,) = await applied(api, job("a", executor_config=config))
    assert [warning["field"] for warning in row["warnings"]] == ["executor_config.Timeout", "executor_config.mem_limit"]
    async with api.post("/v1/apply", json={"jobs": [job("b", executor_config=config)]}) as response:
        await problem(response, 400, "jobs.0.executor_config.Timeout")


async def test_jobs_of_a_directory_are_refused(node: ApiNode, api: TestClient) -> None:
    await node.catalog.jobs.put(msgspec.structs.replace(parse_job(job("a")), source="/etc/dkron/jobs"), by="x")
    rows = await applied(api, job("a", retries=1), job("b"))
    assert [(row["name"], row["action"]) for row in rows] == [("a", "refused"), ("b", "created")]
    assert "dkron job detach a" in rows[0]["problem"]
    assert [row["action"] for row in await applied(api, job("a"))] == ["unchanged"]


async def test_a_job_changed_in_the_meantime_is_not_overwritten(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await create(api, "a")
    put = node.catalog.jobs.put

    async def change_first(new: Job, **options: Any) -> Any:
        await put(parse_job(job("a", retries=5)), by="someone")
        return await put(new, **options)

    monkeypatch.setattr(node.catalog.jobs, "put", change_first)
    (row,) = await applied(api, job("a", retries=1))
    assert (row["action"], row["problem"]) == ("conflict", Mentions("changed … apply again"))
    assert (await stored(api))["a"]["retries"] == 5


async def test_stops_when_the_store_fails(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    put = node.catalog.jobs.put

    async def fail(new: Job, **options: Any) -> Any:
        if new.name == "b":
            raise StoreUnavailableError("it does not answer")
        return await put(new, **options)

    monkeypatch.setattr(node.catalog.jobs, "put", fail)
    rows = await applied(api, job("a"), job("b"), job("c", schedule="", parent_job="a"))
    assert [(row["name"], row["action"]) for row in rows] == [("a", "created"), ("b", "failed"), ("c", "failed")]
    assert rows[1]["problem"] == rows[2]["problem"]
    assert "it does not answer" in rows[1]["problem"]
    assert (await stored(api)).keys() == {"a"}


async def test_a_long_chain_of_parents(api: TestClient) -> None:
    chain = [job("j0"), *(job(f"j{index}", schedule="", parent_job=f"j{index - 1}") for index in range(1, 3000))]
    async with api.post("/v1/apply", json={"jobs": chain}) as response:
        assert await problem(response, 400, "jobs.51.parent_job") == Mentions("50 ancestors")
    assert len(await applied(api, *chain[:51])) == 51


async def test_a_dry_run_needs_no_token_that_may_write(node: ApiNode, api: TestClient) -> None:
    tokens = (FileToken(TokenScope.READ, "dashboard", hashlib.sha256(b"secret").digest()),)
    node.settings = node.settings.with_values(tokens=tokens)
    for dry_run, status in ((True, 200), (False, 403)):
        body, headers = {"jobs": [job()], "dry_run": dry_run}, {"Authorization": "Bearer secret"}
        async with api.post("/v1/apply", json=body, headers=headers) as response:
            assert response.status == status
            if dry_run:
                assert [row["action"] for row in await response.json()] == ["created"]
