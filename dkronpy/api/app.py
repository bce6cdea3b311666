"""The HTTP application: its routes, and the middleware that checks requests and turns exceptions into responses."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

from aiohttp import web

from dkronpy.api.access import CALLER, EVERYBODY, PerVisibility, Visibilities, caller, check_access, required
from dkronpy.api.accounts import PeopleRoutes, RoleRoutes, SessionRoutes, TokenRoutes
from dkronpy.api.activity import ActivityRoutes, ChangeRoutes
from dkronpy.api.answers import EXPECTED, Problem, problem
from dkronpy.api.apply import ApplyRoutes
from dkronpy.api.auth import Gate
from dkronpy.api.backfills import BackfillRoutes
from dkronpy.api.calendars import CalendarRoutes
from dkronpy.api.callers import Callers, note_refusal
from dkronpy.api.channels import ChannelRoutes
from dkronpy.api.cluster import ClusterRoutes, KeyringRoutes, SettingsRoutes
from dkronpy.api.comparisons import ComparisonRoutes
from dkronpy.api.context import Context, Services
from dkronpy.api.crontabs import CrontabRoutes
from dkronpy.api.drill import DrillRoutes
from dkronpy.api.events import Events
from dkronpy.api.execution_reader import ExecutionReader
from dkronpy.api.executions import ExecutionRoutes
from dkronpy.api.explain import ExplainRoutes
from dkronpy.api.expvar import ExpvarRoutes
from dkronpy.api.external_runs import PingRoutes, RecordRoutes, is_ping
from dkronpy.api.folders import FolderRoutes
from dkronpy.api.graph import GraphRoutes
from dkronpy.api.groups import GroupRoutes
from dkronpy.api.history import HistoryRoutes, RetentionRoutes
from dkronpy.api.imports import ImportRoutes
from dkronpy.api.job_json import JobJson
from dkronpy.api.job_search import JobSearchRoutes
from dkronpy.api.jobs import JobRoutes
from dkronpy.api.joining import JoiningRoutes
from dkronpy.api.last_day import LastDay
from dkronpy.api.link_owners import LinkOwners
from dkronpy.api.links import LinkRoutes, is_use
from dkronpy.api.monitoring import HealthRoutes, MetricsRoutes
from dkronpy.api.moves import MoveRoutes
from dkronpy.api.node_impact import NodeImpactRoutes
from dkronpy.api.nodes import ExecutorRoutes, NodeRoutes, SourceRoutes
from dkronpy.api.notifications import NotificationRoutes
from dkronpy.api.openapi import DocumentRoutes
from dkronpy.api.output import OutputRoutes
from dkronpy.api.overview import OverviewRoutes
from dkronpy.api.owner_upkeep import OwnerUpkeep
from dkronpy.api.period import PeriodRoutes
from dkronpy.api.recipients import RecipientRoutes
from dkronpy.api.refresh import RefreshRoutes
from dkronpy.api.requests import MAX_BODY, SAFE
from dkronpy.api.restore import RestoreRoutes
from dkronpy.api.runs import RunRoutes, TriggerRoutes
from dkronpy.api.saved_views import SavedViewRoutes
from dkronpy.api.schedules import HeatmapRoutes, ScheduleRoutes, ZoneRoutes
from dkronpy.api.secrets import SecretRoutes
from dkronpy.api.senders import address_of
from dkronpy.api.servers import ServerRoutes
from dkronpy.api.sign_in.routes import SignInRoutes
from dkronpy.api.silences import SilenceRoutes
from dkronpy.api.standby import StandbyRoutes, check_writable
from dkronpy.api.streams import Streams
from dkronpy.api.take_page import TakePageRoutes
from dkronpy.api.timeline import TimelineRoutes
from dkronpy.api.whatif import WhatIfRoutes
from dkronpy.catalog.job_names import find_job
from dkronpy.catalog.mirror import Mirror
from dkronpy.catalog.writing import ORIGIN
from dkronpy.model.access import Need
from dkronpy.model.times import rfc3339
from dkronpy.web.routes import DashboardRoutes

if TYPE_CHECKING:
    from aiohttp.typedefs import Handler, Middleware

log = logging.getLogger(__name__)

UPKEEP: Final = web.AppKey("upkeep", OwnerUpkeep)
"""The work that whoever serves the application runs beside it."""


def build(services: Services, job_json: JobJson) -> web.Application:
    """Build the API of one server. `job_json` has the jobs of its mirror. Its event streams end when the application
    shuts down. Turn the access log of the aiohttp runner off: paths of signed links are secrets."""
    gate, callers = Gate(services.settings), Callers(services)
    streams = Streams(lambda request: _still_admits(callers, services.mirror, request))
    executions = ExecutionReader(services.mirror, services.history, services.catalog.feed)
    context = Context(services, job_json, executions, streams, Visibilities(services.mirror))
    last_days = PerVisibility(
        lambda visibility: LastDay(services.mirror, services.history, executions.deleted_jobs, services.now, visibility)
    )
    overview = OverviewRoutes(context, last_days)
    node = services.settings().node_name
    app = web.Application(middlewares=[_middleware(gate, callers, services)], client_max_size=MAX_BODY)
    owners = LinkOwners(services, callers)
    app[UPKEEP] = OwnerUpkeep(services, owners)
    for resource in (
        JobRoutes(context),
        FolderRoutes(context),
        JobSearchRoutes(context),
        SavedViewRoutes(context),
        ZoneRoutes(context),
        ExecutionRoutes(context),
        RunRoutes(context),
        TriggerRoutes(context),
        LinkRoutes(context, owners),
        ImportRoutes(context),
        RecordRoutes(context),
        PingRoutes(context),
        OutputRoutes(context),
        ScheduleRoutes(context),
        HeatmapRoutes(context),
        CalendarRoutes(context),
        ChannelRoutes(context),
        SilenceRoutes(context),
        TakePageRoutes(context),
        SecretRoutes(context),
        BackfillRoutes(context),
        MoveRoutes(context),
        ComparisonRoutes(context),
        ExplainRoutes(context),
        RefreshRoutes(context),
        ChangeRoutes(context),
        ActivityRoutes(context),
        RestoreRoutes(context),
        ApplyRoutes(context),
        CrontabRoutes(context),
        WhatIfRoutes(context),
        TimelineRoutes(context),
        HealthRoutes(context),
        ClusterRoutes(context),
        StandbyRoutes(context),
        DrillRoutes(context),
        GraphRoutes(context),
        GroupRoutes(context),
        RoleRoutes(context),
        TokenRoutes(context, callers, owners),
        SettingsRoutes(context),
        SignInRoutes(context, callers.access_of_person),
        SessionRoutes(context, callers),
        PeopleRoutes(context, callers, owners),
        RetentionRoutes(context),
        SourceRoutes(context),
        KeyringRoutes(context),
        JoiningRoutes(context),
        ServerRoutes(context),
        overview,
        PeriodRoutes(context, last_days),
        HistoryRoutes(context),
        NodeRoutes(context),
        NodeImpactRoutes(context),
        ExecutorRoutes(context),
        NotificationRoutes(context),
        RecipientRoutes(context),
        Events(context, overview.body),
        DocumentRoutes(),
        MetricsRoutes(services.metrics),
        ExpvarRoutes(context),
        DashboardRoutes(),
    ):
        app.add_routes(resource.routes())

    async def add_headers(request: web.Request, response: web.StreamResponse) -> None:
        response.headers["X-Whom"] = node
        if (since := services.stale_since()) is not None:
            response.headers["X-Stale-Since"] = rfc3339(since)
        if services.settings().cors_origin:
            response.headers.extend(gate.sharing_headers(request))  # keeps an existing Vary header

    async def end_streams(_: web.Application) -> None:
        streams.close()

    app.on_response_prepare.append(add_headers)
    app.on_shutdown.append(end_streams)
    return app


def _middleware(gate: Gate, callers: Callers, services: Services) -> Middleware:
    mirror = services.mirror

    @web.middleware
    async def serve(request: web.Request, handler: Handler) -> web.StreamResponse:
        settings = services.settings()
        ORIGIN.set(address_of(request, settings))
        if (rejection := await gate.rejection(request, settings)) is not None:
            return rejection.response()
        try:
            need = required(request) if settings.demands_sign_in else Need.NOTHING
            who = request[CALLER] = EVERYBODY if need is Need.NOTHING else callers.find(request)
            if request.match_info.get("job") in mirror.hash_ids:
                _use_current_name(request, mirror)
            if who is not EVERYBODY:
                check_access(request, need, mirror)
            if request.method not in SAFE:
                check_writable(request, services)
            return await handler(request)
        except EXPECTED as error:
            response = problem(error).response()
            note_refusal(services.catalog.auditor, mirror, request, response.status)
            return response
        except web.HTTPException as error:
            return gate.preflight(request) or await _unrouted(request, error)
        except web.RequestPayloadError as error:
            detail = " ".join(str(error).split())[:200]
            return Problem(400, f"the body does not match its headers: {detail}").response()
        except Exception as error:
            if isinstance(error, ConnectionResetError) and request.transport is None:
                return Problem(400, "the connection was closed during the request").response()
            log.exception("a request failed", extra={"method": request.method, "path": _public_path(request)})
            return Problem(500, "the server failed to handle the request: see its log").response()

    return serve


def _still_admits(callers: Callers, mirror: Mirror, request: web.Request) -> bool:
    """Whether the sender of an earlier request is still signed in with the same roles, and may still see the job in its
    path."""
    try:
        check_access(request, required(request), mirror)
    except Problem:
        return False
    return callers.admits(request)


def _use_current_name(request: web.Request, mirror: Mirror) -> None:
    """Let the path name a job as the system did that it comes from. The caller must see the job: otherwise the response
    would tell its name."""
    path = request.match_info
    creates = request.method == "PUT" and len(path) == 1
    if not creates:
        stored = find_job(mirror, path["job"])
        if stored is not None and caller(request).access.allows(Need.VIEW, stored.value.name, stored.value):
            path["job"] = stored.value.name


def _public_path(request: web.Request) -> str:
    """Return the request's path for the log. The paths of signed links and pings are secrets."""
    resource = request.match_info.route.resource
    return resource.canonical if resource is not None and (is_use(request) or is_ping(request)) else request.path


async def _unrouted(request: web.Request, error: web.HTTPException) -> web.StreamResponse:
    """Return a 404 or 405, or redirect a path with a trailing slash."""
    if isinstance(error, web.HTTPMethodNotAllowed):
        allowed = ", ".join(sorted(error.allowed_methods))
        detail = f"{request.method} is not allowed here: use {allowed}"
        return Problem(405, detail, headers={"Allow": allowed}).response()
    path = request.rel_url.raw_path
    if error.status == 404 and len(path) > 1 and path.endswith("/"):
        target = request.rel_url.with_path(path[:-1], encoded=True, keep_query=True)
        route = await request.app.router.resolve(request.clone(rel_url=target))
        if route.http_exception is None:
            status = 301 if request.method in ("GET", "HEAD") else 307
            return web.Response(status=status, headers={"Location": str(target)})
    if error.status == 404:
        return Problem(404, f"there is no route {request.path[:200]!r}: GET /v1/openapi.yaml lists them").response()
    return Problem(error.status, error.text or error.reason).response()
