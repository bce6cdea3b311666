"""Declares every kind of record that the core keeps in the store, with its keys and its life cycle (see `kinds.py`).
Values are JSON, so that operators can read them. A standby is a second cluster that is ready to take over."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final, cast

import msgspec

from dkronpy.core.model import records
from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.auth.credentials import Link, LinkSecret, SecretRecord, TokenRecord, UserRecord, WebSession
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.deleted_job import DeletedJob
from dkronpy.core.model.job import FENCE_TAG, Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.enrolment import Authority, Enrolment, Revocation
from dkronpy.core.model.nodes.home import Home
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.runs.external_runs import HostReport, PingKey
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.planner.placement.roster import KnownNode
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.planner.timing.clock_correction import correct_calendar, correct_pause
from dkronpy.storage.catalog.kinds import (
    AnyKind,
    ExecutionKind,
    LabelledKind,
    LifeCycle,
    NamedKind,
    NumberedKind,
    OnBackup,
    OnDelete,
    OnJoin,
    OnStandby,
    QuotedKind,
    SingletonKind,
)

_encode: Final = msgspec.json.Encoder().encode


def encode(record: object) -> bytes:
    """Return a record as the store keeps it. The last release ignores fields that it doesn't know, so a job that must
    not run without them gets a tag for which such a leader finds no node."""
    job = getattr(record, "job", record)
    if type(job) is Job and job.is_fenced:
        fenced = msgspec.to_builtins(job) | {"tags": job.tags | {FENCE_TAG: "true"}}
        record = fenced if job is record else msgspec.to_builtins(record) | {"job": fenced}
    return _encode(record)


LOCAL_LIFE_CYCLE: Final = LifeCycle(
    OnBackup.RESTORED, OnJoin.MOVED, OnStandby.NOT_COPIED, OnDelete.UNRELATED, OnDelete.UNRELATED
)
"""The life cycle of a record about this cluster's own nodes or users, which names no job and no channel."""
SHARED_LIFE_CYCLE: Final = replace(LOCAL_LIFE_CYCLE, standby=OnStandby.COPIED)
"""The life cycle of a record that names no job and no channel, and that a standby needs in order to take over."""
LOCAL_JOB_LIFE_CYCLE: Final = replace(LOCAL_LIFE_CYCLE, job=OnDelete.DELETED_LATER)
SHARED_JOB_LIFE_CYCLE: Final = replace(SHARED_LIFE_CYCLE, job=OnDelete.DELETED_LATER)
CONFIG_LIFE_CYCLE: Final = replace(SHARED_LIFE_CYCLE, growth=OnJoin.PROTECTED)
"""The life cycle of configuration that users have set up for all jobs."""


