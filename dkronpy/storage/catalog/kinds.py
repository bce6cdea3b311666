"""Provides the classes with which `keys.py` and the features declare a kind of record in the store: the form of its
keys, the type of its values, and its life cycle. A mirror is a server's in-memory copy of the records."""

import copy
import enum
import functools
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self
from urllib.parse import quote, unquote

import msgspec

from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.model.runs.execution import ExecutionKey, parse_execution_id
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.units import TimeNs

# ---- The life cycle of a record.


class OnBackup(enum.Enum):
    """What a backup and a restore do with a record."""

    RESTORED = enum.auto()
    ENCRYPTED = enum.auto()
    """The record is restored, but the backup has it encrypted, because whoever knows it can start or report runs."""
    OMITTED = enum.auto()


class OnJoin(enum.Enum):
    """What happens to a record when one server joins another, and each has its own embedded store. The server that is
    joined moves all its records to etcd. The joining server discards its store, unless that has protected records."""

    MOVED = enum.auto()
    PROTECTED = enum.auto()
    """The record is moved like any other, but a joining server that has such a record refuses to discard its store."""


class OnStandby(enum.Enum):
    """Whether a standby cluster, which is ready to take over, copies a record from the active cluster."""

    NOT_COPIED = enum.auto()
    COPIED = enum.auto()
    TWO_WAY = enum.auto()
    """Users can also write and delete the record on the standby, and the newer change wins. The record needs the
    fields `since` and `by`."""


class OnDelete(enum.Enum):
    """What happens to a record when a job or a channel that it names is deleted."""

    UNRELATED = enum.auto()
    """The record refers to no job, or to no channel."""
    REFUSED = enum.auto()
    """The deletion is refused while the record refers to the job or channel."""
    DELETED = enum.auto()
    """The record has the same name, and is deleted in the same commit."""
    DELETED_LATER = enum.auto()
    """The leader deletes the record once it has no more use for it."""
    KEPT = enum.auto()
    """The record stays, because it describes the past, or also applies to a later job or channel of that name."""


@dataclass(frozen=True)
class DeletedWithLast:
    """A rule that deletes a record together with the last job or channel that it refers to. `names(record)` returns
    these jobs or channels. `audit_values(id, record)` returns the kind, name and old values for the audit event."""

    names: Callable[[Any], Sequence[str]]
    audit_values: Callable[[str, Any], tuple[ObjectKind, str, FieldValues]]


@dataclass(frozen=True)
class LifeCycle:
    """The policies that each kind of record must choose. There are no defaults, so that no policy can be overlooked."""

    backup: OnBackup
    growth: OnJoin
    """What happens when a cluster of one server grows."""
    standby: OnStandby
    job: OnDelete | DeletedWithLast
    channel: OnDelete | DeletedWithLast


# ---- The forms of keys. Each class builds and parses one form.


class RecordKind[Id, Record](ABC):
    """One kind of record. `name` is the first part of its keys. With `mirrored`, servers keep all records of the kind
    in memory. After a clock was ahead, `correct_times(record, now)` returns the record without times later than `now`.
    `rename(rename, record)` returns a mirrored record with the new name of a job that it mentions.

    `Keys` binds a kind to a keyspace. Calling the bound kind with a record's id then returns the record's key."""

    def __init__(
        self,
        path: str,
        record: type[Record],
        life_cycle: LifeCycle,
        *,
        mirrored: bool = True,
        correct_times: Callable[[Record, TimeNs], Record] | None = None,
        rename: Callable[[Rename, Record], Record] | None = None,
    ) -> None:
        self.name = path.partition("/")[0]
        self.life_cycle = life_cycle
        self.mirrored = mirrored
        self.correct_times = correct_times
        self.rename = rename
        self.just_written: Mapping[bytes | str, Record] = {}
        """The records of the leader's newest step by their JSON, so that its own mirror need not decode them."""
        self._decoder = msgspec.json.Decoder(record)
        self._relative_path = path
        self._root: str | None = None

    @functools.cached_property
    def _path(self) -> str:
        assert self._root is not None, "a key needs a keyspace: take the kind from `Keys.of`"
        return self._root + self._relative_path

    @property
    def is_keyed_by_job(self) -> bool:
        """Whether the keys begin with the name of the job that owns the record. Such a name is never quoted."""
        return self.life_cycle.job in (OnDelete.DELETED, OnDelete.DELETED_LATER) and not isinstance(self, QuotedKind)

    def bind(self, root: str) -> Self:
        """Return a copy of this kind that is bound to the keyspace whose keys begin with `root`."""
        kind = copy.copy(self)
        kind._root = root
        return kind

    def decode(self, value: bytes | str) -> Record:
        known = self.just_written.get(value) if self.just_written else None
        return self._decoder.decode(value) if known is None else known

    @abstractmethod
    def key(self, id: Id) -> str:
        """Return the key of the record that a mirror holds under `id`."""

    @abstractmethod
    def id(self, name: str, rest: str) -> Id:
        """Return what identifies a record, from the second and the third part of its key."""


class SingletonKind[Record](RecordKind[None, Record]):
    """A kind with only one record, whose key is `KIND`."""

    def __call__(self) -> str:
        return self._path

    def key(self, id: None) -> str:
        return self._path

    def id(self, name: str, rest: str) -> None:
        return None


class NamedKind[Record](RecordKind[str, Record]):
    """A kind with keys of the form `KIND/NAME`, for validated names that need no escaping."""

    def __call__(self, name: str) -> str:
        return f"{self._path}/{name}"

    def key(self, id: str) -> str:
        return self(id)

    def id(self, name: str, rest: str) -> str:
        return name


class QuotedKind[Record](NamedKind[Record]):
    """A kind with keys of the form `KIND/NAME`, for names with any characters: nodes, paths, concurrency groups."""

    def __call__(self, name: str) -> str:
        return f"{self._path}/{quote(name, safe='')}"

    def id(self, name: str, rest: str) -> str:
        return unquote(name)


class NumberedKind[Record](RecordKind[tuple[str, int], Record]):
    """A kind with keys of the form `KIND/JOB/NUMBER`. The number has 20 digits, so that keys sort by it."""

    def __call__(self, job: str, number: int) -> str:
        return f"{self._path}/{job}/{number:020d}"

    def prefix(self, job: str) -> str:
        """Return what the keys of a job's records start with."""
        return f"{self._path}/{job}/"

    def key(self, id: tuple[str, int]) -> str:
        return self(*id)

    def id(self, name: str, rest: str) -> tuple[str, int]:
        return name, int(rest)


class LabelledKind[Record](RecordKind[tuple[str, str], Record]):
    """A kind with keys of the form `KIND/JOB/LABEL`. Idempotency records have their caller instead of a job."""

    def __call__(self, job: str, label: str) -> str:
        return f"{self._path}/{job}/{label}"

    def key(self, id: tuple[str, str]) -> str:
        return self(*id)

    def id(self, name: str, rest: str) -> tuple[str, str]:
        return name, rest


class ExecutionKind[Record](RecordKind[ExecutionKey, Record]):
    """A kind with keys of the form `KIND/JOB/EXECUTION`."""

    def __call__(self, execution: ExecutionKey) -> str:
        return f"{self._path}/{execution.job}/{execution.id}"

    def key(self, id: ExecutionKey) -> str:
        return self(id)

    def id(self, name: str, rest: str) -> ExecutionKey:
        run_id, attempt, node = parse_execution_id(rest)
        return ExecutionKey(name, run_id, attempt, node)


AnyKind = RecordKind[Any, Any]
