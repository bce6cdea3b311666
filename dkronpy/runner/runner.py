"""The server of the runner, the process that runs a node's jobs. It answers the node's agent on a Unix socket, sends it
the events of executions, and decides when the runner exits."""

import asyncio
import logging
import os
import signal
import socket
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

import msgspec

from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStatus
from dkronpy.runner import protocol
from dkronpy.runner.crash_report import describe_exception, record_cause
from dkronpy.runner.executions import ExecutionManager
from dkronpy.runner.protocol import ExecutionEvent, FromAgent, MessageSocket, RunnerHello, RunnerReply, RunnerStart
from dkronpy.runner.spool import Spool
from dkronpy.runner.takeover import RunnerTakeover

log = logging.getLogger(__name__)

_FIRST_AGENT_TIMEOUT_SECONDS: Final = 10.0
_SPOOL_CHECK_INTERVAL_SECONDS: Final = 60.0
_MAX_RESULT_DELAY_SECONDS: Final = 0.01  # On a busy node, events wait briefly, so that many are sent in one message.
_MAX_EVENT_DELAY_SECONDS: Final = 0.05
_MAX_UNREAD_BYTES: Final = 32 << 20  # An agent that falls further behind has to reconnect.
_MAX_WELCOME_OUTPUT_BYTES: Final = 16 << 20  # The agent reads further output from the runner's files.


