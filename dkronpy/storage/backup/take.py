"""Takes a backup: the store at one revision, and the part of the history that belongs to that revision.

Servers may keep writing. So the store is listed page by page, then a marker is written, and a watch from the first page
on supplies all changes up to the marker. The history is read afterwards, without the executions that a restored cluster
would schedule or start again. A `run_id` is the id of a run."""

import uuid
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing, suppress

from msgspec.structs import replace

from dkronpy import __version__
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, last_finished_execution
from dkronpy.core.model.records import Backfill, Cursor, RunPart
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, OutputChunk, Trigger
from dkronpy.core.model.runs.files import archive_key
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.planner.starting.backfills import backfill_progress
from dkronpy.core.planner.state.rename import RenameStage
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires
from dkronpy.core.planner.timing.fires import compile_schedule, next_fire
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import override_default_zone
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.backup.file import (
    FORMAT_VERSION,
    BackupExecution,
    BackupHeader,
    BackupLine,
    BackupOutput,
    BackupStatistics,
    BackupValue,
)
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.kinds import OnBackup
from dkronpy.storage.catalog.mirror import check_restore_finished
from dkronpy.storage.history.contract import AuditQuery, ExecutionQuery, History, HistoryError, StoredOutput
from dkronpy.storage.history.rules import is_deleted_until
from dkronpy.storage.store.collector import ChangeCollector
from dkronpy.storage.store.contract import CompactedError, Delete, Put, Store, list_all, list_pages

PAGE_ENTRIES = 1000
UNLIMITED_PAGE_ENTRIES = 1 << 31
"""A page size that lists all keys at once, and so at one revision."""
_RECORDS_PER_READ = 1000
_OUTPUT_BYTES_PER_LINE = 256_000
_OUTPUT_BYTES_PER_READ = 16_000_000
_MOVING_STAGES = (RenameStage.RECORDS, RenameStage.HISTORY)

_WriteLine = Callable[[BackupLine], None]


async def take_backup(
    store: Store,
    history: History,
    keys: Keys,
    write: _WriteLine,
    *,
    backend: str,
    now: TimeNs,
    page: int = PAGE_ENTRIES,
    progress: Callable[[int], None],
) -> None:
    """Pass the backup line by line to `write`, and the number of lines so far to `progress`. Use
    `UNLIMITED_PAGE_ENTRIES` as `page` if another process writes the store and this process can't watch it. Raises
    StoreError, HistoryError or StartError."""
    await check_restore_finished(store, keys)
    values, revision = await _read_store(store, keys, page)
    at = format_rfc3339(now)
    write(BackupHeader(FORMAT_VERSION, __version__, at, backend, keys.root[:-1], revision, history.max_runs))
    for key, value in values.items():
        write(BackupValue(key, value))
    lines = len(values) + await _write_audit_events(history, keys, values, write)
    snapshot = _BackupSnapshot(values, keys)
    next_to_move = await _find_next_to_move(history, snapshot.former_names)
    lines += await _write_outputs(history, snapshot.in_flight.values(), write)
    cursor: str | None = ""
    while cursor is not None:
        part = await history.query(ExecutionQuery(), limit=_RECORDS_PER_READ, cursor=cursor or None)
        kept = [execution for execution in part.executions if snapshot.includes(execution)]
        for execution in kept:
            write(BackupExecution(execution))
        with_output = [each for each in kept if each.state.may_have_run and each.key not in snapshot.in_flight]
        lines += len(kept) + await _write_outputs(history, with_output, write)
        progress(lines)
        cursor = part.cursor
    after = ""
    while statistics := await history.list_statistics(after=after, limit=_RECORDS_PER_READ):
        for aligned in filter(None, map(snapshot.align_statistics, statistics)):
            write(BackupStatistics(aligned))
            lines += 1
        progress(lines)
        after = statistics[-1].job
    renames = await list_all(store, keys.rename(""))
    has_advanced = any(values.get(entry.key.removeprefix(keys.root)) != entry.value for entry in renames)
    if has_advanced or next_to_move != await _find_next_to_move(history, snapshot.former_names):
        raise HistoryError("a job was renamed meanwhile, so its runs would be missing: take the backup again")


async def _find_next_to_move(history: History, former_names: Sequence[str]) -> list[ExecutionKey]:
    """Return the newest execution under each name. These only stay the same while no leader moves the histories."""
    pages = [await history.query(ExecutionQuery(job=name), limit=1) for name in former_names]
    return [execution.key for page in pages for execution in page.executions]


