"""Connects alerts to a server."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from dkronpy.agent.watchdog import standstill
from dkronpy.agent.watchdog.cluster_faults import cluster_checks
from dkronpy.agent.watchdog.inquiry import Inquiry
from dkronpy.agent.watchdog.watchdog import Watchdog
from dkronpy.api.alert_hooks import AlertHooks
from dkronpy.api.app import Resource
from dkronpy.api.channels import ChannelRoutes, channel_faults
from dkronpy.api.context import Context
from dkronpy.api.notifications import NotificationRoutes
from dkronpy.api.recipients import RecipientRoutes
from dkronpy.api.silences import SilenceCache, SilenceRoutes
from dkronpy.api.take_page import TakePageRoutes
from dkronpy.api.untagged import UntaggedRoutes
from dkronpy.catalog.alarms import Alarms
from dkronpy.catalog.alert_kinds import CHANNELS, KINDS
from dkronpy.catalog.channels import Channels
from dkronpy.catalog.silences import Silences
from dkronpy.config import Settings
from dkronpy.features.feature import Feature, Host
from dkronpy.leader.alert_task import AlertTask
from dkronpy.metrics.troubles import AlertGauges
from dkronpy.model.job import Job
from dkronpy.node import fault_lane
from dkronpy.notify.gathering import Gatherer
from dkronpy.notify.messenger import Messenger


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
        """Returns who hears of each run of a job without a channel. The reports set it."""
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
        inquiry = Inquiry(name, host.nodes, host.report, partial(fault_lane.ask, host.dialer, name, host.rpc_keys))
        self._watchdog = Watchdog(host, inquiry, self.alarms, self.messenger.attempt)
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
