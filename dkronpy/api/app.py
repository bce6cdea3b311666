"""The HTTP application and its routes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from aiohttp import web

from dkronpy.api.access import Visibilities
from dkronpy.api.accounts import PeopleRoutes, RoleRoutes, SessionRoutes, TokenRoutes
from dkronpy.api.activity import ActivityRoutes, ChangeRoutes
from dkronpy.api.admission import Admission
from dkronpy.api.apply import ApplyRoutes
from dkronpy.api.backfills import BackfillRoutes
from dkronpy.api.calendars import CalendarRoutes
from dkronpy.api.callers import Callers
from dkronpy.api.cluster import ClusterRoutes, KeyringRoutes, SettingsRoutes
from dkronpy.api.context import Context, Hooks, Services
from dkronpy.api.execution_reader import ExecutionReader
from dkronpy.api.executions import ExecutionRoutes
from dkronpy.api.explain import ExplainRoutes
from dkronpy.api.expvar import ExpvarRoutes
from dkronpy.api.external_runs import PingRoutes, RecordRoutes
from dkronpy.api.folders import FolderRoutes
from dkronpy.api.graph import GraphRoutes
from dkronpy.api.groups import GroupRoutes
from dkronpy.api.history import HistoryRoutes, RetentionRoutes
from dkronpy.api.imports import ImportRoutes
from dkronpy.api.job_json import JobJson
from dkronpy.api.job_search import JobSearchRoutes
from dkronpy.api.jobs import JobRoutes
from dkronpy.api.joining import JoiningRoutes
from dkronpy.api.link_owners import LinkOwners
from dkronpy.api.links import LinkRoutes
from dkronpy.api.monitoring import HealthRoutes, MetricsRoutes
from dkronpy.api.nodes import ExecutorRoutes, NodeRoutes
from dkronpy.api.openapi import DocumentRoutes
from dkronpy.api.output import OutputRoutes
from dkronpy.api.owner_upkeep import OwnerUpkeep
from dkronpy.api.pause import PauseRoutes
from dkronpy.api.requests import MAX_BODY
from dkronpy.api.restore import RestoreRoutes
from dkronpy.api.runs import RunRoutes, TriggerRoutes
from dkronpy.api.schedules import HeatmapRoutes, ScheduleRoutes, ZoneRoutes
from dkronpy.api.secrets import SecretRoutes
from dkronpy.api.servers import ServerRoutes
from dkronpy.api.sign_in.routes import SignInRoutes
from dkronpy.api.streams import Streams

UPKEEP: Final = web.AppKey("upkeep", OwnerUpkeep)
"""The work that whoever serves the application runs beside it."""


class Resource(Protocol):
    def routes(self) -> Iterable[web.RouteDef]: ...


RouteFactory = Callable[[Context], Iterable[Resource]]


def application(
    services: Services, job_json: JobJson, hooks: Sequence[Hooks] = (), factories: Iterable[RouteFactory] = ()
) -> web.Application:
    """Build the API of one server: the core's routes with the features' `hooks`, and the routes from their `factories`.
    `job_json` has the jobs of its mirror. Its event streams end when the application shuts down. Turn the access log of
    the aiohttp runner off: paths of signed links are secrets."""
    job_json.extend([one.job_fields for one in hooks])
    callers = Callers(services)
    admission = Admission(services, callers, hooks)
    streams = Streams(admission.still_admits, admission.add_headers)
    executions = ExecutionReader(services.mirror, services.history, services.catalog.feed)
    context = Context(services, job_json, executions, streams, Visibilities(services.mirror), hooks)
    app = web.Application(client_max_size=MAX_BODY)
    owners = LinkOwners(context, callers)
    app[UPKEEP] = OwnerUpkeep(services, owners)
    resources = (
        JobRoutes(context),
        FolderRoutes(context),
        JobSearchRoutes(context),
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
        SecretRoutes(context),
        BackfillRoutes(context),
        ExplainRoutes(context),
        ChangeRoutes(context),
        ActivityRoutes(context),
        RestoreRoutes(context),
        ApplyRoutes(context),
        HealthRoutes(context),
        ClusterRoutes(context),
        PauseRoutes(context),
        GraphRoutes(context),
        GroupRoutes(context),
        RoleRoutes(context),
        TokenRoutes(context, callers, owners),
        SettingsRoutes(context),
        SignInRoutes(context, callers.access_of_person),
        SessionRoutes(context, callers),
        PeopleRoutes(context, callers, owners),
        RetentionRoutes(context),
        KeyringRoutes(context),
        JoiningRoutes(context),
        ServerRoutes(context),
        HistoryRoutes(context),
        NodeRoutes(context),
        ExecutorRoutes(context),
        DocumentRoutes(),
        MetricsRoutes(services.metrics),
        ExpvarRoutes(context),
        *(resource for factory in factories for resource in factory(context)),
    )
    app.add_routes(admission.routes(route for resource in resources for route in resource.routes()))

    async def end_streams(_: web.Application) -> None:
        streams.close()

    app.on_shutdown.append(end_streams)
    return app
