"""Go's templates and times, for the settings of Dkron."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

# ---- Times as Go writes them, for templates that were written for Dkron. They are in UTC, as in Dkron 4.

_ZERO: Final = datetime(1, 1, 1, tzinfo=UTC)
_MONTHS: Final = (
    "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
    "December",
)  # fmt: skip
_DAYS: Final = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_PARTS: Final[dict[str, Callable[[datetime], str]]] = {
    "January": lambda time: _MONTHS[time.month - 1],
    "Jan": lambda time: _MONTHS[time.month - 1][:3],
    "Monday": lambda time: _DAYS[time.weekday()],
    "Mon": lambda time: _DAYS[time.weekday()][:3],
    "MST": lambda _: "UTC",
    "2006": lambda time: f"{time.year:04d}",
    "-07:00": lambda _: "+00:00",
    "-0700": lambda _: "+0000",
    "-07": lambda _: "+00",
    "Z07:00": lambda _: "Z",
    "Z0700": lambda _: "Z",
    "002": lambda time: f"{time.timetuple().tm_yday:03d}",
    "01": lambda time: f"{time.month:02d}",
    "02": lambda time: f"{time.day:02d}",
    "03": lambda time: f"{(time.hour - 1) % 12 + 1:02d}",
    "04": lambda time: f"{time.minute:02d}",
    "05": lambda time: f"{time.second:02d}",
    "06": lambda time: f"{time.year % 100:02d}",
    "15": lambda time: f"{time.hour:02d}",
    "PM": lambda time: "AM" if time.hour < 12 else "PM",
    "pm": lambda time: "am" if time.hour < 12 else "pm",
    "_2": lambda time: f"{time.day:2d}",
    "1": lambda time: str(time.month),
    "2": lambda time: str(time.day),
    "3": lambda time: str((time.hour - 1) % 12 + 1),
    "4": lambda time: str(time.minute),
    "5": lambda time: str(time.second),
}
"""How each part of a layout is written. Longer ones come before those that they begin with."""
_PART: Final = re.compile("|".join([r"[.,]0+(?!\d)", r"[.,]9+(?!\d)", *map(re.escape, _PARTS)]))


class GoTime:
    """A time in ns since 1970; None is Go's zero time."""

    def __init__(self, ns: int | None) -> None:
        seconds, self._fraction = divmod(ns or 0, 10**9)
        self._time = _ZERO if ns is None else datetime.fromtimestamp(seconds, UTC)

    def __str__(self) -> str:
        return self.format("2006-01-02 15:04:05.999999999 -0700 MST")

    def format(self, layout: str) -> str:
        """Return the time in a layout of Go, which is an example: how it would write 2 January 2006, 15:04:05."""
        return _PART.sub(lambda match: self._part(match[0]), layout)

    def _part(self, part: str) -> str:
        if part[0] not in ".,":
            return _PARTS[part](self._time)
        digits = f"{self._fraction:09d}"[: len(part) - 1].ljust(len(part) - 1, "0")
        if part[1] == "9":
            digits = digits.rstrip("0")
        return part[0] + digits if digits else ""


# ---- The templates of Dkron's settings: the part of Go's text/template that reports need.
#
# | action | meaning | |---|---| | `{{.JobName}}` | a field | | `{{.StartTime.Format "15:04"}}` | a time in a layout of
# Go | | `{{if eq .Success "true"}}…{{else}}…{{end}}` | a choice; also `ne`, `not` and `else if` | | `{{- …}}`, `{{…
# -}}` | without the blanks before or after it | | `{{/* … */}}` | a comment |

FIELDS: Final = (
    "Report", "JobName", "ReportingNode", "StartTime", "FinishedAt", "Success", "NodeName", "Output"
)  # fmt: skip
_TIMES: Final = ("StartTime", "FinishedAt")
_TEXT: Final = r'"(?:\\.|[^"\\\n])*"|`[^`]*`'
_ACTION: Final = re.compile(rf"\{{\{{(-(?=\s))?((?:{_TEXT}|/\*.*?\*/|[^\"`])*?)((?<=\s)-)?\}}\}}", re.DOTALL)
_OPERAND: Final = re.compile(rf"\s*(?:\.(\w+)(?:\.Format\s+({_TEXT}))?|({_TEXT}))(?=\s|$)")
_BLANKS: Final = " \t\r\n"


Fields = Callable[[str], str | GoTime]
"""Returns the value of a field."""


@dataclass(frozen=True, slots=True)
class _Value:
    """A field, or the constant `text` if `field` is empty."""

    field: str
    text: str = ""
    """For a time, its layout."""

    def get(self, value: Fields) -> str:
        if not self.field:
            return self.text
        result = value(self.field)
        return result.format(self.text) if self.text and isinstance(result, GoTime) else str(result)


