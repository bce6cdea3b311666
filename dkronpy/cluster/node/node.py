"""Connects a node's runner, the process that starts jobs, with the cluster's leader.

`dispatch_queue.py` carries the leader's dispatches to the runner, and `reporter.py` carries results and output back.
This module keeps a runner alive, and manages the session with the leader. A session begins with an inventory of the
node's executions. Jobs only start during the start lease, a short permission that the leader keeps renewing.

A node has one session at a time, with the leader of the highest epoch (leadership counter) that it has seen. It keeps
that epoch on disk, so that it also rejects a superseded leader after a restart."""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from dkronpy.cluster.node.archive_requests import ArchiveRequests
from dkronpy.cluster.node.dispatch_queue import DispatchQueue
from dkronpy.cluster.node.file_transfers import FileTransfers
from dkronpy.cluster.node.migration_requests import MigrationRequestHandler
from dkronpy.cluster.node.recent_deaths import RecentRunnerDeaths
from dkronpy.cluster.node.reporter import ExecutionReporter
from dkronpy.cluster.node.runner_client import RunnerClient
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.messages import Attach, ToLeader, ToNode
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.runner.crash_report import read_cause
from dkronpy.runner.protocol import RunnerError
from dkronpy.util.backoff import Backoff
from dkronpy.util.files.durable import replace_file
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

LEASE_REQUEST_INTERVAL_SECONDS = 1.0
FIRST_RECONNECT_DELAY_SECONDS = 0.2
MAX_RECONNECT_DELAY_SECONDS = 5.0


class StaleEpochError(Exception):
    """A leader tried to attach with a lower epoch than the highest this node has `seen`."""

    def __init__(self, message: str, seen: int) -> None:
        super().__init__(message)
        self.seen = seen


