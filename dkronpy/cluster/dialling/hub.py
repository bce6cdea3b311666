"""The leader's end of the agents that dial out: admits them to a session, and notes who is connected.

An agent learns all that it needs when a connection begins. So to tell it something, the hub ends its session."""

import asyncio
import logging
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Final
from weakref import WeakValueDictionary

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.cluster.dialling import authority
from dkronpy.cluster.dialling import messages as dialling
from dkronpy.cluster.dialling.admission import Admission
from dkronpy.cluster.dialling.authority import Credential
from dkronpy.cluster.dialling.certificates import REFUSED_SHOWN_SECONDS, ServerCertificates, Signer
from dkronpy.cluster.dialling.messages import (
    Denial,
    EnrolmentRequest,
    FromAgent,
    Greeting,
    Reaction,
    StatusReport,
    StatusRequest,
    Welcome,
)
from dkronpy.cluster.dialling.screening import ForbiddenMessageError, screen
from dkronpy.cluster.dialling.session import OutboundSession
from dkronpy.cluster.dialling.tunnel import SILENCE_SECONDS, Tunnel
from dkronpy.cluster.leader.sessions import NodeClocks, NodeSessions
from dkronpy.cluster.node.fault_rpc import truncate_faults
from dkronpy.cluster.rpc.channel import ChannelError, ClockOffset, Socket, run_channel
from dkronpy.cluster.rpc.join_token import list_server_urls
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.nodes.enrolment import DEFAULT_TAGS, Enrolment, Presence, select_announced
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import AttachRejected, Inventory, LeaseRequest
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.model.records import Epoch
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.periodic import run_periodically
from dkronpy.util.plain_text import to_single_line
from dkronpy.util.tasks import cancel_and_wait, run_for_each, start_critical_task

log = logging.getLogger(__name__)

AWAY_AFTER_SECONDS: Final = 10.0
"""An agent that connects again within this time, as after a failover, never counts as failed."""
_REVIEW_INTERVAL_SECONDS: Final = 1.0
_PRUNE_INTERVAL_SECONDS: Final = 600.0
_QUIET_SECONDS: Final = 1.0
"""An agent without runs that has reported nothing for this long has no output left to send."""
_CONCURRENT_WRITES: Final = 32
_MAX_EPOCH: Final = 1 << 50
_MAX_FAULT_KINDS: Final = 10
_FAULT_KIND_PATTERN: Final = re.compile(r"[a-z-]{1,40}")
_COPY_MESSAGE: Final = (
    "another machine with the same key is connected, so this one is a copy of its disk: "
    "stop this agent, empty its data directory, and start it with a join token"
)


