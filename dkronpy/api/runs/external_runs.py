"""The routes by which hosts outside the cluster report the runs of external jobs, which dkronpy only watches."""

from functools import partial
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request, Response

from dkronpy.api.base.access import author_of
from dkronpy.api.base.client_address import client_address
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import STRING, Doc, MediaTypes, enum_of
from dkronpy.api.base.parameters import InBody, InPath, JobName, PathText
from dkronpy.api.base.query import integer, matching_text, with_default
from dkronpy.api.base.requests import MAX_BODY_BYTES, PING_PATH, PING_SIGNAL_PATH, read_body
from dkronpy.api.base.responses import HttpError, JsonResponse, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.runs.execution import ExecutionKey, execution_id
from dkronpy.core.model.runs.external_run_spec import ExternalRunSpec, is_run_id
from dkronpy.core.model.runs.external_runs import RunPing

# ---- PUT /v1/jobs/{job}/records/{id}: hosts report external runs with a token.

MAX_OUTPUT_BYTES: Final = 16 << 20


class RecordedSchema(msgspec.Struct, frozen=True):
    """The execution as which a reported run is stored."""

    job_name: str
    execution: str


def _validate_id(_context: ApiContext, _request: Request, id: str) -> str:
    if not is_run_id(id):
        raise HttpError(400, f"{id[:80]!r} can't identify a run: use 1 to 64 letters, digits and '-'")
    return id


_ID_IN_PATH: Final = InPath({**STRING, "minLength": 1, "maxLength": 64, "pattern": "^[A-Za-z0-9-]+$"}, _validate_id)
_ExternalId = Annotated[str, _ID_IN_PATH, Doc("The id that the host gives to the run. It must be unique for the job.")]
_EXAMPLE = {"host": "db1", "started_at": "2026-12-20T02:30:00Z", "finished_at": "2026-12-20T02:31:12Z", "exit_code": 0}
_ReportBody = Annotated[ExternalRunSpec, InBody(required=True, adjust={"": {"example": _EXAMPLE}})]
_Offset = Annotated[int, with_default(integer(), 0)]
_read_output: Final = partial(read_body, max_bytes=MAX_OUTPUT_BYTES)
_Output = Annotated[bytes, InBody({**STRING, "format": "binary"}, _read_output, media_type="application/octet-stream")]


class ExternalRunRoutes(ContextResource, tag="executions"):
    @route("PUT /v1/jobs/{job}/records/{id}", Permission.RUN, errors=[409, 503, 507])
    async def put_record(self, request: Request, name: JobName, id: _ExternalId, spec: _ReportBody) -> RecordedSchema:
        """Report a run of an external job.

        The job has the executor `external`. Report a run when it starts, when it has ended, or both times. Reports may
        come late, repeatedly and in any order, to any server, also while there is no leader.

        host: The host on which it runs, without spaces and slashes.
        finished_at: null: it still runs.
        exit_code: 0: it succeeded. null at the end: it could not be started, or ended in another way.
        error: Why it failed. The first 500 characters are kept.
        output_size: How many bytes it has written.
        cpu_seconds: Its processor time.
        max_memory: Its peak memory in bytes.
        command: Its command line. The first 1000 characters are kept.
        now: The host's time when it sends the request. The server uses it to correct the other times.
        200: The report is stored. `execution` is the id of the run's execution."""
        key = await self._catalog.external_runs.put(name, id, spec, by=author_of(request))
        self._auditor.record(author_of(request), AuditAction.REPORTED, ObjectKind.RUN, name)
        return _describe_execution(key)

    @route("PUT /v1/jobs/{job}/records/{id}/output", Permission.RUN, errors=[409, 503, 507])
    async def put_record_output(
        self, request: Request, name: JobName, id: _ExternalId, offset: _Offset, data: _Output
    ) -> RecordedSchema:
        """Store part of the output of a run that was reported, or will be.

        offset: The position of the body's first byte in the output.
        data: The bytes, at most 16 MiB. Sending them again changes nothing.
        200: The report is stored. `execution` is the id of the run's execution."""
        return _describe_execution(await self._catalog.external_runs.put_output(name, id, offset, data))


def _describe_execution(key: ExecutionKey) -> RecordedSchema:
    job, run_id, attempt, node = key
    return RecordedSchema(job, execution_id(run_id, attempt, node))


# ---- /v1/ping/KEY: external runs report their start and end with simple requests, like the pings of Healthchecks.io.
#
# The key replaces a token, and identifies one job. It is part of the path, which is never logged.

