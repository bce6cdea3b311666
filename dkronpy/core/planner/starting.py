"""Carries out a decision: starts executions on the nodes that the job's tags pick, queues the run, or records why it
doesn't run."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.nodes.order import Order
from dkronpy.core.model.parameter import with_defaults
from dkronpy.core.model.runs.execution import BY_HAND, OF_FIRES, Execution, Obstacle, Reason, State, Trigger
from dkronpy.core.options.executors import EXTERNAL
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.external_runs import decide_fire, is_reported
from dkronpy.core.planner.missing_nodes import MAX_AWAITING, Blocker, await_node, find_nodes, give_up, waits_until
from dkronpy.core.planner.placement.targeting import automatic
from dkronpy.core.planner.results import count_missed
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Decision, Dispatch, Step

_TOO_LATE = frozenset({Reason.OUTSIDE_WINDOW, Reason.SUPERSEDED, Reason.NOT_WANTED})

MAX_TRIGGERED: Final = 100
"""How many triggered runs can wait for a concurrency group, even if the job's `queue_limit` is lower."""

_REASONS: Final = {reason.value: reason for reason in Reason}


def start(board: Board, step: Step, decision: Decision, now: int) -> None:
    """Carry out a decision. If the run overlaps with others, its concurrency groups are full or it has no node, queue
    it or record why it doesn't run."""
    job, fire, trigger, group = decision.job, decision.fire, decision.trigger, decision.group
    if group is None:
        # A fire from before the job was created (`@after`) must not be deleted with the runs of an earlier job.
        group = board.free_group(job.name, max(fire, job.created))
    decided = Execution(
        job.name,
        group,
        trigger=trigger,
        fire=fire,
        decided=now,
        epoch=board.epoch,
        env=with_defaults(job.parameters, decision.env),
        origin=decision.origin,
        ended_by=decision.cancelled_by,
        last=decision.last,
        count=decision.count,
    )
    if job.shadow and decision.reason is not Reason.CANCELLED:
        _skip(board, step, decided, _in_shadow(board, job, decided, decision.reason))
        return
    if job.executor == EXTERNAL:
        if trigger is not Trigger.SCHEDULE or not is_reported(board, job.name, fire):
            outcome = decide_fire(decided, job, decision.reason, decision.obstacle, now)
            if outcome.state.final:
                _record(board, step, outcome)
            else:
                _add(board, step, [outcome])
        return
    if decision.reason is not None:
        _skip(board, step, decided, Blocker(decision.reason, decision.obstacle))
        return
    if job.handover is not None and job.handover.elsewhere:
        _start_beside(board, step, job, decided, job.handover.elsewhere)
        return
    nodes, missing = find_nodes(board, job, decided)
    no_node = missing is not None and missing.reason is Reason.NO_TARGET
    blocker = find_blocker(board, job, new=True)
    if blocker is not None and (refusal := _may_not_queue(board, job, blocker, trigger, no_node=no_node)) is not None:
        _skip(board, step, decided, refusal)
    elif missing is not None and no_node and (blocker is None or blocker.reason is Reason.NO_TARGET):
        since = fire if trigger is Trigger.SCHEDULE else now
        until = waits_until(board, job, missing, trigger, now, since=since)
        if until > now:
            _add(board, step, [await_node(decided, missing, until)])
        else:
            _record(board, step, give_up(decided, job, missing, now))
    elif blocker is not None:
        _add(board, step, [blocker.record(decided, State.QUEUED)])
    elif missing is not None:
        _skip(board, step, decided, missing)
    else:
        launch(board, step, job, decided, nodes)
        if now - fire > job.grace and trigger is Trigger.SCHEDULE:
            state = board.observer.started_late(board.state(job.name), job, fire, group)
            step.set_state(board.states, job.name, state)


def _start_beside(board: Board, step: Step, job: Job, decided: Execution, elsewhere: Collection[str]) -> None:
    """Start a fire that another scheduler runs on some nodes. It can't wait: a queued run goes to all of them."""
    nodes, missing = find_nodes(board, job, decided)
    if missing is not None:
        _record(board, step, give_up(decided, job, missing, decided.decided))
    elif left := [node for node in nodes if node not in elsewhere]:
        launch(board, step, job, decided, left)
    else:
        _skip(board, step, decided, _in_shadow(board, job, decided, None))


def _in_shadow(board: Board, job: Job, decided: Execution, reason: Reason | None) -> Blocker:
    """Return what is recorded instead of a run that another scheduler starts. `reason` would keep it from running."""
    if reason is not None:
        return Blocker(Reason.SHADOW, Obstacle(otherwise=reason))
    if job.external:
        return Blocker(Reason.SHADOW)
    nodes, missing = find_nodes(board, job, decided)
    if missing is not None and missing.away and (fit := board.candidates.of(job)).alive:
        nodes, missing = fit.alive[: fit.limit], None  # a run would wait for their sessions with a new leader
    return Blocker(
        Reason.SHADOW, Obstacle(nodes=tuple(nodes)) if missing is None else Obstacle(otherwise=missing.reason)
    )


