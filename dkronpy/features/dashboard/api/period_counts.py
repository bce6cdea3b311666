"""Counts the executions that were due in a period, by result and time, and finds the largest start delays.

The counts match the lists of `/v1/executions`, without the fires of shadows (jobs that start nothing) and the runs of
chains, whose steps count. Successes are also counted in memory, because the history may not keep a whole day of a
frequent job. `missed` counts every fire that should have run, even if it was skipped or shares a record."""

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from dkronpy.api.base.context import ContextUser
from dkronpy.api.base.schemas import Timestamp
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.deleted_job import is_in_trash, trash_name
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, MINUTE, SECOND, DurationNs, TimeNs
from dkronpy.features.dashboard.api.last_day import LastDayCounters
from dkronpy.storage.catalog.chains import list_heads
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.util.tasks import shielded

RESULT_STATES: Final = {
    "success": frozenset({ExecutionState.SUCCESS}),
    "failed": frozenset({ExecutionState.FAILED, ExecutionState.TIMED_OUT, ExecutionState.LOST}),
    "killed": frozenset({ExecutionState.KILLED}),
    "missed": frozenset({ExecutionState.MISSED}),
    "skipped": frozenset({ExecutionState.SKIPPED}),
}
"""The states that count as each result."""
_RAN_STATES: Final = RESULT_STATES["success"] | RESULT_STATES["failed"] | RESULT_STATES["killed"]
_MAX_READ_EXECUTIONS: Final = 3000
"""The most executions whose start, or whose reason for not starting, is examined."""
_MAX_BUCKETS: Final = 72
_BUCKET_LENGTHS_NS: Final = tuple(minutes * MINUTE for minutes in (1, 2, 5, 10, 15, 20, 30, 60, 120, 180, 360, 720))


