"""The low-level parsing of iCalendar files: their lines and components, durations, and time zone definitions."""

import functools
import re
import struct
import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import date
from io import BytesIO
from math import inf
from typing import Final
from zoneinfo import ZoneInfo

import msgspec

from dkronpy.core.schedule.icalendar import combine_rules, parse_ical_time
from dkronpy.core.schedule.zones import DAY_SECONDS, LAST_SECOND, Zone, get_zone
from dkronpy.core.values.schedule_error import ScheduleError
from dkronpy.core.values.zone_names import load_zone, windows_zone

# ---- ISO 8601 durations.

_DURATION_PATTERN: Final = re.compile(
    r"P(?:(\d{1,6})W)?(?:(\d{1,6})D)?(?:T(?:(\d{1,6})H)?(?:(\d{1,6})M)?(?:(\d{1,9})S)?)?", re.ASCII
)


def parse_iso_duration(text: str) -> int | None:
    """Return the seconds of a duration such as ``P1DT12H``; None if it is invalid."""
    match = _DURATION_PATTERN.fullmatch(text)
    if match is None:
        return None
    weeks, days, hours, minutes, seconds = (int(number or 0) for number in match.groups())
    return (weeks * 7 + days) * DAY_SECONDS + hours * 3600 + minutes * 60 + seconds


# ---- The text of iCalendar files (RFC 5545): components such as VEVENT, with their properties.

MAX_NESTING_DEPTH: Final = 20
_LINE_END_PATTERN: Final = re.compile(r"\r\n?|\n")
_PROPERTY_PATTERN: Final = re.compile(r'([^\s;:"]++)\s*+((?:;(?:"[^"]*+"|[^":])*+)?+):(.*+)', re.DOTALL)
_TIME_PROPERTY_PATTERN: Final = re.compile(
    r"(DTSTART|DTEND|RDATE|EXDATE|RECURRENCE-ID)\s*+((?:;.*)?):([^:]*+)", re.IGNORECASE
)
"""Times contain no colon, so this splits at the last one. Some programs write zone names with unquoted colons."""
_PARAMETER_PATTERN: Final = re.compile(r';\s*+([^\s=;]++)\s*+=\s*+("[^"]*+"|[^;]*+)')
_ESSENTIAL_PROPERTIES: Final = {
    "VCALENDAR": {"VERSION", "PRODID", "X-WR-CALNAME", "X-WR-TIMEZONE"},
    "VEVENT": {"UID", "SUMMARY", "DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE", "RECURRENCE-ID"}
    | {"SEQUENCE", "STATUS", "TRANSP"},
    "VTIMEZONE": {"TZID"},
    "STANDARD": {"DTSTART", "RRULE", "RDATE", "TZOFFSETFROM", "TZOFFSETTO"},
    "DAYLIGHT": {"DTSTART", "RRULE", "RDATE", "TZOFFSETFROM", "TZOFFSETTO"},
}
"""The components and properties that determine the times of events."""
_DEFAULT_LINES: Final = frozenset({"SEQUENCE:0", "STATUS:CONFIRMED", "TRANSP:OPAQUE"})
_ESCAPE_PATTERN: Final = re.compile(r"\\(.)")


class IcalProperty(msgspec.Struct, frozen=True, gc=False):
    """One content line of a file. ``name`` is in upper case."""

    name: str
    parameters: str
    value: str
    text: str
    """The whole line, unfolded."""

    def parameter(self, name: str) -> str:
        """Return a parameter's value without quotes; empty if it is missing."""
        return _find_parameter(self.parameters, name) if self.parameters else ""


@functools.lru_cache(maxsize=16)
def _find_parameter(parameters: str, name: str) -> str:
    """This is cached, because each of a line's values asks for it."""
    values = (value for key, value in _PARAMETER_PATTERN.findall(parameters) if key.upper() == name)
    return next(values, "").strip().strip('"')


class IcalComponent(msgspec.Struct):
    """A block between BEGIN and END. ``line`` is the number of its first line."""

    name: str
    line: int
    properties: dict[str, list[IcalProperty]] = {}
    components: list[IcalComponent] = []

    def get_all(self, name: str) -> Sequence[IcalProperty]:
        return self.properties.get(name, ())

    def value(self, name: str) -> str:
        """Return the value of the first property with this name; empty if it is missing."""
        return properties[0].value if (properties := self.properties.get(name)) else ""


def unescape_text(value: str) -> str:
    r"""Return the text that a value stands for: `\,` is a comma."""
    return _ESCAPE_PATTERN.sub(lambda match: " " if match[1] in "nN" else match[1], value)