async def _write_audit_events(history: History, keys: Keys, values: Collection[str], write: _WriteLine) -> int:
    """Write the audit events that have moved to the history as if they were still in the store."""
    lines = 0
    query = AuditQuery()
    while history.audit_log is not None and (entries := await history.audit_log.list_newest(query, PAGE_ENTRIES)):
        for id, audit_event in entries:
            if (key := keys.audit_event(id)[len(keys.root) :]) not in values:
                write(BackupValue(key, encode(audit_event)))
                lines += 1
        query = AuditQuery(before=entries[-1][0])
    return lines


async def _write_outputs(history: History, executions: Collection[Execution], write: _WriteLine) -> int:
    lines = 0
    for execution in executions:
        if size := execution.files_size:
            lines += await _write_output(history, archive_key(execution.key), StoredOutput(size, b"", size), write)
    for keys in _split_into_reads(executions):
        for key, tail in (await history.read_tails(keys, tail=_OUTPUT_BYTES_PER_LINE)).items():
            lines += await _write_output(history, key, tail, write)
    return lines


def _split_into_reads(executions: Iterable[Execution]) -> Iterator[list[ExecutionKey]]:
    """Yield the keys in groups whose tails fit into memory."""
    keys: list[ExecutionKey] = []
    size = 0
    for execution in executions:
        keys.append(execution.key)
        is_known = execution.has_output_size
        size += min(execution.output_size, _OUTPUT_BYTES_PER_LINE) if is_known else _OUTPUT_BYTES_PER_LINE
        if size >= _OUTPUT_BYTES_PER_READ or len(keys) >= _RECORDS_PER_READ:
            yield keys
            keys = []
            size = 0
    if keys:
        yield keys


async def _write_output(history: History, key: ExecutionKey, tail: StoredOutput, write: _WriteLine) -> int:
    """Write each kept byte once: those before the tail, then the tail."""
    lines = offset = 0
    while offset < tail.start:
        part = await history.read_output(*key, offset=offset, limit=min(_OUTPUT_BYTES_PER_LINE, tail.start - offset))
        if not part.data or part.start >= tail.start:
            break
        write(BackupOutput(OutputChunk(*key, part.start, part.data[: tail.start - part.start])))
        lines += 1
        offset = part.start + len(part.data)
    if tail.data:
        write(BackupOutput(OutputChunk(*key, tail.start, tail.data)))
    return lines + bool(tail.data)


async def _read_store(store: Store, keys: Keys, page: int) -> tuple[dict[str, bytes], int]:
    """Return the values that belong in a backup, by key without the keyspace, and their revision."""
    while True:
        with suppress(CompactedError):  # The watch has fallen too far behind, or the store has moved.
            stored, revision = await _read_consistent(store, keys, page)
            break
    stored = fold_run_parts(stored, keys)
    omitted = {name for name, kind in keys.kinds.items() if kind.life_cycle.backup is OnBackup.OMITTED}
    markers = (keys.backup_marker, keys.moved_marker)
    kept = (key for key in sorted(stored) if key not in markers and keys.split(key)[0] not in omitted)
    return {key.removeprefix(keys.root): stored[key] for key in kept}, revision


def fold_run_parts(stored: Mapping[str, bytes], keys: Keys) -> dict[str, bytes]:
    """Return the store's values with each run in one record, so that no reader of backups has to know of parts."""
    values = dict(stored)
    parts: dict[str, list[RunPart]] = {}
    for key in stored:
        if keys.split(key)[0] == keys.run_part.name:
            part = keys.run_part.decode(values.pop(key))
            parts.setdefault(keys.run(*part.execution.key.run_key), []).append(part)
    for key in parts.keys() & values.keys():
        values[key] = encode(keys.run.decode(values[key]).with_parts(parts[key]))
    return values


async def _read_consistent(store: Store, keys: Keys, page: int) -> tuple[dict[str, bytes], int]:
    first = await store.list(keys.root, limit=page)
    stored = {entry.key: entry.value for entry in first.entries}
    if not first.more:
        return stored, first.revision
    marker = keys.backup_marker, uuid.uuid4().hex.encode()
    changes = ChangeCollector(store, keys.root, first.revision, lambda event: (event.key, event.value) == marker)
    async with aclosing(changes):
        async for later in list_pages(store, keys.root, after=first.entries[-1].key, page_size=page):
            stored |= {entry.key: entry.value for entry in later.entries}
        await store.commit([], [Put(*marker)])
        try:
            await changes.wait_for_last()
        finally:
            await store.commit([], [Delete(keys.backup_marker)])
    for event in changes.take():
        if event.value is None:
            stored.pop(event.key, None)
        else:
            stored[event.key] = event.value
    return stored, changes.revision


