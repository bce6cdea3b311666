"""Unknown parameters and fields are refused. Dkron's routes only refuse near misses."""

import asyncio

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.client import Client, NotFound, Refused
from tests.integration.api.conftest import NOW, create, job, problem
from tests.integration.api.runs.test_executions import ran
from tests.support.agents.api_node import ApiNode

REFUSED = [
    ("POST /v1/apply?dry_run=true", {"jobs": [job("new")]}, "dry_run", "in the JSON body"),
    ("PUT /v1/settings", {"envs": {"A": "1"}}, "envs", "did you mean env?"),
    ("POST /v1/jobs/job1/backfill", {"from": "2026-11-18T00:00:00Z", "dryRun": True}, "dryRun", "dry_run?"),
    ("POST /v1/jobs/job1/links", {"one_time": True}, "one_time", "unknown field"),
    ("POST /v1/jobs/job1/executions", [{"group": 1, "sucess": True}], "[0].sucess", "success?"),
    ("POST /v1/trials", job(qqq=1), "qqq", "unknown field"),
    ("POST /v1/schedule/preview", {"schedule": "@daily", "tz": "UTC"}, "tz", "timezone?"),
    ("POST /v1/standby/promote", {"force": True}, "force", "unknown field"),
    ("PUT /v1/channels/ops", {"mail": "a@example.com", "rules": [{"job": "a"}]}, "rules.0.job", "jobs?"),
    ("PATCH /v1/jobs/job1", {"qqq": 1}, "qqq", "unknown field"),
    ("GET /v1/executions?qqq=1", None, "qqq", "this route has _order"),
    ("GET /v1/executions?tags=web", None, "tags", "tags[KEY]?"),
    # Dkron's routes
    ("DELETE /v1/jobs/job1?dry_run=true", None, "dry_run", "unknown parameter"),
    ("DELETE /v1/jobs/job1", {"dryRun": True}, "dryRun", "unknown field"),
    ("DELETE /v1/jobs/job1/executions?status=failed", None, "status", "unknown parameter"),
    ("POST /v1/pause", {"job": "job1"}, "job", "unknown field"),
    ("POST /v1/jobs/job1/run", {"params": {"DRY": "yes"}}, "params", "parameters?"),
    ("POST /v1/jobs", job("new", tag={"role": "web"}), "tag", "tags?"),
    ("POST /v1/jobs", job("new", enabled=False), "enabled", "disabled with the opposite value"),
    (
        "POST /v1/jobs",
        job("new", executor_config={"command": "date", "timout": "1s"}),
        "executor_config.timout",
        "timeout?",
    ),
    ("GET /v1/jobs?tag[role]=web", None, "tag[role]", "tags[KEY]?"),
    ("GET /v1/jobs?enabled=true", None, "enabled", "disabled with the opposite value"),
]


async def test_refused_requests_change_nothing(node: ApiNode, api: TestClient) -> None:
    await create(api)
    revision = node.mirror.revision
    for endpoint, body, field, fix in REFUSED:
        assert fix in await problem(await api.request(*endpoint.split(), json=body), 400, field), endpoint
    assert node.mirror.revision == revision


async def test_dkrons_routes_ignore_what_resembles_nothing(api: TestClient) -> None:
    created = await create(api, team="shop", title="nightly")
    assert [warning["field"] for warning in created["warnings"]] == ["team", "title"]
    for path in ("jobs?_=17&pretty", "jobs/job1/executions?_start=0&_end=25&jobs=job1", "busy?_sort=id&_order=ASC"):
        assert (await api.get(f"/v1/{path}")).status == 200
    assert (await api.post("/v1/jobs/job1/run", json={"receiver": "ops", "status": "firing"})).status == 200


async def test_a_job_keeps_its_unknown_option(api: TestClient) -> None:
    await create(api, executor_config={"command": "date", "qqq": "1"})
    assert (await api.patch("/v1/jobs/job1", json={"owner": "ann"})).status == 200


async def test_responses_can_be_sent_back(api: TestClient) -> None:
    written = {
        "groups/db": {"max": 2},
        "calendars/feasts": {"days": ["12-24"]},
        "channels/ops": {"mail": "a@example.com"},
        "views/all": {"address": "#/jobs"},
        "settings": {"env": {"A": "1"}},
        "jobs/job1": job(),
    }
    for path, body in written.items():
        response = await api.put(f"/v1/{path}", json=body, raise_for_status=True)
        again = await api.put(f"/v1/{path}", json=await response.json(), headers={"Prefer": "handling=strict"})
        assert again.status == 200, await again.text()


async def test_the_client_is_refused_on_dkrons_routes_too(api: TestClient) -> None:
    with Client(f"http://127.0.0.1:{api.port}") as client:
        with pytest.raises(Refused, match="team: unknown parameter"):
            await asyncio.to_thread(client.jobs, {"team": "shop"})
        with pytest.raises(Refused, match="team: unknown field"):
            await asyncio.to_thread(client.put_job, job(team="shop"))


async def test_the_client_finds_the_kept_run_of_a_deleted_job(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(ran(NOW), b"out")
    await api.delete("/v1/jobs/job1", raise_for_status=True)
    with Client(f"http://127.0.0.1:{api.port}") as client:
        assert [run["state"] for run in await asyncio.to_thread(list, client.executions("job1"))] == ["success"]
        assert await asyncio.to_thread(list, client.executions("job1", {"status": "failed"})) == []
        with pytest.raises(NotFound):
            await asyncio.to_thread(list, client.executions("misspelt"))
