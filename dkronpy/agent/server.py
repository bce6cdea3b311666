"""The parts that only a server has: store, history, mirror, election, leadership and HTTP API."""

from __future__ import annotations

import asyncio
import logging
import random
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack
from typing import Any

from aiohttp import web

from dkronpy.agent.activity_log import ActivityLog
from dkronpy.agent.status import Faults, log_cluster
from dkronpy.agent.stores import make_history, make_store, store_key, unopened
from dkronpy.agent.watchdog.watchdog import Surroundings, Watchdog
from dkronpy.api import app as api
from dkronpy.api.channels import channel_faults
from dkronpy.api.context import Cluster, Services
from dkronpy.api.job_json import JobJson
from dkronpy.catalog.accounts import Roles, Sessions, Tokens
from dkronpy.catalog.audit import ArchivedStore, Auditor, unarchived
from dkronpy.catalog.calendars import Calendars
from dkronpy.catalog.channels import Channels
from dkronpy.catalog.concurrency_groups import ConcurrencyGroups
from dkronpy.catalog.controls import Alarms, Controls, Sources
from dkronpy.catalog.external_runs import Pings, Records
from dkronpy.catalog.jobs import Jobs
from dkronpy.catalog.keys import Keys
from dkronpy.catalog.links import Links
from dkronpy.catalog.mirror import Mirror, Versioned
from dkronpy.catalog.output_feed import OutputFeed
from dkronpy.catalog.requests import Backfills, Requests
from dkronpy.catalog.secrets import Sealing, Secrets
from dkronpy.config import Backend, JobDirRemove, Settings
from dkronpy.dsari.job_watcher import JobWatcher
from dkronpy.dsari.trigger_watcher import TriggerDirectory, TriggerWatcher
from dkronpy.election.claims import LEASE, Claims
from dkronpy.election.clocks import Clocks, compare, compare_once
from dkronpy.election.election import Election, ElectionConnections, Message, peers
from dkronpy.election.leadership import Leadership
from dkronpy.history.contract import HistoryError
from dkronpy.leader.commit import Resources
from dkronpy.leader.notifier import FailureLog
from dkronpy.leader.term import LeaderTerm
from dkronpy.leader.upkeep import AuditKeeper, index_outputs, output_limit, prune
from dkronpy.metrics import Metrics
from dkronpy.metrics.gauges import ClusterGauges, JobDirectoryGauges
from dkronpy.model.member import Member, MemberStatus, Peer
from dkronpy.model.processors import is_known
from dkronpy.model.records import Epoch
from dkronpy.node.node import Node
from dkronpy.notify.messenger import Messenger
from dkronpy.rpc.channel import Keys as RpcKeys
from dkronpy.rpc.dialer import Dialer
from dkronpy.store.contract import Store, StoreError
from dkronpy.store.monitored import MonitoredStore

log = logging.getLogger(__name__)

COMPARING = 1.0
"""Seconds that other servers have to answer a comparison of clocks before this one decides anything."""

SEALING = 10.0
"""Seconds between checks whether the cluster's key has changed."""


