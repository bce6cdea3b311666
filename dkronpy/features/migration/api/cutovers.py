"""The routes that cut jobs over from their old scheduler, and roll them back. The counterpart is the same job at the
old scheduler. Until its cutover, the job here is a shadow, whose fires start nothing."""

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated

import msgspec
from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.access import FORBIDDEN_HEADERS, author_of, caller
from dkronpy.api.base.context import ApiHooks
from dkronpy.api.base.parameters import InBody, WritableJob
from dkronpy.api.base.responses import HttpError, invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.core.model.auth.role_limits import find_refusals
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Time
from dkronpy.features.migration.api.redaction import ChainRedaction
from dkronpy.features.migration.compare.assessment import runs_nowhere
from dkronpy.features.migration.compare.readiness import find_wait
from dkronpy.features.migration.model.migration import Counterpart, Migration, OldScheduler
from dkronpy.features.migration.store.comparisons import ComparisonStore
from dkronpy.features.migration.store.migrations import (
    MigrationWriter,
    get_migration,
    is_rolling_back,
    migrating_jobs,
    root_ancestors,
)
from dkronpy.storage.catalog.mirror import Mirror


class CutoverRequestBody(Document, frozen=True, gc=False, omit_defaults=True):
    by_hand: bool = False
    """Only let the job's fires wait. You switch the old scheduler, and then send `POST /v1/jobs/{job}/switch`."""


class FinishCutoverBody(Document, frozen=True, gc=False, omit_defaults=True):
    at: Time = None
    """When you switched the old scheduler; now, if it is not given."""


_CutoverBody = Annotated[CutoverRequestBody, InBody()]
_FinishBody = Annotated[FinishCutoverBody, InBody()]
_CounterpartBody = Annotated[Counterpart, InBody(required=True)]


class MigrationSide(StrEnum):
    """Which scheduler runs a job that is being migrated."""

    THERE = "there"
    """The old scheduler runs the job, and here it is a shadow."""
    CUTTING_OVER = "taking"
    HERE = "here"
    ROLLING_BACK = "giving_back"


class MoveSchema(msgspec.Struct, frozen=True):
    """A job that has a counterpart at its old scheduler."""

    job_name: str
    scheduler: OldScheduler
    side: MigrationSide
    by_hand: bool
    """Whether the cutover waits for a user."""
    fires_wait_since: Timestamp | None
    """Since when its fires have been waiting for the end of the cutover."""
    waiting: str
    """Why the cutover is not done yet."""
    failure: str
    """Why the newest cutover was called off."""
    cut: Timestamp | None
    """The time of the newest cutover. One side has run the fires up to this time, and the other runs the rest."""


def side_of(job: Job, migration: Migration | None) -> MigrationSide:
    if migration is None or migration.switch is None:
        return MigrationSide.THERE if job.shadow else MigrationSide.HERE
    return MigrationSide.ROLLING_BACK if is_rolling_back(job, migration.switch) else MigrationSide.CUTTING_OVER


def describe_migration(job: Job, migration: Migration) -> MoveSchema:
    cutover = migration.switch
    return MoveSchema(
        job_name=job.name,
        scheduler=migration.counterpart.scheduler,
        side=side_of(job, migration),
        by_hand=cutover is not None and cutover.by_hand,
        fires_wait_since=time_or_null(job.since if job.awaits_cutover else None),
        waiting="" if cutover is None else cutover.waiting,
        failure=migration.failure,
        cut=time_or_null(migration.cut),
    )


