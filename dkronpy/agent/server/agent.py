"""Extends the agent, the main process of a node, to a server: it opens the store, serves the API, and may lead."""

import asyncio
import logging
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack

from aiohttp import ClientSession, web

from dkronpy import __version__
from dkronpy.agent import leaving, startup
from dkronpy.agent.agent import BackgroundTask
from dkronpy.agent.gossiping import GossipingAgent
from dkronpy.agent.listening import NodeCertificates, listen
from dkronpy.agent.metrics import AgentWithMetrics
from dkronpy.agent.server.context import ServerContext
from dkronpy.agent.server.run_log import log_cluster
from dkronpy.agent.server.server import Server
from dkronpy.api.app import MAINTENANCE_KEY
from dkronpy.api.auth.origin import ApiTls
from dkronpy.api.base.services import ClusterKeyring, Services
from dkronpy.api.cluster.monitoring import metrics_app
from dkronpy.api.cluster.waiting import waiting_app
from dkronpy.cluster.config import LoadedSettings
from dkronpy.cluster.replication.data_directory import Membership, ReplicationError
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.cluster.rpc.app import AGENTS_PATH
from dkronpy.cluster.rpc.dialer import Dialer, open_session
from dkronpy.core.model import cluster_zone
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes import store_id
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.member import Member, Peer
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.values.fields import build_validator
from dkronpy.storage.catalog.home import with_home
from dkronpy.storage.catalog.tables import ForeignValueError
from dkronpy.util.memory import freeze_and_enable_gc
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

HANDOVER_TIMEOUT_SECONDS = 5.0
"""How long a stopping leader may take to commit its last decisions and to see another server lead."""
MAX_READY_DELAY_SECONDS = 10.0
"""After this time, a server that waits for other servers reports to systemd that it has started. Otherwise, a script
that starts the servers one after another would hang."""


