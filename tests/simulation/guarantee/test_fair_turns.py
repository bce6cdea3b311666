"""Kinds of work that a busy cluster could pass over for good, one at a time."""

from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy
from dkronpy.core.planner.admission import control, load
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from tests.simulation.guarantee.test_overload import TICK, SlowWorld

EACH_SECOND = Job("", 0, schedule="* * * * * *")
MANUAL = Job("", 0, schedule="@manually")


def start(*jobs, nodes=1):
    world = SlowWorld(2, nodes=nodes)
    world.take_lead()
    for job in jobs:
        world.put(job)
    return world


def starts(world, name, attempt=1):
    return [at for key, at in world.nodes["n1"].starts.items() if (key[0], key[2]) == (name, attempt)]


def test_a_long_backlog_does_not_hold_up_the_jobs_with_later_names():
    busy = replace(EACH_SECOND, name="a", catchup=Catchup(2 * HOUR, CatchupPolicy.ALL))
    world = start(busy, Job("b", 0, schedule="0 30 * * * *", catchup=Catchup(12 * MINUTE)))
    world.advance(SECOND)
    world.crash()
    world.now += 40 * MINUTE
    world.starts["n1"] = 1
    world.take_lead()
    world.advance(30 * SECOND)
    assert len(starts(world, "b")) == 1


def test_a_run_by_hand_does_not_wait_for_the_backlogs_of_other_jobs():
    world = start(*(Job(f"job-{number:03}", 0, schedule="0 30 * * * *") for number in range(700)))
    world.advance(SECOND)
    world.crash()
    world.now += 32 * MINUTE
    world.starts["n1"] = 1
    world.take_lead()
    world.advance(SECOND)
    world.trigger("job-699")
    world.advance(35 * SECOND)
    assert len(starts(world, "job-699")) == 2


def test_a_job_on_every_node_runs_although_they_never_have_room_in_the_same_step():
    singles = (replace(EACH_SECOND, name=f"n{1 + i % 2}-{i}", tags={"node": f"n{1 + i % 2}"}) for i in range(120))
    world = start(*singles, Job("all", 0, schedule="*/5 * * * * *", every_node=True), nodes=2)
    for tick in range(45 * SECOND // TICK):
        world.starts = {"n1": 2 * (tick % 2), "n2": 2 * (1 - tick % 2)}
        world.advance(TICK)
    assert world.scheduler.timeline.next_of("all") > world.now - 5 * SECOND


def test_a_job_that_moves_to_a_full_node_does_not_hold_up_its_former_one():
    world = start(*(replace(MANUAL, name=name, tags={"node": "n1"}) for name in ("moved", "other")), nodes=2)
    world.advance(SECOND)
    world.scheduler.load.waiting_outputs = {"n2": load.MAX_WAITING_OUTPUTS}
    world.trigger("moved")
    world.put(replace(world.store.jobs["moved"], tags={"node": "n2"}))
    world.advance(SECOND)
    world.trigger("other")
    world.advance(SECOND)
    assert len(starts(world, "other")) == 1


def test_the_retries_of_different_jobs_take_turns():
    world = start(*(replace(MANUAL, name=name, retries=1, retry=RetryPolicy(20 * SECOND)) for name in ("a", "b")))
    world.fail_rate = 1
    for _ in range(700):
        world.trigger("a")
    world.advance(5 * SECOND)
    world.trigger("b")
    world.advance(2 * SECOND)
    world.starts["n1"] = 1
    world.advance(50 * SECOND)
    assert len(starts(world, "b", attempt=2)) == 1
    assert len(starts(world, "a", attempt=2)) < 700


def start_with_slow_parent(monkeypatch, *jobs):
    """Return a world in which the running job `slow` has as many dependents as may wait."""
    monkeypatch.setattr(control, "MAX_WAITING_DEPENDENTS", 20)
    steps = (Job(f"step-{number}", 0, parent_job="slow") for number in range(20))
    world = start(replace(EACH_SECOND, name="slow"), *steps, *jobs)
    world.duration = 1000 * HOUR
    world.advance(2 * SECOND)
    return world


def test_the_dependents_of_one_job_do_not_stop_another_parent(monkeypatch):
    parent = replace(EACH_SECOND, name="parent", concurrency=Concurrency.REPLACE)
    world = start_with_slow_parent(monkeypatch, parent, Job("child", 0, parent_job="parent"))
    world.advance(10 * SECOND)
    assert (len(starts(world, "slow")), len(starts(world, "parent")) > 5) == (1, True)


def test_the_timeline_forgets_decided_fires_while_an_older_one_waits(monkeypatch):
    world = start_with_slow_parent(monkeypatch, *(replace(EACH_SECOND, name=f"job-{i}") for i in range(10)))
    world.advance(20 * SECOND)
    assert world.scheduler.fair_queue.deferred
    assert sum(map(len, world.scheduler.timeline._enqueued._names.values())) < 20
