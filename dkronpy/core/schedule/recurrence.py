"""Evaluates iCalendar recurrence rules (RRULE, RFC 5545), which `icalendar.py` has parsed."""

from __future__ import annotations

from bisect import bisect_left
from datetime import date
from enum import IntEnum
from typing import Final

import msgspec

from dkronpy.core.schedule.local_clock import ClockSchedule, TimesOfDay
from dkronpy.core.schedule.years import YearDays
from dkronpy.core.schedule.zones import DAY_SECONDS, EPOCH_ORDINAL, LAST_SECOND

# ---- One RRULE on a clock without a time zone. The next match is computed directly, however old the rule is.
#
# A rule has periods (every INTERVAL-th year, month, …, second from its start) and a pattern (days and times). The
# search alternates between the next period and the next match of the pattern, until both agree.

MAX_SEARCH_STEPS: Final = 10_000
"""The most steps in a search, which bounds it to about 30 ms. A rule that needs more counts as ended."""


class Frequency(IntEnum):
    """The length of a rule's periods."""

    YEARLY = 0
    MONTHLY = 1
    WEEKLY = 2
    DAILY = 3
    HOURLY = 4
    MINUTELY = 5
    SECONDLY = 6


_PERIOD_SECONDS: Final = (0, 0, 7 * DAY_SECONDS, DAY_SECONDS, 3600, 60, 1)
"""The length of a period, indexed by `Frequency`. Years and months have no fixed length."""


