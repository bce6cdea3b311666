"""`dkron replay` finds no differences in the history of a cluster whose leader was killed."""

import json

import pytest

from tests.support.agents.cluster import Cluster
from tests.support.waiting import assert_soon

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.full]


def test_a_failover_is_no_difference(cluster: Cluster) -> None:
    config = {"shell": "true", "command": "sleep 2.5; false"}
    for policy in ("forbid", "queue_one", "replace"):
        job = {"name": policy, "schedule": "@every 2s", "concurrency": policy, "retries": 1, "executor": "shell"}
        cluster.any().call("POST", "/v1/jobs", job | {"executor_config": config})

    def fires() -> int:
        return sum(1 for _ in cluster.any().executions("job=job0"))

    def let_ten_fires_pass() -> None:
        before = fires()
        assert_soon(lambda: fires() >= before + 10, 120, "the jobs go on")

    let_ten_fires_pass()
    cluster.wait_for_leader().kill()
    cluster.wait_for_leader()
    let_ten_fires_pass()
    result = json.loads(cluster.follower().dkron("replay", "--from=1h", "--format=json"))
    assert result["differences"] == []
    assert result["checked"] > 150
