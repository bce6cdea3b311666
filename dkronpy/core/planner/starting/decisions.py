"""Starts the run for a fire or a trigger, queues it, or records why it doesn't run.

All changes go into a batch, which the leader commits before it contacts any node."""

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from dkronpy.core.model.job import ApprovalPolicy, Job
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.execution import (
    USER_TRIGGERS,
    Execution,
    ExecutionState,
    Reason,
    ReasonDetails,
    RunApproval,
    Trigger,
)
from dkronpy.core.model.runs.files import NO_FILES_PATH, PARENT_FILES_VARIABLE, list_parent_archives
from dkronpy.core.model.runs.variables import TRACE_VARIABLE
from dkronpy.core.options.executors import needs_variables
from dkronpy.core.planner import missing_nodes
from dkronpy.core.planner.batch import Batch, Decision, PendingDispatch
from dkronpy.core.planner.chains.chain_run import begin_record, fit_to_version
from dkronpy.core.planner.chains.sharing import without_private_data
from dkronpy.core.planner.missing_nodes import MAX_FIRES_AWAITING_NODE, find_nodes, give_up_waiting
from dkronpy.core.planner.results.endings import count_missed, replace_execution
from dkronpy.core.planner.results.external_runs import decide_external_fire, is_reported
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.chain_variables import (
    build_chain_env,
    build_parents_file,
    has_parent_files,
)
from dkronpy.core.planner.starting.concurrency import (
    BUSY_NODES,
    find_queue_refusal,
    find_turn_deadline,
    find_wait,
    needs_turn,
)
from dkronpy.core.planner.starting.gate import GateAnswer, ask_gate, is_outcome_unknown
from dkronpy.core.planner.starting.local_dates import build_date_env, complete_env
from dkronpy.core.planner.starting.run_variables import build_automatic_env
from dkronpy.core.planner.starting.slots import count_waiting_runs, waits_for_slot
from dkronpy.core.planner.starting.value_types import with_types
from dkronpy.core.planner.timing.fires import TOO_LATE_REASONS
from dkronpy.core.planner.timing.follow_ups import digest_work, find_work
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs
from dkronpy.util.plain_text import sort_naturally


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
        env=decision.env,
        origin=decision.origin,
        ended_by=decision.cancelled_by,
        last=decision.last,
        count=decision.count,
        obstacle=decision.obstacle,
    )
    if job.parameters:
        template = replace(template, env=complete_env(scheduler, job, template))
    if job.chain and not template.follows_step and decision.reason is None:
        fix = f"apply the file of the chain {job.chain} again, because its last apply was not finished"
        _skip(scheduler, batch, template, WhyNot(Reason.NO_TARGET, fix))
    elif job.shadow and decision.reason is not Reason.CANCELLED:
        _skip(scheduler, batch, template, _shadow_outcome(scheduler, job, template, decision.reason))
    elif job.is_external:
        if decision.trigger is not Trigger.SCHEDULE or not is_reported(scheduler, job.name, decision.fire):
            outcome = decide_external_fire(template, decision, now)
            if outcome.state.is_final:
                record_without_running(scheduler, batch, outcome)
            else:
                add_run(scheduler, batch, [outcome])
    elif decision.reason in TOO_LATE_REASONS and is_outcome_unknown(scheduler, job, decision.fire):
        _skip(scheduler, batch, template, WhyNot(Reason.UNKNOWN_OUTCOME))
    elif decision.reason is not None:
        _skip(scheduler, batch, template, WhyNot(decision.reason, decision.obstacle))
    elif (refusal := ask_gate(scheduler, job, template)) is not None and refusal.state.is_final:
        record_without_running(scheduler, batch, refusal.apply_to(template, now))
    elif job.handover is not None and job.handover.would_overlap and decision.trigger is Trigger.SCHEDULE:
        detail = "the job was given back, and this late run could have overlapped with the old scheduler's next one"
        _skip(scheduler, batch, template, WhyNot(Reason.OVERLAP, detail))
    elif (job.approval or job.chain) and (needed := _list_approvals(scheduler, job, template)):
        _ask_for_approval(scheduler, batch, job, template, needed)
    elif job.handover is not None and job.handover.elsewhere:
        _start_during_cutover(scheduler, batch, job, template, job.handover.elsewhere, refusal)
    elif refusal is not None:
        _hold(scheduler, batch, template, refusal)
    else:
        _start_or_queue(scheduler, batch, job, template, now)


