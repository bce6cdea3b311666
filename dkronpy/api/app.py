"""The HTTP application and its routes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from aiohttp import web

from dkronpy.api.access import Visibilities
from dkronpy.api.accounts import PeopleRoutes, RoleRoutes, SessionRoutes, TokenRoutes
from dkronpy.api.activity import ActivityRoutes, ChangeRoutes
from dkronpy.api.admission import Admission
from dkronpy.api.alert_hooks import AlertHooks
from dkronpy.api.apply import ApplyRoutes
from dkronpy.api.backfills import BackfillRoutes
from dkronpy.api.calendars import CalendarRoutes
from dkronpy.api.callers import Callers
from dkronpy.api.channels import ChannelRoutes
from dkronpy.api.cluster import ClusterRoutes, KeyringRoutes, SettingsRoutes
from dkronpy.api.comparisons import ComparisonRoutes
from dkronpy.api.context import Context, Hooks, Services
from dkronpy.api.crontabs import CrontabRoutes
from dkronpy.api.drill import DrillRoutes
from dkronpy.api.events import Events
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
from dkronpy.api.last_day import last_days
from dkronpy.api.link_owners import LinkOwners
from dkronpy.api.links import LinkRoutes
from dkronpy.api.migration_hooks import MigrationHooks
from dkronpy.api.monitoring import HealthRoutes, MetricsRoutes
from dkronpy.api.moves import MoveRoutes
from dkronpy.api.node_impact import NodeImpactRoutes
from dkronpy.api.nodes import ExecutorRoutes, NodeRoutes
from dkronpy.api.notifications import NotificationRoutes
from dkronpy.api.openapi import DocumentRoutes
from dkronpy.api.output import OutputRoutes
from dkronpy.api.overview import OverviewRoutes
from dkronpy.api.owner_upkeep import OwnerUpkeep
from dkronpy.api.pause import PauseRoutes
from dkronpy.api.period import PeriodRoutes
from dkronpy.api.recipients import RecipientRoutes
from dkronpy.api.refresh import RefreshRoutes
from dkronpy.api.requests import MAX_BODY
from dkronpy.api.restore import RestoreRoutes
from dkronpy.api.runs import RunRoutes, TriggerRoutes
from dkronpy.api.saved_views import SavedViewRoutes
from dkronpy.api.schedules import HeatmapRoutes, ScheduleRoutes, ZoneRoutes
from dkronpy.api.secrets import SecretRoutes
from dkronpy.api.servers import ServerRoutes
from dkronpy.api.sign_in.routes import SignInRoutes
from dkronpy.api.silences import SilenceCache, SilenceRoutes
from dkronpy.api.sources import SourceRoutes
from dkronpy.api.standby import StandbyRoutes
from dkronpy.api.standby_hooks import StandbyHooks
from dkronpy.api.streams import Streams
from dkronpy.api.take_page import TakePageRoutes
from dkronpy.api.timeline import TimelineRoutes
from dkronpy.api.untagged import UntaggedRoutes
from dkronpy.api.whatif import WhatIfRoutes
from dkronpy.reports.receivers import told_at_end
from dkronpy.web.routes import DashboardRoutes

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


# ---- The wiring of the features, until each of them does its own.


def build(services: Services, job_json: JobJson) -> web.Application:
    """Build the API with all features."""
    mirror, catalog = services.mirror, services.catalog
    active = SilenceCache(mirror, services.now)

    def alerts(context: Context) -> Iterable[Resource]:
        yield ChannelRoutes(context, catalog.channels, services.messenger)
        yield SilenceRoutes(context, catalog.silences)
        yield TakePageRoutes(context, catalog.silences, active)
        yield NotificationRoutes(context, active)
        yield RecipientRoutes(context, catalog.channels, told_at_end)
        yield UntaggedRoutes(context, catalog.alarms)

    def dsari(_: Context) -> Iterable[Resource]:
        yield SourceRoutes(services.sources)

    def standby(context: Context) -> Iterable[Resource]:
        yield StandbyRoutes(context, catalog.pairings)

    def whatif(context: Context) -> Iterable[Resource]:
        return WhatIfRoutes(context), TimelineRoutes(context), NodeImpactRoutes(context)

    def migration(context: Context) -> Iterable[Resource]:
        yield MoveRoutes(context, catalog.moves)
        yield ComparisonRoutes(context, catalog.comparisons)
        yield RefreshRoutes(services.refresh_comparisons)
        yield CrontabRoutes(context, services.read_crontab)

    def drill(context: Context) -> Iterable[Resource]:
        yield DrillRoutes(context, services.ask_server)

    def dashboard(context: Context) -> Iterable[Resource]:
        days = last_days(context)
        overview = OverviewRoutes(context, days, catalog.silences, active)
        yield overview
        yield PeriodRoutes(context, days, active)
        yield SavedViewRoutes(context, catalog.views)
        yield Events(context, overview.body)
        yield DashboardRoutes()

    hooks = AlertHooks(mirror, active), StandbyHooks(services), MigrationHooks(mirror)
    return application(services, job_json, hooks, (alerts, dsari, standby, whatif, migration, drill, dashboard))
