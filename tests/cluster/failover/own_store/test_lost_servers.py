"""Machines are lost for good: they are replaced or removed, or one survivor continues without them."""

import re
import shutil
import signal
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from dkronpy.core.model.runs.execution import parse_execution_id
from dkronpy.storage.backup.file import BackupValue, read_backup
from tests.cluster.operations.test_backup import dkron
from tests.support.agents.cluster import Cluster, ClusterNode, Verdict
from tests.support.mentions import Mentions
from tests.support.processes import free_port
from tests.support.waiting import assert_soon, until

pytestmark = pytest.mark.needs("etcd")


@pytest.fixture
def three(make_cluster: Callable[..., Cluster]) -> Cluster:
    cluster = make_cluster(store=None)
    cluster.start()
    cluster.add_jobs()
    return cluster


def lose(*servers: ClusterNode) -> None:
    """Kill all processes of these machines between two fires: what a lost machine was running is lost."""
    time.sleep(1.5 - time.time() % 1)
    for server in servers:
        server.kill()
    for server in servers:
        server.clean_up()


def drain(cluster: Cluster, since: int, *servers: ClusterNode) -> None:
    """Wait until these servers have no runs that could be lost. A busy machine has no gap between two fires."""
    for server in servers:
        server.call("POST", f"/v1/nodes/{server.name}/drain")
    drained = int(time.time()) + 2
    assert cluster.judge(since, drained).missed == []
    assert cluster.disagreements(since, drained) == []


def undrain(cluster: Cluster, *servers: ClusterNode) -> None:
    """Wait until each of these servers runs jobs again."""
    now = time.time()
    for server in servers:
        server.call("POST", f"/v1/nodes/{server.name}/undrain")

    def all_have_run() -> bool:
        nodes = {parse_execution_id(execution)[2] for *_, execution in cluster.lines(now, int(time.time()))}
        return nodes >= {server.name for server in servers}

    assert_soon(all_have_run, 90, "the undrained servers run jobs")


def jobs_run(cluster: Cluster) -> None:
    now = time.time()
    assert_soon(lambda: any(cluster.lines(now, now + 200)), 90, "jobs run")


def status(server: ClusterNode, of: ClusterNode) -> str:
    return next(member["statusText"] for member in server.call("GET", "/v1/members") if member["Name"] == of.name)


def epochs(server: ClusterNode) -> list[int]:
    """Return the epochs in which a server has led."""
    return [int(epoch) for epoch in re.findall(r"leading: \d+ jobs epoch=(\d+)", server.logged())]


def roles(server: ClusterNode) -> set[str]:
    try:
        return {role["name"] for role in server.call("GET", "/v1/roles")}
    except OSError:
        return set()


@pytest.mark.full
def test_a_dead_server_is_replaced_and_another_is_removed(three: Cluster) -> None:
    s1, s2, s3 = three.servers
    since = int(time.time()) + 1
    assert "s3 counts as alive" in s2.dkron("cluster", "remove", "s3", code=1)
    assert "no node 's4'" in s2.dkron("cluster", "remove", "s4", code=3)
    assert "nothing to recover" in s2.dkron("cluster", "recover", f"--data-dir={s2.data}", "--yes", code=1)

    drain(three, since, s1)
    lose(s1)
    until(lambda: "the store lacks s1," in s2.problems() and "s3" not in s2.problems(), 60, "s2 warns")
    assert "Servers that may fail: 0" in s2.dkron("cluster", "status", "--format=pretty")
    shutil.rmtree(s1.data)
    s1.gossip_port, s1.rpc_port, s1.etcd_port = free_port(), free_port(), free_port()
    three.start()
    undrain(three, s1)
    assert "Servers that may fail: 1" in s1.dkron("cluster", "status", "--format=pretty")

    drain(three, since, s3)
    lose(s3)
    until(lambda: status(s2, s3) == "failed", 60, "s3 counts as failed")
    s2.dkron("cluster", "remove", "s3")
    three.wait_for_store([s1, s2])
    until(lambda: status(s1, s3) == "left", 60, "s3 counts as left")
    three.launch(s3)
    assert s3.wait(90) == 1
    assert "s3 was removed" in s3.logged().splitlines()[-1]
    shutil.rmtree(s3.data / "etcd" / "data")
    three.start()
    undrain(three, s3)

    end = int(time.time())
    verdict = three.judge(since, end)
    assert (verdict.missed, verdict.doubled) == ([], [])
    assert three.disagreements(since, end) == []