class Recurrence(msgspec.Struct, frozen=True, gc=False):
    """One RRULE. Times are in seconds since 1970-01-01T00:00:00 on the local clock."""

    frequency: Frequency
    interval: int
    start: int
    until: int
    """The last second that can match."""
    week_start: int
    """The first day of the week, where 0 is Monday."""
    days: YearDays | None
    """None means every day."""
    times: TimesOfDay
    positions: tuple[int, ...]
    """BYSETPOS: which of a period's matches count, where 1 is the first and -1 the last. Empty means all."""

    @property
    def constant_step(self) -> int | None:
        """The seconds between matches if they are constant, else None."""
        if self.days is not None or self.positions or self.frequency < Frequency.DAILY:
            return None
        # Of hour, minute and second, the parts down to the frequency must allow every value, and the others only one.
        varying_parts = max(self.frequency - Frequency.DAILY, 0)
        masks = (self.times.hours, self.times.minutes, self.times.seconds)
        expected_counts = [size if index < varying_parts else 1 for index, size in enumerate((24, 60, 60))]
        is_regular = [mask.bit_count() for mask in masks] == expected_counts
        return _PERIOD_SECONDS[self.frequency] * self.interval if is_regular else None

    def next(self, time: int) -> int | None:
        """Return the first match at or after ``time``; None if there is none."""
        time = max(time, self.start)
        for _ in range(MAX_SEARCH_STEPS):
            if time > self.until or time >= LAST_SECOND + DAY_SECONDS:
                return None
            aligned = self._align(time)
            if self.positions and (position := self._next_by_position(aligned)) is not None:
                return position if position <= self.until else None
            match = self._next_pattern_match(self._period_end(aligned) if self.positions else aligned)
            if match is None:
                return None
            if match == aligned and not self.positions:
                return match if match <= self.until else None
            time = match
        return None

    def _period_index(self, time: int) -> int:
        """Return the number of the period that contains ``time``."""
        if self.frequency > Frequency.MONTHLY:
            return (time - self._period_origin) // _PERIOD_SECONDS[self.frequency]
        day = date.fromordinal(time // DAY_SECONDS + EPOCH_ORDINAL)
        return day.year if self.frequency is Frequency.YEARLY else day.year * 12 + day.month - 1

    def _period_start(self, index: int) -> int:
        """Return the first second of a period."""
        if self.frequency > Frequency.MONTHLY:
            return index * _PERIOD_SECONDS[self.frequency] + self._period_origin
        year, month = (index, 0) if self.frequency is Frequency.YEARLY else divmod(index, 12)
        if year > date.max.year:
            return LAST_SECOND + DAY_SECONDS
        return (date(year, month + 1, 1).toordinal() - EPOCH_ORDINAL) * DAY_SECONDS

    @property
    def _period_origin(self) -> int:
        """A second at which a period begins. The epoch is a Thursday."""
        return (self.week_start - 3) * DAY_SECONDS if self.frequency is Frequency.WEEKLY else 0

    def _align(self, time: int) -> int:
        """Return the first second at or after ``time`` in a period of the rule."""
        index = self._period_index(time)
        ahead = (self._period_index(self.start) - index) % self.interval
        return self._period_start(index + ahead) if ahead else time

    def _period_end(self, time: int) -> int:
        return self._period_start(self._period_index(time) + 1)

    def _next_pattern_match(self, time: int) -> int | None:
        """Return the first second at or after ``time`` that matches the pattern."""
        day, rest = divmod(time, DAY_SECONDS)
        matching = self._next_day(day)
        if matching == day:
            time_of_day = self.times.next(rest)
            if time_of_day >= 0:
                return day * DAY_SECONDS + time_of_day
            matching = self._next_day(day + 1)
        return None if matching is None else matching * DAY_SECONDS + self.times.next(0)

    def _next_day(self, day: int) -> int | None:
        return day if self.days is None else self.days.next(day)

    def _next_by_position(self, time: int) -> int | None:
        """Return the first time at or after ``time`` that ``positions`` selects in its period."""
        begin = self._period_start(self._period_index(time))
        end = self._period_end(time)
        first = begin // DAY_SECONDS
        last = (end - 1) // DAY_SECONDS
        if self.frequency is Frequency.WEEKLY:
            first = max(first, self.start // DAY_SECONDS)  # As in dateutil, the first week begins at the rule's start.
        days: list[int] = []
        day = self._next_day(first)
        while day is not None and day <= last:
            days.append(day)
            day = self._next_day(day + 1)
        times = self._times_in_period(begin)
        if times is None:
            return None
        size = times.count(DAY_SECONDS)
        chosen: list[int] = []
        for position in self.positions:
            index, nth = divmod(position - 1 if position > 0 else position, size)
            if -len(days) <= index < len(days):
                chosen.append(days[index] * DAY_SECONDS + times.nth(nth))
        return min((candidate for candidate in chosen if candidate >= time), default=None)

    def _times_in_period(self, begin: int) -> TimesOfDay | None:
        """Return the pattern's times of day in the period that begins at ``begin``."""
        if self.frequency < Frequency.HOURLY:
            return self.times
        hour, rest = divmod(begin % DAY_SECONDS, 3600)
        masks = [self.times.hours & 1 << hour, self.times.minutes, self.times.seconds]
        if self.frequency > Frequency.HOURLY:
            masks[1] &= 1 << rest // 60
        if self.frequency > Frequency.MINUTELY:
            masks[2] &= 1 << rest % 60
        return TimesOfDay(*masks) if all(masks) else None


# ---- Schedules made of iCalendar rules and dates.

_NEVER_SECOND: Final = LAST_SECOND + 10 * DAY_SECONDS


class IcalSchedule(ClockSchedule, frozen=True, gc=False):
    """All times of the rules and dates except the removed ones, in seconds on the local clock."""

    rules: tuple[Recurrence, ...]
    dates: tuple[int, ...] = ()
    """The additional times (RDATE), in ascending order."""
    removed: frozenset[int] = frozenset()
    removed_days: frozenset[int] = frozenset()

    @property
    def has_fast_count(self) -> bool:
        return False

    def next_local(self, local: int) -> int:
        while True:
            matches = (time for rule in self.rules if (time := rule.next(local)) is not None)
            earliest = min(matches, default=_NEVER_SECOND)
            index = bisect_left(self.dates, local)
            if index < len(self.dates):
                earliest = min(earliest, self.dates[index])
            if earliest // DAY_SECONDS in self.removed_days:
                local = (earliest // DAY_SECONDS + 1) * DAY_SECONDS
            elif earliest in self.removed:
                local = earliest + 1
            else:
                return earliest

    def count_local(self, first: int, end: int) -> int:
        total = 0
        while (first := self.next_local(first) + 1) <= end:
            total += 1
        return total


class ShiftedIcalSchedule(IcalSchedule, frozen=True, gc=False):
    """The times of a rule from ``since`` on, each ``shift`` seconds later."""

    since: int = 0
    shift: int = 0

    def next_local(self, local: int) -> int:
        fire = IcalSchedule.next_local(self, max(local - self.shift, self.since))
        return fire if fire >= LAST_SECOND else fire + self.shift
