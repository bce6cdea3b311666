"""The store in etcd 3.4 or later, shared by several servers.

A commit is one transaction, and its comparisons are the guards. Every change gets a revision of the whole store from
etcd, exactly as the contract requires. Reads are linearizable.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING, TypeVar

from aetcd import rpc

from dkronpy.storage.store.connections import CommitTasks, Failure, Retry
from dkronpy.storage.store.contract import (
    MAX_PARTS,
    Compacted,
    Conflict,
    Entry,
    Event,
    OutcomeUnknown,
    Page,
    Put,
    Store,
    StoreError,
    StoreFull,
    TooLarge,
    Unavailable,
    check_size,
)
from dkronpy.storage.store.etcd.machines import TOO_MANY, Connection, Machines, addresses, calling, failure, message

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence

    from dkronpy.storage.store.contract import Guard, Operation, StoreAccess, StoreOptions

log = logging.getLogger(__name__)

Answer = TypeVar("Answer", rpc.RangeResponse, rpc.TxnResponse)

TRANSACTION = 128
"""The most operations in a transaction, unless etcd's --max-txn-ops is lower."""
OLDEST = (3, 4)
"""The oldest version that works."""
CHECKING = 2.0
"""Seconds that etcd may take to return its revision when a watch starts."""


class EtcdStore(Store):
    """Connects to the etcd cluster whose members are `machines`: `host:port`, `https://host:port` for TLS, or
    `unix:/path` for a Unix socket, which never uses TLS.

    If a member fails, the store uses the next one. Each try of a call takes at most about `timeout` seconds, and a
    commit is retried only if nothing was written. A watch that can't resume for `patience` seconds ends with
    Unavailable.
    """

    def __init__(self, access: StoreAccess) -> None:
        """Raises ValueError for an invalid address."""
        self._addresses, self._tls = addresses(access)
        if access.password and not access.user:
            raise ValueError("etcd needs a user for the password: add backend-username")
        self._access = access
        self._opened: Machines | None = None
        self._commits = CommitTasks()
        self._watches: set[_Watch] = set()
        self._seen = 0
        """The newest revision in any answer."""

    async def open(self) -> None:
        machines = Machines(self._addresses, self._access, tls=self._tls)
        try:
            connection = await machines.connection()
            if (version := await connection.version()) and version < OLDEST:
                is_, needed = (".".join(map(str, numbers)) for numbers in (version, OLDEST))
                raise Unavailable(f"etcd at {connection.machine} is version {is_}: {needed} or later is needed")
            if await connection.takes(TRANSACTION):
                self.max_parts = TRANSACTION
        except BaseException:
            await machines.close()
            raise
        self._opened = machines

    async def close(self) -> None:
        machines, self._opened = self._opened, None
        if machines is None:
            return
        await self._commits.finish()
        with suppress(TimeoutError):  # a caller does not read its watch
            async with asyncio.timeout(self._access.timeout):
                await asyncio.gather(*(watch.caught_up.wait() for watch in self._watches))
        for watch in self._watches:
            watch.closing.set()
        await machines.close()

    async def get(self, key: str) -> Entry | None:
        answer = await self._range(self._machines(), rpc.RangeRequest(key=key.encode()))
        return _entry(answer.kvs[0]) if answer.kvs else None

    async def get_all(self, keys: Sequence[str]) -> Sequence[Entry | None]:
        machines = self._machines()

        async def read(first: int) -> Sequence[Entry | None]:
            part = keys[first : first + MAX_PARTS]
            request = rpc.TxnRequest(success=[{"request_range": {"key": key.encode()}} for key in part])
            answer = await self._read(
                machines,
                lambda connection: connection.kv.Txn(
                    request, timeout=self._access.timeout, metadata=connection.metadata
                ),
            )
            values = [response.response_range.kvs for response in answer.responses]
            return [_entry(kvs[0]) if kvs else None for kvs in values]

        parts = await asyncio.gather(*map(read, range(0, len(keys), MAX_PARTS)))
        return [entry for part in parts for entry in part]

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        first, end = _keys_under(prefix)
        request = rpc.RangeRequest(key=max(first, after.encode() + b"\0"), range_end=end, limit=limit)
        answer = await self._range(self._machines(), request)
        return Page(tuple(map(_entry, answer.kvs)), answer.header.revision, answer.more)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Finishes even if the calling task is cancelled. Raises ValueError for a key that has no UTF-8 form (a lone
        surrogate)."""
        check_size(guards, operations, self.max_parts)
        request = _transaction(guards, operations)
        return await self._commits.run(self._transact(self._machines(), guards, operations, request))

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event], None]:
        machines = self._machines()
        watch = _Watch(prefix, revision)
        retry = Retry(self._access.patience, watch.closing)
        self._watches.add(watch)
        try:
            while True:
                try:
                    async with aclosing(_stream(machines, watch, self._access.timeout)) as stream:
                        async for events in stream:
                            retry.succeeded()
                            if events:
                                yield events
                except Unavailable as error:
                    await retry.failed(error)
        finally:
            self._watches.discard(watch)
            watch.caught_up.set()

    async def failing_members(self) -> dict[str, str]:
        return await self._machines().failing_members()

    def _machines(self) -> Machines:
        if self._opened is None:
            raise Unavailable("the store is not open")
        return self._opened

    async def _range(self, machines: Machines, request: rpc.RangeRequest) -> rpc.RangeResponse:
        return await self._read(
            machines,
            lambda connection: connection.kv.Range(request, timeout=self._access.timeout, metadata=connection.metadata),
        )

    async def _read(self, machines: Machines, call: Callable[[Connection], Awaitable[Answer]]) -> Answer:
        """Make a call that changes nothing. Raises Unavailable."""
        why = ""
        for _ in range(2):
            connection = await machines.connection()
            try:
                with calling():
                    answer = await call(connection)
            except rpc.AioRpcError as error:
                why = message(error)
                if failure(error) is Failure.REJECTED:
                    break
                machines.leave(connection, why)
            else:
                self._seen = max(self._seen, answer.header.revision)
                return answer
        raise Unavailable(f"etcd did not answer a read: {why}")

    async def _transact(
        self, machines: Machines, guards: Sequence[Guard], operations: Sequence[Operation], request: rpc.TxnRequest
    ) -> int:
        why = ""
        for _ in range(2):
            connection = await machines.connection()
            seen = self._seen
            try:
                answer = await connection.commit(request)
            except rpc.AioRpcError as error:
                why = message(error)
                if TOO_MANY in why and len(guards) + len(operations) > MAX_PARTS:
                    raise self._smaller(connection) from error
                match failure(error):
                    case Failure.REJECTED:
                        break
                    case Failure.FULL:
                        raise await self._full(machines, operations, seen) from error
                    case Failure.RETRY:
                        machines.leave(connection, why)
                    case Failure.UNKNOWN:
                        machines.leave(connection, why)
                        raise OutcomeUnknown(f"etcd did not answer a commit: {why}") from error
            else:
                return self._answered(guards, operations, answer)
        raise Unavailable(f"etcd rejected a commit: {why}")

    def _smaller(self, connection: Connection) -> TooLarge:
        """Make commits smaller from now on, because this member takes less than the one that `open` has asked. Return
        the error for a commit that it has rejected."""
        if self.max_parts > MAX_PARTS:
            self.max_parts = MAX_PARTS
            log.warning(
                "etcd at %s takes only small transactions, which slows this server down: start each member with "
                "--max-txn-ops=%d or more, then restart this server",
                connection.machine,
                TRANSACTION,
            )
        return TooLarge(f"etcd at {connection.machine} takes at most {MAX_PARTS} guards and operations")

    def _answered(self, guards: Sequence[Guard], operations: Sequence[Operation], answer: rpc.TxnResponse) -> int:
        revision = answer.header.revision
        self._seen = max(self._seen, revision)
        if not answer.succeeded:
            values = [response.response_range.kvs for response in answer.responses]
            revisions = [kvs[0].mod_revision if kvs else 0 for kvs in values]
            raise Conflict(
                next(guard.key for guard, has in zip(guards, revisions, strict=True) if guard.revision != has)
            )
        for watch in self._watches:
            if any(
                operation.key.startswith(watch.prefix)
                and (isinstance(operation, Put) or response.response_delete_range.deleted)
                for operation, response in zip(operations, answer.responses, strict=True)
            ):
                watch.owe(revision)
        return revision

    async def _full(self, machines: Machines, operations: Sequence[Operation], seen: int) -> StoreError:
        """Return the error for a commit that etcd answered with "no space". etcd checks its quota before and after it
        writes, so it may have written the commit: then the key that was put is newer than `seen`."""
        put = next((operation.key for operation in operations if isinstance(operation, Put)), None)
        if put is not None:
            try:
                answer = await self._range(machines, rpc.RangeRequest(key=put.encode(), keys_only=True))
            except Unavailable as error:
                return OutcomeUnknown(f"etcd is full, and it is unknown whether it wrote a commit: {error}")
            if answer.kvs and answer.kvs[0].mod_revision > seen:
                return OutcomeUnknown("etcd is full; it may have written this commit before")
        return StoreFull(
            "etcd's space is used up: compact and defragment it or raise --quota-backend-bytes, then disarm its alarm"
        )


def create(options: StoreOptions) -> Store:
    return EtcdStore(options.access)


class _Watch:
    """How far a watch has read, and how far it must read before the store may close."""

    def __init__(self, prefix: str, revision: int) -> None:
        self.prefix = prefix
        self.position = revision
        self.last: Event | None = None
        """The newest change read."""
        self.closing = asyncio.Event()
        self.caught_up = asyncio.Event()
        self.caught_up.set()
        self._owed = revision

    def owe(self, revision: int) -> None:
        """Don't let the store close before the watch has read `revision`."""
        if revision > max(self._owed, self.position):
            self._owed = revision
            self.caught_up.clear()

    def advance(self, revision: int) -> None:
        """Record that the watch has read everything up to `revision`."""
        self.position = revision
        if revision >= self._owed:
            self.caught_up.set()


