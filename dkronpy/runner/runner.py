"""The runner: answers agents on the Unix socket, handles signals, and decides when to end."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from dkronpy.core.model.nodes.order import Ended, ExecutionStatus, Grown, Started
from dkronpy.runner.deaths import describe_exception, record_cause
from dkronpy.runner.executions import Executions
from dkronpy.runner.protocol import (
    TOLD_TO_END,
    Ack,
    Events,
    FromAgent,
    Hello,
    Incompatible,
    Kill,
    MessageSocket,
    Reply,
    Start,
    Welcome,
    agree,
)
from dkronpy.runner.spool import Spool
from dkronpy.runner.takeover import Takeover

log = logging.getLogger(__name__)

_FIRST_AGENT_WITHIN: Final = 10.0  # seconds
_CHECK_SPOOL_EVERY: Final = 60.0  # seconds
_ENDED_WITHIN: Final = 0.01  # seconds that a result may wait for others, to be sent together
_OTHERS_WITHIN: Final = 0.05  # seconds that other events may wait
_UNREAD: Final = 32 << 20  # bytes an agent may leave unread; after that it has to reconnect
_WELCOMED: Final = 16 << 20  # bytes of output in a `Welcome`; agents read the rest from the spool


class Runner:
    """Serves until no agent is connected and every execution is acknowledged.

    After a TERM or INT it takes no more orders, and ends once every execution is acknowledged."""

    def __init__(self, spool: Spool, takeover: Takeover, environment: Mapping[str, str]) -> None:
        """The jobs' processes inherit `environment`. Raises: OSError."""
        self._spool = spool
        self._loop = asyncio.get_running_loop()
        self._agents: set[MessageSocket] = set()
        self._events: list[Started | Grown | Ended] = []
        self._flushing: asyncio.TimerHandle | None = None
        self._flushed = 0.0
        self._starting: set[asyncio.Task[None]] = set()
        self._slot = takeover.slot
        self._listener: asyncio.Server | None = None
        self._ending = False
        self.failed = False
        """Whether the runner ends because of an unexpected exception."""
        self._done = asyncio.Event()
        self._timer = self._loop.call_later(_FIRST_AGENT_WITHIN, self._consider_end)
        self._loop.set_exception_handler(self._on_failure)
        self._executions = Executions(spool, takeover, self._emit, environment)

    async def listen(self) -> None:
        """Start to accept connections. Raises: OSError."""
        self._slot.socket.unlink(missing_ok=True)
        listener = socket.socket(socket.AF_UNIX)
        with self._slot.socket_address() as address:
            listener.bind(address)
        # From Python 3.13 on, `create_unix_server` deletes its address at the end, which by then means another file.
        self._listener = await self._loop.create_server(
            lambda: MessageSocket(FromAgent, self._on_message, self._on_closed), sock=listener
        )
        for signum in (signal.SIGTERM, signal.SIGINT):
            self._loop.add_signal_handler(signum, self._asked_to_end)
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
        self._slot.leave()
        if self._executions.idle:  # otherwise the next runner takes over the processes and their output
            for signum in (signal.SIGTERM, signal.SIGINT):
                self._loop.remove_signal_handler(signum)
            await self._executions.discard()
        log.info("runner %d ends", os.getpid())

    def _on_message(self, agent: MessageSocket, message: object) -> None:
        match message:
            case Hello():
                self._welcome(agent, message)
            case _ if agent not in self._agents:
                log.warning("disconnected an agent: its first message was not a hello")
                agent.abort()
            case Start():
                task = self._loop.create_task(self._start(agent, message))
                self._starting.add(task)
                task.add_done_callback(self._started)
            case Kill():
                agent.send(Reply(message.call, done=self._executions.kill(message.key, force=message.force)))
            case Ack():
                self._executions.ack(message.keys)
                agent.send(Reply(message.call))
                self._consider_end()
            case _:
                raise AssertionError(message)

    def _welcome(self, agent: MessageSocket, hello: Hello) -> None:
        version = agree(hello.versions)
        if version is None:
            agent.send(Incompatible(f"this runner supports none of the protocol versions {hello.versions}"))
            agent.close()
            return
        self._flush()
        agent.send(Welcome(version, self._spool.id, os.getpid(), _shortened(self._executions.status())))
        self._agents.add(agent)
        self._timer.cancel()

    async def _start(self, agent: MessageSocket, message: Start) -> None:
        if self._ending:
            rejected = [(order.key, TOLD_TO_END) for order in message.orders]
        else:
            rejected = await self._executions.start(message.orders)
        agent.send(Reply(message.call, rejected))

    def _started(self, task: asyncio.Task[None]) -> None:
        self._starting.discard(task)
        if not task.cancelled():
            task.result()
        self._consider_end()

    def _on_failure(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """End the runner. An unexpected exception may have left an execution in an inconsistent state, and the next
        runner restores it from the journal."""
        loop.default_exception_handler(context)
        if "handle" in context and not self.failed:
            self.failed = True
            self._done.set()
            record_cause(self._spool.path, describe_exception(context["exception"], self._executions.without_secrets))

    def _on_closed(self, agent: MessageSocket) -> None:
        if agent in self._agents:
            self._agents.remove(agent)
            self._consider_end()

    def _emit(self, event: Started | Grown | Ended) -> None:
        """Send an event soon, together with others. A result only waits if there was another one just before."""
        self._events.append(event)
        now = self._loop.time()
        due = max(now, self._flushed + _ENDED_WITHIN) if isinstance(event, Ended) else now + _OTHERS_WITHIN
        if self._flushing is None or due < self._flushing.when():
            if self._flushing is not None:
                self._flushing.cancel()
            self._flushing = self._loop.call_at(due, self._flush)

    def _flush(self) -> None:
        if self._flushing is not None:
            self._flushing.cancel()
            self._flushing = None
        self._flushed = self._loop.time()
        events = self._events
        self._events = []
        if not events:
            return
        self._executions.save()
        for agent in list(self._agents):
            agent.send(Events(events))
            if agent.unsent > _UNREAD:
                log.warning("disconnected an agent: it left %d bytes unread", agent.unsent)
                agent.abort()

    def _asked_to_end(self) -> None:
        self._ending = True
        self._consider_end()

    def _consider_end(self) -> None:
        self._timer.cancel()
        if self._executions.idle and not self._starting and (self._ending or not self._agents):
            self._done.set()
        elif not self._agents:
            self._timer = self._loop.call_later(_CHECK_SPOOL_EVERY, self._check_spool)

    def _check_spool(self) -> None:
        if self._slot.socket.exists():
            self._consider_end()
        else:
            log.error("the spool was deleted, so no agent can connect any more: jobs continue without a runner")
            self._done.set()


def _shortened(statuses: list[ExecutionStatus]) -> list[ExecutionStatus]:
    """Limit the output in these to `_WELCOMED` bytes in total."""
    left = _WELCOMED
    shortened: list[ExecutionStatus] = []
    for status in statuses:
        ended = status.ended
        if ended is not None:
            left -= len(ended.tail)
            if left < 0:
                ended = msgspec.structs.replace(ended, tail_start=ended.size, tail=b"")
        shortened.append(msgspec.structs.replace(status, ended=ended))
    return shortened