def test_one_survivor_recovers_and_the_others_join_it(three: Cluster, table: dict[str, list[Verdict]]) -> None:
    s1, s2, s3 = three.servers
    since = int(time.time()) + 1
    jobs_run(three)
    drain(three, since, s1, s2)
    lose(s1, s2)
    until(lambda: "quorum without s1, s2" in s3.logged(), 60, "the survivor says what to do")
    assert "add --yes" in s3.dkron("cluster", "recover", f"--data-dir={s3.data}", code=2)
    s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes")
    jobs_run(three)
    assert epochs(s3)[-1] > 1000
    s3.call("PUT", "/v1/roles/afterwards", {"level": "viewer"})

    before = {server: len(epochs(server)) for server in (s1, s2)}
    three.start()  # the two are a majority of the old cluster
    undrain(three, s1, s2)
    for server, old in before.items():
        assert all(epoch > 1000 for epoch in epochs(server)[old:])
        assert "recovered without this server" in server.logged()
        assert "afterwards" in roles(server)
        assert server.call("GET", "/v1/store")["recoveries"] == 1
    end = int(time.time())
    verdict = three.judge(since, end)
    table.setdefault("own store: majority lost, recovered", []).append(verdict)
    assert (verdict.missed, verdict.doubled) == ([], [])
    assert three.disagreements(since, end) == []


def test_a_survivor_that_restarts_says_why_it_waits_and_recovers_from_a_snapshot(three: Cluster) -> None:
    s1, s2, s3 = three.servers
    (snapshot,) = until(lambda: sorted(s3.data.glob("snapshots/*.db")), 60, "there is a snapshot")
    s1.call("PUT", "/v1/roles/later", {"level": "viewer"})
    lose(s1, s2, s3)
    refusal = s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes", code=1)
    assert refusal == Mentions(f"no server … {s3.data} … --data-dir")
    three.launch(s3)
    until(lambda: "dkron cluster recover" in s3.problems(), 60, "the survivor says what to do")
    assert "quorum without s1, s2" in s3.dkron("members", code=4)

    recover = ["cluster", "recover", f"--data-dir={s3.data}", "--yes"]
    assert "can't use the snapshot" in s3.dkron(*recover, f"--snapshot={three.witness.parent / 's3' / 'log'}", code=1)
    s3.dkron(*recover, f"--snapshot={snapshot}")
    until(s3.leads, 60, "the survivor leads")
    assert "later" not in roles(s3)


def test_a_backup_of_one_server_restores_all(three: Cluster, tmp_path: Path) -> None:
    s1, s2, _ = three.servers
    running, stopped = str(tmp_path / "running"), str(tmp_path / "stopped")
    s1.call("PUT", "/v1/roles/before", {"level": "viewer"})
    dkron("backup", running, f"--data-dir={s2.data}")
    s2.call("PUT", "/v1/roles/after", {"level": "viewer"})
    for server in three.servers:
        server.signal(signal.SIGTERM)
    assert [server.wait(60) for server in three.servers] == [0, 0, 0]
    dkron("backup", stopped, f"--data-dir={s2.data}")
    assert "roles/after" in [line.key for line in read_backup(Path(stopped)) if isinstance(line, BackupValue)]

    assert "belongs to a cluster" in dkron("restore", running, f"--data-dir={s1.data}", code=1)
    dkron("restore", running, f"--data-dir={s1.data}", "--overwrite")
    three.start()
    for server in three.servers:
        assert roles(server) & {"before", "after"} == {"before"}
    jobs_run(three)
