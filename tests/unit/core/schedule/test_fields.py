"""One field of a cron expression: its values, and errors."""

from __future__ import annotations

import re

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from dkronpy.core.model.job import Hash
from dkronpy.core.schedule import ScheduleError, parse
from dkronpy.core.schedule.cron import DAY_OF_MONTH, FIELDS, HOUR, LAST, MINUTE, MONTH, SECOND, WEEKDAY, expand
from dkronpy.core.schedule.hashing import resolve
from tests.support.mentions import Mentions


def values(text, field):
    mask = expand(text, field).mask
    return [bit for bit in range(64) if mask >> bit & 1]


@pytest.mark.parametrize(
    ("field", "text", "expected"),
    [
        (MINUTE, "*", list(range(60))),
        (MINUTE, "?", list(range(60))),
        (MINUTE, "0", [0]),
        (MINUTE, "05", [5]),
        (MINUTE, "*/20", [0, 20, 40]),
        (MINUTE, "?/20", [0, 20, 40]),
        (MINUTE, "*/60", [0]),
        (MINUTE, "5/15", [5, 20, 35, 50]),
        (MINUTE, "59/15", [59]),
        (MINUTE, "10-20/5", [10, 15, 20]),
        (MINUTE, "10-10", [10]),
        (MINUTE, "10-10/3", [10]),
        (MINUTE, "0-59", list(range(60))),
        (MINUTE, "50-51/15", [50]),
        (MINUTE, "1,2,2,30-31", [1, 2, 30, 31]),
        (MINUTE, "*/30,7", [0, 7, 30]),
        (SECOND, "*/7", [0, 7, 14, 21, 28, 35, 42, 49, 56]),
        (HOUR, "*/24", [0]),
        (HOUR, "22-23", [22, 23]),
        (DAY_OF_MONTH, "31", [31]),
        (DAY_OF_MONTH, "*/10", [1, 11, 21, 31]),
        (MONTH, "JAN,dec", [1, 12]),
        (MONTH, "Mar-May", [3, 4, 5]),
        (MONTH, "JAN-JAN", [1]),
        (MONTH, "OCT/2", [10, 12]),
        (MONTH, "*/12", [1]),
        (WEEKDAY, "0", [0]),
        (WEEKDAY, "7", [0]),
        (WEEKDAY, "5-7", [0, 5, 6]),
        (WEEKDAY, "0-7", list(range(7))),
        (WEEKDAY, "1-7/2", [0, 1, 3, 5]),
        (WEEKDAY, "MON-FRI", [1, 2, 3, 4, 5]),
        (WEEKDAY, "fri-sun", [0, 5, 6]),
        (WEEKDAY, "SUN-TUE", [0, 1, 2]),
        (WEEKDAY, "SUN-SUN", [0]),
        (WEEKDAY, "*/2", [0, 2, 4, 6]),
        (WEEKDAY, "*/7", [0]),
        (WEEKDAY, "MON,3-4", [1, 3, 4]),
    ],
)
def test_values(field, text, expected):
    assert values(text, field) == expected


def test_last_day_of_month():
    last = expand("L", DAY_OF_MONTH)
    assert (last.last, last.mask) == (True, 0)
    both = expand("1,L", DAY_OF_MONTH)
    assert (both.last, both.mask) == (True, 2)


@pytest.mark.parametrize(
    ("text", "nth", "mask"),
    [
        ("5L", ((5, LAST),), 0),
        ("L5", ((5, LAST),), 0),  # croniter's spelling
        ("7L", ((0, LAST),), 0),
        ("1#2", ((1, 2),), 0),
        ("mon#1", ((1, 1),), 0),
        ("7#5,MON#1", ((0, 5), (1, 1)), 0),
        ("2,1#3", ((1, 3),), 4),  # croniter rejects this mixture
    ],
)
def test_nth_weekday(text, nth, mask):
    found = expand(text, WEEKDAY)
    assert (found.nth, found.mask) == (nth, mask)


@pytest.mark.parametrize(("text", "star"), [("*", True), ("*/2", True), ("?", True), ("*,5", True), ("5,*", False)])
def test_star_means_that_the_text_starts_with_one(text, star):
    assert expand(text, MINUTE).star is star


