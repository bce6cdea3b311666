"""GET /v1/stats/jobs."""

from aiohttp.test_utils import TestClient

from dkronpy.core.model.deleted_job import trash_name
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.values.times import format_rfc3339
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.support.agents.api_node import NODE, ApiNode


def took(job: str, number: int, seconds: float | None, state: ExecutionState = ExecutionState.SUCCESS) -> Execution:
    due = NOW + number * SECOND
    started = None if seconds is None else due
    return Execution(job, due, 1, NODE, state, started=started, finished=due + int((seconds or 0) * SECOND))


async def test_sums_up_each_job(node: ApiNode, api: TestClient) -> None:
    async def stats(query: str) -> list[dict]:
        return await (await api.get(f"/v1/stats/jobs?{query}")).json()

    await create(api)
    assert await stats("job=job1") == []
    await problem(await api.get("/v1/stats/jobs?job=nobody"), 404)
    runs = [took("job1", 0, 8), took("job1", 1, 1), took("job1", 2, 4, ExecutionState.FAILED), took("job1", 3, 2.5)]
    others = [took("gone", 5, None, ExecutionState.LOST), took("job1", 6, None, ExecutionState.SKIPPED)]
    await node.history.write([*runs, *others, took(trash_name(("old", 1)), 7, 1)], [])
    gone, job1 = await stats("")
    assert job1 == {
        "job_name": "job1",
        "runs": 4,
        "success": 3,
        "failed": 1,
        "success_rate": 0.75,
        "p50": 2.5,
        "p90": 8,
        "p99": 8,
        "max": 8,
        "durations": [8, 1, 4, 2.5],
        "last": format_rfc3339(NOW + 8 * SECOND),
    }
    assert (gone["failed"], gone["p50"], gone["durations"]) == (1, None, [])
    assert await stats("limit=100") == [gone, job1]
    assert await stats("job=gone") == [gone]
    assert [row["durations"] for row in await stats("limit=3")] == [[], [4, 2.5]]
    between = f"since={format_rfc3339(NOW + SECOND)}&until={format_rfc3339(NOW + 2 * SECOND)}"
    assert [row["durations"] for row in await stats(between)] == [[1, 4]]
