"""Too many dependent jobs, retries or backfills keep no other work waiting, and take bounded memory."""

from collections import Counter
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, CatchupPolicy, Job, RetryPolicy
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.admission import control
from dkronpy.core.planner.admission.fair_queue import Work
from dkronpy.core.planner.admission.load import Bottleneck, Load
from dkronpy.core.values.units import DAY, HOUR, SECOND
from tests.conftest import sample, seeds
from tests.simulation.core.test_backfills import done, wanted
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

PARENT = Job("parent", 0, schedule="* * * * * *", catchup=Catchup(10 * SECOND), tags={"node": "n1"})


@pytest.fixture(autouse=True)
def few_dependents(monkeypatch: pytest.MonkeyPatch) -> None:
    limit_triggers(monkeypatch, 100)


def limit_triggers(monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    monkeypatch.setattr(control, "MAX_WAITING_DEPENDENTS", count)


def limited_by(limit: str) -> SlowWorld:
    world = SlowWorld(1, nodes=2)
    world.starts["n1"] = 4 if limit == "node" else UNLIMITED
    world.writes = 4 if limit == "history" else UNLIMITED
    if limit == "leader":
        world.steps, world.max_parts = 1, 40
    world.take_lead()
    return world


def add_family(world: SlowWorld, parent: Job, size: int, node: str = "n1") -> None:
    world.put(parent)
    for number in range(size):
        world.put(Job(f"step-{parent.name}-{number:03}", 0, parent_job=parent.name, tags={"node": node}))


def successes(world: SlowWorld) -> Counter[str]:
    return Counter(each.job for each in world.history.values() if each.state is ExecutionState.SUCCESS)


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["node", "history", "leader"])
@pytest.mark.parametrize(("parents", "each"), [(2, 60), (20, 6)])
def test_parents_wait_for_their_dependents_and_other_jobs_overtake_them(limit: str, parents: int, each: int) -> None:
    world = limited_by(limit)
    for number in range(parents):
        add_family(world, replace(PARENT, name=f"parent-{number}"), each)
    world.put(replace(PARENT, name="x-ordinary", schedule="@every 1s"))
    world.put(replace(PARENT, name="x-urgent"))
    world.put(Job("x-child", 0, parent_job="x-urgent", notify=URGENT, tags={"node": "n1"}))
    world.advance(5 * SECOND)
    since = world.now
    most_triggers = overloaded_seconds = 0
    for _ in range(40):
        world.advance(SECOND)
        most_triggers = max(most_triggers, len(world.store.triggers))
        overloaded_seconds += world.scheduler.load.is_overloaded
    assert len(world.delays("x-", since)) >= 115
    assert max(world.delays("x-urgent", since) + world.delays("x-child", since)) <= SECOND
    assert max(world.delays("x-ordinary", since)) <= 2 * SECOND
    assert len(world.delays("step-", since)) > 900
    assert most_triggers < 400
    assert world.most_runs < 130
    assert overloaded_seconds >= 20  # The cluster catches up for a moment when all parents give up fires at once.
    world.finish()
    runs = successes(world)
    for name, job in world.store.jobs.items():
        if job.parents:
            assert runs[name] == runs[job.parent_job] > 1
        else:
            check_counts(world, name, world.store.edits[name])


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["node", "history", "leader"])
@pytest.mark.parametrize("fields", [{"notify": URGENT}, {"priority": 1}], ids=["urgent", "priority"])
def test_an_important_parent_waits_only_when_it_has_used_up_its_share(
    monkeypatch: pytest.MonkeyPatch, limit: str, fields: dict
) -> None:
    limit_triggers(monkeypatch, 200)
    world = limited_by(limit)
    add_family(world, replace(PARENT, **fields), 100)
    add_family(world, replace(PARENT, name="x-small", **fields), 1)
    most_triggers = 0
    for second in range(60):
        world.advance(SECOND)
        most_triggers = max(most_triggers, len(world.store.triggers))
        if second == 4:
            assert len(world.delays("parent")) >= 4
    assert 200 <= most_triggers < 600
    assert len(world.delays("x-small")) >= 58
    assert max(world.delays("x-small")) <= SECOND
    world.finish()
    runs = successes(world)
    assert runs["step-parent-000"] == runs["parent"] > 15
    check_counts(world, "parent", world.store.edits["parent"])


@pytest.mark.slow
def test_many_urgent_parents_with_few_dependents_each_stay_within_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    limit_triggers(monkeypatch, 50)
    world = limited_by("node")
    for number in range(10):
        add_family(world, replace(PARENT, name=f"parent-{number}", notify=URGENT), 6)
    most_triggers = 0
    for _ in range(60):
        world.advance(SECOND)
        most_triggers = max(most_triggers, len(world.store.triggers))
    assert 50 <= most_triggers < 350  # Without the limit, there would be 1,700.


