"""The watchdog of a server, and its heartbeat."""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from aiohttp import ClientError, ClientSession, ClientTimeout

from dkronpy import __version__
from dkronpy.agent.status import Faults
from dkronpy.agent.watchdog.alarms import (
    OF_LEADER,
    STORE,
    AlarmKeeper,
    Fault,
    cluster_faults,
    cut_off,
    doubled_jobs,
    failing_channels,
    no_leader,
    overdue_fires,
    standby_faults,
    switch_faults,
)
from dkronpy.agent.watchdog.growth import GrowthWatcher, was_alone
from dkronpy.agent.watchdog.inquiry import Inquiry
from dkronpy.agent.watchdog.node_faults import KINDS, node_faults, wrong_clocks
from dkronpy.agent.watchdog.overdue_fires import LATE, OverdueFires
from dkronpy.agent.watchdog.standstill import Standstill, StandstillReporter
from dkronpy.catalog.alert_kinds import CHANNELS, NOTIFICATIONS, SILENCES
from dkronpy.catalog.controls import Alarms
from dkronpy.catalog.mirror import Mirror
from dkronpy.catalog.moves import moving_jobs
from dkronpy.config import Settings
from dkronpy.history.contract import History
from dkronpy.leader.notifier import Send
from dkronpy.metrics import Metrics
from dkronpy.model.member import Member
from dkronpy.model.notification import node_of_alarm
from dkronpy.model.units import SECOND
from dkronpy.net.proxies import PROXY_ERRORS, by_proxy, proxy_problem
from dkronpy.net.requests import LONGEST_HEADER, as_written
from dkronpy.planning.oncall.silences import silent_until
from dkronpy.tasks import needed
from dkronpy.tls.outgoing import https_context

log = logging.getLogger(__name__)

# ---- Calls an outside monitor while the cluster schedules. When the calls stop, the monitor raises the alarm, even if
# all servers are dead.

HEARTBEAT_INTERVAL: Final = 60.0
"""Seconds between two calls."""
SOON: Final = 1.0
"""Seconds between two checks of whether to begin."""
HEARTBEAT_TIMEOUT: Final = 20.0
"""Seconds that the monitor has to answer."""


async def call_monitor(url: str, schedules: Callable[[], bool]) -> None:
    """Call the URL each minute while the cluster `schedules`, until cancelled. A new leader begins at once. The URL is
    secret, so the log only names its host."""
    host = urlsplit(url).hostname
    failing = False
    async with ClientSession(
        timeout=ClientTimeout(total=HEARTBEAT_TIMEOUT),
        headers={"User-Agent": f"dkron/{__version__}"},
        middlewares=(by_proxy,),
        max_field_size=LONGEST_HEADER,
    ) as session:
        while True:
            if not schedules():
                await asyncio.sleep(SOON)
                continue
            started = asyncio.get_running_loop().time()
            problem = await _call(session, url)
            if problem is not None and not failing:
                log.warning("the monitor at %s can't be called (heartbeat-url): %s", host, problem)
            elif problem is None and failing:
                log.info("the monitor at %s can be called again", host)
            failing = problem is not None
            await asyncio.sleep(max(started + HEARTBEAT_INTERVAL - asyncio.get_running_loop().time(), 0))


async def _call(session: ClientSession, url: str) -> str | None:
    """Return why the call failed, without the URL, or None."""
    try:
        async with session.get(as_written(url), ssl=https_context()) as answer:
            return None if answer.status < 400 else f"it answers with status {answer.status}"
    except TimeoutError:
        return f"it does not answer within {HEARTBEAT_TIMEOUT:.0f} s"
    except PROXY_ERRORS as error:
        return proxy_problem(error)
    except OSError as error:
        return str(error)  # names at most the host
    except (ClientError, ValueError) as error:
        return type(error).__name__


# ---- Notices when the cluster can't schedule, and sees to it that people are told.

INTERVAL: Final = 5.0
"""Seconds between two checks for faults."""
IDLE: Final = 60.0
"""Seconds without a commit after which a leader with overdue fires can't be expected to report them."""
STARTS_WITHIN: Final = 30.0
"""The cluster does not schedule if a fire is overdue by more than this (seconds)."""
CALLED: Final = 90.0
"""Seconds for which a server counts as cut off after it has said so."""


