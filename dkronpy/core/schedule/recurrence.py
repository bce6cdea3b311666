"""Schedules made of iCalendar rules."""

from __future__ import annotations

from bisect import bisect_left
from datetime import date
from enum import IntEnum
from typing import Final

import msgspec

from dkronpy.core.schedule.local_clock import ClockSchedule, Times
from dkronpy.core.schedule.years import YearDays
from dkronpy.core.schedule.zones import DAY, EPOCH_ORDINAL, LAST_SECOND

# ---- One RRULE of RFC 5545 on a clock without a time zone. Finds the next match by arithmetic, however old the rule
# is.
#
# A rule has periods (every INTERVAL-th year, month, …, second from its start) and a pattern (days and times). The
# search alternates between the next period and the next match of the pattern, until both agree.

MAX_LEAPS: Final = 10_000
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


_LENGTHS: Final = (0, 0, 7 * DAY, DAY, 3600, 60, 1)


class Recurrence(msgspec.Struct, frozen=True, gc=False):
    """One RRULE. Times are in seconds since 1970-01-01T00:00:00 on the local clock."""

    frequency: Frequency
    interval: int
    start: int
    until: int
    """The last second that can match."""
    week_start: int
    """0 for Monday."""
    days: YearDays | None
    """None means every day."""
    times: Times
    positions: tuple[int, ...]
    """The positions of the matching times in a period: 1 is the first, -1 the last. Empty means all."""

    @property
    def step(self) -> int | None:
        """The seconds between matches if they are constant, else None."""
        if self.days is not None or self.positions or self.frequency < Frequency.DAILY:
            return None
        free = max(self.frequency - Frequency.DAILY, 0)
        """The number of parts among hour, minute and second that the period determines."""
        masks = ((self.times.hours, 24), (self.times.minutes, 60), (self.times.seconds, 60))
        fits = all(mask.bit_count() == (size if place < free else 1) for place, (mask, size) in enumerate(masks))
        return _LENGTHS[self.frequency] * self.interval if fits else None

    def next(self, time: int) -> int | None:
        """Return the first match at or after ``time``; None if there is none."""
        time = max(time, self.start)
        for _ in range(MAX_LEAPS):
            if time > self.until or time >= LAST_SECOND + DAY:
                return None
            aligned = self._align(time)
            if self.positions and (position := self._chosen(aligned)) is not None:
                return position if position <= self.until else None
            match = self._match(self._end(aligned) if self.positions else aligned)
            if match is None:
                return None
            if match == aligned and not self.positions:
                return match if match <= self.until else None
            time = match
        return None

    def _index(self, time: int) -> int:
        """Return the number of the period that contains ``time``."""
        if self.frequency > Frequency.MONTHLY:
            return (time - self._offset) // _LENGTHS[self.frequency]
        day = date.fromordinal(time // DAY + EPOCH_ORDINAL)
        return day.year if self.frequency is Frequency.YEARLY else day.year * 12 + day.month - 1

    def _begin(self, index: int) -> int:
        """Return the first second of a period."""
        if self.frequency > Frequency.MONTHLY:
            return index * _LENGTHS[self.frequency] + self._offset
        year, month = (index, 0) if self.frequency is Frequency.YEARLY else divmod(index, 12)
        return (
            (date(year, month + 1, 1).toordinal() - EPOCH_ORDINAL) * DAY if year <= date.max.year else LAST_SECOND + DAY
        )

    @property
    def _offset(self) -> int:
        """A second at which a period begins. The epoch is a Thursday."""
        return (self.week_start - 3) * DAY if self.frequency is Frequency.WEEKLY else 0

    def _align(self, time: int) -> int:
        """Return the first second at or after ``time`` in a period of the rule."""
        index = self._index(time)
        ahead = (self._index(self.start) - index) % self.interval
        return self._begin(index + ahead) if ahead else time

    def _end(self, time: int) -> int:
        """Return the end of the period that contains ``time``."""
        return self._begin(self._index(time) + 1)

    def _match(self, time: int) -> int | None:
        """Return the first second at or after ``time`` that matches the pattern."""
        day, rest = divmod(time, DAY)
        matching = self._next_day(day)
        if matching == day:
            fits = self.times.next(rest)
            if fits >= 0:
                return day * DAY + fits
            matching = self._next_day(day + 1)
        return None if matching is None else matching * DAY + self.times.next(0)

    def _next_day(self, day: int) -> int | None:
        return day if self.days is None else self.days.next(day)

    def _chosen(self, time: int) -> int | None:
        """Return the first time at or after ``time`` that ``positions`` selects in its period."""
        begin, end = self._begin(self._index(time)), self._end(time)
        first, last = begin // DAY, (end - 1) // DAY
        if self.frequency is Frequency.WEEKLY:
            first = max(first, self.start // DAY)  # as in dateutil, the first week begins with the rule
        days: list[int] = []
        day = self._next_day(first)
        while day is not None and day <= last:
            days.append(day)
            day = self._next_day(day + 1)
        times = self._times_of(begin)
        if times is None:
            return None
        size = times.count(DAY)
        chosen: list[int] = []
        for position in self.positions:
            index, nth = divmod(position - 1 if position > 0 else position, size)
            if -len(days) <= index < len(days):
                chosen.append(days[index] * DAY + times.nth(nth))
        return min((candidate for candidate in chosen if candidate >= time), default=None)

    def _times_of(self, begin: int) -> Times | None:
        """Return the pattern's times of day in the period that begins at ``begin``."""
        if self.frequency < Frequency.HOURLY:
            return self.times
        hour, rest = divmod(begin % DAY, 3600)
        masks = [self.times.hours & 1 << hour, self.times.minutes, self.times.seconds]
        if self.frequency > Frequency.HOURLY:
            masks[1] &= 1 << rest // 60
        if self.frequency > Frequency.MINUTELY:
            masks[2] &= 1 << rest % 60
        return Times(*masks) if all(masks) else None


# ---- Schedules made of iCalendar rules and dates.

_NEVER: Final = LAST_SECOND + 10 * DAY


class Rule(ClockSchedule, frozen=True, gc=False):
    """All times of the rules and dates except the removed ones, in seconds on the local clock."""

    rules: tuple[Recurrence, ...]
    dates: tuple[int, ...] = ()
    """Ascending."""
    removed: frozenset[int] = frozenset()
    removed_days: frozenset[int] = frozenset()

    @property
    def arithmetic(self) -> bool:
        return False

    def next_local(self, local: int) -> int:
        while True:
            earliest = min((time for rule in self.rules if (time := rule.next(local)) is not None), default=_NEVER)
            index = bisect_left(self.dates, local)
            if index < len(self.dates):
                earliest = min(earliest, self.dates[index])
            if earliest // DAY in self.removed_days:
                local = (earliest // DAY + 1) * DAY
            elif earliest in self.removed:
                local = earliest + 1
            else:
                return earliest

    def count_local(self, first: int, end: int) -> int:
        total = 0
        while (first := self.next_local(first) + 1) <= end:
            total += 1
        return total


class ShiftedRule(Rule, frozen=True, gc=False):
    """The times of a rule from ``since`` on, each ``shift`` seconds later."""

    since: int = 0
    shift: int = 0

    def next_local(self, local: int) -> int:
        fire = Rule.next_local(self, max(local - self.shift, self.since))
        return fire if fire >= LAST_SECOND else fire + self.shift