def _list_approvals(scheduler: SchedulerState, job: Job, run: Execution) -> list[ApprovalPolicy]:
    """A pinned step may name another role than it does now, and a run that begins at a step passes no approval by."""
    chain = scheduler.chain_runs.of_step(run)
    passed_by = () if chain is None else chain.list_passed_by(chain.positions[job.name])
    others = map(scheduler.known_job, (*((job.name,) if job.approval else ()), *passed_by))
    return [each.approval for each in (job, *others) if each is not None and each.approval is not None]


def _ask_for_approval(
    scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, needed: Sequence[ApprovalPolicy]
) -> None:
    waiting = len(scheduler.queue.unapproved.get(job.name, ()))
    if waiting >= job.queue_limit and not template.is_for_past:
        _skip(scheduler, batch, template, WhyNot(Reason.QUEUE_FULL, f"{waiting} runs wait for approval"))
        return
    run = replace(
        template, approval=RunApproval(job.revision, roles=tuple(dict.fromkeys(each.role for each in needed)))
    )
    run = WhyNot(Reason.APPROVAL).apply_to(run, ExecutionState.QUEUED, not_before=scheduler.now + needed[0].timeout)
    add_run(scheduler, batch, [run])
    scheduler.observer.on_awaiting_approval(run)


def _hold(scheduler: SchedulerState, batch: Batch, template: Execution, refusal: GateAnswer) -> None:
    """Queue a run that the gate holds back, whatever the job's `concurrency` is."""
    queued = len(scheduler.queue.by_job.get(template.job, ()))
    if queued >= MAX_FIRES_AWAITING_NODE and not template.is_for_past:
        refusal = GateAnswer(ExecutionState.MISSED, refusal.why_not)
        record_without_running(scheduler, batch, refusal.apply_to(template, scheduler.now))
    else:
        add_run(scheduler, batch, [refusal.apply_to(template, scheduler.now)])


def _start_or_queue(scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, now: TimeNs) -> None:
    trigger = template.trigger
    nodes, missing = find_nodes(scheduler, job, template)
    no_node = missing is not None and missing.reason is Reason.NO_TARGET
    why_not = find_wait(scheduler, job, new=trigger is not Trigger.BACKFILL)
    refusal = None
    if why_not is not None and not template.is_for_past:  # No later run makes up for one of those, so they all wait.
        refusal = find_queue_refusal(scheduler, job, why_not, template, no_node=no_node)
    if (job.rollout or job.concurrency_groups) and not template.is_for_past:
        refusal = refusal or _find_full_queue(scheduler, job)
    turn_deadline = 0
    if refusal is not None and refusal.reason is Reason.OVERLAP:
        turn_deadline = find_turn_deadline(scheduler, job, template)
    if refusal is not None and turn_deadline <= now:
        _skip(scheduler, batch, template, refusal)
    elif missing is not None and no_node and (why_not is None or why_not.reason is Reason.NO_TARGET):
        since = template.fire if trigger is Trigger.SCHEDULE else now
        until = missing_nodes.node_wait_deadline(scheduler, job, missing, template, now, since=since)
        if until > now:
            add_run(scheduler, batch, [missing_nodes.waiting_placeholder(template, missing, until)])
        else:
            record_without_running(scheduler, batch, give_up_waiting(template, job, missing, now))
    elif refusal is not None:
        waiting = WhyNot(Reason.CATCHING_UP).apply_to(template, ExecutionState.QUEUED, not_before=turn_deadline)
        add_run(scheduler, batch, [waiting])
    elif why_not is not None:
        if why_not.reason is Reason.NO_TARGET:  # The node is back. Passing this on would lift `queue_limit` for good.
            why_not = find_wait(scheduler, job, new=False) or why_not
        add_run(scheduler, batch, [why_not.apply_to(template, ExecutionState.QUEUED)])
    elif missing is not None:
        _skip(scheduler, batch, template, missing)
    elif job.chain and needs_turn(scheduler, job):  # Any other run has had its turn in the fair queue.
        add_run(scheduler, batch, [BUSY_NODES.apply_to(template, ExecutionState.QUEUED)])
    else:
        absent = missing_nodes.find_absent_nodes(scheduler, job, template, nodes)
        launch_run(scheduler, batch, job, template, nodes, absent)
        if now - template.fire > job.grace and trigger is Trigger.SCHEDULE:
            state = scheduler.observer.on_started_late(scheduler.state(job.name), job, template.fire, template.run_id)
            batch.set_state(scheduler.states, job.name, state)


