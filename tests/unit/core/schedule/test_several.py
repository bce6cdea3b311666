"""Several schedules of one job, spread, and descriptions."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.model.job import Job, ScheduleEntry
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule import ScheduleError, describe_fire, env_at, upcoming_fires
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import SECOND

NOW = 1_795_219_200 * SECOND
"""2026-11-21T00:00:00Z."""
entries = st.builds(
    ScheduleEntry,
    st.sampled_from(["0 * * * *", "0 0 * * *", "@every 1h", "*/20 * * * *", "RRULE:FREQ=HOURLY", "30 2 * * *"]),
    timezone=st.sampled_from(["", "UTC", "Asia/Kathmandu", "America/New_York"]),
    env=st.dictionaries(st.sampled_from("AB"), st.sampled_from("xyz"), max_size=2),
)


@given(st.lists(entries, min_size=1, max_size=4))
def test_fires_of_all_schedules_are_fires_of_the_job(several):
    whole = compile_schedule(Job("a", 0, schedules=tuple(several), timezone="UTC"))
    alone = [compile_schedule(Job("a", 0, schedules=(entry,), timezone="UTC")) for entry in several]
    start = NOW + SECOND
    instants = sorted({fire for one in alone for fire in upcoming_fires(one, start, 15)})[:15]
    fires = [*iterate_fires(whole.next, start, instants[-1] + len(several))]
    assert sorted({fire - fire % SECOND for fire in fires}) == instants
    assert whole.count(start, fires[-1]) == len(fires)
    for instant in instants:
        wanted = [entry.env for entry, one in zip(several, alone, strict=True) if one.next(instant - 1) == instant]
        runs = [env_at(whole, fire) for fire in fires if 0 <= fire - instant < SECOND]
        assert all(any(env.items() <= run.items() for run in runs) for env in wanted)
        merged = {name: value for env in wanted for name, value in env.items()}
        if all(env.items() <= merged.items() for env in wanted):
            assert runs == [merged]


def test_spread_is_fixed_for_a_job_and_even():
    plain = upcoming_fires(compile_schedule(Job("a", 0, schedule="0 * * * *", timezone="UTC")), NOW, 5)
    shifts = set()
    for number in range(300):
        job = Job(f"job-{number}", 0, schedule="0 * * * *", timezone="UTC", spread=600 * SECOND)
        fires = upcoming_fires(compile_schedule(job), NOW, 6)
        (shift,) = {fire % (3600 * SECOND) for fire in fires}
        assert 0 <= shift < 600 * SECOND
        assert {fire - shift for fire in fires} >= set(plain[:4])
        shifts.add(shift)
    assert len(shifts) > 200


def test_a_fire_is_shown_on_the_clock_of_its_schedule():
    job = Job("a", 0, timezone="UTC", schedules=(ScheduleEntry("0 9 * * *", "Asia/Tokyo"), ScheduleEntry("0 1 * * *")))
    schedule = compile_schedule(job)
    shown = [describe_fire(schedule, fire).local for fire in upcoming_fires(schedule, NOW, 2)]
    assert shown == ["2026-11-21T01:00:00+00:00", "2026-11-22T09:00:00+09:00"]


def test_a_fire_with_its_own_grace_stands_alone():
    after = ScheduleEntry("@after 2027-01-01T00:00:00Z <PT1H")
    assert compile_schedule(Job("a", 0, schedules=(after,))).grace == 3600 * SECOND
    with pytest.raises(ScheduleError) as refusal:
        compile_schedule(Job("a", 0, schedule="@daily", schedules=(after,)))
    assert refusal.value.field == "schedules"
