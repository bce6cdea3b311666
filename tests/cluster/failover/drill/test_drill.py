"""`dkron drill` on a real cluster."""

import json
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from urllib.error import HTTPError

import pytest

from dkronpy.cli.main import main
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


def drill(through: ClusterNode, *arguments: str) -> int:
    """Run the command as soon as the cluster is fit for it."""

    def fit() -> bool:
        try:
            return bool(through.call("POST", "/v1/drill", {"fault": "kill", "dry_run": True}))
        except HTTPError as error:
            error.close()
            return False

    until(fit, 120, "the cluster is fit for a drill")
    return main(["drill", *arguments, "--yes", "--format=json", f"--api=http://{through.host}:{through.port}"])


def test_a_killed_leader_comes_back_and_reports_its_own_drill(
    make_cluster: Callable[..., Cluster], capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = make_cluster(fork=False)  # a fork has no command line with which it could be started again
    cluster.start()
    cluster.add_jobs(1)
    leader = cluster.wait_for_leader()
    command = Path(f"/proc/{leader.pid}/cmdline").read_bytes()
    try:
        code = drill(leader, "kill")
        result = json.loads(capsys.readouterr().out)
        assert (code, result["missed"], result["twice"]) == (0, [], [])
        assert (result["node"], leader.wait(1)) == (leader.name, -signal.SIGKILL)
        assert result["leader_changes"] >= 1
        assert (result["jobs"], result["witnessed"] > 0) == (2, True)
        assert Path(f"/proc/{result['pid']}/cmdline").read_bytes() == command
        assert leader.logged().count(" serves http://") == 2
        assert [job["name"] for job in leader.call("GET", "/v1/jobs")] == ["job0"]
        assert [act["name"] for act in leader.call("GET", "/v1/activity?action=drilled")] == [leader.name]
    finally:
        if not leader.alive:
            with suppress(ProcessLookupError):
                os.kill(int((leader.folder / "data" / "lock").read_text().split()[1]), signal.SIGKILL)


@pytest.mark.full
def test_a_leader_is_frozen_through_another_server(
    make_cluster: Callable[..., Cluster], capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = make_cluster()
    cluster.start()
    leader = cluster.wait_for_leader()
    code = drill(cluster.follower(), "freeze", "--for=8s")
    result = json.loads(capsys.readouterr().out)
    assert (code, result["node"], result["pid"]) == (0, leader.name, leader.pid)
    assert result["leader_changes"] >= 1
    assert result["back_seconds"] >= 8
