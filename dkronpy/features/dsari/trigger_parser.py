"""Parses trigger files: JSON or YAML files, in the format of the scheduler dsari, that each request a run of a job."""

import re
from collections.abc import Iterable, Iterator
from datetime import timedelta
from difflib import get_close_matches
from typing import Any, Final, NamedTuple, cast

import msgspec

from dkronpy.core.model.trigger_requests import CLOCK_TOLERANCE_NS, TriggerSpec
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import LAST_SECOND, Zone, zone_or_default
from dkronpy.core.values.environment import find_env_mistakes, format_environment
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.core.values.scalars import as_json, describe_type
from dkronpy.core.values.times import format_rfc3339, parse_time
from dkronpy.core.values.units import HOUR, SECOND, TimeNs, parse_duration
from dkronpy.features.dsari.values import read_environment, to_text
from dkronpy.util.files.documents import parse_single_document
from dkronpy.util.files.text import decode_document

# ---- Times. Ambiguous ones are rejected.

_MAX_TIME_CHARS: Final = 100
_MIN_EPOCH_SECONDS: Final = 100_000_000
"""A smaller number, which would be before 1973, is probably not in seconds since 1970."""
_UNITS_PER_SECOND: Final = {13: 1000, 16: 1_000_000, 19: 1_000_000_000}
"""The units per second, by the number of digits of today's time: ms, µs and ns."""
_NUMBER_PATTERN: Final = re.compile(r"(\d{1,19})(?:\.(\d{1,9}))?", re.ASCII)
_COMPACT_TIME_PATTERN: Final = re.compile(
    r"([12]\d{3})([01]\d)([0-3]\d)(?:[T ]?([0-2]\d)([0-5]\d)([0-5]\d)?(Z|[+-]\d\d:?\d\d)?)?", re.ASCII
)
"""20261224 and 20261224T180000Z."""
_TIME_OF_DAY_PATTERN: Final = re.compile(
    r"\d\d?(:\d\d(:\d\d(\.\d{1,9})?)?)?( ?[ap]\.?m\.?)?( ?(Z|UTC|GMT|[+-]\d\d:?\d\d))?", re.ASCII | re.IGNORECASE
)
_ZONE_NAME_PATTERN: Final = re.compile(r"(.*\d.*) (?!UTC|GMT|AM|PM)([A-Z]{2,5})", re.ASCII)
_TIME_REWRITES: Final = (
    (r"^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? (?=.*\d{4})", ""),
    (r"^([a-z]{3} \d\d?) (\d\d?:\S+(?: [ap]m)?(?: [A-Z0-9+-]+)?) (\d{4})$", r"\1 \3 \2"),  # as `date` prints it
    (r"^(\d\d?(?::\d\d)+(?: ?[ap]m)?|\d\d? ?[ap]m),? (.*\d{4}|\d{4}-.*)$", r"\2 \1"),  # the time first
    (r"(?<=\d)(?:st|nd|rd|th)\b", ""),
    (r"(?<=\d),? at (?=\d)", " "),
    (r"(:\d\d),(?=\d)", r"\1."),
    (r"^([\d-]{10}[T ]\d\d)(?=$|[Z+-])", r"\1:00"),
)
"""Patterns that bring common forms into one that `parse_time` reads."""


def parse_trigger_time(text: str, zone: Zone, now: TimeNs) -> TimeNs:
    """Parse a time, which belongs to `zone` if it has no offset. A time of day means the next one after `now`, and
    `+2h` counts from `now`. Raises ValueError."""
    if len(text) > _MAX_TIME_CHARS:
        raise ValueError(f"{text[:40]!r}… is not a time: it has more than {_MAX_TIME_CHARS} characters")
    text = " ".join(text.split())
    if text.startswith("+"):
        return now + parse_duration(text[1:])
    if match := _COMPACT_TIME_PATTERN.fullmatch(text):
        year, month, day, hour, minute, second, offset = match.groups(default="")
        text = f"{year}-{month}-{day}" + (f" {hour}:{minute}:{second or '00'}{offset}" if hour else "")
    elif match := _NUMBER_PATTERN.fullmatch(text):
        return _parse_epoch(text, match[1], match[2] or "")
    for pattern, replacement in _TIME_REWRITES:
        text = re.sub(pattern, replacement, text, flags=re.ASCII | re.IGNORECASE)
    name = ""
    if match := _ZONE_NAME_PATTERN.fullmatch(text):
        text, name = match.groups()
    if _TIME_OF_DAY_PATTERN.fullmatch(text):
        today = zone.at(now).date()
        candidates = (parse_time(f"{today + timedelta(days):%Y/%m/%d} {text}", zone.to_utc) for days in range(-1, 3))
        ns = next(time for time in candidates if time >= now - CLOCK_TOLERANCE_NS)
    else:
        ns = parse_time(text, zone.to_utc)
    if not name:
        return ns
    for time in (ns, ns + HOUR):  # an hour that occurs twice has two names
        if zone.at(time).tzname() == name and zone.at(time).time() == zone.at(ns).time():
            return time
    raise ValueError(f"{name} is not the zone {zone.name} at that time: write an offset such as +01:00")


