"""A step with `same_node` runs where its parent ran."""

import pytest

from dkronpy.core.model.job import Job, parse_job
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.fields import SpecError
from tests.simulation.core.test_scheduling import quiet, run
from tests.simulation.world import World

STEP = Job("load", parent_job="export", same_node=True, every_node=False)


def start(seed, *, faults=False, **parent):
    world = World(seed, nodes=4, faults=faults)
    world.fail_rate = 0
    world.take_lead()
    world.put(Job("export", **{"schedule": "@manually", "every_node": False, **parent}))
    world.put(STEP)
    run(world, 1)
    return world


def runs_of(world, name):
    return [execution for execution in world.history.values() if execution.job == name]


def test_each_step_follows_its_own_parent_through_failovers():
    world = start(1, faults=True, schedule="@every 1s")
    run(world, 40)
    quiet(world)
    parents = {each.run_id: each.node for each in runs_of(world, "export")}
    steps = runs_of(world, "load")
    assert len({step.node for step in steps}) > 1
    assert all(step.node == parents[step.origin.parents[0].run_id] for step in steps)


def test_a_step_follows_a_parent_to_several_nodes():
    world = start(2, every_node=True)
    world.trigger("export")
    run(world, 10)
    assert sorted(step.node for step in runs_of(world, "load")) == [*world.nodes]


def test_a_run_by_hand_gets_the_node_of_the_parents_last_run():
    world = start(3)
    world.trigger("export")
    run(world, 10)
    for _ in range(8):
        world.trigger("load")
    run(world, 10)
    assert [step.node for step in runs_of(world, "load")] == [runs_of(world, "export")[0].node] * 9


def test_a_step_waits_for_its_node_instead_of_taking_another():
    world = start(4)
    group = world.trigger("export")
    world.settle()
    node = world.store.runs["export", group].executions[0].node
    world.drained.add(node)
    run(world, 20)
    assert not runs_of(world, "load")
    world.drained.clear()
    run(world, 10)
    assert [(step.node, step.state) for step in runs_of(world, "load")] == [(node, ExecutionState.SUCCESS)]


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"schedule": "@daily"}, "same_node"),
        ({"depends_on": ["a", "b"]}, "same_node"),
        ({"depends_on": "a", "retry": {"on": "any"}}, "retry.on"),
    ],
)
def test_a_job_that_has_no_single_node_to_follow_is_refused(fields, field):
    with pytest.raises(SpecError) as caught:
        parse_job({"name": "load", "same_node": True, **fields})
    assert [name for name, _ in caught.value.errors] == [field]
