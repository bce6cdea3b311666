"""How servers write to the store, and why a write can fail."""

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from typing import Any, ClassVar, Final, Generic, NamedTuple, Self, TypeAlias, TypeVar

import msgspec

from dkronpy.core.model.auth.activity import MAX_DETAIL, Action, AuditEntry, ObjectKind, changed_fields
from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.records import ConcurrencyGroup, Deed, Receipt
from dkronpy.core.values.differences import FieldValues, differences
from dkronpy.storage.catalog.cascade import Cascade, Orphan
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import AnyKind, RecordKind
from dkronpy.storage.catalog.mirror import EMPTY, Mirror, Versioned
from dkronpy.storage.store.contract import MAX_PARTS, Conflict, Delete, Guard, Operation, Put, Store, Unavailable

# ---- Errors.

MOST_NAMED: Final = 10
"""The most jobs or tokens that an error names."""


class JobError(Exception):
    """A write that can't be done. `field` names the job's field at fault, or is "" for the job as a whole."""

    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field


class JobNotFound(JobError):
    def __init__(self, name: str) -> None:
        super().__init__("name", f"there is no job {name!r}")


class RunsHere(JobError):
    """Nodes run the job, so nobody else can report runs of it."""

    def __init__(self, name: str, executor: str) -> None:
        super().__init__(
            "executor", f"job {name!r} has the executor {executor!r}: only runs of external jobs can be reported"
        )


class CannotStart(JobError):
    """No node runs the job, so it can't be started."""


def check_startable(job: Job) -> None:
    """Raise CannotStart if the job runs elsewhere, or is a shadow."""
    name = job.name
    if job.external:
        raise CannotStart("executor", f"job {name!r} has the executor external: it runs elsewhere, so start it there")
    if job.shadow:
        fix = f"move it here from its old scheduler (dkron take {name}), or set shadow to false"
        raise CannotStart("shadow", f"job {name!r} is a shadow, which starts nothing: {fix}")


class WrongSide(JobError):
    """The job moves between schedulers, and this doesn't fit the side that it is on."""


class NotBroken(JobError):
    """The job has no failure that somebody could take."""


class ParentNotFound(JobError):
    """The named parent does not exist."""


class HasDependents(JobError):
    """Other jobs name the job as a parent, or use the calendar, so it can't be deleted."""


class NameTaken(JobError):
    """There is another object of this name, which can't be replaced."""


class EditConflict(JobError):
    """The job is not at the revision that the caller expects."""


class AlreadyDone(JobError):
    """Another request with the same Idempotency-Key has been carried out."""


class Owned(JobError):
    """`what`, a job or a concurrency group, comes from a directory, so only changes there count. `command` takes it
    over."""

    def __init__(self, what: str, source: str, command: str) -> None:
        where = f"{what} comes from the directory {source} on the servers"
        super().__init__("source", f"{where}: change it there, or take it over ({command}, ?take=true)")

    @classmethod
    def job(cls, job: Job) -> Self:
        return cls(f"job {job.name!r}", job.source, f"dkron job take {job.name}")

    @classmethod
    def group(cls, name: str, group: ConcurrencyGroup) -> Self:
        return cls(f"concurrency group {name!r}", group.source, f"dkron group set {name!r} --take")


def first_names(names: Sequence[str]) -> str:
    """Return the first names and how many more there are, for an error."""
    more = f" and {len(names) - MOST_NAMED} more" if len(names) > MOST_NAMED else ""
    return ", ".join(names[:MOST_NAMED]) + more


def is_owned(record: Job | ConcurrencyGroup, source: str, take: bool) -> bool:
    """Whether a job or group comes from another directory than `source` and is not being taken over."""
    return record.source not in ("", source) and not take


# ---- Guarded commits, which return once the local mirror shows them.

Id = TypeVar("Id")
Record = TypeVar("Record")
New = TypeVar("New")
Commit: TypeAlias = Callable[[Sequence[Guard], Sequence[Operation]], Awaitable[int | None]]

ORIGIN: Final = ContextVar("origin", default="")
"""The address from which the current request came."""


class KeyedRequest(NamedTuple):
    """A request with an Idempotency-Key: the `id` of its receipt, and the `digest` of its content."""

    id: tuple[str, str]
    digest: str


KEYED: Final = ContextVar[KeyedRequest | None]("keyed", default=None)
"""The current request, if it has such a key."""


class WriteHooks:
    """What a feature adds to the writes of other records than its own. The defaults add nothing."""

    def check_edit(self, mirror: Mirror, old: Job, new: Job | None) -> None:
        """Raise JobError to refuse an edit of a job, or its deletion if `new` is None."""

    def with_deletion(self, mirror: Mirror, kind: AnyKind, key: str, record: Any, now: int) -> Sequence[Operation]:
        """Return more operations for the commit that deletes a named record, such as a secret."""
        return ()