@dataclass(frozen=True)
class Surroundings:
    """What the watchdog of a server reads. `faults` returns what is wrong with this server, and `inquiry` knows that
    of all nodes. `failing_members` returns that of the store's members, `offsets` the seconds by which each node's
    clock is ahead of the leader's, and `now` the cluster's time in ns."""

    settings: Settings
    mirror: Mirror
    history: History
    metrics: Metrics
    nodes: Callable[[], Sequence[Member]]
    offsets: Callable[[], Mapping[str, float]]
    leader: Callable[[], str | None]
    leading: Callable[[], bool]
    faults: Callable[[], Faults]
    inquiry: Inquiry
    failing_members: Callable[[], Mapping[str, str]]
    now: Callable[[], int]
    running_twice: Callable[[], Sequence[str]]
    """Returns the jobs that their old schedulers run as well. Only the leader knows them."""


class Watchdog:
    """Runs beside everything else on a server. `send` delivers a notification, or returns why it can't. `broadcast`
    sends a gossip event; `hear` gets those of all servers."""

    def __init__(
        self,
        surroundings: Surroundings,
        alarms: Alarms,
        send: Send,
        broadcast: Callable[[str, bytes], None],
    ) -> None:
        self._around = around = surroundings
        self._name = around.settings.node_name
        self._fires = OverdueFires(around.mirror, around.history, around.now)
        self._keeper = AlarmKeeper(
            self._name,
            alarms,
            around.mirror,
            in_charge=self._in_charge,
            leading=around.leading,
            alive=lambda: self._alive(servers=False),
            now=around.now,
        )
        self._standstill = StandstillReporter(
            self._name,
            around.settings.data_dir / "standstill",
            around.mirror,
            alarms,
            servers=lambda: self._alive(servers=True),
            leading=around.leading,
            send=send,
            broadcast=broadcast,
            now=around.now,
        )
        self._growth = GrowthWatcher(
            around.mirror,
            alarms,
            nodes=around.nodes,
            leading=around.leading,
            alone_before=was_alone(around.settings.backend, around.settings.data_dir),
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
        await self._around.mirror.loaded.wait()
        self._growth.start()
        async with asyncio.TaskGroup() as group:
            needed(group, self._check_fires(), "the check for overdue fires")
            needed(group, self._around.inquiry.run(), "the questions to the nodes")
            needed(group, self._keep_alarms(), "the alarms")
            needed(group, self._report_standstills(), "the report of standstills")
            if url := self._around.settings.heartbeat_url:
                needed(group, call_monitor(url, self.schedules), "the heartbeat")

    def schedules(self) -> bool:
        """Whether this server leads, can commit, and decides fires in time. That of a standby does not."""
        lead, mirror = self._around.metrics.lead, self._around.mirror
        works = self._around.leading() and mirror.fault is None and self._keeper.unwritten is None
        return works and not mirror.dormant and lead is not None and lead.lag < STARTS_WITHIN

    # ---- checks

    async def _check_fires(self) -> None:
        around = self._around
        while True:
            cursor, epoch = around.mirror.cursor, around.mirror.epoch
            if cursor is not None and cursor.value.commit != self._commit:
                self._commit, self._committed = cursor.value.commit, time.monotonic()
            number = 0 if epoch is None else epoch.value.epoch
            undecided = around.leader() is None or around.mirror.fault is not None or around.mirror.dormant
            if number != self._epoch or around.leading() or undecided:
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
            if self._around.mirror.healthy:
                await self._growth.record(time.monotonic())
                await self._keeper.check(of_nodes | self._faults(), time.monotonic(), self._unsure())
            await asyncio.sleep(INTERVAL)

    async def _report_standstills(self) -> None:
        while True:
            await self._standstill.check(self._find_standstill(), time.monotonic())
            await asyncio.sleep(INTERVAL)

    def _faults(self) -> dict[str, Fault]:
        """Return the current faults of the cluster, by the name of their alarm."""
        around = self._around
        lead, mirror = around.metrics.lead, around.mirror
        faults = cluster_faults(
            around.nodes(),
            mirror.drains.keys(),
            around.failing_members(),
            0.0 if lead is None else lead.history_away(),
            None if mirror.pause is None or mirror.dormant else mirror.pause.value,
            around.now(),
        )
        if mirror.pairing is not None:
            faults |= standby_faults(mirror.pairing.value)
        faults |= switch_faults(moving_jobs(mirror))
        if around.leading() and (twice := around.running_twice()):
            faults["twice"] = doubled_jobs(twice)
        changed = {name: record.value.since for name, record in mirror.table(CHANNELS).items()}
        faults |= failing_channels(
            (stored.value for stored in mirror.table(NOTIFICATIONS).values()), changed, around.now()
        )
        faults |= self._growth.faults()
        recently = time.monotonic() - CALLED
        faults |= {f"server/{name}": cut_off(name) for name, at in self._standstill.cut_off.items() if at > recently}
        leader, overdue = around.leader(), self._overdue()
        if leader is not None and overdue and not self._idle():
            faults["fires"] = overdue_fires(leader, overdue)
        return faults

    def _find_standstill(self) -> Standstill | None:
        """Return why nobody can commit a notification, or None if the leader can."""
        around, leader = self._around, self._around.leader()
        if leader is None or around.mirror.fault is not None:
            clock = [f"on {self._name}, {fault}" for fault in around.faults().get("clock", ())]
            return Standstill(no_leader(around.mirror.fault or "no server leads", *clock))
        if around.leading() and self._keeper.unwritten is not None:
            return Standstill(no_leader(f"the store can't be written: {self._keeper.unwritten}"))
        if not (overdue := self._overdue()) or not self._idle():
            return None
        if around.leading():
            return Standstill(no_leader(*around.faults()["leader"]), leader)
        return Standstill(overdue_fires(leader, overdue), leader)

    def _overdue(self) -> Mapping[str, int]:
        """Return jobs with a fire that should have been decided long ago, and its time (ns)."""
        lead = self._around.metrics.lead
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
        mirror, now = self._around.mirror, self._around.now()
        told = {node: faults for node, faults in self._around.inquiry.faults().items() if faults}
        for node, faults in (*wrong_clocks(self._around.offsets()).items(), *self._failed_starts(told).items()):
            told[node] = {**told.get(node, {}), **faults}
        silences = [one.value for one in mirror.table(SILENCES).values() if silent_until(one.value, now) is not None]
        general = [silence for silence in silences if silence.nodes and not silence.channels]
        silenced = {node for node in told if any(silence.covers("", (node,), "") for silence in general)}
        return node_faults(told, mirror.open_alarms, silenced)

    def _failed_starts(self, told: Mapping[str, Faults]) -> dict[str, Faults]:
        """Return the faults of the nodes in service that fail all starts. Failures whose cause is over don't count."""
        around, now = self._around, self._around.now()
        lead, in_service = around.metrics.lead, self._alive(servers=False) - around.mirror.drains.keys()
        hindered = {node for node, faults in told.items() if not faults.keys().isdisjoint(KINDS["starts"].causes)}
        if lead is not None:
            for node in self._hindered - hindered:
                lead.board.start_failures.forgive(node)
        self._hindered = hindered
        failing = lead.board.start_failures.failing(now) if lead is not None else dict[str, str]()
        return {node: {"starts": [reason]} for node, reason in failing.items() if node in in_service}

    def _unsure(self) -> set[str]:
        """Return the alarms about nodes that have not answered yet, and those that old servers keep themselves."""
        inquiry = self._around.inquiry
        unasked, unheard = inquiry.unasked(), inquiry.unheard()
        unsure: set[str] = set()
        for name, alarm in self._around.mirror.open_alarms.items():
            kind, _, node = name.partition("/")
            waits = node in unheard if node else bool(unasked)
            if kind in KINDS and (waits or (node == alarm.by and inquiry.is_old(node))):
                unsure.add(name)
        return unsure

    def _in_charge(self, kind: str) -> bool | None:
        """Return whether this server raises and ends this kind of alarm; None if any server may. A leader of 0.2.0 asks
        no nodes, so the first newer server stands in for it."""
        around = self._around
        if kind in OF_LEADER:
            return around.leading()
        if kind not in KINDS and kind != STORE:
            return None
        if around.inquiry.is_old(around.leader() or ""):
            return self._name == min(name for name in self._alive(servers=True) if not around.inquiry.is_old(name))
        return around.leading()

    # ---- others

    def _alive(self, *, servers: bool) -> set[str]:
        """Return the living nodes, or only the living servers."""
        nodes = self._around.nodes()
        names = {node.name for node in nodes if node.alive and (not servers or node.is_server)}
        return names | {self._name}
