"""Runs on hundreds of nodes. `World` checks that the store can take every commit."""

import msgspec
import pytest

from dkronpy.core.model.job import Job, RetryPolicy, RetryTarget
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.parameter import Parameter
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.run import MAX_EXECUTIONS_PER_RUN
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.model.notification import Alarm
from tests.conftest import seeds
from tests.simulation.world import SimulatedNode, World

TICK = 20 * SECOND
ERROR = "POST https://billing.example.com/v1/sync: no connection to billing.example.com:443: Connection refused"


class Fleet(World):
    """Many nodes with long names, whose runs all fail with a long error."""

    def __init__(self, nodes: int) -> None:
        super().__init__(1, faults=False)
        names = [f"web-{number}.example.com" for number in range(nodes)]
        self.nodes = {name: SimulatedNode(name) for name in names}
        self.fail_rate = 1.0
        self.duration = 0

    def _report(self, ended: ExecutionEnded) -> None:
        ended = msgspec.structs.replace(ended, error=ERROR, size=1234, sha256="a" * 64)
        self.nodes[ended.key[3]].ended[ended.key] = ended
        super()._report(ended)


def every_hour(retries: int = 0) -> Job:
    retry = RetryPolicy(initial=10 * SECOND)
    return Job("nightly-backup", schedule="0 0 * * * *", executor="shell", retries=retries, retry=retry)


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "retries"), [(MAX_EXECUTIONS_PER_RUN, 0), (150, 8)])
def test_the_history_has_every_result_even_if_the_leader_fails(nodes: int, retries: int) -> None:
    world = Fleet(nodes)
    world.put(every_hour(retries))
    world.take_lead()
    world.advance(3600 * SECOND, TICK)
    for _ in range(retries + 1):
        world.crash()
        world.take_lead()
        world.advance(2600 * SECOND // (retries + 1), TICK)
    assert world.store.runs == {}
    assert len(world.history) == nodes * (retries + 1)
    assert {(run.state, run.error, run.output_sha256) for run in world.history.values()} == {
        (ExecutionState.FAILED, ERROR, "a" * 64)
    }


def test_results_keep_their_details_if_the_history_is_away_while_the_leader_fails(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = Fleet(MAX_EXECUTIONS_PER_RUN)
    world.put(every_hour())
    world.take_lead()
    with monkeypatch.context() as patch:
        patch.setattr(world, "_archive", lambda _: None)
        patch.setattr(world, "_record", lambda _: None)
        world.advance(3700 * SECOND, TICK)
        world.crash()
    assert world.history == {}
    world.take_lead()
    world.advance(TICK, TICK)
    assert {run.error for run in world.history.values()} == {ERROR}


def test_a_run_says_when_it_has_no_room_for_retries() -> None:
    world = Fleet(400)
    world.put(every_hour(retries=1))
    world.take_lead()
    world.advance(3700 * SECOND, TICK)
    final = [run for run in world.history.values() if run.attempt == 1 and "no attempt follows" in run.error]
    assert len(world.history) == MAX_EXECUTIONS_PER_RUN
    assert len(final) == 800 - MAX_EXECUTIONS_PER_RUN


@pytest.mark.slow
def test_fires_are_caught_up_on_many_nodes() -> None:
    world = Fleet(500)
    world.put(msgspec.structs.replace(every_hour(), schedule="*/5 * * * * *"))
    world.take_lead()
    world.advance(5 * SECOND)
    world.crash()
    world.now += 55 * SECOND
    world.take_lead()
    world.advance(SECOND)
    assert len({run.run_id for run in world.history.values() if run.state.may_have_run}) == 12


def test_many_alarms_can_end_at_once() -> None:
    world = World(1, faults=False)
    world.take_lead()
    begun = world.now
    world.store.alarms = {f"node/n{n}": Alarm("it is gone", begun, f"n{n}", ended=begun + SECOND) for n in range(500)}
    world.crash()
    world.take_lead()
    world.advance(60 * SECOND)
    assert world.store.alarms == {}


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [300, MAX_EXECUTIONS_PER_RUN])
def test_the_store_has_room_for_long_names_and_variables(nodes: int) -> None:
    world = Fleet(nodes)
    variables = tuple(Parameter(f"TEXT_{number}", default="x" * 10_000) for number in range(16))
    job = msgspec.structs.replace(every_hour(retries=3), name="ü" * 64, parameters=variables)
    world.put(job)
    world.put(msgspec.structs.replace(job, name="ö" * 64, parameters=(), concurrency_groups=("g" * 64,)))
    world.put(msgspec.structs.replace(every_hour(), name="other"))
    world.take_lead()
    world.advance(3700 * SECOND, TICK)
    refused = {run.error for run in world.history.values() if run.reason == Reason.TOO_MANY_TARGETS}
    assert refused
    assert all("long variables and names" in error for error in refused)
    assert sum(run.job == "other" for run in world.history.values()) == nodes


@pytest.mark.slow
def test_several_runs_can_end_at_once() -> None:
    world = Fleet(300)
    for name in ("backup", "update", "report"):
        world.put(msgspec.structs.replace(every_hour(retries=1), name=name))
    world.take_lead()
    world.advance(3700 * SECOND, TICK)
    assert len(world.history) == 3 * 2 * 300


def test_a_due_fire_does_not_wait_for_the_results_of_a_large_run() -> None:
    world = Fleet(300)
    world.put(every_hour())
    world.put(Job("small", schedule="2 0 * * * *", executor="shell", tags={"node": "web-1.example.com:1"}))
    world.take_lead()
    world.now += 3600 * SECOND
    world.settle()
    scheduler = world.scheduler
    assert scheduler is not None
    results = [
        ExecutionEnded(key, ExecutionState.FAILED, 1, 2, 1) for node in world.nodes.values() for key in node.running
    ]
    assert len(results) == 300
    world.now += 2 * SECOND
    started: list[str] = []
    for result in results[:3]:  # one arrives during each commit
        scheduler.inbox.ended.append(result)
        step = plan(scheduler, world.now, 57)
        assert step is not None
        started += [dispatch.dispatch.job for dispatch in step.dispatches]
    assert started == ["small"]


def test_orders_that_many_nodes_lack_need_few_commits() -> None:
    world = Fleet(500)
    world.put(every_hour())
    world.take_lead()
    world.settle()
    world.now += 3600 * SECOND
    world.crash()
    world.take_lead()
    scheduler = world.scheduler
    assert scheduler is not None
    scheduler.inbox.inventories.clear()
    first, *others = world.nodes.values()
    scheduler.nodes.spools = {first.name: f"spool-{first.name}"}
    while plan(scheduler, world.now, 57) is not None:
        pass
    assert len(scheduler.runs.in_flight) == 1
    for node in others:
        world._attach(node)
    steps = 0
    while plan(scheduler, world.now, 57) is not None:
        steps += 1
    assert steps < 10


@pytest.mark.parametrize("seed", seeds(2, full=15))
def test_each_failed_node_gets_its_own_retry(seed: int) -> None:
    world = World(seed, faults=False, nodes=4)
    world.fail_rate = 1.0
    retry = RetryPolicy(initial=5 * SECOND, on=RetryTarget.ANY)
    world.put(Job("sync", schedule="@manually", executor="shell", retries=1, retry=retry))
    world.take_lead()
    world.trigger("sync")
    world.advance(60 * SECOND)
    retries = [run for run in world.history.values() if run.attempt == 2]
    assert {(run.node, run.retry_of) for run in retries} == {(node, "") for node in world.nodes}
