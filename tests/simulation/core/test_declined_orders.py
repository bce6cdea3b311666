"""Nodes that can't start runs. Their orders go to other nodes, and no fire starts twice."""

from collections import Counter
from typing import Any

import msgspec
import pytest

from dkronpy.core.model.job import Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import Declined, Execution, ExecutionKey, ExecutionState
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.placement.start_failures import (
    DEPRIORITIZATION_NS,
    FAILED_STARTS_THRESHOLD,
    FAILURE_MEMORY_NS,
)
from dkronpy.core.planner.plan import plan
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.core.test_missing_nodes import EACH_SECOND, Absences
from tests.simulation.core.test_scheduling import check, quiet, run
from tests.simulation.world import SimulatedNode

FULL_DISK = "the spool can't be written: No space left on device"
FORBIDDEN = "its allow-su does not let jobs run as root"
NO_RUNNER = "can't start a runner: no memory"
ONE = {"dc": "eu:1"}


class Declining(Absences):
    """A world whose nodes may decline orders. They don't remember that, so the same order may start later."""

    def __init__(self, seed: int = 1, *, nodes: int = 2, faults: bool = False) -> None:
        super().__init__(seed, nodes=nodes, faults=faults)
        self.full: set[str] = set()
        self.forbidden: set[tuple[str, str]] = set()
        """Pairs of a job and a node that refuses it."""
        self.without_runner: set[str] = set()
        self.declined: list[ExecutionKey] = []
        self.duration = SECOND // 4
        self.take_lead()

    def set_runner(self, name: str, *, works: bool) -> None:
        (self.without_runner.discard if works else self.without_runner.add)(name)
        if self.scheduler is not None:
            self._attach(self.nodes[name])

    def starts(self, job: str = "job") -> list[ExecutionKey]:
        return [key for node in self.nodes.values() for key in node.starts if key[0] == job]

    def failing(self) -> dict[str, str]:
        assert self.scheduler is not None
        return self.scheduler.nodes.start_failures.failing_nodes(self.now)

    def _attach(self, node: SimulatedNode) -> None:
        super()._attach(node)
        if self.scheduler is not None and node.name in self.without_runner:
            inventories = self.scheduler.inbox.inventories
            inventories[-1] = node.name, msgspec.structs.replace(inventories[-1][1], fault=NO_RUNNER)

    def _carry_out(self, step: Batch) -> None:
        step.dispatches = [each for each in step.dispatches if self._takes(each.dispatch.key)]
        super()._carry_out(step)

    def _takes(self, key: ExecutionKey) -> bool:
        assert self.scheduler is not None
        job, _, _, node = key
        refused = (job, node) in self.forbidden
        if node in self.without_runner:
            return False
        if key in self.nodes[node].starts or not (refused or node in self.full):
            return True
        self.declined.append(key)
        error = FORBIDDEN if refused else FULL_DISK
        self.scheduler.inbox.ended.append(
            ExecutionEnded(key, ExecutionState.FAILED, None, self.now, error=error, refused=refused, unable=not refused)
        )
        return False


def with_job(nodes: int = 2, **how: Any) -> Declining:
    world = Declining(nodes=nodes)
    world.put(Job("job", 0, **{"schedule": "@manually", "tags": ONE} | how))
    world.advance(SECOND)
    return world


def triggered(world: Declining) -> list[Execution]:
    """Run the job, and return what the history has of that run."""
    group = world.trigger("job")
    world.advance(3 * SECOND)
    return [execution for key, execution in sorted(world.history.items()) if key[:2] == ("job", group)]


def test_a_declined_order_runs_elsewhere_as_the_same_attempt() -> None:
    world = with_job()
    world.full = {"n1"}
    runs = [triggered(world) for _ in range(12)]
    assert {tuple((one.node, one.attempt, one.state) for one in each) for each in runs} == {
        (("n2", 1, ExecutionState.SUCCESS),)
    }
    assert Counter(each[0].declined for each in runs) == {
        (Declined("n1", FULL_DISK),): FAILED_STARTS_THRESHOLD,
        (): 12 - FAILED_STARTS_THRESHOLD,
    }
    state = world.store.states["job"]
    assert (state.success_count, state.error_count, state.status, state.outage) == (12, 0, JobStatus.SUCCESS, None)
    assert not world.store.runs


def test_the_last_node_that_fits_gives_its_reason() -> None:
    world = with_job(nodes=3)
    world.full = set(world.nodes)
    (execution,) = triggered(world)
    assert (execution.state, execution.error) == (ExecutionState.FAILED, FULL_DISK)
    assert sorted([execution.node, *(each.node for each in execution.declined)]) == ["n1", "n2", "n3"]
    assert world.store.states["job"].error_count == 1


