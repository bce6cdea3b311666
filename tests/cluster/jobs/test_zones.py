"""Servers whose hosts have different time zones."""

from collections.abc import Generator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.features.removable import uses_deleted_feature
from tests.support.waiting import until

JOB = {"executor": "shell", "executor_config": {"command": "true"}, "tags": {"server": "true:1"}}


@pytest.fixture
def pair(tmp_path: Path) -> Generator[Cluster]:
    cluster = Cluster(tmp_path, servers=2)
    yield cluster
    cluster.clean_up()


def noon(server: ClusterNode) -> str:
    """Return the next fire's time of day in UTC."""
    return server.call("GET", "/v1/jobs/noon")["next"][11:16]


@pytest.mark.needs("etcd")
def test_jobs_keep_their_times_until_somebody_changes_the_zone(pair: Cluster) -> None:
    zones = {"s1": "Asia/Tokyo", "s2": "Asia/Dubai"}
    for server in pair.servers:
        server.environment = {"TZ": zones[server.name]}
    pair.start()
    first, second = pair.leader_and_follower()
    first.call("POST", "/v1/jobs", {**JOB, "name": "noon", "schedule": "0 12 1 1 *"})
    for server in pair.servers:
        warning = f"{second.name} has the zone {zones[second.name]}"
        until(lambda server=server, warning=warning: warning in server.dkron("status"), 20, "status warns")
    before = noon(first)

    first.stop()
    until(second.leads, 60, "the other server leads")
    assert noon(second) == before

    # These hours are now in UTC, and neither in Tokyo nor in Dubai.
    hour = datetime.now(UTC).hour
    schedule = f"* * {hour},{(hour + 1) % 24} * * *"
    created = second.call("POST", "/v1/jobs", {**JOB, "name": "now", "schedule": schedule})
    until(lambda: (datetime.now(UTC) - datetime.fromisoformat(created["updated_at"])).seconds >= 2, 10, "time passes")
    second.dkron("settings", "set", "--timezone", "UTC")
    changed = datetime.fromisoformat(second.call("GET", "/v1/settings")["updated_at"])

    runs = until(lambda: second.call("GET", "/v1/jobs/now/executions"), 30, "the job runs")
    assert min(run["group"] for run in runs) == changed.timestamp() * 10**9
    assert noon(second) == "12:00"
    if not uses_deleted_feature("dkron replay"):
        assert "none of them differently" in until(
            lambda: "proves nothing" not in (said := second.dkron("replay", "--from=1h")) and said, 30, "a replay"
        )
