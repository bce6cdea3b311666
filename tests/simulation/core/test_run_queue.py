"""Overlap, concurrency groups and the queue: limits hold at every commit, whatever goes wrong, and every run starts
eventually."""

from collections import Counter
from unittest.mock import Mock

import msgspec
import pytest

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, Trigger
from dkronpy.core.planner.starting.queued import NEWEST_ONLY_POLICIES
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import check, quiet, run
from tests.simulation.world import World
from tests.support.mentions import Mentions

POLICIES = [policy for policy in Concurrency if policy is not Concurrency.ALLOW]


def in_flight(world: World) -> list[Execution]:
    """Return one execution of each run in flight."""
    found: list[Execution] = []
    for record in world.store.runs.values():
        executions = record.executions
        if not executions[0].is_waiting and not all(execution.state.is_final for execution in executions):
            found.append(executions[0])
    return found


def waiting(world: World) -> Counter[str]:
    """Return how many runs are queued, by job."""
    return Counter(record.executions[0].job for record in world.store.runs.values() if record.executions[0].is_waiting)


class Watched(World):
    """Checks after every commit that no limit is exceeded, and that the queue knows which groups have waiters."""

    def _check_waiters(self) -> None:
        queue, jobs = self.scheduler.queue, self.scheduler.jobs
        needed = {group for name in queue.by_job.keys() & jobs.keys() for group in jobs[name].concurrency_groups}
        for group in {group for job in jobs.values() for group in job.concurrency_groups}:
            assert queue.has_waiters([group], jobs) == (group in needed)

    def committed(self) -> None:
        self._check_waiters()
        flying = in_flight(self)
        jobs = Counter(execution.job for execution in flying)
        for name, count in jobs.items():
            job = self.store.jobs.get(name)
            if job is not None and job.concurrency is not Concurrency.ALLOW:
                assert count == 1, f"{name} overlaps with itself"
        places = Counter(e.concurrency_group for e in flying if e.concurrency_group)
        for group, count in places.items():
            assert count <= self.store.limits.get(group, 1), f"{group} has {count} runs"
        queued = (record.executions[0] for record in self.store.runs.values() if record.executions[0].is_waiting)
        # Runs that catch up have a deadline instead of a limit.
        for name, count in Counter(each.job for each in queued if not each.not_before).items():
            job = self.store.jobs.get(name)
            # Policies that keep only the newest end the one before in the step that follows.
            most = {Concurrency.FORBID: 1, Concurrency.QUEUE_ONE: 1}
            if job is not None and job.concurrency not in NEWEST_ONLY_POLICIES:
                assert count <= most.get(job.concurrency, job.queue_limit), f"{count} fires of {name} wait"


