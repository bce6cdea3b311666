"""Counts the results of the last day by minute, and keeps each job's newest failed or missed execution.

Each server counts the changes in its mirror. It reads the time before its start from the history, once."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from dkronpy.api.base.access import PerVisibility, Visibility
from dkronpy.api.base.context import Context
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.runs.execution import Execution, Reason, State
from dkronpy.core.values.units import MINUTE
from dkronpy.storage.catalog.job_names import DeletedJobs
from dkronpy.storage.catalog.mirror import Change, Mirror
from dkronpy.storage.history.contract import History, Query
from dkronpy.storage.history.rules import deleted

MINUTES: Final = 1440
_KEPT: Final = MINUTES + 5
"""How many minutes are kept. A period of a day begins within a minute, and its request takes time."""
MAX_PROBLEMS: Final = 200
"""For how many jobs the newest problem is kept."""
_MAX_READ: Final = 10_000
"""The most executions that are read from the history. More would hardly change the result."""
_PAGE: Final = 1000
BAD: Final = frozenset({State.FAILED, State.TIMED_OUT, State.KILLED, State.LOST, State.MISSED})
"""The states that count as problems."""


class Minute(msgspec.Struct, gc=False):
    """The results of one minute: of the executions that ended in it, and of those that were due in it."""

    number: int
    success: int = 0
    failed: int = 0
    """Includes the killed ones."""
    killed: int = 0
    skipped: int = 0
    missed: int = 0
    late: int = -1
    """The largest delay (ns) of a scheduled start in this minute; -1 if there was none."""
    due_success: int = 0
    """How many of the executions that were due have succeeded."""
    due_late: int = -1
    """The largest delay (ns) of a scheduled start that was due; -1 if there was none."""


class LastDay:
    """The results of the last day, of the jobs that `visibility` shows (None: of all). `now` returns ns since the
    epoch."""

    def __init__(
        self,
        mirror: Mirror,
        history: History,
        deleted_jobs: DeletedJobs,
        now: Callable[[], int],
        visibility: Visibility | None = None,
    ) -> None:
        self._jobs = mirror.jobs
        self._history = history
        self._deleted_jobs = deleted_jobs
        self._now = now
        self._visibility = visibility
        self._reading: asyncio.Task[None] | None = None
        self._begin()
        self._unsubscribe = mirror.subscribe(self._changed, mirror.keys.job, mirror.keys.run)

    def _begin(self) -> None:
        """Forget all results, so that those up to now are read from the history."""
        self._began = self._now()
        self._ring = [Minute(-1) for _ in range(_KEPT)]
        self._problems: dict[str, Execution] = {}
        """The newest problem of each job."""
        if self._reading is not None and self._reading.done():
            self._reading = None

    def close(self) -> None:
        self._unsubscribe()
        if self._reading is not None:
            self._reading.cancel()

    def ready(self) -> asyncio.Task[None]:
        """Return the task that reads the time before this server started. If the task raises HistoryError, call this
        method again."""
        if self._reading is None or (self._reading.done() and self._reading.exception() is not None):
            self._reading = asyncio.create_task(self._read())
            self._reading.add_done_callback(
                lambda done: done.cancelled() or done.exception()
            )  # marks a failure as seen, in case nothing awaits the task
        return self._reading

    def minutes(self, count: int) -> list[Minute]:
        """Return the last `count` minutes including the current one, oldest first."""
        last = self._now() // MINUTE
        return [self._kept(number) for number in range(last - count + 1, last + 1)]

    def oldest(self) -> int:
        """Return the beginning (ns) of the oldest minute that is kept."""
        return (self._now() // MINUTE - _KEPT + 1) * MINUTE

    def due(self, since: int, until: int) -> tuple[int, int]:
        """Return how many executions have succeeded of those that were due between these times (ns), and the largest
        delay (ns) of a scheduled start; -1 if there was none. Older minutes than the kept ones count as empty."""
        numbers = range(max(since, self.oldest()) // MINUTE, until // MINUTE + 1)
        minutes = [self._kept(number) for number in numbers]
        return sum(minute.due_success for minute in minutes), max((minute.due_late for minute in minutes), default=-1)

    def problems(self) -> list[Execution]:
        """Return the newest failed or missed execution of each job in the last day, newest first. Shadows have none."""
        oldest = self._now() - MINUTES * MINUTE
        recent = [execution for execution in self._problems.values() if _end(execution) >= oldest]
        return sorted((run for run in recent if not self._is_shadow(run.job)), key=_end, reverse=True)

    def _is_shadow(self, name: str) -> bool:
        job = self._jobs.get(name)
        return job is not None and job.value.shadow

    def _kept(self, number: int) -> Minute:
        slot = self._ring[number % _KEPT]
        return slot if slot.number == number else Minute(number)

    async def _read(self) -> None:
        deleted_until, ring = dict(self._deleted_jobs.until), self._ring
        executions = await self._found(self._began)
        if ring is not self._ring:  # other jobs count now
            return await self._read()
        for execution in executions:  # after reading everything, so that a failure does not lead to counting twice
            if execution.state.final and _end(execution) < self._began:
                self._started(execution)
                self._ended(execution, deleted_until.get(execution.job))

    async def _found(self, began: int) -> list[Execution]:
        """Return the executions of the day before `began` (ns), without those of shadows: they would crowd out the
        others."""
        jobs = None if self._visibility is None else self._visibility.names
        if shadows := {name for name, job in self._jobs.items() if job.value.shadow}:
            jobs = frozenset(self._jobs if jobs is None else jobs) - shadows
        query = Query(since=began - MINUTES * MINUTE, jobs=jobs)
        executions: list[Execution] = []
        cursor: str | None = None
        while len(executions) < _MAX_READ:
            page = await self._history.query(query, limit=_PAGE, cursor=cursor)
            executions += page.executions
            cursor = page.cursor
            if cursor is None:
                break
        return executions

    def _changed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            if change.kind == "jobs":
                self._job_changed(change)
            elif change.new is not None and self._counts(change.name):
                self._run_changed(change.old, change.new)

    def _counts(self, job: str) -> bool:
        return self._visibility is None or self._visibility.sees(job)

    def _job_changed(self, change: Change) -> None:
        if change.new is None:
            self._problems.pop(change.name, None)
        elif self._visibility is not None and change.old is not None:
            access = self._visibility.access
            before, after = (access.allows(Need.VIEW, change.name, job) for job in (change.old, change.new))
            if before != after:
                self._begin()

    def _run_changed(self, old: Execution | None, new: Execution) -> None:
        if (old is None or old.started is None) and new.started is not None and new.started >= self._began:
            self._started(new)
        if new.state.final and (old is None or not old.state.final) and _end(new) >= self._began:
            self._ended(new, self._deleted_jobs.until.get(new.job))

    def _started(self, execution: Execution) -> None:
        delay = execution.start_delay
        if execution.started is None or delay is None:
            return
        if (minute := self._at(execution.started)) is not None:
            minute.late = max(minute.late, delay)
        if (minute := self._at(execution.group)) is not None:
            minute.due_late = max(minute.due_late, delay)

    def _ended(self, execution: Execution, deleted_until: int | None) -> None:
        """Count an execution. If its group is up to `deleted_until` (ns), it belongs to a deleted job, so it is not a
        problem of the current one."""
        if execution.success and (due := self._at(execution.group)) is not None:
            due.due_success += 1
        end = _end(execution)
        minute = self._at(end)
        if minute is None or execution.reason == Reason.SHADOW:
            return
        match execution.state:
            case State.SUCCESS:
                minute.success += 1
            case _ if execution.left_out:
                minute.missed += execution.count
            case State.SKIPPED:
                minute.skipped += execution.count
            case State.MISSED:
                minute.missed += execution.count
            case _:
                minute.failed += 1
                minute.killed += execution.state is State.KILLED
        if deleted_until is not None and deleted(execution, deleted_until):
            return
        if execution.state in BAD or execution.left_out:
            known = self._problems.get(execution.job)
            if known is None or _end(known) <= end:
                self._problems[execution.job] = execution
            if len(self._problems) > MAX_PROBLEMS:
                del self._problems[min(self._problems.values(), key=_end).job]

    def _at(self, time: int) -> Minute | None:
        """Return the minute that includes this time; None if the time is too old, or in the future because of a wrong
        clock."""
        number, last = time // MINUTE, self._now() // MINUTE
        if not last - _KEPT < number <= last + 1:
            return None
        if self._ring[number % _KEPT].number != number:
            self._ring[number % _KEPT] = Minute(number)
        return self._ring[number % _KEPT]


def _end(execution: Execution) -> int:
    """Return the time when the execution ended, or when a skipped or missed fire was decided."""
    return execution.finished or execution.decided or execution.group


def last_days(context: Context) -> PerVisibility[LastDay]:
    """Return the last day for each group of callers who see the same jobs."""
    services, deleted = context.services, context.executions.deleted_jobs
    return PerVisibility(lambda seen: LastDay(services.mirror, services.history, deleted, services.now, seen))
