"""GET /v1/period: counts, start delays, and the jobs that are broken or work again."""

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.client import AsyncClient
from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.dashboard.api import period
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.support.agents.api_node import NODE, ApiNode

MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR


@pytest.fixture(autouse=True)
def _fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    """The server starts at `NOW`, and answers are not shared between the requests of a test."""
    monkeypatch.setattr("time.time_ns", lambda: NOW)
    monkeypatch.setattr(period, "CACHE_SECONDS", -1.0)


def run(job: str, ago: int, state: ExecutionState = ExecutionState.SUCCESS, late: int = 0) -> Execution:
    """Return a run that was due this many ns ago and took a second."""
    due = NOW - ago
    if not state.may_have_run:
        return Execution(job, due, 0, "", state, Reason.OVERLAP, fire=due, decided=due)
    return Execution(
        job, due, 1, NODE, state, fire=due, decided=due, started=due + late, finished=due + late + SECOND,
        exit_code=int(state is not ExecutionState.SUCCESS),
    )  # fmt: skip


async def look(api: TestClient, since: int | None = None, until: int | None = None) -> dict[str, object]:
    """Return the answer for a period between these ages (ns)."""
    limits = {"since": since, "until": until}
    query = {name: format_rfc3339(NOW - ago) for name, ago in limits.items() if ago is not None}
    async with api.get("/v1/period", params=query) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def test_counts_are_those_of_the_lists(node: ApiNode, api: TestClient) -> None:
    await create(api)
    states = [
        ExecutionState.SUCCESS,
        ExecutionState.FAILED,
        ExecutionState.TIMED_OUT,
        ExecutionState.LOST,
        ExecutionState.KILLED,
        ExecutionState.MISSED,
        ExecutionState.SKIPPED,
    ]
    for age in (HOUR, 30 * HOUR, 40 * HOUR):
        await node.history.write([run("job1", age + n * MINUTE, state) for n, state in enumerate(states)], [])
    results = {"success": 1, "failed": 3, "killed": 1, "missed": 1, "skipped": 1}
    for limits in ((None, None), (31 * HOUR, 25 * HOUR)):
        found = await look(api, *limits)
        assert found["total"] == results
        assert found["complete"]
    both = await look(api, 41 * HOUR, 26 * HOUR)
    assert both["total"] == {name: 2 * count for name, count in results.items()}
    for name, status in {"failed": "failed,timed_out,lost", "killed": "killed", "success": "success"}.items():
        query = {"status": status, "since": format_rfc3339(NOW - 41 * HOUR), "until": format_rfc3339(NOW - 26 * HOUR)}
        listed = await (await api.get("/v1/executions", params=query)).json()
        assert len(listed) == 2 * results[name]


