"""The HTTP application and its routes."""

from __future__ import annotations

from typing import Final

from aiohttp import web

from dkronpy.api.access import PerVisibility, Visibilities
from dkronpy.api.accounts import PeopleRoutes, RoleRoutes, SessionRoutes, TokenRoutes
from dkronpy.api.activity import ActivityRoutes, ChangeRoutes
from dkronpy.api.admission import Admission
from dkronpy.api.apply import ApplyRoutes
from dkronpy.api.backfills import BackfillRoutes
from dkronpy.api.calendars import CalendarRoutes
from dkronpy.api.callers import Callers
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
from dkronpy.api.last_day import LastDay
from dkronpy.api.link_owners import LinkOwners
from dkronpy.api.links import LinkRoutes
from dkronpy.api.monitoring import HealthRoutes, MetricsRoutes
from dkronpy.api.moves import MoveRoutes
from dkronpy.api.node_impact import NodeImpactRoutes
from dkronpy.api.nodes import ExecutorRoutes, NodeRoutes, SourceRoutes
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
from dkronpy.api.silences import SilenceRoutes
from dkronpy.api.standby import StandbyRoutes
from dkronpy.api.streams import Streams
from dkronpy.api.take_page import TakePageRoutes
from dkronpy.api.timeline import TimelineRoutes
from dkronpy.api.whatif import WhatIfRoutes
from dkronpy.web.routes import DashboardRoutes

UPKEEP: Final = web.AppKey("upkeep", OwnerUpkeep)
"""The work that whoever serves the application runs beside it."""


def build(services: Services, job_json: JobJson) -> web.Application:
    """Build the API of one server. `job_json` has the jobs of its mirror. Its event streams end when the application
    shuts down. Turn the access log of the aiohttp runner off: paths of signed links are secrets."""
    callers = Callers(services)
    admission = Admission(services, callers)
    streams = Streams(admission.still_admits, admission.add_headers)
    executions = ExecutionReader(services.mirror, services.history, services.catalog.feed)
    context = Context(services, job_json, executions, streams, Visibilities(services.mirror))
    last_days = PerVisibility(
        lambda visibility: LastDay(services.mirror, services.history, executions.deleted_jobs, services.now, visibility)
    )
    overview = OverviewRoutes(context, last_days)
    app = web.Application(client_max_size=MAX_BODY)
    owners = LinkOwners(services, callers)
    app[UPKEEP] = OwnerUpkeep(services, owners)
    resources = (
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
        PauseRoutes(context),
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
    )
    app.add_routes(admission.routes(route for resource in resources for route in resource.routes()))

    async def end_streams(_: web.Application) -> None:
        streams.close()

    app.on_shutdown.append(end_streams)
    return app
