"""Handles two kinds of stored requests to the leader: triggers, which run a job, and imports of past runs.

All changes go into a step, which is one commit of limited size."""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.job import CatchupPolicy, Job, JobState, JobStatus
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.records import ImportedRuns, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, Reason, Trigger
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import Folded, counted
from dkronpy.core.planner.starting import start
from dkronpy.core.planner.step import Decision, Step
from dkronpy.core.planner.timing.fires import ON_TIME
from dkronpy.core.values.units import TimeNs

# ---- Carries out triggers when they are due, or cancels them.
#
# A trigger for now runs as soon as the leader sees it. A trigger for a later time waits, and then has to meet the same
# conditions as a scheduled run: pause, calendars, whether the job is enabled, and how late it may be.


def start_triggers(board: Board, step: Step, now: TimeNs) -> None:
    """Carry out the triggers that are due, while the step has room."""
    while board.later_triggers and board.later_triggers[0][0] <= now:
        _, name, group = heapq.heappop(board.later_triggers)
        board.new_triggers.append((name, group))
    postponed: deque[tuple[str, int]] = deque()
    while board.new_triggers and step.room(2):
        name, group = board.new_triggers.popleft()
        record = board.triggers.get((name, group))
        if record is None:
            continue  # The trigger was cancelled.
        if board.awaits_edit(name, record.at):
            postponed.append((name, group))
        elif record.planned and record.at > now and name in board.jobs:
            heapq.heappush(board.later_triggers, (record.at, name, group))
        else:
            _consume_trigger(board, step, name, group, record, now)
    board.new_triggers.extendleft(reversed(postponed))


def cancel_trigger(board: Board, step: Step, key: Key, now: TimeNs) -> bool:
    """Cancel the trigger with this key, unless it has been carried out. Return False if the leader doesn't know its job
    yet, in which case the caller must try again later."""
    name, group, attempt, node = key
    record = board.triggers.get((name, group))
    if record is None or attempt or node:
        return True
    if name not in board.jobs and board.awaits_edit(name, record.at):
        return False
    _consume_trigger(board, step, name, group, record, now, Reason.CANCELLED, board.kills[key])
    return True


def _consume_trigger(
    board: Board,
    step: Step,
    name: str,
    group: int,
    record: TriggerRecord,
    now: TimeNs,
    reason: Reason | None = None,
    cancelled_by: str = "",
) -> None:
    del board.triggers[name, group]
    if (name, group) in step.triggers:  # This step added the trigger, so the store will never echo it.
        board.own_triggers.discard((name, group))
    step.triggers[name, group] = None
    job = board.jobs.get(name)
    if job is None or record.since < job.created:
        return  # The job was deleted with its history.
    decision = Decision(
        job,
        record.at,
        record.kind,
        reason or _skip_reason(board, job, record, now),
        group=group,
        env=record.env,
        origin=record.origin,
        cancelled_by=cancelled_by,
    )
    start(board, step, decision, now)


def _skip_reason(board: Board, job: Job, record: TriggerRecord, now: TimeNs) -> Reason | None:
    """Return why a trigger may not run, or None if it may. A request to run now always may, unless it comes from a
    backup that was restored with `--paused`. Triggers by parents or for a later time follow the rules of schedules."""
    if board.from_backup(record.at):
        return Reason.PAUSED
    if record.kind is not Trigger.PARENT and not record.planned:
        return None
    if board.pause is not None and board.pause.covers(record.at):
        return Reason.PAUSED
    if board.exclusions.at(job, record.at) is not None:
        return Reason.EXCLUDED
    begun = job.starts_at is None or record.at >= job.starts_at
    expired = job.expires_at is not None and record.at > job.expires_at
    if not begun or expired or job.disabled:
        return Reason.DISABLED
    late = now - record.at
    if not record.planned or late < ON_TIME:
        return None
    if late > job.catchup.window:
        return Reason.OUTSIDE_WINDOW
    return Reason.NOT_WANTED if job.catchup.policy is CatchupPolicy.NONE else None


# ---- Counts runs that were imported from another system in the statistics of their jobs, each of them once.
#
# An import sends a job's runs in the order in which they ended, and the job's state remembers the last one. So an
# import can be repeated, or continued when the other system has run the job again.

AT_ONCE: Final = 500
"""A job's statistics can hold the durations of several such requests."""
_MAX_IMPORT_BYTES: Final = 200_000
"""Every store accepts records of 350 kB."""


def requests(executions: Iterable[Execution]) -> Iterator[ImportedRuns]:
    """Yield the requests that count these executions of one job, in the order in which to store them. An execution
    whose output came in parts appears several times, and counts once."""
    batch: list[Execution] = []
    size = 0
    for execution in sorted({execution.key: execution for execution in executions}.values(), key=_import_position):
        run = _strip_for_statistics(execution)
        length = len(msgspec.json.encode(run))
        if batch and (len(batch) == AT_ONCE or size + length > _MAX_IMPORT_BYTES):
            yield ImportedRuns(tuple(batch))
            batch = []
            size = 0
        batch.append(run)
        size += length
    if batch:
        yield ImportedRuns(tuple(batch))


def _strip_for_statistics(execution: Execution) -> Execution:
    """Return the execution with only the fields that the statistics need."""
    return Execution(
        job=execution.job,
        group=execution.group,
        attempt=execution.attempt,
        node=execution.node,
        state=execution.state,
        fire=execution.fire,
        started=execution.started,
        finished=execution.finished,
        exit_code=execution.exit_code,
        output_size=execution.output_size,
        reported=execution.reported,
    )


def count_imported(board: Board, step: Step) -> None:
    """Add the waiting imported runs to their jobs' statistics, while the step has room."""
    for name in list(board.countable()):
        if not step.room(2):
            return
        runs = board.imported.pop(name).executions
        step.done.add(("imported", name))
        if name in board.jobs:
            step.set_state(board.states, name, _count_new_runs(board.state(name), runs, board.folded_of(name)))


def _count_new_runs(state: JobState, runs: Sequence[Execution], digested: Folded) -> JobState:
    """Return the job's state with the runs counted that come after the last imported one."""
    new = [run for run in runs if _import_position(run) > state.imported]
    for run in new:
        state = counted(state, run, digested)
    if not new:
        return state
    newest = max(new, key=lambda run: run.group)
    if newest.group > state.status_group:
        status = JobStatus.SUCCESS if newest.success else JobStatus.FAILED
        state = msgspec.structs.replace(state, status=status, status_group=newest.group)
    return msgspec.structs.replace(state, imported=_import_position(new[-1]))


def _import_position(run: Execution) -> tuple[TimeNs, str]:
    """Return the sort key of an imported run: its end time and its id."""
    return run.finished or run.started or run.group, run.reported or run.id
