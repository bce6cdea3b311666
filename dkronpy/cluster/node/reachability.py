"""Finds the ports that a firewall or NAT closes between a node and the servers.

A node asks each server to try its ports. It asks by gossip's TCP port, because that is the one connection that every
node has made to join. So both sides learn the result, and the server knows that the node runs even while gossip
reports it as failed."""

import asyncio
import logging
import time
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from dkronpy.cluster.gossip.codec.messages import StreamRefusal
from dkronpy.cluster.gossip.context import RejectedError, UnreachableError
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.net.sockets import probe_connection
from dkronpy.util.periodic import aligned_delay

log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 15.0
CHECK_SPACING_SECONDS: Final = 0.2
"""A round takes at least this long for each node, which limits a server's work if all nodes have faults."""
ROUNDS_PER_ROUTINE_CHECK: Final = 20
"""A node that sees no sign of a fault skips the other rounds."""
PROBE_TIMEOUT_SECONDS: Final = 4.0
_STAYING_STATUSES: Final = (MemberStatus.ALIVE, MemberStatus.FAILED)
_TICK_SECONDS: Final = 1.0
_ROUNDS_UNTIL_FORGOTTEN: Final = 4


class _CheckRequest(msgspec.Struct, frozen=True):
    """It has no address, so that a server tries nothing but what a member advertises."""

    node: str
    has_session: bool


class PortReport(msgspec.Struct, frozen=True):
    """The result of one check. `problem` says what is closed and what to do, and is empty if all is open."""

    problem: str = ""
    blocks_runs: bool = False
    flaps: bool = False
    """Whether the node gets no gossip at all, so that it keeps failing and joining."""
    is_answer: bool = True
    """False if the request for the check did not get through."""


_ALL_OPEN: Final = PortReport()


def describe_ports(
    server: Member, node: Member, source: str, *, rpc: bool, tcp: bool, udp: bool, udp_from_node: bool
) -> str:
    """Describe the server's attempts to reach the node's ports. `source` is the host that the request came from."""
    ports = {
        f"TCP port {node.tags['rpc_addr'].rpartition(':')[2]} (RPC)": rpc,
        f"TCP port {node.port} (gossip)": tcp,
        # Without datagrams from the node, a missing answer says nothing about those to the node.
        f"UDP port {node.port} (gossip)": udp or not udp_from_node,
    }
    problems: list[str] = []
    if closed := [port for port, is_open in ports.items() if not is_open]:
        problems.append(_describe_closed(server, node, ", ".join(closed)))
        if source != node.addr and not tcp:
            problems.append(
                f"{node.name} connects from {source}, so its --advertise-addr may be wrong. If it is behind NAT, "
                "forward these ports and advertise the outer address, or use a VPN"
            )
    if not (udp or udp_from_node):
        problems.append(_describe_closed(node, server, f"UDP port {server.port} (gossip)"))
    return "; ".join(problems)


def _describe_closed(sender: Member, receiver: Member, ports: str) -> str:
    return f"the node {sender.name} can't reach {receiver.name} at {receiver.addr}: open {ports} in that direction"


class PortFindings:
    """The results of checks by the other node's name. A problem only counts once it repeats, because a node may have
    been starting or busy. Each change is logged once."""

    def __init__(self) -> None:
        self.latest: dict[str, PortReport] = {}
        self.closed: dict[str, PortReport] = {}
        self._checked_at: dict[str, float] = {}

    def record(self, peer: str, report: PortReport) -> None:
        if not report.problem:
            if self.closed.pop(peer, None):
                log.info("the ports between this node and %s are open again", peer)
        elif report == self.latest.get(peer):
            if self.is_unconfirmed(peer):
                log.warning("%s", report.problem)
            self.closed[peer] = report
        self.latest[peer] = report
        self._checked_at[peer] = time.monotonic()

    def is_unconfirmed(self, peer: str) -> bool:
        """Return whether the last check has found a new problem."""
        return self.latest.get(peer, _ALL_OPEN).problem != self.closed.get(peer, _ALL_OPEN).problem

    def is_open(self, peer: str) -> bool:
        return self.latest.get(peer) == _ALL_OPEN

    def forget(self, members: Container[str], oldest: float) -> None:
        """Forget former members, and the problems that were last seen before `oldest`."""
        for peer, at in list(self._checked_at.items()):
            if peer not in members or (at < oldest and not self.is_open(peer)):
                for table in (self.latest, self.closed, self._checked_at):
                    table.pop(peer, None)


