"""An agent that has the cluster's key: it joins by gossip, and serves the RPC port, where the leader connects."""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import AsyncExitStack
from typing import Final

from aiohttp import web

from dkronpy.agent import leaving, startup
from dkronpy.agent.agent import Agent, BackgroundTask
from dkronpy.agent.listening import admit_own_user, listen
from dkronpy.cluster.config import HostPort, Settings
from dkronpy.cluster.config.settings import GOSSIP_PORT
from dkronpy.cluster.discovery.providers import GossipEndpoint
from dkronpy.cluster.discovery.search import ProviderSearch, announce
from dkronpy.cluster.election import clocks
from dkronpy.cluster.gossip.codec.messages import GossipAddress
from dkronpy.cluster.gossip.context import GossipError, NameTakenError
from dkronpy.cluster.gossip.gossip import Gossip, GossipSettings
from dkronpy.cluster.gossip.profile import PROFILES
from dkronpy.cluster.node import fault_rpc, leader_session
from dkronpy.cluster.node.local_status import LocalStatus
from dkronpy.cluster.node.reachability import Reachability
from dkronpy.cluster.rpc.app import build_rpc_app
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes.member import LEAVES_ON_STOP_TAG, Member
from dkronpy.core.values.units import SECOND
from dkronpy.util.backoff import Backoff
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

LEAVE_TIMEOUT_SECONDS = 3.0


