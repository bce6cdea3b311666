"""The routes that return compact lists of executions for charts, and the history's retention limits."""

import asyncio
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.parameters import ExistingJob
from dkronpy.api.base.query import JobNames, integer, with_default
from dkronpy.api.base.responses import JsonResponse, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Int64, StateName, Timestamp, seconds_or_null, time_or_null
from dkronpy.cluster.leader.maintenance import default_retention
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.runs.execution import Execution, Reason
from dkronpy.core.values.units import MILLISECOND, UNLIMITED_AGE_OR_SIZE, UNLIMITED_RUNS, TimeNs
from dkronpy.storage.catalog.job_names import resolve_job_name
from dkronpy.storage.history.contract import ExecutionQuery

MAX_RECENT_RUNS: Final = 50
MAX_RUNS: Final = 5000
_MAX_CONCURRENT_QUERIES: Final = 8
_RecentLimit = Annotated[int, with_default(integer(1, MAX_RECENT_RUNS), 15)]


class TickSchema(msgspec.Struct, frozen=True, gc=False):
    """An execution as a mark in a chart."""

    id: str
    state: StateName
    at: Timestamp | None
    """When it started, or should have."""
    seconds: float | None
    """How long it ran; null if it did not run, or still does."""


class HistoryColumnsSchema(msgspec.Struct, frozen=True):
    """A job's executions as columns. Times are in ms since 1970; null means never."""

    more: bool
    """Whether there are more."""
    id: list[str]
    state: list[StateName]
    attempt: list[int]
    count: list[int]
    fire: list[Int64 | None]
    decided: list[Int64 | None]
    started: list[Int64 | None]
    finished: list[Int64 | None]
    start_delay: list[Int64 | None]
    """How many ms after it was due each run started. Null for retries and for runs outside the schedule."""


class RetentionSchema(msgspec.Struct, frozen=True):
    """How much the history keeps of each job. `null` means no limit."""

    count: int | None
    """Runs, and as many skipped or missed fires."""
    age: float | None
    """In seconds, from the end of a run."""
    size: int | None
    """Bytes of output of all runs together."""
    failed_count: int | None
    """Failed runs, which are counted apart; `null` means as many as `count`."""
    failed_age: float | None
    """In seconds, for failed runs; `null` if `age` applies to them."""
    output: int | None
    """Bytes of each run's output, from its end. Up to 32,000 bytes of its beginning are kept too."""
    max_runs: int | None
    """The most runs of a job that the history inside a store keeps, whatever the other limits are."""
    max_output: int | None
    """The most bytes of an output that the history inside a store keeps, whatever the other limits are."""


class HistoryRoutes(ContextResource, tag="executions"):
    @route("GET /v1/recent", Permission.VIEW, errors=[503])
    async def recent(self, request: Request, names: JobNames, limit: _RecentLimit) -> dict[str, list[TickSchema]]:
        """The latest executions of several jobs, in a compact form.

        limit: Runs of each job.
        200: By job, newest first."""
        semaphore = asyncio.Semaphore(_MAX_CONCURRENT_QUERIES)
        visibility = self._visibility_of(request)

        async def ticks(name: str) -> list[TickSchema]:
            job = resolve_job_name(self._mirror, name)
            if not visibility.sees(job):
                return []
            async with semaphore:
                executions, _ = await self._executions.page(ExecutionQuery(job=job), limit=limit)
            return [_to_tick(execution) for execution in executions]

        executions = await asyncio.gather(*(ticks(name) for name in names))
        return dict(zip(names, executions, strict=True))

    @route("GET /v1/jobs/{job}/history", Permission.VIEW, errors=[503])
    async def history(
        self, request: Request, stored: ExistingJob, limit: Annotated[int, integer(1, MAX_RUNS)] = 2000
    ) -> JsonResponse[HistoryColumnsSchema]:
        """The newest executions of a job as compact columns of equal length, newest first."""
        executions, complete = await self._executions.newest(ExecutionQuery(job=stored.value.name), limit)
        counted = [execution for execution in executions if execution.reason != Reason.SHADOW]
        response = respond(request, _to_columns(counted, more=not complete))
        response.enable_compression()
        return response

    @route("GET /v1/retention", Permission.VIEW, tag="cluster")
    async def retention(self, request: Request) -> RetentionSchema:
        """How much the history keeps of each job, unless the job has limits of its own."""
        retention = default_retention(self._settings())
        return RetentionSchema(
            count=None if retention.count >= UNLIMITED_RUNS else retention.count,
            age=seconds_or_null(retention.age),
            size=retention.size,
            failed_count=retention.failed_count,
            failed_age=seconds_or_null(retention.failed_age),
            output=None if retention.output >= UNLIMITED_AGE_OR_SIZE else retention.output,
            max_runs=self._history.max_runs,
            max_output=self._history.max_output,
        )


def _to_tick(execution: Execution) -> TickSchema:
    seconds = None
    if execution.started is not None and execution.finished is not None:
        seconds = (execution.finished - execution.started) / 1e9
    at = time_or_null(execution.started or execution.fire or execution.run_id)
    return TickSchema(execution.id, execution.state, at, seconds)


def _to_columns(executions: list[Execution], *, more: bool) -> HistoryColumnsSchema:
    return HistoryColumnsSchema(
        more=more,
        id=[e.id for e in executions],
        state=[e.state for e in executions],
        attempt=[e.attempt for e in executions],
        count=[e.count for e in executions],
        fire=[_to_milliseconds(e.fire or e.run_id) for e in executions],
        decided=[_to_milliseconds(e.decided) for e in executions],
        started=[_to_milliseconds(e.started) for e in executions],
        finished=[_to_milliseconds(e.finished) for e in executions],
        start_delay=[None if e.start_delay is None else e.start_delay // MILLISECOND for e in executions],
    )


def _to_milliseconds(ns: TimeNs | None) -> int | None:
    return ns // MILLISECOND if ns else None
