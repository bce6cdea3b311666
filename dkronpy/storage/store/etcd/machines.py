"""Connections to the members of an etcd cluster."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import grpc
from aetcd import rpc

from dkronpy.storage.store.connections import Failover, Failure, connect_timeout, failing, split_machines
from dkronpy.storage.store.contract import OutcomeUnknown, StoreError, Unavailable
from dkronpy.util.tasks import uncancelled
from dkronpy.util.tls.grpc import channel_credentials
from dkronpy.util.tls.outgoing import TlsFiles, UnusableFile

if TYPE_CHECKING:
    from collections.abc import Sequence
    from contextlib import AbstractContextManager

    from dkronpy.storage.store.contract import StoreAccess

log = logging.getLogger(__name__)

PORT: Final = 2379
SOCKET: Final = "unix:/"
"""How the address of a Unix socket begins."""
_LATE: Final = 5.0
"""Seconds by which grpc may miss the time limit of a call. It is usually a few milliseconds late."""
_OVERDUE: Final = 0.25
"""Seconds after which a commit may have been lost with etcd's leader."""
_ASKING: Final = 0.1
"""Seconds between two questions whether it was."""

_OPTIONS: Final = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),  # grpc would repeat a commit that etcd may have carried out
    ("grpc.use_local_subchannel_pool", 1),  # never share a broken connection with an older channel
    ("grpc.max_receive_message_length", -1),  # a page may be large
    # Detect a machine that disappeared silently. etcd treats pings more often than every 5 s as an attack.
    ("grpc.keepalive_time_ms", 6_000),
    ("grpc.keepalive_timeout_ms", 3_000),
    ("grpc.http2.ping_timeout_ms", 3_000),
    ("grpc.http2.max_pings_without_data", 0),
)
_NEEDS_LEADER: Final = (("hasleader", "true"),)
"""Sent with every call: a member that is cut off from the others then fails it at once."""
_NO_USER: Final = "user name is empty"
TOO_MANY: Final = "too many operations"
"""Part of etcd's error for a transaction that exceeds its `--max-txn-ops`."""
_REJECTED: Final = frozenset(
    {
        rpc.StatusCode.FAILED_PRECONDITION,
        rpc.StatusCode.INVALID_ARGUMENT,
        rpc.StatusCode.NOT_FOUND,
        rpc.StatusCode.OUT_OF_RANGE,
        rpc.StatusCode.PERMISSION_DENIED,
        rpc.StatusCode.RESOURCE_EXHAUSTED,
        rpc.StatusCode.UNIMPLEMENTED,
    }
)


def addresses(access: StoreAccess) -> tuple[list[str], bool]:
    """Do what `split_machines` does. Unix sockets come first, unchanged."""
    sockets = [machine for machine in access.machines if machine.startswith(SOCKET)]
    hosts = [machine for machine in access.machines if machine not in sockets]
    if sockets and not hosts:
        return sockets, False
    hosts, tls = split_machines(replace(access, machines=hosts), "etcd", PORT)
    return sockets + hosts, tls


def failure(error: rpc.AioRpcError) -> Failure:
    """Return what `error` means for the caller. etcd's texts are more specific than its codes."""
    code, details = error.code(), error.details() or ""
    if "database space exceeded" in details:
        return Failure.FULL
    if (
        code is rpc.StatusCode.UNAUTHENTICATED  # the token has expired
        or "auth store is old" in details  # users or roles were changed
        or _NO_USER in details  # authentication was switched on
        or "too many requests" in details
        or details in ("etcdserver: no leader", "etcdserver: rpc not supported for learner")
    ):
        return Failure.RETRY
    return Failure.REJECTED if code in _REJECTED else Failure.UNKNOWN


def message(error: rpc.AioRpcError) -> str:
    return error.details() or error.code().name


def calling(meaning: type[StoreError] = Unavailable) -> AbstractContextManager[None]:
    """Raise `meaning` if the connection is closed during a call: grpc then cancels the task that waits."""
    return uncancelled(meaning("the connection to etcd was closed"))


def credentials(access: StoreAccess) -> grpc.ChannelCredentials:
    """Return credentials for TLS. Raises Unavailable for a file that can't be used."""
    try:
        return channel_credentials("etcd", TlsFiles(*access.tls_files))
    except UnusableFile as error:
        raise Unavailable(str(error)) from error