@dataclass(eq=False, repr=False)
class AgentHub:
    """Lives as long as the leader's `_sessions`. `_peers` returns the members that gossip knows, and `_is_held` whether
    another cluster is in charge of the jobs."""

    _catalog: Catalog
    _certificates: ServerCertificates
    _settings: Callable[[], Settings]
    _peers: Callable[[], Sequence[Member]]
    _is_held: Callable[[], bool]
    _epoch: Versioned[Epoch]
    _store: StoreId | None
    _sessions: NodeSessions
    _clocks: NodeClocks

    def __post_init__(self) -> None:
        self._enrolments = self._catalog.enrolments
        self._admission = Admission(self._catalog, self._peers)
        self._connected: dict[str, OutboundSession] = {}
        self._turns = WeakValueDictionary[str, asyncio.Lock]()
        """Two machines with the same key are admitted one after the other."""
        self._missed_since: dict[str, tuple[float, TimeNs]] = {}
        """When each absent agent was first missed, on the monotonic clock and on the wall clock."""
        self._copy_seen: dict[str, float] = {}
        """When a copy of each agent was last refused, on the monotonic clock."""
        self._has_ended = False

    async def run(self) -> None:
        mirror = self._catalog.mirror
        write = partial(run_periodically, only_if=lambda: not self._find_active_urls(), retry_on=StoreError)
        try:
            with mirror.subscribed(self._end_ended, mirror.keys.enrolment, mirror.keys.revocation):
                async with asyncio.TaskGroup() as group:
                    for work, seconds, subject in (
                        (self._note_presences, _REVIEW_INTERVAL_SECONDS, "the presence of agents"),
                        (self._certificates.renew, _REVIEW_INTERVAL_SECONDS, "the servers' certificate"),
                        (self._enrolments.prune, _PRUNE_INTERVAL_SECONDS, "the list of agents"),
                    ):
                        start_critical_task(group, write(work, seconds, warning=f"can't update {subject}"), subject)
                    ending = run_periodically(self._end_outdated, _REVIEW_INTERVAL_SECONDS)
                    start_critical_task(group, ending, "the news for agents")
                    await run_periodically(self._probe, dialling.PROBE_INTERVAL_SECONDS)
        finally:
            self._has_ended = True
            for session in [*self._connected.values()]:
                self._end(session)

    async def serve(self, socket: Socket, address: str) -> None:
        """Handle one connection, until it ends."""
        try:
            async with asyncio.timeout(2 * SILENCE_SECONDS):
                tunnel = Tunnel(socket, self._certificates.build_context())
                outcome = await self._open(tunnel, address)
                if not isinstance(outcome, OutboundSession):
                    await tunnel.send(outcome)
                    return
            await self._run_session(outcome)
        except (ChannelError, OSError, StoreError) as error:
            log.debug("the connection of an agent at %s has ended: %r", address, error)

    # ---- Where agents belong.

    def _list_urls(self) -> list[str]:
        current = self._catalog.authority.current
        own = list_server_urls(self._settings().public_url, self._peers())
        return [*dict.fromkeys([*own, *(current.partner_urls if current else ())])]

    def _find_active_urls(self) -> Sequence[str]:
        """Return where the agents belong, if this cluster stands by for one with which it shares them."""
        current = self._catalog.authority.current
        return current.partner_urls if current and self._is_held() else ()

    def _list_busy_nodes(self) -> set[str]:
        """A cluster that stands by keeps an agent until it has the results of the runs that it has started there."""
        return {execution.node for execution in self._catalog.mirror.in_flight()}

    # ---- The beginning of a connection.

    async def _open(self, tunnel: Tunnel, address: str) -> OutboundSession | dialling.Enrolled | Denial:
        certificate = await tunnel.shake_hands()
        signers = [*self._certificates.load().values()]
        signer = next((one for one in signers if one.context is tunnel.context), None)
        if signer is None:
            raise ChannelError("its certificate has just been deleted")
        active_urls = self._find_active_urls()
        if certificate is None:
            request = await tunnel.expect(EnrolmentRequest)
            if active_urls:
                return Denial("it stands by for another cluster, so get a token from that one")
            return await self._admission.enrol(request, signer, address)
        credential = authority.identify(certificate)
        greeting: Greeting = await tunnel.expect(Greeting)
        if active_urls and credential.node not in self._list_busy_nodes():
            return Denial("it stands by for another cluster", Reaction.RETRY, [*active_urls])
        async with self._turns.setdefault(credential.node, asyncio.Lock()):
            if signer is signers[0]:  # With the key of a former certificate, a stranger could make up any machine.
                await self._admission.take_back(credential, signer, address)
            if denial := await self._find_denial(credential, greeting, address):
                return denial
            return await self._welcome(tunnel, credential, greeting, address, signer, signers[0])

    async def _find_denial(self, credential: Credential, greeting: Greeting, address: str) -> Denial | None:
        node = credential.node
        if isinstance(enrolment := self._admission.authorize(node, credential.key), Denial):
            return enrolment
        if (first := self._connected.get(node)) is not None and await first.answers():
            self._copy_seen[node] = time.monotonic()
            first.presence = replace(first.presence, copy_at=address)
            return replace(self._admission.refuse(node, _COPY_MESSAGE), reaction=Reaction.FORGET_STARTS)
        if enrolment.is_other_disk(greeting.starts) and not enrolment.presence.away_since:
            return Denial("another copy of this machine's disk was connected a moment ago", Reaction.RETRY)
        start = greeting.starts[-1]
        if greeting.is_leaving or (enrolment.left and enrolment.start in ("", start)):
            await self._enrolments.note_leave(node, by=node, start=start, on_stop=greeting.is_leaving)
            return Denial("it has left the cluster", Reaction.STOP)
        return None

    async def _welcome(
        self, tunnel: Tunnel, credential: Credential, greeting: Greeting, address: str, signer: Signer, newest: Signer
    ) -> OutboundSession | Denial:
        node, key, *_ = credential
        if isinstance(enrolment := self._admission.authorize(node, key), Denial):
            return enrolment
        welcome = Welcome(self._list_urls(), DEFAULT_TAGS | enrolment.tags, StatusRequest(time.time_ns()))
        if signer is not newest:
            certificate = authority.certify(newest.key, Credential.of(node, enrolment))
            welcome = replace(welcome, servers=bytes.fromhex(newest.id), certificate=certificate)
        await tunnel.send(welcome)
        faults = self._read_report(node, await tunnel.expect(StatusReport))
        if (previous := enrolment.presence.address) not in ("", address):
            detail = f"connects from a new address, instead of {previous}"
            self._catalog.auditor.record(node, AuditAction.CHANGED, ObjectKind.NODE, node, detail)
        presence = Presence(address, select_announced(greeting.tags), faults)
        await self._enrolments.note_arrival(node, key, presence, greeting.starts, signer.id)
        # Nothing is awaited between this check and the session, which `_end_ended` watches from then on.
        if self._has_ended:
            raise ChannelError("this server no longer leads")
        if isinstance(enrolment := self._admission.authorize(node, key), Denial):
            return enrolment
        if (silent := self._connected.get(node)) is not None:
            self._end(silent)
        channel = tunnel.open_channel(node, FromAgent)
        session = OutboundSession(channel, enrolment, welcome.urls, newest.id, self._admission.is_server)
        self._connected[node] = self._sessions.attach(node, partial(session.begin, self._store))
        return session

    # ---- Sessions.

    async def _run_session(self, session: OutboundSession) -> None:
        noting = asyncio.create_task(self._note_session(session), name="the records of a node")
        try:
            await run_channel(session.channel, partial(self._handle, session))
        finally:
            self._end(session)
            await cancel_and_wait(noting)
            if session.seen_epoch:
                await self._enrolments.outbid(session.node, session.seen_epoch, self._epoch)
            elif session.presence.refusal:
                await self._enrolments.note_refusal(session.node, session.key, session.presence.refusal)

    async def _note_session(self, session: OutboundSession) -> None:
        await session.accepted.wait()
        try:
            await self._note_presence(session.node)
        except StoreError as error:  # `_note_presences` tries again.
            log.debug("can't note that a node is back: %s", error, extra={"peer": session.node})
        await session.note_secrets(self._catalog)

    def _end(self, session: OutboundSession) -> None:
        session.close()
        self._sessions.detach(session)
        if self._connected.get(session.node) is session:
            del self._connected[session.node]

    def _end_ended(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if (session := self._connected.get(change.name)) is not None:
                enrolment = self._enrolments.find(session.node)
                if enrolment is None or enrolment.key != session.key or enrolment.left:
                    self._end(session)

    def _end_outdated(self) -> None:
        """End the sessions of agents that lack an address or the newest certificate, or belong to the other cluster."""
        if not self._connected or (current := self._catalog.authority.current) is None:
            return
        urls = set(self._list_urls())
        certificate = current.id
        busy = self._list_busy_nodes() if self._find_active_urls() else None
        quiet_since = time.monotonic() - _QUIET_SECONDS
        for node, session in [*self._connected.items()]:
            may_move = busy is not None and node not in busy and session.reported_at < quiet_since
            if may_move or session.certificate != certificate or not urls.issubset(session.urls):
                self._end(session)

    def _handle(self, session: OutboundSession, message: FromAgent) -> None:
        node = session.node
        if isinstance(message, StatusReport):
            session.note_report(message)
            session.presence = replace(session.presence, faults=self._read_report(node, message))
            return
        if isinstance(message, AttachRejected):  # Unlike other nodes, it can't make the leader step down.
            reason = to_single_line(message.refusal, 200) or f"it has seen epoch {message.epoch}"
            if message.refusal or not 0 < message.epoch < _MAX_EPOCH:
                log.warning("a node refuses runs from this leader: %r", reason, extra={"peer": node})
                session.presence = replace(session.presence, refusal=f"it refuses the leader: {reason}")
            else:
                session.seen_epoch = message.epoch
            raise ChannelError(reason)
        try:
            screened = screen(node, self._clocks.correct_times(node, message))
        except ForbiddenMessageError as error:
            raise ChannelError(self._admission.refuse(node, str(error), node).reason) from error
        if not isinstance(screened, LeaseRequest):
            session.reported_at = time.monotonic()
        self._sessions.receive(session, session.accept(screened) if isinstance(screened, Inventory) else screened)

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

    # ---- Who is connected.

    async def _note_presences(self) -> None:
        due = [node for node, one in self._enrolments.list_valid().items() if self._presence(node, one) != one.presence]
        if due:
            await run_for_each(due, self._note_presence, _CONCURRENT_WRITES)

    async def _note_presence(self, node: str) -> None:
        if (enrolment := self._enrolments.find(node)) is not None:
            await self._enrolments.note_presence(node, enrolment.key, partial(self._presence, node))

    def _presence(self, node: str, enrolment: Enrolment) -> Presence:
        presence = enrolment.presence
        if (session := self._connected.get(node)) is not None and session.accepted.is_set():
            self._missed_since.pop(node, None)
            presence = session.presence
        elif presence.away_since:
            self._missed_since.pop(node, None)
        else:
            missed_at, since = self._missed_since.setdefault(node, (time.monotonic(), self._catalog.now()))
            if time.monotonic() - missed_at >= AWAY_AFTER_SECONDS:
                presence = replace(presence, away_since=since)
        now = time.monotonic()
        if presence.copy_at and now - self._copy_seen.setdefault(node, now) > REFUSED_SHOWN_SECONDS:
            return replace(presence, copy_at="")
        return presence
