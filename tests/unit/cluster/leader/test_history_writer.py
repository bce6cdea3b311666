"""What the leader writes to the history, and when it reports a failing history."""

import asyncio
from collections.abc import Sequence
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest

from dkronpy.cluster.leader.history_writer import HistoryWriter, StoredBatch
from dkronpy.core.model.nodes.messages import ExecutionEnded, Inventory
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.planner.results.executions import OUT_OF_CONTACT_ERROR, mark_lost
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import ExecutionQuery, History, HistoryError, HistoryFullError
from dkronpy.storage.history.store.history import StoreHistory
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES
from tests.support.mentions import Mentions
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore
from tests.support.waiting import eventually


async def test_a_late_result_replaces_a_loss_that_is_already_in_the_history() -> None:
    history = MemoryHistory()
    await history.open()
    gone = Execution("job", 5, 1, "n1", ExecutionState.LOST, fire=5, finished=90, error="its node was gone")
    await history.write([gone], [])
    stored = asyncio.Queue[StoredBatch]()
    writer = HistoryWriter(history, OutputFeed(), stored.put_nowait, AsyncMock(), lambda _: None)
    writer.add_late_report(ExecutionEnded(gone.key, ExecutionState.SUCCESS, 6, 50, 0, data='{"a":1}'))
    running = asyncio.create_task(writer.run())
    assert (await asyncio.wait_for(stored.get(), 10)).reported == [gone.key]
    found = await history.get(*gone.key)
    assert found is not None
    assert (found.state, found.finished, found.replaced) == (
        ExecutionState.SUCCESS,
        50,
        (Mentions("lost at 90: … gone"),),
    )
    running.cancel()
    await asyncio.wait([running])


async def test_a_loss_that_its_node_repeats_does_not_replace_itself():
    history = MemoryHistory()
    await history.open()
    lost = Execution("job", 5, 1, "n1", ExecutionState.LOST, started=6, finished=50, error="the runner died")
    await history.write([lost], [])
    stored = asyncio.Queue()
    writer = HistoryWriter(history, OutputFeed(), stored.put_nowait, AsyncMock(), lambda _: None)
    writer.add_late_report(ExecutionEnded(lost.key, ExecutionState.LOST, 6, 50, error=lost.error))
    running = asyncio.create_task(writer.run())
    assert (await asyncio.wait_for(stored.get(), 10)).reported == [lost.key]
    assert await history.get(*lost.key) == lost
    running.cancel()
    await asyncio.wait([running])


@pytest.mark.parametrize("check", [False, True])
async def test_a_late_result_of_a_check_sets_its_status(check: bool) -> None:
    history = MemoryHistory()
    await history.open()
    given_up = mark_lost(
        Execution("job", 5, 1, "n1", ExecutionState.RUNNING, spool="s"), 90, "its node was gone", job_is_check=check
    )
    assert given_up.check is (CheckStatus.UNKNOWN if check else CheckStatus.NONE)
    await history.write([given_up], [])
    stored = asyncio.Queue[StoredBatch]()
    writer = HistoryWriter(history, OutputFeed(), stored.put_nowait, AsyncMock(), lambda _: None)
    writer.add_late_report(ExecutionEnded(given_up.key, ExecutionState.FAILED, 6, 50, 1))
    running = asyncio.create_task(writer.run())
    assert (await asyncio.wait_for(stored.get(), 10)).reported == [given_up.key]
    found = await history.get(*given_up.key)
    assert found is not None
    assert found.check is (CheckStatus.WARNING if check else CheckStatus.NONE)
    running.cancel()
    await asyncio.wait([running])


async def test_a_full_history_is_reported_sooner_than_an_unavailable_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    history = MemoryHistory()
    await history.open()
    written = asyncio.Event()
    writer = HistoryWriter(history, OutputFeed(), lambda _: written.set(), AsyncMock(), lambda _: None)
    running = asyncio.create_task(writer.run())

    async def failing_for(error: HistoryError) -> str | None:
        history.broken = error
        writer.add_result(Execution("job", 5, 1, "n1", ExecutionState.SUCCESS), None)
        while writer.unavailable_seconds == 0:  # noqa: ASYNC110 -- there is no event for it
            await asyncio.sleep(0.01)
        return writer.fault

    async with asyncio.timeout(60):
        assert await failing_for(HistoryError("it is away")) is None
        monkeypatch.setattr("dkronpy.cluster.leader.history_writer.FAULT_AFTER_SECONDS", 0.0)
        assert writer.fault == "it is away"
        monkeypatch.undo()
        history.broken = None
        await written.wait()
        assert (writer.unavailable_seconds, writer.fault) == (0, None)
        assert await failing_for(HistoryFullError("no room")) == "no room"
    running.cancel()
    await asyncio.wait([running])


