"""Executions and their output in the API, as a leader has written them."""

import asyncio
import re
from pathlib import Path
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger, Usage
from dkronpy.core.model.runs.output_marks import OutputMarks
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.store.contract import Delete
from tests.integration.api.conftest import NOW, SECOND, create, events, problem
from tests.support.agents.api_node import NODE, ApiNode, api_node


def ran(
    group: int, state: ExecutionState = ExecutionState.SUCCESS, *, job: str = "job1", attempt: int = 1, node: str = NODE
) -> Execution:
    over = state.is_final
    return Execution(
        job,
        group,
        attempt,
        node,
        state,
        fire=group,
        decided=group + 1000,
        started=group + 2000,
        finished=group + SECOND if over else None,
        exit_code=0 if state is ExecutionState.SUCCESS else 3 if over else None,
        epoch=4,
        output_size=5 if over else 0,
    )


async def listed(api: TestClient, path: str) -> list[dict[str, Any]]:
    async with api.get(path) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def test_fields_of_an_execution(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(
        msgspec.structs.replace(ran(NOW), return_data='{"rows":5}', usage=Usage(1_234_567_000, 96 << 20)), b"fine\n"
    )
    expected = {
        "id": f"{NOW}-1-{NODE}",
        "job_name": "job1",
        "started_at": "2026-11-18T11:06:40.000002Z",
        "finished_at": "2026-11-18T11:06:41Z",
        "success": True,
        "output": "fine\n",
        "node_name": NODE,
        "group": NOW,
        "run_id": str(NOW),
        "attempt": 1,
        "output_truncated": False,
        "state": "success",
        "fire_time": "2026-11-18T11:06:40Z",
        "scheduled_time": "2026-11-18T11:06:40Z",
        "chain_time": "2026-11-18T11:06:40Z",
        "rerun_of": "",
        "delay_seconds": 0.0,
        "decided_at": "2026-11-18T11:06:40.000001Z",
        "not_before": None,
        "waited_for": "",
        "reason": "",
        "trigger": "schedule",
        "trigger_type": "schedule",
        "trigger_description": "",
        "trigger_data": None,
        "triggered_by": "",
        "triggered_at": None,
        "exit_code": 0,
        "error": "",
        "ended_by": "",
        "epoch": 4,
        "output_size": 5,
        "output_sha256": "",
        "cpu_seconds": 1.235,
        "max_memory": 96 << 20,
        "return_data": {"rows": 5},
        "has_files": False,
        "check": "",
        "last_fire_time": None,
        "count": 1,
        "replaced": [],
        "declined": [],
        "env": {},
        "concurrency_group": "",
        "external_id": "",
        "earlier_run_id": "",
        "parents": [],
    }
    assert await listed(api, "/v1/jobs/job1/executions") == [expected]
    assert await listed(api, "/v1/executions") == [expected]
    async with api.get(f"/v1/jobs/job1/executions/{NOW}-1-{NODE}") as response:
        assert await response.json() == expected
    for execution in (f"{NOW}-2-{NODE}", "x", f"{NOW}", "9" * 400, f"-{NOW}-1-{NODE}"):
        await problem(await api.get(f"/v1/jobs/job1/executions/{execution}"), 404)
    await problem(await api.get("/v1/jobs/nobody/executions"), 404)


async def test_unfinished_executions_have_success_and_null_times(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.fly(ran(NOW, ExecutionState.RUNNING))
    (found,) = await listed(api, "/v1/jobs/job1/executions")
    assert (found["success"], found["finished_at"], found["exit_code"], found["state"]) == (
        False,
        None,
        None,
        "running",
    )
    assert (found["cpu_seconds"], found["max_memory"]) == (None, None)


async def test_lists_each_execution_once_in_flight_or_finished(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(ran(NOW), b"old")
    await node.fly(ran(NOW + 1, ExecutionState.RUNNING))
    await node.history.write([ran(NOW + 2, ExecutionState.FAILED)], [])  # in both: not yet removed from the store
    await node.fly(ran(NOW + 2, ExecutionState.RUNNING))
    await node.history.write([ran(NOW + 3, ExecutionState.LOST)], [])
    await node.fly(ran(NOW + 3, ExecutionState.SUCCESS))
    found = await listed(api, "/v1/jobs/job1/executions")
    assert [(e["group"] - NOW, e["state"]) for e in found] == [
        (3, "success"),
        (2, "failed"),
        (1, "running"),
        (0, "success"),
    ]


async def test_list_filters_sorts_and_pages(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await create(api, "job2")
    groups = [NOW + n * SECOND for n in range(10)]
    for group in groups[:7]:
        await node.finish(ran(group), b"x")
    await node.finish(ran(groups[2], ExecutionState.FAILED, node="other"))
    await node.finish(ran(groups[2], attempt=2, node="other"))
    for group in groups[7:]:
        await node.fly(ran(group, ExecutionState.RUNNING))
    await node.fly(ran(groups[3], ExecutionState.QUEUED, attempt=2))
    await node.finish(ran(groups[5], job="job2"))

    async def ids(path: str) -> list[str]:
        return [f"{(e['group'] - NOW) // SECOND}.{e['attempt']}{e['node_name'][0]}" for e in await listed(api, path)]

    job = "/v1/jobs/job1/executions?skipped=true"
    everything = [
        "9.1n",
        "8.1n",
        "7.1n",
        "6.1n",
        "5.1n",
        "4.1n",
        "3.2n",
        "3.1n",
        "2.2o",
        "2.1n",
        "2.1o",
        "1.1n",
        "0.1n",
    ]
    assert await ids(job) == everything
    assert await ids(f"{job}&status=failed,queued") == ["3.2n", "2.1o"]
    assert await ids(f"{job}&node=other") == ["2.2o", "2.1o"]
    assert await ids(f"{job}&group={groups[3]}") == ["3.2n", "3.1n"]
    assert await ids(f"{job}&since=2026-11-18T11:06:48Z") == ["9.1n", "8.1n"]
    assert await ids(f"{job}&until=2026-11-18T12:06:41%2B01:00") == ["1.1n", "0.1n"]
    assert await ids("/v1/executions?job=job2") == ["5.1n"]
    assert len(await ids("/v1/executions")) == 14
    for limit in (1, 2, 3, 5, 12, 13, 14):
        pages: list[list[str]] = []
        query = f"{job}&limit={limit}"
        while query:
            async with api.get(query) as response:
                assert response.headers["X-Total-Count"] == "13"
                pages.append(
                    [f"{(e['group'] - NOW) // SECOND}.{e['attempt']}{e['node_name'][0]}" for e in await response.json()]
                )
                cursor = response.headers.get("X-Next-Cursor")
            query = f"{job}&limit={limit}&cursor={cursor}" if cursor else ""
        assert [len(page) for page in pages[:-1]] == [limit] * (len(pages) - 1)
        assert [id for page in pages for id in page] == everything
    for query, field in (
        ("limit=0", "limit"), ("limit=1001", "limit"), ("cursor=x", "cursor"), ("status=done", "status"),
        ("since=x", "since"), ("group=x", "group"), ("_sort=x", "_sort"), ("_order=x", "_order"),
        ("output_size_limit=-1", "output_size_limit"),
    ):  # fmt: skip
        await problem(await api.get(f"{job}&{query}"), 400, field)


async def test_sort_parameters_of_dkrons_dashboard(node: ApiNode, api: TestClient) -> None:
    await create(api)
    for second in range(3):
        await node.finish(ran(NOW + second * SECOND))
    path = "/v1/jobs/job1/executions?_sort={}&_order={}&output_size_limit=200"
    for sort in ("id", "started_at", "finished_at"):
        for order, expected in (("ASC", [0, 1, 2]), ("DESC", [2, 1, 0])):
            found = await listed(api, path.format(sort, order))
            assert [(e["group"] - NOW) // SECOND for e in found] == expected


async def test_finds_an_execution_without_its_job(node: ApiNode, api: TestClient) -> None:
    uuid = "12345678-1234-4abc-8def-1234567890ab"  # looks like an id of ours
    await node.finish(ran(NOW), b"over\n")
    await node.fly(ran(NOW + 1, ExecutionState.RUNNING, job="job2"))
    await node.finish(msgspec.structs.replace(ran(NOW + 2, job="job3"), reported=uuid), b"elsewhere\n")
    for id, job, group in ((f"{NOW}-1-{NODE}", "job1", NOW), (f"{NOW + 1}-1-{NODE}", "job2", NOW + 1)):
        async with api.get(f"/v1/executions/{id}") as response:
            found = await response.json()
            assert (found["job_name"], found["group"], found["external_id"]) == (job, group, "")
    for path in ("/v1/executions", "/v1/jobs/job3/executions"):
        async with api.get(f"{path}/{uuid}?output_size_limit=4") as response:
            found = await response.json()
            assert (found["job_name"], found["external_id"], found["output"]) == ("job3", uuid, "ere\n")
    assert await (await api.get(f"/v1/jobs/job3/executions/{uuid}/output")).read() == b"elsewhere\n"
    for unknown in (f"{NOW}-2-{NODE}", f"{NOW}-1-other", f"{NOW + 9}-1-{NODE}", "nothing", uuid[:-1]):
        assert repr(unknown) in await problem(await api.get(f"/v1/executions/{unknown}"), 404)
    assert "job 'job1'" in await problem(await api.get(f"/v1/jobs/job1/executions/{uuid}"), 404)

    await node.finish(ran(NOW, job="job4"))
    await node.fly(msgspec.structs.replace(ran(NOW + 3, ExecutionState.RUNNING, job="job5"), reported=uuid))
    for id, jobs in ((f"{NOW}-1-{NODE}", "job1, job4"), (uuid, "job3, job5")):
        assert (await problem(await api.get(f"/v1/executions/{id}"), 409)).endswith(f"name the job: {jobs}")
    for number in range(20):
        await node.finish(ran(NOW, job=f"same-second-{number}"))
    assert (await problem(await api.get(f"/v1/executions/{NOW}-1-{NODE}"), 409)).endswith(" and 12 more")


@pytest.mark.parametrize(
    ("limit", "output", "truncated"),
    [("", "aäöü€\n", False), ("100", "aäöü€\n", False), ("11", "aäöü€\n", False), ("10", "äöü€\n", True),
     ("9", "öü€\n", True), ("4", "€\n", True), ("3", "\n", True), ("1", "\n", True), ("0", "", True)],
)  # fmt: skip
async def test_output_size_limit_does_not_split_characters(
    node: ApiNode, api: TestClient, limit: str, output: str, truncated: bool
) -> None:
    await create(api)
    await node.finish(ran(NOW), "aäöü€\n".encode())
    for path in ("/v1/jobs/job1/executions", f"/v1/jobs/job1/executions/{NOW}-1-{NODE}"):
        async with api.get(f"{path}?output_size_limit={limit}") as response:
            body = await response.json()
        found = body[0] if isinstance(body, list) else body
        assert (found["output"], found["output_truncated"]) == (output, truncated)


async def test_long_lists_contain_only_the_ends_of_outputs(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(ran(NOW), b"x" * 200_000)
    assert [len(e["output"]) for e in await listed(api, "/v1/executions")] == [200_000]
    assert [len(e["output"]) for e in await listed(api, "/v1/executions?limit=100")] == [200_000]
    assert [len(e["output"]) for e in await listed(api, "/v1/executions?limit=101")] == [10_000]
    (e,) = await listed(api, "/v1/executions?limit=1000&output_size_limit=100000000")
    assert (len(e["output"]), e["output_truncated"]) == ((64 << 20) // 1000, True)


async def test_output_as_bytes(node: ApiNode, api: TestClient) -> None:
    await create(api)
    data = bytes(range(256)) * 1500  # more than the limit
    await node.finish(ran(NOW), data)
    path = f"/v1/jobs/job1/executions/{NOW}-1-{NODE}/output"
    for offset, start in ((32_000, 128_000), (200_000, 200_000), (384_000, 384_000), (-100, 383_900)):
        async with api.get(f"{path}?offset={offset}") as response:
            assert response.content_type == "text/plain"
            assert response.headers["X-Content-Type-Options"] == "nosniff"
            assert await response.read() == data[start:]
            assert (response.headers["X-Output-Start"], response.headers["X-Output-Size"]) == (str(start), "384000")
    assert await (await api.get(f"{path}?offset=0")).read() == data[:32_000]
    gap = b"\ndkron: 96000 bytes are missing here; to keep more, raise retention.output\n"
    assert await (await api.get(path)).read() == data[:32_000] + gap + data[128_000:]
    for offset, starts in ((-256_000, [128_000]), (-300_000, [0, 128_000])):
        async with api.get(f"{path}?follow&offset={offset}") as response:
            assert list(map(int, re.findall(r'"offset":(\d+)', await response.text()))) == starts
    async with api.head(f"{path}?follow") as response:
        assert (response.status, await response.read()) == (200, b"")
    await problem(await api.get(f"{path}?offset=x"), 400, "offset")


async def test_a_long_output_is_streamed_and_searched_in_parts(tmp_path: Path) -> None:
    data = b"first " + bytes(range(256)) * 4000 + b" last"
    data = data[:255_997] + b"across" + data[256_003:]
    history = SqliteHistory(tmp_path / "history.db")
    async with api_node(tmp_path, history=history) as node, TestClient(TestServer(node.app)) as api:
        await create(api)
        await node.finish(msgspec.structs.replace(ran(NOW), output_size=len(data)), data)
        path = f"/v1/jobs/job1/executions/{NOW}-1-{NODE}"
        async with api.get(f"{path}/output?offset=6") as response:
            assert await response.read() == data[6:]
            assert response.headers["X-Output-Size"] == str(len(data))
        async with api.head(f"{path}/output") as response:
            assert (response.status, await response.read()) == (200, b"")
        async with api.get(path) as response:
            execution = await response.json()
            assert execution["output"].endswith(" last")
            assert execution["output_truncated"]
        for text, count in (("first ", 1), ("across", 1), (" last", 1), ("t", 1), ("nowhere", 0)):
            assert len(await listed(api, f"/v1/executions?output={text}")) == count, text


async def test_follow_sends_every_byte_once_and_then_the_end(node: ApiNode, api: TestClient) -> None:
    await create(api)
    run = ran(NOW, ExecutionState.RUNNING)
    await node.fly(run)
    whole = "line 1\nä€ line 2\nthe end ü".encode() + b"\xff"
    await node.grow(run, 0, whole[:3])
    async with api.get(f"/v1/jobs/job1/executions/{NOW}-1-{NODE}/output?follow=true") as response:
        assert (response.status, response.content_type) == (200, "text/event-stream")
        assert response.headers["X-Whom"] == NODE

        async def produce() -> None:
            for end in range(4, len(whole) + 1):  # splits every character
                await node.grow(run, end - 1, whole[end - 1 : end])
                await asyncio.sleep(0.001)
            over = ran(NOW, ExecutionState.FAILED)
            await node.history.write([over], [])
            await node.write(Delete(node.keys.run("job1", NOW)))

        producer = asyncio.create_task(produce())
        text, following, data = "", 0, dict[str, Any]()
        async for event, data, id in events(response):
            if event == "end":
                break
            assert (event, data["offset"]) == ("output", following)
            text += data["data"]
            following = int(id)
        await producer
    assert text == whole.decode(errors="replace")
    assert following == len(whole)
    assert (data["state"], data["exit_code"], "output" in data) == ("failed", 3, False)
    async with api.get(
        f"/v1/jobs/job1/executions/{NOW}-1-{NODE}/output?follow", headers={"Last-Event-ID": "7"}
    ) as response:
        got = [(event, data.get("data")) async for event, data, _ in events(response)]
    assert ("".join(text for event, text in got if event == "output"), got[-1][0]) == (text[7:], "end")


async def test_follow_with_times(node: ApiNode, api: TestClient) -> None:
    await create(api)
    marks = OutputMarks()
    marks.add(2, 1_800_000_000)
    run = msgspec.structs.replace(ran(NOW), output_size=4, output_marks=marks.encode())
    await node.finish(run, b"a\nb\n")

    async def followed(query: str) -> dict[str, Any]:
        async with api.get(f"/v1/jobs/job1/executions/{run.id}/output?{query}") as response:
            return {event: data async for event, data, _ in events(response)}

    assert list(await followed("follow")) == ["output", "end"]
    first = {"line": 1, "time": "2027-01-15T08:00:00Z"}
    assert (await followed("follow&times"))["times"] == {"lines": 2, "precision_seconds": 1, "marks": [first]}
    await node.history.replace_output(*run.key, b"see the file", size=4)
    assert list(await followed("follow&times")) == ["output", "end"]


async def test_search_in_any_case(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(msgspec.structs.replace(ran(NOW), output_size=9), b"Disk FULL")
    assert await listed(api, "/v1/executions?output=full") == []
    assert len(await listed(api, "/v1/executions?output=full&ignore_case=true")) == 1


async def test_follow_a_run_without_output(node: ApiNode, api: TestClient) -> None:
    await create(api)
    run = ran(NOW, ExecutionState.RUNNING)
    await node.fly(run)
    async with api.get(f"/v1/jobs/job1/executions/{NOW}-1-{NODE}/output?follow&offset=-5") as response:
        await response.content.readline()
        await node.grow(run, 0, b"0123456789")
        await node.fly(ran(NOW))
        got = [(event, data.get("data")) async for event, data, _ in events(response)]
    assert ("".join(text for event, text in got if event == "output"), got[-1][0]) == ("0123456789", "end")


async def test_kill(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.fly(ran(NOW, ExecutionState.RUNNING))
    async with api.post(f"/v1/jobs/job1/executions/{NOW}-1-{NODE}/kill") as response:
        assert (response.status, (await response.json())["state"]) == (200, "running")
    assert list(node.mirror.kills) == [("job1", NOW, 1, NODE)]
    await node.finish(ran(NOW, ExecutionState.KILLED))
    assert "killed" in await problem(await api.post(f"/v1/jobs/job1/executions/{NOW}-1-{NODE}/kill"), 409)
    await problem(await api.post(f"/v1/jobs/job1/executions/{NOW}-7-{NODE}/kill"), 404)


async def test_busy(node: ApiNode, api: TestClient) -> None:
    await create(api)
    assert await listed(api, "/v1/busy") == []
    await node.fly(ran(NOW + 2, ExecutionState.RUNNING))
    await node.fly(ran(NOW + 1, ExecutionState.DISPATCHED))
    await node.fly(ran(NOW + 3, ExecutionState.QUEUED))
    await node.fly(ran(NOW + 4, ExecutionState.SUCCESS))
    async with api.get("/v1/busy") as response:
        assert response.headers["X-Total-Count"] == "2"
        assert [e["group"] - NOW for e in await response.json()] == [1, 2]


async def test_clear_waits_for_the_leader(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    await create(api)
    await node.state("job1", success_count=4)

    async def lead() -> None:
        seen = asyncio.Event()
        node.mirror.subscribe(lambda _: seen.set() if "job1" in node.mirror.clears else None)
        await seen.wait()
        await node.state("job1", success_count=0)
        await node.write(Delete(node.keys.clear("job1")))

    leader = asyncio.create_task(lead())
    async with api.delete("/v1/jobs/job1/executions") as response:
        assert (response.status, (await response.json())["success_count"]) == (200, 0)
    await leader
    monkeypatch.setattr("dkronpy.api.runs.executions.CLEAR_TIMEOUT_SECONDS", 0.01)
    async with api.delete("/v1/jobs/job1/executions") as response:
        assert (response.status, (await response.json())["name"]) == (202, "job1")
    assert "job1" in node.mirror.clears
    await problem(await api.delete("/v1/jobs/nobody/executions"), 404)


async def test_stats(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(ran(NOW))
    await node.finish(ran(NOW + 1, ExecutionState.FAILED))
    async with api.get("/v1/stats?days=2") as response:
        assert await response.json() == {
            "stats": [
                {"date": "2026-11-17T00:00:00Z", "success_count": 0, "failed_count": 0},
                {"date": "2026-11-18T00:00:00Z", "success_count": 1, "failed_count": 1},
            ]
        }
    assert len((await (await api.get("/v1/stats")).json())["stats"]) == 30
    for days, count in (("0", 30), ("-1", 30), ("x", 30), ("366", 365)):
        assert len((await (await api.get(f"/v1/stats?days={days}")).json())["stats"]) == count


async def pages(api: TestClient, path: str) -> tuple[list[list[str]], set[str]]:
    """Return the states on each page of a list, and the totals that the pages state."""
    states: list[list[str]] = []
    totals: set[str] = set()
    cursor: str | None = ""
    while cursor is not None:
        async with api.get(f"{path}&cursor={cursor}") as response:
            states.append([execution["state"] for execution in await response.json()])
            totals.add(response.headers["X-Total-Count"])
            cursor = response.headers.get("X-Next-Cursor")
    return states, totals


async def test_a_job_lists_what_has_not_started_only_on_request(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(Execution("job1", NOW, state=ExecutionState.MISSED, reason="no_target", decided=NOW))
    await node.finish(ran(NOW + 1))
    await node.finish(Execution("job1", NOW + 2, state=ExecutionState.SKIPPED, reason="overlap", decided=NOW))
    await node.finish(ran(NOW + 3, ExecutionState.FAILED))
    await node.fly(ran(NOW + 4, ExecutionState.RUNNING))
    await node.fly(Execution("job1", NOW + 5, 1, NODE, ExecutionState.DISPATCHED))
    await node.fly(Execution("job1", NOW + 6, state=ExecutionState.QUEUED, reason="overlap"))

    path = "/v1/jobs/job1/executions?limit=2"
    for query in ("", "&skipped=false", "&status="):
        assert await pages(api, path + query) == ([["running", "failed"], ["success"]], {"3"})
    everything = [["queued", "dispatched"], ["running", "failed"], ["skipped", "success"], ["missed"]]
    assert await pages(api, f"{path}&skipped=true") == (everything, {"7"})
    assert await pages(api, "/v1/executions?job=job1&limit=2") == (everything, {"7"})
    assert await pages(api, f"{path}&status=missed,queued") == ([["queued", "missed"]], {"2"})
    assert [run["state"] for run in await listed(api, f"{path}&trigger=schedule")] == ["running", "failed"]


async def test_a_failure_without_a_start_has_one_for_monitors(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(Execution("job1", NOW, 1, NODE, ExecutionState.LOST, decided=NOW, finished=NOW + SECOND))
    (lost,) = await listed(api, "/v1/jobs/job1/executions")
    assert lost["started_at"] == lost["finished_at"] == "2026-11-18T11:06:41Z"
    assert await listed(api, "/v1/jobs/job1/executions?skipped=true") == [lost | {"started_at": None}]


async def test_a_record_of_several_skipped_fires(node: ApiNode, api: TestClient) -> None:
    await create(api)
    missed = Execution(
        "job1",
        NOW,
        state=ExecutionState.MISSED,
        reason="outside_window",
        fire=NOW,
        last=NOW + 90 * SECOND,
        count=10,
        decided=NOW,
    )
    await node.finish(missed)
    (found,) = await listed(api, "/v1/jobs/job1/executions?skipped=true")
    assert (found["id"], found["count"], found["last_fire_time"]) == (f"{NOW}-0", 10, "2026-11-18T11:08:10Z")
    async with api.get(f"/v1/jobs/job1/executions/{NOW}-0") as response:
        assert await response.json() == found


async def test_shows_the_environment_of_a_triggered_run(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.fly(Execution("job1", NOW, 1, NODE, ExecutionState.RUNNING, trigger=Trigger.MANUAL, env={"A": "1"}))
    (found,) = await listed(api, "/v1/jobs/job1/executions")
    assert (found["trigger"], found["env"]) == ("manual", {"A": "1"})


async def test_search(node: ApiNode, api: TestClient) -> None:
    await create(api, tags={"role": "web:1"})
    await create(api, name="job2")
    for n in range(8):
        job, state = f"job{1 + n % 2}", ExecutionState.FAILED if n % 4 == 3 else ExecutionState.SUCCESS
        await node.finish(ran(NOW + n, state, job=job), b"fine\n" if n % 4 else b"odd\n")
    await node.fly(msgspec.structs.replace(ran(NOW + 50, ExecutionState.RUNNING), trigger=Trigger.MANUAL))

    async def found(query: str) -> list[int]:
        return [e["group"] - NOW for e in await listed(api, f"/v1/executions?{query}")]

    assert await found("exit_code=3") == [7, 3]
    assert await found("exit_code=3,4&until=2026-11-18T11:06:40.000000003Z") == [3]
    assert await found("trigger=manual") == [50]
    assert await found("trigger=schedule,manual&tags[role]=web:1") == [50, 6, 4, 2, 0]
    assert await found("tags[role]=web") == []
    assert await found("output=odd%0A&status=success") == [4, 0]
    async with api.get("/v1/jobs/job1/executions?output=fine&limit=1") as response:
        assert [e["group"] - NOW for e in await response.json()] == [6]
        assert "X-Total-Count" not in response.headers
        cursor = response.headers["X-Next-Cursor"]
    assert [e["group"] - NOW for e in await listed(api, f"/v1/jobs/job1/executions?output=fine&cursor={cursor}")] == [2]
    for query in ("exit_code=x", "late=soon"):
        async with api.get(f"/v1/executions?{query}") as response:
            await problem(response, 400, query.partition("=")[0])


async def test_finds_runs_that_started_late(node: ApiNode, api: TestClient) -> None:
    await create(api)
    for n in range(4):
        await node.finish(msgspec.structs.replace(ran(NOW + n), fire=NOW - n * SECOND))
    await node.finish(msgspec.structs.replace(ran(NOW + 3, attempt=2), fire=NOW - 9 * SECOND))
    await node.finish(msgspec.structs.replace(ran(NOW + 5), fire=NOW - 9 * SECOND, trigger=Trigger.MANUAL))
    await node.fly(msgspec.structs.replace(ran(NOW + 6, ExecutionState.RUNNING), fire=NOW - 9 * SECOND))
    found = await listed(api, "/v1/executions?late=2s")
    assert [(e["group"] - NOW, e["attempt"]) for e in found] == [(6, 1), (3, 1), (2, 1)]


async def test_lists_say_which_failures_are_over(node: ApiNode, api: TestClient) -> None:
    await create(api)
    for n in range(3):
        await node.finish(ran(NOW + n * 5 * SECOND, ExecutionState.FAILED if n != 1 else ExecutionState.SUCCESS))
    outage = Outage(OutageKind.FAILED, NOW, NOW, run_id=NOW + 10 * SECOND)
    await node.state("job1", last_success=NOW + 6 * SECOND, outage=outage)
    assert [e.get("recovered") for e in await listed(api, "/v1/executions")] == [False, None, True]
    await node.state("job1", outage=msgspec.structs.replace(outage, ended=NOW), last_success=NOW + 20 * SECOND)
    assert [e.get("recovered") for e in await listed(api, "/v1/executions")] == [True, None, True]


async def test_lists_contain_the_last_line_on_request(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.finish(ran(NOW, ExecutionState.FAILED), b"begin\n\x1b[31mno space left\x1b[0m\n\n")
    await node.finish(ran(NOW + SECOND), b"")
    path = "/v1/jobs/job1/executions?output_size_limit=0"
    assert [run["last_line"] for run in await listed(api, f"{path}&last_line=true")] == ["", "no space left"]
    assert all("last_line" not in run for run in await listed(api, path))
