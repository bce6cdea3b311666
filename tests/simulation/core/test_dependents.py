"""Dependent jobs: each run of a parent starts what it should, once, whatever goes wrong."""

import pytest

from dkronpy.core.model.dependency import Dependency, Parent, ParentOutcome, RequiredParents
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, Reason, Trigger
from dkronpy.core.planner.state.definitions import MAX_DEPENDENTS_WAIT_NS
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import quiet, run
from tests.simulation.world import World

EVER = 10**9 * SECOND
NARROW = 2 * SECOND


def after(*parents: str | Parent, require: RequiredParents = RequiredParents.ALL, window: int = EVER) -> Dependency:
    found = tuple(Parent(parent) if isinstance(parent, str) else parent for parent in parents)
    return Dependency(found, require, window)


def child(name: str, dependency: Dependency) -> Job:
    return Job(name, 0, depends_on=dependency, tags={"node": "n1"})


def groups(world: World, name: str, *states: ExecutionState) -> dict[int, Execution]:
    """Return the job's executions by group, one for each run, optionally only those in these states."""
    return {e.run_id: e for e in world.history.values() if e.job == name and (not states or e.state in states)}


def parents_of(execution: Execution) -> tuple[ParentRun, ...]:
    """Return the parents' runs that started an execution."""
    assert execution.origin is not None
    return execution.origin.parents


def check_used_once(world: World, name: str, window: int, parents: int) -> None:
    """Check that each run has one run of every parent, that no parent's run is used twice, and that all lie within the
    window."""
    used = [run for execution in groups(world, name).values() for run in parents_of(execution)]
    assert len({(run.job, run.run_id) for run in used}) == len(used), "a parent's run was used twice"
    for execution in groups(world, name).values():
        assert execution.trigger is Trigger.PARENT
        assert len({run.job for run in parents_of(execution)}) == parents
        ends = [run.at for run in parents_of(execution)]
        assert max(ends) - min(ends) <= window
    for parent in used:
        ended = [e.finished or 0 for e in world.history.values() if (e.job, e.run_id) == (parent.job, parent.run_id)]
        assert parent.at == max(ended)


@pytest.mark.parametrize("seed", seeds(2, full=60))
def test_every_run_of_a_parent_counts_once_whatever_happens(seed: int) -> None:
    world = World(3000 + seed, nodes=1)
    world.duration = SECOND // 2
    world.take_lead()
    for name, schedule in (("a", "*/2 * * * * *"), ("b", "*/3 * * * * *"), ("c", "@every 5s")):
        world.put(Job(name, 0, schedule=schedule, tags={"node": "n1"}))
    world.put(child("all", after("a", "b", Parent("c", ParentOutcome.COMPLETION))))
    world.put(child("near", after("a", "b", window=NARROW)))
    world.put(
        child(
            "any",
            after(
                Parent("a", ParentOutcome.FAILURE), Parent("c", ParentOutcome.COMPLETION), require=RequiredParents.ANY
            ),
        )
    )
    world.put(child("below", after(Parent("all", ParentOutcome.COMPLETION))))
    wide = [Job(f"wide-{number}", 0, parent_job="c", tags={"node": "n1"}) for number in range(70)]
    for job in wide:
        world.put(job)
    run(world, 12)
    world.crash()
    run(world, world.rng.choice([0, 1, 20]))
    run(world, 12)
    quiet(world)
    quiet(world)
    a, b, c = (
        groups(world, "a", ExecutionState.SUCCESS),
        groups(world, "b", ExecutionState.SUCCESS),
        groups(world, "c", *ExecutionState),
    )
    c = {group: execution for group, execution in c.items() if execution.state.may_have_run}
    assert len(groups(world, "all")) == min(len(a), len(b), len(c))
    check_used_once(world, "all", EVER, 3)
    check_used_once(world, "near", NARROW, 2)
    assert 0 < len(groups(world, "near")) <= min(len(a), len(b))
    assert len(groups(world, "any")) == len(groups(world, "a", ExecutionState.FAILED)) + len(c)
    assert {parents_of(e)[0].run_id for e in groups(world, "below").values()} == set(groups(world, "all"))
    succeeded = {group for group, execution in c.items() if execution.state is ExecutionState.SUCCESS}
    for job in wide:
        assert sorted(parents_of(e)[0].run_id for e in groups(world, job.name).values()) == sorted(succeeded)
    assert not world.store.runs
    assert not world.store.triggers


class OneFault(World):
    """One thing goes wrong: the one with the number `at`."""

    at = 0
    calls = 0

    def _chance(self, probability: float) -> bool:
        self.calls += 1
        return self.calls == self.at


