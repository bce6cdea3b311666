"""The agent's part in running jobs.

An order arrives from the leader (`receive`), waits for the start lease, and goes to the runner (`_start_orders`). The
runner reports events (`_on_event`), which go to the leader together with the output (`_send_output`). When the leader
has stored everything, the node acknowledges the execution to the runner (`_send_acks`), which then deletes it.

A node has one session at a time, with the leader of the highest epoch it has seen. It keeps that epoch on disk, so that
it also rejects a superseded leader after a restart.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from dkronpy.cluster.node.answering import Answering
from dkronpy.cluster.node.execution_report import ExecutionReport, without_tail
from dkronpy.cluster.node.limits import verdict
from dkronpy.cluster.node.recent_deaths import RecentDeaths
from dkronpy.cluster.node.runner_client import RunnerClient
from dkronpy.core.model.nodes.limits import NO_LIMITS, Limits
from dkronpy.core.model.nodes.order import (
    START_LEASE,
    Attach,
    Ended,
    ExecutionStatus,
    Grown,
    Inventory,
    Key,
    Kill,
    LeaseGrant,
    LeaseRequest,
    Order,
    Orders,
    OutputPart,
    OutputStored,
    QuestionPart,
    Rejected,
    ResultsStored,
    Started,
    ToLeader,
    ToNode,
)
from dkronpy.core.model.runs.common_cause import common_cause
from dkronpy.core.model.runs.execution import State
from dkronpy.core.options.executors import parse
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import ConfigError, Description
from dkronpy.runner.deaths import recorded_cause
from dkronpy.runner.protocol import KNOWN, UNWRITABLE, RunnerError
from dkronpy.runner.spool import note_line, replace_file
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

PART = 256_000
"""Bytes of output in one message. The next part waits until this one is stored, so a slow store slows the node down."""
PARTS_AT_ONCE = 64
"""Parts, of as many executions, that may be on their way. Those of all executions together might be too much for the
channel and the leader."""
RESULTS_OUTPUT = 8 << 20
"""About the most bytes of output in the results at the start of a session. The rest follows in parts."""
RESULTS = 64 << 20
"""About the most bytes of these results that may be on their way. Others follow as the history takes them."""
_RESULT = 1000
"""Bytes of a result without output and data."""
LEASE_REQUEST_INTERVAL = 1.0
"""Seconds."""
RECONNECT_FIRST, RECONNECT_MAX = 0.2, 5.0
"""Seconds between attempts to start a runner."""
ORDERS_AT_ONCE = 100
ACKS_WITHIN = 0.2
"""Seconds that acknowledgements may wait for others, to be sent together."""
LAST_ACKS_WITHIN = 2.0
"""Seconds that the runner may take to answer the last ones."""


class StaleEpoch(Exception):
    """A leader tried to attach with a lower epoch than the highest this node has `seen`."""

    def __init__(self, message: str, seen: int) -> None:
        super().__init__(message)
        self.seen = seen


class Node:
    """The executions of one node.

    `monotonic` returns the time (ns) of a clock that never jumps, `now` the time since the epoch (ns). Executions with
    their own directory get `trigger_dir` in their environment. `limits` returns what may run here.
    """

    def __init__(
        self,
        name: str,
        spool_dir: Path,
        *,
        now: Callable[[], int],
        monotonic: Callable[[], int],
        trigger_dir: Path | None = None,
        limits: Callable[[], Limits] = Limits,
    ) -> None:
        self.name = name
        self._spool_dir = spool_dir
        self._trigger_dir = trigger_dir
        self._limits = limits
        self._now = now
        self._monotonic = monotonic
        self._executions: dict[Key, ExecutionReport] = {}
        self._runner: RunnerClient | None = None
        self.session = ""
        """The id of the current session. Empty if there is none."""
        self._send_to_leader: Callable[[ToLeader], None] | None = None
        self._on_session_end: Callable[[], None] | None = None
        self._epoch = 0
        self._epoch_file = spool_dir / "epoch"
        self._lease_end = 0
        self._sending: set[Key] = set()
        """Executions of which a part of the output is on its way."""
        self._unsent: dict[Key, None] = {}
        """Executions whose next part waits for others to be stored, in this order."""
        self._unreported: dict[Key, None] = {}
        """Executions whose result waits until others are stored."""
        self._reported: dict[Key, int] = {}
        """The bytes of results on their way, if they were sent at the start of the session."""
        self._reported_size = 0
        self._output_room = 0
        """How many bytes of output may go with them."""
        self._checks: dict[Key, asyncio.Task[None]] = {}
        """The orders that are being checked against the limits."""
        self._orders: asyncio.Queue[Order] = asyncio.Queue()
        self._acks: set[Key] = set()
        self._wake_acks = asyncio.Event()
        self._runner_lost = asyncio.Event()
        self._no_runner = ""
        """Why there is no runner at the moment."""
        self.deaths = RecentDeaths(monotonic)
        self._no_session = ""
        """Why the last session could not begin."""
        self._executors: tuple[Description, ...] = ()
        self._answering = Answering(self._send, limits, self._has_lease)

    @property
    def spool(self) -> str:
        """The spool's id."""
        return self._client.spool

    @property
    def fault(self) -> str | None:
        """Why this node can't run jobs at the moment."""
        return self._no_runner or self._no_session or None

    def in_flight(self) -> list[ExecutionStatus]:
        """Return the executions that have not ended."""
        return [execution.status(key) for key, execution in self._executions.items() if execution.ended is None]

    @property
    def _client(self) -> RunnerClient:
        assert self._runner is not None, "the node is open"
        return self._runner

    # ---- the runner

    async def open(self) -> None:
        """Start a runner, and connect to it and to the runners of earlier agents. Raises: RunnerError, OSError."""
        try:
            self._epoch = int(self._epoch_file.read_text()) if self._epoch_file.exists() else 0
        except ValueError:
            raise RunnerError(f"{self._epoch_file} is damaged: delete it") from None
        if cause := recorded_cause(self._spool_dir):  # it failed while no agent ran
            self._runner_died(cause)
        await self._connect()

    def _runner_died(self, cause: str) -> None:
        log.error("the runner died: %s; its log is %s", cause, self._spool_dir / "runner.log")
        self.deaths.add(cause)

    async def _connect(self) -> None:
        self._runner_lost.clear()
        self._runner = await RunnerClient.connect(self._spool_dir, self._on_event, self._runner_lost.set)
        # Executions that the new runner doesn't know were never started, or are acknowledged.
        known = self._runner.known
        self._acks.clear()  # these are reported again
        self._executions = {status.key: self._executions.get(status.key, ExecutionReport()) for status in known}
        for status in known:
            execution = self._executions[status.key]
            execution.size = max(execution.size, status.size)
            execution.started, execution.ended = status.started, status.ended
            execution.ends_with_agent = status.ends_with_agent

    async def run(self) -> None:
        """Start what the leader orders, and acknowledge what it has stored, until cancelled. Replace the runner when it
        is gone."""
        while True:
            async with asyncio.TaskGroup() as group:
                parts = (self._start_orders, self._send_acks, self._request_leases)
                tasks = [needed(group, part(), part.__qualname__, asked=self._runner_lost.is_set) for part in parts]
                await self._runner_lost.wait()
                for task in tasks:
                    task.cancel()
            if cause := await self._client.cause_of_death():
                self._runner_died(cause)
            await self._client.close()
            log.warning("the runner is gone; starting another")
            await self._reconnect()
            # The leader needs a new inventory, which starts a session. Orders of the old one must not start: the leader
            # sends them again if they are missing from the inventory.
            self._end_session()

    async def _reconnect(self) -> None:
        delay = RECONNECT_FIRST
        while True:
            try:
                await self._connect()
            except (RunnerError, OSError) as error:
                known, self._no_runner = self._no_runner, f"can't start a runner: {error}"
                if not known:
                    self._end_session()  # the next inventory tells the leader, so that orders go to other nodes
                log.error("%s; trying again in %.1f s", self._no_runner, delay)
                await asyncio.sleep(delay)
                delay = min(delay * 2, RECONNECT_MAX)
            else:
                self._no_runner = ""
                return

    async def end_executions(self) -> None:
        """End the executions that must not outlive this agent: send TERM, and let the runner send KILL after their
        grace."""
        keys = [key for key, execution in self._executions.items() if execution.ends_with_agent and not execution.ended]
        try:
            await asyncio.gather(*(self._client.kill(key) for key in keys))
        except ConnectionError as error:
            log.warning("can't end the jobs that should end with the agent: %s", error)

    async def close(self) -> None:
        """Send the last acknowledgements and disconnect. The runner ends once it has no executions left."""
        await self._answering.close()
        if self._runner is not None:
            if self._acks:
                with suppress(ConnectionError, TimeoutError):  # the next agent acknowledges them again
                    async with asyncio.timeout(LAST_ACKS_WITHIN):
                        await self._runner.ack(list(self._acks))
            await self._runner.close()

    # ---- the session with the leader

    def describe(self, executors: Sequence[Description]) -> None:
        """Tell the leader of the executors that packages on this node have, in the inventory of a new session."""
        if self._executors != (described := tuple(executors)):
            self._executors = described
            self._end_session()

    def attach(self, message: Attach, send: Callable[[ToLeader], None], on_end: Callable[[], None]) -> None:
        """Start a session, and end the current one. Orders of the old session that have not started yet will not start.
        `on_end` is called when the new session ends.

        Raises StaleEpoch, or OSError if the epoch can't be written to the disk. Then nothing has changed."""
        if message.epoch < self._epoch:
            raise StaleEpoch(
                f"node {self.name} has seen epoch {self._epoch}, but {message.leader} leads epoch {message.epoch}",
                self._epoch,
            )
        if message.epoch > self._epoch:
            try:
                replace_file(self._epoch_file, str(message.epoch))
            except OSError as error:
                self._no_session = f"can't take orders, because {self._epoch_file} can't be written: {error.strerror}"
                raise
            self._epoch, self._no_session = message.epoch, ""
        self._end_session()
        self.session, self._send_to_leader, self._on_session_end = message.session, send, on_end
        self._send_inventory()
        self._request_lease()

    def detach(self, session: str) -> None:
        """End this session, unless another one has replaced it."""
        if session == self.session:
            self._end_session()

    def _end_session(self) -> None:
        on_end, self.session, self._send_to_leader, self._on_session_end = self._on_session_end, "", None, None
        self._lease_end = 0
        while self._checks:
            self._checks.popitem()[1].cancel()
        while not self._orders.empty():
            self._orders.get_nowait()
        self._answering.drop()
        if on_end is not None:
            on_end()

    def _send_inventory(self) -> None:
        self._sending.clear()
        self._unsent.clear()
        self._reported.clear()
        self._reported_size = 0
        self._output_room = RESULTS_OUTPUT
        for execution in self._executions.values():
            execution.sent = execution.stored
        self._unreported = {key: None for key, execution in self._executions.items() if execution.ended is not None}
        self._report_results()  # not in the inventory, because there may be thousands
        statuses = tuple(execution.status(key) for key, execution in self._executions.items())
        self._send(
            Inventory(
                self.spool,
                statuses,
                takes_secrets=True,
                executors=self._executors,
                takes_questions=True,
                fault=self._no_runner,
                knows_later_options=True,
                limits=self._limits().announced(),
            )
        )
        for key, execution in list(self._executions.items()):
            self._send_output(key, execution)

    def _report_results(self) -> None:
        """Send results from before the session, as many as may be on their way."""
        while self._unreported and self._reported_size < RESULTS:
            key = next(iter(self._unreported))
            del self._unreported[key]
            execution = self._executions.get(key)
            if execution is None or execution.ended is None:
                continue
            result = execution.result() if self._output_room > 0 else without_tail(execution.ended)
            self._output_room -= len(result.tail)
            self._reported[key] = _RESULT + len(result.tail) + len(result.data)
            self._reported_size += self._reported[key]
            self._send(result)

    def _send(self, message: ToLeader) -> None:
        """Send a message to the leader. It is lost if there is no session."""
        if self._send_to_leader is not None:
            self._send_to_leader(message)

    def _has_lease(self) -> bool:
        return self._send_to_leader is not None and self._monotonic() <= self._lease_end

    def _request_lease(self) -> None:
        self._send(LeaseRequest(self._monotonic()))

    async def _request_leases(self) -> None:
        while True:
            self._request_lease()
            await asyncio.sleep(LEASE_REQUEST_INTERVAL)

    def receive(self, message: ToNode) -> None:
        """Handle a message from the session's leader."""
        match message:
            case LeaseGrant(at):
                self._lease_end = max(self._lease_end, at + START_LEASE)
            case Orders(spool, orders):
                for order in orders:
                    if spool != self.spool:
                        self._send(Rejected(order.key, "the order is for another spool"))
                    elif (known := self._executions.get(order.key)) is None:
                        self._admit(order)
                    else:
                        self._report_again(order.key, known)
            case Kill(key, force):
                if key in self._checks:
                    self._checks.pop(key).cancel()
                    self._fail(key, "killed on request", State.KILLED)
                elif key in self._executions:
                    task = asyncio.get_running_loop().create_task(self._client.kill(key, force=force))
                    task.add_done_callback(_log_failure)
            case OutputStored(key, offset):
                self._output_stored(key, offset)
            case ResultsStored(keys):
                for key in keys:
                    self._reported_size -= self._reported.pop(key, 0)
                    execution = self._executions.get(key)
                    if execution is not None:
                        execution.result_stored = True
                        self._acknowledge(key, execution)
                self._report_results()
            case QuestionPart():
                self._answering.receive(message)
            case Attach():
                raise ValueError("call attach() to start a session")

    def _report_again(self, key: Key, execution: ExecutionReport) -> None:
        """Answer an order for an execution that is here already. If the leader's store has gone back to older data, it
        has ignored the reports that came before it decided the execution again."""
        if execution.ended is not None:
            self._send(execution.ended)
        elif execution.started is not None:
            self._send(Started(key, execution.started))

    # ---- from the leader to the runner

    def _admit(self, order: Order) -> None:
        """Queue an order once the limits allow it. No other order waits for that."""
        if (limits := self._limits()) == NO_LIMITS:
            self._orders.put_nowait(order)
        elif order.key not in self._checks:
            self._checks[order.key] = asyncio.create_task(self._check(order, limits), name="the check of an order")

    async def _check(self, order: Order, limits: Limits) -> None:
        reason = await verdict(order, limits)
        del self._checks[order.key]
        if reason:
            self._fail(order.key, f"node {self.name} refuses this run: its {reason}", refused=True)
        else:
            self._orders.put_nowait(order)

    async def _start_orders(self) -> None:
        while True:
            orders = [await self._orders.get()]
            while not self._orders.empty() and len(orders) < ORDERS_AT_ONCE:
                orders.append(self._orders.get_nowait())
            if not self._has_lease():
                log.warning("can't start %d orders: the start lease has expired", len(orders))
                for order in orders:
                    self._send(Rejected(order.key, "the start lease has expired", again=True))
                continue
            for order in orders:
                self._executions.setdefault(order.key, ExecutionReport(ends_with_agent=_ends_with_agent(order)))
            try:
                rejected = await self._client.start([self._with_trigger_dir(order) for order in orders])
            except ConnectionError:
                await self._runner_lost.wait()  # the next runner reports which orders were accepted
                return
            for key, reason in rejected.items():
                if reason != KNOWN:
                    self._fail(key, reason, unable=UNWRITABLE in reason)

    def _with_trigger_dir(self, order: Order) -> Order:
        """Add the node's directory for trigger files to the environment, if the execution has its own directory."""
        if self._trigger_dir is None or "run_dir" not in order.config:
            return order
        return msgspec.structs.replace(order, env={"TRIGGER_DIR": str(self._trigger_dir), **order.env})

    def _fail(
        self, key: Key, reason: str, state: State = State.FAILED, *, refused: bool = False, unable: bool = False
    ) -> None:
        """Report to the leader that an execution did not start. For `refused` and `unable`, see `Ended`."""
        self._executions.pop(key, None)
        log.error("a run did not start: %s", reason, extra={"job": key[0]})
        output = note_line(reason)
        digest = hashlib.sha256(output).hexdigest()
        ended = Ended(key, state, None, self._now(), None, reason, len(output), digest, tail=output)
        self._send(
            msgspec.structs.replace(ended, refused=refused, unable=unable, cause=common_cause(output, self.name))
        )

    # ---- from the runner to the leader

    def _on_event(self, event: Started | Grown | Ended) -> None:
        execution = self._executions.setdefault(event.key, ExecutionReport())
        match event:
            case Started(_, at):
                execution.started = at
                self._send(event)
            case Grown(key, size):
                execution.size = max(execution.size, size)
                self._send_output(key, execution)
            case Ended(key):
                execution.ended = event
                execution.size = event.size
                self._send(execution.result())
                self._send_output(key, execution)

    def _send_output(self, key: Key, execution: ExecutionReport) -> None:
        """Send the next part of the output, if the previous one is stored."""
        if self._send_to_leader is None or not execution.can_send:
            return
        if len(self._sending) >= PARTS_AT_ONCE:
            self._unsent[key] = None
            return
        start, data = self._client.read(key, execution.sent, PART)
        if data:
            execution.sent = start + len(data)
            self._sending.add(key)
            self._send(OutputPart(key, start, data))
        elif execution.ended is not None:
            # The spool couldn't keep the rest, for example on a full disk. The result says so.
            execution.sent = execution.stored = execution.size
            self._acknowledge(key, execution)

    def _output_stored(self, key: Key, offset: int) -> None:
        self._sending.discard(key)
        if (execution := self._executions.get(key)) is not None:
            execution.stored = max(execution.stored, offset)
            execution.sent = max(execution.sent, execution.stored)
            self._acknowledge(key, execution)
            self._unsent[key] = None
        while self._unsent and len(self._sending) < PARTS_AT_ONCE:
            following = next(iter(self._unsent))
            del self._unsent[following]
            if (execution := self._executions.get(following)) is not None:
                self._send_output(following, execution)

    def _acknowledge(self, key: Key, execution: ExecutionReport) -> None:
        """Acknowledge an execution to the runner, once the history has its result and all its output."""
        if execution.complete:
            del self._executions[key]
            self._acks.add(key)
            self._wake_acks.set()

    async def _send_acks(self) -> None:
        while True:
            await self._wake_acks.wait()
            await asyncio.sleep(ACKS_WITHIN)
            self._wake_acks.clear()
            keys = frozenset(self._acks)
            try:
                await self._client.ack(list(keys))
            except ConnectionError:
                await self._runner_lost.wait()
                return
            self._acks -= keys  # if this was cancelled, `close` sends them again


def _ends_with_agent(order: Order) -> bool:
    if "kill_on_shutdown" not in order.config:
        return False  # the usual case: saves parsing the configuration
    try:
        config = parse(order.executor, order.config)
    except ConfigError:
        return False  # the runner reports the error
    return not isinstance(config, HttpConfig) and config.kill_on_shutdown


def _log_failure(task: asyncio.Task[bool]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        log.error("can't end an execution: %s", error)
