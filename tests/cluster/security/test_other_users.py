"""A node without key and tokens gives the machine's other users nothing, on any port."""

import json
import os
import subprocess
import sys
from collections.abc import Generator, Iterable
from pathlib import Path
from typing import Any

import pytest

from tests.support.agents.cluster import Cluster
from tests.support.processes import Agent
from tests.support.programs import ROOT
from tests.support.waiting import until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")


def try_as_stranger(pids: Iterable[int]) -> dict[str, Any]:
    command = [sys.executable, "-m", "tests.support.agents.stranger", *map(str, pids)]
    return json.loads(subprocess.check_output(command, cwd=ROOT))


def processes(cluster: Cluster) -> list[int]:
    return [pid for server in cluster.servers for pid in (server.pid, server.etcd_pid)]


@pytest.fixture
def cluster(tmp_path: Path) -> Generator[Cluster]:
    cluster = Cluster(tmp_path, store=None)
    yield cluster
    cluster.clean_up()


def test_a_default_server(agent: Agent) -> None:
    assert try_as_stranger([agent.process.pid, agent.runner()]) == {"ports": 4, "worked": []}
    assert agent.get("/v1/jobs") == []


@pytest.mark.needs("etcd")
def test_a_cluster_of_three(cluster: Cluster) -> None:
    cluster.start()
    assert try_as_stranger(processes(cluster)) == {"ports": 15, "worked": []}
    for server in cluster.servers:
        assert "restarting etcd" not in server.logged()


@pytest.mark.needs("etcd")
def test_an_open_cluster_closes_one_server_at_a_time(cluster: Cluster) -> None:
    for server in cluster.servers:
        server.options += ["--allow-unencrypted", "--allow-unauthenticated"]
    cluster.start()
    everything = ["datagram", "etcd", "health", "hello", "join", "read", "rpc", "write"]
    assert try_as_stranger(processes(cluster)[:2])["worked"] == everything
    for server in cluster.servers:
        server.stop()
        del server.options[-2:]
        cluster.start()
    until(lambda: all("restarting etcd" in server.logged() for server in cluster.servers[:2]), 120, "etcd restarts")
    until(lambda: try_as_stranger(processes(cluster)) == {"ports": 15, "worked": []}, 120, "all ports are closed")
    cluster.wait_for_store()
    assert not any("joins the cluster again" in server.logged() for server in cluster.servers)
    assert [job["name"] for job in cluster.any().call("GET", "/v1/jobs")] == ["stranger"]
