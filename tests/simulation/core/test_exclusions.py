"""Calendars and blackouts on the virtual clock: what applied at a fire's time excludes it, whenever it is decided."""

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st

from dkronpy.core.model.calendar import Blackout, Calendar
from dkronpy.core.model.job import Catchup, CatchupPolicy, Job, ScheduleEntry
from dkronpy.core.model.runs.execution import ExecutionState, Reason, ReasonDetails
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import compile_schedule, next_fire
from dkronpy.core.values.units import SECOND
from tests.simulation.world import World

START = 1_800_000_000
JOB = Job(
    "a",
    0,
    timezone="UTC",
    schedules=(ScheduleEntry("*/2 * * * * *", env={"X": "1"}), ScheduleEntry("*/3 * * * * *")),
    tags={"node": "n1"},
    catchup=Catchup(window=10 * SECOND),
    blackouts=(Blackout(schedule="0 * * * *", duration=7 * SECOND, timezone="UTC"),),
    calendars=("c",),
)
FOREVER = Blackout(start=0, end=2**62)


@settings(max_examples=8)
@given(
    st.lists(
        st.tuples(st.integers(1, 40), st.sampled_from([None, Calendar(), Calendar(blackouts=(FOREVER,))])), max_size=5
    ),
    st.sampled_from([0, 5, 45]),
    st.sampled_from(CatchupPolicy),
    st.integers(0, 1000),
)
def test_every_fire_follows_the_calendar_of_its_time(changes, outage, policy, seed):
    world = World(seed, faults=True, start=START - 30)
    world.take_lead()
    world.put(msgspec.structs.replace(JOB, catchup=Catchup(10 * SECOND, policy)))
    begun = world.store.jobs["a"].since
    for pause, calendar in changes:
        world.advance(pause * SECOND, tick=SECOND)
        if world.scheduler is None:
            world.take_lead()
        world.calendar("c", calendar)
    world.crash()
    world.now += outage * SECOND
    world.take_lead()
    for _ in range(5):
        world.advance(2 * SECOND, tick=SECOND)
        if world.scheduler is None:
            world.take_lead()
    world.faults = False
    world.settle()
    world.advance(10 * SECOND, tick=SECOND)
    end = world.now
    records = {e.key: e for e in world.history.values()}
    records |= {e.key: e for record in world.store.runs.values() for e in record.unpack()}
    exclusions, schedule = Exclusions(world.store.calendars), compile_schedule(JOB)
    fires: dict[int, bool] = {}
    fire = next_fire(JOB, schedule, begun)
    while fire is not None and fire <= end:
        fires[fire] = exclusions.find(JOB, fire) is not None
        fire = next_fire(JOB, schedule, fire)
    decided: dict[int, bool] = {}
    for execution in records.values():
        last, time = execution.last or execution.fire, execution.fire
        count = 0
        while time is not None and time <= last:
            assert time not in decided or execution.attempt > 1
            decided[time] = (execution.state, execution.reason) == (ExecutionState.SKIPPED, Reason.EXCLUDED)
            count += 1
            time = next_fire(JOB, schedule, time)
        assert count == execution.count
        if execution.reason == Reason.EXCLUDED:
            assert execution.obstacle in (ReasonDetails(calendar="c"), ReasonDetails(blackout=True))
        if execution.state.may_have_run:
            assert execution.env == ({"X": "1"} if execution.fire % (2 * SECOND) == 0 else {})
    assert decided == fires
