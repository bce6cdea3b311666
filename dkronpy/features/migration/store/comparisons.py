"""Keeps the comparisons of jobs with their old schedulers. Their records are not mirrored."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, State, Trigger
from dkronpy.core.planner.timing.backlog import cut, owed_ranges
from dkronpy.features.migration.compare.doubling import runs_twice
from dkronpy.features.migration.compare.folding import admit, fold, fold_results, is_news, needed_since, resumes_at
from dkronpy.features.migration.compare.results import OwnResults
from dkronpy.features.migration.compare.terms import Terms, own_fires
from dkronpy.features.migration.kinds import COMPARISONS, MOVES
from dkronpy.features.migration.model.comparison import ComparisonRecord
from dkronpy.features.migration.model.move import OUTPUT_TAIL, Move, Observation, OldRun
from dkronpy.features.migration.store.moves import move_of, moving_jobs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror, Versioned
from dkronpy.storage.catalog.writers.jobs import Jobs
from dkronpy.storage.catalog.writing import Writer, guard
from dkronpy.storage.history.contract import History, Query
from dkronpy.storage.store.contract import MAX_BYTES, MOST, Entry, Guard, Put, Store, TooLarge

log = logging.getLogger(__name__)

STEP: Final = 1000
"""The most fires to fold in before other tasks get a turn."""
_PAGE: Final = 1000
_SAME_FIRE: Final = 1000
"""By how many ns the group of a run may be later than its fire."""
_NOT_RUN: Final = frozenset({State.SKIPPED, State.MISSED})


class _Folded(NamedTuple):
    """A job's new record, and how it is written."""

    job: str
    record: ComparisonRecord
    guards: list[Guard]
    put: Put


