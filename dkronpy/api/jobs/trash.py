"""The routes that list deleted jobs, bring them back and delete them for good."""

import asyncio
from contextlib import suppress
from itertools import chain
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of, raise_refusals
from dkronpy.api.base.describe import Doc, JobDocument
from dkronpy.api.base.parameters import PathText
from dkronpy.api.base.query import QueryText
from dkronpy.api.base.responses import HttpError, JsonResponse, respond_bytes
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp
from dkronpy.api.jobs.admission import admit
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.doors import door_of
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.deleted_job import DeletedJob, TrashId
from dkronpy.core.model.job import Job
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.writing import RecordExistsError
from dkronpy.util.work import finish

WAIT_SECONDS: Final = 10.0
"""How long a request waits for the leader to bring back a job's runs and versions."""


class DeletedJobSchema(msgspec.Struct, frozen=True):
    """A deleted job, which can be brought back until it expires."""

    name: str
    chain: str
    """The chain of which it was a step, if any."""
    steps: tuple[str, ...]
    """The steps that come back with it, if it is a chain."""
    deleted_at: Timestamp
    deleted_by: str
    expires_at: Timestamp
    uses: list[str]
    """What must exist for it to be brought back, such as `secret db` or `variable CACHE`."""


class _TrashParameters(msgspec.Struct, kw_only=True):
    name: Annotated[QueryText, Doc("Only jobs with this name.")]


class TrashRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/deleted-jobs", Permission.VIEW)
    async def list_deleted_jobs(self, request: Request, query: _TrashParameters) -> list[DeletedJobSchema]:
        """List the jobs that were deleted in the last 7 days and can be brought back, the last deleted first."""
        names = [query.name] if query.name else self._mirror.trash_by_job
        records = [record for name in names for _, record in self._find(request, name, Permission.VIEW)]
        return [_describe(record) for record in sorted(records, key=lambda record: -record.since)]

    @route("POST /v1/deleted-jobs/{name}/undelete", Permission.EDIT, errors=[404, 409, 503, 507])
    async def undelete_job(self, request: Request, name: PathText) -> JsonResponse[JobDocument]:
        """Bring back the last deleted job of this name, with its counters, versions, runs and steps.

        Its links, ping URL, silences and delayed runs don't come back. If a run from before the deletion is still in
        flight, the versions and runs follow when it has ended."""
        last = self._require(request, name)[0]
        steps = (step for step in last[1].job.steps if step not in self._mirror.chains.get(name, ()))
        deleted = {pair[1].job.name: pair for pair in (last, *(self._require(request, step)[0] for step in steps))}
        jobs = [self._as_it_returns(record) for _, record in deleted.values()]
        admission = finish(admit(jobs, door_of(self._context, request, Dialect.BACKUP)))
        if errors := [(field, message) for _, field, message in admission.errors]:
            raise HttpError(409, f"job {name!r} can't be brought back: {SpecError(errors)}", errors)
        for plan in admission.plans.values():
            raise_refusals(plan.refusals)
        if taken := next((each for each in deleted if each in self._mirror.jobs), None):
            raise RecordExistsError("name", f"another job is called {taken!r} now: rename that first")
        for each in chain.from_iterable(admission.batches):
            job = admission.plans[each].job
            await self._catalog.jobs.undelete(
                deleted[each][0], job, by=author_of(request), whole_chain=bool(jobs[0].steps)
            )
        await self._mirror.compiler.compile_pending(jobs)
        with suppress(TimeoutError):  # The job is back, and the next leader does the rest.
            async with asyncio.timeout(WAIT_SECONDS):
                for id, record in deleted.values():
                    if not any(run.run_id <= record.since for run in self._mirror.in_flight() if run.job == id[0]):
                        await self._mirror.wait_until_absent(self._mirror.keys.trash, id)
        return respond_bytes(request, self._context.job_body(request, self._context.require_job(name)))

    def _as_it_returns(self, record: DeletedJob) -> Job:
        job = msgspec.structs.replace(record.job, source="", removed_from="")
        for rename in self._mirror.past_renames:  # Its parents may have new names.
            if rename.at > record.since and rename.old != job.name:
                job = rename.job(job)
        for variable in record.variables:
            if not (self._mirror.settings and variable in self._mirror.settings.value.env):
                fix = f"set it with dkron settings set --env {variable}=VALUE"
                raise HttpError(409, f"job {job.name!r} can't be brought back: it uses the variable {variable}: {fix}")
        return job

    @route("DELETE /v1/deleted-jobs/{name}", Permission.EDIT, errors=[404, 503, 507])
    async def purge_job(self, request: Request, name: PathText) -> list[DeletedJobSchema]:
        """Delete all deleted jobs of this name for good, with their versions and runs. The audit log keeps its events.
        Returns these jobs."""
        records = self._require(request, name)
        for step in {step for _, record in records for step in record.job.steps}:
            records += [pair for pair in self._find(request, step, Permission.EDIT) if pair[1].job.chain == name]
        for id, _ in records:
            await self._catalog.trash.purge(id, by=author_of(request))
        return [_describe(record) for _, record in records]

    def _find(self, request: Request, name: str, permission: Permission) -> list[tuple[TrashId, DeletedJob]]:
        access = self._visibility_of(request).access
        return [pair for pair in self._catalog.trash.find(name) if access.allows(permission, name, pair[1].job)]

    def _require(self, request: Request, name: str) -> list[tuple[TrashId, DeletedJob]]:
        if records := self._find(request, name, Permission.EDIT):
            return records
        raise HttpError(
            404, f"there is no deleted job {name[:200]!r} that you may edit: GET /v1/deleted-jobs lists them"
        )


def _describe(record: DeletedJob) -> DeletedJobSchema:
    return DeletedJobSchema(
        record.job.name,
        record.job.chain,
        record.job.steps,
        format_rfc3339(record.since),
        record.by,
        format_rfc3339(record.expires),
        record.uses,
    )
