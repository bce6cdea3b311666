"""POST /v1/jobs/{job}/rename: what moves with a job, what is refused, and what the user is told."""

import asyncio
from typing import Any
from unittest.mock import AsyncMock

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.api.jobs import rename as rename_module
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.storage.backup.file import BackupExecution
from dkronpy.storage.backup.take import take_backup
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, SECOND, create, job, problem
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.agents.signed_in import SignedIn
from tests.support.mentions import Mentions


def rename(api: Any, old: str, new: str) -> Any:
    return api.post(f"/v1/jobs/{old}/rename", json={"name": new})


async def answer(request: Any) -> Any:
    async with request as response:
        assert response.status < 300, await response.text()
        return await response.json(content_type=None)


async def test_everything_about_a_job_moves_with_it(node: ApiNode, api: TestClient) -> None:
    await create(api, "a")
    await answer(api.patch("/v1/jobs/a", json={"retries": 2}))
    await create(api, "child", schedule="", parent_job="a", shadow=True)
    await node.state("a", success_count=1, adopted=node.mirror.jobs["a"].value.since)
    await node.finish(Execution("a", NOW, 1, NODE, ExecutionState.SUCCESS, started=NOW, finished=NOW), b"done")
    await answer(api.post("/v1/silences", json={"jobs": ["a"], "for": "1h"}))
    await answer(api.post("/v1/jobs/a/run", json={"at": "2030-01-01T00:00:00Z"}))
    await answer(api.put("/v1/views/mine", json={"address": "#/timeline?job=a&job=ab"}))
    link = await answer(api.post("/v1/jobs/a/links", json={}))

    assert await answer(rename(api, "a", "b")) == {"name": "b", "previous_name": "a", "notices": []}
    renamed = await answer(api.get("/v1/jobs/b"))
    assert (renamed["success_count"], renamed["dependent_jobs"], renamed["silenced"]) == (1, ["child"], True)
    assert (await answer(api.get("/v1/jobs/child")))["parent_job"] == "b"
    assert [run["output"] for run in await answer(api.get("/v1/jobs/b/executions"))] == ["done"]
    assert len(await answer(api.get("/v1/jobs/b/changes"))) == 2
    assert (await answer(api.get("/v1/views")))[0]["address"] == "#/timeline?job=b&job=ab"
    (edit,) = await answer(api.get("/v1/activity?name=b&action=changed&job_values=true"))
    assert edit["changes"] == {"retries": {"old": 0, "new": 2}}
    assert [entry.key for entry in (await node.store.list("")).entries if node.keys.split(entry.key)[1] == "a"] == []

    node.now = NOW + SECOND
    assert (await create(api, "a"))["success_count"] == 0
    assert await answer(api.get("/v1/jobs/a/executions")) == []
    await answer(api.post(link["path"]))
    assert [name for name, _ in node.mirror.triggers] == ["b", "b"]


@pytest.mark.parametrize(("env_bytes", "most_commits"), [(1, 15), (30_000, 30)])
async def test_many_delayed_runs_move_in_few_commits(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch, env_bytes: int, most_commits: int
) -> None:
    await create(api, "a")
    for _ in range(100):
        await answer(api.post("/v1/jobs/a/run", json={"at": "2030-01-01T00:00:00Z", "env": {"V": "x" * env_bytes}}))
    before = node.mirror.triggers_by_job["a"].copy()
    commit = AsyncMock(wraps=node.store.commit)
    monkeypatch.setattr(node.store, "commit", commit)
    await answer(rename(api, "a", "b"))
    assert node.mirror.triggers_by_job == {"b": before}
    assert 5 < commit.await_count <= most_commits


async def test_a_ping_url_stays(node: ApiNode, api: TestClient) -> None:
    await create(api, "a", executor="external", executor_config={})
    ping = await answer(api.get("/v1/jobs/a/ping"))
    assert (await answer(rename(api, "a", "b")))["notices"] == [Mentions("dkron record")]
    assert (await api.post(ping["path"])).status == 200
    assert [name for name, _ in node.mirror.host_reports] == ["b"]


@pytest.mark.parametrize("fields", [{"schedule": "H H * * *"}, {"schedule": "RRULE:FREQ=DAILY"}, {"spread": "1h"}])
async def test_times_that_derive_from_the_name_stay(api: TestClient, fields: dict[str, str]) -> None:
    before = await create(api, "a", **fields)
    assert (await answer(rename(api, "a", "b")))["notices"] == [Mentions("hash_id: a")]
    assert (await answer(api.get("/v1/jobs/b")))["next"] == before["next"]
    await answer(rename(api, "b", "a"))
    assert await answer(api.get("/v1/jobs/a")) == before


