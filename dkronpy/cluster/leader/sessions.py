"""Manages the leader's sessions with the nodes: sends dispatches, receives results, and corrects for skewed clocks.

A node begins each session with an inventory, which lists its executions and capabilities, and names its spool, the
directory that holds its results. It only starts runs during a start lease, a short permission from the leader."""

import asyncio
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Protocol

import msgspec

from dkronpy.cluster.election.clocks import measure_clock_offset
from dkronpy.cluster.leader.held_results import HeldResults
from dkronpy.cluster.leader.history_writer import HistoryWriter, StoredBatch
from dkronpy.cluster.leader.migration_requests import PendingNodeRequests
from dkronpy.cluster.leader.output_backlogs import OutputBacklogs
from dkronpy.cluster.rpc.channel import ClockOffset, KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.member import PROTOCOL_LEVEL, Member
from dkronpy.core.model.nodes.messages import Attach, Dispatch, ExecutionEnded, Inventory, ToLeader
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.options import hidden_options
from dkronpy.core.options.executors import needs_this_release
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.options.strict import for_last_release
from dkronpy.core.planner.batch import Inbox, PendingDispatch
from dkronpy.core.planner.state.rename import Rename, follow_renames
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.storage.catalog.writers.secrets import UnusableRecordError
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

# ---- Compares the nodes' clocks with the leader's, and corrects the times that nodes with a wrong clock report.

CLOCK_CHECK_INTERVAL_SECONDS = 30.0
SKEWED_CLOCK_INTERVAL_SECONDS = 2.0
"""A skewed clock is checked more often: once it has been fixed, correcting the node's times makes them wrong."""
MIN_CLOCK_CHECK_GAP_SECONDS = 0.03


class NodeClocks:
    """Measures the nodes' clocks. `offsets` has the seconds by which each is ahead of this server's clock."""

    def __init__(self) -> None:
        self.offsets: dict[str, float] = {}
        self._skews: dict[str, int] = {}

    async def run(self, dialer: Dialer, name: str, keys: KeyProvider, members: Callable[[], Sequence[Member]]) -> None:
        """Compare the clocks of all nodes except `name`, which is this one, until cancelled."""

        def others() -> list[Member]:
            alive = [member for member in members() if member.is_alive and member.name != name]
            for gone in self.offsets.keys() - {member.name for member in alive}:
                del self.offsets[gone]
                self._skews.pop(gone, None)
            return alive

        def wrong() -> list[Member]:
            return [member for member in others() if abs(self.offsets.get(member.name, 0)) * SECOND > MAX_CLOCK_SKEW_NS]

        async def compare(select_nodes: Callable[[], Sequence[Member]], interval: float) -> None:
            while True:
                nodes = [node for node in select_nodes() if not node.dials_out]  # Those report their time.
                for member in nodes:
                    if (offset := await measure_clock_offset(dialer, name, keys, member)) is not None:
                        self.record_offset(member.name, offset)
                    await asyncio.sleep(max(interval / len(nodes), MIN_CLOCK_CHECK_GAP_SECONDS))
                if not nodes:
                    await asyncio.sleep(interval)

        async with asyncio.TaskGroup() as group:
            start_critical_task(group, compare(wrong, SKEWED_CLOCK_INTERVAL_SECONDS), "the comparison of wrong clocks")
            await compare(others, CLOCK_CHECK_INTERVAL_SECONDS)

    def record_offset(self, node: str, offset: ClockOffset) -> None:
        """Record the result of a comparison. Log once when a clock is wrong, and once when it is right again."""
        self.offsets[node] = offset.ahead / SECOND
        if abs(offset.ahead) - offset.error <= MAX_CLOCK_SKEW_NS:
            if self._skews.pop(node, None) is not None:
                log.info("a node's clock is right again", extra={"peer": node})
            return
        if node not in self._skews:
            where = "ahead of" if offset.ahead > 0 else "behind"
            skew = f"{abs(offset.ahead) / SECOND:.0f} s {where}"
            fix = "set it and synchronize it with NTP; until then the times of its executions are corrected"
            log.warning("a node's clock is %s this server's: %s", skew, fix, extra={"peer": node})
        self._skews[node] = offset.ahead

    def correct_times(self, node: str, message: ToLeader) -> ToLeader:
        """Return a node's message with its times converted to this server's clock."""
        ahead = self._skews.get(node)
        if ahead is None:
            return message
        match message:
            case ExecutionEnded():
                return _shift_result(message, ahead)
            case messages.ExecutionStarted():
                return msgspec.structs.replace(message, at=message.at - ahead)
            case Inventory():
                statuses = tuple(_shift_status(status, ahead) for status in message.executions)
                return msgspec.structs.replace(message, executions=statuses)
            case _:
                return message


