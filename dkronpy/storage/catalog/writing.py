"""The base classes and errors of the writers, through which servers change records in the store.

A writer reads a record from the mirror, the server's in-memory copy of the store. It commits on the condition that the
record is unchanged, and retries after a conflict. A write returns once the mirror shows it."""

import random
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from typing import Any, ClassVar, Final, NamedTuple, Self

import msgspec

from dkronpy.core.model.auth.audit import MAX_DETAIL_CHARS, AuditAction, AuditEvent, ObjectKind, changed_fields
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import ConcurrencyGroup, IdempotencyRecord, IdempotentRequest
from dkronpy.core.planner.state.rename import RenameStage
from dkronpy.core.values.differences import FieldValues, diff_for_audit
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.cascade import Cascade, Orphan
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import AnyKind, RecordKind
from dkronpy.storage.catalog.mirror import EMPTY_STORE_MESSAGE, Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.store import contract
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, Store
from dkronpy.storage.store.group_commit import CommitGrouper

# ---- Errors.


class JobError(Exception):
    """A write that can't be done. `field` names the job's field at fault, or is "" for the job as a whole."""

    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field


class JobNotFoundError(JobError):
    def __init__(self, name: str) -> None:
        super().__init__("name", f"there is no job {name!r}")


class NotExternalError(JobError):
    """An external run was reported for a job that the cluster's own nodes run."""

    def __init__(self, name: str, executor: str) -> None:
        message = f"job {name!r} has the executor {executor!r}: only runs of external jobs can be reported"
        super().__init__("executor", message)


class CannotStartError(JobError):
    """No node runs the job, so it can't be started."""


def check_startable(job: Job) -> None:
    """Raise CannotStartError for an external job, or for a shadow job, which only records when it would have run."""
    if job.is_external:
        fix = "it runs elsewhere, so start it there"
        raise CannotStartError("executor", f"job {job.name!r} has the executor external: {fix}")
    if job.shadow:
        fix = f"move it here from its old scheduler (dkron cut-over {job.name}), or set shadow to false"
        raise CannotStartError("shadow", f"job {job.name!r} is a shadow, which starts nothing: {fix}")


class WrongSchedulerError(JobError):
    """The job is being migrated, and the request doesn't fit the scheduler that currently runs it."""


class NotBrokenError(JobError):
    """The job has no failure that somebody could acknowledge."""


class ParentNotFoundError(JobError):
    """The named parent does not exist."""


class HasDependentsError(JobError):
    """A record can't be deleted because other records refer to it, such as a parent job or a calendar in use."""


class RecordExistsError(JobError):
    """There is another object of this name, which can't be replaced."""


class NameBusyError(RecordExistsError):
    """Something that ends by itself still uses a job's name."""

    def __init__(self, reason: str) -> None:
        super().__init__("name", f"{reason}: try again later")


class EditConflictError(JobError):
    """The job is not at the revision that the caller expects."""


class AlreadyDoneError(JobError):
    """Another request with the same Idempotency-Key has been carried out."""


class OwnedByDirectoryError(JobError):
    """A job or concurrency group was loaded from the directory `source`, and must be changed there. `command` is the
    command that detaches it from the directory."""

    def __init__(self, subject: str, source: str, command: str) -> None:
        where = f"{subject} comes from the directory {source} on the servers"
        super().__init__("source", f"{where}: change it there, or detach it ({command}, ?take=true)")

    @classmethod
    def job(cls, job: Job) -> Self:
        return cls(f"job {job.name!r}", job.source, f"dkron job detach {job.name}")

    @classmethod
    def group(cls, name: str, group: ConcurrencyGroup) -> Self:
        return cls(f"concurrency group {name!r}", group.source, f"dkron group set {name!r} --detach")


def is_owned_by_directory(record: Job | ConcurrencyGroup, source: str, take: bool) -> bool:
    """Return whether a job or group comes from another directory than `source` and is not being detached."""
    return record.source not in ("", source) and not take


# ---- Guarded commits, which return once the local mirror shows them.

type Now = Callable[[], TimeNs]
"""A function that returns the time that the servers agree on."""
type CommitFunction = Callable[[Sequence[Guard], Sequence[Operation]], Awaitable[int | None]]

REQUEST_ORIGIN: Final = ContextVar("origin", default="")
"""The address from which the current request came."""


