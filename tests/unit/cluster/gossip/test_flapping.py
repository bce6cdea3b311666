"""The log of a member that keeps failing and joining."""

import random

from dkronpy.cluster.gossip.codec.messages import GossipAddress
from dkronpy.cluster.gossip.context import GossipContext
from dkronpy.cluster.gossip.profile import LAN
from dkronpy.cluster.gossip.serf.lamport import LamportClock
from dkronpy.cluster.gossip.serf.members import MemberTable
from dkronpy.cluster.gossip.swim.nodes import SwimNode
from dkronpy.core.values.units import MINUTE
from tests.support.mentions import Mentions


def test_changes_are_left_out_until_the_member_is_stable(caplog) -> None:
    caplog.set_level("INFO")
    context = GossipContext(random.Random(0))
    table = MemberTable(context, LAN, "s1", LamportClock(0), lambda: None)
    node = SwimNode("a1", GossipAddress("10.0.0.2", 8946), b"")
    for minutes in [1] * 20 + [4]:
        table.on_join(node)
        table.on_leave(node)
        context.advance(context.now + minutes * MINUTE)
        table.reap()
    table.on_join(node)
    assert caplog.messages[5:] == [Mentions("keeps failing"), Mentions("stable … failed"), Mentions("joined")]
