"""`dkron cluster remove` says what has really happened, even if etcd fails the request."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from dkronpy.cluster.replication import membership_manager
from dkronpy.cluster.replication.data_directory import EtcdMember, Membership, StoreStage
from dkronpy.storage.store.contract import OutcomeUnknownError, StoreUnavailableError


class ElectingEtcd:
    """Fails each removal, but may carry it out."""

    def __init__(self, *, carries_out):
        self.members = tuple(EtcdMember(number, f"s{number}", "") for number in (1, 2, 3))
        self._carries_out = carries_out

    async def list_members(self, *, linearizable):
        return self.members

    async def remove(self, seat):
        if self._carries_out:
            self.members = tuple(member for member in self.members if member != seat)
        raise StoreUnavailableError("etcdserver: leader changed")


def server(etcd):
    async def probe_all_servers():
        pass

    def record(membership):
        context.membership = membership

    context = SimpleNamespace(
        membership=Membership(StoreStage.MEMBER, seats=etcd.members),
        etcd=SimpleNamespace(client=etcd),
        probe=SimpleNamespace(addresses={}),
        members=[],
        probe_all_servers=probe_all_servers,
        save_membership=record,
        try_save_membership=record,
    )
    return context


async def test_a_removal_that_etcd_has_carried_out_succeeds():
    context = server(ElectingEtcd(carries_out=True))
    await membership_manager.MembershipManager(context).remove("s3")
    assert context.membership.voters == ["s1", "s2"]


async def test_a_removal_that_keeps_failing_has_an_unknown_outcome(monkeypatch):
    monkeypatch.setattr(membership_manager, "REMOVAL_TIMEOUT_SECONDS", 0)
    context = server(ElectingEtcd(carries_out=False))
    with pytest.raises(OutcomeUnknownError, match=r"dkron cluster status.*s3"):
        await membership_manager.MembershipManager(context).remove("s3")
    assert context.membership.voters == ["s1", "s2", "s3"]
