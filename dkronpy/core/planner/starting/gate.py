"""Decides whether an execution may start now. Every start asks `ask_gate` at the last moment, however long it has
waited. `RULES` is the table "What holds a run back" of docs/reference/late-runs.md.

The gate doesn't say whether there is room for the execution: `concurrency.py`, `missing_nodes.py` and `admission/`
do."""

from collections.abc import Callable
from enum import Enum, auto
from typing import Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import describe_outdated_values
from dkronpy.core.model.runs.chain_record import ChainStep
from dkronpy.core.model.runs.execution import (
    AUTOMATIC_TRIGGERS,
    Execution,
    ExecutionState,
    Reason,
    ReasonDetails,
    Trigger,
)
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.planner.chains.chain_run import ChainRun
from dkronpy.core.planner.missing_nodes import is_dispatch_expired, start_window, unsent_deadline
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.chain_variables import describe_missing_data
from dkronpy.core.planner.starting.schedule_variables import describe_missing_variable
from dkronpy.core.planner.timing.follow_ups import digest_work
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.units import MINUTE, TimeNs

_MAX_TRIAL_DELAY_NS: Final = MINUTE
"""Nobody waits any longer for a trial that is older."""


class Start(Enum):
    """The kinds of start that the rules tell apart."""

    AUTOMATIC = auto()
    """The first attempt of a fire, of a run that was requested for a later time, or of a dependent job."""
    RETRY = auto()
    """A further attempt of one of these."""
    PAST_STEP = auto()
    """The first attempt of a step after a backfill or a rerun."""
    BACKFILL = auto()
    """Any attempt of a backfill's run, or a further attempt of a `PAST_STEP`."""
    REQUEST = auto()
    """Any attempt of a rerun, or of a run that was requested for now."""
    TRIAL = auto()
    """A run of an unsaved job, from `job try` or `exec`."""

    @classmethod
    def of(cls, run: Execution) -> Start:
        if run.trigger is Trigger.BACKFILL:
            return cls.BACKFILL
        if run.origin is not None and (shared := run.shared) is not None and shared.is_requested:
            return cls.REQUEST
        if not (run.trigger in AUTOMATIC_TRIGGERS or run.is_planned):
            return cls.TRIAL if is_trial(run.job) else cls.REQUEST
        if run.is_for_past:
            return cls.BACKFILL if run.attempt > 1 else cls.PAST_STEP
        return cls.RETRY if run.attempt > 1 else cls.AUTOMATIC


class GateAnswer(NamedTuple):
    """The gate's answer. With the `state` queued, the execution is held back until `deadline`, or 0 for no limit."""

    state: ExecutionState
    why_not: WhyNot
    deadline: TimeNs = 0

    def apply_to(self, run: Execution, now: TimeNs) -> Execution:
        """Return the final record of the execution, or the placeholder of a run that is held back."""
        finished = now if self.state.is_final else None
        return self.why_not.apply_to(run, self.state, not_before=self.deadline, finished=finished)


def ask_gate(scheduler: SchedulerState, job: Job, run: Execution) -> GateAnswer | None:
    """Return why an execution, a queued run or a new one must not start now with this definition, if anything."""
    start = Start.of(run)
    for find, state, starts in RULES:
        if start in starts and (why_not := find(scheduler, job, run)) is not None:
            # A chain that has begun goes on after a pause, because its last steps may have to clean up.
            if state.is_final or start not in _WITH_WINDOW or (run.follows_step and why_not.reason is Reason.PAUSED):
                return GateAnswer(state, why_not)
            deadline = min(_end_of_window(scheduler, job, run), END_OF_SCHEDULES_NS)
            is_over = deadline <= scheduler.now
            return GateAnswer(ExecutionState.MISSED, why_not) if is_over else GateAnswer(state, why_not, deadline)
    return None


def _end_of_window(scheduler: SchedulerState, job: Job, run: Execution) -> TimeNs:
    """The window of a run that has only waited for other runs, or for its approval, begins with its turn."""
    if run.attempt == 1:
        return unsent_deadline(scheduler, job, run)
    window = start_window(scheduler, job, run)
    if run.is_waiting:
        return run.deadline or scheduler.now + window
    return (run.not_before or run.fire) + window


def is_closed(scheduler: SchedulerState, job: Job) -> bool:
    """Return whether the gate holds back the job's automatic runs."""
    return scheduler.is_paused or scheduler.exclusions.find(job, scheduler.now) is not None


