"""A one-time or ephemeral job runs once, is only deleted after its own success, and leaves nothing behind."""

import asyncio
import random
import time
from functools import partial

import pytest
from msgspec.structs import replace

from dkronpy.cluster.leader.retry import retry
from dkronpy.core.model.job import Catchup, Concurrency, Job, RetryPolicy
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.planner.batch import Batch
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import HOUR, MILLISECOND, SECOND
from dkronpy.storage.store.contract import StoreError
from tests.conftest import seeds
from tests.simulation.guarantee.leaders import Leaders
from tests.simulation.world import World
from tests.support.virtual_time import on_virtual_clocks
from tests.support.waiting import eventually

ONCE = Job("once", 0, schedule="@at 2027-01-15T08:00:01Z", ephemeral=True)
AGAIN = replace(ONCE, schedule="@at 2027-01-15T08:00:10Z")


class OneTimeWorld(World):
    """A cluster whose runs succeed in the next tick, and which notes the jobs that the leader would delete."""

    def __init__(self, *jobs: Job) -> None:
        super().__init__(1, faults=False)
        self.fail_rate = 0
        self.duration = MILLISECOND
        self.to_delete: list[str] = []
        self.sent: list[tuple[int, str]] = []
        """The attempt and the option `command` of each dispatch."""
        self.take_lead()
        for job in jobs:
            self.put(job)

    def take_lead(self) -> None:
        super().take_lead()
        self.to_delete += self.scheduler.finished_ephemeral_jobs()

    def _carry_out(self, step: Batch) -> None:
        self.to_delete += step.finished_ephemeral_jobs
        self.sent += [(each.dispatch.attempt, each.dispatch.config.get("command", "")) for each in step.dispatches]
        super()._carry_out(step)

    @property
    def starts(self) -> int:
        return len(self.nodes["n1"].starts)


@pytest.mark.parametrize("seen_first", [False, True])
def test_the_success_of_a_deleted_job_does_not_delete_a_new_one_of_its_name(seen_first: bool) -> None:
    world = OneTimeWorld(ONCE)
    world.advance(SECOND)
    if not seen_first:  # The run is about to leave the store when the edits arrive.
        world.now += SECOND
        world._nodes_work()
        world.step()
    world.delete("once")
    world.put(AGAIN)
    world.advance(5 * SECOND)
    assert (world.starts, world.to_delete) == (1, [])
    world.advance(5 * SECOND)
    assert (world.starts, world.to_delete) == (2, ["once"])


@pytest.mark.parametrize("changes_leader", [False, True])
def test_a_job_fires_if_it_is_created_just_after_its_namesake_has_deleted_itself(changes_leader: bool) -> None:
    world = OneTimeWorld(ONCE)
    world.advance(2 * SECOND)
    world.delete(world.to_delete.pop())
    world.put(AGAIN)
    if changes_leader:
        world.take_lead()
    world.advance(5 * SECOND)
    assert not world.to_delete
    world.advance(5 * SECOND)
    assert (world.starts, world.to_delete) == (2, ["once"])


@pytest.mark.parametrize("changes_leader", [False, True])
@pytest.mark.parametrize("has_succeeded", [False, True])
def test_a_new_time_fires_if_it_is_set_during_the_run_or_after_it(has_succeeded: bool, changes_leader: bool) -> None:
    world = OneTimeWorld(ONCE)
    world.advance(2 * SECOND if has_succeeded else SECOND)
    world.to_delete.clear()  # The store refuses to delete a job that has been edited.
    world.put(AGAIN)
    if changes_leader:
        world.take_lead()
    world.settle()
    world.advance(5 * SECOND)
    assert (world.starts, world.to_delete) == (1, [])
    world.advance(5 * SECOND)
    assert (world.starts, world.to_delete) == (2, ["once"])


def doing(command: str, job: Job) -> Job:
    retry = RetryPolicy(initial=20 * SECOND)
    return replace(job, executor="shell", executor_config={"command": command}, retries=1, retry=retry)


