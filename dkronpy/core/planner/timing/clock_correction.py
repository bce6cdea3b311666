"""Corrects what a leader decided while its clock was ahead.

Such a leader has handled fires that are not due yet, and has moved the cursor, which marks its progress, into the
future. The cursor is set back. Fires that ran are remembered, so that they do not run again. The records of the other
fires are deleted, so that they are decided again. No other stored time stays in the future."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import EarlyFires, JobState
from dkronpy.core.model.records import Cursor, Pause, merge_ranges
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, Trigger
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.backlog import DefinitionTimeline, split_by_definition, sweep_ranges
from dkronpy.core.planner.timing.early_fires import early_fires, pack_fires
from dkronpy.core.planner.timing.fires import compile_schedule, count_fires, next_fire, readable_schedule
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.values.units import SECOND, TimeNs, TimeRange

MAX_CLOCK_SKEW_NS = 2 * SECOND
"""Clocks that differ by no more than this count as equal. The leader just waits for such a time to arrive."""
REWIND_MARGIN_NS = 60 * SECOND
"""How far before the present the cursor is set back, because some time has passed since the clock was corrected."""
MAX_EARLY_FIRES = 1_000_000
"""How many early fires of a job are remembered: twelve days of a job that runs every second."""
_OVERLAP_REASONS = frozenset({Reason.OVERLAP, Reason.QUEUE_FULL})
"""Reasons for skipping fires while others run. A record for several skipped fires may cover some that ran."""


@dataclass
class JobCorrection:
    """The changes to one job: its state, its runs in the store and its records in the history (None: deleted)."""

    state: JobState
    runs: dict[int, Run | None] = field(default_factory=dict)
    records: dict[ExecutionKey, Execution | None] = field(default_factory=dict)
    early_count: int = 0
    """The number of fires that ran before they were due."""


def correct_job(
    name: str,
    state: JobState,
    timeline: DefinitionTimeline,
    runs: Iterable[Run],
    records: Iterable[Execution],
    cursor: Cursor,
    now: TimeNs,
) -> JobCorrection:
    """Return the changes to one job for a cursor that is set back to just before `now`. `runs` are its runs in the
    store, and `records` its executions in the history that reach beyond `rewind_time(now)`."""
    correction = JobCorrection(state)
    rewind_to = rewind_time(now)
    skipped_ranges: list[TimeRange] = []
    ran: set[TimeNs] = set()
    executions: list[Execution] = []
    for run in runs:
        changed = _correct_run(run, timeline, rewind_to, now)
        if changed is not run:
            correction.runs[run.run_id] = changed
        executions += run.executions.values()
    for record in records:
        executions.append(record)
        if _is_wrong(record, rewind_to, now):
            correction.records[record.key] = _shorten(record, timeline, rewind_to)
    for execution in executions:
        if _is_wrong(execution, rewind_to, now):
            skipped_ranges.append((execution.fire, max(execution.last, execution.fire)))
        elif execution.trigger is Trigger.SCHEDULE and execution.fire >= rewind_to:
            ran.add(execution.fire)
    # A backlog may still include fires that ran early and are due by now, so these are kept. Only those are dropped
    # that a busy leader has decided ahead of the cursor, and whose records are wrong.
    for fire in (*early_fires(state), *(fire for fire in state.settled if fire >= rewind_to)):
        if not any(max(first, rewind_to) <= fire <= last for first, last in skipped_ranges):
            ran.add(fire)
    early = state.early
    # An interrupted correction has already stored the early fires, and deleted some records that they are derived from.
    if early is None or early.commit != cursor.commit:
        undecided = ((after + 1, until) for after, until in sweep_ranges(name, cursor, state))
        ran.update(_fires_that_ran(timeline, rewind_to - 1, cursor.decided_until(name), [*skipped_ranges, *undecided]))
        is_affected = ran or skipped_ranges or any(since > now for since, _ in timeline)
        early = EarlyFires(cursor.commit, now, pack_fires(sorted(ran)[:MAX_EARLY_FIRES])) if is_affected else None
        correction.early_count = sum(fire > now for fire in ran)
    correction.state = _correct_state(replace(state, early=early), now)
    return correction


def correction_time(
    cursor: Cursor, states: Iterable[JobState], edit_times: Iterable[TimeNs], now: TimeNs
) -> TimeNs | None:
    """Return the time to which everything in the future has to be moved back, or None if nothing lies in the future. A
    correction that has begun keeps its own time, whatever the clock says now."""
    begun = (state.early.back for state in states if state.early is not None and state.early.commit == cursor.commit)
    rewind_to = min(begun, default=None)
    if rewind_to is not None:
        return rewind_to
    return now if max(cursor.time, *edit_times, 0) > now + MAX_CLOCK_SKEW_NS else None


def was_deleted_before_rewind(state: JobState, now: TimeNs) -> bool:
    """Return whether this state is that of a deleted job for which nothing was decided since `rewind_time(now)`."""
    is_past = state.has_adopted_deletion and state.purge < rewind_time(now)
    return is_past and state.early is None and state == _correct_state(state, now)


def adopted_definitions(state: JobState, job: Job | None, edits: Sequence[Edit]) -> DefinitionTimeline:
    """Return the definitions that the leader has scheduled by. `edits` may be empty if it uses the newest."""
    if job is not None and not edits:
        return [(job.since, job)]
    return [(edit.since, edit.job) for edit in edits if edit.since <= state.adopted]


def _is_wrong(execution: Execution, rewind_to: TimeNs, now: TimeNs) -> bool:
    """Return whether the wrong clock caused this record: it says that a fire which is not due yet waits or did not run,
    or that a fire was missed since `rewind_to`."""
    if execution.trigger is not Trigger.SCHEDULE or (execution.state.may_have_run and not execution.is_waiting):
        return False
    if execution.count > 1 and execution.reason in _OVERLAP_REASONS:
        return False
    end = max(execution.fire, execution.last)
    return end > now or (end >= rewind_to and (execution.state is ExecutionState.MISSED or execution.count > 1))


def _fires_that_ran(
    timeline: DefinitionTimeline, after: TimeNs, until: TimeNs, skipped_ranges: Iterable[TimeRange]
) -> Iterator[TimeNs]:
    """Yield the fires in (after, until] outside the `skipped_ranges`. They ran even if the history no longer has them,
    because a decided fire that did not run has a record that says so."""
    ranges = merge_ranges(skipped_ranges)
    starts = [start for start, _ in ranges]
    count = 0
    for job, low, high in split_by_definition([(after, until)], timeline):
        if (schedule := readable_schedule(job)) is None:
            continue
        fire = next_fire(job, schedule, low)
        while fire is not None and fire <= high and count < MAX_EARLY_FIRES:
            index = bisect_right(starts, fire) - 1
            if index >= 0 and fire <= ranges[index][1]:
                fire = next_fire(job, schedule, ranges[index][1])
                continue
            count += 1
            yield fire
            fire = next_fire(job, schedule, fire)


def _correct_run(run: Run, timeline: DefinitionTimeline, rewind_to: TimeNs, now: TimeNs) -> Run | None:
    """Return the corrected run, None if it has to be deleted, or the same object if it is correct."""
    changed: list[Execution] = []
    for execution in run.executions.values():
        if _is_wrong(execution, rewind_to, now):
            shortened = _shorten(execution, timeline, rewind_to)
            if shortened is None:
                return None
            changed.append(shortened)
        elif execution.state is ExecutionState.QUEUED and execution.decided > now:
            wait = max(execution.not_before - execution.decided, 0)
            until = now + wait if execution.not_before else 0
            changed.append(replace(execution, decided=now, not_before=until))
    if not changed:
        return run
    return Run([*run.executions.values(), *changed], run.dependents)  # The later execution with a key wins.


def _shorten(record: Execution, timeline: DefinitionTimeline, rewind_to: TimeNs) -> Execution | None:
    """Return the record without the fires since `rewind_to`, or None if no fire is left."""
    job = timeline[-1][1] if timeline else None
    if record.fire >= rewind_to or job is None:
        return None
    try:
        count = count_fires(job, compile_schedule(job), record.fire - 1, rewind_to - 1)
    except ScheduleError:
        return None
    return replace(record, last=rewind_to - 1, count=max(count, 1), decided=rewind_to, finished=rewind_to)


def _correct_state(state: JobState, now: TimeNs) -> JobState:
    """Return the state with nothing decided since the cursor's new time."""
    adopting = state.adopting
    rewind_to = rewind_time(now)
    return replace(
        without_future_runs(state, now),
        decided=min(state.decided, rewind_to - 1),
        adopting=adopting and replace(adopting, decided=min(adopting.decided, rewind_to - 1)),
        settled=tuple(fire for fire in state.settled if fire < rewind_to),
    )


