"""Dkron's schedules: when they fire, and how they are written here."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import date, datetime, timedelta
from itertools import islice, product
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from dkronpy.core.model.job import Hash
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.schedule.cron import DAY_OF_MONTH, FIELDS, WEEKDAY, Field, expand
from dkronpy.core.schedule.hashing import resolve
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND, format_duration, parse_duration
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.dump import Dialect

# ---- Computes when Dkron would fire, for comparison with this server.
#
# This follows robfig/cron as Dkron uses it: seconds come first, and a missing sixth field means every day of the week.
# When clocks change, skipped times do not fire and repeated times fire twice.

NAMED: Final = {
    "@yearly": "0 0 0 1 1 *",
    "@annually": "0 0 0 1 1 *",
    "@monthly": "0 0 0 1 * *",
    "@weekly": "0 0 0 * * 0",
    "@daily": "0 0 0 * * *",
    "@midnight": "0 0 0 * * *",
    "@hourly": "0 0 * * * *",
    "@minutely": "0 * * * * *",
}
_HORIZON: Final = 5 * 366
"""Days to search."""
_ITEM: Final = re.compile(r"(\*|\?|\w+)(?:-(\w+))?(?:/(\d+))?", re.ASCII)


class Values(NamedTuple):
    """A field's values. `star` is whether it has a star that counts for the rule on days."""

    numbers: frozenset[int]
    star: bool


def texts_of(schedule: str, dialect: Dialect, job: str) -> list[str]:
    """Return the six fields of a schedule that does not begin with @. Raises ValueError."""
    texts = schedule.split()
    if len(texts) == 5 and dialect is Dialect.V1:
        texts.append("*")
    if len(texts) != 6:
        raise ValueError(f"Dkron {dialect} rejects a schedule with {len(texts)} fields")
    return [*resolve(texts, job, Hash.INDEPENDENT)] if dialect is Dialect.V4 else texts


def values_of(text: str, field: Field, dialect: Dialect) -> Values:
    """Return a field's values. Raises ValueError."""
    numbers: set[int] = set()
    star = False
    high = 6 if field.high == 7 else field.high
    for item in text.upper().split(","):
        match = _ITEM.fullmatch(item)
        if match is None:
            raise ValueError(f"{item!r} is not a valid {field.name}")
        first, last, step_text = match.groups()
        step = int(step_text or 1)
        if first in ("*", "?"):
            low, top = field.low, high
            star = star or dialect is Dialect.V1 or step == 1
        else:
            low = _number(first, field)
            top = _number(last, field) if last else high if step_text else low
        if not field.low <= low <= top <= high or not step:
            raise ValueError(f"{item!r} is not a valid {field.name}")
        numbers.update(range(low, top + 1, step))
    return Values(frozenset(numbers), star)


