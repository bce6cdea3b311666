"""Runs the cluster's health checks on every server, and raises alarms for the faults that last.

It also detects a *standstill*, in which no leader can report anything, and overdue fires, which the leader has not
handled."""

import asyncio
import math
import time
from collections.abc import Mapping
from typing import Final

from dkronpy.core.model.faults import ClusterCheck, Fault, Faults, HealthCheck, NodeCheck, RaisedBy
from dkronpy.core.model.nodes.member import with_limits
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.model.notification import node_of_alarm
from dkronpy.features.alerts.model.untagged import UNTAGGED_ALARM
from dkronpy.features.alerts.send_queue import SendFunction
from dkronpy.features.alerts.state.silences import silent_until
from dkronpy.features.alerts.store.alarms import AlarmWriter, open_alarms
from dkronpy.features.alerts.watchdog import node_faults
from dkronpy.features.alerts.watchdog.alarms import AlarmReconciler
from dkronpy.features.alerts.watchdog.cluster_faults import (
    BEHIND_ALARM,
    behind_faults,
    deletion_faults,
    isolated_server_fault,
    no_leader_fault,
    overdue_fires_fault,
)
from dkronpy.features.alerts.watchdog.growth import GrowthWatcher, was_single_node
from dkronpy.features.alerts.watchdog.health_poller import HealthPoller
from dkronpy.features.alerts.watchdog.heartbeat import send_heartbeats
from dkronpy.features.alerts.watchdog.home import HomeKeeper
from dkronpy.features.alerts.watchdog.node_faults import START_FAILURE_CHECK, clock_faults
from dkronpy.features.alerts.watchdog.overdue_fires import MAX_DECISION_DELAY_NS, OverdueFireDetector
from dkronpy.features.alerts.watchdog.standstill import STANDSTILL_CHECK, SchedulingStandstill, StandstillReporter
from dkronpy.features.feature import FeatureHost
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import start_critical_task

CHECK_INTERVAL_SECONDS: Final = 5.0
LEADER_IDLE_SECONDS: Final = 60.0
"""A leader with overdue fires that has committed nothing for this long can't be expected to report them."""
MAX_SCHEDULING_LAG_SECONDS: Final = 30.0
"""The heartbeat to the outside monitor stops while the leader is further behind than this."""
ISOLATION_EXPIRY_SECONDS: Final = 90.0
"""A server counts as cut off from the store for this long after it has said that it sees no leader."""