def _parse_epoch(text: str, digits: str, fraction: str) -> TimeNs:
    unit = 1 if fraction else _UNITS_PER_SECOND.get(len(digits), 1)
    number = int(digits)
    if number < _MIN_EPOCH_SECONDS:
        raise ValueError(f"{text} is ambiguous: write 2026-12-24, 18:00, or +{text}s for {text} seconds from now")
    return number * (SECOND // unit) + int(fraction.ljust(9, "0"))


# ---- The whole file: an object in JSON or YAML that triggers a run of a job.
#
#     {"environment": {"VERSION": "1.2"}, "schedule_time": "2026-11-27 03:00", "schedule_timezone": "Europe/Berlin",
#      "type": "deploy", "description": "of 1.2", "parameters": {…}, …}
#
# All fields are optional. dsari does not have `parameters`. Unknown fields are kept with the run as the trigger's data.

MAX_FILE_BYTES: Final = 128_000
MAX_EXTRA_DATA_BYTES: Final = 8_000
"""The limit for a trigger file's unknown fields, as JSON."""
_KNOWN_FIELDS: Final = ("environment", "parameters", "schedule_time", "schedule_timezone", "type", "description")
_API_NAMES: Final = {
    "env": ("environment", (dict, list)),
    "at": ("schedule_time", (str, int, float)),
    "timezone": ("schedule_timezone", (str,)),
}
"""Maps the API's field names to the file's, with the expected types. A value of another type is kept as data."""
_MIN_SIMILARITY: Final = 0.75
"""How similar an unknown field must be to a known one to be reported, from 0 to 1."""


class TriggerFile(NamedTuple):
    """The content of a trigger file: the trigger, its unknown fields as JSON ("" for none), and warnings about them."""

    spec: TriggerSpec
    data: str
    warnings: tuple[str, ...] = ()


def parse_trigger_file(content: bytes, suffix: str, *, written_at: TimeNs, now: TimeNs, timezone: str) -> TriggerFile:
    """Read a trigger file. The run is due at `written_at`, unless the file says otherwise. `timezone` is for times
    without an offset; "" means this host's. Raises SpecError with all problems."""
    document = _parse_object(content, suffix)
    errors: list[tuple[str, str]] = []
    fields = {name: document[name] for name in ("type", "description", "parameters") if name in document}
    fields["env"] = read_environment(document.get("environment") or {}, lambda key, text: errors.append((key, text)))
    at = None
    try:
        at = _read_due_time(document, timezone, now)
    except SpecError as error:
        errors += error.errors
    try:
        spec = parse_document(TriggerSpec, fields)
    except SpecError as error:
        errors.extend((re.sub(r"^env(?=\.|$)", "environment", field), message) for field, message in error.errors)
        spec = TriggerSpec()
    data = {name: value for name, value in document.items() if name not in _KNOWN_FIELDS}
    text = as_json(data) if data else ""
    if len(text) > MAX_EXTRA_DATA_BYTES:
        errors.append(("", f"has too much data in unknown fields: at most {MAX_EXTRA_DATA_BYTES} bytes are kept"))
    if errors:
        raise SpecError(errors)
    spec = msgspec.structs.replace(spec, at=max(written_at, 1) if at is None else at)
    return TriggerFile(spec, text, tuple(_warnings(data, document.get("environment"))))


def _warnings(data: Iterable[str], environment: object) -> Iterator[str]:
    if isinstance(environment, str):
        yield from (f"environment: {mistake}" for mistake in find_env_mistakes(format_environment(environment)))
    for name in data:
        if similar := get_close_matches(name[:64].lower(), _KNOWN_FIELDS, 1, _MIN_SIMILARITY):
            yield f"{name[:64]} is not a field and only kept as data: did you mean {similar[0]}?"


def _parse_object(content: bytes, suffix: str) -> dict[str, Any]:
    if len(content) > MAX_FILE_BYTES:
        raise SpecError([("", f"is too large: at most {MAX_FILE_BYTES} bytes")])
    try:
        value = parse_single_document(decode_document(content), suffix)
    except ValueError as error:
        raise SpecError([("", str(error))]) from None
    if value is None:
        raise SpecError([("", "is empty: write {}")])
    if not isinstance(value, dict):
        raise SpecError([("", f"must contain an object, at least {{}}, not {describe_type(value)}")])
    document = cast("dict[str, Any]", value)
    try:
        as_json(document)
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        raise SpecError([("", f"contains values that JSON does not have: {error}")]) from None
    for name, (file_name, types) in _API_NAMES.items():
        value = document.get(name)
        assigns = name == "env" and isinstance(value, str) and "=" in value
        if file_name not in document and (assigns or isinstance(value, types)):
            document[file_name] = document.pop(name)
    return document


def _read_due_time(document: dict[str, Any], timezone: str, now: TimeNs) -> TimeNs | None:
    """Return when the run is due; None if the file does not say it. Raises SpecError."""
    name = document.get("schedule_timezone")
    name = timezone if name is None else name
    if not isinstance(name, str):
        raise SpecError([("schedule_timezone", f"must be a string, not {describe_type(name)}")])
    try:
        zone = zone_or_default(name)
    except ScheduleError as error:
        raise SpecError([("schedule_timezone", str(error))]) from None
    value = document.get("schedule_time")
    if value is None:
        return None
    text = None if isinstance(value, bool) else to_text(value)
    if text is None:
        raise SpecError([("schedule_time", f"must be a time such as 2026-12-24 18:00, not {describe_type(value)}")])
    try:
        ns = parse_trigger_time(text, zone, now)
    except ValueError as error:
        raise SpecError([("schedule_time", str(error))]) from None
    if not 0 < ns <= LAST_SECOND * SECOND:
        raise SpecError([("schedule_time", f"is outside the years 1970 to {format_rfc3339(LAST_SECOND * SECOND)[:4]}")])
    return ns
