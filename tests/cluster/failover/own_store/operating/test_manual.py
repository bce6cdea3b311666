"""Each row of the table in `docs/guides/recover.md`: something happens, a server says what the row quotes, the
operator does what the row says, and the cluster is whole again with all its records."""

import re
import shutil
from collections.abc import Callable

import pytest

from tests.cluster.failover.own_store.operating.fleet import Fleet
from tests.cluster.failover.own_store.operating.machines import Machine, copy_disk
from tests.cluster.failover.own_store.test_upkeep import install
from tests.conftest import sample
from tests.support.agents.cluster import Cluster
from tests.support.forked import ROOT
from tests.support.waiting import until

Sees = Callable[[Callable[[], str]], None]
"""Waits until the function returns a text with the message of the row."""


def lacks_a_server(fleet: Fleet, sees: Sees) -> None:
    s1, s2, _ = fleet.machines
    s2.empty()
    sees(s1.problems)
    s2.move()
    fleet.restart_with_new_flags(s2)


def old_disk(fleet: Fleet, sees: Sees) -> None:
    """Only a leader that stays remembers what the disk has lost. A new one would simply bring it up to date."""
    _, s2, s3 = fleet.machines
    follower = s2 if fleet.cluster.etcd_leader() is s3 else s3
    follower.save_copy()
    fleet.settle()
    follower.copy_back()
    fleet.witnessed = True
    follower.boot()
    sees(follower.logged_since_start)


def damaged_history(fleet: Fleet, sees: Sees) -> None:
    s1, s2, _ = fleet.machines
    s2.shut_down()
    (s2.data / "history.db").write_bytes(b"no database" * 1000)
    (obstacle := s2.data / "history.db.damaged").mkdir()  # or the repair would be over too soon to be seen
    s2.boot()
    sees(s1.problems)
    obstacle.rmdir()


def missed_rotation(fleet: Fleet, sees: Sees) -> None:
    s1, _, s3 = fleet.machines
    s3.shut_down()
    fleet.rotate_key(s1)
    s3.boot()
    sees(s3.problems)
    for machine in fleet.machines:
        machine.key = fleet.key
    fleet.restart_with_new_flags(s3)


def unfit_etcd(fleet: Fleet, sees: Sees) -> None:
    s2 = fleet.machines[1]
    until((s2.data / "etcd/bin/etcd").exists, 60, "s2 has kept a copy of its etcd")
    install(program := s2.folder / "etcd", "9.0.0")
    s2.flags = [f"--etcd={program}"]
    fleet.restart_with_new_flags(s2)
    sees(s2.problems)
    program.unlink()
    program.symlink_to(shutil.which("etcd"))


def removed(fleet: Fleet, sees: Sees) -> None:
    s1, _, s3 = fleet.machines
    s3.shut_down()
    fleet.settle()
    fleet.remove(s3.name, s1)
    s3.boot()
    assert s3.wait(60) == 1
    sees(s3.last_words)
    shutil.rmtree(s3.data / "etcd" / "data")
    s3.boot()


def twin(fleet: Fleet, sees: Sees) -> None:
    s1, _, s3 = fleet.machines
    fleet.machines.append(s4 := Machine(fleet.cluster.folder / "twin", s3.name, fleet.key))
    copy_disk(s3, s4.data)
    fleet.restart_with_new_flags(s4)
    assert s4.wait(60) == 1
    sees(s4.last_words)
    s4.name = "s4"
    s4.empty()
    s4.boot()
    fleet.make_sure_it_is_whole()
    fleet.machines.pop().shut_down()
    fleet.settle()
    fleet.remove("s4", s1)


def second_store(fleet: Fleet, sees: Sees) -> None:
    s3 = fleet.machines[2]
    s3.empty()
    address = s3.port, s3.rpc_port, s3.gossip_port
    s3.move()
    s3.joins, s3.flags = [], []
    s3.boot()
    until(s3.leads, 60, "s3 leads a cluster of its own")
    s3.call("PUT", "/v1/roles/mine", {"level": "viewer"})
    s3.shut_down()
    s3.port, s3.rpc_port, s3.gossip_port = address
    fleet.restart_with_new_flags(s3)
    assert s3.wait(60) == 1
    sees(s3.last_words)
    s3.empty()
    s3.boot()