async def test_buckets_begin_at_round_times(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.history.write([run("job1", 30 * MINUTE, late=90 * SECOND), run("job1", 3 * DAY, late=2 * SECOND)], [])
    hour = (await look(api, HOUR))["buckets"]
    assert (hour["seconds"], hour["start"]) == (60, "2026-11-18T10:06:00Z")
    assert sum(hour["success"]) == 1
    assert [late for late in hour["late"] if late is not None] == [90.0]
    week = (await look(api, 7 * DAY))["buckets"]
    assert (week["seconds"], week["start"]) == (3 * 3600, "2026-11-11T09:00:00Z")
    assert len(week["success"]) == len(week["late"]) <= 72
    assert [late for late in week["late"] if late is not None] == [2.0, 90.0]
    assert (await look(api, 4000 * DAY))["buckets"]["seconds"] % 86_400 == 0


async def test_successes_that_the_history_no_longer_keeps_are_counted(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await look(api)
    node.now = NOW + MINUTE
    await node.fly(msgspec.structs.replace(run("job1", 0), state=ExecutionState.RUNNING, finished=None))
    await node.fly(run("job1", 0))
    assert (await look(api))["total"]["success"] == 1


async def test_broken_and_recovered_jobs_with_their_last_lines(node: ApiNode, api: TestClient) -> None:
    for name in ("broken", "late", "worked", "elsewhere", "gone", "never"):
        await create(api, name)
    for name, age in {"broken": HOUR, "worked": 3 * HOUR, "elsewhere": 4 * HOUR, "gone": 5 * HOUR}.items():
        await node.finish(
            run(name, age, ExecutionState.FAILED), f"starting\n\x1b[31m{name} refused\x1b[0m\n\n".encode()
        )
    await node.finish(run("elsewhere", 2 * HOUR))
    skipped = msgspec.structs.replace(run("never", 2 * MINUTE, ExecutionState.SKIPPED), reason=Reason.NO_TARGET)
    await node.finish(skipped)
    outages = {
        "broken": Outage(OutageKind.FAILED, NOW - HOUR, 0, NOW - HOUR, NOW - HOUR),
        "late": Outage(OutageKind.LATE, NOW - MINUTE, 0, NOW - MINUTE, NOW - MINUTE, detail="it started 5m late"),
        "never": Outage(OutageKind.MISSED, NOW - 2 * MINUTE, 0, skipped.run_id, skipped.run_id, count=7),
        "worked": Outage(OutageKind.FAILED, NOW - 3 * HOUR, 0, NOW - 3 * HOUR, NOW - 3 * HOUR, ended=NOW - 2 * HOUR),
    }
    for name, outage in outages.items():
        await node.state(name, outage=outage)

    found = await look(api)
    assert [(one["job"], one["problem"], one["last_line"]) for one in found["broken"]] == [
        ("never", "missed", ""), ("broken", "failed", "broken refused"), ("late", "late", "")
    ]  # fmt: skip
    assert [one["run"]["state"] for one in found["broken"] if "run" in one] == ["skipped", "failed"]
    assert found["broken_count"] == 3
    assert [(one["job"], one["recovered"], one["last_line"]) for one in found["recovered"]] == [
        ("worked", format_rfc3339(NOW - 2 * HOUR), "worked refused"),
        ("elsewhere", format_rfc3339(NOW - 2 * HOUR + SECOND), "elsewhere refused"),
        ("gone", None, "gone refused"),
    ]

    earlier = await look(api, 5 * HOUR, 2 * HOUR)
    assert (earlier["broken_count"], earlier["broken"]) == (0, []), "the outages began later"
    assert [one["job"] for one in earlier["recovered"]] == ["worked", "elsewhere", "gone"]


async def test_a_job_has_recovered_with_its_first_success(node: ApiNode, api: TestClient) -> None:
    await create(api)
    failed = [run("job1", age, ExecutionState.FAILED) for age in (30 * HOUR, HOUR)]
    await node.history.write([*failed, *(run("job1", age) for age in (29 * HOUR, 28 * HOUR, MINUTE))], [])
    last = Outage(OutageKind.FAILED, NOW - HOUR, 0, NOW - HOUR, NOW - HOUR, ended=NOW - MINUTE)
    await node.state("job1", outage=last)
    for limits, worked in {(31 * HOUR, 25 * HOUR): 29 * HOUR - SECOND, (25 * HOUR, 0): MINUTE}.items():
        assert [one["recovered"] for one in (await look(api, *limits))["recovered"]] == [format_rfc3339(NOW - worked)]


async def test_a_job_that_had_no_node_is_among_the_recovered(node: ApiNode, api: TestClient) -> None:
    await create(api)
    skipped = msgspec.structs.replace(run("job1", HOUR, ExecutionState.SKIPPED), reason=Reason.NO_TARGET)
    await node.finish(skipped)
    outage = Outage(OutageKind.MISSED, NOW - HOUR, 0, skipped.run_id, skipped.run_id, ended=NOW - MINUTE)
    await node.state("job1", outage=outage)
    found = await look(api)
    assert [(one["job"], one["recovered"]) for one in found["recovered"]] == [("job1", format_rfc3339(NOW - MINUTE))]


async def test_failures_that_a_retry_mended_and_disabled_jobs_are_no_troubles(node: ApiNode, api: TestClient) -> None:
    await create(api, "retried", retries=1)
    await create(api, "twice", retries=1)
    await create(api, "off", disabled=True)
    for name, state in {"retried": ExecutionState.SUCCESS, "twice": ExecutionState.FAILED}.items():
        first = run(name, HOUR, ExecutionState.FAILED)
        await node.history.write([first, msgspec.structs.replace(first, attempt=2, state=state)], [])
    await node.history.write([run("twice", HOUR - MINUTE), run("off", HOUR, ExecutionState.FAILED)], [])
    found = await look(api)
    assert [(one["job"], one["run"]["attempt"]) for one in found["recovered"]] == [("twice", 2)]
    assert found["total"]["failed"] == 4


async def test_answers_are_shared_for_a_moment(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    await create(api)
    monkeypatch.setattr(period, "CACHE_SECONDS", 60.0)
    assert (await look(api))["total"]["success"] == 0
    await node.history.write([run("job1", HOUR)], [])
    assert (await look(api))["total"]["success"] == 0
    assert (await look(api, 2 * HOUR))["total"]["success"] == 1, "another period is another answer"


async def test_the_client_asks_for_a_period(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.history.write([run("job1", 30 * HOUR), run("job1", HOUR)], [])
    async with AsyncClient(str(api.make_url("/"))) as client:
        assert (await client.period())["total"]["success"] == 1
        assert (await client.period(format_rfc3339(NOW - 31 * HOUR)))["total"]["success"] == 2


async def test_the_limits_are_checked(api: TestClient) -> None:
    late, early = format_rfc3339(NOW), format_rfc3339(NOW - HOUR)
    message = await problem(await api.get("/v1/period", params={"since": late, "until": early}), 400, "since")
    assert "earlier than until" in message
    await problem(await api.get("/v1/period?since=yesterday"), 400, "since")
