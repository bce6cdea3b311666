"""A server on the virtual clock: the real API and the real leader over a store in memory, and a node with a ledger."""

import asyncio
import json
import random
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from aiohttp import web

from dkronpy.cluster.election.claims import claim_leadership, write_back_runs
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.sessions import NodeSessions
from dkronpy.cluster.leader.term import take_over
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.model.runs.variables import CHAIN_TIME_VARIABLE
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.features.approvals.feature import ApprovalsFeature
from dkronpy.storage.backup.file import BackupWriter
from dkronpy.storage.backup.restore import restore
from dkronpy.storage.backup.take import take_backup
from dkronpy.storage.store.contract import Guard, Operation
from tests.simulation.chains.touched.drawing import NOTHING_TO_DO_CODE
from tests.simulation.chains.touched.story import Entry, Result
from tests.support.agents.api_node import NODE, api_node
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore

BEGINNING = int(datetime(2027, 1, 15, 9, tzinfo=UTC).timestamp())
"""A story's times count from here, which is shortly after the virtual clock's start."""
_EXIT_CODES = {Result.SUCCESS: 0, Result.FAILED: 1, Result.NOTHING_TO_DO: NOTHING_TO_DO_CODE}


def now() -> float:
    return (time.time_ns() - BEGINNING * SECOND) / SECOND


class StepNode:
    """Writes down what it runs. The seed decides how long that takes, and how it ends."""

    node = NODE
    encrypted = True

    def __init__(self, seed: int, ledger: list[Entry]) -> None:
        self.running: dict[ExecutionKey, tuple[Entry, asyncio.TimerHandle]] = {}
        self.results: dict[str, Result] | None = None
        """If set, how these commands end. All others then succeed, and each takes a second."""
        self.variables: dict[str, dict[str, str]] = {}
        """What each command has got last."""
        self._seed = seed
        self._ledger = ledger
        self._counts = Counter[tuple[int, str]]()
        self._spool: dict[ExecutionKey, messages.ExecutionStatus] = {}
        self._spool_number = 0
        self._sessions: NodeSessions

    def attach(self, sessions: NodeSessions) -> None:
        self._sessions = sessions
        sessions.attach(self.node, lambda _: self)
        sessions.receive(self, messages.Inventory(f"spool{self._spool_number}", tuple(self._spool.values())))

    def close(self) -> None:
        pass

    def lose_disk(self) -> None:
        for entry, ending in self.running.values():
            ending.cancel()
            entry.end, entry.result = now(), Result.FAILED
        self.running.clear()
        self._spool.clear()
        self._spool_number += 1

    def send(self, message: messages.ToNode) -> None:
        match message:
            case messages.DispatchBatch():
                for dispatch in message.orders:
                    if dispatch.key not in self._spool:
                        self._start(dispatch)
            case messages.KillExecution(key) if key in self.running:
                entry, ending = self.running[key]
                ending.cancel()
                entry.end, entry.result = now(), Result.FAILED
                self.running[key] = entry, asyncio.get_running_loop().call_later(0, self._end, key, True)
            case messages.ResultsStored():
                for key in message.keys:
                    self._spool.pop(key, None)

    def _start(self, dispatch: messages.Dispatch) -> None:
        key, command = dispatch.key, dispatch.config["command"]
        night = int(float(dispatch.chain_env[CHAIN_TIME_VARIABLE])) - BEGINNING
        self._counts[night, command] += 1
        rng = random.Random(f"{self._seed} {night} {command} {self._counts[night, command]}")
        seconds = rng.uniform(0.2, 3)
        [result] = rng.choices([Result.SUCCESS, Result.FAILED, Result.NOTHING_TO_DO], [85, 10, 5])
        if self.results is not None:
            seconds, result = 1, self.results.get(command, Result.SUCCESS)
        self.variables[command] = dispatch.chain_env | dispatch.overrides
        entry = Entry(night, command, now(), now() + seconds, result, key.run_id)
        self._ledger.append(entry)
        self._spool[key] = messages.ExecutionStatus(key, time.time_ns(), 0)
        loop = asyncio.get_running_loop()
        loop.call_soon(self._sessions.receive, self, messages.ExecutionStarted(key, time.time_ns()))
        self.running[key] = entry, loop.call_later(seconds, self._end, key, False)

    def _end(self, key: ExecutionKey, was_killed: bool) -> None:
        entry, _ = self.running.pop(key)
        code = 143 if was_killed else _EXIT_CODES[entry.result]
        state = ExecutionState.KILLED if was_killed else ExecutionState.FAILED if code else ExecutionState.SUCCESS
        started = self._spool[key].started
        result = messages.ExecutionEnded(key, state, started, time.time_ns(), code)
        self._spool[key] = messages.ExecutionStatus(key, started, 0, result)
        self._sessions.receive(self, result)


