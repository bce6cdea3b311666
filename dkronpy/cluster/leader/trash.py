"""Moves the runs and edits of deleted jobs into the trash, and later back to the job or out for good.

The record of each job says what is left to do, and each part can be repeated, so any later leader finishes the work."""

import asyncio
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import batched
from typing import Final

from dkronpy.cluster.election.clocks import ClockJumpDetector, wall_clock_offset
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.model.auth.job_values import is_job_write, with_job_values
from dkronpy.core.model.deleted_job import DeletedJob, TrashId, trash_name
from dkronpy.core.model.job import Edit
from dkronpy.core.planner.state.rename import follow_renames
from dkronpy.core.values.units import DAY, DurationNs, TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.history.contract import AuditQuery, ExecutionQuery, HistoryError
from dkronpy.storage.history.rules import MAX_INT64, MAX_SPLIT_JOBS
from dkronpy.storage.store.contract import (
    MAX_BACKGROUND_REQUESTS,
    MAX_COMMIT_BYTES,
    MAX_COMMIT_PARTS,
    Delete,
    Guard,
    Operation,
    Put,
    StoreConflictError,
    StoreError,
    list_all,
    split_into_commits,
)
from dkronpy.util.backoff import Backoff
from dkronpy.util.periodic import aligned_delay
from dkronpy.util.tasks import run_for_each, wait_for_event
from dkronpy.util.time_slices import cooperatively

_EXPIRY_INTERVAL_SECONDS: Final = 600.0
_RETRY_SECONDS: Final = 2.0
_EVENTS_PER_WRITE: Final = 100
_ALL_EVENTS: Final = 1 << 30

type _Deletions = Sequence[tuple[int, DeletedJob]]
"""The deleted jobs that had one name, oldest first, each with its number in the trash."""


