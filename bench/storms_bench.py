"""Overloads a cluster with runs that are not scheduled fires, and shows whether other jobs stay on time.

    python -m bench.storms_bench retries|wave|dependents|catchup|backfills [--jobs 10000] [--shell] [--servers 3]

An agent runs all jobs. They call a URL, or with `--shell` count in a shell, which makes the agent the limit.

    retries     Each job is due every 10 s, always fails, and retries five times.
    wave        Each job fails once. The retries come due while the `--stop` server or agent is down.
    dependents  Some jobs are due every 2 s. The others depend on them, `--each` on one parent, which may be `--urgent`.
    catchup     The same, but the `--stop` server or agent is down for three minutes, and the parents catch up.
    backfills   Each job gets a backfill of 100 fires, 5 at a time.

Four more jobs, which `probes.py` describes, should call the receiver every second.
"""

import argparse
import time
from collections.abc import Iterable
from functools import partial
from statistics import median

from bench.cluster import limit_time, prepared
from bench.posting import Document, create_jobs, post_all
from bench.probes import URGENT, create_probes, describe_gaps, make_job
from bench.usage import bare_call_seconds, proportional_mb
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.ancestors import MAX_DEPENDENTS
from tests.support.agents.cluster import Cluster
from tests.support.callbacks import Call, receiving

WAVE_DELAY_SECONDS = 50
"""The delay of the retries in a wave. All first attempts must fail within this time."""
DOWNTIME_SECONDS = 180


def make_storm(options: argparse.Namespace, url: str, begin: int) -> tuple[list[Document], list[Document]]:
    """Return the jobs that have a schedule, and their dependent jobs."""
    each = options.each if options.storm in ("dependents", "catchup") else 0
    count = options.jobs // (each + 1)
    start = format_rfc3339(begin * SECOND)
    starting: Document = {"starts_at": start}
    fields: dict[str, Document] = {
        "retries": starting | {"schedule": "0/10 * * * * *", "retries": 5},
        "wave": {"schedule": f"@at {start}", "retries": 1, "retry": {"initial": f"{WAVE_DELAY_SECONDS}s"}},
        "dependents": starting | (URGENT if options.urgent else {}),
        "catchup": starting | (URGENT if options.urgent else {}) | {"catchup": {"window": "1h", "policy": "all"}},
        "backfills": {"disabled": True},
    }
    make = partial(make_job, url=url, in_shell=options.shell, fails=options.storm in ("retries", "wave"))
    parents = [make(f"job-{number}", "0/2 * * * * *") | fields[options.storm] for number in range(count)]
    steps = range(count * each)
    return parents, [make(f"step-{number}", "") | {"parent_job": f"job-{number % count}"} for number in steps]


def request_backfills(address: str, jobs: Iterable[Document]) -> None:
    first = time.time_ns() - 1000 * SECOND
    body: Document = {"from": format_rfc3339(first), "to": format_rfc3339(first + 200 * SECOND), "parallel": 5}
    post_all(address, ((f"/v1/jobs/{job['name']}/backfill", body) for job in jobs))


def cause_outage(cluster: Cluster, role: str, storm: str) -> None:
    """Stop a node, and start it again. In a wave, it is down from before the first retry is due until all are."""
    before, during = (WAVE_DELAY_SECONDS - 5,) * 2 if storm == "wave" else (0, DOWNTIME_SECONDS)
    time.sleep(before)
    node = cluster.agents[0] if role == "agent" else cluster.wait_for_leader()
    node.stop()
    time.sleep(during)
    cluster.launch(node)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("storm", choices=["retries", "wave", "dependents", "catchup", "backfills"])
    parser.add_argument("--jobs", type=int, default=10_000)
    parser.add_argument("--each", type=int, default=MAX_DEPENDENTS)
    parser.add_argument("--urgent", action="store_true")
    parser.add_argument("--shell", action="store_true")
    parser.add_argument("--servers", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--stop", choices=["server", "agent"], default="agent")
    options = parser.parse_args()
    if options.stop == "server" and options.servers > 1:
        parser.error("--stop server needs --servers 1, because another server would take over")
    limit_time(340 + options.seconds + options.jobs // 100)
    calls: list[Call] = []
    made = prepared("own", servers=options.servers, agents=1, options=["--profile=lan"])
    with receiving(calls.append) as url, made as (cluster, _):
        cluster.start()
        leader = cluster.wait_for_leader()
        create_probes(leader.http_addr, url)
        begin = int(time.time()) + 15 + options.servers * options.jobs // 700
        parents, dependents = make_storm(options, url, begin)
        create_jobs(leader.http_addr, parents)
        create_jobs(leader.http_addr, dependents)
        if time.time() > begin:
            raise RuntimeError("creating the jobs took too long")
        time.sleep(begin - time.time())
        if options.storm == "backfills":
            request_backfills(leader.http_addr, parents)
        elif options.storm in ("wave", "catchup"):
            cause_outage(cluster, options.stop, options.storm)
            leader = cluster.wait_for_leader()
            begin = time.time()
        while time.time() < begin + options.seconds:
            before = len(calls)
            time.sleep(10)
            rate = (len(calls) - before) / 10
            print(f"{rate:,.0f} calls/s; the leader takes {proportional_mb(leader.pid):,.0f} MB", flush=True)
        end = time.time()
    print(describe_gaps(calls, begin, end))
    print(f"a bare call: {median(bare_call_seconds()) * 1e6:.0f} µs")


if __name__ == "__main__":
    main()
