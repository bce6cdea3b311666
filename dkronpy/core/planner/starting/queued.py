"""Starts queued runs in priority order, and drops the runs that can no longer start.

A queued run consists of a placeholder: an execution with attempt 0 and no node, whose reason says what it waits for."""

import heapq
from collections.abc import Sequence

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.runs.execution import (
    Execution,
    ExecutionKey,
    ExecutionState,
    Reason,
    ReasonDetails,
    Trigger,
)
from dkronpy.core.planner import missing_nodes
from dkronpy.core.planner.admission.fair_queue import Ticket, Work
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.missing_nodes import MAX_FIRES_AWAITING_NODE, find_nodes, give_up_waiting
from dkronpy.core.planner.results.endings import replace_execution
from dkronpy.core.planner.results.external_runs import mark_unreported
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.concurrency import BUSY_NODES, find_wait, needs_turn, next_queued_run
from dkronpy.core.planner.starting.decisions import launch_run, record_without_running
from dkronpy.core.planner.starting.gate import GateAnswer, Start, ask_gate, find_reopening
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS, split_span
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs

FORCE_KILL_BY_POLICY = {Concurrency.CANCEL_OTHER: False, Concurrency.REPLACE: True}
"""The policies by which a new run kills the runs in flight. True means without a grace period."""
NEWEST_ONLY_POLICIES = {*FORCE_KILL_BY_POLICY, Concurrency.QUEUE_NEWEST}
"""Policies by which a new run replaces a queued one."""
_SKIPPING_POLICIES = {Concurrency.FORBID, Concurrency.QUEUE_ONE, Concurrency.QUEUE_NEWEST}
"""Policies by which several runs only wait while the job catches up."""


