"""Shortens a message in the middle until a service takes it. The subject, the end of the output and the links stay
longest."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, TypeVar

from msgspec.structs import replace

from dkronpy.features.alerts.messages.message import MAX_TEXT, Message, Section
from dkronpy.util.plain_text import one_line

_Body = TypeVar("_Body")

SHORTENED: Final = "This message was shortened."
_GAP: Final = "…"


def fitted(message: Message, render: Callable[[Message], _Body], fits: Callable[[_Body], bool]) -> _Body:
    """Return the longest version of a message that fits, rendered. If none does, return that of the subject alone."""
    bodies = map(render, _versions(message))
    return next(filter(fits, bodies), None) or render(replace(message, sections=(), notes=()))


def length(text: str) -> int:
    """Return the length of a text as the strictest service counts characters: an emoji is two."""
    return len(text.encode("utf-16-le")) // 2


def clipped(line: str, limit: int) -> str:
    """Return the beginning of a line, with a `length` of at most `limit`."""
    if length(line) <= limit:
        return line
    return line.encode("utf-16-le")[: 2 * (limit - 1)].decode("utf-16-le", "ignore") + _GAP


def _versions(message: Message) -> Iterator[Message]:
    """Yield the message, and then shorter and shorter versions of it."""
    yield message
    notes, sections = (*message.notes, SHORTENED), message.sections
    for lines in (40, 30, 20, 16, 13, 10, 8, 6, 5):
        yield replace(message, sections=tuple(_cut(one, lines, MAX_TEXT) for one in sections), notes=notes)
    sections = tuple(_cut(one, 5, MAX_TEXT) for one in sections)
    while (spare := _spare(sections)) is not None:
        sections = sections[:spare] + sections[spare + 1 :]
        yield replace(message, sections=sections, notes=notes)
    for lines, width in ((5, 200), (3, 200), (3, 100)):
        yield replace(message, sections=tuple(_cut(one, lines, width) for one in sections), notes=notes)
    sections = tuple(_cut(one, 3, 100) for one in sections)
    for omit in _OMISSIONS:
        sections = tuple(map(omit, sections))
        yield replace(message, sections=tuple(one for one in sections if one != Section()), notes=())


_OMISSIONS: Final[tuple[Callable[[Section], Section], ...]] = (
    lambda section: replace(section, facts=()),
    lambda section: replace(section, advice=""),
    lambda section: Section(output=section.output, links=section.links),
    lambda section: replace(section, output=section.output.rpartition("\n")[2]),
    lambda section: replace(section, links=section.links[:1]),
    lambda section: replace(section, output=""),
)
"""What a section can do without, in this order."""


def _spare(sections: tuple[Section, ...]) -> int | None:
    """Return the place of the last section that is neither at one of the ends nor the first with an output."""
    output = next((place for place, section in enumerate(sections) if section.output), 0)
    return max(set(range(1, len(sections) - 1)) - {output}, default=None)


def _cut(section: Section, lines: int, width: int) -> Section:
    """Return a section whose list and output have at most so many lines, and whose texts are at most so wide."""
    items, output = section.items, section.output.split("\n")
    if len(items) > lines:
        items = (*items[: lines - 2], _GAP, items[-1])  # the last one may say how many more there are
    if len(output) > lines:
        output = [_GAP, *output[1 - lines :]]
    return replace(
        section,
        text=_narrow(section.text, width),
        facts=tuple((label, _narrow(value, width)) for label, value in section.facts),
        items=tuple(_narrow(item, width) for item in items),
        output="\n".join(_without_middle(line, width) for line in output),
        advice=_narrow(section.advice, width),
    )


def _narrow(text: str, width: int) -> str:
    return _without_middle(one_line(text, MAX_TEXT), width)


def _without_middle(line: str, width: int) -> str:
    half = (width - 1) // 2
    return line if len(line) <= width else line[:half] + _GAP + line[-half:]
