"""/v1/jobs: list, read, create, replace, change, delete, toggle and run jobs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from operator import itemgetter
from typing import Any, Final
from urllib.parse import quote

import msgspec
from aiohttp import web

from dkronpy.api.base.access import by, caller, check_environment, needs, refuse, writable
from dkronpy.api.base.context import Context
from dkronpy.api.base.idempotency import gone, once
from dkronpy.api.base.job_json import NEVER, unhurried
from dkronpy.api.base.requests import (
    as_object,
    decode_as_go,
    etag,
    expected_revision,
    integer,
    is_conditional,
    json_object,
    present,
    read_body,
)
from dkronpy.api.base.responses import FieldError, answer_bytes, encode, invalid
from dkronpy.api.base.shapes import JOB_FIELDS, triggered
from dkronpy.api.base.surroundings import Surroundings
from dkronpy.api.jobs.folders import folders_by, selected
from dkronpy.api.jobs.placement import refusal_warnings
from dkronpy.api.jobs.validation import checked_job, merged, name_in, names_shadow, warnings_of
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import given
from dkronpy.core.model.records import Deed, TriggerRecord
from dkronpy.core.model.requests import TriggerSpec, parse_trigger, to_trigger
from dkronpy.core.model.unknown_fields import MAX_FOUND, unknown_fields
from dkronpy.core.options import processors
from dkronpy.core.options.dkron_compat import Notes
from dkronpy.core.options.hidden_options import stand_ins, with_hidden
from dkronpy.core.planner.dkron_compat import lenient, with_plain_keys
from dkronpy.core.schedule.zones import with_offsets
from dkronpy.core.values.fields import SpecError, check_name
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Versioned
from dkronpy.storage.catalog.writers.jobs import Written, parent_errors

_ANSWERED: Final = frozenset((*JOB_FIELDS, "run", "warnings"))
"""The fields of answers, which clients may send back."""


class JobRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._jobs = context.services.catalog.jobs
        self._job_json = context.job_json
        self._now = context.services.now

    def routes(self) -> list[web.RouteDef]:
        written = partial(once, self._context, again=self._written_again)
        run = once(self._context, self.run, self._run_again)
        return [
            web.get("/v1/jobs/{job}", self.get),
            web.get("/v1/jobs", self.all),
            web.post("/v1/jobs", once(self._context, self.create, partial(self._written_again, status=201))),
            web.patch("/v1/jobs", written(self.patch)),
            web.put("/v1/jobs/{job}", written(self.replace)),
            web.patch("/v1/jobs/{job}", written(self.patch)),
            web.delete("/v1/jobs/{job}", self.delete),
            web.post("/v1/jobs/{job}", run),
            web.post("/v1/jobs/{job}/run", run),
            web.post("/v1/jobs/{job}/toggle", written(self.toggle)),
        ]

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        stored = self._context.job(request.match_info["job"])
        return answer_bytes(request, self._context.job_body(request, stored), headers={"ETag": etag(stored.revision)})

    @needs(Need.VIEW)
    async def all(self, request: web.Request) -> web.Response:
        visibility = self._context.visibility(request)
        if "?" not in request.raw_path:
            count = len(visibility.jobs)
            return answer_bytes(request, await self._job_json.all(visibility), headers={"X-Total-Count": str(count)})
        jobs = selected(request, self._context)
        if "by" in request.query or "folder" in request.query:
            folders = folders_by(request.query.get("by", ""), visibility.jobs)
            folder = request.query.get("folder", "")
            jobs = [stored for stored in jobs if folder in (folders(stored.value) or ("",))]
        jobs = await self._sorted(request, jobs)
        start = integer(request, "_start", 0)
        end = integer(request, "_end", len(jobs))
        body = await self._job_json.array(jobs[start:end], visibility)
        return answer_bytes(request, body, headers={"X-Total-Count": str(len(jobs))})

    @needs(Need.EDIT)
    async def create(self, request: web.Request) -> web.Response:
        data, notes = _job_in(await read_body(request))
        return await self._put(request, data, notes, status=201)

    @needs(Need.EDIT)
    async def replace(self, request: web.Request) -> web.Response:
        name = request.match_info["job"]
        data, notes = _job_in((await read_body(request)) or b"{}")
        _same_name(data, name)
        return await self._put(request, {**data, "name": name}, notes, status=200)

    @needs(Need.EDIT)
    async def patch(self, request: web.Request) -> web.Response:
        """Merge the body into a job (RFC 7396). If the path has no name, the body names the job, which is created if it
        does not exist."""
        data, notes = _job_in((await read_body(request)) or b"{}")
        name = request.match_info.get("job")
        if name is None:
            named = name_in(data)
            if named is None or named not in self._context.visibility(request).jobs:
                return await self._put(request, data, notes, status=201)
            name = named
        _same_name(data, name)
        expect = expected_revision(request, self._context.job(name).revision)
        amended = Notes()

        def change(old: Job) -> Job:
            job, amended[:] = self._checked(request, self._context.surroundings(request), merged(old, data), old)
            return job

        written = await self._jobs.change(name, change, by=by(request), expect=expect, take=present(request, "take"))
        return self._written(request, written, status=200, warnings=_warnings(written, data, notes + amended))

    @needs(Need.EDIT)
    async def delete(self, request: web.Request) -> web.Response:
        stored = self._context.job(name := request.match_info["job"])
        body = self._context.job_body(request, stored)
        expect = expected_revision(request, stored.revision)
        sees = self._context.visibility(request).sees
        await self._jobs.delete(name, by=by(request), expect=expect, take=present(request, "take"), sees=sees)
        return answer_bytes(request, body)

    @needs(Need.EDIT)
    async def toggle(self, request: web.Request) -> web.Response:
        name = request.match_info["job"]
        expect = expected_revision(request, self._context.job(name).revision)
        written = await self._jobs.change(
            name, lambda job: writable(request, job, _toggled(job)), by=by(request), expect=expect
        )
        return self._written(request, written, status=200)

    @needs(Need.RUN)
    async def run(self, request: web.Request) -> web.Response:
        """Store a trigger and return at once. The body may contain the time, parameters and environment of the run."""
        name = request.match_info["job"]
        stored = self._context.job(name)
        data = await json_object(request)
        spec = parse_trigger(with_offsets({**data, "timezone": stored.value.timezone}))
        who, usable = by(request), self._context.usable_secrets(request)

        def trigger(job: Job, now: int) -> TriggerRecord:
            check_environment(request, job, spec.env)
            return to_trigger(spec, job.parameters, now=now, by=who, usable=usable)

        group = await self._context.services.catalog.requests.trigger(name, trigger)
        assert group is not None, "a trigger without conditions is always written"
        return self._ran(request, self._mirror.jobs.get(name, stored), group, unknown_fields(TriggerSpec, data))

    def _ran(
        self, request: web.Request, stored: Versioned[Job], group: int, warnings: Sequence[tuple[str, str]] = ()
    ) -> web.Response:
        body = _with_warnings(_with_run(self._context.job_body(request, stored), group), warnings)
        return answer_bytes(request, body, headers={"Location": request.path})

    def _run_again(self, request: web.Request, deed: Deed) -> web.Response:
        return self._ran(request, self._job_of(request, deed), int(deed.id))

    def _written_again(self, request: web.Request, deed: Deed, status: int = 200) -> web.Response:
        written = Written(self._job_of(request, deed), deed.created, int(deed.id) if deed.id else None)
        return self._written(request, written, status=201 if deed.created else status)

    def _job_of(self, request: web.Request, deed: Deed) -> Versioned[Job]:
        """Raises Problem 410."""
        stored = self._context.visibility(request).jobs.get(deed.job)
        if stored is None:
            raise gone(f"job {deed.job!r}")
        return stored

    async def _put(self, request: web.Request, data: dict[str, Any], notes: Notes, *, status: int) -> web.Response:
        """Create or replace a job. Responds with 201 if it is new, and with `status` if it was replaced."""
        visibility = self._context.visibility(request)
        surroundings = self._context.surroundings_of(visibility)
        stored = visibility.jobs.get(name_in(data) or "")
        expect = expected_revision(request, 0 if stored is None else stored.revision)
        old = None if stored is None else stored.value
        if stand_ins(data):
            data = await self._with_hidden(request, data)
        job, amended = self._checked(request, surroundings, data, old)
        run = "?" in request.raw_path and present(request, "runoncreate")
        if run:
            given(job.parameters, {}, {})
        take = "?" in request.raw_path and present(request, "take")
        written = await self._jobs.put(
            job,
            by=by(request),
            expect=expect,
            run=run,
            take=take,
            keep_shadow=not names_shadow(data),
            check=lambda current: current is old or refuse(self._context.surroundings(request).refusals(current, job)),
        )
        warnings = _warnings(written, data, notes + amended)
        return self._written(request, written, status=201 if written.created else status, warnings=warnings)

    async def _with_hidden(self, request: web.Request, data: dict[str, Any]) -> dict[str, Any]:
        """Return the job with the hidden values that it stands for, each from the newest version that has one and
        that the caller may edit. So an earlier version can be brought back, also of a deleted job."""
        try:
            name = check_name(name_in(data) or "")
        except ValueError:  # the check of the job says so
            return data
        for edit in reversed(await self._jobs.edits(name)):
            if edit.job is not None and caller(request).access.allows(Need.EDIT, name, edit.job):
                data = with_hidden(data, edit.job)
        return data

    def _checked(
        self, request: web.Request, surroundings: Surroundings, data: dict[str, Any], old: Job | None
    ) -> tuple[Job, Notes]:
        """Return the job if the caller may write it, and what was ignored or changed because Dkron takes it. Programs
        for Dkron send no conditional requests, but the dashboard and the command line do: these get errors instead."""
        checked = partial(
            checked_job,
            now=self._now(),
            old=old,
            calendars=self._context.calendars,
            channels=surroundings.possible_channels(self._context.channels),
            secrets=self._context.usable_secrets(request),
            parents=lambda job: parent_errors(self._mirror, job, self._context.visibility(request).sees_parent),
            members=self._context.services.cluster.members,
        )
        try:
            job, notes = checked(data), Notes()
        except SpecError:
            if is_conditional(request):
                raise
            data, notes = lenient(data)
            job = checked(data, tolerant=True)
            notes += processors.check(job.processors)
        refuse(surroundings.refusals(old, job))
        return job, notes

    def _written(
        self, request: web.Request, written: Written, *, status: int, warnings: Sequence[tuple[str, str]] = ()
    ) -> web.Response:
        """Respond with the job, the run that was triggered for it, and warnings."""
        stored = written.job
        body = self._context.job_body(request, stored)
        if written.group is not None:
            body = _with_run(body, written.group)
        body = _with_warnings(body, [*warnings, *refusal_warnings(self._context.services)(stored.value)])
        name = stored.value.name
        headers = {"Location": f"/v1/jobs/{name if name.isascii() else quote(name)}", "ETag": etag(stored.revision)}
        return answer_bytes(request, body, status=status, headers=headers)

    async def _sorted(self, request: web.Request, found: list[Versioned[Job]]) -> list[Versioned[Job]]:
        sort = request.query.get("_sort", "") or "name"
        order = request.query.get("_order", "").upper() or "ASC"
        key = self._sort_keys().get(sort)
        if key is None:
            raise invalid(("_sort", f"must be one of {', '.join(self._sort_keys())}, not {sort[:40]!r}"))
        if order not in ("ASC", "DESC"):
            raise invalid(("_order", f"must be ASC or DESC, not {order[:40]!r}"))
        if sort in ("id", "name"):
            return found if order == "ASC" else found[::-1]
        keys = [key(stored) async for stored in unhurried(found)]
        pairs = sorted(zip(keys, found, strict=True), key=itemgetter(0), reverse=order == "DESC")
        return [stored for _, stored in pairs]

    def _sort_keys(self) -> dict[str, Callable[[Versioned[Job]], Any]]:
        return {
            "id": lambda stored: stored.value.name,
            "name": lambda stored: stored.value.name,
            "displayname": lambda stored: stored.value.displayname,
            "schedule": lambda stored: stored.value.schedule,
            "timezone": lambda stored: stored.value.timezone,
            "owner": lambda stored: stored.value.owner,
            "executor": lambda stored: stored.value.executor,
            "disabled": lambda stored: stored.value.disabled,
            "status": lambda stored: state_of(self._mirror, stored.value.name).status,
            "success_count": lambda stored: state_of(self._mirror, stored.value.name).success_count,
            "error_count": lambda stored: state_of(self._mirror, stored.value.name).error_count,
            "last_success": lambda stored: state_of(self._mirror, stored.value.name).last_success or 0,
            "last_error": lambda stored: state_of(self._mirror, stored.value.name).last_error or 0,
            "next": lambda stored: self._job_json.next(stored) or NEVER,
        }


def _toggled(job: Job) -> Job:
    return msgspec.structs.replace(job, disabled=not job.disabled)


def _with_run(body: bytes, group: int) -> bytes:
    """Add the triggered run to a job's JSON."""
    return b'%b,"run":%b}' % (body[:-1], encode(triggered(group)))


def _job_in(raw: bytes) -> tuple[dict[str, Any], Notes]:
    """Return the JSON object in a body, and what was ignored in it. Raises Problem 400."""
    data, notes = decode_as_go(raw)
    return with_plain_keys(as_object(data)), notes


def _warnings(written: Written, data: dict[str, Any], notes: Notes) -> Notes:
    """Return the warnings about a request's `data` and the job that it has become. An unknown field gets only one."""
    unknown = unknown_fields(Job, data, _ANSWERED)
    fields = dict(unknown)
    return [*unknown, *[note for note in notes if note[0] not in fields][:MAX_FOUND], *warnings_of(written.job.value)]


def _with_warnings(body: bytes, warnings: Sequence[tuple[str, str]]) -> bytes:
    """Add warnings to a job's JSON if there are any."""
    if not warnings:
        return body
    return b'%b,"warnings":%b}' % (body[:-1], msgspec.json.encode([FieldError(*each) for each in warnings]))


def _same_name(data: dict[str, Any], name: str) -> None:
    if data.get("name") is not None and name_in(data) != name:
        raise invalid(("name", f"must be {name!r}, as in the path: jobs can't be renamed, so create a new one"))
