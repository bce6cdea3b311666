"""Reads and updates the stored comparisons between migrated jobs and their old schedulers.

An observation lists the old scheduler's runs in a period. This module loads the cluster's own executions of that
period, and `compare` merges both into the job's record. The mirror (the store's in-memory copy) lacks these records."""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger
from dkronpy.core.planner.timing.backlog import find_undecided_ranges, split_by_definition
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.compare import merging
from dkronpy.features.migration.compare.assessment import runs_twice
from dkronpy.features.migration.compare.results import OwnResults
from dkronpy.features.migration.compare.rules import MatchRules, collect_own_fires
from dkronpy.features.migration.kinds import COMPARISONS, MIGRATIONS
from dkronpy.features.migration.model.comparison import ComparisonRecord
from dkronpy.features.migration.model.migration import (
    OUTPUT_TAIL_CHARS,
    Counterpart,
    Fingerprint,
    Migration,
    Observation,
    OldRun,
)
from dkronpy.features.migration.store.migrations import get_migration, migrating_jobs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from dkronpy.storage.catalog.writing import Writer, guard_unchanged
from dkronpy.storage.history.contract import ExecutionQuery, History
from dkronpy.storage.store import contract

log = logging.getLogger(__name__)

MAX_FIRES_PER_BATCH: Final = 1000
"""After this many fires, other tasks of the event loop get a turn."""
_EXECUTIONS_PER_PAGE: Final = 1000
_MAX_GROUP_OFFSET_NS: Final = 1000
"""The history is searched by a run's `run_id` number, which can be this much greater than the run's fire time."""
_NOT_RUN_STATES: Final = frozenset({ExecutionState.SKIPPED, ExecutionState.MISSED})


class _RecordUpdate(NamedTuple):
    """A job's new record, with the guarded write that stores it."""

    job: str
    record: ComparisonRecord
    guards: list[contract.Guard]
    put: contract.Put


