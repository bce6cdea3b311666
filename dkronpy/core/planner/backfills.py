"""Selects and starts backfills, which run a job's past fires at a user's request."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial

from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.records import MAX_BACKFILL_FIRES, Backfill, BackfillPolicy, BackfillProgress
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution, Reason, Trigger, TriggerOrigin
from dkronpy.core.planner.admission.fair_queue import Ticket, Work
from dkronpy.core.planner.chains import find_steps
from dkronpy.core.planner.dependents import runs_under_way
from dkronpy.core.planner.missing_nodes import find_nodes, next_queued_run
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting import apply_decision, find_blocker
from dkronpy.core.planner.step import Decision, Step
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import compile_schedule, next_fire, readable_schedule, schedule_env
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import TimeNs

# ---- Selects the past fires that a backfill runs, by the job's definitions and records.


class BackfillOmission(StrEnum):
    """Why a backfill doesn't run a fire."""

    SUCCEEDED = "succeeded"
    FAILED = "failed"
    """It ran without success, and the backfill only wants fires that did not run."""
    IN_FLIGHT = "in_flight"
    EXCLUDED = "excluded"
    """A calendar or a blackout excludes its time."""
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


def select_fires(job: Job, start: TimeNs, end: TimeNs, policy: BackfillPolicy, past: JobPast) -> BackfillSelection:
    """Return the fires in (start, end] that a backfill runs, by the job's current definition and calendars. The job
    may be disabled.

    Raises ScheduleError, or TooManyFiresError."""
    job = replace(job, disabled=False)
    schedule = compile_schedule(job)
    fire_index = _FireIndex(past)
    selection = BackfillSelection()
    for fire_count, fire in enumerate(iterate_fires(partial(next_fire, job, schedule), start, end), 1):
        if fire_count > MAX_BACKFILL_FIRES:
            raise TooManyFiresError
        reason = fire_index.omission_reason(job, fire, policy)
        if reason is None:
            selection.fires.append(fire)
        else:
            selection.left_out[reason] = selection.left_out.get(reason, 0) + 1
    return selection


class _FireIndex:
    """A job's past, indexed by fire."""

    def __init__(self, past: JobPast) -> None:
        self._past = past
        self._runs: dict[TimeNs, list[Run]] = defaultdict(list)
        self._skipped: set[TimeNs] = set()
        self._skipped_ranges: list[tuple[TimeNs, TimeNs]] = []
        """Ranges (first, last) of fires that did not run and share a record."""
        by_run: dict[tuple[int, int], list[Execution]] = defaultdict(list)
        for execution in past.executions:
            if execution.trigger in FIRE_TRIGGERS or execution.rerun_of:
                by_run[execution.scheduled_time, execution.group].append(execution)
        for (fire, _), executions in by_run.items():
            run = Run(executions)
            if run.is_complete and not run.may_have_run:
                self._skipped.add(fire)
                if executions[0].last > fire:
                    self._skipped_ranges.append((fire, executions[0].last))
            else:
                self._runs[fire].append(run)
        self._schedules: dict[int, Schedule | None] = {}

    def omission_reason(self, job: Job, fire: TimeNs, policy: BackfillPolicy) -> BackfillOmission | None:
        if not self._past.is_decided(fire):
            return BackfillOmission.UNDECIDED
        if self._past.exclusions.find_for_past(job, fire) is not None:
            return BackfillOmission.EXCLUDED
        runs = self._runs.get(fire, ())
        if not all(run.is_complete for run in runs):
            return BackfillOmission.IN_FLIGHT
        if policy is BackfillPolicy.ALL:
            return None
        if any(run.status() is JobStatus.SUCCESS for run in runs):
            return BackfillOmission.SUCCEEDED
        if runs:
            return None if policy is BackfillPolicy.FAILED else BackfillOmission.FAILED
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


# ---- Runs backfills: starts the next fire of each whenever the job can run, up to the requested number at a time.
#
# A backfill never enters the queue and never ends other runs. It waits until the job, its concurrency groups and a node
# are free and the job has no queued run. Its progress is committed together with each run, so no other leader starts
# the same fire again.


def backfill_progress(backfill: Backfill, state: JobState) -> BackfillProgress:
    """Return a backfill's progress. The state may still have that of the previous one."""
    progress = state.backfill
    return BackfillProgress(backfill.since) if progress is None or progress.since != backfill.since else progress


