"""A server misses a rotation of the key, and the others are no longer at the addresses that it remembers."""

import pytest

from tests.cluster.failover.own_store.operating.fleet import Fleet
from tests.support.mentions import Mentions
from tests.support.waiting import until

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.timeout(400)]


@pytest.mark.full
def test_a_recovery_is_refused_for_as_long_as_the_moved_servers_run(make_cluster):
    fleet = Fleet(make_cluster(store=None, servers=0, agents=1))
    fleet.start(grown=False)
    s1, s2, s3 = fleet.machines
    for machine in (s1, s2):
        machine.shut_down()
        machine.move()
        fleet.restart_with_new_flags(machine)
        fleet.make_sure_it_is_whole()
    s3.shut_down()
    fleet.rotate_key(s1)
    fleet.agent.clean_up()  # its key would give the rotation away
    s3.copy_back()  # this disk has the old key and the old addresses

    def assert_refuses_because_of(node: str) -> None:
        until(lambda: "shares no key" in (says := s3.problems()) and node in says, 60, f"s3 notices {node}")
        assert "cluster recover" not in s3.problems()
        refusal = s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes", code=1)
        assert Mentions("newer data … shares no key") in refusal.splitlines()

    # The others call it at its old address.
    s3.boot()
    assert_refuses_because_of("s1, s2")

    # It has moved too, as in containers, so only its retry-join leads to them.
    s3.power_off()
    s3.move()
    s3.joins = [s1.gossip_addr, s2.gossip_addr]
    s3.boot()
    assert_refuses_because_of(f"the node at {s1.gossip_addr}")

    for machine in (s1, s2):
        machine.power_off()
    until(lambda: "run dkron cluster recover on s3" in s3.problems(), 60, "s3 notices that the others are gone")
    s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes")
    until(s3.leads, 60, "s3 leads")
