"""Puts single questions to `plan`, each on a board of its own."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.nodes.member import EXECUTORS, Member
from dkronpy.core.model.nodes.order import Ended
from dkronpy.core.model.records import Cursor, Pause, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, State, Trigger
from dkronpy.core.planner.board import Board, Snapshot
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Step
from dkronpy.core.planner.timing.exclusions import Exclusions

NODE: Final = "node"
"""The one node of every scene. It has every executor, and the jobs have no tags."""
_MOST: Final = 200
"""The most records in a step."""
_ONE_RUN: Final = 12
"""Room for a decision or two, so that a fire that is long overdue doesn't bring all later ones with it."""
_RNG: Final = random.Random(0)


@dataclass(frozen=True, slots=True)
class Scene:
    """What a leader knew at `now` (ns). `runs` has one execution for each run that was queued or in flight, and
    `others` the definitions of the other jobs in the queue."""

    job: Job
    now: int
    runs: Sequence[Execution] = ()
    others: Sequence[Job] = ()
    limits: Mapping[str, int] = field(default_factory=dict[str, int])
    pause: Pause | None = None
    exclusions: Exclusions = field(default_factory=Exclusions)

    def decide(self, recorded: Execution) -> Execution | None:
        """Decide the fire or trigger of a record. Return its first record; None if the job has no such fire."""
        name, scheduled = self.job.name, recorded.trigger is Trigger.SCHEDULE
        board = self._board(recorded.fire if scheduled else None)
        board.queue.changed = False  # the record says when queued runs start
        if not scheduled:
            asked = 0 if recorded.origin is None else recorded.origin.asked
            board.add_trigger(name, recorded.group, TriggerRecord(recorded.fire, recorded.trigger, asked=asked))
        step = plan(board, max(self.now, recorded.fire) if scheduled else self.now, _ONE_RUN)
        if step is None:
            return None
        known = {(run.job, run.group) for run in self.runs}
        added = (run.executions[0] for key, run in step.runs.items() if run is not None and key not in known)
        return next((run for run in added if run.fire == recorded.fire), None)

    def serve_queue(self, group: int) -> Execution:
        """Start and drop queued runs. Return the first record of the job's run with this group."""
        board = self._board(None)
        for other in self.others:  # whose turn it was among equals is not recorded
            board.queue.note_turn(other.name)
        plan(board, self.now, _MOST)
        return next(iter(board.runs[self.job.name, group].executions.values()))

    def retry(self, failed: Execution) -> Execution | None:
        """End an execution as recorded. Return the attempt that follows it."""
        board = self._board(None)
        _end(board, [failed], self.now)
        executions = board.runs[failed.job, failed.group].executions.values()
        return next((execution for execution in executions if execution.attempt > failed.attempt), None)

    def follow(self, runs: Iterable[Sequence[Execution]]) -> Iterator[Execution]:
        """End these runs of the job's parents one after the other. Yield the job's runs that they start."""
        board = self._board(None)
        for executions in runs:
            parent = Job(executions[0].job)
            board.adopt(parent)
            for step in _end(board, executions, max(execution.finished or 0 for execution in executions)):
                yield from (run for run in step.decided if run.job == self.job.name)
            for job, group in list(board.runs):
                board.end_run(board.runs[job, group])
                if group in board.queue.by_job.get(job, ()):
                    board.queue.remove(job, group)
                board.remove_run(job, group)

    def _board(self, fire: int | None) -> Board:
        """Return a board on which no fire is due, or the job's fires from this time (ns) on."""
        jobs = {job.name: replace(job, since=0, created=0, tags={}) for job in (self.job, *self.others)}
        start = self.now if fire is None else fire
        snapshot = Snapshot(jobs, {}, self.runs, {}, {}, {}, Cursor(start), self.pause, self.limits)
        board = Board(snapshot, epoch=1, rng=_RNG, now=start)
        for name in jobs:
            if fire is None or name != self.job.name:
                board.timeline.remove(name)
        board.exclusions = self.exclusions
        board.members = [Member(NODE, "", 0, {EXECUTORS: ",".join(job.executor for job in jobs.values())})]
        board.spools = {NODE: NODE}
        board.update_candidates()
        return board


def _end(board: Board, executions: Sequence[Execution], now: int) -> list[Step]:
    """Put a run on the board, and let its last execution end as recorded. Return the steps that follow."""
    *earlier, last = sorted(executions, key=lambda execution: (execution.attempt, execution.finished or 0))
    board.add_run(Run([*earlier, replace(last, state=State.RUNNING, spool=NODE)]))
    board.inbox.ended.append(Ended(last.key, last.state, last.started, last.finished or now, last.exit_code))
    step = plan(board, now, _MOST)
    return [] if step is None else [step]


def fires_of(definitions: Sequence[Job], start: int, end: int) -> Iterator[int]:
    """Yield the fires in [start, end] of a job with these definitions, oldest first."""
    name = definitions[0].name
    adopted = [job for job in definitions if job.since < start][-1:]
    jobs, states = {job.name: job for job in adopted}, {job.name: JobState(adopted=job.since) for job in adopted}
    paused = Pause(1, restored=True)  # so every fire is decided at once
    board = Board(Snapshot(jobs, states, (), {}, {}, {}, Cursor(start), paused), epoch=1, rng=_RNG, now=start)

    def until(now: int) -> Iterator[int]:
        while (step := plan(board, now, _MOST)) is not None:
            board.inbox.stored.extend(execution for execution, _ in step.results)
            yield from (execution.fire for execution in step.decided if start <= execution.fire <= end)

    for job in definitions:
        if start <= job.since <= end:
            yield from until(job.since)
            board.inbox.edits.append((name, Edit(job.since, job=job)))
            yield from until(job.since)
    yield from until(end)
