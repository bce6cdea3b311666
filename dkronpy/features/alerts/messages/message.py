"""Defines the structure of an alert message, which all channels share, and renders it as plain text and as HTML."""

import re
from collections.abc import Iterator
from enum import Enum, auto
from html import escape
from typing import Final

import msgspec

from dkronpy.util.plain_text import sanitize_text, to_single_line, visible_lines

# ---- Helpers for text.

MAX_OUTPUT_LINES: Final = 20
_MARKUP_START_PATTERN: Final = re.compile(r"@(?=[\w&])|<(?=\S|[^\n<>]*\|)|\](?=\()|&(?=#|commat;)")
"""Matches the start of a mention, tag or link in chat markup. In Markdown, `&#64;` is an `@`."""


def to_paragraph(text: str) -> str:
    return to_single_line(text, MAX_PARAGRAPH_CHARS)


def defuse_markup(text: str) -> str:
    """Insert a zero-width space into anything that a chat service could read as a mention, a tag or a link."""
    return _MARKUP_START_PATTERN.sub("\\g<0>\u200b", text)


def to_sentence(clause: str) -> str:
    """Capitalize a clause and end it with a full stop. An empty clause stays empty."""
    return clause and f"{clause[:1].upper()}{clause[1:].rstrip('.')}."


def last_lines(output: bytes) -> str:
    return "\n".join(visible_lines(output.decode("utf-8", "replace"))[-MAX_OUTPUT_LINES:])


# ---- A message, independent of the channel, and its text.

MAX_SUBJECT_CHARS: Final = 120
MAX_PARAGRAPH_CHARS: Final = 1000
OUTPUT_CAPTION: Final = "Last lines of the output:"


class Tone(Enum):
    """Whether a message brings good or bad news. The tone decides its colour and icon."""

    BAD = auto()
    GOOD = auto()


class MessageLink(msgspec.Struct, frozen=True):
    text: str
    url: str


class MessageSection(msgspec.Struct, frozen=True):
    """A part of a message. All fields are optional, and are shown in this order."""

    title: str = ""
    text: str = ""
    facts: tuple[tuple[str, str], ...] = ()
    """The rows of a table, as (label, value)."""
    caption: str = ""
    """The heading of `items`. It is only shown if there are items."""
    items: tuple[str, ...] = ()
    output: str = ""
    """Lines that a program wrote."""
    advice: str = ""
    links: tuple[MessageLink, ...] = ()


class AlertMessage(msgspec.Struct, frozen=True):
    """A message to users. Its texts are untrusted, so renderers must remove control characters and escape markup."""

    subject: str
    tone: Tone
    sections: tuple[MessageSection, ...]
    notes: tuple[str, ...] = ()
    """Remarks about the message itself."""

    @property
    def title(self) -> str:
        """The subject as one short line."""
        return to_single_line(self.subject, MAX_SUBJECT_CHARS)

    @property
    def colour(self) -> str:
        return "#2e7d32" if self.tone is Tone.GOOD else "#c62828"


def as_text(message: AlertMessage) -> str:
    """Return the message as plain text, which begins with the subject."""
    return "\n\n".join(filter(None, (to_single_line(message.subject), body_text(message)))) + "\n"


def body_text(message: AlertMessage) -> str:
    """Return what follows the subject, as plain text."""
    parts: list[str] = []
    for section in message.sections:
        title = to_single_line(section.title)
        text = "\n\n".join(filter(None, _text_blocks(section)))
        parts.append(f"{title}\n{'-' * len(title)}\n{text}" if title else text)
    parts.append("\n".join(map(to_single_line, message.notes)))
    return "\n\n".join(filter(None, parts))


def _text_blocks(section: MessageSection) -> Iterator[str]:
    yield to_paragraph(section.text)
    width = max((len(label) for label, _ in section.facts), default=0) + 2
    yield "\n".join(f"{label + ':':<{width}}{to_single_line(value)}" for label, value in section.facts)
    if section.items:
        caption = [section.caption] if section.caption else []
        yield "\n".join([*caption, *(f"- {to_single_line(item)}" for item in section.items)])
    if section.output:
        yield "\n".join([OUTPUT_CAPTION, *(f"  | {line}" for line in sanitize_text(section.output).split("\n"))])
    yield to_paragraph(section.advice)
    yield "\n".join(f"{link.text}: {link.url}" for link in section.links)


# ---- A message as HTML, for mail. Styles are inline, because many mail programs ignore others.

_FONT_STYLE: Final = "font:15px/1.5 system-ui,-apple-system,'Segoe UI',Roboto,Helvetica,Arial,sans-serif"


def as_html(message: AlertMessage) -> str:
    """Return a page without scripts, pictures or anything that has to be loaded."""
    body = "".join(part for section in message.sections for part in _section_html(section))
    note_style = "margin:8px 0;opacity:.75;font-size:13px"
    notes = "".join(f'<p style="{note_style}">{_escape_line(note)}</p>' for note in message.notes)
    return (
        '<!doctype html><html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">'
        f'<title>{_escape_line(message.subject)}</title></head><body style="margin:0;padding:16px;{_FONT_STYLE}">'
        f'<div style="max-width:680px;border-top:4px solid {message.colour};padding-top:8px">'
        f'<h1 style="margin:8px 0 16px;font-size:20px;line-height:1.3">{_escape_line(message.subject)}</h1>'
        f"{body}{notes}</div></body></html>\n"
    )


def _section_html(section: MessageSection) -> Iterator[str]:
    if section.title:
        yield f'<h2 style="margin:24px 0 8px;font-size:16px">{_escape_line(section.title)}</h2>'
    if section.text:
        yield _paragraph_html(section.text)
    if section.facts:
        rows = "".join(
            f'<tr><th scope="row" style="padding:2px 16px 2px 0;text-align:left;vertical-align:top;font-weight:normal;'
            f'white-space:nowrap;opacity:.75">{_escape_line(label)}</th>'
            f'<td style="padding:2px 0">{_escape_line(value)}</td></tr>'
            for label, value in section.facts
        )
        yield f'<table style="margin:8px 0;border-collapse:collapse;font-size:15px">{rows}</table>'
    if section.items:
        yield _paragraph_html(section.caption) if section.caption else ""
        items = "".join(f"<li>{_escape_line(item)}</li>" for item in section.items)
        yield f'<ul style="margin:8px 0;padding-left:20px">{items}</ul>'
    if section.output:
        yield _paragraph_html(OUTPUT_CAPTION)
        yield (
            '<pre style="margin:8px 0;padding:12px;border-radius:4px;background:#222;color:#eee;overflow-x:auto;'
            'white-space:pre-wrap;overflow-wrap:anywhere;font:13px/1.4 ui-monospace,Menlo,Consolas,monospace">'
            f"{escape(sanitize_text(section.output))}</pre>"
        )
    if section.advice:
        yield _paragraph_html(section.advice)
    if section.links:
        links = "".join(
            f'<a href="{escape(link.url)}" style="display:inline-block;margin:0 8px 8px 0;padding:6px 14px;'
            f'border:1px solid #888;border-radius:4px;color:inherit;text-decoration:none">{_escape_line(link.text)}</a>'
            for link in section.links
        )
        yield f'<p style="margin:16px 0 8px">{links}</p>'


def _paragraph_html(text: str) -> str:
    return f'<p style="margin:12px 0 8px">{escape(to_paragraph(text))}</p>'


def _escape_line(text: str) -> str:
    return escape(to_single_line(text))