@pytest.mark.parametrize("changes_leader", [False, True])
def test_retries_keep_their_work_after_follow_ups(changes_leader: bool) -> None:
    world = OneTimeWorld(doing("first", ONCE))
    world.fail_rate = 1
    world.advance(3 * SECOND)
    world.put(doing("mended", ONCE))
    world.put(doing("second", AGAIN))
    world.advance(9 * SECOND)
    world.put(doing("third", replace(ONCE, schedule="@at 2027-01-15T08:00:40Z")))
    world.advance(SECOND)
    if changes_leader:
        world.take_lead()
    world.fail_rate = 0
    world.advance(22 * SECOND)
    assert (world.store.states["once"].earlier_work, world.to_delete) == ((), [])
    world.advance(10 * SECOND)
    assert world.sent == [(1, "first"), (1, "second"), (2, "mended"), (2, "second"), (1, "third")]
    assert world.to_delete == ["once"]


def test_a_retry_keeps_its_work_if_the_job_was_disabled_before_the_follow_up() -> None:
    world = OneTimeWorld(doing("first", ONCE))
    world.fail_rate = 1
    world.advance(3 * SECOND)
    world.put(doing("first", replace(ONCE, disabled=True)))
    world.put(doing("second", AGAIN))
    world.fail_rate = 0
    world.advance(25 * SECOND)
    assert (world.sent, world.to_delete) == ([(1, "first"), (1, "second"), (2, "first")], ["once"])


def test_a_queued_run_keeps_its_work_after_a_follow_up() -> None:
    world = OneTimeWorld(doing("first", replace(ONCE, tags={"role": "absent"}, wait_for_target=HOUR)))
    world.advance(3 * SECOND)
    assert not world.sent
    world.put(doing("second", AGAIN))
    world.advance(10 * SECOND)
    assert world.sent == [(1, "first"), (1, "second")]


@pytest.mark.parametrize("changes_leader", [False, True])
def test_a_follow_up_that_is_saved_during_a_manual_run_fires(changes_leader: bool) -> None:
    world = OneTimeWorld(doing("first", replace(ONCE, schedule="@manually")))
    world.fail_rate = 1
    world.trigger("once")
    world.advance(3 * SECOND)
    world.put(doing("second", replace(ONCE, schedule="@at 2027-01-15T08:00:40Z")))
    if changes_leader:
        world.take_lead()
    world.fail_rate = 0
    world.advance(30 * SECOND)
    assert not world.to_delete
    world.advance(10 * SECOND)
    assert (world.sent, world.to_delete) == ([(1, "first"), (2, "first"), (1, "second")], ["once"])


def test_an_earlier_success_does_not_cancel_a_waiting_follow_up_that_was_edited() -> None:
    world = OneTimeWorld(doing("first", ONCE))
    world.fail_rate = 1
    world.advance(3 * SECOND)
    world.put(doing("second", replace(AGAIN, concurrency=Concurrency.QUEUE)))
    world.advance(10 * SECOND)
    world.put(doing("mended", replace(AGAIN, concurrency=Concurrency.QUEUE)))
    world.fail_rate = 0
    world.advance(20 * SECOND)
    assert (world.sent, world.to_delete) == ([(1, "first"), (2, "first"), (1, "mended")], ["once"])


@pytest.mark.parametrize("changes_leader", [False, True])
@pytest.mark.parametrize("fail_rate", [0, 1])
def test_a_follow_up_that_succeeds_first_leaves_the_earlier_retry_alone(fail_rate: int, changes_leader: bool) -> None:
    world = OneTimeWorld(doing("first", ONCE))
    world.fail_rate = 1
    world.advance(3 * SECOND)
    world.put(doing("second", AGAIN))
    world.fail_rate = 0
    world.advance(10 * SECOND)
    world.put(doing("second", replace(AGAIN, owner="me")))
    if changes_leader:
        world.take_lead()
    world.advance(SECOND)
    assert not world.to_delete
    world.fail_rate = fail_rate
    world.advance(10 * SECOND)
    assert (world.sent, world.to_delete) == ([(1, "first"), (1, "second"), (2, "first")], ["once"])


def test_the_retry_of_a_recurring_job_runs_its_newest_definition() -> None:
    world = OneTimeWorld(doing("first", replace(ONCE, schedule="1 * * * * *")))
    world.fail_rate = 1
    world.advance(3 * SECOND)
    world.put(doing("second", replace(ONCE, schedule="@at 2027-01-15T09:00:00Z")))
    world.advance(25 * SECOND)
    assert world.sent == [(1, "first"), (2, "second")]