async def test_patterns_that_match_only_one_name_are_reported(signed_in: SignedIn) -> None:
    admin = signed_in.admin
    await signed_in.job("db-1")
    await signed_in.role("dba", level="editor", jobs=["db-*"])
    await answer(admin.put("/v1/channels/pager", json={"webhook": "https://h.example/", "rules": [{"jobs": ["db-*"]}]}))
    silence = await answer(admin.post("/v1/silences", json={"jobs": ["web-*"], "for": "1h"}))
    notices = (await answer(rename(admin, "db-1", "web-1")))["notices"]
    assert notices == [Mentions("'dba' no longer"), Mentions("'pager' is no longer"), Mentions(f"{silence['id']} now")]


async def test_roles_must_cover_both_names_and_the_dependents(signed_in: SignedIn) -> None:
    await signed_in.role("team", level="editor", jobs=["a-*"])
    ann = await signed_in.token("ann", "team")
    await signed_in.job("a-1")
    await answer(rename(ann, "a-1", "a-2"))
    await signed_in.job("b-1")
    await problem(await rename(ann, "b-1", "a-3"), 404)
    assert await problem(await rename(ann, "a-2", "b-1"), 403) == await problem(await rename(ann, "a-2", "b-2"), 403)
    await signed_in.job("b-1", schedule="", parent_job="a-2")
    assert "b-1" not in await problem(await rename(ann, "a-2", "a-3"), 403)


async def test_refusals(node: ApiNode, api: TestClient) -> None:
    for name in ("a", "parent", "tried"):
        await create(api, name)
    await node.catalog.jobs.put(Job("filed", parent_job="parent", source="/jobs"), by="test")
    await node.fly(Execution("tried~try-1", NOW, 1, NODE))
    await problem(await rename(api, "nobody", "b"), 404)
    await problem(await rename(api, "a", "No Name"), 400, "name")
    await problem(await rename(api, "a", "parent"), 409, "name")
    for name, reason in {"filed": "/jobs", "parent": "/jobs", "tried": "trial"}.items():
        assert reason in await problem(await rename(api, name, "b"), 409)
    assert node.mirror.renames == {}


