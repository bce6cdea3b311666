"""Reports a node's results and output to the leader, with flow control.

The runner, the process that starts jobs, keeps both on disk. Once the leader has stored all of an execution in the
history, this module acknowledges the execution to the runner, which then deletes its copy."""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress

from dkronpy.cluster.node.execution_report import ExecutionReport, without_tail
from dkronpy.cluster.node.output_queue import OutputQueue
from dkronpy.cluster.node.output_window import OutputWindow
from dkronpy.cluster.node.runner_client import RunnerClient
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStarted, ToLeader
from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.runner.spool import LARGE_SPOOL_BYTES

OUTPUT_PART_BYTES = 256_000
"""An execution's next part is only sent once the previous one is stored, so a slow history slows the node down."""
SKIP_INTERVAL_SECONDS = 1.0
"""A running job that outruns its output limit sends its newest output this often, because the next replaces it."""
MAX_PARTS_IN_FLIGHT = 64
"""One part of every execution at once could overwhelm the channel and the leader."""
MAX_BACKLOG_BYTES_IN_FLIGHT = 64 << 20
"""The backlog consists of the results from before the session. More of them follow as the history stores them."""
BACKLOG_OUTPUT_WINDOWS = 2
"""Results of the backlog include this many times the output that may be in flight. The rest is sent in parts."""
_RESULT_OVERHEAD_BYTES = 1000
ACK_BATCH_DELAY_SECONDS = 0.2
FINAL_ACK_TIMEOUT_SECONDS = 2.0


