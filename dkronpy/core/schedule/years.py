"""Finds the days that match an iCalendar recurrence rule (RRULE).

The matching days of a year depend only on its "shape": its first weekday, and whether it or the year before is a leap
year. So a table for these 21 shapes covers all years."""

from __future__ import annotations

import functools
from calendar import isleap
from collections.abc import Iterable
from datetime import date
from itertools import accumulate, pairwise
from typing import Final

import msgspec

from dkronpy.core.schedule.local_clock import lowest_bit
from dkronpy.core.schedule.zones import EPOCH_ORDINAL

_END_YEAR: Final = 2263
"""Schedules end in 2262, where 64-bit nanoseconds do."""


class DayParts(msgspec.Struct, frozen=True, gc=False):
    """The parts of an RRULE that select days. ``weekdays`` has pairs of a weekday (0 is Monday) and its occurrence,
    which is 3 for the third, -1 for the last, or 0 for all."""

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

    day_masks: tuple[int, ...]
    """For each shape of a year a mask, in which bit d stands for day d, counted from 0."""

    def next(self, day: int) -> int | None:
        """Return the first day of the set at or after ``day``; None if there is none before 2263."""
        year = date.fromordinal(day + EPOCH_ORDINAL).year
        start = date(year, 1, 1).toordinal() - EPOCH_ORDINAL
        while year < _END_YEAR:
            days = self.day_masks[_shape_index(year, start)] >> (day - start)
            if days:
                return day + lowest_bit(days)
            start += 365 + isleap(year)
            day = start
            year += 1
        return None


def _shape_index(year: int, start: int) -> int:
    """Return a year's shape, from 0 to 20. ``start`` is its first day."""
    first_weekday = (start + 3) % 7  # Day 0 was a Thursday.
    if isleap(year):
        return first_weekday * 3 + 1
    return first_weekday * 3 + (2 if isleap(year - 1) else 0)


@functools.lru_cache(maxsize=1024)
def matching_year_days(parts: DayParts) -> YearDays | None:
    """Return the days that match all parts; None if there are none."""
    shapes = tuple(_day_mask(parts, year) for year in _all_year_shapes())
    return YearDays(shapes) if any(shapes) else None


class _YearShape(msgspec.Struct, frozen=True, gc=False):
    """A year of one shape. Sets of its days are masks, in which bit 0 is 1 January."""

    first_weekday: int
    length: int
    previous_length: int
    months: tuple[tuple[int, int], ...]
    """The first day of each month and of the next one."""
    weekdays: tuple[int, ...]
    """For each weekday, the mask of its days."""


@functools.cache
def _all_year_shapes() -> tuple[_YearShape, ...]:
    """Return a year of each shape, in order."""
    return tuple(_build_year_shape(first, kind == 1, kind == 2) for first in range(7) for kind in range(3))


def _build_year_shape(first: int, leap: bool, after_leap: bool) -> _YearShape:
    length = 365 + leap
    months = pairwise(accumulate((31, 28 + leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31), initial=0))
    weekdays = [sum(1 << day for day in range((weekday - first) % 7, length, 7)) for weekday in range(7)]
    return _YearShape(first, length, 365 + after_leap, tuple(months), tuple(weekdays))


def _day_mask(parts: DayParts, year: _YearShape) -> int:
    """Return the days of a year that match all given parts."""
    days = (1 << year.length) - 1
    if parts.months:
        days &= sum(_range_mask(*year.months[month - 1]) for month in set(parts.months))
    if parts.weeks:
        days &= _week_mask(parts, year)
    if parts.days_of_year:
        days &= _mask_of(day - 1 if day > 0 else year.length + day for day in parts.days_of_year)
    if parts.days_of_month:
        days &= _mask_of(
            start + day - 1 if day > 0 else end + day
            for start, end in year.months
            for day in parts.days_of_month
            if abs(day) <= end - start
        )
    if parts.weekdays:
        days &= _weekday_mask(parts, year)
    return days


def _weekday_mask(parts: DayParts, year: _YearShape) -> int:
    """Return the matching weekdays: all of them, or only the nth of a month or year."""
    ranges = [(0, year.length)]
    if parts.by_month or parts.months:
        ranges = [year.months[month - 1] for month in parts.months or range(1, 13)]
    days = 0
    for weekday, nth in parts.weekdays:
        for start, end in ranges:
            if not nth:
                days |= year.weekdays[weekday]
            elif start <= (day := _nth_weekday(year, start, end, weekday, nth)) < end:
                days |= 1 << day
    return days


def _nth_weekday(year: _YearShape, start: int, end: int, weekday: int, nth: int) -> int:
    """Return the nth such weekday in [start, end), counted from the end if negative. It can be outside the range."""
    if nth > 0:
        return start + (weekday - year.first_weekday - start) % 7 + (nth - 1) * 7
    return end - 1 - (year.first_weekday + end - 1 - weekday) % 7 + (nth + 1) * 7


def _week_mask(parts: DayParts, year: _YearShape) -> int:
    """Return the mask of the days in the given weeks. Week 1 is the first with at least four days in the year.

    The year's last days may belong to week 1 of the next year, and its first days to the last week of the previous
    year. They match those weeks' numbers, but of the negative numbers only -1."""
    begin = (parts.week_start - year.first_weekday) % 7
    begin = begin if begin < 4 else begin - 7
    weeks = (year.length - begin + 3) // 7
    numbers = {week if week > 0 else weeks + week + 1 for week in parts.weeks}
    starts = (begin + (week - 1) * 7 for week in numbers if 0 < week <= weeks)
    days = sum(_range_mask(max(start, 0), min(start + 7, year.length)) for start in starts)
    if 1 in parts.weeks:
        days |= _range_mask(min(begin + weeks * 7, year.length), year.length)
    if begin > 0:
        previous_begin = (parts.week_start - (year.first_weekday - year.previous_length)) % 7
        previous_begin = previous_begin if previous_begin < 4 else previous_begin - 7
        if -1 in parts.weeks or (year.previous_length - previous_begin + 3) // 7 in parts.weeks:
            days |= _range_mask(0, begin)
    return days


def _range_mask(start: int, end: int) -> int:
    return (1 << end) - (1 << start)


def _mask_of(days: Iterable[int]) -> int:
    return sum(1 << day for day in set(days) if day >= 0)