def parse_components(text: str) -> IcalComponent:
    """Return a component that contains all others. Lines that are not properties are ignored.

    Raises ScheduleError if an event is not complete."""
    root = IcalComponent("", 1)
    path = [root]
    for number, line in _unfold_lines(text):
        # Testing the first letter avoids trying the pattern for time properties on most lines.
        time_match = _TIME_PROPERTY_PATTERN.fullmatch(line) if line[:1] in "DREdre" else None
        match = time_match or _PROPERTY_PATTERN.fullmatch(line)
        if match is None:
            continue
        name = match[1].upper()
        value = match[3].strip()
        if name == "BEGIN":
            if len(path) > MAX_NESTING_DEPTH:
                raise ScheduleError(
                    f"line {number}: components are nested deeper than {MAX_NESTING_DEPTH}", "icalendar"
                )
            component = IcalComponent(value.upper(), number)
            path[-1].components.append(component)
            path.append(component)
        elif name == "END":
            names = [component.name for component in path]
            if value.upper() in names[1:]:
                begin = len(names) - 1 - names[::-1].index(value.upper())
                _check_complete(path[begin + 1 :])
                del path[begin:]
        else:
            path[-1].properties.setdefault(name, []).append(IcalProperty(name, match[2], value, line))
    _check_complete(path)
    return root


def strip_nonessential(text: str, *, summaries: bool = True) -> str:
    """Return the text without parts that don't affect the times of events, such as descriptions and alarms."""
    root = parse_components(text)
    uids = Counter(event.value("UID") for event in _find_events(root))
    for event in _find_events(root):
        unneeded = [] if summaries else ["SUMMARY"]
        if uids[event.value("UID")] == 1 and not (event.get_all("RECURRENCE-ID") or event.get_all("EXDATE")):
            unneeded += "UID", "SEQUENCE"  # No other event refers to it.
        if _lasts_one_day(event):
            unneeded.append("DTEND")
        for name in unneeded:
            event.properties.pop(name, None)
    return "".join(f"{line}\n" for part in root.components for line in _essential_lines(part))


def _find_events(component: IcalComponent) -> Iterator[IcalComponent]:
    for part in component.components:
        yield from (part,) if part.name == "VEVENT" else _find_events(part)


def _lasts_one_day(event: IcalComponent) -> bool:
    """Whether an event ends when it would without its DTEND."""
    try:
        start, end = (date.fromisoformat(event.value(name)) for name in ("DTSTART", "DTEND"))
    except ValueError:
        return False
    return (end - start).days == 1 and not event.get_all("DURATION")


def _essential_lines(component: IcalComponent) -> Iterator[str]:
    names = _ESSENTIAL_PROPERTIES.get(component.name, ())
    if names:
        yield f"BEGIN:{component.name}"
    for name, lines in component.properties.items():
        if name in names:
            yield from (line.text for line in lines if len(lines) > 1 or line.text.upper() not in _DEFAULT_LINES)
    if component.name != "VEVENT":
        for part in component.components:
            yield from _essential_lines(part)
    if names:
        yield f"END:{component.name}"


def _check_complete(unclosed: list[IcalComponent]) -> None:
    for component in unclosed:
        if component.name == "VEVENT":
            raise ScheduleError(f"the BEGIN:VEVENT in line {component.line} has no END:VEVENT: add it", "icalendar")


