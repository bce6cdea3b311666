"""Connects the dashboard to a server."""

from __future__ import annotations

from collections.abc import Iterable

from dkronpy.api.app import Resource
from dkronpy.api.base.access import PerVisibility
from dkronpy.api.base.context import Context
from dkronpy.features.alerts.feature import AlertsFeature
from dkronpy.features.dashboard.api.events import Events
from dkronpy.features.dashboard.api.last_day import LastDay
from dkronpy.features.dashboard.api.outages import Outages
from dkronpy.features.dashboard.api.overview import OverviewRoutes
from dkronpy.features.dashboard.api.period import PeriodRoutes
from dkronpy.features.dashboard.api.saved_views import SavedViewRoutes
from dkronpy.features.dashboard.kinds import KINDS
from dkronpy.features.dashboard.static_routes import DashboardRoutes
from dkronpy.features.dashboard.store import SavedViews
from dkronpy.features.feature import Feature, Host


class DashboardFeature(Feature):
    kinds = KINDS

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self.views = SavedViews(host.catalog.store, host.mirror, host.now, host.catalog.hooks)
        self._alerts = host.feature(AlertsFeature)

    def routes(self, context: Context) -> Iterable[Resource]:
        days = PerVisibility(lambda visibility: LastDay(context, visibility))
        outages = Outages(context, self._alerts.active_silences)
        overview = OverviewRoutes(context, days, self._alerts.silences, outages)
        yield overview
        yield PeriodRoutes(context, days, outages)
        yield SavedViewRoutes(context, self.views)
        yield Events(context, overview.body)
        yield DashboardRoutes()
