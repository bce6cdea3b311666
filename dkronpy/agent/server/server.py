"""Connects the components of a server: its storage, its clock, its candidacy for leader, its features and its API."""

import asyncio
import random
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Any

from aiohttp import web

from dkronpy.agent.features import FEATURES
from dkronpy.agent.server.candidacy import Candidacy
from dkronpy.agent.server.clock import ServerClock
from dkronpy.agent.server.context import ServerContext
from dkronpy.agent.server.risks import ServerRisks
from dkronpy.agent.server.storage import ServerStorage
from dkronpy.agent.zones import ClusterZoneKeeper
from dkronpy.api.app import create_application
from dkronpy.api.base.client_address import client_address
from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.api.base.services import ApiCluster, Services
from dkronpy.api.cluster.join_grants import JoinGranter
from dkronpy.cluster.dialling.certificates import ServerCertificates
from dkronpy.cluster.dialling.directory import REVOCATIONS_FILE, AgentDirectory, keep_revocations
from dkronpy.cluster.dialling.gateway import AgentGateway
from dkronpy.cluster.dialling.hub import AgentHub
from dkronpy.cluster.election import election
from dkronpy.cluster.election.claims import ClaimPolicy
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.resources import FireSuspension, LeaderResources
from dkronpy.cluster.leader.sessions import NodeClocks, NodeSessions
from dkronpy.cluster.leader.succession import TimelineKeeper
from dkronpy.cluster.leader.term import LeaderTerm
from dkronpy.cluster.metrics.gauges import ClusterGauges
from dkronpy.cluster.replication.history import history as replicated
from dkronpy.cluster.replication.server import ReplicationDependencies
from dkronpy.cluster.rpc import join_token
from dkronpy.cluster.rpc.app import AGENTS_PATH, Handler
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.core.model.records import Epoch
from dkronpy.features.feature import FeatureHost
from dkronpy.storage.catalog.home import with_home
from dkronpy.storage.catalog.tables import Versioned


