"""Where chains meet absent nodes, steps that can't run, and the limits of the store."""

import json

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.values.units import HOUR, SECOND
from tests.simulation.chains.test_cases import Chain
from tests.simulation.chains.test_drawn_graphs import rerun
from tests.simulation.core.test_backfills import wanted
from tests.simulation.core.test_dependents import after
from tests.simulation.world import World


@pytest.mark.parametrize("policy", [Concurrency.ALLOW, Concurrency.FORBID, Concurrency.QUEUE_ONE])
def test_a_rerun_that_waits_for_its_node_lets_other_runs_pass(policy: Concurrency) -> None:
    chain = Chain(a="")
    failed = chain.run("a", success=False)
    chain.change("a", tags={}, concurrency=policy, wait_for_target=HOUR)
    chain.drained.add("n1")
    again = rerun(chain, failed, ["n1"])
    for _ in range(2):
        chain.tick()
        chain.trigger("a")
    for _ in range(1 if policy is Concurrency.FORBID else 2):
        assert {each.node for each in chain.running("a")} == {"n2"}
        chain.end("a")
    chain.drained.clear()
    assert chain.end("a") == again


def test_a_backfill_of_a_missed_night_brings_unrelated_parents_back_in_step() -> None:
    chain = Chain(a="", b="", last="a b")
    b = chain.run("b")
    chain.backfill("a", replace(wanted(chain, 1), fires=(chain.now - HOUR,)))
    nights = [[chain.end("a"), b]]
    chain.now += 23 * HOUR
    nights.append([chain.run("a"), chain.run("b")])
    assert chain.joined() == nights


@pytest.mark.parametrize(
    "fields", [{"disabled": True}, {"shadow": True}, {"executor": "external"}, {"tags": {"node": "none"}}], ids=str
)
def test_a_backfill_records_the_steps_that_cannot_run(fields: dict[str, object]) -> None:
    chain = Chain(a="", last="a")
    chain.change("last", **fields)
    chain.backfill("a", backfill := wanted(chain, 4))
    for _ in backfill.fires:
        chain.end("a")
    steps = [(each.scheduled_time, each.state) for each in chain.history.values() if each.job == "last"]
    assert steps == [(fire, "skipped") for fire in backfill.fires]


@pytest.mark.slow
def test_leftovers_of_failed_nights_leave_room_for_tonights_data() -> None:
    names = [f"p{number}" for number in range(20)]
    chain = Chain(root="", **dict.fromkeys(names, "root"), last=" ".join(names))
    for success in [False] * 15 + [True]:
        chain.run("root")
        for name in names:
            chain.end(name, success=success or name != "p0", data='"a.csv"')
    (last,) = chain.running("last")
    assert [run.return_data for run in last.origin.parents] == [{"n1": '"a.csv"'}] * 20


@pytest.mark.slow
def test_the_data_of_200_nodes_reaches_500_dependents() -> None:
    world = World(1, nodes=200, faults=False)
    world.take_lead()
    world.put(Job("a", schedule="@manually"))
    for number in range(500):
        world.put(Job(f"step{number}", depends_on=after("a"), tags={"node": "n1"}))
    group = world.trigger("a")
    world.now += SECOND
    world.settle()
    data = json.dumps("x" * 150)
    for node in world.nodes:
        world._report(
            ExecutionEnded(
                ExecutionKey("a", group, 1, node), ExecutionState.SUCCESS, world.now, world.now, 0, data=data
            )
        )
    world.settle()
    assert [len(record.origin.parents[0].return_data) for record in world.store.runs.values()] == [200] * 500