async def written(history: History, results: Sequence[Execution]) -> None:
    """Write these results and their output, and wait until all are acknowledged."""
    missing, done = {result.key for result in results}, asyncio.Event()

    def stored(part: StoredBatch) -> None:
        missing.difference_update(part.reported)
        if not missing:
            done.set()

    writer = HistoryWriter(history, OutputFeed(), stored, AsyncMock(), lambda _: None)
    for result in results:
        writer.add_result(result, ExecutionEnded(result.key, result.state, 6, 50, 0, size=4, tail=b"text"))
    running = asyncio.create_task(writer.run())
    async with asyncio.timeout(60):
        await done.wait()
    running.cancel()
    await asyncio.wait([running])


async def test_a_result_that_the_history_rejects_is_shortened(caplog: pytest.LogCaptureFixture) -> None:
    store = MemoryStore()
    await store.open()
    history = StoreHistory(store, "dkron")
    await history.open()
    results = [Execution(f"job{n}", 5, 1, "n1", ExecutionState.SUCCESS, fire=5, finished=50) for n in range(30)]
    results[7] = msgspec.structs.replace(results[7], error="a note", env={"LARGE": "x" * MAX_COMMIT_BYTES})
    await written(history, results)
    cut = Mentions("a note; … no room")
    results[7] = msgspec.structs.replace(results[7], error=cut, env={})
    for result in results:
        assert await history.get(*result.key) == result
        assert (await history.read_output(*result.key)).data == b"text"
    assert [record.job for record in caplog.records if record.levelname == "ERROR"] == ["job7"]
    await history.close()
    await store.close()


async def test_a_history_that_fails_large_writes_gets_smaller_ones() -> None:
    """For example, a slow database that does not finish them in time."""

    class Slow(MemoryHistory):
        async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
            if len(executions) > 30:
                raise HistoryError("it took too long")
            await super().write(executions, chunks)

    history = Slow()
    await history.open()
    results = [Execution(f"job{n}", 5, 1, "n1", ExecutionState.SUCCESS) for n in range(200)]
    await written(history, results)
    assert await history.count(ExecutionQuery()) == 200


async def batches_under_load(history: History, add_work, count: int) -> list[StoredBatch]:
    """Return a writer's first batches. A new result arrives with each of them, so its queue is never empty."""
    batches = []

    def add_result() -> None:
        writer.add_result(Execution("steady", len(batches), 1, "n2", ExecutionState.SUCCESS), None)

    def stored(batch: StoredBatch) -> None:
        batches.append(batch)
        add_result()
        if len(batches) == count:
            running.cancel()

    writer = HistoryWriter(history, OutputFeed(), stored, lambda _: asyncio.sleep(0), lambda _: None)
    add_result()
    add_work(writer)
    running = asyncio.create_task(writer.run())
    await eventually(running.done)
    assert running.cancelled()
    return batches[:count]


async def test_late_results_are_written_in_batches_that_take_turns_with_new_results() -> None:
    history = MemoryHistory()
    await history.open()
    lost = [Execution(f"job{n}", 5, 1, "n1", ExecutionState.LOST, finished=90) for n in range(250)]
    await history.write(lost[1:], [])  # The first job has been deleted.

    def report(writer: HistoryWriter) -> None:
        for one in [*lost, lost[-1]]:
            writer.add_late_report(ExecutionEnded(one.key, ExecutionState.SUCCESS, 6, 50, 0, size=2, tail=b"ok"))

    batches = await batches_under_load(history, report, 6)
    assert [len(batch.reported) for batch in batches] == [0, 100, 0, 100, 0, 50]
    assert [output for batch in batches for output in batch.output] == [(one.key, 2) for one in lost]
    assert not (await history.read_output(*lost[0].key)).data
    for one in lost[1:]:
        assert (await history.get(*one.key)).success
        assert (await history.read_output(*one.key)).data == b"ok"


async def test_losses_are_corrected_although_results_keep_arriving(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.cluster.leader.history_writer.MAX_BATCH_ITEMS", 1)
    history = MemoryHistory()
    await history.open()
    lost = Execution("job", 5, 1, "n1", ExecutionState.LOST, finished=90, error=OUT_OF_CONTACT_ERROR, spool="s")

    def reconnect(writer: HistoryWriter) -> None:
        writer.add_result(lost, None)
        writer.add_inventory("n1", Mock(Inventory, spool="s", executions=()), 100)

    await batches_under_load(history, reconnect, 4)
    assert (await history.get(*lost.key)).state is ExecutionState.MISSED
