"""Starts the run for a fire or a trigger, queues it, or records why it doesn't run.

All changes go into a batch, which the leader commits before it contacts any node."""

from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.parameter import with_defaults
from dkronpy.core.model.runs.execution import (
    AUTOMATIC_TRIGGERS,
    FIRE_TRIGGERS,
    USER_TRIGGERS,
    Execution,
    ExecutionState,
    Obstacle,
    Reason,
    RunApproval,
    Trigger,
)
from dkronpy.core.model.runs.files import list_parent_archives
from dkronpy.core.model.runs.trial import is_trial_of
from dkronpy.core.model.runs.variables import TRACE_VARIABLE
from dkronpy.core.planner import missing_nodes
from dkronpy.core.planner.batch import Batch, Decision, PendingDispatch
from dkronpy.core.planner.missing_nodes import MAX_FIRES_AWAITING_NODE, Blocker, find_nodes, give_up_waiting
from dkronpy.core.planner.results.endings import count_missed
from dkronpy.core.planner.results.external_runs import decide_external_fire, is_reported
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.chain_variables import (
    build_chain_env,
    build_parents_file,
    describe_missing_data,
    without_private_data,
)
from dkronpy.core.planner.starting.local_dates import build_date_env
from dkronpy.core.planner.starting.run_variables import build_automatic_env
from dkronpy.core.planner.timing.fires import TOO_LATE_REASONS
from dkronpy.core.planner.timing.follow_ups import find_work
from dkronpy.core.values.units import TimeNs

MAX_QUEUED_TRIGGERS: Final = 100
"""How many triggered runs can wait for a concurrency group, even if the job's `queue_limit` is lower."""
ALREADY_SUCCEEDED: Final = Blocker(Reason.CANCELLED, "the job is ephemeral, and has already succeeded")

_REASONS_BY_VALUE: Final = {reason.value: reason for reason in Reason}


def run_id_for(scheduler: SchedulerState, decision: Decision) -> int:
    """Return the id that the run of a decision gets if it is applied now."""
    if decision.run_id is not None:
        return decision.run_id
    # An `@after` fire may predate the job. Its run must not be purged with those of a deleted job of this name.
    return scheduler.unused_run_id(decision.job.name, max(decision.fire, decision.job.created))


def apply_decision(scheduler: SchedulerState, batch: Batch, decision: Decision, now: TimeNs) -> None:
    """Start the run of a decision. If it overlaps with other runs, its concurrency groups are full or it has no node,
    queue the run or record why it doesn't start."""
    job = decision.job
    template = Execution(
        job.name,
        run_id_for(scheduler, decision),
        trigger=decision.trigger,
        fire=decision.fire,
        decided=now,
        epoch=scheduler.epoch,
        env=with_defaults(job.parameters, decision.env),
        origin=decision.origin,
        ended_by=decision.cancelled_by,
        last=decision.last,
        count=decision.count,
        obstacle=decision.obstacle,
    )
    if job.shadow and decision.reason is not Reason.CANCELLED:
        _skip(scheduler, batch, template, _shadow_blocker(scheduler, job, template, decision.reason))
    elif job.is_external:
        if decision.trigger is not Trigger.SCHEDULE or not is_reported(scheduler, job.name, decision.fire):
            outcome = decide_external_fire(template, decision, now)
            if outcome.state.is_final:
                _record_without_running(scheduler, batch, outcome)
            else:
                add_run(scheduler, batch, [outcome])
    elif decision.trigger is Trigger.PARENT and has_already_succeeded(scheduler, template):
        _skip(scheduler, batch, template, ALREADY_SUCCEEDED)
    elif decision.reason is not None:
        _skip(scheduler, batch, template, Blocker(decision.reason, decision.obstacle))
    elif job.handover is not None and job.handover.would_overlap and decision.trigger is Trigger.SCHEDULE:
        detail = "the job was given back, and this late run could have overlapped with the old scheduler's next one"
        _skip(scheduler, batch, template, Blocker(Reason.OVERLAP, detail))
    elif job.approval is not None:
        _ask_for_approval(scheduler, batch, job, template, now + job.approval.timeout)
    elif job.handover is not None and job.handover.elsewhere:
        _start_during_cutover(scheduler, batch, job, template, job.handover.elsewhere)
    else:
        _start_or_queue(scheduler, batch, job, template, now)


def _ask_for_approval(scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, until: TimeNs) -> None:
    waiting = len(scheduler.queue.unapproved.get(job.name, ()))
    if waiting >= job.queue_limit and not template.is_for_past:
        _skip(scheduler, batch, template, Blocker(Reason.QUEUE_FULL, f"{waiting} runs wait for approval"))
        return
    run = replace(template, approval=RunApproval(job.since))
    run = Blocker(Reason.APPROVAL).apply_to(run, ExecutionState.QUEUED, not_before=until)
    add_run(scheduler, batch, [run])
    scheduler.observer.on_awaiting_approval(run)


