"""The agent, the main process of a node. It passes jobs to the *runner*, a separate process.

`gossiping.py` and `dialling.py` add the two ways of being connected to a cluster. `server/agent.py` adds what a server
has, such as the store and the API."""

import asyncio
import logging
import os
import signal
import time
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import Any, ClassVar

from aiohttp import ClientSession

from dkronpy import __version__
from dkronpy.agent import startup
from dkronpy.agent.diagnostics import CLOSED_PORTS_WARNING, NodeDiagnostics
from dkronpy.agent.executors import ExecutorScanner
from dkronpy.agent.listening import NodeCertificates
from dkronpy.agent.run_log import log_node
from dkronpy.agent.status import NodeHealthMonitor, SystemdNotifier
from dkronpy.cluster.config import LoadedSettings, Settings, SettingsError, apply_reloadable, diff_settings
from dkronpy.cluster.node.cluster_fence import ClusterFence
from dkronpy.cluster.node.local_status import LocalStatus, serve_status
from dkronpy.cluster.node.node import Node
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes import store_id
from dkronpy.core.model.nodes.limits import NO_LIMITS, NodeLimits
from dkronpy.core.model.nodes.member import CGROUP_TAG, Member
from dkronpy.runner.protocol import RunnerError
from dkronpy.runner.system import delegation
from dkronpy.util import logs
from dkronpy.util.memory import freeze_and_enable_gc
from dkronpy.util.tasks import flatten_exceptions, start_critical_task
from dkronpy.util.threads import DaemonThreadPool
from dkronpy.util.tls.port import BadCertificateError

log = logging.getLogger(__name__)

BackgroundTask = Callable[[], Coroutine[Any, Any, object]]


