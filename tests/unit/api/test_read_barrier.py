"""A follower shows a run that has left the store, even if its own copy of the history is still behind."""

import asyncio

import pytest

from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.core.model.records import RunRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from dkronpy.storage.store.contract import StoreEvent
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore
from tests.support.virtual_time import run

KEYS = Keys("dkron")
RUN = Execution("report", 1, 1, "n1", state=ExecutionState.SUCCESS, output_size=5)


class LaggingHistory(MemoryHistory):
    """Gets the run only when it catches up."""

    catch_ups = 0
    delay = 0.0
    broken = False

    async def catch_up(self) -> None:
        self.catch_ups += 1
        await asyncio.sleep(self.delay)
        if self.broken:
            raise HistoryError("the disk is full")
        await self.write([RUN], [OutputChunk(*RUN.key, 0, b"here\n")])


def store_and_remove(mirror):
    for value in (encode(RunRecord((RUN,))), None):
        mirror._apply([StoreEvent(KEYS.run(RUN.job, RUN.run_id), value, mirror.revision + 1)])


async def follower():
    mirror, history = Mirror(MemoryStore(), KEYS), LaggingHistory()
    await history.open()
    reader = ExecutionReader(mirror, history, OutputFeed())
    store_and_remove(mirror)
    return reader, mirror, history


async def test_the_run_is_found() -> None:
    reader, _, _ = await follower()
    assert await reader.get(RUN.key) == RUN


@pytest.mark.parametrize(
    "query", [ExecutionQuery(), ExecutionQuery(job="report"), ExecutionQuery(jobs=frozenset({"other", "report"}))]
)
async def test_the_run_is_listed(query) -> None:
    reader, _, _ = await follower()
    assert await reader.page(query, limit=10) == ([RUN], None)


async def test_the_run_is_counted() -> None:
    reader, _, _ = await follower()
    assert await reader.count(ExecutionQuery(job="report")) == 1


async def test_a_run_that_leaves_the_store_during_a_request_has_its_output() -> None:
    reader, _, _ = await follower()
    assert (await reader.outputs([RUN], 100))[RUN.key].data == b"here\n"


async def test_only_reads_of_that_job_wait_and_they_wait_together() -> None:
    reader, _, history = await follower()
    await reader.count(ExecutionQuery(job="other"))
    assert history.catch_ups == 0
    assert await asyncio.gather(*(reader.count(ExecutionQuery(job="report")) for _ in range(3))) == [1, 1, 1]
    assert history.catch_ups == 1


@pytest.mark.parametrize(("delay", "broken"), [(3600, False), (0, True)])
def test_a_history_that_does_not_catch_up_delays_only_one_read(delay, broken) -> None:
    async def main() -> None:
        reader, mirror, history = await follower()
        history.delay, history.broken = delay, broken
        for _ in range(3):
            assert await reader.count(ExecutionQuery()) == 0
            store_and_remove(mirror)
        assert history.catch_ups == 1

    run(main())