@dataclass(frozen=True, slots=True)
class Period:
    """The time from `since` to `until`, both inclusive."""

    since: TimeNs
    until: TimeNs

    def buckets(self) -> tuple[DurationNs, list[Period]]:
        """Return the length of the buckets, which begin at round times, and the part of the period in each."""
        length = self.until - self.since
        whole_days = (length // ((_MAX_BUCKETS - 1) * DAY) + 1) * DAY
        step = next((step for step in _BUCKET_LENGTHS_NS if length < (_MAX_BUCKETS - 1) * step), whole_days)
        starts = range(self.since - self.since % step, self.until + 1, step)
        return step, [Period(max(start, self.since), min(start + step - 1, self.until)) for start in starts]

    def query(self, states: frozenset[ExecutionState], jobs: frozenset[str] | None) -> ExecutionQuery:
        return ExecutionQuery(states=states, since=self.since, until=self.until, jobs=jobs)


class BucketsSchema(msgspec.Struct, frozen=True):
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


@dataclass(eq=False, repr=False)
class PeriodCounter(ContextUser):
    """Counts a period's executions in the history. `count` may raise HistoryError."""

    _last_days: LastDayCounters

    async def count(self, period: Period, visibility: Visibility) -> tuple[BucketsSchema, bool]:
        """Return the counts for the jobs that somebody may see, and whether all start delays and reasons are known."""
        last_day = self._last_days.get(visibility)
        jobs = visibility.names
        await shielded(last_day.start_loading())
        step, buckets = period.buckets()
        columns: dict[str, Any] = {name: await self._count_buckets(name, jobs, period) for name in RESULT_STATES}
        trials = filter(is_trial, self._mirror.notable_states)
        if jobs is None and (of_no_job := frozenset((*trials, *map(trash_name, self._mirror.trash)))):
            for name, totals in columns.items():
                excess = await self._count_buckets(name, of_no_job, period)
                columns[name] = [max(total - count, 0) for total, count in zip(totals, excess, strict=True)]
        heads = list_heads(self._mirror)
        if heads := heads if jobs is None else heads & jobs:
            for name in ("success", "failed", "killed"):
                excess = await self._count_buckets(name, heads, period)
                columns[name] = [max(total - count, 0) for total, count in zip(columns[name], excess, strict=True)]
        if any(columns["skipped"]) and (shadows := self._find_shadows(period, visibility)):
            counts = zip(columns["skipped"], buckets, strict=True)
            columns["skipped"] = await asyncio.gather(*(self._subtract_shadows(shadows, *count) for count in counts))
        late: list[int] = []
        for index, bucket in enumerate(buckets):
            success, delay = last_day.count_due(bucket.since, bucket.until)
            columns["success"][index] = max(columns["success"][index], success)
            late.append(delay)
        first = period.since - period.since % step
        missed, complete = await self._read_missed(period, jobs, sum(columns["missed"]) + sum(columns["skipped"]))
        for execution in missed:
            index = (execution.run_id - first) // step
            counted = columns[execution.state.value]
            counted[index] = max(counted[index] - 1, 0)
            columns["missed"][index] += execution.count
        if period.since < (oldest := last_day.oldest()):
            older = Period(period.since, min(period.until, oldest - 1)).query(_RAN_STATES, jobs)
            executions, has_all = await self._executions.newest(older, _MAX_READ_EXECUTIONS)
            complete &= has_all
            for execution in executions:
                index = (execution.run_id - first) // step
                if execution.start_delay is not None:
                    late[index] = max(late[index], execution.start_delay)
        seconds = [round(delay / SECOND, 3) if delay >= 0 else None for delay in late]
        return BucketsSchema(start=format_rfc3339(first), seconds=step // SECOND, late=seconds, **columns), complete

    async def _read_missed(
        self, period: Period, jobs: frozenset[str] | None, records: int
    ) -> tuple[list[Execution], bool]:
        """Return the records of fires that should have run, and whether these are all. Histories can't count by reason,
        so this reads the period's skipped and missed `records`: of too many, only those of jobs with an outage."""
        if records > _MAX_READ_EXECUTIONS or self._mirror.shadows:
            troubled = frozenset(name for name, state in self._mirror.notable_states.items() if state.outage)
            jobs = troubled if jobs is None else jobs & troubled
        if not records or jobs == frozenset():
            return [], True
        query = period.query(RESULT_STATES["missed"] | RESULT_STATES["skipped"], jobs)
        executions, complete = await self._executions.newest(query, _MAX_READ_EXECUTIONS)
        missed = (one for one in executions if one.should_have_run)
        return [one for one in missed if not is_trial(one.job) and not is_in_trash(one.job)], complete

    def _find_shadows(self, period: Period, visibility: Visibility) -> dict[str, TimeNs]:
        """Return the jobs that were shadows in the period, and until when."""
        ends = {name: state.shadow_until for name, state in self._mirror.notable_states.items()}
        ends |= dict.fromkeys(self._mirror.shadows, period.until)
        jobs = visibility.jobs
        return {name: until for name, until in ends.items() if until and until >= period.since and name in jobs}

    async def _subtract_shadows(self, shadows: Mapping[str, int], skipped: int, bucket: Period) -> int:
        """Return a bucket's skipped fires minus the fires of shadows. Histories can't count by reason, only by job."""
        by_end = defaultdict[int, set[str]](set)
        for name, until in shadows.items() if skipped else ():
            if until >= bucket.since:
                by_end[min(until, bucket.until)].add(name)
        for until, names in by_end.items():
            query = Period(bucket.since, until).query(RESULT_STATES["skipped"], frozenset(names))
            skipped -= await self._history.count(query)
        return max(skipped, 0)  # more may have been recorded in the meantime

    async def _count_buckets(self, result: str, jobs: frozenset[str] | None, period: Period) -> list[int]:
        """Return how many executions with this result were due in each bucket."""
        states = RESULT_STATES[result]
        _, buckets = period.buckets()
        # One query saves a count for each bucket if the period has no such executions.
        if not (await self._history.query(period.query(states, jobs), limit=1)).executions:
            return [0] * len(buckets)
        return list(await asyncio.gather(*(self._history.count(bucket.query(states, jobs)) for bucket in buckets)))
