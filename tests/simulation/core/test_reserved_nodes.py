"""Nodes with limits. No order goes to a node that would refuse it, and a job that none allows is never silent."""

from typing import Any

import pytest

from dkronpy.core.model.job import Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.limits import NO_LIMITS, NodeLimits
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.placement.node_limits import DISCOVERY_PERIOD_NS
from dkronpy.core.values.units import DAY, SECOND
from tests.conftest import seeds
from tests.simulation.core.test_missing_nodes import EACH_SECOND, Absences
from tests.simulation.core.test_scheduling import check, quiet, run
from tests.support.mentions import Mentions

A, B = NodeLimits(users=("a",), agent_user="root"), NodeLimits(users=("b",), agent_user="root")
PLACES = {"one": {"dc": "eu:1"}, "two": {"dc": "eu:2"}, "each": {"dc": "eu"}, "all": {}}


class Reserved(Absences):
    """A world whose nodes have these limits, and must never get an order that they forbid."""

    def __init__(self, *limits: NodeLimits, seed: int = 1, faults: bool = False) -> None:
        super().__init__(seed, nodes=len(limits), faults=faults)
        self.duration = SECOND // 4
        for node, own in zip(self.nodes.values(), limits, strict=True):
            node.limits = own

    def job(self, name: str, user: str, **how: Any) -> None:
        config = {"command": "true", "su": user}
        self.put(Job(name, 0, **{"schedule": "@manually", "executor": "shell", "executor_config": config} | how))

    def reload(self, name: str, limits: NodeLimits) -> None:
        self.nodes[name].limits = limits
        self._attach(self.nodes[name])

    def outcomes(self, job: str, group: int | None = None) -> set[tuple[str, ExecutionState]]:
        runs = [one for one in self.history.values() if one.job == job and group in (None, one.run_id)]
        return {(one.node, one.state) for one in runs}

    def ran(self, job: str) -> set[tuple[str, ExecutionState]]:
        group = self.trigger(job)
        self.advance(3 * SECOND)
        return self.outcomes(job, group)

    def _carry_out(self, step: Batch) -> None:
        for order in (each.dispatch for each in step.dispatches if each.spool):
            assert not self.nodes[order.node].limits.refusal(order.executor, order.config)
        super()._carry_out(step)


def started(*limits: NodeLimits) -> Reserved:
    world = Reserved(*limits)
    world.take_lead()
    world.advance(SECOND)
    return world


@pytest.mark.parametrize("seed", seeds(2, full=20))
def test_each_team_gets_its_own_node_whichever_server_leads(seed: int) -> None:
    world = Reserved(A, B, seed=seed, faults=True)
    world.take_lead()
    for place, tags in PLACES.items():
        for team in "ab":
            world.job(f"{team}-{place}", team, schedule=EACH_SECOND, tags=tags)
    run(world, 20)
    world.faults = False
    world.take_lead()
    world.settle()  # `quiet` disables the jobs, which skips the fires that a dying leader didn't send
    quiet(world)
    for name, edits in world.store.edits.items():
        check(world, name, edits)
        assert world.outcomes(name) == {("n1" if name[0] == "a" else "n2", ExecutionState.SUCCESS)}
    assert not any(execution.declined for execution in world.history.values())


def test_a_job_that_no_node_allows_is_missed_with_the_reason() -> None:
    world = started(A, B, NodeLimits(executors=()))
    world.job("job", "c")
    assert world.ran("job") == {("", ExecutionState.SKIPPED)}
    (record,) = world.history.values()
    assert record.reason == Reason.NO_TARGET
    assert str(record.error) == Mentions("n1 and n2 … allow-su … as c … n3 … allow-executors … shell")
    state = world.store.states["job"]
    assert (state.status, state.missed_count) == (JobStatus.FAILED, 1)
    assert state.outage is not None
    assert state.outage.problem is OutageKind.MISSED


def test_a_run_waits_for_its_own_node_and_not_for_that_of_others() -> None:
    world = started(A, B)
    world.job("job", "a")
    world.leave("n1")
    world.crash()
    world.take_lead()
    assert world.ran("job") == set()
    world.come("n1")
    world.advance(3 * SECOND)
    assert world.outcomes("job") == {("n1", ExecutionState.SUCCESS)}


def test_new_limits_count_at_once_and_start_a_run_that_waits() -> None:
    world = started(A, NO_LIMITS)
    world.job("job", "b", wait_for_target=60 * SECOND)
    assert world.ran("job") == {("n2", ExecutionState.SUCCESS)}
    world.reload("n2", A)
    waiting = world.trigger("job")
    world.advance(3 * SECOND)
    assert world.store.node_limits == {"n1": A, "n2": A}
    world.reload("n1", NO_LIMITS)
    world.advance(3 * SECOND)
    assert world.outcomes("job", waiting) == {("n1", ExecutionState.SUCCESS)}
    assert world.store.node_limits == {"n2": A}


def test_a_retry_only_goes_to_a_node_that_allows_it() -> None:
    world = started(A, B)
    world.fail_rate = 1
    world.job("job", "a", tags=PLACES["one"], retries=2, retry=RetryPolicy(on=RetryTarget.ANY))
    world.trigger("job")
    world.advance(300 * SECOND)
    assert [key[2:] for key in sorted(world.history)] == [(1, "n1"), (2, "n1"), (3, "n1")]


@pytest.mark.parametrize("after", [SECOND // 8, 2 * SECOND])
def test_a_run_leaves_out_a_new_node_that_tells_its_limits_too_late(after: int) -> None:
    world = Reserved(A, B)
    world.leave("n2")  # gossip knows it, but it has had no session yet
    world.take_lead()
    world.job("job", "a")
    world.trigger("job")
    world.advance(after)
    assert [len(record.unpack()) for record in world.store.runs.values()] == [2]
    world.come("n2")
    world.advance(3 * SECOND)
    assert world.outcomes("job") == {("n1", ExecutionState.SUCCESS), ("n2", ExecutionState.SKIPPED)}
    assert (world.store.states["job"].status, world.store.runs) == (JobStatus.SUCCESS, {})


def test_a_run_is_missed_if_all_its_nodes_turn_out_to_refuse_it() -> None:
    world = started(NO_LIMITS)
    world.job("job", "a")
    world.advance(SECOND)
    world._carry_out = lambda _step: None  # type: ignore[method-assign]  # the session ends before the order arrives
    world.trigger("job")
    world.settle()
    del world._carry_out
    world.reload("n1", B)
    world.advance(3 * SECOND)
    (record,) = world.history.values()
    assert (record.state, record.reason) == (ExecutionState.SKIPPED, Reason.NO_TARGET)
    assert str(record.error) == Mentions("n1 … allow-su … as a")
    state = world.store.states["job"]
    assert (state.status, state.missed_count, world.store.runs) == (JobStatus.FAILED, 1, {})


def test_the_limits_of_a_node_end_when_gossip_has_forgotten_it() -> None:
    world = started(A, B, NO_LIMITS)
    world.leave("n2")
    world.restart_servers()
    world.advance(SECOND)
    assert world.store.node_limits == {"n1": A, "n2": B}, "the new leader may not have met it yet"
    world.advance(DAY, DISCOVERY_PERIOD_NS)
    world.leave("n3")
    world.advance(7 * SECOND)
    assert world.store.node_limits == {"n1": A}


def test_a_shell_without_its_line_is_refused_like_any_other_command() -> None:
    world = started(NodeLimits(commands=("true",)))
    world.job("unfinished", "", executor_config={"command": "/bin/sh -c"})
    assert world.ran("unfinished") == {("", ExecutionState.SKIPPED)}
