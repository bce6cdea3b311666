"""The parts that only a server has: store, history, mirror, election, leadership and HTTP API."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack
from typing import Any

from aiohttp import web
from msgspec.structs import replace

from dkronpy.agent.activity_log import ActivityLog
from dkronpy.agent.candidacy import Candidacy
from dkronpy.agent.checkup import Checkup
from dkronpy.agent.risks import ServerRisks
from dkronpy.agent.status import log_cluster
from dkronpy.agent.stores import make_history, make_store, store_key, unopened
from dkronpy.agent.zones import ZoneKeeper
from dkronpy.api.app import application
from dkronpy.api.base.context import Cluster, Services
from dkronpy.api.base.job_json import JobJson
from dkronpy.cluster.config import Backend, Settings
from dkronpy.cluster.election import election as election_connections
from dkronpy.cluster.election.claims import Claims
from dkronpy.cluster.election.clocks import Clocks, compare, compare_once
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.maintenance import AuditKeeper, index_outputs, output_limit, prune
from dkronpy.cluster.leader.resources import Holder, Resources
from dkronpy.cluster.leader.term import LeaderTerm
from dkronpy.cluster.metrics import Metrics
from dkronpy.cluster.metrics.gauges import ClusterGauges
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.replication import survey
from dkronpy.cluster.replication.files import ReplicationError, Stage
from dkronpy.cluster.replication.gauges import StoreGauges
from dkronpy.cluster.replication.history import history as replicated
from dkronpy.cluster.replication.other_keys import OtherKeys
from dkronpy.cluster.replication.server import Neighbours, Replication
from dkronpy.cluster.replication.situation import Situation, introduction
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.faults import Faults, StartError
from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.core.model.records import Epoch
from dkronpy.features.feature import Feature, Host
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror, Versioned
from dkronpy.storage.catalog.writers.secrets import Sealing
from dkronpy.storage.history.contract import History, HistoryError
from dkronpy.storage.store.contract import StoreError
from dkronpy.storage.store.monitored import MonitoredStore

COMPARING = 1.0
"""Seconds that other servers have to answer a comparison of clocks before this one decides anything."""


class Server:
    """Builds and connects the parts. `members` returns the nodes that are known; `changed` is set when they may have
    changed. `everybody` also returns the members that run other programs. `announce` updates the node's tags."""

    def __init__(
        self,
        settings: Callable[[], Settings],
        node: Node,
        members: Callable[[], Sequence[Member]],
        everybody: Callable[[], Sequence[Member]],
        changed: asyncio.Event,
        metrics: Metrics,
        gossip: Gossip,
        announce: Callable[[], None],
        dialer: Dialer,
        checkup: Checkup,
        features: Sequence[type[Feature]],
    ) -> None:
        self._settings = settings
        self._node = node
        self._known = members
        self._suspected = gossip.suspected
        self._changed = changed
        self._metrics = metrics
        self._rpc_keys = rpc_keys = gossip.keys
        self._announce = announce
        self._dialer = dialer
        at_start = settings()
        self._keys = Keys(at_start.keyspace, (kind for feature in features for kind in feature.kinds))
        embedded = at_start.backend is Backend.EMBEDDED
        self._other_keys = OtherKeys(lambda: gossip.with_other_key)
        here = Situation(at_start, members, rpc_keys, self._cluster_time, self._other_keys) if embedded else None
        self._store = MonitoredStore(make_store(at_start) if here is None else here.store)
        metrics.store_failing.set_function(lambda: self._store.failing_seconds)
        self.mirror = Mirror(self._store, self._keys)
        kept = output_limit(at_start, self.mirror.jobs)
        self._replicated: replicated.ReplicatedHistory | None = None
        if here is not None and (file := at_start.history_file) is not None:
            self._replicated = replicated.ReplicatedHistory(
                file, self._store, name=here.name, output_limit=kept, others=here.rpc_addresses, keys=rpc_keys
            )
        self._history: History = self._replicated or make_history(
            at_start, self._store, landmark=self._keys.epoch(), output_limit=kept
        )
        self.replication: Replication | None = None
        """None with an outside store."""
        if here is not None:
            here.mirror = self.mirror
            neighbours = Neighbours(
                self._replicated,
                gossip,
                leading=self.leading,
                faults=checkup.faults,
                moved=self._store_moved,
                grown=self._store_grown,
                seated=changed.set,
                reviewed=self._store_reviewed,
            )
            self.replication = Replication(here, neighbours)
            metrics.registry.register(StoreGauges(self.replication.view, at_start.etcd_quota, self._cluster_time))
        self._job_json = JobJson(self.mirror, time.time_ns)
        metrics.registry.register(ClusterGauges(self.leading, self.mirror, members, self._node_offsets, time.time_ns))
        self._clocks = Clocks()
        where = at_start.activity_log
        self._activity_log = ActivityLog(where, at_start.node_name, at_start.data_dir) if where else None
        self._own_key: tuple[bytes, ...] = ()
        sealing = Sealing(self._sealing_keys, lambda: self._own_key)
        self._catalog = catalog = Catalog(
            self._store,
            self.mirror,
            self._history,
            self._cluster_time,
            sealing,
            None if self._activity_log is None else self._activity_log.add,
            [hooks for feature in features for hooks in feature.write_hooks],
        )
        self._zone = ZoneKeeper(at_start.node_name, self.mirror, catalog.zones, members)
        self._failure_log = FailureLog()
        self._rng = random.Random()
        self._term: LeaderTerm | None = None
        self._waiting = asyncio.Event()
        self._joining = False
        """Whether this server has started without a store, and is not ready yet."""
        claims = Claims(time.monotonic(), self._rng)
        self.candidacy = Candidacy(
            at_start,
            self._store,
            self.mirror,
            members,
            self.replication,
            unable=self._unable,
            begin=self._begin,
            claims=claims,
        )
        host = Host(
            settings=settings,
            store=self._store,
            mirror=self.mirror,
            catalog=catalog,
            history=self._history,
            metrics=metrics,
            now=self._cluster_time,
            local_now=time.time_ns,
            dialer=dialer,
            rpc_keys=rpc_keys,
            broadcast=gossip.event,
            members=everybody,
            nodes=members,
            targets=lambda: self.limited(self._members()),
            leader=self.leader,
            leading=self.leading,
            held=lambda: bool(self._holder.reason),
            resign=self._resign,
            waiting=self._waiting,
            checks=checkup.checks,
            faults=checkup.faults,
            report=checkup.report,
            offsets=self._node_offsets,
            failing_members=self._failing_members,
        )
        self.features = host.build(features)
        self._holder: Holder = next((one.holder for one in self.features if one.holder is not None), Holder())
        risks = ServerRisks(host, self._store, self.replication, self._activity_log, self._zone, self._clocks)
        checkup.add_server(self.faults, risks.warnings, risks.checks())

    async def open(self, stack: AsyncExitStack) -> None:
        """Open the store and the history. Raises StartError."""
        stack.callback(self._failure_log.close)
        for feature in self.features:
            stack.push_async_callback(feature.close)
        settings = self._settings()
        self._own_key = store_key(settings.data_dir, create=settings.encrypt is None and self.replication is not None)
        try:
            if self.replication is not None:
                stack.push_async_callback(self.replication.close)
                await self.replication.open(self._dialer)
                self._joining = self.replication.here.membership.stage is Stage.NEW
            await self._store.open()
            stack.push_async_callback(self._store.close)
            await self._history.open()
            stack.push_async_callback(self._history.close)
        except ReplicationError as error:
            raise StartError(str(error)) from error
        except (StoreError, HistoryError, OSError) as error:
            raise unopened(settings, error) from error

    async def ready(self) -> None:
        """Wait until this server has the cluster's records and its history, and each feature is ready. Raises
        StartError."""
        await self.mirror.loaded.wait()
        if self._replicated is not None:
            await self._replicated.whole.wait()
        self._joining = False
        for feature in self.features:
            await feature.ready()

    async def needs_others(self) -> None:
        """Return once `ready` depends on other servers."""
        if self.replication is None or await self.replication.starts_alone():
            await self._waiting.wait()

    def waits_for(self) -> str:
        """Return why this server is not ready."""
        store = None if self.replication is None else self.replication.fault()
        return store or self._hindrance() or "this server is starting"

    def lanes(self) -> dict[str, Handler]:
        """Return what a server adds to the RPC port, by path."""
        settings, keys = self._settings(), self._rpc_keys
        outside = introduction(settings, Stage.OUTSIDE, time.time_ns())

        async def reply(request: survey.Request) -> survey.Reply:
            if self.replication is None:
                return survey.Stands(replace(outside, leads=self.leading()))
            return await self.replication.reply(request)

        return {
            election_connections.PATH: election_connections.handler(settings.node_name, keys, self.candidacy.received),
            **{path: handler for feature in self.features for path, handler in feature.lanes.items()},
            survey.PATH: survey.handler(settings.node_name, keys, reply, self._other_keys.note_call),
            **({} if self._replicated is None else {replicated.PATH: self._replicated.handler()}),
        }

    # ---- the store

    def _store_reviewed(self) -> None:
        assert self.replication is not None, "only an embedded store is reviewed"
        self._announce()
        if self.replication.barred:
            self.candidacy.restart()

    def _store_moved(self) -> None:
        assert self.replication is not None, "only an embedded store moves"
        self._store.max_parts = self.replication.here.store.max_parts
        self._own_key = store_key(self._settings().data_dir, create=False)  # a server that joins gets the others'
        self.mirror.retry_now()  # until it has loaded the new store, the API answers from the old one
        self.candidacy.restart()

    def _store_grown(self) -> None:
        assert self.replication is not None, "only an embedded store grows"
        self._store.max_parts = self.replication.here.store.max_parts
        self.candidacy.begin_elections(self._dialer, self._rpc_keys)

    def _sealing_keys(self) -> Sequence[bytes]:
        """Return the keys that all servers have."""
        return self._rpc_keys() or (() if self.replication is None else self._own_key)

    def _members(self) -> Sequence[Member]:
        """Return the nodes that may get runs from this server."""
        return self._known() if self.replication is None else self.replication.nodes(self._known())

    # ---- leading

    async def lead(self) -> None:
        """Take part in leading until the candidacy is stopped."""
        await self.candidacy.run(self._dialer, self._rpc_keys)

    def _unable(self) -> str | None:
        replication = None if self.replication is None else self.replication.unable()
        return self.mirror.fault or self._clocks.fault(time.monotonic()) or replication or self._hindrance()

    def _hindrance(self) -> str | None:
        return next(filter(None, (feature.hindrance() for feature in self.features)), None)

    def _resign(self) -> None:
        if self.candidacy.leadership.epoch:
            self.candidacy.restart()

    def _begin(self, epoch: Versioned[Epoch]) -> LeaderTerm:
        resources = Resources(
            store=self._store,
            keys=self._keys,
            mirror=self.mirror,
            catalog=self._catalog,
            history=self._history,
            metrics=self._metrics,
            failure_log=self._failure_log,
            settings=self._settings,
            members=self._members,
            now=time.time_ns,
            rng=self._rng,
            lost_after=self._settings().lost_after,
            holds_lease=lambda: self.candidacy.leadership.holds_lease,
            compare_clock=self._check_clock,
            suspected=self._suspected,
            tasks=[task for feature in self.features for task in feature.term_tasks],
            holder=self._holder,
        )
        store = None if self.replication is None else self.replication.here.membership.store_id
        self._term = LeaderTerm(resources, epoch, self._node, self._dialer, self._rpc_keys, self._changed, store)
        return self._term

    def _node_offsets(self) -> Mapping[str, float]:
        """Return how far (seconds) each node's clock is ahead. Only the leader keeps comparing them."""
        return self._term.clocks.offsets if self._term is not None and self.leading() else {}

    # ---- the cluster, for the API

    def limited(self, members: Sequence[Member]) -> Sequence[Member]:
        """Return the members with the limits that they have told the leader."""
        return with_limits(members, self.mirror.node_limits)

    def leader(self) -> str | None:
        """Return the name of the leader, as far as this server knows."""
        return self._settings().node_name if self.leading() else self.candidacy.other_leader()

    def leading(self) -> bool:
        """Whether this server leads and is ready to decide."""
        return self.candidacy.leadership.epoch > 0 and self._term is not None and self._term.leader is not None

    def faults(self) -> Faults:
        """Return what is wrong with this server, by part."""
        store = (self.replication and self.replication.fault()) or self.mirror.fault
        lead = self._lead_fault()
        alone = {"store": store, "clock": self._clocks.fault(time.monotonic()), "lead": lead}
        leader = self._term.faults if self.candidacy.leadership.epoch and self._term is not None else ()
        return {"leader": leader} | {part: [fault] for part, fault in alone.items() if fault is not None}

    def awaited(self) -> tuple[str, ...]:
        """Return the parts that can't work before this server has joined. The replication logs what it waits for."""
        return ("store", "lead") if self._joining else ()

    def _lead_fault(self) -> str | None:
        """Return why the cluster does not have exactly one leader, as far as this server can tell."""
        replication = self.replication
        rivalry = None if replication is None else replication.barred or replication.second_leader()
        if fault := rivalry or self.candidacy.fault or self._hindrance():
            return fault
        if self.leader() is not None:
            return None
        if replication is not None:
            for leader in replication.leaders():
                if replication.here.membership.cluster in ("", leader.cluster):  # another cluster runs other jobs
                    return f"this server does not follow the leader, {leader.name}: runs start without it"
        if self.mirror.fault is not None or self.candidacy.watch_is_behind:
            return "this server sees no leader: if the other servers see none either, no run starts"
        return "no server leads: no run starts"

    def api(self, services: Services) -> web.Application:
        """Return the application of the HTTP port."""
        hooks = [hooks for feature in self.features for hooks in feature.api_hooks]
        return application(services, self._job_json, hooks, [feature.routes for feature in self.features])

    def services(
        self, cluster: Cluster, issues: Callable[[], Sequence[str]], warnings: Callable[[], Sequence[str]]
    ) -> Services:
        """Return the parts that the API uses."""
        return Services(
            settings=self._settings,
            mirror=self.mirror,
            catalog=self._catalog,
            history=self._history,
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

    def _failing_members(self) -> Mapping[str, str]:
        """Return a message for each member of the store that does not work, by its name or address."""
        return self._store.members_failing if self.replication is None else self.replication.failing_members()

    # ---- background work

    def parts(self) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        """Return what runs beside the leadership, each until cancelled."""
        return [
            self.mirror.run,
            self._store.watch_members,
            self._prune,
            self._keep_audit_log,
            self._index_outputs,
            self._compare_clocks,
            self._run_catalog,
            self._zone.run,
            *(task for feature in self.features for task in feature.tasks),
            *(() if self._activity_log is None else (self._activity_log.run,)),
        ]

    async def _run_catalog(self) -> None:
        await self._catalog.run(self.leading)

    def _cluster_time(self) -> int:
        """Return the time (ns) that the servers agree on. Writes are dated with it, because a job's definition is valid
        from the time at which it was written."""
        return time.time_ns() - self._clocks.off(time.monotonic())

    async def _check_clock(self, fresh: bool) -> str | None:
        """Compare this server's clock with the others' if that is due, or with `fresh` in any case. Return why this
        server may not lead, or None."""
        if fresh or not self._clocks.known(time.monotonic()):
            await compare_once(
                self._dialer,
                self._settings().node_name,
                self._rpc_keys,
                self.candidacy.servers,
                self._clocks,
                COMPARING,
            )
        return self._clocks.fault(time.monotonic())

    async def _compare_clocks(self) -> None:
        """Compare this server's clock with the others' until cancelled."""
        name, report = self._settings().node_name, self._metrics.clock_offset.set
        await compare(self._dialer, name, self._rpc_keys, self.candidacy.servers, self._clocks, report)

    async def _prune(self) -> None:
        """Delete what retention no longer keeps while this server leads, until cancelled."""
        await prune(self._history, self._settings(), self.mirror.jobs, self.leading)

    async def _index_outputs(self) -> None:
        await index_outputs(self._history, self.leading)

    async def _keep_audit_log(self) -> None:
        """Move the audit log to the history while this server leads, until cancelled."""
        keeper = AuditKeeper(self._store, self.mirror, self._history.acts, self._settings().retention_activity)
        await keeper.run(self.leading)
