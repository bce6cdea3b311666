"""Measures how many runs per second servers, etcd and agents can decide, start and record.

    python bench/cluster_bench.py [--agents 4] [--jobs 100] [--seconds 15] [--sweep]
    python bench/cluster_bench.py --servers 3 --agents 0 --jobs 500 --stores own etcd

Every job runs `true` each second on one of the agents, or on a server if there are none. With --sweep, the number of
jobs grows until the runs pile up. Every fire must have its record on every server. An outside etcd has as many members
as there are servers, and keeps the history, too.
"""

from __future__ import annotations

import argparse
import math
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from typing import Any

from agent import cpu_seconds
from cluster import STORES, RawLimits, etcd_pids, limit_time, prepared, raw_limits, runner_pids, wait_until_healthy

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.processes import SECOND
from tests.support.storage.etcd import Etcd

KEPT_UP = 2.0
"""Unless runs pile up, they are recorded within this many seconds of their fire."""
PATIENCE = 30
"""Seconds to wait for the records of the last fires."""


def create(running: Cluster, first: int, last: int) -> None:
    def post(index: int) -> None:
        job = {
            "name": f"job-{index}",
            "schedule": "* * * * * *",
            "tags": {"server": "false:1" if running.agents else "true:1"},
            "executor": "shell",
            "executor_config": {"command": "true"},
        }
        running.servers[0].call("POST", "/v1/jobs", job)

    with ThreadPoolExecutor(16) as pool:  # the first jobs already keep the server busy
        list(pool.map(post, range(first, last)))


def recorded(server: ClusterNode, since: int, until: int) -> list[Any]:
    """Return all executions whose fire is in [since, until), in seconds."""
    return list(server.executions(f"since={format_rfc3339(since * SECOND)}&until={format_rfc3339(until * SECOND - 1)}"))


def lag_of(server: ClusterNode, jobs: int, last: int) -> float:
    """Return how many seconds after `last` the server has the results of that second's fires; infinity if it takes too
    long."""
    while time.time() < last + PATIENCE:
        time.sleep(max(0.2, (time.time() - last) / 5))  # asking costs what is measured
        try:
            over = recorded(server, last, last + 1)
        except OSError as error:  # it may be overloaded
            print(f"  {server.name}: {error}")
            continue
        if len(over) == jobs and all(ExecutionState(execution["state"]).is_final for execution in over):
            return time.time() - last
    return math.inf


def processor_time(leader: ClusterNode, running: Cluster, etcds: list[int], runners: list[int]) -> dict[str, float]:
    """Return the processor time in seconds that each kind of process has used."""
    kinds = {
        "leader": [leader.pid],
        "other servers": [server.pid for server in running.servers if server is not leader],
        "etcd": etcds,
        "agents": [agent.pid for agent in running.agents],
        "runners": runners,
    }
    used = {kind: sum(map(cpu_seconds, pids)) for kind, pids in kinds.items() if pids}
    return used | {"jobs": sum(cpu_seconds(pid, of_children=True) for pid in runners)}


def measure(
    running: Cluster, outside: Sequence[Etcd], jobs: int, seconds: int, limits: RawLimits
) -> tuple[float, bool]:
    """Print the figures for the fires of some seconds. Return how many seconds after the last one every server has its
    results, and whether all runs are recorded as a success."""
    leader = running.wait_for_leader()
    measured = leader, running, etcd_pids(running, outside), runner_pids(running)
    since = int(time.time()) + 1
    last = since + seconds - 1
    time.sleep(max(since - time.time(), 0))
    before = processor_time(*measured)
    time.sleep(max(last - time.time(), 0))
    after = processor_time(*measured)
    with ThreadPoolExecutor() as pool:
        lag = max(pool.map(lambda server: lag_of(server, jobs, last), running.servers))

    own = recorded(leader, since, last + 1)
    earlier = recorded(leader, since - PATIENCE, since) if lag > KEPT_UP else []  # which may have started as late
    starts = [parse_rfc3339(run["started_at"]) / SECOND for run in [*earlier, *own] if run["started_at"]]
    started = sum(since <= start < last for start in starts)
    rate = started / (seconds - 1)
    print(f"  offered {jobs} runs/s, reached {rate:.0f} ({rate / limits.spawns:.2f} of bare)")
    used = {kind: (after[kind] - before[kind]) / max(started, 1) * 1e6 for kind in before}
    parts = ", ".join(f"{kind} {time:.0f}" for kind, time in used.items())
    print(f"  processor time for each run: {sum(used.values()):.0f} µs ({parts})", flush=True)
    if not leader.leads():
        print("  the leader has changed meanwhile")

    lacking: list[str] = []
    for server in running.servers:
        runs = own if server is leader else recorded(server, since, last + 1)
        if (states := Counter(run["state"] for run in runs)) != {"success": jobs * seconds}:
            lacking.append(f"{server.name} has {dict(states)}")
    outcome = f"NOT all recorded as a success ({'; '.join(lacking)})" if lacking else "all recorded on every server"
    when = f"{lag:.2f} s" if lag < math.inf else f"more than {PATIENCE} s"
    print(f"  {jobs * seconds} runs: {outcome}, {when} after the last fire", flush=True)
    return lag, not lacking


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--servers", type=int, default=1)
    options.add_argument("--stores", nargs="+", choices=STORES, default=["etcd"])
    options.add_argument("--agents", type=int, default=4)
    options.add_argument("--jobs", type=int, default=100)
    options.add_argument("--seconds", type=int, default=15)
    options.add_argument("--sweep", action="store_true")
    options.add_argument("--limit", type=int, default=235, help="seconds after which the program gives up")
    given = options.parse_args()
    if given.seconds < 2:
        options.error("--seconds must be 2 or more")
    if "own" in given.stores and given.servers < 2:
        options.error("--stores own needs several servers: add --servers 3, or use fires_bench.py")
    limit_time(given.limit)
    limits = raw_limits()
    print(limits, flush=True)
    failed = False
    for store in given.stores:
        print(f"servers: {given.servers}, on {STORES[store]}; agents: {given.agents}", flush=True)
        with prepared(store, servers=given.servers, agents=given.agents, members=given.servers) as (running, outside):
            running.start()
            wait_until_healthy(running, outside)
            for jobs in count(given.jobs, given.jobs):
                create(running, jobs - given.jobs, jobs)
                time.sleep(2)
                lag, complete = measure(running, outside, jobs, given.seconds, limits)
                failed |= not complete
                if not given.sweep or lag > KEPT_UP or not complete:
                    break
    if failed:
        raise SystemExit("some runs are not recorded as a success")


if __name__ == "__main__":
    main()
