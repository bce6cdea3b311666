"""Decides whether a run has to wait for other runs, and whether its job's `concurrency` lets it wait."""

from typing import Final

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.runs.execution import (
    AUTOMATIC_TRIGGERS,
    CATCH_UP_REASONS,
    FIRE_TRIGGERS,
    Execution,
    Reason,
    ReasonDetails,
    Trigger,
)
from dkronpy.core.model.runs.trial import is_trial_of
from dkronpy.core.planner.admission.control import AdmissionResult
from dkronpy.core.planner.admission.load import Bottleneck
from dkronpy.core.planner.missing_nodes import (
    MAX_FIRES_AWAITING_NODE,
    find_nodes,
    required_nodes,
    start_window,
)
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.gate import is_closed
from dkronpy.core.planner.timing.fires import split_span
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.units import DurationNs, TimeNs

MAX_QUEUED_TRIGGERS: Final = 100
"""How many triggered runs can wait for a concurrency group, even if the job's `queue_limit` is lower."""
BUSY_NODES: Final = WhyNot(Reason.NO_TARGET, ReasonDetails(behind=Bottleneck.NODES))
_REASONS_BY_VALUE: Final = {reason.value: reason for reason in Reason}


def next_queued_run(scheduler: SchedulerState, job: Job) -> Execution | None:
    """Return the job's oldest queued run. Runs that the gate holds back, or that wait for nodes which the others don't
    need, are in nobody's way."""
    run_ids = scheduler.queue.by_job.get(job.name, ())
    is_gate_closed = bool(run_ids) and is_closed(scheduler, job)
    for run_id in run_ids:
        run = scheduler.runs.placeholder(job.name, run_id)
        if is_gate_closed and run.is_held:
            continue
        awaits_own_nodes = run.deadline and (run.only or required_nodes(scheduler, job, run))
        missing = find_nodes(scheduler, job, run)[1] if awaits_own_nodes else None
        if missing is None or not (missing.absent_nodes or job.wait_for_target):
            return run
    return None


def needs_turn(scheduler: SchedulerState, job: Job) -> bool:
    """Return whether the job's queued run has to pass the fair queue. Concurrency groups limit their runs anyway."""
    if scheduler.queue.run_groups(job):
        return False
    return scheduler.load.since > 0 or scheduler.admit(job) is not AdmissionResult.ADMITTED


def find_wait(scheduler: SchedulerState, job: Job, *, new: bool) -> WhyNot | None:
    """Return what keeps a run of the job from starting now, apart from missing nodes. The run is either the oldest in
    the queue, or `new`, and then must not overtake queued ones."""
    queue = scheduler.queue
    if new and job.name in queue.by_job and (first := next_queued_run(scheduler, job)):
        # A newer release may have queued it for a reason that this one doesn't know.
        reason = Reason.OVERLAP if first.takes_turn else _REASONS_BY_VALUE.get(first.reason, Reason.GROUP_FULL)
        return WhyNot(reason, ReasonDetails(ahead=first.run_id))
    if job.concurrency is not Concurrency.ALLOW and (run_ids := scheduler.runs.in_flight.get(job.name)):
        return WhyNot(Reason.OVERLAP, ReasonDetails(in_flight=min(run_ids)))
    for trial in scheduler.runs.trials:
        if job.concurrency is not Concurrency.ALLOW and is_trial_of(trial, job.name):
            return WhyNot(Reason.OVERLAP, "a trial run of the job is in progress")
    names = queue.run_groups(job)
    if names and (queue.find_free_group(names) is None or (new and queue.has_waiters(names, scheduler.jobs))):
        return WhyNot(Reason.GROUP_FULL, ReasonDetails(full_groups=names))
    return None


