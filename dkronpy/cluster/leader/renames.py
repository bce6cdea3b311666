"""Carries out the renames of jobs. The planner knows nothing of them.

1. The leader stops at a point where its cursor, the position up to which fires are decided, depends on no job's name.
2. Before it loads its state again, it renames the records in the store, including those of runs in flight. Nodes keep
   these runs under the old name, so `sessions.py` translates what they send and receive.
3. While it schedules again, it moves the history.

The rename's record says how far it has come, and each part can be repeated, so any later leader finishes the work."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from functools import partial
from itertools import islice
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.chains.graph import find_steps
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import JobError, guard_unchanged
from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from dkronpy.storage.store.contract import (
    MAX_COMMIT_BYTES,
    MAX_COMMIT_PARTS,
    Delete,
    Guard,
    Operation,
    Put,
    StoreConflictError,
    StoreError,
    commit_bytes,
    list_all,
)
from dkronpy.util.time_slices import cooperatively

log = logging.getLogger(__name__)

_MAX_CONCURRENT_COMMITS: Final = 32
_RETRY_SECONDS: Final = 0.2
_Commit = tuple[list[Guard], list[Operation]]


def plan_last_batch(scheduler: SchedulerState) -> Batch | None:
    """Return the batch that prepares the cursor for a rename, or None if more fires have to be decided first. Fires of
    the same time are ordered by name, so a new name could otherwise fall on the other side of the cursor."""
    cursor = scheduler.cursor
    head = scheduler.timeline.peek()
    if scheduler.backlogs or cursor.sweeps or (head is not None and head[0] <= cursor.time):
        return None
    return Batch(cursor=replace(cursor, time=cursor.time + 1, job="", commit=cursor.commit + 1))


class Renamer:
    """The work of one leader. It waits while the store or the history is unavailable, or raises LeadershipLostError."""

    def __init__(self, resources: LeaderResources, epoch: Versioned[Epoch]) -> None:
        self._resources = resources
        self._mirror = resources.mirror
        self._keys = resources.keys
        self._history = resources.history
        self._epoch_guard = Guard(resources.keys.epoch(), epoch.revision)
        self._unprepared = self._mirror.renames_in(RenameStage.HISTORY)
        self._preparing = asyncio.Lock()

    # ---- Before the scheduler state is loaded.

    async def rename_records(self) -> None:
        while self._mirror.renames_in(RenameStage.RECORDS) or self._find_request():
            await self._retry(self._advance)

    def _find_request(self) -> str:
        cursor = self._mirror.cursor
        if cursor is not None and (cursor.value.job or cursor.value.sweeps):
            return ""
        return min(self._mirror.renames_in(RenameStage.REQUESTED), default="")

    def _find_relatives(self, name: str) -> list[str]:
        """Return the other jobs whose definitions or runs may name this one: its dependents, and its chain."""
        job = self._mirror.definitions.get(name) or Job(name)
        chain = (job.chain, *self._mirror.chains.steps_of(job)) if job.chain_name else ()
        return sorted({*self._mirror.dependents.get(name, ()), *chain} - {name, ""})

    async def _advance(self) -> None:
        for id, rename in self._mirror.renames_in(RenameStage.RECORDS).items():
            await self._commit([commit async for commit in self._record_changes(rename)])
            await self._rename_edits(id, [rename.old, *self._find_relatives(rename.new)], only_current=True)
            await self._commit([self._update(id, replace(rename, stage=RenameStage.HISTORY))])
        if id := self._find_request():
            await self._begin(id, self._mirror.renames[id].value)

    async def _begin(self, id: str, rename: Rename) -> None:
        """Move the definition and the state in one commit. After that, servers accept no requests for the old name."""
        mirror = self._mirror
        keys = self._keys
        try:
            self._resources.catalog.renames.check(rename)
        except JobError as error:
            log.warning("can't rename the job to %s: %s", rename.new, error, extra={"job": rename.old})
            return await self._commit([self._update(id, replace(rename, stage=RenameStage.ENDED, refusal=str(error)))])
        job = mirror.jobs[rename.old]
        is_free = [Guard(keys.job(rename.new), 0), Guard(keys.state(rename.new), 0)]
        # The triggers that a deleted job has left for a later time would count as this job's.
        leftovers = mirror.triggers_by_job.get(rename.new, ())
        await self._commit([(is_free, [Delete(keys.trigger(rename.new, run_id))]) for run_id in leftovers])
        sent = [run_id for _, run_id, attempt, _ in mirror.executions.get(rename.old, ()) if attempt]
        at = max([self._resources.now(), *sent, *(earlier.at + 1 for earlier in mirror.past_renames)])
        guards, operations = self._update(id, replace(rename, stage=RenameStage.RECORDS, at=at))
        guards += [guard_unchanged(keys.job(rename.old), job), *is_free]
        operations += _move(keys.job(rename.old), keys.job(rename.new), rename.job(job.value))
        if (state := mirror.states.get(rename.old)) is not None:
            operations += _move(keys.state(rename.old), keys.state(rename.new), rename.own_state(state.value))
        return await self._commit([(guards, operations)])

    async def _record_changes(self, rename: Rename) -> AsyncIterator[_Commit]:
        keys = self._keys
        for kind in keys.kinds.values():
            if not kind.mirrored or not (kind.rename or kind.is_keyed_by_job):
                continue
            async for id, stored in cooperatively(self._mirror.table(kind).copy().items()):
                key = kind.key(id)
                _, name, rest = keys.split(key)
                new_key = kind.key(kind.id(rename.name(name), rest)) if kind.is_keyed_by_job else key
                record = kind.rename(rename, stored.value) if kind.rename else stored.value
                if (new_key, record) != (key, stored.value):
                    yield [Guard(key, stored.revision)], _move(key, new_key, record)

    async def _rename_edits(self, id: str, names: Sequence[str], *, only_current: bool = False) -> None:
        """Rewrite the revisions of the job or its dependents. The leader only needs the adopted and later ones."""
        rename = self._mirror.renames[id].value
        # The mirror may not show yet that the rename has ended, and that a new job has the old name.
        is_open = guard_unchanged(self._keys.rename(id), self._mirror.renames[id])
        kind = self._keys.edit
        commits: list[_Commit] = []
        for name in names:
            first = state_of(self._mirror, rename.name(name)).adopted if only_current else 0
            for entry in await list_all(self._resources.store, kind.prefix(name), after=kind(name, max(first - 1, 0))):
                edit = kind.decode(entry.value)
                new = replace(edit, job=edit.job and rename.job(edit.job))
                if name == rename.old or new != edit:
                    new_key = kind(rename.name(name), edit.since)
                    guards = [is_open, Guard(entry.key, entry.revision)]
                    commits.append((guards, _move(entry.key, new_key, new)))
        await self._commit(commits)

    # ---- While the leader schedules.

    async def prepare_history(self) -> None:
        """Move what the leader's own writes add to: the statistics, the output of runs in flight, and the lost
        executions whose nodes may return. Raises HistoryError."""
        async with self._preparing:
            for id, rename in list(self._unprepared.items()):
                await self._history.catch_up()
                statistics = await self._history.get_statistics([rename.old])
                await self._history.write_statistics([replace(one, job=rename.new) for one in statistics.values()])
                in_flight = [key.with_job(rename.old) for key in self._mirror.executions.get(rename.new, ())]
                await self._history.move(in_flight, rename.new)
                await self._move_executions(rename, frozenset({ExecutionState.LOST}))
                del self._unprepared[id]

    async def move_histories(self, statistics_lock: asyncio.Lock) -> None:
        async with statistics_lock:
            await self._retry(self.prepare_history)
        # All histories move first, because a dependent job may be renamed together with its parent.
        for work in (self._move_history, self._finish):
            for id in self._mirror.renames_in(RenameStage.HISTORY):
                await self._retry(partial(work, id))

    async def _move_history(self, id: str) -> None:
        rename = self._mirror.renames[id].value
        if rename.stage is RenameStage.ENDED:  # Another leader has finished it.
            return
        await self._rename_edits(id, [rename.old])
        await self._move_executions(rename, None)
        await self._history.delete(rename.old, until=rename.at)

    async def _finish(self, id: str) -> None:
        """Put the new name into the past of the dependent jobs, and end the rename."""
        rename = self._mirror.renames[id].value
        if rename.stage is RenameStage.ENDED:  # An attempt with an unknown outcome has succeeded.
            return
        await self._rename_edits(id, self._find_relatives(rename.new))
        # Reruns and the views of chains follow the parents that past runs name.
        later = (find_steps(name, self._mirror.dependents) for name in (rename.new, *self._find_relatives(rename.new)))
        for name in set[str]().union(*later):
            cursor: str | None = ""
            while cursor is not None:
                page = await self._history.query(ExecutionQuery(job=name), cursor=cursor or None)
                if changed := [new for old in page.executions if (new := rename.execution(old)) != old]:
                    await self._history.write(changed, ())
                cursor = page.cursor
        await self._commit([self._update(id, replace(rename, stage=RenameStage.ENDED))])

    async def _move_executions(self, rename: Rename, states: frozenset[ExecutionState] | None) -> None:
        while executions := (await self._history.query(ExecutionQuery(job=rename.old, states=states))).executions:
            if not self._resources.holds_lease():  # Another leader may have finished, and a new job have the old name.
                raise HistoryError("this server may no longer be the leader")
            await self._history.move([execution.key for execution in executions], rename.new)

    # ---- Commits.

    def _update(self, id: str, rename: Rename) -> _Commit:
        key = self._keys.rename(id)
        return [guard_unchanged(key, self._mirror.renames[id])], [Put(key, encode(rename))]

    async def _commit(self, commits: Sequence[_Commit]) -> None:
        """Make independent commits, and wait until the mirror shows them. Raises StoreError."""
        store = self._resources.store
        # Scheduling pauses while records move, and a job may have 100,000 triggers.
        remaining = iter(commits) if len(commits) <= _MAX_CONCURRENT_COMMITS else _combine(commits)
        while batch := [*islice(remaining, _MAX_CONCURRENT_COMMITS)]:
            calls = (store.commit([self._epoch_guard, *guards], operations) for guards, operations in batch)
            for result in await asyncio.gather(*calls, return_exceptions=True):
                if isinstance(result, StoreConflictError) and result.key == self._epoch_guard.key:
                    raise LeadershipLostError("another server has claimed the lead")
                if isinstance(result, BaseException):
                    raise result
                await self._mirror.wait_for_revision(result)

    async def _retry(self, work: Callable[[], Awaitable[None]]) -> None:
        await retry(work, (StoreError, HistoryError), "can't finish the rename of a job yet", lambda: _RETRY_SECONDS)


def _combine(commits: Sequence[_Commit]) -> Iterator[_Commit]:
    """Merge consecutive commits into larger ones that every store accepts, with room left for the epoch's guard."""
    guards: dict[str, Guard] = {}
    operations: dict[str, Operation] = {}
    size = 0
    for new_guards, new_operations in commits:
        parts = len(guards) + len(operations) + len(new_guards) + len(new_operations)
        added = commit_bytes(new_guards, new_operations)
        repeats_key = any(operation.key in operations for operation in new_operations)
        if operations and (parts >= MAX_COMMIT_PARTS or size + added > MAX_COMMIT_BYTES // 2 or repeats_key):
            yield [*guards.values()], [*operations.values()]
            guards.clear()
            operations.clear()
            size = 0
        guards |= {guard.key: guard for guard in new_guards}
        operations |= {operation.key: operation for operation in new_operations}
        size += added
    yield [*guards.values()], [*operations.values()]


def _move(key: str, new_key: str, value: object) -> list[Operation]:
    put = Put(new_key, encode(value))
    return [put] if key == new_key else [Delete(key), put]