class Node:
    """Runs the executions of one node. `limits` returns what may run here."""

    def __init__(
        self,
        name: str,
        spool_dir: Path,
        *,
        now: Callable[[], TimeNs],
        monotonic: Callable[[], TimeNs],
        trigger_dir: Path | None = None,
        limits: Callable[[], NodeLimits] = NodeLimits,
    ) -> None:
        self.name = name
        self._spool_dir = spool_dir
        self._limits = limits
        self._monotonic = monotonic
        self._runner: RunnerClient | None = None
        self.session = ""
        """The id of the current session. Empty if there is none."""
        self._send_to_leader: Callable[[ToLeader], None] | None = None
        self._on_session_end: Callable[[], None] | None = None
        self._epoch = 0
        self._epoch_file = spool_dir / "epoch"
        self._lease_end = 0
        self._reporter = ExecutionReporter(self._send, lambda: self._send_to_leader is not None, lambda: self._client)
        self._executions = self._reporter.executions  # The reporter never replaces this dictionary.
        self.output_window = self._reporter.window
        self._archives = ArchiveRequests(self._send)
        self._files = FileTransfers(spool_dir, self._archives, self._reporter.on_event)
        self._dispatches = DispatchQueue(name, self._reporter, self._has_lease, now, trigger_dir, self._files.download)
        self._kills: list[tuple[float, ExecutionKey, bool]] = []
        """The start time, key and `force` of each kill that has just arrived."""
        self._runner_lost = asyncio.Event()
        self._runner_error = ""
        self.deaths = RecentRunnerDeaths(monotonic)
        self._session_error = ""
        self._executors: tuple[PluginDescription, ...] = ()
        self._migration_requests = MigrationRequestHandler(self._send, limits, self._has_lease)

    @property
    def spool(self) -> str:
        """The id of the spool, the directory in which the runner keeps results and output."""
        return self._client.spool

    @property
    def fault(self) -> str | None:
        """Why this node can't run jobs at the moment."""
        return self._runner_error or self._session_error or None

    def in_flight(self) -> list[messages.ExecutionStatus]:
        """Return the executions that have not ended."""
        return [execution.status(key) for key, execution in self._executions.items() if execution.ended is None]

    @property
    def _client(self) -> RunnerClient:
        assert self._runner is not None, "the node is open"
        return self._runner

    # ---- the runner

    async def open(self) -> None:
        """Start a runner, and connect to it and to the runners of earlier agents. Raises RunnerError, OSError."""
        try:
            self._epoch = int(self._epoch_file.read_text()) if self._epoch_file.exists() else 0
        except ValueError:
            raise RunnerError(f"{self._epoch_file} is damaged: delete it") from None
        if cause := read_cause(self._spool_dir):  # a runner died while no agent ran
            self._runner_died(cause)
        self._files.open()
        await self._connect()

    def _runner_died(self, cause: str) -> None:
        log.error("the runner died: %s; its log is %s", cause, self._spool_dir / "runner.log")
        self.deaths.add(cause)

    async def _connect(self) -> None:
        self._runner_lost.clear()
        self._runner = await RunnerClient.connect(self._spool_dir, self._on_event, self._runner_lost.set)
        self._reporter.load([self._hold_for_files(status) for status in self._runner.initial_executions])

    def _on_event(self, event: messages.ExecutionStarted | messages.OutputGrew | messages.ExecutionEnded) -> None:
        if isinstance(event, messages.ExecutionEnded) and event.files_size:
            self._files.upload(event)
        else:
            self._reporter.on_event(event)

    def _hold_for_files(self, status: messages.ExecutionStatus) -> messages.ExecutionStatus:
        """Let an execution count as running until the history has its files."""
        if status.ended is None or not status.ended.files_size:
            return status
        self._files.upload(status.ended)
        return replace(status, ended=None)

    async def run(self) -> None:
        """Start dispatches and acknowledge stored executions until cancelled. Replace the runner when it is gone."""
        while True:
            async with asyncio.TaskGroup() as group:
                parts = (self._dispatches.run, self._reporter.send_acks, self._request_leases)
                start = partial(start_critical_task, group, may_end=self._runner_lost.is_set)
                tasks = [start(self._until_runner_lost(part), part.__qualname__) for part in parts]
                await self._runner_lost.wait()
                for task in tasks:
                    task.cancel()
            if cause := await self._client.cause_of_death():
                self._runner_died(cause)
            await self._client.close()
            log.warning("the runner is gone; starting another")
            await self._reconnect()
            # The leader needs a new inventory, and so a new session. Dispatches of the old session must not start,
            # because the leader sends them again if the inventory lacks them.
            self._end_session()

    async def _until_runner_lost(self, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except ConnectionError:  # The next runner reports which requests had been carried out.
            await self._runner_lost.wait()

    async def _reconnect(self) -> None:
        backoff = Backoff(FIRST_RECONNECT_DELAY_SECONDS, MAX_RECONNECT_DELAY_SECONDS)
        while True:
            try:
                await self._connect()
            except (RunnerError, OSError) as error:
                previous_error = self._runner_error
                self._runner_error = f"can't start a runner: {error}"
                if not previous_error:
                    self._end_session()  # the next inventory tells the leader, so that dispatches go to other nodes
                delay = backoff.next_delay()
                log.error("%s; trying again in %.1f s", self._runner_error, delay)
                await asyncio.sleep(delay)
            else:
                self._runner_error = ""
                return

    async def end_executions(self) -> None:
        """Terminate the executions that must not outlive this agent. The runner kills them after their grace period."""
        keys = [key for key, execution in self._executions.items() if execution.ends_with_agent and not execution.ended]
        try:
            await asyncio.gather(*(self._client.kill(key) for key in keys))
        except ConnectionError as error:
            log.warning("can't end the jobs that should end with the agent: %s", error)

    async def close(self) -> None:
        """Send the last acknowledgements and disconnect. The runner ends once it has no executions left."""
        await self._migration_requests.close()
        await self._files.close()
        if self._runner is not None:
            await self._reporter.flush_acks()
            await self._runner.close()

    # ---- the session with the leader

    def set_executors(self, executors: Sequence[PluginDescription]) -> None:
        """Set the executors of this node's plug-ins. A change restarts the session, to send a new inventory."""
        if self._executors != (described := tuple(executors)):
            self._executors = described
            self._end_session()

    def attach(self, message: Attach, send: Callable[[ToLeader], None], on_end: Callable[[], None]) -> None:
        """Replace the current session. Dispatches of the old session that have not started yet never will. `on_end` is
        called when the new session ends. Raises StaleEpochError, or OSError if the epoch can't be saved."""
        if message.epoch < self._epoch:
            reason = f"node {self.name} has seen epoch {self._epoch}, but {message.leader} leads epoch {message.epoch}"
            raise StaleEpochError(reason, self._epoch)
        if message.epoch > self._epoch:
            # The epoch is saved before the session begins, so that a crash can't make the node accept an older leader.
            try:
                replace_file(self._epoch_file, str(message.epoch))
            except OSError as error:
                reason = f"{self._epoch_file} can't be written: {error.strerror}"
                self._session_error = f"can't take orders, because {reason}"
                raise
            self._epoch = message.epoch
            self._session_error = ""
        self._end_session()
        self.session = message.session
        self._send_to_leader = send
        self._on_session_end = on_end
        self._send_inventory()
        self._request_lease()
        self._archives.on_session_start()

    def detach(self, session: str) -> None:
        """End this session, unless another one has replaced it."""
        if session == self.session:
            self._end_session()

    def _end_session(self) -> None:
        on_end = self._on_session_end
        self.session = ""
        self._send_to_leader = self._on_session_end = None
        self._lease_end = 0
        self._dispatches.clear()
        self._migration_requests.cancel_all()
        self._archives.on_session_end()
        if on_end is not None:
            on_end()

    def _send_inventory(self) -> None:
        self._reporter.resend_results()  # They are not part of the inventory, because there may be thousands.
        inventory = messages.Inventory(
            self.spool,
            tuple(execution.status(key) for key, execution in self._executions.items()),
            executors=self._executors,
            fault=self._runner_error,
            limits=self._limits().for_announcement(),
        )
        self._send(inventory)
        self._reporter.resend_output()

    def _send(self, message: ToLeader) -> None:
        """Send a message to the leader. It is lost if there is no session."""
        if self._send_to_leader is not None:
            self._send_to_leader(message)

    def _has_lease(self) -> bool:
        return self._send_to_leader is not None and self._monotonic() <= self._lease_end

    def _request_lease(self) -> None:
        self._send(messages.LeaseRequest(self._monotonic()))

    async def _request_leases(self) -> None:
        await run_periodically(self._request_lease, LEASE_REQUEST_INTERVAL_SECONDS)

    def receive(self, message: ToNode) -> None:
        """Handle a message from the session's leader."""
        match message:
            case messages.LeaseGrant(at):
                # The lease counts from the time of the request, so a delayed grant can't extend it.
                self._lease_end = max(self._lease_end, at + messages.START_LEASE_NS)
                self.output_window.on_lease((self._monotonic() - at) / SECOND)
            case messages.DispatchBatch(spool, dispatches):
                for dispatch in dispatches:
                    if spool != self.spool:
                        self._send(messages.DispatchRejected(dispatch.key, "the order is for another spool"))
                    elif dispatch.key in self._executions:
                        self._reporter.report_again(dispatch.key)
                    else:
                        self._dispatches.add(dispatch, self._limits())
            case messages.KillExecution(key, force):
                self._files.kill_upload(key)
                if self._dispatches.kill_if_waiting(key):
                    self._files.kill_download(key)
                elif key in self._executions:
                    if not self._kills:
                        asyncio.get_running_loop().call_soon(self._send_kills)
                    self._kills.append((self._executions[key].started or math.inf, key, force))
            case messages.OutputStored(key, offset, limit):
                self._reporter.on_output_stored(key, offset, limit)
            case messages.ResultsStored(keys):
                self._reporter.on_results_stored(keys)
            case messages.ArchiveResponse():
                self._archives.receive(message)
            case messages.MigrationRequestPart():
                self._migration_requests.receive(message)
            case Attach():
                raise ValueError("call attach() to start a session")

    def _send_kills(self) -> None:
        """Kill the latest start first. Otherwise the end of a call would let one that waits for its host begin."""
        for _, key, force in sorted(self._kills, reverse=True):
            task = asyncio.get_running_loop().create_task(self._client.kill(key, force=force))
            task.add_done_callback(_log_failure)
        self._kills.clear()


def _log_failure(task: asyncio.Task[bool]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        log.error("can't end an execution: %s", error)
