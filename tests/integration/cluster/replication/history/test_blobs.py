"""Large output travels from server to server, and the store's log only refers to it."""

import asyncio
import random
import shutil
from typing import TYPE_CHECKING

import pytest

from dkronpy.cluster.replication.history import blobs, entries, follower, log, log_blobs, writer
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Put
from tests.integration.cluster.replication.history.test_eras import jobs, recover
from tests.integration.cluster.replication.history.test_shared import appends
from tests.integration.storage.history.conftest import T0, piece, ran
from tests.support.storage.memory_store import Fault
from tests.support.storage.replicas import ERA, comes_true

if TYPE_CHECKING:
    from tests.support.storage.replicas import Replica, Replicas

OUTPUT = random.Random(0).randbytes(100_000)


async def print_output(server: Replica, job: str = "a") -> None:
    run = ran(job, T0)
    await server.history.write([run], [piece(run, 0, OUTPUT)])


async def output(server: Replica, job: str = "a") -> bytes:
    await server.history.catch_up()
    return (await server.history.read_output(*ran(job, T0).key)).data


def count_store_bytes(server: Replica) -> list[int]:
    sizes = []
    server.store.fault = lambda _, operations: sizes.extend(len(op.value) for op in operations if isinstance(op, Put))
    return sizes


async def away(servers: Replicas, server: Replica) -> None:
    """Stop a server once the log is sure to wait for it."""
    await server.history.write([ran("before", T0)], [])
    await comes_true(lambda: not servers.log())
    await server.stop()


@pytest.mark.parametrize("blob_bytes", [entries.MAX_BLOB_PART_BYTES, 40_000])
async def test_output_reaches_every_file_but_not_the_store(servers: Replicas, monkeypatch, blob_bytes: int) -> None:
    monkeypatch.setattr(entries, "MAX_BLOB_PART_BYTES", blob_bytes)
    members = await servers.grown()
    sizes = count_store_bytes(members[0])
    await print_output(members[0])
    assert [await output(server) for server in members] == [OUTPUT] * 3
    assert max(sizes) < 100
    await comes_true(lambda: not any(server.blobs() for server in members))


@pytest.mark.parametrize(("count", "majority"), [(1, 1), (2, 2), (3, 2), (5, 3)])
async def test_a_majority_has_the_output_before_the_log_refers_to_it(servers: Replicas, count, majority) -> None:
    members = await servers.grown(count)
    copies = []

    def count_copies(_, operations) -> None:
        if appends(operations):
            copies.append([path.stat().st_mode & 0o777 for server in members for path in server.blobs()])

    members[0].store.fault = count_copies
    await print_output(members[0])
    assert copies == [[0o600] * majority]


async def test_output_survives_a_writer_that_is_wiped_before_anyone_has_applied_it(servers: Replicas) -> None:
    one, two, three = await servers.grown()
    for server in (two, three):
        server.store.cut()
    await print_output(one)
    await one.stop()
    shutil.rmtree(one.path.parent)
    one.path.parent.mkdir()
    for server in (two, three):
        await server.stop()
    await asyncio.gather(two.join(), three.join())
    await one.join()
    assert [await output(server) for server in (one, two, three)] == [OUTPUT] * 3


async def test_a_server_that_was_away_fetches_an_intact_blob(servers: Replicas, monkeypatch, caplog) -> None:
    monkeypatch.setattr(log_blobs, "APPENDED_WITHIN_SECONDS", 0.05)
    one, two, three = await servers.grown()
    await away(servers, three)
    for job in "ab":
        await print_output(one, job)
    await servers.same()
    await two.stop()
    await two.join()
    one.blobs()[0].write_bytes(b"damaged")
    with caplog.at_level("INFO"):
        caplog.clear()
        await three.join()
    assert [await output(three, job) for job in "ab"] == [OUTPUT] * 2
    assert "copied the history" not in caplog.text
    await comes_true(lambda: not one.blobs() and not two.blobs())


async def test_blobs_count_towards_what_is_kept_for_an_absent_server(servers: Replicas, monkeypatch) -> None:
    monkeypatch.setattr(log, "MAX_BYTES_FOR_ABSENT_SERVER", len(OUTPUT) // 2)
    monkeypatch.setattr(log, "ABSENT_AFTER_SECONDS", 0.1)
    one, two, three = await servers.grown()
    await away(servers, three)
    await print_output(one)
    await comes_true(lambda: not one.blobs() and not two.blobs())
    await three.join()
    assert await output(three) == OUTPUT


async def test_without_the_blob_a_server_says_so_and_then_copies_a_file(servers: Replicas, monkeypatch) -> None:
    one, two, three = await servers.grown()
    await away(servers, three)
    await print_output(one)
    await servers.same()
    for path in one.blobs() + two.blobs():
        path.unlink()
    await three.start()
    three.history.follow_era(ERA)
    await comes_true(lambda: "s2 (it has no copy)" in str(three.history.fault))
    monkeypatch.setattr(follower, "MAX_BLOB_WAIT_SECONDS", 0)
    await comes_true(three.history.up_to_date.is_set)
    assert await output(three) == OUTPUT


async def test_the_blobs_of_a_failed_write_are_deleted(servers: Replicas, monkeypatch) -> None:
    one, two = await servers.grown(2)
    one.store.fault = lambda _, operations: Fault.FULL if appends(operations) else None
    with pytest.raises(HistoryError):
        await print_output(one)
    assert len(one.blobs() + two.blobs()) == 2
    monkeypatch.setattr(log_blobs, "APPENDED_WITHIN_SECONDS", 0)
    await comes_true(lambda: not one.blobs() and not two.blobs())


async def test_a_peer_that_hangs_delays_one_write(servers: Replicas, monkeypatch) -> None:
    monkeypatch.setattr(blobs, "CALL_TIMEOUT_SECONDS", 1)
    one, two, _ = await servers.grown()
    calls = []

    async def hang(data: bytes) -> None:
        calls.append(data)
        await asyncio.Event().wait()

    monkeypatch.setattr(two.history._blobs, "_save", hang)
    for job in "abc":
        await print_output(one, job)
    assert len(calls) == 1
    assert await output(two, "c") == OUTPUT


async def test_without_blobs_the_store_carries_the_output(servers: Replicas) -> None:
    one, two = await servers.grown(2)
    await away(servers, two)
    sizes = count_store_bytes(one)
    await print_output(one)
    assert max(sizes) > len(OUTPUT)
    assert not one.blobs()
    await two.join()
    assert await output(two) == OUTPUT


async def test_a_survivor_applies_its_own_blobs_and_skips_the_others(servers: Replicas, caplog) -> None:
    one, two, three = await servers.grown()
    await away(servers, three)
    two.store.cut()
    for job in "abc":
        await print_output(one, job)
    next(path for path in two.blobs() if path.name == entries.referenced_blob(servers.log()[1])).unlink()
    await recover(servers, two, servers.data.entries)
    await two.history.continue_alone()
    assert (await jobs(two), two.blobs()) == (["a", "before", "c"], [])
    assert await output(two, "c") == OUTPUT
    assert "history lacks some output" in caplog.text


async def test_a_short_output_stays_in_the_store(servers: Replicas) -> None:
    one, _, three = await servers.grown()
    await away(servers, three)
    run = ran("a", T0)
    await one.history.write([run], [piece(run, 0, OUTPUT[: writer.MAX_OUTPUT_BYTES_IN_STORE])])
    assert not entries.referenced_blob(servers.log()[0])