class GossipingAgent(Agent):
    _EXPLAINED_ERRORS = (*Agent._EXPLAINED_ERRORS, NameTakenError)

    def __post_init__(self) -> None:
        super().__post_init__()
        settings = self.settings
        self._leaving = False
        """Whether it was told to leave for good."""
        self._known_members: Sequence[Member] = ()
        self._known_nodes: Sequence[Member] = ()
        gossip_settings = GossipSettings(
            name=settings.node_name,
            bind=GossipAddress(settings.bind_host, settings.bind_port),
            advertise=GossipAddress(settings.advertise_host, settings.advertise_port),
            directory=settings.data_dir / "gossip",
            tags=startup.build_tags(settings, ()),
            profile=PROFILES[settings.profile],
            key=settings.encrypt,
            own_user_only=settings.cluster_is_for_own_user,
        )
        if ignored := ", ".join(name for name, value in settings.tags.items() if gossip_settings.tags[name] != value):
            log.warning("these tags are ignored, because every node sets them itself: %s; choose other names", ignored)
        self._gossip = Gossip(gossip_settings, on_change=self._on_members_changed, on_event=self._on_gossip_event)
        self._reachability = Reachability(
            settings.node_name, self._gossip, self._nodes, lambda: bool(self._node.session), self.is_stopping
        )
        self._diagnostics.closed_ports = self._reachability.problems
        self._diagnostics.hints = startup.advise_on_loopback(settings, in_container=startup.is_in_container())

    def _nodes(self) -> Sequence[Member]:
        """Return the members that run jobs. Other programs that speak Serf's gossip protocol can be members, too."""
        members = self._gossip.members()
        if members is not self._known_members:  # A server calls this for each heartbeat.
            self._known_members = members
            self._known_nodes = [m for m in members if "dkron_version" in m.tags and "rpc_addr" in m.tags]
        return self._known_nodes

    def _on_members_changed(self) -> None:
        """React to a change of the members. A worker has nothing to do."""

    def _on_gossip_event(self, event: str, payload: bytes) -> None:
        """Handle an event. Only the features of servers use them."""

    async def leave(self) -> None:
        """Leave the cluster for good and stop."""
        self._leaving = True
        self._publish_tags()
        self._stop.set()

    # ---- start

    def _check_machine(self) -> None:
        startup.check_port(self.settings.bind_host, self.settings.rpc_port, "RPC (rpc-port)")

    async def _open_network(self, stack: AsyncExitStack) -> None:
        try:
            await self._gossip.start()
        except GossipError as error:
            raise StartError(f"{error}; choose another --bind-addr if it is taken") from error
        stack.callback(self._gossip.close)

    def _list_background_tasks(self) -> list[BackgroundTask]:
        return [self._gossip.run, *super()._list_background_tasks(), self._reachability.run]

    def _start_background_tasks(self, group: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        tasks = super()._start_background_tasks(group)
        joining = join_cluster(self._gossip, self.settings)
        return [*tasks, start_critical_task(group, joining, "join", may_end=lambda: True)]

    async def _serve(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        settings = self.settings
        await listen(listeners, self._build_rpc_app(), settings.bind_host, settings.rpc_port, self._certificates.rpc)
        await super()._serve(group, listeners)

    def _build_rpc_app(self) -> web.Application:
        keys = self._gossip.keys
        name = self.settings.node_name
        app = build_rpc_app(name)
        if self.settings.cluster_is_for_own_user:
            app.middlewares.append(admit_own_user)
        app.router.add_get(leader_session.PATH, leader_session.handler(self._node, keys, self._admit_leader))
        app.router.add_get(clocks.PATH, clocks.handler(name, keys))
        app.router.add_get(fault_rpc.PATH, fault_rpc.handler(name, keys, self._diagnostics.report))
        app.router.add_get(leaving.PATH, leaving.handler(name, keys, self.leave))
        return app

    # ---- the cluster

    def _list_issues(self) -> list[str]:
        issues = super()._list_issues()
        if not any(node.is_server and node.is_alive for node in self._nodes()):
            issues.append("this node sees no server: --retry-join must name one that runs")
        elif not self._node.session:
            issues.append("no leader has connected to this node: if this lasts, run dkron status on a server")
        elif self._reachability.is_checking():
            issues.append("the servers have not tried this node's ports yet")
        return issues

    def _local_status(self) -> LocalStatus:
        status = super()._local_status()
        if len(self._nodes()) == 1:
            status.issues.extend(self._gossip.join_errors)
        return status

    def _build_tags(self) -> dict[str, str]:
        tags = super()._build_tags()
        if self.settings.leave_on_stop and not self._leaving:
            return startup.add_tag_if_fits(tags, LEAVES_ON_STOP_TAG, "1")
        return tags

    def _publish_tags(self) -> None:
        try:
            self._gossip.set_tags(self._build_tags())
        except GossipError as error:
            log.error("the new tags are invalid, the old ones stay in use: %s", error)
            self._diagnostics.invalid_settings = [f"the tags are invalid: {error}"]

    async def _say_goodbye(self) -> None:
        if not (self._leaving or self.settings.leave_on_stop):
            return
        try:
            async with asyncio.timeout(LEAVE_TIMEOUT_SECONDS):
                await self._gossip.leave()
        except TimeoutError:
            log.warning(
                "the other members may report this node as failed: there was no time to tell them that it is leaving"
            )

    def _on_stop_signal(self) -> None:
        super()._on_stop_signal()
        self._gossip.announce_stop()


# ---- Joining the cluster. Nodes are often started together, so the first retries come soon, later ones at
# `retry-interval`.

_PEER_START_SECONDS: Final = 60.0
"""For how long other nodes may be absent because they were started at about the same time."""
_FIRST_JOIN_DELAY_SECONDS: Final = 0.5


async def join_cluster(gossip: Gossip, settings: Settings) -> None:
    """Try the addresses in the setting `join` once, and those in `retry-join` until a node responds. With mDNS, a
    server also announces itself until cancelled. Raises a group with StartError after `retry-max` attempts."""
    interval = settings.retry_interval / SECOND
    async with asyncio.TaskGroup() as group:
        for lookup in settings.lookups:
            if settings.server and lookup.provider == "mdns":
                endpoint = GossipEndpoint(*gossip.address)
                start_critical_task(group, announce(lookup, settings.node_name, endpoint, interval), "mDNS")
        if settings.join:
            await gossip.join([(address.host, address.port) for address in settings.join])
        if settings.retry_join:
            await _retry_join(gossip, settings, interval)


async def _retry_join(gossip: Gossip, settings: Settings, interval: float) -> None:
    """Retry until another node is reached. All attempts within one `interval` count as one, so that the quick first
    retries don't use up `retry-max`."""
    configured = [(entry.host, entry.port) for entry in settings.retry_join if isinstance(entry, HostPort)]
    searches = [ProviderSearch(lookup) for lookup in settings.lookups]
    clock = asyncio.get_running_loop().time
    peers_expected_by = clock() + _PEER_START_SECONDS
    attempts = 0
    counted_at = float("-inf")
    backoff = Backoff(_FIRST_JOIN_DELAY_SECONDS, interval)
    while True:
        results = await asyncio.gather(*(search.find_endpoints() for search in searches))
        discovered = [(host, port or settings.bind_port or GOSSIP_PORT) for result in results for host, port in result]
        answered = await gossip.join([*configured, *discovered], early=clock() < peers_expected_by)
        # The response may come from this node itself, under another address, so a second live member is required.
        if answered and sum(member.is_alive for member in gossip.members()) > 1:
            return
        if clock() - counted_at >= interval:
            attempts += 1
            counted_at = clock()
        if attempts == settings.retry_max:
            raise StartError(f"could not join any node in {attempts} attempts: check retry-join and the network")
        await asyncio.sleep(backoff.next_delay())