def without_future_runs(state: JobState, now: TimeNs) -> JobState:
    """Return the state with every run that lies in the future moved to now."""
    return replace(
        state,
        last_success=state.last_success and min(state.last_success, now),
        last_error=state.last_error and min(state.last_error, now),
        last_good=state.last_good and replace(state.last_good, finished=min(state.last_good.finished, now)),
        last_bad=state.last_bad and replace(state.last_bad, finished=min(state.last_bad.finished, now)),
        status_run_id=min(state.status_run_id, now),
        status_time=min(state.status_time, now),
        met=tuple(replace(run, at=min(run.at, now)) for run in state.met),
    )


def correct_edits(edits: Sequence[Edit], now: TimeNs) -> Mapping[TimeNs, Edit]:
    """Return the edits that lie in the future, by their old `since`. They apply from `now` on, in the same order."""
    future = [edit for edit in edits if edit.since > now]
    before = max((edit.since for edit in edits if edit.since <= now), default=0)
    corrected: dict[TimeNs, Edit] = {}
    for number, edit in enumerate(future):
        since = max(before + 1, now - len(future) + 1 + number)
        before = since
        job = edit.job
        if job is not None:
            stamped = job.stamp if job.chain and job.created > now else job.stamped  # Its chain's version names that.
            job = replace(job, since=since, created=since if job.created > now else job.created, stamped=stamped)
        corrected[edit.since] = replace(edit, since=since, job=job)
    return corrected