@pytest.mark.parametrize(
    ("field", "text", "place", "mend"),
    [
        (MINUTE, "60", "minute '60'", "Allowed: 0-59"),
        (SECOND, "61", "second '61'", "Allowed: 0-59"),
        (HOUR, "24", "hour '24'", "midnight is 0. Allowed: 0-23"),
        (DAY_OF_MONTH, "0", "day of month '0'", "Allowed: 1-31"),
        (DAY_OF_MONTH, "32", "day of month '32'", "Allowed: 1-31"),
        (MONTH, "0", "month '0'", "Allowed: 1-12 or JAN-DEC"),
        (MONTH, "13", "month '13'", "1-12"),
        (MONTH, "JUNE", "month 'JUNE'", "write JUN"),
        (MONTH, "JU", "month 'JU'", "JAN-DEC"),
        (WEEKDAY, "Mo-Fr", "day of week 'MO-FR'", "write MON-FRI"),
        (WEEKDAY, "Friday-Monday", "day of week 'FRI-MON'", "write FRI-SUN,MON"),
        (MONTH, "MON", "month 'MON'", "JAN-DEC"),
        (HOUR, "JAN", "hour 'JAN'", "0-23"),
        (WEEKDAY, "8", "day of week '8'", "0 and 7 are Sunday"),
        (MINUTE, "5-1", "minute '5-1'", "write 5-59,0-1"),
        (HOUR, "22-6", "hour '22-6'", "write 22-23,0-6"),
        (HOUR, "22-6/2", "hour '22-6/2'", "write 22,0-6/2"),
        (WEEKDAY, "FRI-MON", "day of week 'FRI-MON'", "write FRI-SUN,MON"),
        (WEEKDAY, "5-0", "day of week '5-0'", "write 5-7"),
        (WEEKDAY, "7-2", "day of week '7-2'", "write 0-2"),
        (MONTH, "NOV-FEB", "month 'NOV-FEB'", "write NOV-DEC,JAN-FEB"),
        (DAY_OF_MONTH, "25-5/2", "day of month '25-5/2'", "a list"),
        (WEEKDAY, "SAT-MON", "day of week 'SAT-MON'", "the range is reversed"),
        (MINUTE, "*/70", "minute '*/70'", "@every 70m"),
        (HOUR, "*/25", "hour '*/25'", "step … 1 to 24"),
        (WEEKDAY, "*/8", "day of week '*/8'", "step … 1 to 7"),
        (MINUTE, "*/0", "minute '*/0'", "step … 1 to 60"),
        (MINUTE, "1-5/0", "minute '1-5/0'", "step … 1 to 60"),
        (MINUTE, "*-5", "minute '*-5'", "it is invalid"),
        (MINUTE, "1-", "minute '1-'", "it is invalid"),
        (MINUTE, "-1", "minute '-1'", "it is invalid"),
        (MINUTE, "1/2/3", "minute '1/2/3'", "it is invalid"),
        (MINUTE, "1.5", "minute '1.5'", "it is invalid"),
        (MINUTE, "99999", "minute '99999'", "Allowed: 0-59"),
        (MINUTE, "1,,2", "minute ''", "remove the extra comma"),
        (MINUTE, "1,", "minute ''", "remove the extra comma"),
        (MINUTE, "L", "minute 'L'", "it is invalid"),
        (DAY_OF_MONTH, "L-3", "day of month 'L-3'", "L for the last"),
        (DAY_OF_MONTH, "15W", "day of month '15W'", "W (nearest weekday) is not supported"),
        (DAY_OF_MONTH, "LW", "day of month 'LW'", "W (nearest weekday) is not supported"),
        (WEEKDAY, "L", "day of week 'L'", "5L for the last Friday"),
        (WEEKDAY, "8L", "day of week '8'", "0-7"),
        (WEEKDAY, "1#6", "day of week '1#6'", "#1 to #5"),
        (WEEKDAY, "1#0", "day of week '1#0'", "#1 to #5"),
        (DAY_OF_MONTH, "1#2", "day of month '1#2'", "it is invalid"),
        (MINUTE, "H", "minute 'H'", "write H, H(1-5)"),
        (MINUTE, "H/15", "minute 'H/15'", "write H"),
        (HOUR, "R(0-5)", "hour 'R(0-5)'", "write H"),
    ],
)
def test_invalid(field, text, place, mend):
    with pytest.raises(ScheduleError) as refusal:
        expand(text, field)
    assert place in str(refusal.value)
    assert str(refusal.value) == Mentions(mend)


