"""GET /v1/period: sums up a period for the dashboard, with its counts, its broken jobs and its recovered jobs."""

import asyncio
import heapq
import logging
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType
from msgspec.structs import asdict, replace

from dkronpy.api.base.context import ApiContext, ContextUser
from dkronpy.api.base.parameters import Deferred
from dkronpy.api.base.query import FalseByDefault, QueryTime
from dkronpy.api.base.responses import invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.runs.last_lines import read_last_lines
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.run import MAX_EXECUTIONS_PER_RUN, Run
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, TimeNs
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.dashboard.api.last_day import MINUTES_PER_DAY, LastDayCounters
from dkronpy.features.dashboard.api.outages import OutageLister, OutageSchema, SortKey, by_priority, by_severity
from dkronpy.features.dashboard.api.overview import RunInShortSchema, summarize_run
from dkronpy.features.dashboard.api.period_counts import RESULT_STATES, BucketsSchema, Period, PeriodCounter
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.plain_text import to_single_line
from dkronpy.util.tasks import shielded

log = logging.getLogger(__name__)

# ---- The jobs that don't work, and those that failed in a period and work again, each with its newest bad run.

MAX_LISTED_JOBS: Final = 50
_MAX_READ_FAILURES: Final = 2000
_PAGE_SUCCESSES: Final = 1000
_FAILED_STATES: Final = RESULT_STATES["failed"] | RESULT_STATES["missed"]
_MAX_RETRY_CHECKS: Final = 5
"""How many of a job's failed executions are looked at to find one that was not retried."""
_UNSUCCESSFUL_STATES: Final = frozenset(ExecutionState) - {ExecutionState.SUCCESS}
_MAX_NOTE_CHARS: Final = 200
_MARKDOWN_PATTERN: Final = re.compile(r"^(?:[>*+-]\s+)+|\*\*|`|\[([^][]*)\]\([^()]*\)")
"""Markdown's marks for lists, quotes, bold text, code and links. The group is the text of a link."""


class BrokenJobSchema(OutageSchema, frozen=True):
    """A job that does not work, with its newest bad run."""

    external: bool
    """Whether the job is external."""
    last_line: str
    """The last line of the output of `run`, or the line with its error."""
    run: RunInShortSchema | UnsetType
    owner: str
    """The job's `owner`, or else its `owner_email`."""
    notes: str
    """The first line of the job's notes that is no heading, as plain text of at most 200 characters."""
    created_at: Timestamp | None
    updated_at: Timestamp | None
    updated_by: str
    """Who changed the job last, or created it. Empty if that is not known."""
    may_run: bool = False
    """Whether the caller may run the job, and so acknowledge or silence it."""


class RecoveredJobSchema(msgspec.Struct, frozen=True):
    """A job that failed or did not run in the period, and is not in an outage now."""

    job: str
    recovered: Timestamp | None
    """When it worked again; null if it has not succeeded since."""
    external: bool
    """Whether the job is external."""
    run: RunInShortSchema
    last_line: str
    """The last line of that run's output, or the line with its error."""
    flapping: bool
    """Whether the job keeps failing and recovering."""


