"""Writes go through the store's log into every server's file."""

import asyncio
import random
import sqlite3
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from dkronpy.cluster.leader.maintenance import index_outputs
from dkronpy.cluster.replication.history import entries, follower, log, writer
from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.model.runs.statistics import JobStatistics, RunStatistics
from dkronpy.storage.history.contract import (
    AuditQuery,
    ExecutionQuery,
    HistoryError,
    HistoryFullError,
    HistoryRejectedError,
    RetentionPolicy,
)
from dkronpy.storage.history.sql.indexed_tables import RUNS_PER_TRANSACTION
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES, Put
from tests.integration.storage.history.conftest import DAY, SECOND, T0, idle, piece, ran
from tests.support.storage.memory_store import Fault
from tests.support.storage.replicas import comes_true

if TYPE_CHECKING:
    from collections.abc import Sequence

    from dkronpy.storage.store.contract import Guard, Operation
    from tests.support.storage.replicas import Replica, Replicas


def appends(operations: Sequence[Operation]) -> bool:
    return any(isinstance(operation, Put) and "/log/" in operation.key for operation in operations)


def fill_disk(server: Replica, *, full: bool = True) -> None:
    """Keep the server's file from growing, or let it grow again."""
    server.history._database._connection.execute(f"PRAGMA max_page_count = {1 if full else 1 << 30}")


async def test_every_kind_of_write_reaches_every_file(servers: Replicas) -> None:
    one, two, three = (server.history for server in await servers.grown())
    assert two.audit_log is not None
    assert three.audit_log is not None
    run, missed = ran("a", T0, reported="x"), idle("a", T0 + 1, state=ExecutionState.MISSED)
    await one.write([run, missed, ran("b", T0), ran("b", T0 + 1)], [piece(run, 0, b"abc")])
    await two.write_output(piece(run, 3, b"def"))
    await three.replace_output(*run.key, b"moved", size=6)
    await one.rewrite("a", {missed.key: None})
    await two.write_statistics([JobStatistics(job, 1, 0, RunStatistics(origin=1, changes=1)) for job in "ab"])
    assert await three.delete("b", until=T0 + 1) == 2
    await two.audit_log.write({str(number): AuditEvent(T0, "anna", "created", "job") for number in (1, 2)})
    await three.audit_log.prune("2")
    await servers.same()
    assert (await one.query(ExecutionQuery())).executions == (run,)
    assert await two.find_by_external_id("x") == [run]
    assert (await one.read_output(*run.key)).data == b"moved"
    assert list(await one.get_statistics("ab")) == ["a"]
    assert [id for id, _ in await two.audit_log.list_newest(AuditQuery(), 10)] == ["2"]
    await comes_true(lambda: not servers.log())


@pytest.mark.parametrize("seed", range(3))
async def test_failing_commits_lose_and_repeat_nothing(servers: Replicas, seed: int) -> None:
    """Each server deletes what it has just written. That counts other than one run if an entry is lost or repeated."""
    members, rng = await servers.grown(), random.Random(seed)
    for server in members:
        server.store.latency = lambda: rng.random() / 2000
        server.store.fault = lambda *_: rng.choice([None] * 4 + [Fault.UNAVAILABLE, Fault.LOST, Fault.UNANSWERED])

    async def work(server: Replica, job: str) -> None:
        for number in range(6):
            run, gone = ran(job, T0 + number), ran(f"{job}-gone", T0 + number)
            output = rng.randbytes(MAX_COMMIT_BYTES * 2 if number == 3 else 10)
            await server.history.write([run, gone], [piece(run, 0, output)])
            assert (await server.history.read_output(*run.key)).data == output
            assert await server.history.delete(gone.job, until=T0 + DAY) == 1

    await asyncio.gather(*(work(server, f"{server.name}-{job}") for server in members for job in "ab"))
    contents = await servers.same()
    assert len(contents["execution"]) == 36
    assert contents["day"] == [("2023-11-14", 72, 0)]
    assert all(server.history.up_to_date.is_set() for server in members)
    await comes_true(lambda: not servers.log())


