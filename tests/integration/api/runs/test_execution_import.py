"""Importing finished executions from another system into a job's history."""

import asyncio
import base64
import hashlib
import io
import json
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import RunRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, create, problem
from tests.support.agents.api_node import ApiNode

PATH = "/v1/jobs/job1/executions"


def ran(group: int = NOW - 1000, **fields: Any) -> dict[str, Any]:
    """Return an execution as Dkron shows it."""
    return {
        "id": "1795227229010495109-n1",
        "job_name": "job1",
        "started_at": "2026-11-18T03:13:49.010495109+01:00",
        "finished_at": "2026-11-18T02:13:49.0134Z",
        "success": True,
        "output": "grüße\n",
        "node_name": "n1",
        "group": group,
        "attempt": 1,
        "output_truncated": False,
        **fields,
    }


async def add(api: TestClient, *executions: dict[str, Any]) -> None:
    async with api.post(PATH, json=list(executions)) as response:
        assert response.status == 200, await response.text()
        assert await response.json() == {"stored": len(executions)}


async def shown(api: TestClient) -> list[dict[str, Any]]:
    async with api.get(PATH) as response:
        return await response.json()


async def test_imports_an_execution_unchanged_and_repeatedly(api: TestClient) -> None:
    await create(api)
    await add(api, ran())
    before = await shown(api)
    await add(api, ran())
    (found,) = await shown(api)
    assert before == [found]
    expected = ran(
        id=f"{NOW - 1000}-1-n1", started_at="2026-11-18T02:13:49.010495109Z", state="success", exit_code=None, error=""
    )
    assert {key: found[key] for key in expected} == expected
    assert found["output_size"] == 8
    assert found["output_sha256"] == hashlib.sha256("grüße\n".encode()).hexdigest()


async def test_unfinished_executions_are_lost_until_a_result_is_imported(api: TestClient) -> None:
    await create(api)
    await add(api, ran(success=False, finished_at="0001-01-01T00:00:00Z", output=""))
    (found,) = await shown(api)
    assert (found["state"], found["finished_at"]) == ("lost", None)
    assert found["error"]
    await add(api, ran())
    (found,) = await shown(api)
    assert (found["state"], found["output"]) == ("success", "grüße\n")
    await add(api, ran(success=False, finished_at=None, output=""))
    (found,) = await shown(api)
    assert found["state"] == "success"


async def test_imports_states_and_binary_output(node: ApiNode, api: TestClient) -> None:
    await create(api)
    data = bytes(range(256))
    await add(
        api,
        ran(
            1, state="timed_out", success=False, exit_code=137, output="", output_base64=base64.b64encode(data).decode()
        ),
        ran(2, success=False, error="no such command"),
    )
    failed, timed_out = await shown(api)
    assert (timed_out["state"], timed_out["exit_code"], timed_out["output_size"]) == ("timed_out", 137, 256)
    assert (failed["state"], failed["error"]) == ("failed", "no such command")
    assert (await node.history.read_output("job1", 1, 1, "n1")).data == data


async def test_keeps_what_the_other_system_knows_of_a_run(node: ApiNode, api: TestClient) -> None:
    await create(api)
    fields = {
        "fire_time": "2026-11-18T02:13:40Z",
        "trigger": "file",
        "trigger_type": "deploy",
        "trigger_description": "of 1.2",
        "trigger_data": {"build": 7, "ratio": 1.10},
        "env": {"VERSION": "1.2"},
        "return_data": [1, {"a": None}],
    }
    await add(api, ran(external_id="c0ffee", **fields))
    (found,) = await shown(api)
    assert {key: found[key] for key in fields} == fields
    stored = await node.history.get("job1", NOW - 1000, 1, "n1")
    assert stored is not None
    assert stored.reported == "c0ffee"


async def test_long_output_comes_in_parts(node: ApiNode, api: TestClient) -> None:
    await create(api)
    whole = b"0123456789" * 10
    about = {"output_size": len(whole), "output_sha256": hashlib.sha256(whole).hexdigest()}
    for start in range(0, len(whole), 40):
        await add(api, ran(output=whole[start : start + 40].decode(), output_offset=start, **about))
    (found,) = await shown(api)
    assert {key: found[key] for key in about} == about
    assert found["output"] == whole.decode()


