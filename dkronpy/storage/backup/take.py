"""Takes a backup: the store at one revision, and the part of the history that belongs to it.

Servers may keep writing. So the store is listed page by page, then a mark is written, and a watch from the first page
on supplies all changes up to the mark. The result is the state at the mark. The history is read afterwards, without
executions that the restored store would decide or start again."""

from __future__ import annotations

import uuid
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

import msgspec

from dkronpy import __version__
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import Job, JobState, last_of
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.records import Backfill, Cursor
from dkronpy.core.model.runs.execution import Execution, OutputChunk, Trigger
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.core.planner.backfills import progress_of
from dkronpy.core.planner.timing.exclusions import among, early_fires
from dkronpy.core.planner.timing.fires import compiled, next_fire
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import shared_zone
from dkronpy.core.values.times import rfc3339
from dkronpy.storage.backup.file import FORMAT, Counted, Header, Line, Piece, Run, Value
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.kinds import Backup
from dkronpy.storage.history.contract import AuditQuery, History, Query
from dkronpy.storage.store.contract import Compacted, Delete, Entry, Event, Put, Store

PAGE = 1000
WHOLE = 1 << 31
"""A page size that lists all keys at once, and so at one revision."""
_AT_ONCE = 50
"""The number of executions whose outputs are read together."""
_PIECE = 256_000
"""Bytes of output in one line."""


async def take(
    store: Store,
    history: History,
    keys: Keys,
    write: Callable[[Line], None],
    *,
    backend: str,
    now: int,
    page: int = PAGE,
    progress: Callable[[int], None],
) -> None:
    """Pass everything as lines to `write`. Calls `progress(lines so far)`. Use WHOLE as `page` for a store that another
    process writes and that can only be watched from that process. Raises StoreError and HistoryError."""
    values, revision = await _state(store, keys, page)
    write(Header(FORMAT, __version__, rfc3339(now), backend, keys.root[:-1], revision))
    for key, value in values.items():
        write(Value(key, value))
    lines = len(values) + await _write_acts(history, keys, values, write)
    cut = _Cut.of(values, keys)
    for start in range(0, len(cut.in_flight), _AT_ONCE):
        part = list(cut.in_flight)[start : start + _AT_ONCE]
        lines += await _write_outputs(history, part, write)
    cursor: str | None = ""
    while cursor is not None:
        part = await history.query(Query(), limit=_AT_ONCE, cursor=cursor or None)
        kept = [execution for execution in part.executions if cut.keeps(execution)]
        for execution in kept:
            write(Run(execution))
        with_output = [
            execution.key for execution in kept if execution.output_size and execution.key not in cut.in_flight
        ]
        lines += len(kept) + await _write_outputs(history, with_output, write)
        progress(lines)
        cursor = part.cursor
    after = ""
    while figures := await history.figures(after=after, limit=_AT_ONCE):
        counted = [of for of in map(cut.counted, figures) if of is not None]
        for of in counted:
            write(Counted(of))
        lines += len(counted)
        progress(lines)
        after = figures[-1].job


async def _write_acts(history: History, keys: Keys, values: Collection[str], write: Callable[[Line], None]) -> int:
    """Write the acts that have moved to the history as if they were still in the store."""
    lines, query = 0, AuditQuery()
    while history.acts is not None and (entries := await history.acts.newest(query, PAGE)):
        for id, act in entries:
            if (key := keys.audit_entry(id)[len(keys.root) :]) not in values:
                write(Value(key, encode(act)))
                lines += 1
        query = AuditQuery(before=entries[-1][0])
    return lines


async def _write_outputs(history: History, keys: Sequence[Key], write: Callable[[Line], None]) -> int:
    ends = await history.outputs(keys, tail=_PIECE) if keys else {}
    lines = 0
    for key, end in ends.items():
        place = 0
        while place < end.start:
            part = await history.output(*key, offset=place, limit=min(_PIECE, end.start - place))
            if not part.data or part.start >= end.start:
                break
            write(Piece(OutputChunk(*key, part.start, part.data)))
            lines += 1
            place = part.start + len(part.data)
        if end.data:
            write(Piece(OutputChunk(*key, end.start, end.data)))
            lines += 1
    return lines


async def _state(store: Store, keys: Keys, page: int) -> tuple[dict[str, bytes], int]:
    """Return all values by key, without the keyspace, and their revision. The kinds that no backup has are left
    out."""
    while True:
        try:
            stored, revision = await _listed(store, keys, page)
            break
        except Compacted:  # listing took longer than the store keeps changes: start again
            continue
    omitted = {name for name, kind in keys.kinds.items() if kind.life_cycle.backup is Backup.OMITTED}
    kept = (key for key in sorted(stored) if key not in (keys.backup, keys.moved) and keys.split(key)[0] not in omitted)
    return {key.removeprefix(keys.root): stored[key] for key in kept}, revision


