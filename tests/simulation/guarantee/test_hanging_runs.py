"""Hanging runs neither pile up without limit nor hold back other jobs."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from dkronpy.cluster.leader.renames import plan_last_batch
from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.admission import control
from dkronpy.core.values.units import MILLISECOND, SECOND
from dkronpy.features.alerts.watchdog.cluster_faults import behind_faults
from dkronpy.features.alerts.watchdog.watchdog import LEADER_IDLE_SECONDS
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import check, run
from tests.simulation.guarantee.test_overload import URGENT, CrashingWorld, SlowWorld, check_all, mixed_jobs
from tests.simulation.guarantee.test_overload import small_limits as small_limits


def with_hanging_runs(monkeypatch: pytest.MonkeyPatch, *, priority: int) -> SlowWorld:
    """Return a cluster that one job has filled with runs that don't end."""
    monkeypatch.setattr(control, "MAX_RUNS_IN_FLIGHT", 40)
    world = SlowWorld(1)
    world.take_lead()
    world.duration = 10**6 * SECOND
    world.put(Job("hangs", 0, schedule="* * * * * *", priority=priority))
    world.advance(45 * SECOND)
    world.duration = MILLISECOND
    return world


def test_important_jobs_stay_on_time_while_hanging_runs_fill_the_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    world = with_hanging_runs(monkeypatch, priority=0)
    world.put(Job("x-urgent", 0, schedule="* * * * * *", notify=URGENT))
    world.put(Job("x-important", 0, schedule="* * * * * *", priority=1))
    world.advance(30 * SECOND)
    assert len(world.delays("hangs")) == 20
    assert len(world.delays("x-")) >= 58
    assert max(world.delays("x-")) <= SECOND
    host = Mock(metrics=Mock(leader_view=LeaderView(world.scheduler, Mock(), lambda: world.now)))
    assert "Too many runs have not ended" in behind_faults(host)["behind"].text
    end_hanging_runs(world)
    check_all(world)


def end_hanging_runs(world: SlowWorld) -> None:
    for node in world.nodes.values():
        node.running.update(dict.fromkeys(node.running, world.now))
    world.finish()
    deadline = world.now + 60 * SECOND
    while world.scheduler.backlogs or world.store.runs:  # With room for so few runs, catching up takes a while.
        assert world.now < deadline
        world.advance(SECOND)


@pytest.mark.slow
@pytest.mark.parametrize("downtime", [2, 40])
def test_a_new_leader_of_a_full_cluster_starts_queued_and_manual_runs(monkeypatch, downtime: int) -> None:
    """The cursor is so old that every job has a backlog, which must be decided before such runs start."""
    world = with_hanging_runs(monkeypatch, priority=0)
    job = Job("important", 0, schedule="* * * * * *", priority=1, catchup=Catchup(600 * SECOND))
    world.put(replace(job, wait_for_target=600 * SECOND))
    world.put(replace(job, name="ordinary", schedule="*/5 * * * * *", priority=0))
    world.advance(40 * SECOND)
    world.crash()
    world.advance(downtime * SECOND)
    world.drained.add("n1")
    world.take_lead()
    world.advance(SECOND)
    world.drained.clear()
    world.advance(15 * SECOND)
    assert len(world.delays("important")) >= 55 + downtime
    world.trigger("ordinary")
    world.advance(5 * SECOND)
    assert not world.store.triggers
    assert len(world.delays("hangs")) == 20
    end_hanging_runs(world)
    for name, edits in world.store.edits.items():
        check(world, name, edits)


def test_the_runs_of_an_important_job_do_not_pile_up_without_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    assert (
        len(with_hanging_runs(monkeypatch, priority=1).delays("hangs"))
        == (control.MAX_RUNS_IN_FLIGHT + control.RESERVED_RUNS) / 2
    )


def test_a_hanging_job_with_a_priority_leaves_urgent_jobs_their_reserve(monkeypatch) -> None:
    world = with_hanging_runs(monkeypatch, priority=1)
    world.put(Job("urgent", 0, schedule="* * * * * *", notify=URGENT))
    world.advance(10 * SECOND)
    assert len(world.delays("urgent")) >= 9


