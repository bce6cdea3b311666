"""A kill ends a run in whichever stage it is, and a disabled job starts nothing by itself."""

from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.cluster.leader.state_sync import apply_change
from dkronpy.core.model.job import Catchup, Concurrency, Edit, Job, RetryPolicy, RetryTarget
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Reason, Trigger
from dkronpy.core.planner.batch import Batch
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.storage.catalog.tables import RecordChange
from tests.conftest import seeds
from tests.simulation.core.test_declined_orders import ONE, Declining, with_job
from tests.simulation.world import World

RETRIES: dict[str, Any] = {"retries": 3, "retry": RetryPolicy(initial=SECOND, on=RetryTarget.ANY)}
KILLED = (ExecutionState.KILLED, "anna")


def long_job(**how: Any) -> Declining:
    world = with_job(**how)
    world.duration = 1000 * HOUR
    return world


def start(world: Declining) -> ExecutionKey:
    world.trigger("job")
    world.settle()
    return world.starts()[0]


def fail(world: World, key: ExecutionKey) -> None:
    world.fail_rate = 1
    world.nodes[key[3]].running[key] = world.now


def endings(world: World) -> list[tuple[ExecutionState, str]]:
    world.advance(10 * SECOND)
    assert not world.store.kills
    return [(execution.state, execution.ended_by) for _, execution in sorted(world.history.items())]


def test_a_trigger_that_arrives_with_its_cancellation_never_starts() -> None:
    world = long_job()
    world.kill(ExecutionKey("job", world.trigger("job"), 0, ""), by="anna")
    assert endings(world) == [(ExecutionState.SKIPPED, "anna")]


def test_the_kill_of_a_waiting_run_follows_it_to_its_nodes_under_any_leader() -> None:
    world = long_job(tags={})
    world.kill(ExecutionKey("job", start(world)[1], 0, ""), by="anna")
    world.settle()
    world.crash()
    world.advance(2 * SECOND)
    world.take_lead()
    assert endings(world) == [KILLED, KILLED]


def test_a_kill_follows_a_declined_execution() -> None:
    world = long_job()
    world.full = set(world.nodes)
    world.trigger("job")
    world.step()
    world.full = set()
    world.settle()
    world.kill(world.declined[0], by="anna")
    assert endings(world) == [KILLED]


def test_a_kill_follows_the_retry_and_spares_the_other_nodes() -> None:
    world = long_job(tags={}, retries=3, retry=RetryPolicy(initial=SECOND))
    fail(world, key := start(world))
    world.advance(3 * SECOND)
    world.kill(key, by="anna")
    assert endings(world) == [(ExecutionState.FAILED, ""), KILLED]
    assert world.nodes["n2"].running


def test_a_failure_just_before_the_kill_is_not_retried() -> None:
    world = long_job(**RETRIES)
    fail(world, key := start(world))
    world.kill(key, by="anna")
    assert endings(world) == [(ExecutionState.FAILED, "")]


@pytest.mark.parametrize("repeated", [False, True])
def test_a_kill_that_the_node_drops_is_sent_again_at_the_start_or_on_request(repeated: bool) -> None:
    world = long_job()
    key = start(world)
    if repeated:
        world.advance(SECOND)
    running = world.nodes[key[3]].running
    end = running.pop(key)
    world.kill(key, by="anna")
    world.settle()
    running[key] = end
    if repeated:
        world.kill(key, by="anna")
    assert endings(world) == [KILLED]


@pytest.mark.parametrize("paused", [False, True])
def test_disabling_skips_queued_fires_but_not_what_a_user_has_started(paused: bool) -> None:
    world = long_job(schedule="@every 1s", concurrency=Concurrency.QUEUE)
    world.advance(90 * SECOND)  # more fires than one step can skip
    manual = world.trigger("job")
    world.pause(paused)
    world.put(replace(world.store.jobs["job"], disabled=True))
    world.advance(SECOND)
    assert world.scheduler is not None
    assert world.scheduler.queue.by_job == {"job": [manual]}
    assert sum(execution.reason == Reason.DISABLED for execution in world.history.values()) == 89


@pytest.mark.parametrize("changes_leader", [False, True])
@pytest.mark.parametrize("is_recreated", [False, True])
def test_the_waiting_retry_of_a_deleted_job_holds_up_nothing(is_recreated: bool, changes_leader: bool) -> None:
    world = long_job(retries=1, retry=RetryPolicy(initial=HOUR), concurrency_groups=("db",))
    fail(world, key := start(world))
    world.advance(SECOND)
    world.delete("job")
    name = "job" if is_recreated else "other"
    world.put(Job(name, 0, schedule="@manually", concurrency=Concurrency.FORBID, concurrency_groups=("db",)))
    if changes_leader:
        world.step()
        world.take_lead()
    world.advance(SECOND)
    group = world.trigger(name)
    world.advance(SECOND)
    assert key[:2] not in world.store.runs
    assert ExecutionKey(name, group, 1, "n1") in world.starts(name)