class ServerAgent(AgentWithMetrics, GossipingAgent):
    """Starts and stops the components of a server. It also implements the API's view of the cluster."""

    _EXPLAINED_ERRORS = (*GossipingAgent._EXPLAINED_ERRORS, ForeignValueError, ReplicationError)

    def __post_init__(self) -> None:
        super().__post_init__()
        self._members_event = asyncio.Event()
        self._status_tasks: set[asyncio.Task[None]] = set()
        """The tasks that log the status. The event loop only keeps weak references to tasks."""
        self._is_ready = False
        context = ServerContext(
            self.settings.node_name,
            lambda: self.settings,
            self._node,
            self._nodes,
            self.members,
            self._members_event,
            self._metrics,
            self._gossip,
            self._publish_tags,
            self._make_dialer(self.session),
            self._diagnostics,
            self._reachability,
        )
        self._server = Server(context)
        self._replication = self._server.replication

    def _load_certificates(self) -> NodeCertificates:
        settings = self.settings
        self._api_tls: ApiTls | None = None
        if settings.http_cert_file and settings.http_key_file:
            self._api_tls = ApiTls(settings.http_cert_file, settings.http_key_file, settings.http_client_ca_file)
        return NodeCertificates(settings, self._api_tls)

    def _make_dialer(self, session: ClientSession) -> Dialer:
        return Dialer(session, self._certificates.rpc, own_user_only=self.settings.cluster_is_for_own_user)

    # ---- the cluster, for the API

    def members(self) -> Sequence[Member]:
        """Return every known member, including those that are not dkronpy nodes."""
        peers = self._reachability.with_steady_status(self._gossip.members())
        return self._server.add_limits(with_home(self._server.mirror, self._server.directory.add_to(peers)))

    def leader(self) -> str | None:
        return self.settings.node_name if self.is_leader() else self._server.leader()

    def is_leader(self) -> bool:
        return self._server.appears_as_leader()

    def peers(self) -> Sequence[Peer]:
        return self._server.candidacy.peers()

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

    async def dismiss(self, node: Member) -> None:
        async with open_session() as session:
            dialer = self._make_dialer(session)
            await leaving.request_leave(dialer, self.settings.node_name, self._gossip.keys, node)

    # ---- start

    def _check_machine(self) -> None:
        try:
            log.info("this server's time zone is %s", local_zone())
        except ScheduleError as error:
            raise StartError(str(error)) from error
        super()._check_machine()
        startup.check_port(self.settings.http_host, self.settings.http_port, "HTTP (http-addr)")
        if (address := self.settings.metrics_addr) is not None:
            startup.check_port(address.host, address.port, "metrics (metrics-addr)")

    async def _open_cluster_data(self, stack: AsyncExitStack) -> None:
        self._publish_tags()
        await self._server.open(stack)

    def _list_background_tasks(self) -> list[BackgroundTask]:
        replicating = [] if self._replication is None else [self._replication.run]
        return [*super()._list_background_tasks(), *self._server.background_tasks(), *replicating]

    def _build_rpc_app(self) -> web.Application:
        app = super()._build_rpc_app()
        for path, handler in self._server.rpc_handlers().items():
            app.router.add_get(path, handler)
        return app

    async def _work(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        await self._serve_cluster(group, listeners)
        if self._replication is not None:
            await self._replication.prepare_to_stop(permanently=self._leaving)

    async def _serve_cluster(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        settings = self.settings
        server = self._server
        services = server.build_services(self, lambda: self._health.issues, self._diagnostics.warnings)
        if not await self._wait_for_store(server, services, group):
            self._systemd.notify_stopping()
            return
        # Build the validator before leading. On a busy machine, it blocks the loop long enough to cause an election.
        build_validator(Job)
        freeze_and_enable_gc()
        leading = start_critical_task(group, server.candidacy.run(), "leading", may_end=self._stop.is_set)
        api = server.build_api(services)
        api.router.add_get(AGENTS_PATH, server.gateway.handle)
        await listen(listeners, api, settings.http_host, settings.http_port, self._api_tls, decompress=True)
        if (address := settings.metrics_addr) is not None:
            metrics = metrics_app(self._metrics, jobs=settings.metrics_addr_jobs)
            await listen(listeners, metrics, address.host, address.port)
        url = f"{settings.http_scheme}://{settings.http_addr}"
        log.info("dkron %s serves %s, data in %s", __version__, url, settings.data_dir)
        maintenance = start_critical_task(group, api[MAINTENANCE_KEY].run(), "the owners of links")
        self._is_ready = True
        await self._wait_until_stopped()
        maintenance.cancel()
        server.candidacy.stop()
        done, _ = await asyncio.wait([leading], timeout=HANDOVER_TIMEOUT_SECONDS)
        if not done:
            log.warning("could not transfer leadership within %.0f s", HANDOVER_TIMEOUT_SECONDS)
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
                await listen(temporary, app, self.settings.http_host, self.settings.http_port, self._api_tls)
                await asyncio.wait(ready_or_stop, timeout=MAX_READY_DELAY_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                if not ready.done():
                    self._systemd.notify_ready()
            await asyncio.wait(ready_or_stop, return_when=asyncio.FIRST_COMPLETED)
        return not ready.cancel() and ready.exception() is None

    # ---- the cluster

    def _on_members_changed(self) -> None:
        self._members_event.set()
        if self._replication is not None:
            self._replication.context.wake()

    def _on_gossip_event(self, event: str, payload: bytes) -> None:
        for feature in self._server.features:
            feature.handle_gossip_event(event, payload)

    def _list_waiting_components(self) -> tuple[str, ...]:
        return self._server.list_waiting_components()

    def _list_issues(self) -> list[str]:
        return super()._list_issues() if self._is_ready else [self._server.describe_wait()]

    def _admit_leader(self, store: store_id.StoreId) -> str | None:
        if self._replication is None:
            return "the node is a server with an outside store"
        return self._replication.why_reject_leader(store)

    def _store_id(self) -> store_id.StoreId | None:
        return None if self._replication is None else self._replication.store_id

    def _build_tags(self) -> dict[str, str]:
        return startup.add_tag_if_fits(super()._build_tags(), cluster_zone.TIMEZONE_TAG, local_zone())

    # ---- signals

    def _wake_features(self) -> None:
        for feature in self._server.features:
            feature.wake()

    def _log_status(self) -> None:
        task = asyncio.create_task(
            log_cluster(self._server.mirror, self._server.job_json, time.time_ns()), name="status"
        )
        self._status_tasks.add(task)
        task.add_done_callback(self._status_tasks.discard)

    def _apply_settings(self, new: LoadedSettings, limits: NodeLimits) -> None:
        super()._apply_settings(new, limits)
        for feature in self._server.features:
            feature.reload()
