"""The leader's end of the agents that dial out: enrols them, admits them to a session, and notes who is connected."""

import asyncio
import logging
import re
import ssl
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.cluster.dialling import authority
from dkronpy.cluster.dialling import messages as dialling
from dkronpy.cluster.dialling.messages import Denial, EnrolmentRequest, FromAgent, Greeting, StatusReport, StatusRequest
from dkronpy.cluster.dialling.screening import ForbiddenMessageError, screen
from dkronpy.cluster.dialling.tunnel import SILENCE_SECONDS, Tunnel
from dkronpy.cluster.leader.sessions import NodeClocks, NodeSessions
from dkronpy.cluster.node.fault_rpc import truncate_faults
from dkronpy.cluster.rpc.channel import ChannelError, ClockOffset, RpcChannel, Socket, run_channel
from dkronpy.cluster.rpc.join_token import list_server_urls
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.nodes.enrolment import DEFAULT_TAGS, Enrolment, Presence, select_announced
from dkronpy.core.model.nodes.member import NODE_NAME_PATTERN, Member
from dkronpy.core.model.nodes.messages import Attach, AttachRejected, DispatchBatch, ToNode
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.writers.enrolments import EnrolmentError
from dkronpy.storage.catalog.writers.secrets import NoKeyError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import cancel_and_wait, run_for_each, start_critical_task

log = logging.getLogger(__name__)

AWAY_AFTER_SECONDS: Final = 10.0
"""An agent that connects again within this time, as after a failover, never counts as failed."""
_PRESENCE_INTERVAL_SECONDS: Final = 1.0
_CONCURRENT_WRITES: Final = 32
_MAX_FAULT_KINDS: Final = 10
_FAULT_KIND_PATTERN: Final = re.compile(r"[a-z-]{1,40}")


class OutboundSession:
    """A session with an agent that has dialled in. It gets a secret only once the store says so, so that the list of
    its secrets is complete whenever it is revoked."""

    encrypted = True

    def __init__(
        self, channel: RpcChannel[FromAgent], enrolment: Enrolment, presence: Presence, is_server: Callable[[str], bool]
    ) -> None:
        self._is_server = is_server
        self.node = channel.peer
        self.key = enrolment.key
        self.presence = presence
        self.channel = channel
        self.close = channel.close
        self._noted_secrets = set(enrolment.secrets)
        self._held: list[ToNode] = []
        self._is_holding = asyncio.Event()

    def begin(self, store: StoreId | None, attach: Attach) -> OutboundSession:
        self.send(replace(attach, store=store))
        return self

    def send(self, message: ToNode) -> None:
        if isinstance(message, DispatchBatch) and self._is_server(self.node):  # A new server has taken its name.
            self.close()
        elif self._held or self._find_new_secrets(message):
            self._held.append(message)
            self._is_holding.set()
        else:
            self.channel.send(message)

    def _find_new_secrets(self, message: ToNode) -> set[str]:
        dispatches = message.orders if isinstance(message, DispatchBatch) else ()
        return {name for dispatch in dispatches for name in dispatch.secrets} - self._noted_secrets

    async def note_secrets(self, catalog: Catalog) -> None:
        """Release the held messages, until cancelled. A failure of the store ends the session."""
        try:
            while await self._is_holding.wait():
                while names := {name for message in self._held for name in self._find_new_secrets(message)}:
                    await catalog.enrolments.note_secrets(self.node, self.key, names)
                    self._noted_secrets |= names
                self._is_holding.clear()
                for message in self._held:
                    self.channel.send(message)
                self._held.clear()
        except StoreError as error:
            log.warning("can't note which secrets a node gets: %s", error, extra={"peer": self.node})
        finally:
            self.close()