def _find_full_queue(scheduler: SchedulerState, job: Job) -> WhyNot | None:
    """Runs whose nodes wait for a slot are in flight, but count against `queue_limit`."""
    if len(scheduler.runs.in_flight.get(job.name, ())) < job.queue_limit:
        return None
    waiting = count_waiting_runs(scheduler, job)
    return WhyNot(Reason.QUEUE_FULL, f"{waiting} runs wait on their nodes") if waiting >= job.queue_limit else None


def _start_during_cutover(
    scheduler: SchedulerState,
    batch: Batch,
    job: Job,
    template: Execution,
    foreign_nodes: Collection[str],
    held: GateAnswer | None,
) -> None:
    """Start a fire on all nodes except the `foreign_nodes`, where another scheduler still runs the job. The fire is
    never queued, because a queued run would later start on all nodes."""
    nodes, missing = find_nodes(scheduler, job, template)
    if held is not None:
        missed = held.why_not.apply_to(template, ExecutionState.MISSED, finished=template.decided)
        record_without_running(scheduler, batch, missed)
    elif missing is not None:
        record_without_running(scheduler, batch, give_up_waiting(template, job, missing, template.decided))
    elif own_nodes := [node for node in nodes if node not in foreign_nodes]:
        launch_run(scheduler, batch, job, template, own_nodes)
    else:
        _skip(scheduler, batch, template, _shadow_outcome(scheduler, job, template, None))


def _shadow_outcome(scheduler: SchedulerState, job: Job, template: Execution, reason: Reason | None) -> WhyNot:
    """Return what is recorded for a shadow job, which starts nothing: where it would have run, or why it would not."""
    if reason is not None:
        return WhyNot(Reason.SHADOW, ReasonDetails(otherwise=reason))
    if job.is_external:
        return WhyNot(Reason.SHADOW)
    nodes, missing = find_nodes(scheduler, job, template)
    if missing is not None and missing.absent_nodes and (matches := scheduler.nodes.candidates.for_job(job)).alive:
        # These nodes are alive but not yet connected to a new leader. A real run would have waited for them.
        nodes = matches.alive[: matches.limit]
    elif missing is not None:
        return WhyNot(Reason.SHADOW, ReasonDetails(otherwise=missing.reason))
    return WhyNot(Reason.SHADOW, ReasonDetails(nodes=tuple(nodes)))


def launch_run(
    scheduler: SchedulerState, batch: Batch, job: Job, template: Execution, nodes: list[str], absent: Sequence[str] = ()
) -> None:
    """Dispatch a run to the nodes. The executions of the `absent` ones stay unsent."""
    if job.steps:
        _begin_chain(scheduler, batch, job, template)
        return
    concurrency_group = scheduler.queue.find_free_group(scheduler.queue.run_groups(job)) or ""
    limits = missing_nodes.slot_limits(scheduler, job, template, len(nodes) + len(absent))
    work = digest_work(job, scheduler.state(job.name), template) if len(nodes) + len(absent) > 1 else 0
    names = [*nodes, *absent] if limits is None else [*sort_naturally(nodes), *sort_naturally(absent)]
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
            spool="" if limits or node in absent else scheduler.nodes.spools.get(node, ""),
            concurrency_group=concurrency_group,
            work=work,
            limits=limits,
        )
        for node in names
    ]
    if drained := missing_nodes.find_drained_nodes(scheduler, job, template, len(names)):
        executions[0] = replace(executions[0], drained_nodes=drained)
    add_run(scheduler, batch, executions)
    batch.decided.append(executions[0])
    for execution in executions:
        if limits and execution.node not in absent and (spool := scheduler.nodes.spools.get(execution.node)):
            if not waits_for_slot(scheduler, batch, execution):
                replace_execution(scheduler, batch, sent := replace(execution, spool=spool))
                dispatch_execution(scheduler, batch, job, sent)
            continue
        dispatch_execution(scheduler, batch, job, execution)
        if execution.node in absent:
            scheduler.inbox.resend[execution.key] = None


