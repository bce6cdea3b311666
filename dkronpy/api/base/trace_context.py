"""Reads the trace context of a request that triggers a run: https://www.w3.org/TR/trace-context/."""

import re
from typing import Final

from aiohttp.web import Request

_TRACEPARENT_PATTERN: Final = re.compile(
    r"(?!ff|00.{53}-)[0-9a-f]{2}(-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(?:-.*)?"
)
"""Versions after 00 may add fields. Version ff and ids of only zeros are invalid."""


def traceparent_of(request: Request) -> str:
    """Return the header `traceparent` in version 00, or "". The standard says to ignore an invalid one."""
    match = _TRACEPARENT_PATTERN.fullmatch(request.headers.get("traceparent", ""))
    return f"00{match[1]}" if match else ""
