"""Advances the open runs of chains: starts each step in its turn, records those that don't run, and ends the run.

Nothing else starts a step. What is missing follows from the records alone, so any batch and any leader can go on."""

import heapq
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.chain_record import ChainStep
from dkronpy.core.model.runs.execution import (
    NO_CHAIN,
    Execution,
    ExecutionState,
    NodeChoice,
    ParentRun,
    Reason,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.planner.batch import Batch, Cost, Decision
from dkronpy.core.planner.chains.chain_run import ChainRun
from dkronpy.core.planner.chains.conditions import find_unmet_condition, with_nodes
from dkronpy.core.planner.chains.outside_parents import find_parent_run
from dkronpy.core.planner.chains.parent_runs import fit_into_record
from dkronpy.core.planner.chains.sharing import merge_shared
from dkronpy.core.planner.results.endings import end_execution, replace_execution
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.decisions import apply_decision, record_without_running
from dkronpy.core.planner.starting.gate import Start, find_stop, is_stopped
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs
from dkronpy.util.plain_text import join_names

_STOPS: Final[dict[str, str]] = {
    Reason.CANCELLED: "the chain's run was killed",
    Reason.SUPERSEDED: "a rerun has taken the place of the chain's run",
    Reason.DELETED: "the chain was deleted",
    Reason.UNKNOWN_OUTCOME: "the chain's run may have gone on elsewhere",
}


def advance_chains(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    table = scheduler.chain_runs
    table.take_due(now)
    while table.to_advance and batch.has_room(Cost.RESULT):
        del table.to_advance[key := next(iter(table.to_advance))]
        if (chain := table.get(*key)) is not None and not _advance(scheduler, batch, chain, now):
            table.to_advance[key] = None  # It goes to the back, so that a wide chain can't keep others waiting.


def _advance(scheduler: SchedulerState, batch: Batch, chain: ChainRun, now: TimeNs) -> bool:
    """Return False if the batch had no room for everything."""
    if stop := find_stop(scheduler, chain):
        stop_run(scheduler, batch, chain, stop)
        if not _stop_steps(scheduler, batch, chain, now):
            return False
    for position in [*chain.list_due()]:
        if not batch.has_room(Cost.RESULT):
            return False
        _decide_step(scheduler, batch, chain, position, now)
    if chain.list_unended():
        return True
    if has_room := batch.has_room(Cost.RESULT):
        _end(scheduler, batch, chain, now)
    return has_room


def stop_run(scheduler: SchedulerState, batch: Batch, chain: ChainRun, reason: str) -> None:
    if chain.record.stop != reason:
        replace_execution(scheduler, batch, replace(chain.head.first, steps=replace(chain.record, stop=reason)))
        scheduler.chain_runs.to_advance[chain.key] = None


def _stop_steps(scheduler: SchedulerState, batch: Batch, chain: ChainRun, now: TimeNs) -> bool:
    """Skip the steps that wait. Only a kill also ends those that execute."""
    stop = chain.record.stop
    head = chain.head.first.key
    by = scheduler.kills.get(head, "")
    for step in [chain.steps[position] for position in chain.list_unended()]:
        if (run := chain.runs.get(step.job)) is None or not is_stopped(step, stop):
            continue
        if run.placeholder is not None:
            if not batch.has_room(Cost.RUN):
                return False
            skipped = _why_stopped(stop).apply_to(run.placeholder, ExecutionState.SKIPPED, finished=now)
            record_without_running(scheduler, batch, replace(skipped, ended_by=by))
        elif stop == Reason.CANCELLED:
            for key in [key for key, execution in run.executions.items() if not execution.state.is_final]:
                scheduler.kills.request(key, by)
                if head in scheduler.kills.forced:
                    scheduler.kills.forced.add(key)
    return True


def _why_stopped(stop: str) -> WhyNot:
    return WhyNot(Reason(stop), _STOPS[stop])


def _decide_step(scheduler: SchedulerState, batch: Batch, chain: ChainRun, position: int, now: TimeNs) -> None:
    """Give a step its run, unless it has to wait for an edit or for a job outside the chain."""
    step = chain.steps[position]
    name = step.job
    job = scheduler.find_step(chain.head.job, name, step.stamp)
    if scheduler.has_unadopted_edit(name) or (job is None and name in scheduler.upcoming_edits):
        scheduler.await_backlog(name)  # The adoption has the chain advanced again.
        return
    if name not in scheduler.jobs:  # A run would outlast the history of its deleted job.
        replace_execution(scheduler, batch, replace(chain.head.first, steps=chain.drop_step(position)))
        scheduler.chain_runs.to_advance[chain.key] = None
        return
    parents = chain.list_parents(position, scheduler.job_of)
    if job is not None and job.same_node:
        parents = [_with_nodes(chain, job, parent) for parent in parents]
    why_not = _find_why_not(scheduler, chain, position, job, parents)
    if job is not None and why_not is None and position != chain.first_position:
        outside = _take_outside_parents(scheduler, batch, chain, position, job)
        if outside is None:
            return
        why_not = outside if isinstance(outside, WhyNot) else None
        parents += () if isinstance(outside, WhyNot) else outside
    head = chain.head.first
    origin = _build_origin(scheduler, chain, position, job, parents)
    is_first = position == chain.first_position
    env = head.env if is_first else {each: head.env[each] for each in chain.record.variables}
    run_id = head.run_id if name == head.start.named else now
    run_id = scheduler.unused_run_id(name, max(run_id, scheduler.jobs[name].created))
    if job is not None and why_not is None:
        apply_decision(scheduler, batch, Decision(job, now, Trigger.PARENT, run_id=run_id, env=env, origin=origin), now)
        return
    assert why_not is not None, "a step without a definition has a reason"
    run = Execution(name, run_id, trigger=Trigger.PARENT, fire=now, decided=now, epoch=scheduler.epoch)
    state = ExecutionState.MISSED if why_not.reason is Reason.OUTSIDE_WINDOW else ExecutionState.SKIPPED
    record_without_running(
        scheduler, batch, why_not.apply_to(replace(run, env=env, origin=origin), state, finished=now)
    )


def _with_nodes(chain: ChainRun, job: Job, parent: ParentRun) -> ParentRun:
    if (run := chain.runs.get(parent.job)) is not None:
        return with_nodes(job, run, parent)
    return parent if job.is_handler or parent.chain.shared is None else replace(parent, nodes=parent.chain.shared.nodes)


def _find_why_not(
    scheduler: SchedulerState, chain: ChainRun, position: int, job: Job | None, parents: list[ParentRun]
) -> WhyNot | None:
    step = chain.steps[position]
    if is_stopped(step, chain.record.stop):
        return _why_stopped(chain.record.stop)
    if job is None:
        return WhyNot(Reason.DELETED, "the chain no longer has this version of the step")
    if position == chain.first_position:
        return None
    absent = [chain.steps[each].job for each in step.after if each in chain.record.left_out]
    if unmet := find_unmet_condition(job, parents, merge_shared(job.chain, parents), absent):
        return WhyNot(*unmet)
    time = chain.head.first.chain.past_time or scheduler.now
    if step.job != chain.head.first.start.named and (job.disabled or not job.is_in_period(time)):
        return WhyNot(Reason.DISABLED)
    # A step's own calendars say on which days it is left out. One for all jobs holds it at the gate instead.
    exclusions = scheduler.exclusions.named_by(job)
    exclusion = (exclusions.find_for_past if chain.head.first.is_for_past else exclusions.find)(job, time)
    return None if exclusion is None or job.is_handler else WhyNot(Reason.EXCLUDED, exclusion.obstacle)


def _take_outside_parents(
    scheduler: SchedulerState, batch: Batch, chain: ChainRun, position: int, job: Job
) -> list[ParentRun] | WhyNot | None:
    """Return the runs of the step's parents outside the chain, or why it gives up, or None while it waits for them."""
    dependency = job.dependency
    if dependency is None or not (names := [name for name in dependency.names if name not in chain.positions]):
        return []
    state = scheduler.state(job.name)
    ready_at = chain.ready_at(position)
    context = chain.head.first.chain
    found = {
        name: chain.kept.get(name) or find_parent_run(state.met, name, dependency, context, ready_at) for name in names
    }
    if not (missing := [name for name, run in found.items() if run is None]):
        left = tuple(run for run in state.met if run not in found.values())
        batch.set_state(scheduler.states, job.name, replace(state, met=left))
        return [*filter(None, found.values())]
    if (deadline := ready_at + dependency.window) <= scheduler.now:
        return WhyNot(Reason.OUTSIDE_WINDOW, f"it also needed a run of {join_names(missing)}, and none came in time")
    heapq.heappush(scheduler.chain_runs.deadlines, (deadline, chain.key))
    return None


def _build_origin(
    scheduler: SchedulerState, chain: ChainRun, position: int, job: Job | None, parents: list[ParentRun]
) -> TriggerOrigin:
    head = chain.head.first
    step: ChainStep = chain.steps[position]
    shared = replace(
        merge_shared(head.job, parents),
        run_id=head.run_id,
        stamp=step.stamp,
        is_requested=Start.of(head) is Start.REQUEST,
        only=head.only,
    )
    if step.on:
        nodes = chain.find_last_nodes(position) if job is not None and job.same_node else ()
        shared = replace(shared, nodes=nodes, status=chain.find_outcome().word)
    origin = TriggerOrigin(", ".join(f"{run.job}/{run.run_id}" for run in parents), scheduler.now)
    if position == chain.first_position:  # This step gets what a job would that is started in the same way.
        shared = replace(shared, time=head.scheduled_time)
        origin = replace(head.origin or TriggerOrigin(), asked=scheduler.now, type=head.trigger_type, rerun_of=0)
        origin = replace(origin, only=None) if origin.only and step.job in origin.only.exempt else origin
        parents = parents or [*origin.parents]
    # The step has not done its work on these nodes, so the steps after it must not take its run for a success.
    left_out = tuple(NodeResult(node, False) for run in parents for node in run.left_out)
    choice = head.start.nodes.get(step.job, NodeChoice())
    ancestors = {head.job: head.rerun_of or head.run_id} | head.chain.ancestors
    return replace(
        origin,
        parents=fit_into_record([replace(run, chain=NO_CHAIN) for run in parents]),
        chain=replace(head.chain, ancestors=ancestors, shared=shared, start=None),
        nodes=choice.nodes,
        kept=(*choice.kept, *left_out),
        traceparent=scheduler.tracing.of_run(head),
    )


def _end(scheduler: SchedulerState, batch: Batch, chain: ChainRun, now: TimeNs) -> None:
    state, reason, error = chain.find_outcome()
    head = chain.head
    result = replace(head.first, state=state, reason=reason, error=error, finished=now, steps=chain.summarize())
    scheduler.chain_runs.close(chain)
    # They leave the store in the next batches, because there may be too many for this one.
    scheduler.inbox.archived.extend(run.first for run in chain.runs.values() if run.may_leave_store)
    if reason in (Reason.REJECTED, Reason.SUPERSEDED):  # Neither is a failure, and neither starts dependent jobs.
        replace_execution(scheduler, batch, result)
        batch.results.append((result, None))
        scheduler.runs.end_run(head)
    else:
        end_execution(scheduler, batch, result, now)