class Writer:
    """Base of the classes that write records of one keyspace. `now` gives ns since the epoch. Store errors pass
    through."""

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int], hooks: Sequence[WriteHooks] = ()) -> None:
        self._store = store
        self._mirror = mirror
        self._keys = mirror.keys
        self._now = now
        self._hooks = hooks

    async def _update(
        self,
        kind: RecordKind[Id, Record],
        id: Id,
        make: Callable[[Record | None], New],
        audit: Callable[[Record | None, New], Put] | None = None,
        commit: Commit | None = None,
    ) -> tuple[Record | None, New]:
        """Replace one record by what `make` returns for it, and return both. None stands for an absent record.

        After a conflict, `make` is called again with the new value. Nothing is written if it changes nothing.
        `audit` makes the audit entry from both values, and `commit` takes the place of `_commit`."""
        key = self._keys.of(kind).key(id)
        while True:
            current = self._mirror.get(kind, id)
            old = None if current is None else current.value
            new = make(old)
            if new == old:
                if await self._confirm(key, current):
                    return old, new
                continue
            operations: list[Operation] = [Delete(key) if new is None else Put(key, encode(new))]
            if new is None:
                for hooks in self._hooks:
                    operations += hooks.with_deletion(self._mirror, kind, key, old, self._now())
            if audit is not None:
                operations.append(audit(old, new))
            if await (commit or self._commit)([guard(key, current)], operations) is not None:
                return old, new

    async def _commit_deletion(
        self, guards: Sequence[Guard], operations: Sequence[Operation], cascade: Cascade, by: str
    ) -> int | None:
        """Commit the deletion of a job or a channel like `_commit`, with the records that depend on it.

        If they don't all fit into one commit, the excess goes first. A caller that fails midway can then try again,
        whereas nobody would come back for records that outlast the deletion."""

        async def commit(batch: Sequence[Orphan], *more: Operation) -> int | None:
            deletes = [Delete(one.guard.key) for one in batch]
            entries = [self._audit(by, Action.DELETED, one.kind, one.name, old=one.values) for one in batch]
            return await self._commit([*guards, *(one.guard for one in batch)], [*more, *deletes, *entries])

        operations = [*operations, *cascade.operations]
        room = (MAX_PARTS - len(guards) - len(operations)) // 3  # a guard, a deletion and an audit entry for each
        orphans = cascade.orphans
        while len(orphans) > room:
            if await commit(orphans[:room]) is None:
                return None
            orphans = orphans[room:]
        return await commit(orphans, *operations)

    async def _commit(
        self, guards: Sequence[Guard], operations: Sequence[Operation], deed: Deed | None = None
    ) -> int | None:
        """Return the new revision once the mirror shows it. After a conflict, return None once the mirror shows what
        collided.

        With a `deed`, the commit is the effect of the current request. If that has a key, the commit includes its
        receipt, or raises AlreadyDone."""
        receipt = None
        if deed is not None and (keyed := KEYED.get()) is not None:
            receipt = self._keys.receipt(*keyed.id)
            guards = [Guard(receipt, 0), *guards]
            operations = [*operations, Put(receipt, encode(Receipt(keyed.digest, self._now(), deed)))]
        try:
            revision = await self._commit_unless_emptied(guards, operations)
        except Conflict as conflict:
            if conflict.key == receipt:
                raise AlreadyDone("", "a request with this Idempotency-Key has been carried out") from None
            entry = await self._store.get(conflict.key)
            await self._mirror.reached(0 if entry is None else entry.revision)
            return None
        await self._mirror.reached(revision)
        return revision

    async def _commit_unless_emptied(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Guards of absent keys also hold in a store that has come back empty. So a commit that has no others is
        guarded by the epoch, too. Raises Unavailable if that is gone."""
        if self._mirror.epoch is None or any(each.revision for each in guards):
            return await self._store.commit(guards, operations)
        key, revision = self._keys.epoch(), self._mirror.epoch.revision
        while True:
            try:
                return await self._store.commit([*guards, Guard(key, revision)], operations)
            except Conflict as conflict:
                if conflict.key != key:
                    raise
            if (entry := await self._store.get(key)) is None:
                raise Unavailable(EMPTY)
            revision = entry.revision

    async def _confirm(self, key: str, mirrored: Versioned[Record] | None) -> bool:
        """Return whether the store still has a record as the mirror shows it, so that a write that changes nothing can
        be acknowledged. If not, return once the mirror has changed. Await nothing between reading `mirrored` and
        this call."""
        shown = self._mirror.revision
        entry = await self._store.get(key)
        if (0 if entry is None else entry.revision) == (0 if mirrored is None else mirrored.revision):
            return True
        await self._mirror.reached(shown + 1)
        return False

    async def _lineage(self) -> Guard:
        """Wait until the mirror shows all records that depend on jobs and channels by now. Return the condition that
        there are no new ones."""
        mark = await self._store.get(self._keys.lineage)
        revision = 0 if mark is None else mark.revision
        await self._mirror.reached(revision)
        return Guard(self._keys.lineage, revision)

    def _audit(
        self,
        by: str,
        action: Action,
        kind: ObjectKind,
        name: str = "",
        *,
        run: str = "",
        detail: str = "",
        old: FieldValues | None = None,
        new: FieldValues | None = None,
        version: int = 0,
    ) -> Put:
        """Return the operation that writes an audit entry. It belongs in the commit that it is about. The entry keeps
        the values in which `old` and `new` differ. For a job, it only names the `version`."""
        changes, cut = differences(old, new) if old or new else ((), False)
        detail = detail[:MAX_DETAIL]
        entry = AuditEntry(self._now(), by, action, kind, name, run, detail, ORIGIN.get(), 1, changes, cut, version)
        return Put(self._keys.audit_entry(audit_id(entry)), encode(entry))

    def _put_revisions(self, revisions: Sequence[Job], by: str, restored: JobState | None = None) -> list[Put]:
        """Return the operations that make the last of a job's revisions its definition, and record an edit for each.
        `restored` are the counters that a restore brings along."""
        keys, newest = self._keys, revisions[-1]
        return [
            Put(keys.job(newest.name), encode(newest.storable)),
            *(
                Put(keys.edit(job.name, job.since), encode(Edit(job.since, by, job, restored).storable))
                for job in revisions
            ),
        ]

    def _free_group(self, job: str, wanted: int) -> int:
        """Return `wanted`, or the next number that no run and no trigger of the job has."""
        while (job, wanted) in self._mirror.run_records or (job, wanted) in self._mirror.triggers:
            wanted += 1
        return wanted


def audit_id(entry: AuditEntry) -> str:
    """Return a new id for an audit entry. Ids sort by time."""
    return f"{entry.at:020d}-{random.getrandbits(24):06x}"


def guard(key: str, read: Versioned[Record] | None) -> Guard:
    """Return the condition that a record is still as it was read."""
    return Guard(key, 0 if read is None else read.revision)


# ---- Things that users name and edit: roles, tokens, concurrency groups, calendars, channels and secrets.

Stored = TypeVar("Stored")


class NamedRecords(Writer, ABC, Generic[Stored]):
    """The records of one kind, by name. Each change is audited in its commit, and made again after a conflict."""

    _audited_as: ClassVar[ObjectKind]

    @property
    @abstractmethod
    def _kind(self) -> RecordKind[str, Stored]:
        """Where the records are stored."""

    @abstractmethod
    def _values(self, name: str, record: Stored) -> FieldValues:
        """Return the values that acts keep of a record that has a `_content`. Secrets must be concealed."""

    def _content(self, record: Stored) -> msgspec.Struct | None:
        """Return the part of a record that users edit; None if the record only marks a deletion."""
        assert isinstance(record, msgspec.Struct), "all records are structs"
        return record

    def _hidden_changes(self, name: str, old: Stored, new: Stored) -> Sequence[str]:
        """Return the changed fields that `_content` doesn't show."""
        return ()

    def _get(self, name: str) -> Stored | None:
        current = self._mirror.get(self._kind, name)
        return None if current is None else current.value

    async def _put(
        self, name: str, make: Callable[[Stored | None], New], *, by: str, commit: Commit | None = None
    ) -> tuple[Stored | None, New]:
        """Replace a record by what `make` returns for it, and return both. None stands for an absent record."""

        def audit(old: Stored | None, new: Any) -> Put:
            hidden = () if old is None or new is None else self._hidden_changes(name, old, new)
            before, after = (None if record is None else self._content(record) for record in (old, new))
            return self._audit(
                by,
                Action.DELETED if after is None else Action.CREATED if before is None else Action.CHANGED,
                self._audited_as,
                name,
                detail=", ".join((*changed_fields(before, after), *hidden)),
                old=None if old is None or before is None else self._values(name, old),
                new=None if after is None else self._values(name, new),
            )

        return await self._update(self._kind, name, make, audit, commit)

    async def _delete(self, name: str, check: Callable[[Stored | None], None], *, by: str) -> Stored | None:
        """Delete a record unless `check` raises an error, and return it as it was; None if there is none."""
        old, _ = await self._put(name, check, by=by)
        return old