def _begin_chain(scheduler: SchedulerState, batch: Batch, job: Job, template: Execution) -> None:
    """A late fire comes with the definition of its time, but gets the newest steps. `steps.py` starts those."""
    newest = scheduler.current(job.name) or job
    head = newest if newest.steps else job
    template = fit_to_version(head, template)
    run = replace(
        template,
        attempt=1,
        state=ExecutionState.RUNNING,
        started=scheduler.now,
        reason="",
        not_before=scheduler.now if template.is_waiting else 0,
        waited_for=template.reason,
        error="",
        obstacle=None if template.is_waiting else template.obstacle,
        epoch=scheduler.epoch,
        steps=begin_record(head, template),
    )
    add_run(scheduler, batch, [run])
    batch.decided.append(run)


def _skip(scheduler: SchedulerState, batch: Batch, template: Execution, why_not: WhyNot) -> None:
    is_missed = why_not.reason in TOO_LATE_REASONS or why_not.reason is Reason.UNKNOWN_OUTCOME
    state = ExecutionState.MISSED if is_missed else ExecutionState.SKIPPED
    record_without_running(scheduler, batch, why_not.apply_to(template, state, finished=template.decided))


def record_without_running(scheduler: SchedulerState, batch: Batch, result: Execution) -> None:
    """Record a run that is skipped or missed before it has a node, whether it is new or has been queued."""
    if result.origin is None:  # A rerun needs the variables of a trigger, but can look up those of a fire.
        result = replace(result, env={})
    if was_queued := (result.job, result.run_id) in scheduler.runs:
        scheduler.runs.dequeue(result)
    add_run(scheduler, batch, [result])
    batch.decided.append(result)
    batch.results.append((result, None))
    if result.counts_as_missed:
        count_missed(scheduler, batch, result)
        return
    job = scheduler.job_of(result) if was_queued else scheduler.current(result.job)
    if job is not None and (result.trigger not in USER_TRIGGERS or result.is_planned):
        before = scheduler.state(job.name)
        is_superseded = was_queued and result.reason == Reason.SUPERSEDED
        observe = scheduler.observer.on_superseded if is_superseded else scheduler.observer.on_skipped
        if (state := observe(before, job, result)) is not before:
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
    chain_env = build_date_env(scheduler, job, execution)
    archives = ()
    if work.executor == "shell" and has_parent_files(execution, job):
        archives = list_parent_archives(execution)
    elif work.executor == "shell" and (job.parents or (execution.origin and execution.origin.parents)):
        chain_env[PARENT_FILES_VARIABLE] = NO_FILES_PATH
    execution = without_private_data(scheduler.chain_runs.with_earlier_data(execution), job)
    if needs_variables(work.executor, work.executor_config):
        chain_env |= build_chain_env(execution, work.executor)
    message = Dispatch(
        *execution.key,
        work.executor,
        work.executor_config,
        env,
        complete_env(scheduler, job, execution),
        bool(job.processors),
        chain_env=chain_env,
        parents=build_parents_file(execution),
        parent_files=archives,
    )
    message = with_types(message, execution, job, scheduler.known_job)
    if traceparent := scheduler.tracing.of_attempt(execution):
        message.chain_env[TRACE_VARIABLE] = traceparent
    batch.dispatches.append(PendingDispatch(message, execution.spool))
    if execution.was_sent:  # An absent node doesn't get the dispatch, and must not look busy when it returns.
        scheduler.load.add_dispatch(execution.key)
