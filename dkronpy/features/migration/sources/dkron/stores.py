"""Reads the keys of Dkron 1.x directly from its store, in the layout of libkv, the library that Dkron used.

Nothing is written. Some stores need the same packages as this server's own stores.
"""

from __future__ import annotations

import asyncio
import base64
import re
from collections.abc import Callable, Iterable, Mapping
from importlib import import_module
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec

from dkronpy.client.transport import Transport
from dkronpy.client.values import NotFound, Refused
from dkronpy.features.migration.importer.dump import Dump, DumpError, from_pairs
from dkronpy.storage.store.contract import StoreAccess
from dkronpy.util.net.hosts import split_host_port

TIMEOUT: Final = 30.0
"""Seconds to wait for an answer."""
_CONNECT: Final = 10.0
"""Seconds to wait for a connection."""
_AT_ONCE: Final = 500
_WHO: Final = "check --username and DKRON_BACKEND_PASSWORD"
Pairs = Iterable[tuple[str, bytes]]


class Access(NamedTuple):
    """How to reach a store. `machines` are usually HOST:PORT."""

    machines: tuple[str, ...]
    user: str
    password: str
    keyspace: str


def read_store(name: str, access: Access) -> Dump:
    """Read Dkron's records from a store. `name` is one of `KINDS`. Raises DumpError and ClientError."""
    kind = KINDS[name]
    if len(access.machines) > 1 and not kind.several:
        raise DumpError(f"{name}: name only one machine, the one that Dkron used")
    failures = tuple(getattr(_package(name, module), error) for module, error in kind.errors)
    expected: tuple[type[Exception], ...] = (*failures, msgspec.MsgspecError, ValueError)
    try:
        return from_pairs(kind.read(access), access.keyspace)
    except DumpError:
        raise
    except expected as error:
        place = f"{access.keyspace!r} in {name} at {', '.join(access.machines)}"
        who = f" ({_WHO})" if isinstance(error, failures) else ""
        raise DumpError(f"can't read {place}: {error}{who}") from error


def _package(kind: str, module: str) -> Any:
    """Import a module that a kind of store needs."""
    try:
        return import_module(module)
    except ImportError as error:
        raise DumpError(f"{kind} needs a missing package ({error}): pip install 'dkronpy[{kind}]'") from error


def _etcd(access: Access) -> Pairs:
    """etcd 3 holds plain values."""
    make = _package("etcd", "dkronpy.storage.store.etcd.store").EtcdStore

    async def read() -> list[tuple[str, bytes]]:
        store = make(StoreAccess(access.machines, user=access.user, password=access.password, timeout=TIMEOUT))
        await store.open()
        try:
            pairs: list[tuple[str, bytes]] = []
            after, more = "", True
            while more:
                page = await store.list(f"{access.keyspace}/", after=after, limit=_AT_ONCE)
                pairs += [(entry.key, entry.value) for entry in page.entries]
                after, more = page.entries[-1].key if page.entries else after, page.more
            return pairs
        finally:
            await store.close()

    return asyncio.run(read())


def _etcd2(access: Access) -> Pairs:
    """etcd 2, or etcd 3 with --enable-v2, holds plain values in nested directories."""
    if access.password and not access.user:
        raise DumpError("etcd2: DKRON_BACKEND_PASSWORD needs a user: add --username")
    basic = base64.b64encode(f"{access.user}:{access.password}".encode()).decode()
    who = {"Authorization": f"Basic {basic}"} if access.user else {}
    answer = _asked(access, f"/v2/keys/{quote(access.keyspace)}", {"recursive": "true", "quorum": "true"}, who)
    waiting = [answer["node"]]
    while waiting:
        node = waiting.pop()
        waiting += node.get("nodes") or ()
        if "value" in node:
            yield node["key"], node["value"].encode()


def _consul(access: Access) -> Pairs:
    """Consul holds plain values, which its API encodes in base64. The password is its token."""
    if access.user:
        raise DumpError(
            "consul: it has tokens, not users: put the token in DKRON_BACKEND_PASSWORD and remove --username"
        )
    who = {"X-Consul-Token": access.password} if access.password else {}
    for entry in _asked(access, f"/v1/kv/{quote(access.keyspace)}/", {"recurse": "true", "consistent": "true"}, who):
        yield entry["Key"], base64.b64decode(entry["Value"] or "")


