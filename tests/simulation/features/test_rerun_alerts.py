"""What people hear when runs are repeated for their time."""

from __future__ import annotations

from typing import Any

from dkronpy.core.model.job import Job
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
