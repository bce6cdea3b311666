"""A server in use grows into a cluster. Servers that can't join say why, and the first one goes on."""

import base64
import os
import socket
import time
from collections.abc import Callable

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.conftest import FULL
from tests.support.agents.cluster import Cluster, ClusterNode, Verdict
from tests.support.machine import measured
from tests.support.mentions import Mentions
from tests.support.outside.receiver import receiver
from tests.support.processes import HOST, SECOND
from tests.support.waiting import assert_soon, until

pytestmark = pytest.mark.needs("etcd")

RUNS = 5000 if FULL else 300
OUTPUT = "x" * 100_000
"""More than a history in the store keeps."""


@pytest.fixture
def first(make_cluster: Callable[..., Cluster]) -> Cluster:
    """Return three servers without `bootstrap-expect`, of which the first runs ten jobs."""
    cluster = make_cluster(store=None)
    for server in cluster.servers:
        server.options.clear()
    cluster.servers[0].start([])
    cluster.wait_for_leader()
    cluster.add_jobs()
    return cluster


def fill(server: ClusterNode, hook: str) -> None:
    server.call("PUT", "/v1/channels/ops", {"webhook": hook})
    server.call("PUT", "/v1/secrets/db", {"value": "swordfish"})
    server.call("PUT", "/v1/roles/team", {"level": "viewer"})
    command = {"command": "test $PASSWORD = swordfish", "shell": "true", "env": {"PASSWORD": {"secret": "db"}}}
    job = {"schedule": "@manually", "tags": {"server": "true"}, "executor": "shell", "executor_config": command}
    server.call("POST", "/v1/jobs", {"name": "old", "retention": {"count": 10_000}, **job})
    server.call("POST", "/v1/jobs/old/run", {"at": "2099-01-01T00:00:00Z"})
    groups = [time.time_ns() - (RUNS - number) * SECOND for number in range(RUNS)]
    runs = [
        {"group": group, "finished_at": format_rfc3339(group), "success": True, "output": "done"} for group in groups
    ]
    runs[0]["output"] = OUTPUT
    for start in range(0, RUNS, 1000):
        server.call("POST", "/v1/jobs/old/executions?count", runs[start : start + 1000])
    assert_soon(lambda: server.call("GET", "/v1/jobs/old")["success_count"] == RUNS, 60, "the runs are counted")


def content(server: ClusterNode) -> dict[str, object]:
    runs = list(server.executions("job=old"))
    paths = ["channels", "secrets", "roles", "triggers", "jobs/old", f"jobs/old/executions/{runs[-1]['id']}"]
    return {"runs": runs} | {path: server.call("GET", f"/v1/{path}") for path in paths}


def test_a_server_in_use_grows_and_then_survives_the_loss_of_each_machine(
    first: Cluster, table: dict[str, list[Verdict]]
) -> None:
    s1, s2, s3 = first.servers
    with receiver() as hook:
        fill(s1, hook.url)
        before = content(s1)
        assert len(before["runs"]) == RUNS
        assert OUTPUT in str(before)
        with measured() as machine:
            since = int(time.time()) + 1
            assert_soon(lambda: any(first.lines(since, since + 1)), 60, "jobs run")
            for server in (s2, s3):
                server.start([s1.gossip_addr])
            first.start()
            verdict = first.judge(since, int(time.time()) + 1)
        table.setdefault("own store: one server grows to three", []).append(verdict)
        assert (verdict.missed, verdict.doubled) == ([], [])
        assert verdict.silence <= machine.allowed(2.0)
        assert s1.logged().count("leading: ") == 1, "with many jobs, a new term would hold up the runs"
        assert "loading everything" not in s1.logged()
        assert [content(server) for server in first.servers] == [before] * 3
        s3.call("POST", "/v1/channels/ops/test")
        assert hook.requests

    for server in first.servers:
        time.sleep(1.5 - time.time() % 1)  # between two fires: what a lost machine was running is lost
        server.clean_up()
        down = time.time()
        assert_soon(lambda down=down: any(first.lines(down + 1, down + 100)), 60, f"jobs run without {server.name}")
        first.start()
    end = int(time.time())
    verdict = first.judge(since, end)
    assert (verdict.missed, verdict.doubled) == ([], [])
    assert first.disagreements(since, end) == []
    span = f"until={format_rfc3339(end * SECOND)}"
    assert_soon(
        lambda: [*s1.executions(span)] == [*s2.executions(span)] == [*s3.executions(span)], 60, "all histories agree"
    )

    s2.call("POST", "/v1/jobs/old")
    assert_soon(lambda: s3.call("GET", "/v1/jobs/old")["success_count"] > RUNS, 60, "a run has got the secret")


