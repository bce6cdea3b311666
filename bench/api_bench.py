"""The HTTP API of one server under wrk: reads of one job, lists of 1,000 jobs, and new jobs, each per second and with
the processor time of a request.

    python -m bench.api_bench [--seconds 8] [--against COMMIT]...

Needs wrk. One server lets everybody in, and another is called with the token of a team's role. `--against` adds the
servers of other commits. All get the same requests for a second each, in turns, so that a busy machine slows all alike.

Created jobs are durable before the answer. So two bare aiohttp servers take part, too: one only answers, the other also
writes the jobs to SQLite.
"""

import argparse
import json
import random
import re
import secrets
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.agent import ROOT, Agent, agent, cpu_seconds, free_port, syncs_per_second, unpacked
from tests.support.waiting import until

CREATE = """
local n = 0
wrk.headers["Content-Type"] = "application/json"
request = function()
  n = n + 1
  return REQUEST
end
"""

# ---- The servers.


@dataclass(frozen=True)
class Target:
    """A server, and the token with which it is called."""

    name: str
    port: int
    pid: int
    token: str = ""


def of_version(stack: ExitStack, folder: Path, name: str, source: Path) -> Iterator[Target]:
    """Start a server that lets everybody in, and one for a team if this version has roles."""
    running = stack.enter_context(agent(source=source))
    add_jobs(running)
    yield Target(name, running.port, running.process.pid)
    if "/v1/roles" in (source / "openapi.yaml").read_text():
        admin, tokens = secrets.token_hex(32), folder / "tokens"
        tokens.touch(0o600)
        tokens.write_text(f"write {admin} admin\n")
        running = stack.enter_context(agent(f"--http-token-file={tokens}", source=source))
        running.token = admin
        add_jobs(running)
        running.call("PUT", "/v1/roles/team", {"level": "editor", "jobs": ["job-*"], "users": ["*"]})
        token = running.call("POST", "/v1/tokens", {"name": "team", "roles": ["team"]})["token"]
        yield Target(f"{name}, a team", running.port, running.process.pid, token)


def add_jobs(running: Agent) -> None:
    for index in range(1000):
        job = {
            "name": f"job-{index}",
            "schedule": "0 30 2 * * *",
            "timezone": "Europe/Berlin",
            "owner": "Platform Team",
            "tags": {"dkron_server": "true:1"},
            "executor": "shell",
            "executor_config": {"command": "date"},
        }
        running.call("POST", "/v1/jobs", job)


def answers(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def bare_server(name: str, database: Path | None = None) -> Generator[Target]:
    """Run a bare aiohttp server, which writes to a database if one is given."""
    port = free_port()
    arguments = [str(port)] if database is None else [str(port), str(database)]
    process = subprocess.Popen([sys.executable, "bench/bare_server.py", *arguments], cwd=ROOT)
    try:
        until(lambda: answers(port), 30, "the bare server answers")
        yield Target(name, port, process.pid)
    finally:
        process.kill()
        process.wait()


# ---- The load.


@dataclass
class Load:
    """What wrk and a server's process did in one run."""

    rate: float
    """Requests per second."""
    cost: float
    """Processor time (µs) of a request."""


def wrk(target: Target, path: str, options: Sequence[str]) -> Load:
    """Send requests over 16 connections for a second."""
    arguments = ["wrk", "-t1", "-c16", "-d1s", *options]
    arguments += ["-H", f"Authorization: Bearer {target.token}"] if target.token else []
    before = cpu_seconds(target.pid)
    output = subprocess.run(
        [*arguments, f"http://127.0.0.1:{target.port}{path}"], capture_output=True, text=True, check=True
    ).stdout
    time.sleep(0.2)  # the leader adopts the last jobs
    processor = cpu_seconds(target.pid) - before
    done = re.search(r"(\d+) requests in ", output)
    rate = re.search(r"Requests/sec:\s+([\d.]+)", output)
    if done is None or rate is None or "Non-2xx" in output:
        raise RuntimeError(output)
    return Load(float(rate[1]), processor * 1e6 / max(int(done[1]), 1))


def compare(
    what: str,
    targets: Sequence[Target],
    path: str,
    rounds: int,
    options: Callable[[int], Sequence[str]] = lambda _: (),
) -> None:
    """Load the servers in turns, and print the medians. `options` returns those of wrk for a round."""
    loads: list[list[Load]] = []
    for number in range(rounds):
        order = random.Random(number).sample(targets, len(targets))  # a server may still be busy after its turn
        turns = {target: wrk(target, path, options(number)) for target in order}
        loads.append([turns[target] for target in targets])
    print(f"{what:28}{'per second':>12}{'µs each':>10}{'least':>8}{'of the first':>14}")
    for index, target in enumerate(targets):
        rate, costs = median(turn[index].rate for turn in loads), [turn[index].cost for turn in loads]
        ratio = median(turn[index].cost / turn[0].cost for turn in loads)
        print(f"  {target.name:26}{rate:12,.0f}{median(costs):10,.0f}{min(costs):8,.0f}{ratio:14.2f}")


def create_request(prefix: str) -> str:
    """Return a Lua expression for the request that creates the job with this prefix and the number `n`. The job is not
    due soon."""
    schedule = f"*/5 {(time.localtime().tm_hour + 12) % 24} * * *"
    job = {"name": f"{prefix}%d", "schedule": schedule, "executor": "shell", "executor_config": {"command": "echo %d"}}
    return f"""wrk.format("POST", "/v1/jobs", nil, string.format('{json.dumps(job, separators=(",", ":"))}', n, n))"""


def creating(folder: Path, number: int) -> list[str]:
    """Return the options with which wrk creates the jobs of a round."""
    script = folder / "create.lua"
    script.write_text(CREATE.replace("REQUEST", create_request(f"job-{number}-")))
    return ["-s", str(script)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=8, help="of each kind of request, for each server")
    parser.add_argument("--against", action="append", default=[], metavar="COMMIT")
    options = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="dkron-bench-")))
        sources = {"now": ROOT} | {commit: unpacked(commit, folder) for commit in options.against}
        servers = [target for name, source in sources.items() for target in of_version(stack, folder, name, source)]
        compare("GET one job", servers, "/v1/jobs/job-7", options.seconds)
        compare("GET the list of 1,000", servers, "/v1/jobs", options.seconds)
        servers.append(stack.enter_context(bare_server("bare")))
        servers.append(stack.enter_context(bare_server("bare, with SQLite", folder / "jobs.db")))
        compare("POST a job", servers, "/v1/jobs", options.seconds, lambda number: creating(folder, number))
        print(f"fdatasync {syncs_per_second(folder):,.0f}/s")


if __name__ == "__main__":
    main()
