"""Defines the input and the result of converting a crontab that a user has pasted into the dashboard."""

from __future__ import annotations

from typing import Annotated, Any, Final, NamedTuple

from pydantic import AfterValidator, Field

from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MapKey, Text, TextMap, Value
from dkronpy.features.migration.model.migration import CronKind

MAX_LINES: Final = 1000
MAX_LINE_CHARS: Final = 4000


def _normalize_text(text: str) -> str:
    """Return the text without a byte-order mark, with `\\n` at the end of every line. Raises ValueError."""
    lines = text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n").removesuffix("\n").split("\n")
    if len(lines) > MAX_LINES:
        raise ValueError(f"has more than {MAX_LINES} lines: paste it in parts, or use dkron import crontab")
    for number, line in enumerate(lines, 1):
        if len(line) > MAX_LINE_CHARS:
            raise ValueError(f"line {number} has more than {MAX_LINE_CHARS} characters: put its command into a script")
    return "".join(f"{line}\n" for line in lines)


class PastedCrontab(Document, frozen=True, gc=False, omit_defaults=True):
    """A crontab's text, and what it doesn't say about its jobs. `system` is whether its lines name users, and `cron`
    which kind reads it; None leaves that to the text. `names` are those that the user has chosen, by the number of
    the line."""

    text: Annotated[Value, AfterValidator(_normalize_text)]
    system: bool | None = None
    cron: Annotated[CronKind, CHOICE] | None = None
    user: Text = ""
    timezone: Text = ""
    tags: TextMap = {}
    owner: Text = ""
    prefix: Text = ""
    names: Annotated[dict[MapKey, Text], Field(max_length=MAX_LINES)] = {}


class PastedLine(NamedTuple):
    """A line with its `job`, or with the `problem` that prevents the conversion. `existing` names the job that an
    earlier import has created for the same command."""

    number: int
    text: str
    job: dict[str, Any]
    notes: list[str]
    problem: str
    existing: str


class PastedLines(NamedTuple):
    """The converted lines. `system` says whether they were read with a user column, and `cron` by which cron's rules.
    If `cron` is a guess that affects the result, `cron_question` explains the doubt."""

    system: bool
    cron: CronKind
    cron_question: str
    lines: list[PastedLine]
