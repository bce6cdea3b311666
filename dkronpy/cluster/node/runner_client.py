"""Starts and talks to a node's runners. A runner is a separate process that starts jobs and outlives the agent.

Runners keep results and output in the spool directory until the agent acknowledges them."""

import asyncio
import os
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from dkronpy.core.model.nodes.messages import Dispatch, ExecutionEnded, ExecutionStarted, OutputGrew
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.runner.child import PACKAGE_ROOT, module_command
from dkronpy.runner.crash_report import describe_exit, read_cause, record_cause
from dkronpy.runner.invocation import strip_own_settings
from dkronpy.runner.protocol import SHUTTING_DOWN_REASON, RunnerConnection, RunnerError
from dkronpy.runner.slots import RunnerSlot
from dkronpy.runner.spool import output_directory, read_output, release_output, spool_name
from dkronpy.runner.system.capabilities import enable_inheritance
from dkronpy.runner.system.watch import ProcessWatch
from dkronpy.util.tasks import wait_for_event

_MAX_CONNECT_ATTEMPTS: Final = 20
_RETRY_DELAY_SECONDS: Final = 0.1
EXIT_TIMEOUT_SECONDS = 2.0
"""How long to wait for a runner's process to end after its connection has closed."""
EXIT_CODE_TIMEOUT_SECONDS = 0.25
"""How long to wait for the exit code after that. This delays the start of the next runner."""
EventHandler = Callable[[ExecutionStarted | OutputGrew | ExecutionEnded], None]


