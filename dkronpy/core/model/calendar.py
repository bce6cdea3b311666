"""Calendars (named, cluster-wide sets of times when jobs do not run) and the blackouts of single jobs."""

from __future__ import annotations

from typing import Annotated, Any, Final

import msgspec
from pydantic import Field

from dkronpy.core.values.document import READ_ONLY, Document
from dkronpy.core.values.fields import Duration, List, Text, Time
from dkronpy.core.values.units import SECOND

MAX_BLACKOUTS: Final = 20
MAX_DAYS: Final = 1000
"""The most entries in `days`."""
MAX_ICALENDAR: Final = 10_000_000
"""The most characters that users can write as `icalendar`. Servers shorten long texts before they store them."""


class Blackout(Document, frozen=True, gc=False, omit_defaults=True):
    """A time when jobs do not run: from `start` to just before `end`, or for `duration` from each fire of
    `schedule`."""

    start: Time = None
    end: Time = None
    schedule: str = ""
    duration: Duration = 0
    timezone: Text = ""
    """An IANA name. Empty: the job's or calendar's zone."""

    def check(self) -> None:
        once = self.start is not None and self.end is not None and not self.schedule and not self.duration
        recurring = self.start is None and self.end is None and self.schedule and self.duration >= SECOND
        if not (once or recurring):
            raise ValueError("must have start and end, or a schedule and a duration of at least 1s")
        if self.start is not None and self.end is not None and self.start >= self.end:
            raise ValueError("must end after it starts")

    def document(self) -> dict[str, Any]:
        """Return only the fields of the form in use."""
        shown = super().document()
        once = self.start is not None and self.end is not None
        form = ("start", "end") if once else ("schedule", "duration", *(["timezone"] if self.timezone else []))
        return {name: shown[name] for name in form}


Blackouts = Annotated[List[Blackout], Field(max_length=MAX_BLACKOUTS)]
_Short = Annotated[str, Field(max_length=64)]


class Calendar(Document, frozen=True, gc=False, omit_defaults=True):
    """The times that a calendar excludes. Its days are those of `timezone`, or of each job's zone if that is empty."""

    description: Text = ""
    timezone: Text = ""
    all_jobs: bool = False
    """Whether it applies to every job, or only to those that name it."""
    days: Annotated[List[_Short], Field(max_length=MAX_DAYS)] = ()
    """`2026-12-24`, `2026-12-24..2027-01-02`, or `12-25` of every year."""
    holidays: Annotated[List[_Short], Field(max_length=20)] = ()
    """Countries, optionally with a region: `DE` or `DE-BY`."""
    holiday_days: Annotated[tuple[str, ...], READ_ONLY] = ()
    """The dates of `holidays`, computed when the calendar is written, so that every server excludes the same days."""
    icalendar: Annotated[str, Field(max_length=MAX_ICALENDAR)] = ""
    """The text of an iCalendar file. Jobs do not run during its events."""
    blackouts: Blackouts = ()


def calendar_document(name: str, calendar: Calendar) -> dict[str, Any]:
    """Return a calendar as JSON values, with its name and the days of its public holidays."""
    shown = calendar.document() | {"name": name, "holiday_days": list(calendar.holiday_days)}
    return {field: shown[field] for field in ("name", *Calendar.__struct_fields__)}


class CalendarRevision(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The calendar that applies from just after `since` (ns) until the next revision. None: it was deleted."""

    since: int
    by: str = ""
    calendar: Calendar | None = None


class CalendarRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A calendar in the store: its revisions, oldest first. The last one is current. Earlier ones are kept for some
    time, for fires that are decided late."""

    revisions: tuple[CalendarRevision, ...]

    @property
    def calendar(self) -> Calendar | None:
        """The current revision; None if the calendar was deleted."""
        return self.revisions[-1].calendar