class Server:
    """A node that keeps the cluster's data, serves the API, and can become the leader, which schedules the jobs."""

    def __init__(self, context: ServerContext) -> None:
        self._context = context
        nodes = self._list_nodes
        metrics = context.metrics
        gossip = context.gossip
        diagnostics = context.diagnostics
        self._clock = ServerClock(context.name, context.dialer, gossip.keys, lambda: self.candidacy.servers(), metrics)

        def connect_replication(history: replicated.ReplicatedHistory | None) -> ReplicationDependencies:
            return ReplicationDependencies(
                history,
                gossip,
                is_leader=self.is_leader,
                faults=diagnostics.faults,
                on_store_replaced=self._on_store_replaced,
                on_moved_to_etcd=self._on_moved_to_etcd,
                on_voters_changed=context.members_changed.set,
                on_eligibility_changed=self._on_eligibility_changed,
            )

        self._storage = storage = ServerStorage(context, self._clock.now, self.is_leader, connect_replication)
        self.mirror = storage.mirror
        self.replication = storage.replication
        self.job_json = JobJsonCache(self.mirror, time.time_ns)
        self.directory = AgentDirectory(storage.catalog, context.members_changed.set)
        self.gateway = AgentGateway(
            context.name,
            context.dialer,
            gossip.keys,
            context.nodes,
            self.leader,
            lambda request: client_address(request, context.settings()),
        )
        self._certificates = ServerCertificates(storage.catalog, lambda: context.settings().data_dir)
        steady = context.reachability.with_steady_status
        gauges = ClusterGauges(self.is_leader, self.mirror, lambda: steady(nodes()), self._node_offsets, time.time_ns)
        metrics.registry.register(gauges)
        self._zone = ClusterZoneKeeper(context.name, self.mirror, storage.catalog.zones, context.nodes)
        self._failure_log = FailureLog()
        self._rng = random.Random()
        self._term: LeaderTerm | None = None
        self._waiting = asyncio.Event()
        """A feature sets this event if it has to wait for other servers before it is ready."""
        claims = ClaimPolicy(time.monotonic(), self._rng)
        self.candidacy = Candidacy(context, storage, self._why_cannot_lead, self._begin_term, claims)
        self._timeline_keeper = TimelineKeeper(self.mirror, lambda: not self.candidacy.leadership.epoch)
        # Features, such as alerts, only reach the server through this object.
        host = FeatureHost(
            settings=context.settings,
            store=storage.store,
            mirror=self.mirror,
            catalog=storage.catalog,
            history=storage.history,
            metrics=metrics,
            now=self._clock.now,
            local_now=time.time_ns,
            dialer=context.dialer,
            rpc_keys=gossip.keys,
            broadcast=gossip.send_event,
            members=context.all_members,
            nodes=nodes,
            targets=lambda: self.add_limits(self._list_targets()),
            leader=self.leader,
            is_leader=self.is_leader,
            is_scheduling_held=self._is_held,
            resign=self._resign,
            waiting=self._waiting,
            checks=diagnostics.checks,
            faults=diagnostics.faults,
            all_faults=diagnostics.report,
            clock_offsets=self._node_offsets,
            failing_store_members=storage.list_failing_members,
            closed_ports=context.reachability.others.closed,
        )
        self.features = host.build(FEATURES)
        # A feature can put all scheduling on hold, as a standby cluster does.
        holders = (feature.holder for feature in self.features if feature.holder is not None)
        self._suspension: FireSuspension = next(holders, FireSuspension())
        self._risks = risks = ServerRisks(
            host,
            storage.store,
            self.replication,
            storage.audit_archive,
            self._zone,
            self._clock.offsets,
            storage.history_limit,
            self._certificates,
        )
        diagnostics.add_server(self.faults, risks.warnings, risks.checks())

    async def open(self, stack: AsyncExitStack) -> None:
        """Open the store and the history. Raises StartError."""
        stack.callback(self._failure_log.close)
        for feature in self.features:
            stack.push_async_callback(feature.close)
        await self._storage.open(stack)

    async def wait_until_ready(self) -> None:
        """Wait until the cluster's records and history are loaded, and each feature is ready. Raises StartError."""
        await self._storage.wait_until_loaded()
        for feature in self.features:
            await feature.wait_until_ready()

    async def wait_until_peers_needed(self) -> None:
        """Wait until it is clear that this server can't become ready without other servers."""
        if self.replication is None or await self.replication.starts_alone():
            await self._waiting.wait()

    def describe_wait(self) -> str:
        """Return why this server is not ready."""
        store = None if self.replication is None else self.replication.fault()
        return store or self._find_feature_blocker() or "this server is starting"

    def rpc_handlers(self) -> dict[str, Handler]:
        """Return the handlers that a server adds to the RPC port, by path."""
        context = self._context
        keys = context.gossip.keys
        electing = election.handler(context.name, keys, self.candidacy.on_message)
        granter = JoinGranter(context.settings, context.nodes, keys, self.mirror, self._storage.catalog, time.time_ns)
        features = {path: handler for feature in self.features for path, handler in feature.rpc_handlers.items()}
        joining = {join_token.PATH: granter.handle, AGENTS_PATH: self.gateway.handle}
        return {election.PATH: electing, **joining, **features, **self._storage.rpc_handlers()}

    # ---- Reactions to changes of the embedded store.

    def _on_eligibility_changed(self) -> None:
        """React after the replication has checked the other servers, which may bar this server from leading."""
        assert self.replication is not None, "only an embedded store is reviewed"
        self._context.publish_tags()
        if self.replication.ineligible_reason:
            self.candidacy.restart()

    def _on_store_replaced(self) -> None:
        self._storage.on_moved()
        self.candidacy.restart()

    def _on_moved_to_etcd(self) -> None:
        """React after this server's private store has become a store that other servers can share."""
        self._storage.update_transaction_limit()
        self.candidacy.begin_elections()

    def _list_nodes(self) -> Sequence[Member]:
        return self.directory.add_to(self._context.nodes())

    def _list_targets(self) -> Sequence[Member]:
        """Return the nodes that may get runs from this server."""
        nodes = self._context.nodes()
        usable = nodes if self.replication is None else self.replication.filter_schedulable_nodes(nodes)
        return with_home(self.mirror, self.directory.add_to(usable))

    # ---- leading

    def _is_held(self) -> bool:
        return bool(self._suspension.reason)

    def _why_cannot_lead(self) -> str | None:
        replication = None if self.replication is None else self.replication.why_unfit_to_lead()
        return self.mirror.fault or self._clock.fault() or replication or self._find_feature_blocker()

    def _find_feature_blocker(self) -> str | None:
        return next(filter(None, (feature.leadership_blocker() for feature in self.features)), None)

    def _resign(self) -> None:
        if self.candidacy.leadership.epoch:
            self.candidacy.restart()

    def _begin_term(self, epoch: Versioned[Epoch]) -> LeaderTerm:
        context = self._context
        resources = LeaderResources(
            store=self._storage.store,
            keys=self.mirror.keys,
            mirror=self.mirror,
            catalog=self._storage.catalog,
            history=self._storage.history,
            history_limit=self._storage.history_limit,
            metrics=context.metrics,
            failure_log=self._failure_log,
            settings=context.settings,
            members=self._list_targets,
            now=time.time_ns,
            rng=self._rng,
            lost_after=context.settings().lost_after,
            holds_lease=lambda: self.candidacy.leadership.holds_lease,
            compare_clock=self._clock.check,
            suspected=context.gossip.suspected,
            tasks=[task for feature in self.features for task in feature.term_tasks],
            suspension=self._suspension,
            take_timeline=self._timeline_keeper.take,
        )
        store = None if self.replication is None else self.replication.context.membership.store_id

        async def serve_agents(sessions: NodeSessions, clocks: NodeClocks) -> None:
            hub = partial(AgentHub, resources.catalog, self._certificates, context.settings, context.nodes)
            await self.gateway.lead(hub(self._is_held, epoch, store, sessions, clocks))

        keys = context.gossip.keys
        self._term = LeaderTerm(
            resources, epoch, context.node, context.dialer, keys, context.members_changed, store, serve_agents
        )
        return self._term

    def _node_offsets(self) -> Mapping[str, float]:
        """Return by how many seconds each node's clock is ahead. Only the leader measures that."""
        return self._term.clocks.offsets if self._term is not None and self.is_leader() else {}

    # ---- the cluster, for the API

    def add_limits(self, members: Sequence[Member]) -> Sequence[Member]:
        """Add to each member its stored limits: the users, executors and commands that it allows."""
        return with_limits(members, self.mirror.node_limits)

    def leader(self) -> str | None:
        """Return the name of the leader, as far as this server knows."""
        return self._context.name if self.is_leader() else self.candidacy.other_leader()

    def is_leader(self) -> bool:
        """Whether this server leads and is ready to schedule jobs."""
        return self.candidacy.leadership.epoch > 0 and self._term is not None and self._term.leader is not None

    def appears_as_leader(self) -> bool:
        """Like `is_leader`, but also true while this server renames a job, so that clients see no change of leader."""
        return self.is_leader() or (self.candidacy.leadership.epoch > 0 and bool(self._term and self._term.is_renaming))

    def faults(self) -> Faults:
        """Return what is wrong with this server, by component."""
        store = (self.replication and self.replication.fault()) or self.mirror.fault
        single = {"store": store, "clock": self._clock.fault(), "lead": self._lead_fault()}
        leader = self._term.faults if self.candidacy.leadership.epoch and self._term is not None else ()
        return {"leader": leader} | {part: [fault] for part, fault in single.items() if fault is not None}

    def list_waiting_components(self) -> tuple[str, ...]:
        """Return the components whose faults are expected, because this server is still joining the others' store."""
        return ("store", "lead") if self._storage.is_joining else ()

    def _lead_fault(self) -> str | None:
        """Return why the cluster does not have exactly one leader, as far as this server can tell."""
        replication = self.replication
        conflict = None if replication is None else replication.ineligible_reason or replication.describe_split_brain()
        if fault := conflict or self.candidacy.fault or self._find_feature_blocker():
            return fault
        return self.candidacy.describe_missing_leader() if self.leader() is None else None

    def build_api(self, services: Services) -> web.Application:
        """Return the application of the HTTP port."""
        hooks = [hooks for feature in self.features for hooks in feature.api_hooks]
        return create_application(services, self.job_json, hooks, [feature.routes for feature in self.features])

    def build_services(
        self, cluster: ApiCluster, issues: Callable[[], Sequence[str]], warnings: Callable[[], Sequence[str]]
    ) -> Services:
        """Return the components that the API uses."""
        return Services(
            settings=self._context.settings,
            mirror=self.mirror,
            catalog=self._storage.catalog,
            history=self._storage.history,
            cluster=cluster,
            metrics=self._context.metrics,
            now=time.time_ns,
            faults=issues,
            warnings=warnings,
            stale_since=lambda: None if self.mirror.healthy else self.mirror.last_change,
            closed_ports=self._context.reachability.others.closed,
        )

    async def _keep_revocations(self) -> None:
        await keep_revocations(self._storage.catalog, self._context.settings().data_dir / REVOCATIONS_FILE)

    def background_tasks(self) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        """Return the tasks that run until the server stops, whether it leads or not."""
        feature_tasks = [task for feature in self.features for task in feature.tasks]
        own_tasks = self._clock.run, self._zone.run, self._risks.run, self._timeline_keeper.run, self._keep_revocations
        return [*self._storage.background_tasks(), *own_tasks, *feature_tasks]
