"""The parts that only a server has: store, history, mirror, election, leadership and HTTP API."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Any

from aiohttp import web
from msgspec.structs import replace

from dkronpy.agent import drill, moving
from dkronpy.agent.activity_log import ActivityLog
from dkronpy.agent.candidacy import Candidacy
from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.agent.startup import StartError
from dkronpy.agent.status import Faults, log_cluster
from dkronpy.agent.stores import make_history, make_store, store_key, unopened
from dkronpy.agent.takeover import Successor
from dkronpy.agent.watchdog.inquiry import Inquiry, ask
from dkronpy.agent.watchdog.watchdog import Surroundings, Watchdog
from dkronpy.agent.zones import ZoneKeeper
from dkronpy.api import app as api
from dkronpy.api.channels import channel_faults
from dkronpy.api.context import Cluster, Services
from dkronpy.api.job_json import JobJson
from dkronpy.catalog.alert_kinds import CHANNELS
from dkronpy.catalog.catalog import Catalog
from dkronpy.catalog.keys import Keys
from dkronpy.catalog.migration_kinds import TAKEOVER
from dkronpy.catalog.mirror import Change, Mirror, Versioned
from dkronpy.catalog.secrets import Sealing
from dkronpy.config import Backend, JobDirRemove, Settings
from dkronpy.dsari.job_watcher import JobWatcher
from dkronpy.dsari.trigger_watcher import TriggerDirectory, TriggerWatcher
from dkronpy.election import election as election_connections
from dkronpy.election.claims import Claims
from dkronpy.election.clocks import Clocks, compare, compare_once
from dkronpy.gossip.gossip import Gossip
from dkronpy.history.contract import History, HistoryError
from dkronpy.importing.crontab_pasted import read_pasted
from dkronpy.leader.alert_task import AlertTask
from dkronpy.leader.failure_log import FailureLog
from dkronpy.leader.resources import Resources
from dkronpy.leader.standby import StandbyHolder
from dkronpy.leader.term import LeaderTerm
from dkronpy.leader.upkeep import AuditKeeper, index_outputs, output_limit, prune
from dkronpy.metrics import Metrics
from dkronpy.metrics.gauges import ClusterGauges, JobDirectoryGauges
from dkronpy.model.member import Member, with_limits
from dkronpy.model.processors import is_known
from dkronpy.model.records import Epoch, SourceState
from dkronpy.node.node import Node
from dkronpy.notify.gathering import Gatherer
from dkronpy.notify.messenger import Messenger
from dkronpy.replication import survey
from dkronpy.replication.files import ReplicationError, Stage
from dkronpy.replication.gauges import StoreGauges
from dkronpy.replication.history import history as replicated
from dkronpy.replication.other_keys import OtherKeys
from dkronpy.replication.server import Neighbours, Replication
from dkronpy.replication.situation import Situation, introduction
from dkronpy.reports.reporter import Reporter
from dkronpy.rpc.dialer import Dialer
from dkronpy.rpc.tls import Handler
from dkronpy.standby.copier import Copier
from dkronpy.standby.liaison import Liaison
from dkronpy.store.contract import StoreError
from dkronpy.store.monitored import MonitoredStore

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
    ) -> None:
        self._settings = settings
        self._node = node
        self._known = members
        self._suspected = gossip.suspected
        self._changed = changed
        self._metrics = metrics
        self._rpc_keys = rpc_keys = gossip.keys
        self._announce = announce
        self._node_faults: Callable[[], Faults] = dict
        at_start = settings()
        self._keys = Keys(at_start.keyspace, FEATURE_KINDS)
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
                faults=lambda: self._node_faults(),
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
        )
        self._zone = ZoneKeeper(at_start.node_name, self.mirror, catalog.zones, members)
        copier = Copier(self._store, self.mirror, self._cluster_time, sealing)
        try:
            self._liaison = Liaison(at_start, catalog, copier, lambda: self.limited(self._members()), self.leading)
        except ValueError as error:
            raise StartError(f"standby-of: {error}") from error
        gatherer = Gatherer(
            self.mirror, self._history, members=members, edits=catalog.jobs.edits, take_path=catalog.silences.take_path
        )
        self._messenger = Messenger(
            settings, gatherer, self.mirror.table(CHANNELS), catalog.channels.opened, time.time_ns
        )
        self._successor = Successor(at_start, catalog, self._history, everybody)
        self.mirror.subscribe(self._yield_to_takeover, TAKEOVER)
        self.job_directory: JobWatcher | None = None
        if at_start.job_dir is not None:
            delete = at_start.job_dir_remove is JobDirRemove.DELETE
            directory = JobWatcher(at_start.job_dir.absolute(), at_start.node_name, catalog, delete=delete)
            metrics.registry.register(JobDirectoryGauges(lambda: directory.report))
            self.job_directory = directory
        self.trigger_files = TriggerWatcher(
            TriggerDirectory(at_start.trigger_dir),
            at_start.node_name,
            self._store,
            self.mirror,
            catalog.requests,
            self._cluster_time,
        )
        self._failure_log = FailureLog()
        self._rng = random.Random()
        self._term: LeaderTerm | None = None
        self._dialer: Dialer | None = None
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
        self.drilled: drill.Drilled
        self._mover: moving.Mover

    async def open(self, stack: AsyncExitStack, dialer: Dialer, faults: Callable[[], Faults]) -> None:
        """Open the store and the history. `faults` are the node's. Raises StartError."""
        self._dialer, self._node_faults = dialer, faults
        self.drilled = drill.Drilled(self._settings, self._catalog, dialer, self._rpc_keys, self.leading, faults)
        stack.callback(self._failure_log.close)
        stack.push_async_callback(self._liaison.close)
        settings = self._settings()
        self._mover = moving.Mover(settings.node_name, self.mirror, dialer, self._rpc_keys, self._known, self.leader)
        self._successor.check_addresses()
        self._own_key = store_key(settings.data_dir, create=settings.encrypt is None and self.replication is not None)
        try:
            if self.replication is not None:
                stack.push_async_callback(self.replication.close)
                await self.replication.open(dialer)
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
        """Wait until this server has the cluster's records and its history, also Dkron's. Raises StartError."""
        await self.mirror.loaded.wait()
        if self._replicated is not None:
            await self._replicated.whole.wait()
        self._joining = False
        await self._successor.run()

    async def needs_others(self) -> None:
        """Return once `ready` depends on other servers."""
        if self.replication is None or await self.replication.starts_alone():
            await self._successor.waiting.wait()

    def waits_for(self) -> str:
        """Return why this server is not ready."""
        store = None if self.replication is None else self.replication.fault()
        return store or self._successor.hindrance() or "this server is starting"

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
            drill.PATH: self.drilled.handler(),
            moving.PATH: self._mover.handler(),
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
        assert self._dialer is not None, "the server is open"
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
        assert self._dialer is not None, "the server is open"
        await self.candidacy.run(self._dialer, self._rpc_keys)

    def _unable(self) -> str | None:
        replication = None if self.replication is None else self.replication.unable()
        return self.mirror.fault or self._clocks.fault(time.monotonic()) or replication or self._successor.hindrance()

    def _yield_to_takeover(self, _: Sequence[Change]) -> None:
        """Give up the lead of an empty cluster when another server brings Dkron's jobs."""
        if self.candidacy.leadership.epoch and self._successor.hindrance():
            self.candidacy.restart()

    def _begin(self, epoch: Versioned[Epoch]) -> LeaderTerm:
        assert self._dialer is not None, "the server is open"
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
            tasks=[partial(AlertTask, self._messenger.attempt), Reporter.of, partial(moving.MovingTask, self._mover)],
            holder=StandbyHolder(self.mirror, self._liaison.find_role, self._liaison.from_other),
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
        if fault := rivalry or self.candidacy.fault or self._successor.hindrance():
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
        return api.build(services, self._job_json)

    def services(
        self, cluster: Cluster, issues: Callable[[], Sequence[str]], warnings: Callable[[], Sequence[str]]
    ) -> Services:
        """Return the parts that the API uses."""
        return Services(
            settings=self._settings,
            mirror=self.mirror,
            catalog=self._catalog,
            messenger=self._messenger,
            history=self._history,
            cluster=cluster,
            metrics=self._metrics,
            now=time.time_ns,
            faults=issues,
            warnings=warnings,
            stale_since=lambda: None if self.mirror.healthy else self.mirror.last_change,
            sources=lambda: [] if self.job_directory is None else [self.job_directory.report],
            ask_server=self.drilled.ask,
            refresh_comparisons=self._mover.refresh,
            read_crontab=read_pasted,
        )

    async def log_status(self) -> None:
        """Log what runs in the cluster, and what comes next."""
        await log_cluster(self.mirror, self._job_json, time.time_ns())

    def watchdog(
        self,
        faults: Callable[[], Faults],
        report: Callable[[], Faults],
        broadcast: Callable[[str, bytes], None],
    ) -> Watchdog:
        """Return the watchdog. `faults` returns what makes the node unhealthy, `report` returns all its faults, and
        `broadcast` sends a gossip event."""
        surroundings = Surroundings(
            settings=self._settings(),
            mirror=self.mirror,
            history=self._history,
            metrics=self._metrics,
            nodes=lambda: self.limited(self._known()),
            offsets=self._node_offsets,
            leader=self.leader,
            leading=self.leading,
            faults=faults,
            failing_members=self._failing_members,
            inquiry=Inquiry(self._settings().node_name, self._known, report, self._ask_for_faults),
            now=self._cluster_time,
            running_twice=self._catalog.comparisons.running_twice,
        )
        return Watchdog(surroundings, self._catalog.alarms, self._messenger.attempt, broadcast)

    async def _ask_for_faults(self, node: Member) -> Faults | None:
        assert self._dialer is not None, "the server is open"
        return await ask(self._dialer, self._settings().node_name, self._rpc_keys, node)

    def risks(self) -> Faults:
        """Return the faults that deserve an alarm, although this server works."""
        unshared = {*self._catalog.secrets.unshared(), *self._catalog.channels.unshared()}  # this server can read them
        # A standby has an alarm of its own for what it lacks.
        missing: list[str] = [] if self.mirror.dormant else [text for text in self._missing() if text not in unshared]
        return {
            "activity-log": self._archive_faults(),
            "dkron": self._successor.faults(),
            "etcd": [] if self.replication is None else [*filter(None, self.replication.here.warnings.values())],
            "job-dir": self._directory_faults(),
            "missing": missing,
            "trigger-files": [self.trigger_files.fault] if self.trigger_files.fault else [],
            "zone": self._zone.faults(),
        }

    def _failing_members(self) -> Mapping[str, str]:
        """Return a message for each member of the store that does not work, by its name or address."""
        return self._store.members_failing if self.replication is None else self.replication.failing_members()

    def _missing(self) -> list[str]:
        """Return what jobs and channels need, and this server lacks or has alone."""
        processors = [
            f"jobs have the processor {name}, which this server lacks: install its package on every server"
            for name in sorted(self.mirror.processors)
            if not is_known(name)
        ]
        channels = channel_faults(self.mirror, self._catalog.channels, self._settings())
        return channels + processors + self._catalog.secrets.faults()

    def _archive_faults(self) -> list[str]:
        return [] if self._activity_log is None or self._activity_log.fault is None else [self._activity_log.fault]

    def _directory_faults(self) -> list[str]:
        """Return what keeps the job directory from being in force. One that is pending only waits for the store."""
        report = None if self.job_directory is None else self.job_directory.report
        if report is None or report.state is SourceState.PENDING or not report.problems:
            return []
        state = {SourceState.REFUSED: "invalid", SourceState.OUTDATED: "outdated"}.get(
            report.state, "only partly in force"
        )
        return [f"the job directory {report.directory} is {state}", *report.problems]

    def warnings(self) -> list[str]:
        """Return the faults that don't keep this server from working, or not yet."""
        store = [] if self._store.failure is None else [f"calls to the store fail: {self._store.failure}"]
        archive = self._archive_faults()
        # The problems themselves name jobs, and anybody may read warnings.
        directory = [f"{fault}: GET /v1/sources and the log say why" for fault in self._directory_faults()[:1]]
        risks = [*self._store.members_failing.values()] if self.replication is None else self.replication.warnings()
        return (
            store + risks + archive + directory + self._missing() + self._successor.warnings() + self._zone.warnings()
        )

    # ---- background work

    def parts(self) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        """Return what runs beside the leadership, each until cancelled."""
        optional = [part.run for part in (self.job_directory, self._activity_log) if part is not None]
        parts = [
            self.mirror.run,
            self._store.watch_members,
            self._prune,
            self._keep_audit_log,
            self._index_outputs,
            self._watch_trigger_files,
            self._compare_clocks,
            self._run_catalog,
            self._zone.run,
            self.drilled.run,
            self._liaison.run,
        ]
        return [*parts, *optional]

    async def _watch_trigger_files(self) -> None:
        await self.mirror.loaded.wait()
        await self.trigger_files.run()

    async def _run_catalog(self) -> None:
        await self._catalog.run(self.leading)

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
        assert self._dialer is not None, "the server is open"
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
