"""Selects the past fires that a backfill runs, by the job's definitions and records."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial

from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import MAX_BACKFILL_FIRES, BackfillPolicy
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution, Reason
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import compile_schedule, next_fire, readable_schedule, split_span, with_own_zone
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import TimeNs


class BackfillOmission(StrEnum):
    """Why a backfill doesn't run a fire."""

    SUCCEEDED = "succeeded"
    FAILED = "failed"
    """It ran without success, and the backfill only wants fires that did not run."""
    IN_FLIGHT = "in_flight"
    EXCLUDED = "excluded"
    """A calendar or a blackout excludes its time."""
    UNKNOWN_OUTCOME = "unknown_outcome"
    """It may have run between a backup and its restore, and the backfill only wants fires that did not run."""
    UNDECIDED = "undecided"
    """The leader has not decided it yet."""
    FORGOTTEN = "forgotten"
    """It was decided, but its record is no longer kept, so it may have run."""
    SHADOW = "shadow"
    """The job was a shadow, so another scheduler may have run it."""


class TooManyFiresError(Exception):
    """A backfill has more fires than one record can hold."""


@dataclass
class BackfillSelection:
    """The fires to run, oldest first, and the number left out for each reason."""

    fires: list[TimeNs] = field(default_factory=list)
    left_out: dict[BackfillOmission, int] = field(default_factory=dict)


@dataclass(frozen=True)
class JobPast:
    """What is known about a job's past. `edits` has all its revisions, oldest first, and `backfilled` the ranges
    (first, last) of earlier backfills. `is_decided` returns whether the leader has handled the fire at a time."""

    edits: Sequence[Edit]
    executions: Iterable[Execution]
    backfilled: Sequence[tuple[TimeNs, TimeNs]]
    exclusions: Exclusions
    is_decided: Callable[[TimeNs], bool]
    later_steps: Iterable[Execution] = ()
    """For a chain, the executions of its later steps from before it had runs of its own."""


def select_fires(job: Job, start: TimeNs, end: TimeNs, policy: BackfillPolicy, past: JobPast) -> BackfillSelection:
    """Return the fires in (start, end] that a backfill runs, by the job's current definition and calendars. The job
    may be disabled.

    Raises ScheduleError, or TooManyFiresError."""
    job = replace(job, disabled=False)
    fire_index = _FireIndex(past)
    selection = BackfillSelection()
    for fire_count, (definition, fire) in enumerate(_iterate_past_fires(job, start, end + split_span(job)), 1):
        if fire_count > MAX_BACKFILL_FIRES:
            raise TooManyFiresError
        reason = fire_index.omission_reason(definition, fire, policy)
        if reason is None:
            selection.fires.append(fire)
        else:
            selection.left_out[reason] = selection.left_out.get(reason, 0) + 1
    return selection


def _iterate_past_fires(job: Job, start: TimeNs, end: TimeNs) -> Iterator[tuple[Job, TimeNs]]:
    created = min(max(job.created, start), end)
    for definition, after, until in ((with_own_zone(job, start), start, created), (job, created, end)):
        for fire in iterate_fires(partial(next_fire, definition, compile_schedule(definition)), after, until):
            yield definition, fire


class _FireIndex:
    """A job's past, indexed by fire."""

    def __init__(self, past: JobPast) -> None:
        self._past = past
        self._runs: dict[TimeNs, list[Run]] = defaultdict(list)
        self._skipped: set[TimeNs] = set()
        self._skipped_ranges: list[tuple[TimeNs, TimeNs]] = []
        """Ranges (first, last) of fires that did not run and share a record."""
        self._unknown_ranges: list[tuple[TimeNs, TimeNs]] = []
        by_run: dict[tuple[int, int], list[Execution]] = defaultdict(list)
        for execution in past.executions:
            if execution.trigger in FIRE_TRIGGERS or execution.rerun_of:
                by_run[execution.scheduled_time, execution.run_id].append(execution)
        for (fire, _), executions in by_run.items():
            run = Run(executions)
            if run.first.reason == Reason.UNKNOWN_OUTCOME:
                self._unknown_ranges.append((fire, max(fire, run.first.last)))
            elif run.is_complete and not run.may_have_run:
                self._skipped.add(fire)
                if executions[0].last > fire:
                    self._skipped_ranges.append((fire, executions[0].last))
            else:
                self._runs[fire].append(run)
        self._schedules: dict[int, Schedule | None] = {}
        self._steps: dict[TimeNs, dict[str, Run]] = defaultdict(dict)
        """The newest run of each later step, by the time of its chain."""
        by_step: dict[tuple[int, str], list[Execution]] = defaultdict(list)
        for execution in past.later_steps:
            by_step[execution.run_id, execution.job].append(execution)
        for run in (Run(executions) for _, executions in sorted(by_step.items())):
            self._steps[run.first.chain_time][run.job] = run

    def omission_reason(self, job: Job, fire: TimeNs, policy: BackfillPolicy) -> BackfillOmission | None:
        if not self._past.is_decided(fire):
            return BackfillOmission.UNDECIDED
        if self._past.exclusions.find_for_past(job, fire) is not None:
            return BackfillOmission.EXCLUDED
        runs = self._runs.get(fire, ())
        steps = self._steps.get(fire, {}).values()
        if not all(run.is_complete for run in (*runs, *steps)):
            return BackfillOmission.IN_FLIGHT
        if policy is BackfillPolicy.ALL:
            return None
        first = min(runs, key=lambda run: run.run_id, default=None)
        successes = [
            run for run in runs if first and run.status() is JobStatus.SUCCESS and run.first.has_values_of(first.first)
        ]
        if any(run.first.steps or not any(step.has_failed for step in steps) for run in successes):
            return BackfillOmission.SUCCEEDED
        if runs:
            return None if policy is BackfillPolicy.FAILED else BackfillOmission.FAILED
        if _is_in_ranges(fire, self._unknown_ranges):
            return None if policy is BackfillPolicy.FAILED else BackfillOmission.UNKNOWN_OUTCOME
        index = bisect_left(self._past.edits, fire, key=lambda edit: edit.since)
        old_job = self._past.edits[index - 1].job if index else None
        if old_job is not None and old_job.shadow:
            return BackfillOmission.SHADOW
        if fire in self._skipped or _is_in_ranges(fire, self._skipped_ranges):
            return None
        backfilled = _is_in_ranges(fire, self._past.backfilled)
        return BackfillOmission.FORGOTTEN if backfilled or self._had_fire(old_job, fire) else None

    def _had_fire(self, job: Job | None, fire: TimeNs) -> bool:
        """Return whether the definition at that time had this fire. If so it was decided, even without a record."""
        if job is None:
            return False
        if job.since not in self._schedules:
            self._schedules[job.since] = readable_schedule(job)
        schedule = self._schedules[job.since]
        return schedule is not None and next_fire(job, schedule, fire - 1) == fire


def _is_in_ranges(fire: TimeNs, ranges: Iterable[tuple[TimeNs, TimeNs]]) -> bool:
    return any(first <= fire <= last for first, last in ranges)
