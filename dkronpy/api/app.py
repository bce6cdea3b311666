"""Builds a server's aiohttp application from the routes of the core and of the features."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from aiohttp import web

from dkronpy.api.auth.accounts import AccountRoutes
from dkronpy.api.auth.callers import Authenticator
from dkronpy.api.auth.link_owners import LinkOwners, OwnerMaintenance
from dkronpy.api.auth.links import LinkRoutes
from dkronpy.api.auth.middleware import ApiMiddleware
from dkronpy.api.auth.oidc.routes import SignInRoutes
from dkronpy.api.auth.roles import RoleRoutes
from dkronpy.api.base.context import ApiContext, ApiHooks
from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.api.base.requests import MAX_BODY_BYTES
from dkronpy.api.base.routing import Resource
from dkronpy.api.base.services import Services
from dkronpy.api.base.streams import SseStreams
from dkronpy.api.base.visibility import VisibilityCache
from dkronpy.api.cluster.expvar import ExpvarRoutes
from dkronpy.api.cluster.join_command import JoiningRoutes
from dkronpy.api.cluster.monitoring import HealthRoutes, MetricsRoutes
from dkronpy.api.cluster.nodes import ExecutorRoutes, NodeRoutes
from dkronpy.api.cluster.pause import PauseRoutes
from dkronpy.api.cluster.routes import ClusterRoutes, KeyringRoutes, SettingsRoutes
from dkronpy.api.cluster.servers import ServerRoutes
from dkronpy.api.jobs.apply import ApplyRoutes
from dkronpy.api.jobs.audit_log import AuditLogRoutes
from dkronpy.api.jobs.calendars import CalendarRoutes
from dkronpy.api.jobs.folders import JobSearchRoutes
from dkronpy.api.jobs.graph import GraphRoutes
from dkronpy.api.jobs.groups import GroupRoutes
from dkronpy.api.jobs.heatmap import HeatmapRoutes
from dkronpy.api.jobs.rename import RenameRoutes
from dkronpy.api.jobs.restore import RestoreRoutes
from dkronpy.api.jobs.routes import JobRoutes
from dkronpy.api.jobs.schedules import ScheduleRoutes
from dkronpy.api.jobs.secrets import SecretRoutes
from dkronpy.api.jobs.trash import TrashRoutes
from dkronpy.api.openapi import OpenApiRoutes
from dkronpy.api.runs.backfills import BackfillRoutes
from dkronpy.api.runs.chains import ChainRoutes
from dkronpy.api.runs.executions import ExecutionRoutes
from dkronpy.api.runs.explain import ExplainRoutes
from dkronpy.api.runs.external_runs import ExternalRunRoutes, PingRoutes
from dkronpy.api.runs.files import FileRoutes
from dkronpy.api.runs.history import HistoryRoutes
from dkronpy.api.runs.imports import ImportRoutes
from dkronpy.api.runs.job_stats import JobStatsRoutes
from dkronpy.api.runs.output import OutputRoutes
from dkronpy.api.runs.reruns import RerunRoutes
from dkronpy.api.runs.routes import RunRoutes, TriggerRoutes
from dkronpy.api.runs.trials import TrialRoutes

MAINTENANCE_KEY: Final = web.AppKey("maintenance", OwnerMaintenance)
"""The key of the background work that the agent has to run while it serves the application."""
RouteFactory = Callable[[ApiContext], Iterable[Resource]]


def create_application(
    services: Services, job_json: JobJsonCache, hooks: Sequence[ApiHooks], factories: Iterable[RouteFactory]
) -> web.Application:
    """Build the API of one server: the core's routes with the features' `hooks`, and the routes from their `factories`.
    Turn off the access log of the aiohttp runner, because the paths of signed links are secrets."""
    job_json.extend([one.job_fields for one in hooks])
    authenticator = Authenticator(services)
    middleware = ApiMiddleware(services, authenticator, hooks)
    streams = SseStreams(middleware.is_still_allowed, middleware.add_headers)
    executions = ExecutionReader(services.mirror, services.history, services.catalog.feed)
    context = ApiContext(services, job_json, executions, streams, VisibilityCache(services.mirror), hooks)
    app = web.Application(client_max_size=MAX_BODY_BYTES)
    owners = LinkOwners(context, authenticator)
    app[MAINTENANCE_KEY] = OwnerMaintenance(services, owners)
    resources = (
        JobRoutes(context),
        RenameRoutes(context),
        TrashRoutes(context),
        JobSearchRoutes(context),
        ExecutionRoutes(context),
        RunRoutes(context),
        ChainRoutes(context),
        RerunRoutes(context),
        TriggerRoutes(context),
        LinkRoutes(context, owners),
        ImportRoutes(context),
        ExternalRunRoutes(context),
        PingRoutes(context),
        OutputRoutes(context),
        FileRoutes(context),
        ScheduleRoutes(context),
        HeatmapRoutes(context),
        CalendarRoutes(context),
        SecretRoutes(context),
        BackfillRoutes(context),
        ExplainRoutes(context),
        AuditLogRoutes(context),
        RestoreRoutes(context),
        ApplyRoutes(context),
        TrialRoutes(context),
        HealthRoutes(context, authenticator),
        ClusterRoutes(context),
        PauseRoutes(context),
        GraphRoutes(context),
        GroupRoutes(context),
        RoleRoutes(context),
        AccountRoutes(context, authenticator, owners),
        SettingsRoutes(context),
        SignInRoutes(context, authenticator.access_of_user),
        KeyringRoutes(context),
        JoiningRoutes(context),
        ServerRoutes(context),
        HistoryRoutes(context),
        JobStatsRoutes(context),
        NodeRoutes(context),
        ExecutorRoutes(context),
        OpenApiRoutes(),
        MetricsRoutes(services.metrics),
        ExpvarRoutes(context),
        *(resource for factory in factories for resource in factory(context)),
    )
    app.add_routes(middleware.wrap_routes(route for resource in resources for route in resource.routes()))

    async def end_streams(_: web.Application) -> None:
        streams.close()

    app.on_shutdown.append(end_streams)
    return app
