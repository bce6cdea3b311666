"""Random graphs with failures, a backfill, reruns and dying leaders: each step runs once, after its own parents."""

import random
from collections.abc import Collection, Iterable

import pytest
from msgspec.structs import asdict, replace

from dkronpy.core.model.dependency import Dependency, Parent, ParentMatch, ParentOutcome, RequiredParents
from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.planner.admission import control
from dkronpy.core.planner.admission.load import Bottleneck, Load
from dkronpy.core.planner.chains.graph import find_side_parents
from dkronpy.core.planner.chains.kinship import Kinship
from dkronpy.core.planner.results import dependents
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.reruns import build_rerun
from dkronpy.core.values.units import DAY, SECOND
from tests.conftest import seeds
from tests.simulation.chains.checker import ChainChecker, Key
from tests.simulation.core.test_backfills import wanted
from tests.simulation.core.test_scheduling import run
from tests.simulation.world import World

POLICIES = (*[Concurrency.ALLOW] * 6, Concurrency.FORBID, Concurrency.QUEUE_ONE, Concurrency.QUEUE_NEWEST)


def draw_graph(rng: random.Random) -> list[Job]:
    steps = [Job("root", schedule="*/3 * * * * *", tags={"node": "n1"})]

    def draw(name: str, outcomes: list[ParentOutcome], require: RequiredParents = RequiredParents.ALL) -> Job:
        chosen = rng.sample(steps, min(rng.choice([1, 1, 2, 2, 3]), len(steps)))
        parents = tuple(Parent(job.name, rng.choice(outcomes)) for job in chosen)
        dependency = Dependency(parents, require, rng.choice([SECOND, DAY]), rng.choice([*ParentMatch]))
        tags = rng.choice([{}, {"node": "n2"}])
        return Job(
            name, depends_on=dependency, tags=tags, retries=rng.choice([0, 0, 1]), concurrency=rng.choice(POLICIES)
        )

    count = rng.randint(4, 9)
    while len(steps) < count:
        steps.append(draw(f"step{len(steps)}", [ParentOutcome.SUCCESS]))
    return [*steps, draw("all", [ParentOutcome.COMPLETION]), draw("any", [*ParentOutcome], RequiredParents.ANY)]


def rerun(world: World, key: Key, nodes: Collection[str] = (), night: Iterable[Key] = ()) -> Key:
    """Request a rerun, as the API does."""

    def read(key: Key) -> Run:
        return Run(each for each in world.history.values() if each.key[:2] == key)

    jobs = world.store.jobs
    children = {name: [job.name for job in jobs.values() if name in job.parents] for name in jobs}
    sides = [read(each) for each in night if each[0] in find_side_parents(key[0], jobs.get, children)]
    fields = asdict(build_rerun(read(key), nodes, sides, jobs.get, now=world.now, by="ann"))
    del fields["at"], fields["asked"]
    return key[0], world.trigger(key[0], **fields)


def finish(world: World) -> None:
    for _ in range(500):
        run(world, 2)
        if world.scheduler and not (world.store.runs or world.store.triggers or world.scheduler.backfills):
            return
    raise AssertionError("the chain never ends")


def play(seed: int) -> ChainChecker:
    world = World(seed, nodes=2)
    world.now += 777  # A backfill's run takes the time as its id, which must not be that of a fire.
    rng = world.rng
    world.duration = rng.choice([SECOND // 2, 3 * SECOND])
    world.fail_rate = rng.choice([0.05, 0.2])
    jobs = draw_graph(rng)
    world.take_lead()
    for job in jobs:
        world.put(job)
    run(world, 15)
    world.backfill("root", wanted(world, 6, parallel=rng.randint(1, 3)))
    run(world, 20)
    reruns: dict[Key, Key] = {}
    for _ in range(3):
        world.put(replace(jobs[0], disabled=True))
        finish(world)
        checker = ChainChecker(world, jobs, reruns)
        for night in [checker.check_night(root) for root in rng.sample(checker.first_steps(), 5)]:
            key = rng.choice(
                [key for key in night.values() if not all(checker.results(key).values())] or [night["root"]]
            )
            failed = [node for node, success in checker.results(key).items() if not success]
            reruns[rerun(world, key, failed[: rng.randint(0, 2)], night.values())] = key
            world.now += 1
        world.put(jobs[0])
        run(world, 6)
    world.put(replace(jobs[0], disabled=True))
    finish(world)
    return ChainChecker(world, jobs, reruns)


@pytest.mark.parametrize("seed", seeds(2, full=500))
def test_each_step_runs_once_after_its_own_parents(seed: int) -> None:
    play(seed).check()


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
@pytest.mark.parametrize("limit", [1, control.MAX_WAITING_DEPENDENTS])
def test_steps_that_wait_in_a_burst_still_find_their_own_parents(
    seed: int, limit: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    rng = random.Random(seed)
    monkeypatch.setattr(control, "MAX_WAITING_DEPENDENTS", limit)
    monkeypatch.setattr(Load, "find_bottleneck", lambda *_: Bottleneck.NODES if rng.random() < 0.4 else None)
    play(seed).check()


def test_the_checker_finds_runs_that_are_matched_by_time_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dependents, "Kinship", lambda dependency, _: Kinship(dependency, lambda _: None))
    with pytest.raises(AssertionError, match="after its own parents"):
        play(0).check()
