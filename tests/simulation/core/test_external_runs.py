"""Jobs that run elsewhere. Every fire has one outcome and every run one record, whenever its host reports it and
whichever server leads."""

import random
from collections import Counter

import msgspec
import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, Trigger
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import owed, run
from tests.simulation.world import World

MINUTE = 60 * SECOND


class Elsewhere(World):
    """A world in which hosts report runs to the store."""

    def __init__(self, seed: int = 1, *, faults: bool = False) -> None:
        super().__init__(seed, faults=faults)
        self.take_lead()

    def report(self, name: str, id: str, **fields: object) -> HostReport:
        """Store what a host reports, as the API does."""
        started = fields.get("started") or self.now
        new = HostReport(int(started) + 1 + hash(id) % 1000, self.now, "db1", **fields)  # type: ignore[arg-type, call-overload]
        held = self.store.reports.get((name, id))
        if held is None:
            if any(e.reported == id for e in self.history.values()):
                return new  # the API finds the run in the history
            before = [e for e in self.history.values() if e.job == name and e.fire <= int(started) + 2 * SECOND]
            newest = max((e for e in before if e.trigger is Trigger.SCHEDULE), key=lambda e: e.run_id, default=None)
            if newest is not None and newest.reason == Reason.NO_REPORT and newest.count == 1:
                new = msgspec.structs.replace(new, missed=newest.run_id)
        else:
            new = held.merge(new)
        self.store.reports[name, id] = new
        self._watched(lambda scheduler: scheduler.inbox.reports.append((name, id, new)))
        return new

    def runs(self, id: str, *, code: int = 0, took: int = SECOND, name: str = "job") -> None:
        """Report a run that has ended now."""
        self.report(name, id, started=self.now - took, finished=self.now, exit_code=code)

    def records(self) -> list[Execution]:
        return sorted((e for e in self.history.values()), key=lambda e: e.fire)

    def _archive(self, execution: Execution) -> None:
        super()._archive(execution)
        if execution.makes_up_for:
            self.history.pop(ExecutionKey(execution.job, execution.makes_up_for, 0, ""), None)

    def _record(self, key: tuple[str, int, int, str]) -> None:
        if key[3] in self.nodes:
            super()._record(key)


def world_with_job(**fields: object) -> Elsewhere:
    world = Elsewhere()
    world.now -= world.now % MINUTE
    world.put(Job("job", 0, executor="external", **{"schedule": "0 * * * * *", "grace": 20 * SECOND} | fields))  # type: ignore[arg-type]
    world.advance(SECOND)
    return world


def shown(world: World) -> list[tuple[ExecutionState, str, str]]:
    return [(e.state, e.reason, e.node) for e in sorted(world.history.values(), key=lambda e: e.fire)]


def test_a_fire_without_a_report_is_missed_after_its_grace() -> None:
    world = world_with_job()
    world.advance(MINUTE + 18 * SECOND)
    assert not world.history
    world.advance(3 * SECOND)
    (missed,) = world.history.values()
    assert (missed.state, missed.reason, missed.error) == (
        ExecutionState.MISSED,
        "no_report",
        "no report came within 20s",
    )
    state = world.store.states["job"]
    assert (state.missed_count, state.status) == (1, JobStatus.FAILED)


@pytest.mark.slow
@pytest.mark.parametrize("late", [-20, -1, 0, 5, 19, 21, 28])
def test_a_report_belongs_to_its_fire(late: int) -> None:
    world = world_with_job()
    world.advance((59 + late) * SECOND)
    fire = world.now - late * SECOND
    world.report("job", "a", started=world.now)
    world.advance(2 * SECOND)
    world.runs("a")
    world.runs("a")
    world.advance(24 * SECOND - min(late, 0) * SECOND)
    (found,) = (e for e in world.history.values() if e.fire == fire)
    assert (found.state, found.node, found.trigger) == (ExecutionState.SUCCESS, "db1", Trigger.SCHEDULE)
    assert found.finished is not None
    assert found.started is not None
    assert found.finished - found.started == 2 * SECOND
    assert bool(found.replaced) == (late > 20)
    assert world.store.states["job"].status is JobStatus.SUCCESS
    world.advance(5 * MINUTE)
    assert not world.store.reports
    assert Counter(e.state for e in world.history.values())[ExecutionState.SUCCESS] == 1


