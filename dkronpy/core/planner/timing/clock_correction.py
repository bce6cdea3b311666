"""Corrects what a leader decided while its clock was ahead.

Such a leader decided fires that are not due yet. Those that ran are remembered and do not run again. The records of the
others are deleted, so that they are decided again when they are due. No other stored time stays in the future."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

import msgspec

from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.job import Early, Edit, Job, JobState
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.records import Cursor, Pause, Sweep
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.model.runs.figures import RunMark
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.backlog import cut
from dkronpy.core.planner.timing.exclusions import early_fires, pack
from dkronpy.core.planner.timing.fires import compiled, count_fires, next_fire
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.values.units import SECOND

TOLERANCE = 2 * SECOND
"""The largest difference (ns) between clocks that count as equal. The leader just waits for times that are no further
ahead."""
MARGIN = 60 * SECOND
"""How far (ns) before the present the cursor is set back, because some time has passed since the clock was
corrected."""
MAX_EARLY = 1_000_000
"""How many early fires of a job are remembered: twelve days of a job that runs every second."""
_BETWEEN_RUNS = frozenset({Reason.OVERLAP, Reason.QUEUE_FULL})
"""Reasons for skipping fires while others run. A record for several skipped fires may cover some that ran."""


@dataclass
class Correction:
    """The changes to one job: its state, its runs in the store and its records in the history (None: deleted)."""

    state: JobState
    runs: dict[int, Run | None] = field(default_factory=dict[int, Run | None])
    records: dict[Key, Execution | None] = field(default_factory=dict[Key, Execution | None])
    early: int = 0
    """The number of fires that ran before they were due."""


def correct_job(
    name: str,
    state: JobState,
    held: Sequence[tuple[int, Job | None]],
    runs: Iterable[Run],
    records: Iterable[Execution],
    cursor: Cursor,
    now: int,
) -> Correction:
    """Return the changes to one job for a cursor that is set back to just before `now`. `held` has the adopted
    definitions and the time from which each applied, `runs` those in the store, and `records` those in the history that
    reach beyond `rewound(now)`."""
    correction, back = Correction(state), rewound(now)
    idle: list[tuple[int, int]] = []
    # A sweep may still owe fires that ran early and are due by now, so everything known is kept.
    ran = {*early_fires(state), *(fire for fire in state.settled if fire >= back)}
    for run in runs:
        changed = _correct_run(run, held, back, now)
        if changed is not run:
            correction.runs[run.group] = changed
        for execution in run.executions.values():
            _sort(execution, idle, ran, back, now)
    for record in records:
        _sort(record, idle, ran, back, now)
        if _is_wrong(record, back, now):
            correction.records[record.key] = _shorten(record, held, back)
    early = state.early
    if early is None or early.commit != cursor.commit:  # otherwise they are known, and some records already deleted
        owed = ((max(sweep.start, state.decided) + 1, sweep.to) for sweep in cursor.sweeps)
        ran.update(_decided(held, back - 1, cursor.after(name), [*idle, *owed]))
        known = ran or idle or any(since > now for since, _ in held)
        early = Early(cursor.commit, now, pack(sorted(ran)[:MAX_EARLY])) if known else None
        correction.early = sum(fire > now for fire in ran)
    correction.state = _correct_state(msgspec.structs.replace(state, early=early), now)
    return correction


def correction_time(cursor: Cursor, states: Iterable[JobState], written: Iterable[int], now: int) -> int | None:
    """Return the time (ns) to which everything in the future has to be moved back, or None if nothing lies in the
    future. `written` has the times from which definitions apply. A correction that has begun keeps its own time,
    whatever the clock says now."""
    begun = (state.early.back for state in states if state.early is not None and state.early.commit == cursor.commit)
    back = min(begun, default=None)
    if back is not None:
        return back
    return now if max(cursor.time, *written, 0) > now + TOLERANCE else None


def adopted_definitions(state: JobState, job: Job | None, edits: Sequence[Edit]) -> list[tuple[int, Job | None]]:
    """Return the adopted definitions with the time (ns) from which each applied. `edits` may be left out if the newest
    one is adopted."""
    if job is not None and not edits:
        return [(job.since, job)]
    return [(edit.since, edit.job) for edit in edits if edit.since <= state.adopted]


def _is_wrong(execution: Execution, back: int, now: int) -> bool:
    """Whether a record is wrong because of the clock: it says that a scheduled fire did not run or is waiting although
    it is not due yet, or that it was missed since `back`."""
    if execution.trigger is not Trigger.SCHEDULE or (execution.state.ran and not execution.waits):
        return False
    if execution.count > 1 and execution.reason in _BETWEEN_RUNS:
        return False
    end = max(execution.fire, execution.last)
    return end > now or (end >= back and (execution.state is State.MISSED or execution.count > 1))


def _sort(execution: Execution, idle: list[tuple[int, int]], ran: set[int], back: int, now: int) -> None:
    """Add a record's fires to those that have to be decided again, or to those that ran."""
    if _is_wrong(execution, back, now):
        idle.append((execution.fire, max(execution.last, execution.fire)))
    elif execution.trigger is Trigger.SCHEDULE and execution.fire >= back:
        ran.add(execution.fire)


def _decided(
    held: Sequence[tuple[int, Job | None]], after: int, until: int, idle: Iterable[tuple[int, int]]
) -> Iterator[int]:
    """Iterate over the fires in (after, until] outside the `idle` ranges. These ran, even if the history no longer has
    them: a decided fire that did not run has a record that says so."""
    ranges = _merged(idle)
    starts = [start for start, _ in ranges]
    count = 0
    for job, low, high in cut([(after, until)], held) if after < until else ():
        try:
            schedule = compiled(job)
        except ScheduleError:
            continue
        fire = next_fire(job, schedule, low)
        while fire is not None and fire <= high and count < MAX_EARLY:
            place = bisect_right(starts, fire) - 1
            if place >= 0 and fire <= ranges[place][1]:
                fire = next_fire(job, schedule, ranges[place][1])
                continue
            count += 1
            yield fire
            fire = next_fire(job, schedule, fire)


