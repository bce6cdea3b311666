"""The executions of a runner: accepted, started, ended, acknowledged. The journal holds each step before it takes
effect."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.nodes.order import Ended, ExecutionStatus, Grown, Key, Order, Started
from dkronpy.core.model.runs.common_cause import common_cause
from dkronpy.core.model.runs.execution import RECALLED, State
from dkronpy.core.options.executors import HostedConfig, parse
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import ConfigError
from dkronpy.core.options.shell import ShellConfig
from dkronpy.runner.deaths import describe_exception, recorded_cause, runner_died
from dkronpy.runner.directories import Directories, read_return_data
from dkronpy.runner.http import HttpClient, Outcome
from dkronpy.runner.journal import (
    LONGEST_ERROR,
    ROOM_FOR_END,
    Accepted,
    Acked,
    Exited,
    Finished,
    Memory,
    Opened,
    Record,
    Spawned,
    Stopping,
)
from dkronpy.runner.local_execution import LocalExecution, StartQueue
from dkronpy.runner.protocol import KNOWN, UNWRITABLE
from dkronpy.runner.secret_values import KEY, Mask, lock, with_secrets
from dkronpy.runner.shell import as_command
from dkronpy.runner.spool import INLINE, Spool, note_line, spool_name
from dkronpy.runner.supervisor import Supervisor
from dkronpy.runner.system.process import boot_id
from dkronpy.runner.system.users import Login, log_in, needs_login
from dkronpy.runner.takeover import Takeover, unacknowledged

log = logging.getLogger(__name__)

_REMEMBERED: Final = 3600 * 10**9  # ns for which an acknowledged execution can't start again
_GROWN_EVERY: Final = 0.25  # seconds


class Executions:
    """All unacknowledged executions, and the memory of acknowledged ones."""

    def __init__(
        self,
        spool: Spool,
        takeover: Takeover,
        emit: Callable[[Started | Grown | Ended], None],
        environment: Mapping[str, str],
    ) -> None:
        """Take over the executions of earlier runners. `emit` receives all events. The jobs' processes inherit
        `environment`.

        Raises: OSError.
        """
        self._spool = spool
        self._emit = emit
        self._loop = asyncio.get_running_loop()
        self._journal = takeover.journal
        self._records: list[Record] = []
        """Records that are not in the journal yet."""
        self._memory = Memory(_REMEMBERED)
        self._executions: dict[str, LocalExecution] = {}
        self._elsewhere: dict[str, Key] = {}
        """The executions that earlier runners had when this one started, and may still have."""
        self._grown: set[LocalExecution] = set()
        self._boot = boot_id()
        self._directories = Directories(spool.path.parent)
        death = recorded_cause(spool.path, delete=True)
        self._supervisor = Supervisor(self, environment, spool.id, self._directories, death)
        self._queue = StartQueue(self._start, self._supervisor.reap, self._supervisor.attend)
        self._http = HttpClient()
        for records in takeover.earlier.values():
            theirs = unacknowledged(records, self._memory)
            self._elsewhere |= {name: execution.accepted.key for name, execution in theirs.items()}
        self._recover(takeover.records, death)

    @property
    def idle(self) -> bool:
        """Whether every execution is acknowledged."""
        return not self._executions

    def status(self) -> list[ExecutionStatus]:
        """Return the status of every unacknowledged execution."""
        return [
            ExecutionStatus(
                execution.key,
                execution.spawned.at if execution.spawned else None,
                execution.output.size,
                execution.ended,
                execution.accepted.ends_with_agent,
            )
            for execution in self._executions.values()
        ]

    def without_secrets(self, text: str) -> str:
        """Return the text with the secrets of all executions masked."""
        for execution in self._executions.values():
            if (mask := execution.output.mask) is not None:
                text = mask.text(text) or text  # a mask that doesn't know its secrets leaves nothing
        return text

    async def start(self, orders: Sequence[Order]) -> list[tuple[Key, str]]:
        """Accept orders durably, and start them soon after. Returns the rejected ones, with the reason.

        A leader whose store has gone back to older data may order an execution that has ended. It gets the result
        again, or as much as is left of it."""
        rejected: list[tuple[Key, str]] = []
        fresh: dict[str, LocalExecution] = {}
        for order in orders:
            name = spool_name(order.key)
            if name in self._executions or name in fresh:
                rejected.append((order.key, KNOWN))
                if name in self._executions and (ended := self._executions[name].ended) is not None:
                    self._emit(ended)
            elif name in self._elsewhere:
                rejected.append((order.key, "an earlier runner has started it already"))
            elif (state := self._memory.state(name)) is not None:
                rejected.append((order.key, KNOWN))
                self._emit(Ended(order.key, state, None, time.time_ns(), error=RECALLED))
            else:
                fresh[name] = self._accept(name, order)
        room = ROOM_FOR_END * (len(self._executions) + len(fresh))
        try:
            self._journal.append([execution.accepted for execution in fresh.values()], room=room)
            self._executions |= fresh  # a second order for the same execution is rejected from here on
            await self._journal.durable()
        except OSError as error:
            log.error("rejected %d orders: %s", len(fresh), error)
            for name in fresh:
                self._executions.pop(name, None)
            reason = f"the spool {self._spool.path} {UNWRITABLE}: {error.strerror or error}"
            return rejected + [(execution.key, reason) for execution in fresh.values()]
        self._queue.add(fresh.values())
        return rejected

    def kill(self, key: Key, *, force: bool = False) -> bool:
        """End an execution, with `force` without its grace. Returns whether it was running or about to start."""
        self._supervisor.attend()  # it may have ended by itself
        execution = self._executions.get(spool_name(key))
        if execution is None or execution.finished is not None:
            return False
        reason = "killed on request"
        if execution.spawned is None:
            self.finished(execution, State.KILLED, error=reason)
        elif execution.task is not None:
            self.stopping(execution, Stopping(execution.id, State.KILLED, reason, time.monotonic_ns()))
            execution.task.cancel()
        else:
            self._supervisor.stop(execution, State.KILLED, reason, 0 if force else execution.accepted.grace)
        return True

    def ack(self, keys: Sequence[Key]) -> None:
        """Delete the output and results of these executions if they have ended. They stay known, so they can't start
        again."""
        self._supervisor.attend()  # a new journal has only what is known of the others
        done = [
            execution
            for execution in map(self._executions.get, map(spool_name, keys))
            if execution is not None and execution.finished is not None
        ]
        now = time.time_ns()
        self._memory.add({each.id: each.finished.ended.state for each in done if each.finished is not None}, now)
        self._record(Acked(now, [execution.id for execution in done]))
        self.save()
        for execution in done:
            del self._executions[execution.id]
            execution.output.remove()
        if self._journal.bulky:
            self._journal.compact(self._summary(), ROOM_FOR_END * len(self._executions))

    def save(self) -> None:
        """Write all records to the journal before they take effect. It has reserved room for them, so this fails only
        with the disk itself. Then the next runner doesn't learn of them."""
        if not self._records:
            return
        try:
            self._journal.append(self._records)
        except OSError as error:
            log.error("can't write %d records to the journal: %s", len(self._records), error)
        self._records.clear()

    async def close(self) -> None:
        """Leave the processes and the journal to the next runner."""
        tasks = [task for each in self._executions.values() for task in (each.login, each.task) if task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self._http.close()
        self.save()
        self._journal.close()

    async def discard(self) -> None:
        """Read and discard the output of processes that were left behind, until all of them have closed it."""
        await self._supervisor.discard()

    def started(self, execution: LocalExecution, spawned: Spawned) -> None:
        execution.spawned = spawned
        self._record(spawned)
        self._emit(Started(execution.key, spawned.at, spawned.main.pid if spawned.main else 0))

    def stopping(self, execution: LocalExecution, stopping: Stopping) -> None:
        execution.stopping = msgspec.structs.replace(stopping, error=stopping.error[:LONGEST_ERROR])
        self._record(execution.stopping)
        self.save()

    def output_grown(self, execution: LocalExecution) -> None:
        if not self._grown:
            self._loop.call_later(_GROWN_EVERY, self._report_growth)
        self._grown.add(execution)

    def exited(self, execution: LocalExecution, exited: Exited) -> None:
        self._record(exited)

    def finished(
        self,
        execution: LocalExecution,
        state: State,
        exit_code: int | None = None,
        error: str = "",
        *,
        quiet: bool = False,
        said: str = "",
        unable: bool = False,
    ) -> None:
        """Report the result. `error` is also appended to the output. With `quiet`, only if there is no other output.
        `said` names the cause more exactly than `error`. With `unable`, a fault of this node has kept it from
        starting."""
        output = execution.output
        if error and not (quiet and output.size):
            output.note(error)
        output.close()
        self._grown.discard(execution)
        inline = len(output.head) == output.size
        data, problem = self._leave_directory(execution) if execution.accepted.directory else ("", "")
        if output.mask is not None:
            data, problem = output.mask.json(data), output.mask.text(problem)
        execution.ended = Ended(
            key=execution.key,
            state=state,
            started=execution.spawned.at if execution.spawned else None,
            finished=execution.exited.at if execution.exited else time.time_ns(),
            exit_code=exit_code,
            error="; ".join(filter(None, (error, output.cut, problem)))[:LONGEST_ERROR],
            size=output.size,
            sha256=output.sha256(),
            tail_start=0 if inline else output.size,
            tail=output.head,
            data=data,
            usage=execution.usage,
            cause=_cause(execution, said or error) if said or state is State.FAILED else "",
            marks=output.marks(),
            unable=unable,
        )
        kept = data if output.mask is not None else ""
        execution.finished = Finished(execution.id, msgspec.structs.replace(execution.ended, tail=b"", data=kept))
        self._record(execution.finished)
        self._emit(execution.ended)

    def _leave_directory(self, execution: LocalExecution) -> tuple[str, str]:
        """Return the job's return data and any problem with it. Remove the execution's directory if it is empty."""
        returned = read_return_data(self._directories.of_execution(execution.key))
        if self._directories.leave(execution.key):
            job = execution.key[0]
            keys = [*self._elsewhere.values(), *(other.key for other in self._executions.values())]
            needed = {self._directories.of_execution(key).name for key in keys if key[0] == job}
            self._loop.run_in_executor(None, self._directories.prune, job, needed)
        return returned

    def _accept(self, name: str, order: Order) -> LocalExecution:
        locked, hosted = b"", False
        try:
            order, config = with_secrets(order, parse(order.executor, order.config))
            if isinstance(config, HostedConfig):
                hosted, (order, config) = True, as_command(order, config)
        except ConfigError as error:
            config = error
        except Exception as error:  # otherwise the leader would send this order to one runner after another
            log.exception("can't read an order", extra={"job": order.job})
            reason = describe_exception(error, Mask(order.secrets.values()).text)
            config = ConfigError([("executor_config", f"can't be read: {reason}")])
        secrets = (*order.secrets.values(),)
        shell = isinstance(config, ShellConfig)
        if secrets and shell:
            locked, key = lock(secrets)
            order = msgspec.structs.replace(order, overrides={**order.overrides, KEY: key})
            secrets += (key,)
        accepted = Accepted(
            id=name,
            key=order.key,
            at=time.time_ns(),
            process=shell,
            timeout=config.timeout if shell else 0,
            grace=config.grace if shell else 0,
            memory=config.memory if shell else 0,
            directory=shell and config.run_dir,
            ends_with_agent=shell and config.kill_on_shutdown,
            output_file=shell and config.output_file,
            secrets=locked,
            hosted=hosted,
        )
        execution = LocalExecution(accepted, self._spool.output(name, processed=order.processed))
        if secrets:
            execution.output.mask = Mask(secrets)
        execution.unstarted = (order, config)
        return execution

    def _start(self, execution: LocalExecution) -> None:
        unstarted, execution.unstarted = execution.unstarted, None
        if unstarted is None or execution.finished is not None:
            return  # killed before it started
        order, config = unstarted
        if isinstance(config, ConfigError):
            self.finished(execution, State.FAILED, error=str(config))
        elif not isinstance(config, ShellConfig):
            self._request(execution, config)
        elif needs_login(config) and execution.login is None:
            execution.unstarted = unstarted
            self._log_in(execution, config)
        else:
            self._supervisor.start(execution, config, order)

    def _log_in(self, execution: LocalExecution, config: ShellConfig) -> None:
        """Look up the user while others start, and then queue the execution again."""

        def done(task: asyncio.Task[Login]) -> None:
            if not task.cancelled():  # `close` cancels it
                task.exception()  # the start reports it, unless the execution was killed
                self._queue.add([execution])

        execution.login = self._loop.create_task(log_in(config))
        execution.login.add_done_callback(done)

    def _request(self, execution: LocalExecution, config: HttpConfig) -> None:
        def write(data: bytes) -> None:
            execution.output.append(data)
            self.output_grown(execution)

        def done(task: asyncio.Task[Outcome]) -> None:
            if execution.stopping is not None:
                self.finished(execution, execution.stopping.state, error=execution.stopping.error)
            elif not task.cancelled():  # `close` cancels it; the next runner reports the execution as lost
                failure = task.exception()
                if failure is not None:
                    log.error("the http executor failed", exc_info=failure, extra={"job": execution.key[0]})
                    self.finished(execution, State.FAILED, error=f"the http executor failed: {failure!r}")
                else:
                    state, error, note, unreached = task.result()
                    if (mask := execution.output.mask) is not None:  # a server may have sent the request back
                        error, note = mask.text(error), mask.text(note)
                    if note:
                        execution.output.note(note)
                    self.finished(execution, state, error=error, quiet=True, said=unreached)

        self.started(execution, Spawned(execution.id, time.time_ns()))
        execution.task = self._loop.create_task(self._http.run(config, write))
        execution.task.add_done_callback(done)

    def _report_growth(self) -> None:
        grown, self._grown = self._grown, set()
        for execution in grown:
            self._emit(Grown(execution.key, execution.output.size))

    def _record(self, record: Record) -> None:
        """Append a record to the journal, together with others of this turn of the event loop."""
        if not self._records:
            self._loop.call_soon(self.save)
        self._records.append(record)

    def _summary(self) -> Iterator[Record]:
        yield Opened(self._boot, time.time_ns())
        yield from self._memory.records()
        for execution in self._executions.values():
            yield from execution.records()

    def _recover(self, records: Iterable[Record], death: str) -> None:
        left = unacknowledged(records, self._memory)
        self._record(Opened(self._boot, time.time_ns()))
        # Delete output that was acknowledged but not yet deleted when the runner crashed.
        for name in set(self._spool.outputs()) - left.keys() - self._elsewhere.keys():
            self._spool.resume(name).remove()
        self._executions = {
            name: LocalExecution.resume(replayed, self._spool.resume(name)) for name, replayed in left.items()
        }
        for execution in self._executions.values():
            if execution.accepted.output_file and execution.finished is None:
                execution.output.copy_to(self._directories.of_execution(execution.key))
            if execution.finished is not None:
                ended = execution.finished.ended
                whole = len(execution.output.head) == ended.size <= INLINE
                execution.ended = msgspec.structs.replace(ended, tail=execution.output.head) if whole else ended
                if execution.accepted.directory and not execution.accepted.secrets:
                    data, _ = read_return_data(self._directories.of_execution(execution.key))
                    execution.ended = msgspec.structs.replace(execution.ended, data=data)
                execution.output.close()
            elif execution.accepted.process:
                self._supervisor.adopt(execution, same_boot=left[execution.id].boot == self._boot)
            else:
                self.finished(execution, State.LOST, error=f"{runner_died(death)} during the request")
        self._supervisor.attend()
        self.save()


def _cause(execution: LocalExecution, error: str) -> str:
    """Return what a failure may share with others. With an `error`, such as a signal or the status of a response, the
    output doesn't say why it ended."""
    output = execution.output
    text = note_line(error) if error else output.end
    cause = common_cause(text, execution.key[3], remote=execution.accepted.hosted)
    return cause if output.mask is None or output.mask.text(cause) == cause else ""
