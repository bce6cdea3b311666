"""Jobs are renamed while they run and leaders die at any commit. The real leader works on a virtual clock, and a node
keeps a ledger of what it starts."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Any

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import claim_leadership
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.sessions import NodeSessions
from dkronpy.cluster.leader.term import take_over
from dkronpy.cluster.metrics import Metrics
from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Catchup, Concurrency, Job
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import ExecutionKey, ExecutionStatus
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.store.contract import Guard, Operation
from tests.conftest import seeds
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import Fault, MemoryStore
from tests.support.virtual_time import on_virtual_clocks

FIRES = 15
JOBS: dict[str, dict[str, Any]] = {
    "root": {"schedule": "* * * * * *", "retries": 1},
    "left": {"parent_job": "root"},
    "right": {"parent_job": "root", "concurrency": Concurrency.QUEUE},
    "join": {"depends_on": Dependency((Parent("left"), Parent("right")))},
    "alone": {"schedule": "* * * * * *", "concurrency": Concurrency.FORBID},
    "hashed": {"schedule": "H/5 * * * * *"},
}


class LedgerNode:
    """A node that knows nothing of renames. A job's command is its first name."""

    node = "n1"
    encrypted = True

    def __init__(self, rng: random.Random) -> None:
        self.ledger: dict[str, list[tuple[int, int, int, int]]] = {name: [] for name in JOBS}
        """The run, attempt, start and end of each execution."""
        self.spool: dict[ExecutionKey, ExecutionStatus] = {}
        self._unstored: set[ExecutionKey] = set()
        self._rng = rng
        self._sessions: NodeSessions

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

    def _start(self, key: ExecutionKey, job: str) -> None:
        start = time.time_ns()
        end = start + self._rng.randrange(SECOND // 10, 3 * SECOND)
        self.ledger[job].append((key[1], key[2], start, end))
        self.spool[key] = ExecutionStatus(key, start, 0, None)
        self._unstored.add(key)
        fails = job == "root" and key[2] == 1 and self._rng.random() < 0.3
        state = ExecutionState.FAILED if fails else ExecutionState.SUCCESS
        result = messages.ExecutionEnded(key, state, start, end, int(fails), size=9, tail=b"end", tail_start=6)
        loop = asyncio.get_running_loop()
        loop.call_soon(self._sessions.receive, self, messages.ExecutionStarted(key, start))
        loop.call_soon(self._sessions.receive, self, messages.OutputPart(key, 0, b"begin "))
        loop.call_later((end - start) / SECOND, self._end, result)

    def _end(self, result: messages.ExecutionEnded) -> None:
        self.spool[result.key] = ExecutionStatus(result.key, result.started, 9, result)
        self._sessions.receive(self, result)


class Servers:
    """One leader after another. During a rename, each commit may fail, go unanswered or be its leader's last."""

    def __init__(self, rng: random.Random) -> None:
        self.node = LedgerNode(rng)
        self.store = MemoryStore(latency=lambda: rng.random() / 100, fault=self._choose_fault)
        self.history = MemoryHistory()
        self.mirror = Mirror(self.store, Keys("test", FEATURE_KINDS))
        self.catalog = Catalog(self.store, self.mirror, self.history, time.time_ns, SecretCipher(lambda: [b"k" * 32]))
        self._rng = rng
        self._death: asyncio.Timeout | None = None

    def _choose_fault(self, _guards: Sequence[Guard], _operations: Sequence[Operation]) -> Fault | None:
        if self._death is None or not self.mirror.open_renames or self._rng.random() > 0.1:
            return None
        if self._rng.random() < 0.5 and not self._death.expired():
            self._death.reschedule(0)
            return None
        return self._rng.choice([Fault.LOST, Fault.UNANSWERED])

    async def run(self) -> None:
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
        while True:
            epoch = await claim_leadership(self.store, self.mirror.keys, "s1", time.time_ns)
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as self._death:
                    while True:
                        leader = await take_over(resources, epoch, ClockCorrection(resources, epoch))
                        self.node.attach(leader.sessions)
                        await leader.run()
            self._death = None
            await asyncio.sleep(self._rng.random())


@pytest.mark.parametrize("seed", seeds(2, full=200))
@on_virtual_clocks
async def test_renames_lose_and_double_nothing(seed: int) -> None:
    rng = random.Random(seed)
    servers = Servers(rng)
    mirror = servers.mirror
    catalog = servers.catalog
    history = servers.history
    ledger = servers.node.ledger
    await servers.store.open()
    await history.open()
    first = (time.time_ns() // SECOND + 3) * SECOND
    fires = list(range(first, first + FIRES * SECOND, SECOND))
    names = {name: name for name in JOBS}
    async with asyncio.timeout(1000), asyncio.TaskGroup() as group:
        tasks = [group.create_task(mirror.run()), group.create_task(servers.run())]
        await mirror.loaded.wait()
        for name, fields in JOBS.items():
            times = {"starts_at": first, "expires_at": fires[-1] + 1} if "schedule" in fields else {}
            job = Job(
                name, executor="shell", executor_config={"command": name}, catchup=Catchup(HOUR), **fields | times
            )
            await catalog.jobs.put(job, by="test")
        while time.time_ns() < fires[-1]:
            await asyncio.sleep(rng.random())
            # There are so few names that jobs soon get each other's, and their own back.
            name = rng.choice(list(JOBS))
            new = rng.choice(sorted({*JOBS, "a", "z"}.difference(names.values())))
            rename = Rename(names[name], new, mirror.jobs[names[name]].value.created)
            await catalog.renames.wait_until_ended(await catalog.renames.request(rename, by="test"))
            names[name] = new
        await asyncio.sleep(150)
        for task in tasks:
            task.cancel()

    def runs(job: str) -> list[int]:
        return sorted(run for run, attempt, *_ in ledger[job] if attempt == 1)

    assert runs("root") == fires
    assert [len(runs(job)) for job in ("left", "right", "join")] == [FIRES] * 3
    assert runs("hashed") in [fires[offset::5] for offset in range(5)]
    assert all(one[3] <= other[2] for job in ("alone", "right") for one, other in pairwise(ledger[job])), "an overlap"
    assert (servers.node.spool, mirror.run_records, set(mirror.states)) == ({}, {}, set(names.values()))
    for job, name in names.items():
        recorded = (await history.query(ExecutionQuery(job=name), limit=1000)).executions
        ran = [execution for execution in recorded if execution.attempt]
        assert len({execution.group for execution in recorded}) == (FIRES // 5 if job == "hashed" else FIRES)
        assert sorted(execution.key[1:3] for execution in ran) == sorted(entry[:2] for entry in ledger[job])
        assert {(await history.read_output(*execution.key)).data for execution in ran} == {b"begin end"}
        assert mirror.states[name].value.ended_count == len(ran)
        assert (await history.get_statistics([name]))[name].figures.observed == len(ran)
        assert [edit.job for edit in await catalog.jobs.list_edits(name)] == [mirror.jobs[name].value]
        if job == "join":
            assert sorted(execution.chain.ancestors[names["root"]] for execution in ran) == fires
