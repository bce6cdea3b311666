"""Each fire runs on one side, wherever a switch cuts and whenever the leader dies."""

from collections import Counter

import pytest

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.features.migration.model import cutover_rules
from tests.conftest import seeds
from tests.simulation.world import SECOND, World


class Moving(World):
    """A job `a` that fires each second on every node. Each node also has an old scheduler, which runs it at first."""

    def __init__(self, seed: int, nodes: int = 1, **fields) -> None:
        super().__init__(seed, nodes=nodes)
        self.now += 123_456_789
        self.lag, self.duration, self.fail_rate = 2 * SECOND, 0, 0
        self.old = dict.fromkeys(self.nodes, True)
        self.ran_there = Counter()
        self.take_lead()
        self.first = self.put(Job("a", schedule="* * * * * *", executor="shell", shadow=True, **fields)).since

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self.ran_there.update((self.now // SECOND + 1, node) for node, active in self.old.items() if active)
            self.advance(SECOND)
            if self.scheduler is None and self.rng.random() < 0.5:
                self.take_lead()

    def write(self, *revisions: Job) -> None:
        """Write revisions in one commit, which the leader sees as a whole."""
        edits = [Edit(job.since, job=job) for job in revisions]
        self.store.jobs["a"] = revisions[-1]
        self.store.edits["a"] += edits
        self._watched(lambda scheduler: scheduler.inbox.edits.extend(("a", edit) for edit in edits))

    def switch(self, *, outage: int, called_off: bool = False, exclusive_for: int = 0) -> None:
        job = cutover_rules.build_waiting_revision(self.store.jobs["a"], self.now)
        self.write(job)
        while (since := cutover_rules.waiting_since(job, self.store.states.get("a", JobState()))) is None:
            self.wait(1)
        cuts = {}
        for node in () if called_off else self.old:
            self.wait(self.rng.randrange(3))
            self.old[node], cuts[node] = not job.shadow, max(self.now, since)
        if outage:
            self.crash()
            self.ran_there.update(
                (self.now // SECOND + second + 1, node)
                for second in range(outage)
                for node in self.old
                if self.old[node]
            )
            self.now += outage * SECOND
        self.wait(1)
        self.write(*cutover_rules.build_final_revisions(job, cuts, self.now, exclusive_for))

    def check(self) -> None:
        end = self.now // SECOND
        self.faults = False
        self.take_lead()
        self.wait(60)
        here = Counter((key[1] // SECOND, node.name) for node in self.nodes.values() for key in node.starts)
        ran = here + self.ran_there
        due = [(second, node) for second in range(self.first // SECOND + 1, end + 1) for node in self.nodes]
        assert {fire: ran[fire] for fire in due if ran[fire] != 1} == {}


@pytest.mark.parametrize("seed", seeds(2, full=150))
def test_no_fire_is_missed_or_runs_twice(seed: int) -> None:
    world = Moving(seed, nodes=1 + seed % 3)
    for _ in range(4):
        world.wait(world.rng.randrange(1, 8))
        world.switch(outage=world.rng.choice([0, 0, 5, 70]), called_off=world.rng.random() < 0.2)
    world.check()


@pytest.mark.slow
@pytest.mark.parametrize("concurrency", list(Concurrency))
def test_fires_that_have_waited_run_whatever_the_policies(concurrency: Concurrency) -> None:
    world = Moving(1, concurrency=concurrency, catchup=Catchup(SECOND, CatchupPolicy.NONE))
    world.faults, world.lag = False, 0
    world.wait(3)
    world.switch(outage=1)
    world.check()


@pytest.mark.parametrize("seed", seeds(2, full=30))
def test_a_queue_sends_no_fire_to_a_machine_that_has_run_it(seed: int) -> None:
    world = Moving(seed, nodes=3, concurrency=Concurrency.QUEUE)
    for _ in range(2):
        world.wait(3)
        world.switch(outage=2)
    world.check()


def test_fires_that_could_overlap_with_the_old_scheduler_are_recorded_as_skipped() -> None:
    world = Moving(1, concurrency=Concurrency.FORBID)
    world.faults, world.lag = False, 0
    world.switch(outage=0, exclusive_for=SECOND)
    world.wait(5)
    (node,) = world.nodes.values()
    started = set(node.starts)
    rollback = world.now // SECOND
    world.switch(outage=4, exclusive_for=SECOND)
    world.take_lead()
    world.wait(10)
    assert started
    assert {key for key in node.starts if key[1] // SECOND > rollback} == set()
    skipped = [each for each in world.history.values() if each.reason == Reason.OVERLAP]
    ran_there = {second for second, _ in world.ran_there if second > rollback}
    assert sum(each.count for each in skipped) == min(ran_there) - rollback - 1 > 0


def test_a_shadow_records_where_it_would_have_run() -> None:
    world = Moving(2, nodes=2)
    world.faults = False
    world.wait(5)
    records = list(world.history.values())
    assert len(records) == 5
    assert {(each.state, each.reason) for each in records} == {(ExecutionState.SKIPPED, Reason.SHADOW)}
    assert all(each.error.endswith("on n1, n2") for each in records)
    assert not any(node.starts for node in world.nodes.values())
