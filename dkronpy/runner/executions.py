"""Tracks each execution in the runner. An execution is accepted from a *dispatch* (the leader's instruction to start
it), starts, ends, and is *acknowledged* once the leader has stored its result. Each change is written to the runner's
journal before it takes effect, so that another runner can continue after a crash."""

import asyncio
import logging
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache, partial
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.nodes.messages import Dispatch, ExecutionEnded, ExecutionStarted, OutputGrew
from dkronpy.core.model.runs.common_cause import find_common_cause
from dkronpy.core.model.runs.execution import RECALLED_ERROR, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.options.executors import HostedConfig, parse_executor_config
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import ExecutorConfigError
from dkronpy.core.options.process_limits import NO_PROCESS_LIMITS
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.passwords import ADD_MASK_COMMAND
from dkronpy.core.values.units import HOUR
from dkronpy.runner import journal
from dkronpy.runner.command import NotStartedError
from dkronpy.runner.crash_report import describe_exception, describe_runner_death, read_cause
from dkronpy.runner.directories import RunDirectories, read_return_data
from dkronpy.runner.http import HttpJobClient, HttpOutcome
from dkronpy.runner.journal import MAX_ERROR_CHARS, RESERVED_BYTES_PER_EXECUTION, JournalRecord, Spawned, Stopping
from dkronpy.runner.local_execution import LocalExecution, StartQueue
from dkronpy.runner.protocol import ALREADY_STARTED_REASON, UNWRITABLE_REASON, EventHandler
from dkronpy.runner.run_files import RunFiles
from dkronpy.runner.secret_values import KEY_VARIABLE, SecretMask, encrypt_secrets, fill_in_values
from dkronpy.runner.shell import Launcher, build_executor_command, needs_preparing
from dkronpy.runner.spool import MAX_INLINE_BYTES, Spool, format_note, spool_name
from dkronpy.runner.strict_shell import find_explained_text, take_stop_explanation
from dkronpy.runner.supervisor import ExecutionListener, ProcessSupervisor
from dkronpy.runner.system.process import read_boot_id
from dkronpy.runner.system.users import JobUser
from dkronpy.runner.takeover import RunnerTakeover, find_unacknowledged
from dkronpy.util.tasks import cancel_and_wait

log = logging.getLogger(__name__)

_ACKNOWLEDGED_RETENTION_NS: Final = HOUR  # For this long, an acknowledged execution can't start again.
_OUTPUT_EVENT_INTERVAL_SECONDS: Final = 0.25
_MAX_SPILLS_PER_INTERVAL: Final = 25  # When thousands of calls are slow, a file for each would slow them further.
_MAX_CACHED_OPTIONS: Final = 12_000  # The runner keeps the parsed options of this many jobs.
_MAX_CACHED_OPTIONS_BYTES: Final = 1000  # Longer options are parsed for each run.
_MAX_JOURNALED_OUTPUT_BYTES: Final = 16 << 20  # In total. A new agent gets all of it in one message.


