"""Records that apply to all jobs: what limits their runs, and what the servers tell each other."""

from __future__ import annotations

from itertools import pairwise
from typing import Final

import msgspec

from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.records import ClusterSettings, ConcurrencyGroup, Drain, Pause
from dkronpy.core.options.options import Description
from dkronpy.core.values.differences import FieldValues, concealed
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import RecordKind
from dkronpy.storage.catalog.writing import MOST_NAMED, HasDependents, NamedRecords, Owned, Writer, is_owned
from dkronpy.storage.store.contract import Put

# ---- The pause, the settings, and which nodes are drained.


class Controls(Writer):
    async def pause(self, *, reason: str, by: str) -> Pause:
        """Stop all scheduling until `unpause`. If scheduling is paused already, keep that pause."""
        _, pause = await self._update(
            self._keys.pause,
            None,
            lambda old: old if old and old.holds else Pause(self._now(), 0, reason, by),
            lambda _, __: self._audit(by, Action.PAUSED, ObjectKind.SCHEDULING, detail=reason),
        )
        return pause

    async def unpause(self, *, by: str) -> Pause:
        """End the pause, if there is one."""
        _, pause = await self._update(
            self._keys.pause,
            None,
            lambda old: msgspec.structs.replace(old, until=self._now()) if old and old.holds else old,
            lambda _, __: self._audit(by, Action.RESUMED, ObjectKind.SCHEDULING),
        )
        return pause or Pause(0, 0)

    async def put_settings(self, env: dict[str, str], *, by: str) -> ClusterSettings:
        """Replace the settings of the whole cluster."""
        _, settings = await self._update(
            self._keys.settings,
            None,
            lambda old: old if old and old.env == env else ClusterSettings(env, self._now(), by),
            lambda old, _: self._changed_env({} if old is None else old.env, env, by),
        )
        return settings

    def _changed_env(self, old: dict[str, str], new: dict[str, str], by: str) -> Put:
        """Record the names of the variables that differ. Their values may be secrets."""
        names = ", ".join(name for name in {**old, **new} if old.get(name) != new.get(name))
        before, after = ({"env": concealed(env)} for env in (old, new))
        return self._audit(by, Action.CHANGED, ObjectKind.SETTINGS, detail=names, old=before, new=after)

    async def drain(self, node: str, *, by: str) -> Drain:
        """Keep tags from picking a node. If it is drained already, keep that record."""
        _, drain = await self._update(
            self._keys.drain,
            node,
            lambda old: old or Drain(self._now(), by),
            lambda _, __: self._audit(by, Action.DRAINED, ObjectKind.NODE, node),
        )
        return drain

    async def undrain(self, node: str, *, by: str) -> bool:
        """Let tags pick a node again. Return whether it was drained."""
        drain, _ = await self._update(
            self._keys.drain,
            node,
            lambda _: None,
            lambda _, __: self._audit(by, Action.UNDRAINED, ObjectKind.NODE, node),
        )
        return drain is not None


# ---- Calendars, each stored with its latest revisions.

KEPT_REVISIONS: Final = 7 * 86_400_000_000_000
"""How long (ns) a replaced revision is kept. Fires that are decided later than that follow a newer revision."""
MAX_RECORD: Final = 200_000
"""The most bytes of a calendar with its earlier revisions."""


class Calendars(NamedRecords[CalendarRecord]):
    _audited_as = ObjectKind.CALENDAR

    @property
    def _kind(self) -> RecordKind[str, CalendarRecord]:
        return self._keys.calendar

    def _values(self, name: str, record: CalendarRecord) -> FieldValues:
        return (self._content(record) or Calendar()).document()

    def _content(self, record: CalendarRecord) -> Calendar | None:
        return record.revisions[-1].calendar if record.revisions else None

    async def put(self, name: str, calendar: Calendar | None, *, by: str) -> None:
        """Write a calendar, or with None delete it. Raises HasDependents if jobs use a calendar that is to be
        deleted."""

        def make(old: CalendarRecord | None) -> CalendarRecord | None:
            users = sorted(user for user, job in self._mirror.jobs.items() if name in job.value.calendars)
            if calendar is None and users:
                raise HasDependents("calendars", f"calendar {name!r} is used by {', '.join(users[:MOST_NAMED])}")
            if (None if old is None else self._content(old)) == calendar:
                return old
            return _with(() if old is None else old.revisions, calendar, self._now(), by)

        await self._put(name, make, by=by)


def _with(old: tuple[CalendarRevision, ...], calendar: Calendar | None, now: int, by: str) -> CalendarRecord:
    """Return a record with one more revision."""
    since = max(now, old[-1].since + 1) if old else now
    # A revision applies until the next one begins. Revisions that ended long ago no longer matter to any fire.
    kept = [revision for revision, following in pairwise(old) if following.since > now - KEPT_REVISIONS]
    record = CalendarRecord((*kept, *old[-1:], CalendarRevision(since, by, calendar)))
    while len(record.revisions) > 1 and len(encode(record)) > MAX_RECORD:
        record = CalendarRecord(record.revisions[1:])
    return record


# ---- Limits on how many runs of several jobs are in flight at once.


class ConcurrencyGroups(NamedRecords[ConcurrencyGroup]):
    """A group that comes from a directory is changed only with that directory as `source`, or with `take`. Other
    changes raise Owned."""

    _audited_as = ObjectKind.GROUP

    @property
    def _kind(self) -> RecordKind[str, ConcurrencyGroup]:
        return self._keys.concurrency_group

    def _values(self, name: str, record: ConcurrencyGroup) -> FieldValues:
        return {"max": record.max, "description": record.description, "source": record.source}

    async def define(
        self,
        name: str,
        places: int,
        description: str,
        *,
        by: str,
        source: str = "",
        take: bool = False,
        removed_from: str = "",
    ) -> bool:
        """Let up to `places` runs of the group be in flight. Return whether the group is new."""

        def make(old: ConcurrencyGroup | None) -> ConcurrencyGroup:
            _check_owner(name, old, source, take)
            return ConcurrencyGroup(places, description, self._now(), by, source, removed_from)

        old, _ = await self._put(name, make, by=by)
        return old is None

    async def undefine(self, name: str, *, by: str, source: str = "", take: bool = False) -> bool:
        """Delete the group's definition, so that it allows one run at a time. Return whether it was defined."""
        return await self._delete(name, lambda old: _check_owner(name, old, source, take), by=by) is not None


def _check_owner(name: str, old: ConcurrencyGroup | None, source: str, take: bool) -> None:
    if old is not None and is_owned(old, source, take):
        raise Owned.group(name, old)


# ---- Descriptions of the executors that packages on some nodes have, for the servers that lack these packages.


class ExecutorDescriptions(Writer):
    async def put(self, name: str, description: Description | None) -> None:
        """Replace the description of an executor; None deletes it."""
        await self._update(self._keys.executor, name, lambda _: description)