MAX_PING_OUTPUT_BYTES: Final = 100_000
"""How many bytes at the end of a request's body are kept."""
_RID_SCHEMA: Final = {**STRING, "maxLength": 59, "pattern": "^[A-Za-z0-9-]*$"}
_Rid = Annotated[str, matching_text("[A-Za-z0-9-]{0,59}", "must have at most 59 letters, digits and '-'", _RID_SCHEMA)]
_Signal = Annotated[str, InPath({**STRING, "pattern": "^(start|fail|log|[0-9]{1,3})$"})]
_PRIVATE_HEADERS: Final = {"Cache-Control": "no-store"}


class PingUrlSchema(msgspec.Struct, frozen=True):
    """Where hosts report the runs of a job."""

    job_name: str
    path: str
    """The path on every server."""
    url: str
    """The whole URL; empty if the server has no `public-url`."""


class PingRoutes(ContextResource, tag="executions"):
    @route("GET /v1/jobs/{job}/ping", Permission.EDIT, errors=[409, 503, 507])
    async def ping_url(self, request: Request, name: JobName) -> JsonResponse[PingUrlSchema]:
        """The URL at which the runs of an external job can be reported without a token.

        The first request creates it. Needs a token with the scope `write`."""
        response = await self._respond_with_url(request, name, renew=False)
        self._auditor.record(author_of(request), AuditAction.READ, ObjectKind.PING, name)
        return response

    @route("POST /v1/jobs/{job}/ping", Permission.EDIT, errors=[409, 503, 507])
    async def renew_ping_url(self, request: Request, name: JobName) -> JsonResponse[PingUrlSchema]:
        """Replace the URL by a new one. The old one no longer works."""
        return await self._respond_with_url(request, name, renew=True)

    async def _respond_with_url(self, request: Request, name: str, *, renew: bool) -> JsonResponse[PingUrlSchema]:
        path = f"/v1/ping/{await self._catalog.pings.ensure_key(name, by=author_of(request), renew=renew)}"
        public = self._settings().public_url
        return respond(request, PingUrlSchema(name, path, public and public + path), headers=_PRIVATE_HEADERS)

    @route(f"GET {PING_PATH}", Permission.NOTHING, errors=[409, 503, 507])
    @route(f"POST {PING_PATH}", Permission.NOTHING, errors=[409, 503, 507], operation_id="pingWithOutput")
    @route(f"GET {PING_SIGNAL_PATH}", Permission.NOTHING, errors=[409, 503, 507], operation_id="pingSignal")
    @route(f"POST {PING_SIGNAL_PATH}", Permission.NOTHING, errors=[409, 503, 507], operation_id="pingSignalWithOutput")
    async def ping(
        self, request: Request, key: PathText, rid: _Rid, body: _PingBody, signal: _Signal = "0"
    ) -> Annotated[Response, MediaTypes({"text/plain": enum_of("OK")})]:
        """Report the start or the end of a run. Without a `signal`, the run has succeeded. Needs no token.

        rid: Identifies the run, which separates overlapping runs and makes repeated pings harmless.
        signal: `start`: a run has started. `fail`: it has failed. A number from 0 to 255: it has ended with this exit
            code. `log`: only add the body to the output.
        body: Output of the run. The last 100,000 bytes are kept.
        200: The ping is stored."""
        output, size = body
        host = client_address(request, self._settings()) or "unknown"
        is_code = signal.isascii() and signal.isdigit() and len(signal) < 4 and int(signal) < 256
        if not is_code and signal not in ("start", "log", "fail"):
            raise HttpError(404, f"a ping can't end in {signal[:40]!r}: use start, fail, log or an exit code")
        code = int(signal) if is_code else None
        starts = signal == "start"
        ends = is_code or signal == "fail"
        await self._catalog.pings.ping(key, rid, lambda now: RunPing(now, host, starts, ends, code, size), output)
        return Response(text="OK", headers=_PRIVATE_HEADERS)


async def _read_body_tail(request: Request) -> tuple[bytes, int]:
    """Return the last bytes of the body, and its whole size."""
    tail = bytearray()
    size = 0
    async for data in request.content.iter_any():
        size += len(data)
        if size > MAX_BODY_BYTES and "Content-Encoding" in request.headers:  # The key is not checked yet.
            raise HttpError(413, f"a compressed body may unpack to at most {MAX_BODY_BYTES} bytes: send it as it is")
        tail += data
        del tail[:-MAX_PING_OUTPUT_BYTES]
    return bytes(tail), size


_PingBody = Annotated[tuple[bytes, int], InBody(STRING, _read_body_tail, media_type="text/plain")]
