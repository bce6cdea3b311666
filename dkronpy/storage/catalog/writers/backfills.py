"""Stores backfills, which are requests to run fires of the past."""

from collections.abc import Mapping

import msgspec

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import Backfill, IdempotentRequest
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import Writer, guard_unchanged
from dkronpy.storage.store.contract import Put


class BackfillWriter(Writer):
    async def put(
        self, backfill: Backfill, job: Versioned[Job], old: Versioned[Backfill] | None, left_out: Mapping[str, int]
    ) -> bool:
        """Start a backfill, replacing the record `old` of the job's previous backfill. If the job or that record has
        changed meanwhile, write nothing and return False. `left_out` counts the fires in the range that are not run."""
        name = job.value.name
        key = self._keys.backfill(name)
        detail = f"{len(backfill.fires)} runs"
        audit = self._audit(backfill.by, AuditAction.CREATED, ObjectKind.BACKFILL, name, detail=detail)
        guards = [guard_unchanged(self._keys.job(name), job), guard_unchanged(key, old)]
        effect = IdempotentRequest(name, str(backfill.since), left_out=dict(left_out))
        return await self._commit(guards, [Put(key, encode(backfill)), audit], effect) is not None

    async def cancel(self, name: str, *, by: str) -> Backfill | None:
        """Cancel a job's backfill, so that it starts no more fires, and return it, or None if there is none. Cancelling
        it again changes nothing."""

        def make(old: Backfill | None) -> Backfill | None:
            if old is None or old.cancelled:
                return old
            return msgspec.structs.replace(old, cancelled=self._now(), cancelled_by=by)

        audit = self._audit_callback(by, AuditAction.ENDED, ObjectKind.BACKFILL, name)
        _, backfill = await self._update(self._keys.backfill, name, make, audit)
        return backfill
