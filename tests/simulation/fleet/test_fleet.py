"""Rollouts, and concurrency groups that count for each node."""

from collections import Counter

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Concurrency, Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.values.units import MINUTE, SECOND
from tests.conftest import FULL
from tests.simulation.fleet.checker import Fleet

STOPPED = Reason.ROLLOUT_STOPPED


def job(name="patch", **fields):
    return Job(name, **{"schedule": "@manually", "tags": {"dc": "eu"}, **fields})


def begin(rollout, *, away=(), **fields):
    world = Fleet()
    world.put(job(rollout=rollout, **fields))
    world.wait(1)
    for name in away:
        world.leave(name)
    world.wait(10)
    world.trigger("patch")
    world.settle()
    return world


def hold(world):
    """Let what runs now go on for hours."""
    for key in world.running():
        world.nodes[key.node].running[key] = world.now + 600 * MINUTE
    return world.running()


@pytest.mark.parametrize(("at_once", "peak"), [(1, 1), (2, 2), ("50%", 3), ("10%", 1), (9, 6)])
def test_nodes_take_turns_in_the_order_of_their_names(at_once, peak):
    world = begin(Rollout(at_once))
    world.finish()
    assert (world.outcomes(), world.peak["patch"]) == (["success"] * 6, peak)
    starts = [start for node in world.nodes.values() for start in node.starts.values()]
    assert starts == sorted(starts)


@pytest.mark.parametrize(
    ("stop_after", "expected"),
    [
        (1, ["success", "failed", *[STOPPED] * 4]),
        (2, ["success", "failed", "success", "failed", STOPPED, STOPPED]),
        (None, ["success", "failed", "success", "failed", "success", "success"]),
    ],
)
def test_the_rest_is_skipped_after_enough_nodes_have_failed_their_last_retry(stop_after, expected):
    world = begin(Rollout(1, stop_after), retries=2)
    world.failing = {"n2", "n4"}
    world.finish()
    assert world.outcomes() == expected
    assert len(world.nodes["n2"].starts) == 3
    assert world.store.states["patch"].status is JobStatus.PARTIALLY_FAILED


def test_a_second_run_shares_the_slots_and_goes_after_the_first():
    world = begin(Rollout(2))
    world.wait(1)
    world.trigger("patch")
    world.finish()
    first, second = ([each.started for each in run.executions.values()] for run in world.runs())
    assert (world.peak["patch"], len(first), len(second)) == (2, 6, 6)
    assert max(first) <= min(second)


def test_a_kill_of_one_node_ends_the_rest():
    world = begin(Rollout(2))
    world.kill(hold(world)[0], by="bob")
    world.wait(5)
    assert world.outcomes() == ["killed", *[STOPPED] * 4]


def test_a_kill_of_all_nodes_is_no_outage_and_counts_one_error():
    world = begin(Rollout(1))
    hold(world)
    for key in next(iter(world.scheduler.runs.values())).executions:
        world.kill(key, by="bob")
    world.finish()
    assert world.outcomes() == ["killed", *[Reason.CANCELLED] * 5]
    state = world.store.states["patch"]
    assert (state.outage, state.error_count) == (None, 1)


def test_an_absent_node_takes_no_slot_and_is_missed():
    world = begin(Rollout(1, 1), away=["n1"])
    world.leave("n4")
    world.finish()
    assert world.outcomes() == [Reason.NO_TARGET, "success", "success", Reason.NO_TARGET, "success", "success"]


def test_a_node_that_returns_waits_for_a_slot():
    world = begin(Rollout(1), away=["n1"])
    [key] = hold(world)
    world.come("n1")
    world.wait(200)
    assert world.running() == [key]
    world.nodes["n2"].running[key] = world.now
    world.finish()
    assert world.outcomes() == ["success"] * 6


@pytest.mark.parametrize("returns", [True, False])
def test_a_node_that_reboots_keeps_its_slot_until_its_result_is_known(returns):
    world = begin(Rollout(1, 1))
    world.leave("n1")
    world.wait(600)
    assert not any(node.starts for node in world.nodes.values() if node.name != "n1")
    if returns:
        world.come("n1")
    world.finish()
    assert world.outcomes() == (["success"] * 6 if returns else ["lost", *[STOPPED] * 5])


def test_an_edit_that_removes_the_rollout_does_not_start_the_rest_at_once():
    world = begin(Rollout(1))
    world.put(job())
    world.finish()
    assert (world.outcomes(), world.peak["patch"]) == (["success"] * 6, 1)


def test_nodes_that_wait_do_not_run_another_command():
    world = begin(Rollout(2))
    world.put(job(rollout=Rollout(2), executor_config={"command": "other"}))
    world.finish()
    assert world.outcomes() == ["success", "success", *[Reason.JOB_CHANGED] * 4]


def test_a_delete_ends_the_nodes_that_wait():
    world = begin(Rollout(1))
    [key] = hold(world)
    world.delete("patch")
    world.wait(5)
    assert [each.key for each in world.scheduler.runs.executions_in_flight("patch") if not each.state.is_final] == [key]


