"""The history says who ended a run, or cancelled it while it waited."""

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.values.units import SECOND
from tests.simulation.world import World


def _world(concurrency: Concurrency) -> World:
    """Return a world with one job, whose runs take an hour."""
    world = World(1, faults=False)
    world.fail_rate = 0
    world.take_lead()
    world.put(Job("job", 0, schedule="@manually", tags={"node": "n1"}, concurrency=concurrency))
    world.rng.randrange = lambda *_: 3600 * SECOND  # type: ignore[method-assign]
    world.advance(SECOND)
    return world


def _ended(world: World, group: int) -> Execution:
    world.advance(10 * SECOND)
    (found,) = (execution for key, execution in world.history.items() if key[1] == group)
    return found


def test_a_running_and_a_queued_run() -> None:
    world = _world(Concurrency.QUEUE)
    running, queued = world.trigger("job"), world.trigger("job")
    world.advance(SECOND)
    for key in (ExecutionKey("job", running, 1, "n1"), ExecutionKey("job", queued, 0, "")):
        world.kill(key, by="anna")
    assert (_ended(world, running).state, _ended(world, running).ended_by) == (ExecutionState.KILLED, "anna")
    assert (_ended(world, queued).state, _ended(world, queued).ended_by) == (ExecutionState.SKIPPED, "anna")


def test_a_trigger_for_later() -> None:
    world = _world(Concurrency.ALLOW)
    group = world.trigger("job", world.now + 60 * SECOND)
    world.advance(SECOND)
    world.kill(ExecutionKey("job", group, 0, ""), by="ben")
    assert _ended(world, group).ended_by == "ben"


def test_the_next_leader_knows_it_too() -> None:
    world = _world(Concurrency.ALLOW)
    group = world.trigger("job")
    world.advance(SECOND)
    world.crash()
    world.kill(ExecutionKey("job", group, 1, "n1"), by="anna")
    world.take_lead()
    assert _ended(world, group).ended_by == "anna"


def test_a_newer_run_replaces_it() -> None:
    world = _world(Concurrency.REPLACE)
    group = world.trigger("job")
    world.advance(SECOND)
    world.trigger("job")
    found = _ended(world, group)
    assert (found.state, found.ended_by, found.error) == (ExecutionState.KILLED, "", "a newer run replaced it")
