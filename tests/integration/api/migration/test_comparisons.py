"""/v1/comparisons, and how observations meet the records in the store and the history."""

from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.model.records import Cursor, Sweep
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails
from dkronpy.features.migration.kinds import COMPARISONS, MIGRATIONS
from dkronpy.features.migration.model.migration import Counterpart, Observation, OldRun, OldScheduler
from dkronpy.features.migration.store.comparisons import ComparisonStore
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, create, problem, recorded
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.agents.signed_in import SignedIn
from tests.support.mentions import Mentions

MINUTE = 60 * SECOND
FIRST = NOW + 20 * SECOND
"""The first whole minute."""
CRON = Counterpart(OldScheduler.CRON, "date", schedule="* * * * *")


async def shadow(api: TestClient, node: ApiNode, name: str = "a", **fields: Any) -> None:
    await create(api, name, **{"schedule": "* * * * *", "shadow": True, "timezone": "UTC", **fields})
    await node.state(name, adopted=node.mirror.jobs[name].value.since)
    await node.moves.set_counterpart(name, CRON, by="anna")


def skipped(fire: int, name: str = "a") -> Execution:
    return Execution(
        name, fire, state=ExecutionState.SKIPPED, reason=Reason.SHADOW, fire=fire, obstacle=ReasonDetails(nodes=(NODE,))
    )


async def decide(node: ApiNode, until: int, *executions: Execution) -> None:
    """Let the time pass, in which the leader has decided these fires."""
    node.now = until
    await node.history.write(executions, [])
    await node.write(Put(node.keys.cursor(), encode(Cursor(until, "~"))))


def minutes(count: int) -> list[int]:
    return [FIRST + number * MINUTE for number in range(count)]


def seen(fires: list[int], until: int, name: str = "a", **fields: Any) -> Observation:
    runs = tuple(OldRun(fire + SECOND, NODE) for fire in fires)
    return Observation(name, NOW, until, runs, **{"node": NODE, "timezone": "UTC", **fields})


async def get(api: TestClient, path: str = "/v1/comparisons", **query: str) -> Any:
    async with api.get(path, params=query) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def test_a_job_that_agrees_for_long_enough_is_green(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node)
    assert await node.comparisons.read_observation_starts() == {"a": NOW}
    end = NOW + 10 * MINUTE
    await decide(node, end, *map(skipped, minutes(10)))
    await node.comparisons.add([seen(minutes(10), end)] * 2)

    (waiting,) = await get(api)
    assert (waiting["status"], waiting["summary"]) == ("waiting", Mentions("10m of 7d"))
    assert (waiting["counts"]["both"], waiting["side"], waiting["counterpart"]["name"]) == (10, "there", "date")
    assert [each["status"] for each in await get(api, agreed_for="10m")] == ["green"]
    (machine,) = (await get(api, "/v1/jobs/a/comparison"))["machines"]
    assert (machine["node"], machine["most_delay_seconds"]) == (NODE, 1)
    assert await node.comparisons.read_observation_starts() == {"a": end}


async def test_a_counterpart_keeps_the_parts_of_its_definition_that_were_seen_first(
    api: TestClient, node: ApiNode
) -> None:
    def stored() -> Counterpart:
        return node.mirror.table(MIGRATIONS)["a"].value.counterpart

    await shadow(api, node)
    await node.comparisons.complete_definition("a", CRON, {"variables": "1"})
    await node.comparisons.complete_definition("a", stored(), {"variables": "2", "disabled": "3"})
    await node.comparisons.complete_definition("a", CRON, {"schedule": "of a replaced counterpart"})
    assert stored().definition == {"variables": "1", "disabled": "3"}
    assert await node.comparisons.read_observation_starts() == {"a": NOW}


async def counts(api: TestClient, name: str = "a") -> dict[str, int]:
    return {kind: count for kind, count in (await get(api, f"/v1/jobs/{name}/comparison"))["counts"].items() if count}


async def test_only_fires_that_are_decided_and_stored_count(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node)
    fires, end = minutes(10), NOW + 10 * MINUTE
    await decide(node, fires[3], *map(skipped, fires[:3]))
    await node.fly(skipped(fires[3]))
    node.now = end
    await node.comparisons.add([seen(fires, end)])
    assert await counts(api) == {"both": 4}

    await node.write(Put(node.keys.cursor(), encode(Cursor(end, sweeps=(Sweep(fires[3], "~", end - 1),)))))
    await node.comparisons.add([seen(fires, end)])
    assert await node.comparisons.read_observation_starts() == {"a": fires[4] - 1}

    await decide(node, end, *map(skipped, fires[4:]))
    await node.fly(Execution("a", fires[7], state=ExecutionState.QUEUED, reason=Reason.NO_TARGET, fire=fires[7]))
    await node.comparisons.add([seen(fires, end)])
    assert await counts(api) == {"both": 7}

    await node.finish(skipped(fires[7]))
    await node.comparisons.add([seen(fires, end)])
    assert await counts(api) == {"both": 10}