def find_queue_refusal(
    scheduler: SchedulerState, job: Job, why_not: WhyNot, run: Execution, *, no_node: bool
) -> WhyNot | None:
    """Return why the job's concurrency policy doesn't let a blocked run wait in the queue, or None if it may. With
    `no_node`, the catch-up policy decides which fires wait."""
    trigger = run.trigger
    queued = len(scheduler.queue.by_job.get(job.name, ())) - scheduler.queue.count_for_past(job.name)
    if queued and is_closed(scheduler, job):
        queued -= sum(run.is_held for run in scheduler.runs.queued(job.name))
    awaits_node = no_node and trigger is Trigger.SCHEDULE and why_not.reason is Reason.NO_TARGET
    if awaits_node and job.catchup.policy is CatchupPolicy.LATEST:
        return None  # This fire replaces the one that waits.
    if trigger is Trigger.SCHEDULE and (span := split_span(job)):
        unfinished = (other.first for other in scheduler.runs.of_job(job.name) if not other.is_complete)
        if any(0 < run.fire - other.fire < span for other in unfinished):
            return None  # The runs for one instant take turns, or the same value would be skipped every time.
    overlap = WhyNot(Reason.OVERLAP, why_not.detail)
    # The limit is higher while a node is away, because the job may have to catch up when the node returns.
    waits_for_node = no_node or why_not.reason is Reason.NO_TARGET
    max_queued = max(job.queue_limit, MAX_FIRES_AWAITING_NODE) if waits_for_node else job.queue_limit
    if job.concurrency is Concurrency.ALLOW and queued >= max_queued:
        # Fires and users' triggers are counted separately, so that neither can keep the other out of the queue.
        fires = sum(run.trigger in FIRE_TRIGGERS for run in scheduler.runs.queued(job.name))
        if trigger in FIRE_TRIGGERS:
            queued = fires
        else:
            queued -= fires
            max_queued = max(max_queued, MAX_QUEUED_TRIGGERS)
    match job.concurrency:
        case Concurrency.FORBID if (
            not queued and trigger in AUTOMATIC_TRIGGERS and not _has_current_run(scheduler, job)
        ):
            return None  # A backfill or a rerun must not cause a current run to be skipped.
        case Concurrency.FORBID if queued or job.name in scheduler.runs.in_flight:
            return overlap
        case Concurrency.QUEUE_ONE if queued:
            return overlap
        case Concurrency.QUEUE_NEWEST if queued and trigger in FIRE_TRIGGERS:
            return overlap
        case Concurrency.QUEUE_NEWEST | Concurrency.CANCEL_OTHER | Concurrency.REPLACE:
            return None
        case _ if queued >= max_queued and not awaits_node:
            return WhyNot(Reason.QUEUE_FULL, f"{queued} of {max_queued} runs wait")
        case _:
            return None


def _has_current_run(scheduler: SchedulerState, job: Job) -> bool:
    """Return whether the job has a run in flight that belongs to no backfill and no rerun."""
    return not all(execution.is_for_past for execution in scheduler.runs.executions_in_flight(job.name))


def find_turn_deadline(scheduler: SchedulerState, job: Job, run: Execution) -> TimeNs:
    """Return until when a run that overlaps with others waits for its turn instead of being skipped, or 0.

    Runs that only meet because they are late take turns within their window. Any other run waits as long as those ahead
    of it are late. So a job whose runs take longer than its interval goes back to skipping fires."""
    queued = scheduler.queue.by_job.get(job.name, ())
    may_catch_up = job.catchup.policy is CatchupPolicy.ALL and run.trigger in AUTOMATIC_TRIGGERS
    if not may_catch_up or len(queued) >= MAX_FIRES_AWAITING_NODE:
        return 0
    ahead = [*scheduler.runs.executions_in_flight(job.name), *filter(None, [next_queued_run(scheduler, job)])]
    end = min(run.fire + start_window(scheduler, job, run), END_OF_SCHEDULES_NS)
    if run.lateness and not any(_was_running(scheduler, other, run.chain_time) for other in ahead):
        return end
    return min(end, scheduler.now + max((_lateness(other, scheduler.now) for other in ahead), default=0))


def _was_running(scheduler: SchedulerState, execution: Execution, time: TimeNs) -> bool:
    """Return whether it is sure to have been in flight since before this time. An absent node may have its result."""
    has_begun = execution.attempt and execution.released_at < time
    is_known = execution.steps is not None or execution.node in scheduler.nodes.spools
    return bool(has_begun) and not execution.state.is_final and is_known


def _lateness(run: Execution, now: TimeNs) -> DurationNs:
    if run.is_waiting and (run.lateness or run.reason in CATCH_UP_REASONS):
        return max(run.lateness, now - run.due)
    return run.lateness
