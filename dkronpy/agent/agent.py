"""The agent, the main process of a node. It joins the cluster by gossip, serves the RPC port, and passes jobs to the
*runner*, a separate process. On a server it also runs the components in `server/`, such as the store and the API."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass

from aiohttp import ClientSession, web

from dkronpy import __version__
from dkronpy.agent import leaving, startup
from dkronpy.agent.diagnostics import CLOSED_PORTS_WARNING, NodeDiagnostics
from dkronpy.agent.executors import ExecutorScanner
from dkronpy.agent.features import FEATURES
from dkronpy.agent.listening import NodeCertificates, listen
from dkronpy.agent.loop import AgentLoop
from dkronpy.agent.server.context import ServerContext
from dkronpy.agent.server.server import Server
from dkronpy.agent.status import NodeHealthMonitor, SystemdNotifier, log_cluster, log_node
from dkronpy.api.app import MAINTENANCE_KEY
from dkronpy.api.base.context import ClusterKeyring, Services
from dkronpy.api.cluster.monitoring import metrics_app
from dkronpy.api.cluster.waiting import waiting_app
from dkronpy.cluster.config import LoadedSettings, Settings, SettingsError, apply_reloadable, diff_settings
from dkronpy.cluster.election import clocks
from dkronpy.cluster.gossip.codec.messages import GossipAddress
from dkronpy.cluster.gossip.context import GossipError, NameTakenError
from dkronpy.cluster.gossip.gossip import Gossip, GossipSettings
from dkronpy.cluster.gossip.profile import PROFILES
from dkronpy.cluster.metrics import Metrics, statsd
from dkronpy.cluster.metrics.gauges import DiskGauges
from dkronpy.cluster.node import fault_rpc, leader_session
from dkronpy.cluster.node.cluster_fence import ClusterFence
from dkronpy.cluster.node.local_status import LocalStatus, serve_status
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.node.reachability import Reachability
from dkronpy.cluster.replication.data_directory import Membership, ReplicationError
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.cluster.rpc import tls as rpc
from dkronpy.cluster.rpc.dialer import Dialer, open_session
from dkronpy.core.model import cluster_zone
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes import store_id
from dkronpy.core.model.nodes.limits import NO_LIMITS, NodeLimits
from dkronpy.core.model.nodes.member import Member, Peer
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.runner.protocol import RunnerError
from dkronpy.runner.system import delegation
from dkronpy.runner.system.capabilities import disable_inheritance
from dkronpy.storage.catalog.mirror import ForeignValueError
from dkronpy.util import logs
from dkronpy.util.garbage import freeze_and_enable_gc
from dkronpy.util.tasks import flatten_exceptions, start_critical_task
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

HANDOVER_TIMEOUT_SECONDS = 5.0
"""How long a stopping leader may take to commit its last decisions and to see another server lead."""
LEAVE_TIMEOUT_SECONDS = 3.0
MAX_READY_DELAY_SECONDS = 10.0
"""After this time, a server that waits for other servers reports to systemd that it has started. Otherwise, a script
that starts the servers one after another would hang."""


def run(loaded: LoadedSettings, *, reload: Callable[[], LoadedSettings], had_sighup: Callable[[], bool]) -> int:
    """Run the node until TERM, INT or `leave` stops it, and return the exit code. `reload` reads the configuration
    again, for HUP. `had_sighup` says whether a HUP came before the node could handle it."""
    settings = loaded.settings
    disable_inheritance()  # capabilities belong to a thread, so this must come before any other thread starts
    logs.configure(settings.log_level, settings.log_format, settings.node_name)
    for warning in loaded.warnings:
        log.warning("%s", warning)
    gc.disable()  # speeds up loading; it is enabled again once the node is ready
    # The threads of the store and the history work in short steps between system calls. By default, each step could
    # wait 5 ms for the interpreter.
    sys.setswitchinterval(0.0005)
    startup.reset_signals()
    try:
        startup.check_working_directory(settings)
        with asyncio.Runner(loop_factory=AgentLoop) as runner:
            return runner.run(_run(settings, reload, had_sighup))
    except StartError as error:
        log.critical("%s", error)
        return 1


async def _run(settings: Settings, reload: Callable[[], LoadedSettings], had_sighup: Callable[[], bool]) -> int:
    async with AsyncExitStack() as stack:
        agent = Agent(settings, reload, had_sighup, await stack.enter_async_context(open_session()))
        await agent.start(stack)
        return await agent.serve()


@dataclass(eq=False, repr=False)
class Agent:
    """Starts and stops the components of one node. It also implements the API's view of the cluster."""

    settings: Settings
    reload: Callable[[], LoadedSettings]
    had_sighup: Callable[[], bool]
    session: ClientSession
    """Makes the connections to other nodes."""

    def __post_init__(self) -> None:
        settings = self.settings
        self._systemd = SystemdNotifier(os.environ)
        self._stop = asyncio.Event()
        self._reload_requested = asyncio.Event()
        self._leaving = False
        self._certificates = NodeCertificates(settings)
        sinks = startup.create_statsd_sinks(settings)
        self._metrics = Metrics(settings.metrics_quantiles, dsari_names=settings.metrics_dsari_names, sinks=sinks)
        self._metrics.issues.set_function(lambda: len(self._health.issues))
        for gauge in (DiskGauges(settings.data_dir), *self._certificates.gauges()):
            self._metrics.registry.register(gauge)
        self._members_event = asyncio.Event()
        self._limits = NO_LIMITS
        """Which users, executors and commands this node allows. `start` reads them from the settings."""
        self._node = Node(
            settings.node_name,
            settings.data_dir / "spool",
            now=time.time_ns,
            monotonic=time.monotonic_ns,
            trigger_dir=settings.trigger_dir.absolute(),
            limits=lambda: self._limits,
        )
        self._executors = ExecutorScanner(lambda name: not self._limits.executor_refusal(name), self._publish_executors)
        gossip_settings = GossipSettings(
            name=settings.node_name,
            bind=GossipAddress(settings.bind_host, settings.bind_port),
            advertise=GossipAddress(settings.advertise_host, settings.advertise_port),
            directory=settings.data_dir / "gossip",
            tags=startup.build_tags(settings, ()),
            profile=PROFILES[settings.profile],
            key=settings.encrypt,
        )
        if ignored := ", ".join(name for name, value in settings.tags.items() if gossip_settings.tags[name] != value):
            log.warning("these tags are ignored, because every node sets them itself: %s; choose other names", ignored)
        self._gossip = Gossip(gossip_settings, on_change=self._on_members_changed, on_event=self._on_gossip_event)
        self._fence = ClusterFence(settings.data_dir / "cluster.id", self._nodes, self._publish_tags)
        """Keeps a worker node from obeying the leader of another cluster. A server checks against its own store."""
        self._server: Server | None = None
        self._status_tasks: set[asyncio.Task[None]] = set()
        """The tasks that log the status. The event loop only keeps weak references to tasks."""
        self._reachability = Reachability(
            settings.node_name, self._gossip, self._nodes, lambda: bool(self._node.session), self.is_stopping
        )
        self._diagnostics = NodeDiagnostics(self._node, self._certificates, settings.data_dir, self._reachability)
        self._diagnostics.hints = startup.advise_on_loopback(settings, in_container=startup.is_in_container())
        self._is_ready = False
        if settings.server:
            context = ServerContext(
                settings.node_name,
                lambda: self.settings,
                self._node,
                self._nodes,
                self.members,
                self._members_event,
                self._metrics,
                self._gossip,
                self._publish_tags,
                Dialer(self.session, self._certificates.rpc),
                self._diagnostics,
                FEATURES,
            )
            self._server = Server(context)
        self._features = [] if self._server is None else self._server.features
        awaited = tuple if self._server is None else self._server.list_waiting_components
        self._health = NodeHealthMonitor(self._diagnostics.faults, awaited)
        self._replication = None if self._server is None else self._server.replication

    # ---- the cluster, for the API

    def members(self) -> Sequence[Member]:
        """Return every known member, including those that are not dkronpy nodes."""
        members = self._reachability.with_steady_status(self._gossip.members())
        return members if self._server is None else self._server.add_limits(members)

    def _nodes(self) -> Sequence[Member]:
        """Return the members that run jobs. Other programs that speak Serf's gossip protocol can be members, too."""
        return [m for m in self._gossip.members() if "dkron_version" in m.tags and "rpc_addr" in m.tags]

    def leader(self) -> str | None:
        return None if self._server is None else self._server.leader()

    def is_leader(self) -> bool:
        return self._server is not None and self._server.is_leader()

    def peers(self) -> Sequence[Peer]:
        return [] if self._server is None else self._server.candidacy.peers()

    def store_members(self) -> tuple[Membership, ClusterView | None]:
        replication = self._replication
        return (Membership(), None) if replication is None else (replication.context.membership, replication.view())

    async def remove(self, name: str) -> None:
        if self._replication is not None:
            await self._replication.remove(name)
        self._gossip.force_leave(name)

    def keyring(self) -> ClusterKeyring | None:
        return None if self.settings.encrypt is None else self._gossip

    async def wait_for_key_removal(self) -> Sequence[str]:
        return [] if self._replication is None else await self._replication.wait_for_key_removal()

    def _on_members_changed(self) -> None:
        self._members_event.set()
        if self._replication is not None:
            self._replication.context.wake()

    def _on_gossip_event(self, event: str, payload: bytes) -> None:
        for feature in self._features:
            feature.handle_gossip_event(event, payload)

    async def leave(self) -> None:
        """Leave the cluster for good and stop."""
        self._leaving = True
        self._stop.set()

    async def dismiss(self, node: Member) -> None:
        async with open_session() as session:
            dialer = Dialer(session, self._certificates.rpc)
            await leaving.request_leave(dialer, self.settings.node_name, self._gossip.keys, node)

    def is_stopping(self) -> bool:
        return self._stop.is_set()

    # ---- start

    async def start(self, stack: AsyncExitStack) -> None:
        """Open all components. The stack closes them in reverse order. Raises StartError."""
        settings = self.settings
        for hint in self._diagnostics.hints:
            log.warning("%s", hint)
        for sink in self._metrics.sinks:
            stack.callback(sink.close)
        startup.create_private_directory(settings.data_dir)
        stack.callback(startup.lock_data_directory(settings.data_dir).close)
        stack.enter_context(delegation.claim_cgroup())
        log.info("%s", delegation.describe_enforcement())
        ports = [(settings.bind_host, settings.rpc_port, "RPC (rpc-port)")]
        if self._server is not None:
            try:
                log.info("this server's time zone is %s", local_zone())
            except ScheduleError as error:
                raise StartError(str(error)) from error
            ports.append((settings.http_host, settings.http_port, "HTTP (http-addr)"))
            if settings.metrics_addr is not None:
                ports.append((settings.metrics_addr.host, settings.metrics_addr.port, "metrics (metrics-addr)"))
        for host, port, purpose in ports:
            startup.check_port(host, port, purpose)
        self._limits = await startup.read_limits(settings)
        await self._executors.scan_at_start()
        self._node.set_executors(self._executors.third_party)
        try:
            await self._gossip.start()
        except GossipError as error:
            raise StartError(f"{error}; choose another --bind-addr if it is taken") from error
        stack.callback(self._gossip.close)
        with startup.explain_write_errors(settings.data_dir):
            if self._server is None:
                self._fence.load()
            self._publish_tags()
            if self._server is not None:
                await self._server.open(stack)
            try:
                await self._node.open()
            except (RunnerError, OSError) as error:
                raise StartError(f"the node can't start its runner in {settings.data_dir}: {error}") from error
        stack.push_async_callback(self._node.close)

    async def serve(self) -> int:
        """Run until stopped. Return the exit code: 0 after a requested stop, 1 if a part failed."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._on_stop_signal)
        loop.add_signal_handler(signal.SIGHUP, self._reload_requested.set)
        loop.add_signal_handler(signal.SIGUSR1, self._wake_features)
        loop.add_signal_handler(signal.SIGQUIT, self._log_status)
        if self.had_sighup():
            self._reload_requested.set()
        failed = False
        try:
            async with asyncio.TaskGroup() as group:
                tasks = self._start_background_tasks(group)
                async with AsyncExitStack() as listeners:
                    await self._serve(group, listeners)
                if self._leaving:
                    await self._announce_leaving()
                for task in tasks:
                    task.cancel()
        except* (StartError, ForeignValueError, ReplicationError, NameTakenError) as errors:
            for error in flatten_exceptions(errors):
                log.critical("%s", error)
            failed = True
        except* Exception as errors:
            log.critical("a part of the node failed; stopping the node", exc_info=errors)
            failed = True
        if failed:
            return 1
        log.info("stopped")
        return 0

    def _start_background_tasks(self, group: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        parts = [self._gossip.run, self._node.run, self._executors.run, self._health.run, self._monitor_event_loop]
        parts += [self._reload_when_asked, *self._certificates.background_tasks(), *self._diagnostics.background_tasks]
        if self._server is not None:
            parts += self._server.background_tasks()
        if self._replication is not None:
            parts.append(self._replication.run)
        tasks = [start_critical_task(group, part(), part.__qualname__) for part in parts]
        reporting = statsd.report_periodically(self._metrics.sinks, self._metrics.registry)
        tasks.append(start_critical_task(group, reporting, "statsd"))
        joining = startup.join_cluster(self._gossip, self.settings)
        return [*tasks, start_critical_task(group, joining, "join", may_end=lambda: True)]

    async def _serve(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        settings = self.settings
        await listen(listeners, self._build_rpc_app(), settings.bind_host, settings.rpc_port, self._certificates.rpc)
        listeners.callback((await serve_status(self._local_status)).close)
        if self._server is None:
            freeze_and_enable_gc()
            log.info("dkron %s runs jobs", __version__)
            await self._wait_until_stopped()
        else:
            await self._serve_cluster(self._server, group, listeners)
            if self._replication is not None:
                await self._replication.prepare_to_stop(permanently=self._leaving)
        self._node.detach(self._node.session)
        await self._node.end_executions()

    async def _serve_cluster(self, server: Server, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        settings = self.settings
        services = server.build_services(self, lambda: self._health.issues, self._diagnostics.warnings)
        if not await self._wait_for_store(server, services, group):
            self._systemd.notify_stopping()
            return
        freeze_and_enable_gc()
        leading = start_critical_task(group, server.candidacy.run(), "leading", may_end=self._stop.is_set)
        api = server.build_api(services)
        await listen(listeners, api, settings.http_host, settings.http_port, self._certificates.api)
        if (address := settings.metrics_addr) is not None:
            metrics = metrics_app(self._metrics, jobs=settings.metrics_addr_jobs)
            await listen(listeners, metrics, address.host, address.port)
        url = f"{settings.http_scheme}://{settings.http_addr}"
        log.info("dkron %s serves %s, data in %s", __version__, url, settings.data_dir)
        maintenance = start_critical_task(group, api[MAINTENANCE_KEY].run(), "the owners of links")
        await self._wait_until_stopped()
        maintenance.cancel()
        server.candidacy.stop()
        done, _ = await asyncio.wait([leading], timeout=HANDOVER_TIMEOUT_SECONDS)
        if not done:
            log.warning("could not hand over the lead within %.0f s", HANDOVER_TIMEOUT_SECONDS)
            leading.cancel()

    async def _wait_for_store(self, server: Server, services: Services, group: asyncio.TaskGroup) -> bool:
        """Wait until the server is ready, and return false if it is stopped first. While it waits for other servers, a
        temporary application on the HTTP port tells callers why."""
        ready = group.create_task(server.wait_until_ready(), name="load")
        ready_or_stop = [ready, group.create_task(self._stop.wait(), name="stop")]
        needs_peers = group.create_task(server.wait_until_peers_needed(), name="others")
        await asyncio.wait([*ready_or_stop, needs_peers], return_when=asyncio.FIRST_COMPLETED)
        async with AsyncExitStack() as temporary:
            # `cancel` returns false for a task that has already finished.
            if not needs_peers.cancel():
                app = waiting_app(
                    lambda: "; ".join([server.describe_wait(), *self._diagnostics.network_warnings()]), services
                )
                await listen(temporary, app, self.settings.http_host, self.settings.http_port, self._certificates.api)
                await asyncio.wait(ready_or_stop, timeout=MAX_READY_DELAY_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                if not ready.done():
                    self._systemd.notify_ready()
            await asyncio.wait(ready_or_stop, return_when=asyncio.FIRST_COMPLETED)
        return not ready.cancel() and ready.exception() is None

    async def _wait_until_stopped(self) -> None:
        self._is_ready = True
        self._systemd.notify_ready()
        await self._stop.wait()
        self._systemd.notify_stopping()

    def _build_rpc_app(self) -> web.Application:
        keys = self._gossip.keys
        name = self.settings.node_name
        app = rpc.build_rpc_app(name)
        app.router.add_get(leader_session.PATH, leader_session.handler(self._node, keys, self._admit_leader))
        app.router.add_get(clocks.PATH, clocks.handler(name, keys))
        app.router.add_get(fault_rpc.PATH, fault_rpc.handler(name, keys, self._diagnostics.report))
        app.router.add_get(leaving.PATH, leaving.handler(name, keys, self.leave))
        if self._server is not None:
            for path, handler in self._server.rpc_handlers().items():
                app.router.add_get(path, handler)
        return app

    # ---- the cluster

    def _local_status(self) -> LocalStatus:
        issues = [fault for faults in self._diagnostics.faults().values() for fault in faults]
        if self._server is not None and not self._is_ready:
            issues = [self._server.describe_wait()]
        elif not any(node.is_server and node.is_alive for node in self._nodes()):
            issues.append("this node sees no server: --retry-join must name one that runs")
        elif not self._node.session:
            issues.append("no leader has connected to this node: if this lasts, run dkron status on a server")
        elif self._reachability.is_checking():
            issues.append("the servers have not tried this node's ports yet")
        if len(self._nodes()) == 1:
            issues += self._gossip.join_errors
        closed = self._reachability.problems()
        warnings = [warning for warning in self._diagnostics.warnings() if warning != CLOSED_PORTS_WARNING]
        enforcement = delegation.describe_enforcement()
        return LocalStatus(self.settings.node_name, self.settings.server, closed, issues, warnings, enforcement)

    def _admit_leader(self, store: store_id.StoreId) -> str | None:
        """Return why this node rejects a leader that uses this store, or None to accept the leader."""
        if self._server is None:
            return self._fence.admit(store)
        if self._replication is None:
            return "the node is a server with an outside store"
        return self._replication.why_reject_leader(store)

    def _publish_tags(self) -> None:
        """Publish this node's tags by gossip. They include its executors and the id of its cluster's store."""
        tags = startup.build_tags(self.settings, self._executors.advertised_names)
        if self._server is not None:
            tags = startup.add_tag_if_fits(tags, cluster_zone.TIMEZONE_TAG, local_zone())
        store = self._fence.store_id if self._replication is None else self._replication.store_id
        if store is not None:
            tags = startup.add_tag_if_fits(tags, store_id.STORE_ID_TAG, str(store))
        if controllers := delegation.list_controllers():
            tags = startup.add_tag_if_fits(tags, delegation.CGROUP_TAG, "+".join(controllers))
        try:
            self._gossip.set_tags(tags)
        except GossipError as error:
            log.error("the new tags are invalid, the old ones stay in use: %s", error)
            self._diagnostics.invalid_settings = [f"the tags are invalid: {error}"]

    def _publish_executors(self) -> None:
        self._publish_tags()
        self._node.set_executors(self._executors.third_party)

    async def _announce_leaving(self) -> None:
        try:
            async with asyncio.timeout(LEAVE_TIMEOUT_SECONDS):
                await self._gossip.leave()
        except TimeoutError:
            log.warning(
                "the other members may report this node as failed: there was no time to tell them that it is leaving"
            )

    # ---- signals

    def _on_stop_signal(self) -> None:
        if self._stop.is_set():
            log.warning("asked to stop a second time: exiting at once")
            logging.shutdown()
            os._exit(1)
        log.info("stopping; runs in flight continue")
        self._stop.set()
        self._gossip.announce_stop()

    def _wake_features(self) -> None:
        """Handle USR1. Even a node without features needs this handler, or the signal would end its process."""
        for feature in self._features:
            feature.wake()

    def _log_status(self) -> None:
        """Handle QUIT."""
        if self._server is None:
            log_node(self._node.in_flight(), time.time_ns())
        else:
            task = asyncio.create_task(
                log_cluster(self._server.mirror, self._server.job_json, time.time_ns()), name="status"
            )
            self._status_tasks.add(task)
            task.add_done_callback(self._status_tasks.discard)

    async def _reload_when_asked(self) -> None:
        """Handle HUP, until cancelled."""
        files = DaemonThreadPool("the configuration's files")
        while True:
            await self._reload_requested.wait()
            self._reload_requested.clear()
            try:
                new = await files.run(self.reload)
                self._apply_settings(new, await startup.read_limits(new.settings))
            except SettingsError as error:
                log.error("the new configuration is invalid, the old one stays in use: %s", error)
                self._diagnostics.invalid_settings = [str(error)]

    def _apply_settings(self, new: LoadedSettings, limits: NodeLimits) -> None:
        """Apply the settings that can change at run time, and log those that can't."""
        self._diagnostics.invalid_settings = []
        reloadable, restart = diff_settings(self.settings, new.settings)
        if restart:
            log.warning("these settings take effect at the next start: %s", ", ".join(sorted(restart)))
        self.settings = apply_reloadable(self.settings, new.settings)
        logs.set_level(self.settings.log_level)
        if limits != self._limits:
            self._limits = limits
            self._node.detach(self._node.session)  # the leader reconnects, and only then learns the limits
        self._publish_tags()
        self._executors.request_scan()
        for feature in self._features:
            feature.reload()
        log.info("configuration read again; changed: %s", ", ".join(sorted(reloadable)) or "nothing")

    # ---- housekeeping

    async def _monitor_event_loop(self) -> None:
        """Report to systemd that the event loop works, measure its lag, and count this node's runs."""
        loop = asyncio.get_running_loop()
        while True:
            max_lag = 0.0
            for _ in range(10):
                before = loop.time()
                await asyncio.sleep(0.1)
                max_lag = max(max_lag, loop.time() - before - 0.1)
            self._systemd.notify_alive()
            self._metrics.loop_lag.set(max_lag)
            self._metrics.running.set(len(self._node.in_flight()))