class ExecutionManager(ExecutionListener):
    """Holds the unacknowledged executions, and remembers acknowledged executions so that none starts twice."""

    def __init__(self, spool: Spool, takeover: RunnerTakeover, emit: EventHandler, env: Mapping[str, str]) -> None:
        """Take over the executions of dead runners. `emit` receives the events for the agent. The jobs' processes
        inherit `env`. Raises OSError."""
        self._spool = spool
        self._emit = emit
        self._loop = asyncio.get_running_loop()
        self._journal = takeover.journal
        self._pending_records: list[JournalRecord] = []
        self._acknowledged = journal.AcknowledgedExecutions(_ACKNOWLEDGED_RETENTION_NS)
        self._executions: dict[str, LocalExecution] = {}
        self._in_earlier_runners: set[str] = set()
        """The executions that earlier, still living runners had when this runner started."""
        self._with_directory: set[ExecutionKey] = set()
        """The executions whose directories must not be pruned, including those of earlier runners."""
        self._with_new_output: dict[LocalExecution, None] = {}
        """The executions whose files have grown since the agent was last told."""
        self._with_held_output: dict[LocalExecution, float] = {}
        """For each execution whose output is only in memory, when to write it to a file. The earliest comes first."""
        self._output_timer: asyncio.TimerHandle | None = None
        self._journaled_output_bytes = 0
        """Whether a short output may go into the journal instead of a file."""
        self._boot_id = read_boot_id()
        self._directories = RunDirectories(spool.path.parent)
        death_cause = read_cause(spool.path, delete=True)
        self._files = RunFiles(spool)
        self._launcher = Launcher(env, self._directories, self._files)
        self.supervisor = ProcessSupervisor(self, self._launcher, spool.id, death_cause)
        self._queue = StartQueue(self._start, self.supervisor.reap, self.supervisor.poll)
        self._http = HttpJobClient()
        for records in takeover.earlier_runners.values():
            remaining = find_unacknowledged(records, self._acknowledged)
            self._in_earlier_runners.update(remaining)
            self._with_directory.update(each.accepted.key for each in remaining.values() if each.accepted.directory)
            records.clear()  # `takeover` lives as long as the runner
        self._recover(takeover.records, death_cause)
        takeover.records.clear()

    @property
    def unacknowledged(self) -> Collection[LocalExecution]:
        return self._executions.values()

    @property
    def _reserved_bytes(self) -> int:
        """How much room the journal needs for the records that the executions may still write."""
        return RESERVED_BYTES_PER_EXECUTION * len(self._executions) + self._journaled_output_bytes

    def mask_secrets(self, text: str) -> str:
        for execution in self._executions.values():
            if (mask := execution.output.mask) is not None:
                text = mask.mask_text(text) or text  # a mask that doesn't know its secrets leaves nothing
        return text

    async def start(self, dispatches: Sequence[Dispatch]) -> list[tuple[ExecutionKey, str]]:
        """Write the dispatches to the disk, and queue their executions. Return the rejected keys, with the reasons.

        A leader whose store was reset to older data may dispatch an execution that has already ended. The result is
        then sent again, or only the final state if the result has been deleted."""
        rejected: list[tuple[ExecutionKey, str]] = []
        accepted: dict[str, LocalExecution] = {}
        for dispatch in dispatches:
            name = spool_name(dispatch.key)
            if name in self._executions or name in accepted:
                rejected.append((dispatch.key, ALREADY_STARTED_REASON))
                if name in self._executions and (ended := self._executions[name].ended) is not None:
                    self._emit(ended)
            elif name in self._in_earlier_runners:
                rejected.append((dispatch.key, "an earlier runner has started it already"))
            elif (state := self._acknowledged.find_state(name, dispatch.run_id)) is not None:
                rejected.append((dispatch.key, ALREADY_STARTED_REASON))
                self._emit(ExecutionEnded(dispatch.key, state, None, time.time_ns(), error=RECALLED_ERROR))
            else:
                accepted[name] = self._accept(name, dispatch)
        # Reserving journal space now guarantees that every result can be recorded, even if the disk fills up.
        room = self._reserved_bytes + RESERVED_BYTES_PER_EXECUTION * len(accepted)
        try:
            self._journal.append([execution.accepted for execution in accepted.values()], room=room)
            self._executions |= accepted  # before the await, so that a concurrent duplicate is rejected
            await self._journal.wait_until_durable()
        except OSError as error:
            log.error("rejected %d dispatches: %s", len(accepted), error)
            for name in accepted:
                self._executions.pop(name, None)
            reason = f"the spool {self._spool.path} {UNWRITABLE_REASON}: {error.strerror or error}"
            return rejected + [(execution.key, reason) for execution in accepted.values()]
        self._with_directory.update(each.key for each in accepted.values() if each.accepted.directory)
        self._queue.add(accepted.values())
        return rejected

    def kill(self, key: ExecutionKey, *, force: bool = False) -> bool:
        """Stop an execution, and return whether it was running or about to start. `force` skips the grace period."""
        self.supervisor.poll()  # it may have ended by itself
        execution = self._executions.get(spool_name(key))
        if execution is None or execution.is_over:
            return False
        reason = "killed on request"
        if execution.spawned is None:
            self.on_finished(execution, ExecutionState.KILLED, error=reason)
        elif execution.http_task is not None:
            self.on_stopping(execution, Stopping(execution.id, ExecutionState.KILLED, reason, time.monotonic_ns()))
            execution.http_task.cancel()
        else:
            self.supervisor.stop(execution, ExecutionState.KILLED, reason, 0 if force else execution.accepted.grace)
        return True

    def ack(self, keys: Sequence[ExecutionKey]) -> None:
        """Delete the output and results of each of these executions that has ended. It can't start again."""
        self.supervisor.poll()  # or the compaction below would lose exits that are not handled yet
        known = filter(None, map(self._executions.get, map(spool_name, keys)))
        done = [execution for execution in known if execution.finished is not None]
        now = time.time_ns()
        states = {each.id: each.finished.ended.state for each in done if each.finished is not None}
        self._acknowledged.add(states, now, max((each.key.run_id for each in done), default=0))
        self._record(journal.Acked(now, list(states)))
        self.flush_journal()
        for execution in done:
            del self._executions[execution.id]
            self._with_directory.discard(execution.key)
            if execution.ended is not None and execution.ended.files_size:
                self._files.remove_archive(execution.id)
            if execution.output.is_held:
                self._journaled_output_bytes -= execution.output.size
            else:
                execution.output.remove()
        if self._journal.needs_compaction:
            self._journal.compact(self._snapshot_records(), self._reserved_bytes)

    def flush_journal(self) -> None:
        """Write the pending records to the journal. Their space is reserved, so this only fails if the disk is broken.
        The failure is logged, and the next runner won't know of these records."""
        if not self._pending_records:
            return
        try:
            self._journal.append(self._pending_records)
        except OSError as error:
            log.error("can't write %d records to the journal: %s", len(self._pending_records), error)
        self._pending_records.clear()

    async def close(self) -> None:
        """Leave the processes and the journal to the next runner."""
        tasks = [task for each in self.unacknowledged for task in (each.user_lookup, each.http_task, each.packing)]
        await cancel_and_wait(*tasks)
        await self._http.close()
        for execution in self.unacknowledged:
            if execution.finished is None:
                execution.output.spill()
        self.flush_journal()
        self._journal.close()

    def on_started(self, execution: LocalExecution, spawned: Spawned) -> None:
        execution.spawned = spawned
        self._record(spawned)
        self._emit(ExecutionStarted(execution.key, spawned.at, spawned.main.pid if spawned.main else 0))

    def on_stopping(self, execution: LocalExecution, stopping: Stopping) -> None:
        execution.stopping = replace(stopping, error=stopping.error[:MAX_ERROR_CHARS])
        self._record(execution.stopping)
        # The processes get their signal next, so the next runner must be able to read why.
        self.flush_journal()

    def on_output(self, execution: LocalExecution) -> None:
        # The agent reads new output from files. If the execution ends during the delay, held output needs none.
        if execution.output.is_held:
            self._with_held_output.setdefault(execution, self._loop.time() + _OUTPUT_EVENT_INTERVAL_SECONDS)
        else:
            self._with_held_output.pop(execution, None)
            self._with_new_output[execution] = None
        if self._output_timer is None:
            self._output_timer = self._loop.call_later(_OUTPUT_EVENT_INTERVAL_SECONDS, self._report_new_output)

    def on_exited(self, execution: LocalExecution, exited: journal.Exited) -> None:
        self._record(exited)

    def on_finished(
        self,
        execution: LocalExecution,
        state: ExecutionState,
        exit_code: int | None = None,
        error: str = "",
        *,
        quiet: bool = False,
        connect_error: str = "",
        node_fault: bool = False,
        refused: bool = False,
    ) -> None:
        """Record and report an execution's result. `error` is also appended to the output; with `quiet`, only if the
        output is empty. `connect_error` says why an HTTP request got no connection. `node_fault` means that a problem
        of this node, such as a full disk, prevented the start, and `refused` that this node can't run the job."""
        if execution.accepted.process and execution.packing is None and self._needs_packing(execution):
            finish = partial(
                self.on_finished, execution, state, exit_code, error, node_fault=node_fault, refused=refused
            )
            self._pack_files(execution, finish)
            return
        files_size, files_problem = (0, "") if execution.packing is None else execution.packing.result()
        if files_problem:  # The leader fails the execution, but doesn't repeat a command that has succeeded.
            if (mask := execution.output.mask) is not None:  # It may name a file.
                files_problem = mask.mask_text(files_problem)
            error = "; ".join(filter(None, (files_problem, error)))
        output = execution.output
        if error and not (quiet and output.size):
            output.add_note(error)
        elif state is not ExecutionState.SUCCESS:
            output.cut_off()
        output.close()
        if output.is_held and not self._reserve_for_output(output.size):
            output.spill()
            output.close()
        self._with_new_output.pop(execution, None)
        self._with_held_output.pop(execution, None)
        inline = len(output.inline_data) == output.size
        data, problem = self._close_directory(execution) if execution.accepted.directory else ("", "")
        has_files = execution.accepted.process and self._files.exist(execution.id)
        result = self._files.read_result(execution.id) if has_files else ("", "")
        if any(result):
            data, problem = result
        if output.mask is not None:
            data = output.mask.mask_json(data)
            problem = output.mask.mask_text(problem)
        lost_output = "" if node_fault else output.write_error  # Without a start, only the note of `error` is lost.
        stop, is_early = take_stop_explanation(execution, self._files, has_failed=state is ExecutionState.FAILED)
        has_cause = connect_error or state is ExecutionState.FAILED
        execution.ended = ExecutionEnded(
            key=execution.key,
            state=state,
            started=execution.started_at,
            finished=execution.exited.at if execution.exited else time.time_ns(),
            exit_code=exit_code,
            error=("; ".join(filter(None, (error, lost_output, problem))) or stop)[:MAX_ERROR_CHARS],
            size=output.size,
            sha256=output.sha256(),
            tail_start=0 if inline else output.size,
            tail=output.inline_data,
            data=data,
            usage=execution.usage,
            cause=_find_common_cause(execution, connect_error or error) if has_cause else "",
            marks=output.encode_line_times(),
            unable=node_fault,
            refused=refused,
            files_size=files_size,
            stopped_early=is_early,
        )
        # The next runner can read return data from the run's directory again, but couldn't mask the secrets in it.
        kept_data = data if output.mask is not None or any(result) or is_trial(execution.key.job) else ""
        kept_tail = output.tail if output.is_held else b""
        execution.finished = journal.Finished(execution.id, replace(execution.ended, tail=kept_tail, data=kept_data))
        execution.http_task = None
        self._record(execution.finished)
        if has_files or execution.packing is not None:
            self.flush_journal()  # or a crash would lose the result with its file
            self._loop.run_in_executor(None, self._files.remove, execution.id)
        if execution.cgroup is not None:
            execution.cgroup.remove()
        self._emit(execution.ended)

    def _needs_packing(self, execution: LocalExecution) -> bool:
        if execution.is_receiving_files:
            return True
        return not self._files.release_empty_directories(execution.key.job, execution.id, execution.main)

    def _pack_files(self, execution: LocalExecution, finish: Callable[[], None]) -> None:
        """Pack the job's files in the background, and then call `finish`. After a crash, the next runner does it."""

        async def pack() -> tuple[int, str]:
            if execution.is_receiving_files and execution.user_lookup is not None:
                await asyncio.wait([execution.user_lookup])  # Its files can only be deleted after that.
            return await asyncio.to_thread(self._files.pack, execution.id, execution.accepted.files_limit)

        execution.output.spill()
        if execution.exited is not None:
            self._record(execution.exited)
        execution.packing = self._loop.create_task(pack())
        execution.packing.add_done_callback(lambda task: task.cancelled() or finish())  # `close` cancels it

    def _reserve_for_output(self, size: int) -> bool:
        """Make room in the journal for an output of `size` bytes, and return whether that was possible."""
        if self._journaled_output_bytes + size > _MAX_JOURNALED_OUTPUT_BYTES:
            return False
        try:
            self._journal.reserve(self._reserved_bytes + size)
        except OSError:
            return False
        self._journaled_output_bytes += size
        return True

    def _close_directory(self, execution: LocalExecution) -> tuple[str, str]:
        """Return the job's return data and any problem with it. Remove the execution's directory if it is empty."""
        data_and_problem = read_return_data(self._directories.execution_path(execution.key))
        if is_trial(execution.key.job):  # No later run has its name, so none would prune it.
            self._loop.run_in_executor(None, self._directories.remove_with_job, execution.key)
        elif self._directories.remove_if_empty(execution.key):
            job = execution.key.job
            in_use = {self._directories.execution_path(key).name for key in self._with_directory if key.job == job}
            self._loop.run_in_executor(None, self._directories.prune, job, in_use)
        return data_and_problem

    def _accept(self, name: str, dispatch: Dispatch) -> LocalExecution:
        """Parse a dispatch into an execution. An invalid configuration fails the execution later, at its start."""
        encrypted_secrets = b""
        hosted = False
        strict_text = find_explained_text(dispatch)
        try:
            dispatch, config = fill_in_values(dispatch, _parse_options(dispatch))
            if isinstance(config, HostedConfig):
                hosted = True
                dispatch, config = build_executor_command(dispatch, config)
            if dispatch.job_user and isinstance(config, ShellConfig) and not config.user:
                config = replace(config, user=dispatch.job_user)
        except ExecutorConfigError as error:
            config = error
        except Exception as error:  # otherwise the leader would send this dispatch to one runner after another
            log.exception("can't read a dispatch from the leader", extra={"job": dispatch.job})
            reason = describe_exception(error, SecretMask(dispatch.secrets.values()).mask_text)
            config = ExecutorConfigError([("executor_config", f"can't be read: {reason}")])
        secrets = (*dispatch.secrets.values(),)
        is_shell = isinstance(config, ShellConfig)
        if secrets and is_shell:
            encrypted_secrets, key = encrypt_secrets(secrets)
            dispatch = replace(dispatch, overrides={**dispatch.overrides, KEY_VARIABLE: key})
            secrets += (key,)
        limits = config.limits if is_shell else NO_PROCESS_LIMITS
        accepted = journal.Accepted(
            id=name,
            key=dispatch.key,
            at=time.time_ns(),
            process=is_shell,
            timeout=config.timeout if is_shell else 0,
            grace=config.grace if is_shell else 0,
            memory=config.memory if is_shell else 0,
            directory=is_shell and config.run_dir,
            ends_with_agent=is_shell and config.kill_on_shutdown,
            output_file=is_shell and config.output_file,
            secrets=encrypted_secrets,
            hosted=hosted,
            cpus=limits.cpu_limit,
            processes=limits.max_processes,
            nice=limits.nice or 0,
            keeps_output=dispatch.keeps_output,
            files_limit=config.files_limit if is_shell else 0,
        )
        execution = LocalExecution(accepted, self._spool.create_output(name, processed=dispatch.processed))
        execution.strict_text = strict_text
        # Without a mask, the output is on the disk for a moment before the runner finds the command in it.
        if secrets or (is_shell and ADD_MASK_COMMAND in "".join(dispatch.config.values())):
            execution.output.mask = SecretMask(secrets)
        if is_shell:
            execution.output.on_mask_added = partial(self._note_added_mask, name)
        execution.pending_start = (dispatch, config)
        return execution

    def _start(self, execution: LocalExecution) -> None:
        unstarted = execution.pending_start
        execution.pending_start = None
        if unstarted is None or execution.is_over:
            return  # killed before it started
        dispatch, config = unstarted
        if isinstance(config, ExecutorConfigError):
            self.on_finished(execution, ExecutionState.FAILED, error=str(config))
        elif not isinstance(config, ShellConfig):
            self._start_http_request(execution, config, dispatch)
        elif execution.user_lookup is None and (needs_preparing(config) or dispatch.parent_files):
            execution.pending_start = unstarted
            self._prepare(execution, config, dispatch)
        else:
            self.supervisor.start(execution, config, dispatch)

    def _prepare(self, execution: LocalExecution, config: ShellConfig, dispatch: Dispatch) -> None:
        """Prepare the start in the background, so that other jobs can start. Then queue the execution again."""

        async def prepare() -> JobUser:
            login, filled, completed, passwords = await self._launcher.prepare(config, dispatch)
            if execution.finished is None:
                filled = self._mask_passwords(execution, filled, passwords) if passwords else filled
                execution.pending_start = (filled, completed)
            if dispatch.parent_files and not execution.is_over:
                execution.is_receiving_files = True
                await self._launcher.receive_parent_files(config, dispatch, login)
            return login

        def done(task: asyncio.Task[JobUser]) -> None:
            if not task.cancelled():  # `close` cancels it
                task.exception()  # the start reports it, unless the execution was killed
                self._queue.add([execution])

        execution.user_lookup = self._loop.create_task(prepare())
        execution.user_lookup.add_done_callback(done)

    def _mask_passwords(self, execution: LocalExecution, dispatch: Dispatch, passwords: Sequence[str]) -> Dispatch:
        """Treat the passwords from files like the dispatch's secrets, also in the journal. Return the dispatch
        with the new key. Raises NotStartedError."""
        secrets = (*dispatch.secrets.values(), *passwords)
        encrypted_secrets, key = encrypt_secrets(secrets)
        accepted = replace(execution.accepted, secrets=encrypted_secrets)
        try:
            self._journal.append([accepted], room=self._reserved_bytes)
        except OSError as error:
            raise NotStartedError(f"the spool {self._spool.path} {UNWRITABLE_REASON}: {error.strerror}") from error
        execution.accepted = accepted
        execution.output.mask = SecretMask((*secrets, key))
        return replace(dispatch, overrides={**dispatch.overrides, KEY_VARIABLE: key})

    def _note_added_mask(self, name: str) -> None:
        """Record that a later runner can't mask the output: no key opens these secrets, so it leaves the rest out."""
        if (execution := self._executions.get(name)) is not None and execution.finished is None:
            execution.accepted = replace(execution.accepted, secrets=execution.accepted.secrets + bytes(16))
            self._record(execution.accepted)

    def _start_http_request(self, execution: LocalExecution, config: HttpConfig, dispatch: Dispatch) -> None:
        def write(data: bytes) -> None:
            execution.output.append(data)
            execution.output.release_file()  # The limit on calls in flight allows for one descriptor each.
            self.on_output(execution)

        def done(task: asyncio.Task[HttpOutcome]) -> None:
            if execution.stopping is not None:
                self.on_finished(execution, execution.stopping.state, error=execution.stopping.error)
            elif not task.cancelled():  # `close` cancels it; the next runner reports the execution as lost
                failure = task.exception()
                if failure is not None:
                    log.error("the http executor failed", exc_info=failure, extra={"job": execution.key.job})
                    self.on_finished(execution, ExecutionState.FAILED, error=f"the http executor failed: {failure!r}")
                else:
                    state, error, note, connect_error = task.result()
                    if (mask := execution.output.mask) is not None:  # a server may have sent the request back
                        error = mask.mask_text(error)
                        note = mask.mask_text(note)
                    if note:
                        execution.output.add_note(note)
                    self.on_finished(execution, state, error=error, quiet=True, connect_error=connect_error)

        execution.output.hold()
        self.on_started(execution, Spawned(execution.id, time.time_ns()))
        call = self._http.run(dispatch, config, write, execution.output.piece_bytes)
        execution.http_task = self._loop.create_task(call)
        execution.http_task.add_done_callback(done)

    def _report_new_output(self) -> None:
        now = self._loop.time()
        for execution, due_at in [*islice(self._with_held_output.items(), _MAX_SPILLS_PER_INTERVAL)]:
            if due_at <= now:
                execution.output.spill()
                execution.output.release_file()  # More calls may wait for their host than the runner has descriptors.
                self.on_output(execution)
        for execution in self._with_new_output:
            self._emit(OutputGrew(execution.key, execution.output.size))
        self._with_new_output.clear()
        self._output_timer = None
        if self._with_held_output:
            self._output_timer = self._loop.call_later(_OUTPUT_EVENT_INTERVAL_SECONDS, self._report_new_output)

    def _record(self, record: JournalRecord) -> None:
        """Queue a record for the journal. All records of one iteration of the event loop are written together."""
        if not self._pending_records:
            self._loop.call_soon(self.flush_journal)
        self._pending_records.append(record)

    def _snapshot_records(self) -> Iterator[JournalRecord]:
        """Yield the records that a compacted journal must hold."""
        yield journal.Opened(self._boot_id, time.time_ns())
        yield from self._acknowledged.records()
        for execution in self._executions.values():
            yield from execution.records()

    def _recover(self, records: Iterable[JournalRecord], death_cause: str) -> None:
        """Restore the executions in the journals of dead runners, and adopt the processes that still run."""
        pending = find_unacknowledged(records, self._acknowledged)
        self._record(journal.Opened(self._boot_id, time.time_ns()))
        # Delete output that was acknowledged but not yet deleted when the runner crashed.
        for name in set(self._spool.list_outputs()) - pending.keys() - self._in_earlier_runners:
            self._spool.resume_output(name).remove()
        for name, replayed in pending.items():
            self._executions[name] = LocalExecution.resume(replayed, self._spool.resume_output(name))
        self._with_directory.update(each.key for each in self.unacknowledged if each.accepted.directory)
        unfinished = {name for name, execution in self._executions.items() if execution.finished is None}
        in_use = unfinished | self._in_earlier_runners
        self._files.remove_all_except(in_use)
        self._files.remove_archives_except(self._executions.keys() | in_use)
        self.supervisor.remove_cgroups_except(in_use)
        for execution in self._executions.values():
            if execution.accepted.output_file and execution.finished is None:
                execution.output.copy_to(self._directories.execution_path(execution.key))
            if execution.finished is not None:
                ended = execution.finished.ended
                self._journaled_output_bytes += len(ended.tail)
                inline = len(execution.output.inline_data) == ended.size <= MAX_INLINE_BYTES
                execution.ended = replace(ended, tail=execution.output.inline_data) if inline else ended
                if execution.accepted.directory and not (execution.accepted.secrets or ended.data):
                    data, _ = read_return_data(self._directories.execution_path(execution.key))
                    execution.ended = replace(execution.ended, data=data)
                execution.output.close()
            elif execution.accepted.process:
                execution.output.on_mask_added = partial(self._note_added_mask, execution.id)
                self.supervisor.adopt(execution, same_boot=pending[execution.id].boot_id == self._boot_id)
            else:
                # The journal doesn't say whether the call was still waiting for its host.
                error = f"{describe_runner_death(death_cause)} before or during the request"
                self.on_finished(execution, ExecutionState.LOST, error=error)
        self.supervisor.poll()
        self.flush_journal()


def _parse_options(dispatch: Dispatch) -> ShellConfig | HttpConfig | HostedConfig:
    """Parse a job's options, or reuse the result of an earlier run. Raises ExecutorConfigError."""
    encoded = msgspec.msgpack.encode(dispatch.config)
    if len(encoded) > _MAX_CACHED_OPTIONS_BYTES:
        return parse_executor_config(dispatch.executor, dispatch.config)
    return _parse_encoded_options(dispatch.executor, encoded)


@lru_cache(_MAX_CACHED_OPTIONS)
def _parse_encoded_options(executor: str, encoded: bytes) -> ShellConfig | HttpConfig | HostedConfig:
    return parse_executor_config(executor, msgspec.msgpack.decode(encoded))


def _find_common_cause(execution: LocalExecution, error: str) -> str:
    """Return a cause of the failure that other jobs may share, such as an unreachable host, or "". It is taken from
    `error` if there is one, and otherwise from the end of the output. A cause that contains a secret is dropped."""
    output = execution.output
    text = format_note(error) if error else output.tail
    cause = find_common_cause(text, execution.key.node, remote=execution.accepted.hosted)
    return cause if output.mask is None or output.mask.mask_text(cause) == cause else ""
