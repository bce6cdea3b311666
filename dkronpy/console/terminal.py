"""Formats the human-readable output of `dkron` commands: colours, text widths, a progress line, and times."""

import os
import re
import sys
import time
import unicodedata
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta
from functools import cached_property
from itertools import accumulate
from typing import Any, Final, Self

from dkronpy.core.values.units import format_approximate_duration, parse_period

# ---- The terminal that standard output is connected to: its size and colours, and how texts fit on it.

_COLUMNS_WITHOUT_TERMINAL = 200
_FALLBACK_SIZE = (80, 25)
"""The columns and lines to assume if the terminal doesn't report its size."""
_COLOURS = ("red", "green", "yellow", "blue", "magenta", "cyan")
_ANSI_STYLE_CODES = {
    "bold": 1,
    "dim": 2,
    **{name: 31 + number for number, name in enumerate(_COLOURS)},
    **{f"bright_{name}": 91 + number for number, name in enumerate(_COLOURS)},
}


class Terminal:
    """Standard output. The environment variables COLUMNS, LINES, NO_COLOR and FORCE_COLOR override what it reports."""

    @property
    def size(self) -> tuple[int, int]:
        """The terminal's size as (columns, lines)."""
        measured = os.get_terminal_size(sys.stdout.fileno()) if sys.stdout.isatty() else (_COLUMNS_WITHOUT_TERMINAL, 0)
        overrides = (os.environ.get(name, "") for name in ("COLUMNS", "LINES"))
        columns, lines = (int(text) if text.isdecimal() else 0 for text in overrides)
        return columns or measured[0] or _FALLBACK_SIZE[0], lines or measured[1] or _FALLBACK_SIZE[1]

    @cached_property
    def has_colours(self) -> bool:
        if os.environ.get("NO_COLOR"):
            return False
        is_capable = sys.stdout.isatty() and os.environ.get("TERM", "") not in ("", "dumb", "unknown")
        return is_capable or bool(os.environ.get("FORCE_COLOR"))

    def apply_style(self, text: str, style: str) -> str:
        """Apply a style if the terminal has colours."""
        return f"\x1b[{_ANSI_STYLE_CODES[style]}m{text}\x1b[0m" if style and text and self.has_colours else text


def measure_width(text: str) -> int:
    """Return how many columns a text takes."""
    return len(text) if text.isascii() else sum(map(_measure_character, text))


def shorten_text(text: str, size: int) -> str:
    """Return the start of a text and an ellipsis, in exactly `size` columns."""
    start = text[: _count_fitting_characters(text, size - 1)]
    return f"{start}…{' ' * (size - 1 - measure_width(start))}"


def wrap_text(text: str, size: int) -> list[str]:
    """Break a line of text into lines of at most `size` columns, between words if possible."""
    lines: list[str] = []
    while measure_width(text) > size:
        end = max(_count_fitting_characters(text, size), 1)
        blank = text.rfind(" ", 0, end + 1)
        if text[: max(blank, 0)].strip():
            end = blank
        lines.append(text[:end].rstrip())
        text = text[end:].lstrip()
    return [*lines, text]


def _count_fitting_characters(text: str, size: int) -> int:
    """Return how many characters of a text fit into `size` columns."""
    if text.isascii():
        return min(len(text), size)
    for number, used_columns in enumerate(accumulate(map(_measure_character, text))):
        if used_columns > size:
            return number
    return len(text)


def _measure_character(character: str) -> int:
    """Return how many columns a character takes. Combining and formatting characters take none."""
    if unicodedata.category(character) in ("Mn", "Me", "Cf"):
        return 0
    return 2 if unicodedata.east_asian_width(character) in ("W", "F") else 1


# ---- A progress line on standard error, shown only on a terminal.

_PROGRESS_INTERVAL_SECONDS: Final = 0.2


