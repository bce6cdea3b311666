"""Turns a job with Python's times and durations, in the short or the long form, into the JSON that the API takes."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, cast

from dkronpy.client.short_form import expand_job


def prepare_job(job: Mapping[str, Any]) -> dict[str, Any]:
    """Return the job as the API takes it. Raises ValueError with the name of the field."""
    schedule = job.get("schedule")
    if isinstance(schedule, timedelta):
        fix = f'write "@every {as_json(schedule, "schedule")}" to repeat, or datetime.now(UTC) + delay to run once'
        raise ValueError(f"schedule: a timedelta is ambiguous: {fix}")
    fields = {name: as_json(value, name) for name, value in job.items()}
    if isinstance(schedule, datetime):
        fields["schedule"] = f"@at {fields['schedule']}"
    return expand_job(fields)


def as_json(value: Any, field: str) -> Any:
    """Return a copy of a value with texts for its times and durations. Raises ValueError for a time without a zone."""
    match value:
        case datetime() if value.utcoffset() is None:
            raise ValueError(f"{field}: {value} has no time zone: use datetime.now(UTC), or astimezone() if local")
        case datetime():
            return value.isoformat()
        case timedelta():
            return f"{value.total_seconds():f}".rstrip("0").removesuffix(".") + "s"
        case Mapping():
            return {key: as_json(item, f"{field}.{key}") for key, item in cast("Mapping[str, Any]", value).items()}
        case list() | tuple():
            return [as_json(item, f"{field}.{index}") for index, item in enumerate(cast("list[Any]", value))]
        case _:
            return value