@pytest.mark.parametrize("tags", [{}, {"dc": "eu"}, {"dc": "eu:2"}])
def test_no_node_gets_a_run_twice(tags: dict[str, str]) -> None:
    world = with_job(tags=tags)
    world.full = {"n1"}
    for _ in range(2 * FAILED_STARTS_THRESHOLD):
        assert [(one.node, one.state) for one in triggered(world)] == [
            ("n1", ExecutionState.FAILED),
            ("n2", ExecutionState.SUCCESS),
        ]


def test_a_run_on_two_nodes_gets_the_two_that_work() -> None:
    world = with_job(nodes=4, tags={"dc": "eu:2"})
    world.full = {"n1", "n3"}
    for _ in range(10):
        assert [(one.node, one.state) for one in triggered(world)] == [
            ("n2", ExecutionState.SUCCESS),
            ("n4", ExecutionState.SUCCESS),
        ]


@pytest.mark.parametrize("on", list(RetryTarget))
def test_a_declined_retry_changes_its_node_only_if_the_job_allows_that(on: RetryTarget) -> None:
    world = with_job(nodes=3, retries=1, retry=RetryPolicy(initial=2 * SECOND, on=on))
    world.fail_rate = 1
    group = world.trigger("job")
    world.advance(SECOND + SECOND // 2)
    first, retry = world.store.runs["job", group].executions
    world.full, world.fail_rate = {retry.node}, 0
    world.advance(5 * SECOND)
    (second,) = (execution for execution in world.history.values() if execution.attempt == 2)
    if on is RetryTarget.ANY:
        assert second.node not in (first.node, retry.node)
        assert world.store.states["job"].status is JobStatus.SUCCESS
    else:
        assert (second.node, second.error) == (first.node, FULL_DISK)


@pytest.mark.parametrize("on", list(RetryTarget))
@pytest.mark.parametrize("event", ["drain", "absence", "new tags"])
@pytest.mark.parametrize("nodes", [2, 3])
def test_a_retry_that_may_move_leaves_a_node_that_became_unfit(nodes: int, event: str, on: RetryTarget) -> None:
    world = with_job(nodes, retries=1, retry=RetryPolicy(initial=10 * SECOND, on=on))
    world.fail_rate = 1
    first, planned = waiting_retry(world)
    world.fail_rate = 0
    if event == "drain":
        world.drained.add(planned.node)
    elif event == "absence":
        world.leave(planned.node)
    else:
        other = min(world.nodes.keys() - {planned.node})
        world.put(msgspec.structs.replace(world.store.jobs["job"], tags={"node": other}))
    world.advance(15 * SECOND)
    retried_on = [node for _, _, attempt, node in world.starts() if attempt == 2]
    if on is RetryTarget.SAME:
        assert retried_on == ([] if event == "absence" else [first.node])
    else:
        assert len(retried_on) == 1
        assert retried_on != [planned.node]
        assert world.store.states["job"].status is JobStatus.SUCCESS
        assert not world.store.runs


def test_a_kill_follows_a_retry_that_has_moved() -> None:
    world = with_job(retries=1, retry=RetryPolicy(initial=10 * SECOND, on=RetryTarget.ANY))
    world.fail_rate = 1
    first, planned = waiting_retry(world)
    world.drained.add(planned.node)
    world.duration = 1_000_000 * SECOND
    world.advance(15 * SECOND)
    world.kill(planned.key, by="anna")
    world.advance(5 * SECOND)
    assert world.history[ExecutionKey("job", first.run_id, 2, first.node)].state is ExecutionState.KILLED


def test_a_node_that_has_declined_a_job_for_all_nodes_gets_the_retry_itself() -> None:
    world = with_job(tags={}, retries=1, retry=RetryPolicy(initial=2 * SECOND, on=RetryTarget.ANY))
    world.full = {"n1"}
    world.trigger("job")
    world.advance(SECOND)
    world.full = set()
    world.advance(20 * SECOND)
    assert sorted((node, attempt) for _, _, attempt, node in world.starts()) == [("n1", 2), ("n2", 1)]


def waiting_retry(world: Declining) -> tuple[Execution, ...]:
    """Run a job that fails, and return its first attempt and the retry."""
    group = world.trigger("job")
    world.advance(2 * SECOND)
    return world.store.runs["job", group].executions


def test_a_node_that_fails_all_starts_is_passed_over_and_tried_again() -> None:
    world = with_job(schedule=EACH_SECOND)
    world.full = {"n1"}
    world.advance(DEPRIORITIZATION_NS)
    assert (len(world.declined), world.failing()) == (FAILED_STARTS_THRESHOLD, {"n1": FULL_DISK})
    world.advance(DEPRIORITIZATION_NS)
    assert len(world.declined) == FAILED_STARTS_THRESHOLD + 1
    world.full = set()
    world.advance(2 * DEPRIORITIZATION_NS)
    assert world.nodes["n1"].starts
    assert world.failing() == {}


def test_a_node_that_is_passed_over_gets_the_runs_that_no_other_can_take() -> None:
    world = with_job()
    world.full = {"n1"}
    while not world.failing():
        triggered(world)
    world.full = set()
    world.drained.add("n2")
    assert [(one.node, one.state) for one in triggered(world)] == [("n1", ExecutionState.SUCCESS)]


def test_a_node_without_further_orders_stops_counting_as_failing() -> None:
    world = with_job(nodes=1)
    world.full = {"n1"}
    for _ in range(FAILED_STARTS_THRESHOLD):
        triggered(world)
    assert world.failing()
    world.advance(FAILURE_MEMORY_NS, tick=FAILURE_MEMORY_NS)
    assert not world.failing()


def test_a_node_that_refuses_one_job_still_gets_the_others() -> None:
    world = with_job(schedule=EACH_SECOND)
    world.put(Job("other", 0, schedule=EACH_SECOND, tags=ONE))
    world.forbidden = {("job", "n1")}
    world.advance(DEPRIORITIZATION_NS - SECOND)
    assert len(world.declined) == 1
    assert sum(key[3] == "n1" for key in world.starts("other")) > 15
    assert (world.store.states["job"].error_count, world.failing()) == (0, {})


def test_orders_leave_a_node_without_a_runner_or_wait_for_it() -> None:
    world = with_job(schedule=EACH_SECOND)
    world.put(Job("only-there", 0, schedule=EACH_SECOND, tags={"node": "n1:1"}))
    world.advance(SECOND + 3 * SECOND // 4)
    world.without_runner.add("n1")
    world.advance(10 * SECOND)
    world.set_runner("n1", works=False)
    world.advance(10 * SECOND + SECOND)
    assert world.failing() == {"n1": NO_RUNNER}
    assert {each for one in world.history.values() for each in one.declined} == {Declined("n1", NO_RUNNER)}
    assert {job for job, _ in world.store.runs} == {"only-there"}
    world.set_runner("n1", works=True)
    world.settle()
    quiet(world)
    assert {execution.state for execution in world.history.values()} == {ExecutionState.SUCCESS}
    for name in world.store.jobs:
        check(world, name, world.store.edits[name])


def test_a_run_that_is_to_be_killed_goes_nowhere_else() -> None:
    world = with_job()
    world.full = set(world.nodes)
    world.trigger("job")
    assert world.step()
    (key,) = world.declined
    world.full = set()
    world.kill(key, by="me")
    world.advance(3 * SECOND)
    assert world.starts() == []


def test_a_declined_order_is_not_repeated_while_its_report_waits() -> None:
    """The node has room again and begins a new session, but a flood of results is ahead of its report."""
    world = with_job()
    world.full = set(world.nodes)
    world.trigger("job")
    assert world.step()
    assert world.scheduler is not None
    (report,) = world.scheduler.inbox.ended
    world.scheduler.inbox.ended.clear()
    world.full = set()
    world.set_runner(report.key[3], works=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("dkronpy.core.planner.results.endings.apply_results", lambda *_: None)
        world.scheduler.inbox.ended.append(report)
        assert plan(world.scheduler, world.now, 100) is None
    world.advance(3 * SECOND)
    assert len(world.starts()) == 1


@pytest.mark.parametrize("seed", seeds(2, full=60))
def test_no_fire_starts_twice_whatever_happens(seed: int) -> None:
    world = Declining(seed, nodes=4, faults=True)
    world.fail_rate = 0.2
    counts = {"one": 1, "two": 2}
    for name, count in counts.items():
        retry = RetryPolicy(initial=SECOND, on=RetryTarget.ANY)
        world.put(Job(name, 0, schedule=EACH_SECOND, tags={"dc": f"eu:{count}"}, retries=seed % 3, retry=retry))
    for _ in range(40):
        world.full = {name for name in world.nodes if world.rng.random() < 0.4}
        world.forbidden = {("one", world.rng.choice([*world.nodes]))}
        world.set_runner("n4", works=world.rng.random() < 0.7)
        run(world, 2 * world.rng.random())
    world.set_runner("n4", works=True)
    quiet(world)
    assert any(execution.declined for execution in world.history.values())
    assert not world.store.runs
    for name, count in counts.items():
        check(world, name, world.store.edits[name], nodes=count)
        assert max(Counter(key[1:3] for key in world.starts(name)).values()) == count
        ran = {key for key, execution in world.history.items() if key[0] == name and execution.started}
        assert ran == set(world.starts(name))
