"""Calls etcd's management API. Only servers with an etcd import this module, because gRPC is slow to load."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from itertools import pairwise
from typing import Final, TypeVar

from aetcd import rpc

from dkronpy.cluster.replication.files import Seat
from dkronpy.cluster.replication.rules import EtcdState
from dkronpy.storage.store.contract import Store, StoreAccess, Unavailable
from dkronpy.storage.store.etcd.machines import calling, message
from dkronpy.storage.store.etcd.store import EtcdStore

T = TypeVar("T")

QUICK: Final = 2.0
AGREED: Final = 5.0
LONG: Final = 300.0

_GRPC_OPTIONS: Final = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", -1),
)
_UNBOUNDED_KEY: Final = b"\0"
_RECORDS_PER_PAGE: Final = 1000


class EtcdClient:
    """Talks to the member at `address`. All calls raise StoreUnavailableError."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._channel: rpc.Channel | None = None

    async def close(self) -> None:
        channel, self._channel = self._channel, None
        if channel is not None:
            await channel.close()

    async def open_store(self) -> Store:
        store = EtcdStore(StoreAccess([self._address]))
        await store.open()
        return store

    async def _call(self, call: Callable[[rpc.Channel], Awaitable[T]]) -> T:
        if self._channel is None:
            self._channel = rpc.insecure_channel(self._address, options=_GRPC_OPTIONS)
        try:
            with calling():
                return await call(self._channel)
        except rpc.AioRpcError as error:
            if "failed to connect" in message(error):
                await self.close()  # gRPC would wait longer and longer before it tries again
            raise Unavailable(f"etcd: {message(error).removeprefix('etcdserver: ')}") from error

    async def state(self) -> EtcdState:
        request = rpc.StatusRequest()
        status = await self._call(lambda grpc: rpc.MaintenanceStub(grpc).Status(request, timeout=QUICK, metadata=()))
        return EtcdState(
            status.version,
            status.header.revision,
            status.dbSize,
            status.dbSizeInUse,
            quorum=bool(status.leader) and not status.isLearner,
            leads=status.leader == status.header.member_id,
            full=any("NOSPACE" in error for error in status.errors),
        )

    # ---- members

    async def seats(self, *, agreed: bool = False) -> tuple[Seat, ...]:
        """Return the members that this etcd knows. With `linearizable`, it first catches up with the quorum."""
        if agreed:
            await self.agreed_revision()
        response = await self._call(
            lambda grpc: rpc.ClusterStub(grpc).MemberList(rpc.MemberListRequest(), timeout=QUICK)
        )
        return _convert_members(response.members)

    async def add_learner(self, url: str) -> tuple[Seat, ...]:
        """Add a member without a vote, and return the new list of members."""
        request = rpc.MemberAddRequest(peerURLs=[url], isLearner=True)
        return _convert_members(
            (await self._call(lambda grpc: rpc.ClusterStub(grpc).MemberAdd(request, timeout=AGREED))).members
        )

    async def promote(self, member: Seat) -> None:
        """Make a learner a voter. etcd rejects the request until the learner has caught up."""
        request = rpc.MemberPromoteRequest(ID=member.id)
        await self._call(lambda grpc: rpc.ClusterStub(grpc).MemberPromote(request, timeout=AGREED))

    async def remove(self, member: Seat) -> None:
        request = rpc.MemberRemoveRequest(ID=member.id)
        await self._call(lambda grpc: rpc.ClusterStub(grpc).MemberRemove(request, timeout=AGREED))

    async def move(self, member: Seat, url: str) -> None:
        request = rpc.MemberUpdateRequest(ID=member.id, peerURLs=[url])
        await self._call(lambda grpc: rpc.ClusterStub(grpc).MemberUpdate(request, timeout=AGREED))

    async def hand_lead_to(self, member: Seat) -> None:
        request = rpc.MoveLeaderRequest(targetID=member.id)
        await self._call(lambda grpc: rpc.MaintenanceStub(grpc).MoveLeader(request, timeout=AGREED))

    # ---- data

    async def agreed_revision(self) -> int:
        """Wait until this member has applied everything that the quorum has committed, and return its revision."""
        return (await self._range(rpc.RangeRequest(key=_UNBOUNDED_KEY, keys_only=True))).header.revision

    async def fingerprint(self, keys: Iterable[str], revision: int) -> str:
        """Return a digest of these keys as they were at a revision; "" if this member does not have that revision,
        although it has caught up."""
        digest = hashlib.sha256()
        for key in keys:
            try:
                found = await self._range(rpc.RangeRequest(key=key.encode(), revision=revision))
            except Unavailable as error:
                if "mvcc: required revision" in str(error):  # it is in the future, or has been compacted
                    return ""
                raise
            digest.update(repr([(pair.mod_revision, pair.value) for pair in found.kvs]).encode())
        return digest.hexdigest()

    async def compact(self, revision: int) -> None:
        """Forget the changes up to this revision on all members, unless they have already."""
        request = rpc.CompactionRequest(revision=revision, physical=True)
        try:
            await self._call(lambda grpc: rpc.KVStub(grpc).Compact(request, timeout=LONG))
        except Unavailable as error:
            if "has been compacted" not in str(error):
                raise

    async def defragment(self) -> None:
        """Return this member's free space to the file system. The member answers no requests meanwhile."""
        await self._call(lambda grpc: rpc.MaintenanceStub(grpc).Defragment(rpc.DefragmentRequest(), timeout=LONG))

    async def end_space_alarms(self) -> None:
        """Let all members accept writes again."""

        async def alarm(request: rpc.AlarmRequest) -> rpc.AlarmResponse:
            return await self._call(lambda grpc: rpc.MaintenanceStub(grpc).Alarm(request, timeout=AGREED))

        for active in (await alarm(rpc.AlarmRequest(action=rpc.AlarmRequest.GET, alarm=rpc.NOSPACE))).alarms:
            deactivation = rpc.AlarmRequest(
                action=rpc.AlarmRequest.DEACTIVATE, memberID=active.memberID, alarm=rpc.NOSPACE
            )
            await alarm(deactivation)

    async def pages(self) -> AsyncGenerator[list[tuple[str, bytes]]]:
        """Yield all keys and values at one revision, page by page."""
        response = await self._range(
            rpc.RangeRequest(key=_UNBOUNDED_KEY, range_end=_UNBOUNDED_KEY, keys_only=True), LONG
        )
        # Each request names the end of its range, because with only a limit etcd would scan all later keys.
        for first, end in pairwise([*(pair.key for pair in response.kvs[::_RECORDS_PER_PAGE]), _UNBOUNDED_KEY]):
            page = await self._range(
                rpc.RangeRequest(key=first, range_end=end, revision=response.header.revision), LONG
            )
            yield [(pair.key.decode(), pair.value) for pair in page.kvs]

    async def _range(self, request: rpc.RangeRequest, seconds: float = AGREED) -> rpc.RangeResponse:
        return await self._call(lambda grpc: rpc.KVStub(grpc).Range(request, timeout=seconds, metadata=()))


def _convert_members(members: Iterable[rpc.Member]) -> tuple[Seat, ...]:
    converted = [Seat(member.ID, member.name, member.peerURLs[0], not member.isLearner) for member in members]
    return tuple(sorted(converted, key=lambda member: member.id))
