"""What happened in a period."""

from __future__ import annotations

import asyncio
import heapq
import logging
import re
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType
from msgspec.structs import asdict, replace

from dkronpy.api.base.access import PerVisibility, Visibility
from dkronpy.api.base.context import Context
from dkronpy.api.base.parameters import Deferred
from dkronpy.api.base.query import FalseByDefault, QueryTime
from dkronpy.api.base.responses import invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.shapes import Timestamp, time_or_null
from dkronpy.api.runs.executions import last_lines
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import Outage, Problem
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.planner.run import MAX_EXECUTIONS, Run
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import MINUTE, TimeNs
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.dashboard.api.last_day import MINUTES, LastDay
from dkronpy.features.dashboard.api.outages import Order, Outages, OutageShape, gravest, worst
from dkronpy.features.dashboard.api.overview import RunInShortShape, run_shape
from dkronpy.features.dashboard.api.period_counts import RESULTS, BucketsShape, Period, PeriodCounter
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Change
from dkronpy.storage.history.contract import Query
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.plain_text import one_line

log = logging.getLogger(__name__)

# ---- The jobs that don't work, and those that failed in a period and work again, each with its newest bad run.

SHOWN: Final = 50
"""The most jobs in each list."""
_MAX_READ: Final = 2000
"""The most failed or missed executions that are read."""
_PAGE: Final = 1000
"""The most successes that are read at a time."""
_BAD: Final = frozenset({State.FAILED, State.TIMED_OUT, State.LOST, State.MISSED})
_TRIES: Final = 5
"""How many of a job's failed executions are looked at to find one that was not retried."""
_NOT_GOOD: Final = frozenset(State) - {State.SUCCESS}
_MAX_NOTE: Final = 200
"""The most characters of a job's notes."""
_MARKS: Final = re.compile(r"^(?:[>*+-]\s+)+|\*\*|`|\[([^][]*)\]\([^()]*\)")
"""Markdown's marks for lists, quotes, bold text, code and links. The group is the text of a link."""


class BrokenJobShape(OutageShape, frozen=True):
    """A job that does not work, with its newest bad run."""

    external: bool
    """Whether the job runs elsewhere."""
    last_line: str
    """The last line of the output of `run`."""
    run: RunInShortShape | UnsetType
    owner: str
    """The job's `owner`, or else its `owner_email`."""
    notes: str
    """The first line of the job's notes that is no heading, as plain text of at most 200 characters."""
    created_at: Timestamp | None
    updated_at: Timestamp | None
    updated_by: str
    """Who changed the job last, or created it. Empty if that is not known."""
    may_run: bool = False
    """Whether the caller may run the job, and so take or silence it."""


class RecoveredJobShape(msgspec.Struct, frozen=True):
    """A job that failed or did not run in the period, and is not in an outage now."""

    job: str
    recovered: Timestamp | None
    """When it worked again; null if it has not succeeded since."""
    external: bool
    """Whether the job runs elsewhere."""
    run: RunInShortShape
    last_line: str
    """The last line of that run's output."""
    flapping: bool
    """Whether the job keeps failing and recovering."""


