"""/v1/comparisons, and how observations meet the records in the store and the history."""

from __future__ import annotations

from typing import Any

from aiohttp.test_utils import TestClient

from dkronpy.catalog.keys import encode
from dkronpy.model.execution import Execution, Obstacle, Reason, State
from dkronpy.model.moving import Counterpart, Observation, OldRun, OldScheduler
from dkronpy.model.records import Cursor
from dkronpy.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, create
from tests.support.api_node import NODE, ApiNode

MINUTE = 60 * SECOND
FIRST = NOW + 20 * SECOND
"""The first whole minute."""
CRON = Counterpart(OldScheduler.CRON, "date", schedule="* * * * *")


async def shadow(api: TestClient, node: ApiNode, name: str = "a", **fields: Any) -> None:
    await create(api, name, **{"schedule": "* * * * *", "shadow": True, "timezone": "UTC", **fields})
    await node.state(name, adopted=node.mirror.jobs[name].value.since)
    await node.catalog.moves.link(name, CRON, by="anna")


def skipped(fire: int, name: str = "a") -> Execution:
    return Execution(name, fire, state=State.SKIPPED, reason=Reason.SHADOW, fire=fire, obstacle=Obstacle(nodes=(NODE,)))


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
    assert await node.catalog.comparisons.wanted_since() == {"a": NOW}
    end = NOW + 10 * MINUTE
    await decide(node, end, *map(skipped, minutes(10)))
    await node.catalog.comparisons.add([seen(minutes(10), end)] * 2)

    (waiting,) = await get(api)
    assert (waiting["status"], waiting["summary"]) == ("waiting", "Has agreed for 10m of 7d.")
    assert (waiting["counts"]["both"], waiting["side"], waiting["counterpart"]["name"]) == (10, "there", "date")
    assert [each["status"] for each in await get(api, agreed_for="10m")] == ["green"]
    (machine,) = (await get(api, "/v1/jobs/a/comparison"))["machines"]
    assert (machine["node"], machine["most_delay_seconds"]) == (NODE, 1)
    assert await node.catalog.comparisons.wanted_since() == {"a": end}