def _unfold_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield each line with its number. A line that begins with white space continues the one before."""
    pieces: list[str] = []
    first = 1
    for number, line in enumerate(_LINE_END_PATTERN.split(textwrap.dedent(text.removeprefix("\ufeff"))), 1):
        if line[:1] in (" ", "\t") and pieces:
            pieces.append(line[1:])
        elif line.strip():
            if pieces:
                yield first, "".join(pieces).strip()
            pieces = [line]
            first = number
    if pieces:
        yield first, "".join(pieces).strip()


class ReadingBudget:
    """How many more steps the reading of a file may take. A step, such as parsing a time, takes some microseconds."""

    def __init__(self, steps: float = inf) -> None:
        self._steps = steps

    def spend(self, steps: int = 1) -> None:
        self._steps -= steps
        if self._steps < 0:
            fix = "remove old or recurring events and time zones, or split it into several calendars"
            raise ScheduleError(f"the file takes too long to read: {fix}", "icalendar")


# ---- The time zones of an iCalendar file. It can define its own ones, under any name (VTIMEZONE).

MAX_OFFSET_CHANGES: Final = 2000
"""The limit for one zone. Two changes a year from 1970 to 2262 would be 586."""
_ZONE_LOOKUP_STEPS: Final = 100
"""The look-up of a name searches the disk, which is slowest if there is no such zone."""
_OFFSET_PATTERN: Final = re.compile(r"([+-]?)([01]\d|2[0-3])([0-5]\d)([0-5]\d)?", re.ASCII)


class IcalZoneResolver:
    """Finds the zones that a file names.

    Names such as ``Europe/Berlin`` mean the zone of the IANA database, also behind a prefix such as
    ``/mozilla.org/20050126_1/``. Any other name means what the file defines, else what it means in Windows."""

    def __init__(self, definitions: Iterator[IcalComponent], budget: ReadingBudget) -> None:
        self._definitions: Final = {unescape_text(part.value("TZID")): part for part in definitions}
        self._budget: Final = budget
        self._cache: Final[dict[str, Zone | ScheduleError | None]] = {}

    def find(self, name: str) -> Zone | None:
        """Return the zone; None if it is neither known nor defined. Raises ScheduleError for an invalid definition."""
        if name not in self._cache:
            try:
                self._cache[name] = self._find(unescape_text(name.strip()))
            except ScheduleError as error:
                self._cache[name] = error
        if isinstance(found := self._cache[name], ScheduleError):
            raise found.with_traceback(None)
        return found

    def _find(self, name: str) -> Zone | None:
        self._budget.spend(_ZONE_LOOKUP_STEPS)
        path = name.split("/")
        for city in ("/".join(path[-3:]), "/".join(path[-2:])) if len(path) > 1 else ():
            if load_zone(city):
                return get_zone(city)
        if name in self._definitions:
            return _parse_vtimezone(name, self._definitions[name], self._budget)
        known = windows_zone(name) or name
        return get_zone(known) if load_zone(known) else None


def _parse_vtimezone(name: str, definition: IcalComponent, budget: ReadingBudget) -> Zone:
    changes: dict[int, int] = {}
    old_offsets: dict[int, int] = {}
    for part in definition.components:
        if part.name in ("STANDARD", "DAYLIGHT"):
            old, new = (_parse_offset(name, part, key) for key in ("TZOFFSETFROM", "TZOFFSETTO"))
            for start in _transition_times(part, old):
                budget.spend()
                changes[start - old] = new
                old_offsets[start - old] = old
                if len(changes) > MAX_OFFSET_CHANGES:
                    raise ScheduleError(f"the VTIMEZONE {name[:64]!r} changes its offset too often")
    if not changes:
        raise ScheduleError(f"the VTIMEZONE {name[:64]!r} has no STANDARD part: export the calendar again")
    times = sorted(changes)
    return _build_zone(name, old_offsets[times[0]], [(time, changes[time]) for time in times])


def _transition_times(part: IcalComponent, offset: int) -> Iterator[int]:
    """Yield the times at which a STANDARD or DAYLIGHT part begins, in seconds on the previous local clock."""
    start = parse_ical_time("DTSTART", part.value("DTSTART"), any_year=True).local
    yield start
    for line in part.get_all("RDATE"):
        for text in line.value.split(","):
            yield parse_ical_time("RDATE", text, any_year=True).local
    if rules := [line.value for line in part.get_all("RRULE")]:
        rule = combine_rules(rules, start, _build_zone("", offset, []))
        # The last change before 1970 determines the offset at that time.
        time = rule.next_local(max(start, -400 * DAY_SECONDS))
        while time < LAST_SECOND:
            yield time
            time = rule.next_local(time + 1)


def _parse_offset(name: str, part: IcalComponent, key: str) -> int:
    match = _OFFSET_PATTERN.fullmatch(part.value(key))
    if match is None:
        raise ScheduleError(f"the VTIMEZONE {name[:64]!r} has no valid {key}: write one such as +0100")
    seconds = int(match[2]) * 3600 + int(match[3]) * 60 + int(match[4] or 0)
    return -seconds if match[1] == "-" else seconds


def _build_zone(name: str, offset: int, changes: list[tuple[int, int]]) -> Zone:
    """Return a zone that has an offset until the first of its changes: (second since the epoch, new offset)."""
    offsets = list(dict.fromkeys((offset, *(new for _, new in changes))))
    if len(offsets) > 255:
        raise ScheduleError(f"the VTIMEZONE {name[:64]!r} has too many offsets")
    # ZoneInfo only reads TZif files (RFC 8536). This builds one of version 2, with an empty version 1 block and footer.
    empty = struct.pack(">4sc15x6l", b"TZif", b"2", 0, 0, 0, 0, 0, 0)
    head = struct.pack(">4sc15x6l", b"TZif", b"2", 0, 0, 0, len(changes), len(offsets), 1)
    times = struct.pack(f">{len(changes)}q", *(time for time, _ in changes))
    kinds = bytes(offsets.index(new) for _, new in changes)
    types = b"".join(struct.pack(">lbB", each, 0, 0) for each in offsets)
    return Zone(name, ZoneInfo.from_file(BytesIO(empty + head + times + kinds + types + b"\0\n\n"), name))