@pytest.mark.parametrize("seed", seeds(2, full=60))
def test_limits_hold_and_every_fire_has_one_outcome(seed: int) -> None:
    world = Watched(2000 + seed, nodes=2)
    world.duration = world.rng.choice([SECOND // 2, 2 * SECOND])
    world.limit("two", 2)
    world.take_lead()
    jobs = [
        Job(f"job-{index}", 0, schedule="* * * * * *", tags={"node": f"n{1 + index % 2}"}, concurrency=policy)
        for index, policy in enumerate(POLICIES)
    ]
    jobs += [
        Job("queue-of-3", 0, schedule="* * * * * *", tags={"node": "n1"}, concurrency=Concurrency.QUEUE, queue_limit=3),
        Job("one", 0, schedule="*/2 * * * * *", tags={"node": "n1"}, concurrency_groups=("one",), queue_limit=5),
        Job("two-1", 0, schedule="* * * * * *", tags={"node": "n1"}, concurrency_groups=("two",), queue_limit=5),
        Job("two-2", 0, schedule="@every 2s", tags={"node": "n2"}, concurrency_groups=("two", "one"), priority=5),
        Job("two-3", 0, schedule="@every 3s", tags={"node": "n2"}, concurrency_groups=("two",), retries=2),
        Job("asked", 0, schedule="@manually", tags={"node": "n2"}, concurrency=Concurrency.QUEUE),
        Job("child", 0, parent_job="two-1", tags={"node": "n1"}, concurrency_groups=("two",), queue_limit=1000),
    ]
    for job in jobs:
        world.put(job)
    asked: list[int] = []
    for _ in range(15):
        run(world, 2)
        asked.append(world.trigger("asked"))
        if world.rng.random() < 0.2:
            world.limit("two", world.rng.choice([2, 3]))
            world.store.limits["two"] = 3  # runs that hold a place keep it when there are fewer
    world.crash()
    world.advance(world.rng.choice([0, 3, 45]) * SECOND, tick=10 * SECOND)
    run(world, 10)
    quiet(world)
    for _ in range(10):
        world.advance(30 * SECOND, tick=SECOND)
    assert not waiting(world), "a queued run never started"
    assert not in_flight(world)
    for job in jobs[:-2]:
        check(world, job.name, world.store.edits[job.name])
    groups = {e.run_id for e in world.history.values() if e.job == "asked" and e.trigger is Trigger.MANUAL}
    assert groups == set(asked), "a trigger was lost, or ran as another"
    parents = {e.run_id for e in world.history.values() if e.job == "two-1" and e.state is ExecutionState.SUCCESS}
    children = {e.run_id for e in world.history.values() if e.job == "child"}
    assert len(children) == len(parents)


def simple(seed: int, **how: object) -> World:
    """Return a world with one job on one node, whose runs take `seconds`, without faults."""
    world = Watched(seed, faults=False)
    world.fail_rate = 0
    world.take_lead()
    world.put(Job("job", 0, schedule="@manually", tags={"node": "n1"}, **how))
    world.advance(SECOND)
    return world


def takes(world: World, seconds: int) -> None:
    """Let every run take exactly this time."""
    world.rng.randrange = lambda *_: seconds * SECOND  # type: ignore[method-assign]


def outcomes(world: World) -> list[tuple[str, str]]:
    """Return the outcome of each run, oldest first."""
    return [(e.state.value, e.reason) for _, e in sorted(world.history.items(), key=lambda item: item[0][1])]


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        (Concurrency.FORBID, [("success", ""), ("skipped", "overlap"), ("skipped", "overlap")]),
        (Concurrency.QUEUE_ONE, [("success", ""), ("success", ""), ("skipped", "overlap")]),
        (Concurrency.QUEUE_NEWEST, [("success", ""), ("skipped", "superseded"), ("success", "")]),
        (Concurrency.QUEUE, [("success", ""), ("success", ""), ("success", "")]),
        (Concurrency.CANCEL_OTHER, [("killed", ""), ("skipped", "superseded"), ("success", "")]),
        (Concurrency.REPLACE, [("killed", ""), ("skipped", "superseded"), ("success", "")]),
    ],
)
def test_policies(policy: Concurrency, expected: list[tuple[str, str]]) -> None:
    world = simple(1, concurrency=policy)
    takes(world, 5)
    for _ in range(3):
        world.trigger("job")
        world.advance(SECOND // 4)
    world.advance(30 * SECOND)
    assert outcomes(world) == expected


def test_records_say_what_a_run_waited_for() -> None:
    world = simple(1, concurrency=Concurrency.QUEUE)
    takes(world, 5)
    for _ in range(2):
        world.trigger("job")
    world.advance(30 * SECOND)
    first, second = sorted(world.history.values(), key=lambda execution: execution.run_id)
    assert (first.waited_for, first.not_before) == ("", 0)
    assert (second.waited_for, second.error, second.obstacle) == (Reason.OVERLAP, "", None)
    assert second.not_before - second.decided >= 4 * SECOND
    assert second.started is not None
    assert second.started >= second.not_before
    assert second.start_delay is None, "the schedule did not start it"


def test_triggers_stay_ahead_of_fires() -> None:
    """As in dsari, a trigger replaces the queued run, whatever their times are. A fire does not."""
    world = simple(5, concurrency=Concurrency.QUEUE_NEWEST)
    takes(world, 35)
    world.put(msgspec.structs.replace(world.store.jobs["job"], schedule="*/10 * * * * *"))
    world.advance(31 * SECOND)  # one fire runs, the next waits, the third is skipped
    first = world.trigger("job", env={"ASKED": "first"})
    world.advance(SECOND)
    world.trigger("job", world.now - 60 * SECOND, env={"ASKED": "second"})
    world.advance(10 * SECOND)
    world.put(msgspec.structs.replace(world.store.jobs["job"], schedule="@manually"))
    world.advance(60 * SECOND)
    ran = [e for e in world.history.values() if e.state is ExecutionState.SUCCESS]
    assert [e.env for e in sorted(ran, key=lambda e: e.decided)] == [{}, {"ASKED": "second"}]
    assert world.history["job", first, 0, ""].reason == Reason.SUPERSEDED
    skipped = Counter(e.reason for e in world.history.values() if e.trigger is Trigger.SCHEDULE)
    assert skipped["superseded"] == 1
    assert skipped["overlap"] >= 2


def test_the_queue_is_limited() -> None:
    world = simple(2, concurrency=Concurrency.QUEUE, queue_limit=2)
    takes(world, 5)
    for _ in range(5):
        world.trigger("job")
    world.settle()
    assert waiting(world)["job"] == 2
    world.advance(40 * SECOND)
    assert outcomes(world) == [("success", "")] * 3 + [("skipped", "queue_full")] * 2


def test_triggers_wait_beside_fires_for_a_concurrency_group() -> None:
    """As in dsari with `concurrent_runs`: one fire waits, and so does every trigger."""
    world = World(3, faults=False)
    world.fail_rate = 0
    world.take_lead()
    world.put(Job("other", 0, schedule="@manually", tags={"node": "n1"}, concurrency_groups=("g",)))
    world.put(Job("job", 0, schedule="@every 10s", tags={"node": "n1"}, concurrency_groups=("g",), queue_limit=1))
    world.advance(SECOND)
    takes(world, 45)
    world.trigger("other")
    world.settle()
    takes(world, 1)
    world.advance(15 * SECOND)
    assert waiting(world)["job"] == 1
    asked = [world.trigger("job") for _ in range(3)]
    world.advance(20 * SECOND)
    assert waiting(world)["job"] == 1 + len(asked)
    world.put(msgspec.structs.replace(world.store.jobs["job"], schedule="@manually"))
    world.advance(60 * SECOND)
    ran = [e for e in world.history.values() if e.job == "job" and e.state is ExecutionState.SUCCESS]
    assert {e.run_id for e in ran if e.trigger is Trigger.MANUAL} == set(asked)
    assert len(ran) == len(asked) + 1
    skipped = {(e.trigger, e.reason) for e in world.history.values() if e.state is ExecutionState.SKIPPED}
    assert skipped == {(Trigger.SCHEDULE, Reason.QUEUE_FULL)}


def test_queued_runs_survive_the_leader_and_can_be_cancelled() -> None:
    world = simple(3, concurrency=Concurrency.QUEUE)
    takes(world, 5)
    groups = [world.trigger("job") for _ in range(3)]
    world.settle()
    world.crash()
    world.take_lead()
    world.settle()
    assert world.scheduler is not None
    world.scheduler.kills.request(ExecutionKey("job", groups[2], 0, ""), "me")
    world.advance(20 * SECOND)
    assert outcomes(world) == [("success", ""), ("success", ""), ("skipped", "cancelled")]


def test_queued_runs_end_with_their_job() -> None:
    world = simple(4, concurrency=Concurrency.QUEUE)
    takes(world, 5)
    gone: list[Execution] = []
    world.purged = gone.append  # type: ignore[method-assign]
    for _ in range(3):
        world.trigger("job")
    world.advance(SECOND)
    world.delete("job")
    world.advance(20 * SECOND)
    assert sorted((e.state.value, e.reason) for e in gone) == [("skipped", "deleted")] * 2 + [("success", "")]


def test_queued_runs_wait_during_a_pause() -> None:
    world = simple(5, concurrency=Concurrency.QUEUE)
    takes(world, 2)
    world.trigger("job")
    world.trigger("job")
    world.settle()
    world.pause(True)
    world.advance(10 * SECOND)
    assert waiting(world)["job"] == 1
    world.pause(False)
    world.advance(10 * SECOND)
    assert outcomes(world) == [("success", ""), ("success", "")]


def test_a_run_starts_if_its_node_returns_in_time() -> None:
    world = simple(6, wait_for_target=60 * SECOND)
    world.drained.add("n1")
    world.trigger("job")
    world.advance(30 * SECOND)
    assert waiting(world)["job"] == 1
    world.crash()
    world.take_lead()
    world.drained.clear()
    world.advance(10 * SECOND)
    assert outcomes(world) == [("success", "")]


def test_a_run_is_missed_if_its_node_does_not_return() -> None:
    world = simple(7, wait_for_target=10 * SECOND)
    world.drained.add("n1")
    for _ in range(2):
        world.trigger("job")
        world.advance(5 * SECOND)
    assert waiting(world)["job"] == 2
    world.advance(5 * SECOND)
    assert waiting(world)["job"] == 1, "each run should wait for its own time limit"
    world.advance(6 * SECOND)
    assert outcomes(world) == [("missed", Reason.NO_TARGET)] * 2


def test_concurrency_groups_are_fair_and_respect_priority() -> None:
    world = Watched(8, faults=False)
    world.fail_rate = 0
    takes(world, 1)
    world.take_lead()
    for name, priority in (("busy", 0), ("rare", 0), ("vital", 10)):
        world.put(
            Job(
                name,
                0,
                schedule="@manually",
                tags={"node": "n1"},
                concurrency_groups=("g",),
                priority=priority,
            )
        )
    world.advance(SECOND)
    for _ in range(5):
        world.trigger("busy")
    world.settle()
    world.trigger("rare")
    world.trigger("rare")
    world.settle()
    world.trigger("vital")
    world.advance(30 * SECOND)
    order = [key[0] for key, _ in sorted(world.nodes["n1"].starts.items(), key=lambda item: item[1])]
    assert order == ["busy", "vital", "busy", "rare", "busy", "rare", "busy", "busy"] or order == [
        "busy",
        "vital",
        "rare",
        "busy",
        "rare",
        "busy",
        "busy",
        "busy",
    ]
    assert {e.concurrency_group for e in world.history.values()} == {"g"}


@pytest.mark.slow
def test_every_priority_gets_its_turn() -> None:
    world = Watched(9, faults=False)
    world.fail_rate = 0
    takes(world, 2)
    world.take_lead()
    world.put(Job("steady", 0, schedule="* * * * * *", tags={"node": "n1"}, concurrency_groups=("g",), priority=1))
    world.put(Job("modest", 0, schedule="@manually", tags={"node": "n1"}, concurrency_groups=("g",)))
    world.advance(5 * SECOND)
    world.trigger("modest")
    world.advance(1300 * SECOND, tick=SECOND)
    assert [e.state for e in world.history.values() if e.job == "modest"] == [ExecutionState.SUCCESS]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("concurrency", "limit"), [(Concurrency.FORBID, 100), (Concurrency.QUEUE_NEWEST, 100), (Concurrency.ALLOW, 1)]
)
def test_a_group_that_is_always_full_is_no_outage(concurrency: Concurrency, limit: int) -> None:
    world = World(1, faults=False)
    world.fail_rate, world.duration = 0, SECOND
    world.take_lead()
    for number in range(6):
        job = Job(f"job-{number}", 0, schedule="*/2 * * * * *", concurrency=concurrency, queue_limit=limit)
        world.put(msgspec.structs.replace(job, concurrency_groups=("checks",)))
    world.advance(300 * SECOND)
    skipped = Counter(
        execution.job for execution in world.history.values() if execution.state is ExecutionState.SKIPPED
    )
    assert len(skipped) == 6
    assert min(skipped.values()) > 20
    assert [state.outage for state in world.store.states.values()] == [None] * 6