class Connection:
    """A connection to one member. `metadata` goes with every call; `seconds` is how long a call may take."""

    def __init__(self, machine: str, channel: rpc.Channel, seconds: float) -> None:
        self.machine = machine
        self.kv = rpc.KVStub(channel)
        self.metadata: rpc.Metadata = _NEEDS_LEADER
        self.watches: set[rpc.WatchCall] = set()
        self.closed = False
        self._channel = channel
        self._seconds = seconds
        self._retiring: asyncio.Task[None] | None = None
        self.term = 0
        """The newest term of etcd's Raft that the member has reported; 0 if none."""
        self._overdue: dict[asyncio.Timeout, int] = {}
        """What ends each overdue commit, and the term in which it was sent."""
        self._asking: asyncio.Task[None] | None = None

    @property
    def usable(self) -> bool:
        return self._channel.get_state() is grpc.ChannelConnectivity.READY

    async def log_in(self, user: str, password: str, seconds: float) -> None:
        """Get a token for all calls. None is needed while authentication is switched off."""
        request = rpc.AuthenticateRequest(name=user, password=password)
        try:
            answer = await rpc.AuthStub(self._channel).Authenticate(request, timeout=seconds, metadata=self.metadata)
        except rpc.AioRpcError as error:
            if "authentication is not enabled" not in message(error):
                raise
        else:
            self.metadata = (*_NEEDS_LEADER, ("token", answer.token))

    async def version(self) -> tuple[int, ...] | None:
        """Return the member's version, or None if it doesn't say."""
        if (status := await self._status()) is None:
            return None
        numbers = status.version.partition("-")[0].split(".")
        return tuple(map(int, numbers)) if all(map(str.isdecimal, numbers)) else None

    async def members(self) -> list[str]:
        """Return the `host:port` that each voting member advertises; nothing if etcd keeps that from this user. Raises
        Unavailable."""
        try:
            with calling():
                answer = await rpc.ClusterStub(self._channel).MemberList(
                    rpc.MemberListRequest(), timeout=self._seconds, metadata=self.metadata
                )
        except rpc.AioRpcError as error:
            if failure(error) is Failure.REJECTED:
                return []
            raise Unavailable(f"etcd does not name its members: {message(error)}") from error
        urls = (member.clientURLs[0] for member in answer.members if member.clientURLs and not member.isLearner)
        return [url.partition("://")[2].rstrip("/") for url in urls if url.startswith("http")]

    async def takes(self, operations: int) -> bool:
        """Return whether a transaction may have this many operations: try it with reads."""
        reads = [{"request_range": {"key": b"\0", "keys_only": True}}] * operations
        try:
            with calling():
                await self.kv.Txn(rpc.TxnRequest(success=reads), timeout=self._seconds, metadata=self.metadata)
        except rpc.AioRpcError as error:
            # etcd checks the number before it checks whether the user may read this key.
            return error.code() is rpc.StatusCode.PERMISSION_DENIED
        return True

    async def commit(self, request: rpc.TxnRequest) -> rpc.TxnResponse:
        """Send a transaction. Raises grpc's errors. Raises OutcomeUnknown as soon as etcd has another leader: a member
        never answers what it has passed on to a leader that died."""
        try:
            async with asyncio.timeout(None) as end:
                timer = asyncio.get_running_loop().call_later(_OVERDUE, self._suspect, end, self.term)
                try:
                    with calling(OutcomeUnknown):
                        answer = await self.kv.Txn(request, timeout=self._seconds, metadata=self.metadata)
                finally:
                    timer.cancel()
                    self._overdue.pop(end, None)
        except TimeoutError:
            raise OutcomeUnknown("etcd did not answer a commit: it has elected another leader") from None
        self.term = max(self.term, answer.header.raft_term)
        return answer

    def _suspect(self, end: asyncio.Timeout, term: int) -> None:
        self._overdue[end] = term
        if self._asking is None or self._asking.done():
            self._asking = asyncio.create_task(self._end_lost_commits())

    async def _end_lost_commits(self) -> None:
        """End the overdue commits that were sent before etcd's newest election, until none is overdue."""
        while self._overdue:
            with suppress(Unavailable):  # the connection was closed, which ends the commits too
                if (status := await self._status()) is not None and status.leader:
                    self.term = max(self.term, status.raftTerm)
            for end in [end for end, term in self._overdue.items() if 0 < term < self.term]:
                del self._overdue[end]
                end.reschedule(0)
            await asyncio.sleep(_ASKING)

    async def _status(self) -> rpc.StatusResponse | None:
        """Return the member's status, or None if it doesn't say. Raises Unavailable if the connection is closed."""
        try:
            with calling():
                return await rpc.MaintenanceStub(self._channel).Status(
                    rpc.StatusRequest(), timeout=self._seconds, metadata=self.metadata
                )
        except rpc.AioRpcError as error:
            log.debug("etcd at %s does not report its status: %s", self.machine, message(error))
            return None

    def open_watch(self) -> rpc.WatchCall:
        """Open a stream for one watch."""
        call = rpc.WatchStub(self._channel).Watch(metadata=self.metadata)
        self.watches.add(call)
        return call

    def retire(self, _: str) -> None:
        """End the watches now, and close the connection once every other call must have ended."""
        self._cancel_watches()
        self._retiring = asyncio.create_task(self._close_later())

    async def close(self) -> None:
        if self._retiring is not None:
            self._retiring.cancel()
        self._cancel_watches()
        await self._close()

    def _cancel_watches(self) -> None:
        for call in self.watches:
            call.cancel()

    async def _close_later(self) -> None:
        await asyncio.sleep(self._seconds)
        await self._close(_LATE)

    async def _close(self, patience: float | None = None) -> None:
        """Close the connection once its calls have ended, at the latest after `patience` seconds."""
        if self._asking is not None:
            self._asking.cancel()
        await self._channel.close(patience)
        self.closed = True