def with_revision(state: JobState, old: TimeNs, new: TimeNs) -> JobState:
    """Return the state for a revision whose `since` changes from `old` to `new`."""
    adopting = state.adopting
    if adopting is not None and adopting.since == old:
        state = replace(state, adopting=replace(adopting, since=new))
    if state.purge == old:
        state = replace(state, purge=new)
    return replace(state, adopted=new) if state.adopted == old else state


def rewind_time(now: TimeNs) -> TimeNs:
    """Return the time from which fires are decided again."""
    return now - REWIND_MARGIN_NS


def rewind_cursor(cursor: Cursor, now: TimeNs) -> Cursor:
    """Return the cursor to store after all jobs were corrected. Its backlogs (sweeps) end before its new time."""
    rewind_to = rewind_time(now)
    if cursor.time < rewind_to:
        return replace(cursor, commit=cursor.commit + 1)
    sweeps = (replace(sweep, to=min(sweep.to, rewind_to - 1)) for sweep in cursor.sweeps)
    kept = tuple(sweep for sweep in sweeps if sweep.start <= sweep.to)
    return replace(cursor, time=rewind_to, job="", commit=cursor.commit + 1, sweeps=kept, notified=0, burst_periods=())


def correct_calendar(record: CalendarRecord, now: TimeNs) -> CalendarRecord:
    """Return the calendar with revisions that lie in the future applying from now on, in the same order."""
    revisions = [revision for revision in record.revisions if revision.since <= now]
    for revision in record.revisions[len(revisions) :]:
        since = max(now, revisions[-1].since + 1) if revisions else now
        revisions.append(replace(revision, since=since))
    return CalendarRecord(tuple(revisions))


def correct_pause(pause: Pause, now: TimeNs) -> Pause:
    """Return the pause with a beginning or end that lies in the future moved to now."""
    earlier = tuple(correct_pause(each, now) for each in pause.earlier)
    return replace(pause, since=min(pause.since, now), until=min(pause.until, now), earlier=earlier)
