"""GET /v1/schedule/heatmap: the number of fires in each minute, in total, by node tag and by job."""

import heapq
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType

from dkronpy.api.base.query import FalseByDefault, QueryTime, integer, with_default
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import split_tag_count
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.planner.timing.minutes import count_fires_by_interval
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, TimeNs
from dkronpy.storage.catalog.job_names import is_spent
from dkronpy.util.time_slices import cooperatively

MAX_MINUTES: Final = 1440
MAX_LISTED_JOBS: Final = 1000
_Minutes = Annotated[int, with_default(integer(1, MAX_MINUTES), 60)]


class JobLoadSchema(msgspec.Struct, frozen=True, gc=False):
    """A job's number of fires, and the time of the first."""

    name: str
    tags: list[str]
    """The keys in the heatmap's `tags` under which the job is counted."""
    fires: int
    first: Timestamp


class HeatmapSchema(msgspec.Struct, frozen=True):
    """The number of fires per minute, beginning at `start`. Excluded fires are not counted."""

    start: Timestamp
    minutes: int
    total: list[int]
    tags: dict[str, list[int]]
    """By `key=value`; `*` for jobs without tags."""
    jobs: list[JobLoadSchema] | UnsetType = UNSET
    """Up to 1000 jobs, those with most fires first."""


class HeatmapRoutes(ContextResource, tag="schedules"):
    @route("GET /v1/schedule/heatmap", Permission.VIEW)
    async def heatmap(
        self, request: Request, minutes: _Minutes, start: QueryTime, jobs: FalseByDefault
    ) -> HeatmapSchema:
        """The number of fires in each minute, in total, by node tag and by job.

        start: The first minute. Default: the current one.
        jobs: Whether to name the jobs.
        200: The number of fires per minute, without excluded ones."""
        start = start or self._now()
        start -= start % MINUTE
        heatmap = HeatmapSchema(format_rfc3339(start), minutes, [0] * minutes, {})
        loads: list[JobLoadSchema] = []
        async for stored in cooperatively(await self._context.compiled_jobs(request)):
            job = stored.value
            fires = not (job.shadow or is_spent(self._mirror, job))
            if fires and (load := await self._add_fires(heatmap, job, start, start + minutes * MINUTE)):
                loads.append(load)
        if jobs:
            busiest = heapq.nsmallest(MAX_LISTED_JOBS, loads, key=lambda load: (-load.fires, load.first, load.name))
            heatmap = msgspec.structs.replace(heatmap, jobs=busiest)
        return heatmap

    async def _add_fires(self, heatmap: HeatmapSchema, job: Job, start: TimeNs, end: TimeNs) -> JobLoadSchema | None:
        """Count the job's fires in [start, end), and return them if there are any."""
        try:
            schedule = compile_schedule(job)
            names = [f"{key}={split_tag_count(value)[0]}" for key, value in job.tags.items()] or ["*"]
        except ValueError:
            return None  # this version can't read the job, so it does not fire
        rows = [heatmap.total]
        for name in names:
            if name not in heatmap.tags:
                heatmap.tags[name] = [0] * heatmap.minutes
            rows.append(heatmap.tags[name])
        first = None
        total = 0
        groups = count_fires_by_interval(job, schedule, self._context.exclusions, start, end)
        async for fire, count in cooperatively(groups):
            if count and first is None:
                first = fire
            total += count
            for row in rows:
                row[(fire - start) // MINUTE] += count
        return None if first is None else JobLoadSchema(job.name, names, total, format_rfc3339(first))
