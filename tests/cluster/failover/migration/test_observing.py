"""The leader watches old schedulers through the nodes, and any server can make it look."""

from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any

import pytest

from dkronpy.client import Client
from tests.support.agents.cluster import Cluster
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


@pytest.fixture
def old(tmp_path: Path) -> Generator[Agent]:
    """Another cluster, from which jobs move."""
    agent = Agent(tmp_path / "old")
    try:
        yield agent.start()
    finally:
        agent.clean_up()


@pytest.mark.full
def test_old_schedulers_are_watched_by_each_leader(make_cluster: Callable[..., Cluster], old: Agent) -> None:
    cluster = make_cluster(servers=3, agents=1)
    cluster.agents[0].options.append("--allow-executors=http")
    cluster.start()
    job = old.job("tick", "true", schedule="* * * * * *", tags={"server": "true:1"})
    shadow = {key: job[key] for key in ("schedule", "executor", "executor_config", "tags")} | {"shadow": True}
    counterpart = {"scheduler": "dkron", "name": "tick", "place": f"http://{HOST}:{old.port}"}
    leader, follower = cluster.leader_and_follower()
    with Client(f"http://{HOST}:{follower.port}") as client:
        for name, nodes in (("tick", []), ("limited", ["a1"]), ("away", ["a2"])):
            follower.call("POST", "/v1/jobs", shadow | {"name": name})
            client.set_counterpart(name, counterpart | {"nodes": nodes})

        def compared(name: str) -> Any:
            until(lambda: client.refresh_comparisons() == "", 120, "the leader has looked")
            return client.comparison(name)

        assert "a2 is not connected" in compared("away")["summary"]
        until(lambda: "allow-executors does not have shell" in compared("limited")["summary"], 120, "a1 refuses")
        both = until(lambda: compared("tick")["counts"]["both"], 120, "both sides have had a fire")
        leader.kill()
        until(lambda: compared("tick")["counts"]["both"] > both, 120, "the next leader goes on")
