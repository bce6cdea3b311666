"""Keeps what a server knew before the store was restored to an older state, so that no run is lost or starts twice.

Edits and renames since the snapshot stay lost. The cursor, which records up to which fire the leader has decided, is
written back. But it only speaks for jobs as they were named and adopted then, so the others get their own progress."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial, reduce

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import AdoptionProgress, EarlyFires, JobState
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.state.rename import Rename, RenameStage, follow_renames
from dkronpy.core.planner.timing.backlog import TimeRange, find_undecided_ranges
from dkronpy.core.planner.timing.exclusions import early_fires, pack_fires
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import MirrorTables
from dkronpy.storage.store.contract import Delete, Operation, Put


class StoreRollback:
    """A copy of the `mirror` from just before it shows the restored store. `last_change` is the time of the last change
    that it has seen."""

    def __init__(self, mirror: MirrorTables, cursor: Cursor, last_change: TimeNs) -> None:
        self.cursor = cursor
        self.stored_commit = 0
        """The commit counter in the store's cursor. If it grows, another server has led, and this copy is obsolete."""
        self._mirror = mirror
        self._keys = mirror.keys
        self._known_until = max(cursor.time, last_change)
        self._jobs = mirror.definitions.copy()
        self._states = mirror.states.copy()
        self._notable = set(mirror.notable_states)
        self._runs = mirror.run_records.copy()
        self._triggers = mirror.triggers.copy()
        self._backfills = mirror.backfills.copy()
        self._renames = mirror.past_renames

    def plan_repairs(self) -> Iterator[Sequence[Operation]]:
        """Yield, job by job, what the restored store needs before it gets the cursor. What the mirror already shows is
        left out, so that a leader can continue where another one has stopped."""
        mirror = self._mirror
        kept = {(rename.at, rename.created) for rename in mirror.past_renames}
        lost_renames = [rename for rename in self._renames if (rename.at, rename.created) not in kept]
        first_free_time = max([self._known_until, *(rename.at for rename in lost_renames)]) + 1
        reversals = [Rename(one.new, one.old, at=at) for at, one in enumerate(reversed(lost_renames), first_free_time)]
        yield [*self._note_renames([*lost_renames, *reversals]), *self._repair_requests(reversals)]
        pending = {*mirror.unadopted, *mirror.tombstones}
        for name in [*pending.difference(mirror.definitions), *mirror.definitions]:
            if name in pending or self._needs_more_than_cursor(name):
                yield list(self._repair_job(name, reversals, is_pending=name in pending))
            else:
                yield ()

    # ---- Runs and triggers.

    def _note_renames(self, renames: Sequence[Rename]) -> Iterator[Operation]:
        """Record the lost renames and their reversal, for no job in particular. Nodes know a run by the name that its
        job had at the time, and a leader that couldn't translate that name would dispatch the run again."""
        for rename in renames:
            note = Rename(rename.old, rename.new, stage=RenameStage.ENDED, at=rename.at)
            if (id := f"{rename.at:020d}-restored") not in self._mirror.renames:
                yield Put(self._keys.rename(id), encode(note))

    def _repair_requests(self, reversals: Sequence[Rename]) -> Iterator[Operation]:
        """Write back the runs in flight and the waiting triggers, and delete the others, which are finished. Triggers
        that were made after the restore stay."""
        keys = self._keys
        runs = self._mirror.run_records.copy()
        for (last_name, group), in_flight in self._runs.items():
            name = follow_renames(reversals, last_name, 0)
            run = reduce(lambda run, rename: rename.run(run), reversals, in_flight.value)
            stored = runs.pop((name, group), None)
            if self._is_same_job(name, last_name) if stored is None else stored.value != run:
                yield Put(keys.run(name, group), encode(run))
        triggers = self._mirror.triggers.copy()
        for (last_name, group), waiting in self._triggers.items():
            name = follow_renames(reversals, last_name, 0)
            trigger = reduce(lambda trigger, rename: rename.trigger(trigger), reversals, waiting.value)
            if triggers.pop((name, group), None) is None and self._is_same_job(name, last_name):
                yield Put(keys.trigger(name, group), encode(trigger))
        yield from (Delete(keys.run(name, group)) for name, group in runs if group <= self._known_until)
        yield from (Delete(keys.trigger(*id)) for id, one in triggers.items() if one.value.since <= self._known_until)

    def _is_same_job(self, name: str, last_name: str) -> bool:
        """Return whether the restored store has a job `name` to which the records under `last_name` can belong."""
        job = self._mirror.definitions.get(name)
        return job is not None and job.created == self._jobs.get(last_name, job).created

    # ---- The progress of jobs.

    def _needs_more_than_cursor(self, name: str) -> bool:
        """Return false for most jobs, because it would take too long to decode a million states."""
        job = self._mirror.definitions.get(name)
        if job is None or job is not self._jobs.get(name) or self.cursor.sweeps:
            return True
        return job.depends_on is not None or name in self._notable or name in self._backfills

    def _repair_job(self, name: str, reversals: Sequence[Rename], *, is_pending: bool) -> Iterator[Operation]:
        """Make a job's state show how far it has come. A job `is_pending` if the store has edits that the leader has
        yet to adopt. It would then decide all fires since these edits."""
        job = self._mirror.definitions.get(name)
        last_name = reduce(lambda name, one: one.old if name == one.new else name, reversed(reversals), name)
        last = JobState() if (known := self._states.get(last_name)) is None else known.value
        old = JobState() if (stored := self._mirror.states.get(name)) is None else stored.value
        until, gaps = self._find_decided(last_name, last)
        start = gaps[0][0] if gaps else until
        state = replace(old, decided=start) if self.cursor.sweeps else old
        if is_pending:
            state = replace(state, adopting=AdoptionProgress(start, start))
        ahead = _list_fires(job, start if is_pending else self.cursor.decided_until(name), until, gaps)
        if ahead or last.early is not None:
            fires = pack_fires({*early_fires(last), *ahead})
            state = replace(state, early=replace(last.early or EarlyFires(0, 0), fires=fires))
        if job is not None and job.ephemeral and last.kept and job.created <= last.purge:
            state = replace(state, spent=True)  # It has succeeded and deleted itself.
        elif self._is_same_job(name, last_name):
            met = reduce(lambda state, rename: rename.state(state), reversals, last).met
            state = replace(state, met=met, spent=last.spent)
            if old.backfill != last.backfill and (backfill := self._backfills.get(last_name)) is not None:
                yield Put(self._keys.backfill(name), encode(backfill.value))
                state = replace(state, backfill=last.backfill)
        if state != old:
            yield Put(self._keys.state(name), encode(state))

    def _find_decided(self, name: str, state: JobState) -> tuple[TimeNs, list[TimeRange]]:
        """Return up to when the fires under this name were decided, and the gaps that were left to catch up on."""
        until = max(state.adopted, 0 if state.adopting is None else state.adopting.decided)
        is_scheduled = state.adopted and not state.has_adopted_deletion
        if not is_scheduled and (new_job := self._jobs.get(name)) is not None:
            return max(until, new_job.created - 1), []
        gaps = find_undecided_ranges(name, self.cursor, state, ()) if is_scheduled else []
        return max(until, self.cursor.decided_until(name)), gaps


def _list_fires(job: Job | None, after: TimeNs, until: TimeNs, gaps: Sequence[TimeRange]) -> list[TimeNs]:
    """Return the job's fires in (after, until], except those in the gaps."""
    if job is None or after >= until or (schedule := readable_schedule(job)) is None:
        return []
    starts = [after, *(max(after, end) for _, end in gaps)]
    ends = [*(start for start, _ in gaps), until]
    next_after = partial(next_fire, job, schedule)
    return [fire for start, end in zip(starts, ends, strict=True) for fire in iterate_fires(next_after, start, end)]
