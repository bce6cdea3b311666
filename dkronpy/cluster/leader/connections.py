"""Keeps the leader connected to every node, and stores the descriptions of the nodes' plug-in executors."""

import asyncio
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from aiohttp import ClientError
from msgspec.structs import replace

from dkronpy.cluster.election.claims import OutdatedEpochError
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.sessions import NodeClocks, NodeSession, NodeSessions
from dkronpy.cluster.node.leader_session import HEARTBEAT_SECONDS, PATH
from dkronpy.cluster.node.node import Node, StaleEpochError
from dkronpy.cluster.rpc.channel import ChannelError, KeyProvider, RpcChannel, run_channel
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import Attach, AttachRejected, ToLeader, ToNode
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.backoff import Backoff
from dkronpy.util.periodic import aligned_delay

log = logging.getLogger(__name__)

# ---- Keeps the store's descriptions of executors in line with the packages on the nodes.

EXECUTOR_SYNC_INTERVAL_SECONDS: Final = 1.0
SYNCS_PER_CLEANUP: Final = 60
"""Unused descriptions are only deleted after this many syncs, by when a new leader has connected to all nodes."""

ExecutorsByNode = Mapping[str, Sequence[PluginDescription]]


class ExecutorSync:
    """Copies the executor descriptions of the connected nodes to the store, so that all servers can validate jobs."""

    def __init__(self, resources: LeaderResources, executors_by_node: ExecutorsByNode) -> None:
        self._executors_by_node = executors_by_node
        self._mirror = resources.mirror
        self._members = resources.members
        self._executors = resources.catalog.executors

    async def run(self) -> None:
        while True:
            for _ in range(SYNCS_PER_CLEANUP):
                await asyncio.sleep(aligned_delay(EXECUTOR_SYNC_INTERVAL_SECONDS))
                new = find_new_descriptions(self._stored, self._executors_by_node, self._members())
                await self._write({description.name: description for description in new})
            used = {job.executor for job in self._mirror.definitions.values()} if self._stored else set[str]()
            available = find_available_executors(self._executors_by_node, self._members())
            await self._write(dict.fromkeys(self._stored.keys() - used - available))

    @property
    def _stored(self) -> dict[str, PluginDescription]:
        return {name: description.value for name, description in self._mirror.executors.items()}

    async def _write(self, changes: Mapping[str, PluginDescription | None]) -> None:
        for name, description in changes.items():
            try:
                await self._executors.put(name, description)
            except StoreError as error:
                log.warning("the servers don't know of a change of the executor %s yet: %s", name, error)


def find_new_descriptions(
    stored: Mapping[str, PluginDescription], executors_by_node: ExecutorsByNode, members: Sequence[Member]
) -> Iterator[PluginDescription]:
    """Yield the descriptions that the store lacks. If nodes have different versions of a package, the store keeps the
    description that it has. So a new option can be used once all nodes know it."""
    by_name: dict[str, list[PluginDescription]] = {}
    for node in sorted(executors_by_node):
        for description in executors_by_node[node]:
            by_name.setdefault(description.name, []).append(description)
    unconnected = [member for member in members if member.is_alive and member.name not in executors_by_node]
    for name, versions in by_name.items():
        # A node that has not described its executors yet may still have the stored version.
        if name not in stored or not (stored[name] in versions or any(node.can_run(name) for node in unconnected)):
            yield versions[0]


def find_available_executors(executors_by_node: ExecutorsByNode, members: Sequence[Member]) -> set[str]:
    """Return the names of the executors that any node has, including nodes that are temporarily down."""
    connected = {description.name for of_node in executors_by_node.values() for description in of_node}
    return connected.union(*(member.executors for member in members if member.status in EXPECTED_STATUSES))


# ---- Opens a session with a node, and another whenever it ends.

FIRST_RETRY_SECONDS = 0.1
MAX_RETRY_SECONDS = 1.0
MAX_NODE_FRAME_BYTES = 32 << 20
"""A node lists all of its executions in a single message."""
CONNECT_TIMEOUT_SECONDS = 3.0
"""Without this limit, TCP would retry less and less often, and notice late that a node is back."""


class RemoteSession:
    """A session with a node over the network."""

    def __init__(self, channel: RpcChannel[ToLeader | AttachRejected], attach: Attach) -> None:
        self.node = channel.peer
        self.encrypted = channel.encrypted
        self.send = channel.send
        self.close = channel.close
        channel.send(attach)


