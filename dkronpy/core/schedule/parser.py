"""Parse the text of a schedule."""

from __future__ import annotations

import contextlib
import difflib
import functools
import re
from typing import Final

from dkronpy.core.model.job import Hash
from dkronpy.core.schedule.base import Every, Never, Once, Schedule, Shifted
from dkronpy.core.schedule.cron import DAY_OF_MONTH, FIELDS, MONTH, WEEKDAY, Cron, expand, matching_days
from dkronpy.core.schedule.errors import ScheduleError
from dkronpy.core.schedule.hashing import crc, resolve
from dkronpy.core.schedule.ical_text import duration_seconds
from dkronpy.core.schedule.icalendar import is_icalendar, parse_icalendar
from dkronpy.core.schedule.local_clock import Times
from dkronpy.core.schedule.mistakes import translations
from dkronpy.core.schedule.zones import Zone, zone, zone_or_default
from dkronpy.core.values.times import has_offset, parse_rfc3339, parse_time
from dkronpy.core.values.units import SECOND, parse_with_unit

MAX_LENGTH: Final = 1000
"""The longest schedule, in characters …"""
MAX_RULE_LENGTH: Final = 10_000
"""… and the longest iCalendar rule."""
_CRON_NAMES: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
    "@minutely": "* * * * *",
}
_HASHED_NAMES: Final = {
    "@h-yearly": "H H H H *",
    "@h-annually": "H H H H *",
    "@h-monthly": "H H H * *",
    "@h-weekly": "H H * * H",
    "@h-daily": "H H * * *",
    "@h-midnight": "H H(0-2) * * *",
    "@h-hourly": "H * * * *",
}
"""dsari has these names without ``h-``."""
_NAMES: Final = (*_CRON_NAMES, *_HASHED_NAMES, "@every", "@at", "@after", "@manually")
_EXAMPLE: Final = "2050-01-01T00:00:00Z"
_DRAWN: Final = re.compile(r"~|(?<![A-Za-z])[HhRr](?![A-Za-z])")
"""Parts that are derived from the job's name."""


def parse(text: str, timezone: str = "", *, job: str = "", hash: Hash = Hash.INDEPENDENT) -> Schedule:
    """Parse a schedule.

    Forms: five cron fields (minute, hour, day of month, month, day of week) or six with seconds first; ``@every 90s``;
    ``@at 2026-12-24T18:00:00+01:00``; ``@after 2026-12-24T18:00:00Z <PT2H`` (as ``@at``, but can start up to 2 h late);
    ``@manually``; ``@yearly`` … ``@minutely``; ``@H-yearly`` … ``@H-hourly``, at a time derived from the job's name;
    ``RRULE:FREQ=DAILY;BYHOUR=9`` and other lines of iCalendar.

    A prefix ``TZ=Area/City`` or ``CRON_TZ=Area/City`` overrides ``timezone``, which is an IANA name or "" for the
    default zone. ``H``, ``R`` and ``~`` are derived from the name ``job``.

    With ``Hash.DSARI`` the text means the same as in dsari: five fields get ``H`` as their second, six have seconds
    last, ``@yearly`` … ``@hourly`` are hashed, and the job's name delays every fire by up to a second.

    Raises ScheduleError for any invalid text, and nothing else.
    """
    return _read(text, zone_or_default(timezone), job if _is_drawn(text, hash) else "", hash)


@functools.lru_cache(4096)
def _is_drawn(text: str, hash: Hash) -> bool:
    """Whether a schedule depends on its job: those with H, R, ~ or a colon (iCalendar). All others are shared."""
    return hash is Hash.DSARI or ":" in text or _DRAWN.search(text) is not None


@functools.lru_cache(maxsize=16384)
def _read(text: str, where: Zone, job: str, hash: Hash) -> Schedule:
    """Parse a schedule, with the default time zone resolved. Returns the same object for the same arguments."""
    text = text.strip()
    prefix = re.match(r"(?:CRON_)?TZ=(\S*)\s*", text[:MAX_LENGTH])
    if prefix is not None:
        try:
            where, text = zone(prefix[1]), text[prefix.end() :]
        except ScheduleError as error:
            raise ScheduleError(str(error)) from error  # the field is `schedule`
    try:
        return _schedule(text, where, job, hash)
    except ScheduleError as error:
        if len(text) > MAX_LENGTH:
            raise
        instead = _instead(text, where, job, hash, prefix[0] if prefix else "")
        raise (ScheduleError(f"{text[:64]!r} is not a schedule: {instead}") if instead else error) from None


