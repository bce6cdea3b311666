"""The days of a year that match an iCalendar rule.

They depend only on the year's first weekday, and on whether it or the year before is a leap year. So a table for these
21 shapes of years covers all years.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable
from datetime import date
from typing import Final

import msgspec

from dkronpy.core.schedule.cron import is_leap
from dkronpy.core.schedule.local_clock import lowest
from dkronpy.core.schedule.zones import EPOCH_ORDINAL

_LAST_YEAR: Final = 2263
"""The first year without fires: schedules end in 2262."""


class DayParts(msgspec.Struct, frozen=True, gc=False):
    """The parts of an RRULE that select days. Weekdays are pairs: 0 for Monday …, and which of them, or 0 for all."""

    months: tuple[int, ...] = ()
    weeks: tuple[int, ...] = ()
    days_of_year: tuple[int, ...] = ()
    days_of_month: tuple[int, ...] = ()
    weekdays: tuple[tuple[int, int], ...] = ()
    week_start: int = 0
    by_month: bool = False
    """Whether the third Monday means that of each month rather than of the year."""


class YearDays(msgspec.Struct, frozen=True, gc=False):
    """A set of days. Days are counted since the epoch."""

    shapes: tuple[int, ...]
    """For each shape of a year a mask, in which bit d stands for day d, counted from 0."""

    def next(self, day: int) -> int | None:
        """Return the first day of the set at or after ``day``; None if there is none before 2263."""
        year = date.fromordinal(day + EPOCH_ORDINAL).year
        start = date(year, 1, 1).toordinal() - EPOCH_ORDINAL
        while year < _LAST_YEAR:
            days = self.shapes[_shape(year, start)] >> (day - start)
            if days:
                return day + lowest(days)
            start += 365 + is_leap(year)
            day, year = start, year + 1
        return None


def _shape(year: int, start: int) -> int:
    """Return a year's shape, from 0 to 20. ``start`` is its first day."""
    return (start + 3) % 7 * 3 + (1 if is_leap(year) else 2 if is_leap(year - 1) else 0)


@functools.lru_cache(maxsize=1024)
def year_days(parts: DayParts) -> YearDays | None:
    """Return the days that match all parts; None if there are none."""
    shapes = tuple(_days(parts, year) for year in _years())
    return YearDays(shapes) if any(shapes) else None


class _Year(msgspec.Struct, frozen=True, gc=False):
    """A year of one shape. Sets of its days are masks, in which bit 0 is 1 January."""

    first: int
    """Its first weekday."""
    length: int
    before: int
    """The length of the year before."""
    months: tuple[tuple[int, int], ...]
    """The first day of each month and of the next one."""
    weekdays: tuple[int, ...]
    """The days of each weekday."""


@functools.cache
def _years() -> tuple[_Year, ...]:
    """Return a year of each shape, in order."""
    return tuple(_year(first, kind == 1, kind == 2) for first in range(7) for kind in range(3))


def _year(first: int, leap: bool, after_leap: bool) -> _Year:
    length = 365 + leap
    months: list[tuple[int, int]] = []
    start = 0
    for days in (31, 28 + leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31):
        months.append((start, start + days))
        start += days
    weekdays = [sum(1 << day for day in range((weekday - first) % 7, length, 7)) for weekday in range(7)]
    return _Year(first, length, 365 + after_leap, tuple(months), tuple(weekdays))


def _days(parts: DayParts, year: _Year) -> int:
    """Return the days of a year that match all given parts."""
    days = (1 << year.length) - 1
    if parts.months:
        days &= sum(_range(*year.months[month - 1]) for month in set(parts.months))
    if parts.weeks:
        days &= _weeks(parts, year)
    if parts.days_of_year:
        days &= _union(day - 1 if day > 0 else year.length + day for day in parts.days_of_year)
    if parts.days_of_month:
        days &= _union(
            start + day - 1 if day > 0 else end + day
            for start, end in year.months
            for day in parts.days_of_month
            if abs(day) <= end - start
        )
    if parts.weekdays:
        days &= _weekdays(parts, year)
    return days


def _weekdays(parts: DayParts, year: _Year) -> int:
    """Return the matching weekdays: all of them, or only the nth of a month or year."""
    ranges = [(0, year.length)]
    if parts.by_month or parts.months:
        ranges = [year.months[month - 1] for month in parts.months or range(1, 13)]
    days = _union(
        day
        for start, end in ranges
        for weekday, nth in parts.weekdays
        if nth and start <= (day := _nth(year, start, end, weekday, nth)) < end
    )
    for weekday, nth in parts.weekdays:
        if not nth:
            days |= year.weekdays[weekday]
    return days


def _nth(year: _Year, start: int, end: int, weekday: int, nth: int) -> int:
    """Return the nth such weekday in [start, end), counted from the end if negative. It can be outside the range."""
    if nth > 0:
        return start + (weekday - year.first - start) % 7 + (nth - 1) * 7
    return end - 1 - (year.first + end - 1 - weekday) % 7 + (nth + 1) * 7


def _weeks(parts: DayParts, year: _Year) -> int:
    """Return the days of the given weeks. Week 1 is the first with at least four days in the year.

    A week can reach into the next or the previous year; its days count in the year in which they are. Such a week is
    numbered in its own year. From the end, only -1 is known there."""
    begin = (parts.week_start - year.first) % 7
    begin = begin if begin < 4 else begin - 7
    weeks = (year.length - begin + 3) // 7
    numbers = {week if week > 0 else weeks + week + 1 for week in parts.weeks}
    days = _union(
        day
        for week in numbers
        if 0 < week <= weeks
        for day in range(begin + (week - 1) * 7, begin + week * 7)
        if 0 <= day < year.length
    )
    if 1 in parts.weeks:
        days |= _range(min(begin + weeks * 7, year.length), year.length)
    if begin > 0:
        earlier = (parts.week_start - (year.first - year.before)) % 7
        earlier = earlier if earlier < 4 else earlier - 7
        if -1 in parts.weeks or (year.before - earlier + 3) // 7 in parts.weeks:
            days |= _range(0, begin)
    return days


def _range(start: int, end: int) -> int:
    return (1 << end) - (1 << start)


def _union(days: Iterable[int]) -> int:
    union = 0
    for day in days:
        if day >= 0:
            union |= 1 << day
    return union
