"""The times when jobs do not run."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterable
from datetime import date
from operator import itemgetter
from typing import Final, Protocol

import msgspec

from dkronpy.core.schedule.base import Schedule
from dkronpy.core.schedule.errors import ScheduleError
from dkronpy.core.schedule.zones import DAY, EPOCH_ORDINAL, LAST_SECOND, Zone
from dkronpy.core.values.units import SECOND

# ---- Public holidays, from the package `holidays`.

_PLACE: Final = re.compile(r"([A-Z]{2,3})(?:-([A-Za-z0-9]{1,8}))?", re.ASCII)


def holiday_days(places: tuple[str, ...], years: range) -> tuple[str, ...]:
    """Return the days of `public_holidays` in order."""
    return tuple(sorted(public_holidays(places, years)))


def public_holidays(places: tuple[str, ...], years: range) -> dict[str, str]:
    """Return the names of the public holidays of places such as ``DE`` or ``DE-BY``, by days like 2026-12-25. Raises
    ScheduleError."""
    # Imported late, because it is slow to load and rarely needed.
    from holidays import country_holidays

    holidays: dict[str, str] = {}
    for place in places:
        match = _PLACE.fullmatch(place)
        if match is None:
            raise ScheduleError(f"{place[:40]!r} is not a country such as DE or a region such as DE-BY", "holidays")
        try:
            days = country_holidays(match[1], subdiv=match[2], years=years, language="en_US")
        except NotImplementedError as error:
            raise ScheduleError(f"{place}: {' '.join(str(error).split())[:300]}", "holidays") from error
        holidays |= {day.isoformat(): name for day, name in days.items() if day.year in years}
    return holidays


# ---- Spans of time in which jobs do not run: whole days, fixed spans and recurring ones.

_DAY: Final = re.compile(r"(\d{4})-(\d\d)-(\d\d)(?:\.\.(\d{4})-(\d\d)-(\d\d))?", re.ASCII)
_YEARLY: Final = re.compile(r"(\d\d)-(\d\d)", re.ASCII)
_first: Final = itemgetter(0)
_MARGIN: Final = 7200 * SECOND
"""More than any day exceeds 24 hours."""


class Spans(Protocol):
    """A set of times (in ns)."""

    def until(self, time: int) -> int | None:
        """Return a time up to which the set is contiguous from ``time``; None if ``time`` is not in it."""
        ...

    def change(self, after: int) -> int | None:
        """Return a time after ``after`` before which no new span begins; None if none ever does."""
        ...


class DaySpans(msgspec.Struct, frozen=True):
    """Whole days in a time zone."""

    zone: Zone
    ranges: tuple[tuple[int, int], ...]
    """First and last day of each range since the epoch; ascending and disjoint."""
    yearly: frozenset[tuple[int, int]] = frozenset()
    """(month, day) of each year."""

    def until(self, time: int) -> int | None:
        day = self.zone.to_local(time // SECOND) // DAY
        index = bisect_right(self.ranges, day, key=_first)
        if index and day <= self.ranges[index - 1][1]:
            return self._begin(self.ranges[index - 1][1] + 1)
        number = date.fromordinal(day + EPOCH_ORDINAL)
        return self._begin(day + 1) if (number.month, number.day) in self.yearly else None

    def change(self, after: int) -> int | None:
        day = self.zone.to_local(after // SECOND) // DAY
        return max(self._begin(day + 1), after + 1)

    def _begin(self, day: int) -> int:
        return self.zone.to_utc(day * DAY) * SECOND


class FixedSpans(msgspec.Struct, frozen=True):
    """Single spans, each from its start up to but not including its end."""

    ranges: tuple[tuple[int, int], ...]
    """Ascending and disjoint."""

    def until(self, time: int) -> int | None:
        index = bisect_right(self.ranges, time, key=_first)
        return self.ranges[index - 1][1] if index and time < self.ranges[index - 1][1] else None

    def change(self, after: int) -> int | None:
        index = bisect_right(self.ranges, after, key=_first)
        return self.ranges[index][0] if index < len(self.ranges) else None


def fixed_spans(ranges: Iterable[tuple[int, int]]) -> FixedSpans:
    """Return spans that cover these ranges: (start, end) in ns."""
    return FixedSpans(_merged(ranges, 0))


class RecurringSpans(msgspec.Struct, frozen=True):
    """Spans of ``duration`` ns from every fire of a schedule. ``by_clock`` means on the local clock, where a day can
    have 23 or 25 hours."""

    schedule: Schedule
    duration: int
    by_clock: bool = False

    def until(self, time: int) -> int | None:
        start = self.schedule.next(time - self.duration - (_MARGIN if self.by_clock else 0))
        while start is not None and start <= time:
            if (end := self._end(start)) > time:
                return end
            start = self.schedule.next(start)
        return None

    def change(self, after: int) -> int | None:
        return self.schedule.next(after)

    def _end(self, start: int) -> int:
        if not self.by_clock:
            return start + self.duration
        zone = self.schedule.zone
        return zone.to_utc(min(zone.to_local(start // SECOND) + self.duration // SECOND, LAST_SECOND)) * SECOND


def parse_days(texts: Iterable[str], zone: Zone) -> DaySpans:
    """Parse days such as ``2026-12-24``, ``2026-12-24..2027-01-02`` or ``12-25`` (every year). Raises ScheduleError."""
    ranges: list[tuple[int, int]] = []
    yearly: set[tuple[int, int]] = set()
    for text in texts:
        if match := _YEARLY.fullmatch(text):
            _day(text, 2000, int(match[1]), int(match[2]))
            yearly.add((int(match[1]), int(match[2])))
            continue
        match = _DAY.fullmatch(text)
        if match is None:
            raise ScheduleError(
                f"{text[:40]!r} is not a day: write 2026-12-24, 2026-12-24..2027-01-02, or 12-25 for every year", "days"
            )
        numbers = [int(number) for number in match.groups() if number]
        first = _day(text, *numbers[:3])
        last = _day(text, *numbers[3:]) if numbers[3:] else first
        if last < first:
            raise ScheduleError(f"{text} is reversed: write the earlier day first", "days")
        ranges.append((first, last))
    return DaySpans(zone, _merged(ranges, 1), frozenset(yearly))


def _merged(ranges: Iterable[tuple[int, int]], gap: int) -> tuple[tuple[int, int], ...]:
    """Join ranges if at most ``gap`` is between the end of one and the start of the next."""
    merged: list[tuple[int, int]] = []
    for first, last in sorted(ranges):
        if merged and first <= merged[-1][1] + gap:
            merged[-1] = (merged[-1][0], max(merged[-1][1], last))
        else:
            merged.append((first, last))
    return tuple(merged)


def _day(text: str, year: int, month: int, day: int) -> int:
    try:
        parsed = date(year, month, day)
    except ValueError as error:
        raise ScheduleError(f"{text} does not exist ({error})", "days") from error
    if not 1970 <= year <= 2261:
        raise ScheduleError(f"{text} is outside the years 1970 to 2261", "days")
    return parsed.toordinal() - EPOCH_ORDINAL
