"""/v1/jobs: list, read, create, replace, change, delete, toggle and run jobs."""

import asyncio
from collections.abc import Callable
from functools import partial
from operator import attrgetter, itemgetter
from typing import Annotated, Any, Final
from urllib.parse import quote

import msgspec
from aiohttp.web import Request, Response

from dkronpy.api.base import requests, responses
from dkronpy.api.base.access import author_of, caller, check_environment, raise_refusals, require_writable
from dkronpy.api.base.days import with_days
from dkronpy.api.base.describe import ETAG, Doc, HttpHeader, JobDocument, JsonObject, extended_json, schema_ref
from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.job_json import NEVER
from dkronpy.api.base.parameters import Deferred, ExistingJob, InBody, JobName
from dkronpy.api.base.query import Alias, OptionalText, QueryFlag, SortOrder, TakeFlag, TextFlag, choice, integer
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import describe_run
from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.api.base.unknown_names import is_tolerant
from dkronpy.api.jobs.apply_plan import JobPlan
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.doors import admit_allowed, door_of
from dkronpy.api.jobs.folders import JobFilters, folders_by
from dkronpy.api.jobs.merge_patch import apply_job_patch
from dkronpy.api.jobs.node_filters import read_node_filter
from dkronpy.api.jobs.placement import node_warnings
from dkronpy.api.jobs.validation import (
    find_last_fire_warnings,
    find_warnings,
    name_in,
)
from dkronpy.core.dkron_compat import lowercase_keys
from dkronpy.core.model.auth.chain_rights import find_deletion_refusals
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import build_trigger_env
from dkronpy.core.model.records import IdempotentRequest, TriggerRecord
from dkronpy.core.model.trigger_requests import RunSpec, parse_trigger, to_trigger
from dkronpy.core.model.unknown_fields import find_unknown_fields
from dkronpy.core.options.dkron_compat import Notes
from dkronpy.core.options.hidden_options import find_marker_fields, restore_hidden_options
from dkronpy.core.schedule.zones import add_time_offsets
from dkronpy.core.values.fields import check_name
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.jobs import JobWriteResult
from dkronpy.util.tasks import shielded
from dkronpy.util.time_slices import cooperatively

_DEFINITION_SORTS: Final = ("displayname", "schedule", "timezone", "owner", "executor", "disabled")
_STATE_SORTS: Final = ("status", "success_count", "error_count", "last_success", "last_error")
_Warnings = responses.FieldErrors
_SORTS: Final = ("id", "name", *_DEFINITION_SORTS, *_STATE_SORTS, "next")

_BODY_DOC: Final = Doc(
    "The schema describes the stored form of values. Other forms are accepted, too: numbers and booleans for strings, "
    "strings for numbers, `5min` for `5m`, local times, and `executor_config.env` as an object or a list."
)
_WholeJob = Annotated[bytes, InBody(schema_ref("JobDefinition"), requests.read_body, required=True), _BODY_DOC]
_JobFields = Annotated[bytes, InBody(schema_ref("JobFields"), requests.read_body, required=True), _BODY_DOC]
_RunOnCreate = Annotated[TextFlag, Alias("runoncreate"), Doc("Run the job as soon as it is stored.")]
_EXTRA_FIELDS: Final = {"run": schema_ref("Run"), "warnings": schema_ref("Warnings")}
_WRITTEN_DOC: Final = Doc("The stored job, with any warnings; with `runoncreate` also the group of its run.")
_LOCATION: Final = HttpHeader("Location", required=True)
_StoredJob = Annotated[Response, extended_json("Job", **_EXTRA_FIELDS), ETAG, _LOCATION, _WRITTEN_DOC]
_TriggeredJob = Annotated[Response, extended_json("Job", "run", **_EXTRA_FIELDS), HttpHeader("Location")]
_TriggerBody = Annotated[JsonObject, InBody(RunSpec)]
_edit_route: Final = partial(route, permission=Permission.EDIT, errors=[409], headers=requests.PRECONDITIONS)