@dataclass(eq=False, repr=False)
class PeriodFailures(ContextUser):
    """Finds the broken and the recovered jobs of a period. Its methods may raise HistoryError."""

    _outages: OutageLister

    async def list_broken(
        self, period: Period, order: SortKey, visibility: Visibility
    ) -> tuple[int, list[BrokenJobSchema]]:
        """Return the number of ongoing outages that began before the period's end, and the first of them in `order`."""
        count, first = await self._outages.list_first(order, visibility, MAX_LISTED_JOBS, period.until)
        shown = [  # A job may have been deleted during the wait.
            (item, stored.value, outage)
            for item in first
            if (stored := visibility.jobs.get(item.job)) and (outage := state_of(self._mirror, item.job).outage)
        ]
        runs = await self._find_last_runs((job.name, outage) for _, job, outage in shown)
        lines = await read_last_lines(self._executions, visibility, [run for run in runs if run is not None])
        authors = await asyncio.gather(*(self._find_author(job) for _, job, _ in shown))
        return count, [
            BrokenJobSchema(
                **asdict(item),
                external=job.is_external,
                run=UNSET if run is None else summarize_run(run),
                last_line="" if run is None else lines[run.key],
                owner=job.owner or job.owner_email,
                notes=_first_line(job.notes),
                created_at=time_or_null(job.created),
                updated_at=time_or_null(job.since),
                updated_by=author,
            )
            for (item, job, _), run, author in zip(shown, runs, authors, strict=True)
        ]

    async def _find_author(self, job: Job) -> str:
        """Return who changed a job last; "" while the store is unavailable, so that the response still works."""
        if not self._mirror.healthy:
            return ""
        try:
            return await self._catalog.jobs.find_author(job)
        except StoreError as error:
            log.warning("can't read who changed the job: %s", error, extra={"job": job.name})
            return ""

    async def list_recovered(self, period: Period, visibility: Visibility) -> tuple[list[RecoveredJobSchema], bool]:
        """Return the recovered jobs with the latest failures, and whether all failures in the period were examined."""
        query = period.query(_FAILED_STATES, visibility.names)
        executions, complete = await self._executions.newest(query, _MAX_READ_FAILURES)
        failed: dict[str, list[Execution]] = {}
        for execution in executions:
            failed.setdefault(execution.job, []).append(execution)
        ended = self._ended_outages(period, visibility)
        for name, run in zip(ended, await self._find_last_runs(ended.items()), strict=True):
            if run is not None:
                failed.setdefault(name, [run])
        jobs = visibility.jobs
        working = (name for name in failed if name in jobs and name not in self._mirror.outages)
        candidates = [failed[name] for name in working if not jobs[name].value.shadow]
        latest = heapq.nlargest(MAX_LISTED_JOBS, candidates, key=lambda runs: runs[0].run_id)
        shown = [run for run in await asyncio.gather(*map(self._last_failure, latest)) if run is not None]
        times = await asyncio.gather(*map(self._find_recovery_time, shown))
        lines = await read_last_lines(self._executions, visibility, shown)
        return [
            RecoveredJobSchema(
                job=run.job,
                recovered=time_or_null(time),
                external=stored.value.is_external,
                run=summarize_run(run),
                last_line=lines[run.key],
                flapping=state_of(self._mirror, run.job).is_flapping,
            )
            for run, time in zip(shown, times, strict=True)
            if (stored := jobs.get(run.job)) is not None and not (time is None and stored.value.disabled)
        ], complete

    async def _last_failure(self, runs: Sequence[Execution]) -> Execution | None:
        """Return the newest of a job's failed executions that was not retried; None if the newest few all were."""
        stored = self._mirror.jobs.get(runs[0].job)
        retries = 0 if stored is None else stored.value.retries
        for execution in runs[:_MAX_RETRY_CHECKS]:
            if not 0 < execution.attempt <= retries:  # no retry was due, so there is no need to look for one
                return execution
            query = ExecutionQuery(job=execution.job, run_id=execution.run_id)
            failures, _ = await self._executions.page(query, limit=MAX_EXECUTIONS_PER_RUN)
            if failures and not Run(failures).was_retried(execution):
                return execution
        return None

    def _ended_outages(self, period: Period, visibility: Visibility) -> dict[str, Outage]:
        """Return the latest outages that have ended and touch the period, of jobs that did not run for lack of a node:
        their skipped fires are not among the failures."""
        ended = (
            (name, outage)
            for name, state in self._mirror.notable_states.items()
            if (outage := state.outage) is not None
            and outage.problem is OutageKind.MISSED
            and outage.ended >= period.since
            and outage.since <= period.until
            and visibility.sees(name)
        )
        return dict(heapq.nlargest(MAX_LISTED_JOBS, ended, key=lambda one: one[1].last))

    async def _find_last_runs(self, outages: Iterable[tuple[str, Outage]]) -> Sequence[Execution | None]:
        return await asyncio.gather(*(self._find_last_run(name, outage) for name, outage in outages))

    async def _find_last_run(self, job: str, outage: Outage) -> Execution | None:
        """Return the newest run of the outage; None if the history no longer keeps it."""
        states = None if outage.problem is OutageKind.UNUSUAL else _UNSUCCESSFUL_STATES
        if (outage.newest or outage.problem) is OutageKind.FAILED:  # A retry that waits doesn't show what went wrong.
            states = frozenset(state for state in _UNSUCCESSFUL_STATES if state.is_final)
        query = ExecutionQuery(job=job, states=states, until=outage.last)
        page, _ = await self._executions.page(query, limit=1)
        return page[0] if page else None

    async def _find_recovery_time(self, run: Execution) -> TimeNs | None:
        """Return when the run's job worked again; None if it has not succeeded since."""
        outage = state_of(self._mirror, run.job).outage
        if outage is not None and outage.ended and outage.run_id <= run.run_id <= outage.last:
            return outage.ended
        later = ExecutionQuery(job=run.job, states=frozenset({ExecutionState.SUCCESS}), since=run.run_id + 1)
        newest, _ = await self._executions.page(later, limit=1)
        if not newest:
            return None
        start = run.run_id + 1
        length = MINUTE
        while start < newest[0].run_id:  # lists begin with the newest run: look for the first one in growing steps
            step = replace(later, since=start, until=start + length - 1)
            if runs := (await self._executions.page(step, limit=_PAGE_SUCCESSES))[0]:
                return runs[-1].finished
            start += length
            length *= 8
        return newest[0].finished


