"""Converts times between ns since the epoch and text: RFC 3339, and what people and spreadsheets write."""

from __future__ import annotations

import functools
import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta, timezone
from typing import Final

from dkronpy.core.values.units import SECOND

_LATEST: Final = 9_223_372_036 * SECOND
"""2262-04-11, the last whole second that fits into a signed 64-bit number of ns."""
_TIME: Final = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?([Zz]|[+-]\d\d:?\d\d)?", re.ASCII
)
_ALLOWED: Final = "write it as 2026-12-24T18:00:00Z or with an offset, 2026-12-24T19:00:00+01:00"
_ALLOWED_LOCAL: Final = "write it as 2026-12-24 18:00, or with an offset, 2026-12-24T18:00:00+01:00"
_DATES: Final = tuple(
    re.compile(pattern, re.ASCII)
    for pattern in (
        r"(?P<year>\d{4})([-/.])(?P<month>\d\d?)\2(?P<day>\d\d?)",
        r"(?P<day>\d\d?)\. ?(?P<month>\d\d?)\. ?(?P<year>\d{4})",
        r"(?P<day>\d\d?)(?:\. ?|[- ])(?P<month>[A-Za-z]{3,9})\.?[- ](?P<year>\d{4})",
        r"(?P<month>[A-Za-z]{3,9})\.? (?P<day>\d\d?),? (?P<year>\d{4})",
        r"(?P<first>\d\d?)([-/])(?P<second>\d\d?)\2(?P<year>\d{4})",
    )
)
_CLOCK: Final = re.compile(
    r"(?:[Tt]|,? +)(?P<hour>\d\d?)(?::(?P<minute>\d\d)(?P<second>:\d\d(?:\.\d{1,9})?)?)?"
    r"(?: ?(?P<half>[AaPp])\.?[Mm]\.?)? ?(?P<offset>[Zz]|UTC|GMT|[+-]\d\d(?::?\d\d)?)?",
    re.ASCII,
)
_MONTHS: Final = (
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
)  # fmt: skip


def rfc3339(ns: int) -> str:
    """Return the time in UTC, as `2026-01-31T12:00:00Z`, with the shortest fraction that is exact."""
    seconds, fraction = divmod(ns, SECOND)
    text = _second(seconds)
    return f"{text}.{fraction:09d}".rstrip("0") + "Z" if fraction else f"{text}Z"