def find_edit_blocker(scheduler: SchedulerState, job: Job, run: Execution) -> Blocker | None:
    """Return why an execution that has waited must not start with the job's present definition, if anything."""
    is_approved = run.approval is not None and run.approval.at and run.approval.revision == job.since
    if (job.approval or run.approval) and not is_approved:
        return Blocker(Reason.JOB_CHANGED)
    if run.origin is not None and run.origin.parents and (missing := describe_missing_data(run, job, scheduler.env)):
        return Blocker(Reason.MISSING_DATA, Obstacle(missing_data=missing))
    return None


def has_already_succeeded(scheduler: SchedulerState, run: Execution) -> bool:
    """Return whether the run's job is ephemeral and finished, and nobody has asked for the run or its chain."""
    is_finished = run.trigger in AUTOMATIC_TRIGGERS and scheduler.is_finished_ephemeral(run.job)
    return is_finished and not (run.is_for_past or run.chain.by_hand)


def _start_or_queue(scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, now: TimeNs) -> None:
    trigger = template.trigger
    nodes, missing = find_nodes(scheduler, job, template)
    no_node = missing is not None and missing.reason is Reason.NO_TARGET
    blocker = find_blocker(scheduler, job, new=trigger is not Trigger.BACKFILL)
    refusal = None
    if template.is_for_past:  # No later run makes up for this one, so it waits whatever the job's policy is.
        if trigger is Trigger.PARENT and scheduler.is_paused:
            blocker = blocker or Blocker(Reason.PAUSED)
    elif blocker is not None:
        refusal = _queue_refusal(scheduler, job, blocker, trigger, no_node=no_node)
    if refusal is not None:
        _skip(scheduler, batch, template, refusal)
    elif missing is not None and no_node and (blocker is None or blocker.reason is Reason.NO_TARGET):
        since = template.fire if trigger is Trigger.SCHEDULE else now
        until = missing_nodes.node_wait_deadline(scheduler, job, missing, template, now, since=since)
        if until > now:
            add_run(scheduler, batch, [missing_nodes.waiting_placeholder(template, missing, until)])
        else:
            _record_without_running(scheduler, batch, give_up_waiting(template, job, missing, now))
    elif blocker is not None:
        if blocker.reason is Reason.NO_TARGET:  # The node is back. Passing this on would lift `queue_limit` for good.
            blocker = find_blocker(scheduler, job, new=False) or blocker
        add_run(scheduler, batch, [blocker.apply_to(template, ExecutionState.QUEUED)])
    elif missing is not None:
        _skip(scheduler, batch, template, missing)
    else:
        absent = missing_nodes.find_absent_nodes(scheduler, job, template, nodes)
        launch_run(scheduler, batch, job, template, nodes, absent)
        if now - template.fire > job.grace and trigger is Trigger.SCHEDULE:
            state = scheduler.observer.on_started_late(scheduler.state(job.name), job, template.fire, template.run_id)
            batch.set_state(scheduler.states, job.name, state)


def _start_during_cutover(
    scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, foreign_nodes: Collection[str]
) -> None:
    """Start a fire on all nodes except the `foreign_nodes`, where another scheduler still runs the job. The fire is
    never queued, because a queued run would later start on all nodes."""
    nodes, missing = find_nodes(scheduler, job, template)
    if missing is not None:
        _record_without_running(scheduler, batch, give_up_waiting(template, job, missing, template.decided))
    elif own_nodes := [node for node in nodes if node not in foreign_nodes]:
        launch_run(scheduler, batch, job, template, own_nodes)
    else:
        _skip(scheduler, batch, template, _shadow_blocker(scheduler, job, template, None))


def _shadow_blocker(scheduler: SchedulerState, job: Job, template: Execution, reason: Reason | None) -> Blocker:
    """Return what is recorded for a shadow job, which starts nothing: where it would have run, or why it would not."""
    if reason is not None:
        return Blocker(Reason.SHADOW, Obstacle(otherwise=reason))
    if job.is_external:
        return Blocker(Reason.SHADOW)
    nodes, missing = find_nodes(scheduler, job, template)
    if missing is not None and missing.absent_nodes and (matches := scheduler.nodes.candidates.for_job(job)).alive:
        # These nodes are alive but not yet connected to a new leader. A real run would have waited for them.
        nodes = matches.alive[: matches.limit]
    elif missing is not None:
        return Blocker(Reason.SHADOW, Obstacle(otherwise=missing.reason))
    return Blocker(Reason.SHADOW, Obstacle(nodes=tuple(nodes)))


def find_blocker(scheduler: SchedulerState, job: Job, *, new: bool) -> Blocker | None:
    """Return what keeps a run of the job from starting now, apart from missing nodes. The run is either the oldest in
    the queue, or `new`, and then must not overtake queued ones."""
    queue = scheduler.queue
    if new and job.name in queue.by_job and (first := missing_nodes.next_queued_run(scheduler, job)):
        # A newer release may have queued it for a reason that this one doesn't know.
        reason = _REASONS_BY_VALUE.get(first.reason, Reason.GROUP_FULL)
        return Blocker(reason, Obstacle(ahead=first.run_id))
    if job.concurrency is not Concurrency.ALLOW and (groups := scheduler.runs.in_flight.get(job.name)):
        return Blocker(Reason.OVERLAP, Obstacle(in_flight=min(groups)))
    for trial in scheduler.runs.trials:
        if job.concurrency is not Concurrency.ALLOW and is_trial_of(trial, job.name):
            return Blocker(Reason.OVERLAP, "a trial run of the job is in progress")
    names = job.concurrency_groups
    if names and (queue.find_free_group(names) is None or (new and queue.has_waiters(names, scheduler.jobs))):
        return Blocker(Reason.GROUP_FULL, Obstacle(full_groups=names))
    return None


