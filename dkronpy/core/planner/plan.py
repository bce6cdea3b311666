"""The planner's entry point, which computes the leader's next step from the scheduler state and the time.

A step is a set of decisions that is committed at once and only then acted on. Stores limit the size of a commit, so
every phase stops when the step has no room. A fire is a time at which a job is due, and the cursor records up to which
fire the leader has decided."""

from __future__ import annotations

import heapq

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.order import Key, Kill
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.planner.adoption import adopt_edits, forget_deleted
from dkronpy.core.planner.backfills import start_backfills
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import uncounted
from dkronpy.core.planner.dependents import leave_store, start_dependents
from dkronpy.core.planner.external_runs import apply_reports, check_runs
from dkronpy.core.planner.inputs import take_inputs
from dkronpy.core.planner.missing_nodes import Blocker, order_expired
from dkronpy.core.planner.queued import drop, start_queued
from dkronpy.core.planner.reassign import pass_on
from dkronpy.core.planner.results import apply_results, end_execution, remove_stored, replace, withdraw_if_refused
from dkronpy.core.planner.starting import order, start
from dkronpy.core.planner.step import MAX_SIZE, Decision, Step
from dkronpy.core.planner.timing.exclusions import among, early_fires, pack
from dkronpy.core.planner.triggers import cancel_trigger, count_imported, start_triggers
from dkronpy.core.schedule import env_at
from dkronpy.core.values.units import TimeNs

SMALL_RUN = MAX_SIZE // 4
"""After a full step, the next one only handles runs up to this size, so that a run on many nodes can't starve
others."""
SPARE = 4
"""Changes that only due fires may use. Other decisions sometimes change more records than the room they ask for."""


