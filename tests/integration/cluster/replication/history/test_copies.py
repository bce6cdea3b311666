"""A server that is new, or was away for long, copies the file of another over the RPC port."""

import asyncio
import shutil
import sqlite3
from collections import Counter
from contextlib import closing
from itertools import count
from typing import TYPE_CHECKING, BinaryIO

import pytest

from dkronpy.cluster.replication.history import log, transfer
from dkronpy.cluster.replication.history.resync import ReplicaResync
from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from tests.integration.storage.history.conftest import T0, piece, ran, sqlite
from tests.support.storage.replicas import ERA, comes_true

if TYPE_CHECKING:
    from tests.support.storage.replicas import Replica, Replicas


async def fill(server: Replica, job: str = "a", runs: int = 20) -> None:
    for number in range(runs):
        run = ran(job, T0 + number)
        await server.history.write([run], [piece(run, 0, bytes([number]) * 20_000)])


class Gate:
    """Holds up copies after their first pieces until it is opened."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.reached, self.opened = asyncio.Event(), asyncio.Event()
        expect = transfer._Transfer.expect

        async def slowly(talk: transfer._Transfer, kind: type) -> object:
            if kind is transfer.ChunkAck:
                self.reached.set()
                await self.opened.wait()
            return await expect(talk, kind)

        monkeypatch.setattr(transfer._Transfer, "expect", slowly)


async def test_a_short_absence_needs_no_copy(servers: Replicas) -> None:
    one, _, three = await servers.grown()
    await one.history.write([ran("b", T0)], [])
    await comes_true(lambda: not servers.log())
    await three.stop()
    inode = three.path.stat().st_ino
    await fill(one, runs=log.ENTRIES_PER_PAGE + 5)
    await three.join()
    assert await three.history.count(ExecutionQuery()) == log.ENTRIES_PER_PAGE + 6
    assert three.path.stat().st_ino == inode
    await servers.same()


@pytest.mark.parametrize("restarted", [True, False])
async def test_a_long_absence_ends_with_a_copy(
    servers: Replicas, monkeypatch: pytest.MonkeyPatch, restarted: bool
) -> None:
    monkeypatch.setattr(log, "MAX_BYTES_FOR_ABSENT_SERVER", 50_000)
    monkeypatch.setattr(log, "ABSENT_AFTER_SECONDS", 0.1)
    one, _, three = await servers.grown()
    await fill(one, "before", 1)
    await servers.same()
    if restarted:
        await three.stop()
    else:
        three.store.cut()
    await fill(one)
    await comes_true(lambda: not servers.log())
    await one.stop()
    if restarted:
        await three.join()
    else:
        three.store.connect()
        await comes_true(lambda: not three.history.up_to_date.is_set())
        await comes_true(three.history.up_to_date.is_set)
    assert len((await servers.same())["execution"]) == 21
    assert not list(three.path.parent.glob("*.old")) + list(three.path.parent.glob("*.copy"))
    assert three.path.stat().st_mode & 0o777 == 0o600


async def test_the_source_keeps_writing_and_the_log_waits(
    servers: Replicas, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(log, "MAX_BYTES_FOR_ABSENT_SERVER", 0)
    one, _ = await servers.grown(2)
    await fill(one)
    caplog.clear()
    caplog.set_level("INFO")
    gate, three = Gate(monkeypatch), servers.add()
    joining = asyncio.create_task(three.join())
    await gate.reached.wait()
    await comes_true(lambda: "copies the history from s" in str(three.history.fault))
    with pytest.raises(HistoryError, match=r"copies the history from s\d \(\d of 1 MB\)"):
        await three.history.write([ran("early", T0)], [])
    assert await one.history.delete("a", until=T0 + 9) == 10
    await fill(one, "meanwhile", 250)  # more than makes SQLite move its write-ahead log into the file
    assert len(servers.log()) > 250
    assert not three.history.up_to_date.is_set()
    gate.opened.set()
    for number in count():
        await one.history.write([ran("steady", T0 + number)], [])
        if joining.done():
            break
    await joining
    assert three.history.fault is None
    assert caplog.text.count("copied the history from s") == 1
    assert len((await servers.same())["output"]) == 260
    await comes_true(lambda: not servers.log())


@pytest.mark.parametrize("after", ["a copy", "a restart"])
async def test_the_log_waits_while_a_server_looks_for_its_position(
    servers: Replicas, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, after: str
) -> None:
    one, *_ = await servers.grown(2)
    three = servers.add()
    if after == "a restart":
        await three.join()
        await one.history.write([ran("before", T0)], [])
        await comes_true(lambda: not servers.log())
        await three.stop()
    find_position, trim = ReplicaResync.find_position, log.HistoryLog.trim
    trims, looking, may_find = Counter(), asyncio.Event(), asyncio.Event()

    async def find_slowly(resync: ReplicaResync) -> log.LogPosition | None:
        if (position := await find_position(resync)) is not None:
            looking.set()
            await may_find.wait()
        return position

    async def count_trims(history_log: log.HistoryLog, members: set[str]) -> None:
        await trim(history_log, members)
        trims[history_log] += 1

    monkeypatch.setattr(ReplicaResync, "find_position", find_slowly)
    joining = asyncio.create_task(three.join())
    await looking.wait()
    await fill(one, runs=5)
    monkeypatch.setattr(log.HistoryLog, "trim", count_trims)
    await comes_true(lambda: len(trims) == 3 and min(trims.values()) >= 5)
    caplog.clear()
    with caplog.at_level("INFO"):
        may_find.set()
        await joining
    assert "copied the history from s" not in caplog.text
    assert len((await servers.same())["output"]) == 5


async def test_two_servers_join_at_once(servers: Replicas) -> None:
    (one,) = await servers.grown(1)
    await fill(one)
    await asyncio.gather(servers.add().join(), servers.add().join())
    assert len((await servers.same())["execution"]) == 20


@pytest.mark.parametrize("who", ["source", "receiver"])
async def test_a_copy_is_interrupted(servers: Replicas, monkeypatch: pytest.MonkeyPatch, who: str) -> None:
    (one,) = await servers.grown(1)
    await fill(one)
    gate, two = Gate(monkeypatch), servers.add()
    await two.start()
    two.history.follow_era(ERA)
    await gate.reached.wait()
    stopped = one if who == "source" else two
    await stopped.stop()
    gate.opened.set()
    assert not two.contents()["execution"]
    await stopped.join()
    await comes_true(two.history.up_to_date.is_set)
    assert len((await servers.same())["execution"]) == 20


async def test_what_a_crash_leaves_of_a_copy_is_deleted(servers: Replicas) -> None:
    server = servers.add()
    part = server.path.with_name("history.db.copy")
    part.write_bytes(b"half")
    await server.start()
    assert not part.exists()


@pytest.mark.parametrize("when", ["before", "halfway"])
async def test_a_full_disk_keeps_the_old_file(servers: Replicas, monkeypatch: pytest.MonkeyPatch, when: str) -> None:
    (one,) = await servers.grown(1)
    await fill(one)
    two = servers.add()
    async with sqlite(two.path) as own:
        await own.write([ran("own", T0)], [])
    await two.start()
    write, usage = transfer._write, shutil.disk_usage(two.path)

    def write_little(copy: BinaryIO, data: bytes, *, flush: bool) -> None:
        if copy.tell():
            raise OSError(28, "No space left on device")
        write(copy, data, flush=flush)

    with monkeypatch.context() as patch:
        if when == "before":
            patch.setattr(shutil, "disk_usage", lambda _: usage._replace(free=0))
        patch.setattr(transfer, "_write", write_little)
        two.history.follow_era(ERA)
        reason = "free 18 MB" if when == "before" else "No space left"
        await comes_true(lambda: reason in str(two.history.fault))
        assert await two.history.count(ExecutionQuery()) == 1
    await comes_true(two.history.up_to_date.is_set)
    await servers.same()


async def test_only_the_clusters_key_gets_a_copy(servers: Replicas) -> None:
    (one,) = await servers.grown(1)
    await fill(one, runs=1)
    two = servers.add()
    two.key = b"another"
    await two.start()
    two.history.follow_era(ERA)
    await comes_true(lambda: "--encrypt" in str(two.history.fault))
    assert not two.history.up_to_date.is_set()
    assert not two.contents()["execution"]


async def test_new_servers_wait_for_one_that_has_the_history(servers: Replicas) -> None:
    (one,) = await servers.grown(1)
    await fill(one, runs=1)
    await one.stop()
    two, three = servers.add(), servers.add()
    for server in (two, three):
        await server.start()
        server.history.follow_era(ERA)
    await comes_true(lambda: "s3 (it lacks" in str(two.history.fault))
    assert "s1 (its address is unknown)" in str(two.history.fault)
    await one.join()
    await comes_true(lambda: two.history.up_to_date.is_set() and three.history.up_to_date.is_set())
    assert len((await servers.same())["execution"]) == 1


async def test_a_copy_waits_for_somebodys_long_query(servers: Replicas) -> None:
    (one,) = await servers.grown(1)
    two = servers.add()
    with closing(sqlite3.connect(one.path)) as connection:
        connection.execute("BEGIN")
        connection.execute("SELECT count(*) FROM runs").fetchall()
        await fill(one, runs=1)
        await two.start()
        two.history.follow_era(ERA)
        await comes_true(lambda: "long query" in str(two.history.fault))
    await comes_true(two.history.up_to_date.is_set)
    assert len((await servers.same())["execution"]) == 1