class Keys:
    """The kinds of records in one keyspace. `keys.job("a")` is the key of a record, and `keys.job.decode` reads its
    value. Features pass their own kinds as `extra_kinds`, and build keys with `keys.of(KIND)("a")`."""

    def __init__(self, keyspace: str, extra_kinds: Iterable[AnyKind] = ()) -> None:
        self.root = root = f"{keyspace}/"
        self.kinds: dict[str, AnyKind] = {}
        """The kinds by the first part of their keys, in the order in which a `Mirror` loads them."""
        add = self._add
        outlives_job = replace(LOCAL_LIFE_CYCLE, job=OnDelete.KEPT)
        not_backed_up = replace(LOCAL_LIFE_CYCLE, backup=OnBackup.OMITTED)

        # The time zone comes first, because schedules are compiled for it while they are loaded.
        self.zone = add(SingletonKind("timezone", ClusterZone, SHARED_LIFE_CYCLE))
        # Jobs are not PROTECTED as a kind. That depends on the job, because a job from a directory can be read again.
        blocks_deletion = replace(SHARED_LIFE_CYCLE, job=OnDelete.REFUSED, channel=OnDelete.REFUSED)
        self.job = add(NamedKind("jobs", Job, blocks_deletion, rename=Rename.job))
        edit_life_cycle = replace(LOCAL_JOB_LIFE_CYCLE, channel=OnDelete.KEPT)
        self.edit = add(NumberedKind("edits", Edit, edit_life_cycle, mirrored=False))
        state_life_cycle = replace(SHARED_JOB_LIFE_CYCLE, channel=OnDelete.KEPT)
        self.state = add(NamedKind("states", JobState, state_life_cycle, rename=Rename.state))
        # A new leader finds deleted jobs by their states. If the state may be an earlier job's, there is a tombstone.
        self.tombstone = add(NamedKind("tombstones", Edit, LOCAL_JOB_LIFE_CYCLE))
        trash_life_cycle = replace(outlives_job, channel=OnDelete.KEPT)
        self.trash = add(NumberedKind("trash", DeletedJob, trash_life_cycle))
        self.old_edit = add(NumberedKind("oldedits", Edit, trash_life_cycle, mirrored=False))
        self.run = add(NumberedKind("runs", records.RunRecord, LOCAL_JOB_LIFE_CYCLE, rename=Rename.run))
        self.run_part = add(ExecutionKind("runparts", records.RunPart, LOCAL_JOB_LIFE_CYCLE, rename=Rename.run_part))
        self.former_step = add(NumberedKind("formersteps", Job, LOCAL_JOB_LIFE_CYCLE, rename=Rename.job))
        # A standby only copies the run requests that are planned for a later time.
        self.trigger = add(
            NumberedKind("triggers", records.TriggerRecord, SHARED_JOB_LIFE_CYCLE, rename=Rename.trigger)
        )
        self.host_report = add(LabelledKind("hostreports", HostReport, LOCAL_JOB_LIFE_CYCLE))
        self.ping = add(NamedKind("pings", PingKey, replace(SHARED_JOB_LIFE_CYCLE, backup=OnBackup.ENCRYPTED)))
        self.kill = add(ExecutionKind("kills", records.KillRecord, LOCAL_JOB_LIFE_CYCLE))
        self.clear = add(NamedKind("clears", records.ClearHistoryRecord, LOCAL_JOB_LIFE_CYCLE))
        self.imported = add(NamedKind("imported", records.ImportedRuns, LOCAL_JOB_LIFE_CYCLE))
        self.backfill = add(NamedKind("backfills", records.Backfill, replace(SHARED_LIFE_CYCLE, job=OnDelete.DELETED)))
        self.link = add(LabelledKind("links", Link, SHARED_JOB_LIFE_CYCLE))
        self.rename = add(NamedKind("renames", Rename, replace(SHARED_LIFE_CYCLE, job=OnDelete.KEPT)))

        calendar_life_cycle = replace(CONFIG_LIFE_CYCLE, job=OnDelete.KEPT)
        self.calendar = add(NamedKind("calendars", CalendarRecord, calendar_life_cycle, correct_times=correct_calendar))
        self.concurrency_group = add(QuotedKind("groups", records.ConcurrencyGroup, SHARED_LIFE_CYCLE))
        self.cursor = add(SingletonKind("cursor", records.Cursor, outlives_job))
        self.pause = add(SingletonKind("pause", records.Pause, SHARED_LIFE_CYCLE, correct_times=correct_pause))
        self.settings = add(SingletonKind("settings", records.ClusterSettings, CONFIG_LIFE_CYCLE))
        self.secret = add(NamedKind("secrets", SecretRecord, replace(CONFIG_LIFE_CYCLE, standby=OnStandby.TWO_WAY)))

        self.drain = add(QuotedKind("drains", records.Drain, LOCAL_LIFE_CYCLE))
        self.node_limits = add(QuotedKind("limits", NodeLimits, outlives_job))
        self.roster = add(QuotedKind("roster", KnownNode, not_backed_up))
        self.home = add(SingletonKind("home", Home, LOCAL_LIFE_CYCLE))
        self.authority = add(NamedKind("authority", Authority, LOCAL_LIFE_CYCLE))
        self.enrolment = add(NamedKind("enrolments", Enrolment, replace(LOCAL_LIFE_CYCLE, growth=OnJoin.PROTECTED)))
        revocation_life_cycle = replace(LOCAL_LIFE_CYCLE, standby=OnStandby.TWO_WAY)
        self.revocation = add(NamedKind("revocations", Revocation, revocation_life_cycle))
        self.executor = add(NamedKind("executors", PluginDescription, LOCAL_LIFE_CYCLE))

        link_secret_life_cycle = replace(SHARED_LIFE_CYCLE, backup=OnBackup.ENCRYPTED)
        self.link_secret = add(SingletonKind("linkkey", LinkSecret, link_secret_life_cycle))
        # Backups omit sessions, because a restore could revive a session that has been ended since.
        self.session = add(NamedKind("sessions", WebSession, not_backed_up))
        self.user = add(NamedKind("people", UserRecord, LOCAL_LIFE_CYCLE))
        role_life_cycle = replace(CONFIG_LIFE_CYCLE, job=OnDelete.KEPT, channel=OnDelete.KEPT)
        self.role = add(NamedKind("roles", Role, replace(role_life_cycle, standby=OnStandby.TWO_WAY)))
        self.token = add(NamedKind("tokens", TokenRecord, replace(LOCAL_LIFE_CYCLE, growth=OnJoin.PROTECTED)))
        self.idempotency_record = add(LabelledKind("receipts", records.IdempotencyRecord, outlives_job, mirrored=False))
        self.audit_event = add(NamedKind("activity", AuditEvent, replace(outlives_job, channel=OnDelete.KEPT)))

        for kind in extra_kinds:
            add(kind)

        self.lease = add(SingletonKind("lease", records.Lease, not_backed_up, mirrored=False))
        # A mirror loads the epoch last, so that it notices a store that was emptied while it loaded.
        self.epoch = add(SingletonKind("leader/epoch", records.Epoch, LOCAL_LIFE_CYCLE))

        self.dependency_marker = f"{root}lineage"
        """A marker that is rewritten whenever a record begins to depend on a job or channel. It guards deletions."""
        self.backup_marker = f"{root}backup"
        """A marker that is set while the store is being listed for a backup."""
        self.restore_marker = f"{root}restoring"
        """A marker that is set until a restore has finished."""
        self.moved_marker = f"{root}moved"
        """A marker that is set and deleted by the last commits to SQLite, when the store moves to etcd."""

    def _add[Kind: AnyKind](self, kind: Kind) -> Kind:
        if kind.name in self.kinds:
            raise ValueError(f"two kinds of records are called {kind.name!r}")
        self.kinds[kind.name] = kind.bind(self.root)
        return self.of(kind)

    def of[Kind: AnyKind](self, kind: Kind) -> Kind:
        """Return the copy of `kind` that is bound to this keyspace."""
        return cast("Kind", self.kinds[kind.name])

    def split(self, key: str) -> tuple[str, str, str]:
        """Return (kind, name, rest) of a key of this keyspace: `jobs/a` is ("jobs", "a", "")."""
        kind, _, tail = key[len(self.root) :].partition("/")
        name, _, rest = tail.partition("/")
        return kind, name, rest