def plan(board: Board, now: TimeNs, most: int) -> Step | None:
    """Plan the next step and apply it to the scheduler state. Return None if there is nothing to do.

    The phases share the step's room of `max_changes` records, and what doesn't fit waits for the next step. So their
    order is both a priority and a data dependency. The comments say where it matters."""
    board.now = now = max(board.now, now)
    head = board.timeline.head()
    due = head is not None and head[0] <= now
    # Neither a flood of results nor a backlog may delay due fires.
    step = Step(most // 2, MAX_SIZE // 2) if due else Step(most - SPARE)
    if board.crowded:
        step.max_run = SMALL_RUN
    # Inputs come first, so that all phases see the same edits and nodes.
    take_inputs(board)
    board.begin_edits(now)
    board.update_candidates()
    # Runs end before others start: that frees their slots, and a run that is over must not count as an overlap.
    # Dependent jobs become triggers here, which can then start in the same step.
    apply_reports(board, step, now)
    apply_results(board, step, now)
    start_dependents(board, step, now)
    remove_stored(board, step)
    check_runs(board, step, now)
    forget_deleted(board, step, now)
    # Imported runs, backfills and due fires wait for edits to be adopted, so this order saves them a step.
    adopt_edits(board, step, now)
    count_imported(board, step)
    start_triggers(board, step, now)
    # Kills come before retries and the queue, so that a waiting run is cancelled instead of started and then killed.
    _apply_kills(board, step, now)
    _reset_counters(board, step)
    _start_retries(board, step, now)
    _resend_dispatches(board, step, now)
    # Queued runs get free slots before backfills and new fires do.
    start_queued(board, step, now)
    board.hold.plan(step, now)
    if not board.hold.active:
        start_backfills(board, step, now)
    # The observer (the alerts) runs late, so that it sees the final job states and takes no room from runs.
    board.observer.plan(step, now)
    board.node_limits.write(step)
    small_runs_only = board.crowded
    board.crowded = not small_runs_only and not step.room(4)
    # Due fires come last, so they can fill the step without starving the rest. Their share was kept free above.
    step.max_changes, step.max_size = most, MAX_SIZE
    _start_due_fires(board, step, now)
    board.hold.finish(step)  # This is last, because it must see every changed job state.
    if step.empty:
        # Large runs may have been left out, so an empty step doesn't yet mean that there is nothing to do.
        return plan(board, now, most) if small_runs_only else None
    step.seal()
    step.cursor = board.cursor = msgspec.structs.replace(step.cursor or board.cursor, commit=board.cursor.commit + 1)
    return step


def _start_due_fires(board: Board, step: Step, now: TimeNs) -> None:
    """Decide the fires that are due, in order of time and job, and move the cursor past them."""
    if board.adopting:
        return
    last: tuple[int, str] | None = None
    while (head := board.timeline.head()) is not None and head[0] <= now and step.room(2):
        fire, job, schedule = board.timeline.pop()
        last = fire, job.name
        if _ran_early(board, step, job.name, fire):
            continue
        reason, obstacle = board.exclusions.verdict(job, schedule, fire, now, board.pause)
        env = env_at(schedule, fire) if reason is None else {}
        start(board, step, Decision(job, fire, reason=reason, obstacle=obstacle, env=env), now)
    if last is not None:
        step.cursor = board.cursor = msgspec.structs.replace(board.cursor, time=last[0], job=last[1])


def _ran_early(board: Board, step: Step, name: str, fire: TimeNs) -> bool:
    """Return whether this fire ran before its time because the clock was ahead. Forget all such fires once the last one
    is due."""
    state = board.state(name)
    if state.early is None:
        return False
    early = early_fires(state)
    if name not in board.backlogs and (not early or fire >= early[-1]):
        step.set_state(board.states, name, msgspec.structs.replace(state, early=None))
    return among(early, fire)


def _apply_kills(board: Board, step: Step, now: TimeNs) -> None:
    """End executions, drop queued runs and cancel triggers, as requested."""
    postponed: list[Key] = []
    while board.new_kills and step.room(4):
        key = board.new_kills.popleft()
        execution = board.runs.execution(key)
        if execution is None and not cancel_trigger(board, step, key, now):
            postponed.append(key)
        elif execution is None or execution.state.final:
            board.kills.pop(key, None)
            step.done.add(("kills", key))
        elif execution.waits:
            cancelled = msgspec.structs.replace(execution, ended_by=board.kills.pop(key))
            drop(board, step, cancelled, Blocker(Reason.CANCELLED), now)
            step.done.add(("kills", key))
        elif execution.state is State.QUEUED:
            error = "ended while it waited for its next attempt"
            result = msgspec.structs.replace(execution, state=State.KILLED, finished=now, error=error)
            end_execution(board, step, result, now)
        else:
            step.kills.append(Kill(key, key in board.forced))
    board.new_kills.extend(postponed)


def _reset_counters(board: Board, step: Step) -> None:
    """Reset the counters of jobs whose history was deleted on request."""
    cleared = board.inbox.cleared
    while cleared and step.room(2):
        name, until = cleared.popleft()
        step.done.add(("clears", name))
        if name in board.states:
            step.set_state(board.states, name, uncounted(board.states[name], until))


def _start_retries(board: Board, step: Step, now: TimeNs) -> None:
    retries = board.runs.retries
    while retries and retries[0][0] <= now and step.room(4, board.runs.of_execution(retries[0][1])):
        _, key = heapq.heappop(retries)
        execution = board.runs.execution(key)
        if execution is None or execution.state is not State.QUEUED:
            continue
        job = board.job_of(execution)
        if job is None:
            result = msgspec.structs.replace(execution, state=State.KILLED, finished=now, error="the job was deleted")
            end_execution(board, step, result, now)
            continue
        if _end_if_undispatchable(board, step, job, execution, now):
            continue
        spool = board.spools.get(execution.node, "")
        sent = msgspec.structs.replace(execution, state=State.DISPATCHED, epoch=board.epoch, spool=spool)
        replace(board, step, sent)
        order(board, step, job, sent)


def _resend_dispatches(board: Board, step: Step, now: TimeNs) -> None:
    """Send the dispatches that their nodes don't have, unless it is too late."""
    resend = board.inbox.resend
    # A node's refusal may still wait in the inbox. It will reassign the execution, so sending the dispatch again would
    # start it on two nodes.
    reported = {report.key for report in board.inbox.ended} if resend else ()
    while resend and step.room(4, board.runs.of_execution(next(iter(resend)))):
        key = next(iter(resend))
        del resend[key]
        execution = board.runs.execution(key)
        if execution is None or execution.state is not State.DISPATCHED or key in reported:
            continue
        spool = board.spools.get(execution.node)
        if spool is None or execution.spool not in ("", spool):
            continue  # The node has disconnected. It will list its executions when it reconnects.
        job = board.job_of(execution)
        if job is None:
            _withdraw_for_deleted_job(board, step, execution, now)
            continue
        if _end_if_undispatchable(board, step, job, execution, now):
            continue
        if withdraw_if_refused(board, step, job, execution, now):
            continue
        fault = board.start_failures.without_runner.get(execution.node)
        if fault and pass_on(board, step, execution, fault):
            continue
        if not execution.spool:
            execution = msgspec.structs.replace(execution, spool=spool)
            replace(board, step, execution)
        order(board, step, job, execution)


def _withdraw_for_deleted_job(board: Board, step: Step, execution: Execution, now: TimeNs) -> None:
    """Skip an execution that its node never got, and whose job is gone.

    A fire that a wrong clock has dispatched early is forgotten instead. Its record would outlive the job's
    history, and a new job of this name must be able to run the fire when it is due."""
    run, state = board.runs[execution.job, execution.group], board.state(execution.job)
    early = early_fires(state)
    is_sole_execution = execution.trigger is Trigger.SCHEDULE and execution.attempt == len(run.executions) == 1
    if state.early is not None and is_sole_execution and execution.fire > now and among(early, execution.fire):
        others = msgspec.structs.replace(state.early, fires=pack(fire for fire in early if fire != execution.fire))
        step.set_state(board.states, execution.job, msgspec.structs.replace(state, early=others))
        board.runs.end_run(run)
        leave_store(board, step, run)
    else:
        end_execution(board, step, Blocker(Reason.DELETED).record(execution, State.SKIPPED, finished=now), now)


def _end_if_undispatchable(board: Board, step: Step, job: Job, execution: Execution, now: TimeNs) -> bool:
    """End the execution if it may no longer be dispatched, and return whether it was ended."""
    if board.from_backup(execution.fire):
        reason, state = Reason.PAUSED, State.SKIPPED
    elif order_expired(board, job, execution, now):
        reason, state = Reason.OUTSIDE_WINDOW, State.MISSED
    else:
        return False
    end_execution(board, step, Blocker(reason).record(execution, state, finished=now), now)
    return True
