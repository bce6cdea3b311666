"""`docker-compose.yml` builds the image and starts a cluster, as `docs/guides/docker.md` says. Add `-s` to see how."""

# ruff: noqa: T201

import json
import os
import time
from collections import Counter
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from dkronpy.core.model.runs.execution import ExecutionState
from tests.support.compose import Compose
from tests.support.waiting import assert_soon, until

pytestmark = [
    pytest.mark.full,
    pytest.mark.needs("dockerd", "docker-compose", "curl", "base-image.tar", "ip"),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can start an engine"),
]

PORTS = {"server-1": 8080, "server-2": 8081, "server-3": 8082}
AGENTS = ("agent-1", "agent-2")
LEDGER = "/var/lib/dkron/ledger"
JOB = {
    "name": "tick",
    "schedule": "* * * * * *",
    "tags": {"role": "worker:1"},
    "catchup": {"window": "1h"},
    "executor": "shell",
    "executor_config": {"shell": "true", "command": f"echo $DKRON_FIRE_TIME >>{LEDGER}"},
}


def to_seconds(text: str) -> int:
    return int(datetime.fromisoformat(text).timestamp())


class Deployment:
    """The running cluster, as its user sees it."""

    def __init__(self, compose: Compose) -> None:
        self._compose = compose
        tokens = compose.run("exec", "server-1", "cat", "/cluster/tokens")
        (self._token,) = (line.split()[1] for line in tokens.splitlines() if line.startswith("write "))

    def call(self, path: str, *options: str) -> Any:
        """Return the response of the first server that has one, or None."""
        header = f"Authorization: Bearer {self._token}"
        urls = (f"http://127.0.0.1:{port}/v1/{path}" for port in PORTS.values())
        return next(filter(None, (self._compose.curl(url, "--header", header, *options) for url in urls)), None)

    def wait_for_all_nodes(self) -> None:
        def are_alive() -> bool:
            return {one["Name"] for one in self.call("members") or () if one["Status"] == 1} == {*PORTS, *AGENTS}

        def keep_the_store() -> bool:
            members = (self.call("store") or {}).get("members", ())
            return {one["node"] for one in members if one["state"] in ("leader", "follower")} == {*PORTS}

        until(are_alive, 180, "all nodes are alive")
        until(keep_the_store, 180, "all servers keep the store")

    def leader(self) -> str:
        return until(lambda: self.call("leader"), 120, "there is a leader")["Name"]

    def history(self) -> list[tuple[int, str]]:
        """Return the fire and the state of each execution."""
        executions = self.call("jobs/tick/executions?limit=1000&skipped=true&output_size_limit=0") or ()
        return sorted((one["group"] // 10**9, one["state"]) for one in executions)

    def wait_for_a_later_run(self) -> int:
        """Wait until a fire that is still ahead has succeeded, and return it."""
        now = time.time()

        def find() -> int | None:
            return next((fire for fire, state in self.history() if fire > now and state == "success"), None)

        return until(find, 180, "a later run has succeeded")

    def ledger(self) -> list[int]:
        """Return the fires that the agents have run."""
        read = f"touch {LEDGER}; cat {LEDGER}"
        return [
            to_seconds(line) for name in AGENTS for line in self._compose.run("exec", name, "sh", "-c", read).split()
        ]


@pytest.fixture
def compose(tmp_path: Path) -> Iterator[Compose]:
    with Compose(tmp_path) as engine:
        try:
            yield engine
        finally:
            (tmp_path / "containers.log").write_text(engine.run("logs", "--timestamps"))
            engine.run("down", "--timeout=0")  # or the containers' cgroups would stay


@pytest.mark.timeout(1800)
def test_each_fire_runs_once_through_a_failover_and_a_restart(compose: Compose) -> None:
    compose.run("build", "server-1")  # All services have this image, and without BuildKit each would build it again.
    compose.run("up", "--detach")
    cluster = Deployment(compose)
    cluster.wait_for_all_nodes()
    print(f"\nbuilt and started; {cluster.leader()} leads")

    job = cluster.call("jobs", "--header", "Content-Type: application/json", "--data", json.dumps(JOB))
    assert job is not None, "no server has accepted the job"
    first = to_seconds(job["created_at"]) + 1
    cluster.wait_for_a_later_run()

    killed = cluster.leader()
    compose.run("kill", killed)
    cluster.wait_for_a_later_run()
    successor = cluster.leader()
    assert successor != killed
    print(f"killed {killed}; {successor} leads")

    compose.run("down")
    down_at = time.monotonic()
    assert not compose.containers()
    compose.run("up", "--detach")
    cluster.wait_for_all_nodes()
    print(f"down, and up again after {time.monotonic() - down_at:.0f} s; {cluster.leader()} leads")

    due = range(first, cluster.wait_for_a_later_run() + 1)

    def have_ended() -> bool:
        return {fire for fire, state in cluster.history() if ExecutionState(state).is_final} >= {*due}

    assert_soon(have_ended, 180, "each fire has a result")
    ledger = Counter(cluster.ledger())
    lost, doubled = [fire for fire in due if not ledger[fire]], [fire for fire, runs in ledger.items() if runs > 1]
    print(f"{len(due)} fires, {len(lost)} lost, {len(doubled)} doubled")
    assert (lost, doubled) == ([], [])
    assert [one for one in cluster.history() if one[0] in due] == [(fire, "success") for fire in due]

    def are_healthy() -> bool:
        return compose.run("ps", "--format={{.Health}}").split() == ["healthy"] * len([*PORTS, *AGENTS])

    until(are_healthy, 120, "the image's health check passes in each container")
