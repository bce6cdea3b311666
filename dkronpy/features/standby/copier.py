"""Writes the records of the active cluster to the store of its standby cluster. `replicator.py` fetches them.

Most records are simply overwritten. Users can edit *two-way* records, such as secrets and channels, in either cluster,
so the newer version wins, and a deletion leaves a marker. *Unseen* jobs were edited here while this cluster was active
and never reached the other cluster, so they are kept and reported."""

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from dkronpy.api.base.access import ANONYMOUS
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.planner.state.rename import RenameStage
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.store.channels import ChannelWriter
from dkronpy.features.standby import model
from dkronpy.features.standby.kinds import DELETIONS, PAIRING
from dkronpy.features.standby.model import RECORDS_PER_PAGE, STANDBY_AUTHOR, Pairing, SyncRequest, SyncResponse
from dkronpy.features.standby.renames import RenameRepeater, refers_to_jobs
from dkronpy.features.standby.rules import CopyResult, unseen_jobs
from dkronpy.features.standby.store import relative_key, replicated_kinds, replicated_records
from dkronpy.storage.catalog.job_names import find_new_name
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import AnyKind, OnStandby
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.versions import find_head
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from dkronpy.storage.catalog.writers.secrets import JobSecretWriter, SecretCipher
from dkronpy.storage.catalog.writing import JobNotFoundError, Writer, guard_unchanged
from dkronpy.storage.store.contract import CommitTooLargeError, Delete, Guard, Operation, Put, Store
from dkronpy.util.plain_text import join_names
from dkronpy.util.time_slices import cooperatively

MAX_CONCURRENT_WRITES: Final = 32
MAX_RENAME_WAIT_NS: Final = 5 * SECOND
"""The wait is short, because neither cluster starts runs during a planned switch."""


# These messages say why records can't be copied. `{}` stands for the records' keys.
_UNREADABLE_MESSAGE: Final = "this release can't read {}: upgrade this cluster"
_TOO_LARGE_MESSAGE: Final = "this cluster's store can't hold {}: make it smaller"
_NO_KEY_MESSAGE: Final = (
    "no key of this cluster opens {}: enter the same here, or add the other cluster's key with dkron keyring install"
)
_UNSEEN_MESSAGE: Final = (
    "the other cluster lacks changes that were made here before it took over, to {}: apply them there, or discard "
    "them with dkron standby follow"
)
_DELETED_MESSAGE: Final = (
    "the other cluster still has {}, which was deleted here: delete it there too, or enter it here again"
)
_BUSY_MESSAGE: Final = (
    "the jobs {} and their dependents are out of date, because a rename needs a name that is still in use here: "
    "check that the history works, and that no deleted job is still running"
)
_WRITE_CONFLICT: Final = "again"
"""This result replaces a message if the write has collided with another write, and must be repeated."""