@given(st.sampled_from(FIELDS), st.integers(0, 59), st.integers(0, 59), st.integers(1, 9), st.booleans())
def test_a_reversed_range_can_be_written_as_two(field, start, end, step, named):
    size = 7 if field is WEEKDAY else field.high - field.low + 1
    start, end, step = start % size + field.low, end % size + field.low, 1 if field is DAY_OF_MONTH else min(step, size)
    assume(start > end)
    shown = [field.names.split()[value - field.low] if named and field.names else value for value in (start, end)]
    text = f"{shown[0]}-{shown[1]}" + (f"/{step}" if step > 1 else "")
    passed = [(value - field.low) % size + field.low for value in range(start, end + size + 1, step)]
    try:
        found = values(text, field)  # FRI-SUN is not reversed
    except ScheduleError as error:
        found = values(str(error).partition("write ")[2], field)
    assert found == sorted(passed)


items = st.one_of(
    st.builds("{}-{}".format, *[st.integers(0, 31)] * 2),
    st.builds(
        "{}{}-{}{}/{}".format,
        st.sampled_from(["", "H("]),
        *[st.integers(0, 31)] * 2,
        st.sampled_from(["", ")"]),
        st.integers(1, 99),
    ),
    st.builds("{}-{}".format, *[st.sampled_from(["MONDAY", "Fr", "sun", "TUES", "June", "DEC", "Sept", "1"])] * 2),
    st.sampled_from(["*/90", "*/36", "24", "H(22-6)", "R(FRI-MON)", "H(NOV-FEB)", "HH", "1,,2"]),
)


@given(items, st.integers(0, 4))
def test_what_an_error_says_to_write_is_valid(item, place):
    """Follow the errors until the schedule is valid, or none says what to write."""
    texts = ["0", "0", "*", "*", "*"]
    texts[place] = item
    for _ in range(3):
        try:
            parse(" ".join(texts), job="a")
        except ScheduleError as error:
            if interval := re.search(r"the whole schedule (@every \w+)", str(error)):
                assert parse(interval[1])
            found = re.search(r" '(.+)': (?:.*: )?write ([^ ]+)(?: or ([^ ]+))?$", str(error))
            if found is None:
                return
            before, *instead = found.groups()
            for text in filter(None, instead):
                # It may show names in their short form.
                texts[place] = item.upper().replace(before, text) if before in item.upper() else text
                assert texts[place] != item
            item = texts[place]
        else:
            return
    raise AssertionError(f"{item} is still wrong")


@pytest.mark.parametrize(
    ("text", "instead"),
    [("0 H(22-6) * * *", "H(22-23) or H(0-6)"), ("0 0 * * H(FRI-MON)", "H(FRI-6) or H(0-MON)")],
)
def test_a_hashed_range_cannot_be_reversed(text, instead):
    with pytest.raises(ScheduleError) as error:
        parse(text, job="a")
    assert str(error.value).endswith(f"write {instead}")
    for part in instead.split(" or "):
        assert parse(re.sub(r"H\(.*?\)", part, text), job="a")


def test_a_hashed_range_ends_on_sunday():
    days = [resolve(("0", "0", "0", "*", "*", "H(FRI-SUN)"), f"job{n}", Hash.INDEPENDENT)[5] for n in range(40)]
    assert set(days) == {"5", "6", "7"}


def test_tilde_is_the_sum_of_the_names_code_points():
    total = sum(map(ord, "job1"))  # 364
    expected = [total % 60, total % 60, total % 24, total % 28 + 1, total % 12 + 1, total % 7]
    assert resolve(["~"] * 6, "job1", Hash.INDEPENDENT) == tuple(map(str, expected))
    assert resolve(["~/5", "*", "0,~", "*", "*", "*"], "job1", Hash.DSARI) == ("4/5", "*", "0,4", "*", "*", "*")


@pytest.mark.parametrize("name", ["a", "job1", "z" * 64, "Ωmega"])
def test_tilde_always_gives_an_allowed_value(name):
    for field, text in zip(FIELDS, resolve(["~"] * 6, name, Hash.INDEPENDENT), strict=True):
        assert expand(text, field).mask