def find_blocker(board: Board, job: Job, *, new: bool) -> Blocker | None:
    """Return what keeps a run of the job from starting now, apart from missing nodes. The run is either the oldest in
    the queue, or `new`, and then must not overtake queued ones."""
    queue = board.queue
    if new and (waiting := queue.by_job.get(job.name)):
        first = board.placeholder(job.name, waiting[0])
        # A newer release may have queued it for a reason that this one doesn't know.
        reason = _REASONS.get(first.reason, Reason.GROUP_FULL)
        return Blocker(reason, Obstacle(ahead=waiting[0]))
    if job.concurrency is not Concurrency.ALLOW and (groups := board.in_flight.get(job.name)):
        return Blocker(Reason.OVERLAP, Obstacle(in_flight=min(groups)))
    if job.concurrency_groups:
        names = job.concurrency_groups
        if queue.free(names) is None or (new and board.wanted(names)):
            return Blocker(Reason.GROUP_FULL, Obstacle(full_groups=names))
    return None


def _may_not_queue(board: Board, job: Job, blocker: Blocker, trigger: Trigger, *, no_node: bool) -> Blocker | None:
    """Return why the job's concurrency policy doesn't let a blocked run wait in the queue, or None if it may. With
    `no_node`, the catch-up policy decides which fires wait."""
    waiting = board.queue.by_job.get(job.name, ())
    queued = len(waiting)
    awaits_node = no_node and trigger is Trigger.SCHEDULE and blocker.reason is Reason.NO_TARGET
    if awaits_node and job.catchup.policy is CatchupPolicy.LATEST:
        return None  # it replaces the fire that waits
    overlap = Blocker(Reason.OVERLAP, blocker.detail)
    for_node = no_node or blocker.reason is Reason.NO_TARGET  # when the node comes back, it may have to catch up
    most = max(job.queue_limit, MAX_AWAITING) if for_node else job.queue_limit
    if job.concurrency is Concurrency.ALLOW and queued >= most:
        # Fires that pile up must not keep out what somebody asked for, nor the other way round.
        fires = sum(board.placeholder(job.name, group).trigger in OF_FIRES for group in waiting)
        if trigger in OF_FIRES:
            queued = fires
        else:
            queued, most = queued - fires, max(most, MAX_TRIGGERED)
    match job.concurrency:
        case Concurrency.FORBID if not queued and trigger is Trigger.SCHEDULE and _only_backfills(board, job):
            return None  # making up for the past must not cost today's run
        case Concurrency.FORBID if queued or blocker.reason is Reason.OVERLAP:
            return overlap
        case Concurrency.QUEUE_ONE if queued:
            return overlap
        case Concurrency.QUEUE_NEWEST if queued and trigger in OF_FIRES:
            return overlap
        case Concurrency.QUEUE_NEWEST | Concurrency.CANCEL_OTHER | Concurrency.REPLACE:
            return None
        case _ if queued >= most and not awaits_node:
            return Blocker(Reason.QUEUE_FULL, f"{queued} of {most} runs wait")
        case _:
            return None


def _only_backfills(board: Board, job: Job) -> bool:
    """Whether the job has runs in flight, and a backfill has started all of them."""
    runs = [board.runs[job.name, group] for group in board.in_flight.get(job.name, ())]
    return {one.trigger for run in runs for one in run.executions.values()} == {Trigger.BACKFILL}


def launch(board: Board, step: Step, job: Job, decided: Execution, nodes: list[str]) -> None:
    """Start an execution on each of these nodes."""
    place = board.queue.free(job.concurrency_groups) or ""
    executions = [
        msgspec.structs.replace(
            decided,
            attempt=1,
            node=node,
            state=State.DISPATCHED,
            reason="",
            not_before=board.now if decided.waits else 0,
            waited_for=decided.reason,
            error="",
            obstacle=None,
            epoch=board.epoch,
            spool=board.spools.get(node, ""),
            concurrency_group=place,
        )
        for node in nodes
    ]
    _add(board, step, executions)
    step.decided.append(executions[0])
    for execution in executions:
        order(board, step, job, execution)


def _skip(board: Board, step: Step, decided: Execution, why: Blocker) -> None:
    state = State.MISSED if why.reason in _TOO_LATE else State.SKIPPED
    _record(board, step, why.record(decided, state, finished=decided.decided))


def _record(board: Board, step: Step, result: Execution) -> None:
    """Record a run that doesn't take place."""
    result = msgspec.structs.replace(result, env={})
    _add(board, step, [result])
    step.decided.append(result)
    step.results.append((result, None))
    if result.left_out:
        count_missed(board, step, result)
    elif result.trigger not in BY_HAND and (job := board.current(result.job)) is not None:
        before = board.state(job.name)
        state = board.observer.skipped(before, job, result)
        if state is not before:
            step.set_state(board.states, job.name, state)


def _add(board: Board, step: Step, executions: list[Execution]) -> None:
    run = Run(executions)
    board.add_run(run)
    step.put_run(run)


def order(board: Board, step: Step, job: Job, execution: Execution) -> None:
    """Add the order for an execution to the step. The leader sends it after the commit."""
    env = automatic(job, execution, board.states.get(job.name), board.epoch)
    env.update(board.env)
    order = Order(
        execution.job,
        execution.group,
        execution.attempt,
        execution.node,
        job.executor,
        job.executor_config,
        env,
        execution.env,
        job.processors != {},
    )
    step.orders.append(Dispatch(order, execution.spool))
