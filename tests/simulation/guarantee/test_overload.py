"""An overloaded cluster keeps its rate, serves important jobs first, and accounts for each fire."""

from collections import Counter, defaultdict, deque
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from dkronpy.api.runs.explain_words import explain_run
from dkronpy.cluster.leader.renames import plan_last_batch
from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Edit, Job
from dkronpy.core.model.outage import NotifySettings, Urgency
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.planner.admission import control, load
from dkronpy.core.planner.admission.load import Bottleneck
from dkronpy.core.planner.batch import Batch, PendingDispatch
from dkronpy.core.planner.starting import due_fires
from dkronpy.core.planner.timing import timeline
from dkronpy.core.values.units import MILLISECOND, SECOND
from dkronpy.features.alerts.watchdog.cluster_faults import behind_faults
from tests.conftest import seeds
from tests.simulation.core.test_backfills import done, wanted
from tests.simulation.core.test_scheduling import check, owed, quiet, run
from tests.simulation.world import SimulatedNode, World

TICK = 100 * MILLISECOND
UNLIMITED = 10_000
URGENT = NotifySettings(level=Urgency.URGENT)


@pytest.fixture(autouse=True)
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_limits(monkeypatch)


def shrink_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a few dozen jobs do what takes thousands."""
    monkeypatch.setattr(timeline, "MIN_BURST_FIRES", 4)
    monkeypatch.setattr(load, "MIN_NODE_QUEUE_DISPATCHES", 2)
    monkeypatch.setattr(load, "MAX_PENDING_RESULTS", 30)
    monkeypatch.setattr(control, "RESERVED_RUNS", 4)


class SlowWorld(World):
    """A cluster whose leader, nodes and history each handle only so much in a tick."""

    def __init__(self, seed: int, *, nodes: int = 1, faults: bool = False) -> None:
        super().__init__(seed, nodes=nodes, faults=faults)
        self.duration = MILLISECOND
        self.fail_rate = 0
        self.unsent: dict[str, deque[PendingDispatch]] = defaultdict(deque)
        self.unwritten: deque[Execution] = deque()
        self.processor_share = 0.1
        self.most_runs = 0
        self.speed_up()

    def speed_up(self) -> None:
        self.steps = self.writes = UNLIMITED
        self.starts = dict.fromkeys(self.nodes, UNLIMITED)

    def advance(self, ns: int, tick: int = TICK) -> None:
        for _ in range(-(-ns // TICK)):
            self.now += TICK
            self._nodes_work()
            if (scheduler := self.scheduler) is None:
                continue
            for node, queue in self.unsent.items():
                World._carry_out(
                    self, Batch(dispatches=[queue.popleft() for _ in range(min(self.starts[node], len(queue)))])
                )
            for _ in range(min(self.writes, len(self.unwritten))):
                World._archive(self, self.unwritten.popleft())
            for _ in range(self.steps):
                scheduler.load.observe(len(self.unwritten), int(self.now * self.processor_share))
                if not self.step():
                    break

    def committed(self) -> None:
        self.most_runs = max(self.most_runs, len(self.store.runs))

    def take_lead(self) -> None:
        self.unwritten.clear()
        super().take_lead()

    def _attach(self, node: SimulatedNode) -> None:
        self.unsent[node.name].clear()
        super()._attach(node)

    def _carry_out(self, step: Batch) -> None:
        while step.dispatches:
            dispatch = step.dispatches.pop(0)
            self.unsent[dispatch.dispatch.node].append(dispatch)
        super()._carry_out(step)

    def _archive(self, execution: Execution) -> None:
        if self.writes == UNLIMITED:
            super()._archive(execution)
        else:
            self.unwritten.append(execution)

    def finish(self) -> None:
        self.speed_up()
        quiet(self)

    def delays(self, prefix: str, since: int = 0) -> list[int]:
        """Return how late the runs of the jobs with this prefix have started."""
        starts = [each for node in self.nodes.values() for each in node.starts.items()]
        return [at - key[1] for key, at in starts if key[0].startswith(prefix) and at > since]


def add_burst(
    world: World, count: int, policy: CatchupPolicy = CatchupPolicy.ALL, schedule: str = "* * * * * *"
) -> None:
    job = Job("", 0, schedule=schedule, catchup=Catchup(10 * SECOND, policy), tags={"node": "n1"})
    for number in range(count):
        world.put(replace(job, name=f"burst-{number:03}"))


def check_all(world: World) -> None:
    for name, edits in world.store.edits.items():
        check_counts(world, name, edits)
        check(world, name, edits)


def check_counts(world: World, name: str, edits: list[Edit]) -> None:
    """Check that no fire is in two records."""
    records = [each for each in world.history.values() if each.job == name and each.origin is None]
    assert sum(each.count for each in records if each.attempt <= 1) == len(owed(edits, world.now)), name


@pytest.mark.slow
@pytest.mark.parametrize("policy", CatchupPolicy)
def test_three_times_the_load_keeps_the_rate_and_starves_no_job(policy: CatchupPolicy) -> None:
    world = SlowWorld(1)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 30, policy)
    world.advance(20 * SECOND)
    since = world.now
    world.advance(60 * SECOND)
    runs = Counter(key[0] for key, at in world.nodes["n1"].starts.items() if at > since)
    records = [each for each in world.history.values() if each.decided > since and not each.state.may_have_run]
    assert runs.total() >= 0.95 * 600
    assert len(runs) == 30
    assert len(records) < runs.total() / 5
    assert world.most_runs < 80
    assert all("the cluster was behind (its nodes" in explain_reason(each) for each in records)
    latest = {CatchupPolicy.ALL: 10 * SECOND, CatchupPolicy.LATEST: SECOND, CatchupPolicy.NONE: SECOND}[policy]
    assert all(each.decided - each.fire <= latest for each in world.history.values() if each.state.may_have_run)
    world.finish()
    check_all(world)


@pytest.mark.slow
@pytest.mark.parametrize("bottleneck", Bottleneck)
def test_other_jobs_overtake_a_burst_whatever_the_limit_is(bottleneck: Bottleneck) -> None:
    world = SlowWorld(1)
    world.take_lead()
    add_burst(world, 100)
    world.put(Job("x-urgent", 0, schedule="* * * * * *", notify=URGENT))
    world.put(Job("x-important", 0, schedule="* * * * * *", priority=1))
    world.put(Job("x-ordinary", 0, schedule="*/2 * * * * *"))
    world.put(Job("x-parent", 0, schedule="* * * * * *"))
    world.put(Job("child", 0, parent_job="x-parent", notify=URGENT))
    world.advance(2 * TICK)
    if bottleneck is Bottleneck.NODES:
        world.starts["n1"] = 4
    elif bottleneck is Bottleneck.HISTORY:
        world.writes = 4
    else:
        world.steps = 1
        world.max_parts = 23
        world.processor_share = 1 if bottleneck is Bottleneck.LEADER else 0.1
    world.advance(15 * SECOND)
    assert world.scheduler is not None
    assert world.scheduler.load.is_overloaded
    assert world.scheduler.load.bottleneck is bottleneck
    assert max(world.delays("burst")) > 5 * SECOND
    assert len(world.delays("x-")) >= 48
    assert max(world.delays("x-urgent") + world.delays("x-parent") + world.delays("x-important")) <= SECOND
    assert max(world.delays("x-ordinary")) <= 2 * SECOND
    assert world.most_runs < 120
    late = [each for each in world.history.values() if (each.delay or 0) > 4 * SECOND]
    assert {each.obstacle and each.obstacle.behind for each in late} == {bottleneck}
    explanation = explain_run([max(late, key=lambda each: each.delay or 0)], None, None, str)
    assert f"late, because the cluster was behind (its {bottleneck}" in explanation.details


def test_a_burst_is_worked_off_without_losses_and_leaves_no_trace() -> None:
    world = SlowWorld(2)
    world.starts["n1"] = 3
    world.take_lead()
    add_burst(world, 200, schedule="2 * * * * *")
    world.put(Job("tick", 0, schedule="* * * * * *"))
    world.advance(9500 * MILLISECOND)
    assert len(world.delays("burst")) == 200
    assert max(world.delays("tick")) <= SECOND
    world.advance(2 * SECOND)
    assert world.scheduler is not None
    assert not world.scheduler.load.is_behind
    assert all(state.early is None for state in world.store.states.values())


def test_an_urgent_fire_is_found_at_the_end_of_a_large_burst(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(due_fires, "MAX_TICKETS_PER_BATCH", 20)
    world = SlowWorld(2)
    world.take_lead()
    add_burst(world, 200, schedule="2 * * * * *")
    world.put(Job("urgent", 0, schedule="2 * * * * *", notify=URGENT))
    world.advance(SECOND)
    world.steps = 1
    world.advance(3 * SECOND)
    assert [key[0] for key in world.nodes["n1"].starts].index("urgent") < 50


def test_other_jobs_do_not_wait_until_a_burst_is_sorted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(due_fires, "MAX_TICKETS_PER_BATCH", 10)
    world = SlowWorld(2)
    world.take_lead()
    add_burst(world, 400, schedule="2 * * * * *")
    world.put(Job("x-urgent", 0, schedule="2 * * * * *", notify=URGENT))
    world.put(Job("x-important", 0, schedule="2 * * * * *", priority=1))
    world.put(Job("x-ordinary", 0, schedule="2-4 * * * * *"))
    world.put(Job("x-parent", 0, schedule="2 * * * * *"))
    world.put(Job("child", 0, parent_job="x-parent", notify=URGENT))
    world.advance(SECOND)
    world.steps = 1
    world.advance(7 * SECOND)
    assert len(world.delays("x-")) == 6
    assert max(world.delays("x-")) < SECOND
    world.finish()
    del world.store.edits["child"]
    check_all(world)


@pytest.mark.slow
@pytest.mark.parametrize("bottleneck", [Bottleneck.NODES, Bottleneck.LEADER])
@pytest.mark.parametrize("changes_leader", [False, True])
def test_other_jobs_stay_on_time_while_a_late_burst_is_edited(bottleneck: Bottleneck, changes_leader: bool) -> None:
    world = SlowWorld(1)
    world.take_lead()
    add_burst(world, 100)
    burst = [replace(job, catchup=Catchup(600 * SECOND)) for job in world.store.jobs.values()]
    for job in burst:
        world.put(job)
    world.put(Job("x-urgent", 0, schedule="* * * * * *", notify=URGENT))
    world.put(Job("x-ordinary", 0, schedule="@every 1s"))
    world.advance(2 * TICK)
    if bottleneck is Bottleneck.NODES:
        world.starts["n1"] = 4
    else:
        world.steps = 1
        world.max_parts = 29
    world.advance(10 * SECOND)
    for job in burst:
        world.put(replace(job, schedule="@manually"))
    world.advance(2 * SECOND)
    if changes_leader:
        world.crash()
        world.take_lead()
    world.advance(2 * SECOND)
    since = world.now
    world.put(replace(world.store.jobs["x-ordinary"], priority=1))
    world.put(Job("x-new", 0, schedule="* * * * * *"))
    world.advance(5 * SECOND)
    assert world.scheduler is not None
    assert world.scheduler.pending_adoptions
    assert len(world.delays("x-", since)) >= 12
    assert max(world.delays("x-urgent", since)) <= SECOND
    # In such small steps, the adoption of the edited jobs waits for results.
    assert max(world.delays("x-", since)) <= (1 if bottleneck is Bottleneck.NODES else 4) * SECOND
    assert world.most_runs < 120
    world.finish()
    check_all(world)


def test_an_interrupted_adoption_does_not_apply_a_definition_beyond_the_next_edit() -> None:
    world = SlowWorld(1)
    world.take_lead()
    job = world.put(Job("job", 0, schedule="* * * * * *", catchup=Catchup(600 * SECOND)))
    world.advance(SECOND)
    world.crash()
    world.advance(25 * SECOND)
    world.put(replace(job, priority=1))
    world.max_parts = 12
    world.take_lead()
    world.step()
    assert world.store.states["job"].adopting is not None
    world.crash()
    world.advance(SECOND)
    world.put(replace(job, disabled=True))
    world.advance(60 * SECOND)
    world.finish()
    check_all(world)


@pytest.mark.slow
def test_deleted_jobs_that_must_be_remembered_cost_other_steps_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    world = SlowWorld(1)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 60)
    world.advance(30 * SECOND)
    for name in [*world.store.jobs]:
        world.delete(name)
    world.put(Job("tick", 0, schedule="* * * * * *"))
    world.speed_up()
    world.advance(5 * SECOND)
    looked_up = Mock(wraps=world.scheduler.state)
    monkeypatch.setattr(world.scheduler, "state", looked_up)
    world.advance(5 * SECOND)
    assert len(world.store.states) > 30
    assert {call.args[0] for call in looked_up.call_args_list} == {"tick"}
    world.advance(60 * SECOND)
    assert [*world.store.states] == ["tick"]


@pytest.mark.slow
def test_edits_take_effect_while_the_cluster_stays_busy() -> None:
    world = SlowWorld(1)
    world.starts["n1"] = 2
    world.take_lead()
    add_burst(world, 20)
    for number in range(40):  # They keep the node busy.
        world.put(Job(f"other-{number}", 0, schedule="* * * * * *", priority=1))
    world.advance(10 * SECOND)
    add_burst(world, 20, schedule="@daily")
    world.advance(30 * SECOND)
    assert world.scheduler is not None
    assert world.scheduler.load.busy_nodes
    assert not world.scheduler.pending_adoptions
    world.finish()
    check_all(world)


@pytest.mark.slow
def test_fires_that_are_given_up_together_end_at_a_pause_or_a_blackout() -> None:
    world = SlowWorld(1)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 60)
    start = (world.now // SECOND + 20) * SECOND
    for job in [*world.store.jobs.values()]:
        world.put(replace(job, blackouts=(Blackout(start=start, end=start + 3 * SECOND),)))
    world.advance(40 * SECOND)
    world.pause(True)
    world.advance(2 * SECOND)
    world.pause(False)
    world.advance(15 * SECOND)
    world.finish()
    counts = Counter()
    for record in world.history.values():
        counts[record.reason] += record.count
    assert (counts[Reason.EXCLUDED], counts[Reason.PAUSED]) == (3 * 60, 2 * 60)
    assert any(record.count > 1 and record.reason == Reason.OUTSIDE_WINDOW for record in world.history.values())
    check_all(world)


@pytest.mark.slow
@pytest.mark.parametrize("window", [10, 600])
@pytest.mark.parametrize("changes_leader", [False, True])
def test_a_second_pause_does_not_release_the_waiting_fires_of_the_first(window: int, changes_leader: bool) -> None:
    world = SlowWorld(1)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 60)
    for job in [*world.store.jobs.values()]:
        world.put(replace(job, catchup=Catchup(window * SECOND, CatchupPolicy.ALL)))
    world.advance(20 * SECOND)
    for on in [True, False] * 3:
        world.pause(on)
        world.advance(2 * SECOND)
    if changes_leader:
        world.crash()
        world.advance(40 * SECOND)
        world.take_lead()
    world.advance(15 * SECOND)
    world.finish()
    skipped = (record for record in world.history.values() if record.state is ExecutionState.SKIPPED)
    assert sum(record.count for record in skipped if record.reason == Reason.PAUSED) == 6 * 60
    check_all(world)


@pytest.mark.slow
def test_a_job_that_expires_during_an_overload_misses_no_later_fire() -> None:
    world = SlowWorld(1)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 60)
    for number, job in enumerate([*world.store.jobs.values()][::2]):
        world.put(replace(job, expires_at=world.now + number * SECOND))
    world.advance(40 * SECOND)
    world.finish()
    check_all(world)


def test_a_new_leader_does_not_flood_the_nodes_with_old_fires() -> None:
    world = SlowWorld(3)
    world.take_lead()
    for number in range(20):
        world.put(Job(f"job-{number}", 0, schedule="* * * * * *", catchup=Catchup(600 * SECOND)))
    world.advance(SECOND)
    world.crash()
    world.advance(50 * SECOND)
    world.starts["n1"] = 3
    world.take_lead()
    world.advance(5 * SECOND)
    assert world.most_runs < 100
    world.finish()
    check_all(world)


def test_important_jobs_catch_up_first_after_an_outage() -> None:
    world = SlowWorld(3)
    world.take_lead()
    job = Job("", 0, schedule="5 * * * * *", catchup=Catchup(600 * SECOND))
    for number in range(100):
        world.put(replace(job, name=f"job-{number}"))
    world.put(replace(job, name="x-important", priority=1))
    world.put(replace(job, name="x-urgent", notify=URGENT))
    world.advance(SECOND)
    world.crash()
    world.advance(45 * SECOND)
    world.starts["n1"] = 1
    world.take_lead()
    world.advance(SECOND)
    assert [key[0] for key in world.nodes["n1"].starts][:2] == ["x-urgent", "x-important"]
    world.finish()
    check_all(world)


def with_queued_runs(wait: int) -> SlowWorld:
    """Return a cluster whose slow node has just returned. Each of 100 jobs has two runs that wait for it."""
    world = SlowWorld(3)
    world.drained.add("n1")
    world.take_lead()
    for number in range(100):
        name = f"queued-{number:02}"
        world.put(Job(name, 0, schedule="@manually", wait_for_target=wait, priority=5 if number == 99 else 0))
        for _ in range(2):
            world.trigger(name)
    world.advance(2 * SECOND)
    world.starts["n1"] = 1
    world.drained.clear()
    return world


@pytest.mark.slow
@pytest.mark.parametrize("changes_leader", [False, True])
@pytest.mark.parametrize("wait", [5, 600])
def test_the_backlog_of_a_returning_node_delays_no_urgent_run(wait: int, changes_leader: bool) -> None:
    world = with_queued_runs(wait * SECOND)
    world.put(Job("urgent", 0, schedule="* * * * * *", notify=URGENT))
    world.advance(2 * SECOND)
    assert len(world.delays("queued-99")) == 2
    if changes_leader:
        world.crash()
        world.take_lead()
    world.advance(23 * SECOND)
    assert len(world.delays("queued")) == 200
    assert len(world.delays("urgent")) >= 24
    # The whole backlog takes 20 s. A new leader sends the unstarted dispatches again, not in their original order.
    assert max(world.delays("urgent")) <= (2000 if changes_leader else 1200) * MILLISECOND


@pytest.mark.slow
def test_fires_do_not_starve_the_backlog_of_a_returning_node() -> None:
    world = with_queued_runs(600 * SECOND)
    for number in range(12):
        world.put(Job(f"urgent-{number}", 0, schedule="* * * * * *", notify=URGENT))
    world.advance(10 * SECOND)
    busy_since = world.now
    world.advance(20 * SECOND)
    assert len(world.delays("queued", busy_since)) >= 6


def waiting_runs(world: World, job: str) -> list[Execution]:
    return list(world.scheduler.runs.queued(job))


def test_a_queued_run_says_whether_its_node_is_busy_or_absent() -> None:
    world = with_queued_runs(8 * SECOND)
    absent, _ = waiting_runs(world, "queued-98")
    world.advance(SECOND)
    assert "busy" in explain_reason(waiting_runs(world, "queued-98")[0])
    world.drained.add("n1")
    world.advance(SECOND)
    assert waiting_runs(world, "queued-98")[0] == absent
    world.drained.clear()
    world.advance(5 * SECOND)  # The deadlines pass.
    assert ["busy" in explain_reason(each) for each in waiting_runs(world, "queued-98")] == [True, True]


@pytest.mark.slow
def test_a_backlog_of_queued_runs_raises_the_alarm_until_it_is_paused_or_gone() -> None:
    world = with_queued_runs(600 * SECOND)
    host = Mock(metrics=Mock(leader_view=LeaderView(world.scheduler, Mock(), lambda: world.now)))
    for paused in (True, False):
        assert not behind_faults(host)
        world.advance(7 * SECOND)
        assert "waiting for busy nodes" in behind_faults(host)["behind"].text
        world.pause(paused)
        world.advance(10 * SECOND)
        world.pause(False)
    assert not behind_faults(host)
    assert len(world.delays("queued")) == 200


def test_throttled_runs_are_missed_if_the_leader_is_frozen_at_their_deadline() -> None:
    world = with_queued_runs(8 * SECOND)
    world.advance(2 * SECOND)
    waiting = sum(map(len, world.scheduler.queue.by_job.values()))
    world.now += 3600 * SECOND
    world.finish()
    assert sum(each.count for each in world.history.values() if each.reason == Reason.OUTSIDE_WINDOW) == waiting > 100


@pytest.mark.slow
def test_throttled_runs_are_not_missed_because_the_leader_has_many_deadlines_to_handle() -> None:
    world = with_queued_runs(5 * SECOND)
    world.advance(2 * SECOND)
    world.steps = 1
    world.max_parts = 15
    world.advance(10 * SECOND)
    world.finish()
    assert len(world.delays("queued")) == 200


@pytest.mark.parametrize("commit_seconds", [2, 4])
def test_throttled_runs_raise_the_alarm_and_are_not_missed_if_the_store_is_slow(commit_seconds: int) -> None:
    world = with_queued_runs(5 * SECOND)
    view = LeaderView(world.scheduler, Mock(), lambda: world.now)
    world.advance(SECOND)
    world.steps = 1
    for _ in range(10):
        world.now += commit_seconds * SECOND
        world.advance(TICK)
    bottleneck = view.bottleneck
    world.finish()
    assert len(world.delays("queued")) == 200
    assert bottleneck is Bottleneck.NODES


def test_an_edit_loses_no_fire_of_the_second_in_which_the_last_leader_stopped() -> None:
    world = SlowWorld(3)
    world.take_lead()
    add_burst(world, 30)
    world.advance(SECOND - TICK)
    world.put(world.store.jobs["burst-029"])
    world.unseen.clear()
    world.advance(TICK)
    assert world.store.cursor is not None
    assert "" < world.store.cursor.job < "burst-029"
    world.crash()
    world.advance(40 * SECOND)
    world.take_lead()
    world.advance(SECOND)
    world.finish()
    check_all(world)


@pytest.mark.slow
def test_jobs_that_are_due_together_and_must_not_be_late_take_turns() -> None:
    world = SlowWorld(3)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 150, CatchupPolicy.NONE, schedule="*/3 * * * * *")
    world.advance(60 * SECOND)
    assert len(world.delays("burst")) < 150 * 20 / 3
    assert len({key[0] for key in world.nodes["n1"].starts}) == 150


def test_a_rename_finds_its_moment() -> None:
    world = SlowWorld(3)
    world.starts["n1"] = 7
    world.take_lead()
    add_burst(world, 200)
    world.advance(6 * SECOND)
    scheduler = world.scheduler
    assert scheduler is not None
    moments: list[bool] = []
    world.committed = lambda: moments.append(plan_last_batch(scheduler) is not None)  # type: ignore[method-assign]
    world.advance(6 * SECOND)
    assert sum(moments) >= 2


@pytest.mark.slow
def test_a_low_priority_does_not_starve() -> None:
    world = SlowWorld(3)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 30)
    world.put(Job("low", 0, schedule="* * * * * *", priority=-100, catchup=Catchup(5 * SECOND)))
    world.advance(40 * SECOND)
    assert world.delays("low", since=world.now - 20 * SECOND)


def test_a_slow_node_does_not_delay_the_burst_of_another() -> None:
    world = SlowWorld(4, nodes=2)
    world.starts["n1"] = 1
    world.take_lead()
    add_burst(world, 30)
    for number in range(10):
        world.put(Job(f"other-{number}", 0, schedule="* * * * * *", tags={"node": "n2"}))
    world.advance(15 * SECOND)
    assert len(world.delays("other")) >= 140
    assert max(world.delays("other")) <= SECOND


def test_the_backlog_of_a_history_outage_delays_no_run() -> None:
    world = SlowWorld(5)
    world.take_lead()
    assert world.scheduler is not None
    for backlog, bottleneck in ((0, None), (5000, None), (4000, None), (4030, Bottleneck.HISTORY)):
        world.scheduler.load.observe(backlog, 0)
        world.scheduler.load.update(world.now)
        assert world.scheduler.load.find_bottleneck([], 0, 0) is bottleneck


@pytest.mark.slow
def test_waiting_output_holds_back_only_the_nodes_that_have_it() -> None:
    world = SlowWorld(5, nodes=2)
    world.take_lead()
    add_burst(world, 30)
    world.put(Job("urgent", 0, schedule="* * * * * *", tags={"node": "n1"}, notify=URGENT))
    world.put(Job("elsewhere", 0, schedule="* * * * * *", tags={"node": "n2"}))
    world.advance(2 * SECOND)
    world.scheduler.load.waiting_outputs = {"n1": load.MAX_WAITING_OUTPUTS, "n2": 10}
    since = world.now + TICK
    world.advance(20 * SECOND)
    assert len(world.delays("burst", since)) < 100
    for name in ("urgent", "elsewhere"):
        assert len(world.delays(name, since)) >= 19
        assert max(world.delays(name, since)) <= SECOND
    assert world.scheduler.load.bottleneck is Bottleneck.HISTORY
    world.scheduler.load.waiting_outputs = {}
    world.finish()
    check_all(world)


def mixed_jobs(world: World) -> list[Job]:
    rng = world.rng
    return [
        Job(
            f"job-{number:02}",
            0,
            schedule=rng.choice(["* * * * * *", "* * * * * *", "*/2 * * * * *", "@every 3s"]),
            catchup=Catchup(rng.choice([3, 10, 60]) * SECOND, rng.choice(list(CatchupPolicy))),
            concurrency=rng.choice([Concurrency.ALLOW, Concurrency.FORBID]),
            priority=rng.choice([0, 0, 0, 5, -5]),
            shadow=rng.random() < 0.1,
            tags={"node": rng.choice(["n1", "n1", "n2"])},
        )
        for number in range(24)
    ]


class CrashingWorld(SlowWorld):
    """Its leaders live long enough to be overloaded."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed, nodes=2, faults=True)
        self.steps = self.rng.choice([1, UNLIMITED])
        self.max_parts = self.rng.choice([12, 60])
        self.starts["n1"] = 1
        self.overtakes = 0

    def _chance(self, probability: float) -> bool:
        return super()._chance(probability / 5)

    def committed(self) -> None:
        self.overtakes += any(state.early is not None for state in self.store.states.values())


