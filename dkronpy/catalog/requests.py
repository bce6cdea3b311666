"""Writes requests to the leader."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

import msgspec

from dkronpy.catalog.keys import encode
from dkronpy.catalog.mirror import Versioned
from dkronpy.catalog.writing import IsExternal, JobNotFound, Writer, guard
from dkronpy.model.activity import Action, ObjectKind
from dkronpy.model.execution import Execution, Trigger, execution_id
from dkronpy.model.job import Job
from dkronpy.model.order import Key
from dkronpy.model.records import Backfill, Clear, KillRecord, TriggerRecord
from dkronpy.model.times import rfc3339
from dkronpy.planning.triggers import requests
from dkronpy.store.contract import Guard, Operation, Put

# ---- Durable requests to the leader: run a job, end an execution, delete a job's history. Every server may write them.

GROUP_OFFSET = 1_000_000
"""A trigger for a later time gets a group up to this many ns after that time. This keeps it apart from a scheduled fire
at the same time and from cancelled triggers."""


class Requests(Writer):
    async def trigger(
        self,
        name: str,
        make: Callable[[Job, int], TriggerRecord],
        *,
        guards: Sequence[Guard] = (),
        beside: Sequence[Operation] = (),
    ) -> int | None:
        """Request a run, and return its group. `make` returns the trigger for the job and the time (ns).

        The operations in `beside` are part of the same commit, which needs the `guards` to hold. If guards are given
        and the commit conflicts, return None. Raises JobNotFound, RunsElsewhere and what `make` raises."""
        while True:
            held = self._mirror.jobs.get(name)
            if held is None:
                raise JobNotFound(name)
            if held.value.external:
                raise IsExternal(name)
            now = self._now()
            record = _dated_after_job(make(held.value, now), held.value)
            group = self._free_group(name, record.at + 1 + now % GROUP_OFFSET if record.planned else now)
            key = self._keys.trigger(name, group)
            all_guards = [guard(self._keys.job(name), held), Guard(key, 0), *guards]
            operations = [Put(key, encode(record)), *beside, self._ran(name, group, record)]
            if await self._commit(all_guards, operations) is not None:
                return group
            if guards:
                return None

    def _ran(self, name: str, group: int, record: TriggerRecord) -> Put:
        planned = f"for {rfc3339(record.at)}" if record.planned else ""
        detail = ": ".join(filter(None, (planned, record.description)))
        action, kind = (Action.USED, ObjectKind.LINK) if record.kind is Trigger.LINK else (Action.RAN, ObjectKind.RUN)
        return self._act(record.by, action, kind, name, run=str(group), detail=detail)

    async def reached(self, name: str, group: int) -> None:
        """Return once the mirror shows this run, if the store has it: as a trigger or in flight."""
        for key in (self._keys.trigger(name, group), self._keys.run(name, group)):
            if (entry := await self._store.get(key)) is not None:
                return await self._mirror.reached(entry.revision)

    async def cancel(self, name: str, group: int, *, by: str) -> None:
        """Request the cancellation of a trigger whose run has not started yet."""
        await self.kill((name, group, 0, ""), by=by)

    async def count(self, name: str, executions: Iterable[Execution]) -> None:
        """Request that imported runs are counted in the job's figures. Returns once a leader has done so. Raises
        JobNotFound."""
        kind = self._keys.imported
        for request in requests(executions):
            while True:
                await self._mirror.without(kind, name)
                if (held := self._mirror.jobs.get(name)) is None:
                    raise JobNotFound(name)
                guards = [guard(self._keys.job(name), held), Guard(kind(name), 0)]
                if await self._commit(guards, [Put(kind(name), encode(request))]) is not None:
                    break
        await self._mirror.without(kind, name)

    async def kill(self, execution: Key, *, by: str) -> None:
        """Request the end of an execution in flight. If that is requested already, keep that request."""
        job, group, attempt, node = execution
        id = execution_id(group, attempt, node)
        await self._update(
            self._keys.kill,
            execution,
            lambda old: old or KillRecord(self._now(), by),
            lambda _, __: self._act(by, Action.ENDED, ObjectKind.RUN, job, run=id),
        )

    async def clear(self, name: str, *, by: str) -> None:
        """Request that a job's history is deleted and its counters reset. Raises JobNotFound."""
        if name not in self._mirror.jobs:
            raise JobNotFound(name)
        await self._update(
            self._keys.clear,
            name,
            lambda _: Clear(self._now(), by),
            lambda _, __: self._act(by, Action.CLEARED, ObjectKind.JOB, name),
        )


def _dated_after_job(record: TriggerRecord, job: Job) -> TriggerRecord:
    """Return the trigger, dated no earlier than its job: the clock of the server that wrote the job may be ahead."""
    if record.asked >= job.since:
        return record
    at = max(record.at, job.since) if record.planned else record.at
    return msgspec.structs.replace(record, asked=job.since, at=at)


# ---- Requests to run fires of the past. Every server may write them; the leader carries them out.


class Backfills(Writer):
    async def put(self, wanted: Backfill, job: Versioned[Job], old: Versioned[Backfill] | None) -> bool:
        """Start a backfill of a job. It replaces the record of the last one, which has ended. If the job or that record
        has changed meanwhile, write nothing and return False."""
        name = job.value.name
        key = self._keys.backfill(name)
        act = self._act(wanted.by, Action.CREATED, ObjectKind.BACKFILL, name, detail=f"{len(wanted.fires)} fires")
        guards = [guard(self._keys.job(name), job), guard(key, old)]
        return await self._commit(guards, [Put(key, encode(wanted)), act]) is not None

    async def cancel(self, name: str, *, by: str) -> Backfill | None:
        """Cancel a job's backfill, so that it starts no more fires, and return it; None if there is none. Cancelling it
        again changes nothing."""
        _, backfill = await self._update(
            self._keys.backfill,
            name,
            lambda old: (
                old
                if old is None or old.cancelled
                else msgspec.structs.replace(old, cancelled=self._now(), cancelled_by=by)
            ),
            lambda _, __: self._act(by, Action.ENDED, ObjectKind.BACKFILL, name),
        )
        return backfill
