"""Starts queued runs in priority order, and drops the runs that can no longer start.

A queued run consists of a placeholder: an execution with attempt 0 and no node, whose reason says what it waits for. A
fire is a run that the schedule started. All changes go into a step, which is one commit of limited size."""

from __future__ import annotations

import heapq
from collections.abc import Sequence

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.runs.execution import BY_HAND, Execution, Obstacle, Reason, State, Trigger
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.external_runs import no_report
from dkronpy.core.planner.missing_nodes import MAX_AWAITING, Blocker, await_node, find_nodes, give_up, waits_until
from dkronpy.core.planner.results import count_missed, replace
from dkronpy.core.planner.starting import find_blocker, launch
from dkronpy.core.planner.step import Step
from dkronpy.core.planner.timing.fires import ON_TIME
from dkronpy.core.values.units import TimeNs

ENDS_OTHERS = {Concurrency.CANCEL_OTHER: False, Concurrency.REPLACE: True}
"""The policies by which a new run kills the runs in flight. True means without a grace period."""
NEWEST_ONLY = {*ENDS_OTHERS, Concurrency.QUEUE_NEWEST}
"""Policies by which a new run replaces a queued one."""


def start_queued(board: Board, step: Step, now: TimeNs) -> None:
    """Start the queued runs that can start, in priority order, while the step has room."""
    queue = board.queue
    _end_expired(board, step, now)
    if not queue.by_job or not queue.changed or board.paused:
        return
    heap: list[tuple[tuple[int, int, int, str], Job]] = []
    for name in queue.candidates(board.jobs):
        job = _drop_obsolete(board, step, name, now)
        if job is not None and name not in board.backlogs:
            heap.append((queue.rank(job, now), job))
    heapq.heapify(heap)
    while heap:
        if not step.room(2):
            return
        _, job = heapq.heappop(heap)
        if _start_oldest(board, step, job, now) and job.name in queue.by_job:
            heapq.heappush(heap, (queue.rank(job, now), job))
    # If the step is full, some runs may not have been tried, so the next plan must look again.
    queue.changed = not step.room(2)


def _drop_obsolete(board: Board, step: Step, name: str, now: TimeNs) -> Job | None:
    """Drop the job's queued runs that a newer one replaces, or all if it was deleted. Return the job if runs remain."""
    queue = board.queue
    while (groups := queue.by_job.get(name)) and step.room(2):
        placeholder = board.runs.placeholder(name, groups[0])
        job = board.job_of(placeholder)
        if job is None:
            drop(board, step, placeholder, Blocker(Reason.DELETED), now)
        elif job.external != (placeholder.reason == Reason.NO_REPORT):
            drop(board, step, placeholder, Blocker(Reason.CANCELLED, "the job's executor has changed"), now)
        elif job.external:
            queue.has_no_node(job)  # The job waits for its host's reports, not for a node.
            return None
        elif job.concurrency in NEWEST_ONLY and len(groups) > 1:
            *older, newest = sorted(groups, key=lambda group: board.runs.placeholder(name, group).decided)
            placeholder = board.runs.placeholder(name, older[0])
            drop(board, step, placeholder, Blocker(Reason.SUPERSEDED, Obstacle(newer=newest)), now)
        elif (result := _expire_surplus_fire(board, job, groups, now)) is not None:
            _finish_queued_run(board, step, result)
        else:
            return job
    return None


def _expire_surplus_fire(board: Board, job: Job, groups: Sequence[int], now: TimeNs) -> Execution | None:
    """Return the final record of the oldest fire that waits for a node, if it may not wait any longer, either because
    the job only catches up its newest fire or because too many wait."""
    latest_only = job.catchup.policy is CatchupPolicy.LATEST
    if len(groups) <= (1 if latest_only else MAX_AWAITING):
        return None
    waiting = [board.runs.placeholder(job.name, group) for group in groups]
    fires = [fire for fire in waiting if fire.reason == Reason.NO_TARGET and fire.trigger is Trigger.SCHEDULE]
    if latest_only and len(fires) > 1:
        return Blocker(Reason.SUPERSEDED, Obstacle(newer=fires[1].group)).record(fires[0], State.MISSED, finished=now)
    _, missing = find_nodes(board, job)
    if missing is None or missing.reason is not Reason.NO_TARGET or len(fires) <= MAX_AWAITING:
        return None
    return give_up(fires[0], job, missing, now)