@dataclass(eq=False, repr=False)
class AgentHub:
    """Accepts the connections of agents that dial out, for one term of the leader. `_peers` returns the members that
    gossip knows, whose names such an agent may not take."""

    _catalog: Catalog
    _settings: Callable[[], Settings]
    _peers: Callable[[], Sequence[Member]]
    _sessions: NodeSessions
    _clocks: NodeClocks
    _store: StoreId | None

    def __post_init__(self) -> None:
        self._enrolments = self._catalog.enrolments
        self._connected: dict[str, OutboundSession] = {}
        self._missed_since: dict[str, tuple[float, TimeNs]] = {}
        """When each absent agent was first missed, on the monotonic clock and on the wall clock."""
        self._context: tuple[str, ssl.SSLContext] | None = None
        self._has_ended = False

    async def run(self) -> None:
        mirror = self._catalog.mirror
        noting = run_periodically(
            self._note_presences, _PRESENCE_INTERVAL_SECONDS, retry_on=StoreError, warning="can't note who is connected"
        )
        try:
            with mirror.subscribed(self._end_revoked, mirror.keys.enrolment, mirror.keys.revocation):
                async with asyncio.TaskGroup() as group:
                    start_critical_task(group, noting, "the presence of agents")
                    await run_periodically(self._probe, dialling.PROBE_INTERVAL_SECONDS)
        finally:
            self._has_ended = True
            for session in [*self._connected.values()]:
                self._end(session)

    async def serve(self, socket: Socket, address: str) -> None:
        """Handle one connection, until it ends."""
        try:
            async with asyncio.timeout(2 * SILENCE_SECONDS):
                tunnel = Tunnel(socket, self._load_context())
                session = await self._open(tunnel, address)
            if session is not None:
                await self._run_session(session)
        except NoKeyError:
            log.warning("an agent can't connect: this cluster has issued no token for agents, or lacks its former key")
        except (ChannelError, OSError, StoreError) as error:
            log.debug("the connection of an agent at %s has ended: %r", address, error)

    def _load_context(self) -> ssl.SSLContext:
        certificate, key = self._catalog.authority.read()
        if self._context is None or self._context[0] != certificate:
            self._context = certificate, authority.build_server_context(certificate, key, self._settings().data_dir)
        return self._context[1]

    def _audit_refusal(self, node: str, reason: str, by: str = "") -> Denial:
        self._catalog.auditor.record(by, AuditAction.REFUSED, ObjectKind.NODE, node, reason)
        return Denial(reason)

    def _find_peer(self, node: str) -> Member | None:
        return next((peer for peer in self._peers() if peer.name == node), None)

    # ---- The beginning of a connection.

    async def _open(self, tunnel: Tunnel, address: str) -> OutboundSession | None:
        certificate = await tunnel.shake_hands()
        if certificate is None:
            await tunnel.send(await self._enrol(await tunnel.expect(EnrolmentRequest), address))
            return None
        node, key = authority.identify(certificate)
        greeting: Greeting = await tunnel.expect(Greeting)
        if isinstance(enrolment := self._authorize(node, key), Denial):
            await tunnel.send(enrolment)
            return None
        urls = list_server_urls(self._settings().public_url, self._peers())
        probe = StatusRequest(time.time_ns())
        await tunnel.send(dialling.Welcome(urls, DEFAULT_TAGS | enrolment.tags, probe))
        faults = self._read_report(node, await tunnel.expect(StatusReport))
        presence = Presence(address, select_announced(greeting.tags), faults)
        if (previous := enrolment.presence.address) not in ("", address):
            detail = f"connects from a new address, instead of {previous}"
            self._catalog.auditor.record(node, AuditAction.CHANGED, ObjectKind.NODE, node, detail)
        self._missed_since.pop(node, None)
        await self._enrolments.note_presence(node, key, presence)
        return OutboundSession(tunnel.open_channel(node, FromAgent), enrolment, presence, self._is_server)

    def _authorize(self, node: str, key: str) -> Enrolment | Denial:
        enrolment = self._enrolments.find(node)
        if enrolment is None or enrolment.key != key:
            return self._audit_refusal(
                node, "its key was revoked or replaced, or is unknown: it needs a new join token"
            )
        return self._audit_refusal(node, "a server has its name") if self._is_server(node) else enrolment

    def _is_server(self, node: str) -> bool:
        return any(peer.name == node and peer.is_server for peer in self._peers())

    async def _enrol(self, request: EnrolmentRequest, address: str) -> dialling.Enrolled | Denial:
        node = by = ""
        try:
            token = self._enrolments.check_token(request.token, request.secret)
            by = request.token
            if not NODE_NAME_PATTERN.fullmatch(token.node or request.node):
                raise EnrolmentError("the node's name is invalid")
            node = token.node or request.node
            certificate = authority.certify(self._catalog.authority.read()[1], node, request.public_key)
            await self._enrolments.enrol(node, request.public_key.hex(), by, token, request.tags, self._find_peer(node))
        except (EnrolmentError, ValueError) as error:
            return self._audit_refusal(node, str(error), by)
        self._catalog.tokens.uses.note(by, address)
        return dialling.Enrolled(node, certificate)

    # ---- Sessions.

    async def _run_session(self, session: OutboundSession) -> None:
        # Nothing is awaited between this check and the session, which `_end_revoked` watches from then on.
        if self._has_ended or isinstance(self._authorize(session.node, session.key), Denial):
            return
        if (previous := self._connected.get(session.node)) is not None:  # Its link has probably died unnoticed.
            self._end(previous)
        self._connected[session.node] = self._sessions.attach(session.node, partial(session.begin, self._store))
        noting = asyncio.create_task(session.note_secrets(self._catalog), name="the secrets of a node")
        try:
            await run_channel(session.channel, partial(self._handle, session))
        finally:
            self._end(session)
            await cancel_and_wait(noting)

    def _end(self, session: OutboundSession) -> None:
        session.close()
        self._sessions.detach(session)
        if self._connected.get(session.node) is session:
            del self._connected[session.node]

    def _end_revoked(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if (session := self._connected.get(change.name)) is not None:
                enrolment = self._enrolments.find(session.node)
                if enrolment is None or enrolment.key != session.key:
                    self._end(session)

    def _handle(self, session: OutboundSession, message: FromAgent) -> None:
        node = session.node
        if isinstance(message, StatusReport):
            session.presence = replace(session.presence, faults=self._read_report(node, message))
        elif isinstance(message, AttachRejected):  # Unlike other nodes, it can't make the leader step down.
            reason = message.refusal[:200] or f"it has seen epoch {message.epoch}"
            log.warning("a node refuses runs from this leader: %r", reason, extra={"peer": node})
            raise ChannelError(reason)
        else:
            try:
                self._sessions.receive(session, screen(node, self._clocks.correct_times(node, message)))
            except ForbiddenMessageError as error:
                raise ChannelError(self._audit_refusal(node, str(error), node).reason) from error

    def _read_report(self, node: str, report: StatusReport) -> dict[str, list[str]]:
        """Note the node's clock, and return its faults."""
        error = abs(time.time_ns() - report.asked_at) // 2
        self._clocks.record_offset(node, ClockOffset(report.at - report.asked_at - error, error))
        kinds = islice(filter(_FAULT_KIND_PATTERN.fullmatch, report.faults), _MAX_FAULT_KINDS)
        return truncate_faults({kind: report.faults[kind] for kind in kinds})

    def _probe(self) -> None:
        request = StatusRequest(time.time_ns())
        for session in self._connected.values():
            session.channel.send(request)

    async def _note_presences(self) -> None:
        due = [node for node, one in self._enrolments.list_valid().items() if self._presence(node, one) != one.presence]

        async def note(node: str) -> None:
            if (enrolment := self._enrolments.find(node)) is not None:
                await self._enrolments.note_presence(node, enrolment.key, self._presence(node, enrolment))

        if due:
            await run_for_each(due, note, _CONCURRENT_WRITES)

    def _presence(self, node: str, enrolment: Enrolment) -> Presence:
        stored = enrolment.presence
        if (session := self._connected.get(node)) is not None or stored.away_since:
            self._missed_since.pop(node, None)
            return stored if session is None else session.presence
        missed_at, since = self._missed_since.setdefault(node, (time.monotonic(), self._catalog.now()))
        return stored if time.monotonic() - missed_at < AWAY_AFTER_SECONDS else replace(stored, away_since=since)
