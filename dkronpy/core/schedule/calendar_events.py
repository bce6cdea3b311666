"""Parse the events of an iCalendar file (RFC 5545) into spans of time."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from operator import itemgetter
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.schedule.errors import ScheduleError
from dkronpy.core.schedule.ical_text import (
    Component,
    FileZones,
    Property,
    duration_seconds,
    parse_components,
    unescaped,
)
from dkronpy.core.schedule.icalendar import Moment, combined_rule, parse_moment, with_dates
from dkronpy.core.schedule.recurrence import MAX_LEAPS, Rule, ShiftedRule
from dkronpy.core.schedule.spans import FixedSpans, RecurringSpans, Spans, fixed_spans
from dkronpy.core.schedule.zones import DAY, LAST_SECOND, Zone
from dkronpy.core.values.units import SECOND

MAX_RECURRING: Final = 500
"""The most recurring events. Each of them is checked for every fire, while all others are checked at once."""


class CalendarEvent(msgspec.Struct, frozen=True):
    """An event and the times that it covers."""

    summary: str
    spans: tuple[FixedSpans | RecurringSpans, ...]


class Events(msgspec.Struct, frozen=True):
    """The events of a file that cover any time, and the number of all-day events that are ignored as free time."""

    covering: tuple[CalendarEvent, ...]
    free_days: int

    def spans(self) -> list[Spans]:
        """Return what all events cover, in as few parts as possible."""
        spans = [span for event in self.covering for span in event.spans]
        fixed = fixed_spans(pair for span in spans if isinstance(span, FixedSpans) for pair in span.ranges)
        return [fixed, *(span for span in spans if isinstance(span, RecurringSpans))]


def parse_events(text: str, zone: Zone, *, explicit: bool = True) -> Events:
    """Return the events of a file. ``zone`` is for days, and for times without a time zone; if it is not ``explicit``,
    the zone that the file names for such times comes first.

    Cancelled events cover nothing, nor does free time (events marked transparent). Only if the file would then cover
    nothing at all, its free days count: files of public holidays consist of them. Raises ScheduleError with the number
    of the event."""
    root = parse_components(text)
    parents = list(_parents(root))
    zones = FileZones(part for parent in parents for part in parent.components if part.name == "VTIMEZONE")
    events = [(parent, part) for parent in parents for part in parent.components if part.name == "VEVENT"]
    entries = [
        _Entry(number, part, zones, zone, "" if explicit else parent.value("X-WR-TIMEZONE"))
        for number, (parent, part) in enumerate(events, 1)
    ]
    if not entries:
        raise ScheduleError("there are no events: add BEGIN:VEVENT … END:VEVENT", "icalendar")
    entries = _latest(entries)
    changes: defaultdict[str, list[_Entry]] = defaultdict(list)
    for entry in entries:
        if entry.replaces:
            changes[entry.uid].append(entry)
    held = [entry for entry in entries if not entry.cancelled]
    free_days = [entry for entry in held if entry.free and entry.whole_days]
    covering = _covering((entry for entry in held if not entry.free), changes)
    return Events(covering, len(free_days)) if covering else Events(_covering(free_days, changes), 0)


def _parents(component: Component) -> Iterator[Component]:
    """Yield all components that can contain events: not those in events."""
    yield component
    for part in component.components:
        if part.name != "VEVENT":
            yield from _parents(part)


def _latest(entries: list[_Entry]) -> list[_Entry]:
    """Leave out events that a later revision replaces."""
    newest: defaultdict[tuple[str, str], int] = defaultdict(int)
    for entry in entries:
        # An event that excludes a date also replaces earlier changes to that occurrence.
        texts = [text for line in entry.part.all("EXDATE") for text in line.value.split(",")]
        for text in (entry.replaces, *texts):
            newest[entry.uid, text] = max(newest[entry.uid, text], entry.revision)
    return [entry for entry in entries if not entry.uid or entry.revision == newest[entry.uid, entry.replaces]]


def _covering(entries: Iterable[_Entry], changes: Mapping[str, list[_Entry]]) -> tuple[CalendarEvent, ...]:
    """Return the events that cover any time. ``changes`` has the entries that replace some occurrences, by their
    event."""
    events: list[CalendarEvent] = []
    recurring = 0
    for entry in entries:
        try:
            spans = entry.spans(changes.get(entry.uid, []))
        except ScheduleError as error:
            place = f"line {entry.part.line}" + (f", {entry.summary[:60]!r}" if entry.summary else "")
            raise ScheduleError(f"event {entry.number}: {error} ({place})", "icalendar") from error
        recurring += any(isinstance(span, RecurringSpans) for span in spans)
        if recurring > MAX_RECURRING:
            raise ScheduleError(f"more than {MAX_RECURRING} recurring events: remove some", "icalendar")
        if spans:
            events.append(CalendarEvent(entry.summary, spans))
    return tuple(events)


class _Entry:
    """A VEVENT: an event, or what replaces one of its occurrences. The UID says which entries belong together."""

    def __init__(self, number: int, part: Component, zones: FileZones, zone: Zone, floating: str) -> None:
        self.number: Final = number
        self.part: Final = part
        self.summary: Final = unescaped(part.value("SUMMARY"))
        self.uid: Final = part.value("UID")
        self.replaces: Final = part.value("RECURRENCE-ID") if self.uid else ""
        self.continues: Final = any(line.parameter("RANGE") for line in part.all("RECURRENCE-ID"))
        """Whether it also replaces all later occurrences."""
        revision = part.value("SEQUENCE")
        self.revision: Final = int(revision) if re.fullmatch(r"\d{1,9}", revision, re.ASCII) else 0
        self.cancelled: Final = part.value("STATUS").upper() == "CANCELLED"
        self.free: Final = part.value("TRANSP").upper() == "TRANSPARENT"
        self.whole_days: Final = part.value("DTSTART").upper()[8:] in ("", "T000000", "T000000Z")
        self._zones: Final = zones
        self._zone: Final = zone
        self._floating: Final = floating
        """The zone of times without one. Empty: the zone of days."""

    def spans(self, changes: Iterable[_Entry]) -> tuple[FixedSpans | RecurringSpans, ...]:
        """Return what the event covers, without the occurrences that ``changes`` replace."""
        start, length = self.start(), self.length()
        clock = start.where or self._zone
        replaced = [
            (_occurrence(moment, start, clock), change)
            for change in changes
            if not self.replaces
            for moment in change._moments("RECURRENCE-ID")
        ]
        removed = [_occurrence(moment, start, clock) for moment in self._moments("EXDATE")]
        rule = with_dates(self._rule(start, clock), (), [*removed, *(moment for moment, _ in replaced)])
        dates = [(start.on(clock), length), *((moment.on(clock), own or length) for moment, own in self._dates(clock))]
        series: list[tuple[Rule, _Length]] = []
        later = [(moment.on(clock), change) for moment, change in replaced if change.continues]
        for since, change in sorted(later, key=itemgetter(0), reverse=True):
            if change._rules() or change.part.all("RDATE"):  # it has its own dates
                dates = [(local, held) for local, held in dates if local < since]
            elif not change.cancelled:
                shift = change.start().on(clock) - since
                series.append((ShiftedRule(**msgspec.structs.asdict(rule), since=since, shift=shift), change.length()))
            ended = tuple(msgspec.structs.replace(each, until=min(each.until, since - 1)) for each in rule.rules)
            rule = msgspec.structs.replace(rule, rules=ended)
        series.append((rule, length))
        single = fixed_spans(
            (begin * SECOND, end * SECOND)
            for local, held in dates
            if local not in rule.removed and local // DAY not in rule.removed_days
            if (begin := clock.to_utc(local)) < (end := held.end(local, clock))
        )
        recurring = [
            RecurringSpans(each, held.seconds * SECOND, held.by_clock)
            for each, held in series
            if each.rules and held.seconds
        ]
        return (*((single,) if single.ranges else ()), *recurring)

    def start(self) -> Moment:
        """Return when the event begins for the first time."""
        start = next(self._moments("DTSTART"), None)
        if start is None:
            raise ScheduleError("DTSTART is missing: write one such as DTSTART;VALUE=DATE:20261224")
        return start

    def length(self) -> _Length:
        """Return how long each occurrence lasts."""
        start = self.start()
        duration = self.part.value("DURATION")
        if (end := next(self._moments("DTEND"), None)) is not None:
            length = _between("DTEND", start, end, start.where or self._zone)
        else:
            length = _duration("DURATION", duration) if duration else _Length(0, False)
        return length if length.seconds or not start.whole_day else _Length(DAY, True)

    def _rule(self, start: Moment, clock: Zone) -> Rule:
        """Return when the event recurs by its rules."""
        rules = self._rules()
        rule = combined_rule(rules, start.local, clock)
        if rules and rule.next_local(start.local) >= LAST_SECOND <= max(each.until for each in rule.rules):
            raise ScheduleError(f"RRULE: nothing matches within {MAX_LEAPS:,} steps of {rules[0][:80]!r}")
        return rule

    def _rules(self) -> list[str]:
        """Return the event's rules. An entry that replaces a single occurrence has none."""
        lines = self.part.all("RRULE") if self.continues or not self.replaces else []
        # Some programs write empty rules, or escape the commas.
        return [re.sub(r"[\\\s]", "", line.value) for line in lines if line.value]

    def _moments(self, name: str) -> Iterator[Moment]:
        """Yield the times of a property."""
        for line in self.part.all(name):
            for text in filter(None, line.value.split(",")):
                yield self._moment(line, text)

    def _moment(self, line: Property, text: str) -> Moment:
        """Parse a time. Without a time zone it belongs to that of DTSTART."""
        moment = parse_moment(line.name, text.strip(), any_year=True)
        name = line.parameter("TZID")
        if line.name == "DTSTART" and not moment.whole_day:
            name = name or self._floating
        if moment.where is not None or not name:
            return moment
        try:
            return msgspec.structs.replace(moment, where=self._zones.find(name))
        except ScheduleError:
            # Days have no time zone in the standard, and midnight stands for a day here.
            if moment.whole_day or (line.name in ("RECURRENCE-ID", "EXDATE") and moment.local % DAY == 0):
                return moment
            raise

    def _dates(self, clock: Zone) -> Iterator[tuple[Moment, _Length | None]]:
        """Yield the additional dates, and how long the event lasts then if that differs."""
        for line in self.part.all("RDATE"):
            for text in filter(None, line.value.split(",")):
                begin, period, end = text.partition("/")
                moment = self._moment(line, begin)
                if not period:
                    yield moment, None
                elif end[:1] in "Pp+-":
                    yield moment, _duration(line.name, end)
                else:
                    yield moment, _between(line.name, moment, self._moment(line, end), clock)