def check_backfills(scheduler: SchedulerState, step: Step, now: TimeNs) -> None:
    """Enqueue the backfills that can start a run, and end those that are complete."""
    for name, backfill in list(scheduler.backfills.items()):
        if (job := _job_to_backfill(scheduler, name)) is None or not step.has_room(3):
            continue
        progress = old_progress = backfill_progress(backfill, scheduler.state(name))
        if job.shadow:
            progress = replace(progress, stopped=True)
        is_exhausted = backfill.cancelled or progress.stopped or progress.started >= len(backfill.fires)
        if is_exhausted and not _count_in_flight(scheduler, name):
            progress = replace(progress, ended=now)
            del scheduler.backfills[name]
        elif Ticket(name, Work.BACKFILL, name) not in scheduler.fair_queue and _next_fire(scheduler, job) is not None:
            scheduler.enqueue(Ticket(name, Work.BACKFILL, name))
        if progress != old_progress:
            step.set_state(scheduler.states, name, replace(scheduler.state(name), backfill=progress))


def start_backfill_run(scheduler: SchedulerState, step: Step, ticket: Ticket, *, may_run: bool) -> bool:
    name = ticket.job
    if (job := _job_to_backfill(scheduler, name)) is None or (fire := _next_fire(scheduler, job)) is None:
        return True
    if may_run:
        backfill = scheduler.backfills[name]
        group = scheduler.unused_run_id(name, scheduler.now)
        origin = TriggerOrigin(backfill.by, backfill.since)
        decision = Decision(job, fire, Trigger.BACKFILL, group=group, env=schedule_env(job, fire), origin=origin)
        apply_decision(scheduler, step, decision, scheduler.now)
        state = scheduler.state(name)
        progress = backfill_progress(backfill, state)
        step.set_state(scheduler.states, name, replace(state, backfill=replace(progress, started=progress.started + 1)))
        scheduler.enqueue(ticket)
    return may_run


def _job_to_backfill(scheduler: SchedulerState, name: str) -> Job | None:
    """Return the job if this leader can work on its backfill now."""
    job = scheduler.jobs.get(name)
    backfill = scheduler.backfills.get(name)
    if job is None or backfill is None or backfill.since < job.created or name in scheduler.backlogs:
        return None
    # Waiting for the runs on another cluster keeps the fires in order, and their number within `parallel`.
    return None if scheduler.hold.active or name in scheduler.hold.backfills else job


def _next_fire(scheduler: SchedulerState, job: Job) -> TimeNs | None:
    """Return the next fire of the job's backfill, if it can start now."""
    name = job.name
    backfill = scheduler.backfills[name]
    progress = backfill_progress(backfill, scheduler.state(name))
    if job.shadow or backfill.cancelled or progress.stopped or progress.started >= len(backfill.fires):
        return None
    if _count_in_flight(scheduler, name) >= backfill.parallel or not _can_start(scheduler, job):
        return None
    fire = backfill.fires[progress.started]
    return None if name in scheduler.dependents and _waits_for_dependents(scheduler, name, backfill, fire) else fire


def _count_in_flight(scheduler: SchedulerState, name: str) -> int:
    return sum(any(map(is_backfill_in_flight, run.executions.values())) for run in scheduler.runs.of_job(name))


def is_backfill_in_flight(execution: Execution) -> bool:
    return execution.trigger is Trigger.BACKFILL and not execution.state.is_final


def _waits_for_dependents(scheduler: SchedulerState, name: str, backfill: Backfill, fire: TimeNs) -> bool:
    """Return whether the later steps have to catch up first. Otherwise runs would pile up in front of a slow step, or
    of one that also needs the runs of a slower backfill."""
    steps = find_steps(name, scheduler.dependents)
    unfinished = {run.chain.time for run in runs_under_way(scheduler, steps) if run.chain.backfill == name}
    if len(unfinished) > backfill.parallel:
        return True
    if not any(run.chain.backfill == name for job in steps for run in scheduler.state(job).met):
        return False  # This saves a search through all backfills.
    for other, theirs in scheduler.backfills.items():
        started = backfill_progress(theirs, scheduler.state(other)).started
        if other == name or theirs.cancelled or started == len(theirs.fires) or theirs.fires[started] >= fire:
            continue
        joins = steps & find_steps(other, scheduler.dependents)
        waiting = (run.chain.time for job in joins for run in scheduler.state(job).met if run.chain.backfill == name)
        if any(theirs.fires[started] <= time <= theirs.fires[-1] for time in waiting):
            return True
    return False


def _can_start(scheduler: SchedulerState, job: Job) -> bool:
    # The queue has just had its turn, so the runs of other jobs that remain in it can't use a slot that is still free.
    is_blocked = next_queued_run(scheduler, job) or find_blocker(scheduler, job, new=False)
    if scheduler.is_paused or is_blocked:
        return False
    _, missing = find_nodes(scheduler, job)
    return missing is None or missing.reason is not Reason.NO_TARGET
