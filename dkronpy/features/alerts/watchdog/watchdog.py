"""Runs the health checks, notices when the cluster can't schedule, and sees to it that people are told."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Mapping
from typing import Final

from dkronpy.core.model.faults import ClusterCheck, Fault, Faults, HealthCheck, NodeCheck, RaisedBy
from dkronpy.core.model.nodes.member import with_limits
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.model.notification import node_of_alarm
from dkronpy.features.alerts.model.untagged import ALARM as UNTAGGED
from dkronpy.features.alerts.notifier import Send
from dkronpy.features.alerts.state.silences import silent_until
from dkronpy.features.alerts.store.alarms import Alarms, open_alarms
from dkronpy.features.alerts.watchdog.alarms import AlarmKeeper
from dkronpy.features.alerts.watchdog.cluster_faults import cut_off, no_leader, overdue_fires
from dkronpy.features.alerts.watchdog.growth import GrowthWatcher, was_alone
from dkronpy.features.alerts.watchdog.heartbeat import call_monitor
from dkronpy.features.alerts.watchdog.inquiry import Inquiry
from dkronpy.features.alerts.watchdog.node_faults import OBSERVED, STARTS, node_faults, wrong_clocks
from dkronpy.features.alerts.watchdog.overdue_fires import LATE, OverdueFires
from dkronpy.features.alerts.watchdog.standstill import ALARM as STANDSTILL
from dkronpy.features.alerts.watchdog.standstill import Standstill, StandstillReporter
from dkronpy.features.feature import Host
from dkronpy.util.tasks import needed

INTERVAL: Final = 5.0
"""Seconds between two checks for faults."""
IDLE: Final = 60.0
"""Seconds without a commit after which a leader with overdue fires can't be expected to report them."""
STARTS_WITHIN: Final = 30.0
"""The cluster does not schedule if a fire is overdue by more than this (seconds)."""
CALLED: Final = 90.0
"""Seconds for which a server counts as cut off after it has said so."""


