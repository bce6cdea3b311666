"""Validates and summarizes calendars for the API. A calendar is a named set of times at which jobs do not run."""

import functools
from collections.abc import Iterable, Iterator
from datetime import UTC, date, datetime, timedelta
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.calendar import Calendar
from dkronpy.core.planner.timing.exclusions import calendar_events, calendar_spans, calendar_zone
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.ical_text import strip_nonessential
from dkronpy.core.schedule.spans import TimeSpans, find_ended_regions, lookup_cost, public_holidays
from dkronpy.core.values.differences import json_size
from dkronpy.core.values.units import DAY, SECOND, TimeNs

# ---- Prepares calendars that users write for storage, and reports what their events exclude.

HOLIDAY_YEARS_AHEAD: Final = 20
"""For how many years ahead public holidays are computed when a calendar is written."""
HOLIDAY_NOTICE_DAYS: Final = 60
MAX_STORED_ICALENDAR_BYTES: Final = 95_000
"""This leaves room in a calendar's record for its previous revision."""
MAX_CALENDAR_BYTES: Final = 190_000
MAX_SHOWN_EVENTS: Final = 3


def prepare_calendar(calendar: Calendar, now: TimeNs) -> Calendar:
    """Return the calendar as servers store it: with the dates of its public holidays, starting with the year before
    `now`. A long iCalendar text keeps only what says when its events are.

    Raises ScheduleError if any part of the calendar is invalid."""
    year = datetime.fromtimestamp(now // SECOND, UTC).year
    if calendar.holidays and (problem := _describe_ended_regions(calendar.holidays, year)):
        raise ScheduleError(problem, "holidays")
    days = public_holidays(calendar.holidays, range(year - 1, year + HOLIDAY_YEARS_AHEAD)) if calendar.holidays else {}
    calendar = replace(calendar, holiday_days=tuple(sorted(days)))
    calendar_spans(calendar, "")  # Only called to validate the calendar.
    for summaries in (True, False):
        if json_size(calendar.icalendar) > MAX_STORED_ICALENDAR_BYTES:
            calendar = replace(calendar, icalendar=strip_nonessential(calendar.icalendar, summaries=summaries))
    if (size := json_size(calendar.icalendar)) > MAX_STORED_ICALENDAR_BYTES:
        sizes = f"take {size // 1000} kB, but at most {MAX_STORED_ICALENDAR_BYTES // 1000} kB are stored"
        fix = "remove old events, or split the file into several calendars"
        raise ScheduleError(f"the times of the events {sizes}: {fix}", "icalendar")
    if json_size(calendar) > MAX_CALENDAR_BYTES:
        raise ScheduleError(f"the calendar is larger than {MAX_CALENDAR_BYTES // 1000} kB: split it into several", "")
    return calendar


@functools.lru_cache(maxsize=1024)
def describe_missing_holidays(calendar: Calendar, today: date) -> str:
    """Return which holidays of the next months a stored calendar doesn't exclude, and the fix, or else "". Its dates
    run out, and governments announce further ones, which come with a newer package `holidays`."""
    last = today + timedelta(HOLIDAY_NOTICE_DAYS)
    try:
        if problem := _describe_ended_regions(calendar.holidays, last.year):
            return problem
        known = public_holidays(calendar.holidays, range(today.year, last.year + 1))
    except ScheduleError as error:
        return str(error)
    missing = [day for day in known.keys() - calendar.holiday_days if str(today) <= day <= str(last)]
    return f"it was saved before the holiday on {min(missing)} was known: save it again" if missing else ""


def _describe_ended_regions(regions: tuple[str, ...], year: int) -> str:
    if not (ended := ", ".join(find_ended_regions(regions, year))):
        return ""
    fix = f"upgrade the package holidays and save the calendar again, or replace {ended} by its dates in days"
    return f"the holidays of {ended} are not known for {year}: {fix}"


def summarize_events(calendar: Calendar, now: TimeNs) -> tuple[dict[str, Any], list[str]]:
    """Return the number of events in a calendar and those that begin next after `now`, as JSON values. Also return
    warnings if the events exclude less than the user may expect."""
    zone = calendar_zone(calendar, "")
    events = calendar_events(calendar, "")
    upcoming: list[tuple[TimeNs, TimeNs, str]] = []
    running = False
    for event in events.active:
        running = running or any(span.covered_until(now) is not None for span in event.spans)
        if starts := [start for span in event.spans if (start := span.next_change(now)) is not None]:
            start = min(starts)
            upcoming.append((start, max(span.covered_until(start) or start for span in event.spans), event.summary))
    warnings: list[str] = []
    if not events.active:
        warnings.append("no event excludes anything: each one is cancelled, marked as free time, or has no duration")
    elif not upcoming and not running:
        warnings.append("all events have ended, so they exclude nothing: load a newer file")
    if events.free_days:
        warnings.append(
            f"all-day events marked as free time (TRANSP:TRANSPARENT) exclude nothing, because there are others: "
            f"{events.free_days} of them. To exclude them, remove the mark or load them as a separate calendar"
        )
    shown = [
        {"start": zone.at(start).isoformat(), "end": zone.at(end).isoformat(), "summary": summary}
        for start, end, summary in sorted(upcoming)[:MAX_SHOWN_EVENTS]
    ]
    return {"count": len(events.active), "next": shown}, warnings


# ---- Lists the times that a calendar excludes, with the names of their holidays and events.

LISTING_HORIZON_NS: Final = 366 * DAY
MAX_SEARCHED_SPANS: Final = 10_000
MAX_SEARCH_STEPS: Final = 500_000
"""A calendar with many rules is searched less far, because each time is looked up in all of them."""


class ExcludedPeriod(msgspec.Struct, frozen=True, gc=False):
    """An uninterrupted period, in the calendar's time zone. `summary` names its holidays and events."""

    start: str
    end: str
    summary: str


def list_excluded_periods(calendar: Calendar, now: TimeNs, count: int) -> tuple[str, list[ExcludedPeriod]]:
    """Return the calendar's time zone, and the first `count` periods of the coming year that it excludes. A period that
    has already begun is shown from today on.

    A calendar without a time zone is shown in the cluster's. Raises ScheduleError if it can't be read."""
    zone = calendar_zone(calendar, "")
    today = zone.at(now).replace(hour=0, minute=0, second=0, microsecond=0)
    begin = round(today.timestamp()) * SECOND
    holidays = public_holidays(calendar.holidays, range(today.year, today.year + 2)) if calendar.holidays else {}
    events = calendar_events(calendar, "").active if calendar.icalendar else ()
    excluded: list[ExcludedPeriod] = []
    for start, end in _merge_spans(calendar_spans(calendar, ""), begin, now + LISTING_HORIZON_NS):
        if len(excluded) == count:
            break
        if end > now:
            first, last = (zone.at(time).date() for time in (start, end - 1))
            days = (first + timedelta(offset) for offset in range((last - first).days + 1))
            names = [name for day in days if (name := holidays.get(day.isoformat()))]
            names += [event.summary for event in events if event.summary and _overlaps(event.spans, start, end)]
            summary = ", ".join(dict.fromkeys(names))
            excluded.append(ExcludedPeriod(zone.at(start).isoformat(), zone.at(end).isoformat(), summary))
    return zone.name, excluded


def _merge_spans(spans: tuple[TimeSpans, ...], after: TimeNs, before: TimeNs) -> Iterator[tuple[TimeNs, TimeNs]]:
    """Yield the (start, end) of each period that any of the spans covers and that begins in [after, before)."""
    time = after
    start = after
    for _ in range(min(MAX_SEARCHED_SPANS, MAX_SEARCH_STEPS // sum(map(lookup_cost, spans)))):
        if time >= before:
            break
        ends = [end for span in spans if (end := span.covered_until(time)) is not None]
        if ends:
            time = max(ends)
            continue
        if time > start:
            yield start, time
        changes = [change for span in spans if (change := span.next_change(time)) is not None]
        if not changes:
            return
        time = start = min(changes)
    if time > start:
        yield start, time


def _overlaps(spans: Iterable[TimeSpans], start: TimeNs, end: TimeNs) -> bool:
    """Return whether any of the spans covers a part of [start, end)."""
    return any(span.covered_until(start) is not None or (span.next_change(start) or end) < end for span in spans)