def test_a_run_that_never_ends_is_an_outage_of_its_job() -> None:
    world = World(1, faults=False)
    world.duration = 10_000 * SECOND
    world.take_lead()
    world.put(Job("job", 0, schedule="*/2 * * * * *", concurrency=Concurrency.FORBID, concurrency_groups=("checks",)))
    world.advance(20 * SECOND)
    outage = world.store.states["job"].outage
    assert outage is not None
    assert str(outage.detail) == Mentions("3 runs … skipped")


def test_a_long_queue_is_not_searched_for_each_free_slot(monkeypatch: pytest.MonkeyPatch) -> None:
    world = Watched(1, faults=False)
    world.fail_rate = 0
    world.duration = SECOND // 10
    world.take_lead()
    jobs = [Job(f"job{n}", 0, schedule="@manually", concurrency_groups=("g",), priority=n % 3) for n in range(100)]
    for job in jobs:
        world.put(job)
    world.advance(SECOND)
    looked_at = Mock(wraps=world.scheduler.runs.placeholder)
    monkeypatch.setattr(world.scheduler.runs, "placeholder", looked_at)
    for job in jobs:
        world.trigger(job.name)
    world.advance(SECOND)
    world.put(msgspec.structs.replace(jobs[99], priority=5))
    world.put(msgspec.structs.replace(jobs[96], concurrency_groups=()))
    world.advance(60 * SECOND)
    started = [key[0] for key in world.nodes["n1"].starts]
    assert len(started) == len(jobs)
    assert {"job96", "job99"} < set(started[:10])
    priorities = [world.store.jobs[name].priority for name in started[10:]]
    assert priorities == sorted(priorities, reverse=True)
    assert looked_at.call_count < 5 * len(jobs)