class RecordCopier(Writer):
    """Applies sync responses, and remembers between them which records remain to be copied."""

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], TimeNs], cipher: SecretCipher) -> None:
        super().__init__(store, mirror, now)
        self._jobs = JobRecordWriter(store, mirror, now)
        self._renames = RenameRepeater(store, mirror, now, self._jobs)
        self._busy_since: TimeNs = 0
        self._cipher = cipher
        self.states: dict[str, JobState] = {}
        """The copied job states that remain to be written. They are left to the leader, the only writer of states."""
        self._kinds = replicated_kinds(mirror.keys)
        self._encryption_contexts = {
            CHANNELS.name: ChannelWriter.secret_name_format,
            mirror.keys.secret.name: JobSecretWriter.secret_name_format,
        }
        self.revision = 0
        """The revision of the other cluster's store up to which changes were received. 0 requests a full copy."""
        self.was_interrupted = False
        """Whether a sync has failed since the last response."""
        self._peer_keys: set[str] = set()
        self._to_copy: dict[str, str | None] = {}
        """The JSON of the records that may differ here, by key. None means that the other cluster lacks the record."""

    def next_request(self, status: model.PairingStatus) -> SyncRequest:
        after, resume_after = (0, self.revision) if self.was_interrupted else (self.revision, 0)
        return SyncRequest(status, after, RECORDS_PER_PAGE, resume_after)

    async def copy(self, response: SyncResponse, pairing: Versioned[Pairing]) -> CopyResult | None:
        """Write the records that differ. Return None if the copy needs another response. Raises StoreError."""
        if not await self._queue_changes(response):
            return None
        # Each write requires the pairing record to be unchanged, so that nothing is overwritten after a takeover.
        fence = guard_unchanged(self._keys.of(PAIRING)(), pairing)
        unseen = unseen_jobs(pairing.value, response.stance)
        if unseen and pairing.value.more_unseen is not None:
            unseen = {*unseen, *await self._find_unlisted_jobs(*pairing.value.more_unseen)}
        busy = await self._renames.repeat(self._to_copy, fence, unseen)
        if self._mirror.renames_in(RenameStage.REQUESTED, RenameStage.RECORDS):
            return None
        edited_here = {find_new_name(self._mirror, name) or name for name in unseen}
        self._queue_renamed_jobs()
        keys_by_problem: dict[str, list[str]] = {}
        bulk_prefixes = f"{self._keys.job.name}/", f"{self._keys.state.name}/"
        for batch in await _batches(self._to_copy):
            problems = await asyncio.gather(*(self._write(key, fence, edited_here, busy) for key in batch))
            if _WRITE_CONFLICT in problems:
                return None
            for key, problem in zip(batch, problems, strict=True):
                if problem:
                    keys_by_problem.setdefault(problem, []).append(key)
                elif self._to_copy[key] is not None and key.startswith(bulk_prefixes):
                    del self._to_copy[key]  # A first copy reuses this memory for the records that it writes.
        for keys in keys_by_problem.values():
            keys.sort()
        unseen = tuple(key.partition("/")[2] for key in keys_by_problem.get(_UNSEEN_MESSAGE, ()))
        postponed = await self._delete_jobs(keep={*unseen, *busy})
        self._to_copy = {key: self._to_copy[key] for keys in keys_by_problem.values() for key in keys}
        self._to_copy |= dict.fromkeys(postponed)
        if not self._has_waited_for(busy):
            return None
        if busy:
            keys_by_problem[_BUSY_MESSAGE] = sorted(busy)
        if deleted := sorted(self._deleted_only_here()):
            keys_by_problem[_DELETED_MESSAGE] = deleted
        missing = tuple(problem.format(join_names(keys)) for problem, keys in keys_by_problem.items())
        return CopyResult(missing, unseen, is_behind=bool(busy))

    async def _find_unlisted_jobs(self, after: TimeNs, revision: int) -> list[str]:
        """Return the queued jobs that `Pairing.more_unseen` describes. The revision tells them from later copies."""
        prefix = f"{self._keys.job.name}/"
        keys = (key async for key in cooperatively(self._to_copy) if key.startswith(prefix))
        jobs = (self._mirror.jobs.get(key.removeprefix(prefix)) async for key in keys)
        return [job.value.name async for job in jobs if job and job.value.since > after and job.revision <= revision]

    def _has_waited_for(self, busy: Collection[str]) -> bool:
        """Return whether the copy may be reported: no name is busy, or a takeover must not wait any longer."""
        self._busy_since = (self._busy_since or self._now()) if busy else 0
        return not busy or self._now() - self._busy_since >= MAX_RENAME_WAIT_NS

    def _queue_renamed_jobs(self) -> None:
        """Queue the deletion of jobs that were deleted so soon after their rename that no response had the new name."""
        for name in self._mirror.jobs.keys() & (rename.new for rename in self._mirror.past_renames):
            if (key := relative_key(self._keys, self._keys.job, name)) not in self._peer_keys:
                self._to_copy[key] = None

    async def _queue_changes(self, response: SyncResponse) -> bool:
        """Queue the changed records, and return whether all changes are known now."""
        if response.whole:
            self._peer_keys.clear()
            local_records = cooperatively(replicated_records(self._mirror))
            self._to_copy = {relative_key(self._keys, kind, id): None async for kind, id, _ in local_records}
        self._peer_keys.update(response.records)
        self._to_copy.update(response.records)
        gone = self._peer_keys.intersection(response.deleted)
        self._peer_keys -= gone
        self._to_copy.update(dict.fromkeys(gone))
        self.revision = response.revision
        self.was_interrupted = False
        if response.more:
            return False
        # A server forgets old deletions.
        is_complete = len(self._peer_keys) == response.total
        if not is_complete:
            self.revision = 0
        return is_complete

    async def _write(self, key: str, fence: Guard, unseen: Collection[str], busy: Collection[str]) -> str:
        """Bring one record up to date. Return "", or else the message template that says why that failed."""
        keys = self._keys
        text = self._to_copy[key]
        kind_name, name, rest = keys.split(keys.root + key)
        kind = self._kinds.get(kind_name)
        if kind is None:
            return _UNREADABLE_MESSAGE
        try:
            new: Any = None if text is None else kind.decode(text)
        except msgspec.DecodeError:
            return _UNREADABLE_MESSAGE
        id = kind.id(name, rest)
        stored = self._mirror.get(kind, id)
        old = None if stored is None else stored.value
        if kind is keys.rename:
            return "" if stored else _BUSY_MESSAGE
        if refers_to_jobs(kind, name, new, busy):
            return _UNSEEN_MESSAGE if kind is keys.job and name in unseen else _BUSY_MESSAGE
        if kind is keys.state:
            if new is not None or name not in unseen:
                self.states[name] = new or JobState()
            return ""
        if kind is keys.job:
            is_local_newer = old is not None and (new is None or (new.since < old.since and _has_changed(old, new)))
            if name in unseen and is_local_newer:
                return _UNSEEN_MESSAGE
            operations = () if new is None else await self._job_operations(old, new)
        elif self._should_keep_local(kind, key, old, new):
            return ""
        elif new is not None and self._is_undecryptable(kind, name, new):
            return _NO_KEY_MESSAGE
        else:
            copy = None if new is None else self._as_copy(kind, new)
            if copy == old:
                return ""
            operations = [Delete(kind.key(id)) if copy is None else Put(kind.key(id), encode(copy))]
        return await self._apply([fence, guard_unchanged(kind.key(id), stored)], operations) if operations else ""

    def _as_copy(self, kind: AnyKind, record: Any) -> Any:
        """Return a record of the other cluster as this one stores it."""
        if kind is self._keys.of(DELETIONS) or (kind is self._keys.link and record.by != ANONYMOUS):
            return replace(record, copied=True)
        return replace(record, by=STANDBY_AUTHOR) if kind.life_cycle.standby is OnStandby.TWO_WAY else record

    def _should_keep_local(self, kind: AnyKind, key: str, old: Any, new: Any) -> bool:
        """Return whether the local record `old` wins over the other cluster's record `new`. Either may be None."""
        keys = self._keys
        if kind.life_cycle.standby is OnStandby.TWO_WAY:
            if new is None:
                return old is None or not self._is_deleted_at_peer(key, old)
            return new.since <= (self._local_deletion_time(key) if old is None else old.since)
        if old is None:
            return False
        if kind is keys.of(DELETIONS):
            return not old.copied and (new is None or new.at <= old.at)
        return kind is keys.backfill and new is not None and new.since == old.since and old.cancelled > new.cancelled

    def _local_deletion_time(self, key: str) -> TimeNs:
        """Return when a user deleted the record in this cluster, or -1."""
        marker = self._mirror.get(DELETIONS, key)
        return -1 if marker is None or marker.value.copied else marker.value.at

    def _deleted_only_here(self) -> Iterator[str]:
        """Yield the keys of the secrets and channels that were deleted here, and that the other cluster still has."""
        for key, marker in self._mirror.table(DELETIONS).items():
            kind, _, name = key.partition("/")
            needed = kind in self._encryption_contexts and key in self._peer_keys and key not in self._to_copy
            if needed and not marker.value.copied and self._mirror.get(self._kinds[kind], name) is None:
                yield key

    def _is_deleted_at_peer(self, key: str, record: Any) -> bool:
        """Return whether the other cluster has deleted a record that it lacks, as opposed to never having had it."""
        deletion = self._keys.of(DELETIONS)
        text = self._to_copy.get(relative_key(self._keys, deletion, key))
        return record.by == STANDBY_AUTHOR or (text is not None and deletion.decode(text).at >= record.since)

    def _is_undecryptable(self, kind: AnyKind, name: str, record: Any) -> bool:
        """Return whether a record has secrets that no key of this cluster can decrypt."""
        owner = self._encryption_contexts.get(kind.name)
        if owner is None or not record.sealed:
            return False
        return not self._cipher.is_readable(owner.format(name), record.sealed)

    async def _apply(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> str:
        try:
            return _WRITE_CONFLICT if await self._commit(guards, operations) is None else ""
        except CommitTooLargeError:
            return _TOO_LARGE_MESSAGE

    async def _job_operations(self, old: Job | None, new: Job) -> Sequence[Operation]:
        """Return the writes that copy a job. The copy keeps its timestamps, so it runs at the same times."""
        if old is not None and new.since <= old.since and not _has_changed(old, new):
            return []
        before = 0 if old is None else old.since
        if old is None and new.name in self._mirror.states:  # a deleted job had this name
            before = max((edit.since for edit in await self._jobs.list_edits(new.name)), default=0)
        job = replace(new, since=max(new.since, before + 1))
        return self._put_revisions([job], STANDBY_AUTHOR)

    async def _delete_jobs(self, *, keep: Collection[str]) -> list[str]:
        """Delete the jobs that the other cluster lacks, dependents first, except `keep` and their ancestors. Return
        the keys of those ancestors, which have to be deleted later."""
        prefix = f"{self._keys.job.name}/"
        deleted = (key for key, text in self._to_copy.items() if text is None)
        gone = {key.removeprefix(prefix) for key in deleted if key.startswith(prefix)}.difference(keep)
        while leaves := [name for name in gone if self._may_be_deleted(name, gone)]:
            edited = {name: self._mirror.jobs[name].value.since for name in leaves}
            await self._jobs.delete_independent(edited, by=STANDBY_AUTHOR)
            for name in self._mirror.jobs.keys() & leaves:
                with suppress(JobNotFoundError):  # The leader deletes retired steps by itself.
                    await self._jobs.delete(name, by=STANDBY_AUTHOR, take=True)
        return [prefix + name for name in gone if name in self._mirror.jobs]

    def _may_be_deleted(self, name: str, gone: Collection[str]) -> bool:
        """A chain goes before its steps, so that a takeover never finds it with only some of them."""
        job = self._mirror.definitions.get(name)
        head = find_head(self._mirror, job)
        return job is not None and name not in self._mirror.dependents and (head is None or head.name not in gone)


async def _batches(records: Mapping[str, str | None]) -> Iterator[list[str]]:
    """Split the keys into batches that can be written at the same time. All jobs come before their states, and a chain
    after the steps that its version names."""
    by_kind: dict[tuple[str, bool], list[str]] = {}
    async for key in cooperatively(records):
        is_chain = '"steps":[' in (records[key] or "")  # Decoding each job twice would slow a first copy down.
        by_kind.setdefault((key.partition("/")[0], is_chain), []).append(key)
    return (
        of_kind[start : start + MAX_CONCURRENT_WRITES]
        for _, of_kind in sorted(by_kind.items())
        for start in range(0, len(of_kind), MAX_CONCURRENT_WRITES)
    )


def _has_changed(old: Job, new: Job) -> bool:
    return replace(new, since=old.since) != old