def _asked(access: Access, path: str, query: Mapping[str, str], who: Mapping[str, str]) -> Any:
    """Return an answer of the first machine's HTTP API. `who` are the headers to sign in with."""
    machine = access.machines[0]
    transport = Transport(machine if "://" in machine else f"http://{machine}", "", TIMEOUT)
    try:
        return transport.request("GET", path, query=query, headers=who)[0]
    except NotFound as error:
        raise DumpError(
            f"there is nothing under {access.keyspace!r}: use --keyspace if Dkron used another keyspace"
        ) from error
    except Refused as error:
        if error.status not in (401, 403):
            raise
        raise DumpError(f"{machine} denies access to {access.keyspace!r}: {error} ({_WHO})") from error
    finally:
        transport.close()


class _Pair(msgspec.Struct):
    """A value that libkv wrote to Redis."""

    Key: str
    Value: bytes | None = None


def _redis(access: Access) -> Pairs:
    """Redis holds JSON with the key and the value in base64."""
    try:
        host, port = split_host_port(access.machines[0], 6379)
    except ValueError as error:
        raise DumpError(f"redis: {error}") from None
    client = _package("redis", "redis").Redis(
        host,
        port,
        username=access.user or None,
        password=access.password or None,
        socket_timeout=TIMEOUT,
        socket_connect_timeout=_CONNECT,
    )
    pattern = re.sub(r"([*?\[\]\\])", r"\\\1", access.keyspace) + "/*"
    try:
        keys = sorted(set(client.scan_iter(match=pattern, count=_AT_ONCE)))
        for start in range(0, len(keys), _AT_ONCE):
            part = keys[start : start + _AT_ONCE]
            for key, value in zip(part, client.mget(part), strict=True):
                if value is not None:  # deleted meanwhile
                    yield key.decode(), msgspec.json.decode(value, type=_Pair).Value or b""
    finally:
        client.close()


def _zookeeper(access: Access) -> Pairs:
    """ZooKeeper has a node for each part of a key, and holds plain values."""
    missing = _package("zookeeper", "kazoo.exceptions").NoNodeError
    client = _package("zookeeper", "kazoo.client").KazooClient(
        ",".join(access.machines),
        timeout=TIMEOUT,
        read_only=True,
        auth_data=[("digest", f"{access.user}:{access.password}")] if access.user else None,
    )
    try:
        client.start(timeout=_CONNECT)
        waiting = [f"/{access.keyspace}"]
        while waiting:
            path = waiting.pop()
            try:
                value, _ = client.get(path)
                waiting += [f"{path}/{child}" for child in client.get_children(path)]
            except missing:  # deleted meanwhile
                continue
            yield path, value
    finally:
        client.stop()
        client.close()


def _dynamodb(access: Access) -> Pairs:
    """DynamoDB has a table named like the keyspace, with values in base64. The machine is its URL or a region."""
    place = access.machines[0]
    is_url = ":" in place
    client = (
        _package("dynamodb", "botocore.session")
        .get_session()
        .create_client(
            "dynamodb",
            endpoint_url=(place if "://" in place else f"http://{place}") if is_url else None,
            region_name=place if not is_url else "us-east-1",
            aws_access_key_id=access.user or None,
            aws_secret_access_key=access.password or None,
            config=_package("dynamodb", "botocore.config").Config(
                connect_timeout=_CONNECT, read_timeout=TIMEOUT, retries={"total_max_attempts": 3}
            ),
        )
    )
    try:
        for page in client.get_paginator("scan").paginate(TableName=access.keyspace, ConsistentRead=True):
            for item in page["Items"]:
                if "id" not in item:
                    raise DumpError(
                        f"the table {access.keyspace!r} is not Dkron's: use --keyspace if Dkron used another one"
                    )
                yield item["id"]["S"], base64.b64decode(item.get("encoded_value", {}).get("S", ""))
    finally:
        client.close()


class _Kind(NamedTuple):
    """The reader for a kind of store, its library's errors (module, name), and whether it may have several machines."""

    read: Callable[[Access], Pairs]
    errors: tuple[tuple[str, str], ...] = ()
    several: bool = False


KINDS: Final = {
    "etcd": _Kind(_etcd, (("dkronpy.storage.store.contract", "StoreError"),), several=True),
    "etcd2": _Kind(_etcd2),
    "consul": _Kind(_consul),
    "zookeeper": _Kind(
        _zookeeper,
        (("kazoo.exceptions", "KazooException"), ("kazoo.handlers.threading", "KazooTimeoutError")),
        several=True,
    ),
    "redis": _Kind(_redis, (("redis.exceptions", "RedisError"),)),
    "dynamodb": _Kind(_dynamodb, (("botocore.exceptions", "BotoCoreError"), ("botocore.exceptions", "ClientError"))),
}
