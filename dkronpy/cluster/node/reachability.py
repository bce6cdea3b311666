"""Finds the ports that a firewall or NAT closes between a node and the servers.

Each node regularly asks each server to try its ports. It asks by gossip's TCP port, because that is the one connection
that every node has made to join. So both sides learn the result, and the server knows that the node runs even while
gossip reports it as failed."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from dkronpy.cluster.gossip.context import UnreachableError
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.options.later_options import RELEASES_UP_TO_0_3
from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.net.sockets import probe_connection
from dkronpy.util.periodic import run_periodically

log = logging.getLogger(__name__)

CHECK_INTERVAL_SECONDS: Final = 15.0
CHECK_SPACING_SECONDS: Final = 0.2
"""The average time between two checks on a server. It lengthens the interval in large clusters."""
PROBE_TIMEOUT_SECONDS: Final = 4.0
_TICK_SECONDS: Final = 1.0
_INTERVALS_UNTIL_FORGOTTEN: Final = 4


class _CheckRequest(msgspec.Struct, frozen=True):
    """It has no address, so that a server tries nothing but what a member advertises."""

    node: str
    has_session: bool


class PortReport(msgspec.Struct, frozen=True):
    """The result of one check. `problem` says what is closed and what to do, and is empty if all is open."""

    problem: str = ""
    blocks_runs: bool = False
    is_answer: bool = True
    """False if the request for the check did not get through."""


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
    """The results of checks by the other node's name. A result counts once it repeats, because a node may have been
    starting or busy. Each change is logged once."""

    def __init__(self) -> None:
        self.closed: dict[str, PortReport] = {}
        self._checked_at: dict[str, float] = {}
        self._latest: dict[str, PortReport] = {}

    def record(self, peer: str, report: PortReport) -> None:
        if report == self._latest.get(peer) and not self.is_settled(peer):
            if report.problem:
                log.warning("%s", report.problem)
                self.closed[peer] = report
            else:
                log.info("the ports between this node and %s are open again", peer)
                del self.closed[peer]
        self._latest[peer] = report
        self._checked_at[peer] = _now()

    def is_settled(self, peer: str) -> bool:
        """Return whether there is a result, and it needs no repetition."""
        return self._latest.get(peer) == self.closed.get(peer, PortReport())

    def is_due(self, peer: str, oldest: float) -> bool:
        return not self.is_settled(peer) or self._checked_at[peer] < oldest

    def forget_before(self, oldest: float) -> None:
        for peer in [peer for peer, at in self._checked_at.items() if at < oldest]:
            for table in (self.closed, self._checked_at, self._latest):
                table.pop(peer, None)


class Reachability:
    """`own` has what each server has found out about this node. On a server, `others` has what it has found itself."""

    def __init__(
        self, name: str, gossip: Gossip, nodes: Callable[[], Sequence[Member]], has_session: Callable[[], bool]
    ) -> None:
        self._name = name
        self._gossip = gossip
        self._nodes = nodes
        self._has_session = has_session
        self._pinged_at: dict[str, float] = {}
        """When each node's last ping has arrived, if that was recently."""
        self.own = PortFindings()
        self.others = PortFindings()

    def problems(self) -> list[str]:
        """Return this node's problems. If only some servers can't be asked, they are to blame, and say so."""
        closed = self.own.closed
        reaches_some = any(self._can_ask(node) and node.is_alive and node.name not in closed for node in self._nodes())
        return [report.problem for report in closed.values() if report.is_answer or not reaches_some]

    def is_checking(self) -> bool:
        """Return whether the result of a live server is still missing."""
        return any(
            self._can_ask(node) and node.is_alive and not self.own.is_settled(node.name) for node in self._nodes()
        )

    async def run(self) -> None:
        self._gossip.driver.on_request = self._answer
        self._gossip.driver.on_ping = lambda name: self._pinged_at.update({name: _now()})
        await run_periodically(self._run_due_checks, _TICK_SECONDS, wait_first=True)

    async def _run_due_checks(self) -> None:
        nodes = {node.name: node for node in self._nodes()}
        me = nodes[self._name]
        interval = max(CHECK_INTERVAL_SECONDS, len(nodes) * CHECK_SPACING_SECONDS)
        now = _now()
        self._pinged_at = {name: at for name, at in self._pinged_at.items() if at > now - interval}
        for findings in (self.own, self.others):
            findings.forget_before(now - interval * _INTERVALS_UNTIL_FORGOTTEN)
        async with asyncio.TaskGroup() as group:
            for name, node in nodes.items():
                is_heard = self._has_pinged(node, now - PROBE_TIMEOUT_SECONDS)
                if self._can_ask(node) and (node.is_alive or is_heard) and self.own.is_due(name, now - interval):
                    group.create_task(self._request_check(me, node))
                elif is_heard and me.is_server and _is_old(node) and self.others.is_due(name, now - interval):
                    group.create_task(self._check_ports(me, node, node.addr))

    def _has_pinged(self, node: Member, since: float) -> bool:
        return self._pinged_at.get(node.name, since) > since

    def _can_ask(self, node: Member) -> bool:
        return node.is_server and node.name != self._name and not _is_old(node)

    async def _request_check(self, me: Member, server: Member) -> None:
        driver = self._gossip.driver
        begun = _now()
        async with asyncio.TaskGroup() as group:
            # The server watches for these datagrams.
            pinging = group.create_task(driver.ping_by_udp(server, PROBE_TIMEOUT_SECONDS))
            try:
                request = msgspec.json.encode(_CheckRequest(self._name, self._has_session()))
                response = await driver.ask(server, request, 2 * PROBE_TIMEOUT_SECONDS)
                self.own.record(server.name, msgspec.json.decode(response, type=PortReport))
            except msgspec.DecodeError:
                log.debug("%s does not know this node yet", server.name)
            except UnreachableError:
                problem = _describe_closed(me, server, f"TCP port {server.port} (gossip)")
                if not await pinging:
                    if not self._has_pinged(server, begun):
                        return  # it is simply down
                    problem += f", also for UDP, or correct the --advertise-addr of {server.name}"
                self.own.record(server.name, PortReport(problem, is_answer=False))

    async def _answer(self, body: bytes, source: str) -> bytes:
        nodes = {node.name: node for node in self._nodes()}
        try:
            request = msgspec.json.decode(body, type=_CheckRequest)
            node = nodes[request.node]
        except (msgspec.DecodeError, ValueError, RecursionError, KeyError):
            return b""
        report = await self._check_ports(nodes[self._name], node, source, has_session=request.has_session)
        return msgspec.json.encode(report)

    async def _check_ports(self, me: Member, node: Member, source: str, *, has_session: bool = False) -> PortReport:
        begun = _now()
        rpc, tcp, udp = await asyncio.gather(
            _is_open(node.tags["rpc_addr"]),
            self._gossip.driver.ping_by_tcp(node, PROBE_TIMEOUT_SECONDS),
            self._gossip.driver.ping_by_udp(node, PROBE_TIMEOUT_SECONDS),
        )
        is_heard = self._has_pinged(node, begun) or _is_old(node)
        problem = describe_ports(me, node, source, rpc=rpc, tcp=tcp, udp=udp, udp_from_node=is_heard)
        # A session with the leader may be older than the firewall's rule.
        report = PortReport(problem, blocks_runs=not ((rpc or has_session) and (tcp or udp)))
        self.others.record(node.name, report)
        return report


def _now() -> float:
    return asyncio.get_running_loop().time()


def _is_old(node: Member) -> bool:
    """Such a node neither asks nor answers. Its pings tell a server that it runs."""
    return node.tags["dkron_version"] in RELEASES_UP_TO_0_3


async def _is_open(address: str) -> bool:
    try:
        return not await probe_connection(f"tcp://{join_host_port(*split_host_port(address))}", PROBE_TIMEOUT_SECONDS)
    except ValueError:  # a member can advertise anything
        return False
