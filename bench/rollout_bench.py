"""Measures how the leader's work for a rollout grows with the number of nodes.

    python -m bench.rollout_bench [--at-once 2] [--rounds 5]

The nodes are those of the tests' simulation. What counts is the processor time for planning each batch and encoding it
for the store. The two sizes alternate, and the figures are medians.
"""

import argparse
import statistics
import time
from typing import NamedTuple

from dkronpy.cluster.leader.commit import batch_to_operations
from dkronpy.cluster.leader.statistics import OBSERVATIONS_PER_FLUSH
from dkronpy.core.model.job import Job
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.planner.plan import plan
from dkronpy.core.values.units import SECOND
from dkronpy.storage.store.contract import Put
from tests.simulation.world import _KEYS, World

SIZES = (50, 500)


class Work(NamedTuple):
    planning: float = 0
    encoding: float = 0
    commits: int = 0
    written: int = 0


class TimedWorld(World):
    work = Work()

    def step(self) -> bool:
        assert self.scheduler is not None
        while self.unseen:
            self.unseen.pop(0)[1](self.scheduler)
        begun = time.process_time()
        batch = plan(self.scheduler, self.now, self.max_parts - 3)
        planned = time.process_time()
        operations = [] if batch is None else batch_to_operations(batch, _KEYS)
        encoded = time.process_time()
        size = sum(len(each.value) for each in operations if isinstance(each, Put))
        step = Work(planned - begun, encoded - planned, batch is not None, size)
        self.work = Work(*(total + more for total, more in zip(self.work, step, strict=True)))
        if batch is not None:
            self._commit(batch)
            self._carry_out(batch)
            self._fold_statistics()
        return batch is not None

    def _fold_statistics(self) -> None:
        """Do what the leader's `StatisticsWriter` does, without which the job's state would keep every duration."""
        assert self.scheduler is not None
        figures = self.scheduler.state("patch").figures
        if figures.observed - self.scheduler.digest_position("patch")[1] >= OBSERVATIONS_PER_FLUSH:
            self.scheduler.set_digest_position("patch", (figures.origin, figures.observed))


def roll_out(nodes: int, at_once: int | str) -> Work:
    world = TimedWorld(1, nodes=nodes, faults=False)
    world.fail_rate = 0
    world.take_lead()
    world.put(Job("patch", schedule="@manually", rollout=Rollout(at_once, 1)))
    world.advance(SECOND)
    world.work = Work()
    world.trigger("patch")
    while world.store.triggers or world.store.runs or world.store.run_parts:
        world.advance(SECOND)
    assert sum(execution.success for execution in world.history.values()) == nodes
    return world.work


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--at-once", default="2")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    at_once = int(arguments.at_once) if arguments.at_once.isdigit() else arguments.at_once
    rounds = [[roll_out(nodes, at_once) for nodes in SIZES] for _ in range(arguments.rounds)]
    medians = [Work(*map(statistics.median, zip(*runs, strict=True))) for runs in zip(*rounds, strict=True)]
    for nodes, work in zip(SIZES, medians, strict=True):
        times = f"{work.planning * 1000:.0f} ms to plan, {work.encoding * 1000:.0f} ms to encode"
        print(f"{nodes} nodes: {times}, {work.commits:.0f} commits, {work.written / 1e6:.2f} MB")
    small, large = (work.planning + work.encoding for work in medians)
    ratios = f"{large / small:.1f} times the time and {medians[1].written / medians[0].written:.1f} times the bytes"
    print(f"{SIZES[1]} nodes cost {ratios} of {SIZES[0]}")


if __name__ == "__main__":
    main()
