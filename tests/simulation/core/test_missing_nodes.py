"""Nodes that are away. Each fire waits as long as its job's catch-up allows, whichever server leads, and the record of
a fire that did not run says why."""

from collections import Counter

import pytest

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.missing_nodes import MAX_FIRES_AWAITING_NODE
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import check, quiet, run
from tests.simulation.world import SimulatedNode, World

MINUTE = 60 * SECOND
EACH_SECOND = "* * * * * *"


class Absences(World):
    """A world whose nodes may be away. Gossip notices that after 6 s. When all servers are restarted, they forget who
    was away."""

    def __init__(self, seed: int, *, nodes: int = 2, faults: bool = False) -> None:
        super().__init__(seed, nodes=nodes, faults=faults)
        self.away: dict[str, int] = {}
        """Nodes that are away, with the time since when."""
        self.forgotten: set[str] = set()
        self.fail_rate = 0

    def leave(self, name: str) -> None:
        """Stop the node's agent. Its executions continue."""
        self.away[name] = self.now
        if self.scheduler is not None:
            self.scheduler.nodes.spools.pop(name, None)

    def come(self, name: str) -> None:
        del self.away[name]
        self.forgotten.discard(name)
        if self.scheduler is not None:
            self._look()
            self._attach(self.nodes[name])

    def restart_servers(self) -> None:
        self.crash()
        self.forgotten = set(self.away)
        self.take_lead()

    def members(self) -> list[Member]:
        found: list[Member] = []
        for member in super().members():
            gone = self.away.get(member.name)
            if member.name not in self.forgotten:
                noticed = gone is not None and self.now - gone > 6 * SECOND
                status = MemberStatus.FAILED if noticed else MemberStatus.ALIVE
                found.append(Member(member.name, member.addr, member.port, {**member.tags, "dc": "eu"}, status))
        return found

    def take_lead(self) -> None:
        super().take_lead()
        self._look()

    def step(self) -> bool:
        if self.scheduler is not None:
            self._look()
        return super().step()

    def _look(self) -> None:
        assert self.scheduler is not None
        self.scheduler.nodes.members = self.members()

    def _attach(self, node: SimulatedNode) -> None:
        if node.name not in self.away:
            super()._attach(node)

    def _carry_out(self, step: Batch) -> None:
        step.dispatches = [
            order for order in step.dispatches if order.spool
        ]  # the others wait for their node's session
        super()._carry_out(step)

    def _report(self, ended: object) -> None:
        if ended.key[3] not in self.away:  # type: ignore[attr-defined]
            super()._report(ended)  # type: ignore[arg-type]