def watch_waiting_dependents(world: SlowWorld, seconds: int) -> int:
    """Let time pass, and return the largest number of dependent jobs that were waiting to start."""
    most = 0
    for _ in range(seconds):
        world.advance(SECOND)
        most = max(most, len(world.store.triggers) + sum(len(run.children) for run in world.store.runs.values()))
    return most


def let_fires_pile_up(world: SlowWorld, cause: str) -> None:
    """Keep the parents from running for five minutes."""
    if cause == "downtime":
        world.crash()
        world.advance(300 * SECOND)
        world.take_lead()
    elif cause == "absent node":
        del world.scheduler.nodes.spools["n2"]
        world.advance(300 * SECOND)
        world._attach(world.nodes["n2"])
    else:  # The leader is too slow for the fires, which become a backlog when their job is edited.
        steps, world.steps = world.steps, 0
        world.advance(300 * SECOND)
        for name in world.scheduler.dependents:
            world.put(replace(world.store.jobs[name], owner="ann"))
        world.steps = steps


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["node", "history", "leader"])
@pytest.mark.parametrize("cause", sample(["downtime", "absent node", "edit"], "downtime"))
@pytest.mark.parametrize("fields", [{}, {"notify": URGENT}], ids=["ordinary", "urgent"])
def test_a_parent_catches_up_only_as_fast_as_its_dependents(limit: str, cause: str, fields: dict) -> None:
    world = limited_by(limit)
    catchup = Catchup(HOUR, CatchupPolicy.ALL)
    add_family(world, replace(PARENT, schedule="*/5 * * * * *", catchup=catchup, tags={"node": "n2"}, **fields), 30)
    world.advance(3 * SECOND)
    let_fires_pile_up(world, cause)
    assert watch_waiting_dependents(world, 15) < 350  # The overdue fires have 1,800 dependents.
    assert len(world.delays("step-")) > 250
    world.speed_up()
    world.advance(40 * SECOND)
    world.finish()
    runs = successes(world)
    assert runs["step-parent-029"] == runs["parent"] >= 71
    assert not any(execution.counts_as_missed for execution in world.history.values())


@pytest.mark.slow
def test_parents_do_not_catch_up_faster_than_the_leader_triggers_dependents(monkeypatch: pytest.MonkeyPatch) -> None:
    limit_triggers(monkeypatch, 200)
    world = limited_by("nothing")
    parent = replace(PARENT, schedule="*/5 * * * * *", catchup=Catchup(HOUR, CatchupPolicy.ALL))
    for number in range(10):
        add_family(world, replace(parent, name=f"parent-{number}"), 40)
    world.advance(3 * SECOND)
    world.steps, world.max_parts = 1, 40
    let_fires_pile_up(world, "downtime")
    assert watch_waiting_dependents(world, 60) < 2000  # The overdue fires have 24,000 dependents.
    assert len(world.delays("step-")) > 1000


@pytest.mark.slow
def test_dependents_count_from_the_start_of_their_parent_because_its_runs_may_end_together() -> None:
    world = limited_by("node")
    world.duration = DAY
    add_family(world, replace(PARENT, tags={"node": "n2"}), 10)
    world.advance(20 * SECOND)
    world.crash()
    world.take_lead()
    world.advance(10 * SECOND)
    assert len(world.delays("parent")) == 5  # Their dependents are half of the limit.
    assert world.now < world.scheduler.wake_at(world.now) <= world.now + TICK, "the leader spins"
    world.duration = TICK
    world.nodes["n2"].running = dict.fromkeys(world.nodes["n2"].running, world.now)
    assert watch_waiting_dependents(world, 10) <= 60
    world.finish()
    assert set(successes(world).values()) == {len(world.delays("parent"))}
    assert world.scheduler.runs.waiting_dependents.total == 0
    check_counts(world, "parent", world.store.edits["parent"])


@pytest.mark.slow
def test_a_small_chain_takes_turns_with_a_large_one() -> None:
    world = limited_by("node")
    add_family(world, PARENT, 300)
    add_family(world, replace(PARENT, name="small"), 1)
    world.advance(20 * SECOND)
    assert len(world.delays("step-small")) >= 18
    assert max(world.delays("step-small") + world.delays("small")) <= SECOND


@pytest.mark.slow
def test_the_burst_of_a_job_waits_for_its_dependents() -> None:
    world = limited_by("node")
    add_family(world, replace(PARENT, schedule="@manually"), 10)
    for _ in range(100):
        world.trigger("parent", world.now + SECOND)
    world.advance(10 * SECOND)
    assert 20 < len(world.delays("parent")) < 70
    world.advance(30 * SECOND)
    assert set(successes(world).values()) == {100}