def test_reports_of_frequent_runs_belong_to_their_fires() -> None:
    world = world_with_job(schedule="*/2 * * * * *", grace=30 * SECOND)
    fires = owed(world.store.edits["job"], world.now + 20 * SECOND)
    world.advance(20 * SECOND)
    for fire in sorted(fires, key=lambda fire: fire % 7):
        world.report("job", str(fire), started=fire, finished=world.now, exit_code=0)
    world.advance(SECOND)
    assert {e.reported: e.fire for e in world.history.values()} == {str(fire): fire for fire in fires}


def test_a_run_that_only_reports_its_end_does_not_count_for_the_next_fire() -> None:
    world = world_with_job()
    world.advance(MINUTE + 50 * SECOND)
    (missed,) = world.history.values()
    world.report("job", "a", finished=world.now, exit_code=0)
    world.advance(15 * SECOND)
    (found,) = world.history.values()
    assert (found.fire, found.state) == (missed.fire, ExecutionState.SUCCESS)
    assert [record.executions[0].is_waiting for record in world.store.runs.values()] == [False, True]


def test_a_clock_in_the_far_future_takes_no_fire() -> None:
    world = world_with_job(schedule="0 0 * * * *")
    world.report("job", "a", started=world.now, local=world.now + 10**18, finished=world.now, exit_code=0)
    world.advance(SECOND)
    assert [e.trigger_type for e in world.history.values()] == ["report"]


@pytest.mark.parametrize("early", [0, 1.5])
def test_a_late_success_ends_the_outage(early: float) -> None:
    world = world_with_job(schedule="0 0 * * * *")
    world.advance(3700 * SECOND, tick=SECOND)
    (missed,) = world.history.values()
    state = world.store.states["job"]
    assert state.outage is not None
    assert (state.status, state.outage.problem, state.outage.ended) == (JobStatus.FAILED, OutageKind.MISSED, 0)
    world.report("job", "a", started=missed.fire - int(early * SECOND), finished=missed.fire + SECOND, exit_code=0)
    world.advance(SECOND)
    state = world.store.states["job"]
    assert state.outage is not None
    assert (state.status, state.outage.ended > 0) == (JobStatus.SUCCESS, True)


def test_a_fire_that_waits_after_a_standstill_is_not_late() -> None:
    world = world_with_job(schedule="0 0 * * * *")
    world.crash()
    world.advance(4200 * SECOND, tick=10 * SECOND)
    world.take_lead()
    world.advance(15 * SECOND)
    assert not world.history
    assert world.store.states["job"].outage is None
    world.runs("a", took=600 * SECOND)
    world.advance(10 * SECOND)
    assert [e.state for e in world.history.values()] == [ExecutionState.SUCCESS]


@pytest.mark.slow
def test_a_late_report_replaces_the_missed_record_also_in_the_history() -> None:
    world = world_with_job(schedule="0 0 * * * *")
    world.advance(3600 * SECOND + 600 * SECOND)
    (missed,) = world.history.values()
    assert not world.store.runs
    world.runs("a")
    world.runs("b")
    world.advance(SECOND)
    late, extra = sorted(world.history.values(), key=lambda e: e.fire)
    assert (late.fire, late.state, late.trigger) == (missed.fire, ExecutionState.SUCCESS, Trigger.SCHEDULE)
    assert (extra.trigger, extra.trigger_type) == (Trigger.MANUAL, "report")


@pytest.mark.slow
def test_the_fire_of_a_run_follows_the_clock_of_its_host() -> None:
    """Its cron starts the job five minutes too early."""
    world = world_with_job(schedule="0 0 * * * *")
    world.advance(3298 * SECOND)
    fire = world.now + 301 * SECOND
    world.report("job", "a", started=world.now, local=fire + SECOND, finished=world.now, exit_code=0)
    world.advance(600 * SECOND)
    assert [(e.fire, e.state) for e in world.history.values()] == [(fire, ExecutionState.SUCCESS)]


def test_runs_without_a_schedule_are_recorded() -> None:
    world = world_with_job(schedule="")
    world.runs("a")
    world.runs("b", code=3)
    world.advance(SECOND)
    assert [(e.state, e.exit_code, e.trigger_type) for e in world.records()] == [
        (ExecutionState.SUCCESS, 0, "report"),
        (ExecutionState.FAILED, 3, "report"),
    ]
    world.advance(5 * MINUTE)
    assert not [*world.store.runs, *world.store.reports]


