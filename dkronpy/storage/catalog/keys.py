"""Declares every kind of record that the core keeps in the store, with its keys and its life cycle (see `kinds.py`).
Values are JSON, so that operators can read them. A standby is a second cluster that is ready to take over."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final, TypeVar, cast

import msgspec

from dkronpy.core.model.auth.activity import AuditEntry
from dkronpy.core.model.auth.credentials import Link, LinkSecret, PersonRecord, SecretRecord, TokenRecord, WebSession
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.nodes.limits import Limits
from dkronpy.core.model.records import (
    Backfill,
    Clear,
    ClusterSettings,
    ConcurrencyGroup,
    Cursor,
    Drain,
    Epoch,
    ImportedRuns,
    KillRecord,
    Lease,
    Pause,
    Receipt,
    RunRecord,
    TriggerRecord,
)
from dkronpy.core.model.runs.external_runs import HostReport, PingKey
from dkronpy.core.options.options import Description
from dkronpy.core.planner.timing.clock_correction import corrected_calendar, corrected_pause
from dkronpy.storage.catalog.kinds import (
    AnyKind,
    Backup,
    Growth,
    Labelled,
    LifeCycle,
    Named,
    Numbered,
    OfExecution,
    OnDelete,
    Quoted,
    Single,
    Standby,
)

Kind = TypeVar("Kind", bound=AnyKind)

encode: Final = msgspec.json.Encoder().encode

LOCAL: Final = LifeCycle(Backup.RESTORED, Growth.MOVED, Standby.NOT_COPIED, OnDelete.UNRELATED, OnDelete.UNRELATED)
"""The life cycle of a record about this cluster's own nodes or users, which names no job and no channel."""
SHARED: Final = replace(LOCAL, standby=Standby.COPIED)
"""The life cycle of a record that names no job and no channel, and that a standby needs in order to take over."""
LOCAL_OF_JOB: Final = replace(LOCAL, job=OnDelete.DELETED_LATER)
SHARED_OF_JOB: Final = replace(SHARED, job=OnDelete.DELETED_LATER)
CONFIGURATION: Final = replace(SHARED, growth=Growth.PROTECTED)
"""The life cycle of configuration that users have set up for all jobs."""


class Keys:
    """The kinds of records in one keyspace. `keys.job("a")` is the key of a record, and `keys.job.decode` reads its
    value. Features pass their own kinds as `extra_kinds`, and build keys with `keys.of(KIND)("a")`."""

    def __init__(self, keyspace: str, extra_kinds: Iterable[AnyKind] = ()) -> None:
        self.root = root = f"{keyspace}/"
        self.kinds: dict[str, AnyKind] = {}
        """The kinds by the first part of their keys, in the order in which a `Mirror` loads them."""
        add = self._add

        # Jobs are not PROTECTED as a kind. That depends on the job, because a job from a directory can be read again.
        job_life_cycle = replace(SHARED, backup=Backup.RESTORED_LAST, job=OnDelete.REFUSED, channel=OnDelete.REFUSED)
        self.job = add(Named("jobs", Job, job_life_cycle))
        self.edit = add(Numbered("edits", Edit, replace(LOCAL_OF_JOB, channel=OnDelete.KEPT), mirrored=False))
        self.state = add(Named("states", JobState, replace(SHARED_OF_JOB, channel=OnDelete.KEPT)))
        self.run = add(Numbered("runs", RunRecord, LOCAL_OF_JOB))
        # A standby only copies the run requests that are planned for a later time.
        self.trigger = add(Numbered("triggers", TriggerRecord, SHARED_OF_JOB))
        self.host_report = add(Labelled("hostreports", HostReport, LOCAL_OF_JOB))
        self.ping = add(Named("pings", PingKey, SHARED_OF_JOB))
        self.kill = add(OfExecution("kills", KillRecord, LOCAL_OF_JOB))
        self.clear = add(Named("clears", Clear, LOCAL_OF_JOB))
        self.imported = add(Named("imported", ImportedRuns, LOCAL_OF_JOB))
        self.backfill = add(Named("backfills", Backfill, replace(SHARED, job=OnDelete.DELETED)))
        self.link = add(Labelled("links", Link, SHARED_OF_JOB))

        calendar_life_cycle = replace(CONFIGURATION, job=OnDelete.KEPT)
        self.calendar = add(Named("calendars", CalendarRecord, calendar_life_cycle, correct_times=corrected_calendar))
        self.concurrency_group = add(Quoted("groups", ConcurrencyGroup, SHARED))
        self.cursor = add(Single("cursor", Cursor, replace(LOCAL, backup=Backup.RESTORED_LAST, job=OnDelete.KEPT)))
        self.pause = add(Single("pause", Pause, SHARED, correct_times=corrected_pause))
        self.settings = add(Single("settings", ClusterSettings, CONFIGURATION))
        self.zone = add(Single("timezone", ClusterZone, SHARED))
        self.secret = add(Named("secrets", SecretRecord, replace(CONFIGURATION, standby=Standby.TWO_WAY)))

        self.drain = add(Quoted("drains", Drain, LOCAL))
        self.node_limits = add(Quoted("limits", Limits, replace(LOCAL, job=OnDelete.KEPT)))
        self.executor = add(Named("executors", Description, LOCAL))

        self.link_secret = add(Single("linkkey", LinkSecret, SHARED))
        # Backups omit sessions, because a restore could revive a session that has been ended since.
        self.session = add(Named("sessions", WebSession, replace(LOCAL, backup=Backup.OMITTED)))
        self.person = add(Named("people", PersonRecord, LOCAL))
        role_life_cycle = replace(CONFIGURATION, standby=Standby.TWO_WAY, job=OnDelete.KEPT, channel=OnDelete.KEPT)
        self.role = add(Named("roles", Role, role_life_cycle))
        self.token = add(Named("tokens", TokenRecord, replace(LOCAL, growth=Growth.PROTECTED)))
        self.receipt = add(Labelled("receipts", Receipt, replace(LOCAL, job=OnDelete.KEPT), mirrored=False))
        self.audit_entry = add(Named("activity", AuditEntry, replace(LOCAL, job=OnDelete.KEPT, channel=OnDelete.KEPT)))

        for kind in extra_kinds:
            add(kind)

        self.lease = add(Single("lease", Lease, replace(LOCAL, backup=Backup.OMITTED), mirrored=False))
        # A mirror loads the epoch last, so that it notices a store that was emptied while it loaded.
        self.epoch = add(Single("leader/epoch", Epoch, LOCAL))

        self.lineage = f"{root}lineage"
        """A marker that is rewritten whenever a record begins to depend on a job or channel. It guards deletions."""
        self.backup = f"{root}backup"
        """A marker that is set while the store is being listed for a backup."""
        self.moved = f"{root}moved"
        """A marker that is set and deleted by the last commits to SQLite, when the store moves to etcd."""

    def _add(self, kind: Kind) -> Kind:
        if kind.name in self.kinds:
            raise ValueError(f"two kinds of records are called {kind.name!r}")
        self.kinds[kind.name] = kind.under(self.root)
        return self.of(kind)

    def of(self, kind: Kind) -> Kind:
        """Return the copy of `kind` that is bound to this keyspace."""
        return cast("Kind", self.kinds[kind.name])

    def split(self, key: str) -> tuple[str, str, str]:
        """Return (kind, name, rest) of a key of this keyspace: `jobs/a` is ("jobs", "a", "")."""
        kind, _, tail = key[len(self.root) :].partition("/")
        name, _, rest = tail.partition("/")
        return kind, name, rest
