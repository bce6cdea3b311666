"""Lets a follower notice that the leader ignores jobs. The leader must *decide* (run, skip or miss) every fire.

A follower has no scheduler state. Each second it checks a few jobs for a fire that should be decided by now. With
100,000 jobs, a pass over all jobs takes half an hour. But a leader that decides nothing at all is noticed within a
minute, because many jobs then have an overdue fire."""

import asyncio
import logging
import time
from collections.abc import Callable, Iterator
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.timing.backlog import is_decided
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import ExecutionQuery, History, HistoryError

log = logging.getLogger(__name__)

MAX_DECISION_DELAY_NS: Final = 120 * SECOND
CHECK_BUDGET_SECONDS: Final = 0.002
MAX_OVERDUE_JOBS: Final = 100
HISTORY_TIMEOUT_SECONDS: Final = 10.0


class OverdueFireDetector:
    """Finds overdue fires. Call `check` each second while another server leads, and `restart` otherwise."""

    def __init__(self, mirror: Mirror, history: History, now: Callable[[], TimeNs]) -> None:
        self._mirror = mirror
        self._history = history
        self._now = now
        self.overdue: dict[str, TimeNs] = {}
        """The time of an overdue fire, by job."""
        self.restart()

    def restart(self) -> None:
        """Forget what was found. Only fires from now on count."""
        self.overdue.clear()
        self._jobs: Iterator[str] = iter(())
        """The jobs that are still to be checked in this pass."""
        self._pass_start = self._after = self._now()
        """The start of this pass, and the time after which the pass checks fires."""

    async def check(self) -> None:
        """Check the fires that were found earlier, then the next jobs."""
        now = self._now()
        for name, fire in [*self.overdue.items()]:
            job = self._mirror.jobs.get(name)
            if job is None or job.value.since >= fire or self._is_decided(job.value, fire) is True:
                del self.overdue[name]
        begun = time.perf_counter()
        while len(self.overdue) < MAX_OVERDUE_JOBS and time.perf_counter() - begun < CHECK_BUDGET_SECONDS:
            name = next(self._jobs, None)
            if name is None:
                self._after = max(self._after, self._pass_start - MAX_DECISION_DELAY_NS)
                self._pass_start = now
                self._jobs = iter([*self._mirror.jobs])
                return
            job = self._mirror.definitions.get(name)
            fire = None if job is None or job.shadow else self._first_due_fire(job, now - MAX_DECISION_DELAY_NS)
            if job is None or fire is None:
                continue
            decided = self._is_decided(job, fire)
            if decided is None:
                if not await self._is_recorded(name, fire):
                    self.overdue[name] = fire
                return  # at most one query each time
            if not decided:
                self.overdue[name] = fire

    def _first_due_fire(self, job: Job, until: TimeNs) -> TimeNs | None:
        """Return the job's first fire of this pass that is due by `until`, if there is one."""
        after = max(self._after, job.since)
        if after >= until or (schedule := readable_schedule(job)) is None:
            return None
        fire = next_fire(job, schedule, after)
        return fire if fire is not None and fire <= until else None

    def _is_decided(self, job: Job, fire: TimeNs) -> bool | None:
        """Return whether the leader has decided a fire; None if only the history can tell."""
        mirror = self._mirror
        state = state_of(mirror, job.name)
        cursor = mirror.cursor.value if mirror.cursor is not None else Cursor(0)
        if state.spent or any(sweep.start <= fire <= sweep.to for sweep in cursor.sweeps):
            return True  # the job never runs again, or the leader is still catching up on this period
        if not is_decided(cursor, state, job, fire):
            return False
        # The leader's cursor (its stored progress) has passed the fire. Look for evidence that the fire had an outcome.
        marks = [mark.fire for mark in (state.last_good, state.last_bad) if mark is not None]
        newest = max(state.last_missed or 0, state.figures.origin, *marks, 0)
        known = (
            newest >= fire
            or job.name in mirror.executions
            or contains_fire(early_fires(state), fire)
            or (mirror.pause is not None and mirror.pause.value.covers(fire))
            or mirror.compiler.exclusions.find(job, fire) is not None
        )
        return True if known else None

    async def _is_recorded(self, name: str, fire: TimeNs) -> bool:
        """Return whether the history has a record of this or a later fire. Assume so if the history is down."""
        try:
            async with asyncio.timeout(HISTORY_TIMEOUT_SECONDS):
                await self._history.catch_up()
                newest = await self._history.query(ExecutionQuery(job=name), limit=1)
        except (HistoryError, TimeoutError) as error:
            log.debug("can't check a fire: %s", str(error) or "the history does not answer", extra={"job": name})
            return True
        return any(max(execution.run_id, execution.last) >= fire for execution in newest.executions)