async def test_merged_and_deleted_records(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node, schedule="* * * * * *")
    fires = [NOW + number * SECOND for number in range(1, 2501)]
    merged = Execution("a", fires[100], state=ExecutionState.SKIPPED, reason=Reason.SHADOW, fire=fires[100])
    await decide(node, fires[-1], msgspec.structs.replace(merged, last=fires[-2], count=2399), skipped(fires[-1]))
    runs = tuple(OldRun(fire, NODE) for fire in fires)
    await node.comparisons.add([Observation("a", NOW, fires[-1], runs, NODE)])
    assert await counts(api) == {"both": 2400}
    assert (await get(api))[0]["agreed_seconds"] == 2400


async def test_each_fire_is_compared_by_the_definition_of_its_time(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node, schedule="*/2 * * * *")
    fires, end = minutes(10), NOW + 10 * MINUTE
    node.now = fires[4] + 30 * SECOND
    async with api.patch("/v1/jobs/a", json={"schedule": "* * * * *"}) as response:
        assert response.status == 200
    await decide(node, end, *map(skipped, [fires[1], fires[3], *fires[5:]]))
    await node.comparisons.add([seen(fires, end)])
    assert await counts(api) == {}, "the leader has not adopted the edit"
    await node.state("a", adopted=node.mirror.jobs["a"].value.since)
    await node.comparisons.add([seen(fires, end)])
    assert await counts(api) == {"both": 7, "only_there": 3}
    assert [each["status"] for each in await get(api, agreed_for="5m")] == ["green"]


async def test_two_servers_count_each_fire_once(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node)
    other = ComparisonStore(node.store, node.mirror, node.catalog.now, node.history, node.catalog.jobs)
    await decide(node, NOW + 10 * MINUTE, *map(skipped, minutes(10)))
    for server, count in ((node.comparisons, 2), (other, 7), (node.comparisons, 5), (other, 10)):
        await server.add([seen(minutes(count), NOW + count * MINUTE)])
    assert await counts(api) == {"both": 10}


