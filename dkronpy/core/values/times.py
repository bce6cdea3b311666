"""Converts times to and from text: RFC 3339, and the formats that users and spreadsheets write."""

import functools
import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta, timezone
from typing import Final

from dkronpy.core.values.units import SECOND, TimeNs

_MAX_TIME_NS: Final = 9_223_372_036 * SECOND
"""2262-04-11, the last whole second that fits into a signed 64-bit number of ns."""
_RFC3339_PATTERN: Final = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?([Zz]|[+-]\d\d:?\d\d)?", re.ASCII
)
_FORMAT_HINT: Final = "write it as 2026-12-24T18:00:00Z or with an offset, 2026-12-24T19:00:00+01:00"
_LOCAL_FORMAT_HINT: Final = "write it as 2026-12-24 18:00, or with an offset, 2026-12-24T18:00:00+01:00"
_DATE_PATTERNS: Final = (
    r"(?P<year>\d{4})([-/.])(?P<month>\d\d?)\2(?P<day>\d\d?)",
    r"(?P<day>\d\d?)\. ?(?P<month>\d\d?)\. ?(?P<year>\d{4})",
    r"(?P<day>\d\d?)(?:\. ?|[- ])(?P<month>[A-Za-z]{3,9})\.?[- ](?P<year>\d{4})",
    r"(?P<month>[A-Za-z]{3,9})\.? (?P<day>\d\d?),? (?P<year>\d{4})",
    r"(?P<first>\d\d?)([-/])(?P<second>\d\d?)\2(?P<year>\d{4})",
)
_TIME_OF_DAY_PATTERN: Final = re.compile(
    r"(?:[Tt]|,? +)(?P<hour>\d\d?)(?::(?P<minute>\d\d)(?P<second>:\d\d(?:\.\d{1,9})?)?)?"
    r"(?: ?(?P<half>[AaPp])\.?[Mm]\.?)? ?(?P<offset>[Zz]|UTC|GMT|[+-]\d\d(?::?\d\d)?)?",
    re.ASCII,
)
MONTH_NAMES: Final = (
    "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
    "December",
)  # fmt: skip


def format_rfc3339(ns: TimeNs) -> str:
    """Return the time in UTC, as `2026-01-31T12:00:00Z`, with the shortest fraction that is exact."""
    seconds, fraction = divmod(ns, SECOND)
    text = _format_second(seconds)
    return f"{text}.{fraction:09d}".rstrip("0") + "Z" if fraction else f"{text}Z"


