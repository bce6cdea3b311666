"""When clocks change, no fire runs twice, and every fire that was due while the clock was right has run."""

from collections import Counter
from unittest.mock import patch

import pytest

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.planner.timing.early_fires import pack_fires, unpack_fires
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import run
from tests.simulation.world import World

HOUR = 3600 * SECOND
SETTLED = 4 * SECOND
"""How long (ns) leaders, which die now and then, may need after the clock was set."""


def jobs() -> list[Job]:
    return [
        Job("each-second", 0, schedule="* * * * * *", tags={"node": "n1"}),
        Job("every-7s", 0, schedule="@every 7s", tags={"node": "n2"}, catchup=Catchup(policy=CatchupPolicy.LATEST)),
        Job("forbid", 0, schedule="*/2 * * * * *", concurrency=Concurrency.FORBID, tags={"node": "n2"}),
        Job("queue", 0, schedule="*/5 * * * * *", concurrency=Concurrency.QUEUE, tags={"node": "n2"}),
    ]


class Clocked(World):
    """A world that remembers when its leader's clock was right."""

    def __init__(self, seed: int, **how: object) -> None:
        super().__init__(seed, nodes=2, **how)  # type: ignore[arg-type]
        self.right: list[tuple[int, int]] = []
        self.since = self.now

    def set_clock(self, ahead: int) -> None:
        """Set the clock, while somebody edits a job."""
        if not self.clock_off:
            self.right.append((self.since + SETTLED, self.now - SETTLED))
        self.clock_off, self.since = ahead, self.now
        self.writes_ahead = max(ahead, 0)
        run(self, self.rng.random() * 3)
        schedule = self.rng.choice(["* * * * * *", "*/2 * * * * *", "*/3 * * * * *", "@manually"])
        if self.rng.random() < 0.2 and "edited" in self.store.jobs:
            self.delete("edited")
        else:
            self.put(Job("edited", 0, schedule=schedule, tags={"node": "n1"}))

    def was_right(self, time: int) -> bool:
        return any(begin < time < end for begin, end in self.right)


def check(world: Clocked, names: list[str]) -> None:
    """Check that no fire ran twice, and that each fire that was due while the clock was right has one record and ran if
    its job allows it."""
    ran = Counter((key[0], key[1]) for node in world.nodes.values() for key in node.starts if key[2] == 1)
    assert not [key for key, count in ran.items() if count > 1]
    records: dict[tuple[str, int], list[ExecutionState]] = {}
    for e in world.history.values():
        if e.trigger is Trigger.SCHEDULE and e.attempt <= 1:
            records.setdefault((e.job, e.fire), []).append(e.state)
            assert e.count > 1 or (e.job, e.fire) in ran or not e.state.may_have_run
    assert not [key for key, states in records.items() if len(states) > 1]
    assert all(fire <= world.now or (name, fire) in ran for name, fire in records), "a future fire has a record"
    begin, end = world.right[0][0] // SECOND + 1, world.now // SECOND
    for second in range(begin, end):
        if "each-second" in names and world.was_right(second * SECOND):
            assert ("each-second", second * SECOND) in ran, second


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_a_clock_that_is_set_only_affects_the_time_it_was_wrong(seed: int) -> None:
    world = Clocked(3000 + seed)
    world.take_lead()
    for job in jobs():
        world.put(job)
    for _ in range(3):
        run(world, 10 + world.rng.random() * 10)
        world.set_clock(world.rng.choice([HOUR, 2 * HOUR, 40 * SECOND, 90 * SECOND, -20 * SECOND, 400 * 24 * HOUR]))
        run(world, world.rng.random() * 40)
        if world.rng.random() < 0.3:
            world.set_clock(world.rng.choice([HOUR, 30 * SECOND]))
            run(world, world.rng.random() * 5)
        world.set_clock(0)
    run(world, 100)
    world.set_clock(0)
    world.faults = False
    run(world, 10)
    check(world, ["each-second"])


def test_edits_by_a_clock_that_was_ahead_apply_once_it_is_right() -> None:
    world = Clocked(1, faults=False)
    world.fail_rate = 0
    world.clock_off = world.writes_ahead = 2 * HOUR
    world.take_lead()
    world.put(Job("old", 0, schedule="* * * * * *", tags={"node": "n1"}))
    world.advance(10 * SECOND)
    ahead = len(world.nodes["n1"].starts)
    assert ahead == 10
    world.clock_off = world.writes_ahead = 0
    world.put(Job("new", 0, schedule="* * * * * *", tags={"node": "n1"}))
    world.advance(10 * SECOND)
    starts = Counter(key[0] for key in world.nodes["n1"].starts)
    assert starts == {"old": ahead + 10, "new": 10}
    assert world.store.jobs["old"].since <= world.now
    assert world.store.jobs["old"].created <= world.now


