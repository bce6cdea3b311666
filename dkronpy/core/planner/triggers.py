"""What people ask of the leader: triggers, and counting imported runs."""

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

# ---- Carries out triggers when they are due, or cancels them.
#
# A trigger for now runs as soon as the leader sees it. A trigger for a later time waits on the board, and then has to
# meet the same conditions as the job's fires: pause, exclusions, whether the job is enabled, and how late it may be.


def start_triggers(board: Board, step: Step, now: int) -> None:
    """Carry out the triggers that are due, while the step has room."""
    while board.later_triggers and board.later_triggers[0][0] <= now:
        _, name, group = heapq.heappop(board.later_triggers)
        board.new_triggers.append((name, group))
    postponed: deque[tuple[str, int]] = deque()
    while board.new_triggers and step.room(2):
        name, group = board.new_triggers.popleft()
        record = board.triggers.get((name, group))
        if record is None:
            continue  # it was cancelled
        if board.awaits_edit(name, record.at):
            postponed.append((name, group))
        elif record.planned and record.at > now and name in board.jobs:
            heapq.heappush(board.later_triggers, (record.at, name, group))
        else:
            _decide(board, step, name, group, record, now)
    board.new_triggers.extendleft(reversed(postponed))


def cancel_trigger(board: Board, step: Step, key: Key, now: int) -> bool:
    """Cancel the trigger that this key names, as requested, if it has not been carried out. Return false if its job
    isn't known yet: then try again later."""
    name, group, attempt, node = key
    record = board.triggers.get((name, group))
    if record is None or attempt or node:
        return True
    if name not in board.jobs and board.awaits_edit(name, record.at):
        return False
    _decide(board, step, name, group, record, now, Reason.CANCELLED, board.kills[key])
    return True


def _decide(
    board: Board,
    step: Step,
    name: str,
    group: int,
    record: TriggerRecord,
    now: int,
    reason: Reason | None = None,
    cancelled_by: str = "",
) -> None:
    del board.triggers[name, group]
    if (name, group) in step.triggers:  # added by this step, so the store will never have it
        board.own_triggers.discard((name, group))
    step.triggers[name, group] = None
    job = board.jobs.get(name)
    if job is None or record.since < job.created:
        return  # the job was deleted with its history
    decision = Decision(
        job,
        record.at,
        record.kind,
        reason or _may_not_run(board, job, record, now),
        group=group,
        env=record.env,
        origin=record.origin,
        cancelled_by=cancelled_by,
    )
    start(board, step, decision, now)


def _may_not_run(board: Board, job: Job, record: TriggerRecord, now: int) -> Reason | None:
    """Return why a trigger may not run, or None if it may. A request to run a job now is carried out, unless it comes
    from a backup that is being tried out. Runs that a parent starts, or that were requested for a later time, follow
    the rules for fires."""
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


# ---- Counts runs that were imported from another system in the figures of their jobs, each of them once.
#
# An import sends a job's runs in the order in which they ended, and the job's state remembers the last one. So an
# import can be repeated, or continued when the other system has run the job again.

AT_ONCE: Final = 500
"""The most runs in one request. A job's state has room for several requests."""
_MAX_SIZE: Final = 200_000
"""The most bytes of a request. Every store accepts 350 kB."""


def requests(executions: Iterable[Execution]) -> Iterator[ImportedRuns]:
    """Yield the requests that count these executions of one job, in the order in which to store them. An execution
    whose output came in parts appears several times, and counts once."""
    part: list[Execution] = []
    size = 0
    for execution in sorted({execution.key: execution for execution in executions}.values(), key=_place):
        run = _counted_part(execution)
        length = len(msgspec.json.encode(run))
        if part and (len(part) == AT_ONCE or size + length > _MAX_SIZE):
            yield ImportedRuns(tuple(part))
            part = []
            size = 0
        part.append(run)
        size += length
    if part:
        yield ImportedRuns(tuple(part))


def _counted_part(execution: Execution) -> Execution:
    """Return the execution with only what figures are made from."""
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
    """Carry out the requests whose turn has come."""
    for name in list(board.countable()):
        if not step.room(2):
            return
        runs = board.imported.pop(name).executions
        step.done.add(("imported", name))
        if name in board.jobs:
            step.set_state(board.states, name, _with(board.state(name), runs, board.folded_of(name)))


def _with(state: JobState, runs: Sequence[Execution], folded: Folded) -> JobState:
    """Return the job's state with those runs that it does not include yet."""
    new = [run for run in runs if _place(run) > state.imported]
    for run in new:
        state = counted(state, run, folded)
    if not new:
        return state
    newest = max(new, key=lambda run: run.group)
    if newest.group > state.status_group:
        status = JobStatus.SUCCESS if newest.success else JobStatus.FAILED
        state = msgspec.structs.replace(state, status=status, status_group=newest.group)
    return msgspec.structs.replace(state, imported=_place(new[-1]))


def _place(run: Execution) -> tuple[int, str]:
    """Return the run's place in the order of an import: when it ended, and its id."""
    return run.finished or run.started or run.group, run.reported or run.id
