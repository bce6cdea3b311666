"""A real runner with real processes, and a simple agent that records all events."""

import asyncio
import contextlib
import itertools
import os
import select
import signal
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import pytest

from dkronpy.cluster.node import runner_client
from dkronpy.cluster.node.runner_client import RunnerClient
from dkronpy.core.model.nodes.messages import Dispatch, ExecutionEnded, ExecutionStarted, ExecutionStatus, OutputGrew
from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.runner.system import libc
from tests.support import forked
from tests.support.waiting import eventually, waiting

_groups = itertools.count(1)


@pytest.fixture(autouse=True)
def _forked_runners(request: pytest.FixtureRequest) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        if not request.node.get_closest_marker("own_interpreter"):
            patch.setattr(runner_client, "_start_runner", forked.start_runner)
        yield


class Agent:
    """Starts executions and waits for their events."""

    def __init__(self, spool: Path) -> None:
        self.spool = spool
        self.events: list[ExecutionStarted | OutputGrew | ExecutionEnded] = []
        self.lost = asyncio.Event()
        self.client: RunnerClient | None = None
        self._heard = asyncio.Event()

    async def connect(self) -> RunnerClient:
        """Connect with a new runner, as after a restart or when the runner is gone."""
        if self.lost.is_set():
            await self.runner.close()
        self.lost.clear()
        self.client = await RunnerClient.connect(self.spool, self._hear, self.lost.set)
        for run in self.client.initial_executions:
            if run.ended is not None:
                self._hear(run.ended)
        return self.client

    @property
    def runner(self) -> RunnerClient:
        assert self.client is not None
        return self.client

    def order(self, command: str = "", /, **config: str) -> Dispatch:
        """Return an order for a shell command or for another executor."""
        executor = config.pop("executor", "shell")
        if command:
            config = {"command": command, "shell": "true"} | config
        return Dispatch("job", next(_groups), 1, "node", executor, config)

    async def start(self, command: str = "", /, **config: str) -> ExecutionKey:
        """Start an execution, and wait until it has started or ended."""
        spec = self.order(command, **config)
        assert await self.runner.start([spec]) == {}
        await self.until(lambda: self.heard(ExecutionStarted, spec.key) or self.heard(ExecutionEnded, spec.key))
        return spec.key

    async def run(self, command: str = "", /, **config: str) -> ExecutionEnded:
        return await self.end(await self.start(command, **config))

    async def end(self, key: ExecutionKey, within: float = 30) -> ExecutionEnded:
        await self.until(lambda: self.heard(ExecutionEnded, key), within)
        return self.heard(ExecutionEnded, key)[-1]

    def heard(self, kind: type, key: ExecutionKey) -> list:
        return [event for event in self.events if isinstance(event, kind) and event.key == key]

    async def until(self, condition: Callable[[], object], within: float = 30) -> None:
        """Wait until the condition holds. Checks it after every event."""
        async with waiting(within, condition.__qualname__):
            while not condition():
                self._heard.clear()
                await self._heard.wait()

    def output(self, key: ExecutionKey) -> bytes:
        """Return an execution's output from its files, or else from its result. A head before a gap is left out."""
        start, data = self.runner.read(key, 0, 1 << 30)
        if len(data) == MAX_HEAD_BYTES and (rest := self.runner.read(key, len(data), 1 << 30))[0] > len(data):
            start, data = rest
        while True:
            at, more = self.runner.read(key, start + len(data), 1 << 30)
            if not more:
                return data or next((ended.tail for ended in reversed(self.heard(ExecutionEnded, key))), b"")
            assert at == start + len(data)
            data += more

    def status(self, key: ExecutionKey) -> ExecutionStatus:
        return next(run for run in self.runner.initial_executions if run.key == key)

    async def kill_runner(self) -> None:
        """Kill the runner, and wait until it is gone."""
        pid = self.runner.pid
        with pidfd(pid) as ended:
            os.kill(pid, signal.SIGKILL)
            await ended()
        await self.lost.wait()

    async def clean_up(self) -> None:
        """End all executions, and then the runners."""
        if self.client is None:
            return
        await self.runner.close()
        await self.connect()
        known = [run.key for run in self.runner.initial_executions]
        for key in known:
            if not self.heard(ExecutionEnded, key) and await self.runner.kill(key):
                await self.end(key)
        await self.runner.ack(known)
        with pidfd(self.runner.pid) as ended:
            await self.runner.close()
            await ended()

    def _hear(self, event: ExecutionStarted | OutputGrew | ExecutionEnded) -> None:
        self.events.append(event)
        self._heard.set()


@contextlib.contextmanager
def pidfd(pid: int):
    """Yield a function that waits until this process has ended."""
    fd = libc.pidfd_open(pid)
    poller = select.poll()
    poller.register(fd, select.POLLIN)
    try:
        yield lambda: eventually(lambda: poller.poll(0), what=f"process {pid} ends")
    finally:
        os.close(fd)


def alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except FileNotFoundError, ProcessLookupError:
        return False


def fifo(agent: Agent, name: str = "fifo") -> Path:
    """Return a pipe at which a job waits for `release`."""
    path = agent.spool / name
    os.mkfifo(path)
    return path


def release(agent: Agent, name: str = "fifo") -> None:
    (agent.spool / name).write_text("go\n")


@pytest.fixture
def spool(tmp_path: Path) -> Path:
    return tmp_path / "spool"


@pytest.fixture
async def agent(spool: Path) -> AsyncIterator[Agent]:
    agent = Agent(spool)
    await agent.connect()
    yield agent
    await agent.clean_up()