async def test_a_deleted_job_leaves_nothing(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    await create(api, "a")
    await create(api, "b")
    await answer(api.post("/v1/jobs/b/run", json={"at": "2030-01-01T00:00:00Z"}))
    await answer(api.delete("/v1/jobs/b"))
    with monkeypatch.context() as patch:
        patch.setattr(rename_module, "WAIT_SECONDS", 0.01)
        assert "deleted" in await problem(await rename(api, "a", "b"), 409)
    await node.write(Delete(node.keys.state("b")))
    await answer(rename(api, "a", "b"))
    assert node.mirror.triggers == {}


async def test_a_request_waits_for_a_leader(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rename_module, "WAIT_SECONDS", 0.01)
    node.cluster.leader_name = None
    await create(api, "a")
    for _ in range(2):
        await problem(await rename(api, "a", "b"), 503)
    await problem(await api.post("/v1/jobs", json=job("b")), 409, "name")
    monkeypatch.undo()
    node.cluster.leader_name = NODE
    await problem(await rename(api, "a", "c"), 409)
    assert (list(node.mirror.jobs), len(node.mirror.renames)) == (["b"], 2)


async def test_a_backup_notices_a_rename(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    async def rename_meanwhile(**_: Any) -> list[Any]:
        await answer(rename(api, "a", "b"))
        return []

    await create(api, "a")
    monkeypatch.setattr(node.history, "list_statistics", rename_meanwhile)
    with pytest.raises(HistoryError, match="renamed"):
        await take_backup(node.store, node.history, node.keys, [].append, backend="", now=NOW, progress=[].append)


async def test_a_backup_of_an_unfinished_rename_fails_only_if_the_history_moves(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    execution = Execution("a", NOW, 1, NODE, ExecutionState.SUCCESS, started=NOW, finished=NOW)

    async def move_meanwhile(**_: Any) -> list[Any]:
        await node.history.move([execution.key], "b")
        return []

    await create(api, "b")
    node.cluster.leader_name = None
    await node.history.write([execution], ())
    await node.store.commit([], [Put(node.keys.rename("1"), encode(Rename("a", "b", 0, RenameStage.HISTORY, NOW)))])
    lines = []
    await take_backup(node.store, node.history, node.keys, lines.append, backend="", now=NOW, progress=[].append)
    assert BackupExecution(execution) in lines

    monkeypatch.setattr(node.history, "list_statistics", move_meanwhile)
    with pytest.raises(HistoryError, match="renamed"):
        await take_backup(node.store, node.history, node.keys, [].append, backend="", now=NOW, progress=[].append)


async def test_a_rename_does_not_reveal_output_to_its_author(signed_in: SignedIn) -> None:
    await signed_in.role("deployer", level="editor", output=False)
    await signed_in.role("team", level="runner", jobs=["a-*"])
    ann = await signed_in.token("ann", "deployer", "team")
    await signed_in.job("b-1")
    assert "output" in await problem(await rename(ann, "b-1", "a-1"), 403)
    await answer(rename(ann, "b-1", "b-2"))


def rename_before_next_commit(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    async def commit(*arguments: Any) -> int:
        monkeypatch.undo()
        await answer(rename(api, "a", "b"))
        return await node.store.commit(*arguments)

    monkeypatch.setattr(node.store, "commit", commit)


async def test_a_kill_follows_a_rename(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    await create(api, "a")
    await node.fly(Execution("a", NOW, 1, NODE))
    rename_before_next_commit(node, api, monkeypatch)
    await answer(api.post(f"/v1/jobs/a/executions/{NOW}-1-{NODE}/kill"))
    assert list(node.mirror.kills) == [("b", NOW, 1, NODE)]


async def test_a_cancellation_follows_a_rename(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    await create(api, "a")
    await answer(api.post("/v1/jobs/a/run", json={"at": "2030-01-01T00:00:00Z"}))
    ((_, group),) = node.mirror.triggers
    rename_before_next_commit(node, api, monkeypatch)
    assert (await api.delete(f"/v1/jobs/a/triggers/{group}")).status == 202
    assert list(node.mirror.kills) == [("b", group, 0, "")]


async def test_clearing_notices_a_rename(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    await create(api, "a")
    rename_before_next_commit(node, api, monkeypatch)
    await problem(await api.delete("/v1/jobs/a/executions"), 404)
    assert node.mirror.clears == {}


async def test_a_stream_does_not_take_a_rename_for_the_end(node: ApiNode, api: TestClient) -> None:
    await create(api, "a")
    await node.fly(Execution("a", NOW, 1, NODE))
    async with api.get(f"/v1/jobs/a/executions/{NOW}-1-{NODE}/output?follow=true") as stream:
        await answer(rename(api, "a", "b"))
        assert "event: end" not in await stream.text()


async def test_a_run_has_no_result_while_its_attempts_move(node: ApiNode, api: TestClient) -> None:
    node.cluster.leader_name = None
    await create(api, "b")
    await node.finish(Execution("a", NOW, 1, NODE, ExecutionState.FAILED, started=NOW, finished=NOW))
    await node.fly(Execution("b", NOW, 2, NODE))
    await node.fly(Execution("b", NOW + SECOND, 1, NODE))
    await node.write(Put(node.keys.rename("1"), encode(Rename("a", "b", stage=RenameStage.HISTORY, at=NOW))))
    for path in (f"a/runs/{NOW}", f"a/runs/{NOW}/chain", f"b/runs/{NOW}/chain"):
        await problem(await api.get(f"/v1/jobs/{path}"), 503)
    await answer(api.get(f"/v1/jobs/b/runs/{NOW + SECOND}"))


async def test_a_history_that_is_down_only_delays_the_runs_and_the_next_rename(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any) -> None:
        failed.set()
        raise HistoryError("down")

    failed = asyncio.Event()
    await create(api, "a")
    await node.finish(Execution("a", NOW, 1, NODE, ExecutionState.SUCCESS, started=NOW, finished=NOW), b"done")
    monkeypatch.setattr(node.history, "move", fail)
    first = asyncio.create_task(answer(rename(api, "a", "b")))
    await failed.wait()
    await answer(api.patch("/v1/jobs/b", json={"retries": 2}))
    failed.clear()
    await failed.wait()
    monkeypatch.undo()
    await answer(rename(api, "b", "c"))
    await first
    assert [run["output"] for run in await answer(api.get("/v1/jobs/c/executions"))] == ["done"]


async def test_the_old_name_points_to_the_new_one_for_those_who_may_see_it(signed_in: SignedIn) -> None:
    await signed_in.role("team", level="editor", jobs=["a-*"])
    ann = await signed_in.token("ann", "team")
    await signed_in.job("a-1")
    link = await answer(signed_in.admin.post("/v1/jobs/a-1/links", json={}))
    await answer(rename(signed_in.admin, "a-1", "a-2"))
    await answer(rename(signed_in.admin, "a-2", "b-1"))
    assert "b-1" in await problem(await signed_in.admin.get(f"/v1/jobs/a-1/runs/{NOW}"), 404)
    assert "b-1" not in await problem(await ann.get(f"/v1/jobs/a-1/runs/{NOW}"), 404)
    assert "b-1" not in await problem(await ann.post(f"{link['path']}x"), 404)