def start(seed: int = 1, **how: object) -> Absences:
    """Return a world with a job that fires every second and that only n1 can run; n2 leads."""
    world = Absences(seed)
    world.duration = SECOND // 4
    world.take_lead()
    fields = {"schedule": EACH_SECOND, "tags": {"node": "n1"}} | how
    world.put(Job("job", 0, **fields))  # type: ignore[arg-type]
    world.advance(5 * SECOND + 3 * SECOND // 4)  # nothing is in flight
    return world


def outcomes(world: World, since: int, until: int) -> list[Execution]:
    """Return the outcomes of the fires in (since, until], oldest first."""
    return sorted((e for e in world.history.values() if since < e.fire <= until), key=lambda e: e.fire)


def waiting(world: World) -> list[Execution]:
    return [record.executions[0] for record in world.store.runs.values() if record.executions[0].is_waiting]


@pytest.mark.parametrize("away", [3, 10, 45])
@pytest.mark.parametrize("restart", [False, True], ids=["same leader", "servers restarted"])
def test_all_fires_run_in_order_when_the_node_is_back(away: int, restart: bool) -> None:
    world = start()
    gone = world.now
    world.leave("n1")
    world.advance(away // 2 * SECOND)
    if restart:
        world.restart_servers()
    world.advance((away - away // 2) * SECOND)
    assert len(waiting(world)) == away
    assert {e.error for e in waiting(world)} == {"n1 is away"}
    back = world.now
    world.come("n1")
    world.advance(5 * SECOND)
    found = outcomes(world, gone, back)
    assert [e.state for e in found] == [ExecutionState.SUCCESS] * away
    starts = list(world.nodes["n1"].starts)
    assert starts == sorted(starts, key=lambda key: key[1])


def test_a_node_unknown_to_restarted_servers_runs_what_was_decided_for_it() -> None:
    world = start(tags={"dc": "eu"})
    gone = world.now
    world.leave("n1")
    world.advance(2 * SECOND)
    world.restart_servers()
    world.advance(SECOND // 4)
    back = world.now
    world.come("n1")
    world.advance(3 * SECOND)
    assert [e.state for e in outcomes(world, gone, back) if e.node == "n1"] == [ExecutionState.SUCCESS] * 3


def test_new_fires_wait_while_the_node_catches_up() -> None:
    world = start(catchup=Catchup(window=60 * MINUTE))
    gone = world.now
    world.leave("n1")
    world.advance(400 * SECOND)
    world.come("n1")
    for _ in range(8):  # the store is slow: one commit a second
        world.now += SECOND
        world._nodes_work()
        world.step()
    world.advance(5 * SECOND)
    found = outcomes(world, gone, world.now - SECOND)
    assert [e.state for e in found] == [ExecutionState.SUCCESS] * len(found)
    assert len(found) >= 412


def test_only_the_newest_fire_runs_with_policy_latest() -> None:
    world = start(catchup=Catchup(3650 * 86_400 * SECOND, CatchupPolicy.LATEST), concurrency=Concurrency.FORBID)
    gone = world.now
    world.leave("n1")
    world.advance(300 * SECOND, tick=SECOND)
    assert len(waiting(world)) == 1
    back = world.now
    world.come("n1")
    world.advance(5 * SECOND)
    *older, newest = outcomes(world, gone, back)
    assert {(e.state, e.reason) for e in older} == {(ExecutionState.MISSED, Reason.SUPERSEDED)}
    assert (len(older), newest.state) == (299, ExecutionState.SUCCESS)


def test_no_fire_runs_late_with_policy_none() -> None:
    world = start(catchup=Catchup(policy=CatchupPolicy.NONE))
    gone = world.now
    world.leave("n1")
    world.advance(20 * SECOND)
    assert len(waiting(world)) <= 1
    world.come("n1")
    back = world.now
    world.advance(5 * SECOND)
    assert {(e.state, e.reason, e.error) for e in outcomes(world, gone, back - SECOND)} == {
        (ExecutionState.MISSED, Reason.NOT_WANTED, "n1 was away")
    }


def test_a_missed_fire_names_the_node_it_waited_for() -> None:
    world = start(catchup=Catchup(10 * SECOND))
    gone = world.now
    world.leave("n1")
    world.advance(30 * SECOND)
    assert len(waiting(world)) == 10
    state = world.store.states["job"]
    assert (state.status, state.error_count, state.missed_count) == (JobStatus.FAILED, 0, 20)
    world.come("n1")
    world.advance(5 * SECOND)
    found = outcomes(world, gone, gone + 30 * SECOND)
    assert Counter((e.state, e.reason, e.error) for e in found) == {
        (ExecutionState.MISSED, "no_target", "n1 was away"): 20,
        (ExecutionState.SUCCESS, "", ""): 10,
    }
    assert world.store.states["job"].status is JobStatus.SUCCESS


@pytest.mark.slow
def test_a_window_of_a_day_queues_a_limited_number_of_fires() -> None:
    world = start(catchup=Catchup(86_400 * SECOND))
    world.leave("n1")
    world.advance((MAX_FIRES_AWAITING_NODE + 200) * SECOND, tick=SECOND)
    assert len(waiting(world)) == MAX_FIRES_AWAITING_NODE
    assert sum(e.state is ExecutionState.MISSED for e in world.history.values()) == 200
    world.come("n1")
    world.advance(10 * SECOND)
    assert not waiting(world)


def test_fires_do_not_wait_for_a_node_that_never_existed() -> None:
    world = start(tags={"role": "missing"})
    assert {(e.state, e.reason) for e in world.history.values()} == {(ExecutionState.SKIPPED, Reason.NO_TARGET)}
    state = world.store.states["job"]
    assert (state.status, state.missed_count) == (JobStatus.FAILED, len(world.history))


def test_runs_go_where_their_executor_is() -> None:
    world = Absences(1, nodes=3)
    world.duration, world.executors = SECOND // 4, {"n2": "docker", "n3": "docker"}
    world.fail_rate = 1
    world.take_lead()
    retry = RetryPolicy(initial=SECOND // 10, on=RetryTarget.ANY)
    world.put(Job("job", 0, schedule=EACH_SECOND, executor="docker", tags={"dc": "eu:1"}, retries=1, retry=retry))
    world.advance(10 * SECOND)
    assert {(e.node, e.attempt) for e in world.history.values()} == {(n, a) for n in ("n2", "n3") for a in (1, 2)}
    world.executors = {"n3": "sql"}
    world.advance(2 * SECOND)
    gone = world.now
    world.advance(5 * SECOND)
    found = outcomes(world, gone, world.now - SECOND)
    assert {(e.state, e.reason, e.obstacle) for e in found} == {
        (ExecutionState.SKIPPED, Reason.NO_TARGET, ReasonDetails(executor="docker", tagged=True))
    }


def test_fires_wait_while_a_service_restarts() -> None:
    """Such as Docker, without which the node can't run containers."""
    world = Absences(1, nodes=1)
    world.executors = {"n1": "docker"}
    world.take_lead()
    world.put(Job("job", 0, schedule=EACH_SECOND, executor="docker"))
    world.advance(3 * SECOND)
    world.executors = {"n1": "-docker"}
    gone = world.now
    world.advance(20 * SECOND)
    assert waiting(world)
    world.executors = {"n1": "docker"}
    world.advance(5 * SECOND)
    assert {(e.node, e.state) for e in outcomes(world, gone, world.now - 2 * SECOND)} == {
        ("n1", ExecutionState.SUCCESS)
    }


def test_fires_do_not_wait_if_another_node_matches() -> None:
    for tags in ({}, {"dc": "eu:2"}, {"dc": "eu:1"}):
        world = start(tags=tags)
        world.leave("n1")
        world.advance(7 * SECOND)
        gone = world.now
        world.advance(10 * SECOND)
        assert not waiting(world)
        ran = outcomes(world, gone, world.now - 2 * SECOND)
        assert {(e.node, e.state) for e in ran} == {("n2", ExecutionState.SUCCESS)}


def test_a_node_dies_before_it_gets_its_order() -> None:
    """Gossip still considers the node alive, so it gets an execution. Its record must not say later that it may have
    run."""
    world = start(tags={}, concurrency=Concurrency.FORBID)
    gone = world.now
    world.leave("n1")
    world.advance(20 * SECOND)
    found = outcomes(world, gone, world.now - 2 * SECOND)
    assert {(e.state, e.error) for e in found if e.node == "n1"} == {(ExecutionState.MISSED, "n1 was away")}
    ran = [e for e in found if e.node == "n2"]
    assert len(ran) >= 11, "the other fires should run once n1 is known to be away"
    assert {e.state for e in ran} == {ExecutionState.SUCCESS}
    assert world.store.states["job"].status is JobStatus.PARTIALLY_FAILED


def test_triggers_wait_for_a_node_too() -> None:
    world = start(schedule="@manually", catchup=Catchup(policy=CatchupPolicy.LATEST))
    world.leave("n1")
    for _ in range(3):
        world.trigger("job")
        world.advance(SECOND)
    world.come("n1")
    world.advance(5 * SECOND)
    assert [e.state for e in world.history.values()] == [ExecutionState.SUCCESS] * 3


def test_a_fire_whose_node_is_back_keeps_its_place() -> None:
    """A fire that waited for the node then waits for the fires before it, however long they take."""
    world = start(concurrency=Concurrency.QUEUE, catchup=Catchup(10 * SECOND))
    world.rng.randrange = lambda *_: 5 * SECOND  # type: ignore[method-assign]
    world.leave("n1")
    gone = world.now
    world.advance(8 * SECOND)
    back = world.now
    world.come("n1")
    world.advance(120 * SECOND)
    assert [e.state for e in outcomes(world, gone, back)] == [ExecutionState.SUCCESS] * 8


@pytest.mark.parametrize(
    ("how", "reason"),
    [({"concurrency": Concurrency.QUEUE}, Reason.OVERLAP), ({"concurrency_groups": ("db",)}, Reason.GROUP_FULL)],
)
def test_the_queue_limit_applies_again_after_the_node_is_back(how: dict[str, object], reason: Reason) -> None:
    world = start(schedule="@every 10s", queue_limit=3, **how)
    world.rng.randrange = lambda *_: 15 * SECOND  # type: ignore[method-assign]
    world.leave("n1")
    world.advance(30 * SECOND)
    world.come("n1")
    world.advance(10 * MINUTE, tick=SECOND)
    assert {e.reason for e in waiting(world)} == {reason}
    assert len(waiting(world)) <= 3


@pytest.mark.slow
@pytest.mark.parametrize(
    "how",
    [{}, {"concurrency": Concurrency.QUEUE}, {"concurrency_groups": ("db",)}, {"wait_for_target": MINUTE}],
    ids=["allow", "queue", "group", "wait_for_target"],
)
def test_runs_that_wait_for_a_node_expire_while_no_server_runs(how: dict[str, object]) -> None:
    world = start(**how)
    gone = world.now
    world.leave("n1")
    world.trigger("job")
    world.advance(30 * SECOND)
    world.crash()
    world.advance(45 * SECOND)
    world.come("n1")
    world.take_lead()
    world.advance(MINUTE)
    expired = outcomes(world, gone - 1, gone + 14 * SECOND)
    assert [(e.state, e.reason) for e in expired] == [(ExecutionState.MISSED, Reason.OUTSIDE_WINDOW)] * 15
    assert [e.state for e in outcomes(world, gone + 16 * SECOND, gone + 30 * SECOND)] == [ExecutionState.SUCCESS] * 14


@pytest.mark.parametrize("paused", [False, True], ids=["behind a run", "paused"])
def test_runs_that_wait_for_more_than_a_node_survive_an_outage(paused: bool) -> None:
    world = start(schedule="@manually", concurrency=Concurrency.QUEUE)
    world.rng.randrange = lambda *_: 5 * MINUTE  # type: ignore[method-assign]
    world.leave("n1")
    for _ in range(2):
        world.trigger("job")
        world.advance(SECOND)
    world.pause(paused)
    world.come("n1")
    world.advance(SECOND)
    world.crash()
    world.advance(2 * MINUTE, SECOND)
    world.take_lead()
    world.advance(SECOND)
    world.pause(False)
    world.advance(11 * MINUTE, SECOND)
    assert [e.state for e in world.history.values()] == [ExecutionState.SUCCESS] * 2


def die_before_sending(world: World) -> Execution:
    """Let the leader die between the commit of a step and its orders. Return the step's one execution."""
    assert world.scheduler is not None
    for _, tell in world.unseen:
        tell(world.scheduler)
    step = plan(world.scheduler, world.now, 100)
    assert step is not None
    world._commit(step)
    world.crash()
    (execution,) = step.decided
    return execution


@pytest.mark.parametrize(("outage", "state"), [(1790, ExecutionState.SUCCESS), (1810, ExecutionState.MISSED)])
def test_an_order_that_never_arrived_expires_with_the_window(outage: int, state: ExecutionState) -> None:
    world = start(schedule="0 5 * * * *", retries=1, retry=RetryPolicy(on=RetryTarget.ANY))
    world.now += 5 * MINUTE - world.now % (60 * MINUTE)
    ordered = die_before_sending(world)
    world.advance(outage * SECOND, MINUTE)
    world.take_lead()
    world.advance(10 * SECOND)
    assert {key: e.state for key, e in world.history.items()} == {ordered.key: state}
    assert not world.store.runs
    missed, job = state is ExecutionState.MISSED, world.store.states["job"]
    assert bool(world.nodes["n1"].starts) is not missed
    assert (job.missed_count, job.status is JobStatus.FAILED, not job.outage.ended) == (missed, missed, missed)


def test_the_order_of_a_run_started_by_hand_does_not_expire() -> None:
    world = start(schedule="@manually")
    world.trigger("job")
    die_before_sending(world)
    world.advance(10 * MINUTE, MINUTE)
    world.take_lead()
    world.advance(5 * SECOND)
    assert [e.state for e in world.history.values()] == [ExecutionState.SUCCESS]


@pytest.mark.parametrize("seed", seeds(2, full=200))
def test_every_fire_has_one_outcome_while_nodes_come_and_go(seed: int) -> None:
    """Leaders die at any step, and nodes come and go."""
    world = Absences(4000 + seed, faults=True)
    world.take_lead()
    jobs = [
        Job("all", 0, schedule=EACH_SECOND, tags={"node": "n1"}),
        Job("short", 0, schedule=EACH_SECOND, tags={"node": "n1"}, catchup=Catchup(5 * SECOND)),
        Job("latest", 0, schedule=EACH_SECOND, tags={"node": "n2"}, catchup=Catchup(policy=CatchupPolicy.LATEST)),
        Job("none", 0, schedule=EACH_SECOND, tags={"node": "n2"}, catchup=Catchup(policy=CatchupPolicy.NONE)),
        Job("any", 0, schedule="*/2 * * * * *", tags={"dc": "eu:1"}),
        Job("queue", 0, schedule="*/3 * * * * *", tags={"node": "n1"}, concurrency=Concurrency.QUEUE),
    ]
    for job in jobs:
        world.put(job)
    for _ in range(10):
        run(world, world.rng.random() * 10)
        name = world.rng.choice(list(world.nodes))
        if name in world.away:
            world.come(name)
        else:
            world.leave(name)
        if world.rng.random() < 0.2:
            world.restart_servers()
    for name in list(world.away):
        world.come(name)
    quiet(world)
    for _ in range(3):
        world.advance(30 * SECOND)
    assert not waiting(world)
    for job in jobs:
        check(world, job.name, world.store.edits[job.name])


def test_thousands_of_waiting_runs_are_not_searched_again_and_again(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(1, faults=False)
    tags = {"gpu": "yes"}
    world.put(Job("render", schedule="* * * * * *", executor="shell", tags=tags, wait_for_target=3600 * SECOND))
    world.take_lead()
    world.advance(300 * SECOND, SECOND)
    assert len(world.store.runs) > 290
    searched = 0
    job_of = SchedulerState.job_of

    def counting(scheduler: SchedulerState, execution: Execution) -> Job | None:
        nonlocal searched
        searched += 1
        return job_of(scheduler, execution)

    monkeypatch.setattr(SchedulerState, "job_of", counting)
    world.advance(10 * SECOND, SECOND)
    assert searched < 100
