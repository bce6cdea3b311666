"""Supervises the processes of executions: output, timeouts, memory, signals, and adoption from a dead runner."""

from __future__ import annotations

import asyncio
import errno
import fcntl
import logging
import os
import signal
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, Protocol

from dkronpy.core.model.nodes.order import Order
from dkronpy.core.model.runs.execution import State
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.units import SECOND, format_duration
from dkronpy.runner.command import NotStartedError
from dkronpy.runner.deaths import describe_exception, runner_died, signal_name
from dkronpy.runner.directories import Directories
from dkronpy.runner.journal import Exited, Spawned, Stopping
from dkronpy.runner.local_execution import LocalExecution
from dkronpy.runner.secret_values import KEY, unlocked
from dkronpy.runner.shell import Launcher
from dkronpy.runner.system import process
from dkronpy.runner.system.process import Readers
from dkronpy.runner.system.users import Login
from dkronpy.runner.system.watch import ProcessWatch

log = logging.getLogger(__name__)

_CHECK_EVERY: Final = 0.1  # seconds between checks for remaining processes of an execution that is being stopped
_KILLED_WITHIN: Final = 10**9  # ns to wait until killed processes have ended
_MEMORY_EVERY: Final = 1.0  # seconds
_DISCARD_EVERY: Final = 0.1  # seconds
_DISCARDED: Final = 64 << 10  # bytes
_HOSTED_GRACE: Final = 10 * SECOND
"""How much longer than its grace (ns) an executor has to end what it has started elsewhere."""
_REAPED_WITHIN: Final = 5.0  # seconds to wait until the parent of an adopted process has reaped it
_TRAILING_EVERY: Final = 0.5  # seconds between checks for trailing output
_TRAILING_QUIET: Final = 4  # checks without new output before the output is closed
_TRAILING_LONGEST: Final = 20  # checks
_LEASE_AFTER: Final = 0.01  # seconds after a process has opened the output file; doubled while it has it open, …
_LEASE_EVERY: Final = 1.0  # … up to this
_CUT: Final = "output cut here: 10 s after the job ended, a process that it left behind was still writing"
_UNMASKED: Final = (
    "further output is left out: the runner died, and the next one can't mask the job's secrets, because the job has "
    "removed DKRON_RUN_KEY from its environment"
)
_FAULTS_OF_NODES: Final = frozenset(
    {errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO}
)
"""Errors at a start that say nothing about the job."""


class Listener(Protocol):
    """Receives the events of executions."""

    def started(self, execution: LocalExecution, spawned: Spawned) -> None: ...

    def output_grown(self, execution: LocalExecution) -> None: ...

    def stopping(self, execution: LocalExecution, stopping: Stopping) -> None:
        """The execution's processes are about to get a signal."""
        ...

    def exited(self, execution: LocalExecution, exited: Exited) -> None:
        """The main process has ended, and what it has written is read."""
        ...

    def finished(
        self,
        execution: LocalExecution,
        state: State,
        exit_code: int | None = None,
        error: str = "",
        *,
        unable: bool = False,
    ) -> None: ...


