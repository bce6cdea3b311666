"""Requests trials, which are single runs of unsaved definitions (`core/model/runs/trial.py`)."""

import secrets

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import IdempotentRequest, TriggerRecord
from dkronpy.core.model.runs.trial import trial_name
from dkronpy.core.values.differences import FieldValues
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.writing import Writer
from dkronpy.storage.store.contract import Guard, Put
from dkronpy.util.plain_text import describe_node_choice


class TrialWriter(Writer):
    async def start(self, job: Job, trigger: TriggerRecord, audited: FieldValues) -> tuple[str, int]:
        """Request a trial, and return its name and group. The audit log keeps the `audited` values of the job."""
        run_id = trigger.at
        state = JobState(purge=run_id, kept=True, trial=encode(job).decode())
        action = "tried" if trigger.only is None else f"on {describe_node_choice(trigger.only.nodes, job.tags)},"
        while True:
            name = trial_name(job.name, secrets.token_hex(4))
            detail = f"{action} without saving, as {name}"
            operations = [
                Put(self._keys.state(name), encode(state)),
                Put(self._keys.trigger(name, run_id), encode(trigger)),
                self._audit(trigger.by, AuditAction.RAN, ObjectKind.RUN, job.name, detail=detail, new=audited),
            ]
            guards = [Guard(self._keys.state(name), 0)]
            if await self._commit(guards, operations, IdempotentRequest(name, str(run_id))) is not None:
                return name, run_id
