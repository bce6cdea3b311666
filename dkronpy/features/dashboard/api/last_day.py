"""Counts the last day's results by minute for the dashboard, and keeps each job's newest failed or missed execution.

Each server counts the changes in its copy of the store. It reads the time before its start from the history, once."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec

from dkronpy.api.base.context import ApiContext, ContextUser
from dkronpy.api.base.visibility import PerVisibility, Visibility
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.deleted_job import is_in_trash
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentStatus, Reason
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.units import MINUTE, DurationNs, TimeNs
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.history.rules import FAILED_STATES, is_deleted_until

MINUTES_PER_DAY: Final = 1440
_RING_MINUTES: Final = MINUTES_PER_DAY + 5
"""Slightly more than a day is kept, because a requested day begins in mid-minute, and the request takes time."""
MAX_PROBLEM_JOBS: Final = 200
"""For at least this many jobs, the newest problem is kept."""
_MAX_READ_EXECUTIONS: Final = 10_000
"""The most executions that are read from the history. More would hardly change the result."""
_PAGE_EXECUTIONS: Final = 1000
PROBLEM_STATES: Final = frozenset({*FAILED_STATES, ExecutionState.MISSED})


class MinuteTally(msgspec.Struct, gc=False):
    """The counts of the executions that ended in one minute, and (`due_`) of the executions that were due in it."""

    number: int
    success: int = 0
    failed: int = 0
    """Includes the killed ones."""
    killed: int = 0
    skipped: int = 0
    missed: int = 0
    late: DurationNs = -1
    """The largest delay of a scheduled start in this minute; -1 if there was none."""
    due_success: int = 0
    """How many of the executions that were due have succeeded."""
    due_late: DurationNs = -1
    """The largest delay of a scheduled start that was due; -1 if there was none."""


class LastDayCounter(ContextUser):
    """The last day's results of the visible jobs, or without a `visibility` of all jobs."""

    def __init__(self, context: ApiContext, visibility: Visibility | None) -> None:
        super().__init__(context)
        self._jobs = self._mirror.jobs
        self._deleted_jobs = self._executions.deleted_jobs
        self._visibility = visibility
        self._load_task: asyncio.Task[None] | None = None
        self._reset()

    def _reset(self) -> None:
        """Forget all results, so that the results up to now are read from the history again."""
        self._reset_at = self._now()
        self._ring = [MinuteTally(-1)] * _RING_MINUTES  # `_minute_at` replaces the placeholder.
        self._problems: dict[str, Execution] = {}
        """The newest problem of each job."""
        if self._load_task is not None and self._load_task.done():
            self._load_task = None

    def close(self) -> None:
        if self._load_task is not None:
            self._load_task.cancel()

    def start_loading(self) -> asyncio.Task[None]:
        """Return the task that reads the time before this server started. After a HistoryError, call this again."""
        if self._load_task is None or (self._load_task.done() and self._load_task.exception() is not None):
            self._load_task = asyncio.create_task(self._load_history())
            # Fetching the exception keeps asyncio from logging it if nothing awaits the task.
            self._load_task.add_done_callback(lambda done: done.cancelled() or done.exception())
        return self._load_task

    def minutes(self, count: int) -> list[MinuteTally]:
        """Return the last `count` minutes including the current one, oldest first."""
        last = self._now() // MINUTE
        return [self._get_minute(number) for number in range(last - count + 1, last + 1)]

    def oldest(self) -> TimeNs:
        """Return the beginning of the oldest minute that is kept."""
        return (self._now() // MINUTE - _RING_MINUTES + 1) * MINUTE

    def count_due(self, since: TimeNs, until: TimeNs) -> tuple[int, DurationNs]:
        """Return how many executions that were due between these times have succeeded, and the largest delay of a
        scheduled start (-1 if there was none). Minutes that are no longer kept count as empty."""
        numbers = range(max(since, self.oldest()) // MINUTE, until // MINUTE + 1)
        minutes = [self._get_minute(number) for number in numbers]
        return sum(minute.due_success for minute in minutes), max((minute.due_late for minute in minutes), default=-1)

    def problems(self) -> list[Execution]:
        """Return each job's newest failed or missed execution of the last day, newest first, except for shadows."""
        oldest = self._now() - MINUTES_PER_DAY * MINUTE
        recent = [execution for execution in self._problems.values() if _end_time(execution) >= oldest]
        return sorted((run for run in recent if run.job not in self._mirror.shadows), key=_end_time, reverse=True)

    def _get_minute(self, number: int) -> MinuteTally:
        slot = self._ring[number % _RING_MINUTES]
        return slot if slot.number == number else MinuteTally(number)

    async def _load_history(self) -> None:
        deleted_until = dict(self._deleted_jobs.until)
        ring = self._ring
        executions = await self._read_executions(self._reset_at)
        if ring is not self._ring:  # The visible jobs changed during the read, which reset the counts.
            return await self._load_history()
        for execution in executions:  # after reading everything, so that a failure does not lead to counting twice
            if execution.state.is_final and _end_time(execution) < self._reset_at:
                self._count_start(execution)
                self._count_end(execution, deleted_until.get(execution.job))

    async def _read_executions(self, began: TimeNs) -> list[Execution]:
        """Return the executions of the day before `began`. Shadows (jobs whose fires start nothing) are left out,
        because their records would crowd out the others."""
        jobs = None if self._visibility is None else self._visibility.names
        if self._mirror.shadows:
            jobs = frozenset(self._jobs if jobs is None else jobs) - self._mirror.shadows
        query = ExecutionQuery(since=began - MINUTES_PER_DAY * MINUTE, jobs=jobs)
        executions: list[Execution] = []
        cursor: str | None = None
        while len(executions) < _MAX_READ_EXECUTIONS:
            page = await self._history.query(query, limit=_PAGE_EXECUTIONS, cursor=cursor)
            executions += page.executions
            cursor = page.cursor
            if cursor is None:
                break
        return executions

    def apply(self, change: RecordChange) -> None:
        """Note a rename, or a change of a visible job or of one of its runs."""
        if change.kind == "jobs":
            self._job_changed(change)
        elif change.kind == "renames":
            self._reset()
        elif change.new is not None:
            self._run_changed(change.old, change.new)

    def _job_changed(self, change: RecordChange) -> None:
        if change.new is None:
            self._problems.pop(change.name, None)
        elif self._visibility is not None and change.old is not None:
            access = self._visibility.access
            before, after = (access.allows(Permission.VIEW, change.name, job) for job in (change.old, change.new))
            if before != after:
                self._reset()

    def _run_changed(self, old: Execution | None, new: Execution) -> None:
        if (old is None or old.started is None) and new.started is not None and new.started >= self._reset_at:
            self._count_start(new)
        if new.state.is_final and (old is None or not old.state.is_final) and _end_time(new) >= self._reset_at:
            self._count_end(new, self._deleted_jobs.until.get(new.job))

    def _count_start(self, execution: Execution) -> None:
        delay = execution.start_delay
        if execution.started is None or delay is None:
            return
        if (minute := self._minute_at(execution.started)) is not None:
            minute.late = max(minute.late, delay)
        if (minute := self._minute_at(execution.run_id)) is not None:
            minute.due_late = max(minute.due_late, delay)

    def _count_end(self, execution: Execution, deleted_until: TimeNs | None) -> None:
        """Count a finished execution. If it was due up to `deleted_until`, it belongs to a deleted job of the same
        name, so it is not a problem of the current job."""
        if is_trial(execution.job) or is_in_trash(execution.job):
            return
        if execution.steps is not None:  # The steps of a chain count instead.
            if _is_only_problem_of_chain(execution):
                self._note_problem(execution, deleted_until)
            return
        if execution.success and (due := self._minute_at(execution.run_id)) is not None:
            due.due_success += 1
        end = _end_time(execution)
        minute = self._minute_at(end)
        if minute is None or execution.reason == Reason.SHADOW:
            return
        match execution.state:
            case ExecutionState.SUCCESS:
                minute.success += 1
            case state if state is ExecutionState.MISSED or execution.counts_as_missed:
                minute.missed += execution.count
            case ExecutionState.SKIPPED:
                minute.skipped += execution.count
            case _:
                minute.failed += 1
                minute.killed += execution.state is ExecutionState.KILLED
        self._note_problem(execution, deleted_until)

    def _note_problem(self, execution: Execution, deleted_until: TimeNs | None) -> None:
        if deleted_until is not None and is_deleted_until(execution, deleted_until):
            return
        if execution.state in PROBLEM_STATES or execution.counts_as_missed:
            known = self._problems.get(execution.job)
            if known is None or _end_time(known) <= _end_time(execution):
                self._problems[execution.job] = execution
            if len(self._problems) > 2 * MAX_PROBLEM_JOBS:  # A search for each problem would slow a busy leader.
                newest = sorted(self._problems.values(), key=_end_time)[-MAX_PROBLEM_JOBS:]
                self._problems = {problem.job: problem for problem in newest}

    def _minute_at(self, time: TimeNs) -> MinuteTally | None:
        """Return the minute of this time; None if it is too old, or in the future because of a wrong clock."""
        number = time // MINUTE
        minute = self._ring[number % _RING_MINUTES]
        if minute.number != number:
            last = self._now() // MINUTE
            if not last - _RING_MINUTES < number <= last + 1:
                return None
            minute = self._ring[number % _RING_MINUTES] = MinuteTally(number)
        return minute


class LastDayCounters(PerVisibility[LastDayCounter]):
    """Passes each change only to the counters that it concerns, so that a run costs no more with many teams."""

    def __init__(self, context: ApiContext) -> None:
        super().__init__(partial(LastDayCounter, context))
        self._find_viewers = context.visibilities.find_viewers
        mirror = context.services.mirror
        mirror.subscribe(self._on_change, mirror.keys.job, mirror.keys.run, mirror.keys.rename)

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            self._shared.apply(change)
            if not self._cached:
                continue
            viewers = self._cached if change.kind == "renames" else self._cached.keys() & self._find_viewers(change)
            for visibility in viewers:
                _, counter = self._cached[visibility]
                counter.apply(change)


def _is_only_problem_of_chain(run: Execution) -> bool:
    """Return whether the run of a chain has failed or was lost, although none of its steps has failed."""
    failures = (ParentStatus.FAILED, ParentStatus.PARTIALLY_FAILED)
    has_failed_step = run.steps is not None and any(step.status in failures for step in run.steps.steps)
    return run.state in (ExecutionState.FAILED, ExecutionState.LOST) and not has_failed_step


def _end_time(execution: Execution) -> TimeNs:
    """Return the time when the execution ended, or when a skipped or missed fire was decided."""
    return execution.finished or execution.decided or execution.run_id
