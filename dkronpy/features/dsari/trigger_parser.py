"""Parses dsari's trigger files."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import timedelta
from difflib import get_close_matches
from typing import Any, Final, NamedTuple, cast

import msgspec

from dkronpy.core.model.requests import PAST, TriggerSpec
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import LAST_SECOND, Zone, zone_or_default
from dkronpy.core.values.environment import env_mistakes, environment_text
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.core.values.scalars import as_json, kind
from dkronpy.core.values.times import parse_time, rfc3339
from dkronpy.core.values.units import SECOND, parse_duration
from dkronpy.features.dsari.values import read_environment, to_text
from dkronpy.util.files.documents import parse_one
from dkronpy.util.files.text import decoded

# ---- Times. Ambiguous ones are rejected.

_LONGEST: Final = 100
_FIRST: Final = 100_000_000
"""A smaller number, which would be before 1973, is probably not in seconds since 1970."""
_UNITS: Final = {13: 1000, 16: 1_000_000, 19: 1_000_000_000}
"""The units per second, by the number of digits of today's time: ms, µs and ns."""
_NUMBER: Final = re.compile(r"(\d{1,19})(?:\.(\d{1,9}))?", re.ASCII)
_COMPACT: Final = re.compile(
    r"([12]\d{3})([01]\d)([0-3]\d)(?:[T ]?([0-2]\d)([0-5]\d)([0-5]\d)?(Z|[+-]\d\d:?\d\d)?)?", re.ASCII
)
"""20261224 and 20261224T180000Z."""
_CLOCK: Final = re.compile(
    r"\d\d?(:\d\d(:\d\d(\.\d{1,9})?)?)?( ?[ap]\.?m\.?)?( ?(Z|UTC|GMT|[+-]\d\d:?\d\d))?", re.ASCII | re.IGNORECASE
)
_NAMED_ZONE: Final = re.compile(r"(.*\d.*) (?!UTC|GMT|AM|PM)([A-Z]{2,5})", re.ASCII)
_TIDIED: Final = tuple(
    (re.compile(pattern, re.ASCII | re.IGNORECASE), plain)
    for pattern, plain in (
        (r"^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? (?=.*\d{4})", ""),
        (r"^([a-z]{3} \d\d?) (\d\d?:\S+(?: [ap]m)?(?: [A-Z0-9+-]+)?) (\d{4})$", r"\1 \3 \2"),  # as `date` prints it
        (r"^(\d\d?(?::\d\d)+(?: ?[ap]m)?|\d\d? ?[ap]m),? (.*\d{4}|\d{4}-.*)$", r"\2 \1"),  # the time first
        (r"(?<=\d)(?:st|nd|rd|th)\b", ""),
        (r"(?<=\d),? at (?=\d)", " "),
        (r"(:\d\d),(?=\d)", r"\1."),
        (r"^([\d-]{10}[T ]\d\d)(?=$|[Z+-])", r"\1:00"),
    )
)
"""Patterns that bring common forms into one that `parse_time` reads."""


def parse_trigger_time(text: str, zone: Zone, now: int) -> int:
    """Return a time in ns since the epoch. It belongs to `zone` if it has no offset.

    A time of day is the next one after `now` (ns), and `+2h` is a time from now. Raises ValueError."""
    if len(text) > _LONGEST:
        raise ValueError(f"{text[:40]!r}… is not a time: it has more than {_LONGEST} characters")
    text = " ".join(text.split())
    if text.startswith("+"):
        return now + parse_duration(text[1:])
    if match := _COMPACT.fullmatch(text):
        year, month, day, hour, minute, second, offset = match.groups(default="")
        text = f"{year}-{month}-{day}" + (f" {hour}:{minute}:{second or '00'}{offset}" if hour else "")
    elif match := _NUMBER.fullmatch(text):
        return _since_1970(text, match[1], match[2] or "")
    for pattern, plain in _TIDIED:
        text = pattern.sub(plain, text)
    name = ""
    if match := _NAMED_ZONE.fullmatch(text):
        text, name = match.groups()
    if _CLOCK.fullmatch(text):
        today = zone.at(now).date()
        candidates = (parse_time(f"{today + timedelta(days):%Y/%m/%d} {text}", zone.to_utc) for days in range(-1, 3))
        ns = next(time for time in candidates if time >= now - PAST)
    else:
        ns = parse_time(text, zone.to_utc)
    if not name:
        return ns
    for time in (ns, ns + 3600 * SECOND):  # an hour that occurs twice has two names
        if zone.at(time).tzname() == name and zone.at(time).time() == zone.at(ns).time():
            return time
    raise ValueError(f"{name} is not the zone {zone.name} at that time: write an offset such as +01:00")


