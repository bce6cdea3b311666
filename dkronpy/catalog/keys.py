"""The keys of the store, and the record that each of them holds."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any, Final, Generic, TypeVar
from urllib.parse import quote, unquote

import msgspec

from dkronpy.model.access import Role
from dkronpy.model.activity import AuditEntry
from dkronpy.model.calendar import CalendarRecord
from dkronpy.model.channel import ChannelRecord
from dkronpy.model.cluster_zone import ClusterZone
from dkronpy.model.comparison import ComparisonRecord
from dkronpy.model.credentials import Link, LinkSecret, PersonRecord, SecretRecord, TokenRecord, WebSession
from dkronpy.model.execution import execution_id, parse_execution_id
from dkronpy.model.external_runs import HostReport, PingKey
from dkronpy.model.job import Edit, Job, JobState
from dkronpy.model.limits import Limits
from dkronpy.model.moving import Move
from dkronpy.model.notification import Alarm, Notification
from dkronpy.model.options import Description
from dkronpy.model.order import Key
from dkronpy.model.records import (
    Backfill,
    Clear,
    ClusterSettings,
    ConcurrencyGroup,
    Cursor,
    Drain,
    Epoch,
    FileMark,
    ImportedRuns,
    KillRecord,
    Lease,
    Pause,
    Receipt,
    RunRecord,
    SourceRecord,
    TriggerRecord,
)
from dkronpy.model.saved_view import ViewRecord
from dkronpy.model.silence import Silence
from dkronpy.model.standby import Deletion, Pairing
from dkronpy.model.takeover import Takeover
from dkronpy.model.told import Absences
from dkronpy.model.untagged import Growth

# ---- The forms of keys. Each class builds and parses one form; `Keys` uses them to declare each kind of record.

Id = TypeVar("Id")
Record = TypeVar("Record")


class RecordKind(ABC, Generic[Id, Record]):
    """One kind of record. Called with what identifies a record, a kind returns its key. `name` is the first part of its
    keys. With `mirrored`, servers keep all records of the kind in memory."""

    def __init__(self, root: str, path: str, record: type[Record], *, mirrored: bool = True) -> None:
        self.name = path.partition("/")[0]
        self.mirrored = mirrored
        self.decode = msgspec.json.Decoder(record).decode
        self._path = root + path

    @abstractmethod
    def key(self, id: Id) -> str:
        """Return the key of the record that a mirror holds under `id`."""

    @abstractmethod
    def id(self, name: str, rest: str) -> Id:
        """Return what identifies a record, from the second and the third part of its key."""


class Single(RecordKind[None, Record]):
    """`KIND`: there is only one such record."""

    def __call__(self) -> str:
        return self._path

    def key(self, id: None) -> str:
        return self._path

    def id(self, name: str, rest: str) -> None:
        return None


class Named(RecordKind[str, Record]):
    """`KIND/NAME`, for names that are checked when they are made."""

    def __call__(self, name: str) -> str:
        return f"{self._path}/{name}"

    def key(self, id: str) -> str:
        return self(id)

    def id(self, name: str, rest: str) -> str:
        return name


class Quoted(RecordKind[str, Record]):
    """`KIND/NAME`, for names with any characters: nodes, paths, concurrency groups."""

    def __call__(self, name: str) -> str:
        return f"{self._path}/{quote(name, safe='')}"

    def key(self, id: str) -> str:
        return self(id)

    def id(self, name: str, rest: str) -> str:
        return unquote(name)


class Numbered(RecordKind[tuple[str, int], Record]):
    """`KIND/JOB/NUMBER`. The number has 20 digits, so that keys sort by it."""

    def __call__(self, job: str, number: int) -> str:
        return f"{self._path}/{job}/{number:020d}"

    def prefix(self, job: str) -> str:
        """Return what the keys of a job's records start with."""
        return f"{self._path}/{job}/"

    def key(self, id: tuple[str, int]) -> str:
        return self(*id)

    def id(self, name: str, rest: str) -> tuple[str, int]:
        return name, int(rest)


class Labelled(RecordKind[tuple[str, str], Record]):
    """`KIND/JOB/LABEL`. Receipts have their caller in the place of the job."""

    def __call__(self, job: str, label: str) -> str:
        return f"{self._path}/{job}/{label}"

    def prefix(self, job: str) -> str:
        """Return what the keys of a job's records start with."""
        return f"{self._path}/{job}/"

    def key(self, id: tuple[str, str]) -> str:
        return self(*id)

    def id(self, name: str, rest: str) -> tuple[str, str]:
        return name, rest