class ProgressLine:
    """Shows a counter while the `with` block runs, and clears the line at its end."""

    def __init__(self, label: str) -> None:
        self._label = label
        self._last_update_seconds = 0.0
        self._width = 0
        self._counted = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._show("")

    def update(self, done: int, total: int | None = None) -> None:
        if sys.stderr.isatty() and time.monotonic() - self._last_update_seconds >= _PROGRESS_INTERVAL_SECONDS:
            self._last_update_seconds = time.monotonic()
            self._show(f"{self._label} {done}" + (f"/{total}" if total is not None else ""))

    def track[T](self, items: Iterable[T], total: int | None = None) -> Iterator[T]:
        """Yield the items, and advance the counter for each. The count continues across calls."""
        for item in items:
            yield item
            self._counted += 1
            self.update(self._counted, total)

    def _show(self, text: str) -> None:
        if text or self._width:
            sys.stderr.write(f"\r{text.ljust(self._width)}" + ("" if text else "\r"))
            sys.stderr.flush()
            self._width = len(text)


# ---- Parse times on the command line, and format times and durations for people.

TIME_FORMATS_HELP = (
    "RFC 3339, a local time like 2026-11-21T07:30, a duration back (2h) or ahead (+2h), yesterday, today or now"
)


def is_date(text: str) -> bool:
    return re.fullmatch(r"\d{4}-\d\d-\d\d", text.strip()) is not None


def parse_user_time(text: str, now: datetime, *, end: bool = False) -> str:
    """Parse a time in one of the forms of `TIME_FORMATS_HELP`, and return it as RFC 3339 in UTC. As the `end` of a
    period, a date includes its whole day. Raises ValueError."""
    from dkronpy.core.values.times import spell_day  # Most commands don't need it.

    stripped = spell_day(text.strip(), now.astimezone().date())
    try:
        if stripped == "now":
            time = now
        elif stripped[:1] == "+":
            time = now + _parse_timedelta(stripped[1:])
        elif stripped[4:5] == "-":  # begins with a year
            time = datetime.fromisoformat(f"{stripped}T23:59:59.999999" if end and is_date(stripped) else stripped)
        else:
            time = now - _parse_timedelta(stripped.removeprefix("-"))
        return time.astimezone(UTC).isoformat().replace("+00:00", "Z")
    except (ValueError, OverflowError) as error:
        raise ValueError(f"{text!r} is not a time: write {TIME_FORMATS_HELP}") from error


def _parse_timedelta(text: str) -> timedelta:
    return timedelta(microseconds=parse_period(text) // 1000)


def format_time(text: str | None) -> str:
    """Format an RFC 3339 time to the second in this machine's time zone; `-` for none."""
    return datetime.fromisoformat(text).astimezone().isoformat(" ")[:19] if text else "-"


def format_relative(text: str | None, now: datetime, missing: str = "-") -> str:
    """Format an RFC 3339 time relative to now: `in 5m`, `2h 5m ago`; `missing` for none."""
    if not text:
        return missing
    seconds = (datetime.fromisoformat(text) - now).total_seconds()
    if abs(seconds) < 1:
        return "now"
    distance = format_approximate_duration(abs(seconds))
    return f"in {distance}" if seconds > 0 else f"{distance} ago"


def format_moment(text: str | None, now: datetime) -> str:
    """Format an RFC 3339 time in both ways: `2026-11-21 15:00:00 (in 2h)`; empty for none."""
    return f"{format_time(text)} ({format_relative(text, now)})" if text else ""


def format_seconds(seconds: float | None, missing: str = "") -> str:
    return missing if seconds is None else format_approximate_duration(seconds)


def format_elapsed(start: str | None, end: str | None, now: datetime) -> str:
    """Format how long something took, or has taken so far."""
    if not start:
        return "-"
    until = datetime.fromisoformat(end) if end else now
    return format_approximate_duration(max(0.0, (until - datetime.fromisoformat(start)).total_seconds()))


def format_blackout(blackout: dict[str, str]) -> str:
    """Format a period without runs or notifications. It either recurs by a schedule, or has a start and an end."""
    if blackout.get("schedule"):
        zone = f" ({blackout['timezone']})" if blackout.get("timezone") else ""
        return f"{blackout['schedule']} for {blackout.get('duration')}{zone}"
    return f"{blackout.get('start')} to {blackout.get('end')}"


def format_escalation(escalation: dict[str, Any] | None) -> str:
    """Say which channels are notified if nobody acknowledges a failure; empty without an escalation."""
    return (
        f"to {', '.join(escalation['to'])} if nobody acknowledges it within {escalation['after']}" if escalation else ""
    )
