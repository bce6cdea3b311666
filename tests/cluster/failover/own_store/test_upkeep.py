"""The servers look after their etcd: its space, its version, its keys and its addresses."""

import base64
import os
import re
import shutil
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from urllib.error import HTTPError

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.cluster.failover.network.test_rotation import done
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.network import Network
from tests.support.waiting import assert_soon, until

pytestmark = pytest.mark.needs("etcd")


def test_a_full_store_gets_room_again(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(store=None)
    for each in cluster.servers:
        each.module = ["tests.support.faults.small_quota"]
    cluster.start()
    last, server = cluster.etcd_leader(), cluster.servers[0]
    server.call("POST", "/v1/jobs", {"name": "loud", "executor": "external", "schedule": "@yearly"})

    def write(group: int) -> bool:
        run = {
            "group": group,
            "finished_at": format_rfc3339(group),
            "success": True,
            "output": os.urandom(125_000).hex(),
        }
        try:
            server.call("POST", "/v1/jobs/loud/executions", [run])
        except HTTPError as error:
            error.close()
            if error.code not in (503, 507):
                raise
            return False
        return True

    runs = 0
    while not any("etcd has free space again" in each.logged() for each in cluster.servers):
        assert runs < 200, "the store has taken more than its quota"
        until(partial(write, time.time_ns()), 120, "the store takes the write")
        runs += 1
    until(lambda: all("defragmented etcd" in each.logged() for each in cluster.servers), 100, "all are defragmented")
    times = {each: re.search(r"(\S+) INFO +defragmented", each.logged())[1] for each in cluster.servers}
    assert max(times, key=times.get) is last or cluster.etcd_leader() is not last
    assert_soon(lambda: all(len([*s.executions("job=loud")]) == runs for s in cluster.servers), 60, "all have all runs")


def install(program: Path, version: str, command: str = "etcd") -> None:
    """Install an etcd that claims this version, and runs this command."""
    script = f'[ "$1" != --version ] || exec echo "etcd Version: {version}"\nexec {shutil.which(command)}\n'
    (new := program.with_suffix(".new")).write_text(f"#!/bin/sh\n{script}")
    new.chmod(0o755)
    new.rename(program)


def restarted(cluster: Cluster, before: list[int]) -> None:
    until(lambda: {server.etcd_pid for server in cluster.servers}.isdisjoint(before), 100, "each etcd has restarted")
    cluster.wait_for_store()


def test_new_versions_and_keys_take_effect_while_jobs_run(make_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    old, new = (base64.b64encode(os.urandom(16)).decode() for _ in range(2))
    program = tmp_path / "etcd"
    program.symlink_to(shutil.which("etcd"))
    cluster = make_cluster(store=None, options=[f"--encrypt={old}", f"--etcd={program}"])
    cluster.start()
    cluster.add_jobs()
    since = int(time.time()) + 1
    version = cluster.any().call("GET", "/v1/store")["members"][0]["version"]
    first, second, _ = version.split(".")

    pids = [server.etcd_pid for server in cluster.servers]
    install(program, f"{first}.{int(second) + 2}.0")
    until(lambda: all("one minor version" in s.problems() for s in cluster.servers), 60, "all warn")
    assert [server.etcd_pid for server in cluster.servers] == pids
    install(program, f"{version}1")
    restarted(cluster, pids)

    pids = [server.etcd_pid for server in cluster.servers]
    for operation, key in (("install", new), ("use", new), ("remove", old)):
        until(lambda o=operation, key=key: done(cluster.any(), o, key), 60, f"all nodes {operation} the key")
    restarted(cluster, pids)
    s3 = cluster.servers[2]
    s3.call("POST", "/v1/nodes/s3/drain")  # an order that is on its way would be lost with the disk
    assert cluster.judge(since, time.time() + 2).missed == []
    s3.stop()
    s3.clean_up()
    shutil.rmtree(s3.data)
    s3.options = [option.replace(old, new) for option in s3.options]
    cluster.start()

    verdict = cluster.judge(since, int(time.time()))
    assert (verdict.missed, verdict.doubled) == ([], [])


def urls(server: ClusterNode) -> dict[str, str]:
    return {member["node"]: member["url"] for member in server.call("GET", "/v1/store")["members"]}


@pytest.fixture
def cluster(net: Network, make_cluster: Callable[..., Cluster]) -> Cluster:
    """Three running servers that use the same ports at different addresses."""
    cluster = make_cluster(store=None, network=net)
    for server in cluster.servers:
        server.etcd_port = None
        server.rpc_port, server.gossip_port = 6868, 8946
    cluster.start()
    return cluster


@pytest.mark.full
@pytest.mark.needs("ip")
def test_etcd_accepts_no_calls_for_the_previous_owner_of_its_address(net: Network, cluster: Cluster) -> None:
    s1, s2, _ = cluster.servers
    s1.call("PUT", "/v1/roles/kept", {"level": "viewer"})
    for server in cluster.servers:
        server.clean_up()
    s1.host, s2.host = net.move(s1.name, 12), net.move(s2.name, 11)
    log = s1.data / "etcd/etcd.log"
    log.write_text("")

    cluster.launch(s1)  # Its etcd calls that of s2 at the recorded address, and so reaches itself.
    outcome = until(lambda: re.search("bad certificate|failed to find remote peer", log.read_text()), 60, "etcd calls")
    assert outcome[0] == "bad certificate"

    cluster.start()
    expected = {server.name: f"https://{server.host}:7868" for server in cluster.servers}
    until(lambda: urls(s2) == expected, 60, "etcd knows the new addresses")
    assert all(server.call("GET", "/v1/roles/kept") for server in cluster.servers)


@pytest.mark.full
@pytest.mark.needs("ip")
def test_servers_come_back_at_other_addresses(net: Network, cluster: Cluster) -> None:
    s1, s2, s3 = cluster.servers
    s1.call("PUT", "/v1/roles/kept", {"level": "viewer"})

    for moves in ({s1: 100}, {s1: 12, s2: 13, s3: 100}):  # then each gets the address of another
        for server in moves:
            server.clean_up()
        for server, number in moves.items():
            server.host = net.move(server.name, number)
        cluster.start()
        expected = {server.name: f"https://{server.host}:7868" for server in cluster.servers}
        until(lambda expected=expected: urls(s2) == expected, 60, "etcd knows the new addresses")
        assert s3.call("GET", "/v1/roles/kept")

    def direct(server: ClusterNode) -> bool:
        try:
            environment = Path(f"/proc/{server.etcd_pid}/environ").read_bytes()
        except FileNotFoundError, ProcessLookupError:  # the agent is restarting its etcd
            return False
        return bool(environment) and b"HTTPS_PROXY=http" not in environment

    until(lambda: all(map(direct, cluster.servers)), 100, "no etcd needs its agent to reach the others")
    cluster.wait_for_store()
