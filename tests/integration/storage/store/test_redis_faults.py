"""Failures that only Redis has: a trimmed stream, used-up memory, a failover, lost commits."""

import asyncio
import re
import shutil
from typing import TYPE_CHECKING

import pytest

from dkronpy.storage.store.contract import (
    CompactedError,
    Guard,
    OutcomeUnknownError,
    Put,
    StoreAccess,
    StoreConflictError,
    StoreError,
    StoreEvent,
    StoreFullError,
    StoreUnavailableError,
)
from dkronpy.storage.store.redis import data as redis_data
from dkronpy.storage.store.redis.store import RedisStore
from tests.support.faults.proxy import Proxy
from tests.support.faults.store_faults import Follower, Writers, opened, soon
from tests.support.servers import CALM
from tests.support.storage.redis import Redis, Sentinel, running_pair, running_replica
from tests.support.waiting import eventually, until

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.needs("redis-server")


@pytest.fixture
def redis(tmp_path: Path) -> Iterator[Redis]:
    """Start a server for this test only."""
    with Redis(tmp_path) as server:
        yield server


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[tuple[Redis, Redis]]:
    """Start a master and its replica."""
    with running_pair(tmp_path) as servers:
        yield servers


class TestTrimming:
    @pytest.fixture(autouse=True)
    def _small(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(redis_data, "MARK_BYTES", 1000)
        monkeypatch.setattr(redis_data, "MARKS_KEPT", 3)

    async def test_a_watch_from_a_trimmed_revision_fails(self, redis: Redis) -> None:
        async with opened(redis.store()) as store:
            revisions = [await store.commit([], [Put("a", b"%d" % n)]) for n in range(200)]
            assert 20 < redis.count("XLEN", redis_data.CHANGES_KEY) < 50
            assert redis.count("LLEN", redis_data.MARKS_KEY) == 3
            with pytest.raises(CompactedError):
                await anext(store.watch("", revisions[100]))
            assert (await anext(store.watch("", revisions[180])))[0] == StoreEvent("a", b"181", revisions[181])

    async def test_large_values_are_trimmed_sooner(self, redis: Redis) -> None:
        async with opened(redis.store()) as store:
            for n in range(50):
                await store.commit([], [Put(f"{n}", bytes(5000))])
            assert redis.count("XLEN", redis_data.CHANGES_KEY) < 6

    async def test_trimming_while_a_watch_is_disconnected(self, redis: Redis) -> None:
        async with Proxy(redis.address) as proxy, opened(redis.store(proxy.address)) as store:
            follower = await Follower.of(store)
            await follower.reach(await soon(store))
            proxy.refusing = True
            proxy.cut()
            async with opened(redis.store()) as other:
                for _ in range(200):
                    await other.commit([], [Put("a", b"")])
            proxy.refusing = False
            await follower.compacted()

    async def test_trimming_does_not_affect_a_fast_watch(self, redis: Redis) -> None:
        async with opened(redis.store()) as store, opened(redis.store()) as other:
            followers = [await Follower.of(each) for each in (store, store, other)]
            for n in range(100):
                revision = await store.commit([], [Put("a", b"%d" % n)])
                if n % 10 == 9:
                    for follower in followers:
                        await follower.reach(revision)
            for follower in followers:
                assert [event.value for event in follower.events] == [b"%d" % n for n in range(100)]
                await follower.stop()


async def test_exhausted_memory(tmp_path: Path) -> None:
    with Redis(tmp_path, "--maxmemory", "6mb", "--maxmemory-policy", "noeviction") as redis:
        async with opened(redis.store()) as store:
            told: dict[str, int | StoreError] = {}

            async def write(number: int) -> None:
                for step in range(200):
                    key = f"{number}/{step}"
                    try:
                        told[key] = await store.commit([Guard(key, 0)], [Put(key, bytes(20_000))])
                    except StoreError as error:
                        told[key] = error
                        return

            await asyncio.gather(*(write(number) for number in range(8)))
            assert sum(isinstance(outcome, StoreFullError) for outcome in told.values()) == 8
            for key, outcome in told.items():
                entry = await store.get(key)
                assert (entry.revision if entry else None) == (outcome if isinstance(outcome, int) else None)
            redis.call("CONFIG", "SET", "maxmemory", "1mb")
            with pytest.raises(StoreFullError, match="raise maxmemory"):
                await store.commit([], [Put("more", b"x")])
            redis.call("CONFIG", "SET", "maxmemory", "100mb")
            await store.commit([], [Put("more", b"x")])


async def test_a_failing_disk(redis: Redis) -> None:
    """The store writes nothing and reports the failure."""
    async with opened(redis.store()) as store:
        (redis.folder / "dump.rdb").mkdir()  # prevents the rename of a new dump
        redis.call("CONFIG", "SET", "save", "900 1")
        redis.call("BGSAVE")
        until(lambda: "rdb_last_bgsave_status:err" in redis.call("INFO"), 60, "saving fails")
        with pytest.raises(StoreUnavailableError, match="MISCONF"):
            await store.commit([], [Put("a", b"1")])
        assert await store.get("a") is None


async def test_missing_replicas(redis: Redis) -> None:
    redis.call("CONFIG", "SET", "min-replicas-to-write", "1")
    async with opened(redis.store()) as store:
        with pytest.raises(StoreUnavailableError, match="NOREPLICAS"):
            await store.commit([], [Put("a", b"1")])
        assert await store.get("a") is None


async def test_reloads_scripts_that_the_server_lost(redis: Redis) -> None:
    async with opened(redis.store()) as store:
        await store.commit([], [Put("a", b"1")])
        redis.call("SCRIPT", "FLUSH")
        await store.commit([], [Put("a", b"2")])
        redis.call("SCRIPT", "FLUSH")
        assert len((await store.list("")).entries) == 1


async def test_detects_deleted_data(redis: Redis) -> None:
    async with opened(redis.store()) as store, opened(redis.store()) as other:
        epoch = await store.commit([], [Put("epoch", b"")])
        follower = await Follower.of(store)
        await follower.reach(await soon(store))
        redis.clear()
        with pytest.raises(StoreConflictError):
            await store.commit([Guard("epoch", epoch)], [Put("a", b"")])
        again = await other.commit([Guard("epoch", 0)], [Put("epoch", b"")])
        assert again > epoch
        await follower.compacted()


async def test_detects_a_restored_backup(redis: Redis) -> None:
    async with opened(redis.store()) as store:
        kept = await store.commit([], [Put("a", b"1")])
        follower = await Follower.of(store)
        redis.stop()
        data, backup = redis.folder / "appendonlydir", redis.folder / "backup"
        shutil.copytree(data, backup)
        redis.start()
        await follower.reach(await soon(store))
        redis.stop()
        shutil.rmtree(data)
        backup.rename(data)
        redis.start()
        await follower.compacted()
        assert (await store.list("")).revision == kept


async def test_watches_follow_commits_to_another_server(redis: Redis, tmp_path: Path) -> None:
    """A watch must not stay with a server that other calls no longer use."""
    (tmp_path / "other").mkdir()
    with Redis(tmp_path / "other") as other, running_replica(redis), running_replica(other):
        store = RedisStore(StoreAccess([redis.address, other.address], timeout=CALM))
        async with opened(store):
            follower = await Follower.of(store)
            machines = store._require_open().endpoints

            async def follows() -> bool:
                return sum(wire.close_reason is None for wire in machines._pipelines) == 2

            await eventually(follows)
            await follower.reach(await soon(store))
            machines.fail_over(await machines.connection(), "a test")
            await soon(store)
            await follower.compacted()
            async with opened(other.store()) as reading:
                assert await reading.get("works")


async def test_a_watch_that_connects_during_a_failover_leaves_the_old_server(
    redis: Redis, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "other").mkdir()
    with Redis(tmp_path / "other") as other, running_replica(redis), running_replica(other):
        store = RedisStore(StoreAccess([redis.address, other.address], timeout=CALM))
        async with opened(store):
            await soon(store)
            machines = store._require_open().endpoints
            connect = machines._connect_to

            async def after_a_failover(endpoint):
                monkeypatch.undo()
                machines.fail_over(await machines.connection(), "a test")
                await soon(store)
                return await connect(endpoint)

            monkeypatch.setattr(machines, "_connect_to", after_a_failover)
            follower = await Follower.of(store)
            await follower.compacted()


class TestFailover:
    async def test_manual_failover(self, pair: tuple[Redis, Redis]) -> None:
        master, replica = pair
        async with opened(RedisStore(StoreAccess([server.address for server in pair], timeout=CALM))) as store:
            follower, writers = await Follower.of(store), Writers(store)
            await writers.work(1)
            await writers.stop()
            replica.catch_up(master)
            master.kill()

            async def noticed() -> bool:
                """Return whether the store has noticed. Until then, the outcome is unknown."""
                with pytest.raises((StoreUnavailableError, OutcomeUnknownError)) as caught:
                    await store.commit([], [Put("a", b"")])
                return isinstance(caught.value, StoreUnavailableError) and "it is a slave" in str(caught.value)

            await eventually(noticed)
            replica.follow(None)
            with running_replica(replica):
                await soon(store)
                async with opened(replica.store()) as other:
                    await writers.check(other)
                    await follower.check(other)
            await follower.stop()

    async def test_leaves_a_former_master(self, pair: tuple[Redis, Redis]) -> None:
        master, replica = pair
        async with opened(RedisStore(StoreAccess([server.address for server in pair], timeout=CALM))) as store:
            follower = await Follower.of(store)
            await soon(store)
            replica.catch_up(master)
            replica.follow(None)
            master.follow(replica)
            master.catch_up(replica)
            await store.commit([Guard("a", 0)], [Put("a", b"1")])
            async with opened(replica.store()) as other:
                assert await other.get("a")
                await follower.check(other)
            await follower.stop()

    async def test_a_commit_that_a_failover_loses_has_not_succeeded(self, pair: tuple[Redis, Redis]) -> None:
        """The master is cut off from its replica, which takes over. Guards with lost revisions fail."""
        master, replica = pair
        async with opened(RedisStore(StoreAccess([server.address for server in pair], timeout=3.0))) as store:
            await soon(store)
            kept = await store.commit([], [Put("epoch", b"1")])
            replica.follow(None)
            with pytest.raises(OutcomeUnknownError):
                await store.commit([Guard("epoch", kept)], [Put("epoch", b"2")])
            with pytest.raises(StoreUnavailableError, match="it has no replica"):
                await store.commit([], [Put("a", b"")])
            lost = int(master.call("HGET", redis_data.STATE_KEY, "revision"))
            master.follow(replica)
            await soon(store)
            await store.commit([Guard("epoch", kept)], [Put("epoch", b"3")])
            with pytest.raises(CompactedError):
                await anext(store.watch("", lost))
            with pytest.raises(StoreConflictError):
                await store.commit([Guard("epoch", lost)], [Put("a", b"")])

    async def test_failover_by_a_sentinel(self, pair: tuple[Redis, Redis], tmp_path: Path) -> None:
        master, replica = pair
        with running_replica(master, "--replica-priority", "0"), Sentinel(tmp_path, master) as sentinel:
            until(lambda: "slaves=2" in sentinel.call("INFO", "sentinel"), 60, "the Sentinel knows the replicas")
            address = f"sentinel://{sentinel.address}/mymaster"
            async with opened(RedisStore(StoreAccess([address], timeout=CALM))) as store:
                follower = await Follower.of(store)
                await soon(store)
                replica.catch_up(master)
                sentinel.hurry()
                master.kill()
                await soon(store)
                async with opened(replica.store()) as other:
                    await follower.check(other)
                await follower.stop()


async def test_connecting_to_a_slow_server_may_take_longer_than_one_call(redis: Redis) -> None:
    async with Proxy(redis.address) as proxy:
        proxy.delay(0.25, re.compile(b""))
        async with opened(redis.store(proxy.address, timeout=1.0)) as store:
            assert await soon(store) > 0
