"""Finds the fires (scheduled times) that must not run, because a calendar excludes them or they already ran early."""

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
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Pause
from dkronpy.core.model.runs.execution import Obstacle, Reason
from dkronpy.core.model.runs.explanation import describe_exclusion
from dkronpy.core.planner.timing.fires import next_fire, too_late_reason
from dkronpy.core.schedule import Schedule, ScheduleError, parse
from dkronpy.core.schedule.calendar_events import CalendarEvents, parse_events
from dkronpy.core.schedule.spans import RecurringSpans, TimeSpans, fixed_spans, parse_days
from dkronpy.core.schedule.zones import Zone, default_zone, zone_or_default
from dkronpy.core.values.units import TimeNs

log = logging.getLogger(__name__)

# ---- Fires that ran before they were due, because the leader's clock was ahead.
#
# They are stored packed: a day of a job that runs every second takes about a hundred bytes.


def pack_fires(fires: Iterable[TimeNs]) -> bytes:
    """Pack the distinct times. The gaps between them repeat, so they compress well."""
    ordered = sorted(set(fires))
    gaps = array("q", (time - before for before, time in zip([0, *ordered], ordered, strict=False)))
    if sys.byteorder == "big":
        gaps.byteswap()
    return zlib.compress(gaps.tobytes(), 9) if ordered else b""


@functools.lru_cache(maxsize=1024)
def unpack_fires(packed: bytes) -> Sequence[TimeNs]:
    """Return the times, oldest first."""
    gaps = array("q")
    if packed:
        gaps.frombytes(zlib.decompress(packed))
    if sys.byteorder == "big":
        gaps.byteswap()
    return array("q", accumulate(gaps))


def early_fires(state: JobState) -> Sequence[TimeNs]:
    """Return the job's early fires, oldest first."""
    return () if state.early is None else unpack_fires(state.early.fires)


def contains_fire(fires: Sequence[TimeNs], fire: TimeNs) -> bool:
    """Return whether the sorted `fires` include this fire."""
    index = bisect_left(fires, fire)
    return index < len(fires) and fires[index] == fire


# ---- Fires that calendars and blackouts exclude. An excluded fire is recorded as skipped.

MAX_SKIPPED_SPANS: Final = 1000
"""How many excluded spans a search for the next fire skips before it gives up."""


@dataclass(frozen=True, slots=True)
class Exclusion:
    """The calendar that excludes a fire, or "" for a blackout of the job. It excludes all fires before `until`."""

    calendar: str
    until: TimeNs

    @property
    def description(self) -> str:
        return describe_exclusion(self.calendar)


