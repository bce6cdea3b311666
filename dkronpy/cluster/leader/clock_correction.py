"""Undoes what an earlier leader decided while its clock was ahead. A new leader runs this before it schedules.

`core/planner/timing/clock_correction.py` computes the corrections, and this module writes them. The cursor, the time up
to which scheduling is done, is rewound last, so another leader can continue after any commit, whatever its clock."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.cluster.leader.state_sync import read_unadopted_edits
from dkronpy.core.model.job import Edit
from dkronpy.core.model.records import Cursor, Epoch
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing import clock_correction as correction
from dkronpy.core.planner.timing.fires import compile_schedule, next_fire
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs, format_whole_seconds
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from dkronpy.storage.store import contract
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, StoreConflictError, StoreError
from dkronpy.util.backoff import Backoff
from dkronpy.util.tasks import run_for_each

log = logging.getLogger(__name__)

EXECUTIONS_PER_PAGE = 500
MAX_OLDER_RECORDS = 20
"""How many older history records are checked, because a record that merges many fires may reach the corrected time."""
NOT_RUN_STATES = frozenset(state for state in ExecutionState if not state.may_have_run)
FIRST_RETRY_SECONDS = 0.1
MAX_RETRY_SECONDS = 5.0


class ClockCorrection:
    """The correction by one new leader. `clock_set` means that its clock has just jumped, and must be compared anew."""

    def __init__(self, resources: LeaderResources, epoch: Versioned[Epoch], *, clock_set: bool = False) -> None:
        self._resources = resources
        self._epoch_guard = Guard(resources.keys.epoch(), epoch.revision)
        self._clock_set = clock_set
        self._early_fire_count = 0
        self.fault = ""
        """What scheduling waits for, as a message for users."""

    async def run(self) -> None:
        """Return once the clock is right and the store has no decisions from the future. Raises LeadershipLostError."""
        if self._clock_set:
            self.fault = "the clock was set: scheduling waits until it is compared with the other servers' clocks"
        fault = await self._resources.compare_clock(self._clock_set)
        if fault is not None:
            raise LeadershipLostError(fault)
        while (now := await self._correction_time()) is not None:
            await self._correct(now)
        # The previous leader's clock may be ahead by too little to be corrected. Wait that out.
        await asyncio.sleep(max(self._cursor().time - self._resources.now(), 0) / SECOND)
        self.fault = ""

    async def _correction_time(self) -> TimeNs | None:
        mirror = self._resources.mirror
        edits = await self._retry(lambda: read_unadopted_edits(self._resources.catalog))
        now = self._resources.now()
        jobs = mirror.jobs.values() if mirror.newest_job_time > now else ()
        written = [*(job.value.since for job in jobs), *(of_job[-1].since for of_job in edits.values())]
        return correction.correction_time(self._cursor(), mirror.notable_states.values(), written, now)

    def _cursor(self) -> Cursor:
        cursor = self._resources.mirror.cursor
        return Cursor(0) if cursor is None else cursor.value

    async def _correct(self, now: TimeNs) -> None:
        """Correct everything after `now`, which is an earlier leader's time if that leader began the correction."""
        mirror = self._resources.mirror
        cursor = self._cursor()
        skew = max(cursor.time, *(job.value.since for job in mirror.jobs.values()), now) - now
        self.fault = f"the clock was {format_whole_seconds(skew)} ahead: correcting what was decided too early"
        log.warning("%s", self.fault)

        async def correct(name: str) -> None:
            if self._is_affected(name, cursor, now):
                await self._correct_job(name, cursor, now)
            await asyncio.sleep(0)

        names = sorted({*mirror.jobs, *mirror.states, *mirror.tombstones})
        await run_for_each(names, correct, contract.MAX_BACKGROUND_REQUESTS)
        await self._correct_others(max(now, self._resources.now()))
        if mirror.cursor is not None:
            guard = Guard(self._resources.keys.cursor(), mirror.cursor.revision)
            new = correction.rewind_cursor(cursor, now)
            await self._commit([guard], [Put(self._resources.keys.cursor(), encode(new))])
        outcome = f"{self._early_fire_count} fires that ran too early will not run again"
        log.warning("scheduling continues from %s; %s", format_rfc3339(now), outcome)

    def _is_affected(self, name: str, cursor: Cursor, now: TimeNs) -> bool:
        """Return whether the job may have anything to correct."""
        mirror = self._resources.mirror
        job = _value(mirror.jobs.get(name))
        state = _value(mirror.states.get(name))
        if state is None or name in mirror.executions:
            return True
        if job is None:
            return name in mirror.tombstones or not correction.was_deleted_before_rewind(state, now)
        if job.since > now or state.adopted != job.since:
            return True
        if state.early is not None or state != correction.without_future_runs(state, now):
            return True
        try:
            fire = next_fire(job, compile_schedule(job), correction.rewind_time(now) - 1)
        except ScheduleError:
            return False
        return fire is not None and fire <= cursor.decided_until(name)

    async def _correct_job(self, name: str, cursor: Cursor, now: TimeNs) -> None:
        resources = self._resources
        job = _value(resources.mirror.jobs.get(name))
        state = _value(resources.mirror.states.get(name))
        adopted = job is not None and job.since <= now and state is not None and state.adopted == job.since
        edits = [] if adopted else await self._retry(lambda: resources.catalog.jobs.list_edits(name))
        if state is not None:
            runs = self._runs(name)
            records = await self._retry(lambda: self._read_history(name, correction.rewind_time(now)))
            definitions = correction.adopted_definitions(state, job, edits)
            # In a thread, because a job that ran every second for days has many fires.
            correct = partial(correction.correct_job, name, state, definitions, runs, records, cursor, now)
            corrected = await asyncio.to_thread(correct)
            self._early_fire_count += corrected.early_count
            if corrected.state != state:
                await self._commit([], [Put(resources.keys.state(name), encode(corrected.state))])
            run_by_key = {resources.keys.run(name, run_id): run for run_id, run in corrected.runs.items()}
            changes = [Delete(key) if run is None else Put(key, encode(run.record)) for key, run in run_by_key.items()]
            for batch in contract.split_into_commits(changes):
                await self._commit([], batch)
            if corrected.records:
                await self._retry(lambda: resources.history.rewrite(name, corrected.records))
        for old, edit in correction.correct_edits(edits, max(now, resources.now())).items():
            await self._move_edit(name, old, edit)

    async def _move_edit(self, name: str, old: TimeNs, edit: Edit) -> None:
        """Change the time from which an edit applies."""
        keys = self._resources.keys
        while True:
            job = self._resources.mirror.jobs.get(name)
            state = _value(self._resources.mirror.states.get(name))
            operations = [Delete(keys.edit(name, old)), Put(keys.edit(name, edit.since), encode(edit))]
            if job is not None and job.value.since == old and edit.job is not None:
                operations.append(Put(keys.job(name), encode(edit.job)))
            if state is not None and (changed := correction.with_revision(state, old, edit.since)) != state:
                operations.append(Put(keys.state(name), encode(changed)))
            if (marker := self._resources.mirror.tombstones.get(name)) is not None and marker.value.since == old:
                operations.append(Put(keys.tombstone(name), encode(edit)))
            if await self._commit([Guard(keys.job(name), 0 if job is None else job.revision)], operations):
                return

    def _runs(self, name: str) -> list[Run]:
        """Return the job's runs in the store."""
        by_group: dict[int, list[Execution]] = {}
        for execution in self._resources.mirror.executions.get(name, {}).values():
            by_group.setdefault(execution.value.run_id, []).append(execution.value)
        records = self._resources.mirror.run_records
        return [Run(executions, records[name, run_id].value.children) for run_id, executions in by_group.items()]

    async def _read_history(self, name: str, since: TimeNs) -> list[Execution]:
        """Return the job's records in the history since this time, and older ones that reach beyond it."""
        history = self._resources.history
        await history.catch_up()
        recent: list[Execution] = []
        cursor: str | None = None
        while True:
            page = await history.query(ExecutionQuery(job=name, since=since), limit=EXECUTIONS_PER_PAGE, cursor=cursor)
            recent += page.executions
            cursor = page.cursor
            if cursor is None:
                break
        # Retention merges records of fires that did not run, even across some that ran and are no longer kept.
        not_run = ExecutionQuery(job=name, states=NOT_RUN_STATES, until=since - 1)
        older = await history.query(not_run, limit=MAX_OLDER_RECORDS)
        return recent + [execution for execution in older.executions if execution.last >= since]

    async def _correct_others(self, now: TimeNs) -> None:
        """Correct the records that belong to no job, such as the pause and the calendars."""
        for kind in self._resources.keys.kinds.values():
            if kind.correct_times is None:
                continue
            for id, stored in list(self._resources.mirror.table(kind).items()):
                if (record := kind.correct_times(stored.value, now)) != stored.value:
                    await self._commit([Guard(kind.key(id), stored.revision)], [Put(kind.key(id), encode(record))])

    async def _commit(self, guards: Sequence[Guard], operations: Iterable[Operation]) -> bool:
        """Commit if the guards hold, and return whether they did. Either way, wait until the mirror, the store's copy
        in memory, is up to date. Raises LeadershipLostError."""

        async def work() -> bool:
            try:
                revision = await self._resources.store.commit([self._epoch_guard, *guards], list(operations))
            except StoreConflictError as conflict:
                if conflict.key == self._epoch_guard.key:
                    raise LeadershipLostError("another server has claimed the lead") from None
                entry = await self._resources.store.get(conflict.key)
                await self._resources.mirror.wait_for_revision(0 if entry is None else entry.revision)
                return False
            await self._resources.mirror.wait_for_revision(revision)
            return True

        return await self._retry(work)

    async def _retry[T](self, work: Callable[[], Awaitable[T]]) -> T:
        next_delay = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS).next_delay
        return await retry(work, (StoreError, HistoryError), "can't correct the early decisions yet", next_delay)


def _value[T](record: Versioned[T] | None) -> T | None:
    return None if record is None else record.value
