"""Every node that should run a job has an outcome, and a reboot loses no rare job."""

from collections import Counter

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from tests.conftest import seeds
from tests.simulation.core.test_missing_nodes import Absences
from tests.simulation.core.test_scheduling import quiet, run

SUCCESS, MISSED = ExecutionState.SUCCESS, ExecutionState.MISSED
NIGHTLY = Job("job", schedule="0 0 2 * * *", timezone="UTC", tags={"dc": "eu"})


def before_two(*jobs, nodes=2, away=("n1",), ahead=10 * SECOND):
    """Return a world in which nodes have just gone away, some time before 02:00."""
    world = Absences(1, nodes=nodes)
    world.now += DAY - world.now % DAY + 2 * HOUR - ahead
    world.duration = SECOND // 4
    world.take_lead()
    for job in jobs:
        world.put(job)
    world.settle()
    for node in away:
        world.leave(node)
    return world


def states(world, job="job"):
    return sorted((each.node, each.state) for each in world.history.values() if each.job == job)


@pytest.mark.parametrize("tags", [{}, {"dc": "eu"}, {"dc": "eu:2"}])
@pytest.mark.parametrize(("back_after", "outcome"), [(11, SUCCESS), (13, MISSED)])
def test_a_node_runs_the_job_if_it_returns_within_the_window(tags, back_after, outcome):
    world = before_two(replace(NIGHTLY, tags=tags))
    world.advance(MINUTE, SECOND)
    assert states(world) == [("n2", SUCCESS)], "the other node doesn't wait"
    world.advance(back_after * HOUR, HOUR)
    world.come("n1")
    world.advance(2 * SECOND)
    assert states(world) == [("n1", outcome), ("n2", SUCCESS)]
    state = world.store.states["job"]
    assert state.status is (JobStatus.SUCCESS if outcome is SUCCESS else JobStatus.PARTIALLY_FAILED)
    assert bool(state.outage.ended) == (outcome is SUCCESS)


def test_a_failure_on_another_node_is_not_held_back():
    world = before_two(NIGHTLY)
    world.fail_rate = 1
    world.advance(3 * MINUTE, 5 * SECOND)
    assert states(world) == [("n1", MISSED), ("n2", ExecutionState.FAILED)]
    assert world.store.states["job"].status is JobStatus.FAILED


def test_servers_that_restart_remember_the_nodes():
    world = before_two(NIGHTLY)
    world.crash()
    world.advance(5 * MINUTE, MINUTE)
    world.restart_servers()
    world.advance(MINUTE, SECOND)
    world.come("n1")
    world.advance(2 * SECOND)
    assert states(world) == [("n1", SUCCESS), ("n2", SUCCESS)]


def test_a_node_that_has_been_away_for_over_an_hour_is_not_expected():
    world = before_two(NIGHTLY, ahead=63 * MINUTE)
    world.advance(30 * MINUTE, MINUTE)
    world.restart_servers()
    world.advance(35 * MINUTE, MINUTE)
    assert states(world) == [("n2", SUCCESS)]
    assert world.store.states["job"].status is JobStatus.SUCCESS


def test_a_drained_node_is_not_expected_but_named():
    world = before_two(NIGHTLY)
    world.drained.add("n1")
    world.advance(MINUTE, SECOND)
    assert states(world) == [("n2", SUCCESS)]
    assert [each.drained_nodes for each in world.history.values()] == [("n1",)]
    assert world.store.states["job"].status is JobStatus.SUCCESS
    assert not world.store.runs


def test_a_node_that_is_drained_while_it_is_awaited_is_missed():
    world = before_two(NIGHTLY)
    world.advance(MINUTE, SECOND)
    world.drained.add("n1")
    world.advance(SECOND)
    assert states(world) == [("n1", MISSED), ("n2", SUCCESS)]
    assert world.store.states["job"].status is JobStatus.PARTIALLY_FAILED
    assert not world.store.runs


def test_a_node_runs_the_job_when_its_executor_is_back():
    world = before_two(replace(NIGHTLY, executor="docker"), away=())
    world.executors = {"n1": "-docker", "n2": "docker"}
    world.advance(MINUTE, SECOND)
    assert not world.nodes["n1"].starts
    world.executors["n1"] = "docker"
    world.advance(2 * SECOND)
    assert states(world) == [("n1", SUCCESS), ("n2", SUCCESS)]


def test_no_retry_on_another_node_hides_the_miss():
    job = replace(NIGHTLY, retries=2, retry=RetryPolicy(on=RetryTarget.ANY), catchup=Catchup(MINUTE))
    world = before_two(job)
    world.advance(2 * MINUTE, SECOND)
    assert states(world) == [("n1", MISSED), ("n2", SUCCESS)]


@pytest.mark.parametrize("concurrency", list(Concurrency))
def test_the_other_nodes_lose_no_fire(concurrency):
    job = replace(NIGHTLY, schedule="@every 10s", concurrency=concurrency, catchup=Catchup(6 * HOUR))
    world = before_two(job)
    world.advance(MINUTE + 5 * SECOND)
    assert [state for node, state in states(world) if node != "n1"] == [SUCCESS] * 6