def fires(
    schedule: str, timezone: str, dialect: Dialect, *, job: str, after: int, count: int, next_fire: int | None = None
) -> list[int]:
    """Return the first fires (ns) after `after` by the rules of a Dkron on this machine. Without a time zone, it uses
    the machine's. `next_fire` is the next fire that it reported; @every counts from there.

    Raises ValueError for a schedule that Dkron rejects."""
    if dialect is Dialect.V4 and (prefix := re.match(r"(?:CRON_)?TZ=(\S+)\s+", schedule)):
        schedule, timezone = schedule[prefix.end() :], prefix[1]
    zone = _zone(timezone or local_zone())
    if not schedule.startswith("@"):
        texts = texts_of(schedule, dialect, job)
        return list(islice(_of_fields(texts, dialect, zone, after), count))
    name, _, rest = schedule.partition(" ")
    if name in NAMED:
        # Dkron 2 and later prefix the schedule with the zone, which has no effect on names.
        where = _zone(local_zone()) if dialect is Dialect.V4 else zone
        return list(islice(_of_fields(NAMED[name].split(), dialect, where, after), count))
    match name:
        case "@every":
            step = max(parse_duration(rest) // SECOND, 1) * SECOND
            first = after + step if next_fire is None else next_fire + max(0, (after - next_fire) // step + 1) * step
            return [first - first % SECOND + number * step for number in range(count)]
        case "@at" | "@after":
            at = parse_rfc3339(rest.partition("<")[0].strip())
            return [at] if at > after else []
        case "@manually":
            return []
        case _:
            raise ValueError(f"Dkron does not know {name}")


def _zone(name: str) -> ZoneInfo:
    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError) as error:
        raise ValueError(f"there is no time zone {name[:64]!r}") from error


def _number(text: str, field: Field) -> int:
    names = field.names.split()
    if text in names:
        return names.index(text) + field.low
    return int(text)


def _of_fields(texts: list[str], dialect: Dialect, zone: ZoneInfo, after: int) -> Iterator[int]:
    seconds, minutes, hours, days, months, weekdays = (
        values_of(text, field, dialect) for text, field in zip(texts, FIELDS, strict=True)
    )
    clock = [sorted(field.numbers) for field in (hours, minutes, seconds)]
    both = days.star or weekdays.star
    start = datetime.fromtimestamp(after // SECOND, zone).date()
    for offset in range(_HORIZON):
        day = start + timedelta(offset)
        in_month, in_week = day.day in days.numbers, day.isoweekday() % 7 in weekdays.numbers
        if day.month in months.numbers and (in_month and in_week if both else in_month or in_week):
            yield from (time * SECOND for time in _on(day, product(*clock), zone) if time * SECOND > after)


def _on(day: date, clock: Iterable[tuple[int, ...]], zone: ZoneInfo) -> Iterator[int]:
    """Yield when (seconds since the epoch, in order) a day's clock shows these times."""
    midnight = datetime(day.year, day.month, day.day, tzinfo=zone)
    if midnight.utcoffset() == (midnight + timedelta(1)).utcoffset():
        start = int(midnight.timestamp())
        yield from (start + hour * 3600 + minute * 60 + second for hour, minute, second in clock)
        return
    days: set[int] = set()
    for hour, minute, second in clock:
        for fold in (0, 1):
            shown = datetime(day.year, day.month, day.day, hour, minute, second, tzinfo=zone, fold=fold)
            time = int(shown.timestamp())
            if datetime.fromtimestamp(time, zone) == shown:
                days.add(time)
    yield from sorted(days)


# ---- Translates Dkron's schedules into ones that fire at the same times here.

_STARS: Final = ("*", "?")
_PREFIX: Final = re.compile(r"(?:CRON_)?TZ=\S+\s+")


def translated(schedule: str, timezone: str, dialect: Dialect, *, job: str, now: int) -> tuple[str, list[ImportChange]]:
    """Return the translated schedule and its changes. `job` is the name in Dkron. Raises ValueError for a schedule that
    Dkron itself rejects."""
    prefix = match[0] if dialect is Dialect.V4 and (match := _PREFIX.match(schedule)) else ""
    text, changes = schedule[len(prefix) :].strip(), list[ImportChange]()
    if not text.startswith("@"):
        if not timezone and not prefix:
            changes.append(_zone_change())
        fields = _fields(text, dialect, job, changes)
        return prefix + fields, changes
    name, _, rest = text.partition(" ")
    if name in NAMED:
        if dialect is Dialect.V4 and timezone:
            note = f"{name} used the time zone of Dkron's server; here it uses {timezone}"
            changes.append(ImportChange(ChangeKind.NAMED_ZONE, note))
        elif not timezone:
            changes.append(_zone_change())
    elif name == "@every":
        whole = format_duration(max(parse_duration(rest) // SECOND, 1) * SECOND)
        if parse_duration(whole) != parse_duration(rest):
            changes.append(ImportChange(ChangeKind.FIELDS, f"{text} fired every {whole}, so it becomes @every {whole}"))
            text = f"@every {whole}"
        note = f"{text} counted from the start of Dkron's server; here it counts from 1970, so restarts shift nothing"
        changes.append(ImportChange(ChangeKind.EVERY, note))
    elif name == "@at" and parse_rfc3339(rest.strip()) <= now:
        changes.append(ImportChange(ChangeKind.PAST, f"{text} has passed, so the job never fires, as in Dkron"))
    return prefix + text, changes


def _zone_change() -> ImportChange:
    note = f"it has no time zone: Dkron used its server's, and this server uses its own ({local_zone()})"
    return ImportChange(ChangeKind.ZONE, note)


def _fields(text: str, dialect: Dialect, job: str, changes: list[ImportChange]) -> str:
    resolved = texts_of(text, dialect, job)
    given = text.split()
    if len(given) == 5:
        given.append("*")
        note = f"{text!r} begins with seconds, so it gets six fields; here, five fields begin with minutes"
        changes.append(ImportChange(ChangeKind.FIVE_FIELDS, note))
    meant = [values_of(old, field, dialect) for old, field in zip(resolved, FIELDS, strict=True)]
    written = [
        old if "~" in old or _means(old, field, values) else _listed(values)
        for old, field, values in zip(given, FIELDS, meant, strict=True)
    ]
    _fix_days(written, given, meant)
    for old, new, field in zip(given, written, FIELDS, strict=True):
        if old != new:
            changes.append(
                ImportChange(ChangeKind.FIELDS, f"{field.name} {old!r} becomes {new!r}, which means the same")
            )
    return " ".join(written)


def _means(text: str, field: Field, meant: Values) -> bool:
    try:
        return expand(text, field).mask == sum(1 << number for number in meant.numbers)
    except ScheduleError:
        return False


def _listed(values: Values) -> str:
    return ",".join(map(str, sorted(values.numbers)))


def _fix_days(written: list[str], given: list[str], meant: list[Values]) -> None:
    """Keep the rule on days: whether a day must match both of its fields depends on a star in one of them. Which stars
    count differs: here those at the start of a field, in Dkron 1 any, in later versions those without a step."""
    places = (FIELDS.index(DAY_OF_MONTH), FIELDS.index(WEEKDAY))
    both = any(meant[place].star for place in places)
    if both == any(written[place][:1] in _STARS for place in places):
        return
    for place in places:
        if both and meant[place].star:
            star = next(item for item in given[place].split(",") if item[:1] in _STARS)
            step = min(int(star.partition("/")[2] or 1), 7 if place == places[1] else 31)
            written[place] = "*" if step == 1 else f"*/{step},{_listed(meant[place])}"
        elif not both and written[place][:1] in _STARS:
            written[place] = _listed(meant[place])