def test_fires_that_expire_in_a_full_cluster_are_recorded_as_missed(monkeypatch) -> None:
    world = with_hanging_runs(monkeypatch, priority=0)
    world.advance(40 * SECOND)
    assert count_missed(world, "hangs") >= 60
    assert len(world.delays("hangs")) == 20


def test_a_leader_that_holds_all_fires_back_does_not_look_stalled(monkeypatch) -> None:
    world = with_hanging_runs(monkeypatch, priority=0)
    commit = world.store.cursor.commit
    world.advance(int(LEADER_IDLE_SECONDS / 2) * SECOND)
    assert not count_missed(world, "hangs")
    assert 1 <= world.store.cursor.commit - commit <= 2


def count_missed(world: SlowWorld, prefix: str) -> int:
    missed = [each for each in world.history.values() if each.reason == Reason.OUTSIDE_WINDOW]
    return sum(each.count for each in missed if each.job.startswith(prefix))


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=60))
def test_every_fire_has_one_outcome_when_leaders_change_in_a_full_cluster(monkeypatch, seed):
    monkeypatch.setattr(control, "MAX_RUNS_IN_FLIGHT", 8)
    world = CrashingWorld(9000 + seed)
    world.duration = 10**6 * SECOND
    world.take_lead()
    for job in mixed_jobs(world)[:10]:
        world.put(job)
    run(world, 3)
    world.duration = MILLISECOND
    for _ in range(3):
        run(world, world.rng.randint(5, 40))
        world.put(world.rng.choice(mixed_jobs(world)))
        world.crash()
        world.advance(world.rng.choice([0, 35]) * SECOND)
    end_hanging_runs(world)
    check_all(world)


class DeadHostWorld(SlowWorld):
    """The runs of jobs whose names begin with `dead` hang until the test finishes."""

    is_down = True

    def _nodes_work(self) -> None:
        for node in self.nodes.values():
            hanging = [key for key in node.running if key[0].startswith("dead")]
            node.running.update(dict.fromkeys(hanging, self.now + SECOND if self.is_down else self.now))
        super()._nodes_work()

    def finish(self) -> None:
        self.is_down = False
        super().finish()

    def add_calls(self, host: str, count: int, *, window: int = 40, **fields) -> None:
        job = Job("", 0, schedule="*/2 * * * * *", executor="http", catchup=Catchup(window * SECOND))
        for number in range(count):
            config = {"url": f"http://user-{number}@{host}.example/{number}"}
            self.put(replace(job, name=f"{host}-{number:02}", executor_config=config, **fields))


@pytest.fixture
def world(monkeypatch) -> DeadHostWorld:
    monkeypatch.setattr(control, "MAX_RUNS_IN_FLIGHT", 40)
    world = DeadHostWorld(1)
    world.take_lead()
    return world


@pytest.mark.slow
@pytest.mark.parametrize("fields", [{}, {"priority": 1}, {"notify": URGENT}])
@pytest.mark.parametrize("window", [40, 600])
def test_a_dead_host_does_not_delay_the_bursts_of_another(world, window, fields) -> None:
    world.add_calls("dead", 20, window=window, **fields)
    world.add_calls("healthy", 10, window=window, **fields)
    world.advance(11 * SECOND)
    since = world.now
    world.advance(100 * SECOND)
    assert len(world.delays("healthy", since)) == 500
    assert max(world.delays("healthy", since)) <= SECOND
    assert len(world.delays("dead")) <= control.MAX_RUNS_IN_FLIGHT / 2 + control.RESERVED_RUNS
    assert world.now - world.scheduler.timeline.peek()[0] <= (window + 1) * SECOND
    end_hanging_runs(world)
    assert bool(count_missed(world, "dead")) == (window == 40)
    check_all(world)