def _first_line(notes: str) -> str:
    """Return the first line of a text in Markdown that says something, without its marks."""
    lines = (line.strip() for line in notes.splitlines())
    line = next((line for line in lines if line.strip("=-*_") and not line.startswith(("#", "```", "~~~"))), "")
    return to_single_line(_MARKDOWN_PATTERN.sub(r"\1", line), _MAX_NOTE_CHARS)


# ---- GET /v1/period: what happened in a period, and what is still broken.

CACHE_SECONDS: Final = 5.0
"""Callers share a response for this long, because each open dashboard asks every few seconds."""


class TotalsSchema(msgspec.Struct, frozen=True):
    """The number of executions with each result. `failed` includes those that timed out or were lost. `missed` is
    the number of fires that should have run, including those that were skipped for lack of a node."""

    success: int
    failed: int
    killed: int
    missed: int
    skipped: int


class PeriodSchema(msgspec.Struct, frozen=True):
    """What happened in a period."""

    complete: bool
    """Whether all executions were examined. If not, some of the older failures and start delays are missing."""
    since: Timestamp
    until: Timestamp
    total: TotalsSchema
    buckets: BucketsSchema
    broken_count: int
    """How many jobs broke before the end of the period and still don't work."""
    broken: list[BrokenJobSchema]
    """Up to 50 of these jobs, the gravest and latest problems first, unless `worst_first` is set. `run` is the newest
    run with the problem. It is left out if the history no longer has it."""
    recovered: list[RecoveredJobSchema]
    """Up to 50 jobs that failed in the period and are not broken now, the latest failures first."""


class PeriodRoutes(ContextResource, tag="cluster"):
    def __init__(self, context: ApiContext, last_days: LastDayCounters, outages: OutageLister) -> None:
        super().__init__(context)
        self._counter = PeriodCounter(context, last_days)
        self._failures = PeriodFailures(context, outages)
        self._cache: dict[tuple[Period, SortKey, Visibility | None], tuple[float, asyncio.Task[PeriodSchema]]] = {}
        """The latest responses with their expiry in loop time. Callers who see everything have None in the key."""
        # Users expect to see at once what they have silenced or acknowledged.
        self._mirror.subscribe(lambda _: self._cache.clear(), SILENCES)

    @route("GET /v1/period", Permission.VIEW, errors=[503])
    async def period(
        self, request: Request, since: QueryTime, until: QueryTime, worst_first: Deferred[FalseByDefault]
    ) -> PeriodSchema:
        """What happened in a period, and which jobs are still broken.

        Counts are of the executions that `/v1/executions` lists with the same `since` and `until`. The history may no
        longer keep all successes of a frequent job; those of the last day are counted nevertheless. A response may be
        five seconds old.

        since: Earliest group, as a time. Default: 24 hours before `until`.
        until: Latest group, as a time. Default: the end of this minute.
        worst_first: Begin `broken` with the worst job. The first difference decides: it is urgent; it is neither
            acknowledged nor silenced; it fails or doesn't run, and is not just late or slow; it blocks more jobs; it
            has been broken for longer."""
        period = self._resolve_period(since, until)
        visibility = self._visibility_of(request)
        order = by_priority if worst_first() else by_severity
        key = period, order, None if visibility.unlimited and visibility.all_output else visibility
        now = asyncio.get_running_loop().time()
        self._cache = {other: entry for other, entry in self._cache.items() if entry[0] > now}
        if key not in self._cache:
            self._cache[key] = now + CACHE_SECONDS, asyncio.create_task(self._summarize(period, order, visibility))
        # Other requests may await the same task, so cancelling this request must not cancel it.
        shared = await shielded(self._cache[key][1])
        broken = [replace(one, may_run=visibility.allows(Permission.RUN, one.job)) for one in shared.broken]
        return replace(shared, broken=broken)

    async def _summarize(self, period: Period, order: SortKey, visibility: Visibility) -> PeriodSchema:
        buckets, delays_known = await self._counter.count(period, visibility)
        broken_count, broken = await self._failures.list_broken(period, order, visibility)
        recovered, failures_known = await self._failures.list_recovered(period, visibility)
        return PeriodSchema(
            complete=delays_known and failures_known,
            since=format_rfc3339(period.since),
            until=format_rfc3339(period.until),
            total=TotalsSchema(**{name: sum(getattr(buckets, name)) for name in RESULT_STATES}),
            buckets=buckets,
            broken_count=broken_count,
            broken=broken,
            recovered=recovered,
        )

    def _resolve_period(self, since: TimeNs | None, until: TimeNs | None) -> Period:
        """Fill in the default, which is the last day up to the end of this minute. Raises HttpError 400."""
        now = self._now()
        if until is None:
            until = now - now % MINUTE + MINUTE - 1
        if since is None:
            since = max(until - until % MINUTE - MINUTES_PER_DAY * MINUTE, 0)
        if since > until:
            raise invalid("since", "must be earlier than until, which is now by default")
        return Period(since, until)