class Watchdog:
    def __init__(self, host: FeatureHost, poller: HealthPoller, alarms: AlarmWriter, send: SendFunction) -> None:
        self._host = host
        self._poller = poller
        settings = host.settings()
        self._name = settings.node_name
        mirror = host.mirror
        self._fires = OverdueFireDetector(mirror, host.history, host.now)
        self._reconciler = AlarmReconciler(
            self._name, alarms, mirror, host.checks, self._is_responsible, host.is_leader, self._live_nodes, host.now
        )
        path = settings.data_dir / "standstill"
        self._standstill = StandstillReporter(
            self._name, path, mirror, alarms, self._live_servers, host.is_leader, send, host.broadcast, host.now
        )
        alone_before = was_single_node(settings.backend, settings.data_dir)
        self._growth = GrowthWatcher(
            mirror, alarms, lambda: with_limits(host.nodes(), mirror.node_limits), self._is_in_charge, alone_before
        )
        self._home = HomeKeeper(self._name, mirror, alarms, host.nodes, host.now, lambda: host.is_scheduling_held())
        self.warnings: list[str] = []
        """The other nodes' faults, and whether the cluster is behind, including faults that are not alarms yet."""
        self._impaired_nodes: set[str] = set()
        """The nodes that had a fault at the last check, such as a full disk, that makes all starts fail."""
        self._checked_term: tuple[str | None, int] = (None, 0)
        """The leader and the epoch that the overdue fires belong to."""
        self._commit = 0
        self._last_commit_seen = 0.0
        """The monotonic time at which this server saw the leader's newest commit."""

    def handle_event(self, payload: bytes) -> None:
        """Handle a gossip event about a standstill."""
        self._standstill.handle_event(payload, time.monotonic())

    async def run(self) -> None:
        await self._host.mirror.loaded.wait()
        self._growth.start()
        async with asyncio.TaskGroup() as group:
            start_critical_task(group, run_periodically(self._check_fires, 1), "the check for overdue fires")
            start_critical_task(group, self._poller.run(), "the questions to the nodes")
            start_critical_task(group, run_periodically(self._reconcile_alarms, CHECK_INTERVAL_SECONDS), "the alarms")
            start_critical_task(group, self._home.run(self._host.is_leader), "the home of jobs without tags")
            standstills = run_periodically(self._report_standstills, CHECK_INTERVAL_SECONDS)
            start_critical_task(group, standstills, "the report of standstills")
            if url := self._host.settings().heartbeat_url:
                start_critical_task(group, send_heartbeats(url, self.is_scheduling), "the heartbeat")

    def is_scheduling(self) -> bool:
        """Return whether this server leads, can commit, and starts runs on time. A standby cluster never does."""
        lead = self._host.metrics.leader_view
        is_on_time = lead is not None and lead.lag_seconds < MAX_SCHEDULING_LAG_SECONDS
        can_commit = self._host.mirror.fault is None and self._reconciler.write_error is None
        return self._host.is_leader() and can_commit and is_on_time and not self._host.is_scheduling_held()

    # ---- checks

    async def _check_fires(self) -> None:
        host = self._host
        cursor = host.mirror.cursor
        if cursor is not None and cursor.value.commit != self._commit:
            self._commit = cursor.value.commit
            self._last_commit_seen = time.monotonic()
        term = self._current_term()
        cannot_schedule = host.leader() is None or host.mirror.fault is not None or host.is_scheduling_held()
        # A new leader is only judged by the fires that are due from now on.
        if term != self._checked_term or host.is_leader() or cannot_schedule:
            self._checked_term = term
            self._fires.restart()
        else:
            await self._fires.check()

    def _current_term(self) -> tuple[str | None, int]:
        """Return the leader, if this server knows one, and the stored epoch."""
        epoch = self._host.mirror.epoch
        return self._host.leader(), 0 if epoch is None else epoch.value.epoch

    async def _reconcile_alarms(self) -> None:
        faults = self._node_faults()
        # A fault has an infinite delay if another fault's alarm covers it.
        of_others = (fault for name, fault in faults.items() if node_of_alarm(name) != self._name)
        self.warnings = [fault.title for fault in of_others if fault.alarm_after_seconds < math.inf]
        self.warnings += [fault.text for fault in (behind_faults(self._host) | deletion_faults(self._host)).values()]
        if self._host.mirror.healthy:
            await self._growth.record(time.monotonic())
            for check in self._host.checks.values():
                if isinstance(check, ClusterCheck):
                    faults |= check.probe()
            await self._reconciler.reconcile(faults, time.monotonic(), self._unconfirmed_alarms())

    async def _report_standstills(self) -> None:
        await self._standstill.check(self._find_standstill(), time.monotonic())

    def checks(self) -> list[HealthCheck]:
        """Return the health checks for the faults that the watchdog detects itself."""
        return [
            *node_faults.EXTERNAL_NODE_CHECKS,
            ClusterCheck(
                name=UNTAGGED_ALARM,
                description="A one-node cluster has grown, and nobody has said where its untagged jobs run. "
                "Raised at once.",
                page="docs/guides/choose-nodes.md",
                probe=self._untagged_faults,
                resolved_text="It is settled where jobs without tags run",
            ),
            ClusterCheck(
                name="server",
                description="The server can't reach the store, but other servers can.",
                probe=self._isolated_servers,
                resolved_text="The server {of} can reach the store again",
            ),
            ClusterCheck(
                name="fires",
                description="The leader has ignored a due run for 2 minutes, although the cluster is not `behind`.",
                probe=self._undecided_fires,
                resolved_text="The leader starts all jobs again",
                raised_by=RaisedBy.ANY_SERVER,
            ),
            STANDSTILL_CHECK,
        ]

    def _is_in_charge(self) -> bool:
        """The jobs that a standby copies were not made for its nodes."""
        return self._host.is_leader() and not self._host.is_scheduling_held()

    def _untagged_faults(self) -> dict[str, Fault]:
        """Return one fault for both kinds of jobs, because one command changes both."""
        faults = [*self._growth.find_faults().values(), *self._home.find_faults().values()]
        if not faults:
            return {}
        details = " ".join([faults[0].details, *(other.text for other in faults[1:])])
        return {UNTAGGED_ALARM: Fault(faults[0].title, details, updates_alarm=True)}

    def _isolated_servers(self) -> dict[str, Fault]:
        recently = time.monotonic() - ISOLATION_EXPIRY_SECONDS
        isolated = (name for name, at in self._standstill.isolated_servers.items() if at > recently)
        return {f"server/{name}": isolated_server_fault(name) for name in isolated}

    def _undecided_fires(self) -> dict[str, Fault]:
        leader = self._host.leader()
        overdue = self._overdue_fires()
        if leader is None or not overdue or self._is_leader_idle():
            return {}
        if BEHIND_ALARM in open_alarms(self._host.mirror):  # That explains them, and another leader would not help.
            return {}
        return {"fires": overdue_fires_fault(leader, overdue)}

    def _find_standstill(self) -> SchedulingStandstill | None:
        """Return why nobody can commit a notification, or None if the leader can."""
        host = self._host
        leader = self._host.leader()
        if leader is None or host.mirror.fault is not None:
            clock = [f"on {self._name}, {fault}" for fault in host.faults().get("clock", ())]
            return SchedulingStandstill(no_leader_fault(host.mirror.fault or "no server leads", *clock))
        if host.is_leader() and self._reconciler.write_error is not None:
            return SchedulingStandstill(no_leader_fault(f"the store can't be written: {self._reconciler.write_error}"))
        if not (overdue := self._overdue_fires()) or not self._is_leader_idle():
            return None
        if host.is_leader():
            return SchedulingStandstill(no_leader_fault(*host.faults()["leader"]), leader)
        return SchedulingStandstill(overdue_fires_fault(leader, overdue), leader)

    def _overdue_fires(self) -> Mapping[str, TimeNs]:
        """Return, by job, the time of a fire that the leader should have handled long ago."""
        lead = self._host.metrics.leader_view
        if lead is None:
            # The leader may have changed since the last check.
            return self._fires.overdue if self._checked_term == self._current_term() else {}
        head = lead.scheduler.timeline.peek()
        return {head[1]: head[0]} if head is not None and lead.lag_seconds * SECOND > MAX_DECISION_DELAY_NS else {}

    def _is_leader_idle(self) -> bool:
        return time.monotonic() - self._last_commit_seen > LEADER_IDLE_SECONDS

    # ---- the nodes

    def _node_faults(self) -> dict[str, Fault]:
        """Return the current faults of all nodes, by the name of their alarm."""
        mirror = self._host.mirror
        now = self._host.now()
        reported = {node: faults for node, faults in self._poller.faults().items() if faults}
        for node, faults in (*clock_faults(self._host.clock_offsets()).items(), *self._failed_starts(reported).items()):
            reported[node] = {**reported.get(node, {}), **faults}
        for node, ports in self._host.closed_ports.items():
            reported[node] = {**reported.get(node, {}), "unreachable": [ports.problem]}
        silences = [one.value for one in mirror.table(SILENCES).values() if silent_until(one.value, now) is not None]
        general = [silence for silence in silences if silence.nodes and not silence.channels]
        silenced = {node for node in reported if any(silence.covers("", (node,), "") for silence in general)}
        return node_faults.merge_node_faults(self._host.checks, reported, open_alarms(mirror), silenced)

    def _failed_starts(self, reported: Mapping[str, Faults]) -> dict[str, Faults]:
        """Return a fault for each undrained node that fails all starts. Forget failures whose cause was repaired."""
        host = self._host
        lead = host.metrics.leader_view
        in_service = self._live_nodes() - host.mirror.drains.keys()
        impaired = {node for node, faults in reported.items() if faults.keys() & START_FAILURE_CHECK.causes}
        if lead is not None:
            for node in self._impaired_nodes - impaired:
                lead.scheduler.nodes.start_failures.clear_node(node)
        self._impaired_nodes = impaired
        failing = (
            lead.scheduler.nodes.start_failures.failing_nodes(host.now()) if lead is not None else dict[str, str]()
        )
        return {node: {"starts": [reason]} for node, reason in failing.items() if node in in_service}

    def _unconfirmed_alarms(self) -> set[str]:
        """Return the alarms that this server must not end, because their node has not responded yet."""
        unpolled = self._poller.unpolled_nodes()
        without_response = self._poller.nodes_without_response()
        unsure: set[str] = set()
        for name in open_alarms(self._host.mirror):
            kind, _, node = name.partition("/")
            is_awaited = node in without_response if node else bool(unpolled)
            if isinstance(self._host.checks.get(kind), NodeCheck) and is_awaited:
                unsure.add(name)
        return unsure

    def _is_responsible(self, kind: str) -> bool | None:
        """Return whether this server raises and ends this kind of alarm; None if any server may."""
        check = self._host.checks.get(kind)
        if check is None or check.raised_by is RaisedBy.ANY_SERVER:
            return None
        return self._host.is_leader()

    def _live_nodes(self) -> set[str]:
        return {node.name for node in self._host.nodes() if node.is_alive} | {self._name}

    def _live_servers(self) -> set[str]:
        return {node.name for node in self._host.nodes() if node.is_alive and node.is_server} | {self._name}