class KeyedRequest(NamedTuple):
    """A request with an Idempotency-Key: the `id` of its idempotency record, and the `digest` of its content."""

    id: tuple[str, str]
    digest: str


CURRENT_KEYED_REQUEST: Final = ContextVar[KeyedRequest | None]("keyed", default=None)
"""The current request, if it has an Idempotency-Key."""


class Precondition(NamedTuple):
    """What a request expects of a named record. `check` gets its revision, or 0 if it is absent, and may raise."""

    kind: str
    name: str
    check: Callable[[int], object]


CURRENT_PRECONDITION: Final = ContextVar[Precondition | None]("precondition", default=None)


class WriteHooks:
    """Lets a feature take part in the writes of records that it doesn't own. The default methods do nothing."""

    def check_edit(self, mirror: Mirror, old: Job, new: Job | None) -> None:
        """Raise JobError to refuse an edit of a job, or its deletion if `new` is None."""

    def with_deletion(self, mirror: Mirror, kind: AnyKind, key: str, record: Any, now: TimeNs) -> Sequence[Operation]:
        """Return more operations for the commit that deletes a named record, such as a secret."""
        return ()


class Writer:
    """The base of the classes that write records. Their methods let the store's errors pass through."""

    def __init__(self, store: Store, mirror: Mirror, now: Now, hooks: Sequence[WriteHooks] = ()) -> None:
        self._store = store
        self._grouper = CommitGrouper(store)
        self._mirror = mirror
        self._keys = mirror.keys
        self._now = now
        self._hooks = hooks

    def _require_job(self, name: str) -> Versioned[Job]:
        if (job := self._mirror.jobs.get(name)) is None:
            raise JobNotFoundError(name)
        return job

    def _check_not_renaming(self, name: str, *stages: RenameStage) -> None:
        for rename in self._mirror.renames_in(*stages).values():
            if rename.involves(name):
                raise NameBusyError(f"a rename from or to {name!r} has not finished")

    async def _update[Id, Record, New](
        self,
        kind: RecordKind[Id, Record],
        id: Id,
        make: Callable[[Record | None], New],
        audit: Callable[[Record | None, New], Put] | None = None,
        commit: CommitFunction | None = None,
    ) -> tuple[Record | None, New]:
        """Replace a record by `make(old)`, and return the old and the new value. None stands for an absent record.

        After a conflict, `make` is called again with the current value. Nothing is written if it changes nothing.
        `audit` builds the audit event from both values, and `commit` takes the place of `_commit`."""
        key = self._keys.of(kind).key(id)
        while True:
            current = self._mirror.get(kind, id)
            old = None if current is None else current.value
            new = make(old)
            if new == old:
                if await self._confirm_unchanged(key, current):
                    return old, new
                continue
            operations: list[Operation] = [Delete(key) if new is None else Put(key, encode(new))]
            if new is None:
                for hooks in self._hooks:
                    operations += hooks.with_deletion(self._mirror, kind, key, old, self._now())
            if audit is not None:
                operations.append(audit(old, new))
            if await (commit or self._commit)([guard_unchanged(key, current)], operations) is not None:
                return old, new

    async def _commit_deletion(
        self, guards: Sequence[Guard], operations: Sequence[Operation], cascade: Cascade, by: str
    ) -> int | None:
        """Commit the deletion of a job or a channel like `_commit`, with the records that depend on it.

        If they don't all fit into one commit, the excess goes first. A caller that fails midway can then try again,
        whereas nobody would come back for records that outlast the deletion."""

        async def commit(batch: Sequence[Orphan], *more: Operation) -> int | None:
            deletes = [Delete(orphan.guard.key) for orphan in batch]
            events = [self._audit(by, AuditAction.DELETED, kind, name, old=values) for _, kind, name, values in batch]
            return await self._commit([*guards, *(orphan.guard for orphan in batch)], [*more, *deletes, *events])

        operations = [*operations, *cascade.operations]
        # Each orphan needs a guard, a deletion and an audit event.
        room = (contract.MAX_COMMIT_PARTS - len(guards) - len(operations)) // 3
        orphans = cascade.orphans
        while len(orphans) > room:
            if await commit(orphans[:room]) is None:
                return None
            orphans = orphans[room:]
        return await commit(orphans, *operations)

    async def _commit(
        self, guards: Sequence[Guard], operations: Sequence[Operation], effect: IdempotentRequest | None = None
    ) -> int | None:
        """Commit, and return the new revision once the mirror shows it. After a conflict, return None once the mirror
        shows the conflicting change, so that the caller can retry.

        `effect` describes what the commit does for the current request. If that request has an Idempotency-Key, the
        commit includes its idempotency record, or raises AlreadyDoneError if the record exists."""
        record_key = None
        if effect is not None and (request := CURRENT_KEYED_REQUEST.get()) is not None:
            record_key = self._keys.idempotency_record(*request.id)
            guards = [Guard(record_key, 0), *guards]
            operations = [*operations, Put(record_key, encode(IdempotencyRecord(request.digest, self._now(), effect)))]
        try:
            revision = await self._commit_unless_emptied(guards, operations)
        except contract.StoreConflictError as conflict:
            if conflict.key == record_key:
                raise AlreadyDoneError("", "a request with this Idempotency-Key has been carried out") from None
            await self._catch_up(conflict.key)
            return None
        await self._mirror.wait_for_revision(revision)
        return revision

    async def use_up_key(self, effect: IdempotentRequest) -> None:
        """Record the current request although it has changed nothing, if it has an Idempotency-Key. A copy that a
        hanging server carries out later could change something."""
        while CURRENT_KEYED_REQUEST.get() is not None and await self._commit([], [], effect) is None:
            pass

    async def _commit_unless_emptied(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Commit, but raise StoreUnavailableError if the store has lost its contents. Guards of absent keys also hold
        in an empty store. So a commit with only such guards is also guarded by the leader's epoch record, which is
        never deleted."""
        if self._mirror.epoch is None or any(each.revision for each in guards):
            return await self._grouper.commit(guards, operations)
        key = self._keys.epoch()
        revision = self._mirror.epoch.revision
        while True:
            try:
                return await self._grouper.commit([*guards, Guard(key, revision)], operations)
            except contract.StoreConflictError as conflict:
                if conflict.key != key:
                    raise
            if (entry := await self._store.get(key)) is None:
                raise contract.StoreUnavailableError(EMPTY_STORE_MESSAGE)
            # The epoch has only changed because there is a new leader, which is no conflict for this commit.
            revision = entry.revision

    async def _catch_up(self, key: str) -> contract.StoreEntry | None:
        """Return what the store has under a key, once the mirror has come as far as that write."""
        if (entry := await self._store.get(key)) is not None:
            await self._mirror.wait_for_revision(entry.revision)
        return entry

    async def _confirm_unchanged[Record](self, key: str, mirrored: Versioned[Record] | None) -> bool:
        """Return whether the store still has a record as the mirror shows it, so that a write that changes nothing can
        be acknowledged. If not, return once the mirror has changed. Await nothing between reading `mirrored` and
        this call."""
        mirror_revision = self._mirror.revision
        entry = await self._store.get(key)
        if (0 if entry is None else entry.revision) == (0 if mirrored is None else mirrored.revision):
            return True
        await self._mirror.wait_for_revision(mirror_revision + 1)
        return False

    async def _guard_dependencies(self) -> Guard:
        """Wait until the mirror shows all records that currently depend on jobs or channels. Return a guard that fails
        if another such record is added."""
        marker = await self._catch_up(self._keys.dependency_marker)
        return Guard(self._keys.dependency_marker, 0 if marker is None else marker.revision)

    def _audit(
        self,
        by: str,
        action: AuditAction,
        kind: ObjectKind,
        name: str = "",
        *,
        run: str = "",
        detail: str = "",
        old: FieldValues | None = None,
        new: FieldValues | None = None,
        version: int = 0,
    ) -> Put:
        """Return the operation that writes an audit event, for the commit that the event describes. The event keeps the
        values in which `old` and `new` differ. For a job, it only names the `version`."""
        changes, truncated = diff_for_audit(old, new) if old or new else ((), False)
        detail = detail[:MAX_DETAIL_CHARS]
        origin = REQUEST_ORIGIN.get()
        event = AuditEvent(self._now(), by, action, kind, name, run, detail, origin, 1, changes, truncated, version)
        return Put(self._keys.audit_event(audit_id(event)), encode(event))

    def _audit_callback(
        self, by: str, action: AuditAction, kind: ObjectKind, name: str
    ) -> Callable[[object, object], Put]:
        """Return the `audit` argument of `_update` for an event that doesn't depend on the record's values."""
        return lambda _old, _new: self._audit(by, action, kind, name)

    def _put_revisions(
        self, revisions: Sequence[Job], by: str, restored: JobState | None = None, dependents: int = 0
    ) -> list[Put]:
        """Return the operations that record an edit for each of a job's revisions, and store the last revision as its
        definition. `restored` and `dependents` are those of `Edit`."""
        newest = revisions[-1]
        edits = [Edit(job.since, by, job, restored, dependents) for job in revisions]
        puts = [Put(self._keys.edit(newest.name, edit.since), encode(edit)) for edit in edits]
        return [Put(self._keys.job(newest.name), encode(newest)), *puts]

    def _free_run_id(self, job: str, preferred: int, stride: int = 1) -> int:
        """Return the first run id from `preferred` on that no run and no run request of the job has."""
        while (job, preferred) in self._mirror.run_records or (job, preferred) in self._mirror.triggers:
            preferred += stride
        return preferred


def audit_id(event: AuditEvent) -> str:
    """Return a new id for an audit event. Ids sort by time."""
    return f"{event.at:020d}-{random.getrandbits(24):06x}"


def guard_unchanged[Record](key: str, read: Versioned[Record] | None) -> Guard:
    """Return the condition that a record is still as it was read."""
    return Guard(key, 0 if read is None else read.revision)


# ---- Things that users name and edit: roles, tokens, concurrency groups, calendars, channels and secrets.


class NamedRecords[Stored](Writer, ABC):
    """The records of one kind, by name. Each change is audited in its commit, and made again after a conflict."""

    _audited_as: ClassVar[ObjectKind]
    _stored_under: ClassVar[str]
    """The name of the records' kind in `Keys`."""

    @property
    def _kind(self) -> RecordKind[str, Stored]:
        return self._keys.kinds[self._stored_under]

    @abstractmethod
    def _audit_values(self, name: str, record: Stored) -> FieldValues:
        """Return the values that audit events keep of a record that is not deleted. Secrets must be concealed."""

    def _content(self, record: Stored) -> msgspec.Struct | None:
        """Return the part of a record that users edit, or None if the record only marks a deletion."""
        assert isinstance(record, msgspec.Struct), "all records are structs"
        return record

    def _hidden_changes(self, name: str, old: Stored, new: Stored) -> Sequence[str]:
        """Return the changed fields that `_content` doesn't show."""
        return ()

    def _get(self, name: str) -> Stored | None:
        current = self._mirror.get(self._kind, name)
        return None if current is None else current.value

    async def _put[New](
        self, name: str, make: Callable[[Stored | None], New], *, by: str, commit: CommitFunction | None = None
    ) -> tuple[Stored | None, New]:
        """Replace a record by `make(old)`, and return the old and the new value. None stands for an absent record."""

        def audit(old: Stored | None, new: Any) -> Put:
            hidden = () if old is None or new is None else self._hidden_changes(name, old, new)
            before, after = (None if record is None else self._content(record) for record in (old, new))
            action = AuditAction.CREATED if before is None else AuditAction.CHANGED
            if after is None:
                action = AuditAction.DELETED
            detail = ", ".join((*changed_fields(before, after), *hidden))
            old_values = None if old is None or before is None else self._audit_values(name, old)
            new_values = None if after is None else self._audit_values(name, new)
            return self._audit(by, action, self._audited_as, name, detail=detail, old=old_values, new=new_values)

        def make_if_expected(old: Stored | None) -> New:
            expected = CURRENT_PRECONDITION.get()
            if expected is not None and (expected.kind, expected.name) == (self._stored_under, name):
                current = self._mirror.get(self._kind, name)  # The commit is guarded by this revision.
                expected.check(0 if current is None or self._content(current.value) is None else current.revision)
            return make(old)

        return await self._update(self._kind, name, make_if_expected, audit, commit)

    async def _delete(self, name: str, check: Callable[[Stored | None], None], *, by: str) -> Stored | None:
        """Delete a record unless `check` raises an error, and return it as it was, or None if there is none."""
        old, _ = await self._put(name, check, by=by)
        return old