def test_a_run_that_never_ends_is_lost_after_a_day_and_may_still_report() -> None:
    world = world_with_job(schedule="")
    started = world.now
    world.report("job", "a", started=started)
    world.advance(86_000 * SECOND, tick=MINUTE)
    assert not world.history
    while not world.history:
        world.advance(MINUTE, tick=MINUTE)
    assert world.now - started < 86_600 * SECOND
    assert [e.state for e in world.records()] == [ExecutionState.LOST]
    world.report("job", "a", started=started, finished=world.now, exit_code=0)
    world.advance(SECOND)
    (found,) = world.records()
    assert (found.state, len(found.replaced)) == (ExecutionState.SUCCESS, 1)


def test_the_pause_ends_the_wait_for_reports_but_not_the_reports() -> None:
    world = world_with_job()
    world.pause(True)
    world.advance(MINUTE)
    world.runs("a")
    world.advance(MINUTE)
    world.pause(False)
    assert [(e.state, e.reason) for e in world.records() if e.trigger is Trigger.SCHEDULE] == [
        (ExecutionState.SKIPPED, "paused")
    ] * 2
    assert [e.state for e in world.records() if e.reported] == [ExecutionState.SUCCESS]


def test_changing_the_executor_drops_what_waits() -> None:
    world = world_with_job()
    world.advance(MINUTE)
    assert len(world.store.runs) == 1
    world.put(Job("job", 0, schedule="@manually", executor="shell"))
    world.advance(SECOND)
    assert shown(world) == [(ExecutionState.SKIPPED, "cancelled", "")]


def test_a_deleted_job_leaves_nothing_behind() -> None:
    world = world_with_job()
    world.report("job", "a", started=world.now)
    world.advance(MINUTE)
    world.delete("job")
    world.advance(10 * MINUTE, tick=SECOND)
    assert not [*world.store.reports, *world.store.runs, *world.history, *world.store.states]


@pytest.mark.slow
@pytest.mark.parametrize("wrong", [False, True], ids=["right clocks", "wrong clocks"])
@pytest.mark.parametrize("seed", seeds(2, full=300))
def test_every_fire_has_one_outcome_and_every_run_one_record(seed: int, wrong: bool) -> None:
    """Hosts run the job at about the time of each fire, and report it early, late, repeatedly or never, while leaders
    come and go, and have clocks that are wrong and are set."""
    rng = random.Random(seed)
    world = Elsewhere(seed, faults=True)
    world.put(Job("job", 0, schedule="*/20 * * * * *", executor="external", grace=rng.choice([2, 8, 30]) * SECOND))
    began = world.now
    reports = planned(owed(world.store.edits["job"], world.now + 300 * SECOND), rng)
    ids = {id for _, id, report in reports if "finished" in report}
    while world.now < began + 320 * SECOND or reports:
        while reports and reports[0][0] <= world.now:
            _, id, fields = reports.pop(0)
            world.report("job", id, **fields)
        if wrong and rng.random() < 0.02:
            world.clock_off = rng.randint(-40, 40) * SECOND
        run(world, 0.5)
    world.clock_off = 0
    run(world, 45)
    expected = owed(world.store.edits["job"], world.now)
    world.faults = False
    if world.scheduler is None:
        world.take_lead()
    world.put(Job("job", 0, schedule="@manually", executor="external"))
    world.advance(400 * SECOND)
    found = Counter(e.fire for e in world.history.values() if e.trigger is Trigger.SCHEDULE)
    assert found == Counter(expected)
    ran = Counter(e.reported for e in world.history.values() if e.state.may_have_run)
    assert ran == Counter(ids)
    assert not [*world.store.runs, *world.store.reports]


def planned(fires: list[int], rng: random.Random) -> list[tuple[int, str, dict[str, int]]]:
    """Return the reports on runs at these fires, as (time, id, fields), the earliest first."""
    reports: list[tuple[int, str, dict[str, int]]] = []
    for fire in fires:
        if rng.random() < 0.85:
            start = fire + rng.randint(-2 * SECOND, 3 * SECOND)
            end = start + rng.randint(0, 5 * SECOND)
            id, delay = str(fire), rng.choice([0, 0, 0, 5, 40, 200]) * SECOND
            if rng.random() < 0.7:
                reports.append((start + delay, id, {"started": start}))
            for _ in range(rng.choice([1, 1, 2])):
                late = delay + rng.choice([0, 1, 30]) * SECOND
                reports.append((end + late, id, {"started": start, "finished": end, "exit_code": rng.randint(0, 1)}))
    return sorted(reports, key=lambda report: report[0])