def _merged(ranges: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    merged: list[tuple[int, int]] = []
    for start, end in sorted(ranges):
        if merged and start <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(end, merged[-1][1])
        elif start <= end:
            merged.append((start, end))
    return merged


def _correct_run(run: Run, held: Sequence[tuple[int, Job | None]], back: int, now: int) -> Run | None:
    """Return the corrected run, None if it has to be deleted, or the same object if it is correct."""
    changed: list[Execution] = []
    for execution in run.executions.values():
        if _is_wrong(execution, back, now):
            shortened = _shorten(execution, held, back)
            if shortened is None:
                return None
            changed.append(shortened)
        elif execution.state is State.QUEUED and execution.decided > now:
            wait = max(execution.not_before - execution.decided, 0) if execution.not_before else 0
            until = now + wait if execution.not_before else 0
            changed.append(msgspec.structs.replace(execution, decided=now, not_before=until))
    if not changed:
        return run
    new = Run(run.executions.values(), run.dependents)
    for execution in changed:
        new.put(execution)
    return new


def _shorten(record: Execution, held: Sequence[tuple[int, Job | None]], back: int) -> Execution | None:
    """Return the record without the fires since `back`, or None if no fire is left."""
    job = held[-1][1] if held else None
    if record.fire >= back or job is None:
        return None
    try:
        count = count_fires(job, compiled(job), record.fire - 1, back - 1)
    except ScheduleError:
        return None
    return msgspec.structs.replace(record, last=back - 1, count=max(count, 1), decided=back, finished=back)


def _correct_state(state: JobState, now: int) -> JobState:
    """Return the state with nothing decided since the cursor's new time."""
    adopting, back = state.adopting, rewound(now)
    return msgspec.structs.replace(
        without_future_runs(state, now),
        decided=min(state.decided, back - 1),
        adopting=adopting and msgspec.structs.replace(adopting, decided=min(adopting.decided, back - 1)),
        settled=tuple(fire for fire in state.settled if fire < back),
    )


def without_future_runs(state: JobState, now: int) -> JobState:
    """Return the state with every run that lies in the future moved to now."""
    return msgspec.structs.replace(
        state,
        last_success=_at_most(state.last_success, now),
        last_error=_at_most(state.last_error, now),
        last_good=_mark(state.last_good, now),
        last_bad=_mark(state.last_bad, now),
        status_group=min(state.status_group, now),
        met=tuple(msgspec.structs.replace(run, at=min(run.at, now)) for run in state.met),
    )


def _at_most(time: int | None, now: int) -> int | None:
    return None if time is None else min(time, now)


def _mark(mark: RunMark | None, now: int) -> RunMark | None:
    return None if mark is None or mark.finished <= now else msgspec.structs.replace(mark, finished=now)


def corrected_edits(edits: Sequence[Edit], now: int) -> Mapping[int, Edit]:
    """Return the edits that lie in the future, by their old `since`. They apply from `now` on, in the same order."""
    future = [edit for edit in edits if edit.since > now]
    before = max((edit.since for edit in edits if edit.since <= now), default=0)
    corrected: dict[int, Edit] = {}
    for number, edit in enumerate(future):
        since = max(before + 1, now - len(future) + 1 + number)
        before = since
        corrected[edit.since] = msgspec.structs.replace(
            edit, since=since, job=edit.job and _since(edit.job, since, now)
        )
    return corrected


def with_revision(state: JobState, old: int, new: int) -> JobState:
    """Return the state for a revision whose `since` changes from `old` to `new`."""
    adopting = state.adopting
    if adopting is not None and adopting.since == old:
        state = msgspec.structs.replace(state, adopting=msgspec.structs.replace(adopting, since=new))
    if state.purge == old:
        state = msgspec.structs.replace(state, purge=new)
    return msgspec.structs.replace(state, adopted=new) if state.adopted == old else state


def _since(job: Job, since: int, now: int) -> Job:
    return msgspec.structs.replace(job, since=since, created=since if job.created > now else job.created)


def rewound(now: int) -> int:
    """Return the time (ns) from which fires are decided again."""
    return now - MARGIN


def rewound_cursor(cursor: Cursor, now: int) -> Cursor:
    """Return the cursor for the time when all jobs are correct: every earlier fire is decided, except those that sweeps
    owe."""
    back = rewound(now)
    if cursor.time < back:
        return msgspec.structs.replace(cursor, commit=cursor.commit + 1)
    sweeps = (msgspec.structs.replace(sweep, to=min(sweep.to, back - 1)) for sweep in cursor.sweeps)
    return Cursor(back, "", cursor.commit + 1, tuple(filter(_owes, sweeps)))


def _owes(sweep: Sweep) -> bool:
    return sweep.start <= sweep.to


def corrected_calendar(record: CalendarRecord, now: int) -> CalendarRecord:
    """Return the calendar with revisions that lie in the future applying from now on, in the same order."""
    revisions = [revision for revision in record.revisions if revision.since <= now]
    for revision in record.revisions[len(revisions) :]:
        since = max(now, revisions[-1].since + 1) if revisions else now
        revisions.append(msgspec.structs.replace(revision, since=since))
    return CalendarRecord(tuple(revisions))


def corrected_pause(pause: Pause, now: int) -> Pause:
    """Return the pause with a beginning or end that lies in the future moved to now."""
    return msgspec.structs.replace(pause, since=min(pause.since, now), until=min(pause.until, now))
