"""Supervises the jobs' processes for the runner: reads their output, enforces timeouts and memory limits, stops them,
and adopts the processes of a runner that died."""

import asyncio
import errno
import fcntl
import logging
import os
import signal
import time
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, Protocol

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs, format_duration
from dkronpy.runner.command import DeclinedError, NotStartedError
from dkronpy.runner.crash_report import describe_exception, describe_runner_death, signal_name
from dkronpy.runner.journal import Exited, Spawned, Stopping
from dkronpy.runner.limit_watcher import LimitWatcher
from dkronpy.runner.local_execution import LocalExecution
from dkronpy.runner.secret_values import KEY_VARIABLE, restore_mask
from dkronpy.runner.shell import Launcher
from dkronpy.runner.system import process
from dkronpy.runner.system.cgroups import RunCgroup, remove_cgroups
from dkronpy.runner.system.delegation import find_claimed_cgroup
from dkronpy.runner.system.process import PipeWatcher
from dkronpy.runner.system.users import JobUser
from dkronpy.runner.system.watch import ProcessWatch
from dkronpy.util.backoff import Backoff

log = logging.getLogger(__name__)

_STOP_CHECK_INTERVAL_SECONDS: Final = 0.1
_KILL_TIMEOUT_NS: Final = SECOND  # how long killed processes get to disappear
_ROOM_CHECK_INTERVAL_SECONDS: Final = 0.1
_DISCARD_INTERVAL_SECONDS: Final = 0.1
_DISCARD_CHUNK_BYTES: Final = 64 << 10
_EXECUTOR_EXTRA_GRACE_NS: Final = 10 * SECOND
"""An executor, such as `docker`, gets this much more than the job's grace period to stop its remote work."""
_REAP_TIMEOUT_SECONDS: Final = 5.0  # how long the parent of an adopted process gets to reap it
_TRAILING_INTERVAL_SECONDS: Final = 0.5
_MAX_QUIET_CHECKS: Final = 4  # checks without new output before the output is closed
_MAX_TRAILING_CHECKS: Final = 20
_FIRST_LEASE_DELAY_SECONDS: Final = 0.01
_MAX_LEASE_DELAY_SECONDS: Final = 1.0
_OUTPUT_CUT_NOTE: Final = "output cut here: 10 s after the job ended, a process that it left behind was still writing"
_CANNOT_MASK_NOTE: Final = (
    "further output is left out: the runner died, and the next one can't mask the job's secrets, because the job has "
    "used ::add-mask::, or has removed DKRON_RUN_KEY from its environment"
)
_NODE_FAULT_ERRNOS: Final = frozenset(
    {errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO}
)
"""A start that fails with one of these errors is the node's fault, and not the job's."""


class ExecutionListener(Protocol):
    """Receives the events of executions. Its implementation, `ExecutionManager`, imports this module."""

    def on_started(self, execution: LocalExecution, spawned: Spawned) -> None: ...

    def on_output(self, execution: LocalExecution) -> None: ...

    def on_stopping(self, execution: LocalExecution, stopping: Stopping) -> None:
        """The execution's processes are about to get a signal."""

    def on_exited(self, execution: LocalExecution, exited: Exited) -> None:
        """The main process has ended, and what it has written is read."""

    def on_finished(
        self,
        execution: LocalExecution,
        state: ExecutionState,
        exit_code: int | None = None,
        error: str = "",
        *,
        node_fault: bool = False,
        refused: bool = False,
    ) -> None: ...


