"""Faults while jobs call a URL 500 times a second, or 40 times without `--full`: the receiver gets each call once.

The jobs fire each second of a fixed period, so the number of calls that are due doesn't come from the cluster."""

import random
import time
from collections import Counter
from collections.abc import Callable

import pytest

from tests.cluster.failover.conftest import TAGS
from tests.cluster.failover.judging import AFTER, BEFORE, Fault, kill_leader, pause_leader
from tests.cluster.failover.own_store.test_faults import machine_killed
from tests.cluster.failover.test_faults import all_killed, etcd_killed, rolling_restart, stop_leader
from tests.conftest import FULL, sample
from tests.support.agents.cluster import LATEST, Cluster, Verdict
from tests.support.callbacks import (
    Call,
    assert_called_or_missed,
    callback_job,
    create_for_period,
    have_all_outcomes,
    longest_silence,
    receiving,
)
from tests.support.machine import measured
from tests.support.storage.etcd import Etcd
from tests.support.waiting import until

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.timeout(400)]

JOBS = 500 if FULL else 40
SECONDS = 20 if FULL else 8

FAULTS: dict[str, tuple[Fault, type[Etcd] | None]] = {
    "kill -9 of the leader": (kill_leader, Etcd),
    "SIGSTOP of the leader": (pause_leader, Etcd),
    "TERM of the leader": (stop_leader, Etcd),
    "kill -9 of all servers": (all_killed, Etcd),
    "etcd killed": (etcd_killed, Etcd),
    "rolling restart": (rolling_restart, Etcd),
    "leader and own etcd killed": (machine_killed, None),
}
"""Each with the outside store, or None if the servers keep their own."""


def add_jobs(cluster: Cluster, url: str, fires: range, count: int = JOBS, **fields: object) -> Counter[str]:
    jobs = [callback_job(f"job{n}", "* * * * * *", url) | {"tags": TAGS[n % len(TAGS)]} | fields for n in range(count)]
    return create_for_period(lambda job: cluster.any().call("POST", "/v1/jobs", job), jobs, fires)


def outcomes(cluster: Cluster) -> Counter[tuple[str, str]]:
    """Count the executions in the history by job and state."""
    return Counter((execution["job_name"], execution["state"]) for execution in cluster.any().executions(""))


@pytest.mark.parametrize("name", sample(FAULTS, "leader and own etcd killed"))
def test_each_call_arrives_once(
    make_cluster: Callable[..., Cluster], table: dict[str, list[Verdict]], name: str
) -> None:
    fault, store = FAULTS[name]
    rng = random.Random(name)
    cluster = make_cluster(agents=1, store=store)
    cluster.start()
    calls: list[Call] = []
    with receiving(calls.append) as url, measured() as machine:
        first = int(time.time()) + 4 + JOBS // 100
        due = add_jobs(cluster, url, range(first, first + SECONDS))
        time.sleep(max(first + BEFORE + rng.random() - time.time(), 0))
        fault(cluster, rng)
        cluster.start()
        until(lambda: len(calls) >= due.total(), SECONDS + LATEST, "all calls have arrived")
        successes = Counter({(job, "success"): count for job, count in due.items()})
        until(lambda: outcomes(cluster) == successes, LATEST, "the history has one success for each fire")
        time.sleep(AFTER)  # A call that is sent twice would arrive late.

    keys = Counter((call.job, call.header("webhook-id")) for call in calls)
    per_job = Counter(job for job, _ in keys)
    missed = [(job, due[job] - per_job[job]) for job in due | per_job if per_job[job] != due[job]]
    doubled = [(job, count) for (job, _), count in keys.items() if count > 1]
    table[f"{JOBS} calls/s, {name}"] = [Verdict(missed, doubled, len(calls), longest_silence(calls), machine)]
    assert (missed, doubled) == ([], [])


@pytest.mark.full
def test_each_fire_is_called_or_missed_when_the_leader_dies_during_an_overload(
    make_cluster: Callable[..., Cluster],
) -> None:
    jobs, seconds = 2500, 60
    cluster = make_cluster(agents=1, store=None)
    cluster.start()
    calls: list[Call] = []
    with receiving(calls.append) as url:
        first = int(time.time()) + jobs // 50
        due = add_jobs(cluster, url, range(first, first + seconds), jobs, catchup={"window": "15s"})
        time.sleep(max(first + seconds / 2 - time.time(), 0))
        machine_killed(cluster, random.Random(1))
        cluster.start()
        time.sleep(max(first + seconds - time.time(), 0))
        until(lambda: have_all_outcomes(cluster.any().call("GET", "/v1/jobs"), due), 120, "each fire has an outcome")
    assert_called_or_missed(cluster.any().call("GET", "/v1/jobs"), calls, due)
