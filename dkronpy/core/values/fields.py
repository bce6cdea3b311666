"""The field types from which `Document` classes are built, and `parse_document`, which validates users' input."""

import functools
import re
import unicodedata
from collections.abc import Callable
from typing import Annotated, Any, Final, TypeVar

from pydantic import AfterValidator, BeforeValidator, Field, TypeAdapter, ValidationError, WithJsonSchema

from dkronpy.core.values import units
from dkronpy.core.values.document import Document, FormatWith, field_errors
from dkronpy.core.values.environment import as_env
from dkronpy.core.values.scalars import as_text, describe_type
from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs, format_duration, parse_duration, parse_period

MAX_NAME_CHARS: Final = 64
MAX_TEXT_CHARS: Final = 1000
"""The most characters in short texts and keys."""
MAX_VALUE_CHARS: Final = 100_000
"""The most characters in one value of `executor_config`, `processors` or `metadata`."""
MAX_MAP_ENTRIES: Final = 100
MAX_DURATION_NS: Final = parse_duration("3650d")
_ASCII_NAME_PATTERN: Final = re.compile(r"[a-z0-9_-]{1,64}")
_GROUP_NAME_PATTERN: Final = re.compile(r"[- A-Za-z0-9_+.:@]{1,64}")
_ENV_NAME_PATTERN: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*", re.ASCII)


class SpecError(Exception):
    """Raised for invalid input. `errors` holds a (field, message) pair for each problem. Nested fields are written with
    dots, and "" stands for the whole input."""

    def __init__(self, errors: list[tuple[str, str]]) -> None:
        super().__init__("; ".join(f"{field}: {message}" if field else message for field, message in errors))
        self.errors = errors


def check_name(name: str) -> str:
    """Return a job's name if it has only lower-case letters of any script, digits, `_` and `-`. Raises ValueError."""
    if _ASCII_NAME_PATTERN.fullmatch(name):
        return name
    if not name:
        raise ValueError("is empty: write a name")
    if len(name) > MAX_NAME_CHARS:
        raise ValueError(f"has {len(name)} characters: at most {MAX_NAME_CHARS} are allowed")
    for character in name:
        if not (character in "0123456789_-" or unicodedata.category(character) == "Ll"):
            raise ValueError(f"contains illegal character {character!r}: use lower-case letters, digits, '_' and '-'")
    return name


def check_group_name(name: str) -> str:
    """Return the name if it is valid for a concurrency group, by the dsari scheduler's rules. Raises ValueError."""
    if not _GROUP_NAME_PATTERN.fullmatch(name) or name in (".", ".."):
        fix = "use 1 to 64 letters, digits, spaces and . _ - + : @"
        raise ValueError(f"{name[:MAX_NAME_CHARS]!r} can't name a group: {fix}")
    return name


def check_env_name(name: str) -> str:
    """Return the name if it is valid for an environment variable. Raises ValueError."""
    if not _ENV_NAME_PATTERN.fullmatch(name):
        raise ValueError(f"{name[:40]!r} must be letters, digits and underscores, and not begin with a digit")
    return name


def check_env_value(value: str) -> str:
    """Return the value if it is valid for an environment variable. Raises ValueError."""
    if "\0" in value:
        raise ValueError("must not contain a NUL character")
    return value


def _duration_validator(parse: Callable[[str], DurationNs]) -> BeforeValidator:
    def read(value: Any) -> DurationNs:
        text = as_text(value)
        if not isinstance(text, str) or isinstance(value, bool):
            raise ValueError(f"must be a duration, such as 30s or 1h30m, not {describe_type(value)}")
        ns = parse(text)
        if ns > MAX_DURATION_NS:
            raise ValueError(f"{text!r} is too long: at most {format_duration(MAX_DURATION_NS)}")
        return ns

    return BeforeValidator(read)


