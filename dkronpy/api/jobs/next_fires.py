"""Finds the next fires of the jobs that are due soonest."""

import asyncio
import heapq
import time
from typing import Final

from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror

MAX_UPCOMING_FIRES: Final = 30
_SLOW_SEARCH_SECONDS: Final = 2.0
_MAX_SHARE_OF_SLOW_SEARCHES: Final = 0.1
_MAX_STALENESS_NS: Final = 1 * SECOND
"""How long the fires may be out of date after jobs have changed."""


class NextFires:
    """Caches the soonest fires for the dashboard's overview: of the visible jobs, or without a `visibility` of all."""

    def __init__(self, mirror: Mirror, job_json: JobJsonCache, visibility: Visibility | None) -> None:
        self._mirror = mirror
        self._job_json = job_json
        self._visibility = visibility
        self._fires: list[tuple[TimeNs, str]] = []
        self._found_at = 0
        self._version = -1
        self._search_task: asyncio.Task[None] | None = None
        self._rest_until = 0.0
        """The monotonic time before which no search begins, because the last one was slow."""
        self._overdue: tuple[int, str] | None = None

    @property
    def is_ready(self) -> bool:
        """Whether the fires have been found at least once."""
        return self._version >= 0

    def close(self) -> None:
        if self._search_task is not None:
            self._search_task.cancel()

    def refresh(self, now: TimeNs) -> asyncio.Task[None]:
        """Return the task that finds the fires. Starts a new one if the last result is out of date."""
        passed = bool(self._fires) and self._fires[0][0] <= now
        stale = self._job_json.version != self._version and now - self._found_at > _MAX_STALENESS_NS
        is_rested = time.monotonic() >= self._rest_until
        if self._search_task is None or (self._search_task.done() and (passed or stale) and is_rested):
            self._search_task = asyncio.create_task(self._find(self._job_json.version, now))
        return self._search_task

    def soonest(self) -> list[tuple[TimeNs, str]]:
        """Return the last result as (time, job name)."""
        return [(fire, job) for fire, job in self._fires if self._visibility is None or self._visibility.sees(job)]

    def lag(self, now: TimeNs) -> DurationNs:
        """Return how long the oldest known fire has been due without a decision of the leader."""
        cursor = self._mirror.cursor
        decided = (cursor.value.time, cursor.value.job) if cursor is not None else (0, "")

        def is_undecided(fire: tuple[TimeNs, str]) -> bool:
            return decided < fire and not contains_fire(early_fires(state_of(self._mirror, fire[1])), fire[0])

        if self._overdue is None or not is_undecided(self._overdue):
            self._overdue = next(filter(is_undecided, self._fires), None)
        if self._overdue is None or self._overdue[1] not in self._mirror.jobs:
            self._overdue = None
            return 0
        return max(now - self._overdue[0], 0)

    async def _find(self, version: int, now: TimeNs) -> None:
        begun = time.monotonic()
        fires = await self._job_json.upcoming(self._visibility)
        if (took := time.monotonic() - begun) > _SLOW_SEARCH_SECONDS:
            self._rest_until = begun + took / _MAX_SHARE_OF_SLOW_SEARCHES
        self._fires = heapq.nsmallest(MAX_UPCOMING_FIRES, fires)
        self._version = version
        self._found_at = now
