"""Finds the fires that calendars and blackouts exclude. An excluded fire is recorded as skipped."""

import functools
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from math import inf
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.calendar import Blackout, Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import Pause
from dkronpy.core.model.runs.execution import Reason, ReasonDetails
from dkronpy.core.model.runs.explanation import describe_exclusion
from dkronpy.core.planner.batch import Decision
from dkronpy.core.planner.timing.early_fires import contains_fire
from dkronpy.core.planner.timing.fires import next_fire, split_span, too_late_reason, with_own_zone
from dkronpy.core.schedule import Schedule, ScheduleError, env_at, parse
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.schedule.calendar_events import CalendarEvents, parse_events
from dkronpy.core.schedule.spans import RecurringSpans, SpanUnion, TimeSpans, fixed_spans, parse_days, public_holidays
from dkronpy.core.schedule.zones import Zone, default_zone, get_zone, zone_or_default
from dkronpy.core.values.units import DAY, TimeNs

log = logging.getLogger(__name__)


MAX_SEARCH_STEPS: Final = 15_000
"""The budget of a search for fires that are not excluded, after which it gives up. Asking one rule is one step."""
_STEPS_PER_TRIED_FIRE: Final = 10
_STEPS_PER_FOUND_FIRE: Final = 1000
"""Each fire that a search finds restores this much of its budget."""


@dataclass(frozen=True, slots=True)
class Exclusion:
    """The calendar that excludes a fire, or "" for a blackout of the job. It excludes all fires before `until`."""

    calendar: str
    until: TimeNs

    @property
    def description(self) -> str:
        return describe_exclusion(self.calendar)

    @property
    def obstacle(self) -> ReasonDetails:
        return ReasonDetails(calendar=self.calendar, blackout=not self.calendar)


