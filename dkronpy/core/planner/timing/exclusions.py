"""Fires that don't run: excluded ones, and those that have run early."""

from __future__ import annotations

import functools
import logging
import sys
import zlib
from array import array
from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Final

from dkronpy.core.model.calendar import Blackout, Calendar, CalendarRecord
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.records import Pause
from dkronpy.core.model.runs.execution import Obstacle, Reason
from dkronpy.core.model.runs.explanation import excluder
from dkronpy.core.planner.timing.fires import lateness, next_fire
from dkronpy.core.schedule import Schedule, ScheduleError, parse
from dkronpy.core.schedule.calendar_events import Events, parse_events
from dkronpy.core.schedule.spans import RecurringSpans, Spans, fixed_spans, parse_days
from dkronpy.core.schedule.zones import Zone, default_zone, zone_or_default

log = logging.getLogger(__name__)

# ---- Fires that ran before they were due, because the leader's clock was ahead.
#
# They are stored packed: a day of a job that runs every second takes about a hundred bytes.


def pack(fires: Iterable[int]) -> bytes:
    """Pack the distinct times (ns). The gaps between them repeat, so they compress well."""
    ordered = sorted(set(fires))
    distances = array("q", (time - before for before, time in zip([0, *ordered], ordered, strict=False)))
    if sys.byteorder == "big":
        distances.byteswap()
    return zlib.compress(distances.tobytes(), 9) if ordered else b""


@functools.lru_cache(maxsize=1024)
def unpack(packed: bytes) -> Sequence[int]:
    """Return the times (ns), oldest first."""
    distances = array("q")
    if packed:
        distances.frombytes(zlib.decompress(packed))
    if sys.byteorder == "big":
        distances.byteswap()
    return array("q", accumulate(distances))


def early_fires(state: JobState) -> Sequence[int]:
    """Return the job's early fires, oldest first."""
    return () if state.early is None else unpack(state.early.fires)


def among(fires: Sequence[int], fire: int) -> bool:
    """Return whether this fire is among the sorted ones."""
    place = bisect_left(fires, fire)
    return place < len(fires) and fires[place] == fire


# ---- Fires that calendars and blackouts exclude. An excluded fire is recorded as skipped.

MAX_STEPS: Final = 1000
"""How many excluded spans a search for the next fire skips before it gives up."""


@dataclass(frozen=True, slots=True)
class Excluded:
    """The calendar that excludes a fire ("": a blackout of the job), and a time (ns) up to which it excludes every
    other fire, too."""

    calendar: str
    until: int

    @property
    def by(self) -> str:
        """What excludes the fire, in words."""
        return excluder(self.calendar)


