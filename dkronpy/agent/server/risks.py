"""Finds the problems of a server that deserve a warning or an alarm, although the server still works."""

import logging
import time
from dataclasses import dataclass

from dkronpy.agent.server.audit_archive import AuditArchive
from dkronpy.agent.zones import ClusterZoneKeeper
from dkronpy.cluster.dialling.certificates import ServerCertificates
from dkronpy.cluster.dialling.health import agent_checks, describe_former_certificate
from dkronpy.cluster.election.clocks import PeerClocks
from dkronpy.cluster.replication.server import Replication
from dkronpy.core.model.faults import HealthCheck, NodeCheck
from dkronpy.features.feature import FeatureHost
from dkronpy.storage.history.total_limit import TotalLimit
from dkronpy.storage.store.monitored import MonitoredStore
from dkronpy.util.periodic import run_periodically

log = logging.getLogger(__name__)

KEY_CHECK_INTERVAL_SECONDS = 5.0


@dataclass(frozen=True)
class ServerRisks:
    """The components to check. `host` has the server's features, such as alerts, and the services that they share.
    `replication` is None with an external store, and `audit_archive` is None without the setting `activity-log`."""

    host: FeatureHost
    store: MonitoredStore
    replication: Replication | None
    audit_archive: AuditArchive | None
    zone: ClusterZoneKeeper
    clocks: PeerClocks
    history_limit: TotalLimit
    certificates: ServerCertificates

    def checks(self) -> list[HealthCheck]:
        """Return the health checks of the server and its features. Each has the titles of its alarm: for one server,
        for several servers, and after the repair."""
        return [
            NodeCheck(
                name="activity-log",
                description="The server can't write to its `activity-log`.",
                page="docs/reference/settings.md",
                probe=self._audit_archive_faults,
                single_node_title="The server {node} can't write its activity log",
                multi_node_title="Several servers can't write their activity logs",
                advice="Repair that before the server stops, or the log will lack these acts",
                resolved_text="{of} writes its activity log again",
                causes=("disk",),
            ),
            NodeCheck(
                name="clock",
                description="The server's clock is more than 1 second off, so it can't lead.",
                probe=self._clock_faults,
                single_node_title="{node} can't lead, because its clock is wrong",
                multi_node_title="Several servers can't lead, because their clocks are wrong",
                resolved_text="The clock of {of} is right again",
            ),
            NodeCheck(
                name="etcd",
                description="The server can't maintain the embedded store, or it sees a second store.",
                page="docs/reference/embedded-store.md",
                probe=self._etcd_faults,
                single_node_title="The server {node} has a problem with the embedded store",
                multi_node_title="Several servers have a problem with the embedded store",
                advice="To see its members: dkron cluster status",
                resolved_text="{of} has no problem with the embedded store any more",
                causes=("disk",),
                max_separate_alarms=1,
            ),
            NodeCheck(
                name="history-size",
                description="Within the last day, the history has dropped output to stay within its total limit or its "
                "disk. Or it has more than the default limit.",
                page="docs/reference/history.md",
                probe=self.history_limit.faults,
                single_node_title="The history on {node} has too much output",
                multi_node_title="The history has too much output",
                advice="Shorten the retention of the largest jobs, or give it more space and set retention-total",
                resolved_text="The history on {of} has room for its output again",
                max_separate_alarms=1,
            ),
            NodeCheck(
                name="missing",
                description="The server lacks a processor's package, a secret's key, or what a channel needs.",
                probe=self._find_missing_here,
                single_node_title="{node} lacks something that jobs or channels need",
                multi_node_title="Several servers lack something that jobs or channels need",
                resolved_text="{of} has all that jobs and channels need",
                max_separate_alarms=1,
            ),
            NodeCheck(
                name="zone",
                description="The server's time zone differs from the cluster's.",
                probe=self.zone.faults,
                single_node_title="{node} has another time zone than the cluster",
                multi_node_title="Several servers have another time zone than the cluster",
                resolved_text="{of} has the cluster's time zone",
                max_separate_alarms=1,
            ),
            *agent_checks(self.host.catalog, self.certificates.list_strangers),
            *(check for feature in self.host.features for check in feature.checks),
        ]

    def warnings(self) -> list[str]:
        """Return the warnings for the health endpoint."""
        return [
            *([] if self.store.failure is None else [f"calls to the store fail: {self.store.failure}"]),
            *(self.store.member_failures.values() if self.replication is None else self.replication.warnings()),
            *self._audit_archive_faults(),
            *self.history_limit.faults(),
            *self._missing_key_warnings(),
            *self._find_missing(),
            *self.zone.warnings(),
            *describe_former_certificate(self.host.catalog),
            *(warning for feature in self.host.features for warning in feature.warnings()),
        ]

    async def run(self) -> None:
        """Log once that the key is missing. That can begin to matter at any time, with the first role or token."""
        logged: set[str] = set()

        def check() -> None:
            for warning in {*self._missing_key_warnings()} - logged:
                log.warning("%s", warning)
                logged.add(warning)

        await run_periodically(check, KEY_CHECK_INTERVAL_SECONDS)

    def _missing_key_warnings(self) -> list[str]:
        settings = self.host.settings()
        limits_access = settings.requires_authentication or settings.http_client_ca_file or self.host.mirror.roles
        if settings.encrypt or not (settings.allow_unencrypted and limits_access):
            return []
        who = "any user of this machine" if settings.bind_addr.is_loopback else "anybody on the network"
        fix = "set encrypt on every node, to a key from dkron keygen"
        return [f"the cluster has no key, so {who} can add a node to it without a token or role: {fix}"]

    def _audit_archive_faults(self) -> list[str]:
        return [] if self.audit_archive is None or self.audit_archive.fault is None else [self.audit_archive.fault]

    def _clock_faults(self) -> list[str]:
        fault = self.clocks.fault(time.monotonic())
        return [] if fault is None else [fault]

    def _etcd_faults(self) -> list[str]:
        return [] if self.replication is None else [*filter(None, self.replication.context.warnings.values())]

    def _find_missing(self) -> list[str]:
        """Describe what jobs need and some server lacks. That includes secrets that only this server can decrypt."""
        from_features = [text for feature in self.host.features for text in feature.missing_requirements()]
        return from_features + self.host.catalog.secrets.faults()

    def _find_missing_here(self) -> list[str]:
        """Describe only what this server lacks itself. A standby cluster, which runs no jobs, has its own alarm."""
        if self.host.is_scheduling_held():
            return []
        readable_here = {text for writer in self.host.catalog.encrypted_writers for text in writer.describe_unshared()}
        return [text for text in self._find_missing() if text not in readable_here]
