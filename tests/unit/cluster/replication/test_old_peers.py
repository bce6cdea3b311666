"""Output only bypasses the store once every server that follows the history's log understands that."""

import time

import pytest

from dkronpy.cluster.config import Settings
from dkronpy.cluster.replication.context import ReplicationContext
from dkronpy.cluster.replication.data_directory import EtcdMember, Membership
from dkronpy.cluster.replication.key_mismatches import KeyMismatchTracker
from dkronpy.core.model.nodes.member import PROTOCOL_TAG, Member, MemberStatus

OLD_SERVER = {"server": "true"}


@pytest.mark.parametrize(
    ("name", "tags", "status", "is_old"),
    [
        ("voter", OLD_SERVER, MemberStatus.FAILED, True),
        ("joining", OLD_SERVER, MemberStatus.ALIVE, True),
        ("removed", OLD_SERVER, MemberStatus.LEFT, False),
        ("voter", OLD_SERVER | {PROTOCOL_TAG: "2"}, MemberStatus.ALIVE, False),
        ("worker", {}, MemberStatus.ALIVE, False),
    ],
)
def test_only_old_servers_that_may_read_the_log_count(tmp_path, name, tags, status, is_old):
    settings = Settings(server=True, node_name="s1", data_dir=tmp_path, bind_addr="127.0.0.1")
    nodes = [Member(name, "127.0.0.1", 1, tags, status)]
    context = ReplicationContext(settings, lambda: nodes, list, time.time_ns, KeyMismatchTracker(set))
    context.membership = Membership(seats=(EtcdMember(1, "voter", ""),))
    assert context.has_old_peers() is is_old