class _BackupSnapshot:
    """Decides which executions of the history belong to a state of the store."""

    def __init__(self, values: Mapping[str, bytes], keys: Keys) -> None:
        self.cursor = Cursor(1 << 63)
        """The record of how far the leader had decided the fires."""
        self.zone: ClusterZone | None = None
        self.jobs: dict[str, Job] = {}
        self.states: dict[str, JobState] = {}
        self.in_flight: dict[ExecutionKey, Execution] = {}
        self.backfills: dict[str, Backfill] = {}
        self.run_ids: set[tuple[str, int]] = set()
        """The runs that are in flight or requested. A restored cluster decides their further attempts again."""
        self.former_names: list[str] = []
        """The old names of renamed jobs whose history has not yet moved completely."""
        for key, value in values.items():
            kind, name, rest = keys.split(keys.root + key)
            match kind:
                case "cursor":
                    self.cursor = keys.cursor.decode(value)
                case "timezone":
                    self.zone = keys.zone.decode(value)
                case "jobs":
                    self.jobs[name] = keys.job.decode(value)
                case "states":
                    self.states[name] = keys.state.decode(value)
                case "renames" if (rename := keys.rename.decode(value)).stage in _MOVING_STAGES:
                    self.former_names.append(rename.old)
                case "backfills":
                    self.backfills[name] = keys.backfill.decode(value)
                case "triggers":
                    self.run_ids.add((name, int(rest)))
                case "runs":
                    self.run_ids.add((name, int(rest)))
                    self.in_flight |= {execution.key: execution for execution in keys.run.decode(value).unpack()}
                case _:
                    continue

    def includes(self, execution: Execution) -> bool:
        """Return whether the execution belongs in the backup, because a restored cluster will not repeat it."""
        stored = self.in_flight.get(execution.key)
        if stored is not None:
            return stored.state.is_final
        if execution.run_id > self.cursor.time and self._is_of_later_job(execution):
            return False
        fire = execution.fire if execution.reported else execution.run_id  # an external run's id is not its fire
        if not self.run_ids.isdisjoint({(execution.job, execution.run_id), (execution.job, fire)}):
            return False
        if execution.trigger is Trigger.BACKFILL:
            return not self._is_backfill_pending(execution)
        return execution.trigger is not Trigger.SCHEDULE or not self._is_undecided(execution.job, fire)

    def align_statistics(self, stored: JobStatistics) -> JobStatistics | None:
        """Return a job's statistics in a form that a restored cluster can continue, or None if the store's counters
        were reset in between. Counters that are ahead of the store are set back. The distributions of durations and
        delays keep the extra runs, because those runs did happen."""
        state = self.states.get(stored.job)
        if state is None or state.figures.origin != stored.figures.origin:
            return None
        if stored.figures.version <= state.figures.version:
            return stored
        statistics = replace(state.figures, recent=b"")
        last = last_finished_execution(state)
        return replace(stored, success=state.success_count, failed=state.error_count, figures=statistics, last=last)

    def _is_of_later_job(self, execution: Execution) -> bool:
        """Return whether a recent execution's job was created after this state. Nothing would ever delete its runs."""
        if execution.job in self.jobs or execution.job in self.former_names:
            return False
        state = self.states.get(execution.job)
        return state is None or (state.has_adopted_deletion and not is_deleted_until(execution, state.purge))

    def _is_backfill_pending(self, execution: Execution) -> bool:
        """Return whether a backfill still has to start this fire."""
        backfill = self.backfills.get(execution.job)
        state = self.states.get(execution.job, JobState())
        if backfill is None or execution.origin is None or execution.origin.asked != backfill.since:
            return False
        return execution.fire in backfill.fires[backfill_progress(backfill, state).started :]

    def _is_undecided(self, name: str, fire: TimeNs) -> bool:
        """Return whether the leader still has to decide this fire after the restore."""
        state = self.states.get(name)
        job = self.jobs.get(name)
        if state is not None and contains_fire(early_fires(state), fire):
            return False
        if fire <= self.cursor.decided_until(name):
            decided = state is not None and fire <= state.decided
            # The cursor has passed this fire, but a sweep is a range behind the cursor that is still being caught up.
            in_sweep = ((sweep.start, sweep.job) < (fire, name) and fire <= sweep.to for sweep in self.cursor.sweeps)
            if decided or not any(in_sweep):
                return False
        try:
            with override_default_zone(self.zone):
                return job is not None and fire > job.since and next_fire(job, compile_schedule(job), fire - 1) == fire
        except ScheduleError:  # it does not fire after the restore either
            return False
