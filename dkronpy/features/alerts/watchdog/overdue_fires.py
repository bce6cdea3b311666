"""Finds fires that the leader should have decided, but has not.

A follower has no board and no timeline. Each second it looks at a few jobs, and for each one at a fire that must have
an outcome by now. With 100,000 jobs it takes half an hour until each job has had its turn. But a leader that decides
nothing at all is noticed within a minute, because then many jobs have an overdue fire."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterator
from typing import Final

from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.timing.backlog import is_decided
from dkronpy.core.planner.timing.exclusions import Exclusions, among, early_fires
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.mirror import Mirror, Versioned
from dkronpy.storage.history.contract import History, HistoryError, Query

log = logging.getLogger(__name__)

LATE: Final = 120 * SECOND
"""How long (ns) the leader may take to decide a fire."""
SHARE: Final = 0.002
"""Seconds of processor time that a check may take."""
MOST: Final = 100
"""How many overdue fires are enough to know."""
HISTORY_TIMEOUT: Final = 10.0
"""Seconds that the history has to answer."""


class OverdueFires:
    """Call `check` each second while another server leads, and `restart` while none does. `now` returns the cluster's
    time in ns."""

    def __init__(self, mirror: Mirror, history: History, now: Callable[[], int]) -> None:
        self._mirror = mirror
        self._history = history
        self._now = now
        self.overdue: dict[str, int] = {}
        """The jobs with an overdue fire, and its time (ns)."""
        self._exclusions = Exclusions()
        self.restart()

    def restart(self) -> None:
        """Forget what was found. Only fires from now on count."""
        self.overdue.clear()
        self._jobs: Iterator[str] = iter(())
        """The jobs that are still to be checked in this round."""
        self._begun = self._after = self._now()
        """When (ns) this round began, and the time after which it checks fires."""

    async def check(self) -> None:
        """Check the fires that were found earlier, then the next jobs."""
        now = self._now()
        for name, fire in [*self.overdue.items()]:
            job = self._mirror.jobs.get(name)
            if job is None or job.value.since >= fire or self._is_decided(job.value, fire) is True:
                del self.overdue[name]
        begun = time.perf_counter()
        while len(self.overdue) < MOST and time.perf_counter() - begun < SHARE:
            name = next(self._jobs, None)
            if name is None:
                self._after, self._begun = max(self._after, self._begun - LATE), now
                self._jobs = iter([*self._mirror.jobs])
                self._exclusions = Exclusions({name: record.value for name, record in self._mirror.calendars.items()})
                return
            job = self._mirror.jobs.get(name)
            fire = None if job is None or job.value.shadow else self._due(job, now - LATE)
            if job is None or fire is None:
                continue
            decided = self._is_decided(job.value, fire)
            if decided is None:
                if not await self._is_recorded(name, fire):
                    self.overdue[name] = fire
                return  # at most one query each time
            if not decided:
                self.overdue[name] = fire

    def _due(self, definition: Versioned[Job], until: int) -> int | None:
        """Return the job's first fire of this round that is due by `until`, if there is one."""
        job, after = definition.value, max(self._after, definition.value.since)
        if after >= until or (schedule := readable_schedule(job)) is None:
            return None
        fire = next_fire(job, schedule, after)
        return fire if fire is not None and fire <= until else None

    def _is_decided(self, job: Job, fire: int) -> bool | None:
        """Return whether the leader has decided a fire; None if only the history can tell."""
        mirror = self._mirror
        state = stored.value if (stored := mirror.states.get(job.name)) is not None else JobState()
        cursor = mirror.cursor.value if mirror.cursor is not None else Cursor(0)
        if state.spent or any(sweep.start <= fire <= sweep.to for sweep in cursor.sweeps):
            return True  # the leader knows it, and decides it after the newer ones
        if not is_decided(cursor, state, job, fire):
            return False
        marks = [mark.fire for mark in (state.last_good, state.last_bad) if mark is not None]
        newest = max(state.last_missed or 0, state.figures.origin, *marks, 0)
        pause = mirror.pause
        known = (
            newest >= fire
            or job.name in mirror.executions
            or among(early_fires(state), fire)
            or (pause is not None and pause.value.covers(fire))
            or self._exclusions.at(job, fire) is not None
        )
        return True if known else None

    async def _is_recorded(self, name: str, fire: int) -> bool:
        """Return whether the history has a record of this fire, or of a later one. Assume so if it does not answer."""
        try:
            async with asyncio.timeout(HISTORY_TIMEOUT):
                await self._history.catch_up()
                newest = await self._history.query(Query(job=name), limit=1)
        except (HistoryError, TimeoutError) as error:
            log.debug("can't check a fire: %s", error or "the history does not answer", extra={"job": name})
            return True
        return any(max(execution.group, execution.last) >= fire for execution in newest.executions)
