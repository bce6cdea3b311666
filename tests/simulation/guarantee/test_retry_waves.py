"""Retries that are all due at once, as after an outage, keep no other work waiting, and each of them starts once."""

from collections import Counter
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.job import Job, RetryPolicy, RetryTarget
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.planner.admission.fair_queue import FAIR_TURN_INTERVAL, Work
from dkronpy.core.planner.admission.load import Bottleneck
from dkronpy.core.planner.batch import Batch
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.watchdog.cluster_faults import behind_faults
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import run
from tests.simulation.guarantee.test_overload import (
    TICK,
    UNLIMITED,
    URGENT,
    CrashingWorld,
    SlowWorld,
    small_limits,  # noqa: F401
)

WAVE = 400
FAILING = Job("", 0, schedule="@manually", retries=1, retry=RetryPolicy(20 * SECOND), tags={"node": "n1"})
PROBE = Job("x-ordinary", 0, schedule="* * * * * *", tags={"node": "n1"})


class WaveWorld(SlowWorld):
    """A cluster in which every run fails, and whose nodes can disconnect."""

    def __init__(self) -> None:
        super().__init__(1, nodes=2)
        self.fail_rate = 1
        self.dispatches = Counter()
        self.take_lead()

    def _carry_out(self, step: Batch) -> None:
        step.dispatches[:] = [dispatch for dispatch in step.dispatches if dispatch.spool]
        self.dispatches.update(dispatch.dispatch.key for dispatch in step.dispatches)
        super()._carry_out(step)

    def fail_jobs(self, job: Job = FAILING) -> None:
        for number in range(WAVE):
            self.put(replace(job, name=f"wave-{number:03}"))
            self.trigger(f"wave-{number:03}")
        self.advance(15 * SECOND)
        assert len(self.scheduler.runs.retries) == WAVE

    def interrupt(self, outage: str) -> None:
        """Let all retries come due while the leader or their node is down."""
        if outage == "leader":
            self.crash()
            self.advance(8 * SECOND)
            self.take_lead()
        else:
            del self.scheduler.nodes.spools["n1"]
            self.advance(8 * SECOND)
            self._attach(self.nodes["n1"])


def retried(world: SlowWorld) -> list[str]:
    """Return the jobs of the wave whose retry has started."""
    return [key[0] for node in world.nodes.values() for key in node.starts if key[0].startswith("wave") and key[2] == 2]


@pytest.mark.slow
@pytest.mark.parametrize("outage", ["leader", "node"])
@pytest.mark.parametrize("limit", ["node", "history"])
def test_other_jobs_overtake_the_retries_that_an_outage_has_left(outage: str, limit: str) -> None:
    world = WaveWorld()
    world.fail_jobs()
    world.interrupt(outage)
    world.starts["n1"], world.writes = (4, UNLIMITED) if limit == "node" else (UNLIMITED, 4)
    world.steps, world.max_parts = 2, 60
    world.put(PROBE)
    world.put(replace(PROBE, name="x-urgent", notify=URGENT))
    world.put(replace(PROBE, name="important", priority=1, retries=1, retry=RetryPolicy(TICK)))
    world.advance(8 * SECOND)
    assert 100 < len(retried(world)) < WAVE
    assert len(world.delays("x-")) >= 14
    assert max(world.delays("x-urgent")) <= SECOND
    assert max(world.delays("x-ordinary")) <= (1 if limit == "node" else 3) * SECOND
    assert len(world.delays("important")) >= 13  # The retry of the seventh fire is still on its way.
    assert max(world.delays("important")) <= 2 * SECOND
    world.advance(20 * SECOND)
    assert len(retried(world)) == WAVE
    assert set(world.dispatches.values()) == {1}


def test_retries_that_move_to_another_node_do_not_flood_it() -> None:
    world = WaveWorld()
    world.drained.add("n2")
    world.fail_jobs(replace(FAILING, tags={}, every_node=False, retry=RetryPolicy(20 * SECOND, on=RetryTarget.ANY)))
    world.drained.symmetric_difference_update({"n1", "n2"})
    world.starts["n2"] = 3
    world.interrupt("leader")
    world.put(replace(PROBE, tags={"node": "n2"}))
    world.advance(20 * SECOND)
    assert max(world.delays("x-")) <= SECOND
    assert sum(key[2] == 2 for key in world.nodes["n2"].starts) == WAVE


def test_a_slow_node_holds_back_only_its_own_retries_and_raises_the_alarm() -> None:
    world = WaveWorld()
    world.fail_jobs()
    world.put(replace(FAILING, name="elsewhere", retry=RetryPolicy(8 * SECOND), tags={"node": "n2"}))
    world.trigger("elsewhere")
    world.advance(SECOND)
    world.interrupt("leader")
    world.starts["n1"] = 2
    world.advance(TICK * 2)
    assert len(world.delays("elsewhere")) == 2
    world.advance(8 * SECOND)
    host = Mock(metrics=Mock(leader_view=LeaderView(world.scheduler, Mock(), lambda: world.now)))
    assert "A burst of retries is due" in behind_faults(host)["behind"].text
    assert "Its nodes are the limit" in behind_faults(host)["behind"].text
    assert world.now < world.scheduler.wake_at(world.now) <= world.now + TICK
    world.advance(25 * SECOND)
    assert not behind_faults(host)
    assert not world.scheduler.fair_queue.sizes[Work.RETRY]


