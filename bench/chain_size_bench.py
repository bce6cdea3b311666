"""Measures how the leader's work for the run of a chain grows with its steps, as `rollout_bench` does for nodes.

python -m bench.chain_size_bench [--rounds 5]
"""

import argparse
import statistics
from itertools import pairwise

from bench.rollout_bench import TimedWorld, Work
from dkronpy.core.model.job import Job
from dkronpy.core.values.units import SECOND

SIZES = (20, 200)


def run_line(steps: int) -> Work:
    world = TimedWorld(1, faults=False)
    world.fail_rate = 0
    world.take_lead()
    names = [f"etl-step{number:03}" for number in range(steps)]
    later = (Job(name, chain="etl", parent_job=parent) for parent, name in pairwise(names))
    world.put_chain(Job("etl", schedule="@manually"), Job(names[0], chain="etl", first_step=True), *later)
    world.advance(SECOND)
    world.work = Work()
    world.trigger("etl")
    while world.store.triggers or world.store.runs:
        world.advance(10 * SECOND, 10 * SECOND)
    assert sum(execution.success for execution in world.history.values()) == steps + 1
    return world.work


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    rounds = [[run_line(steps) for steps in SIZES] for _ in range(parser.parse_args().rounds)]
    for steps, runs in zip(SIZES, zip(*rounds, strict=True), strict=True):
        work = Work(*map(statistics.median, zip(*runs, strict=True)))
        took = (work.planning + work.encoding) * 1000
        print(
            f"{steps} steps: {took:.0f} ms to plan and encode, {work.commits:.0f} commits, {work.written / 1e3:.0f} kB"
        )


if __name__ == "__main__":
    main()
