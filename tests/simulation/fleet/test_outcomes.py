"""Every node that a run has chosen has an outcome, whatever happens to it."""

from collections import Counter

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.model.runs.execution import NodeFilter, Reason
from dkronpy.core.planner.placement.targeting import CandidateNodes
from dkronpy.core.related_runs.reruns import choose_nodes
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from tests.conftest import FULL
from tests.simulation.fleet.ledger import Ledger
from tests.simulation.fleet.test_fleet import job


def three_nodes(**fields):
    world = Ledger(nodes=3)
    world.put(job(**fields))
    world.wait(1)
    return world


def start(world, **fields):
    world.trigger("patch", **fields)
    world.settle()


def errors(world):
    return {each.node: each.error for each in world.runs()[-1].executions.values() if not each.success}


def test_a_node_that_is_drained_before_its_turn_fails_the_run_and_a_rerun_picks_it_up():
    world = three_nodes(rollout=Rollout(1, 1))
    start(world)
    world.drained.add("n2")
    world.finish()
    assert errors(world) == {"n2": "n2 was drained before its turn"}
    assert world.store.states["patch"].status is JobStatus.PARTIALLY_FAILED
    patch = world.store.jobs["patch"]
    matches = CandidateNodes(world.members()).for_job(patch)
    assert choose_nodes(patch, world.runs()[-1].node_results(), (), matches).nodes == ("n2",)


def test_a_node_that_is_removed_before_its_turn_has_a_record_and_blocks_nothing():
    world = three_nodes(rollout=Rollout(1, 1))
    world.put(job("next", parent_job="patch", tags={"dc": "eu:1"}))
    start(world)
    world.remove("n2")
    world.wait(30)
    assert [(each.node, each.error) for each in world.runs("patch")[0].excused] == [("n2", "n2 has left the cluster")]
    assert (world.store.states["patch"].outage, world.outcomes("next")) == (None, ["success"])


def test_a_run_whose_nodes_are_all_removed_has_failed():
    world = three_nodes(rollout=Rollout(1))
    start(world)
    start(world)
    for node in world.nodes:
        world.remove(node)
    world.finish()
    assert world.outcomes() == [Reason.NO_TARGET]
    assert (len(errors(world)), world.runs()[-1].has_failed) == (3, True)


def test_a_named_node_can_get_the_run_although_it_is_drained():
    world = three_nodes()
    world.drained.add("n2")
    start(world, only=NodeFilter(("n2",), ignores_drains=True))
    world.finish()
    assert [(each.node, each.success) for each in world.history.values()] == [("n2", True)]


@pytest.mark.parametrize("servers_restart", [False, True])
@pytest.mark.parametrize("returns", [True, False])
def test_an_agent_that_leaves_on_stop_is_awaited_for_a_restart_and_then_let_go(returns, servers_restart):
    world = three_nodes(catchup=Catchup(HOUR))
    world.stop("n2")
    start(world)
    if servers_restart:
        world.restart_servers()
    world.advance(9 * MINUTE, 10 * SECOND)
    assert not world.runs()[-1].excused
    if returns:
        world.come("n2")
    world.advance(2 * MINUTE, 10 * SECOND)
    assert not world.store.runs
    assert errors(world) == ({} if returns else {"n2": "n2 has left the cluster"})
    assert world.store.states["patch"].status is JobStatus.SUCCESS
    start(world)
    world.wait(10)
    assert (len(world.runs()[-1].executions), world.store.runs) == (3 if returns else 2, {})


def test_the_retry_of_a_job_for_all_nodes_does_the_failed_nodes_work():
    world = three_nodes(rollout=Rollout(1, 1), retries=1, retry=RetryPolicy(on=RetryTarget.ANY))
    world.failing = {"n2"}
    start(world)
    world.finish()
    assert world.outcomes() == ["success", "failed", Reason.ROLLOUT_STOPPED]
    assert [len(node.starts) for node in world.nodes.values()] == [1, 2, 0]


def draw_job(rng, name):
    return job(
        name,
        schedule=rng.choice(["@manually", "@every 45s"]),
        tags={"dc": rng.choice(["eu", "eu", "eu:3"])},
        rollout=rng.choice([None, Rollout(1), Rollout(1), Rollout(3, 2)]),
        retries=rng.choice([0, 2]),
        retry=RetryPolicy(on=rng.choice([*RetryTarget])),
        catchup=rng.choice([Catchup(), Catchup(HOUR)]),
    )


def play(seed):
    world = Ledger(seed, faults=True)
    rng = world.rng
    world.fail_rate, world.duration = rng.choice([0.03, 0.3]), SECOND
    names = ["patch", "scan", "sync"]
    for name in names:
        world.put(draw_job(rng, name))
    while len(world.store.roster) < len(world.nodes):
        world.wait(1)
    for _ in range(120):
        world.wait(1)
        node = rng.choice([*world.nodes][1:])
        match rng.randrange(30):
            case 0 | 1:
                world.drained ^= {rng.choice([node, *sorted(world.drained)])}
            case 2 if node not in world.away and len(world.removed) < 2:
                world.remove(node)
            case 3 | 4 | 5 if node not in world.away:
                rng.choice([world.stop, world.stop, world.leave])(node)
            case 6 | 7 | 8 | 9 if returning := sorted(world.away.keys() - world.removed):
                world.come(rng.choice(returning))
            case 10:
                world.crash()
            case 11 | 12:
                world.trigger(rng.choice(names))
    for node in sorted(world.away.keys() - world.removed):
        if node not in world.stopped or rng.random() < 0.5:  # The others were scaled away.
            world.come(node)
    for each in [*world.store.jobs.values()]:
        world.put(replace(each, schedule="@manually"))
    world.finish()
    return world


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_the_records_agree_with_the_nodes_under_drains_removals_restarts_and_retries():
    seen = Counter()
    for seed in range(200 if FULL else 12):
        world = play(seed)
        assert not world.check(), seed
        for each in world.history.values():
            seen.update({each.reason: 1, "moved": bool(each.retry_of), "left out": bool(each.drained_nodes)})
    assert not [kind for kind in ("node_gone", "no_target", "moved", "left out") if not seen[kind]]
