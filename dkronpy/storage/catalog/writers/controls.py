"""Writes the records that apply to all jobs: the pause, settings, drained nodes, calendars, concurrency groups and the
descriptions of executors."""

from itertools import pairwise
from typing import Final

import msgspec

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.records import ClusterSettings, ConcurrencyGroup, Drain, Pause
from dkronpy.core.model.used_variables import find_used_variables
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.values.differences import FieldValues, conceal_values
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.writing import (
    HasDependentsError,
    NamedRecords,
    OwnedByDirectoryError,
    Writer,
    is_owned_by_directory,
)
from dkronpy.storage.store.contract import Put
from dkronpy.util.plain_text import MAX_LISTED_NAMES, join_names

# ---- The pause, the settings, and which nodes are drained.


class ControlWriter(Writer):
    async def pause(self, *, reason: str, by: str) -> Pause:
        """Stop all scheduling until `unpause`. If scheduling is paused already, keep that pause."""
        _, pause = await self._update(
            self._keys.pause,
            None,
            lambda old: old if old and old.is_active else Pause(self._now(), 0, reason, by).following(old),
            lambda _, __: self._audit(by, AuditAction.PAUSED, ObjectKind.SCHEDULING, detail=reason),
        )
        return pause

    async def unpause(self, *, by: str) -> Pause:
        """End the pause, if there is one."""
        _, pause = await self._update(
            self._keys.pause,
            None,
            lambda old: msgspec.structs.replace(old, until=self._now()) if old and old.is_active else old,
            lambda _, __: self._audit(by, AuditAction.RESUMED, ObjectKind.SCHEDULING),
        )
        return pause or Pause(0, 0)

    async def put_settings(self, env: dict[str, str], *, by: str) -> ClusterSettings:
        """Replace the settings of the whole cluster. Raises HasDependentsError if jobs use a variable that is gone."""

        def make(old: ClusterSettings | None) -> ClusterSettings:
            removed = old.env.keys() - env.keys() if old else ()
            jobs = self._mirror.definitions.values() if removed else ()
            if used := {job.name: names for job in jobs if (names := find_used_variables(job, removed))}:
                name = min(names[0] for names in used.values())
                users = join_names(sorted(job for job, names in used.items() if name in names))
                raise HasDependentsError(f"env.{name}", f"jobs use the variable {name}: {users}; change them first")
            return old if old and old.env == env else ClusterSettings(env, self._now(), by)

        _, settings = await self._update(
            self._keys.settings, None, make, lambda old, _: self._audit_env_change(old.env if old else {}, env, by)
        )
        return settings

    def _audit_env_change(self, old: dict[str, str], new: dict[str, str], by: str) -> Put:
        """Return an audit event with the names of the changed variables. Their values may be secrets."""
        names = ", ".join(name for name in {**old, **new} if old.get(name) != new.get(name))
        before, after = ({"env": conceal_values(env)} for env in (old, new))
        return self._audit(by, AuditAction.CHANGED, ObjectKind.SETTINGS, detail=names, old=before, new=after)

    async def drain(self, node: str, *, by: str) -> Drain:
        """Take a node out of service, so that jobs no longer select it by its tags. Keep an existing drain record."""
        audit = self._audit_callback(by, AuditAction.DRAINED, ObjectKind.NODE, node)
        _, drain = await self._update(self._keys.drain, node, lambda old: old or Drain(self._now(), by), audit)
        return drain

    async def undrain(self, node: str, *, by: str) -> bool:
        """Put a node back into service. Return whether it was drained."""
        audit = self._audit_callback(by, AuditAction.UNDRAINED, ObjectKind.NODE, node)
        drain, _ = await self._update(self._keys.drain, node, lambda _: None, audit)
        return drain is not None


# ---- Calendars, each stored with its latest revisions.

REVISION_RETENTION_NS: Final = 7 * DAY
"""A replaced revision is kept this long, because runs that are decided late follow the revision of their due time."""
MAX_CALENDAR_BYTES: Final = 200_000
"""The size limit of a calendar together with its earlier revisions."""


