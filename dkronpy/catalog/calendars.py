"""Calendars, each stored with its latest revisions."""

from __future__ import annotations

from itertools import pairwise
from typing import Final

from dkronpy.catalog.keys import encode
from dkronpy.catalog.writing import HasDependents, Writer
from dkronpy.model.activity import ObjectKind
from dkronpy.model.calendar import Calendar, CalendarRecord, CalendarRevision

KEPT_REVISIONS: Final = 7 * 86_400_000_000_000
"""How long (ns) a replaced revision is kept. Fires that are decided later than that follow a newer revision."""
MAX_RECORD: Final = 200_000
"""The most bytes of a calendar with its earlier revisions."""


class Calendars(Writer):
    async def put(self, name: str, calendar: Calendar | None, *, by: str) -> None:
        """Write a calendar, or with None delete it. Raises HasDependents if jobs use a calendar that is to be
        deleted."""

        def make(old: CalendarRecord | None) -> CalendarRecord | None:
            users = [job for job, held in self._mirror.jobs.items() if name in held.value.calendars]
            if calendar is None and users:
                raise HasDependents("calendars", f"calendar {name!r} is used by {', '.join(sorted(users)[:10])}")
            if _newest(old) == calendar:
                return old
            return _with(() if old is None else old.revisions, calendar, self._now(), by)

        await self._update(
            self._keys.calendar,
            name,
            make,
            lambda old, _: self._edit(by, ObjectKind.CALENDAR, name, _newest(old), calendar),
        )


def _newest(record: CalendarRecord | None) -> Calendar | None:
    return record.revisions[-1].calendar if record is not None and record.revisions else None


def _with(old: tuple[CalendarRevision, ...], calendar: Calendar | None, now: int, by: str) -> CalendarRecord:
    """Return a record with one more revision."""
    since = max(now, old[-1].since + 1) if old else now
    # A revision applies until the next one begins. Revisions that ended long ago no longer matter to any fire.
    kept = [revision for revision, following in pairwise(old) if following.since > now - KEPT_REVISIONS]
    record = CalendarRecord((*kept, *old[-1:], CalendarRevision(since, by, calendar)))
    while len(record.revisions) > 1 and len(encode(record)) > MAX_RECORD:
        record = CalendarRecord(record.revisions[1:])
    return record