class ComparisonStore(Writer):
    """Caches and writes the comparison records. Its methods raise StoreError and HistoryError."""

    def __init__(
        self, store: contract.Store, mirror: Mirror, now: Callable[[], TimeNs], history: History, jobs: JobRecordWriter
    ) -> None:
        super().__init__(store, mirror, now)
        self._history = history
        self._jobs = jobs
        self._cache: dict[str, Versioned[ComparisonRecord]] = {}
        """The records as they were last read or written. They are never changed in place."""
        self._add_lock = asyncio.Lock()

    async def read_records(self, names: Sequence[str] | None = None) -> dict[str, ComparisonRecord]:
        """Return the records of these jobs, or of all. A job has none until its old scheduler has been polled."""
        if names is None:
            entries = await contract.list_all(self._store, self._keys.of(COMPARISONS)(""))
            self._cache = dict(map(self._decode_entry, entries))
        else:
            await self._read(names)
        records = {name: self._cached_record(name) for name in (self._cache if names is None else names)}
        return {name: record for name, record in records.items() if record is not None}

    async def read_observation_starts(self) -> dict[str, TimeNs]:
        """Return for each migrated job without parents the time after which its old runs are still needed."""
        starts = {job.name: migration.since for job, migration in migrating_jobs(self._mirror) if not job.parents}
        records = await self.read_records() if starts else {}
        return {
            name: merging.needed_since(records[name]) if name in records else since for name, since in starts.items()
        }

    def jobs_running_twice(self) -> list[str]:
        """Return the jobs that their old schedulers still run after the cutover. The result comes from cached records,
        so it is only current on the leader."""
        now = self._now()
        return [
            job.name
            for job, migration in migrating_jobs(self._mirror)
            if (record := self._cached_record(job.name)) is not None and runs_twice(job, migration, record, now)
        ]

    async def add(self, observations: Iterable[Observation], *, from_file: bool = False) -> None:
        """Merge observations into their jobs' records. Observations may overlap or repeat. They are ignored for jobs
        that are not being migrated."""
        by_job: dict[str, list[Observation]] = {}
        for observation in sorted(observations, key=lambda observation: observation.since):
            by_job.setdefault(observation.job, []).append(observation)
        names = sorted(by_job)
        async with self._add_lock:
            for first in range(0, len(names), contract.MAX_BATCH_OPERATIONS // 2):
                batch = {name: by_job[name] for name in names[first : first + contract.MAX_BATCH_OPERATIONS // 2]}
                await self._read([name for name in batch if name not in self._cache])
                while not await self._add(batch, from_file=from_file):
                    await self._read(list(batch))

    async def complete_definition(self, name: str, counterpart: Counterpart, current: Fingerprint) -> None:
        """Add the parts of the old job's definition that its import has not recorded, unless the job's counterpart has
        been replaced."""
        complete = replace(counterpart, definition=current | counterpart.definition)

        def make(old: Migration | None) -> Migration | None:
            return replace(old, counterpart=complete) if old is not None and old.counterpart == counterpart else old

        if make(migration := get_migration(self._mirror, name)) != migration:
            await self._update(MIGRATIONS, name, make)

    # ---- The store.

    async def _add(self, by_job: dict[str, list[Observation]], *, from_file: bool) -> bool:
        """Update and store the records. Return False if another server has changed a record or a migration."""
        changed: list[_RecordUpdate] = []
        for name, observations in by_job.items():
            migration = get_migration(self._mirror, name)
            old = self._cached_record(name)
            if migration is None or (job := self._mirror.jobs[name].value).parents:
                continue
            key = self._keys.of(COMPARISONS)(name)
            guards = [guard_unchanged(key, self._cache.get(name))]
            if old is None:  # the migration must not have ended, or the record would stay for ever
                guards.append(guard_unchanged(self._keys.of(MIGRATIONS)(name), self._mirror.table(MIGRATIONS)[name]))
            # Encoding and decoding makes a deep copy. The cached record must stay unchanged in case the commit fails.
            record = ComparisonRecord(migration.since) if old is None else COMPARISONS.decode(encode(old))
            for observed in _split_into_rounds(observations):
                accept = partial(merging.accept_observation, record, from_file=from_file)
                await self._merge(record, job, migration, [each for each in observed if accept(each, self._now())])
            if from_file or merging.is_worth_storing(old, record):
                changed.append(_RecordUpdate(name, record, guards, contract.Put(key, encode(record))))
        while changed:
            count = _count_fitting([len(each.put.value) for each in changed])
            batch = changed[:count]
            changed = changed[count:]
            try:
                revision = await self._commit([g for each in batch for g in each.guards], [each.put for each in batch])
            except contract.CommitTooLargeError as error:
                log.warning("the comparison is too large to be stored: %s", error, extra={"job": batch[0].job})
                continue
            if revision is None:
                return False
            self._cache |= {each.job: Versioned(each.record, revision) for each in batch}
        return True

    def _cached_record(self, name: str) -> ComparisonRecord | None:
        """Return the job's cached record, unless it belongs to an earlier migration."""
        cached = self._cache.get(name)
        migration = get_migration(self._mirror, name)
        return None if cached is None or migration is None or cached.value.since != migration.since else cached.value

    def _decode_entry(self, entry: contract.StoreEntry) -> tuple[str, Versioned[ComparisonRecord]]:
        name = self._keys.split(entry.key)[1]
        cached = self._cache.get(name)
        if cached is None or cached.revision != entry.revision:
            cached = Versioned(COMPARISONS.decode(entry.value), entry.revision)
        return name, cached

    async def _read(self, names: Sequence[str]) -> None:
        entries = await self._store.get_all([self._keys.of(COMPARISONS)(name) for name in names])
        for name, entry in zip(names, entries, strict=True):
            if entry is None:
                self._cache.pop(name, None)
            else:
                self._cache[name] = self._decode_entry(entry)[1]

    # ---- This cluster's own executions.

    async def _merge(
        self, record: ComparisonRecord, job: Job, migration: Migration, observations: Sequence[Observation]
    ) -> None:
        """Merge accepted observations into the record. Each observation must be from a different machine."""
        if not observations:
            return
        after = min(merging.resumes_at(record, observation) for observation in observations)
        until = min(max(observation.until for observation in observations), self._decided_until(job, migration))
        revisions: list[tuple[int, Job | None]] = [(job.since, job)]
        if after < min(job.since, until):
            revisions = [(edit.since, edit.job) for edit in await self._jobs.list_edits(job.name)]
        for revision, start, end in split_by_definition([(after, until)], revisions):
            rules = MatchRules(revision, migration)
            while start < end:
                times = list(islice(rules.fire_times(start, end), MAX_FIRES_PER_BATCH))
                stop = times[-1] if len(times) == MAX_FIRES_PER_BATCH else end
                executions: list[Execution] = []
                if times or start == revision.since:  # just after an edit, the earlier revision may still have fired
                    executions = await self._read_executions(job.name, start, stop, min(times, default=0))
                fires = collect_own_fires(rules, executions, start, stop)
                for observation in observations:
                    merging.merge_observation(record, rules, observation, fires, stop)
                start = stop
                await asyncio.sleep(0)
        if awaited := {awaited.fire for each in observations for awaited in record.lanes[each.node].awaited}:
            results = await self._read_results(job.name, awaited)
            for observation in observations:
                merging.merge_results(record, MatchRules(job, migration), observation, results)

    def _decided_until(self, job: Job, migration: Migration) -> TimeNs:
        """Return the time up to which all of the job's fires are decided and stored, and none still waits."""
        cursor = self._mirror.cursor
        state = self._mirror.states.get(job.name)
        in_cutover = job.awaits_cutover or migration.switch is not None
        if cursor is None or state is None or state.value.adopted != job.since or in_cutover:
            return 0
        behind = max(cursor.value.decided_until(job.name), state.value.decided, job.since)
        now = self._now()
        owed = [after for after, _ in find_undecided_ranges(job.name, cursor.value, state.value, ())]
        undecided = next(MatchRules(job, migration).fire_times(min([behind, *owed]), now), now + 1)
        in_store = (stored.value for stored in self._mirror.executions.get(job.name, {}).values())
        return min([undecided, *(execution.fire for execution in in_store if _may_be_missed(execution))]) - 1

    async def _read_executions(self, name: str, after: TimeNs, until: TimeNs, first: TimeNs) -> list[Execution]:
        """Return the job's executions in (after, until]. If the fire `first` is part of an earlier record that stands
        for several skipped or missed fires, include that record."""
        # An execution enters the history before it leaves the store. Reading the store first therefore misses none.
        in_store = [stored.value for stored in self._mirror.executions.get(name, {}).values()]
        await self._history.catch_up()
        query = ExecutionQuery(job=name, since=after + 1, until=until + _MAX_GROUP_OFFSET_NS)
        cursor = None
        executions = {execution.key: execution for execution in in_store}
        while True:
            page = await self._history.query(query, limit=_EXECUTIONS_PER_PAGE, cursor=cursor)
            executions |= {execution.key: execution for execution in page.executions}
            if (cursor := page.cursor) is None:
                break
        if not any(execution.fire == first for execution in executions.values()):
            before = await self._history.query(ExecutionQuery(job=name, until=after, states=_NOT_RUN_STATES), limit=1)
            executions |= {execution.key: execution for execution in before.executions}
        return list(executions.values())

    async def _read_results(self, name: str, fires: set[int]) -> OwnResults:
        """Return the results of these fires. The output of a run is complete once it has left the store."""
        in_store = {stored.value.fire for stored in self._mirror.executions.get(name, {}).values()}
        last: dict[tuple[int, str], Execution] = {}
        executions = await self._read_executions(name, min(fires) - 1, max(fires), min(fires))
        for execution in sorted(executions, key=lambda execution: execution.attempt):
            if execution.trigger is Trigger.SCHEDULE and execution.fire in fires and execution.fire not in in_store:
                last[execution.fire, execution.node] = execution
        ended = [
            e for e in last.values() if e.state.is_final and e.state.may_have_run and e.state is not ExecutionState.LOST
        ]
        outputs = await self._history.read_tails([e.key for e in ended], tail=4 * OUTPUT_TAIL_CHARS) if ended else {}
        results: dict[int, list[OldRun]] = {fire: [] for fire, _ in last}
        for e in ended:
            text = outputs[e.key].data.decode(errors="replace") if e.key in outputs else ""
            output = text if text or not e.output_size else None
            results[e.fire].append(OldRun(e.fire, e.node, success=e.success, exit_code=e.exit_code, output=output))
        return results


def _may_be_missed(execution: Execution) -> bool:
    unstarted = execution.is_waiting or (execution.state is ExecutionState.DISPATCHED and execution.attempt == 1)
    return unstarted and execution.trigger is Trigger.SCHEDULE


def _split_into_rounds(observations: Sequence[Observation]) -> list[list[Observation]]:
    """Split a job's observations into rounds, each with at most one observation of each machine."""
    rounds: dict[int, list[Observation]] = {}
    seen = Counter[str]()
    for observation in observations:
        rounds.setdefault(seen[observation.node], []).append(observation)
        seen[observation.node] += 1
    return list(rounds.values())


def _count_fitting(sizes: Sequence[int]) -> int:
    """Return how many records of these sizes fit into a commit with two guards each; at least one."""
    count = 1
    room = contract.MAX_COMMIT_BYTES // 2 - sizes[0]
    while count < min(len(sizes), contract.MAX_BATCH_OPERATIONS // 3) and (room := room - sizes[count]) > 0:
        count += 1
    return count