def test_a_follow_up_whose_time_passes_without_a_leader_runs_late() -> None:
    world = OneTimeWorld(ONCE)
    world.advance(2 * SECOND)
    world.to_delete.clear()
    world.crash()
    world.put(AGAIN)
    world.advance(10 * SECOND)
    world.put(replace(AGAIN, owner="me"))
    world.take_lead()
    world.advance(SECOND)
    assert (world.starts, world.to_delete) == (2, ["once"])


def test_a_new_recurring_schedule_does_not_repeat_a_job_that_has_succeeded() -> None:
    world = OneTimeWorld(ONCE)
    world.advance(SECOND)
    world.put(replace(ONCE, schedule="*/5 * * * * *"))
    world.settle()
    world.advance(10 * SECOND)
    assert (world.starts, world.to_delete) == (1, ["once"])


def test_a_job_that_is_edited_after_its_success_is_still_deleted() -> None:
    world = OneTimeWorld(ONCE)
    world.advance(1250 * MILLISECOND, tick=SECOND)
    world.to_delete.clear()
    world.put(replace(ONCE, owner="me"))
    world.advance(SECOND)
    assert world.to_delete == ["once"]


@pytest.mark.parametrize("max_parts", range(12, 16))
def test_a_fire_from_before_the_creation_runs_once_although_it_fills_the_step(max_parts: int) -> None:
    late = replace(ONCE, schedule="@after 2027-01-15T07:59:59Z <PT1M", ephemeral=False)
    world = OneTimeWorld(*(replace(late, name=f"late-{number}") for number in range(10)))
    world.max_parts = max_parts
    world.advance(SECOND)
    assert world.starts == 10


@pytest.mark.parametrize("changes_leader", [False, True])
def test_a_job_does_not_fire_between_its_success_and_its_deletion(changes_leader: bool) -> None:
    world = OneTimeWorld(replace(ONCE, schedule="* * * * * *"))
    world.advance(5 * SECOND)
    world.delete("once")
    if changes_leader:
        world.take_lead()
    world.advance(SECOND)
    assert world.starts == 1


@pytest.mark.parametrize("changes_leader", [False, True])
def test_fires_that_were_queued_behind_the_success_do_not_run(changes_leader: bool) -> None:
    world = OneTimeWorld(replace(ONCE, schedule="* * * * * *", concurrency=Concurrency.QUEUE))
    world.duration = HOUR
    world.advance(90 * SECOND)  # more fires than one step can skip
    running = world.nodes["n1"].running
    running.update(dict.fromkeys(running, world.now))
    world._nodes_work()
    world.step()
    if changes_leader:
        world.take_lead()
    world.advance(5 * SECOND)
    assert (world.starts, set(world.to_delete)) == (1, {"once"})
    assert not world.store.runs


def test_a_job_that_stops_being_ephemeral_forgets_that_it_was_finished() -> None:
    world = OneTimeWorld(ONCE)
    world.advance(2 * SECOND)
    world.to_delete.clear()
    world.put(replace(AGAIN, ephemeral=False))
    world.advance(SECOND)
    assert not world.store.states["once"].spent  # The API would show no next run, and the watchdog ignore the job.
    world.put(AGAIN)
    world.advance(SECOND)
    assert not world.to_delete
    world.advance(10 * SECOND)
    assert (world.starts, world.to_delete) == (2, ["once"])


def test_a_parent_is_deleted_once_its_last_dependent_job_is_gone() -> None:
    world = OneTimeWorld(ONCE, *(Job(name, 0, parent_job="once", ephemeral=True) for name in ("a", "b")))
    world.advance(2 * SECOND)
    assert sorted(world.to_delete) == ["a", "b", "once"]
    world.to_delete.clear()  # The store refuses to delete a parent.
    world.delete("a")
    world.advance(SECOND)
    assert not world.to_delete
    world.delete("b")
    world.advance(SECOND)
    assert world.to_delete == ["once"]
    assert not world.scheduler.dependents