@dataclass(eq=False, repr=False)
class ProcessSupervisor:
    """Starts and watches processes, and reports to an `ExecutionListener`.

    An execution ends when its main process ends. Processes that it leaves behind keep running, as with cron. But when
    an execution is stopped, all its processes get TERM, and KILL after the grace period.

    The output ends when no process has it open any more: `tee` may be slower than the shell before it. A process that
    was left behind, such as a service, may keep it open forever. So the output also ends after 2 s without new data,
    and after 10 s at the latest. These times are counted in checks, so that a machine that was suspended doesn't cut a
    writer short.
    """

    _listener: ExecutionListener
    _launcher: Launcher
    _spool_id: str
    """The id of the runner's data directory."""
    _death_cause: str = ""
    """Why the previous runner died, if that is known."""

    def __post_init__(self) -> None:
        self._lost_error = f"{describe_runner_death(self._death_cause)}, so it is unknown how the process ended"
        self._loop = asyncio.get_running_loop()
        self._readers = PipeWatcher()
        self._children: dict[int, LocalExecution] = {}
        """Maps the pids of main processes, and of other processes that got a signal, to their executions."""
        self._reaped: list[tuple[LocalExecution, Exited]] = []
        """The executions whose main process has ended since the last `poll`."""
        self._unwatched: list[LocalExecution] = []
        """The executions whose pipe the next `poll` begins to watch. A very short job has closed its pipe by then."""
        self._limits = LimitWatcher(self._on_memory_exceeded)
        self._cgroup_root = find_claimed_cgroup()
        self._cgroup_prefix = f"run-{self._spool_id}-"
        self._with_output_file: set[LocalExecution] = set()
        """Executions whose output other processes can read as a file."""
        self._exit_code_tasks: set[asyncio.Task[int | None]] = set()
        self._discarded_pipes: set[int] = set()
        self._discarding_done = asyncio.Event()
        process.raise_file_limit()
        process.become_subreaper()
        self._loop.add_signal_handler(signal.SIGIO, self._serve_readers)

    def start(self, execution: LocalExecution, config: ShellConfig, dispatch: Dispatch) -> None:
        """Start the main process of an execution. If that fails, the execution has ended."""
        try:
            login = JobUser() if execution.user_lookup is None else execution.user_lookup.result()
            self._create_cgroup(execution)
            mark = self._mark(execution)
            child = self._launcher.launch(config, dispatch, login, mark, execution.output, execution.cgroup)
        except NotStartedError as error:
            node_fault = isinstance(error.__cause__, OSError) and error.__cause__.errno in _NODE_FAULT_ERRNOS
            refused = isinstance(error, DeclinedError)
            self._listener.on_finished(
                execution, ExecutionState.FAILED, error.exit_code, str(error), node_fault=node_fault, refused=refused
            )
            return
        except Exception as error:
            log.exception("can't start a command", extra={"job": execution.key.job})
            mask = execution.output.mask
            reason = describe_exception(error, None if mask is None else mask.mask_text)
            self._listener.on_finished(execution, ExecutionState.FAILED, None, f"can't start the command: {reason}")
            return
        self._children[child.main.pid] = execution
        execution.pipe = child.pipe
        self._listener.on_started(execution, self._make_spawned(execution, time.time_ns(), child.main, child.inode))
        self._watch(execution)

    def adopt(self, execution: LocalExecution, same_boot: bool) -> None:
        """Take over an execution from an earlier runner, or find out that it has ended."""
        execution.cgroup = self._find_cgroup(execution)
        spawned = execution.spawned
        if spawned is None and same_boot:
            # The runner died just before it started the process, or before it recorded the start.
            main = process.find_main_process(self._mark(execution))
            if main is not None and (inode := process.find_output_inode(main.pid)) is not None:
                spawned = self._make_spawned(execution, execution.accepted.at, main, inode)
                self._listener.on_started(execution, spawned)
        if spawned is None or spawned.main is None or not same_boot:
            self._listener.on_finished(execution, ExecutionState.LOST, None, self._lost_error)
            return
        members = process.find_process_tree(
            process.list_processes(), spawned.main, self._mark(execution), execution.cgroup
        )
        execution.pipe = process.reopen_pipe(members, spawned.pipe)
        if execution.accepted.secrets and execution.pipe >= 0:
            if (mask := restore_mask(execution.accepted.secrets, process.find_variable(members, KEY_VARIABLE))) is None:
                execution.output.add_note(_CANNOT_MASK_NOTE)
            else:
                execution.output.mask = mask
        if execution.exited is not None:
            self._watch_output(execution)
            self._on_main_exit(execution)
            return
        if members and spawned.main.matches(members[0]):
            with suppress(ProcessLookupError):  # the process has just ended
                watch = ProcessWatch(spawned.main.pid)
                watch.on_end(partial(self._on_adopted_exit, execution, watch))
                self._watch(execution)
                return
        self._record_adopted_exit(execution, None)

    def stop(self, execution: LocalExecution, state: ExecutionState, error: str, grace: DurationNs) -> None:
        """Send TERM to an execution's processes, and KILL after `grace`. The execution will end in `state` with
        `error`. If `grace` is 0, an executor's process gets INT, which tells it to stop its remote work at once.

        If the execution is already being stopped, this call can only bring the KILL forward."""
        main = execution.main
        hosted = execution.accepted.hosted
        kill_at = time.monotonic_ns() + grace + (_EXECUTOR_EXTRA_GRACE_NS if hosted else 0)
        if main is None:
            return
        if execution.stopping is not None:
            if kill_at >= execution.stopping.kill_at:
                return
            state = execution.stopping.state
            error = execution.stopping.error
        self._listener.on_stopping(execution, Stopping(execution.id, state, error, kill_at))
        if grace or hosted:
            first = signal.SIGTERM if grace else signal.SIGINT
            self._track_pids(
                execution, process.signal_process_tree(main, self._mark(execution), execution.cgroup, first)
            )
        self._set_timer(execution)

    def remove_cgroups_except(self, ids: Collection[str]) -> None:
        """Remove the cgroups that dead runners have left, except those of these executions."""
        if self._cgroup_root is not None:
            remove_cgroups(self._cgroup_root, self._cgroup_prefix, ids)

    async def discard_leftover_output(self) -> None:
        """Keep reading the output of processes that were left behind. They would hang on a full pipe."""
        if self._discarded_pipes:
            await self._discarding_done.wait()

    def reap(self) -> None:
        """Collect the exit codes and resource usage of ended processes, and have them journaled for the next runner."""
        ended: list[tuple[LocalExecution, int]] = []
        for pid, code, usage in process.reap():
            execution = self._children.pop(pid, None)
            if execution is None:
                continue
            execution.usage = usage.combine(execution.usage)
            if execution.main is not None and pid == execution.main.pid:
                ended.append((execution, code))
        now = time.time_ns()
        for execution, code in ended:  # a second pass, so that the usage includes every reaped process
            exited = Exited(execution.id, now, code, execution.usage)
            self._read_rest(execution, may_hold=True)
            if execution.output.is_held and execution.pipe < 0 and execution.stopping is None:
                execution.exited = exited  # It isn't journaled, because it would claim that the output is saved.
                self._drain_and_finish(execution)
            else:
                execution.output.spill()
                self._listener.on_exited(execution, exited)
                self._reaped.append((execution, exited))

    def poll(self) -> None:
        """Handle the processes that have ended, and begin to read the output of newly started processes."""
        self.reap()
        reaped = self._reaped
        self._reaped = []
        for execution, exited in reaped:
            execution.exited = exited
            self._on_main_exit(execution)
        for execution in self._unwatched:
            if execution.pipe >= 0:
                self._readers.add(execution.pipe, self._on_readable, execution)
        self._unwatched.clear()

    def _mark(self, execution: LocalExecution) -> str:
        """Return the value of the environment variable that identifies the execution's processes."""
        return f"{self._spool_id}-{execution.id}"

    def _find_cgroup(self, execution: LocalExecution) -> RunCgroup | None:
        """Return the execution's cgroup, which need not exist, or None if this node has no cgroups."""
        if self._cgroup_root is None:
            return None
        accepted = execution.accepted
        path = self._cgroup_root / f"{self._cgroup_prefix}{execution.id}"
        return RunCgroup(path, accepted.memory, accepted.cpus, accepted.processes, accepted.nice)

    def _create_cgroup(self, execution: LocalExecution) -> None:
        if (cgroup := self._find_cgroup(execution)) is not None:
            try:
                cgroup.create()
            except OSError as error:
                log.warning("a run of %s gets no cgroup: %s", execution.key.job, error)
            else:
                execution.cgroup = cgroup

    def _make_spawned(self, execution: LocalExecution, at: TimeNs, main: process.MainProcess, pipe: int) -> Spawned:
        timeout = execution.accepted.timeout
        deadline = time.monotonic_ns() + timeout if timeout else 0
        return Spawned(execution.id, at, main, pipe, deadline)

    def _watch_output(self, execution: LocalExecution) -> None:
        if execution.accepted.output_file:
            self._with_output_file.add(execution)
            self._acquire_lease(execution)
        self._unwatched.append(execution)

    def _watch(self, execution: LocalExecution) -> None:
        self._watch_output(execution)
        self._limits.add(execution)
        self._set_timer(execution)

    def _set_timer(self, execution: LocalExecution) -> None:
        """Set the timer for the timeout, or for the KILL that follows TERM."""
        self._cancel_timer(execution)
        if execution.stopping is not None:
            execution.timer = self._loop.call_at(execution.stopping.kill_at / 1e9, self._kill, execution)
        elif execution.spawned is not None and execution.spawned.deadline:
            execution.timer = self._loop.call_at(execution.spawned.deadline / 1e9, self._time_out, execution)

    def _on_readable(self, execution: LocalExecution, *, whole: bool = False) -> None:
        before = execution.output.size
        self._read_pipe(execution, whole=whole)
        if execution.output.size > before:
            self._listener.on_output(execution)
        if execution.has_trailing_output and execution.pipe < 0:
            self._finish(execution)
        elif execution.output.must_wait_for_history():
            self._read_when_there_is_room(execution)

    def _read_when_there_is_room(self, execution: LocalExecution) -> None:
        """Leave the pipe unread while the history is far behind, which blocks the job. After the main process has
        ended, the rest is read at once, because it has only a few seconds."""
        if execution.pipe < 0:
            return
        if execution.exited is None and execution.output.must_wait_for_history():
            self._readers.remove(execution.pipe)
            self._loop.call_later(_ROOM_CHECK_INTERVAL_SECONDS, self._read_when_there_is_room, execution)
        else:
            self._readers.add(execution.pipe, self._on_readable, execution)

    def _acquire_lease(self, execution: LocalExecution, backoff: Backoff | None = None) -> None:
        """Take the file lease that makes readers of `output.txt` wait. Retry while a process has the file open."""
        copy = execution.output.copy
        if copy is not None and not copy.acquire_lease():
            backoff = backoff or Backoff(_FIRST_LEASE_DELAY_SECONDS, _MAX_LEASE_DELAY_SECONDS)
            self._loop.call_later(backoff.next_delay(), self._acquire_lease, execution, backoff)

    def _serve_readers(self) -> None:
        """Handle SIGIO: a process is opening an `output.txt`. Bring the file up to date, and let the process go on."""
        for execution in list(self._with_output_file):
            copy = execution.output.copy
            if copy is not None and copy.has_waiting_reader:
                if execution.pipe >= 0:
                    self._on_readable(execution, whole=True)
                copy.release_lease()
                self._loop.call_later(_FIRST_LEASE_DELAY_SECONDS, self._acquire_lease, execution)

    def _read_rest(self, execution: LocalExecution, *, may_hold: bool = False) -> None:
        """Read what an ended process has left in the pipe. Masking takes time, so it continues as trailing output."""
        self._read_pipe(execution, whole=execution.output.mask is None, may_hold=may_hold)

    def _read_pipe(self, execution: LocalExecution, *, whole: bool, may_hold: bool = False) -> None:
        """Read a piece of what is in the pipe now, or the whole. Close the pipe if no process has it open any more."""
        if (pipe := execution.pipe) < 0:
            return
        limit = fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ) if whole else execution.output.piece_bytes
        if not execution.output.drain(pipe, limit, may_hold=may_hold):
            self._drop_pipe(execution)

    def _drop_pipe(self, execution: LocalExecution) -> None:
        self._readers.remove(execution.pipe)
        os.close(execution.pipe)
        execution.pipe = -1

    def _time_out(self, execution: LocalExecution) -> None:
        self.poll()
        if execution.exited is not None:
            return  # it ended in time
        error = f"ran longer than its timeout of {format_duration(execution.accepted.timeout)}"
        self.stop(execution, ExecutionState.TIMED_OUT, error, execution.accepted.grace)

    def _kill(self, execution: LocalExecution) -> None:
        if execution.exited is not None:
            self._wait_for_tree(execution)
        elif execution.main is not None:
            self._track_pids(
                execution, process.kill_process_tree(execution.main, self._mark(execution), execution.cgroup)
            )

    def _track_pids(self, execution: LocalExecution, pids: Sequence[int]) -> None:
        """Attribute these pids to the execution, so that their usage counts if their parent dies and the runner reaps
        them. A pid that already belongs to another execution stays there."""
        main = execution.main.pid if execution.main else 0
        self._children = {pid: execution for pid in pids if pid != main} | self._children

    def _on_adopted_exit(self, execution: LocalExecution, watch: ProcessWatch) -> None:
        def done(task: asyncio.Task[int | None]) -> None:
            self._exit_code_tasks.remove(task)
            watch.close()
            if not task.cancelled():  # the runner ends
                self._record_adopted_exit(execution, task.result())

        if execution.stopping is None:
            self._cancel_timer(execution)  # it ended in time
        task = self._loop.create_task(watch.exit_code(_REAP_TIMEOUT_SECONDS))
        self._exit_code_tasks.add(task)
        task.add_done_callback(done)

    def _record_adopted_exit(self, execution: LocalExecution, code: int | None) -> None:
        execution.exited = Exited(execution.id, time.time_ns(), code, execution.usage)
        self._read_rest(execution)
        self._listener.on_exited(execution, execution.exited)
        self._on_main_exit(execution)

    def _on_main_exit(self, execution: LocalExecution) -> None:
        if execution.stopping is None:
            self._drain_and_finish(execution)
        else:
            self._wait_for_tree(execution)

    def _wait_for_tree(self, execution: LocalExecution) -> None:
        """Let the remaining processes of a stopped execution run until its grace period ends, and then kill them."""
        main = execution.main
        if main is None or execution.stopping is None or execution.exited is None:
            return
        grace_left = execution.stopping.kill_at - time.monotonic_ns()
        mark = self._mark(execution)
        if grace_left <= 0:
            self._track_pids(execution, process.kill_process_tree(main, mark, execution.cgroup))
        # A zombie child of the runner counts, too: its resource usage is only known after `reap`.
        if grace_left > -_KILL_TIMEOUT_NS and any(
            member.alive or member.parent == os.getpid()
            for member in process.find_process_tree(process.list_processes(), main, mark, execution.cgroup)
        ):
            self._cancel_timer(execution)
            execution.timer = self._loop.call_later(_STOP_CHECK_INTERVAL_SECONDS, self._wait_for_tree, execution)
        else:
            self._drain_and_finish(execution)

    def _drain_and_finish(self, execution: LocalExecution) -> None:
        """Read the output to its end. Usually there is nothing more to wait for."""
        self._limits.discard(execution)
        self._cancel_timer(execution)
        self._read_rest(execution)
        if execution.pipe < 0 or execution.exited is None:
            self._finish(execution)
            return
        execution.has_trailing_output = True
        self._listener.on_output(execution)
        self._wait_for_output(execution, _MAX_TRAILING_CHECKS, _MAX_QUIET_CHECKS, execution.output.size)

    def _wait_for_output(self, execution: LocalExecution, checks_left: int, quiet_left: int, size: int) -> None:
        """Wait for output that processes left behind may still write. `size` is the output's size at the last check.
        Check at most `checks_left` more times, or `quiet_left` more times if the output doesn't grow."""
        if execution.output.size > size:
            quiet_left = _MAX_QUIET_CHECKS
        if quiet_left and checks_left:
            arguments = (execution, checks_left - 1, quiet_left - 1, execution.output.size)
            execution.timer = self._loop.call_later(_TRAILING_INTERVAL_SECONDS, self._wait_for_output, *arguments)
            return
        self._read_pipe(execution, whole=True)
        if quiet_left and execution.pipe >= 0:
            execution.output.add_note(_OUTPUT_CUT_NOTE)
        self._finish(execution)

    def _finish(self, execution: LocalExecution) -> None:
        """Close the output and report the result."""
        self._cancel_timer(execution)
        self._with_output_file.discard(execution)
        if execution.stopping is not None:
            self._children = {pid: other for pid, other in self._children.items() if other is not execution}
        if execution.pipe >= 0:
            execution.output.cut_off()
            self._readers.remove(execution.pipe)
            self._discarding_done.clear()
            self._discarded_pipes.add(execution.pipe)
            self._discard(execution.pipe)
            execution.pipe = -1
        code = execution.exited.code if execution.exited else None
        # Shells report the end by signal N as exit code 128 + N.
        exit_code = code if code is None or code >= 0 else 128 - code
        if execution.cgroup is not None:
            execution.usage = execution.cgroup.measure_usage(execution.usage)
        if execution.stopping is not None:
            self._listener.on_finished(execution, execution.stopping.state, exit_code, execution.stopping.error)
        elif code != 0 and (explained := _explain_by_cgroup(execution)):
            state, error = explained
            self._listener.on_finished(execution, state, exit_code, error)
        elif code is None:
            self._listener.on_finished(execution, ExecutionState.LOST, None, self._lost_error)
        elif code < 0:
            error = f"ended by signal {-code} ({signal_name(-code)})"
            self._listener.on_finished(execution, ExecutionState.FAILED, exit_code, error)
        else:
            self._listener.on_finished(execution, ExecutionState.FAILED if code else ExecutionState.SUCCESS, exit_code)

    def _cancel_timer(self, execution: LocalExecution) -> None:
        if execution.timer is not None:
            execution.timer.cancel()
            execution.timer = None

    def _discard(self, pipe: int) -> None:
        """Read and drop what left-behind processes write, at a low rate, so that they never block."""
        try:
            in_use = bool(os.read(pipe, _DISCARD_CHUNK_BYTES))
        except BlockingIOError:
            self._readers.add(pipe, self._discard, pipe)
            return
        self._readers.remove(pipe)
        if in_use:
            self._loop.call_later(_DISCARD_INTERVAL_SECONDS, self._discard, pipe)
            return
        os.close(pipe)
        self._discarded_pipes.remove(pipe)
        if not self._discarded_pipes:
            self._discarding_done.set()

    def _on_memory_exceeded(self, execution: LocalExecution, used: int) -> None:
        self.poll()  # so that a process that has just ended isn't reported as killed
        if execution.exited is None:
            error = f"used {used >> 10} KiB of memory, more than its mem_limit of {execution.accepted.memory >> 10} KiB"
            self.stop(execution, ExecutionState.KILLED, error, 0)


def _explain_by_cgroup(execution: LocalExecution) -> tuple[ExecutionState, str] | None:
    """Return the state and the error of an execution that didn't succeed, if its cgroup knows the reason."""
    if (cgroup := execution.cgroup) is None:
        return None
    accepted = execution.accepted
    events = cgroup.read_counters("memory.events")
    if events.get("oom_kill"):
        if accepted.memory and events["oom"]:
            return ExecutionState.KILLED, f"needed more than its mem_limit of {accepted.memory >> 10} KiB"
        return ExecutionState.FAILED, "Linux killed a process of the run, because the node ran out of memory"
    if accepted.processes and cgroup.read_counters("pids.events").get("max"):
        return ExecutionState.FAILED, f"tried to have more than its max_processes of {accepted.processes}"
    return None
