"""The faults that don't keep a server from working, or not yet."""

from __future__ import annotations

import time
from dataclasses import dataclass

from dkronpy.agent.activity_log import ActivityLog
from dkronpy.agent.zones import ZoneKeeper
from dkronpy.cluster.election.clocks import Clocks
from dkronpy.cluster.replication.server import Replication
from dkronpy.core.model.faults import HealthCheck, NodeCheck
from dkronpy.features.feature import Host
from dkronpy.storage.store.monitored import MonitoredStore


@dataclass(frozen=True)
class ServerRisks:
    """`replication` is None with an outside store, and `activity_log` if the server writes none."""

    host: Host
    store: MonitoredStore
    replication: Replication | None
    activity_log: ActivityLog | None
    zone: ZoneKeeper
    clocks: Clocks

    def checks(self) -> list[HealthCheck]:
        """Return the health checks that only a server has, with those of its features."""
        return [
            NodeCheck(
                name="activity-log",
                probe=self._activity_log_faults,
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
                probe=self._unusable,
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
        """Return the faults in words that anybody may read."""
        store = self.store
        return [
            *([] if store.failure is None else [f"calls to the store fail: {store.failure}"]),
            *(store.members_failing.values() if self.replication is None else self.replication.warnings()),
            *self._activity_log_faults(),
            *self._missing(),
            *self.zone.warnings(),
            *(warning for feature in self.host.features for warning in feature.warnings()),
        ]

    def _activity_log_faults(self) -> list[str]:
        return [] if self.activity_log is None or self.activity_log.fault is None else [self.activity_log.fault]

    def _clock_faults(self) -> list[str]:
        fault = self.clocks.fault(time.monotonic())
        return [] if fault is None else [fault]

    def _etcd_faults(self) -> list[str]:
        return [] if self.replication is None else [*filter(None, self.replication.here.warnings.values())]

    def _missing(self) -> list[str]:
        """Return what jobs need, and this server lacks or has alone."""
        of_features = [text for feature in self.host.features for text in feature.missing()]
        return of_features + self.host.catalog.secrets.faults()

    def _unusable(self) -> list[str]:
        """Return what this server lacks itself. A standby has an alarm of its own for that."""
        if self.host.held():
            return []
        readable_here = {text for writer in self.host.catalog.sealed for text in writer.unshared()}
        return [text for text in self._missing() if text not in readable_here]