@pytest.mark.parametrize("is_queued", [False, True])
def test_a_step_that_stays_after_its_success_only_runs_again_on_request(is_queued: bool) -> None:
    step = Job("step", 0, parent_job="first", ephemeral=True, concurrency_groups=("db",))
    world = OneTimeWorld(Job("first", 0, schedule="*/5 * * * * *"), step, Job("last", 0, parent_job="step"))
    if is_queued:
        world.limit("db", 0)
    world.advance(12 * SECOND)
    world.limit("db", 1)
    world.advance(10 * SECOND)
    runs = [execution for key, execution in sorted(world.history.items()) if key[0] == "step"]
    assert [run.reason or run.state for run in runs] == ["success", "cancelled", "cancelled", "cancelled"]
    assert set(map(explain_reason, runs[1:])) == {"the job is ephemeral, and has already succeeded"}
    assert world.to_delete == ["step"]  # The store refuses to delete a parent.
    world.trigger("first")
    world.advance(SECOND)
    assert world.store.states["step"].success_count == 2


def test_the_queue_forgets_the_turn_of_a_deleted_job() -> None:
    world = OneTimeWorld(*(replace(ONCE, name=name, concurrency_groups=("one",)) for name in ("a", "b")))
    world.advance(2 * SECOND)
    assert world.scheduler.queue._last_turn
    for name in world.to_delete:
        world.delete(name)
    world.advance(SECOND)
    assert not world.scheduler.queue._last_turn


def test_a_fire_that_may_be_late_for_ever_waits_for_its_node_until_a_time_that_can_be_shown() -> None:
    world = OneTimeWorld(replace(ONCE, schedule="@after 2027-01-15T08:00:01Z <P999999W"))
    world.drained.add("n1")
    world.advance(2 * SECOND)
    [waiting] = world.scheduler.runs.queued("once")
    assert format_rfc3339(waiting.not_before).startswith("2262-")
    world.drained.clear()
    world.advance(SECOND)
    assert world.starts == 1


@pytest.mark.parametrize("changes_leader", [False, True])
@pytest.mark.parametrize("exists", [False, True])
def test_a_time_that_has_only_passed_on_the_leaders_clock_fires_late(exists: bool, changes_leader: bool) -> None:
    world = OneTimeWorld(replace(ONCE, name="tick", schedule="@every 1s", ephemeral=False), *[AGAIN] * exists)
    world.advance(3 * SECOND)
    world.writes_ahead = -2500 * MILLISECOND
    world.put(ONCE)
    if changes_leader:
        world.take_lead()
    world.advance(10 * SECOND)
    assert ([name for name, *_ in world.nodes["n1"].starts].count("once"), world.to_delete[:1]) == (1, ["once"])


@pytest.mark.parametrize("seed", seeds(2, full=1000))
@on_virtual_clocks
async def test_each_time_that_is_saved_under_a_reused_name_fires_once(seed: int) -> None:
    """Each name gets its next time after its last: during that run, just after it, or once the job is gone."""
    rng = random.Random(seed)
    leaders = Leaders(rng)
    wanted: list[str] = []

    async def save_times(name: str) -> None:
        for number in range(8):
            at = (time.time_ns() // SECOND + 2) * SECOND
            config = {"command": f"{name}-{number}"}
            job = replace(ONCE, name=name, schedule=f"@at {format_rfc3339(at)}", executor_config=config)
            job = replace(job, executor="shell", catchup=Catchup(HOUR))
            await retry(partial(leaders.catalog.jobs.put, job, by="test"), StoreError, "can't save yet", lambda: 0.1)
            wanted.append(config["command"])
            await eventually(partial(leaders.node.runs, config["command"]), what="the run")
            await asyncio.sleep(rng.random() * 4)

    async with leaders.running():
        leaders.has_faults = lambda: True
        await asyncio.gather(*map(save_times, "abc"))
        leaders.has_faults = lambda: False
        await asyncio.sleep(15)

    assert {command: len(leaders.node.runs(command)) for command in wanted} == dict.fromkeys(wanted, 1)
    assert not leaders.mirror.jobs


def test_a_fire_that_ran_before_the_leader_saw_the_deletion_is_purged_too() -> None:
    world = OneTimeWorld(replace(ONCE, ephemeral=False))
    world.advance(SECOND // 2)
    world.delete("once")
    delayed = world.unseen.pop()
    world.advance(SECOND)
    world.unseen.append(delayed)
    world.advance(120 * SECOND)
    assert (world.starts, world.history, world.store.states) == (1, {}, {})