class LocalSession:
    """A session with the node in this process. Messages go through the event loop, so no end runs inside the other."""

    def __init__(self, node: Node, attach: Attach, receive: Callable[[NodeSession, ToLeader], None]) -> None:
        """Begin a session. Raises what `Node.attach` raises."""
        self.node = node.name
        self.encrypted = True
        self.ended = asyncio.Event()
        """Set when either end has ended the session."""
        self._node = node
        self._to_node = _Mailbox(node.receive, self.ended)
        self._session = attach.session
        node.attach(attach, _Mailbox(partial(receive, self), self.ended).put, self.ended.set)

    def send(self, message: ToNode) -> None:
        self._to_node.put(message)

    def close(self) -> None:
        self.ended.set()
        self._node.detach(self._session)


class _Mailbox[Message]:
    """Passes messages to `receive` until the session has `ended`. All that wait share one turn of the event loop."""

    def __init__(self, receive: Callable[[Message], None], ended: asyncio.Event) -> None:
        self._receive = receive
        self._ended = ended
        self._waiting: list[Message] = []

    def put(self, message: Message) -> None:
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._deliver)
        self._waiting.append(message)

    def _deliver(self) -> None:
        messages = self._waiting
        self._waiting = []
        for message in messages:
            if not self._ended.is_set():
                self._receive(message)


class _ConnectAttempts:
    """Spaces the attempts to reach a node, and logs each reason for a failure only once."""

    def __init__(self, node: str, sessions: NodeSessions) -> None:
        self._fields = {"peer": node, "epoch": sessions.epoch}
        self._backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        self._logged = sessions.connect_errors.setdefault(node, set())

    def succeeded(self) -> None:
        self._backoff.reset()
        self._logged.clear()

    def failed(self, reason: str) -> None:
        if reason not in self._logged:
            log.info("no connection to a node: %s", reason, extra=self._fields)
            self._logged.add(reason)

    async def wait(self) -> None:
        await asyncio.sleep(self._backoff.next_delay())


class _ForeignStoreError(Exception):
    """A node obeys the leader of another store."""


async def keep_session(
    sessions: NodeSessions,
    clocks: NodeClocks,
    dialer: Dialer,
    member: Member,
    name: str,
    keys: KeyProvider,
    store: StoreId | None = None,
) -> None:
    """Stay in session with another node until cancelled. `name` is this node, and `store` its embedded store. Raises
    OutdatedEpochError if the node has seen a higher epoch."""
    attempts = _ConnectAttempts(member.name, sessions)
    refusal = ""
    endpoint = RpcEndpoint(PATH, ToNode, ToLeader | AttachRejected, MAX_NODE_FRAME_BYTES, HEARTBEAT_SECONDS)
    while True:
        try:
            address = member.tags["rpc_addr"]
            async with endpoint.connect(dialer, name, keys, address, member.name, CONNECT_TIMEOUT_SECONDS) as channel:
                await _run_session(sessions, clocks, channel, store, attempts)
        except _ForeignStoreError as error:
            if str(error) != refusal:
                log.warning("a node refuses runs from this leader: %s", error, extra={"peer": member.name})
            refusal = str(error)
            await asyncio.sleep(MAX_RETRY_SECONDS)
        except (ChannelError, ClientError, OSError) as error:
            attempts.failed(str(error) or "it doesn't answer in time")
        await attempts.wait()


async def _run_session(
    sessions: NodeSessions,
    clocks: NodeClocks,
    channel: RpcChannel[ToLeader | AttachRejected],
    store: StoreId | None,
    attempts: _ConnectAttempts,
) -> None:
    clocks.record_offset(channel.peer, channel.offset)
    session = sessions.attach(channel.peer, lambda attach: RemoteSession(channel, replace(attach, store=store)))

    def handle(message: ToLeader | AttachRejected) -> None:
        if isinstance(message, AttachRejected):
            if message.refusal:
                raise _ForeignStoreError(message.refusal)
            raise OutdatedEpochError(channel.peer, message.epoch)
        sessions.receive(session, clocks.correct_times(channel.peer, message))

    try:
        await run_channel(channel, handle)
    finally:
        if session.node in sessions.spools:  # Otherwise the node has accepted the connection, but not the session.
            attempts.succeeded()
        sessions.detach(session)


async def keep_local_session(sessions: NodeSessions, node: Node) -> None:
    """Stay in session with the node in this process until cancelled. Raises OutdatedEpochError like `keep_session`."""
    attempts = _ConnectAttempts(node.name, sessions)
    while True:
        try:
            session = sessions.attach(node.name, lambda attach: LocalSession(node, attach, sessions.receive))
        except StaleEpochError as error:
            raise OutdatedEpochError(node.name, error.seen) from error
        except OSError as error:
            attempts.failed(str(error))
        else:
            attempts.succeeded()
            await session.ended.wait()
            sessions.detach(session)
        await attempts.wait()