class Troubles:
    """Its methods may raise HistoryError."""

    def __init__(self, context: Context, outages: Outages) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._reader = context.executions
        self._outages = outages

    async def broken(self, period: Period, order: Order, visibility: Visibility) -> tuple[int, list[BrokenJobShape]]:
        """Return how many of the outages that last began before the end of the period, and the first of them."""
        count, first = await self._outages.first(order, visibility, SHOWN, period.until)
        shown = [  # they may have changed in the meantime
            (shape, stored.value, outage)
            for shape in first
            if (stored := visibility.jobs.get(shape.job)) and (outage := state_of(self._mirror, shape.job).outage)
        ]
        runs = await self._runs((job.name, outage) for _, job, outage in shown)
        lines = await last_lines(self._reader, visibility, [run for run in runs if run is not None])
        authors = await asyncio.gather(*(self._author(job) for _, job, _ in shown))
        return count, [
            BrokenJobShape(
                **asdict(shape),
                external=job.external,
                run=UNSET if run is None else run_shape(run),
                last_line="" if run is None else lines[run.key],
                owner=job.owner or job.owner_email,
                notes=_first_line(job.notes),
                created_at=time_or_null(job.created),
                updated_at=time_or_null(job.since),
                updated_by=author,
            )
            for (shape, job, _), run, author in zip(shown, runs, authors, strict=True)
        ]

    async def _author(self, job: Job) -> str:
        """Return who changed a job last; "" while the store is away, because the rest is known without it."""
        if not self._mirror.healthy:
            return ""
        try:
            return await self._context.services.catalog.jobs.author(job)
        except StoreError as error:
            log.warning("can't read who changed the job: %s", error, extra={"job": job.name})
            return ""

    async def recovered(self, period: Period, visibility: Visibility) -> tuple[list[RecoveredJobShape], bool]:
        """Return the jobs that failed last, and whether all failures in the period were examined."""
        executions, complete = await self._reader.newest(period.query(_BAD, visibility.names), _MAX_READ)
        bad: dict[str, list[Execution]] = {}
        for execution in executions:
            bad.setdefault(execution.job, []).append(execution)
        for name, run in zip(ended := self._ended(period, visibility), await self._runs(ended.items()), strict=True):
            if run is not None:
                bad.setdefault(name, [run])
        jobs = visibility.jobs
        candidates = [
            runs
            for name, runs in bad.items()
            if name in jobs and not jobs[name].value.shadow and name not in self._mirror.outages
        ]
        latest = heapq.nlargest(SHOWN, candidates, key=lambda runs: runs[0].group)
        shown = [run for run in await asyncio.gather(*map(self._last_failure, latest)) if run is not None]
        times = await asyncio.gather(*map(self._recovery, shown))
        lines = await last_lines(self._reader, visibility, shown)
        return [
            RecoveredJobShape(
                job=run.job,
                recovered=time_or_null(time),
                external=stored.value.external,
                run=run_shape(run),
                last_line=lines[run.key],
                flapping=state_of(self._mirror, run.job).flaps,
            )
            for run, time in zip(shown, times, strict=True)
            if (stored := jobs.get(run.job)) is not None and not (time is None and stored.value.disabled)
        ], complete

    async def _last_failure(self, runs: Sequence[Execution]) -> Execution | None:
        """Return the newest of a job's bad executions that was not retried; None if there is none among the first."""
        stored = self._mirror.jobs.get(runs[0].job)
        retries = 0 if stored is None else stored.value.retries
        for execution in runs[:_TRIES]:
            if not 0 < execution.attempt <= retries:  # no retry was due, so there is no need to look for one
                return execution
            query = Query(job=execution.job, group=execution.group)
            failures, _ = await self._reader.page(query, limit=MAX_EXECUTIONS)
            if failures and not Run(failures).retried(execution):
                return execution
        return None

    def _ended(self, period: Period, visibility: Visibility) -> dict[str, Outage]:
        """Return the latest outages that have ended and touch the period, of jobs that did not run for lack of a node:
        their skipped fires are not among the failures."""
        ended = (
            (name, outage)
            for name, stored in self._mirror.states.items()
            if (outage := stored.value.outage) is not None
            and outage.problem is Problem.MISSED
            and outage.ended >= period.since
            and outage.since <= period.until
            and visibility.sees(name)
        )
        return dict(heapq.nlargest(SHOWN, ended, key=lambda one: one[1].last))

    async def _runs(self, outages: Iterable[tuple[str, Outage]]) -> Sequence[Execution | None]:
        return await asyncio.gather(*(self._run(name, outage) for name, outage in outages))

    async def _run(self, job: str, outage: Outage) -> Execution | None:
        """Return the newest run of the outage; None if the history no longer keeps it."""
        states = None if outage.problem is Problem.UNUSUAL else _NOT_GOOD
        query = Query(job=job, states=states, until=outage.last)
        page, _ = await self._reader.page(query, limit=1)
        return page[0] if page else None

    async def _recovery(self, run: Execution) -> int | None:
        """Return when (ns) the run's job worked again; None if it has not succeeded since."""
        state = self._mirror.states.get(run.job)
        outage = None if state is None else state.value.outage
        if outage is not None and outage.ended and outage.group <= run.group <= outage.last:
            return outage.ended
        later = Query(job=run.job, states=frozenset({State.SUCCESS}), since=run.group + 1)
        newest, _ = await self._reader.page(later, limit=1)
        if not newest:
            return None
        start, length = run.group + 1, MINUTE
        while start < newest[0].group:  # lists begin with the newest run: look for the first one in growing steps
            step = replace(later, since=start, until=start + length - 1)
            if runs := (await self._reader.page(step, limit=_PAGE))[0]:
                return runs[-1].finished
            start, length = start + length, length * 8
        return newest[0].finished


def _first_line(notes: str) -> str:
    """Return the first line of a text in Markdown that says something, without its marks."""
    lines = (line.strip() for line in notes.splitlines())
    line = next((line for line in lines if line.strip("=-*_") and not line.startswith(("#", "```", "~~~"))), "")
    return one_line(_MARKS.sub(r"\1", line), _MAX_NOTE)