class _JobPage(msgspec.Struct, kw_only=True):
    sort: Annotated[str, choice(_SORTS), Alias("_sort")] = "name"
    order: SortOrder = "ASC"
    start: Annotated[int | None, integer(), Alias("_start")]
    """First job of the slice, counted from 0."""
    end: Annotated[int | None, integer(), Alias("_end")]
    """The slice ends before this job."""


class _JobListQuery(JobFilters, kw_only=True):
    by: OptionalText
    folder: OptionalText
    scripts: QueryFlag = True
    page: Deferred[_JobPage]


class JobRoutes(ContextResource, tag="jobs"):
    def _replay_run(self, request: Request, replayed: IdempotentRequest) -> Response:
        return self._respond_run(request, self._replayed_job(request, replayed), int(replayed.id))

    def _replay_write(self, request: Request, replayed: IdempotentRequest, status: int = 200) -> Response:
        run_id = int(replayed.id) if replayed.id else None
        written = JobWriteResult(self._replayed_job(request, replayed), replayed.created, run_id)
        return self._respond(request, written, status=201 if replayed.created else status)

    @route("GET /v1/jobs/{job}", Permission.VIEW)
    async def get_job(
        self, request: Request, stored: ExistingJob
    ) -> Annotated[responses.JsonResponse[JobDocument], ETAG]:
        """A job."""
        body = self._context.job_body(request, stored)
        return responses.respond_bytes(request, body, headers={"ETag": requests.etag(stored.revision)})

    @route("GET /v1/jobs", Permission.VIEW)
    async def list_jobs(
        self, request: Request, read_query: Deferred[_JobListQuery]
    ) -> responses.CountedList[JobDocument]:
        """All jobs, or those that match all filters. `tags[KEY]=VALUE` and `metadata[KEY]=VALUE` are filters, too.

        by: How jobs are sorted into folders: `name` (up to the first `-` or `_`, if several jobs share that), `owner`,
            `tag`, `group`, `calendar`, `metadata` (by key) or `metadata[KEY]`.
        folder: With `by`: only jobs in this folder. If empty, jobs that are in none.
        scripts: `false` leaves out `executor_config.script`, which can be long."""
        visibility = self._visibility_of(request)
        # The unfiltered list is cached as a whole.
        if "?" not in request.raw_path:
            headers = {"X-Total-Count": str(len(visibility.jobs))}
            return responses.respond_bytes(request, await self._context.job_json.all(visibility), headers=headers)
        query = read_query()
        jobs = await query.select(request, self._context)
        if query.by is not None or query.folder is not None:
            folders = await folders_by(query.by or "", visibility.jobs)
            folder = query.folder or ""
            jobs = [stored async for stored in cooperatively(jobs) if folder in (folders(stored.value) or ("",))]
        body = await self._context.job_json.array(await self._sort_and_slice(jobs, query.page()), visibility)
        if not query.scripts and b'"script":' in body:
            body = await responses.join_array(map(_without_script, msgspec.json.decode(body, type=list[msgspec.Raw])))
        return responses.respond_bytes(request, body, headers={"X-Total-Count": str(len(jobs))})

    @_edit_route("POST /v1/jobs", status=201, replay=partial(_replay_write, status=201))
    async def create_job(self, request: Request, body: _WholeJob, take: TakeFlag, run: _RunOnCreate) -> _StoredJob:
        """Create or replace a job. A replaced job keeps its counters and dependents. A job in the short form, with
        `command`, `script` or `url` at the top level, means what it does in a file. Any other job means what it does in
        Dkron: `every_node` is true by default, and a job without an executor is stored with a warning.

        Invalid values that Dkron accepts, such as null for an option, are ignored or corrected, and listed in
        `warnings`. With `If-Match` or `If-None-Match`, they are errors. The same applies to PUT and PATCH.

        Only this route reads a command without `shell` as Dkron does: `$` and `*` are plain text, and a redirection of
        the output is dropped. Every route refuses other operators, such as `&&`."""
        return await self._put(request, *_decode_job(body), status=201, take=take, run=run)

    @_edit_route("PATCH /v1/jobs", replay=_replay_write, documented=["take"])
    async def patch_named_job(self, request: Request, body: _WholeJob, take: TakeFlag, run: _RunOnCreate) -> _StoredJob:
        """Merge the body into the job that it names (RFC 7396), or create the job.

        201: The job is new."""
        data, notes = _decode_job(body or b"{}")
        name = name_in(data)
        if name is None or self._visibility_of(request).get_job(name) is None:
            return await self._put(request, data, notes, status=201, take=take, run=run)
        return await self._patch(request, name, data, notes, take=take)

    @_edit_route("PUT /v1/jobs/{job}", replay=_replay_write)
    async def replace_job(
        self, request: Request, name: JobName, body: _JobFields, take: TakeFlag, run: _RunOnCreate
    ) -> _StoredJob:
        """Create or replace the job. The body must not contain another name.

        201: The job is new."""
        data, notes = _decode_job(body or b"{}")
        _check_same_name(data, name)
        return await self._put(request, {**data, "name": name}, notes, status=200, take=take, run=run)

    @_edit_route("PATCH /v1/jobs/{job}", replay=_replay_write)
    async def patch_job(self, request: Request, name: JobName, body: _JobFields, take: TakeFlag) -> _StoredJob:
        """Merge the body into the job (RFC 7396). null resets a field to its default.

        An object also changes single entries of `env`, `headers`, a JSON `body` and other options that the job shows as
        text, and null removes an entry. A text or a list replaces such an option."""
        return await self._patch(request, name, *_decode_job(body or b"{}"), take=take)

    async def _patch(self, request: Request, name: str, data: JsonObject, notes: Notes, take: bool) -> _StoredJob:
        _check_same_name(data, name)
        expect = requests.expected_revision(request, self._context.require_job(name).revision)
        warnings: Notes = []

        def change(old: Job) -> Job:
            if data == {"disabled": True}:  # This must also work if the job's channel or secret is missing.
                warnings[:] = find_warnings(old)
                return require_writable(request, old, msgspec.structs.replace(old, disabled=True))
            plan = self._admit(request, apply_job_patch(old.to_document(), data))
            warnings[:] = plan.warnings
            return plan.job

        written = await self._catalog.jobs.change(name, change, by=author_of(request), expect=expect, take=take)
        await self._mirror.compiler.compile_pending([written.job.value])
        return self._respond(request, written, status=200, warnings=notes + warnings)

    @_edit_route("DELETE /v1/jobs/{job}", errors=[409, 503, 507])
    async def delete_job(
        self, request: Request, name: JobName, take: TakeFlag, force: QueryFlag
    ) -> responses.JsonResponse[JobDocument]:
        """Delete a job without dependents, or a chain with its steps. It can be brought back for 7 days.

        Its executions in flight continue, but a chain starts no further steps. A single step stays until the open runs
        of its chain have ended. Returns the deleted job.

        force: Delete a chain even if a run has yet to run a step with `on`."""
        stored = self._context.require_job(name)
        body = self._context.job_body(request, stored)
        expect = requests.expected_revision(request, stored.revision)
        visibility = self._visibility_of(request)
        raise_refusals([*find_deletion_refusals(visibility.access, self._mirror.chains, stored.value)])
        delete = partial(self._catalog.chains.delete, by=author_of(request), take=take, can_see=visibility.sees)
        await shielded(
            asyncio.ensure_future(delete(name, expect=expect, force=force))
        )  # A chain takes several commits.
        return responses.respond_bytes(request, body)

    @_edit_route("POST /v1/jobs/{job}/toggle", replay=_replay_write)
    async def toggle_job(self, request: Request, name: JobName) -> _StoredJob:
        """Disable an enabled job, or enable a disabled one."""
        expect = requests.expected_revision(request, self._context.require_job(name).revision)

        def toggle(job: Job) -> Job:
            return require_writable(request, job, msgspec.structs.replace(job, disabled=not job.disabled))

        written = await self._catalog.jobs.change(name, toggle, by=author_of(request), expect=expect)
        return self._respond(request, written, status=200)

    @route("POST /v1/jobs/{job}", Permission.RUN, errors=[409], replay=_replay_run, operation_id="runJobShort")
    @route("POST /v1/jobs/{job}/run", Permission.RUN, errors=[409], replay=_replay_run)
    async def run_job(self, request: Request, stored: ExistingJob, data: _TriggerBody) -> _TriggeredJob:
        """Run the job now, even if it is disabled, or at a later time. Returns before the run has started.

        at: When to run; default: now. Pauses, exclusions, `disabled` and `catchup` affect a run at a later time like a
            fire of the schedule.
        type: Free text, such as `deploy`.
        parameters: Values of the job's parameters, as strings or as JSON values of their types.
        env: Added to the run's environment; at most 64,000 bytes.
        nodes: Run only on these of the job's nodes.
        tags: Run only on those of the job's nodes that have these tags. As in a job, a tag can have a count.
        200: The job, and the run's group. The trigger is stored, so the run starts as soon as there is a leader."""
        name = stored.value.name
        spec = parse_trigger(add_time_offsets({**data, "timezone": stored.value.timezone}))
        usable = self._context.usable_secrets(request)

        def trigger(job: Job, now: TimeNs) -> TriggerRecord:
            check_environment(request, self._mirror, job, spec.env)
            dated = with_days(spec, job, now)
            record = to_trigger(dated, job.parameters, now=now, by=author_of(request), usable_secrets=usable)
            only = read_node_filter(self._services, job, spec)
            return msgspec.structs.replace(record, traceparent=traceparent_of(request), only=only)

        run_id = await self._catalog.requests.trigger(name, trigger)
        assert run_id is not None, "a trigger without conditions is always written"
        warnings = find_unknown_fields(RunSpec, data)
        return self._respond_run(request, self._mirror.jobs.get(name, stored), run_id, warnings)

    def _respond_run(self, request: Request, job: Versioned[Job], run_id: int, warnings: _Warnings = ()) -> Response:
        body = _extend_job_json(self._context.job_body(request, job), run_id, warnings)
        return responses.respond_bytes(request, body, headers={"Location": request.path})

    def _replayed_job(self, request: Request, replayed: IdempotentRequest) -> Versioned[Job]:
        """Return the job that a repeated request has written or triggered. Raises HttpError 410 if it is gone."""
        stored = self._visibility_of(request).get_job(replayed.job)
        if stored is None:
            raise result_gone(f"job {replayed.job!r}")
        return stored

    async def _put(
        self, request: Request, data: JsonObject, notes: Notes, *, status: int, take: bool, run: bool
    ) -> Response:
        """Create or replace a job. Responds with 201 if it is new, and with `status` if it was replaced."""
        stored = self._visibility_of(request).get_job(name_in(data) or "")
        expect = requests.expected_revision(request, 0 if stored is None else stored.revision)
        if find_marker_fields(data):
            data = await self._restore_secrets(request, data)
        plan = self._admit(request, data)
        if run:
            # The run gets no values, so this raises an error if a parameter needs one.
            build_trigger_env(plan.job.parameters, {}, {})
        written = await self._catalog.jobs.put(
            plan.job,
            by=author_of(request),
            expect=expect,
            run=run,
            traceparent=traceparent_of(request) if run else "",
            take=take,
            make=lambda current: plan.job if current is plan.old else self._admit(request, data).job,
        )
        await self._mirror.compiler.compile_pending([plan.job])
        return self._respond(request, written, 201 if written.created else status, notes + plan.warnings)

    async def _restore_secrets(self, request: Request, data: dict[str, Any]) -> dict[str, Any]:
        """Replace the placeholders of secret options by their values, each from the job's newest version that has the
        value and that the caller may edit. So users can bring back an earlier version, also of a deleted job."""
        try:
            name = check_name(name_in(data) or "")
        except ValueError:  # The job's validation reports the name.
            return data
        for edit in reversed(await self._catalog.jobs.list_edits(name)):
            if edit.job is not None and caller(request).access.allows(Permission.EDIT, name, edit.job):
                data = restore_hidden_options(data, edit.job)
        return data

    def _admit(self, request: Request, data: JsonObject) -> JobPlan:
        door = door_of(self._context, request, _dialect_of(request))
        door.is_tolerant = is_tolerant(request)
        return admit_allowed(data, door)

    def _respond(self, request: Request, written: JobWriteResult, status: int, warnings: _Warnings = ()) -> Response:
        """Respond with the job, the run that was triggered for it, and warnings."""
        stored = written.job
        last_fire_warnings = find_last_fire_warnings(stored.value, self._context.exclusions)
        warnings = [*warnings, *last_fire_warnings, *node_warnings(self._services)(stored.value)]
        body = _extend_job_json(self._context.job_body(request, stored), written.run_id, warnings)
        name = stored.value.name
        location = f"/v1/jobs/{name if name.isascii() else quote(name)}"
        headers = {"Location": location, "ETag": requests.etag(stored.revision)}
        return responses.respond_bytes(request, body, status=status, headers=headers)

    async def _sort_and_slice(self, jobs: list[Versioned[Job]], page: _JobPage) -> list[Versioned[Job]]:
        """Return the requested page of `jobs`, which are sorted by name."""
        if page.sort in ("id", "name"):
            return (jobs if page.order == "ASC" else jobs[::-1])[page.start : page.end]
        await self._mirror.compiler.compile_pending(stored.value for stored in jobs)
        key = self._sort_key(page.sort)
        pairs = [(key(stored), stored) async for stored in cooperatively(jobs)]
        pairs.sort(key=itemgetter(0), reverse=page.order == "DESC")
        return [stored for _, stored in pairs[page.start : page.end]]

    def _sort_key(self, field: str) -> Callable[[Versioned[Job]], Any]:
        if field in _DEFINITION_SORTS:
            return attrgetter(f"value.{field}")
        if field in _STATE_SORTS:
            lowest = "" if field == "status" else 0
            return lambda stored: getattr(state_of(self._mirror, stored.value.name), field) or lowest
        return lambda stored: self._context.job_json.next_fire(stored) or NEVER