def _shift_result(report: ExecutionEnded, ahead: DurationNs) -> ExecutionEnded:
    started = None if report.started is None else report.started - ahead
    return msgspec.structs.replace(report, started=started, finished=report.finished - ahead)


def _shift_status(run: messages.ExecutionStatus, ahead: DurationNs) -> messages.ExecutionStatus:
    started = None if run.started is None else run.started - ahead
    return msgspec.structs.replace(run, started=started, ended=run.ended and _shift_result(run.ended, ahead))


# ---- Sends dispatches to the nodes, and puts their reports into the scheduler's inbox.

MAX_START_PRIORITY_SECONDS = 0.25
"""How long results may wait while executions start. Starts need the CPU, and users notice late starts first."""
MAX_DISPATCH_BATCH_BYTES = 500_000
"""A batch of several dispatches stays below this size, because a node ends the session if a frame is too long."""


class NodeSession(Protocol):
    """A session with one node. Messages arrive in order, or the session ends."""

    node: str
    encrypted: bool
    """Whether nobody on the network can read the messages."""

    def send(self, message: messages.ToNode) -> None:
        """Queue a message for the node. Never blocks. The message is lost if the session has ended."""
        ...

    def close(self) -> None: ...


class NodeSessions:
    """Holds at most one session per node. `wake` is called when the inbox has something new, and `started` and
    `ended` when an execution has done so. `holds_lease` returns whether nodes may start executions. `secret` decrypts
    a secret."""

    def __init__(
        self,
        epoch: Epoch,
        inbox: Inbox,
        history: HistoryWriter,
        *,
        now: Callable[[], TimeNs],
        holds_lease: Callable[[], bool],
        wake: Callable[[], None],
        started: Callable[[messages.ExecutionStarted], None],
        ended: Callable[[ExecutionKey], None],
        secret: Callable[[str], str],
        renames: Sequence[Rename] = (),
        list_outdated: Callable[[], Sequence[Member]] = tuple,
        file_requested: Callable[[NodeSession, messages.ArchiveRequest], None] = lambda *_: None,
    ) -> None:
        self.epoch = epoch.epoch
        self.spools: dict[str, str] = {}
        """The spool of each node that has sent its inventory. Only these nodes can get dispatches."""
        self.executors_by_node: dict[str, Sequence[PluginDescription]] = {}
        """The executors that packages on each of these nodes have."""
        self.connect_errors: dict[str, set[str]] = {}
        """Why connections to each node have failed since its last session."""
        self.may_lack_nodes = True
        """Whether a node without a session may have executions. The leader resets this when it has found none."""
        self.node_requests = PendingNodeRequests()
        self._leader = epoch.node
        self._inbox = inbox
        self._history = history
        self._now = now
        self._holds_lease = holds_lease
        self._list_outdated = list_outdated
        self._wake = wake
        self._on_started = started
        self._on_ended = ended
        self._on_file_request = file_requested
        self._secret = secret
        self._renames = renames
        self._unconfirmed: dict[ExecutionKey, float] = {}
        """The event loop time at which each dispatch was sent that its node has not answered yet, oldest first."""
        self._clock = asyncio.get_running_loop().time
        self._output_backlogs = OutputBacklogs(self._clock)
        self._warned_of_plaintext = False
        self._lease_requests: dict[str, int] = {}
        """The time of each node's newest request for a start lease, until the lease is granted."""
        self._open: dict[str, NodeSession] = {}
        self._results: dict[str, HeldResults] = {}
        self._disconnected_since: dict[str, float] = {}
        """The event loop time at which `seconds_disconnected` first missed each node, until its next inventory."""

    def attach[S: NodeSession](self, node: str, connect: Callable[[Attach], S]) -> S:
        """Begin a session with a node. `connect` opens it, and its exceptions pass through."""
        session = connect(Attach(f"{self.epoch}-{node}-{self._now()}", self.epoch, self._leader, None, PROTOCOL_LEVEL))
        self._forget(node)
        self._open[node] = session
        self._results[node] = HeldResults(self._deliver_result)
        self._wake()
        return session

    def detach(self, session: NodeSession) -> None:
        """End a session. Dispatches that the node has not confirmed wait for its next inventory."""
        if self._open.get(session.node) is session:
            del self._open[session.node]
            self._forget(session.node)
            self.may_lack_nodes = True
            self._wake()

    def _forget(self, node: str) -> None:
        if node in self._results:
            self._results.pop(node).release_all()
        self._output_backlogs.note_session_end(node)
        self.spools.pop(node, None)
        self.executors_by_node.pop(node, None)
        self._lease_requests.pop(node, None)
        self.node_requests.on_session_end(node)
        for key in [key for key in self._unconfirmed if key.node == node]:
            del self._unconfirmed[key]

    def close(self) -> None:
        for session in self._open.values():
            session.close()

    def current(self) -> Mapping[str, NodeSession]:
        """Return the open sessions as they are now, by node."""
        return dict(self._open)

    def seconds_disconnected(self, node: str) -> float:
        """Return how long (seconds) the node has had no session, counted from the first call that found none."""
        if node in self._open:
            return 0.0
        now = self._clock()
        return now - self._disconnected_since.setdefault(node, now)

    def seconds_left_for_starts(self) -> float:
        """Return how much longer results should wait for executions to start, or 0 if none is about to."""
        if not self._unconfirmed:
            return 0.0
        return max(next(reversed(self._unconfirmed.values())) + MAX_START_PRIORITY_SECONDS - self._clock(), 0.0)

    def check_output_backlogs(self) -> Mapping[str, int]:
        """Return how many outputs wait on each node because the history is too slow, rather than unavailable."""
        if self._history.unavailable_seconds:
            self._output_backlogs.note_history_outage()
            return {}
        return self._output_backlogs.caused_by_load()

    def is_output_delayed(self, node: str) -> bool:
        """Return whether a node's output is waiting for a slow or unavailable history."""
        return bool(self._history.unavailable_seconds) or self._output_backlogs.has_backlog(node)

    # ---- from nodes

    def receive(self, session: NodeSession, message: ToLeader) -> None:
        """Handle a node's message. Messages of an earlier session are ignored."""
        if self._open.get(session.node) is not session:
            return
        if self._renames:
            message = self._with_current_names(message)
        match message:
            case ExecutionEnded(key):
                self._unconfirmed.pop(key, None)
                # An outage of the history must not delay retries, dependents and queued runs.
                self._results[session.node].add(message, may_wait=not self._history.unavailable_seconds)
            case messages.ExecutionStarted(key):
                self._unconfirmed.pop(key, None)
                self._inbox.started[key] = message
                self._on_started(message)
            case messages.OutputPart(key, offset, data, waiting):
                self._output_backlogs.record(session.node, waiting)
                self._results[session.node].on_output_received(key)
                self._history.add_output(key, offset, data)
                return
            case Inventory(spool):
                # A node that can't begin a session, for example on a full disk, still accepts every connection.
                self._disconnected_since.pop(session.node, None)
                self.spools[session.node] = spool
                self.executors_by_node[session.node] = message.executors
                self._inbox.inventories.append((session.node, message))
                self.node_requests.on_session_start(session.node, session.send)
            case messages.MigrationResponsePart() | messages.MigrationRequestFailed():
                self.node_requests.receive(session.node, message)
                return
            case messages.ArchiveRequest():
                self._on_file_request(session, message)
                return
            case messages.LeaseRequest(at):
                self._lease_requests[session.node] = at
                self._grant_lease(session)
                return
            case messages.DispatchRejected(key):
                self._unconfirmed.pop(key, None)
                self._inbox.reject(message, self._now())
        if not self.seconds_left_for_starts():
            self._wake()

    def _with_current_names(self, message: Any) -> Any:
        """Return a node's message, or a part of it, with the names that renamed jobs have now."""
        replace = msgspec.structs.replace
        if isinstance(message, Inventory):
            return replace(message, executions=tuple(map(self._with_current_names, message.executions)))
        if isinstance(message, messages.ExecutionStatus):
            message = replace(message, ended=self._with_current_names(message.ended))
        if (key := getattr(message, "key", None)) is None:
            return message
        return replace(message, key=key.with_job(follow_renames(self._renames, key.job, key.run_id)))

    def _deliver_result(self, result: ExecutionEnded) -> None:
        self._inbox.ended.append(result)
        self._on_ended(result.key)
        if not self.seconds_left_for_starts():
            self._wake()

    # ---- to nodes

    def _key_on_node(self, key: ExecutionKey) -> ExecutionKey:
        """Return the key with the name that the job had when the run began, by which nodes know the run."""
        if not self._renames:
            return key
        return key.with_job(follow_renames(self._renames, key.job, key.run_id, backwards=True))

    def _grant_lease(self, session: NodeSession) -> None:
        """Give the node the start lease that it has asked for, if this leader may."""
        if session.node in self._lease_requests and self._holds_lease():
            session.send(messages.LeaseGrant(self._lease_requests.pop(session.node)))

    def send_dispatches(self, dispatches: Sequence[PendingDispatch], planned_for: Mapping[str, NodeSession]) -> None:
        """Send each dispatch to its node, if the node is still in the session that the dispatch was planned for.

        Otherwise, or if the node's spool was not known yet, the next inventory shows that the node lacks the dispatch,
        and it is sent then. So a node never gets a dispatch twice."""
        now = self._clock()
        by_spool: dict[tuple[NodeSession, str], list[Dispatch]] = {}
        outdated = {node.name: node for node in self._list_outdated()} if dispatches else {}
        for planned in dispatches:
            dispatch = planned.dispatch
            session = self._open.get(dispatch.node)
            if not planned.spool or session is None or session is not planned_for.get(dispatch.node):
                self.may_lack_nodes = True
                continue
            if needs_this_release(dispatch.executor, dispatch.config) and dispatch.node in outdated:
                # The planner picks no such node, but the job may have been edited before a retry.
                self._refuse(dispatch, f"the release of {dispatch.node} is too old for the job's options: upgrade it")
            elif (ready := self._with_secrets(dispatch, session)) is not None:
                if node := outdated.get(dispatch.node):
                    is_limited = node.limits is not None and node.limits.commands is not None
                    config = for_last_release(ready.executor, ready.config, has_allowed_commands=is_limited)
                    ready = msgspec.structs.replace(ready, config=config)
                if self._renames:
                    ready = msgspec.structs.replace(ready, job=self._key_on_node(ready.key)[0])
                by_spool.setdefault((session, planned.spool), []).append(ready)
                self._unconfirmed[dispatch.key] = now
        for (session, spool), ready_dispatches in by_spool.items():
            # A slow store may only just have confirmed the leader's own lease, so a grant may still be pending.
            self._grant_lease(session)
            for batch in _split_into_batches(ready_dispatches):
                session.send(messages.DispatchBatch(spool, batch))

    def _refuse(self, dispatch: Dispatch, reason: str) -> None:
        """Let the attempt fail without sending its dispatch."""
        self._inbox.reject(messages.DispatchRejected(dispatch.key, reason), self._now())
        self._wake()

    def _with_secrets(self, dispatch: Dispatch, session: NodeSession) -> Dispatch | None:
        """Add the secrets that the execution needs, and the hidden options, so that the node masks them too. If that is
        impossible, the attempt fails: return None."""
        names = dispatch.secret_names
        options = hidden_options.hidden_executor_options(dispatch.executor, dispatch.config)
        hidden = {f"({name})": dispatch.config[name] for name in options}
        if not names:
            return msgspec.structs.replace(dispatch, secrets=hidden) if hidden else dispatch
        try:
            secrets = hidden | {name: self._secret(name) for name in names}
        except UnusableRecordError as error:
            self._refuse(dispatch, str(error))
            return None
        if not (session.encrypted or self._warned_of_plaintext):
            self._warned_of_plaintext = True
            log.warning("jobs' secrets are sent to %s unencrypted: give every node the same --encrypt", session.node)
        return msgspec.structs.replace(dispatch, secrets=secrets)

    def send_kills(self, kills: Sequence[messages.KillExecution]) -> None:
        for kill in kills:
            if (session := self._open.get(kill.key.node)) is not None:
                session.send(messages.KillExecution(self._key_on_node(kill.key), kill.force))

    def acknowledge(self, stored: StoredBatch, limit: Callable[[str, int], int]) -> None:
        """Tell the nodes what the history holds. `limit` returns `OutputStored.limit` for a job and an offset."""
        for key, offset in stored.output:
            if (session := self._open.get(key.node)) is not None:
                self._results[session.node].on_output_stored(key, offset)
                session.send(messages.OutputStored(self._key_on_node(key), offset, limit(key.job, offset)))
        by_node: dict[str, list[ExecutionKey]] = {}
        for key in stored.reported:
            by_node.setdefault(key.node, []).append(self._key_on_node(key))
        for node, keys in by_node.items():
            if (session := self._open.get(node)) is not None:
                session.send(messages.ResultsStored(tuple(keys)))


def _split_into_batches(dispatches: Sequence[Dispatch]) -> Iterator[tuple[Dispatch, ...]]:
    start = batch_size = 0
    for index, size in enumerate(map(len, map(msgspec.msgpack.encode, dispatches))):
        if batch_size and batch_size + size > MAX_DISPATCH_BATCH_BYTES:
            yield tuple(dispatches[start:index])
            start, batch_size = index, 0
        batch_size += size
    yield tuple(dispatches[start:])
