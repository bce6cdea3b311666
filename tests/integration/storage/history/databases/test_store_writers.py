"""Several servers write to the history in one store, and the store sometimes fails."""

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import msgspec
import pytest

from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.core.model.runs.statistics import JobStatistics, RunStatistics
from dkronpy.storage.history.contract import DayCount, ExecutionQuery, HistoryError, HistoryFullError, RetentionPolicy
from dkronpy.storage.history.store.history import StoreHistory
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES, MAX_COMMIT_PARTS, Put, StoreAccess
from dkronpy.storage.store.etcd.store import EtcdStore
from tests.integration.storage.history.conftest import DAY, T0, idle, piece, ran
from tests.support.storage.etcd import Etcd
from tests.support.storage.memory_store import Fault, MemoryData, MemoryStore

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
    from pathlib import Path

    from dkronpy.storage.store.contract import Guard, Operation

TODAY = "2023-11-14"


@asynccontextmanager
async def opened(store: MemoryStore, **options: int) -> AsyncGenerator[StoreHistory]:
    await store.open()
    history = StoreHistory(store, "dkron", **options)
    await history.open()
    try:
        yield history
    finally:
        await history.close()
        await store.close()


class Commits:
    """Counts a store's commits. Number `at` fails with `fault`."""

    def __init__(self, at: int = 0, fault: Fault | None = None) -> None:
        self.sizes: list[int] = []
        self._at = at
        self._fault = fault

    def __call__(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> Fault | None:
        self.sizes.append(len(guards) + len(operations))
        return self._fault if len(self.sizes) == self._at else None


async def everything(history: StoreHistory) -> list[Execution]:
    return list((await history.query(ExecutionQuery(), limit=10_000)).executions)


async def repeat(work: Callable[[], Awaitable[object]]) -> list[HistoryError]:
    """Repeat work until it succeeds, as the leader does, and return its failures."""
    failures: list[HistoryError] = []
    while True:
        try:
            await work()
        except HistoryError as error:
            failures.append(error)
        else:
            return failures


async def test_output_from_other_servers_does_not_disturb_the_leader() -> None:
    data, commits = MemoryData(), Commits()
    async with opened(MemoryStore(data, fault=commits)) as leader, opened(MemoryStore(data)) as other:
        await leader.write([ran("a", T0)], [])
        before = len(commits.sizes)
        for n in range(1, 20):
            await other.write_output(piece(ran("b", T0), n, b"x"))
            await leader.write([ran("a", T0 + n)], [])
        assert len(commits.sizes) == before + 19  # it never had to take over again


async def test_two_servers_write_alternately() -> None:
    data = MemoryData()
    async with opened(MemoryStore(data)) as one, opened(MemoryStore(data)) as other:
        for n in range(20):
            writer, reader = (one, other) if n % 3 else (other, one)
            run = ran("a", T0 + n)
            await writer.write([run], [piece(run, 0, b"ab")])
            await reader.write([run, ran("b", T0 + n, ExecutionState.FAILED)], [piece(run, 1, b"bc")])
            assert (await writer.read_output(*run.key)).data == b"abc"
        assert await one.daily_counts(1, today=TODAY) == [DayCount(TODAY, 20, 20)]
        assert await other.count(ExecutionQuery()) == 40
        assert await other.count(ExecutionQuery(states=frozenset({ExecutionState.FAILED}))) == 20


async def test_an_emptied_store_stays_empty() -> None:
    store, run = MemoryStore(MemoryData()), ran("a", T0)
    await store.open()
    history = StoreHistory(store, "dkron", required_key="dkron/leader/epoch")
    await history.open()
    with pytest.raises(HistoryError, match="the store is empty"):
        await history.write([run], [])
    with pytest.raises(HistoryError, match="the store is empty"):
        await history.write_statistics([JobStatistics("a", 1, 0, RunStatistics(origin=1, changes=1))])
    with pytest.raises(HistoryError, match="the store is empty"):
        await history.write_output(OutputChunk(*run.key, 0, b"text"))
    assert (await store.list("")).entries == ()
    await store.commit([], [Put("dkron/leader/epoch", b"")])
    await history.write([run], [])
    assert await everything(history) == [run]
    await history.close()
    await store.close()


async def test_two_servers_write_concurrently() -> None:
    data = MemoryData()
    async with opened(MemoryStore(data)) as one, opened(MemoryStore(data)) as other:
        lost = [ran("a", T0 + n, ExecutionState.LOST) for n in range(40)]
        true = [ran("a", T0 + n) for n in range(40)]

        async def write(history: StoreHistory, records: list[Execution]) -> None:
            for start in range(0, 40, 4):
                while True:
                    try:
                        await history.write(records[start : start + 4], [])
                    except HistoryError:  # the other writer was always faster
                        await asyncio.sleep(0)
                        continue
                    break

        await asyncio.gather(write(one, lost), write(other, true))
        assert await everything(one) == true[::-1]
        assert await one.daily_counts(1, today=TODAY) == [DayCount(TODAY, 40, 0)]
        assert await one.count(ExecutionQuery()) == 40


async def test_a_server_sees_records_merged_by_another() -> None:
    data = MemoryData()
    async with opened(MemoryStore(data)) as one, opened(MemoryStore(data)) as other:
        fires = [idle("a", T0 + n) for n in range(8)]
        await other.write([ran("b", T0)], [])
        await one.write(fires, [])
        assert not await one.prune(RetentionPolicy(3), now=T0)
        await other.write(fires, [])
        assert [(e.run_id - T0, e.count) for e in await everything(one) if e.job == "a"] == [
            (7, 1),
            (6, 1),
            (5, 1),
            (0, 5),
        ]


@pytest.mark.parametrize("fault", [Fault.UNAVAILABLE, Fault.LOST, Fault.UNANSWERED, Fault.FULL])
@pytest.mark.parametrize("at", range(1, 8))
async def test_recovers_from_a_failure_of_any_commit(at: int, fault: Fault) -> None:
    """The history repeats the work, with the same result."""
    data = MemoryData()
    commits = Commits(at, fault)
    async with opened(MemoryStore(data, fault=commits)) as history:
        runs = [ran("a", T0 + n) for n in range(30)]
        fires = [idle("a", T0 + 100 + n) for n in range(12)]
        output = [piece(run, 0, b"text") for run in runs[-5:]]

        async def prune() -> None:
            while await history.prune(RetentionPolicy(6), now=T0):
                pass

        failures = [*await repeat(lambda: history.write([*runs, *fires], output)), *await repeat(prune)]
        assert [type(error) for error in failures] == [HistoryFullError if fault is Fault.FULL else HistoryError]
        found = await everything(history)
        assert [e.run_id - T0 for e in found] == [*range(111, 105, -1), 100, *range(29, 23, -1)]
        assert found[6].count == 6
        assert await history.daily_counts(1, today=TODAY) == [DayCount(TODAY, 30, 0)]
        assert await history.count(ExecutionQuery()) == len(found)
        assert len([key for key in data.entries if key.startswith("dkron:history/output/")]) == 5
        indexed = [key for key in data.entries if key.startswith(("dkron:history/states/", "dkron:history/nodes/"))]
        assert len(indexed) == 2 * len(found)


@pytest.mark.parametrize("fault", [Fault.UNAVAILABLE, Fault.LOST, Fault.UNANSWERED, Fault.FULL])
async def test_recovers_from_a_failure_of_any_of_the_parallel_commits(fault: Fault) -> None:
    runs = [ran(f"job{n}", T0 + n) for n in range(70)]
    kept, deleted = runs[:5], runs[5:]

    async def keys_after(commits: Commits) -> tuple[set[str], int]:
        """Return the keys that remain after writing and deleting the runs, and the number of failures."""
        async with opened(store := MemoryStore(fault=commits)) as history:
            failures = await repeat(lambda: history.write(runs, [piece(run, 0, b"text") for run in runs]))
            outputs = await history.read_tails([run.key for run in runs], tail=9)
            assert [output.data for output in outputs.values()] == [b"text"] * len(runs)
            failures += await repeat(lambda: history.delete_many({run.job: T0 + DAY for run in deleted}))
            assert await everything(history) == kept[::-1]
            assert await history.count(ExecutionQuery()) == len(kept)
            assert await history.daily_counts(1, today=TODAY) == [DayCount(TODAY, len(runs), 0)]
        return set(store.data.entries), len(failures)

    expected, _ = await keys_after(undisturbed := Commits())
    assert not [key for key in expected if "job69" in key]
    for at in range(1, len(undisturbed.sizes) + 1):
        assert await keys_after(Commits(at, fault)) == (expected, 1), f"commit {at} failed"


async def test_only_commits_with_counters_wait_for_each_other() -> None:
    rounds: list[int] = []  # How many commits were sent without an answer between them.

    class Store(MemoryStore):
        is_answered = True

        async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
            rounds.append(1 if self.is_answered else rounds.pop() + 1)
            self.is_answered = False
            try:
                return await super().commit(guards, operations)
            finally:
                self.is_answered = True

    async with opened(Store()) as history:
        await history.write([ran("first", T0)], [])
        runs = [ran(f"job{n}", T0 + n) for n in range(70)]
        rounds.clear()
        await history.write(runs, [piece(run, 0, b"text") for run in runs])
        assert rounds == [3, 1, 1, 1, 1, 1]
        rounds.clear()
        await history.delete_many({run.job: T0 + DAY for run in runs})
        assert rounds == [4, 1, 1]


async def test_a_deleted_job_keeps_the_output_of_its_later_runs() -> None:
    async with opened(MemoryStore()) as history:
        runs = [ran("a", T0 + n) for n in range(310)]
        await history.write(runs, [piece(run, 0, b"text") for run in runs])
        assert await history.delete("a", until=T0 + 299) == 300
        assert await everything(history) == runs[:299:-1]
        outputs = await history.read_tails([run.key for run in runs], tail=9)
        assert [output.data for output in outputs.values()] == [b""] * 300 + [b"text"] * 10


async def test_jobs_that_keep_running_do_not_keep_others_from_being_pruned() -> None:
    async with opened(MemoryStore()) as history:
        await history.write([ran(job, T0 + n) for job in "abcz" for n in range(2)], [])
        for n in range(2, 6):
            await history.write([ran(job, T0 + n) for job in "abc"], [])
            await history.prune(RetentionPolicy(1), now=T0, batch=2)
        assert await history.count(ExecutionQuery(job="z")) == 1


async def test_a_job_that_runs_on_many_nodes_does_not_take_the_turn_of_the_next() -> None:
    async with opened(MemoryStore()) as history:
        await history.write([ran(job, T0, node=node) for job in "az" for node in "xy"] + [ran("z", T0 + 1)], [])
        for n in range(1, 5):
            await history.write([ran("a", T0 + n, node=node) for node in "xy"], [])
            await history.prune(RetentionPolicy(1), now=T0, batch=2)
        assert await history.count(ExecutionQuery(job="z")) == 1


async def test_the_oldest_runs_of_several_jobs_are_deleted_in_one_commit() -> None:
    async with opened(store := MemoryStore()) as history:
        await history.write([ran(job, T0 + n) for job in "abcde" for n in range(2)], [])
        before = (await store.list("")).revision
        assert not await history.prune(RetentionPolicy(1), now=T0)
        assert (await history.count(ExecutionQuery()), (await store.list("")).revision) == (5, before + 1)


async def test_etcd_is_killed_under_load(tmp_path: Path) -> None:
    with Etcd(tmp_path) as etcd:
        stores = [EtcdStore(StoreAccess([etcd.address], timeout=5.0)) for _ in range(2)]
        for store in stores:
            await store.open()
        one, other = (StoreHistory(store, "dkron") for store in stores)
        await one.open()
        await other.open()
        failures = written = 0
        stop = False

        async def write(client: int) -> None:
            nonlocal failures, written
            while not stop:
                run = ran(f"job{client}", T0 + written, error="x" * 50)
                written += 1
                history = one if client < 4 or written < 100 else other
                while True:
                    try:
                        await history.write([run], [piece(run, 0, b"text")])
                    except HistoryError:
                        failures += 1
                        await asyncio.sleep(0.05)
                    else:
                        break

        async def more(count: Callable[[], int], by: int) -> None:
            enough = count() + by
            async with asyncio.timeout(60):
                while count() < enough:  # noqa: ASYNC110
                    await asyncio.sleep(0.01)

        writing = [asyncio.create_task(write(client)) for client in range(5)]
        for _ in range(3):
            await more(lambda: written, 40)
            etcd.kill()
            await more(lambda: failures, 1)
            await asyncio.to_thread(etcd.start)
        await more(lambda: written, 40)
        stop = True
        await asyncio.gather(*writing)
        assert await one.count(ExecutionQuery()) == written
        assert await one.daily_counts(1, today=TODAY) == [DayCount(TODAY, written, 0)]
        found = (await one.query(ExecutionQuery(), limit=100_000)).executions
        assert [e.run_id - T0 for e in found] == list(range(written))[::-1]
        outputs = await one.read_tails([e.key for e in found], tail=9)
        assert {output.data for output in outputs.values()} == {b"text"}
        for history, store in zip((one, other), stores, strict=True):
            await history.close()
            await store.close()


async def test_uses_few_commits_and_none_too_large() -> None:
    commits = Commits()
    async with opened(MemoryStore(fault=commits)) as history:
        runs = [ran(f"job{n}", T0 + n) for n in range(200)]
        await history.write(runs, [])
        assert len(commits.sizes) <= 1 + 200 // 14 + 1
        before = len(commits.sizes)
        await history.write(runs, [])  # repeated, so only read
        assert len(commits.sizes) == before + 1
        await asyncio.gather(*(history.write([ran("a", T0 + n)], []) for n in range(100)))
        assert len(commits.sizes) < before + 12
        run = ran("large", T0)
        await history.write([run], [piece(run, start, bytes(10_000)) for start in range(0, 1_000_000, 10_000)])
        assert (await history.read_output(*run.key, offset=2048)).start == 1_000_000 - 16_384
        assert max(commits.sizes) <= MAX_COMMIT_PARTS


@pytest.mark.parametrize("name", ["backup", "резервная-копия"])
@pytest.mark.parametrize("max_parts", [60, 128, 256])
async def test_fills_commits_but_none_beyond_their_bytes(max_parts: int, name: str) -> None:
    """The limit on bytes ends these commits, not the one on parts."""
    largest = 0

    def note(guards: Sequence[Guard], operations: Sequence[Operation]) -> None:
        nonlocal largest
        size = sum(len(part.key.encode()) for part in (*guards, *operations))
        largest = max(largest, size + sum(len(put.value) for put in operations if isinstance(put, Put)))

    store = MemoryStore(fault=note)
    store.max_parts = max_parts
    async with opened(store) as history:
        for size in range(600_000 // max_parts, 1_500_000 // max_parts, 60_000 // max_parts):
            runs = [ran(f"{name}-{n}", T0 + size * DAY + n * DAY // 9) for n in range(150)]
            await history.write([], [piece(run, 0, bytes(size)) for run in runs])
            await history.write([msgspec.structs.replace(run, error="x" * size) for run in runs], [])
    assert MAX_COMMIT_BYTES - 16_000 < largest <= MAX_COMMIT_BYTES


async def test_writes_figures_of_jobs_with_long_names() -> None:
    async with opened(MemoryStore()) as history:
        names = [f"{'ა' * 60}{number}" for number in range(50)]
        for size in range(4500, 4700, 10):
            figures = RunStatistics(0, size)
            await history.write_statistics(
                [JobStatistics(name, 7, 8, figures, None, bytes(size), bytes(size), name) for name in names]
            )
        assert [of.figures for of in await history.list_statistics()] == [figures] * 50


async def test_stores_a_run_and_its_output_in_one_commit() -> None:
    data = MemoryData()
    async with opened(MemoryStore(data)) as history:
        await history.write([ran("other", T0)], [])
        before = data.revision
        run = ran("a", T0)
        await history.write([run], [piece(run, 0, b"text")])
        assert data.revision == before + 1


async def test_keeps_at_most_100_executions_of_a_job() -> None:
    async with opened(MemoryStore()) as history:
        await history.write([ran("a", T0 + n) for n in range(150)], [])
        while await history.prune(RetentionPolicy(1000), now=T0):
            pass
        assert await history.count(ExecutionQuery(job="a")) == 100


async def test_a_failing_write_does_not_affect_others() -> None:
    async with opened(MemoryStore()) as history:
        writes = [history.write([ran("a", T0 + n if n != 7 else 1 << 70)], []) for n in range(20)]
        results = await asyncio.gather(*writes, return_exceptions=True)
        assert [n for n, result in enumerate(results) if result is not None] == [7]
        assert isinstance(results[7], ValueError)
        assert await history.count(ExecutionQuery()) == 19


async def test_damage_is_reported() -> None:
    data = MemoryData()
    async with opened(MemoryStore(data)) as history:
        await history.write([ran("a", T0)], [])
        key = next(key for key in data.entries if key.startswith("dkron:history/runs/"))
        data.entries[key] = type(data.entries[key])(key, b"x", data.revision)
        for work in (history.query(ExecutionQuery()), history.get("a", T0, 1, "n1"), history.write([ran("a", T0)], [])):
            with pytest.raises(HistoryError, match="a record is damaged"):
                await work


async def test_damaged_statistics_are_reported() -> None:
    store = MemoryStore()
    async with opened(store) as history:
        await store.commit([], [Put("dkron:history/figures/a", b"x")])
        with pytest.raises(HistoryError, match="a record is damaged"):
            await history.list_statistics()


async def test_calls_fail_after_closing() -> None:
    store = MemoryStore()
    history = StoreHistory(store, "dkron")
    await history.close()
    for work in (
        history.write([ran("a", T0)], []),
        history.count(ExecutionQuery()),
        history.prune(RetentionPolicy(), now=T0),
    ):
        with pytest.raises(HistoryError, match="not open"):
            await work


async def test_closing_finishes_accepted_writes() -> None:
    data = MemoryData()
    store = MemoryStore(data)
    async with opened(store) as history:
        tasks = [asyncio.ensure_future(history.write([ran("a", T0 + n)], [])) for n in range(300)]
        await asyncio.sleep(0)
        for task in tasks[::3]:
            task.cancel()
    results = await asyncio.gather(*tasks, return_exceptions=True)
    assert [result for n, result in enumerate(results) if n % 3] == [None] * 200
    async with opened(MemoryStore(data)) as again:
        assert await again.count(ExecutionQuery()) == 300
