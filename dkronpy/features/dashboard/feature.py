"""Connects the dashboard to a server."""

from collections.abc import Iterable

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.routing import Resource
from dkronpy.features.alerts.feature import AlertsFeature
from dkronpy.features.dashboard.api.chain_runs import ChainRunRoutes
from dkronpy.features.dashboard.api.events import EventRoutes
from dkronpy.features.dashboard.api.last_day import LastDayCounters
from dkronpy.features.dashboard.api.outages import OutageLister
from dkronpy.features.dashboard.api.overview import OverviewRoutes
from dkronpy.features.dashboard.api.period import PeriodRoutes
from dkronpy.features.dashboard.api.saved_views import SavedViewRoutes
from dkronpy.features.dashboard.kinds import KINDS
from dkronpy.features.dashboard.static_routes import DashboardRoutes
from dkronpy.features.dashboard.store import SavedViewWriter
from dkronpy.features.feature import Feature, FeatureHost


class DashboardFeature(Feature):
    kinds = KINDS

    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host)
        self.views = SavedViewWriter(host.catalog.store, host.mirror, host.now, host.catalog.hooks)
        self._alerts = host.get_feature(AlertsFeature)

    def routes(self, context: ApiContext) -> Iterable[Resource]:
        days = LastDayCounters(context)
        outages = OutageLister(context, self._alerts.active_silences)
        overview = OverviewRoutes(context, days, self._alerts.silences, outages)
        yield overview
        yield PeriodRoutes(context, days, outages)
        yield ChainRunRoutes(context)
        yield SavedViewRoutes(context, self.views)
        yield EventRoutes(context, overview.build)
        yield DashboardRoutes()
