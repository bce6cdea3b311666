"""Builds the parts of the alerts feature, and registers their routes, tasks and health checks with the server."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from dkronpy.api.app import Resource
from dkronpy.api.base.context import Context
from dkronpy.cluster.config import Settings
from dkronpy.cluster.node import fault_lane
from dkronpy.core.model.job import Job
from dkronpy.features.alerts.api.ack_page import TakePageRoutes
from dkronpy.features.alerts.api.channels import ChannelRoutes, channel_faults
from dkronpy.features.alerts.api.hooks import AlertHooks
from dkronpy.features.alerts.api.notifications import NotificationRoutes
from dkronpy.features.alerts.api.recipients import RecipientRoutes
from dkronpy.features.alerts.api.silences import SilenceCache, SilenceRoutes
from dkronpy.features.alerts.api.untagged import UntaggedRoutes
from dkronpy.features.alerts.kinds import CHANNELS, KINDS
from dkronpy.features.alerts.messages.gathering import Gatherer
from dkronpy.features.alerts.messages.messenger import Messenger
from dkronpy.features.alerts.metrics import AlertGauges
from dkronpy.features.alerts.store.alarms import Alarms
from dkronpy.features.alerts.store.channels import Channels
from dkronpy.features.alerts.store.silences import Silences
from dkronpy.features.alerts.task import AlertTask
from dkronpy.features.alerts.watchdog import standstill
from dkronpy.features.alerts.watchdog.cluster_faults import cluster_checks
from dkronpy.features.alerts.watchdog.inquiry import Inquiry
from dkronpy.features.alerts.watchdog.watchdog import Watchdog
from dkronpy.features.feature import Feature, Host


class AlertsFeature(Feature):
    kinds = KINDS

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        catalog, mirror, name = host.catalog, host.mirror, host.settings().node_name
        self.channels = Channels(catalog.store, mirror, host.now, catalog.sealing, catalog.hooks)
        catalog.sealed.append(self.channels)
        self.silences = Silences(catalog.store, mirror, host.now, catalog.links)
        self.active_silences = SilenceCache(mirror, host.local_now)
        self.alarms = Alarms(catalog.store, mirror, host.now)
        self.report_receivers: Callable[[Settings, Job], Iterable[str]] = lambda _settings, _job: ()
        """Returns the receivers of a job's per-execution reports, which use no channel. `ReportsFeature` sets this."""
        gatherer = Gatherer(
            mirror,
            host.history,
            members=host.nodes,
            edits=catalog.jobs.edits,
            take_path=self.silences.take_path,
            checks=host.checks,
        )
        self.messenger = Messenger(
            host.settings, gatherer, mirror.table(CHANNELS), self.channels.opened, host.local_now
        )
        poller = Inquiry(name, host.nodes, host.report, partial(fault_lane.ask, host.dialer, name, host.rpc_keys))
        self._watchdog = Watchdog(host, poller, self.alarms, self.messenger.attempt)
        host.metrics.registry.register(AlertGauges(host.leading, mirror, host.nodes, host.local_now))

        self.api_hooks = [AlertHooks(mirror, self.active_silences)]
        self.term_tasks = [partial(AlertTask, self.messenger.attempt)]
        self.checks = [*cluster_checks(host), *self._watchdog.checks()]
        self.tasks = [self._watchdog.run]

    def routes(self, context: Context) -> Iterable[Resource]:
        yield ChannelRoutes(context, self.channels, self.messenger)
        yield SilenceRoutes(context, self.silences)
        yield TakePageRoutes(context, self.silences, self.active_silences)
        yield NotificationRoutes(context, self.active_silences, self._host.checks)
        yield RecipientRoutes(context, self.channels, self.report_receivers)
        yield UntaggedRoutes(context, self.alarms)

    def warnings(self) -> Sequence[str]:
        return self._watchdog.warnings

    def missing(self) -> Sequence[str]:
        return channel_faults(self._host.mirror, self.channels, self._host.settings())

    def hear(self, event: str, payload: bytes) -> None:
        if event == standstill.EVENT:
            self._watchdog.hear(payload)