def find_reopening(scheduler: SchedulerState, job: Job) -> TimeNs | None:
    """Return when the exclusion ends that applies to the job now, if any does."""
    exclusion = scheduler.exclusions.find(job, scheduler.now)
    return None if exclusion is None else exclusion.until


def is_outcome_unknown(scheduler: SchedulerState, job: Job, due: TimeNs) -> bool:
    """Return whether the cluster that a backup came from may have started what was due at this time."""
    return max(due, job.created) <= scheduler.cursor.restored


def find_stop(scheduler: SchedulerState, chain: ChainRun) -> str:
    """Return the `Reason` why the run of a chain starts no further steps, or "" if it goes on."""
    head = chain.head.first
    if chain.record.stop not in ("", Reason.CANCELLED):
        return chain.record.stop
    began = head.started or 0
    is_restored = began <= scheduler.cursor.restored or scheduler.is_from_trial_restore(began)
    if is_restored or chain.is_recalled:
        return Reason.UNKNOWN_OUTCOME
    if (job := scheduler.job_of(head)) is None or _newest(scheduler, job, head) is None:
        return Reason.DELETED
    return Reason.CANCELLED if head.key in scheduler.kills else chain.record.stop


def is_stopped(step: ChainStep, stop: str) -> bool:
    """A kill spares the handlers."""
    return bool(stop) and not (step.on and stop == Reason.CANCELLED)


def _newest(scheduler: SchedulerState, job: Job, run: Execution) -> Job | None:
    """Return the definition that applies now, or None if the job is gone. A late fire comes with that of its time."""
    if not scheduler.has_unadopted_edit(run.job):
        return job
    current = scheduler.current(run.job)
    return current if current is not None and current.created == job.created else None


# ---- The rules.