async def test_writes_that_wait_share_a_commit(servers: Replicas) -> None:
    (server,) = await servers.grown(1)
    commits: list[bool] = []
    server.store.fault = lambda _, operations: commits.append(appends(operations))
    await asyncio.gather(*(server.history.write([ran("a", T0 + number)], []) for number in range(500)))
    assert sum(commits) == 1


async def test_a_record_can_be_larger_than_a_commit(servers: Replicas) -> None:
    one, two = await servers.grown(2)
    run = ran("a", T0, return_data="x" * 3 * MAX_COMMIT_BYTES)
    await one.history.write([run], [])
    await two.history.catch_up()
    assert await two.history.get(*run.key) == run


async def test_a_large_write_that_fails_halfway_leaves_nothing(servers: Replicas, monkeypatch) -> None:
    monkeypatch.setattr(entries, "MAX_BLOB_PART_BYTES", MAX_COMMIT_BYTES)
    one, two = await servers.grown(2)
    faults = iter([None, Fault.FULL])
    one.store.fault = lambda _, operations: next(faults, None) if appends(operations) else None
    run = ran("a", T0)
    with pytest.raises(HistoryFullError):
        await one.history.write([run], [piece(run, 0, b"x" * 2 * MAX_COMMIT_BYTES)])
    assert not (await servers.same())["output"]
    await two.stop()
    await one.history.write([run], [piece(run, 0, b"y" * 2 * MAX_COMMIT_BYTES)])
    await two.join()
    await servers.same()
    assert (await two.history.read_output(*run.key)).data == b"y" * 2 * MAX_COMMIT_BYTES


@pytest.mark.parametrize("group", [1 << 63, 1 << 70])
async def test_an_invalid_write_does_not_stop_the_log(servers: Replicas, group: int) -> None:
    one, _ = await servers.grown(2)
    good = ran("a", T0)
    writes = one.history.write([ran("b", group)], [piece(good, 0, b"x")]), one.history.write([good], [])
    invalid, valid = await asyncio.gather(*writes, return_exceptions=True)
    assert isinstance(invalid, HistoryRejectedError)
    assert valid is None
    contents = await servers.same()
    assert (len(contents["execution"]), contents["output"]) == (1, [])


async def test_the_writer_decides_how_much_output_is_kept(servers: Replicas) -> None:
    """A server that has not read the jobs yet must not cut their outputs."""
    one, two = await servers.grown(2)
    one.limit, two.limit = (lambda _: 1000), (lambda _: 10)
    run = ran("a", T0)
    sizes: list[int] = []

    def measure(_: Sequence[Guard], operations: Sequence[Operation]) -> None:
        sizes.extend(len(operation.value) for operation in operations if isinstance(operation, Put))

    one.store.fault = measure
    await one.history.write([], [piece(run, offset, b"x" * 500) for offset in range(0, 50_000, 500)])
    assert [row[-2:] for row in (await servers.same())["output"]] == [(0, b"x" * 125), (49_000, b"x" * 1000)]
    assert max(sizes) < 2000


async def test_the_leader_prunes_for_all_with_few_commits(servers: Replicas) -> None:
    one, two, _ = await servers.grown()
    jobs = [f"job{number}" for number in range(64)]
    own = {"job0": RetentionPolicy(count=3)}
    assert not await two.history.prune(RetentionPolicy(count=1), overrides=own, now=T0)
    await one.history.write([ran(job, T0 + number * SECOND) for job in jobs for number in range(3)], [])
    await one.history.write([idle("idle", T0 + number) for number in range(5)], [])
    await two.history.catch_up()
    commits: list[bool] = []
    two.store.fault = lambda _, operations: commits.append(appends(operations))
    two.store.latency = lambda: 0.02
    while await two.history.prune(RetentionPolicy(count=1), overrides=own, now=T0):
        pass
    assert len((await servers.same())["execution"]) == 63 + 3 + 2
    assert sum(commits) < len(jobs)


