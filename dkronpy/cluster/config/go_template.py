"""Implements the subset of Go's text/template and time formatting that Dkron's mail and webhook settings use."""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

from dkronpy.core.values.times import MONTH_NAMES
from dkronpy.core.values.units import TimeNs

# ---- Times as Go writes them, for templates that were written for Dkron. They are in UTC, as in Dkron 4.

_GO_ZERO_TIME: Final = datetime(1, 1, 1, tzinfo=UTC)
_DAYS: Final = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_LAYOUT_FORMATTERS: Final[dict[str, Callable[[datetime], str]]] = {
    "January": lambda time: MONTH_NAMES[time.month - 1],
    "Jan": lambda time: MONTH_NAMES[time.month - 1][:3],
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
"""The formatter of each element of a Go time layout. An element comes before its prefixes, so that it matches first."""
_LAYOUT_PATTERN: Final = re.compile("|".join([r"[.,]0+(?!\d)", r"[.,]9+(?!\d)", *map(re.escape, _LAYOUT_FORMATTERS)]))


class TemplateTime:
    """A time that prints as it would in Go. None stands for Go's zero time."""

    def __init__(self, ns: TimeNs | None) -> None:
        seconds, self._fraction = divmod(ns or 0, 10**9)
        self._time = _GO_ZERO_TIME if ns is None else datetime.fromtimestamp(seconds, UTC)

    def __str__(self) -> str:
        return self.format("2006-01-02 15:04:05.999999999 -0700 MST")

    def format(self, layout: str) -> str:
        """Format the time. A Go layout is an example that shows how to write 2 January 2006, 15:04:05."""
        return _LAYOUT_PATTERN.sub(lambda match: self._format_element(match[0]), layout)

    def _format_element(self, part: str) -> str:
        if part[0] not in ".,":
            return _LAYOUT_FORMATTERS[part](self._time)
        digits = f"{self._fraction:09d}"[: len(part) - 1].ljust(len(part) - 1, "0")
        if part[1] == "9":
            digits = digits.rstrip("0")
        return part[0] + digits if digits else ""


# ---- The templates of Dkron's settings: the part of Go's text/template that reports need.
#
#   {{.JobName}}                                 a field
#   {{.StartTime.Format "15:04"}}                a time in a Go layout
#   {{if eq .Success "true"}}…{{else}}…{{end}}   a conditional; also `ne`, `not` and `else if`
#   {{- …}} and {{… -}}                          an action that trims the whitespace before or after it
#   {{/* … */}}                                  a comment

TEMPLATE_FIELDS: Final = (
    "Report", "JobName", "ReportingNode", "StartTime", "FinishedAt", "Success", "NodeName", "Output"
)  # fmt: skip
_TIME_FIELDS: Final = ("StartTime", "FinishedAt")
_STRING_REGEX: Final = r'"(?:\\.|[^"\\\n])*"|`[^`]*`'
_ACTION_BODY_REGEX: Final = rf"(?:{_STRING_REGEX}|/\*.*?\*/|[^\"`])*?"
_ACTION_PATTERN: Final = re.compile(rf"\{{\{{(-(?=\s))?({_ACTION_BODY_REGEX})((?<=\s)-)?\}}\}}", re.DOTALL)
_OPERAND_PATTERN: Final = re.compile(rf"\s*(?:\.(\w+)(?:\.Format\s+({_STRING_REGEX}))?|({_STRING_REGEX}))(?=\s|$)")
_WHITESPACE: Final = " \t\r\n"


FieldGetter = Callable[[str], str | TemplateTime]
"""Returns the value of a field."""


@dataclass(frozen=True, slots=True)
class _Value:
    """A field, or the constant `text` if `field` is empty."""

    field: str
    text: str = ""
    """The constant, or the layout if the field is a time."""

    def get(self, get_field: FieldGetter) -> str:
        if not self.field:
            return self.text
        result = get_field(self.field)
        return result.format(self.text) if self.text and isinstance(result, TemplateTime) else str(result)


@dataclass(frozen=True, slots=True)
class _Conditional:
    operator: str
    operands: tuple[_Value, ...]
    then: tuple[_Part, ...]
    other: tuple[_Part, ...]

    def parts(self, get_field: FieldGetter) -> tuple[_Part, ...]:
        """Return the parts that apply."""
        first, *others = (operand.get(get_field) for operand in self.operands)
        outcomes = {"eq": first in others, "ne": first not in others, "not": not first, "": bool(first)}
        return self.then if outcomes[self.operator] else self.other


_Part = str | _Value | _Conditional


@dataclass(frozen=True, slots=True)
class GoTemplate:
    """A parsed template."""

    parts: tuple[_Part, ...]

    def render(self, get_field: FieldGetter, escape: Callable[[str], str] = str) -> str:
        """Return the text. `escape` is applied to each value that is inserted."""
        return "".join(_render(self.parts, get_field, escape))


def _render(parts: tuple[_Part, ...], get_field: FieldGetter, escape: Callable[[str], str]) -> Iterator[str]:
    for part in parts:
        match part:
            case str():
                yield part
            case _Value():
                yield escape(part.get(get_field))
            case _Conditional():
                yield from _render(part.parts(get_field), get_field, escape)


@lru_cache(maxsize=16)
def parse_go_template(text: str) -> GoTemplate:
    """Parse a template. Raises ValueError, which says what is allowed."""
    parts, end = _parse_block(_tokenize(text))
    if end:
        raise ValueError(f"{{{{{end}}}}} has no {{{{if …}}}} before it")
    return GoTemplate(parts)


def _tokenize(text: str) -> Iterator[tuple[str, str]]:
    """Yield (text, action) pairs. The last action is empty."""
    start = 0
    trim = False
    for match in _ACTION_PATTERN.finditer(text):
        before = _literal_text(text[start : match.start()], trim)
        yield before.rstrip(_WHITESPACE) if match[1] else before, match[2].strip(_WHITESPACE) or " "
        start = match.end()
        trim = match[3] is not None
    yield _literal_text(text[start:], trim), ""


def _literal_text(text: str, trim: bool) -> str:
    if "{{" in text:
        raise ValueError("a {{ has no }} after it")
    return text.lstrip(_WHITESPACE) if trim else text


def _parse_block(tokens: Iterator[tuple[str, str]]) -> tuple[tuple[_Part, ...], str]:
    """Return the parts up to the `else` or `end` of the enclosing `if`, and that action, or "" if there is none."""
    parts: list[_Part] = []
    for text, action in tokens:
        parts.append(text)
        word, *rest = action.split(None, 1) or [""]
        if word in ("else", "end"):
            return tuple(parts), action
        if word == "if":
            parts.append(_parse_conditional("".join(rest), tokens))
        elif action and not (action.startswith("/*") and action.endswith("*/")):
            operands = _parse_operands(action)
            if len(operands) != 1:
                raise _unsupported(action)
            parts.extend(operands)
    return tuple(parts), ""


def _parse_conditional(condition: str, tokens: Iterator[tuple[str, str]]) -> _Conditional:
    word, *rest = condition.split(None, 1) or [""]
    operator = word if word in ("eq", "ne", "not") else ""
    operands = _parse_operands("".join(rest) if operator else condition)
    has_valid_count = len(operands) >= 2 if operator in ("eq", "ne") else len(operands) == 1
    if not has_valid_count:
        raise _unsupported(f"if {condition}")
    other: tuple[_Part, ...] = ()
    then, end = _parse_block(tokens)
    if re.match(r"else\s+if\s", end):
        other = (_parse_conditional(end.split(None, 2)[2], tokens),)
        end = "end"
    elif end == "else":
        other, end = _parse_block(tokens)
    if end != "end":
        raise ValueError(f"{{{{if {condition}}}}} has no {{{{end}}}}")
    return _Conditional(operator, operands, then, other)


def _parse_operands(text: str) -> tuple[_Value, ...]:
    operands: list[_Value] = []
    position = 0
    while text[position:].strip(_WHITESPACE):
        match = _OPERAND_PATTERN.match(text, position)
        if match is None:
            raise _unsupported(text)
        field, layout, constant = match.groups()
        if field and field not in (_TIME_FIELDS if layout else TEMPLATE_FIELDS):
            raise _unsupported(text)
        operands.append(_Value(field or "", _parse_string(layout or constant)))
        position = match.end()
    return tuple(operands)


def _parse_string(text: str | None) -> str:
    """Return the value of a quoted text."""
    if text is None or text.startswith("`"):
        return (text or "").strip("`")
    try:
        return str(json.loads(text))
    except ValueError:
        raise _unsupported(text) from None


def _unsupported(action: str) -> ValueError:
    fields = ", ".join(f"{{{{.{name}}}}}" for name in TEMPLATE_FIELDS)
    actions = '{{.StartTime.Format "…"}} or {{if eq .Success "true"}}…{{else}}…{{end}}'
    return ValueError(f"{{{{{action.strip()}}}}} is not supported: use {fields}, {actions}")
