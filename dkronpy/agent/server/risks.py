"""Finds the problems of a server that deserve a warning or an alarm, although the server still works."""

from __future__ import annotations

import time
from dataclasses import dataclass

from dkronpy.agent.server.activity_log import ActivityLog
from dkronpy.agent.zones import ZoneKeeper
from dkronpy.cluster.election.clocks import Clocks
from dkronpy.cluster.replication.server import Replication
from dkronpy.core.model.faults import HealthCheck, NodeCheck
from dkronpy.features.feature import Host
from dkronpy.storage.store.monitored import MonitoredStore


@dataclass(frozen=True)
class ServerRisks:
    """The components to check. `host` has the server's features, such as alerts, and the services that they share.
    `replication` is None with an external store, and `audit_archive` is None without the setting `activity-log`."""

    host: Host
    store: MonitoredStore
    replication: Replication | None
    activity_log: ActivityLog | None
    zone: ZoneKeeper
    clocks: Clocks

    def checks(self) -> list[HealthCheck]:
        """Return the health checks of the server and its features. Each has the titles of its alarm: for one server,
        for several servers, and after the repair."""
        return [
            NodeCheck(
                name="activity-log",
                probe=self._audit_archive_faults,
                one="The server {node} can't write its activity log",
                several="Several servers can't write their activity logs",
                advice="Repair that before the server stops, or the log will lack these acts",
                repaired="{of} writes its activity log again",
                causes=("disk",),
            ),
            NodeCheck(
                name="clock",
                probe=self._clock_faults,
                one="{node} can't lead, because its clock is wrong",
                several="Several servers can't lead, because their clocks are wrong",
                repaired="The clock of {of} is right again",
            ),
            NodeCheck(
                name="etcd",
                probe=self._etcd_faults,
                one="The server {node} has a problem with the embedded store",
                several="Several servers have a problem with the embedded store",
                advice="To see its members: dkron cluster status",
                repaired="{of} has no problem with the embedded store any more",
                causes=("disk",),
                few=1,
            ),
            NodeCheck(
                name="missing",
                probe=self._find_missing_here,
                one="{node} lacks something that jobs or channels need",
                several="Several servers lack something that jobs or channels need",
                repaired="{of} has all that jobs and channels need",
                few=1,
            ),
            NodeCheck(
                name="zone",
                probe=self.zone.faults,
                one="{node} has another time zone than the cluster",
                several="Several servers have another time zone than the cluster",
                repaired="{of} has the cluster's time zone",
                few=1,
            ),
            *(check for feature in self.host.features for check in feature.checks),
        ]

    def warnings(self) -> list[str]:
        """Return the warnings for the health endpoint."""
        store = self.store
        return [
            *([] if store.failure is None else [f"calls to the store fail: {store.failure}"]),
            *(store.members_failing.values() if self.replication is None else self.replication.warnings()),
            *self._audit_archive_faults(),
            *self._find_missing(),
            *self.zone.warnings(),
            *(warning for feature in self.host.features for warning in feature.warnings()),
        ]

    def _audit_archive_faults(self) -> list[str]:
        return [] if self.activity_log is None or self.activity_log.fault is None else [self.activity_log.fault]

    def _clock_faults(self) -> list[str]:
        fault = self.clocks.fault(time.monotonic())
        return [] if fault is None else [fault]

    def _etcd_faults(self) -> list[str]:
        return [] if self.replication is None else [*filter(None, self.replication.here.warnings.values())]

    def _find_missing(self) -> list[str]:
        """Describe what jobs need and some server lacks. That includes secrets that only this server can decrypt."""
        from_features = [text for feature in self.host.features for text in feature.missing()]
        return from_features + self.host.catalog.secrets.faults()

    def _find_missing_here(self) -> list[str]:
        """Describe only what this server lacks itself. A standby cluster, which runs no jobs, has another alarm for
        that."""
        if self.host.held():
            return []
        readable_here = {text for writer in self.host.catalog.sealed for text in writer.unshared()}
        return [text for text in self._find_missing() if text not in readable_here]