def test_a_concurrency_group_is_held_for_a_minute_at_most():
    first = replace(NIGHTLY, concurrency_groups=("db",))
    world = before_two(first, replace(first, name="next", tags={"node": "n2"}))
    world.advance(75 * SECOND, SECOND)
    assert states(world) == [("n1", MISSED), ("n2", SUCCESS)]
    assert states(world, "next") == [("n2", SUCCESS)]


def test_a_step_waits_as_long_as_the_fire_of_its_chain():
    world = before_two(replace(NIGHTLY, tags={"node": "n2"}), Job("step", parent_job="job", tags={"node": "n1"}))
    world.advance(MINUTE, SECOND)
    world.advance(5 * HOUR, HOUR)
    world.come("n1")
    world.advance(2 * SECOND)
    assert states(world, "step") == [("n1", SUCCESS)]


def test_a_job_for_one_node_runs_once_on_a_node_that_is_there():
    world = before_two(replace(NIGHTLY, tags={}, every_node=False), nodes=3)
    world.advance(MINUTE, SECOND)
    assert states(world) in ([("n2", SUCCESS)], [("n3", SUCCESS)])
    assert not world.store.runs


@pytest.mark.parametrize(
    ("schedule", "window"),
    [
        ("0 0 2 * * *", 12 * HOUR),
        ("0 0 2 16 * *", 12 * HOUR),
        ("@at 2027-01-16T02:00:00Z", 12 * HOUR),
        ("0 0 2,3 * * *", 30 * MINUTE),
        ("0 0,1 2 * * *", MINUTE),
    ],
)
@pytest.mark.parametrize("margin", [-SECOND, SECOND])
def test_the_default_window_is_half_the_time_to_the_next_fire(schedule, window, margin):
    world = before_two(replace(NIGHTLY, schedule=schedule), nodes=1, away=())
    fire = world.now + 10 * SECOND
    world.crash()
    world.now = fire + window + margin
    world.take_lead()
    world.settle()
    world.advance(SECOND)
    found = [(each.state, each.reason) for each in world.history.values() if each.fire == fire]
    assert found == [(SUCCESS, "") if margin < 0 else (MISSED, Reason.OUTSIDE_WINDOW)]


def test_only_the_last_night_runs_after_weeks_without_a_leader():
    world = before_two(NIGHTLY, nodes=1, away=())
    world.crash()
    world.now += 200 * DAY + HOUR
    world.take_lead()
    world.advance(2 * SECOND)
    assert (world.store.states["job"].missed_count, world.store.states["job"].success_count) == (200, 1)


@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_each_expected_node_has_an_outcome_while_nodes_restart_around_fires(seed):
    """Leaders die at any step, and servers forget the nodes that are away. n4 stays, like the leader's own node."""
    world = Absences(5000 + seed, nodes=4, faults=True)
    world.duration = SECOND // 2
    world.take_lead()
    world.put(Job("warm-up", schedule="@every 1s"))
    while not world.store.roster:
        run(world, 1)
    world.delete("warm-up")
    patient = Job("patient", schedule="@every 20s", tags={"dc": "eu"}, catchup=Catchup(HOUR))
    jobs = [
        patient,
        replace(patient, name="default", tags={}, catchup=Catchup()),
        replace(patient, name="short", catchup=Catchup(5 * SECOND)),
        replace(patient, name="latest", catchup=Catchup(policy=CatchupPolicy.LATEST)),
        replace(patient, name="none", catchup=Catchup(policy=CatchupPolicy.NONE)),
        replace(patient, name="forbid", concurrency=Concurrency.FORBID),
        replace(patient, name="three", tags={"dc": "eu:3"}),
    ]
    for job in jobs:
        world.put(job)
    began = world.now
    for _ in range(12):
        run(world, world.rng.random() * 15)
        name = world.rng.choice(["n1", "n2", "n3"])
        (world.come if name in world.away else world.leave)(name)
        if world.rng.random() < 0.2:
            world.restart_servers()
    for name in list(world.away):
        world.come(name)
    run(world, 3)  # `quiet` disables the jobs, and then no node catches up.
    fires = range(began - began % (20 * SECOND) + 20 * SECOND, world.now, 20 * SECOND)
    quiet(world)
    world.advance(10 * SECOND)
    assert fires
    for job in jobs:
        for fire in fires:
            records = [each for each in world.history.values() if (each.job, each.fire) == (job.name, fire)]
            nodes = Counter(each.node for each in records)
            if job.name == "three":
                assert [*nodes.values()] == [1, 1, 1]
            elif nodes != {"": 1}:  # Otherwise no leader got to the fire in time, which one record says for all nodes.
                assert nodes == dict.fromkeys(world.nodes, 1)
            if job is patient:
                assert [each.state for each in records] == [SUCCESS] * 4
            for each in records:
                assert each.success == (each.node != "" and each.key in world.nodes[each.node].starts)


@pytest.mark.parametrize(("initial", "delays"), [(2 * MINUTE, [2, 4, 5]), (HOUR, [60, 60, 60])])
def test_no_retry_comes_sooner_than_the_initial_delay(initial, delays):
    job = replace(NIGHTLY, retries=3, retry=RetryPolicy(initial))
    world = before_two(job, nodes=1, away=())
    world.fail_rate = 1
    world.advance(4 * HOUR, 10 * MINUTE)
    assert [(each.not_before - each.decided) / MINUTE for each in world.history.values() if each.attempt > 1] == delays
