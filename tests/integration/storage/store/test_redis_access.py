"""Connecting to Redis: addresses, users, TLS, Sentinels, clusters, and the errors."""

import asyncio
import re
import ssl
from typing import TYPE_CHECKING, Any

import psutil
import pytest

from dkronpy.agent.stores import make_store
from dkronpy.cluster.config import Settings
from dkronpy.storage.store.contract import Put, StoreAccess, StoreUnavailableError
from dkronpy.storage.store.redis.endpoints import (
    CommitConfirmation,
    RedisEndpoint,
    choose_confirmation,
    find_server_problem,
    parse_redis_endpoint,
)
from dkronpy.storage.store.redis.store import RedisStore
from tests.support.certificates import equip, make_certificates
from tests.support.faults.store_faults import Follower, opened, soon
from tests.support.processes import HOST, free_port
from tests.support.storage.redis import Redis, Sentinel, running_cluster, running_pair, running_replica

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from dkronpy.storage.store.contract import Store

pytestmark = pytest.mark.needs("redis-server")

SLOT = 7634
"""The hash slot of the text in the braces of the keys' names."""


@pytest.mark.parametrize(
    "machine", ["", "redis://", "http://a:1", "a:b", "a:1/0", ":6379", "sentinel://a:1", "sentinel:///mymaster"]
)
def test_rejects_invalid_addresses(machine: str) -> None:
    with pytest.raises(ValueError, match=r"not an address.*redis"):
        RedisStore(StoreAccess([machine]))


def test_parses_addresses() -> None:
    assert parse_redis_endpoint("a") == parse_redis_endpoint("redis://a:6379/") == RedisEndpoint("a", 6379)
    assert parse_redis_endpoint("rediss://[::1]:7") == RedisEndpoint("::1", 7, tls=True)
    assert parse_redis_endpoint("sentinel://a/mymaster") == RedisEndpoint("a", 26379, master="mymaster")


def test_rejects_an_empty_list_of_machines() -> None:
    with pytest.raises(ValueError, match="at least one"):
        RedisStore(StoreAccess([]))


async def test_an_unreachable_server() -> None:
    first, second = (f"{HOST}:{free_port()}" for _ in range(2))
    with pytest.raises(StoreUnavailableError, match=rf"redis.*{first}: .*; {second}: "):
        await RedisStore(StoreAccess([first, f"redis://{second}"])).open()


async def works(store: Store) -> None:
    """Check that the store can do everything dkronpy needs."""
    async with opened(store):
        revision = await store.commit([], [Put("a", b"1")])
        assert [event.revision for event in await anext(store.watch("", 0))] == [revision]
        assert (await store.list("")).revision == revision
        assert await store.get("a")


def settings(redis: Redis, folder: Path, **access: Any) -> Settings:
    """Return the settings of a server that uses this Redis."""
    machines = (redis.address,)
    given = {"server": True, "node_name": "n1", "data_dir": folder, "backend": "redis", "backend_machine": machines}
    return Settings(**{**given, **access})