async def _stream(machines: Machines, watch: _Watch, seconds: float) -> AsyncGenerator[list[Event], None]:
    """Yield the changes after `watch.position` until the connection breaks; the first list is empty and confirms the
    watch, for which etcd has `seconds`. Raises Unavailable when the connection is lost, and Compacted."""
    connection = await machines.connection()
    call = connection.open_watch()
    try:
        with calling():
            answer = await _start_watch(call, watch, seconds)
            anchor = watch.last if watch.last and watch.last.revision == watch.position else None
            while answer is not None:
                if answer.compact_revision:
                    raise Compacted(f"changes after revision {watch.position} are no longer kept")
                if answer.canceled:
                    machines.leave(connection, f"it ended a watch: {answer.cancel_reason}")
                    raise Unavailable(f"etcd ended a watch: {answer.cancel_reason}")
                if answer.created and answer.header.revision < watch.position:
                    await _check_whether_set_back(connection, watch.position)
                events = list(map(_event, answer.events))
                if events and anchor is not None:
                    if anchor not in events:
                        raise Compacted(
                            f"etcd was restored from a backup: it has a different revision {watch.position}"
                        )
                    anchor = None
                events = [event for event in events if event.revision > watch.position]
                if events:
                    watch.last = events[-1]
                    watch.advance(events[-1].revision)
                elif not (answer.created or answer.events):  # a progress notice
                    watch.advance(max(watch.position, answer.header.revision))
                yield events
                answer = await anext(aiter(call), None)
        machines.leave(connection, "it ended a watch")
        raise Unavailable("etcd ended a watch")
    except TimeoutError:
        why = f"it did not start a watch within {seconds:g} s"
        machines.leave(connection, why)
        raise Unavailable(f"etcd at {connection.machine} can't be used: {why}") from None
    except rpc.AioRpcError as error:
        machines.leave(connection, message(error))
        raise Unavailable(message(error)) from error
    finally:
        connection.watches.discard(call)
        call.cancel()


