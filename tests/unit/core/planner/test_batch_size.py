"""How many decisions one step holds."""

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.planner.plan import plan
from dkronpy.core.values.units import SECOND
from tests.simulation.world import World

DUE = 150


@pytest.fixture
def world() -> World:
    """A leader to which 150 fires are due at the same time."""
    world = World(1, faults=False)
    for number in range(DUE):
        world.put(Job(name=f"job{number}", schedule="* * * * * *", executor="shell"))
    world.take_lead()
    world.settle()
    world.now += SECOND
    return world


def test_a_step_decides_as_many_fires_as_the_store_can_commit(world: World) -> None:
    assert world.scheduler is not None
    step = plan(world.scheduler, world.now, 252)
    assert step is not None
    assert len(step.dispatches) == DUE


def test_a_flood_of_results_leaves_room_for_due_fires(world: World) -> None:
    assert world.scheduler is not None
    world.duration = 0
    while len(world.nodes["n1"].starts) < DUE:
        world.step()
    world._nodes_work()
    assert len(world.scheduler.inbox.ended) == DUE
    world.now += SECOND
    step = plan(world.scheduler, world.now, 56)
    assert step is not None
    assert len(step.results) > 56 // 5
    assert len(step.dispatches) > 56 // 3
