"""Reading all executions, and finding the unusual ones."""

from itertools import product

import pytest

from dkronpy.core.model.runs.execution import ExecutionState, Trigger
from dkronpy.storage.history import database
from dkronpy.storage.history.contract import ExecutionQuery, History
from dkronpy.storage.history.rules import newest_first
from dkronpy.storage.history.search import SearchCriteria, search
from tests.integration.storage.history.conftest import SECOND, T0, ran, sqlite

FAILED = frozenset({ExecutionState.FAILED})
RUNS = sorted(
    (
        ran(
            f"job{n % 7}",
            T0 + n // 3,
            ExecutionState.FAILED if n % 2 else ExecutionState.SUCCESS,
            node=f"n{n % 4}",
            exit_code=(0, 1, None, -9, 0)[n % 5],
            started=T0 + n // 3 + (0, SECOND - 1, SECOND, 60 * SECOND)[n // 5 % 4],
            fire=0 if n % 11 else T0 - SECOND,
            trigger=Trigger.SCHEDULE if n % 13 else Trigger.MANUAL,
        )
        for n in range(60)
    ),
    key=newest_first,
)


async def test_a_scan_has_each_jobs_executions_in_order(history: History, monkeypatch: pytest.MonkeyPatch) -> None:
    await history.write(RUNS, [])
    for runs, jobs, query in product(
        (4, 100), (2, 100), (ExecutionQuery(), ExecutionQuery(states=FAILED), ExecutionQuery(since=T0 + 5))
    ):
        monkeypatch.setattr(database, "_SCANNED_PER_PAGE", runs)
        monkeypatch.setattr(database, "_MAX_JOBS_PER_PAGE", jobs)
        found = [execution async for page in history.scan(query) for execution in page]
        assert sorted(found, key=lambda e: e.job) == sorted(filter(query.matches, RUNS), key=lambda e: e.job)


async def test_the_index_of_unusual_runs_finds_what_a_scan_finds(path) -> None:
    queries = [
        ExecutionQuery(),
        ExecutionQuery(job="job1", states=FAILED),
        ExecutionQuery(node="n1", until=T0 + 15),
        ExecutionQuery(jobs=frozenset({"job2", "job3"})),
    ]
    async with sqlite(path) as history:
        await history.write(RUNS, [])
        for query, codes, delay in product(queries, ((), (1,), (1, -9), (0, 1)), (None, 5, SECOND, 30 * SECOND)):
            criteria = SearchCriteria(exit_codes=frozenset(codes), min_start_delay=delay)
            pages = [await search(history, query, criteria, limit=4)]
            while pages[-1].cursor:
                pages.append(await search(history, query, criteria, limit=4, cursor=pages[-1].cursor))
            expected = [run for run in RUNS if query.matches(run) and criteria.matches(run)]
            assert [run for page in pages for run in page.executions] == expected
        assert await history.query(ExecutionQuery(exit_codes=frozenset({77}))) == await history.query(
            ExecutionQuery(job="none")
        )
