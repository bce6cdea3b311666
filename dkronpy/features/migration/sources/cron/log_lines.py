"""Reads what Debian's cron, cronie and BusyBox's crond write to syslog or the journal."""

from __future__ import annotations

import calendar
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import date
from enum import Enum, auto
from typing import Final, NamedTuple

from dkronpy.core.schedule.zones import DAY, Zone
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.sources.journal import JournalEntry

# ---- cron's messages.

TELLING: Final = re.compile(rb"\) (?:CMD|CMDEND|END|error) \(| cmd ")
"""What a line must contain to be about a run."""
_VIXIE: Final = re.compile(r"\((?P<user>\S+)\) (?P<kind>CMD|CMDEND|END) \((?:\[(?P<pid>\d+)\] )?(?P<command>.*?)\)?")
_BUSYBOX: Final = re.compile(r"USER (?P<user>\S+) pid +(?P<pid>\d+) cmd (?P<command>.*)")
_FAILED: Final = re.compile(r"\(CRON\) error \(grandchild #(\d+) (?:failed with exit status (\d+)|terminated by)")


class Told(Enum):
    """What a message says about a run."""

    START = auto()
    END = auto()
    FAILURE = auto()


class CronEvent(NamedTuple):
    """A message about a run, at `time` (ns). `pid` is that of the command, or for an end possibly of its parent."""

    time: int
    host: str
    told: Told
    pid: int
    user: str = ""
    command: str = ""
    exit_code: int | None = None


def _event(time: int, host: str, pid: str | None, message: str) -> CronEvent | None:
    message = message.strip("\ufeff \r\n")
    if run := _VIXIE.fullmatch(message) or _BUSYBOX.fullmatch(message):
        told = Told.START if run.groupdict().get("kind", "CMD") == "CMD" else Told.END
        return CronEvent(time, host, told, int(run["pid"] or pid or 0), run["user"], run["command"])
    if failed := _FAILED.match(message):
        return CronEvent(time, host, Told.FAILURE, int(failed[1]), exit_code=int(failed[2]) if failed[2] else None)
    return None


def journal_events(entries: Iterable[JournalEntry]) -> Iterator[CronEvent]:
    """Yield the events among entries of the journal."""
    for time, fields in entries:
        if "cron" in fields.get("SYSLOG_IDENTIFIER", "").lower():
            pid = fields.get("SYSLOG_PID") or fields.get("_PID", "")
            host, message = fields.get("_HOSTNAME", ""), fields.get("MESSAGE", "")
            if event := _event(time, host, pid if pid.isdecimal() else None, message):
                yield event


# ---- Lines of syslog files, and of `journalctl` as text.

_MONTHS: Final = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_CLOCK: Final = r"\d\d:\d\d:\d\d(?:[.,]\d{1,9})?"
_STAMP: Final = re.compile(
    rf"""(?:<\d+>(?:1[ ])?)?(?:[A-Z][a-z][a-z][ ](?=[A-Z]|\d{{4}}))?(?:
      (?P<month>{"|".join(_MONTHS)})[ ]+(?P<day>\d\d?)[ ](?P<clock>{_CLOCK})(?:[ ](?P<year>\d{{4}}))?
    | (?P<exact>\d{{4}}-\d\d-\d\d[T ]{_CLOCK}(?:Z|[ ]?[+-]\d\d:?\d\d|[ ]UTC))
    | (?P<local>\d{{4}}-\d\d-\d\d[T ]{_CLOCK})(?:[ ](?:[A-Z]{{3,4}}|[+-]\d\d)(?=[ ]\S+[ ]\S+\[))?
    | (?P<unix>\d{{10}})\.\d+
    )[ ]""",
    re.VERBOSE | re.ASCII,
)
_SENDER: Final = re.compile(
    r"""(?:(?!cron\.\w+[ ])(?P<host>\S+)[ ])?(?:cron\.\w+[ ])?(?:\S*cron[^\s\[]*|\S+\.scope)(?:\[(?P<pid>\d+)\])?:[ ]
    | (?P<origin>\S+)[ ]\S*cron\S*[ ](?:(?P<process>\d+)|-)[ ]\S+[ ](?:-|(?:\[(?:[^\]\\]|\\.)*\])+)[ ]""",
    re.VERBOSE | re.IGNORECASE | re.ASCII,
)
"""What follows the time in a line of cron: in the traditional form, with BusyBox's priority, or in that of RFC 5424."""
_DISORDER: Final = 90 * SECOND
"""By how much a line can be older than the one before it."""


