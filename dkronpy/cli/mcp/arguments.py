"""The arguments that several tools take. Assistants read the descriptions."""

from datetime import UTC, datetime
from typing import Annotated

from pydantic import Field

from dkronpy.console.context import as_usage_error
from dkronpy.console.terminal import parse_user_time

JobName = Annotated[str, Field(min_length=1, description="The name of a job or chain")]
Time = Annotated[str, Field(description="RFC 3339, local time as 2026-11-20T02:30, or 2h for two hours ago")]
Skip = Annotated[int, Field(ge=0, le=1_000_000, description="Lines to skip, to continue a long answer")]


def build_period_query(since: str, until: str = "") -> dict[str, str]:
    """Raises UsageError."""
    query: dict[str, str] = {}
    for name, text in (("since", since), ("until", until)):
        if text:
            with as_usage_error(f"{name}: "):
                query[name] = parse_user_time(text, datetime.now(UTC), end=name == "until")
    return query