class ExecutionReporter:
    """Tracks unacknowledged executions. `send` sends to the leader, and `runner` returns the current runner."""

    def __init__(
        self, send: Callable[[ToLeader], None], has_session: Callable[[], bool], runner: Callable[[], RunnerClient]
    ) -> None:
        self.send = send
        self.runner = runner
        self._has_session = has_session
        self.executions: dict[ExecutionKey, ExecutionReport] = {}
        self._parts_in_flight: dict[ExecutionKey, int] = {}
        """The size of each part of an output that was sent, but is not stored yet."""
        self._sent_at: dict[ExecutionKey, float] = {}
        self.window = OutputWindow()
        self._output_queue = OutputQueue()
        self._backlog: deque[ExecutionKey] = deque()
        self._backlog_in_flight: dict[ExecutionKey, int] = {}
        """The size of each result of the backlog that was sent, but is not stored yet."""
        self._backlog_bytes_in_flight = 0
        self._backlog_output_budget = 0
        self._acks: set[ExecutionKey] = set()
        self._wake_acks = asyncio.Event()

    def load(self, statuses: Sequence[messages.ExecutionStatus]) -> None:
        """Take over the executions that a new runner knows. All others were never started, or are acknowledged."""
        self._acks.clear()  # The runner lists these executions again.
        previous = dict(self.executions)
        self.executions.clear()
        for status in statuses:
            execution = self.executions[status.key] = previous.get(status.key, ExecutionReport())
            # The output of a result may be shorter than was announced, if a runner died with bytes in its memory.
            execution.size = max(execution.size, status.size) if status.ended is None else status.ended.size
            execution.started = status.started
            execution.ended = status.ended
            execution.ends_with_agent = status.ends_with_agent

    def resend_results(self) -> None:
        """Forget what was in flight in the previous session, and begin to send all results again."""
        self._parts_in_flight.clear()
        self._sent_at.clear()
        self.window.reset()
        self._output_queue = OutputQueue()
        self._backlog_in_flight.clear()
        self._backlog_bytes_in_flight = 0
        self._backlog_output_budget = BACKLOG_OUTPUT_WINDOWS * self.window.size
        for execution in self.executions.values():
            execution.sent = execution.stored
        self._backlog = deque(key for key, execution in self.executions.items() if execution.ended is not None)
        self._send_backlog()

    def resend_output(self) -> None:
        for key, execution in self.executions.items():
            if execution.can_send:
                self._output_queue.add(key, execution.ended)
        self._send_output()

    def _send_backlog(self) -> None:
        while self._backlog and self._backlog_bytes_in_flight < MAX_BACKLOG_BYTES_IN_FLIGHT:
            key = self._backlog.popleft()
            execution = self.executions.get(key)
            if execution is None or execution.ended is None:
                continue
            result = execution.take_result() if self._backlog_output_budget > 0 else without_tail(execution.ended)
            self._backlog_output_budget -= len(result.tail)
            self._backlog_in_flight[key] = _RESULT_OVERHEAD_BYTES + len(result.tail) + len(result.data)
            self._backlog_bytes_in_flight += self._backlog_in_flight[key]
            self.send(result)

    def report_again(self, key: ExecutionKey) -> None:
        """Answer a dispatch of an execution that already exists here. That happens after the store was restored from
        older data, and the leader has then ignored the earlier reports."""
        execution = self.executions[key]
        if execution.ended is not None:
            self.send(execution.ended)
        elif execution.started is not None:
            self.send(ExecutionStarted(key, execution.started))

    def on_event(self, event: ExecutionStarted | messages.OutputGrew | ExecutionEnded) -> None:
        if (execution := self.executions.get(event.key)) is None:
            execution = self.executions[event.key] = ExecutionReport()
        if isinstance(event, ExecutionStarted):
            execution.started = event.at
            self.send(event)
            return
        if isinstance(event, ExecutionEnded):
            execution.ended = event
            execution.size = event.size
            self.send(without_tail(event) if self.window.is_congested else execution.take_result())
        else:
            execution.size = max(execution.size, event.size)
        if execution.can_send:
            self._output_queue.add(event.key, execution.ended)
            self._send_output()

    def _send_output(self) -> None:
        """Send the next parts of the queued executions, while the leader has room for them."""
        parts = self._parts_in_flight
        while self._output_queue and self._has_session():
            if len(parts) >= MAX_PARTS_IN_FLIGHT or not self.window.has_room(sum(parts.values())):
                return
            key = self._output_queue.pop()
            if (execution := self.executions.get(key)) is not None and execution.can_send:
                self._send_part(key, execution)

    def _send_part(self, key: ExecutionKey, execution: ExecutionReport) -> None:
        ended = execution.ended
        offset = execution.next_offset
        if offset > execution.sent and ended is None:
            if execution.is_resting:
                return
            execution.is_resting = True
            asyncio.get_running_loop().call_later(SKIP_INTERVAL_SECONDS, self._end_rest, key, execution)
        if ended is not None and ended.tail and not ended.tail_start:  # A short output may have no file.
            start, data = execution.sent, ended.tail[execution.sent :]
        else:
            # The head of a long output goes first, because the leader's answer says how much of the rest it needs.
            is_head = offset < MAX_HEAD_BYTES and execution.size > offset + OUTPUT_PART_BYTES
            wanted = MAX_HEAD_BYTES if is_head else OUTPUT_PART_BYTES
            size = self.window.fit_part(min(wanted, execution.size - offset), sum(self._parts_in_flight.values()))
            start, data = self.runner().read(key, offset, size)
        if data:
            execution.sent = start + len(data)
            self._parts_in_flight[key] = len(data)
            self._sent_at[key] = time.monotonic()
            self.send(messages.OutputPart(key, start, data, self._output_queue.ended_count))
        elif ended is not None:
            # The runner couldn't keep the rest, for example on a full disk. The result says so.
            execution.sent = execution.stored = execution.size
            self._acknowledge(key, execution)

    def _end_rest(self, key: ExecutionKey, execution: ExecutionReport) -> None:
        execution.is_resting = False
        if execution.can_send:
            self._output_queue.add(key, execution.ended)
            self._send_output()

    def on_output_stored(self, key: ExecutionKey, offset: int, limit: int = 0) -> None:
        execution = self.executions.get(key)
        if key in self._parts_in_flight:
            self.window.on_part_stored(self._parts_in_flight.pop(key), time.monotonic() - self._sent_at.pop(key))
        if execution is not None:
            execution.limit = limit
            execution.stored = max(execution.stored, offset)
            execution.sent = max(execution.sent, execution.stored)
            if execution.size >= LARGE_SPOOL_BYTES:
                self.runner().release(key, execution.stored)
            if execution.can_send:
                self._output_queue.add(key, execution.ended)
            else:
                self._acknowledge(key, execution)
        self._send_output()

    def on_results_stored(self, keys: Sequence[ExecutionKey]) -> None:
        for key in keys:
            self._backlog_bytes_in_flight -= self._backlog_in_flight.pop(key, 0)
            execution = self.executions.get(key)
            if execution is not None:
                execution.result_stored = True
                self._acknowledge(key, execution)
        self._send_backlog()

    def _acknowledge(self, key: ExecutionKey, execution: ExecutionReport) -> None:
        """Acknowledge an execution to the runner, once the history has its result and all its output."""
        if execution.is_fully_stored:
            del self.executions[key]
            self._acks.add(key)
            self._wake_acks.set()

    async def send_acks(self) -> None:
        """Send acknowledgements to the runner in batches, until cancelled. Raises ConnectionError."""
        while True:
            await self._wake_acks.wait()
            await asyncio.sleep(ACK_BATCH_DELAY_SECONDS)
            self._wake_acks.clear()
            keys = frozenset(self._acks)
            await self.runner().ack(list(keys))
            self._acks -= keys  # if this was cancelled, `flush_acks` sends them again

    async def flush_acks(self) -> None:
        if self._acks:
            with suppress(ConnectionError, TimeoutError):  # the next agent acknowledges them again
                async with asyncio.timeout(FINAL_ACK_TIMEOUT_SECONDS):
                    await self.runner().ack(list(self._acks))