def _start_oldest(board: Board, step: Step, job: Job, now: TimeNs) -> bool:
    """Start the job's oldest queued run if possible. Return whether it has left the queue."""
    placeholder = board.runs.placeholder(job.name, board.queue.by_job[job.name][0])
    if find_blocker(board, job, new=False) is not None:
        if job.concurrency in ENDS_OTHERS:
            _kill_in_flight(board, job.name, force=ENDS_OTHERS[job.concurrency])
        return False
    nodes, missing = find_nodes(board, job, placeholder)
    if missing is None:
        board.runs.dequeue(placeholder)
        board.queue.note_turn(job.name)
        launch(board, step, job, placeholder, nodes)
        return True
    if missing.reason is not Reason.NO_TARGET:
        drop(board, step, placeholder, missing, now)
        return True
    if not placeholder.not_before:  # Until now, the run has waited for something other than a node.
        until = waits_until(board, job, missing, placeholder.trigger, now, since=now)
        if until <= now:
            _finish_queued_run(board, step, give_up(placeholder, job, missing, now))
            return True
        replace(board, step, await_node(placeholder, missing, until))
        board.queue.set_deadline(job.name, placeholder.group, until)
    board.queue.has_no_node(job)
    return False


def _kill_in_flight(board: Board, job: str, *, force: bool) -> None:
    for execution in board.runs.executions_in_flight(job):
        if not execution.state.final:
            board.kill(execution.key, "")
            if force:
                board.forced.add(execution.key)


def _end_expired(board: Board, step: Step, now: TimeNs) -> None:
    """End the runs whose deadline for finding a node, or for a report, has passed."""
    deadlines = board.queue.deadlines
    while deadlines and step.room(2):
        deadline, name, group = deadlines[0]
        run = board.runs.get((name, group))
        placeholder = None if run is None else run.placeholder
        # The heap keeps the entries of runs that have started or have a new deadline. They are just dropped.
        if placeholder is not None and placeholder.not_before == deadline:
            if deadline > now:
                return
            _expire(board, step, placeholder, now)
        heapq.heappop(deadlines)


def _expire(board: Board, step: Step, placeholder: Execution, now: TimeNs) -> None:
    job = board.job_of(placeholder)
    if job is None:
        drop(board, step, placeholder, Blocker(Reason.DELETED), now)
        return
    if placeholder.reason == Reason.NO_REPORT:
        _finish_queued_run(board, step, no_report(placeholder, now))
        return
    _, missing = find_nodes(board, job)
    if missing is not None and missing.reason is Reason.NO_TARGET:
        _finish_queued_run(board, step, give_up(placeholder, job, missing, now))
    elif _expired_without_leader(board, job, placeholder.not_before, now):
        _finish_queued_run(board, step, Blocker(Reason.OUTSIDE_WINDOW).record(placeholder, State.MISSED, finished=now))
    else:  # A node has appeared, so the run only waits for other runs to end.
        replace(board, step, Blocker(Reason.OVERLAP).record(placeholder, State.QUEUED))
        board.queue.changed = True


def _expired_without_leader(board: Board, job: Job, deadline: TimeNs, now: TimeNs) -> bool:
    """Return whether a run's deadline passed while there was no leader, and nothing else has kept the run waiting."""
    paused = board.pause is not None and board.pause.covers(deadline)
    return now - deadline > ON_TIME and not paused and find_blocker(board, job, new=False) is None


def drop(board: Board, step: Step, placeholder: Execution, blocker: Blocker, now: TimeNs) -> None:
    _finish_queued_run(board, step, blocker.record(placeholder, State.SKIPPED, finished=now))


def _finish_queued_run(board: Board, step: Step, result: Execution) -> None:
    """Replace the placeholder of a queued run by its final record."""
    board.queue.remove(result.job, result.group)
    replace(board, step, result)
    step.decided.append(result)
    step.results.append((result, None))
    if result.left_out:
        count_missed(board, step, result)
    elif result.reason == Reason.SUPERSEDED and result.trigger not in BY_HAND and (job := board.job_of(result)):
        step.set_state(board.states, job.name, board.observer.superseded(board.state(job.name), job, result))
