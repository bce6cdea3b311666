"""Writes the other cluster's records to this store."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import groupby, islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from dkronpy.api.base.access import ANONYMOUS
from dkronpy.core.model.job import Job, JobState
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.store.channels import Channels
from dkronpy.features.standby.kinds import DELETIONS, PAIRING
from dkronpy.features.standby.model import BY, Bulletin, Inquiry, Pairing, Stance, with_counters
from dkronpy.features.standby.rules import Copied
from dkronpy.features.standby.store import relative_key, shared_kinds, shared_records
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import AnyKind, Standby
from dkronpy.storage.catalog.mirror import Mirror, Versioned
from dkronpy.storage.catalog.writers.jobs import Jobs
from dkronpy.storage.catalog.writers.secrets import JobSecrets, Sealing
from dkronpy.storage.catalog.writing import Writer, first_names, guard
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, Store, TooLarge

AT_ONCE: Final = 32
"""Records that are written at the same time."""
PAGE: Final = 10_000
"""Records in a bulletin. A response that takes too long counts as silence."""

_NEWER_KINDS: Final = frozenset({"backfills", "roles", "views", "deletions"})
"""The kinds that release 0.3.0 does not send."""

_UNREADABLE: Final = "this release can't read {}: upgrade this cluster"
_TOO_LARGE: Final = "this cluster's store can't hold {}: make it smaller"
_LOCKED: Final = (
    "no key of this cluster opens {}: enter the same here, or add the other cluster's key with dkron keyring install"
)
_UNSEEN: Final = (
    "the other cluster lacks changes that were made here before it took over, to {}: apply them there, or discard "
    "them with dkron standby follow"
)
_DELETED: Final = "the other cluster still has {}, which was deleted here: delete it there too, or enter it here again"
_AGAIN: Final = "again"
"""In place of a message: the write has collided with another one."""


class Copier(Writer):
    """Follows the records of the other cluster from one bulletin to the next."""

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int], sealing: Sealing) -> None:
        super().__init__(store, mirror, now)
        self._jobs = Jobs(store, mirror, now)
        self._sealing = sealing
        self.states: dict[str, JobState] = {}
        """The states of the other cluster that the leader has yet to write, by job. Nobody else writes states."""
        self._of_old_release = False
        self._kinds = shared_kinds(mirror.keys)
        self._owners = {CHANNELS.name: Channels.owner, mirror.keys.secret.name: JobSecrets.owner}
        self.revision = 0
        """The revision of the other store after which changes are needed; 0 if all records are."""
        self._needs_keys = False
        self._known: set[str] = set()
        """The keys of the other cluster."""
        self._due: dict[str, str | None] = {}
        """The records that may differ here, by key; None if the other cluster has no such record."""

    def inquiry(self, stance: Stance) -> Inquiry:
        """Return the request for the next bulletin."""
        return Inquiry(stance, self.revision, PAGE, self._needs_keys)

    async def copy(self, bulletin: Bulletin, mine: Versioned[Pairing]) -> Copied | None:
        """Write what differs, as long as this cluster's record is `mine`. Return None if it takes another bulletin to
        complete the copy. Raises StoreError."""
        if not self._take(bulletin):
            return None
        fence = guard(self._keys.of(PAIRING)(), mine)
        left: dict[str, list[str]] = {}
        for part in _parts(self._due):
            problems = await asyncio.gather(*(self._write(key, fence, mine.value.unseen) for key in part))
            if _AGAIN in problems:
                return None
            for key, problem in zip(part, problems, strict=True):
                if problem:
                    left.setdefault(problem, []).append(key)
        unseen = tuple(key.partition("/")[2] for key in left.get(_UNSEEN, ()))
        await self._delete_jobs(keep=unseen)
        self._due = {key: self._due[key] for keys in left.values() for key in keys}
        if deleted := sorted(self._deleted_only_here()):
            left[_DELETED] = deleted
        return Copied(tuple(problem.format(first_names(keys)) for problem, keys in left.items()), unseen)

    def _take(self, bulletin: Bulletin) -> bool:
        """Note what has changed. Return false if more is to come, or if records were deleted. The keys of all records
        then show which, or else a whole copy does."""
        self._of_old_release = bulletin.of_old_release
        if bulletin.whole:
            self._known.clear()
            self._due = {relative_key(self._keys, kind, id): None for kind, id, _ in shared_records(self._mirror)}
        self._known.update(bulletin.records)
        self._due.update(bulletin.records)
        self.revision = bulletin.revision
        if bulletin.more:
            return False
        if bulletin.keys is not None:
            gone = self._known.difference(bulletin.keys)
            self._known -= gone
            self._due.update(dict.fromkeys(gone))
        complete = len(self._known) == bulletin.total
        if not complete and self._needs_keys:
            self.revision = 0
        self._needs_keys = not (complete or self._needs_keys)
        return complete

    async def _write(self, key: str, fence: Guard, unseen: Collection[str]) -> str:
        """Bring one record up to date. Return why it can't be, as a message with a place for keys; "" if it is."""
        keys, text = self._keys, self._due[key]
        kind_name, name, rest = keys.split(keys.root + key)
        kind = self._kinds.get(kind_name)
        if kind is None:
            return _UNREADABLE
        try:
            new: Any = None if text is None else kind.decode(text)
        except msgspec.DecodeError:
            return _UNREADABLE
        id = kind.id(name, rest)
        stored = self._mirror.get(kind, id)
        old = None if stored is None else stored.value
        if kind is keys.state:
            if new is not None or name not in unseen:
                self.states[name] = self._state(old or JobState(), new or JobState())
            return ""
        if kind is keys.job:
            if name in unseen and old is not None and (new is None or (new.since < old.since and _differ(old, new))):
                return _UNSEEN
            operations = () if new is None else await self._job_operations(old, new)
        elif self._stays(kind, key, old, new):
            return ""
        elif new is not None and self._is_locked(kind, name, new):
            return _LOCKED
        else:
            operations = _replacing(kind, id, old, None if new is None else self._as_copy(kind, new))
        return await self._apply([fence, guard(kind.key(id), stored)], operations) if operations else ""

    def _state(self, old: JobState, new: JobState) -> JobState:
        return with_counters(old, new) if self._of_old_release else new

    def _as_copy(self, kind: AnyKind, record: Any) -> Any:
        """Return a record of the other cluster as this one stores it."""
        keys = self._keys
        if kind is keys.of(DELETIONS) or (kind is keys.link and record.by != ANONYMOUS):
            return replace(record, copied=True)
        return replace(record, by=BY) if kind.life_cycle.standby is Standby.TWO_WAY else record

    def _stays(self, kind: AnyKind, key: str, old: Any, new: Any) -> bool:
        """Whether what this cluster has (`old`) counts over what the other one has (`new`). None is no record."""
        keys = self._keys
        if self._of_old_release and kind.name in _NEWER_KINDS:
            return True
        if kind.life_cycle.standby is Standby.TWO_WAY:
            if new is None:
                return old is None or not self._deleted_there(key, old)
            return new.since <= (self._deleted_here(key) if old is None else old.since)
        if old is None:
            return False
        if kind is keys.of(DELETIONS):
            return not old.copied and (new is None or new.at <= old.at)
        return kind is keys.backfill and new is not None and new.since == old.since and old.cancelled > new.cancelled

    def _deleted_here(self, key: str) -> int:
        """Return when (ns) people have deleted a record in this cluster; -1 if they have not."""
        mark = self._mirror.get(DELETIONS, key)
        return -1 if mark is None or mark.value.copied else mark.value.at

    def _deleted_only_here(self) -> Iterator[str]:
        """Yield the keys of the secrets and channels that were deleted here, and that the other cluster still has."""
        for key, mark in self._mirror.table(DELETIONS).items():
            kind, _, name = key.partition("/")
            needed = kind in self._owners and key in self._known and key not in self._due
            if needed and not mark.value.copied and self._mirror.get(self._kinds[kind], name) is None:
                yield key

    def _deleted_there(self, key: str, record: Any) -> bool:
        """Whether the other cluster has deleted a record that it lacks. Otherwise it has never had it."""
        deletion = self._keys.of(DELETIONS)
        text = self._due.get(relative_key(self._keys, deletion, key))
        return record.by == BY or (text is not None and deletion.decode(text).at >= record.since)

    def _is_locked(self, kind: AnyKind, name: str, record: Any) -> bool:
        """Whether a record has secrets that no key of this cluster opens."""
        owner = self._owners.get(kind.name)
        if owner is None or not record.sealed:
            return False
        return not self._sealing.is_readable(owner.format(name), record.sealed)

    async def _apply(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> str:
        try:
            return _AGAIN if await self._commit(guards, operations) is None else ""
        except TooLarge:
            return _TOO_LARGE

    async def _job_operations(self, old: Job | None, new: Job) -> Sequence[Operation]:
        """A copy keeps the times of the original, so that it has the same fires after a takeover."""
        if old is not None and new.since <= old.since and not _differ(old, new):
            return []
        before = 0 if old is None else old.since
        if old is None and new.name in self._mirror.states:  # a deleted job had this name
            before = max((edit.since for edit in await self._jobs.edits(new.name)), default=0)
        job = replace(new, since=max(new.since, before + 1))
        return self._put_revisions([job], BY)

    async def _delete_jobs(self, *, keep: Collection[str]) -> None:
        """Delete the jobs that the other cluster lacks, dependent ones first. The parent of one to keep stays, too."""
        jobs, prefix = self._mirror.jobs, f"{self._keys.job.name}/"
        gone = {key.removeprefix(prefix) for key, text in self._due.items() if text is None and key.startswith(prefix)}
        gone.difference_update(keep)
        while leaves := [name for name in gone if name in jobs and name not in self._mirror.dependents]:
            for name in leaves:
                await self._jobs.delete(name, by=BY, take=True)


def _parts(keys: Iterable[str]) -> Iterator[list[str]]:
    """Yield the keys in parts that can be written at the same time. All jobs come before their states."""
    for _, of_kind in groupby(sorted(keys), lambda key: key.partition("/")[0]):
        while part := list(islice(of_kind, AT_ONCE)):
            yield part


def _differ(old: Job, new: Job) -> bool:
    return replace(new, since=old.since) != old


def _replacing(kind: AnyKind, id: Any, old: object, new: object) -> Sequence[Operation]:
    if new == old:
        return []
    return [Delete(kind.key(id)) if new is None else Put(kind.key(id), encode(new))]
