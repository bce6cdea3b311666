"""The routes that show the next fires of a job, or of any schedule."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType

from dkronpy.api.base.describe import NULLABLE_STRING, JsonObject
from dkronpy.api.base.parameters import ExistingJob, InBody, validate_count
from dkronpy.api.base.query import JobNames, integer, with_default
from dkronpy.api.base.responses import FieldErrorSchema, invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, one_of
from dkronpy.api.jobs.graph import describe_dependency
from dkronpy.api.jobs.validation import find_budget_errors, validate_timing
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import TIMING_FIELDS, Job
from dkronpy.core.planner.timing.early_fires import early_fires
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import Schedule, describe_fire
from dkronpy.core.schedule.description import describe_schedule as describe
from dkronpy.core.schedule.mistakes import find_schedule_mistakes
from dkronpy.core.schedule.preview import ClockChangeEffect
from dkronpy.core.schedule.zones import add_time_offsets
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import SpecError, Text, parse_document
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs, format_duration
from dkronpy.storage.catalog.job_names import find_job, is_spent, state_of
from dkronpy.util.threads import DaemonThreadPool
from dkronpy.util.time_slices import cooperatively

DEFAULT_FIRES: Final = 5
MAX_FIRES: Final = 1000
_SEARCH_THREAD: Final = DaemonThreadPool("the search for fires")
"""Searches take turns in one thread, because each further thread would take more time from the scheduler."""
_CLOCK_CHANGED: Final = "clock_changed"
FireCount = Annotated[int, with_default(integer(1, MAX_FIRES), DEFAULT_FIRES)]
_PREVIEW_EXTRAS: Final[dict[str, JsonObject]] = {
    "name": NULLABLE_STRING,
    "count": integer(1, MAX_FIRES).schema | {"nullable": True, "default": DEFAULT_FIRES},
}
_PreviewBody = Annotated[JsonObject, InBody(Job, required=True, only=TIMING_FIELDS, adjust=_PREVIEW_EXTRAS)]


class FireSchema(msgspec.Struct, frozen=True, gc=False):
    """An upcoming fire in UTC and in its local time."""

    time: Timestamp
    local: Timestamp
    """On the clock of the schedule's zone."""
    dst: Annotated[str, one_of(*ClockChangeEffect, _CLOCK_CHANGED)] | None
    """How daylight saving affects the fire. `after_gap`: its time is skipped, so it runs right after the gap.
    `first_of_two`: its time occurs twice, and it runs the first time. `clock_changed`: the clock has changed since the
    previous fire. null: not at all."""


class FiresSchema(msgspec.Struct, frozen=True):
    """A schedule and its next fires."""

    description: str
    """The schedule in plain English."""
    timezone: str | UnsetType
    """The time zone of the schedule, or of the first of several. Missing if the job follows others."""
    fires: list[FireSchema]
    warnings: list[FieldErrorSchema] | UnsetType = UNSET
    """Likely mistakes in the schedules, with what to write instead. Only in previews."""


class _PreviewName(Document, frozen=True, gc=False):
    """The name whose hash gives the value of `H` in a schedule. It need not belong to a job."""

    name: Text = ""


