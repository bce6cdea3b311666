"""Every failure is visible: server tasks that end, an unavailable store, and failed runs."""

import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from dkronpy.api.auth.oidc.routes import SIGN_IN_PATHS
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.operations import specification
from tests.support.storage.databases import Postgres
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")

NEEDS_THE_STORE = {"/health", "/v1/leader", "/v1/isleader", "/v1/jobs/{job}/explain", "/v1/jobs/{job}/changes"}
"""Routes that answer otherwise while the store is away: what they tell is not in a server's copy."""


def get(node: ClusterNode, path: str) -> tuple[int, str | None, bytes]:
    """Return the status, X-Stale-Since and the body."""
    try:
        with urllib.request.urlopen(f"http://{node.host}:{node.port}{path}", timeout=60) as answer:
            return answer.status, answer.headers["X-Stale-Since"], answer.read()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.headers["X-Stale-Since"], error.read()


def test_scheduling_survives_a_library_cancelling_a_server_task(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(servers=2)
    for server in cluster.servers:
        server.module = ["tests.support.faults.cancelled", str(cluster.folder / f"cancel-{server.name}")]
    cluster.start()
    cluster.add_jobs()
    begin = int(time.time()) + 1

    def strike(call: str) -> ClusterNode:
        leader = cluster.wait_for_leader()
        (cluster.folder / f"cancel-{leader.name}").write_text(call)
        return leader

    given_up = strike("lease")
    until(lambda: "stepping down: " in given_up.logged(), 60, "the leader steps down")
    time.sleep(1)
    ended = strike("watch")
    assert ended.wait(60) == 1
    assert "Mirror.run was cancelled unexpectedly" in (ended.folder / "log").read_text()
    cluster.start()  # as a supervisor does
    verdict = cluster.judge(begin, int(time.time()))
    assert verdict.missed == verdict.doubled == []


def test_a_leader_that_holds_all_fires_back_stays_healthy(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(servers=1)
    [server] = cluster.servers
    server.module = ["tests.support.faults.few_runs"]
    cluster.start()
    job = {"name": "hangs", "schedule": "@every 1s", "executor": "shell", "executor_config": {"command": "sleep 300"}}
    server.call("POST", "/v1/jobs", job | {"catchup": {"window": 15}})

    def has_missed() -> bool:
        assert b"none has been decided" not in get(server, "/health")[2]
        return any(execution["state"] == "missed" for execution in server.executions(""))

    until(has_missed, 60, "a fire that was held back is recorded as missed")
    assert get(server, "/health")[0] == 200


def test_reads_are_answered_while_the_store_is_down(make_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    (folder := tmp_path / "database").mkdir()
    with Postgres(folder) as database:
        cluster = make_cluster(servers=1, options=[f"--history={database.dsn('public')}"])
        cluster.start()
        read_without_store(cluster)


def read_without_store(cluster: Cluster) -> None:
    [server] = cluster.servers
    shell: dict[str, Any] = {"executor": "shell", "schedule": "@every 1000h"}
    server.call("POST", "/v1/jobs", {"name": "bad", "executor_config": {"shell": "true", "command": "exit 3"}, **shell})
    server.call("POST", "/v1/jobs/bad/run")
    ended = until(lambda: [e["id"] for e in server.executions("") if e["state"] == "failed"], 60, "a run has failed")
    told = until(
        lambda: [line for line in server.logged().splitlines() if "job=bad" in line], 60, "the failed run is logged"
    )
    assert "an execution failed on s1 after " in told[0]
    assert ", exit code 3 job=bad execution=" in told[0]

    spec = specification()["paths"]
    paths = (
        {path for path, item in spec.items() if "get" in item and "event" not in path} - NEEDS_THE_STORE - SIGN_IN_PATHS
    )

    def answers() -> dict[str, tuple[int, bool]]:
        found: dict[str, tuple[int, bool]] = {}
        for path in paths:
            status, stale, _ = get(server, path.replace("{job}", "bad").replace("{execution}", ended[-1]))
            found[path] = status, stale is not None
        return found

    before = answers()
    assert {status for status, _ in before.values()} <= {200, 404, 409}
    assert get(server, "/health")[0] == 200
    cluster.store.kill()
    until(lambda: get(server, "/health")[0] == 503, 120, "the server reports that it is unhealthy")
    assert b'"issues":[' in get(server, "/health")[2]
    until(lambda: get(server, "/readiness")[1], 60, "the server reports the age of its data")
    assert answers() == {path: (status, True) for path, (status, _) in before.items()}
    cluster.store.start()
    until(lambda: get(server, "/health")[:2] == (200, None), 120, "the server is healthy again")
