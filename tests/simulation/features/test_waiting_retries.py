"""A failure is reported in time, whatever holds its retry."""

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.calendar import Blackout, Calendar
from dkronpy.core.model.job import Job, RetryPolicy
from dkronpy.core.model.outage import NotifySettings, OutageKind, Urgency
from dkronpy.core.planner.batch import Batch
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from tests.simulation.watched import Watched

TICK = 15 * SECOND
URGENT = NotifySettings(level=Urgency.URGENT)
FAILED = [("load", OutageKind.FAILED, False)]
WORKS = [("load", OutageKind.FAILED, True)]


class WithAbsentNodes(Watched):
    def _carry_out(self, step: Batch) -> None:
        step.dispatches[:] = [each for each in step.dispatches if each.spool]
        super()._carry_out(step)


def after_failure(delay: int = 2 * MINUTE, **fields: Any) -> Watched:
    """Return a cluster in which the first attempt of a daily run has just failed."""
    world = WithAbsentNodes()
    world.duration, world.fail_rate = 0, 1.0
    world.run(TICK, TICK)
    world.put(Job("load", schedule="1 8 * * *", retries=1, retry=RetryPolicy(initial=delay), **fields))
    world.run(MINUTE + TICK, TICK)
    assert world.store.states["load"].error_count == 1
    world.fail_rate = 0.0
    return world


def blackout(world: Watched) -> tuple[Blackout, ...]:
    return (Blackout(start=world.now, end=world.now + 20 * MINUTE),)


HOLDS: dict[str, Callable[[Watched], object]] = {
    "blackout": lambda world: world.put(replace(world.store.jobs["load"], blackouts=blackout(world))),
    "calendar": lambda world: world.calendar("freeze", Calendar(all_jobs=True, blackouts=blackout(world))),
    "pause": lambda world: world.pause(on=True),
    "no node": lambda world: world.cut_off("n1"),
}


@pytest.mark.parametrize("notify", [URGENT, NotifySettings(), NotifySettings(after="3")])
@pytest.mark.parametrize("hold", HOLDS)
def test_a_failure_is_told_once_while_its_retry_is_held(hold: str, notify: NotifySettings) -> None:
    world = after_failure(notify=notify)
    HOLDS[hold](world)
    world.run(2 * MINUTE, TICK)
    assert world.said() == []
    world.run(3 * MINUTE, TICK)
    assert world.said() == [FAILED]
    outage = world.store.states["load"].outage
    world.run(2 * MINUTE, TICK)
    assert (world.said(), world.store.states["load"].outage) == ([FAILED], outage)


def test_the_success_of_the_held_retry_is_the_recovery() -> None:
    world = after_failure(notify=URGENT)
    HOLDS["blackout"](world)
    world.run(10 * MINUTE, TICK)
    world.crash()
    world.run(15 * MINUTE, TICK)
    assert world.said() == [FAILED, WORKS]


@pytest.mark.parametrize(
    ("notify", "delay", "said"),
    [
        (URGENT, 5 * MINUTE, []),
        (URGENT, 10 * MINUTE, [FAILED]),
        (NotifySettings(), HOUR, []),
        (NotifySettings(), 8 * HOUR, [FAILED]),
    ],
)
def test_a_failure_does_not_wait_for_a_distant_retry(notify: NotifySettings, delay: int, said: list[object]) -> None:
    world = after_failure(delay, notify=notify)
    world.run(8 * MINUTE, TICK)
    assert world.said() == said


def test_a_run_that_has_done_the_work_ends_the_outage_although_the_retry_still_waits() -> None:
    world = after_failure(8 * HOUR)
    world.run(3 * MINUTE, TICK)
    world.trigger("load")
    world.run(20 * MINUTE, TICK)
    assert world.said() == [FAILED, WORKS]