async def test_a_server_that_does_not_lead_indexes_its_own_file(servers: Replicas) -> None:
    one, two = await servers.grown(2)
    runs = [ran("a", T0 + number) for number in range(RUNS_PER_TRANSACTION + 1)]
    await one.history.write(runs, [piece(run, 0, b"word") for run in runs])
    await two.history.catch_up()

    def blocks(server: Replica) -> int:
        with closing(sqlite3.connect(server.path)) as connection:
            return connection.execute("SELECT count(*) FROM output_words").fetchone()[0]

    indexing = asyncio.create_task(index_outputs(two.history, lambda: False))
    await comes_true(lambda: blocks(two))
    indexing.cancel()
    await asyncio.wait([indexing])
    assert not blocks(one)


async def test_readers_hear_of_output_that_another_server_writes(servers: Replicas) -> None:
    one, two = await servers.grown(2)
    grown: list[object] = []
    two.history.listen(grown.append)
    run = ran("a", T0, ExecutionState.RUNNING)
    await one.history.write_output(piece(run, 0, b"live"))
    await comes_true(lambda: grown)
    assert grown == [run.key]
    assert (await two.history.read_output(*run.key)).data == b"live"


async def test_without_the_store_reads_work_and_writes_fail(servers: Replicas, monkeypatch: pytest.MonkeyPatch) -> None:
    one, two = await servers.grown(2)
    await two.history.write([ran("a", T0)], [])
    two.store.cut()
    with monkeypatch.context() as patch:
        patch.setattr(writer, "WRITE_TIMEOUT_SECONDS", 0.05)
        with pytest.raises(HistoryError, match="the store has not taken"):
            await two.history.write([ran("b", T0)], [])
    await one.history.write([ran("c", T0)], [])
    with pytest.raises(HistoryError, match="can't read the history's log"):
        await two.history.catch_up()
    assert await two.history.count(ExecutionQuery()) == 1
    assert two.history.up_to_date.is_set()
    two.store.connect()
    assert [row[0] for row in (await servers.same())["execution"]] == ["a", "c"]


async def test_writers_wait_while_only_one_file_has_a_long_log(
    servers: Replicas, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log, "MAX_LOG_BYTES", 10_000)
    monkeypatch.setattr(log, "MAX_BYTES_FOR_ABSENT_SERVER", 0)
    monkeypatch.setattr(log, "ABSENT_AFTER_SECONDS", 0)
    one, two = await servers.grown(2)
    await two.stop()
    run = ran("a", T0)
    await one.history.write_output(piece(run, 0, b"x" * 10_000))
    with monkeypatch.context() as patch:
        patch.setattr(writer, "WRITE_TIMEOUT_SECONDS", 0.1)
        with pytest.raises(HistoryError, match="log is full"):
            await one.history.write([run], [])
    assert len(servers.log()) == 1
    writing = asyncio.create_task(one.history.write([run], []))
    await two.join()
    await writing
    assert len((await servers.same())["execution"]) == 1


async def test_a_server_with_a_full_disk_says_so_and_gives_way(
    servers: Replicas, monkeypatch: pytest.MonkeyPatch
) -> None:
    one, two, three = await servers.grown()
    fill_disk(one)
    run = ran("a", T0)
    for _ in range(3):
        with pytest.raises(HistoryFullError, match="free some space"):
            await one.history.write([run], [piece(run, 0, b"x" * 100_000)])
    assert len(servers.log()) == 1
    assert "free some space" in str(one.history.fault)
    assert one.history.up_to_date.is_set()
    with monkeypatch.context() as patch:
        patch.setattr(follower, "MAX_LAG_SECONDS", 0)
        await comes_true(lambda: not one.history.up_to_date.is_set())
    await two.history.write([ran("b", T0)], [])
    await asyncio.to_thread(fill_disk, one, full=False)
    await comes_true(lambda: one.history.up_to_date.is_set() and three.history.up_to_date.is_set())
    assert one.history.fault is None
    assert len((await servers.same())["execution"]) == 2