@pytest.mark.slow
@pytest.mark.parametrize("limit", [Bottleneck.HISTORY, Bottleneck.LEADER, Bottleneck.STORE])
def test_the_alarm_names_what_retries_wait_for(limit: Bottleneck) -> None:
    world = WaveWorld()
    world.fail_jobs()
    world.interrupt("leader")
    world.processor_share = 1 if limit is Bottleneck.LEADER else 0.1
    world.writes = 1 if limit is Bottleneck.HISTORY else UNLIMITED
    world.steps, world.max_parts = 1, 20
    world.advance(8 * SECOND)
    leader = LeaderView(world.scheduler, Mock(), lambda: world.now)
    assert leader.bottleneck is limit
    assert "A burst of retries is due" in behind_faults(Mock(metrics=Mock(leader_view=leader)))["behind"].text
    world.speed_up()
    world.advance(5 * SECOND)
    assert len(retried(world)) == WAVE
    assert leader.bottleneck is None


@pytest.mark.slow
def test_fires_that_keep_a_node_busy_do_not_starve_retries() -> None:
    world = WaveWorld()
    world.fail_jobs()
    world.interrupt("leader")
    world.starts["n1"] = 2
    for number in range(40):
        world.put(replace(PROBE, name=f"busy-{number}", priority=1))
    world.advance(60 * SECOND)
    assert "n1" in world.scheduler.load.busy_nodes
    assert len(retried(world)) >= 0.9 * 60 * 20 / FAIR_TURN_INTERVAL


@pytest.mark.slow
@pytest.mark.parametrize("outage", ["leader", "node"])
def test_a_waiting_retry_can_be_killed_and_ends_with_its_job(outage: str) -> None:
    world = WaveWorld()
    world.fail_jobs()
    world.interrupt(outage)
    world.starts["n1"] = 2
    world.advance(SECOND)
    *_, killed, deleted = sorted({f"wave-{number:03}" for number in range(WAVE)}.difference(retried(world)))
    (key,) = (each.key for each in world.scheduler.runs.executions_in_flight(killed) if each.attempt == 2)
    world.kill(key, by="me")
    world.delete(deleted)
    world.advance(SECOND)
    assert world.history[key].state is ExecutionState.KILLED
    world.advance(30 * SECOND)
    assert len(retried(world)) == WAVE - 2
    assert not {killed, deleted}.intersection(retried(world))
    assert not world.store.runs


def test_retries_stop_waiting_for_their_turn_when_their_node_leaves() -> None:
    """The leader only gives up dispatched executions if their node doesn't return."""
    world = WaveWorld()
    world.fail_jobs()
    world.interrupt("leader")
    world.starts["n1"] = 0
    world.advance(SECOND)
    del world.scheduler.nodes.spools["n1"]
    world.advance(TICK)
    assert not world.scheduler.fair_queue.sizes[Work.RETRY]
    assert sum(each.is_unsent for each in world.scheduler.runs.dispatched()) > WAVE / 2


def test_a_node_that_reconnects_during_a_wave_gets_no_retry_twice() -> None:
    world = WaveWorld()
    world.fail_jobs()
    world.interrupt("node")
    world.starts["n1"] = 2
    world.advance(SECOND)
    world.speed_up()
    world.steps = 0  # The node starts what it has, and the leader sees the room only after the reconnection.
    world.advance(TICK)
    assert world.scheduler.fair_queue.sizes[Work.RETRY] > WAVE / 2
    world._attach(world.nodes["n1"])
    world.speed_up()
    world.advance(20 * SECOND)
    assert len(retried(world)) == WAVE
    assert set(world.dispatches.values()) == {1}


@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_every_attempt_starts_once_with_new_leaders_and_pauses(seed: int) -> None:
    world = CrashingWorld(12_000 + seed)
    world.fail_rate = 1
    world.take_lead()
    job = replace(FAILING, retries=2, retry=RetryPolicy(3 * SECOND, 1))
    for number in range(60):
        world.put(replace(job, name=f"wave-{number:03}", priority=world.rng.choice([0, 0, 1])))
        world.trigger(f"wave-{number:03}")
    for number in range(8):
        run(world, world.rng.randint(1, 4))
        if number in (5, 6):
            world.pause(number == 5)
        elif world.rng.random() < 0.4:
            world.crash()
            world.advance(5 * SECOND)
    world.speed_up()
    run(world, 20)
    world.finish()
    assert not world.store.runs
    failures = Counter(each.job for each in world.history.values() if each.state is ExecutionState.FAILED)
    assert set(failures.values()) == {3}
    assert failures == Counter(key[0] for key in world.nodes["n1"].starts)
