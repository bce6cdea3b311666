"""Writes users' answers, which stay in the store until the leader has applied them."""

from dataclasses import replace
from typing import Final

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import ApprovalAnswer, RunRecord
from dkronpy.storage.catalog.keys import LOCAL_JOB_LIFE_CYCLE, encode
from dkronpy.storage.catalog.kinds import NumberedKind, OnBackup
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import Writer, guard_unchanged
from dkronpy.storage.store.contract import Guard, Put

ANSWERS: Final = NumberedKind("answers", ApprovalAnswer, replace(LOCAL_JOB_LIFE_CYCLE, backup=OnBackup.OMITTED))
"""The answers by job and run id. A backup omits them, because a restore would use them a second time."""


class AnswerWriter(Writer):
    async def put(self, job: Versioned[Job], run_id: int, run: Versioned[RunRecord], answer: ApprovalAnswer) -> bool:
        """Store the first answer for a run. Return False if there is one, or if the job or the run has changed."""
        name = job.value.name
        key = self._keys.of(ANSWERS)(name, run_id)
        guards = [guard_unchanged(self._keys.job(name), job), guard_unchanged(self._keys.run(name, run_id), run)]
        action = AuditAction.APPROVED if answer.approves else AuditAction.REJECTED
        audit = self._audit(answer.by, action, ObjectKind.RUN, name, run=str(run_id), detail=answer.comment)
        return await self._commit([*guards, Guard(key, 0)], [Put(key, encode(answer)), audit]) is not None
