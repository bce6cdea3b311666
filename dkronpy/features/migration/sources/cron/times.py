"""Reads the time fields of crontabs, and computes when cron itself would fire.

This follows Debian's cron (Vixie's) and cronie, which also knows `a~b`, or else BusyBox's crond."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator
from datetime import date
from itertools import islice, product
from typing import Final, NamedTuple

from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.cron import DAY_OF_MONTH, HOUR, MINUTE, MONTH, WEEKDAY, Field, expand
from dkronpy.core.schedule.zones import DAY as SECONDS_A_DAY
from dkronpy.core.schedule.zones import EPOCH_ORDINAL, Zone, zone
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.move import CronKind

REBOOT: Final = "@reboot"
_FIELDS: Final = (MINUTE, HOUR, DAY_OF_MONTH, MONTH, WEEKDAY)
_NAMED: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
    "@every_minute": "* * * * *",
}
_ITEM: Final = re.compile(
    r"(\*|\d{1,4}|[a-z]{3})(?:(-|~)(\d{1,4}|[a-z]{3})?)?(?:/(\d{1,4}))?", re.IGNORECASE | re.ASCII
)
_MARKER: Final = "~"
_HORIZON: Final = 12 * 366
"""Days to search. 29 February can be eight years away."""


class Values(NamedTuple):
    """A field's values. `star` is whether its text begins with a star: cron's rules on days and clock changes depend on
    it."""

    numbers: frozenset[int]
    star: bool


class Times(NamedTuple):
    """When a line runs. `schedule` has the same meaning here, and `rewritten` says which fields differ. If cron draws a
    time at random, `drawn` is true."""

    schedule: str
    rewritten: tuple[str, ...]
    drawn: bool
    values: tuple[Values, ...]

    @property
    def fires(self) -> tuple[object, ...]:
        """What decides when it fires, however the fields are written."""
        minutes, hours, days, months, weekdays = self.values
        join = all if days.star or weekdays.star else any
        dates = product(range(1, 32), range(7))
        due = [(day, weekday) for day, weekday in dates if join((day in days.numbers, weekday in weekdays.numbers))]
        return minutes.numbers, hours.numbers, months.numbers, due


@functools.lru_cache(maxsize=16384)
def read_times(text: str, cron: CronKind = CronKind.VIXIE) -> Times:
    """Read five fields, or a name such as `@daily`. Raises ValueError, which names the field."""
    if text.startswith("@") and text not in _NAMED:
        raise ValueError(f"{text} is unknown: use one of {', '.join((*_NAMED, REBOOT))}")
    given = _NAMED.get(text, text).split()
    if cron is CronKind.BUSYBOX:
        return _busybox_times(given)
    meant = [_values(part, place) for part, place in zip(given, _FIELDS, strict=True)]
    written = [_written(*both) for both in zip(given, _FIELDS, meant, strict=True)]
    rewritten = tuple(
        f"{place.name} {old!r} becomes {new!r}, which means the same"
        for old, new, place in zip(given, written, _FIELDS, strict=True)
        if old != new and _MARKER not in old
    )
    return Times(" ".join(written), rewritten, any(_MARKER in part for part in given), tuple(meant))


@functools.lru_cache(maxsize=16384)
def cron_fires(text: str, timezone: str, after: int, count: int, cron: CronKind = CronKind.VIXIE) -> list[int]:
    """Return the next fires (ns) by cron's own rules."""
    return list(islice(_fires(read_times(text, cron).values, zone(timezone), after, cron), count))


def _values(text: str, place: Field) -> Values:
    """Return a field's values as cron reads it. Raises ValueError."""
    high = place.high
    numbers: set[int] = set()
    for item in text.split(","):
        match = _ITEM.fullmatch(item)
        if item == _MARKER:
            numbers.update(range(place.low, place.low + place.modulus))
            continue
        if match is None:
            raise ValueError(f"{place.name}: {item!r} is not a value, a range or *, with or without a step")
        first, sign, last, step = match.groups()
        if sign == _MARKER:
            numbers.update(range(_number(first, place), (_number(last, place) if last else high) + 1))
            continue
        if sign and not last:
            raise ValueError(f"{place.name}: {item!r} has no end")
        low = place.low if first == "*" else _number(first, place)
        top = high if first == "*" else _number(last, place) if last else high if step else low
        if place is WEEKDAY and last and top == 0 < low:
            top = 7  # cronie's fri-sun
        if place.low <= top < low <= high and step != "0":
            expand(item, place)  # raises an error with the two ranges to write instead
        if not place.low <= low <= top <= high or step == "0":
            raise ValueError(
                f"{place.name}: {item!r} must be within {place.low}-{high}, in ascending order, with a step from 1"
            )
        numbers.update(range(low, top + 1, int(step or 1)))
    if place is WEEKDAY:
        numbers = {number % 7 for number in numbers}
    return Values(frozenset(numbers), text.startswith("*"))


def _number(text: str, place: Field) -> int:
    names = place.names.split()
    if text.upper() in names:
        return names.index(text.upper()) + place.low
    if not text.isdigit():
        raise ValueError(f"{place.name}: {text!r} is not a number")
    return int(text)


