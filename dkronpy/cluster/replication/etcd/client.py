"""The calls that manage etcd. Only servers with an etcd import this module, because gRPC is slow to load."""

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
"""Seconds for a call that one member answers from its memory."""
AGREED: Final = 5.0
"""Seconds for a call that needs a majority of the members."""
LONG: Final = 300.0
"""Seconds for a call that goes through all data."""

_OPTIONS: Final = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", -1),
)
_EVERYTHING: Final = b"\0"
_PAGE: Final = 1000


class EtcdClient:
    """Talks to the member at `address`. All calls raise Unavailable."""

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
            self._channel = rpc.insecure_channel(self._address, options=_OPTIONS)
        try:
            with calling():
                return await call(self._channel)
        except rpc.AioRpcError as error:
            if "failed to connect" in message(error):
                await self.close()  # gRPC would wait longer and longer before it tries again
            raise Unavailable(f"etcd: {message(error).removeprefix('etcdserver: ')}") from error

    async def state(self) -> EtcdState:
        request = rpc.StatusRequest()
        status = await self._call(lambda to: rpc.MaintenanceStub(to).Status(request, timeout=QUICK, metadata=()))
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
        """Return the members as this one knows them. With `agreed`, it first catches up with the majority."""
        if agreed:
            await self.agreed_revision()
        listed = await self._call(lambda to: rpc.ClusterStub(to).MemberList(rpc.MemberListRequest(), timeout=QUICK))
        return _seats(listed.members)

    async def add_learner(self, url: str) -> tuple[Seat, ...]:
        """Return the members afterwards."""
        request = rpc.MemberAddRequest(peerURLs=[url], isLearner=True)
        return _seats((await self._call(lambda to: rpc.ClusterStub(to).MemberAdd(request, timeout=AGREED))).members)

    async def promote(self, seat: Seat) -> None:
        """etcd rejects this until the learner has caught up."""
        request = rpc.MemberPromoteRequest(ID=seat.id)
        await self._call(lambda to: rpc.ClusterStub(to).MemberPromote(request, timeout=AGREED))

    async def remove(self, seat: Seat) -> None:
        request = rpc.MemberRemoveRequest(ID=seat.id)
        await self._call(lambda to: rpc.ClusterStub(to).MemberRemove(request, timeout=AGREED))

    async def move(self, seat: Seat, url: str) -> None:
        request = rpc.MemberUpdateRequest(ID=seat.id, peerURLs=[url])
        await self._call(lambda to: rpc.ClusterStub(to).MemberUpdate(request, timeout=AGREED))

    async def hand_lead_to(self, seat: Seat) -> None:
        request = rpc.MoveLeaderRequest(targetID=seat.id)
        await self._call(lambda to: rpc.MaintenanceStub(to).MoveLeader(request, timeout=AGREED))

    # ---- data

    async def agreed_revision(self) -> int:
        """Wait until this member has applied all that the majority has agreed on, and return its revision."""
        return (await self._range(rpc.RangeRequest(key=_EVERYTHING, keys_only=True))).header.revision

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
            await self._call(lambda to: rpc.KVStub(to).Compact(request, timeout=LONG))
        except Unavailable as error:
            if "has been compacted" not in str(error):
                raise

    async def defragment(self) -> None:
        """Give this member's free space back. It answers nothing meanwhile."""
        await self._call(lambda to: rpc.MaintenanceStub(to).Defragment(rpc.DefragmentRequest(), timeout=LONG))

    async def end_space_alarms(self) -> None:
        """Let all members accept writes again."""

        async def alarm(request: rpc.AlarmRequest) -> rpc.AlarmResponse:
            return await self._call(lambda to: rpc.MaintenanceStub(to).Alarm(request, timeout=AGREED))

        for raised in (await alarm(rpc.AlarmRequest(action=rpc.AlarmRequest.GET, alarm=rpc.NOSPACE))).alarms:
            ending = rpc.AlarmRequest(action=rpc.AlarmRequest.DEACTIVATE, memberID=raised.memberID, alarm=rpc.NOSPACE)
            await alarm(ending)

    async def pages(self) -> AsyncGenerator[list[tuple[str, bytes]]]:
        """Yield all keys and values as they were at one moment. Each page names its end: with only a limit, etcd would
        go through all later keys."""
        listed = await self._range(rpc.RangeRequest(key=_EVERYTHING, range_end=_EVERYTHING, keys_only=True), LONG)
        for first, end in pairwise([*(pair.key for pair in listed.kvs[::_PAGE]), _EVERYTHING]):
            page = await self._range(rpc.RangeRequest(key=first, range_end=end, revision=listed.header.revision), LONG)
            yield [(pair.key.decode(), pair.value) for pair in page.kvs]

    async def _range(self, request: rpc.RangeRequest, seconds: float = AGREED) -> rpc.RangeResponse:
        return await self._call(lambda to: rpc.KVStub(to).Range(request, timeout=seconds, metadata=()))


def _seats(members: Iterable[rpc.Member]) -> tuple[Seat, ...]:
    seats = [Seat(member.ID, member.name, member.peerURLs[0], not member.isLearner) for member in members]
    return tuple(sorted(seats, key=lambda seat: seat.id))