@functools.lru_cache(4096)
def _format_second(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()[:19]


@functools.lru_cache(1024)
def format_epoch_seconds(ns: TimeNs) -> str:
    """Return the time in seconds since the epoch, as the dsari scheduler passes it to runs: `1795000000.25`."""
    return str(ns / SECOND)


def parse_rfc3339(text: str) -> TimeNs:
    """Parse a time with up to nine decimals. The seconds are optional, and a time without an offset is in UTC.

    Go's zero time `0001-01-01T00:00:00Z`, which means "never", gives 0. Raises ValueError that says what is allowed."""
    match = _RFC3339_PATTERN.fullmatch(text)
    if match is None:
        raise ValueError(f"{text[:64]!r} is not a time: {_FORMAT_HINT}")
    year, month, day, hour, minute, second = (int(part or 0) for part in match.groups()[:6])
    try:
        local = datetime(year, month, day, hour, minute, second, tzinfo=_parse_offset(match[8]))
    except ValueError as error:
        raise ValueError(f"{text!r} does not exist ({error}): {_FORMAT_HINT}") from error
    if year == 1:
        return 0
    ns = int(local.timestamp()) * SECOND + int((match[7] or "").ljust(9, "0"))
    if not 0 <= ns <= _MAX_TIME_NS:
        raise ValueError(f"{text!r} is outside the years 1970 … 2262")
    return ns


def parse_time(text: str, to_utc: Callable[[int], int], *, end: bool = False) -> TimeNs:
    """Parse a time as users and spreadsheets write it: `2027-02-01 09:00`, `01.02.2027 9:00`, `Feb 1, 2027 9:00 AM`.

    If the text has no offset, `to_utc` converts the local time (in seconds, as if it were UTC) to Unix time. A date
    alone means its first second, but is rejected as the `end` of a period, where many users mean the end of that day.
    An ambiguous date such as `01/02/2027` is rejected, too. Raises ValueError that says what is allowed."""
    text = text.strip()
    if not _RFC3339_PATTERN.fullmatch(text) or text[11:13] == "24":  # midnight at the end of a day
        text = _as_rfc3339(text, end=end)
    ns = parse_rfc3339(text)
    if has_offset(text):
        return ns
    return max(to_utc(ns // SECOND), 0) * SECOND + ns % SECOND


def parse_date(text: str) -> date:
    """Parse a date without a time of day, in the formats of `parse_time`. Raises ValueError."""
    return _parse_date(_match_date(text.strip(), re.fullmatch))


def spell_day(text: str, today: date) -> str:
    """Return a text with the date for `today` or `yesterday` at its start."""
    word, blank, rest = text.strip().partition(" ")
    days_ago = {"today": 0, "yesterday": 1}.get(word.lower())
    return text if days_ago is None else f"{today - timedelta(days_ago)}{blank}{rest}"


def has_offset(text: str) -> bool:
    """Return whether this is a time in RFC 3339 with its offset."""
    match = _RFC3339_PATTERN.fullmatch(text)
    return match is not None and match[8] is not None


def _as_rfc3339(text: str, *, end: bool) -> str:
    """Return a written time in the form of RFC 3339, without an offset if it has none. Raises ValueError."""
    date_match = _match_date(text, re.match)
    day = _parse_date(date_match)
    rest = text[date_match.end() :]
    if not rest:
        if end:
            after = day + timedelta(1)
            raise ValueError(f"{text!r} may or may not include that day: write {after} 00:00 or {day} 00:00")
        return f"{day}T00:00"
    clock = _TIME_OF_DAY_PATTERN.fullmatch(rest)
    if clock is None or not (clock["minute"] or clock["half"]):
        raise ValueError(f"{text[:64]!r} is not a time: {_LOCAL_FORMAT_HINT}")
    hour = int(clock["hour"])
    if clock["half"]:
        if not 1 <= hour <= 12:
            raise ValueError(f"{text[:64]!r} does not exist: AM and PM need an hour from 1 to 12")
        hour = hour % 12 + (12 if clock["half"] in "Pp" else 0)
    if hour == 24 and (clock["minute"], clock["second"] or ":00") == ("00", ":00"):
        day = day + timedelta(1)
        hour = 0
    offset = clock["offset"] or ""
    if offset[:1] in ("+", "-"):
        offset = f"{offset[:3]}:{offset[3:].lstrip(':') or '00'}"
    elif offset:
        offset = "Z"
    return f"{day}T{hour:02}:{clock['minute'] or '00'}{clock['second'] or ''}{offset}"


def _match_date(text: str, match: Callable[[str, str, int], re.Match[str] | None]) -> re.Match[str]:
    for pattern in _DATE_PATTERNS:
        if found := match(pattern, text, re.ASCII):
            return found
    raise ValueError(f"{text[:64]!r} is not a time: {_LOCAL_FORMAT_HINT}")


def _parse_date(date_match: re.Match[str]) -> date:
    """Return the date in a match of `_DATE_PATTERNS`. Raises ValueError if it is ambiguous or does not exist."""
    parts = date_match.groupdict()
    year = int(parts["year"])
    if not 1970 <= year <= 2262:
        raise ValueError(f"{date_match[0]!r} is outside the years 1970 … 2262")
    try:
        if "first" not in parts:
            return date(year, _parse_month(parts["month"]), int(parts["day"]))
        first = int(parts["first"])
        second = int(parts["second"])
        if first > 12 or first == second:
            return date(year, second, first)
        month_first = date(year, first, second)
        if second > 12:
            return month_first
        readings = f"{date(year, second, first)} or {month_first}"
    except ValueError as error:
        raise ValueError(f"{date_match[0]!r} does not exist ({error}): {_LOCAL_FORMAT_HINT}") from None
    raise ValueError(f"{date_match[0]!r} is ambiguous: write {readings}")


def _parse_month(text: str) -> int:
    if text.isdigit():
        return int(text)
    for number, name in enumerate(MONTH_NAMES, 1):
        if name.startswith(text.capitalize()):
            return number
    raise ValueError(f"no month is called {text}")


def _parse_offset(text: str | None) -> timezone:
    """Return the offset `+01:00` as a zone. Raises ValueError if it is out of range."""
    if text is None or text in "Zz":
        return UTC
    hours = int(text[1:3])
    minutes = int(text[-2:])
    if minutes > 59:
        raise ValueError("an offset has at most 59 minutes")
    shift = timedelta(hours=hours, minutes=minutes)
    return timezone(-shift if text[0] == "-" else shift)