def test_a_deletion_by_a_clock_that_was_ahead_does_not_affect_the_next_job() -> None:
    world = Clocked(1, faults=False)
    world.fail_rate = 0
    world.clock_off = world.writes_ahead = HOUR
    world.take_lead()
    world.put(Job("job", 0, schedule="* * * * * *", tags={"node": "n1"}))
    world.duration = 20 * SECOND
    world.advance(3 * SECOND)
    world.delete("job")
    world.advance(SECOND)
    assert world.nodes["n1"].running, "the run must be in flight, so that the history can't be deleted yet"
    world.clock_off = world.writes_ahead = world.duration = 0
    world.advance(SECOND)
    created = world.put(Job("job", 0, schedule="* * * * * *", tags={"node": "n1"})).created
    world.advance(60 * SECOND + SECOND // 2)
    assert len([key for key in world.history if created < key[1] <= world.now]) == 60


@pytest.mark.slow
def test_early_fires_do_not_run_again_after_the_job_was_deleted_and_created_again() -> None:
    world = Clocked(1, faults=False)
    world.fail_rate = 0
    world.clock_off = world.writes_ahead = 600 * SECOND
    world.take_lead()
    world.put(Job("job", 0, schedule="* * * * * *", tags={"node": "n1"}))
    world.duration = 0
    world.advance(5 * SECOND)
    early = list(world.nodes["n1"].starts)
    world.clock_off = world.writes_ahead = 0
    world.advance(10 * SECOND)
    world.delete("job")
    world.advance(5 * SECOND)
    world.put(Job("job", 0, schedule="* * * * * *", tags={"node": "n1"}))
    ordered: list[object] = []
    carry_out = world._carry_out
    world._carry_out = lambda step: (
        ordered.extend(dispatch.dispatch.key for dispatch in step.dispatches),
        carry_out(step),
    )  # type: ignore[method-assign, assignment, return-value]
    world.advance(700 * SECOND)
    assert len(ordered) > 600
    assert not set(early) & set(ordered)
    assert world.store.states["job"].early is None, "early fires should be forgotten after their time"
    assert not world.store.states["job"].purge, "the first job's data should be deleted"


def test_the_runs_that_started_early_are_deleted_with_their_job():
    world = Clocked(1, faults=False)
    world.clock_off = world.writes_ahead = 600 * SECOND
    world.take_lead()
    world.put(Job("job", 0, schedule="* * * * * *", tags={"node": "n1"}))
    world.advance(5 * SECOND)
    world.clock_off = world.writes_ahead = 0
    world.advance(10 * SECOND)
    assert any(group > world.now for _, group, _, _ in world.history)
    world.delete("job")
    world.advance(700 * SECOND)
    assert "job" not in world.store.states
    assert not world.history


def order_and_die(world: World) -> None:
    """Let the leader die between its commit of an order and sending it."""
    carry_out = world._carry_out
    with patch.object(world, "_carry_out", lambda step: world.crash() if step.dispatches else carry_out(step)):
        world.advance(SECOND)
    assert world.scheduler is None


def test_an_order_that_never_arrived_is_skipped_if_its_job_was_deleted() -> None:
    world = World(1, faults=False)
    purged: list[Execution] = []
    world.purged = purged.append  # type: ignore[method-assign, assignment]
    world.take_lead()
    world.put(Job("job", 0, schedule="* * * * * *"))
    order_and_die(world)
    world.delete("job")
    world.take_lead()
    world.advance(120 * SECOND)
    assert [(e.state, e.reason) for e in purged] == [(ExecutionState.SKIPPED, Reason.DELETED)]
    assert not world.nodes["n1"].starts


def test_an_early_order_that_never_arrived_leaves_its_fire_to_the_next_job() -> None:
    world = Clocked(1, faults=False)
    world.fail_rate = 0
    job = Job("job", 0, schedule="* * * * * *", tags={"node": "n1"})
    world.clock_off = world.writes_ahead = 100 * SECOND
    world.take_lead()
    world.put(job)
    order_and_die(world)
    ((_, fire),) = world.store.runs
    world.delete("job")
    world.clock_off = world.writes_ahead = 0
    world.take_lead()
    world.advance(5 * SECOND)
    assert not world.history
    world.put(job)
    world.advance(110 * SECOND)
    assert world.nodes["n1"].starts["job", fire, 1, "n1"] == fire


def test_packed_fires_are_small() -> None:
    day = [1_800_000_000 * SECOND + second * SECOND for second in range(86_400)]
    assert len(pack_fires(day)) < 2000
    assert list(unpack_fires(pack_fires(day))) == day
    assert list(unpack_fires(pack_fires(()))) == []
