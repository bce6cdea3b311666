"""Overloads a cluster with runs that are not scheduled fires, and shows whether other jobs stay on time.

    python bench/storms_bench.py retries|dependents|backfills [--jobs 10000] [--each 500] [--shell] [--servers 3]

An agent runs all jobs. They call a URL, or with `--shell` count in a shell, which makes the agent the limit.

    retries     Each job is due every 10 s, always fails, and retries five times.
    dependents  Some jobs are due every 2 s. The others depend on them, `--each` on one parent.
    backfills   Each job gets a backfill of 100 fires, 5 at a time.

Four more jobs should call the receiver every second: an urgent job, its dependent job, an ordinary job, and the retry
of an urgent job.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import pairwise
from pathlib import Path
from statistics import median

import aiohttp

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from bench.cluster import limit_time, prepared
from bench.triggers_bench import COUNTING
from bench.usage import bare_call_seconds, proportional_mb
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.writers.jobs import MAX_DEPENDENTS
from tests.support.callbacks import Call, callback_job, receiving

Document = dict[str, object]
PROBES = ("urgent", "dependent", "ordinary", "retry")
URGENT: Document = {"notify": {"level": "urgent"}}


def make_job(name: str, schedule: str, url: str, *, in_shell: bool = False, fails: bool = False) -> Document:
    job = callback_job(name, schedule, url) | {"tags": {"server": "false"}}
    if in_shell:
        config = COUNTING | {"command": f"{COUNTING['command']}; exit {int(fails)}"}
        return job | {"executor": "shell", "executor_config": config}
    if fails:
        return job | {"executor_config": {"method": "GET", "url": f"{url}/{name}", "expectCode": "204"}}
    return job


def make_probes(url: str) -> Iterator[Document]:
    yield make_job("urgent", "* * * * * *", url) | URGENT
    yield make_job("dependent", "", url) | URGENT | {"parent_job": "urgent"}
    yield make_job("ordinary", "* * * * * *", url)
    yield make_job("retry", "* * * * * *", url, fails=True) | URGENT | {"retries": 1}


def make_storm(options: argparse.Namespace, url: str, begin: int) -> tuple[list[Document], list[Document]]:
    """Return the jobs that have a schedule, and their dependent jobs."""
    count = options.jobs // (options.each + 1) if options.storm == "dependents" else options.jobs
    starting: Document = {"starts_at": format_rfc3339(begin * SECOND)}
    fields: dict[str, Document] = {
        "retries": starting | {"schedule": "0/10 * * * * *", "retries": 5},
        "dependents": starting,
        "backfills": {"disabled": True},
    }
    make = partial(make_job, url=url, in_shell=options.shell, fails=options.storm == "retries")
    parents = [make(f"job-{number}", "0/2 * * * * *") | fields[options.storm] for number in range(count)]
    steps = range(count * options.each if options.storm == "dependents" else 0)
    return parents, [make(f"step-{number}", "") | {"parent_job": f"job-{number % count}"} for number in steps]


async def post_all(address: str, requests: Iterable[tuple[str, Document]], *, at_once: int = 16) -> None:
    pending = iter(requests)

    async def post(session: aiohttp.ClientSession) -> None:
        for path, body in pending:
            async with session.post(path, json=body) as response:
                answer = await response.text()
                if not response.ok:
                    raise RuntimeError(f"POST {path} was refused: {response.status} {answer}")

    async with aiohttp.ClientSession(f"http://{address}") as session:
        await asyncio.gather(*(post(session) for _ in range(at_once)))


def create_jobs(address: str, jobs: Iterable[Document], *, at_once: int = 16) -> None:
    asyncio.run(post_all(address, (("/v1/jobs", job) for job in jobs), at_once=at_once))


def request_backfills(address: str, jobs: Iterable[Document]) -> None:
    first = time.time_ns() - 1000 * SECOND
    body: Document = {"from": format_rfc3339(first), "to": format_rfc3339(first + 200 * SECOND), "parallel": 5}
    asyncio.run(post_all(address, ((f"/v1/jobs/{job['name']}/backfill", body) for job in jobs)))


def longest_gap(calls: Iterable[Call], name: str, begin: float, end: float) -> float:
    """Return the longest time without a call of this job. Only the second attempts of `retry` count."""
    attempts = Counter[str]()
    times = [begin]
    for call in calls:
        if call.job == name:
            attempts[key := call.header("webhook-id")] += 1
            if begin < call.at < end and (name != "retry" or attempts[key] == 2):
                times.append(call.at)
    return max(later - earlier for earlier, later in pairwise([*times, end]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("storm", choices=["retries", "dependents", "backfills"])
    parser.add_argument("--jobs", type=int, default=10_000)
    parser.add_argument("--each", type=int, default=MAX_DEPENDENTS)
    parser.add_argument("--shell", action="store_true")
    parser.add_argument("--servers", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=60)
    options = parser.parse_args()
    limit_time(240 + options.seconds + options.jobs // 100)
    calls: list[Call] = []
    made = prepared("own", servers=options.servers, agents=1, options=["--profile=lan"])
    with receiving(calls.append) as url, made as (cluster, _):
        cluster.start()
        leader = cluster.wait_for_leader()
        create_jobs(leader.http_addr, make_probes(url), at_once=1)
        begin = int(time.time()) + 5 + options.servers * options.jobs // 700
        parents, dependents = make_storm(options, url, begin)
        create_jobs(leader.http_addr, parents)
        create_jobs(leader.http_addr, dependents)
        if time.time() > begin:
            raise RuntimeError("creating the jobs took too long")
        time.sleep(begin - time.time())
        if options.storm == "backfills":
            request_backfills(leader.http_addr, parents)
        while time.time() < begin + options.seconds:
            before = len(calls)
            time.sleep(10)
            rate = (len(calls) - before) / 10
            print(f"{rate:,.0f} calls/s; the leader takes {proportional_mb(leader.pid):,.0f} MB", flush=True)
        end = time.time()
    print("longest gaps:", ", ".join(f"{name} {longest_gap(calls, name, begin, end):.1f} s" for name in PROBES))
    print(f"a bare call: {median(bare_call_seconds()) * 1e6:.0f} µs")


if __name__ == "__main__":
    main()
