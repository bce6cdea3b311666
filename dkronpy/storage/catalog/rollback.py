"""Keeps what a server knew before the store was restored to an older state, so that no run is lost or starts twice.

Edits and renames since the snapshot stay lost. The cursor, which records up to which fire the leader has decided, is
written back. But it only speaks for jobs as they were last named and adopted, so other jobs get their own progress."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import AdoptionProgress, EarlyFires, JobState
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.core.planner.timing.backlog import find_undecided_ranges, sweep_ranges
from dkronpy.core.planner.timing.early_fires import early_fires, pack_fires
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import TimeNs, TimeRange
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import MirrorTables
from dkronpy.storage.store.contract import Delete, Operation, Put

_STATUS_FIELDS: Final = ("status", "status_run_id", "status_time", "status_for_past", "status_work", "check")
_ALERT_FIELDS: Final = ("outage", "flapping", "told", "pace", *_STATUS_FIELDS)
"""Without these, an incident that was opened since the snapshot would never be closed, and a closed one would return.
Counters stay as they are in the snapshot, like the history."""


class StoreRollback:
    """A copy of the `mirror` from just before it shows the restored store. `last_change` is the time of the last change
    that it has seen. A job's *last* name and state are those in the copy."""

    def __init__(self, mirror: MirrorTables, cursor: Cursor, last_change: TimeNs) -> None:
        self.stored_commit = 0
        """The commit counter in the store's cursor. If it grows, another server has led, and this copy is obsolete."""
        self._mirror = mirror
        self._keys = mirror.keys
        self._cursor = cursor
        self._known_until = max(cursor.time, last_change)
        self._last_deletion = mirror.last_job_deletion
        self._jobs = mirror.definitions.copy()
        self._states = mirror.states.copy()
        self._notable = set(mirror.notable_states)
        self._backfills = mirror.backfills.copy()
        self._renames = mirror.past_renames
        unfinished = mirror.renames_in(RenameStage.RECORDS).values()
        self._runs = {
            (_renamed(name, unfinished, Rename.name), run_id): _renamed(run.value, unfinished, Rename.run)
            for (name, run_id), run in mirror.run_records.items()
        }
        self._triggers = {
            (_renamed(name, unfinished, Rename.name), run_id): _renamed(trigger.value, unfinished, Rename.trigger)
            for (name, run_id), trigger in mirror.triggers.items()
        }

    def plan_repairs(self) -> Iterator[Sequence[Operation]]:
        """Yield, job by job, what has to be written to the restored store, and the cursor last. What the mirror already
        shows is left out, so that a leader can continue where another one has stopped."""
        mirror = self._mirror
        kept = {(rename.at, rename.created) for rename in mirror.past_renames}
        lost = [rename for rename in self._renames if (rename.at, rename.created) not in kept]
        first_free_time = max([self._known_until, *(rename.at for rename in lost)]) + 1
        reversals = [Rename(one.new, one.old, at=at) for at, one in enumerate(reversed(lost), first_free_time)]
        yield [*self._note_renames([*lost, *reversals]), *self._repair_runs(reversals)]
        cursor = _without_names(self._cursor) if lost else self._cursor
        pending = {*mirror.unadopted, *mirror.tombstones}
        for name in [*pending.difference(mirror.definitions), *mirror.definitions]:
            if lost or cursor.sweeps or name in pending or self._has_own_progress(name):
                last_name = _renamed(name, lost, Rename.name)
                state = self._with_decided_fires(name, last_name, cursor, is_pending=name in pending)
                yield list(self._repair_state(name, last_name, state, reversals))
            else:
                yield ()
        yield [Put(self._keys.cursor(), encode(cursor))]

    def _is_same_job(self, name: str, last_name: str) -> bool:
        """Return whether the restored store has a job `name` to which the records under `last_name` can belong."""
        job = self._mirror.definitions.get(name)
        return job is not None and job.created == self._jobs.get(last_name, job).created

    # ---- Runs and triggers.

    def _note_renames(self, renames: Sequence[Rename]) -> Iterator[Operation]:
        """Record the lost renames and their reversals, for no job in particular. Nodes know a run by the name that its
        job had at the time, and a leader that couldn't translate that name would dispatch the run again."""
        for rename in renames:
            note = Rename(rename.old, rename.new, stage=RenameStage.ENDED, at=rename.at)
            if (id := f"{rename.at:020d}-restored") not in self._mirror.renames:
                yield Put(self._keys.rename(id), encode(note))

    def _repair_runs(self, reversals: Sequence[Rename]) -> Iterator[Operation]:
        """Write back the runs in flight and the waiting triggers, and delete the others, which are finished. Triggers
        that were made after the restore stay."""
        keys = self._keys
        runs = dict(self._mirror.run_records)
        for (last_name, run_id), last_run in self._runs.items():
            name = _find_restored_name(last_name, reversals)
            run = _renamed(last_run, reversals, Rename.run)
            stored = runs.pop((name, run_id), None)
            if self._is_same_job(name, last_name) if stored is None else stored.value != run:
                yield Put(keys.run(name, run_id), encode(run))
        triggers = self._mirror.triggers.copy()
        for (last_name, run_id), trigger in self._triggers.items():
            name = _find_restored_name(last_name, reversals)
            if triggers.pop((name, run_id), None) is None and self._is_same_job(name, last_name):
                yield Put(keys.trigger(name, run_id), encode(_renamed(trigger, reversals, Rename.trigger)))
        yield from (Delete(keys.run(name, run_id)) for name, run_id in runs if run_id <= self._known_until)
        yield from (Delete(keys.trigger(*id)) for id, one in triggers.items() if one.value.since <= self._known_until)

    # ---- The progress of jobs.

    def _has_own_progress(self, name: str) -> bool:
        """Return false if the cursor says everything about a job. It would take too long to decode a million states."""
        job = self._mirror.definitions.get(name)
        if job is None or job is not self._jobs.get(name):
            return True
        return job.depends_on is not None or name in self._backfills or self._is_notable(name, name)

    def _is_notable(self, name: str, last_name: str) -> bool:
        return name in self._mirror.notable_states or last_name in self._notable

    def _with_decided_fires(self, name: str, last_name: str, cursor: Cursor, *, is_pending: bool) -> JobState:
        """Return the job's stored state with what `cursor` doesn't say about its fires. A job `is_pending` if the store
        has edits that the leader has yet to adopt, which would make it decide all fires since these edits."""
        state = self._stored_state(name)
        until, gaps = self._find_decided(last_name)
        start = gaps[0][0] if gaps else until
        covered = cursor.decided_until(name)
        if sweep_ranges(name, cursor, state) != sweep_ranges(name, cursor, caught_up := replace(state, decided=start)):
            state = caught_up
        if is_pending:
            state = replace(state, adopting=AdoptionProgress(start, start))
            covered = min(covered, start)
        last = self._last_state(last_name)
        ahead = _list_fires(self._mirror.definitions.get(name), covered, until, gaps)
        if ahead or last.early is not None:
            fires = pack_fires({*early_fires(last), *ahead})
            state = replace(state, early=replace(last.early or EarlyFires(0, 0), fires=fires))
        return state

    def _find_decided(self, last_name: str) -> tuple[TimeNs, list[TimeRange]]:
        """Return up to when the fires under this name were decided, and the gaps that were left to catch up on."""
        state = self._last_state(last_name)
        until = max(state.adopted, 0 if state.adopting is None else state.adopting.decided)
        covered = self._cursor.decided_until(last_name)
        if state.adopted and not state.has_adopted_deletion:
            # An adoption decides all earlier fires, but a later sweep may begin before it.
            state = replace(state, decided=max(state.decided, state.adopted))
            return max(until, covered), find_undecided_ranges(last_name, self._cursor, state, ())
        if (new_job := self._jobs.get(last_name)) is not None:
            return max(until, new_job.created - 1), []
        return max(until, covered, self._last_deletion), []

    def _repair_state(
        self, name: str, last_name: str, state: JobState, reversals: Sequence[Rename]
    ) -> Iterator[Operation]:
        """Write this state, with the job's backfill and alerts, its parents' waiting runs, and whether it is spent."""
        job = self._mirror.definitions.get(name)
        last = self._last_state(last_name)
        if job is not None and job.ephemeral and last.kept and job.created <= last.purge:
            state = replace(state, spent=True)  # The job has succeeded and deleted itself.
        elif last_name in self._jobs and self._is_same_job(name, last_name):
            last = _renamed(last, reversals, Rename.state)
            state = replace(state, met=last.met, spent=last.spent, earlier_work=last.earlier_work)
            if self._is_notable(name, last_name):
                state = replace(state, **{field: getattr(last, field) for field in _ALERT_FIELDS})
            if state.backfill != last.backfill and (backfill := self._backfills.get(last_name)) is not None:
                yield Put(self._keys.backfill(name), encode(backfill.value))
                state = replace(state, backfill=last.backfill)
        if state != self._stored_state(name):
            yield Put(self._keys.state(name), encode(state))

    def _stored_state(self, name: str) -> JobState:
        return JobState() if (stored := self._mirror.states.get(name)) is None else stored.value

    def _last_state(self, last_name: str) -> JobState:
        return JobState() if (last := self._states.get(last_name)) is None else last.value