def _written(text: str, place: Field, meant: Values) -> str:
    """Return the field with the same meaning here."""
    if _MARKER in text:
        if "," in text or "/" in text:
            raise ValueError(
                f"{place.name}: {text!r} picks one of several values at random, which is not possible here"
            )
        return "H" if text == _MARKER else f"H({min(meant.numbers)}-{max(meant.numbers)})"
    try:
        if expand(text, place).mask == sum(1 << number for number in meant.numbers):
            return text
    except ScheduleError:
        pass  # cron accepts more than this server
    values = ",".join(map(str, sorted(meant.numbers)))
    # Keep the star: it decides whether a day must match both of its fields.
    return f"*/{place.high},{values}" if meant.star and place in (DAY_OF_MONTH, WEEKDAY) else values


def _busybox_times(given: list[str]) -> Times:
    """Read five fields as BusyBox's crond does. A day must match one of its fields, unless that has all values."""
    numbers = [_busybox_numbers(part, place) for part, place in zip(given, _FIELDS, strict=True)]
    meant: list[Values] = []
    written: list[str] = []
    for text, place, own in zip(given, _FIELDS, numbers, strict=True):
        whole = len(own) == _busybox_size(place)
        values = Values(frozenset(number for number in own if number >= place.low), whole)
        if not values.numbers:
            raise ValueError(f"{place.name}: {text!r} has no day for BusyBox's crond, which counts its steps from 0")
        meant.append(values)
        if place in (DAY_OF_MONTH, WEEKDAY) and whole != text.startswith("*"):
            written.append("*" if whole else ",".join(map(str, sorted(values.numbers))))
        else:
            written.append(_written(text, place, values))
    rewritten = tuple(
        f"{place.name} {old!r} becomes {new!r}, which is what it means to BusyBox's crond"
        for old, new, place in zip(given, written, _FIELDS, strict=True)
        if old != new
    )
    return Times(" ".join(written), rewritten, False, tuple(meant))


def _busybox_size(place: Field) -> int:
    """Return how many values a field has for BusyBox's crond, whose months begin with day 0."""
    return place.high + 1 if place is DAY_OF_MONTH else place.modulus


def _busybox_numbers(text: str, place: Field) -> set[int]:
    """Return a field's values. A range may run past the end of the field, and a step needs a range."""
    size, low = _busybox_size(place), int(place is MONTH)
    numbers: set[int] = set()
    for item in text.split(","):
        match = _ITEM.fullmatch(item)
        if match is None or _MARKER in item or (match[2] and not match[3]) or (match[4] and not int(match[4])):
            raise ValueError(f"{place.name}: {item!r} is not a value, a range or *, with or without a step")
        first, _, last, step = match.groups()
        start = low if first == "*" else _number(first, place)
        end = low + size - 1 if first == "*" else _number(last, place) if last else start
        if place is WEEKDAY and start <= 1 and end == 7:
            start, end = 0, 6
        if not (low <= start < low + size and low <= end < low + size):
            if place is WEEKDAY and 7 in (start, end):
                raise ValueError(f"BusyBox's crond has no weekday 7, and runs {item!r} every day: write 0, or *")
            raise ValueError(f"{place.name}: {item!r} must be within {place.low}-{low + size - 1}")
        steps = range(0, (end - start) % size + 1, int(step or 1))
        numbers.update((start + offset - low) % size + low for offset in steps)
    return numbers


def _fires(meant: tuple[Values, ...], where: Zone, after: int, cron: CronKind) -> Iterator[int]:
    minutes, hours, days, months, weekdays = meant
    both = days.star or weekdays.star
    wildcard = minutes.star or hours.star or cron is CronKind.BUSYBOX
    clock = [hour * 3600 + minute * 60 for hour, minute in product(sorted(hours.numbers), sorted(minutes.numbers))]
    today = where.to_local(after // SECOND) // SECONDS_A_DAY
    for number in range(today - 1, today + _HORIZON):
        day = date.fromordinal(number + EPOCH_ORDINAL)
        in_month, in_week = day.day in days.numbers, day.isoweekday() % 7 in weekdays.numbers
        if day.month in months.numbers and (in_month and in_week if both else in_month or in_week):
            times = _on(number * SECONDS_A_DAY, clock, where, wildcard=wildcard)
            yield from (time * SECOND for time in times if time * SECOND > after)


def _on(midnight: int, clock: list[int], where: Zone, *, wildcard: bool) -> list[int]:
    """Return when (seconds since the epoch) cron runs on a day. `midnight` is its start on the local clock, and `clock`
    has the times in seconds after it."""
    begin, end = where.to_utc(midnight), where.to_utc(midnight + SECONDS_A_DAY)
    if end - begin == SECONDS_A_DAY:
        return [begin + time for time in clock]
    if wildcard:  # whenever the clock shows one of the times
        shown = {midnight + time for time in clock}
        return [minute for minute in range(begin, end, 60) if where.to_local(minute) in shown]
    # Once if the clock shows a time twice, and at the change if it skips it.
    return sorted({where.to_utc(midnight + time) for time in clock})
