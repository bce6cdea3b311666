"""The store in etcd 3.4 or later, shared by several servers.

A commit is one transaction, and its comparisons are the guards. Every change gets a revision of the whole store from
etcd, exactly as the contract requires. Reads are linearizable.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, aclosing, suppress
from typing import TypeVar

from aetcd import rpc

from dkronpy.storage.store import contract
from dkronpy.storage.store.connections import CallFailureKind, CommitTasks, WatchRetry
from dkronpy.storage.store.contract import Guard, Operation, Page, Put, StoreEntry, StoreEvent
from dkronpy.storage.store.etcd.endpoints import (
    TOO_MANY_OPERATIONS_TEXT,
    EtcdConnection,
    EtcdEndpoints,
    classify_error,
    describe_error,
    parse_etcd_endpoints,
    raise_if_closed,
)
from dkronpy.storage.store.shared import SharedStore

log = logging.getLogger(__name__)


T = TypeVar("T", rpc.RangeResponse, rpc.TxnResponse)

MAX_TRANSACTION_OPERATIONS = 128
"""The number of operations that etcd allows in a transaction, unless its --max-txn-ops is lower."""
MIN_VERSION = (3, 4)
REVISION_CHECK_TIMEOUT_SECONDS = 2.0
"""The time that etcd may take to return its revision when a watch starts."""


class EtcdStore(SharedStore[EtcdEndpoints]):
    """The endpoints are etcd members: `host:port`, `https://host:port`, or `unix:/path`, which never uses TLS."""

    def __init__(self, access: contract.StoreAccess) -> None:
        super().__init__(access)
        self._addresses, self._tls = parse_etcd_endpoints(access)
        if access.password and not access.user:
            raise ValueError("etcd needs a user for the password: add backend-username")
        self._commits = CommitTasks()
        self._watches: set[_WatchProgress] = set()
        self._newest_revision = 0
        """The newest revision in any response from etcd."""

    async def _connect(self, cleanup: AsyncExitStack) -> EtcdEndpoints:
        endpoints = EtcdEndpoints(self._addresses, self._access, tls=self._tls)
        cleanup.push_async_callback(endpoints.close)
        connection = await endpoints.connection()
        if (version := await connection.fetch_version()) and version < MIN_VERSION:
            actual, needed = (".".join(map(str, numbers)) for numbers in (version, MIN_VERSION))
            message = f"etcd at {connection.endpoint} is version {actual}: {needed} or later is needed"
            raise contract.StoreUnavailableError(message)
        if await connection.accepts_operations(MAX_TRANSACTION_OPERATIONS):
            self.max_parts = MAX_TRANSACTION_OPERATIONS
        cleanup.push_async_callback(self._finish_watches)
        cleanup.push_async_callback(self._commits.finish)
        return endpoints

    async def _finish_watches(self) -> None:
        """Let the watches deliver this store's own commits, then keep them from resuming."""
        with suppress(TimeoutError):  # a caller does not read its watch
            async with asyncio.timeout(self._access.timeout):
                await asyncio.gather(*(watch.caught_up.wait() for watch in self._watches))
        for watch in self._watches:
            watch.closing.set()

    async def get(self, key: str) -> StoreEntry | None:
        response = await self._read_range(self._require_open(), rpc.RangeRequest(key=key.encode()))
        return _to_entry(response.kvs[0]) if response.kvs else None

    async def get_all(self, keys: Sequence[str]) -> Sequence[StoreEntry | None]:
        endpoints = self._require_open()

        async def read(first: int) -> Sequence[StoreEntry | None]:
            part = keys[first : first + contract.MAX_COMMIT_PARTS]
            request = rpc.TxnRequest(success=[{"request_range": {"key": key.encode()}} for key in part])
            response = await self._read(endpoints, lambda connection: connection.transact(request))
            values = [result.response_range.kvs for result in response.responses]
            return [_to_entry(kvs[0]) if kvs else None for kvs in values]

        parts = await asyncio.gather(*map(read, range(0, len(keys), contract.MAX_COMMIT_PARTS)))
        return [entry for part in parts for entry in part]

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        first, end = _prefix_range(prefix)
        request = rpc.RangeRequest(key=max(first, after.encode() + b"\0"), range_end=end, limit=limit)
        response = await self._read_range(self._require_open(), request)
        return Page(tuple(map(_to_entry, response.kvs)), response.header.revision, response.more)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        contract.check_size(guards, operations, self.max_parts)
        request = _build_transaction(guards, operations)
        return await self._commits.run(self._transact(self._require_open(), guards, operations, request))

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[StoreEvent], None]:
        endpoints = self._require_open()
        watch = _WatchProgress(prefix, revision)
        retry = WatchRetry(self._access.resume_timeout, watch.closing)
        self._watches.add(watch)
        try:
            while True:
                try:
                    async with aclosing(_stream_changes(endpoints, watch, self._access.timeout)) as stream:
                        async for events in stream:
                            retry.reset()
                            if events:
                                yield events
                except contract.StoreUnavailableError as error:
                    await retry.wait_after(error)
        finally:
            self._watches.discard(watch)
            watch.caught_up.set()

    async def failing_members(self) -> dict[str, str]:
        return await self._require_open().failing_members()

    async def _read_range(self, endpoints: EtcdEndpoints, request: rpc.RangeRequest) -> rpc.RangeResponse:
        return await self._read(endpoints, lambda connection: connection.read_range(request))

    async def _read(self, endpoints: EtcdEndpoints, call: Callable[[EtcdConnection], Awaitable[T]]) -> T:
        """Make a call that changes nothing. Raises StoreUnavailableError."""
        reason = ""
        for _ in range(2):
            connection = await endpoints.connection()
            try:
                with raise_if_closed():
                    response = await call(connection)
            except rpc.AioRpcError as error:
                reason = describe_error(error)
                if classify_error(error) is CallFailureKind.REJECTED:
                    break
                endpoints.fail_over(connection, reason)
            else:
                self._newest_revision = max(self._newest_revision, response.header.revision)
                return response
        raise contract.StoreUnavailableError(f"etcd did not answer a read: {reason}")

    async def _transact(
        self,
        endpoints: EtcdEndpoints,
        guards: Sequence[Guard],
        operations: Sequence[Operation],
        request: rpc.TxnRequest,
    ) -> int:
        reason = ""
        for _ in range(2):
            connection = await endpoints.connection()
            seen = self._newest_revision
            try:
                response = await connection.commit(request)
            except rpc.AioRpcError as error:
                reason = describe_error(error)
                if TOO_MANY_OPERATIONS_TEXT in reason and len(guards) + len(operations) > contract.MAX_COMMIT_PARTS:
                    raise self._lower_size_limit(connection) from error
                match classify_error(error):
                    case CallFailureKind.REJECTED:
                        break
                    case CallFailureKind.FULL:
                        raise await self._no_space_error(endpoints, operations, seen) from error
                    case CallFailureKind.RETRY:
                        endpoints.fail_over(connection, reason)
                    case CallFailureKind.UNKNOWN:
                        endpoints.fail_over(connection, reason)
                        raise contract.OutcomeUnknownError(f"etcd did not answer a commit: {reason}") from error
            else:
                return self._handle_commit_response(guards, operations, response)
        raise contract.StoreUnavailableError(f"etcd rejected a commit: {reason}")

    def _lower_size_limit(self, connection: EtcdConnection) -> contract.CommitTooLargeError:
        """Lower the size limit of commits, because this member accepts less than the member that was tested when the
        store opened. Return the error for the commit that the member has rejected."""
        if self.max_parts > contract.MAX_COMMIT_PARTS:
            self.max_parts = contract.MAX_COMMIT_PARTS
            log.warning(
                "etcd at %s takes only small transactions, which slows this server down: start each member with "
                "--max-txn-ops=%d or more, then restart this server",
                connection.endpoint,
                MAX_TRANSACTION_OPERATIONS,
            )
        message = f"etcd at {connection.endpoint} takes at most {contract.MAX_COMMIT_PARTS} guards and operations"
        return contract.CommitTooLargeError(message)

    def _handle_commit_response(
        self, guards: Sequence[Guard], operations: Sequence[Operation], response: rpc.TxnResponse
    ) -> int:
        """Return a commit's revision or raise StoreConflictError. Watches must deliver the commit before they close."""
        revision = response.header.revision
        self._newest_revision = max(self._newest_revision, revision)
        if not response.succeeded:
            values = [result.response_range.kvs for result in response.responses]
            revisions = [kvs[0].mod_revision if kvs else 0 for kvs in values]
            failed = [guard for guard, actual in zip(guards, revisions, strict=True) if guard.revision != actual]
            raise contract.StoreConflictError(failed[0].key)
        for watch in self._watches:
            if any(
                operation.key.startswith(watch.prefix)
                and (isinstance(operation, Put) or result.response_delete_range.deleted)
                for operation, result in zip(operations, response.responses, strict=True)
            ):
                watch.require(revision)
        return revision

    async def _no_space_error(
        self, endpoints: EtcdEndpoints, operations: Sequence[Operation], seen: int
    ) -> contract.StoreError:
        """Return the error for a commit that etcd answered with "no space". etcd checks its quota before and after it
        writes, so it may have written the commit. In that case a key that was put has a revision above `seen`."""
        put = next((operation.key for operation in operations if isinstance(operation, Put)), None)
        if put is not None:
            try:
                response = await self._read_range(endpoints, rpc.RangeRequest(key=put.encode(), keys_only=True))
            except contract.StoreUnavailableError as error:
                return contract.OutcomeUnknownError(
                    f"etcd is full, and it is unknown whether it wrote a commit: {error}"
                )
            if response.kvs and response.kvs[0].mod_revision > seen:
                return contract.OutcomeUnknownError("etcd is full; it may have written this commit before")
        fix = "compact and defragment it or raise --quota-backend-bytes, then disarm its alarm"
        return contract.StoreFullError(f"etcd's space is used up: {fix}")


