"""Graphs with several first steps, which run at different rates."""

import random
from collections import Counter

import pytest
from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency, Parent, ParentMatch
from dkronpy.core.model.job import Job
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from tests.conftest import seeds
from tests.simulation.chains.test_cases import Chain
from tests.simulation.world import World

GRAPH = {"shared": "", "one": "", "two": "", "a": "shared one", "b": "shared two", "last": "a b"}


def meet_after_different_runs(match: ParentMatch):
    """Return a chain that has run for three days, and the runs of both branches on each day."""
    chain = Chain(**GRAPH)
    for name in "ab":
        chain.change(name, depends_on=replace(chain.store.jobs[name].depends_on, match=match, window=2 * HOUR))
    days = []
    for _ in range(3):
        days.append([])
        for root, branch in (("one", "a"), ("two", "b")):
            for _ in range(4):
                chain.now += 3 * HOUR
                chain.run("shared")
            chain.run(root)
            days[-1].append(chain.end(branch))
    return chain, days


@pytest.mark.parametrize("match", ParentMatch)
def test_branches_meet_that_have_taken_different_runs_of_a_frequent_job(match: ParentMatch) -> None:
    chain, days = meet_after_different_runs(match)
    assert chain.joined() == days


@pytest.mark.parametrize("failing", ["one", "a"])
def test_nightly_branches_stay_in_step_after_a_failure(failing: str) -> None:
    chain = Chain(**GRAPH)
    for broken in (failing, ""):
        chain.run("shared")
        chain.now += HOUR
        chain.run("one", success=broken != "one")
        a = None if broken == "one" else chain.end("a", success=broken != "a")
        chain.now += HOUR
        chain.run("two")
        b = chain.end("b")
        chain.now += DAY - 2 * HOUR
    assert chain.joined() == [[a, b]]


@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_each_step_keeps_up_with_the_slowest_root(seed: int) -> None:
    rng = random.Random(seed)
    world = World(seed, faults=False)
    world.fail_rate = 0
    world.duration = rng.choice([SECOND // 10, SECOND])
    world.take_lead()
    jobs = [Job("often", schedule=f"*/{rng.choice([2, 10, 30])} * * * * *")]
    jobs += [Job(name, schedule=f"{rng.randrange(60)} * * * * *") for name in ("one", "two")]
    for number in range(6):
        parents = tuple(Parent(job.name) for job in rng.sample(jobs, rng.choice([1, 2, 2, 3])))
        jobs.append(
            Job(f"step{number}", depends_on=Dependency(parents, window=MINUTE, match=rng.choice([*ParentMatch])))
        )
    for job in jobs:
        world.put(job)
    world.advance(8 * MINUTE, tick=SECOND)
    counts = Counter(execution.job for execution in world.history.values())
    assert min(counts[job.name] for job in jobs) >= 5, [(job.name, job.parents, counts[job.name]) for job in jobs]