async def test_waits_until_the_leader_has_counted_the_executions(node: ApiNode, api: TestClient) -> None:
    await create(api)
    request = asyncio.ensure_future(api.post(PATH, params={"count": "true"}, json=[ran(2), ran(1)]))
    while "job1" not in node.mirror.imported:  # noqa: ASYNC110
        await asyncio.sleep(0)
    assert [run.run_id for run in node.mirror.imported["job1"].value.executions] == [1, 2]
    assert not request.done()
    await node.write(Delete(node.keys.imported("job1")))
    assert (await request).status == 200


async def test_says_that_nobody_counts_the_executions(api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.api.runs.imports.COUNT_TIMEOUT_SECONDS", 0.05)
    await create(api)
    async with api.post(PATH, params={"count": "true"}, json=[ran()]) as response:
        assert "add them again" in await problem(response, 503)
    assert len(await shown(api)) == 1


@pytest.mark.parametrize(
    ("fields", "field", "message"),
    [
        ({"group": None}, "[1].group", "is missing"),
        ({"group": "five"}, "[1].group", "number, not 'five'"),
        ({"group": NOW + 10**12}, "[1].group", "is in the future"),
        ({"attempt": 0}, "[1].attempt", "at least 1"),
        ({"finished_at": None}, "[1]", "finished_at is missing"),
        ({"state": "running"}, "[1]", "only executions that have ended"),
        ({"state": "skipped"}, "[1]", "only executions that have ended"),
        ({"started_at": "yesterday"}, "[1].started_at", "is not a time"),
        ({"output_base64": "Zg=="}, "[1].output_base64", "keep one"),
        ({"output": "", "output_base64": "Zg"}, "[1].output_base64", "can't be read"),
        ({"output": "x" * (1 << 20) + "x"}, "[1].output", "in parts"),
        ({"output_size": 3}, "[1].output_size", "at least 8 bytes"),
        ({"output_sha256": "abc"}, "[1].output_sha256", "64 lower-case"),
        ({"trigger": "cron"}, "[1].trigger", "must be one of"),
        ({"trigger_data": []}, "[1].trigger_data", "must be an object"),
        ({"return_data": "x" * 100_000}, "[1].return_data", "at most 100000 are kept"),
    ],
)
async def test_an_invalid_execution_rejects_the_whole_import(
    api: TestClient, fields: dict[str, Any], field: str, message: str
) -> None:
    await create(api)
    async with api.post(PATH, data=io.BytesIO(json.dumps([ran(), ran() | fields]).encode())) as response:
        assert message in await problem(response, 400, field)
    assert await shown(api) == []


async def test_rejects_invalid_imports(node: ApiNode, api: TestClient) -> None:
    async with api.post(PATH, json=[]) as response:
        await problem(response, 404)
    await create(api)
    async with api.post(PATH, json={}) as response:
        assert "a JSON list" in await problem(response, 400, "")
    async with api.post(PATH, data=io.BytesIO(b"[" + b" " * (16 << 20))) as response:
        await problem(response, 413)


async def test_rejects_executions_that_are_in_flight_here(node: ApiNode, api: TestClient) -> None:
    await create(api)
    group = NOW - 1000
    record = RunRecord((Execution("job1", group, 1, "n1", ExecutionState.RUNNING),))
    await node.mirror.wait_for_revision(
        await node.store.commit([], [Put(node.keys.run("job1", group), encode(record))])
    )
    async with api.post(PATH, json=[ran()]) as response:
        assert "the cluster is running it" in await problem(response, 400, "[0]")


async def test_rejects_imports_while_the_history_is_being_deleted(node: ApiNode, api: TestClient) -> None:
    await create(api)
    state = encode(JobState(purge=NOW - 5))
    await node.mirror.wait_for_revision(await node.store.commit([], [Put(node.keys.state("job1"), state)]))
    async with api.post(PATH, json=[ran()]) as response:
        assert "being deleted" in await problem(response, 409)
