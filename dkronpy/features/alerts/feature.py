"""Builds the parts of the alerts feature, and registers their routes, tasks and health checks with the server."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.routing import Resource
from dkronpy.cluster.config import Settings
from dkronpy.cluster.node import fault_rpc
from dkronpy.core.model.job import Job
from dkronpy.features.alerts.api.ack_page import AcknowledgePageRoutes
from dkronpy.features.alerts.api.channels import ChannelRoutes, channel_faults
from dkronpy.features.alerts.api.hooks import AlertHooks
from dkronpy.features.alerts.api.notifications import NotificationRoutes
from dkronpy.features.alerts.api.recipients import RecipientRoutes
from dkronpy.features.alerts.api.silences import SilenceRoutes
from dkronpy.features.alerts.api.untagged import UntaggedRoutes
from dkronpy.features.alerts.kinds import ALERT_RECORD_KINDS, CHANNELS, SILENCES
from dkronpy.features.alerts.messages.gathering import FactGatherer
from dkronpy.features.alerts.messages.messenger import Messenger
from dkronpy.features.alerts.messages.output_mail import OutputMailer
from dkronpy.features.alerts.messages.owners import find_mail_server_channel
from dkronpy.features.alerts.metrics import AlertGauges
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.state.outbox import DeliveryResult
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.features.alerts.store.caches import ChannelCache, SilenceCache
from dkronpy.features.alerts.store.channels import ChannelWriter
from dkronpy.features.alerts.store.silences import SilenceWriter
from dkronpy.features.alerts.task import AlertTask
from dkronpy.features.alerts.watchdog import standstill
from dkronpy.features.alerts.watchdog.cluster_faults import cluster_checks
from dkronpy.features.alerts.watchdog.health_poller import HealthPoller
from dkronpy.features.alerts.watchdog.watchdog import Watchdog
from dkronpy.features.feature import Feature, FeatureHost, RecordLoader
from dkronpy.storage.catalog.resources import ClusterResources
from dkronpy.storage.catalog.tables import RecordChange


class AlertsFeature(Feature):
    kinds = ALERT_RECORD_KINDS
    encrypted_kinds = (("channel", CHANNELS, ChannelWriter.secret_name_format),)

    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host)
        catalog = host.catalog
        mirror = host.mirror
        name = host.settings().node_name
        self.channels = ChannelWriter(catalog.store, mirror, host.now, catalog.cipher, catalog.hooks)
        catalog.encrypted_writers.append(self.channels)
        self.silences = SilenceWriter(catalog.store, mirror, host.now, catalog.links)
        active = self.active_silences = SilenceCache(mirror, host.local_now)
        channel_index = ChannelCache(mirror)
        mirror.subscribe(self._compile_quiet_times, SILENCES, CHANNELS)
        self.alarms = AlarmWriter(catalog.store, mirror, host.now)
        self.report_receivers: Callable[[Settings, Job], Iterable[str]] = lambda _settings, _job: ()
        """Returns the receivers of a job's per-execution reports, which use no channel. `ReportsFeature` sets this."""
        edits = catalog.jobs.list_edits
        link = self.silences.acknowledge_path
        gatherer = FactGatherer(mirror, host.history, active, host.members, edits, link, host.checks, host.closed_ports)
        decrypt = self.channels.decrypt_channel
        self.messenger = Messenger(host.settings, gatherer, mirror.table(CHANNELS), decrypt, host.local_now)
        self.output_mailer = OutputMailer(host.settings, mirror, channel_index, active, decrypt, host.local_now)
        fetch_faults = partial(fault_rpc.fetch_faults, host.dialer, name, host.rpc_keys)
        poller = HealthPoller(name, host.nodes, host.all_faults, fetch_faults)
        self._watchdog = Watchdog(host, poller, self.alarms, self.messenger.try_send)
        host.metrics.registry.register(AlertGauges(host.is_leader, mirror, active, host.nodes, host.local_now))

        self.api_hooks = [AlertHooks(mirror, channel_index, active)]
        self.term_tasks = [partial(AlertTask, self._send_news)]
        self.checks = [*cluster_checks(host), *self._watchdog.checks()]
        self.tasks = [self._watchdog.run]

    def _compile_quiet_times(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if change.new is not None:
                times = change.new.windows if change.kind == SILENCES.name else change.new.channel.quiet
                self._host.mirror.compiler.add_blackouts(times)

    async def _send_news(self, id: str, notification: Notification) -> DeliveryResult:
        """Send what the receiver of a notification doesn't know yet from the mails with jobs' output."""
        news = await self.output_mailer.without_mailed_failures(notification)
        return DeliveryResult(id, self._host.local_now()) if news is None else await self.messenger.try_send(id, news)

    @staticmethod
    async def add_resources(known: ClusterResources, load: RecordLoader, settings: Settings) -> ClusterResources:
        channels = await load(CHANNELS)
        return replace(known, channels=channels, mail=known.mail or bool(find_mail_server_channel(channels, settings)))

    def routes(self, context: ApiContext) -> Iterable[Resource]:
        yield ChannelRoutes(context, self.channels, self.messenger)
        yield SilenceRoutes(context, self.silences)
        yield AcknowledgePageRoutes(context, self.silences, self.active_silences)
        yield NotificationRoutes(context, self.active_silences, self._host.checks)
        yield RecipientRoutes(context, self.channels, self.report_receivers)
        yield UntaggedRoutes(context, self.alarms)

    def warnings(self) -> Sequence[str]:
        return self._watchdog.warnings

    def missing_requirements(self) -> Sequence[str]:
        return channel_faults(self._host.mirror, self.channels, self._host.settings())

    def handle_gossip_event(self, event: str, payload: bytes) -> None:
        if event == standstill.STANDSTILL_EVENT:
            self._watchdog.handle_event(payload)
