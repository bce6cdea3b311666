"""The five promises under "Overload" in docs/concepts/guarantees.md, in one cluster that has every kind of overload."""

from collections import Counter
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.job import Job, RetryPolicy
from dkronpy.core.planner.admission import control
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.watchdog.cluster_faults import behind_faults
from tests.simulation.guarantee.test_hanging_runs import DeadHostWorld
from tests.simulation.guarantee.test_overload import URGENT, add_burst, check_counts, shrink_limits

SECONDS = 30
EACH_SECOND = Job("", 0, schedule="* * * * * *", tags={"node": "n1"})
MAX_RUNS = 120


@pytest.fixture(scope="module")
def overload() -> Mock:
    """Give a node that starts 30 runs a second three times as many, and return what was seen meanwhile."""
    with pytest.MonkeyPatch.context() as patch:
        shrink_limits(patch)
        patch.setattr(control, "MAX_RUNS_IN_FLIGHT", MAX_RUNS)
        patch.setattr(control, "MAX_WAITING_DEPENDENTS", 60)
        world = DeadHostWorld(1, nodes=2)
        world.starts["n1"] = 3
        world.fail_rate = 0.2
        world.take_lead()
        add_burst(world, 60)
        world.add_calls("dead", 20, window=10, tags={"node": "n2"})
        for name, fields in {
            "urgent": {"notify": URGENT},
            "important": {"priority": 1},
            "ordinary": {"schedule": "@every 1s", "retries": 1, "retry": RetryPolicy(SECOND)},
            "low": {"priority": -1},
            "elsewhere": {"tags": {"node": "n2"}},
            "parent": {"schedule": "0/1 * * * * *"},
            "asked": {"schedule": "@manually"},
        }.items():
            world.put(replace(EACH_SECOND, name=name, **fields))
        for number in range(20):
            world.put(replace(EACH_SECOND, name=f"step-{number}", schedule="", parent_job="parent"))
        for _ in range(300):
            world.trigger("asked", world.now + SECOND)
        world.advance(SECONDS * SECOND)
        alarms = behind_faults(Mock(metrics=Mock(leader_view=LeaderView(world.scheduler, Mock(), lambda: world.now))))
        starts = [each for node in world.nodes.values() for each in node.starts.items()]
        seen = Mock(
            world=world, alarms=alarms, most_runs=world.most_runs, tickets=world.scheduler.fair_queue.sizes.total()
        )
        seen.starts = Counter(key[0].partition("-")[0] for key, _ in starts)
        seen.worst_delays = {name: max(world.delays(name)) for name in ("urgent", "important", "elsewhere")}
        seen.waiting_dependents = sum(bool(trigger.parents) for trigger in world.store.triggers.values())
        world.finish()
        world.advance(20 * SECOND)
    return seen


def test_every_fire_keeps_its_outcome(overload) -> None:
    world = overload.world
    for name, job in world.store.jobs.items():
        if not job.parents:
            check_counts(world, name, world.store.edits[name])
    records = Counter(each.job for each in world.history.values() if not each.counts_as_missed)
    assert records["asked"] == 300
    assert records["step-19"] == sum(each.job == "parent" and each.success for each in world.history.values())


def test_urgent_jobs_and_higher_priorities_go_first(overload) -> None:
    for name in ("urgent", "important"):
        assert overload.starts[name] >= SECONDS - 1
        assert overload.worst_delays[name] <= SECOND


def test_no_job_host_or_node_starves_the_others(overload) -> None:
    assert overload.starts["dead"] < MAX_RUNS / 2
    assert overload.worst_delays["elsewhere"] <= SECOND
    assert (
        min(overload.starts[name] for name in ("elsewhere", "ordinary", "low", "burst", "asked", "step")) >= SECONDS - 1
    )


def test_memory_is_bounded(overload) -> None:
    assert overload.most_runs <= MAX_RUNS
    assert overload.waiting_dependents <= 60
    assert overload.tickets <= len(overload.world.store.jobs)


def test_the_alarm_names_the_bottleneck(overload) -> None:
    assert "Too many runs have not ended" in overload.alarms["behind"].text
    assert not overload.world.scheduler.load.is_behind