@dataclass(frozen=True)
class Exclusions:
    """All revisions of the calendars, and what they exclude. Immutable."""

    records: Mapping[str, CalendarRecord] = field(default_factory=dict)

    @functools.cached_property
    def _global_calendars(self) -> tuple[str, ...]:
        """The calendars that apply, or once applied, to every job."""
        return tuple(
            sorted(
                name
                for name, record in self.records.items()
                if any(revision.calendar is not None and revision.calendar.all_jobs for revision in record.revisions)
            )
        )

    def find(self, job: Job, fire: TimeNs) -> Exclusion | None:
        """Return what excludes a fire of the job at this time, if anything."""
        if not (job.calendars or job.blackouts or self._global_calendars):
            return None
        for calendar, spans, end in self._applicable_spans(job, fire):
            for span in spans:
                until = span.covered_until(fire)
                if until is not None:
                    return Exclusion(calendar, until if end is None else min(until, end))
        return None

    def next_change(self, job: Job, after: TimeNs) -> TimeNs | None:
        """Return a time after `after` before which no new exclusion of the job begins, or None if there are no
        more."""
        if not (job.calendars or job.blackouts or self._global_calendars):
            return None
        times = [end for _, _, end in self._applicable_spans(job, after) if end is not None and end > after]
        times += [
            change
            for _, spans, _ in self._applicable_spans(job, after)
            for span in spans
            if (change := span.next_change(after)) is not None
        ]
        return min(times, default=None)

    def next_fire(self, job: Job, schedule: Schedule, after: TimeNs, early: Sequence[TimeNs] = ()) -> TimeNs | None:
        """Return the job's first fire after `after` that is not excluded and has not run `early`, if one is
        found."""
        for _ in range(MAX_SKIPPED_SPANS):
            fire = next_fire(job, schedule, after)
            while fire is not None and contains_fire(early, fire):
                fire = next_fire(job, schedule, fire)
            if fire is None or (excluded := self.find(job, fire)) is None:
                return fire
            after = max(excluded.until - 1, fire)
        return None

    def next_fires(
        self, job: Job, schedule: Schedule, after: TimeNs, count: int, early: Sequence[TimeNs] = ()
    ) -> list[TimeNs]:
        """Return the job's next `count` fires after `after`, as `next_fire` finds them. There are fewer if the
        schedule ends or the job is disabled."""
        fires: list[TimeNs] = []
        while len(fires) < count and (fire := self.next_fire(job, schedule, after, early)) is not None:
            fires.append(fire)
            after = fire
        return fires

    def skip_reason(
        self, job: Job, schedule: Schedule, fire: TimeNs, now: TimeNs, pause: Pause | None
    ) -> tuple[Reason | None, Obstacle | None]:
        """Return why a fire can't run at `now`, and what excludes it; (None, None) if it can."""
        if pause is not None and pause.covers(fire):
            return Reason.PAUSED, None
        if (excluded := self.find(job, fire)) is not None:
            return Reason.EXCLUDED, Obstacle(calendar=excluded.calendar, blackout=not excluded.calendar)
        return too_late_reason(job, schedule, fire, now, lambda: self.next_fire(job, schedule, fire)), None

    def _applicable_spans(self, job: Job, time: TimeNs) -> Iterable[tuple[str, tuple[TimeSpans, ...], TimeNs | None]]:
        """Yield everything that may exclude the job's fires at this time, as (calendar name, its spans, the end of its
        revision). The job's blackouts count as a calendar without a name."""
        if job.blackouts:
            yield "", _cached_spans(Calendar(blackouts=job.blackouts), job.timezone, default_zone()), None
        for name in (*job.calendars, *(name for name in self._global_calendars if name not in job.calendars)):
            record = self.records.get(name)
            if record is None:
                continue
            end: TimeNs | None = None
            for revision in reversed(record.revisions):
                if revision.since < time:
                    calendar = revision.calendar
                    spans: tuple[TimeSpans, ...] = ()
                    if calendar is not None and (calendar.all_jobs or name in job.calendars):
                        spans = _cached_spans(calendar, "" if calendar.timezone else job.timezone, default_zone())
                    # A revision still applies at the time of the next one.
                    yield name, spans, None if end is None else end + 1
                    break
                end = revision.since
            else:
                yield name, (), None if end is None else end + 1


def calendar_spans(calendar: Calendar, timezone: str) -> tuple[TimeSpans, ...]:
    """Return the times that a calendar excludes. `timezone` is the job's. Raises ScheduleError, which names the
    field."""
    zone = calendar_zone(calendar, timezone)
    spans: list[TimeSpans] = [parse_days((*calendar.days, *calendar.holiday_days), zone)]
    if calendar.icalendar:
        spans += calendar_events(calendar, timezone).spans()
    return (*spans, *blackout_spans(calendar.blackouts, calendar.timezone or timezone))


def calendar_events(calendar: Calendar, timezone: str) -> CalendarEvents:
    """Return the events of a calendar's iCalendar file. Raises ScheduleError, which names the field."""
    return parse_events(calendar.icalendar, calendar_zone(calendar, timezone), zone_is_explicit=bool(calendar.timezone))


def calendar_zone(calendar: Calendar, timezone: str) -> Zone:
    """Return the zone of a calendar's days. `timezone` is the job's. Raises ScheduleError, which names the field."""
    try:
        return zone_or_default(calendar.timezone or timezone)
    except ScheduleError as error:
        raise ScheduleError(str(error), "timezone") from error


def blackout_spans(blackouts: tuple[Blackout, ...], timezone: str) -> tuple[TimeSpans, ...]:
    """Return the times of blackouts. Raises ScheduleError, which names the field."""
    one_off = [(each.start, each.end) for each in blackouts if each.start is not None and each.end is not None]
    spans: list[TimeSpans] = [fixed_spans(one_off)] if one_off else []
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
def _cached_spans(calendar: Calendar, timezone: str, _default: Zone) -> tuple[TimeSpans, ...]:
    """Return the calendar's spans, or none if this release can't read it. `_default` is only part of the cache key."""
    try:
        return calendar_spans(calendar, timezone)
    except ScheduleError as error:
        log.error("can't read a stored calendar, so it excludes nothing: %s", error)
        return ()
