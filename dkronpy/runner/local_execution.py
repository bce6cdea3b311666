"""Defines the runner's in-memory state of one execution, and the queue in which executions wait for their start."""

import asyncio
import signal
from collections import deque
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from types import FrameType
from typing import Final

from dkronpy.core.model.nodes.messages import Dispatch, ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey, Usage
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import ExecutorConfigError
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.units import TimeNs
from dkronpy.runner.http import HttpOutcome
from dkronpy.runner.journal import Accepted, Exited, Finished, JournalRecord, Spawned, Stopping
from dkronpy.runner.secret_values import HideAllMask
from dkronpy.runner.spool import SpoolOutput
from dkronpy.runner.system.cgroups import RunCgroup
from dkronpy.runner.system.process import MainProcess
from dkronpy.runner.system.users import JobUser
from dkronpy.runner.takeover import ReplayedExecution


# There is no repr, because asyncio logs the arguments of a failed callback, and a dispatch holds secrets.
@dataclass(eq=False, repr=False, slots=True)
class LocalExecution:
    """An execution on this node, from its dispatch by the leader until the leader has stored its result. `accepted`,
    `spawned`, `stopping`, `exited` and `finished` are its records in the runner's journal."""

    accepted: Accepted
    output: SpoolOutput
    spawned: Spawned | None = None
    stopping: Stopping | None = None
    exited: Exited | None = None
    finished: Finished | None = None
    usage: Usage | None = None
    """The processor time and memory used by the processes that have ended so far, if known."""
    ended: ExecutionEnded | None = None
    """The result: `finished.ended` with the tail of the output."""
    pending_start: tuple[Dispatch, ShellConfig | HttpConfig | ExecutorConfigError] | None = None
    """The dispatch and its parsed configuration, until the execution starts."""
    strict_text: str | None = None
    """The text whose stop is explained, or None. It is empty if an earlier runner has started the execution."""
    user_lookup: asyncio.Task[JobUser] | None = None
    cgroup: RunCgroup | None = None
    http_task: asyncio.Task[HttpOutcome] | None = None
    pipe: int = -1
    """The descriptor from which the output is read, or -1."""
    timer: asyncio.TimerHandle | None = None
    has_trailing_output: bool = False
    """Whether the main process has ended, but processes that it left behind still have the output open."""
    is_receiving_files: bool = False
    """Whether `user_lookup` has begun to move the parents' files into the execution's directory."""
    packing: asyncio.Task[tuple[int, str]] | None = None
    """Packs the files that the job has left. The execution is finished after that."""

    def __post_init__(self) -> None:
        if self.accepted.keeps_output:
            self.output.keep_all()

    @classmethod
    def resume(cls, replayed: ReplayedExecution, output: SpoolOutput) -> LocalExecution:
        """Restore an execution of an earlier runner from its journal."""
        execution = cls(replayed.accepted, output, strict_text="" if replayed.accepted.process else None)
        for record in replayed.later_records:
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
        if execution.finished is not None and execution.finished.ended.tail:
            output.hold()
            output.append(execution.finished.ended.tail)
        if execution.accepted.secrets:
            output.mask = HideAllMask()  # until the supervisor has decrypted the secrets
        return execution

    @property
    def id(self) -> str:
        return self.accepted.id

    @property
    def key(self) -> ExecutionKey:
        return self.accepted.key

    @property
    def is_over(self) -> bool:
        return self.finished is not None or self.packing is not None

    @property
    def main(self) -> MainProcess | None:
        return self.spawned.main if self.spawned else None

    @property
    def started_at(self) -> TimeNs | None:
        return self.spawned.at if self.spawned else None

    def records(self) -> Iterator[JournalRecord]:
        """Return the records that a compacted journal must hold."""
        return filter(None, (self.accepted, self.spawned, self.stopping, self.exited, self.finished))


_START_BATCH_SECONDS: Final = 0.005  # After starting jobs for this long, the event loop may handle messages.
_MAX_POLL_DELAY_SECONDS: Final = 0.1


@dataclass
class StartQueue:
    """Calls `_start` for each queued execution, in order. Starting has priority over other work, so that many jobs that
    are due in the same second all start on time.

    Between batches of starts, the queue only calls `_reap`, which collects exit codes. The slower `_poll` also handles
    output and results. It runs every 0.1 s until the queue is empty, once more then, and at each later exit."""

    _start: Callable[[LocalExecution], None]
    _reap: Callable[[], None]
    _poll: Callable[[], None]

    def __post_init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[LocalExecution] = deque()
        self._next_poll_at = 0.0
        # A handler from `loop.add_signal_handler` would be scheduled for every process that ends, even while executions
        # are queued. That delays the last of 200 starts by about a tenth. A plain handler can return at once.
        signal.signal(signal.SIGCHLD, self._on_child_exit)
        signal.siginterrupt(signal.SIGCHLD, False)

    def add(self, executions: Collection[LocalExecution]) -> None:
        if executions and not self._waiting:
            self._next_poll_at = self._loop.time() + _MAX_POLL_DELAY_SECONDS
            self._loop.call_soon(self._start_batch)
        self._waiting.extend(executions)

    def _start_batch(self) -> None:
        until = self._loop.time() + _START_BATCH_SECONDS
        while self._waiting and self._loop.time() < until:
            self._start(self._waiting.popleft())
        if not self._waiting or self._loop.time() > self._next_poll_at:
            self._poll()
            self._next_poll_at = self._loop.time() + _MAX_POLL_DELAY_SECONDS
        else:
            self._reap()
        if self._waiting:
            self._loop.call_soon(self._start_batch)

    def _on_child_exit(self, _signal: int, _frame: FrameType | None) -> None:
        if not self._waiting and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._poll)