async def _start_watch(call: rpc.WatchCall, watch: _Watch, seconds: float) -> rpc.WatchResponse | None:
    """Ask for the changes after `watch.position` and return etcd's first answer. Raises TimeoutError after `seconds`:
    grpc never finishes a write whose call was cancelled before it had sent its metadata."""
    first, end = _keys_under(watch.prefix)
    # Start at the position itself: etcd then rejects the watch if it has compacted anything later. If it started one
    # revision later, etcd would silently skip a key whose deletion was that revision and is compacted.
    request = rpc.WatchCreateRequest(
        key=first, range_end=end, start_revision=max(watch.position, 1), progress_notify=True
    )
    async with asyncio.timeout(seconds):
        await call.write(rpc.WatchRequest(create_request=request))
        return await anext(aiter(call), None)


async def _check_whether_set_back(connection: Connection, position: int) -> None:
    """Raise Compacted if the whole cluster is behind `position`: it was restored from a backup. A single member may
    just lag."""
    answer = await connection.kv.Range(
        rpc.RangeRequest(key=b"\0", keys_only=True), timeout=CHECKING, metadata=connection.metadata
    )
    if answer.header.revision < position:
        raise Compacted(f"etcd was restored from a backup: revision {position} is gone")


def _transaction(guards: Sequence[Guard], operations: Sequence[Operation]) -> rpc.TxnRequest:
    """Build the transaction. If a guard doesn't hold, it returns the revisions of all guarded keys.

    Its parts are dicts, because messages take three times as long."""
    keys = [guard.key.encode() for guard in guards]
    return rpc.TxnRequest(
        compare=[  # the revision of an absent key is 0
            {"result": rpc.Compare.EQUAL, "target": rpc.Compare.MOD, "key": key, "mod_revision": guard.revision}
            for key, guard in zip(keys, guards, strict=True)
        ],
        success=[_operation(operation) for operation in operations],
        failure=[{"request_range": {"key": key, "keys_only": True}} for key in keys],
    )


def _operation(operation: Operation) -> dict[str, dict[str, bytes]]:
    key = operation.key.encode()
    if isinstance(operation, Put):
        return {"request_put": {"key": key, "value": operation.value}}
    return {"request_delete_range": {"key": key}}


def _keys_under(prefix: str) -> tuple[bytes, bytes]:
    """Return the first key with this prefix and the first key after all of them, as etcd expects. The last byte of the
    prefix can always grow, because UTF-8 never uses the largest byte."""
    start = prefix.encode()
    return (start, start[:-1] + bytes([start[-1] + 1])) if start else (b"\0", b"\0")


def _entry(found: rpc.KeyValue) -> Entry:
    return Entry(found.key.decode(), found.value, found.mod_revision)


def _event(event: rpc.Event) -> Event:
    pair = event.kv
    return Event(pair.key.decode(), pair.value if event.type == rpc.Event.PUT else None, pair.mod_revision)