def create(options: contract.StoreOptions) -> contract.Store:
    return EtcdStore(options.access)


class _WatchProgress:
    """Tracks how far a watch has read, and how far it must read before the store may close."""

    def __init__(self, prefix: str, revision: int) -> None:
        self.prefix = prefix
        self.position = revision
        self.last: StoreEvent | None = None
        """The newest change read."""
        self.closing = asyncio.Event()
        self.caught_up = asyncio.Event()
        self.caught_up.set()
        self._required_revision = revision

    def require(self, revision: int) -> None:
        """Don't let the store close before the watch has read `revision`."""
        if revision > max(self._required_revision, self.position):
            self._required_revision = revision
            self.caught_up.clear()

    def advance(self, revision: int) -> None:
        """Record that the watch has read everything up to `revision`."""
        self.position = revision
        if revision >= self._required_revision:
            self.caught_up.set()


async def _stream_changes(
    endpoints: EtcdEndpoints, watch: _WatchProgress, seconds: float
) -> AsyncGenerator[list[StoreEvent], None]:
    """Yield the changes after `watch.position`. The first list is empty and confirms that etcd has started the watch
    within `seconds`. Raises CompactedError, and StoreUnavailableError when the connection breaks."""
    connection = await endpoints.connection()
    call = connection.open_watch()
    try:
        with raise_if_closed():
            response = await _start_watch(call, watch, seconds)
            # A resumed watch receives its last event again. If that event differs, etcd's history has been replaced.
            expected_event = watch.last if watch.last and watch.last.revision == watch.position else None
            while response is not None:
                if response.compact_revision:
                    raise contract.CompactedError(f"changes after revision {watch.position} are no longer kept")
                if response.canceled:
                    endpoints.fail_over(connection, f"it ended a watch: {response.cancel_reason}")
                    raise contract.StoreUnavailableError(f"etcd ended a watch: {response.cancel_reason}")
                if response.created and response.header.revision < watch.position:
                    await _check_not_restored(connection, watch.position)
                events = list(map(_to_event, response.events))
                if events and expected_event is not None:
                    if expected_event not in events:
                        reason = f"it has a different revision {watch.position}"
                        raise contract.CompactedError(f"etcd was restored from a backup: {reason}")
                    expected_event = None
                events = [event for event in events if event.revision > watch.position]
                if events:
                    watch.last = events[-1]
                    watch.advance(events[-1].revision)
                elif not (response.created or response.events):  # a progress notice
                    watch.advance(max(watch.position, response.header.revision))
                yield events
                response = await anext(aiter(call), None)
        endpoints.fail_over(connection, "it ended a watch")
        raise contract.StoreUnavailableError("etcd ended a watch")
    except TimeoutError:
        reason = f"it did not start a watch within {seconds:g} s"
        endpoints.fail_over(connection, reason)
        raise contract.StoreUnavailableError(f"etcd at {connection.endpoint} can't be used: {reason}") from None
    except rpc.AioRpcError as error:
        endpoints.fail_over(connection, describe_error(error))
        raise contract.StoreUnavailableError(describe_error(error)) from error
    finally:
        connection.watches.discard(call)
        call.cancel()