def no_majority(fleet: Fleet, sees: Sees) -> None:
    s1, s2, s3 = fleet.machines
    s1.empty()
    s2.empty()
    sees(s3.problems)
    fleet.settle()
    fleet.recover(s3, advised=True)
    for machine in (s1, s2):
        fleet.restart_with_new_flags(machine)


def deadlock(fleet: Fleet, sees: Sees) -> None:
    """On loopback, members that have all moved can't find each other."""
    for machine in fleet.machines:
        machine.power_off()
        machine.move()
    for machine in fleet.machines:
        fleet.restart_with_new_flags(machine)
    sees(fleet.machines[0].problems)
    fleet.settle()
    _, recover = next(fleet.remedies())
    recover()


def no_server(fleet: Fleet, _: Sees) -> None:
    s1 = fleet.machines[0]
    s1.empty()  # a server takes a snapshot when it has joined, and then only once an hour
    fleet.restart_with_new_flags(s1)
    (snapshot,) = until(lambda: sorted(s1.data.glob("snapshots/*Z.db")), 60, "there is a snapshot")
    snapshot = snapshot.rename(s1.folder / "snapshot")
    for machine in fleet.machines:
        machine.empty()
    s1.data.mkdir()
    snapshot.rename(s1.data / "store.db")
    for machine in fleet.machines:
        fleet.restart_with_new_flags(machine)
    until(fleet.cluster.leader, 60, "a server leads")
    fleet.excuse()


ROWS = {
    "`the store lacks NODE`": lacks_a_server,
    "`this server joins the cluster again as a new member`": old_disk,
    "`NODE is unhealthy`": damaged_history,
    "`this server shares no key with …`": missed_rotation,
    "`stays on etcd VERSION`": unfit_etcd,
    "`NODE was removed from the cluster`": removed,
    "`… is a copy of its data directory`": twin,
    "`two stores can't be merged`": second_store,
    "`the store has no quorum without …`": no_majority,
    "`… can't elect a leader for the store`": deadlock,
    "no server is left": no_server,
}
ONE_OF_EACH = [row for row in ROWS if ROWS[row] in (old_disk, missed_rotation, unfit_etcd, no_majority)]


def test_each_row_has_a_test():
    table = (ROOT / "docs/guides/recover.md").read_text().partition("| What you see |")[2].partition("\n\n")[0]
    assert [line.split(" | ")[0].removeprefix("| ") for line in table.splitlines()[2:]] == [*ROWS]


@pytest.fixture(scope="module")
def fleets(tmp_path_factory):
    """Yield a function that returns a whole cluster: that of the last test, unless that has failed."""
    made: list[Fleet] = []

    def whole() -> Fleet:
        if made and made[-1].is_whole():
            return made[-1]
        for broken in made:
            broken.cluster.clean_up()
        made[:] = [Fleet(Cluster(tmp_path_factory.mktemp("fleet"), store=None, servers=0, agents=1))]
        made[0].start(grown=True)
        made[0].make_sure_it_is_whole()
        return made[0]

    yield whole
    for fleet in made:
        fleet.cluster.clean_up()


@pytest.mark.needs("etcd")
@pytest.mark.parametrize("row", sample(ROWS, *ONE_OF_EACH), ids=lambda row: ROWS[row].__name__)
def test_the_advice_of_a_row_makes_the_cluster_whole(fleets, row):
    message = re.sub("NODE|VERSION|…", ".+", row.strip("`"))

    def sees(text: Callable[[], str]) -> None:
        until(lambda: re.search(message, text()), 90, f"a server says {row}")

    fleet = fleets()
    try:
        ROWS[row](fleet, sees)
        fleet.make_sure_it_is_whole()
    except BaseException:
        fleet.sights = []
        raise