@dataclass(frozen=True)
class Exclusions:
    """All revisions of the calendars, and what they exclude. Immutable."""

    records: Mapping[str, CalendarRecord] = field(default_factory=dict)

    @functools.cached_property
    def _global_calendars(self) -> tuple[str, ...]:
        """The calendars that apply, or once applied, to every job."""
        calendars = ((name, each.calendar) for name, record in self.records.items() for each in record.revisions)
        return tuple(sorted({name for name, calendar in calendars if calendar is not None and calendar.all_jobs}))

    def with_records(self, changed: Mapping[str, CalendarRecord | None]) -> Exclusions:
        """Return these calendars with some added or replaced. A calendar whose record is None is removed."""
        return Exclusions({name: record for name, record in {**self.records, **changed}.items() if record is not None})

    def named_by(self, job: Job) -> Exclusions:
        """Return only the calendars that the job names."""
        return Exclusions({name: self.records[name] for name in job.calendars if name in self.records})

    def calendar_names(self, job: Job) -> tuple[str, ...]:
        """Return the calendars that the job names, and those that apply or once applied to every job."""
        return (*job.calendars, *(name for name in self._global_calendars if name not in job.calendars))

    def find(self, job: Job, fire: TimeNs) -> Exclusion | None:
        """Return what excludes a fire of the job at this time, if anything."""
        if not (job.calendars or job.blackouts or self._global_calendars):
            return None
        return self._find(job, fire, remember=True)[0]

    def find_for_past(self, job: Job, fire: TimeNs) -> Exclusion | None:
        """Like `find`, for a run that makes up for a past fire. It follows the calendars as they are now."""
        records: dict[str, CalendarRecord] = {}
        for name in self.calendar_names(job):
            if (record := self.records.get(name)) is not None and record.calendar is not None:
                calendar = _with_earlier_holidays(record.calendar, get_zone("UTC").at(fire).year)
                records[name] = CalendarRecord((CalendarRevision(-1, calendar=calendar),))
        return Exclusions(records).find(with_own_zone(job, fire), fire)

    def _find(self, job: Job, fire: TimeNs, *, remember: bool) -> tuple[Exclusion | None, int]:
        """Return the result of `find`, and the steps that it took."""
        steps = 0
        for calendar, spans, end in self._applicable_spans(job, fire):
            until, cost = spans.look_up(fire, remember=remember)
            steps += cost
            if until is not None:
                return Exclusion(calendar, until if end is None else min(until, end)), steps
        return None, steps

    def next_change(self, job: Job, after: TimeNs) -> TimeNs | None:
        """Return a time after `after` before which no new exclusion of the job begins; None if none ever does."""
        if not (job.calendars or job.blackouts or self._global_calendars):
            return None
        times: list[TimeNs] = []
        for _, spans, end in self._applicable_spans(job, after):
            times += [change for span in spans.parts if (change := span.next_change(after)) is not None]
            if end is not None and end > after:
                times.append(end)
        return min(times, default=None)

    def unobstructed_until(self, job: Job, fire: TimeNs, pause: Pause | None) -> TimeNs:
        """Return a time up to which no pause and no exclusion begins after this fire."""
        change = self.next_change(job, fire)
        return min(last_time_before_pause(pause, fire), END_OF_SCHEDULES_NS if change is None else change - 1)

    def next_fire(
        self, job: Job, schedule: Schedule, after: TimeNs, early: Sequence[TimeNs] = (), until: float = inf
    ) -> TimeNs | None:
        """Return the job's first fire in (after, until] that is not excluded and has not run `early`, if any is
        found."""
        return next(self._search(job, schedule, after, early, until), None)

    def next_fires(
        self, job: Job, schedule: Schedule, after: TimeNs, count: int, early: Sequence[TimeNs] = ()
    ) -> list[TimeNs]:
        """Return up to `count` fires of the job after `after`, as `next_fire` finds them."""
        return list(islice(self._search(job, schedule, after, early, inf), count))

    def _search(
        self, job: Job, schedule: Schedule, after: TimeNs, early: Sequence[TimeNs], until: float
    ) -> Iterator[TimeNs]:
        budget = MAX_SEARCH_STEPS
        while budget > 0 and (fire := next_fire(job, schedule, after)) is not None and fire <= until:
            # Each new season of a time zone has to be looked up, so far fires cost more.
            days = min((fire - after) // DAY, 366)
            after = fire
            if contains_fire(early, fire):
                continue
            excluded, steps = self._find(job, fire, remember=False)
            budget -= _STEPS_PER_TRIED_FIRE + schedule.size + days + steps
            if excluded is None:
                yield fire
                budget = min(budget + _STEPS_PER_FOUND_FIRE, MAX_SEARCH_STEPS)
            else:
                after = max(excluded.until - 1, fire)

    def decide(self, job: Job, schedule: Schedule, fire: TimeNs, now: TimeNs, pause: Pause | None) -> Decision:
        """Decide whether a fire may run at `now`, or is paused, excluded or too late."""
        if pause is not None and pause.covers(fire):
            return Decision(job, fire, reason=Reason.PAUSED)
        if (excluded := self.find(job, fire)) is not None:
            return Decision(job, fire, reason=Reason.EXCLUDED, obstacle=excluded.obstacle)
        reason = too_late_reason(
            job, schedule, fire, now, lambda: self.next_fire(job, schedule, fire + split_span(job), until=now)
        )
        return Decision(job, fire, reason=reason, env=env_at(schedule, fire) if reason is None else {})

    def _applicable_spans(self, job: Job, time: TimeNs) -> Iterable[tuple[str, SpanUnion, TimeNs | None]]:
        """Yield everything that may exclude the job's fires at this time, as (calendar name, its spans, the end of its
        revision). The job's blackouts count as a calendar without a name."""
        if job.blackouts:
            yield "", cached_blackout_spans(job.blackouts, job.timezone), None
        for name in self.calendar_names(job):
            record = self.records.get(name)
            if record is None:
                continue
            end: TimeNs | None = None
            spans = SpanUnion()
            for revision in reversed(record.revisions):
                if revision.since < time:
                    calendar = revision.calendar
                    if calendar is not None and (calendar.all_jobs or name in job.calendars):
                        spans = cached_calendar_spans(calendar, job.timezone)
                    break
                end = revision.since + 1  # The previous revision still applies at this one's time.
            yield name, spans, end


@functools.lru_cache(maxsize=64)
def _with_earlier_holidays(calendar: Calendar, year: int) -> Calendar:
    """Add the public holidays around `year`, if the calendar was saved too late to have them."""
    if not calendar.holiday_days or (first_year := int(calendar.holiday_days[0][:4])) < year:
        return calendar
    try:
        earlier = public_holidays(calendar.holidays, range(year - 1, min(year + 2, first_year)))
    except ScheduleError as error:
        log.error("can't compute the holidays of %s for a stored calendar: %s", year, error)
        return calendar
    return replace(calendar, holiday_days=(*sorted(earlier), *calendar.holiday_days))


def last_time_before_pause(pause: Pause | None, fire: TimeNs) -> TimeNs:
    """Return the time up to which no pause begins after this fire."""
    pauses = () if pause is None else (*pause.earlier, pause)
    return min((each.since for each in pauses if each.since >= fire), default=END_OF_SCHEDULES_NS)


def calendar_spans(calendar: Calendar, timezone: str) -> tuple[TimeSpans, ...]:
    """Return the times that a calendar excludes. `timezone` is the job's. Raises ScheduleError with the field."""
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
    return zone_or_default(calendar.timezone or timezone)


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


def cached_calendar_spans(calendar: Calendar, timezone: str) -> SpanUnion:
    """Return the spans of a stored calendar, or none if this release can't read it. `timezone` is the job's."""
    return _calendar_cache(calendar_spans, calendar, "" if calendar.timezone else timezone, default_zone())


def cached_blackout_spans(blackouts: tuple[Blackout, ...], timezone: str) -> SpanUnion:
    """Return the spans of stored blackouts, or none if this release can't read them."""
    return _blackout_cache(blackout_spans, blackouts, timezone, default_zone())


def _read_stored[Stored](
    read: Callable[[Stored, str], tuple[TimeSpans, ...]], stored: Stored, timezone: str, _default: Zone
) -> SpanUnion:
    """Return what `read` does, or no spans if it fails. `_default` is only part of the caches' keys."""
    try:
        return SpanUnion(read(stored, timezone))
    except ScheduleError as error:
        log.error("can't read a stored calendar or blackout, so it excludes nothing: %s", error)
        return SpanUnion()


# The caches are separate, so that the blackouts of many jobs don't push out a calendar that is slow to compile.
_calendar_cache: Final = functools.lru_cache(maxsize=1024)(_read_stored)
_blackout_cache: Final = functools.lru_cache(maxsize=4096)(_read_stored)