def play(at: int) -> OneFault:
    """Run two parents, a job after both and one more after that. When the leader dies, another one follows."""
    world = OneFault(1)
    world.at = at
    world.fail_rate = 0
    world.rng.randrange = lambda *_: SECOND  # type: ignore[method-assign]
    world.take_lead()
    for name in ("a", "b"):
        world.put(Job(name, 0, schedule="@manually", tags={"node": "n1"}))
    world.put(child("both", after("a", "b")))
    world.put(Job("last", 0, parent_job="both", tags={"node": "n1"}))
    world.advance(SECOND)
    for name in ("a", "a", "b", "a", "b"):
        world.trigger(name)
        for _ in range(4):
            world.advance(SECOND // 2)
            if world.scheduler is None:
                world.take_lead()
    for _ in range(8):
        world.advance(SECOND)
        if world.scheduler is None:
            world.take_lead()
        world._attach(world.nodes["n1"])  # a report is lost only with its session
    return world


@pytest.mark.slow
@pytest.mark.parametrize("part", range(4))
def test_a_fault_at_every_step_changes_nothing(part: int) -> None:
    total = play(0).calls
    assert total > 50
    for at in range(1 + part, total + 1, 4):
        world = play(at)
        both = groups(world, "both", ExecutionState.SUCCESS)
        assert len(both) == 2, f"fault {at}"
        check_used_once(world, "both", EVER, 2)
        assert {parents_of(e)[0].run_id for e in groups(world, "last", ExecutionState.SUCCESS).values()} == set(both)
        assert [found.job for found in world.store.states["both"].met] == ["a"]
        assert not world.store.runs


def quick(dependency: Dependency) -> World:
    """Return a world with a dependent of two jobs whose runs take a second and succeed."""
    world = World(1, faults=False)
    world.fail_rate = 0
    world.rng.randrange = lambda *_: SECOND  # type: ignore[method-assign]
    world.take_lead()
    for name in ("a", "b"):
        world.put(Job(name, 0, schedule="@manually", tags={"node": "n1"}))
    world.put(child("both", dependency))
    world.advance(SECOND)
    return world


def ask(world: World, *names: str) -> None:
    for name in names:
        world.trigger(name)
        world.advance(3 * SECOND)


def test_met_conditions_survive_the_leader() -> None:
    world = quick(after("a", "b"))
    ask(world, "a")
    world.crash()
    world.take_lead()
    ask(world, "b")
    (execution,) = groups(world, "both").values()
    assert [found.job for found in parents_of(execution)] == ["a", "b"]
    assert not world.store.states["both"].met


@pytest.mark.parametrize("new_leader", [False, True])
def test_a_run_counts_for_a_dependent_that_the_leader_has_not_adopted_yet(new_leader: bool) -> None:
    world = quick(after("a", "b"))
    world.trigger("a")
    world.settle()
    assert world.nodes["n1"].running
    if new_leader:
        world.crash()
    world.put(child("alone", after("a")))
    world.put(child("joined", after("a", "b")))
    world.advance(3 * SECOND, tick=3 * SECOND)  # the leader learns of the new jobs and of the result together
    if new_leader:
        world.take_lead()
    ask(world, "b")
    assert [len(groups(world, name)) for name in ("both", "alone", "joined")] == [1, 1, 1]


@pytest.mark.parametrize("new_leader", [False, True])
def test_a_new_parent_waits_for_the_dependents_that_are_written_after_it(new_leader: bool) -> None:
    world = quick(after("a", "b"))
    once = f"@at {format_rfc3339(world.now + 2 * SECOND)}"
    world.put(Job("first", 0, schedule=once, tags={"node": "n1"}), dependents=1)
    world.advance(5 * SECOND)
    world.put(child("second", after("first")), dependents=1)
    if new_leader:
        world.crash()
        world.take_lead()
    world.advance(5 * SECOND)
    world.put(child("third", after("second")))
    world.advance(6 * SECOND)
    assert [len(groups(world, name, ExecutionState.SUCCESS)) for name in ("first", "second", "third")] == [1, 1, 1]


def test_a_new_parent_catches_up_if_its_dependents_never_arrive() -> None:
    world = quick(after("a", "b"))
    world.put(
        Job("first", 0, schedule=f"@at {format_rfc3339(world.now + 2 * SECOND)}", tags={"node": "n1"}), dependents=1
    )
    world.advance(MAX_DEPENDENTS_WAIT_NS - SECOND)
    assert not groups(world, "first")
    world.advance(5 * SECOND)
    assert len(groups(world, "first", ExecutionState.SUCCESS)) == 1


def test_changed_parents_start_over() -> None:
    world = quick(after("a", "b"))
    ask(world, "a")
    world.put(child("both", after("a", "b", window=EVER - 1)))
    world.advance(SECOND)
    assert world.store.states["both"].met
    world.put(child("both", after("a", Parent("b", ParentOutcome.COMPLETION))))
    world.advance(SECOND)
    assert not world.store.states["both"].met
    ask(world, "b", "a")
    assert len(groups(world, "both")) == 1


def test_a_disabled_dependent_is_recorded_as_skipped() -> None:
    world = quick(after("a", "b", require=RequiredParents.ANY))
    world.put(Job("both", 0, depends_on=after("a", "b"), disabled=True, tags={"node": "n1"}))
    world.advance(SECOND)
    ask(world, "a", "b")
    (execution,) = groups(world, "both").values()
    assert (execution.state, execution.reason) == (ExecutionState.SKIPPED, Reason.DISABLED)
    assert parents_of(execution) == tuple(
        ParentRun(name, *groups(world, name), e.finished or 0, e.fire, "success")
        for name in "ab"
        for e in groups(world, name).values()
    )


def test_dependents_start_once_although_the_leader_sees_its_own_triggers_late() -> None:
    world = World(1, faults=False)
    world.take_lead()
    world.lag = 3 * SECOND
    world.fail_rate = 0
    world.duration = 0
    world.put(Job("parent", 0, schedule="@manually", tags={"node": "n1"}))
    names = [f"dependent-{number}" for number in range(100)]  # more than fit in one step
    for name in names:
        world.put(child(name, after("parent")))
    world.advance(5 * SECOND)
    world.trigger("parent")
    world.advance(20 * SECOND)
    assert {name: len(groups(world, name)) for name in names} == dict.fromkeys(names, 1)
    assert not world.store.runs, "no run is left that its node has forgotten"
