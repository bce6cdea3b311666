"""The leader is killed and paused on every shared store except the one used by the other failover tests."""

import random
from collections.abc import Callable

import pytest

from tests.cluster.failover.conftest import REPEATS, TAGS
from tests.cluster.failover.judging import judge_fault, kill_leader, pause_leader
from tests.conftest import sample
from tests.support.agents.cluster import Cluster, Verdict
from tests.support.storage.stores import SERVERS

pytestmark = pytest.mark.needs("etcd")

JOBS = {"dynamodb": 2}
"""Stores that get fewer than ten jobs. On a busy machine DynamoDB Local can't keep up with ten, and the backlog
grows until fires leave their catch-up window."""
LONGEST = {"dynamodb": 2.5}
"""The longest silence (s) that is allowed, where it is not 1.5."""


def kill_then_pause_leader(cluster: Cluster, rng: random.Random) -> None:
    kill_leader(cluster, rng)
    cluster.start()
    pause_leader(cluster, rng)


@pytest.mark.parametrize("seed", REPEATS)
@pytest.mark.parametrize("name", sample([name for name in SERVERS if name != "etcd"], "redis"))
def test_no_run_is_missed_or_doubled(
    make_cluster: Callable[..., Cluster], table: dict[str, list[Verdict]], name: str, seed: int
) -> None:
    cluster = make_cluster(store=SERVERS[name])
    cluster.start()
    jobs = JOBS.get(name, 10)
    cluster.add_jobs(jobs, tags=TAGS)
    fault = f"leader killed, another stopped; {name}"
    verdict = judge_fault(cluster, kill_then_pause_leader, fault, seed, jobs)
    table.setdefault(fault, []).append(verdict)
    assert verdict.silent_at_most(LONGEST.get(name, 1.5))