async def _listed(store: Store, keys: Keys, page: int) -> tuple[dict[str, bytes], int]:
    first = await store.list(keys.root, limit=page)
    entries: dict[str, Entry] = {entry.key: entry for entry in first.entries}
    if not first.more:
        return {key: entry.value for key, entry in entries.items()}, first.revision
    more, after = True, first.entries[-1].key
    while more:
        listed = await store.list(keys.root, after=after, limit=page)
        entries.update((entry.key, entry) for entry in listed.entries)
        more, after = listed.more, listed.entries[-1].key if listed.entries else after
    stored = {key: entry.value for key, entry in entries.items()}
    mark = uuid.uuid4().hex.encode()
    await store.commit([], [Put(keys.backup, mark)])
    try:
        return stored, await _caught_up(store.watch(keys.root, first.revision), stored, keys.backup, mark)
    finally:
        await store.commit([], [Delete(keys.backup)])


async def _caught_up(changes: AsyncIterator[Sequence[Event]], stored: dict[str, bytes], key: str, mark: bytes) -> int:
    """Apply changes up to the one that sets the mark, and return its revision."""
    try:
        async for events in changes:
            for event in events:
                if event.key == key and event.value == mark:
                    return event.revision
                if event.value is None:
                    stored.pop(event.key, None)
                else:
                    stored[event.key] = event.value
        raise AssertionError("a watch only ends with an error")
    finally:
        if isinstance(changes, AsyncGenerator):
            await changes.aclose()


@dataclass(frozen=True, slots=True)
class _Cut:
    """Decides which executions of the history belong to a state of the store."""

    cursor: Cursor
    jobs: Mapping[str, Job]
    states: Mapping[str, JobState]
    in_flight: Mapping[Key, Execution]
    """Executions in the store."""
    backfills: Mapping[str, Backfill]
    groups: frozenset[tuple[str, int]]
    """Runs in flight or requested in the store. The restored store decides their further attempts again."""
    zone: ClusterZone | None

    @classmethod
    def of(cls, values: Mapping[str, bytes], keys: Keys) -> _Cut:
        cursor, zone = Cursor(1 << 63), None
        jobs: dict[str, Job] = {}
        states: dict[str, JobState] = {}
        in_flight: dict[Key, Execution] = {}
        backfills: dict[str, Backfill] = {}
        groups: set[tuple[str, int]] = set()
        for key, value in values.items():
            kind, name, rest = keys.split(keys.root + key)
            match kind:
                case "cursor":
                    cursor = keys.cursor.decode(value)
                case "timezone":
                    zone = keys.zone.decode(value)
                case "jobs":
                    jobs[name] = keys.job.decode(value)
                case "states":
                    states[name] = keys.state.decode(value)
                case "backfills":
                    backfills[name] = keys.backfill.decode(value)
                case "triggers":
                    groups.add((name, int(rest)))
                case "runs":
                    record = keys.run.decode(value)
                    groups.add((name, int(rest)))
                    in_flight |= {execution.key: execution for execution in record.unpacked()}
                case _:
                    continue
        return cls(cursor, jobs, states, in_flight, backfills, frozenset(groups), zone)

    def keeps(self, execution: Execution) -> bool:
        """Whether the restored store will not decide or start this execution again."""
        stored = self.in_flight.get(execution.key)
        if stored is not None:
            return stored.state.final
        fire = execution.fire if execution.reported else execution.group  # a run elsewhere has a group of its own
        if not self.groups.isdisjoint({(execution.job, execution.group), (execution.job, fire)}):
            return False
        if execution.trigger is Trigger.BACKFILL:
            return not self._backfill_pending(execution)
        return execution.trigger is not Trigger.SCHEDULE or not self._undecided(execution.job, fire)

    def counted(self, of: JobFigures) -> JobFigures | None:
        """Return the job's figures in a form that the restored store can continue; None if the store has none of the
        same origin. Digests may include more runs than the store's state. They are kept, because those runs
        happened."""
        state = self.states.get(of.job)
        if state is None or state.figures.origin != of.figures.origin:
            return None
        if of.figures.age <= state.figures.age:
            return of
        figures = msgspec.structs.replace(state.figures, recent=b"")
        return msgspec.structs.replace(
            of, success=state.success_count, failed=state.error_count, figures=figures, last=last_of(state)
        )

    def _backfill_pending(self, execution: Execution) -> bool:
        """Whether a backfill still has to start this fire."""
        backfill, state = self.backfills.get(execution.job), self.states.get(execution.job, JobState())
        if backfill is None or execution.origin is None or execution.origin.asked != backfill.since:
            return False
        return execution.fire in backfill.fires[progress_of(backfill, state).started :]

    def _undecided(self, name: str, fire: int) -> bool:
        """Whether the leader still has to decide this fire after the restore."""
        state, job = self.states.get(name), self.jobs.get(name)
        if state is not None and among(early_fires(state), fire):
            return False
        if fire <= self.cursor.after(name):
            decided = state is not None and fire <= state.decided
            swept = ((sweep.start, sweep.job) < (fire, name) and fire <= sweep.to for sweep in self.cursor.sweeps)
            if decided or not any(swept):
                return False
        try:
            with shared_zone(self.zone):
                return job is not None and fire > job.since and next_fire(job, compiled(job), fire - 1) == fire
        except ScheduleError:  # it does not fire after the restore either
            return False