class TestServers:
    @pytest.mark.parametrize(
        ("told", "why"),
        [
            ({"redis_version": "6.0.16"}, r"6\.0\.16.*6\.2"),
            ({"redis_version": "10.0"}, None),
            ({"loading": "1"}, "still loading"),
            ({"role": "slave"}, "not the master"),
            ({"maxmemory_policy": "allkeys-lru"}, "set it to noeviction"),
            ({"maxmemory_policy": "volatile-lru"}, None),  # the store's keys never expire
        ],
    )
    def test_rejects_unsafe_servers(self, told: dict[str, str], why: str | None) -> None:
        found = find_server_problem({"redis_version": "7.0.15", "role": "master", **told})
        assert (found is None) == (why is None)
        assert re.search(why or "", found or "")

    async def test_rejects_a_server_that_evicts_keys(self, tmp_path: Path) -> None:
        with (
            Redis(tmp_path, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru") as redis,
            pytest.raises(StoreUnavailableError, match=r"maxmemory-policy is allkeys-lru.*noeviction"),
        ):
            await redis.store().open()

    @pytest.mark.parametrize("options", [["--appendonly", "no"], ["--appendfsync", "everysec"]])
    async def test_rejects_a_server_that_loses_writes(self, tmp_path: Path, options: list[str]) -> None:
        with Redis(tmp_path, *options) as redis, pytest.raises(StoreUnavailableError, match="appendfsync to always"):
            await redis.store().open()

    def test_waits_for_the_disk_if_the_policy_is_unknown(self) -> None:
        info = {"redis_version": "7.2.4", "aof_enabled": "1"}
        assert choose_confirmation(info, "", can_fail_over=False) == CommitConfirmation(fsync=True)
        with pytest.raises(StoreUnavailableError, match=r"\+config\|get"):
            choose_confirmation(info | {"redis_version": "7.0.15"}, "", can_fail_over=False)

    @pytest.mark.parametrize(("online", "needed"), [(0, 0), (1, 1), (2, 1), (3, 2), (4, 2)])
    def test_waits_for_a_majority(self, online: int, needed: int) -> None:
        info = {"aof_enabled": "1", "slave9": "ip=a,state=wait_bgsave"}
        info |= {f"slave{number}": "ip=a,state=online,offset=1" for number in range(online)}
        assert choose_confirmation(info, "always", can_fail_over=False) == CommitConfirmation(replicas=needed)

    async def test_finds_the_master(self, tmp_path: Path) -> None:
        with running_pair(tmp_path) as (master, replica):
            with pytest.raises(StoreUnavailableError, match=f"{replica.address}: .*slave"):
                await replica.store().open()
            await works(RedisStore(StoreAccess([replica.address, master.address])))

    async def test_finds_the_master_through_a_sentinel(self, tmp_path: Path) -> None:
        with Redis(tmp_path) as redis, Sentinel(tmp_path, redis) as sentinel:
            with pytest.raises(StoreUnavailableError, match="it has no replica"):
                await sentinel.store(f"sentinel://{sentinel.address}/mymaster").open()
            with running_replica(redis):
                await works(sentinel.store(f"sentinel://{sentinel.address}/mymaster"))
            with pytest.raises(StoreUnavailableError, match="knows no master named other"):
                await sentinel.store(f"sentinel://{sentinel.address}/other").open()

    async def test_finds_the_cluster_node_with_the_keys(self, tmp_path: Path) -> None:
        with running_cluster(tmp_path, SLOT) as (other, owner), running_replica(owner):
            await works(RedisStore(StoreAccess([other.address, owner.address])))
            with pytest.raises(StoreUnavailableError, match=f"MOVED {SLOT} {owner.address}"):
                await other.store().open()


class TestUsers:
    async def test_a_password(self, tmp_path: Path) -> None:
        with Redis(tmp_path, "--requirepass", "secret") as redis:
            await works(RedisStore(StoreAccess([redis.address], password="secret")))
            for user, password, why in (
                ("", "", "NOAUTH"),
                ("", "wrong", "WRONGPASS"),
                ("nobody", "secret", "WRONGPASS"),
            ):
                with pytest.raises(
                    StoreUnavailableError, match=f"{why}.*: check backend-username and backend-password"
                ):
                    await RedisStore(StoreAccess([redis.address], user=user, password=password)).open()

    async def test_a_user(self, tmp_path: Path) -> None:
        """A user with just the permissions that docs/reference/stores/redis.md lists."""
        rules = ["on", ">secret", "~{dkronpy}:*", "+@all", "-@admin", "-@dangerous", "+info", "+config|get"]
        with Redis(tmp_path, "--user", "dkron", *rules) as redis:
            access = {"backend_username": "dkron", "backend_password": "secret"}
            await works(make_store(settings(redis, tmp_path, **access)))
            redis.call("ACL", "SETUSER", "dkron", "resetkeys")
            with pytest.raises(StoreUnavailableError, match=r"NOPERM.*keys"):
                await RedisStore(StoreAccess([redis.address], user="dkron", password="secret")).open()
            redis.call("ACL", "SETUSER", "dkron", "-info")
            with pytest.raises(StoreUnavailableError, match=r"NOPERM.*info"):
                await RedisStore(StoreAccess([redis.address], user="dkron", password="secret")).open()

    @pytest.mark.parametrize(
        ("of_sentinel", "access"),
        [
            ([], {}),
            (["requirepass secret"], {}),
            (["user default off", "user dkron on >secret +@all"], {}),
            (["requirepass other"], {"sentinel_password": "other"}),
            (
                ["user default on nopass -@all +ping +auth", "user watcher on >other +@all"],
                {"sentinel_user": "watcher", "sentinel_password": "other"},
            ),
        ],
        ids=["none", "the same password", "the same user", "another password", "another user"],
    )
    async def test_the_login_of_a_sentinel(
        self, tmp_path: Path, of_sentinel: list[str], access: dict[str, str]
    ) -> None:
        user = "dkron" if "user dkron" in " ".join(of_sentinel) else ""
        rules = ["--user", "dkron", "on", ">secret", "~*", "+@all"] if user else ["--requirepass", "secret"]
        with (
            Redis(tmp_path, *rules) as redis,
            running_replica(redis, login=(user or "default", "secret")),
            Sentinel(tmp_path, redis, *of_sentinel) as sentinel,
        ):
            machine = f"sentinel://{sentinel.address}/mymaster"
            await works(RedisStore(StoreAccess([machine], user=user, password="secret", **access)))

    async def test_a_sentinel_that_rejects_the_login(self, tmp_path: Path) -> None:
        with Redis(tmp_path) as redis, Sentinel(tmp_path, redis, "requirepass other") as sentinel:
            for password, why in (("", "NOAUTH"), ("secret", "WRONGPASS")):
                access = StoreAccess([f"sentinel://{sentinel.address}/mymaster"], password=password)
                with pytest.raises(StoreUnavailableError, match=f"{why}.*: set backend-sentinel-password"):
                    await RedisStore(access).open()

    async def test_uses_the_login_of_sentinels_in_the_settings(self, tmp_path: Path) -> None:
        of_sentinel = ["user default off", "user watcher on >other +@all"]
        with Redis(tmp_path) as redis, running_replica(redis), Sentinel(tmp_path, redis, *of_sentinel) as sentinel:
            access = {"backend_sentinel_username": "watcher", "backend_sentinel_password": "other"}
            machine = {"backend_machine": (f"sentinel://{sentinel.address}/mymaster",)}
            await works(make_store(settings(redis, tmp_path, **access, **machine)))

    async def test_an_unneeded_password(self, tmp_path: Path) -> None:
        with Redis(tmp_path) as redis, pytest.raises(StoreUnavailableError, match="without any password configured"):
            await RedisStore(StoreAccess([redis.address], password="secret")).open()


def access(redis: Redis, files: Path) -> StoreAccess:
    """Return access with the client's certificate."""
    ca, certificate, key = (files / name for name in ("ca.pem", "client.pem", "client.key"))
    return StoreAccess([redis.address], ca_file=ca, cert_file=certificate, key_file=key)


class TestTls:
    @pytest.fixture
    def redis(self, tmp_path: Path) -> Iterator[Redis]:
        """A Redis that requires a client's certificate."""
        files = make_certificates(tmp_path)
        tls = equip(ssl.create_default_context(), files, "client")
        options = {"cert-file": "server.pem", "key-file": "server.key", "ca-cert-file": "ca.pem"}
        given = [text for name, file in options.items() for text in (f"--tls-{name}", str(files / file))]
        with Redis(files, *given, tls=tls) as server:
            yield server

    async def test_both_sides_verify_certificates(self, redis: Redis, tmp_path: Path) -> None:
        named = {"ca": "ca.pem", "cert": "client.pem", "key": "client.key"}
        access = {f"backend_{name}_file": str(tmp_path / file) for name, file in named.items()}
        await works(make_store(settings(redis, tmp_path, **access)))
        ca, certificate, key = (tmp_path / name for name in named.values())
        for wrong in (
            RedisStore(StoreAccess([redis.address])),
            RedisStore(
                StoreAccess([f"rediss://{redis.address}"], cert_file=certificate, key_file=key)
            ),  # unknown authority
            RedisStore(StoreAccess([redis.address], ca_file=ca)),
        ):
            with pytest.raises(StoreUnavailableError, match="redis can't be reached"):
                await wrong.open()

    async def test_uses_renewed_files_for_new_connections(self, redis: Redis, tmp_path: Path) -> None:
        async with opened(RedisStore(access(redis, tmp_path))) as store:
            follower = await Follower.of(store)
            await follower.reach(await store.commit([], [Put("a", b"1")]))
            make_certificates(tmp_path)  # by another authority
            assert redis.tls
            equip(redis.tls, tmp_path, "client")
            redis.kill()
            await asyncio.to_thread(redis.start)
            await follower.reach(await soon(store))
            await follower.stop()

    async def test_a_renewed_file_that_cannot_be_used(
        self, redis: Redis, tmp_path: Path, caplog: pytest.LogCaptureFixture
    ) -> None:
        """A watch needs a connection of its own. It waits, and the store's other connection goes on."""
        key = tmp_path / "client.key"
        whole = key.read_bytes()
        async with opened(RedisStore(access(redis, tmp_path))) as store:
            key.write_bytes(whole[:100])
            machines = store._require_open().endpoints  # type: ignore[attr-defined]
            with pytest.raises(StoreUnavailableError, match=r"TLS.*redis \(.*client\.key\)"):
                await machines.open_dedicated_connection()
            follower = await Follower.of(store)
            revision = await store.commit([], [Put("a", b"1")])
            key.write_bytes(whole)
            await follower.reach(revision)
            await follower.stop()
        assert "giving up the connection" not in caplog.text

    async def test_closing_leaves_no_connection_to_a_silent_server(self, redis: Redis, tmp_path: Path) -> None:
        before = psutil.Process().num_fds()
        try:
            async with opened(RedisStore(access(redis, tmp_path))):
                redis.pause()
            assert psutil.Process().num_fds() <= before
        finally:
            redis.resume()

    async def test_names_a_missing_file(self, tmp_path: Path) -> None:
        with pytest.raises(StoreUnavailableError, match=r"TLS.*redis \(.*none\.pem\)"):
            await RedisStore(StoreAccess(["a:1"], ca_file=tmp_path / "none.pem")).open()