def _queue_refusal(
    scheduler: SchedulerState, job: Job, blocker: Blocker, trigger: Trigger, *, no_node: bool
) -> Blocker | None:
    """Return why the job's concurrency policy doesn't let a blocked run wait in the queue, or None if it may. With
    `no_node`, the catch-up policy decides which fires wait."""
    queued = len(scheduler.queue.by_job.get(job.name, ())) - scheduler.queue.count_for_past(job.name)
    awaits_node = no_node and trigger is Trigger.SCHEDULE and blocker.reason is Reason.NO_TARGET
    if awaits_node and job.catchup.policy is CatchupPolicy.LATEST:
        return None  # This fire replaces the one that waits.
    overlap = Blocker(Reason.OVERLAP, blocker.detail)
    # The limit is higher while a node is away, because the job may have to catch up when the node returns.
    waits_for_node = no_node or blocker.reason is Reason.NO_TARGET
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
            return Blocker(Reason.QUEUE_FULL, f"{queued} of {max_queued} runs wait")
        case _:
            return None


def _has_current_run(scheduler: SchedulerState, job: Job) -> bool:
    """Return whether the job has a run in flight that belongs to no backfill and no rerun."""
    return not all(execution.is_for_past for execution in scheduler.runs.executions_in_flight(job.name))


def launch_run(
    scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, nodes: list[str], absent: Sequence[str] = ()
) -> None:
    """Dispatch a run to the nodes. The executions of the `absent` ones stay unsent."""
    concurrency_group = scheduler.queue.find_free_group(job.concurrency_groups) or ""
    executions = [
        replace(
            template,
            attempt=1,
            node=node,
            state=ExecutionState.DISPATCHED,
            reason="",
            not_before=scheduler.now if template.is_waiting else 0,
            waited_for=template.reason,
            error="",
            obstacle=None if template.is_waiting else template.obstacle,
            epoch=scheduler.epoch,
            spool="" if node in absent else scheduler.nodes.spools.get(node, ""),
            concurrency_group=concurrency_group,
        )
        for node in (*nodes, *absent)
    ]
    add_run(scheduler, batch, executions)
    batch.decided.append(executions[0])
    for execution in executions:
        dispatch_execution(scheduler, batch, job, execution)
        if execution.node in absent:
            scheduler.inbox.resend[execution.key] = None


def _skip(scheduler: SchedulerState, batch: Batch, template: Execution, blocker: Blocker) -> None:
    state = ExecutionState.MISSED if blocker.reason in TOO_LATE_REASONS else ExecutionState.SKIPPED
    _record_without_running(scheduler, batch, blocker.apply_to(template, state, finished=template.decided))


def _record_without_running(scheduler: SchedulerState, batch: Batch, result: Execution) -> None:
    if result.origin is None:  # A rerun needs the variables of a trigger, but can look up those of a fire.
        result = replace(result, env={})
    add_run(scheduler, batch, [result])
    batch.decided.append(result)
    batch.results.append((result, None))
    if result.counts_as_missed:
        count_missed(scheduler, batch, result)
    elif (result.trigger not in USER_TRIGGERS or result.is_planned) and (job := scheduler.current(result.job)):
        before = scheduler.state(job.name)
        state = scheduler.observer.on_skipped(before, job, result)
        if state is not before:
            batch.set_state(scheduler.states, job.name, state)


def add_run(scheduler: SchedulerState, batch: Batch, executions: list[Execution]) -> None:
    run = Run(executions)
    scheduler.add_run(run)
    batch.put_run(run)


def dispatch_execution(scheduler: SchedulerState, batch: Batch, job: Job, execution: Execution) -> None:
    """Add the dispatch for an execution to the batch. The leader sends it after the commit."""
    state = scheduler.states.get(job.name)
    work = find_work(job, state, execution)
    env = build_automatic_env(job, execution, state, scheduler.epoch)
    env.update(scheduler.env)
    execution = without_private_data(execution, job)
    message = Dispatch(
        *execution.key,
        work.executor,
        work.executor_config,
        env,
        execution.env,
        bool(job.processors),
        chain_env=build_date_env(scheduler, job, execution) | build_chain_env(execution, work.executor),
        parents=build_parents_file(execution),
        parent_files=list_parent_archives(execution) if work.executor == "shell" else (),
    )
    if traceparent := scheduler.tracing.of_attempt(execution):
        message.chain_env[TRACE_VARIABLE] = traceparent
    batch.dispatches.append(PendingDispatch(message, execution.spool))
    if execution.spool:  # An absent node doesn't get the dispatch, and must not look busy when it returns.
        scheduler.load.add_dispatch(execution.key)
