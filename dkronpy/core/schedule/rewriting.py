"""Rewrite the text of a schedule so that one of its fires happens at another time. The others move as far."""

from __future__ import annotations

import re
from collections.abc import Sequence, Set
from typing import Final

from dkronpy.core.model.job import Hash
from dkronpy.core.schedule.base import Every, Once
from dkronpy.core.schedule.cron import DAY_OF_MONTH, FIELDS, HOUR, MINUTE, MONTH, WEEKDAY, Cron, Field, expand
from dkronpy.core.schedule.cron import SECOND as SECONDS
from dkronpy.core.schedule.errors import ScheduleError
from dkronpy.core.schedule.local_clock import Times, bits
from dkronpy.core.schedule.parser import fields_of, parse
from dkronpy.core.schedule.recurrence import Frequency, Rule
from dkronpy.core.schedule.zones import DAY, Zone
from dkronpy.core.values.units import SECOND

_CLOCK: Final = (SECONDS, MINUTE, HOUR)
_PREFIX: Final = re.compile(r"(?:(?:CRON_)?TZ=\S*\s*)?")


def moved(text: str, timezone: str, fire: int, to: int, *, job: str = "", hash: Hash = Hash.INDEPENDENT) -> str:
    """Return the schedule with its fire at ``fire`` moved to the second of ``to`` (ns). Its other fires move by the
    same time on the schedule's clock. The other arguments are those of `parse`.

    Raises ScheduleError if no single schedule has these fires."""
    source = parse(text, timezone, job=job, hash=hash).sources(fire)[0]
    schedule, where = source.schedule, source.schedule.zone
    rest = _PREFIX.sub("", text.strip(), count=1)
    second = to // SECOND
    by = where.to_local(second) - where.to_local(source.time // SECOND)
    match schedule:
        case Once():
            name, grace = rest.split()[0], rest.partition("<")[2]
            new = f"{name} {where.at(second * SECOND).isoformat()}" + (f" <{grace}" if grace else "")
        case Every():
            new = _cron_text(_interval_fields(schedule.interval // SECOND, where, second), hash)
        case Cron():
            new = _moved_cron(rest, schedule, by, job, hash)
        case _:
            assert isinstance(schedule, Rule)
            new = _moved_rule(rest, schedule, by)
    new = text.strip().removesuffix(rest) + new
    first = parse(new, timezone, job=job, hash=hash).next(second * SECOND - 1)
    if first is None or first // SECOND != second:
        raise _cannot("it would not fire at that time")
    return new


def _cannot(why: str) -> ScheduleError:
    return ScheduleError(f"the schedule can't be moved there, because {why}: choose another time, or write a schedule")


# ---- Times of day.


def _moved_times(times: Times, by: int) -> tuple[list[set[int]], set[int]]:
    """Return the seconds, minutes and hours ``by`` seconds later, and by how many days that moves the times."""
    fields: list[set[int]] = []
    carries = {by}
    for mask, field in zip((times.seconds, times.minutes, times.hours), _CLOCK, strict=True):
        values = bits(mask)
        if len(carries) > 1 and len(values) < field.modulus:
            raise _cannot(f"only some of its times would pass into another {field.name}")
        sums = {value + carry for value in values for carry in carries}
        fields.append({each % field.modulus for each in sums})
        carries = {each // field.modulus for each in sums}
    return fields, carries


def _written(values: Set[int], field: Field) -> str:
    """Write the values of a cron field, as a range where that is shorter. Days never get a star, which would change
    how their two fields combine."""
    first, *others = ordered = sorted(values)
    names = field.names.split() or [str(value) for value in range(field.high + 1)]
    step = others[0] - first if others else 1
    if field in _CLOCK and others and ordered == [*range(0, field.modulus, step)]:
        return "*" if step == 1 else f"*/{step}"
    if len(ordered) > 2 and ordered == [*range(first, ordered[-1] + 1, step)] and (step == 1 or len(ordered) > 4):
        return f"{names[first]}-{names[ordered[-1]]}" + (f"/{step}" if step > 1 else "")
    return ",".join(names[value] for value in ordered)


# ---- Cron fields. Those that keep their values keep their text, and with it any ``H``.


def _moved_cron(text: str, schedule: Cron, by: int, job: str, hash: Hash) -> str:
    resolved = fields_of(text, job, hash)
    assert resolved is not None
    words = text.split()
    if len(words) == 5:
        words.insert(0, "H" if hash is Hash.DSARI else "0")
    elif len(words) == 1:
        words = [*resolved]
    elif hash is Hash.DSARI:
        words.insert(0, words.pop())
    clock, days = _moved_times(schedule.times, by)
    new = dict(zip(_CLOCK, clock, strict=True))
    if days != {0} and not schedule.days.every:
        if len(days) > 1:
            raise _cannot("only some of its times would pass into another day")
        new |= _moved_days(resolved, days.pop())
    for index, field in enumerate(FIELDS):
        if field in new and sorted(new[field]) != bits(expand(resolved[index], field).mask):
            words[index] = _written(new[field], field)
    return _cron_text(words, hash, with_seconds=len(text.split()) == 6)


def _moved_days(fields: Sequence[str], by: int) -> dict[Field, set[int]]:
    """Return the field that selects the days, with its values ``by`` days later."""
    *_, day, month, weekday = map(expand, fields, FIELDS)
    days, weekdays = bits(day.mask), bits(weekday.mask)
    if len(days) == DAY_OF_MONTH.high and day.star and month.mask.bit_count() == MONTH.high and not weekday.nth:
        return {WEEKDAY: {(each + by) % 7 for each in weekdays}}
    later = {each + by for each in days}
    in_all_months = all(1 <= each <= DAY_OF_MONTH.modulus for each in (*days, *later))
    if len(weekdays) == 7 and weekday.star and in_all_months and not day.last:
        return {DAY_OF_MONTH: later}
    raise _cannot("cron fields can't name the new days")


def _interval_fields(interval: int, where: Zone, second: int) -> list[str]:
    """Return six fields that fire every ``interval`` seconds, and at ``second``. ``@every`` itself has no offset."""
    local, size = where.to_local(second) % DAY, 1
    fields: list[str] = []
    for field in _CLOCK:
        step = min(max(interval // size, 1), field.modulus)
        if DAY % interval or field.modulus % step or (interval > size and interval % (size * step)):
            raise _cannot("@every counts from 1970, and cron fields don't have this interval")
        fields.append(_written({*range(local // size % step, field.modulus, step)}, field))
        size *= field.modulus
    return [*fields, "*", "*", "*"]


def _cron_text(fields: Sequence[str], hash: Hash, *, with_seconds: bool = False) -> str:
    """Join six fields, seconds first. Leaves out the seconds if five fields mean the same."""
    second, *others = fields
    if not with_seconds and second == ("H" if hash is Hash.DSARI else "0"):
        return " ".join(others)
    return " ".join([*others, second] if hash is Hash.DSARI else fields)


# ---- iCalendar rules.


def _moved_rule(text: str, schedule: Rule, by: int) -> str:
    if len(schedule.rules) != 1 or schedule.dates or schedule.removed:
        raise _cannot("it has several rules or single dates")
    (rule,) = schedule.rules
    if rule.positions or (rule.frequency > Frequency.DAILY and rule.interval > 1):
        raise _cannot("its rule counts its times")
    clock, days = _moved_times(rule.times, by)
    if days != {0} and (rule.days is not None or rule.interval > 1):
        raise _cannot("a rule only moves within its days")
    text = re.sub(r"\r?\n[ \t]", "", text)
    (line,) = re.findall(r"(?i)RRULE:(\S+)", text)
    parts = dict(part.split("=", 1) for part in line.upper().rstrip(";").split(";"))
    masks = rule.times.seconds, rule.times.minutes, rule.times.hours
    for field, mask, values in reversed([*zip(_CLOCK, masks, clock, strict=True)]):
        if sorted(values) != bits(mask):
            parts[f"BY{field.name.upper()}"] = ",".join(map(str, sorted(values)))
    return text.replace(line, ";".join(f"{name}={value}" for name, value in parts.items()))