class Stamp(NamedTuple):
    """The time (ns) of a line, with two readings if the clock showed it twice. Its text goes up to `end`."""

    early: int
    late: int
    end: int


def stamp_of(line: str, zone: Zone, written: int) -> Stamp | None:
    """Return the time at the start of a line, if any. The log was last written at `written` (ns), which tells the
    year."""
    match = _STAMP.match(line)
    if match is None:
        return None
    try:
        if match["unix"] or match["exact"]:
            time = int(match["unix"]) * SECOND if match["unix"] else _exact(match["exact"])
            return Stamp(time, time, match.end())
        local = _exact(match["local"]) if match["local"] else _dated(match, zone.to_local(written // SECOND) + DAY)
    except ValueError:  # no such day or time
        return None
    second, fraction = divmod(local, SECOND)
    early = zone.to_utc(second)
    other = second - zone.span(zone.span(early).end).offset
    late = other if early < other <= written // SECOND + 60 and zone.to_local(other) == second else early
    return Stamp(early * SECOND + fraction, late * SECOND + fraction, match.end())


def _exact(text: str) -> int:
    text = f"{text[:10]}T{text[11:]}".replace(" UTC", "Z").replace(" ", "").replace(",", ".")
    return parse_rfc3339(re.sub(r"([+-]\d\d)(\d\d)$", r"\1:\2", text))


def _dated(match: re.Match[str], latest: int) -> int:
    """Return a traditional time on the local clock (ns), in the newest year in which it is not after `latest` (s)."""
    month, day = _MONTHS.index(match["month"]) + 1, int(match["day"])
    last = date.fromordinal(date(1970, 1, 1).toordinal() + latest // DAY)
    year = int(match["year"] or last.year - ((month, day) > (last.month, last.day)))
    while (month, day) == (2, 29) and not calendar.isleap(year):
        year -= 1
    return _exact(f"{year}-{month:02}-{day:02}T{match['clock']}")


def syslog_events(lines: Iterable[str], zone: Zone, written: int) -> list[CronEvent]:
    """Return the events in the lines of a log, which come in the order in which they were written."""
    hosts: defaultdict[str, list[tuple[CronEvent, int]]] = defaultdict(list)
    for line in lines:
        if (stamp := stamp_of(line, zone, written)) and (sender := _SENDER.match(line, stamp.end)):
            host = sender["host"] or sender["origin"] or ""
            if event := _event(stamp.early, host, sender["pid"] or sender["process"], line[sender.end() :]):
                hosts[host].append((event, stamp.late))
    return sorted((event for events in hosts.values() for event in _placed(events)), key=lambda event: event.time)


def _placed(events: Sequence[tuple[CronEvent, int]]) -> Iterator[CronEvent]:
    """Yield one machine's events, which come with their later reading, each on its side of a clock change."""
    repeated: defaultdict[int, list[tuple[CronEvent, int]]] = defaultdict(list)
    for event, late in events:
        if late == event.time:
            yield event
        else:
            repeated[event.time // (100 * DAY * SECOND)].append((event, late))
    for twice in repeated.values():
        turn = _turn([event for event, _ in twice])
        yield from (event._replace(time=late) if at >= turn else event for at, (event, late) in enumerate(twice))


def _turn(events: Sequence[CronEvent]) -> int:
    """Return how many events of a repeated hour came before the clock was set back: that is where the time goes back,
    or else where a command starts again in the same minute."""
    for at in range(1, len(events)):
        if events[at].time < events[at - 1].time - _DISORDER:
            return at
    starts: set[tuple[int, str, str]] = set()
    for at, event in enumerate(events):
        if event.told is Told.START:
            if (start := (event.time // (60 * SECOND), event.user, event.command)) in starts:
                return at
            starts.add(start)
    return len(events)
