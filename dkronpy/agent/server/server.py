"""Connects the components of a server: its storage, its clock, its candidacy for leader, its features and its API."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack
from typing import Any

from aiohttp import web

from dkronpy.agent.diagnostics import NodeDiagnostics
from dkronpy.agent.server.candidacy import Candidacy
from dkronpy.agent.server.clock import ServerClock
from dkronpy.agent.server.risks import ServerRisks
from dkronpy.agent.server.storage import ServerStorage
from dkronpy.agent.status import log_cluster
from dkronpy.agent.zones import ClusterZoneKeeper
from dkronpy.api.app import create_application
from dkronpy.api.base.context import ApiCluster, Services
from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.cluster.config import Settings
from dkronpy.cluster.election import election as election_connections
from dkronpy.cluster.election.claims import ClaimPolicy
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.resources import FireSuspension, LeaderResources
from dkronpy.cluster.leader.term import LeaderTerm
from dkronpy.cluster.metrics import Metrics
from dkronpy.cluster.metrics.gauges import ClusterGauges
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.replication.history import history as replicated
from dkronpy.cluster.replication.server import ReplicationDependencies
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.core.model.records import Epoch
from dkronpy.features.feature import Feature, FeatureHost
from dkronpy.storage.catalog.mirror import Versioned


class Server:
    """A node that keeps the cluster's data, serves the API, and can become the leader, which schedules the jobs.

    `nodes` returns the known dkronpy nodes, and `all_members` also other programs that take part in gossip.
    `members_changed` is set when they may have changed. `publish_tags` sends this node's tags to the cluster."""

    def __init__(
        self,
        settings: Callable[[], Settings],
        node: Node,
        nodes: Callable[[], Sequence[Member]],
        all_members: Callable[[], Sequence[Member]],
        members_changed: asyncio.Event,
        metrics: Metrics,
        gossip: Gossip,
        publish_tags: Callable[[], None],
        dialer: Dialer,
        diagnostics: NodeDiagnostics,
        features: Sequence[type[Feature]],
    ) -> None:
        self._settings = settings
        self._node = node
        self._nodes = nodes
        self._suspected = gossip.suspected
        self._members_changed = members_changed
        self._metrics = metrics
        self._rpc_keys = rpc_keys = gossip.keys
        self._publish_tags = publish_tags
        self._dialer = dialer
        initial = settings()
        self._clock = ServerClock(initial.node_name, dialer, rpc_keys, lambda: self.candidacy.servers(), metrics)

        def connect_replication(history: replicated.ReplicatedHistory | None) -> ReplicationDependencies:
            return ReplicationDependencies(
                history,
                gossip,
                is_leader=self.is_leader,
                faults=diagnostics.faults,
                on_store_replaced=self._on_store_moved,
                on_moved_to_etcd=self._on_store_grown,
                on_voters_changed=members_changed.set,
                on_eligibility_changed=self._on_store_reviewed,
            )

        self._storage = storage = ServerStorage(
            settings, features, nodes, gossip, metrics, self._clock.now, self.is_leader, connect_replication
        )
        self.mirror = storage.mirror
        self.replication = storage.replication
        self._job_json = JobJsonCache(self.mirror, time.time_ns)
        metrics.registry.register(ClusterGauges(self.is_leader, self.mirror, nodes, self._node_offsets, time.time_ns))
        self._zone = ClusterZoneKeeper(initial.node_name, self.mirror, storage.catalog.zones, nodes)
        self._failure_log = FailureLog()
        self._rng = random.Random()
        self._term: LeaderTerm | None = None
        self._waiting = asyncio.Event()
        """A feature sets this event if it has to wait for other servers before it is ready."""
        claims = ClaimPolicy(time.monotonic(), self._rng)
        self.candidacy = Candidacy(
            initial,
            storage.store,
            self.mirror,
            nodes,
            self.replication,
            unable=self._why_cannot_lead,
            begin=self._begin_term,
            claims=claims,
        )
        # Features, such as alerts, only reach the server through this object.
        host = FeatureHost(
            settings=settings,
            store=storage.store,
            mirror=self.mirror,
            catalog=storage.catalog,
            history=storage.history,
            metrics=metrics,
            now=self._clock.now,
            local_now=time.time_ns,
            dialer=dialer,
            rpc_keys=rpc_keys,
            broadcast=gossip.send_event,
            members=all_members,
            nodes=nodes,
            targets=lambda: self.add_limits(self._list_targets()),
            leader=self.leader,
            is_leader=self.is_leader,
            is_scheduling_held=lambda: bool(self._holder.reason),
            resign=self._resign,
            waiting=self._waiting,
            checks=diagnostics.checks,
            faults=diagnostics.faults,
            all_faults=diagnostics.report,
            clock_offsets=self._node_offsets,
            failing_store_members=storage.list_failing_members,
        )
        self.features = host.build(features)
        # A feature can put all scheduling on hold, as a standby cluster does.
        holders = (feature.holder for feature in self.features if feature.holder is not None)
        self._holder: FireSuspension = next(holders, FireSuspension())
        risks = ServerRisks(
            host, storage.store, self.replication, storage.audit_archive, self._zone, self._clock.offsets
        )
        diagnostics.add_server(self.faults, risks.warnings, risks.checks())

    async def open(self, stack: AsyncExitStack) -> None:
        """Open the store and the history. Raises StartError."""
        stack.callback(self._failure_log.close)
        for feature in self.features:
            stack.push_async_callback(feature.close)
        await self._storage.open(stack, self._dialer)

    async def wait_until_ready(self) -> None:
        """Wait until this server has the cluster's records and its history, and each feature is ready. Raises
        StartError."""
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
        settings = self._settings()
        keys = self._rpc_keys
        return {
            election_connections.PATH: election_connections.handler(
                settings.node_name, keys, self.candidacy.on_message
            ),
            **{path: handler for feature in self.features for path, handler in feature.rpc_handlers.items()},
            **self._storage.rpc_handlers(),
        }

    # ---- Reactions to changes of the embedded store.

    def _on_store_reviewed(self) -> None:
        """React after the replication has checked the other servers, which may bar this server from leading."""
        assert self.replication is not None, "only an embedded store is reviewed"
        self._publish_tags()
        if self.replication.ineligible_reason:
            self.candidacy.restart()

    def _on_store_moved(self) -> None:
        self._storage.on_moved()
        self.candidacy.restart()

    def _on_store_grown(self) -> None:
        """React after this server's private store has become a store that other servers can share."""
        self._storage.update_transaction_limit()
        self.candidacy.begin_elections(self._dialer, self._rpc_keys)

    def _list_targets(self) -> Sequence[Member]:
        """Return the nodes that may get runs from this server."""
        return self._nodes() if self.replication is None else self.replication.filter_schedulable_nodes(self._nodes())

    # ---- leading

    async def lead(self) -> None:
        """Take part in elections, and lead when elected, until the candidacy is stopped."""
        await self.candidacy.run(self._dialer, self._rpc_keys)

    def _why_cannot_lead(self) -> str | None:
        replication = None if self.replication is None else self.replication.why_unfit_to_lead()
        return self.mirror.fault or self._clock.fault() or replication or self._find_feature_blocker()

    def _find_feature_blocker(self) -> str | None:
        return next(filter(None, (feature.leadership_blocker() for feature in self.features)), None)

    def _resign(self) -> None:
        if self.candidacy.leadership.epoch:
            self.candidacy.restart()

    def _begin_term(self, epoch: Versioned[Epoch]) -> LeaderTerm:
        resources = LeaderResources(
            store=self._storage.store,
            keys=self.mirror.keys,
            mirror=self.mirror,
            catalog=self._storage.catalog,
            history=self._storage.history,
            metrics=self._metrics,
            failure_log=self._failure_log,
            settings=self._settings,
            members=self._list_targets,
            now=time.time_ns,
            rng=self._rng,
            lost_after=self._settings().lost_after,
            holds_lease=lambda: self.candidacy.leadership.holds_lease,
            compare_clock=self._clock.check,
            suspected=self._suspected,
            tasks=[task for feature in self.features for task in feature.term_tasks],
            suspension=self._holder,
        )
        store = None if self.replication is None else self.replication.context.membership.store_id
        self._term = LeaderTerm(
            resources, epoch, self._node, self._dialer, self._rpc_keys, self._members_changed, store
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
        return self._settings().node_name if self.is_leader() else self.candidacy.other_leader()

    def is_leader(self) -> bool:
        """Whether this server leads and is ready to schedule jobs."""
        return self.candidacy.leadership.epoch > 0 and self._term is not None and self._term.leader is not None

    def faults(self) -> Faults:
        """Return what is wrong with this server, by component."""
        store = (self.replication and self.replication.fault()) or self.mirror.fault
        lead = self._lead_fault()
        single = {"store": store, "clock": self._clock.fault(), "lead": lead}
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
        return create_application(services, self._job_json, hooks, [feature.routes for feature in self.features])

    def build_services(
        self, cluster: ApiCluster, issues: Callable[[], Sequence[str]], warnings: Callable[[], Sequence[str]]
    ) -> Services:
        """Return the components that the API uses."""
        return Services(
            settings=self._settings,
            mirror=self.mirror,
            catalog=self._storage.catalog,
            history=self._storage.history,
            cluster=cluster,
            metrics=self._metrics,
            now=time.time_ns,
            faults=issues,
            warnings=warnings,
            stale_since=lambda: None if self.mirror.healthy else self.mirror.last_change,
        )

    async def log_status(self) -> None:
        """Log what runs in the cluster, and what comes next."""
        await log_cluster(self.mirror, self._job_json, time.time_ns())

    def background_tasks(self) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        """Return the tasks that run until the server stops, whether it leads or not."""
        return [
            *self._storage.background_tasks(),
            self._clock.run,
            self._zone.run,
            *(task for feature in self.features for task in feature.tasks),
        ]