class OfExecution(RecordKind[Key, Record]):
    """`KIND/JOB/EXECUTION`."""

    def __call__(self, execution: Key) -> str:
        job, group, attempt, node = execution
        return f"{self._path}/{job}/{execution_id(group, attempt, node)}"

    def key(self, id: Key) -> str:
        return self(id)

    def id(self, name: str, rest: str) -> Key:
        group, attempt, node = parse_execution_id(rest)
        return name, group, attempt, node


AnyKind = RecordKind[Any, Any]


# ---- The kinds of records. Their values are JSON, so that people can read them.

encode: Final = msgspec.json.Encoder().encode


class Keys:
    """The records of one keyspace. `keys.job("a")` is the key of a record, `keys.job.decode` reads its value.

    To add a kind, declare it here. `Mirror` then follows it; give it an attribute there to read its records."""

    def __init__(self, keyspace: str) -> None:
        self.root = root = f"{keyspace}/"
        self.job = Named(root, "jobs", Job)
        self.state = Named(root, "states", JobState)
        self.run = Numbered(root, "runs", RunRecord)
        self.trigger = Numbered(root, "triggers", TriggerRecord)
        self.host_report = Labelled(root, "hostreports", HostReport)
        self.ping = Named(root, "pings", PingKey)
        self.kill = OfExecution(root, "kills", KillRecord)
        self.clear = Named(root, "clears", Clear)
        self.imported = Named(root, "imported", ImportedRuns)
        self.calendar = Named(root, "calendars", CalendarRecord)
        self.backfill = Named(root, "backfills", Backfill)
        self.move = Named(root, "moves", Move)
        self.drain = Quoted(root, "drains", Drain)
        self.concurrency_group = Quoted(root, "groups", ConcurrencyGroup)
        self.cursor = Single(root, "cursor", Cursor)
        self.pause = Single(root, "pause", Pause)
        self.pairing = Single(root, "standby", Pairing)
        self.deletion = Quoted(root, "deletions", Deletion)
        """By the key of the deleted record, without the keyspace."""
        self.settings = Single(root, "settings", ClusterSettings)
        self.zone = Single(root, "timezone", ClusterZone)
        self.link = Labelled(root, "links", Link)
        self.link_secret = Single(root, "linkkey", LinkSecret)
        self.source = Quoted(root, "sources", SourceRecord)
        self.channel = Named(root, "channels", ChannelRecord)
        self.secret = Named(root, "secrets", SecretRecord)
        self.session = Named(root, "sessions", WebSession)
        self.person = Named(root, "people", PersonRecord)
        self.role = Named(root, "roles", Role)
        self.token = Named(root, "tokens", TokenRecord)
        self.executor = Named(root, "executors", Description)
        self.notification = Named(root, "notifications", Notification)
        self.silence = Named(root, "silences", Silence)
        self.view = Quoted(root, "views", ViewRecord)
        self.alarm = Quoted(root, "alarms", Alarm)
        self.absences = Quoted(root, "absences", Absences)
        self.node_limits = Quoted(root, "limits", Limits)
        self.growth = Single(root, "growth", Growth)
        self.takeover = Single(root, "takeover", Takeover)
        self.audit_entry = Named(root, "activity", AuditEntry)
        self.epoch = Single(root, "leader/epoch", Epoch)
        self.edit = Numbered(root, "edits", Edit, mirrored=False)
        self.comparison = Named(root, "comparisons", ComparisonRecord, mirrored=False)
        self.lease = Single(root, "lease", Lease, mirrored=False)
        self.file_mark = Quoted(root, "files", FileMark, mirrored=False)
        self.receipt = Labelled(root, "receipts", Receipt, mirrored=False)
        self.kinds: dict[str, AnyKind] = {
            kind.name: kind for kind in vars(self).values() if isinstance(kind, RecordKind)
        }
        """By the first part of their keys, in the order in which a mirror loads them."""
        self.two_way: tuple[AnyKind, ...] = (self.channel, self.secret, self.role, self.view)
        """The kinds that a standby copies, and that people can also write and delete there. The newer change wins."""
        self.lineage = f"{root}lineage"
        """A marker that is rewritten whenever a job gets parents or a silence is created. It guards deletions."""
        self.backup = f"{root}backup"
        """A marker that is set while the store is being listed for a backup."""
        self.moved = f"{root}moved"
        """A marker that is set and deleted by the last commits to SQLite, when the store moves to etcd."""

    def split(self, key: str) -> tuple[str, str, str]:
        """Return (kind, name, rest) of a key of this keyspace: `jobs/a` is ("jobs", "a", "")."""
        kind, _, tail = key[len(self.root) :].partition("/")
        name, _, rest = tail.partition("/")
        return kind, name, rest
