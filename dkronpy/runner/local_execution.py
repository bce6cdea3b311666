"""The executions that a runner holds, and their queue."""

from __future__ import annotations

import asyncio
import signal
from collections import deque
from collections.abc import Callable, Collection
from types import FrameType
from typing import TYPE_CHECKING, Final

from dkronpy.runner.journal import Exited, Finished, Spawned, Stopping
from dkronpy.runner.secret_values import Silence

if TYPE_CHECKING:
    from collections.abc import Iterator

    from dkronpy.core.model.nodes.order import Ended, Key, Order
    from dkronpy.core.model.runs.execution import Usage
    from dkronpy.core.options.http import HttpConfig
    from dkronpy.core.options.options import ConfigError
    from dkronpy.core.options.shell import ShellConfig
    from dkronpy.runner.http import Outcome
    from dkronpy.runner.journal import Accepted, Record
    from dkronpy.runner.spool import SpoolOutput
    from dkronpy.runner.system.process import MainProcess
    from dkronpy.runner.system.users import Login
    from dkronpy.runner.takeover import ReplayedExecution

# ---- An execution that the runner holds, from its order until it is acknowledged.


class LocalExecution:
    """An execution on this node: its records in the journal, and what it uses while it runs."""

    def __init__(self, accepted: Accepted, output: SpoolOutput) -> None:
        self.accepted = accepted
        self.output = output
        self.spawned: Spawned | None = None
        self.stopping: Stopping | None = None
        self.exited: Exited | None = None
        """How the main process ended."""
        self.usage: Usage | None = None
        """What its processes have used that have ended so far; None if unknown."""
        self.finished: Finished | None = None
        self.ended: Ended | None = None
        """The result: `finished.ended` with the tail of the output."""
        self.unstarted: tuple[Order, ShellConfig | HttpConfig | ConfigError] | None = None
        """The order and its parsed configuration, until the execution starts."""
        self.login: asyncio.Task[Login] | None = None
        """The look-up of its user, which comes before the start."""
        self.task: asyncio.Task[Outcome] | None = None
        """The request of an `http` execution."""
        self.pipe = -1
        self.timer: asyncio.TimerHandle | None = None
        self.trailing = False
        """Whether the execution has ended, but processes that it left behind still have its output open."""

    @classmethod
    def resume(cls, replayed: ReplayedExecution, output: SpoolOutput) -> LocalExecution:
        """Restore an execution of an earlier runner from its journal."""
        execution = cls(replayed.accepted, output)
        if execution.accepted.secrets:
            output.mask = Silence()  # until the supervisor finds the key
        for record in replayed.later:
            match record:
                case Spawned():
                    execution.spawned = record
                case Stopping():
                    execution.stopping = record
                case Exited():
                    execution.exited = record
                    execution.usage = record.usage
                case Finished():
                    execution.finished = record
                case _:
                    raise AssertionError(record)
        return execution

    @property
    def id(self) -> str:
        return self.accepted.id

    @property
    def key(self) -> Key:
        return self.accepted.key

    @property
    def main(self) -> MainProcess | None:
        return self.spawned.main if self.spawned else None

    def records(self) -> Iterator[Record]:
        """Yield the records that a compacted journal must hold."""
        for record in (self.accepted, self.spawned, self.stopping, self.exited, self.finished):
            if record is not None:
                yield record


# ---- The executions that wait for their start. Starting them comes first, so that a job that is due at the same second
# as many others is hardly later than them.

_TURN: Final = 0.005  # seconds of starting before the event loop may handle messages and output
_ONLY_START: Final = 0.1  # seconds for which what has started may wait


class StartQueue:
    """Calls `start` for each execution, in order. After each turn of starting it calls `reap`, which notes how
    processes have ended. `attend`, which does that too and looks after what has started, is called once no execution
    waits, every 0.1 s while many wait, and whenever a process ends later."""

    def __init__(
        self, start: Callable[[LocalExecution], None], reap: Callable[[], None], attend: Callable[[], None]
    ) -> None:
        self._start = start
        self._reap = reap
        self._attend = attend
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[LocalExecution] = deque()
        self._attend_at = 0.0
        # Each process that ends wakes the event loop in any case. A handler of the loop would also be scheduled, even
        # while executions wait for their start, and delay the last of 200 by about a tenth.
        signal.signal(signal.SIGCHLD, self._process_ended)
        signal.siginterrupt(signal.SIGCHLD, False)

    def add(self, executions: Collection[LocalExecution]) -> None:
        """Start these executions soon."""
        if executions and not self._waiting:
            self._attend_at = self._loop.time() + _ONLY_START
            self._loop.call_soon(self._start_some)
        self._waiting.extend(executions)

    def _start_some(self) -> None:
        until = self._loop.time() + _TURN
        while self._waiting and self._loop.time() < until:
            self._start(self._waiting.popleft())
        if not self._waiting or self._loop.time() > self._attend_at:
            self._attend()
            self._attend_at = self._loop.time() + _ONLY_START
        else:
            self._reap()
        if self._waiting:
            self._loop.call_soon(self._start_some)

    def _process_ended(self, _signal: int, _frame: FrameType | None) -> None:
        if not self._waiting and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._attend)
