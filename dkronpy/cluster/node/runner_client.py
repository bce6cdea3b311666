"""The agent's connections to its runners."""

from __future__ import annotations

import asyncio
import os
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from dkronpy.core.model.nodes.order import Ended, ExecutionStatus, Grown, Key, Order, Started
from dkronpy.runner.child import ROOT, module_command
from dkronpy.runner.deaths import describe_exit, record_cause, recorded_cause
from dkronpy.runner.protocol import TOLD_TO_END, Connection, RunnerError
from dkronpy.runner.shell import inherited
from dkronpy.runner.slots import Slot
from dkronpy.runner.spool import output_directory, read_output, spool_name
from dkronpy.runner.system.rights import passed_on
from dkronpy.runner.system.watch import ProcessWatch

_ATTEMPTS: Final = 20
_RETRY: Final = 0.1  # seconds
ENDED_WITHIN = 2.0
"""Seconds from the end of a dead runner's connection to the end of its process."""
REAPED_WITHIN = 0.25
"""Seconds to wait for its exit code after that. The next runner waits meanwhile."""


class RunnerClient:
    """The runners of a spool: the agent's own, which starts executions, and those of earlier agents, which finish
    theirs.

    Create it with `connect`. It calls `on_event` for every event, in order, once `connect` has returned; events can
    arrive before `start` returns. It calls `on_lost` when the agent's own runner is gone, or an earlier one that had
    executions. Then connect again: a new runner takes over the executions.
    """

    def __init__(
        self,
        spool_dir: Path,
        own: Connection,
        earlier: Sequence[Connection],
        on_event: Callable[[Started | Grown | Ended], None],
        on_lost: Callable[[], None],
    ) -> None:
        self.spool = own.spool
        """The spool's id."""
        self.pid = own.pid
        """The process of the agent's own runner."""
        self.known: tuple[ExecutionStatus, ...] = tuple(status for runner in (own, *earlier) for status in runner.known)
        """The unacknowledged executions when the connection was made."""
        self._spool_dir = spool_dir
        self._own = own
        self._earlier = {runner: {status.key for status in runner.known} for runner in earlier}
        self._on_event = on_event
        self._on_lost = on_lost
        self._disconnected: Connection | None = None
        """The runner whose disconnection has caused the call of `on_lost`."""
        self._watches: dict[Connection, ProcessWatch] = {}
        for runner in (own, *earlier):
            with suppress(ProcessLookupError):  # it has just ended, or is in another container
                self._watches[runner] = ProcessWatch(runner.pid)
        asyncio.get_running_loop().call_soon(self._listen)

    @classmethod
    async def connect(
        cls, spool_dir: Path, on_event: Callable[[Started | Grown | Ended], None], on_lost: Callable[[], None]
    ) -> RunnerClient:
        """Start a runner, and connect to it and to the runners of earlier agents. Raises: RunnerError."""
        for _ in range(_ATTEMPTS):
            names = await asyncio.to_thread(_start_runner, spool_dir)
            runners: list[Connection] = []
            try:
                for name in names:
                    runners.append(await Connection.open(Slot(spool_dir, name)))  # noqa: PERF401
            except OSError:  # a runner has just ended; the next one that starts takes over from it
                for runner in runners:
                    runner.close()
                await asyncio.sleep(_RETRY)
            else:
                return cls(spool_dir, runners[0], runners[1:], on_event, on_lost)
        raise RunnerError(f"the runners of {spool_dir} keep disconnecting: see {spool_dir / 'runner.log'}")

    async def start(self, orders: Sequence[Order]) -> dict[Key, str]:
        """Start these executions. Returns once the orders are durable, with the rejected ones and the reason.

        Raises: ConnectionError if the runner is gone, and then it is unknown which orders it accepted; ValueError if
        they are too large for a message.
        """
        rejected = await self._own.start(orders)
        if TOLD_TO_END in rejected.values():
            self._lose()
            raise ConnectionResetError(TOLD_TO_END)
        return rejected

    async def kill(self, key: Key, *, force: bool = False) -> bool:
        """End an execution, with `force` without its grace. Returns whether it was running. Raises: ConnectionError."""
        runner = next((runner for runner, keys in self._earlier.items() if key in keys), self._own)
        return await runner.kill(key, force=force)

    async def ack(self, keys: Sequence[Key]) -> None:
        """Acknowledge executions, so that the runners delete their output. They never start again.

        Raises: ConnectionError.
        """
        left = set(keys)
        for runner, known in list(self._earlier.items()):
            if theirs := left & known:
                left -= theirs
                known -= theirs
                with suppress(ConnectionError):  # the runner that takes over reports these again
                    await runner.ack(list(theirs))
        await self._own.ack(list(left))

    def read(self, key: Key, offset: int, limit: int) -> tuple[int, bytes]:
        """Read at most `limit` bytes of an execution's output from `offset`, see `read_output`.

        If there are none although an ended execution has more output, the spool couldn't keep the rest.
        """
        return read_output(output_directory(self._spool_dir, spool_name(key)), offset, limit)

    async def cause_of_death(self) -> str:
        """After `on_lost`, find out why the runner died, and leave that for the next one. Returns "" if it has not
        died: it was told to end, or has only disconnected."""
        runner = self._disconnected
        if runner is None or not os.path.exists(runner.slot.socket):  # noqa: ASYNC240
            return ""
        if cause := recorded_cause(self._spool_dir):
            return cause
        code = None
        if (watch := self._watches.get(runner)) is not None:
            ended = asyncio.Event()
            watch.on_end(ended.set)
            try:
                await asyncio.wait_for(ended.wait(), ENDED_WITHIN)
            except TimeoutError:
                return ""
            code = watch.failure_code() or await watch.exit_code(REAPED_WITHIN)
        if not (cause := recorded_cause(self._spool_dir)):
            record_cause(self._spool_dir, cause := describe_exit(code))
        return cause

    async def close(self) -> None:
        """Disconnect. The runners and their executions continue."""
        self._on_lost = _ignore
        self._lose()
        while self._watches:
            self._watches.popitem()[1].close()

    def _listen(self) -> None:
        self._own.listen(self._on_event, lambda: self._lose(self._own))
        for runner in list(self._earlier):
            runner.listen(self._on_event, lambda runner=runner: self._earlier_gone(runner))

    def _earlier_gone(self, runner: Connection) -> None:
        if self._earlier.pop(runner):
            self._lose(runner)

    def _lose(self, disconnected: Connection | None = None) -> None:
        self._disconnected = self._disconnected or disconnected
        on_lost, self._on_lost = self._on_lost, _ignore
        for runner in (self._own, *self._earlier):
            runner.close()
        on_lost()


def _start_runner(spool: Path) -> list[str]:
    """Start a runner in the background, and wait until it serves. It gets our user, rights, limits and environment.

    Returns the name of its slot, followed by the slots of earlier runners that still have executions.

    Raises: RunnerError.
    """
    with passed_on():
        done = subprocess.run(
            module_command("dkronpy.runner", "--spool", str(spool.absolute())),
            cwd=ROOT,
            env=inherited(os.environ),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            start_new_session=True,
            check=False,
        )
    if done.returncode:
        last_line = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]  # without a traceback
        raise RunnerError(last_line or describe_exit(done.returncode))
    return done.stdout.decode().split()


def _ignore() -> None:
    """The agent has disconnected, or knows already that a runner is gone."""
