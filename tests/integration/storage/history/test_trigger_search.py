"""Searches by trigger, for which SQLite has an index."""

import pytest

from dkronpy.core.model.runs.execution import ExecutionState, Trigger, TriggerOrigin
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.history.search import SearchCriteria, search
from tests.integration.storage.history.conftest import T0, ran, sqlite

RUNS = [
    ran("a", T0 + 4, ExecutionState.SUCCESS, exit_code=0),
    ran("a", T0 + 3, ExecutionState.SUCCESS, exit_code=0, trigger=Trigger.MANUAL),
    ran("a", T0 + 2, ExecutionState.SUCCESS, exit_code=0, trigger=Trigger.MANUAL, origin=TriggerOrigin(type="git")),
    ran("a", T0 + 1, ExecutionState.SUCCESS, exit_code=0, origin=TriggerOrigin(type="report")),
    ran("a", T0, ExecutionState.FAILED, exit_code=1),
]


@pytest.mark.parametrize(
    ("triggers", "expected"),
    [("manual", [3, 2]), ("git", [2]), ("report", [1]), ("schedule", [4, 1, 0]), ("schedule,git", [4, 2, 1, 0])],
)
async def test_a_search_by_trigger(path, triggers: str, expected: list[int]) -> None:
    async with sqlite(path) as history:
        await history.write(RUNS, [])
        page = await search(history, ExecutionQuery(), SearchCriteria(triggers=frozenset(triggers.split(","))), limit=9)
        assert [run.run_id - T0 for run in page.executions] == expected


async def test_fires_of_the_schedule_are_not_read(path) -> None:
    async with sqlite(path) as history:
        await history.write(RUNS, [])
        assert list((await history.query(ExecutionQuery(only_triggered=True))).executions) == RUNS[1:4]