def start_queued(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Start the queued runs that can start, in priority order, while the batch has room."""
    queue = scheduler.queue
    if queue.changed:
        _skip_runs_of_disabled_jobs(scheduler, batch, now)
        # This can't wait for the end of a pause, because a new job of the same name may be triggered before that.
        for name in [*filter(scheduler.purges.until, queue.to_check)]:
            _drop_obsolete(scheduler, batch, name, now)
    _end_expired(scheduler, batch, now)
    if not queue.by_job or not queue.changed or scheduler.is_paused:
        return
    queue.check_aged(now)
    queue.changed = False  # A run that starts or ends below may set it again, as for another step of its chain.
    for name in list(queue.to_check):
        if not batch.has_room(Cost.RUN):
            queue.changed = True
            return
        job = _drop_obsolete(scheduler, batch, name, now)
        if name in scheduler.backlogs:
            scheduler.await_backlog(name)
        elif job is not None:
            _line_up(scheduler, job, now)
    queue.open_lines()
    while batch.has_room(Cost.RUN) and (name := queue.next_in_line()) is not None:
        job = scheduler.jobs[name]
        may_go_on = name not in scheduler.backlogs and _start_oldest(scheduler, batch, job, now)
        if may_go_on and name in queue.by_job:
            _line_up(scheduler, job, now)
    # If the batch is full, some runs may not have been tried, so the next plan must look again.
    queue.changed |= not batch.has_room(Cost.RUN)


def start_queued_run(scheduler: SchedulerState, batch: Batch, ticket: Ticket, *, may_run: bool) -> bool:
    """Start the job's oldest queued run, which only had to wait for room in the cluster."""
    name = ticket.job
    if name not in scheduler.queue.by_job:
        return True
    deadlines = scheduler.queue.deadlines
    if not may_run or (deadlines and deadlines[0][0] <= scheduler.now):  # The batch had no room to end expired runs.
        return False
    scheduler.queue.check_again(name)
    if scheduler.is_paused or name in scheduler.backlogs:
        return True
    job = _drop_obsolete(scheduler, batch, name, scheduler.now)
    if job is not None and not scheduler.queue.run_groups(job):
        may_go_on = batch.has_room(Cost.RUN) and _start_oldest(scheduler, batch, job, scheduler.now, has_turn=True)
        if may_go_on and name in scheduler.queue.by_job:
            scheduler.enqueue(ticket)
    return True


def _line_up(scheduler: SchedulerState, job: Job, now: TimeNs) -> None:
    """Let the job wait for its turn, or first for the end of its runs in flight."""
    if job.concurrency is Concurrency.ALLOW or job.name not in scheduler.runs.in_flight:
        scheduler.queue.line_up(job, scheduler.queue.run_groups(job), now)
    elif job.concurrency in FORCE_KILL_BY_POLICY:
        scheduler.queue.line_up(job, (), now)  # In its turn it kills those runs, which needs no slot.
    else:
        scheduler.queue.set_aside(job.name)


def _skip_runs_of_disabled_jobs(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """These don't wait for their turn, because the job may be enabled again by then."""
    for job in [job for job in map(scheduler.jobs.get, scheduler.queue.to_check) if job is not None and job.disabled]:
        for run in () if job.is_external else scheduler.runs.queued(job.name):
            refusal = ask_gate(scheduler, job, run)
            if refusal is not None and refusal.why_not.reason is Reason.DISABLED and batch.has_room(Cost.RUN):
                record_without_running(scheduler, batch, refusal.apply_to(run, now))


def _drop_obsolete(scheduler: SchedulerState, batch: Batch, name: str, now: TimeNs) -> Job | None:
    """Drop the job's queued runs that a newer one replaces, or all if it was deleted. Return the job if runs remain."""
    while (run_ids := scheduler.queue.by_job.get(name)) and batch.has_room(Cost.RUN):
        first = scheduler.runs.placeholder(name, run_ids[0])
        job = scheduler.job_of(first)
        if job is None:
            skip_queued_run(scheduler, batch, first, WhyNot(Reason.DELETED), now)
        elif job.is_external != (first.reason == Reason.NO_REPORT):
            skip_queued_run(scheduler, batch, first, WhyNot(Reason.CANCELLED, "the job's executor has changed"), now)
        elif job.is_external:
            scheduler.queue.set_aside(name)  # The job waits for its host's reports, not for a node.
            return None
        elif job.concurrency in NEWEST_ONLY_POLICIES and (replaced := _find_replaced(scheduler, job)):
            oldest, newest = replaced
            skip_queued_run(
                scheduler, batch, oldest, WhyNot(Reason.SUPERSEDED, ReasonDetails(newer=newest.run_id)), now
            )
        elif (result := _expire_surplus_fire(scheduler, job, run_ids, now)) is not None:
            record_without_running(scheduler, batch, result)
        else:
            return job
    return None


def _current_runs(scheduler: SchedulerState, name: str) -> list[Execution]:
    """Return the job's queued runs without those for the past or for some nodes, which neither replace nor are
    replaced."""
    return [run for run in scheduler.runs.queued(name) if not (run.is_for_past or run.only)]


def _find_replaced(scheduler: SchedulerState, job: Job) -> tuple[Execution, Execution] | None:
    """Return a queued run that a newer one replaces, and that one. Under `queue_newest`, a fire replaces none, and late
    runs take turns."""
    runs = sorted(_current_runs(scheduler, job.name), key=lambda run: run.decided)
    newer = runs[1:]
    if job.concurrency is Concurrency.QUEUE_NEWEST:
        runs = [run for run in runs if not (run.lateness and job.catchup.policy is CatchupPolicy.ALL)]
        newer = [run for run in runs[1:] if run.trigger is not Trigger.SCHEDULE]
    return (runs[0], newer[-1]) if newer else None


def _expire_surplus_fire(scheduler: SchedulerState, job: Job, run_ids: Sequence[int], now: TimeNs) -> Execution | None:
    """Return the final record of the oldest fire that waits for a node, if it may not wait any longer, either because
    the job only catches up its newest fire or because too many wait."""
    latest_only = job.catchup.policy is CatchupPolicy.LATEST
    if len(run_ids) <= (1 if latest_only else MAX_FIRES_AWAITING_NODE):
        return None
    waiting = scheduler.runs.queued(job.name)
    fires = [fire for fire in waiting if fire.reason == Reason.NO_TARGET and fire.trigger is Trigger.SCHEDULE]
    newer = [fire for fire in fires[1:] if not 0 < fire.fire - fires[0].fire < split_span(job)] if latest_only else ()
    if newer:
        return WhyNot(Reason.SUPERSEDED, ReasonDetails(newer=newer[0].run_id)).apply_to(
            fires[0], ExecutionState.MISSED, finished=now
        )
    _, missing = find_nodes(scheduler, job)
    if missing is None or missing.reason is not Reason.NO_TARGET or len(fires) <= MAX_FIRES_AWAITING_NODE:
        return None
    return give_up_waiting(fires[0], job, missing, now)


def _start_oldest(scheduler: SchedulerState, batch: Batch, job: Job, now: TimeNs, *, has_turn: bool = False) -> bool:
    """Start the job's oldest queued run if possible. Return whether it is worth trying the job again."""
    placeholder = next_queued_run(scheduler, job)
    if placeholder is None:
        if (reopening := find_reopening(scheduler, job)) is not None:
            scheduler.gate_timers.set(ExecutionKey(job.name, 0, 0, ""), reopening)
        return False
    if placeholder.key in scheduler.kills:  # This batch had no room to cancel it.
        return False
    job = scheduler.job_of(placeholder) or job
    if (refusal := ask_gate(scheduler, job, placeholder) or _find_newer_fire(scheduler, job, placeholder)) is not None:
        if refusal.state.is_final:
            record_without_running(scheduler, batch, refusal.apply_to(placeholder, now))
        else:
            replace_execution(scheduler, batch, refusal.apply_to(placeholder, now))
            scheduler.queue.set_deadline(job.name, placeholder.run_id, refusal.deadline)
        return True
    if find_wait(scheduler, job, new=False) is not None:
        if job.concurrency in FORCE_KILL_BY_POLICY and _current_runs(scheduler, job.name):
            _kill_in_flight(scheduler, job)
        return False
    nodes, missing = find_nodes(scheduler, job, placeholder)
    if missing is None:
        if not has_turn and needs_turn(scheduler, job):
            if placeholder.reason == Reason.NO_TARGET:
                _keep_waiting(scheduler, batch, placeholder, BUSY_NODES, placeholder.deadline)
            scheduler.queue.set_aside(job.name)
            scheduler.enqueue(Ticket(job.name, Work.QUEUED_RUN, job.name))
            return False
        scheduler.runs.dequeue(placeholder)
        scheduler.queue.note_turn(job.name)
        absent = missing_nodes.find_absent_nodes(scheduler, job, placeholder, nodes)
        launch_run(scheduler, batch, job, placeholder, nodes, absent)
        return True
    if missing.reason is not Reason.NO_TARGET:
        skip_queued_run(scheduler, batch, placeholder, missing, now)
        return True
    if not placeholder.deadline:  # Until now, the run has waited for something other than a node.
        until = missing_nodes.node_wait_deadline(scheduler, job, missing, placeholder, now, since=now)
        if until <= now:
            record_without_running(scheduler, batch, give_up_waiting(placeholder, job, missing, now))
            return True
        _keep_waiting(scheduler, batch, placeholder, missing, until)
        scheduler.queue.set_deadline(job.name, placeholder.run_id, until)
        return True
    if not (missing.absent_nodes or job.wait_for_target) and missing_nodes.required_nodes(scheduler, job, placeholder):
        record_without_running(scheduler, batch, give_up_waiting(placeholder, job, missing, now))  # They won't return.
        return True
    if placeholder.obstacle == BUSY_NODES.detail or placeholder.takes_turn:  # The node has left meanwhile.
        _keep_waiting(scheduler, batch, placeholder, missing, placeholder.deadline)
    scheduler.queue.set_aside(job.name)
    return False


def _find_newer_fire(scheduler: SchedulerState, job: Job, run: Execution) -> GateAnswer | None:
    """Give up a fire that was held back, if the job only catches up its newest fire and a newer one can run."""
    if not (run.is_held and run.trigger is Trigger.SCHEDULE and job.catchup.policy is CatchupPolicy.LATEST):
        return None
    after = max(run.fire + split_span(job), 0 if scheduler.pause is None else scheduler.pause.until)
    schedule = scheduler.schedule(job)
    newer = schedule and scheduler.exclusions.next_fire(job, schedule, after, until=scheduler.now)
    return GateAnswer(ExecutionState.MISSED, WhyNot(Reason.SUPERSEDED)) if newer else None


def _keep_waiting(scheduler: SchedulerState, batch: Batch, run: Execution, why_not: WhyNot, until: TimeNs) -> None:
    """Record why and until when a queued run waits, unless its placeholder already says so."""
    if (waiting := missing_nodes.waiting_placeholder(run, why_not, until)) != run:
        replace_execution(scheduler, batch, waiting)


def _kill_in_flight(scheduler: SchedulerState, job: Job) -> None:
    """Make way for a newer run. While that has no node, as during a drain, executions on connected nodes go on."""
    _, missing = find_nodes(scheduler, job)
    for execution in [*scheduler.runs.executions_in_flight(job.name)]:
        if missing is not None and execution.node in scheduler.nodes.spools:
            continue
        # Another backfill can make up for a backfill's own run, but not for a later step or a rerun.
        if not execution.state.is_final and (execution.trigger is Trigger.BACKFILL or not execution.is_for_past):
            scheduler.kills.request(execution.key, "")
            if FORCE_KILL_BY_POLICY[job.concurrency]:
                scheduler.kills.forced.add(execution.key)


def _end_expired(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """End the runs whose deadline has passed: for a node, the gate, their turn, a report or an answer."""
    deadlines = scheduler.queue.deadlines
    while deadlines and batch.has_room(Cost.RUN):
        deadline, name, run_id = deadlines[0]
        run = scheduler.runs.get((name, run_id))
        placeholder = None if run is None else run.placeholder
        # The heap keeps the entries of runs that have started or have a new deadline. They are just dropped.
        if placeholder is not None and placeholder.deadline == deadline:
            if deadline > now:
                return
            _expire(scheduler, batch, placeholder, now)
        heapq.heappop(deadlines)


def _expire(scheduler: SchedulerState, batch: Batch, run: Execution, now: TimeNs) -> None:
    job = scheduler.job_of(run)
    if job is None:
        skip_queued_run(scheduler, batch, run, WhyNot(Reason.DELETED), now)
        return
    if run.reason == Reason.NO_REPORT:
        record_without_running(scheduler, batch, mark_unreported(run, now))
        return
    if run.awaits_approval:
        missed = WhyNot(Reason.NO_ANSWER).apply_to(run, ExecutionState.MISSED, finished=now)
        record_without_running(scheduler, batch, missed)
        return
    _, missing = find_nodes(scheduler, job, run)
    if missing is not None and missing.reason is Reason.NO_TARGET:
        record_without_running(scheduler, batch, give_up_waiting(run, job, missing, now))
        return
    if (refusal := ask_gate(scheduler, job, run)) is not None and refusal.state.is_final:
        record_without_running(scheduler, batch, refusal.apply_to(run, now))
        return
    why_not = find_wait(scheduler, job, new=False)
    is_first = run.run_id == scheduler.queue.by_job[job.name][0]
    is_surplus = run.reason == Reason.CATCHING_UP or (job.concurrency in _SKIPPING_POLICIES and not is_first)
    if is_surplus and (why_not is not None or not is_first) and Start.of(run) is Start.AUTOMATIC:
        skip_queued_run(scheduler, batch, run, WhyNot(Reason.OVERLAP), now)
        return
    # The queue stands still during a pause, which only counts against the window of automatic runs.
    was_paused = scheduler.pause is not None and scheduler.pause.covers(run.deadline)
    could_start = why_not is None and not (was_paused and Start.of(run) is not Start.AUTOMATIC)
    # The run is missed if its deadline passed while no leader was planning. Comparing with `now` would also drop runs
    # whose deadline a working leader handles late, because thousands expire at once.
    if could_start and scheduler.planning_since - run.deadline > ON_TIME_TOLERANCE_NS:
        missed = WhyNot(Reason.OUTSIDE_WINDOW).apply_to(run, ExecutionState.MISSED, finished=now)
        record_without_running(scheduler, batch, missed)
        return
    # A node has appeared in time, so the run only waits for other runs.
    has_ticket = Ticket(job.name, Work.QUEUED_RUN, job.name) in scheduler.fair_queue
    why_not = BUSY_NODES if could_start and has_ticket else WhyNot(Reason.OVERLAP)
    replace_execution(scheduler, batch, why_not.apply_to(run, ExecutionState.QUEUED))
    scheduler.queue.check_again(job.name)


def skip_queued_run(scheduler: SchedulerState, batch: Batch, run: Execution, why_not: WhyNot, now: TimeNs) -> None:
    record_without_running(scheduler, batch, why_not.apply_to(run, ExecutionState.SKIPPED, finished=now))
