"""Writes requests to the leader: to run a job (a trigger), to end an execution, or to delete a job's history. They stay
in the store until the leader has carried them out. `run_id` is the id of a run."""

from collections.abc import Awaitable, Callable, Iterable, Sequence

import msgspec

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import ClearHistoryRecord, IdempotentRequest, KillRecord, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, Trigger, execution_id
from dkronpy.core.planner.results.imported_runs import split_import_requests
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MILLISECOND, TimeNs
from dkronpy.storage.catalog.job_names import find_new_name
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.writing import Writer, check_startable, guard_unchanged
from dkronpy.storage.store.contract import Guard, Operation, Put
from dkronpy.util.plain_text import describe_node_choice, join_names

MAX_RUN_ID_OFFSET_NS = MILLISECOND
"""A trigger for a later time gets a group up to this much after that time. This keeps it apart from a scheduled fire at
the same time and from cancelled triggers. If the id is taken, the search goes on in strides of this length, because
a million triggers for the same time would fill the whole range."""


class LeaderRequestWriter(Writer):
    async def trigger(
        self,
        name: str,
        make: Callable[[Job, TimeNs], TriggerRecord],
        *,
        guards: Sequence[Guard] = (),
        extra_operations: Sequence[Operation] = (),
        source: str = "",
    ) -> int | None:
        """Request a run, and return its id. `make(job, now)` returns the trigger.

        `guards` and `extra_operations` are added to the commit. If there are such guards and the commit conflicts,
        return None instead of retrying. The audit event's detail begins with `source`. Raises JobNotFoundError,
        CannotStartError and what `make` raises."""
        while True:
            job = self._require_job(name)
            check_startable(job.value)
            now = self._now()
            record = _date_after_job(make(job.value, now), job.value)
            if record.is_planned:
                run_id = self._free_run_id(name, record.at + 1 + now % MAX_RUN_ID_OFFSET_NS, MAX_RUN_ID_OFFSET_NS)
            else:
                run_id = self._free_run_id(name, now)
            key = self._keys.trigger(name, run_id)
            all_guards = [guard_unchanged(self._keys.job(name), job), Guard(key, 0), *guards]
            operations = [
                Put(key, encode(record)),
                *extra_operations,
                self._audit_trigger(name, run_id, record, source),
            ]
            if await self._commit(all_guards, operations, IdempotentRequest(name, str(run_id))) is not None:
                return run_id
            if guards:
                return None

    async def guard_reruns(self) -> Guard:
        """Wait until the mirror shows all reruns that were requested. Return a guard that fails after another one."""
        return await self._guard_dependencies()

    async def rerun(self, name: str, record: TriggerRecord, guard: Guard) -> int | None:
        """Request a rerun, and return its id. Return None if another rerun may have come first since
        `guard_reruns`, so that two people or two clicks can't start the same work twice."""
        marker = Put(self._keys.dependency_marker, f"{record.at} {name}".encode())
        nodes = record.origin.nodes
        source = f"rerun of {record.rerun_of}" + (f" on {join_names(nodes)}" if nodes else "")
        return await self.trigger(name, lambda *_: record, guards=[guard], extra_operations=[marker], source=source)

    def _audit_trigger(self, name: str, run_id: int, record: TriggerRecord, source: str) -> Put:
        planned = f"for {format_rfc3339(record.at)}" if record.is_planned else ""
        only = f"only on {describe_node_choice(record.only.nodes, record.only.tags)}" if record.only else ""
        detail = ": ".join(filter(None, (source, planned, only, record.description)))
        if record.kind is Trigger.LINK:
            return self._audit(record.by, AuditAction.USED, ObjectKind.LINK, name, run=str(run_id), detail=detail)
        return self._audit(record.by, AuditAction.RAN, ObjectKind.RUN, name, run=str(run_id), detail=detail)

    async def wait_for_run(self, name: str, run_id: int) -> None:
        """Return once the mirror shows this run as a trigger or in flight. If the store has neither, return once it
        shows the leader's newest commit, and with it whatever the run has triggered."""
        for key in (self._keys.trigger(name, run_id), self._keys.run(name, run_id), self._keys.cursor()):
            if await self._catch_up(key) is not None:
                return

    async def cancel(self, name: str, run_id: int, *, by: str) -> None:
        """Request the cancellation of a trigger whose run has not started yet."""
        # Attempt 0 without a node stands for the trigger, which has no execution yet.
        await self.kill(ExecutionKey(name, run_id, 0, ""), by=by)

    async def count_imported(self, name: str, executions: Iterable[Execution]) -> None:
        """Have the leader count imported runs in the job's statistics, and wait for that. Raises JobNotFoundError."""
        kind = self._keys.imported
        for request in split_import_requests(executions):
            while True:
                # A job has only one key for such requests, so the previous request must be finished first.
                await self._mirror.wait_until_absent(kind, name)
                job = self._require_job(name)
                guards = [guard_unchanged(self._keys.job(name), job), Guard(kind(name), 0)]
                if await self._commit(guards, [Put(kind(name), encode(request))]) is not None:
                    break
        await self._mirror.wait_until_absent(kind, name)

    async def kill(self, execution: ExecutionKey, *, by: str) -> None:
        """Request the end of an execution in flight. A repetition is sent again, in the name of the first."""
        name, run_id, attempt, node = execution
        while True:  # `_update` can't do this, because the key changes if a rename comes in between.
            name = find_new_name(self._mirror, name) or name
            execution = ExecutionKey(name, run_id, attempt, node)
            old = self._mirror.kills.get(execution)
            key = self._keys.kill.key(execution)
            record = KillRecord(self._now(), old.value.by if old else by)
            if old is not None and old.value == record:
                return
            audit = self._audit(by, AuditAction.ENDED, ObjectKind.RUN, name, run=execution_id(run_id, attempt, node))
            # A rename only moves the requests that were stored before it.
            guards = [guard_unchanged(self._keys.job(name), self._mirror.jobs.get(name)), guard_unchanged(key, old)]
            if await self._commit(guards, [Put(key, encode(record)), audit]) is not None:
                return

    async def clear(self, name: str, *, by: str) -> None:
        """Request that a job's history is deleted and its counters reset. Raises JobNotFoundError."""

        def make(_: ClearHistoryRecord | None) -> ClearHistoryRecord:
            # The clock of the server that created the job may be ahead.
            return ClearHistoryRecord(max(self._now(), self._require_job(name).value.created), by)

        def commit(guards: Sequence[Guard], operations: Sequence[Operation]) -> Awaitable[int | None]:
            return self._commit([guard_unchanged(self._keys.job(name), self._require_job(name)), *guards], operations)

        audit = self._audit_callback(by, AuditAction.CLEARED, ObjectKind.JOB, name)
        await self._update(self._keys.clear, name, make, audit, commit)


def _date_after_job(record: TriggerRecord, job: Job) -> TriggerRecord:
    """Return the trigger, dated no earlier than its job: the clock of the server that wrote the job may be ahead."""
    if record.asked >= job.since:
        return record
    at = max(record.at, job.since) if record.is_planned else record.at
    return msgspec.structs.replace(record, asked=job.since, at=at)