@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_every_fire_has_one_outcome_with_new_leaders_edits_pauses_chains_and_backfills(seed: int) -> None:
    world = CrashingWorld(7000 + seed)
    world.take_lead()
    for job in mixed_jobs(world):
        world.put(job)
    world.put(Job("parent", 0, schedule="*/2 * * * * *", tags={"node": "n1"}))
    world.put(Job("child", 0, parent_job="parent", tags={"node": "n2"}, notify=URGENT))
    world.put(Job("past", 0, schedule="@manually", tags={"node": "n2"}))
    run(world, 5)
    world.backfill("past", wanted(world, 10))
    for number in range(8):
        run(world, world.rng.randint(2, 9))
        world.put(world.rng.choice(mixed_jobs(world)))
        if number in (3, 4):
            world.pause(number == 3)
        if number == 6:
            world.crash()
            world.advance(world.rng.choice([0, 40]) * SECOND)
    world.finish()
    assert world.overtakes
    del world.store.edits["child"]
    check_all(world)
    assert len(done(world, "past")) == 10
    runs = Counter(each.job for each in world.history.values() if each.state is ExecutionState.SUCCESS)
    paused = sum(each.job == "child" and each.reason == Reason.PAUSED for each in world.history.values())
    assert runs["child"] + paused == runs["parent"]