@dataclass(frozen=True, slots=True)
class _Choice:
    operator: str
    operands: tuple[_Value, ...]
    then: tuple[_Part, ...]
    other: tuple[_Part, ...]

    def parts(self, value: Fields) -> tuple[_Part, ...]:
        """Return the parts that apply."""
        first, *others = (operand.get(value) for operand in self.operands)
        match self.operator:
            case "eq":
                holds = first in others
            case "ne":
                holds = first not in others
            case "not":
                holds = not first
            case _:
                holds = bool(first)
        return self.then if holds else self.other


_Part = str | _Value | _Choice


@dataclass(frozen=True, slots=True)
class Template:
    """A parsed template."""

    parts: tuple[_Part, ...]

    def render(self, value: Fields, escape: Callable[[str], str] = str) -> str:
        """Return the text. `escape` is applied to each value that is inserted."""
        return "".join(_render(self.parts, value, escape))


def _render(parts: tuple[_Part, ...], value: Fields, escape: Callable[[str], str]) -> Iterator[str]:
    for part in parts:
        match part:
            case str():
                yield part
            case _Value():
                yield escape(part.get(value))
            case _Choice():
                yield from _render(part.parts(value), value, escape)


@lru_cache(maxsize=16)
def parse(text: str) -> Template:
    """Parse a template. Raises ValueError, which says what is allowed."""
    pieces = _pieces(text)
    parts, end = _block(pieces)
    if end:
        raise ValueError(f"{{{{{end}}}}} has no {{{{if …}}}} before it")
    return Template(parts)


def _pieces(text: str) -> Iterator[tuple[str, str]]:
    """Yield (text, action) pairs. The last action is empty."""
    start, trim = 0, False
    for match in _ACTION.finditer(text):
        before = _plain(text[start : match.start()], trim)
        yield before.rstrip(_BLANKS) if match[1] else before, match[2].strip(_BLANKS) or " "
        start, trim = match.end(), match[3] is not None
    yield _plain(text[start:], trim), ""


def _plain(text: str, trim: bool) -> str:
    if "{{" in text:
        raise ValueError("a {{ has no }} after it")
    return text.lstrip(_BLANKS) if trim else text


def _block(pieces: Iterator[tuple[str, str]]) -> tuple[tuple[_Part, ...], str]:
    """Return the parts up to the `else` or `end` of the enclosing `if`, and that action. It is empty at the end of the
    template."""
    parts: list[_Part] = []
    for text, action in pieces:
        parts.append(text)
        word, *rest = action.split(None, 1) or [""]
        if word in ("else", "end"):
            return tuple(parts), action
        if word == "if":
            parts.append(_choice("".join(rest), pieces))
        elif action and not (action.startswith("/*") and action.endswith("*/")):
            operands = _operands(action)
            if len(operands) != 1:
                raise _unsupported(action)
            parts.extend(operands)
    return tuple(parts), ""


def _choice(condition: str, pieces: Iterator[tuple[str, str]]) -> _Choice:
    word, *rest = condition.split(None, 1) or [""]
    operator = word if word in ("eq", "ne", "not") else ""
    operands = _operands("".join(rest) if operator else condition)
    if len(operands) < 2 if operator in ("eq", "ne") else len(operands) != 1:
        raise _unsupported(f"if {condition}")
    other: tuple[_Part, ...] = ()
    then, end = _block(pieces)
    if re.match(r"else\s+if\s", end):
        other, end = (_choice(end.split(None, 2)[2], pieces),), "end"
    elif end == "else":
        other, end = _block(pieces)
    if end != "end":
        raise ValueError(f"{{{{if {condition}}}}} has no {{{{end}}}}")
    return _Choice(operator, operands, then, other)


def _operands(text: str) -> tuple[_Value, ...]:
    operands: list[_Value] = []
    position = 0
    while text[position:].strip(_BLANKS):
        match = _OPERAND.match(text, position)
        if match is None or (match[1] and match[1] not in FIELDS) or (match[2] and match[1] not in _TIMES):
            raise _unsupported(text)
        operands.append(_Value(match[1] or "", _constant(match[2] or match[3])))
        position = match.end()
    return tuple(operands)


def _constant(text: str | None) -> str:
    """Return the value of a quoted text."""
    if text is None or text.startswith("`"):
        return (text or "").strip("`")
    try:
        return str(json.loads(text))
    except ValueError:
        raise _unsupported(text) from None


def _unsupported(action: str) -> ValueError:
    fields = ", ".join(f"{{{{.{name}}}}}" for name in FIELDS)
    return ValueError(
        f"{{{{{action.strip()}}}}} is not supported: use {fields}, "
        '{{.StartTime.Format "…"}} or {{if eq .Success "true"}}…{{else}}…{{end}}'
    )
