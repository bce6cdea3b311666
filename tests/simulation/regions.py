"""Clusters on virtual time: the real leader, liaison and catalog, with a store in memory and a simulated node."""

import asyncio
import random
import time
from collections.abc import AsyncGenerator, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import msgspec

from dkronpy.agent.features import FEATURE_KINDS, FEATURES
from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import claim_leadership
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.leader import Leader
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.term import take_over
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import (
    DispatchBatch,
    ExecutionEnded,
    ExecutionStarted,
    ExecutionStatus,
    Inventory,
    ResultsStored,
    ToNode,
)
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.state.outbox import DeliveryResult
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.features.alerts.store.channels import ChannelWriter
from dkronpy.features.alerts.store.silences import SilenceWriter
from dkronpy.features.alerts.task import AlertTask
from dkronpy.features.dashboard.store import SavedViewWriter
from dkronpy.features.reports.monitor import ReceiverMonitor
from dkronpy.features.reports.reporter import ReportTask
from dkronpy.features.standby.copier import RecordCopier
from dkronpy.features.standby.holder import StandbyHolder
from dkronpy.features.standby.model import Promotion, SyncRequest, SyncResponse
from dkronpy.features.standby.replicator import StandbyReplicator
from dkronpy.features.standby.responder import SyncResponder
from dkronpy.features.standby.rules import SyncFailure
from dkronpy.features.standby.store import PairingWriter, pairing_of
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore

NODES = [Member("n1", "127.0.0.1", 8946, {"dkron_version": "1", "rpc_addr": "127.0.0.1:1"})]


@dataclass
class Outside:
    """What the clusters do to the world, and how it treats their runs."""

    failing: set[str] = field(default_factory=set)
    """A run fails if its job is among these when it starts."""
    takes: dict[str, float] = field(default_factory=dict)
    """Seconds that the runs of a job take, if not one."""
    starts: list[tuple[str, int]] = field(default_factory=list)
    """Jobs and times."""
    commands: list[str] = field(default_factory=list)
    """The option `command` of each dispatch."""
    messages: list[Notification] = field(default_factory=list)


class Node:
    """A node, and its session with whoever leads."""

    node, encrypted = "n1", True

    def __init__(self, outside: Outside) -> None:
        self._outside = outside
        self._spool: dict[ExecutionKey, ExecutionStatus] = {}

    def attach(self, leader: Leader) -> None:
        self._sessions = leader.sessions
        self._sessions.attach(self.node, lambda _: self)
        self._sessions.receive(self, Inventory("spool", tuple(self._spool.values())))

    def close(self) -> None:
        pass

    def send(self, message: ToNode) -> None:
        if isinstance(message, DispatchBatch):
            for order in message.orders:
                self._outside.commands.append(order.config.get("command", ""))
                asyncio.get_running_loop().call_soon(self._start, order.key)
        elif isinstance(message, ResultsStored):
            for key in message.keys:
                self._spool.pop(key, None)

    def _start(self, key: ExecutionKey) -> None:
        outside, job, now = self._outside, key[0], time.time_ns()
        outside.starts.append((job, now))
        self._spool[key] = ExecutionStatus(key, now, 0, None)
        self._sessions.receive(self, ExecutionStarted(key, now))
        asyncio.get_running_loop().call_later(outside.takes.get(job, 1), self._end, key, now, job in outside.failing)

    def _end(self, key: ExecutionKey, started: int, fails: bool) -> None:
        ended = ExecutionEnded(
            key, ExecutionState.FAILED if fails else ExecutionState.SUCCESS, started, time.time_ns(), int(fails)
        )
        self._spool[key] = ExecutionStatus(key, started, 0, ended)
        self._sessions.receive(self, ended)