class CalendarWriter(NamedRecords[CalendarRecord]):
    _audited_as = ObjectKind.CALENDAR
    _stored_under = "calendars"

    def _audit_values(self, name: str, record: CalendarRecord) -> FieldValues:
        return (self._content(record) or Calendar()).to_document()

    def _content(self, record: CalendarRecord) -> Calendar | None:
        return record.revisions[-1].calendar if record.revisions else None

    async def put(self, name: str, calendar: Calendar | None, *, by: str) -> None:
        """Write a calendar, or with None delete it. Deleting a calendar that jobs use raises HasDependentsError."""

        def make(old: CalendarRecord | None) -> CalendarRecord | None:
            users = sorted(user for user, job in self._mirror.jobs.items() if name in job.value.calendars)
            if calendar is None and users:
                names = ", ".join(users[:MAX_LISTED_NAMES])
                raise HasDependentsError("calendars", f"calendar {name!r} is used by {names}")
            if (None if old is None else self._content(old)) == calendar:
                return old
            return _add_revision(() if old is None else old.revisions, calendar, self._now(), by)

        await self._put(name, make, by=by)


def _add_revision(old: tuple[CalendarRevision, ...], calendar: Calendar | None, now: TimeNs, by: str) -> CalendarRecord:
    """Return a record with one more revision."""
    since = max(now, old[-1].since + 1) if old else now
    # A revision applies until the next one begins. Revisions that ended long ago no longer matter to any run.
    kept = [revision for revision, following in pairwise(old) if following.since > now - REVISION_RETENTION_NS]
    record = CalendarRecord((*kept, *old[-1:], CalendarRevision(since, by, calendar)))
    while len(record.revisions) > 1 and len(encode(record)) > MAX_CALENDAR_BYTES:
        record = CalendarRecord(record.revisions[1:])
    return record


# ---- Limits on how many runs of several jobs are in flight at once.


class ConcurrencyGroupWriter(NamedRecords[ConcurrencyGroup]):
    """Writes concurrency groups. A group that was loaded from a directory can only be changed with that directory as
    `source`, or with `take`, which detaches it from the directory. Other changes raise OwnedByDirectoryError."""

    _audited_as = ObjectKind.GROUP
    _stored_under = "groups"

    def _audit_values(self, name: str, record: ConcurrencyGroup) -> FieldValues:
        values = {"max": record.max, "description": record.description, "source": record.source}
        return values | ({"per_node": True} if record.per_node else {})

    async def define(
        self,
        name: str,
        slots: int,
        description: str,
        *,
        by: str,
        source: str = "",
        take: bool = False,
        removed_from: str = "",
        per_node: bool = False,
    ) -> bool:
        """Let up to `slots` runs of the group be in flight. Return whether the group is new."""

        def make(old: ConcurrencyGroup | None) -> ConcurrencyGroup:
            _check_owner(name, old, source, take)
            return ConcurrencyGroup(slots, description, self._now(), by, source, removed_from, per_node)

        old, _ = await self._put(name, make, by=by)
        return old is None

    async def undefine(self, name: str, *, by: str, source: str = "", take: bool = False) -> bool:
        """Delete the group, and return whether it was defined. Raises HasDependentsError if jobs use it."""

        def check(old: ConcurrencyGroup | None) -> None:
            _check_owner(name, old, source, take)
            jobs = self._mirror.jobs.items()
            if old is not None and (
                users := sorted(user for user, job in jobs if name in job.value.concurrency_groups)
            ):
                message = f"concurrency group {name!r} is used by {join_names(users)}: remove it from them first"
                raise HasDependentsError("concurrency_groups", message)

        return await self._delete(name, check, by=by) is not None


def _check_owner(name: str, old: ConcurrencyGroup | None, source: str, take: bool) -> None:
    if old is not None and is_owned_by_directory(old, source, take):
        raise OwnedByDirectoryError.group(name, old)


# ---- Descriptions of the executors that plug-ins provide on some nodes, for the servers that lack these plug-ins.


class ExecutorDescriptionWriter(Writer):
    async def put(self, name: str, description: PluginDescription | None) -> None:
        """Replace the description of an executor; None deletes it."""
        await self._update(self._keys.executor, name, lambda _: description)