def test_a_new_job_that_is_catching_up_never_runs_the_command_of_its_deleted_namesake() -> None:
    world = World(1, faults=False)
    world.max_parts = 20
    commands: dict[int, str] = {}
    old = Job("job", 0, schedule="* * * * * *", catchup=Catchup(HOUR), executor_config={"command": "old"})
    world.take_lead()
    world.put(old)
    world.advance(SECOND // 2)
    world.crash()
    world.delete("job")
    created = world.put(replace(old, executor_config={"command": "new"})).created
    world.advance(300 * SECOND)
    world.put(replace(world.store.jobs["job"], priority=1))
    world.take_lead()
    world._carry_out = lambda _: world.crash()  # The leader dies before it sends its first dispatches.
    world.step()
    assert world.store.runs
    assert world.store.states["job"].adopted < created

    def carry_out(step: Batch) -> None:
        commands.update({order.dispatch.key[1]: order.dispatch.config["command"] for order in step.dispatches})
        World._carry_out(world, step)

    world._carry_out = carry_out
    world.max_parts = 60
    world.take_lead()
    world.advance(60 * SECOND)
    assert len(commands) == 360
    assert set(commands.values()) == {"new"}


def test_a_job_that_is_recreated_during_a_pause_does_not_wait_for_the_old_queue() -> None:
    world = long_job(concurrency_groups=("db",))
    start(world)
    queued = world.trigger("job")
    world.advance(SECOND)
    world.pause(True)
    world.delete("job")
    world.put(Job("job", 0, schedule="@manually", tags={"node": "n1"}))
    world.advance(SECOND)
    group = world.trigger("job")
    world.advance(SECOND)
    assert ExecutionKey("job", group, 1, "n1") in world.starts()
    assert world.history["job", queued, 0, ""].reason == Reason.DELETED


@pytest.mark.parametrize("policy", [Concurrency.REPLACE, Concurrency.CANCEL_OTHER])
def test_a_run_on_a_drained_node_is_only_replaced_once_the_new_run_has_a_node(policy: Concurrency) -> None:
    world = long_job(tags={"node": "n1"}, concurrency=policy)
    old = start(world)
    world.drained.add("n1")
    world.advance(SECOND)
    new = world.trigger("job")
    world.advance(90 * SECOND)
    assert [*world.nodes["n1"].running] == [old]
    world.drained.clear()
    assert endings(world) == [(ExecutionState.KILLED, "")]
    assert [*world.nodes["n1"].running] == [("job", new, 1, "n1")]


def test_a_standby_keeps_its_queue_until_the_job_is_really_disabled() -> None:
    world = long_job(schedule="@every 1s", concurrency=Concurrency.QUEUE)
    world.advance(3 * SECOND)
    assert world.scheduler is not None
    for disabled in (False, True):
        edit = Edit(world.now, job=replace(world.store.jobs["job"], since=world.now, disabled=disabled))
        apply_change(world.scheduler, RecordChange("edits", "job", "", None, edit), fires_suspended=True)
        world.advance(SECOND)
        assert bool(world.scheduler.queue.by_job) is not disabled


class Stopping(Declining):
    """Checks that the leader dispatches nothing that it knows to be stopped. Every run has one node at a time."""

    def __init__(self, seed: int) -> None:
        self.stopped: set[tuple[str, int]] = set()
        super().__init__(seed, nodes=3, faults=True)

    def _carry_out(self, step: Batch) -> None:
        assert self.scheduler is not None
        for order in () if self.unseen else step.dispatches:
            execution = self.scheduler.runs.execution(order.dispatch.key)
            assert execution is not None
            assert (execution.job, execution.run_id) not in self.stopped
            if execution.waited_for and execution.attempt == 1 and execution.trigger is not Trigger.MANUAL:
                assert not self.store.jobs[execution.job].disabled
        super()._carry_out(step)


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=100))
def test_kills_and_disabling_at_random_moments(seed: int) -> None:
    world = Stopping(seed)
    rng = world.rng
    world.duration, world.fail_rate, world.lag = SECOND, 0.5, 2 * SECOND
    world.put(Job("a", 0, schedule="@every 2s", tags=ONE, concurrency=Concurrency.QUEUE, **RETRIES))
    world.put(Job("b", 0, parent_job="a", tags=ONE, concurrency=Concurrency.QUEUE, **RETRIES))
    world.now += 1000  # as with a real clock, no trigger has the very nanosecond of a fire
    for _ in range(600):
        if world.scheduler is None:
            world.take_lead()
        world.full = {name for name in world.nodes if rng.random() < 0.2}
        job = world.store.jobs[rng.choice("ab")]
        keys = [each.key for run in world.store.runs.values() for each in run.unpack() if not each.state.is_final]
        keys += [ExecutionKey(*trigger, 0, "") for trigger in world.store.triggers]
        if (draw := rng.random()) < 0.05:
            world.put(replace(job, disabled=not job.disabled))
        elif draw < 0.1:
            world.now += 1  # The leader may just have used the current nanosecond for a dependent run.
            world.trigger(job.name)
        elif draw < 0.25 and keys:
            world.kill(key := rng.choice(keys), by="anna")
            world.stopped.add(key[:2])
        world.advance(SECOND // 2)
    world.faults = False
    world.take_lead()
    assert KILLED in endings(world)
    assert world.stopped.isdisjoint(world.store.runs)
