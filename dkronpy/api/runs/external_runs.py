"""The routes by which hosts report the runs of external jobs."""

from __future__ import annotations

import re
from typing import Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import by, needs
from dkronpy.api.base.client_address import address_of
from dkronpy.api.base.context import Context
from dkronpy.api.base.pages import PING, SIGNAL
from dkronpy.api.base.requests import integer, json_object, read_body
from dkronpy.api.base.responses import Problem, answer, invalid
from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.requests import RunSpec, is_run_id
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.model.runs.external_runs import Ping
from dkronpy.core.values.fields import validated

# ---- PUT /v1/jobs/{job}/records/{id}: hosts report the runs of jobs that run elsewhere.

MAX_OUTPUT: Final = 16 << 20
"""The most bytes of output in one request."""


class RecordedShape(msgspec.Struct, frozen=True):
    """The execution as which a reported run is stored."""

    job_name: str
    execution: str


class RecordRoutes:
    def __init__(self, context: Context) -> None:
        self._records = context.services.catalog.external_runs
        self._auditor = context.services.catalog.auditor

    def routes(self) -> list[web.RouteDef]:
        return [
            web.put("/v1/jobs/{job}/records/{id}", self.put),
            web.put("/v1/jobs/{job}/records/{id}/output", self.put_output),
        ]

    @needs(Need.RUN)
    async def put(self, request: web.Request) -> web.Response:
        """Store the start or the end of a run, and return the id of its execution."""
        name, id = _named(request)
        spec = validated(RunSpec, await json_object(request))
        key = await self._records.put(name, id, spec, by=by(request))
        self._auditor.note(by(request), Action.REPORTED, ObjectKind.RUN, name)
        return _stored(request, key)

    @needs(Need.RUN)
    async def put_output(self, request: web.Request) -> web.Response:
        """Store part of a run's output. The body has the bytes from `offset` on."""
        name, id = _named(request)
        offset = integer(request, "offset", 0)
        data = await read_body(request.clone(client_max_size=MAX_OUTPUT))
        return _stored(request, await self._records.put_output(name, id, offset, data))


def _stored(request: web.Request, key: Key) -> web.Response:
    job, group, attempt, node = key
    return answer(request, RecordedShape(job, execution_id(group, attempt, node)))


def _named(request: web.Request) -> tuple[str, str]:
    """Return the job and the run's id. Raises Problem 400."""
    id = request.match_info["id"]
    if not is_run_id(id):
        raise Problem(400, f"{id[:80]!r} can't identify a run: use 1 to 64 letters, digits and '-'")
    return request.match_info["job"], id


# ---- /v1/ping/KEY: jobs that run elsewhere report their start and end with simple requests, as to Healthchecks.
#
# The key stands for a token, and names one job. It is part of the path, which is never logged.

MAX_PING_OUTPUT: Final = 100_000
"""How many bytes at the end of a request's body are kept."""
_RUN: Final = re.compile(r"[A-Za-z0-9-]{0,59}")
_PRIVATE: Final = {"Cache-Control": "no-store"}


class PingUrlShape(msgspec.Struct, frozen=True):
    """Where hosts report the runs of a job."""

    job_name: str
    path: str
    """The path on every server."""
    url: str
    """The whole URL; empty if the server has no `public-url`."""


class PingRoutes:
    def __init__(self, context: Context) -> None:
        self._pings = context.services.catalog.pings
        self._auditor = context.services.catalog.auditor
        self._settings = context.services.settings

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/jobs/{job}/ping", self.get),
            web.post("/v1/jobs/{job}/ping", self.renew),
            web.get(PING, self.ping),
            web.post(PING, self.ping),
            web.get(SIGNAL, self.ping),
            web.post(SIGNAL, self.ping),
        ]

    @needs(Need.EDIT)
    async def get(self, request: web.Request) -> web.Response:
        """Return the job's ping URL. The first request creates it."""
        response = await self._url(request, renew=False)
        self._auditor.note(by(request), Action.READ, ObjectKind.PING, request.match_info["job"])
        return response

    @needs(Need.EDIT)
    async def renew(self, request: web.Request) -> web.Response:
        """Replace the job's ping URL by a new one."""
        return await self._url(request, renew=True)

    async def _url(self, request: web.Request, *, renew: bool) -> web.Response:
        name = request.match_info["job"]
        path = f"/v1/ping/{await self._pings.key(name, by=by(request), renew=renew)}"
        public = self._settings().public_url
        return answer(request, PingUrlShape(name, path, public and public + path), headers=_PRIVATE)

    @needs(Need.NOTHING)
    async def ping(self, request: web.Request) -> web.Response:
        """Store what the ping reports. The body is output of the run."""
        signal, run = request.match_info.get("signal", "0"), request.query.get("rid", "")
        if not _RUN.fullmatch(run):
            raise invalid(("rid", "must have at most 59 letters, digits and '-'"))
        output, size = await _end_of_body(request)
        host = address_of(request, self._settings()) or "unknown"
        match signal:
            case "start" | "log":
                ends, code = False, None
            case "fail":
                ends, code = True, None
            case _ if signal.isascii() and signal.isdigit() and len(signal) < 4 and int(signal) < 256:
                ends, code = True, int(signal)
            case _:
                raise Problem(404, f"a ping can't end in {signal[:40]!r}: use start, fail, log or an exit code")
        await self._pings.ping(
            request.match_info["key"],
            run,
            lambda now: Ping(now, host, signal == "start", ends, code, size),
            output,
        )
        return web.Response(text="OK", headers=_PRIVATE)


async def _end_of_body(request: web.Request) -> tuple[bytes, int]:
    """Return the last bytes of the body, and its whole size."""
    kept, size = bytearray(), 0
    async for data in request.content.iter_any():
        size += len(data)
        kept += data
        del kept[:-MAX_PING_OUTPUT]
    return bytes(kept), size