class Watchdog:
    """Runs beside everything else on a server. `inquiry` knows the faults of all nodes. `send` delivers a notification,
    or returns why it can't."""

    def __init__(self, host: Host, inquiry: Inquiry, alarms: Alarms, send: Send) -> None:
        self._host = host
        self._inquiry = inquiry
        self._name = host.settings().node_name
        self._fires = OverdueFires(host.mirror, host.history, host.now)
        self._keeper = AlarmKeeper(
            self._name,
            alarms,
            host.mirror,
            host.checks,
            in_charge=self._in_charge,
            leading=host.leading,
            alive=lambda: self._alive(servers=False),
            now=host.now,
        )
        self._standstill = StandstillReporter(
            self._name,
            host.settings().data_dir / "standstill",
            host.mirror,
            alarms,
            servers=lambda: self._alive(servers=True),
            leading=host.leading,
            send=send,
            broadcast=host.broadcast,
            now=host.now,
        )
        self._growth = GrowthWatcher(
            host.mirror,
            alarms,
            nodes=lambda: with_limits(host.nodes(), host.mirror.node_limits),
            leading=host.leading,
            alone_before=was_alone(host.settings().backend, host.settings().data_dir),
        )
        self.warnings: list[str] = []
        """The titles of the other nodes' faults, also of those that are no alarms yet."""
        self._hindered: set[str] = set()
        """The nodes that had a reason to fail all starts at the last check."""
        self._epoch = 0
        self._commit = 0
        self._committed = 0.0
        """When (monotonic) the leader's newest commit was seen."""

    def hear(self, payload: bytes) -> None:
        """Handle a gossip event about a standstill."""
        self._standstill.hear(payload, time.monotonic())

    async def run(self) -> None:
        """Watch until cancelled."""
        await self._host.mirror.loaded.wait()
        self._growth.start()
        async with asyncio.TaskGroup() as group:
            needed(group, self._check_fires(), "the check for overdue fires")
            needed(group, self._inquiry.run(), "the questions to the nodes")
            needed(group, self._keep_alarms(), "the alarms")
            needed(group, self._report_standstills(), "the report of standstills")
            if url := self._host.settings().heartbeat_url:
                needed(group, call_monitor(url, self.schedules), "the heartbeat")

    def schedules(self) -> bool:
        """Whether this server leads, can commit, and decides fires in time. That of a standby does not."""
        lead, mirror = self._host.metrics.lead, self._host.mirror
        works = self._host.leading() and mirror.fault is None and self._keeper.unwritten is None
        return works and not self._host.held() and lead is not None and lead.lag < STARTS_WITHIN

    # ---- checks

    async def _check_fires(self) -> None:
        host = self._host
        while True:
            cursor, epoch = host.mirror.cursor, host.mirror.epoch
            if cursor is not None and cursor.value.commit != self._commit:
                self._commit, self._committed = cursor.value.commit, time.monotonic()
            number = 0 if epoch is None else epoch.value.epoch
            undecided = host.leader() is None or host.mirror.fault is not None or host.held()
            if number != self._epoch or host.leading() or undecided:
                self._epoch = number
                self._fires.restart()
            else:
                await self._fires.check()
            await asyncio.sleep(1)

    async def _keep_alarms(self) -> None:
        while True:
            of_nodes = self._of_nodes()
            self.warnings = [
                fault.title
                for name, fault in of_nodes.items()
                if fault.patience < math.inf and node_of_alarm(name) != self._name
            ]
            if self._host.mirror.healthy:
                await self._growth.record(time.monotonic())
                await self._keeper.check(of_nodes | self._faults(), time.monotonic(), self._unsure())
            await asyncio.sleep(INTERVAL)

    async def _report_standstills(self) -> None:
        while True:
            await self._standstill.check(self._find_standstill(), time.monotonic())
            await asyncio.sleep(INTERVAL)

    def _faults(self) -> dict[str, Fault]:
        """Return the current faults of the cluster, by the name of their alarm."""
        checks = (check for check in self._host.checks.values() if isinstance(check, ClusterCheck))
        return {name: fault for check in checks for name, fault in check.probe().items()}

    def checks(self) -> list[HealthCheck]:
        """Return the checks of what the watchdog itself observes."""
        return [
            *OBSERVED,
            ClusterCheck(
                name=UNTAGGED,
                probe=self._growth.faults,
                repaired="It is settled where jobs without tags run",
            ),
            ClusterCheck(
                name="server",
                probe=self._cut_off_servers,
                repaired="The server {of} can reach the store again",
            ),
            ClusterCheck(
                name="fires",
                probe=self._undecided_fires,
                repaired="The leader starts all jobs again",
                raised_by=RaisedBy.ANY_SERVER,
            ),
            HealthCheck(name=STANDSTILL, repaired="Jobs start again", raised_by=RaisedBy.ANY_SERVER),
        ]

    def _cut_off_servers(self) -> dict[str, Fault]:
        recently = time.monotonic() - CALLED
        return {f"server/{name}": cut_off(name) for name, at in self._standstill.cut_off.items() if at > recently}

    def _undecided_fires(self) -> dict[str, Fault]:
        leader, overdue = self._host.leader(), self._overdue()
        return {"fires": overdue_fires(leader, overdue)} if leader is not None and overdue and not self._idle() else {}

    def _find_standstill(self) -> Standstill | None:
        """Return why nobody can commit a notification, or None if the leader can."""
        host, leader = self._host, self._host.leader()
        if leader is None or host.mirror.fault is not None:
            clock = [f"on {self._name}, {fault}" for fault in host.faults().get("clock", ())]
            return Standstill(no_leader(host.mirror.fault or "no server leads", *clock))
        if host.leading() and self._keeper.unwritten is not None:
            return Standstill(no_leader(f"the store can't be written: {self._keeper.unwritten}"))
        if not (overdue := self._overdue()) or not self._idle():
            return None
        if host.leading():
            return Standstill(no_leader(*host.faults()["leader"]), leader)
        return Standstill(overdue_fires(leader, overdue), leader)

    def _overdue(self) -> Mapping[str, int]:
        """Return jobs with a fire that should have been decided long ago, and its time (ns)."""
        lead = self._host.metrics.lead
        if lead is None:
            return self._fires.overdue
        head = lead.board.timeline.head()
        return {head[1]: head[0]} if head is not None and lead.lag * SECOND > LATE else {}

    def _idle(self) -> bool:
        """Whether the leader has not committed anything for a while."""
        return time.monotonic() - self._committed > IDLE

    # ---- the nodes

    def _of_nodes(self) -> dict[str, Fault]:
        """Return the current faults of all nodes, by the name of their alarm."""
        mirror, now = self._host.mirror, self._host.now()
        told = {node: faults for node, faults in self._inquiry.faults().items() if faults}
        for node, faults in (*wrong_clocks(self._host.offsets()).items(), *self._failed_starts(told).items()):
            told[node] = {**told.get(node, {}), **faults}
        silences = [one.value for one in mirror.table(SILENCES).values() if silent_until(one.value, now) is not None]
        general = [silence for silence in silences if silence.nodes and not silence.channels]
        silenced = {node for node in told if any(silence.covers("", (node,), "") for silence in general)}
        return node_faults(self._host.checks, told, open_alarms(mirror), silenced)

    def _failed_starts(self, told: Mapping[str, Faults]) -> dict[str, Faults]:
        """Return the faults of the nodes in service that fail all starts. Failures whose cause is over don't count."""
        host, now = self._host, self._host.now()
        lead, in_service = host.metrics.lead, self._alive(servers=False) - host.mirror.drains.keys()
        hindered = {node for node, faults in told.items() if not faults.keys().isdisjoint(STARTS.causes)}
        if lead is not None:
            for node in self._hindered - hindered:
                lead.board.start_failures.forgive(node)
        self._hindered = hindered
        failing = lead.board.start_failures.failing(now) if lead is not None else dict[str, str]()
        return {node: {"starts": [reason]} for node, reason in failing.items() if node in in_service}

    def _unsure(self) -> set[str]:
        """Return the alarms about nodes that have not answered yet, and those that old servers keep themselves."""
        inquiry = self._inquiry
        unasked, unheard = inquiry.unasked(), inquiry.unheard()
        unsure: set[str] = set()
        for name, alarm in open_alarms(self._host.mirror).items():
            kind, _, node = name.partition("/")
            waits = node in unheard if node else bool(unasked)
            if isinstance(self._host.checks.get(kind), NodeCheck) and (
                waits or (node == alarm.by and inquiry.is_old(node))
            ):
                unsure.add(name)
        return unsure

    def _in_charge(self, kind: str) -> bool | None:
        """Return whether this server raises and ends this kind of alarm; None if any server may."""
        host = self._host
        check = host.checks.get(kind)
        if check is None or check.raised_by is RaisedBy.ANY_SERVER:
            return None
        if check.raised_by is RaisedBy.LEADER_OR_DEPUTY and self._inquiry.is_old(host.leader() or ""):
            return self._name == min(name for name in self._alive(servers=True) if not self._inquiry.is_old(name))
        return host.leading()

    # ---- others

    def _alive(self, *, servers: bool) -> set[str]:
        """Return the living nodes, or only the living servers."""
        nodes = self._host.nodes()
        names = {node.name for node in nodes if node.alive and (not servers or node.is_server)}
        return names | {self._name}