@pytest.mark.parametrize("seed", seeds(2, full=60))
def test_every_fire_has_one_outcome_when_a_slow_node_leaves_and_returns(seed: int) -> None:
    world = CrashingWorld(7500 + seed)
    world.take_lead()
    for job in mixed_jobs(world):
        world.put(job)
    for number in range(6):
        world.drained.symmetric_difference_update({"n1"})
        run(world, world.rng.randint(2, 9))
        world.put(world.rng.choice(mixed_jobs(world)))
        if number in (1, 2):
            world.pause(number == 1)
    world.finish()
    assert any(each.waited_for == Reason.NO_TARGET for each in world.history.values())
    for name, edits in world.store.edits.items():
        check_counts(world, name, edits)


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_no_fire_is_lost_or_repeated_when_the_leader_sees_edits_late(seed: int) -> None:
    world = CrashingWorld(8000 + seed)
    world.lag = 6 * SECOND
    world.take_lead()
    for job in mixed_jobs(world):
        world.put(job)
    for _ in range(40):
        run(world, 1)
        for job in mixed_jobs(world)[:3]:
            world.put(job)
    run(world, 7)
    ended = world.now
    world.finish()
    for name, edits in world.store.edits.items():
        records = [each for each in world.history.values() if each.job == name]
        for fire in owed(edits, ended):
            # The shared record of an older definition may span a fire that only a newer one has.
            own = sum(fire in (each.fire, each.last) for each in records)
            assert own == 1 or (not own and any(each.fire < fire < each.last for each in records)), (name, fire)


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_a_corrected_clock_neither_repeats_nor_loses_a_fire_that_has_overtaken(seed: int) -> None:
    world = CrashingWorld(9000 + seed)
    world.take_lead()
    for job in mixed_jobs(world):
        world.put(job)
    run(world, 3)
    world.clock_off = 25 * SECOND
    run(world, 12)
    world.clock_off = 0
    run(world, 30)
    world.finish()
    check_all(world)