def _since_1970(text: str, digits: str, fraction: str) -> int:
    unit = 1 if fraction else _UNITS.get(len(digits), 1)
    number = int(digits)
    if number < _FIRST:
        raise ValueError(f"{text} is ambiguous: write 2026-12-24, 18:00, or +{text}s for {text} seconds from now")
    return number * (SECOND // unit) + int(fraction.ljust(9, "0"))


# ---- The whole file: an object in JSON or YAML that triggers a run of a job.
#
#     {"environment": {"VERSION": "1.2"}, "schedule_time": "2026-11-27 03:00", "schedule_timezone": "Europe/Berlin",
#      "type": "deploy", "description": "of 1.2", "parameters": {…}, …}
#
# All fields are optional. dsari does not have `parameters`. Unknown fields are kept with the run as the trigger's data.

MAX_FILE: Final = 128_000
"""The largest trigger file, in bytes."""
MAX_DATA: Final = 8_000
"""The largest size of its unknown fields, in bytes."""
_FIELDS: Final = ("environment", "parameters", "schedule_time", "schedule_timezone", "type", "description")
_API_NAMES: Final = {
    "env": ("environment", (dict, list)),
    "at": ("schedule_time", (str, int, float)),
    "timezone": ("schedule_timezone", (str,)),
}
"""What the API calls some fields, and the types of their values. Values of other types are data."""
_CLOSE: Final = 0.75
"""How similar an unknown field must be to a known one to be reported, from 0 to 1."""


class TriggerFile(NamedTuple):
    """The content of a trigger file: the trigger, its unknown fields as JSON ("" for none), and warnings about them."""

    spec: TriggerSpec
    data: str
    warnings: tuple[str, ...] = ()


def parse(content: bytes, suffix: str, *, written_at: int, now: int, timezone: str) -> TriggerFile:
    """Read a trigger file.

    `written_at` (ns) is when it was written: the run is due then unless the file says otherwise. `timezone` is for
    times without an offset; "" means this host's. Raises SpecError with all problems."""
    document = _object(content, suffix)
    errors: list[tuple[str, str]] = []
    fields: dict[str, Any] = {
        name: document[name] for name in ("type", "description", "parameters") if name in document
    }
    fields["env"] = read_environment(document.get("environment") or {}, lambda key, text: errors.append((key, text)))
    at = _time(document, timezone, now, errors)
    try:
        spec = validated(TriggerSpec, fields)
    except SpecError as error:
        errors.extend((_renamed(field), message) for field, message in error.errors)
        spec = TriggerSpec()
    data = {name: value for name, value in document.items() if name not in _FIELDS}
    text = as_json(data) if data else ""
    if len(text) > MAX_DATA:
        errors.append(("", f"has too much data in unknown fields: at most {MAX_DATA} bytes are kept"))
    if errors:
        raise SpecError(errors)
    spec = msgspec.structs.replace(spec, at=max(written_at, 1) if at is None else at)
    return TriggerFile(spec, text, tuple(_warnings(data, document.get("environment"))))


def _warnings(data: Iterable[str], environment: object) -> Iterator[str]:
    if isinstance(environment, str):
        yield from (f"environment: {mistake}" for mistake in env_mistakes(environment_text(environment)))
    for name in data:
        if close := get_close_matches(name[:64].lower(), _FIELDS, 1, _CLOSE):
            yield f"{name[:64]} is not a field and only kept as data: did you mean {close[0]}?"


def _object(content: bytes, suffix: str) -> dict[str, Any]:
    if len(content) > MAX_FILE:
        raise SpecError([("", f"is too large: at most {MAX_FILE} bytes")])
    try:
        value = parse_one(decoded(content), suffix)
    except ValueError as error:
        raise SpecError([("", str(error))]) from None
    if value is None:
        raise SpecError([("", "is empty: write {}")])
    if not isinstance(value, dict):
        raise SpecError([("", f"must contain an object, at least {{}}, not {kind(value)}")])
    document = cast("dict[str, Any]", value)
    try:
        as_json(document)
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        raise SpecError([("", f"contains values that JSON does not have: {error}")]) from None
    for name, (ours, types) in _API_NAMES.items():
        value = document.get(name)
        assigns = name == "env" and isinstance(value, str) and "=" in value
        if ours not in document and (assigns or isinstance(value, types)):
            document[ours] = document.pop(name)
    return document


def _time(document: dict[str, Any], timezone: str, now: int, errors: list[tuple[str, str]]) -> int | None:
    """Return when the run is due (ns); None if the file does not say it."""
    name = document.get("schedule_timezone")
    name = timezone if name is None else name
    if not isinstance(name, str):
        errors.append(("schedule_timezone", f"must be a string, not {kind(name)}"))
        return None
    try:
        where = zone_or_default(name)
    except ScheduleError as error:
        errors.append(("schedule_timezone", str(error)))
        return None
    value = document.get("schedule_time")
    if value is None:
        return None
    text = None if isinstance(value, bool) else to_text(value)
    if text is None:
        errors.append(("schedule_time", f"must be a time such as 2026-12-24 18:00, not {kind(value)}"))
        return None
    try:
        ns = parse_trigger_time(text, where, now)
    except ValueError as error:
        errors.append(("schedule_time", str(error)))
        return None
    if not 0 < ns <= LAST_SECOND * SECOND:
        errors.append(("schedule_time", f"is outside the years 1970 to {rfc3339(LAST_SECOND * SECOND)[:4]}"))
    return ns


def _renamed(field: str) -> str:
    """Return a field's name in the file."""
    return f"environment{field[3:]}" if field == "env" or field.startswith("env.") else field
