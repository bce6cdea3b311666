"""Many triggered runs that are due at once all start, and keep no other work waiting."""

from collections import Counter
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.model.runs.execution import ExecutionKey, Reason
from dkronpy.core.planner.admission import control, load
from dkronpy.core.planner.starting import concurrency, triggers
from dkronpy.core.values.units import DAY, SECOND
from dkronpy.features.alerts.watchdog.cluster_faults import behind_faults
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import run
from tests.simulation.guarantee.test_overload import (
    TICK,
    UNLIMITED,
    URGENT,
    CrashingWorld,
    SlowWorld,
    add_burst,
    check_counts,
    small_limits,  # noqa: F401
)

REMIND = Job("remind", 0, schedule="@manually", catchup=Catchup(10 * SECOND), tags={"node": "n1"})


@pytest.fixture(autouse=True)
def small_bursts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(triggers, "MAX_TICKETS_PER_BATCH", 150)
    monkeypatch.setattr(triggers, "MAX_FIRES_AWAITING_NODE", 10)
    monkeypatch.setattr(concurrency, "MAX_FIRES_AWAITING_NODE", 10)
    monkeypatch.setattr(concurrency, "MAX_QUEUED_TRIGGERS", 10)


def with_burst(job: Job = REMIND, count: int = 300) -> SlowWorld:
    """Return a cluster whose node starts ten runs a second. In one second, `count` delayed runs are due."""
    world = SlowWorld(1, nodes=2)
    world.starts["n1"] = 1
    world.take_lead()
    world.put(replace(job, queue_limit=10))
    for _ in range(count):
        world.trigger(job.name, world.now + SECOND)
    return world


def outcomes(world: SlowWorld, prefix: str = "remind") -> Counter[str]:
    return Counter(each.reason or each.state for each in world.history.values() if each.job.startswith(prefix))