@dataclass(frozen=True)
class Exclusions:
    """All revisions of the calendars, and what they exclude. Immutable."""

    records: Mapping[str, CalendarRecord] = field(default_factory=dict[str, CalendarRecord])

    @functools.cached_property
    def _everywhere(self) -> tuple[str, ...]:
        """The calendars that apply, or once applied, to every job."""
        return tuple(
            sorted(
                name
                for name, record in self.records.items()
                if any(revision.calendar is not None and revision.calendar.all_jobs for revision in record.revisions)
            )
        )

    def at(self, job: Job, fire: int) -> Excluded | None:
        """Return what excludes a fire of the job at this time (ns), if anything."""
        if not (job.calendars or job.blackouts or self._everywhere):
            return None
        for calendar, spans, end in self._sets(job, fire):
            for span in spans:
                until = span.until(fire)
                if until is not None:
                    return Excluded(calendar, until if end is None else min(until, end))
        return None

    def change(self, job: Job, after: int) -> int | None:
        """Return a time after `after` (ns) before which no new exclusion of the job begins, or None if there are no
        more."""
        if not (job.calendars or job.blackouts or self._everywhere):
            return None
        times = [end for _, _, end in self._sets(job, after) if end is not None and end > after]
        times += [
            change
            for _, spans, _ in self._sets(job, after)
            for span in spans
            if (change := span.change(after)) is not None
        ]
        return min(times, default=None)

    def next_fire(self, job: Job, schedule: Schedule, after: int, early: Sequence[int] = ()) -> int | None:
        """Return the job's first fire after `after` (ns) that is not excluded and has not run `early`, if one is
        found."""
        for _ in range(MAX_STEPS):
            fire = next_fire(job, schedule, after)
            while fire is not None and among(early, fire):
                fire = next_fire(job, schedule, fire)
            if fire is None or (excluded := self.at(job, fire)) is None:
                return fire
            after = max(excluded.until - 1, fire)
        return None

    def next_fires(self, job: Job, schedule: Schedule, after: int, count: int, early: Sequence[int] = ()) -> list[int]:
        """Return the job's next `count` fires after `after` (ns), as `next_fire` finds them. There are fewer if the
        schedule ends or the job is disabled."""
        fires: list[int] = []
        while len(fires) < count and (fire := self.next_fire(job, schedule, after, early)) is not None:
            fires.append(fire)
            after = fire
        return fires

    def verdict(
        self, job: Job, schedule: Schedule, fire: int, now: int, pause: Pause | None
    ) -> tuple[Reason | None, Obstacle | None]:
        """Return why a fire can't run at `now`, and what excludes it; (None, None) if it can."""
        if pause is not None and pause.covers(fire):
            return Reason.PAUSED, None
        if (excluded := self.at(job, fire)) is not None:
            return Reason.EXCLUDED, Obstacle(calendar=excluded.calendar, blackout=not excluded.calendar)
        return lateness(job, schedule, fire, now, lambda: self.next_fire(job, schedule, fire)), None

    def _sets(self, job: Job, time: int) -> Iterable[tuple[str, tuple[Spans, ...], int | None]]:
        """Iterate over everything that may exclude fires of the job, as (calendar, its times, until when it
        applies). The job's blackouts are a calendar without a name."""
        if job.blackouts:
            yield "", _readable(Calendar(blackouts=job.blackouts), job.timezone, default_zone()), None
        for name in (*job.calendars, *(name for name in self._everywhere if name not in job.calendars)):
            record = self.records.get(name)
            if record is None:
                continue
            end: int | None = None
            for revision in reversed(record.revisions):
                if revision.since < time:
                    calendar = revision.calendar
                    held = calendar is not None and (calendar.all_jobs or name in job.calendars)
                    where = "" if calendar is None or calendar.timezone else job.timezone
                    spans = _readable(calendar, where, default_zone()) if calendar is not None and held else ()
                    # A revision still applies at the time of the next one.
                    yield name, spans, None if end is None else end + 1
                    break
                end = revision.since
            else:
                yield name, (), None if end is None else end + 1


def calendar_spans(calendar: Calendar, timezone: str) -> tuple[Spans, ...]:
    """Return the times that a calendar excludes. `timezone` is the job's. Raises ScheduleError, which names the
    field."""
    where = calendar_zone(calendar, timezone)
    spans: list[Spans] = [parse_days((*calendar.days, *calendar.holiday_days), where)]
    if calendar.icalendar:
        spans += calendar_events(calendar, timezone).spans()
    return (*spans, *blackout_spans(calendar.blackouts, calendar.timezone or timezone))


def calendar_events(calendar: Calendar, timezone: str) -> Events:
    """Return the events of a calendar's iCalendar file. Raises ScheduleError, which names the field."""
    return parse_events(calendar.icalendar, calendar_zone(calendar, timezone), explicit=bool(calendar.timezone))


def calendar_zone(calendar: Calendar, timezone: str) -> Zone:
    """Return the zone of a calendar's days. `timezone` is the job's. Raises ScheduleError, which names the field."""
    try:
        return zone_or_default(calendar.timezone or timezone)
    except ScheduleError as error:
        raise ScheduleError(str(error), "timezone") from error


def blackout_spans(blackouts: tuple[Blackout, ...], timezone: str) -> tuple[Spans, ...]:
    """Return the times of blackouts. Raises ScheduleError, which names the field."""
    single = [(each.start, each.end) for each in blackouts if each.start is not None and each.end is not None]
    spans: list[Spans] = [fixed_spans(single)] if single else []
    for index, blackout in enumerate(blackouts):
        if not blackout.schedule:
            continue
        try:
            schedule = parse(blackout.schedule, blackout.timezone or timezone)
        except ScheduleError as error:
            raise ScheduleError(str(error), f"blackouts.{index}.{error.field}") from error
        spans.append(RecurringSpans(schedule, blackout.duration))
    return tuple(spans)


@functools.lru_cache(maxsize=1024)
def _readable(calendar: Calendar, timezone: str, _default: Zone) -> tuple[Spans, ...]:
    """Return the calendar's times, which are cached for each default zone. If this version can't read the calendar, log
    that and return none."""
    try:
        return calendar_spans(calendar, timezone)
    except ScheduleError as error:
        log.error("can't read a stored calendar, so it excludes nothing: %s", error)
        return ()
