"""Counts the executions that were due in a period, by result and time, and finds the latest start.

The counts are those of the lists in `/v1/executions` with the same limits, without the fires of shadows. Only successes
are also counted in memory: of a frequent job, the history may not keep a whole day."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from dkronpy.api.base.access import PerVisibility, Visibility
from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.shapes import Timestamp
from dkronpy.core.model.runs.execution import State
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.features.dashboard.api.last_day import LastDay
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import History, Query

RESULTS: Final = {
    "success": frozenset({State.SUCCESS}),
    "failed": frozenset({State.FAILED, State.TIMED_OUT, State.LOST}),
    "killed": frozenset({State.KILLED}),
    "missed": frozenset({State.MISSED}),
    "skipped": frozenset({State.SKIPPED}),
}
"""The states that count as each result."""
_RAN: Final = RESULTS["success"] | RESULTS["failed"] | RESULTS["killed"]
_MAX_READ: Final = 3000
"""The most executions whose start is examined."""
_MOST: Final = 72
"""The most buckets."""
_DAY: Final = 1440 * MINUTE
_STEPS: Final = tuple(minutes * MINUTE for minutes in (1, 2, 5, 10, 15, 20, 30, 60, 120, 180, 360, 720))


@dataclass(frozen=True, slots=True)
class Period:
    """The time from `since` to `until` (ns, inclusive)."""

    since: int
    until: int

    def buckets(self) -> tuple[int, list[Period]]:
        """Return the length (ns) of the buckets, which begin at round times, and the part of the period in each."""
        length = self.until - self.since
        step = next(
            (step for step in _STEPS if length < (_MOST - 1) * step), (length // ((_MOST - 1) * _DAY) + 1) * _DAY
        )
        first = self.since - self.since % step
        return step, [
            Period(max(start, self.since), min(start + step - 1, self.until))
            for start in range(first, self.until + 1, step)
        ]

    def query(self, states: frozenset[State], jobs: frozenset[str] | None) -> Query:
        return Query(states=states, since=self.since, until=self.until, jobs=jobs)


class BucketsShape(msgspec.Struct, frozen=True):
    """The number of executions with each result in each part of a period, which lasts `seconds`. The first one begins
    at `start`, perhaps before the period."""

    start: Timestamp
    seconds: int
    success: list[int]
    failed: list[int]
    killed: list[int]
    missed: list[int]
    skipped: list[int]
    late: list[float | None]
    """The largest delay of a scheduled start, in seconds."""


class PeriodCounter:
    """Counts what the history holds. Its method may raise HistoryError."""

    def __init__(
        self, mirror: Mirror, history: History, reader: ExecutionReader, last_days: PerVisibility[LastDay]
    ) -> None:
        self._mirror = mirror
        self._history = history
        self._reader = reader
        self._last_days = last_days

    async def count(self, period: Period, visibility: Visibility) -> tuple[BucketsShape, bool]:
        """Return the counts for the jobs that somebody may see, and whether all start delays are known."""
        last_day, jobs = self._last_days.of(visibility), visibility.names
        await asyncio.shield(last_day.ready())
        step, buckets = period.buckets()
        columns: dict[str, Any] = {
            name: await self._column(states, jobs, period, buckets) for name, states in RESULTS.items()
        }
        if any(columns["skipped"]) and (shadows := self._shadows(period, visibility)):
            counts = zip(columns["skipped"], buckets, strict=True)
            columns["skipped"] = await asyncio.gather(*(self._without(shadows, *count) for count in counts))
        late: list[int] = []
        for index, bucket in enumerate(buckets):
            success, delay = last_day.due(bucket.since, bucket.until)
            columns["success"][index] = max(columns["success"][index], success)
            late.append(delay)
        first, complete = period.since - period.since % step, True
        if period.since < (kept := last_day.oldest()):
            older = Period(period.since, min(period.until, kept - 1)).query(_RAN, jobs)
            executions, complete = await self._reader.newest(older, _MAX_READ)
            for execution in executions:
                index = (execution.group - first) // step
                if execution.start_delay is not None:
                    late[index] = max(late[index], execution.start_delay)
        seconds = [round(delay / SECOND, 3) if delay >= 0 else None for delay in late]
        return BucketsShape(start=rfc3339(first), seconds=step // SECOND, late=seconds, **columns), complete

    def _shadows(self, period: Period, visibility: Visibility) -> dict[str, int]:
        """Return the jobs that were shadows in the period, and until when (ns)."""
        ends = (
            (name, period.until if stored.value.shadow else state_of(self._mirror, name).shadow_until)
            for name, stored in visibility.jobs.items()
        )
        return {name: until for name, until in ends if until and until >= period.since}

    async def _without(self, shadows: Mapping[str, int], skipped: int, bucket: Period) -> int:
        """Return how many of a bucket's skipped fires are not those of shadows. No history can count by reason."""
        by_end = defaultdict[int, set[str]](set)
        for name, until in shadows.items() if skipped else ():
            if until >= bucket.since:
                by_end[min(until, bucket.until)].add(name)
        for until, names in by_end.items():
            skipped -= await self._history.count(
                Period(bucket.since, until).query(RESULTS["skipped"], frozenset(names))
            )
        return max(skipped, 0)  # more may have been recorded in the meantime

    async def _column(
        self, states: frozenset[State], jobs: frozenset[str] | None, period: Period, buckets: list[Period]
    ) -> list[int]:
        """Return how many executions in these states were due in each bucket."""
        if not (await self._history.query(period.query(states, jobs), limit=1)).executions:
            return [0] * len(buckets)
        return list(await asyncio.gather(*(self._history.count(bucket.query(states, jobs)) for bucket in buckets)))