def _deleted(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    return WhyNot(Reason.DELETED) if _newest(scheduler, job, run) is None else None


def _chain_stopped(scheduler: SchedulerState, _job: Job, run: Execution) -> WhyNot | None:
    if run.origin is None or (chain := scheduler.chain_runs.of_step(run)) is None:
        return None
    stop = find_stop(scheduler, chain)
    return WhyNot(Reason(stop)) if is_stopped(chain.steps[chain.positions[run.job]], stop) else None


def _disabled(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    is_disabled = (_newest(scheduler, job, run) or job).disabled and job.name not in scheduler.suspended_jobs
    return WhyNot(Reason.DISABLED) if is_disabled else None


def _already_succeeded(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    if job.ephemeral and scheduler.is_finished_ephemeral(run.job) and not run.chain.by_hand:
        return WhyNot(Reason.CANCELLED, "the job is ephemeral, and has already succeeded")
    return None


def _approval_void(job: Job, run: Execution) -> WhyNot | None:
    is_new = not (run.attempt or run.is_waiting)  # It has yet to ask.
    if is_new or not (job.approval or run.approval):
        return None
    is_approved = run.approval is not None and run.approval.at and run.approval.revision == job.revision
    return None if is_approved else WhyNot(Reason.JOB_CHANGED)


def _other_work(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    if run.work and run.work != digest_work(job, scheduler.state(run.job), run):
        return WhyNot(Reason.JOB_CHANGED, "the job's work was changed after the run had started on other nodes")
    return None


def _lacks_approval(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    """An edit counts before it is adopted, also for a late fire from a time when the job needed no approval."""
    newest = _newest(scheduler, job, run) or job
    if newest.approval is not None and job.approval is None:
        return WhyNot(Reason.JOB_CHANGED)
    return _approval_void(newest, run)


def _needs_approval(scheduler: SchedulerState, job: Job, _run: Execution) -> WhyNot | None:
    jobs = [*filter(None, (job, scheduler.current(job.name)))]
    if any(each and each.approval for each in (*jobs, *map(scheduler.head_of, jobs))):
        return WhyNot(Reason.CANCELLED, "the job needs approval, for which a trial can't wait: save it and run it")
    return None


def _missing_data(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    if job.parameters and not run.follows_step and (outdated := describe_outdated_values(job.parameters, run.env)):
        return WhyNot(Reason.MISSING_DATA, ReasonDetails(missing_data=outdated))
    if lacking := describe_missing_variable(run, job, scheduler.head_of(job) or job, scheduler.env):
        return WhyNot(Reason.MISSING_DATA, ReasonDetails(missing_data=lacking))
    has_parents = job.parents or (run.origin is not None and run.origin.parents)
    gets_data = run.origin is not None or is_trial(run.job)
    if not (has_parents and gets_data) or job.steps:  # The first step of a chain asks for itself.
        return None
    if missing := describe_missing_data(scheduler.chain_runs.with_earlier_data(run), job, scheduler.env):
        return WhyNot(Reason.MISSING_DATA, ReasonDetails(missing_data=missing))
    return None


def _trial_restore(scheduler: SchedulerState, _job: Job, run: Execution) -> WhyNot | None:
    is_from_backup = scheduler.is_from_trial_restore(_due(run) if run.trigger is Trigger.BACKFILL else run.fire)
    return WhyNot(Reason.PAUSED) if is_from_backup else None


def _restored(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    is_unknown = scheduler.cursor.restored and is_outcome_unknown(scheduler, job, _due(run))
    return WhyNot(Reason.UNKNOWN_OUTCOME) if is_unknown else None


def _due(run: Execution) -> TimeNs:
    if run.attempt > 1:
        return run.not_before
    return max(run.due, run.decided) if run.trigger is Trigger.BACKFILL else run.due


def _too_late(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    is_expired = run.attempt == 1 and is_dispatch_expired(scheduler, job, run, scheduler.now)
    return WhyNot(Reason.OUTSIDE_WINDOW) if is_expired else None


def _trial_too_late(scheduler: SchedulerState, _job: Job, run: Execution) -> WhyNot | None:
    is_late = not run.attempt and scheduler.now - run.fire > _MAX_TRIAL_DELAY_NS
    return WhyNot(Reason.CANCELLED, "no leader could start it in time") if is_late else None


def _not_in_charge(scheduler: SchedulerState, _job: Job, _run: Execution) -> WhyNot | None:
    return WhyNot(Reason.PAUSED) if scheduler.other_cluster.is_in_charge else None


def _paused(scheduler: SchedulerState, _job: Job, _run: Execution) -> WhyNot | None:
    return WhyNot(Reason.PAUSED) if scheduler.is_paused else None


def _excluded(scheduler: SchedulerState, job: Job, run: Execution) -> WhyNot | None:
    exclusion = scheduler.exclusions.find(_newest(scheduler, job, run) or job, scheduler.now)
    return None if exclusion is None or job.is_handler else WhyNot(Reason.EXCLUDED, exclusion.obstacle)


class _Rule(NamedTuple):
    find: Callable[[SchedulerState, Job, Execution], WhyNot | None]
    state: ExecutionState
    """What becomes of an execution that it stops."""
    starts: tuple[Start, ...] = tuple(Start)


_WITH_WINDOW: Final = (Start.AUTOMATIC, Start.RETRY)
"""Other starts wait without a limit, because no later run makes up for them."""
RULES: Final = (
    _Rule(_deleted, ExecutionState.SKIPPED),
    _Rule(_chain_stopped, ExecutionState.SKIPPED),
    _Rule(_disabled, ExecutionState.SKIPPED, (Start.AUTOMATIC, Start.PAST_STEP)),
    _Rule(_already_succeeded, ExecutionState.SKIPPED, (Start.AUTOMATIC,)),
    _Rule(_not_in_charge, ExecutionState.SKIPPED, (Start.TRIAL,)),
    _Rule(_needs_approval, ExecutionState.SKIPPED, (Start.TRIAL,)),
    _Rule(_lacks_approval, ExecutionState.SKIPPED),
    _Rule(_missing_data, ExecutionState.SKIPPED),
    _Rule(_trial_restore, ExecutionState.SKIPPED),
    _Rule(_restored, ExecutionState.MISSED),
    _Rule(_other_work, ExecutionState.MISSED),
    _Rule(_paused, ExecutionState.QUEUED, (Start.AUTOMATIC, Start.RETRY, Start.PAST_STEP, Start.BACKFILL)),
    _Rule(_excluded, ExecutionState.QUEUED, (Start.AUTOMATIC, Start.RETRY)),
    _Rule(_too_late, ExecutionState.MISSED, (Start.AUTOMATIC,)),
    _Rule(_trial_too_late, ExecutionState.SKIPPED, (Start.TRIAL,)),
)
"""The first rule that applies decides."""