async def test_quiet_jobs_need_neither_writes_nor_the_history(
    api: TestClient, node: ApiNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = [f"job{number}" for number in range(45)]
    for name in names:
        await shadow(api, node, name, schedule="@daily")
    await decide(node, NOW + 10 * MINUTE)
    await node.comparisons.add(seen([], NOW + 10 * MINUTE, name) for name in names)
    await decide(node, NOW + 11 * MINUTE)
    monkeypatch.setattr(node.history, "query", None)
    monkeypatch.setattr(node.store, "commit", None)
    await node.comparisons.add(seen([], NOW + 11 * MINUTE, name) for name in names)
    assert [each["agreed_seconds"] for each in await get(api)] == [0] * 45  # None has fired yet.


@pytest.mark.parametrize("path", ["/v1/jobs/a", "/v1/jobs/a/counterpart"])
async def test_the_record_goes_with_the_job_or_its_counterpart(api: TestClient, node: ApiNode, path: str) -> None:
    await shadow(api, node)
    await decide(node, NOW + MINUTE, skipped(FIRST))
    await node.comparisons.add([seen([FIRST], NOW + MINUTE)])
    assert await node.store.get(node.keys.of(COMPARISONS)("a")) is not None
    async with api.delete(path) as response:
        assert response.status < 300
    await node.comparisons.add([seen([FIRST], NOW + MINUTE)])
    assert await node.store.get(node.keys.of(COMPARISONS)("a")) is None


async def test_another_counterpart_begins_anew(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node)
    await decide(node, NOW + MINUTE, skipped(FIRST))
    await node.comparisons.add([seen([FIRST], NOW + MINUTE)])
    await node.moves.set_counterpart("a", msgspec.structs.replace(CRON, name="uptime"), by="anna")
    assert (await counts(api), await node.comparisons.read_observation_starts()) == ({}, {"a": NOW + MINUTE})
    await decide(node, NOW + 2 * MINUTE, skipped(FIRST + MINUTE))
    await node.comparisons.add([seen(minutes(2), NOW + 2 * MINUTE)])
    assert await counts(api) == {"both": 1}


async def test_the_list_has_the_worst_first(api: TestClient, node: ApiNode) -> None:
    for name in ("agrees", "differs", "hidden"):
        await shadow(api, node, name)
    await shadow(api, node, "child", schedule="", parent_job="differs")
    await create(api, "alone", shadow=True)
    await create(api, "plain")
    end = NOW + 3 * MINUTE
    await decide(node, end, *(skipped(fire, name) for fire in minutes(3) for name in ("agrees", "differs")))
    await node.comparisons.add(
        [seen(minutes(3), end, "agrees"), seen([FIRST], end, "differs"), Observation("hidden", problem="no log")]
    )
    assert [(each["job"], each["status"]) for each in await get(api, agreed_for="1m")] == [
        ("child", "differs"),
        ("differs", "differs"),
        ("hidden", "unwatched"),
        ("alone", "no_counterpart"),
        ("agrees", "green"),
    ]
    assert [each["status"] for each in await get(api, "/v1/comparisons?job=agrees&job=child")] == ["differs", "waiting"]
    assert "child" not in await node.comparisons.read_observation_starts()
    assert "import it with --shadow" in await problem(await api.get("/v1/jobs/plain/comparison"), 404)
    await problem(await api.get("/v1/comparisons?job=nobody"), 404)
    await problem(await api.get("/v1/comparisons?agreed_for=soon"), 400, "agreed_for")


async def test_observations_from_a_file(api: TestClient, node: ApiNode) -> None:
    await shadow(api, node)
    end = NOW + 3 * MINUTE
    await decide(node, end, *map(skipped, minutes(3)))
    good = msgspec.to_builtins(seen(minutes(3), end))
    for bad, status in (
        ({"until": 1}, 400),
        ({"since": "now"}, 400),
        ({"node": "n" * 256}, 400),
        ({"runs": [{"started": 2**63}]}, 400),
        ({"job": "b"}, 404),
    ):
        await problem(await api.post("/v1/comparisons", json={"observations": [good, good | bad]}), status)
    assert await counts(api) == {}
    async with api.post("/v1/comparisons", json={"observations": [good | {"until": 2**63 - 1}]}) as response:
        assert response.status == 204
    await node.comparisons.add([Observation("a", node=NODE, problem="no log")])
    (comparison,) = await get(api, agreed_for="3m")
    assert (comparison["status"], comparison["agreed_seconds"]) == ("green", 180)
    await recorded(node, lambda: any(act.value.action == "imported" for act in node.mirror.audit_events.values()))


async def test_roles_see_their_jobs_and_only_the_output_that_they_may(signed_in: SignedIn) -> None:
    node, end = signed_in.node, NOW + MINUTE
    for name in ("a", "b"):
        await signed_in.job(name, schedule="* * * * *")
        await node.state(name, adopted=NOW)
        await node.moves.set_counterpart(name, CRON, by="anna")
    await node.finish(
        Execution("a", FIRST, 1, NODE, ExecutionState.FAILED, fire=FIRST, exit_code=3, output_size=4), b"mine"
    )
    await decide(node, end)
    old = OldRun(FIRST, NODE, finished=FIRST + 1, exit_code=0, output="theirs")
    await node.comparisons.add([Observation("a", NOW, end, (old,), NODE)])
    await signed_in.role("team", level="viewer", jobs=["a"])
    viewer = await signed_in.token("vera", "team")

    assert [each["job"] for each in await (await viewer.get("/v1/comparisons")).json()] == ["a"]
    await problem(await viewer.get("/v1/comparisons?job=b"), 404)
    await problem(await viewer.post("/v1/comparisons", json={"observations": []}), 403)
    hidden = await (await viewer.get("/v1/jobs/a/comparison")).json()
    assert (hidden["outputs"], [each["kind"] for each in hidden["differences"]]) == (None, ["output", "exit_code"])
    outputs = (await (await signed_in.admin.get("/v1/jobs/a/comparison")).json())["outputs"]
    assert (outputs["there"], outputs["here"]) == ("theirs", "mine")


async def taken(api: TestClient, node: ApiNode) -> None:
    await create(api, "a", schedule="* * * * *", timezone="UTC")
    await node.state("a", adopted=node.mirror.jobs["a"].value.since)
    await node.moves.set_counterpart("a", CRON, by="anna")
    await node.write(
        Put(
            node.keys.of(MIGRATIONS)("a"),
            encode(msgspec.structs.replace(node.mirror.table(MIGRATIONS)["a"].value, cut=NOW)),
        )
    )


async def runs_twice(node: ApiNode, fires: int, there: list[int], **fields: Any) -> bool:
    """Look at the old scheduler after so many fires here, of which it has also run those numbered `there`."""
    times, end = minutes(fires), FIRST + fires * MINUTE - 1
    await decide(
        node, end, *(Execution("a", at, attempt=1, node=NODE, state=ExecutionState.SUCCESS, fire=at) for at in times)
    )
    await node.comparisons.add([seen([times[number] for number in there], end, **fields)])
    return node.comparisons.jobs_running_twice() == ["a"]


async def test_a_job_runs_twice_until_a_fire_runs_only_here(api: TestClient, node: ApiNode) -> None:
    await taken(api, node)
    assert not await runs_twice(node, 2, [])
    assert await runs_twice(node, 3, [2])
    assert await runs_twice(node, 4, [2, 3])
    assert not await runs_twice(node, 5, [2, 3])


async def test_an_old_scheduler_that_runs_it_less_often(api: TestClient, node: ApiNode) -> None:
    await taken(api, node)
    assert await runs_twice(node, 10, [0, 5])
    assert not await runs_twice(node, 11, [0, 5])


async def test_an_old_scheduler_that_is_shut_down(api: TestClient, node: ApiNode) -> None:
    await taken(api, node)
    assert await runs_twice(node, 1, [0])
    assert await runs_twice(node, 30, [], problem="it does not answer")
    assert not await runs_twice(node, 62, [], problem="it does not answer")
