"""Measures how fast a new server creates jobs, and then deletes them, under wrk with 16 connections.

    python -m bench.writes_bench [--jobs 4000] [--rounds 4] [--against COMMIT]...

The rate is that of the answers. The processor time also has the leader's part, which goes on after the last answer. The
versions take turns, and the figures are medians of the rounds.
"""

import argparse
import subprocess
import tempfile
import time
from pathlib import Path
from statistics import median

from bench.agent import ROOT, Agent, agent, cpu_seconds, unpacked
from bench.api_bench import create_request

SCRIPT = """
local n, answered = -1, 0  -- wrk builds one request that it doesn't send
wrk.headers["Content-Type"] = "application/json"
request = function()
  n = n + 1
  if n > JOBS then return wrk.format("GET", "/v1/leader") end
  return REQUEST
end
response = function(status, headers, body)
  if status >= 400 then io.stderr:write(body, "\\n"); os.exit(1) end
  if body:find('"job%-') then answered = answered + 1 end
  if answered == JOBS then os.exit(0) end
end
"""
REQUESTS = {"created": create_request("job-"), "deleted": 'wrk.format("DELETE", "/v1/jobs/job-" .. n)'}
IDLE_SHARE = 0.05
SAMPLE_SECONDS = 0.4


def send(server: Agent, request: str, jobs: int) -> tuple[float, float]:
    """Return the answers per second, and the processor seconds for each job."""
    script = server.data.parent / "requests.lua"
    script.write_text(SCRIPT.replace("REQUEST", request).replace("JOBS", str(jobs)))
    before, begun = cpu_seconds(server.process.pid), time.monotonic()
    command = ["wrk", "-t1", "-c16", "-d10m", "-s", str(script), f"http://{server.address}"]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    seconds = time.monotonic() - begun
    return jobs / seconds, (cpu_seconds_when_idle(server.process.pid) - before) / jobs


def cpu_seconds_when_idle(pid: int) -> float:
    while True:
        before = cpu_seconds(pid)
        time.sleep(SAMPLE_SECONDS)
        if cpu_seconds(pid) - before < IDLE_SHARE * SAMPLE_SECONDS:
            return before


def measure(source: Path, jobs: int) -> dict[str, tuple[float, float]]:
    with agent(source=source) as server:
        cpu_seconds_when_idle(server.process.pid)
        return {what: send(server, request, jobs) for what, request in REQUESTS.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--jobs", type=int, default=4000)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--against", action="append", default=[], metavar="COMMIT")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as folder:
        sources = {"now": ROOT} | {commit: unpacked(commit, Path(folder)) for commit in options.against}
        rounds = [{name: measure(path, options.jobs) for name, path in sources.items()} for _ in range(options.rounds)]
    for what in REQUESTS:
        print(f"{what:12}{'per second':>12}{'now ÷ this':>12}{'µs each':>10}{'now ÷ this':>12}")
        for name in sources:
            rate, cost = (median(each[name][what][index] for each in rounds) for index in (0, 1))
            ratios = [median(each["now"][what][index] / each[name][what][index] for each in rounds) for index in (0, 1)]
            print(f"  {name:10}{rate:12,.0f}{ratios[0]:12.2f}{cost * 1e6:10,.0f}{ratios[1]:12.2f}")


if __name__ == "__main__":
    main()