# ---- GET /v1/period: what happened in a period, and what is still broken.

SHARED: Final = 5.0
"""For how many seconds the same answer serves everybody. Each open overview asks every few seconds."""


class TotalsShape(msgspec.Struct, frozen=True):
    """The number of executions with each result. `failed` includes those that timed out or were lost."""

    success: int
    failed: int
    killed: int
    missed: int
    skipped: int


class PeriodShape(msgspec.Struct, frozen=True):
    """What happened in a period."""

    complete: bool
    """Whether all executions were examined. If not, some of the older failures and start delays are missing."""
    since: Timestamp
    until: Timestamp
    total: TotalsShape
    buckets: BucketsShape
    broken_count: int
    """How many jobs broke before the end of the period and still don't work."""
    broken: list[BrokenJobShape]
    """Up to 50 of these jobs, the gravest and latest problems first, unless `worst_first` is set. `run` is the newest
    run with the problem. It is left out if the history no longer has it."""
    recovered: list[RecoveredJobShape]
    """Up to 50 jobs that failed in the period and are not broken now, the latest failures first."""


class PeriodRoutes(ContextResource, tag="cluster"):
    def __init__(self, context: Context, last_days: PerVisibility[LastDay], outages: Outages) -> None:
        super().__init__(context)
        self._counter = PeriodCounter(context.services.mirror, context.services.history, context.executions, last_days)
        self._troubles = Troubles(context, outages)
        self._answers: dict[tuple[Period, Order, Visibility | None], tuple[float, asyncio.Task[PeriodShape]]] = {}
        """The latest answers, and until when (loop time) they are good. All who see everything share one, under
        None."""
        self._mirror.subscribe(self._changed, SILENCES)

    def _changed(self, _: Sequence[Change]) -> None:
        """Let people see at once what they have silenced or taken."""
        self._answers.clear()

    @route("GET /v1/period", Need.VIEW, errors=[503])
    async def period(
        self, request: web.Request, since: QueryTime, until: QueryTime, worst_first: Deferred[FalseByDefault]
    ) -> PeriodShape:
        """What happened in a period, and which jobs are still broken.

        Counts are of the executions that `/v1/executions` lists with the same `since` and `until`. The history may no
        longer keep all successes of a frequent job; those of the last day are counted nevertheless. An answer may be
        five seconds old.

        since: Earliest group, as a time. Default: 24 hours before `until`.
        until: Latest group, as a time. Default: the end of this minute.
        worst_first: Begin `broken` with the worst job. The first difference decides: it is urgent; nobody has taken or
            silenced it; it fails or doesn't run, and is not just late or slow; it blocks more jobs; it has been broken
            for longer."""
        period = self._period(since, until)
        visibility = self._context.visibility(request)
        order = worst if worst_first() else gravest
        wanted = period, order, None if visibility.unlimited and visibility.all_output else visibility
        now = asyncio.get_running_loop().time()
        self._answers = {asked: kept for asked, kept in self._answers.items() if kept[0] > now}
        if wanted not in self._answers:
            self._answers[wanted] = now + SHARED, asyncio.create_task(self._look(period, order, visibility))
        shared = await asyncio.shield(self._answers[wanted][1])
        broken = [replace(one, may_run=visibility.allows(Need.RUN, one.job)) for one in shared.broken]
        return replace(shared, broken=broken)

    async def _look(self, period: Period, order: Order, visibility: Visibility) -> PeriodShape:
        buckets, delays_known = await self._counter.count(period, visibility)
        broken_count, broken = await self._troubles.broken(period, order, visibility)
        recovered, failures_known = await self._troubles.recovered(period, visibility)
        return PeriodShape(
            complete=delays_known and failures_known,
            since=rfc3339(period.since),
            until=rfc3339(period.until),
            total=TotalsShape(**{name: sum(getattr(buckets, name)) for name in RESULTS}),
            buckets=buckets,
            broken_count=broken_count,
            broken=broken,
            recovered=recovered,
        )

    def _period(self, since: TimeNs | None, until: TimeNs | None) -> Period:
        """Return the period that the query names: by default, the last day up to the end of this minute. Raises Problem
        400."""
        now = self._now()
        if until is None:
            until = now - now % MINUTE + MINUTE - 1
        if since is None:
            since = max(until - until % MINUTE - MINUTES * MINUTE, 0)
        if since > until:
            raise invalid(("since", "must be earlier than until, which is now by default"))
        return Period(since, until)