class ScheduleRoutes(ContextResource, tag="schedules"):
    @route("GET /v1/zones", Permission.VIEW, tag="jobs")
    async def list_zones(self, request: Request) -> dict[str, str]:
        """The IANA time zones of all jobs that have one of their own, by job."""
        jobs = cooperatively([*self._visibility_of(request).jobs.values()])
        return {stored.value.name: stored.value.timezone async for stored in jobs if stored.value.timezone}

    @route("GET /v1/jobs/{job}/next", Permission.VIEW)
    async def next_fires(self, request: Request, stored: ExistingJob, count: FireCount) -> FiresSchema:
        """The job's next fires. A disabled, expired or dependent job has none."""
        job = stored.value
        if job.dependency is not None:
            return FiresSchema(describe_schedule(job), UNSET, [])
        count = 0 if is_spent(self._mirror, job) else count
        return await self._fires(job, count, early_fires(state_of(self._mirror, job.name)))

    @route("GET /v1/schedule/descriptions", Permission.VIEW)
    async def describe_schedules(self, request: Request, names: JobNames) -> dict[str, str]:
        """The schedules of several jobs in plain English.

        200: By job. The text is empty if this server can't read the schedule. Unknown jobs are left out."""
        sees = self._visibility_of(request).sees
        descriptions: dict[str, str] = {}
        async for name in cooperatively(names):
            stored = find_job(self._mirror, name)
            if stored is not None and sees(stored.value.name):
                job = stored.value
                is_readable = job.dependency is not None or readable_schedule(job) is not None
                descriptions[name] = describe_schedule(job) if is_readable else ""
        return descriptions

    @route("POST /v1/schedule/preview", Permission.SIGN_IN)
    async def preview_schedule(self, request: Request, body: _PreviewBody) -> FiresSchema:
        """The next fires of any schedule, without creating a job.

        body: The fields of a job that say when it fires.
        name: The job's name, from which `H`, `R` and `~` are drawn."""
        count = body.pop("count", None)
        count = DEFAULT_FIRES if count is None else validate_count("count", count, MAX_FIRES)
        timing = {field: body[field] for field in TIMING_FIELDS if field in body}
        name = parse_document(_PreviewName, body).name
        job = msgspec.structs.replace(parse_document(Job, add_time_offsets({**timing, "name": "preview"})), name=name)
        if not job.schedule and not job.schedules:
            raise invalid("schedule", "is missing: write one such as @every 10s or 0 30 2 * * *")
        if errors := find_budget_errors(job):
            raise SpecError(errors)
        fires = await self._fires(job, count)
        warnings = [FieldErrorSchema(*mistake) for mistake in find_schedule_mistakes(job)]
        return msgspec.structs.replace(fires, warnings=warnings or UNSET)

    async def _fires(self, job: Job, count: int, early: Sequence[TimeNs] = ()) -> FiresSchema:
        """Return the job's schedule in words, its (first) time zone and its next fires. Raises SpecError."""
        exclusions = self._context.exclusions
        now = self._now()

        def search() -> FiresSchema:
            schedule, errors = validate_timing(job)
            if errors:
                raise SpecError(errors)
            fires = next_fires(exclusions, job, schedule, now, count, early)
            return FiresSchema(describe_schedule(job), schedule.zone.name, fires)

        return await _SEARCH_THREAD.run(search)


def next_fires(
    exclusions: Exclusions, job: Job, schedule: Schedule, now: TimeNs, count: int, early: Sequence[TimeNs] = ()
) -> list[FireSchema]:
    """Return the job's next `count` fires after `now`, except excluded fires and the fires that already ran `early`.
    There are fewer if the schedule ends or the job is disabled."""
    fires: list[FireSchema] = []
    for previous, fire in pairwise((now, *exclusions.next_fires(job, schedule, now, count, early))):
        described = describe_fire(schedule, fire, previous)
        dst = described.shift or (_CLOCK_CHANGED if described.clock_changed else None)
        fires.append(FireSchema(format_rfc3339(fire), described.local, dst))
    return fires


def describe_schedule(job: Job) -> str:
    """Describe in plain English when the job fires. Its schedules must be readable."""
    if job.dependency is not None:
        return f"After {describe_dependency(job.dependency)}"
    words: list[str] = []
    for text, zone in [(job.schedule, ""), *((entry.schedule, entry.timezone) for entry in job.schedules)]:
        if text:
            words.append(describe(text, job.hash_id or job.name, job.hash, zone))
    if job.spread and words:  # An external job needs no schedule.
        words[-1] += f"; delayed by a fixed part of {format_duration(job.spread)}, derived from the job's name"
    return "; and ".join(words)
