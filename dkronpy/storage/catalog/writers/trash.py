"""Finds and purges deleted jobs in the trash. `cluster/leader/trash.py` moves and deletes their runs and edits."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.deleted_job import DeletedJob, TrashId
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import Writer, guard_unchanged
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES, MAX_COMMIT_PARTS, Put, split_into_commits


def find_unfinished_undeletion(mirror: Mirror, name: str) -> TrashId | None:
    """Return the record from which this job was brought back, if its runs and edits have yet to follow."""
    records = mirror.trash_by_job.get(name, {})
    return next(((name, number) for number, record in records.items() if record.undeleted), None)


class TrashWriter(Writer):
    def find(self, name: str) -> list[tuple[TrashId, DeletedJob]]:
        """Return the deleted jobs of this name that can be brought back, the last deleted first."""
        records = sorted(self._mirror.trash_by_job.get(name, {}).items(), key=lambda pair: -pair[1].since)
        return [((name, number), one) for number, one in records if one.is_waiting and self._now() < one.expires]

    async def purge(self, id: TrashId, *, by: str) -> None:
        """Have the leader delete a job for good, unless it has been brought back."""
        audit = self._audit_callback(by, AuditAction.CLEARED, ObjectKind.JOB, id[0])
        await self._update(self._keys.trash, id, _purged_if(lambda _: True), audit)

    async def expire(self, id: TrashId) -> None:
        """Like `purge`, if the job's time in the trash is over."""
        await self._update(self._keys.trash, id, _purged_if(lambda old: old.expires <= self._now()))

    async def mark_moved(self, moved: Mapping[TrashId, DeletedJob]) -> None:
        """Note that the runs and edits of these jobs have moved, unless a record is about a later deletion by now."""
        while unmarked := {
            self._keys.trash(*id): stored
            for id, record in moved.items()
            if (stored := self._mirror.trash.get(id))
            and stored.value.since == record.since
            and not stored.value.is_moved
        }:
            puts = (Put(key, encode(replace(stored.value, is_moved=True))) for key, stored in unmarked.items())
            # Each record also has a guard.
            for part in split_into_commits(puts, MAX_COMMIT_PARTS // 2, MAX_COMMIT_BYTES // 2):
                await self._commit([guard_unchanged(put.key, unmarked[put.key]) for put in part], part)


def _purged_if(condition: Callable[[DeletedJob], bool]) -> Callable[[DeletedJob | None], DeletedJob | None]:
    return lambda old: replace(old, is_purged=True) if old is not None and old.is_waiting and condition(old) else old
