"""The real leader on a virtual clock, with a store in memory and a node that keeps a ledger of what it starts."""

import asyncio
import random
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import LeadershipLostError, claim_leadership, write_back_runs
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.sessions import NodeSessions
from dkronpy.cluster.leader.term import take_over
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import ExecutionStatus
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.store.contract import Guard, Operation, StoreError
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import Fault, MemoryStore


class LedgerNode:
    """A node that knows nothing of renames, and tells jobs apart by their commands. Unlike a real one, it would start
    an execution again once its result is stored."""

    node = "n1"
    encrypted = True

    def __init__(self, rng: random.Random) -> None:
        self.ledger: dict[str, list[tuple[int, int, int, int]]] = defaultdict(list)
        """The run, attempt, start and end of each execution, by command."""
        self.spool: dict[ExecutionKey, ExecutionStatus] = {}
        self.unreliable: set[str] = set()
        """The commands whose first attempts sometimes fail."""
        self._unstored: set[ExecutionKey] = set()
        self._rng = rng
        self._sessions: NodeSessions

    def runs(self, command: str) -> list[int]:
        return sorted(run for run, attempt, *_ in self.ledger[command] if attempt == 1)

    def attach(self, sessions: NodeSessions) -> None:
        self._sessions = sessions
        sessions.attach(self.node, lambda _: self)
        for key in sorted(self._unstored):
            sessions.receive(self, messages.OutputPart(key, 0, b"begin "))
        sessions.receive(self, messages.Inventory("spool", tuple(self.spool.values())))

    def close(self) -> None:
        pass

    def send(self, message: messages.ToNode) -> None:
        if isinstance(message, messages.DispatchBatch):
            for dispatch in message.orders:
                self._start(dispatch.key, dispatch.config["command"])
        elif isinstance(message, messages.OutputStored):
            self._unstored.discard(message.key)
        elif isinstance(message, messages.ResultsStored):
            for key in message.keys:
                self.spool.pop(key, None)

    def _start(self, key: ExecutionKey, command: str) -> None:
        start = time.time_ns()
        end = start + self._rng.randrange(SECOND // 10, 3 * SECOND)
        self.ledger[command].append((key[1], key[2], start, end))
        self.spool[key] = ExecutionStatus(key, start, 0, None)
        self._unstored.add(key)
        fails = command in self.unreliable and key[2] == 1 and self._rng.random() < 0.3
        state = ExecutionState.FAILED if fails else ExecutionState.SUCCESS
        result = messages.ExecutionEnded(key, state, start, end, int(fails), size=9, tail=b"end", tail_start=6)
        loop = asyncio.get_running_loop()
        loop.call_soon(self._sessions.receive, self, messages.ExecutionStarted(key, start))
        loop.call_soon(self._sessions.receive, self, messages.OutputPart(key, 0, b"begin "))
        loop.call_later((end - start) / SECOND, self._end, result)

    def _end(self, result: messages.ExecutionEnded) -> None:
        self.spool[result.key] = ExecutionStatus(result.key, result.started, 9, result)
        self._sessions.receive(self, result)


class Leaders:
    """One leader after another. While `has_faults` holds, each commit may fail, go unanswered or be its leader's
    last."""

    def __init__(self, rng: random.Random) -> None:
        self.node = LedgerNode(rng)
        self.store = MemoryStore(latency=lambda: rng.random() / 100, fault=self._choose_fault)
        self.history = MemoryHistory()
        self.mirror = Mirror(self.store, Keys("test", FEATURE_KINDS))
        self.catalog = Catalog(self.store, self.mirror, self.history, time.time_ns, SecretCipher(lambda: [b"k" * 32]))
        self.has_faults: Callable[[], object] = lambda: False
        self.may_lead = asyncio.Event()
        self.may_lead.set()
        self._rng = rng
        self._death: asyncio.Timeout | None = None

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        await self.store.open()
        await self.history.open()
        async with asyncio.timeout(1000), asyncio.TaskGroup() as group:
            tasks = [group.create_task(self.mirror.run()), group.create_task(self._lead_in_turn())]
            await self.mirror.loaded.wait()
            yield
            for task in tasks:
                task.cancel()

    def kill_leader(self) -> None:
        if self._death is not None and not self._death.expired():
            self._death.reschedule(0)

    def _choose_fault(self, _guards: Sequence[Guard], _operations: Sequence[Operation]) -> Fault | None:
        if self._death is None or not self.has_faults() or self._rng.random() > 0.1:
            return None
        if self._rng.random() < 0.5:
            self.kill_leader()
            return None
        return self._rng.choice([Fault.LOST, Fault.UNANSWERED])

    async def _lead_in_turn(self) -> None:
        while True:
            await self.may_lead.wait()
            try:
                await self._lead()
            except* TimeoutError, LeadershipLostError, StoreError:
                self._death = None
            await asyncio.sleep(self._rng.random())

    async def _lead(self) -> None:
        resources = LeaderResources(
            store=self.store,
            keys=self.mirror.keys,
            mirror=self.mirror,
            catalog=self.catalog,
            history=self.history,
            metrics=Metrics(),
            failure_log=FailureLog(),
            settings=Settings,
            members=lambda: [Member("n1", "127.0.0.1", 8946, {"dkron_version": "1"})],
            now=time.time_ns,
            rng=self._rng,
            lost_after=HOUR,
            holds_lease=lambda: True,
        )
        async with asyncio.timeout(None) as self._death:
            epoch = await claim_leadership(self.store, self.mirror.keys, "s1", time.time_ns)
            await self.mirror.wait_for_revision(epoch.revision)
            await write_back_runs(self.store, self.mirror.keys, self.mirror, epoch)
            while True:
                leader = await take_over(resources, epoch, ClockCorrection(resources, epoch))
                self.node.attach(leader.sessions)
                await leader.run()