@dataclass(eq=False, repr=False)
class CutoverRoutes(ContextResource, tag="jobs"):
    _migrations: MigrationWriter
    _comparisons: ComparisonStore
    _refresh: Callable[[], Awaitable[str]]
    """Has the leader poll the old schedulers."""

    @route("GET /v1/moves", Permission.VIEW)
    async def moves(self, request: Request) -> list[MoveSchema]:
        """The jobs that have a counterpart at an old scheduler, and who runs them. Sorted by name."""
        jobs = self._visibility_of(request).jobs
        return [self._describe(request, job.name) for job, _ in migrating_jobs(self._mirror) if job.name in jobs]

    @route("PUT /v1/jobs/{job}/counterpart", Permission.ADMIN, errors=[409, 503, 507])
    async def set_counterpart(self, request: Request, job: WritableJob, body: _CounterpartBody) -> None:
        """Say where the job's old scheduler has it. The cluster then watches it there, and can cut it over."""
        # Only an administrator may do this, because nodes read and change the files that a counterpart names.
        await self._migrations.set_counterpart(job.name, body, by=author_of(request))

    @route("DELETE /v1/jobs/{job}/counterpart", Permission.ADMIN, errors=[409, 503, 507])
    async def forget_counterpart(self, request: Request, job: WritableJob) -> None:
        """Forget the job's counterpart and its comparison. Both sides stay as they are."""
        await self._migrations.set_counterpart(job.name, None, by=author_of(request))

    @route("POST /v1/jobs/{job}/take", Permission.EDIT, status=202, errors=[409, 503, 507])
    async def take_over(self, request: Request, job: WritableJob, body: _CutoverBody) -> MoveSchema:
        """Stop a shadow at its old scheduler, and run it here from the next fire on. Returns at once.

        Asking again changes nothing. Dependent jobs move with their parents.

        202: The request is stored. `GET /v1/moves` shows its progress."""
        return await self._request_cutover(request, job, body.by_hand, shadow=False)

    @route("POST /v1/jobs/{job}/give-back", Permission.EDIT, status=202, errors=[409, 503, 507])
    async def give_back(self, request: Request, job: WritableJob, body: _CutoverBody) -> MoveSchema:
        """Let the old scheduler run the job again from the next fire on, and keep it here as a shadow. Returns at once.

        For a shadow, this resumes the job at its old scheduler if it is stopped there.

        202: The request is stored. `GET /v1/moves` shows its progress."""
        return await self._request_cutover(request, job, body.by_hand, shadow=True)

    @route("POST /v1/jobs/{job}/switch", Permission.EDIT, errors=[409, 503, 507])
    async def finish_switch(self, request: Request, job: WritableJob, body: _FinishBody) -> MoveSchema:
        """Finish a manual cutover, after you have stopped or started the job at its old scheduler.

        200: The job is on the other side."""
        now = self._now()
        if body.at is not None and body.at > now:
            raise invalid("at", "is in the future: write when you have switched the old scheduler")
        await self._migrations.end_manual_cutover(job.name, now if body.at is None else body.at, by=author_of(request))
        return self._describe(request, job.name)

    @route("DELETE /v1/jobs/{job}/switch", Permission.EDIT, errors=[409, 503, 507])
    async def cancel_switch(self, request: Request, job: WritableJob) -> MoveSchema:
        """Cancel a manual cutover, or a cutover whose fires don't wait yet. The old scheduler must be as it was.

        200: The job stays on its side."""
        await self._migrations.end_manual_cutover(job.name, None, by=author_of(request))
        return self._describe(request, job.name)

    async def _request_cutover(self, request: Request, job: Job, by_hand: bool, *, shadow: bool) -> MoveSchema:
        """Request a cutover, or with `shadow` a rollback. A dependent job only follows its ancestors."""
        migration = get_migration(self._mirror, job.name)
        if not job.parents or migration is None:
            if migration is not None and not by_hand:
                _require_old_user(request, job, migration)
                if shadow and await self._runs_nowhere(job, migration):
                    await self._migrations.request_resumption(job.name, by=author_of(request))
                    return self._describe(request, job.name)
            if by_hand and not shadow and job.shadow and not job.awaits_cutover:
                await self._require_no_blocker(request, job)
            await self._migrations.request_cutover(job.name, shadow=shadow, by=author_of(request), by_hand=by_hand)
            return self._describe(request, job.name)
        for root in root_ancestors(self._mirror, job):
            side = side_of(root, get_migration(self._mirror, root.name))
            if shadow != (side in (MigrationSide.THERE, MigrationSide.ROLLING_BACK)):
                named = repr(root.name) if root.name in self._visibility_of(request).jobs else "another job"
                raise HttpError(409, f"job {job.name!r} runs after {named}, and moves with it: switch that one")
        return self._describe(request, job.name)

    async def _require_no_blocker(self, request: Request, job: Job) -> None:
        """Raise HttpError 409 if the newest poll speaks against a cutover. One by hand asks no node by itself."""
        for record in (await self._comparisons.read_records([job.name])).values():
            if blocker := find_wait(job, record, self._now()):
                reason = ChainRedaction(self._mirror, self._visibility_of(request)).text(job, blocker.detail)
                raise HttpError(409, f"job {job.name!r} can't be cut over: {reason}")

    async def _runs_nowhere(self, job: Job, migration: Migration) -> bool:
        if not job.shadow:
            return False
        if not (records := await self._comparisons.read_records([job.name])):  # the job has just been imported
            await self._refresh()
            records = await self._comparisons.read_records([job.name])
        return any(runs_nowhere(job, migration, record) for record in records.values())

    def _describe(self, request: Request, name: str) -> MoveSchema:
        job = self._context.require_job(name).value
        migration = ChainRedaction(self._mirror, self._visibility_of(request)).migration(job)
        if migration is None:
            raise HttpError(409, f"job {name!r} no longer has an old scheduler")
        return describe_migration(job, migration)


def _require_old_user(request: Request, job: Job, migration: Migration) -> None:
    """Raise HttpError 403 unless the caller may run commands as the user of the job's counterpart. The job's own user
    proves nothing, because its editors can change that."""
    user = migration.counterpart.user or migration.user
    if user is None:
        return
    old_job = replace(job, executor="shell", executor_config={"command": "true", "su": user})
    if find_refusals(caller(request).access, job, old_job):
        who = f"the user {user!r}" if user else "its own user"
        text = f"the old scheduler runs job {job.name!r} as {who}, and your roles don't allow commands as that user"
        raise HttpError(403, f"{text}: ask an administrator to switch it", headers=FORBIDDEN_HEADERS)


class MigrationHooks(ApiHooks):
    """Lets lists of jobs be filtered by whether a job has a counterpart."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    def jobs_marked(self, mark: str) -> Iterable[str]:
        return (job.name for job, _ in migrating_jobs(self._mirror)) if mark == "counterpart" else ()