def _dialect_of(request: Request) -> Dialect:
    """Programs for Dkron send no conditional requests. The dashboard and the command line do."""
    if request.method == "POST":
        return Dialect.POSTED if requests.is_conditional(request) else Dialect.DKRON
    return Dialect.OWN if requests.is_conditional(request) else Dialect.LENIENT


def _without_script(encoded: msgspec.Raw) -> bytes:
    job = msgspec.json.decode(encoded)
    (job["executor_config"] or {}).pop("script", None)
    return responses.encode(job)


def _extend_job_json(body: bytes, run_id: int | None, warnings: _Warnings) -> bytes:
    """Add the triggered run and the warnings, if there are any, to a job's cached JSON without decoding it."""
    if run_id is not None:
        body = b'%b,"run":%b}' % (body[:-1], responses.encode(describe_run(run_id)))
    if warnings:
        body = b'%b,"warnings":%b}' % (
            body[:-1],
            responses.encode([responses.FieldErrorSchema(*each) for each in warnings]),
        )
    return body


def _decode_job(raw: bytes) -> tuple[dict[str, Any], Notes]:
    """Return the JSON object in a body, and what was ignored in it. Raises HttpError 400."""
    data, notes = requests.decode_as_go(raw)
    return lowercase_keys(requests.as_object(data)), notes


def _check_same_name(data: dict[str, Any], name: str) -> None:
    if data.get("name") is not None and name_in(data) != name:
        raise responses.invalid("name", f"must be {name!r}, as in the path: POST /v1/jobs/{name}/rename renames it")