class Machines(Failover[str, Connection]):
    """Connects to the members at `machines`, with or without TLS. A call may take up to `access.timeout` seconds."""

    def __init__(self, machines: Sequence[str], access: StoreAccess, *, tls: bool) -> None:
        super().__init__("etcd", machines)
        self._tls = tls
        self._access = access
        self._connect_timeout = connect_timeout(access.timeout, len(machines))
        self.connections: set[Connection] = set()
        """Connections that may still be open."""

    async def close(self) -> None:
        """Close every connection at once."""
        await super().close()
        for connection in self.connections:
            await connection.close()

    async def _connect(self, machine: str) -> Connection:
        """Connect, and check that the member can answer a read that needs a majority of the members."""
        connection = Connection(machine, await self._channel(machine), self._access.timeout)
        self.connections = {each for each in self.connections if not each.closed} | {connection}
        try:
            with calling():
                if self._access.user:
                    await connection.log_in(self._access.user, self._access.password, self._connect_timeout)
                any_key = rpc.RangeRequest(key=b"\0", keys_only=True)
                answer = await connection.kv.Range(any_key, timeout=self._connect_timeout, metadata=connection.metadata)
                connection.term = answer.header.raft_term
        except rpc.AioRpcError as error:
            if error.code() is not rpc.StatusCode.PERMISSION_DENIED:  # the user may have access to other keys
                await connection.close()
                why = message(error)
                if _NO_USER in why or "authentication failed" in why:
                    why += ": check backend-username and backend-password"
                raise Unavailable(why) from error
        except Unavailable:
            await connection.close()
            raise
        return connection

    async def _channel(self, machine: str) -> rpc.Channel:
        if self._tls and not machine.startswith(SOCKET):
            renewed = await asyncio.to_thread(credentials, self._access)
            return rpc.secure_channel(machine, renewed, options=_OPTIONS)
        return rpc.insecure_channel(machine, options=_OPTIONS)

    async def failing_members(self) -> dict[str, str]:
        """Do what `Store.failing_members` does. If the settings name only some members, also ask all at the addresses
        that they advertise. These only count if most of them work, because they may be for another network."""
        members = await (await self.connection()).members()
        faults = await failing(self._machines, self._trouble) if len(self._machines) > 1 else {}
        if len(members) > len(self._machines):
            advertised = await failing(members, self._trouble)
            if 2 * len(advertised) < len(members):
                faults |= advertised
        return faults

    async def _trouble(self, machine: str) -> str:
        """Return why a member can't serve a read, or nothing. This sends no password: a refusal is an answer, too."""
        channel = await self._channel(machine)
        try:
            with calling():
                request = rpc.RangeRequest(key=b"\0", keys_only=True)
                await rpc.KVStub(channel).Range(request, timeout=self._access.timeout, metadata=_NEEDS_LEADER)
        except rpc.AioRpcError as error:
            silent = error.code() in (rpc.StatusCode.UNAVAILABLE, rpc.StatusCode.DEADLINE_EXCEEDED)
            if silent and "leader changed" not in message(error):
                return message(error).rpartition("last error: ")[2].rpartition(f"{machine}: ")[2]
        finally:
            await channel.close()
        return ""
