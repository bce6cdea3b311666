"""A request with an Idempotency-Key takes effect once."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.client import AsyncClient
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.storage.catalog.writers import idempotency
from tests.integration.api.conftest import NOW, SECOND, create, job, problem
from tests.integration.api.runs.test_backfills import at, ready
from tests.support.agents.api_node import NODE, ApiNode, api_node
from tests.support.agents.signed_in import SignedIn
from tests.support.storage.memory_store import Fault, MemoryData, MemoryStore

RUN = "/v1/jobs/job1/run"
KEY = {"Idempotency-Key": "the-key"}
WRITES = [
    ("POST", RUN, {"env": {"A": "1"}}),
    ("POST", RUN, {"at": "2026-11-18T12:00:00Z"}),
    ("POST", "/v1/jobs/job1", None),
    ("POST", "/v1/jobs/job1/toggle", None),
    ("POST", "/v1/jobs/job1/backfill", {"from": at(0), "to": at(5)}),
    ("POST", "/v1/jobs/job1/links", {}),
    ("POST", "/v1/silences", {"jobs": ["job1"], "for": "1h"}),
    ("POST", "/v1/jobs?runoncreate", job()),
    ("PUT", "/v1/jobs/new?runoncreate", job("new")),
    ("PATCH", "/v1/jobs?runoncreate", job("new")),
    ("PATCH", "/v1/jobs/job1", {"owner": "ops"}),
]


def memory(node: ApiNode) -> MemoryStore:
    assert isinstance(node.store, MemoryStore)
    return node.store


def lose_next_answer(node: ApiNode) -> None:
    faults = iter([Fault.UNANSWERED])
    memory(node).fault = lambda _guards, _operations: next(faults, None)


async def sent(api: TestClient, method: str, path: str, body: Any = None) -> tuple[Any, bool]:
    """Return what matters of the response, and whether it is marked as a repetition."""
    async with api.request(method, path, json=body, headers=KEY) as response:
        assert response.ok, await response.text()
        headers = [response.headers.get(name) for name in ("Location", "ETag", "Cache-Control")]
        return (response.status, headers, await response.json()), "Idempotent-Replayed" in response.headers


@pytest.mark.parametrize(("method", "path", "body"), WRITES)
async def test_two_servers_carry_out_a_request_once(tmp_path: Path, method: str, path: str, body: Any) -> None:
    data = MemoryData()
    async with (
        api_node(tmp_path, store=MemoryStore(data, latency=lambda: 0.005)) as one,
        api_node(tmp_path, store=MemoryStore(data, latency=lambda: 0.005)) as other,
        TestClient(TestServer(one.app)) as first,
        TestClient(TestServer(other.app)) as second,
    ):
        await ready(one, first)
        await one.catalog.links.ensure_secret()
        other.now, before = NOW, data.revision
        await other.mirror.wait_for_revision(before)
        answers = await asyncio.gather(*(sent(api, method, path, body) for api in (first, second) * 2))
        answers.append(await sent(second, method, path, body))
    assert data.revision == before + 1
    assert [answer for answer, _ in answers] == [answers[0][0]] * 5
    assert sum(repeated for _, repeated in answers) == 4


async def test_a_single_use_link_answers_again_and_stays_secret(node: ApiNode, api: TestClient) -> None:
    await create(api)
    (_, _, link), _ = await sent(api, "POST", "/v1/jobs/job1/links", {"once": True})
    used, _ = await sent(api, "POST", link["path"])
    assert await sent(api, "POST", link["path"]) == (used, True)
    await problem(await api.post(link["path"], headers={"Idempotency-Key": "another"}), 410)
    await problem(await api.post(link["path"] + "x", headers=KEY), 404)
    assert len(node.mirror.triggers) == 1
    stored = repr(memory(node).data.entries)
    assert link["path"].rpartition(".")[2] not in stored
    assert "the-key" not in stored


async def test_a_write_that_changed_nothing_does_not_bring_the_job_back_later(node: ApiNode, api: TestClient) -> None:
    await api.put("/v1/jobs/job1", json=job())
    revision = node.mirror.jobs["job1"].revision
    await sent(api, "PUT", "/v1/jobs/job1", job())
    assert node.mirror.jobs["job1"].revision == revision
    await api.delete("/v1/jobs/job1")
    await problem(await api.put("/v1/jobs/job1", json=job(), headers=KEY), 410)
    assert "job1" not in node.mirror.jobs


async def test_a_backfill_without_fires_uses_up_its_key(node: ApiNode, api: TestClient) -> None:
    await ready(node, api)
    request = "POST", "/v1/jobs/job1/backfill", {"from": at(4), "to": at(5)}
    first, _ = await sent(api, *request)
    assert first[2]["fires"] == []
    assert await sent(api, *request) == (first, True)


async def test_a_refused_request_does_not_use_up_a_key(node: ApiNode, api: TestClient) -> None:
    await problem(await api.post(RUN, headers=KEY), 404)
    await create(api)
    lose_next_answer(node)
    await problem(await api.post(RUN, headers=KEY), 503)
    async with api.post(RUN, headers={"Idempotency-Key": '"the-key"'}) as response:
        assert [*node.mirror.triggers] == [("job1", (await response.json())["run"]["group"])]
    for path, body in ((RUN, {"env": {"A": "1"}}), ("/v1/jobs/job1/toggle", None)):
        assert "another request" in await problem(await api.post(path, json=body, headers=KEY), 422, "Idempotency-Key")
    await api.delete("/v1/jobs/job1")
    assert "has been carried out" in await problem(await api.post(RUN, headers=KEY), 410)


@pytest.mark.parametrize(("path", "body"), [(RUN, None), ("/v1/jobs", job(owner="ann"))])
async def test_a_repetition_follows_a_rename(node: ApiNode, api: TestClient, path: str, body: Any) -> None:
    await create(api)
    (status, _, first), _ = await sent(api, "POST", path, body)
    await api.post("/v1/jobs/job1/rename", json={"name": "job2"})
    (status_again, _, second), repeated = await sent(api, "POST", path, body)
    assert (status_again, second.get("name"), second.get("run"), repeated) == (status, "job2", first.get("run"), True)
    assert [*node.mirror.jobs] == ["job2"]


@pytest.mark.parametrize("reuses_name", [False, True])
@pytest.mark.parametrize(("action", "body"), [("backfill", {"from": at(0), "to": at(5)}), ("links", {}), ("rerun", {})])
async def test_a_repetition_finds_its_result_after_a_rename(
    node: ApiNode, api: TestClient, action: str, body: Any, reuses_name: bool
) -> None:
    await ready(node, api)
    await node.finish(Execution("job1", NOW - SECOND, 1, NODE, ExecutionState.FAILED, fire=NOW - SECOND, epoch=1))
    (status, _, first), _ = await sent(api, "POST", f"/v1/jobs/job1/{action}", body)
    await api.post("/v1/jobs/job1/rename", json={"name": "job2"})
    if reuses_name:
        await create(api)
    revision = node.mirror.revision
    (status_again, _, second), repeated = await sent(api, "POST", f"/v1/jobs/job1/{action}", body)
    assert (status_again, repeated, node.mirror.revision) == (status, True, revision)
    assert second.get("backfill", second)["job_name"] == "job2"
    assert [second.get(key) for key in ("id", "run", "fires")] == [first.get(key) for key in ("id", "run", "fires")]


@pytest.mark.parametrize(("scope", "status"), [({"owners": ["bob"]}, 201), ({"jobs": ["job1"]}, 410)])
async def test_a_team_repeats_a_request_if_it_still_has_the_renamed_job(
    signed_in: SignedIn, scope: dict[str, Any], status: int
) -> None:
    await signed_in.role("team", level="editor", **scope)
    bob = await signed_in.token("bob", "team")
    await signed_in.job("job1", owner="bob")
    assert (await bob.post("/v1/jobs/job1/links", headers=KEY)).status == 201
    run = await (await bob.post(RUN, headers={"Idempotency-Key": "run"})).json()
    assert (await signed_in.admin.post("/v1/jobs/job1/rename", json={"name": "job2"})).status == 200
    async with bob.post("/v1/jobs/job1/links", headers=KEY) as response:
        assert (response.status, "job2" in await response.text()) == (status, status == 201)
    async with bob.post(RUN, headers={"Idempotency-Key": "run"}) as response:
        assert (await response.json()).get("run") == (run["run"] if status == 201 else None)
    await problem(await bob.post(RUN, headers={"Idempotency-Key": "new"}), 404)
    assert [*signed_in.node.mirror.triggers] == [("job2", run["run"]["group"])]


@pytest.mark.parametrize("key", ["", "k" * 256, "schlüssel"])
async def test_bad_keys(node: ApiNode, api: TestClient, key: str) -> None:
    await create(api)
    await problem(await api.post(RUN, headers={"Idempotency-Key": key}), 400, "Idempotency-Key")
    assert not node.mirror.triggers


async def test_callers_have_their_own_keys_for_a_day(signed_in: SignedIn, monkeypatch: pytest.MonkeyPatch) -> None:
    node = signed_in.node
    await signed_in.job("job1")
    quiet, busy = signed_in.admin, await signed_in.token("busy", "admin")

    async def repeated(person: Any, key: str) -> bool:
        node.now = (node.now or 0) + SECOND
        async with person.post(RUN, headers={"Idempotency-Key": key}) as response:
            assert response.status == 200
            return "Idempotent-Replayed" in response.headers

    assert [await repeated(quiet, "a"), *[await repeated(busy, key) for key in "abc"]] == [False] * 4
    monkeypatch.setattr(idempotency, "MAX_RECORDS_PER_CALLER", 2)
    await node.catalog.idempotency_records.prune()
    assert [await repeated(quiet, "a"), *[await repeated(busy, key) for key in "abc"]] == [True, False, True, True]
    node.now = NOW + idempotency.RETENTION_NS + 60 * SECOND
    await node.catalog.idempotency_records.prune()
    assert not [key for key in memory(node).data.entries if "/receipts/" in key]


async def test_the_client_repeats_a_request_whose_answer_was_lost(node: ApiNode, api: TestClient) -> None:
    await create(api)
    async with AsyncClient(f"http://127.0.0.1:{api.port}") as client:
        lose_next_answer(node)
        group = await client.run_job("job1")
        assert [*node.mirror.triggers] == [("job1", group)]
        assert await client.run_job("job1") != group
        assert len(node.mirror.triggers) == 2
