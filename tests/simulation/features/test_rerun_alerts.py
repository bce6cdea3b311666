"""What people hear when runs are repeated for their time."""

from typing import Any

import pytest

from dkronpy.core.model.dependency import Dependency, Parent, ParentOutcome
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.outage import NotifySettings, OutageKind, Urgency
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from tests.simulation.chains.test_drawn_graphs import rerun
from tests.simulation.watched import Watched

TICK = 30 * SECOND
FAILED = [("load", OutageKind.FAILED, False)]
WORKS = [("load", OutageKind.FAILED, True)]


def after_two_runs(*others: Job, fail_rate: float = 1.0, **fields: Any) -> tuple[Watched, int, int]:
    world = Watched()
    world.channel("sales")
    world.duration, world.fail_rate = 0, fail_rate
    world.run(MINUTE, TICK)
    for job in (Job("load", schedule="@hourly", **fields), *others):
        world.put(job)
    world.run(2 * HOUR + 5 * MINUTE, TICK)
    older, newer = sorted(key[1] for key in world.history if key[0] == "load")
    return world, older, newer


def repeat(world: Watched, group: int, *, fail_rate: float = 0.0) -> None:
    world.fail_rate = fail_rate
    rerun(world, ("load", group))
    world.run(16 * MINUTE, TICK)


def test_only_the_rerun_of_the_newest_failure_mends_a_job_and_the_step_after_it() -> None:
    world, older, newer = after_two_runs(Job("report", parent_job="load", notify=NotifySettings(to=("sales",))))
    repeat(world, older, fail_rate=1.0)
    repeat(world, older)
    assert world.store.states["report"].success_count == 1
    assert (world.said(), world.said("sales")) == ([FAILED], [[("report", OutageKind.MISSED, False)]])
    assert world.store.states["load"].outage.last == newer
    world.crash()
    repeat(world, newer)
    assert (world.said()[1:], world.said("sales")[1:]) == ([WORKS], [[("report", OutageKind.MISSED, True)]])
    assert [one.subjects[0].outage.mended_for for _, one in world.received[2:]] == [newer, newer]


def test_a_failing_rerun_is_told_although_the_job_works() -> None:
    world, older, _ = after_two_runs(fail_rate=0.0)
    repeat(world, older, fail_rate=1.0)
    assert world.said() == [WORKS]
    assert not world.received[0][1].subjects[0].outage.mended_for


def test_a_rerun_does_not_hide_that_a_later_run_was_skipped() -> None:
    world, _, newer = after_two_runs(notify=NotifySettings(level=Urgency.URGENT))
    world.pause(on=True)
    world.run(HOUR, TICK)
    world.pause(on=False)
    repeat(world, newer)
    assert world.said() == [FAILED]
    repeat(world, newer + HOUR)
    assert world.said() == [FAILED, WORKS]


def test_a_slow_rerun_of_an_old_run_ends_its_own_outage() -> None:
    world, older, _ = after_two_runs(fail_rate=0.0, expected=MINUTE)
    world.duration = 20 * MINUTE
    repeat(world, older)
    world.run(20 * MINUTE, TICK)
    assert world.said() == [[("load", OutageKind.LONG, False)], [("load", OutageKind.LONG, True)]]


@pytest.mark.parametrize("tried", ["load", "report"])
def test_a_rerun_mends_a_job_although_it_was_tried_by_hand_in_between(tried: str) -> None:
    world, older, newer = after_two_runs(Job("report", parent_job="load"))
    for _ in range(2):
        world.trigger(tried)
        world.run(MINUTE, TICK)
    repeat(world, older)
    assert world.store.states["load"].status is JobStatus.FAILED
    world.crash()
    repeat(world, newer)
    assert {state.status for state in world.store.states.values()} == {JobStatus.SUCCESS}
    assert world.said()[-1] == WORKS


def test_a_rerun_mends_a_step_although_its_chain_was_tried_by_hand_in_between() -> None:
    after_load = Dependency((Parent("load", ParentOutcome.COMPLETION),))
    world, _, _ = after_two_runs(Job("report", depends_on=after_load))
    night = world.store.states["report"].status_run_id
    world.trigger("load")
    world.run(5 * MINUTE, TICK)
    assert world.store.states["report"].error_count == 3
    world.fail_rate = 0.0
    rerun(world, ("report", night))
    world.run(16 * MINUTE, TICK)
    assert world.said()[-1] == [("report", OutageKind.FAILED, True)]


def test_a_long_scheduled_run_does_not_replace_the_status_of_a_later_run_by_hand() -> None:
    world, _, _ = after_two_runs()
    world.duration = 20 * MINUTE
    world.run(55 * MINUTE, TICK)
    world.duration = 0
    assert world.store.states["load"].error_count == 2
    by_hand = world.trigger("load")
    world.run(30 * MINUTE, TICK)
    state = world.store.states["load"]
    assert (state.error_count, state.status_run_id) == (4, by_hand)
