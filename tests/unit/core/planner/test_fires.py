"""The next fire of a schedule."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.planner.timing.fires import cached_next_fire
from dkronpy.core.schedule import parse
from dkronpy.core.values.units import SECOND

NOON = 1_800_014_400 * SECOND


@given(
    st.lists(st.integers(NOON - 200 * SECOND, NOON + 400 * SECOND)),
    st.sampled_from(["* * * * *", "@at 2027-01-15T12:00:00Z"]),
)
def test_the_first_fire_after_a_time_does_not_depend_on_earlier_questions(times, text):
    schedule = parse(text, "UTC")
    assert [cached_next_fire(schedule, time) for time in times] == [schedule.next(time) for time in times]
