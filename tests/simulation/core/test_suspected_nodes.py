"""Nodes that gossip suspects while their sessions still last."""

from typing import Any

import pytest

from dkronpy.core.model.job import RetryPolicy, RetryTarget
from dkronpy.core.model.runs.execution import ExecutionState
from tests.simulation.core.test_declined_orders import Declining, triggered, with_job


def suspecting(suspected: set[str], **how: Any) -> Declining:
    world = with_job(nodes=3, **how)
    assert world.scheduler is not None
    world.scheduler.nodes.suspected = suspected
    return world


def nodes_of_runs(world: Declining) -> set[tuple[str, ...]]:
    """Run the job several times, and return on which nodes each run has succeeded."""
    return {tuple(one.node for one in triggered(world) if one.state is ExecutionState.SUCCESS) for _ in range(12)}


@pytest.mark.parametrize(
    ("tag", "suspected", "expected"),
    [
        ("eu:1", {"n1"}, {("n2",), ("n3",)}),
        ("eu:2", {"n1"}, {("n2", "n3")}),
        ("eu:2", {"n1", "n2"}, {("n1", "n3"), ("n2", "n3")}),
        ("eu:1", {"n1", "n2", "n3"}, {("n1",), ("n2",), ("n3",)}),
        ("eu", {"n1"}, {("n1", "n2", "n3")}),
    ],
)
def test_a_suspected_node_gets_only_the_runs_that_need_it(
    tag: str, suspected: set[str], expected: set[tuple[str, ...]]
) -> None:
    assert nodes_of_runs(suspecting(suspected, tags={"dc": tag})) == expected


def test_a_declined_order_avoids_a_suspected_node() -> None:
    world = suspecting({"n1"})
    world.full = {"n2"}
    assert nodes_of_runs(world) == {("n3",)}
    assert world.declined


def test_a_retry_avoids_a_suspected_node() -> None:
    world = suspecting({"n1"}, retries=1, retry=RetryPolicy(on=RetryTarget.ANY))
    world.fail_rate = 1
    assert {frozenset(one.node for one in triggered(world)) for _ in range(12)} == {frozenset({"n2", "n3"})}