class Comparisons(Writer):
    """Methods raise StoreError and HistoryError."""

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int], history: History, jobs: Jobs) -> None:
        super().__init__(store, mirror, now)
        self._history = history
        self._jobs = jobs
        self._known: dict[str, Versioned[ComparisonRecord]] = {}
        """The records as they were last read or written. They are never changed in place."""
        self._adding = asyncio.Lock()

    async def records(self, names: Sequence[str] | None = None) -> dict[str, ComparisonRecord]:
        """Return the records of these jobs, or of all. A job has none until its old scheduler has been looked at."""
        if names is None:
            self._known = dict(self._decoded(entry) for entry in await self._list())
        else:
            await self._read(names)
        records = {name: self._current(name) for name in (self._known if names is None else names)}
        return {name: record for name, record in records.items() if record is not None}

    async def wanted_since(self) -> dict[str, int]:
        """Return, for each job with a counterpart, after which time (ns) its old runs are still needed. Dependent jobs
        need none, and are left out."""
        moves = {job.name: move for job, move in moving_jobs(self._mirror) if not job.parents}
        records = await self.records() if moves else {}
        return {name: needed_since(records[name]) if name in records else move.since for name, move in moves.items()}

    def running_twice(self) -> list[str]:
        """Return the jobs that were taken, but that their old schedulers run as well. This goes by the records as they
        were last read or written, so it is only current on the leader."""
        now = self._now()
        return [
            job.name
            for job, move in moving_jobs(self._mirror)
            if (record := self._current(job.name)) is not None and runs_twice(job, move, record, now)
        ]

    async def add(self, observations: Iterable[Observation], *, copied: bool = False) -> None:
        """Fold observations into their jobs' records. They may overlap, and may repeat earlier ones. `copied` ones come
        from a file. Those of jobs without a counterpart are ignored."""
        by_job: dict[str, list[Observation]] = {}
        for seen in sorted(observations, key=lambda seen: seen.since):
            by_job.setdefault(seen.job, []).append(seen)
        names = sorted(by_job)
        async with self._adding:
            for first in range(0, len(names), MOST // 2):
                some = {name: by_job[name] for name in names[first : first + MOST // 2]}
                await self._read([name for name in some if name not in self._known])
                while not await self._add(some, copied=copied):
                    await self._read(list(some))

    # ---- The store.

    async def _add(self, by_job: dict[str, list[Observation]], *, copied: bool) -> bool:
        """Return False if another server has changed one of the records or moves."""
        changed: list[_Folded] = []
        for name, observations in by_job.items():
            move, old = move_of(self._mirror, name), self._current(name)
            if move is None or (job := self._mirror.jobs[name].value).parents:
                continue
            key = self._keys.of(COMPARISONS)(name)
            guards = [guard(key, self._known.get(name))]
            if old is None:  # the move must not have ended, or the record would stay for ever
                guards.append(guard(self._keys.of(MOVES)(name), self._mirror.table(MOVES)[name]))
            record = ComparisonRecord(move.since) if old is None else COMPARISONS.decode(encode(old))
            for seen in _in_turns(observations):
                await self._fold(record, job, move, [s for s in seen if admit(record, s, self._now(), copied=copied)])
            if copied or is_news(old, record):
                changed.append(_Folded(name, record, guards, Put(key, encode(record))))
        while changed:
            count = _fitting([len(each.put.value) for each in changed])
            batch, changed = changed[:count], changed[count:]
            try:
                revision = await self._commit([g for each in batch for g in each.guards], [each.put for each in batch])
            except TooLarge as error:
                log.warning("the comparison is too large to be stored: %s", error, extra={"job": batch[0].job})
                continue
            if revision is None:
                return False
            self._known |= {each.job: Versioned(each.record, revision) for each in batch}
        return True

    def _current(self, name: str) -> ComparisonRecord | None:
        """Return the job's record, unless that belongs to an earlier move."""
        known, move = self._known.get(name), move_of(self._mirror, name)
        return None if known is None or move is None or known.value.since != move.since else known.value

    def _decoded(self, entry: Entry) -> tuple[str, Versioned[ComparisonRecord]]:
        name = self._keys.split(entry.key)[1]
        known = self._known.get(name)
        if known is None or known.revision != entry.revision:
            known = Versioned(COMPARISONS.decode(entry.value), entry.revision)
        return name, known

    async def _read(self, names: Sequence[str]) -> None:
        entries = await self._store.get_all([self._keys.of(COMPARISONS)(name) for name in names])
        for name, entry in zip(names, entries, strict=True):
            if entry is None:
                self._known.pop(name, None)
            else:
                self._known[name] = self._decoded(entry)[1]

    async def _list(self) -> list[Entry]:
        entries: list[Entry] = []
        while True:
            page = await self._store.list(self._keys.of(COMPARISONS)(""), after=entries[-1].key if entries else "")
            entries += page.entries
            if not page.more:
                return entries

    # ---- This side's records.

    async def _fold(self, record: ComparisonRecord, job: Job, move: Move, seen: Sequence[Observation]) -> None:
        """Fold in an admitted observation of each of some machines."""
        if not seen:
            return
        after = min(resumes_at(record, one) for one in seen)
        until = min(max(one.until for one in seen), self._decided(job, move))
        revisions: list[tuple[int, Job | None]] = [(job.since, job)]
        if after < min(job.since, until):
            revisions = [(edit.since, edit.job) for edit in await self._jobs.edits(job.name)]
        for revision, start, end in cut([(after, until)], revisions):
            terms = Terms(revision, move)
            while start < end:
                times = list(islice(terms.times(start, end), STEP))
                stop = times[-1] if len(times) == STEP else end
                executions: list[Execution] = []
                if times or start == revision.since:  # just after an edit, the earlier revision may still have fired
                    executions = await self._executions(job.name, start, stop, min(times, default=0))
                fires = own_fires(terms, executions, start, stop)
                for one in seen:
                    fold(record, terms, one, fires, stop)
                start = stop
                await asyncio.sleep(0)
        if awaited := {awaited.fire for one in seen for awaited in record.lanes[one.node].awaited}:
            results = await self._results(job.name, awaited)
            for one in seen:
                fold_results(record, Terms(job, move), one, results)

    def _decided(self, job: Job, move: Move) -> int:
        """Return the time up to which all of the job's fires are decided and stored, and none still waits."""
        cursor, state = self._mirror.cursor, self._mirror.states.get(job.name)
        if cursor is None or state is None or state.value.adopted != job.since or job.waits or move.switch is not None:
            return 0
        behind, now = max(cursor.value.after(job.name), state.value.decided, job.since), self._now()
        owed = [after for after, _ in owed_ranges(job.name, cursor.value, state.value, ())]
        undecided = next(Terms(job, move).times(min([behind, *owed]), now), now + 1)
        in_store = (stored.value for stored in self._mirror.executions.get(job.name, {}).values())
        return min([undecided, *(execution.fire for execution in in_store if _may_be_missed(execution))]) - 1

    async def _executions(self, name: str, after: int, until: int, first: int) -> list[Execution]:
        """Return the job's records in (after, until], and a merged one that has the `first` fire. A record is in the
        history before it leaves the store, so the store is read first."""
        in_store = [stored.value for stored in self._mirror.executions.get(name, {}).values()]
        await self._history.catch_up()
        query, cursor = Query(job=name, since=after + 1, until=until + _SAME_FIRE), None
        executions = {execution.key: execution for execution in in_store}
        while True:
            page = await self._history.query(query, limit=_PAGE, cursor=cursor)
            executions |= {execution.key: execution for execution in page.executions}
            if (cursor := page.cursor) is None:
                break
        if not any(execution.fire == first for execution in executions.values()):
            before = await self._history.query(Query(job=name, until=after, states=_NOT_RUN), limit=1)
            executions |= {execution.key: execution for execution in before.executions}
        return list(executions.values())

    async def _results(self, name: str, fires: set[int]) -> OwnResults:
        """Return the results of these fires. The output of a run is complete once it has left the store."""
        in_store = {stored.value.fire for stored in self._mirror.executions.get(name, {}).values()}
        last: dict[tuple[int, str], Execution] = {}
        executions = await self._executions(name, min(fires) - 1, max(fires), min(fires))
        for execution in sorted(executions, key=lambda execution: execution.attempt):
            if execution.trigger is Trigger.SCHEDULE and execution.fire in fires and execution.fire not in in_store:
                last[execution.fire, execution.node] = execution
        ended = [e for e in last.values() if e.state.final and e.state.ran and e.state is not State.LOST]
        outputs = await self._history.outputs([e.key for e in ended], tail=4 * OUTPUT_TAIL) if ended else {}
        results: dict[int, list[OldRun]] = {fire: [] for fire, _ in last}
        for e in ended:
            text = outputs[e.key].data.decode(errors="replace") if e.key in outputs else ""
            output = text if text or not e.output_size else None
            run = OldRun(e.fire, e.node, success=e.success, exit_code=e.exit_code, output=output)
            results[e.fire].append(run)
        return results


def _may_be_missed(execution: Execution) -> bool:
    unstarted = execution.waits or (execution.state is State.DISPATCHED and execution.attempt == 1)
    return unstarted and execution.trigger is Trigger.SCHEDULE


def _in_turns(observations: Sequence[Observation]) -> list[list[Observation]]:
    """Split a job's observations so that no turn has two of one machine."""
    turns: list[list[Observation]] = []
    taken: dict[str, int] = {}
    for seen in observations:
        turn = taken[seen.node] = taken.get(seen.node, -1) + 1
        if turn == len(turns):
            turns.append([])
        turns[turn].append(seen)
    return turns


def _fitting(sizes: Sequence[int]) -> int:
    """Return how many records of these sizes fit into a commit with two guards each; at least one."""
    count, room = 1, MAX_BYTES // 2 - sizes[0]
    while count < min(len(sizes), MOST // 3) and (room := room - sizes[count]) > 0:
        count += 1
    return count