def _check_whole_seconds(ns: DurationNs) -> DurationNs:
    if ns % SECOND:
        raise ValueError("must be whole seconds, such as 30m")
    return ns


def _parse_time_field(value: Any) -> TimeNs | None:
    if not isinstance(value, str):
        raise ValueError(f"must be a time as a string, such as 2026-12-24T18:00:00Z, not {describe_type(value)}")
    return (parse_rfc3339(value) or None) if value else None


def _parse_size_field(value: Any) -> int:
    text = as_text(value)
    if not isinstance(text, str) or isinstance(value, bool):
        raise ValueError(f"must be a size, such as 500MB, not {describe_type(value)}")
    return units.parse_size(text)


def _string_schema(**keywords: object) -> WithJsonSchema:
    return WithJsonSchema({"type": "string", **keywords})


_NAME_SCHEMA: Final = _string_schema(minLength=1, maxLength=MAX_NAME_CHARS, pattern="^[a-z0-9_-]+$")
Name = Annotated[str, AfterValidator(check_name), _NAME_SCHEMA]
Text = Annotated[str, Field(max_length=MAX_TEXT_CHARS)]
LongText = Annotated[str, Field(max_length=20_000)]
MapKey = Annotated[str, Field(min_length=1, max_length=MAX_TEXT_CHARS)]
Value = Annotated[str, Field(max_length=MAX_VALUE_CHARS)]
_ENV_NAME_SCHEMA: Final = _string_schema(maxLength=MAX_TEXT_CHARS, pattern=f"^{_ENV_NAME_PATTERN.pattern}$")
EnvName = Annotated[Text, AfterValidator(check_env_name), _ENV_NAME_SCHEMA]
EnvValue = Annotated[Text, AfterValidator(check_env_value)]
TextMap = Annotated[dict[MapKey, Text], Field(max_length=MAX_MAP_ENTRIES)]
ValueMap = Annotated[dict[MapKey, Value], Field(max_length=MAX_MAP_ENTRIES)]
Env = Annotated[dict[EnvName, EnvValue], Field(max_length=MAX_MAP_ENTRIES), BeforeValidator(as_env)]
"""Environment variables: an object, or a list or text with them."""
GroupName = Annotated[str, AfterValidator(check_group_name), _string_schema(pattern=f"^{_GROUP_NAME_PATTERN.pattern}$")]
Duration = Annotated[DurationNs, _duration_validator(parse_period), FormatWith(format_duration), _string_schema()]
"""A duration that users write as text with units, such as 1h30m."""
Seconds = Annotated[DurationNs, _duration_validator(parse_duration), FormatWith(format_duration), _string_schema()]
"""A duration for which a number without a unit means seconds."""
WholeSeconds = Annotated[Seconds, AfterValidator(_check_whole_seconds)]
Size = Annotated[int, BeforeValidator(_parse_size_field), FormatWith(units.format_size), _string_schema()]
"""Text such as 500MB, stored in bytes."""
Time = Annotated[
    TimeNs | None,
    BeforeValidator(_parse_time_field),
    FormatWith(lambda ns: None if ns is None else format_rfc3339(ns)),
    _string_schema(format="date-time", nullable=True),
]
"""RFC 3339 text, stored in ns since the epoch. An empty text and Go's zero time mean "not given"."""

CHOICE: Final = Field(strict=False)
"""Annotates an enum field so that it accepts a member's value as text."""
_T = TypeVar("_T")
List = Annotated[tuple[_T, ...], Field(strict=False)]
"""A JSON list, stored as a tuple."""


def parse_document[S: Document](model: type[S], data: object) -> S:
    """Read a record from a decoded JSON object. Raises SpecError with every problem."""
    try:
        return build_validator(model)(data)
    except ValidationError as error:
        raise SpecError(field_errors(error)) from None


@functools.cache
def build_validator[S: Document](model: type[S]) -> Callable[[object], S]:
    return TypeAdapter(model).validator.validate_python
