"""What operators do after a disaster: they replace the first server, and bring back old disks and copies of them."""

import os
import shutil
import signal
import time

import pytest

from tests.cluster.failover.own_store.operating.machines import copy_disk
from tests.cluster.failover.own_store.test_lost_servers import epochs, jobs_run, lose, roles, status
from tests.conftest import sample
from tests.support.agents.cluster import Cluster
from tests.support.mentions import Mentions
from tests.support.waiting import until

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.timeout(300)]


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


@pytest.mark.parametrize("newest_runs", sample([False, True], False))
def test_the_disks_of_a_majority_go_back_in_time(make_cluster, tmp_path, newest_runs):
    cluster = make_cluster(store=None)
    cluster.start()
    cluster.add_jobs(2)
    s1, s2, s3 = cluster.servers
    for server in (s1, s2):
        copy_disk(server, tmp_path / server.name)
    s3.call("PUT", "/v1/roles/later", {"level": "viewer"})
    jobs_run(cluster)
    lose(s1, s2, *([] if newest_runs else [s3]))
    if newest_runs:
        os.kill(frozen := s3.etcd_pid, signal.SIGSTOP)  # or it might win the election

    for server in (s1, s2):
        shutil.rmtree(server.data)
        (tmp_path / server.name).rename(server.data)
        cluster.launch(server)
    until(lambda: s1.leads() or s2.leads(), 60, "the old disks have a leader")
    since = int(time.time()) + 2
    if newest_runs:
        os.kill(frozen, signal.SIGCONT)
    else:
        cluster.launch(s3)
    until(lambda: "cluster again" in s3.logged(), 90, "the third server notices")
    cluster.wait_for_store()
    assert roles(s1) == roles(s2) == roles(s3)
    assert (s3.data / "store.old.db").exists()
    assert_each_fire_ran_once(cluster, since)


@pytest.mark.full
def test_an_agent_keeps_the_old_majority_from_leading_after_a_paused_recovery(make_cluster):
    cluster = make_cluster(store=None, agents=1)
    cluster.start()
    cluster.add_jobs(2)
    (s1, s2, s3), (agent,) = cluster.servers, cluster.agents
    jobs_run(cluster)
    lose(s1, s2)
    until(lambda: "quorum without s1, s2" in s3.problems(), 60, "the survivor says what to do")
    assert "The store has no quorum." in s3.dkron("cluster", "status", "--format=pretty", code=4)
    said = s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes", "--paused")
    assert "s3 has the newest data" in said
    assert said == Mentions("of job0, job1. … --paused")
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


@pytest.mark.full
def test_a_recovery_waits_for_a_server_that_has_just_started_and_has_newer_data(make_cluster):
    cluster = make_cluster(store=None)
    cluster.start()
    s1, s2, s3 = cluster.servers
    lose(s3)
    until(lambda: status(s1, s3) == "failed", 60, "s3 counts as failed")
    s1.dkron("cluster", "remove", "s3")
    s1.call("PUT", "/v1/roles/later", {"level": "viewer"})
    lose(s1, s2)
    cluster.launch(s3)
    until(lambda: "cluster recover on s3" in s3.problems(), 60, "s3 takes itself for the only survivor")

    cluster.launch(s1)
    until(lambda: "permanently removed" in s3.logged(), 60, "the two have met")
    assert "s1 has newer data" in s3.dkron("cluster", "recover", f"--data-dir={s3.data}", "--yes", code=1)
