"""Writes dsari's RRULEs so that they fire when they do in dsari.

dsari starts a rule at the latest moment whose second of the day in UTC is derived from the job's name. So what a rule
leaves open follows UTC, and what it names follows the job's zone. A schedule with `hash: dsari` reads both on the
job's clock, and stored jobs rely on that. So the schedule is rewritten, into a form that every release reads."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final, NamedTuple

from dkronpy.core.model.job import Hash
from dkronpy.core.schedule import ScheduleError, parse
from dkronpy.core.schedule.icalendar import anchor, parse_icalendar
from dkronpy.core.schedule.recurrence import Frequency, Recurrence
from dkronpy.core.schedule.zones import DAY, Span, Zone, zone_or_default
from dkronpy.core.values.units import SECOND

_YEAR: Final = range(1_798_761_600, 1_830_297_600)
"""The seconds of 2027, in which fires are compared. With a fixed year, the same files always give the same jobs."""
_STRIDE: Final = 25 * 3600
"""Seconds between two comparisons. They reach every hour of every weekday."""
_SECONDS: Final = {Frequency.DAILY: DAY, Frequency.HOURLY: 3600, Frequency.MINUTELY: 60, Frequency.SECONDLY: 1}
_DAYS: Final = re.compile(r"BY(?:DAY|MONTHDAY|YEARDAY|WEEKNO)=", re.IGNORECASE)
_UNTIL: Final = re.compile(r"UNTIL=\w+", re.IGNORECASE)


class Translation(NamedTuple):
    """The schedule to store. `differences` say where its fires are not dsari's, and `reason` why it is rewritten."""

    schedule: str
    differences: tuple[str, ...] = ()
    reason: str = ""


def translated(text: str, timezone: str, job: str) -> Translation:
    """Return the schedule that fires as dsari's `text` does. `job` is the name in dsari. Other schedules than RRULEs
    stay as they are, and so do invalid ones."""
    if not text.upper().startswith("RRULE:") or "DTSTART" in text.upper():
        return Translation(text)
    try:
        rules = parse_icalendar(text, zone_or_default(timezone), job, Hash.DSARI).rules
    except ScheduleError:  # the check of the job reports it
        return Translation(text)
    spans = list(_spans(zone_or_default(timezone)))
    endless = _UNTIL.sub("UNTIL=22000101", text)
    starts = list(_starts(job, sorted({span.offset for span in spans})))
    start = next((start for start in starts if _agrees(start, endless, timezone, job, spans)), None)
    notes: list[str] = []
    if start is None:
        start = starts[-1]
        notes.append(
            "dsari takes the time that the rule leaves open in UTC, and its days in the job's zone; no schedule here "
            "does both, so some runs differ during summer time: name the time with BYHOUR and BYMINUTE"
        )
    if any(_depends_on_start(rule, text) for rule in rules):
        notes.append(
            "dsari counts this rule from the start of dsari-daemon, so its runs move with each restart; here they are "
            "derived from the job's name, and probably differ: choose them with BYDAY, BYMONTHDAY or DTSTART"
        )
    reason = f"dsari takes the time that the rule leaves open in UTC, so the schedule is {start}{text}"
    if start.startswith(("TZ=", "DTSTART;")) and len({span.offset for span in spans}) > 1:
        reason += "; after a change of clocks, dsari runs it once at the old local time, which is not imitated"
    return Translation(start + text, tuple(notes), reason if start else "")


def _starts(job: str, offsets: Sequence[int]) -> Iterator[str]:
    """Yield what may precede the rule, the simplest first. The last one is right at least outside summer time."""
    yield ""
    yield "TZ=UTC "
    for offset in offsets:
        if offset % 3600 == 0:
            yield _start(job, offset, f";TZID=Etc/GMT{-offset // 3600:+}")
    yield _start(job, offsets[0])


def _start(job: str, offset: int, parameters: str = "") -> str:
    """Return the line that starts a rule at dsari's time of day, on a clock that is `offset` seconds ahead of UTC."""
    day, second = divmod(anchor(job, Hash.DSARI), DAY)
    start = datetime.fromtimestamp(day * DAY + (second + offset) % DAY, UTC)
    return f"DTSTART{parameters}:{start:%Y%m%dT%H%M%S} "


def _spans(where: Zone) -> Iterator[Span]:
    """Yield the parts of the year in which the zone's offset is constant, without the days around its changes."""
    second = _YEAR.start
    while second < _YEAR.stop:
        span = where.span(second)
        yield span._replace(start=second + DAY, end=min(span.end, _YEAR.stop) - DAY)
        second = span.end


def _agrees(start: str, text: str, timezone: str, job: str, spans: Sequence[Span]) -> bool:
    """Return whether the rule with this start has dsari's fires in all spans."""
    try:
        ours = parse(start + text, timezone, job=job, hash=Hash.DSARI)
        dsaris = [parse(_start(job, span.offset) + text, timezone, job=job, hash=Hash.DSARI) for span in spans]
    except ScheduleError:  # with this start, the rule never fires
        return False
    for span, theirs in zip(spans, dsaris, strict=True):
        time, end = span.start * SECOND, span.end * SECOND
        while time < end:
            fire, other = (min(schedule.next(time) or end, end) for schedule in (ours, theirs))
            if fire != other:
                return False
            time = max(time + _STRIDE * SECOND, fire)
    return True


def _depends_on_start(rule: Recurrence, text: str) -> bool:
    """Return whether dsari's fires depend on the day on which it starts the rule."""
    if rule.frequency in _SECONDS:
        return DAY % (_SECONDS[rule.frequency] * rule.interval) != 0
    return rule.interval > 1 or _DAYS.search(text) is None