class TrashKeeper:
    """The work of one leader."""

    def __init__(self, resources: LeaderResources) -> None:
        self._resources = resources
        self._mirror = resources.mirror
        self._keys = resources.keys
        self._history = resources.history
        self._moving = asyncio.Lock()

    async def keep(self, deleted: Mapping[str, TimeNs]) -> None:
        """Save what is about to be purged of these jobs, each up to a time. Raises StoreError and HistoryError."""
        by_job = self._mirror.trash_by_job
        records = {
            name: sorted(unmoved, key=lambda pair: pair[1].since)
            for name in deleted.keys() & by_job.keys()
            if (
                unmoved := [
                    (n, one) for n, one in by_job[name].items() if not one.is_moved and one.since <= deleted[name]
                ]
            )
        }
        if not records:
            return
        async with self._moving:
            await self._history.catch_up()
            edits = dict(zip(records, await self._resources.catalog.jobs.list_edits_of_each([*records]), strict=True))
            await self._complete_audit_events(edits)
            await self._commit(put for name in records for put in self._copy_edits(name, records[name], edits[name]))
            await run_for_each(
                batched(records.items(), MAX_SPLIT_JOBS, strict=False), self._move_in, MAX_BACKGROUND_REQUESTS
            )
            moved = {(name, number): record for name in records for number, record in records[name]}
            await self._resources.catalog.trash.mark_moved(moved)

    def _copy_edits(self, name: str, records: _Deletions, edits: Sequence[Edit]) -> Iterator[Put]:
        start = 0
        for number, record in records:
            if not record.is_purged:
                target = trash_name((name, number))
                own = (edit for edit in edits if start < edit.since <= record.since)
                yield from (Put(self._keys.old_edit(target, edit.since), encode(edit)) for edit in own)
            start = record.since

    async def _move_in(self, jobs: Sequence[tuple[str, _Deletions]]) -> None:
        # Programs cancel one-time jobs by the thousand, before they have run.
        found = await self._history.query(ExecutionQuery(jobs=frozenset(name for name, _ in jobs)), limit=1)
        for name, records in jobs:
            for number, record in records:
                if record.is_purged:  # Unlike a move, this works on a full disk.
                    await self._history.delete(name, until=record.since)
                elif found.executions:
                    query = ExecutionQuery(job=name, until=record.since)
                    await self._move_executions(query, trash_name((name, number)))

    async def _complete_audit_events(self, edits: Mapping[str, Sequence[Edit]]) -> None:
        """Write the old and new values into the events about these jobs, which so far only name an edit."""
        renames = self._mirror.past_renames
        names = set(edits)
        for rename in reversed(renames):
            if rename.new in names:
                names.add(rename.old)
        oldest = min((edit.since for of_job in edits.values() for edit in of_job), default=0)
        query = AuditQuery(kind=ObjectKind.JOB, names=frozenset(names), since=f"{max(oldest - DAY, 0):020d}")
        # The store is read first, so that an event which moves to the history meanwhile is found in one of them.
        in_store = {id: one.value for id, one in self._mirror.audit_events.items() if query.matches(id, one.value)}
        audit_log = self._history.audit_log
        archived = () if audit_log is None else await audit_log.list_newest(query, _ALL_EVENTS)
        events = {
            id: completed
            async for id, event in cooperatively({**dict(archived), **in_store}.items())
            if is_job_write(event)
            and (
                completed := with_job_values(event, edits.get(follow_renames(renames, event.name, event.at), ()))
            ).changes
        }
        await self._commit(Put(self._keys.audit_event(id), encode(events[id])) for id in events.keys() & in_store)
        if audit_log is not None:  # The archiver copies the events that have changed in the store.
            only_archived = ((id, event) for id, event in events.items() if id not in in_store)
            for batch in batched(only_archived, _EVENTS_PER_WRITE, strict=False):
                await audit_log.write(dict(batch))

    async def run(self, clock_trusted_after: DurationNs) -> None:
        """Finish undeletions and purges, and let jobs expire, until cancelled."""
        decided = asyncio.Event()
        jump_detector = ClockJumpDetector(wall_clock_offset(time.time_ns()))
        stable_since = time.monotonic_ns()
        backoff = Backoff(0.1, 2.0)

        def on_change(changes: Sequence[RecordChange]) -> None:
            if any(change.new is not None and not change.new.is_waiting for change in changes):
                backoff.reset()
                decided.set()

        with self._mirror.subscribed(on_change, self._keys.trash):
            while True:
                decided.clear()
                if jump_detector.check(wall_clock_offset(time.time_ns())):
                    stable_since = time.monotonic_ns()
                now = self._resources.now() if time.monotonic_ns() - stable_since >= clock_trusted_after else 0
                errors = (StoreError, HistoryError)
                has_more = await retry(
                    partial(self.settle, now), errors, "can't empty the trash yet", lambda: _RETRY_SECONDS
                )
                delay = backoff.next_delay() if has_more else aligned_delay(_EXPIRY_INTERVAL_SECONDS)
                await wait_for_event(decided, delay)

    async def settle(self, now: TimeNs) -> bool:
        """Do what can be done now, and return whether some jobs have to wait. `now` is 0 if the clock can't be trusted.
        Raises StoreError and HistoryError."""
        has_more = False
        async for id, stored in cooperatively([*self._mirror.trash.items()]):
            if not stored.value.is_waiting:
                has_more |= not await self._move_out(id)
            elif stored.value.expires <= now:
                await self._resources.catalog.trash.expire(id)
                has_more = True
        return has_more

    async def _move_out(self, id: TrashId) -> bool:
        """Give the runs and edits back to the job, or delete them. Return false if it is too early for that."""
        source = trash_name(id)
        name = id[0]
        async with self._moving:
            if (stored := self._mirror.trash.get(id)) is None or stored.value.is_waiting:
                return True
            record = stored.value
            # A purge of the name may still need the record, and would delete what has come back.
            if (record.undeleted or not record.is_moved) and self._awaits_purge(name):
                return False
            await self._history.catch_up()
            entries = await list_all(self._resources.store, self._keys.old_edit.prefix(source))
            if (job := self._mirror.definitions.get(name)) is not None and job.created == record.undeleted:
                await self._commit(
                    Put(self._keys.edit(name, int(self._keys.split(e.key)[2])), e.value) for e in entries
                )
                await self._move_executions(ExecutionQuery(job=source), name)
            await self._history.delete(source, until=MAX_INT64)
            await self._commit(Delete(entry.key) for entry in entries)
            key = self._keys.trash(*id)
            with suppress(StoreConflictError):  # The job was deleted again, and goes back into the trash.
                revision = await self._resources.store.commit([Guard(key, stored.revision)], [Delete(key)])
                await self._mirror.wait_for_revision(revision)
            return True

    def _awaits_purge(self, name: str) -> bool:
        """Return whether the scheduler has yet to adopt the newest edits under this name, or to purge a deleted job."""
        state = self._mirror.states.get(name)
        return name in self._mirror.unadopted or (state is not None and state.value.purge > 0)

    async def _move_executions(self, query: ExecutionQuery, job: str) -> None:
        while executions := (await self._history.query(query)).executions:
            if not self._resources.holds_lease():  # Another leader may have finished, and moved them the other way.
                raise HistoryError("this server may no longer be the leader")
            await self._history.move([execution.key for execution in executions], job)

    async def _commit(self, operations: Iterable[Operation]) -> None:
        for part in split_into_commits(operations, MAX_COMMIT_PARTS, MAX_COMMIT_BYTES // 2):
            await self._resources.store.commit([], part)