@dataclass(eq=False, repr=False)
class Agent:
    """Starts and stops the components of a worker node."""

    settings: Settings
    reload: Callable[[], LoadedSettings]
    had_sighup: Callable[[], bool]
    session: ClientSession
    """Makes the connections to other nodes."""

    _EXPLAINED_ERRORS: ClassVar[tuple[type[Exception], ...]] = (StartError,)
    """The errors whose message says how to fix them. They stop the node without a traceback."""

    def __post_init__(self) -> None:
        settings = self.settings
        self._systemd = SystemdNotifier(os.environ)
        self._stop = asyncio.Event()
        self._reload_requested = asyncio.Event()
        try:
            self._certificates = self._load_certificates()
        except BadCertificateError as error:
            raise StartError(str(error)) from error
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
        self._fence = ClusterFence(settings.data_dir / "cluster.id", self._nodes, self._publish_tags)
        """Keeps a worker node from obeying the leader of another cluster. A server checks against its own store."""
        self._diagnostics = NodeDiagnostics(self._node, self._certificates, settings.data_dir)
        self._health = NodeHealthMonitor(self._diagnostics.faults, self._list_waiting_components)

    def _load_certificates(self) -> NodeCertificates:
        """Raises BadCertificateError."""
        return NodeCertificates(self.settings)

    def _nodes(self) -> Sequence[Member]:
        """Return the nodes that gossip knows."""
        return ()

    def _list_waiting_components(self) -> tuple[str, ...]:
        """Return the components whose faults are expected at the moment."""
        return ()

    def is_stopping(self) -> bool:
        return self._stop.is_set()

    # ---- start

    async def start(self, stack: AsyncExitStack) -> None:
        """Open all components. The stack closes them in reverse order. Raises StartError."""
        settings = self.settings
        for hint in self._diagnostics.hints:
            log.warning("%s", hint)
        startup.create_private_directory(settings.data_dir)
        stack.callback(startup.lock_data_directory(settings.data_dir).close)
        stack.enter_context(delegation.claim_cgroup())
        log.info("%s", delegation.describe_enforcement())
        self._check_machine()
        self._limits = await startup.read_limits(settings)
        await self._executors.scan_at_start()
        self._node.set_executors(self._executors.third_party)
        await self._open_network(stack)
        with startup.explain_write_errors(settings.data_dir):
            await self._open_cluster_data(stack)
            try:
                await self._node.open()
            except (RunnerError, OSError) as error:
                raise StartError(f"the node can't start its runner in {settings.data_dir}: {error}") from error
        stack.push_async_callback(self._node.close)

    def _check_machine(self) -> None:
        """Raise StartError if this machine can't run the node, for example because a port is taken."""

    async def _open_network(self, stack: AsyncExitStack) -> None:
        """Prepare the connections to the cluster. Raises StartError."""

    async def _open_cluster_data(self, stack: AsyncExitStack) -> None:
        """Open what this node stores about its cluster."""
        self._fence.load()
        self._publish_tags()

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
                await self._say_goodbye()
                for task in tasks:
                    task.cancel()
        except* self._EXPLAINED_ERRORS as errors:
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

    def _list_background_tasks(self) -> list[BackgroundTask]:
        parts = [self._node.run, self._executors.run, self._health.run]
        parts += self._systemd.background_tasks()
        parts += [self._reload_when_asked, *self._certificates.background_tasks()]
        return [*parts, *self._diagnostics.background_tasks]

    def _start_background_tasks(self, group: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        return [start_critical_task(group, part(), part.__qualname__) for part in self._list_background_tasks()]

    async def _serve(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        listeners.callback((await serve_status(self._local_status)).close)
        await self._work(group, listeners)
        self._node.detach(self._node.session)
        await self._node.end_executions()

    async def _work(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        """Become ready, and return when the node may stop."""
        freeze_and_enable_gc()
        log.info("dkron %s runs jobs", __version__)
        await self._wait_until_stopped()

    async def _wait_until_stopped(self) -> None:
        self._systemd.notify_ready()
        await self._stop.wait()
        self._systemd.notify_stopping()

    # ---- the cluster

    def _list_issues(self) -> list[str]:
        return [fault for faults in self._diagnostics.faults().values() for fault in faults]

    def _local_status(self) -> LocalStatus:
        issues = self._list_issues()
        closed = self._diagnostics.closed_ports()
        warnings = [warning for warning in self._diagnostics.warnings() if warning != CLOSED_PORTS_WARNING]
        enforcement = delegation.describe_enforcement()
        return LocalStatus(self.settings.node_name, self.settings.server, closed, issues, warnings, enforcement)

    def _admit_leader(self, store: store_id.StoreId) -> str | None:
        """Return why this node rejects a leader that uses this store, or None to accept the leader."""
        return self._fence.admit(store)

    def _store_id(self) -> store_id.StoreId | None:
        return self._fence.store_id

    def _build_tags(self) -> dict[str, str]:
        tags = startup.build_tags(self.settings, self._executors.advertised_names)
        if (store := self._store_id()) is not None:
            tags = startup.add_tag_if_fits(tags, store_id.STORE_ID_TAG, str(store))
        if controllers := delegation.list_controllers():
            tags = startup.add_tag_if_fits(tags, CGROUP_TAG, "+".join(controllers))
        return tags

    def _publish_tags(self) -> None:
        """Tell the cluster this node's tags, which include its executors."""

    def _publish_executors(self) -> None:
        self._publish_tags()
        self._node.set_executors(self._executors.third_party)

    async def _say_goodbye(self) -> None:
        """Tell the cluster what it should know when this node has stopped working."""

    # ---- signals

    def _on_stop_signal(self) -> None:
        if self._stop.is_set():
            log.warning("asked to stop a second time: exiting at once")
            logging.shutdown()
            os._exit(1)
        log.info("stopping; runs in flight continue")
        self._stop.set()

    def _wake_features(self) -> None:
        """Handle USR1. Even a node without features needs this handler, or the signal would end its process."""

    def _log_status(self) -> None:
        """Handle QUIT."""
        log_node(self._node.in_flight(), time.time_ns())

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
        log.info("configuration read again; changed: %s", ", ".join(sorted(reloadable)) or "nothing")