def test_reversing_a_chain_in_a_burst_blocks_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    world = limited_by("nothing")
    world.duration = DAY
    add_family(world, first := replace(PARENT, name="first", schedule="@manually"), 1)
    world.put(second := replace(first, name="second", schedule="", parent_job="first"))
    for name in ("first", "second") * 5:
        world.trigger(name)
    world.advance(SECOND)

    def end_runs(name: str) -> None:
        running = world.nodes["n1"].running
        running.update({key: world.now for key in running if key[0] == name})
        world.advance(SECOND)

    with monkeypatch.context() as busy:
        busy.setattr(Load, "find_bottleneck", lambda *_: Bottleneck.NODES)
        end_runs("first")
        world.put(replace(second, schedule="@manually", parent_job=""))
        world.put(replace(first, schedule="", parent_job="second"))
        world.advance(SECOND)
        end_runs("second")
        assert any(name == "first" for name, _ in world.store.triggers)
    world.advance(5 * SECOND)
    assert not world.store.triggers


@pytest.mark.slow
def test_backfills_share_a_busy_node_with_fires() -> None:
    world = limited_by("node")
    add_burst(world, 60)
    world.put(replace(PARENT, name="x-ordinary", schedule="@every 1s"))
    for number in range(20):
        world.put(replace(PARENT, name=f"past-{number}", schedule="@manually"))
        world.backfill(f"past-{number}", wanted(world, 40, parallel=10))
    world.advance(20 * SECOND)
    assert max(world.delays("x-ordinary")) <= SECOND
    assert len(world.delays("burst")) > 200
    assert len(world.delays("past")) > 80
    assert world.most_runs < 80
    world.finish()
    assert all(len(done(world, f"past-{number}")) == 40 for number in range(20))


@pytest.mark.slow
def test_alerts_and_queued_runs_get_room_while_retries_fill_every_step() -> None:
    world = limited_by("leader")
    world.fail_rate = 1
    for number in range(100):
        world.put(Job(f"failing-{number}", 0, schedule="@manually", retries=100, retry=RetryPolicy(TICK, 1)))
        world.trigger(f"failing-{number}")
    world.limit("single", 1)
    world.put(Job("queued", 0, schedule="@manually", concurrency_groups=("single",), tags={"node": "n1"}))
    world.advance(10 * SECOND)
    rooms = []
    world.scheduler.observer = Mock(wraps=world.scheduler.observer, plan=lambda step, _: rooms.append(step.has_room(4)))
    for _ in range(3):
        world.trigger("queued")
    world.advance(15 * SECOND)
    assert (
        len(world.scheduler.runs.retries)
        + world.scheduler.fair_queue.sizes[Work.RETRY]
        + len(world.scheduler.inbox.ended)
        > 50
    )
    assert sum(rooms) >= 10
    assert len(world.delays("queued")) == 3


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_every_dependent_has_one_outcome_with_new_leaders_edits_pauses_and_backfills(seed: int) -> None:
    world = CrashingWorld(11_000 + seed)
    world.now += 777  # A backfill's run takes the time as its id, which must not be that of a fire.
    world.take_lead()
    parent = replace(PARENT, starts_at=world.now + 8 * SECOND)  # By then, the leader knows all dependents.
    add_family(world, parent, 12)
    add_family(world, replace(parent, name="other", schedule="*/3 * * * * *"), 3, node="n2")
    add_family(world, world.store.jobs["step-parent-000"], 4)
    run(world, 12)
    world.backfill("parent", wanted(world, 5, parallel=2))
    for number in range(8):
        run(world, world.rng.randint(2, 6))
        job = world.rng.choice([*world.store.jobs.values()])
        world.put(replace(job, priority=world.rng.choice([0, 0, 1])))
        if number in (3, 4):
            world.pause(number == 3)
    world.speed_up()
    run(world, 20)
    world.finish()
    assert not world.store.triggers
    assert len(done(world, "parent")) == 5
    runs = successes(world)
    paused = Counter(each.job for each in world.history.values() if each.reason == Reason.PAUSED)
    for name, job in world.store.jobs.items():
        if job.parents:
            assert runs[name] + paused[name] == runs[job.parent_job], name


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_backlogs_that_wait_for_dependents_end_although_chains_are_reversed(
    monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    limit_triggers(monkeypatch, 6)
    world = CrashingWorld(13_000 + seed)
    world.now += 777  # A dependent's run takes the time as its id, which must not be that of a fire.
    world.take_lead()
    first = replace(PARENT, name="first", catchup=Catchup(HOUR, CatchupPolicy.ALL))
    second = replace(first, name="second", schedule="", parent_job="first")
    add_family(world, first, 5)
    add_family(world, second, 5, node="n2")
    for _ in range(6):
        run(world, world.rng.randint(1, 4))
        if is_down := world.rng.random() < 0.5:
            world.crash()
            world.advance(20 * SECOND)
        first, second = replace(first, name=second.name), replace(second, name=first.name, parent_job=second.name)
        world.put(first)
        world.put(second)
        if is_down:
            world.advance(20 * SECOND)
    world.speed_up()
    world.faults = False
    run(world, 120)
    assert not world.scheduler.backlogs
    world.finish()
    assert not world.store.triggers
    runs = successes(world)
    assert runs["step-first-000"] == runs["first"] > 0
    assert runs["step-second-000"] == runs["second"] > 0
