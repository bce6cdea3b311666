"""The route that sums up each job's executions in the history: how many succeeded, and how long they took."""

from array import array
from dataclasses import dataclass, field
from math import ceil
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.query import QueryText, QueryTime, integer
from dkronpy.api.base.responses import no_job
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.storage.catalog.job_names import resolve_job_name
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.history.rules import ENDED_STATES
from dkronpy.util.time_slices import cooperatively

_LAST_DURATIONS: Final = 24


class JobStatsSchema(msgspec.Struct, frozen=True):
    """A job's executions that have ended. Durations are in seconds, and null if none of them has started."""

    job_name: str
    runs: int
    success: int
    failed: int
    success_rate: float
    p50: float | None
    """The median duration. Percentiles use the nearest rank."""
    p90: float | None
    p99: float | None
    max: float | None
    last: Timestamp | None
    """When the last of them ended."""
    durations: list[float]
    """The durations of the last 24, oldest first."""


@dataclass(slots=True)
class _Totals:
    runs: int = 0
    success: int = 0
    last: TimeNs = 0
    durations: array[int] = field(default_factory=lambda: array("q"))
    """In nanoseconds, newest first."""

    def add(self, execution: Execution) -> None:
        self.runs += 1
        self.success += execution.success
        if finished := execution.finished:
            self.last = max(self.last, finished)
            if execution.started:
                self.durations.append(max(finished - execution.started, 0))

    def describe(self, job: str) -> JobStatsSchema:
        ordered = sorted(self.durations)

        def percentile(share: float) -> float | None:
            return round(ordered[ceil(len(ordered) * share) - 1] / SECOND, 6) if ordered else None

        return JobStatsSchema(
            job_name=job,
            runs=self.runs,
            success=self.success,
            failed=self.runs - self.success,
            success_rate=round(self.success / self.runs, 4),
            p50=percentile(0.5),
            p90=percentile(0.9),
            p99=percentile(0.99),
            max=percentile(1),
            last=time_or_null(self.last),
            durations=[round(duration / SECOND, 6) for duration in reversed(self.durations[:_LAST_DURATIONS])],
        )


class JobStatsRoutes(ContextResource, tag="executions"):
    @route("GET /v1/stats/jobs", Permission.VIEW, errors=[404, 503])
    async def job_stats(
        self, request: Request, job: QueryText, since: QueryTime, until: QueryTime, limit: Annotated[int, integer()] = 0
    ) -> list[JobStatsSchema]:
        """The success rate and the durations of each job that has ended executions in the history, by name.

        job: Only this job.
        since: Only runs due at this time or later.
        until: Only runs due at this time or earlier.
        limit: Only this many executions, the newest. 0 means all."""
        visibility = self._visibility_of(request)
        name = resolve_job_name(self._mirror, job) if job else None
        if name is not None and not visibility.sees(name):
            raise no_job(job)
        jobs = visibility.names if name is None else None
        query = ExecutionQuery(job=name, jobs=jobs, states=frozenset(ENDED_STATES), since=since, until=until)
        totals: dict[str, _Totals] = {}
        async for page in self._executions.scan(query, limit):
            for execution in page:
                if execution.job not in totals:
                    totals[execution.job] = _Totals()
                totals[execution.job].add(execution)
        if name is not None and not totals and name not in self._mirror.jobs:
            raise no_job(job)
        return [totals[each].describe(each) async for each in cooperatively(sorted(totals))]