@dataclass(eq=False, repr=False)
class Reachability:
    """`own` has what each server has found out about this node. On a server, `others` has what it has found itself."""

    _name: str
    _gossip: Gossip
    _nodes: Callable[[], Sequence[Member]]
    _has_session: Callable[[], bool]
    _is_stopping: Callable[[], bool]

    def __post_init__(self) -> None:
        self.own = PortFindings()
        self.others = PortFindings()
        self._round = 0
        self._round_ends_at = 0.0
        self._due: set[str] = set()
        """The nodes with which this round still needs a check."""

    def problems(self) -> list[str]:
        """Return this node's problems. If only some servers can't be asked, they are to blame, and say so."""
        closed = self.own.closed
        reaches_some = closed and any(name not in closed for name in self._live_servers())
        return [report.problem for report in closed.values() if report.is_answer or not reaches_some]

    def is_checking(self) -> bool:
        """Return whether this node waits for its first result, or for the confirmation of a problem."""
        return any(not self.own.latest or self.own.is_unconfirmed(name) for name in self._live_servers())

    def with_steady_status(self, members: Sequence[Member]) -> Sequence[Member]:
        """Return the members as users should see them: one that flaps is alive if it gets runs, and otherwise failed.
        The leader uses gossip's own status."""

        def steady(member: Member) -> Member:
            report = self.others.closed.get(member.name, _ALL_OPEN)
            if report.flaps and member.status in _STAYING_STATUSES:
                return member.with_status(MemberStatus.FAILED if report.blocks_runs else MemberStatus.ALIVE)
            return member

        return [*map(steady, members)] if self.others.closed else members

    async def run(self) -> None:
        self._gossip.driver.on_request = self._answer
        while True:
            is_done = self.own.latest and not self._due
            rest = self._round_ends_at - time.monotonic() if is_done else 0.0
            await asyncio.sleep(aligned_delay(max(rest, _TICK_SECONDS)))
            if not self._is_stopping():
                await self._run_due_checks()

    def _begin_round(self) -> None:
        driver = self._gossip.driver
        nodes = self._staying_nodes()
        seconds = max(ROUND_SECONDS, len(nodes) * CHECK_SPACING_SECONDS)
        self._round += 1
        self._round_ends_at = time.monotonic() + seconds
        for findings in (self.own, self.others):
            findings.forget(nodes, time.monotonic() - seconds * _ROUNDS_UNTIL_FORGOTTEN)
        checks_all = driver.has_missed_ack or not self._has_session() or self._round % ROUNDS_PER_ROUTINE_CHECK == 0
        driver.has_missed_ack = False
        driver.pinged_at = {name: at for name, at in driver.pinged_at.items() if name in nodes}
        self._due = set()
        for name, node in nodes.items():
            if self._can_ask(node) and (checks_all or not (node.is_alive and self.own.is_open(name))):
                self._due.add(name)

    async def _run_due_checks(self) -> None:
        if time.monotonic() >= self._round_ends_at:
            self._begin_round()
        if not self.own.latest:  # A node that has just joined does not wait for the next round.
            self._due.update(self._live_servers())
        if not self._due:
            return
        nodes = self._staying_nodes()
        async with asyncio.TaskGroup() as group:
            for name in self._due & nodes.keys():
                group.create_task(self._check(nodes[self._name], nodes[name]))

    async def _check(self, me: Member, peer: Member) -> None:
        """Run a check if the peer seems to run. It stays due otherwise, or if it finds a new problem."""
        is_heard = self._has_pinged(peer, time.monotonic() - PROBE_TIMEOUT_SECONDS)
        if self._can_ask(peer) and (peer.is_alive or is_heard):
            await self._request_check(me, peer)
            if not self.own.is_unconfirmed(peer.name):
                self._due.discard(peer.name)

    def _staying_nodes(self) -> dict[str, Member]:
        """Return this node and those that don't leave. A leaving node gossips on after it has closed its RPC port."""
        return {
            node.name: node for node in self._nodes() if node.status in _STAYING_STATUSES or node.name == self._name
        }

    def _live_servers(self) -> list[str]:
        return [node.name for node in self._nodes() if self._can_ask(node) and node.is_alive]

    def _has_pinged(self, node: Member, since: float) -> bool:
        return self._gossip.driver.pinged_at.get(node.name, since) > since

    def _can_ask(self, node: Member) -> bool:
        return node.is_server and node.name != self._name

    async def _request_check(self, me: Member, server: Member) -> None:
        driver = self._gossip.driver
        begun = time.monotonic()
        async with asyncio.TaskGroup() as group:
            # The server watches for these datagrams.
            pinging = group.create_task(driver.ping_by_udp(server, PROBE_TIMEOUT_SECONDS))
            try:
                request = msgspec.json.encode(_CheckRequest(self._name, self._has_session()))
                response = await driver.ask(server, request, 2 * PROBE_TIMEOUT_SECONDS)
                self.own.record(server.name, msgspec.json.decode(response, type=PortReport))
            except msgspec.DecodeError:
                log.debug("%s does not know this node yet", server.name)
            except RejectedError:  # The keys differ, which is no fault of the ports.
                self.own.record(server.name, _ALL_OPEN)
            except UnreachableError:
                problem = _describe_closed(me, server, f"TCP port {server.port} (gossip)")
                if not await pinging:
                    if not self._has_pinged(server, begun):
                        return  # it is simply down
                    problem += f", also for UDP, or correct the --advertise-addr of {server.name}"
                self.own.record(server.name, PortReport(problem, is_answer=False))

    async def _answer(self, body: bytes, source: str) -> bytes:
        nodes = self._staying_nodes()
        try:
            request = msgspec.json.decode(body, type=_CheckRequest)
            node = nodes[request.node]
        except msgspec.DecodeError, ValueError, RecursionError, KeyError:
            return b""
        report = await self._check_ports(nodes[self._name], node, source, has_session=request.has_session)
        return msgspec.json.encode(report)

    async def _check_ports(self, me: Member, node: Member, source: str, *, has_session: bool = False) -> PortReport:
        begun = time.monotonic()
        rpc, tcp_answer, udp = await asyncio.gather(
            _is_open(node.tags["rpc_addr"]),
            self._gossip.driver.ping_by_tcp(node, PROBE_TIMEOUT_SECONDS),
            self._gossip.driver.ping_by_udp(node, PROBE_TIMEOUT_SECONDS),
        )
        if isinstance(tcp_answer, StreamRefusal):  # Without this server's key, it ignores datagrams that do arrive.
            report = _ALL_OPEN
        else:
            tcp = tcp_answer is not None
            is_heard = self._has_pinged(node, begun)
            problem = describe_ports(me, node, source, rpc=rpc, tcp=tcp, udp=udp, udp_from_node=is_heard)
            # A session with the leader may be older than the firewall's rule.
            report = PortReport(problem, blocks_runs=not (rpc or has_session), flaps=not (tcp or udp))
        self.others.record(node.name, report)
        return report


async def _is_open(address: str) -> bool:
    try:
        return not await probe_connection(f"tcp://{join_host_port(*split_host_port(address))}", PROBE_TIMEOUT_SECONDS)
    except ValueError:  # a member can advertise anything
        return False
