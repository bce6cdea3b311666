"""No write of a group, calendar, channel or role undoes another, and jobs only name groups that exist."""

import asyncio

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.client import Client, Conflict
from dkronpy.features.documents.kinds import plan_change, write_change
from dkronpy.util.files.documents import FileDocument
from tests.integration.api.conftest import create, job, problem

KINDS = {"group": {"max": 2}, "calendar": {}, "channel": {"mail": "a@example.com"}, "role": {"level": "viewer"}}
CREATE = {"If-None-Match": "*"}


@pytest.mark.parametrize("kind", KINDS)
async def test_conditions(api: TestClient, kind: str) -> None:
    path = f"/v1/{kind}s/x"

    async def put(description: str, headers: dict[str, str]) -> int:
        return (await api.put(path, json={**KINDS[kind], "description": description}, headers=headers)).status

    async def as_read() -> dict[str, str]:
        return {"If-Match": (await api.get(path)).headers["ETag"]}

    assert await put("none", {"If-Match": "*"}) == 412
    assert await put("first", CREATE) == 201
    assert await put("second", CREATE) == 412
    first = await as_read()
    assert sorted(await asyncio.gather(put("ann", first), put("ben", first))) == [200, 412]
    assert f"the {kind}" in await problem(await api.delete(path, headers=first), 412)
    last = await as_read()
    assert (await api.delete(path, headers=last)).status == 200
    assert await put("deleted", last) == 412
    assert await put("again", CREATE) == 201


@pytest.mark.parametrize("kind", KINDS)
async def test_apply_keeps_what_was_written_after_its_plan(api: TestClient, kind: str) -> None:
    document = FileDocument("x.yml", {"kind": kind, "name": "x", **KINDS[kind]})
    with Client(f"http://127.0.0.1:{api.port}") as client:
        for description in ("created meanwhile", "changed meanwhile"):
            plan = await asyncio.to_thread(plan_change, client, document)
            await api.put(f"/v1/{kind}s/x", json={**KINDS[kind], "description": description}, raise_for_status=True)
            with pytest.raises(Conflict):
                await asyncio.to_thread(write_change, client, plan)


async def test_a_group_exists_for_as_long_as_jobs_name_it(api: TestClient) -> None:
    member = job(concurrency_groups=["db"])
    assert "create it first" in await problem(await api.post("/v1/jobs", json=member), 400, "concurrency_groups.0")
    await problem(await api.post("/v1/apply", json={"jobs": [member]}), 400, "jobs.0.concurrency_groups.0")
    assert (await api.post("/v1/apply", json={"jobs": [member], "dry_run": True, "groups": ["db"]})).status == 200
    await api.put("/v1/groups/db", json={}, raise_for_status=True)
    await create(api, concurrency_groups=["db"])
    assert "job1" in await problem(await api.delete("/v1/groups/db"), 409)
    await api.delete("/v1/jobs/job1", raise_for_status=True)
    assert (await api.delete("/v1/groups/db")).status == 200


async def test_a_restored_job_keeps_its_undefined_group(api: TestClient) -> None:
    await api.post("/v1/restore?atomic=true", json=[job(concurrency_groups=["db"])], raise_for_status=True)
    assert (await api.patch("/v1/jobs/job1", json={"owner": "ann"})).status == 200