def change_leader(world: SlowWorld, outage: int) -> None:
    world.crash()
    world.advance(outage)
    world.take_lead()


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["node", "history", "leader"])
def test_other_runs_overtake_a_burst_that_outlasts_its_window(limit: str) -> None:
    world = with_burst(count=900)
    world.starts["n1"] = 4 if limit == "node" else UNLIMITED
    world.writes = 4 if limit == "history" else UNLIMITED
    if limit == "leader":
        world.steps, world.max_parts = 1, 30
    world.put(Job("x-tick", 0, schedule="* * * * * *", tags={"node": "n1"}))
    world.put(Job("x-child", 0, parent_job="x-tick", tags={"node": "n1"}))
    world.put(replace(REMIND, name="x-other"))
    for _ in range(12):
        world.trigger("x-other")
        world.trigger("x-other", world.now + SECOND // 2)
        world.advance(SECOND)
    assert 200 < len(world.delays("remind")) < 900
    assert len(world.delays("x-")) >= 44
    assert max(world.delays("x-")) <= 2 * SECOND
    assert world.most_runs < 120
    world.advance(60 * SECOND)
    assert outcomes(world) == {"success": 900}
    assert world.store.cursor.burst_periods == ()


def test_a_cancellation_does_not_wait_for_a_burst() -> None:
    world = with_burst()
    world.starts["n1"], world.steps, world.max_parts = UNLIMITED, 1, 30
    world.advance(2 * SECOND)
    last = max(group for _, group in world.store.triggers)
    world.cancel("remind", last)
    world.advance(5 * TICK)
    assert world.history["remind", last, 0, ""].reason == Reason.CANCELLED
    assert len(world.store.triggers) > 100


def test_a_run_by_hand_overtakes_the_burst_of_its_job() -> None:
    world = with_burst()
    world.advance(3 * SECOND)
    group = world.trigger("remind")
    world.advance(2 * SECOND)
    assert ExecutionKey("remind", group, 1, "n1") in world.nodes["n1"].starts


@pytest.mark.slow
@pytest.mark.parametrize("changes_leader", [False, True])
@pytest.mark.parametrize("jobs", [1, 300])
def test_a_flood_of_requests_to_run_now_waits_on_the_leader(jobs: int, changes_leader: bool) -> None:
    world = with_burst(count=0)
    for number in range(jobs):
        world.put(replace(REMIND, name=f"remind-{number}"))
    world.put(Job("x-urgent", 0, schedule="* * * * * *", tags={"node": "n1"}, notify=URGENT))
    world.advance(SECOND)
    for number in range(300):
        world.trigger(f"remind-{number % jobs}")
    world.advance(10 * SECOND)
    if changes_leader:
        change_leader(world, 0)
    world.advance(30 * SECOND)
    assert outcomes(world) == {"success": 300}
    assert world.most_runs < 80
    assert max(world.delays("x-urgent")) < (2 if jobs == 1 else 8) * SECOND


def test_runs_for_the_same_time_start_in_the_order_of_their_requests() -> None:
    world = with_burst(count=0)
    at = world.now + 5 * SECOND
    groups = []
    for _ in range(20):
        groups.append(world.trigger("remind", at))
        world.advance(TICK)
    world.advance(10 * SECOND)
    assert [key[1] for key in world.nodes["n1"].starts] == groups


def test_important_jobs_go_first_and_other_jobs_take_turns() -> None:
    world = with_burst()
    for name, fields in (("second", {}), ("x-urgent", {"notify": URGENT})):
        world.put(replace(REMIND, name=name, **fields))
        for _ in range(30):
            world.trigger(name, world.now + 2 * SECOND)
    world.advance(14 * SECOND)
    assert len(world.delays("x-urgent")) == len(world.delays("second")) == 30
    assert max(world.delays("x-urgent")) < 5 * SECOND


def test_an_urgent_delayed_run_starts_although_the_runs_in_flight_hold_up_a_burst(monkeypatch) -> None:
    monkeypatch.setattr(control, "MAX_RUNS_IN_FLIGHT", 5)
    world = with_burst(count=100)
    world.duration = 600 * SECOND
    for _ in range(10):
        world.trigger("remind")
    world.put(replace(REMIND, name="x-urgent", notify=URGENT))
    world.trigger("x-urgent", world.now + SECOND)
    world.advance(5 * SECOND)
    assert len(world.delays("x-urgent")) == 1
    assert len(world.delays("remind")) < 30


@pytest.mark.slow
def test_bursts_of_triggers_and_of_fires_share_a_busy_node() -> None:
    world = with_burst(count=900)
    add_burst(world, 30)
    world.advance(20 * SECOND)
    since = world.now
    world.advance(40 * SECOND)
    assert len(world.delays("remind", since)) > 80
    assert len(world.delays("burst", since)) > 80


def test_a_steady_stream_of_delayed_runs_does_not_flood_a_node() -> None:
    world = with_burst(count=0)
    for number in range(400):
        world.trigger("remind", world.now + SECOND + number * TICK // 2)
    world.advance(50 * SECOND)
    assert world.most_runs < 60
    assert outcomes(world) == {"success": 400}


def test_a_slow_node_does_not_delay_the_burst_of_another() -> None:
    world = with_burst()
    world.put(replace(REMIND, name="fast", tags={"node": "n2"}))
    for _ in range(100):
        world.trigger("fast", world.now + 2 * SECOND)
    world.advance(8 * SECOND)
    assert outcomes(world, "fast") == {"success": 100}


@pytest.mark.slow
@pytest.mark.parametrize(("outage", "is_missed"), [(0, False), (8, False), (12, True)])
def test_only_the_time_without_a_leader_makes_a_burst_late(outage: int, is_missed: bool) -> None:
    world = with_burst()
    world.advance(20 * SECOND)
    waiting = len(world.store.triggers)
    change_leader(world, outage * SECOND)
    world.advance(20 * SECOND)
    assert waiting > 50
    assert outcomes(world)[Reason.OUTSIDE_WINDOW] == (waiting if is_missed else 0)
    assert outcomes(world)["success"] == 300 - (waiting if is_missed else 0)


@pytest.mark.slow
@pytest.mark.parametrize("returns", [True, False])
def test_a_burst_waits_for_an_absent_node_as_long_as_one_run_does(returns: bool) -> None:
    world = with_burst(replace(REMIND, wait_for_target=10 * SECOND))
    for _ in range(2):  # The second absence ends after the deadline of the first.
        world.drained.clear()
        world.advance(7 * SECOND)
        world.drained.add("n1")
        world.advance(8 * SECOND)
    assert set(outcomes(world)) == {"success"}
    if returns:
        world.drained.clear()
    world.advance(25 * SECOND)
    assert outcomes(world).total() == 300
    assert set(outcomes(world)) == {"success", *([] if returns else [Reason.NO_TARGET, Reason.QUEUE_FULL])}


@pytest.mark.parametrize("is_deleted", [True, False])
def test_disabling_or_deleting_the_job_ends_its_burst(is_deleted: bool) -> None:
    world = with_burst()
    for _ in range(100):
        world.trigger("remind", world.now + DAY)
    world.advance(3 * SECOND)
    if is_deleted:
        world.delete("remind")
    else:
        world.put(replace(REMIND, disabled=True))
    world.advance(10 * SECOND)
    assert len(world.store.triggers) == (0 if is_deleted else 100)
    assert len(world.delays("remind")) < 60


def test_a_long_burst_raises_the_alarm_until_it_is_gone() -> None:
    world = with_burst()
    host = Mock(metrics=Mock(leader_view=LeaderView(world.scheduler, Mock(), lambda: world.now)))
    world.advance(10 * SECOND)
    text = behind_faults(host)["behind"].text
    assert f"A burst of triggered runs is due, with {len(world.store.triggers)} yet to start." in text
    assert world.scheduler.load.bottleneck is load.Bottleneck.NODES
    world.advance(30 * SECOND)
    assert not behind_faults(host)


def test_cancelled_triggers_take_no_memory() -> None:
    world = with_burst(count=0)
    world.advance(SECOND)
    kept = world.trigger("remind", world.now + 30 * SECOND)
    for _ in range(100):
        world.cancel("remind", world.trigger("remind", world.now + DAY))
        world.advance(TICK)
    assert len(world.scheduler.triggers._later) <= 3
    world.advance(21 * SECOND)
    assert [key[1] for key in world.nodes["n1"].starts] == [kept]


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_every_trigger_has_one_outcome_with_new_leaders_edits_pauses_and_cancellations(seed: int) -> None:
    world = CrashingWorld(9000 + seed)
    world.take_lead()
    jobs = [replace(REMIND, name=f"remind-{number}", priority=number // 3) for number in range(4)]
    for job in jobs:
        world.put(job)
    add_burst(world, 5)
    asked = []
    for number in range(8):
        at = world.now + world.rng.randint(1, 5) * SECOND
        names = world.rng.choices([job.name for job in jobs], k=world.rng.choice([2, 60]))
        asked += [(name, world.trigger(name, world.rng.choice([at, at, None]))) for name in names]
        run(world, world.rng.randint(2, 6))
        for key in world.rng.sample(sorted(world.store.triggers), min(len(world.store.triggers), 3)):
            world.cancel(*key)
        world.put(world.rng.choice(jobs))
        if number in (3, 4):
            world.pause(number == 3)
        if number in (5, 6):
            world.drained.symmetric_difference_update({"n1"})
    world.speed_up()
    run(world, 20)
    world.finish()
    recorded = Counter(key[:2] for key in world.history if key[0].startswith("remind") and key[2] <= 1)
    assert recorded == Counter(asked)
    assert not world.store.triggers
    check_counts(world, "burst-000", world.store.edits["burst-000"])