@functools.lru_cache(4096)
def _second(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()[:19]


@functools.lru_cache(1024)
def epoch_text(ns: int) -> str:
    """Return the time in seconds since the epoch, as dsari passes it to runs: `1795000000.25`."""
    return str(ns / SECOND)


def parse_rfc3339(text: str) -> int:
    """Read a time with up to nine decimals. The seconds are optional, and a time without an offset is in UTC.

    Returns ns since the epoch, 0 … 2^63. 0 also stands for Go's zero time `0001-01-01T00:00:00Z`, which means "never".

    Raises ValueError that says what is allowed."""
    match = _TIME.fullmatch(text)
    if match is None:
        raise ValueError(f"{text[:64]!r} is not a time: {_ALLOWED}")
    year, month, day, hour, minute, second = (int(part or 0) for part in match.groups()[:6])
    try:
        local = datetime(year, month, day, hour, minute, second, tzinfo=_offset(match[8]))
    except ValueError as error:
        raise ValueError(f"{text!r} does not exist ({error}): {_ALLOWED}") from error
    if year == 1:
        return 0
    ns = int(local.timestamp()) * SECOND + int((match[7] or "").ljust(9, "0"))
    if not 0 <= ns <= _LATEST:
        raise ValueError(f"{text!r} is outside the years 1970 … 2262")
    return ns


def parse_time(text: str, to_utc: Callable[[int], int], *, end: bool = False) -> int:
    """Read a time as people and spreadsheets write it: `2027-02-01 09:00`, `01.02.2027 9:00`, `Feb 1, 2027 9:00 AM`.

    `to_utc` turns the local clock's seconds since its own 1970 into those since the epoch. It applies if the text has
    no offset. A date alone is its first second. As the `end` of something, it is rejected, because many people mean the
    end of that day. So is an ambiguous date such as `01/02/2027`.

    Returns ns since the epoch, as `parse_rfc3339` does. Raises ValueError that says what is allowed."""
    text = text.strip()
    if not _TIME.fullmatch(text) or text[11:13] == "24":  # midnight at the end of a day
        text = _as_rfc3339(text, end=end)
    ns = parse_rfc3339(text)
    if has_offset(text):
        return ns
    return max(to_utc(ns // SECOND), 0) * SECOND + ns % SECOND


def has_offset(text: str) -> bool:
    """Whether this is a time in RFC 3339 with its offset."""
    match = _TIME.fullmatch(text)
    return match is not None and match[8] is not None


def _as_rfc3339(text: str, *, end: bool) -> str:
    """Return a written time in the form of RFC 3339, without an offset if it has none. Raises ValueError."""
    written = next(filter(None, (pattern.match(text) for pattern in _DATES)), None)
    if written is None:
        raise ValueError(f"{text[:64]!r} is not a time: {_ALLOWED_LOCAL}")
    day, rest = _date(written), text[written.end() :]
    if not rest:
        if end:
            after = day + timedelta(1)
            raise ValueError(f"{text!r} may or may not include that day: write {after} 00:00 or {day} 00:00")
        return f"{day}T00:00"
    clock = _CLOCK.fullmatch(rest)
    if clock is None or not (clock["minute"] or clock["half"]):
        raise ValueError(f"{text[:64]!r} is not a time: {_ALLOWED_LOCAL}")
    hour = int(clock["hour"])
    if clock["half"]:
        if not 1 <= hour <= 12:
            raise ValueError(f"{text[:64]!r} does not exist: AM and PM need an hour from 1 to 12")
        hour = hour % 12 + (12 if clock["half"] in "Pp" else 0)
    if hour == 24 and (clock["minute"], clock["second"] or ":00") == ("00", ":00"):
        day, hour = day + timedelta(1), 0
    offset = clock["offset"] or ""
    if offset[:1] in ("+", "-"):
        offset = f"{offset[:3]}:{offset[3:].lstrip(':') or '00'}"
    elif offset:
        offset = "Z"
    return f"{day}T{hour:02}:{clock['minute'] or '00'}{clock['second'] or ''}{offset}"


def _date(written: re.Match[str]) -> date:
    """Return the date that one of `_DATES` has found. Raises ValueError if it is ambiguous or does not exist."""
    parts = written.groupdict()
    year = int(parts["year"])
    if not 1970 <= year <= 2262:
        raise ValueError(f"{written[0]!r} is outside the years 1970 … 2262")
    try:
        if "first" not in parts:
            return date(year, _month(parts["month"]), int(parts["day"]))
        first, second = int(parts["first"]), int(parts["second"])
        if first > 12 or first == second:
            return date(year, second, first)
        other = date(year, first, second)
        if second > 12:
            return other
        readings = f"{date(year, second, first)} or {other}"
    except ValueError as error:
        raise ValueError(f"{written[0]!r} does not exist ({error}): {_ALLOWED_LOCAL}") from None
    raise ValueError(f"{written[0]!r} is ambiguous: write {readings}")


def _month(text: str) -> int:
    """Return the number of a month. Raises ValueError."""
    if text.isdigit():
        return int(text)
    number = next((number for number, name in enumerate(_MONTHS, 1) if name.startswith(text.lower())), None)
    if number is None:
        raise ValueError(f"no month is called {text}")
    return number


def _offset(text: str | None) -> timezone:
    """Return the offset `+01:00` as a zone. Raises ValueError if it is out of range."""
    if text is None or text in "Zz":
        return UTC
    hours, minutes = int(text[1:3]), int(text[-2:])
    if minutes > 59:
        raise ValueError("an offset has at most 59 minutes")
    shift = timedelta(hours=hours, minutes=minutes)
    return timezone(-shift if text[0] == "-" else shift)
