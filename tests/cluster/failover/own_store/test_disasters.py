"""What operators do after a disaster: they replace the first server, and bring back old disks and copies of them."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.cluster.failover.own_store.test_lost_servers import epochs, jobs_run, lose, roles
from tests.support.cluster import Cluster, ClusterNode
from tests.support.processes import free_port
from tests.support.waiting import until

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.timeout(300)]


def copy_disk(server: ClusterNode, target: Path) -> None:
    """Copy the data directory of a running server, as a snapshot of its machine would. The spool keeps changing."""
    pids = server.pid, server.etcd_pid
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    target.mkdir()
    subprocess.run(["cp", "-a", *(file for file in server.data.iterdir() if file.name != "spool"), target], check=True)
    for pid in pids:
        os.kill(pid, signal.SIGCONT)


def assert_each_fire_ran_once(cluster: Cluster, since: int) -> None:
    verdict = cluster.judge(since, int(time.time()), jobs=2)
    assert (verdict.missed, verdict.doubled) == ([], [])


def test_the_first_server_is_replaced_with_its_original_command(make_cluster, tmp_path):
    cluster = make_cluster(store=None)
    s1, s2, s3 = cluster.servers
    (jobs := tmp_path / "jobs").mkdir()
    (jobs / "dsari.yaml").write_text("jobs: {nightly: {schedule: '0 2 * * *', command: ['true']}}")
    s1.options, s2.options, s3.options = [f"--job-dir={jobs}"], [], []
    s1.start([])
    until(s1.leads, 60, "the first server leads")
    cluster.start()
    s2.call("PUT", "/v1/roles/before", {"level": "viewer"})

    lose(s1)
    shutil.rmtree(s1.data)
    s1.start([])
    cluster.wait_for_store()
    assert "before" in roles(s1)


def test_an_old_disk_is_repaired_and_its_copy_on_another_machine_ends(make_cluster, tmp_path):
    cluster = make_cluster(store=None)
    cluster.start()
    cluster.add_jobs(2)
    s1, s2, s3 = cluster.servers
    twin = ClusterNode(tmp_path / "twin", s3.name, s3.options)
    twin.etcd_port = free_port()
    copy_disk(s3, twin.data)
    s3.call("PUT", "/v1/roles/later", {"level": "viewer"})
    since = int(time.time()) + 1

    twin.start([s1.gossip_addr])
    try:
        assert twin.wait(60) == 1
    finally:
        twin.clean_up()
    assert "is a copy of its data directory" in twin.logged().splitlines()[-1]
    assert "Traceback" not in twin.logged()

    jobs_run(cluster)
    lose(s3)
    shutil.rmtree(s3.data)
    twin.data.rename(s3.data)
    cluster.start()
    assert "later" in roles(s3)
    assert "Servers that may fail: 1" in s2.dkron("cluster", "status", "--format=pretty")
    assert_each_fire_ran_once(cluster, since)


def test_an_agent_keeps_the_old_majority_from_leading_after_a_paused_recovery(make_cluster):
    cluster = make_cluster(store=None, agents=1)
    cluster.start()
    cluster.add_jobs(2)
    (s1, s2, s3), (agent,) = cluster.servers, cluster.agents
    jobs_run(cluster)
    lose(s1, s2)
    until(lambda: "has no majority without s1, s2" in s3.problems(), 60, "the survivor says what to do")
    assert "The store has no majority." in s3.dkron("cluster", "status", "--format=pretty", code=4)
    said = s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes", "--paused")
    assert "s3 has the newest data" in said
    assert "of job0, job1. --paused skips them" in said
    recovered = time.time()
    until(lambda: (agent.data / "cluster.id").read_text().endswith("/1\n"), 60, "the agent obeys the survivor")
    lose(s3)

    before = epochs(s1), epochs(s2)
    for server in (s1, s2):
        cluster.launch(server)
    for server in (s1, s2):
        until(lambda s=server: "recovered without this server" in s.problems(), 60, f"{server.name} says why it waits")
    assert (epochs(s1), epochs(s2)) == before

    cluster.start()
    assert [line for line in cluster.lines(0, float("inf")) if line[2] > recovered] == []
    s1.dkron("unpause")
    jobs_run(cluster)
