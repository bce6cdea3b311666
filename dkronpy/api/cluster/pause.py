"""/v1/pause and /v1/unpause: stop all scheduling, resume it, and list the jobs that have skipped a run meanwhile."""

import asyncio
import heapq
import logging
from typing import Annotated, Final

from aiohttp.web import Request
from msgspec import UNSET
from msgspec.structs import replace

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import JsonObject, object_of
from dkronpy.api.base.parameters import NOTE_SCHEMA, InBody, parse_note
from dkronpy.api.base.responses import parse_field
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import PauseSchema, SkippedJobSchema, describe_pause
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import Urgency
from dkronpy.core.model.records import Pause
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.chains import is_urgent_at, unfinished_job
from dkronpy.storage.catalog.job_names import is_spent
from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from dkronpy.util.time_slices import cooperatively

log = logging.getLogger(__name__)

MAX_LISTED_JOBS: Final = 1000
_MAX_READ_RUNS: Final = 10_000
_HISTORY_TIMEOUT_SECONDS: Final = 3.0
_PAUSE_BODY: Final = InBody(object_of(reason=NOTE_SCHEMA) | {"nullable": True})


class PauseRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/pause", Permission.SIGN_IN)
    async def paused(self, request: Request) -> PauseSchema:
        """Whether all scheduling is paused."""
        return describe_pause(self._context.shown_pause, standby=self._context.is_held)

    @route("POST /v1/pause", Permission.ADMIN, errors=[503, 507])
    async def pause(self, request: Request, body: Annotated[JsonObject, _PAUSE_BODY]) -> PauseSchema:
        """Pause all scheduling in the cluster, unless it is paused already. Runs in flight continue."""
        reason = parse_field("reason", parse_note, body.get("reason"))
        pause = await self._catalog.controls.pause(reason=reason, by=author_of(request))
        jobs = (stored.value for stored in self._visibility_of(request).jobs.values())
        names = (job.name for job in jobs if job.notify.level is Urgency.URGENT and _is_started_here(job))
        now = self._now()
        urgent = sum(unfinished_job(self._mirror, name, now) is not None for name in names)
        return replace(describe_pause(pause), urgent_jobs=urgent or UNSET)

    @route("POST /v1/unpause", Permission.ADMIN, errors=[503, 507])
    async def unpause(self, request: Request) -> PauseSchema:
        """End the pause. Fires that were due during the pause are recorded as skipped."""
        before = self._context.shown_pause
        pause = await self._catalog.controls.unpause(by=author_of(request))
        ended_now = pause.until > 0 and pause != before
        if ended_now and (skipped := await self._find_skipped_jobs(request, pause)):
            worst = heapq.nsmallest(MAX_LISTED_JOBS, skipped, key=lambda one: (not one.urgent, not one.last, one.job))
            return replace(describe_pause(pause), skipped=worst, skipped_jobs=len(skipped))
        return describe_pause(pause)

    async def _find_skipped_jobs(self, request: Request, pause: Pause) -> list[SkippedJobSchema]:
        """Return the jobs that would have run during a pause that has ended. This follows from their schedules, because
        a long pause leaves too many records to read, and the leader may not have written the last ones yet."""
        recorded = await self._read_skipped_fires(pause)
        jobs = await self._context.compiled_jobs(request)
        exclusions = self._context.exclusions
        skipped: list[SkippedJobSchema] = []
        async for stored in cooperatively(jobs):
            if not _is_started_here(job := stored.value) or is_spent(self._mirror, job):
                continue
            schedule = readable_schedule(job)
            due = None if schedule is None else exclusions.next_fire(job, schedule, max(pause.since, job.since))
            if fires := [fire for fire in (due, recorded.get(job.name)) if fire is not None and fire <= pause.until]:
                last = schedule is not None and exclusions.next_fire(job, schedule, pause.until) is None
                urgent = is_urgent_at(self._mirror, job, min(fires))
                skipped.append(SkippedJobSchema(job.name, format_rfc3339(min(fires)), urgent, last))
        return skipped

    async def _read_skipped_fires(self, pause: Pause) -> dict[str, TimeNs]:
        """Return each job's first skipped fire among the history's newest records. The records also cover what no
        schedule shows: triggers, runs after a parent, and fires from before an edit or a restore."""
        query = ExecutionQuery(
            states=frozenset({ExecutionState.SKIPPED}), since=None if pause.restored else pause.since
        )
        try:
            async with asyncio.timeout(_HISTORY_TIMEOUT_SECONDS):
                runs, _ = await self._executions.newest(query, _MAX_READ_RUNS)
        except (HistoryError, TimeoutError) as error:
            log.warning("can't read what the pause has skipped, so only the schedules count: %r", error)
            return {}
        jobs = self._mirror.jobs
        exclusions = self._context.exclusions
        return {
            run.job: run.fire
            async for run in cooperatively(runs)
            if run.reason == Reason.PAUSED and max(run.decided, run.finished or 0) >= pause.since
            if run.job in jobs and exclusions.find(jobs[run.job].value, run.fire) is None
        }


def _is_started_here(job: Job) -> bool:
    return not (job.disabled or job.shadow or job.is_external)