class Server:
    """Builds and connects the parts. `members` returns the nodes that are known; `changed` is set when they may have
    changed. `rpc_keys` returns the cluster's keys."""

    def __init__(
        self,
        settings: Callable[[], Settings],
        node: Node,
        members: Callable[[], Sequence[Member]],
        changed: asyncio.Event,
        metrics: Metrics,
        rpc_keys: RpcKeys,
    ) -> None:
        self._settings = settings
        self._node = node
        self._members = members
        self._changed = changed
        self._metrics = metrics
        self._rpc_keys = rpc_keys
        at_start = settings()
        self._keys = Keys(at_start.keyspace)
        self._store = MonitoredStore(make_store(at_start))
        metrics.store_failing.set_function(lambda: self._store.failing_seconds)
        self.mirror = Mirror(self._store, self._keys)
        kept = output_limit(at_start, self.mirror.jobs)
        self._history = make_history(at_start, self._store, landmark=self._keys.epoch(), output_limit=kept)
        self._job_json = JobJson(self.mirror, time.time_ns)
        metrics.registry.register(ClusterGauges(self.leading, self.mirror, members, self._node_offsets, time.time_ns))
        self._clocks = Clocks()
        where = at_start.activity_log
        self._activity_log = ActivityLog(where, at_start.node_name) if where else None
        store: Store = self._store
        archive = unarchived
        if self._activity_log is not None:
            archive = self._activity_log.add
            store = ArchivedStore(store, self._keys, archive)
        catalog = store, self.mirror, self._keys, self._cluster_time
        self._jobs = Jobs(*catalog)
        self._requests = Requests(*catalog)
        self._backfills = Backfills(*catalog)
        self._calendars = Calendars(*catalog)
        self._own_key: tuple[bytes, ...] = ()
        sealing = Sealing(self._sealing_keys, lambda: self._own_key)
        self._channels = Channels(*catalog, sealing)
        self._secrets = Secrets(*catalog, sealing)
        self._messenger = Messenger(
            settings, self.mirror, self._history, self._jobs.edits, self._channels.opened, time.time_ns
        )
        self._groups = ConcurrencyGroups(*catalog)
        self._controls = Controls(*catalog)
        self._acts = Auditor(self._store, self.mirror, self._keys, self._cluster_time, archive)
        self._links = Links(store, self.mirror, self._keys, self._requests, self._cluster_time)
        self._sessions = Sessions(*catalog)
        self._roles = Roles(*catalog)
        self._tokens = Tokens(*catalog)
        self.job_directory: JobWatcher | None = None
        if at_start.job_dir is not None:
            sources = Sources(self._store, self.mirror, self._keys, time.time_ns)
            directory = JobWatcher(
                at_start.job_dir.absolute(),
                at_start.node_name,
                self.mirror,
                self._jobs,
                self._groups,
                sources,
                self._cluster_time,
                delete=at_start.job_dir_remove is JobDirRemove.DELETE,
            )
            metrics.registry.register(JobDirectoryGauges(lambda: directory.report))
            self.job_directory = directory
        self._feed = OutputFeed()
        self._records = Records(*catalog, self._history, self._feed)
        self._pings = Pings(*catalog, self._records)
        self.trigger_files = TriggerWatcher(
            TriggerDirectory(at_start.trigger_dir),
            at_start.node_name,
            self._store,
            self.mirror,
            self._keys,
            self._requests,
            self._cluster_time,
        )
        self._failure_log = FailureLog()
        self._rng = random.Random()
        self._claims = Claims(time.monotonic(), self._rng)
        self.shared = at_start.backend is not Backend.EMBEDDED
        self._term: LeaderTerm | None = None
        self._dialer: Dialer | None = None
        self._election: Election | None = None
        self.leadership: Leadership

    async def open(self, stack: AsyncExitStack, dialer: Dialer) -> None:
        """Open the store and the history, and prepare the election. Raises StartError."""
        self._dialer = dialer
        stack.callback(self._failure_log.close)
        settings = self._settings()
        if self._activity_log is not None:
            self._activity_log.check()
        self._own_key = store_key(settings.data_dir, create=settings.encrypt is None and not self.shared)
        try:
            await self._store.open()
            stack.push_async_callback(self._store.close)
            await self._history.open()
            stack.push_async_callback(self._history.close)
        except (StoreError, HistoryError, OSError) as error:
            raise unopened(settings, error) from error
        if self.shared:
            connections = ElectionConnections(
                dialer,
                settings.node_name,
                self._rpc_keys,
                lambda peer, up: self.leadership.connection_changed(peer, up),
            )
            self._election = Election(settings.node_name, connections, self._servers, settings.bootstrap_expect)
        self.leadership = Leadership(
            settings.node_name,
            self._store,
            self._keys,
            self.mirror,
            election=self._election,
            unable=self._unable,
            begin=self._begin,
            claims=self._claims,
        )

    def _sealing_keys(self) -> Sequence[bytes]:
        """Return the keys that all servers have."""
        return self._rpc_keys() or (() if self.shared else self._own_key)

    def received(self, peer: str, message: Message) -> None:
        """Handle another server's message about the election."""
        if self._election is not None:
            self._election.received(peer, message)

    def _servers(self) -> list[Member]:
        """Return the servers that take part in elections, including failed ones, which may come back."""
        here = (MemberStatus.ALIVE, MemberStatus.FAILED)
        return [
            m for m in self._members() if m.tags.get("server") == "true" and "rpc_addr" in m.tags and m.status in here
        ]

    def _unable(self) -> str | None:
        return self.mirror.fault or self._clocks.fault(time.monotonic())

    def _begin(self, epoch: Versioned[Epoch]) -> LeaderTerm:
        assert self._dialer is not None, "the server is open"
        resources = Resources(
            store=self._store,
            keys=self._keys,
            mirror=self.mirror,
            jobs=self._jobs,
            history=self._history,
            feed=self._feed,
            metrics=self._metrics,
            failure_log=self._failure_log,
            settings=self._settings,
            members=self._members,
            now=time.time_ns,
            rng=self._rng,
            lost_after=self._settings().lost_after,
            notify_after=self._settings().notify_after,
            send=self._messenger.attempt,
            holds_lease=lambda: self.leadership.holds_lease,
            secret=self._secrets.opened,
            compare_clock=self._check_clock,
        )
        self._term = LeaderTerm(resources, epoch, self._node, self._dialer, self._rpc_keys, self._changed)
        return self._term

    def _node_offsets(self) -> Mapping[str, float]:
        return {} if self._term is None else self._term.clocks.offsets

    # ---- the cluster, for the API

    def leader(self) -> str | None:
        """Return the name of the leader, as far as this server knows."""
        if self.leading():
            return self._settings().node_name
        held = self.mirror.epoch
        fresh = self.shared and self._claims.fresh(time.monotonic(), LEASE)
        return held.value.node if held is not None and fresh and held.value.node != self._settings().node_name else None

    def leading(self) -> bool:
        """Whether this server leads and is ready to decide."""
        return self.leadership.epoch > 0 and self._term is not None and self._term.leader is not None

    def peers(self) -> list[Peer]:
        """Return the servers that take part in elections, as this one sees them."""
        if self._election is not None:
            return self._election.peers()
        name = self._settings().node_name
        return peers(self._servers(), {name}, name)

    def faults(self) -> Faults:
        """Return what is wrong with this server, by part."""
        lead = None if self._election is None else self._election.fault
        if lead is None and self.leader() is None:
            lead = "no server leads: no run starts"
        alone = {"store": self.mirror.fault, "clock": self._clocks.fault(time.monotonic()), "lead": lead}
        leader = self._term.faults if self.leadership.epoch and self._term is not None else ()
        return {"leader": leader} | {part: [fault] for part, fault in alone.items() if fault is not None}

    def api(
        self, cluster: Cluster, issues: Callable[[], Sequence[str]], warnings: Callable[[], Sequence[str]]
    ) -> web.Application:
        """Return the application of the HTTP port."""
        return api.build(
            Services(
                settings=self._settings,
                mirror=self.mirror,
                jobs=self._jobs,
                requests=self._requests,
                records=self._records,
                pings=self._pings,
                backfills=self._backfills,
                links=self._links,
                calendars=self._calendars,
                channels=self._channels,
                secrets=self._secrets,
                messenger=self._messenger,
                groups=self._groups,
                controls=self._controls,
                acts=self._acts,
                sessions=self._sessions,
                roles=self._roles,
                tokens=self._tokens,
                history=self._history,
                cluster=cluster,
                feed=self._feed,
                metrics=self._metrics,
                now=time.time_ns,
                faults=issues,
                warnings=warnings,
                stale_since=lambda: None if self.mirror.healthy else self.mirror.last_change,
                sources=lambda: [] if self.job_directory is None else [self.job_directory.report],
            ),
            self._job_json,
        )

    async def log_status(self) -> None:
        """Log what runs in the cluster, and what comes next."""
        await log_cluster(self.mirror, self._job_json, time.time_ns())

    def watchdog(
        self,
        faults: Callable[[], Faults],
        expiring: Callable[[], Sequence[str]],
        broadcast: Callable[[str, bytes], None],
    ) -> Watchdog:
        """Return the watchdog. `faults` and `expiring` are those of the whole node, and `broadcast` sends a gossip
        event."""
        surroundings = Surroundings(
            settings=self._settings(),
            mirror=self.mirror,
            history=self._history,
            metrics=self._metrics,
            nodes=self._members,
            offsets=self._node_offsets,
            leader=self.leader,
            leading=self.leading,
            faults=faults,
            expiring=expiring,
            now=self._cluster_time,
        )
        alarms = Alarms(self._store, self.mirror, self._keys, self._cluster_time)
        return Watchdog(surroundings, alarms, self._messenger.attempt, broadcast)

    def warnings(self) -> list[str]:
        """Return the faults that don't keep this server from working, or not yet."""
        store = [] if self._store.failure is None else [f"calls to the store fail: {self._store.failure}"]
        archive = [] if self._activity_log is None or self._activity_log.fault is None else [self._activity_log.fault]
        channels = channel_faults(self.mirror, self._channels, self._settings())
        processors = [
            f"jobs have the processor {name}, which this server lacks: install its package on every server"
            for name in sorted(self.mirror.processors)
            if not is_known(name)
        ]
        return store + archive + channels + processors + self._secrets.faults()

    # ---- background work

    def parts(self) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        """Return what runs beside the leadership, each until cancelled."""
        optional = [part.run for part in (self.job_directory, self._activity_log) if part is not None]
        parts = [
            self.mirror.run,
            self._prune,
            self._keep_acts,
            self._index_outputs,
            self._watch_trigger_files,
            self._compare_clocks,
            self._seal_again,
            self._acts.run,
            self._sessions.uses.run,
            self._tokens.uses.run,
        ]
        return [*parts, *optional]

    async def _watch_trigger_files(self) -> None:
        await self.mirror.loaded.wait()
        await self.trigger_files.run()

    async def _seal_again(self) -> None:
        """Encrypt the secrets in the store with the cluster's newest key while this server leads, until cancelled."""
        while True:
            await asyncio.sleep(SEALING)
            if self.leading():
                try:
                    await self._channels.seal_again()
                    await self._secrets.seal_again()
                except StoreError as error:
                    log.warning("secrets are still encrypted with an old key: %s", error)

    def _cluster_time(self) -> int:
        """Return the time (ns) that the servers agree on. Writes are dated with it, because a job's definition is valid
        from the time at which it was written."""
        return time.time_ns() - self._clocks.off(time.monotonic())

    async def _check_clock(self, fresh: bool) -> str | None:
        """Compare this server's clock with the others' if that is due, or with `fresh` in any case. Return why this
        server may not lead, or None."""
        assert self._dialer is not None, "the server is open"
        if fresh or not self._clocks.known(time.monotonic()):
            await compare_once(
                self._dialer, self._settings().node_name, self._rpc_keys, self._servers, self._clocks, COMPARING
            )
        return self._clocks.fault(time.monotonic())

    async def _compare_clocks(self) -> None:
        """Compare this server's clock with the others' until cancelled."""
        assert self._dialer is not None, "the server is open"
        name, report = self._settings().node_name, self._metrics.clock_offset.set
        await compare(self._dialer, name, self._rpc_keys, self._servers, self._clocks, report)

    async def _prune(self) -> None:
        """Delete what retention no longer keeps while this server leads, until cancelled."""
        await prune(self._history, self._settings(), self.mirror.jobs, self.leading)

    async def _index_outputs(self) -> None:
        await index_outputs(self._history, self.leading)

    async def _keep_acts(self) -> None:
        """Move the audit log to the history while this server leads, until cancelled."""
        keeper = AuditKeeper(self._store, self.mirror, self._history.acts, self._settings().retention_activity)
        await keeper.run(self.leading)
