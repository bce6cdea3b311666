"""A job's own limits for its history.

Each limit may be `none`. A limit of 0 is rejected: it would delete every run, although 0 means "no limit" elsewhere. An
older version may have stored a 0, which counts as no limit.
"""

from __future__ import annotations

from typing import Annotated, Any, Final

import msgspec
from pydantic import Field, ValidatorFunctionWrapHandler, WithJsonSchema, WrapValidator

from dkronpy.core.values.document import Document, FormatWith
from dkronpy.core.values.fields import Duration, Size
from dkronpy.core.values.units import DurationNs, format_duration, format_size

UNLIMITED_AGE_OR_SIZE: Final = 1 << 62
"""Stands for `none` as nanoseconds or bytes. Its sum with a time still fits into 64 bits."""
UNLIMITED_RUNS: Final = 10**9
"""Stands for `none` as a number of runs."""


def _accept_none(no_limit: int) -> WrapValidator:
    """Read `none` as the number `no_limit`, and reject 0."""

    def read(value: Any, parse: ValidatorFunctionWrapHandler) -> int:
        if value == "none":
            return no_limit
        if (type(value) is int and not value) or (amount := parse(value)) == 0:
            raise ValueError(f"{value!r} would keep nothing: write none for no limit")
        return amount

    return WrapValidator(read)


def _format_runs(count: int) -> int:
    return count or UNLIMITED_RUNS


def _format_age(ns: DurationNs) -> str:
    return "none" if ns in (0, UNLIMITED_AGE_OR_SIZE) else format_duration(ns)


def _format_size_limit(size: int) -> str:
    return "none" if size in (0, UNLIMITED_AGE_OR_SIZE) else format_size(size)


_RUNS_SCHEMA: Final = {
    "anyOf": [{"type": "integer", "minimum": 1, "maximum": UNLIMITED_RUNS}, {"type": "string", "enum": ["none"]}]
}
_Runs = Annotated[
    int,
    Field(ge=1, le=UNLIMITED_RUNS),
    _accept_none(UNLIMITED_RUNS),
    FormatWith(_format_runs),
    WithJsonSchema(_RUNS_SCHEMA, "validation"),
]
_Age = Annotated[Duration, _accept_none(UNLIMITED_AGE_OR_SIZE), FormatWith(_format_age)]
_Size = Annotated[Size, _accept_none(UNLIMITED_AGE_OR_SIZE), FormatWith(_format_size_limit)]


class JobRetention(Document, frozen=True, gc=False, omit_defaults=True):
    """The job's own limits, each of which may be `none`. Missing limits are taken from the servers' settings."""

    count: _Runs | None = None
    """How many runs to keep."""
    age: _Age | None = None
    size: _Size | None = None
    """How much output to keep, such as 500MB."""
    failed_count: _Runs | None = None
    """How many failed runs to keep."""
    failed_age: _Age | None = None
    output: _Size | None = None
    """How much of each output to keep, from its end."""


_NO_LIMITS: Final = JobRetention(
    UNLIMITED_RUNS,
    UNLIMITED_AGE_OR_SIZE,
    UNLIMITED_AGE_OR_SIZE,
    UNLIMITED_RUNS,
    UNLIMITED_AGE_OR_SIZE,
    UNLIMITED_AGE_OR_SIZE,
)


def retention_overrides(retention: JobRetention) -> dict[str, int]:
    """Return the limits that a job sets itself, by field name. They override the servers' retention settings."""
    fields = msgspec.structs.asdict(retention)
    return {name: value or getattr(_NO_LIMITS, name) for name, value in fields.items() if value is not None}
