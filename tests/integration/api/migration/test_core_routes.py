"""What migration adds to the core's routes, and the client's method for it."""

import asyncio

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.client import Client
from tests.integration.api.conftest import create, problem


@pytest.fixture
async def _moving(api: TestClient) -> None:
    await create(api, "moving")
    await create(api, "other")
    assert (await api.put("/v1/jobs/moving/counterpart", json={"scheduler": "cron", "name": "date"})).ok


@pytest.mark.usefixtures("_moving")
async def test_jobs_are_filtered_and_counted_by_their_counterpart(api: TestClient) -> None:
    for value, name in (("true", "moving"), ("false", "other")):
        assert [job["name"] for job in await (await api.get(f"/v1/jobs?counterpart={value}")).json()] == [name]
    assert (await (await api.get("/v1/overview")).json())["jobs"]["moving"] == 1


@pytest.mark.usefixtures("_moving")
async def test_a_job_with_a_counterpart_is_not_renamed(api: TestClient) -> None:
    assert "--forget" in await problem(await api.post("/v1/jobs/moving/rename", json={"name": "b"}), 409)


async def test_the_client_previews_a_crontab(api: TestClient) -> None:
    with Client(f"http://127.0.0.1:{api.port}") as client:
        preview = await asyncio.to_thread(client.preview_crontab, "@daily /opt/a", {"user": "shop"})
    assert preview["lines"][0]["description"] == "At 00:00"