class _Length(NamedTuple):
    """How long an event lasts. ``by_clock`` means on the local clock, where a day can have 23 or 25 hours."""

    seconds: int
    by_clock: bool

    def end(self, local: int, clock: Zone) -> int:
        """Return the second (since the epoch) at which an occurrence ends that begins at ``local``."""
        if self.by_clock:
            return clock.to_utc(min(local + self.seconds, LAST_SECOND))
        return clock.to_utc(local) + self.seconds


def _between(name: str, start: Moment, end: Moment, clock: Zone) -> _Length:
    if by_clock := start.whole_day or end.whole_day or start.local < DAY:
        seconds = end.local - start.local
    else:
        seconds = (end.where or clock).to_utc(end.local) - (start.where or clock).to_utc(start.local)
    if seconds < 0:
        raise ScheduleError(f"{name} is before {'its start' if name == 'RDATE' else 'DTSTART'}: correct one of them")
    return _Length(seconds, by_clock)


def _duration(name: str, text: str) -> _Length:
    seconds = duration_seconds(text.upper().removeprefix("+"))
    if seconds is None:
        raise ScheduleError(f"{name} {text[:40]!r} is invalid: write one such as P1D or PT2H30M")
    return _Length(min(seconds, LAST_SECOND), "T" not in text.upper())


def _occurrence(moment: Moment, start: Moment, clock: Zone) -> Moment:
    """Return which occurrence of an event a time means. For events of whole days some programs write midnight, in a
    zone of their own."""
    if not start.whole_day or moment.whole_day:
        return moment
    local = moment.on(clock) if moment.local % DAY else moment.local
    return Moment(local // DAY * DAY, None, True)