class RunnerClient:
    """The runners of a spool: the agent's own, which starts executions, and earlier agents', which finish theirs.

    Create it with `connect`. It calls `on_event` for every event, in order, once `connect` has returned; events can
    arrive before `start` returns. It calls `on_lost` when the agent's own runner is gone, or an earlier one that had
    executions. Then connect again: a new runner takes over the executions."""

    def __init__(
        self, spool_dir: Path, runners: Sequence[RunnerConnection], on_event: EventHandler, on_lost: Callable[[], None]
    ) -> None:
        own, *earlier = runners
        self.spool = own.spool_id
        self.pid = own.pid
        """The process of the agent's own runner."""
        self.initial_executions = tuple(status for runner in runners for status in runner.initial_executions)
        """The unacknowledged executions when the connection was made."""
        self._spool_dir = spool_dir
        self._own = own
        self._earlier = {runner: {status.key for status in runner.initial_executions} for runner in earlier}
        self._on_event = on_event
        self._on_lost = on_lost
        self._disconnected: RunnerConnection | None = None
        """The runner whose disconnection has caused the call of `on_lost`."""
        self._watches: dict[RunnerConnection, ProcessWatch] = {}
        for runner in runners:
            with suppress(ProcessLookupError):  # it has just ended, or is in another container
                self._watches[runner] = ProcessWatch(runner.pid)
        asyncio.get_running_loop().call_soon(self._listen)

    @classmethod
    async def connect(cls, spool_dir: Path, on_event: EventHandler, on_lost: Callable[[], None]) -> RunnerClient:
        """Start a runner, and connect to it and to the runners of earlier agents. Raises RunnerError."""
        for _ in range(_MAX_CONNECT_ATTEMPTS):
            names = await asyncio.to_thread(_start_runner, spool_dir)
            runners: list[RunnerConnection] = []
            try:
                for name in names:
                    runners.append(await RunnerConnection.open(RunnerSlot(spool_dir, name)))  # noqa: PERF401
            except OSError:  # a runner has just ended; the next one that starts takes over from it
                for runner in runners:
                    runner.close()
                await asyncio.sleep(_RETRY_DELAY_SECONDS)
            else:
                return cls(spool_dir, runners, on_event, on_lost)
        raise RunnerError(f"the runners of {spool_dir} keep disconnecting: see {spool_dir / 'runner.log'}")

    async def start(self, dispatches: Sequence[Dispatch]) -> dict[ExecutionKey, str]:
        """Start executions. Once the dispatches are on disk, return the reason for each one that was rejected.

        Raises ValueError if the dispatches are too large for a message. After ConnectionError, it is unknown which of
        them the runner has accepted."""
        rejected = await self._own.start(dispatches)
        if SHUTTING_DOWN_REASON in rejected.values():
            self._disconnect_all()
            raise ConnectionResetError(SHUTTING_DOWN_REASON)
        return rejected

    async def kill(self, key: ExecutionKey, *, force: bool = False) -> bool:
        """End an execution, and return whether it was running. `force` kills it at once. Raises ConnectionError."""
        runner = next((runner for runner, keys in self._earlier.items() if key in keys), self._own)
        return await runner.kill(key, force=force)

    async def ack(self, keys: Sequence[ExecutionKey]) -> None:
        """Let the runners delete the output of these executions, which never start again. Raises ConnectionError."""
        remaining = set(keys)
        for runner, known in list(self._earlier.items()):
            if theirs := remaining & known:
                remaining -= theirs
                known -= theirs
                with suppress(ConnectionError):  # the runner that takes over reports these again
                    await runner.ack(list(theirs))
        await self._own.ack(list(remaining))

    def read(self, key: ExecutionKey, offset: int, limit: int) -> tuple[int, bytes]:
        """Read at most `limit` bytes of an execution's output from `offset`, see `read_output`. If there are none
        although an ended execution has more output, the spool couldn't keep the rest."""
        return read_output(output_directory(self._spool_dir, spool_name(key)), offset, limit)

    def release(self, key: ExecutionKey, stored: int) -> None:
        """Free the space of an execution's output that the history has, see `release_output`."""
        release_output(output_directory(self._spool_dir, spool_name(key)), stored)

    async def cause_of_death(self) -> str:
        """After `on_lost`, return why the runner died, and save that for the next runner. Return an empty string if the
        runner was asked to end or has only disconnected."""
        runner = self._disconnected
        if runner is None or not os.path.exists(runner.slot.socket):  # noqa: ASYNC240
            return ""
        if cause := read_cause(self._spool_dir):
            return cause
        code = None
        if (watch := self._watches.get(runner)) is not None:
            ended = asyncio.Event()
            watch.on_end(ended.set)
            if not await wait_for_event(ended, EXIT_TIMEOUT_SECONDS):
                return ""
            code = watch.read_zombie_exit_code() or await watch.exit_code(EXIT_CODE_TIMEOUT_SECONDS)
        if not (cause := read_cause(self._spool_dir)):
            record_cause(self._spool_dir, cause := describe_exit(code))
        return cause

    async def close(self) -> None:
        """Disconnect. The runners and their executions continue."""
        self._on_lost = _ignore
        self._disconnect_all()
        while self._watches:
            self._watches.popitem()[1].close()

    def _listen(self) -> None:
        self._own.listen(self._on_event, lambda: self._disconnect_all(self._own))
        for runner in list(self._earlier):
            runner.listen(self._on_event, lambda runner=runner: self._on_earlier_runner_gone(runner))

    def _on_earlier_runner_gone(self, runner: RunnerConnection) -> None:
        if self._earlier.pop(runner):
            self._disconnect_all(runner)

    def _disconnect_all(self, disconnected: RunnerConnection | None = None) -> None:
        self._disconnected = self._disconnected or disconnected
        on_lost = self._on_lost
        self._on_lost = _ignore
        for runner in (self._own, *self._earlier):
            runner.close()
        on_lost()


def _start_runner(spool: Path) -> list[str]:
    """Start a runner with this process's user, limits and environment, and wait until it is ready. Return the name of
    its slot in the spool, followed by the slots of earlier runners that still have executions. Raises RunnerError."""
    with enable_inheritance():
        process = subprocess.run(
            module_command("dkronpy.runner", "--spool", str(spool.absolute())),
            cwd=PACKAGE_ROOT,
            env=strip_own_settings(os.environ),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            start_new_session=True,
            check=False,
        )
    if process.returncode:
        last_line = process.stderr.decode(errors="replace").strip().rpartition("\n")[2]  # without a traceback
        raise RunnerError(last_line or describe_exit(process.returncode))
    return process.stdout.decode().split()


def _ignore() -> None:
    """Do nothing. This replaces `on_lost` once the agent has disconnected or has been notified."""