class Supervisor:
    """Starts and watches processes, and reports to a `Listener`.

    An execution ends when its main process ends. Processes that it leaves behind keep running, as with cron. But when
    an execution is stopped, all its processes get TERM, and KILL after the grace.

    The output ends when no process has it open any more: `tee` may be slower than the shell before it. A process that
    was left behind, such as a service, may keep it open forever. So the output also ends after 2 s without new data,
    and after 10 s at the latest. These times are counted in checks, so that a machine that was suspended doesn't cut a
    writer short.
    """

    def __init__(
        self, listener: Listener, environment: Mapping[str, str], spool: str, directories: Directories, death: str = ""
    ) -> None:
        """Every process inherits `environment`. `spool` is the spool's id. `death` says why the previous runner died,
        if that is known."""
        self._gone = f"{runner_died(death)}, so it is unknown how the process ended"
        self._listener = listener
        self._launcher = Launcher(environment, directories)
        self._spool = spool
        self._loop = asyncio.get_running_loop()
        self._readers = Readers()
        self._children: dict[int, LocalExecution] = {}
        """Executions by their main process, and by their other processes that got a signal."""
        self._reaped: list[tuple[LocalExecution, Exited]] = []
        """Executions whose main process has ended, until that is handled."""
        self._unwatched: list[LocalExecution] = []
        """Executions whose output is not read yet, unless they have ended."""
        self._limited: set[LocalExecution] = set()
        self._copied: set[LocalExecution] = set()
        """Executions whose output other processes can read as a file."""
        self._exit_codes: set[asyncio.Task[int | None]] = set()
        """The tasks that wait for the exit code of an adopted process."""
        self._discarded: set[int] = set()
        self._none_discarded = asyncio.Event()
        self._checking = False
        process.raise_file_limit()
        process.become_subreaper()
        self._loop.add_signal_handler(signal.SIGIO, self._serve_readers)

    def start(self, execution: LocalExecution, config: ShellConfig, order: Order) -> None:
        """Start the main process of an execution. If that fails, the execution has ended."""
        try:
            login = Login() if execution.login is None else execution.login.result()
            child = self._launcher.launch(config, order, login, self._mark(execution), execution.output)
        except NotStartedError as error:
            unable = isinstance(error.__cause__, OSError) and error.__cause__.errno in _FAULTS_OF_NODES
            self._listener.finished(execution, State.FAILED, error.exit_code, str(error), unable=unable)
            return
        except Exception as error:
            log.exception("can't start a command", extra={"job": execution.key[0]})
            mask = execution.output.mask
            reason = describe_exception(error, None if mask is None else mask.text)
            self._listener.finished(execution, State.FAILED, None, f"can't start the command: {reason}")
            return
        pid = child.main.pid
        self._children[pid] = execution
        execution.pipe = child.pipe
        self._listener.started(execution, self._spawned(execution, time.time_ns(), child.main, child.inode))
        self._watch(execution)

    def adopt(self, execution: LocalExecution, same_boot: bool) -> None:
        """Take over an execution from an earlier runner, or find out that it has ended."""
        spawned = execution.spawned
        if spawned is None and same_boot:
            # The runner died just before it started the process, or before it recorded the start.
            main = process.find_main_process(self._mark(execution))
            if main is not None and (inode := process.output_pipe(main.pid)) is not None:
                spawned = self._spawned(execution, execution.accepted.at, main, inode)
                self._listener.started(execution, spawned)
        if spawned is None or spawned.main is None or not same_boot:
            self._listener.finished(execution, State.LOST, None, self._gone)
            return
        members = process.family(process.processes(), spawned.main, self._mark(execution))
        execution.pipe = process.reopen_pipe(members, spawned.pipe)
        if execution.accepted.secrets and execution.pipe >= 0:
            if (mask := unlocked(execution.accepted.secrets, process.find_variable(members, KEY))) is None:
                execution.output.note(_UNMASKED)
            else:
                execution.output.mask = mask
        if execution.exited is not None:
            self._watch_output(execution)
            self._main_ended(execution)
            return
        if members and spawned.main.is_(members[0]):
            with suppress(ProcessLookupError):  # the process has just ended
                watch = ProcessWatch(spawned.main.pid)
                watch.on_end(partial(self._adopted_exited, execution, watch))
                self._watch(execution)
                return
        self._exited(execution, None)

    def stop(self, execution: LocalExecution, state: State, error: str, grace: int) -> None:
        """Send TERM to an execution's processes, and KILL after `grace` ns. It will end in `state` with `error`.
        Without a grace, an executor gets INT instead of TERM.

        If the execution is being stopped already, only an earlier KILL has an effect."""
        main, hosted = execution.main, execution.accepted.hosted
        kill_at = time.monotonic_ns() + grace + (_HOSTED_GRACE if hosted else 0)
        if main is None:
            return
        if execution.stopping is not None:
            if kill_at >= execution.stopping.kill_at:
                return
            state, error = execution.stopping.state, execution.stopping.error
        self._listener.stopping(execution, Stopping(execution.id, state, error, kill_at))
        if grace or hosted:
            first = signal.SIGTERM if grace else signal.SIGINT
            self._signalled(execution, process.signal_family(main, self._mark(execution), first))
        self._set_timer(execution)

    async def discard(self) -> None:
        """Keep reading the output of processes that were left behind. They would hang on a full pipe."""
        if self._discarded:
            await self._none_discarded.wait()

    def reap(self) -> None:
        """Note when and how processes have ended, and what they have used. The next runner then knows it, too."""
        ended: list[tuple[LocalExecution, int]] = []
        for pid, code, usage in process.reap():
            execution = self._children.pop(pid, None)
            if execution is None:
                continue
            execution.usage = usage.joined(execution.usage)
            if execution.main is not None and pid == execution.main.pid:
                ended.append((execution, code))
        now = time.time_ns()
        for execution, code in ended:  # now that the usage of all that have ended is known
            exited = Exited(execution.id, now, code, execution.usage)
            self._read_rest(execution)
            self._listener.exited(execution, exited)
            self._reaped.append((execution, exited))

    def attend(self) -> None:
        """Handle the ends of processes, and read the output of those that have started and still run."""
        self.reap()
        reaped = list(self._reaped)
        self._reaped.clear()
        for execution, exited in reaped:
            execution.exited = exited
            self._main_ended(execution)
        for execution in self._unwatched:
            if execution.pipe >= 0:
                self._readers.add(execution.pipe, self._readable, execution)
        self._unwatched.clear()

    def _mark(self, execution: LocalExecution) -> str:
        return f"{self._spool}-{execution.id}"

    def _spawned(self, execution: LocalExecution, at: int, main: process.MainProcess, pipe: int) -> Spawned:
        timeout = execution.accepted.timeout
        return Spawned(execution.id, at, main, pipe, timeout and time.monotonic_ns() + timeout)

    def _watch_output(self, execution: LocalExecution) -> None:
        if execution.accepted.output_file:
            self._copied.add(execution)
            self._lease(execution, _LEASE_AFTER)
        self._unwatched.append(execution)

    def _watch(self, execution: LocalExecution) -> None:
        self._watch_output(execution)
        if execution.accepted.memory:
            self._limited.add(execution)
            self._check_memory_later()
        self._set_timer(execution)

    def _set_timer(self, execution: LocalExecution) -> None:
        """Set the timer for the timeout, or for the KILL that follows TERM."""
        self._cancel_timer(execution)
        if execution.stopping is not None:
            execution.timer = self._loop.call_at(execution.stopping.kill_at / 1e9, self._kill, execution)
        elif execution.spawned is not None and execution.spawned.deadline:
            execution.timer = self._loop.call_at(execution.spawned.deadline / 1e9, self._time_out, execution)

    def _readable(self, execution: LocalExecution) -> None:
        before = execution.output.size
        if not execution.output.drain(execution.pipe):
            self._drop_pipe(execution)
        if execution.output.size > before:
            self._listener.output_grown(execution)
        if execution.trailing and execution.pipe < 0:
            self._finish(execution)

    def _lease(self, execution: LocalExecution, retry: float) -> None:
        """Make processes that open the copy of the output wait. If one still has it open, try again after `retry` s."""
        copy = execution.output.copy
        if copy is not None and not copy.lease():
            self._loop.call_later(retry, self._lease, execution, min(2 * retry, _LEASE_EVERY))

    def _serve_readers(self) -> None:
        """Let processes that have opened a copy of the output find everything that was written before."""
        for execution in list(self._copied):
            copy = execution.output.copy
            if copy is not None and copy.awaited:
                if execution.pipe >= 0:
                    self._readable(execution)
                copy.release()
                self._loop.call_later(_LEASE_AFTER, self._lease, execution, _LEASE_AFTER)

    def _read_rest(self, execution: LocalExecution) -> None:
        """Read what processes have written. Close the pipe if none has it open any more."""
        if execution.pipe >= 0 and not execution.output.drain(
            execution.pipe, fcntl.fcntl(execution.pipe, fcntl.F_GETPIPE_SZ)
        ):
            self._drop_pipe(execution)

    def _drop_pipe(self, execution: LocalExecution) -> None:
        self._readers.remove(execution.pipe)
        os.close(execution.pipe)
        execution.pipe = -1

    def _time_out(self, execution: LocalExecution) -> None:
        self.attend()
        if execution.exited is not None:
            return  # it ended in time
        error = f"ran longer than its timeout of {format_duration(execution.accepted.timeout)}"
        self.stop(execution, State.TIMED_OUT, error, execution.accepted.grace)

    def _kill(self, execution: LocalExecution) -> None:
        if execution.exited is not None:
            self._wait_for_family(execution)
        elif execution.main is not None:
            self._signalled(execution, process.kill_family(execution.main, self._mark(execution)))

    def _signalled(self, execution: LocalExecution, pids: Sequence[int]) -> None:
        """Remember whose processes these are, in case their parent dies before it can reap them. Another execution's
        main process remains its own."""
        main = execution.main.pid if execution.main else 0
        self._children = {pid: execution for pid in pids if pid != main} | self._children

    def _adopted_exited(self, execution: LocalExecution, watch: ProcessWatch) -> None:
        def done(task: asyncio.Task[int | None]) -> None:
            self._exit_codes.remove(task)
            watch.close()
            if not task.cancelled():  # the runner ends
                self._exited(execution, task.result())

        if execution.stopping is None:
            self._cancel_timer(execution)  # it ended in time
        task = self._loop.create_task(watch.exit_code(_REAPED_WITHIN))
        self._exit_codes.add(task)
        task.add_done_callback(done)

    def _exited(self, execution: LocalExecution, code: int | None) -> None:
        """Handle the end of an adopted process."""
        execution.exited = Exited(execution.id, time.time_ns(), code, execution.usage)
        self._read_rest(execution)
        self._listener.exited(execution, execution.exited)
        self._main_ended(execution)

    def _main_ended(self, execution: LocalExecution) -> None:
        if execution.stopping is None:
            self._ended(execution)
        else:
            self._wait_for_family(execution)

    def _wait_for_family(self, execution: LocalExecution) -> None:
        """Let the other processes of a stopped execution run until its grace ends, then kill them. `reap` then learns
        what they have used."""
        main, stopping, exited = execution.main, execution.stopping, execution.exited
        if main is None or stopping is None or exited is None:
            return
        left, mark, own = stopping.kill_at - time.monotonic_ns(), self._mark(execution), os.getpid()
        if left <= 0:
            self._signalled(execution, process.kill_family(main, mark))
        if left > -_KILLED_WITHIN and any(
            p.alive or p.parent == own for p in process.family(process.processes(), main, mark)
        ):
            self._cancel_timer(execution)
            execution.timer = self._loop.call_later(_CHECK_EVERY, self._wait_for_family, execution)
        else:
            self._ended(execution)

    def _ended(self, execution: LocalExecution) -> None:
        """Read the output to its end. Usually there is nothing more to wait for."""
        self._limited.discard(execution)
        self._cancel_timer(execution)
        self._read_rest(execution)
        if execution.pipe < 0 or execution.exited is None:
            self._finish(execution)
            return
        execution.trailing = True
        self._listener.output_grown(execution)
        self._wait_for_output(execution, _TRAILING_LONGEST, _TRAILING_QUIET, execution.output.size)

    def _wait_for_output(self, execution: LocalExecution, left: int, quiet: int, size: int) -> None:
        """Wait for output that left-behind processes may still write. `size` is its size at the last check. Check at
        most `left` more times, and `quiet` more times if it doesn't grow."""
        if execution.output.size > size:
            quiet = _TRAILING_QUIET
        if quiet and left:
            arguments = (execution, left - 1, quiet - 1, execution.output.size)
            execution.timer = self._loop.call_later(_TRAILING_EVERY, self._wait_for_output, *arguments)
            return
        if quiet:
            execution.output.note(_CUT)
        self._finish(execution)

    def _finish(self, execution: LocalExecution) -> None:
        """Close the output and report the result."""
        self._cancel_timer(execution)
        self._copied.discard(execution)
        if execution.stopping is not None:
            self._children = {pid: other for pid, other in self._children.items() if other is not execution}
        if execution.pipe >= 0:
            self._readers.remove(execution.pipe)
            self._none_discarded.clear()
            self._discarded.add(execution.pipe)
            self._discard(execution.pipe)
            execution.pipe = -1
        code = execution.exited.code if execution.exited else None
        exit_code = code if code is None or code >= 0 else 128 - code
        if execution.stopping is not None:
            self._listener.finished(execution, execution.stopping.state, exit_code, execution.stopping.error)
        elif code is None:
            self._listener.finished(execution, State.LOST, None, self._gone)
        elif code < 0:
            error = f"ended by signal {-code} ({signal_name(-code)})"
            self._listener.finished(execution, State.FAILED, exit_code, error)
        else:
            self._listener.finished(execution, State.FAILED if code else State.SUCCESS, exit_code)

    def _cancel_timer(self, execution: LocalExecution) -> None:
        if execution.timer is not None:
            execution.timer.cancel()
            execution.timer = None

    def _discard(self, pipe: int) -> None:
        """Read and drop what left-behind processes write, at a low rate, so that they never block."""
        try:
            in_use = bool(os.read(pipe, _DISCARDED))
        except BlockingIOError:
            self._readers.add(pipe, self._discard, pipe)
            return
        self._readers.remove(pipe)
        if in_use:
            self._loop.call_later(_DISCARD_EVERY, self._discard, pipe)
            return
        os.close(pipe)
        self._discarded.remove(pipe)
        if not self._discarded:
            self._none_discarded.set()

    def _check_memory_later(self) -> None:
        if self._limited and not self._checking:
            self._checking = True
            self._loop.call_later(_MEMORY_EVERY, self._check_memory)

    def _check_memory(self) -> None:
        self._checking = False
        self.attend()  # what has ended by itself is not stopped
        everyone = process.processes()
        for execution in list(self._limited):
            main, limit = execution.main, execution.accepted.memory
            if main is None or execution.exited is not None:
                continue
            used = sum(p.rss for p in process.family(everyone, main))
            if used > limit:
                error = f"used {used >> 10} KiB of memory, more than its mem_limit of {limit >> 10} KiB"
                self.stop(execution, State.KILLED, error, 0)
        self._check_memory_later()