@pytest.mark.parametrize("changes_leader", [False, True])
def test_a_fire_with_a_long_window_does_not_hide_the_misses_behind_it(world, changes_leader) -> None:
    world.add_calls("dead", 20, window=10)
    world.put(replace(world.store.jobs["dead-00"], name="dead-patient", catchup=Catchup(3600 * SECOND)))
    world.advance(30 * SECOND)
    since = world.now
    world.advance(25 * SECOND)
    missed = {each.job for each in world.history.values() if each.counts_as_missed and each.fire > since}
    assert missed == world.store.jobs.keys() - {"dead-patient"}
    if changes_leader:
        world.crash()
        world.take_lead()
    end_hanging_runs(world)
    check_all(world)


@pytest.mark.slow
def test_the_runs_of_many_dead_hosts_do_not_pile_up_without_limit(world) -> None:
    for number in range(60):
        world.add_calls(f"dead{number}", 5)
        world.advance(2 * SECOND)
    assert len(world.delays("dead")) == control.MAX_RUNS_IN_FLIGHT


@pytest.mark.slow
def test_other_jobs_catch_up_after_downtime_while_a_host_is_dead(world) -> None:
    world.max_parts = 15
    world.add_calls("dead", 30, window=600)
    world.add_calls("healthy", 10, window=600, schedule="30 * * * * *")
    world.advance(20 * SECOND)
    world.crash()
    world.advance(50 * SECOND)
    world.take_lead()
    world.advance(2 * SECOND)
    assert len(world.delays("healthy")) == 10
    world.trigger("dead-29")
    world.advance(SECOND)
    assert world.store.triggers
    assert world.scheduler.wake_at(world.now) > world.now, "the leader spins while the trigger waits"
    end_hanging_runs(world)
    for name, edits in world.store.edits.items():
        check(world, name, edits)


@pytest.mark.slow
@pytest.mark.parametrize("changes_leader", [False, True])
def test_the_backlogs_of_a_dead_host_expire_so_that_edits_and_renames_go_on(world, changes_leader) -> None:
    world.add_calls("dead", 40)
    world.advance(39 * SECOND)
    if changes_leader:
        world.crash()
        world.take_lead()
    else:
        world.add_calls("dead", 40, disabled=True)
    world.advance((62 if changes_leader else 43) * SECOND)  # A new leader's backlogs reach up to its start.
    assert world.scheduler.admission.has_too_many_runs
    assert plan_last_batch(world.scheduler) is not None
    end_hanging_runs(world)
    check_all(world)


def test_deleted_jobs_whose_runs_hang_cost_other_steps_nothing(world, monkeypatch) -> None:
    world.add_calls("dead", 5)
    world.advance(5 * SECOND)
    for name in [*world.store.jobs]:
        world.delete(name)
    world.add_calls("healthy", 1)
    world.advance(65 * SECOND)
    looked_up = Mock(wraps=world.scheduler.state)
    monkeypatch.setattr(world.scheduler, "state", looked_up)
    world.advance(5 * SECOND)
    assert {call.args[0] for call in looked_up.call_args_list} == {"healthy-00"}
    assert len(world.store.states) == 6
    end_hanging_runs(world)
    assert [*world.store.states] == ["healthy-00"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=40))
def test_every_fire_has_one_outcome_with_a_dead_host_edits_pauses_and_new_leaders(world, seed) -> None:
    rng = world.rng
    rng.seed(seed)
    world.max_parts = rng.choice([12, 60])
    jobs = [
        replace(job, name=f"{host}-{job.name}", tags={}, executor="http", executor_config={"url": f"http://{host}"})
        for job in mixed_jobs(world)
        for host in [rng.choice(["dead1", "dead2", "healthy"])]
    ]
    for job in jobs:
        world.put(job)
    for number in range(6):
        world.advance(rng.randint(5, 25) * SECOND)
        world.put(replace(rng.choice(jobs), priority=number))
        if number in (2, 3):
            world.pause(number == 2)
        if rng.random() < 0.5:
            world.crash()
            world.advance(rng.choice([0, 35]) * SECOND)
            world.take_lead()
    end_hanging_runs(world)
    check_all(world)
