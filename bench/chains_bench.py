"""Measures chains of 20 steps on one server: the time from one step to the next, and 20 chains at once.

    python -m bench.chains_bench [--rounds 3] [--against COMMIT]... [--dagu PATH]

Each step runs `date` and appends the time to a file, so no client is part of a figure. In each round, every program is
started anew, runs five chains one after another, and then all at once. The figures are medians of the rounds.
"""

import argparse
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from statistics import median

from bench.agent import ROOT, Agent, agent, free_port, python_of, unpacked
from bench.api_bench import answers
from tests.support.waiting import until

STEPS = 20
CHAINS = [f"chain{number}" for number in range(20)]
SINGLE_RUNS = 5
REST_SECONDS = 1
"""A program gets this long to finish its records before the next measurement."""

type StartChain = Callable[[str], object]


def steps(ledger: Path, field: str) -> list[dict[str, str]]:
    return [{"name": f"step{number}", field: f"date +%s.%N >> {ledger}"} for number in range(STEPS)]


@contextmanager
def dkronpy(source: Path, folder: Path) -> Generator[StartChain]:
    with agent(source=source) as server:
        chains = [{"name": name, "steps": steps(folder / name, "command")} for name in CHAINS]
        command = [python_of(source), "-m", "dkronpy", "apply", f"--api=http://{server.address}", "-"]
        subprocess.run(command, cwd=source, input=json.dumps(chains), text=True, capture_output=True, check=True)
        yield lambda name: server.call("POST", f"/v1/jobs/{name}-step0/run", {})


@contextmanager
def dagu(program: str, folder: Path) -> Generator[StartChain]:
    (folder / "dags").mkdir()
    for name in CHAINS:
        (folder / f"dags/{name}.yaml").write_text(json.dumps({"type": "chain", "steps": steps(folder / name, "run")}))
    port = free_port()
    env = os.environ | {"DAGU_HOME": str(folder), "DAGU_AUTH_MODE": "none"}
    command = [program, "start-all", f"--port={port}"]
    with subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            until(lambda: answers(port), 30, "Dagu answers")
            yield lambda name: Agent(process, folder, port, ()).call("POST", f"/api/v1/dags/{name}/start", {})
        finally:
            process.terminate()


def take_times(ledger: Path) -> list[float]:
    """Wait for a chain's last step, and return when each step ran. The ledger is deleted."""
    until(lambda: ledger.exists() and ledger.read_text().count("\n") == STEPS, 120, "all steps have run")
    times = [*map(float, ledger.read_text().split())]
    ledger.unlink()
    return times


def measure(start_program: Callable[[Path], AbstractContextManager[StartChain]]) -> tuple[float, float]:
    """Return the seconds from one step to the next, and those of all chains at once."""
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as name, start_program(folder := Path(name)) as start:
        gaps: list[float] = []
        for chain in CHAINS[:SINGLE_RUNS]:
            time.sleep(REST_SECONDS)
            start(chain)
            times = take_times(folder / chain)
            gaps.append((times[-1] - times[0]) / (STEPS - 1))
        time.sleep(REST_SECONDS)
        begun = time.time()
        for chain in CHAINS:
            start(chain)
        ended = max(take_times(folder / chain)[-1] for chain in CHAINS)
        time.sleep(REST_SECONDS)
    return median(gaps), ended - begun


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--against", action="append", default=[], metavar="COMMIT")
    parser.add_argument("--dagu", metavar="PATH", help="Dagu's program")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as folder:
        sources = {"now": ROOT} | {commit: unpacked(commit, Path(folder)) for commit in options.against}
        programs = {name: partial(dkronpy, source) for name, source in sources.items()}
        programs |= {"Dagu": partial(dagu, options.dagu)} if options.dagu else {}
        rounds = [{name: measure(start) for name, start in programs.items()} for _ in range(options.rounds)]
    print(f"{'':10}{'step to step, ms':>18}{'now ÷ this':>12}{f'{len(CHAINS)} chains, s':>16}{'now ÷ this':>12}")
    for name in programs:
        step, together = (median(each[name][index] for each in rounds) for index in (0, 1))
        ratios = [median(each["now"][index] / each[name][index] for each in rounds) for index in (0, 1)]
        print(f"{name:10}{step * 1e3:18.1f}{ratios[0]:12.2f}{together:16.2f}{ratios[1]:12.2f}")


if __name__ == "__main__":
    main()