def test_servers_that_cannot_join_end_with_the_reason(first: Cluster) -> None:
    s1, s2, s3 = first.servers
    since = int(time.time()) + 1

    def reason(server: ClusterNode, *options: str) -> str:
        server.options = [*options]
        server.start([s1.gossip_addr])
        assert server.wait(90) == 1
        assert "Traceback" not in server.logged()
        return server.logged().splitlines()[-1]

    assert "apt install etcd-server" in reason(s2, "--etcd=no-such-etcd")
    assert reason(s2, "--keyspace=other") == Mentions("is other … s1 is dkron … --keyspace")
    assert reason(s2, "--history=store") == Mentions("is store … s1 is sqlite … --history")
    assert "check the address and --encrypt" in reason(s2, f"--encrypt={base64.b64encode(os.urandom(16)).decode()}")
    with socket.create_server((HOST, s2.etcd_port)):
        assert "choose another port with --etcd-port" in reason(s2)
    with socket.create_server((HOST, s1.etcd_port)):
        assert reason(s2) == Mentions("s1 can't share … etcd can't listen")

    s3.start([])
    until(s3.leads, 60, "s3 leads a cluster of its own")
    s3.call("PUT", "/v1/roles/mine", {"level": "viewer"})
    s3.stop()
    assert reason(s3) == Mentions("s1 is … can't be merged … --data-dir")

    assert s1.store_members() == {}
    verdict = first.judge(since, int(time.time()))
    assert (verdict.missed, verdict.doubled) == ([], [])


@pytest.mark.full
def test_an_unused_server_joins_later_and_either_of_two_can_stop(first: Cluster) -> None:
    s1, s2, _ = first.servers
    del first.servers[2]
    s2.start([])
    until(s2.leads, 60, "s2 leads a cluster of its own")
    s2.stop()
    since = int(time.time()) + 1
    first.start()
    assert "add a third one" in s1.problems()
    for stopping, staying in ((s1, s2), (s2, s1)):
        stopping.stop()
        first.wait_for_store([staying])
        down = time.time()
        assert_soon(lambda down=down: any(first.lines(down + 1, down + 100)), 60, f"jobs run without {stopping.name}")
        first.start()
    verdict = first.judge(since, int(time.time()))
    assert (verdict.missed, verdict.doubled) == ([], [])


@pytest.mark.parametrize("used", [True, False])
def test_the_first_server_is_lost_before_it_has_given_a_seat(make_cluster, used) -> None:
    """The second one has given up its own, unused store by then. It makes another only if nobody misses the first."""
    s1, s2 = make_cluster(store=None, servers=2).servers
    hanging = s1.folder / "etcd"
    hanging.write_text('#!/bin/sh\n[ "$1" = --version ] && exec etcd --version\nexec sleep 120\n')
    hanging.chmod(0o755)
    s1.options, s2.options = [f"--etcd={hanging}"], []
    for server in (s1, s2):
        server.start([])
        until(server.leads, 60, f"{server.name} leads a cluster of its own")
    if used:
        s1.call("PUT", "/v1/roles/mine", {"level": "viewer"})
    s2.stop()
    s2.start([s1.gossip_addr])
    until(lambda: "another server asks to join" in s1.logged(), 60, "s2 asks for a seat")
    s1.clean_up()
    if used:
        assert_soon(lambda: "its store answers" in s2.problems(), 60, "s2 waits")
    else:
        assert_soon(s2.leads, 60, "s2 leads again")