def _renamed[Value](value: Value, renames: Iterable[Rename], apply: Callable[[Rename, Value], Value]) -> Value:
    for rename in renames:
        value = apply(rename, value)
    return value


def _find_restored_name(name: str, reversals: Sequence[Rename]) -> str:
    """Return the name that a job has in the snapshot, or "" if it has since taken over a renamed job's name."""
    for reversal in reversals:
        name = "" if name == reversal.new else reversal.name(name)
    return name


def _without_names(cursor: Cursor) -> Cursor:
    """Return the cursor with each position moved before the first fire of its time. Fires of the same time are ordered
    by name, so a job's former name could otherwise fall on the other side."""
    return replace(cursor, job="", sweeps=tuple(replace(sweep, job="") for sweep in cursor.sweeps))


def _list_fires(job: Job | None, after: TimeNs, until: TimeNs, gaps: Sequence[TimeRange]) -> list[TimeNs]:
    """Return the job's fires in (after, until], except those in the gaps."""
    if job is None or after >= until or (schedule := readable_schedule(job)) is None:
        return []
    starts = [after, *(max(after, end) for _, end in gaps)]
    ends = [*(start for start, _ in gaps), until]
    next_after = partial(next_fire, job, schedule)
    return [fire for start, end in zip(starts, ends, strict=True) for fire in iterate_fires(next_after, start, end)]