def _instead(text: str, where: Zone, job: str, hash: Hash, prefix: str) -> str | None:
    """Say what to write instead of an invalid schedule; None if its meaning is unclear."""
    if (time := _in_zone(text, where)) is not None:
        return f"write {prefix}@at {time}"
    if len(several := [part.strip() for part in re.split(r"[\n;]", text) if part.strip()]) > 1:
        with contextlib.suppress(ScheduleError):
            for part in several:
                _schedule(part, where, job, hash)
            return f"write schedules: {[prefix + part for part in several]}"
    for schedule, first in translations(text):
        if hash is Hash.DSARI and len(schedule.split()) == 6:
            continue  # it has the seconds first
        with contextlib.suppress(ScheduleError):
            _schedule(schedule, where, job, hash)
            return f"{first}, and write {prefix}{schedule}" if first else f"write {prefix}{schedule}"
    return None


def _schedule(text: str, where: Zone, job: str, hash: Hash) -> Schedule:
    """Parse a schedule without ``TZ=``."""
    rule = is_icalendar(text)
    longest = MAX_RULE_LENGTH if rule else MAX_LENGTH
    if len(text) > longest:
        raise ScheduleError(f"the schedule has {len(text)} characters: at most {longest} are allowed")
    if strange := re.search(r"[^\t\r\n -~]" if rule else r"[^\t -~]", text):
        raise ScheduleError(f"the schedule contains the character {strange[0]!r}: use only printable ASCII on one line")
    if rule:
        schedule = parse_icalendar(text, where, job, hash)
        return _later(schedule, job) if hash is Hash.DSARI else schedule
    words = text.split()
    if not words:
        raise ScheduleError(f"the schedule is empty: write cron fields such as '*/5 * * * *', or {', '.join(_NAMES)}")
    if hash is Hash.DSARI:
        return _dsari(words, where, job)
    if words[0].startswith("@"):
        return _named(words[0].lower(), " ".join(words[1:]), where, job)
    return _fields(["0", *words] if len(words) == 5 else words, where, job, hash, "first")


def fields_of(text: str, job: str, hash: Hash) -> tuple[str, ...] | None:
    """Return the six fields of a valid cron schedule, seconds first, with the job's values filled in. Returns None for
    other schedules. ``text`` has no ``TZ=``."""
    words = text.split()
    name = words[0].lower()
    if name in _CRON_NAMES and hash is Hash.INDEPENDENT:
        words = ["0", *_CRON_NAMES[name].split()]
    elif name in _HASHED_NAMES:
        words, hash = ["H", *_HASHED_NAMES[name].split()], Hash.INDEPENDENT
    elif is_icalendar(text) or (name.startswith("@") and hash is Hash.INDEPENDENT):
        return None
    elif hash is Hash.DSARI:
        words = _dsari_fields(words)
    elif len(words) == 5:
        words = ["0", *words]
    return resolve(words, job, hash)


def _dsari(words: list[str], where: Zone, job: str) -> Schedule:
    """Parse a schedule as dsari does."""
    name = words[0].lower()
    if name.startswith("@") and (len(words) > 1 or name.replace("@", "@h-") not in _HASHED_NAMES):
        return _named(name, " ".join(words[1:]), where, job)
    return _later(_fields(_dsari_fields(words), where, job, Hash.DSARI, "last"), job)


def _dsari_fields(words: list[str]) -> list[str]:
    """Return the fields of a schedule of dsari, seconds first."""
    words = _HASHED_NAMES.get(words[0].lower().replace("@", "@h-"), "").split() or words
    return ["H", *words] if len(words) == 5 else [*words[5:6], *words[:5], *words[6:]]