class Runner:
    """Serves until no agent is connected and every execution is acknowledged, which means that its result is stored.

    After `RunnerShutdown`, SIGTERM or SIGINT, it starts nothing new, and exits once all are acknowledged."""

    def __init__(self, spool: Spool, takeover: RunnerTakeover, environment: Mapping[str, str]) -> None:
        """The jobs' processes inherit `environment`. Raises: OSError."""
        self._spool = spool
        self._loop = asyncio.get_running_loop()
        self._agents: set[MessageSocket] = set()
        self._events: list[ExecutionEvent] = []
        self._flush_timer: asyncio.TimerHandle | None = None
        self._results_wait_until = 0.0
        self._result_count = 0
        """How many of the `_events` are an `ExecutionEnded`."""
        self._start_tasks: set[asyncio.Task[None]] = set()
        self._slot = takeover.slot
        self._listener: asyncio.Server | None = None
        self._shutting_down = False
        self.failed = False
        """Whether the runner ends because of an unexpected exception."""
        self._done = asyncio.Event()
        self._idle_timer = self._loop.call_later(_FIRST_AGENT_TIMEOUT_SECONDS, self._exit_if_idle)
        self._loop.set_exception_handler(self._on_failure)
        self._executions = ExecutionManager(spool, takeover, self._emit, environment)

    async def listen(self) -> None:
        """Start to accept connections. Raises: OSError."""
        self._slot.socket.unlink(missing_ok=True)
        listener = socket.socket(socket.AF_UNIX)
        with self._slot.socket_address() as address:
            listener.bind(address)
        # `create_unix_server` would unlink its address on close. That address goes through /proc/self/fd, and would
        # name another file by then.
        accept = partial(MessageSocket, FromAgent, self._on_message, self._on_closed)
        self._listener = await self._loop.create_server(accept, sock=listener)
        for signum in (signal.SIGTERM, signal.SIGINT):
            self._loop.add_signal_handler(signum, self._begin_shutdown)
        self._loop.add_signal_handler(signal.SIGHUP, lambda: None)
        log.info("runner %d serves spool %s", os.getpid(), self._spool.id)

    async def serve(self) -> None:
        """Serve until the runner may end."""
        await self._done.wait()
        if not self.failed:  # a socket that is left behind shows the agent that the runner has died
            self._slot.socket.unlink(missing_ok=True)
        if self._listener is not None:
            self._listener.close()
        self._flush()
        await self._executions.close()
        for agent in self._agents:
            agent.close()
        self._slot.unlock()
        if not self._executions.unacknowledged:  # otherwise the next runner takes over the processes and their output
            for signum in (signal.SIGTERM, signal.SIGINT):
                self._loop.remove_signal_handler(signum)
            await self._executions.supervisor.discard_leftover_output()
        log.info("runner %d ends", os.getpid())

    def _on_message(self, agent: MessageSocket, message: object) -> None:
        match message:
            case RunnerHello():
                self._welcome(agent, message)
            case _ if agent not in self._agents:
                log.warning("disconnected an agent: its first message was not a hello")
                agent.abort()
            case RunnerStart():
                task = self._loop.create_task(self._start(agent, message))
                self._start_tasks.add(task)
                task.add_done_callback(self._on_start_done)
            case protocol.RunnerKill():
                # The start may have arrived in the same read. Its task must accept the execution first.
                self._loop.call_soon(self._kill, agent, message)
            case protocol.RunnerAck():
                self._executions.ack(message.keys)
                agent.send(RunnerReply(message.call))
                self._exit_if_idle()
            case protocol.RunnerShutdown():
                self._begin_shutdown()
                agent.send(RunnerReply(message.call))
            case _:
                raise AssertionError(message)

    def _welcome(self, agent: MessageSocket, hello: RunnerHello) -> None:
        version = protocol.negotiate_version(hello.versions)
        if version is None:
            agent.send(protocol.Incompatible(f"this runner supports none of the protocol versions {hello.versions}"))
            agent.close()
            return
        # The welcome already reflects the pending events, so the new agent must not get them again.
        self._flush()
        agent.send(protocol.RunnerWelcome(version, self._spool.id, os.getpid(), self._list_statuses()))
        self._agents.add(agent)
        self._idle_timer.cancel()

    def _list_statuses(self) -> list[ExecutionStatus]:
        """Describe the unacknowledged executions, with at most `_MAX_WELCOME_OUTPUT_BYTES` from files in total."""
        remaining_bytes = _MAX_WELCOME_OUTPUT_BYTES
        statuses: list[ExecutionStatus] = []
        for each in self._executions.unacknowledged:
            ended = each.ended
            if ended is not None and not each.output.is_held:
                remaining_bytes -= len(ended.tail)
                if remaining_bytes < 0:
                    ended = msgspec.structs.replace(ended, tail_start=ended.size, tail=b"")
            status = ExecutionStatus(each.key, each.started_at, each.output.size, ended, each.accepted.ends_with_agent)
            statuses.append(status)
        return statuses

    async def _start(self, agent: MessageSocket, message: RunnerStart) -> None:
        if self._shutting_down:
            rejected = [(dispatch.key, protocol.SHUTTING_DOWN_REASON) for dispatch in message.orders]
        else:
            rejected = await self._executions.start(message.orders)
        agent.send(RunnerReply(message.call, rejected))

    def _kill(self, agent: MessageSocket, message: protocol.RunnerKill) -> None:
        agent.send(RunnerReply(message.call, done=self._executions.kill(message.key, force=message.force)))

    def _on_start_done(self, task: asyncio.Task[None]) -> None:
        self._start_tasks.discard(task)
        if not task.cancelled():
            task.result()  # raises the task's exception, which `_on_failure` then handles
        self._exit_if_idle()

    def _on_failure(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """End the runner. An unexpected exception may have left an execution in an inconsistent state, and the next
        runner restores it from the journal."""
        loop.default_exception_handler(context)
        # asyncio sets "handle" if a callback has raised, but not for problems such as a broken connection.
        if "handle" in context and not self.failed:
            self.failed = True
            self._done.set()
            record_cause(self._spool.path, describe_exception(context["exception"], self._executions.mask_secrets))

    def _on_closed(self, agent: MessageSocket) -> None:
        if agent in self._agents:
            self._agents.remove(agent)
            self._exit_if_idle()

    def _emit(self, event: ExecutionEvent) -> None:
        """Queue an event for the next batch. A result is sent at once, unless several have just been sent."""
        self._events.append(event)
        if isinstance(event, ExecutionEnded):
            self._result_count += 1
            if self._result_count == 1:
                if self._flush_timer is not None:
                    self._flush_timer.cancel()
                self._flush_timer = self._loop.call_at(self._results_wait_until, self._flush)
        elif self._flush_timer is None:
            self._flush_timer = self._loop.call_later(_MAX_EVENT_DELAY_SECONDS, self._flush)

    def _flush(self) -> None:
        if self._flush_timer is not None:
            self._flush_timer.cancel()
            self._flush_timer = None
        self._results_wait_until = self._loop.time() + _MAX_RESULT_DELAY_SECONDS if self._result_count > 1 else 0.0
        self._result_count = 0
        events = self._events
        self._events = []
        if not events:
            return
        # The journal comes first, so that the next runner knows everything that an agent has seen.
        self._executions.flush_journal()
        for agent in list(self._agents):
            agent.send(protocol.RunnerEvents(events))
            if agent.unsent_bytes > _MAX_UNREAD_BYTES:
                log.warning("disconnected an agent: it left %d bytes unread", agent.unsent_bytes)
                agent.abort()

    def _begin_shutdown(self) -> None:
        self._shutting_down = True
        self._exit_if_idle()

    def _exit_if_idle(self) -> None:
        self._idle_timer.cancel()
        if not self._executions.unacknowledged and not self._start_tasks and (self._shutting_down or not self._agents):
            self._done.set()
        elif not self._agents:
            self._idle_timer = self._loop.call_later(_SPOOL_CHECK_INTERVAL_SECONDS, self._check_spool)

    def _check_spool(self) -> None:
        if self._slot.socket.exists():
            self._exit_if_idle()
        else:
            log.error("the spool was deleted, so no agent can connect any more: jobs continue without a runner")
            self._done.set()