class Answer(NamedTuple):
    status: int
    body: Any

    @property
    def ok(self) -> bool:
        return self.status < 300

    def require(self) -> Any:
        assert self.ok, self
        return self.body

    def __str__(self) -> str:
        return "ok" if self.ok else f"{self.status} {self.body.get('detail')}"


class _Connection(asyncio.Transport):
    """Takes the place of a socket, for which the virtual clock would not wait."""

    def __init__(self) -> None:
        super().__init__({"peername": ("127.0.0.1", 1), "sockname": ("127.0.0.1", 8080)})
        self.received = bytearray()
        self.closed = asyncio.Event()

    def write(self, data: bytes) -> None:
        self.received += data

    def is_closing(self) -> bool:
        return self.closed.is_set()

    def close(self) -> None:
        self.closed.set()


class Cluster:
    def __init__(self, seed: int, directory: Path, ledger: list[Entry]) -> None:
        self.node = StepNode(seed, ledger)
        self.on_job_commit: Callable[[], None] = lambda: None
        """Called with each commit that writes a job."""
        self.leads_since = float("inf")
        self._rng = random.Random(seed)
        self._directory = directory
        self._use_empty_disk()

    def _use_empty_disk(self) -> None:
        self._store = MemoryStore(latency=lambda: 0.002, fault=self._note_commit)
        self._history = MemoryHistory()

    def _note_commit(self, _guards: Sequence[Guard], operations: Sequence[Operation]) -> None:
        if any(each.key.startswith(self.api.keys.job("")) for each in operations):
            self.on_job_commit()

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        parts = {"store": self._store, "history": self._history}
        async with api_node(self._directory, **parts, renames=False, allow_unauthenticated=True) as self.api:
            self._http = web.AppRunner(self.api.app, access_log=None, handler_cancellation=True)
            await self._http.setup()
            async with asyncio.TaskGroup() as self._tasks:
                self._leader = self._tasks.create_task(self._lead(0))
                yield
                self._leader.cancel()
            await self._http.cleanup()

    async def call(self, method: str, path: str, body: object = None) -> Answer:
        """Send a request. Cancelling this cancels its handler."""
        content = b"" if body is None else json.dumps(body).encode()
        head = f"{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {len(content)}\r\n\r\n"
        connection, protocol = _Connection(), self._http.server()
        protocol.connection_made(connection)
        try:
            protocol.data_received(head.encode() + content)
            await connection.closed.wait()
        finally:
            protocol.connection_lost(None)
        headers, _, content = connection.received.partition(b"\r\n\r\n")
        answer = Answer(int(headers.split()[1]), json.loads(content or "null"))
        assert answer.status != 500, f"{method} {path}: {answer}"
        return answer

    def fail_over(self, seconds: float) -> None:
        self._leader.cancel()
        self.leads_since = float("inf")
        self._leader = self._tasks.create_task(self._lead(seconds))

    async def _lead(self, delay: float) -> None:
        await asyncio.sleep(delay)
        api = self.api
        resources = LeaderResources(
            store=api.store,
            keys=api.keys,
            mirror=api.mirror,
            catalog=api.catalog,
            history=api.history,
            metrics=Metrics(),
            failure_log=FailureLog(),
            settings=lambda: api.settings,
            members=api.cluster.members,
            now=time.time_ns,
            rng=self._rng,
            lost_after=HOUR,
            holds_lease=lambda: True,
            tasks=ApprovalsFeature.term_tasks,
        )
        epoch = await claim_leadership(api.store, api.keys, NODE, time.time_ns)
        await api.mirror.wait_for_revision(epoch.revision)
        await write_back_runs(api.store, api.keys, api.mirror, epoch)
        while True:
            leader = await take_over(resources, epoch, ClockCorrection(resources, epoch))
            self.node.attach(leader.sessions)
            self.leads_since = now()
            await leader.run()

    async def back_up(self) -> None:
        with BackupWriter(self._directory / "backup") as writer:
            parts = self._store, self._history, self.api.keys
            await take_backup(*parts, writer.write, backend="memory", now=time.time_ns(), progress=lambda _: None)
            writer.finish()

    async def restore(self) -> None:
        """Restore the backup on a new machine, as `dkron restore` does. The server must have stopped."""
        self.node.lose_disk()
        self._use_empty_disk()
        await self._store.open()
        await self._history.open()
        parts = self._directory / "backup", self._store, self._history, self.api.keys
        await restore(*parts, overwrite=False, progress=lambda _: None, unknown_until=time.time_ns())
        await self._store.close()