def test_nodes_that_wait_for_their_turn_are_not_late():
    world = Fleet()
    world.duration = 2 * MINUTE
    world.put(job(rollout=Rollout(1), schedule="@every 1h"))
    for _ in range(80):
        world.wait(60)
        assert world.store.states["patch"].outage is None
    assert world.outcomes() == ["success"] * 6


def with_backups(*jobs):
    world = Fleet(nodes=2)
    world.limit("disk", 1, per_node=True)
    for each in jobs:
        world.put(replace(each, concurrency_groups=("disk", *each.concurrency_groups)))
    world.wait(1)
    return world


def test_a_busy_node_does_not_hold_up_the_others_and_priority_decides_who_is_next():
    world = with_backups(job("long", tags={"node": "n1"}), job("low"), job("high", priority=5))
    world.trigger("long")
    world.settle()
    [key] = hold(world)
    for name in ("low", "high"):
        world.trigger(name)
        world.wait(20)
    assert [[each.job for each in node.starts] for node in world.nodes.values()] == [["long"], ["low", "high"]]
    world.nodes["n1"].running[key] = world.now
    world.finish()
    assert [each.job for each in world.nodes["n1"].starts] == ["long", "high", "low"]


def test_a_job_for_any_node_takes_one_with_a_free_slot():
    world = with_backups(job("any", tags={"dc": "eu:1"}))
    for _ in range(10):
        world.trigger("any")
        world.trigger("any")
        world.settle()
        assert len(world.running()) == 2
        world.finish()


def test_a_higher_limit_applies_at_once_and_waiting_runs_count_against_the_queue_limit():
    world = with_backups(job("backup", tags={"node": "n1"}, queue_limit=2))
    for _ in range(4):
        world.trigger("backup")
        world.settle()
    assert (len(world.running()), world.outcomes("backup")) == (1, [Reason.QUEUE_FULL])
    world.limit("disk", 3, per_node=True)
    world.settle()
    assert len(world.running()) == 3


def test_a_job_can_be_in_both_kinds_of_group():
    world = with_backups(*(job(name, tags={"node": name}, concurrency_groups=("line",)) for name in ("n1", "n2")))
    world.trigger("n1")
    world.trigger("n2")
    world.settle()
    assert len(world.running()) == 1
    world.finish()
    assert world.outcomes("n1") == world.outcomes("n2") == ["success"]


def draw_job(rng, name):
    tags = rng.choice([{"dc": "eu"}, {"dc": "eu"}, {"dc": "eu:3"}, {"dc": "eu:1"}, {"node": "n1"}])
    rollout = Rollout(rng.choice([1, 2, 3, "40%"]), rng.choice([None, 1, 2]))
    return job(
        name,
        schedule=f"@every {rng.randint(15, 40)}s",
        tags=tags,
        rollout=rollout if name == "patch" else rng.choice([None, None, rollout]),
        retries=rng.choice([0, 0, 2]),
        retry=RetryPolicy(on=rng.choice([*RetryTarget])),
        concurrency=rng.choice([Concurrency.ALLOW, Concurrency.FORBID, Concurrency.QUEUE, Concurrency.CANCEL_OTHER]),
        concurrency_groups=rng.choice([(), ("disk",), ("disk",), ("net",), ("disk", "net"), ("disk", "line")]),
        priority=rng.choice([0, 0, 3]),
        queue_limit=5,
    )


def play(seed):
    world = Fleet(seed, faults=True)
    rng = world.rng
    world.fail_rate, world.duration = 0.15, 2 * SECOND
    world.limit("disk", 1, per_node=True)
    world.limit("net", 2, per_node=True)
    names = ["patch", "backup", "scan", "sync"]
    for name in names:
        world.put(draw_job(rng, name))
    for second in range(300):
        world.wait(1)
        name, node = rng.choice(names), rng.choice([*world.nodes])
        match rng.randrange(40):
            case 0 if unfinished := [e.key for run in world.store.runs.values() for e in run.executions]:
                world.kill(rng.choice(unfinished), by="bob")
            case 1:
                world.put(draw_job(rng, name))
            case 2 if name in world.store.jobs:
                world.put(replace(world.store.jobs[name], executor_config={"command": str(second)}))
            case 3 if name in world.store.jobs and rng.random() < 0.3:
                world.delete(name)
            case 4:
                world.drained ^= {"n2"}
            case 5:
                world.crash()
            case 6:
                world.pause(True)
            case 7 | 8 | 9:
                world.pause(False)
            case 10 if node not in world.away:
                rng.choice([world.leave, world.die])(node)
            case 11 | 12 | 13 if world.away:
                world.come(rng.choice([*world.away]))
            case 14 | 15 if name in world.store.jobs:
                world.trigger(name)
    world.pause(False)
    world.drained.clear()
    for node in [*world.away]:
        world.come(node)
    for each in [*world.store.jobs.values()]:
        world.put(replace(each, disabled=True))
    world.finish()
    return world


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_the_limits_hold_under_failovers_lost_nodes_pauses_and_edits():
    seen = Counter()
    for seed in range(500 if FULL else 8):
        world = play(seed)
        seen.update(reason for each in world.history.values() for reason in (each.reason, each.waited_for))
        assert world.leaders > 5
    assert all(seen[reason] for reason in (Reason.ROLLOUT, Reason.GROUP_FULL, STOPPED, Reason.NO_TARGET))