class Region:
    """A cluster of one server."""

    def __init__(self, outside: Outside) -> None:
        self.outside = outside
        self.store, self.history, self.keys = MemoryStore(), MemoryHistory(), Keys("dkron", FEATURE_KINDS)
        self.mirror = Mirror(self.store, self.keys)
        self._sealing = SecretCipher(lambda: [b"k" * 32])
        self.catalog = Catalog(
            self.store,
            self.mirror,
            self.history,
            time.time_ns,
            self._sealing,
            hooks=[hooks for feature in FEATURES for hooks in feature.write_hooks],
        )
        writing = self.store, self.mirror, time.time_ns
        self.pairings = PairingWriter(*writing)
        self.channels = ChannelWriter(*writing, self._sealing, self.catalog.hooks)
        self.silences = SilenceWriter(*writing, self.catalog.links)
        self.alarms = AlarmWriter(*writing)
        self.views = SavedViewWriter(*writing, self.catalog.hooks)
        self._node = Node(outside)
        self._responder = SyncResponder(self.mirror)
        self.partner: Region | None = None
        self.reachable = True
        self.sent: list[str] = []
        """The keys of the records that the other cluster was sent."""
        self._server: asyncio.Task[None] | None = None

    async def exchange(self, inquiry: SyncRequest) -> SyncResponse | SyncFailure:
        """Answer the other cluster, as the API does."""
        if self._server is None or not self.reachable or pairing_of(self.mirror) is None:
            return SyncFailure("no answer", is_peer_down=True)
        await self.pairings.step_down_if_needed(inquiry.stance)
        answer = self._responder.respond(pairing_of(self.mirror).value, inquiry, time.time_ns())
        self.sent += answer.records
        return msgspec.convert(msgspec.json.decode(msgspec.json.encode(answer)), SyncResponse)

    async def promote(self) -> None:
        await self.pairings.request_promotion(Promotion("ann"))
        async with asyncio.timeout(25):
            await self.pairings.wait_until(lambda mine: not mine.is_dormant)

    def start(self) -> None:
        self._server = asyncio.create_task(self._serve())

    async def kill(self) -> None:
        """End the server. Raises the error that it has died of, if any."""
        if (server := self._server) is not None:
            self._server = None
            server.cancel()
            await asyncio.wait([server])
            assert server.cancelled(), server.result()

    async def _serve(self) -> None:
        other = [] if self.partner is None else ["http://other.example"]
        settings = Settings(server=True, standby_of=other, notify_after="50s")
        copier = RecordCopier(self.store, self.mirror, time.time_ns, self._sealing)
        liaison = StandbyReplicator(settings, self.catalog, self.pairings, copier, lambda: NODES, lambda: True)
        if self.partner is not None:
            liaison._partner = self.partner
        epoch = await claim_leadership(self.store, self.keys, "s1", time.time_ns)
        resources = LeaderResources(
            store=self.store,
            keys=self.keys,
            mirror=self.mirror,
            catalog=self.catalog,
            history=self.history,
            metrics=Metrics(),
            failure_log=FailureLog(),
            settings=lambda: settings,
            members=lambda: NODES,
            now=time.time_ns,
            rng=random.Random(1),
            lost_after=120 * SECOND,
            holds_lease=lambda: True,
            tasks=[partial(AlertTask, self._send), partial(ReportTask.for_term, monitor=ReceiverMonitor(lambda: 0))],
            suspension=StandbyHolder(self.mirror, liaison.determine_role, liaison.peer_updates),
        )
        async with asyncio.TaskGroup() as group:
            group.create_task(liaison.run())
            while True:
                leader = await take_over(resources, epoch, ClockCorrection(resources, epoch))
                self._node.attach(leader)
                await leader.run()

    async def _send(self, id: str, notification: Notification) -> DeliveryResult:
        self.outside.messages.append(notification)
        return DeliveryResult(id, time.time_ns())


@asynccontextmanager
async def _running(work: Coroutine[Any, Any, None]) -> AsyncGenerator[None]:
    task = asyncio.create_task(work)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


@asynccontextmanager
async def region(outside: Outside) -> AsyncGenerator[Region]:
    """Yield a cluster whose server has not started yet."""
    one = Region(outside)
    await one.store.open()
    await one.history.open()
    async with _running(one.mirror.run()):
        await one.mirror.loaded.wait()
        try:
            yield one
        finally:
            await one.kill()


@asynccontextmanager
async def pair(outside: Outside) -> AsyncGenerator[tuple[Region, Region]]:
    """Yield a cluster that schedules, and its standby."""
    async with region(outside) as east, region(outside) as west:
        east.partner, west.partner = west, east
        await east.pairings.create(standby=False)
        east.start()
        west.start()
        yield east, west