def _later(schedule: Schedule, job: str) -> Shifted:
    """Delay a schedule by part of a second, derived from the job's name, as dsari does."""
    return Shifted(schedule, crc(job) * SECOND // 0xFFFF_FFFF)


def _fields(texts: list[str], where: Zone, job: str, hash: Hash, seconds: str) -> Cron:
    """Parse six fields, seconds first. ``seconds`` says where users write the seconds, for the error message."""
    if len(texts) != 6:
        number = f"{len(texts)} field{'s' if len(texts) != 1 else ''}"
        raise ScheduleError(
            f"the schedule has {number}: write 5 (minute, hour, day of month, month, day of week),"
            f" or 6 with seconds {seconds}"
        )
    return _cron(resolve(texts, job, hash) if _DRAWN.search(" ".join(texts)) else tuple(texts), where)


def _named(name: str, rest: str, where: Zone, job: str) -> Schedule:
    """Parse a schedule that starts with ``@``."""
    match name:
        case "@every":
            return Every(interval_of(rest), where)
        case "@at":
            return Once(_time(name, rest, where), None, where)
        case "@after":
            time, separator, grace = rest.partition("<")
            if not separator:
                raise ScheduleError(f"@after needs a limit for late starts: write @after {rest or _EXAMPLE} <PT2H")
            return Once(_time(name, time.strip(), where, f" <{grace.strip()}"), _grace(grace.strip()), where)
        case _ if rest:
            raise ScheduleError(f"{name} has no arguments: remove {rest!r}" if name in _NAMES else _unknown(name))
        case "@manually":
            return Never(where)
        case _ if name in _CRON_NAMES:
            return _cron(("0", *_CRON_NAMES[name].split()), where)
        case _ if name in _HASHED_NAMES:
            return _fields(["H", *_HASHED_NAMES[name].split()], where, job, Hash.INDEPENDENT, "first")
        case _:
            raise ScheduleError(_unknown(name))


def _unknown(name: str) -> str:
    if name == "@reboot":
        return (
            "@reboot is not supported, as a job is not bound to one machine: use @manually, and trigger it from there"
        )
    close = difflib.get_close_matches(name, _NAMES, n=1, cutoff=0.75)
    hint = f"did you mean {close[0]}? " if close else ""
    return f"unknown schedule {name[:64]!r}: {hint}Allowed: {', '.join(_NAMES)}"


@functools.lru_cache(maxsize=16384)
def _cron(texts: tuple[str, ...], where: Zone) -> Cron:
    """Return the schedule of six fields, seconds first. Returns the same object for the same fields."""
    second, minute, hour, day, month, weekday = map(expand, texts, FIELDS)
    on = matching_days(day, month, weekday)
    if on is None:
        _, _, _, *named = texts
        shown = ", ".join(
            f"{field.name} {text!r}" for field, text in zip((DAY_OF_MONTH, MONTH, WEEKDAY), named, strict=True)
        )
        raise ScheduleError(f"the schedule never fires: no day matches {shown}")
    return Cron(minute.star or hour.star, where, on, Times(hour.mask, minute.mask, second.mask))


def interval_of(text: str) -> int:
    """Return the interval of ``@every`` (ns). As in Dkron it is cut to whole seconds, and at least one."""
    try:
        interval = parse_with_unit(text)
    except ValueError as error:
        raise ScheduleError(f"@every: {error}") from error
    if not interval:
        raise ScheduleError(f"@every {text}: the interval must be at least 1s")
    return max(interval // SECOND, 1) * SECOND


def _time(name: str, text: str, where: Zone, rest: str = "") -> int:
    """Parse the time of ``@at`` or ``@after``. ``rest`` follows it."""
    if not has_offset(text) and (exact := _in_zone(text, where)):
        raise ScheduleError(f"{name} {text} lacks the offset of {where.name}: write {name} {exact}{rest}")
    try:
        return parse_rfc3339(text)
    except ValueError as error:
        raise ScheduleError(f"{name}: {error}") from error


def _in_zone(text: str, where: Zone) -> str | None:
    """Return a time in any format as RFC 3339, with the offset of its zone; None if it is no time."""
    try:
        ns = parse_time(text, where.to_utc)
    except ValueError:
        return None
    return where.at(ns).isoformat() if ns else None


def _grace(text: str) -> int:
    """Parse an ISO 8601 duration into ns."""
    seconds = duration_seconds(text)
    if seconds is not None and re.search(r"\d", text):
        return seconds * SECOND
    instead = "PT2H or P1DT12H"
    with contextlib.suppress(ValueError):
        seconds = parse_with_unit(text) // SECOND
        unit, size = next(pair for pair in (("H", 3600), ("M", 60), ("S", 1)) if seconds % pair[1] == 0)
        instead = f"PT{seconds // size}{unit}"
    raise ScheduleError(f"@after … <{text}: the limit for late starts is an ISO 8601 duration: write {instead}")
