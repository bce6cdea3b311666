"""Measures how many fires per second one server can decide, run and record, and how late they start.

    python -m bench.fires_bench [--jobs 200] [--seconds 20] [--sweep]

First the jobs run `true` every five seconds, all at once. In between, a loop spawns as many processes at the beginning
of a second, which is the raw limit. Then they run each second. With --sweep, the number of jobs grows until the fires
of a second are no longer recorded within a second. The highest rate is compared with the rate of posix_spawn in the
same run.
"""

import argparse
import os
import time
from collections.abc import Sequence
from datetime import datetime

from bench.agent import Agent, agent, spawns_per_second, syncs_per_second

EVERY = 5
"""Seconds between the fires of jobs that are measured alone."""


def create(running: Agent, first: int, last: int, schedule: str = "* * * * * *") -> None:
    for index in range(first, last):
        job = {
            "name": f"job-{index}",
            "schedule": schedule,
            "executor": "shell",
            "executor_config": {"command": "true"},
        }
        running.call("POST", "/v1/jobs", job)


def seconds_of(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def lateness(running: Agent, count: int) -> list[float]:
    """Return how late the newest runs started, in seconds, in ascending order."""
    page = running.call("GET", f"/v1/executions?limit={min(count, 1000)}")
    return sorted(seconds_of(e["started_at"]) - seconds_of(e["fire_time"]) for e in page if e["started_at"])


def bare_lateness(count: int, due: int) -> list[float]:
    """Spawn `count` processes, one after the other, when it is `due` (s). Return how late they started."""
    time.sleep(due - time.time())
    late: list[float] = []
    alive = 0
    for _ in range(count):
        os.posix_spawn("/bin/true", ["true"], {})
        late.append(time.time() - due)
        alive += 1
        while alive and os.waitpid(-1, os.WNOHANG)[0]:
            alive -= 1
    for _ in range(alive):
        os.waitpid(-1, 0)
    return late


def together(jobs: int, rounds: int) -> None:
    """Compare jobs that are due at once with bare processes, in turns."""
    bare: list[float] = []
    with agent() as running:
        create(running, 0, jobs, f"*/{EVERY} * * * * *")
        begun = (int(time.time()) // EVERY + 1) * EVERY
        for number in range(rounds):
            bare += bare_lateness(jobs, begun + number * EVERY + 3)
        late = lateness(running, jobs * rounds)
    print(f"{jobs} jobs at once: {shown(late)}; bare processes: {shown(sorted(bare))}")


def shown(late: Sequence[float]) -> str:
    p50, p99 = late[len(late) // 2] * 1000, late[int(len(late) * 0.99)] * 1000
    return f"lateness p50 {p50:.0f} ms, p99 {p99:.0f} ms"


def runs(running: Agent) -> int:
    return int(running.metric("dkron_runs_total"))


def measure(running: Agent, jobs: int, seconds: int) -> tuple[float, float]:
    """Return the fires and the recorded runs per second over a span."""
    fires, recorded, begun = running.metric("dkron_fires_total"), runs(running), time.monotonic()
    time.sleep(seconds)
    took = time.monotonic() - begun
    return (running.metric("dkron_fires_total") - fires) / took, (runs(running) - recorded) / took


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--jobs", type=int, default=200)
    options.add_argument("--seconds", type=int, default=20)
    options.add_argument("--sweep", action="store_true")
    given = options.parse_args()
    together(given.jobs, 4)
    bare = spawns_per_second()
    with agent() as running:
        print(f"bare posix_spawn {bare:,.0f}/s, fdatasync {syncs_per_second(running.data):,.0f}/s")
        create(running, 0, given.jobs)
        time.sleep(2)
        fires, recorded = measure(running, given.jobs, given.seconds)
        late = lateness(running, given.jobs * 5)
        print(f"{given.jobs} jobs each second: {fires:.0f} fires/s, {recorded:.0f} recorded/s, {shown(late)}")
        jobs = given.jobs
        while given.sweep:
            create(running, jobs, jobs + 100)
            jobs += 100
            time.sleep(2)
            fires, recorded = measure(running, jobs, 8)
            lag = running.metric("dkron_cursor_lag_seconds")
            share = f"{recorded / bare:.2f} of bare"
            print(f"{jobs} jobs: {fires:.0f} fires/s, {recorded:.0f} recorded/s ({share}), lag {lag:.2f} s")
            if recorded < jobs * 0.97:
                break


if __name__ == "__main__":
    main()