async def _start_watch(call: rpc.WatchCall, watch: _WatchProgress, seconds: float) -> rpc.WatchResponse | None:
    """Ask for the changes after `watch.position` and return etcd's first answer. Raises TimeoutError after `seconds`:
    grpc never finishes a write whose call was cancelled before it had sent its metadata."""
    first, end = _prefix_range(watch.prefix)
    # Start at the position itself: etcd then rejects the watch if it has compacted anything later. If it started one
    # revision later, etcd would silently skip a key whose deletion was that revision and is compacted.
    start = max(watch.position, 1)
    request = rpc.WatchCreateRequest(key=first, range_end=end, start_revision=start, progress_notify=True)
    async with asyncio.timeout(seconds):
        await call.write(rpc.WatchRequest(create_request=request))
        return await anext(aiter(call), None)


async def _check_not_restored(connection: EtcdConnection, position: int) -> None:
    """Raise CompactedError if the whole cluster is behind `position`. A single member may just lag."""
    response = await connection.probe(REVISION_CHECK_TIMEOUT_SECONDS)
    if response.header.revision < position:
        raise contract.CompactedError(f"etcd was restored from a backup: revision {position} is gone")


def _build_transaction(guards: Sequence[Guard], operations: Sequence[Operation]) -> rpc.TxnRequest:
    """Build a commit's transaction. If a guard doesn't hold, etcd responds with the revisions of all guarded keys."""
    keys = [guard.key.encode() for guard in guards]
    # The parts are dicts, because building protobuf messages for them takes three times as long.
    return rpc.TxnRequest(
        compare=[  # the revision of an absent key is 0
            {"result": rpc.Compare.EQUAL, "target": rpc.Compare.MOD, "key": key, "mod_revision": guard.revision}
            for key, guard in zip(keys, guards, strict=True)
        ],
        success=[_encode_operation(operation) for operation in operations],
        failure=[{"request_range": {"key": key, "keys_only": True}} for key in keys],
    )


def _encode_operation(operation: Operation) -> dict[str, dict[str, bytes]]:
    key = operation.key.encode()
    if isinstance(operation, Put):
        return {"request_put": {"key": key, "value": operation.value}}
    return {"request_delete_range": {"key": key}}


def _prefix_range(prefix: str) -> tuple[bytes, bytes]:
    """Return the first key with this prefix and the first key after all of them, as etcd expects. The last byte of the
    prefix can always grow, because UTF-8 never uses the largest byte."""
    start = prefix.encode()
    return (start, start[:-1] + bytes([start[-1] + 1])) if start else (b"\0", b"\0")


def _to_entry(found: rpc.KeyValue) -> StoreEntry:
    return StoreEntry(found.key.decode(), found.value, found.mod_revision)


def _to_event(event: rpc.Event) -> StoreEvent:
    pair = event.kv
    return StoreEvent(pair.key.decode(), pair.value if event.type == rpc.Event.PUT else None, pair.mod_revision)
